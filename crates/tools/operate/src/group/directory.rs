//! A member's data directory during a restore.
//!
//! ```text
//!   <dir>/restore-<time>/new/       the files that it is to start with
//!                        former/    its former data and state files; `former+` and so on if the step was repeated
//!                        valid      no other restore has replaced the data since this one was prepared
//!                        done       the files are exchanged
//! ```
//!
//! Files are moved whole, whatever their format. Others in the directory, such as logs and certificates, stay.

use std::fs::File;
use std::path::Path;

use client::Address;
use discovery::Fields;
use statefile::{GROUP, SHARED};

use super::plan::ensure;
use super::shell::{Shell, quote};
use crate::error::{Error, Result};

/// The directives that locate a server's data.
pub const PATHS: [&str; 4] = ["dir", "dbfilename", "appenddirname", "appendfilename"];
const STATE_FILES: &str =
    "shared.state* shared.receipt* archive.id archive.ticket sentinels-*.conf durability-*.state* group.state*";
/// The lines of `group.state` that hold for the restored group too.
const LASTING: [&str; 6] = ["list ", "address ", "commanded ", "password ", "no-save-points ", "standby "];

/// A `shared.state`. The numbers of two versions are comparable if their origin is the same.
pub struct SharedState {
    pub number: u64,
    pub origin: u64,
    pub file: Vec<u8>,
}

pub struct Directory<'a> {
    shell: &'a Shell,
    at: Address,
    /// The values of [`PATHS`].
    pub paths: [String; 4],
    /// The subdirectory of this restore.
    pub work: String,
}

impl<'a> Directory<'a> {
    pub fn new(shell: &'a Shell, at: Address, paths: [String; 4], name: &str) -> Directory<'a> {
        Directory { shell, at, work: format!("{}/{name}", paths[0]), paths }
    }

    fn run(&self, script: &str) -> Result<Vec<u8>> {
        self.shell.run(&self.at, &format!("cd {}; work={}\n{script}", quote(&self.paths[0]), quote(&self.work)))
    }

    /// Whether the shell has reached the directory of the server with this `INFO`, and may change it.
    pub fn belongs_to(&self, info: &Fields) -> Result<bool> {
        let id = quote(info.text("group_sentinel_id"));
        Ok(self.run(&format!("test -w . && grep -qF -e {id} {} || echo no", GROUP.name))?.is_empty())
    }

    /// Tries the operations of [`Self::exchange`] on temporary files, while the server runs.
    pub fn rehearse(&self) -> Result<()> {
        // A hard link cannot cross a mount point, even within one file system.
        let script = format!(
            r#"probe=.rubellite-$$; trap 'rm -rf "$probe"' EXIT
            mkdir "$probe"; : >"$probe/file"
            chown -R "$(owner group.state)" "$probe" || :
            test "$(owner "$probe/file")" = "$(owner group.state)" ||
                refuse "--shell may not give files to the owner of group.state"
            ln "$probe/file" "$probe/link" || refuse "its file system has no hard links"
            for file in {} {STATE_FILES}; do
                test ! -L "./$file" || refuse "$file is a symbolic link, whose target would be left behind"
                if test -d "./$file"; then
                    ln "$probe/file" "./$file/$probe" && rm "./$file/$probe"
                else
                    rm -f "$probe/link"; ln "./$file" "$probe/link" 2>/dev/null || test ! -e "./$file"
                fi || refuse "$file is a mount point, or belongs to another user"
            done"#,
            self.data_files()
        );
        let reason = String::from_utf8_lossy(&self.run(&script)?).trim().to_owned();
        ensure!(reason.is_empty(), "a restore cannot exchange the files in {} of {}: {reason}", self.paths[0], self.at);
        Ok(())
    }

    fn data_files(&self) -> String {
        Vec::from_iter(self.paths[1..].iter().map(|name| quote(name))).join(" ")
    }

    pub fn free_bytes(&self) -> Result<u64> {
        let table = String::from_utf8_lossy(&self.run("df -Pk . | tail -n 1")?).into_owned();
        // The name of the file system may have spaces. The capacity follows the available blocks.
        let blocks = table.split_whitespace().take_while(|word| !word.ends_with('%')).last();
        let blocks = blocks.and_then(|word| word.parse::<i64>().ok());
        let blocks = blocks.ok_or_else(|| Error::BadReply { address: self.at.clone(), command: "df" })?;
        Ok((blocks.max(0) as u64).saturating_mul(1024))
    }

    /// Whether an exchange has begun.
    pub fn has_former(&self) -> Result<bool> {
        Ok(self.run(r#"test -e "$work/former" || echo no"#)?.is_empty())
    }

    pub fn is_exchanged(&self) -> Result<bool> {
        Ok(self.run(r#"test -e "$work/done" || echo no"#)?.is_empty())
    }

    /// False if the directory was wiped, or restored to another time, since it was prepared.
    pub fn is_valid(&self) -> Result<bool> {
        Ok(self.run(r#"test -e "$work/valid" || echo no"#)?.is_empty())
    }

    /// Fills `new` while the server runs. The founder gets the files in `restored`.
    pub fn prepare(&self, list: &str, restored: Option<&Path>) -> Result<()> {
        self.run(r#"rm -rf "$work/new"; mkdir -p "$work/new"; : >"$work/valid"; sync "$work" ."#)?;
        let state = self.shell.read(&self.at, &format!("{}/{}", self.paths[0], GROUP.name))?;
        let fallback = format!("list {list}");
        let lines = GROUP.envelope().open(&state).unwrap_or(&fallback).lines();
        let lines = lines.filter(|line| LASTING.iter().any(|it| line.starts_with(it)));
        // Otherwise `archive-restore-on-start` would bring the latest data back.
        let lines = lines.chain(restored.is_none().then_some("restored yes"));
        self.add(GROUP.name, GROUP.envelope().seal(&String::from_iter(lines.flat_map(|it| [it, "\n"]))).into_bytes())?;
        let Some(restored) = restored else { return Ok(()) };
        for (name, there) in [("archive.id", None), ("archive.ticket", None), ("dump.rdb", Some(&*self.paths[1]))] {
            let path = restored.join(name);
            let opened = File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
            let (len, file) = opened.map_err(Error::file(&path))?;
            self.shell.upload(&self.at, &format!("{}/new/{}", self.work, there.unwrap_or(name)), len, file)?;
        }
        Ok(())
    }

    pub fn add(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        self.shell.write(&self.at, &format!("{}/new/{name}", self.work), bytes)
    }

    /// `None` if the file is missing or damaged.
    pub fn shared_state(&self) -> Result<Option<SharedState>> {
        let file = self.shell.read(&self.at, &format!("{}/{}", self.paths[0], SHARED.name))?;
        let text = SHARED.envelope().open(&file).unwrap_or_default();
        let word = |at: usize| u64::from_str_radix(text.split_ascii_whitespace().nth(at)?, 16).ok();
        let version = word(2).zip(word(4));
        Ok(version.map(|(number, origin)| SharedState { number, origin, file }))
    }

    pub fn unmark(&self) -> Result<()> {
        self.run(r#"rm -f "$work/done"; sync "$work""#).map(drop)
    }

    /// The server must be stopped. `new` stays, so that this can be repeated. The new files get the owner of the
    /// `group.state` that the server has written: `dir` may belong to root.
    pub fn exchange(&self) -> Result<()> {
        let data = self.data_files();
        let script = format!(
            r#"test -e "$work/new/group.state"
            for mark in restore-*/valid; do
                test "$mark" -ef "$work/valid" || (rm "$mark"; sync "$(dirname "$mark")")
            done
            former=$work/former; while test -e "$former"; do former=$former+; done
            mkdir "$former"
            state=$work/former/group.state; test -e "$state" || state=group.state
            user=$(owner "$state"); chown -R "$user" "$work"
            for file in {data} {STATE_FILES}; do test ! -e "./$file" || mv "./$file" "$former"; done
            ln "$work"/new/* .
            test "$(owner group.state)" = "$user"
            sync "$former" .; : >"$work/done"; sync "$work""#
        );
        self.run(&script).map(drop)
    }

    pub fn clean_up(&self) -> Result<()> {
        self.run(r#"rm -rf "$work/new""#).map(drop)
    }
}

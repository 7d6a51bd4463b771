//! A server's data directory during a restore.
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
use inspect::picture::Server;
use inspect::text::quote;
use statefile::{GROUP, SHARED};

use super::plan::ensure;
use super::record::Record;
use super::shell::Shell;
use crate::error::{Error, Result};

/// The directives that locate a server's files. The last is only for a cluster node.
const PATHS: [&str; 5] = ["dir", "dbfilename", "appenddirname", "appendfilename", NODE_FILE];
const NODE_FILE: &str = "cluster-config-file";
/// The endings of the files that are named after it.
const NODE_FILES: [&str; 4] = ["", ".previous", ".aside", ".witness"];
const STATE_FILES: &str =
    "shared.state* shared.receipt* archive.id archive.ticket sentinels-*.conf durability-*.state* group.state*";
/// The lines of `group.state` that hold for the restored group too.
const LASTING: [&str; 7] =
    ["list ", "address ", "commanded ", "password ", "no-save-points ", "standby ", "challenge "];

/// A `shared.state`. The numbers of two versions are comparable if their origin is the same.
pub struct SharedState {
    pub number: u64,
    pub origin: u64,
    pub file: Vec<u8>,
}

pub struct Directory<'a> {
    shell: &'a Shell,
    pub at: Address,
    /// The values of [`PATHS`], as far as they apply.
    paths: Vec<String>,
    /// The subdirectory of this restore.
    pub work: String,
}

impl<'a> Directory<'a> {
    /// Notes where the server with this index has its files.
    pub fn describe(record: &mut Record, index: usize, server: &Server) -> Result<()> {
        let (Server { address, config, .. }, is_node) = (server, server.is_in_cluster());
        ensure!(config.get("dir").is_some(), "{address} refuses CONFIG GET");
        let is_inside = !is_node || !config.text(NODE_FILE).contains('/');
        ensure!(is_inside, "the {NODE_FILE} of {address} is a path. A restore needs it to be a file name in `dir`");
        for name in PATHS.iter().filter(|name| is_node || **name != NODE_FILE) {
            record.fields.set(&format!("{name}{index}"), config.text(name));
        }
        Ok(())
    }

    /// Those of the record's servers, for the restore with this name.
    pub fn all(shell: &'a Shell, record: &Record, name: &str) -> Vec<Directory<'a>> {
        let directory = |(index, at)| {
            let paths = PATHS.map(|name| record.fields.text(&format!("{name}{index}")).to_owned());
            let count = PATHS.len() - usize::from(paths[4].is_empty());
            Directory { shell, at, work: format!("{}/{name}", paths[0]), paths: paths[..count].to_vec() }
        };
        record.addresses("servers").into_iter().enumerate().map(directory).collect()
    }

    /// Fails if a server that has started again uses other files.
    pub fn check_paths(&self, server: &Server) -> Result<()> {
        let has_paths = PATHS.iter().zip(&self.paths).all(|(name, path)| server.config.is(name, path));
        ensure!(has_paths, "{} has started with other files than {}", self.at, self.paths.join(", "));
        Ok(())
    }

    fn node_file(&self) -> Option<&str> {
        self.paths.get(4).map(String::as_str)
    }

    /// In the script, `$state` is the file in which the server keeps its identity.
    fn run(&self, script: &str) -> Result<Vec<u8>> {
        let [dir, work, state] = [&self.paths[0], &self.work, self.node_file().unwrap_or(GROUP.name)].map(quote);
        self.shell.run(&self.at, &format!("cd {dir}; work={work} state=./{state}\n{script}"))
    }

    /// Whether the shell has reached the directory of this server, and may change it.
    pub fn belongs_to(&self, server: &Server) -> Result<bool> {
        let id = server.myself().map_or(server.info.text("group_sentinel_id"), |node| node.id.as_str());
        let own = if self.node_file().is_some() { "myself" } else { "." };
        let script = format!(r#"test -w . && grep -s {own} "$state" | grep -qF -e {} || echo no"#, quote(id));
        Ok(self.run(&script)?.is_empty())
    }

    /// Tries the operations of [`Self::exchange`] on temporary files, while the server runs.
    pub fn rehearse(&self) -> Result<()> {
        // A hard link cannot cross a mount point, even within one file system.
        let script = format!(
            r#"probe=.rubellite-$$; trap 'rm -rf "$probe"' EXIT
            mkdir "$probe"; : >"$probe/file"
            chown -R "$(owner "$state")" "$probe" || :
            test "$(owner "$probe/file")" = "$(owner "$state")" ||
                refuse "--shell may not give files to the owner of ${{state#./}}"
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
        let of_node = self.node_file().into_iter().flat_map(|name| NODE_FILES.map(|end| format!("{name}{end}")));
        Vec::from_iter(self.paths[1..4].iter().cloned().chain(of_node).map(|name| quote(&name))).join(" ")
    }

    /// The mount point of its file system, and the room there.
    pub fn free_bytes(&self) -> Result<(String, u64)> {
        let table = String::from_utf8_lossy(&self.run("df -Pk . | tail -n 1")?).into_owned();
        // The name of the file system may have spaces. The capacity follows the available blocks.
        let blocks = table.split_whitespace().take_while(|word| !word.ends_with('%')).last();
        let blocks = blocks.and_then(|word| word.parse::<i64>().ok());
        let blocks = blocks.ok_or_else(|| Error::BadReply { address: self.at.clone(), command: "df" })?;
        let mount_point = table.split_once("% ").unwrap_or_default().1.trim().to_owned();
        Ok((mount_point, (blocks.max(0) as u64).saturating_mul(1024)))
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

    /// Fills `new` while the server runs. A founder gets the files in `restored`. `list` is the `group` line of a member.
    pub fn prepare(&self, list: &str, restored: Option<&Path>) -> Result<()> {
        self.run(r#"rm -rf "$work/new"; mkdir -p "$work/new"; : >"$work/valid"; sync "$work" ."#)?;
        if self.node_file().is_none() {
            self.add_group_state(list, restored.is_some())?;
        }
        let Some(restored) = restored else { return Ok(()) };
        let files = [("archive.id", None), ("archive.ticket", None), ("dump.rdb", Some(&*self.paths[1]))];
        for (name, there) in files {
            let path = restored.join(name);
            let opened = File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
            let (len, file) = opened.map_err(Error::file(&path))?;
            self.shell.upload(&self.at, &format!("{}/new/{}", self.work, there.unwrap_or(name)), len, file)?;
        }
        self.node_file().map_or(Ok(()), |name| self.add_node_file(name, &restored.join("nodes.conf")))
    }

    /// The restored file keeps the login that the bus requires now. Without one it would pass for a file of 0.9.0.
    fn add_node_file(&self, name: &str, restored: &Path) -> Result<()> {
        let former = self.shell.read(&self.at, &format!("{}/{name}", self.paths[0]))?;
        let former = String::from_utf8_lossy(&former);
        let level = former.split_ascii_whitespace().skip_while(|word| *word != "busLogin").nth(1);
        let login = level.map_or_default(|level| format!(" busLogin {level}"));
        let text = std::fs::read_to_string(restored).map_err(Error::file(restored))?;
        self.add(name, format!("{}{login}\n", text.trim_end()).into_bytes())
    }

    fn add_group_state(&self, list: &str, is_founder: bool) -> Result<()> {
        let state = self.shell.read(&self.at, &format!("{}/{}", self.paths[0], GROUP.name))?;
        let fallback = format!("list {list}");
        let lines = GROUP.envelope().open(&state).unwrap_or(&fallback).lines();
        let lines = lines.filter(|line| LASTING.iter().any(|it| line.starts_with(it)));
        // Otherwise `archive-restore-on-start` would bring the latest data back.
        let lines = lines.chain((!is_founder).then_some("restored yes"));
        self.add(GROUP.name, GROUP.envelope().seal(&String::from_iter(lines.flat_map(|it| [it, "\n"]))).into_bytes())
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
    /// state file that the server has written: `dir` may belong to root.
    pub fn exchange(&self) -> Result<()> {
        let data = self.data_files();
        let script = format!(
            r#"test -d "$work/new"
            test -e "$work/valid" || {{ echo "another restore has replaced the data" >&2; exit 1; }}
            for mark in restore-*/valid; do
                test "$mark" -ef "$work/valid" || (rm "$mark"; sync "$(dirname "$mark")")
            done
            former=$work/former; while test -e "$former"; do former=$former+; done
            mkdir "$former"
            test ! -e "$work/former/$state" || state=$work/former/$state
            user=$(owner "$state"); chown -R "$user" "$work"
            for file in {data} {STATE_FILES}; do test ! -e "./$file" || mv "./$file" "$former"; done
            for file in "$work"/new/*; do
                test ! -e "$file" || {{ ln "$file" .; test "$(owner "$file")" = "$user"; }}
            done
            sync "$former" .; : >"$work/done"; sync "$work""#
        );
        self.run(&script).map(drop)
    }

    pub fn clean_up(&self) -> Result<()> {
        self.run(r#"rm -rf "$work/new""#).map(drop)
    }
}

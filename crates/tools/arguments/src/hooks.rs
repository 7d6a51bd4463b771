//! The hooks: the shell commands with which a task reaches a server's host and its service manager. They come from `--service`
//! and `--shell`, or else from a file beside the profile, which is never copied to the hosts.
//!
//! ```text
//!   rubellite.conf     the profile
//!   rubellite.hooks    shell ssh "$RUBELLITE_HOST" sudo sh
//!                      service ssh "$RUBELLITE_HOST" sudo systemctl "$RUBELLITE_ACTION" rubellite
//! ```
//!
//! Whoever can write that file can run commands as the user. A server may write to the directory of its configuration, so the
//! file's owner is checked, and not its place.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use client::os_text;

use crate::Arguments;
use crate::profile::Profile;

const MAX_FILE_BYTES: u64 = 1 << 20;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Hooks {
    pub service: Option<OsString>,
    pub shell: Option<OsString>,
}

impl Hooks {
    /// A flag replaces the stored hook, and an empty one turns it off.
    pub fn of(arguments: &mut Arguments) -> Result<Hooks, String> {
        let path = Profile::from_environment()?.map(|profile| profile.files[0].with_extension("hooks"));
        let read = |path: &Path| Hooks::read(path).map_err(|reason| format!("{}: {reason}", path.display()));
        let stored = path.as_deref().map(read).transpose()?.unwrap_or_default();
        let mut choose = |flag, stored| arguments.value(flag).or(stored).filter(|command| !command.is_empty());
        Ok(Hooks { service: choose("--service", stored.service), shell: choose("--shell", stored.shell) })
    }

    fn read(path: &Path) -> Result<Hooks, String> {
        let failed = |error: io::Error| os_text(&error);
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Hooks::default()),
            file => file.map_err(failed)?,
        };
        let facts = file.metadata().map_err(failed)?;
        if ![0, rustix::process::geteuid().as_raw()].contains(&facts.uid()) || facts.mode() & 0o022 != 0 {
            return Err("its commands run as you, so you or root must own it, and no other user may write it".into());
        }
        if !facts.is_file() || facts.len() > MAX_FILE_BYTES {
            return Err("it is too large, or not a regular file".into());
        }
        Hooks::parse(&io::read_to_string(file.take(MAX_FILE_BYTES)).map_err(failed)?)
    }

    fn parse(text: &str) -> Result<Hooks, String> {
        let mut hooks = Hooks::default();
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1..);
        for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
            let (hook, command) = match line.split_once([' ', '\t']) {
                Some(("service", command)) => (&mut hooks.service, command),
                Some(("shell", command)) => (&mut hooks.shell, command),
                _ => return Err(format!("line {number}: expected `service COMMAND` or `shell COMMAND`")),
            };
            *hook = Some(command.trim_start().into());
        }
        Ok(hooks)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_command_is_the_rest_of_its_line() {
        let hooks = Hooks::parse("\u{feff}# For shop\r\n\r\nshell  ssh \"$H\" # sh\r\nservice\ta 'b  c'").unwrap();
        assert_eq!(hooks, Hooks { service: Some("a 'b  c'".into()), shell: Some("ssh \"$H\" # sh".into()) });
        for line in ["shel SECRET", "shell", "shell=SECRET"] {
            let error = Hooks::parse(&format!("\n{line}")).unwrap_err();
            assert!(error.starts_with("line 2: ") && !error.contains("SECRET"), "{error}");
        }
    }

    #[test]
    fn a_file_that_another_user_can_change_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("shop.hooks");
        assert_eq!(Hooks::read(&path), Ok(Hooks::default()));
        fs::write(&path, "shell sh").unwrap();
        for (mode, is_read) in [(0o664, false), (0o646, false), (0o644, true), (0o600, true)] {
            fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            assert_eq!(Hooks::read(&path).is_ok(), is_read, "{mode:o}");
        }
        // Only root can give a file away.
        if rustix::process::geteuid().is_root() {
            std::os::unix::fs::chown(&path, Some(1), None).unwrap();
            assert!(Hooks::read(&path).unwrap_err().contains("must own it"));
        }
        assert!(Hooks::read(directory.path()).is_err());
    }
}

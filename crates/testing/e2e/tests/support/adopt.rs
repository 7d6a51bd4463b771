//! Running `rubellite adopt`.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use e2e::{Output, Program, wait};

/// `None` when a peer stands in Rubellite's place.
pub fn adopt(folder: &Path, words: &[impl AsRef<OsStr>]) -> Option<Output> {
    e2e::rubellite_only!("only rubellite has `adopt`");
    Some(Output::of(Folder::command(folder, words)))
}

#[track_caller]
pub fn succeeds(folder: &Path, words: &[impl AsRef<OsStr>]) -> String {
    let output = adopt(folder, words).expect("our program");
    assert!(output.status.success(), "{}{}", output.stdout, output.stderr);
    output.stdout
}

/// The directory of an adoption. Its processes are killed when the test ends.
pub struct Folder(pub tempfile::TempDir);

impl Folder {
    pub fn new() -> Folder {
        Folder(tempfile::Builder::new().prefix("rubellite adopt ").tempdir().expect("a folder for a test"))
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("new")
    }

    pub fn command(folder: &Path, words: &[impl AsRef<OsStr>]) -> Command {
        let mut command = Program::ours().by_own_name();
        command.arg("adopt").args(words).arg("--dir").arg(folder).stdin(Stdio::null());
        command
    }

    pub fn kill_processes(&self) {
        for server in std::fs::read_dir(self.path()).into_iter().flatten().flatten() {
            let Ok(process_id) = std::fs::read_to_string(server.path().join("server.pid")) else { continue };
            // The file of a process that was killed before may name another by now.
            let is_running =
                || std::fs::read_link(format!("/proc/{}/cwd", process_id.trim())).is_ok_and(|it| it == server.path());
            if is_running() {
                let _ = Command::new("kill").args(["-9", process_id.trim()]).status();
                // Its ports stay open until the last thread has ended.
                let threads =
                    || std::fs::read_dir(format!("/proc/{}/task", process_id.trim())).map_or(0, Iterator::count);
                wait::until("a killed process to exit", || !is_running() && threads() <= 1);
            }
        }
    }

    /// Kills the processes, and deletes all their files but the configuration.
    pub fn wipe_processes(&self) {
        self.kill_processes();
        let servers = std::fs::read_dir(self.path()).into_iter().flatten().flatten();
        for file in servers.flat_map(|server| std::fs::read_dir(server.path())).flatten().flatten().map(|it| it.path())
        {
            if file.is_dir() {
                std::fs::remove_dir_all(file).unwrap();
            } else if file.extension().is_none_or(|it| it != "conf") || file.ends_with("nodes.conf") {
                std::fs::remove_file(file).unwrap();
            }
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        self.kill_processes();
    }
}

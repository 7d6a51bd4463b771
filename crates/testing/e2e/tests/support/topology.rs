//! Runs `rubellite up` and `rubellite down` in a temporary directory.

use std::path::PathBuf;
use std::process::Command;

use e2e::{Connection, Output, Program, ports};
use tempfile::TempDir;

/// A folder for a topology; what still runs in it when a test fails is stopped.
pub struct Topology {
    pub folder: TempDir,
    pub base_port: u16,
}

impl Topology {
    /// `None` when the program under test is a peer, which has no such command.
    pub fn new() -> Option<Topology> {
        e2e::rubellite_only!("only rubellite has `up`");
        // A name with a blank, which has to survive the configuration file.
        let folder = tempfile::Builder::new().prefix("rubellite up ").tempdir().expect("a folder for a test");
        Some(Topology { folder, base_port: ports::claim_row(3) })
    }

    pub fn path(&self) -> PathBuf {
        self.folder.path().join("topology")
    }

    /// The binary under its own name.
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = Program::ours().by_own_name();
        command.args(words).arg("--dir").arg(self.path());
        command
    }

    pub fn run(&self, words: &[&str]) -> Output {
        Output::of(self.command(words))
    }

    /// Starts a deployment of this many processes with a program's `up`, and returns what that printed. The words are separated by spaces.
    pub fn start(&mut self, program: &Program, processes: u16, words: &str) -> String {
        let claim = if words.starts_with("group") { ports::claim_member_row } else { ports::claim_row };
        self.base_port = claim(processes);
        let mut command = program.by_own_name();
        command.args(format!("up {words} --base-port {} --dir", self.base_port).split(' ')).arg(self.path());
        Output::of(command).success()
    }

    pub fn up(&self) -> Output {
        self.run(&["up", "primary-replica", "--base-port", &self.base_port.to_string()])
    }

    pub fn process_id(&self, node: &str) -> String {
        let file = self.path().join(node).join("server.pid");
        std::fs::read_to_string(file).expect("a pid file").trim().to_string()
    }

    pub fn connect(&self, node: u16) -> Connection {
        Connection::open(self.base_port + node).expect("a node that runs")
    }
}

impl Drop for Topology {
    fn drop(&mut self) {
        // It may be down already.
        self.run(&["down"]);
    }
}

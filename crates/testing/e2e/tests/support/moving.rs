//! Runs `rubellite move`.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::process::Child;

use e2e::{Server, wait};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::doctor::rubellite;

/// The login of a deployment that was built with `shared("between")`.
pub const MEMBER: [&str; 4] = ["--user", "_member", "-a", "between"];

/// A command line.
pub struct Move(Vec<String>);

impl Move {
    /// `way` is `--from` or `--to`.
    pub fn new(own: SocketAddr, way: &str, uri: &str) -> Move {
        Move(vec!["move".to_owned(), own.to_string(), way.to_owned(), uri.to_owned()])
    }

    pub fn between(source: &Server, target: &Server) -> Move {
        Move::new(target.address(), "--from", &format!("redis://{}", source.address()))
    }

    pub fn with(&self, flags: &[impl AsRef<str>]) -> Move {
        Move(self.0.iter().cloned().chain(flags.iter().map(|flag| flag.as_ref().to_owned())).collect())
    }

    /// The limit is out of a busy machine's reach, and a pause that is left behind outlasts the test's patience.
    pub fn cut_over(&self) -> Move {
        self.with(&["--apply", "--cut-over", "--max-pause", "600"])
    }

    /// Asserts the exit code and a part of the output, and returns the output.
    #[track_caller]
    pub fn expect(&self, code: i32, text: &str) -> String {
        self.spawn().expect(code, text)
    }

    pub fn spawn(&self) -> Run {
        self.spawn_in(tempfile::tempdir().unwrap())
    }

    /// Makes a cut-over up to `--stop-writers`, where it waits until [`Run::finish`].
    pub fn stop_in_hook(&self) -> Run {
        let directory = tempfile::tempdir().unwrap();
        let mark = directory.path().join("hook");
        let hook = format!("touch '{0}'; while [ -e '{0}' ]; do sleep 0.02; done", mark.display());
        let mut run = self.cut_over().with(&["--stop-writers", hook.as_str()]).spawn_in(directory);
        run.wait_for("--stop-writers", || mark.exists());
        run
    }

    fn spawn_in(&self, directory: TempDir) -> Run {
        let output = File::create(directory.path().join("output")).unwrap();
        let mut command = rubellite(&Vec::from_iter(self.0.iter().map(String::as_str))).unwrap();
        let child = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
        Run { child, directory }
    }
}

/// The tool's process, which is killed when this is dropped.
pub struct Run {
    child: Child,
    directory: TempDir,
}

impl Run {
    fn output(&self) -> String {
        fs::read_to_string(self.directory.path().join("output")).unwrap()
    }

    /// Panics if the tool ends first.
    pub fn wait_for(&mut self, what: &str, condition: impl Fn() -> bool) {
        wait::until(what, || {
            assert!(self.child.try_wait().unwrap().is_none(), "the tool has ended before {what}:\n{}", self.output());
            condition()
        });
    }

    pub fn interrupt(&self) {
        kill_process(Pid::from_child(&self.child), Signal::INT).unwrap();
    }

    /// Ends the hook, if there is one, and returns the exit code and the output.
    pub fn finish(mut self) -> (Option<i32>, String) {
        let _ = fs::remove_file(self.directory.path().join("hook"));
        let status = wait::until_some("the end of the move", || self.child.try_wait().unwrap());
        (status.code(), self.output())
    }

    #[track_caller]
    pub fn expect(self, code: i32, text: &str) -> String {
        let (actual, output) = self.finish();
        assert!(actual == Some(code) && output.contains(text), "wanted {code} and {text:?}, got {actual:?}:\n{output}");
        output
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs commands that are separated by `; ` on one connection. None may fail.
#[track_caller]
pub fn apply(server: &Server, lines: &str) {
    let mut client = server.connect();
    for line in lines.split("; ").filter(|line| !line.is_empty()) {
        let reply = client.run(line);
        assert!(!reply.is_error(), "{line}: {reply}");
    }
}

#[track_caller]
pub fn assert_closed(server: &Server) {
    let reply = server.run("GET key").to_string();
    assert!(reply.contains("LOADING This server is closed"), "{reply}");
}

#[track_caller]
pub fn assert_fenced(server: &Server) {
    let reply = server.run("SET late 1").to_string();
    assert!(reply.contains("NOREPLICAS"), "{reply}");
}

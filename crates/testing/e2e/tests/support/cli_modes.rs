//! Runs a CLI and collects its output.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use e2e::Program;

/// Our tool by one of its names.
pub fn ours(name: &str) -> PathBuf {
    Path::new(Program::ours().cli().get_program()).with_file_name(name)
}

#[derive(Debug, PartialEq)]
pub struct Ended {
    pub out: String,
    pub err: String,
    pub code: Option<i32>,
}

/// Runs a tool to its end with this on its standard input.
pub fn run(tool: &Path, words: &[&str], input: &[u8]) -> Ended {
    let mut command = Command::new(tool);
    command.args(words);
    run_command(command, input)
}

pub fn run_command(mut command: Command, input: &[u8]) -> Ended {
    command.env("TERM", "dumb").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    for name in ["RCFILE", "HISTFILE"] {
        command.env_remove(format!("VALKEYCLI_{name}")).env_remove(format!("REDISCLI_{name}"));
    }
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let output = thread::scope(|scope| {
        // A tool that does not read its input leaves it.
        scope.spawn(move || drop(stdin.write_all(input)));
        child.wait_with_output().unwrap()
    });
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ended { out: text(&output.stdout), err: text(&output.stderr), code: output.status.code() }
}

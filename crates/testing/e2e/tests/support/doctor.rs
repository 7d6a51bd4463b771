//! Runs `rubellite doctor` and `rubellite top`.

use std::process::{Command, Stdio};

use e2e::{Output, Program};

/// Our binary under its own name, whatever server the tests are about; `None` when there is none.
pub fn rubellite(words: &[&str]) -> Option<Command> {
    e2e::rubellite_only!("only rubellite has `doctor` and `top`");
    let mut command = Program::ours().by_own_name();
    command.args(words).env_remove("REDISCLI_AUTH").env_remove("VALKEYCLI_AUTH").stdin(Stdio::null());
    Some(command)
}

pub fn run(words: &[&str]) -> Option<(i32, String)> {
    let output = Output::of(rubellite(words)?);
    Some((output.status.code().unwrap_or(-1), output.stdout + &output.stderr))
}

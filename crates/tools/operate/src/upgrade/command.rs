//! The shell commands with which an operator reaches and restarts servers.
//!
//! A command goes to the shell as it was typed. The server's address is in its environment and never in its text, so that
//! nothing that a server reports is read as shell syntax.

use std::ffi::OsString;
use std::io;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use client::Address;
use inspect::text::shown;

use crate::error::{Error, Result};

/// How often it is checked whether the command has ended, and whether it makes progress.
const INTERVAL: Duration = Duration::from_millis(10);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// The argument of an option such as `--restart`.
#[derive(Clone, Debug)]
pub struct Hook {
    pub option: &'static str,
    pub text: OsString,
}

impl Hook {
    /// Starts it for a server. Unless `adjust` changes that, it has no input and prints to standard error.
    pub fn spawn(&self, address: &Address, adjust: impl FnOnce(&mut Command) -> &mut Command) -> Result<Child> {
        let (host, port) = match address {
            Address::Tcp { host, port } if is_host(host) => (host, port),
            _ => return Err(Error::BadAddress(self.option, shown(&address.to_string()))),
        };
        let mut command = Command::new("/bin/sh");
        command.arg("-c").arg(&self.text).env("RUBELLITE_HOST", host).env("RUBELLITE_PORT", port.to_string());
        adjust(command.stdin(Stdio::null()).stdout(io::stderr())).spawn().map_err(|cause| self.cannot_run(cause))
    }

    /// Waits for its end, and kills it after `within` without progress.
    pub fn wait(
        &self,
        mut child: Child,
        address: &Address,
        within: Duration,
        mut has_progress: impl FnMut() -> bool,
    ) -> Result<()> {
        let (mut progressed, mut checked) = (Instant::now(), Instant::now());
        loop {
            match child.try_wait().map_err(|cause| self.cannot_run(cause))? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => return Err(Error::CommandFailed(self.option, address.clone(), status)),
                None if checked.elapsed() > PROGRESS_INTERVAL => {
                    progressed = if has_progress() { Instant::now() } else { progressed };
                    checked = Instant::now();
                }
                None if progressed.elapsed() > within => {
                    let _ = child.kill();
                    let _ = child.wait();
                    return Err(Error::CommandHung(self.option, address.clone(), within.as_secs()));
                }
                None => thread::sleep(INTERVAL),
            }
        }
    }

    pub fn cannot_run(&self, cause: io::Error) -> Error {
        Error::CannotRun { option: self.option, cause }
    }
}

/// Names and addresses begin with no dash, which `ssh` and others would take for an option.
fn is_host(host: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:%".contains(c);
    !host.is_empty() && !host.starts_with('-') && host.chars().all(is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_secs(60);

    fn run(text: &str, address: &Address, within: Duration) -> Result<()> {
        let hook = Hook { option: "--restart", text: text.into() };
        hook.wait(hook.spawn(address, |command| command)?, address, within, || false)
    }

    #[test]
    fn it_is_told_the_server_by_its_environment() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("said");
        let command = format!("echo \"$RUBELLITE_HOST $RUBELLITE_PORT\" >'{}'", file.display());
        run(&command, &Address::tcp("db-1.example", 7000), SOON).unwrap();
        assert_eq!(std::fs::read_to_string(file).unwrap(), "db-1.example 7000\n");
    }

    #[test]
    fn its_failure_is_told() {
        let ended = |command: &str, within| run(command, &Address::tcp("h", 1), within).unwrap_err().to_string();
        assert!(ended("exit 3", SOON).contains("failed for h:1: exit status: 3"));
        assert!(ended("exec sleep 1000", Duration::ZERO).contains("did not finish for h:1"));
    }

    #[test]
    fn no_host_is_an_option_or_more_than_a_word() {
        for host in ["-oProxyCommand=x", "a b", "a;b", "$(a)", "", "a\n"] {
            assert!(run("true", &Address::tcp(host, 1), SOON).is_err(), "{host:?}");
        }
        assert!(is_host("fe80::1%eth0") && is_host("db_1.example-2"));
    }
}

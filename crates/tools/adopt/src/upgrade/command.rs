//! The command with which somebody restarts his servers.
//!
//! It goes to a shell as it was typed. Of whom it speaks stands in its environment, never in its text, so that nothing that a server
//! says of itself is read as words of a shell.

use std::ffi::OsStr;
use std::io;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use client::Address;
use inspect::text::shown;

use super::error::{Error, Result};

/// How often is looked whether it has ended.
const INTERVAL: Duration = Duration::from_millis(25);

/// Runs it for a server, and waits for its end. What it prints goes to standard error.
pub fn run(command: &OsStr, address: &Address, within: Duration) -> Result<()> {
    let (host, port) = match address {
        Address::Tcp { host, port } if is_host(host) => (host, port),
        _ => return Err(Error::BadAddress(shown(&address.to_string()))),
    };
    let mut child = Command::new("/bin/sh")
        .arg("-c")
        .arg(command)
        .env("RUBELLITE_HOST", host)
        .env("RUBELLITE_PORT", port.to_string())
        .stdin(Stdio::null())
        .stdout(io::stderr())
        .spawn()
        .map_err(Error::RestartCommand)?;
    let begun = Instant::now();
    loop {
        match child.try_wait().map_err(Error::RestartCommand)? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(Error::RestartFailed(address.clone(), status)),
            None if begun.elapsed() > within => {
                let _ = child.kill();
                let _ = child.wait();
                return Err(Error::RestartHung(address.clone(), within.as_secs()));
            }
            None => thread::sleep(INTERVAL),
        }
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

    #[test]
    fn it_is_told_the_server_by_its_environment() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("said");
        let command = format!("echo \"$RUBELLITE_HOST $RUBELLITE_PORT\" >'{}'", file.display());
        run(OsStr::new(&command), &Address::tcp("db-1.example", 7000), SOON).unwrap();
        assert_eq!(std::fs::read_to_string(file).unwrap(), "db-1.example 7000\n");
    }

    #[test]
    fn its_failure_is_told() {
        let ended =
            |command: &str, within| run(OsStr::new(command), &Address::tcp("h", 1), within).unwrap_err().to_string();
        assert!(ended("exit 3", SOON).contains("failed for h:1: exit status: 3"));
        assert!(ended("exec sleep 1000", Duration::ZERO).contains("did not finish for h:1"));
    }

    #[test]
    fn no_host_is_an_option_or_more_than_a_word() {
        for host in ["-oProxyCommand=x", "a b", "a;b", "$(a)", "", "a\n"] {
            assert!(run(OsStr::new("true"), &Address::tcp(host, 1), SOON).is_err(), "{host:?}");
        }
        assert!(is_host("fe80::1%eth0") && is_host("db_1.example-2"));
    }
}

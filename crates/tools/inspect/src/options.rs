//! The command lines of `doctor` and `top`.

use std::path::Path;
use std::time::Duration;

use arguments::login::{LOGIN, ONE_SERVER, SENTINEL, SERVER, TLS};
use arguments::{Arguments, Flags, Grammar, flag};

use crate::access::Access;

/// How each server in a directory of `rubellite up` is reached.
pub type ServersIn = fn(&Path) -> Result<Vec<Access>, String>;

const REPORT: Flags = &[
    flag!("--json", "Print the findings as JSON."),
    flag!("--dir", "<directory>", "Check the servers of this directory of `rubellite up`."),
];

/// What the user wants to see, and of which server.
#[derive(Debug)]
pub struct Request {
    pub access: Access,
    pub json: bool,
    /// One sample as text instead of a screen.
    pub once: bool,
    /// The time between samples.
    pub interval: Duration,
}

pub const DOCTOR: Grammar = Grammar {
    usage: "\
Usage: rubellite doctor [HOST:PORT] [options]
       rubellite doctor --dir <directory> [--json]

Checks a running Redis, Valkey or Rubellite server with its replicas, Sentinels and cluster nodes, and the host if the
server is local. Reports each problem with its impact and a suggested fix. It changes nothing.
",
    flags: &[REPORT, SERVER, LOGIN, SENTINEL, TLS],
    notes: "Exit code: 0 if no problems were found, 1 if any were, 2 if the server could not be checked.\n",
    operands: ONE_SERVER,
    usage_code: 2,
};

const SAMPLING: Flags = &[
    flag!("--once", "Print one sample as plain text and exit."),
    flag!("-i", "<seconds>", "Refresh interval (default 1)."),
];

pub const TOP: Grammar = Grammar {
    usage: "\
Usage: rubellite top [HOST:PORT] [options]

Shows live statistics of a Redis, Valkey or Rubellite server, its replicas and its cluster. Press h for help.
",
    flags: &[SAMPLING, SERVER, LOGIN, SENTINEL, TLS],
    notes: "Exit code: 0, or 2 if the server could not be queried.\n",
    ..DOCTOR
};

pub fn doctor(mut arguments: Arguments, servers_in: ServersIn) -> Result<Request, String> {
    let access = match (arguments.path("--dir")?, arguments.take_server()?) {
        (Some(_), true) => return Err("give a directory or a server, not both".to_owned()),
        (Some(path), false) => {
            let servers = servers_in(&path)?;
            let running = servers.iter().find(|it| it.connect(&it.server.address()).is_ok());
            running.or(servers.first()).ok_or("the directory has no servers")?.clone()
        }
        (None, _) => Access::from_arguments(&mut arguments, Duration::from_secs(10))?,
    };
    Ok(Request { access, json: arguments.is_set("--json"), once: false, interval: Duration::from_secs(1) })
}

pub fn top(mut arguments: Arguments) -> Result<Request, String> {
    let interval = Duration::from_secs_f64(arguments.number("-i", 0.1..=3600.0)?.unwrap_or(1.0));
    // The timeout is short, so that the screen soon shows a server that hangs.
    let access = Access::from_arguments(&mut arguments, Duration::from_secs(3))?;
    Ok(Request { access, json: false, once: arguments.is_set("--once"), interval })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Request, String> {
        doctor(DOCTOR.arguments(line.split(' '))?, |_| Ok(Vec::new()))
    }

    #[test]
    fn a_server_stands_anywhere_among_the_flags() {
        for line in ["db:7000 --json", "--json db:7000", "-h db -p 7000 --json"] {
            let request = read(line).unwrap();
            assert_eq!((request.access.server.address().to_string(), request.json), ("db:7000".to_owned(), true));
        }
        assert!(read("a b").unwrap_err().contains("expected one server"));
        let rate = |word: &str| top(TOP.arguments(["-i", word]).unwrap()).is_ok();
        assert_eq!(["0.5", "0", "x", "nan"].map(rate), [true, false, false, false]);
    }

    #[test]
    fn suggested_commands_have_no_password() {
        let request = read("-a secret --user me;x db").unwrap();
        assert_eq!(request.access.flags, " --user 'me;x' --askpass");
    }
}

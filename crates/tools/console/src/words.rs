//! The command line of `rubellite console`.

use std::ffi::OsString;

use arguments::{Ended, Flag, Server, Table, bytes};
use inspect::access::SentinelLogin;

use crate::Settings;
use crate::error::StartError;
use arguments::Action::{Help, Switch, Value};

const HEAD: &str = "\
Usage: rubellite console [URL or HOST:PORT] [options]

Serves a web console for a server, a group, a Sentinel deployment or a cluster: topology, load, slow log, keys and
a command prompt. Give any one node (default: 127.0.0.1:6379); the others are discovered from it. The console is
read-only unless --write is given. It also works with Redis and Valkey.

";

const TAIL: &str = "
Set the password in REDISCLI_AUTH or VALKEYCLI_AUTH to keep it out of the process list.
";

#[derive(Default)]
struct Draft {
    settings: Settings,
    target: Option<Vec<u8>>,
}

impl AsMut<Server> for Draft {
    fn as_mut(&mut self) -> &mut Server {
        &mut self.settings.server
    }
}

impl AsMut<SentinelLogin> for Draft {
    fn as_mut(&mut self) -> &mut SentinelLogin {
        &mut self.settings.sentinel
    }
}

const OWN: &[Flag<Draft>] = &[
    Flag::new(
        &["--port"],
        Some("<port>"),
        "HTTP port of the console (default: a free port).",
        Value(|draft, value| {
            let port = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
            draft.settings.port = port.ok_or("--port needs a number up to 65535")?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--bind"],
        Some("<address>"),
        "IP address to listen on (default: 127.0.0.1). The traffic is not encrypted.",
        Value(|draft, value| {
            let address = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
            draft.settings.bind = address.ok_or("--bind needs an IP address, such as 127.0.0.1")?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--write"],
        None,
        "Allow write commands, key editing, failovers and resharding.",
        Switch(|draft| draft.settings.may_write = true),
    ),
    Flag::new(&["--help"], None, "Show this help.", Help),
];

const SERVER: &[Flag<Draft>] = &Server::flags();
const SENTINEL: &[Flag<Draft>] = &SentinelLogin::flags();
const TLS: &[Flag<Draft>] = &arguments::tls();

const TABLE: Table<Draft> = Table {
    parts: &[OWN, SERVER, SENTINEL, TLS],
    unknown: |word| {
        format!("unknown or incomplete argument {}; try rubellite console --help", String::from_utf8_lossy(word))
    },
    ends_with_dashes: false,
    claim: |draft, words| {
        let is_first = draft.target.is_none();
        if is_first {
            draft.target = Some(bytes(&words[0]).to_vec());
        }
        usize::from(is_first)
    },
};

/// What a command line comes to.
#[derive(Debug)]
pub enum Request {
    Help(String),
    Run(Box<Settings>),
}

/// `password` is the one from the environment.
pub fn parse(words: &[OsString], password: Option<Vec<u8>>) -> Result<Request, StartError> {
    let mut draft = Draft::default();
    match TABLE.read(&mut draft, words).map_err(StartError::Usage)? {
        Ended::Command(at) if at == words.len() => (),
        Ended::Command(at) => return Err(StartError::Usage((TABLE.unknown)(bytes(&words[at])))),
        _ => return Ok(Request::Help(format!("{HEAD}{}{TAIL}", TABLE.help(&[("{scheme}", "redis")])))),
    }
    if let Some(target) = draft.target.take() {
        let is_port = target.iter().all(u8::is_ascii_digit);
        let uri = match String::from_utf8_lossy(&target) {
            text if text.contains("://") => text.into_owned(),
            port if is_port => format!("redis://127.0.0.1:{port}"),
            place => format!("redis://{place}"),
        };
        TABLE.read(&mut draft, &["-u".into(), uri.into()]).map_err(StartError::Usage)?;
    }
    let mut settings = draft.settings;
    settings.server.password = settings.server.password.take().or(password);
    settings.server.prepare().map_err(StartError::Usage)?;
    Ok(Request::Run(Box::new(settings)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(line: &str) -> Result<Settings, StartError> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        match parse(&words, Some(b"env".to_vec()))? {
            Request::Run(settings) => Ok(*settings),
            Request::Help(text) => Err(StartError::Usage(text)),
        }
    }

    #[test]
    fn a_server_is_named_as_people_name_it() {
        for (line, place) in [
            ("", "127.0.0.1:6379"),
            ("7000", "127.0.0.1:7000"),
            ("db.example:7000 --write", "db.example:7000"),
            ("--port 81 valkey://me:pw@[::1]:7000", "[::1]:7000"),
            ("-h there -p 7000", "there:7000"),
        ] {
            assert_eq!(run(line).unwrap().server.address().to_string(), place, "{line}");
        }
        let settings = run("--port 81 redis://me:pw@h --write --bind 0.0.0.0").unwrap();
        assert_eq!((settings.port, settings.may_write, settings.bind.to_string()), (81, true, "0.0.0.0".to_owned()));
        assert_eq!(settings.server.password.as_deref(), Some(&b"pw"[..]));
        assert_eq!(run("h").unwrap().server.password.as_deref(), Some(&b"env"[..]));
    }

    #[test]
    fn what_is_wrong_is_one_line() {
        for (line, expect) in [
            ("--port x", "--port needs a number up to 65535"),
            ("--bind everywhere", "--bind needs an IP address, such as 127.0.0.1"),
            ("a b", "unknown or incomplete argument b; try rubellite console --help"),
            ("ftp://x", "Invalid URI scheme"),
            ("--what", "unknown or incomplete argument --what; try rubellite console --help"),
        ] {
            assert_eq!(run(line).unwrap_err().to_string(), expect, "{line}");
        }
        assert!(run("--help").unwrap_err().to_string().contains("--write"));
    }
}

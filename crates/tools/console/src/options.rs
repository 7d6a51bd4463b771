//! The command line of `rubellite console`.

use std::net::{IpAddr, Ipv4Addr};

use arguments::login::{LOGIN, ONE_SERVER, SENTINEL, SERVER, TLS};
use arguments::{Arguments, Flags, Grammar, flag};
use inspect::access::Access;

use crate::link;

const OWN: Flags = &[
    flag!("--port", "<port>", "HTTP port of the console (default: a free port)."),
    flag!("--bind", "<address>", "IP address to listen on (default: 127.0.0.1). The traffic is not encrypted."),
    flag!("--write", "Allow write commands, key editing, failovers and resharding."),
];

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite console [URL or HOST:PORT] [options]

Serves a web console for a server, a group, a Sentinel deployment or a cluster: topology, load, slow log, keys and
a command prompt. Give any one node (default: 127.0.0.1:6379); the others are discovered from it. The console is
read-only unless --write is given. It also works with Redis and Valkey.
",
    flags: &[OWN, SERVER, LOGIN, SENTINEL, TLS],
    notes: "Set the password in REDISCLI_AUTH or VALKEYCLI_AUTH to keep it out of the process list.\n",
    operands: ONE_SERVER,
    usage_code: 1,
};

/// What a console shows, and to whom.
#[derive(Debug)]
pub struct Settings {
    pub access: Access,
    pub bind: IpAddr,
    /// 0 takes one that is free.
    pub port: u16,
    pub may_write: bool,
}

pub fn read(mut arguments: Arguments) -> Result<Settings, String> {
    let port = arguments.number("--port", 0..=u16::MAX)?.unwrap_or(0);
    let bind = arguments.parsed("--bind", "an IP address, such as 127.0.0.1", |text| text.parse().ok())?;
    // A URL may lack its scheme: `user:password@host:port/db`.
    if let Some(url) = arguments.operands.front_mut()
        && let Some(text) = url.to_str().filter(|text| !text.contains("://") && !text.starts_with('/'))
        && text.contains(['@', '/'])
    {
        *url = format!("redis://{text}").into();
    }
    let mut access = Access::from_arguments(&mut arguments, link::TIMEOUT)?;
    access.client_name = Some(link::NAME);
    let bind = bind.unwrap_or(Ipv4Addr::LOCALHOST.into());
    Ok(Settings { access, bind, port, may_write: arguments.is_set("--write") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(line: &str) -> Result<Settings, String> {
        read(GRAMMAR.arguments(line.split_whitespace())?)
    }

    #[test]
    fn a_server_is_named_as_people_name_it() {
        for (line, place) in [
            ("", "127.0.0.1:6379"),
            ("7000", "127.0.0.1:7000"),
            ("db.example:7000 --write", "db.example:7000"),
            ("--port 81 valkey://me:pw@[::1]:7000", "[::1]:7000"),
            ("me:pw@db:7000/0", "db:7000"),
            ("-h there -p 7000", "there:7000"),
        ] {
            assert_eq!(run(line).unwrap().access.server.address().to_string(), place, "{line}");
        }
        let settings = run("--port 81 redis://me:pw@h --write --bind 0.0.0.0").unwrap();
        assert_eq!((settings.port, settings.may_write, settings.bind.to_string()), (81, true, "0.0.0.0".to_owned()));
        assert_eq!(settings.access.server.password.as_deref(), Some(&b"pw"[..]));
    }

    #[test]
    fn what_is_wrong_is_one_line() {
        for (line, expect) in [
            ("--port x", "--port needs a number from 0 to 65535, not \"x\""),
            ("--bind everywhere", "--bind needs an IP address, such as 127.0.0.1, not \"everywhere\""),
            ("ftp://x", "Invalid URI scheme"),
        ] {
            assert_eq!(run(line).unwrap_err(), expect, "{line}");
        }
    }
}

//! The command line of `adopt`.

use std::path::PathBuf;
use std::time::Duration;

use arguments::login::{LOGIN, SENTINEL, SERVER, TLS};
use arguments::{Action, Arguments, Flag, Flags, Grammar, flag};
use inspect::access::Access;

use crate::error::Error;

/// Where ours live when no folder is named.
const FOLDER: &str = "rubellite-adopted";
/// Of the first server of ours, as `rubellite up` has it.
const BASE_PORT: u16 = 7000;

/// What is to be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Look, say what fits, and go on if told to.
    Adopt,
    Status,
    Back,
    Finish,
}

#[derive(Debug)]
pub struct Request {
    pub verb: Verb,
    pub access: Access,
    pub folder: PathBuf,
    pub base_port: u16,
    /// Do it, instead of telling what would be done.
    pub apply: bool,
    /// `finish`: end the old servers as well.
    pub stops_old: bool,
    /// Give up the writes that the server which becomes the primary cannot get.
    pub force: bool,
    /// Adopt a server although its Unix socket is not taken over.
    pub drops_socket: bool,
}

const OWN: Flags = &[
    flag!("--apply", "Carry out the plan. Without this option nothing is changed."),
    flag!(
        "--dir",
        "<directory>",
        "Directory for Rubellite's data and configuration and for the adoption's state (./rubellite-adopted). Choose a permanent one."
    ),
    flag!(
        "--base-port",
        "<port>",
        "Port of the first Rubellite server during the sync; the others use the next free ports (7000)."
    ),
    flag!("--stop-old", "With finish, or after it: also stop the old servers."),
    flag!(
        "--force",
        "With back: make the old server the primary even if it lacks writes. With --apply: take over from an old \
         server that has died or lost its data since the sync."
    ),
    flag!(
        "--without-unix-socket",
        "Adopt a server that has a Unix socket. The socket stays with the old server, so its clients must use TCP."
    ),
    // It takes all remaining words, so that `read` reports the removal whatever follows.
    Flag::new(
        &["--shards", "--replicas", "--nodes", "--sample-seconds", "--cross-slot", "--allow-failures"],
        Some("<value>..."),
        "Removed. To move into a cluster, use rubellite move.",
        Action::Words(|it, words| it.store("--shards", "<value>...", words)),
    ),
];

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite adopt HOST:PORT [--apply] [options]
       rubellite adopt status|back|finish [--dir <directory>] [options]

Replaces a running Redis or Valkey deployment with Rubellite: one server, a primary with replicas, Sentinel, or a cluster. It checks the
deployment and prints a plan. With --apply it starts a Rubellite replica beside each old server, syncs and compares the data, and switches
over; clients keep their settings. The old servers then replicate from Rubellite, and their configuration files are rewritten to say so.

  status    show the completed steps and the Rubellite servers; fails unless clients can read and write
  back      roll back to the old servers, keeping all writes, users and settings
  finish    detach the old servers; they keep their data and refuse writes

After an interruption, rerun the command to resume, or roll back.
",
    flags: &[OWN, SERVER, LOGIN, SENTINEL, TLS],
    notes: "\
Exit code: 0 on success, or if the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an unreachable server.
",
    operands: (1, "one server or one subcommand; the other servers are discovered"),
    usage_code: 2,
};

pub fn read(mut arguments: Arguments) -> Result<Request, String> {
    if arguments.is_set("--shards") || arguments.operands.front().is_some_and(|word| word == "new-node") {
        return Err(Error::ShardsRemoved.to_string());
    }
    let verb = match arguments.operands.front().and_then(|word| word.to_str()) {
        Some("status") => Verb::Status,
        Some("back") => Verb::Back,
        Some("finish") => Verb::Finish,
        _ => Verb::Adopt,
    };
    arguments.operands.retain(|_| verb == Verb::Adopt);
    arguments.take_server()?;
    if arguments.server.socket.is_some() {
        return Err("name the server by host and port: that is the address that Rubellite takes over".to_owned());
    }
    let [apply, stops_old, force, drops_socket] =
        ["--apply", "--stop-old", "--force", "--without-unix-socket"].map(|flag| arguments.is_set(flag));
    if stops_old && verb != Verb::Finish {
        return Err("--stop-old belongs to `rubellite adopt finish`".to_owned());
    }
    if force && verb != Verb::Back && !(verb == Verb::Adopt && apply) {
        return Err("--force belongs to `rubellite adopt back` or --apply".to_owned());
    }
    let folder = arguments.path("--dir")?.unwrap_or_else(|| FOLDER.into());
    let base_port = arguments.number("--base-port", 1..=u16::MAX)?.unwrap_or(BASE_PORT);
    arguments.reads_profile = false;
    let access = Access::from_arguments(&mut arguments, Duration::from_secs(10))?;
    Ok(Request { verb, access, folder, base_port, apply, stops_old, force, drops_socket })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Request, String> {
        super::read(GRAMMAR.arguments(line.split_whitespace())?)
    }

    #[test]
    fn a_server_or_a_verb() {
        let request = read("db:7000 --apply --dir /d").unwrap();
        assert_eq!((request.verb, request.apply, request.folder), (Verb::Adopt, true, PathBuf::from("/d")));
        assert_eq!(request.access.server.address().to_string(), "db:7000");
        assert_eq!(read("finish --stop-old").unwrap().verb, Verb::Finish);
        assert_eq!(read("-a secret back").unwrap().verb, Verb::Back);
        for (line, expect) in [
            ("back db:7000", "expected one server"),
            ("/run/redis.sock", "by host and port"),
            ("db --stop-old", "finish"),
            ("db --force", "--apply"),
            ("db --base-port x", "1 to 65535"),
            ("--nosuch", "--nosuch"),
        ] {
            assert!(read(line).unwrap_err().contains(expect), "{line}");
        }
    }

    #[test]
    fn a_command_for_shards_is_told_the_new_way() {
        for line in [
            "db:6379 --shards 3",
            "db:6379 --shards=3 --replicas 1 --apply --allow-failures",
            "--allow-failures --cross-slot split --shards 3 db:6379",
            "new-node --dir cluster --base-port 7100",
            "new-node --nodes a:1",
        ] {
            let error = read(line).unwrap_err();
            assert!(error.contains("with Rubellite 0.9.0") && error.contains("`rubellite move`"), "{line}: {error}");
        }
    }
}

//! The command line of `adopt`.

use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use arguments::Action::{Switch, Value};
use arguments::{Flag, Server, Table, bytes, path};
use client::Address;
use inspect::access::Access;
use inspect::draft::{self, unknown};
use operate::cluster::traffic::Sampling;
use operate::{Error, Result};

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
    NewNode,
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
    /// Without `--shards` it has 0 shards.
    pub growth: Growth,
}

/// What `--shards` and its options ask for.
#[derive(Debug, Default, PartialEq)]
pub struct Growth {
    pub shards: usize,
    /// Per shard.
    pub replicas: usize,
    /// Running nodes to use. If there are none, the nodes are started on this host.
    pub nodes: Vec<Address>,
    pub traffic: Sampling,
}

pub enum Parsed {
    Run(Box<Request>),
    /// Print this on standard output and leave.
    Print(String),
}

struct Own {
    verb: Option<Verb>,
    folder: PathBuf,
    base_port: u16,
    apply: bool,
    stops_old: bool,
    force: bool,
    drops_socket: bool,
    growth: Growth,
}

type Draft = draft::Draft<Own>;

const SERVER: &[Flag<Draft>] = &Server::flags();
const TLS: &[Flag<Draft>] = &arguments::tls();

const OWN: &[Flag<Draft>] = &[
    Flag::new(
        &["--apply"],
        None,
        "Carry out the plan. Without this option nothing is changed.",
        Switch(|draft| draft.own.apply = true),
    ),
    Flag::new(
        &["--dir"],
        Some("<directory>"),
        "Directory for Rubellite's data and configuration and for the adoption's state (./rubellite-adopted). Choose a permanent one.",
        Value(|draft, value| {
            draft.own.folder = path(value);
            Ok(())
        }),
    ),
    Flag::new(
        &["--base-port"],
        Some("<port>"),
        "Port of the first Rubellite server during the sync; the others use the next free ports (7000).",
        Value(|draft, value| {
            let port = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok()).filter(|port| *port != 0);
            draft.own.base_port = port.ok_or("--base-port takes a number from 1 to 65535")?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--stop-old"],
        None,
        "With finish, or after it: also stop the old servers.",
        Switch(|draft| draft.own.stops_old = true),
    ),
    Flag::new(
        &["--force"],
        None,
        "With back: make the old server the primary even if it lacks writes. With --apply: take over from an old \
         server that has died or lost its data since the sync.",
        Switch(|draft| draft.own.force = true),
    ),
    Flag::new(
        &["--without-unix-socket"],
        None,
        "Adopt a server that has a Unix socket. The socket stays with the old server, so its clients must use TCP.",
        Switch(|draft| draft.own.drops_socket = true),
    ),
    Flag::new(
        &["--shards"],
        Some("<count>"),
        "Turn one primary into a cluster of this many shards, behind a proxy at its address.",
        Value(|draft, value| {
            draft.own.growth.shards = number(value, 1..=500).ok_or("--shards takes a number from 1 to 500")?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--replicas"],
        Some("<count>"),
        "With --shards: the replicas of each shard (0).",
        Value(|draft, value| {
            draft.own.growth.replicas = number(value, 0..=9).ok_or("--replicas takes a number from 0 to 9")?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--nodes"],
        Some("<host:port,...>"),
        "With --shards: use these empty cluster nodes, placed by zone, instead of starting nodes on this host.",
        Value(|draft, value| {
            let nodes: Option<_> = String::from_utf8_lossy(value).split(',').map(Address::parse).collect();
            draft.own.growth.nodes = nodes.ok_or("--nodes takes HOST:PORT addresses, separated by commas")?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--sample-seconds"],
        Some("<seconds>"),
        "With --shards: how long to watch the traffic with MONITOR, which slows the server (5). 0 skips it.",
        Value(|draft, value| draft.own.growth.traffic.set_sample(value)),
    ),
    Flag::new(
        &["--cross-slot"],
        Some("<refuse|split>"),
        "With --shards: whether the proxy splits transactions and blocking pops that span slots (refuse).",
        Value(|draft, value| draft.own.growth.traffic.set_cross_slot(value)),
    ),
    Flag::new(
        &["--allow-failures"],
        None,
        "With --shards: go on although some of the watched commands would fail.",
        Switch(|draft| draft.own.growth.traffic.allows_failures = true),
    ),
];

fn number(value: &[u8], range: RangeInclusive<usize>) -> Option<usize> {
    std::str::from_utf8(value).ok()?.parse().ok().filter(|number| range.contains(number))
}

const COMMON: &[Flag<Draft>] = &Draft::flags();

const TABLE: Table<Draft> = Table { parts: &[OWN, COMMON, SERVER, TLS], unknown, ends_with_dashes: false, claim };

/// The verb or the server, as one word among the flags.
fn claim(draft: &mut Draft, words: &[OsString]) -> usize {
    if draft.own.verb.is_some() {
        return 0;
    }
    let verb = match words.first().map(bytes) {
        Some(b"status") => Verb::Status,
        Some(b"back") => Verb::Back,
        Some(b"finish") => Verb::Finish,
        Some(b"new-node") => Verb::NewNode,
        _ => return draft.claim(words),
    };
    if draft.names_place() {
        return 0;
    }
    draft.own.verb = Some(verb);
    1
}

const BEGIN: &str = "\
Usage: rubellite adopt HOST:PORT [--apply] [options]
       rubellite adopt HOST:PORT --shards <count> [--replicas <count>] [--apply] [options]
       rubellite adopt status|back|finish|new-node [--dir <directory>] [options]

Replaces a running Redis or Valkey deployment with Rubellite: one server, a primary with replicas, Sentinel, or a cluster. It checks the
deployment and prints a plan. With --apply it starts a Rubellite replica beside each old server, syncs and compares the data, and switches
over; clients keep their settings. The old servers then replicate from Rubellite, and their configuration files are rewritten to say so.

With --shards, one primary of Redis, Valkey or Rubellite becomes a cluster. --apply moves the data into one shard and puts a proxy at the
old address; finish adds the other shards.

  status    show the completed steps and the Rubellite servers; fails unless clients can read and write
  back      roll back to the old servers, keeping all writes, users and settings
  finish    detach the old servers; they keep their data and refuse writes
  new-node  after --shards and finish: start an empty node with the cluster's users and settings,
            or give them to the running node that --nodes names

After an interruption, rerun the command to resume, or roll back.

";

const END: &str = "
The password may also come from REDISCLI_AUTH or VALKEYCLI_AUTH in the environment.
Exit code: 0 on success, or if the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an unreachable server.
";

fn usage(reason: impl ToString) -> Error {
    Error::Usage(reason.to_string())
}

pub fn parse(words: &[OsString]) -> Result<Parsed> {
    let mut draft = Draft::new(Own {
        verb: None,
        folder: PathBuf::from(FOLDER),
        base_port: BASE_PORT,
        apply: false,
        stops_old: false,
        force: false,
        drops_socket: false,
        growth: Growth::default(),
    });
    if let Some(text) = draft
        .read(&TABLE, words, [BEGIN, END], "give one server or one subcommand; the other servers are discovered")
        .map_err(usage)?
    {
        return Ok(Parsed::Print(text));
    }
    if draft.server().map_err(usage)?.socket.is_some() {
        return Err(usage("name the server by host and port: that is the address that Rubellite takes over"));
    }
    let verb = draft.own.verb.unwrap_or(Verb::Adopt);
    if draft.own.stops_old && verb != Verb::Finish {
        return Err(usage("--stop-old belongs to `rubellite adopt finish`"));
    }
    if draft.own.force && verb != Verb::Back && !(verb == Verb::Adopt && draft.own.apply) {
        return Err(usage("--force belongs to `rubellite adopt back` or --apply"));
    }
    let Growth { shards, replicas, nodes, .. } = &draft.own.growth;
    if verb == Verb::NewNode {
        if nodes.len() > 1 || draft.own.growth != (Growth { nodes: nodes.clone(), ..Growth::default() }) {
            return Err(usage("new-node sets up one node, and takes none of the options of --shards but --nodes"));
        }
    } else if *shards == 0 && draft.own.growth != Growth::default() {
        return Err(usage("--replicas, --nodes, --sample-seconds, --cross-slot and --allow-failures need --shards"));
    }
    let needed = shards * (replicas + 1);
    if verb != Verb::NewNode && !nodes.is_empty() && nodes.len() != needed {
        return Err(usage(format!(
            "--shards {shards} with --replicas {replicas} needs {needed} nodes, and --nodes names {}",
            nodes.len()
        )));
    }
    let (access, Own { folder, base_port, apply, stops_old, force, drops_socket, growth, .. }) =
        draft.finish(Duration::from_secs(10)).map_err(usage)?;
    Ok(Parsed::Run(Box::new(Request {
        verb,
        access,
        folder,
        base_port,
        apply,
        stops_old,
        force,
        drops_socket,
        growth,
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Request> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        match parse(&words)? {
            Parsed::Run(request) => Ok(*request),
            Parsed::Print(text) => Err(usage(text)),
        }
    }

    #[test]
    fn a_server_or_a_verb() {
        let request = read("db:7000 --apply --dir /d").unwrap();
        assert_eq!((request.verb, request.apply, request.folder), (Verb::Adopt, true, PathBuf::from("/d")));
        assert_eq!(request.access.server.address().to_string(), "db:7000");
        assert_eq!(read("finish --stop-old").unwrap().verb, Verb::Finish);
        assert_eq!(read("-a secret back").unwrap().verb, Verb::Back);
        for (line, expect) in [
            ("back db:7000", "give one server"),
            ("/run/redis.sock", "by host and port"),
            ("db --stop-old", "finish"),
            ("db --force", "--apply"),
            ("db --base-port x", "1 to 65535"),
            ("--nosuch", "--nosuch"),
            ("db --shards 0", "1 to 500"),
            ("db --replicas 1", "need --shards"),
            ("db --shards 2 --nodes a:1", "needs 2 nodes"),
            ("db --shards 1 --nodes a", "HOST:PORT"),
            ("db --shards 2 --cross-slot yes", "refuse or split"),
            ("new-node --nodes a:1,b:1", "one node"),
            ("--help", "Usage: rubellite adopt"),
        ] {
            assert!(read(line).unwrap_err().to_string().contains(expect), "{line}");
        }
    }
}

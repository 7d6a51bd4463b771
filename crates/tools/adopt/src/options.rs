//! The command line of `adopt`.

use std::path::PathBuf;
use std::time::Duration;

use arguments::login::{LOGIN, SENTINEL, SERVER, TLS};
use arguments::{Arguments, Flags, Grammar, flag};
use client::Address;
use inspect::access::Access;
use operate::cluster::traffic::Sampling;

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
    flag!("--shards", "<count>", "Turn one primary into a cluster of this many shards, behind a proxy at its address."),
    flag!("--replicas", "<count>", "With --shards: the replicas of each shard (0)."),
    flag!(
        "--nodes",
        "<host:port,...>",
        "With --shards: use these empty cluster nodes, placed by zone, instead of starting nodes on this host."
    ),
    flag!(
        "--sample-seconds",
        "<seconds>",
        "With --shards: how long to watch the traffic with MONITOR, which slows the server (5). 0 skips it."
    ),
    flag!(
        "--cross-slot",
        "<refuse|split>",
        "With --shards: whether the proxy splits transactions and blocking pops that span slots (refuse)."
    ),
    flag!("--allow-failures", "With --shards: go on although some of the watched commands would fail."),
];

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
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
",
    flags: &[OWN, SERVER, LOGIN, SENTINEL, TLS],
    notes: "\
Exit code: 0 on success, or if the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an unreachable server.
",
    operands: (1, "one server or one subcommand; the other servers are discovered"),
    usage_code: 2,
};

pub fn read(mut arguments: Arguments) -> Result<Request, String> {
    let verb = match arguments.operands.front().and_then(|word| word.to_str()) {
        Some("status") => Verb::Status,
        Some("back") => Verb::Back,
        Some("finish") => Verb::Finish,
        Some("new-node") => Verb::NewNode,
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
    let growth = read_growth(&mut arguments, verb)?;
    let folder = arguments.path("--dir")?.unwrap_or_else(|| FOLDER.into());
    let base_port = arguments.number("--base-port", 1..=u16::MAX)?.unwrap_or(BASE_PORT);
    arguments.reads_profile = false;
    let access = Access::from_arguments(&mut arguments, Duration::from_secs(10))?;
    Ok(Request { verb, access, folder, base_port, apply, stops_old, force, drops_socket, growth })
}

fn read_growth(arguments: &mut Arguments, verb: Verb) -> Result<Growth, String> {
    let addresses = |list: &str| list.split(',').map(Address::parse).collect();
    let growth = Growth {
        shards: arguments.number("--shards", 1..=500)?.unwrap_or(0),
        replicas: arguments.number("--replicas", 0..=9)?.unwrap_or(0),
        nodes: arguments.parsed("--nodes", "HOST:PORT addresses, separated by commas", addresses)?.unwrap_or_default(),
        traffic: Sampling::read(arguments)?,
    };
    let Growth { shards, replicas, nodes, .. } = &growth;
    let (needed, named) = (shards * (replicas + 1), nodes.len());
    if verb == Verb::NewNode {
        if named > 1 || growth != (Growth { nodes: nodes.clone(), ..Growth::default() }) {
            return Err("new-node sets up one node, and takes none of the options of --shards but --nodes".to_owned());
        }
    } else if *shards == 0 && growth != Growth::default() {
        return Err("--replicas, --nodes, --sample-seconds, --cross-slot and --allow-failures need --shards".into());
    } else if named != 0 && named != needed {
        return Err(format!(
            "--shards {shards} with --replicas {replicas} needs {needed} nodes, and --nodes names {named}"
        ));
    }
    Ok(growth)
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
            ("db --shards 0", "1 to 500"),
            ("db --replicas 1", "need --shards"),
            ("db --shards 2 --nodes a:1", "needs 2 nodes"),
            ("db --shards 1 --nodes a", "HOST:PORT"),
            ("db --shards 2 --cross-slot yes", "refuse or split"),
            ("new-node --nodes a:1,b:1", "one node"),
        ] {
            assert!(read(line).unwrap_err().contains(expect), "{line}");
        }
    }
}

//! The command lines of `up`, `status` and `down`.

use std::path::PathBuf;

use arguments::{Arguments, Flags, Grammar, flag};
use config::{Config, directives};

use crate::error::Usage;
use crate::shape::{Shape, Wish};

/// Where a topology lives when no folder is named.
const FOLDER: &str = operate::upgrade::directory::DEFAULT;

const UP_FLAGS: Flags = &[
    flag!("--dir", "<directory>", "Directory for configuration, logs and data (default ./rubellite-topology)."),
    flag!("--base-port", "<port>", "Port of the first node; the others use consecutive ports (default 7000)."),
    flag!("--name", "<name>", "Start a named cluster, whose shards have the guarantees of a group."),
    flag!("--sites", "<count>", "Number of active-active sites (default 3)."),
    flag!(
        "--primaries",
        "<count>",
        "Number of cluster primaries (default 3; in a site 1, and more make it a cluster)."
    ),
    flag!("--replicas", "<count>", "Replicas per primary (default 2; in a cluster without a name 1; in a site 0)."),
    flag!(
        "--durable",
        "Set `durability replicated` for sentinel or cluster, so that a failover loses no acknowledged write. A group \
         and a named cluster always have it."
    ),
    flag!("--tls", "Accept only TLS connections, with generated certificates."),
    flag!("--proxy", "Start a proxy in front of a group, Sentinels or a cluster, on the port below the first node."),
    flag!(
        "--metrics-port",
        "<port>",
        "Metrics port of the first node; the others use consecutive ports, and a proxy the one below. Files for \
         Prometheus and Grafana are written to monitoring/ in the directory."
    ),
];

pub const UP: Grammar = Grammar {
    usage: "\
Usage: rubellite up group|primary-replica|sentinel|cluster|active-active [options]

Creates a directory with a configuration file for each node, starts the nodes in the background, waits until the
topology is healthy, and prints commands to try. In an existing directory it restarts stopped nodes, and adds nodes
to a cluster if --primaries or --replicas is higher than before. The directory can be moved or copied.

A group is three identical servers with automatic failover. Each also answers as the primary on its port plus 10000,
and as a Sentinel on its port plus 20000. A cluster without --name has the defaults of Redis, and can lose writes.
",
    flags: &[UP_FLAGS],
    notes: "Ctrl-C stops the nodes started so far. Exit code: 0 when the topology is healthy, otherwise 1.\n",
    operands: (1, "one topology"),
    usage_code: 1,
};

pub const DOWN: Grammar = Grammar {
    usage: "\
Usage: rubellite down [--dir <directory>]

Stops the nodes started by `rubellite up`. Their files are kept, so `rubellite up` can restart them.
",
    flags: &[&[flag!("--dir", "<directory>", "The directory given to `up` (default ./rubellite-topology).")]],
    notes: "Exit code: 0 when all nodes are stopped, otherwise 1.\n",
    ..Grammar::EMPTY
};

/// What `up` shall do.
#[derive(Debug, PartialEq, Eq)]
pub struct Up {
    pub shape: Shape,
    pub folder: PathBuf,
    pub wish: Wish,
    /// Of a named cluster.
    pub name: Option<String>,
    pub is_durable: bool,
    /// Nodes speak TLS.
    pub is_secure: bool,
    pub has_proxy: bool,
    /// Where the first node serves metrics.
    pub metrics_port: Option<u16>,
}

/// The value of `--dir`.
pub fn folder(arguments: &mut Arguments) -> Result<PathBuf, String> {
    Ok(arguments.path("--dir")?.unwrap_or_else(|| FOLDER.into()))
}

impl Up {
    pub fn read(mut arguments: Arguments) -> Result<Up, String> {
        let shape = arguments.operands.pop_front().ok_or_else(|| Usage::NoShape { choices: Shape::names() });
        let shape = shape.and_then(|name| Shape::named(&name.to_string_lossy())).map_err(|error| error.to_string())?;
        let [base_port, sites, primaries, replicas] =
            ["--base-port", "--sites", "--primaries", "--replicas"].map(|flag| arguments.number(flag, 0..=u16::MAX));
        let mut up = Up {
            shape,
            folder: folder(&mut arguments)?,
            wish: Wish { base_port: base_port?, sites: sites?, primaries: primaries?, replicas: replicas? },
            name: arguments.parsed("--name", "1 to 64 letters, digits, '-', '_' or '.'", cluster_name)?,
            is_durable: arguments.is_set("--durable"),
            is_secure: arguments.is_set("--tls"),
            has_proxy: arguments.is_set("--proxy"),
            metrics_port: arguments.number("--metrics-port", 0..=u16::MAX)?,
        };
        let has_failover = up.shape.has_failover();
        let conflicts = [
            (up.has_proxy && !has_failover, "--proxy", "the topology group, sentinel or cluster"),
            (up.wish.sites.is_some() && up.shape != Shape::ActiveActive, "--sites", "the topology active-active"),
            (
                up.is_durable && !has_failover,
                "--durable",
                "the topology sentinel or cluster, whose nodes are the witnesses",
            ),
            (up.is_durable && up.wish.replicas == Some(0), "--durable", "at least one replica per primary"),
            (up.name.is_some() && shape != Shape::Cluster, "--name", "the topology cluster"),
            (up.name.is_some() && up.wish.replicas == Some(0), "--name", "at least one replica per primary"),
        ];
        if let Some((_, flag, what)) = conflicts.into_iter().find(|(applies, ..)| *applies) {
            return Err(format!("{flag} needs {what}"));
        }
        // A `group` or `cluster` line sets the mode.
        up.is_durable &= shape != Shape::Group && up.name.is_none();
        Ok(up)
    }
}

fn cluster_name(name: &str) -> Option<String> {
    let mut config = Config::default();
    directives::find(b"cluster")?.set_shown(&mut config, name.as_bytes()).ok()?;
    String::from_utf8(config.cluster.name?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up(line: &str) -> Result<Up, String> {
        Up::read(UP.arguments(line.split_whitespace())?)
    }

    #[test]
    fn flags_stand_before_and_behind_the_shape() {
        let up = up("--dir /d primary-replica --base-port 9000 --replicas 3").unwrap();
        assert_eq!((up.shape, up.folder), (Shape::PrimaryReplica, PathBuf::from("/d")));
        assert_eq!(up.wish, Wish { base_port: Some(9000), sites: None, primaries: None, replicas: Some(3) });
    }

    #[test]
    fn what_is_wrong_is_one_line() {
        for (line, expect) in [
            ("", "specify a topology: group, primary-replica, sentinel, cluster, active-active"),
            (
                "ring",
                "unknown topology \"ring\"; choose one of: group, primary-replica, sentinel, cluster, active-active",
            ),
            ("cluster x", "unexpected argument \"x\"; expected one topology; see --help"),
            (
                "primary-replica --durable",
                "--durable needs the topology sentinel or cluster, whose nodes are the witnesses",
            ),
            ("cluster --durable --replicas 0", "--durable needs at least one replica per primary"),
            ("cluster --sites 2", "--sites needs the topology active-active"),
            ("group --name shop", "--name needs the topology cluster"),
            ("cluster --name shop --replicas 0", "--name needs at least one replica per primary"),
            ("cluster --name a/b", "--name needs 1 to 64 letters, digits, '-', '_' or '.', not \"a/b\""),
            ("cluster --name=", "--name needs 1 to 64 letters, digits, '-', '_' or '.', not \"\""),
            ("cluster --dir=", "--dir needs a value"),
            ("cluster --dir", "--dir needs a value"),
            ("cluster --replicas many", "--replicas needs a number from 0 to 65535, not \"many\""),
        ] {
            assert_eq!(up(line).unwrap_err(), expect, "{line}");
        }
        assert!(DOWN.arguments(["everything"]).is_err());
    }
}

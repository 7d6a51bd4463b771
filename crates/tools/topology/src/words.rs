//! The command lines of `up`, `status` and `down`.

use std::ffi::OsString;
use std::path::PathBuf;

use crate::error::Usage;
use crate::shape::{Shape, Wish};

/// Where a topology lives when no folder is named.
const FOLDER: &str = operate::upgrade::directory::DEFAULT;

pub const UP_HELP: &str = "\
Usage: rubellite up group|primary-replica|sentinel|cluster|active-active [options]

Creates a directory with a configuration file for each node, starts the nodes in the background, waits until the
topology is healthy, and prints commands to try. In an existing directory it restarts stopped nodes, and adds nodes
to a cluster if --primaries or --replicas is higher than before.

A group is three identical servers with automatic failover. Each also answers as the primary on its port plus 10000,
and as a Sentinel on its port plus 20000.

  --dir <directory>    directory for configuration, logs and data (default ./rubellite-topology)
  --base-port <port>   port of the first node; the others use consecutive ports (default 7000)
  --sites <count>      number of active-active sites (default 3)
  --primaries <count>  number of cluster primaries (default 3; in a site 1, and more make it a cluster)
  --replicas <count>   replicas per primary (default 2; in a cluster 1; in a site 0)
  --durable            set `durability replicated`, so that a failover loses no acknowledged write
                       (for sentinel and cluster; a group always has it)
  --tls                accept only TLS connections, with generated certificates
  --proxy              start a proxy in front of a group, Sentinels or a cluster, on the port below the first node
  --metrics-port <p>   metrics port of the first node; the others use consecutive ports, and a proxy the one
                       below. Files for Prometheus and Grafana are written to monitoring/ in the directory

Ctrl-C stops the nodes started so far. Exit code: 0 when the topology is healthy, otherwise 1.
";

pub const STATUS_HELP: &str = "\
Usage: rubellite status [--dir <directory>]

Shows the role and state of each node created by `rubellite up`.

  --dir <directory>    the directory given to `up` (default ./rubellite-topology)

Exit code: 0 when the topology is healthy, otherwise 1.
";

pub const DOWN_HELP: &str = "\
Usage: rubellite down [--dir <directory>]

Stops the nodes started by `rubellite up`. Their files are kept, so `rubellite up` can restart them.

  --dir <directory>    the directory given to `up` (default ./rubellite-topology)

Exit code: 0 when all nodes are stopped, otherwise 1.
";

pub enum Request<T> {
    Help,
    Run(T),
}

/// What `up` shall do.
#[derive(Debug, PartialEq, Eq)]
pub struct Up {
    pub shape: Shape,
    pub folder: PathBuf,
    pub wish: Wish,
    pub is_durable: bool,
    /// Nodes speak TLS.
    pub is_secure: bool,
    pub has_proxy: bool,
    /// Where the first node serves metrics.
    pub metrics_port: Option<u16>,
}

/// What `down` and `status` are about.
#[derive(Debug, PartialEq, Eq)]
pub struct Down {
    pub folder: PathBuf,
}

impl Up {
    pub fn parse(words: &[OsString]) -> Result<Request<Up>, Usage> {
        let mut shape = None;
        let mut up = Up {
            shape: Shape::PrimaryReplica,
            folder: PathBuf::from(FOLDER),
            wish: Wish::default(),
            is_durable: false,
            is_secure: false,
            has_proxy: false,
            metrics_port: None,
        };
        let mut words = words.iter();
        while let Some(word) = words.next() {
            match word.to_str() {
                Some("-h" | "--help") => return Ok(Request::Help),
                Some("--durable") => up.is_durable = true,
                Some("--dir") => up.folder = folder(words.next())?,
                Some("--tls") => up.is_secure = true,
                Some("--proxy") => up.has_proxy = true,
                Some("--base-port") => up.wish.base_port = Some(number("--base-port", words.next())?),
                Some("--metrics-port") => up.metrics_port = Some(number("--metrics-port", words.next())?),
                Some("--sites") => up.wish.sites = Some(number("--sites", words.next())?),
                Some("--primaries") => up.wish.primaries = Some(number("--primaries", words.next())?),
                Some("--replicas") => up.wish.replicas = Some(number("--replicas", words.next())?),
                Some(name) if shape.is_none() && !name.starts_with('-') => shape = Some(Shape::named(name)?),
                _ => return Err(unknown(word, "up")),
            }
        }
        up.shape = shape.ok_or_else(|| Usage::NoShape { choices: Shape::names() })?;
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
        ];
        if let Some((_, flag, what)) = conflicts.into_iter().find(|(applies, ..)| *applies) {
            return Err(Usage::Needs { flag, what });
        }
        // The `group` line sets the mode.
        up.is_durable &= up.shape != Shape::Group;
        Ok(Request::Run(up))
    }
}

impl Down {
    /// `verb` is the word that was typed.
    pub fn parse(words: &[OsString], verb: &'static str) -> Result<Request<Down>, Usage> {
        let mut down = Down { folder: PathBuf::from(FOLDER) };
        let mut words = words.iter();
        while let Some(word) = words.next() {
            match word.to_str() {
                Some("-h" | "--help") => return Ok(Request::Help),
                Some("--dir") => down.folder = folder(words.next())?,
                _ => return Err(unknown(word, verb)),
            }
        }
        Ok(Request::Run(down))
    }
}

fn folder(value: Option<&OsString>) -> Result<PathBuf, Usage> {
    let value = value.filter(|value| !value.is_empty());
    value.map(PathBuf::from).ok_or(Usage::NoValue("--dir"))
}

fn number(flag: &'static str, value: Option<&OsString>) -> Result<u16, Usage> {
    let value = value.ok_or(Usage::NoValue(flag))?.display().to_string();
    value.parse().map_err(|_| Usage::NotANumber { flag, value })
}

fn unknown(word: &OsString, verb: &'static str) -> Usage {
    Usage::UnknownArgument { word: word.display().to_string(), verb }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up(line: &str) -> Result<Up, Usage> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        Up::parse(&words).map(|request| match request {
            Request::Run(up) => up,
            Request::Help => panic!("help for {line}"),
        })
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
            ("cluster x", "unknown argument \"x\"; try rubellite up --help"),
            (
                "primary-replica --durable",
                "--durable needs the topology sentinel or cluster, whose nodes are the witnesses",
            ),
            ("cluster --durable --replicas 0", "--durable needs at least one replica per primary"),
            ("cluster --sites 2", "--sites needs the topology active-active"),
            ("cluster --dir", "--dir needs a value"),
            ("cluster --replicas many", "--replicas needs a number up to 65535, not \"many\""),
        ] {
            assert_eq!(up(line).unwrap_err().to_string(), expect, "{line}");
        }
        assert!(Down::parse(&["everything".into()], "down").is_err());
    }
}

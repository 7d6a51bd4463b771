//! The command lines of `up`, `status` and `down`.

use std::ffi::OsString;
use std::path::PathBuf;

use crate::durable;
use crate::shape::{Shape, Wish};

/// Where a topology lives when no folder is named.
pub const FOLDER: &str = "rubellite-topology";

pub const UP_HELP: &str = "\
Usage: rubellite up primary-replica|sentinel|cluster|active-active [options]

Creates a directory with a configuration file for each node, starts the nodes in the background, waits until the
topology is healthy, and prints commands to try. In an existing directory it restarts stopped nodes, and adds nodes
to a cluster if --primaries or --replicas is higher than before.

  --dir <directory>    directory for configuration, logs and data (default ./rubellite-topology)
  --base-port <port>   port of the first node; the others use consecutive ports (default 7000)
  --sites <count>      number of active-active sites (default 3)
  --primaries <count>  number of cluster primaries (default 3; in a site 1, and more make it a cluster)
  --replicas <count>   replicas per primary (default 2; in a cluster 1; in a site 0)
  --durable            set `durability replicated`, so that a failover loses no acknowledged write
                       (sentinel and cluster only)
  --tls                accept only TLS connections, with generated certificates (needs openssl)
  --proxy              start a proxy in front of a cluster or a Sentinel group, on the port below the first node
  --metrics-port <p>   metrics port of the first node; the others use consecutive ports. Files for
                       Prometheus and Grafana are written to monitoring/ in the directory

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
    /// The error is a line for people.
    pub fn parse(words: &[OsString]) -> Result<Request<Up>, String> {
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
            let mut value = || words.next().ok_or(format!("{} needs a value", word.display()));
            match word.to_str() {
                Some("-h" | "--help") => return Ok(Request::Help),
                Some("--durable") => up.is_durable = true,
                Some("--dir") => up.folder = folder(words.next())?,
                Some("--tls") => up.is_secure = true,
                Some("--proxy") => up.has_proxy = true,
                Some("--base-port") => up.wish.base_port = Some(number("--base-port", value()?)?),
                Some("--metrics-port") => up.metrics_port = Some(number("--metrics-port", value()?)?),
                Some("--sites") => up.wish.sites = Some(number("--sites", value()?)?),
                Some("--primaries") => up.wish.primaries = Some(number("--primaries", value()?)?),
                Some("--replicas") => up.wish.replicas = Some(number("--replicas", value()?)?),
                Some(name) if shape.is_none() && !name.starts_with('-') => shape = Some(Shape::named(name)?),
                _ => return Err(format!("unknown argument {:?}; try rubellite up --help", word.display().to_string())),
            }
        }
        up.shape = shape.ok_or_else(|| format!("specify a topology: {}", Shape::names()))?;
        if up.has_proxy && !up.shape.has_failover() {
            return Err("--proxy needs the topology sentinel or cluster".to_owned());
        }
        if up.wish.sites.is_some() && up.shape != Shape::ActiveActive {
            return Err("--sites needs the topology active-active".to_owned());
        }
        if up.is_durable {
            durable::check(up.shape, up.wish.replicas)?;
        }
        Ok(Request::Run(up))
    }
}

impl Down {
    /// `verb` is the word that was typed. The error is a line for people.
    pub fn parse(words: &[OsString], verb: &str) -> Result<Request<Down>, String> {
        let mut down = Down { folder: PathBuf::from(FOLDER) };
        let mut words = words.iter();
        while let Some(word) = words.next() {
            match word.to_str() {
                Some("-h" | "--help") => return Ok(Request::Help),
                Some("--dir") => down.folder = folder(words.next())?,
                _ => {
                    return Err(format!(
                        "unknown argument {:?}; try rubellite {verb} --help",
                        word.display().to_string()
                    ));
                }
            }
        }
        Ok(Request::Run(down))
    }
}

fn folder(value: Option<&OsString>) -> Result<PathBuf, String> {
    let value = value.filter(|value| !value.is_empty());
    value.map(PathBuf::from).ok_or_else(|| "--dir needs a value".to_owned())
}

fn number(flag: &str, value: &OsString) -> Result<u16, String> {
    let number = value.to_str().and_then(|text| text.parse().ok());
    number.ok_or_else(|| format!("{flag} needs a number up to 65535, not {:?}", value.display().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up(line: &str) -> Result<Up, String> {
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
            ("", "specify a topology: primary-replica, sentinel, cluster, active-active"),
            ("ring", "unknown topology \"ring\"; choose one of: primary-replica, sentinel, cluster, active-active"),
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
            assert_eq!(up(line), Err(expect.to_owned()), "{line}");
        }
        assert!(Down::parse(&["everything".into()], "down").is_err());
    }
}

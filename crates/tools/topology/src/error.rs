//! Why `up`, `status` or `down` failed. Each is printed as one line, followed by a program's last output where there is some.

use std::io;
use std::path::{Path, PathBuf};

use client::os_text;

const OTHER_DIRECTORY: &str = "choose another directory with --dir";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Usage(#[from] Usage),
    #[error("{}: {}", path.display(), os_text(source))]
    File { path: PathBuf, source: io::Error },
    #[error("{action}: {}", os_text(source))]
    System { action: String, source: io::Error },

    #[error("there is no topology in {}", .0.display())]
    NoTopology(PathBuf),
    #[error("another `up` or `down` is running on {}", .0.display())]
    Locked(PathBuf),
    #[error("{}: {reason}", path.display())]
    Damaged { path: PathBuf, reason: Damage },
    #[error("{} holds a different topology: {shape}; {OTHER_DIRECTORY}", path.display())]
    OtherShape { path: PathBuf, shape: &'static str },
    #[error("{} exists with {sizes}{}; {OTHER_DIRECTORY}", path.display(), if *can_grow { GROWTH } else { "" })]
    OtherSizes { path: PathBuf, sizes: String, can_grow: bool },
    #[error("{} holds nodes without TLS; {OTHER_DIRECTORY}", .0.display())]
    WithoutTls(PathBuf),
    #[error("{} sets port {port}, but {node} should use port {expected}; correct it, or {OTHER_DIRECTORY}", config.display())]
    OtherPort { config: PathBuf, node: String, port: u16, expected: u16 },
    #[error("{} lacks \"{directive}\"; add it while the node is stopped, or {OTHER_DIRECTORY}", config.display())]
    MissingDirective { config: PathBuf, directive: String },
    #[error(
        "{} sets dir {}, which may hold another server's data; correct it, or set pidfile to the absolute path of server.pid beside \
         that file",
        config.display(),
        dir.display()
    )]
    ForeignDirectory { config: PathBuf, dir: PathBuf },

    /// Holds the description from `process::stranger`.
    #[error("{0} has no process in this directory, but {1}")]
    Stranger(String, String),
    #[error("port {port} of {node} cannot be used: {}; choose others with {flag}", os_text(source))]
    PortInUse { node: String, port: u16, flag: &'static str, source: io::Error },
    #[error("{node} failed to start:\n{output}")]
    NotStarted { node: String, output: String },
    #[error("{node} has exited. Last lines of {}:\n{lines}", log.display())]
    Exited { node: String, log: PathBuf, lines: String },
    #[error(
        "process {process_id} of {node} does not respond on port {port}, so it may be an unrelated process; stop it manually or \
         remove {}",
        pid_file.display()
    )]
    Unrecognized { node: String, port: u16, process_id: i32, pid_file: PathBuf },
    #[error("{node} (process {process_id}) is still running after the shutdown request")]
    StillRunning { node: String, process_id: i32 },
    #[error(transparent)]
    Certificates(#[from] certificates::Error),

    /// The nodes have joined, and only report that they are not ready, as while they build an index.
    #[error("{0}. The nodes keep running; check them with `rubellite status`")]
    StillUnready(String),
    #[error(transparent)]
    Common(#[from] operate::Error),
    #[error("interrupted; the nodes started so far were stopped")]
    RolledBack,
    #[error("interrupted; all nodes keep running. Run this command again to finish growing the cluster")]
    StillGrowing,
    #[error("{}", .0.iter().map(Error::to_string).collect::<Vec<_>>().join("\n"))]
    Several(Vec<Error>),
}

const GROWTH: &str = ", and can only grow, while all its nodes are healthy";

/// A command line that asks for something impossible.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Usage {
    #[error("specify a topology: {choices}")]
    NoShape { choices: String },
    #[error("unknown topology {name:?}; choose one of: {choices}")]
    UnknownShape { name: String, choices: String },
    #[error("this topology has one primary; set the number of replicas with --replicas")]
    SeveralPrimaries,
    #[error("a cluster needs at least {0} primaries for automatic failover")]
    TooFewPrimaries(u16),
    #[error("a group has three to seven members: one primary, and --replicas 2 to 6")]
    Members,
    #[error("each member needs two more ports, 10000 and 20000 higher; choose a lower --base-port")]
    MemberPorts,
    #[error("active-active needs 2 to {most} sites, each with at least one primary")]
    Sites { most: u16 },
    #[error("{count} nodes starting at port {first} need ports outside 1 to 65535")]
    Ports { first: u16, count: u32 },
    #[error("each node needs a cluster bus port, {0} higher; choose a lower --base-port")]
    BusPort(u16),
    #[error("the proxy uses the port below --base-port")]
    ProxyPort,
    #[error("{node} cannot serve metrics on port {port}; choose others with --metrics-port")]
    MetricsPort { node: String, port: usize },
}

/// What is wrong with the file that describes a topology.
#[derive(Debug, thiserror::Error)]
pub enum Damage {
    #[error("invalid line {0:?}")]
    Line(String),
    #[error(transparent)]
    Shape(#[from] Usage),
    #[error("the topology type or node counts are missing")]
    Incomplete,
}

impl Error {
    pub(crate) fn file(path: &Path) -> impl Fn(io::Error) -> Error + Copy {
        move |source| Error::File { path: path.to_owned(), source }
    }

    pub(crate) fn system(action: &str) -> impl Fn(io::Error) -> Error + Copy {
        move |source| Error::System { action: action.to_owned(), source }
    }
}

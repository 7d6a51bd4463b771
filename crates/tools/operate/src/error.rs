//! Why a task cannot start or go on.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use client::{Address, os_text};
use cluster_admin::apply::Stop;
use cluster_admin::order::DataLoss;
use discovery::{Refusal, release};
use inspect::access::Failure;
use inspect::survey::Gap;
use inspect::text::shown;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Each message names the server or file, and the remedy if there is one. Text from a server is escaped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Usage(String),

    // Connections and waits.
    #[error("{address}: {}", shown(&reason.to_string()))]
    Connect { address: Address, reason: Failure },
    #[error("{address}: {command}: {}", if let client::Error::TimedOut = reason { "timed out".to_owned() } else { reason.to_string() })]
    Connection { address: Address, command: String, reason: client::Error },
    /// An error reply. The command is named without its arguments, which may be secret.
    #[error("{address}: {command}: {reply}")]
    Refused { address: Address, command: String, reply: String },
    #[error("{address}: cannot parse the reply to {command}")]
    BadReply { address: Address, command: &'static str },
    #[error("timed out {what} after {seconds} s without progress: {state}")]
    TimedOut { what: String, seconds: u64, state: String },
    /// A failover, a slot migration or the like is under way, or has happened.
    #[error("{}", shown(.0))]
    Changing(String),
    #[error("interrupted")]
    Interrupted,

    // This host.
    #[error("{}: {}", path.display(), os_text(reason))]
    File { path: PathBuf, reason: io::Error },
    #[error("standard output: {}", os_text(.0))]
    Output(io::Error),
    /// Starting, finding or stopping a process has failed.
    #[error("{0}")]
    Process(String),

    // The comparison of data.
    #[error("the key {0} differs between the two servers")]
    KeyDiffers(String),
    #[error("database {db} has {primary} keys on the primary and {replica} on the replica")]
    KeyCountsDiffer { db: String, primary: i64, replica: i64 },

    // The checks before a task.
    #[error("the proxy cannot serve this application: {0}")]
    ProxyRefuses(String),
    #[error("{0}; nothing was changed")]
    Survey(#[from] Gap),
    /// Each item is an address with its version.
    #[error("these servers are too old to run beside this release, so put their former binary back before one restarts:\n  {}\n{}", .0.join("\n  "), release::advice())]
    TooOld(Vec<String>),
    #[error("all servers must be healthy first:\n  {}{hint}", problems.join("\n  "))]
    Unhealthy { problems: Vec<String>, hint: &'static str },
    #[error("{}", Vec::from_iter(.0.iter().map(Error::to_string)).join("\n"))]
    Blocked(Vec<Error>),
    #[error("{0}. Run CONFIG SET appendonly yes and CONFIG REWRITE first")]
    DataLoss(DataLoss),
    #[error("{server} has renamed or disabled {command}, which the failover needs; nothing was changed")]
    MissingCommand { server: String, command: String },
    #[error("the failover of a group needs --user _member, with its member-password; nothing was changed")]
    NotMemberUser,
    /// A check has failed. The text has the remedy.
    #[error("{0}")]
    Check(String),

    // Its steps.
    #[error("{}", shown(&.0.to_string()))]
    Planner(#[from] Stop),
    #[error("{1} has no valid host name and TCP port for the command given to {0}")]
    BadAddress(&'static str, String),
    #[error("the command given to {option} cannot be run: {}", os_text(cause))]
    CannotRun { option: &'static str, cause: io::Error },
    #[error("the command given to {0} has failed for {1}: {2}")]
    CommandFailed(&'static str, Address, ExitStatus),
    #[error("the command given to {0} did not finish for {1} within {2} s")]
    CommandHung(&'static str, Address, u64),
    #[error("{server} restarted with {found} instead of {expected}: is the new version installed there?")]
    WrongRelease { server: String, found: String, expected: String },
    #[error("no replica can take over, and the plan does not include: {0}")]
    Unplanned(String),
    #[error("the failover from {primary} was aborted {tries} times. {advice}")]
    FailoverAborted { primary: String, tries: usize, advice: &'static str },
    #[error("a failover from {0} could lose writes: it lacks FAILOVER, or its Sentinels lack COORDINATED")]
    LossyFailover(String),
    #[error("{cause}\n\nCurrent state:\n{table}\nThe upgrade has stopped. Rerun the command to resume.")]
    Stopped { cause: Box<Error>, table: String },
    #[error("{0}\nThe task has stopped. Rerun the command to resume.")]
    Unfinished(Box<Error>),
    /// All steps were taken, and the result is not healthy.
    #[error("the task has finished, but {0}. See `rubellite doctor`")]
    Finished(Box<Error>),
    /// A move has failed after its point of no return.
    #[error("{0}\nThe target is open, and has taken over from the source.")]
    Retired(Box<Error>),
}

impl Error {
    /// For `map_err`.
    pub fn file(path: &Path) -> impl Fn(io::Error) -> Error + Copy {
        move |reason| Error::File { path: path.to_owned(), reason }
    }

    pub fn process(reason: impl Display) -> Error {
        Error::Process(reason.to_string())
    }

    /// Whether a failover or a restart may be the cause, so that the same step can succeed later.
    pub(crate) fn may_pass(&self) -> bool {
        match self {
            Error::Connect { reason, .. } => reason.is_down(),
            Error::Connection { .. } | Error::Changing(_) => true,
            Error::Refused { reply, .. } => {
                let code = reply.split(' ').next().unwrap_or_default();
                Refusal::parse(reply.as_bytes()).is_some()
                    || matches!(code, "NOREPLICAS" | "UNBLOCKED" | "UNCONFIRMED" | "BUSY")
            }
            _ => false,
        }
    }

    pub fn exit_code(&self) -> i32 {
        match self {
            Error::Survey(Gap::TooMany { .. }) => 1,
            Error::Usage(_) | Error::Survey(_) => 2,
            _ => 1,
        }
    }
}

//! Why an upgrade, or a task of `rubellite group`, cannot start or go on.

use std::io;
use std::process::ExitStatus;

use client::{Address, os_text};
use cluster_admin::order::DataLoss;
use inspect::survey::Gap;

use super::release::Release;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The command line, connections, output and local processes fail as they do for `adopt`.
    #[error(transparent)]
    Common(#[from] crate::error::Error),
    #[error("{0}; nothing was changed")]
    Survey(#[from] Gap),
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
    /// A check of `rubellite group` has failed. The text has the remedy.
    #[error("{0}")]
    Check(String),

    #[error("{1} has no valid host name and TCP port for the command given to {0}")]
    BadAddress(&'static str, String),
    #[error("the command given to {option} cannot be run: {}", os_text(cause))]
    CannotRun { option: &'static str, cause: io::Error },
    #[error("the command given to {0} has failed for {1}: {2}")]
    CommandFailed(&'static str, Address, ExitStatus),
    #[error("the command given to {0} did not finish for {1} within {2} s")]
    CommandHung(&'static str, Address, u64),
    #[error("{server} restarted with {found} instead of {expected}: is the new version installed there?")]
    WrongRelease { server: String, found: Box<Release>, expected: Box<Release> },
    #[error("no replica can take over, and the plan does not include: {0}")]
    Unplanned(String),
    #[error("the failover from {primary} was aborted {tries} times. {advice}")]
    FailoverAborted { primary: String, tries: usize, advice: &'static str },
    #[error("a failover from {0} could lose writes: it lacks FAILOVER, or its Sentinels lack COORDINATED")]
    LossyFailover(String),
    #[error("timed out {what} after {seconds} s without progress: {state}")]
    TimedOut { what: &'static str, seconds: u64, state: String },
    #[error("{cause}\n\nCurrent state:\n{table}\nThe upgrade has stopped. Rerun the command to resume.")]
    Stopped { cause: Box<Error>, table: String },
    #[error("{0}\nThe task has stopped. Rerun the command to resume.")]
    Unfinished(Box<Error>),
}

impl Error {
    pub fn exit_code(&self) -> i32 {
        match self {
            Error::Common(error) => error.exit_code(),
            Error::Survey(Gap::TooMany { .. }) => 1,
            Error::Survey(_) => 2,
            _ => 1,
        }
    }
}

//! Why an adoption cannot start or go on.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

use client::{Address, os_text};
use inspect::survey::Gap;
use inspect::text::several;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Each message names the server or file, and the remedy if there is one. Text from a server is escaped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The command line, connections, waits, files and processes.
    #[error(transparent)]
    Common(#[from] operate::Error),

    // The survey.
    #[error(transparent)]
    Survey(#[from] Gap),
    #[error("{}; nothing was changed. The first: {first}", several(*count as i64, "blocker"))]
    Blocked { count: usize, first: String },
    #[error("there is nothing to adopt: these servers are Rubellite already")]
    AlreadyRubellite,
    #[error("none of these servers runs on this host")]
    NoLocalServer,

    // Connections.
    #[error("{0} is unreachable. Start it, and rerun the command")]
    Unreachable(Address),
    #[error("the old server at {0} refuses this user or password. Change them there too, and rerun the command")]
    OldPassword(Address),

    // This host.
    #[error("{host}: {}", os_text(reason))]
    Resolve { host: String, reason: io::Error },
    #[error("there is no free port from {0} on")]
    NoFreePort(u16),
    #[error("port {0} is in use; nothing was changed. Free it and rerun the command")]
    PortInUse(u16),
    #[error("{name} has exited. The end of {}:\n{lines}", log.display())]
    Exited { name: String, log: PathBuf, lines: String },

    // The record.
    #[error("there is no adoption in {}; name its directory with --dir", .0.display())]
    NoAdoption(PathBuf),
    #[error("another `adopt` is running in {}", .0.display())]
    Locked(PathBuf),
    #[error("{}: cannot parse {line:?}", path.display())]
    DamagedRecord { path: PathBuf, line: String },
    #[error("the adoption's record has no ports for {0}")]
    NoPorts(Address),
    #[error("the adoption in {} is finished; name another directory with --dir", .0.display())]
    Finished(PathBuf),
    #[error("{} holds an unfinished adoption: --apply resumes it, `rubellite adopt back` rolls it back", .0.display())]
    Unfinished(PathBuf),
    #[error("this step is not complete: {0}. Resume with `rubellite adopt … --apply`")]
    StepIncomplete(String),
    #[error("cannot roll back: `finish` has begun, and some old servers no longer replicate from Rubellite")]
    FinishBegun,
    #[error(
        "cannot roll back: {0} has joined a group. Run `rubellite adopt finish`, or first dissolve the group with CONFIG SET group \"\""
    )]
    InGroup(Address),
    #[error(
        "cannot roll back: the old server at {old} does not support {lacks}, so it cannot sync. Delete those keys on \
         {primary} and run SAVE there, or stay on Rubellite with `rubellite adopt finish`"
    )]
    OldLacksType { old: String, lacks: String, primary: Address },
    #[error(
        "{cause}\nThe completed steps stay in effect: rerun with --apply to resume, or roll back with `rubellite adopt back {flags}`"
    )]
    Stopped { cause: Box<Error>, flags: String },
    #[error("{0}\nNothing was changed. Rerun `rubellite adopt finish`, or roll back with `rubellite adopt back`")]
    FinishNotBegun(Box<Error>),
    #[error("{0}\nRerun `rubellite adopt finish` to resume")]
    FinishStopped(Box<Error>),
    #[error(
        "`adopt --shards` and `adopt new-node` were removed; nothing was changed. Finish or roll back an unfinished \
         `--shards` move with Rubellite 0.9.0. To move into a cluster, run `rubellite cluster LAYOUT --apply`, then \
         `rubellite move`"
    )]
    ShardsRemoved,

    // Replication and the switchover.
    #[error("{0} reports other ports than this one; a proxy or port mapping is in between")]
    PortMapped(Address),
    #[error("the full sync from {from} failed: {reason}. That server is unchanged")]
    SyncFailed { from: Address, reason: String },
    #[error(
        "these keys differ between Rubellite and {old}: {keys}. There was no switchover; roll back with `rubellite adopt back`"
    )]
    KeysDiffer { old: Address, keys: String },
    #[error("the full syncs of the replica {0} keep failing; its log says why")]
    CannotFollow(Address),
    #[error("the replication link of {0} is down")]
    LinkDown(Address),
    #[error("{0} cannot catch up; try again when the write load is lower")]
    Lagging(Address),
    #[error("a write arrived during the switchover; try again")]
    LateWrite,
    #[error("{cause}. Writes continue on {primary}")]
    SwitchoverAborted { cause: Box<Error>, primary: Address },
    #[error(
        "{0} is not running, and its files may hold less than the old server, which was its replica: \
         `rubellite adopt back` makes the old server the primary again"
    )]
    StaleFiles(String),
    #[error(
        "the Sentinels have promoted {0}; run SENTINEL FAILOVER, and rerun the command when the primary is at one of the original addresses"
    )]
    SentinelsPromoted(Address),
    #[error(
        "{0} is down or has lost its data, so Rubellite may have the last copy. Start it with its data, or let \
         Rubellite take over with `--apply --force`. `back --force` gives that copy up"
    )]
    SourceLost(Address),
    #[error(
        "{0} has restarted without the data, so the old server has the last copy. Start it with its files, or let the \
         old server take over with `rubellite adopt back --force`, which loses the writes that only Rubellite has"
    )]
    DataLost(String),
    #[error(
        "{0} has restarted without the data, and `finish` has begun, so there is no way back. Start it with its files, \
         and rerun `rubellite adopt finish`"
    )]
    DataLostInFinish(String),
    #[error("clients cannot read and write: {0}")]
    NotServing(String),
    #[error("the replica {0} is still in a full sync")]
    Syncing(Address),
    #[error("no node serves the slots {0}")]
    Uncovered(String),
    #[error("after the switchover, {0}\nIt was rolled back, and the old servers have all writes")]
    RolledBack(Box<Error>),
    #[error("after the switchover, {cause}\nUndoing it has failed too: {rollback}")]
    RollbackFailed { cause: Box<Error>, rollback: Box<Error> },
    #[error("after the rollback, {0}\nRubellite has taken over again. Repair the old server, and rerun `back`")]
    RollbackUndone(Box<Error>),
    #[error("{name} is not renamed alike on {address} and the old server. Give both the same rename-command lines")]
    RenamedDifferently { address: Address, name: String },
    #[error("{address} refuses the rules of the user {name}: {refusal}. Change that user, and rerun the command")]
    UserRefused { address: Address, name: String, refusal: String },
    #[error("{0} is still the old server")]
    NotSwitchedOver(Address),
    #[error("with these data {0} is at its maxmemory. There was no switchover; raise it there with CONFIG SET")]
    NodeFull(Address),

    // Clusters.
    #[error("all old nodes are unreachable")]
    NoOldNode,
    #[error("{0} is no longer in the cluster: roll back with `rubellite adopt back`")]
    LeftCluster(Address),
    #[error("{0} is a primary again: rerun the command")]
    PrimaryAgain(Address),
    #[error(
        "slots are migrating: {0}. Wait for the migration, or end it with `rubellite cli --cluster fix`, and rerun the command"
    )]
    SlotsMigrating(String),
}

impl Error {
    /// For `map_err`.
    pub fn file(path: &Path) -> impl Fn(io::Error) -> Error + Copy {
        move |reason| operate::Error::file(path)(reason).into()
    }

    pub fn process(reason: impl Display) -> Error {
        operate::Error::process(reason).into()
    }

    pub fn exit_code(&self) -> i32 {
        match self {
            Error::Common(error) => error.exit_code(),
            Error::Survey(_) => 2,
            _ => 1,
        }
    }
}

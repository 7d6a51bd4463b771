//! What exports and imports have in common: a name, slots, a state, and the entry in `CLUSTER GETSLOTMIGRATIONS`.

use bytes::Bytes;
use newtypes::{LogLevel, UnixMillis};

use super::export::Export;
use super::import::Import;
use super::{Barrier, Hold, OpenImport, RunningJob, SlotRanges, Task};
use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::turn::{Turn, WallClock};
use crate::view::View;

/// Both ends send `ACK` this often.
pub(super) const ACK_PERIOD_MS: i64 = 1000;

// Tools and Valkey's tests match on these messages.
pub(super) const TIMED_OUT: &str = "Timed out after too long with no interaction";
pub(super) const FLUSHED: &str = "Data was flushed";
pub(super) const UNEXPECTED: &str = "Unexpected state machine transition";
pub(super) const UNKNOWN_WORD: &str = "Unknown SYNCSLOTS subcommand used";
pub(super) const REPLICAS_LAG: &str = "Timed out waiting for the replicas of this node";

/// The name of a job has the form of a node ID.
pub type JobName = NodeId;

/// The state of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JobState {
    Connecting,
    ReadingAuthResponse,
    ReadingEstablishResponse,
    Snapshotting,
    Replicating,
    WaitingToPause,
    FailoverPaused,
    WaitingForAck,
    ReceivingSnapshot,
    WaitingForPaused,
    FailoverRequested,
    FailoverGranted,
    CleaningUp,
    OccurringOnPrimary,
    Success,
    Failed,
    Cancelled,
}

impl JobState {
    /// As `CLUSTER GETSLOTMIGRATIONS` shows it.
    pub fn name(self) -> &'static str {
        match self {
            JobState::Connecting => "connecting",
            JobState::ReadingAuthResponse => "reading-auth-response",
            JobState::ReadingEstablishResponse => "reading-establish-response",
            JobState::Snapshotting => "snapshotting",
            JobState::Replicating => "replicating",
            JobState::WaitingToPause => "waiting-to-pause",
            JobState::FailoverPaused => "failover-paused",
            JobState::WaitingForAck => "waiting-for-ack",
            JobState::ReceivingSnapshot => "receiving-snapshot",
            JobState::WaitingForPaused => "waiting-for-paused",
            JobState::FailoverRequested => "failover-requested",
            JobState::FailoverGranted => "failover-granted",
            JobState::CleaningUp => "cleaning-up",
            JobState::OccurringOnPrimary => "occurring-on-primary",
            JobState::Success => "success",
            JobState::Failed => "failed",
            JobState::Cancelled => "cancelled",
        }
    }

    pub fn is_finished(self) -> bool {
        matches!(self, JobState::Success | JobState::Failed | JobState::Cancelled)
    }
}

/// One entry of `CLUSTER GETSLOTMIGRATIONS`.
#[derive(Clone, Debug)]
pub struct JobInfo {
    pub name: JobName,
    pub is_import: bool,
    pub ranges: String,
    /// Source and target; `None` for an import that this node knows from its primary or from a file.
    pub nodes: Option<(NodeId, NodeId)>,
    pub created: UnixMillis,
    pub updated: UnixMillis,
    pub last_ack: UnixMillis,
    pub state: JobState,
    pub message: String,
    /// Bytes of changes that wait to be sent.
    pub backlog: u64,
}

pub(super) struct Job {
    pub common: Common,
    pub side: Side,
}

pub(super) enum Side {
    Export(Export),
    Import(Import),
}

pub(super) struct Common {
    number: u64,
    pub name: JobName,
    pub ranges: SlotRanges,
    pub state: JobState,
    previous_state: JobState,
    pub message: String,
    created: i64,
    updated: i64,
    pub last_ack: i64,
    next_ack: i64,
    /// The wait for replicas, and when it began.
    barrier: Option<(Barrier, i64)>,
    /// What the log calls the job.
    pub description: String,
}

impl std::ops::Deref for Job {
    type Target = Common;

    fn deref(&self) -> &Common {
        &self.common
    }
}

impl Job {
    pub fn is_import(&self) -> bool {
        matches!(self.side, Side::Import(_))
    }

    /// The part of [`Job::for_view`] that can change.
    pub fn visible_state(&self) -> (bool, Option<Hold>, Option<u64>, bool) {
        match &self.side {
            Side::Export(export) => (self.state.is_finished(), export.hold(self.state), None, false),
            Side::Import(import) => (self.state.is_finished(), None, import.client, import.is_complete),
        }
    }

    pub fn for_view(&self) -> RunningJob {
        let (_, hold, client, is_complete) = self.visible_state();
        let import = match &self.side {
            Side::Export(_) => None,
            Side::Import(import) => {
                Some(OpenImport { name: self.name, source: import.source, ranges: self.ranges.clone(), is_complete })
            }
        };
        RunningJob { name: self.name, slots: self.ranges.slots().clone(), hold, import, client }
    }

    fn info(&self, me: NodeId, view: &View, wall: WallClock) -> JobInfo {
        let (nodes, backlog) = match &self.side {
            Side::Export(export) => (Some((me, export.target)), export.backlog()),
            Side::Import(import) => (import.source.filter(|_| import.began_here).map(|source| (source, me)), 0),
        };
        // A client that is told of the end must find the keys and the pause as the end leaves them.
        let is_ending = self.state.is_finished() && view.jobs.iter().any(|job| job.name == self.name);
        JobInfo {
            name: self.name,
            is_import: self.is_import(),
            ranges: self.ranges.to_string(),
            nodes,
            created: wall.unix(self.created),
            updated: wall.unix(self.updated),
            last_ack: wall.unix(self.last_ack),
            state: if is_ending { self.previous_state } else { self.state },
            message: self.message.clone(),
            backlog,
        }
    }
}

impl Common {
    pub fn enter(&mut self, t: &mut Turn<'_>, state: JobState) {
        t.notice(|| {
            format!("Slot migration {} state transition: {} -> {}", self.description, self.state.name(), state.name())
        });
        (self.previous_state, self.state, self.updated) = (self.state, state, t.now);
        self.barrier = None;
    }

    pub fn finish(&mut self, t: &mut Turn<'_>, state: JobState, message: &str) {
        self.enter(t, state);
        message.clone_into(&mut self.message);
        t.log(if state == JobState::Failed { LogLevel::Warning } else { LogLevel::Notice }, || {
            let message = if message.is_empty() { "none" } else { message };
            format!(
                "Slot migration {} finished. State: {}, Message: {}",
                self.description,
                state.name(),
                message.escape_debug()
            )
        });
    }

    /// True once per [`ACK_PERIOD_MS`].
    pub fn ack_is_due(&mut self, now: i64) -> bool {
        let is_due = now >= self.next_ack;
        if is_due {
            self.next_ack = now + ACK_PERIOD_MS;
        }
        is_due
    }

    pub fn waits_at(&self, barrier: Barrier) -> bool {
        self.barrier.is_some_and(|(own, _)| own == barrier)
    }

    /// Ends the wait at a barrier; false if the job does not wait there.
    pub fn pass(&mut self, barrier: Barrier) -> bool {
        self.barrier.take_if(|(own, _)| *own == barrier).is_some()
    }

    /// How long the job has been waiting for replicas, if it is.
    pub fn waited_ms(&self, now: i64) -> Option<i64> {
        self.barrier.map(|(_, since)| now - since)
    }
}

/// `CLUSTER SYNCSLOTS <word>`.
pub(super) fn message(word: &str) -> Bytes {
    encode(&["CLUSTER", "SYNCSLOTS", word])
}

pub(super) fn encode(command: &[impl AsRef<[u8]>]) -> Bytes {
    let mut bytes = Vec::new();
    resp::encode::command(&mut bytes, command);
    bytes.into()
}

impl Cluster {
    /// `CLUSTER GETSLOTMIGRATIONS`, newest first, while commands are routed by `view`.
    pub fn slot_migrations(&self, view: &View) -> Vec<JobInfo> {
        let mut jobs: Vec<&Job> = self.migrations.running.iter().chain(&self.migrations.finished).collect();
        jobs.sort_by_key(|job| std::cmp::Reverse(job.number));
        jobs.into_iter().map(|job| job.info(self.my_id(), view, self.wall)).collect()
    }

    pub(super) fn add_job(&mut self, t: &mut Turn<'_>, name: JobName, ranges: SlotRanges, state: JobState, side: Side) {
        let (operation, end, peer) = match &side {
            Side::Export(export) => ("export", "target", Some(&export.target)),
            Side::Import(import) => ("import", "source", import.source.as_ref()),
        };
        let peer = peer.map_or("unknown", NodeId::as_str);
        let description = format!("{{name: {name}, operation: {operation}, {end}_node_id: {peer}, slots: {ranges}}}");
        t.notice(|| format!("New slot {operation} job created: {description}."));
        let common = Common {
            number: self.migrations.next_number(),
            name,
            ranges,
            state,
            previous_state: state,
            message: String::new(),
            created: t.now,
            updated: t.now,
            last_ack: t.now,
            next_ack: t.now,
            barrier: None,
            description,
        };
        self.migrations.finished.retain(|job| job.name != name);
        self.migrations.running.push(Job { common, side });
        self.todo.view = true;
    }

    pub(super) fn await_replicas(&mut self, t: &mut Turn<'_>, job: &mut Common, fsync: bool) {
        let barrier = self.next_barrier();
        job.barrier = Some((barrier, t.now));
        t.task(Task::AwaitReplicas { barrier, fsync });
    }
}

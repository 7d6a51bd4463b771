//! Atomic slot migration: whole slots move from one primary to another while clients keep using them.
//!
//! ```text
//!   source                                                target
//!   ESTABLISH ──────────────────────────────────────────► hides the slots
//!   the keys, SNAPSHOT-EOF, then the changes ───────────► waits for its replicas
//!   waits for its replicas, pauses writes ◄────────────── REQUEST-PAUSE
//!   the last changes, PAUSED ───────────────────────────► waits for its replicas and its AOF
//!   saves and replicates the grant ◄───────────────────── REQUEST-FAILOVER
//!   FAILOVER-GRANTED ───────────────────────────────────► saves its claim, under a new epoch
//!   deletes its keys ◄──────────── cluster bus ────────── serves the slots
//! ```
//!
//! The messages are Valkey 9's. This module decides; the server moves the data and reports back ([`Task`], [`Report`]).
//!
//! Between durable shards, [entries](logged) replace the grant. Otherwise these invariants apply:
//! 1. After a grant, no node of the source's shard accepts writes to the slots until the target's current primary has said that
//!    the import failed. The grant is in `nodes.conf` and on the replicas before it is sent.
//! 2. The source deletes its keys only after the target's shard has claimed the slots, and the target asks for the grant only
//!    after its replicas and its AOF have every key.
//! 3. A primary that inherits a complete import, by a failover or a restart, deletes it only after the source's current primary
//!    has said that it keeps the slots.
//! 4. The target's shard ignores the source's claims to the slots until the source has stopped making them.
//!
//! Valkey has only the first half of 2: its source resumes writes on a timer, and its promoted replica deletes the import.

mod commands;
mod export;
mod handover;
mod import;
mod inquiry;
mod job;
mod link;
mod logged;
mod ranges;
mod record;
mod throttle;
mod waits;

use std::collections::VecDeque;

use bytes::Bytes;
use newtypes::{SlotSet, UnixMillis};

pub use self::export::{CAPABILITY, TYPES_CAPABILITY};
pub use self::handover::Handover;
pub(crate) use self::handover::Handovers;
use self::job::{Job, Side};
pub use self::job::{JobInfo, JobName, JobState};
pub use self::ranges::SlotRanges;
pub(crate) use self::ranges::{common, overlap};
pub use self::record::{OpenImport, Record, SavedSlots};
pub use self::waits::{SlotWait, WaitKind};
use crate::action::{Action, Outbox};
use crate::cluster::Cluster;
use crate::id::LinkId;
use crate::turn::{Now, Turn};

/// The directives that migrations read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MigrationConfig {
    /// The arguments of each `AUTH` to try, from `member-password` and `primaryauth`. An empty one means no login.
    pub credentials: Vec<Vec<Vec<u8>>>,
    pub context: challenge::Context,
    /// `repl-timeout`, in milliseconds.
    pub timeout_ms: i64,
    /// `slot-migration-max-failover-repl-bytes`.
    pub max_backlog_at_pause: u64,
    /// `cluster-slot-migration-log-max-len`.
    pub log_max_len: usize,
}

impl Default for MigrationConfig {
    fn default() -> Self {
        MigrationConfig {
            credentials: Vec::new(),
            context: challenge::Context::default(),
            timeout_ms: 60_000,
            max_backlog_at_pause: 0,
            log_max_len: 1000,
        }
    }
}

/// One wait for replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Barrier(u64);

/// What the server does for a migration.
#[derive(Clone, PartialEq, Debug)]
pub enum Task {
    /// Connect with the TLS settings of replication. Answered by [`Report::Connected`] or [`Report::Closed`].
    Connect { link: LinkId, host: Vec<u8>, port: u16 },
    /// Send whole commands, after the data queued so far.
    Send { link: LinkId, bytes: Bytes },
    /// Close the connection and end its export. No report follows.
    Close { link: LinkId },
    /// Send the keys of these slots, report [`Report::SnapshotQueued`], and keep sending their changes.
    Export { link: LinkId, slots: SlotSet, to_valkey: bool, types: Vec<String> },
    /// Writes to the exported slots are paused: send the remaining changes and no later ones, then report [`Report::Drained`].
    Drain { link: LinkId },
    /// Report [`Report::Replicated`] once every replica that could be promoted has the journal up to its present end. With
    /// `fsync`, the AOF must have it too.
    AwaitReplicas { barrier: Barrier, fsync: bool },
    /// The same once the present end is committed, or [`Report::Superseded`] if it never will be.
    AwaitCommit { barrier: Barrier },
    /// Write to the connection of an import.
    Reply { client: u64, bytes: Bytes },
    /// Close the connection of an import.
    Disconnect { client: u64 },
    /// Append to the journal, for replicas and the AOF.
    Propagate(Record),
}

/// What the server reports about a migration.
#[derive(Clone, Copy, Debug)]
pub enum Report<'a> {
    Connected {
        link: LinkId,
    },
    /// The connection is gone or could not be made, with the reason if there is one.
    Closed {
        link: LinkId,
        error: Option<&'a str>,
    },
    Received {
        link: LinkId,
        bytes: &'a [u8],
    },
    /// `backlog` bytes of changes wait for the socket, which has taken `sent` bytes in all.
    Progress {
        link: LinkId,
        backlog: u64,
        sent: u64,
    },
    SnapshotQueued {
        link: LinkId,
    },
    Drained {
        link: LinkId,
    },
    ExportFailed {
        link: LinkId,
        reason: &'a str,
    },
    Replicated {
        barrier: Barrier,
    },
    /// The journal has begun a new epoch before it reached the barrier.
    Superseded {
        barrier: Barrier,
    },
    /// `CLUSTER SYNCSLOTS <word>` has arrived on the connection of an import.
    Message {
        client: u64,
        word: &'a [u8],
    },
    /// The connection of an import last received something at this time.
    Heard {
        client: u64,
        at: UnixMillis,
    },
    Disconnected {
        client: u64,
    },
    ImportFailed {
        client: u64,
        reason: &'a str,
    },
    /// Keys were deleted in bulk: in these slots, or in all.
    Flushed {
        slots: Option<&'a SlotSet>,
    },
}

/// What clients of an exported slot have to wait for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Hold {
    /// Writes wait until the target has caught up. One that slips through is still sent.
    Throttled,
    /// Writes wait.
    Writes,
    /// Writes wait, and the target may start to serve at any moment.
    Granted,
    /// The target may be serving: reads wait too.
    All,
    /// The same, but the pause has timed out, so commands are refused.
    Refused,
}

/// A running job, as the data plane sees it.
#[derive(Clone, PartialEq, Debug)]
pub struct RunningJob {
    pub name: JobName,
    pub slots: SlotSet,
    /// Set for an export that holds up clients.
    pub hold: Option<Hold>,
    /// Set for an import.
    pub import: Option<OpenImport>,
    /// The connection that may write to the slots of an import.
    pub client: Option<u64>,
}

/// The jobs of one node.
#[derive(Default)]
pub(crate) struct Migrations {
    running: Vec<Job>,
    /// Oldest first.
    finished: VecDeque<Job>,
    pub handovers: Handovers,
    /// Numbers jobs, links and barriers.
    last_number: u64,
}

impl Migrations {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub fn is_active(&self) -> bool {
        !self.running.is_empty() || !self.handovers.is_empty()
    }

    pub fn running_jobs(&self) -> Vec<RunningJob> {
        self.running.iter().map(Job::for_view).collect()
    }

    /// The slots whose keys are here although they belong to another node.
    pub fn importing_slots(&self) -> SlotSet {
        let mut slots = self.handovers.received_slots();
        self.running.iter().filter(|job| job.is_import()).for_each(|job| slots.unite(job.ranges.slots()));
        slots
    }
}

impl Turn<'_> {
    pub(crate) fn task(&mut self, task: Task) {
        self.out.push(Action::Migration(task));
    }
}

impl Cluster {
    /// Takes in what the server reports.
    pub fn report_migration(&mut self, now: Now, report: Report<'_>, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| {
            cluster.commit_report(t, report);
            cluster.for_each_job(t, |cluster, t, job, side| match side {
                Side::Export(export) => cluster.export_report(t, job, export, report),
                Side::Import(import) => cluster.import_report(t, job, import, report),
            });
        });
    }

    pub(crate) fn next_barrier(&mut self) -> Barrier {
        Barrier(self.migrations.next_number())
    }

    /// Whether a job or an entry still waits at this barrier.
    pub fn awaits(&self, barrier: Barrier) -> bool {
        self.awaits_commit(barrier) || self.migrations.running.iter().any(|job| job.common.waits_at(barrier))
    }

    /// Does whatever the time, the role and the slot table now allow. Runs at the end of every call.
    pub(crate) fn advance_migrations(&mut self, t: &mut Turn<'_>) {
        if self.migrations.is_active() {
            self.resume_handovers(t);
            self.for_each_job(t, |cluster, t, job, side| match side {
                Side::Export(export) => cluster.advance_export(t, job, export),
                Side::Import(import) => cluster.advance_import(t, job, import),
            });
            self.expire_handovers(t);
        }
        let Migrations { running, finished, .. } = &mut self.migrations;
        let room = self.config.migration.log_max_len.saturating_sub(running.len());
        finished.drain(..finished.len().saturating_sub(room));
    }

    /// Calls `step` for each running job, and retires those that it finishes.
    fn for_each_job(
        &mut self,
        t: &mut Turn<'_>,
        mut step: impl FnMut(&mut Cluster, &mut Turn<'_>, &mut job::Common, &mut Side),
    ) {
        let mut at = 0;
        while at < self.migrations.running.len() {
            let mut job = self.migrations.running.remove(at);
            let before = job.visible_state();
            step(self, t, &mut job.common, &mut job.side);
            self.todo.view |= job.visible_state() != before;
            if job.common.state.is_finished() {
                self.migrations.finished.push_back(job);
            } else {
                self.migrations.running.insert(at, job);
                at += 1;
            }
        }
    }

    /// Whether the journal may grow: a manual failover needs it to stand still, and a promoted replica's journal opens only with
    /// `Action::Lead`, at the end of the turn.
    pub(crate) fn may_propagate(&self) -> bool {
        self.nodes.myself().is_primary()
            && self.followed.target.is_none()
            && !self.manual.is_running()
            && !self.recovery.is_loading()
            && !self.has_unverified_data()
    }

    /// Whether this primary may take a new epoch. One that may have been replaced would win over its successor.
    fn may_take_epoch(&self, now: i64) -> bool {
        self.may_propagate() && !self.may_be_replaced(now) && !self.lacks_read_lease(now)
    }
}

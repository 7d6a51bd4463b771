//! The recovery log: the journal since the snapshot file, so that a crashed server starts as if it had just saved.
//!
//! ```text
//!   journal    ─────────┬───────────────────┬────────────────►
//!                       snapshot A begins   snapshot B begins        B is in place
//!   log files           └─ log-7, names A ──┴─ log-8 ── names B ──── log-7 is removed
//! ```
//!
//! Invariants
//! 1. A snapshot file and the valid records of the files that name it give data that the server has had.
//! 2. While the state is [`State::Ok`], they give every acknowledged write: replies and replicas wait for the `write`, through
//!    the journal's `written` watermark. While the AOF is on, that watermark is the AOF's.
//! 3. The log stops no write and no start. When it would be wrong, fails or lags, it *ends*: its valid part stays, and the
//!    next snapshot resumes it.
//! 4. Event loops only post orders (`plan.rs`), which take effect at the journal's end of that moment.
//!
//! | Topic | Location |
//! |---|---|
//! | Its state, and what ends it | here, `plan.rs` |
//! | Flushes and fsyncs | `flush.rs`, `writer.rs` |
//! | Putting a snapshot in place | `snapshots.rs`, `fingerprint.rs` |
//! | A slow or failing disk | `pace.rs` |
//! | What a start finds | `startup.rs`, `chain.rs`; `load/replay.rs` applies it |
//! | Files and records | `directory.rs`, `format.rs` |

mod chain;
mod directory;
mod fingerprint;
mod flush;
pub(crate) mod format;
mod pace;
mod plan;
mod snapshots;
mod startup;
mod writer;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use config::Config;
use journal::{Journal, ReplOffset};
use parking_lot::{FairMutex, Mutex};
use platform::{DiskThread, Platform};
use roster::weaken::{Rule, is_weak};

pub(crate) use self::chain::Chain;
use self::directory::snapshot_path;
pub(crate) use self::fingerprint::{Ends, Fingerprint};
use self::format::{Identity, Point};
use self::pace::{Pace, Sample};
pub use self::plan::{Cause, State};
use self::plan::{Order, Plan, Segment};
pub(crate) use self::snapshots::Cut;
pub use self::startup::position;
pub(crate) use self::startup::{Found, is_written_after};
use self::writer::{Calls, Writer};

/// The most bytes of the journal that are kept for a slow disk.
const MOST_LAG: u64 = 64 << 20;
/// After an fsync has run this long, a power failure would lose more than the log promises.
const SLOW_SYNC_NANOS: u64 = 2_000_000_000;

const BEGINS_LATER: &str = "The recovery log begins with the next snapshot. BGSAVE starts one now";

/// Gives the offset after which the journal has only expiries and messages, if there is one.
type DataOffsetSource = Box<dyn Fn() -> Option<ReplOffset> + Send + Sync>;

/// The recovery log of one server.
pub struct RecoveryLog {
    platform: Platform,
    journal: Arc<Journal>,
    /// The thread of the state files, whose fences hold the journal back.
    state_files: Arc<DiskThread>,
    /// Mirror [`Plan::open`], the second only while the disk keeps up.
    is_written: AtomicBool,
    is_awaited: AtomicBool,
    /// The server has started without a snapshot file, and none has been created since.
    lacks_snapshot: AtomicBool,
    /// The locks, in the order in which they are taken. This one has the number of the last snapshot that was put in place.
    placing: Mutex<u64>,
    syncing: Mutex<()>,
    writer: FairMutex<Writer>,
    plan: Mutex<Plan>,
    calls: Arc<Calls>,
    found: OnceLock<Found>,
    data_offset: OnceLock<DataOffsetSource>,
}

fn is_wanted(config: &Config) -> bool {
    config.snapshot.recovery_log && !config.snapshot.save.is_empty() && !config.aof.appendonly
}

impl RecoveryLog {
    pub(crate) fn new(journal: Arc<Journal>, platform: Platform, state_files: Arc<DiskThread>) -> Self {
        let calls = Arc::<Calls>::default();
        RecoveryLog {
            writer: FairMutex::new(Writer::new(platform.clone(), calls.clone())),
            platform,
            journal,
            state_files,
            is_written: AtomicBool::new(false),
            is_awaited: AtomicBool::new(false),
            lacks_snapshot: AtomicBool::new(false),
            placing: Mutex::new(0),
            syncing: Mutex::new(()),
            plan: Mutex::new(Plan { limit: u64::MAX, ..Plan::default() }),
            calls,
            found: OnceLock::new(),
            data_offset: OnceLock::new(),
        }
    }

    /// Whether new writes go into it.
    #[inline]
    pub fn is_written(&self) -> bool {
        self.is_written.load(Ordering::Acquire)
    }

    /// Whether replies and replicas wait for it.
    #[inline]
    pub fn is_awaited(&self) -> bool {
        self.is_awaited.load(Ordering::SeqCst)
    }

    /// Its state, and the bytes in its files.
    pub fn status(&self) -> (State, u64) {
        let (now, plan) = (self.platform.clock.nanos(), self.plan.lock());
        let state = match &plan.ended {
            None if plan.is_bridging => State::Behind,
            _ if !plan.is_wanted && !plan.is_bridging => State::Off,
            Some(cause) => State::Ended(cause.clone()),
            None if plan.pace.is_behind || plan.sync_began.is_some_and(|at| now > at + SLOW_SYNC_NANOS) => {
                State::Behind
            }
            None => State::Ok,
        };
        (state, plan.size)
    }

    /// The data are about to change in a way that the log cannot follow. What precedes that is still written.
    pub fn end(&self, cause: Cause) {
        if self.is_written() && !is_weak(Rule::LogEnd) {
            let plan = &mut *self.plan.lock();
            match cause {
                // The journal may restart, and would then give other bytes for the same offsets.
                Cause::Replaced => self.abort(plan),
                _ => self.stop(plan),
            }
            self.set_ended(plan, cause);
        }
    }

    /// A replica has become a primary, whose writes should not wait for a save point to be logged again.
    pub fn promoted(&self) {
        let mut plan = self.plan.lock();
        plan.wants_snapshot = plan.ended.as_ref().is_some_and(|cause| *cause != Cause::SnapshotChanged);
    }

    /// The configuration changes. Returns whether a flush has to follow. Needs the global lock.
    pub fn configure(&self, old: &Config, new: &Config) -> bool {
        let (plan, wanted) = (&mut *self.plan.lock(), is_wanted(new));
        let is_moved = wanted && snapshot_path(old) != snapshot_path(new);
        let ends_bridge = plan.is_bridging && !new.aof.appendonly;
        if !plan.is_enabled || plan.is_wanted == wanted && !is_moved && !ends_bridge {
            return false;
        }
        let is_whole = plan.ended.is_none() && snapshot_path(old) == snapshot_path(new);
        let bridges = !old.aof.appendonly && new.aof.appendonly && new.snapshot.recovery_log;
        if is_whole && (bridges || wanted && plan.is_bridging) {
            // It may lag behind the AOF's watermark.
            (plan.is_wanted, plan.is_bridging, plan.pace.is_behind) = (wanted, bridges, true);
            self.publish(plan);
            return false;
        }
        let discards = !wanted && !new.aof.appendonly;
        if discards {
            self.abort(plan);
            plan.orders.push_back(Order::Discard);
            if !self.journal.has_backlog() {
                self.journal.sleep();
            }
        }
        self.stop(plan);
        // A server that turns its AOF off has had the guarantee so far.
        let is_urgent = old.aof.appendonly && !old.snapshot.save.is_empty() && !is_moved;
        plan.is_bridging = false;
        (plan.is_wanted, plan.wants_snapshot, plan.ended) = (wanted, is_urgent, Some(Cause::NoSnapshot));
        if wanted && !is_urgent {
            self.platform.notice(BEGINS_LATER);
        }
        !plan.orders.is_empty()
    }

    /// `FLUSHALL` has run, so no older data should stay on disk.
    pub fn flushed(&self) {
        let mut plan = self.plan.lock();
        if !plan.orders.iter().any(|order| matches!(order, Order::RemoveAside)) {
            plan.orders.push_back(Order::RemoveAside);
        }
    }

    /// Samples the disk's pace, ten times a second. Returns whether a flush has work.
    pub fn tick(&self, memory_limit: u64) -> bool {
        let (now, plan) = (self.platform.clock.nanos(), &mut *self.plan.lock());
        if plan.hold.is_some() {
            let (end, written) = (self.journal.end(), plan.written);
            let most_lag = if memory_limit == 0 { MOST_LAG } else { (memory_limit / 16).clamp(1 << 20, MOST_LAG) };
            let lags = end.0.saturating_sub(plan.taken.0) > most_lag;
            let is_slow = lags || (1..now).contains(&self.calls.slow_at.load(Ordering::Relaxed));
            plan.pace.note(Sample { end, written, writes: self.calls.steps.load(Ordering::Relaxed), is_slow });
            self.publish(plan);
            if plan.pace.is_behind && lags {
                self.fail(plan, Cause::Failed("the disk cannot keep up with the writes".to_owned()));
            } else if plan.pace.is_behind && !plan.is_bridging && plan.slow_disk.is_due((now / 1_000_000) as i64) {
                self.platform.warning(
                    "The disk is too slow for the recovery log. Until it has caught up, a crash can lose acknowledged writes",
                );
            }
        }
        let end = self.journal.end();
        !plan.orders.is_empty()
            || plan.open.is_some() && (plan.written < end || plan.history != self.identity(end).history)
    }

    /// What replication knows the journal by, up to `end`.
    fn identity(&self, end: ReplOffset) -> Identity {
        if !self.journal.has_backlog() {
            return Identity::NONE;
        }
        let data_offset = self.data_offset.get().and_then(|source| source());
        Identity { history: Some(self.journal.history().up_to(end)), data_offset }
    }

    /// The segment that begins at the journal's end. It continues the open one, if there is one. Needs the global lock.
    fn begin_segment(&self, plan: &mut Plan, config: &Config) -> Arc<Segment> {
        if plan.hold.as_ref().is_some_and(|hold| !hold.advance(plan.written)) {
            self.abort(plan);
            self.set_ended(plan, Cause::Replaced);
        }
        let end = self.journal.end();
        if let Some(open) = plan.open.as_ref().filter(|open| open.start.offset == end) {
            return open.clone();
        }
        if plan.hold.is_none() {
            (plan.hold, plan.pace) = (Some(self.journal.hold_locally()), Pace::default());
            (plan.written, plan.taken) = (end, end);
        }
        if plan.open.is_none() {
            plan.chains += 1;
            self.journal.written.advance(end);
        }
        let segment = Arc::new(Segment {
            id: self.platform.host.entropy(),
            snapshot: snapshot_path(config),
            start: Point { offset: end, db: self.journal.stream_db() },
            identity: self.identity(end),
            chain: plan.chains,
        });
        plan.open = Some(segment.clone());
        plan.orders.push_back(Order::Begin(segment.clone()));
        self.publish(plan);
        segment
    }

    /// Nothing after the journal's present end is written.
    fn stop(&self, plan: &mut Plan) {
        self.lacks_snapshot.store(false, Ordering::Relaxed);
        if plan.open.take().is_some() {
            plan.orders.push_back(Order::Stop(self.journal.end()));
            self.publish(plan);
        }
    }

    /// The AOF has a base, and so takes over from a log that has gone on beside it.
    pub fn end_bridge(&self) {
        let plan = &mut *self.plan.lock();
        if plan.is_bridging {
            self.stop(plan);
            (plan.is_bridging, plan.ended) = (false, Some(Cause::NoSnapshot));
        }
    }

    /// Nothing more is written, and the journal may drop it.
    fn abort(&self, plan: &mut Plan) {
        self.lacks_snapshot.store(false, Ordering::Relaxed);
        plan.orders.retain(|order| order.offset().is_none());
        (plan.open, plan.hold, plan.aborts) = (None, None, plan.aborts + 1);
        self.publish(plan);
    }

    /// The log cannot be written. Only a failure asks for an early snapshot: a restored file must not be replaced.
    fn fail(&self, plan: &mut Plan, cause: Cause) {
        self.abort(plan);
        plan.wants_snapshot = cause != Cause::SnapshotChanged;
        plan.backoff.failed(self.platform.clock.nanos());
        self.set_ended(plan, cause);
    }

    fn set_ended(&self, plan: &mut Plan, cause: Cause) {
        // A full sync usually brings its own snapshot.
        if plan.is_wanted && plan.ended.is_none() && cause != Cause::Replaced {
            self.platform.warning(format!(
                "The recovery log has ended, because {cause}. Until the next snapshot, a crash loses acknowledged writes"
            ));
        }
        plan.ended = Some(cause);
    }

    /// Updates the mirrors, and releases the replies that no longer wait.
    fn publish(&self, plan: &Plan) {
        let is_awaited = plan.open.is_some() && !plan.pace.is_behind && !plan.is_bridging;
        self.is_written.store(plan.open.is_some(), Ordering::Release);
        // A thread that has still seen the flag waits for an offset before the end that is read after it.
        if self.is_awaited.swap(is_awaited, Ordering::SeqCst) && !is_awaited {
            self.journal.written.advance(self.journal.end());
        }
    }
}

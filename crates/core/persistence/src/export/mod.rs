//! The one way in which data leave a server in bulk: a snapshot, then the journal from the snapshot's offset on.
//!
//! ```text
//!   Exports::begin ─► step ─► step ─► … ─► SnapshotDone ─► step ─► CaughtUp(position) ─► step ─► …
//!   (global lock)     └─ one shard lock, a few buckets ─┘          └─ the journal's tail, if requested ─┘
//! ```
//!
//! An [`Export`] has no thread and does no I/O except spilling. Its owner calls [`Export::step`] with a [`Sink`], and decides about
//! pacing and cancellation between two steps.
//!
//! | Scope | Snapshot | Tail |
//! |---|---|---|
//! | The keyspace | One point in time, fixed by `begin` | The journal's bytes, unchanged |
//! | Slots | One point in time per slot, fixed under that slot's shard lock | The commands on those slots (`slots.rs`) |
//!
//! Invariants
//! 1. One snapshot of the keyspace runs at a time. A further one gets [`ExportError::Busy`]; replicas share one through a
//!    [`Transfer`](crate::transfer::Transfer). Slot exports run beside it, and take turns with each other in a shard.
//! 2. No lock is held while a sink is called.
//! 3. In command form every step of a snapshot, and every step of a slot export, ends between two commands. The owner may insert
//!    commands of its own there, except `SELECT`.
//! 4. A step that fails cancels the export. If it may not sleep, the owner repeats [`Export::cancel`] until that succeeds.

mod output;
mod slots;
mod spill;
mod tail;
mod walk;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use engine::background::{Background, Locked};
use journal::Journal;
use keyspace::{RdbFeatures, Shard, ShardId, ShardMap, SnapshotId};
use newtypes::Slot;
use parking_lot::Mutex;
use platform::{DiskError, Platform, replication_id};
use rdb::encode::Form;

use self::output::Output;
pub use self::output::{Closed, Room, Sink};
use self::slots::SlotChanges;
pub use self::slots::{Accepts, SlotFilter};
pub use self::tail::{Position, Tail};
use self::walk::Walk;
pub(crate) use self::walk::{BIG_BUDGET, BUDGET};
use crate::dataset::Dataset;
use crate::missing::Missing;
use crate::records::{Accesses, Records};
use crate::spool::Spool;

const KEYSPACE: SnapshotId = SnapshotId(0);
const SLOTS: SnapshotId = SnapshotId::SECOND;

/// Empty slots that one step passes.
const EMPTY_SLOTS: usize = 256;
/// How often an export that may not sleep comes back for a locked shard within one step.
const NAPS: u32 = 8;

/// Which data an export covers.
#[derive(Clone)]
pub enum Scope {
    /// All keys, and the function libraries.
    Keyspace,
    /// The keys of some cluster slots, in all databases.
    Slots(SlotFilter),
}

/// What to export.
pub struct Request {
    /// Which keys.
    pub scope: Scope,
    /// The encoding of the snapshot. The tail is always commands.
    pub form: Records,
    /// Written first: as auxiliary fields of an RDB file, or as `#name:value` annotations before commands.
    pub metadata: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether the journal's tail follows the snapshot. It wakes a sleeping journal.
    pub tail: bool,
    /// Whether a step sleeps for a locked shard. Otherwise it returns [`Step::Blocked`].
    pub may_sleep: bool,
}

/// The result of one [`Export::step`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// There is more to do at once. The scan of the live keyspace has advanced by this many keys.
    Working(u64),
    /// The sink is full, or the next shard or slot is in use. Try again later.
    Blocked,
    /// The sink has the whole snapshot, except the keys in [`Export::missing`].
    SnapshotDone,
    /// The sink has every change before this position, and none after it. [`Exports::resume`] can continue there. Wait for
    /// `Journal::applied` to pass it.
    CaughtUp(Position),
    /// Nothing more will come.
    Done,
}

/// Why an export cannot start or continue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ExportError {
    /// Another snapshot of the keyspace is running.
    Busy,
    /// Slots were requested outside cluster mode.
    NoSlots,
    /// The sink accepts no more.
    SinkClosed,
    /// Records that were spilled to disk cannot be read back.
    Spill(DiskError),
    /// The journal does not hold the position, or has restarted with another history.
    PositionLost,
    /// A command such as `FLUSHALL` has emptied exported slots.
    Flushed,
    /// This journaled command cannot be assigned to one slot.
    Unroutable(Vec<u8>),
    /// The slot filter refuses this command.
    RefusedCommand(Vec<u8>),
    /// The slot filter refuses the types of these keys, or the RDB version cannot store them.
    RefusedKeys(Missing),
}

impl From<Closed> for ExportError {
    fn from(_: Closed) -> Self {
        ExportError::SinkClosed
    }
}

impl fmt::Display for ExportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExportError::Busy => f.write_str("another snapshot is in progress"),
            ExportError::NoSlots => f.write_str("cluster support is disabled"),
            ExportError::SinkClosed => f.write_str("the receiver accepts no more data"),
            ExportError::Spill(error) => error.fmt(f),
            ExportError::PositionLost => f.write_str("the replication backlog does not hold the offset"),
            ExportError::Flushed => f.write_str("the data were flushed"),
            ExportError::Unroutable(name) => write!(f, "'{}' does not belong to one slot", name.escape_ascii()),
            ExportError::RefusedCommand(name) => write!(f, "the receiver does not support '{}'", name.escape_ascii()),
            ExportError::RefusedKeys(keys) => write!(f, "the receiver does not support the type of {keys}"),
        }
    }
}

/// Starts the exports of one server.
pub struct Exports {
    platform: Platform,
    journal: Arc<Journal>,
    /// A snapshot of the keyspace is running.
    is_busy: Arc<AtomicBool>,
    spools: Mutex<Vec<Weak<Spool>>>,
}

/// The right to run the one snapshot of the keyspace.
struct Reservation(Arc<AtomicBool>);

impl Drop for Reservation {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

impl Exports {
    pub(crate) fn new(platform: Platform, journal: Arc<Journal>) -> Self {
        Exports { platform, journal, is_busy: Arc::default(), spools: Mutex::default() }
    }

    /// Starts an export. `O(tables)`, without I/O.
    pub fn begin(&self, data: &mut Dataset<'_>, request: Request) -> Result<Export, ExportError> {
        let Request { scope, form, metadata, tail, may_sleep } = request;
        let (reservation, refused) = match &scope {
            Scope::Keyspace if self.is_busy.swap(true, Ordering::AcqRel) => return Err(ExportError::Busy),
            Scope::Keyspace => (Some(Reservation(self.is_busy.clone())), RdbFeatures::NONE),
            Scope::Slots(filter) if data.map.is_by_slot() => (None, filter.refused_types),
            Scope::Slots(_) => return Err(ExportError::NoSlots),
        };
        if tail && !self.journal.has_backlog() {
            self.journal.wake(replication_id(&*self.platform.host));
        }
        let (start, spool) =
            (Position::end_of(&self.journal), self.spool(form, data.accesses(), refused, data.databases()));
        let mut snapshot = Snapshot {
            form,
            map: data.map,
            journal: self.journal.clone(),
            head: None,
            walk: None,
            slots: Vec::new(),
            output: Output::new(&self.platform, &spool, &data.config, form),
            may_sleep,
            _reservation: reservation,
        };
        let (mut keys, mut changes) = (0, None);
        match scope {
            Scope::Keyspace => {
                if tail {
                    self.journal.reset_db();
                    changes = Some(Changes::All(Tail::resume(&self.journal, start)?));
                }
                let head = snapshot.head.insert(head(form, &metadata, &data.functions));
                data.write_state(form, head);
                for (db, (len, expires)) in data.sizes() {
                    keys += len;
                    if form != Records::Commands {
                        Form::select_db(head, u64::from(db.0));
                        Form::resize_db(head, len, expires);
                    }
                }
                snapshot.walk = Some(Walk::of_keyspace(KEYSPACE, &spool, &mut data.shards, may_sleep));
            }
            Scope::Slots(filter) => {
                snapshot.head = Some(head(form, &metadata, &[]));
                snapshot.slots.extend(filter.slots.iter());
                snapshot.slots.reverse();
                if tail {
                    changes = Some(Changes::Slots(SlotChanges::new(&self.journal, start, filter, &spool)?));
                }
            }
        }
        Ok(Export { start, keys, spool, snapshot: Some(snapshot), is_cancelled: false, changes })
    }

    /// Continues the tail of an earlier export of this scope, without a snapshot.
    pub fn resume(&self, scope: Scope, start: Position) -> Result<Export, ExportError> {
        let spool = self.spool(Records::Commands, Accesses::default(), RdbFeatures::NONE, 0);
        let changes = match scope {
            Scope::Keyspace => Changes::All(Tail::resume(&self.journal, start)?),
            Scope::Slots(filter) => Changes::Slots(SlotChanges::resume(&self.journal, start, filter, &spool)?),
        };
        Ok(Export { start, keys: 0, spool, snapshot: None, is_cancelled: false, changes: Some(changes) })
    }

    /// Bytes of memory that only exports need. They do not count against `maxmemory`.
    pub fn memory(&self) -> u64 {
        self.spools.lock().iter().filter_map(Weak::upgrade).map(|spool| spool.kept() as u64).sum()
    }

    /// Whether a snapshot of the keyspace is running.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_busy.load(Ordering::Acquire)
    }

    fn spool(&self, form: Records, accesses: Accesses, refused: RdbFeatures, databases: usize) -> Arc<Spool> {
        let (spool, mut spools) = (Spool::new(form, accesses, refused, databases), self.spools.lock());
        spools.retain(|spool| spool.strong_count() > 0);
        spools.push(Arc::downgrade(&spool));
        spool
    }
}

/// The start of a snapshot, up to its function libraries.
pub(crate) fn head(form: Records, metadata: &[(Vec<u8>, Vec<u8>)], functions: &[Arc<[u8]>]) -> Vec<u8> {
    let mut out = Vec::new();
    match form {
        Records::Rdb(form) => {
            form.header(&mut out);
            metadata.iter().for_each(|(name, value)| form.aux(&mut out, name, value));
            functions.iter().for_each(|code| form.function(&mut out, code));
        }
        Records::Commands => {
            metadata.iter().for_each(|(name, value)| out.extend([b"#", &name[..], b":", value, b"\r\n"].concat()));
            functions.iter().for_each(|code| resp::encode::command(&mut out, &[&b"FUNCTION"[..], b"LOAD", code]));
        }
    }
    out
}

/// A running export. End an unfinished one with [`Export::cancel`]: if it is only dropped, the shards keep the values that they owe
/// it until the next export of its scope starts.
pub struct Export {
    start: Position,
    keys: u64,
    spool: Arc<Spool>,
    /// `None` once it is complete.
    snapshot: Option<Snapshot>,
    is_cancelled: bool,
    changes: Option<Changes>,
}

struct Snapshot {
    form: Records,
    map: ShardMap,
    journal: Arc<Journal>,
    /// Until it is written.
    head: Option<Vec<u8>>,
    walk: Option<Walk>,
    /// The slots that have not started, the next one last.
    slots: Vec<Slot>,
    output: Output,
    may_sleep: bool,
    _reservation: Option<Reservation>,
}

enum Changes {
    All(Tail),
    Slots(SlotChanges),
}

impl Export {
    /// Does a bounded amount of work. The caller must hold no shard lock.
    pub fn step(&mut self, shards: &mut Background<'_, Shard>, sink: &mut dyn Sink) -> Result<Step, ExportError> {
        if self.is_cancelled {
            return Ok(if self.cancel(shards) { Step::Done } else { Step::Blocked });
        }
        self.advance(shards, sink).inspect_err(|_| {
            self.cancel(shards);
        })
    }

    /// Ends the export and releases what it holds. False if that must be repeated, because a shard is locked and it may not sleep.
    pub fn cancel(&mut self, shards: &mut Background<'_, Shard>) -> bool {
        (self.is_cancelled, self.changes) = (true, None);
        self.snapshot.take_if(|snapshot| snapshot.walk.as_mut().is_none_or(|walk| walk.abandon(shards)));
        // Not earlier: another export may take over the snapshot id of a closed sink.
        if self.snapshot.is_none() {
            self.spool.close();
        }
        self.snapshot.is_none()
    }

    /// Where the journal ended when the export started. A snapshot of the keyspace has exactly the changes before it.
    pub fn start(&self) -> Position {
        self.start
    }

    /// The keys that the snapshot's RDB version could not store so far.
    pub fn missing(&self) -> Missing {
        self.spool.missing()
    }

    /// Bytes of changes that the sink has not received. The owner enforces any limit on them.
    pub fn backlog(&self) -> u64 {
        match &self.changes {
            None => 0,
            Some(Changes::All(tail)) => tail.unread(),
            Some(Changes::Slots(changes)) => changes.backlog(),
        }
    }

    /// Enforces `snapshot-memory-limit`. Every step does that; call this during a long wait between two steps.
    pub fn limit_memory(&mut self) {
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.output.limit_memory();
        }
    }

    /// The number of keys in a snapshot of the keyspace.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    pub(crate) fn spool(&self) -> Arc<Spool> {
        self.spool.clone()
    }

    fn advance(&mut self, shards: &mut Background<'_, Shard>, sink: &mut dyn Sink) -> Result<Step, ExportError> {
        self.limit_memory();
        if let Some(Changes::Slots(changes)) = &mut self.changes {
            // Also while the sink is full: the journal would otherwise keep the writes to all other slots.
            changes.collect()?;
        }
        if (self.snapshot.is_some() || self.changes.is_some()) && sink.room()? != Room::Free {
            return Ok(Step::Blocked);
        }
        let step = match (&mut self.snapshot, &mut self.changes) {
            (Some(snapshot), Some(Changes::Slots(changes))) => {
                snapshot.step(&self.spool, shards, Some(changes), sink)?
            }
            (Some(snapshot), _) => snapshot.step(&self.spool, shards, None, sink)?,
            (None, None) => Step::Done,
            (None, Some(Changes::Slots(changes))) => match changes.send(sink)? {
                true => Step::CaughtUp(changes.position()),
                false => Step::Blocked,
            },
            (None, Some(Changes::All(tail))) => tail.send(sink)?,
        };
        if step == Step::SnapshotDone {
            self.snapshot = None;
        }
        Ok(step)
    }
}

impl Drop for Export {
    fn drop(&mut self) {
        self.spool.close();
    }
}

impl Snapshot {
    fn step(
        &mut self,
        spool: &Arc<Spool>,
        shards: &mut Background<'_, Shard>,
        mut changes: Option<&mut SlotChanges>,
        sink: &mut dyn Sink,
    ) -> Result<Step, ExportError> {
        if let Some(head) = self.head.take() {
            self.output.write(sink, &head)?;
            return Ok(Step::Working(0));
        }
        // Changes cannot stand inside an RDB file, nor between the commands of one collection, which share a SELECT.
        let can_interleave = self.form == Records::Commands && self.walk.as_ref().is_none_or(Walk::is_between_keys);
        if let Some(changes) = changes.as_deref_mut().filter(|_| can_interleave)
            && !changes.send(sink)?
        {
            return Ok(Step::Blocked);
        }
        if let Some(walk) = &mut self.walk {
            if !self.output.is_ready() {
                return Ok(Step::Blocked);
            }
            let step = walk.step(shards, &mut self.output, sink)?;
            if step != Step::Done {
                return Ok(step);
            }
            if walk.is_of_slot() && !spool.missing().is_empty() {
                return Err(ExportError::RefusedKeys(spool.missing()));
            }
            self.walk = None;
            changes.into_iter().for_each(SlotChanges::finish_slot);
            return Ok(Step::Working(0));
        }
        if !self.slots.is_empty() {
            return Ok(self.begin_slot(spool, shards, changes));
        }
        if let Records::Rdb(form) = self.form {
            let mut end = Vec::new();
            spool.missing().write(form, &mut end);
            Form::eof(&mut end);
            self.output.write(sink, &end)?;
            self.output.write_checksum(sink)?;
        }
        Ok(Step::SnapshotDone)
    }

    /// Starts the scan of the next slot that has keys.
    fn begin_slot(
        &mut self,
        spool: &Arc<Spool>,
        shards: &mut Background<'_, Shard>,
        mut changes: Option<&mut SlotChanges>,
    ) -> Step {
        for _ in 0..EMPTY_SLOTS {
            let Some(&slot) = self.slots.last() else { break };
            let (number, id) = (slot.number(), self.map.of_slot(slot.number()));
            let Some(mut shard) = lock(shards, id, self.may_sleep) else { return Step::Blocked };
            let has_keys = shard.present().any(|(_, db)| db.slot_len(number) > 0);
            if has_keys {
                shard.give_way(SLOTS);
            }
            // A long script has changes that are not in the journal yet, and may still be rolled back.
            if shard.kept.has_slot(number) || has_keys && !shard.free_snapshot_id(SLOTS) {
                return Step::Blocked;
            }
            self.slots.pop();
            if let Some(changes) = &mut changes {
                // Writers append before they unlock, so this offset separates the slot's earlier changes from its later ones.
                changes.begin_slot(slot, self.journal.end(), has_keys);
            }
            if has_keys {
                self.walk = Some(Walk::of_slot(SLOTS, spool, (id, &mut shard), slot, self.may_sleep));
                break;
            }
        }
        Step::Working(0)
    }
}

fn lock<'b, 'a>(shards: &'b mut Background<'a, Shard>, id: ShardId, may_sleep: bool) -> Option<Locked<'b, 'a, Shard>> {
    if may_sleep { Some(shards.lock(id)) } else { shards.try_lock(id, &mut { NAPS }) }
}

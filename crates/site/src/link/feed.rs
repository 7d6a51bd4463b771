//! Turns changes into requests: from the change lists, and in a full exchange from all shadows.
//!
//! A cell is read when it is sent, so a cell that changes often is sent less often than it changes.

use crdt::{Stamp, Writer};
use keyspace::shadow::ROOT;
use keyspace::{DbIndex, ShardId, Space};
use smallvec::SmallVec;
use value::Limits;

use super::Turn;
use super::flow::{Flow, Phase};
use super::pipeline::Pipeline;
use crate::BySlot;
use crate::changes::Change;
use crate::shadow::{self, Exporter};
use crate::upkeep::Progress;
use crate::walk::{Among, Walk};

/// Cells that are sent in one hold of a shard.
const PER_HOLD: usize = 256;

/// Holds of a shard by a full exchange, before other work gets its turn.
const WALK_HOLDS: usize = 64;

/// The size at which the cells of one key are continued in another message.
const MESSAGE_BYTES: usize = 256 * 1024;

/// Where cells go, and which of them.
pub(super) struct Outlet<'o> {
    pub pipeline: &'o mut Pipeline,
    pub flows: &'o BySlot<Flow>,
    pub sender: Writer,
    pub receiver: Writer,
    pub limits: Limits,
    pub buffer: Vec<u8>,
}

impl Outlet<'_> {
    fn wants(&self, change: &Change) -> bool {
        let flow = self.flows.get(change.slot);
        flow.phase != Phase::Off && change.stamp >= flow.base && change.origin != self.receiver
    }

    /// Sends one message with the root of a key and the first of the ascending `names`. Returns how many need not be sent again.
    fn send(&mut self, space: &mut Space<'_>, db: DbIndex, key: &[u8], names: &[impl AsRef<[u8]>]) -> usize {
        let horizon = self.flows.of_key(key).horizon;
        let exporter = Exporter { sender: self.sender, horizon, max_bytes: MESSAGE_BYTES, limits: &self.limits };
        space.select(db);
        let Some(sent) = exporter.encode(space, &space.key(key), names, &mut self.buffer) else { return names.len() };
        self.pipeline.merge(db, key, &self.buffer);
        sent
    }
}

/// Whether a long script has changed the key, and may still be rolled back.
fn is_uncommitted(space: &Space<'_>, shard: ShardId, key: &[u8]) -> bool {
    space.shard_ref(shard).is_some_and(|it| !it.kept.is_empty() && it.kept.keeper(space.key(key).hash).is_some())
}

/// A session's position in the change lists.
pub(super) struct Cursors {
    /// By shard: the last change that was sent or skipped.
    stamps: Box<[Stamp]>,
    /// The shard to begin with. It is the one after that which last filled the window.
    first: usize,
    /// Whether any has moved since this was last cleared.
    pub has_moved: bool,
}

impl Cursors {
    pub fn new(shards: usize) -> Self {
        Cursors { stamps: vec![Stamp::NEVER; shards].into(), first: 0, has_moved: false }
    }

    /// Sends what is new. After [`Progress::Done`] every change up to `fence` is sent. [`Progress::More`] means a full window.
    pub fn send(&mut self, fence: Stamp, outlet: &mut Outlet<'_>, turn: &mut Turn<'_>) -> Progress {
        let mut progress = Progress::Done;
        for shard in (self.first..self.stamps.len()).chain(0..self.first) {
            while !self.skip_to_wanted(shard, fence, outlet, turn) {
                if !outlet.pipeline.has_room() {
                    self.first = (shard + 1) % self.stamps.len();
                    return Progress::More;
                }
                let before = self.stamps[shard];
                self.send_batch(ShardId(shard as u16), outlet, turn);
                if self.stamps[shard] == before {
                    progress = Progress::Blocked;
                    break;
                }
            }
        }
        progress
    }

    /// Passes over unwanted changes without locking the shard. Returns whether it has reached the end.
    fn skip_to_wanted(&mut self, shard: usize, fence: Stamp, outlet: &Outlet<'_>, turn: &Turn<'_>) -> bool {
        let (mut list, cursor) = (turn.site.lists[shard].lock(), &mut self.stamps[shard]);
        for change in list.after(*cursor) {
            if outlet.wants(change) {
                return false;
            }
            (*cursor, self.has_moved) = (change.stamp, true);
        }
        list.fence(fence);
        true
    }

    fn send_batch(&mut self, shard: ShardId, outlet: &mut Outlet<'_>, turn: &mut Turn<'_>) {
        let site = turn.site;
        turn.keyspace.read(shard, &mut |space| {
            let (list, cursor) = (site.lists[shard.index()].lock(), &mut self.stamps[shard.index()]);
            let changes: Vec<&Change> = list.after(*cursor).take(PER_HOLD).collect();
            for run in changes.chunk_by(|one, next| (one.db, one.key()) == (next.db, next.key())) {
                let (db, key) = (run[0].db, run[0].key());
                if !outlet.pipeline.has_room() || is_uncommitted(space, shard, key) {
                    return;
                }
                let mut names: SmallVec<[&[u8]; 4]> =
                    run.iter().filter(|it| outlet.wants(it)).map(|it| it.name()).collect();
                if !names.is_empty() {
                    names.retain(|name| *name != ROOT);
                    names.sort_unstable();
                    names.dedup();
                    let mut sent = outlet.send(space, db, key, &names);
                    while sent < names.len() {
                        sent += outlet.send(space, db, key, &names[sent..]);
                    }
                }
                (*cursor, self.has_moved) = (run[run.len() - 1].stamp, true);
            }
        });
    }
}

/// Sends all cells of the slots that are [`Phase::Walking`].
pub(super) struct Exchange {
    walk: Walk,
    /// Keys of the walk's shard that are still to be sent, the next one last.
    keys: Vec<(DbIndex, Box<[u8]>)>,
    /// The cells of the next key, and how many of them are sent.
    names: Option<(Vec<Box<[u8]>>, usize)>,
    /// Whether it has found any key.
    pub has_sent: bool,
}

impl Exchange {
    pub fn new(turn: &Turn<'_>, slots: BySlot<bool>) -> Self {
        Exchange {
            walk: Walk::new(turn.site.map, slots, Among::Shadows),
            keys: Vec::new(),
            names: None,
            has_sent: false,
        }
    }

    /// Sends the next cells.
    pub fn send(&mut self, outlet: &mut Outlet<'_>, turn: &mut Turn<'_>) -> Progress {
        let mut progress = Progress::More;
        for _ in 0..WALK_HOLDS {
            let Some(shard) = self.walk.shard() else { return Progress::Done };
            if progress != Progress::More || !outlet.pipeline.has_room() {
                break;
            }
            turn.keyspace.read(shard, &mut |space| progress = self.send_batch(space, shard, outlet));
        }
        progress
    }

    fn send_batch(&mut self, space: &mut Space<'_>, id: ShardId, outlet: &mut Outlet<'_>) -> Progress {
        if let Some(shard) = space.shard_ref(id).filter(|_| self.keys.is_empty()) {
            self.keys = self.walk.step(shard);
        }
        let mut cells = 0;
        while let Some((db, key)) = self.keys.last().filter(|_| cells < PER_HOLD && outlet.pipeline.has_room()) {
            if is_uncommitted(space, id, key) {
                return Progress::Blocked;
            }
            if outlet.flows.of_key(key).phase == Phase::Walking {
                self.has_sent = true;
                space.select(*db);
                let (names, sent) = self.names.get_or_insert_with(|| (shadow::names(space, &space.key(key)), 0));
                let count = outlet.send(space, *db, key, &names[*sent..names.len().min(*sent + PER_HOLD)]);
                (*sent, cells) = (*sent + count, cells + count + 1);
                if *sent < names.len() {
                    continue;
                }
            }
            self.names = None;
            self.keys.pop();
        }
        Progress::More
    }
}

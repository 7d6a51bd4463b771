//! Encodes cells into the body of a round.

use crate::crdt::{Header, Writer};
use keyspace::shadow::ROOT;
use keyspace::{DbIndex, Key, ShardId, Space};
use value::Limits;

use super::flow::{Flow, Phase};
use crate::abridged::Ended;
use crate::dictionary::Similar;
use crate::export::Exporter;
use crate::patches::{LONG, Patcher, is_hyperloglog};
use crate::round::Item;
use crate::{BySlot, Site, inherit, shadow};

/// The size at which the cells of one key are continued in another message.
const MESSAGE_BYTES: usize = 256 * 1024;

/// The room that a body begins with. Growing copies it.
const FIRST_BYTES: usize = 8 << 10;

/// What a cell and a message add to the weight of a round, for the work of merging them.
const CELL_WEIGHT: usize = 64;
const MESSAGE_WEIGHT: usize = 256;

/// The weight of a round that need not be atomic.
pub(super) const STEP_WEIGHT: usize = 512 << 10;

/// A round that is being filled.
#[derive(Default)]
pub(super) struct Body {
    pub bytes: Vec<u8>,
    /// Its bytes, plus an allowance for each cell.
    pub weight: usize,
    /// Its messages about HyperLogLogs.
    pub similar: Vec<Similar>,
}

impl Body {
    pub fn add(&mut self, item: &Item<'_>, cells: usize) {
        let start = self.bytes.len();
        if start == 0 {
            self.bytes.reserve(FIRST_BYTES);
        }
        item.encode(&mut self.bytes);
        self.weight += self.bytes.len() - start + MESSAGE_WEIGHT + cells * CELL_WEIGHT;
    }

    /// The last message begins at `start`, and is about this key.
    fn note_similar(&mut self, start: usize, space: &Space<'_>, key: &Key<'_>) {
        if is_hyperloglog(space, key) {
            self.similar.push((key.hash ^ u64::from(space.db.0), start..self.bytes.len()));
        }
    }
}

/// Where the cells of a message come from.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// A change that this node has made.
    Own,
    /// A change that it passes on to all peers.
    Passed,
    /// Anything else.
    Other,
}

/// How cells are encoded for one receiver.
pub(super) struct Outlet<'o> {
    pub site: &'o Site,
    pub flows: &'o BySlot<Flow>,
    pub sender: Writer,
    pub receiver: Writer,
    /// Whether the receiver has a use for [`Header::direct`].
    pub marks_direct: bool,
    /// Set if patches may be sent.
    pub patcher: Option<Patcher<'o>>,
    /// Set if counters may be abridged.
    pub ended: Option<&'o Ended>,
    pub limits: Limits,
    pub buffer: Vec<u8>,
}

impl Outlet<'_> {
    /// Adds the messages for changes of one key, whose `names` are ascending.
    pub fn add_changes(
        &mut self,
        body: &mut Body,
        space: &mut Space<'_>,
        key: (DbIndex, &[u8]),
        names: &[&[u8]],
        source: Source,
    ) {
        if names.last() != Some(&inherit::ALL) {
            return self.add_all(body, space, key, names, source);
        }
        space.select(key.0);
        let names = shadow::names_for_base(space, &space.key(key.1), names);
        self.add_all(body, space, key, &names, source);
    }

    fn add_all(
        &mut self,
        body: &mut Body,
        space: &mut Space<'_>,
        key: (DbIndex, &[u8]),
        names: &[impl AsRef<[u8]>],
        source: Source,
    ) {
        let mut sent = 0;
        while sent < names.len() {
            sent += self.add(body, space, key, &names[sent..], source);
        }
    }

    /// Adds one message with the root of a key and the first of the ascending `names`. Returns how many need not be sent again.
    pub fn add(
        &mut self,
        body: &mut Body,
        space: &mut Space<'_>,
        (db, key): (DbIndex, &[u8]),
        names: &[impl AsRef<[u8]>],
        source: Source,
    ) -> usize {
        let (site, flow) = (self.site, self.flows.of_key(key));
        let direct = (self.marks_direct && source != Source::Other).then(|| site.clock.latest());
        let exporter = Exporter {
            header: Header { sender: self.sender, horizon: flow.horizon, direct, ..Header::default() },
            patcher: self.patcher.filter(|_| source == Source::Own && flow.phase == Phase::Current),
            ended: self.ended.filter(|_| flow.phase == Phase::Current && self.patcher.is_some_and(|it| it.allows(key))),
            acknowledged: flow.base,
            max_bytes: MESSAGE_BYTES,
            limits: &self.limits,
        };
        space.select(db);
        let (hashed, out) = (space.key(key), &mut self.buffer);
        let encoded = match names {
            [name] if exporter.encode_plain(space, &hashed, name.as_ref(), out) => Some(1),
            _ => exporter.encode(space, &hashed, names, out),
        };
        let Some(cells) = encoded else { return names.len() };
        let start = body.bytes.len();
        let has_root = names.first().is_some_and(|name| name.as_ref() == ROOT);
        body.add(&Item::Merge { db, key, delta: &self.buffer }, cells - usize::from(has_root));
        if self.buffer.len() >= LONG && flow.phase == Phase::Current {
            body.note_similar(start, space, &space.key(key));
        }
        cells
    }
}

/// Whether a long script has changed the key, and may still be rolled back.
pub(super) fn is_uncommitted(space: &Space<'_>, shard: ShardId, key: &[u8]) -> bool {
    space.shard_ref(shard).is_some_and(|it| !it.kept.is_empty() && it.kept.keeper(space.key(key).hash).is_some())
}

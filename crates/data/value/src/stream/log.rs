//! The entries of a stream, in the order of their IDs.
//!
//! ```text
//!   Runs of blocks, by the ID that each began with          (shared with clones: see `structures::runs`)
//!   [ 5-0: 100 entries ][ 9-3: 87 ] … [ 812-0: 14 ]  ◄── appended here
//! ```
//!
//! A block is full when the peers' node would be, by `stream-node-max-entries` and `stream-node-max-bytes`. Trimming drops
//! blocks from the front; only an exact one looks into the last of them.

use std::sync::Arc;

use structures::defrag::Defrag;
use structures::runs::{self, Keyed, Runs};
use structures::undo::{LogSlot, Meter, Record};

use super::block::{Block, Entries, Entry, Pair};
use super::{Node, StreamId};
use crate::{Item, Limits};

/// The greatest node that `stream-node-max-bytes` allows.
const MOST_BYTES: usize = 1 << 30;

/// Bytes of an ID.
const ID_LEN: usize = 16;

/// Blocks of one run: what a change copies while a snapshot has the rest.
const RUN: usize = 64;

/// A block with what is asked of it most.
#[derive(Clone, Debug)]
pub(super) struct Shelf {
    base: StreamId,
    live: u32,
    block: Arc<Block>,
}

impl Shelf {
    /// Whether the block has no room for such an entry.
    #[inline]
    fn is_full(&self, pairs: &[Pair<'_>], limits: &Limits) -> bool {
        let most = if limits.stream_node_bytes == 0 { MOST_BYTES } else { limits.stream_node_bytes.min(MOST_BYTES) };
        let size: usize = pairs.iter().map(|(field, value)| field.len() + value.len()).sum();
        self.block.packed() + size >= most
            || limits.stream_node_entries > 0 && self.block.ever() >= limits.stream_node_entries
    }
}

impl Keyed for Shelf {
    type Key = StreamId;

    fn key(&self) -> StreamId {
        self.base
    }

    fn shared_bytes(&self) -> usize {
        self.block.memory()
    }
}

/// Entries, and what is remembered of those that are gone; see the module's page.
#[derive(Clone, Debug, Default)]
pub struct Log {
    blocks: Runs<Shelf, RUN>,
    len: usize,
    /// The ID of the entry that was added last, there or not; the next one is above it.
    pub last_id: StreamId,
    /// The highest ID that was deleted from the middle, 0-0 if none was.
    pub max_deleted: StreamId,
    /// How many entries were ever added.
    pub added: u64,
    /// `len`, `last_id`, `max_deleted` and `added` when the undo log started.
    before: LogSlot<(usize, StreamId, StreamId, u64)>,
}

impl Record for Log {
    fn record(&mut self, meter: &Meter) {
        self.before.start(|| (self.len, self.last_id, self.max_deleted, self.added));
        self.blocks.record(meter);
    }

    fn is_recording(&self) -> bool {
        self.before.is_some()
    }

    fn rollback(&mut self) {
        let Some(before) = self.before.take() else { return };
        (self.len, self.last_id, self.max_deleted, self.added) = *before;
        self.blocks.rollback();
    }

    fn commit(&mut self) {
        *self.before = None;
        self.blocks.commit();
    }
}

/// Up to where a stream is trimmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// So many entries stay.
    Newest(u64),
    /// Entries below this ID go.
    From(StreamId),
}

/// How a stream is trimmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    /// What stays.
    pub keep: Keep,
    /// Whole blocks only.
    pub approximate: bool,
    /// At most so many entries go; 0 is no limit.
    pub limit: u64,
    /// Entries from this ID on stay whatever the rest says.
    pub before: StreamId,
}

impl Log {
    /// The count of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The ID of the first entry that is there; 0-0 if there is none.
    pub fn first_id(&self) -> StreamId {
        self.blocks.first().and_then(|shelf| shelf.block.entries().next()).map_or(StreamId::MIN, |entry| entry.id)
    }

    /// The ID that the first block began with: the lowest that is remembered, though its entry may have been deleted.
    pub fn base_id(&self) -> Option<StreamId> {
        self.blocks.first().map(|shelf| shelf.base)
    }

    /// The ID of the last entry that is there; 0-0 if there is none.
    pub fn top_id(&self) -> StreamId {
        self.blocks.last().map_or(StreamId::MIN, |shelf| shelf.block.last())
    }

    /// The count of blocks.
    pub fn blocks(&self) -> usize {
        self.blocks.len()
    }

    /// How many nodes the peers' index of the same blocks has: a tree of the bytes of their IDs. O(blocks).
    pub fn index_nodes(&self) -> usize {
        let ids: Vec<[u8; ID_LEN]> = self.blocks.iter().map(|shelf| shelf.base.to_bytes()).collect();
        if ids.is_empty() { 1 } else { index_nodes(&ids, 0) }
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        self.blocks.memory()
    }

    // --- changes

    /// Adds an entry as the newest. Its ID is above [`Log::last_id`].
    pub fn append(&mut self, id: StreamId, pairs: &[Pair<'_>], limits: &Limits) {
        let is_full = self.blocks.last().is_none_or(|shelf| shelf.is_full(pairs, limits));
        self.push(id, pairs, is_full);
        (self.last_id, self.added) = (id, self.added.saturating_add(1));
    }

    /// Adds or replaces an entry whose ID is at most [`Log::last_id`], and returns whether it is new. Its block is rewritten, as
    /// two halves if it is full.
    pub(super) fn insert(&mut self, id: StreamId, pairs: &[Pair<'_>], limits: &Limits) -> bool {
        let base = self.blocks.at_or_before(id).or(self.blocks.first()).map(|shelf| shelf.base);
        let old = base.and_then(|base| self.blocks.remove(base));
        let half = old.as_ref().filter(|old| old.is_full(pairs, limits)).map(|old| old.block.live().div_ceil(2));
        let entries = || old.iter().flat_map(|shelf| shelf.block.entries());
        let (mut new, mut copied) = (Log::default(), Vec::new());
        let (before, after) = (entries().take_while(|it| it.id < id), entries().skip_while(|it| it.id <= id));
        for entry in before.map(Some).chain([None]).chain(after.map(Some)) {
            copied.clear();
            copied.extend(entry.iter().flat_map(Entry::pairs));
            let (id, pairs) = entry.map_or((id, pairs), |entry| (entry.id, &copied[..]));
            new.push(id, pairs, Some(new.len) == half);
        }
        new.seal();
        new.blocks.iter().for_each(|shelf| _ = self.blocks.insert(shelf.clone()));
        let is_new = new.len > old.as_ref().map_or(0, |shelf| shelf.block.live());
        self.len += usize::from(is_new);
        self.added = self.added.saturating_add(is_new.into());
        is_new
    }

    /// Adds an entry behind the last one, in a block of its own if `fresh`. Nothing else is noted.
    fn push(&mut self, id: StreamId, pairs: &[Pair<'_>], fresh: bool) {
        if fresh || self.blocks.last().is_none_or(|shelf| !shelf.block.takes(id)) {
            self.add_block(Block::new(id, pairs.iter().map(|(name, _)| *name)));
        }
        if let Some(shelf) = self.blocks.last_mut() {
            let shares = shelf.block.has_fields(pairs);
            Arc::make_mut(&mut shelf.block).push(id, pairs, shares);
            shelf.live += 1;
            self.len += 1;
        }
    }

    fn add_block(&mut self, block: Block) {
        self.seal();
        self.len += block.live();
        self.blocks.insert(Shelf { base: block.base(), live: block.live() as u32, block: Arc::new(block) });
    }

    /// Begins to load a node in which most entries have these fields.
    pub fn load_node(&mut self, base: StreamId, names: &[Item<'_>]) -> NodeLoader<'_> {
        NodeLoader { log: self, block: Block::new(base, names.iter().copied()) }
    }

    /// Gives back what the last block has too much, because the next entry goes into another one.
    pub fn seal(&mut self) {
        // A block that a snapshot or the undo log shares is copied for this, unless it holds a single entry of any size.
        if let Some(shelf) = self.blocks.last_mut()
            && (shelf.live > 1 || Arc::strong_count(&shelf.block) == 1)
        {
            Arc::make_mut(&mut shelf.block).seal();
        }
    }

    /// Removes an entry; false if there is none with this ID.
    pub fn remove(&mut self, id: StreamId) -> bool {
        let Some(base) = self.blocks.at_or_before(id).map(|shelf| shelf.base) else { return false };
        let Some(shelf) = self.blocks.get_mut(base) else { return false };
        if !Arc::make_mut(&mut shelf.block).remove(id) {
            return false;
        }
        shelf.live -= 1;
        if shelf.live == 0 {
            self.blocks.remove(base);
        }
        self.len -= 1;
        true
    }

    /// Removes the oldest entries. Answers how many, and the blocks that they were in: freeing them may take long.
    pub fn trim(&mut self, trim: &Trim) -> (usize, Self) {
        let (mut gone, mut whole, mut within) = (0, 0, false);
        for shelf in self.blocks.iter() {
            let (live, left) = (shelf.live as usize, (self.len - gone) as u64);
            if matches!(trim.keep, Keep::Newest(count) if left <= count) {
                break;
            }
            if trim.limit > 0 && (gone + live) as u64 > trim.limit {
                break;
            }
            let is_beyond = match trim.keep {
                Keep::Newest(count) => left - live as u64 >= count,
                Keep::From(id) => shelf.block.last() < id,
            };
            // Usually everything may go, and then no block need be looked at.
            let goes = is_beyond && (trim.before == StreamId::MAX || shelf.block.last() < trim.before);
            if !goes {
                within = !trim.approximate;
                break;
            }
            (gone, whole) = (gone + live, whole + 1);
        }
        let spent = Self { blocks: self.blocks.split_front(whole), len: gone, ..Self::default() };
        self.len -= gone;
        if within {
            gone += self.trim_first(trim.keep, trim.before);
        }
        (gone, spent)
    }

    /// Removes entries of the first block, which keeps one at least.
    fn trim_first(&mut self, keep: Keep, before: StreamId) -> usize {
        let (most, before) = match keep {
            Keep::Newest(count) => (self.len - count as usize, before),
            Keep::From(id) => (usize::MAX, id.min(before)),
        };
        let Some(id) = before.prev() else { return 0 };
        let Some(base) = self.blocks.first().map(|shelf| shelf.base) else { return 0 };
        let Some(shelf) = self.blocks.get_mut(base) else { return 0 };
        let count = Arc::make_mut(&mut shelf.block).trim(most, id);
        shelf.live -= count as u32;
        self.len -= count;
        count
    }

    // --- reading

    /// The entry with this ID.
    pub fn get(&self, id: StreamId) -> Option<Entry<'_>> {
        let shelf = self.blocks.at_or_before(id)?;
        shelf.block.entries_from(id).next().filter(|entry| entry.id == id)
    }

    /// The entries from one ID to another, both included.
    pub fn range(&self, from: StreamId, to: StreamId) -> Range<'_> {
        if let Some(last) = self.blocks.last().filter(|last| last.base <= from) {
            return Range { shelves: None, entries: Some(last.block.entries_from(from)), to };
        }
        let base = self.blocks.at_or_before(from).map_or(from, |shelf| shelf.base);
        let mut shelves = self.blocks.range(base..=to.max(base));
        let entries = shelves.next().map(|shelf| shelf.block.entries_from(from));
        Range { shelves: Some(shelves), entries, to }
    }

    /// The same, last first.
    pub fn range_back(&self, from: StreamId, to: StreamId) -> RangeBack<'_> {
        let base = self.blocks.at_or_before(from).map_or(from, |shelf| shelf.base);
        RangeBack { shelves: self.blocks.range(base..=to.max(base)), entries: Vec::new(), from, to }
    }

    /// All entries.
    pub fn iter(&self) -> Range<'_> {
        self.range(StreamId::MIN, StreamId::MAX)
    }

    /// The blocks, for files.
    pub fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        self.blocks.iter().map(|shelf| Node { block: &shelf.block })
    }

    // --- the count of reads

    /// Whether an entry behind `id` was deleted from the middle, so that counting on to the end would be wrong.
    pub fn has_gap_from(&self, id: StreamId) -> bool {
        !self.is_empty() && self.max_deleted != StreamId::MIN && id <= self.max_deleted
    }

    /// How many entries were added up to this ID, if that can be told.
    pub fn count_up_to(&self, id: StreamId) -> Option<u64> {
        if self.added == 0 {
            return Some(0);
        }
        if self.is_empty() && id <= self.last_id {
            return Some(self.added);
        }
        if id != StreamId::MIN && id < self.max_deleted {
            return None;
        }
        if id >= self.last_id {
            return (id == self.last_id).then_some(self.added);
        }
        let first = self.first_id();
        let before_first = self.added.wrapping_sub(self.len as u64);
        let is_whole = self.max_deleted == StreamId::MIN || self.max_deleted < first;
        match id.cmp(&first) {
            std::cmp::Ordering::Less if is_whole => Some(before_first),
            std::cmp::Ordering::Equal if is_whole => Some(before_first.wrapping_add(1)),
            _ => None,
        }
    }
}

/// The nodes below a place of such a tree: one for the bytes that all IDs share from there on, one where they part or end.
fn index_nodes(ids: &[[u8; ID_LEN]], depth: usize) -> usize {
    let (first, last) = (ids[0], ids[ids.len() - 1]);
    let fork = (depth..ID_LEN).find(|at| first[*at] != last[*at]).unwrap_or(ID_LEN);
    let below = match fork {
        ID_LEN => 0,
        _ => ids.chunk_by(|a, b| a[fork] == b[fork]).map(|ids| index_nodes(ids, fork + 1)).sum(),
    };
    usize::from(fork > depth) + 1 + below
}

/// A node of a file, which becomes a block.
pub struct NodeLoader<'a> {
    log: &'a mut Log,
    block: Block,
}

impl NodeLoader<'_> {
    /// Adds an entry, which is marked if it is known to have the node's fields. False if its ID is not above all others.
    pub fn push(&mut self, id: StreamId, pairs: &[Pair<'_>], is_marked: bool) -> bool {
        let (log, block) = (&mut *self.log, &mut self.block);
        let is_in_order = match block.live() {
            0 => id >= block.base() && (log.is_empty() || block.base() > log.top_id()),
            _ => id > block.last(),
        };
        if is_in_order {
            if !block.takes(id) {
                let next = Block::new(id, block.fields());
                NodeLoader { log, block: std::mem::replace(block, next) }.finish(0);
            }
            block.push(id, pairs, is_marked || block.has_fields(pairs));
        }
        is_in_order
    }

    /// Adds the block to the log, unless it is empty. Entries that were `deleted` before it was saved still fill it.
    pub fn finish(mut self, deleted: usize) {
        if self.block.live() > 0 {
            self.block.had(deleted);
            self.log.add_block(self.block);
        }
    }
}

/// Entries in order.
pub struct Range<'a> {
    /// The blocks that follow, if any may.
    shelves: Option<runs::Iter<'a, Shelf>>,
    entries: Option<Entries<'a>>,
    to: StreamId,
}

impl<'a> Iterator for Range<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        loop {
            if let Some(entry) = self.entries.as_mut()?.next() {
                if entry.id <= self.to {
                    return Some(entry);
                }
                self.entries = None;
                return None;
            }
            self.entries = self.shelves.as_mut()?.next().map(|shelf| shelf.block.entries());
        }
    }
}

/// Entries in order, last first. Those of one block at a time are found forwards and given backwards.
pub struct RangeBack<'a> {
    shelves: runs::Iter<'a, Shelf>,
    entries: Vec<Entry<'a>>,
    from: StreamId,
    to: StreamId,
}

impl<'a> Iterator for RangeBack<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        while self.entries.is_empty() {
            let entries = self.shelves.next_back()?.block.entries_from(self.from);
            let to = self.to;
            self.entries.extend(entries.take_while(|entry| entry.id <= to));
        }
        self.entries.pop()
    }
}

impl Log {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.blocks.defrag(defrag, |shelf, defrag| {
            if let Some(block) = defrag.arc(&mut shelf.block) {
                block.defrag(defrag);
            }
        });
    }
}

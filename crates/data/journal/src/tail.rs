//! The part of the stream that is in memory.
//!
//! ```text
//!   position   start                                                      open_start          end
//!              │ block: Bytes    │ block: Bytes     │ block: linked value │ open: BytesMut    │
//!   ends       │ 31 60 31 …      │ 44 44 44 …       │ (an operation's middle)   │ 44 …              │
//!   dbs        (start, db 0)            (p, db 3)                                   (q, db 0)
//! ```
//!
//! Invariants:
//!
//! 1. Blocks are adjacent: each begins where the one before ends, and `open` begins where the last one ends. None is empty.
//! 2. A position p in `start..=end` is a *operation boundary* iff an operation ended there, or the log began there. A boundary is
//!    noted in the block that ends at or contains it, as the distance from the boundary before in the same block: one
//!    byte for nearly every operation. Of a boundary at `start`, whose block is gone, `floor` is what remains.
//! 3. `dbs` says in which database the stream is, at every operation boundary that is kept: from each position on, until the next.
//! 4. Frozen blocks never change. Readers take references to them and are done with the lock; of the open block they
//!    get a copy while it is small, otherwise what is written of it is frozen and the rest of its memory goes on being the
//!    open block.
//!
//! Appends come from all threads, so they cost what their cache misses cost. All fields that an append reads fit on the lock's cache
//! line, and the newest boundaries collect there too. They are moved out in groups, and encoded later.
//!
//! Costs: appending copies once and allocates once per block; reading is O(log blocks) and a reference per block;
//! finding a boundary decodes the distances of one block.

use crate::operation::{Log, Out, Plain};
use bytes::{Bytes, BytesMut};
use newtypes::{DbIndex, ReplOffset};
use smallvec::SmallVec;
use std::collections::VecDeque;
use structures::packed::size_class;

/// A reader's share of the open block up to this size is copied instead of splitting the block.
const SPLIT_MIN: usize = 4096;

/// Bytes of the stream, shared with the log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Chunk {
    /// Where they begin.
    pub start: ReplOffset,
    /// Where they end: the next read begins here.
    pub end: ReplOffset,
    /// The bytes, in order.
    pub pieces: SmallVec<Bytes, 4>,
}

/// The stream cannot be read at the position asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadError {
    /// Memory begins only at `start`; what stands before it is on disk, if anywhere.
    Behind {
        /// The first position in memory.
        start: ReplOffset,
    },
    /// The bytes are being read from disk, and the reader will be called.
    OnDisk,
    /// The stream ends at `end` already.
    Ahead {
        /// The last position.
        end: ReplOffset,
    },
}

/// A place between two operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Boundary {
    /// Where it is.
    pub at: ReplOffset,
    /// The database in which the stream is there, if any was selected.
    pub db: Option<DbIndex>,
}

/// What the bytes of a block that readers share take besides themselves.
const SHARED: usize = 48;

/// How many boundaries leave the lock's cache line at a time, and how many such groups are encoded at a time.
const GROUP: usize = 3;
const GROUPS: usize = 21;

const _: () = assert!(std::mem::offset_of!(Tail, groups) <= 56, "what an append reads is on the lock's cache line");

/// The blocks in memory.
#[repr(C)]
pub(crate) struct Tail {
    open: BytesMut,
    open_start: u64,
    /// Appends make no block free while the open block is shorter than this.
    trim_len: u32,
    /// The last of `dbs`, in three bytes.
    db: Option<[u8; 2]>,
    /// How many boundaries follow `open_ends`, as positions in the open block: whole `groups`, and then the `newest`.
    recent_len: u8,
    newest: [u32; GROUP - 1],
    groups: [[u32; GROUP]; GROUPS],
    blocks: VecDeque<Block>,
    open_ends: Ends,
    /// How much of the open block's allocation was frozen already.
    open_frozen: usize,
    start: u64,
    floor: bool,
    dbs: VecDeque<(u64, Option<DbIndex>)>,
    block_size: usize,
}

struct Block {
    start: u64,
    bytes: Bytes,
    ends: Ends,
    /// Bytes of older blocks that stay in memory as long as this one is there, because an allocation is freed whole.
    keeps: usize,
}

impl Block {
    fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    fn memory(&self) -> u64 {
        (self.bytes.len() + SHARED + self.ends.steps.capacity()) as u64
    }
}

/// Blocks that are not needed any more; dropped where no lock is held.
#[derive(Default)]
#[must_use]
pub(crate) struct Trimmed(Vec<Block>);

impl Trimmed {
    pub(crate) fn memory(&self) -> u64 {
        self.0.iter().map(Block::memory).sum()
    }

    /// Frees one block after the other, and tells the memory of each when it is gone.
    pub(crate) fn free<R>(self, gone: impl Fn(u64) -> R) {
        for block in self.0 {
            let memory = block.memory();
            drop(block);
            gone(memory);
        }
    }
}

impl Tail {
    /// A log that begins at `at`, with the stream in `db`.
    pub(crate) fn new(at: ReplOffset, db: Option<DbIndex>, block_size: usize) -> Self {
        Tail {
            blocks: VecDeque::new(),
            open: BytesMut::new(),
            open_start: at.0,
            trim_len: u32::MAX,
            db: db.map(|db| db.0.to_ne_bytes()),
            recent_len: 0,
            newest: [0; GROUP - 1],
            groups: [[0; GROUP]; GROUPS],
            open_ends: Ends::default(),
            open_frozen: 0,
            start: at.0,
            floor: true,
            dbs: VecDeque::from([(at.0, db)]),
            block_size,
        }
    }

    pub(crate) fn start(&self) -> ReplOffset {
        ReplOffset(self.start)
    }

    pub(crate) fn end(&self) -> ReplOffset {
        ReplOffset(self.open_start + self.open.len() as u64)
    }

    /// The size of blocks to come. What the open block has left beyond that is given back.
    pub(crate) fn set_block_size(&mut self, block_size: usize) {
        self.block_size = block_size;
        if self.room() > block_size {
            if !self.open.is_empty() {
                self.freeze();
            }
            (self.open, self.open_frozen) = (BytesMut::new(), 0);
        }
    }

    /// The database in which the stream is at its end.
    pub(crate) fn db(&self) -> Option<DbIndex> {
        self.db.map(|db| DbIndex(u16::from_ne_bytes(db)))
    }

    /// Bytes of memory: contents, boundaries, and what the open block has in reserve.
    pub(crate) fn memory(&self) -> u64 {
        let places = size_class(self.blocks.capacity() * size_of::<Block>());
        let kept = self.blocks.front().map_or(self.open_frozen, |first| first.keeps);
        self.blocks.iter().map(Block::memory).sum::<u64>() + (places + kept + self.open.capacity()) as u64
    }

    /// Up to `max` bytes from `from` on.
    pub(crate) fn read(&mut self, from: ReplOffset, max: usize) -> Result<Chunk, ReadError> {
        let end = self.end();
        if from.0 < self.start {
            return Err(ReadError::Behind { start: self.start() });
        }
        if from > end {
            return Err(ReadError::Ahead { end });
        }
        let until = end.0.min(from.0.saturating_add(max as u64));
        if until > self.open_start && self.open.len() >= SPLIT_MIN {
            self.freeze();
        }
        let mut chunk = Chunk { start: from, end: ReplOffset(until), pieces: SmallVec::new() };
        let mut at = from.0;
        if at < self.open_start {
            let first = match self.blocks.back() {
                Some(last) if last.start <= at => self.blocks.len() - 1,
                _ => self.blocks.partition_point(|block| block.end() <= at),
            };
            for block in self.blocks.range(first..) {
                if at >= until {
                    break;
                }
                let to = until.min(block.end());
                chunk.pieces.push(block.bytes.slice((at - block.start) as usize..(to - block.start) as usize));
                at = to;
            }
        }
        if at < until {
            let open = &self.open[(at - self.open_start) as usize..(until - self.open_start) as usize];
            chunk.pieces.push(Bytes::copy_from_slice(open));
        }
        Ok(chunk)
    }

    /// Appends in one piece. Returns false, and does nothing, if that takes a `SELECT` or another block.
    #[inline]
    pub(crate) fn try_append(&mut self, plain: &Plain<'_>) -> bool {
        let (start, fits) = (self.open.len(), self.db() == Some(plain.db) && plain.bytes.len() <= self.room());
        if fits {
            self.open.extend_from_slice(plain.bytes);
            plain.ends().for_each(|end| self.note_end(start + end));
        }
        fits
    }

    /// Whether [`Tail::trim`] may free a block, given the arguments of the last [`Tail::check_trim`].
    #[inline]
    pub(crate) fn is_trim_due(&self) -> bool {
        self.open.len() >= self.trim_len as usize
    }

    /// Whether [`Tail::trim`] would free a block. Notes when appends will make that so.
    #[inline]
    pub(crate) fn check_trim(&mut self, limit: ReplOffset, keep: u64) -> bool {
        let first_end = self.blocks.front().map(Block::end).filter(|end| *end <= limit.0);
        let free_after = first_end.map_or(u64::MAX, |end| end.saturating_add(keep));
        self.trim_len = u32::try_from(free_after.saturating_sub(self.open_start)).unwrap_or(u32::MAX);
        self.end().0 > free_after
    }

    /// Lets go of whole blocks that end at or before `limit`, as long as more than `keep` bytes remain.
    pub(crate) fn trim(&mut self, limit: ReplOffset, keep: u64) -> Trimmed {
        let mut trimmed = Trimmed::default();
        while self.check_trim(limit, keep)
            && let Some(first) = self.blocks.pop_front()
        {
            self.start = first.end();
            self.floor = first.ends.last == first.bytes.len() as u64;
            trimmed.0.push(first);
        }
        while self.dbs.get(1).is_some_and(|&(at, _)| at <= self.start) {
            self.dbs.pop_front();
        }
        trimmed
    }

    /// The last operation boundary at or before `offset` that is still known.
    pub(crate) fn boundary_at_or_before(&self, offset: ReplOffset) -> Option<Boundary> {
        let at = self.boundary(offset.0)?;
        let entry = self.dbs.partition_point(|&(from, _)| from <= at).checked_sub(1)?;
        Some(Boundary { at: ReplOffset(at), db: self.dbs[entry].1 })
    }

    fn boundary(&self, offset: u64) -> Option<u64> {
        if offset < self.start {
            return None;
        }
        if let Some(end) =
            self.recent().filter(|end| *end > 0).map(|end| self.open_start + end).rfind(|end| *end <= offset)
        {
            return Some(end);
        }
        if offset > self.open_start
            && let Some(end) = self.open_ends.at_or_before(offset - self.open_start)
        {
            return Some(self.open_start + end);
        }
        let beyond = self.blocks.partition_point(|block| block.start < offset);
        let found = self.blocks.range(..beyond).rev().find_map(|block| {
            let end = block.ends.at_or_before(offset - block.start)?;
            Some(block.start + end)
        });
        found.or(self.floor.then_some(self.start))
    }

    /// What is written of the open block becomes a block of its own.
    fn freeze(&mut self) {
        self.encode_recent();
        let bytes = self.open.split().freeze();
        let (len, ends) = (bytes.len(), std::mem::take(&mut self.open_ends));
        self.push_block(bytes, ends);
        self.open_frozen += len;
    }

    fn push_block(&mut self, bytes: Bytes, ends: Ends) {
        let trim_len = if self.blocks.is_empty() { 0 } else { self.trim_len as usize };
        self.trim_len = trim_len.saturating_sub(bytes.len()) as u32;
        let start = self.open_start;
        self.open_start += bytes.len() as u64;
        self.blocks.push_back(Block { start, bytes, ends, keeps: self.open_frozen });
    }

    #[inline]
    fn room(&self) -> usize {
        self.open.capacity() - self.open.len()
    }

    /// An operation ends at this position of the open block.
    #[inline]
    fn note_end(&mut self, end: usize) {
        let (at, [first, second]) = (usize::from(self.recent_len), self.newest);
        match self.newest.get_mut(at % GROUP) {
            Some(place) => *place = end as u32,
            None => self.groups[at / GROUP] = [first, second, end as u32],
        }
        self.recent_len += 1;
        if at + 1 == GROUP * GROUPS {
            self.encode_recent();
        }
    }

    /// The boundaries of the open block that are not encoded yet.
    fn recent(&self) -> impl DoubleEndedIterator<Item = u64> {
        let len = usize::from(self.recent_len);
        self.groups[..len / GROUP].as_flattened().iter().chain(&self.newest[..len % GROUP]).map(|end| u64::from(*end))
    }

    #[inline(never)]
    fn encode_recent(&mut self) {
        let mut ends = std::mem::take(&mut self.open_ends);
        // Enough for steps below 16 KiB, so that it does not grow repeatedly under the lock.
        ends.steps.reserve(2 * usize::from(self.recent_len));
        self.recent().for_each(|end| ends.push(end));
        (self.open_ends, self.recent_len) = (ends, 0);
    }

    #[cold]
    fn copy_across_blocks(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let room = self.room();
            if room == 0 {
                if !self.open.is_empty() {
                    self.freeze();
                }
                (self.open, self.open_frozen) = (BytesMut::with_capacity(self.block_size), 0);
                continue;
            }
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.open.extend_from_slice(now);
            bytes = later;
        }
    }
}

impl Out for Tail {
    #[inline]
    fn copy(&mut self, bytes: &[u8]) {
        if bytes.len() <= self.room() { self.open.extend_from_slice(bytes) } else { self.copy_across_blocks(bytes) }
    }

    fn link(&mut self, bytes: &Bytes) {
        if !self.open.is_empty() {
            self.freeze();
        }
        self.push_block(bytes.clone(), Ends::default());
    }
}

impl Log for Tail {
    #[inline]
    fn boundary(&mut self, db: Option<DbIndex>) {
        if !self.open.is_empty() {
            self.note_end(self.open.len());
        } else if let Some(last) = self.blocks.back_mut() {
            last.ends.push(last.bytes.len() as u64);
        }
        if db != self.db() {
            self.db = db.map(|db| db.0.to_ne_bytes());
            self.dbs.push_back((self.end().0, db));
        }
    }
}

/// Ascending positions in a block, as distances in seven bits a byte.
#[derive(Default)]
struct Ends {
    steps: Vec<u8>,
    last: u64,
}

impl Ends {
    fn push(&mut self, end: u64) {
        let mut step = end - self.last;
        if step == 0 {
            return;
        }
        while step > 0x7f {
            self.steps.push(step as u8 | 0x80);
            step >>= 7;
        }
        self.steps.push(step as u8);
        self.last = end;
    }

    fn at_or_before(&self, limit: u64) -> Option<u64> {
        if self.steps.is_empty() || self.last <= limit {
            return (!self.steps.is_empty()).then_some(self.last);
        }
        let (mut found, mut at, mut step, mut shift) = (None, 0, 0, 0);
        for byte in &self.steps {
            step |= u64::from(byte & 0x7f) << shift;
            shift += 7;
            if byte & 0x80 == 0 {
                at += step;
                if at > limit {
                    break;
                }
                found = Some(at);
                (step, shift) = (0, 0);
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_are_found_again() {
        let mut ends = Ends::default();
        let all = [1, 128, 129, 300, 20_000, 3_000_000];
        all.iter().for_each(|&end| ends.push(end));
        ends.push(3_000_000);
        for limit in [0, 1, 2, 127, 128, 299, 300, 19_999, 20_000, 2_999_999, 3_000_000, u64::MAX] {
            assert_eq!(ends.at_or_before(limit), all.iter().copied().rfind(|&end| end <= limit), "{limit}");
        }
        assert_eq!(ends.steps.len(), 12, "one byte for a step below 128, two below 16384, …");
    }

    #[test]
    fn readers_share_frozen_blocks_and_copy_small_open_ones() {
        let mut tail = Tail::new(ReplOffset(0), None, 16 * 1024);
        tail.copy(&[7; 100]);
        let copied = tail.read(ReplOffset(0), usize::MAX).unwrap();
        assert_eq!((copied.pieces.len(), tail.blocks.len()), (1, 0));
        tail.copy(&[8; 5000]);
        let shared = tail.read(ReplOffset(0), usize::MAX).unwrap();
        assert_eq!((shared.pieces.len(), tail.blocks.len(), tail.open.len()), (1, 1, 0));
        let value = Bytes::from(vec![9; 20_000]);
        tail.copy(&[1]);
        tail.link(&value);
        let all = tail.read(ReplOffset(100), usize::MAX).unwrap();
        assert_eq!(all.pieces.iter().map(Bytes::len).collect::<Vec<_>>(), [5000, 1, 20_000]);
        assert_eq!(all.pieces[2].as_ptr(), value.as_ptr(), "a linked value is not copied");
    }
}

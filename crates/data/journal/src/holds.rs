//! What the journal must keep for its readers, in memory or on disk.
//!
//! ```text
//!            on disk ──────────────────────┐
//!   ─────────┬──────────────────────────┬──┴──────────────────┬─────► offset
//!            ▲ oldest spillable hold    ▲ start of memory     ▲ end
//! ```
//!
//! An ordinary hold pins memory. A *spillable* hold pins it only until its bytes are on disk. The journal does no I/O itself: a
//! spiller asks it for [`SpillWork`], and reports what it has written and read.
//!
//! Invariants
//! 1. The range on disk is empty, or it ends in memory. So the readable part of the stream has no gap. It may also start in
//!    memory, which is freed in whole blocks and may be pinned by an ordinary hold.
//! 2. The range is empty unless it contains the oldest spillable hold.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use newtypes::ReplOffset;

use crate::tail::{Chunk, ReadError};
use crate::watermark::Reached;

/// Bytes that are read from disk at a time, and how many such pieces are kept ready for a reader.
const FETCH: u64 = 512 * 1024;
const PIECES_AHEAD: usize = 2;

/// What a spiller has to do next.
#[derive(Debug)]
pub struct SpillWork {
    /// Changes whenever the range on disk is given up. The files of an earlier generation are garbage.
    pub generation: u64,
    /// The offsets that have to stay on disk.
    pub on_disk: Range<u64>,
    /// The bytes to append to them.
    pub write: Option<Chunk>,
    /// The ranges that readers wait for, or will need soon, each with the name of its reader.
    pub reads: Vec<(u64, Range<u64>)>,
}

#[derive(Default)]
pub(crate) struct Holds {
    by_id: BTreeMap<u64, Held>,
    next_id: u64,
    on_disk: Range<u64>,
    generation: u64,
    /// The first offset that must stay in memory, if any.
    floor: Option<u64>,
}

struct Held {
    at: u64,
    /// `None` unless it is spillable.
    fetch: Option<Fetch>,
}

/// What has been read from disk for one hold.
#[derive(Default)]
struct Fetch {
    /// The offset after `pieces`, while the reader is before the start of memory.
    next: Option<u64>,
    pieces: VecDeque<Bytes>,
    waiter: Option<Arc<dyn Reached>>,
}

impl Fetch {
    fn start(&self) -> Option<u64> {
        Some(self.next? - self.pieces.iter().map(|piece| piece.len() as u64).sum::<u64>())
    }
}

impl Holds {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    #[inline]
    pub fn floor(&self) -> ReplOffset {
        ReplOffset(self.floor.unwrap_or(u64::MAX))
    }

    pub fn on_disk(&self) -> Range<u64> {
        self.on_disk.clone()
    }

    /// The first offset that can be read, given the start of memory.
    pub fn first(&self, memory: ReplOffset) -> ReplOffset {
        if self.on_disk.is_empty() { memory } else { memory.min(ReplOffset(self.on_disk.start)) }
    }

    pub fn add(&mut self, at: ReplOffset, is_spillable: bool, memory: ReplOffset) -> u64 {
        self.next_id += 1;
        self.by_id.insert(self.next_id, Held { at: at.0, fetch: is_spillable.then(Fetch::default) });
        self.refresh(memory);
        self.next_id
    }

    pub fn advance(&mut self, id: u64, to: ReplOffset, memory: ReplOffset) -> bool {
        let is_valid = self.by_id.get_mut(&id).map(|held| held.at = held.at.max(to.0)).is_some();
        self.refresh(memory);
        is_valid
    }

    pub fn remove(&mut self, id: u64, memory: ReplOffset) {
        self.by_id.remove(&id);
        self.refresh(memory);
    }

    /// Voids all holds.
    pub fn clear(&mut self) {
        *self = Holds { next_id: self.next_id, generation: self.generation + 1, ..Holds::default() };
    }

    fn oldest_spillable(&self) -> Option<u64> {
        self.by_id.values().filter(|held| held.fetch.is_some()).map(|held| held.at).min()
    }

    fn refresh(&mut self, memory: ReplOffset) {
        let (mut spillable, mut pinned) = (None, None);
        for held in self.by_id.values() {
            let oldest: &mut Option<u64> = if held.fetch.is_some() { &mut spillable } else { &mut pinned };
            *oldest = Some(oldest.map_or(held.at, |at| at.min(held.at)));
        }
        match spillable {
            _ if self.on_disk.is_empty() => {}
            Some(at) if self.on_disk.contains(&at) => self.on_disk.start = self.on_disk.start.max(at.min(memory.0)),
            _ => (self.on_disk, self.generation) = (0..0, self.generation + 1),
        }
        self.floor = spillable.map(|at| at.max(self.on_disk.end)).into_iter().chain(pinned).min();
    }

    /// Reads before the start of memory. If the bytes are not ready, `waiter` is called when they are.
    pub fn fetched(
        &mut self,
        id: u64,
        from: u64,
        max: usize,
        waiter: &Arc<dyn Reached>,
    ) -> Option<Result<Chunk, ReadError>> {
        let fetch = self.by_id.get_mut(&id)?.fetch.as_mut()?;
        if !self.on_disk.contains(&from) {
            return None;
        }
        if fetch.start() != Some(from) {
            *fetch = Fetch { next: Some(from), ..Fetch::default() };
        }
        let Some(front) = fetch.pieces.front_mut() else {
            fetch.waiter = Some(waiter.clone());
            return Some(Err(ReadError::OnDisk));
        };
        let piece = front.split_to(max.min(front.len()));
        if front.is_empty() {
            fetch.pieces.pop_front();
        }
        let (start, end) = (ReplOffset(from), ReplOffset(from + piece.len() as u64));
        Some(Ok(Chunk { start, end, pieces: [piece].into_iter().collect() }))
    }

    /// The reader has reached memory.
    pub fn stop_fetching(&mut self, id: u64) {
        if let Some(fetch) = self.by_id.get_mut(&id).and_then(|held| held.fetch.as_mut()) {
            *fetch = Fetch::default();
        }
    }

    /// The work without its write, and the offsets to write. The newest `keep` bytes are never written. Writing starts when a
    /// spillable hold is `slack` bytes before them, and stops at half of that, so that a reader can leave the disk behind.
    pub fn work(&self, end: u64, keep: u64, slack: u64) -> (SpillWork, Range<u64>) {
        let until = end.saturating_sub(keep);
        let unwritten = match self.oldest_spillable() {
            Some(at) if !self.on_disk.is_empty() && at + slack / 2 < until => self.on_disk.end..until,
            _ if !self.on_disk.is_empty() => 0..0,
            Some(at) if at + slack < until => at..until,
            _ => 0..0,
        };
        let wanted = |(id, held): (&u64, &Held)| {
            let next = held.fetch.as_ref().filter(|it| it.pieces.len() < PIECES_AHEAD)?.next?;
            self.on_disk.contains(&next).then(|| (*id, next..self.on_disk.end.min(next + FETCH)))
        };
        let reads = self.by_id.iter().filter_map(wanted).collect();
        (SpillWork { generation: self.generation, on_disk: self.on_disk(), write: None, reads }, unwritten)
    }

    pub fn written(&mut self, generation: u64, range: Range<u64>, memory: ReplOffset) {
        if generation != self.generation {
            return;
        }
        if self.on_disk.is_empty() {
            self.on_disk = range;
        } else {
            self.on_disk.end = range.end;
        }
        self.refresh(memory);
    }

    /// Returns the waiter to call.
    pub fn deliver(&mut self, id: u64, from: u64, bytes: Bytes) -> Option<Arc<dyn Reached>> {
        let fetch = self.by_id.get_mut(&id)?.fetch.as_mut().filter(|fetch| fetch.next == Some(from))?;
        fetch.next = Some(from + bytes.len() as u64);
        fetch.pieces.push_back(bytes);
        fetch.waiter.take()
    }

    /// Gives up the range on disk, and voids the holds that depend on it. Returns the waiters to call.
    pub fn lose_disk(&mut self, memory: ReplOffset) -> Vec<Arc<dyn Reached>> {
        let waiters = self.by_id.values_mut().filter_map(|held| held.fetch.as_mut()?.waiter.take()).collect();
        self.by_id.retain(|_, held| held.at >= memory.0);
        (self.on_disk, self.generation) = (0..0, self.generation + 1);
        self.refresh(memory);
        waiters
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Memory starts before every hold, as it does inside a large value or behind an ordinary hold.
    const MEMORY: ReplOffset = ReplOffset(0);

    /// Writes ten bytes, and calls `meanwhile` before that is reported.
    fn spill(holds: &mut Holds, meanwhile: impl FnOnce(&mut Holds)) {
        let (work, unwritten) = holds.work(1000, 100, 100);
        meanwhile(holds);
        holds.written(work.generation, unwritten.start..unwritten.start + 10, MEMORY);
    }

    #[test]
    fn spilling_starts_at_the_oldest_spillable_hold() {
        let mut holds = Holds::default();
        holds.add(ReplOffset(50), true, MEMORY);
        (0..2).for_each(|_| spill(&mut holds, |_| ()));
        assert_eq!((holds.on_disk(), holds.floor(), holds.first(MEMORY)), (50..70, ReplOffset(70), MEMORY));
    }

    #[test]
    fn a_hold_before_the_range_on_disk_restarts_spilling() {
        for is_during_write in [true, false] {
            let mut holds = Holds::default();
            let add = |holds: &mut Holds| _ = holds.add(ReplOffset(20), true, MEMORY);
            holds.add(ReplOffset(50), true, MEMORY);
            if is_during_write {
                spill(&mut holds, add);
            } else {
                spill(&mut holds, |_| ());
                add(&mut holds);
            }
            assert_eq!((holds.on_disk(), holds.floor()), (0..0, ReplOffset(20)));
            spill(&mut holds, |_| ());
            assert_eq!(holds.on_disk(), 20..30);
        }
    }
}

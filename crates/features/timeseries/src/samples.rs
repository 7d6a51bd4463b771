//! The samples of a series: a sorted sequence of chunks, whose clones share them.
//!
//! ```text
//!   closed ─► runs of chunks ─► [10 … 70] [80 … 150] [160 … 230]          tail ─► [240 … 260]
//! ```
//!
//! Invariants:
//! 1. The time ranges of the chunks ascend and do not overlap.
//! 2. There are closed chunks only if there is a tail, and `closed` is `None` rather than empty.
//! 3. The division into chunks depends only on the sequence of changes, and files preserve it. So it is the same on every replica.
//!
//! A clone is O(1). The first append after it copies the tail; a change of a closed chunk copies one run and the list of runs.

use std::ops::RangeInclusive;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::runs::{Keyed, Runs};

use crate::chunk::{Chunk, Encoding};
use crate::sample::{MAX_TIME, Sample};
use crate::scan::{Batches, Direction, Scan};

#[derive(Clone, Debug)]
struct Closed(Arc<Chunk>);

impl Keyed for Closed {
    type Key = u64;

    fn key(&self) -> u64 {
        self.0.first().time
    }

    fn shared_bytes(&self) -> usize {
        self.0.memory()
    }
}

type ClosedChunks = Runs<Closed, 64>;

#[derive(Clone, Debug, Default)]
pub struct Samples {
    closed: Option<Arc<ClosedChunks>>,
    tail: Option<Arc<Chunk>>,
    count: usize,
}

impl Samples {
    pub fn count(&self) -> usize {
        self.count
    }

    pub fn chunk_count(&self) -> usize {
        self.closed.as_ref().map_or(0, |closed| closed.len()) + usize::from(self.tail.is_some())
    }

    #[inline]
    pub fn last(&self) -> Option<Sample> {
        self.tail.as_ref().map(|tail| tail.last())
    }

    pub fn memory(&self) -> usize {
        let closed = self.closed.as_ref().map_or(0, |closed| arc_size(size_of::<ClosedChunks>()) + closed.memory());
        closed + self.tail.as_ref().map_or(0, |tail| tail.memory())
    }

    /// The chunks whose time range overlaps `times`.
    pub fn chunks(&self, times: RangeInclusive<u64>) -> impl DoubleEndedIterator<Item = &Chunk> {
        let (from, to) = times.into_inner();
        let closed = self
            .closed
            .iter()
            .flat_map(move |closed| closed.range(closed.at_or_before(from).map_or(from, Closed::key)..=to));
        let all = closed.map(|closed| &*closed.0).chain(self.tail.as_deref());
        all.filter(move |chunk| from <= to && chunk.first().time <= to && from <= chunk.last().time)
    }

    /// The samples of a time range, chunk by chunk.
    pub fn batches(&self, times: RangeInclusive<u64>, direction: Direction) -> impl Batches {
        let mut chunks = self.chunks(times.clone());
        move |batch: &mut Vec<Sample>| {
            let chunk = if direction == Direction::Forward { chunks.next() } else { chunks.next_back() };
            chunk.inspect(|chunk| chunk.read(&times, batch));
            if direction == Direction::Reverse {
                batch.reverse();
            }
            chunk.is_some()
        }
    }

    pub fn scan(&self, times: RangeInclusive<u64>, direction: Direction) -> impl Iterator<Item = Sample> {
        Scan::new(self.batches(times, direction))
    }

    pub fn get(&self, time: u64) -> Option<f64> {
        self.scan(time..=time, Direction::Forward).next().map(|sample| sample.value)
    }

    /// Stores a sample, in place of any with its timestamp. `encoding` and `size` apply if it begins a chunk.
    #[inline]
    pub fn put(&mut self, sample: Sample, encoding: Encoding, size: u32) {
        match &mut self.tail {
            Some(tail) if sample.time <= tail.last().time => {
                if sample.time < tail.last().time || !Arc::make_mut(tail).replace_last(sample.value) {
                    self.insert(sample);
                }
            }
            tail => {
                if tail.as_mut().is_some_and(|tail| Arc::make_mut(tail).push(sample)) {
                    self.count += 1;
                } else {
                    self.push_chunk(Chunk::new(encoding, size, sample));
                }
            }
        }
    }

    /// Appends a chunk of later samples.
    pub fn push_chunk(&mut self, chunk: Chunk) {
        self.count += chunk.count();
        if let Some(full) = self.tail.replace(Arc::new(chunk)) {
            Arc::make_mut(self.closed.get_or_insert_default()).insert(Closed(full));
        }
    }

    /// Removes the samples of a time range, and returns their number.
    pub fn remove(&mut self, times: RangeInclusive<u64>) -> usize {
        let before = self.count;
        let is_inside = |sample: Sample| times.contains(&sample.time);
        let affected = self.chunks(times.clone()).map(|chunk| (chunk.first(), chunk.last()));
        for (first, last) in affected.collect::<Vec<_>>() {
            if is_inside(first) && is_inside(last) {
                self.replace(first.time, Vec::new());
            } else if self
                .scan(first.time.max(*times.start())..=last.time.min(*times.end()), Direction::Forward)
                .next()
                .is_some()
            {
                self.rewrite(first.time, |samples| samples.retain(|sample| !is_inside(*sample)));
            }
        }
        before - self.count
    }

    /// Frees the closed chunks that end before a time.
    #[inline]
    pub fn trim(&mut self, time: u64) {
        while let Some(oldest) = self.closed.as_ref().and_then(|closed| closed.first())
            && oldest.0.last().time < time
        {
            self.replace(oldest.key(), Vec::new());
        }
    }

    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        let relocate = |chunk: &mut Arc<Chunk>, defrag: &mut Defrag<'_>| {
            if let Some(chunk) = defrag.arc(chunk) {
                chunk.defrag(defrag);
            }
        };
        defrag.once(|defrag| {
            self.tail.iter_mut().for_each(|tail| relocate(tail, defrag));
            if let Some(closed) = &mut self.closed {
                defrag.arc(closed);
            }
        });
        if let Some(closed) = self.closed.as_mut().and_then(Arc::get_mut) {
            closed.defrag(defrag, |closed, defrag| relocate(&mut closed.0, defrag));
        }
    }

    /// Stores a sample that is not later than the last.
    #[cold]
    fn insert(&mut self, sample: Sample) {
        self.rewrite(sample.time, |samples| match samples.binary_search_by_key(&sample.time, |old| old.time) {
            Ok(at) => samples[at] = sample,
            Err(at) => samples.insert(at, sample),
        });
    }

    /// Edits the samples of the first chunk that ends at or after a time.
    fn rewrite(&mut self, time: u64, edit: impl FnOnce(&mut Vec<Sample>)) {
        let Some(chunk) = self.chunks(time..=MAX_TIME).next() else { return };
        let (mut samples, mut chunks) = (Vec::with_capacity(chunk.count() + 1), Vec::new());
        chunk.read(&(0..=MAX_TIME), &mut samples);
        edit(&mut samples);
        // A gap can take more bits than the samples that were in it. Two halves could then take twice the memory.
        let store = if samples.len() < chunk.count() { Chunk::fill } else { Chunk::pack };
        store(chunk.encoding(), chunk.size(), &samples, &mut chunks);
        self.replace(chunk.first().time, chunks);
    }

    /// Replaces the chunk that begins at a time.
    fn replace(&mut self, time: u64, chunks: Vec<Chunk>) {
        if let Some(old) = self.tail.take_if(|tail| tail.first().time == time) {
            self.count -= old.count();
            chunks.into_iter().for_each(|chunk| self.push_chunk(chunk));
        } else if let Some(closed) = self.closed.as_mut().map(Arc::make_mut) {
            self.count -= closed.remove(time).map_or(0, |old| old.0.count());
            for chunk in chunks {
                self.count += chunk.count();
                closed.insert(Closed(Arc::new(chunk)));
            }
        }
        if self.tail.is_none()
            && let Some(closed) = self.closed.as_mut().map(Arc::make_mut)
            && let Some(last) = closed.last().map(Closed::key)
        {
            self.tail = closed.remove(last).map(|last| last.0);
        }
        self.closed.take_if(|closed| closed.is_empty());
    }
}

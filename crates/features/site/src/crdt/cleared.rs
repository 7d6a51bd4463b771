//! The key tombstone: one entry in the root that cancels the writes to all elements of a key.
//!
//! ```text
//!   key tombstone {A: 7}     f: A5            cancelled, and needs no cell
//!                            g: A5, B6        B6 survives
//!                            h: A9            survives
//!                            n: A5, run of A  the run needs a tombstone of its own
//! ```
//!
//! It means the same as a cancelled copy of each write that it covers. A node therefore adds a dot only if each write
//! of that writer to the key, up to that dot, has reached the node or is cancelled already.
//!
//! It does not cover increments and attributes: a stamp cannot say how much of a run a delete has seen.

use smallvec::SmallVec;

use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::register::Write;
use crate::crdt::{Cell, Dot};

/// For each writer, the latest write that is cancelled with all before it. Sorted by writer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cleared(SmallVec<Dot, 1>);

impl Cleared {
    /// Whether it cancels nothing.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The latest cancelled write of each writer.
    pub fn dots(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().copied()
    }

    fn find(&self, dot: Dot) -> Result<usize, usize> {
        self.0.binary_search_by_key(&dot.writer, |latest| latest.writer)
    }

    /// Whether it cancels this write.
    pub fn covers(&self, dot: Dot) -> bool {
        self.find(dot).is_ok_and(|at| dot <= self.0[at])
    }

    /// Whether it cancels all that the other does.
    pub fn includes(&self, other: &Cleared) -> bool {
        other.dots().all(|dot| self.covers(dot))
    }

    /// Cancels a write, and the earlier ones of its writer.
    pub fn add(&mut self, dot: Dot) {
        match self.find(dot) {
            Ok(at) => self.0[at] = self.0[at].max(dot),
            Err(at) => self.0.insert(at, dot),
        }
    }

    /// Adds what the other cancels.
    pub fn merge(&mut self, other: &Cleared) {
        other.dots().for_each(|dot| self.add(dot));
    }

    /// Whether a cell has a write that this cancels, and that is live or has only expired.
    pub fn changes(&self, cell: &Cell) -> bool {
        cell.writes.all().iter().any(|write| !write.is_final && self.covers(write.dot))
    }

    /// Whether it cancels every entry of a cell, which then need not be stored.
    pub fn replaces(&self, cell: &Cell) -> bool {
        !self.is_empty() && cell.only_writes().is_some_and(|mut dots| dots.all(|dot| self.covers(dot)))
    }

    /// Adds the cancelled writes that it stands for to a cell that is about to be merged with `known`.
    pub fn apply(&self, cell: &mut Cell, known: &Cell) {
        if self.is_empty() {
            return;
        }
        cell.writes.cancel_if(|write| self.covers(write.dot));
        for Write { dot, .. } in known.writes.all().iter().filter(|write| self.covers(write.dot)) {
            cell.writes.merge_write(&Write { dot: *dot, is_cancelled: true, is_final: true, content: Vec::new() });
        }
        cell.drop_unused_mark();
    }
}

impl Codec for Cleared {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.len().encode(out);
        self.dots().for_each(|dot| dot.encode(out));
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let dots = (0..usize::decode(input)?).map(|_| Dot::decode(input)).collect::<Result<SmallVec<_, _>, _>>()?;
        require(dots.is_sorted_by(|one: &Dot, next| one.writer < next.writer))?;
        Ok(Cleared(dots))
    }
}

impl Cell {
    /// Its writes, live or not, if it has no other entries.
    pub fn only_writes(&self) -> Option<impl Iterator<Item = Dot>> {
        (self.counter.is_empty() && !self.has_attributes()).then(|| self.writes.all().iter().map(|write| write.dot))
    }
}

//! What a cell can have beside its value: the deadline of a hash field, and the acknowledgements of a stream entry.
//!
//! | Command | States about the deadline |
//! |---|---|
//! | `HEXPIRE`, `HSETEX`, `HPERSIST` | a time, or "none". It cancels the statements that it has seen |
//! | `HSET` | "none". That takes no entry: a write states it until `stated` has an entry of its writer that is at least as new |
//! | `HINCRBY`, `HSETEX KEEPTTL` | nothing. It notes it in `kept`, so that what survives a delete still expires |
//!
//! The longest live statement applies, and without one the longest live entry of `kept`. What was stated for a value
//! that a later write has beaten does not count: see `Cell::yield_to`.

use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::register::{Content, Register, Write};
use crate::crdt::{Cell, Dot, Kind, Stamp};

/// In milliseconds of Unix time; `None` is "never".
type Deadline = Option<i64>;

impl Content for Deadline {
    fn discard(&mut self) {
        *self = None;
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Attributes {
    pub stated: Register<Deadline>,
    pub kept: Register<Deadline>,
    /// Sorted. Each names a write of a group's cell, and says whether the acknowledgement is cancelled.
    acks: Vec<(Dot, bool)>,
}

/// Whether a statement takes the place of the one that a write implies.
fn replaces(statement: &Write<Deadline>, write: &Write<Vec<u8>>) -> bool {
    statement.dot.writer == write.dot.writer && statement.dot.born >= write.dot.born
}

/// A cancelled statement is needed for as long as it replaces that of a live write.
fn is_garbage(statement: &Write<Deadline>, writes: &Register<Vec<u8>>) -> bool {
    statement.is_cancelled && !writes.live().any(|write| replaces(statement, write))
}

impl Attributes {
    fn has_deadlines(&self) -> bool {
        !self.stated.all().is_empty() || !self.kept.all().is_empty()
    }

    pub fn is_empty(&self) -> bool {
        !self.has_deadlines() && self.acks.is_empty()
    }

    pub fn fits(&self, kind: Kind) -> bool {
        (kind == Kind::Hash || !self.has_deadlines()) && (kind == Kind::Stream || self.acks.is_empty())
    }

    pub fn cancel(&mut self) {
        self.stated.cancel_if(|_| true);
        self.kept.cancel_if(|_| true);
        self.acks.iter_mut().for_each(|(_, is_cancelled)| *is_cancelled = true);
    }

    pub fn deadlines(&mut self) -> [&mut Register<Deadline>; 2] {
        [&mut self.stated, &mut self.kept]
    }

    pub fn merge(&mut self, other: &Attributes) {
        self.stated.merge(&other.stated);
        self.kept.merge(&other.kept);
        self.merge_acks(&other.acks);
    }

    fn merge_acks(&mut self, acks: &[(Dot, bool)]) {
        self.acks.extend_from_slice(acks);
        self.acks.sort_by_key(|(group, is_cancelled)| (*group, !is_cancelled));
        self.acks.dedup_by_key(|(group, _)| *group);
    }

    pub fn has_cancelled(&self, writes: &Register<Vec<u8>>) -> bool {
        self.stated.all().iter().any(|statement| is_garbage(statement, writes))
            || self.kept.all().iter().any(|write| write.is_cancelled)
            || self.acks.iter().any(|(_, is_cancelled)| *is_cancelled)
    }

    pub fn collect(&mut self, writes: &Register<Vec<u8>>) {
        self.stated.retain(|statement| !is_garbage(statement, writes));
        self.kept.retain(|write| !write.is_cancelled);
        self.acks.retain(|(_, is_cancelled)| !is_cancelled);
    }
}

impl Codec for Attributes {
    fn encode(&self, out: &mut Vec<u8>) {
        self.stated.encode(out, |write, out| write.content.encode(out));
        self.kept.encode(out, |write, out| write.content.encode(out));
        self.acks.encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let deadline = |is_cancelled: bool, input: &mut &[u8]| {
            let deadline = Deadline::decode(input)?;
            require(deadline.is_none_or(|at| at >= 0 && !is_cancelled)).map(|()| deadline)
        };
        let (stated, kept) = (Register::decode(input, deadline)?, Register::decode(input, deadline)?);
        let attributes = Attributes { stated, kept, acks: Codec::decode(input)? };
        require(!attributes.is_empty() && attributes.acks.is_sorted_by(|one, next| one.0 < next.0))?;
        Ok(attributes)
    }
}

impl Cell {
    /// Whether it has entries about a deadline or an acknowledgement.
    pub fn has_attributes(&self) -> bool {
        self.attributes.is_some()
    }

    /// When the field expires, in milliseconds of Unix time.
    pub fn deadline(&self) -> Option<i64> {
        let Attributes { stated, kept, .. } = self.attributes.as_deref().filter(|_| self.is_live())?;
        if self.writes.live().any(|write| !stated.all().iter().any(|statement| replaces(statement, write))) {
            return None;
        }
        let longest = |of: &Register<Deadline>| of.live().map(|it| it.content).max_by_key(|at| (at.is_none(), *at));
        longest(stated).or_else(|| longest(kept))?
    }

    /// The deadline of a live field is set or removed.
    pub fn set_deadline(&mut self, dot: Dot, deadline: Option<i64>) {
        let Attributes { stated, kept, .. } = &mut **self.attributes.get_or_insert_default();
        for write in self.writes.live() {
            stated.merge_write(&Write { dot: write.dot, is_cancelled: true, is_final: true, content: None });
        }
        stated.write(dot, deadline.map(|at| at.max(0)));
        kept.cancel_if(|_| true);
    }

    /// Cancels all entries, and adds a write that keeps a deadline without stating it.
    pub fn write_keeping(&mut self, dot: Dot, value: Vec<u8>, deadline: i64) {
        self.write(dot, value);
        let Attributes { stated, kept, .. } = &mut **self.attributes.get_or_insert_default();
        stated.merge_write(&Write { dot, is_cancelled: true, is_final: true, content: None });
        kept.write(dot, Some(deadline.max(0)));
    }

    /// If `other` has a later value with a stated deadline, cancels the writes and statements that it has not seen.
    pub(super) fn yield_to(&mut self, other: &Cell) {
        let Some(theirs) = other.attributes.as_deref().filter(|it| it.stated.live().next().is_some()) else { return };
        let Some(winner) = other.writes.live().map(|write| write.dot).max() else { return };
        let is_earlier =
            self.live_dots().all(|dot| dot < winner) && !self.counter.may_be_after(winner.born.millis(), Stamp::END);
        if is_earlier && !self.writes.knows(winner) {
            self.writes.cancel_unknown(&other.writes, &|_| true);
            self.attributes.iter_mut().for_each(|mine| mine.stated.cancel_unknown(&theirs.stated, &|_| true));
        }
    }

    /// Notes the present deadline for an increment.
    pub(crate) fn keep_deadline(&mut self, dot: Dot) {
        if let Some(at) = self.deadline() {
            self.attributes.get_or_insert_default().kept.write(dot, Some(at));
        }
    }

    /// The groups that have acknowledged the entry, each as a write of the group's cell.
    pub fn acks(&self) -> impl Iterator<Item = Dot> {
        let all = self.attributes.iter().flat_map(|attributes| &attributes.acks);
        all.filter(|(_, is_cancelled)| !is_cancelled).map(|(group, _)| *group)
    }

    pub(crate) fn add_ack(&mut self, group: Dot) {
        self.attributes.get_or_insert_default().merge_acks(&[(group, false)]);
    }

    /// Cancels the acknowledgements of groups that no longer exist.
    pub fn retain_acks(&mut self, exists: impl Fn(Dot) -> bool) {
        let all = self.attributes.iter_mut().flat_map(|attributes| &mut attributes.acks);
        all.for_each(|(group, is_cancelled)| *is_cancelled |= !exists(*group));
    }
}

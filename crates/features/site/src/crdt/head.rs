//! The type and the deadline of a key.
//!
//! The head is written when a key is created or overwritten and when its deadline changes, and is cancelled when the key is
//! deleted. Of its live writes, the latest creation gives the type and the longest deadline applies. With none live, the latest
//! cancelled write gives both: elements and increments that survive a delete keep them.
//!
//! A command that creates a key only because it is missing, such as `HSET` or `INCR`, states no deadline. Its write does not count
//! among the deadlines. Nor do the deadlines of a string that a later `SET` has beaten: see [`Root::reconcile`].
//!
//! If such a command creates a key again after a delete, the head also gets a *deletion mark*: a cancelled write of no
//! writer, with the stamp of the deleted creation. A merge cancels what was stated for a key of that age. The mark is an
//! ordinary write to a site that does not know this rule, which passes it on and receives the outcome.

use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::register::{Content, Register, Write};
use crate::crdt::{Cancelled, Cell, Cleared, Dot, Stamp, Writer, codec};

/// Begins a root that has a key tombstone. Any other begins with its number of writes, and as a number this exceeds
/// that of all writers.
pub(super) const WITH_CLEARED: &[u8] = b"\x80\x80\x80\x80\x20";

/// The types that can be merged. The number is the first byte of an element's name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// A string, counter, bitmap or HyperLogLog.
    String = 0,
    /// A hash.
    Hash = 1,
    /// A set.
    Set = 2,
    /// A sorted set or geospatial index.
    SortedSet = 3,
    /// A list.
    List = 4,
    /// A JSON document. The element with the empty name holds the whole value, and the others are edits of it.
    Whole = 5,
    /// A stream. See [`crate::crdt::stream`].
    Stream = 6,
}

impl Kind {
    fn of_byte(byte: u8) -> Option<Kind> {
        [Kind::String, Kind::Hash, Kind::Set, Kind::SortedSet, Kind::List, Kind::Whole, Kind::Stream]
            .get(usize::from(byte))
            .copied()
    }

    /// The name of the cell of a field, a member or a list position.
    pub fn cell_name(self, element: &[u8]) -> Vec<u8> {
        [&[self as u8], element].concat()
    }

    /// The inverse of [`Kind::cell_name`].
    pub fn split_name(name: &[u8]) -> Option<(Kind, &[u8])> {
        let (kind, element) = name.split_first()?;
        Kind::of_byte(*kind).filter(|kind| *kind != Kind::String).map(|kind| (kind, element))
    }
}

impl Codec for Kind {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        Kind::of_byte(u8::decode(input)?).ok_or(Malformed)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct KeyInfo {
    pub kind: Kind,
    /// When the key was created, if that was before this write. The stamp of the write itself means that it states no deadline.
    pub created: Option<Stamp>,
    /// In milliseconds of Unix time.
    pub deadline: Option<i64>,
}

codec!(KeyInfo { kind, created, deadline });

impl Content for KeyInfo {
    fn discard(&mut self) {}
}

impl Write<KeyInfo> {
    pub(super) fn created(&self) -> Stamp {
        self.content.created.unwrap_or(self.dot.born)
    }

    pub(super) fn states_deadline(&self) -> bool {
        self.content.deadline.is_some() || self.content.created != Some(self.dot.born)
    }
}

/// The type and the deadline of a key.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Head(pub(crate) Register<KeyInfo>);

impl Head {
    /// The write that gives the type.
    #[inline]
    pub(super) fn leader(&self) -> Option<&Write<KeyInfo>> {
        if let [only] = self.0.all() { Some(only) } else { self.leader_of_several() }
    }

    fn leader_of_several(&self) -> Option<&Write<KeyInfo>> {
        let latest = || self.0.all().iter().max_by_key(|write| write.dot);
        self.0.live().max_by_key(|write| (write.created(), write.dot)).or_else(latest)
    }

    /// The type; `None` if the head was never written.
    pub fn kind(&self) -> Option<Kind> {
        self.leader().map(|write| write.content.kind)
    }

    /// When the key expires, in milliseconds of Unix time.
    pub fn deadline(&self) -> Option<i64> {
        if let [only] = self.0.all() {
            return only.content.deadline;
        }
        let leader = self.leader()?.content;
        let rivals = self.0.live().filter(|write| write.content.kind == leader.kind && write.states_deadline());
        rivals.map(|write| write.content.deadline).max_by_key(|at| (at.is_none(), *at)).unwrap_or(leader.deadline)
    }

    /// When the oldest part of the key was created.
    pub fn created(&self) -> Stamp {
        self.0.live().chain(self.leader()).map(Write::created).min().unwrap_or_default()
    }

    /// Whether it has a live write.
    pub fn is_live(&self) -> bool {
        self.0.live().next().is_some()
    }

    /// The live writes that state a deadline, and the earlier writes since the creation of their key.
    pub(crate) fn deadline_history(&self) -> impl Iterator<Item = Dot> {
        let stating = || self.0.live().filter(|write| write.states_deadline());
        // No elements precede a deletion mark.
        let dots = self.0.all().iter().map(|write| write.dot).filter(|dot| dot.writer != Writer::NONE);
        dots.filter(move |dot| stating().any(|write| (write.created()..=write.dot.born).contains(&dot.born)))
    }

    /// The key is created or overwritten.
    pub fn create(&mut self, dot: Dot, kind: Kind, deadline: Option<i64>) {
        self.0.write(dot, KeyInfo { kind, created: None, deadline });
    }

    /// The key is created by a command that states no deadline.
    pub fn create_implicitly(&mut self, dot: Dot, kind: Kind) {
        self.0.write(dot, KeyInfo { kind, created: Some(dot.born), deadline: None });
    }

    /// The same if every earlier key of this head was deleted, so that no site can extend it any more.
    pub fn create_again(&mut self, dot: Dot, kind: Kind) {
        if let Some(born) = self.0.all().iter().map(Write::created).max().filter(|born| *born < dot.born) {
            self.create_implicitly(Dot { born, writer: Writer::NONE }, kind);
        }
        self.create_implicitly(dot, kind);
    }

    /// A key that was created again gets no deadline of the deleted one. Without such a key, survivors keep theirs.
    fn cancel_deleted(&mut self) {
        let Some(mark) = self.0.all().first().map(|write| write.dot).filter(|dot| dot.writer == Writer::NONE) else {
            return;
        };
        if self.0.live().any(|write| write.created() > mark.born) {
            self.0.cancel_if(|write| write.created() <= mark.born);
        }
    }

    /// The deadline of an existing key is set or removed.
    pub fn set_deadline(&mut self, dot: Dot, deadline: Option<i64>) {
        if let Some(leader) = self.leader() {
            // It replaces the deadlines of all parts of a collection, so it extends the oldest too.
            let created = if leader.content.kind == Kind::String { leader.created() } else { self.created() };
            let created = Some(created).filter(|created| *created != dot.born);
            self.0.write(dot, KeyInfo { kind: leader.content.kind, created, deadline });
        }
    }

    /// The key is deleted. Surviving elements get the deadline of the latest write, so that is stated again if the
    /// latest is a concurrent creation without one.
    pub(crate) fn delete(&mut self, dot: Dot) {
        let pending = self.deadline().filter(|at| *at > dot.born.millis() && self.kind() != Some(Kind::String));
        let latest = || self.0.all().iter().max_by_key(|write| write.dot);
        if pending.is_some() && latest().is_some_and(|write| !write.states_deadline()) {
            self.set_deadline(dot, pending);
        }
        self.cancel();
    }

    /// Cancels all writes.
    pub fn cancel(&mut self) {
        self.0.cancel_if(|_| true);
    }
}

/// What every key has, and what travels with every change of it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Root {
    /// Its type and deadline.
    pub head: Head,
    /// Its value, as long as it is a string.
    pub string: Cell,
    /// Its key tombstone. A message leaves it out once the receiver has it.
    pub cleared: Cleared,
}

impl Root {
    /// Adds what the other root knows.
    pub fn merge(&mut self, other: &Root) {
        self.head.0.merge(&other.head.0);
        self.string.merge(&other.string);
        self.cleared.merge(&other.cleared);
    }

    /// Merges, and cancels what belongs to a deleted key, or to a type or a string that has lost. See also [`Cell::reconcile`].
    pub fn reconcile(&mut self, other: &Root, now_ms: i64) {
        self.head.0.merge(&other.head.0);
        self.string.reconcile(&other.string, &self.head, now_ms);
        self.cleared.merge(&other.cleared);
        self.head.cancel_deleted();
        self.cancel_other_kinds();
        self.cancel_other_deadlines();
    }

    /// A string gets no deadline that was stated for an earlier one. That is cancelled too, or it could return without
    /// its own.
    fn cancel_other_deadlines(&mut self) {
        let stating = || self.head.0.live().filter(|write| write.states_deadline());
        let Some(created) = stating().map(|write| write.created()).max() else { return };
        let has_rival = stating().any(|write| write.created() < created);
        if has_rival && stating().any(|it| it.content.deadline.is_some()) && self.string.descends_from(created) {
            self.head.0.cancel_if(|write| write.created() < created);
            self.string.writes.cancel_if(|write| write.dot.born < created);
            self.string.drop_unused_mark();
        }
    }

    fn cancel_other_kinds(&mut self) {
        let kind = self.head.kind();
        self.head.0.cancel_if(|write| Some(write.content.kind) != kind);
        if kind != Some(Kind::String) {
            self.string.cancel();
        }
    }

    /// See [`Cell::cancel_unknown`].
    pub fn cancel_unknown(&mut self, known: &Root, seen: &dyn Fn(Dot) -> bool) {
        self.head.0.cancel_unknown(&known.head.0, seen);
        self.string.cancel_unknown(&known.string, seen);
    }

    /// Its cancelled entries.
    pub fn cancelled(&self) -> impl Iterator<Item = Cancelled> {
        self.head.0.cancelled().chain(self.string.cancelled()).chain(self.cleared.dots().map(Cancelled::Write))
    }

    /// Whether it has cancelled entries.
    pub fn has_cancelled(&self) -> bool {
        self.head.0.all().iter().any(|write| write.is_cancelled)
            || self.string.has_cancelled()
            || !self.cleared.is_empty()
    }

    /// Drops the cancelled entries, except one that gives the type and the deadline.
    pub fn collect(&mut self) {
        let leader = self.head.leader().map(|write| write.dot);
        self.head.0.retain(|write| !write.is_cancelled || Some(write.dot) == leader);
        self.string.collect();
        self.cleared = Cleared::default();
    }

    /// The stamp of its latest write.
    pub fn latest(&self) -> Stamp {
        self.head.0.all().iter().map(|write| write.dot.born).fold(self.string.latest(), Stamp::max)
    }

    pub(crate) fn encode_with(&self, out: &mut Vec<u8>, has_values: bool) {
        if !self.cleared.is_empty() {
            out.extend_from_slice(WITH_CLEARED);
            self.cleared.encode(out);
        }
        self.head.0.encode(out, |write, out| write.content.encode(out));
        self.string.encode_with(out, has_values);
    }
}

impl Codec for Root {
    fn encode(&self, out: &mut Vec<u8>) {
        self.encode_with(out, true);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let mut cleared = Cleared::default();
        if let Some(rest) = input.strip_prefix(WITH_CLEARED) {
            *input = rest;
            cleared = Cleared::decode(input)?;
        }
        let head = Head(Register::decode(input, |_, input| KeyInfo::decode(input))?);
        require(head.0.expired().next().is_none())?;
        Ok(Root { head, string: Cell::decode(input)?, cleared })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_mark_is_no_write_whose_elements_could_be_late() {
        let (dot, mut root) = (|born, writer| Dot { born: Stamp(born), writer: Writer(writer) }, Root::default());
        root.head.create_implicitly(dot(1, 1), Kind::Hash);
        let mut extended = root.clone();
        extended.head.set_deadline(dot(2, 2), Some(50));
        root.head.create_again(dot(3, 1), Kind::Hash);
        root.head.cancel();
        root.reconcile(&extended, 0);
        assert_eq!(Vec::from_iter(root.head.deadline_history()), [dot(2, 2)]);
    }
}

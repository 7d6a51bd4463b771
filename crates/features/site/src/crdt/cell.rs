//! A cell: one string, hash field, set member, sorted set member, list element or part of a stream.
//!
//! | Kind | A write holds | Increments |
//! |---|---|---|
//! | string, hash, list | the bytes | except in lists |
//! | set | nothing | no |
//! | JSON | see `json.rs` | in numbers |
//! | stream | see [`crate::crdt::stream`] | no |
//! | sorted set | the score ([`score_bytes`]) | yes |

use std::borrow::Cow;

use structures::{hyperloglog, varint};

use crate::crdt::attributes::Attributes;
use crate::crdt::codec::{self, Codec, Malformed, require};
use crate::crdt::counter::Counter;
use crate::crdt::register::{Content, Register, Write};
use crate::crdt::{Amount, Cancelled, Dot, ExpiryMark, Kind, Stamp};

/// The size up to which a union of HyperLogLogs stays sparse. It is fixed, because all sites must get the same bytes.
const SPARSE_UNION: usize = 3000;

/// Begins a cell that has attributes. Any other begins with its number of writes, and as a number this exceeds that of all writers.
const WITH_ATTRIBUTES: &[u8] = b"\x80\x80\x80\x80\x20";

/// Begins a cell that has an expiry mark, in the same way.
const WITH_MARK: &[u8] = b"\x80\x80\x80\x80\x40";

impl Content for Vec<u8> {
    fn discard(&mut self) {
        *self = Vec::new();
    }
}

/// A score as the value of a cell. A sorted set does not tell the two zeros apart.
pub fn score_bytes(score: f64) -> [u8; 8] {
    (score + 0.0).to_le_bytes()
}

/// The inverse of [`score_bytes`].
pub fn score_of(value: &[u8]) -> Option<f64> {
    let score = f64::from_le_bytes(value.try_into().ok()?);
    (!score.is_nan() && score_bytes(score) == value).then_some(score)
}

/// The writes and increments of one place. One without a live entry is a tombstone.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cell {
    pub(crate) writes: Register<Vec<u8>>,
    pub(crate) counter: Counter,
    /// Never empty.
    pub(crate) attributes: Option<Box<Attributes>>,
    /// Set while a write or a run has expired, but not finally.
    pub(crate) mark: Option<ExpiryMark>,
    /// Where a JSON member was before its removal. It is stored, but never sent or merged. See `json/fold.rs`.
    pub(crate) rank: Option<u32>,
}

impl Cell {
    /// One that has only this write.
    #[inline]
    pub fn of_write(dot: Dot, value: Vec<u8>) -> Self {
        Cell {
            writes: Register::of_write(dot, value),
            counter: Counter::default(),
            attributes: None,
            mark: None,
            rank: None,
        }
    }

    /// Whether it has no entry at all.
    pub fn is_empty(&self) -> bool {
        self.writes.all().is_empty() && self.counter.is_empty()
    }

    /// Whether it shows a value.
    pub fn is_live(&self) -> bool {
        self.writes.live().next().is_some() || self.counter.is_live()
    }

    /// Whether [`Cell::cancel`] would change it.
    pub fn is_cancellable(&self) -> bool {
        self.is_live() || self.mark.is_some()
    }

    /// Whether [`Cell::collect`] would change it.
    pub fn has_cancelled(&self) -> bool {
        self.writes.all().iter().any(|write| write.is_cancelled)
            || self.counter.has_cancelled()
            || self.mark.is_some()
            || self.attributes.as_ref().is_some_and(|it| it.has_cancelled(&self.writes))
    }

    /// Whether all that is live is one write. Its value is the one shown, so a shadow does not store it again.
    pub fn is_plain(&self) -> bool {
        self.writes.live().count() == 1 && !self.counter.is_live()
    }

    /// Whether a shadow stores the value of the cell that has this name even if it is plain: the key does not have it.
    pub(crate) fn keeps_value(&self, name: &[u8]) -> bool {
        crate::crdt::stream::is_metadata(name)
            || name.starts_with(crate::crdt::json::BASE) && self.values().any(|value| !value.is_empty())
    }

    /// Gives a plain cell that was read from a shadow its value back.
    pub fn fill(&mut self, value: Vec<u8>) {
        debug_assert!(self.is_plain());
        if let Some(content) = self.writes.live_mut().next() {
            *content = value;
        }
    }

    /// Takes over how another copy of this cell stores the writes that are live in both.
    pub(crate) fn store_like(&mut self, other: &Cell) {
        other.writes.live().for_each(|write| self.writes.set_content(write.dot, write.content.clone()));
        self.rank = other.rank;
    }

    /// Cancels all entries, and adds a write.
    pub fn write(&mut self, dot: Dot, value: Vec<u8>) {
        self.cancel();
        self.writes.write(dot, value);
    }

    /// Adds an increment.
    pub fn increment(&mut self, dot: Dot, amount: Amount) {
        self.keep_deadline(dot);
        self.counter.increment(dot, amount);
        self.drop_unused_mark();
    }

    /// Cancels all entries, also those that have expired.
    pub fn cancel(&mut self) {
        self.mark = None;
        self.writes.cancel_if(|_| true);
        self.counter.cancel();
        self.attributes.iter_mut().for_each(|attributes| attributes.cancel());
    }

    /// Cancels the entries that `known` lacks although its node has `seen` them: they were deleted and collected.
    pub fn cancel_unknown(&mut self, known: &Cell, seen: &dyn Fn(Dot) -> bool) {
        self.writes.cancel_unknown(&known.writes, seen);
        self.counter.cancel_unknown(&known.counter, seen);
        if let Some(attributes) = &mut self.attributes {
            let none = Attributes::default();
            let known = known.attributes.as_deref().unwrap_or(&none);
            attributes.stated.cancel_unknown(&known.stated, seen);
            attributes.kept.cancel_unknown(&known.kept, seen);
        }
    }

    /// Its cancelled writes and runs of increments.
    pub fn cancelled(&self) -> impl Iterator<Item = Cancelled> {
        self.writes.cancelled().chain(self.counter.cancelled())
    }

    /// The live write of a plain cell.
    pub fn plain_dot(&self) -> Option<Dot> {
        self.writes.live().next().filter(|_| self.is_plain()).map(|write| write.dot)
    }

    /// The dot of a cell that has one live write and nothing else.
    pub fn only_live_write(&self) -> Option<Dot> {
        match self.writes.all() {
            [write] if !write.is_cancelled && self.counter.is_empty() && !self.has_attributes() => Some(write.dot),
            _ => None,
        }
    }

    /// Adds what the other cell knows.
    pub fn merge(&mut self, other: &Cell) {
        self.writes.merge(&other.writes);
        self.counter.merge(&other.counter);
        if let Some(theirs) = &other.attributes {
            self.attributes.get_or_insert_default().merge(theirs);
        }
        self.mark = ExpiryMark::merged(self.mark, other.mark);
        self.drop_unused_mark();
    }

    /// Drops the cancelled entries. All sites must have them by then.
    pub fn collect(&mut self) {
        self.finalize();
        self.writes.retain(|write| !write.is_cancelled);
        self.counter.collect();
        self.attributes.iter_mut().for_each(|attributes| attributes.collect(&self.writes));
        self.attributes.take_if(|attributes| attributes.is_empty());
    }

    /// The stamp of its latest write, increment or expiry.
    pub fn latest(&self) -> Stamp {
        let writes = self.writes.all().iter().map(|write| write.dot.born);
        writes.chain(self.mark.map(|mark| mark.at)).fold(self.counter.latest(), Stamp::max)
    }

    /// Its live writes, and the first increment of each live run.
    pub fn live_dots(&self) -> impl Iterator<Item = Dot> {
        self.writes.live().map(|write| write.dot).chain(self.counter.live_dots())
    }

    /// Whether a live entry may have been made after `deadline`, in a cell that has not changed since `changed`.
    pub fn may_be_after(&self, deadline: i64, changed: Stamp) -> bool {
        self.live_dots().any(|dot| dot.born.millis() > deadline) || self.counter.may_be_after(deadline, changed)
    }

    /// The same for what remains of a peer's cell if `known` is deleted.
    pub fn may_add_after(&self, deadline: i64, known: &Cell, now: Stamp) -> bool {
        let mut remains = known.clone();
        remains.cancel();
        remains.merge(self);
        remains.may_be_after(deadline, now)
    }

    /// The values of its live writes.
    pub fn values(&self) -> impl Iterator<Item = &[u8]> {
        self.writes.live().map(|write| &write.content[..])
    }

    /// Whether the value that it shows includes increments.
    pub fn is_counter(&self) -> bool {
        self.counter.is_live()
    }

    /// The value that clients see; `None` for a tombstone.
    pub fn shown(&self, kind: Kind) -> Option<Cow<'_, [u8]>> {
        let latest = self.writes.live().max_by_key(|write| write.dot).map(|write| &write.content[..]);
        let base = || latest.map_or(Some(Amount::default()), |value| Amount::of_value(kind, value));
        if let Some(base) = self.counter.is_live().then(base).flatten() {
            let sum = self.counter.add_to(base);
            return Some(Cow::Owned(match kind {
                Kind::SortedSet => score_bytes(sum.sum().to_f64()).to_vec(),
                _ => sum.to_text(),
            }));
        }
        let latest = latest?;
        let may_unite = kind == Kind::String && self.writes.live().count() > 1 && hyperloglog::is_one(latest);
        Some(may_unite.then(|| self.union(latest)).flatten().map_or(Cow::Borrowed(latest), Cow::Owned))
    }

    /// Whether the string that it shows is known to be the one that was created at this stamp, and no union with
    /// others.
    pub(super) fn descends_from(&self, created: Stamp) -> bool {
        let mut later = self.writes.live().filter(|write| write.dot.born >= created);
        match (later.next(), later.next()) {
            (Some(write), None) if self.writes.live().count() == 1 => write.dot.born == created,
            (Some(write), None) => !hyperloglog::is_one(&write.content),
            _ => false,
        }
    }

    /// The union of the live writes that are HyperLogLogs; `None` if one is corrupt.
    fn union(&self, latest: &[u8]) -> Option<Vec<u8>> {
        let mut registers = Box::new([0; hyperloglog::REGISTERS]);
        for write in self.writes.live().filter(|write| hyperloglog::is_one(&write.content)) {
            hyperloglog::merge(&write.content, &mut registers).ok()?;
        }
        let mut union = latest.to_vec();
        hyperloglog::store(&mut union, &registers, SPARSE_UNION).ok().map(|()| union)
    }

    /// Fails if a key of this kind cannot have this cell.
    pub(crate) fn check(&self, kind: Kind) -> Result<(), Malformed> {
        require(self.counter.is_empty() || !matches!(kind, Kind::Set | Kind::List | Kind::Stream))?;
        require(self.attributes.as_ref().is_none_or(|attributes| attributes.fits(kind)))?;
        require(self.writes.live().all(|write| match kind {
            Kind::Set => write.content.is_empty(),
            Kind::SortedSet => score_of(&write.content).is_some(),
            Kind::String | Kind::Hash | Kind::List | Kind::Whole | Kind::Stream => true,
        }))
    }

    /// Appends the cell, with or without the values of its live writes.
    pub(crate) fn encode_with(&self, out: &mut Vec<u8>, has_values: bool) {
        if let Some(mark) = self.mark {
            out.extend_from_slice(WITH_MARK);
            mark.encode(out);
        }
        if let Some(attributes) = &self.attributes {
            out.extend_from_slice(WITH_ATTRIBUTES);
            attributes.encode(out);
        }
        self.writes.encode(out, |Write { is_cancelled, content, .. }, out| {
            if !is_cancelled {
                varint::write_bytes(out, if has_values { content } else { &[] });
            }
        });
        self.counter.encode(out);
        if self.mark.is_some() {
            self.counter.encode_deleted(out);
        }
    }
}

impl Codec for Cell {
    fn encode(&self, out: &mut Vec<u8>) {
        self.encode_with(out, true);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        Cell::decode_with(input, usize::MAX)
    }
}

impl Cell {
    /// Decodes a cell, and keeps at most so many bytes of each value.
    pub(crate) fn decode_with(input: &mut &[u8], max_bytes: usize) -> Result<Self, Malformed> {
        let (mut mark, mut attributes) = (None, None);
        if let Some(rest) = input.strip_prefix(WITH_MARK) {
            *input = rest;
            mark = Some(ExpiryMark::decode(input)?);
        }
        if let Some(rest) = input.strip_prefix(WITH_ATTRIBUTES) {
            *input = rest;
            attributes = Some(Box::new(Attributes::decode(input)?));
        }
        let writes = Register::decode(input, |is_cancelled, input| match is_cancelled {
            true => Ok(Vec::new()),
            false => codec::bytes(input).map(|value| value[..value.len().min(max_bytes)].to_vec()),
        })?;
        let mut cell = Cell { writes, counter: Counter::decode(input)?, attributes, mark, rank: None };
        if mark.is_some() {
            cell.counter.decode_deleted(input)?;
            cell.drop_unused_mark();
        } else {
            cell.finalize();
        }
        Ok(cell)
    }
}

//! The increments of one cell: the newest run of each writer.
//!
//! ```text
//!   run of writer A    total      up to 12:00:05, +12     what A has added
//!                      cancelled  up to 12:00:03, +9      what a delete had seen of it
//!                      remains                    +3
//! ```
//!
//! Both tallies only grow in their version, and merge by it. A delete that arrives twice therefore subtracts once.

use structures::crc64::crc64;
use structures::extended::Extended;
use structures::number;

use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::{Cancelled, Dot, Kind, Stamp, Writer, codec, score_of};

/// Fewer runs are always journaled and sent whole.
const MANY: usize = 4;

/// A sum of increments. The integers are kept apart, so that their sum is exact.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Amount {
    pub(super) int: i128,
    /// The bits of a finite [`Extended`].
    pub(super) float: u128,
}

impl From<i64> for Amount {
    fn from(int: i64) -> Self {
        Amount { int: int.into(), float: 0 }
    }
}

impl Amount {
    /// The number that a value of this kind is, if it is a finite one.
    pub(crate) fn of_value(kind: Kind, value: &[u8]) -> Option<Amount> {
        let float = match kind {
            Kind::SortedSet => score_of(value).map(Extended::from),
            _ => match number::parse_i64(value) {
                Some(int) => return Some(int.into()),
                None => Extended::parse(value),
            },
        };
        float.filter(Extended::is_finite).map(|float| Amount { int: 0, float: float.to_bits() })
    }

    /// What was added to `old`, or to an absent value, to get `new`. `None` if one of them is no finite number.
    pub fn between(kind: Kind, old: Option<&[u8]>, new: &[u8]) -> Option<Amount> {
        let old = old.map_or(Some(Amount::default()), |old| Amount::of_value(kind, old))?;
        let difference = Amount::of_value(kind, new)?.plus(old.negated());
        Some(if difference.float == 0 { difference } else { Amount { int: 0, float: difference.sum().to_bits() } })
    }

    pub(crate) fn plus(self, other: Amount) -> Amount {
        let float = match (self.float, other.float) {
            (float, 0) | (0, float) => float,
            (one, other) => saturating_sum(Extended::from_bits(one), Extended::from_bits(other)).to_bits(),
        };
        Amount { int: self.int.wrapping_add(other.int), float }
    }

    pub(super) fn negated(self) -> Amount {
        Amount { int: self.int.wrapping_neg(), float: Extended::from_bits(self.float).negated().to_bits() }
    }

    /// Both parts as one number.
    pub(crate) fn sum(self) -> Extended {
        let int = match i64::try_from(self.int) {
            Ok(int) => Extended::of_integer(int),
            Err(_) => Extended::from(self.int as f64),
        };
        saturating_sum(int, Extended::from_bits(self.float))
    }

    /// The sum as `INCRBY` or `INCRBYFLOAT` stores it.
    pub(crate) fn to_text(self) -> Vec<u8> {
        if self.float == 0 { self.int.to_string().into_bytes() } else { self.sum().to_text() }
    }
}

fn saturating_sum(one: Extended, other: Extended) -> Extended {
    let limit = if one.exceeds(Extended::from(0.0)) { Extended::MAX } else { Extended::MAX.negated() };
    one.plus(other).filter(Extended::is_finite).unwrap_or(limit)
}

impl Codec for Amount {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.int, self.float).encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (int, float) = Codec::decode(input)?;
        require(Extended::from_bits(float).to_bits() == float).map(|()| Amount { int, float })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct Tally {
    /// 1 after the first increment, and then the stamp of the latest. Releases up to 0.5.0 count the increments
    /// instead.
    version: u64,
    amount: Amount,
}

codec!(Tally { version, amount });

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Run {
    /// Its first increment.
    dot: Dot,
    total: Tally,
    cancelled: Tally,
    /// The part of `cancelled` that is final. The rest has only expired.
    deleted: Tally,
}

/// Without `deleted`, which only a cell with an expiry mark stores.
impl Codec for Run {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.dot, (self.total, self.cancelled)).encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (dot, (total, cancelled)) = Codec::decode(input)?;
        Ok(Run { dot, total, cancelled, deleted: cancelled })
    }
}

impl Run {
    fn is_live(&self) -> bool {
        self.total.version > self.cancelled.version
    }

    /// When its latest increment was made; `None` if an earlier release has only counted them.
    fn last(&self) -> Option<Stamp> {
        match self.total.version {
            1 => Some(self.dot.born),
            version => Some(Stamp(version)).filter(|last| (self.dot.born..Stamp::END).contains(last)),
        }
    }

    fn cancel(&mut self) {
        self.cancelled = self.cancelled.max(self.total);
        self.deleted = self.cancelled;
    }

    fn has_expired(&self) -> bool {
        self.deleted < self.cancelled
    }

    /// The run that replaces a cancelled one. It takes over an expired integer, which an extension can still bring
    /// back.
    fn after(self, new: Run) -> Run {
        if !self.has_expired() || self.cancelled.amount.float != 0 {
            return new;
        }
        let amount = Amount { int: self.cancelled.amount.int.wrapping_sub(self.deleted.amount.int), float: 0 };
        let total = Tally { version: new.dot.born.0.max(2), amount: amount.plus(new.total.amount) };
        Run { total, cancelled: Tally { version: 1, amount }, ..new }
    }
}

/// Sorted by writer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Counter(Vec<Run>);

impl Counter {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has_many_runs(&self) -> bool {
        self.0.len() >= MANY
    }

    pub fn is_live(&self) -> bool {
        self.0.iter().any(Run::is_live)
    }

    /// The first increment of each live run.
    pub fn live_dots(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().filter(|run| run.is_live()).map(|run| run.dot)
    }

    /// Whether a live run may have continued after `deadline`. None has changed since `changed`.
    pub fn may_be_after(&self, deadline: i64, changed: Stamp) -> bool {
        self.0.iter().any(|run| run.is_live() && run.last().unwrap_or(changed).millis() > deadline)
    }

    pub fn has_cancelled(&self) -> bool {
        !self.0.iter().all(Run::is_live)
    }

    /// Adds what remains of the runs to `base`, in the order of their writers.
    pub fn add_to(&self, base: Amount) -> Amount {
        let remains = self.0.iter().filter(|run| run.is_live());
        remains.fold(base, |sum, run| sum.plus(run.total.amount.plus(run.cancelled.amount.negated())))
    }

    fn find(&self, writer: Writer) -> Result<usize, usize> {
        self.0.binary_search_by_key(&writer, |run| run.dot.writer)
    }

    /// Extends the writer's live run, or begins one.
    pub fn increment(&mut self, dot: Dot, amount: Amount) {
        let new =
            Run { dot, total: Tally { version: 1, amount }, cancelled: Tally::default(), deleted: Tally::default() };
        match self.find(dot.writer) {
            Ok(at) if self.0[at].is_live() => {
                let total = &mut self.0[at].total;
                let version = total.version.saturating_add(1).max(dot.born.0);
                *total = Tally { version, amount: total.amount.plus(amount) };
            }
            Ok(at) => self.0[at] = self.0[at].after(new),
            Err(at) => self.0.insert(at, new),
        }
    }

    pub fn cancel(&mut self) {
        self.0.iter_mut().for_each(Run::cancel);
    }

    /// Cancels the live runs that have ended by `end`, but not finally.
    pub fn expire(&mut self, end: Stamp) {
        for run in self.0.iter_mut().filter(|run| run.is_live() && run.last().unwrap_or(Stamp::END) <= end) {
            (run.deleted, run.cancelled) = (run.cancelled, run.total);
        }
    }

    pub fn expired(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().filter(|run| run.has_expired()).map(|run| run.dot)
    }

    pub fn finalize(&mut self) {
        self.0.iter_mut().for_each(|run| run.deleted = run.cancelled);
    }

    /// Takes back the expiry of the increments that are live in `other`.
    pub fn restore(&mut self, other: &Counter) {
        for run in &mut self.0 {
            let Ok(theirs) = other.find(run.dot.writer).map(|at| other.0[at]) else { continue };
            if theirs.is_live() && (theirs.dot, theirs.cancelled) < (run.dot, run.cancelled) {
                run.cancelled = run.deleted;
            }
        }
    }

    /// The stamp of the latest increment that has one.
    pub fn latest(&self) -> Stamp {
        self.0.iter().map(|run| run.last().unwrap_or(run.dot.born)).max().unwrap_or_default()
    }

    pub fn encode_deleted(&self, out: &mut Vec<u8>) {
        self.0.iter().for_each(|run| run.deleted.encode(out));
    }

    pub fn decode_deleted(&mut self, input: &mut &[u8]) -> Result<(), Malformed> {
        self.0.iter_mut().try_for_each(|run| {
            run.deleted = Tally::decode(input)?;
            require(run.deleted <= run.cancelled)
        })
    }

    pub fn cancelled(&self) -> impl Iterator<Item = Cancelled> {
        self.0.iter().filter(|run| !run.is_live()).map(|run| Cancelled::Increments(run.dot))
    }

    /// Cancels the runs whose first increments were `seen`, and that `known` lacks.
    pub fn cancel_unknown(&mut self, known: &Counter, seen: &dyn Fn(Dot) -> bool) {
        let is_unknown =
            |run: &&mut Run| !known.find(run.dot.writer).is_ok_and(|at| known.0[at].dot >= run.dot) && seen(run.dot);
        self.0.iter_mut().filter(is_unknown).for_each(Run::cancel);
    }

    pub fn merge(&mut self, other: &Counter) {
        for theirs in &other.0 {
            match self.find(theirs.dot.writer) {
                Ok(at) => {
                    let mine = &mut self.0[at];
                    if theirs.dot > mine.dot {
                        *mine = *theirs;
                    } else if theirs.dot == mine.dot {
                        mine.total = mine.total.max(theirs.total);
                        mine.cancelled = mine.cancelled.max(theirs.cancelled);
                        mine.deleted = mine.deleted.max(theirs.deleted);
                    }
                }
                Err(at) => self.0.insert(at, *theirs),
            }
        }
    }

    pub fn collect(&mut self) {
        self.0.retain(Run::is_live);
    }

    /// Replaces the runs that `has_ended` selects, by writer and latest increment, with their [`summary`]. Returns false
    /// and changes nothing if they are few, or if a delete has just cancelled them.
    pub fn abridge(&mut self, has_ended: impl Fn(Writer, Stamp) -> bool) -> bool {
        let has_ended = |run: &Run| has_ended(run.dot.writer, run.last().unwrap_or(run.dot.born));
        if !self.is_live() || self.0.iter().filter(|run| has_ended(run)).nth(MANY - 1).is_none() {
            return false;
        }
        let ended = Vec::from_iter(self.0.extract_if(.., |run| has_ended(run)));
        self.0.insert(0, summary(&ended));
        true
    }

    /// Undoes [`Counter::abridge`] with the runs of another copy. Returns false if that has other ones.
    pub fn fill(&mut self, known: impl FnOnce() -> Counter) -> bool {
        let Some(&expected) = self.0.first().filter(|run| run.dot.writer == Writer::NONE) else { return true };
        let mut ended = known().0;
        ended.retain(|run| run.dot.born <= expected.dot.born && self.find(run.dot.writer).is_err());
        let fits = summary(&ended) == expected;
        self.0.splice(..1, ended);
        self.0.sort_by_key(|run| run.dot.writer);
        fits
    }
}

/// A run of no writer, with the latest beginning of these runs and their checksum.
fn summary(runs: &Vec<Run>) -> Run {
    let mut bytes = runs.to_bytes();
    runs.iter().filter(|run| run.has_expired()).for_each(|run| run.deleted.encode(&mut bytes));
    let dot = Dot { born: runs.iter().map(|run| run.dot.born).max().unwrap_or_default(), writer: Writer::NONE };
    let total = Tally { version: 1, amount: crc64(0, &bytes).cast_signed().into() };
    Run { dot, total, cancelled: Tally::default(), deleted: Tally::default() }
}

impl Codec for Counter {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let runs = Vec::<Run>::decode(input)?;
        require(runs.is_sorted_by(|one, next| one.dot.writer < next.dot.writer))?;
        require(runs.iter().all(|run| run.total.version >= run.cancelled.version.max(1)))?;
        Ok(Counter(runs))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn run(counter: &mut Counter, first: u64, steps: &[(u32, i64)]) {
        for (at, (writer, amount)) in (first..).zip(steps) {
            match amount {
                -9 => counter.cancel(),
                -8 => counter.expire(Stamp::END),
                -7 => counter.collect(),
                _ => counter.increment(Dot { born: Stamp(at), writer: Writer(*writer) }, (*amount).into()),
            }
        }
    }

    proptest! {
        #[test]
        fn an_abridged_counter_is_restored_exactly_or_refused(
            common in prop::collection::vec((1..12u32, -6..40i64), 0..40),
            later in [(), ()].map(|()| prop::collection::vec((1..15u32, -9..20i64), 0..4)),
        ) {
            let mut sender = Counter::default();
            run(&mut sender, 2, &common);
            let mut receiver = sender.clone();
            run(&mut sender, 100, &later[0]);
            run(&mut receiver, 200, &later[1]);
            let mut message = sender.clone();
            if message.abridge(|writer, last| writer.0 < 10 && last < Stamp(100)) {
                prop_assert!(message.0.len() + MANY - 1 <= sender.0.len());
            }
            let is_undisturbed = later.iter().flatten().all(|(writer, amount)| *writer >= 10 && *amount > -7);
            let fits = message.fill(|| receiver);
            prop_assert!(fits && message == sender || !fits && !is_undisturbed);
        }
    }
}

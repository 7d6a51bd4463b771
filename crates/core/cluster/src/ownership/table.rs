//! The latest entry of each slot, stored by ranges.

use std::fmt;
use std::ops::Range;

use newtypes::{Slot, SlotSet};
use rangemap::RangeMap;

use super::entry::Entry;
use crate::id::ShardId;

/// Consecutive slots.
pub(crate) type Run = Range<u16>;

pub(crate) fn slots_of(run: Run) -> impl Iterator<Item = Slot> {
    run.filter_map(Slot::new)
}

pub(crate) fn runs_of(slots: &SlotSet) -> impl Iterator<Item = Run> + use<> {
    slots.ranges().into_iter().map(|(first, last)| first.number()..last.number() + 1)
}

pub(crate) fn run_of(slot: Slot) -> Run {
    slot.number()..slot.number() + 1
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Table(RangeMap<u16, Entry>);

impl Table {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, slot: Slot) -> Option<Entry> {
        self.0.get(&slot.number()).copied()
    }

    pub fn runs(&self) -> impl Iterator<Item = (Run, Entry)> {
        self.0.iter().map(|(run, entry)| (run.clone(), *entry))
    }

    /// The slots whose entry is selected.
    pub fn slots(&self, is_selected: impl Fn(Entry) -> bool) -> SlotSet {
        self.runs().filter(|(_, entry)| is_selected(*entry)).flat_map(|(run, _)| slots_of(run)).collect()
    }

    /// Splits a run into parts that have one entry, or none.
    pub fn parts(&self, run: &Run) -> Vec<(Run, Option<Entry>)> {
        let covered =
            self.0.overlapping(run).map(|(it, entry)| (it.start.max(run.start)..it.end.min(run.end), Some(*entry)));
        covered.chain(self.0.gaps(run).map(|gap| (gap, None))).collect()
    }

    /// Whether each of these slots has an entry that is selected.
    pub fn all(&self, slots: &SlotSet, is_selected: impl Fn(Entry) -> bool) -> bool {
        runs_of(slots).flat_map(|run| self.parts(&run)).all(|(_, entry)| entry.is_some_and(&is_selected))
    }

    /// This table's entries, each with the other table's for the same slots.
    pub fn beside<'a>(&'a self, other: &'a Table) -> impl Iterator<Item = (Run, Entry, Option<Entry>)> + 'a {
        self.runs().flat_map(|(run, own)| other.parts(&run).into_iter().map(move |(run, theirs)| (run, own, theirs)))
    }

    pub fn later_than(&self, other: &Table) -> Table {
        self.beside(other).filter(|(_, own, theirs)| Some(*own) > *theirs).map(|(run, own, _)| (run, own)).collect()
    }

    /// Keeps the later entry of each slot. Returns whether anything has changed.
    pub fn merge(&mut self, other: &Table) -> bool {
        let later = other.later_than(self);
        self.0.extend(later.runs());
        !later.is_empty()
    }

    pub fn highest_generation(&self) -> u64 {
        self.runs().map(|(_, entry)| entry.generation).max().unwrap_or(0)
    }

    /// Reads what [`fmt::Display`] writes.
    pub fn parse(text: &[u8]) -> Option<Table> {
        let run = |text: &str| {
            let (range, entry) = text.split_once(':')?;
            let (first, last) = range.split_once('-')?;
            let run = Slot::parse(first)?.number()..Slot::parse(last)?.number() + 1;
            Some((run, Entry::parse(entry)?)).filter(|(run, _)| !run.is_empty())
        };
        str::from_utf8(text).ok()?.split(',').map(run).collect()
    }
}

impl FromIterator<(Run, Entry)> for Table {
    fn from_iter<I: IntoIterator<Item = (Run, Entry)>>(runs: I) -> Table {
        Table(runs.into_iter().collect())
    }
}

/// `first-last:entry` for each run, separated by commas.
impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.runs().enumerate().try_for_each(|(n, (run, entry))| {
            write!(f, "{}{}-{}:{entry}", if n == 0 { "" } else { "," }, run.start, run.end - 1)
        })
    }
}

/// Entries of one shard's log: those of a journal record, or all that a snapshot has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotLog {
    pub(crate) shard: ShardId,
    pub(crate) table: Table,
}

impl SlotLog {
    /// Reads what [`fmt::Display`] writes.
    pub fn parse(text: &[u8]) -> Option<SlotLog> {
        let (shard, table) = text.split_at_checked(crate::NAME_LEN)?;
        Some(SlotLog { shard: ShardId::parse(shard)?, table: Table::parse(table.strip_prefix(b" ")?)? })
    }

    /// Applies this record to a log. It replaces the log of another shard.
    pub(crate) fn append_to(self, log: &mut Option<SlotLog>) {
        match log {
            Some(log) if log.shard == self.shard => log.table.0.extend(self.table.0),
            _ => *log = Some(self),
        }
    }
}

/// The shard's ID, a space, and the entries.
impl fmt::Display for SlotLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.shard, self.table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(text: &str) -> Option<Table> {
        Table::parse(text.replace('A', &"a".repeat(40)).replace('B', &"b".repeat(40)).as_bytes())
    }

    #[test]
    fn the_later_entry_of_each_slot_wins_in_any_order() {
        let one = table("0-9:5:held:A,20-20:6:open:A:B:atomic").unwrap();
        let other = table("5-25:6:importing:A:B:atomic,3-3:4:free:B").unwrap();
        let expected = table("0-4:5:held:A,5-25:6:importing:A:B:atomic").unwrap();
        for (mut first, second) in [(one.clone(), &other), (other.clone(), &one)] {
            assert!(first.merge(second) && !first.merge(second));
            assert_eq!(first, expected);
        }
        assert_eq!(Table::parse(expected.to_string().as_bytes()), Some(expected));
    }

    #[test]
    fn malformed_entries_are_refused() {
        for text in [
            "",
            "5-4:1:held:A",
            "0-16384:1:held:A",
            "0-1:18446744073709551615:held:A",
            "0-1:1:held:A:B",
            "0-1:1:open:A",
            "0-1:1:open:A:A",
            "0-1:1:open:A:B:fast",
            "0-1:1:lent:A:B",
            "0-1:1:held:A,",
        ] {
            assert_eq!(table(text), None, "{text}");
        }
    }
}

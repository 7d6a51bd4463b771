//! The slots of a migration, as ranges in the order in which they were named.

use std::fmt;

use newtypes::{Slot, SlotSet};
use resp::error::{Error, cluster as error};
use structures::number;

/// Ranges that do not overlap; at least one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotRanges {
    ranges: Vec<(Slot, Slot)>,
    slots: SlotSet,
}

impl SlotRanges {
    /// `None` if there is no range, or one is reversed, or two overlap.
    pub fn new(ranges: impl IntoIterator<Item = (u16, u16)>) -> Option<SlotRanges> {
        let mut all = SlotRanges { ranges: Vec::new(), slots: SlotSet::new() };
        for (first, last) in ranges {
            all.add(Slot::new(first)?, Slot::new(last)?).ok()?;
        }
        (!all.ranges.is_empty()).then_some(all)
    }

    /// Takes pairs of slot numbers from the front of `words`, up to the first word that is not a number.
    pub(super) fn take(words: &mut &[&[u8]]) -> Result<SlotRanges, Error> {
        let slot = |word: &[u8]| {
            number::parse_i64(word).and_then(|n| Slot::at(n.try_into().ok()?)).ok_or(error::SLOT_OUT_OF_RANGE)
        };
        let mut all = SlotRanges { ranges: Vec::new(), slots: SlotSet::new() };
        while let Some(first) = words.first().filter(|word| number::parse_i64(word).is_some()) {
            all.add(slot(first)?, slot(words.get(1).ok_or(error::MIGRATE_NO_END)?)?)?;
            *words = &words[2..];
        }
        if all.ranges.is_empty() { Err(error::MIGRATE_NO_RANGES) } else { Ok(all) }
    }

    /// Reads `0-5,9-9`.
    pub(super) fn parse(text: &str) -> Option<SlotRanges> {
        let range = |text: &str| text.split_once('-').and_then(|(a, b)| Some((a.parse().ok()?, b.parse().ok()?)));
        SlotRanges::new(text.split(',').map(range).collect::<Option<Vec<_>>>()?)
    }

    pub(crate) fn of(slots: &SlotSet) -> Option<SlotRanges> {
        (!slots.is_empty()).then(|| SlotRanges { ranges: slots.ranges(), slots: slots.clone() })
    }

    fn add(&mut self, first: Slot, last: Slot) -> Result<(), Error> {
        if first > last {
            return Err(error::migrate_range_reversed(first.number(), last.number()));
        }
        if (first.index()..=last.index()).filter_map(Slot::at).any(|slot| !self.slots.insert(slot)) {
            let (a, b) = self.ranges.iter().find(|(a, b)| *a <= last && first <= *b).unwrap_or(&self.ranges[0]);
            return Err(error::migrate_ranges_overlap(first.number(), last.number(), a.number(), b.number()));
        }
        self.ranges.push((first, last));
        Ok(())
    }

    pub fn slots(&self) -> &SlotSet {
        &self.slots
    }

    /// The first and last slot of each range.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (u16, u16)> {
        self.ranges.iter().map(|(first, last)| (first.number(), last.number()))
    }

    /// `0-5,9-9`: one word, for files and journal records.
    pub(super) fn compact(&self) -> String {
        self.to_string().replace(' ', ",")
    }
}

/// `0-5 9-9`, as `CLUSTER GETSLOTMIGRATIONS` shows it.
impl fmt::Display for SlotRanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges: Vec<String> = self.iter().map(|(first, last)| format!("{first}-{last}")).collect();
        f.write_str(&ranges.join(" "))
    }
}

/// The slots that are in both sets.
pub(crate) fn common(one: &SlotSet, other: &SlotSet) -> SlotSet {
    let mut both = one.clone();
    both.intersect(other);
    both
}

pub(crate) fn overlap(one: &SlotSet, other: &SlotSet) -> bool {
    !common(one, other).is_empty()
}

pub(super) fn is_subset(part: &SlotSet, whole: &SlotSet) -> bool {
    common(part, whole) == *part
}

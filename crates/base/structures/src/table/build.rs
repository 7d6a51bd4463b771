//! A table of entries that are all known: made at once, where one after the other would move them again with each step of growth.
//!
//! ```text
//!   hashes ─► dealt by their top bits ─► each part becomes one segment of the size it needs ─► directory
//! ```

use super::bucket::Word;
use super::resize::limit;
use super::segment::{LARGEST, Segment};
use super::{Table, Tally, Thin};

/// The entries are dealt to at most so many parts at once; each of those is halved as often as it needs.
const MOST_PARTS: u32 = if cfg!(test) { 5 } else { 11 };

impl<E: Thin> Table<E> {
    /// A table of entries whose keys differ. O(n), and 32 bytes an entry meanwhile.
    pub fn from_distinct(entries: impl Iterator<Item = E>) -> Table<E> {
        let mut table = Table::new();
        let entries = entries.inspect(|entry| table.entry_bytes += entry.footprint());
        let words: Vec<(u64, Word)> = entries.map(|entry| (entry.hash(), Word::new(entry.into_raw()))).collect();

        if words.is_empty() {
            return table;
        }
        // Hashes are spread evenly, but not that evenly that all parts would fit if they did on average.
        let most = limit(LARGEST) * 4 / 5;
        let bits = (0..MOST_PARTS).find(|bits| words.len() >> bits <= most).unwrap_or(MOST_PARTS);
        let (mut dealt, ends) = deal(&words, bits);
        drop(words);
        let (mut parts, mut start) = (Vec::with_capacity(ends.len()), 0);
        for end in ends {
            table.place(&mut dealt[start..end], bits, &mut parts);
            start = end;
        }
        table.len = dealt.len();
        table.assemble(&parts);
        table
    }

    /// Makes the directory of a table that has none, of segments that cover all hashes in order.
    pub(super) fn assemble(&mut self, parts: &[(Segment, Tally)]) {
        self.depth = parts.iter().map(|(segment, _)| segment.depth()).max().unwrap_or(0);
        let (mut segments, mut tallies) = (Vec::with_capacity(1 << self.depth), Vec::with_capacity(1 << self.depth));
        for &(segment, tally) in parts {
            segments.extend(std::iter::repeat_n(segment, self.span(segment)));
            tallies.push(tally);
            tallies.resize(segments.len(), Tally::EMPTY);
            self.buckets += segment.buckets();
            self.flagged += tally.flagged as usize;
            self.deepest += usize::from(segment.depth() == self.depth);
        }
        self.segments = segments.into();
        self.tallies = tallies.into();
    }
}

/// The words in the order of the top `bits` of their hashes, and where those of each value of them end.
fn deal(words: &[(u64, Word)], bits: u32) -> (Vec<(u64, Word)>, Vec<usize>) {
    let part = |hash: u64| (hash >> 1 >> (63 - bits)) as usize;
    let mut ends = vec![0; 1 << bits];
    words.iter().for_each(|&(hash, _)| ends[part(hash)] += 1);
    let mut sum = 0;
    for end in &mut ends {
        (*end, sum) = (sum, sum + *end);
    }
    let mut dealt = words.to_vec();
    for &(hash, word) in words {
        let next = &mut ends[part(hash)];
        dealt[*next] = (hash, word);
        *next += 1;
    }
    (dealt, ends)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blob::Blob;
    use crate::hash::hash;

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn a_table_made_at_once_is_one_like_others() {
        for n in [0, 1, 7, 294, 295, 368, 369, 1000, 20_000] {
            let names: Vec<String> = (0..n).map(|i| format!("member:{i}")).collect();
            let mut table = Table::from_distinct(names.iter().map(|name| Blob::new(name.as_bytes())));
            table.check();
            assert_eq!(table.len(), n);
            for name in &names {
                assert!(table.find(hash(name.as_bytes()), name.as_bytes()).is_some(), "{name} of {n}");
            }
            for old in &names[..n / 2] {
                let new = format!("other {old}");
                table.remove(hash(old.as_bytes()), old.as_bytes(), &mut ()).expect("it is there");
                table.insert(hash(new.as_bytes()), Blob::new(new.as_bytes()), &mut ());
            }
            table.check();
        }
    }

    /// Entries whose hashes all begin with the same bits.
    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn entries_that_stand_close_together_get_deeper_segments() {
        let mut names = (0..).map(|i| format!("m{i}")).filter(|name| hash(name.as_bytes()) >> 56 == 5);
        let names: Vec<String> = names.by_ref().take(1000).collect();
        let table = Table::from_distinct(names.iter().map(|name| Blob::new(name.as_bytes())));
        table.check();
        assert!(names.iter().all(|name| table.find(hash(name.as_bytes()), name.as_bytes()).is_some()));
    }
}

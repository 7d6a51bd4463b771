//! The memory of keys by their prefix, for `--memkeys --by-prefix` and the console.
//!
//! A keyspace can have as many prefixes as keys, so the table is bounded, as in the Space-Saving algorithm. When it is full it
//! drops its lighter half. A prefix that is added later may have been dropped before, so it records how much it can have lost.
//!
//! Invariants
//! 1. A prefix uses between `bytes` and `bytes + missed`. Up to [`CAPACITY`] prefixes, all totals are exact.
//! 2. A prefix with more than `2 / CAPACITY` of all memory is never dropped.
//! 3. The rows of a report and its rest add up to all keys.

use std::cmp::Reverse;
use std::collections::BTreeMap;

const CAPACITY: usize = 10_000;

/// Rows of a report.
const ROWS: usize = 500;

/// Only this many bytes of a key are searched for separators.
const LONGEST: usize = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub keys: u64,
    pub bytes: u64,
    /// The most that `bytes` can be too low.
    pub missed: u64,
}

impl Usage {
    fn add(&mut self, bytes: u64) {
        self.keys += 1;
        self.bytes = self.bytes.saturating_add(bytes);
    }

    fn at_most(&self) -> u64 {
        self.bytes.saturating_add(self.missed)
    }
}

pub struct Prefixes {
    separator: Vec<u8>,
    /// The separators in a prefix.
    depth: usize,
    table: BTreeMap<Vec<u8>, Usage>,
    /// The most that a prefix outside the table can use.
    dropped: u64,
    pub total: Usage,
}

impl Prefixes {
    /// For the keys that match `glob`. They are grouped one level below its literal start: `app:*` gives `app:user:` and `app:job:`.
    pub fn new(separator: &[u8], glob: &[u8]) -> Prefixes {
        let mut rest = glob.iter().copied();
        let start = Vec::from_iter(std::iter::from_fn(|| match rest.next()? {
            b'*' | b'?' | b'[' => None,
            b'\\' => rest.next(),
            byte => Some(byte),
        }));
        let depth = ends(&start, separator).count() + 1;
        Prefixes { separator: separator.to_vec(), depth, table: BTreeMap::new(), dropped: 0, total: Usage::default() }
    }

    /// A key with fewer levels counts for its longest prefix, which is empty if it has no separator.
    pub fn add(&mut self, key: &[u8], bytes: u64) {
        let end = ends(&key[..key.len().min(LONGEST)], &self.separator).take(self.depth).last();
        let prefix = &key[..end.unwrap_or(0)];
        if self.table.len() == CAPACITY && !self.table.contains_key(prefix) {
            let mut all = Vec::from_iter(std::mem::take(&mut self.table));
            let (_, (_, median), _) = all.select_nth_unstable_by_key(CAPACITY / 2, |(_, it)| Reverse(it.at_most()));
            self.dropped = median.at_most();
            self.table.extend(all.into_iter().take(CAPACITY / 2));
        }
        self.table.entry(prefix.to_vec()).or_insert(Usage { missed: self.dropped, ..Usage::default() }).add(bytes);
        self.total.add(bytes);
    }

    /// The largest prefixes in order, and the keys that their totals do not include.
    pub fn report(&self) -> (Vec<(&[u8], Usage)>, Usage) {
        let mut rows = Vec::from_iter(self.table.iter().map(|(prefix, usage)| (prefix.as_slice(), *usage)));
        rows.sort_by_key(|(_, usage)| Reverse(usage.bytes));
        rows.truncate(ROWS);
        let rest = rows.iter().fold(self.total, |rest, (_, row)| Usage {
            keys: rest.keys - row.keys,
            bytes: rest.bytes.saturating_sub(row.bytes),
            missed: 0,
        });
        (rows, rest)
    }
}

/// The position after each separator. An empty separator occurs nowhere.
fn ends(name: &[u8], separator: &[u8]) -> impl Iterator<Item = usize> {
    let mut end = 0;
    std::iter::from_fn(move || {
        end += name[end..].windows(separator.len().max(1)).position(|part| part == separator)? + separator.len();
        Some(end)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_grouped_one_level_below_the_start_of_the_pattern() {
        for (separator, glob, key, expect) in [
            (":", "", "app:user:1", "app:"),
            (":", "app:*", "app:user:1", "app:user:"),
            (":", "app:u*:*", "app:user:1:name", "app:user:"),
            (":", "app:*", "app:version", "app:"),
            (":", r"a\*\:*", "a*:b:c:d", "a*:b:"),
            ("::", "a::*", "a:::b::c", "a:::b::"),
            (":", "", "plain", ""),
            ("", "", "a:b", ""),
            (":", "", &format!("{}:1", "x".repeat(LONGEST)), ""),
        ] {
            let mut prefixes = Prefixes::new(separator.as_bytes(), glob.as_bytes());
            prefixes.add(key.as_bytes(), 7);
            let usage = Usage { keys: 1, bytes: 7, missed: 0 };
            assert_eq!(prefixes.report(), (vec![(expect.as_bytes(), usage)], Usage::default()), "{glob} {key}");
        }
    }

    #[test]
    fn a_heavy_prefix_of_light_keys_is_found_among_any_number_of_others() {
        let mut prefixes = Prefixes::new(b":", b"");
        let count = 5 * CAPACITY as u64;
        for id in 0..count {
            prefixes.add(format!("{id}:x").as_bytes(), 100);
            if id == 0 || id >= count - 2000 {
                prefixes.add(b"late:x", 10);
            }
            assert!(prefixes.table.len() <= CAPACITY);
        }
        let (rows, rest) = prefixes.report();
        let (prefix, usage) = rows[0];
        assert_eq!((prefix, usage.bytes, rows.len()), (&b"late:"[..], 20_000, ROWS));
        assert!((20_010..21_100).contains(&usage.at_most()), "{usage:?}");
        assert_eq!(rows.iter().map(|(_, it)| it.bytes).sum::<u64>() + rest.bytes, count * 100 + 20_010);
    }
}

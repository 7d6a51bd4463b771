//! Checks that what clients see is linearizable. Nothing excuses a violation.
//!
//! Clients append unique values to lists and read them. Every reply shows a length, and the values at some positions. For such
//! lists a history is linearizable exactly if:
//!
//! 1. no position is seen with two values, and no value at two positions;
//! 2. no operation sees a list shorter than one that had completed before it began, and an append makes it longer;
//! 3. no position is seen to exist before the append of its value began;
//! 4. no value is seen whose append was answered with an error.
//!
//! An append without a reply may take effect at any later time, or never. The last read of each list turns a lost write into a
//! violation of rule 1 or 2. Queues cover blocking commands: no value is delivered twice.

use std::collections::{BTreeMap, BTreeSet};

use crate::world::Micros;

#[derive(Default)]
struct List {
    /// For each position from the first: when an operation that showed it first completed, and its value if one was seen.
    positions: Vec<(Micros, Option<String>)>,
    last_write: Micros,
}

struct Append {
    began: Micros,
    position: Option<usize>,
    is_refused: bool,
}

/// An operation in progress.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    list: usize,
    /// The length that completed operations had shown when it began.
    floor: usize,
}

/// All operations of a universe.
#[derive(Default)]
pub struct History {
    lists: BTreeMap<usize, List>,
    appends: BTreeMap<String, Append>,
    delivered: BTreeSet<String>,
    /// Appends that were acknowledged.
    pub acknowledged: usize,
    /// The first violation.
    pub violation: Option<String>,
}

impl History {
    /// The length that a list is known to have reached.
    pub fn length(&self, list: usize) -> usize {
        self.lists.get(&list).map_or(0, |list| list.positions.len())
    }

    /// How many of the positions that clients have seen a copy of a list begins with.
    pub fn common_prefix(&self, list: usize, values: &[Vec<u8>]) -> usize {
        let positions = self.lists.get(&list).into_iter().flat_map(|list| &list.positions);
        positions
            .zip(values)
            .take_while(|((_, known), value)| known.as_ref().is_none_or(|it| it.as_bytes() == *value))
            .count()
    }

    /// When an append to a list was last acknowledged.
    pub fn last_write(&self, list: usize) -> Micros {
        self.lists.get(&list).map_or(0, |list| list.last_write)
    }

    /// Whether a copy of a list has the last value that clients have seen, and so all before it.
    pub fn is_within(&self, list: usize, element: impl FnOnce(usize) -> Option<Vec<u8>>) -> bool {
        let positions = self.lists.get(&list).into_iter().flat_map(|list| list.positions.iter().enumerate());
        let last = positions.rev().find_map(|(index, (_, value))| Some((index, value.as_ref()?)));
        last.is_none_or(|(index, value)| element(index).is_some_and(|it| it == value.as_bytes()))
    }

    /// A read begins.
    pub fn begin(&self, list: usize) -> Call {
        Call { list, floor: self.length(list) }
    }

    /// An append of this value begins.
    pub fn begin_append(&mut self, list: usize, value: &str, now: Micros) -> Call {
        self.appends.insert(value.to_owned(), Append { began: now, position: None, is_refused: false });
        self.begin(list)
    }

    /// An append has made its list so long.
    pub fn appended(&mut self, call: Call, value: &str, length: usize, now: Micros) {
        self.acknowledged += 1;
        self.lists.entry(call.list).or_default().last_write = now;
        self.read(Call { floor: call.floor + 1, ..call }, length, &[value.to_owned()], now);
    }

    /// An append was answered with an error.
    pub fn refused(&mut self, value: &str) {
        let append = self.appends.get_mut(value).expect("it has begun");
        append.is_refused = true;
        if append.position.is_some() {
            self.violate(format!("a refused write took effect: {value}"));
        }
    }

    /// A read has shown a list of this length that ends with `tail`.
    pub fn read(&mut self, call: Call, length: usize, tail: &[String], now: Micros) {
        if let Err(what) = self.observe(call, length, tail, now) {
            self.violate(format!("{what}, in list {}", call.list));
        }
    }

    fn observe(&mut self, call: Call, length: usize, tail: &[String], now: Micros) -> Result<(), String> {
        if length < call.floor.max(tail.len()) {
            return Err(format!("lost write or stale read: length {length} where {} was due", call.floor));
        }
        let positions = &mut self.lists.entry(call.list).or_default().positions;
        positions.resize(length.max(positions.len()), (now, None));
        for (position, value) in (length - tail.len()..).zip(tail) {
            let (seen_at, known) = &mut positions[position];
            let known = known.get_or_insert_with(|| value.clone());
            let append = self.appends.get_mut(value).ok_or_else(|| format!("a value that nobody wrote: {value}"))?;
            if known != value {
                return Err(format!("a write was replaced: {known} by {value} at position {position}"));
            } else if *append.position.get_or_insert(position) != position {
                return Err(format!("a write is at two positions: {value}"));
            } else if append.began > *seen_at {
                return Err(format!("a write was seen and vanished: {value} has taken position {position}"));
            } else if append.is_refused {
                return Err(format!("a refused write took effect: {value}"));
            }
        }
        Ok(())
    }

    /// A value has come out of a queue, or is in it at the end.
    pub fn delivered(&mut self, value: &str) {
        if !self.delivered.insert(value.to_owned()) {
            self.violate(format!("a queue has delivered a value twice: {value}"));
        }
    }

    fn violate(&mut self, what: String) {
        self.violation.get_or_insert(what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The history after an acknowledged append of `a`, and one of `b` that has no reply.
    fn verdict(next: impl FnOnce(&mut History)) -> String {
        let mut history = History::default();
        let call = history.begin_append(0, "a", 1);
        history.appended(call, "a", 1, 2);
        history.begin_append(0, "b", 3);
        next(&mut history);
        history.violation.unwrap_or_default()
    }

    fn read(history: &mut History, length: usize, tail: &[&str], now: Micros) {
        let tail: Vec<String> = tail.iter().map(|value| (*value).to_owned()).collect();
        history.read(history.begin(0), length, &tail, now);
    }

    #[test]
    fn a_write_without_a_reply_may_appear_late_and_overlapping_reads_may_differ() {
        let history = |history: &mut History| {
            let slow = history.begin(0);
            read(history, 1, &["a"], 4);
            read(history, 2, &["a", "b"], 5);
            history.read(slow, 1, &[], 6);
        };
        assert_eq!(verdict(history), "");
    }

    #[test]
    fn each_kind_of_violation_is_found() {
        assert!(verdict(|it| read(it, 0, &[], 4)).starts_with("lost write"));
        assert!(verdict(|it| read(it, 1, &["b"], 4)).starts_with("a write was replaced"));
        assert!(verdict(|it| read(it, 2, &["a", "a"], 4)).starts_with("a write is at two"));
        let refused = |it: &mut History| {
            it.refused("b");
            read(it, 2, &["b"], 4);
        };
        assert!(verdict(refused).starts_with("a refused write"));
        let vanished = |it: &mut History| {
            read(it, 2, &[], 4);
            it.begin_append(0, "c", 5);
            read(it, 2, &["c"], 6);
        };
        assert!(verdict(vanished).starts_with("a write was seen and vanished"));
        assert!(verdict(|it| ["q", "q"].into_iter().for_each(|value| it.delivered(value))).starts_with("a queue"));
    }
}

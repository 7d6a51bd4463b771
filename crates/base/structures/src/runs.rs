//! A long sorted sequence whose clones share what has not changed.
//!
//! Question: how does a stream, or the list of a million deliveries that nobody has acknowledged, grow at its end, lose
//! elements anywhere, and be copied for a snapshot in microseconds? By runs of some hundred elements:
//!
//! ```text
//!   deque of runs      ┌ from 10 ┬ from 310 ┬ from 620 ┐
//!                      └────┬────┴────┬─────┴────┬─────┘
//!   shared bodies      [10 11 … 309] [310 …]   [620 … ]          at most RUN elements each
//! ```
//!
//! Invariants:
//! 1. Elements stand in the order of their keys, and no key stands twice.
//! 2. No run is empty. All keys of a run are at or beyond its `from`, and below that of the next.
//! 3. A clone costs one reference for each run. Whoever changes a run that is shared copies that run alone.
//! 4. While it [records](Record), the first change under a key saves the element that was there.
//!
//! Costs: the ends O(1); a search O(log n); a change elsewhere that, and moving up to RUN elements.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::defrag::Defrag;
use crate::footprint::arc_size;
use crate::undo::{LogSlot, Meter, Record};

/// What stands in a sequence under a key.
pub trait Keyed: Clone {
    /// What the elements are ordered by.
    type Key: Ord + Copy;

    /// The element's key; it never changes while the element is in a sequence.
    fn key(&self) -> Self::Key;

    /// The bytes that the element owns. A change copies them while a clone of it exists.
    fn shared_bytes(&self) -> usize {
        0
    }
}

/// A sorted sequence in runs of up to `RUN` elements; see the module's page.
pub struct Runs<T: Keyed, const RUN: usize> {
    runs: VecDeque<Run<T>>,
    len: usize,
    /// The [`Keyed::shared_bytes`] of all items but the open one; see [`crate::footprint`].
    closed_bytes: usize,
    open: Option<Place>,
    log: LogSlot<Log<T>>,
}

/// For each key that has changed, the element that it had.
struct Log<T: Keyed> {
    before: BTreeMap<T::Key, Option<T>>,
    meter: Meter,
}

impl<T: Keyed> Log<T> {
    /// `copied`: the bytes that the change is going to copy because `before` is saved.
    #[cold]
    fn save(&mut self, key: T::Key, before: Option<&T>, copied: usize) {
        self.before.entry(key).or_insert_with(|| {
            self.meter.add(size_of::<(T::Key, Option<T>)>() + copied);
            before.cloned()
        });
    }
}

struct Run<T: Keyed> {
    from: T::Key,
    items: Arc<Vec<T>>,
}

impl<T: Keyed> Clone for Run<T> {
    fn clone(&self) -> Self {
        Self { from: self.from, items: self.items.clone() }
    }
}

impl<T: Keyed, const RUN: usize> Clone for Runs<T, RUN> {
    fn clone(&self) -> Self {
        Self { runs: self.runs.clone(), log: LogSlot::default(), ..*self }
    }
}

impl<T: Keyed, const RUN: usize> Default for Runs<T, RUN> {
    fn default() -> Self {
        Self { runs: VecDeque::new(), len: 0, closed_bytes: 0, open: None, log: LogSlot::default() }
    }
}

impl<T: Keyed + std::fmt::Debug, const RUN: usize> std::fmt::Debug for Runs<T, RUN> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// A run, and an index in it. That behind the last element is the beginning of the run that would come next.
type Place = (usize, usize);

impl<T: Keyed, const RUN: usize> Runs<T, RUN> {
    /// An empty sequence.
    pub fn new() -> Self {
        Self::default()
    }

    /// The count of elements.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The bytes allocated, with those of the items. Capacities are estimated, because those of a clone differ. O(1).
    pub fn memory(&self) -> usize {
        let Some(last) = self.runs.back() else { return 0 };
        let runs = self.runs.len();
        let slots = (runs - 1) * RUN + last.items.len().next_power_of_two();
        runs.max(4) * size_of::<Run<T>>()
            + runs * arc_size(size_of::<Vec<T>>())
            + slots * size_of::<T>()
            + self.item_bytes()
    }

    fn item_bytes(&self) -> usize {
        self.closed_bytes + self.open.map_or(0, |(run, at)| self.runs[run].items[at].shared_bytes())
    }

    fn close(&mut self) {
        (self.closed_bytes, self.open) = (self.item_bytes(), None);
    }

    /// The count of runs: what a clone costs.
    pub fn runs(&self) -> usize {
        self.runs.len()
    }

    /// The element with the lowest key.
    pub fn first(&self) -> Option<&T> {
        self.runs.front()?.items.first()
    }

    /// The element with the highest key.
    pub fn last(&self) -> Option<&T> {
        self.runs.back()?.items.last()
    }

    /// The same, to be changed.
    pub fn last_mut(&mut self) -> Option<&mut T> {
        let run = self.runs.len().checked_sub(1)?;
        self.edit((run, self.runs[run].items.len() - 1))
    }

    #[inline]
    fn edit(&mut self, (run, at): Place) -> Option<&mut T> {
        self.close();
        let item = Arc::make_mut(&mut self.runs[run].items).get_mut(at)?;
        self.closed_bytes -= item.shared_bytes();
        self.open = Some((run, at));
        if let Some(log) = self.log.as_mut() {
            log.save(item.key(), Some(item), item.shared_bytes());
        }
        Some(item)
    }

    /// The run in which a key is, if it is anywhere.
    fn run_of(&self, key: T::Key) -> Option<usize> {
        self.runs.partition_point(|run| run.from <= key).checked_sub(1)
    }

    fn find(&self, key: T::Key) -> Option<Place> {
        let run = self.run_of(key)?;
        Some((run, self.runs[run].items.binary_search_by_key(&key, T::key).ok()?))
    }

    /// The first place whose key is not below this one.
    fn place(&self, key: T::Key) -> Place {
        let Some(run) = self.run_of(key) else { return (0, 0) };
        let items = &self.runs[run].items;
        let at = items.partition_point(|item| item.key() < key);
        if at == items.len() { (run + 1, 0) } else { (run, at) }
    }

    /// The element under a key.
    pub fn get(&self, key: T::Key) -> Option<&T> {
        let (run, at) = self.find(key)?;
        self.runs[run].items.get(at)
    }

    /// The same, to be changed.
    pub fn get_mut(&mut self, key: T::Key) -> Option<&mut T> {
        self.edit(self.find(key)?)
    }

    /// The last element whose key is not above this one.
    pub fn at_or_before(&self, key: T::Key) -> Option<&T> {
        let run = self.run_of(key)?;
        let items = &self.runs[run].items;
        match items.partition_point(|item| item.key() <= key).checked_sub(1) {
            Some(at) => items.get(at),
            None => self.runs[run.checked_sub(1)?].items.last(),
        }
    }

    /// Adds an element; false, and nothing happens, if there is one under its key. At the end O(1).
    pub fn insert(&mut self, item: T) -> bool {
        let key = item.key();
        let bytes = item.shared_bytes();
        self.close();
        let is_new = self.insert_at(key, item);
        self.closed_bytes += if is_new { bytes } else { 0 };
        if is_new && let Some(log) = self.log.as_mut() {
            log.save(key, None, 0);
        }
        is_new
    }

    fn insert_at(&mut self, key: T::Key, item: T) -> bool {
        if self.last().is_none_or(|last| last.key() < key) {
            match self.runs.back_mut() {
                Some(run) if run.items.len() < RUN => push(Arc::make_mut(&mut run.items), RUN, item),
                _ => self.runs.push_back(Run { from: key, items: Arc::new(vec![item]) }),
            }
            self.len += 1;
            return true;
        }
        let mut at = self.run_of(key).unwrap_or(0);
        let Err(mut place) = self.runs[at].items.binary_search_by_key(&key, T::key) else { return false };
        if self.runs[at].items.len() >= RUN {
            let behind = Arc::make_mut(&mut self.runs[at].items).split_off(RUN / 2);
            self.runs.insert(at + 1, Run { from: behind[0].key(), items: Arc::new(behind) });
            if place > RUN / 2 {
                (at, place) = (at + 1, place - RUN / 2);
            }
        }
        let run = &mut self.runs[at];
        run.from = run.from.min(key);
        Arc::make_mut(&mut run.items).insert(place, item);
        self.len += 1;
        true
    }

    /// Takes out the element under a key.
    pub fn remove(&mut self, key: T::Key) -> Option<T> {
        let (run, at) = self.find(key)?;
        self.close();
        self.len -= 1;
        let items = Arc::make_mut(&mut self.runs[run].items);
        let item = items.remove(at);
        self.closed_bytes -= item.shared_bytes();
        if items.is_empty() {
            self.runs.remove(run);
        } else if items.len() < RUN / 4 {
            self.join(run);
        }
        if let Some(log) = self.log.as_mut() {
            log.save(key, Some(&item), 0);
        }
        Some(item)
    }

    /// Joins a short run with the next one, if they fill half of a run at most.
    fn join(&mut self, run: usize) {
        let fits = |behind: &Run<T>| self.runs[run].items.len() + behind.items.len() <= RUN / 2;
        if self.runs.get(run + 1).is_some_and(fits)
            && let Some(behind) = self.runs.remove(run + 1)
        {
            let items = Arc::unwrap_or_clone(behind.items);
            Arc::make_mut(&mut self.runs[run].items).extend(items);
        }
    }

    /// Cuts the first `count` elements off. O(runs that are cut off).
    pub fn split_front(&mut self, count: usize) -> Self {
        self.close();
        let mut front = Self::new();
        while let Some(run) = self.runs.front_mut() {
            let wanted = count - front.len;
            if run.items.len() <= wanted {
                front.len += run.items.len();
                front.runs.extend(self.runs.pop_front());
                continue;
            }
            if wanted > 0 {
                let items = Arc::make_mut(&mut run.items);
                let cut: Vec<T> = items.drain(..wanted).collect();
                front.len += cut.len();
                front.runs.push_back(Run { from: run.from, items: Arc::new(cut) });
            }
            break;
        }
        self.len -= front.len;
        front.closed_bytes = front.iter().map(T::shared_bytes).sum();
        self.closed_bytes -= front.closed_bytes;
        if let Some(log) = self.log.as_mut() {
            front.iter().for_each(|item| log.save(item.key(), Some(item), 0));
        }
        front
    }

    /// Keeps the elements that `keep` wants only. O(n).
    pub fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        let mut kept = Self::new();
        for run in std::mem::take(&mut self.runs) {
            for item in Arc::unwrap_or_clone(run.items) {
                if keep(&item) {
                    kept.insert(item);
                } else if let Some(log) = self.log.as_mut() {
                    log.save(item.key(), Some(&item), 0);
                }
            }
        }
        (self.runs, self.len, self.closed_bytes, self.open) = (kept.runs, kept.len, kept.closed_bytes, None);
    }

    /// All elements, from either end.
    pub fn iter(&self) -> Iter<'_, T> {
        Iter { runs: &self.runs, front: (0, 0), back: (self.runs.len(), 0) }
    }

    /// The elements with these keys, from either end. O(log n) to begin.
    pub fn range(&self, keys: RangeInclusive<T::Key>) -> Iter<'_, T> {
        let (front, mut back) = (self.place(*keys.start()), self.place(*keys.end()));
        if let Some(item) = self.runs.get(back.0).and_then(|run| run.items.get(back.1))
            && item.key() == *keys.end()
        {
            back = next(&self.runs, back);
        }
        Iter { runs: &self.runs, front, back }
    }
}

impl<T: Keyed, const RUN: usize> Record for Runs<T, RUN> {
    fn record(&mut self, meter: &Meter) {
        self.log.start(|| Log { before: BTreeMap::new(), meter: meter.clone() });
    }

    fn is_recording(&self) -> bool {
        self.log.is_some()
    }

    fn rollback(&mut self) {
        let Some(log) = self.log.take() else { return };
        for (key, before) in log.before {
            self.remove(key);
            if let Some(item) = before {
                self.insert(item);
            }
        }
    }

    fn commit(&mut self) {
        *self.log = None;
    }
}

/// Appends to a run, which never has room for more than it may hold.
fn push<T>(items: &mut Vec<T>, most: usize, item: T) {
    if items.len() == items.capacity() {
        items.reserve_exact(items.len().max(4).min(most - items.len()));
    }
    items.push(item);
}

fn next<T: Keyed>(runs: &VecDeque<Run<T>>, (run, at): Place) -> Place {
    if at + 1 == runs[run].items.len() { (run + 1, 0) } else { (run, at + 1) }
}

/// Elements in order, from either end.
pub struct Iter<'a, T: Keyed> {
    runs: &'a VecDeque<Run<T>>,
    front: Place,
    back: Place,
}

impl<'a, T: Keyed> Iterator for Iter<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        if self.front >= self.back {
            return None;
        }
        let (run, at) = self.front;
        self.front = next(self.runs, self.front);
        self.runs[run].items.get(at)
    }
}

impl<T: Keyed> DoubleEndedIterator for Iter<'_, T> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front >= self.back {
            return None;
        }
        if self.back.1 == 0 {
            self.back = (self.back.0 - 1, self.runs[self.back.0 - 1].items.len());
        }
        self.back.1 -= 1;
        self.runs[self.back.0].items.get(self.back.1)
    }
}

impl<T: Keyed, const RUN: usize> Runs<T, RUN> {
    /// Presents the sequence as one part, run by run. `move_item` must not change the element's contents.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>, mut move_item: impl FnMut(&mut T, &mut Defrag<'_>)) {
        defrag.each(self.runs.len(), |defrag, index| {
            if index == 0 {
                defrag.deque(&mut self.runs);
            }
            if let Some(items) = defrag.arc(&mut self.runs[index].items) {
                defrag.vec(items);
                items.iter_mut().for_each(|item| move_item(item, defrag));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    impl Keyed for (u16, u8) {
        type Key = u16;

        fn key(&self) -> u16 {
            self.0
        }

        fn shared_bytes(&self) -> usize {
            self.1.into()
        }
    }

    type Few = Runs<(u16, u8), 8>;

    fn check(runs: &Few, model: &BTreeMap<u16, u8>) {
        assert_eq!(runs.len(), model.len());
        assert_eq!(runs.item_bytes(), model.values().map(|value| usize::from(*value)).sum::<usize>());
        assert!(
            runs.runs.iter().all(|run| !run.items.is_empty() && run.items.len() <= 8 && run.from <= run.items[0].0)
        );
        assert!(runs.iter().copied().eq(model.iter().map(|(k, v)| (*k, *v))));
        assert!(runs.iter().rev().copied().eq(model.iter().rev().map(|(k, v)| (*k, *v))));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: if cfg!(miri) { 4 } else { 200 }, failure_persistence: None, ..Default::default() })]

        #[test]
        fn behaves_as_a_tree_and_leaves_clones_alone(
            steps in proptest::collection::vec((0u8..8, 0u16..200, any::<u8>()), 0..300),
            clone_at in 0usize..300,
        ) {
            let (mut runs, mut model) = (Few::new(), BTreeMap::new());
            let mut copy = None;
            for (i, (what, key, value)) in steps.into_iter().enumerate() {
                match what {
                    0..=3 => prop_assert_eq!(runs.insert((key, value)), !model.contains_key(&key)),
                    4 | 5 => prop_assert_eq!(runs.remove(key), model.remove(&key).map(|value| (key, value))),
                    6 => {
                        if let Some(item) = runs.get_mut(key) { item.1 = value; }
                        model.entry(key).and_modify(|old| *old = value);
                    }
                    _ => {
                        let count = usize::from(value % 16).min(model.len());
                        let front = runs.split_front(count);
                        let rest = model.keys().nth(count).map_or(BTreeMap::new(), |key| model.clone().split_off(key));
                        let cut: BTreeMap<u16, u8> = model.iter().take(count).map(|(k, v)| (*k, *v)).collect();
                        check(&front, &cut);
                        model = rest;
                    }
                }
                if what < 4 { model.entry(key).or_insert(value); }
                check(&runs, &model);
                prop_assert_eq!(runs.get(key).map(|item| item.1), model.get(&key).copied());
                prop_assert_eq!(runs.at_or_before(key).map(|item| item.0), model.range(..=key).next_back().map(|(k, _)| *k));
                let end = key.saturating_add(u16::from(value));
                prop_assert!(runs.range(key..=end).copied().eq(model.range(key..=end).map(|(k, v)| (*k, *v))));
                prop_assert!(runs.range(key..=end).rev().copied().eq(model.range(key..=end).rev().map(|(k, v)| (*k, *v))));
                if i == clone_at { copy = Some((runs.clone(), model.clone())); }
            }
            if let Some((runs, model)) = copy { check(&runs, &model); }
            runs.retain(|item| item.1.is_multiple_of(2));
            model.retain(|_, value| value.is_multiple_of(2));
            check(&runs, &model);
        }
    }
}

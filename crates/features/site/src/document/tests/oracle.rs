//! Compares documents with an oracle that keeps every value that was ever written, each in its container, and each
//! site's sets of known and cancelled ones.
//!
//! A value tells which entry it is: a number by its thousands, an object by its member `id`. So the oracle needs no
//! positions. It demands only that two elements have the same order at all sites and times.

use std::collections::{BTreeMap, BTreeSet};

use json::read::{Ref, View};
use proptest::prelude::*;

use super::Sites;

const ROOT: Slot = (usize::MAX, usize::MAX);
const MEMBERS: [&str; 4] = ["a", "b", "l", "o"];

/// The entry of a container, and in it the index of one of [`MEMBERS`] or the identity of an element.
type Slot = (usize, usize);

#[derive(Clone, Copy, PartialEq, Debug)]
enum Value {
    Number,
    Object,
    Array,
    Increment,
}

/// Entries are named by their order in time.
#[derive(Clone, Default)]
struct Knowledge {
    known: BTreeSet<usize>,
    cancelled: BTreeSet<usize>,
}

/// A value that a site shows.
#[derive(Clone)]
struct Shown {
    path: String,
    slot: Slot,
    entry: usize,
    children: Vec<Slot>,
}

#[derive(Default)]
struct Oracle {
    entries: Vec<(Slot, Value)>,
    sites: [Knowledge; 3],
    /// Pairs of elements in the order in which a site has shown them.
    order: BTreeSet<(Slot, Slot)>,
}

impl Oracle {
    fn add(&mut self, site: usize, slot: Slot, value: Value) -> usize {
        self.sites[site].known.insert(self.entries.len());
        self.entries.push((slot, value));
        self.entries.len() - 1
    }

    fn cancel(&mut self, site: usize, slot: Slot) {
        let Knowledge { known, cancelled } = &mut self.sites[site];
        cancelled.extend(known.iter().filter(|entry| self.entries[**entry].0 == slot));
    }

    fn new_element(&self, array: usize) -> Slot {
        (array, self.entries.len())
    }

    /// Overwrites a slot, and returns the text of the new value.
    fn write(&mut self, site: usize, slot: Slot, value: Value, depth: usize) -> String {
        self.cancel(site, slot);
        let entry = self.add(site, slot, value);
        let mut element = |value| self.write(site, self.new_element(entry), value, depth.saturating_sub(1));
        match value {
            Value::Array => format!("[{}]", [Value::Number, Value::Object, Value::Number].map(&mut element).join(",")),
            Value::Object if depth == 0 => format!(r#"{{"id":{entry},"a":{}}}"#, self.member(site, entry, 0, 0)),
            Value::Object => {
                let [a, l, o] = [0, 2, 3].map(|member| self.member(site, entry, member, depth - 1));
                format!(r#"{{"id":{entry},"a":{a},"l":{l},"o":{o}}}"#)
            }
            _ => (1000 * entry).to_string(),
        }
    }

    fn member(&mut self, site: usize, object: usize, member: usize, depth: usize) -> String {
        self.write(site, (object, member), [Value::Number, Value::Number, Value::Array, Value::Object][member], depth)
    }

    fn learn(&mut self, site: usize, other: &Knowledge) {
        self.sites[site].known.extend(&other.known);
        self.sites[site].cancelled.extend(&other.cancelled);
    }

    /// For each slot that has a value: the latest live one, and the number of live increments.
    fn values(&self, site: usize) -> BTreeMap<Slot, (usize, usize)> {
        let Knowledge { known, cancelled } = &self.sites[site];
        let live = || known.difference(cancelled).map(|entry| (*entry, self.entries[*entry]));
        let written = live().filter(|(_, (_, value))| *value != Value::Increment);
        let mut values: BTreeMap<_, _> = written.map(|(entry, (slot, _))| (slot, (entry, 0))).collect();
        for (_, (slot, _)) in live().filter(|(_, (_, value))| *value == Value::Increment) {
            values.entry(slot).and_modify(|(_, increments)| *increments += 1);
        }
        values
    }

    /// Checks a site's document, and returns its values.
    fn check(&mut self, sites: &mut Sites, site: usize) -> Vec<Shown> {
        let (values, root, mut all) = (self.values(site), sites.all[site].data.root(), Vec::new());
        assert_eq!(root.is_some(), values.contains_key(&ROOT));
        root.iter().for_each(|root| self.compare(&values, ("$".into(), ROOT), root.get(), &mut all));
        all
    }

    fn compare(
        &mut self,
        values: &BTreeMap<Slot, (usize, usize)>,
        (path, slot): (String, Slot),
        found: Ref<'_>,
        all: &mut Vec<Shown>,
    ) {
        let number = |value: Ref<'_>| super::text(&value.cloned()).parse::<usize>().unwrap();
        let ((entry, increments), mut children) = (values[&slot], Vec::new());
        match (self.entries[entry].1, found.view()) {
            (Value::Number, View::Number(_)) => assert_eq!(number(found), 1000 * entry + increments, "{path}"),
            (Value::Object, View::Object(members)) => {
                for (name, value) in members.entries().filter(|(name, _)| *name != b"id") {
                    let member = MEMBERS.iter().position(|it| it.as_bytes() == name).unwrap();
                    children.push((format!("{path}.{}", MEMBERS[member]), (entry, member), value));
                }
            }
            (Value::Array, View::Array(elements)) => {
                for (at, (_, value)) in elements.entries().enumerate() {
                    let id = value.children().map(|members| number(members.member(b"id").unwrap().1));
                    let slot = self.entries[id.unwrap_or_else(|| number(value) / 1000)].0;
                    for (_, earlier, _) in &children {
                        self.order.insert((*earlier, slot));
                        assert!(!self.order.contains(&(slot, *earlier)), "{path} has another order");
                    }
                    children.push((format!("{path}[{at}]"), slot, value));
                }
            }
            (expected, _) => panic!("{path} is no {expected:?}"),
        }
        let slots: Vec<_> = children.iter().map(|(_, slot, _)| *slot).collect();
        let expected: BTreeSet<_> = values.range((entry, 0)..=(entry, usize::MAX)).map(|(slot, _)| *slot).collect();
        assert_eq!(BTreeSet::from_iter(slots.iter().copied()), expected, "the children of {path}");
        all.push(Shown { path, slot, entry, children: slots });
        children.into_iter().for_each(|(path, slot, value)| self.compare(values, (path, slot), value, all));
    }

    /// Makes a random change, and returns its command.
    fn change(&mut self, sites: &mut Sites, site: usize) -> String {
        let all = self.check(sites, site);
        if all.is_empty() || sites.below(40) == 0 {
            return format!("JSON.SET k $ {}", self.write(site, ROOT, Value::Object, 1));
        }
        let Shown { path, slot, entry, children } = all[sites.below(all.len())].clone();
        let is_element = path.ends_with(']');
        let [any, element] = [3, 2].map(|kinds| [Value::Number, Value::Object, Value::Array][sites.below(kinds)]);
        match (self.entries[entry].1, sites.below(9)) {
            (_, 0) => {
                self.cancel(site, slot);
                format!("JSON.DEL k {path}")
            }
            (_, 1) | (Value::Number, 2) => {
                let value = if is_element || slot == ROOT && any == Value::Number { Value::Object } else { any };
                format!("JSON.SET k {path} {}", self.write(site, slot, if is_element { element } else { value }, 0))
            }
            (Value::Object | Value::Array, 2) if !is_element => {
                children.iter().for_each(|child| self.cancel(site, *child));
                format!("JSON.CLEAR k {path}")
            }
            (Value::Object, _) => {
                let member = sites.below(MEMBERS.len());
                format!("JSON.SET k {path}.{} {}", MEMBERS[member], self.write(site, (entry, member), any, 0))
            }
            (Value::Array, 3) => {
                let (start, stop) = (sites.below(2), children.len().saturating_sub(1 + sites.below(2)));
                let removed = children.iter().enumerate().filter(|(at, _)| !(start..=stop).contains(at));
                removed.for_each(|(_, child)| self.cancel(site, *child));
                format!("JSON.ARRTRIM k {path} {start} {stop}")
            }
            (Value::Array, choice) => {
                let value = self.write(site, self.new_element(entry), element, 0);
                match choice {
                    4 | 5 => format!("JSON.ARRAPPEND k {path} {value}"),
                    _ => format!("JSON.ARRINSERT k {path} {} {value}", sites.below(children.len() + 1)),
                }
            }
            _ => {
                self.add(site, slot, Value::Increment);
                format!("JSON.NUMINCRBY k {path} 1")
            }
        }
    }

    fn settle(&mut self, sites: &mut Sites) {
        sites.settle();
        for site in 0..3 {
            self.sites.clone().iter().for_each(|other| self.learn(site, other));
            self.check(sites, site);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn documents_agree_with_the_oracle(seed in any::<u64>().no_shrink()) {
        let (sites, oracle, mut states) = (&mut Sites::new(3, seed), &mut Oracle::default(), Vec::new());
        for step in 0..50 {
            let site = sites.below(3);
            match sites.below(30) {
                _ if step == 1 => oracle.settle(sites),
                0 => oracle.settle(sites),
                1 => sites.restart(site),
                2..10 if !states.is_empty() => {
                    let recent = states.len().saturating_sub([3, 50][sites.below(2)]);
                    let (messages, knowledge): &(Vec<_>, _) = &states[recent + sites.below(states.len() - recent)];
                    sites.deliver(site, messages);
                    oracle.learn(site, knowledge);
                }
                _ => {
                    let line = oracle.change(sites, site);
                    sites.run(site, &line);
                }
            }
            sites.convert_at_random();
            oracle.check(sites, site);
            states.push((sites.messages(site), oracle.sites[site].clone()));
        }
        oracle.settle(sites);
    }
}

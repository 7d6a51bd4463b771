//! A map by name whose clones share their entries. A clone is O(1), and a change O(log n).

use std::collections::BTreeSet;
use std::sync::Arc;

use search::index::{Keyed, Sorted};

#[derive(Clone)]
pub struct ByName<V>(Sorted<Keyed<Arc<[u8]>, V>>);

impl<V> Default for ByName<V> {
    fn default() -> Self {
        ByName(Sorted::default())
    }
}

impl<V: Clone> ByName<V> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, name: &[u8]) -> Option<&V> {
        self.entry(name).map(|entry| &entry.1)
    }

    pub fn insert(&mut self, name: &[u8], value: V) {
        self.remove(name);
        self.0.insert(Keyed(name.into(), value));
    }

    pub fn remove(&mut self, name: &[u8]) -> Option<V> {
        let entry = self.entry(name)?.clone();
        self.0.remove(&entry);
        Some(entry.1)
    }

    /// In byte order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &V)> {
        self.0.iter().map(|entry| (&*entry.0, &entry.1))
    }

    pub fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.iter().map(|entry| entry.0)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|entry| entry.1)
    }

    /// The names that only one of the maps has, or whose values differ, in byte order.
    pub fn differences<'a>(&'a self, other: &'a Self) -> Vec<&'a [u8]>
    where
        V: PartialEq,
    {
        let names = BTreeSet::from_iter(self.names().chain(other.names()));
        names.into_iter().filter(|name| self.get(name) != other.get(name)).collect()
    }

    fn entry(&self, name: &[u8]) -> Option<&Keyed<Arc<[u8]>, V>> {
        self.0.leaf_from(|entry| *entry.0 < *name).first().filter(|entry| *entry.0 == *name)
    }
}

impl<V: Clone + PartialEq> PartialEq for ByName<V> {
    fn eq(&self, other: &Self) -> bool {
        // Each insertion allocates its name, so entries that share a name have the same value.
        let mut pairs = self.0.iter().zip(other.0.iter());
        self.0.is_clone_of(&other.0)
            || self.len() == other.len() && pairs.all(|(a, b)| Arc::ptr_eq(&a.0, &b.0) || a.0 == b.0 && a.1 == b.1)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use structures::random::Random;

    use super::*;

    #[test]
    fn every_version_equals_its_model() {
        let (mut random, mut versions) = (Random::new(1), vec![(ByName::default(), BTreeMap::new())]);
        for _ in 0..600 {
            let (old, old_model) = versions.last().unwrap();
            let (mut map, mut model) = (old.clone(), old_model.clone());
            let (name, value) = ([random.below(120) as u8], random.below(3));
            if value == 0 {
                assert_eq!(map.remove(&name), model.remove(&name));
            } else {
                map.insert(&name, value);
                model.insert(name, value);
            }
            assert_eq!((map.get(&name), map == *old), (model.get(&name), model == *old_model));
            assert_eq!(map.differences(old), Vec::from_iter((model != *old_model).then_some(&name[..])));
            versions.push((map, model));
        }
        for (map, model) in versions {
            assert!(map.iter().eq(model.iter().map(|(name, value)| (&name[..], value))));
        }
    }
}

//! Finds the indexes of a key by its prefixes. A clone is O(1), and a change O(log n) for n indexes.

use std::sync::Arc;

use search::index::{Keyed, Sorted};

/// Prefixes in byte order. Those of a key are all prefixes of the last one that does not sort after the key.
#[derive(Clone)]
pub struct Routes<T>(Sorted<Route<T>>);

/// A prefix and the name of its index, with a target.
type Route<T> = Keyed<(Arc<[u8]>, Arc<[u8]>), T>;

impl<T> Default for Routes<T> {
    fn default() -> Self {
        Routes(Sorted::default())
    }
}

impl<T: Clone> Routes<T> {
    pub fn insert(&mut self, name: &[u8], prefixes: &[Vec<u8>], target: &T) {
        routes(name, prefixes, target).for_each(|route| _ = self.0.insert(route));
    }

    pub fn remove(&mut self, name: &[u8], prefixes: &[Vec<u8>], target: &T) {
        routes(name, prefixes, target).for_each(|route| _ = self.0.remove(&route));
    }

    /// The target of each prefix that the key has.
    pub fn of<'a>(&'a self, mut key: &'a [u8]) -> impl Iterator<Item = &'a T> {
        let mut previous: Option<&Route<T>> = None;
        std::iter::from_fn(move || {
            loop {
                let route =
                    self.0.last_before(|it| *it.0.0 <= *key && previous.is_none_or(|previous| it < previous))?;
                let prefix = &*route.0.0;
                previous = Some(route);
                key = &key[..key.iter().zip(prefix).take_while(|(a, b)| a == b).count()];
                if key.len() == prefix.len() {
                    return Some(&route.1);
                }
            }
        })
    }
}

fn routes<T: Clone>(name: &[u8], prefixes: &[Vec<u8>], target: &T) -> impl Iterator<Item = Route<T>> {
    let name = Arc::<[u8]>::from(name);
    prefixes.iter().map(move |prefix| Keyed((prefix[..].into(), name.clone()), target.clone()))
}

#[cfg(test)]
mod tests {
    use structures::random::Random;

    use super::*;

    #[test]
    fn a_key_has_exactly_its_prefixes() {
        let (mut random, mut routes) = (Random::new(1), Routes::default());
        let mut text = || Vec::from_iter((0..random.below(6)).map(|_| b"abc"[random.below(3)]));
        let prefixes = Vec::from_iter((0..=u8::MAX).map(|name| (text(), name)));
        prefixes.iter().for_each(|(prefix, name)| routes.insert(&[*name], std::slice::from_ref(prefix), name));
        let (removed, kept) = prefixes.split_at(150);
        removed.iter().for_each(|(prefix, name)| routes.remove(&[*name], std::slice::from_ref(prefix), name));
        for key in std::iter::repeat_with(text).take(200) {
            let mut expected = Vec::from_iter(kept.iter().filter(|(prefix, _)| key.starts_with(prefix)));
            expected.sort();
            assert!(routes.of(&key).eq(expected.iter().rev().map(|it| &it.1)), "{key:?}");
        }
    }

    #[test]
    fn a_change_copies_few_routes() {
        let (mut routes, target) = (Routes::default(), Arc::new(()));
        (0..2000u16).map(u16::to_be_bytes).for_each(|name| routes.insert(&name, &[name.into()], &target));
        let (before, mut changed) = (Arc::strong_count(&target), routes.clone());
        changed.insert(b"new", &[vec![3]], &target);
        assert!(Arc::strong_count(&target) < before + 100);
    }
}

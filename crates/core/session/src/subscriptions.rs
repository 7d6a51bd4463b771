//! The channels and patterns that one client subscribes to.

use structures::hash::Set;
use structures::trim::Trim;

use crate::pubsub::Kind;

/// Their names by kind. Without any it is a null pointer.
#[derive(Default)]
pub struct Subscriptions(Option<Box<[Names; 3]>>);

type Names = Set<Box<[u8]>>;

impl Subscriptions {
    /// Whether there is none of any kind.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// How many there are of a kind.
    pub fn count(&self, kind: Kind) -> usize {
        self.of(kind).map_or(0, Names::len)
    }

    /// Whether it has this one.
    pub fn contains(&self, kind: Kind, name: &[u8]) -> bool {
        self.of(kind).is_some_and(|names| names.contains(name))
    }

    /// The names of a kind.
    pub fn names(&self, kind: Kind) -> impl Iterator<Item = &[u8]> {
        self.of(kind).into_iter().flatten().map(|name| &**name)
    }

    /// Adds one. False if it was there.
    pub fn insert(&mut self, kind: Kind, name: &[u8]) -> bool {
        self.0.get_or_insert_default()[kind as usize].insert(name.into())
    }

    /// Removes one. False if it was not there.
    pub fn remove(&mut self, kind: Kind, name: &[u8]) -> bool {
        let Some(all) = &mut self.0 else { return false };
        let was_there = all[kind as usize].remove(name);
        all[kind as usize].trim();
        self.0.take_if(|all| all.iter().all(Names::is_empty));
        was_there
    }

    fn of(&self, kind: Kind) -> Option<&Names> {
        self.0.as_ref().map(|all| &all[kind as usize])
    }
}

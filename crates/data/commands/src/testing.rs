//! The harness of `conformance::local`, with this crate's handlers.

use std::ops::{Deref, DerefMut};

use conformance::local;
use keyspace::ShardMap;

mod rollback;

/// A keyspace under test.
pub(crate) struct Keyspace(local::Keyspace);

impl Keyspace {
    pub(crate) fn new() -> Self {
        Keyspace(local::Keyspace::new(crate::HANDLERS))
    }

    /// With a number of shards, a power of two.
    pub(crate) fn with_shards(shards: usize) -> Self {
        Keyspace(local::Keyspace::of(crate::HANDLERS, ShardMap::new(shards)))
    }

    /// The same on a node of a cluster.
    pub(crate) fn of_cluster(shards: usize) -> Self {
        Keyspace(local::Keyspace::of(crate::HANDLERS, ShardMap::by_slot(shards)))
    }
}

impl Deref for Keyspace {
    type Target = local::Keyspace;

    fn deref(&self) -> &local::Keyspace {
        &self.0
    }
}

impl DerefMut for Keyspace {
    fn deref_mut(&mut self) -> &mut local::Keyspace {
        &mut self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_hold() {
        local::check_pages(concat!(env!("CARGO_MANIFEST_DIR"), "/src"), crate::HANDLERS);
    }

    #[test]
    fn a_command_is_run_and_answered_as_text() {
        let mut s = Keyspace::new();
        assert_eq!(s.run("GET missing"), "nil");
        let key = s.map.key(b"k");
        s.look(|space| space.set_string(&key, b"a\r\n", keyspace::Expiry::None));
        assert_eq!(s.run("get k"), "\"a\\r\\n\"");
        assert_eq!(s.run("GET"), "-ERR wrong number of arguments for 'get' command");
        assert!(s.effects().is_empty() && s.events().is_empty());
        s.run("GET missing");
        assert_eq!(s.events(), ["keymiss missing"]);
    }
}

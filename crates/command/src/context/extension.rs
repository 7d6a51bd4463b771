//! What the handlers of extension types need beyond their declared keys: limits, linked keys and the term index.

use std::sync::Arc;

use keyspace::Key;
use resp::error::{self, Error};
use value::extension::ValueType;

use super::Context;

/// Smaller allocations may exceed `maxmemory`, as those of any command do.
const LARGE_ALLOCATION: usize = 64 * 1024;

/// The keys that a user may read.
#[derive(Clone)]
pub struct Readable(pub Arc<KeyFilter>);

type KeyFilter = dyn Fn(&[u8]) -> bool + Send + Sync;

impl std::fmt::Debug for Readable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Readable")
    }
}

impl Context<'_, '_> {
    /// Whether a value, or a reply, of so many bytes may be allocated: the limits are `proto-max-bulk-len` and `maxmemory`.
    /// A command from the primary or the AOF has none.
    pub fn check_allocation(&self, bytes: usize) -> Result<(), Error> {
        let env = self.env;
        if env.obey {
            return Ok(());
        }
        if bytes > env.max_string {
            return Err(error::keys::VALUE_TOO_LARGE);
        }
        if bytes < LARGE_ALLOCATION || env.max_memory == 0 {
            return Ok(());
        }
        let used = if env.evicts { 0 } else { self.space.declared_memory() };
        if used.saturating_add(bytes as u64) > env.max_memory { Err(error::common::OOM) } else { Ok(()) }
    }

    /// A key that the value of one of the command's keys links to, for a command with `Traits::FOLLOWS_LINKS`. It is then used like
    /// a declared key. `None` if it cannot be on this node, because it is in another hash slot than `from`.
    pub fn linked_key<'k>(&self, from: &Key<'_>, name: &'k [u8]) -> Option<Key<'k>> {
        let key = self.space.key(name);
        (self.space.map().may_link(from, &key) && self.space.holds(&key)).then_some(key)
    }

    /// The sorted names of the selected database's keys of a type that have a term, for a `global` command with
    /// `Traits::READS_BY_PATTERN`. In a cluster it fails, because one node has only a part of the answer.
    pub fn indexed_keys(&mut self, of: &'static ValueType, term: &[u8]) -> Result<Vec<Box<[u8]>>, Error> {
        if self.env.cluster {
            return Err(error::keys::no_cluster_query(self.row.fullname));
        }
        Ok(self.space.keys_with_term(of, term))
    }

    /// Whether the user may read a key, for a command with `Traits::READS_BY_PATTERN`.
    pub fn may_read(&self, name: &[u8]) -> bool {
        self.env.readable.as_ref().is_none_or(|readable| (readable.0)(name))
    }
}

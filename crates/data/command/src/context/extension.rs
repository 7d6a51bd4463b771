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

/// The two phases of a command that answers for all shards of a cluster.
#[derive(Clone, Debug)]
pub enum Gather {
    /// The handler sees these keys, and writes its part of the answer in an encoding of its own, which does not begin with `-`.
    Part(Readable),
    /// The handler sees no key, and writes the reply from these parts.
    Merge(Vec<Vec<u8>>),
}

/// So much output is never refused for lack of memory.
const SMALL_REPLY: u64 = 16 << 20;
/// Nor is one reply of this size, whatever precedes it.
const TINY_REPLY: usize = 64 << 10;

/// See [`Context::repetition_limit`].
#[derive(Clone, Copy)]
pub struct RepetitionLimit(usize);

impl RepetitionLimit {
    /// Whether a reply may take another element. Fails once it is larger than `maxmemory`.
    pub fn allows_more(self, reply: &mut resp::reply::Reply) -> Result<bool, Error> {
        if reply.len() > self.0 { Err(error::common::OOM) } else { Ok(!reply.overflows()) }
    }
}

impl Context<'_, '_> {
    /// The most bytes that a value, or a reply, may take: the limits are `proto-max-bulk-len` and `maxmemory`. A command from the
    /// primary or the AOF has none.
    pub fn allocation_limit(&self) -> usize {
        let env = self.env;
        if env.obey {
            return usize::MAX;
        }
        if env.max_memory == 0 {
            return env.max_string;
        }
        let used = if env.evicts { 0 } else { self.space.declared_memory() };
        let room = usize::try_from(env.max_memory.saturating_sub(used)).unwrap_or(usize::MAX);
        env.max_string.min(room.max(LARGE_ALLOCATION))
    }

    /// The limit of a reply that repeats elements as often as an argument says. Unsent replies count too, such as
    /// the earlier ones of a transaction.
    pub fn repetition_limit(&self) -> RepetitionLimit {
        let most = if self.env.max_memory == 0 { u64::MAX } else { self.env.max_memory.max(SMALL_REPLY) };
        RepetitionLimit((most as usize).max(self.reply.len() + TINY_REPLY))
    }

    /// Fails if so many bytes exceed [`Context::allocation_limit`].
    pub fn check_allocation(&self, bytes: usize) -> Result<(), Error> {
        match bytes {
            _ if bytes <= LARGE_ALLOCATION.min(self.env.max_string) || bytes <= self.allocation_limit() => Ok(()),
            _ if bytes > self.env.max_string => Err(error::keys::VALUE_TOO_LARGE),
            _ => Err(error::common::OOM),
        }
    }

    /// A key that the value of one of the command's keys links to, for a command with `Traits::FOLLOWS_LINKS`. It is then used like
    /// a declared key. `None` if it cannot be on this node, because it is in another hash slot than `from`.
    pub fn linked_key<'k>(&self, from: &Key<'_>, name: &'k [u8]) -> Option<Key<'k>> {
        let key = self.space.key(name);
        (self.space.map().may_link(from, &key) && self.space.holds(&key)).then_some(key)
    }

    /// [`keyspace::Space::keys_with_terms`], for a `global` command with `Traits::READS_BY_PATTERN`. In a cluster it needs
    /// [`Gather::Part`], because one node has only a part of the answer.
    pub fn indexed_keys(&mut self, of: &'static ValueType, groups: &[Vec<Vec<u8>>]) -> Result<Vec<Box<[u8]>>, Error> {
        match &self.env.gather {
            Some(Gather::Part(Readable(is_visible))) => {
                Ok(self.space.keys_with_terms(of, groups).into_iter().filter(|name| is_visible(name)).collect())
            }
            _ if self.env.cluster => Err(error::keys::no_cluster_query(self.row.fullname)),
            _ => Ok(self.space.keys_with_terms(of, groups)),
        }
    }

    /// Whether the user may read a key, for a command with `Traits::READS_BY_PATTERN`.
    pub fn may_read(&self, name: &[u8]) -> bool {
        self.env.readable.as_ref().is_none_or(|readable| (readable.0)(name))
    }
}

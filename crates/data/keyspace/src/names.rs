//! Lets the small hashes of a shard share the names of their fields (`structures::record`).
//!
//! Each shard has its own table, so sharing takes no other lock. The lists of names are working memory, bounded by the table's size.

use structures::entry::{Payload, PayloadMut};
use value::Value;

use crate::{Key, Space};

impl Space<'_> {
    /// A command has added fields to a hash, or removed some.
    pub fn share_names(&mut self, key: &Key<'_>) {
        let db = self.db;
        let shard = self.shard(key);
        let mut names = std::mem::take(&mut shard.names);
        let (table, mut observers) = shard.parts(db, key.hash);
        if let Some(mut found) = table.find_mut(key.hash, key.bytes, &mut observers)
            && matches!(found.get().payload(), Payload::Value(Value::Hash(hash)) if hash.has_own_names())
            && let PayloadMut::Value(Value::Hash(hash)) = found.get_mut().payload_mut()
        {
            hash.share_names(&mut names, key.hash);
        }
        shard.names = names;
    }

    /// The same for a value that is about to be stored. The hashes of hidden databases have names of their own.
    #[inline]
    pub(crate) fn share_names_of(&mut self, key: &Key<'_>, value: &mut Value) {
        if let Value::Hash(hash) = value
            && self.db.index() < self.databases()
        {
            hash.share_names(&mut self.shard(key).names, key.hash);
        }
    }
}

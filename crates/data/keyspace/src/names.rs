//! Turns small hashes into records, which share the names of their fields (`structures::record`).
//!
//! All shards of a keyspace have the same table of names, which declares its memory in the ledger itself.

use structures::entry::PayloadMut;
use structures::record::{Arrival, NameTable};
use value::{Hash, Limits, Value};

use crate::{Key, Space};

impl Space<'_> {
    /// A command has added fields to a hash that had names of its own, or to a new one.
    pub fn share_names(&mut self, key: &Key<'_>, is_new: bool) {
        self.edit_with_names(key, is_new, Hash::pack);
    }

    /// Gives the empty hash under a key its first names and values, and returns how many fields it has then.
    pub fn fill_hash<'a>(
        &mut self,
        key: &Key<'_>,
        fields: impl Iterator<Item = [&'a [u8]; 2]> + Clone,
        limits: &Limits,
    ) -> usize {
        let mut len = 0;
        self.edit_with_names(key, true, |hash, names, arrival| {
            hash.fill(fields, limits, names, arrival);
            len = hash.len();
        });
        len
    }

    fn edit_with_names(&mut self, key: &Key<'_>, is_new: bool, edit: impl FnOnce(&mut Hash, &NameTable, Arrival)) {
        let arrival = if is_new { self.arrival() } else { Arrival::Written };
        let db = self.db;
        let shard = self.shard(key);
        let names = shard.names.take().unwrap_or_default();
        let (table, mut observers) = shard.parts(db, key.hash);
        if let Some(mut found) = table.find_mut(key.hash, key.bytes, &mut observers)
            && let PayloadMut::Value(Value::Hash(hash)) = found.get_mut().payload_mut()
        {
            edit(hash, &names, arrival);
        }
        shard.names = Some(names);
    }

    /// Gives the keyspace, which is empty, another table. The former one stops counting: the hashes that still use it
    /// are being freed or written to a snapshot. The operation must hold every shard.
    pub fn replace_names(&mut self, names: &NameTable) {
        if let Some((_, shard)) = self.shards.first() {
            shard.names.iter().for_each(|former| former.report_to(None));
            shard.counts.ledger.iter().for_each(|ledger| ledger.count_names(names));
        }
        self.shards.iter_mut().for_each(|(_, shard)| shard.keep_names_in(names));
    }

    /// Like [`Space::share_names`], for a whole value that is about to be stored. The hashes of hidden databases have
    /// names of their own.
    #[inline]
    pub(crate) fn share_names_of(&mut self, key: &Key<'_>, value: &mut Value) {
        if let Value::Hash(hash) = value
            && self.db.index() < self.databases()
        {
            hash.pack(self.shard(key).names.get_or_insert_default(), Arrival::Loaded);
        }
    }
}

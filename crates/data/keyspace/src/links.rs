//! Keys that a value links to (`DataType::links`). A link is a name in the same database, which may or may not exist.

use structures::entry::{Payload, PayloadMut};
use value::Value;

use crate::{DbIndex, Key, Shard, Space};

impl Shard {
    /// Reports the links of a key of this shard, expired or not, except those to other hash slots.
    pub fn links(&self, db: DbIndex, key: &Key<'_>, mut report: impl FnMut(Key<'_>)) {
        let found = self.db(db).tables.find(key);
        if let Some(Payload::Value(Value::Extension(value))) = found.as_ref().map(|found| found.payload()) {
            value.links(&mut |name| {
                let linked = self.map.key(name);
                if self.map.may_link(key, &linked) {
                    report(linked);
                }
            });
        }
    }
}

impl Space<'_> {
    /// The value under `to` was under `from`: updates the values that it links to. The operation holds their shards.
    pub fn follow_rename(&mut self, from: &Key<'_>, to: &Key<'_>) {
        let (db, mut names) = (self.db, Vec::<Box<[u8]>>::new());
        self.shard(to).links(db, to, |linked| names.push(linked.bytes.into()));
        for name in &names {
            let key = self.key(name);
            if key.bytes == to.bytes || !self.holds(&key) || !self.alive(&key) {
                continue;
            }
            let mut links_back = false;
            self.shard(&key).links(db, &key, |linked| links_back |= linked.bytes == from.bytes);
            if !links_back {
                continue;
            }
            let (table, mut observers) = self.change(&key);
            if let Some(found) = table.find_mut(key.hash, key.bytes, &mut observers)
                && let PayloadMut::Value(Value::Extension(value)) = found.into_payload_mut()
            {
                value.relink(from.bytes, to.bytes);
            }
            self.touch(&key);
        }
    }
}

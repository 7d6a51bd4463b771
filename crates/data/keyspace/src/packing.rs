//! Where keys and strings are stored in the packed forms of `structures::codec`.

use structures::codec::Id;
use structures::entry::Entry;
use structures::record::Arrival;
use value::Value;

use crate::shadow::Layer;
use crate::{Key, OnExpired, Space, Templates};

/// The binary form of a string that is a UUID or a digest. A shorter ID would save too little for the time that it takes.
#[inline(always)]
pub(crate) fn id_of(string: &[u8]) -> Option<Id> {
    (string.len() >= 32).then(|| Id::of(string))?
}

impl Space<'_> {
    /// The templates of these shards' keys.
    pub fn templates(&self) -> Templates {
        self.shards.first().map(|(_, shard)| shard.packer.templates().clone()).unwrap_or_default()
    }

    /// Runs `f`, which stores keys from another server or a file. They get the allowance of templates that loads have.
    pub fn restoring<R>(&mut self, f: impl FnOnce(&mut Self) -> R) -> R {
        let former = std::mem::replace(&mut self.is_restoring, true);
        let result = f(self);
        self.is_restoring = former;
        result
    }

    /// Whether a string must be stored as its bytes. Readers borrow those of a shadow.
    #[inline]
    pub(crate) fn keeps_strings_plain(&self) -> bool {
        Layer::of(self.db, self.databases()) != Layer::Keys
    }

    /// Commands that are obeyed come from an AOF, a primary or a slot migration.
    #[inline]
    pub(crate) fn arrival(&self) -> Arrival {
        if self.is_restoring || self.on_expired == OnExpired::Obey { Arrival::Loaded } else { Arrival::Written }
    }

    /// Packs the key of an entry that is about to be stored.
    pub(crate) fn pack_key(&mut self, key: &Key<'_>, entry: &mut Entry<Value>) {
        let arrival = self.arrival();
        entry.pack_key(&mut self.shard(key).packer, arrival);
    }
}

//! Hidden databases for the metadata of an active-active site.
//!
//! ```text
//!   db 3            cart ─► {apple, pear}          what clients see
//!   db 3 + 0x4000   cart ─► {field ─► bytes, …}    its shadow: saved, replicated and migrated with it
//!   db 3 + 0x8000   queue ─► sorted set            an index that is derived from the shadow, and never leaves the server
//!   db 3 + 0xc000   cart ─► set                    likewise: the live fields of a shadow that has many tombstones
//! ```
//!
//! A key's shard and slot do not depend on its database, so a key and its shadow share a lock. Shadows are ordinary entries, so
//! snapshots, rollbacks, slot tables and defragmentation handle them like any other. This module does not interpret them; crate
//! `site` does. A shadow that has only its [`ROOT`] field is stored as a string, a small one as a `raw` string of
//! packed fields, and any other as a hash.
//!
//! Costs: nothing on a server that is not a site.

mod note;
mod packed;

use newtypes::Slot;
use structures::entry::{Entry, Payload, PayloadMut};
use structures::table::FoundMut;
use value::{Hash, Item, ItemText, Limits, RawString, Set, Value, Zset};

pub use self::note::{AUX_FIELD, FOLDED, Fields, Note, NoteWriter};
use self::packed::Packer;
use crate::mutation::EMBED_MAX;
use crate::{DbIndex, Deletion, Expiry, Key, Shard, ShardId, Space, UnixMillis, View};

/// How many databases a server with shadows can have.
pub const MAX_DATABASES: usize = 0x4000;

/// The name of the field that every shadow has.
pub const ROOT: &[u8] = b"";

/// A hash that shrinks to so many fields is packed again.
const FEW_FIELDS: usize = 4;

/// What a database holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Layer {
    /// Keys that clients see.
    Keys,
    /// The shadows of this database.
    Shadows(DbIndex),
    /// Derived indexes.
    Indexes,
}

impl Layer {
    /// The layer of a database, on a server whose clients have so many.
    pub fn of(db: DbIndex, databases: usize) -> Layer {
        match db.index() {
            index if index < databases => Layer::Keys,
            index if index < 2 * MAX_DATABASES => Layer::Shadows(DbIndex(db.0 % MAX_DATABASES as u16)),
            _ => Layer::Indexes,
        }
    }
}

/// The database that has the shadows of this one.
pub fn shadows_of(db: DbIndex) -> DbIndex {
    DbIndex(db.0 + MAX_DATABASES as u16)
}

fn indexes_of(db: DbIndex) -> DbIndex {
    DbIndex(db.0 + 2 * MAX_DATABASES as u16)
}

fn live_sets_of(db: DbIndex) -> DbIndex {
    DbIndex(db.0 + 3 * MAX_DATABASES as u16)
}

/// The hidden databases that belong to one of `databases`.
pub fn hidden_of(db: DbIndex, databases: usize) -> impl Iterator<Item = DbIndex> {
    (databases <= MAX_DATABASES).then(|| [shadows_of(db), indexes_of(db), live_sets_of(db)]).into_iter().flatten()
}

/// The fields of one shadow.
#[derive(Clone, Copy)]
pub struct Shadow<'s>(pub Payload<'s, Value>);

impl<'s> Shadow<'s> {
    /// One field.
    #[inline]
    pub fn get(self, name: &[u8]) -> Option<&'s [u8]> {
        match self.0 {
            Payload::Value(Value::Hash(hash)) => bytes_of(hash.get(name)?),
            Payload::Bytes { bytes, raw: true } => packed::fields(bytes).find(|it| it.0 == name).map(|it| it.1),
            _ if !name.is_empty() => None,
            Payload::Bytes { bytes, .. } => Some(bytes),
            // Hidden databases are never compressed.
            Payload::Value(Value::Raw(raw)) if let value::StringRef::Bytes(bytes) = raw.string() => Some(bytes),
            Payload::Int(_) | Payload::Id(_) | Payload::Value(_) => None,
        }
    }

    /// The names and values of all fields but the root.
    pub fn elements(self) -> impl Iterator<Item = (&'s [u8], &'s [u8])> {
        let hash = if let Payload::Value(Value::Hash(hash)) = self.0 { Some(hash) } else { None };
        let fields = hash.into_iter().flat_map(Hash::iter);
        let fields = fields.filter_map(|it| bytes_of(it.field).zip(bytes_of(it.value)));
        packed::fields(self.packed()).chain(fields).filter(|(name, _)| *name != ROOT)
    }

    /// Empty unless its fields are packed.
    fn packed(self) -> &'s [u8] {
        if let Payload::Bytes { bytes, raw: true } = self.0 { bytes } else { &[] }
    }

    fn fields(self) -> impl Iterator<Item = (&'s [u8], &'s [u8])> {
        self.get(ROOT).map(|root| (ROOT, root)).into_iter().chain(self.elements())
    }

    /// How many fields it has beside the root. `O(1)`.
    pub fn element_count(self) -> usize {
        let Payload::Value(Value::Hash(hash)) = self.0 else {
            return packed::fields(self.packed()).filter(|(name, _)| !name.is_empty()).count();
        };
        hash.len() - usize::from(hash.contains(ROOT))
    }

    /// The notes that recreate it.
    pub fn notes(self, key: &[u8]) -> Vec<Vec<u8>> {
        let mut writer = NoteWriter::new(key);
        self.fields().for_each(|(name, value)| writer.add(name, Some(value)));
        writer.finish().collect()
    }
}

/// Sets a field of a shadow that will have more than a root. Returns its new value if it must become a hash.
fn set_field(mut found: FoundMut<'_, Entry<Value>>, name: &[u8], value: &[u8], limits: &Limits) -> Option<Value> {
    let (shadow, mut packer) = (Shadow(found.get().payload()), Packer::new());
    let packed = match shadow.0 {
        Payload::Value(Value::Hash(_)) => {
            if let PayloadMut::Value(Value::Hash(hash)) = found.into_payload_mut() {
                hash.set_verbatim(name, value, limits);
            }
            return None;
        }
        Payload::Bytes { bytes, raw: true } => {
            let (before, after) = packed::around(bytes, name);
            packer.extend(before).and_then(|it| it.push(name, value)?.extend(after))
        }
        Payload::Bytes { bytes, .. } => packer.push(ROOT, bytes).and_then(|it| it.push(name, value)),
        _ => None,
    };
    match packed {
        Some(packer) => found.get_mut().set_bytes(packer.bytes(), true).and(None),
        None => Some(hash_of(shadow.fields().chain([(name, value)]), limits)),
    }
}

fn hash_of<'f>(fields: impl Iterator<Item = (&'f [u8], &'f [u8])>, limits: &Limits) -> Value {
    let mut hash = Hash::new();
    fields.for_each(|(name, value)| hash.set_verbatim(name, value, limits));
    Value::Hash(hash)
}

/// Names and values are stored verbatim, and never look like integers.
fn bytes_of(item: Item<'_>) -> Option<&[u8]> {
    if let Item::Bytes(bytes) = item { Some(bytes) } else { None }
}

/// One step of active expiry, for the owner of the shadows to carry out. See [`Shard::due`].
pub struct DueScan<'s> {
    /// The locked shard.
    pub shard: &'s mut Shard,
    /// Its number.
    pub id: ShardId,
    /// The database to search.
    pub db: DbIndex,
    /// The present time.
    pub now: UnixMillis,
    /// Where the search continues.
    pub cursor: u64,
    /// How many buckets it may visit.
    pub budget: usize,
}

impl Shard {
    /// The shadow of a key.
    pub fn shadow(&self, db: DbIndex, key: &[u8]) -> Option<Shadow<'_>> {
        self.db(shadows_of(db)).tables.find(&self.map.key(key)).map(|entry| Shadow(View(entry).payload()))
    }

    /// The keys of a cluster slot that have only a shadow.
    pub fn deleted_keys(&self, db: DbIndex, slot: Slot) -> impl Iterator<Item = ItemText<'_>> {
        let names = self.db(shadows_of(db)).slot_views(slot.number()).map(|view| view.key());
        names.filter(move |name| self.db(db).tables.find(&self.map.key(name)).is_none())
    }
}

impl Space<'_> {
    /// The entry of a key, even if it has expired. It leaves no trace.
    #[inline]
    pub fn stored(&self, key: &Key<'_>) -> Option<View<'_>> {
        self.stored_in(self.db, key)
    }

    fn stored_in(&self, db: DbIndex, key: &Key<'_>) -> Option<View<'_>> {
        let table = self.shard_ref(self.map.of(key.hash))?.db(db).tables.of(key.hash);
        // Most servers have no index and no live set.
        if table.is_empty() { None } else { table.find_inline(key.hash, key.bytes).map(View) }
    }

    /// The shadow of a key.
    #[inline]
    pub fn shadow(&self, key: &Key<'_>) -> Option<Shadow<'_>> {
        self.stored_in(shadows_of(self.db), key).map(|view| Shadow(view.payload()))
    }

    /// Sets or removes one field of a key's shadow.
    pub fn set_shadow_field(&mut self, key: &Key<'_>, name: &[u8], value: Option<&[u8]>, limits: &Limits) {
        if value.is_some() {
            self.update_shadow_field(key, name, limits, |_| value);
        } else {
            self.in_hidden(shadows_of(self.db), |space| space.remove_field(key, name));
        }
    }

    /// Sets a field to what `update` returns for the present shadow, unless that is `None`. One probe of the table, two
    /// if the shadow is new or changes its form.
    #[inline]
    pub fn update_shadow_field<V: AsRef<[u8]>>(
        &mut self,
        key: &Key<'_>,
        name: &[u8],
        limits: &Limits,
        update: impl FnOnce(Option<Shadow<'_>>) -> Option<V>,
    ) -> Option<V> {
        self.in_hidden(shadows_of(self.db), |space| {
            let (table, mut observers) = space.change(key);
            let Some(mut found) = table.find_mut(key.hash, key.bytes, &mut observers) else {
                return update(None).inspect(|new| space.create_shadow(key, name, new.as_ref(), limits));
            };
            let new = update(Some(Shadow(found.get().payload())))?;
            let value = new.as_ref();
            match found.get().payload() {
                Payload::Bytes { bytes, raw: false } if name.is_empty() && value.len() == bytes.len() => {
                    if let PayloadMut::Bytes { bytes, .. } = found.into_payload_mut() {
                        bytes.copy_from_slice(value);
                    }
                }
                Payload::Bytes { raw: false, .. } if name.is_empty() && value.len() <= EMBED_MAX => {
                    found.get_mut().set_bytes(value, false);
                }
                Payload::Bytes { raw: false, .. } | Payload::Value(Value::Raw(_)) if name.is_empty() => {
                    drop(found);
                    space.set_string(key, value, Expiry::None);
                }
                Payload::Value(Value::Hash(hash)) if hash.len() <= FEW_FIELDS => {
                    set_field(found, name, value, limits);
                    space.repack(key);
                }
                _ => {
                    if let Some(hash) = set_field(found, name, value, limits) {
                        space.insert_value(key, hash, Expiry::None);
                    }
                }
            }
            Some(new)
        })
    }

    fn create_shadow(&mut self, key: &Key<'_>, name: &[u8], value: &[u8], limits: &Limits) {
        if name == ROOT {
            self.set_string(key, value, Expiry::None);
        } else if let Some(packer) = Packer::new().push(name, value) {
            self.set_raw(key, RawString::from_bytes(packer.bytes()), Expiry::None);
        } else {
            self.insert_value(key, hash_of([(name, value)].into_iter(), limits), Expiry::None);
        }
    }

    fn remove_field(&mut self, key: &Key<'_>, name: &[u8]) {
        let rest = match self.stored(key).map(|view| view.payload()) {
            Some(Payload::Value(Value::Hash(_))) => return self.remove_from_hash(key, name),
            Some(Payload::Bytes { bytes, raw: true }) => <[_; 2]>::from(packed::around(bytes, name)).concat(),
            Some(_) if name == ROOT => Vec::new(),
            _ => return,
        };
        let mut fields = packed::fields(&rest);
        match (fields.next(), fields.next()) {
            (None, _) => drop(self.remove(key, Deletion::Sync)),
            (Some((ROOT, root)), None) => self.set_string(key, root, Expiry::None),
            _ => self.set_raw(key, RawString::from_bytes(&rest), Expiry::None),
        }
    }

    fn remove_from_hash(&mut self, key: &Key<'_>, name: &[u8]) {
        let Ok(Some(hash)) = self.edit::<Hash>(key) else { return };
        hash.remove(name);
        match (hash.len(), hash.get(ROOT)) {
            (0, _) => drop(self.remove(key, Deletion::Sync)),
            (1, Some(root)) => {
                let root = root.to_vec();
                self.set_string(key, &root, Expiry::None);
            }
            (..=FEW_FIELDS, _) => self.repack(key),
            _ => {}
        }
    }

    /// Turns a hash back into packed fields, if they fit.
    fn repack(&mut self, key: &Key<'_>) {
        let (shadow, mut packer) = (self.stored(key).map(|view| Shadow(view.payload())), Packer::new());
        if shadow.is_some_and(|shadow| shadow.fields().all(|(name, value)| packer.push(name, value).is_some())) {
            self.set_raw(key, RawString::from_bytes(packer.bytes()), Expiry::None);
        }
    }

    /// The entries that a key has in the hidden databases, on a server whose clients have so many.
    pub fn hidden_entries(&self, key: &Key<'_>, databases: usize) -> impl Iterator<Item = View<'_>> {
        hidden_of(self.db, databases).filter_map(move |db| self.stored_in(db, key))
    }

    /// Removes the shadow of a key.
    pub fn remove_shadow(&mut self, key: &Key<'_>) {
        self.in_hidden(shadows_of(self.db), |space| space.remove(key, Deletion::Lazy));
    }

    /// The index of a key.
    pub fn index(&self, key: &Key<'_>) -> Option<&Zset> {
        self.stored_in(indexes_of(self.db), key)?.collection().ok()
    }

    /// Changes the index of a key. An empty index is not stored.
    pub fn edit_index<R>(&mut self, key: &Key<'_>, edit: impl FnOnce(&mut Zset) -> R) -> R {
        self.in_hidden(indexes_of(self.db), |space| {
            let index = space.edit_or_create::<Zset>(key).expect("an index is a sorted set");
            let result = edit(index);
            if index.is_empty() {
                space.remove(key, Deletion::Sync);
            }
            result
        })
    }

    /// Removes the index of a key.
    pub fn remove_index(&mut self, key: &Key<'_>) {
        if self.index(key).is_some() {
            self.in_hidden(indexes_of(self.db), |space| space.remove(key, Deletion::Lazy));
        }
    }

    /// The set of a key's live fields, if it has one.
    pub fn live_set(&self, key: &Key<'_>) -> Option<&Set> {
        self.stored_in(live_sets_of(self.db), key)?.collection().ok()
    }

    /// Changes that set, or creates it. It must not be left empty.
    pub fn edit_live_set<R>(&mut self, key: &Key<'_>, edit: impl FnOnce(&mut Set) -> R) -> R {
        self.in_hidden(live_sets_of(self.db), |space| edit(space.edit_or_create(key).expect("a live set is a set")))
    }

    /// Removes that set.
    pub fn remove_live_set(&mut self, key: &Key<'_>) {
        if self.live_set(key).is_some() {
            self.in_hidden(live_sets_of(self.db), |space| space.remove(key, Deletion::Lazy));
        }
    }

    /// Applies a note about a key of the selected database.
    pub fn apply_note(&mut self, note: &Note<'_>, limits: &Limits) {
        let Some(key) = note.key().map(|name| self.key(name)) else { return };
        self.remove_index(&key);
        self.remove_live_set(&key);
        match note {
            Note::Update(_, fields) => {
                fields.clone().for_each(|(name, value)| self.set_shadow_field(&key, name, value, limits));
            }
            Note::Remove(_) => self.remove_shadow(&key),
            Note::Splice(..) | Note::State(_) => {}
        }
    }

    /// Runs `work` in a hidden database, where it causes no keyspace events.
    #[inline]
    fn in_hidden<R>(&mut self, db: DbIndex, work: impl FnOnce(&mut Self) -> R) -> R {
        let (selected, wanted) = (self.select(db), std::mem::take(&mut self.wanted));
        let result = work(self);
        (self.db, self.wanted) = (selected, wanted);
        result
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use smallvec::SmallVec;

    use super::*;
    use crate::ShardMap;

    fn bytes(byte: u8, len: impl Strategy<Value = usize>) -> impl Strategy<Value = Vec<u8>> {
        len.prop_map(move |len| vec![byte; len])
    }

    #[test]
    fn a_large_shadow_lends_fields_that_look_like_ids() {
        let (map, limits) = (ShardMap::new(1), Limits::default());
        let mut shard = Shard::new(1, map);
        let space = &mut Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), DbIndex(0), UnixMillis(1));
        let (key, names) = (space.key(b"k"), Vec::from_iter((1000..1600).map(|n| format!("id:{n}").into_bytes())));
        names.iter().for_each(|name| space.set_shadow_field(&key, name, Some(name), &limits));
        assert!(names.iter().all(|name| space.shadow(&key).unwrap().get(name) == Some(name)));
    }

    proptest! {
        #[test]
        fn a_shadow_is_a_map_in_each_of_its_forms(
            steps in prop::collection::vec(
                (
                    bytes(1, prop_oneof![9 => 0..2usize, 9 => 0..6usize, 1 => 255..257usize]),
                    prop::option::weighted(0.6, (0..3u8).prop_flat_map(|byte| {
                        bytes(byte, prop_oneof![9 => 1..3usize, 3 => 240..260usize, 1 => 511..515usize])
                    })),
                ),
                1..60,
            ),
        ) {
            let (map, limits, mut model) = (ShardMap::new(1), Limits::default(), BTreeMap::new());
            let mut shard = Shard::new(1, map);
            let space = &mut Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), DbIndex(0), UnixMillis(1));
            let key = space.key(b"k");
            for (name, value) in &steps {
                space.set_shadow_field(&key, name, value.as_deref(), &limits);
                match value {
                    Some(value) => model.insert(&name[..], &value[..]),
                    None => model.remove(&name[..]),
                };
                let shadow = space.shadow(&key);
                prop_assert_eq!(shadow.is_some(), !model.is_empty());
                let Some(shadow) = shadow else { continue };
                let mut fields: Vec<_> = shadow.fields().collect();
                fields.sort_unstable();
                prop_assert_eq!(fields, Vec::from_iter(model.clone()));
                prop_assert_eq!(shadow.get(name), value.as_deref());
                prop_assert_eq!(shadow.element_count(), model.keys().filter(|name| !name.is_empty()).count());
            }
        }
    }
}

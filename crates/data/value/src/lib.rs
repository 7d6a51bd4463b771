//! The types of the store with their encodings: string, list, set, hash, sorted set, stream, vector set, array.
//!
//! A small collection takes a few bytes per element and a large one has O(1) or O(log n) operations, transparently to the
//! commands. Each type is one struct with one set of operations and several encodings inside, between which it converts
//! by the [`Limits`] that every growing operation is given:
//!
//! | type | encodings | |
//! |---|---|---|
//! | string | `int`, `embstr`, `raw` | the first two live inside the keyspace entry; [`RawString`] is the third |
//! | [`List`] | `listpack`, `quicklist` | |
//! | [`Set`] | `intset`, `listpack`, `hashtable` | members may expire in the last |
//! | [`struct@Hash`] | `listpack`, `hashtable` | fields may expire in the latter |
//! | [`Zset`] | `listpack`, `skiplist` | Redis' names; the latter is a B+tree |
//! | [`Stream`] | `stream` | blocks of entries |
//! | [`VectorSet`] | `raw` | Redis' name; it is an HNSW graph |
//! | [`Array`] | `sliced-array` | packed slices in order |
//!
//! The last two, and the types of other crates, attach through a descriptor ([`extension`]).
//!
//! What all types have in common:
//!
//! - `new`, `len`, `is_empty`, `encoding`, `memory`, `free_effort`, `iter`; `random`, `sample`, `scan` where there is no order.
//! - `prepare` is the conversion that a command with many elements makes once, before the first; single operations convert
//!   by themselves. `settle` brings a value that was read from a file within the limits.
//! - Elements are borrowed as [`Item`]s: bytes where they are stored, or the integer that they are.
//! - Random choices take their randomness from the caller.
//! - An empty collection is legal here; the keyspace removes its key (except for a stream).
//!
//! [`Value`] holds any of them inside an entry. [`Value::begin_snapshot`] and its siblings let a snapshot walk a big collection
//! while it changes, [`Value::recorder`] lets changes be rolled back; [`digest`] computes what `DEBUG DIGEST` answers, and
//! [`fingerprint`] what copies compare.
#![forbid(unsafe_code)]

pub mod array;
mod big;
mod bitmap;
mod bounds;
mod changes;
pub mod compression;
pub mod digest;
mod expiry;
pub mod extension;
pub mod fingerprint;
pub mod hash;
mod limits;
pub mod list;
mod prefetch;
mod random;
mod raw;
pub mod set;
mod small;
mod snapshot;
mod sparse;
pub mod stream;
mod string;
mod typed;
pub mod vectors;
pub mod zset;

use structures::defrag::Defrag;
use structures::footprint::Footprint;
use structures::listpack::{self, Listpack};
use structures::number;

pub use self::array::Array;
pub use self::bitmap::Bitmap;
pub use self::bounds::{LexBound, ScoreBound};
pub use self::expiry::{ElementKind, Expiring};
pub use self::extension::{DataType, Extension, ValueType};
pub use self::hash::{Alive, FieldView, Hash, Met};
pub use self::limits::Limits;
pub use self::list::{End, List};
pub use self::prefetch::Prefetch;
pub use self::raw::{RawString, SHARED_MIN};
pub use self::set::{AliveSet, Set};
pub use self::snapshot::Element;
pub use self::sparse::Sparse;
pub use self::stream::{Stream, StreamId};
pub use self::string::StringRef;
pub use self::typed::Typed;
pub use self::vectors::VectorSet;
pub use self::zset::{Change, Zset};
pub use structures::item::{Item, ItemText};

/// A value that does not fit inside its entry: a long or grown string, or a collection.
#[derive(Clone, Debug)]
pub enum Value {
    /// A string beside its entry.
    Raw(RawString),
    /// A list.
    List(List),
    /// A set.
    Set(Set),
    /// A hash.
    Hash(Hash),
    /// A sorted set.
    Zset(Zset),
    /// A stream.
    Stream(Stream),
    /// A value of a type that has a descriptor, such as a vector set or an array.
    Extension(Extension),
}

macro_rules! from {
    ($($variant:ident($inner:ty)),*) => {$(
        impl From<$inner> for Value {
            fn from(inner: $inner) -> Self {
                Self::$variant(inner)
            }
        }
    )*};
}
from!(Raw(RawString), List(List), Set(Set), Hash(Hash), Zset(Zset), Stream(Stream));

impl<T: DataType> From<T> for Value {
    fn from(inner: T) -> Self {
        Self::extension(inner)
    }
}

impl Footprint for Value {
    #[inline]
    fn footprint(&self) -> usize {
        self.memory()
    }
}

impl Value {
    /// Every reply of [`Value::type_name`].
    pub fn type_names() -> impl Iterator<Item = &'static str> {
        let core = ["string", "list", "set", "zset", "hash", "stream"];
        core.into_iter().chain(extension::types().iter().map(|known| known.name))
    }

    /// A value of a type that has a descriptor.
    pub fn extension<T: DataType>(value: T) -> Self {
        Self::Extension(Extension::new(value))
    }

    /// The value, if it is a `T`.
    pub fn get<T: Typed>(&self) -> Option<&T> {
        T::of(self)
    }

    /// The type's name, as TYPE answers it.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Raw(_) => "string",
            Self::List(_) => "list",
            Self::Set(_) => "set",
            Self::Hash(_) => "hash",
            Self::Zset(_) => "zset",
            Self::Stream(_) => "stream",
            Self::Extension(value) => value.descriptor().name,
        }
    }

    /// The encoding's name, as OBJECT ENCODING answers it.
    pub fn encoding(&self) -> &'static str {
        match self {
            Self::Raw(_) => "raw",
            Self::List(list) => list.encoding(),
            Self::Set(set) => set.encoding(),
            Self::Hash(hash) => hash.encoding(),
            Self::Zset(zset) => zset.encoding(),
            Self::Stream(stream) => stream.encoding(),
            Self::Extension(value) => value.descriptor().encoding,
        }
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        match self {
            Self::Raw(raw) => raw.memory(),
            Self::List(list) => list.memory(),
            Self::Set(set) => set.memory(),
            Self::Hash(hash) => hash.memory(),
            Self::Zset(zset) => zset.memory(),
            Self::Stream(stream) => stream.memory(),
            Self::Extension(value) => value.memory(),
        }
    }

    /// How many elements it has; of a string, its bytes.
    pub fn len(&self) -> usize {
        match self {
            Self::Raw(raw) => raw.len(),
            Self::List(list) => list.len(),
            Self::Set(set) => set.len(),
            Self::Hash(hash) => hash.len(),
            Self::Zset(zset) => zset.len(),
            Self::Stream(stream) => stream.len(),
            Self::Extension(value) => value.elements(),
        }
    }

    /// Whether there is nothing in it: the key of a collection goes then. An empty string, and a stream without entries, are
    /// values like others.
    pub fn is_empty(&self) -> bool {
        match self {
            Self::Raw(_) | Self::Stream(_) => false,
            Self::Extension(value) => value.is_void(),
            _ => self.len() == 0,
        }
    }

    /// Requests the start of a long string or a small collection for the CPU cache.
    pub fn prefetch(&self) {
        match self {
            Self::Raw(string) => string.prefetch(),
            Self::Set(set) => set.prefetch(),
            Self::Hash(hash) => hash.prefetch(),
            Self::Zset(zset) => zset.prefetch(),
            _ => self.listpack().map_or((), |pack| pack.prefetch()),
        }
    }

    /// The listpack that holds all elements, if one does.
    #[inline]
    pub fn listpack(&self) -> Option<std::borrow::Cow<'_, Listpack>> {
        let stored = match self {
            Self::Raw(_) | Self::Stream(_) | Self::Extension(_) => None,
            Self::List(list) => match list.storage() {
                list::ListStorage::Listpack(pack) => Some(pack),
                list::ListStorage::Quicklist(_) => None,
            },
            Self::Set(set) => return set.listpack(),
            Self::Hash(hash) => return hash.listpack(),
            Self::Zset(zset) => return zset.listpack(),
        };
        stored.map(std::borrow::Cow::Borrowed)
    }

    /// Shows the length of each element, with all that belongs to it, to `f`.
    pub fn sizes(&self, mut f: impl FnMut(usize)) {
        match self {
            Self::Raw(raw) => f(raw.len()),
            Self::List(list) => list.iter().for_each(usize::MAX, |item| f(item.len())),
            Self::Set(set) => set.iter().for_each(|item| f(item.len())),
            Self::Hash(hash) => hash.iter().for_each(|view| f(view.field.len() + view.value.len())),
            Self::Zset(zset) => zset.iter().for_each(|(item, score)| f(item.len() + number::shortest(score).len())),
            Self::Stream(stream) => {
                stream
                    .log
                    .iter()
                    .for_each(|entry| f(entry.pairs().map(|(name, value)| name.len() + value.len()).sum()));
            }
            Self::Extension(value) => value.sizes(&mut f),
        }
    }

    /// What writing it whole takes, in allocations or elements that are looked at.
    pub fn write_effort(&self) -> usize {
        match self {
            Self::Raw(raw) => raw.write_effort(),
            Self::Stream(stream) => stream.write_effort(),
            Self::Extension(value) => value.write_effort(),
            _ => self.free_effort(),
        }
    }

    /// The allocations to free, roughly: values above a few dozen are freed on a background thread.
    pub fn free_effort(&self) -> usize {
        match self {
            Self::Raw(raw) => raw.free_effort(),
            Self::List(list) => list.free_effort(),
            Self::Set(set) => set.free_effort(),
            Self::Hash(hash) => hash.free_effort(),
            Self::Zset(zset) => zset.free_effort(),
            Self::Stream(stream) => stream.free_effort(),
            Self::Extension(value) => value.free_effort(),
        }
    }
}

/// The encoding's name of a string, as OBJECT ENCODING answers it; `changed` is whether it was changed in place since it was
/// set, `expires` whether its key has an expiry.
///
/// Valkey 9 embeds a string when it fits 128 bytes together with an object header, the key and the expiry; what OBJECT
/// ENCODING says is computed by that rule here, wherever our string really is.
pub fn string_encoding(key_len: usize, expires: bool, string: StringRef<'_>, changed: bool) -> &'static str {
    const HEADER: usize = 8;
    const VALUE_OVERHEAD: usize = 4;
    let key_overhead = match key_len {
        0..32 => 3,
        32..256 => 5,
        256..65536 => 7,
        _ => 11,
    };
    let expiry = if expires { 8 } else { 0 };
    match string {
        StringRef::Int(_) => "int",
        _ if !changed && HEADER + key_overhead + key_len + expiry + VALUE_OVERHEAD + string.len() <= 128 => "embstr",
        _ => "raw",
    }
}

/// Whether no two of the items are equal. O(n log n).
fn all_differ<'a>(items: impl Iterator<Item = Item<'a>> + Clone) -> bool {
    fn sorted_differ<T: Ord>(mut all: Vec<T>) -> bool {
        all.sort_unstable();
        all.is_sorted_by(|a, b| a < b)
    }
    let mut hashes = Vec::with_capacity(32);
    items.clone().for_each(|item| hashes.push(item.with_bytes(structures::hash::hash)));
    sorted_differ(hashes) || sorted_differ(items.collect())
}

/// Whether a listpack stays below its greatest size with `bytes` more.
fn has_room(pack: &Listpack, bytes: usize) -> bool {
    pack.byte_len() + bytes <= listpack::MAX_BYTES
}

impl Value {
    /// Does one step of active defragmentation. Only addresses change.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        match self {
            Value::Raw(raw) => raw.defrag(defrag),
            Value::List(list) => list.defrag(defrag),
            Value::Set(set) => set.defrag(defrag),
            Value::Hash(hash) => hash.defrag(defrag),
            Value::Zset(zset) => zset.defrag(defrag),
            Value::Stream(stream) => stream.defrag(defrag),
            Value::Extension(value) => value.defrag_all(defrag),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_small() {
        assert_eq!(size_of::<Value>(), 16);
    }

    #[test]
    fn strings_have_the_encodings_of_the_peer() {
        // Observed by OBJECT ENCODING on Valkey 9.1.
        let of = |key_len, len| string_encoding(key_len, false, StringRef::Bytes(&vec![b'x'; len]), false);
        for (key_len, len, wanted) in [
            (1, 100, "embstr"),
            (1, 128, "raw"),
            (20, 60, "embstr"),
            (20, 100, "raw"),
            (60, 46, "embstr"),
            (60, 60, "raw"),
            (200, 10, "raw"),
        ] {
            assert_eq!(of(key_len, len), wanted, "{key_len} {len}");
        }
        assert_eq!(string_encoding(200, false, StringRef::Int(7), false), "int");
        assert_eq!(string_encoding(1, false, StringRef::Bytes(b"x"), true), "raw");
    }

    #[test]
    fn values_go_between_threads() {
        fn check<T: Send + Sync>() {}
        check::<Value>();
    }
}

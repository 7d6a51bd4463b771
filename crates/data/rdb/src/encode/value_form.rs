//! How each type with its encoding is written.
//!
//! | in memory | written as |
//! |---|---|
//! | string | `STRING` |
//! | list: listpack, quicklist | `QUICKLIST_2`: nodes verbatim, a listpack as the only node |
//! | set: intset, listpack, table | `SET_INTSET`, `SET_LISTPACK` verbatim, `SET` |
//! | sorted set: listpack, tree | `ZSET_LISTPACK`, `ZSET_2` |
//! | hash: listpack, table | `HASH_LISTPACK` verbatim, `HASH` |
//! | stream | `STREAM_3`, for readers before Redis 7.2 `STREAM_2`; for Redis 8.6 and 8.8 `STREAM_4` and `STREAM_5` where it needs them |
//! | array | `ARRAY` of Redis 8.8 |
//! | vector set, and the types of families | `MODULE_2`, as the module of Redis 8 writes it |
//! | set with members that expire | `SET_METADATA` of Redis 8.12 |
//! | hash with fields that expire | `HASH_2` for Valkey 9, `HASH_METADATA` for Redis 7.4 and later, as [`Form::version`] says |
//!
//! A listpack that not all readers would understand (`Listpack::is_portable`) is written as the larger encoding is.
//!
//! A tree is written from its highest member down: then every member that a reader inserts is the new first.

use structures::entry::Payload;
use structures::quicklist::{NodeView, Quicklist};
use value::extension::{Format, Subject};
use value::list::ListStorage;
use value::{Array, Element, FieldView, Hash, Item, List, Set, Value, Zset};

use super::{Form, Meta, PIECE, Pieces, WHOLE, compressed, length};
use crate::{Kind, Version};

/// An array, or elements with an expiry, cannot be written in the version that the reader understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooNew;

/// A node of a quicklist holds a listpack (2) or one large element (1).
const PLAIN_NODE: u64 = 1;
const PACKED_NODE: u64 = 2;

/// The expiry of a field that has none, beside fields that have.
const NO_EXPIRY: i64 = -1;

/// How the expiry times of fields or members are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FieldTimes {
    /// None does.
    #[default]
    None,
    /// `HASH_2`: 8 bytes behind each value.
    Behind,
    /// `HASH_METADATA`, `SET_METADATA`: a length before each element, which counts from this time on, plus one; 0 is never.
    From(i64),
}

impl FieldTimes {
    fn kind(self) -> Kind {
        match self {
            Self::None => Kind::HASH,
            Self::Behind => Kind::HASH_2,
            Self::From(_) => Kind::HASH_METADATA,
        }
    }

    fn set_kind(self) -> Kind {
        if self == Self::None { Kind::SET } else { Kind::SET_METADATA }
    }

    /// Appends what stands before an element with this expiry time.
    fn before(self, out: &mut Vec<u8>, expire: Option<i64>) {
        if let Self::From(earliest) = self {
            length(out, expire.map_or(0, |expire| expire.max(earliest).abs_diff(earliest) + 1));
        }
    }
}

/// No field expires before this time, if any does at all.
fn first_expiry(hash: &Hash) -> Option<i64> {
    (hash.expiring() > 0).then(|| hash.earliest_expire().unwrap_or(0))
}

fn has_times(content: Payload<'_, Value>) -> bool {
    matches!(content, Payload::Value(Value::Hash(hash)) if hash.expiring() > 0)
}

/// The version of a value that has the same format for every reader.
pub(crate) fn only_version(content: Payload<'_, Value>) -> Option<Version> {
    match content {
        Payload::Value(Value::Set(set)) => set.earliest_expire().map(|_| Version::MEMBER_EXPIRY),
        Payload::Value(value) => value.get::<Array>().map(|_| Version::REDIS_8_8),
        _ => None,
    }
}

impl Form {
    /// The version that a value needs where Valkey is to read it.
    pub fn needed(content: Payload<'_, Value>) -> Version {
        Self { version: Version::NEWEST, ..Self::COMMON }.version_for(content)
    }

    /// The oldest version in which this form can write a value.
    pub(crate) fn version_for(self, content: Payload<'_, Value>) -> Version {
        match content {
            _ if has_times(content) && self.version.is_foreign() => Version::REDIS_FIELD_EXPIRY,
            _ if has_times(content) => Version::FIELD_EXPIRY,
            Payload::Value(Value::Stream(stream)) => match self.stream_kind(stream) {
                Kind::STREAM_5 => Version::REDIS_8_8,
                Kind::STREAM_4 => Version::REDIS_8_6,
                _ => self.version.min(Version::ACTIVE_TIMES),
            },
            _ => only_version(content).unwrap_or(Version::COMMON),
        }
    }

    fn kind(self, content: Payload<'_, Value>) -> Result<Kind, TooNew> {
        Ok(match content {
            Payload::Int(_) | Payload::Bytes { .. } | Payload::Id(_) | Payload::Value(Value::Raw(_)) => Kind::STRING,
            Payload::Value(Value::List(_)) => Kind::QUICKLIST_2,
            Payload::Value(Value::Set(set)) if set.intset().is_some() => Kind::SET_INTSET,
            Payload::Value(Value::Set(set)) => self.member_times(set.earliest_expire())?.set_kind(),
            Payload::Value(Value::Zset(zset)) if zset.has_portable_listpack() => Kind::ZSET_LISTPACK,
            Payload::Value(Value::Zset(_)) => Kind::ZSET_2,
            Payload::Value(Value::Hash(hash)) => match self.field_times(first_expiry(hash))? {
                FieldTimes::None if hash.is_portable() => Kind::HASH_LISTPACK,
                times => times.kind(),
            },
            Payload::Value(Value::Stream(stream)) => self.stream_kind(stream),
            Payload::Value(Value::Extension(value)) => match value.descriptor().format {
                Format::Module { .. } => Kind::MODULE_2,
                Format::Native if self.version.is_redis_since(Version::REDIS_8_8) => Kind::ARRAY,
                Format::Native => return Err(TooNew),
            },
        })
    }

    /// How the expiries of a hash's fields are written, if it has any, the first of them not before `earliest`.
    fn field_times(self, earliest: Option<i64>) -> Result<FieldTimes, TooNew> {
        match earliest {
            None => Ok(FieldTimes::None),
            Some(earliest) if self.version.is_foreign() => Ok(FieldTimes::From(earliest.max(0))),
            Some(_) if self.version >= Version::FIELD_EXPIRY => Ok(FieldTimes::Behind),
            Some(_) => Err(TooNew),
        }
    }

    /// The same for the members of a set.
    fn member_times(self, earliest: Option<i64>) -> Result<FieldTimes, TooNew> {
        (earliest.is_none() || self.version.is_redis_since(Version::MEMBER_EXPIRY)).ok_or(TooNew)?;
        self.field_times(earliest)
    }

    /// Appends a key with its whole value. Nothing is appended if the value cannot be written. O(value).
    #[inline]
    pub fn record(self, out: &mut Vec<u8>, key: &[u8], meta: &Meta, content: Payload<'_, Value>) -> Result<(), TooNew> {
        let kind = self.begin_record(out, key, meta, content)?;
        self.content(out, Subject::stored(key), kind, content);
        Ok(())
    }

    /// Appends what stands before the value. Nothing is appended if the value cannot be written.
    #[inline]
    pub fn begin_record(
        self,
        out: &mut Vec<u8>,
        key: &[u8],
        meta: &Meta,
        content: Payload<'_, Value>,
    ) -> Result<Kind, TooNew> {
        let kind = self.kind(content)?;
        if let Payload::Value(Value::Stream(stream)) = content {
            self.note(out, kind, stream);
        }
        self.head(out, key, meta, kind);
        Ok(kind)
    }

    /// Appends the value after [`Form::begin_record`]. A table comes in one piece here; use [`Form::element`] for it.
    pub async fn value_in_pieces(
        self,
        out: &mut Vec<u8>,
        subject: Subject<'_>,
        kind: Kind,
        value: &Value,
        pieces: &Pieces,
    ) {
        match value {
            Value::Raw(raw) => match raw.sparse() {
                // Producing it twice costs little if it has few bits.
                Some(string) if raw.len() > WHOLE || self.compress && string.memory() < raw.len() / 64 => {
                    self.produced(out, &mut string.parts(PIECE), pieces).await;
                }
                _ => self.long_item(out, Item::Bytes(&raw.bytes()), pieces).await,
            },
            Value::List(list) => match list.storage() {
                ListStorage::Quicklist(quick) => self.nodes_in_pieces(out, quick, pieces).await,
                ListStorage::Listpack(_) => self.list(out, list),
            },
            Value::Set(set) => self.set(out, set),
            Value::Zset(zset) => self.zset(out, zset),
            Value::Hash(hash) => self.hash(out, kind, hash),
            Value::Stream(stream) => self.stream(out, kind, stream, pieces).await,
            Value::Extension(value) => match value.descriptor().format {
                Format::Module { version, .. } => self.module(out, subject, value, version, pieces).await,
                Format::Native => self.array(out, value.get().expect("only arrays are native"), pieces).await,
            },
        }
    }

    /// Appends the type of a value and the value, as DUMP has them. O(value).
    pub(crate) fn typed(
        self,
        out: &mut Vec<u8>,
        subject: Subject<'_>,
        content: Payload<'_, Value>,
    ) -> Result<(), TooNew> {
        let kind = self.kind(content)?;
        out.push(kind.0);
        self.content(out, subject, kind, content);
        Ok(())
    }

    fn content(self, out: &mut Vec<u8>, subject: Subject<'_>, kind: Kind, content: Payload<'_, Value>) {
        match content {
            Payload::Int(value) => Self::integer(out, value),
            Payload::Bytes { bytes, .. } => self.text(out, bytes),
            Payload::Id(id) => id.item().with_bytes(|bytes| self.text(out, bytes)),
            Payload::Value(Value::Raw(raw)) => self.text(out, &raw.bytes()),
            Payload::Value(Value::List(list)) => self.list(out, list),
            Payload::Value(Value::Set(set)) => self.set(out, set),
            Payload::Value(Value::Zset(zset)) => self.zset(out, zset),
            Payload::Value(Value::Hash(hash)) => self.hash(out, kind, hash),
            Payload::Value(value) => {
                Pieces::at_once(async |pieces| self.value_in_pieces(out, subject, kind, value, pieces).await)
            }
        }
    }

    fn list(self, out: &mut Vec<u8>, list: &List) {
        match list.storage() {
            ListStorage::Listpack(pack) if pack.is_portable() => {
                length(out, 1);
                self.node(out, NodeView::Packed(pack));
            }
            ListStorage::Listpack(pack) => self.nodes(out, &Quicklist::from_listpack(pack.clone())),
            ListStorage::Quicklist(quick) => self.nodes(out, quick),
        }
    }

    fn nodes(self, out: &mut Vec<u8>, list: &Quicklist) {
        length(out, list.node_count() as u64);
        list.nodes().for_each(|node| self.node(out, node));
    }

    async fn nodes_in_pieces(self, out: &mut Vec<u8>, list: &Quicklist, pieces: &Pieces) {
        length(out, list.node_count() as u64);
        for node in list.nodes() {
            if let NodeView::Plain(bytes) = node {
                length(out, PLAIN_NODE);
                self.long_item(out, Item::Bytes(bytes), pieces).await;
            } else {
                self.node(out, node);
                pieces.offer(out).await;
            }
        }
    }

    fn set(self, out: &mut Vec<u8>, set: &Set) {
        match set.intset() {
            Some(ints) => self.blob(out, ints.as_bytes()),
            // A listpack of a set is not known before Redis 7.2.
            None => {
                let times = self.member_times(set.earliest_expire()).unwrap_or_default();
                Self::count_fields(out, times, set.len());
                set.for_each(|member, expire| {
                    times.before(out, expire);
                    self.item(out, member);
                });
            }
        }
    }

    fn zset(self, out: &mut Vec<u8>, zset: &Zset) {
        match zset.listpack().filter(|pack| pack.is_portable()) {
            Some(pack) => self.blob(out, pack.as_bytes()),
            None => {
                length(out, zset.len() as u64);
                zset.iter().rev().for_each(|(member, score)| self.scored(out, member, score));
            }
        }
    }

    fn hash(self, out: &mut Vec<u8>, kind: Kind, hash: &Hash) {
        match hash.listpack().filter(|_| kind == Kind::HASH_LISTPACK) {
            Some(pack) => self.blob(out, pack.as_bytes()),
            None => {
                let times = self.field_times(first_expiry(hash)).unwrap_or_default();
                Self::count_fields(out, times, hash.len());
                hash.iter().for_each(|field| self.field(out, field, times));
            }
        }
    }

    /// What stands before the first field or member.
    fn count_fields(out: &mut Vec<u8>, times: FieldTimes, len: usize) {
        if let FieldTimes::From(earliest) = times {
            out.extend_from_slice(&earliest.to_le_bytes());
        }
        length(out, len as u64);
    }

    // --- big values in steps

    /// Begins a set as [`Form::begin_hash`] begins a hash.
    pub fn begin_set(
        self,
        out: &mut Vec<u8>,
        key: &[u8],
        meta: &Meta,
        len: usize,
        earliest: Option<i64>,
    ) -> Result<FieldTimes, TooNew> {
        let times = self.member_times(earliest)?;
        self.head(out, key, meta, times.set_kind());
        Self::count_fields(out, times, len);
        Ok(times)
    }

    /// Begins a sorted set of `len` members; as many calls of [`Form::element`] must follow.
    pub fn begin_zset(self, out: &mut Vec<u8>, key: &[u8], meta: &Meta, len: usize) {
        self.head(out, key, meta, Kind::ZSET_2);
        length(out, len as u64);
    }

    /// Begins a hash of `len` fields, none of which expires before `earliest`, if any does at all; as many calls of
    /// [`Form::element`] must follow, with the answer of this.
    pub fn begin_hash(
        self,
        out: &mut Vec<u8>,
        key: &[u8],
        meta: &Meta,
        len: usize,
        earliest: Option<i64>,
    ) -> Result<FieldTimes, TooNew> {
        let times = self.field_times(earliest)?;
        self.head(out, key, meta, times.kind());
        Self::count_fields(out, times, len);
        Ok(times)
    }

    /// Appends an element of a collection that was begun. `times` is what the beginning of a hash or set has returned.
    pub fn element(self, out: &mut Vec<u8>, element: Element<'_>, times: FieldTimes) {
        match element {
            Element::Member(member, expire) => {
                times.before(out, expire);
                self.text(out, member);
            }
            Element::Field(field) => self.field(out, field, times),
            Element::Scored(member, score) => self.scored(out, Item::Bytes(member), score),
        }
    }

    /// Appends a node of a list.
    fn node(self, out: &mut Vec<u8>, node: NodeView<'_>) {
        match node {
            NodeView::Packed(pack) => {
                length(out, PACKED_NODE);
                self.blob(out, pack.as_bytes());
            }
            NodeView::Plain(bytes) => {
                length(out, PLAIN_NODE);
                self.text(out, bytes);
            }
            NodeView::Lzf { plain, data, len } => {
                length(out, if plain { PLAIN_NODE } else { PACKED_NODE });
                compressed(out, data, len);
            }
        }
    }

    fn field(self, out: &mut Vec<u8>, field: FieldView<'_>, times: FieldTimes) {
        times.before(out, field.expire);
        self.item(out, field.field);
        self.item(out, field.value);
        if times == FieldTimes::Behind {
            out.extend_from_slice(&field.expire.unwrap_or(NO_EXPIRY).to_le_bytes());
        }
    }

    fn scored(self, out: &mut Vec<u8>, member: Item<'_>, score: f64) {
        self.item(out, member);
        out.extend_from_slice(&score.to_le_bytes());
    }
}

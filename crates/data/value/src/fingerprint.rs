//! A 64-bit hash of all that the copies of a value must share, for comparisons between a primary and its replicas.
//!
//! | Type | Counted | Ignored |
//! |---|---|---|
//! | String | Its bytes; of a HyperLogLog, the registers | The cached count, which `PFCOUNT` changes on a replica |
//! | List | The elements in order | |
//! | Set, sorted set, hash | The sum of the elements, with scores and expiry times. Expired elements too | Their order |
//! | Stream | Entries, counters, groups, consumers, pending entries | Times, producers |
//! | Array | The elements with their indexes, and the cursor | |
//! | Any other | Its [`Digest`] | The graph of a vector set |
//!
//! Encodings and compression never count. Unlike [`Digest`], it is no cryptographic hash and does not have to match Valkey.
//!
//! Servers of different releases compare these numbers. Any change to them, also through a type's saved form, needs a new version
//! of the journal record `compare`.

use structures::hyperloglog;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use crate::digest::Digest;
use crate::extension::Parts;
use crate::sparse::CHUNK;
use crate::{Array, Element, Item, Stream, StreamId, Value};

/// The hash of a sequence of strings and numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Fingerprint(pub u64);

impl Fingerprint {
    /// Continues the sequence with a string.
    #[must_use]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        Self(xxh3_64_with_seed(bytes, self.0))
    }

    /// Continues it with a number.
    #[must_use]
    pub fn number(self, number: u64) -> Self {
        self.bytes(&number.to_le_bytes())
    }

    /// Continues it with the time at which something expires.
    #[must_use]
    pub fn deadline(self, deadline: Option<i64>) -> Self {
        deadline.map_or(self, |at| self.number(at.cast_unsigned()))
    }

    /// That of a string value.
    pub fn of_string(string: Item<'_>) -> Self {
        string.with_bytes(|bytes| match hyperloglog::is_one(bytes).then(|| hyperloglog::registers(bytes)) {
            Some(Ok(registers)) => Self::of_type("hyperloglog").bytes(&registers[..]),
            _ => Self::of_type("string").bytes(bytes),
        })
    }

    /// That of any value. O(its size).
    pub fn of(value: &Value) -> Self {
        let (mut ordered, mut sum) = (Self::of_type(value.type_name()), ElementSum::of(value));
        match value {
            Value::Raw(raw) if let Some(string) = raw.sparse() => return ordered.parts(string.parts(CHUNK)),
            Value::Raw(raw) => return Self::of_string(Item::Bytes(&raw.bytes())),
            Value::Stream(stream) => return ordered.stream(stream),
            Value::List(list) => {
                list.iter().for_each(usize::MAX, |element| ordered = ordered.item(element));
                return ordered;
            }
            // Its `Digest` lacks the cursor, and costs time for each empty index.
            Value::Extension(value) if let Some(array) = value.get::<Array>() => {
                return array
                    .iter()
                    .fold(ordered.number(array.cursor()), |hash, (at, item)| hash.number(at).item(item));
            }
            Value::Extension(value) => {
                let mut digest = Digest::default();
                value.digest(&mut digest);
                return ordered.bytes(&digest.0);
            }
            Value::Set(set) => set.for_each(|member, expire| sum.add(Element::Member(&member.text(), expire))),
            Value::Hash(hash) => hash.iter().for_each(|field| sum.add(Element::Field(field))),
            Value::Zset(zset) => {
                zset.iter().for_each(|(member, score)| sum.add(Element::Scored(&member.text(), score)));
            }
        }
        sum.finish()
    }

    fn of_type(name: &str) -> Self {
        Self::default().bytes(name.as_bytes())
    }

    /// [`Fingerprint::bytes`] of a string that comes in parts.
    fn parts(self, mut parts: impl Parts) -> Self {
        let mut hasher = Xxh3::with_seed(self.0);
        while let Some(part) = parts.next_part() {
            hasher.update(part);
        }
        Self(hasher.digest())
    }

    fn item(self, item: Item<'_>) -> Self {
        item.with_bytes(|bytes| self.bytes(bytes))
    }

    fn id(self, id: StreamId) -> Self {
        self.number(id.ms).number(id.seq)
    }

    fn stream(mut self, stream: &Stream) -> Self {
        let log = &stream.log;
        self = self.id(log.last_id).id(log.max_deleted).number(log.added).number(log.len() as u64);
        for entry in log.iter() {
            self = entry.pairs().fold(self.id(entry.id), |hash, (name, value)| hash.item(name).item(value));
        }
        for (name, group) in &stream.groups {
            // XGROUP CREATE, by which an AOF restores a group, applies the same limit.
            let read = group.entries_read.map_or(u64::MAX, |read| read.min(log.added));
            self = self.bytes(name).id(group.last_id).number(read).number(group.pending_count() as u64);
            for pending in group.pending_from(StreamId::MIN) {
                self = self.id(pending.id).number(pending.count).bytes(group.consumer(pending.owner).name());
            }
            // The consumer without a name only owns released entries, and is not stored when it has none.
            let names = group.consumers().map(|(_, consumer)| consumer.name()).filter(|name| !name.is_empty());
            self = names.fold(self, Self::bytes);
        }
        self
    }
}

/// The fingerprint of a set, sorted set or hash whose elements arrive in any order, as from [`Value::walk_snapshot`].
#[derive(Debug)]
pub struct ElementSum {
    of_type: Fingerprint,
    sum: u64,
}

impl ElementSum {
    /// Starts one for a value of this type, without its elements.
    pub fn of(value: &Value) -> Self {
        ElementSum { of_type: Fingerprint::of_type(value.type_name()), sum: 0 }
    }

    /// Adds an element.
    pub fn add(&mut self, element: Element<'_>) {
        let hash = match element {
            Element::Member(member, expire) => self.of_type.bytes(member).deadline(expire),
            Element::Field(view) => self.of_type.item(view.field).item(view.value).deadline(view.expire),
            // A listpack stores -0 as 0.
            Element::Scored(member, score) => self.of_type.bytes(member).number((score + 0.0).to_bits()),
        };
        self.sum = self.sum.wrapping_add(hash.0);
    }

    /// The same as [`Fingerprint::of`] the whole value.
    pub fn finish(&self) -> Fingerprint {
        self.of_type.number(self.sum)
    }
}

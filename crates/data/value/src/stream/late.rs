//! Entries that arrive behind the end of a stream, as they do from another active-active site.
//!
//! No command inserts an entry, so the journal gets `XACK key <group> id` with the fields in the name of a group that does not
//! exist. Redis and Valkey pass over that.

use structures::varint;

use super::{Entry, Pair, Parts, Stream, StreamId};
use crate::{Item, Limits};

/// What the name of that group begins with. [`Entry::encode_pairs`] follows.
pub const INSERTION: &[u8] = b"\0insert:";

/// The consumer that holds the entries behind a group's last ID that `XREADGROUP >` has yet to deliver.
pub const UNDELIVERED: &[u8] = b"site:undelivered";

impl Entry<'_> {
    /// Its fields and values, each after its length.
    pub fn encode_pairs(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.pairs().flat_map(<[_; 2]>::from).for_each(|item| varint::write_bytes(&mut out, &item.text()));
        out
    }
}

/// The inverse of [`Entry::encode_pairs`]. `None` unless the bytes are one or more whole pairs.
pub fn decode_pairs(mut bytes: &[u8]) -> Option<Vec<Pair<'_>>> {
    let mut pairs = Vec::new();
    while pairs.is_empty() || !bytes.is_empty() {
        let (field, value) = (varint::read_bytes(&mut bytes)?, varint::read_bytes(&mut bytes)?);
        pairs.push((Item::Bytes(field).canonical(), Item::Bytes(value).canonical()));
    }
    Some(pairs)
}

impl Stream {
    /// Adds or replaces the entry with any ID but 0-0. Groups that have passed the ID count a new entry as read.
    pub fn insert(&mut self, id: StreamId, pairs: &[Pair<'_>], limits: &Limits) {
        let Parts { log, groups, .. } = &mut **self;
        if id > log.last_id {
            log.append(id, pairs, limits);
        } else if log.insert(id, pairs, limits) {
            for (_, group) in groups.iter_mut().filter(|(_, group)| group.last_id >= id) {
                group.entries_read = group.entries_read.map(|read| read.saturating_add(1));
            }
        }
    }
}

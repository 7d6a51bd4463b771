//! Sends a HyperLogLog as its difference from the last message about the same key on this connection.
//!
//! A patch needs its base in the receiver's key, which a concurrent `PFADD` has replaced. Both ends of a connection
//! therefore keep such messages, and the next one is compressed with the last as its LZ4 dictionary. The receiver gets
//! the exact message back, and merges it as any other: the registers of concurrent writes unite by their maximum.
//!
//! ```text
//!   packed body   127  plain  (entry has-base length block  plain)…       `plain` is a part of the body as it is
//! ```
//!
//! The sender chooses the entries, so it can forget them at any time.

use std::collections::BTreeMap;
use std::ops::Range;

use lz4_flex::block::{compress_with_dict, decompress_with_dict};
use structures::varint;

use crate::crdt::Malformed;
use crate::crdt::codec::{self, Codec, require};

/// No item of a round begins with it.
const PACKED: u8 = 127;

/// How many keys are remembered, and how much of each message.
const ENTRIES: usize = 512;
const KEPT_BYTES: usize = 32 << 10;

/// A longer message is not packed. This holds a dense value of each of eight sites.
const MAX_LEN: usize = 128 << 10;

/// The most bytes that are packed in one body. It is compressed twice, so a few kilobytes could ask for gigabytes.
const MAX_TOTAL: usize = 64 << 20;

/// Where a body has a message that resembles the last one with this hash of a key.
pub(crate) type Similar = (u64, Range<usize>);

fn kept(message: &[u8]) -> Vec<u8> {
    message[..message.len().min(KEPT_BYTES)].to_vec()
}

/// The sending end.
#[derive(Default)]
pub(crate) struct Packer {
    entries: Vec<(u64, Vec<u8>)>,
    /// How many keys were added. The oldest is replaced.
    added: usize,
}

impl Packer {
    /// `messages` are in ascending order.
    pub fn pack(&mut self, body: &[u8], messages: &[Similar]) -> Vec<u8> {
        let (mut out, mut done) = (vec![PACKED], 0);
        for (hash, range) in messages.iter().filter(|(_, range)| range.len() <= MAX_LEN && range.end <= MAX_TOTAL) {
            let (message, entry) = (&body[range.clone()], self.entry(*hash));
            let base = std::mem::replace(&mut self.entries[entry].1, kept(message));
            varint::write_bytes(&mut out, &body[done..range.start]);
            (entry, (!base.is_empty(), message.len())).encode(&mut out);
            varint::write_bytes(&mut out, &compress_with_dict(message, &base));
            done = range.end;
        }
        varint::write_bytes(&mut out, &body[done..]);
        out
    }

    fn entry(&mut self, hash: u64) -> usize {
        self.entries.iter().position(|(of, _)| *of == hash).unwrap_or_else(|| {
            let entry = self.added % ENTRIES;
            self.added += 1;
            self.entries.resize_with(self.added.min(ENTRIES), Default::default);
            self.entries[entry] = (hash, Vec::new());
            entry
        })
    }
}

/// The receiving end.
#[derive(Default)]
pub(crate) struct Unpacker(BTreeMap<usize, Vec<u8>>);

impl Unpacker {
    /// The items of a body, which need not be packed. Fails if they exceed `max_bytes`.
    pub fn unpack(&mut self, body: Vec<u8>, max_bytes: usize) -> Result<Vec<u8>, Malformed> {
        let Some(mut input) = body.strip_prefix(&[PACKED]) else { return Ok(body) };
        let (input, mut out, mut room) = (&mut input, Vec::new(), MAX_TOTAL);
        loop {
            out.extend_from_slice(codec::bytes(input)?);
            require(out.len() <= max_bytes)?;
            if input.is_empty() {
                return Ok(out);
            }
            let (entry, (has_base, len)) = <(usize, (bool, usize))>::decode(input)?;
            require(entry < ENTRIES && len <= MAX_LEN)?;
            room = room.checked_sub(len).ok_or(Malformed)?;
            let base = if has_base { &self.0.get(&entry).ok_or(Malformed)?[..] } else { &[] };
            let message = decompress_with_dict(codec::bytes(input)?, len, base).map_err(|_| Malformed)?;
            out.extend_from_slice(&message);
            self.0.insert(entry, kept(&message));
        }
    }
}

#[cfg(test)]
mod tests {
    use structures::hyperloglog;

    use super::*;

    /// Sends a message between other bytes, and returns the size of the body.
    fn send(packer: &mut Packer, unpacker: &mut Unpacker, hash: u64, message: &[u8]) -> usize {
        let body = [b"before", message, b"after"].concat();
        let packed = packer.pack(&body, &[(hash, 6..6 + message.len())]);
        assert_eq!(unpacker.unpack(packed.clone(), usize::MAX), Ok(body));
        packed.len()
    }

    #[test]
    fn a_hyperloglog_costs_its_changes_whether_it_is_sparse_or_dense() {
        let (mut packer, mut unpacker, mut value) = (Packer::default(), Unpacker::default(), hyperloglog::empty());
        let mut elements = (0..).map(|n: u32| n.to_le_bytes());
        let mut add = |value: &mut Vec<u8>| hyperloglog::add(value, &elements.next().unwrap(), 3000).unwrap();
        for count in [800, 2_000, 20_000] {
            (0..count).for_each(|_| _ = add(&mut value));
            send(&mut packer, &mut unpacker, 1, &value);
            while !add(&mut value) {}
            let len = send(&mut packer, &mut unpacker, 1, &value);
            assert!(len < 300, "{len} bytes for one of {count} elements");
        }
    }

    #[test]
    fn a_short_body_cannot_ask_for_gigabytes() {
        let body = |messages| {
            let mut body = vec![PACKED, 0];
            for _ in 0..messages {
                (0usize, (false, MAX_LEN)).encode(&mut body);
                varint::write_bytes(&mut body, &compress_with_dict(b"message", &[]));
                body.push(0);
            }
            body
        };
        let is_accepted = |messages| Unpacker::default().unpack(body(messages), usize::MAX).is_ok();
        assert_eq!([1, 1000].map(is_accepted), [true, false]);
    }

    #[test]
    fn the_ends_agree_when_entries_are_replaced_or_forgotten() {
        let (mut packer, mut unpacker) = (Packer::default(), Unpacker::default());
        for hash in (0..ENTRIES as u64 + 9).chain(0..20).chain(0..20) {
            send(&mut packer, &mut unpacker, hash, format!("the message about key {hash}").as_bytes());
        }
        assert_eq!([packer.entries.len(), unpacker.0.len()], [ENTRIES; 2]);
        for len in [KEPT_BYTES + 1, MAX_LEN, MAX_LEN + 1] {
            send(&mut packer, &mut unpacker, 7, &vec![1; len]);
        }
        let packed = packer.pack(&[1; 99], &[(7, 0..99)]);
        assert_eq!(Unpacker::default().unpack(packed.clone(), usize::MAX), Err(Malformed));
        assert_eq!(unpacker.unpack(packed, 98), Err(Malformed));
        send(&mut Packer::default(), &mut unpacker, 7, b"after a refused round");
    }
}

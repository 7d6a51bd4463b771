//! A round: merges and Pub/Sub messages that the receiver applies as one atomic operation.
//!
//! ```text
//!   SITE ROUND sequence remaining part       the body in parts of 32 KiB, each an LZ4 block after its length
//!
//!   body     items, each one of:   0 db key delta   │   1 is-sharded channel payload   │   2 Cut
//!   reply    OK, or for the last part the items that belong to another node, each with its redirection
//! ```
//!
//! The parts of a connection are numbered. After one has failed, all that are in flight behind it fail too.

use crate::crdt::codec::{self, Codec, require};
use crate::crdt::{Dot, Malformed, Writer};
use newtypes::DbIndex;
use structures::varint;

use crate::BySlot;

pub(crate) const PART_BYTES: usize = 32 << 10;

/// Says that the round ends between two operations of its sender.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Cut {
    /// With this round, all entries that this writer has made before this stamp have arrived in `slots`.
    pub dot: Dot,
    pub slots: BySlot<bool>,
    /// As in a heartbeat.
    pub receiver: Writer,
    pub basis: u64,
}

crate::crdt::codec!(Cut { dot, slots, receiver, basis });

/// A part of a round.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Item<'a> {
    Merge { db: DbIndex, key: &'a [u8], delta: &'a [u8] },
    Message { is_sharded: bool, channel: &'a [u8], payload: &'a [u8] },
    Cut(Cut),
}

impl<'a> Item<'a> {
    pub fn encode(&self, out: &mut Vec<u8>) {
        let (tag, number, name, bytes) = match *self {
            Item::Merge { db, key, delta } => (0u8, db.0, key, delta),
            Item::Message { is_sharded, channel, payload } => (1, is_sharded.into(), channel, payload),
            Item::Cut(ref cut) => return (2u8, cut.clone()).encode(out),
        };
        (tag, number).encode(out);
        varint::write_bytes(out, name);
        varint::write_bytes(out, bytes);
    }

    fn decode(input: &mut &'a [u8]) -> Result<Self, Malformed> {
        Ok(match u8::decode(input)? {
            0 => {
                Item::Merge { db: DbIndex(u16::decode(input)?), key: codec::bytes(input)?, delta: codec::bytes(input)? }
            }
            1 => Item::Message {
                is_sharded: bool::decode(input)?,
                channel: codec::bytes(input)?,
                payload: codec::bytes(input)?,
            },
            2 => Item::Cut(Cut::decode(input)?),
            _ => return Err(Malformed),
        })
    }
}

/// The items of a body. The caller stops at an error.
pub(crate) fn items(mut body: &[u8]) -> impl Iterator<Item = Result<Item<'_>, Malformed>> {
    std::iter::from_fn(move || (!body.is_empty()).then(|| Item::decode(&mut body)))
}

pub(crate) fn compress(piece: &[u8]) -> Vec<u8> {
    lz4_flex::block::compress_prepend_size(piece)
}

pub(crate) fn decompress(part: &[u8]) -> Result<Vec<u8>, Malformed> {
    let (len, block) = lz4_flex::block::uncompressed_size(part).map_err(|_| Malformed)?;
    require(len <= PART_BYTES)?;
    lz4_flex::block::decompress(block, len).map_err(|_| Malformed)
}

/// The reply that names redirected items by their indexes.
pub(crate) type Redirected = Vec<(usize, String)>;

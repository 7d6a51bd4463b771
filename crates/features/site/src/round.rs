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
use resp::encode;
use structures::varint;

use crate::BySlot;

pub(crate) const PART_BYTES: usize = 32 << 10;

/// Room for the few words that follow a piece, so that its buffer need not move.
pub(crate) const SPARE_BYTES: usize = 64;

/// A shorter piece is not compressed, and says nothing about the next ones.
const MIN_COMPRESSED: usize = 256;

/// The longest pause of compression, as a multiple of the piece that it has failed on.
const MAX_PAUSE: usize = 32;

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

/// Appends the parts of one connection. Compression costs more than the rest of sending a write, so it pauses while it
/// saves less than a third. A part then holds its bytes as one run of literals, which is also an LZ4 block.
#[derive(Default)]
pub(crate) struct Compressor {
    /// Bytes that are sent as they are before the next attempt, and how many that were after the last one.
    remaining: usize,
    pause: usize,
}

impl Compressor {
    /// Appends a piece of a body as an argument of a command.
    pub fn append(&mut self, piece: &[u8], out: &mut Vec<u8>) {
        if self.remaining > 0 || piece.len() < MIN_COMPRESSED {
            self.remaining = self.remaining.saturating_sub(piece.len());
            let header = literal_header(piece.len());
            out.reserve(header.len() + piece.len() + SPARE_BYTES);
            encode::arg_head(out, header.len() + piece.len());
            return [&header[..], piece, b"\r\n"].iter().for_each(|bytes| out.extend_from_slice(bytes));
        }
        let part = lz4_flex::block::compress_prepend_size(piece);
        let is_worth = part.len() <= piece.len() - piece.len() / 3;
        self.pause = if is_worth { 0 } else { (4 * self.pause).clamp(2 * piece.len(), MAX_PAUSE * piece.len()) };
        self.remaining = self.pause;
        encode::arg(out, &part);
    }
}

/// What precedes so many bytes that are not compressed.
fn literal_header(len: usize) -> Vec<u8> {
    let mut header = Vec::with_capacity(6 + len / 255);
    header.extend((len as u32).to_le_bytes());
    header.push((len.min(15) as u8) << 4);
    if let Some(rest) = len.checked_sub(15) {
        header.resize(header.len() + rest / 255, 255);
        header.push((rest % 255) as u8);
    }
    header
}

/// Appends the piece that a part holds.
pub(crate) fn decompress(part: &[u8], body: &mut Vec<u8>) -> Result<(), Malformed> {
    let (len, block) = lz4_flex::block::uncompressed_size(part).map_err(|_| Malformed)?;
    require(len <= PART_BYTES)?;
    let start = body.len();
    body.reserve(len + SPARE_BYTES);
    if let Some(piece) = part.strip_prefix(&literal_header(len)[..]).filter(|piece| piece.len() == len) {
        body.extend_from_slice(piece);
        return Ok(());
    }
    body.resize(start + len, 0);
    let len = lz4_flex::block::decompress_into(block, &mut body[start..]).map_err(|_| Malformed)?;
    body.truncate(start + len);
    Ok(())
}

/// The reply that names redirected items by their indexes.
pub(crate) type Redirected = Vec<(usize, String)>;

#[cfg(test)]
mod tests {
    use structures::random::Random;

    use super::*;

    /// The part in which a piece is sent. Any LZ4 decoder can read it.
    fn send(compressor: &mut Compressor, piece: &[u8]) -> Vec<u8> {
        let (mut argument, mut body, mut expected) = (Vec::new(), b"before".to_vec(), Vec::new());
        compressor.append(piece, &mut argument);
        let part = &argument[argument.iter().position(|byte| *byte == b'\n').unwrap() + 1..argument.len() - 2];
        encode::arg(&mut expected, part);
        assert_eq!(argument, expected);
        assert_eq!(lz4_flex::block::decompress_size_prepended(part).unwrap(), piece);
        decompress(part, &mut body).unwrap();
        assert_eq!(body, [b"before", piece].concat());
        assert!(decompress(&part[..part.len() - 1], &mut Vec::new()).is_err());
        part.to_vec()
    }

    #[test]
    fn bytes_that_are_not_compressed_are_an_lz4_block() {
        for len in (1..600).chain([PART_BYTES]) {
            assert!(send(&mut Compressor { remaining: 1, pause: 1 }, &vec![7; len]).len() > len);
        }
    }

    #[test]
    fn compression_pauses_while_it_gains_little_and_then_resumes() {
        let (mut compressor, mut random) = (Compressor::default(), Random::new(1));
        let (noise, text) = (Vec::from_iter((0..PART_BYTES).map(|_| random.draw() as u8)), [b'a'; PART_BYTES]);
        let mut is_compressed = |piece: &[u8]| send(&mut compressor, piece).len() < piece.len();
        assert!(is_compressed(&text));
        (0..10).for_each(|_| assert!(!is_compressed(&noise)));
        let skipped = (0..100).take_while(|_| !is_compressed(&text)).count();
        assert!((1..=MAX_PAUSE).contains(&skipped), "{skipped}");
        assert!(is_compressed(&text));
    }
}

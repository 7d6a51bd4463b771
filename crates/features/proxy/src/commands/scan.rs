//! `SCAN` over a cluster.
//!
//! A client may present its cursor to another proxy, so the cursor holds all the state. It may also keep it in a double, or
//! print it with 14 digits as Lua does, so the part that grows with the data is at the top.
//!
//! ```text
//!   slot by slot, with CLUSTERSCAN    position | slot: 14 | checksum of the node's layout: 12 | packing: 2
//!   node by node, with SCAN           the node's cursor × shards + shard | checksum of the topology: 12 | 0: 2
//! ```
//!
//! A position means something only in the layout that it came from. If the checksum differs, the slot or the whole scan
//! starts again. That can repeat keys, which `SCAN` allows, and omits none.

use resp::error::{common, keys, proxy as errors};
use resp::{Args, Reply, integer};
use structures::crc16;
use structures::table::reverse_cursor;

use super::task::{Flow, Task, call, fail, finish, reject, start, words};
use crate::client::Client;
use crate::frame;
use crate::part::{Form, Part, Target};
use crate::router::Router;

/// Checksums are below this.
const CHECKSUMS: u16 = 1 << 12;
/// Cursors from this on are those that a proxy of 0.7.0 or earlier issued for a slot. They start the scan again.
const OLD_CURSORS: u64 = 1 << 62;
const SLOTS: u64 = crc16::SLOTS as u64;

/// A cursor of the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cursor {
    /// `place` holds a shard and its node's cursor.
    Node {
        topology: u16,
        place: u64,
    },
    Slot(SlotCursor),
}

/// A place in a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SlotCursor {
    slot: u16,
    layout: u16,
    position: u64,
}

impl Cursor {
    /// The smallest number that stands for it, if there is one.
    fn pack(self) -> Option<u64> {
        let join = |packing: u64, checksum: u16, place: u64| {
            (place < OLD_CURSORS >> 14).then(|| place << 14 | u64::from(checksum) << 2 | packing)
        };
        match self {
            Cursor::Node { topology, place } => join(0, topology, place),
            Cursor::Slot(SlotCursor { slot, layout, position }) => {
                // Valkey's positions end in the slot, and those of Rubellite 0.7.0 end in many zeros.
                let packings = [(1, position), (2, position / SLOTS), (3, reverse_cursor(position))];
                let pack =
                    |(packing, bits): (u64, u64)| join(packing, layout, bits.checked_mul(SLOTS)? | u64::from(slot));
                packings.into_iter().filter_map(pack).filter(|packed| Cursor::unpack(*packed) == self).min()
            }
        }
    }

    fn unpack(cursor: u64) -> Cursor {
        let (checksum, place) = ((cursor >> 2) as u16 % CHECKSUMS, cursor >> 14);
        let position = match cursor % 4 {
            0 => return Cursor::Node { topology: checksum, place },
            1 => place / SLOTS,
            2 => place,
            _ => reverse_cursor(place / SLOTS),
        };
        Cursor::Slot(SlotCursor { slot: (place % SLOTS) as u16, layout: checksum, position })
    }
}

impl SlotCursor {
    const FIRST: SlotCursor = SlotCursor { slot: 0, layout: 0, position: 0 };

    /// Reads `layout-{tag}-position`, and returns the layout too.
    fn parse(text: &[u8]) -> Option<(SlotCursor, &[u8])> {
        let mut fields = text.rsplitn(3, |&byte| byte == b'-');
        let (position, tag, layout) = (integer::parse_unsigned(fields.next()?)?, fields.next()?, fields.next()?);
        Some((SlotCursor { slot: crc16::slot(tag), layout: crc16::crc16(layout) % CHECKSUMS, position }, layout))
    }
}

struct Scan {
    options: Vec<Vec<u8>>,
    /// A call continues on the next node until it has this many keys.
    count: usize,
    keys: Vec<u8>,
    found: usize,
}

pub fn scan(client: &mut Client, args: Args<'_>) -> Flow {
    let cursor = std::str::from_utf8(&args[1]).ok().and_then(|text| text.parse::<u64>().ok());
    let Some(cursor) = cursor else { return reject(client, &keys::INVALID_CURSOR) };
    let options = words(args, 2);
    let option = |name: &[u8]| options.as_chunks::<2>().0.iter().rfind(|pair| pair[0].eq_ignore_ascii_case(name));
    if option(b"slot").is_some() {
        return reject(client, &common::SYNTAX);
    }
    let count = option(b"count").and_then(|pair| integer::parse_unsigned(&pair[1])).map_or(10, |count| count as usize);
    let scan = Scan { options, count, keys: Vec::new(), found: 0 };
    start(move |router, client| match Cursor::unpack(cursor) {
        _ if !(1..OLD_CURSORS).contains(&cursor) => scan.by_slot(router, client, SlotCursor::FIRST, true),
        Cursor::Slot(from) => scan.by_slot(router, client, from, false),
        Cursor::Node { topology, place } if topology == router.topology.fingerprint() % CHECKSUMS => {
            let shards = router.topology.shards.len().max(1) as u64;
            scan.by_node(router, client, (place % shards) as usize, place / shards)
        }
        Cursor::Node { .. } => scan.by_slot(router, client, SlotCursor::FIRST, true),
    })
}

impl Scan {
    fn request(&self, client: &Client, name: &str, cursor: Vec<u8>, slot: u16) -> Part {
        Part::ask(&[&[name.as_bytes().to_vec(), cursor], &self.options[..]].concat(), Target::Slot(slot))
            .via(client.via())
    }

    fn by_slot(mut self, router: &mut Router, client: &mut Client, from: SlotCursor, is_first: bool) -> Option<Task> {
        // A layout that this thread has not seen is learnt by starting the slot.
        let shard_of = |router: &Router, slot| router.topology.shard_of(slot).map(|shard| shard.primary);
        let node = shard_of(router, from.slot);
        let layout = router.layouts.get(&(node, from.layout)).filter(|_| from.position != 0);
        let is_learning = layout.is_none() && from.position != 0;
        let (layout, position) = layout.map_or((&b"0"[..], 0), |layout| (layout, from.position));
        let cursor = [layout, b"-{", crc16::tag_of(from.slot), b"}-", position.to_string().as_bytes()].concat();
        call(router, client, self.request(client, "CLUSTERSCAN", cursor, from.slot), move |router, client, part| {
            let is_missing =
                |error| common::is_unknown_command(error) || frame::error_code(part.reply()) == Some(b"NOPERM");
            let Some((text, keys)) = page(part.reply()) else {
                return match frame::error(part.reply()) {
                    // During an upgrade only some nodes may know the command.
                    Some(error) if is_missing(error) && (is_first || common::is_unknown_command(error)) => {
                        self.by_node(router, client, 0, 0)
                    }
                    Some(_) => finish(client, part.reply()),
                    None => fail(client, &errors::UNEXPECTED_REPLY),
                };
            };
            let Some((next, layout)) = SlotCursor::parse(text) else {
                self.take(keys);
                return if text == b"0" { self.answer(client, 0) } else { fail(client, &errors::UNEXPECTED_REPLY) };
            };
            router.layouts.insert((node, next.layout), layout.to_vec());
            if is_learning && (next.slot, next.layout) == (from.slot, from.layout) {
                return self.by_slot(router, client, from, false);
            }
            self.take(keys);
            let is_next_node = next.position == 0 && next.slot > from.slot && shard_of(router, next.slot) != node;
            if is_next_node && self.found < self.count {
                return self.by_slot(router, client, next, false);
            }
            self.answer_at(client, Cursor::Slot(next))
        })
    }

    fn by_node(mut self, router: &mut Router, client: &mut Client, shard: usize, cursor: u64) -> Option<Task> {
        let topology = router.topology.clone();
        let Some(slot) = topology.shards.get(shard).map(|shard| shard.first_slot) else {
            return self.answer(client, 0);
        };
        let part = self.request(client, "SCAN", cursor.to_string().into_bytes(), slot).form(Form::Scan(1));
        call(router, client, part, move |router, client, part| {
            let Some((text, keys)) = page(part.reply()) else { return finish(client, part.reply()) };
            self.take(keys);
            if !router.topology.routes_like(&topology) {
                return self.by_node(router, client, 0, 0);
            }
            let (shard, cursor) = match integer::parse_unsigned(text) {
                Some(0) if self.found < self.count || shard + 1 == topology.shards.len() => {
                    return self.by_node(router, client, shard + 1, 0);
                }
                Some(0) => (shard + 1, 0),
                Some(cursor) => (shard, cursor),
                None => return fail(client, &errors::UNEXPECTED_REPLY),
            };
            let place = cursor.saturating_mul(topology.shards.len() as u64).saturating_add(shard as u64);
            self.answer_at(client, Cursor::Node { topology: topology.fingerprint() % CHECKSUMS, place })
        })
    }

    fn answer_at(self, client: &mut Client, next: Cursor) -> Option<Task> {
        match next.pack() {
            Some(cursor) => self.answer(client, cursor),
            None => fail(client, &errors::SCAN_CURSOR_TOO_LARGE),
        }
    }

    fn take(&mut self, keys: frame::Elements<'_>) {
        for key in keys {
            self.keys.extend_from_slice(key);
            self.found += 1;
        }
    }

    fn answer(self, client: &mut Client, cursor: u64) -> Option<Task> {
        client.answer(|reply: &mut Reply| {
            reply.array(2);
            reply.bulk(cursor.to_string().as_bytes());
            reply.array(self.found);
            reply.raw(&self.keys);
        });
        None
    }
}

/// The cursor and the keys of a reply.
fn page(reply: &[u8]) -> Option<(&[u8], frame::Elements<'_>)> {
    let mut fields = frame::elements(reply)?;
    Some((frame::bulk(fields.next()?)?, frame::elements(fields.next()?)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cursor for a position in the last slot, after a check that it leads back there.
    fn packed(position: u64) -> u64 {
        let cursor = Cursor::Slot(SlotCursor { slot: 16383, layout: CHECKSUMS - 1, position });
        let packed = cursor.pack().expect("it fits");
        assert_eq!(Cursor::unpack(packed), cursor);
        packed
    }

    #[test]
    fn a_million_keys_in_one_slot_need_at_most_14_digits() {
        let last_bucket = (1 << 18) - 1;
        for position in [0, 1, last_bucket, last_bucket << 14 | 16383] {
            assert!(packed(position) < 10u64.pow(14), "{position}");
        }
    }

    #[test]
    fn the_large_positions_of_older_nodes_are_kept_exactly() {
        assert!(packed(0x7ff << 37) < 10u64.pow(14), "a slot with 60 keys");
        assert!(packed(((1 << 34) - 1) << 14) < OLD_CURSORS, "a slot with 500 million");
        assert_eq!(Cursor::Node { topology: 0, place: 1 << 61 }.pack(), None);
    }
}

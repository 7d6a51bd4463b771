//! `SCAN` over a cluster.
//!
//! Clients expect a decimal cursor below 2^63, and may present it to another proxy, so it holds all the state.
//!
//! ```text
//!   slot by slot, with CLUSTERSCAN    1 | slot: 14 | checksum of the node's layout: 15 | packing: 2 | position: 31
//!   node by node, with SCAN           0 | shard: 10 | checksum of the topology: 12     | the node's cursor: 40
//! ```
//!
//! A position means something only in the layout that it came from. If the checksum differs, the slot or the whole scan
//! starts again. That can repeat keys, which `SCAN` allows, and omits none.

use resp::error::{common, keys, proxy as errors};
use resp::{Args, Reply, integer};
use structures::crc16;

use super::task::{Flow, Task, call, fail, finish, reject, start, words};
use crate::client::Client;
use crate::frame;
use crate::part::{Form, Part, Target};
use crate::router::Router;

const BY_SLOT: u64 = 1 << 62;
const POSITION_BITS: u32 = 31;
const NODE_CURSOR_BITS: u32 = 40;
/// The cache of layouts is emptied when it has this many.
const MOST_LAYOUTS: usize = 4096;

/// A place in a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SlotCursor {
    slot: u16,
    layout: u16,
    position: u64,
}

impl SlotCursor {
    fn start_of(slot: u16) -> SlotCursor {
        SlotCursor { slot, layout: 0, position: 0 }
    }

    /// Valkey's positions end in the slot. Rubellite's are 48-bit hashes, which may be rounded down.
    fn pack(self) -> u64 {
        let (packing, position) = match self.position {
            position if position >> POSITION_BITS == 0 => (0, position),
            position if position % 16384 == u64::from(self.slot) && position >> (POSITION_BITS + 14) == 0 => {
                (1, position >> 14)
            }
            position => (2, (position >> 17) % (1 << POSITION_BITS)),
        };
        BY_SLOT | u64::from(self.slot) << 48 | u64::from(self.layout) << 33 | packing << POSITION_BITS | position
    }

    fn unpack(cursor: u64) -> SlotCursor {
        let (slot, position) = ((cursor >> 48) as u16 % 16384, cursor % (1 << POSITION_BITS));
        let position = match (cursor >> POSITION_BITS) % 4 {
            0 => position,
            1 => position << 14 | u64::from(slot),
            _ => position << 17,
        };
        SlotCursor { slot, layout: (cursor >> 33) as u16 % (1 << 15), position }
    }

    /// Reads `layout-{tag}-position`, and returns the layout too.
    fn parse(text: &[u8]) -> Option<(SlotCursor, &[u8])> {
        let mut fields = text.rsplitn(3, |&byte| byte == b'-');
        let (position, tag, layout) = (integer::parse_unsigned(fields.next()?)?, fields.next()?, fields.next()?);
        Some((SlotCursor { slot: crc16::slot(tag), layout: crc16::crc16(layout) % (1 << 15), position }, layout))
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
    let option = |name: &[u8]| options.chunks_exact(2).rfind(|pair| pair[0].eq_ignore_ascii_case(name));
    if option(b"slot").is_some() {
        return reject(client, &common::SYNTAX);
    }
    let count = option(b"count").and_then(|pair| integer::parse_unsigned(&pair[1])).map_or(10, |count| count as usize);
    let scan = Scan { options, count, keys: Vec::new(), found: 0 };
    start(move |router, client| match cursor {
        0 => scan.by_slot(router, client, SlotCursor::start_of(0), true),
        _ if cursor & BY_SLOT != 0 => scan.by_slot(router, client, SlotCursor::unpack(cursor), false),
        _ if (cursor >> NODE_CURSOR_BITS) % 4096 != u64::from(router.topology.fingerprint()) % 4096 => {
            scan.by_node(router, client, 0, 0)
        }
        _ => scan.by_node(router, client, (cursor >> 52) as usize, cursor % (1 << NODE_CURSOR_BITS)),
    })
}

impl Scan {
    fn request(&self, client: &Client, name: &str, cursor: Vec<u8>, slot: u16) -> Part {
        Part::ask(&[&[name.as_bytes().to_vec(), cursor], &self.options[..]].concat(), Target::Slot(slot))
            .via(client.via())
    }

    fn by_slot(mut self, router: &mut Router, client: &mut Client, from: SlotCursor, is_first: bool) -> Option<Task> {
        // A layout that this thread has not seen is learnt by starting the slot.
        let layout = router.layouts.get(&from.layout).filter(|_| from.position != 0);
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
            if router.layouts.len() >= MOST_LAYOUTS {
                router.layouts.clear();
            }
            router.layouts.insert(next.layout, layout.to_vec());
            if is_learning && (next.slot, next.layout) == (from.slot, from.layout) {
                return self.by_slot(router, client, from, false);
            }
            self.take(keys);
            let shard_of = |slot| router.topology.shard_of(slot).map(|shard| shard.primary);
            let is_next_node =
                next.position == 0 && next.slot > from.slot && shard_of(next.slot) != shard_of(from.slot);
            if is_next_node && self.found < self.count {
                return self.by_slot(router, client, next, false);
            }
            self.answer(client, next.pack())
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
                Some(cursor) if cursor >> NODE_CURSOR_BITS == 0 => (shard, cursor),
                _ => return fail(client, &errors::SCAN_CURSOR_TOO_LARGE),
            };
            self.answer(
                client,
                (shard as u64) << 52 | (u64::from(topology.fingerprint()) % 4096) << NODE_CURSOR_BITS | cursor,
            )
        })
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

    #[test]
    fn positions_of_both_servers_survive_packing() {
        let valkey = |bucket: u64| bucket << 14 | 16383;
        for position in [0, 1, valkey(16), valkey((1 << 31) - 1), 1 << 47, ((1 << 31) - 1) << 17] {
            let cursor = SlotCursor { slot: 16383, layout: 0x7fff, position };
            assert!(cursor.pack() < 1 << 63);
            assert_eq!(SlotCursor::unpack(cursor.pack()), cursor);
        }
    }
}

//! CLUSTERSCAN: the keys of all nodes, slot by slot.
//!
//! ```text
//!   cursor = layout - {tag of the slot} - cursor of the slot's table
//!
//!   slot 0 ──► slot 1 ──► … last slot of this node ──► 0-{tag}-0: the next slot, on whatever node has it ──► … ──► 0
//! ```
//!
//! The tag leads every client to the node that has the slot, like the tag of a key. Positions are those of one server: where
//! another one answers, since the slot has moved or there was a failover, the slot is begun anew, unless both have the same
//! `hash-seed`. Slots are walked in their order, so nothing is left out when some of them move meanwhile.
//!
//! Neighbouring slots are in different shards, of which the walk holds one at a time. Where a slot is empty, each shard is asked once for
//! its next slot with keys; the first of those is the next one of all.

use keyspace::{ShardId, ShardMap, Space};
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use structures::crc16::{self, SLOTS};
use structures::number;
use structures::table::reverse_cursor;

use super::scan::{ScanOptions, Scanned, Seen, Walk};
use super::sort::pattern;

/// Where a call goes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Place {
    /// In this slot, from this position on.
    Here {
        slot: u16,
        position: u64,
    },
    /// The next call begins with this slot, wherever that is.
    Next(u16),
    End,
}

/// One CLUSTERSCAN.
pub struct ClusterScan<'a> {
    seen: Seen<'a>,
    map: ShardMap,
    /// What positions of this server are known by.
    layout: [u8; 8],
    place: Place,
    /// The last slot that is walked, and what follows it.
    last: u16,
    behind: Place,
    /// Whether there may be no key in the slot that is next: a cursor names one that has some, or the end.
    seeks: bool,
    /// How many neighbouring slots were found empty, and the nearest one with keys that their shards have.
    empty: usize,
    nearest: Option<u16>,
}

impl<'a> ClusterScan<'a> {
    /// Reads the arguments. `layout` is the name of this server's order of keys; `last` tells the last of the slots from a slot on
    /// which the same node serves.
    pub fn begin(
        args: &Args<'a>,
        map: ShardMap,
        layout: [u8; 8],
        last: impl FnOnce(u16) -> u16,
    ) -> Result<Self, Error> {
        if !map.is_by_slot() {
            return Err(error::cluster::DISABLED);
        }
        let options = ScanOptions::parse(args, 2, Scanned::Cluster)?;
        let of_pattern = options.pattern.and_then(pattern::slot);
        let only = options.slot.or(of_pattern);
        let is_nowhere = of_pattern.is_some() && of_pattern != only;
        let place = match parse(args.at(1), &layout)? {
            _ if is_nowhere => Place::End,
            None => Place::Next(only.unwrap_or(0)),
            Some((slot, _)) if options.slot.is_some_and(|wanted| wanted != slot) => {
                return Err(error::cluster::CURSOR_OF_OTHER_SLOT);
            }
            Some((slot, position)) if only.is_none_or(|only| only == slot) => Place::Here { slot, position },
            Some((slot, _)) => only.filter(|&only| only > slot).map_or(Place::End, Place::Next),
        };
        let last = match place {
            Place::Here { slot, .. } if only.is_none() => last(slot),
            Place::Here { slot, .. } => slot,
            _ => 0,
        };
        let behind = if only.is_none() && last + 1 < SLOTS { Place::Next(last + 1) } else { Place::End };
        Ok(ClusterScan {
            seen: Seen::nothing(options),
            map,
            layout,
            place,
            last,
            behind,
            seeks: false,
            empty: 0,
            nearest: None,
        })
    }

    /// Goes on with another slot.
    fn turn_to(&mut self, slot: Option<u16>) {
        let slot = slot.filter(|&slot| slot <= self.last);
        self.place = slot.map_or(self.behind, |slot| Place::Here { slot, position: 0 });
        self.seeks = slot.is_some();
    }
}

impl Walk for ClusterScan<'_> {
    fn shard(&self) -> Option<ShardId> {
        match self.place {
            Place::Here { slot, .. } if self.seeks || !self.seen.is_enough() => Some(self.map.of_slot(slot)),
            _ => None,
        }
    }

    fn step(&mut self, space: &Space<'_>) {
        let (Some(id), Place::Here { slot, mut position }) = (self.shard(), self.place) else { return };
        let Some(shard) = space.shard_ref(id) else { return };
        let keys = shard.db(space.db);
        if keys.slot_len(slot) == 0 {
            let next = keys.slots(id).find(|&other| other > slot);
            self.nearest = self.nearest.into_iter().chain(next).min();
            self.empty += 1;
            if self.empty < self.map.shards() {
                self.turn_to(Some(slot + 1));
            } else {
                let nearest = self.nearest.take();
                self.empty = 0;
                self.turn_to(nearest);
            }
            return;
        }
        (self.seeks, self.empty, self.nearest) = (false, 0, None);
        let (begin, end) = (self.map.position_of_slot(slot), self.map.position_behind_slot(slot));
        while !self.seen.is_enough() {
            let next = self.seen.look(space, keys, begin + position);
            if next == 0 || next >= end {
                return self.turn_to(Some(slot + 1));
            }
            position = next - begin;
            self.place = Place::Here { slot, position };
        }
    }

    fn expired(&mut self) -> Vec<Box<[u8]>> {
        self.seen.expired()
    }

    fn answer(&self, reply: &mut Reply) {
        let cursor = match self.place {
            Place::Here { slot, position } => {
                let in_slot = number::unsigned(reverse_cursor(position));
                [&self.layout[..], b"-{", crc16::tag_of(slot), b"}-", &in_slot].concat()
            }
            Place::Next(slot) => [b"0-{", crc16::tag_of(slot), b"}-0"].concat(),
            Place::End => b"0".to_vec(),
        };
        self.seen.answer(&cursor, reply);
    }
}

/// The slot of a cursor and the position in it; `None` for the first one.
fn parse(cursor: &[u8], layout: &[u8]) -> Result<Option<(u16, u64)>, Error> {
    if cursor == b"0" {
        return Ok(None);
    }
    let mut parts = cursor.splitn(3, |&byte| byte == b'-');
    let (Some(of), Some(tag), Some(position)) = (parts.next(), parts.next(), parts.next()) else {
        return Err(error::cluster::INVALID_CURSOR);
    };
    let position = number::parse_u64(position).ok_or(error::cluster::INVALID_CURSOR)?;
    let position = if of == layout { reverse_cursor(position) } else { 0 };
    Ok(Some((crc16::slot(tag), position)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use resp::args::OwnedArgs;

    use super::*;
    use crate::testing::Keyspace;

    /// One call on a node that has the slots up to `last`; the cursor, and the names.
    fn call(s: &mut Keyspace, layout: &[u8; 8], last: u16, words: &[&str]) -> Result<(String, Vec<String>), String> {
        let args = OwnedArgs::from_slices(&[&["CLUSTERSCAN"], words].concat());
        let map = s.map;
        let mut walk = ClusterScan::begin(&args.as_args(), map, *layout, |_| last)
            .map_err(|e| String::from_utf8_lossy(e.text()).into_owned())?;
        while walk.shard().is_some() {
            s.look(|space| walk.step(space));
        }
        let mut reply = Reply::default();
        walk.answer(&mut reply);
        let text = String::from_utf8(reply.bytes.into_vec()).expect("plain names");
        let mut bulks = text.split("\r\n").filter(|line| !line.starts_with(['*', '$']) && !line.is_empty());
        let cursor = bulks.next().expect("a cursor").to_owned();
        Ok((cursor, bulks.map(str::to_owned).collect()))
    }

    fn fill(s: &mut Keyspace, names: impl IntoIterator<Item = String>) -> BTreeSet<String> {
        let names: BTreeSet<String> = names.into_iter().collect();
        names.iter().for_each(|name| drop(s.run(&format!("SET {name} v"))));
        names
    }

    #[test]
    fn a_cursor_leads_from_slot_to_slot() {
        let mut s = Keyspace::of_cluster(8);
        fill(&mut s, ["{4ZG}k".to_owned(), "{0or}k".to_owned()]);
        let mut say = |words: &[&str]| call(&mut s, b"deadbeef", 5000, words);
        assert_eq!(say(&["0"]), Ok(("0-{06S}-0".into(), vec![])));
        assert_eq!(say(&["0", "SLOT", "51"]), Ok(("0-{6od}-0".into(), vec![])));
        // Slots 50 and 100 have keys; the next node begins with slot 5001.
        let next = format!("0-{{{}}}-0", String::from_utf8_lossy(crc16::tag_of(5001)));
        assert_eq!(say(&["0-{4ZG}-0"]), Ok((next.clone(), vec!["{4ZG}k".into(), "{0or}k".into()])));
        assert_eq!(say(&["0-{4ZG}-0", "COUNT", "1"]), Ok(("deadbeef-{0or}-0".into(), vec!["{4ZG}k".into()])));
        assert_eq!(say(&["deadbeef-{0or}-0"]), Ok((next, vec!["{0or}k".into()])));
        assert_eq!(say(&["0-{4ZG}-0", "SLOT", "50"]), Ok(("0".into(), vec!["{4ZG}k".into()])));
        assert_eq!(say(&["0-{06S}-0", "MATCH", "{4ZG}*"]), Ok(("0-{4ZG}-0".into(), vec![])));
        assert_eq!(say(&["0-{0or}-0", "MATCH", "{4ZG}*"]), Ok(("0".into(), vec![])));
        assert_eq!(say(&["0", "SLOT", "1", "MATCH", "{4ZG}*"]), Ok(("0".into(), vec![])));
        let refused = |text: &str| Err(format!("ERR {text}"));
        for cursor in ["x", "0-", "0-{0}", "a-{4ZG}-5x", ""] {
            assert_eq!(say(&[cursor]), refused("Invalid cursor"), "{cursor}");
        }
        assert_eq!(say(&["0-{4ZG}-0", "SLOT", "1"]), refused("Cursor slot mismatch with SLOT argument"));
        assert_eq!(say(&["0", "SLOT", "16384"]), refused("Invalid or out of range slot"));
        assert_eq!(say(&["0", "SLOT", "1", "SLOT", "1"]), refused("SLOT option can only be specified once"));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        /// Also where another server takes over in the middle, whose keys have another order.
        #[test]
        #[cfg_attr(not(long_tests), ignore = "long")]
        fn every_key_is_found(tags in 1..300usize, each in 1..40usize, count in 1..50usize, shards in 0..5u32, moves: bool) {
            let mut s = Keyspace::of_cluster(1 << shards);
            let names = fill(&mut s, (0..tags).flat_map(|tag| (0..each).map(move |n| format!("{{{tag}}}:{n}"))));
            let (mut cursor, mut found, mut calls) = ("0".to_owned(), BTreeSet::new(), 0);
            loop {
                let layout = if moves && calls % 7 == 3 { b"deadbeef" } else { b"01234567" };
                let (next, some) = call(&mut s, layout, 16383, &[&cursor, "COUNT", &count.to_string()]).expect("it goes on");
                found.extend(some);
                cursor = next;
                calls += 1;
                if cursor == "0" {
                    break;
                }
                prop_assert!(calls < 50_000);
            }
            prop_assert_eq!(found, names);
        }
    }
}

//! Lets a server recognise the scan cursors of another server, or of an earlier start.
//!
//! Each process orders its keys differently, so a scan that went on with such a cursor would omit keys. Starting again only
//! repeats some, which a scan may. A scan that alternates between servers would never end that way, so it fails in the end.
//!
//! ```text
//!   position | name of the order: 10 | restarts of this scan: 2
//! ```
//!
//! The names are random, so one foreign cursor in 1,024 is not recognised. More bits would take the cursors for a million keys
//! beyond 2^31, which programs rely on. A `hash-seed` is how users get smaller cursors, so its names have only 6 bits.

use keyspace::ShardMap;
use resp::error::{Error, keys};

const NAMES: u64 = 1 << 10;
const SEEDED_NAMES: u64 = 1 << 6;
const RESTARTS: u64 = 1 << 2;

/// The low bits of each cursor but 0. The default has none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CursorMark {
    value: Option<u64>,
    is_seeded: bool,
}

impl CursorMark {
    /// The mark of a process with a random `order`. Members of one group never share a mark, since their ranks differ.
    pub fn new(order: u64, rank: usize, members: usize) -> CursorMark {
        let members = (members as u64).clamp(1, NAMES);
        let name = order % (NAMES / members) * members + rank as u64 % members;
        CursorMark { value: Some(name * RESTARTS), is_seeded: false }
    }

    /// The mark of all processes whose `hash-seed` gives this `order`.
    pub fn seeded(order: u64) -> CursorMark {
        CursorMark { value: Some(order % SEEDED_NAMES * RESTARTS), is_seeded: true }
    }

    /// The mark for `SCAN`, whose order also depends on the shards. Under one seed, different maps never share a mark.
    pub fn of_keyspace(self, map: ShardMap) -> CursorMark {
        let layout = u64::from(map.shards().ilog2()) * 2 + u64::from(map.is_by_slot());
        self.value.filter(|_| self.is_seeded).map_or(self, |own| CursorMark::seeded(own / RESTARTS + layout))
    }

    /// How many marks there are.
    fn span(self) -> u64 {
        RESTARTS * if self.is_seeded { SEEDED_NAMES } else { NAMES }
    }

    /// The cursor that a client gets.
    pub fn encode(self, position: u64) -> u64 {
        self.value.filter(|_| position != 0).map_or(position, |mark| position.wrapping_mul(self.span()) | mark)
    }

    /// The position at which a client's cursor continues, and the mark of its next cursor.
    pub fn decode(self, cursor: u64) -> Result<(u64, CursorMark), Error> {
        let Some(own) = self.value else { return Ok((cursor, self)) };
        let (position, mark) = (cursor / self.span(), cursor % self.span());
        match mark % RESTARTS + 1 {
            _ if position == 0 => Ok((0, self)),
            _ if mark / RESTARTS == own / RESTARTS => Ok((position, CursorMark { value: Some(mark), ..self })),
            RESTARTS => Err(keys::FOREIGN_CURSOR),
            restarts => Ok((0, CursorMark { value: Some(own + restarts), ..self })),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_issuer_continues_a_scan() {
        let members = (0..7).map(|rank| CursorMark::new(5, rank, 7));
        let marks = Vec::from_iter(members.chain([0, 1, 1023].map(|order| CursorMark::new(order, 0, 0))));
        for (issuer, reader) in (0..10).flat_map(|issuer| (0..10).map(move |reader| (issuer, reader))) {
            for position in (0..64).chain([1 << 40]) {
                let (continued, _) = marks[reader].decode(marks[issuer].encode(position)).unwrap();
                assert_eq!(continued, if issuer == reader { position } else { 0 }, "{issuer} to {reader}");
            }
        }
    }

    #[test]
    fn a_seeded_scan_continues_only_with_the_same_seed_and_shards() {
        let maps = Vec::from_iter((0..=10).flat_map(|bits| [ShardMap::new(1 << bits), ShardMap::by_slot(1 << bits)]));
        let mark = |order, map: usize| CursorMark::seeded(order).of_keyspace(maps[map]);
        for issuer in 0..maps.len() {
            let cursor = mark(60, issuer).encode(9);
            assert_eq!((cursor >> 8, mark(61, issuer).decode(cursor).unwrap().0), (9, 0));
            for reader in 0..maps.len() {
                assert_eq!(mark(60, reader).decode(cursor).unwrap().0, if issuer == reader { 9 } else { 0 });
            }
        }
    }

    #[test]
    fn a_scan_that_keeps_changing_servers_fails() {
        let page = |cursor, order| {
            let (position, mark) = CursorMark::new(order, 0, 0).decode(cursor)?;
            Ok(mark.encode(position + 1))
        };
        let cursor = [1, 1, 2, 2, 1, 2, 2].into_iter().try_fold(0, page).unwrap();
        assert_eq!(page(cursor, 1), Err(keys::FOREIGN_CURSOR));
    }
}

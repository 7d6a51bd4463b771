//! SCAN: all keys, a few at a time, while other clients go on.
//!
//! ```text
//!   shard 0 ──────────► shard 1 ──────────► …  last shard ──────────► 0
//!   position 0 … 2^48   position 0 … 2^48      position 0 … 2^48
//! ```
//!
//! [`ShardMap::cursor`] encodes a shard and a position as a cursor.
//!
//! The shards are visited one after the other; a [`Scan`] goes from one to the next, so that only one is locked at a time
//! (in EXEC and in scripts, which hold them all, the handler itself goes through them). Positions are places in hash order, so they stay valid whatever the
//! table does in between; [`CursorMark`] covers a change of servers. The guarantee is Redis': a key that is there during the
//! whole scan is answered at least once.
//!
//! Filters act on what was visited, so a call may well answer nothing and still not be the last. A call ends when it
//! has visited COUNT keys or ten times as many buckets. A key whose time has come is not answered; it is deleted, unless
//! a filter hid it.

use command::context::{Context, CursorMark, Done};
use keyspace::{Db, OnExpired, ShardId, ShardMap, Space};
use resp::args::Args;
use resp::encode;
use resp::error::{self, Error};
use resp::reply::Reply;
use structures::crc16::SLOTS;
use structures::{glob, number};

use super::sort::pattern;
use crate::options::{integer, is};

/// What is scanned; some options belong to one kind only.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scanned {
    Keyspace,
    /// The keys of a whole cluster: with SLOT.
    Cluster,
    Hash,
    Set,
    Zset,
}

/// The options of SCAN, HSCAN, SSCAN and ZSCAN.
#[derive(Clone, Copy)]
pub(crate) struct ScanOptions<'a> {
    /// How many elements are to be visited, at least 1.
    pub(crate) count: usize,
    /// The pattern of the elements that are wanted; `None` for all.
    pub(crate) pattern: Option<&'a [u8]>,
    /// The only type that is wanted.
    pub(crate) kind: Option<&'static str>,
    /// NOVALUES or NOSCORES: the elements without what belongs to them.
    pub(crate) bare: bool,
    /// The only slot that is wanted.
    pub(crate) slot: Option<u16>,
}

impl<'a> ScanOptions<'a> {
    /// Reads the arguments from `first` on.
    pub(crate) fn parse(args: &Args<'a>, first: usize, of: Scanned) -> Result<Self, Error> {
        let mut options = ScanOptions { count: 10, pattern: None, kind: None, bare: false, slot: None };
        let mut at = first;
        while let Some(word) = args.get(at) {
            let next = args.get(at + 1);
            match next {
                Some(next) if is(word, "COUNT") => {
                    let count = integer(next)?;
                    options.count = usize::try_from(count).ok().filter(|&n| n > 0).ok_or(error::common::SYNTAX)?;
                }
                Some(next) if is(word, "MATCH") => options.pattern = Some(next).filter(|&p| p != b"*"),
                Some(next) if is(word, "TYPE") && matches!(of, Scanned::Keyspace | Scanned::Cluster) => {
                    let kind = value::Value::type_names().find(|name| is(next, name));
                    options.kind = Some(kind.ok_or_else(|| error::keys::unknown_type(next))?);
                }
                Some(next) if is(word, "SLOT") && of == Scanned::Cluster => {
                    if options.slot.is_some() {
                        return Err(error::cluster::SLOT_TWICE);
                    }
                    let slot = number::parse_i64(next).and_then(|n| u16::try_from(n).ok()).filter(|&n| n < SLOTS);
                    options.slot = Some(slot.ok_or(error::cluster::SLOT_OUT_OF_RANGE)?);
                }
                _ if is(word, "NOVALUES") => {
                    if of != Scanned::Hash {
                        return Err(error::keys::NOVALUES_ONLY_HSCAN);
                    }
                    options.bare = true;
                    at += 1;
                    continue;
                }
                _ if is(word, "NOSCORES") => {
                    if of != Scanned::Zset {
                        return Err(error::keys::NOSCORES_ONLY_ZSCAN);
                    }
                    options.bare = true;
                    at += 1;
                    continue;
                }
                _ => return Err(error::common::SYNTAX),
            }
            at += 2;
        }
        Ok(options)
    }

    /// Whether an element is wanted by its name.
    pub(crate) fn matches(&self, name: &[u8]) -> bool {
        self.pattern.is_none_or(|pattern| glob::matches(pattern, name))
    }
}

/// Reads a client's cursor, as [`CursorMark::decode`] does.
pub(crate) fn cursor(arg: &[u8], mark: CursorMark) -> Result<(u64, CursorMark), Error> {
    mark.decode(number::parse_u64(arg).ok_or(error::keys::INVALID_CURSOR)?)
}

/// Where a scan is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Place {
    shard: ShardId,
    position: u64,
}

/// A scan at work. It can be taken from shard to shard, so that whoever runs it locks one at a time.
pub trait Walk {
    /// The shard in which the walk goes on; `None` when this call has done its work.
    fn shard(&self) -> Option<ShardId>;

    /// Goes on in the present shard, to its end or until the work of this call is done. Nothing is done in a shard that
    /// `space` does not hold.
    fn step(&mut self, space: &Space<'_>);

    /// Gives away the names of keys that were met after their time; whoever holds their shard deletes them by looking.
    fn expired(&mut self) -> Vec<Box<[u8]>>;

    /// False: only who holds all shards can tell.
    fn has_answer(&self) -> bool {
        true
    }

    /// Answers the cursor and what was found.
    fn answer(&self, reply: &mut Reply);
}

/// What one call wants, and what it has come upon.
pub(super) struct Seen<'a> {
    options: ScanOptions<'a>,
    visited: usize,
    buckets_left: usize,
    found: usize,
    /// The names that were found, as bulks.
    names: Vec<u8>,
    expired: Vec<Box<[u8]>>,
}

impl<'a> Seen<'a> {
    pub(super) fn nothing(options: ScanOptions<'a>) -> Self {
        let buckets_left = options.count.saturating_mul(10);
        // A call visits whole buckets, and so a few more keys than were asked for.
        let names = Vec::with_capacity((options.count.min(100) + 8) * 48);
        Seen { options, visited: 0, buckets_left, found: 0, names, expired: Vec::new() }
    }

    /// Whether the work of this call is done.
    pub(super) fn is_enough(&self) -> bool {
        self.visited >= self.options.count || self.buckets_left == 0
    }

    /// Looks at a position of a database; answers the next one.
    pub(super) fn look(&mut self, space: &Space<'_>, keys: &Db, position: u64) -> u64 {
        let obey = space.on_expired == OnExpired::Obey;
        // Shards without keys are no work: an empty database is walked in one call, however many there are.
        self.buckets_left = self.buckets_left.saturating_sub(usize::from(!keys.is_empty()));
        keys.scan(position, |view| {
            self.visited += 1;
            let of_kind = self.options.kind.is_none_or(|kind| view.type_name() == kind);
            let name = &*view.key();
            if of_kind && self.options.matches(name) {
                if !obey && view.is_expired(space.now) {
                    self.expired.push(name.into());
                } else {
                    encode::arg(&mut self.names, name);
                    self.found += 1;
                }
            }
        })
    }

    pub(super) fn expired(&mut self) -> Vec<Box<[u8]>> {
        std::mem::take(&mut self.expired)
    }

    pub(super) fn answer(&self, cursor: &[u8], reply: &mut Reply) {
        reply.array(2);
        reply.bulk(cursor);
        reply.array(self.found);
        reply.raw(&self.names);
    }
}

/// One SCAN.
pub struct Scan<'a> {
    seen: Seen<'a>,
    map: ShardMap,
    mark: CursorMark,
    /// Where to go on; `None` behind the last key.
    place: Option<Place>,
    /// The only place in which the pattern's keys can be: the end of its slot. In a cluster, for a pattern with a hash tag.
    limit: Option<Place>,
    is_done: bool,
}

impl<'a> Scan<'a> {
    /// Reads the arguments.
    pub fn begin(args: &Args<'a>, map: ShardMap, mark: CursorMark) -> Result<Self, Error> {
        let (cursor, mark) = cursor(args.at(1), mark.of_keyspace(map))?;
        let options = ScanOptions::parse(args, 2, Scanned::Keyspace)?;
        let (shard, position) = map.of_cursor(cursor);
        let mut place = Place { shard, position };
        let mut limit = None;
        if let (true, Some(slot)) = (map.is_by_slot(), options.pattern.and_then(pattern::slot)) {
            let shard = map.of_slot(slot);
            if cursor == 0 {
                place = Place { shard, position: map.position_of_slot(slot) };
            }
            limit = Some(Place { shard, position: map.position_behind_slot(slot) });
        }
        Ok(Scan { seen: Seen::nothing(options), map, mark, place: Some(place), limit, is_done: false })
    }
}

impl Walk for Scan<'_> {
    fn shard(&self) -> Option<ShardId> {
        self.place.filter(|_| !self.is_done).map(|place| place.shard)
    }

    fn step(&mut self, space: &Space<'_>) {
        let Some(id) = self.shard() else { return };
        let Some(shard) = space.shard_ref(id) else { return };
        while let (Some(Place { position, .. }), true) = (self.place, self.shard() == Some(id)) {
            // A full page still skips empty shards, or a scan would often end with an empty one.
            self.is_done = self.seen.is_enough() && !shard.db(space.db).is_empty();
            if self.is_done {
                return;
            }
            let next = self.seen.look(space, shard.db(space.db), position);
            self.place = match next {
                0 if usize::from(id.0) + 1 == self.map.shards() => None,
                0 => Some(Place { shard: ShardId(id.0 + 1), position: 0 }),
                position => Some(Place { shard: id, position }),
            };
            if let (Some(limit), Some(place)) = (self.limit, self.place)
                && (place.shard != limit.shard || place.position >= limit.position)
            {
                self.place = None;
            }
        }
    }

    fn expired(&mut self) -> Vec<Box<[u8]>> {
        self.seen.expired()
    }

    fn answer(&self, reply: &mut Reply) {
        let cursor = self.place.map_or(0, |place| self.map.cursor(place.shard, place.position));
        self.seen.answer(&number::unsigned(self.mark.encode(cursor)), reply);
    }
}

pub(super) fn scan(ctx: &mut Context<'_, '_>) -> Done {
    let mut walk = Scan::begin(&ctx.args, ctx.space.map(), ctx.env.cursor_mark)?;
    while walk.shard().is_some_and(|id| ctx.space.shard_ref(id).is_some()) {
        walk.step(ctx.space);
    }
    walk.answer(ctx.reply);
    for name in walk.expired() {
        ctx.space.exists(&ctx.space.key(&name));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use keyspace::Expiry;
    use proptest::prelude::*;

    use super::*;
    use crate::testing::Keyspace;

    /// Scans to the end with these options, doing `meanwhile` between the calls; what was answered.
    fn scan_all(s: &mut Keyspace, options: &str, mut meanwhile: impl FnMut(&mut Keyspace)) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let mut cursor = "0".to_string();
        loop {
            let reply = s.run(&format!("SCAN {cursor} {options}"));
            let inner = reply.strip_circumfix('[', ']').expect("an array of two");
            let (next, names) = inner.split_once(' ').expect("a cursor and keys");
            cursor = next.trim_matches('"').to_string();
            found.extend(
                names.trim_matches(['[', ']']).split_whitespace().map(|name| name.trim_matches('"').to_string()),
            );
            if cursor == "0" {
                return found;
            }
            meanwhile(s);
        }
    }

    fn fill(s: &mut Keyspace, prefix: &str, n: usize) -> BTreeSet<String> {
        let names: BTreeSet<String> = (0..n).map(|i| format!("{prefix}{i}")).collect();
        s.look(|space| {
            for name in &names {
                space.set_string(&space.key(name.as_bytes()), b"v", Expiry::None);
            }
        });
        names
    }

    #[test]
    fn cursors_are_places() {
        let (plain, by_slot) = (ShardMap::new(64), ShardMap::by_slot(64));
        for (shard, position) in [(0, 0), (63, 0), (5, 1 << 47), (63, (1 << 48) - 1)] {
            for (map, position) in [(plain, position), (by_slot, by_slot.position_of_slot(16383) + position)] {
                assert_eq!(map.of_cursor(map.cursor(ShardId(shard), position)), (ShardId(shard), position));
            }
        }
        assert_eq!(plain.of_cursor(u64::MAX).0, ShardId(63));
    }

    /// Scans with `command`, in which `#` stands for the cursor. Returns the largest cursor and the number of elements.
    fn largest_cursor(s: &mut Keyspace, command: &str) -> (u64, usize) {
        let (mut cursor, mut largest, mut found) = (0, 0, 0);
        loop {
            let reply = s.run(&command.replace('#', &cursor.to_string()));
            cursor = reply.split('"').nth(1).and_then(|text| text.parse().ok()).expect("a cursor");
            (largest, found) = (largest.max(cursor), found + reply.split('"').count() / 2 - 1);
            if cursor == 0 {
                return (largest, found);
            }
        }
    }

    #[test]
    fn cursors_grow_with_the_data() {
        let count = if cfg!(long_tests) { 1_000_000 } else { 10_000 };
        let keys = [(Keyspace::with_shards(1), "k"), (Keyspace::with_shards(1024), "k")];
        // A cluster node's cursors have 14 more bits, for the slot.
        let of_cluster = [(Keyspace::of_cluster(128), "k"), (Keyspace::of_cluster(128), "{tag}")];
        for (mut s, prefix) in keys.into_iter().chain(of_cluster) {
            fill(&mut s, prefix, count);
            let (largest, found) = largest_cursor(&mut s, "SCAN # COUNT 50");
            let limit = if s.map.is_by_slot() { (count as u64) << 14 } else { count as u64 };
            assert!(largest < limit && found == count, "cursor {largest}, {found} keys");
        }
        let mut s = Keyspace::new();
        for first in (0..count).step_by(100) {
            s.run(&(first..first + 100).fold("HSET h".to_owned(), |command, n| command + &format!(" f{n} v")));
        }
        let (largest, found) = largest_cursor(&mut s, "HSCAN h # COUNT 50 NOVALUES");
        assert!(largest < count as u64 && found == count, "cursor {largest}, {found} fields");
    }

    #[test]
    fn every_key_is_found() {
        for shards in [1, 4] {
            let mut s = Keyspace::with_shards(shards);
            let names = fill(&mut s, "key:", 1000);
            assert_eq!(scan_all(&mut s, "", |_| {}), names);
            assert_eq!(scan_all(&mut s, "COUNT 1", |_| {}), names);
            assert_eq!(scan_all(&mut s, "COUNT 100000", |_| {}), names);
            let hundred = names.iter().filter(|n| n.len() == 7 && n.starts_with("key:1")).cloned().collect();
            assert_eq!(scan_all(&mut s, "MATCH key:1??", |_| {}), hundred);
            assert_eq!(scan_all(&mut s, "TYPE string", |_| {}), names);
            assert_eq!(scan_all(&mut s, "TYPE list", |_| {}), BTreeSet::new());
        }
    }

    #[test]
    fn a_full_page_is_the_last_if_only_empty_shards_follow() {
        let mut s = Keyspace::with_shards(64);
        fill(&mut s, "key:", 3);
        assert!(s.run("SCAN 0 COUNT 3").starts_with("[\"0\" "));
    }

    #[test]
    fn expired_keys_are_not_answered_and_go_unless_a_filter_hid_them() {
        let mut s = Keyspace::new();
        let names = fill(&mut s, "key:", 100);
        for name in ["x1", "x2", "y1"] {
            s.run(&format!("SET {name} v PX 10"));
        }
        s.now += 11;
        assert_eq!(s.run("DBSIZE"), "103");
        assert!(scan_all(&mut s, "MATCH x*", |_| {}).is_empty());
        assert_eq!(s.run("DBSIZE"), "101");
        assert_eq!(scan_all(&mut s, "", |_| {}), names);
        assert_eq!(s.run("DBSIZE"), "100");
    }

    #[test]
    fn a_walk_goes_from_shard_to_shard() {
        let mut s = Keyspace::with_shards(4);
        let names = fill(&mut s, "key:", 50);
        let args = resp::args::OwnedArgs::from_slices(&["SCAN", "0", "COUNT", "1000"]);
        let mut walk = Scan::begin(&args.as_args(), s.map, CursorMark::default()).expect("the arguments are right");
        for shard in 0..4 {
            assert_eq!(walk.shard(), Some(ShardId(shard)));
            s.look(|space| walk.step(space));
        }
        assert_eq!((walk.shard(), walk.seen.found), (None, names.len()));
    }

    #[test]
    fn a_replica_hides_expired_keys() {
        let mut s = Keyspace::new();
        s.run("SET k v PX 10");
        s.now += 11;
        s.on_expired = OnExpired::Hide;
        assert!(scan_all(&mut s, "", |_| {}).is_empty());
        assert_eq!(s.run("DBSIZE"), "1");
        s.on_expired = OnExpired::Obey;
        assert_eq!(scan_all(&mut s, "", |_| {}).len(), 1);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        /// The guarantee: keys that exist throughout are returned, while tables grow, split, shrink and merge.
        #[test]
        fn keys_that_stay_are_found(stay in 0..400usize, churn in 0..3000usize, count in 1..50usize, period in 1..8usize, layout in 0..3) {
            let mut s = if layout == 0 { Keyspace::of_cluster(2) } else { Keyspace::with_shards(layout as usize) };
            // One tag puts the keys of a cluster node into one table.
            let names = fill(&mut s, "{t}stay:", stay);
            let mut churned = fill(&mut s, "{t}churn:", if period % 2 == 0 { churn } else { 0 });
            let mut step = 0;
            let found = scan_all(&mut s, &format!("COUNT {count}"), |s| {
                // A scan would not end while keys are added faster than it visits them.
                if step < 6 * period && step % period == 0 {
                    let added = fill(s, &format!("{{t}}new:{step}:"), if churned.is_empty() { churn } else { 0 });
                    for name in std::mem::replace(&mut churned, added) {
                        s.run(&format!("DEL {name}"));
                    }
                }
                step += 1;
                assert!(step < 100_000, "a scan ends");
            });
            prop_assert!(names.is_subset(&found));
        }

        #[test]
        fn any_cursor_and_options_are_answered(cursor: u64, words in prop::collection::vec("[a-zA-Z0-9*]{0,9}", 0..4)) {
            let mut s = Keyspace::new();
            fill(&mut s, "k", 50);
            let mut command = vec!["SCAN".to_string(), cursor.to_string()];
            command.extend(words);
            s.call(&command);
        }
    }
}

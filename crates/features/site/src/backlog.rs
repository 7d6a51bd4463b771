//! The limit on the memory of change lists and tombstones.
//!
//! Beyond `site-backlog-size` the oldest changes settle although a peer lacks them. That peer catches up by a full exchange, in
//! which the version vector takes the place of the tombstones.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use crate::crdt::{Cancelled, Cell, Dot, Root, Stamp, Writer};
use keyspace::Space;
use keyspace::shadow::ROOT;

use crate::changes::Change;
use crate::{Site, shadow};

/// For how long a change stays beyond the limit unless it is delivered, so that a burst causes no full exchange.
const GRACE_MS: u64 = 3_000;

/// The changes that exceed the limit.
#[derive(Clone, Copy)]
pub(crate) struct Overflow {
    before: Stamp,
    /// Changes before this have had their grace.
    overdue: Stamp,
}

impl Overflow {
    /// What settles if all peers have the changes before `delivered`.
    pub fn settles(self, delivered: Stamp) -> Stamp {
        self.before.min(delivered.max(self.overdue))
    }
}

/// The stamps of recent ticks, by monotonic time.
#[derive(Default)]
pub(crate) struct Backlog(VecDeque<(u64, Stamp)>);

impl Backlog {
    /// Called at each tick.
    pub fn overflow(&mut self, site: &Site, limit: usize, (now_ms, now): (u64, Stamp)) -> Option<Overflow> {
        self.0.push_back((now_ms, now));
        let old = std::iter::from_fn(|| self.0.pop_front_if(|(at_ms, _)| now_ms - *at_ms >= GRACE_MS));
        let overdue = old.last().map_or(Stamp::NEVER, |(_, stamp)| stamp);
        if site.backlog_bytes() <= limit {
            return None;
        }
        let (mut exceeds, mut fits) = (0, now.0);
        while exceeds + 1 < fits {
            let middle = exceeds.midpoint(fits);
            let bytes: usize = site.lists.iter().map(|list| list.lock().bytes_after(Stamp(middle))).sum();
            if bytes > limit { exceeds = middle } else { fits = middle }
        }
        Some(Overflow { before: Stamp(fits), overdue })
    }
}

/// Tombstones that have settled without a peer, and that the version vector cannot stand in for. They stay until the peer is back.
#[derive(Default)]
pub(crate) struct Spared {
    /// See `Ledger::left_behind`.
    pub behind: Vec<Dot>,
    changes: Vec<Change>,
    bytes: usize,
    pub limit: usize,
}

impl Spared {
    fn needs(&self, site: &Site, key: &[u8], mut entries: impl Iterator<Item = Cancelled>) -> bool {
        entries.any(|entry| match entry {
            Cancelled::Increments(dot) if self.behind.iter().any(|peer| peer.writer == dot.writer) => true,
            Cancelled::Increments(dot) | Cancelled::Write(dot) => {
                self.behind.iter().any(|peer| peer.born <= dot.born) && !site.ledger.lock().vector.covers(key, dot)
            }
        })
    }

    /// Keeps a change if it has such a tombstone and there is room, and otherwise returns it.
    pub fn offer(&mut self, site: &Site, space: &Space<'_>, change: Change) -> Option<Change> {
        if self.behind.is_empty() || self.bytes >= self.limit {
            return Some(change);
        }
        let key = space.key(change.key());
        let is_needed = match change.name() {
            ROOT => self.needs(site, key.bytes, shadow::read::<Root>(space, &key, ROOT).state.cancelled()),
            name => self.needs(site, key.bytes, shadow::read::<Cell>(space, &key, name).state.cancelled()),
        };
        if !is_needed {
            return Some(change);
        }
        self.bytes += change.memory();
        self.changes.push(change);
        None
    }

    /// Lists the changes again once no peer is behind.
    pub fn release(&mut self, site: &Site) {
        if self.behind.is_empty() {
            self.bytes = 0;
            for mut change in std::mem::take(&mut self.changes) {
                (change.stamp, change.origin, change.is_direct) = (site.clock.tick(), Writer::NONE, false);
                site.list(site.map.of_key(change.key()), change, Stamp::NEVER);
            }
        }
    }
}

impl Site {
    /// The estimated memory of the change lists and the tombstones. O(shards).
    pub(crate) fn backlog_bytes(&self) -> usize {
        self.lists.iter().map(|list| list.lock().bytes_after(Stamp::NEVER)).sum()
    }

    /// The part of the backlog that counts against `maxmemory`. Under a steady load the backlog exceeds its limit by what
    /// has not been delivered yet. Evicting a key adds to it, so counting any amount could empty a cache.
    pub fn counted_bytes(&self) -> usize {
        self.backlog_bytes().min(self.settings.lock().backlog_bytes.saturating_mul(2))
    }

    /// The part of the keyspace's memory that belongs to the backlog. O(1).
    pub fn tombstone_bytes(&self) -> usize {
        self.tombstone_bytes.load(Ordering::Relaxed)
    }
}

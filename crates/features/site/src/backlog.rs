//! The limit on the memory of change lists and tombstones.
//!
//! Beyond `site-backlog-size` the oldest changes settle although a peer lacks them. That peer catches up by a full exchange, in
//! which the version vector takes the place of the tombstones.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use crate::crdt::{Cancelled, Cell, Root, Stamp, Writer};
use keyspace::Space;
use keyspace::shadow::ROOT;

use crate::changes::Change;
use crate::{Site, shadow};

/// For how long a change stays beyond the limit unless it is delivered, so that a burst causes no full exchange.
const GRACE_MS: u64 = 3_000;

/// For how long after its last heartbeat a peer may still have received changes.
const REACH_MS: i64 = 5_000;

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

/// The primary of a peer that changes have settled without.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Behind {
    pub writer: Writer,
    /// It has everything up to this.
    pub complete: Stamp,
    /// Its changes up to this have arrived, perhaps through a third site.
    pub heard: Stamp,
    /// Our last heartbeat that it has accepted.
    pub pushed: Stamp,
}

/// Tombstones that have settled without a peer, and that the version vector cannot stand in for. They stay until the peer is back.
#[derive(Default)]
pub(crate) struct Spared {
    pub behind: Vec<Behind>,
    changes: Vec<Change>,
    bytes: usize,
    pub limit: usize,
    /// The node evicts keys, so it need not keep expired ones beyond the limit.
    pub may_evict: bool,
    /// Some have stayed in their shadows without a change, and only a scan finds them.
    has_unlisted: bool,
}

impl Spared {
    fn needs(&self, site: &Site, key: &[u8], mut entries: impl Iterator<Item = Cancelled>) -> bool {
        entries.any(|entry| match entry {
            // No vector covers a deletion mark, so these would take the room of tombstones.
            Cancelled::Write(dot) if dot.writer == Writer::NONE => false,
            Cancelled::Increments(dot) if self.behind.iter().any(|peer| peer.writer == dot.writer) => true,
            Cancelled::Increments(dot) | Cancelled::Write(dot) => {
                self.behind.iter().any(|peer| peer.complete <= dot.born) && !site.ledger.lock().vector.covers(key, dot)
            }
        })
    }

    /// Keeps a change if it has such a tombstone and there is room, and otherwise returns it.
    pub fn offer(&mut self, site: &Site, space: &Space<'_>, change: Change) -> Option<Change> {
        if self.behind.is_empty() {
            return Some(change);
        }
        let key = space.key(change.key());
        let root = shadow::read::<Root>(space, &key, ROOT).state;
        let element = (change.name() != ROOT).then(|| shadow::read::<Cell>(space, &key, change.name()).state);
        let cell = element.as_ref().unwrap_or(&root.string);
        // The vector would cancel an expired entry that a peer has extended.
        let may_return = |reached: fn(&Behind) -> Stamp| {
            cell.expired().is_some_and(|(mark, oldest)| {
                let may_have =
                    |peer: &Behind| cell.is_live() || oldest.born.millis() <= reached(peer).millis() + REACH_MS;
                self.behind.iter().any(|peer| may_have(peer) && (peer.heard < change.stamp || root.head.extends(mark)))
            })
        };
        // These need no limit: they take less memory than the data that the node had when the peer fell silent.
        let is_unlimited = !self.may_evict && may_return(|peer| peer.heard);
        // The peer may have deleted the JSON value that has beaten another, which would then be shown.
        if is_unlimited || !crate::crdt::json::beaten(change.name(), cell).is_empty() {
            self.has_unlisted = true;
            return None;
        }
        let is_needed = self.bytes < self.limit
            && (may_return(|peer| peer.heard.max(peer.pushed))
                || match &element {
                    None => self.needs(site, key.bytes, root.cancelled()),
                    Some(cell) => self.needs(site, key.bytes, cell.cancelled()),
                });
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
            if std::mem::take(&mut self.has_unlisted) {
                site.ledger.lock().rescan();
            }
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

//! Decides whether a session passes on the changes that came from a third site.
//!
//! A site sends its own changes to every peer. While its heartbeats report that our receiver acknowledges them, we skip them. If
//! the reports stop, the session goes back to the first skipped change. No heartbeat of ours claims a skipped change before its
//! receipt has come.

use std::collections::BTreeMap;

use crate::crdt::{Stamp, Writer};

use crate::changes::Change;
use crate::receipts::Receipt;

/// How long a receipt may take.
const PATIENCE_MS: u64 = 2_500;

/// The skipped changes of one origin that have no receipt.
struct Skipped {
    first: Stamp,
    last: Stamp,
    since_ms: u64,
}

#[derive(Default)]
pub(super) struct Relay {
    receipts: BTreeMap<Writer, Receipt>,
    skipped: BTreeMap<Writer, Skipped>,
    now_ms: u64,
    /// Nothing is skipped until the next heartbeat.
    pub is_eager: bool,
}

impl Relay {
    /// Takes the current receipts. Returns the stamp from which on the lists must be read again, if there is one.
    pub fn update(&mut self, receipts: BTreeMap<Writer, Receipt>, now_ms: u64) -> Option<Stamp> {
        self.skipped.retain(|origin, it| {
            let receipt = receipts.get(origin).filter(|receipt| receipt.from < it.first);
            if let Some(receipt) = receipt.filter(|receipt| receipt.to >= it.first) {
                (it.first, it.since_ms) = (receipt.to.next(), now_ms);
            }
            let is_open = it.first <= it.last;
            self.is_eager |= is_open && (receipt.is_none() || now_ms > it.since_ms + PATIENCE_MS);
            is_open
        });
        (self.receipts, self.now_ms) = (receipts, now_ms);
        let first = self.first_open().filter(|_| self.is_eager)?;
        self.skipped.clear();
        Some(first)
    }

    pub fn skips(&mut self, change: &Change) -> bool {
        let receipt = self.receipts.get(&change.origin).filter(|it| change.is_direct && it.from < change.stamp);
        match receipt {
            Some(receipt) if change.stamp <= receipt.to => true,
            Some(_) if !self.is_eager => {
                let new = Skipped { first: change.stamp, last: change.stamp, since_ms: self.now_ms };
                let skipped = self.skipped.entry(change.origin).or_insert(new);
                (skipped.first, skipped.last) = (skipped.first.min(change.stamp), skipped.last.max(change.stamp));
                true
            }
            _ => false,
        }
    }

    /// The oldest skipped change without a receipt.
    pub fn first_open(&self) -> Option<Stamp> {
        self.skipped.values().map(|it| it.first).min()
    }

    /// The newest one.
    pub fn last_open(&self) -> Stamp {
        self.skipped.values().map(|it| it.last).max().unwrap_or_default()
    }
}

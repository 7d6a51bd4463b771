//! What the primaries of other sites report about their own deliveries. `link/relay.rs` relies on it.

use std::collections::BTreeMap;

use crate::crdt::{Stamp, Writer};

use crate::Site;
use crate::message::Beat;

/// A receipt that has not advanced for so long says nothing about the link.
const FRESH_MS: u64 = 2_000;

/// How many pairs of nodes are remembered.
const MAX_PAIRS: usize = 4096;

/// By receiver and sender.
pub(crate) type Receipts = BTreeMap<(Writer, Writer), Receipt>;

/// The receiver has what the sender has sent us directly, as far as we have listed it after `from` and up to `to`.
#[derive(Clone, Copy)]
pub(crate) struct Receipt {
    pub from: Stamp,
    pub to: Stamp,
    generation: u64,
    advanced_ms: u64,
}

impl Site {
    pub(crate) fn note_receipts(&self, beat: &Beat) {
        let (now_ms, sender, generation) = (self.clock.monotonic_ms(), beat.dot.writer, beat.generation);
        let from = self.lists.iter().map(|list| list.lock().latest()).max().unwrap_or_default();
        let mut receipts = self.receipts.lock();
        // A sender that has lost a slot no longer delivers the changes of it.
        receipts.retain(|(_, of), it| {
            now_ms < it.advanced_ms + 30 * FRESH_MS && (*of != sender || it.generation == generation)
        });
        for dot in beat.receipts.iter().take(MAX_PAIRS.saturating_sub(receipts.len())) {
            let new = Receipt { from, to: dot.born, generation, advanced_ms: now_ms };
            let receipt = receipts.entry((dot.writer, sender)).or_insert(new);
            if receipt.to < new.to {
                *receipt = Receipt { from: receipt.from, ..new };
            }
        }
    }

    /// The senders whose links to `receiver` work.
    pub(crate) fn receipts_of(&self, receiver: Writer, now_ms: u64) -> BTreeMap<Writer, Receipt> {
        let receipts = self.receipts.lock();
        let all = receipts.range((receiver, Writer::NONE)..=(receiver, Writer(u32::MAX)));
        all.filter(|(_, it)| now_ms < it.advanced_ms + FRESH_MS).map(|((_, sender), it)| (*sender, *it)).collect()
    }
}

//! The part of the ledger that is journaled and stored in snapshots.

use crdt::codec::{Codec, Tail};
use crdt::{Dot, Stamp, codec};

use super::{Contact, Ledger, Own, Refill};
use crate::BySlot;
use crate::vector::VersionVector;

#[derive(Default)]
struct Saved {
    site: String,
    clock: Stamp,
    settled: BySlot<Stamp>,
    /// `heard` and `pushed`.
    peers: Vec<(String, BySlot<(Dot, Dot)>)>,
    terms: Vec<Dot>,
    extension: Tail<Extension>,
}

codec!(Saved { site, clock, settled, peers, terms, extension });

#[derive(Default)]
struct Extension {
    vector: VersionVector,
    old_peers: Vec<String>,
    /// The slots that are being refilled.
    missing: BySlot<bool>,
    is_untracked: bool,
}

codec!(Extension { vector, old_peers, missing, is_untracked });

/// Whether the payload of a state record can be decoded.
pub fn is_valid_state(state: &[u8]) -> bool {
    Saved::from_bytes(state).is_ok()
}

impl Ledger {
    pub fn save(&self, clock: Stamp) -> Vec<u8> {
        let peers = self.peers.iter().map(|(name, contacts)| (name.clone(), contacts.map(|it| (it.heard, it.pushed))));
        let extension = Tail(Some(Extension {
            vector: self.vector.clone(),
            old_peers: self.old_peers.iter().cloned().collect(),
            missing: self.refill.missing.clone(),
            is_untracked: self.is_untracked,
        }));
        let (site, settled, terms) = (self.site.clone(), self.own.map(|own| own.settled), self.terms.clone());
        Saved { site, clock, settled, peers: peers.collect(), terms, extension }.to_bytes()
    }

    /// Takes over what [`Ledger::save`] has returned, and returns its clock. Without a readable state nothing is known.
    pub fn restore(&mut self, state: Option<&[u8]>) -> Stamp {
        let saved = state.and_then(|state| Saved::from_bytes(state).ok()).unwrap_or_default();
        if !saved.site.is_empty() {
            self.site = saved.site;
        }
        let names = || saved.peers.iter().map(|(name, _)| name.clone()).collect();
        let extension = saved.extension.0.unwrap_or_else(|| Extension { old_peers: names(), ..Extension::default() });
        (self.vector, self.is_untracked) = (extension.vector, extension.is_untracked);
        (self.old_peers, self.refill) = (extension.old_peers.into_iter().collect(), Refill::of(extension.missing));
        self.own = self.own.zip(&saved.settled, |own, settled| Own { settled, ..own });
        let contact = |(heard, pushed)| Contact { heard, pushed, ..Contact::default() };
        self.peers = saved.peers.into_iter().map(|(name, marks)| (name, marks.map(contact))).collect();
        self.terms = saved.terms;
        let configured = std::mem::take(&mut self.configured);
        self.configure(configured);
        saved.clock
    }
}

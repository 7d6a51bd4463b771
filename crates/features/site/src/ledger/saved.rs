//! The part of the ledger that is journaled and stored in snapshots.
//!
//! Earlier releases accept no bytes after the state, but they ignore a peer that is not configured. The extension is therefore
//! stored as the name of one: a space, and then in hexadecimal the checksum of the other state and the extension itself. When an
//! earlier release saves that name again beside a changed state, the checksum voids it.
//!
//! The extension cannot grow either. Releases 0.4.0 and 0.5.0 list the peers of protocol 1 in it, and ignore other
//! entries. That list now has a mark for each peer and each protocol from 3 on that it speaks, which the same checksum voids.

use crate::crdt::codec::Codec;
use crate::crdt::{Dot, Stamp, codec};
use structures::crc64::crc64;

use super::{Contact, Ledger, Own, Refill};
use crate::BySlot;
use crate::message::PROTOCOL;
use crate::vector::VersionVector;

#[derive(Default)]
struct Saved {
    site: String,
    clock: Stamp,
    settled: BySlot<Stamp>,
    /// `heard` and `pushed`.
    peers: Vec<(String, BySlot<(Dot, Dot)>)>,
    terms: Vec<Dot>,
}

codec!(Saved { site, clock, settled, peers, terms });

#[derive(Default)]
struct Extension {
    vector: VersionVector,
    /// See [`current_mark`].
    marks: Vec<String>,
    /// The slots that are being refilled.
    missing: BySlot<bool>,
    is_untracked: bool,
}

codec!(Extension { vector, marks, missing, is_untracked });

impl Saved {
    fn checksum(&self) -> u64 {
        crc64(0, &self.to_bytes())
    }

    fn extend(&mut self, extension: Extension) {
        let digits = (self.checksum(), extension).to_bytes().into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
        let digits = digits.filter_map(|digit| char::from_digit(digit.into(), 16));
        self.peers.push((std::iter::once(' ').chain(digits).collect(), BySlot::default()));
    }

    fn take_extension(&mut self) -> Option<Extension> {
        let at = self.peers.iter().position(|(name, _)| name.starts_with(' '))?;
        let (name, _) = self.peers.remove(at);
        let byte = |at: usize| u8::from_str_radix(name.get(at..at + 2)?, 16).ok();
        let bytes: Vec<u8> = (1..name.len()).step_by(2).map(byte).collect::<Option<_>>()?;
        let (checksum, extension) = <(u64, Extension)>::from_bytes(&bytes).ok()?;
        (checksum == self.checksum()).then_some(extension)
    }
}

/// Takes the place of a name in the mark about the nodes of this site.
const OWN_SITE: &str = "";

/// Says that a peer is not known to speak a protocol before this one. No name of a site has a space.
fn mark(peer: &str, checksum: u64, protocol: u8) -> String {
    if protocol == 3 { format!("{peer} {checksum:x}") } else { format!("{peer} {checksum:x} {protocol}") }
}

/// Whether the payload of a state record can be decoded.
pub fn is_valid_state(state: &[u8]) -> bool {
    Saved::from_bytes(state).is_ok()
}

impl Ledger {
    pub fn save(&self, clock: Stamp) -> Vec<u8> {
        let peers = self.peers.iter().map(|(name, contacts)| (name.clone(), contacts.map(|it| (it.heard, it.pushed))));
        let (site, settled, terms) = (self.site.clone(), self.own.map(|own| own.settled), self.terms.clone());
        let mut saved = Saved { site, clock, settled, peers: peers.collect(), terms };
        let checksum = saved.checksum();
        let marks =
            self.peers.keys().flat_map(|name| (3..=self.protocol_of(name)).map(move |it| mark(name, checksum, it)));
        let is_upgraded = self
            .configured
            .iter()
            .filter_map(|name| self.own_protocols.get(name))
            .all(|protocol| *protocol == PROTOCOL);
        let marks = marks.chain(is_upgraded.then(|| mark(OWN_SITE, checksum, PROTOCOL)));
        saved.extend(Extension {
            vector: self.vector.clone(),
            marks: marks.collect(),
            missing: self.refill.missing.clone(),
            is_untracked: self.is_untracked,
        });
        saved.to_bytes()
    }

    /// Takes over what [`Ledger::save`] has returned, and returns its clock. Without a readable state nothing is known.
    pub fn restore(&mut self, state: Option<&[u8]>) -> Stamp {
        let mut saved = state.and_then(|state| Saved::from_bytes(state).ok()).unwrap_or_default();
        let (extension, checksum) = (saved.take_extension().unwrap_or_default(), saved.checksum());
        if !saved.site.is_empty() {
            self.site = saved.site;
        }
        let marked = |name: &str| (3..=PROTOCOL).rfind(|it| extension.marks.contains(&mark(name, checksum, *it)));
        self.protocols = saved.peers.iter().map(|(name, _)| (name.clone(), marked(name).unwrap_or(2))).collect();
        let own = marked(OWN_SITE).unwrap_or(3);
        self.own_protocols = self.protocols.keys().map(|name| (name.clone(), own)).collect();
        (self.vector, self.is_untracked) = (extension.vector, extension.is_untracked);
        self.refill = Refill::of(extension.missing);
        self.own = self.own.zip(&saved.settled, |own, settled| Own { settled, ..own });
        let contact = |(heard, pushed)| Contact { heard, pushed, ..Contact::default() };
        self.peers = saved.peers.into_iter().map(|(name, marks)| (name, marks.map(contact))).collect();
        self.terms = saved.terms;
        let configured = std::mem::take(&mut self.configured);
        self.configure(configured);
        saved.clock
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_extension_counts_only_beside_the_state_that_it_was_saved_with() {
        let mut ledger = Ledger { is_untracked: true, ..Ledger::default() };
        let state = ledger.save(Stamp(1));
        ledger.restore(Some(&state));
        assert!(ledger.is_untracked && ledger.peers.is_empty());
        ledger.restore(Some(&Saved { clock: Stamp(2), ..Saved::from_bytes(&state).unwrap() }.to_bytes()));
        assert!(!ledger.is_untracked && ledger.peers.is_empty());
    }

    #[test]
    fn the_upgrade_of_a_peer_says_nothing_about_our_replicas() {
        let mut ledger = Ledger::default();
        ledger.configure(vec!["us".into()]);
        for (answers, least) in [(&[4][..], 4), (&[3, 4], 3)] {
            answers.iter().for_each(|protocol| ledger.set_protocol("us", *protocol));
            ledger.restore(Some(&ledger.save(Stamp(1))));
            assert_eq!(ledger.least_protocol(), least);
        }
    }

    #[test]
    fn the_peers_in_a_ledger_of_an_earlier_release_are_old() {
        let mut ledger = Ledger::default();
        ledger.configure(vec!["asia".into(), "us".into()]);
        ledger.set_protocol("us", 3);
        let state = ledger.save(Stamp(1));
        ledger.configure(vec!["asia".into(), "us".into(), "new".into()]);
        let mut old_after = |state: &[u8]| {
            ledger.restore(Some(state));
            ["asia", "us", "new"].map(|name| ledger.protocol_of(name))
        };
        assert_eq!(old_after(&state), [4, 3, 4]);

        // Release 0.3.0 saves no extension, and 0.5.0 saves the marks that it has loaded.
        let mut saved = Saved::from_bytes(&state).unwrap();
        let extension = saved.take_extension().unwrap();
        assert_eq!(old_after(&saved.to_bytes()), [2, 2, 4]);
        saved.clock = Stamp(2);
        saved.extend(extension);
        assert_eq!(old_after(&saved.to_bytes()), [2, 2, 4]);
    }
}

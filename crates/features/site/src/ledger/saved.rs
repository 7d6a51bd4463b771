//! The part of the ledger that is journaled and stored in snapshots.
//!
//! The extension is stored as the name of a peer: a space, and then in hexadecimal the checksum of the other state and the
//! extension itself. Release 0.3.0 saved that name again beside a changed state; the checksum voids such an extension.

use crate::crdt::codec::Codec;
use crate::crdt::{Dot, Stamp, codec};
use structures::crc64::crc64;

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
}

codec!(Saved { site, clock, settled, peers, terms });

#[derive(Default)]
struct Extension {
    vector: VersionVector,
    /// See [`marks`]. They are ignored when loaded.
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

/// Release 0.9.0 loads this state as a replica. Without a mark for each peer and one for its own site, which has no name
/// here, it would fall back to an older protocol when it is promoted.
fn marks(saved: &Saved) -> Vec<String> {
    let (checksum, names) = (saved.checksum(), saved.peers.iter().map(|(name, _)| name.as_str()));
    names.chain([""]).map(|name| format!("{name} {checksum:x} 4")).collect()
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
        saved.extend(Extension {
            vector: self.vector.clone(),
            marks: marks(&saved),
            missing: self.refill.missing.clone(),
            is_untracked: self.is_untracked,
        });
        saved.to_bytes()
    }

    /// Takes over what [`Ledger::save`] has returned, and returns its clock. Without a readable state nothing is known.
    pub fn restore(&mut self, state: Option<&[u8]>) -> Stamp {
        let mut saved = state.and_then(|state| Saved::from_bytes(state).ok()).unwrap_or_default();
        let extension = saved.take_extension().unwrap_or_default();
        if !saved.site.is_empty() {
            self.site = saved.site;
        }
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
    fn the_state_has_the_marks_that_release_0_9_looks_for() {
        let mut ledger = Ledger::default();
        ledger.configure(vec!["us".into()]);
        let mut saved = Saved::from_bytes(&ledger.save(Stamp(1))).unwrap();
        let (marks, checksum) = (saved.take_extension().unwrap().marks, saved.checksum());
        assert_eq!(marks, [format!("us {checksum:x} 4"), format!(" {checksum:x} 4")]);
    }
}

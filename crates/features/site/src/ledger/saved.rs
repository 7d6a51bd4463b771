//! The part of the ledger that is journaled and stored in snapshots.
//!
//! The extension is stored as the name of a peer: a space, and then in hexadecimal the checksum of the other state and the
//! extension itself. Release 0.3.0 saved that name again beside a changed state; the checksum voids such an extension.

use crate::crdt::codec::Codec;
use crate::crdt::{Dot, Stamp, codec};
use structures::crc64::crc64;

use super::origin::Origin;
use super::{Contact, Ledger, Origins, Own, Refill};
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
    /// See [`marks`]. Only the one with the origins is loaded.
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
        self.peers.push((to_text(' ', &(self.checksum(), extension)), BySlot::default()));
    }

    fn take_extension(&mut self) -> Option<Extension> {
        let at = self.peers.iter().position(|(name, _)| name.starts_with(' '))?;
        let (name, _) = self.peers.remove(at);
        let (checksum, extension): (u64, Extension) = from_text(' ', &name)?;
        (checksum == self.checksum()).then_some(extension)
    }
}

/// Begins the mark that holds the origins. Release 0.9.0 skips that, but would reject an extension with a further field.
const ORIGINS: char = '=';

/// The prefix, and then the encoding in hexadecimal.
fn to_text(prefix: char, value: &impl Codec) -> String {
    let digits = value.to_bytes().into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
    std::iter::once(prefix).chain(digits.filter_map(|digit| char::from_digit(digit.into(), 16))).collect()
}

fn from_text<T: Codec>(prefix: char, text: &str) -> Option<T> {
    let digits = text.strip_prefix(prefix)?;
    let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    T::from_bytes(&(0..digits.len()).step_by(2).map(byte).collect::<Option<Vec<_>>>()?).ok()
}

/// The origins in a state that has none recorded. Its data are older than any adoption, unless a refill was bringing them.
fn unrecorded_origins(saved: &Saved, missing: &BySlot<bool>) -> Origins {
    let was_site = !saved.terms.is_empty();
    missing.map(|is_missing| if was_site && !is_missing { Origin::Written(Stamp::NEVER) } else { Origin::Unknown })
}

/// Release 0.9.0 loads this state as a replica. Without a mark for each peer and one for its own site, which has no name
/// here, it would fall back to an older protocol when it is promoted.
fn marks(saved: &Saved) -> impl Iterator<Item = String> {
    let (checksum, names) = (saved.checksum(), saved.peers.iter().map(|(name, _)| name.as_str()));
    names.chain([""]).map(move |name| format!("{name} {checksum:x} 4"))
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
        let extension = Extension {
            vector: self.vector.clone(),
            marks: marks(&saved).chain([to_text(ORIGINS, &self.origins)]).collect(),
            missing: self.refill.missing.clone(),
            is_untracked: self.is_untracked,
        };
        saved.extend(extension);
        saved.to_bytes()
    }

    /// Takes over what [`Ledger::save`] has returned, and returns its clock. Without a readable state nothing is known.
    pub fn restore(&mut self, state: Option<&[u8]>) -> Stamp {
        let mut saved = state.and_then(|state| Saved::from_bytes(state).ok()).unwrap_or_default();
        let extension = saved.take_extension().unwrap_or_default();
        let origins = extension.marks.iter().find_map(|mark| from_text(ORIGINS, mark));
        self.origins = origins.unwrap_or_else(|| unrecorded_origins(&saved, &extension.missing));
        self.may_adopt = false;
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
        assert_eq!(marks[..2], [format!("us {checksum:x} 4"), format!(" {checksum:x} 4")]);
    }

    #[test]
    fn the_data_of_an_earlier_release_precede_every_adoption_unless_they_were_being_refilled() {
        for (is_missing, origin) in [(false, Origin::Written(Stamp::NEVER)), (true, Origin::Unknown)] {
            let (mut saved, mut ledger) =
                (Saved { terms: vec![Dot::default()], ..Saved::default() }, Ledger::default());
            saved.extend(Extension { missing: BySlot::all(is_missing), ..Extension::default() });
            ledger.restore(Some(&saved.to_bytes()));
            assert_eq!(ledger.origins, BySlot::all(origin));
        }
    }
}

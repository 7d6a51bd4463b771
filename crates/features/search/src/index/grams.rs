//! Finds the terms that may contain a text, for fields with `WITHSUFFIXTRIE`.
//!
//! ```text
//!   "lantern" ─► lant  ante  nter  tern  ern·  rn··  n···
//! ```
//!
//! A term has one entry of eight bytes for each of its bytes: the four bytes from there on, padded with zeros. A trie of whole
//! suffixes would be exact, but takes memory and time that are quadratic in the length of a term.
//!
//! A term of more than [`MAX_TERM_BYTES`] has no grams, and is a candidate for every text.

use crate::index::Sorted;
use crate::index::sequence::TermId;

const GRAM_BYTES: usize = 4;
/// Bounds the insertions for one term, which a write makes under its shard's lock.
const MAX_TERM_BYTES: usize = 256;

#[derive(Clone, Default)]
pub struct Grams {
    entries: Sorted<(u32, TermId)>,
    long_terms: Sorted<TermId>,
}

impl Grams {
    pub fn insert(&mut self, text: &[u8], term: TermId) {
        if text.len() > MAX_TERM_BYTES {
            self.long_terms.insert(term);
        } else {
            grams(text).for_each(|gram| _ = self.entries.insert((gram, term)));
        }
    }

    pub fn remove(&mut self, text: &[u8], term: TermId) {
        if text.len() > MAX_TERM_BYTES {
            self.long_terms.remove(&term);
        } else {
            grams(text).for_each(|gram| _ = self.entries.remove(&(gram, term)));
        }
    }

    /// The number of entries of the text's rarest gram, and their terms followed by the long ones. That includes all terms that
    /// contain the text. `None` for the empty text.
    pub fn candidates(&self, text: &[u8]) -> Option<(usize, impl Iterator<Item = TermId> + use<'_>)> {
        let parts = text.windows(text.len().clamp(1, GRAM_BYTES));
        let ranges = parts.map(|part| (gram(part, 0), gram(part, u8::MAX)));
        let count =
            |(low, high)| self.entries.count_before(|it| it.0 <= high) - self.entries.count_before(|it| it.0 < low);
        let (count, (low, _)) = ranges.map(|range| (count(range), range)).min()?;
        let terms = self.entries.iter_from(move |it| it.0 < low).take(count).map(|it| it.1);
        Some((count, terms.chain(self.long_terms.iter().copied())))
    }

    pub fn long_terms(&self) -> usize {
        self.long_terms.len()
    }

    pub fn memory(&self) -> usize {
        self.entries.memory() + self.long_terms.memory()
    }
}

fn grams(text: &[u8]) -> impl Iterator<Item = u32> {
    (0..text.len()).map(|at| gram(&text[at..], 0))
}

/// The first bytes of a text as a number that sorts as they do.
fn gram(text: &[u8], padding: u8) -> u32 {
    u32::from_be_bytes(std::array::from_fn(|at| text.get(at).copied().unwrap_or(padding)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// With the bytes of the padding.
    fn text(len: std::ops::Range<usize>) -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop::sample::select(vec![0, b'a', u8::MAX]), len)
    }

    proptest! {
        #[test]
        fn no_term_with_the_text_is_missed(terms in prop::collection::vec((text(0..12), any::<bool>()), 0..60), part in text(1..7)) {
            let (mut grams, terms) = (Grams::default(), Vec::from_iter((0..).zip(terms)));
            terms.iter().for_each(|(id, (text, _))| grams.insert(text, *id));
            terms.iter().filter(|(_, (_, stays))| !stays).for_each(|(id, (text, _))| grams.remove(text, *id));
            let found = Vec::from_iter(grams.candidates(&part).unwrap().1);
            for (id, (text, stays)) in &terms {
                if !stays || text.windows(part.len()).any(|it| it == part) {
                    prop_assert_eq!(found.contains(id), *stays);
                }
                grams.remove(text, *id);
            }
            prop_assert_eq!(grams.memory(), 0);
        }
    }
}

//! The terms of one document in order, as varints. Frequent terms tend to enter the dictionary early, and so take one byte.
//!
//! ```text
//!   0, field + 1, term + 1, term + 1, …, 0, field + 1, term + 1, …
//! ```
//!
//! A zero byte occurs only at the start of a value, so a phrase is a substring.

use std::sync::Arc;

use memchr::memmem::Finder;
use structures::footprint::arc_size;
use structures::varint;

pub type TermId = u32;

/// What fits beside the niche of the pointer: enough for a few tags.
const INLINE_BYTES: usize = 7;

#[derive(Clone, Copy, PartialEq)]
pub enum Token<T> {
    /// A value of this field starts.
    Start(u16),
    Term(T),
}

#[derive(Clone, PartialEq)]
pub enum Sequence {
    Inline(u8, [u8; INLINE_BYTES]),
    Shared(Arc<[u8]>),
}

impl Default for Sequence {
    fn default() -> Self {
        Sequence::Inline(0, [0; INLINE_BYTES])
    }
}

impl Sequence {
    pub(crate) fn new(tokens: &[Token<TermId>]) -> Sequence {
        let (bytes, mut inline) = (encode(tokens.iter().copied()), [0; INLINE_BYTES]);
        let Some(room) = inline.get_mut(..bytes.len()) else { return Sequence::Shared(bytes.into()) };
        room.copy_from_slice(&bytes);
        Sequence::Inline(bytes.len() as u8, inline)
    }

    #[inline]
    pub fn bytes(&self) -> &[u8] {
        match self {
            Sequence::Inline(len, bytes) => &bytes[..usize::from(*len)],
            Sequence::Shared(bytes) => bytes,
        }
    }

    pub fn tokens(&self) -> impl Iterator<Item = Token<TermId>> {
        let mut rest = self.bytes();
        std::iter::from_fn(move || match varint::read(&mut rest)? {
            0 => Some(Token::Start(varint::read(&mut rest)? as u16 - 1)),
            term => Some(Token::Term((term - 1) as TermId)),
        })
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        if let Sequence::Shared(bytes) = self { arc_size(bytes.len()) } else { 0 }
    }
}

pub struct Phrase(Finder<'static>);

impl Phrase {
    pub fn new(terms: &[TermId]) -> Phrase {
        Phrase(Finder::new(&encode(terms.iter().copied().map(Token::Term))).into_owned())
    }

    /// The field of each value that contains the phrase.
    #[inline]
    pub fn fields_in(&self, sequence: &Sequence) -> impl Iterator<Item = u16> {
        let (bytes, mut from) = (sequence.bytes(), 1);
        std::iter::from_fn(move || {
            let at = self.find(bytes, from)?;
            from = memchr::memchr(0, &bytes[at..]).map_or(bytes.len(), |end| at + end);
            let start = memchr::memrchr(0, &bytes[..at])?;
            Some(varint::read(&mut &bytes[start + 1..])? as u16 - 1)
        })
    }

    /// The offset of its first occurrence from `from` on, which is at least 1.
    #[inline]
    fn find(&self, bytes: &[u8], mut from: usize) -> Option<usize> {
        loop {
            let at = from + self.0.find(bytes.get(from..)?)?;
            // Otherwise the match starts at the number of a field, or within a varint.
            if matches!(bytes[at - 1], 1..0x80) {
                return Some(at);
            }
            from = at + 1;
        }
    }
}

/// A few terms, which are found in the bytes of a sequence without decoding the others.
pub struct TermSet(Vec<(TermId, Phrase)>);

impl TermSet {
    /// Each term takes one pass over the bytes. With more of them, decoding is as fast.
    const MAX_TERMS: usize = 32;

    /// `None` if there are too many.
    pub fn new(terms: &[TermId]) -> Option<TermSet> {
        let mut terms = terms.to_vec();
        terms.sort_unstable();
        terms.dedup();
        (terms.len() <= Self::MAX_TERMS).then(|| TermSet(terms.iter().map(|it| (*it, Phrase::new(&[*it]))).collect()))
    }

    /// The work of [`TermSet::tokens_in`], in the units of a budget.
    pub fn cost(&self, sequence: &Sequence) -> usize {
        self.0.len() * (2 + sequence.bytes().len() / 128)
    }

    /// Its terms in a sequence, and the starts of their values, with positions. Within a value, a term's position is greater than
    /// that of the previous one by their distance, or by `reach` if that is less.
    pub fn tokens_in(&self, sequence: &Sequence, reach: usize) -> impl Iterator<Item = (usize, Token<TermId>)> {
        let (bytes, mut offsets) = (sequence.bytes(), [None; Self::MAX_TERMS]);
        offsets.iter_mut().zip(&self.0).for_each(|(offset, (_, term))| *offset = term.find(bytes, 1));
        let (mut previous, mut position) = (0, 0);
        std::iter::from_fn(move || {
            let next = offsets.iter_mut().zip(&self.0).filter_map(|(offset, term)| Some(((*offset)?, offset, term)));
            let (at, offset, (term, phrase)) = next.min_by_key(|it| it.0)?;
            let skipped = &bytes[std::mem::replace(&mut previous, at)..at];
            if let Some(start) = memchr::memrchr(0, skipped) {
                return Some((position, Token::Start(varint::read(&mut &skipped[start + 1..])? as u16 - 1)));
            }
            // Each varint has one such byte.
            position += skipped.iter().filter(|byte| **byte < 0x80).take(reach).count();
            *offset = phrase.find(bytes, at + 1);
            Some((position, Token::Term(*term)))
        })
    }
}

fn encode(tokens: impl ExactSizeIterator<Item = Token<TermId>>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(2 * tokens.len());
    for token in tokens {
        match token {
            Token::Start(field) => {
                bytes.push(0);
                varint::write(&mut bytes, u64::from(field) + 1);
            }
            Token::Term(term) => varint::write(&mut bytes, u64::from(term) + 1),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Token::{Start, Term};
    use super::*;

    #[test]
    fn a_phrase_matches_only_whole_terms() {
        // Field 0, and the last bytes of term 127 and field 127, all look like term 0.
        let tokens = [Start(0), Term(5), Term(127), Term(5), Start(127), Term(5), Start(300), Term(0), Term(5)];
        let sequence = Sequence::new(&tokens);
        assert!(sequence.tokens().eq(tokens));
        assert_eq!(Vec::from_iter(Phrase::new(&[0, 5]).fields_in(&sequence)), [300]);
    }

    /// The field of each wanted term, and its distance from the previous one in the same value.
    fn distances(
        tokens: impl Iterator<Item = (usize, Token<TermId>)>,
        wanted: &[TermId],
    ) -> Vec<(u16, TermId, Option<usize>)> {
        let (mut field, mut previous, mut all) = (0, None, Vec::new());
        for (position, token) in tokens {
            match token {
                Start(next) => (field, previous) = (next, None),
                Term(term) if wanted.contains(&term) => {
                    all.push((field, term, previous.replace(position).map(|it| position - it)))
                }
                Term(_) => {}
            }
        }
        all
    }

    /// Their varints contain each other.
    fn numbers() -> impl Strategy<Value = u16> {
        prop::sample::select(vec![0, 1, 126, 127, 128, 255, 256, 16_383, 16_511])
    }

    proptest! {
        #[test]
        fn a_set_finds_what_decoding_does(
            values in prop::collection::vec((numbers(), prop::collection::vec(numbers(), 0..30)), 0..5),
            wanted in prop::collection::vec(numbers().prop_map(TermId::from), 0..4),
            reach in 0..12usize,
        ) {
            let mut tokens = Vec::new();
            for (field, terms) in values {
                tokens.push(Start(field));
                tokens.extend(terms.into_iter().map(|term| Term(term.into())));
            }
            let mut expected = distances(tokens.iter().copied().enumerate(), &wanted);
            expected.iter_mut().for_each(|it| it.2 = it.2.map(|distance| distance.min(reach)));
            let (set, sequence) = (TermSet::new(&wanted).unwrap(), Sequence::new(&tokens));
            prop_assert_eq!(distances(set.tokens_in(&sequence, reach), &wanted), expected);
        }
    }
}

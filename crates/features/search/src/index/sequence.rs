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
            loop {
                let at = from + self.0.find(bytes.get(from..)?)?;
                from = at + 1;
                // Otherwise the match starts at the number of a field, or within a varint.
                if matches!(bytes[at - 1], 1..0x80) {
                    from = memchr::memchr(0, &bytes[at..]).map_or(bytes.len(), |end| at + end);
                    let start = memchr::memrchr(0, &bytes[..at])?;
                    return Some(varint::read(&mut &bytes[start + 1..])? as u16 - 1);
                }
            }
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
}

//! Journals only the changed bytes of a counter that has the runs of many writers.
//!
//! ```text
//!   checksum  (kept dropped new-bytes)…      the rest is kept; the checksum is the CRC64 of the result
//! ```
//!
//! Replicas, the AOF and the target of a slot migration copy shadows byte for byte, so they have the bytes that a splice
//! applies to.

use structures::crc64::crc64;
use structures::varint;

use crate::crdt::codec::{self, Codec};

/// Bytes that are compared together.
const WORD: usize = 8;

/// What the record of a splice is longer than that of a whole field.
const OVERHEAD: usize = 32;

/// The splice that turns `old` into `new`, if that saves room. Equal bytes are found at the same offset, or at the same
/// distance from the end: an increment changes one run, and rarely its length.
pub(crate) fn between(old: &[u8], new: &[u8]) -> Option<Vec<u8>> {
    let ends = old.as_rchunks::<WORD>().1.iter().rev().zip(new.as_rchunks::<WORD>().1.iter().rev());
    let suffix = WORD * ends.take_while(|(old, new)| old == new).count();
    let (mut out, mut done) = (crc64(0, new).to_le_bytes().to_vec(), 0);
    let (old, new) = (&old[..old.len() - suffix], &new[..new.len() - suffix]);
    let mut add = |start: usize, old_end: usize, new_end: usize| {
        (start - std::mem::replace(&mut done, old_end), old_end - start).encode(&mut out);
        varint::write_bytes(&mut out, &new[start..new_end]);
    };
    let mut start = 0;
    for (at, (old, new)) in old.as_chunks::<WORD>().0.iter().zip(new.as_chunks::<WORD>().0).enumerate() {
        if old == new {
            if start < at * WORD {
                add(start, at * WORD, at * WORD);
            }
            start = (at + 1) * WORD;
        }
    }
    add(start, old.len(), new.len());
    (out.len() + OVERHEAD < new.len() + suffix).then_some(out)
}

/// `None` if the splice was made for other bytes.
pub(crate) fn apply(mut old: &[u8], splice: &[u8]) -> Option<Vec<u8>> {
    let ((checksum, mut splice), mut new) = (splice.split_first_chunk()?, Vec::with_capacity(old.len() + WORD));
    while !splice.is_empty() {
        let (kept, dropped) = <(usize, usize)>::decode(&mut splice).ok()?;
        new.extend_from_slice(old.split_off(..kept)?);
        old.split_off(..dropped)?;
        new.extend_from_slice(codec::bytes(&mut splice).ok()?);
    }
    new.extend_from_slice(old);
    (crc64(0, &new) == u64::from_le_bytes(*checksum)).then_some(new)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    proptest! {
        #[test]
        fn a_splice_gives_the_new_bytes_or_nothing(
            old in prop::collection::vec(0..3u8, 0..600),
            edits in prop::collection::vec((any::<Index>(), 0..12usize, prop::collection::vec(0..3u8, 0..12)), 0..4),
            noise in prop::collection::vec(any::<u8>(), 0..30),
        ) {
            let mut new = old.clone();
            for (at, dropped, bytes) in &edits {
                let at = at.index(new.len() + 1);
                new.splice(at..new.len().min(at + dropped), bytes.iter().copied());
            }
            let splice = between(&old, &new);
            prop_assert!(splice.is_some() || edits.len() > 1 || new.len() < 100);
            if let Some(splice) = splice {
                prop_assert_eq!(apply(&old, &splice), Some(new));
                prop_assert_eq!(apply(&[&old[..], b"x"].concat(), &splice), None);
            }
            prop_assert_eq!(apply(b"old", &noise), None);
        }
    }
}

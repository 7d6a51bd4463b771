//! The payloads of the two journal records of a comparison. A reader skips one that it cannot decode.

use std::collections::BTreeSet;
use std::fmt;

use super::sums::BUCKETS;

/// The ID of a comparison, or a digest. Its text is 16 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Hex(pub u64);

impl Hex {
    fn parse(text: &str) -> Option<Hex> {
        u64::from_str_radix(text, 16).ok().map(Hex)
    }
}

impl fmt::Display for Hex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// `compare`: each copy hashes its data as they are at this record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Start {
    /// Random.
    pub id: Hex,
    /// The copies also keep the digest of each key in these buckets.
    pub buckets: BTreeSet<u16>,
}

impl Start {
    /// Reads `<id> [bucket ...]`.
    pub fn parse(payload: &[u8]) -> Option<Start> {
        let mut words = str::from_utf8(payload).ok()?.split(' ');
        let id = Hex::parse(words.next()?)?;
        Some(Start { id, buckets: words.map(|word| Start::bucket(word.as_bytes())).collect::<Option<_>>()? })
    }

    /// Reads the number of a bucket.
    pub fn bucket(word: &[u8]) -> Option<u16> {
        str::from_utf8(word).ok()?.parse().ok().filter(|bucket| usize::from(*bucket) < BUCKETS)
    }
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        self.buckets.iter().try_for_each(|bucket| write!(f, " {bucket}"))
    }
}

/// `compared`: the primary's result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct End {
    /// That of its [`Start`].
    pub id: Hex,
    /// `None` if the primary has abandoned the comparison.
    pub digest: Option<Hex>,
}

impl End {
    /// Reads `<id> <digest>`. Any other text in place of the digest means `-`.
    pub fn parse(payload: &[u8]) -> Option<End> {
        let (id, digest) = str::from_utf8(payload).ok()?.split_once(' ')?;
        Some(End { id: Hex::parse(id)?, digest: Hex::parse(digest).filter(|_| digest.len() == 16) })
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.digest {
            Some(digest) => write!(f, "{} {digest}", self.id),
            None => write!(f, "{} -", self.id),
        }
    }
}

//! The name of an entry: a time in milliseconds, and a number among the entries of that millisecond.

use std::fmt;

use structures::number;

/// An entry's ID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId {
    /// Milliseconds of Unix time, if nobody chose otherwise.
    pub ms: u64,
    /// The number within the millisecond.
    pub seq: u64,
}

/// The longest text of an ID: twice 20 digits and a dash.
const LONGEST: usize = 41;

/// The text of an ID, on the stack.
#[derive(Clone, Copy)]
pub struct IdText {
    bytes: [u8; LONGEST],
    start: usize,
}

impl std::ops::Deref for IdText {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[self.start..]
    }
}

impl IdText {
    /// Puts a character in front.
    fn put(&mut self, character: u8) {
        self.start -= 1;
        self.bytes[self.start] = character;
    }

    fn put_number(&mut self, mut number: u64) {
        loop {
            self.put(b'0' + (number % 10) as u8);
            number /= 10;
            if number == 0 {
                return;
            }
        }
    }
}

impl StreamId {
    /// The lowest ID, which no entry has.
    pub const MIN: Self = Self { ms: 0, seq: 0 };
    /// The highest ID.
    pub const MAX: Self = Self { ms: u64::MAX, seq: u64::MAX };

    /// An ID of its two parts.
    pub fn new(ms: u64, seq: u64) -> Self {
        Self { ms, seq }
    }

    /// Reads `ms-seq`, or `ms` with the sequence number `missing`.
    pub fn parse(text: &[u8], missing: u64) -> Option<Self> {
        const LONGEST_READ: usize = 127;
        if text.len() > LONGEST_READ {
            return None;
        }
        match text.iter().position(|byte| *byte == b'-') {
            Some(dash) => Some(Self::new(number::parse_u64(&text[..dash])?, number::parse_u64(&text[dash + 1..])?)),
            None => Some(Self::new(number::parse_u64(text)?, missing)),
        }
    }

    /// The ID behind this one; `None` behind the highest.
    pub fn next(self) -> Option<Self> {
        match self.seq.checked_add(1) {
            Some(seq) => Some(Self { seq, ..self }),
            None => Some(Self { ms: self.ms.checked_add(1)?, seq: 0 }),
        }
    }

    /// The ID before this one; `None` before the lowest.
    pub fn prev(self) -> Option<Self> {
        match self.seq.checked_sub(1) {
            Some(seq) => Some(Self { seq, ..self }),
            None => Some(Self { ms: self.ms.checked_sub(1)?, seq: u64::MAX }),
        }
    }

    /// `ms-seq`.
    pub fn text(self) -> IdText {
        let mut text = IdText { bytes: [0; LONGEST], start: LONGEST };
        text.put_number(self.seq);
        text.put(b'-');
        text.put_number(self.ms);
        text
    }

    /// The 16 bytes that files have: both parts from the highest byte on.
    pub fn to_bytes(self) -> [u8; 16] {
        u128::from(self).to_be_bytes()
    }

    /// The ID that such bytes are.
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        u128::from_be_bytes(bytes).into()
    }
}

impl From<StreamId> for u128 {
    fn from(id: StreamId) -> Self {
        u128::from(id.ms) << 64 | u128::from(id.seq)
    }
}

impl From<u128> for StreamId {
    fn from(both: u128) -> Self {
        Self { ms: (both >> 64) as u64, seq: both as u64 }
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_and_texts() {
        for (id, text) in [(StreamId::MIN, "0-0"), (StreamId::new(1526919030474, 55), "1526919030474-55")] {
            assert_eq!(&*id.text(), text.as_bytes());
            assert_eq!(id.to_string(), text);
            assert_eq!(StreamId::from_bytes(id.to_bytes()), id);
            assert_eq!(id.next().and_then(StreamId::prev), Some(id));
        }
        assert_eq!(StreamId::MAX.text().len(), LONGEST);
        assert_eq!(StreamId::new(7, u64::MAX).next(), Some(StreamId::new(8, 0)));
        assert_eq!((StreamId::MAX.next(), StreamId::MIN.prev()), (None, None));
        assert!(StreamId::new(1, 9).to_bytes() < StreamId::new(2, 0).to_bytes());
    }
}

//! The bytes that the writer has put between the journal's since the last good sync. After a failed one they are written again.

use journal::ReplOffset;

/// A log that is synced once a second stays below this. One that is never synced does not.
const MOST: usize = 1 << 18;

/// Frames, timestamps and added commands, oldest first.
#[derive(Default)]
pub(super) struct Inserts {
    bytes: Vec<u8>,
    places: Vec<Place>,
}

struct Place {
    before: ReplOffset,
    /// In the increment.
    byte: u64,
    len: usize,
}

impl Inserts {
    pub(super) fn is_full(&self) -> bool {
        self.places.len() >= MOST
    }

    /// These bytes were written at `byte` of the increment, before an offset of the journal.
    pub(super) fn push(&mut self, before: ReplOffset, byte: u64, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.places.push(Place { before, byte, len: bytes.len() });
            self.bytes.extend_from_slice(bytes);
        }
    }

    /// The increment is synced up to this length.
    pub(super) fn forget_before(&mut self, len: u64) {
        let count = self.places.partition_point(|place| place.byte < len);
        self.bytes.drain(..self.places.drain(..count).map(|place| place.len).sum::<usize>());
    }

    /// Each with the offset that it precedes.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ReplOffset, &[u8])> {
        self.places.iter().scan(0, |end, place| {
            *end += place.len;
            Some((place.before, &self.bytes[*end - place.len..*end]))
        })
    }
}

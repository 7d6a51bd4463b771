//! Journals only the changed bytes of a counter that has the runs of many writers.
//!
//! ```text
//!   checksum  (kept dropped new-bytes)…      the rest is kept; the checksum is the CRC64 of the result
//! ```
//!
//! Replicas and the AOF copy shadows byte for byte, so they have the bytes that a splice applies to. Release 0.8.0 stops
//! at its record. So a primary writes none while a server of that release may read its stream: see [`Readers`].

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use structures::crc64::crc64;
use structures::varint;

use crate::Site;
use crate::crdt::codec::{self, Codec};

/// Bytes that are compared together.
const WORD: usize = 8;

/// What the record of a splice is longer than that of a whole field.
const OVERHEAD: usize = 32;

/// For how long a replica reports an old replica of its own after that has attached. Splices are still on their way then,
/// so the old one may stop at once, and it waits for up to ten minutes before its next attempt.
const EXPECTED_MS: u64 = 15 * 60_000;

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

/// Decides whether the journal may have splices. They begin `site-settle-time` after the start of a term, and after the
/// last old replica has left, so that the replicas of a rolling upgrade can return with a partial resync.
#[derive(Default)]
pub(crate) struct Readers {
    are_upgraded: AtomicBool,
    /// A slot is being exported to a node of unknown release, or a downgrade is being prepared.
    pub is_suspended: AtomicBool,
    /// A splice has entered the journal since [`Old::resumable_from`] was set.
    has_spliced: AtomicBool,
    old: Mutex<Old>,
}

#[derive(Default)]
struct Old {
    /// Each with whether it only passes the stream on to an old replica.
    connections: Vec<(Weak<dyn Any + Send + Sync>, bool)>,
    absent_since_ms: Option<u64>,
    resumable_from: u64,
    expected_until_ms: u64,
}

impl Readers {
    pub fn take_splices(&self) -> bool {
        self.are_upgraded.load(Relaxed) && !self.is_suspended.load(Relaxed)
    }

    pub fn note_splice(&self) {
        // A store would move the cache line between the I/O threads.
        if !self.has_spliced.load(Relaxed) {
            self.has_spliced.store(true, Relaxed);
        }
    }

    /// An old replica may attach soon.
    pub fn doubt(&self) {
        let mut old = self.old.lock();
        old.absent_since_ms = None;
        self.are_upgraded.store(false, Relaxed);
    }

    fn add(&self, old: &mut Old, connection: &Arc<dyn Any + Send + Sync>, is_relay: bool) {
        old.connections.retain(|(connection, _)| connection.strong_count() > 0);
        old.connections.push((Arc::downgrade(connection), is_relay));
        old.absent_since_ms = None;
        self.are_upgraded.store(false, Relaxed);
    }

    pub fn tick(&self, now_ms: u64, settle_ms: u64) {
        let mut old = self.old.lock();
        old.connections.retain(|(connection, _)| connection.strong_count() > 0);
        old.absent_since_ms = old.connections.is_empty().then(|| old.absent_since_ms.unwrap_or(now_ms));
        self.are_upgraded.store(old.absent_since_ms.is_some_and(|since| now_ms - since >= settle_ms), Relaxed);
    }
}

impl Site {
    /// A replica that cannot read splices attaches, until its `connection` is dropped. The caller holds the global lock,
    /// and the journal has this `end`. Returns the least offset from which the replica may continue.
    pub fn attach_old_replica(&self, connection: Arc<dyn Any + Send + Sync>, end: u64) -> u64 {
        let mut old = self.readers.old.lock();
        self.readers.add(&mut old, &connection, false);
        old.expected_until_ms = self.clock.monotonic_ms() + EXPECTED_MS;
        if self.readers.has_spliced.swap(false, Relaxed) {
            old.resumable_from = end;
        }
        old.resumable_from
    }

    /// A replica has reported whether it passes the stream on to such a one.
    pub fn note_relay(&self, connection: Arc<dyn Any + Send + Sync>, has_old_replica: bool) {
        let this = Arc::downgrade(&connection);
        let mut old = self.readers.old.lock();
        old.connections.retain(|(it, is_relay)| !(*is_relay && it.ptr_eq(&this)));
        if has_old_replica {
            self.readers.add(&mut old, &connection, true);
        }
    }

    /// Whether such a one reads this node's stream, directly or through other replicas, or is expected to return.
    pub fn has_old_replica(&self) -> bool {
        let old = self.readers.old.lock();
        self.clock.monotonic_ms() < old.expected_until_ms
            || old.connections.iter().any(|(connection, _)| connection.strong_count() > 0)
    }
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

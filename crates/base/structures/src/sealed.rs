//! Long strings that never change, whose pages may therefore be lent to the system instead of being copied for it.
//!
//! ```text
//!   share ──► sealed ── sent `WORTH` times over ──► lent ── its last reference goes ──► `Disown` ──► freed
//! ```
//!
//! The system does not say when it is done with pages that it has borrowed: a reader may leave them in its socket for an hour.
//! So memory that was lent once is never written again. Before it goes back to the allocator the process lets go of its pages,
//! and whoever gets these addresses next gets other pages behind them.
//!
//! Replies are slices by the time they reach a socket, so the sender asks by address.
//!
//! Invariants
//! 1. Memory is in `SEALED` only while a `Sealed` owns it, which shows it to nobody for writing before it has taken it out.
//! 2. Memory that was lent is freed only after its `Disown` has succeeded.
//!
//! Costs: one lock for all threads, taken for each long string that is made, sent or freed, which takes a hundred times as long.
//! New pages cost about as much as two copies, which is why a string that is read once or twice is not lent.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::buffer::Buffer;

/// The lengths that are sealed. Fewer bytes are copied as fast as they are lent; letting go of more would be a pause.
pub const LENGTHS: RangeInclusive<usize> = 256 * 1024..=16 * 1024 * 1024;
/// How often a string is copied before it is lent.
const WORTH: usize = 3;

/// Puts other pages behind all whole pages of this memory, and answers whether that was done.
pub type Disown = fn(&mut [u8]) -> bool;

/// All sealed memory, by its first address.
static SEALED: Mutex<BTreeMap<usize, Block>> = Mutex::new(BTreeMap::new());

struct Block {
    len: usize,
    /// Bytes that were sent by copying.
    copied: usize,
    /// There from the first loan on.
    disown: Option<Disown>,
}

fn sealed() -> MutexGuard<'static, BTreeMap<usize, Block>> {
    SEALED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The owner of sealed memory.
struct Sealed<M: Memory>(M);

/// What owns bytes that stay in their place when it is moved.
pub trait Memory: AsRef<[u8]> + AsMut<[u8]> + Default + Send + 'static {}

impl Memory for Vec<u8> {}
impl Memory for Box<[u8]> {}
impl Memory for Buffer {}

impl<M: Memory> AsRef<[u8]> for Sealed<M> {
    fn as_ref(&self) -> &[u8] {
        self.0.as_ref()
    }
}

impl<M: Memory> Drop for Sealed<M> {
    fn drop(&mut self) {
        let disown = sealed().remove(&self.as_ref().as_ptr().addr()).and_then(|block| block.disown);
        if disown.is_some_and(|disown| !disown(self.0.as_mut())) {
            std::mem::forget(std::mem::take(&mut self.0));
        }
    }
}

/// Bytes that many may refer to, where they lie; sealed if they have one of the [`LENGTHS`].
pub fn share(memory: impl Memory) -> Bytes {
    let bytes = memory.as_ref();
    if !LENGTHS.contains(&bytes.len()) {
        return Bytes::from_owner(memory);
    }
    sealed().insert(bytes.as_ptr().addr(), Block { len: bytes.len(), copied: 0, disown: None });
    Bytes::from_owner(Sealed(memory))
}

/// Whether `part` may be lent; then it stays as it is for ever. If not, the caller is going to copy `instead` bytes of it.
pub fn lend(part: &[u8], instead: usize, disown: Disown) -> bool {
    let at = part.as_ptr().addr();
    let mut sealed = sealed();
    let Some((_, block)) =
        sealed.range_mut(..=at).next_back().filter(|(start, block)| at + part.len() <= *start + block.len)
    else {
        return false;
    };
    if block.copied < WORTH * block.len {
        block.copied += instead;
        return false;
    }
    block.disown = Some(disown);
    true
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const LEN: usize = *LENGTHS.start();

    thread_local! {
        static DISOWNED: Cell<usize> = const { Cell::new(0) };
    }

    fn note(memory: &mut [u8]) -> bool {
        DISOWNED.set(DISOWNED.get() + memory.len());
        true
    }

    /// How often it is copied before it is lent.
    fn copies(part: &[u8], disown: Disown) -> Option<usize> {
        (0..20).position(|_| lend(part, part.len(), disown))
    }

    #[test]
    fn only_what_is_sealed_and_often_sent_is_lent() {
        assert_eq!(copies(&share(vec![1; LEN]), note), Some(WORTH));
        assert_eq!(copies(&share(vec![1; LEN])[LEN / 2..], note), Some(2 * WORTH));
        let _beside = share(vec![1; LEN]);
        assert_eq!(copies(&vec![1; LEN], note), None);
        assert_eq!(copies(&share(vec![1; LEN - 1]), note), None);
        assert_eq!(copies(&share(vec![0; LENGTHS.end() + 1]), note), None);
    }

    #[test]
    fn pages_are_let_go_of_with_the_last_reference_and_only_if_they_were_lent() {
        let string = share(vec![1; LEN]);
        assert!(!lend(&string, LEN, note));
        drop(string);
        let string = share(vec![1; LEN]);
        let part = string.slice(10..);
        assert!(copies(&part, note).is_some());
        drop(string);
        assert_eq!(DISOWNED.get(), 0);
        drop(part);
        assert_eq!(DISOWNED.get(), LEN);
    }

    #[test]
    fn memory_leaks_rather_than_being_used_again_with_its_pages() {
        let string = share(vec![1; LEN]);
        let place = string.as_ptr();
        assert!(copies(&string, |_| false).is_some());
        drop(string);
        let later: Vec<Vec<u8>> = (0..8).map(|_| vec![2; LEN]).collect();
        assert!(later.iter().all(|other| other.as_ptr() != place));
    }
}

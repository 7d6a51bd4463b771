//! Bytes on their way to a reader, in blocks.
//!
//! ```text
//!   sent │ full: Bytes │ full: linked, shared │ full: Bytes │ open: Vec ──► appended here
//!        └ before ─────────────────────────────────────────┘
//! ```
//!
//! A long reply must not be copied again and again: neither while it grows, as one buffer that doubles would be, nor while it
//! leaves piece by piece, as one buffer from whose front the sent part is cut would be. So what is full is closed and never
//! moves again; its memory goes when its last byte has been sent, and what is not sent yet is what the chain occupies, but for
//! a part of a block.
//!
//! Positions count from the first byte that has not been sent. A position that was taken before something was sent means
//! nothing afterwards.
//!
//! Costs: an append to the open block is one comparison and a copy, as with a `Vec`. Short replies never get beyond a small
//! open block, which is used again and again; a block of `BLOCK` bytes is one that the allocator keeps at hand.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

/// The first size of an open block: most clients never need more.
const TINY: usize = 256;
/// The second. Up to here the open block stays with an idle chain.
const SMALL: usize = 4 * 1024;
/// The size of a block.
const BLOCK: usize = 32 * 1024;
/// The same in a chain that is long already.
const LARGE_BLOCK: usize = 256 * 1024;
/// The most that one block takes of a long value: its memory is to go while the rest is still being sent.
const MOST: usize = 1024 * 1024;
/// Shared bytes that are fewer than this are copied, which costs less than a block of their own.
const LEAST_LINK: usize = 512;
/// An idle chain keeps room for this many blocks in its queue.
const KEPT_BLOCKS: usize = 128;

/// See the head of this file.
#[derive(Clone, Debug, Default)]
pub struct Chain {
    full: VecDeque<Bytes>,
    /// How many bytes there are in full blocks.
    before: usize,
    open: Vec<u8>,
    /// How many bytes were linked since there were none: at least as many as of those are still here.
    linked: usize,
    /// What was sent last needed a whole block: so will what comes, which need not grow to it first.
    is_busy: bool,
}

impl Chain {
    /// How many bytes have not been sent.
    #[inline]
    pub fn len(&self) -> usize {
        self.before + self.open.len()
    }

    /// Whether all have.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How many bytes stand in memory of the chain's own, at least.
    #[inline]
    pub fn own_len(&self) -> usize {
        self.len().saturating_sub(self.linked)
    }

    /// The memory that an empty chain keeps for its next bytes, beyond the least.
    #[inline]
    pub fn spare(&self) -> usize {
        if self.is_empty() {
            self.open.capacity().saturating_sub(TINY) + self.full.capacity() * size_of::<Bytes>()
        } else {
            0
        }
    }

    /// Appends bytes.
    #[inline]
    pub fn put(&mut self, bytes: &[u8]) {
        if self.open.capacity() - self.open.len() >= bytes.len() {
            self.open.extend_from_slice(bytes);
        } else {
            self.put_beyond(bytes);
        }
    }

    /// The open block with room for so many bytes more, for what has to stand in one piece.
    #[inline]
    pub fn room(&mut self, n: usize) -> &mut Vec<u8> {
        if self.open.capacity() - self.open.len() < n {
            self.make_room(n);
        }
        &mut self.open
    }

    /// Whether so many bytes more fit the open block.
    #[inline]
    pub fn has_room(&self, n: usize) -> bool {
        self.open.capacity() - self.open.len() >= n
    }

    /// Appends bytes that are shared with others, if they are many, without a copy.
    pub fn link(&mut self, bytes: Bytes) {
        if bytes.len() < LEAST_LINK {
            self.put(&bytes);
        } else {
            self.close_before_link();
            self.before += bytes.len();
            self.linked += bytes.len();
            self.full.push_back(bytes);
        }
    }

    /// Appends all of another chain.
    pub fn append(&mut self, mut other: Chain) {
        for bytes in other.full.drain(..) {
            self.link(bytes);
        }
        self.put(&other.open);
    }

    /// The bytes from a position on, as far as they stand in one piece.
    #[inline]
    pub fn piece(&self, at: usize) -> &[u8] {
        match at.checked_sub(self.before) {
            Some(at) => self.open.get(at..).unwrap_or_default(),
            None => self.piece_before(at),
        }
    }

    /// The blocks, in order; none is empty.
    pub fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let open = (!self.open.is_empty()).then_some(&self.open[..]);
        self.full.iter().map(|block| &block[..]).chain(open)
    }

    /// A copy of everything from a position on.
    pub fn copy_from(&self, mut at: usize) -> Vec<u8> {
        let mut copy = Vec::with_capacity(self.len().saturating_sub(at));
        for piece in self.pieces() {
            copy.extend_from_slice(piece.get(at..).unwrap_or_default());
            at = at.saturating_sub(piece.len());
        }
        copy
    }

    /// Everything in one piece.
    pub fn into_vec(mut self) -> Vec<u8> {
        if self.full.is_empty() { std::mem::take(&mut self.open) } else { self.copy_from(0) }
    }

    /// Takes back what was appended from a position on.
    #[inline]
    pub fn cut(&mut self, at: usize) {
        match at.checked_sub(self.before) {
            Some(at) => self.open.truncate(at),
            None => self.cut_before(at),
        }
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        self.cut(0);
        self.linked = 0;
    }

    /// Takes note that so many bytes have been sent.
    #[inline]
    pub fn sent(&mut self, n: usize) {
        if self.before == 0 && n == self.open.len() && self.open.capacity() <= SMALL {
            self.open.clear();
            self.linked = 0;
        } else {
            self.sent_slowly(n);
        }
    }

    /// Writes over two bytes at a position, which stand in one piece.
    #[inline]
    pub(crate) fn overwrite(&mut self, at: usize, new: [u8; 2]) {
        match at.checked_sub(self.before).and_then(|at| self.open.get_mut(at..at + 2)) {
            Some(old) => old.copy_from_slice(&new),
            None => self.replace(at, 2, &new),
        }
    }

    /// Replaces `old` bytes at a position, which stand in one piece, by others, and moves what follows in their block.
    pub(crate) fn replace(&mut self, at: usize, old: usize, new: &[u8]) {
        let splice = |block: &mut Vec<u8>, at: usize| drop(block.splice(at..at + old, new.iter().copied()));
        if at >= self.before {
            return splice(&mut self.open, at - self.before);
        }
        let (index, start) = self.block_of(at);
        let mut block = Vec::from(std::mem::take(&mut self.full[index]));
        splice(&mut block, at - start);
        self.before = self.before + new.len() - old;
        self.full[index] = block.into();
    }

    /// The full block in which a position is, and where it begins.
    fn block_of(&self, at: usize) -> (usize, usize) {
        let mut start = self.before;
        for (index, block) in self.full.iter().enumerate().rev() {
            start -= block.len();
            if start <= at {
                return (index, start);
            }
        }
        (0, 0)
    }

    #[cold]
    fn piece_before(&self, at: usize) -> &[u8] {
        let (index, start) = self.block_of(at);
        &self.full[index][at - start..]
    }

    #[cold]
    fn cut_before(&mut self, at: usize) {
        self.open.clear();
        let (index, start) = self.block_of(at);
        self.full.truncate(index + 1);
        self.full[index].truncate(at - start);
        if at == start {
            self.full.pop_back();
        }
        self.before = at;
    }

    #[cold]
    fn sent_slowly(&mut self, mut n: usize) {
        while n > 0
            && let Some(first) = self.full.front_mut()
        {
            let part = n.min(first.len());
            first.advance(part);
            self.before -= part;
            n -= part;
            if first.is_empty() {
                self.full.pop_front();
            }
        }
        if self.full.is_empty() {
            self.full.shrink_to(KEPT_BLOCKS);
        }
        if n == self.open.len() && n > 0 {
            self.is_busy = n > SMALL;
            if self.open.capacity() <= SMALL {
                self.open.clear();
            } else {
                self.open = Vec::new();
            }
            self.linked = 0;
        } else if n > 0 {
            self.close();
            self.sent_slowly(n);
        }
    }

    /// The open block ends here, because shared bytes follow. The few bytes that stand between two long values are copied out
    /// of it, so that it goes on being used.
    fn close_before_link(&mut self) {
        if self.open.len() > LEAST_LINK {
            self.close();
        } else if !self.open.is_empty() {
            self.before += self.open.len();
            self.full.push_back(Bytes::copy_from_slice(&self.open));
            self.open.clear();
        }
    }

    /// What is in the open block stays where it is from now on.
    fn close(&mut self) {
        if !self.open.is_empty() {
            self.before += self.open.len();
            self.full.push_back(std::mem::take(&mut self.open).into());
        }
    }

    /// How large the next block is.
    fn block_size(&self) -> usize {
        if self.before < 8 * BLOCK { BLOCK } else { LARGE_BLOCK }
    }

    #[cold]
    fn make_room(&mut self, n: usize) {
        let len = self.open.len();
        if len + n <= SMALL && !self.is_busy {
            let size = if len + n <= TINY { TINY } else { SMALL };
            self.open.reserve_exact(size - len);
        } else if len <= SMALL {
            self.open.reserve_exact(n.max(BLOCK - len));
        } else {
            self.close();
            self.open = Vec::with_capacity(n.max(self.block_size()));
        }
    }

    /// Appends bytes that the open block has no room for: it takes what it can.
    #[cold]
    fn put_beyond(&mut self, mut bytes: &[u8]) {
        if self.open.capacity() < BLOCK {
            self.make_room(bytes.len().min(BLOCK - self.open.len().min(BLOCK)));
        }
        loop {
            let (now, later) = bytes.split_at(bytes.len().min(self.open.capacity() - self.open.len()));
            self.open.extend_from_slice(now);
            if later.is_empty() {
                return;
            }
            self.close();
            // With the end of a line that follows the value.
            self.open = Vec::with_capacity((later.len() + 2).clamp(self.block_size(), MOST));
            bytes = later;
        }
    }
}

/// Chains are equal when their bytes are, wherever their blocks end.
impl PartialEq for Chain {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.copy_from(0) == other.copy_from(0)
    }
}

impl Eq for Chain {}

impl PartialEq<[u8]> for Chain {
    fn eq(&self, other: &[u8]) -> bool {
        self.copy_from(0) == other
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Step {
        Put(usize),
        Room(usize),
        Link(usize),
        Cut(usize),
        Sent(usize),
        Replace(usize),
    }

    fn step() -> impl Strategy<Value = Step> {
        let len = || prop_oneof![0usize..40, 0usize..5_000, 0usize..80_000, 0usize..2_500_000];
        prop_oneof![
            4 => len().prop_map(Step::Put),
            2 => (0usize..40_000).prop_map(Step::Room),
            1 => len().prop_map(Step::Link),
            1 => len().prop_map(Step::Cut),
            3 => len().prop_map(Step::Sent),
            1 => len().prop_map(Step::Replace),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn a_chain_is_what_one_buffer_would_be(steps in prop::collection::vec(step(), 1..40)) {
            let (mut chain, mut whole) = (Chain::default(), Vec::new());
            for (mark, step) in steps.into_iter().enumerate() {
                let bytes = |n| vec![mark as u8; n];
                match step {
                    Step::Put(n) => { chain.put(&bytes(n)); whole.extend(bytes(n)); }
                    Step::Room(n) => { chain.room(n).extend(bytes(n)); whole.extend(bytes(n)); }
                    Step::Link(n) => { chain.link(bytes(n).into()); whole.extend(bytes(n)); }
                    Step::Cut(at) => { let at = at.min(whole.len()); chain.cut(at); whole.truncate(at); }
                    Step::Sent(n) => { let n = n.min(whole.len()); chain.sent(n); whole.drain(..n); }
                    Step::Replace(at) => {
                        let at = at.min(whole.len());
                        if chain.piece(at).len() >= 4 {
                            chain.replace(at, 4, b"*12345\r\n");
                            whole.splice(at..at + 4, *b"*12345\r\n");
                        }
                    }
                }
                prop_assert_eq!(chain.len(), whole.len());
                prop_assert!(chain.pieces().all(|piece| !piece.is_empty()));
                prop_assert!(chain == whole[..]);
                let middle = whole.len() / 2;
                prop_assert!(whole[middle..].starts_with(chain.piece(middle)));
                prop_assert_eq!(chain.piece(middle).is_empty(), middle == whole.len());
            }
        }
    }

    #[test]
    fn what_is_sent_takes_no_room_and_what_is_not_no_more_than_it_is() {
        let mut chain = Chain::default();
        let room = |chain: &Chain| chain.before + chain.open.capacity();
        for _ in 0..1000 {
            chain.put(&[7; 17_000]);
        }
        assert!(room(&chain) <= chain.len() + LARGE_BLOCK);
        chain.put(&vec![8; 50_000_000]);
        assert!(room(&chain) <= chain.len() + LARGE_BLOCK && chain.pieces().all(|piece| piece.len() <= MOST));
        chain.sent(chain.len());
        assert_eq!(room(&chain), 0);
    }

    #[test]
    fn shared_bytes_are_not_copied_and_need_no_block_between_them() {
        let (mut chain, value) = (Chain::default(), Bytes::from(vec![7; 100_000]));
        for _ in 0..10 {
            chain.put(b"$100000\r\n");
            chain.link(value.clone());
            chain.put(b"\r\n");
        }
        let linked = chain.pieces().filter(|piece| piece.as_ptr() == value.as_ptr()).count();
        assert_eq!((linked, chain.pieces().count()), (10, 21));
        assert!(chain.open.capacity() <= SMALL && chain.full.iter().map(Bytes::len).sum::<usize>() < 1_000_200);
        chain.sent(100_009);
        assert!(chain.copy_from(0).starts_with(b"\r\n$100000\r\n"));
    }
}

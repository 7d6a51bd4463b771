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

mod block;

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use self::block::Block;
pub use self::block::Packed;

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
/// One write takes at most this many blocks.
const SLICES: usize = 64;
/// It ends when this many bytes have been unpacked for it, because what the socket does not take is unpacked again later.
const MOST_UNPACKED: usize = 128 * 1024;

/// See the head of this file.
#[derive(Clone, Debug, Default)]
pub struct Chain {
    full: VecDeque<Block>,
    /// How many bytes there are in full blocks.
    before: usize,
    open: Vec<u8>,
    /// How many bytes were linked since there were none: at least as many as of those are still here.
    linked: usize,
    saving: usize,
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

    /// How many of its bytes take no memory, because their strings are still packed.
    #[inline]
    pub fn saving(&self) -> usize {
        self.saving
    }

    /// The memory that an empty chain keeps for its next bytes, beyond the least.
    #[inline]
    pub fn spare(&self) -> usize {
        if self.is_empty() {
            self.open.capacity().saturating_sub(TINY) + self.full.capacity() * size_of::<Block>()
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
            self.linked += bytes.len();
            self.push(Block::Plain(bytes));
        }
    }

    /// Appends a bulk string that is unpacked only when it is sent or copied.
    pub(crate) fn link_packed(&mut self, string: Arc<dyn Packed>) {
        self.push(Block::bulk(string));
    }

    /// Appends all of another chain.
    pub fn append(&mut self, mut other: Chain) {
        for block in other.full.drain(..) {
            match block {
                Block::Plain(bytes) => self.link(bytes),
                packed => self.push(packed),
            }
        }
        self.put(&other.open);
    }

    /// The bytes from a position on, as far as they stand in one piece. A packed string has none.
    #[inline]
    pub fn piece(&self, at: usize) -> &[u8] {
        match at.checked_sub(self.before) {
            Some(at) => self.open.get(at..).unwrap_or_default(),
            None => self.piece_before(at),
        }
    }

    /// Offers the first blocks to `send`, with at most `most` bytes. Returns how many bytes were offered, and how many it took.
    #[inline(never)]
    pub fn offer(&self, most: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> (usize, usize) {
        let (mut pieces, mut unpacked) = (SmallVec::<Cow<'_, [u8]>, SLICES>::new(), 0);
        for piece in self.pieces(0..most).take(SLICES) {
            unpacked += if let Cow::Owned(bytes) = &piece { bytes.len() } else { 0 };
            pieces.push(piece);
            if unpacked >= MOST_UNPACKED {
                break;
            }
        }
        let slices: SmallVec<IoSlice<'_>, SLICES> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
        (slices.iter().map(|slice| slice.len()).sum(), send(&slices))
    }

    /// A copy of the bytes at these positions.
    pub fn copy(&self, range: Range<usize>) -> Vec<u8> {
        let mut copy = Vec::with_capacity(range.len());
        self.pieces(range).for_each(|piece| copy.extend_from_slice(&piece));
        copy
    }

    /// A copy of everything from a position on.
    pub fn copy_from(&self, at: usize) -> Vec<u8> {
        self.copy(at..self.len())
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
        self.saving -= self.full[index].saving();
        let mut block = self.full[index].take();
        splice(&mut block, at - start);
        self.before = self.before + new.len() - old;
        self.full[index] = Block::Plain(block.into());
    }

    /// The parts of the blocks that lie at these positions, in order. None is empty.
    fn pieces(&self, range: Range<usize>) -> impl Iterator<Item = Cow<'_, [u8]>> {
        let Range { start, end } = range;
        let part = move |at: usize, len: usize| {
            Some(start.saturating_sub(at)..end.saturating_sub(at).min(len)).filter(|part| !part.is_empty())
        };
        let full = self.full.iter().scan(0, |next, block| {
            *next += block.len();
            Some((*next - block.len(), block))
        });
        full.take_while(move |(at, _)| *at < end)
            .flat_map(move |(at, block)| block.pieces(part(at, block.len()).unwrap_or_default(), MOST_UNPACKED))
            .chain(part(self.before, self.open.len()).map(|part| Cow::Borrowed(&self.open[part])))
    }

    /// Appends a block that is not the chain's own.
    fn push(&mut self, block: Block) {
        self.close_before_link();
        (self.before, self.saving) = (self.before + block.len(), self.saving + block.saving());
        self.full.push_back(block);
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
        let (index, start) = if at == 0 { (0, 0) } else { self.block_of(at) };
        if let Block::Plain(bytes) = &self.full[index] { &bytes[at - start..] } else { &[] }
    }

    #[cold]
    fn cut_before(&mut self, at: usize) {
        self.open.clear();
        let (index, start) = self.block_of(at);
        self.full[index].truncate(at - start);
        self.saving -= self.full.drain(index + usize::from(at > start)..).map(|block| block.saving()).sum::<usize>();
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
            if first.len() == 0 {
                self.saving -= first.saving();
                self.full.pop_front();
            }
        }
        if self.full.is_empty() {
            self.full.shrink_to(KEPT_BLOCKS);
            self.linked = 0;
        }
        if n == self.open.len() && n > 0 {
            self.is_busy = n > SMALL;
            if self.open.capacity() <= SMALL {
                self.open.clear();
            } else {
                self.open = Vec::new();
            }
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
            self.full.push_back(Block::Plain(Bytes::copy_from_slice(&self.open)));
            self.open.clear();
        }
    }

    /// What is in the open block stays where it is from now on.
    fn close(&mut self) {
        if !self.open.is_empty() {
            self.before += self.open.len();
            self.full.push_back(Block::Plain(std::mem::take(&mut self.open).into()));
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

    /// So many times one byte.
    #[derive(Debug)]
    struct Run(u8, usize);

    impl Packed for Run {
        fn unpacked_len(&self) -> usize {
            self.1
        }

        fn packed_len(&self) -> usize {
            2
        }

        fn unpack(&self, range: Range<usize>, out: &mut Vec<u8>) {
            out.resize(out.len() + range.len(), self.0);
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Packed(usize),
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
            2 => len().prop_map(Step::Packed),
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
                    Step::Packed(n) => {
                        chain.link_packed(Arc::new(Run(mark as u8, n)));
                        whole.extend([format!("${n}\r\n").as_bytes(), &bytes(n), b"\r\n"].concat());
                    }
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
                prop_assert!(chain.pieces(0..usize::MAX).all(|piece| !piece.is_empty()));
                prop_assert!(chain == whole[..]);
                prop_assert_eq!(chain.saving(), chain.full.iter().map(Block::saving).sum::<usize>());
                let middle = whole.len() / 2;
                prop_assert!(whole[middle..].starts_with(chain.piece(middle)));
                let is_plain = chain.full.iter().all(|block| matches!(block, Block::Plain(_)));
                prop_assert!(!is_plain || chain.piece(middle).is_empty() == (middle == whole.len()));
                prop_assert!(chain.copy(middle / 2..middle) == whole[middle / 2..middle]);
                let mut sent = Vec::new();
                let (offered, _) = chain.offer(middle, &mut |slices| {
                    slices.iter().for_each(|slice| sent.extend_from_slice(slice));
                    0
                });
                prop_assert!(sent == whole[..offered] && offered <= middle && (offered > 0 || middle == 0));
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
        assert!(room(&chain) <= chain.len() + LARGE_BLOCK && chain.full.iter().all(|block| block.len() <= MOST));
        chain.sent(chain.len());
        assert_eq!(room(&chain), 0);
    }

    #[test]
    fn a_write_unpacks_only_the_first_strings() {
        let mut chain = Chain::default();
        (0..40).for_each(|_| chain.link_packed(Arc::new(Run(7, 60_000))));
        assert_eq!(chain.offer(chain.len(), &mut |slices| slices.len()), (3 * 60_010, 3));
        chain.clear();
        chain.link_packed(Arc::new(Run(7, 1 << 29)));
        assert_eq!(chain.offer(chain.len(), &mut |slices| slices.len()), (MOST_UNPACKED, 1));
    }

    #[test]
    fn shared_bytes_are_not_copied_and_need_no_block_between_them() {
        let (mut chain, value) = (Chain::default(), Bytes::from(vec![7; 100_000]));
        for _ in 0..10 {
            chain.put(b"$100000\r\n");
            chain.link(value.clone());
            chain.put(b"\r\n");
        }
        let linked = chain.pieces(0..usize::MAX).filter(|piece| piece.as_ptr() == value.as_ptr()).count();
        assert_eq!((linked, chain.pieces(0..usize::MAX).count()), (10, 21));
        assert!(chain.open.capacity() <= SMALL && chain.full.iter().map(Block::len).sum::<usize>() < 1_000_200);
        chain.sent(100_009);
        assert!(chain.copy_from(0).starts_with(b"\r\n$100000\r\n"));
    }
}

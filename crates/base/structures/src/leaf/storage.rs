//! The memory of a leaf: its block, and the allocations of its long items.
//!
//! A long item is a `Box<[u8]>`, of which the row has [`OUTSIDE`], the address (6 bytes) and the length (5 bytes). Exactly one
//! leaf or builder owns it. A leaf owns those of its rows while it has the flag [`HAS_LONG`].

use std::ops::Range;

use super::{FLAGS, HAS_LONG, HEADER, Leaf, templates};
use crate::block::Block;
use crate::codec::{OUTSIDE, OUTSIDE_SIZE};
use crate::defrag::Defrag;
use crate::packed::{read_uint, size_class};

/// The bytes of the size.
pub(super) const SIZE: usize = 2;

/// A block that begins with its size, and lends the bytes after that: at least [`HEADER`].
#[repr(transparent)]
pub(super) struct Storage(Block);

// SAFETY: a leaf is transparent over a block, whose alignment is 8.
unsafe impl crate::dual::Handle for Leaf {}

#[inline]
pub(super) fn checked_size(len: usize) -> [u8; SIZE] {
    u16::try_from(SIZE + len).ok().filter(|_| len >= HEADER).expect("a leaf has a header, and room").to_le_bytes()
}

impl Storage {
    pub(super) fn zeroed(len: usize) -> Storage {
        let size = checked_size(len);
        let mut block = Block::zeroed(SIZE + len);
        // SAFETY: the length that the block was just given.
        unsafe { block.bytes_mut(SIZE + len)[..SIZE].copy_from_slice(&size) };
        Storage(block)
    }

    #[inline(always)]
    fn head(&self) -> &[u8; SIZE + HEADER] {
        // SAFETY: `checked_size` allows no shorter block.
        unsafe { self.0.head() }
    }

    #[inline(always)]
    pub(super) fn size(&self) -> usize {
        let size = u16::from_le_bytes([self.head()[0], self.head()[1]]).into();
        // SAFETY: `checked_size` allows no other.
        unsafe { std::hint::assert_unchecked(size >= SIZE + HEADER) };
        size
    }

    #[inline(always)]
    pub(super) fn header(&self) -> &[u8; HEADER] {
        self.head().last_chunk().expect("the header ends the head")
    }

    #[inline(always)]
    pub(super) fn bytes(&self) -> &[u8] {
        // SAFETY: the size is the block's length, and only `resize` can write it.
        unsafe { &self.0.bytes(self.size())[SIZE..] }
    }

    #[inline(always)]
    pub(super) fn bytes_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `bytes`.
        unsafe { &mut self.0.bytes_mut(self.size())[SIZE..] }
    }

    #[inline(always)]
    pub(super) fn resize(&mut self, len: usize) {
        let size = checked_size(len);
        // SAFETY: as in `bytes`.
        unsafe { self.0.resize(self.size(), SIZE + len) };
        // SAFETY: the length that the block was just given.
        unsafe { self.0.bytes_mut(SIZE + len)[..SIZE].copy_from_slice(&size) };
    }

    /// Replaces a range by any number of bytes.
    pub(super) fn splice(&mut self, range: Range<usize>, new: &[u8]) {
        let (len, end) = (self.bytes().len(), range.start + new.len());
        if end > range.end {
            self.resize(len + end - range.end);
            self.bytes_mut().copy_within(range.end..len, end);
        } else if end < range.end {
            self.bytes_mut().copy_within(range.end..len, end);
            self.resize(len + end - range.end);
        }
        self.bytes_mut()[range.start..end].copy_from_slice(new);
    }

    #[inline]
    pub(super) fn prefetch(&self, lines: usize) {
        crate::prefetch::lines(self.head().as_ptr(), lines);
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        // SAFETY: the size is the block's length.
        unsafe { self.0.free(self.size()) }
    }
}

fn reference(text: Box<[u8]>) -> [u8; OUTSIDE_SIZE] {
    let (len, address) = (text.len() as u64, Box::into_raw(text).expose_provenance() as u64);
    assert!(address >> 48 == 0 && len >> 40 == 0, "allocators give addresses below 2^48");
    let mut item = [OUTSIDE; OUTSIDE_SIZE];
    item[1..7].copy_from_slice(&address.to_le_bytes()[..6]);
    item[7..].copy_from_slice(&len.to_le_bytes()[..5]);
    item
}

/// An item that owns a copy of `text`, and the bytes of that copy.
pub(super) fn allocate_long(text: &[u8]) -> ([u8; OUTSIDE_SIZE], usize) {
    (reference(text.into()), size_class(text.len()))
}

/// The text of an item that begins with [`OUTSIDE`].
#[inline]
pub(super) fn long_text(item: &[u8]) -> *mut [u8] {
    let start = std::ptr::with_exposed_provenance_mut(read_uint(&item[1..7]) as usize);
    std::ptr::slice_from_raw_parts_mut(start, read_uint(&item[7..OUTSIDE_SIZE]) as usize)
}

impl Leaf {
    /// Frees the long items of rows that the caller then removes. Returns the templates of the rows, and the bytes freed.
    #[inline]
    pub(super) fn release(&mut self, bodies: Range<usize>) -> (u16, usize) {
        let (mut used, mut freed) = (0, 0);
        self.for_each_item(bodies, |item| {
            used |= templates::bit(item);
            if item[0] == OUTSIDE {
                // SAFETY: the leaf owns the box, and the item is not read again.
                freed += size_class(unsafe { Box::from_raw(long_text(item)) }.len());
            }
        });
        (used, freed)
    }

    /// Replaces the leaf, whose long items have new owners.
    pub(super) fn give_way_to(&mut self, new: Leaf) {
        self.0.bytes_mut()[FLAGS] &= !HAS_LONG;
        *self = new;
    }

    fn for_each_long(&mut self, mut f: impl FnMut(*mut [u8]) -> Box<[u8]>) {
        if self.has_long() {
            self.for_each_item(self.all_bodies(), |item| {
                if item[0] == OUTSIDE {
                    item.copy_from_slice(&reference(f(long_text(item))));
                }
            });
        }
    }

    /// Moves the leaf and its long items if that reduces fragmentation.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        // SAFETY: the size is the block's length.
        unsafe { self.0.0.defrag(self.0.size(), defrag) };
        self.for_each_long(|text| {
            // SAFETY: the leaf owns the box, and gets it back.
            let mut text = unsafe { Box::from_raw(text) };
            defrag.slice(&mut text);
            text
        });
    }
}

impl Clone for Leaf {
    fn clone(&self) -> Leaf {
        // SAFETY: the size is the block's length.
        let mut copy = Leaf(Storage(Block::copy_of(unsafe { self.0.0.bytes(self.size()) })));
        // SAFETY: the original owns the text, and is borrowed.
        copy.for_each_long(|text| unsafe { &*text }.into());
        copy
    }
}

impl Drop for Leaf {
    fn drop(&mut self) {
        if self.has_long() {
            self.release(self.all_bodies());
        }
    }
}

//! A string behind one word: its length (1, 2 or 9 bytes) and its bytes, in one allocation.

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::ptr::NonNull;

use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::packed::{length_size, read_length, size_class, slice, write_bytes, write_length};

/// An owned string; as big as a pointer.
#[repr(transparent)]
pub struct Blob {
    raw: NonNull<u8>,
}

// SAFETY: a blob owns its bytes and has no interior mutability.
unsafe impl Send for Blob {}
// SAFETY: as above.
unsafe impl Sync for Blob {}

fn layout(len: usize) -> Layout {
    Layout::from_size_align(size_class(length_size(len) + len), 8).expect("a string fits the address space")
}

impl Footprint for Blob {
    #[inline]
    fn footprint(&self) -> usize {
        self.allocation_size()
    }
}

impl Blob {
    /// A copy of `bytes`.
    pub fn new(bytes: &[u8]) -> Blob {
        let layout = layout(bytes.len());
        // SAFETY: the layout has a size above zero.
        let Some(raw) = NonNull::new(unsafe { alloc(layout) }) else { handle_alloc_error(layout) };
        // SAFETY: the layout was made for these parts.
        unsafe {
            let at = write_length(raw, 0, bytes.len());
            write_bytes(raw, at, bytes);
        }
        Blob { raw }
    }

    /// The bytes.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: a blob begins with its length and has as many bytes.
        unsafe {
            let (at, len) = read_length(self.raw, 0);
            slice(self.raw, at, len)
        }
    }

    /// Bytes of the allocation.
    pub fn allocation_size(&self) -> usize {
        layout(self.bytes().len()).size()
    }
}

impl Drop for Blob {
    fn drop(&mut self) {
        // SAFETY: allocated with this layout; nothing uses it behind its drop.
        unsafe { dealloc(self.raw.as_ptr(), layout(self.bytes().len())) }
    }
}

impl Clone for Blob {
    fn clone(&self) -> Self {
        Blob::new(self.bytes())
    }
}

impl std::fmt::Debug for Blob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "\"{}\"", self.bytes().escape_ascii())
    }
}

impl Blob {
    /// Moves the allocation if that reduces fragmentation.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        let layout = layout(self.bytes().len());
        // SAFETY: allocated with this layout, and owned exclusively.
        unsafe { defrag.raw(&mut self.raw, layout) }
    }
}

#[cfg(test)]
mod tests {
    use std::mem::ManuallyDrop;

    use super::*;
    use crate::table::{Table, Thin};

    // SAFETY: `raw` is an allocation with an alignment of 8, allocators give addresses below 2^48 in user space, the bytes never
    // change, and copies of the pointer are harmless.
    unsafe impl Thin for Blob {
        type Key<'a> = &'a [u8];

        #[inline]
        fn into_raw(self) -> NonNull<u8> {
            ManuallyDrop::new(self).raw
        }

        #[inline]
        unsafe fn from_raw(raw: NonNull<u8>) -> Self {
            Blob { raw }
        }

        #[inline]
        fn key(&self) -> &[u8] {
            self.bytes()
        }
    }

    /// For the tests of tables.
    impl Table<Blob> {
        pub(crate) fn of_blobs(names: impl Iterator<Item = impl AsRef<[u8]>>) -> Self {
            let mut table = Table::new();
            names.map(|name| Blob::new(name.as_ref())).for_each(|blob| _ = table.insert(blob.hash(), blob, &mut ()));
            table
        }
    }

    #[test]
    fn a_blob_is_its_bytes() {
        for len in [0, 1, 7, 8, 127, 128, 16_383, 16_384, 100_000] {
            let bytes = vec![b'x'; len];
            let blob = Blob::new(&bytes);
            assert_eq!(blob.bytes(), bytes);
            assert_eq!(blob.clone().key(), bytes);
            assert!(blob.allocation_size() > len);
        }
        assert_eq!(Blob::new(b"member").allocation_size(), 8);
    }
}

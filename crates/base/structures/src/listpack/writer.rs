//! A listpack written from its first element to its last, for files: one buffer, which is used again.

use super::{COUNT_UNKNOWN, END, HEADER, entry};
use crate::item::Item;

/// The bytes of a listpack in the making.
#[derive(Debug)]
pub struct Writer {
    bytes: Vec<u8>,
    count: usize,
}

impl Default for Writer {
    fn default() -> Self {
        Self::with_capacity(512 - HEADER - 1)
    }
}

impl Writer {
    /// A writer with room for entries of `len` bytes in all.
    pub(crate) fn with_capacity(len: usize) -> Self {
        let mut bytes = Vec::with_capacity(HEADER + len + 1);
        bytes.resize(HEADER, 0);
        Self { bytes, count: 0 }
    }

    /// Forgets what was written, keeping the memory.
    pub fn clear(&mut self) {
        self.bytes.truncate(HEADER);
        self.count = 0;
    }

    /// Appends an element.
    #[inline]
    pub fn push<'a>(&mut self, item: impl Into<Item<'a>>) {
        entry::append(item.into(), &mut self.bytes);
        self.count += 1;
    }

    /// The listpack. To be called once, before the next [`Writer::clear`].
    pub fn finish(&mut self) -> &[u8] {
        self.bytes.push(END);
        let total = (self.bytes.len() as u32).to_le_bytes();
        let count = u16::try_from(self.count).unwrap_or(COUNT_UNKNOWN).to_le_bytes();
        self.bytes[..4].copy_from_slice(&total);
        self.bytes[4..HEADER].copy_from_slice(&count);
        &self.bytes
    }

    /// The same as a listpack.
    pub fn into_listpack(mut self) -> super::Listpack {
        super::Listpack { block: crate::block::Block::copy_of(self.finish()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listpack::Listpack;

    #[test]
    fn a_written_listpack_is_that_of_single_pushes() {
        let mut writer = Writer::default();
        for round in 0..2 {
            writer.clear();
            let mut pack = Listpack::new();
            for i in 0..200 * round + 3 {
                let text = vec![b'x'; i];
                writer.push(&text);
                writer.push(i as i64 * 1_000_003);
                pack.push_back(&text);
                pack.push_back(i as i64 * 1_000_003);
            }
            assert_eq!(writer.finish(), pack.as_bytes());
        }
    }
}

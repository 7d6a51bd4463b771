//! Long strings, as chunks, so that appending to a shared string does not copy it.

use std::sync::Arc;

use structures::defrag::Defrag;

use super::tree::{Footprint, Item, Tree, arc_memory};

/// An append joins the last chunk while the result is at most this long.
const JOINED_BYTES: usize = 2048;
/// A larger chunk has pages of its own, so moving it frees nothing.
const MOVED_BYTES: usize = 64 * 1024;

pub type Text = Tree<Chunk>;

#[derive(Clone, Debug)]
pub struct Chunk(Arc<[u8]>);

impl Text {
    pub fn append(&mut self, bytes: &[u8]) {
        let end = self.width();
        match end.checked_sub(1).and_then(|last| self.get(last)) {
            _ if bytes.is_empty() => {}
            Some((last, _)) if last.width() + bytes.len() <= JOINED_BYTES => self.edit(end, |last, _| {
                last.0 = [&last.0[..], bytes].concat().into();
                None
            }),
            _ => self.insert(end, Chunk(bytes.into())),
        }
    }

    pub fn chunks(&self) -> impl Iterator<Item = &[u8]> {
        self.items().map(|chunk| &chunk.0[..])
    }
}

impl Footprint for Chunk {
    fn memory(&self) -> usize {
        arc_memory(self.0.len())
    }

    fn units(&self) -> usize {
        1
    }

    fn defrag(&mut self, _: usize, defrag: &mut Defrag<'_>) {
        if self.0.len() <= MOVED_BYTES {
            defrag.arc_slice(&mut self.0);
        }
    }
}

impl Item for Chunk {
    fn width(&self) -> usize {
        self.0.len()
    }
}

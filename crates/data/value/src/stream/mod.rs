//! Streams: entries of fields and values that commands add at the end, and groups that read them together.
//!
//! ```text
//!   Stream (one word) ─► log     blocks of entries by ID                  `log.rs`, `block.rs`
//!                        groups  name ─► how far, who, what is pending    `group.rs`
//!                        producers       what they have sent lately       `producers.rs`, if any gives names to its messages
//! ```
//!
//! A clone shares the blocks and the lists of pending entries until one side changes them. So a snapshot takes a clone, which costs
//! microseconds, and writes it while commands go on. A stream without entries is a value like any other; its key stays.
//!
//! Costs: append O(1), an entry by its ID O(log n) and a walk in its block; trimming O(blocks dropped).

mod block;
mod bookmark;
mod group;
mod groups;
mod id;
mod late;
mod log;
mod producers;

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::packed::size_class;
use structures::undo::{LogSlot, Meter, Record};

pub use self::block::{Entry, Pair};
pub use self::group::{Consumer, Group, Owner, Pending};
pub use self::groups::Groups;
pub use self::id::{IdText, StreamId};
pub use self::late::{INSERTION, UNDELIVERED, decode_pairs};
pub use self::log::{Keep, Log, NodeLoader, Range, RangeBack, Trim};
pub use self::producers::{Producers, Told};
use crate::Item;

/// A stream; see the module's page.
#[derive(Debug, Default)]
pub struct Stream {
    parts: Box<Parts>,
}

/// What a stream is made of.
#[derive(Clone, Debug, Default)]
pub struct Parts {
    /// The entries.
    pub log: Log,
    /// The groups.
    pub groups: Groups,
    /// What producers have sent lately, if any of them gives names to its messages. Commands change it through
    /// [`Stream::producers_mut`], which starts its undo log.
    pub producers: Option<Arc<Producers>>,
    undo: LogSlot<Undo>,
}

/// What the undo log needs beside those of the parts. The producers start to record when they first change.
#[derive(Debug)]
struct Undo {
    had_producers: bool,
    meter: Meter,
}

impl Clone for Stream {
    fn clone(&self) -> Self {
        let mut parts = self.parts.clone();
        // Producers that record must not be shared: their next change would go to a copy without the log.
        if let Some(producers) = parts.producers.as_mut().filter(|producers| producers.is_recording()) {
            Arc::make_mut(producers);
        }
        Self { parts }
    }
}

impl Record for Stream {
    fn record(&mut self, meter: &Meter) {
        let had_producers = self.producers.is_some();
        self.undo.start(|| Undo { had_producers, meter: meter.clone() });
        self.log.record(meter);
        self.groups.record(meter);
    }

    fn is_recording(&self) -> bool {
        self.undo.is_some()
    }

    fn rollback(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        self.log.rollback();
        self.groups.rollback();
        self.producers.take_if(|_| !undo.had_producers);
        self.producers.as_mut().and_then(Arc::get_mut).into_iter().for_each(Producers::rollback);
    }

    fn commit(&mut self) {
        *self.undo = None;
        self.log.commit();
        self.groups.commit();
        self.producers.as_mut().and_then(Arc::get_mut).into_iter().for_each(Producers::commit);
    }
}

impl Deref for Stream {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.parts
    }
}

impl DerefMut for Stream {
    fn deref_mut(&mut self) -> &mut Parts {
        &mut self.parts
    }
}

impl From<Log> for Stream {
    fn from(log: Log) -> Self {
        Self { parts: Box::new(Parts { log, ..Parts::default() }) }
    }
}

impl Stream {
    /// An empty stream without groups.
    pub fn new() -> Self {
        Self::default()
    }

    /// The count of entries.
    pub fn len(&self) -> usize {
        self.log.len()
    }

    /// Whether there are no entries. The key stays all the same.
    pub fn is_empty(&self) -> bool {
        self.log.is_empty()
    }

    /// `stream`, the only encoding.
    pub fn encoding(&self) -> &'static str {
        "stream"
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        let producers = self.producers.as_ref().map_or(0, |producers| producers.memory());
        size_class(size_of::<Parts>()) + self.log.memory() + self.groups.memory() + producers
    }

    /// What producers have sent lately, to be changed.
    pub fn producers_mut(&mut self) -> &mut Producers {
        let Parts { producers, undo, .. } = &mut *self.parts;
        let producers = Arc::make_mut(producers.get_or_insert_default());
        if let Some(undo) = undo.as_ref() {
            producers.record(&undo.meter);
        }
        producers
    }

    /// Whether something was given back in one of its groups, so that *nobody* is among the consumers.
    pub fn has_nobody(&self) -> bool {
        self.groups.values().any(|group| group.find_nobody().is_some())
    }

    /// The allocations to free, roughly: what decides about lazy freeing.
    pub fn free_effort(&self) -> usize {
        let group = |group: &Group| 1 + group.consumer_count() + group.pending_count() / 128;
        self.log.blocks() + self.groups.values().map(|own| group(own)).sum::<usize>()
    }

    /// What writing it takes, in elements.
    pub(crate) fn write_effort(&self) -> usize {
        self.len() + self.groups.values().map(|group| 1 + group.consumer_count() + group.pending_count()).sum::<usize>()
    }

    /// How many of the remaining entries a group has not read, if that is known.
    pub fn lag(&self, group: &Group) -> Option<i64> {
        let log = &self.log;
        let read = match group.entries_read {
            _ if log.added == 0 => return Some(0),
            // Unread entries may have been trimmed.
            Some(_) if !log.has_gap_from(group.last_id) && (self.is_empty() || group.last_id < log.first_id()) => {
                return Some(self.len() as i64);
            }
            Some(read) if !log.has_gap_from(group.last_id) => read,
            _ => log.count_up_to(group.last_id)?,
        };
        Some(log.added.wrapping_sub(read).cast_signed())
    }
}

/// A block of entries as files have it.
#[derive(Clone, Copy, Debug)]
pub struct Node<'a> {
    block: &'a block::Block,
}

impl<'a> Node<'a> {
    /// The ID from which the others are counted.
    pub fn base(&self) -> StreamId {
        self.block.base()
    }

    /// The count of entries.
    pub fn len(&self) -> usize {
        self.block.live()
    }

    /// Whether there are none; no stream has such a node.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The names of the fields that most entries have.
    pub fn names(&self) -> impl Iterator<Item = Item<'a>> {
        self.block.fields()
    }

    /// The entries.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'a>> {
        self.block.entries()
    }
}

/// Estimates the memory of a B-tree's nodes, which have 11 slots and hold about 7 items.
fn map_memory<K, V>(map: &BTreeMap<K, V>) -> usize {
    (map.len() / 7).max(usize::from(!map.is_empty())) * size_class(16 + 11 * (size_of::<K>() + size_of::<V>()))
}

#[cfg(test)]
mod tests;

impl Stream {
    /// Presents its allocations for defragmentation.
    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.boxed(&mut self.parts);
        if let Some(producers) = &mut self.parts.producers {
            defrag.arc(producers);
        }
        self.parts.log.defrag(defrag);
        self.parts.groups.defrag(defrag);
    }
}

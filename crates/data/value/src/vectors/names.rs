//! The elements of a vector set in the order of their bytes, each with its place.
//!
//! ```text
//!   blocks   [ ant … cat ][ cow … fox ][ gnu …        up to 128 names each, shared with clones until they change
//! ```
//!
//! One index answers whether an element is there, which ones lie between two others, and which is the n-th. A search is
//! O(log n); a change moves up to 128 names, and, once in 64 changes, the blocks behind.

use std::ops::Bound;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;

/// Names in a full block.
const BLOCK: usize = 128;

/// An element's name and place.
#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) text: Arc<[u8]>,
    pub(super) at: u32,
}

/// See the head of this file. No block is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    blocks: Vec<Arc<Vec<Name>>>,
    len: usize,
}

impl Names {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The block in which a name is, if it is anywhere.
    fn block_of(&self, text: &[u8]) -> usize {
        self.blocks.partition_point(|block| *block[0].text <= *text).saturating_sub(1)
    }

    fn find(&self, text: &[u8]) -> Option<(usize, usize)> {
        let block = self.block_of(text);
        let at = self.blocks.get(block)?.binary_search_by(|name| (*name.text).cmp(text)).ok()?;
        Some((block, at))
    }

    /// The place of an element.
    pub(super) fn get(&self, text: &[u8]) -> Option<u32> {
        let (block, at) = self.find(text)?;
        Some(self.blocks[block][at].at)
    }

    /// Adds a name; false, and nothing happens, if it is there.
    pub(super) fn insert(&mut self, name: Name) -> bool {
        let mut block = self.block_of(&name.text);
        let Some(names) = self.blocks.get(block) else {
            self.blocks.push(Arc::new(vec![name]));
            self.len += 1;
            return true;
        };
        let Err(mut at) = names.binary_search_by(|other| other.text.cmp(&name.text)) else { return false };
        if names.len() == BLOCK {
            // Names that come in order leave full blocks behind them.
            let cut = if at == BLOCK { BLOCK } else { BLOCK / 2 };
            let behind = Arc::make_mut(&mut self.blocks[block]).split_off(cut);
            self.blocks.insert(block + 1, Arc::new(behind));
            if at >= cut {
                (block, at) = (block + 1, at - cut);
            }
        }
        Arc::make_mut(&mut self.blocks[block]).insert(at, name);
        self.len += 1;
        true
    }

    /// Takes a name out and answers its place.
    pub(super) fn remove(&mut self, text: &[u8]) -> Option<u32> {
        let (block, at) = self.find(text)?;
        self.len -= 1;
        let names = Arc::make_mut(&mut self.blocks[block]);
        let name = names.remove(at);
        if names.is_empty() {
            self.blocks.remove(block);
        } else if names.len() < BLOCK / 4 && self.blocks.get(block + 1).is_some_and(|next| next.len() < BLOCK / 4) {
            let next = Arc::unwrap_or_clone(self.blocks.remove(block + 1));
            Arc::make_mut(&mut self.blocks[block]).extend(next);
        }
        Some(name.at)
    }

    /// The n-th name.
    pub(super) fn nth(&self, mut n: usize) -> Option<&Name> {
        self.blocks.iter().find_map(|block| {
            let name = block.get(n);
            n = n.wrapping_sub(block.len());
            name
        })
    }

    /// The names from one bound on.
    pub(super) fn from(&self, start: Bound<&[u8]>) -> impl Iterator<Item = &Name> {
        let before = |name: &Name| match start {
            Bound::Included(text) => *name.text < *text,
            Bound::Excluded(text) => *name.text <= *text,
            Bound::Unbounded => false,
        };
        let block = self.blocks.partition_point(|block| before(&block[0])).saturating_sub(1);
        let skipped = self.blocks.get(block).map_or(0, |names| names.partition_point(before));
        self.blocks[block.min(self.blocks.len())..].iter().flat_map(|block| block.iter()).skip(skipped)
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub(super) fn memory(&self) -> usize {
        let slots = if self.blocks.len() > 1 { self.blocks.len() * BLOCK } else { self.len.next_power_of_two() };
        self.blocks.len() * (size_of::<usize>() + arc_size(size_of::<Vec<Name>>())) + slots * size_of::<Name>()
    }
}

impl Names {
    /// Presents the blocks as one part for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>, mut move_name: impl FnMut(&mut Name, &mut Defrag<'_>)) {
        defrag.each(self.blocks.len(), |defrag, index| {
            if index == 0 {
                defrag.vec(&mut self.blocks);
            }
            if let Some(names) = defrag.arc(&mut self.blocks[index]) {
                defrag.vec(names);
                names.iter_mut().for_each(|name| move_name(name, defrag));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..Default::default() })]

        #[test]
        fn behaves_as_a_tree(steps in proptest::collection::vec((0u8..10, 0u32..1500), 0..2500), in_order in 0u32..600) {
            let (mut names, mut model) = (Names::default(), BTreeMap::new());
            let text = |n: u32| n.to_string().into_bytes();
            let first = (0..in_order).map(|n| (0, n + 100));
            for (what, n) in first.chain(steps) {
                let name = text(n);
                if what < 6 {
                    let is_new = names.insert(Name { text: name.as_slice().into(), at: n });
                    prop_assert_eq!(is_new, model.insert(name, n).is_none());
                } else {
                    prop_assert_eq!(names.remove(&name), model.remove(&name));
                }
            }
            prop_assert_eq!(names.len(), model.len());
            prop_assert!(names.from(Bound::Unbounded).map(|name| name.at).eq(model.values().copied()));
            prop_assert!(names.blocks.iter().all(|block| (1..=BLOCK).contains(&block.len())));
            for n in (0..1500).step_by(31) {
                let name = text(n);
                prop_assert_eq!(names.get(&name), model.get(&name).copied());
                prop_assert_eq!(names.nth(n as usize).map(|name| name.at), model.values().nth(n as usize).copied());
                for start in [Bound::Included(&name[..]), Bound::Excluded(&name[..]), Bound::Unbounded] {
                    let wanted = model.range::<[u8], _>((start, Bound::Unbounded)).map(|(_, at)| *at);
                    prop_assert!(names.from(start).map(|name| name.at).eq(wanted));
                }
            }
        }
    }
}

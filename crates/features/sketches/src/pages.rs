//! An array of fixed length whose clones share what has not changed.
//!
//! ```text
//!   root ──► [ · · · ]                    branches of up to 128 children
//!             │ │ └──► [ · · ]
//!             ▼ ▼        ▼ ▼
//!            pages of 4 kB, with their reference counts
//! ```
//!
//! An array of up to 4 kB is one allocation. One level of branches covers 510 kB, two cover 64 MB and three 8 GB.
//! The depth varies, unlike in the paged array of search indexes, because a server may hold millions of small sketches.
//!
//! For the rollback of a script it [records](Record) the first elements that change, and then shares its pages with the log.
//!
//! Costs: a clone O(1); an access O(levels). The first write to a shared page copies that page and the branches above it.

use std::ops::{Index, IndexMut, Range};
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::undo::{LogSlot, Meter, Record};

/// With the two reference counts, a page fills one of the allocator's size classes.
const PAGE_BYTES: usize = 4096 - 2 * size_of::<usize>();
const FANOUT_BITS: u32 = 7;
const FANOUT: usize = 1 << FANOUT_BITS;

/// The most elements in an undo log.
const UNDO_STEPS: usize = 256;

/// The array.
#[derive(Clone)]
pub struct Pages<T> {
    root: Node<T>,
    /// Levels of branches above each page.
    height: u32,
    len: usize,
    memory: usize,
    undo: LogSlot<Undo<T>>,
}

struct Undo<T> {
    /// Elements as they were before each change.
    steps: Vec<(usize, T)>,
    /// The array as it was after those changes, if more have followed.
    later: Option<Node<T>>,
    meter: Meter,
}

#[derive(Clone)]
enum Node<T> {
    Page(Arc<[T]>),
    Branch(Arc<[Node<T>]>),
}

/// The child that leads to a page, in a branch with `below` more levels of branches under it.
fn child(page: usize, below: u32) -> usize {
    (page >> (below * FANOUT_BITS)) % FANOUT
}

impl<T: Clone> Pages<T> {
    const PER_PAGE: usize = PAGE_BYTES / size_of::<T>();

    /// `len` copies of a value.
    pub fn filled(len: usize, value: T) -> Self {
        Self::build(len, |range| std::iter::repeat_n(value.clone(), range.len()).collect())
    }

    /// A copy of a slice.
    pub fn from_slice(items: &[T]) -> Self {
        Self::build(items.len(), |range| items[range].into())
    }

    /// Asks `page` for the elements of each page, in order.
    pub fn build(len: usize, mut page: impl FnMut(Range<usize>) -> Arc<[T]>) -> Self {
        let (mut memory, mut height) = (0, 0);
        let mut level: Vec<Node<T>> = (0..len.max(1))
            .step_by(Self::PER_PAGE)
            .map(|start| page(start..len.min(start + Self::PER_PAGE)))
            .inspect(|page| memory += arc_size(size_of_val(&page[..])))
            .map(Node::Page)
            .collect();
        while level.len() > 1 {
            memory += level.chunks(FANOUT).map(|children| arc_size(size_of_val(children))).sum::<usize>();
            level = level.chunks(FANOUT).map(|children| Node::Branch(children.into())).collect();
            height += 1;
        }
        Pages { root: level.swap_remove(0), height, len, memory, undo: LogSlot::default() }
    }

    /// The number of elements.
    pub fn len(&self) -> usize {
        self.len
    }

    /// The bytes allocated. O(1).
    pub fn memory(&self) -> usize {
        self.memory
    }

    /// The elements from `at` to the end of their page.
    #[inline]
    fn run(&self, at: usize) -> &[T] {
        assert!(at < self.len);
        let (mut node, mut below) = (&self.root, self.height);
        loop {
            match node {
                Node::Page(items) => return &items[at % Self::PER_PAGE..],
                Node::Branch(children) => {
                    below -= 1;
                    node = &children[child(at / Self::PER_PAGE, below)];
                }
            }
        }
    }

    #[inline]
    fn run_mut(&mut self, at: usize) -> &mut [T] {
        assert!(at < self.len);
        let (mut node, mut below) = (&mut self.root, self.height);
        loop {
            match node {
                Node::Page(items) => return &mut Arc::make_mut(items)[at % Self::PER_PAGE..],
                Node::Branch(children) => {
                    below -= 1;
                    node = &mut Arc::make_mut(children)[child(at / Self::PER_PAGE, below)];
                }
            }
        }
    }

    /// The elements of a range, as one slice for each page.
    pub fn slices(&self, mut range: Range<usize>) -> impl Iterator<Item = &[T]> {
        std::iter::from_fn(move || {
            let run = (!range.is_empty()).then(|| self.run(range.start))?;
            let run = &run[..run.len().min(range.len())];
            range.start += run.len();
            Some(run)
        })
    }

    /// All elements.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.slices(0..self.len).flatten()
    }

    /// The index of the first match in a range.
    pub fn position(&self, range: Range<usize>, mut matches: impl FnMut(&T) -> bool) -> Option<usize> {
        let mut start = range.start;
        for slice in self.slices(range) {
            match slice.iter().position(&mut matches) {
                Some(at) => return Some(start + at),
                None => start += slice.len(),
            }
        }
        None
    }

    /// Overwrites the elements from `at` on.
    pub fn write(&mut self, mut at: usize, mut items: &[T]) {
        if let Some(undo) = self.undo.as_mut() {
            undo.later.get_or_insert_with(|| self.root.clone());
        }
        while !items.is_empty() {
            let run = self.run_mut(at);
            let (now, later) = items.split_at(run.len().min(items.len()));
            run[..now.len()].clone_from_slice(now);
            (at, items) = (at + now.len(), later);
        }
    }

    /// Notes in the undo log that an element is about to change.
    fn save(&mut self, at: usize) {
        let element = self[at].clone();
        let Some(undo) = self.undo.as_mut().filter(|undo| undo.later.is_none()) else { return };
        if undo.steps.len() < UNDO_STEPS {
            undo.meter.add(size_of::<(usize, T)>());
            undo.steps.push((at, element));
        } else {
            undo.later = Some(self.root.clone());
        }
    }

    /// Presents the array as one part, page by page. `move_items` moves what the elements of a page own.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>, mut move_items: impl FnMut(&mut [T], &mut Defrag<'_>)) {
        defrag.each(self.len.div_ceil(Self::PER_PAGE), |defrag, page| {
            let (mut node, mut below) = (&mut self.root, self.height);
            loop {
                match node {
                    Node::Page(items) => {
                        if let Some(items) = defrag.arc_slice(items) {
                            move_items(items, defrag);
                        }
                        return;
                    }
                    Node::Branch(children) => {
                        let is_first_page = page.trailing_zeros() >= below * FANOUT_BITS;
                        let own = if is_first_page { defrag.arc_slice(children) } else { Arc::get_mut(children) };
                        let Some(children) = own else { return };
                        below -= 1;
                        node = &mut children[child(page, below)];
                    }
                }
            }
        });
    }
}

impl<const N: usize> Pages<[u8; N]> {
    /// `len` cells from their bytes; `None` if there are more or fewer.
    pub fn from_bytes(bytes: &[u8], len: usize) -> Option<Self> {
        (len.checked_mul(N) == Some(bytes.len())).then(|| Self::from_slice(bytes.as_chunks().0))
    }

    /// The bytes of all cells, in parts.
    pub fn parts(&self) -> Vec<&[u8]> {
        self.slices(0..self.len).map(<[_]>::as_flattened).collect()
    }
}

impl<T: Clone> Index<usize> for Pages<T> {
    type Output = T;

    #[inline]
    fn index(&self, at: usize) -> &T {
        &self.run(at)[0]
    }
}

impl<T: Clone> IndexMut<usize> for Pages<T> {
    #[inline]
    fn index_mut(&mut self, at: usize) -> &mut T {
        if self.undo.is_some() {
            self.save(at);
        }
        &mut self.run_mut(at)[0]
    }
}

impl<T: Clone> Record for Pages<T> {
    fn record(&mut self, meter: &Meter) {
        self.undo.start(|| {
            meter.add(size_of::<Undo<T>>());
            Undo { steps: Vec::new(), later: None, meter: meter.clone() }
        });
    }

    fn is_recording(&self) -> bool {
        self.undo.is_some()
    }

    fn rollback(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        if let Some(root) = undo.later {
            self.root = root;
        }
        undo.steps.into_iter().rev().for_each(|(at, element)| self[at] = element);
    }

    fn commit(&mut self) {
        *self.undo = None;
    }
}

impl<T> std::fmt::Debug for Pages<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Pages({})", self.len)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use structures::defrag::{Cursor, MoveAll};

    use super::*;

    /// Four of these fill a page, so that a short array has two levels of branches.
    type Wide = [u16; 500];

    fn addresses<T: Clone>(pages: &Pages<T>) -> Vec<*const T> {
        pages.slices(0..pages.len()).map(<[T]>::as_ptr).collect()
    }

    #[test]
    fn a_write_after_a_clone_copies_one_page() {
        let mut pages = Pages::filled(2_000_000, 0u8);
        let clone = pages.clone();
        pages[1_234_567] = 1;
        let copied = addresses(&pages).into_iter().zip(addresses(&clone)).filter(|(new, old)| new != old);
        assert_eq!(copied.count(), 1);
        assert_eq!((pages[1_234_567], clone[1_234_567]), (1, 0));
        assert!((2_000_000..2_040_000).contains(&pages.memory()), "{}", pages.memory());
    }

    #[test]
    fn an_undo_log_copies_no_page_for_a_few_writes_and_stays_short_after_many() {
        for (writes, copies) in [(UNDO_STEPS, false), (10 * UNDO_STEPS, true)] {
            let mut pages = Pages::filled(100_000, 0u8);
            let before = addresses(&pages);
            pages.record(&Meter::default());
            (0..writes).for_each(|n| pages[n % 200 * 499] += 1);
            assert_eq!((addresses(&pages) != before, pages.undo.as_ref().unwrap().steps.len()), (copies, UNDO_STEPS));
            pages.write(4000, &[9; 200]);
            pages[4100] = 3;
            pages.rollback();
            assert!(!pages.is_recording() && pages.iter().all(|byte| *byte == 0));
        }
    }

    #[test]
    fn an_undo_log_counts_only_what_it_holds() {
        let (mut pages, meter) = (Pages::filled(100, 0u8), Meter::default());
        pages.record(&meter);
        let unchanged = meter.get();
        pages[7] = 1;
        assert!(unchanged < 100 && meter.get() > unchanged);
    }

    #[test]
    fn defragmentation_moves_each_unshared_allocation_once() {
        let mut pages = Pages::filled(4 * 300, [7u16; 500]);
        let moves = |pages: &mut Pages<Wide>| {
            let (mut cursor, mut hits) = (Some(Cursor::default()), 0);
            while let Some(from) = cursor {
                let mut defrag = Defrag::new(&MoveAll, from, 10);
                pages.defrag(&mut defrag, |_, _| ());
                (cursor, hits) = (defrag.cursor(), hits + defrag.hits);
            }
            hits
        };
        assert_eq!(moves(&mut pages), 300 + 3 + 1);
        let clone = pages.clone();
        assert_eq!(moves(&mut pages), 0);
        assert!(clone.iter().all(|item| *item == [7; 500]));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..Default::default() })]

        #[test]
        fn behaves_as_a_vector_and_leaves_clones_alone(
            len in 1usize..700,
            writes in proptest::collection::vec((any::<usize>(), 0usize..12, any::<u16>()), 0..20),
        ) {
            let mut model = Vec::from_fn(len, |at| [at as u16; 500]);
            let mut pages = Pages::from_slice(&model);
            let before = (pages.clone(), model.clone());
            for (at, count, value) in writes {
                let range = at % len..len.min(at % len + count);
                pages.write(range.start, &vec![[value; 500]; range.len()]);
                model[range.clone()].fill([value; 500]);
                prop_assert!(pages.slices(range.clone()).flatten().eq(&model[range]));
                let first = model.iter().position(|item| item[0] == value);
                prop_assert_eq!(pages.position(0..len, |item| item[0] == value), first);
            }
            prop_assert!(pages.iter().eq(&model) && before.0.iter().eq(&before.1));
        }
    }
}

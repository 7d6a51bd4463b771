//! Making a leaf in one allocation: from new rows, or from those of other leaves.

use std::ops::Range;

use smallvec::SmallVec;

use super::numbers::{Column, Span};
use super::search::row_size;
use super::storage::{self, SIZE, Storage};
use super::templates::{self, ALONE, Templates};
use super::{FLAGS, HAS_LONG, HAS_WIDE, HEADER, Leaf, MARK, MAX_ROWS, MODES, ROWS, Row, VERBATIM, row_length};
use crate::codec::{self, LAST_SHARED, OUTSIDE, OUTSIDE_SIZE, Parts, SHARED};
use crate::footprint::Footprint;
use crate::item::Item;
use crate::packed::size_class;

/// Collects the rows of a leaf on the stack.
#[derive(Default)]
pub struct Builder {
    modes: u8,
    tags: SmallVec<u8, 64>,
    lengths: SmallVec<u8, 64>,
    numbers: SmallVec<u64, 64>,
    span: Span,
    templates: SmallVec<u8, 256>,
    bodies: SmallVec<u8, 1280>,
    /// The bytes of the long items that it owns.
    long: usize,
    /// The hashes of the templates that found no room.
    refused: Vec<u64>,
}

impl Builder {
    /// No rows.
    pub fn new() -> Builder {
        Builder::default()
    }

    /// See [`Leaf::keep_verbatim`].
    pub fn keep_verbatim(&mut self) {
        self.modes |= VERBATIM;
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.lengths.len()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// The bytes of the leaf, without its long items.
    #[inline]
    pub fn size(&self) -> usize {
        SIZE + HEADER
            + Column::fit(self.span).size(self.len())
            + self.tags.len()
            + self.lengths.len()
            + self.templates.len()
            + self.bodies.len()
    }

    /// The bytes of each row's number.
    pub fn number_width(&self) -> usize {
        Column::fit(self.span).width
    }

    /// Whether any row can be added.
    #[inline]
    pub fn has_room(&self) -> bool {
        // The size is slow to compute, and so few bytes cannot fill a leaf.
        self.len() < 1000 && self.bodies.len() < 32 << 10 || super::has_room(self.size(), self.len())
    }

    /// Adds a row at the end.
    pub fn push(&mut self, tag: u8, number: u64, items: &[Item<'_>]) {
        self.push_row(tag, number, items, OUTSIDE_SIZE);
    }

    /// See [`Leaf::insert_alone`].
    #[inline]
    pub fn push_alone(&mut self, tag: u8, number: u64, item: Item<'_>) {
        self.push_row(tag, number, &[item], ALONE);
    }

    fn push_row(&mut self, tag: u8, number: u64, items: &[Item<'_>], mut taken: usize) {
        let (start, verbatim) = (self.bodies.len(), self.modes & VERBATIM != 0);
        for &item in items {
            let refused = |parts: &Parts<'_>| self.refused.push(parts.template_hash());
            let allocated = Templates(&[]).pack(item, taken, verbatim, &mut self.templates, &mut self.bodies, refused);
            (self.long, taken) = (self.long + allocated, templates::most_bytes(item, allocated > 0));
        }
        self.end_row(tag, number, start);
    }

    #[inline(always)]
    fn end_row(&mut self, tag: u8, number: u64, start: usize) {
        self.lengths.push(row_length(&self.bodies[start..]));
        self.tags.push(tag);
        self.numbers.push(number);
        self.span = self.span.with(number);
    }

    /// Reverses the order of the rows.
    pub fn reverse(&mut self) {
        let (old, mut start) = (self.bodies.clone(), 0);
        for &length in &self.lengths {
            let end = start + row_size(length, &old[start..]);
            self.bodies[old.len() - end..old.len() - start].copy_from_slice(&old[start..end]);
            start = end;
        }
        self.lengths.reverse();
        self.tags.reverse();
        self.numbers.reverse();
    }

    /// The leaf. The builder is empty afterwards.
    pub fn finish(&mut self) -> Leaf {
        self.refused.sort_unstable();
        let has_missed = !self.refused.is_sorted_by(|a, b| a < b);
        let leaf = self.take();
        if has_missed { self.with_best_templates(leaf) } else { leaf }
    }

    /// Rare templates came first, and left no room for one that recurs. A load must not grow data that arrived in another order.
    #[cold]
    fn with_best_templates(&mut self, leaf: Leaf) -> Leaf {
        self.templates = templates::best(&leaf);
        for row in leaf.iter() {
            if self.has_room() {
                self.push(row.tag(), row.number(), &row.items().collect::<SmallVec<_, 3>>());
            }
        }
        let other = self.take();
        if other.len() == leaf.len() && (other.footprint(), other.size()) < (leaf.footprint(), leaf.size()) {
            other
        } else {
            leaf
        }
    }

    fn take(&mut self) -> Leaf {
        let leaf = self.build(self.long);
        (self.long, self.span) = (0, Span::default());
        self.tags.clear();
        self.lengths.clear();
        self.numbers.clear();
        self.templates.clear();
        self.bodies.clear();
        self.refused.clear();
        leaf
    }

    /// A leaf that owns the long items of the rows, which have `long` bytes.
    fn build(&self, long: usize) -> Leaf {
        assert!(self.len() <= MAX_ROWS, "a leaf has room");
        let (column, mut numbers) = (Column::fit(self.span), SmallVec::<u8, 528>::new());
        column.write(&self.numbers, &mut numbers);
        let [low, high] = (self.len() as u16).to_le_bytes();
        let high = high | self.modes | if self.lengths.contains(&0) { HAS_WIDE } else { 0 };
        let mut header = [self.templates.len() as u8, MARK, low, high, 0, 0];
        column.describe(&mut header);
        header[FLAGS] |= if long > 0 { HAS_LONG } else { 0 };
        let long = &(long as u64).to_le_bytes()[..8 * usize::from(long > 0)];
        let fields: [&[u8]; _] = [&header, &self.tags, &self.lengths, &numbers, &self.templates, &self.bodies, long];
        let mut storage = Storage::zeroed(fields.iter().map(|field| field.len()).sum());
        let mut rest = storage.bytes_mut();
        for field in fields {
            rest.split_off_mut(..field.len()).expect("the sizes were summed").copy_from_slice(field);
        }
        Leaf(storage)
    }

    /// For rows of `leaf`.
    fn like(leaf: &Leaf) -> Builder {
        let mut builder = Builder::new();
        builder.modes = leaf.0.header()[ROWS + 1] & MODES;
        builder.templates.extend_from_slice_copy(leaf.templates().0);
        builder
    }

    /// Adds rows whose templates have the same positions here. Their leaf still owns their long items.
    fn copy(&mut self, leaf: &Leaf, rows: Range<usize>) {
        let (bytes, numbers) = (leaf.0.bytes(), leaf.numbers());
        self.tags.extend_from_slice_copy(&leaf.tags()[rows.clone()]);
        self.lengths.extend_from_slice_copy(&bytes[leaf.layout().lengths..][rows.clone()]);
        self.bodies.extend_from_slice_copy(&bytes[leaf.bodies(rows.clone())]);
        let mut span = self.span;
        self.numbers.extend(rows.map(|row| numbers.get(row)).inspect(|&number| span = span.with(number)));
        self.span = span;
    }

    /// The same for a row with other templates.
    fn translate(&mut self, row: Row<'_>) {
        let (start, mut items) = (self.bodies.len(), row.items());
        while let (packed @ [head, ..], Some(item)) = (items.rest(), items.next()) {
            if (SHARED..=LAST_SHARED).contains(head) {
                Templates(&[]).pack(item, ALONE, false, &mut self.templates, &mut self.bodies, |_| ());
            } else {
                self.bodies.extend_from_slice_copy(&packed[..packed.len() - items.rest().len()]);
            }
        }
        self.end_row(row.tag(), row.number(), start);
    }

    /// A leaf of some rows of `source`, with their long items and only their templates.
    fn build_part(&self, source: &Leaf) -> Leaf {
        let (mut long, mut rest) = (0, if source.has_long() { &self.bodies[..] } else { &[] });
        while let [head, ..] = rest {
            long += if *head == OUTSIDE { size_class(storage::long_text(rest).len()) } else { 0 };
            rest = codec::skip(rest);
        }
        let mut leaf = self.build(long);
        leaf.tidy(((1u32 << source.templates().count()) - 1) as u16, 0);
        leaf
    }
}

impl Drop for Builder {
    fn drop(&mut self) {
        if self.long > 0 {
            self.take();
        }
    }
}

impl Leaf {
    /// An empty leaf of the same kind.
    fn emptied(&self) -> Leaf {
        let mut empty = Leaf::new();
        empty.0.bytes_mut()[ROWS + 1] = self.0.header()[ROWS + 1] & MODES;
        empty
    }

    /// Moves the rows that `moves` chooses to a new leaf, in their order.
    pub fn extract(&mut self, mut moves: impl FnMut(usize, Row<'_>) -> bool) -> Leaf {
        let (mut kept, mut moved) = (Builder::like(self), Builder::like(self));
        let numbers = self.numbers();
        for (row, &tag) in self.iter().zip(self.tags()) {
            let part = if moves(row.index(), row) { &mut moved } else { &mut kept };
            let start = part.bodies.len();
            part.bodies.extend_from_slice_copy(row.items().rest());
            part.end_row(tag, numbers.get(row.index()), start);
        }
        self.divide(&kept, &moved)
    }

    /// The same for a range of rows.
    pub fn extract_range(&mut self, rows: Range<usize>) -> Leaf {
        let (mut kept, mut moved) = (Builder::like(self), Builder::like(self));
        kept.copy(self, 0..rows.start);
        kept.copy(self, rows.end..self.len());
        moved.copy(self, rows);
        self.divide(&kept, &moved)
    }

    fn divide(&mut self, kept: &Builder, moved: &Builder) -> Leaf {
        let (kept, moved) = (kept.build_part(self), moved.build_part(self));
        self.give_way_to(kept);
        moved
    }

    /// Moves all rows of `other` to the end, unless the result would take more than both leaves and `allowance` together.
    pub fn try_append(&mut self, other: &mut Leaf, allowance: usize) -> bool {
        let mut all = Builder::like(self);
        all.copy(self, 0..self.len());
        if self.templates() == other.templates() {
            all.copy(other, 0..other.len());
        } else {
            other.iter().for_each(|row| all.translate(row));
        }
        let long = self.long_bytes() + other.long_bytes();
        let size = all.size() + 8 * usize::from(long > 0);
        let limit = allowance.saturating_add(self.footprint() + other.footprint());
        let fits = all.has_room() && size_class(size) + long <= limit;
        if fits {
            self.give_way_to(all.build(long));
            other.give_way_to(other.emptied());
        }
        fits
    }
}

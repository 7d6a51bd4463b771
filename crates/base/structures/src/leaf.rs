//! Rows of packed items in one allocation: a small collection, or a part of a large one.
//!
//! Question: how do a few dozen elements take little more than their IDs, and yet are found without a walk through all of them?
//!
//! ```text
//!   header (8) │ tags │ lengths │ base │ numbers │ templates │ items of row 0 │ items of row 1 │ … │ bytes of long items (8)
//!
//!   header:  size (2) │ size of the templates │ MARK │ rows (2) │ widths of base and numbers │ flags and shift
//! ```
//!
//! A row has a *tag* (a byte of its hash), a *number* such as a score or an expiry ([`Numbers`]),
//! and one or two [packed](crate::codec) items, which an integer may follow. The owner chooses the order of the rows.
//!
//! Invariants:
//! 1. Each template is used by a row of this leaf, and goes with the last one. An item whose template finds no room is stored
//!    as [`codec::encode`] writes it.
//! 2. A *long* item has its own allocation, which the leaf owns: one that does not fit its row, or one above
//!    [`codec::MAX_TEXT`] bytes that nearly fills its size class. The last field exists only with such items.
//! 3. A *wide* row has over 255 bytes and a length of 0. It has a single item, which gives its size.
//! 4. Removing rows never makes a leaf larger.
//!
//! Costs: a search reads the tags and the rows whose tag matches. A change moves the bytes after it.

mod builder;
mod numbers;
mod rows;
mod search;
mod storage;
mod templates;
#[cfg(test)]
mod tests;

use std::ops::Range;

use smallvec::SmallVec;

pub use self::builder::Builder;
pub use self::numbers::Numbers;
use self::numbers::{Column, Span};
pub use self::rows::{Items, Row, Rows};
use self::search::{row_size, sum, sum_wide};
use self::storage::Storage;
use self::templates::{ALONE, Templates};
use crate::codec::{self, OUTSIDE_SIZE};
use crate::footprint::Footprint;
use crate::item::Item;
use crate::listpack::Listpack;
use crate::packed::size_class;

/// The fourth byte of a leaf, which distinguishes it from a listpack, an intset and a record.
pub const MARK: u8 = 0xfe;

/// Offsets in the header. They count from after the size, which belongs to [`Storage`].
const TEMPLATES_SIZE: usize = 0;
const ROWS: usize = 2;
const WIDTHS: usize = 4;
const FLAGS: usize = 5;
const HEADER: usize = 6;

const OWNERS_MARK: u8 = 0x80;
const HAS_LONG: u8 = 0x40;
const SHIFT: u8 = 0x3f;
/// The top bits of the count of rows.
const VERBATIM: u8 = 0x80;
const OWNERS_FLAG: u8 = 0x40;
const MODES: u8 = VERBATIM | OWNERS_FLAG;
/// A row may be wide. Only a rebuild of the leaf clears it.
const HAS_WIDE: u8 = 0x20;
const COUNT: u8 = !(MODES | HAS_WIDE);
/// What the other bits can count.
const MAX_ROWS: usize = u16::from_le_bytes([u8::MAX, COUNT]) as usize;

/// Up to this, one more row fits, with its templates and with wider numbers.
fn has_room(size: usize, rows: usize) -> bool {
    size + 8 * rows < usize::from(u16::MAX) - 1024
}

/// See the module's page.
#[repr(transparent)]
pub struct Leaf(Storage);

/// Where the fields of a leaf begin. The tags begin at [`HEADER`].
#[derive(Clone, Copy)]
struct Layout {
    rows: usize,
    width: usize,
    lengths: usize,
    base: usize,
    numbers: usize,
    templates: usize,
    items: usize,
}

impl Layout {
    #[inline(always)]
    fn of(header: &[u8; HEADER]) -> Layout {
        let rows = usize::from(u16::from_le_bytes([header[ROWS], header[ROWS + 1] & COUNT]));
        let width = usize::from(header[WIDTHS] & 15);
        let lengths = HEADER + rows;
        let numbers = lengths + rows + usize::from(header[WIDTHS] >> 4);
        let templates = numbers + width * rows;
        let items = templates + usize::from(header[TEMPLATES_SIZE]);
        Layout { rows, width, lengths, base: lengths + rows, numbers, templates, items }
    }

    /// Where the tag, the length and the number of a row are.
    #[inline(always)]
    fn cells(&self, index: usize) -> [usize; 3] {
        [HEADER + index, self.lengths + index, self.numbers + index * self.width]
    }
}

impl Default for Leaf {
    fn default() -> Self {
        Self::new()
    }
}

impl Leaf {
    /// An empty leaf.
    pub fn new() -> Leaf {
        let mut storage = Storage::zeroed(HEADER);
        storage.bytes_mut().copy_from_slice(&[0, MARK, 0, 0, 0, SHIFT]);
        Leaf(storage)
    }

    #[inline(always)]
    fn layout(&self) -> Layout {
        Layout::of(self.0.header())
    }

    /// From now on an [`Item::Bytes`] comes back as one, also from leaves that are extracted from this one.
    pub fn keep_verbatim(&mut self) {
        self.0.bytes_mut()[ROWS + 1] |= VERBATIM;
    }

    /// Whether it [keeps texts as they are](Leaf::keep_verbatim).
    #[inline]
    pub fn is_verbatim(&self) -> bool {
        self.0.header()[ROWS + 1] & VERBATIM != 0
    }

    /// A bit that means nothing to the leaf. A leaf that is extracted from this one has it too.
    #[inline]
    pub fn flag(&self) -> bool {
        self.0.header()[ROWS + 1] & OWNERS_FLAG != 0
    }

    /// Changes the [flag](Leaf::flag).
    pub fn set_flag(&mut self, flag: bool) {
        let modes = &mut self.0.bytes_mut()[ROWS + 1];
        *modes = *modes & !OWNERS_FLAG | if flag { OWNERS_FLAG } else { 0 };
    }

    /// Whether it was [marked](Leaf::mark).
    #[inline]
    pub fn is_marked(&self) -> bool {
        self.0.header()[FLAGS] & OWNERS_MARK != 0
    }

    /// Sets a second bit that means nothing to the leaf. It is lost when rows are extracted or appended.
    pub fn mark(&mut self) {
        self.0.bytes_mut()[FLAGS] |= OWNERS_MARK;
    }

    /// The number of rows.
    #[inline]
    pub fn len(&self) -> usize {
        self.layout().rows
    }

    /// Whether there are no rows.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes in use, without those of long items.
    #[inline]
    pub fn size(&self) -> usize {
        self.0.size()
    }

    /// Whether it takes fewer bytes than a listpack, and no more memory.
    pub fn is_smaller_than(&self, pack: &Listpack) -> bool {
        self.size() < pack.byte_len() && self.footprint() <= pack.memory()
    }

    /// Whether any row can be inserted or replaced.
    #[inline]
    pub fn has_room(&self) -> bool {
        has_room(self.size(), self.len())
    }

    /// The tags of the rows.
    #[inline]
    pub fn tags(&self) -> &[u8] {
        &self.0.bytes()[HEADER..self.layout().lengths]
    }

    /// The numbers of the rows.
    #[inline(always)]
    pub fn numbers(&self) -> Numbers<'_> {
        Numbers::of(self)
    }

    /// One row.
    #[inline(always)]
    pub fn row(&self, index: usize) -> Row<'_> {
        Row::of(self, index)
    }

    /// These rows, which exist.
    #[inline(always)]
    pub fn rows(&self, range: Range<usize>) -> Rows<'_> {
        Rows::of(self, range)
    }

    /// All rows.
    #[inline]
    pub fn iter(&self) -> Rows<'_> {
        self.rows(0..self.len())
    }

    /// The first row with this tag whose first item is `text`, and its index.
    #[inline(always)]
    pub fn find(&self, tag: u8, text: &[u8]) -> Option<(usize, Row<'_>)> {
        for index in self.tagged(tag) {
            let row = self.row(index);
            if row.key() == *text {
                return Some((index, row));
            }
        }
        None
    }

    /// Inserts a row before row `index`. The leaf [has room](Leaf::has_room).
    pub fn insert(&mut self, index: usize, tag: u8, number: u64, items: &[Item<'_>]) {
        self.insert_row(index, tag, number, items, OUTSIDE_SIZE);
    }

    /// The same for a row that will never get a second item, and so may be wide.
    #[inline]
    pub fn insert_alone(&mut self, index: usize, tag: u8, number: u64, item: Item<'_>) {
        self.insert_row(index, tag, number, &[item], ALONE);
    }

    fn insert_row(&mut self, index: usize, tag: u8, number: u64, items: &[Item<'_>], taken: usize) {
        let mut body = SmallVec::<u8, 256>::new();
        self.pack(items, taken, &mut body);
        let length = row_length(&body);
        let code = self.code_of(number, None);
        let layout = self.layout();
        assert!(layout.rows < MAX_ROWS, "a leaf has room");
        let [tag_at, length_at, number_at] = layout.cells(index);
        let body_at = if index == layout.rows { self.all_bodies().end } else { self.bodies(index..index).start };
        let (end, width, body) = (self.0.bytes().len(), layout.width, &body[..]);
        let cells = 2 + width;
        self.0.resize(end + cells + body.len());
        let bytes = self.0.bytes_mut();
        if body_at < end {
            bytes.copy_within(body_at..end, body_at + cells + body.len());
        }
        bytes[body_at + cells..][..body.len()].copy_from_slice(body);
        bytes.copy_within(number_at..body_at, number_at + cells);
        if length_at < number_at {
            bytes.copy_within(length_at..number_at, length_at + 2);
        }
        bytes[length_at + 1] = length;
        bytes[ROWS + 1] |= if length == 0 { HAS_WIDE } else { 0 };
        bytes.copy_within(tag_at..length_at, tag_at + 1);
        bytes[tag_at] = tag;
        numbers::write_code(bytes, number_at + cells, width, code);
        self.set_len(layout.rows + 1);
    }

    /// Replaces the items of a row. The leaf [has room](Leaf::has_room).
    pub fn replace(&mut self, index: usize, items: &[Item<'_>]) {
        self.replace_from(index, 0, items);
    }

    /// The same for the items after the first `keep`, which exist.
    pub fn replace_from(&mut self, index: usize, keep: usize, items: &[Item<'_>]) {
        let mut body = SmallVec::<u8, 256>::new();
        let (start, row) = (self.layout().items, self.bodies(index..index + 1));
        let whole = &self.0.bytes()[row.clone()];
        let kept = whole.len() - (0..keep).fold(whole, |rest, _| codec::skip(rest)).len();
        let taken = match kept {
            0 => OUTSIDE_SIZE,
            _ if templates::bit(whole) != 0 => templates::most_bytes(self.row(index).key(), false),
            _ => kept,
        };
        self.pack(items, taken, &mut body);
        // New templates have moved the row.
        let layout = self.layout();
        let old = row.start + kept + layout.items - start..row.end + layout.items - start;
        // A panic after the release would free the long items again.
        let length = narrow_length(kept + body.len());
        storage::checked_size(self.0.bytes().len() - old.len() + body.len());
        let (used, freed) = self.release(old.clone());
        self.0.bytes_mut()[layout.lengths + index] = length;
        self.0.splice(old, &body);
        self.tidy(used, freed);
    }

    /// Changes the number of a row.
    pub fn set_number(&mut self, index: usize, number: u64) {
        assert!(index < self.len());
        let code = self.code_of(number, Some(index));
        let layout = self.layout();
        numbers::write_code(self.0.bytes_mut(), layout.cells(index + 1)[2], layout.width, code);
    }

    /// Gives a row another index and number.
    pub fn move_row(&mut self, from: usize, to: usize, number: u64) {
        if from != to {
            let rows = from.min(to)..from.max(to) + 1;
            let (layout, bodies) = (self.layout(), self.bodies(rows.clone()));
            let (start, end, bytes) = (layout.cells(rows.start), layout.cells(rows.end), self.0.bytes_mut());
            let (length, own) = (bytes[layout.lengths + from], &bytes[bodies.clone()]);
            let length = match length {
                0 if from > to => own.len() - sum_wide(&bytes[start[1]..end[1] - 1], own),
                _ => row_size(length, own),
            };
            let mut rotate = |field: Range<usize>, width: usize| {
                if from < to { bytes[field].rotate_left(width) } else { bytes[field].rotate_right(width) }
            };
            rotate(start[0]..end[0], 1);
            rotate(start[1]..end[1], 1);
            rotate(start[2]..end[2], layout.width);
            rotate(bodies, length);
        }
        self.set_number(to, number);
    }

    /// Removes these rows, which exist.
    pub fn remove(&mut self, rows: Range<usize>) {
        let (layout, bodies) = (self.layout(), self.bodies(rows.clone()));
        let (used, freed) = self.release(bodies.clone());
        let (from, to) = (layout.cells(rows.start), layout.cells(rows.end));
        let bytes = self.0.bytes_mut();
        let (end, mut kept) = (bytes.len(), from[0]);
        let mut keep = |part: Range<usize>| {
            bytes.copy_within(part.clone(), kept);
            kept += part.end - part.start;
        };
        keep(to[0]..from[1]);
        keep(to[1]..from[2]);
        keep(to[2]..bodies.start);
        keep(bodies.end..end);
        self.0.resize(kept);
        self.set_len(layout.rows - rows.len());
        self.tidy(used, freed);
    }

    #[inline]
    fn set_len(&mut self, rows: usize) {
        let (header, [low, high]) = (self.0.bytes_mut(), (rows as u16).to_le_bytes());
        (header[ROWS], header[ROWS + 1]) = (low, header[ROWS + 1] & !COUNT | high);
    }

    /// Where the items of these rows are.
    #[inline(always)]
    fn bodies(&self, rows: Range<usize>) -> Range<usize> {
        let (layout, bytes) = (self.layout(), self.0.bytes());
        assert!(rows.start <= rows.end && rows.end <= layout.rows);
        let lengths = &bytes[layout.lengths..];
        if self.0.header()[ROWS + 1] & HAS_WIDE != 0 {
            let offset = |row: usize| layout.items + sum_wide(&lengths[..row], &bytes[layout.items..]);
            return offset(rows.start)..offset(rows.end);
        }
        let (start, lengths) = (layout.items + sum(lengths, rows.start), &lengths[rows.start..]);
        start..start + if rows.len() == 1 { lengths[0].into() } else { sum(lengths, rows.len()) }
    }

    #[inline(always)]
    fn templates(&self) -> Templates<'_> {
        let layout = self.layout();
        Templates(&self.0.bytes()[layout.templates..layout.items])
    }

    /// Packs the items of a row that is about to enter, and takes on their templates and long items. For `taken`, see
    /// [`Templates::pack`].
    #[inline]
    fn pack(&mut self, items: &[Item<'_>], mut taken: usize, body: &mut SmallVec<u8, 256>) {
        let mut added = SmallVec::<u8, 256>::new();
        let mut long = 0;
        for &item in items {
            let allocated = self.templates().pack(item, taken, self.is_verbatim(), &mut added, body, |_| ());
            (long, taken) = (long + allocated, templates::most_bytes(item, allocated > 0));
        }
        if !added.is_empty() {
            let end = self.layout().items;
            self.0.splice(end..end, &added);
            self.0.bytes_mut()[TEMPLATES_SIZE] += added.len() as u8;
        }
        if long > 0 {
            self.set_long_bytes(self.long_bytes() + long);
        }
    }

    /// Accounts for rows that have left: they used these templates, and had so many bytes of long items.
    #[inline]
    fn tidy(&mut self, templates: u16, freed: usize) {
        if templates != 0 {
            self.drop_unused(templates);
        }
        if freed > 0 {
            self.set_long_bytes(self.long_bytes() - freed);
        }
    }

    /// How a number is stored. If it does not fit, the column is rewritten first, and loses the number of row `replaced`.
    #[inline(always)]
    fn code_of(&mut self, number: u64, replaced: Option<usize>) -> u64 {
        // The rows of sets and hashes have no numbers.
        if number == 0 && self.0.header()[WIDTHS] == 0 {
            return 0;
        }
        self.numbers().column().and_then(|column| column.code(number)).unwrap_or_else(|| self.refit(number, replaced))
    }

    #[inline(never)]
    fn refit(&mut self, number: u64, replaced: Option<usize>) -> u64 {
        let mut numbers: SmallVec<u64, 64> = self.numbers().iter().collect();
        if let Some(index) = replaced {
            numbers[index] = number;
        }
        let column = Column::fit(numbers.iter().copied().fold(Span::default().with(number), Span::with));
        let (layout, mut bytes) = (self.layout(), SmallVec::<u8, 528>::new());
        column.write(&numbers, &mut bytes);
        self.0.splice(layout.base..layout.templates, &bytes);
        column.describe(self.0.bytes_mut());
        column.code(number).expect("the column was made for it")
    }

    #[inline]
    fn has_long(&self) -> bool {
        self.0.header()[FLAGS] & HAS_LONG != 0
    }

    /// The bytes allocated for long items.
    #[inline]
    fn long_bytes(&self) -> usize {
        self.0.bytes().last_chunk().filter(|_| self.has_long()).map_or(0, |bytes| u64::from_le_bytes(*bytes) as usize)
    }

    fn set_long_bytes(&mut self, bytes: usize) {
        let (old, end) = (8 * usize::from(self.has_long()), self.0.bytes().len());
        self.0.splice(end - old..end, &(bytes as u64).to_le_bytes()[..8 * usize::from(bytes > 0)]);
        let flags = &mut self.0.bytes_mut()[FLAGS];
        *flags = *flags & !HAS_LONG | if bytes > 0 { HAS_LONG } else { 0 };
    }

    /// Where the items of all rows are.
    #[inline]
    fn all_bodies(&self) -> Range<usize> {
        self.layout().items..self.0.bytes().len() - 8 * usize::from(self.has_long())
    }

    /// Shows each item within `bodies` to `f`, which may change it but not its size.
    #[inline(always)]
    fn for_each_item(&mut self, bodies: Range<usize>, mut f: impl FnMut(&mut [u8])) {
        let mut rest = &mut self.0.bytes_mut()[bodies];
        while !rest.is_empty() {
            let (size, item);
            size = rest.len() - codec::skip(rest).len();
            (item, rest) = rest.split_at_mut(size);
            f(item);
        }
    }

    /// Requests as much as a typical leaf of IDs has for the CPU cache, so that a lookup waits for memory once.
    #[inline]
    pub fn prefetch(&self) {
        self.0.prefetch(8);
    }
}

/// The length of a row that is not wide. A wrong one would make the leaf read an address from other bytes.
#[inline]
fn narrow_length(size: usize) -> u8 {
    u8::try_from(size)
        .ok()
        .filter(|length| *length > 0)
        .expect("a row has a name, and at most two items and an integer")
}

/// The length that is stored for a row with these items.
#[inline]
fn row_length(body: &[u8]) -> u8 {
    if body.len() > u8::MAX.into() && codec::skip(body).is_empty() { 0 } else { narrow_length(body.len()) }
}

impl Footprint for Leaf {
    #[inline]
    fn footprint(&self) -> usize {
        size_class(self.size()) + self.long_bytes()
    }
}

impl std::fmt::Debug for Leaf {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter().map(|row| (row.number(), row.items().collect::<Vec<_>>()))).finish()
    }
}

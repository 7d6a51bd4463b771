//! A block: some hundred entries of a stream, one behind the other in one piece of memory.
//!
//! ```text
//!   names of the first entry's fields │ entry │ entry │ …
//!
//!   entry:  head          ms since the entry before << 2 │ number is told << 1 │ has fields of its own
//!           [number]      within its millisecond, where it is neither 0 nor the next one
//!           length        of what follows
//!           values        of the block's fields; or count, and fields and values in turn
//!
//!   number:  7 bits a byte, the lowest first, 0x80 = more
//!   text:    a number: (length + 1) << 1, then the bytes; or an integer, sign last, << 1 | 1;
//!            or 0, then an ID such as a UUID, a digest or a time, packed by `structures::codec`
//! ```
//!
//! Against a listpack, which the peers have here, nothing is kept for reading backwards: who goes backwards reads the block
//! forwards once and remembers where entries begin. What is deleted is gone, instead of being marked.
//!
//! How large the same entries would be as the peers' listpack is counted all the same: it decides when a block is full, so
//! that trimming by whole blocks drops what it would drop there.

use structures::codec::{Id, IdRef};
use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::listpack::Listpack;
use structures::number;
use structures::packed::size_class;

use super::StreamId;
use super::bookmark::Bookmark;
use crate::Item;

/// The bits of an entry's head.
const OWN_FIELDS: u64 = 1;
const NUMBER_TOLD: u64 = 2;
const HEAD_BITS: u32 = 2;

/// The elements of a listpack that tell of an entry beside its texts: flags, two differences, the count of elements.
const PACKED_HEAD: i64 = 3;

/// The number before a text that the codec has packed.
const PACKED_TEXT: u64 = 0;

/// A shorter text would save too little for the time that packing takes.
const SHORTEST_PACKED: usize = 16;

/// A field with its value.
pub type Pair<'a> = (Item<'a>, Item<'a>);

/// Some entries in one piece; see the module's page.
#[derive(Clone, Debug)]
pub(super) struct Block {
    /// The ID of the first entry that the block had. All of its entries are at or behind it.
    base: StreamId,
    /// The ID of the last entry that is there.
    last: StreamId,
    /// Entries that are there.
    live: u32,
    /// Entries that the block ever got.
    ever: u32,
    /// Bytes that the peers' listpack would take.
    packed: usize,
    /// How many fields the first entry had, and where their names end.
    fields: u32,
    names_end: u32,
    bookmark: Bookmark,
    bytes: Vec<u8>,
}

/// An entry as it lies in its block.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// Its ID.
    pub id: StreamId,
    /// How many fields it has.
    pub len: usize,
    /// The names of the fields, if they are those of the block.
    names: Option<&'a [u8]>,
    data: &'a [u8],
}

impl<'a> Entry<'a> {
    /// The fields with their values.
    pub fn pairs(&self) -> impl ExactSizeIterator<Item = Pair<'a>> + Clone + use<'a> {
        let (mut names, mut data) = (self.names, self.data);
        (0..self.len).map(move |_| match &mut names {
            Some(names) => (take_text(names), take_text(&mut data)),
            None => (take_text(&mut data), take_text(&mut data)),
        })
    }

    /// The values, each after its field unless the entry [shares its names](Entry::shares_names).
    pub fn texts(&self) -> impl Iterator<Item = Item<'a>> + use<'a> {
        let mut data = self.data;
        std::iter::from_fn(move || (!data.is_empty()).then(|| take_text(&mut data)))
    }

    /// Whether the fields are those of the block ([`Node::names`](super::Node::names)).
    pub fn shares_names(&self) -> bool {
        self.names.is_some()
    }
}

fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
fn take_number(bytes: &mut &[u8]) -> u64 {
    let (mut number, mut shift) = (0, 0);
    while let Some((&byte, rest)) = bytes.split_first() {
        *bytes = rest;
        number |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            break;
        }
        shift += 7;
    }
    number
}

fn put_text(out: &mut Vec<u8>, item: Item<'_>) {
    match item {
        // With the sign and the mark an integer must fit 64 bits.
        Item::Int(value) if value.unsigned_abs() < 1 << 61 => {
            put_number(out, ((value << 1) ^ (value >> 63)).cast_unsigned() << 1 | 1);
        }
        Item::Int(value) => put_bytes(out, number::int(value).as_bytes()),
        Item::Bytes(bytes) => put_bytes(out, bytes),
        Item::Packed(packed) => put_bytes(out, &packed.text()),
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    if bytes.len() >= SHORTEST_PACKED
        && let Some(id) = Id::of(bytes)
    {
        put_number(out, PACKED_TEXT);
        out.extend_from_slice(&id);
    } else {
        put_number(out, (bytes.len() as u64 + 1) << 1);
        out.extend_from_slice(bytes);
    }
}

#[inline(always)]
fn take_text<'a>(bytes: &mut &'a [u8]) -> Item<'a> {
    let head = take_number(bytes);
    if head & 1 == 1 {
        let value = head >> 1;
        return Item::Int((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
    }
    if head == PACKED_TEXT {
        let id;
        (id, *bytes) = IdRef::split(bytes);
        return id.item();
    }
    let (text, rest) = bytes.split_at((head >> 1) as usize - 1);
    *bytes = rest;
    Item::Bytes(text)
}

/// The ID as the one that would come next without being told.
fn follows(before: StreamId, id: StreamId) -> bool {
    id.seq == if id.ms == before.ms { before.seq.wrapping_add(1) } else { 0 }
}

/// Writes what tells an entry's ID from that of the one before.
fn put_head(out: &mut Vec<u8>, before: StreamId, id: StreamId, own_fields: u64) {
    let told = !follows(before, id);
    put_number(out, (id.ms - before.ms) << HEAD_BITS | if told { NUMBER_TOLD } else { 0 } | own_fields);
    if told {
        put_number(out, id.seq);
    }
}

/// Where an entry is.
#[derive(Clone, Copy, Debug)]
struct Found<'a> {
    start: usize,
    /// Where the length of its data stands.
    length_at: usize,
    end: usize,
    own_fields: u64,
    before: StreamId,
    id: StreamId,
    data: &'a [u8],
}

/// The entries of a block, first to last.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entries<'a> {
    block: &'a Block,
    at: usize,
    before: StreamId,
}

impl<'a> Entries<'a> {
    #[inline]
    fn find_next(&mut self) -> Option<Found<'a>> {
        let bytes = &self.block.bytes[self.at..];
        if bytes.is_empty() {
            return None;
        }
        let (start, before, total) = (self.at, self.before, self.block.bytes.len());
        let mut rest = bytes;
        let head = take_number(&mut rest);
        let ms = before.ms + (head >> HEAD_BITS);
        let seq = if head & NUMBER_TOLD != 0 {
            take_number(&mut rest)
        } else if ms == before.ms {
            before.seq.wrapping_add(1)
        } else {
            0
        };
        let length_at = total - rest.len();
        let len = take_number(&mut rest) as usize;
        let id = StreamId { ms, seq };
        self.at = total - rest.len() + len;
        self.before = id;
        Some(Found { start, length_at, end: self.at, own_fields: head & OWN_FIELDS, before, id, data: &rest[..len] })
    }

    /// The last place before which all entries are below `id`.
    fn skip_below(mut self, id: StreamId) -> Self {
        loop {
            let here = self;
            if self.find_next().is_none_or(|found| found.id >= id) {
                return here;
            }
        }
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        let mut found = self.find_next()?;
        Some(match found.own_fields {
            0 => Entry {
                id: found.id,
                len: self.block.fields as usize,
                names: Some(self.block.names()),
                data: found.data,
            },
            _ => {
                let len = take_number(&mut found.data) as usize;
                Entry { id: found.id, len, names: None, data: found.data }
            }
        })
    }
}

impl Block {
    /// A block for entries from this ID on, most of which have these fields; it has none yet.
    pub(super) fn new<'a>(base: StreamId, names: impl ExactSizeIterator<Item = Item<'a>>) -> Self {
        let (mut bytes, count) = (Vec::new(), names.len());
        let mut packed = Listpack::estimate(0, 1) + Listpack::cost(count as i64);
        for name in names {
            put_text(&mut bytes, name);
            packed += Listpack::cost(name);
        }
        let (fields, names_end) = (count as u32, bytes.len() as u32);
        Self { base, last: base, live: 0, ever: 0, packed, fields, names_end, bookmark: Bookmark::default(), bytes }
    }

    pub(super) fn base(&self) -> StreamId {
        self.base
    }

    pub(super) fn last(&self) -> StreamId {
        self.last
    }

    pub(super) fn live(&self) -> usize {
        self.live as usize
    }

    pub(super) fn ever(&self) -> usize {
        self.ever as usize
    }

    /// The bytes that the peers' listpack would take.
    pub(super) fn packed(&self) -> usize {
        self.packed + Listpack::cost(i64::from(self.live)) + Listpack::cost(i64::from(self.ever - self.live))
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub(super) fn memory(&self) -> usize {
        arc_size(size_of::<Self>()) + size_class(self.bytes.capacity())
    }

    fn names(&self) -> &[u8] {
        &self.bytes[..self.names_end as usize]
    }

    pub(super) fn fields(&self) -> impl ExactSizeIterator<Item = Item<'_>> {
        let mut names = self.names();
        (0..self.fields).map(move |_| take_text(&mut names))
    }

    /// What stands before the first entry: the ID before the base, so that the base follows it.
    fn before_first(&self) -> StreamId {
        StreamId { ms: self.base.ms, seq: self.base.seq.wrapping_sub(1) }
    }

    pub(super) fn entries(&self) -> Entries<'_> {
        Entries { block: self, at: self.names_end as usize, before: self.before_first() }
    }

    /// The entries from the first that is not below `id`.
    pub(super) fn entries_from(&self, id: StreamId) -> Entries<'_> {
        if id <= self.base {
            return self.entries();
        }
        let found = match self.bookmark.get(self.base) {
            Some((at, before)) if before < id => Entries { block: self, at, before }.skip_below(id),
            _ => self.entries().skip_below(id),
        };
        self.bookmark.set(self.base, found.at, found.before);
        found
    }

    /// Whether an entry with this ID can be told here; only IDs hundreds of millions of years apart cannot.
    pub(super) fn takes(&self, id: StreamId) -> bool {
        let before = if self.live == 0 { self.base } else { self.last };
        id.ms - before.ms < 1 << (u64::BITS - HEAD_BITS)
    }

    /// Whether these are the block's fields.
    pub(super) fn has_fields(&self, pairs: &[Pair<'_>]) -> bool {
        let mut names = self.names();
        pairs.len() == self.fields as usize && pairs.iter().all(|(name, _)| take_text(&mut names) == *name)
    }

    /// Appends an entry whose ID is above all others. `shares` is the result of [`Block::has_fields`].
    pub(super) fn push(&mut self, id: StreamId, pairs: &[Pair<'_>], shares: bool) {
        let before = if self.live == 0 { self.before_first() } else { self.last };
        put_head(&mut self.bytes, before, id, u64::from(!shares));
        // The length is known last. Its first byte is usually the only one.
        self.bytes.push(0);
        let (start, count) = (self.bytes.len(), pairs.len() as i64);
        let mut elements = PACKED_HEAD + count;
        if !shares {
            elements += count + 1;
            self.packed += Listpack::cost(count);
            put_number(&mut self.bytes, pairs.len() as u64);
        }
        for (name, value) in pairs {
            if !shares {
                put_text(&mut self.bytes, *name);
                self.packed += Listpack::cost(*name);
            }
            put_text(&mut self.bytes, *value);
            self.packed += Listpack::cost(*value);
        }
        let apart = |a: u64, b: u64| Listpack::cost(a.wrapping_sub(b).cast_signed());
        self.packed += Listpack::cost(0) + apart(id.ms, self.base.ms) + apart(id.seq, self.base.seq);
        self.packed += Listpack::cost(elements);
        let data = self.bytes.len() - start;
        self.bytes[start - 1] = data as u8;
        if data >= 0x80 {
            self.bytes[start - 1] |= 0x80;
            put_number(&mut self.bytes, data as u64 >> 7);
            self.bytes[start..].rotate_left(data);
        }
        (self.last, self.live, self.ever) = (id, self.live + 1, self.ever + 1);
    }

    /// Says that no entry will come any more.
    pub(super) fn seal(&mut self) {
        self.bytes.shrink_to_fit();
    }

    /// Counts entries that the block had before it was read from a file.
    pub(super) fn had(&mut self, deleted: usize) {
        self.ever = self.ever.saturating_add(u32::try_from(deleted).unwrap_or(u32::MAX));
    }

    /// Removes the entry with this ID.
    pub(super) fn remove(&mut self, id: StreamId) -> bool {
        let Some(found) = self.entries_from(id).find_next().filter(|found| found.id == id) else { return false };
        self.cut(Cut { start: found.start, before: found.before, end: found.end, last: id, count: 1 });
        true
    }

    /// Removes entries from the first on, `most` of them or those up to `id`, whichever ends first. Answers how many.
    pub(super) fn trim(&mut self, most: usize, id: StreamId) -> usize {
        let mut entries = self.entries();
        let before = entries.before;
        let mut cut = Cut { start: entries.at, before, end: entries.at, last: before, count: 0 };
        while (cut.count as usize) < most
            && let Some(found) = entries.find_next().filter(|found| found.id <= id)
        {
            cut = Cut { end: found.end, last: found.id, count: cut.count + 1, ..cut };
        }
        self.cut(cut);
        cut.count as usize
    }

    /// Cuts entries out; the next one is told from the one before them.
    fn cut(&mut self, cut: Cut) {
        self.live -= cut.count;
        self.bookmark = Bookmark::default();
        if cut.end == self.bytes.len() {
            self.bytes.truncate(cut.start);
            self.last = cut.before;
            return;
        }
        let mut behind = Entries { block: self, at: cut.end, before: cut.last };
        let Some(next) = behind.find_next() else { return };
        let (id, own_fields, length_at) = (next.id, next.own_fields, next.length_at);
        let mut head = Vec::new();
        put_head(&mut head, cut.before, id, own_fields);
        self.bytes.splice(cut.start..length_at, head);
    }
}

/// Entries that are to go.
#[derive(Clone, Copy)]
struct Cut {
    start: usize,
    /// The entry before them.
    before: StreamId,
    end: usize,
    /// The last of them.
    last: StreamId,
    count: u32,
}

impl Block {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.vec(&mut self.bytes);
    }
}

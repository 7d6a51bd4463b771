//! A string that is mostly zeros, stored without them.
//!
//! ```text
//!   string   │ chunk 0: 8 KB of zeros │ chunk 1: a few bits │ chunk 2: many bits │ chunk 3: zeros │ len
//!   stored                              1: [17, 4100, 9000]   2: its 8 KB
//! ```
//!
//! Invariants:
//! 1. The chunks are sorted, each has a set bit, and no bit is set at or after `len`.
//! 2. A chunk with more than [`MAX_OFFSETS`] bits stores its bytes, and one with at most half as many stores offsets. In between it
//!    keeps its form, so a bit that is toggled converts nothing.
//! 3. Each vector takes the size class of its length. So [`Sparse::of`] never takes more memory than writes that led to the same bytes.
//!
//! Finding a bit takes two binary searches. A change moves at most 4 KB of offsets, and a new chunk moves the list of chunks.
//! [`RawString`](crate::RawString) decides when a string has this form.
//!
//! This is a Roaring bitmap without runs. The `roaring` crate neither knows its size in O(1) nor exposes its allocations for
//! defragmentation, and its dense chunks have another bit order than strings.

use std::ops::{Range, RangeInclusive};

use resp::chain::Packed;
use structures::bits::Op;
use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::packed::size_class;
use structures::{bits, hyperloglog, lzf, number};

use crate::extension::Parts;

/// The bytes of the string that one chunk covers.
pub(crate) const CHUNK: usize = 8192;
const CHUNK_BITS: u64 = CHUNK as u64 * 8;

/// More offsets would save less than half of a chunk, and be slow to insert and to expand.
const MAX_OFFSETS: usize = 2048;

/// See [`Chunk::few_offsets`].
const FEW_OFFSETS: usize = 128;

/// The most bits of a chunk that is compressed from its offsets. That takes up to 6 bytes for a bit and finds no repeated pattern,
/// while LZF takes at least 93 bytes for any chunk.
const MAX_DIRECT_BITS: u32 = 16;

/// A shorter string would save too little for what it costs to load and to read. A longer one would make the list of chunks slow.
const LENGTHS: RangeInclusive<usize> = 4097..=1 << 30;

/// The most memory that a sparse string of `len` bytes may take. A smaller saving is not worth expanding it for each `GET`, as for a
/// binary file with a run of zeros.
pub(crate) fn max_memory(len: usize) -> usize {
    len - len / 4
}

/// A sparse string.
#[derive(Clone, Debug)]
pub struct Sparse {
    len: usize,
    chunks: Vec<Chunk>,
    /// The sum of [`Chunk::memory`].
    chunk_memory: usize,
}

#[derive(Clone, Debug)]
struct Chunk {
    number: u32,
    /// How many bits are set.
    count: u32,
    form: Form,
}

#[derive(Clone, Debug)]
enum Form {
    /// The positions of the set bits, ascending.
    Offsets(Vec<u16>),
    Bytes(Box<[u8; CHUNK]>),
}

impl Sparse {
    const HEADER: usize = arc_size(size_of::<Self>());

    /// `bytes` padded with zeros to `len`, if that takes at most `max_memory`. It reads about a tenth of an ordinary string.
    pub(crate) fn of(bytes: &[u8], len: usize, max_memory: usize) -> Option<Self> {
        if !LENGTHS.contains(&len) || bytes.starts_with(hyperloglog::MAGIC) {
            return None;
        }
        let (mut chunks, mut left) = (0, max_memory.checked_sub(Self::HEADER)?);
        for part in bytes.chunks(CHUNK) {
            let count = count_up_to(part, MAX_OFFSETS.min(left / size_of::<u16>()));
            left = left.checked_sub(count.map_or(CHUNK, memory_of::<u16>))?;
            chunks += usize::from(count != Some(0));
        }
        (memory_of::<Chunk>(chunks) <= left).then(|| {
            let mut sparse = Sparse { len, chunks: Vec::new(), chunk_memory: 0 };
            sparse.write(0, bytes);
            sparse
        })
    }

    /// Whether it may keep this form. A HyperLogLog may not, because its commands borrow its bytes.
    pub(crate) fn is_worthwhile(&self) -> bool {
        let mut head = [0; hyperloglog::MAGIC.len()];
        if let Some(chunk @ Chunk { number: 0, .. }) = self.chunks.first() {
            chunk.read(0, &mut head);
        }
        LENGTHS.contains(&self.len) && self.memory() <= max_memory(self.len) && head != *hyperloglog::MAGIC
    }

    /// The length of the string.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The bytes allocated. O(1).
    pub fn memory(&self) -> usize {
        Self::HEADER + memory_of::<Chunk>(self.chunks.len()) + self.chunk_memory
    }

    /// How many chunks it stores.
    pub(crate) fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    /// The start of the first stored chunk that ends after byte `at`.
    pub(crate) fn next_chunk(&self, at: usize) -> Option<usize> {
        self.chunks_in(at..self.len).next().map(Chunk::start)
    }

    /// The bytes in a range within the string.
    pub(crate) fn part(&self, range: Range<usize>) -> Vec<u8> {
        let mut bytes = vec![0; range.len()];
        self.read(range.start, &mut bytes);
        bytes
    }

    /// Copies the bytes from `at` on to `out`, which is all zeros.
    pub(crate) fn read(&self, at: usize, out: &mut [u8]) {
        let end = at + out.len();
        for chunk in self.chunks_in(at..end) {
            let (from, to) = (at.max(chunk.start()), end.min(chunk.start() + CHUNK));
            chunk.read(from - chunk.start(), &mut out[from - at..to - at]);
        }
    }

    /// The number of set bits from `first` to `last`, both included.
    pub(crate) fn count(&self, first: u64, last: u64) -> u64 {
        self.chunks_with_bits(first, last).map(|(chunk, bits)| chunk.count(bits) as u64).sum()
    }

    /// The first bit that is `on` from `first` to `last`, both included and within the string.
    pub(crate) fn position(&self, on: bool, first: u64, last: u64) -> Option<u64> {
        let mut next = first;
        for (chunk, bits) in self.chunks_with_bits(first, last) {
            let start = u64::from(chunk.number) * CHUNK_BITS;
            if !on && next < start {
                break;
            }
            if let Some(offset) = chunk.position(on, bits) {
                return Some(start + offset as u64);
            }
            next = start + CHUNK_BITS;
        }
        (!on && next <= last).then_some(next)
    }

    /// Writes `bytes` at `at`, and pads the string if it is too short.
    pub(crate) fn write(&mut self, mut at: usize, bytes: &[u8]) {
        self.len = self.len.max(at + bytes.len());
        let (head, rest) = bytes.split_at(bytes.len().min(CHUNK - at % CHUNK));
        for part in [head].into_iter().chain(rest.chunks(CHUNK)) {
            self.write_chunk((at / CHUNK) as u32, at % CHUNK, part);
            at += part.len();
        }
    }

    fn write_chunk(&mut self, number: u32, at: usize, bytes: &[u8]) {
        let count = bits::count(bytes) as usize;
        let index = match self.chunks.binary_search_by_key(&number, |chunk| chunk.number) {
            Ok(index) => index,
            Err(_) if count == 0 => return,
            Err(index) => {
                grow(&mut self.chunks, 1);
                self.chunks.insert(index, Chunk { number, count: 0, form: Form::Offsets(Vec::new()) });
                index
            }
        };
        let chunk = &mut self.chunks[index];
        self.chunk_memory -= chunk.memory();
        chunk.write(at, bytes, count);
        self.chunk_memory += chunk.memory();
        if chunk.count == 0 {
            self.chunks.remove(index);
            shrink(&mut self.chunks);
        }
    }

    /// Truncates the string, or pads it with zeros.
    pub(crate) fn resize(&mut self, len: usize) {
        if len < self.len {
            let kept = self.chunks.partition_point(|chunk| chunk.start() < len);
            self.chunk_memory -= self.chunks.drain(kept..).map(|chunk| chunk.memory()).sum::<usize>();
            shrink(&mut self.chunks);
            self.write(len, &[0; CHUNK][len % CHUNK..]);
        }
        self.len = len;
    }

    /// The string in parts of `part_len` bytes, which are expanded one at a time.
    pub fn parts(&self, part_len: usize) -> impl Parts {
        Expansion { string: self, part_len, at: 0, part: Vec::new() }
    }

    /// Appends the LZF form of a range. It is not expanded for that if its chunks have few bits.
    fn compress(&self, range: Range<usize>, out: &mut Vec<u8>) {
        if self.chunks_in(range.clone()).any(|chunk| chunk.count > MAX_DIRECT_BITS) {
            return lzf::compress_part(out, &self.part(range));
        }
        // The last byte that may have set bits, and its position. It is written when the zeros after it are known.
        let (mut byte, mut at) = (0, range.start);
        let mut skip_to = |next: usize, bits: u8| {
            if next > at {
                lzf::compress_padded(out, std::mem::take(&mut byte), next - at - 1);
            }
            (byte, at) = (byte | bits, next);
        };
        for chunk in self.chunks_in(range.clone()) {
            for offset in chunk.few_offsets().unwrap_or_default() {
                let next = chunk.start() + usize::from(offset / 8);
                if range.contains(&next) {
                    skip_to(next, 0x80 >> (offset % 8));
                }
            }
        }
        skip_to(range.end, 0);
    }

    /// The result of a `BITOP` other than `NOT`, with `len` bytes. `None` stands for an absent key.
    pub(crate) fn combine(op: Op, sources: &[Option<&Sparse>], len: usize) -> Sparse {
        let mut rests = Vec::from_iter(sources.iter().map(|source| source.map_or(&[][..], |it| &it.chunks)));
        let (mut result, mut chunks, mut marks) = (Sparse { len, chunks: Vec::new(), chunk_memory: 0 }, vec![], vec![]);
        while let Some(number) = rests.iter().filter_map(|rest| Some(rest.first()?.number)).min() {
            chunks.clear();
            chunks.extend(
                rests
                    .iter_mut()
                    .map(|rest| rest.first().filter(|it| it.number == number).and_then(|_| rest.split_off_first())),
            );
            if chunks.iter().flatten().any(|chunk: &&Chunk| chunk.few_offsets().is_none()) {
                let range = number as usize * CHUNK..len.min((number as usize + 1) * CHUNK);
                let part = |source: &Option<&Sparse>| source.map(|it| it.part(range.clone())).unwrap_or_default();
                let parts = Vec::from_iter(sources.iter().map(part));
                result.write(range.start, &bits::combine(op, &Vec::from_iter(parts.iter().map(Vec::as_slice))));
                continue;
            }
            // Each set bit of each source, with a low bit that is clear for the first source.
            marks.clear();
            for (source, chunk) in chunks.iter().enumerate() {
                let offsets = chunk.and_then(Chunk::few_offsets).unwrap_or_default();
                marks.extend(offsets.iter().map(|offset| u32::from(*offset) << 1 | u32::from(source > 0)));
            }
            // This sort merges the runs.
            marks.sort();
            let set =
                marks.chunk_by(|a, b| a >> 1 == b >> 1).filter(|it| op.sets(it[0] & 1 == 0, it.len(), sources.len()));
            result.push(number, set.map(|same| (same[0] >> 1) as u16).collect());
        }
        result
    }

    /// Appends a chunk with these offsets, if there are any.
    fn push(&mut self, number: u32, mut offsets: Vec<u16>) {
        if !offsets.is_empty() {
            shrink(&mut offsets);
            let mut chunk = Chunk { number, count: offsets.len() as u32, form: Form::Offsets(offsets) };
            // This converts a chunk that has too many offsets.
            chunk.write(0, &[], 0);
            self.chunk_memory += chunk.memory();
            grow(&mut self.chunks, 1);
            self.chunks.push(chunk);
        }
    }

    /// The commands that create it under an absent key, on any server, without sending its empty chunks.
    pub fn commands(&self, key: &[u8]) -> impl Iterator<Item = Vec<Vec<u8>>> {
        let last_bit = number::unsigned(self.len as u64 * 8 - 1);
        let create = [&b"BITFIELD"[..], key, b"SET", b"u1", &last_bit, b"0"].map(<[u8]>::to_vec).into();
        let writes = self.chunks.iter().map(move |chunk| {
            let (start, used) = (chunk.start(), chunk.used());
            let range = start + used.start..self.len.min(start + used.end);
            vec![b"SETRANGE".to_vec(), key.to_vec(), number::unsigned(range.start as u64).to_vec(), self.part(range)]
        });
        std::iter::once(create).chain(writes)
    }

    /// Presents its allocations for defragmentation.
    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.once(|defrag| defrag.vec(&mut self.chunks));
        defrag.each(self.chunks.len(), |defrag, index| match &mut self.chunks[index].form {
            Form::Offsets(offsets) => defrag.vec(offsets),
            Form::Bytes(bytes) => defrag.boxed(bytes),
        });
    }

    /// The stored chunks that overlap a range of bytes.
    fn chunks_in(&self, range: Range<usize>) -> impl Iterator<Item = &Chunk> {
        let first = self.chunks.partition_point(|chunk| chunk.start() + CHUNK <= range.start);
        self.chunks[first..].iter().take_while(move |chunk| chunk.start() < range.end)
    }

    /// The same for the bits from `first` to `last`, each with its offsets in that range.
    fn chunks_with_bits(&self, first: u64, last: u64) -> impl Iterator<Item = (&Chunk, Range<usize>)> {
        self.chunks_in((first / 8) as usize..(last / 8) as usize + 1).map(move |chunk| {
            let start = u64::from(chunk.number) * CHUNK_BITS;
            (chunk, first.saturating_sub(start) as usize..(last + 1 - start).min(CHUNK_BITS) as usize)
        })
    }
}

impl Packed for Sparse {
    fn unpacked_len(&self) -> usize {
        self.len
    }

    fn packed_len(&self) -> usize {
        self.memory()
    }

    fn unpack(&self, range: Range<usize>, out: &mut Vec<u8>) {
        let start = out.len();
        out.resize(start + range.len(), 0);
        self.read(range.start, &mut out[start..]);
    }
}

/// See [`Sparse::parts`].
struct Expansion<'a> {
    string: &'a Sparse,
    part_len: usize,
    at: usize,
    part: Vec<u8>,
}

impl Parts for Expansion<'_> {
    fn next_part(&mut self) -> Option<&[u8]> {
        let range = self.at..self.string.len.min(self.at + self.part_len);
        self.at = range.end;
        self.part.clear();
        self.string.unpack(range, &mut self.part);
        (!self.part.is_empty()).then_some(&self.part)
    }

    fn compress_next(&mut self, out: &mut Vec<u8>) -> Option<usize> {
        let range = self.at..self.string.len.min(self.at + self.part_len);
        self.at = range.end;
        self.string.compress(range.clone(), out);
        (!range.is_empty()).then(|| range.len())
    }

    fn rewind(&mut self) {
        self.at = 0;
    }
}

/// Positions count from the start of the chunk.
impl Chunk {
    /// The position of its first byte in the string.
    fn start(&self) -> usize {
        self.number as usize * CHUNK
    }

    fn memory(&self) -> usize {
        match &self.form {
            Form::Offsets(offsets) => memory_of::<u16>(offsets.len()),
            Form::Bytes(_) => CHUNK,
        }
    }

    /// Its offsets, if going through them costs less than expanding the chunk.
    fn few_offsets(&self) -> Option<&[u16]> {
        match &self.form {
            Form::Offsets(offsets) if offsets.len() <= FEW_OFFSETS => Some(offsets),
            _ => None,
        }
    }

    /// A range of bytes that has all set bits.
    fn used(&self) -> Range<usize> {
        match &self.form {
            Form::Offsets(offsets) => usize::from(offsets[0] / 8)..usize::from(offsets[offsets.len() - 1] / 8) + 1,
            Form::Bytes(_) => 0..CHUNK,
        }
    }

    /// `bits` is not empty.
    fn count(&self, bits: Range<usize>) -> usize {
        match &self.form {
            _ if bits.len() == CHUNK * 8 => self.count as usize,
            Form::Offsets(offsets) => indexes(offsets, bits).len(),
            Form::Bytes(bytes) => bits::count_range(&**bytes, bits.start as u64, bits.end as u64 - 1) as usize,
        }
    }

    /// `bits` is not empty.
    fn position(&self, on: bool, bits: Range<usize>) -> Option<usize> {
        match &self.form {
            Form::Offsets(offsets) => {
                let mut set = offsets[indexes(offsets, bits.clone())].iter().map(|offset| usize::from(*offset));
                if on { set.next() } else { bits.into_iter().find(|bit| set.next() != Some(*bit)) }
            }
            Form::Bytes(bytes) => {
                bits::position(&**bytes, on, bits.start as u64, bits.end as u64 - 1).map(|bit| bit as usize)
            }
        }
    }

    /// `out` is all zeros.
    fn read(&self, at: usize, out: &mut [u8]) {
        match &self.form {
            Form::Offsets(offsets) => {
                for offset in &offsets[indexes(offsets, at * 8..(at + out.len()) * 8)] {
                    out[usize::from(offset / 8) - at] |= 0x80 >> (offset % 8);
                }
            }
            Form::Bytes(bytes) => out.copy_from_slice(&bytes[at..at + out.len()]),
        }
    }

    /// `new` has `new_count` set bits.
    fn write(&mut self, at: usize, new: &[u8], new_count: usize) {
        let (bits, former_count) = (at * 8..(at + new.len()) * 8, self.count as usize);
        match &mut self.form {
            Form::Offsets(offsets) => {
                let old = indexes(offsets, bits);
                let count = former_count - old.len() + new_count;
                if count > MAX_OFFSETS {
                    let mut bytes = Box::new([0; CHUNK]);
                    self.read(0, &mut *bytes);
                    self.form = Form::Bytes(bytes);
                    return self.write(at, new, new_count);
                }
                self.count = count as u32;
                grow(offsets, count.saturating_sub(former_count));
                offsets.resize(count.max(former_count), 0);
                offsets.copy_within(old.end..former_count, old.start + new_count);
                offsets.truncate(count);
                shrink(offsets);
                list_offsets(new, at, &mut offsets[old.start..]);
            }
            Form::Bytes(bytes) => {
                let old = &mut bytes[at..at + new.len()];
                let count = former_count - bits::count(old) as usize + new_count;
                self.count = count as u32;
                old.copy_from_slice(new);
                if count <= MAX_OFFSETS / 2 {
                    let mut offsets = vec![0; count];
                    list_offsets(&**bytes, 0, &mut offsets);
                    self.form = Form::Offsets(offsets);
                }
            }
        }
    }
}

/// The indexes of the offsets that lie in a range of bits.
fn indexes(offsets: &[u16], bits: Range<usize>) -> Range<usize> {
    let start = if bits.start == 0 { 0 } else { offsets.partition_point(|offset| usize::from(*offset) < bits.start) };
    let candidates = &offsets[start..offsets.len().min(start + bits.len())];
    start..start + candidates.partition_point(|offset| usize::from(*offset) < bits.end)
}

/// Writes the offsets of the set bits of `bytes`, which begin at byte `at` of their chunk, to the start of `out`.
fn list_offsets(bytes: &[u8], at: usize, out: &mut [u16]) {
    let (words, rest) = bytes.as_chunks::<8>();
    let last = std::array::from_fn(|index| rest.get(index).copied().unwrap_or(0));
    let mut len = 0;
    for (index, word) in words.iter().chain([&last]).enumerate() {
        let mut word = u64::from_be_bytes(*word);
        while word != 0 {
            let bit = word.leading_zeros() as usize;
            out[len] = ((at + 8 * index) * 8 + bit) as u16;
            (word, len) = (word ^ (1 << (63 - bit)), len + 1);
        }
    }
}

/// The number of set bits, unless it exceeds `limit`.
fn count_up_to(bytes: &[u8], limit: usize) -> Option<usize> {
    // Text and random data have more than three set bits in a byte, so one step is enough for them.
    let mut steps = bytes.chunks((limit / 3).max(64));
    steps.try_fold(0, |count, step| Some(count + bits::count(step) as usize).filter(|count| *count <= limit))
}

/// The allocation of a vector with `len` items.
fn memory_of<T>(len: usize) -> usize {
    if len == 0 { 0 } else { size_class(len * size_of::<T>()) }
}

/// Makes room for `more` items, and for no more than their size class holds.
fn grow<T>(items: &mut Vec<T>, more: usize) {
    if items.len() + more > items.capacity() {
        items.reserve_exact(memory_of::<T>(items.len() + more) / size_of::<T>() - items.len());
    }
}

/// Moves the items to a smaller size class, if they fit one.
fn shrink<T>(items: &mut Vec<T>) {
    items.shrink_to(memory_of::<T>(items.len()) / size_of::<T>());
}

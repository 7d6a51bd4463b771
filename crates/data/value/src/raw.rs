//! A string beside its entry: long, or changed in place.
//!
//! ```text
//!   SET, a file      ─► shared ──► replies, the journal, snapshots and COPY refer to the same bytes
//!                         │
//!   APPEND, SETRANGE ─────┴─ the first change copies it ─► own: grows in place
//! ```
//!
//! Long strings are mostly written whole and read often, so their bytes are reference-counted: a GET sends them from where
//! they lie. Those that are changed in place belong to one owner, and are copied into replies.
//!
//! A string may also be [compressed](crate::compression). [`RawString::string`] hides that, and the first change decompresses it.
//!
//! A string that is mostly zeros may be [`Sparse`]. It becomes so if it is loaded and that saves a quarter, or if
//! [padding](RawString::pad) takes it past a power of two and that halves it. It becomes plain when it no longer saves a quarter.
//! So it changes its form at most twice while its length doubles.
//!
//! While a string [records](Record), [`RawString::save`] copies the pages that a change is about to overwrite, each one once.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use structures::buffer::Buffer;
use structures::defrag::Defrag;
use structures::hash::Map;
use structures::packed::size_class;
use structures::sealed;
use structures::undo::{Meter, Record};

use crate::compression::Compressed;
use crate::sparse::max_memory;
use crate::{Sparse, StringRef};

/// A string from this length on is shared when it is made.
pub const SHARED_MIN: usize = 16 * 1024;

/// What a shared string takes beside its bytes.
const HANDLE: usize = 80;

/// What a request's buffer usually has beside its long argument: the command, the key and room for options.
const REST_OF_REQUEST: usize = 320;

/// The undo log saves bytes in pages of this size.
const PAGE: usize = 256;

/// Expanding and encoding this many bytes of a sparse string takes about as long as one element of a collection.
const BYTES_PER_EFFORT: usize = 512;

/// See the head of this file.
#[derive(Debug)]
pub struct RawString(Storage);

#[derive(Debug)]
enum Storage {
    Own(Buffer),
    /// An own buffer that a snapshot may be reading. A change copies it only while one does.
    Lent(Arc<Buffer>),
    Shared(Box<Shared>),
    Recording(Box<Recording>),
    /// Replies refer to it until they are sent.
    Compressed(Arc<Compressed>),
    /// Replies, snapshots and copies may refer to it. A change copies it only while one does.
    Sparse(Arc<Sparse>),
}

#[derive(Clone, Debug)]
struct Shared {
    bytes: Bytes,
    /// The size of the allocation that the bytes lie in.
    allocated: usize,
}

/// A string with its undo log.
#[derive(Debug)]
struct Recording {
    string: RawString,
    /// The length when the log started.
    len: usize,
    was_sparse: bool,
    /// The former bytes, by the number of their page.
    pages: Map<usize, Box<[u8]>>,
    meter: Meter,
}

impl Recording {
    /// Out of line, so that [`RawString::string`] is not recursive and can be inlined.
    #[inline(never)]
    fn string(&self) -> StringRef<'_> {
        self.string.string()
    }
}

impl Clone for RawString {
    fn clone(&self) -> Self {
        match &self.0 {
            Storage::Own(buffer) => Self(Storage::Own(buffer.clone())),
            Storage::Lent(buffer) => Self(Storage::Lent(buffer.clone())),
            Storage::Shared(bytes) => Self(Storage::Shared(bytes.clone())),
            Storage::Recording(log) => log.string.clone(),
            Storage::Compressed(string) => Self::from(string.duplicate()),
            Storage::Sparse(string) => Self(Storage::Sparse(string.clone())),
        }
    }
}

impl Record for RawString {
    fn record(&mut self, meter: &Meter) {
        if !self.is_recording() {
            let (len, was_sparse, string) = (self.len(), self.sparse().is_some(), std::mem::take(self));
            let log = Recording { string, len, was_sparse, pages: Map::default(), meter: meter.clone() };
            self.0 = Storage::Recording(Box::new(log));
        }
    }

    fn is_recording(&self) -> bool {
        matches!(self.0, Storage::Recording(_))
    }

    fn rollback(&mut self) {
        if let Storage::Recording(log) = &mut self.0 {
            let Recording { string, len, was_sparse, pages, .. } = &mut **log;
            if string.len() != *len {
                let has_doubled = string.len() / 2 > *len;
                string.resize(*len);
                if has_doubled && string.sparse().is_none() {
                    string.own().shrink_to_fit();
                }
            }
            pages.iter().for_each(|(page, bytes)| string.write_at(page * PAGE, bytes));
            if *was_sparse {
                string.try_sparse();
            }
        }
        self.commit();
    }

    fn commit(&mut self) {
        if let Storage::Recording(log) = &mut self.0 {
            *self = std::mem::take(&mut log.string);
        }
    }
}

impl RawString {
    /// An empty string.
    pub fn new() -> Self {
        Self(Storage::Own(Buffer::new()))
    }

    /// An empty string with room for `capacity` bytes.
    pub fn with_capacity(capacity: usize) -> Self {
        Self(Storage::Own(Buffer::with_capacity(capacity)))
    }

    /// A copy of `bytes`, without spare.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        if bytes.len() < SHARED_MIN {
            Self(Storage::Own(Buffer::from_bytes(bytes)))
        } else {
            Self::shared_with(sealed::share(bytes.to_vec()), 0)
        }
    }

    /// The same of bytes that nobody needs any more: long ones stay where they are.
    pub fn from_vec(bytes: Vec<u8>) -> Self {
        if bytes.len() < SHARED_MIN {
            Self::from_bytes(&bytes)
        } else {
            Self::shared_with(sealed::share(bytes.into_boxed_slice()), 0)
        }
    }

    /// A sparse copy of `bytes`, if that saves a quarter. A load tries this, because files do not say which strings were sparse.
    pub fn sparse_from(bytes: &[u8]) -> Option<Self> {
        Sparse::of(bytes, bytes.len(), max_memory(bytes.len())).map(|string| Self(Storage::Sparse(Arc::new(string))))
    }

    /// A string that stays in the buffer of its request.
    pub fn from_shared(bytes: Bytes) -> Self {
        Self::shared_with(bytes, REST_OF_REQUEST)
    }

    fn shared_with(bytes: Bytes, overhead: usize) -> Self {
        Self(Storage::Shared(Box::new(Shared { allocated: size_class(bytes.len() + overhead), bytes })))
    }

    /// The bytes as something to refer to, if they are shared.
    #[inline]
    pub fn shared(&self) -> Option<&Bytes> {
        match &self.0 {
            Storage::Own(_) | Storage::Lent(_) | Storage::Compressed(_) | Storage::Sparse(_) => None,
            Storage::Shared(shared) => Some(&shared.bytes),
            Storage::Recording(log) => log.string.shared(),
        }
    }

    /// Saves these parts in the undo log, if there is one. They must cover all existing bytes that the next change overwrites.
    #[inline]
    pub fn save(&mut self, parts: impl IntoIterator<Item = Range<usize>>) {
        let Storage::Recording(log) = &mut self.0 else { return };
        let Recording { string, len, pages, meter, .. } = &mut **log;
        for part in parts.into_iter().filter(|part| part.start < part.end.min(*len)) {
            for page in part.start / PAGE..part.end.min(*len).div_ceil(PAGE) {
                pages.entry(page).or_insert_with(|| {
                    meter.add(PAGE + size_of::<(usize, Box<[u8]>)>());
                    let range = page * PAGE..(page * PAGE + PAGE).min(*len);
                    match string.sparse() {
                        Some(sparse) => sparse.part(range).into(),
                        None => string.own().as_bytes()[range].into(),
                    }
                });
            }
        }
    }

    /// Appends a part of a string that is being loaded or computed. A string that is mostly zeros becomes sparse on the way.
    pub fn add_part(&mut self, part: &[u8]) {
        let former_len = self.len();
        self.extend(part);
        self.reconsider(former_len, self.len());
    }

    /// The last part has been added. The string becomes sparse if that is worthwhile, and a long one can be shared from now on.
    pub fn finish(&mut self) {
        self.try_sparse();
        if let Storage::Own(buffer) = &mut self.0
            && buffer.len() >= SHARED_MIN
        {
            buffer.shrink_to_fit();
            let overhead = buffer.memory() - buffer.len();
            *self = Self::shared_with(sealed::share(std::mem::take(buffer)), overhead);
        }
    }

    /// Lets clones share the bytes.
    pub(crate) fn lend(&mut self) {
        match &mut self.0 {
            Storage::Own(buffer) => self.0 = Storage::Lent(Arc::new(std::mem::take(buffer))),
            Storage::Recording(log) => log.string.lend(),
            Storage::Lent(_) | Storage::Shared(_) | Storage::Compressed(_) | Storage::Sparse(_) => {}
        }
    }

    /// The bytes, which nobody else refers to.
    fn own(&mut self) -> &mut Buffer {
        if let Storage::Shared(_) | Storage::Compressed(_) | Storage::Sparse(_) = &self.0 {
            self.copy_bytes();
        }
        match &mut self.0 {
            Storage::Own(buffer) => buffer,
            Storage::Lent(buffer) => Arc::make_mut(buffer),
            Storage::Shared(_) | Storage::Compressed(_) | Storage::Sparse(_) => unreachable!("it has just been copied"),
            Storage::Recording(log) => log.string.own(),
        }
    }

    #[cold]
    fn copy_bytes(&mut self) {
        let buffer = match self.sparse() {
            Some(sparse) => {
                let mut buffer = Buffer::new();
                buffer.resize(sparse.len());
                sparse.read(0, buffer.as_bytes_mut());
                buffer
            }
            None => Buffer::from_bytes(&self.bytes()),
        };
        self.0 = Storage::Own(buffer);
    }

    /// The string without its undo log.
    #[inline]
    fn inner(&mut self) -> &mut Self {
        match self {
            Self(Storage::Recording(log)) => &mut log.string,
            _ => self,
        }
    }

    /// Its chunks, if it is sparse.
    #[inline]
    pub fn sparse(&self) -> Option<&Sparse> {
        let storage = if let Storage::Recording(log) = &self.0 { &log.string.0 } else { &self.0 };
        if let Storage::Sparse(string) = storage { Some(string) } else { None }
    }

    /// Makes it sparse, if that saves a quarter. O(length).
    pub fn try_sparse(&mut self) {
        self.make_sparse(self.len(), max_memory(self.len()));
    }

    /// Makes it a sparse string of `len` bytes, if that takes at most `max_memory`.
    #[inline(never)]
    fn make_sparse(&mut self, len: usize, max_memory: usize) {
        if self.sparse().is_none()
            && let Some(string) = Sparse::of(&self.bytes(), len, max_memory)
        {
            self.inner().0 = Storage::Sparse(Arc::new(string));
        }
    }

    /// Tries the sparse form when the length passes a power of two, which costs O(1) for each byte of growth.
    #[inline]
    fn reconsider(&mut self, former_len: usize, len: usize) {
        if former_len.next_power_of_two() < len {
            self.make_sparse(len, len / 2);
        }
    }

    /// Changes a sparse string, and makes it plain if that is better afterwards.
    #[inline(never)]
    fn change_sparse(&mut self, change: impl FnOnce(&mut Sparse)) {
        let inner = self.inner();
        if let Storage::Sparse(string) = &mut inner.0 {
            change(Arc::make_mut(string));
            if !string.is_worthwhile() {
                inner.copy_bytes();
            }
        }
    }

    /// Whether it is compressed.
    #[inline]
    pub fn is_compressed(&self) -> bool {
        matches!(self.string(), StringRef::Compressed(_))
    }

    /// Brings the beginning towards the cache, if it is to be copied from there. A hint: nothing is read.
    #[inline]
    pub fn prefetch(&self) {
        if let Storage::Own(buffer) = &self.0 {
            buffer.prefetch();
        }
    }

    /// The count of bytes.
    pub fn len(&self) -> usize {
        self.string().len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes allocated.
    pub fn memory(&self) -> usize {
        match &self.0 {
            Storage::Own(buffer) => buffer.memory(),
            Storage::Lent(buffer) => buffer.memory(),
            Storage::Shared(shared) => HANDLE + shared.allocated,
            Storage::Recording(log) => log.string.memory(),
            Storage::Compressed(string) => string.memory(),
            Storage::Sparse(string) => string.memory(),
        }
    }

    /// See [`Value::free_effort`](crate::Value::free_effort).
    pub(crate) fn free_effort(&self) -> usize {
        1 + self.sparse().map_or(0, Sparse::chunk_count)
    }

    /// See [`Value::write_effort`](crate::Value::write_effort). The memory of a sparse string says nothing about it.
    pub(crate) fn write_effort(&self) -> usize {
        self.sparse().map_or(1, |string| string.len() / BYTES_PER_EFFORT)
    }

    /// The string, for reading.
    #[inline]
    pub fn string(&self) -> StringRef<'_> {
        match &self.0 {
            Storage::Own(buffer) => StringRef::Bytes(buffer.as_bytes()),
            Storage::Lent(buffer) => StringRef::Bytes(buffer.as_bytes()),
            Storage::Shared(shared) => StringRef::Bytes(&shared.bytes),
            Storage::Recording(log) => log.string(),
            Storage::Compressed(string) => StringRef::Compressed(string),
            Storage::Sparse(string) => StringRef::Sparse(string),
        }
    }

    /// The bytes.
    #[inline]
    pub fn bytes(&self) -> Cow<'_, [u8]> {
        self.string().bytes()
    }

    /// Makes room for `more` bytes, and for some of those to come.
    pub fn reserve(&mut self, more: usize) {
        if self.sparse().is_none() {
            self.own().reserve(more);
        }
    }

    /// The bytes, to be changed. This expands a sparse string.
    pub fn as_bytes_mut(&mut self) -> &mut [u8] {
        self.own().as_bytes_mut()
    }

    /// Lets `f` change at most 16 existing bytes.
    #[inline]
    pub fn edit<R>(&mut self, range: Range<usize>, f: impl FnOnce(&mut [u8]) -> R) -> R {
        let Some(sparse) = self.sparse() else { return f(&mut self.as_bytes_mut()[range]) };
        let mut old = [0; 16];
        sparse.read(range.start, &mut old[..range.len()]);
        let mut new = old;
        let result = f(&mut new[..range.len()]);
        if new != old {
            self.write_at(range.start, &new[..range.len()]);
        }
        result
    }

    /// Appends `bytes`. O(bytes) amortised.
    pub fn extend(&mut self, bytes: &[u8]) {
        match self.sparse() {
            Some(_) => self.change_sparse(|string| string.write(string.len(), bytes)),
            None => self.own().extend(bytes),
        }
    }

    /// Gives the string another length: new bytes are zero.
    pub fn resize(&mut self, len: usize) {
        match self.sparse() {
            Some(_) => self.change_sparse(|string| string.resize(len)),
            None => self.own().resize(len),
        }
    }

    /// Pads a bitmap with zeros, if it is shorter than `len`. It may become sparse.
    pub fn pad(&mut self, len: usize) {
        if self.len() < len {
            self.reconsider(self.len(), len);
            self.resize(len);
        }
    }

    /// Writes `bytes` at `at`, the string grown with zeros if it is too short.
    pub fn write_at(&mut self, at: usize, bytes: &[u8]) {
        match self.sparse() {
            Some(_) => self.change_sparse(|string| string.write(at, bytes)),
            None => self.own().write_at(at, bytes),
        }
    }
}

impl From<Compressed> for RawString {
    fn from(string: Compressed) -> Self {
        Self(Storage::Compressed(string.store()))
    }
}

impl From<Sparse> for RawString {
    /// It is plain if that is better.
    fn from(string: Sparse) -> Self {
        let mut string = Self(Storage::Sparse(Arc::new(string)));
        string.change_sparse(|_| ());
        string.finish();
        string
    }
}

impl Default for RawString {
    fn default() -> Self {
        Self::new()
    }
}

impl PartialEq for RawString {
    fn eq(&self, other: &Self) -> bool {
        self.string() == other.string()
    }
}

impl Eq for RawString {}

impl RawString {
    /// Presents its allocations for defragmentation.
    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        match &mut self.0 {
            Storage::Own(buffer) => buffer.defrag(defrag),
            // Only the handle: the bytes have pages of their own, which a socket may still be reading.
            Storage::Shared(handle) => defrag.boxed(handle),
            Storage::Compressed(string) => {
                if let Some(string) = defrag.arc(string) {
                    string.defrag(defrag);
                }
            }
            Storage::Sparse(string) => {
                if let Some(string) = defrag.arc(string) {
                    string.defrag(defrag);
                }
            }
            Storage::Lent(_) | Storage::Recording(_) => {}
        }
    }
}

#[cfg(test)]
mod sparse_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_seen_by_nobody_who_has_the_string_already() {
        let before = vec![b'a'; SHARED_MIN];
        let changes: [fn(&mut RawString); 4] = [
            |string| string.extend(b"b"),
            |string| string.as_bytes_mut()[0] = b'b',
            |string| string.write_at(5, b"b"),
            |string| string.resize(7),
        ];
        for change in changes {
            let mut string = RawString::from_bytes(&before);
            let (sent, copy) = (string.shared().expect("it is long").clone(), string.clone());
            assert_eq!(copy.bytes().as_ptr(), sent.as_ptr());
            change(&mut string);
            assert!(string.shared().is_none() && string.bytes() != before);
            assert!(sent == before && copy.bytes() == before);
        }
    }

    #[test]
    fn a_long_result_is_not_copied() {
        let result = vec![b'a'; SHARED_MIN];
        let place = result.as_ptr();
        assert_eq!(RawString::from_vec(result).shared().map(|bytes| bytes.as_ptr()), Some(place));
    }

    #[test]
    fn what_was_read_piece_by_piece_is_shared_in_the_end() {
        let mut string = RawString::with_capacity(10);
        (0..SHARED_MIN).for_each(|_| string.extend(b"x"));
        string.finish();
        assert!(string.shared().is_some_and(|bytes| bytes.len() == SHARED_MIN));
        let mut short = RawString::from_bytes(b"short");
        short.finish();
        assert!(short.shared().is_none());
    }
}

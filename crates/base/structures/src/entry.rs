//! An entry of the keyspace: key, expiry and a small value in one allocation.
//!
//! ```text
//!  ┌───────┬──────┬──────────────────────────────┬─────────┬──────────────────────────────┐
//!  │ flags │ mark │ plain:  len (1,2,9) │ bytes  │ expiry  │ integer: 4 or 8 bytes        │
//!  │  1    │  1   │ packed: template (2) │ ID    │ 0, 6, 8 │ bytes:   len (1,2,9) │ bytes │
//!  └───────┴──────┴──────────────────────────────┴─────────┤ ID:      its binary form     │
//!                   the key                                │ value:   pad to 8    │ V     │
//!                                                          └──────────────────────────────┘
//!  flags, from the low bit:  kind (2 bits) │ raw or wide │ expiry (2 bits: none, 6 bytes, 8 bytes) │ packed │ tags (2 bits)
//! ```
//!
//! 1. The key stands at the same place whatever follows. It is [packed](crate::templates) only if that makes the allocation smaller,
//!    and then stays packed. Its hash is that of its text, so both forms share a table.
//! 2. An allocation has exactly the size class (in steps of jemalloc) of what it holds. So its size need not be stored, and a
//!    value may be overwritten in place as long as the class stays the same; at most a fifth is unused.
//! 3. Lengths below 128 take one byte, below 16384 two, others nine.
//! 4. The expiry is in milliseconds of Unix time; 6 bytes hold ±4400 years, the 8 byte form is for anything further.
//! 5. `mark` is a byte for the caller; `raw` is the answer to OBJECT ENCODING for a string that was changed in place.
//! 6. The tags are the caller's notes about the payload. Setting another payload clears them.
//!
//! A key of 8 bytes with a string of 16 takes 32 bytes, with one of 100 bytes 112. Redis keeps an object header of 16 bytes
//! beside the embedded key or value, and since 8.2 and Valkey 9 also embeds both; big strings and all collections are a `V`
//! here, chosen by the caller.

mod key;
mod payload;
#[cfg(test)]
mod tests;

pub use payload::{Content, Payload, PayloadMut};

use crate::codec::{Id, IdRef, id};
use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::item::ItemText;
use crate::packed::{read_length, size_class, slice, write_bytes};
use crate::record::Arrival;
use crate::table::{Found, FoundMut, Thin};
use crate::templates::{Packer, Template, Templates};
use key::StoredKey;
use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU8, Ordering};

const ALIGN: usize = 8;
const KIND: u8 = 0b11;
const KIND_INT: u8 = 0;
const KIND_BYTES: u8 = 1;
const KIND_VALUE: u8 = 2;
const KIND_ID: u8 = 3;
const RAW: u8 = 1 << 2;
/// The same bit in an integer, which is also the number of its further bytes.
const WIDE: u8 = 4;
const EXPIRY_SHIFT: u8 = 3;
const EXPIRY_6: u8 = 1 << EXPIRY_SHIFT;
const EXPIRY_8: u8 = 2 << EXPIRY_SHIFT;
const PACKED: u8 = 1 << 5;
const TAGS_SHIFT: u8 = 6;
const TAGS: u8 = 0b11 << TAGS_SHIFT;

/// An owned entry of the keyspace; as big as a pointer.
#[repr(transparent)]
pub struct Entry<V> {
    raw: NonNull<u8>,
    owned: PhantomData<V>,
}

// SAFETY: an entry owns its bytes and its value, and has no interior mutability of its own.
unsafe impl<V: Send> Send for Entry<V> {}
// SAFETY: as above.
unsafe impl<V: Sync> Sync for Entry<V> {}

// SAFETY: `raw` is an allocation with an alignment of 8, allocators give addresses below 2^48 in user space, the key is never
// changed while the entry is borrowed by a table, and copies of the pointer are harmless.
unsafe impl<V: Footprint> Thin for Entry<V> {
    type Key<'a>
        = ItemText<'a>
    where
        V: 'a;

    #[inline]
    fn into_raw(self) -> NonNull<u8> {
        ManuallyDrop::new(self).raw
    }

    #[inline]
    unsafe fn from_raw(raw: NonNull<u8>) -> Self {
        Entry { raw, owned: PhantomData }
    }

    #[inline]
    fn key(&self) -> ItemText<'_> {
        self.stored_key().text()
    }

    #[inline]
    fn hash(&self) -> u64 {
        self.stored_key().hash()
    }

    #[inline(always)]
    fn has_key(&self, key: &[u8]) -> bool {
        // SAFETY: the entry is alive while it is borrowed.
        unsafe { key::is_in(self.raw, key) }
    }
}

impl<V: Footprint> Footprint for Entry<V> {
    #[inline]
    fn footprint(&self) -> usize {
        match self.kind() {
            // SAFETY: a living value stands here.
            KIND_VALUE => self.allocation_size() + unsafe { self.value_pointer().as_ref() }.footprint(),
            _ => self.allocation_size(),
        }
    }
}

impl<V> Entry<V> {
    /// An entry with a plain key; `expire` is in milliseconds of Unix time, here and below.
    #[inline]
    pub fn new(key: &[u8], content: Content<'_, V>, expire: Option<i64>) -> Entry<V> {
        Entry::build(StoredKey::Plain(key), 0, expire, content)
    }

    /// The same with a packed key, if that makes it smaller.
    #[inline]
    pub fn packed(
        key: &[u8],
        content: Content<'_, V>,
        expire: Option<i64>,
        packer: &mut Packer,
        arrival: Arrival,
    ) -> Entry<V> {
        let room = StoredKey::Plain(key).room_for_id(expire.map_or(0, expiry_width) + content.end(0));
        packer.pack(key, arrival, room, |packed| {
            let key = packed.map_or(StoredKey::Plain(key), |(template, id)| StoredKey::Packed(template, id));
            Entry::build(key, 0, expire, content)
        })
    }

    /// An integer.
    pub fn new_int(key: &[u8], value: i64, expire: Option<i64>) -> Entry<V> {
        Entry::new(key, Content::Int(value), expire)
    }

    /// A string inside the allocation.
    pub fn new_bytes(key: &[u8], bytes: &[u8], raw: bool, expire: Option<i64>) -> Entry<V> {
        Entry::new(key, Content::Bytes(bytes, raw), expire)
    }

    /// Any other value.
    pub fn new_value(key: &[u8], value: V, expire: Option<i64>) -> Entry<V> {
        Entry::new(key, Content::Value(value), expire)
    }

    fn build(key: StoredKey<'_>, mark: u8, expire: Option<i64>, content: Content<'_, V>) -> Entry<V> {
        // Size classes are multiples of the alignment too, so the padding before a value never changes its class.
        const { assert!(align_of::<V>() <= ALIGN && size_of::<V>().is_multiple_of(ALIGN)) };
        let width = expire.map_or(0, expiry_width);
        let expiry_at = key.end();
        let start = expiry_at + width;
        let layout = layout(content.end(start));
        // SAFETY: the layout has a size above zero.
        let Some(raw) = NonNull::new(unsafe { alloc(layout) }) else { handle_alloc_error(layout) };
        // SAFETY: the layout was made for these parts, one after the other; the source bytes are borrowed from elsewhere.
        unsafe {
            raw.write(content.flags() | expiry_flags(width) | key.flags());
            raw.add(1).write(mark);
            key.write(raw);
            if let Some(expire) = expire {
                write_expiry(raw, expiry_at, expire, width);
            }
            content.write(raw, start);
        }
        Entry { raw, owned: PhantomData }
    }

    #[inline]
    fn flags(&self) -> u8 {
        // SAFETY: the first byte of a living allocation.
        unsafe { self.raw.read() }
    }

    #[inline]
    fn kind(&self) -> u8 {
        self.flags() & KIND
    }

    /// Offset of the expiry, thus the end of the key.
    #[inline]
    fn expiry_at(&self) -> usize {
        // SAFETY: the entry is alive.
        unsafe { key::end_in(self.raw) }
    }

    /// Offset of the payload, before any padding.
    #[inline]
    fn start(&self) -> usize {
        self.expiry_at() + width_of(self.flags())
    }

    #[inline]
    fn value_pointer(&self) -> NonNull<V> {
        // SAFETY: inside the allocation when the kind is a value, which the callers have seen.
        unsafe { self.raw.add(self.start().next_multiple_of(ALIGN)).cast() }
    }

    #[inline(always)]
    fn end(&self) -> usize {
        let start = self.start();
        match self.kind() {
            KIND_INT => start + 4 + usize::from(self.flags() & WIDE),
            // SAFETY: the entry is alive and holds an ID.
            KIND_ID => start + id::size(unsafe { self.raw.add(start).read() }),
            KIND_BYTES => {
                // SAFETY: the entry is alive and holds bytes.
                let (at, len) = unsafe { read_length(self.raw, start) };
                at + len
            }
            _ => start.next_multiple_of(ALIGN) + size_of::<V>(),
        }
    }

    /// Brings the start of the entry towards the cache.
    #[inline]
    pub fn prefetch(&self) {
        crate::prefetch::prefetch(self.raw.as_ptr());
        crate::prefetch::prefetch(self.raw.as_ptr().wrapping_add(32));
    }

    /// Bytes of the allocation; what a `V` owns elsewhere is not included.
    #[inline(always)]
    pub fn allocation_size(&self) -> usize {
        size_class(self.end())
    }

    #[inline]
    pub fn key(&self) -> ItemText<'_> {
        self.stored_key().text()
    }

    #[inline(always)]
    fn stored_key(&self) -> StoredKey<'_> {
        // SAFETY: the entry is alive while it is borrowed.
        unsafe { StoredKey::read(self.raw) }
    }

    /// Where the allocation is.
    pub fn address(&self) -> *const u8 {
        self.raw.as_ptr()
    }

    /// A byte for the caller's own use; 0 in a new entry.
    #[inline]
    pub fn mark(&self) -> u8 {
        // SAFETY: the second byte of a living allocation. `Found::touch_mark` may write it meanwhile, as an atomic.
        unsafe { AtomicU8::from_ptr(self.raw.as_ptr().add(1)) }.load(Ordering::Relaxed)
    }

    #[inline]
    pub fn set_mark(&mut self, mark: u8) {
        // SAFETY: as in `mark`, and the entry is borrowed mutably.
        unsafe { self.raw.add(1).write(mark) }
    }

    /// Two bits for the caller's own use; 0 with a new payload.
    #[inline]
    pub fn tags(&self) -> u8 {
        self.flags() >> TAGS_SHIFT
    }

    #[inline]
    pub fn set_tags(&mut self, tags: u8) {
        // SAFETY: the first byte of a living allocation, which is borrowed mutably.
        unsafe { self.raw.write(self.flags() & !TAGS | tags << TAGS_SHIFT) }
    }

    /// When the entry expires, in milliseconds of Unix time.
    #[inline]
    pub fn expire(&self) -> Option<i64> {
        match width_of(self.flags()) {
            0 => None,
            6 => Some(self.read_expiry::<6>()),
            _ => Some(self.read_expiry::<8>()),
        }
    }

    /// The expiry, which has this width. A width that is known makes the copy a load.
    #[inline(always)]
    fn read_expiry<const WIDTH: usize>(&self) -> i64 {
        let mut bytes = [0; 8];
        // SAFETY: the entry is alive, and the caller has seen that it has an expiry of this width.
        bytes[8 - WIDTH..].copy_from_slice(unsafe { slice(self.raw, self.expiry_at(), WIDTH) });
        i64::from_le_bytes(bytes) >> (64 - 8 * WIDTH)
    }

    /// Sets or takes away the expiry. The allocation changes when there was none, or there is none now.
    pub fn set_expire(&mut self, expire: Option<i64>) {
        // SAFETY: the entry is borrowed mutably.
        if !unsafe { self.overwrite_expiry(expire) } {
            self.rebuild(None, expire);
        }
    }

    /// Returns false, and changes nothing, if the expiry needs another width.
    ///
    /// # Safety
    /// Nothing else refers to the expiry.
    #[inline(always)]
    unsafe fn overwrite_expiry(&self, expire: Option<i64>) -> bool {
        let width = width_of(self.flags());
        let fits = width == expire.map_or(0, expiry_width);
        if fits && let Some(expire) = expire {
            // SAFETY: the entry has an expiry of this width.
            unsafe { write_expiry(self.raw, self.expiry_at(), expire, width) }
        }
        fits
    }

    #[inline]
    pub fn payload(&self) -> Payload<'_, V> {
        // SAFETY: the entry is alive as long as the borrow of `self`.
        unsafe { self.payload_for() }
    }

    /// # Safety
    /// The entry is alive and not changed for `'a`.
    #[inline(always)]
    unsafe fn payload_for<'a>(&self) -> Payload<'a, V> {
        let start = self.start();
        match self.kind() {
            // SAFETY: the integer has the width that the flags give.
            KIND_INT => Payload::Int(unsafe {
                match self.flags() & WIDE {
                    0 => self.raw.add(start).cast::<i32>().read_unaligned().into(),
                    _ => self.raw.add(start).cast::<i64>().read_unaligned(),
                }
            }),
            // SAFETY: an ID stands here, whose first byte gives its size.
            KIND_ID => Payload::Id(IdRef(unsafe { slice(self.raw, start, id::size(self.raw.add(start).read())) })),
            KIND_BYTES => {
                // SAFETY: a length and as many bytes stand here.
                let bytes = unsafe {
                    let (at, len) = read_length(self.raw, start);
                    slice(self.raw, at, len)
                };
                Payload::Bytes { bytes, raw: self.flags() & RAW != 0 }
            }
            // SAFETY: a living value stands here.
            _ => Payload::Value(unsafe { self.value_pointer().as_ref() }),
        }
    }

    pub fn payload_mut(&mut self) -> PayloadMut<'_, V> {
        let raw = self.flags() & RAW != 0;
        match self.payload() {
            Payload::Int(value) => PayloadMut::Int(value),
            Payload::Id(_) => PayloadMut::Id,
            Payload::Bytes { .. } => {
                // SAFETY: a length and as many bytes stand here, and the entry is borrowed mutably.
                let bytes = unsafe {
                    let (at, len) = read_length(self.raw, self.start());
                    std::slice::from_raw_parts_mut(self.raw.add(at).as_ptr(), len)
                };
                PayloadMut::Bytes { bytes, raw }
            }
            // SAFETY: a living value stands here, and the entry is borrowed mutably.
            Payload::Value(_) => PayloadMut::Value(unsafe { self.value_pointer().as_mut() }),
        }
    }

    /// Replaces the payload, in place if its size class stays the same. Returns the former one if that was a `V`.
    #[inline(always)]
    pub fn set(&mut self, content: Content<'_, V>) -> Option<V> {
        let Some(start) = self.room_for(&content) else { return self.replace(content) };
        // SAFETY: a former value is moved out before it is overwritten, and the entry is borrowed mutably.
        unsafe {
            let former = (self.kind() == KIND_VALUE).then(|| self.value_pointer().read());
            self.overwrite(start, content);
            former
        }
    }

    /// Where the payload starts, if `content` can take its place in this allocation.
    #[inline(always)]
    fn room_for(&self, content: &Content<'_, V>) -> Option<usize> {
        let start = self.start();
        let (end, former_end) = (content.end(start), self.end());
        (end == former_end || size_class(end) == size_class(former_end)).then_some(start)
    }

    /// # Safety
    /// `start` is from [`Entry::room_for`], nothing else refers to the allocation, and a former `V` has been moved out.
    #[inline(always)]
    unsafe fn overwrite(&self, start: usize, content: Content<'_, V>) {
        // SAFETY: the new payload ends inside the allocation, and its bytes are borrowed from elsewhere.
        unsafe {
            self.raw.write(self.flags() & !(KIND | RAW | TAGS) | content.flags());
            content.write(self.raw, start);
        }
    }

    /// [`Entry::set`] with an integer.
    pub fn set_int(&mut self, value: i64) -> Option<V> {
        self.set(Content::Int(value))
    }

    /// [`Entry::set`] with a string.
    pub fn set_bytes(&mut self, bytes: &[u8], raw: bool) -> Option<V> {
        self.set(Content::Bytes(bytes, raw))
    }

    /// [`Entry::set`] with a `V`.
    pub fn set_value(&mut self, value: V) -> Option<V> {
        self.set(Content::Value(value))
    }

    /// Another payload in another allocation, the rest as it is.
    fn replace(&mut self, content: Content<'_, V>) -> Option<V> {
        let new = Entry::build(self.stored_key(), self.mark(), self.expire(), content);
        std::mem::replace(self, new).into_value()
    }

    /// Says whether the string counts as changed in place; nothing happens to other payloads.
    pub fn set_raw(&mut self, raw: bool) {
        if self.kind() == KIND_BYTES {
            // SAFETY: the first byte of a living allocation, which is borrowed mutably.
            unsafe { self.raw.write(self.flags() & !RAW | (RAW * raw as u8)) }
        }
    }

    /// Gives the entry another key. Not for an entry in a table.
    pub fn rename(&mut self, key: &[u8]) {
        self.rebuild(Some(StoredKey::Plain(key)), self.expire());
    }

    /// Packs a plain key, if that makes the entry smaller.
    pub fn pack_key(&mut self, packer: &mut Packer, arrival: Arrival) {
        self.pack_key_by(|key, room| {
            packer.pack(key, arrival, room, |packed| packed.map(|(template, id)| (template, Id::copy_of(id))))
        });
    }

    /// The same for a key that was stored before. It finds every admitted template, and admits none.
    pub fn pack_key_again(&mut self, templates: &Templates) {
        self.pack_key_by(|key, room| templates.find(key, room));
    }

    fn pack_key_by(&mut self, pack: impl FnOnce(&[u8], usize) -> Option<(Template, Id)>) {
        let plain @ StoredKey::Plain(key) = self.stored_key() else { return };
        let payload = if self.kind() == KIND_VALUE { size_of::<V>() } else { self.end() - self.start() };
        let room = plain.room_for_id(width_of(self.flags()) + payload);
        if let Some((template, id)) = pack(key, room) {
            self.rebuild(Some(StoredKey::Packed(template, &id)), self.expire());
        }
    }

    /// The value, if there is a `V`; the rest goes.
    pub fn into_value(self) -> Option<V> {
        let this = ManuallyDrop::new(self);
        // SAFETY: the value is moved out, if there is one, and nothing is used afterwards.
        unsafe {
            let value = (this.kind() == KIND_VALUE).then(|| this.value_pointer().read());
            this.free();
            value
        }
    }

    /// Another key or expiry, the payload as it is.
    fn rebuild(&mut self, key: Option<StoredKey<'_>>, expire: Option<i64>) {
        let content = match self.payload() {
            Payload::Int(value) => Content::Int(value),
            Payload::Bytes { bytes, raw } => Content::Bytes(bytes, raw),
            Payload::Id(id) => Content::Id(id),
            // SAFETY: the value is moved to the new allocation; the old one is freed without a drop of it.
            Payload::Value(_) => Content::Value(unsafe { self.value_pointer().read() }),
        };
        let mut new = Entry::build(key.unwrap_or(self.stored_key()), self.mark(), expire, content);
        new.set_tags(self.tags());
        let old = ManuallyDrop::new(std::mem::replace(self, new));
        // SAFETY: nothing refers to the old allocation any more.
        unsafe { old.free() };
    }

    /// Frees the allocation without a drop of the value.
    ///
    /// # Safety
    /// The entry is not used again.
    unsafe fn free(&self) {
        // SAFETY: the size of an allocation is always the class of what it holds.
        unsafe { dealloc(self.raw.as_ptr(), layout(self.end())) }
    }
}

impl<V> Drop for Entry<V> {
    fn drop(&mut self) {
        // SAFETY: the last use of the entry.
        unsafe {
            if self.kind() == KIND_VALUE {
                self.value_pointer().drop_in_place();
            }
            self.free();
        }
    }
}

/// What an entry in a table lends for as long as the table is borrowed.
impl<'a, V: Footprint> Found<'a, Entry<V>> {
    #[inline]
    pub fn key(&self) -> ItemText<'a> {
        // SAFETY: entries of a table stay as they are while the table is borrowed.
        unsafe { StoredKey::read(self.raw()) }.text()
    }

    /// Writes the caller's byte. Like the access word it may be written by readers: one of them wins.
    #[inline]
    pub fn touch_mark(&self, mark: u8) {
        // SAFETY: the second byte of a living allocation; everybody who shares the table reaches it as an atomic.
        unsafe { AtomicU8::from_ptr(self.raw().as_ptr().add(1)) }.store(mark, Ordering::Relaxed);
    }

    #[inline]
    pub fn payload(&self) -> Payload<'a, V> {
        // SAFETY: as above.
        unsafe { self.payload_for() }
    }
}

/// What an entry in a table lends for changes in place, for as long as the table is borrowed.
impl<'a, V: Footprint> FoundMut<'a, Entry<V>> {
    /// Writes the caller's byte. The entry keeps its place and size, so the table need not lend it.
    #[inline]
    pub fn set_mark(&mut self, mark: u8) {
        // SAFETY: the second byte of a living allocation, whose table is borrowed mutably.
        unsafe { self.get().raw.add(1).write(mark) }
    }

    /// Like [`Entry::set`]. The table lends the entry only if its place or its footprint may change.
    #[inline(always)]
    pub fn set(&mut self, content: Content<'_, V>) -> Option<V> {
        let entry = self.get();
        if entry.kind() != KIND_VALUE
            && !matches!(content, Content::Value(_))
            && let Some(start) = entry.room_for(&content)
        {
            // SAFETY: the entry has no `V`, and its table is borrowed mutably.
            unsafe { entry.overwrite(start, content) };
            return None;
        }
        self.set_lent(content)
    }

    #[inline(never)]
    fn set_lent(&mut self, content: Content<'_, V>) -> Option<V> {
        self.get_mut().set(content)
    }

    /// Like [`Entry::set_expire`], in the same way. It also sets the flag, and the time at which the entry is due.
    #[inline(always)]
    pub fn set_expire(&mut self, expire: Option<i64>) {
        // SAFETY: the table is borrowed mutably.
        if !unsafe { self.get().overwrite_expiry(expire) } {
            self.get_mut().set_expire(expire);
        }
        self.set_flag(expire.is_some());
        if let Some(at) = expire {
            self.due(at.max(0) as u64);
        }
    }

    /// The payload to be changed in place; key, expiry and allocation stay.
    #[inline]
    pub fn into_payload_mut(self) -> PayloadMut<'a, V> {
        let raw = self.get().raw;
        self.leave_open();
        let mut entry = ManuallyDrop::new(Entry { raw, owned: PhantomData::<V> });
        // SAFETY: the table owns the entry and is borrowed mutably for `'a`, so nobody else reaches the allocation; the
        // payload lies in the allocation, not in the handle, and the handle is not dropped.
        unsafe { std::mem::transmute::<PayloadMut<'_, V>, PayloadMut<'a, V>>(entry.payload_mut()) }
    }
}

impl<V: std::fmt::Debug> std::fmt::Debug for Entry<V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Entry")
            .field("key", &self.key().escape_ascii().to_string())
            .field("expire", &self.expire())
            .field("payload", &self.payload())
            .finish()
    }
}

fn layout(end: usize) -> Layout {
    Layout::from_size_align(size_class(end), ALIGN).expect("an entry fits the address space")
}

/// Bytes of an expiry.
fn expiry_width(expire: i64) -> usize {
    if expire << 16 >> 16 == expire { 6 } else { 8 }
}

#[inline]
fn width_of(flags: u8) -> usize {
    // Without a branch: the two flags are the distance of a byte in this word.
    const WIDTHS: u32 = 6 << EXPIRY_6 | 8 << EXPIRY_8;
    usize::from((WIDTHS >> (flags & (EXPIRY_6 | EXPIRY_8))) as u8)
}

fn expiry_flags(width: usize) -> u8 {
    match width {
        0 => 0,
        6 => EXPIRY_6,
        _ => EXPIRY_8,
    }
}

/// # Safety
/// The allocation has `width` bytes at `at`, 6 or 8.
#[inline(always)]
unsafe fn write_expiry(raw: NonNull<u8>, at: usize, expire: i64, width: usize) {
    let bytes = expire.to_le_bytes();
    // SAFETY: the caller's promise. A width that is known makes the copy a store.
    unsafe { if width == 6 { write_bytes(raw, at, &bytes[..6]) } else { write_bytes(raw, at, &bytes) } }
}

impl<V> Entry<V> {
    /// Moves the entry if that reduces fragmentation. What a `V` owns stays in place.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        let layout = layout(self.end());
        // SAFETY: allocated with this layout, and owned exclusively.
        unsafe { defrag.raw(&mut self.raw, layout) }
    }
}

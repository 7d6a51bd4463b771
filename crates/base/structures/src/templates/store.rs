//! The templates of the process, by number. It only grows, and the pages that it has not used yet take no memory.

use std::cell::UnsafeCell;
use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Mutex, PoisonError};

use crate::codec::{self, Parts, Text, are_same};

pub(super) const CAPACITY: usize = 1 << u16::BITS;

/// The most bytes of a prefix and a suffix together.
pub(super) const MAX_LEN: usize = 62;

/// The prefix, zeros, the suffix, and their two lengths.
#[repr(align(64))]
struct Slot(UnsafeCell<[u8; MAX_LEN + 2]>);

// SAFETY: a slot is written once, under the lock of `USED`, before its number is published. It is read only through that number.
unsafe impl Sync for Slot {}

static SLOTS: [Slot; CAPACITY] = [const { Slot(UnsafeCell::new([0; _])) }; _];

/// Numbers by hash, with linear probing. A free place has 0.
static INDEX: [AtomicU16; 2 * CAPACITY] = [const { AtomicU16::new(0) }; _];

/// The highest number in use.
static USED: Mutex<u16> = Mutex::new(0);

/// The number of a slot that will not change any more. The default is the number 0, which no key has.
#[derive(Clone, Copy, Default)]
pub(crate) struct Template(u16);

impl Template {
    pub(super) fn number(self) -> usize {
        self.0.into()
    }

    /// Its slot, its prefix and its suffix.
    #[inline(always)]
    fn read(self) -> (&'static [u8; MAX_LEN + 2], &'static [u8], &'static [u8]) {
        // SAFETY: the slot does not change any more.
        let slot = unsafe { &*SLOTS[self.number()].0.get() };
        let (prefix, suffix) = (usize::from(slot[MAX_LEN]), usize::from(slot[MAX_LEN + 1]));
        // SAFETY: `intern` has copied so many bytes to the slot.
        unsafe { std::hint::assert_unchecked(prefix <= MAX_LEN && suffix <= MAX_LEN) };
        (slot, &slot[..prefix], &slot[MAX_LEN - suffix..MAX_LEN])
    }

    fn is_of(self, parts: &Parts<'_>) -> bool {
        let (_, prefix, suffix) = self.read();
        are_same(prefix, parts.prefix) && are_same(suffix, parts.suffix)
    }

    /// The prefix, if it has up to 16 bytes and there is no suffix.
    #[inline(always)]
    pub(crate) fn short_prefix(self) -> Option<&'static [u8]> {
        let (slot, ..) = self.read();
        let lengths = u16::from_le_bytes([slot[MAX_LEN], slot[MAX_LEN + 1]]);
        (lengths <= 16).then(|| &slot[..lengths.into()])
    }

    /// Where a key has its ID, if it has this template.
    #[inline(always)]
    pub(crate) fn strip(self, key: &[u8]) -> Option<Range<usize>> {
        let (_, prefix, suffix) = self.read();
        codec::strip(prefix, suffix, key)
    }

    /// Writes the key that has this template and this ID.
    #[inline(always)]
    pub(crate) fn write(self, id: &[u8], text: &mut Text) {
        let (slot, prefix, suffix) = self.read();
        text.write_key(slot, prefix.len(), id, suffix);
    }
}

/// The template of `parts`, whose hash this is, or else its free place in the index.
pub(super) fn find(hash: u64, parts: &Parts<'_>) -> Result<Template, usize> {
    let mut place = (hash >> 16) as usize;
    loop {
        place %= INDEX.len();
        match Template(INDEX[place].load(Ordering::Acquire)) {
            Template(0) => return Err(place),
            template if template.is_of(parts) => return Ok(template),
            _ => place += 1,
        }
    }
}

/// The same, added if it is new. `None` if the store is full.
#[cold]
pub(super) fn intern(hash: u64, parts: &Parts<'_>) -> Option<Template> {
    let mut used = USED.lock().unwrap_or_else(PoisonError::into_inner);
    let place = match find(hash, parts) {
        Ok(template) => return Some(template),
        Err(place) => place,
    };
    *used = used.checked_add(1)?;
    // SAFETY: the number is new and not published yet, so nothing else refers to its slot.
    let slot = unsafe { &mut *SLOTS[usize::from(*used)].0.get() };
    let Parts { prefix, suffix, .. } = parts;
    slot[..prefix.len()].copy_from_slice(prefix);
    slot[MAX_LEN - suffix.len()..MAX_LEN].copy_from_slice(suffix);
    slot[MAX_LEN..].copy_from_slice(&[prefix.len() as u8, suffix.len() as u8]);
    INDEX[place].store(*used, Ordering::Release);
    Some(Template(*used))
}

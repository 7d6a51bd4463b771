//! The lists of field names of one keyspace: each is stored once, and freed with its last record.
//!
//! ```text
//!   a list:   references (6) and length (2) │ its NameTable (8) │ name │ name │ …
//! ```
//!
//! Invariants:
//! 1. A list is in its table exactly while it has references. The count reaches zero only under the write lock of its
//!    stripe, and a lookup raises it under the read lock.
//! 2. Every change of the table's memory is reported to its owner, on the thread that causes it.
//! 3. A list that one hash has alone is a loss. So beyond the first thousand lists, names get one only if they recur.
//!
//! The table belongs to all shards together, so that its size does not depend on the number of threads. A record
//! reads its names without a lock. The locks are leaves, held for one operation on a hash table.

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::mem::ManuallyDrop;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};

use super::Arrival;
use super::supersets::Supersets;
use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::hash::hash;
use crate::packed::{size_class, slice, write_bytes};
use crate::table::{Table, Thin};

const STRIPES: usize = 32;

/// A stripe takes so many lists at first sight.
const FREE_LISTS: usize = 32;

/// After that, a loaded list needs so many hashes. Clients need more, and more with each list, so that a load, which sees the
/// hashes in another order, finds their lists again.
const LOADED_HASHES: u16 = 4;

/// The lists that a stripe can be counting at once.
const CANDIDATES: usize = 512;

/// One reference, in [`Header::state`]. The bits below it hold the length.
const REFERENCE: u64 = 1 << 16;

/// Gets the bytes of a part of a table before and after each change.
pub type OnResize = Arc<dyn Fn(usize, usize) + Send + Sync>;

/// See the module's page. Clones are the same table.
#[derive(Clone, Default)]
pub struct NameTable(Arc<Shared>);

#[derive(Default)]
struct Shared {
    stripes: [Padded; STRIPES],
    supersets: Supersets,
}

/// Keeps the locks on cache lines of their own, away from each other and from the count of the `Arc`.
#[derive(Default)]
#[repr(align(64))]
struct Padded(RwLock<Stripe>);

#[derive(Default)]
struct Stripe {
    lists: Table<List>,
    on_resize: Option<OnResize>,
    candidates: Vec<Candidate>,
}

/// The names that lead a majority vote among those that share this slot.
#[derive(Clone, Copy, Default)]
struct Candidate {
    tag: u16,
    votes: u16,
}

impl Stripe {
    /// Counts a hash whose names have no list, and returns whether they get one.
    fn admits(&mut self, hash: u64, arrival: Arrival) -> bool {
        if self.lists.len() < FREE_LISTS {
            return true;
        }
        let written_hashes = u16::try_from(self.lists.len() / 4).unwrap_or(u16::MAX);
        self.candidates.resize(CANDIDATES, Candidate::default());
        let (candidate, tag) = (&mut self.candidates[hash as usize / STRIPES % CANDIDATES], (hash >> 32) as u16);
        if candidate.tag != tag && candidate.votes > 0 {
            candidate.votes -= 1;
            return false;
        }
        *candidate = Candidate { tag, votes: candidate.votes.saturating_add(1).min(written_hashes) };
        candidate.votes >= if arrival == Arrival::Loaded { LOADED_HASHES } else { written_hashes }
    }

    /// The bucket that an empty table keeps is not counted.
    fn memory(&self) -> usize {
        if self.lists.is_empty() { 0 } else { self.lists.footprint() }
    }

    fn report(&self, before: usize, after: usize) {
        if let Some(on_resize) = &self.on_resize {
            on_resize(before, after);
        }
    }
}

impl NameTable {
    /// Reports the table's memory to another owner, or to none. For the former owner it drops to zero.
    pub fn report_to(&self, on_resize: Option<OnResize>) {
        for index in 0..STRIPES {
            let mut stripe = self.write(index as u64);
            stripe.report(stripe.memory(), 0);
            stripe.on_resize.clone_from(&on_resize);
            stripe.report(0, stripe.memory());
        }
    }

    pub(super) fn supersets(&self) -> &Supersets {
        &self.0.supersets
    }

    /// The list with these encoded names, if a record has it.
    pub(super) fn find(&self, names: &[u8]) -> Option<Names> {
        let hash = hash(names);
        let stripe = self.stripe(hash).read().unwrap_or_else(PoisonError::into_inner);
        stripe.lists.find(hash, names).map(|list| list.refer())
    }

    /// The same, added if it is new and admitted.
    pub(super) fn intern(&self, names: &[u8], arrival: Arrival) -> Option<Names> {
        self.find(names).or_else(|| self.add(names, arrival))
    }

    fn add(&self, names: &[u8], arrival: Arrival) -> Option<Names> {
        let hash = hash(names);
        let mut stripe = self.write(hash);
        if let Some(list) = stripe.lists.find(hash, names) {
            return Some(list.refer());
        }
        stripe.admits(hash, arrival).then_some(())?;
        let (list, before) = (List::new(names, self.clone()), stripe.memory());
        let reference = list.refer();
        stripe.lists.insert(hash, list, &mut ());
        stripe.report(before, stripe.memory());
        Some(reference)
    }

    fn stripe(&self, hash: u64) -> &RwLock<Stripe> {
        &self.0.stripes[hash as usize % STRIPES].0
    }

    fn write(&self, hash: u64) -> RwLockWriteGuard<'_, Stripe> {
        self.stripe(hash).write().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Header {
    state: AtomicU64,
    table: NameTable,
}

fn layout(len: usize) -> Layout {
    Layout::from_size_align(size_class(size_of::<Header>() + len), align_of::<Header>()).expect("a list is short")
}

/// The allocation of a list, owned by its table.
struct List(NonNull<Header>);

// SAFETY: a list owns its allocation, in which only the atomic count changes.
unsafe impl Send for List {}
// SAFETY: as above.
unsafe impl Sync for List {}

// SAFETY: the allocation has an alignment of 8 and an address below 2^48, its names never change, and copies of the
// pointer are harmless.
unsafe impl Thin for List {
    type Key<'a> = &'a [u8];

    fn into_raw(self) -> NonNull<u8> {
        ManuallyDrop::new(self).0.cast()
    }

    unsafe fn from_raw(raw: NonNull<u8>) -> Self {
        List(raw.cast())
    }

    #[inline]
    fn key(&self) -> &[u8] {
        let len = self.header().state.load(Ordering::Relaxed) % REFERENCE;
        // SAFETY: so many bytes follow the header, and they never change.
        unsafe { slice(self.0.cast(), size_of::<Header>(), len as usize) }
    }
}

impl Footprint for List {
    fn footprint(&self) -> usize {
        layout(self.key().len()).size()
    }
}

impl List {
    fn new(names: &[u8], table: NameTable) -> Self {
        let len = u16::try_from(names.len()).expect("a list is short");
        let layout = layout(names.len());
        // SAFETY: the layout has a size above zero.
        let Some(raw) = NonNull::new(unsafe { alloc(layout) }) else { handle_alloc_error(layout) };
        // SAFETY: the allocation begins with room for a header.
        unsafe { raw.cast().write(Header { state: AtomicU64::new(len.into()), table }) };
        // SAFETY: it has room for the names after that.
        unsafe { write_bytes(raw, size_of::<Header>(), names) };
        List(raw.cast())
    }

    #[inline]
    fn header(&self) -> &Header {
        // SAFETY: it was written in `new`.
        unsafe { self.0.as_ref() }
    }

    /// The caller holds the lock of the list's stripe, or a reference.
    fn refer(&self) -> Names {
        self.header().state.fetch_add(REFERENCE, Ordering::Relaxed);
        Names(ManuallyDrop::new(List(self.0)))
    }

    fn references(&self) -> u64 {
        self.header().state.load(Ordering::Acquire) / REFERENCE
    }
}

impl Drop for List {
    fn drop(&mut self) {
        let layout = layout(self.key().len());
        // SAFETY: the header is not used again.
        unsafe { self.0.drop_in_place() };
        // SAFETY: allocated in `new` with this layout.
        unsafe { dealloc(self.0.as_ptr().cast(), layout) };
    }
}

/// A counted reference to a list.
pub(super) struct Names(ManuallyDrop<List>);

impl Names {
    /// The address, which keeps the reference.
    pub(super) fn into_address(self) -> u64 {
        let address = ManuallyDrop::new(self).0.0.expose_provenance().get() as u64;
        assert_eq!(address >> 48, 0, "allocators give addresses below 2^48");
        address
    }

    /// # Safety
    /// The address is from [`Names::into_address`], and at most one of the values made from it is dropped.
    #[inline]
    pub(super) unsafe fn from_address(address: u64) -> Self {
        // SAFETY: the address of an allocation is not null.
        let raw = unsafe { NonNull::new_unchecked(std::ptr::with_exposed_provenance_mut(address as usize)) };
        Names(ManuallyDrop::new(List(raw)))
    }

    /// The encoded names.
    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        self.0.key()
    }

    pub(super) fn table(&self) -> &NameTable {
        &self.0.header().table
    }

    /// The list's bytes, divided among its references.
    pub(super) fn memory_share(&self) -> usize {
        self.0.footprint() / self.0.references() as usize
    }

    /// Moves a list that has no other reference, if that reduces fragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        if self.0.references() > 1 {
            return;
        }
        let (table, hash, layout) = (self.table().clone(), hash(self.bytes()), layout(self.bytes().len()));
        let mut stripe = table.write(hash);
        if self.0.references() == 1
            && let Some(mut found) = stripe.lists.find_mut(hash, self.bytes(), &mut ())
        {
            let list = found.get_mut();
            // SAFETY: the allocation has this layout. Its only other pointer is this reference, which follows it.
            unsafe { defrag.raw(&mut list.0, layout) };
            self.0.0 = list.0;
        }
    }
}

impl Clone for Names {
    fn clone(&self) -> Self {
        self.0.refer()
    }
}

impl Drop for Names {
    fn drop(&mut self) {
        let unless_last = |state: u64| (state >= 2 * REFERENCE).then(|| state - REFERENCE);
        if self.0.header().state.try_update(Ordering::Release, Ordering::Relaxed, unless_last).is_ok() {
            return;
        }
        // The list may be all that keeps its table alive.
        let (table, hash) = (self.table().clone(), hash(self.bytes()));
        let mut stripe = table.write(hash);
        if self.0.header().state.fetch_sub(REFERENCE, Ordering::AcqRel) < 2 * REFERENCE {
            let before = stripe.memory();
            let list = stripe.lists.remove(hash, self.bytes(), &mut ());
            stripe.report(before, stripe.memory());
            drop((stripe, list));
        }
    }
}

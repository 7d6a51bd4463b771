//! Finds out, during a load, which list of names the hashes of a kind had in common.
//!
//! A record keeps its list when it loses a field, so a million hashes that have lost different fields still share one
//! list. A file or a slot migration carries only the fields that are left, and each hash would get a list of its own.
//! So the names of similar hashes are merged into a *draft*, and later hashes refer to that with a mask.
//!
//! ```text
//!   a b . d    ─┐
//!   . b c d     ├─► anchors: some pairs of adjacent names ─► slots ─► draft  a b c d
//!   a . c d    ─┘
//! ```
//!
//! Invariants:
//! 1. A wrong guess costs little. A draft is published, for records to use, only when the bytes that it adds are at
//!    most an eighth of the names that it has merged.
//! 2. The drafts are working memory, bounded by the slots. A slot stays with the draft that is used most.
//! 3. A draft never changes the order of two names that a hash has shown. Another order is another kind of hash.

use std::cmp::Reverse;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use smallvec::SmallVec;

use super::items::{MOST_NAME_BYTES, MOST_NAMES, Texts};
use crate::hash::hash;

const SLOTS: usize = 2048;

/// Enough that a hash has an anchor of its own kind, even if half of its names are common to all kinds.
const ANCHORS: usize = 8;

/// A slot changes its draft after at most so many hashes of other kinds in a row.
const MOST_USES: u8 = 16;

#[derive(Default)]
pub(super) struct Supersets(OnceLock<Box<[Mutex<Slot>]>>);

#[derive(Default)]
struct Slot {
    anchor: u64,
    uses: u8,
    draft: Option<Arc<Mutex<Draft>>>,
}

#[derive(Default)]
struct Draft {
    /// Encoded, in the order of their arrival.
    merged: Vec<u8>,
    /// For each of those names, a mask of all that must come after it.
    followers: Vec<u64>,
    published: Option<Arc<[u8]>>,
    /// The bytes of the merged names that no publishing has used up.
    credit: usize,
}

/// An encoded list, and which of its names a hash has.
pub(super) struct Superset {
    pub list: Arc<[u8]>,
    pub mask: u64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Supersets {
    /// Learns from the encoded names of a hash, and returns a list that has all of them in this order, if one is known.
    /// `surcharge` is the cost of a list with just these names, if the hash would otherwise have none.
    pub(super) fn find(&self, names: &[u8], surcharge: usize) -> Option<Superset> {
        let anchors = anchors(names);
        let mut drafts = SmallVec::<Arc<Mutex<Draft>>, ANCHORS>::new();
        let known = anchors.iter().filter_map(|anchor| self.draft_at(*anchor)).find_map(|draft| {
            if drafts.iter().any(|seen| Arc::ptr_eq(seen, &draft)) {
                return None;
            }
            drafts.push(draft.clone());
            let published = lock(&draft).published.clone()?;
            Some((draft, Some(Superset::of(published, names)?)))
        });
        let (draft, superset) = known.unwrap_or_else(|| {
            let fitting = drafts.iter().filter_map(|draft| Some((lock(draft).missing(names)?, draft)));
            if let Some((_, closest)) = fitting.min_by_key(|(missing, _)| *missing) {
                let mut draft = lock(closest);
                // Another thread may have changed it meanwhile.
                if draft.missing(names).is_some() {
                    draft.merge(names);
                    return (closest.clone(), draft.publish(names, surcharge));
                }
            }
            let mut draft = Draft::default();
            draft.merge(names);
            (Arc::new(Mutex::new(draft)), None)
        });
        anchors.iter().for_each(|anchor| self.claim(*anchor, &draft));
        superset
    }

    fn slot(&self, anchor: u64) -> MutexGuard<'_, Slot> {
        lock(&self.0.get_or_init(|| (0..SLOTS).map(|_| Mutex::default()).collect())[anchor as usize % SLOTS])
    }

    fn draft_at(&self, anchor: u64) -> Option<Arc<Mutex<Draft>>> {
        let slot = self.slot(anchor);
        slot.draft.as_ref().filter(|_| slot.anchor == anchor).cloned()
    }

    fn claim(&self, anchor: u64, draft: &Arc<Mutex<Draft>>) {
        let mut slot = self.slot(anchor);
        if slot.anchor == anchor && slot.draft.as_ref().is_some_and(|own| Arc::ptr_eq(own, draft)) {
            slot.uses = MOST_USES.min(slot.uses + 1);
        } else if slot.uses > 0 {
            slot.uses -= 1;
        } else {
            *slot = Slot { anchor, uses: 0, draft: Some(draft.clone()) };
        }
    }
}

impl Draft {
    fn position(&self, name: &[u8]) -> Option<usize> {
        Texts(&self.merged).position(|own| own == name)
    }

    /// How many of these names it lacks. `None` if that is most, their order contradicts it, or they do not fit.
    fn missing(&self, names: &[u8]) -> Option<usize> {
        let (mut earlier, mut missing, mut bytes) = (0u64, 0, self.merged.len());
        for name in Texts(names) {
            match self.position(name) {
                Some(at) if self.followers[at] & earlier != 0 => return None,
                Some(at) => earlier |= 1 << at,
                None => (missing, bytes) = (missing + 1, bytes + 1 + name.len()),
            }
        }
        let fits = self.followers.len() + missing <= MOST_NAMES && bytes <= MOST_NAME_BYTES;
        (fits && missing <= earlier.count_ones() as usize).then_some(missing)
    }

    /// The draft is empty, or [`Draft::missing`] has accepted the names.
    fn merge(&mut self, names: &[u8]) {
        let mut places = SmallVec::<usize, MOST_NAMES>::new();
        for name in Texts(names) {
            places.push(self.position(name).unwrap_or_else(|| {
                self.merged.push(name.len() as u8);
                self.merged.extend_from_slice(name);
                self.followers.push(0);
                self.followers.len() - 1
            }));
        }
        let mut later = 0;
        for &at in places.iter().rev() {
            self.followers[at] |= later;
            later = self.followers[at] | 1 << at;
        }
        for &at in &places {
            let further = self.followers[at];
            self.followers.iter_mut().filter(|mask| **mask >> at & 1 == 1).for_each(|mask| *mask |= further);
        }
        self.credit += names.len();
    }

    /// Publishes the draft, which has these names, if its credit allows.
    fn publish(&mut self, names: &[u8], surcharge: usize) -> Option<Superset> {
        let added = self.merged.len().saturating_sub(names.len()) + surcharge;
        self.credit = self.credit.checked_sub(8 * added)?;
        // A name has more followers than any of its followers.
        let mut sorted = Vec::from_iter(Texts(&self.merged).zip(&self.followers));
        sorted.sort_by_key(|(_, followers)| Reverse(followers.count_ones()));
        let mut list = Vec::with_capacity(self.merged.len());
        for (name, _) in sorted {
            list.push(name.len() as u8);
            list.extend_from_slice(name);
        }
        let list: Arc<[u8]> = list.into();
        self.published = Some(list.clone());
        Superset::of(list, names)
    }
}

impl Superset {
    fn of(list: Arc<[u8]>, names: &[u8]) -> Option<Self> {
        let mask = {
            let mut all = Texts(&list).enumerate();
            Texts(names).try_fold(0, |mask, name| Some(mask | 1u64 << all.find(|(_, own)| *own == name)?.0))?
        };
        Some(Superset { list, mask })
    }
}

/// The lowest hashes of pairs of adjacent names. Pairs differ between two orders of the same fields.
fn anchors(names: &[u8]) -> SmallVec<u64, MOST_NAMES> {
    let pair = |previous: &mut u64, next: u64| Some(std::mem::replace(previous, next).rotate_left(23) ^ next);
    let mut pairs: SmallVec<u64, MOST_NAMES> = Texts(names).map(hash).scan(0, pair).collect();
    pairs.sort_unstable();
    pairs.truncate(ANCHORS);
    pairs
}

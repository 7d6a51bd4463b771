//! Finds out, during a load, which list of names the hashes of a kind had in common.
//!
//! A record keeps its list when it loses a field, so a million hashes that have lost different fields still share one
//! list. A file or a slot migration carries only the fields that are left, and each hash would get a list of its own.
//! So the names of similar hashes are merged into a *draft*, and later hashes refer to that with a mask.
//!
//! ```text
//!   a b . d    ─┐
//!   . b c d     ├─► anchors: the two names with the lowest hashes ─► slot ─► draft  a b c d
//!   a . c d    ─┘
//! ```
//!
//! Invariants:
//! 1. A wrong guess costs little. A draft is published, for records to use, only when the bytes that it adds are at
//!    most an eighth of the names that it has merged.
//! 2. The drafts are working memory, bounded by the slots. A slot stays with the draft that is used most.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use smallvec::SmallVec;

use super::items::{MOST_NAME_BYTES, MOST_NAMES, Texts};
use crate::hash::hash;

const SLOTS: usize = 2048;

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

struct Draft {
    merged: Vec<u8>,
    published: Option<Arc<[u8]>>,
    /// The bytes of the merged names that no publishing has used up.
    credit: usize,
}

/// An encoded list, and which of its names a hash has.
pub(super) struct Superset {
    pub list: Arc<[u8]>,
    pub mask: u64,
}

/// The merged names would exceed the limits of a list.
struct TooLarge;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Supersets {
    /// Learns from the encoded names of a hash, and returns a list that has all of them in this order, if one is known.
    /// `surcharge` is the cost of a list with just these names, if the hash would otherwise have none.
    pub(super) fn find(&self, names: &[u8], surcharge: usize) -> Option<Superset> {
        let lowest_two = |[first, second]: [u64; 2], next: u64| [first.min(next), second.min(first.max(next))];
        let anchors = Texts(names).map(hash).fold([u64::MAX; 2], lowest_two);
        let anchors = anchors.into_iter().filter(|anchor| *anchor != u64::MAX);
        let (draft, superset) = anchors
            .clone()
            .filter_map(|anchor| self.draft_at(anchor))
            .find_map(|draft| Draft::offer(&draft, names, surcharge).ok().map(|superset| (draft, superset)))
            .unwrap_or_else(|| (Arc::new(Mutex::new(Draft::of(names))), None));
        anchors.for_each(|anchor| self.claim(anchor, &draft));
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
    fn of(names: &[u8]) -> Self {
        Draft { merged: names.to_vec(), published: None, credit: names.len() }
    }

    /// Merges the names into the draft, unless its published list has them.
    fn offer(draft: &Mutex<Draft>, names: &[u8], surcharge: usize) -> Result<Option<Superset>, TooLarge> {
        let published = lock(draft).published.clone();
        if let Some(superset) = published.and_then(|list| Superset::of(list, names)) {
            return Ok(Some(superset));
        }
        let mut draft = lock(draft);
        draft.merged = merge(&draft.merged, names)?;
        draft.credit += names.len();
        let added = draft.merged.len().saturating_sub(names.len()) + surcharge;
        let Some(left) = draft.credit.checked_sub(8 * added) else {
            return Ok(None);
        };
        let list: Arc<[u8]> = draft.merged[..].into();
        (draft.credit, draft.published) = (left, Some(list.clone()));
        Ok(Superset::of(list, names))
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

/// The names of both lists. Those of `names` keep their order, so the result approaches the order in which the hashes
/// were written.
fn merge(list: &[u8], names: &[u8]) -> Result<Vec<u8>, TooLarge> {
    // `None` marks the place of one of `names`.
    let mut places: SmallVec<[_; MOST_NAMES]> = Texts(list).map(|name| (hash(name), Some(name))).collect();
    let mut next = 0;
    for wanted in Texts(names).map(hash) {
        let at = places.iter().position(|(own, name)| *own == wanted && name.is_some()).unwrap_or_else(|| {
            places.insert(next, (wanted, None));
            next
        });
        places[at].1 = None;
        next = at + 1;
    }
    let (mut merged, mut in_order) = (Vec::with_capacity(list.len()), Texts(names));
    for name in places.iter().filter_map(|(_, name)| name.or_else(|| in_order.next())) {
        merged.push(name.len() as u8);
        merged.extend_from_slice(name);
    }
    if places.len() > MOST_NAMES || merged.len() > MOST_NAME_BYTES {
        return Err(TooLarge);
    }
    merged.shrink_to_fit();
    Ok(merged)
}

//! The templates that keys share.
//!
//! Question: a key such as `session:<32 hex digits>` is an allocation of its own, so it cannot share its
//! [template](crate::codec) with its neighbours as the rows of a leaf do. Which templates get a number, so that a bounded table
//! keeps room for the common ones, and a load packs the keys that were packed before it?
//!
//! ```text
//!   Packer (a shard, a part of a load) ─► Templates (a server) ─► store (the process)
//!   the templates of its last keys        which are admitted      number ─► prefix and suffix
//! ```
//!
//! Invariants:
//! 1. The store only grows, so an entry is read without a lock, a reference count or its keyspace.
//! 2. Whether a key is packed depends only on what its own server has stored, so servers in one process do not affect each other.
//!    The exception is a full store, which one server cannot cause.
//! 3. The more templates are admitted, the more keys a new one must have. So rare templates stop being admitted before the table
//!    is full, and a template that is more common than they were still finds room.
//! 4. Writes and loads have separate allowances. A load sees the keys in another order, so it cannot know which templates clients
//!    wrote first. Its allowance is many times larger, and each snapshot renews it, so it admits their templates among others.
//!
//! Costs: a key with a recent template is checked against that alone. Any other is split and looked up, but only one in 16
//! while that keeps failing. The store takes 64 bytes for each template, outside the allocator.

mod store;
#[cfg(test)]
mod tests;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};

pub(crate) use self::store::Template;
use crate::codec::{Id, MAX_TEXT, Parts};
use crate::record::Arrival;

/// How many keys a new template must have, by the number of those that are admitted.
struct Policy {
    /// Below this number, one key is enough. From there on, two are.
    at_once: usize,
    /// Above this number, each `step` doubles the keys.
    cheap: usize,
    step: usize,
    /// How many new templates are counted at a time. A power of two.
    candidates: usize,
}

const WRITES: Policy = Policy { at_once: 256, cheap: 0, step: 256, candidates: 4096 };
const LOADS: Policy = Policy { at_once: 4096, cheap: 12_288, step: 1024, candidates: 16_384 };

/// So many templates of earlier loads do not count against a new one. The rest of the store is for both allowances.
const MOST_FORGIVEN: usize = 28_672;

/// The bits of a candidate's count. The others are from its hash.
const COUNT_BITS: u32 = 16;

impl Policy {
    /// `None` if the table is full.
    fn keys_needed(&self, admitted: usize) -> Option<u32> {
        let exponent = if admitted < self.at_once { 0 } else { 1 + admitted.saturating_sub(self.cheap) / self.step };
        (exponent < COUNT_BITS as usize).then(|| 1 << exponent)
    }
}

/// The templates that one server uses. Clones are the same table.
#[derive(Clone, Default)]
pub struct Templates(Arc<[OnceLock<Admitted>; 2]>);

/// The templates of one [`Arrival`]. Threads that race may lose a count, which only delays an admission.
struct Admitted {
    /// A bit for each number of the store.
    bits: Box<[AtomicU64]>,
    len: AtomicUsize,
    /// The part of `len` that does not count against the allowance.
    forgiven: AtomicUsize,
    candidates: OnceLock<Box<[AtomicU32]>>,
}

fn zeroed<T: Default>(len: usize) -> Box<[T]> {
    std::iter::repeat_with(T::default).take(len).collect()
}

impl Templates {
    /// Renews the allowance of loads, when a snapshot is about to replace the data. Admitted templates stay admitted.
    pub fn begin_load(&self) {
        let Some(admitted) = self.0[Arrival::Loaded as usize].get() else { return };
        admitted.forgiven.store(admitted.len.load(Relaxed).min(MOST_FORGIVEN), Relaxed);
        admitted.candidates.get().into_iter().flatten().for_each(|counter| counter.store(0, Relaxed));
    }

    /// The template and the ID of a key, if the ID has at most `room` bytes and writes or loads have admitted the template.
    pub(crate) fn find(&self, key: &[u8], room: usize) -> Option<(Template, Id)> {
        let parts = Parts::of_text(key).filter(|parts| parts.id.len() <= room)?;
        let template = store::find(parts.template_hash(), &parts).ok()?;
        self.0.iter().filter_map(OnceLock::get).any(|admitted| admitted.has(template)).then_some((template, parts.id))
    }

    /// The template of a key, if it is admitted, or this key brings it to the threshold.
    fn admit(&self, parts: &Parts<'_>, arrival: Arrival) -> Option<Template> {
        if parts.prefix.len() + parts.suffix.len() > store::MAX_LEN {
            return None;
        }
        let new = || Admitted {
            bits: zeroed(store::CAPACITY / 64),
            len: 0.into(),
            forgiven: 0.into(),
            candidates: OnceLock::new(),
        };
        let (admitted, hash) = (self.0[arrival as usize].get_or_init(new), parts.template_hash());
        if let Ok(template) = store::find(hash, parts)
            && admitted.has(template)
        {
            return Some(template);
        }
        let policy = if arrival == Arrival::Written { &WRITES } else { &LOADS };
        let needed = policy.keys_needed(admitted.len.load(Relaxed).saturating_sub(admitted.forgiven.load(Relaxed)))?;
        if needed > 1 && !admitted.counts_to(needed, hash, policy) {
            return None;
        }
        let template = store::intern(hash, parts)?;
        let (word, mask) = admitted.bit(template);
        admitted.len.fetch_add(usize::from(word.fetch_or(mask, Relaxed) & mask == 0), Relaxed);
        Some(template)
    }
}

impl Admitted {
    fn bit(&self, template: Template) -> (&AtomicU64, u64) {
        (&self.bits[template.number() / 64], 1 << (template.number() % 64))
    }

    fn has(&self, template: Template) -> bool {
        let (word, mask) = self.bit(template);
        word.load(Relaxed) & mask != 0
    }

    /// Counts a key, and returns whether its template now has enough. Templates that share a counter hold a majority vote.
    fn counts_to(&self, needed: u32, hash: u64, policy: &Policy) -> bool {
        let counter =
            &self.candidates.get_or_init(|| zeroed(policy.candidates))[hash as usize & (policy.candidates - 1)];
        let (tag, former) = ((hash >> 48) as u32, counter.load(Relaxed));
        let (holder, count) = match (former >> COUNT_BITS, former % (1 << COUNT_BITS)) {
            (holder, count) if holder == tag => (tag, count + 1),
            (_, ..=1) => (tag, 1),
            (holder, count) => (holder, count - 1),
        };
        let is_enough = holder == tag && count >= needed;
        counter.store(if is_enough { 0 } else { holder << COUNT_BITS | count }, Relaxed);
        is_enough
    }
}

/// After so many keys in a row that could not be packed, only one in [`SAMPLED`] is split.
const MOST_FAILURES: u32 = 64;
const SAMPLED: u32 = 16;

/// Packs the keys of one owner.
#[derive(Default)]
pub struct Packer {
    /// For each arrival, by a hash of a key's length and first bytes.
    recent: [[Template; 16]; 2],
    failures: u32,
    templates: Templates,
}

impl Packer {
    /// A packer that shares a server's templates. The default has its own.
    pub fn new(templates: &Templates) -> Self {
        Packer { recent: Default::default(), failures: 0, templates: templates.clone() }
    }

    /// The templates that it shares.
    pub fn templates(&self) -> &Templates {
        &self.templates
    }

    /// Lends `f` the template and the ID of a key, if it has an ID of at most `room` bytes.
    #[inline(always)]
    pub(crate) fn pack<R>(
        &mut self,
        key: &[u8],
        arrival: Arrival,
        room: usize,
        f: impl FnOnce(Option<(Template, &[u8])>) -> R,
    ) -> R {
        let (id, parts);
        f('packed: {
            // Only the IDs 0 to 15 take less than two bytes.
            if room < 2 || !(4..=MAX_TEXT).contains(&key.len()) {
                break 'packed None;
            }
            let start = u32::from_le_bytes([key[0], key[1], key[2], key[3]]);
            let place = (start.wrapping_add(key.len() as u32).wrapping_mul(0x9e37_79b1) >> 28) as usize;
            let recent = self.recent[arrival as usize][place];
            id = if recent.number() != 0
                && let Some(place) = recent.strip(key)
            {
                Id::within(key, place)
            } else {
                None
            };
            if let Some(id) = &id {
                break 'packed (id.len() <= room).then_some((recent, &id[..]));
            }
            self.failures = self.failures.wrapping_add(1);
            if self.failures > MOST_FAILURES && !self.failures.is_multiple_of(SAMPLED) {
                break 'packed None;
            }
            parts = self.split(key, arrival, place, room);
            parts.as_ref().map(|(template, id)| (*template, &id[..]))
        })
    }

    #[inline(never)]
    fn split(&mut self, key: &[u8], arrival: Arrival, place: usize, room: usize) -> Option<(Template, Id)> {
        let parts = Parts::of_text(key).filter(|parts| parts.id.len() <= room)?;
        let template = self.templates.admit(&parts, arrival)?;
        (self.recent[arrival as usize][place], self.failures) = (template, 0);
        Some((template, parts.id))
    }
}

//! How far has the stream got, and who waits for it?
//!
//! ```text
//!   level: 1,200      a number that only grows
//!   waits: 1,250 → (owner, token) · 1,300 → … · 1,300 → …
//! ```
//!
//! One watermark per level: appended (in the journal), written (handed to the operating system), fsynced. An I/O thread with held
//! replies waits here, and so does a reader that has read everything, for the next byte.
//!
//! No lost call: who waits puts itself in the list, publishes the earliest offset waited for, and then looks at the level;
//! who advances raises the level and then looks at the earliest offset. Both sequentially consistent, so one sees the other.
//!
//! Costs: advancing past no waiter is an atomic maximum and a load; waiting is a short lock and O(waiters), of which
//! there are a few for each thread. Neither allocates.

use crate::sync::{AtomicU64, Mutex, Ordering};
use newtypes::ReplOffset;
use std::collections::VecDeque;
use std::sync::Arc;

/// Somebody who waits for a level. Called without locks held, from the thread that advanced; short, and never blocking.
pub trait Reached: Send + Sync {
    /// The offset that was waited for under this token has been reached, or the levels began anew: look again.
    fn reached(&self, token: u64);
}

/// A level and those who wait for it.
pub struct Watermark {
    level: AtomicU64,
    /// The earliest offset in `waits`, plus one; 0 when nobody waits.
    earliest: AtomicU64,
    resets: AtomicU64,
    waits: Mutex<Waits>,
}

#[derive(Default)]
struct Waits {
    next: u64,
    /// Ordered by offset, and then by age.
    list: VecDeque<Wait>,
}

struct Wait {
    id: WaitId,
    owner: Arc<dyn Reached>,
    token: u64,
}

/// The name of a wait, by which it can be withdrawn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WaitId(ReplOffset, u64);

impl Watermark {
    /// A level that stands at `at`.
    pub fn new(at: ReplOffset) -> Self {
        Watermark {
            level: AtomicU64::new(at.0),
            earliest: AtomicU64::new(0),
            resets: AtomicU64::new(0),
            waits: Mutex::new(Waits::default()),
        }
    }

    /// How far the level is.
    pub fn get(&self) -> ReplOffset {
        ReplOffset(self.level.load(Ordering::SeqCst))
    }

    /// Raises the level to `to`, if it is below, and calls everybody who waited for that.
    #[inline]
    pub fn advance(&self, to: ReplOffset) {
        self.level.fetch_max(to.0, Ordering::SeqCst);
        self.notify(to);
    }

    /// Like [`Watermark::advance`]. If the level is at `from`, its cache line is fetched once instead of twice.
    #[inline]
    pub(crate) fn advance_from(&self, from: ReplOffset, to: ReplOffset) {
        if self.level.compare_exchange(from.0, to.0, Ordering::SeqCst, Ordering::SeqCst).is_err() {
            self.level.fetch_max(to.0, Ordering::SeqCst);
        }
        self.notify(to);
    }

    /// Calls the waiters, after the level was raised to `to`.
    #[inline]
    fn notify(&self, to: ReplOffset) {
        let earliest = self.earliest.load(Ordering::SeqCst);
        if earliest != 0 && earliest <= to.0.saturating_add(1) {
            self.call_reached();
        }
    }

    /// Sets the level to `to`, be it lower, and calls everybody: what they waited for belongs to another history now.
    pub fn reset(&self, to: ReplOffset) {
        self.level.store(to.0, Ordering::SeqCst);
        self.resets.fetch_add(1, Ordering::SeqCst);
        self.wake_all();
    }

    /// Counts the calls of [`Watermark::reset`], each of which ends all waits.
    pub fn resets(&self) -> u64 {
        self.resets.load(Ordering::SeqCst)
    }

    /// Calls every waiter, whether or not its offset was reached.
    pub fn wake_all(&self) {
        let all = {
            let mut waits = self.waits.lock();
            self.earliest.store(0, Ordering::SeqCst);
            std::mem::take(&mut waits.list)
        };
        all.into_iter().for_each(|wait| wait.owner.reached(wait.token));
    }

    /// Asks to be called once when the level has reached `offset`; `None` if it has already, and no call will come.
    pub fn wait(&self, offset: ReplOffset, owner: Arc<dyn Reached>, token: u64) -> Option<WaitId> {
        let mut waits = self.waits.lock();
        let id = WaitId(offset, waits.next);
        waits.next += 1;
        let index = waits.list.iter().rposition(|wait| wait.id.0 <= offset).map_or(0, |before| before + 1);
        waits.list.insert(index, Wait { id, owner, token });
        self.publish_earliest(&waits);
        if self.get() < offset {
            return Some(id);
        }
        waits.list.remove(index);
        self.publish_earliest(&waits);
        None
    }

    /// Withdraws a wait; its call may be under way already.
    pub fn cancel(&self, id: WaitId) {
        let mut waits = self.waits.lock();
        waits.list.retain(|wait| wait.id != id);
        self.publish_earliest(&waits);
    }

    /// How many wait.
    pub fn waiting(&self) -> usize {
        self.waits.lock().list.len()
    }

    fn publish_earliest(&self, waits: &Waits) {
        let earliest = waits.list.front().map_or(0, |wait| wait.id.0.0.saturating_add(1));
        // Every thread reads the level, which is on the same cache line.
        if self.earliest.load(Ordering::SeqCst) != earliest {
            self.earliest.store(earliest, Ordering::SeqCst);
        }
    }

    #[inline(never)]
    fn call_reached(&self) {
        loop {
            let mut waits = self.waits.lock();
            let level = self.get();
            let Some(wait) = waits.list.pop_front_if(|wait| wait.id.0 <= level) else { return };
            self.publish_earliest(&waits);
            let is_last = waits.list.front().is_none_or(|next| next.id.0 > level);
            drop(waits);
            wait.owner.reached(wait.token);
            if is_last {
                return;
            }
        }
    }
}

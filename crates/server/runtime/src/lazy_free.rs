//! Frees large values on a background thread, without letting them pile up.
//!
//! The thread yields its CPU often, so that it delays no client. On a busy CPU it then gets almost none, and clients that overwrite
//! values allocate faster than it frees. The size of the backlog does not show that: one deleted value may be most of the data set.
//! So the backlog is *overdue* once the process has grown by `MOST_GROWTH` since it began. Then the thread stops yielding, and
//! callers free further values themselves.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use crate::background::{Lane, let_others_run};

/// By how many bytes the process may grow while values wait to be freed.
const MOST_GROWTH: u64 = 8 << 20;

/// A caller frees at most so many allocations itself, which takes some milliseconds. Larger values cannot be made faster than one thread
/// frees them.
const MOST_EFFORT: usize = 100_000;

/// See the module's page.
pub struct LazyFree {
    lane: Lane,
    backlog: Arc<Backlog>,
}

struct Backlog {
    objects: AtomicUsize,
    /// The bytes that were in use when it began.
    baseline: AtomicU64,
    used: fn() -> u64,
}

impl Backlog {
    fn is_overdue(&self) -> bool {
        (self.used)() > self.baseline.load(Relaxed) + MOST_GROWTH
    }
}

thread_local! {
    /// The backlog that this thread works off.
    static OWN: OnceCell<Arc<Backlog>> = const { OnceCell::new() };
}

/// For the freeing thread to call often: yields the CPU, unless its backlog is overdue.
pub fn pace() {
    let_others_run(|| OWN.with(|own| own.get().is_none_or(|backlog| !backlog.is_overdue())));
}

impl LazyFree {
    /// `used` returns the bytes that the process has allocated.
    pub fn new(used: fn() -> u64) -> Self {
        let backlog = Arc::new(Backlog { objects: AtomicUsize::new(0), baseline: AtomicU64::new(0), used });
        LazyFree { lane: Lane::new("lazyfree"), backlog }
    }

    /// Runs `free`, which frees so many objects: in the background, or here if the backlog is overdue and that takes
    /// at most `MOST_EFFORT` steps.
    pub fn submit(&self, objects: usize, effort: usize, free: impl FnOnce() + Send + 'static) {
        if self.pending() == 0 {
            self.backlog.baseline.store((self.backlog.used)(), Relaxed);
        } else if effort <= MOST_EFFORT && self.backlog.is_overdue() {
            return free();
        }
        let backlog = self.backlog.clone();
        backlog.objects.fetch_add(objects, Relaxed);
        self.lane.submit(move || {
            OWN.with(|own| _ = own.get_or_init(|| backlog.clone()));
            free();
            backlog.objects.fetch_sub(objects, Relaxed);
        });
    }

    /// How many objects are yet to be freed.
    pub fn pending(&self) -> usize {
        self.backlog.objects.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn callers_free_by_themselves_once_the_process_has_outgrown_a_stalled_backlog() {
        static USED: AtomicU64 = AtomicU64::new(1 << 30);
        let lazy = LazyFree::new(|| USED.load(Relaxed));
        let (resume, stall) = mpsc::channel::<()>();
        lazy.submit(1, 1, move || _ = stall.recv());
        USED.fetch_add(MOST_GROWTH, Relaxed);
        lazy.submit(2, 1, || ());
        assert_eq!(lazy.pending(), 3, "a large backlog alone delays no caller");
        USED.fetch_add(1, Relaxed);
        lazy.submit(4, MOST_EFFORT, || ());
        lazy.submit(8, MOST_EFFORT + 1, || ());
        assert_eq!(lazy.pending(), 11);
        drop(resume);
        lazy.lane.drain();
        let (_resume, stall) = mpsc::channel::<()>();
        lazy.submit(1, 1, move || _ = stall.recv());
        lazy.submit(2, 1, || ());
        assert_eq!(lazy.pending(), 3, "a new backlog starts from the present size");
    }
}

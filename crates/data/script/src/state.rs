//! The Lua state of a function library, and how several threads call its functions at once.
//!
//! The variables of a library outlive a call. Most libraries never change them after loading, or only once, to initialize
//! something. While a library is *stable* in that sense, each thread calls its functions on a copy:
//!
//! ```text
//!   stable ─► call on the thread's copy ─ writes to old state? ─ no ─► done
//!     ▲                                     └ yes ─► copy dropped, data rolled back, repeated under the global lock
//!     │                                                                                       │
//!     └─ enough calls in a row change nothing ◄─ unstable: calls run on the original ◄────────┘
//! ```
//!
//! Invariants
//! 1. The original changes only under the global lock, and all copies are dropped then. So every call sees the state that the
//!    calls before it have left, as if they had run one after the other.
//! 2. The original is collected before it is copied, so no collection of a copy can remove an entry of a weak table.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use lua::Memory;
use parking_lot::Mutex;

/// Threads beyond this many share copies.
const COPIES: usize = 64;

/// A larger state is not copied, so its library always needs the global lock.
const LARGEST_COPIED: usize = 4 << 20;

/// A library is stable again after so many calls without a change, and one more for each [`BYTES_PER_CALL`] of its state. Those
/// calls pay for the copies.
const CALLS_UNTIL_STABLE: usize = 16;
const BYTES_PER_CALL: usize = 512;

/// The state of one library.
pub(crate) struct State {
    original: Mutex<Original>,
    /// A call is running on the original. The mutex cannot show that, because a metrics scrape takes it too.
    is_running: AtomicBool,
    is_stable: AtomicBool,
    copies: OnceLock<Box<[Slot]>>,
}

struct Original {
    memory: Memory,
    /// Calls since the last change.
    unchanged: usize,
    /// The size of the state when it was last collected.
    bytes: usize,
}

/// A thread's copy, while that is not in use.
#[derive(Default)]
#[repr(align(128))]
struct Slot(Mutex<Option<Box<Memory>>>);

impl State {
    /// The state that loading has left. `collect` collects its garbage and returns its size.
    pub(crate) fn new(mut memory: Memory, collect: impl FnOnce(&mut Memory) -> usize) -> Self {
        let bytes = collect(&mut memory);
        let original = Mutex::new(Original { memory, unchanged: 0, bytes });
        let is_stable = AtomicBool::new(bytes <= LARGEST_COPIED);
        State { original, is_running: AtomicBool::new(false), is_stable, copies: OnceLock::new() }
    }

    pub(crate) fn is_stable(&self) -> bool {
        self.is_stable.load(Ordering::Acquire)
    }

    /// Calls `call` on the thread's copy; `None` if the library is not stable. `call` also returns whether it has changed the state.
    pub(crate) fn on_copy<R>(&self, thread: usize, call: impl FnOnce(&mut Memory) -> (R, bool)) -> Option<R> {
        if !self.is_stable() {
            return None;
        }
        let slot = &self.copies.get_or_init(|| (0..COPIES).map(|_| Slot::default()).collect())[thread % COPIES].0;
        // It is taken out, because a long call lets other clients of its thread run.
        let copy = slot.lock().take();
        let mut copy = copy.unwrap_or_else(|| Box::new(self.original.lock().memory.clone()));
        let (result, has_changed) = call(&mut copy);
        if !has_changed {
            *slot.lock() = Some(copy);
        }
        Some(result)
    }

    /// Calls `call` on the original, under the global lock; `None` if one of the library's functions is running already.
    pub(crate) fn on_original<R>(
        &self,
        call: impl FnOnce(&mut Memory) -> (R, bool),
        collect: impl FnOnce(&mut Memory) -> usize,
    ) -> Option<R> {
        if self.is_running.swap(true, Ordering::Relaxed) {
            return None;
        }
        let original = &mut *self.original.lock();
        let (result, has_changed) = call(&mut original.memory);
        self.is_running.store(false, Ordering::Relaxed);
        if has_changed {
            original.unchanged = 0;
            if self.is_stable.swap(false, Ordering::AcqRel) {
                self.slots().for_each(|slot| *slot.lock() = None);
            }
        } else if !self.is_stable() {
            original.unchanged += 1;
            if original.unchanged >= CALLS_UNTIL_STABLE + original.bytes / BYTES_PER_CALL {
                (original.unchanged, original.bytes) = (0, collect(&mut original.memory));
                self.is_stable.store(original.bytes <= LARGEST_COPIED, Ordering::Release);
            }
        }
        Some(result)
    }

    /// The memory of the original and the copies, except those that are in use.
    pub(crate) fn bytes(&self) -> usize {
        let copies = self.slots().filter_map(|slot| Some(slot.lock().as_ref()?.bytes()));
        self.original.try_lock().map_or(0, |original| original.memory.bytes()) + copies.sum::<usize>()
    }

    fn slots(&self) -> impl Iterator<Item = &Mutex<Option<Box<Memory>>>> {
        self.copies.get().into_iter().flatten().map(|slot| &slot.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_waits_while_the_original_is_being_measured() {
        let state = State::new(Memory::default(), |_| 0);
        let measuring = state.original.lock();
        std::thread::scope(|scope| {
            let call = scope.spawn(|| state.on_original(|_| (7, false), |_| 0));
            while !state.is_running.load(Ordering::Relaxed) && !call.is_finished() {
                std::thread::yield_now();
            }
            drop(measuring);
            assert_eq!(call.join().expect("no panic"), Some(7));
        });
    }
}

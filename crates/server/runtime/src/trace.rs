//! Stack traces of other threads, for the watchdog. The thread gets `SIGALRM`, whose handler (`crash.rs`) logs its stack.

use std::cell::Cell;
use std::marker::PhantomData;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Registered threads: the caller's number, and the system's handle as an integer.
static THREADS: Mutex<Vec<(usize, usize)>> = Mutex::new(Vec::new());

thread_local! {
    static IS_EXEMPT: Cell<bool> = const { Cell::new(false) };
}

/// This thread belongs to a second server in the process, whose numbers would hide those of the first.
pub fn exempt_this_thread() {
    IS_EXEMPT.set(true);
}

fn threads() -> MutexGuard<'static, Vec<(usize, usize)>> {
    THREADS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps the thread that made it registered. It cannot move to another thread.
#[must_use]
pub struct Registered(usize, PhantomData<*const ()>);

/// Registers the calling thread under `number`.
pub fn register(number: usize) -> Registered {
    if !IS_EXEMPT.get() {
        threads().push((number, this_thread()));
    }
    Registered(number, PhantomData)
}

fn this_thread() -> usize {
    // SAFETY: the call has no precondition.
    unsafe { libc::pthread_self() as usize }
}

impl Drop for Registered {
    fn drop(&mut self) {
        threads().retain(|entry| *entry != (self.0, this_thread()));
    }
}

/// Makes the thread that has last registered under this number log its stack trace.
pub fn request(number: usize) {
    let threads = threads();
    if let Some((_, handle)) = threads.iter().rfind(|(registered, _)| *registered == number) {
        // SAFETY: the thread is alive: it deregisters itself, under the lock that is held here.
        unsafe { libc::pthread_kill(*handle as libc::pthread_t, libc::SIGALRM) };
    }
}

//! Stack traces of other threads, for the watchdog. The thread gets `SIGALRM`, whose handler (`crash.rs`) logs its stack.

use std::marker::PhantomData;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Registered threads: the caller's number, and the system's handle as an integer.
static THREADS: Mutex<Vec<(usize, usize)>> = Mutex::new(Vec::new());

fn threads() -> MutexGuard<'static, Vec<(usize, usize)>> {
    THREADS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps the thread that made it registered. It cannot move to another thread.
#[must_use]
pub struct Registered(usize, PhantomData<*const ()>);

/// Registers the calling thread under `number`.
pub fn register(number: usize) -> Registered {
    // SAFETY: the call has no precondition.
    let handle = unsafe { libc::pthread_self() };
    threads().push((number, handle as usize));
    Registered(number, PhantomData)
}

impl Drop for Registered {
    fn drop(&mut self) {
        threads().retain(|(number, _)| *number != self.0);
    }
}

/// Makes the thread with this number log its stack trace, if it is registered.
pub fn request(number: usize) {
    let threads = threads();
    if let Some((_, handle)) = threads.iter().find(|(registered, _)| *registered == number) {
        // SAFETY: the thread is alive: it deregisters itself, under the lock that is held here.
        unsafe { libc::pthread_kill(*handle as libc::pthread_t, libc::SIGALRM) };
    }
}

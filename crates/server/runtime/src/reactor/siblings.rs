//! Keeps the order of arrival between [`Reactor`](super::Reactor)s on different threads, while their load is light.
//!
//! Two requests that arrive microseconds apart wake two threads, and either may run first. A handler that is about to do
//! something that must not overtake earlier requests calls [`Sibling::await_others`]. That waits until each other loop has
//! finished the turn that serves what its sockets hold now.
//!
//! Invariants
//! 1. An event is in its loop's poll, or that loop shows [`SERVING`]. So a loop first waits until its poll has events, then
//!    shows its turn, and only then takes them. This costs a system call per turn.
//! 2. No loop waits for one that is waiting itself, and none waits twice in a turn or longer than [`LONGEST_WAIT`].
//! 3. A loop under sustained load does not wait, is not awaited, and makes no additional system call.

use std::io;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::time::{Duration, Instant};

use super::poller::Poller;
use crate::stream;

/// Long enough for a thread that has to wait for a CPU.
const LONGEST_WAIT: Duration = Duration::from_millis(20);
/// A wait yields the CPU for so long, and then sleeps for this time between its checks.
const SHORT_WAIT: Duration = Duration::from_micros(100);
/// How soon a loaded loop notices that its load has ended.
const LOAD_CHECK: Duration = Duration::from_millis(16);

/// The phases of a loop, in the low bits of [`Progress::state`].
const IDLE: u64 = 0;
const SERVING: u64 = 1;
/// It is waiting, under load, or not running.
const UNORDERED: u64 = 2;
/// The bits above the phase count turns.
const TURN: u64 = 4;

/// What a loop shows to the others. Only its own thread writes it.
#[derive(Debug)]
#[repr(align(128))]
struct Progress {
    selector: RawFd,
    state: AtomicU64,
    /// This turn has not waited yet, and its load is light.
    may_wait: AtomicBool,
}

/// One of several loops that keep their order.
#[derive(Clone, Debug)]
pub struct Sibling {
    all: Arc<[Progress]>,
    me: usize,
}

impl Sibling {
    /// One for each of these polls.
    pub(super) fn of(selectors: impl Iterator<Item = RawFd>) -> impl Iterator<Item = Sibling> {
        let new = |selector| Progress { selector, state: AtomicU64::new(UNORDERED), may_wait: AtomicBool::new(false) };
        let all: Arc<[Progress]> = selectors.map(new).collect();
        (0..all.len()).map(move |me| Sibling { all: all.clone(), me })
    }

    /// Waits for the events of the next turn.
    pub(super) fn begin_turn(&self, poller: &mut Poller, timeout: Option<Duration>, is_loaded: bool) -> io::Result<()> {
        self.all[self.me].may_wait.store(!is_loaded, Relaxed);
        if is_loaded {
            self.show(0, UNORDERED);
            return poller.wait(Some(timeout.map_or(LOAD_CHECK, |timeout| timeout.min(LOAD_CHECK))));
        }
        self.show(0, IDLE);
        poller.wait_with(timeout, |poller, timeout| {
            let ms = timeout.map_or(-1, |it| it.as_micros().div_ceil(1000).try_into().unwrap_or(i32::MAX));
            if ms != 0 {
                stream::poll(&mut [readable(self.all[self.me].selector)], ms);
            }
            self.show(TURN, SERVING);
            poller.poll(Some(Duration::ZERO))
        })
    }

    /// The loop makes no more turns.
    pub(super) fn leave(&self) {
        self.show(0, UNORDERED);
    }

    /// Called by the loop's own handler. See the head of this file.
    #[inline]
    pub fn await_others(&self) {
        if self.all[self.me].may_wait.load(Relaxed) {
            self.all[self.me].may_wait.store(false, Relaxed);
            self.show(0, UNORDERED);
            self.wait();
            self.show(0, SERVING);
        }
    }

    #[inline(never)]
    fn wait(&self) {
        let others = self.all.iter().map(|other| (other, other.state.load(SeqCst)));
        let mut awaited = Vec::from_iter(others.filter(|(_, state)| state % TURN != UNORDERED));
        let began = Instant::now();
        while !awaited.is_empty() {
            let mut polls = Vec::from_iter(awaited.iter().map(|(other, _)| readable(other.selector)));
            stream::poll(&mut polls, 0);
            let mut has_events = polls.iter().map(|poll| poll.revents != 0);
            awaited
                .retain(|(other, first)| is_behind(*first, other.state.load(SeqCst), has_events.next() == Some(true)));
            match began.elapsed() {
                waited if awaited.is_empty() || waited > LONGEST_WAIT => return,
                waited if waited > SHORT_WAIT => std::thread::sleep(SHORT_WAIT),
                _ => std::thread::yield_now(),
            }
        }
    }

    fn show(&self, turns: u64, phase: u64) {
        let state = &self.all[self.me].state;
        state.store(state.load(Relaxed) / TURN * TURN + turns + phase, SeqCst);
    }
}

/// Whether a loop may still have events that it had in the state `first`. The next turn after that takes them all.
fn is_behind(first: u64, now: u64, has_events: bool) -> bool {
    let turns = now / TURN - first / TURN;
    match now % TURN {
        IDLE => turns == 0 && has_events,
        SERVING => turns <= 1,
        _ => false,
    }
}

fn readable(fd: RawFd) -> libc::pollfd {
    libc::pollfd { fd, events: libc::POLLIN, revents: 0 }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::AsRawFd;
    use std::os::unix::net::UnixStream;

    use super::*;

    /// How long `await_others` takes beside a loop that stays in this phase.
    fn wait_beside(phase: u64, has_events: bool, own_is_loaded: bool) -> Duration {
        let (mut client, socket) = UnixStream::pair().unwrap();
        let mut poller = Poller::new().unwrap();
        let siblings = Vec::from_iter(Sibling::of([poller.alarm.selector, socket.as_raw_fd()].into_iter()));
        siblings[1].show(0, phase);
        client.write_all(&b"request"[..usize::from(has_events)]).unwrap();
        siblings[0].begin_turn(&mut poller, Some(Duration::ZERO), own_is_loaded).unwrap();
        assert_eq!(siblings[0].all[0].may_wait.load(Relaxed), !own_is_loaded);
        let began = Instant::now();
        siblings[0].await_others();
        assert!(!siblings[0].all[0].may_wait.load(Relaxed), "a turn waits once");
        began.elapsed()
    }

    #[test]
    fn a_stuck_loop_with_earlier_input_is_awaited_up_to_the_limit() {
        assert!(wait_beside(IDLE, true, false) > LONGEST_WAIT);
        assert!(wait_beside(SERVING, false, false) > LONGEST_WAIT);
        wait_beside(SERVING, true, true);
    }

    #[test]
    fn a_loop_has_caught_up_after_one_whole_turn() {
        let behind = |first, now, has_events| is_behind(5 * TURN + first, 5 * TURN + now, has_events);
        assert!(!behind(IDLE, IDLE, false) && behind(IDLE, IDLE, true));
        assert!(behind(IDLE, TURN + SERVING, false) && !behind(IDLE, TURN + IDLE, true));
        assert!(behind(SERVING, IDLE, true), "its turn began before the input arrived");
        assert!(!behind(SERVING, 2 * TURN + SERVING, true) && !behind(SERVING, UNORDERED, true));
    }
}

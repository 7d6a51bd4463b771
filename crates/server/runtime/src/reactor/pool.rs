//! Runs event loops on as few threads as their load needs.
//!
//! ```text
//!   light load                         heavy load, or a long command in loop 0
//!   thread 0: loop 0, loop 1           thread 0: loop 0
//!   thread 1: asleep                   thread 1: loop 1
//!   monitor:  checks the threads while there is work, and reassigns loops (`pool/monitor.rs`)
//! ```
//!
//! A connection stays with its loop for life, and a loop moves with all its connections between two of its iterations. So a
//! handler notices nothing, and a loop can be taken from a thread that is stuck in something else. The new thread moves the
//! sockets into its own poll, which takes two system calls for each.
//!
//! ```text
//!   poll ─► input, in its order ─► iterations ─► loops that those have woken ─► disk work ─► output that waited for it ─► poll
//! ```
//!
//! A busy thread repeats that poll for a moment before it sleeps in it (`pool/polling.rs`).
//!
//! If its [`DiskWork`] stalls, a thread loses all its loops; the pool has one more thread than loops for this.
//!
//! Invariants
//! 1. Only the thread that a loop is assigned to starts an iteration of it, and only under the loop's lock.
//! 2. No thread waits for that lock. One that finds it taken is woken by the holder.
//! 3. A poll reports the current readiness of a socket that is added, so no event is lost in a move.
//! 4. A handler that awaits disk work is called after it, or has another iteration. A thread starts with one for each
//!    new loop.
//! 5. A thread serves the events of a poll in their order, whichever of its loops they are for, unless a loop is moving.

mod monitor;
mod polling;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use structures::hint::{cold_path, unlikely};

pub use self::monitor::Workload;
use super::balance::MOST_SHARED;
use super::bell::{Bell, Sleep};
use super::busy_poll::Budget;
use super::poller::Poller;
use super::waker::{Alarm, Waker};
use super::{Core, Handler, Inbox, hang_ups};
use crate::usage::Scheduler;
use crate::{clock, trace};

/// The value of [`Thread::event_loop`] during disk work.
const DISK: usize = usize::MAX;
/// The value of [`Thread::began`] between two pieces of work.
const IDLE: u64 = u64::MAX;

/// Disk calls that iterations ask for, and that mostly return at once.
pub trait DiskWork {
    fn is_due(&self) -> bool;
    /// Whether work that is due should wait for one more poll, which does not sleep, and its iterations.
    fn postpone(&self) -> bool;
    /// Does a first part, if there is one whose result the loops should see before the rest. Returns whether it has.
    fn prepare(&self) -> bool;
    /// At most one thread may block in this or in [`DiskWork::prepare`] at a time. Returns how long an fsync in it took.
    fn run(&self) -> Duration;
    /// Leaves the work to a thread outside the pool.
    fn hand_over(&self);
}

/// See the module's documentation.
pub struct Pool<H> {
    loops: Box<[Loop<H>]>,
    threads: Box<[Thread]>,
    /// Counts the changes of [`Loop::assigned`].
    assignments: AtomicUsize,
    /// The loops whose handler is not over.
    running: AtomicUsize,
    is_over: AtomicBool,
    bell: Arc<Bell>,
    /// The end of the monitor's veto on busy polling.
    no_poll_before: AtomicU64,
}

#[repr(align(128))]
struct Loop<H> {
    /// The handler is dropped when it is over. The connections stay open until the pool is dropped.
    state: Mutex<(Option<H>, Core)>,
    inbox: Arc<Inbox>,
    assigned: AtomicUsize,
    /// The time of all its finished iterations, with their disk work except for fsyncs.
    busy_nanos: AtomicU64,
    fsync_nanos: AtomicU64,
}

#[repr(align(128))]
struct Thread {
    /// Taken by the thread while it runs.
    poller: Mutex<Option<Box<Poller>>>,
    alarm: Arc<Alarm>,
    scheduler: OnceLock<Scheduler>,
    /// When its current work began, and which loop that is for.
    began: AtomicU64,
    event_loop: AtomicUsize,
    polled_nanos: AtomicU64,
}

/// A loop, as the thread that it is assigned to knows it.
struct Assigned {
    index: usize,
    waker: Arc<Waker>,
    /// When it needs an iteration without an event, on the monotonic clock.
    due: u64,
    awaits_disk_work: bool,
    _traceable: trace::Registered,
}

/// What a thread does for a loop.
#[derive(Clone, Copy)]
enum Step {
    /// Serves the loop's events at the front of the poll's list. An iteration follows.
    Input,
    Iteration,
    /// See [`Handler::after_disk_work`].
    AfterDiskWork {
        is_done: bool,
    },
}

/// A thread's own state while it runs.
struct Running<'p> {
    me: usize,
    /// `None` while a loop has it.
    poller: &'p mut Option<Box<Poller>>,
    /// When its latest poll or piece of work ended.
    now: u64,
    budget: Budget,
}

impl<H: Handler + Send> Pool<H> {
    /// One loop for each handler. A handler's position is also its number for [`trace::request`].
    pub fn new(handlers: Vec<H>) -> io::Result<Self> {
        hang_ups::prepare();
        let pollers = (0..=handlers.len()).map(|_| Poller::new()).collect::<io::Result<Vec<_>>>()?;
        let alarms: Arc<[_]> = pollers.iter().map(|poller| poller.alarm.clone()).collect();
        let bell = Arc::new(Bell::default());
        let new_loop = |(index, handler)| {
            let core = Core { monitor: Some(bell.clone()), ..Core::new(index, Waker::new(alarms.clone())) };
            let (inbox, state) = (core.inbox.clone(), Mutex::new((Some(handler), core)));
            let (busy_nanos, fsync_nanos) = Default::default();
            Loop { state, inbox, assigned: AtomicUsize::new(0), busy_nanos, fsync_nanos }
        };
        let new_thread = |poller: Box<Poller>| Thread {
            alarm: poller.alarm.clone(),
            poller: Mutex::new(Some(poller)),
            scheduler: OnceLock::new(),
            began: AtomicU64::new(IDLE),
            event_loop: AtomicUsize::new(DISK),
            polled_nanos: AtomicU64::new(0),
        };
        Ok(Pool {
            running: AtomicUsize::new(handlers.len()),
            loops: handlers.into_iter().enumerate().map(new_loop).collect(),
            threads: pollers.into_iter().map(new_thread).collect(),
            assignments: AtomicUsize::new(1),
            is_over: AtomicBool::new(false),
            bell,
            no_poll_before: AtomicU64::new(u64::MAX),
        })
    }

    /// Where the connections for each loop go, and its waker.
    pub fn inboxes(&self) -> Vec<Arc<Inbox>> {
        self.loops.iter().map(|it| it.inbox.clone()).collect()
    }

    /// How many threads have to call [`Pool::run`], each with its own number.
    pub fn threads(&self) -> usize {
        self.threads.len()
    }

    /// Runs thread `me` until all handlers are over. An error ends the whole pool. `poll_micros` returns the longest time
    /// for which the thread may poll before a sleep.
    pub fn run(&self, me: usize, disk: &dyn DiskWork, poll_micros: impl FnMut() -> u32) -> io::Result<()> {
        let thread = &self.threads[me];
        thread.scheduler.get_or_init(Scheduler::of_this_thread);
        let mut poller = thread.poller.lock().take();
        let result = self.serve(me, &mut poller, disk, poll_micros);
        // Other threads may still remove sockets from it.
        *thread.poller.lock() = poller;
        self.end();
        result
    }

    fn serve(
        &self,
        me: usize,
        poller: &mut Option<Box<Poller>>,
        disk: &dyn DiskWork,
        mut poll_micros: impl FnMut() -> u32,
    ) -> io::Result<()> {
        let (mut mine, mut seen) = (Vec::<Assigned>::new(), 0);
        let mut thread = Running { me, poller, now: clock::monotonic_ns(), budget: Budget::default() };
        while !self.is_over.load(SeqCst) {
            let assignments = self.assignments.load(SeqCst);
            if unlikely(std::mem::replace(&mut seen, assignments) != assignments) {
                mine.clear();
                mine = self.assigned_to(me);
            }
            if unlikely(thread.poller.as_ref().is_some_and(|poller| poller.first_of_several_loops().is_some())) {
                self.serve_in_order(&mut thread, &mut mine);
            }
            for assigned in &mut mine {
                let events = thread.poller.iter().flat_map(|poller| &poller.ready);
                let has_events = || events.map(|event| event.socket.event_loop).any(|it| it == assigned.index);
                if assigned.due <= thread.now || self.is_woken(me, assigned) || has_events() {
                    self.step(&mut thread, assigned, Step::Iteration);
                }
            }
            self.iterate_woken(&mut thread, &mut mine);
            let is_due = disk.is_due();
            let is_postponed = is_due && disk.postpone();
            if !is_postponed && unlikely(is_due || mine.iter().any(|it| it.awaits_disk_work)) {
                self.work_on_disk(&mut thread, &mut mine, disk);
                self.iterate_woken(&mut thread, &mut mine);
            }
            let poller = thread.poller.as_mut().expect("no loop has it");
            // The alarm may have rung for loops that have had their iteration since. All its other reasons are checked
            // after this.
            poller.alarm.reset();
            let has_news = self.assignments.load(SeqCst) != seen || self.is_over.load(SeqCst);
            let due_of = |it: &Assigned| if self.is_woken(me, it) { 0 } else { it.due };
            let mut due = if has_news || is_postponed { 0 } else { mine.iter().map(due_of).min().unwrap_or(u64::MAX) };
            // A turn within a turn may have found events for other loops.
            poller.ready.retain(|event| {
                let event_loop = &self.loops[event.socket.event_loop];
                if event_loop.assigned.load(SeqCst) == me {
                    due = 0;
                }
                event_loop.inbox.waker().thread() == me
            });
            let timeout = (due != u64::MAX).then(|| Duration::from_nanos(due.saturating_sub(thread.now)));
            self.wait(&mut thread, timeout, u64::from(poll_micros()) * 1000)?;
            let is_one_request =
                thread.poller.as_ref().is_some_and(|it| matches!(it.ready[..], [event] if !event.hung_up));
            hang_ups::note_poll(is_one_request && self.loops.iter().all(|it| it.inbox.waker().thread() == me));
        }
        Ok(())
    }

    #[cold]
    fn assigned_to(&self, me: usize) -> Vec<Assigned> {
        let indexes = (0..self.loops.len()).filter(|index| self.loops[*index].assigned.load(SeqCst) == me);
        indexes
            .map(|index| Assigned {
                index,
                waker: self.loops[index].inbox.waker().clone(),
                due: 0,
                awaits_disk_work: false,
                _traceable: trace::register(index),
            })
            .collect()
    }

    /// Whether a loop has a notification for which this thread's alarm rings.
    fn is_woken(&self, me: usize, assigned: &Assigned) -> bool {
        assigned.waker.is_pending() && assigned.waker.thread() == me
    }

    /// Serves the poll's events until only those of one loop are left, which its iteration takes.
    #[inline(never)]
    fn serve_in_order(&self, thread: &mut Running<'_>, mine: &mut [Assigned]) {
        // A turn within a turn adds events, and a loop that is moving takes none.
        for _ in 0..thread.poller.as_ref().map_or(0, |poller| poller.ready.len()) {
            let first = thread.poller.as_ref().and_then(|poller| poller.first_of_several_loops());
            let Some(assigned) = mine.iter_mut().find(|it| Some(it.index) == first) else { return };
            self.step(thread, assigned, Step::Input);
        }
    }

    /// Serves the loops that others have woken since the poll, such as one with a replica after a write.
    #[inline]
    fn iterate_woken(&self, thread: &mut Running<'_>, mine: &mut [Assigned]) {
        for assigned in mine {
            if self.is_woken(thread.me, assigned) {
                self.step(thread, assigned, Step::Iteration);
            }
        }
    }

    /// Does the disk work or hands it over, and calls the handlers that await it. Another thread may have taken it
    /// meanwhile.
    #[inline(never)]
    fn work_on_disk(&self, thread: &mut Running<'_>, mine: &mut [Assigned], disk: &dyn DiskWork) {
        let connections: usize = mine.iter().map(|it| self.loops[it.index].inbox.connections()).sum();
        let charged = mine.first().map(|it| it.index).filter(|_| connections <= MOST_SHARED);
        let mut resume = |thread: &mut Running<'_>, is_done| {
            for assigned in mine.iter_mut().filter(|it| it.awaits_disk_work) {
                self.step(thread, assigned, Step::AfterDiskWork { is_done });
            }
        };
        match charged {
            _ if !disk.is_due() => {}
            Some(charged) => {
                self.begin(thread, DISK);
                if disk.prepare() {
                    self.finish(thread, charged);
                    resume(thread, false);
                    self.begin(thread, DISK);
                }
                let fsync = (disk.run().as_nanos() as u64).min(clock::monotonic_ns().saturating_sub(thread.now));
                self.loops[charged].fsync_nanos.fetch_add(fsync, Relaxed);
                thread.now += fsync;
                self.finish(thread, charged);
            }
            None => disk.hand_over(),
        }
        resume(thread, true);
    }

    /// Runs a loop, unless it belongs to another thread by now, or its former thread still has it.
    #[inline(never)]
    fn step(&self, thread: &mut Running<'_>, assigned: &mut Assigned, step: Step) {
        let (me, index, event_loop) = (thread.me, assigned.index, &self.loops[assigned.index]);
        (assigned.due, assigned.awaits_disk_work) = (u64::MAX, false);
        if event_loop.assigned.load(SeqCst) != me {
            return;
        }
        let Some(mut state) = event_loop.state.try_lock() else { return };
        if let (Some(handler), core) = &mut *state {
            std::mem::swap(&mut core.poller, thread.poller);
            if unlikely(event_loop.inbox.waker().thread() != me) {
                core.move_sockets(me);
                thread.now = clock::monotonic_ns();
            }
            self.begin(thread, index);
            match step {
                Step::Input => core.serve_first(handler),
                Step::Iteration => core.turn(handler),
                Step::AfterDiskWork { is_done } => {
                    handler.after_disk_work(is_done);
                    core.write(handler);
                }
            }
            self.finish(thread, index);
            let is_over = unlikely(handler.is_over());
            if is_over {
                core.finish(handler);
            } else if matches!(step, Step::Input) {
                assigned.due = 0;
            } else if handler.awaits_disk_work() {
                (assigned.due, assigned.awaits_disk_work) = (0, true);
            } else if let Some(timeout) = core.timeout(handler) {
                assigned.due = thread.now.saturating_add(timeout.as_nanos().try_into().unwrap_or(u64::MAX));
            }
            std::mem::swap(&mut core.poller, thread.poller);
            if is_over {
                state.0 = None;
                if self.running.fetch_sub(1, SeqCst) == 1 {
                    self.end();
                }
            }
        } else if let Some(poller) = thread.poller {
            cold_path();
            poller.ready.retain(|event| event.socket.event_loop != index);
            event_loop.inbox.waker().take();
        }
        drop(state);
        // Orders the unlock before the load, as `assign` orders its store before the other thread's `try_lock`.
        std::sync::atomic::fence(SeqCst);
        let owner = event_loop.assigned.load(SeqCst);
        if unlikely(owner != me) {
            self.assignments.fetch_add(1, SeqCst);
            self.threads[owner].alarm.ring();
        }
    }

    /// Shows the monitor that the thread works for a loop, or on the [`DISK`].
    #[inline]
    fn begin(&self, thread: &Running<'_>, event_loop: usize) {
        let shown = &self.threads[thread.me];
        shown.event_loop.store(event_loop, Relaxed);
        shown.began.store(thread.now, SeqCst);
        if self.loops.len() > 1 || event_loop == DISK {
            self.bell.ring(Sleep::Park);
        }
    }

    /// Counts that work as the load of loop `charged`.
    #[inline]
    fn finish(&self, thread: &mut Running<'_>, charged: usize) {
        self.threads[thread.me].began.store(IDLE, Relaxed);
        let began = std::mem::replace(&mut thread.now, clock::monotonic_ns());
        let took = thread.now.saturating_sub(began);
        self.loops[charged].busy_nanos.fetch_add(took, Relaxed);
        thread.budget.note_work(took);
    }

    /// Ends all threads.
    fn end(&self) {
        self.is_over.store(true, SeqCst);
        self.threads.iter().for_each(|thread| thread.alarm.ring());
        self.bell.wake();
    }
}

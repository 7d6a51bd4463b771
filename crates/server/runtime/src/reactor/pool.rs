//! Runs event loops on as few threads as their load needs.
//!
//! ```text
//!   light load                         heavy load, or a long command in loop 0
//!   thread 0: loop 0, loop 1           thread 0: loop 0
//!   thread 1: asleep                   thread 1: loop 1
//!   monitor:  checks every 2 ms while there is work, and reassigns loops (`balance.rs`)
//! ```
//!
//! A connection stays with its loop for life, and a loop moves with all its connections between two of its iterations. So a
//! handler notices nothing, and a loop can be taken from a thread that is stuck in something else. The new thread moves the
//! sockets into its own poll, which takes two system calls for each.
//!
//! Between iterations a thread may do [`DiskWork`]. If that stalls, it loses all its loops; the pool has one more thread than
//! loops for this.
//!
//! Invariants
//! 1. Only the thread that a loop is assigned to starts an iteration of it, and only under the loop's lock.
//! 2. No thread waits for that lock. One that finds it taken is woken by the holder.
//! 3. A poll reports the current readiness of a socket that is added, so no event is lost in a move.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::balance::{Balance, Load, MOST_SHARED, Placement, Work};
use super::poller::Poller;
use super::waker::{Alarm, Waker};
use super::{Core, Handler, Inbox};
use crate::usage::{Scheduled, Scheduler};
use crate::{clock, trace};

/// How often the monitor looks for stalls. Each look costs a wakeup.
const CHECK: Duration = Duration::from_millis(2);
/// How long load is measured before threads are split or merged.
const WINDOW: Duration = Duration::from_millis(20);

/// The value of [`Thread::event_loop`] during disk work.
const DISK: usize = usize::MAX;
/// The value of [`Thread::began`] between two pieces of work.
const IDLE: u64 = u64::MAX;

/// Disk calls that iterations ask for, and that mostly return at once.
pub trait DiskWork {
    fn is_due(&self) -> bool;
    /// At most one thread may block in this at a time.
    fn run(&self);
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
    is_monitor_parked: AtomicBool,
    monitor: (Mutex<()>, Condvar),
}

#[repr(align(128))]
struct Loop<H> {
    /// The handler is dropped when it is over. The connections stay open until the pool is dropped.
    state: Mutex<(Option<H>, Core)>,
    inbox: Arc<Inbox>,
    assigned: AtomicUsize,
    /// The time of all its finished iterations, with their disk work.
    busy_nanos: AtomicU64,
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
}

/// A loop, as the thread that it is assigned to knows it.
struct Assigned {
    index: usize,
    /// When it needs an iteration without an event, on the monotonic clock.
    due: u64,
    _traceable: trace::Registered,
}

impl<H: Handler + Send> Pool<H> {
    /// One loop for each handler. A handler's position is also its number for [`trace::request`].
    pub fn new(handlers: Vec<H>) -> io::Result<Self> {
        let pollers = (0..=handlers.len()).map(|_| Poller::new()).collect::<io::Result<Vec<_>>>()?;
        let alarms: Arc<[_]> = pollers.iter().map(|poller| poller.alarm.clone()).collect();
        let new_loop = |(index, handler)| {
            let core = Core::new(index, Waker::new(alarms.clone()), None);
            let (inbox, state) = (core.inbox.clone(), Mutex::new((Some(handler), core)));
            Loop { state, inbox, assigned: AtomicUsize::new(0), busy_nanos: AtomicU64::new(0) }
        };
        let new_thread = |poller: Box<Poller>| Thread {
            alarm: poller.alarm.clone(),
            poller: Mutex::new(Some(poller)),
            scheduler: OnceLock::new(),
            began: AtomicU64::new(IDLE),
            event_loop: AtomicUsize::new(DISK),
        };
        Ok(Pool {
            running: AtomicUsize::new(handlers.len()),
            loops: handlers.into_iter().enumerate().map(new_loop).collect(),
            threads: pollers.into_iter().map(new_thread).collect(),
            assignments: AtomicUsize::new(1),
            is_over: AtomicBool::new(false),
            is_monitor_parked: AtomicBool::new(false),
            monitor: Default::default(),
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

    /// Runs thread `me` until all handlers are over. An error ends the whole pool.
    pub fn run(&self, me: usize, disk: &dyn DiskWork) -> io::Result<()> {
        let thread = &self.threads[me];
        thread.scheduler.get_or_init(Scheduler::of_this_thread);
        let mut poller = thread.poller.lock().take();
        let result = self.serve(me, &mut poller, disk);
        // Other threads may still remove sockets from it.
        *thread.poller.lock() = poller;
        self.end();
        result
    }

    fn serve(&self, me: usize, poller: &mut Option<Box<Poller>>, disk: &dyn DiskWork) -> io::Result<()> {
        let (mut mine, mut seen, mut has_polled) = (Vec::<Assigned>::new(), 0, true);
        while !self.is_over.load(SeqCst) {
            let assignments = self.assignments.load(SeqCst);
            if std::mem::replace(&mut seen, assignments) != assignments {
                mine.clear();
                let indexes = (0..self.loops.len()).filter(|index| self.loops[*index].assigned.load(SeqCst) == me);
                mine.extend(indexes.map(|index| Assigned { index, due: 0, _traceable: trace::register(index) }));
            }
            let mut now = clock::monotonic_ns();
            self.iterate(me, &mut mine, poller, &mut now);
            let poller = poller.as_mut().expect("no loop has it");
            if disk.is_due() {
                let connections: usize = mine.iter().map(|it| self.loops[it.index].inbox.connections()).sum();
                match mine.first().filter(|_| connections <= MOST_SHARED) {
                    Some(first) => self.timed(me, DISK, first.index, &mut now, || disk.run()),
                    None => disk.hand_over(),
                }
                // The replies that waited for it leave without another poll.
                if std::mem::take(&mut has_polled) {
                    poller.alarm.reset();
                    continue;
                }
            }
            let mut due = mine.iter().map(|it| it.due).min().unwrap_or(u64::MAX);
            // A turn within a turn may have found events for other loops.
            poller.ready.retain(|event| {
                let event_loop = &self.loops[event.socket.event_loop];
                if event_loop.assigned.load(SeqCst) == me {
                    due = 0;
                }
                event_loop.inbox.waker().thread() == me
            });
            poller.wait((due != u64::MAX).then(|| Duration::from_nanos(due.saturating_sub(now))))?;
            has_polled = true;
        }
        Ok(())
    }

    /// Runs one iteration of each loop that needs one.
    fn iterate(&self, me: usize, mine: &mut [Assigned], poller: &mut Option<Box<Poller>>, now: &mut u64) {
        for Assigned { index, due, .. } in mine {
            let event_loop = &self.loops[*index];
            let waker = event_loop.inbox.waker();
            let events = poller.iter().flat_map(|poller| &poller.ready);
            let has_events = || events.map(|event| event.socket.event_loop).any(|it| it == *index);
            if *due > *now && !waker.is_pending() && waker.thread() == me && !has_events() {
                continue;
            }
            *due = u64::MAX;
            if event_loop.assigned.load(SeqCst) != me {
                continue;
            }
            let Some(mut state) = event_loop.state.try_lock() else { continue };
            if let (Some(handler), core) = &mut *state {
                core.poller = poller.take();
                if waker.thread() != me {
                    core.move_sockets(me);
                    *now = clock::monotonic_ns();
                }
                self.timed(me, *index, *index, now, || core.turn(handler));
                let is_over = handler.is_over();
                if is_over {
                    core.finish(handler);
                } else if let Some(timeout) = core.timeout(handler) {
                    *due = now.saturating_add(timeout.as_nanos().try_into().unwrap_or(u64::MAX));
                }
                *poller = core.poller.take();
                if is_over {
                    state.0 = None;
                    if self.running.fetch_sub(1, SeqCst) == 1 {
                        self.end();
                    }
                }
            } else if let Some(poller) = poller {
                poller.ready.retain(|event| event.socket.event_loop != *index);
            }
            drop(state);
            // Orders the unlock before the load, as `assign` orders its store before the other thread's `try_lock`.
            std::sync::atomic::fence(SeqCst);
            let assigned = event_loop.assigned.load(SeqCst);
            if assigned != me {
                self.assignments.fetch_add(1, SeqCst);
                self.threads[assigned].alarm.ring();
            }
        }
    }

    /// Does `work` where the monitor can see it, and counts it as the load of loop `charged`.
    fn timed(&self, me: usize, event_loop: usize, charged: usize, now: &mut u64, work: impl FnOnce()) {
        let thread = &self.threads[me];
        thread.event_loop.store(event_loop, Relaxed);
        thread.began.store(*now, SeqCst);
        if (self.loops.len() > 1 || event_loop == DISK) && self.is_monitor_parked.load(SeqCst) {
            self.wake_monitor();
        }
        work();
        thread.began.store(IDLE, Relaxed);
        let began = std::mem::replace(now, clock::monotonic_ns());
        self.loops[charged].busy_nanos.fetch_add(now.saturating_sub(began), Relaxed);
    }

    fn wake_monitor(&self) {
        let _lock = self.monitor.0.lock();
        self.is_monitor_parked.store(false, SeqCst);
        self.monitor.1.notify_one();
    }

    /// Ends all threads.
    fn end(&self) {
        self.is_over.store(true, SeqCst);
        self.threads.iter().for_each(|thread| thread.alarm.ring());
        self.wake_monitor();
    }

    /// Runs the monitor until all handlers are over. It calls `report` with the number of threads in use after each check, and
    /// gets the placement for the next.
    pub fn monitor(&self, mut report: impl FnMut(usize) -> Placement) {
        let mut balance = Balance::new(self.loops.len(), self.threads.len());
        let mut start = self.sample(&balance);
        let (mut placement, mut last_busy) = (report(1), 0);
        while !self.is_over.load(SeqCst) {
            std::thread::sleep(CHECK);
            let now = Duration::from_nanos(clock::monotonic_ns());
            balance.check(now, self.threads.iter().map(|thread| thread.work(now)));
            let mut is_window_idle = false;
            match placement {
                Placement::Adaptive if now >= start.at + WINDOW => {
                    let end = self.sample(&balance);
                    balance.adapt(now, &end.load_since(&start));
                    is_window_idle = end.busy == start.busy;
                    start = end;
                }
                Placement::Adaptive => {}
                Placement::Spread => balance.spread(),
                Placement::Shuffle => balance.shuffle(),
            }
            let has_moved = self.assign(balance.threads());
            if has_moved {
                start = self.sample(&balance);
            }
            let in_use = balance.in_use().len();
            placement = report(in_use);
            let busy = self.loops.iter().map(|it| it.busy_nanos.load(Relaxed)).sum();
            let is_settled = match placement {
                Placement::Adaptive => in_use == 1 || is_window_idle && !has_moved,
                Placement::Spread => in_use == self.loops.len(),
                Placement::Shuffle => false,
            };
            if std::mem::replace(&mut last_busy, busy) == busy && is_settled {
                self.park_monitor();
            }
        }
    }

    /// Sleeps until a thread begins to work.
    fn park_monitor(&self) {
        let mut lock = self.monitor.0.lock();
        self.is_monitor_parked.store(true, SeqCst);
        if self.threads.iter().all(|thread| thread.began.load(SeqCst) == IDLE) && !self.is_over.load(SeqCst) {
            self.monitor.1.wait_while(&mut lock, |()| self.is_monitor_parked.load(SeqCst));
        }
        self.is_monitor_parked.store(false, SeqCst);
    }

    /// Publishes the thread of each loop. Returns whether one has changed.
    fn assign(&self, threads: &[usize]) -> bool {
        let moves = self.loops.iter().zip(threads).filter(|(it, thread)| it.assigned.load(Relaxed) != **thread);
        let moves: Vec<_> = moves.collect();
        moves.iter().for_each(|(it, thread)| it.assigned.store(**thread, SeqCst));
        if !moves.is_empty() {
            self.assignments.fetch_add(1, SeqCst);
        }
        moves.iter().for_each(|(_, thread)| self.threads[**thread].alarm.ring());
        !moves.is_empty()
    }

    fn sample(&self, balance: &Balance) -> Sample {
        let (at, in_use) = (Duration::from_nanos(clock::monotonic_ns()), balance.in_use());
        let mut busy: Vec<Duration> =
            self.loops.iter().map(|it| Duration::from_nanos(it.busy_nanos.load(Relaxed))).collect();
        for work in self.threads.iter().filter_map(|thread| thread.work(at)) {
            work.event_loop.inspect(|index| busy[*index] += work.elapsed);
        }
        let read = |thread: &usize| self.threads[*thread].scheduler.get()?.read();
        let scheduled = if in_use.len() > 1 { in_use.iter().map(read).collect() } else { None };
        Sample { at, busy, connections: self.loops.iter().map(|it| it.inbox.connections()).collect(), scheduled }
    }
}

impl Thread {
    fn work(&self, now: Duration) -> Option<Work> {
        let began = Some(self.began.load(SeqCst)).filter(|began| *began != IDLE)?;
        let event_loop = Some(self.event_loop.load(Relaxed)).filter(|index| *index != DISK);
        Some(Work { event_loop, elapsed: now.saturating_sub(Duration::from_nanos(began)) })
    }
}

/// The counters at one moment.
struct Sample {
    at: Duration,
    busy: Vec<Duration>,
    connections: Vec<usize>,
    /// Of the threads in use, if there are several.
    scheduled: Option<Vec<Scheduled>>,
}

impl Sample {
    fn load_since(&self, start: &Sample) -> Load {
        let share = |to: Duration, from: Duration| to.saturating_sub(from).div_duration_f32(self.at - start.at);
        let threads = || self.scheduled.iter().flatten().zip(start.scheduled.iter().flatten());
        Load {
            loops: self.busy.iter().zip(&start.busy).map(|(to, from)| share(*to, *from)).collect(),
            connections: self.connections.clone(),
            cpu: threads().map(|(to, from)| share(to.running, from.running)).sum(),
            cpu_wait: threads().map(|(to, from)| share(to.waiting, from.waiting)).sum(),
        }
    }
}

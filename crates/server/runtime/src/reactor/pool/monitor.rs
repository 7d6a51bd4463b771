//! The monitor of a pool: it measures the threads, and carries out what [`Balance`] decides.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::Duration;

use super::polling::Watch;
use super::{DISK, IDLE, Pool, Thread};
use crate::clock;
use crate::reactor::balance::{Balance, Load, Placement, Work};
use crate::usage::Scheduled;

/// How often the monitor looks for stalls under load, or after a slow command. Each check costs a wakeup.
const CHECK: Duration = Duration::from_millis(2);
/// How long load is measured before threads are split or merged. Under light load this is also the time between two
/// checks.
const WINDOW: Duration = Duration::from_millis(20);

/// What the monitor needs to know about the handlers, while they run.
pub trait Workload {
    /// The number of commands that all loops have run. It may be reset.
    fn commands(&self) -> u64;
    /// The position in its current iteration of the client that a loop serves, from 1; 0 if it serves none.
    fn current_client(&self, event_loop: usize) -> u32;
    /// The duration of the slowest command that has ended since the last call. Those below a millisecond may be left
    /// out.
    fn take_slowest(&self) -> Duration;
    /// Gets the number of threads in use after each check, and how long all have polled so far. Returns the placement
    /// for the next.
    fn report(&mut self, threads: usize, polled: Duration) -> Placement;
}

fn now() -> Duration {
    Duration::from_nanos(clock::monotonic_ns())
}

impl<H> Pool<H> {
    /// Runs the monitor until all handlers are over.
    pub fn monitor(&self, workload: &mut dyn Workload) {
        let mut balance = Balance::new(self.loops.len(), self.threads.len());
        let mut start = self.sample(&balance, workload);
        let (mut placement, mut last_busy, mut is_parking) = (workload.report(1, Duration::ZERO), 0, false);
        let (mut merge_delay, mut watch) = (None, Watch::new(self, now()));
        while !self.is_over.load(SeqCst) {
            if is_parking {
                let is_idle = |thread: &Thread| thread.began.load(SeqCst) == IDLE;
                self.bell.park(merge_delay, || self.threads.iter().all(is_idle) && !self.is_over.load(SeqCst));
            } else if placement == Placement::Adaptive && balance.is_calm(now()) {
                self.bell.doze(WINDOW);
            } else {
                std::thread::sleep(CHECK);
            }
            let now = now();
            balance.note_command(now, workload.take_slowest());
            let work = self.threads.iter().map(|thread| thread.work(workload));
            balance.check(now, work, |index| self.loops[index].inbox.connections());
            let (mut is_window_idle, mut has_moved) = (false, self.assign(balance.threads()));
            match placement {
                // A window has one placement.
                Placement::Adaptive if now >= start.at + WINDOW && !has_moved => {
                    let end = self.sample(&balance, workload);
                    balance.adapt(now, &end.load_since(&start));
                    is_window_idle = end.busy == start.busy;
                    start = end;
                }
                Placement::Adaptive => {}
                Placement::Spread => balance.spread(),
                Placement::Shuffle => balance.shuffle(),
            }
            has_moved |= self.assign(balance.threads());
            if has_moved {
                start = self.sample(&balance, workload);
            }
            let in_use = balance.in_use();
            placement = workload.report(in_use.len(), self.polled());
            let busy = self.loops.iter().map(|it| it.busy_nanos.load(Relaxed)).sum();
            watch.check(self, now, Duration::from_nanos(busy), &in_use);
            let is_settled = match placement {
                Placement::Adaptive => in_use.len() == 1 || is_window_idle && !has_moved,
                Placement::Spread => in_use.len() == self.loops.len(),
                Placement::Shuffle => false,
            };
            merge_delay = balance.merge_delay(now);
            // The work that has ended a park may not be counted yet.
            is_parking = std::mem::replace(&mut last_busy, busy) == busy && is_settled && !is_parking;
        }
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

    fn sample(&self, balance: &Balance, workload: &dyn Workload) -> Sample {
        let (at, in_use) = (now(), balance.in_use());
        let mut busy: Vec<Duration> =
            self.loops.iter().map(|it| Duration::from_nanos(it.busy_nanos.load(Relaxed))).collect();
        for work in self.threads.iter().filter_map(|thread| thread.work(workload)) {
            work.event_loop.inspect(|index| busy[*index] += at.saturating_sub(work.began));
        }
        let fsyncs = self.loops.iter().map(|it| Duration::from_nanos(it.fsync_nanos.load(Relaxed))).collect();
        let commands = workload.commands();
        let read = |thread: &usize| self.threads[*thread].scheduled_without_polls();
        let scheduled = if balance.needs_cpu_times() { in_use.iter().map(read).collect() } else { None };
        let connections = self.loops.iter().map(|it| it.inbox.connections()).collect();
        Sample { at, busy, fsyncs, commands, connections, scheduled }
    }
}

impl Thread {
    fn scheduled_without_polls(&self) -> Option<Scheduled> {
        let all = self.scheduler.get()?.read()?;
        let polled = Duration::from_nanos(self.polled_nanos.load(Relaxed));
        Some(Scheduled { running: all.running.saturating_sub(polled), ..all })
    }

    fn work(&self, workload: &dyn Workload) -> Option<Work> {
        let began = Some(self.began.load(SeqCst)).filter(|began| *began != IDLE)?;
        let event_loop = Some(self.event_loop.load(Relaxed)).filter(|index| *index != DISK);
        let client = event_loop.map_or(0, |index| workload.current_client(index));
        Some(Work { event_loop, began: Duration::from_nanos(began), client })
    }
}

/// The counters at one moment.
struct Sample {
    at: Duration,
    busy: Vec<Duration>,
    fsyncs: Vec<Duration>,
    commands: u64,
    connections: Vec<usize>,
    /// Of the threads in use, unless one has a light load.
    scheduled: Option<Vec<Scheduled>>,
}

impl Sample {
    fn load_since(&self, start: &Sample) -> Load {
        let share = |to: Duration, from: Duration| to.saturating_sub(from).div_duration_f32(self.at - start.at);
        let threads = || self.scheduled.iter().flatten().zip(start.scheduled.iter().flatten());
        Load {
            loops: self.busy.iter().zip(&start.busy).map(|(to, from)| share(*to, *from)).collect(),
            fsyncs: self.fsyncs.iter().zip(&start.fsyncs).map(|(to, from)| share(*to, *from)).collect(),
            connections: self.connections.clone(),
            throughput: self.commands.saturating_sub(start.commands) as f32 / (self.at - start.at).as_secs_f32(),
            cpu: threads().map(|(to, from)| share(to.running, from.running)).sum(),
            cpu_wait: threads().map(|(to, from)| share(to.waiting, from.waiting)).sum(),
        }
    }
}

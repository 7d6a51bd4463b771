//! Decides which thread runs which event loop. A state machine without I/O: [`super::pool`] measures and carries out.
//!
//! | Observation | Decision |
//! |---|---|
//! | One client or disk call has taken [`STALL`], and as long as a move | The other loops move to a free thread |
//! | A thread is saturated, and has several loops with load | Half of the load moves to a free thread |
//! | That split has not added throughput (`split.rs`) | It is undone, and the next one is delayed (`backoff.rs`) |
//! | The loops of a thread have over [`MOST_SHARED`] connections | Half of the loops move to a free thread |
//! | The load of two threads fits into one, or only a past stall has separated them | They merge |
//! | Threads wait for a CPU, and get little of one each | Two merge, and the next split is delayed |
//!
//! After long or frequent slow commands the threads stay apart for a while, since the next one would delay the other
//! loops until it is noticed. While busy threads wait for CPUs, only commands of [`LONGEST_PREEMPTION`] count, because
//! a command is also slow if its thread was preempted. For the same reason, several busy threads are taken to be stalled
//! by shorter commands only once a window has shown that so many get their CPUs.

mod backoff;
mod split;
#[cfg(test)]
mod tests;

use std::time::Duration;

use self::backoff::Backoff;
use self::split::{Average, Split};

/// A thread that has served one client for this long is stalled.
const STALL: Duration = Duration::from_millis(1);
/// The same for other work in an iteration, such as sending all replies. A command is long if it takes this time.
const LONG_STALL: Duration = Duration::from_millis(8);
/// A wait for a CPU does not explain a command that takes this long.
const LONGEST_PREEMPTION: Duration = Duration::from_millis(50);
/// Slow commands are frequent if they follow each other within this many times their length.
const FREQUENT_FACTOR: u32 = 50;
/// After a long or frequent slow command, or a move, no threads merge for this many times its length, and at most for
/// `LONGEST_HOLD`.
const HOLD_FACTOR: u32 = 100;
const LONGEST_HOLD: Duration = Duration::from_secs(10);
/// What it costs to move a connection to another thread and back.
const ROUND_TRIP: Duration = Duration::from_micros(5);

/// A move takes about 2 µs for each connection, and its loop serves no client meanwhile. So only this many connections may depend
/// on a move to escape a stall: loops with more do not share a thread, and their thread does no disk work.
pub(super) const MOST_SHARED: usize = 2000;
/// Threads merge only with room for some more.
const MOST_MERGED: usize = 1500;

/// Load is the share of the time that a thread works. An fsync is no work, because a second thread would wait for the same one.
const SATURATED: f32 = 0.9;
/// A thread that makes fsyncs never reaches that load. It is saturated at this one, if they take the rest of its time.
const SATURATED_BETWEEN_FSYNCS: f32 = 0.75;
const FITS: f32 = 0.7;
const LIGHT: f32 = 0.5;
/// Less load than this is not worth a thread.
const LEAST_SPLIT: f32 = 0.15;
/// Threads are starved if they get less than this share of a CPU each, and wait for one for at least that share of the time.
const STARVED_CPU: f32 = 0.55;
const STARVED_WAIT: f32 = 0.1;
/// The weight of the last window in an average. Throughput is noisy, and the kernel updates CPU times only at each
/// tick.
const SMOOTHING: f32 = 0.25;

/// How a pool uses its threads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Placement {
    /// As many as the load needs.
    Adaptive,
    /// One for each loop.
    Spread,
    /// The loops move all the time, for tests.
    Shuffle,
}

/// What a thread is in the middle of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Work {
    /// `None` for disk work.
    pub(super) event_loop: Option<usize>,
    pub(super) began: Duration,
    /// The position in this iteration of the client that it serves, from 1; 0 if it serves none.
    pub(super) client: u32,
}

/// Work that a check has found.
#[derive(Clone, Copy, Debug)]
struct Seen {
    work: Work,
    /// It has made no progress since then.
    since: Duration,
}

impl Seen {
    /// How long it has been stalled, if it is.
    fn stall(&self, now: Duration) -> Option<Duration> {
        let limit = if self.work.event_loop.is_some() && self.work.client == 0 { LONG_STALL } else { STALL };
        Some(now.saturating_sub(self.since)).filter(|stall| *stall >= limit)
    }
}

/// The measurements of one window. Times are shares of its length.
#[derive(Debug, Default)]
pub(super) struct Load {
    /// The work of each loop.
    pub(super) loops: Vec<f32>,
    /// The fsyncs that the thread of each loop has made for it.
    pub(super) fsyncs: Vec<f32>,
    /// The connections of each loop at its end.
    pub(super) connections: Vec<usize>,
    /// The commands per second of all loops.
    pub(super) throughput: f32,
    /// How long the threads in use ran on a CPU, and waited for one, in all. Both are 0 if that is not known.
    pub(super) cpu: f32,
    pub(super) cpu_wait: f32,
}

impl Load {
    /// The work of all loops, without the time in which their threads were preempted.
    fn work(&self) -> f32 {
        let busy: f32 = self.loops.iter().sum();
        // Some of the waiting follows a wakeup, and is no part of the work.
        (busy - self.cpu_wait).max(self.cpu.min(busy))
    }
}

#[derive(Debug)]
pub(super) struct Balance {
    /// The thread of each loop.
    threads: Vec<usize>,
    /// What each thread was doing at the last check.
    seen: Vec<Option<Seen>>,
    /// The number of threads in the last window, and the average CPU time of so many.
    cpu: (usize, f32),
    /// The latest windows in a row with that number of threads, of which one was saturated.
    saturated: Average,
    /// The splits that are in force, oldest first.
    splits: Vec<Split>,
    is_light: bool,
    /// So many threads were in use in the last window, or 1 if they were busy and waited for CPUs.
    with_cpus: usize,
    last_slow_command: Option<Duration>,
    /// Another slow command is expected until then.
    alert_until: Duration,
    no_merge_before: Duration,
    /// The same without the causes that preemption can explain.
    firm_hold_until: Duration,
    backoff: Backoff,
    shuffles: usize,
}

impl Balance {
    /// All loops start on thread 0.
    pub(super) fn new(loops: usize, threads: usize) -> Self {
        Balance {
            threads: vec![0; loops],
            seen: vec![None; threads],
            cpu: (0, 0.0),
            saturated: Average::default(),
            splits: Vec::new(),
            is_light: true,
            with_cpus: 1,
            last_slow_command: None,
            alert_until: Duration::ZERO,
            no_merge_before: Duration::ZERO,
            firm_hold_until: Duration::ZERO,
            backoff: Backoff::default(),
            shuffles: 0,
        }
    }

    pub(super) fn threads(&self) -> &[usize] {
        &self.threads
    }

    /// The threads that have loops.
    pub(super) fn in_use(&self) -> Vec<usize> {
        let mut threads = self.threads.clone();
        threads.sort_unstable();
        threads.dedup();
        threads
    }

    /// Whether the next window needs the CPU times of the threads. Reading them takes system calls.
    pub(super) fn needs_cpu_times(&self) -> bool {
        !self.is_light || self.in_use().len() > 1
    }

    /// Whether checks may be rare: the load is light, and no stall is in sight.
    pub(super) fn is_calm(&self, now: Duration) -> bool {
        let is_long = |seen: &Seen| now.saturating_sub(seen.work.began) >= STALL;
        self.is_light && now >= self.alert_until && !self.seen.iter().flatten().any(is_long)
    }

    /// How much longer merges are delayed, if they are. When that ends the threads may merge without any new work.
    pub(super) fn merge_delay(&self, now: Duration) -> Option<Duration> {
        (now < self.no_merge_before && self.in_use().len() > 1).then(|| self.no_merge_before - now)
    }

    /// The slowest command that has ended since the last check `took` so long.
    pub(super) fn note_command(&mut self, now: Duration, took: Duration) {
        if took < STALL {
            return;
        }
        self.alert_until = self.alert_until.max(end_of_hold(now, took));
        let is_frequent = self.last_slow_command.replace(now).is_some_and(|last| now - last < took * FREQUENT_FACTOR);
        if took >= LONG_STALL || is_frequent {
            self.no_merge_before = self.no_merge_before.max(end_of_hold(now, took));
        }
        if took >= LONGEST_PREEMPTION {
            self.firm_hold_until = self.firm_hold_until.max(end_of_hold(now, took));
        }
    }

    /// Moves the loops that wait for a stalled thread. `work` has an element for each thread, and `connections` counts
    /// those of a loop.
    pub(super) fn check(
        &mut self,
        now: Duration,
        work: impl Iterator<Item = Option<Work>>,
        connections: impl Fn(usize) -> usize,
    ) {
        for (seen, work) in self.seen.iter_mut().zip(work) {
            *seen = work.map(|work| match *seen {
                Some(seen) if seen.work == work => seen,
                _ if work.event_loop.is_none() || work.client == 1 => Seen { work, since: work.began },
                _ => Seen { work, since: now },
            });
        }
        for thread in 0..self.seen.len() {
            let Some(seen) = self.seen[thread] else { continue };
            let Some(stall) = seen.stall(now) else { continue };
            // Another thread would be preempted too, and each move would cause the next.
            let may_be_preempted = !self.is_light && self.in_use().len() > self.with_cpus;
            if may_be_preempted && seen.work.event_loop.is_some() && stall < LONGEST_PREEMPTION {
                continue;
            }
            let waiting: Vec<usize> = self.loops_of(thread).filter(|it| Some(*it) != seen.work.event_loop).collect();
            // The rest of a stall is unknown, so it is taken to be as long as its past.
            let cost = ROUND_TRIP * waiting.iter().map(|it| connections(*it) as u32).sum::<u32>();
            if stall >= cost && self.move_to_free_thread(&waiting) {
                self.no_merge_before = self.no_merge_before.max(end_of_hold(now, cost));
                self.firm_hold_until = self.firm_hold_until.max(end_of_hold(now, cost));
            }
        }
    }

    /// Splits or merges threads at the end of a window.
    pub(super) fn adapt(&mut self, now: Duration, load: &Load) {
        let (is_starved, measured) = (self.record(now, load), self.in_use().len());
        for thread in self.in_use() {
            if self.connections_of(thread, load) > MOST_SHARED {
                let leaving: Vec<usize> = self.loops_of(thread).skip(1).step_by(2).collect();
                self.move_to_free_thread(&leaving);
            }
        }
        let is_preempted = load.cpu_wait >= STARVED_WAIT * self.in_use().len() as f32 && load.work() > FITS;
        self.with_cpus = if is_preempted { 1 } else { measured };
        let may_merge = now >= if is_preempted { self.firm_hold_until } else { self.no_merge_before };
        if let Some(pair) = self.lightest_pair(load) {
            let fits = pair.iter().map(|thread| self.load_of(*thread, load)).sum::<f32>() <= FITS;
            if fits && may_merge {
                self.merge_lightest(now, load);
                return;
            }
            if !fits && is_starved {
                self.backoff.note_failure(now, self.splits.last().and_then(|split| split.before.throughput()));
                self.merge_lightest(now, load);
                return;
            }
            if may_merge && let Some(split) = self.splits.pop_if(|split| split.has_failed()) {
                return self.undo(now, &split, load);
            }
        }
        let is_on_trial = self.splits.last().is_some_and(Split::is_undecided);
        if self.backoff.allows_split(now) && !is_on_trial {
            self.split_saturated(load);
        }
        if may_merge && self.in_use().len() > self.splits.last().map_or(1, |split| split.to) {
            self.merge_lightest(now, load);
        }
    }

    /// Adds a window to the averages. Returns whether the threads lack CPUs.
    fn record(&mut self, now: Duration, load: &Load) -> bool {
        let threads = self.in_use();
        let is_saturated = threads.iter().any(|thread| self.is_saturated(*thread, load));
        let former_cpu = Some(self.cpu).filter(|(among, _)| *among == threads.len()).map(|(_, cpu)| cpu);
        let cpu = former_cpu.map_or(load.cpu, |former| former + (load.cpu - former) * SMOOTHING);
        self.cpu = (threads.len(), cpu);
        self.is_light = threads.iter().all(|thread| self.occupancy_of(*thread, load) < LIGHT);
        if !is_saturated || former_cpu.is_none() {
            self.saturated = Average::default();
        }
        if is_saturated {
            self.saturated.add(load);
        }
        if let Some(split) = self.splits.last_mut() {
            let was_proven = split.is_proven();
            split.add(load);
            if split.is_proven() && !was_proven {
                self.backoff = Backoff::default();
            }
        }
        if self.is_light {
            self.backoff.note_pause(now);
        }
        if let Some(throughput) = self.saturated.steady_throughput()
            && self.splits.last().is_none_or(Split::is_proven)
        {
            self.backoff.note_throughput(throughput);
        }
        let count = threads.len() as f32;
        cpu < STARVED_CPU * count && load.cpu_wait >= STARVED_WAIT * count
    }

    fn undo(&mut self, now: Duration, split: &Split, load: &Load) {
        while self.in_use().len() > split.from && self.merge_lightest(now, load) {}
        // Otherwise the workload has changed, and the next window measures it again.
        if !split.is_proven() {
            self.backoff.note_failure(now, split.before.throughput());
        }
    }

    /// Gives each loop its own thread.
    pub(super) fn spread(&mut self) {
        self.splits.clear();
        for event_loop in 1..self.threads.len() {
            if self.threads[..event_loop].contains(&self.threads[event_loop]) {
                self.move_to_free_thread(&[event_loop]);
            }
        }
    }

    /// Moves each loop to an arbitrary thread that is not at work.
    pub(super) fn shuffle(&mut self) {
        self.splits.clear();
        for thread in &mut self.threads {
            self.shuffles = self.shuffles.wrapping_mul(0x9e37_79b1).wrapping_add(1);
            let other = (self.shuffles >> 16) % self.seen.len();
            if self.seen[other].is_none() {
                *thread = other;
            }
        }
    }

    fn loops_of(&self, thread: usize) -> impl Iterator<Item = usize> {
        (0..self.threads.len()).filter(move |it| self.threads[*it] == thread)
    }

    fn connections_of(&self, thread: usize, load: &Load) -> usize {
        self.loops_of(thread).map(|it| load.connections[it]).sum()
    }

    fn load_of(&self, thread: usize, load: &Load) -> f32 {
        self.loops_of(thread).map(|it| load.loops[it]).sum()
    }

    /// The load of a thread with its fsyncs.
    fn occupancy_of(&self, thread: usize, load: &Load) -> f32 {
        self.loops_of(thread).map(|it| load.loops[it] + load.fsyncs[it]).sum()
    }

    fn is_saturated(&self, thread: usize, load: &Load) -> bool {
        self.occupancy_of(thread, load) >= SATURATED && self.load_of(thread, load) >= SATURATED_BETWEEN_FSYNCS
    }

    fn split_saturated(&mut self, load: &Load) {
        let mut threads = self.in_use();
        let from = threads.len();
        threads.retain(|thread| self.is_saturated(*thread, load));
        threads.into_iter().for_each(|thread| self.split(thread, load));
        let to = self.in_use().len();
        if to > from {
            self.splits.push(Split::new(from, to, self.saturated));
        }
    }

    fn split(&mut self, thread: usize, load: &Load) {
        let mut loops: Vec<usize> = self.loops_of(thread).collect();
        loops.sort_by(|a, b| load.loops[*b].total_cmp(&load.loops[*a]));
        let (mut kept, mut moved, mut leaving) = (0.0, 0.0, Vec::new());
        for event_loop in loops {
            if kept <= moved {
                kept += load.loops[event_loop];
            } else {
                moved += load.loops[event_loop];
                leaving.push(event_loop);
            }
        }
        if f32::min(kept, moved) >= LEAST_SPLIT {
            self.move_to_free_thread(&leaving);
        }
    }

    /// The two threads with the least load among those whose connections fit into one.
    fn lightest_pair(&self, load: &Load) -> Option<[usize; 2]> {
        let describe = |thread| (thread, self.load_of(thread, load), self.connections_of(thread, load));
        let mut threads: Vec<(usize, f32, usize)> = self.in_use().into_iter().map(describe).collect();
        threads.sort_by(|a, b| a.1.total_cmp(&b.1));
        let mut pairs = (0..threads.len()).flat_map(|second| (0..second).map(move |first| [first, second]));
        let pair = pairs.find(|[first, second]| threads[*first].2 + threads[*second].2 <= MOST_MERGED)?;
        Some(pair.map(|index| threads[index].0))
    }

    /// Returns whether two threads have merged. The lower one stays in use, so that light load keeps to one thread's
    /// caches.
    fn merge_lightest(&mut self, now: Duration, load: &Load) -> bool {
        let is_stalled = |thread: &usize| self.seen[*thread].is_some_and(|seen| seen.stall(now).is_some());
        let Some([one, other]) = self.lightest_pair(load).filter(|pair| !pair.iter().any(is_stalled)) else {
            return false;
        };
        self.threads.iter_mut().filter(|it| **it == one.max(other)).for_each(|it| *it = one.min(other));
        let count = self.in_use().len();
        self.splits.retain(|split| split.from < count);
        self.splits.iter_mut().for_each(|split| split.to = split.to.min(count));
        true
    }

    /// Returns whether there were loops to move, and a thread for them.
    fn move_to_free_thread(&mut self, loops: &[usize]) -> bool {
        let is_free = |thread: &usize| self.seen[*thread].is_none() && !self.threads.contains(thread);
        let Some(free) = loops.first().and_then(|_| (0..self.seen.len()).find(is_free)) else { return false };
        loops.iter().for_each(|it| self.threads[*it] = free);
        true
    }
}

fn end_of_hold(now: Duration, cause: Duration) -> Duration {
    now + (cause * HOLD_FACTOR).min(LONGEST_HOLD)
}

//! Decides which thread runs which event loop. A state machine without I/O: [`super::pool`] measures and carries out.
//!
//! | Observation | Decision |
//! |---|---|
//! | A thread has been in one iteration or disk write for [`STALL`] | Its other loops move to a free thread |
//! | A thread is saturated, and has several loops with load | Half of the load moves to a free thread |
//! | The loops of a thread have over [`MOST_SHARED`] connections | Half of the loops move to a free thread |
//! | The load of two threads fits into one | They merge |
//! | Threads wait for a CPU, and get little of one each | Two merge, and the next split is delayed |
//!
//! After a long command the threads stay apart for a while, since the next one would delay the other loops until it is noticed.

use std::time::Duration;

/// An iteration that has run for this long gives up the other loops of its thread.
const STALL: Duration = Duration::from_millis(1);
/// A longer stall is taken for a long command, since the scheduler rarely causes one.
const LONG_STALL: Duration = Duration::from_millis(8);
/// After such a stall, no threads merge for this many times its length, and at most for `LONGEST_HOLD`.
const HOLD_FACTOR: u32 = 100;
const LONGEST_HOLD: Duration = Duration::from_secs(10);

/// A move takes about 2 µs for each connection, and its loop serves no client meanwhile. So only this many connections may depend
/// on a move to escape a stall: loops with more do not share a thread, and their thread does no disk work.
pub(super) const MOST_SHARED: usize = 2000;
/// Threads merge only with room for some more.
const MOST_MERGED: usize = 1500;

/// Load is the share of the time that a thread works.
const SATURATED: f32 = 0.9;
const FITS: f32 = 0.7;
/// Less load than this is not worth a thread.
const LEAST_SPLIT: f32 = 0.15;
/// Threads are starved if they get less than this share of a CPU each, and wait for one for at least that share of the time.
const STARVED_CPU: f32 = 0.55;
const STARVED_WAIT: f32 = 0.1;
/// The weight of the last window in the threads' CPU time, which the kernel updates only at each tick.
const SMOOTHING: f32 = 0.25;
/// The pause after a split that found no free CPU. It doubles while that repeats.
const FIRST_BACKOFF: Duration = Duration::from_millis(80);
const LONGEST_BACKOFF: Duration = Duration::from_millis(640);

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
#[derive(Clone, Copy, Debug)]
pub(super) struct Work {
    /// `None` for a disk write.
    pub(super) event_loop: Option<usize>,
    pub(super) elapsed: Duration,
}

/// The measurements of one window. Times are shares of its length.
#[derive(Debug, Default)]
pub(super) struct Load {
    /// The work of each loop.
    pub(super) loops: Vec<f32>,
    /// The connections of each loop at its end.
    pub(super) connections: Vec<usize>,
    /// How long the threads in use ran on a CPU, and waited for one, in all. Both are 0 where the system does not say.
    pub(super) cpu: f32,
    pub(super) cpu_wait: f32,
}

#[derive(Debug)]
pub(super) struct Balance {
    /// The thread of each loop.
    threads: Vec<usize>,
    /// What each thread was doing at the last check.
    work: Vec<Option<Work>>,
    /// The number of threads in the last window, and the average CPU time of so many.
    cpu: (usize, f32),
    no_merge_before: Duration,
    no_split_before: Duration,
    backoff: Duration,
    shuffles: usize,
}

impl Balance {
    /// All loops start on thread 0.
    pub(super) fn new(loops: usize, threads: usize) -> Self {
        Balance {
            threads: vec![0; loops],
            work: vec![None; threads],
            cpu: (0, 0.0),
            no_merge_before: Duration::ZERO,
            no_split_before: Duration::ZERO,
            backoff: FIRST_BACKOFF,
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

    /// Moves the loops that wait for a stalled thread. `work` has an element for each thread.
    pub(super) fn check(&mut self, now: Duration, work: impl Iterator<Item = Option<Work>>) {
        self.work.clear();
        self.work.extend(work);
        for thread in 0..self.work.len() {
            let Some(work) = self.work[thread].filter(|work| work.elapsed >= STALL) else { continue };
            if work.elapsed >= LONG_STALL && work.event_loop.is_some() {
                self.no_merge_before = self.no_merge_before.max(now + (work.elapsed * HOLD_FACTOR).min(LONGEST_HOLD));
            }
            let waiting: Vec<usize> = self.loops_of(thread).filter(|it| Some(*it) != work.event_loop).collect();
            self.move_to_free_thread(&waiting);
        }
    }

    /// Splits or merges threads at the end of a window.
    pub(super) fn adapt(&mut self, now: Duration, load: &Load) {
        for thread in self.in_use() {
            if self.connections_of(thread, load) > MOST_SHARED {
                let leaving: Vec<usize> = self.loops_of(thread).skip(1).step_by(2).collect();
                self.move_to_free_thread(&leaving);
            }
        }
        let load_of = |thread| self.loops_of(thread).map(|it| load.loops[it]).sum::<f32>();
        let mut threads: Vec<(usize, f32)> = self.in_use().into_iter().map(|it| (it, load_of(it))).collect();
        threads.sort_by(|a, b| a.1.total_cmp(&b.1));
        let count = threads.len() as f32;
        let former = Some(self.cpu).filter(|(among, _)| *among == threads.len()).map_or(load.cpu, |(_, cpu)| cpu);
        let cpu = former + (load.cpu - former) * SMOOTHING;
        self.cpu = (threads.len(), cpu);
        let is_starved = cpu < STARVED_CPU * count && load.cpu_wait >= STARVED_WAIT * count;
        let mut pairs = (0..threads.len()).flat_map(|second| (0..second).map(move |first| (first, second)));
        let connections: Vec<usize> = threads.iter().map(|(thread, _)| self.connections_of(*thread, load)).collect();
        if let Some((first, second)) = pairs.find(|(one, other)| connections[*one] + connections[*other] <= MOST_MERGED)
        {
            let ((lightest, one), (second, other)) = (threads[first], threads[second]);
            if one + other <= FITS && now >= self.no_merge_before || is_starved {
                if one + other > FITS {
                    self.no_split_before = now + self.backoff;
                    self.backoff = (self.backoff * 2).min(LONGEST_BACKOFF);
                }
                return self.merge(lightest, second);
            }
            if now >= self.no_split_before + LONGEST_BACKOFF {
                self.backoff = FIRST_BACKOFF;
            }
        }
        if now >= self.no_split_before {
            threads.iter().filter(|(_, load)| *load >= SATURATED).for_each(|(thread, _)| self.split(*thread, load));
        }
    }

    /// Gives each loop its own thread.
    pub(super) fn spread(&mut self) {
        for event_loop in 1..self.threads.len() {
            if self.threads[..event_loop].contains(&self.threads[event_loop]) {
                self.move_to_free_thread(&[event_loop]);
            }
        }
    }

    /// Moves each loop to an arbitrary thread that is not at work.
    pub(super) fn shuffle(&mut self) {
        for thread in &mut self.threads {
            self.shuffles = self.shuffles.wrapping_mul(0x9e37_79b1).wrapping_add(1);
            let other = (self.shuffles >> 16) % self.work.len();
            if self.work[other].is_none() {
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

    /// The lower thread stays in use, so that light load keeps to one allocator arena.
    fn merge(&mut self, one: usize, other: usize) {
        let is_stalled = |thread: usize| self.work[thread].is_some_and(|work| work.elapsed >= STALL);
        if !is_stalled(one) && !is_stalled(other) {
            self.threads.iter_mut().filter(|it| **it == one.max(other)).for_each(|it| *it = one.min(other));
        }
    }

    fn move_to_free_thread(&mut self, loops: &[usize]) {
        let is_free = |thread: &usize| self.work[*thread].is_none() && !self.threads.contains(thread);
        if let Some(free) = loops.first().and_then(|_| (0..self.work.len()).find(is_free)) {
            loops.iter().for_each(|it| self.threads[*it] = free);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// Runs windows of 20 ms in which each loop wants `demand` of a CPU, with `cpus` free. Returns the threads in use after each.
    fn run(balance: &mut Balance, millis: std::ops::Range<u64>, demand: &[f32], cpus: f32) -> Vec<usize> {
        let window = |now| {
            let wanted = |thread| balance.loops_of(thread).map(|it| demand[it]).sum::<f32>();
            let busy: f32 = balance.in_use().into_iter().map(|thread| wanted(thread).min(1.0)).sum();
            let loops = demand.iter().zip(balance.threads()).map(|(own, thread)| own / wanted(*thread).max(1.0));
            let load = Load {
                loops: loops.collect(),
                connections: vec![10; demand.len()],
                cpu: busy.min(cpus),
                cpu_wait: (busy - cpus).max(0.0),
            };
            balance.adapt(ms(now), &load);
            balance.in_use().len()
        };
        millis.step_by(20).map(window).collect()
    }

    fn stall(balance: &mut Balance, now: u64, event_loop: Option<usize>, millis: u64) {
        let threads = balance.work.len();
        let work = Work { event_loop, elapsed: ms(millis) };
        balance.check(ms(now), (0..threads).map(|thread| (thread == 0).then_some(work)));
    }

    #[test]
    fn threads_follow_the_load_in_both_directions() {
        let mut balance = Balance::new(8, 9);
        assert_eq!(run(&mut balance, 0..100, &[0.1; 8], 8.0), [1; 5]);
        assert_eq!(run(&mut balance, 100..200, &[0.3; 8], 8.0), [2, 4, 4, 4, 4]);
        assert_eq!(run(&mut balance, 200..240, &[1.0; 8], 8.0), [8, 8]);
        assert_eq!(run(&mut balance, 240..400, &[0.01; 8], 8.0), [7, 6, 5, 4, 3, 2, 1, 1]);
        assert_eq!(balance.in_use(), [0]);
    }

    #[test]
    fn one_busy_loop_is_not_split() {
        assert_eq!(run(&mut Balance::new(2, 3), 0..100, &[1.0, 0.05], 2.0), [1; 5]);
    }

    #[test]
    fn without_a_free_cpu_a_split_is_rare_and_brief() {
        let mut balance = Balance::new(2, 3);
        let threads = run(&mut balance, 0..10_000, &[0.7; 2], 1.0);
        assert!(threads.iter().filter(|count| **count > 1).count() * 20 < threads.len(), "{threads:?}");
        let threads = run(&mut balance, 10_000..11_000, &[0.7; 2], 2.0);
        assert_eq!(threads[35..], [2; 15], "a CPU has become free");
    }

    #[test]
    fn a_split_survives_a_brief_lack_of_cpu() {
        let mut balance = Balance::new(2, 3);
        assert_eq!(run(&mut balance, 0..100, &[0.7; 2], 2.0), [2; 5]);
        assert_eq!(run(&mut balance, 100..220, &[0.7; 2], 1.0), [2, 2, 2, 2, 1, 1]);
    }

    #[test]
    fn a_stalled_thread_loses_its_other_loops() {
        let mut balance = Balance::new(3, 4);
        stall(&mut balance, 0, Some(1), 0);
        assert_eq!(balance.threads(), [0, 0, 0]);
        stall(&mut balance, 2, Some(1), 2);
        assert_eq!(balance.threads(), [1, 0, 1]);

        let mut balance = Balance::new(1, 2);
        stall(&mut balance, 2, None, 2);
        assert_eq!(balance.threads(), [1], "a disk write");
    }

    #[test]
    fn threads_stay_apart_after_a_long_command_only() {
        for (millis, threads) in [(3, 1), (50, 2)] {
            let mut balance = Balance::new(2, 3);
            stall(&mut balance, 0, Some(0), millis);
            balance.check(ms(2), [None; 3].into_iter());
            assert_eq!(run(&mut balance, 20..4000, &[0.01; 2], 2.0).pop(), Some(threads));
            assert_eq!(run(&mut balance, 4000..6000, &[0.01; 2], 2.0).pop(), Some(1));
        }
    }

    #[test]
    fn loops_with_many_connections_do_not_share_a_thread() {
        let mut balance = Balance::new(4, 5);
        let threads = [500, 501, 400, 1500, 700, 375].map(|each| {
            let load = Load { loops: vec![0.0; 4], connections: vec![each; 4], ..Load::default() };
            (0..10).for_each(|_| balance.adapt(ms(0), &load));
            balance.in_use().len()
        });
        assert_eq!(threads, [1, 2, 2, 4, 2, 1]);
    }

    #[test]
    fn spreading_gives_each_loop_a_thread() {
        let mut balance = Balance::new(4, 5);
        balance.spread();
        assert_eq!(balance.threads(), [0, 1, 2, 3]);
    }
}

//! Which keys have cost most, from START to STOP.
//!
//! ```text
//!   after every command, while a session runs:   time    ─► by-cpu-time-us      each with the keys that have most of it
//!                                                bytes   ─► by-net-bytes
//! ```
//!
//! What a command has cost is shared among its keys. Of each metric some hundred keys are counted: a new one takes the place of that with
//! the least, and its count, so that a key which is truly hot is never missed and none is shown with less than it had. SAMPLE looks at the
//! keys of one command in so many.
//!
//! While no session runs, this costs a command one look at a flag.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use command::row::Row;
use newtypes::Slot;
use parking_lot::Mutex;
use platform::Host;
use resp::args::Args;

use crate::slots::request_bytes;

/// The keys with the most of something.
#[derive(Default, Debug)]
pub struct Top {
    most: usize,
    counts: BTreeMap<Box<[u8]>, u64>,
    order: BTreeSet<(u64, Box<[u8]>)>,
}

impl Top {
    /// Counts at most `most` keys.
    pub fn new(most: usize) -> Self {
        Top { most, ..Top::default() }
    }

    fn add(&mut self, key: &[u8], amount: u64) {
        let former = match self.counts.get(key) {
            Some(count) => {
                self.order.remove(&(*count, key.into()));
                *count
            }
            None if self.counts.len() < self.most => 0,
            None => match self.order.pop_first() {
                Some((count, least)) => {
                    self.counts.remove(&least);
                    count
                }
                None => return,
            },
        };
        self.counts.insert(key.into(), former + amount);
        self.order.insert((former + amount, key.into()));
    }

    /// The `count` keys with the highest amounts.
    pub fn first(&self, count: usize) -> impl ExactSizeIterator<Item = (&[u8], u64)> {
        self.order.iter().rev().take(count).map(|(count, key)| (&**key, *count)).collect::<Vec<_>>().into_iter()
    }
}

/// What is counted, of all commands, of those whose keys are in the chosen slots, and of those that were looked at.
#[derive(Clone, Copy, Default, Debug)]
pub struct Cost {
    pub nanos: u64,
    pub bytes: u64,
}

impl Cost {
    fn add(&mut self, other: Cost) {
        self.nanos += other.nanos;
        self.bytes += other.bytes;
    }
}

/// From START to STOP, or to its own end.
#[derive(Debug)]
pub struct Session {
    pub by_time: Option<Top>,
    pub by_bytes: Option<Top>,
    pub shown: usize,
    /// Keys of one command in so many are looked at.
    pub sample: u64,
    /// All, if there are none.
    pub slots: BTreeSet<u16>,
    pub started: i64,
    pub ends: Option<i64>,
    pub stopped: Option<i64>,
    /// The processor's time, user's and system's, at the start, and then during the session.
    pub cpu: (u64, u64),
    pub commands: u64,
    pub all: Cost,
    pub selected: Cost,
    pub sampled: Cost,
}

impl Session {
    /// Whether it has not been stopped.
    pub fn runs(&self) -> bool {
        self.stopped.is_none()
    }

    /// Ends it, and records the CPU time that has been used since its start.
    pub fn stop(&mut self, host: &dyn Host, now: i64) {
        if self.runs() {
            self.cpu = self.cpu_used(host);
            self.stopped = Some(self.ends.map_or(now, |ends| ends.min(now)));
        }
    }

    /// The user and system CPU time of the process during the session, in microseconds.
    pub fn cpu_used(&self, host: &dyn Host) -> (u64, u64) {
        if !self.runs() {
            return self.cpu;
        }
        let cpu = host.cpu();
        (cpu.user.saturating_sub(self.cpu.0), cpu.system.saturating_sub(self.cpu.1))
    }

    fn count(&mut self, row: &Row, args: &Args<'_>, cost: Cost) {
        self.all.add(cost);
        let Ok(keys) = row.keys_of(args) else { return };
        let is_chosen = |key: &[u8]| self.slots.is_empty() || self.slots.contains(&Slot::of(key).number());
        let keys: Vec<&[u8]> = keys.iter().map(|at| args.at(at.index as usize)).filter(|key| is_chosen(key)).collect();
        if keys.is_empty() {
            return;
        }
        self.selected.add(cost);
        self.commands += 1;
        if !self.commands.is_multiple_of(self.sample) {
            return;
        }
        self.sampled.add(cost);
        let share = keys.len() as u64;
        for key in keys {
            if let Some(top) = &mut self.by_time {
                top.add(key, cost.nanos / share);
            }
            if let Some(top) = &mut self.by_bytes {
                top.add(key, cost.bytes / share);
            }
        }
    }
}

/// The session of a server, running or over.
#[derive(Default, Debug)]
pub struct HotKeys {
    runs: AtomicBool,
    session: Mutex<Option<Session>>,
}

impl HotKeys {
    /// Whether commands are to be counted.
    #[inline]
    pub fn runs(&self) -> bool {
        self.runs.load(Ordering::Relaxed)
    }

    /// Reads, replaces or stops the session. One whose duration is over has been stopped.
    pub fn with<R>(&self, host: &dyn Host, now: i64, f: impl FnOnce(&mut Option<Session>) -> R) -> R {
        let mut session = self.session.lock();
        if let Some(session) = session.as_mut().filter(|session| session.ends.is_some_and(|ends| ends <= now)) {
            session.stop(host, now);
        }
        let result = f(&mut session);
        self.runs.store(session.as_ref().is_some_and(Session::runs), Ordering::Relaxed);
        result
    }

    /// Counts a command that took `nanos`, and replied with so many bytes.
    pub fn count(&self, host: &dyn Host, now: i64, row: &Row, args: &Args<'_>, nanos: u64, reply: usize) {
        self.with(host, now, |session| {
            if let Some(session) = session.as_mut().filter(|session| session.runs()) {
                session.count(row, args, Cost { nanos, bytes: request_bytes(args) + reply as u64 });
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_hot_is_never_missed() {
        let mut top = Top::new(3);
        for i in 0..100u32 {
            top.add(b"hot", 5);
            top.add(&i.to_le_bytes(), 1);
        }
        let first: Vec<_> = top.first(1).collect();
        assert_eq!(first, [(&b"hot"[..], 500)]);
        assert_eq!((top.counts.len(), top.order.len()), (3, 3));
    }
}

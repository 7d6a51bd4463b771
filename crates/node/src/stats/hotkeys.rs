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

use cluster::Slot;
use command::registry::RowId;
use parking_lot::Mutex;
use resp::args::Args;

use crate::cluster::stats::request_bytes;
use crate::run::Executor;

/// The keys with the most of something.
#[derive(Default, Debug)]
pub(crate) struct Top {
    pub(crate) most: usize,
    pub(crate) counts: BTreeMap<Box<[u8]>, u64>,
    pub(crate) order: BTreeSet<(u64, Box<[u8]>)>,
}

impl Top {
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

    pub(crate) fn first(&self, count: usize) -> impl ExactSizeIterator<Item = (&[u8], u64)> {
        self.order.iter().rev().take(count).map(|(count, key)| (&**key, *count)).collect::<Vec<_>>().into_iter()
    }
}

/// What is counted, of all commands, of those whose keys are in the chosen slots, and of those that were looked at.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Cost {
    pub(crate) nanos: u64,
    pub(crate) bytes: u64,
}

impl Cost {
    fn add(&mut self, other: Cost) {
        self.nanos += other.nanos;
        self.bytes += other.bytes;
    }
}

/// From START to STOP, or to its own end.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) by_time: Option<Top>,
    pub(crate) by_bytes: Option<Top>,
    pub(crate) shown: usize,
    /// Keys of one command in so many are looked at.
    pub(crate) sample: u64,
    /// All, if there are none.
    pub(crate) slots: BTreeSet<u16>,
    pub(crate) started: i64,
    pub(crate) ends: Option<i64>,
    pub(crate) stopped: Option<i64>,
    /// The processor's time, user's and system's, at the start, and then during the session.
    pub(crate) cpu: (u64, u64),
    pub(crate) commands: u64,
    pub(crate) all: Cost,
    pub(crate) selected: Cost,
    pub(crate) sampled: Cost,
}

impl Session {
    pub(crate) fn is_over(&self, now: i64) -> bool {
        self.stopped.is_some() || self.ends.is_some_and(|ends| ends <= now)
    }
}

/// The session of a server, running or over.
#[derive(Default, Debug)]
pub struct HotKeys {
    pub(crate) runs: AtomicBool,
    pub(crate) session: Mutex<Option<Session>>,
}

impl HotKeys {
    /// Whether commands are to be counted.
    #[inline]
    pub fn runs(&self) -> bool {
        self.runs.load(Ordering::Relaxed)
    }
}

/// Counts a command that took so long, and answered so many bytes.
#[cold]
pub(crate) fn consider(executor: &Executor<'_>, id: RowId, nanos: u64, reply: usize, args: &Args<'_>) {
    let hot = &executor.server.stats.hot_keys;
    let mut guard = hot.session.lock();
    let Some(session) = guard.as_mut() else { return };
    let now = executor.server.engine.now().0;
    if session.is_over(now) {
        finish(executor, session, now);
        return hot.runs.store(false, Ordering::Relaxed);
    }
    let cost = Cost { nanos, bytes: request_bytes(args) + reply as u64 };
    session.all.add(cost);
    let Ok(keys) = executor.server.registry.row(id).keys_of(args) else { return };
    let is_chosen = |key: &[u8]| session.slots.is_empty() || session.slots.contains(&Slot::of(key).number());
    let keys: Vec<&[u8]> = keys.iter().map(|at| args.at(at.index as usize)).filter(|key| is_chosen(key)).collect();
    if keys.is_empty() {
        return;
    }
    session.selected.add(cost);
    session.commands += 1;
    if !session.commands.is_multiple_of(session.sample) {
        return;
    }
    session.sampled.add(cost);
    let share = keys.len() as u64;
    for key in keys {
        if let Some(top) = &mut session.by_time {
            top.add(key, nanos / share);
        }
        if let Some(top) = &mut session.by_bytes {
            top.add(key, cost.bytes / share);
        }
    }
}

/// Notes the end of a session, and how much time of the processor it took, in place of what that was at its beginning.
pub(crate) fn finish(executor: &Executor<'_>, session: &mut Session, now: i64) {
    if session.stopped.is_none() {
        session.stopped = Some(session.ends.map_or(now, |ends| ends.min(now)));
        let cpu = executor.server.host.cpu();
        session.cpu = (cpu.user.saturating_sub(session.cpu.0), cpu.system.saturating_sub(session.cpu.1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_hot_is_never_missed() {
        let mut top = Top { most: 3, ..Top::default() };
        for i in 0..100u32 {
            top.add(b"hot", 5);
            top.add(&i.to_le_bytes(), 1);
        }
        let first: Vec<_> = top.first(1).collect();
        assert_eq!(first, [(&b"hot"[..], 500)]);
        assert_eq!((top.counts.len(), top.order.len()), (3, 3));
    }
}

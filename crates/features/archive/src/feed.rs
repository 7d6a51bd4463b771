//! The part of the journal that the archive may still need, on a primary and on its replicas.
//!
//! A *run* is a stretch in which the journal only grows. It survives promotions, which add parents. A full sync or a new unrelated
//! replication ID ends it.

use std::sync::Arc;

use journal::{History, Hold, Journal, Reached, ReadError, ReplId, ReplOffset};
use parking_lot::Mutex;

use crate::format::{Fork, Layout, Move, Notes, Origin};

/// The most ancestors that a history names. Older ones are found through theirs.
pub(crate) const PARENTS: usize = 16;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Run {
    /// Differs between runs.
    pub serial: u64,
    pub id: String,
    pub origin: Origin,
    /// The first offset that is kept.
    pub start: u64,
    /// Whether it began with the data that the server loaded at its start.
    pub is_from_start: bool,
    /// How many of the parents were the current history during this run.
    followed: usize,
}

impl Run {
    /// Its replication ID, and then those of its parents.
    pub fn ids(&self) -> impl Iterator<Item = &String> {
        [&self.id].into_iter().chain(self.origin.parents.iter().map(|fork| &fork.id))
    }

    /// The parents that the server has left by a failover, not by a restart.
    pub fn followed(&self) -> &[Fork] {
        &self.origin.parents[..self.followed]
    }
}

#[derive(Default)]
struct State {
    run: Option<(Run, Arc<Hold>)>,
    runs: u64,
    has_just_loaded: bool,
    notes: Notes,
}

pub(crate) struct Feed {
    pub journal: Arc<Journal>,
    state: Mutex<State>,
}

/// The reader polls instead.
struct NoWaiter;

impl Reached for NoWaiter {
    fn reached(&self, _: u64) {}
}

impl Feed {
    pub fn new(journal: Arc<Journal>) -> Self {
        Feed { journal, state: Mutex::default() }
    }

    /// Begins a run with the data that the server has just loaded.
    pub fn loaded(&self, now: i64) {
        {
            let mut state = self.state.lock();
            (state.run, state.has_just_loaded) = (None, true);
        }
        self.track(now);
    }

    /// Follows the journal's history. `None` while the journal sleeps.
    pub fn track(&self, now: i64) -> Option<Run> {
        let mut state = self.state.lock();
        let history = self.journal.history();
        let id = history.id.to_string();
        if let Some((run, hold)) = &mut state.run
            && hold.advance(ReplOffset(run.start))
        {
            for (parent, fork) in forks_since(history, &run.id) {
                // A replica may be promoted before it reaches a fork that it has copied from its primary.
                run.origin.parents.iter_mut().for_each(|older| older.offset = older.offset.min(fork.0));
                run.origin.parents.insert(0, Fork { id: parent.to_string(), offset: fork.0 });
                run.origin.parents.truncate(PARENTS);
                run.followed = (run.followed + 1).min(PARENTS);
                (run.id, run.origin.began) = (id.clone(), now);
            }
            if run.id == id {
                return Some(run.clone());
            }
        }
        // A restart has left the last writes of its files in the backlog. The archive may lack them.
        let is_from_start = std::mem::take(&mut state.has_just_loaded);
        let backlog = self.journal.backlog().filter(|_| is_from_start);
        let start = backlog.map_or_else(|| self.journal.end(), |backlog| backlog.start);
        // Older IDs would not show whose archive it is, because the copies of a backup share them.
        let parents = history.second().iter().map(|(id, fork)| Fork { id: id.to_string(), offset: fork.0 }).collect();
        let origin = Origin { began: now, parents, floor: if is_from_start { now } else { 0 } };
        state.runs += 1;
        let run = Run { serial: state.runs, id, origin, start: start.0, is_from_start, followed: 0 };
        state.run = self.journal.hold_spillable(start).map(|hold| (run, Arc::new(hold)));
        self.journal.forget_marks(start);
        state.run.as_ref().map(|(run, _)| run.clone())
    }

    /// Gives up what is kept if more than `limit` bytes of it are in memory. Returns how many bytes were given up.
    pub fn limit(&self, now: i64, limit: u64) -> Option<u64> {
        let mut state = self.state.lock();
        let (run, hold) = state.run.as_mut()?;
        let end = self.journal.end();
        if end.0.saturating_sub(run.start.max(self.journal.spilled().end)) <= limit {
            return None;
        }
        hold.advance(end);
        self.journal.forget_marks(end);
        let given_up = end.0 - std::mem::replace(&mut run.start, end.0);
        state.notes.forget(self.journal.seal_time(now).1);
        Some(given_up)
    }

    /// The archive has this run up to `offset` and `time`.
    pub fn release(&self, serial: u64, offset: u64, time: i64) {
        let mut state = self.state.lock();
        let Some((run, hold)) = state.run.as_mut().filter(|(run, _)| run.serial == serial) else { return };
        run.start = run.start.max(offset.min(self.journal.end().0));
        hold.advance(ReplOffset(run.start));
        self.journal.forget_marks(ReplOffset(run.start));
        state.notes.forget(time);
    }

    /// The bytes of this run, or `None` if they are gone. `pause` is called while they are being read from disk.
    pub fn read(&self, serial: u64, from: u64, to: u64, pause: &dyn Fn()) -> Option<Vec<u8>> {
        let hold = self.state.lock().run.as_ref().filter(|(run, _)| run.serial == serial)?.1.clone();
        let (waiter, len): (Arc<dyn Reached>, _) = (Arc::new(NoWaiter), (to - from) as usize);
        let mut bytes = Vec::with_capacity(len);
        while bytes.len() < len {
            match hold.read(ReplOffset(from + bytes.len() as u64), len - bytes.len(), &waiter) {
                Ok(chunk) if chunk.end > chunk.start => chunk.pieces.iter().for_each(|it| bytes.extend_from_slice(it)),
                Err(ReadError::OnDisk) => pause(),
                _ => return None,
            }
        }
        Some(bytes)
    }

    pub fn note_layout(&self, now: i64, layout: Layout) {
        let layouts = &mut self.state.lock().notes.layouts;
        if layouts.last().is_none_or(|(_, last)| *last != layout) {
            // No restore can see a layout that is replaced within its millisecond.
            layouts.pop_if(|(since, _)| *since == now);
            layouts.push((now, layout));
        }
    }

    pub fn note_move(&self, now: i64, moved: Move) {
        let moves = &mut self.state.lock().notes.moves;
        // The time is taken under the lock, so that moves of several threads are in order.
        let (_, now) = self.journal.seal_time(now);
        let is_keys = |it: &Move| matches!(it, Move::Keys { .. });
        moves.pop_if(|(at, last)| *at == now && is_keys(last) && last.destination() == moved.destination());
        moves.push((now, moved));
    }

    pub fn has_notes_from(&self, time: i64) -> bool {
        let Notes { layouts, moves, .. } = &self.state.lock().notes;
        layouts.last().is_some_and(|(at, _)| *at >= time) || moves.last().is_some_and(|(at, _)| *at >= time)
    }

    pub fn notes_before(&self, time: i64) -> Notes {
        self.state.lock().notes.before(time)
    }
}

/// The forks that lead from the ID `from` to the current one, oldest first. One partial sync can pass several.
fn forks_since(history: History, from: &str) -> Vec<(ReplId, ReplOffset)> {
    let mut forks =
        Vec::from_iter(std::iter::successors(Some(history), |it| it.previous()).filter_map(|it| it.second()));
    forks.truncate(forks.iter().position(|(id, _)| id.as_bytes() == from.as_bytes()).map_or(0, |oldest| oldest + 1));
    forks.reverse();
    forks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_survives_a_partial_sync_across_several_failovers() {
        let [a, b, c] = [1, 2, 3].map(|byte| ReplId::from_entropy([byte; 20]));
        let mut history = History::new(a);
        let feed = Feed::new(Arc::new(Journal::new(history, ReplOffset(50), 1 << 20)));
        feed.journal.wake(a);
        let before = feed.track(1).expect("the journal is awake");
        history.shift(b, ReplOffset(100));
        history.shift(c, ReplOffset(200));
        feed.journal.set_history(history);
        let after = feed.track(2).expect("the journal is awake");
        assert_eq!((after.serial, &after.id), (before.serial, &c.to_string()));
        assert_eq!(after.followed(), [(b, 200), (a, 100)].map(|(id, offset)| Fork { id: id.to_string(), offset }));
        assert_eq!(feed.track(3), Some(after));
    }
}

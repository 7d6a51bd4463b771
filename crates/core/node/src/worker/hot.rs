//! Runs the pipelines of hot clients under the hot lock (`engine::hot`).
//!
//! A pipeline that finds the lock taken waits unparsed. When the thread's turn comes, all that have waited run in a row. One that
//! parks at a shard keeps the lock for its thread, so that the queues of the shards drain.
//!
//! The lock only saves time, so clients that have waited for too long, or whose thread begins a long operation, become cold and run
//! without it.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use command::registry::RowId;
use engine::hot::HotPlace;
use keyspace::UnixMillis;
use session::{Client, Wait};
use structures::trim::Trim;

use super::{Turn, Worker};
use crate::handlers::Role;

/// A thread starts no further pipeline after it has held the lock for this long.
const TURN_NANOS: u64 = 1_000_000;

/// A thread waits for the lock for at most this long.
const TIMEOUT_MS: i64 = 20;

/// The hot clients of one thread that wait for the lock.
pub(super) struct Hot<'s> {
    place: HotPlace<'s>,
    waiting: VecDeque<u64>,
    /// The client whose pipeline has parked at a shard under the lock.
    parked: Option<u64>,
    /// When to give up if the thread is stalled, and otherwise when to run the waiting clients.
    due: UnixMillis,
}

impl<'s> Hot<'s> {
    pub(super) fn new(place: HotPlace<'s>) -> Self {
        Hot { place, waiting: VecDeque::new(), parked: None, due: UnixMillis(0) }
    }

    pub(super) fn ticket(&self) -> u64 {
        self.place.ticket()
    }

    /// When [`Worker::hot_timeout`] has something to do.
    pub(super) fn deadline(&self) -> Option<UnixMillis> {
        (self.is_stalled() || !self.waiting.is_empty()).then_some(self.due)
    }

    /// Whether the thread waits for a wakeup: for the lock, or for a shard under it.
    fn is_stalled(&self) -> bool {
        self.place.is_queued() || self.parked.is_some()
    }

    fn stall(&mut self, now: UnixMillis) {
        self.due = UnixMillis(now.0 + TIMEOUT_MS);
    }

    /// A client is no longer parked.
    pub(super) fn forget(&mut self, id: u64) {
        if self.parked.take_if(|parked| *parked == id).is_some() {
            self.end_turn();
        }
    }

    /// Releases the lock, unless a parked pipeline needs it. Clients that still wait ask again when the replies have been sent.
    fn end_turn(&mut self) {
        if self.parked.is_none() {
            self.place.release();
            self.waiting.trim();
            self.due = UnixMillis(0);
        }
    }
}

impl<'s> Worker<'s> {
    /// Executes the input of a client, or makes it wait for the lock if the client is hot.
    pub(super) fn process_in_turn(&mut self, client: &mut Client, turn: &mut dyn Turn<'s>) {
        if !client.request.attempt.is_hot() || !client.is_ready() || client.input.is_empty() || self.lent > 0 {
            return self.process(client, Some(turn));
        }
        if self.hot.deadline().is_none() && self.try_hot_lock() {
            self.process_hot(client, turn);
            return self.hot.end_turn();
        }
        client.suspend(Wait::HotLock);
        self.hot.waiting.push_back(client.id());
    }

    fn process_hot(&mut self, client: &mut Client, turn: &mut dyn Turn<'s>) {
        let commands = client.info.commands.load(Ordering::Relaxed);
        self.process(client, Some(turn));
        let is_short = client.info.commands.load(Ordering::Relaxed) == commands + 1 && {
            let last = RowId(client.info.last_command.load(Ordering::Relaxed) as u16);
            matches!(self.executor.server.handlers.roles.get(last.index()), Some(Role::Data(..)))
        };
        client.request.attempt.note_hot_run(is_short);
        if client.request.attempt.shard().is_some() {
            self.hot.parked = Some(client.id());
            self.hot.stall(self.executor.server.engine.now());
        }
    }

    /// A parked client has been retried.
    pub(super) fn note_retry(&mut self, client: &Client) {
        if client.request.attempt.shard().is_none() {
            self.hot.forget(client.id());
        }
    }

    fn try_hot_lock(&mut self) -> bool {
        let was_queued = self.hot.place.is_queued();
        let is_held = self.hot.place.try_lock();
        if !is_held && !was_queued {
            self.hot.stall(self.executor.server.engine.now());
        }
        is_held
    }

    /// Runs the waiting pipelines, if the lock can be taken.
    pub(super) fn run_hot(&mut self, turn: &mut dyn Turn<'s>) {
        if self.hot.waiting.is_empty() || self.hot.parked.is_some() || !self.try_hot_lock() {
            return;
        }
        let clock = self.executor.server.engine.clock();
        let began = clock.nanos();
        while let Some(id) = self.hot.waiting.pop_front() {
            self.with_id(id, |worker, client| {
                client.resume();
                worker.process_hot(client, turn);
            });
            if self.hot.parked.is_some() || clock.nanos().saturating_sub(began) >= TURN_NANOS {
                break;
            }
        }
        self.hot.end_turn();
    }

    pub(super) fn hot_timeout(&mut self, now: UnixMillis, turn: &mut dyn Turn<'s>) {
        match self.hot.deadline() {
            Some(due) if due <= now && self.hot.is_stalled() => self.give_up_hot_lock(),
            Some(due) if due <= now => self.run_hot(turn),
            _ => {}
        }
    }

    /// Releases the lock or leaves its queue. The waiting clients go on as cold ones.
    pub(super) fn give_up_hot_lock(&mut self) {
        self.hot.parked = None;
        self.hot.end_turn();
        while let Some(id) = self.hot.waiting.pop_front() {
            self.with_id(id, |_, client| {
                client.resume();
                client.request.attempt.cool();
            });
            self.resumed.extend(self.tokens.get(&id));
        }
    }
}

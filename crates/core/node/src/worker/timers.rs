//! Timed work: the deadlines of waiting clients, resumed clients, and the periodic check of timeouts and buffer limits.

use std::cmp::Reverse;

use keyspace::UnixMillis;
use session::{Client, Wait};
use structures::hash::Set;
use structures::hint::unlikely;

use super::{Turn, Worker, spare};
use crate::run::admission::{limits, reserve};

/// The interval of the check while a client has an idle timeout, a large buffer or has reached a soft limit.
const CHECK_MS: i64 = 100;

/// The stale timers allowed before a purge, besides a few for each client.
const STALE_TIMERS: usize = 1024;

impl<'s> Worker<'s> {
    /// The next moment at which [`Worker::timeout`] has something to do.
    #[inline]
    pub fn deadline(&self) -> Option<UnixMillis> {
        if !self.resumed.is_empty() {
            return Some(UnixMillis(0));
        }
        let timer = self.timers.peek().map(|Reverse((at, _))| *at);
        // Each iteration asks twice, and chained iterators take several times as many instructions.
        let earlier = |a: Option<UnixMillis>, b| match (a, b) {
            (Some(a), Some(b)) => Some(a.min(b)),
            _ => a.or(b),
        };
        earlier(earlier(timer, self.check_due), self.hot.deadline())
    }

    /// Ends expired waits, and resumes the clients that have read enough of their output.
    pub fn timeout(&mut self, turn: &mut dyn Turn<'s>) {
        // If one of these commands runs for long, a nested turn handles the rest of this and the other lists.
        self.run_resumed(Some(&mut *turn));
        let now = self.executor.server.engine.now();
        if self.check_due.is_some_and(|due| due <= now) {
            self.check_clients(now);
        }
        self.hot_timeout(now, turn);
        while let Some(Reverse((at, id))) = self.timers.peek().copied() {
            if at > now {
                break;
            }
            self.timers.pop();
            let Some(&token) = self.tokens.get(&id) else { continue };
            self.with(token, |worker, client| {
                // The timer may be that of an earlier wait.
                if client.wait().and_then(Wait::deadline).is_some_and(|due| due <= now) {
                    worker.time_out(client, now, turn);
                }
            });
        }
    }

    /// Gives each client in `resumed` one turn. Without a `turn` its requests are answered as during a busy script.
    pub(super) fn run_resumed(&mut self, mut turn: Option<&mut dyn Turn<'s>>) {
        let is_due = |client: &Client| {
            matches!(client.wait(), Some(Wait::Turn)) || client.is_ready() && !client.input.is_empty()
        };
        for _ in 0..self.resumed.len() {
            let Some(token) = self.resumed.pop_front() else { break };
            if self.peek(token).is_some_and(is_due) {
                self.with(token, |worker, client| {
                    client.resume();
                    match &mut turn {
                        Some(turn) => worker.process(client, Some(&mut **turn)),
                        None => worker.process(client, None),
                    }
                });
            }
        }
    }

    /// Purges the timers of ended waits if there are many. Clients that block briefly and often would otherwise fill the memory.
    #[inline]
    pub(super) fn drop_stale_timers(&mut self) {
        if unlikely(self.timers.len() > STALE_TIMERS + 4 * self.tokens.len()) {
            let (clients, tokens) = (&self.clients, &self.tokens);
            let known = |id: &u64| clients.get(*tokens.get(id)?)?.as_deref()?.wait()?.deadline();
            self.timers.retain(|Reverse((at, id))| known(id).is_some_and(|due| due <= *at));
        }
    }

    pub(super) fn check_clients_soon(&mut self) {
        if !std::mem::replace(&mut self.checks_soon, true) {
            self.check_due = Some(UnixMillis(self.executor.server.engine.now().0 + CHECK_MS));
        }
    }

    /// Checks idle timeouts and buffer limits.
    fn check_clients(&mut self, now: UnixMillis) {
        let control = self.executor.control();
        let mut again = control.config.network.timeout > 0;
        let touched: Set<usize> = self.touched.iter().copied().collect();
        let mut clients = std::mem::take(&mut self.clients);
        let has_buffers = self.spare_buffers.check(clients.iter_mut().flatten(), now);
        for (token, client) in clients.iter_mut().enumerate() {
            let Some(client) = client else { continue };
            // A reply of this iteration has not been offered to the socket yet.
            if client.out.is_empty() || !touched.contains(&token) {
                limits::check_idle(&self.executor, &control, client, now);
            }
            limits::check_output(&mut self.executor, client);
            if client.input.is_owned() && !self.executor.server.life.switches.cron_paused.is_on() {
                limits::shrink_input(client, now);
                self.spare_buffers.limit(client);
                client.note_input(client.input.len(), client.input.capacity());
            }
            self.executor.server.weigh(self.executor.counters, client);
            again |= client.input.is_owned() || client.backlog.soft_limit_since.is_some();
            again |= reserve::check_pending(&self.executor, &control, client, now);
            if client.close_asap || client.close_after_reply {
                self.touched.push(token);
            }
        }
        self.clients = clients;
        let interval_ms = if again { Some(CHECK_MS) } else { has_buffers.then_some(spare::IDLE_MS) };
        (self.check_due, self.checks_soon) = (interval_ms.map(|ms| UnixMillis(now.0 + ms)), again);
    }
}

//! Advances a connection, and arranges for its output, its timer and its end.

use std::cmp::Reverse;

use super::connection::READ_AHEAD;
use super::{Socket, Verdict, Worker};
use crate::client::Outage;
use crate::link::End;
use crate::slab::Key;
use crate::stats::Stat;

/// The replies to a pipeline come from several nodes. To send them in one write, the first ones wait this long for the
/// rest, unless they amount to `CORK_BYTES`.
const CORK_MS: u64 = 2;
const CORK_BYTES: usize = 16 * 1024;

impl Worker {
    pub(super) fn advance(&mut self, key: Key) {
        let Some(connection) = self.connections.get_mut(key) else { return };
        let now = self.router.now;
        connection.is_scheduled = false;
        let was_paused = connection.input.len() >= READ_AHEAD || connection.client.is_closing;
        let owed_replies = !connection.client.queue.is_empty() || connection.task.is_some();
        let ends_batch = connection.advance(&mut self.router);
        if let Some(at) = connection.wake_at(now).filter(|&at| connection.timer.is_none_or(|timer| at < timer)) {
            connection.timer = Some(at);
            self.timers.push(Reverse((at, key)));
        }
        let client = &connection.client;
        connection.is_finished = (client.is_closing || self.is_stopping) && connection.is_idle();
        let Some(token) = connection.token else {
            return if connection.is_idle() || connection.is_blocked() { self.remove(key) } else { self.account(key) };
        };
        let is_complete = ends_batch || client.queue.is_empty() || client.out.len() >= CORK_BYTES;
        // A client that has closed its side is dropped at the first write after it is owed nothing.
        let is_settled = owed_replies && !connection.owes_replies();
        if was_paused || is_settled || connection.is_finished || (is_complete && !client.out.is_empty()) {
            self.touched.push(token);
        } else if !client.out.is_empty() && !std::mem::replace(&mut connection.is_corked, true) {
            if self.corked.is_empty() {
                self.uncork_at = now + CORK_MS;
            }
            self.corked.push(key);
        }
        self.account(key);
    }

    pub(super) fn sent_to_client(&mut self, key: Key, n: usize) {
        let Some(connection) = self.connections.get_mut(key) else { return };
        let client = &mut connection.client;
        client.out.bytes.sent(n);
        connection.is_backed_up = !client.out.is_empty();
        if n == 0 {
            return;
        }
        connection.active_at = self.router.now;
        let owes_flush = client.tracking.as_ref().is_some_and(|tracking| tracking.owes_flush);
        if client.waiting > 0 || owes_flush || connection.input.has_more() {
            self.schedule(key);
        }
        self.account(key);
    }

    /// As a server would, the proxy still runs the writes that a client sent just before it disconnected, unless
    /// they have to wait for a failover.
    pub(super) fn disconnected(&mut self, key: Key) {
        let Some(connection) = self.connections.get_mut(key) else { return };
        connection.token = None;
        (connection.client.has_left, connection.client.is_gone) = (true, true);
        if connection.is_idle() || connection.is_blocked() || connection.input.len() > 2 * READ_AHEAD {
            self.remove(key);
        } else if connection.client.outage == Outage::Held {
            // A retry may be about to leave in this turn.
            self.advance(key);
        } else {
            self.schedule(key);
        }
    }

    /// Forgets a client at once. Replies that are still to come on shared links are dropped.
    pub(super) fn remove(&mut self, key: Key) {
        let Some(mut connection) = self.connections.remove(key) else { return };
        if connection.client.outage != Outage::None {
            self.router.withdraw(&connection.client);
        }
        self.router.leave_lists(&mut connection.client);
        if let Some(token) = connection.token {
            self.set_socket(token, Socket::Ended(Verdict::Close));
            self.touched.push(token);
        }
        for &link in &connection.client.links {
            self.router.close(link, End::Unused);
        }
        self.memory -= connection.counted_memory;
        self.router.stats.add(Stat::Memory, -(connection.counted_memory as i64));
        self.router.stats.add(Stat::Recovering, -i64::from(connection.counted_as_waiting));
        self.router.shared.totals.add(Stat::Clients, -1);
        self.router.shared.infos.lock().remove(&connection.client.id);
    }
}

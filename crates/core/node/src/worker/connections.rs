//! A connection's life, as the reactor reports it: accepted, output sent, closed.

use std::cmp::Reverse;
use std::sync::{Arc, atomic::Ordering};

use keyspace::UnixMillis;
use session::{Client, ClientInfo, Flag, Wait};
use stats::add;
use structures::hint::unlikely;

use super::{Worker, certificate, waiting};
use crate::clients::memory::STATIC_OUTPUT;
use crate::run::admission::{limits, reserve};

impl Worker<'_> {
    /// A new connection, known to the reactor by `token`.
    pub fn accepted(&mut self, token: usize, info: ClientInfo) {
        let control = self.executor.control();
        let info = Arc::new(info);
        let admission = limits::admit(self.executor.server, &control, &info);
        let mut client = Box::new(Client::new(info.clone(), control.users.open() && !info.is(Flag::MemberOnly)));
        match admission {
            Ok(()) => {
                add(&self.executor.counters.connections, 1);
                self.tokens.insert(client.id(), token);
            }
            Err(error) => {
                add(&self.executor.counters.rejected_connections, 1);
                client.out.error(&error);
                client.close_after_reply = true;
                self.touched.push(token);
            }
        }
        if self.clients.len() <= token {
            self.clients.resize_with(token + 1, || None);
        }
        self.clients[token] = Some(client);
        if control.config.network.timeout > 0 || info.is(Flag::Surplus) {
            self.check_clients_soon();
        }
    }

    /// A new client has shown a certificate that names these.
    pub fn recognize(&mut self, token: usize, common: Option<&[u8]>, uris: &[Vec<u8>]) {
        if let Some(Some(client)) = self.clients.get_mut(token) {
            certificate::recognize(&mut self.executor, client, common, uris);
        }
    }

    /// The first `n` bytes of a client's output were sent.
    #[inline(always)]
    pub fn sent(&mut self, token: usize, n: usize) {
        add(&self.executor.counters.bytes_out, n as u64);
        add(&self.executor.counters.writes, 1);
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_deref_mut) else { return };
        let was_counted = client.out.len() > STATIC_OUTPUT;
        client.out.bytes.sent(n);
        client.replies.advance(n);
        crate::clients::count(&client.info.bytes_out, n as u64);
        client.info.output.store(client.out.len() as u64, Ordering::Relaxed);
        if client.info.is(Flag::Replica) {
            add(&self.executor.counters.repl_bytes_out, n as u64);
        } else if n > 0 && !client.info.is(Flag::SlotImport) {
            // On a link between servers only input shows that the other side is alive.
            let engine = &self.executor.server.engine;
            let now = if self.is_time_recent { engine.latest() } else { engine.now() };
            client.info.last_seen.store(now.0, Ordering::Relaxed);
        }
        self.spare_buffers.limit(client);
        client.backlog.sent(n);
        if client.memory.total > 0 && unlikely(was_counted || self.executor.server.clients.memory.is_limited()) {
            self.executor.server.weigh(self.executor.counters, client);
        }
        if n > 0 && matches!(client.wait(), Some(Wait::Output(_))) {
            if client.out.len() > limits::ENOUGH_OUTPUT {
                let until = UnixMillis(self.executor.server.engine.now().0 + limits::PATIENCE_MS);
                client.suspend(Wait::Output(until));
                self.timers.push(Reverse((until, client.id())));
            } else {
                client.resume();
                self.resumed.push_back(token);
            }
        }
        if unlikely(self.spare_buffers.wants_check) {
            self.check_clients_soon();
        }
    }

    /// The client's output is empty, so other threads may write to its socket directly.
    #[inline]
    pub fn rest(&mut self, token: usize) {
        if let Some(client) = self.client(token)
            && !client.rests
            && client.may_rest()
        {
            client.rests = true;
            client.info.line.rest(client.out.proto);
        }
    }

    /// The peer has closed at least its sending side. Input that the client is ready for has been delivered.
    pub fn peer_closed(&mut self, token: usize) {
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_deref_mut) else { return };
        let is_finished = client.is_ready() || client.waits_long() || client.close_after_reply;
        // Other clients' commands run before this one is closed.
        waiting::cancel(&mut self.executor, client);
        // Without held replies a finished client is closed once its socket has taken the output.
        if !is_finished || !client.replies.is_empty() {
            let control = self.executor.control();
            reserve::vacate(self.executor.server, &control, client, is_finished);
            self.touched.push(token);
        }
    }

    /// The connection is gone.
    pub fn closed(&mut self, token: usize) {
        if let Some(mut client) = self.clients.get_mut(token).and_then(Option::take) {
            client.info.line.close();
            self.hot.forget(client.id());
            self.forget(token, &mut client);
        } else if self.at_work.contains(&token) {
            self.gone.push(token);
        }
    }

    #[inline(never)]
    pub(super) fn forget(&mut self, token: usize, client: &mut Client) {
        self.spare_buffers.forget(client);
        self.held.forget(token, client);
        self.tokens.remove(&client.id());
        client.note_input(0, 0);
        waiting::forget(&mut self.executor, client);
    }
}

//! Sending the replication stream to the replicas among this worker's clients.

use super::Worker;
use crate::run::Executor;

impl Worker<'_> {
    /// Marks the replicas that have data to receive as touched; [`Worker::refill`] fetches it when the socket has room.
    #[inline]
    pub fn touch_replicas(&mut self) {
        if !self.executor.pending.feeds.is_empty() {
            self.touch_due_replicas();
        }
    }

    #[inline(never)]
    fn touch_due_replicas(&mut self) {
        let client = |id: u64| self.peek(*self.tokens.get(&id)?);
        let is_parked = |id| client(id).is_some_and(|client| client.is_parked());
        self.executor.pending.feeds.note_served(is_parked);
        let Executor { server, seen, pending, .. } = &mut *self.executor;
        pending.feeds.due(&server.feed_source(&seen.latest().config), |id| {
            if let Some(token) = self.tokens.get(&id) {
                self.touched.push(*token);
            }
        });
    }

    /// Appends the next part of a replica's stream. If there is none, returns false; the replica is touched when there is more.
    #[inline]
    pub fn refill(&mut self, token: usize) -> bool {
        !self.executor.pending.feeds.is_empty() && self.pump(token)
    }

    #[inline(never)]
    fn pump(&mut self, token: usize) -> bool {
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_mut) else { return false };
        let Executor { server, seen, pending, .. } = &mut *self.executor;
        pending.feeds.pump(&server.feed_source(&seen.get(&server.control).config), client)
    }

    /// A replica has had its share of this turn.
    pub fn touch(&mut self, token: usize) {
        self.touched.push(token);
    }
}

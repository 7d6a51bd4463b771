//! The limits on clients' memory: `client-query-buffer-limit`, `client-output-buffer-limit` and `maxmemory-clients`.

use newtypes::LogLevel;

use super::Worker;
use crate::client::Access;
use crate::slab::Key;
use crate::stats::Stat;

/// The input of a client that has not authenticated. A pipeline that begins with `AUTH` is not read this far ahead.
const MOST_BEFORE_AUTH: usize = 4 << 20;

impl Worker {
    /// Updates the statistics for a connection, and disconnects it if it exceeds a limit.
    #[inline]
    pub(super) fn account(&mut self, key: Key) {
        let Some(connection) = self.connections.get_mut(key) else { return };
        let (input, output) = (connection.input_bytes(), connection.client.backlog());
        let before = std::mem::replace(&mut connection.counted_memory, input + output);
        self.memory = self.memory + input + output - before;
        self.router.stats.add(Stat::Memory, (input + output) as i64 - before as i64);
        let is_waiting = connection.client.waiting > 0;
        let was_waiting = std::mem::replace(&mut connection.counted_as_waiting, is_waiting);
        self.router.stats.add(Stat::Recovering, i64::from(is_waiting) - i64::from(was_waiting));

        let settings = &self.router.shared.settings;
        let is_subscriber = !connection.client.subscriptions.is_empty();
        let limit = if is_subscriber { &settings.max_output.pubsub } else { &settings.max_output.normal };
        let exceeds = |bytes: u64| bytes > 0 && output as u64 >= bytes;
        let now = self.router.now;
        connection.over_soft_limit_since =
            exceeds(limit.soft_bytes).then(|| connection.over_soft_limit_since.unwrap_or(now));
        let is_overdue = |since: u64| now - since > limit.soft_seconds.saturating_mul(1000);
        if exceeds(limit.hard_bytes) || connection.over_soft_limit_since.is_some_and(is_overdue) {
            self.evict(key, "client-output-buffer-limit");
        } else if input > settings.max_input
            || (input > MOST_BEFORE_AUTH && connection.client.access == Access::NeedsAuth)
        {
            self.evict(key, "client-query-buffer-limit");
        }
    }

    /// Above `maxmemory-clients`, each worker that holds at least its share disconnects its largest clients.
    #[inline]
    pub(super) fn limit_total_memory(&mut self) {
        let Some(limit) = self.router.shared.settings.max_memory else { return };
        loop {
            let total = self.router.shared.totals.get(Stat::Memory).max(0) as u64;
            if total <= limit || ((self.memory * self.router.shared.threads) as u64) < total {
                return;
            }
            let Some(largest) = self.connections.values().max_by_key(|connection| connection.counted_memory) else {
                return;
            };
            self.evict(largest.client.key, "maxmemory-clients");
            self.router.stats.flush(&self.router.shared.totals);
        }
    }

    #[cold]
    fn evict(&mut self, key: Key, directive: &str) {
        let Some(id) = self.connections.get(key).map(|connection| connection.client.id) else { return };
        let shared = &self.router.shared;
        let address = shared.infos.lock().get(&id).map_or_default(|info| info.peer.address.clone());
        shared
            .process
            .log(LogLevel::Warning, &format!("Closing client id={id} addr={address}, which exceeds {directive}"));
        self.router.stats.add(Stat::Evicted, 1);
        self.remove(key);
    }
}

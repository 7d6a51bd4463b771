//! What a worker does when it is woken and as time passes.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use super::Worker;
use crate::link::{self, End, Link, Purpose, Recipient};
use crate::pool::Login;
use crate::slab::Key;

const UPKEEP_MS: u64 = 250;
/// A link that nobody needs is closed after this time.
const IDLE_LINK_MS: u64 = 60_000;
/// With more pools than this, the links of a pool without clients are closed at once.
const KEPT_POOLS: usize = 16;
/// Below the shortest `timeout` that a server can have.
const KEEPALIVE_MS: u64 = 700;

impl Worker {
    /// Looks at what other threads have changed: the topology, killed clients, and a shutdown.
    pub fn woken(&mut self) {
        let shared = self.router.shared.clone();
        let topology = shared.topology();
        if !Arc::ptr_eq(&topology, &self.router.topology) {
            let has_moved = topology.is_held || !topology.routes_like(&self.router.topology);
            self.router.adopt(topology);
            for key in self.keys() {
                self.follow_topology(key, has_moved);
            }
        }
        if shared.is_stopping() && !std::mem::replace(&mut self.is_stopping, true) {
            let private: Vec<Key> = self
                .router
                .links
                .values()
                .filter(|link| link.purpose == Purpose::Private)
                .map(|link| link.key)
                .collect();
            private.into_iter().for_each(|link| self.router.unblock(link));
            for key in self.keys() {
                self.wake_task(key, 0);
                self.schedule(key);
            }
        }
        let killed: BTreeSet<u64> =
            shared.infos.lock().iter().filter(|(_, info)| info.is_killed).map(|(id, _)| *id).collect();
        for key in self.keys() {
            if self.connections.get(key).is_some_and(|connection| killed.contains(&connection.client.id)) {
                self.remove(key);
            }
        }
    }

    fn keys(&self) -> Vec<Key> {
        self.connections.values().map(|connection| connection.client.key).collect()
    }

    fn follow_topology(&mut self, key: Key, has_moved: bool) {
        let Some(connection) = self.connections.get_mut(key) else { return };
        let client = &mut connection.client;
        if client.waiting > 0 || !client.links.is_empty() || client.needs_restore {
            (client.recovery.retry_at, connection.restore_at) = (0, 0);
            client.needs_restore = true;
            if has_moved {
                client.invalidate_all();
            }
            self.schedule(key);
        }
    }

    #[inline]
    pub(super) fn run_timers(&mut self) {
        let now = self.router.now;
        while let Some(&Reverse((at, key))) = self.timers.peek().filter(|Reverse((at, _))| *at <= now) {
            self.timers.pop();
            if let Some(connection) = self.connections.get_mut(key).filter(|connection| connection.timer == Some(at)) {
                connection.timer = None;
                self.schedule(key);
            }
        }
        if now >= self.uncork_at {
            for key in self.corked.drain(..) {
                if let Some(connection) = self.connections.get_mut(key) {
                    connection.is_corked = false;
                    self.touched.extend(connection.token.filter(|_| !connection.client.out.is_empty()));
                }
            }
        }
        if now >= self.upkeep_at {
            self.upkeep_at = now + UPKEEP_MS;
            self.router.expire_links();
            self.router.tend_list_waiters();
            self.relieve_stalled_links();
            self.check_logins();
            self.keep_links_alive();
            self.update_infos();
            self.close_idle_clients();
            self.close_idle_links();
            self.router.pools.sweep();
        }
    }

    /// A server's `timeout` must not end the `WAIT`, `WATCH` or tracking state of a client that is active elsewhere.
    fn keep_links_alive(&mut self) {
        let router = &mut self.router;
        for connection in self.connections.values() {
            let client = &connection.client;
            let own = client.links.iter().filter(|_| client.watch.is_some() || client.tracking.is_some());
            for &key in own.chain(client.written.iter().map(|written| &written.link)) {
                let is_due = |link: &Link| {
                    link.purpose != Purpose::Subscriber
                        && link.pending.is_empty()
                        && connection.active_at > link.active_at + UPKEEP_MS
                        && router.now >= link.active_at + KEEPALIVE_MS
                };
                if router.links.get(key).is_some_and(is_due) {
                    router.send_aside(key, &link::request(&["PING"]), 1, Recipient::Nobody, 0);
                }
            }
        }
    }

    fn update_infos(&mut self) {
        let mut infos = None;
        for connection in self.connections.values_mut() {
            let activity = connection.activity();
            if std::mem::replace(&mut connection.shown, activity) != activity
                && let Some(info) =
                    infos.get_or_insert_with(|| self.router.shared.infos.lock()).get_mut(&connection.client.id)
            {
                info.activity = activity;
            }
        }
    }

    /// Applies `timeout`, and the soft output limit to clients that receive nothing more.
    fn close_idle_clients(&mut self) {
        let (now, timeout) = (self.router.now, self.router.shared.settings.idle_timeout_ms);
        let (mut idle, mut slow) = (Vec::new(), Vec::new());
        for connection in self.connections.values() {
            let is_waiting = !connection.client.queue.is_empty()
                || connection.task.is_some()
                || !connection.client.subscriptions.is_empty();
            if timeout.is_some_and(|timeout| now > connection.active_at + timeout) && !is_waiting {
                idle.push(connection.client.key);
            } else if connection.over_soft_limit_since.is_some() {
                slow.push(connection.client.key);
            }
        }
        idle.into_iter().for_each(|key| self.remove(key));
        slow.into_iter().for_each(|key| self.account(key));
    }

    fn close_idle_links(&mut self) {
        let router = &self.router;
        let in_use: BTreeSet<_> =
            self.connections.values().map(|connection| Rc::as_ptr(&connection.client.pool)).collect();
        let idle = router.links.values().filter(|link| {
            let holds_state = link.owner.and_then(|owner| self.connections.get(owner)).is_some_and(|connection| {
                let client = &connection.client;
                client.watch.is_some()
                    || client.tracking.is_some()
                    || client.is_dedicated
                    || !client.subscriptions.is_empty()
            });
            let has_clients = in_use.contains(&Rc::as_ptr(&link.pool));
            let is_abandoned = router.pools.count() > KEPT_POOLS && !has_clients && link.owner.is_none();
            // After a password change it could not be opened again.
            let holds_login = has_clients && link.owner.is_none() && matches!(link.pool.profile.login, Login::Auth(_));
            link.pending.is_empty()
                && (link.node.is_none()
                    || is_abandoned
                    || (!holds_state && !holds_login && router.now > link.active_at + IDLE_LINK_MS))
        });
        let mut idle: BTreeSet<Key> = idle.map(|link| link.key).collect();
        if idle.is_empty() {
            return;
        }
        // A later `WAIT` needs the links that carried writes to a primary.
        for client in self.connections.values().map(|connection| &connection.client) {
            for key in client.written.iter().map(|written| &written.link).chain(&client.waited) {
                if idle.contains(key) && router.leads_to_primary(*key) {
                    idle.remove(key);
                }
            }
        }
        idle.into_iter().for_each(|key| self.router.close(key, End::Unused));
    }
}

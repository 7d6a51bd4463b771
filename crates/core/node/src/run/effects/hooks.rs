//! What a commit does outside the keyspace: events to their subscribers, replies to clients that were blocked, garbage to
//! the background, counts to the thread's counters.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use acl::Asked;
use bytes::Bytes;
use command::context::Env;
use command::effects::Event;
use command::registry::RowId;
use command::row::Flags;
use engine::operation::{Admitted, Hooks, Published};
use keyspace::{Changes, Db, Space, SpaceStats, UnixMillis, WaitEntry, WaitState};
use resp::reply::Reply;
use session::pubsub::What;
use session::{ClientInfo, Flag, Message};
use value::Value;

use crate::control::{Control, Pause};
use crate::handlers::Bound;

use super::subscriptions::deliver_shard;
use crate::server::{LogLevel, Server};
use stats::{Counters, add};

/// The hooks of one operation.
pub struct NodeHooks<'h> {
    /// The server.
    pub server: &'h Server,
    /// The control value under which the operation runs.
    pub control: &'h Control,
    /// The thread's counters.
    pub counters: &'h Counters,
    /// The client whose command runs; 0 if it is nobody's.
    pub actor: u64,
}

impl Hooks for NodeHooks<'_> {
    fn now(&mut self) -> UnixMillis {
        self.server.engine.now()
    }

    fn publish(&mut self, events: &[Event], offset: u64) {
        let notify = self.control.env.notify;
        if self.server.pubsub.is_silent() {
            return;
        }
        for event in events {
            event.messages(notify, |channel, message| {
                publish(self.server, self.counters, channel, message, offset);
            });
        }
    }

    fn deliver(&mut self, message: &Published, offset: u64) {
        let Published { channel, payload, is_sharded } = message;
        match is_sharded {
            true => deliver_shard(self.server, self.counters, channel, payload, offset),
            false => publish(self.server, self.counters, channel, payload, offset),
        };
    }

    #[inline]
    fn latest_micros(&self) -> i64 {
        self.server.engine.latest_micros()
    }

    #[inline]
    fn dirty(&mut self, changes: u64) {
        add(&self.counters.changes, changes);
    }

    fn admit(&mut self, waiter: &WaitEntry) -> Option<Admitted> {
        let (info, id) = (client_of(waiter)?, RowId(waiter.owner.row));
        // Who waits at a replica reads. What a former client of a primary wanted to take is the new primary's to give.
        let is_read_only = self.control.is_replica() && self.control.config.replication.replica_read_only;
        if is_read_only && self.server.registry.row(id).has(Flags::WRITE) {
            return None;
        }
        // A command that may no longer run, or not yet, goes through admission again and gets its answer there.
        let is_closed = self.control.config.replication.moving_from.is_some();
        if self.control.pause != Pause::None || is_closed || !self.may_run(&info, waiter, id) {
            self.put_off(waiter);
            return None;
        }
        match self.server.handlers.bound[id.index()] {
            Bound::Data(handler, _) => Some(Admitted { row: self.server.registry.row(id), handler }),
            _ => None,
        }
    }

    fn has_hung_up(&self, waiter: &WaitEntry) -> bool {
        let check = |socket, is_watched: &mut bool| self.server.host.has_hung_up(socket, is_watched);
        client_of(waiter).is_some_and(|info| info.line.has_hung_up(check))
    }

    fn env(&self) -> &Env {
        &self.control.env
    }

    fn put_off(&mut self, waiter: &WaitEntry) {
        if waiter.end(WaitState::Claimed) {
            self.server.clients.mailboxes[waiter.thread].post(Message::Postponed { client: waiter.client });
        }
    }

    fn may_have_migrated(&self, key: &[u8]) -> bool {
        self.control.cluster.as_ref().is_some_and(|view| view.migrating_to(::cluster::Slot::of(key)).is_some())
    }

    fn served(&mut self, waiter: &Arc<WaitEntry>, reply: Reply, offset: u64) {
        let failed = reply.error_at(0).map(|text| self.counters.note_error(stats::code_of(text))).is_some();
        let Some(info) = client_of(waiter) else { return };
        info.last_seen.store(self.server.engine.now().0, Ordering::Relaxed);
        // It may ask others about itself as soon as it has its reply.
        info.set(Flag::Blocked, false);
        let reply = Bytes::from(reply.bytes.into_vec());
        info.line.put(What::Served { len: reply.len(), reply, failed }, offset);
        self.server.clients.owed(self.counters).add(&info.listener());
    }

    fn has_read(&mut self, waiter: &WaitEntry, space: &mut Space<'_>) {
        let Some(info) = client_of(waiter).filter(|info| info.is(Flag::Remembers)) else {
            return;
        };
        let max = self.control.config.clients.tracking_table_max_keys;
        for key in waiter.awaited() {
            if let Some(shard) = space.shard_mut(self.server.engine.map.of(key.hash)) {
                self.server.tracker(self.counters).remember_served(&info, key.bytes, shard, max);
            }
        }
    }

    fn changed(&mut self, changes: Changes, offset: u64, by: Option<&WaitEntry>) {
        self.server.tracker(self.counters).tell(changes, offset, by.map_or(self.actor, |waiter| waiter.client));
    }

    fn free(&mut self, garbage: Vec<Value>) {
        add(&self.counters.lazy_freed, garbage.len() as u64);
        self.server.host.free(garbage);
    }

    fn free_dbs(&mut self, detached: Vec<Db>) {
        add(&self.counters.lazy_freed, detached.iter().map(|db| db.len() as u64).sum());
        self.server.host.free_dbs(detached);
    }

    fn log(&mut self, line: &str) {
        self.server.host.log(LogLevel::Warning, line);
    }

    #[inline]
    fn count(&mut self, stats: SpaceStats) {
        self.counters.count_lookups(stats);
    }
}

impl NodeHooks<'_> {
    /// Whether the rules of now let a blocked client's command run.
    fn may_run(&self, info: &ClientInfo, waiter: &WaitEntry, id: RowId) -> bool {
        let users = &self.control.users;
        if users.are_all_free() {
            return true;
        }
        let name = info.texts.lock().user.clone();
        let row = self.server.registry.row(id);
        let (db, databases) = (u32::from(waiter.db.0), u32::from(self.control.env.databases));
        let asked = Asked { id, row, args: waiter.args.as_args(), db, databases };
        users.id_of_login(&name).is_some_and(|user| users.check(user, &asked).is_ok())
    }
}

/// Publishes a message to channel and patterns; returns how many clients were reached.
pub fn publish(server: &Server, by: &Counters, channel: &[u8], message: &[u8], offset: u64) -> usize {
    server.clients.owed(by).publish(&server.pubsub, channel, message, offset)
}

/// The client that waits, unless it has been closed or killed.
fn client_of(entry: &WaitEntry) -> Option<Arc<ClientInfo>> {
    entry.owner.client.upgrade()?.downcast::<ClientInfo>().ok().filter(|info| !info.is(Flag::CloseAsap))
}

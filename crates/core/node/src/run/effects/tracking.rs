//! The executor's part of `CLIENT TRACKING`: it records the keys that a command has read, and keeps the table within its limit.
//! `clients/tracking.rs` describes the protocol.

use std::sync::atomic::Ordering;

use command::row::Row;
use command::traits::Traits;
use engine::lease::Taken;
use keyspace::ShardId;
use resp::args::Args;
use session::pubsub::Push;
use session::{Client, Flag, Tracks};

use crate::run::{Executor, OwnTask};

/// A client with so much unread output hears no single keys any more.
pub const MOST_UNREAD: usize = 4 << 20;

/// So many keys are forgotten at once by the clock or when the limit is lowered: nobody waits for long.
const EACH_TICK: usize = 10_000;

impl Executor<'_> {
    /// A client that keeps copies has run a command that reads: the keys are remembered under the locks under which they were
    /// read. The operation is not committed yet, or was just now.
    pub(crate) fn remember(&mut self, client: &Client, tracks: &Tracks, row: &Row, args: &Args<'_>) {
        let remembers = tracks.remembers();
        if client.waits_for_keys() {
            client.info.set(Flag::Remembers, remembers);
        }
        // What a script reads is remembered command by command.
        if !remembers || row.is(Traits::RUNS_SCRIPT) {
            return;
        }
        let max = self.seen.latest().config.clients.tracking_table_max_keys;
        let map = self.server.engine.map;
        let (lease, random) = (&mut self.lease, &mut self.random);
        let (tracker, mut gone) = (self.server.tracker(self.counters), Vec::new());
        for at in row.keys_of(args).into_iter().flatten() {
            let name = args.at(at.index as usize);
            if let Some(shard) = lease.shard_mut(map.of_key(name)) {
                tracker.note(shard, name, client.info.id, max, &mut || random.draw(), &mut gone);
            }
        }
        gone.iter().for_each(|changed| tracker.tell_readers(changed, 0, 0));
    }

    /// The command of a client that keeps copies is over: it hears what that has changed.
    pub(crate) fn end_tracked(&mut self, client: &mut Client) {
        client.backlog.skips_invalidations = false;
        let last = client.info.last_command.load(Ordering::Relaxed) as u16;
        let is_about_clients = self.server.registry.row(command::registry::RowId(last)).parent() == Some("client");
        if let Some(tracks) = &mut client.tracks
            && client.multi.is_none()
            && !is_about_clients
        {
            tracks.caching = false;
        }
        if client.wait().is_none() && self.server.clients.owed(self.counters).has_any() {
            super::subscriptions::hear_now(self, client);
        }
    }

    /// Forgets tracked keys by the clock: those beyond the limit, or all once no client has tracking on.
    pub fn trim_tracked(&mut self) {
        let max = match self.control().config.clients.tracking_table_max_keys {
            _ if !self.server.clients.tracking.has_clients() => 0,
            0 => u64::MAX,
            max => max,
        };
        let paused = self.server.life.switches.cron_paused.is_on();
        if paused || self.server.engine.tracked().keys() as u64 <= max {
            return;
        }
        let mut attempt = self.new_attempt(OwnTask::InPassing);
        if self.lease.enter(&mut attempt) != Taken::Yes {
            return;
        }
        self.drop_tracked(max);
        self.lease.release();
    }

    /// The same at once. The lease has entered; shards that others have are passed over.
    pub fn drop_tracked(&mut self, max: u64) {
        let shards = self.server.engine.map.shards();
        let (tracker, mut gone) = (self.server.tracker(self.counters), Vec::new());
        let mut found = true;
        while found && gone.len() < EACH_TICK {
            found = false;
            let first = self.random.below(shards);
            for n in 0..shards {
                let id = ShardId(((first + n) % shards) as u16);
                let too_many = (self.server.engine.tracked().keys() as u64).saturating_sub(max) as usize;
                if too_many == 0 {
                    break;
                }
                if !self.lease.try_take(id) {
                    continue;
                }
                let Some(shard) = self.lease.shard_mut(id) else { continue };
                let share = too_many.div_ceil(shards).min(EACH_TICK / shards + 1);
                let random = &mut self.random;
                let some = (0..share).map_while(|_| shard.watched.tracked.take_any(random.draw()));
                let before = gone.len();
                gone.extend(some);
                found |= gone.len() > before;
            }
        }
        gone.iter().for_each(|changed| tracker.tell_readers(changed, 0, 0));
    }
}

/// Gives a client a message, unless it speaks another protocol by now.
pub(crate) fn hear(executor: &mut Executor<'_>, client: &mut Client, push: &Push, offset: u64) {
    if !client.out.is_resp3() && !client.is_subscribed() {
        return;
    }
    executor.hold_output(client, client.out.len(), offset);
    if client.out.len() <= MOST_UNREAD {
        client.out.bytes.link(push.bytes(client.out.proto).clone());
    } else if !std::mem::replace(&mut client.backlog.skips_invalidations, true) {
        let push = executor.server.clients.tracking.all_changed();
        client.out.bytes.link(push.bytes(client.out.proto).clone());
    }
}

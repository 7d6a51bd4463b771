//! When a request has to join the wait queue (`engine::wait_queue`), and what it claims there.

use command::row::{Flags, Row};
use command::traits::Traits;
use engine::wait_queue::{Cause, Conflict, Resource};
use keyspace::{DbIndex, ShardId, ShardMap, UnixMillis};
use resp::args::Args;
use session::Client;
use smallvec::SmallVec;

use super::reach::Names;
use crate::run::Executor;
use crate::run::eviction::{Room, needs_room};

/// Hashes of keys.
pub(crate) type Hashes = SmallVec<u64, 8>;

/// The hashes of the keys that a command names.
pub(crate) fn hashes_of<'a>(map: ShardMap, row: &Row, args: Args<'a>) -> impl Iterator<Item = u64> + use<'a> {
    row.keys_of(&args).into_iter().flatten().map(move |at| map.key(args.at(at.index as usize)).hash)
}

impl Executor<'_> {
    /// Puts a request into the wait queue. The caller parks it.
    pub(crate) fn wait(&self, client: &mut Client, conflict: Conflict) {
        self.lease.wait(&self.server.busy.queue, conflict, &mut client.request.attempt);
    }

    /// Why commands cannot run although their `shards` are locked. Commands that name no key need all keys of those shards.
    pub(crate) fn conflict(
        &self,
        client: &Client,
        shards: &[ShardId],
        commands: &[(&Row, Args<'_>)],
    ) -> Option<Conflict> {
        let (queue, me) = (&self.server.busy.queue, client.id());
        if queue.is_idle() || self.lease.global().is_some() {
            return None;
        }
        let keys = self.needed_keys(client.db, commands);
        // A script without keys is checked at each of its calls.
        if keys.is_empty() && !commands.iter().any(|(row, _)| row.is(Traits::RUNS_SCRIPT)) {
            let script = shards.iter().find_map(|id| self.lease.shard(*id)?.kept.another(me))?;
            return Some(Conflict { cause: Cause::Script(script), claims: vec![Resource::Keyspace] });
        }
        self.held_by_script(&keys, me).or_else(|| {
            let is_behind = queue.is_behind(me, keys.iter().copied().map(Resource::Key));
            is_behind.then(|| Conflict { cause: Cause::Turn, claims: Vec::new() })
        })
    }

    /// The keys of commands, and of the blocked clients that they may serve.
    pub(crate) fn needed_keys(&self, db: DbIndex, commands: &[(&Row, Args<'_>)]) -> Hashes {
        let mut keys = self.reached_keys(self.fed_keys(db, commands));
        keys.extend(commands.iter().flat_map(|(row, args)| hashes_of(self.server.engine.map, row, *args)));
        self.links(db, commands, |_, linked| keys.push(linked.hash));
        keys
    }

    /// The keys of the blocked clients that a change of the `fed` keys may serve.
    pub(crate) fn reached_keys<'a>(&'a self, fed: Names<'a>) -> Hashes {
        self.reached(fed).iter().flat_map(|(_, waiter)| waiter.hashes()).collect()
    }

    /// The conflict with a long script, other than that of client `me`, that holds one of these keys.
    pub(crate) fn held_by_script(&self, keys: &[u64], me: u64) -> Option<Conflict> {
        let script = keys.iter().filter_map(|hash| self.holder(*hash)).find(|script| *script != me)?;
        Some(Conflict { cause: Cause::Script(script), claims: keys.iter().copied().map(Resource::Key).collect() })
    }

    /// The client whose long script holds a key of a locked shard.
    pub(crate) fn holder(&self, hash: u64) -> Option<u64> {
        self.lease.shard(self.server.engine.map.of(hash))?.kept.keeper(hash)
    }

    /// Queues an admitted command that has to wait for eviction, and returns when it evicts again.
    #[inline(always)]
    pub(crate) fn wait_for_memory(
        &self,
        room: Room,
        client: &mut Client,
        row: &Row,
        flags: Option<Flags>,
    ) -> Option<UnixMillis> {
        let queue = &self.server.busy.queue;
        match room {
            Room::Enough => queue.grant_memory(),
            Room::Later(millis) if !queue.has_memory_for(client.id()) && needs_room(client, row, flags) => {
                self.wait(client, Conflict { cause: Cause::Memory, claims: Vec::new() });
                client.request.attempt.set_stalled(millis > 0);
                return Some(UnixMillis(self.server.engine.now().0 + millis));
            }
            Room::Later(_) | Room::None => {}
        }
        None
    }
}

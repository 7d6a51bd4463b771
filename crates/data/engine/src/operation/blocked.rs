//! Serves blocked clients when an operation commits.
//!
//! Keys are served in the order in which they became ready, and the clients of a key in the order in which they blocked. The whole
//! command of each is run again, so that `BLPOP` checks its keys in its own order. What it changes may make further keys ready.
//!
//! A [`keyspace::Lane`] is abandoned at its first client that finds nothing, so the cost does not depend on how many stay blocked.

use std::ops::ControlFlow;
use std::sync::Arc;

use command::row::{Flags, Group, Row};
use keyspace::{DbIndex, Key, Lookup, WaitEntry, WaitState, Waiting};
use resp::reply::Reply;
use smallvec::SmallVec;

use super::{Call, Hooks, Operation};

impl Operation<'_> {
    /// Served clients see the present time: a key that has expired during a long transaction is gone for them.
    #[inline(never)]
    pub(super) fn serve(&mut self, hooks: &mut dyn Hooks, end: &mut Option<u64>) {
        let (db, lookup, now) = (self.space.db, self.space.lookup, self.space.now);
        self.space.now = now.max(hooks.now());
        let mut next = 0;
        while let Some((db, name)) = self.scratch.ready.get_mut(next).map(|(db, name)| (*db, std::mem::take(name))) {
            next += 1;
            self.serve_key(db, &self.space.map().key(&name), hooks, end);
        }
        // Clients that stay blocked may have deleted expired keys.
        let own = self.append(hooks);
        self.notify(hooks, own);
        *end = own.or(*end);
        self.tell_changes(hooks, *end, None);
        self.scratch.ready.clear();
        self.space.select(db);
        self.space.lookup = lookup;
        self.space.now = now;
    }

    fn serve_key(&mut self, db: DbIndex, key: &Key<'_>, hooks: &mut dyn Hooks, end: &mut Option<u64>) {
        let Some(waiting) = self.waiting(key) else { return };
        // The client that has blocked first is the last.
        let mut heads = SmallVec::<Arc<WaitEntry>, 4>::new();
        waiting.heads(db, key).for_each(|head| heads.push(head.clone()));
        heads.sort_unstable_by_key(|head| std::cmp::Reverse(head.number()));
        while let Some(waiter) = heads.pop() {
            if waiter.is_waiting() && self.serve_client(&waiter, key, hooks, end).is_break() {
                continue;
            }
            let Some(waiting) = self.waiting(key) else { return };
            if !waiter.is_waiting() {
                waiting.leave(key, &waiter);
            }
            if let Some(next) = waiting.after(key, &waiter) {
                heads.insert(heads.partition_point(|head| head.number() > next.number()), next.clone());
            }
        }
    }

    /// Breaks if the key has nothing for the client's lane. A served client leaves the queues of its other keys.
    fn serve_client(
        &mut self,
        waiter: &Arc<WaitEntry>,
        key: &Key<'_>,
        hooks: &mut dyn Hooks,
        end: &mut Option<u64>,
    ) -> ControlFlow<()> {
        let Some(admitted) = hooks.admit(waiter) else { return ControlFlow::Continue(()) };
        self.space.select(waiter.db);
        // An expired key is left to the next command that reads it.
        let kind = self.space.glance(key).map(|view| view.type_name());
        let may_have_migrated = kind.is_none() && hooks.may_have_migrated(key.bytes);
        if !may_have_migrated && !serves(admitted.row, kind) {
            return ControlFlow::Break(());
        }
        if may_have_migrated || !self.has_keys_of(waiter) {
            hooks.put_off(waiter);
            return ControlFlow::Continue(());
        }
        if admitted.row.has(Flags::WRITE) && hooks.has_hung_up(waiter) {
            waiter.end(WaitState::Killed);
        }
        if !waiter.end(WaitState::Claimed) {
            return ControlFlow::Continue(());
        }
        self.space.lookup = Lookup::Touch;
        let mut reply = Reply::new(waiter.proto);
        let call = Call { row: admitted.row, handler: admitted.handler, args: waiter.args.as_args(), env: hooks.env() };
        if self.call(&call, &mut reply).is_err() {
            waiter.release();
            return ControlFlow::Break(());
        }
        for other in waiter.awaited().filter(|other| other.hash != key.hash || other.bytes != key.bytes) {
            if let Some(waiting) = self.waiting(&other) {
                waiting.leave(&other, waiter);
            }
        }
        let own = self.append(hooks);
        self.notify(hooks, own);
        *end = own.or(*end);
        hooks.served(waiter, reply, own.unwrap_or_else(|| self.sink.end()));
        self.tell_changes(hooks, own, Some(waiter));
        if admitted.row.has(Flags::READONLY) {
            hooks.has_read(waiter, &mut self.space);
        }
        ControlFlow::Continue(())
    }

    /// The blocked clients of a key's shard, if that is locked.
    #[inline]
    pub(super) fn waiting(&mut self, key: &Key<'_>) -> Option<&mut Waiting> {
        let id = self.space.map().of(key.hash);
        self.space.shard_mut(id).map(|shard| &mut shard.waiting)
    }

    /// Whether all keys of a client are locked, and none is held by a script. Writes make sure of that before they run. Expiry and
    /// eviction do not, but they can only end a wait with an error, for which the client needs no place in the queue.
    fn has_keys_of(&self, waiter: &WaitEntry) -> bool {
        waiter.hashes().all(|hash| {
            self.space.shard_ref(self.space.map().of(hash)).is_some_and(|shard| shard.kept.keeper(hash).is_none())
        })
    }
}

/// Whether a key of this type can serve this command. A client that waits for a list stays blocked if the key becomes a string. A
/// consumer group is gone with its stream, so its readers get an error.
fn serves(row: &Row, kind: Option<&str>) -> bool {
    match row.group {
        Group::List => kind == Some("list"),
        Group::SortedSet => kind == Some("zset"),
        Group::Stream => kind == Some("stream") || row.has(Flags::WRITE),
        _ => true,
    }
}

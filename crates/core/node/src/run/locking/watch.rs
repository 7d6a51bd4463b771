//! `WATCH`: a client's flag is registered in the shards of its keys, and read under their locks.

use std::sync::atomic::Ordering;

use keyspace::{Key, OnExpired, ShardMap, Watched};
use session::{Client, WatchedKey};
use structures::packed::size_class;

use crate::run::{Executor, Shards};

/// A set with room for more keys is not reused.
const REUSED_KEYS: usize = 16;

/// Watches a key, whose shard is locked.
pub fn watch(executor: &mut Executor<'_>, client: &mut Client, name: &[u8]) {
    let (map, db) = (executor.server.engine.map, client.db);
    let key = map.key(name);
    let set = client.watch.get_or_insert_with(|| executor.pending.spare_watch.take().unwrap_or_default());
    let (may_expire, is_expired) = {
        let mut space = executor.lease.space(db);
        space.on_expired = OnExpired::Obey;
        space.glance(&key).map_or((false, false), |view| (view.expire().is_some(), view.is_expired(space.now)))
    };
    let shard = executor.lease.shard_mut(map.of(key.hash));
    if shard.is_some_and(|shard| !shard.watched.watch(db, name, &set.flag, is_expired)) {
        return;
    }
    set.keys.push(WatchedKey { db, name: name.into(), hash: key.hash, may_expire });
    client.info.register(bytes_of(name));
    client.info.watched.store(set.keys.len() as u32, Ordering::Relaxed);
}

/// Forgets the watched keys. Registrations in shards that are not locked are left to `worker::waiting::sweep`.
pub fn unwatch(executor: &mut Executor<'_>, client: &mut Client) {
    let Some(mut set) = client.watch.take() else { return };
    client.info.watched.store(0, Ordering::Relaxed);
    client.info.deregister(set.keys.iter().map(|key| bytes_of(&key.name)).sum());
    let (map, flag) = (executor.server.engine.map, &set.flag);
    set.keys.retain(|key| {
        let shard = executor.lease.shard_mut(map.of(key.hash));
        shard.map(|shard| shard.watched.unwatch(key.db, &key.name, flag)).is_none()
    });
    if !set.keys.is_empty() {
        executor.pending.stale_watches.push(*set);
    } else if !set.flag.raised() && set.keys.capacity() <= REUSED_KEYS {
        executor.pending.spare_watch = Some(set);
    }
}

/// The shard of each watched key.
pub(crate) fn shards(map: ShardMap, client: &Client) -> Shards {
    let mut shards = Shards::new();
    if let Some(set) = &client.watch {
        set.keys.iter().for_each(|key| shards.push(map.of(key.hash)));
    }
    shards
}

/// Whether a watched key was changed, or has expired since `WATCH`. Their shards are locked.
pub(crate) fn has_changed(executor: &mut Executor<'_>, client: &Client) -> bool {
    let Some(set) = &client.watch else { return false };
    let (map, lease) = (executor.server.engine.map, &mut executor.lease);
    set.flag.raised()
        || set.keys.iter().filter(|key| key.may_expire).any(|WatchedKey { db, name, hash, .. }| {
            let is_expired = lease.space(*db).is_expired(&Key::hashed(name, *hash));
            is_expired && !lease.shard(map.of(*hash)).is_some_and(|shard| shard.watched.is_stale(*db, name, &set.flag))
        })
}

/// The memory of one watch.
fn bytes_of(name: &[u8]) -> usize {
    Watched::bytes_of(name) + size_class(name.len()) + size_of::<WatchedKey>()
}

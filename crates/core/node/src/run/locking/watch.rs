//! `WATCH`: a client's flag is registered in the shards of its keys, and read under their locks.

use std::sync::atomic::Ordering;

use keyspace::{DbIndex, Key, Shard, ShardMap, UnixMillis, Watched};
use session::{Client, WatchSet, WatchedKey};
use structures::packed::size_class;

use crate::run::{Executor, Shards};

/// A set with room for more keys is not reused.
const REUSED_KEYS: usize = 16;

/// Watches a key, whose shard is locked.
pub fn watch(executor: &mut Executor<'_>, client: &mut Client, name: &[u8]) {
    let (map, db) = (executor.server.engine.map, client.db);
    let key = map.key(name);
    let set = client.watch.get_or_insert_with(|| executor.pending.spare_watch.take().unwrap_or_default());
    let now = executor.lease.now();
    let shard = executor.lease.shard_mut(map.of(key.hash)).expect("WATCH has the shards of its keys");
    let (may_expire, is_expired) = expiry(shard, db, &key, now);
    if !shard.watched.watch(db, &key, &set.flag, is_expired) {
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
        shard.map(|shard| shard.watched.unwatch(key.db, &key.key(), flag)).is_none()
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
#[inline]
pub(crate) fn has_changed(executor: &Executor<'_>, client: &Client) -> bool {
    let Some(set) = &client.watch else { return false };
    set.flag.raised() || set.keys.iter().any(|key| key.may_expire && has_expired(executor, key, set))
}

#[inline(never)]
fn has_expired(executor: &Executor<'_>, watched: &WatchedKey, set: &WatchSet) -> bool {
    let (db, key, lease) = (watched.db, watched.key(), &executor.lease);
    let shard = lease.shard(executor.server.engine.map.of(key.hash)).expect("EXEC has the shards of watched keys");
    let (_, is_expired) = expiry(shard, db, &key, lease.now());
    is_expired && !shard.watched.is_stale(db, &key, &set.flag)
}

/// Whether a key has a TTL, and whether that has passed.
#[inline]
fn expiry(shard: &Shard, db: DbIndex, key: &Key<'_>, now: UnixMillis) -> (bool, bool) {
    // Without keys that expire, the lookup can be skipped.
    let view = Some(shard.db(db)).filter(|part| part.expires() > 0).and_then(|part| part.get(key));
    view.map_or((false, false), |view| (view.expire().is_some(), view.is_expired(now)))
}

/// The memory of one watch.
fn bytes_of(name: &[u8]) -> usize {
    Watched::bytes_of(name) + size_class(name.len()) + size_of::<WatchedKey>()
}

//! Samples keys with a TTL for the estimates in `INFO` (`stats::lifetimes`).
//!
//! It runs before each expiry cycle, in shards that are not locked. Redis samples within its cycle; ours visits only what is due, and
//! so would see only expired keys.

use engine::lease::Taken;
use keyspace::{Among, DbIndex, ShardId};
use stats::lifetimes::Sample;

use crate::run::{Executor, OwnTask};

/// Keys that are looked at in a database, if there are so many.
const KEYS: usize = 20;

/// Shards that are visited for them at most.
const SHARDS: usize = 8;

/// Looks at some keys; the control thread calls it with every tick.
pub fn look(executor: &mut Executor<'_>) {
    let server = executor.server;
    let databases = executor.control().env.databases;
    let due = server.stats.lifetimes.due(databases);
    let db_at = |n: u32| DbIndex((n % u32::from(databases)) as u16);
    let (mut keys, mut stale) = (0, 0);
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    for db in due.clone().map(db_at) {
        if !server.engine.has_expires(db) {
            server.stats.lifetimes.forget(db);
            continue;
        }
        if executor.lease.enter(&mut attempt) != Taken::Yes {
            return;
        }
        let seen = look_at(executor, db);
        server.stats.lifetimes.note(db, &seen);
        (keys, stale) = (keys + seen.keys, stale + seen.stale);
        executor.lease.release();
    }
    server.stats.lifetimes.end_round(db_at(due.end), keys, stale);
}

/// Looks at keys of one database; the lease has entered.
fn look_at(executor: &mut Executor<'_>, db: DbIndex) -> Sample {
    let shards = executor.server.engine.map.shards();
    let first = executor.random.below(shards);
    let mut seen = Sample::default();
    let with_keys = (0..shards)
        .map(|n| ShardId(((first + n) % shards) as u16))
        .filter(|id| executor.server.engine.count_in(*id, db).expires > 0);
    for id in with_keys.take(SHARDS) {
        if seen.keys >= KEYS {
            break;
        }
        if !executor.lease.try_take(id) {
            continue;
        }
        let now = executor.lease.now();
        let Some(shard) = executor.lease.shard_mut(id) else { continue };
        let random = &mut executor.random;
        shard.db(db).sample(Among::Expiring, KEYS, &mut || random.draw(), |view| {
            if let Some(at) = view.expire() {
                seen.keys += 1;
                seen.stale += usize::from(now.is_past(at.0));
                seen.ends += at.0 as f64;
            }
        });
    }
    seen
}

//! How long keys have to live, and how many of them have outlived their time: estimates for INFO.
//!
//! With every tick of the clock, before the expiry cycle, some keys that expire are looked at in each database that has any,
//! in shards that nobody has. An average over the last looks is kept as a moment, so that it comes nearer by itself. The
//! peers sample in the cycle; ours knows where something is due, and so sees only what has expired.

use std::collections::BTreeMap;

use engine::lease::Taken;
use keyspace::{Among, DbIndex, ShardId};
use parking_lot::Mutex;

use crate::run::{Executor, OwnTask};

/// Keys that are looked at in a database, if there are so many.
const KEYS: usize = 20;

/// Shards that are visited for them at most.
const SHARDS: usize = 8;

/// Databases that have their turn in one tick.
const DATABASES: u16 = 64;

/// How much the newest look counts against those before.
const WEIGHT: f64 = 0.05;

/// See the head of this file.
#[derive(Default, Debug)]
pub struct Lifetimes(Mutex<Known>);

#[derive(Default, Debug)]
struct Known {
    /// When a key of each database expires on average, in milliseconds since the Unix epoch.
    ends: BTreeMap<u16, f64>,
    /// The part of the keys with an expiry that have outlived it.
    stale: f64,
    /// The database whose turn is next.
    next: u16,
}

/// What one look has seen.
#[derive(Default)]
struct Seen {
    keys: usize,
    stale: usize,
    ends: f64,
}

impl Lifetimes {
    /// How long the keys of a database have to live on average, in milliseconds; 0 when that is not known.
    pub fn average(&self, db: DbIndex, now: i64) -> i64 {
        self.0.lock().ends.get(&db.0).map_or(0, |end| (*end as i64 - now).max(0))
    }

    /// The percentage of keys with an expiry that have outlived it.
    pub fn stale_percentage(&self) -> f64 {
        self.0.lock().stale * 100.0
    }

    fn note(&self, db: DbIndex, seen: &Seen) {
        if seen.keys > 0 {
            let mean = seen.ends / seen.keys as f64;
            self.0.lock().ends.entry(db.0).and_modify(|end| *end += (mean - *end) * WEIGHT).or_insert(mean);
        }
    }
}

/// Looks at some keys; the control thread calls it with every tick.
pub fn look(executor: &mut Executor<'_>) {
    let server = executor.server;
    let databases = executor.control().env.databases;
    let first = server.stats.lifetimes.0.lock().next;
    let turns = databases.min(DATABASES);
    let (mut keys, mut stale) = (0, 0);
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    for db in (0..turns).map(|n| DbIndex(((u32::from(first) + u32::from(n)) % u32::from(databases)) as u16)) {
        if server.engine.count(db).expires == 0 {
            server.stats.lifetimes.0.lock().ends.remove(&db.0);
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
    let mut known = server.stats.lifetimes.0.lock();
    known.next = ((u32::from(first) + u32::from(turns)) % u32::from(databases)) as u16;
    let part = if keys == 0 { 0.0 } else { stale as f64 / keys as f64 };
    known.stale += (part - known.stale) * WEIGHT;
}

/// Looks at keys of one database; the lease has entered.
fn look_at(executor: &mut Executor<'_>, db: DbIndex) -> Seen {
    let shards = executor.server.engine.map.shards();
    let first = executor.random.below(shards);
    let mut seen = Seen::default();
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

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn an_average_is_known_soon_and_goes_with_its_keys() {
        let mut node = Node::start("");
        let a = node.connect();
        let told = |node: &mut Node, a| {
            let text = node.say(a, "INFO keyspace");
            let start = text.find("avg_ttl=").expect("it is told") + "avg_ttl=".len();
            text[start..].split(',').next().and_then(|n| n.parse::<i64>().ok()).expect("a number")
        };
        for n in 0..40 {
            node.say(a, &format!("SET k{n} v EX {}", 100 + n % 2 * 100));
        }
        node.say(a, "SET without v");
        assert_eq!(told(&mut node, a), 0);
        node.pass(100);
        let first = told(&mut node, a);
        assert!((100_000..=200_000).contains(&first), "{first}");
        for _ in 0..100 {
            node.pass(100);
        }
        let later = told(&mut node, a);
        assert!((130_000..=150_000).contains(&later), "{later}: half have 100 s, half 200, and 10 have passed");
        for n in 0..40 {
            node.say(a, &format!("DEL k{n}"));
        }
        node.pass(100);
        assert_eq!(told(&mut node, a), 0);
    }
}

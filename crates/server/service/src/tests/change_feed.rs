//! An index that follows only the change feed equals a full scan, whatever has changed the keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::lease::Taken;
use keyspace::feed::{Change, Subscriber};
use keyspace::{DbIndex, Expiry, Shard, UnixMillis, View};
use newtypes::Slot;
use node::import::{Renamed, Resolved, Snapshot, Source};
use node::run::execution::busy::NoOtherClients;
use node::run::{Executor, OwnTask};
use node::slot_keys;
use parking_lot::Mutex;
use rdb::{Form, Version};
use resp::args::OwnedArgs;
use session::{Client, ClientInfo};

use crate::testing::{Node, Peer};

/// The TTL and the `DUMP` payload of each key.
type Content = BTreeMap<(DbIndex, Vec<u8>), (Option<UnixMillis>, Vec<u8>)>;

fn add(content: &mut Content, db: DbIndex, view: &View<'_>) {
    let mut payload = Vec::new();
    rdb::dump::write(Form { version: Version::NEWEST, compress: false }, &mut payload, view.payload()).unwrap();
    content.insert((db, view.key().to_vec()), (view.expire(), payload));
}

/// The index of one shard.
#[derive(Clone, Default)]
struct Index(Arc<Mutex<Content>>);

impl Subscriber for Index {
    fn apply(&mut self, change: &Change<'_>) {
        let mut index = self.0.lock();
        match *change {
            Change::Changed(db, view) => add(&mut index, db, view),
            Change::Removed(db, key) => drop(index.remove(&(db, key.to_vec()))),
            Change::Replaced { db, slot, content } => {
                let is_replaced = |key: &[u8]| slot.is_none_or(|slot| Slot::of(key).number() == slot);
                index.retain(|(of, key), _| *of != db || !is_replaced(key));
                content.views().filter(|view| is_replaced(&view.key())).for_each(|view| add(&mut index, db, &view));
            }
        }
    }
}

fn scan(shard: &Shard) -> Content {
    let mut content = Content::new();
    for (db, keys) in shard.present().filter(|(db, _)| db.index() < shard.databases()) {
        keys.views().for_each(|view| add(&mut content, db, &view));
    }
    content
}

struct Indexed {
    node: Node<'static>,
    client: Peer,
    indexes: Vec<Index>,
    /// The data at the last check.
    last: Vec<Content>,
}

impl Indexed {
    fn start(config: &str) -> Self {
        let mut node = Node::with_threads(&format!("enable-debug-command yes\n{config}"), 1, 4);
        let mut it = Indexed { client: node.connect(), node, indexes: Vec::new(), last: vec![Content::new(); 4] };
        it.indexes = (0..4).map(|_| Index::default()).collect();
        it.locked(|executor| {
            executor.lease.all_shards().zip(&it.indexes).for_each(|(shard, index)| shard.subscribe(index.clone()));
        });
        it
    }

    fn locked<R>(&self, work: impl FnOnce(&mut Executor<'static>) -> R) -> R {
        let mut executor = Executor::new(self.node.server, crate::commands::table(), 1);
        let mut attempt = executor.new_attempt(OwnTask::InPassing);
        assert_eq!(executor.lease.take_global_lock(&mut attempt), Taken::Yes);
        attempt.reset();
        let result = work(&mut executor);
        executor.lease.release();
        result
    }

    /// Runs commands that are separated by semicolons.
    fn run(&mut self, lines: &str) -> &mut Self {
        for line in lines.split("; ") {
            let reply = self.node.say(self.client, line);
            assert!(reply.starts_with(['+', ':', '$', '*']), "{line}: {reply}");
        }
        self
    }

    /// Compares the index with a scan. Returns whether the data have changed since the last time.
    #[track_caller]
    fn compare(&mut self) -> bool {
        let scanned: Vec<Content> = self.locked(|executor| executor.lease.all_shards().map(|it| scan(it)).collect());
        let indexed: Vec<Content> = self.indexes.iter().map(|index| index.0.lock().clone()).collect();
        assert_eq!(indexed, scanned);
        std::mem::replace(&mut self.last, scanned) != self.last
    }

    #[track_caller]
    fn has_followed(&mut self) {
        assert!(self.compare(), "nothing has changed");
    }
}

const FILL: &str = "MSET a 1 b 2 c 3 d 4; HSET h f 1 g 2; RPUSH l x y; ARSET r 7 x; VADD v VALUES 2 1 0 e";

fn filled(config: &str) -> Indexed {
    let mut it = Indexed::start(config);
    it.run(FILL).has_followed();
    it
}

#[test]
fn commands() {
    let mut it = filled("");
    for lines in [
        "INCR a; LPOP l; ARSET r 8 y",
        "LPOP l; DEL b",
        "EXPIRE a 100",
        "RENAME h a",
        "COPY r r2; MOVE r 1",
        "SWAPDB 0 1",
        "MULTI; SET x 1; SWAPDB 0 1; SET y 2; EXEC",
        "FLUSHDB",
        "MULTI; SET x 1; FLUSHALL; SET y 2; EXEC",
    ] {
        it.run(lines).has_followed();
    }
}

#[test]
fn a_late_subscriber_gets_the_existing_keys() {
    let mut it = filled("");
    it.indexes.fill_with(Index::default);
    it.locked(|executor| executor.lease.all_shards().zip(&it.indexes).for_each(|(to, it)| to.subscribe(it.clone())));
    assert!(!it.compare());
}

#[test]
fn expiry_and_eviction() {
    let mut it = filled("maxmemory 1000\nmaxmemory-policy allkeys-random");
    it.run("PEXPIRE a 10; PEXPIRE b 5000; HPEXPIRE h 20 FIELDS 1 f; HPEXPIRE h 9000 FIELDS 1 g").has_followed();
    it.node.pass_idle(15);
    it.run("GET a").has_followed();
    for _active_cycle in 0..2 {
        it.node.pass_idle(5000);
        node::expiry::Expirer::new(it.node.server, 1).cycle(u64::MAX);
        it.has_followed();
    }
    it.node.set_other_memory(2000);
    it.node.pass(100);
    it.has_followed();
    assert!(it.last.iter().all(Content::is_empty));
}

#[test]
fn rollback() {
    let mut it = filled("lua-kill-after 200");
    it.node.looks_take(10);
    let script = "redis.call('DEL', 'a') redis.call('HSET', 'h', 'n', 1) redis.call('SET', 'new', 1) while true do end";
    assert!(it.node.say(it.client, &format!("EVAL \"{script}\" 1 a")).contains("lua-kill-after"));
    it.node.looks_take(0);
    assert!(!it.compare());

    // A query within the operation has seen the change.
    it.locked(|executor| {
        let mut space = executor.lease.space(DbIndex(0));
        space.undo = Some(Box::default());
        space.set_int(&space.key(b"new"), 1, Expiry::None);
        space.publish_changes();
        assert!(it.indexes.iter().any(|index| index.0.lock().contains_key(&(DbIndex(0), b"new".to_vec()))));
        space.rollback();
    });
    assert!(!it.run("EXISTS new").compare());
}

#[test]
fn load_and_full_sync() {
    let mut it = filled("");
    it.run("BGSAVE");
    crate::drive::snapshot::work(it.node.server, 1, it.node.server.persistence.jobs.take().expect("a save"));
    it.run("DEL a; SET later 1").has_followed();
    it.run("DEBUG RELOAD NOSAVE").has_followed();

    it.run("DEL b; SELECT 3; SET later 1").has_followed();
    let file = it.node.disk.get("dump.rdb").unwrap();
    it.locked(|executor| {
        let mut snapshot = Snapshot::new(executor, false);
        assert!(snapshot.feed(executor.server, &file).is_ok());
        let Ok(staged) = snapshot.finish(executor.server) else { panic!("the snapshot is refused") };
        staged.install(executor);
    });
    it.has_followed();
}

#[test]
fn aof_load() {
    let mut it = Indexed::start("");
    it.node.open_aof(false);
    it.run(FILL).has_followed();
    assert!(!it.run("DEBUG LOADAOF").compare());
}

#[test]
fn slot_migration() {
    let mut it = Indexed::start("cluster-enabled yes");
    let lines = [["SET", "a", "1"], ["SET", "b", "2"], ["SADD", "c", "3"]];
    let commands = lines.map(|words| OwnedArgs::from_slices(&words));
    it.locked(|executor| {
        let mut client = Client::new(Arc::new(ClientInfo::new(99, 0, -1, 0)), true);
        let commands = commands.iter().map(OwnedArgs::as_args);
        let resolved = Resolved::resolve(executor.server, Source::Migration, &mut Renamed::default(), commands);
        resolved.run(executor, &mut client, &mut NoOtherClients, |_, _| {});
        resolved.commit(executor, &mut client);
    });
    it.has_followed();
    it.locked(|executor| slot_keys::discard_slots(executor, &[Slot::of(b"a")].into_iter().collect(), false));
    it.has_followed();
    it.locked(|executor| slot_keys::set_aside(executor, Slot::of(b"b"), None, false));
    it.has_followed();
    it.locked(|executor| slot_keys::bring_back(executor, |_| true));
    it.has_followed();
    it.locked(|executor| slot_keys::drop_slot(executor, Slot::of(b"c")));
    it.has_followed();
}

#[test]
fn site_merge() {
    let (mut eu, mut us) = (Indexed::start("site-name eu"), Indexed::start("site-name us"));
    for line in ["HSET k f 1", "HSET k g 2", "DEL k"] {
        eu.run(line).has_followed();
        let delta = eu.locked(|executor| {
            let (site, limits) =
                (site::driver::site(&executor.server.features).unwrap(), executor.control().env.limits);
            let mut space = executor.lease.space(DbIndex(0));
            let key = space.key(b"k");
            site.export(&mut space, &key, &limits).unwrap()
        });
        let mut request = Vec::new();
        site::encode_merge(&mut request, DbIndex(0), b"k", &delta);
        us.node.send(us.client, &request);
        assert_eq!(us.node.heard(us.client), "+OK\r\n");
        us.has_followed();
    }
}

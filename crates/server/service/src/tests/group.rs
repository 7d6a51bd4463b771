//! Tests of `node::run::execution::group`. Inline requests run one by one, so these send RESP arrays.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use command::context::Random;
use engine::background::Sleeper;
use engine::lease::Taken;
use engine::shard::Turn;
use engine::sync::BARGE_LIMIT;
use engine::ticket::Ticket;
use journal::{ReplId, ReplOffset};
use keyspace::Account;
use node::run::{Executor, OwnTask};

use crate::testing::{Node, Peer};

/// The first eight are chosen most often.
const REQUESTS: &[&str] = &[
    "SET a 1",
    "SET b 2 PX 5",
    "GET a",
    "GET b",
    "INCR a",
    "INCR b",
    "MSET c 1 a 2",
    "MGET a b c",
    "GET",
    "LPUSH a x",
    "RPUSH jobs 1 2",
    "BLPOP done jobs 0.001",
    "DEL a b",
    "RENAME a b",
    "SETRANGE big 1500000 x",
    "COPY big bigger REPLACE",
    "UNLINK big bigger",
    "EVAL return(redis.call('INCR','c')) 0",
    "EVAL return(redis.call('GET',KEYS[1])) 1 b",
    "PING",
    "MULTI",
    "EXEC",
    "WATCH c",
    "SELECT 1",
    "CLIENT REPLY SKIP",
    "AUTH few x",
    "SUBSCRIBE c",
    "NOTHING",
    "CONFIG SET min-replicas-to-write 1",
    "CONFIG SET min-replicas-to-write 0",
];

pub(super) fn encode<'r>(requests: impl IntoIterator<Item = &'r str>) -> Vec<u8> {
    let mut bytes = Vec::new();
    requests.into_iter().for_each(|line| resp::encode::command(&mut bytes, &line.split(' ').collect::<Vec<_>>()));
    bytes
}

fn ask(node: &mut Node, requests: &[&str]) -> (Peer, String) {
    let client = node.connect();
    node.send(client, &encode(requests.iter().copied()));
    (client, node.heard(client))
}

/// All that can be observed of pipelines: replies, messages to other clients, the journal and statistics.
fn outcome(pipelines: &[Vec<u8>], config: &str, shards: usize) -> Vec<String> {
    let mut node = Node::with_threads(config, 1, shards);
    let ledger = node.server.engine.ledger.clone();
    *node.notes.data_memory.lock() = Some(Box::new(move || ledger.bytes(Account::Keyspace) as usize));
    node.server.journal.wake(ReplId::parse(&[b'a'; 40]).expect("an id"));
    let [observer, listener, worker] = [(); 3].map(|()| node.connect());
    assert_eq!(node.say(observer, "ACL SETUSER few on >x ~a +@all -incr"), "+OK\r\n");
    node.say(listener, "HELLO 3\r\nCLIENT TRACKING ON\r\nPSUBSCRIBE __keyevent*");
    node.say(worker, &"BLMOVE jobs done LEFT LEFT 0\r\n".repeat(4));
    let mut seen = Vec::new();
    for pipeline in pipelines {
        let client = node.connect();
        seen.push(node.say(listener, "MGET a c"));
        node.send(client, pipeline);
        node.run_timers(3);
        seen.extend([client, listener, worker].map(|who| node.heard(who)));
        node.close(client);
    }
    let journal = node.server.journal.read(ReplOffset(0), usize::MAX).expect("the backlog has everything");
    seen.push(String::from_utf8(journal.pieces.concat()).expect("text"));
    let stats = node.say(observer, "INFO commandstats errorstats keyspace");
    let parts = stats.lines().skip(1).flat_map(|line| line.split(','));
    seen.extend(parts.filter(|part| !part.starts_with("usec")).map(String::from));
    let totals = node.say(observer, "INFO stats");
    let is_total = |line: &&str| ["total_commands", "keyspace_", "expired_keys"].iter().any(|it| line.starts_with(it));
    seen.extend(totals.lines().filter(is_total).map(String::from));
    seen
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_group_cannot_be_told_from_requests_one_by_one() {
    let mut random = Random::new(1);
    let mut request = || {
        let among = if random.below(3) == 0 { REQUESTS.len() } else { 8 };
        REQUESTS[random.below(among)]
    };
    let pipelines: Vec<Vec<u8>> = Vec::from_fn(200, |_| encode((0..24).map(|_| request())));
    for (config, expected) in [
        ("", &["NOPERM", "NOREPLICAS", "QUEUED", "WRONGTYPE", "invalidate", "MULTI\r\n*2\r\n$6\r\nUNLINK"][..]),
        ("notify-keyspace-events EA\nrename-command incr plus", &["pmessage"]),
        ("rename-command mset many", &["invalidate"]),
        ("maxmemory 2mb", &["-OOM"]),
    ] {
        let renamed = |pipeline: &Vec<u8>| match config.contains("many") {
            true => String::from_utf8_lossy(pipeline).replace("MSET", "many").into_bytes(),
            false => pipeline.clone(),
        };
        let pipelines: Vec<_> = pipelines.iter().map(renamed).collect();
        for shards in [1, 8] {
            let grouped = outcome(&pipelines, config, shards);
            let one_by_one = outcome(&pipelines, &format!("{config}\nprefetch-batch-max-size 1"), shards);
            grouped.iter().zip(&one_by_one).for_each(|(a, b)| assert_eq!(a, b, "{config}, {shards} shards"));
            assert_eq!(grouped.len(), one_by_one.len());
            expected.iter().for_each(|word| assert!(grouped.concat().contains(word), "{word}"));
        }
    }
}

#[test]
fn a_transaction_from_the_plan_cannot_be_told_from_a_queued_one() {
    let mut random = Random::new(2);
    let mut pipeline = || {
        let mut requests = Vec::new();
        for _ in 0..5 {
            let among = if random.below(4) == 0 { REQUESTS.len() } else { 14 };
            requests
                .extend([REQUESTS[random.below(among)], ["WATCH b", "WATCH a c", "DEL b", "SET a 1"][random.below(4)]]);
            requests.extend(["INCR a", "MULTI"].into_iter().skip(random.below(2)));
            for _ in 0..random.below(6) {
                requests.push(REQUESTS[random.below(among)]);
            }
            requests.push("EXEC");
        }
        encode(requests)
    };
    let pipelines: Vec<Vec<u8>> = Vec::from_fn(30, |_| pipeline());
    for (config, shards) in [("notify-keyspace-events EA", 1), ("", 8)] {
        let planned = outcome(&pipelines, config, shards);
        let queued = outcome(&pipelines, &format!("{config}\nprefetch-batch-max-size 1"), shards);
        planned.iter().zip(&queued).for_each(|(a, b)| assert_eq!(a, b, "{config}, {shards} shards"));
        assert_eq!(planned.len(), queued.len());
        ["*-1", "WRONGTYPE", "MULTI"].iter().for_each(|word| assert!(planned.concat().contains(word), "{word}"));
    }
}

#[test]
fn a_slow_or_failing_command_does_not_end_the_commit_of_its_transaction() {
    let mut node = Node::with_threads("slowlog-log-slower-than 0", 2, 8);
    node.server.journal.wake(ReplId::parse(&[b'a'; 40]).expect("an id"));
    let (client, replies) = ask(&mut node, &["MULTI", "SET a x", "INCR a", "BLPOP c 0", "SET b y", "EXEC"]);
    let results = "*4\r\n+OK\r\n-ERR value is not an integer or out of range\r\n*-1\r\n+OK\r\n";
    assert_eq!(replies, format!("+OK\r\n{}{results}", "+QUEUED\r\n".repeat(4)));
    let journal = node.server.journal.read(ReplOffset(0), usize::MAX).expect("the backlog has everything");
    assert!(journal.pieces.concat().ends_with(&encode(["SET a x", "SET b y", "EXEC"])));
    let log = node.say(client, "SLOWLOG GET");
    let names: Vec<_> = log.lines().filter(|line| ["MULTI", "SET", "INCR", "BLPOP"].contains(line)).collect();
    assert_eq!(names, ["SET", "BLPOP", "INCR", "SET", "MULTI"]);
}

#[test]
fn a_transaction_over_two_slots_is_refused_although_it_arrives_whole() {
    let mut node = Node::start("cluster-enabled yes");
    node.restart_in_cluster("");
    let (_, replies) = ask(&mut node, &["MULTI", "SET a 1", "SET b 1", "EXEC"]);
    assert!(replies.starts_with("+OK\r\n+QUEUED\r\n+QUEUED\r\n-CROSSSLOT"), "{replies}");
}

#[test]
fn a_follower_is_routed_although_its_command_was_admitted_with_other_keys() {
    let mut node = Node::with_threads("cluster-enabled yes", 2, 64);
    node.restart_in_cluster("");
    // Slot 0 is another node's.
    for (requests, error) in [
        (["SET a 1", "SET b 1", "SET {06S} 1", "SET c 1"], "-MOVED 0 "),
        (["MSET a 1", "MSET {b}1 1 {b}2 1", "MSET a 1 b 1", "MSET c 1"], "-CROSSSLOT "),
    ] {
        let (_, replies) = ask(&mut node, &requests);
        let replies: Vec<_> = replies.lines().collect();
        assert_matches!(replies[..], ["+OK", "+OK", third, "+OK"] if third.starts_with(error), "{replies:?}");
    }
}

#[test]
fn a_change_of_the_rules_applies_from_the_next_command_of_a_run() {
    for (config, change, rest) in [
        ("", "ACL SETUSER default -incr", "-NOPERM"),
        ("", "CLIENT PAUSE 100000 WRITE", ""),
        ("", "CONFIG SET maxmemory 1", "-OOM"),
        ("cluster-enabled yes", "CLUSTER DELSLOTS 15495", "-CLUSTERDOWN"),
    ] {
        let mut node = Node::with_threads(config, 2, 8);
        if node.server.cluster.is_some() {
            node.restart_in_cluster("");
        }
        node.set_other_memory(1000);
        let (_, heard) = ask(&mut node, &["INCR a", "INCR a", "INCR a", change, "INCR a", "INCR a", "INCR a"]);
        let words: Vec<_> = heard.lines().filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(words.concat(), format!(":1:2:3+OK{}", rest.repeat(3)), "{change}");
    }
}

#[test]
fn the_memory_limit_stops_a_run_at_the_same_write_as_single_requests() {
    let writes = Vec::from_fn(16, |n| format!("SETRANGE k{n} 200000 x"));
    let pipeline = [encode(writes.iter().map(String::as_str))];
    for shards in [1, 8] {
        let grouped = outcome(&pipeline, "maxmemory 1mb", shards);
        assert_eq!(grouped, outcome(&pipeline, "maxmemory 1mb\nprefetch-batch-max-size 1", shards));
        assert!(grouped.concat().contains(":200001\r\n-OOM"), "{grouped:?}");
    }
}

#[test]
fn a_group_appends_once_whatever_the_settings() {
    for (config, setup) in [
        ("", "PING"),
        ("appendonly yes", "PING"),
        ("maxmemory 100mb", "PING"),
        ("maxmemory 100mb\nmaxmemory-policy allkeys-lru", "PING"),
        ("", "ACL SETUSER default resetkeys ~k*"),
        ("cluster-enabled yes", "CLUSTER ADDSLOTSRANGE 0 16383"),
    ] {
        let mut node = Node::with_threads(config, 2, 64);
        match config {
            "appendonly yes" => node.open_aof(false),
            _ => node.server.journal.wake(ReplId::parse(&[b'a'; 40]).expect("an id")),
        }
        ask(&mut node, &[setup]);
        if config.contains("cluster") {
            // A new node serves after two seconds, and judges that when its configuration changes.
            node.pass(60_000);
            ask(&mut node, &["CONFIG SET cluster-require-full-coverage no"]);
        }
        (0..30).for_each(|_| node.pass(100));
        // The journal reads this clock once for each append.
        let appends = Arc::new(AtomicUsize::new(0));
        let count = appends.clone();
        node.server.journal.keep_marks(Box::new(move || count.fetch_add(1, Ordering::Relaxed) as i64));
        let requests = Vec::from_fn(16, |n| format!("{} k{n}", ["INCR", "EXISTS"][n % 2]));
        let (_, heard) = ask(&mut node, &requests.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!((heard, appends.load(Ordering::Relaxed)), (":1\r\n:0\r\n".repeat(8), 1), "{config} {setup}");
    }
}

#[test]
fn the_replies_of_a_group_wait_from_the_first_that_reveals_an_unsynced_write() {
    for shards in [1, 8] {
        let mut node = Node::with_threads("appendonly yes\nappendfsync always", 1, shards);
        node.open_aof(false);
        ask(&mut node, &["SET old 1"]);
        node.stall_flush(true);
        let (writer, heard) = ask(&mut node, &["STRLEN old", "EXISTS missing", "INCR new", "STRLEN old"]);
        assert_eq!(heard, ":1\r\n:0\r\n");
        let (reader, heard) = ask(&mut node, &["STRLEN old", "STRLEN new", "STRLEN old", "EXISTS missing"]);
        assert_eq!(heard, ":1\r\n");
        assert_eq!(ask(&mut node, &["STRLEN old", "EXISTS missing"]).1, ":1\r\n:0\r\n");
        node.stall_flush(false);
        assert_eq!([node.heard(writer), node.heard(reader)], [":1\r\n:1\r\n", ":1\r\n:1\r\n:0\r\n"]);
    }
}

#[test]
fn a_group_ends_before_a_locked_shard_and_holds_nothing_while_it_waits() {
    let mut node = Node::with_threads("", 2, 1024);
    let map = node.server.engine.map;
    assert!([b"a", b"b", b"c"].iter().all(|key| map.of_key(*key) != map.of_key(b"taken")));
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    let mut attempt = other.new_attempt(OwnTask::InPassing);
    assert_eq!(other.lease.enter(&mut attempt), Taken::Yes);
    assert_eq!(other.lease.take(&[map.of_key(b"taken")], &mut attempt), Taken::Yes);
    let (client, heard) = ask(&mut node, &["INCR a", "INCR b", "MSET c 1 taken 1", "INCR c"]);
    assert_eq!(heard, ":1\r\n:1\r\n");
    let second = node.connect_to(1, "127.0.0.1:7000");
    assert_eq!(node.say(second, "EXISTS a b c"), ":2\r\n");
    drop(other);
    node.settle();
    assert_eq!(node.heard(client), "+OK\r\n:2\r\n");
}

#[test]
fn a_group_of_slow_commands_gives_way_to_a_waiter() {
    let mut node = Node::with_threads("", 2, 8);
    let (engine, ticket) = (&node.server.engine, u64::MAX - 1);
    let shard = engine.map.of_key(b"k");
    // The waiter does not come for its turn, so the pipeline stops once it has overtaken it as often as it may.
    _ = engine.shards.park(shard, Ticket { id: ticket, wake: Sleeper::new() });
    (6..BARGE_LIMIT).for_each(|_| drop(engine.shards.try_acquire(&[shard], None)));
    node.looks_take(1);
    let (client, heard) = ask(&mut node, &["EXISTS k"; 16]);
    assert_eq!(heard, ":0\r\n".repeat(6));
    engine.shards.cancel(Turn { shard, ticket });
    node.settle();
    assert_eq!(node.heard(client), ":0\r\n".repeat(10));
}

#[test]
fn a_script_finds_nothing_of_the_one_before() {
    let mut node = Node::start("");
    ask(&mut node, &["ACL SETUSER few on nopass ~a +@all", "SET k 0"]);
    let get = "EVAL return(redis.call('GET','k')) 0";
    assert!(ask(&mut node, &["AUTH few x", get]).1.contains("No permissions"));
    assert_eq!(ask(&mut node, &["SELECT 1", get]).1, "+OK\r\n$-1\r\n");
    assert_eq!(ask(&mut node, &["EVAL return(redis.call('SELECT',1)) 0", get]).1, "+OK\r\n$1\r\n0\r\n");
}

#[test]
fn each_key_of_a_pipeline_is_checked_against_the_patterns() {
    let mut node = crate::testing::Node::start("");
    let a = node.connect();
    node.say(a, "ACL SETUSER app on nopass +get ~key:* ~a?*");
    node.say(a, "AUTH app x");
    for (key, is_allowed) in
        [("key:", true), ("key", false), ("other", false), ("abc", true), ("a", false), ("", false)]
    {
        let get = |key: &str| format!("*2\r\n$3\r\nGET\r\n${}\r\n{key}\r\n", key.len());
        node.send(a, (get("key:1") + &get(key)).as_bytes());
        let expected = if is_allowed { "$-1\r\n$-1" } else { "$-1\r\n-NOPERM" };
        assert!(node.heard(a).starts_with(expected), "{key}");
    }
}

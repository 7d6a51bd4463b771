//! Tests of `node::run::eviction`.

use std::sync::atomic::Ordering;

use engine::background::{Background, Sleeper};
use engine::id::{ExecutorId, ShardId};
use engine::lease::{Attempt as LeaseAttempt, Lease, Taken};
use keyspace::DbIndex;

use crate::drive::control::ServerCron;
use crate::testing::{Node, Peer};

fn short_of_memory(policy: &str) -> (Node<'static>, Peer) {
    let mut node = Node::start(&format!("maxmemory 1000\nmaxmemory-policy {policy}"));
    let a = node.connect();
    for n in 0..20 {
        node.say(a, &format!("SET k{n} v"));
        node.say(a, &format!("SET e{n} v EX 100"));
    }
    // It is never enough, and the test's clock stands still: everything goes that may go.
    node.set_other_memory(2000);
    (node, a)
}

#[test]
fn room_that_is_not_needed_any_more_leaves_nothing_at_the_gate() {
    let (mut node, _) = short_of_memory("allkeys-lru");
    let mut others = Lease::new(&node.server.engine, ExecutorId(1), Sleeper::new());
    let mut attempt = LeaseAttempt::new(1 << 40);
    assert_eq!(others.take_global_lock(&mut attempt), Taken::Yes);
    node.pass(100);
    node.set_other_memory(10);
    others.release();
    attempt.reset();
    node.pass(100);
    assert_eq!(others.take_global_lock(&mut attempt), Taken::Yes, "nobody is waited for");
}

#[test]
fn what_the_policy_names_goes_before_commands_are_refused() {
    for (policy, rest) in
        [("noeviction", 40), ("volatile-lru", 20), ("volatile-ttl", 20), ("volatile-lrm", 20), ("allkeys-lfu", 0)]
    {
        let (mut node, a) = short_of_memory(policy);
        assert!(node.say(a, "SET x y").starts_with("-OOM "), "{policy}");
        assert_eq!(node.say(a, "DBSIZE"), format!(":{rest}\r\n"), "{policy}");
        let stats = node.say(a, "INFO stats");
        assert!(stats.contains(&format!("\r\nevicted_keys:{}\r\n", 40 - rest)), "{policy}");
        node.set_other_memory(10);
        assert_eq!(node.say(a, "SET x y"), "+OK\r\n", "{policy}");
    }
}

#[test]
fn evictions_are_told_and_happen_without_commands() {
    let (mut node, a) = short_of_memory("allkeys-random");
    let b = node.connect();
    node.set_other_memory(10);
    node.say(a, "CONFIG SET notify-keyspace-events Ee");
    node.say(b, "SUBSCRIBE __keyevent@0__:evicted");
    node.set_other_memory(2000);
    node.pass(100);
    assert_eq!(node.heard(b).matches("$7\r\nmessage\r\n").count(), 40);
}

/// Names and databases of what is evicted, in order, when all that may go must. `pause` milliseconds follow each command.
fn order(policy: &str, pause: i64, fill: &[(u32, &str)]) -> Vec<String> {
    let mut node = Node::with_threads(&format!("maxmemory 1000\nmaxmemory-policy {policy}"), 1, 8);
    let (a, b) = (node.connect(), node.connect());
    for (db, line) in fill {
        node.say(a, &format!("SELECT {db}"));
        node.say(a, line);
        node.pass(pause);
    }
    node.say(a, "CONFIG SET notify-keyspace-events Ee");
    node.say(b, "PSUBSCRIBE __keyevent@*__:evicted");
    node.set_other_memory(2000);
    node.pass(100);
    let heard = node.heard(b);
    let words: Vec<&str> = heard.split("\r\n").collect();
    let events = words.windows(3).filter(|words| words[0].starts_with("__keyevent@") && !words[0].contains('*'));
    events.map(|words| format!("{}{}", &words[0]["__keyevent@".len()..][..1], words[2])).collect()
}

#[test]
fn few_keys_with_an_end_go_in_the_order_of_their_ends() {
    let mut fill: Vec<(u32, String)> = Vec::from_fn(500, |n| (0, format!("SET k{n} v")));
    fill.extend((0..12).map(|n| (n % 3, format!("SET e{n:02} v EX {}", 1000 - 10 * n))));
    let fill: Vec<(u32, &str)> = fill.iter().map(|(db, line)| (*db, line.as_str())).collect();
    let expected: Vec<String> = (0..12).rev().map(|n| format!("{}e{n:02}", n % 3)).collect();
    assert_eq!(order("volatile-ttl", 0, &fill), expected);
}

#[test]
fn only_changes_keep_a_key_under_lrm() {
    let made = ["SET a 1", "XADD b 1 f v", "SET c 1", "SADD d m", "SET e 1"];
    let used = ["XGROUP CREATE b g 0", "EXPIRE a 100", "SADD d m", "GET c", "TOUCH c"];
    let fill: Vec<(u32, &str)> = made.into_iter().chain(used).map(|line| (0, line)).collect();
    assert_eq!(order("allkeys-lrm", 1000, &fill), ["0c", "0d", "0e", "0b", "0a"]);
    assert_eq!(order("allkeys-lru", 1000, &fill), ["0e", "0b", "0a", "0d", "0c"]);
}

#[test]
fn chance_takes_from_every_database() {
    let lines = Vec::from_fn(60, |n| format!("SET k{n} v"));
    let fill: Vec<(u32, &str)> = lines.iter().enumerate().map(|(n, line)| (n as u32 % 3, line.as_str())).collect();
    let gone = order("allkeys-random", 0, &fill);
    assert_eq!(gone.len(), 60);
    for db in ["0", "1", "2"] {
        let early = gone[..30].iter().filter(|name| name.starts_with(db)).count();
        assert!((3..=20).contains(&early), "{early} of the first 30 are from database {db}: {gone:?}");
    }
}

#[test]
fn a_replica_evicts_only_where_it_may_and_tells_nobody() {
    let (mut node, a) = short_of_memory("allkeys-lru");
    node.set_other_memory(10);
    assert_eq!(node.say(a, "REPLICAOF h 7"), "+OK\r\n");
    node.set_other_memory(2000);
    node.pass(100);
    assert_eq!(node.say(a, "DBSIZE"), ":40\r\n", "it is left to the primary");
    let end = node.server.journal.end();
    assert_eq!(node.say(a, "CONFIG SET replica-ignore-maxmemory no"), "+OK\r\n");
    node.pass(100);
    assert_eq!(node.say(a, "DBSIZE"), ":0\r\n");
    assert_eq!(node.server.journal.end(), end, "the journal is the primary's");
    assert!(node.server.replication.has_local_writes(), "a promotion rewrites the AOF");
}

const OK: &str = "+OK\r\n";

/// A cache of 200 keys that is exactly full. Each key takes 100 bytes, `notes.memory` is added to that, and a time slice
/// ends after 16 evictions.
fn full_cache(policy: &str, shards: usize) -> (Node<'static>, Peer) {
    let mut node = Node::with_threads(&format!("maxmemory 20000\nmaxmemory-policy {policy}"), 2, shards);
    let server = node.server;
    *node.notes.data_memory.lock() = Some(Box::new(move || 100 * server.engine.keys(DbIndex(0))));
    let a = node.connect();
    (0..200).for_each(|n| assert_eq!(node.say(a, &format!("SET k{n} v")), OK));
    (node, a)
}

fn keys(node: &Node) -> usize {
    node.server.engine.keys(DbIndex(0))
}

/// Lets the event loop turn until the client has a reply.
fn reply(node: &mut Node, who: Peer) -> String {
    (0..50)
        .map(|_| {
            node.run_timers(1);
            node.heard(who)
        })
        .find(|heard| !heard.is_empty())
        .expect("a reply")
}

#[test]
fn writes_wait_until_eviction_has_caught_up_and_reads_do_not() {
    for shards in [1, 8] {
        for (before, write) in [
            ("PING", "SET x y"),
            ("PING", "EVAL \"return redis.call('SET', 'x', 'y')\" 0"),
            ("PING", "EVAL \"#!lua\\nreturn redis.call('SET', 'x', 'y')\" 0"),
            ("MULTI\r\nSET x y", "EXEC"),
        ] {
            let (mut node, a) = full_cache("allkeys-lru", shards);
            let b = node.connect();
            node.say(a, before);
            node.set_other_memory(15_000);
            node.looks_take(1);
            assert_eq!(node.say(a, write), "", "{write}");
            assert_eq!(node.say(b, "GET x"), "$-1\r\n");
            assert!(node.say(b, "INFO clients").contains("blocked_clients:0\r\n"));
            assert!(reply(&mut node, a).ends_with(OK), "{write}");
            assert_eq!(keys(&node), 51, "{write}");
        }
    }
}

#[test]
fn a_volatile_policy_spares_a_candidate_that_has_lost_its_ttl() {
    for policy in ["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"] {
        let (mut node, a) = full_cache(policy, 1);
        (0..50).for_each(|n| drop(node.say(a, &format!("EXPIRE k{n} 100"))));
        node.set_other_memory(500);
        node.say(a, "GET k0");
        (0..50).for_each(|n| drop(node.say(a, &format!("PERSIST k{n}"))));
        let before = keys(&node);
        assert!((151..200).contains(&before), "{policy}: {before}");
        node.set_other_memory(10_000);
        assert!(node.say(a, "SET x y").starts_with("-OOM "), "{policy}");
        assert_eq!(keys(&node), before, "{policy}");
    }
}

#[test]
fn a_lowered_limit_is_reached_without_commands_and_without_stopping_writes() {
    let (mut node, a) = full_cache("allkeys-lru", 8);
    let mut cron = ServerCron::new(node.server, 2, Sleeper::new());
    node.say(a, "CONFIG SET maxmemory 2000");
    node.looks_take(1);
    assert_eq!(node.say(a, "SET x y"), OK);
    assert!(keys(&node) > 150);
    while node.notes.control_woken.swap(false, Ordering::Relaxed) {
        cron.woken();
    }
    assert_eq!(keys(&node), 20);
}

#[test]
fn a_write_waits_for_the_end_of_a_pause_and_is_not_refused() {
    let (mut node, a) = full_cache("allkeys-lru", 1);
    let b = node.connect();
    node.say(b, "CLIENT PAUSE 10000 WRITE");
    node.set_other_memory(1000);
    assert_eq!(node.say(a, "SET x y"), "");
    assert_eq!(keys(&node), 200);
    node.say(b, "CLIENT UNPAUSE");
    assert_eq!(node.heard(a), OK);
}

#[test]
fn a_locked_shard_delays_the_refusal_only_if_it_has_evictable_keys() {
    for (policy, at_once) in [("volatile-lru", "-OOM"), ("allkeys-lru", "")] {
        let (mut node, a) = full_cache(policy, 2);
        let engine = &node.server.engine;
        let key = (0..).map(|n| format!("x{n}")).find(|key| engine.map.of_key(key.as_bytes()) == ShardId(0));
        let mut background = Background::new(&engine.gate, &engine.shards, ExecutorId(2), 1 << 40);
        let locked = background.lock(ShardId(1));
        node.set_other_memory(19_000);
        let heard = node.say(a, &format!("SET {} y", key.expect("half of all keys")));
        assert_eq!(heard.split(' ').next(), Some(at_once), "{policy}");
        drop(locked);
        if at_once.is_empty() {
            assert_eq!(reply(&mut node, a), OK);
        }
    }
}

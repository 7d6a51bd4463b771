//! The walk of a comparison, stepped between commands.

use engine::lease::Taken;
use node::run::{Executor, OwnTask};
use persistence::compare::{Hex, Walk};
use structures::random::Random;

use crate::drive::snapshot;
use crate::testing::Node;

fn filled() -> Node<'static> {
    let mut node = Node::with_threads("", 1, 4);
    let client = node.connect();
    let script = "for n = 1, 2000 do redis.call('SET', 's' .. n, n) redis.call('SADD', 'set', 'm' .. n) \
                  redis.call('HSET', 'hash', n, n) redis.call('ZADD', 'zset', n, n) redis.call('XADD', 'log', n, 'f', n) \
                  redis.call('RPUSH', 'list', string.rep('x', 400)) redis.call('ARSET', 'array', n * 9, n) end return 1";
    assert_eq!(node.say(client, &format!("EVAL \"{script}\" 0")), ":1\r\n");
    node
}

fn digest_now(node: &Node<'_>) -> Hex {
    let mut executor = Executor::new(node.server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    assert_eq!(executor.lease.take_global_lock(&mut attempt), Taken::Yes);
    executor.digest_now()
}

fn begin(node: &mut Node<'_>) -> Walk {
    let client = node.connect();
    assert!(node.say(client, "DURABILITY COMPARE").starts_with("$16"));
    assert!(node.say(client, "DURABILITY COMPARE").contains("already in progress"));
    node.server.persistence.comparisons.take_walk().expect("it has begun")
}

/// Runs a command after each step, and returns the primary's digest.
fn finish(node: &mut Node<'_>, mut walk: Walk, mut line: impl FnMut() -> String) -> Option<Hex> {
    let (server, client) = (node.server, node.connect());
    while walk.step(&mut snapshot::background(server, 1)) {
        node.say(client, &line());
    }
    server.persistence.comparisons.walked(&walk);
    server.persistence.comparisons.conclude().expect("it has ended").digest
}

#[test]
fn a_walk_under_writes_equals_a_locked_pass_at_its_start() {
    for seed in 0..4 {
        let (mut node, mut random) = (filled(), Random::new(seed));
        let (client, before, walk) = (node.connect(), digest_now(&node), begin(&mut node));
        node.say(client, "BGSAVE");
        let digest = finish(&mut node, walk, || {
            let (n, large) = (random.below(2500), ["set", "hash", "zset", "log", "list", "array"][random.below(6)]);
            match random.below(40) {
                0 => format!("DEL {large}"),
                1 => format!("RENAME {large} s{n}"),
                2 => "SWAPDB 0 1".to_owned(),
                3..6 => format!("EXPIRE {large} 1000"),
                6..12 => format!("SREM set m{n}"),
                12..18 => format!("HSET hash {n} other"),
                18..24 => format!("ZINCRBY zset 1 {n}"),
                24..28 => format!("XDEL log {n}"),
                28..32 => "LPOP list".to_owned(),
                32..34 => format!("ARSET array {n} other"),
                _ => format!("APPEND s{n} x"),
            }
        });
        assert_eq!(digest, Some(before), "seed {seed}");
        assert_ne!(digest_now(&node), before);
    }
}

#[test]
fn a_flush_abandons_a_comparison_and_the_next_one_is_exact() {
    for is_saving in [false, true] {
        let mut node = filled();
        let (client, walk) = (node.connect(), begin(&mut node));
        if is_saving {
            node.say(client, "BGSAVE");
        }
        node.say(client, "FLUSHDB");
        assert!(node.say(client, "INFO replication").contains("compare_processed:0\r\n"), "the flush hashes nothing");
        assert_eq!(finish(&mut node, walk, || "INCR n".to_owned()), None);
        assert!(node.say(client, "INFO replication").contains("compare_last_id:none\r\n"));
        let (before, walk) = (digest_now(&node), begin(&mut node));
        assert_eq!(finish(&mut node, walk, || "INCR n".to_owned()), Some(before));
    }
}

#[test]
fn a_pause_refuses_a_comparison() {
    let mut node = Node::start("");
    let client = node.connect();
    node.say(client, "CLIENT PAUSE 1000 WRITE");
    assert!(node.say(client, "DURABILITY COMPARE").contains("paused"));
}

#[test]
fn values_that_wait_to_be_hashed_are_reported_and_stay_within_the_limit() {
    let mut node = Node::start("snapshot-memory-limit 1mb");
    let client = node.connect();
    let write = |n: usize| format!("ARSET a{n} 0 {n}{}", "x".repeat(100_000));
    (0..40).for_each(|n| drop(node.say(client, &write(n))));
    let (before, walk) = (digest_now(&node), begin(&mut node));
    (0..40).for_each(|n| drop(node.say(client, &format!("DEL a{n}"))));
    let kept = node.server.persistence.comparisons.memory();
    assert!((500_000..=1 << 20).contains(&kept), "{kept}");
    assert!(node.say(client, "INFO memory").contains(&format!("mem_working_snapshots:{kept}\r\n")));
    assert_eq!(finish(&mut node, walk, || "PING".to_owned()), Some(before));
}

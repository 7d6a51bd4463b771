//! Tests of `node::run::script::keeping`.

use journal::ReplOffset;

use crate::testing::{Node, Peer};

/// Writes, computes for a while, and reads.
fn long(key: &str) -> String {
    format!(
        "EVAL \"redis.call('SET', KEYS[1], 'new') for n = 1, 50000 do end return redis.call('GET', KEYS[1])\" 1 {key}"
    )
}

/// One thread, and two with `b` on the second.
fn both(config: &str, test: impl Fn(Node, Peer, Peer)) {
    for (threads, shards) in [(1, 1), (2, 8)] {
        let mut node = Node::with_threads(&format!("appendonly yes\n{config}"), threads, shards);
        node.open_aof(false);
        let (a, b) = (node.connect(), node.connect_to(threads - 1, "127.0.0.1:7000"));
        node.looks_take(1);
        test(node, a, b);
    }
}

/// Whether these words stand in the journal in this order.
fn is_logged(node: &Node, words: &[&str]) -> bool {
    let read = node.server.journal.read(ReplOffset(0), usize::MAX).expect("it is awake");
    let all: Vec<u8> = read.pieces.iter().flat_map(|piece| piece.to_vec()).collect();
    let all = String::from_utf8_lossy(&all);
    let places: Vec<_> = words.iter().map(|word| all.find(&format!("\r\n{word}\r\n"))).collect();
    places.is_sorted() && places.iter().all(Option::is_some)
}

#[test]
fn others_run_beside_a_long_script_and_behind_it_if_they_need_its_keys() {
    both("", |mut node, a, b| {
        let c = node.connect_to(b.thread, "127.0.0.1:7100");
        node.arrives(c, b"GET k\r\nGET other\r\n");
        node.arrives(b, b"SET other 1\r\nMULTI\r\nSET more 2\r\nEXEC\r\nGET k\r\n");
        assert_eq!(node.say(a, &long("k")), "$3\r\nnew\r\n");
        assert_eq!(node.heard(b), "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n$3\r\nnew\r\n");
        assert_eq!(node.heard(c), "$3\r\nnew\r\n$1\r\n1\r\n");
        assert!(is_logged(&node, &["other", "more", "new"]));
        assert!(node.server.busy.queue.is_idle());
    });
}

#[test]
fn a_condition_of_exec_waits_for_the_script_that_has_its_key() {
    both("", |mut node, a, b| {
        node.arrives(b, b"MULTI\r\nSET other 1\r\nEXEC IFEQ k new\r\n");
        assert_eq!(node.say(a, &long("k")), "$3\r\nnew\r\n");
        assert_eq!(node.heard(b), "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
        assert!(is_logged(&node, &["new", "other"]));
    });
}

#[test]
fn only_who_needs_it_is_told_that_it_is_busy() {
    both("busy-reply-threshold 30", |mut node, a, b| {
        let c = node.connect_to(b.thread, "127.0.0.1:7100");
        node.say(a, "SET k old");
        node.arrives(c, b"GET k\r\nSET other 1\r\nSCRIPT KILL\r\n");
        let killed = node.say(a, &long("k").replace("50000", "5000000"));
        assert!(killed.starts_with("-ERR Script killed by user with SCRIPT KILL"), "{killed}");
        let heard = node.heard(c);
        assert!(heard.starts_with("-BUSY") && heard.ends_with("NOSAVE.\r\n+OK\r\n+OK\r\n"), "{heard}");
        assert_eq!(node.say(b, "MGET k other"), "*2\r\n$3\r\nold\r\n$1\r\n1\r\n");
        assert!(!is_logged(&node, &["new"]));
    });
}

#[test]
fn what_others_have_written_beside_it_stays_when_it_is_taken_back() {
    let others: String = (0..300).map(|n| format!("SET other{n} 1\r\nSADD s{} {n}\r\n", n % 7)).collect();
    let prepare = |node: &mut Node, a: Peer| {
        (0..100).for_each(|n| drop(node.say(a, &format!("RPUSH k{n} old"))));
    };
    let mut plain = Node::start("");
    let c = plain.connect();
    prepare(&mut plain, c);
    plain.send(c, others.as_bytes());
    plain.heard(c);
    let expected = plain.say(c, "DEBUG DIGEST");
    both("busy-reply-threshold 60", |mut node, a, b| {
        let c = node.connect_to(b.thread, "127.0.0.1:7100");
        node.looks_take(0);
        prepare(&mut node, a);
        node.looks_take(1);
        node.arrives(b, others.as_bytes());
        node.arrives(c, b"GET k\r\nSCRIPT KILL\r\n");
        let script = "EVAL \"redis.call('GET', 'k') for i = 1, 1e9 do \
            redis.call('RPUSH', 'k' .. i % 100, 'new') redis.call('SET', 'n' .. i, i) redis.call('DEL', 'k' .. i % 100) \
            for n = 1, 1000 do end end\" 1 k";
        let killed = node.say(a, script);
        assert!(killed.starts_with("-ERR Script killed by user"), "{killed}");
        node.looks_take(0);
        assert!(node.heard(c).starts_with("-BUSY"));
        let heard = node.heard(b);
        assert!(!heard.contains('-'), "{heard}");
        assert_eq!(node.say(a, "DBSIZE"), ":407\r\n");
        assert_eq!(node.say(a, "DEBUG DIGEST"), expected);
    });
}

#[test]
fn who_wants_the_global_lock_waits_alone() {
    both("", |mut node, a, b| {
        let c = node.connect_to(b.thread, "127.0.0.1:7100");
        node.arrives(c, b"FLUSHALL\r\n");
        node.arrives(b, b"SET other 1\r\n");
        assert_eq!(node.say(a, &long("k")), "$3\r\nnew\r\n");
        assert_eq!((node.heard(b), node.heard(c)), ("+OK\r\n".to_owned(), "+OK\r\n".to_owned()));
        assert!(is_logged(&node, &["other", "new", "FLUSHALL"]));
    });
}

#[test]
fn long_scripts_of_one_thread_follow_each_other() {
    both("", |mut node, a, _| {
        let b = node.connect();
        for _ in 0..2 {
            // The second time it is known that they are long.
            node.say(a, "DEL first second");
            node.arrives(b, format!("{}\r\n", long("second")).as_bytes());
            assert_eq!(node.say(a, &long("first")), "$3\r\nnew\r\n");
            assert_eq!(node.heard(b), "$3\r\nnew\r\n");
            assert!(is_logged(&node, &["first", "second"]));
        }
    });
}

#[test]
fn a_script_that_comes_to_a_kept_key_begins_again_behind_its_keeper() {
    both("", |mut node, a, b| {
        node.arrives(b, b"EVAL \"redis.call('SET', KEYS[1], 1) return redis.call('GET', 'k')\" 1 other\r\n");
        assert_eq!(node.say(a, &long("k")), "$3\r\nnew\r\n");
        assert_eq!(node.heard(b), "$3\r\nnew\r\n");
        assert!(is_logged(&node, &["new", "other"]));
    });
}

#[test]
fn who_waits_for_what_it_writes_is_served_at_its_end() {
    both("", |mut node, a, b| {
        let mover = node.connect_to(b.thread, "127.0.0.1:7100");
        assert_eq!(node.say(b, "BLPOP l 0"), "");
        assert_eq!(node.say(mover, "BLMOVE m other LEFT LEFT 0"), "");
        let script = long("k").replace("for ", "redis.call('RPUSH', 'l', 'x') redis.call('RPUSH', 'm', 'y') for ");
        assert_eq!(node.say(a, &script), "$3\r\nnew\r\n");
        assert_eq!(node.heard(b), "*2\r\n$1\r\nl\r\n$1\r\nx\r\n");
        assert_eq!(node.heard(mover), "$1\r\ny\r\n");
        assert_eq!(node.say(b, "LRANGE other 0 -1"), "*1\r\n$1\r\ny\r\n");
    });
}

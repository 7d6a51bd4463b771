//! Tests of `node::migrate`.

use node::migrate::*;
use resp::error::{self, Error};

use crate::testing::{Node, Peer};

const MOVE: &str = "MIGRATE host 7000 k 0 100";

fn answer(node: &mut Node, acknowledged: &[bool], result: Result<(), Error>) {
    let (order, done) = node.notes.migrations.lock().pop().expect("a migration has begun");
    assert_eq!(order.keys, acknowledged.len());
    done(Sent::new(acknowledged.to_vec(), result));
    node.settle();
}

/// One or several threads; the second client is on another thread if there is one.
fn both(test: impl Fn(Node, Peer, Peer)) {
    for (threads, shards) in [(1, 1), (2, 8)] {
        let mut node = Node::with_threads("", threads, shards);
        let (a, b) = (node.connect(), node.connect_to(threads - 1, "127.0.0.1:7000"));
        node.say(a, "SET k v");
        test(node, a, b);
    }
}

#[test]
fn a_key_on_its_way_is_neither_read_nor_written() {
    both(|mut node, a, b| {
        assert_eq!(node.say(a, MOVE), "");
        assert_eq!(node.say(b, "GET other"), "$-1\r\n", "others go on");
        for command in ["GET k", "SET k w", "DEL k", "FLUSHALL", MOVE] {
            let c = node.connect_to(b.thread, "127.0.0.1:7100");
            assert_eq!(node.say(c, command), "", "{command}");
            node.close(c);
        }
        node.send(b, b"MULTI\r\nSET other w\r\nGET k\r\nEXEC\r\n");
        assert_eq!(node.heard(b), "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
        answer(&mut node, &[true], Ok(()));
        assert_eq!(node.heard(a), "+OK\r\n");
        assert_eq!(node.heard(b), "*2\r\n+OK\r\n$-1\r\n");
    });
}

#[test]
fn a_key_on_its_way_is_not_written_from_another_database() {
    for write in ["MULTI\r\nSELECT 0\r\nSET k w\r\nEXEC", "COPY other k DB 0 REPLACE"] {
        both(|mut node, a, b| {
            node.say(b, "SELECT 1");
            node.say(b, "SET other w");
            assert_eq!(node.say(a, MOVE), "");
            node.say(b, write);
            answer(&mut node, &[true], Ok(()));
            assert_eq!(node.heard(a), "+OK\r\n");
            assert_eq!(node.say(a, "GET k"), "$1\r\nw\r\n", "{write}");
        });
    }
}

#[test]
fn what_the_target_refuses_stays() {
    both(|mut node, a, b| {
        node.say(a, "SET l v");
        assert_eq!(node.say(a, "MIGRATE host 7000 \"\" 0 100 KEYS k none l"), "");
        answer(&mut node, &[false, true], Err(error::keys::migrate_target(b"BUSYKEY")));
        assert_eq!(node.heard(a), "-ERR Target instance replied with error: BUSYKEY\r\n");
        assert_eq!(node.say(b, "EXISTS k"), ":1\r\n");
        assert_eq!(node.say(b, "EXISTS l"), ":0\r\n");
    });
}

#[test]
fn copies_freeze_nothing() {
    both(|mut node, a, b| {
        assert_eq!(node.say(a, "MIGRATE host 7000 k 0 100 COPY"), "");
        assert_eq!(node.say(b, "SET k w"), "+OK\r\n");
        answer(&mut node, &[true], Ok(()));
        assert_eq!(node.heard(a), "+OK\r\n");
        assert_eq!(node.say(b, "GET k"), "$1\r\nw\r\n");
    });
}

#[test]
fn a_migration_whose_client_has_gone_is_ended() {
    both(|mut node, a, b| {
        node.say(a, MOVE);
        node.close(a);
        assert_eq!(node.say(b, "GET k"), "");
        answer(&mut node, &[true], Ok(()));
        assert_eq!(node.heard(b), "$-1\r\n");
    });
}

#[test]
fn nothing_is_deleted_while_writes_are_paused() {
    both(|mut node, a, b| {
        node.say(a, MOVE);
        assert_eq!(node.say(b, "CLIENT PAUSE 1000 WRITE"), "+OK\r\n");
        answer(&mut node, &[true], Ok(()));
        assert_eq!(node.heard(a), "");
        assert_eq!(node.say(b, "DBSIZE"), ":1\r\n");
        node.pass(1001);
        assert_eq!(node.heard(a), "+OK\r\n");
        assert_eq!(node.say(b, "DBSIZE"), ":0\r\n");
    });
}

#[test]
fn a_replica_deletes_nothing() {
    both(|mut node, a, b| {
        node.say(a, MOVE);
        assert_eq!(node.say(b, "REPLICAOF 127.0.0.1 1"), "+OK\r\n");
        answer(&mut node, &[true], Ok(()));
        assert!(node.heard(a).starts_with("-UNBLOCKED "));
        assert_eq!(node.say(b, "EXISTS k"), ":1\r\n");
    });
}

#[test]
fn a_waiter_whose_destination_is_on_its_way_makes_the_push_wait() {
    both(|mut node, a, b| {
        let c = node.connect_to(b.thread, "127.0.0.1:7100");
        node.say(a, "LPUSH to x");
        assert_eq!(node.say(c, "BLMOVE from to LEFT LEFT 0"), "");
        assert_eq!(node.say(a, "MIGRATE host 7000 to 0 100"), "");
        assert_eq!(node.say(b, "LPUSH from v"), "");
        answer(&mut node, &[true], Ok(()));
        assert_eq!(node.heard(b), ":1\r\n");
        assert_eq!(node.heard(c), "$1\r\nv\r\n");
        assert_eq!(node.say(b, "LRANGE to 0 -1"), "*1\r\n$1\r\nv\r\n");
    });
}

#[test]
fn no_key_is_sent_before_the_migrating_state_is_fsynced() {
    let mut node = Node::start("cluster-enabled yes\ncluster-node-timeout 500");
    node.restart_in_cluster("");
    let client = node.connect();
    assert_eq!(node.say(client, "SET k v"), "+OK\r\n");
    assert_eq!(node.say(client, &format!("CLUSTER SETSLOT 7629 MIGRATING {}", "b".repeat(40))), "+OK\r\n");
    node.stall_files(true);
    assert_eq!(node.say(client, MOVE), "");
    assert!(node.notes.migrations.lock().is_empty());
    node.stall_files(false);
    answer(&mut node, &[true], Ok(()));
    assert_eq!(node.heard(client), "+OK\r\n");
}

#[test]
fn a_transaction_migrates_at_once() {
    both(|mut node, a, b| {
        node.send(a, format!("MULTI\r\n{MOVE}\r\nEXISTS k\r\nEXEC\r\n").as_bytes());
        assert_eq!(node.heard(a), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n");
        assert!(node.notes.migrations.lock().is_empty());
        assert_eq!(node.say(b, "EXISTS k"), ":0\r\n");
    });
}

#[test]
fn there_may_be_nothing_to_do() {
    let mut node = Node::start("");
    let a = node.connect();
    assert_eq!(node.say(a, MOVE), "+NOKEY\r\n");
    assert_eq!(node.say(a, "MIGRATE host 7000 k 0 none"), "-ERR value is not an integer or out of range\r\n");
    assert_eq!(node.say(a, "MIGRATE host 7000 k 0 1 KEYS a"), format!("-{}\r\n", error::keys::MIGRATE_KEYS));
}

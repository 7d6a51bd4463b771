use std::collections::BTreeMap;

use journal::{History, ReplId, ReplOffset};
use node::run::admission::limits::{ENOUGH_OUTPUT, PATIENCE_MS};

use crate::drive::flush;
use crate::testing::{Node, Peer};

/// A server under `appendfsync always` with one shard, whose flush thread is stuck in an fsync.
fn stalled(config: &str, threads: usize) -> Node<'static> {
    let mut node = Node::with_threads(&format!("appendonly yes\nappendfsync always\n{config}"), threads, 1);
    node.open_aof(false);
    node.stall_flush(true);
    node
}

/// Sends a pipeline on a new connection to the first thread, and returns what arrives at once.
fn ask(node: &mut Node, pipeline: &str) -> (Peer, String) {
    let client = node.connect();
    (client, node.say(client, pipeline))
}

#[test]
fn only_replies_that_depend_on_a_stalled_fsync_wait() {
    let mut node = stalled("", 1);
    node.stall_flush(false);
    ask(&mut node, "MSET other 1 gone 1 watched 1");
    let (watcher, _) = ask(&mut node, "WATCH watched");
    node.stall_flush(true);
    let (writer, heard) = ask(&mut node, "GET other\r\nSET k v\r\nDEL gone\r\nEVAL \"redis.call('INCR','watched')\" 0");
    assert_eq!(heard, "$1\r\n1\r\n", "the reply before the write leaves");
    for (pipeline, reply) in [
        ("PING", "+PONG\r\n"),
        ("GET other", "$1\r\n1\r\n"),
        ("EXISTS missing", ":0\r\n"),
        ("MULTI\r\nSTRLEN other\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"),
        ("EVAL \"return redis.call('STRLEN','other')\" 0", ":1\r\n"),
    ] {
        assert_eq!(ask(&mut node, pipeline).1, reply, "{pipeline}");
    }
    let mut held = vec![(writer, "+OK\r\n:1\r\n$-1\r\n")];
    for (pipeline, reply) in [
        ("GET k\r\nPING", "$1\r\nv\r\n+PONG\r\n"),
        ("GET gone", "$-1\r\n"),
        ("EXISTS other watched", ":2\r\n"),
        ("LLEN k", "-WRONGTYPE"),
        ("DBSIZE", ":3\r\n"),
        ("KEYS k", "*1\r\n$1\r\nk\r\n"),
        ("SCAN 0 MATCH k", "*2\r\n"),
        ("EVAL \"return redis.call('STRLEN','k')\" 0", ":1\r\n"),
    ] {
        let (client, heard) = ask(&mut node, pipeline);
        assert_eq!(heard, "", "{pipeline}");
        held.push((client, reply));
    }
    assert_eq!(node.say(watcher, "MULTI\r\nEXEC"), "+OK\r\n");
    held.push((watcher, "*-1\r\n"));
    assert_eq!(node.server.clients.held(), held.len());
    node.stall_flush(false);
    for (client, reply) in held {
        assert!(node.heard(client).starts_with(reply), "{reply}");
    }
    assert_eq!((node.server.clients.held(), node.server.journal.fsynced.get()), (0, node.server.journal.end()));
}

#[test]
fn a_message_waits_for_the_writes_before_it_in_its_pipeline() {
    let mut node = stalled("", 1);
    let (subscriber, _) = ask(&mut node, "SUBSCRIBE c");
    ask(&mut node, "PUBLISH c first");
    assert!(node.heard(subscriber).contains("first"));
    ask(&mut node, "SET job v\r\nPUBLISH c ready");
    assert_eq!(node.heard(subscriber), "");
    node.stall_flush(false);
    assert!(node.heard(subscriber).contains("ready"));
}

#[test]
fn turning_the_aof_off_first_syncs_the_writes_whose_replies_are_held() {
    let mut node = stalled("", 1);
    let (writer, heard) = ask(&mut node, "SET k v");
    assert_eq!(heard, "");
    assert_eq!(ask(&mut node, "CONFIG SET appendonly no").1, "+OK\r\n");
    assert_eq!(node.heard(writer), "+OK\r\n");
    assert_eq!(node.server.journal.fsynced.get(), node.server.journal.end());
}

#[test]
fn an_io_thread_and_its_replica_go_on_while_the_flush_thread_is_inside_an_fsync() {
    let mut node = stalled("", 1);
    let (server, disk) = (node.server, node.disk.clone());
    let (replica, _) = ask(&mut node, &format!("PSYNC {} 1", server.journal.history().id));
    let (first, _) = ask(&mut node, "SET first v");
    let second = disk.while_fsync_stalls(
        || _ = flush::step(server),
        || {
            let (second, heard) = ask(&mut node, "PING\r\nGET other\r\nSET second v");
            assert_eq!((heard.as_str(), node.heard(first).as_str()), ("+PONG\r\n$-1\r\n", ""));
            assert!(ask(&mut node, "INFO persistence").1.contains("aof_pending_bio_fsync:1"));
            let streamed = node.streamed(replica);
            assert!(streamed.contains("first") && !streamed.contains("second"), "only what the AOF has: {streamed}");
            second
        },
    );
    node.settle();
    assert_eq!((node.heard(first).as_str(), node.heard(second).as_str()), ("+OK\r\n", ""));
    node.stall_flush(false);
    assert_eq!(node.heard(second), "+OK\r\n");
    assert!(node.streamed(replica).contains("second"));
}

#[test]
fn with_everysec_the_flush_thread_writes_while_an_fsync_runs() {
    let mut node = stalled("appendfsync everysec", 1);
    let (server, disk) = (node.server, node.disk.clone());
    disk.while_fsync_stalls(
        || server.persistence.aof.sync().expect("the disk works"),
        || {
            let (writer, heard) = ask(&mut node, "PING\r\nSET k v");
            assert_eq!((heard.as_str(), server.journal.written.get()), ("+PONG\r\n", ReplOffset(0)));
            node.stall_flush(false);
            assert_eq!((node.heard(writer).as_str(), server.journal.written.get()), ("+OK\r\n", server.journal.end()));
        },
    );
}

#[test]
fn a_write_without_keys_holds_reads_of_every_key() {
    let mut node = stalled("", 1);
    ask(&mut node, "SWAPDB 0 1\r\nSET k v");
    assert_eq!(ask(&mut node, "GET other").1, "");
}

#[test]
fn pushes_wait_for_the_fsync_and_arrive_before_the_writers_reply() {
    for (command, push) in [
        ("BLPOP k 0", "$1\r\nv\r\n"),
        ("SUBSCRIBE __keyevent@0__:lpush", "$1\r\nk\r\n"),
        ("HELLO 3\r\nCLIENT TRACKING ON\r\nLLEN k", "$1\r\nk\r\n"),
    ] {
        // With and without direct writes to the sockets of other threads.
        for direct in [true, false] {
            let mut node = stalled("notify-keyspace-events El", 2);
            *node.notes.sent.lock() = direct.then(BTreeMap::new);
            let (listener, _) = ask(&mut node, command);
            let writer = node.connect_to(1, "127.0.0.1:2");
            assert_eq!(node.say(writer, "LPUSH k v"), "");
            assert_eq!(node.told(listener), "", "{command}");
            flush::step(node.server);
            node.end_turn(1);
            assert_eq!(node.told(listener).ends_with(push), direct, "{command}");
            node.settle();
            assert_eq!(node.heard(listener).ends_with(push), !direct, "{command}");
            assert_eq!(node.heard(writer), ":1\r\n");
        }
    }
}

#[test]
fn held_pushes_count_against_the_output_limit() {
    let mut node = stalled("notify-keyspace-events E$\nclient-output-buffer-limit pubsub 32kb 0 0", 2);
    let (listener, _) = ask(&mut node, "SUBSCRIBE __keyevent@0__:set");
    let writer = node.connect_to(1, "127.0.0.1:2");
    node.send(writer, "SET k v\r\n".repeat(100).as_bytes());
    assert_eq!((node.heard(listener), node.is_closing(listener)), (String::new(), false));
    node.send(writer, "SET k v\r\n".repeat(1000).as_bytes());
    assert!(node.is_closing(listener));
}

#[test]
fn a_pipeline_runs_on_until_too_much_is_held() {
    let mut node = stalled("", 1);
    let value = "v".repeat(1000);
    let (client, _) = ask(&mut node, &format!("SET k {value}{}", "\r\nGET k".repeat(1000)));
    for _ in 0..3 {
        let held = node.client(client).expect("it is connected").out.len();
        assert!((ENOUGH_OUTPUT..ENOUGH_OUTPUT + 2000).contains(&held), "{held}");
        node.run_timers(PATIENCE_MS);
    }
    node.stall_flush(false);
    assert_eq!(node.heard(client).matches(&value).count(), 1000);
}

#[test]
fn a_client_without_replies_cannot_outrun_the_disk() {
    let mut node = stalled("", 1);
    let (client, _) = ask(&mut node, "CLIENT REPLY OFF");
    let mut set = Vec::new();
    resp::encode::command(&mut set, &[&b"SET"[..], b"k", &vec![b'v'; 1 << 20]]);
    (0..40).for_each(|_| node.send(client, &set));
    assert!(node.server.journal.end().0 < 36 << 20);
    node.stall_flush(false);
    node.run_timers(0);
    assert!(node.server.journal.end().0 > 40 << 20);
}

#[test]
fn replies_are_released_when_their_level_no_longer_applies() {
    for change in ["appendfsync everysec", "appendonly no"] {
        let mut node = stalled("", 2);
        let (writer, _) = ask(&mut node, "SET k v");
        let admin = node.connect_to(1, "127.0.0.1:2");
        assert_eq!(node.say(admin, &format!("CONFIG SET {change}")), "+OK\r\n");
        node.stall_flush(false);
        assert_eq!(node.heard(writer), "+OK\r\n", "{change}");
    }
}

#[test]
fn a_new_history_closes_the_connections_with_held_replies() {
    let mut node = stalled("", 1);
    let ((writer, _), (idle, _)) = (ask(&mut node, "SET k v"), ask(&mut node, "PING"));
    node.server.journal.restart(History::new(ReplId::NONE), ReplOffset(1 << 20), None);
    node.settle();
    assert_eq!((node.heard(writer), node.is_closing(writer), node.is_closing(idle)), (String::new(), true, false));
    assert_eq!(node.server.clients.held(), 0);
}

#[test]
fn with_everysec_a_reply_leaves_after_its_write_and_without_an_fsync() {
    let mut node = stalled("appendfsync everysec", 1);
    let client = node.connect();
    node.feed(client, b"SET k v\r\n");
    assert_eq!(node.client(client).map(|client| client.sendable_len()), Some(0));
    node.stall_flush(false);
    assert_eq!(node.server.journal.written.get(), node.server.journal.end());
    assert_eq!(node.server.journal.fsynced.get(), ReplOffset(0));
    assert_eq!(node.heard(client), "+OK\r\n");
}

#[test]
fn waitaof_ends_with_the_fsync() {
    let mut node = stalled("", 1);
    let (client, _) = ask(&mut node, "SET k v\r\nWAITAOF 1 0 0");
    node.stall_flush(false);
    assert_eq!(node.heard(client), "+OK\r\n*2\r\n:1\r\n:0\r\n");
}

//! The AOF flush that an I/O thread makes after its iteration.

use std::collections::{BTreeMap, BTreeSet};

use journal::Level;

use crate::drive::flush;
use crate::testing::{Node, Peer};

/// A server with one event loop, whose disk has made a fast fsync. From now on its flush thread runs only when a test
/// says so.
fn start(policy: &str) -> Node<'static> {
    let mut node = Node::with_threads(&format!("appendonly yes\nappendfsync {policy}"), 1, 1);
    node.open_aof(false);
    let client = node.connect();
    assert_eq!(node.say(client, "SET earlier v"), "+OK\r\n");
    node.stall_flush(true);
    node
}

/// One iteration in which each of the clients sends a command.
fn iterate(node: &mut Node, clients: &[Peer], command: &str) {
    node.take_touched(0);
    clients.iter().for_each(|client| node.feed(*client, format!("{command}\r\n").as_bytes()));
    node.read_mailbox(0);
    node.worker(0).end_of_turn_before_flush();
    assert!(node.worker(0).awaits_flush());
}

fn sendable(node: &mut Node, client: Peer) -> usize {
    node.client(client).expect("it is connected").sendable_len()
}

fn waiters(node: &Node) -> usize {
    Level::ALL.into_iter().map(|level| node.server.journal.watermark(level).waiting()).sum()
}

#[test]
fn a_write_needs_no_waiter_message_or_second_iteration() {
    for (policy, level) in [("everysec", Level::Written), ("always", Level::Fsynced)] {
        let mut node = start(policy);
        let (server, writer) = (node.server, node.connect());
        iterate(&mut node, &[writer], "SET k v");
        assert_eq!((sendable(&mut node, writer), waiters(&node)), (0, 0));
        flush::between_iterations(server);
        assert_eq!(server.journal.watermark(level).get(), server.journal.end());
        node.worker(0).after_flush();
        assert_eq!((sendable(&mut node, writer), node.take_touched(0)), (5, BTreeSet::from([writer.token])));
        assert!(server.clients.mailboxes[0].is_empty() && !node.worker(0).awaits_flush());
    }
}

#[test]
fn replies_and_pushes_wait_for_a_flush_that_was_handed_over_with_one_waiter() {
    let mut node = start("always");
    *node.notes.sent.lock() = Some(BTreeMap::new());
    let (server, blocked, writers) = (node.server, node.connect(), [(); 5].map(|()| node.connect()));
    assert_eq!(node.say(blocked, "BLPOP k 0"), "");
    assert_eq!(node.heard(blocked), "");
    iterate(&mut node, &writers, "LPUSH k v");
    server.persistence.aof.requests.hand_over();
    node.worker(0).after_flush();
    assert_eq!((server.journal.fsynced.waiting(), server.clients.held()), (1, writers.len()));
    assert_eq!((node.told(blocked).as_str(), sendable(&mut node, writers[0])), ("", 0));
    flush::step(server);
    assert!(!server.clients.mailboxes[0].is_empty(), "the loop is woken");
    node.settle();
    assert!(node.told(blocked).ends_with("$1\r\nv\r\n"));
    assert!(writers.iter().all(|writer| node.heard(*writer).starts_with(':')));
}

#[test]
fn the_wait_of_each_held_reply_is_reported() {
    let mut node = start("always");
    let (server, admin, writers) = (node.server, node.connect(), [(); 3].map(|()| node.connect()));
    node.say(admin, "CONFIG RESETSTAT");
    // The first two wait for the flush thread. One client's pipeline counts once.
    iterate(&mut node, &writers[..2], "SET a v\r\nSET b v");
    server.persistence.aof.requests.hand_over();
    node.worker(0).after_flush();
    node.pass_idle(1960);
    iterate(&mut node, &writers[2..], "SET c v");
    node.pass_idle(40);
    flush::between_iterations(server);
    node.pass_idle(5000);
    node.worker(0).after_flush();
    assert_eq!(node.say(admin, "PING"), "+PONG\r\n");
    let info = node.say(admin, "INFO latencystats");
    assert!(info.contains("reply_waits:count=3,usec=4040000,mean_usec=1346666,p50=20"), "{info}");
    assert!(info.contains(",25000=0,50000=1,") && info.contains(",1000000=1,5000000=3\r\n"), "{info}");
    node.say(admin, "CONFIG RESETSTAT");
    assert!(node.say(admin, "INFO latencystats").contains("reply_waits:count=0,usec=0,"));
}

#[test]
fn a_push_without_a_held_reply_is_not_forgotten_after_a_hand_over() {
    let mut node = start("always");
    *node.notes.sent.lock() = Some(BTreeMap::new());
    let (server, blocked, writer) = (node.server, node.connect(), node.connect());
    assert_eq!(node.say(blocked, "BLPOP k 0"), "");
    iterate(&mut node, &[writer], "LPUSH k v");
    node.worker(0).closed(writer.token);
    server.persistence.aof.requests.hand_over();
    node.worker(0).after_flush();
    flush::step(server);
    assert!(!server.clients.mailboxes[0].is_empty(), "the loop is woken");
}

#[test]
fn a_loop_that_leaves_a_thread_inside_an_fsync_goes_on_without_acknowledging_its_write() {
    let mut node = start("always");
    let (server, disk, [first, second]) = (node.server, node.disk.clone(), [(); 2].map(|()| node.connect()));
    iterate(&mut node, &[first], "SET first v");
    disk.while_fsync_stalls(
        || flush::between_iterations(server),
        || {
            iterate(&mut node, &[second], "PING\r\nSET second v");
            flush::between_iterations(server);
            node.worker(0).after_flush();
            assert_eq!((node.heard(first).as_str(), node.heard(second).as_str()), ("", "+PONG\r\n"));
        },
    );
    assert!(!server.clients.mailboxes[0].is_empty(), "the loop is woken");
    node.settle();
    assert_eq!((node.heard(first).as_str(), node.heard(second).as_str()), ("+OK\r\n", ""));
    assert!(server.persistence.aof.requests.is_pending() && !server.persistence.aof.requests.is_deferred());
}

/// A server under `appendfsync always` whose last fsync took half a millisecond.
fn start_with_noticeable_fsyncs() -> Node<'static> {
    let mut node = start("always");
    node.server.persistence.aof.requests.set_hidden_fsync_time(500_000);
    let client = node.connect();
    assert!(writes_inline(&mut node, client));
    node
}

/// Whether the I/O thread makes the fsync of a write. Either way the reply must arrive.
fn writes_inline(node: &mut Node, writer: Peer) -> bool {
    let (server, requests) = (node.server, &node.server.persistence.aof.requests);
    iterate(node, &[writer], "SET k v");
    flush::between_iterations(server);
    node.worker(0).after_flush();
    let is_inline = sendable(node, writer) > 0;
    assert_eq!((requests.is_pending(), requests.is_deferred()), (!is_inline, false));
    flush::step(server);
    node.settle();
    assert_eq!(node.heard(writer), "+OK\r\n");
    is_inline
}

#[test]
fn an_io_thread_makes_no_fsync_while_another_client_reads() {
    let mut node = start_with_noticeable_fsyncs();
    let [writer, sentinel, reader] = [(); 3].map(|()| node.connect());
    node.say(writer, "GET earlier");
    node.say(sentinel, "CLIENT SETNAME sentinel-01234567-cmd\r\nPING");
    assert!(writes_inline(&mut node, writer));
    node.say(reader, "GET earlier");
    assert!(!writes_inline(&mut node, writer));
    assert!((0..100).any(|_| writes_inline(&mut node, writer)), "the reader has left");
}

#[test]
fn a_postponed_fsync_answers_the_writers_of_all_its_iterations() {
    let mut node = start_with_noticeable_fsyncs();
    let (server, writers) = (node.server, [(); 5].map(|()| node.connect()));
    for arrivals in [&writers[..3], &writers[3..], &[]] {
        iterate(&mut node, arrivals, "SET k v");
        assert_eq!(flush::postpone(server), !arrivals.is_empty());
    }
    assert_eq!(writers.map(|writer| sendable(&mut node, writer)), [0; 5]);
    assert_eq!(flush::step(server), writers.len());
    node.worker(0).after_flush();
    assert_eq!(writers.map(|writer| sendable(&mut node, writer)), [5; 5]);
}

#[test]
fn replicas_get_a_write_before_its_fsync() {
    let mut node = start("always");
    let (server, replica, writer) = (node.server, node.connect(), node.connect());
    node.stall_flush(false);
    node.say(replica, &format!("PSYNC {} {}", server.journal.history().id, server.journal.end().next_byte()));
    node.stall_flush(true);
    iterate(&mut node, &[writer], "SET news v");
    assert!(flush::write_for_replicas(server));
    node.worker(0).touch_replicas();
    assert!(node.take_touched(0).contains(&replica.token) && node.streamed(replica).contains("news"));
    assert!(server.journal.fsynced.get() < server.journal.end());
    flush::between_iterations(server);
    node.worker(0).after_flush();
    assert_eq!(sendable(&mut node, writer), 5);
}

#[test]
fn a_log_that_replaces_another_during_its_fsync_syncs_its_own_file() {
    let mut node = start("everysec");
    let (server, disk, writer) = (node.server, node.disk.clone(), node.connect());
    let (aof, config) = (&server.persistence.aof, server.control.load().config.clone());
    node.say(writer, "SET before v");
    aof.write_ahead(&config);
    disk.while_fsync_stalls(
        || aof.sync().expect("the disk works"),
        || {
            aof.finish(&config);
            aof.begin(&config);
            aof.catch_up();
        },
    );
    node.say(writer, "SET after v");
    aof.write_and_sync(&config).expect("the disk works");
    let synced = String::from_utf8_lossy_owned(disk.last_synced());
    assert!(synced.contains("after") && !synced.contains("before"), "{synced}");
}

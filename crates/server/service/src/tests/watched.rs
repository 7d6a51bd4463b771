//! Tests of `node::replication::watched`.

use std::assert_matches;
use std::sync::atomic::Ordering;

use engine::background::Sleeper;

use crate::drive::control::ServerCron;
use crate::testing::{Node, Peer};

/// Three Sentinels name the primary at this port, in this epoch.
fn hellos(node: &mut Node, sentinel: Peer, port: u16, epoch: u64) {
    for n in 1..=3 {
        let hello = format!("127.0.0.1,26379,{n:040},{epoch},m,127.0.0.1,{port},{epoch}");
        node.say(sentinel, &format!("PUBLISH __sentinel__:hello {hello}"));
    }
}

/// A primary that has just started without files, a Sentinel's connection and a client's.
fn started() -> (Node<'static>, Peer, Peer) {
    let mut node = Node::start("");
    crate::drive::assemble::recover(node.server, 1).expect("there are no files");
    let (sentinel, client) = (node.connect(), node.connect());
    node.say(sentinel, "CLIENT SETNAME sentinel-00000000-cmd");
    (node, sentinel, client)
}

#[test]
fn the_first_write_after_a_stall_waits_for_new_hellos() {
    let (mut node, sentinel, client) = started();
    hellos(&mut node, sentinel, 6379, 0);
    node.pass(100);
    node.pass_idle(5_000);
    assert_eq!(node.say(client, "SET k v"), "", "the control thread has not run yet");
    hellos(&mut node, sentinel, 6379, 0);
    node.pass(300);
    assert_eq!(node.heard(client), "", "those hellos were queued during the stall");
    hellos(&mut node, sentinel, 6379, 0);
    node.pass(100);
    assert_eq!(node.heard(client), "+OK\r\n");
}

#[test]
fn a_server_without_sentinels_writes_after_a_stall() {
    let (mut node, _, client) = started();
    node.pass(100);
    node.pass_idle(5_000);
    assert_eq!(node.say(client, "SET k v"), "+OK\r\n");
}

#[test]
fn a_hello_that_names_a_newer_primary_stops_writes() {
    let (mut node, sentinel, client) = started();
    hellos(&mut node, sentinel, 6379, 0);
    hellos(&mut node, sentinel, 6380, 1);
    node.pass(100);
    assert_eq!(node.say(client, "SET k v"), "");
    node.say(sentinel, "REPLICAOF 127.0.0.1 6380");
    assert_eq!(node.server.engine.keys(keyspace::DbIndex(0)), 0);
}

#[test]
fn a_new_primary_steps_aside_for_a_replica_with_data_until_it_is_told_otherwise() {
    let psync = format!("PSYNC {} 500", "a".repeat(40));
    let previous_release = format!("REPLCONF capa vector-sets capa arrays\r\n{psync}");
    for request in ["REPLCONF capa newer-data", &psync, &previous_release] {
        let (mut node, sentinel, client) = started();
        let [replica, other] = [node.connect(), node.connect()];
        node.say(replica, request);
        node.pass(100);
        assert!(node.say(other, "PSYNC ? -1").starts_with("-NOMASTERLINK"));
        assert!(node.say(sentinel, "PING").starts_with("-STALE"));
        assert_eq!(node.say(client, "PING"), "+PONG\r\n");
        assert_eq!(node.say(client, "SET k v"), "");
        node.say(other, "REPLICAOF NO ONE");
        node.say(replica, "REPLCONF capa newer-data");
        node.pass(100);
        assert_eq!(node.heard(client), "+OK\r\n");
        assert_eq!(node.say(sentinel, "PING"), "+PONG\r\n");
    }
}

#[test]
fn a_primary_that_has_started_empty_is_ready_when_no_group_claims_it() {
    use node::server::Readiness::{Ready, Undecided, Unready};
    let mut alone = Node::start("");
    alone.server.recall_sentinels(&alone.server.control.load());
    assert_eq!(alone.server.readiness(), Undecided);
    alone.pass(1_200);
    assert_eq!(alone.server.readiness(), Ready);

    let (mut node, sentinel, replica) = started();
    node.pass(1_200);
    assert_matches!(node.server.readiness(), Unready(_), "a Sentinel is connected, and has not named it");
    hellos(&mut node, sentinel, 6379, 0);
    assert_eq!(node.server.readiness(), Ready);
    node.say(replica, "REPLCONF capa newer-data");
    assert_matches!(node.server.readiness(), Unready(_));
}

#[test]
fn an_established_primary_ignores_a_claim() {
    let (mut node, _, client) = started();
    node.pass(60_000);
    node.say(client, "SET k v");
    for (span, state) in [(0, "unsettled"), (14_900, "unsettled"), (100, "settled")] {
        node.pass(span);
        assert!(node.say(client, "INFO replication").contains(&format!("master_data_state:{state}\r\n")), "{span}");
    }
    node.say(client, "REPLCONF capa newer-data");
    node.pass(100);
    assert_eq!(node.say(client, "SET k v"), "+OK\r\n");
}

#[test]
fn only_sentinels_are_told_of_replicas_that_refuse_to_sync() {
    let (mut node, sentinel, client) = started();
    for (port, notice) in [(7001, "sync-refused"), (7002, "newer-data")] {
        let replica = node.connect();
        node.say(replica, &format!("REPLCONF listening-port {port} ip-address 10.0.0.2\r\nREPLCONF capa {notice}"));
    }
    let info = node.say(sentinel, "INFO replication");
    assert!(info.contains("slave0:ip=10.0.0.2,port=7001,state=refuses,"), "{info}");
    assert!(info.contains("slave1:ip=10.0.0.2,port=7002,state=claims,"), "{info}");
    let info = node.say(client, "INFO replication");
    assert!(!info.contains("slave0") && info.contains("connected_slaves:0"), "{info}");
    assert!(info.contains("serving_wait:The replica at 10.0.0.2 port 7002 has data"), "{info}");
    assert_eq!(node.say(client, "SET k v"), "", "the claim holds writes before the next tick");
}

#[test]
fn a_sentinels_pause_keeps_an_empty_primary_unsettled_and_is_explained() {
    let (mut node, sentinel, client) = started();
    node.say(client, "SET k v");
    node.pass(100);
    node.say(sentinel, "CLIENT PAUSE 60000 WRITE");
    node.pass(30_000);
    let info = node.say(client, "INFO replication");
    assert!(
        info.contains("master_data_state:unsettled") && info.contains("serving_wait:A Sentinel has paused"),
        "{info}"
    );
    assert!(info.contains("run REPLICAOF NO ONE here"), "{info}");
    node.say(client, "REPLICAOF NO ONE");
    let info = node.say(client, "INFO replication");
    assert!(info.contains("master_data_state:settled") && !info.contains("serving_wait"), "{info}");
}

#[test]
fn a_refused_primary_that_lacks_replicas_settles_when_its_sentinels_have_had_their_time() {
    let (mut node, sentinel, client) = started();
    let replica = node.connect();
    node.say(client, "CONFIG SET min-replicas-to-write 1");
    for (is_monitored, seconds, state) in [(false, 200, "unsettled"), (true, 115, "unsettled"), (true, 10, "settled")] {
        for _ in 0..2 * seconds {
            if is_monitored {
                hellos(&mut node, sentinel, 6379, 0);
            }
            node.say(replica, "REPLCONF listening-port 7001 capa sync-refused");
            node.pass(500);
        }
        let info = node.say(client, "INFO replication");
        assert!(info.contains(&format!("master_data_state:{state}\r\n")), "{info}");
        assert_eq!(info.contains("serving_wait:Replicas refuse"), state == "unsettled", "{info}");
    }
}

#[test]
fn under_an_aof_a_write_is_acknowledged_after_its_offset_report() {
    let mut node = Node::start("appendonly yes");
    node.open_aof(false);
    let [sentinel, client, replica, listener] = [(); 4].map(|()| node.connect());
    node.say(sentinel, "CLIENT SETNAME sentinel-00000000-cmd");
    hellos(&mut node, sentinel, 6379, 0);
    let next = node.server.journal.end().next_byte();
    node.say(replica, &format!("PSYNC {} {next}", "a".repeat(40)));
    node.say(listener, "SUBSCRIBE __sentinel__:offset");
    let mut cron = ServerCron::new(node.server, 1, Sleeper::new());
    cron.woken();
    while node.notes.control_woken.swap(false, Ordering::Relaxed) {
        cron.woken();
    }
    assert_eq!(node.say(client, "SET k v"), "");
    assert!(node.notes.control_woken.load(Ordering::Relaxed));
    cron.woken();
    node.settle();
    let (journal, heard) = (&node.server.journal, node.heard(listener));
    assert!(heard.ends_with(&format!("{} {}\r\n", journal.history().id, journal.end())), "{heard}");
    cron.woken();
    node.settle();
    assert_eq!(node.heard(client), "+OK\r\n");
}

#[test]
fn only_a_user_that_may_change_the_role_publishes_hellos() {
    let mut node = Node::start("");
    let (admin, user) = (node.connect(), node.connect());
    node.say(admin, "ACL SETUSER app on nopass allchannels +@all -@admin -@dangerous");
    node.say(user, "AUTH app any");
    let hellos =
        ["PUBLISH __sentinel__:hello x", "EVAL \"return redis.call('publish', ARGV[1], 'x')\" 0 __sentinel__:hello"];
    for line in hellos {
        assert!(node.say(user, line).contains("Only a Sentinel's user"), "{line}");
    }
    assert_eq!(node.say(user, "PUBLISH news x"), ":0\r\n");
    for right in ["+slaveof", "-slaveof +replicaof"] {
        node.say(admin, &format!("ACL SETUSER app {right}"));
        assert_eq!(hellos.map(|line| node.say(user, line)), [":0\r\n"; 2], "{right}");
    }
}

#[test]
fn a_replica_lists_its_own_primary_for_the_sentinels_if_that_follows_it() {
    let (mut node, sentinel, client) = started();
    node.say(client, "REPLICAOF 10.0.0.2 7001");
    for port in [7001, 7002] {
        let replica = node.connect();
        node.say(replica, &format!("REPLCONF listening-port {port} ip-address 10.0.0.2\r\nREPLCONF capa psync2"));
    }
    let info = node.say(sentinel, "INFO replication");
    assert!(info.contains("slave0:ip=10.0.0.2,port=7001,state=refuses,") && !info.contains("7002"), "{info}");
}

#[test]
fn a_primary_whose_sentinels_and_replica_fall_silent_refuses_writes_until_an_operator_confirms_it() {
    for are_stopped in [false, true] {
        let (mut node, sentinel, client) = started();
        let (replica, id) = (node.connect(), platform::replication_id(&*node.server.host));
        node.server.journal.wake(id);
        let (id, end) = (node.server.journal.history().id, node.server.journal.end());
        node.say(replica, "REPLCONF listening-port 7777 capa psync2");
        assert!(node.say(replica, &format!("PSYNC {id} {}", end.next_byte())).starts_with("+CONTINUE"));
        node.say(replica, &format!("REPLCONF ACK {end}"));
        hellos(&mut node, sentinel, 6379, 0);
        node.say(sentinel, "INFO default down-after-milliseconds=20000");
        node.say(client, "INFO default down-after-milliseconds=1");
        node.pass(100);
        if are_stopped {
            [sentinel, replica].into_iter().for_each(|peer| node.close(peer));
        }
        (0..38).for_each(|_| node.pass(500));
        assert_eq!(node.say(client, "SET k 1"), "+OK\r\n");
        (0..4).for_each(|_| node.pass(500));
        assert_eq!(node.say(client, "SET k 1").contains("REPLICAOF NO ONE"), !are_stopped);
        assert_eq!(node.say(client, "GET k\r\nREPLICAOF NO ONE"), "$1\r\n1\r\n+OK\r\n");
        (0..60).for_each(|_| node.pass(500));
        assert_eq!(node.say(client, "SET k 2"), "+OK\r\n");
    }
}

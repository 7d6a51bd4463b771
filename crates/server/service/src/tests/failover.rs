//! Tests of `node::replication::failover`.

use journal::ReplId;

use replication::LinkStage;

use crate::testing::{Node, Peer};

const ID: &str = "0123456789012345678901234567890123456789";

/// A primary with a replica that has nothing yet.
fn pair() -> (Node<'static>, Peer, Peer) {
    let mut node = Node::start("");
    node.server.journal.wake(ReplId::parse(ID.as_bytes()).expect("an id"));
    let (a, replica) = (node.connect(), node.connect());
    node.say(replica, "REPLCONF listening-port 7777 capa psync2");
    let next = node.server.journal.end().next_byte();
    node.say(replica, &format!("PSYNC {ID} {next}"));
    node.say(a, "SET k 1");
    (node, a, replica)
}

fn state(node: &mut Node, who: Peer) -> String {
    let info = node.say(who, "INFO replication");
    let line = info.lines().find_map(|line| line.strip_prefix("master_failover_state:"));
    line.expect("the field").trim().to_owned()
}

#[test]
fn the_place_is_handed_over_when_the_replica_has_everything() {
    let (mut node, a, replica) = pair();
    let (b, c) = (node.connect(), node.connect());
    assert_eq!(node.say(a, "FAILOVER TO 127.0.0.1 7777"), "+OK\r\n");
    assert_eq!(state(&mut node, a), "waiting-for-sync");
    assert!(node.streamed(replica).ends_with("GETACK\r\n$1\r\n*\r\n"), "it is asked how far it is");
    assert_eq!(node.say(b, "SET k 2"), "", "writes wait");
    assert_eq!(node.say(c, "BLPOP q 0"), "");
    assert_eq!(node.say(a, "GET k"), "$1\r\n1\r\n");
    for (line, expect) in [
        ("FAILOVER", "-ERR FAILOVER already in progress.\r\n"),
        ("REPLICAOF NO ONE", "-ERR REPLICAOF not allowed while failing over.\r\n"),
        ("PSYNC ? -1", "-NOMASTERLINK Can't SYNC while failing over\r\n"),
    ] {
        assert_eq!(node.say(a, line), expect, "{line}");
    }
    let end = node.server.journal.end();
    node.say(replica, &format!("REPLCONF ACK {end}"));
    node.pass(100);
    assert_eq!(state(&mut node, a), "failover-in-progress");
    assert!(node.server.replication.with(|state| state.is_handing_over()));
    assert!(node.say(a, "ROLE").contains("slave"));
    assert_eq!(node.heard(c), "", "who waits for a key goes on waiting until it is certain");
    assert_eq!(node.server.journal.end(), end, "nothing was written behind the last acknowledgement");
    assert_eq!(node.say(a, "FAILOVER ABORT"), "+OK\r\n");
    assert_eq!(state(&mut node, a), "no-failover");
    assert_eq!(node.heard(b), "+OK\r\n");
    assert!(node.say(a, "ROLE").contains("master"));
    assert_eq!(node.say(a, "FAILOVER ABORT"), "-ERR No failover in progress.\r\n");
}

#[test]
fn a_write_that_comes_after_the_change_of_role_waits_for_the_end_of_the_pause() {
    let (mut node, a, replica) = pair();
    let b = node.connect();
    node.say(a, "CLIENT PAUSE 100000 WRITE");
    node.say(a, "FAILOVER TO 127.0.0.1 7777");
    let end = node.server.journal.end();
    node.say(replica, &format!("REPLCONF ACK {end}"));
    node.pass(100);
    assert!(node.say(a, "ROLE").contains("slave"));
    assert_eq!(node.say(b, "SET k 2"), "", "it was on its way");
    assert_eq!(node.say(a, "CLIENT UNPAUSE"), "+OK\r\n");
    assert_eq!(node.heard(b), "", "it is not certain yet");
    assert_eq!(node.say(a, "FAILOVER ABORT"), "+OK\r\n");
    assert_eq!(node.heard(b), "+OK\r\n");
    node.say(a, "REPLICAOF h 7");
    assert!(node.say(b, "SET k 3").starts_with("-READONLY"));
}

#[test]
fn a_replica_that_never_catches_up_is_given_up() {
    let (mut node, a, _replica) = pair();
    assert_eq!(node.say(a, "FAILOVER TIMEOUT 500"), "+OK\r\n");
    node.pass(400);
    assert_eq!(state(&mut node, a), "waiting-for-sync");
    node.pass(200);
    assert_eq!(state(&mut node, a), "no-failover");
    assert!(
        node.notes
            .log
            .lock()
            .iter()
            .any(|line| { line == "FAILOVER to any replica aborted: Replica never caught up before timeout" })
    );
    assert_eq!(node.say(a, "SET k 3"), "+OK\r\n");
}

#[test]
fn pauses_of_others_neither_end_it_nor_are_ended_by_it() {
    let (mut node, a, _replica) = pair();
    let b = node.connect();
    node.say(a, "CLIENT PAUSE 100000 WRITE");
    node.say(a, "FAILOVER");
    assert_eq!(node.say(a, "CLIENT UNPAUSE"), "+OK\r\n");
    assert_eq!(node.say(b, "SET k 2"), "");
    node.say(a, "CLIENT PAUSE 100000 WRITE");
    assert_eq!(node.say(a, "FAILOVER ABORT"), "+OK\r\n");
    assert_eq!(node.heard(b), "");
    node.say(a, "CLIENT UNPAUSE");
    assert_eq!(node.heard(b), "+OK\r\n");
}

#[test]
fn a_server_that_fails_over_can_be_shut_down() {
    let (mut node, a, _replica) = pair();
    node.say(a, "FAILOVER");
    node.say(a, "SHUTDOWN NOSAVE NOW");
    node.pass(100);
    assert!(node.server.is_over());
}

#[test]
fn force_hands_over_when_the_time_is_over() {
    let (mut node, a, _replica) = pair();
    assert_eq!(node.say(a, "FAILOVER TO 127.0.0.1 7777 FORCE TIMEOUT 500"), "+OK\r\n");
    node.pass(600);
    assert_eq!(state(&mut node, a), "failover-in-progress");
}

#[test]
fn what_makes_no_sense_is_refused() {
    let (mut node, a, _replica) = pair();
    for (line, expect) in [
        ("FAILOVER TO 127.0.0.1 1", "-ERR FAILOVER target HOST and PORT is not a replica.\r\n"),
        ("FAILOVER TO 127.0.0.1 x", "-ERR value is not an integer or out of range\r\n"),
        ("FAILOVER TIMEOUT 0", "-ERR FAILOVER timeout must be greater than 0\r\n"),
        (
            "FAILOVER FORCE TIMEOUT 1",
            "-ERR FAILOVER with force option requires both a timeout and target HOST and IP.\r\n",
        ),
        ("FAILOVER ABORT FORCE", "-ERR syntax error\r\n"),
        ("FAILOVER TO 127.0.0.1", "-ERR syntax error\r\n"),
    ] {
        assert_eq!(node.say(a, line), expect, "{line}");
    }
    let mut alone = Node::start("");
    let b = alone.connect();
    assert_eq!(alone.say(b, "FAILOVER"), "-ERR FAILOVER requires connected replicas.\r\n");
}

#[test]
fn a_replica_takes_over_whose_history_is_the_same() {
    let mut node = Node::start("");
    node.server.journal.wake(ReplId::parse(ID.as_bytes()).expect("an id"));
    let (a, former) = (node.connect(), node.connect());
    let next = node.server.journal.end().next_byte();
    assert_eq!(
        node.say(a, &format!("PSYNC {ID} {next} FAILOVER")),
        "-ERR PSYNC FAILOVER can't be sent to a master.\r\n"
    );
    node.say(a, "REPLICAOF h 7");
    let other = ID.replace('0', "1");
    assert_eq!(
        node.say(former, &format!("PSYNC {other} {next} FAILOVER")),
        "-ERR PSYNC FAILOVER replid must match my replid.\r\n"
    );
    assert_eq!(
        node.say(former, &format!("PSYNC {ID} {next} FAILOVER")),
        "-ERR PSYNC FAILOVER is not for a replica that was told to follow another primary.\r\n",
        "whom it follows has never been reached"
    );
    node.server.replication.with(|state| {
        state.link_reached(LinkStage::Connected);
        state.link_closed(0)
    });
    assert_eq!(
        node.say(former, &format!("PSYNC {ID} {next} FAILOVER")),
        "-ERR PSYNC FAILOVER is not for a replica that has lost its primary.\r\n",
        "its primary has taken the order back"
    );
    node.server.replication.with(|state| state.link_reached(LinkStage::Connected));
    let ahead = next + 10;
    let hasty = node.connect();
    assert_eq!(node.say(hasty, &format!("PSYNC {ID} {ahead} FAILOVER")), "", "what it has sent may be on its way");
    assert!(node.say(a, "ROLE").contains("slave"));
    node.close(hasty);
    node.say(former, "REPLCONF listening-port 7777 capa psync2");
    let id = |node: &Node| node.server.journal.history().id.to_string();
    let answer = node.say(former, &format!("PSYNC {ID} {next} FAILOVER"));
    assert_eq!(answer, format!("+CONTINUE {}\r\n", id(&node)));
    assert_ne!(id(&node), ID);
    assert!(node.say(a, "ROLE").contains("master"));
    // The answer was lost: whoever asks again is not told that he has two primaries.
    let again = node.connect();
    node.say(again, "REPLCONF listening-port 7777 capa psync2");
    assert_eq!(node.say(again, &format!("PSYNC {ID} {next} FAILOVER")), answer);
    let later = node.connect();
    let beyond = next + 1;
    assert_eq!(
        node.say(later, &format!("PSYNC {ID} {beyond} FAILOVER")),
        "-ERR PSYNC FAILOVER can't be sent to a master.\r\n",
        "it has written something of its own"
    );
}

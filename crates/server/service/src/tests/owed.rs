//! Tests of `node::clients::owed`.

use std::collections::BTreeMap;

use crate::testing::{Node, Peer};

const MESSAGE: &str = "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n";

/// Two threads with a client each; one may write to the sockets of the other.
fn two(config: &str) -> (Node<'static>, Peer, Peer) {
    let mut node = Node::with_threads(config, 2, 4);
    *node.notes.sent.lock() = Some(BTreeMap::new());
    let (listener, actor) = (node.connect_to(0, "127.0.0.1:1"), node.connect_to(1, "127.0.0.1:2"));
    (node, listener, actor)
}

/// What the listener has, and nothing of its thread has moved, when the actor's turn is over.
fn told(node: &mut Node, listener: Peer, actor: Peer, command: &str) -> String {
    node.feed(actor, format!("{command}\r\n").as_bytes());
    assert_eq!(node.told(listener), "", "the turn is not over");
    node.end_turn(1);
    node.told(listener)
}

#[test]
fn who_expects_something_has_it_before_its_cause_is_answered() {
    let (mut node, listener, actor) = two("notify-keyspace-events E$");
    node.say(listener, "SUBSCRIBE c __keyevent@0__:set");
    assert_eq!(told(&mut node, listener, actor, "PUBLISH c m"), MESSAGE);
    assert!(told(&mut node, listener, actor, "SET k v").ends_with("$1\r\nk\r\n"));
    node.say(listener, "RESET");
    node.say(listener, "MONITOR");
    assert!(told(&mut node, listener, actor, "GET k").ends_with("\"GET\" \"k\"\r\n"));
    node.say(listener, "RESET");
    assert_eq!(node.say(listener, "BLPOP l 0"), "");
    assert!(told(&mut node, listener, actor, "LPUSH l v").ends_with("$1\r\nv\r\n"));
    node.settle();
    assert_eq!(node.say(listener, "PING"), "+PONG\r\n", "its thread knows, and says nothing twice");
    assert_eq!(node.told(listener), "");
}

#[test]
fn who_has_something_to_be_sent_is_told_in_order_by_its_own_thread() {
    let (mut node, listener, actor) = two("");
    node.say(listener, "SUBSCRIBE c");
    node.feed(listener, b"PING\r\n");
    assert_eq!(told(&mut node, listener, actor, "PUBLISH c m"), "");
    node.settle();
    assert_eq!(node.heard(listener), format!("*2\r\n$4\r\npong\r\n$0\r\n\r\n{MESSAGE}"));
}

#[test]
fn what_stands_behind_a_served_command_runs_whoever_looks_at_its_client_first() {
    let (mut node, listener, actor) = two("");
    assert_eq!(node.say(listener, "BLPOP l 1\r\nPING"), "");
    node.feed(actor, b"LPUSH l v\r\n");
    // The listener's time is over before the actor's turn is.
    node.pass(1000);
    assert!(node.heard(listener).ends_with("$1\r\nv\r\n+PONG\r\n"));
}

#[test]
fn who_is_killed_is_hung_up_at_once() {
    let (mut node, listener, actor) = two("");
    node.feed(actor, format!("CLIENT KILL ID {}\r\n", listener.id).as_bytes());
    let socket = node.client(listener).map(|client| client.info.fd);
    assert_eq!(node.notes.hung_up.lock().last().copied(), socket);
}

#[test]
fn a_burst_lists_each_recipient_once() {
    for (listens, command) in [
        ("SUBSCRIBE c", "PUBLISH c m"),
        ("PSUBSCRIBE c*", "PUBLISH c m"),
        ("SSUBSCRIBE c", "SPUBLISH c m"),
        ("PSUBSCRIBE __key*", "SET KEY v"),
        ("HELLO 3\r\nCLIENT TRACKING ON\r\nMGET k0 k1 k2 k3 k4", "SET KEY v"),
        ("MONITOR", "GET KEY"),
    ] {
        let (mut node, first, actor) = two("notify-keyspace-events KEA");
        let listeners = [first, node.connect_to(0, "127.0.0.1:3"), node.connect_to(0, "127.0.0.1:4")];
        for listener in listeners {
            node.say(listener, listens);
        }
        for n in 0..5 {
            node.feed(actor, format!("{}\r\n", command.replace("KEY", &format!("k{n}"))).as_bytes());
        }
        let owed = node.server.stats.counters.iter().flat_map(|by| node.server.clients.owed(by).take());
        let mut listed = Vec::from_iter(owed.map(|who| who.client));
        listed.sort_unstable();
        assert_eq!(listed, listeners.map(|listener| listener.id), "{listens}");
    }
}

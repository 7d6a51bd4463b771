//! Tests of `node::replication::primary`.

use engine::background::Sleeper;
use journal::ReplId;
use node::replication::primary::ReplicationCron;
use node::run::Executor;

use crate::testing::Node;

#[test]
fn a_monitored_primary_keeps_its_backlog_without_replicas() {
    for is_monitored in [false, true] {
        let mut node = Node::start("repl-backlog-ttl 1");
        let server = node.server;
        if is_monitored {
            let sentinel = node.connect();
            node.say(sentinel, &format!("PUBLISH __sentinel__:hello 127.0.0.1,26379,{:040},0,m,127.0.0.1,6379,0", 1));
        }
        server.journal.wake(ReplId::parse(&[b'a'; 40]).expect("an id"));
        server.replication.with(|state| state.set_role(&replication::Role::Primary, server.engine.now().0));
        node.pass_idle(2_000);
        ReplicationCron::default().tick(&mut Executor::with_wake(server, crate::commands::table(), 1, Sleeper::new()));
        assert_eq!(server.journal.is_awake(), is_monitored);
    }
}

#[test]
fn an_empty_line_is_a_sign_of_life() {
    let mut node = Node::start("");
    let replica = node.connect();
    node.send(replica, b"PSYNC ? -1\r\n");
    node.pass(50_000);
    node.send(replica, b"\n");
    assert_eq!(node.server.replication.replicas()[0].lag(node.server.engine.now().0), 0);
}

#[test]
fn an_error_for_a_replica_is_logged_without_user_data() {
    for (hide, is_shown) in [("yes", false), ("no", true)] {
        let mut node = Node::start(&format!("hide-user-data-from-log {hide}"));
        let replica = node.connect();
        node.send(replica, b"PSYNC ? -1\r\n");
        node.send(replica, b"NOPE secret\r\n");
        let log = node.notes.log.lock().join("\n");
        assert!(log.contains("sending an error to its replica"), "{log}");
        assert_eq!(log.contains("secret"), is_shown, "{log}");
    }
}

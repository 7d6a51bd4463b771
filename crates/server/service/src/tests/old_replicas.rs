//! The refusal of replicas that run an unsupported release.

use journal::ReplId;

use crate::testing::Node;

/// What release 0.8.0 declares. 0.9.0 adds `site-splices`.
const CAPABILITIES: &str = "capa eof capa psync2 capa vector-sets capa arrays capa json capa suggestions capa sketches \
    capa timeseries capa indexes capa indexes-2 capa verifies-primary";

#[test]
fn only_a_replica_of_an_unsupported_release_is_refused() {
    let (mut node, id) = (Node::start("site-name paris"), ReplId::parse(&[b'a'; 40]).expect("an id"));
    node.server.journal.wake(id);
    let psync = format!("PSYNC {id} {}", node.server.journal.end().next_byte());
    for (capabilities, is_refused) in [
        (CAPABILITIES.to_owned(), true),
        (format!("{CAPABILITIES} capa site-splices capa release=0.8.1"), true),
        (format!("{CAPABILITIES} capa site-splices"), false),
        (format!("{CAPABILITIES} capa site-splices capa release=0.10.0"), false),
        ("capa eof capa psync2".to_owned(), false),
    ] {
        let replica = node.connect();
        assert_eq!(node.say(replica, &format!("REPLCONF listening-port 7777 {capabilities}")), "+OK\r\n");
        let answer = node.say(replica, &psync);
        let expected = if is_refused { "-ERR The release of the replica is too old" } else { "+CONTINUE" };
        assert!(answer.starts_with(expected), "{capabilities}: {answer}");
    }
    assert_eq!(node.server.replication.replicas().len(), 3);
    let log = node.notes.log.lock();
    let refusals: Vec<_> = log.iter().filter(|line| line.contains("too old")).collect();
    let advice = "Upgrade to 0.9.0 first, or stop all nodes and start them with the new release";
    assert!(matches!(refusals[..], [line] if line.contains(":7777") && line.ends_with(advice)), "{refusals:?}");
}

#[test]
fn an_old_replica_that_could_be_promoted_with_outdated_data_is_synced() {
    let (mut node, id) = (Node::start(""), ReplId::parse(&[b'a'; 40]).expect("an id"));
    node.server.journal.wake(id);
    let (replica, next) = (node.connect(), node.server.journal.end().next_byte());
    node.say(replica, &format!("REPLCONF {CAPABILITIES}"));
    assert!(node.say(replica, &format!("PSYNC {id} {next}")).starts_with("+CONTINUE"));
    assert!(node.notes.log.lock().iter().any(|line| line.contains("Upgrade to 0.9.0 first")));
}

#[test]
fn a_primary_of_an_unsupported_release_cannot_hand_over() {
    let mut node = Node::start("site-name paris");
    let (admin, primary) = (node.connect(), node.connect());
    node.say(admin, "REPLICAOF h 7");
    node.server.replication.with(|state| state.link_reached(replication::LinkStage::Connected));
    node.say(primary, &format!("REPLCONF {CAPABILITIES}"));
    let (id, next) = (node.server.journal.history().id, node.server.journal.end().next_byte());
    assert!(node.say(primary, &format!("PSYNC {id} {next} FAILOVER")).contains("too old"));
    assert!(node.server.control.load().is_replica());
}

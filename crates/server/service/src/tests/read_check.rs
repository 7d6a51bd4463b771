//! Tests of `node::run::admission::read_check`.

use crate::testing::Node;

const READS: [&str; 4] = ["GET k", "SCAN 0", "EVAL \"return redis.call('get', 'k')\" 0", "MULTI\r\nGET k\r\nEXEC"];

#[test]
fn a_replica_that_has_never_had_data_denies_no_key() {
    let mut node = Node::start("");
    let a = node.connect();
    node.say(a, "REPLICAOF h 7");
    READS.iter().for_each(|read| assert!(node.say(a, read).contains("-LOADING "), "{read}"));
    assert_eq!(node.say(a, "DBSIZE\r\nEVAL_RO 'return 1' 0"), ":0\r\n:1\r\n");
    node.server.replication.with(|state| state.link_reached(replication::LinkStage::Connected));
    assert_eq!(node.say(a, "GET k"), "$-1\r\n", "its primary is empty");
}

#[test]
fn a_group_answers_reads_behind_a_fence_until_that_is_final() {
    for (shares, replicas, lag, is_final) in
        [("yes", 99, 10, false), ("yes", 99, 9999, true), ("yes", 9_000_001, 10, true), ("no", 9_000_001, 10, false)]
    {
        let fence = format!("min-replicas-to-write {replicas}\nmin-replicas-max-lag {lag}");
        let mut node = Node::start(&format!("shared-config {shares}\n{fence}"));
        let a = node.connect();
        READS
            .iter()
            .for_each(|read| assert_eq!(node.say(a, read).contains("-MASTERDOWN "), is_final, "{fence}: {read}"));
    }
}

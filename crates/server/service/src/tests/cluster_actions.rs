//! Tests of `node::cluster_actions`.

use node::cluster_actions::standing;
use replication::LinkStage;

use crate::testing::Node;

#[test]
fn keys_at_offset_zero_rank_above_an_empty_data_set() {
    let mut node = Node::start("");
    assert_eq!(standing(node.server).data_offset, 0);
    let a = node.connect();
    node.say(a, "SET k v");
    let standing = standing(node.server);
    assert_eq!((standing.offset, standing.data_offset), (0, 1));
}

#[test]
fn a_replica_that_still_waits_for_its_snapshot_keeps_its_offset() {
    let node = Node::start("");
    let history = node.server.journal.history();
    node.server.journal.restart(history, journal::ReplOffset(900), None);
    node.server.replication.with(|state| state.link_reached(LinkStage::Sync));
    assert_eq!(standing(node.server).offset, 900);
}

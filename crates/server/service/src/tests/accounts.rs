//! Tests of `node::run::effects::accounts`.

use crate::testing::Node;

#[test]
fn a_script_that_declares_no_key_is_charged_to_the_slot_that_it_keeps_to() {
    let mut node = Node::start("cluster-enabled yes\ncluster-slot-stats-enabled yes");
    let client = node.connect();
    node.say(client, "CLUSTER ADDSLOTSRANGE 0 16383");
    node.pass(60_000);
    node.say(client, "CLUSTER BUMPEPOCH");
    assert_eq!(node.say(client, r##"EVAL "#!lua\nreturn redis.call('GET','foo')" 0"##), "$-1\r\n");
    let stats = node.say(client, "CLUSTER SLOT-STATS SLOTSRANGE 12182 12182");
    assert!(stats.contains("network-bytes-out\r\n:5\r\n"), "{stats}");
}

#[test]
fn keys_expire_between_the_slow_commands_of_a_pipeline() {
    let mut node = Node::start("");
    let client = node.connect();
    node.looks_take(300);
    node.send(client, b"SET lock a NX PX 200\r\nSET lock b NX PX 200\r\n");
    assert_eq!(node.heard(client), "+OK\r\n+OK\r\n");
}

//! Tests of `node::run::locking`.

use crate::testing::Node;

#[test]
fn what_comes_from_another_database_serves_those_who_wait_for_several_keys() {
    for way in ["MOVE q 1", "COPY q q DB 1", "MULTI\r\nSELECT 1\r\nRPUSH q v\r\nEXEC"] {
        let mut node = Node::with_threads("", 2, 128);
        let waiter = node.connect();
        let pusher = node.connect_to(1, "127.0.0.1:7000");
        node.say(waiter, "SELECT 1");
        assert_eq!(node.say(waiter, "BLPOP x q 0"), "");
        node.say(pusher, "RPUSH q v");
        node.say(pusher, way);
        assert_eq!(node.heard(waiter), "*2\r\n$1\r\nq\r\n$1\r\nv\r\n", "{way}");
    }
}

//! Tests of `node::worker`.

use crate::testing::Node;

#[test]
fn a_skipped_reply_is_skipped_when_its_command_has_waited() {
    for (command, end) in
        [("BLPOP k 0", "LPUSH k v"), ("BLPOP k 0", "CLIENT UNBLOCK 1"), ("WAIT 1 0", "CLIENT UNBLOCK 1")]
    {
        let mut node = Node::with_threads("", 2, 4);
        let (waiter, other) = (node.connect(), node.connect_to(1, "127.0.0.1:2"));
        node.send(waiter, format!("CLIENT REPLY SKIP\r\n{command}\r\nECHO a\r\nECHO b\r\n").as_bytes());
        node.say(other, end);
        assert_eq!(node.heard(waiter), "$1\r\na\r\n$1\r\nb\r\n", "{command}, {end}");
    }
}

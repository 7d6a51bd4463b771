//! Tests of `node::worker::pipeline`.

use journal::{ReplId, ReplOffset};
use resp::encode;

use crate::testing::Node;

fn set(value: &[u8], options: &[&[u8]]) -> Vec<u8> {
    let mut request = Vec::new();
    encode::command(&mut request, &[&[b"SET".as_slice(), b"k", value], options].concat());
    // As the reactor reads it: without much room behind.
    request.shrink_to_fit();
    request
}

#[test]
fn a_long_argument_stays_where_the_socket_has_put_it() {
    for options in [&[][..], &[b"PX".as_slice(), b"100000"]] {
        let mut node = Node::start("");
        node.server.journal.wake(ReplId::parse(&[b'a'; 40]).expect("an id"));
        let who = node.connect();
        let request = set(&[b'v'; 100_000], options);
        let memory = request.as_ptr_range();
        *node.client(who).expect("it is there").input = request;
        node.send(who, b"");
        assert_eq!(node.heard(who), "+OK\r\n");
        node.feed(who, b"GET k\r\n");
        let client = node.client(who).expect("it is there");
        let (_, shared) = client.out.bytes.offer(usize::MAX, &mut |slices| {
            slices.iter().filter(|slice| slice.len() == 100_000 && memory.contains(&slice.as_ptr())).count()
        });
        assert!(shared > 0);
        let logged = node.server.journal.read(ReplOffset(0), usize::MAX).expect("it is awake");
        assert!(logged.pieces.iter().any(|piece| piece.len() >= 100_000 && memory.contains(&piece.as_ptr())));
    }
}

#[test]
fn a_request_beyond_the_limit_does_not_run_though_it_has_come_whole() {
    let mut node = Node::start("client-query-buffer-limit 1mb\n");
    let (fitting, large, other) = (node.connect(), node.connect(), node.connect());
    node.send(fitting, &set(&vec![b'v'; 1_000_000], &[]));
    node.send(large, &set(&vec![b'v'; 1_100_000], &[]));
    assert_eq!(node.say(other, "STRLEN k"), ":1000000\r\n");
    assert!(node.say(other, "INFO stats").contains("client_query_buffer_limit_disconnections:1\r"));
}

#[test]
fn a_reply_under_way_does_not_change_with_the_value() {
    let mut node = Node::start("");
    let (reader, writer) = (node.connect(), node.connect());
    node.send(writer, &set(&[b'v'; 100_000], &[]));
    node.feed(reader, b"GET k\r\n");
    node.send(writer, b"SETRANGE k 0 x\r\nAPPEND k y\r\nDEL k\r\n");
    assert_eq!(node.heard(writer), "+OK\r\n:100000\r\n:100001\r\n:1\r\n");
    assert_eq!(node.heard(reader), format!("$100000\r\n{}\r\n", "v".repeat(100_000)));
}

//! Tests of `node::worker::ahead`.

use crate::testing::Node;

/// Sends `bytes` in every pair of pieces to a server; the replies must not depend on where they are cut.
fn replies(bytes: &[u8]) -> String {
    let mut whole = None;
    for cut in 0..bytes.len() {
        let mut node = Node::start("");
        let who = node.connect();
        node.send(who, &bytes[..cut]);
        node.send(who, &bytes[cut..]);
        let heard = node.heard(who);
        let expected = whole.get_or_insert_with(|| heard.clone());
        assert_eq!(&heard, expected, "cut at {cut}");
    }
    whole.unwrap_or_default()
}

#[test]
fn requests_run_in_order_whatever_their_form() {
    let bytes = b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$4\r\nECHO\r\n$1\r\nb\r\nECHO \"c d\"\r\n\
        *0\r\n*2\r\n$4\r\nNONE\r\n$1\r\nd\r\n*2\r\n$3\r\nDEL\r\n$1\r\na\r\n";
    let unknown = "-ERR unknown command 'NONE', with args beginning with: 'd' \r\n";
    assert_eq!(replies(bytes), format!("+OK\r\n$1\r\nb\r\n$3\r\nc d\r\n{unknown}:1\r\n"));
}

#[test]
fn an_error_in_a_later_request_does_not_come_before_its_turn() {
    let heard = replies(b"*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nPING\r\n*1\r\n!oops\r\n");
    assert_eq!(heard, "+PONG\r\n+PONG\r\n-ERR Protocol error: expected '$', got '!'\r\n");
}

#[test]
fn nothing_behind_a_quit_is_looked_at() {
    assert_eq!(replies(b"*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nQUIT\r\n*1\r\n!oops\r\n"), "+PONG\r\n+OK\r\n");
}

#[test]
fn limits_before_authentication_end_with_it() {
    let value = "v".repeat(20_000);
    let set = format!("*3\r\n$3\r\nSET\r\n$1\r\na\r\n${}\r\n{value}\r\n", value.len());
    let mut node = Node::start("requirepass secret\n");
    let who = node.connect();
    node.send(who, format!("*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n{set}{set}").as_bytes());
    assert_eq!(node.heard(who), "+OK\r\n+OK\r\n+OK\r\n");
    let who = node.connect();
    node.send(who, set.as_bytes());
    assert_eq!(node.heard(who), "-ERR Protocol error: unauthenticated bulk length\r\n");
}

#[test]
fn what_stands_behind_a_blocking_command_runs_when_that_is_over() {
    let mut node = Node::start("");
    let (who, other) = (node.connect(), node.connect());
    let blpop = "*3\r\n$5\r\nBLPOP\r\n$1\r\nl\r\n$1\r\n0\r\n";
    node.send(who, format!("{blpop}*2\r\n$3\r\nDEL\r\n$1\r\nl\r\n*2\r\n$4\r\nEC").as_bytes());
    assert_eq!(node.heard(who), "");
    assert_eq!(node.say(other, "LPUSH l a"), ":1\r\n");
    assert_eq!(node.heard(who), "*2\r\n$1\r\nl\r\n$1\r\na\r\n:0\r\n");
    node.send(who, b"HO\r\n$1\r\nl\r\n");
    assert_eq!(node.heard(who), "$1\r\nl\r\n");
}

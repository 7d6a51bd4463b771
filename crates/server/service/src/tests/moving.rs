//! Tests of `moving-from`.

use node::expiry::Expirer;

use crate::testing::{CONFIG_FILE, Node, Peer};

const CLOSED: &str = "-LOADING This server is closed until `rubellite move` has cut over to it\r\n";

/// An ordinary client, and one that imports.
fn close(node: &mut Node) -> (Peer, Peer) {
    let (client, importer) = (node.connect(), node.connect());
    assert_eq!(node.say(importer, "CONFIG SET moving-from old:1\r\nCLIENT IMPORT-SOURCE ON"), "+OK\r\n+OK\r\n");
    (client, importer)
}

#[test]
fn only_an_importing_client_reaches_the_data() {
    let mut node = Node::start("");
    let (client, importer) = close(&mut node);
    for line in ["SET k 1", "GET k", "SCAN 0", "KEYS *", "EVAL 'return 1' 0", "FLUSHALL", "RPUSH l 1", "BLPOP l 0"] {
        assert_eq!(node.say(client, line), CLOSED, "{line}");
        assert!(node.say(importer, line).starts_with(['+', '$', '*', ':']), "{line}");
    }
    assert_eq!(node.say(importer, "SET k 2"), "+OK\r\n");
    assert_eq!(node.say(client, "PING\r\nDBSIZE"), "+PONG\r\n:1\r\n");
    assert!(node.say(client, "INFO replication").contains("moving_from:old:1\r\n"));
    assert_eq!(node.say(importer, "CONFIG SET moving-from ''"), "+OK\r\n");
    assert_eq!(node.say(client, "GET k"), "$1\r\n2\r\n");
}

#[test]
fn a_transaction_that_was_queued_earlier_is_refused() {
    for line in ["SET k 1", "GET k", "EVAL \"return redis.call('SET', 'k', 1)\" 0"] {
        let mut node = Node::start("");
        let early = node.connect();
        assert_eq!(node.say(early, &format!("MULTI\r\n{line}")), "+OK\r\n+QUEUED\r\n");
        close(&mut node);
        let reply = node.say(early, "EXEC");
        assert!(reply.starts_with('-') && reply.ends_with(&CLOSED[1..]), "{line}: {reply}");
        assert_eq!(node.say(early, "DBSIZE"), ":0\r\n");
    }
}

#[test]
fn keys_expire_only_once_the_server_is_open() {
    let mut node = Node::with_threads("", 2, 1);
    let (client, importer) = close(&mut node);
    assert_eq!(node.say(importer, "SET k 1 PX 10"), "+OK\r\n");
    for (moving_from, size) in [("old:1", ":1\r\n"), ("''", ":0\r\n")] {
        assert_eq!(node.say(importer, &format!("CONFIG SET moving-from {moving_from}")), "+OK\r\n");
        node.pass(20);
        Expirer::new(node.server, 2).cycle(u64::MAX);
        assert_eq!(node.say(client, "DBSIZE"), size);
    }
}

#[test]
fn config_rewrite_keeps_a_single_server_closed() {
    let mut node = Node::start("");
    node.disk.put(CONFIG_FILE, b"");
    let (client, _) = close(&mut node);
    assert_eq!(node.say(client, "CONFIG SET move-record 'fencing 1' hz 20\r\nCONFIG REWRITE"), "+OK\r\n+OK\r\n");
    let text = String::from_utf8(node.disk.get(CONFIG_FILE).unwrap()).unwrap();
    assert!(["hz 20", "moving-from ", "move-record \"fencing 1\""].iter().all(|line| text.contains(line)), "{text}");
}

//! Tests of `node::run::effects::tracking`.

use crate::testing::{Node, Peer};

fn invalidates(names: &[&str]) -> String {
    let names: String = names.iter().map(|name| format!("${}\r\n{name}\r\n", name.len())).collect();
    format!(">2\r\n$10\r\ninvalidate\r\n*{}\r\n{names}", names.matches('$').count())
}

fn tracker(node: &mut Node, thread: usize, options: &str) -> Peer {
    let client = node.connect_to(thread, "127.0.0.1:7000");
    node.say(client, "HELLO 3");
    assert_eq!(node.say(client, &format!("CLIENT TRACKING ON {options}")), "+OK\r\n");
    client
}

#[test]
fn who_has_read_a_key_hears_once_that_it_has_changed() {
    for (threads, shards) in [(1, 1), (2, 8)] {
        let mut node = Node::with_threads("", threads, shards);
        let writer = node.connect();
        let reader = tracker(&mut node, threads - 1, "");
        node.say(reader, "GET k");
        node.say(writer, "SET k 1");
        node.say(writer, "SET k 2");
        assert_eq!(node.heard(reader), invalidates(&["k"]));
        assert_eq!(node.say(reader, "GET k"), "$1\r\n2\r\n");
        node.say(writer, "FLUSHALL");
        assert_eq!(node.heard(reader), ">2\r\n$10\r\ninvalidate\r\n_\r\n");
        node.say(writer, "SET k 3");
        assert_eq!(node.heard(reader), "", "it has not read it since");
        node.say(reader, "GET k");
        node.say(reader, "CLIENT TRACKING OFF");
        node.say(writer, "SET k 4");
        assert_eq!(node.heard(reader), "");
    }
}

#[test]
fn the_own_change_comes_behind_its_reply_and_before_the_next() {
    let mut node = Node::start("");
    let client = tracker(&mut node, 0, "");
    node.say(client, "GET k");
    node.send(client, b"SET k 1\r\nPING\r\n");
    assert_eq!(node.heard(client), format!("+OK\r\n{}+PONG\r\n", invalidates(&["k"])));
    node.say(client, "GET k");
    node.send(client, b"MULTI\r\nSET k 2\r\nPING\r\nEXEC\r\n");
    let heard = node.heard(client);
    assert!(heard.ends_with(&format!("*2\r\n+OK\r\n+PONG\r\n{}", invalidates(&["k"]))), "{heard}");
    node.say(client, "GET k");
    node.say(client, "CLIENT REPLY OFF");
    assert_eq!(node.say(client, "SET k 3"), invalidates(&["k"]), "what is no reply is sent all the same");
}

#[test]
fn prefixes_are_told_once_a_turn() {
    let mut node = Node::with_threads("", 2, 4);
    let writer = node.connect();
    let all = tracker(&mut node, 1, "BCAST");
    let some = tracker(&mut node, 1, "BCAST PREFIX a: PREFIX b:");
    node.send(writer, b"SET a:1 1\r\nSET a:2 1\r\nSET c 1\r\nSET a:1 2\r\n");
    assert_eq!(node.heard(all), invalidates(&["a:1", "a:2", "c"]));
    assert_eq!(node.heard(some), invalidates(&["a:1", "a:2"]));
    node.close(all);
    node.say(some, "RESET");
    assert_eq!(node.server.clients.tracking.prefixes(), 0);
    assert!(!node.server.engine.tells_all(), "nobody asks any more");
}

#[test]
fn no_loop_spares_only_the_own_changes() {
    let mut node = Node::start("");
    let other = node.connect();
    for mode in ["NOLOOP", "BCAST NOLOOP"] {
        let client = tracker(&mut node, 0, mode);
        node.say(client, "GET a");
        node.say(client, "GET b");
        node.say(client, "SET a 1");
        node.say(other, "SET b 1");
        assert_eq!(node.heard(client), invalidates(&["b"]), "{mode}");
        node.close(client);
    }
}

#[test]
fn another_client_hears_in_its_place() {
    let mut node = Node::start("");
    let (client, writer, listener) = (node.connect(), node.connect(), node.connect());
    node.say(listener, "SUBSCRIBE __redis__:invalidate");
    assert_eq!(node.say(client, &format!("CLIENT TRACKING ON REDIRECT {}", listener.id)), "+OK\r\n");
    assert_eq!(node.say(client, "CLIENT GETREDIR"), format!(":{}\r\n", listener.id));
    node.say(client, "GET k");
    node.say(writer, "SET k 1");
    assert_eq!(node.heard(listener), "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\nk\r\n");
    assert_eq!(node.heard(client), "");
    node.say(client, "HELLO 3");
    node.say(client, "GET k");
    node.close(listener);
    node.say(writer, "SET k 2");
    assert_eq!(node.heard(client), format!(">2\r\n$21\r\ntracking-redir-broken\r\n:{}\r\n", listener.id));
    assert!(node.say(client, "CLIENT TRACKINGINFO").contains("broken_redirect"));
}

#[test]
fn a_full_table_forgets_keys_and_says_so() {
    let mut node = Node::with_threads("tracking-table-max-keys 10", 1, 4);
    let client = tracker(&mut node, 0, "");
    for n in 0..100 {
        node.say(client, &format!("GET k{n}"));
    }
    assert_eq!(node.server.engine.tracked().keys(), 10);
    let other = node.connect();
    node.say(other, "CONFIG SET tracking-table-max-keys 3");
    assert_eq!(node.heard(client).matches("invalidate").count(), 7);
    assert!(node.say(other, "INFO stats").contains("tracking_total_keys:3\r\n"));
}

#[test]
fn who_does_not_read_is_told_that_all_is_old() {
    let mut node = Node::start("");
    let writer = node.connect();
    let client = tracker(&mut node, 0, "BCAST");
    let name = "n".repeat(1 << 20);
    for n in 0..20 {
        node.send(writer, format!("SET {name}{n} 1\r\n").as_bytes());
    }
    let unread = node.client(client).map_or(0, |client| client.out.len());
    assert!(unread < node::run::effects::tracking::MOST_UNREAD + (2 << 20), "{unread}");
    assert!(node.heard(client).ends_with(">2\r\n$10\r\ninvalidate\r\n_\r\n"));
    node.say(writer, "SET k 1");
    assert_eq!(node.heard(client), invalidates(&["k"]), "it hears again when it has read");
}

#[test]
fn who_waits_hears_its_reply_first() {
    let mut node = Node::with_threads("", 2, 4);
    let pusher = node.connect();
    let client = tracker(&mut node, 1, "");
    node.say(client, "GET l");
    node.say(client, "BLPOP l 0");
    node.say(pusher, "LPUSH l v");
    let heard = node.heard(client);
    // The push is another's change; taking the element is its own, of a key that it has not read since.
    assert!(heard.starts_with(&invalidates(&["l"])) && heard.ends_with("$1\r\nv\r\n"), "{heard}");
}

#[test]
fn a_pause_reports_the_writes_of_a_thread_whose_iteration_has_not_ended() {
    let mut node = Node::with_threads("", 2, 8);
    let (operator, writer) = (node.connect(), node.connect_to(1, "127.0.0.1:6000"));
    let reader = tracker(&mut node, 0, "BCAST");
    node.feed(writer, b"SET k 1\r\n");
    // As it does when another thread asks for the global lock.
    node.worker(1).executor.lease.release();
    node.feed(operator, b"CLIENT PAUSE 1000 WRITE\r\n");
    node.end_turn(0);
    node.read_mailbox(0);
    node.feed(reader, b"PING\r\n");
    node.end_turn(0);
    node.end_turn(1);
    node.settle();
    assert_eq!(node.heard(reader), invalidates(&["k"]) + "+PONG\r\n");
}

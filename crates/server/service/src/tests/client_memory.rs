//! Tests of `node::clients::memory`.

use crate::testing::Node;

fn clients(node: &mut Node, who: crate::testing::Peer) -> usize {
    node.say(who, "CLIENT LIST").matches("id=").count()
}

#[test]
fn the_largest_clients_are_closed_until_the_others_fit() {
    let mut node = Node::with_threads("maxmemory-clients 1mb", 2, 4);
    let control = node.connect();
    let (large, small) = (node.connect_to(1, "127.0.0.1:1"), node.connect_to(1, "127.0.0.1:2"));
    node.send(small, format!("*1\r\n$900000\r\n{}", "v".repeat(300_000)).as_bytes());
    assert_eq!(clients(&mut node, control), 3);
    node.send(large, format!("*1\r\n$900000\r\n{}", "v".repeat(800_000)).as_bytes());
    assert!(node.is_closing(large) && !node.is_closing(small));
    assert!(node.say(control, "INFO stats").contains("evicted_clients:1\r\n"));
    node.say(control, "CLIENT NO-EVICT ON");
    assert_eq!(node.say(control, "CONFIG SET maxmemory-clients 200kb"), "+OK\r\n");
    assert!(node.is_closing(small), "a lower limit holds at once");
    assert!(!node.is_closing(control));
}

#[test]
fn idle_clients_lose_their_buffers_and_need_no_timer_then() {
    let mut node = Node::start("");
    let peers: Vec<_> = (0..20).map(|_| node.connect()).collect();
    let echo = format!("ECHO {}", "v".repeat(1000));
    let has_buffer = |node: &mut Node, who| node.client(who).is_some_and(|client| client.out.bytes.has_room(1));
    peers.iter().for_each(|who| drop(node.say(*who, &echo)));
    for _ in 0..5 {
        node.say(peers[0], &echo);
        node.run_timers(1000);
    }
    assert!(has_buffer(&mut node, peers[0]) && !peers[1..].iter().any(|who| has_buffer(&mut node, *who)));
    node.run_timers(5000);
    assert!(!has_buffer(&mut node, peers[0]) && node.next_timer(0).is_none());
}

#[test]
fn whatever_a_client_is_registered_with_counts() {
    let mut node = Node::start("");
    let client = node.connect();
    let takes = |node: &mut Node| {
        let line = node.say(client, "CLIENT INFO");
        let at = line.find(" tot-mem=").expect("a field") + 9;
        line[at..].split(' ').next().and_then(|n| n.parse::<u64>().ok()).expect("a number")
    };
    node.say(client, "HELLO 3");
    let before = takes(&mut node);
    for (begin, end) in [
        ("SUBSCRIBE a-long-name b", "UNSUBSCRIBE"),
        ("WATCH a-long-name b", "UNWATCH"),
        ("CLIENT TRACKING ON BCAST PREFIX a PREFIX b", "CLIENT TRACKING OFF"),
    ] {
        node.say(client, begin);
        assert!(takes(&mut node) > before, "{begin}");
        node.say(client, end);
        assert_eq!(takes(&mut node), before, "{end}");
    }
}

//! One client's request, or one node's failure, does not affect the others.

use super::rig::Rig;

#[test]
fn a_read_that_ends_its_link_is_repeated_privately_and_not_for_long() {
    let mut rig = Rig::cluster(&[]);
    let (client, other) = (rig.client(), rig.client());
    rig.send(client, &["GET b"]);
    let first = rig.expect(1, &["GET b"]);
    rig.close(first);
    for _ in 0..2 {
        let private = rig.expect(1, &["GET b"]);
        rig.send(other, &["INCR b"]);
        let shared = rig.expect(1, &["INCR b"]);
        rig.close(private);
        rig.answer(shared, ":1");
    }
    assert_eq!(rig.replies(other), ":1|:1");
    assert!(rig.replies(client).contains("client-output-buffer-limit"));
}

#[test]
fn reads_pass_a_paused_write_unless_they_follow_their_own() {
    let mut rig = Rig::cluster(&[]);
    let (writer, reader) = (rig.client(), rig.client());
    rig.send(writer, &["SET b 1", "GET b"]);
    rig.send(reader, &["GET {b}2"]);
    let stalled = rig.expect(1, &["SET b 1", "GET b", "GET {b}2"]);
    rig.pass(750);
    rig.send(writer, &["DEL b"]);
    rig.serve(1, &["GET {b}2"], "+early");
    rig.answer(stalled, "+OK|$1|1|+late");
    assert_eq!((rig.replies(reader), rig.replies(writer)), ("+early".into(), "+OK|$1|1".into()));
    assert_ne!(rig.expect(1, &["DEL b"]), stalled);
}

#[test]
fn a_slow_server_gets_no_read_twice() {
    let mut rig = Rig::cluster(&[]);
    let (one, other) = (rig.client(), rig.client());
    rig.send(one, &["GET b"]);
    rig.send(other, &["GET b"]);
    rig.slow.push(1);
    rig.pass(2000);
    rig.serve(1, &["GET b", "GET b", "PING", "CLUSTER MYID"], "+1|+2");
    assert_eq!(rig.replies(other), "+2");
}

#[test]
fn a_dead_first_shard_gets_no_requests_and_stops_no_others() {
    let mut rig = Rig::cluster(&[("failover-wait", "2")]);
    let client = rig.client();
    rig.fail(1);
    assert_eq!(rig.shared.topology().unready(), None);
    rig.send(client, &["SET b 1"]);
    rig.pass(2200);
    assert_eq!(rig.replies(client), "-TRYAGAIN The request was not executed: host:1 is down");
    rig.send(client, &["PUBLISH n x", "SUBSCRIBE n"]);
    rig.serve(2, &["PUBLISH n x"], ":0");
    rig.expect(2, &["subscribe n"]);
    rig.expect(1, &[]);
}

#[test]
fn another_node_at_a_primary_s_address_gets_no_request() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.slow.push(2);
    rig.send(client, &["SET c 1"]);
    rig.serve(2, &["PING", "CLUSTER MYID"], "+PONG|$5|other");
    rig.expect(2, &[]);
}

#[test]
fn a_link_is_replaced_when_its_host_name_moves() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["SET b 1"]);
    let old = rig.expect(1, &["SET b 1"]);
    rig.answer(old, "+OK");
    rig.change_topology(|topology| topology.nodes[0].endpoint.0 ^= 1);
    rig.send(client, &["GET b"]);
    assert_ne!(rig.expect(1, &["GET b"]), old);
}

#[test]
fn blocked_clients_share_a_waiter_and_an_element_wakes_one() {
    const WAIT: &str = "BLMOVE b b LEFT LEFT 5";
    let mut rig = Rig::cluster(&[("cross-slot", "split")]);
    let clients = [(); 2].map(|()| rig.client());
    clients.into_iter().for_each(|client| rig.send(client, &["BLPOP b c 0"]));
    rig.serve(1, &["LPOP b"; 2], "$-1|$-1");
    rig.serve(2, &["LPOP c"; 2], "$-1|$-1");
    for client in clients {
        rig.serve(1, &[WAIT], "$1|x");
        rig.serve(1, &["LPOP b"], "$1|x");
        assert_eq!(rig.replies(client), "*2|$1|b|$1|x");
    }
    rig.expect(1, &[]);
}

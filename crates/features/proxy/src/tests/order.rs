//! Replies leave in request order, and a client's requests for one key run in order.

use super::rig::Rig;

#[test]
fn replies_of_several_nodes_leave_in_request_order() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["GET a", "ECHO x", "MGET c b"]);
    rig.serve(1, &["MGET b"], "*1|$1|B");
    rig.serve(2, &["MGET c"], "*1|$1|C");
    assert_eq!(rig.replies(client), "");
    rig.serve(3, &["GET a"], "$1|A");
    assert_eq!(rig.replies(client), "$1|A|$1|x|*2|$1|C|$1|B");
}

#[test]
fn an_early_reply_does_not_wait_long_for_the_rest_of_its_pipeline() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["GET a", "GET b"]);
    rig.serve(3, &["GET a"], "$1|A");
    assert_eq!(rig.replies(client), "$1|A");
}

#[test]
fn a_new_topology_does_not_let_a_request_overtake_one_in_flight() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["RPUSH b 1"]);
    rig.set_primaries([4, 2, 3]);
    rig.send(client, &["RPUSH b 2"]);
    rig.expect(4, &[]);
    rig.serve(1, &["RPUSH b 1"], "-MOVED 3300 host:4");
    rig.serve(4, &["RPUSH b 1"], ":1");
    rig.serve(4, &["RPUSH b 2"], ":2");
    assert_eq!(rig.replies(client), ":1|:2");
}

#[test]
fn redirected_requests_for_one_slot_are_retried_one_by_one() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["INCR b", "INCR b"]);
    rig.serve(1, &["INCR b", "INCR b"], "-ASK 3300 host:4|-ASK 3300 host:4");
    rig.send(client, &["GET b"]);
    rig.serve(4, &["ASKING", "INCR b"], "+OK|:1");
    rig.expect(1, &[]);
    rig.serve(4, &["ASKING", "INCR b"], "+OK|:2");
    // ASK has not changed the owner.
    rig.expect(1, &["GET b"]);
    assert_eq!(rig.replies(client), ":1|:2");
}

#[test]
fn a_refused_write_fails_if_a_later_write_to_its_key_has_run() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["SET b 1", "SET {b}x 1", "SET b 2"]);
    rig.serve(
        1,
        &["SET b 1", "SET {b}x 1", "SET b 2"],
        "-CLUSTERDOWN The cluster is down|-CLUSTERDOWN The cluster is down|+OK",
    );
    rig.serve(1, &["SET {b}x 1"], "+OK");
    assert_eq!(rig.replies(client), "-CLUSTERDOWN The cluster is down|+OK|+OK");
}

#[test]
fn a_read_that_overtook_a_refused_write_is_repeated() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["SET b new", "GET b"]);
    rig.serve(1, &["SET b new", "GET b"], "-READONLY You can't write against a read only replica.|$3|old");
    rig.serve(1, &["SET b new"], "+OK");
    rig.serve(1, &["GET b"], "$3|new");
    assert_eq!(rig.replies(client), "+OK|$3|new");
}

#[test]
fn a_write_waits_for_a_multi_key_request_that_a_migration_may_refuse() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["MGET {b}1 {b}2", "SET {b}1 x"]);
    rig.serve(1, &["MGET {b}1 {b}2"], "-TRYAGAIN Multiple keys request during rehashing of slot");
    rig.serve(1, &["MGET {b}1 {b}2"], "*2|$-1|$-1");
    rig.expect(1, &["SET {b}1 x"]);
}

#[test]
fn publish_waits_for_earlier_writes_on_other_nodes() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["SET a 1", "PUBLISH done 1", "PUBLISH done 2"]);
    rig.expect(1, &[]);
    rig.serve(3, &["SET a 1"], "+OK");
    rig.expect(1, &["PUBLISH done 1", "PUBLISH done 2"]);
}

#[test]
fn wait_uses_the_link_of_the_writes_and_takes_it_out_of_the_pool() {
    let mut rig = Rig::cluster(&[]);
    let (writer, other) = (rig.client(), rig.client());
    rig.send(writer, &["SET b 1", "WAIT 1 0"]);
    let link = rig.expect(1, &["SET b 1"]);
    rig.answer(link, "+OK");
    assert_eq!(rig.expect(1, &["WAIT 1 25"]), link);
    rig.send(other, &["GET b"]);
    assert_ne!(rig.expect(1, &["GET b"]), link);
    rig.answer(link, ":0");
    rig.serve(1, &["WAIT 1 25"], ":1");
    assert_eq!(rig.replies(writer), "+OK|:1");
}

#[test]
fn wait_fails_for_writes_whose_link_is_lost() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["SET b 1"]);
    let link = rig.expect(1, &["SET b 1"]);
    rig.answer(link, "+OK");
    rig.close(link);
    rig.send(client, &["WAIT 1 0"]);
    assert!(rig.replies(client).starts_with("+OK|-ERR The proxy cannot confirm"));
}

#[test]
fn an_invalidation_does_not_overtake_the_reply_that_it_invalidates() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["HELLO 3", "CLIENT TRACKING ON", "GET a", "GET b"]);
    for server in 1..=3 {
        rig.serve(server, &["CLIENT TRACKING ON"], "+OK");
    }
    rig.serve(1, &["GET b"], "$1|B|>2|$10|invalidate|*1|$1|b");
    rig.serve(3, &["GET a"], "$1|A");
    assert_eq!(rig.replies(client), "%0|+OK|$1|A|$1|B|>2|$10|invalidate|*1|$1|b");
}

#[test]
fn a_message_waits_for_an_earlier_subscription_but_not_for_a_later_one() {
    let mut rig = Rig::cluster(&[]);
    let [early, late, publisher, writer] = [(); 4].map(|()| rig.client());
    rig.send(early, &["SUBSCRIBE n"]);
    let link = rig.expect(1, &["subscribe n"]);
    rig.send(publisher, &["PUBLISH n x", "PUBLISH n y"]);
    rig.send(writer, &["SET a 1"]);
    rig.expect(3, &["SET a 1"]);
    rig.pass(10);
    rig.send(late, &["SUBSCRIBE n"]);
    rig.expect(1, &["subscribe n"]);
    rig.answer(link, "*3|$9|subscribe|$1|n|:1");
    rig.pass(1);
    rig.expect(1, &["PUBLISH n x", "PUBLISH n y"]);
}

#[test]
fn a_write_waits_briefly_for_a_subscription_to_notifications() {
    let mut rig = Rig::cluster(&[]);
    let [listener, writer, reader] = [(); 3].map(|()| rig.client());
    rig.send(listener, &["PSUBSCRIBE __keyspace@0__:*"]);
    rig.requests(3);
    rig.send(writer, &["SET a 1"]);
    rig.send(reader, &["GET a"]);
    rig.pass(99);
    rig.expect(3, &["GET a"]);
    rig.pass(1);
    rig.expect(3, &["SET a 1"]);
    // The first subscription is overdue now.
    let another = rig.client();
    rig.send(another, &["SUBSCRIBE n"]);
    rig.send(reader, &["EVAL return 1 a"]);
    assert!(rig.requests(3).contains(&"EVAL return 1 a".to_owned()));
}

#[test]
fn the_server_sees_that_a_blocked_client_has_left_before_a_later_job_is_sent() {
    let mut rig = Rig::cluster(&[]);
    let [worker, producer] = [(); 2].map(|()| rig.client());
    rig.send(worker, &["BLPOP b 0"]);
    let link = rig.expect(1, &["BLPOP b 0"]);
    rig.send(producer, &["LLEN b"]);
    let shared = rig.expect(1, &["LLEN b"]);
    rig.worker.input_ended(worker);
    rig.feed(producer, b"RPUSH b job\r\n");
    rig.worker.end_of_turn(&mut |_, _| unreachable!("both links exist"));
    let mut written = Vec::new();
    rig.worker.take_touched(&mut written);
    assert_eq!(written[..2], [link, shared]);
    assert_eq!(rig.worker.verdict(link), crate::Verdict::EndOutput);
}

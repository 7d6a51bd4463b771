//! Tests of `node::run::admission::limits`.

use crate::testing::Node;

#[test]
fn one_address_and_one_user_take_no_more_than_their_share() {
    let mut node = Node::start("maxclients-per-address 2\nmaxclients-per-user 1\nprotected-mode no");
    let from = |node: &mut Node, address| {
        let client = node.connect_to(0, address);
        (client, node.heard(client))
    };
    let (one, _) = from(&mut node, "10.0.0.1:1");
    from(&mut node, "10.0.0.1:2");
    let refused = "-ERR max number of clients from this address reached\r\n";
    assert_eq!(from(&mut node, "10.0.0.1:3").1, refused);
    let (other, heard) = from(&mut node, "10.0.0.2:1");
    assert_eq!(heard, "");
    for _ in 0..3 {
        let local = node.connect();
        assert_eq!(node.say(local, "PING"), "+PONG\r\n");
    }
    node.say(other, "ACL SETUSER app on nopass +@all");
    assert_eq!(node.say(other, "AUTH app x"), "+OK\r\n");
    assert_eq!(node.say(other, "AUTH app x"), "+OK\r\n", "it is that user already");
    assert_eq!(node.say(one, "AUTH app x"), "-ERR max number of clients of this user reached\r\n");
    node.say(other, "RESET");
    assert_eq!(node.say(one, "HELLO 2 AUTH app x").chars().next(), Some('*'));
}

#[test]
fn a_reply_beyond_the_limit_is_not_built_to_its_end() {
    let draws = ["SRANDMEMBER s -3000000", "ZRANDMEMBER z -3000000", "HRANDFIELD h -3000000"];
    let transaction = format!("MULTI\r\n{}EXEC", "GET big\r\n".repeat(100));
    let one = "MULTI\r\nGET huge\r\nEXEC";
    for request in draws.into_iter().chain([&*transaction, one]) {
        let mut node = Node::start("client-output-buffer-limit normal 100kb 0 0");
        let client = node.connect();
        for line in [
            "SADD s m",
            "ZADD z 1 m",
            "HSET h f v",
            &format!("SET big {}", "v".repeat(50_000)),
            &format!("SET huge {}", "v".repeat(150_000)),
        ] {
            node.say(client, line);
        }
        node.feed(client, format!("{request}\r\n").as_bytes());
        assert!(node.is_closing(client));
        assert!(node.client(client).is_some_and(|client| client.out.len() < 200_000), "{request}");
    }
}

#[test]
fn a_pipeline_of_large_replies_goes_on_as_they_are_read() {
    let mut node = Node::start("");
    let client = node.connect();
    let value = "v".repeat(100_000);
    node.say(client, &format!("SET big {value}"));
    node.send(client, "GET big\r\n".repeat(30).as_bytes());
    let waiting = node.client(client).map_or(0, |client| client.out.len());
    assert!(
        (node::run::admission::limits::ENOUGH_SHARED..node::run::admission::limits::ENOUGH_SHARED + 100_020)
            .contains(&waiting),
        "{waiting}"
    );
    assert_eq!(node.heard(client).len(), 30 * (value.len() + 11));

    // What was changed in place belongs to its key alone, and is copied for each reply.
    node.say(client, "SETRANGE big 0 v");
    let all = format!("${}\r\n{value}\r\n", value.len()).repeat(30);
    let waits = |node: &mut Node| node.client(client).map(|client| client.out.len()).expect("it is there");
    node.send(client, "GET big\r\n".repeat(30).as_bytes());
    assert!(waits(&mut node) < node::run::admission::limits::ENOUGH_OUTPUT + all.len() / 30);
    assert!(node.client(client).is_some_and(|client| !client.waits_long()), "what it sends stays in its socket");
    assert!(node.heard(client) == all);

    // Who reads nothing may be one who sends everything first: it is not waited for.
    node.send(client, "GET big\r\n".repeat(30).as_bytes());
    node.pass(node::run::admission::limits::PATIENCE_MS);
    assert_eq!(waits(&mut node), all.len());
    assert!(node.heard(client) == all);
}

#[test]
fn a_soft_limit_counts_whole_seconds() {
    let mut node = Node::start("client-output-buffer-limit normal 0 100kb 3");
    let who = node.connect();
    let control = node.server.control.load();
    let client = node.client(who).expect("it is connected");
    let mut exceeds =
        |used, now| node::run::admission::limits::exceeds(&control, client, used, keyspace::UnixMillis(now));
    assert!(!exceeds(200_000, 10_100) && !exceeds(200_000, 13_999));
    assert!(exceeds(200_000, 14_000));
    assert!(!exceeds(0, 14_000) && !exceeds(200_000, 15_000), "who has read begins anew");
}

#[test]
fn info_reports_the_error_that_a_write_gets() {
    let mut node = Node::start("");
    let client = node.connect();
    for (change, code) in
        [("PING", "none"), ("CONFIG SET min-replicas-to-write 1", "NOREPLICAS"), ("REPLICAOF 127.0.0.1 1", "READONLY")]
    {
        node.say(client, change);
        assert!(node.say(client, "INFO replication").contains(&format!("serving_write_error:{code}\r\n")), "{code}");
    }
}

#[test]
fn a_refused_exec_is_counted_under_the_code_of_its_reply() {
    let mut node = Node::start("");
    let client = node.connect();
    assert_eq!(node.say(client, "ACL SETUSER default -exec"), "+OK\r\n");
    assert!(node.say(client, "EXEC").starts_with("-EXECABORT"));
    let errors = node.say(client, "INFO errorstats");
    assert!(errors.contains("errorstat_EXECABORT:count=1") && !errors.contains("errorstat_NOPERM"), "{errors}");
}

//! Tests of `node::cluster::route`.

use crate::testing::Node;

const OTHER: &str = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";

/// A primary two seconds after its restart. Another primary owns slot 0 and never answers; `others` are more lines of
/// its `nodes.conf`.
fn restarted(others: &str) -> Node<'static> {
    let mut node = Node::start("cluster-enabled yes\ncluster-node-timeout 500\ncluster-allow-reads-when-down yes");
    node.restart_in_cluster(others);
    node
}

#[test]
fn a_restarted_primary_serves_nothing_before_it_has_heard_its_replica() {
    let mut node =
        restarted(&format!("{} 10.0.0.3:7000@17000 slave {} 0 0 1 connected\n", "c".repeat(40), "a".repeat(40)));
    let client = node.connect();
    let commands = ["SET k 1", "GET k", "FLUSHALL", "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER SETSLOT 1 STABLE"];
    for command in commands {
        assert!(node.say(client, command).starts_with("-CLUSTERDOWN "), "{command}");
    }
    assert!(node.say(client, "PSYNC ? -1").starts_with("-LOADING "));
    assert!(node.say(client, "CLUSTER BUMPEPOCH").starts_with("+BUMPED "));
    for command in commands {
        assert!(!node.say(client, command).starts_with('-'), "{command}");
    }
}

/// The control thread does not run in between, as after SIGCONT.
#[test]
fn a_primary_acknowledges_no_write_after_its_lease() {
    let mut node = restarted("");
    let client = node.connect();
    assert_eq!(node.say(client, "SET k 1"), "+OK\r\n");
    node.pass_idle(501);
    for write in ["SET k 2", r#"EVAL "return redis.call('SET', KEYS[1], 2)" 1 k"#] {
        assert!(node.say(client, write).starts_with('-'), "{write}");
    }
    assert_eq!(node.say(client, "GET k"), "$1\r\n1\r\n");
}

#[test]
fn a_script_whose_lease_ends_before_its_first_write_gets_clusterdown() {
    let mut node = restarted("");
    let client = node.connect();
    node.looks_take(5);
    let script = "for i = 1, 300 do redis.call('EXISTS', KEYS[1]) end return redis.call('INCR', KEYS[1])";
    let reply = node.say(client, &format!(r#"EVAL "{script}" 1 k"#));
    assert!(reply.starts_with("-CLUSTERDOWN ") && reply.contains("script"), "{reply}");
}

#[test]
fn a_script_that_has_written_is_not_cut_off_by_the_end_of_the_lease() {
    let mut node = restarted("");
    let client = node.connect();
    node.looks_take(5);
    node.say(client, r#"EVAL "for i = 1, 300 do redis.call('INCR', KEYS[1]) end" 1 k"#);
    node.looks_take(0);
    node.pass_idle(501);
    assert_eq!(node.say(client, "GET k"), "$3\r\n300\r\n");
}

#[test]
fn blocked_clients_are_sent_to_the_port_of_their_protocol() {
    let commands = ["BLPOP k 0", "BLMOVE k {k}2 LEFT LEFT 0", "BZMPOP 0 1 k MIN", "XREAD BLOCK 0 STREAMS k $"];
    for (command, (tls, port)) in commands.into_iter().flat_map(|c| [(c, (true, 7443)), (c, (false, 7000))]) {
        let mut node = restarted("");
        let [admin, blocked] = [node.connect(), node.connect()];
        node.client(blocked).expect("it is connected").info.set(session::Flag::Tls, tls);
        assert_eq!(node.say(blocked, command), "");
        assert_eq!(node.say(admin, &format!("CLUSTER SETSLOT 7629 NODE {OTHER}")), "+OK\r\n");
        assert_eq!(node.heard(blocked), format!("-MOVED 7629 10.0.0.2:{port}\r\n"), "{command}");
    }
}

#[test]
fn readers_of_a_stream_that_leaves_a_migrating_slot_follow_it() {
    for command in ["XREADGROUP GROUP g c BLOCK 0 STREAMS k >", "XREAD BLOCK 0 STREAMS k $"] {
        let mut node = restarted("");
        let [admin, blocked] = [node.connect(), node.connect()];
        node.say(admin, "XGROUP CREATE k g $ MKSTREAM");
        assert_eq!(node.say(blocked, command), "");
        assert_eq!(node.say(admin, &format!("CLUSTER SETSLOT 7629 MIGRATING {OTHER}")), "+OK\r\n");
        assert_eq!(node.say(admin, "DEL k"), ":1\r\n");
        assert_eq!(node.heard(blocked), "-ASK 7629 10.0.0.2:7000\r\n", "{command}");
    }
}

/// A minority of the primaries answers reads, if it is told to; it takes no writes, one by one or in a transaction.
#[test]
fn a_cluster_that_is_down_takes_no_writes_in_a_transaction() {
    let mut node = Node::start("cluster-enabled yes\ncluster-allow-reads-when-down yes");
    let [one, other] = [node.connect(), node.connect()];
    assert_eq!(node.say(other, "CLUSTER ADDSLOTSRANGE 0 16383"), "+OK\r\n");
    // By now it has been up for long enough.
    node.pass(60_000);
    node.say(other, "CLUSTER BUMPEPOCH");
    assert_eq!(node.say(one, "SET k 1"), "+OK\r\n");
    for (command, answer) in [("SET k 2", "-CLUSTERDOWN"), ("GET k", "*1\r\n$1\r\n1\r\n")] {
        assert_eq!(node.say(one, "MULTI"), "+OK\r\n");
        assert_eq!(node.say(one, command), "+QUEUED\r\n");
        assert_eq!(node.say(other, "CLUSTER DELSLOTS 0"), "+OK\r\n");
        let told = node.say(one, "EXEC");
        assert!(told.starts_with(answer), "{command}: {told}");
        assert_eq!(node.say(other, "CLUSTER ADDSLOTS 0"), "+OK\r\n");
    }
}

#[test]
fn the_conditions_of_exec_are_routed() {
    let mut node = restarted("");
    let client = node.connect();
    assert_eq!(node.say(client, &format!("SET k 1\r\nCLUSTER SETSLOT 7629 MIGRATING {OTHER}")), "+OK\r\n+OK\r\n");
    for (command, conditions, reply) in [
        ("GET k", "IFEQ k 1", "*1"),
        ("GET k", "NX other", "-CROSSSLOT"),
        ("PING", "XX k NX other", "-CROSSSLOT"),
        ("PING", "NX \"\"", "-MOVED 0"),
        ("PING", "NX {k}gone", "-ASK 7629"),
        ("GET k", "NX {k}gone", "-TRYAGAIN"),
    ] {
        let heard = node.say(client, &format!("MULTI\r\n{command}\r\nEXEC {conditions}"));
        assert!(heard.starts_with(&format!("+OK\r\n+QUEUED\r\n{reply}")), "{conditions}: {heard}");
    }
    assert_eq!(node.say(client, "EXEC XX k NX other"), "-ERR EXEC without MULTI\r\n");
    let heard = node.say(client, "MULTI\r\nGET\r\nEXEC XX k NX other");
    assert!(heard.ends_with("-EXECABORT Transaction discarded because of previous errors.\r\n"), "{heard}");
}

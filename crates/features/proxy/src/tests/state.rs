//! A connection's state survives a change of servers, or the client is told.

use super::rig::Rig;

const CALL: &str = "EVALSHA 11f6ad8ec52a2984abaafd7c3b516503785c2072 1 b";

#[test]
fn a_script_is_loaded_once_before_a_transaction_on_a_new_primary() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["EVAL x 1 b"]);
    rig.serve(1, &["EVAL x 1 b"], ":1");
    rig.set_primaries([4, 2, 3]);
    let transaction = ["MULTI", CALL, "EXEC"];
    rig.send(client, &transaction);
    rig.serve(4, &["SCRIPT LOAD x", "MULTI", "EXEC"], "+sha|+OK|*0");
    rig.serve(4, &transaction, "+OK|+QUEUED|*1|:2");
    assert_eq!((rig.replies(client), rig.is_open(client)), (":1|+OK|+QUEUED|*1|:2".into(), true));
    rig.send(client, &transaction);
    rig.serve(4, &transaction, "+OK|+QUEUED|*1|-NOSCRIPT No matching script.");
    assert!(!rig.is_open(client));
}

#[test]
fn a_transaction_may_select_only_the_current_database() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    let transaction = ["MULTI", "INCR b", "SELECT 0", "EXEC"];
    rig.send(client, &transaction);
    rig.serve(1, &["MULTI", "EXEC"], "+OK|*0");
    rig.serve(1, &transaction, "+OK|+QUEUED|+QUEUED|*2|:1|+OK");
    assert_eq!(rig.replies(client), "+OK|+QUEUED|+QUEUED|*2|:1|+OK");
    rig.send(client, &["MULTI", "SELECT 1", "INCR b", "EXEC"]);
    rig.expect(1, &[]);
    assert!(rig.replies(client).contains("-EXECABORT"));
}

#[test]
fn the_conditions_of_exec_are_passed_on_and_routed() {
    let mut rig = Rig::cluster(&[("cross-slot", "split")]);
    let client = rig.client();
    let transaction = ["MULTI", "ECHO x", "EXEC IFEQ b 1 NX {b}2"];
    rig.send(client, &transaction);
    rig.serve(1, &["MULTI", "EXEC"], "+OK|*0");
    rig.serve(1, &transaction, "+OK|+QUEUED|*-1");
    assert_eq!(rig.replies(client), "+OK|+QUEUED|*-1");
    for [command, exec] in [["INCR b", "EXEC NX a"], ["ECHO x", "EXEC NX a XX b"], ["DEL a b", "EXEC NX b"]] {
        rig.send(client, &["MULTI", command, exec, "DISCARD"]);
        (1..=3).for_each(|server| assert!(rig.requests(server).is_empty()));
        let replies = rig.replies(client);
        assert!(replies.contains("-CROSSSLOT") && replies.ends_with("DISCARD without MULTI"), "{replies}");
    }
}

#[test]
fn a_transaction_waits_until_its_script_is_loaded() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["EVAL x 1 a"]);
    rig.serve(3, &["EVAL x 1 a"], ":1");
    let (transaction, load) = (["MULTI", CALL, "EXEC"], ["SCRIPT LOAD x", "MULTI", "EXEC"]);
    rig.send(client, &transaction);
    rig.serve(1, &load, "-LOADING Redis is loading the dataset in memory|+OK|*0");
    rig.serve(1, &load, "+sha|+OK|*0");
    rig.serve(1, &transaction, "+OK|+QUEUED|*1|:2");
    assert_eq!(rig.replies(client), ":1|+OK|+QUEUED|*1|:2");
}

#[test]
fn a_scan_starts_again_on_another_server_whichever_connection_continues_it() {
    for (server, restarts) in [(4, 0), (1, 1)] {
        let mut rig = Rig::cluster(&[]);
        let (client, other) = (rig.client(), rig.client());
        rig.send(client, &["SSCAN b 0"]);
        rig.serve(1, &["SSCAN b 0"], "*2|$1|7|*0");
        rig.set_primaries([server, 2, 3]);
        rig.change_topology(|topology| topology.nodes[0].instance.0 ^= restarts);
        rig.send(other, &["SSCAN b 7 COUNT 5"]);
        rig.serve(server, &["SSCAN b 7 COUNT 5"], "*2|$1|0|*0");
        rig.serve(server, &["SSCAN b 0 COUNT 5"], "*2|$1|7|*0");
        rig.send(other, &["SSCAN b 7"]);
        rig.serve(server, &["SSCAN b 7"], "*2|$1|0|*0");
        assert_eq!(rig.replies(other), "*2|$1|7|*0|*2|$1|0|*0");
    }
}

#[test]
fn a_stream_reader_keeps_its_position_or_fails() {
    for (last, id) in [("*1|*2|$3|5-1|*0", "5-1"), ("*0", "0-0"), ("-NOPERM no", "$")] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.send(client, &["XREAD BLOCK 0 STREAMS {b}1 b 3 $"]);
        rig.serve(1, &["XREVRANGE b + - COUNT 1"], last);
        let read = format!("XREAD BLOCK 0 STREAMS {{b}}1 b 3 {id}");
        rig.serve(1, &[&read], "-MOVED 3300 host:4");
        if id == "$" {
            assert!(rig.replies(client).contains("position of $"));
        } else {
            rig.expect(4, &[&read]);
        }
    }
}

#[test]
fn wait_covers_the_writes_of_a_lost_link_unless_the_server_has_restarted() {
    for restarts in [0, 1] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.send(client, &["SET b 1"]);
        let link = rig.expect(1, &["SET b 1"]);
        rig.answer(link, "+OK");
        rig.close(link);
        rig.change_topology(|topology| topology.nodes[0].instance.0 ^= restarts);
        rig.send(client, &["SET b 2", "WAIT 1 0"]);
        rig.serve(1, &["SET b 2"], "+OK");
        assert_eq!(
            (rig.requests(1).is_empty(), rig.replies(client).contains("cannot confirm")),
            (restarts == 1, restarts == 1)
        );
    }
}

#[test]
fn a_client_s_ping_keeps_the_link_of_its_writes_alive() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["SET b 1"]);
    rig.serve(1, &["SET b 1"], "+OK");
    rig.slow.push(1);
    rig.pass(1000);
    rig.expect(1, &[]);
    rig.send(client, &["PING"]);
    rig.pass(250);
    rig.expect(1, &["PING"]);
}

#[test]
fn a_subscriber_keeps_its_link_when_it_logs_in_again() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["HELLO 3", "SUBSCRIBE n", "AUTH app two"]);
    let link = rig.expect(1, &["subscribe n"]);
    rig.answer(link, ">3|$9|subscribe|$1|n|:1");
    rig.serve(1, &["AUTH app two"], "+OK");
    assert_eq!(rig.expect(1, &["AUTH app two"]), link);
    rig.answer(link, "+OK|>3|$7|message|$1|n|$1|x");
    let replies = rig.replies(client);
    assert!(rig.is_open(link) && replies.contains("message") && replies.contains("+OK"), "{replies}");
}

#[test]
fn a_subscriber_whose_link_is_lost_is_disconnected() {
    for (command, confirmation) in
        [("subscribe", "*3|$9|subscribe|$1|b|:1"), ("ssubscribe", "*3|$10|ssubscribe|$1|b|:1")]
    {
        let mut rig = Rig::cluster(&[]);
        let (client, request) = (rig.client(), format!("{command} b"));
        rig.send(client, &[&request]);
        let link = rig.expect(1, &[&request]);
        rig.answer(link, confirmation);
        rig.close(link);
        if command == "subscribe" {
            rig.pass(200);
            rig.serve(1, &[&request], confirmation);
        }
        assert_eq!((rig.replies(client), rig.is_open(client)), (confirmation.to_owned(), false));
    }
}

#[test]
fn outdated_credentials_disconnect_the_clients_that_need_a_new_link() {
    let mut rig = Rig::cluster(&[]);
    let (worker, idle) = (rig.client(), rig.client());
    rig.send(worker, &["AUTH app one"]);
    rig.send(idle, &["AUTH app one", "GET b"]);
    let shared = rig.expect(1, &["GET b"]);
    rig.answer(shared, "$-1");
    rig.pass(70_000);
    rig.slow.push(1);
    rig.send(worker, &["BLPOP b 0"]);
    rig.serve(1, &["AUTH app one", "CLUSTER MYID", "CLIENT ID"], "-WRONGPASS invalid");
    assert!(!rig.is_open(worker) && rig.is_open(idle));
    // As after `ACL DELUSER`.
    rig.close(shared);
    rig.pass(1000);
    rig.serve(1, &["AUTH app one", "CLUSTER MYID"], "-WRONGPASS invalid");
    assert!(!rig.is_open(idle));
}

#[test]
fn a_key_that_a_migration_s_target_cannot_track_is_invalidated_at_once() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["HELLO 3", "CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "GET b"]);
    (1..=3).for_each(|server| rig.serve(server, &["CLIENT TRACKING ON OPTIN"], "+OK"));
    rig.serve(1, &["CLIENT CACHING YES", "GET b"], "+OK|-ASK 3300 host:2");
    rig.serve(2, &["CLIENT CACHING YES", "ASKING", "GET b"], "+OK|+OK|$1|B");
    assert!(rig.replies(client).ends_with("$1|B|>2|$10|invalidate|*1|$1|b"));
}

#[test]
fn every_scan_that_is_at_the_same_cursor_starts_again() {
    let mut rig = Rig::cluster(&[]);
    for client in [rig.client(), rig.client()] {
        rig.send(client, &["SSCAN b 0"]);
        rig.serve(1, &["SSCAN b 0"], "*2|$1|7|*0");
    }
    rig.set_primaries([4, 2, 3]);
    for client in [rig.client(), rig.client()] {
        rig.send(client, &["SSCAN b 7"]);
        rig.serve(4, &["SSCAN b 7"], "*2|$1|0|*0");
        rig.serve(4, &["SSCAN b 0"], "*2|$1|9|*0");
        assert_eq!(rig.replies(client), "*2|$1|9|*0");
    }
}

#[test]
fn no_cursor_is_issued_at_which_a_scan_of_another_server_is_waiting() {
    let mut rig = Rig::cluster(&[]);
    let [slow, other, pooled] = [(); 3].map(|()| rig.client());
    rig.send(slow, &["SSCAN b 0"]);
    rig.serve(1, &["SSCAN b 0"], "*2|$1|7|*0");
    rig.set_primaries([4, 2, 3]);
    rig.send(other, &["SSCAN b 0 MATCH x"]);
    rig.serve(4, &["SSCAN b 0 MATCH x"], "*2|$1|7|*0");
    rig.serve(4, &["SSCAN b 0 MATCH x COUNT 20"], "*2|$1|7|*0");
    rig.serve(4, &["SSCAN b 0 MATCH x COUNT 20 COUNT 40"], "*2|$1|9|*0");
    assert_eq!(rig.replies(other), "*2|$1|9|*0");
    rig.send(pooled, &["SSCAN b 7"]);
    rig.serve(4, &["SSCAN b 7"], "*2|$1|0|*0");
    rig.expect(4, &["SSCAN b 0"]);
}

#[test]
fn a_login_that_one_shard_cannot_judge_goes_to_the_next() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["AUTH app two"]);
    rig.serve(1, &["AUTH app two"], "-LOADING not yet");
    rig.serve(2, &["AUTH app two"], "-LOADING not yet");
    rig.serve(3, &["AUTH app two"], "+OK");
    assert_eq!(rig.replies(client), "+OK");
}

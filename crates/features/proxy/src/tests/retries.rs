//! What is retried, and what never is.

use super::rig::Rig;

#[test]
fn after_a_lost_link_reads_are_retried_and_writes_are_reported_as_unknown() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["INCR b", "GET {b}other"]);
    let link = rig.expect(1, &["INCR b", "GET {b}other"]);
    rig.close(link);
    rig.serve(1, &["GET {b}other"], "$-1");
    assert_eq!(
        rig.replies(client),
        "-ERR The outcome is unknown: the request was sent to host:1, but the connection was closed|$-1"
    );
}

#[test]
fn a_blocking_pop_is_not_repeated_after_a_lost_link() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["BLPOP b 0"]);
    let link = rig.expect(1, &["BLPOP b 0"]);
    rig.close(link);
    assert!(rig.replies(client).starts_with("-LOADING The outcome is unknown"));
    rig.expect(1, &[]);
}

#[test]
fn a_write_that_never_left_is_retried() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["GET b"]);
    let link = rig.expect(1, &["GET b"]);
    rig.answer(link, "$-1");
    rig.set_full(link, true);
    rig.send(client, &["INCR b"]);
    rig.close(link);
    rig.serve(1, &["INCR b"], ":1");
    assert_eq!(rig.replies(client), "$-1|:1");
}

#[test]
fn a_silent_or_malformed_server_loses_its_link() {
    let mut rig = Rig::cluster(&[("upstream-timeout", "5")]);
    let client = rig.client();
    for reply in [None, Some("?")] {
        rig.send(client, &["INCR b"]);
        let link = rig.expect(1, &["INCR b"]);
        rig.pass(4900);
        assert!(rig.is_open(link));
        match reply {
            Some(reply) => rig.answer(link, reply),
            None => rig.pass(400),
        }
        assert!(!rig.is_open(link));
        assert!(rig.replies(client).starts_with("-ERR The outcome is unknown"));
        rig.expect(1, &[]);
    }
}

#[test]
fn requests_wait_for_a_failover_while_other_clients_continue() {
    let mut rig = Rig::cluster(&[]);
    let (client, other) = (rig.client(), rig.client());
    rig.down.push(3);
    rig.send(client, &["INCR a"]);
    rig.pass(19_000);
    rig.send(other, &["INCR b"]);
    rig.serve(1, &["INCR b"], ":1");
    assert_eq!((rig.replies(client), rig.replies(other)), ("".into(), ":1".into()));
    rig.set_primaries([1, 2, 4]);
    rig.serve(4, &["INCR a"], ":1");
    assert_eq!(rig.replies(client), ":1");
}

#[test]
fn a_whole_pipeline_fails_after_one_failover_wait() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.down.push(3);
    for _ in 0..2 {
        rig.send(client, &["INCR a"; 50]);
        rig.pass(19_900);
        assert_eq!(rig.replies(client), "");
        rig.pass(500);
        assert_eq!(
            rig.replies(client),
            ["-TRYAGAIN The request was not executed: host:3: Connection refused"; 50].join("|")
        );
    }
}

#[test]
fn a_redirection_may_name_a_node_by_its_announced_hostname() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["GET b"]);
    rig.serve(1, &["GET b"], "-ASK 3300 name4:4");
    rig.expect(4, &["ASKING", "GET b"]);
}

#[test]
fn a_redirection_to_an_unlisted_node_is_not_followed() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["GET b"]);
    rig.serve(1, &["GET b"], "-MOVED 3300 host:9");
    rig.expect(9, &[]);
    rig.expect(1, &["GET b"]);
    assert!(rig.shared.wants_refresh());
}

#[test]
fn a_transaction_is_retried_whole_and_only_if_it_was_aborted() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    let transaction = ["MULTI", "INCR b", "EXEC"];
    rig.send(client, &transaction);
    rig.serve(1, &["MULTI", "EXEC"], "+OK|*0");
    rig.serve(1, &transaction, "+OK|-MOVED 3300 host:4|-EXECABORT Transaction discarded because of previous errors.");
    rig.serve(4, &["MULTI", "EXEC"], "+OK|*0");
    rig.serve(4, &transaction, "+OK|+QUEUED|*1|-TRYAGAIN inside");
    assert_eq!(rig.replies(client), "+OK|+QUEUED|*1|-TRYAGAIN inside");
}

#[test]
fn a_split_transaction_stops_at_a_failure_and_says_what_was_applied() {
    let mut rig = Rig::cluster(&[("cross-slot", "split")]);
    let client = rig.client();
    rig.send(client, &["MULTI", "INCR b", "MSET b 1 c 1", "INCR a", "EXEC"]);
    rig.serve(1, &["MULTI", "EXEC"], "+OK|*0");
    rig.serve(1, &["MULTI", "INCR b", "MSET b 1", "EXEC"], "+OK|+QUEUED|+QUEUED|*2|:1|+OK");
    rig.serve(2, &["MULTI", "EXEC"], "+OK|*0");
    rig.serve(2, &["MULTI", "MSET c 1", "EXEC"], "+OK|-OOM full|-EXECABORT Transaction discarded");
    rig.expect(3, &[]);
    let replies = rig.replies(client);
    assert!(
        replies.contains("first 1 of its 3 commands and part of the next") && replies.ends_with("OOM full"),
        "{replies}"
    );
}

#[test]
fn a_failed_part_fails_a_split_write() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["MSET a 1 b 2"]);
    rig.serve(1, &["MSET b 2"], "+OK");
    rig.serve(3, &["MSET a 1"], "-OOM full");
    assert_eq!(rig.replies(client), "-OOM full (the command was split by slot, and other parts of it were applied)");
}

#[test]
fn errors_that_a_script_raises_are_final() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    for error in [
        "-TRYAGAIN busy",
        "-READONLY You can't write against a read only replica.",
        "-MOVED 1 host:4",
        "-READONLY You can't write against a read only replica. script: 1a, on @user_script:1.",
    ] {
        rig.send(client, &["EVAL x 1 b"]);
        rig.serve(1, &["EVAL x 1 b"], error);
        assert_eq!(rig.replies(client), error);
    }
}

#[test]
fn a_script_is_repeated_only_if_its_server_refuses_a_probe_too() {
    for error in ["-MOVED 3300 host:2", "-LOADING Valkey is loading the dataset in memory"] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.send(client, &["EVAL x 1 b"]);
        rig.serve(1, &["EVAL x 1 b"], error);
        rig.serve(1, &["EVAL  1 b"], "$-1");
        assert_eq!(rig.replies(client), error);
        rig.send(client, &["EVAL x 1 b"]);
        rig.serve(1, &["EVAL x 1 b"], error);
        rig.serve(1, &["EVAL  1 b"], error);
        rig.serve(if error.contains("MOVED") { 2 } else { 1 }, &["EVAL x 1 b"], ":1");
        assert_eq!(rig.replies(client), ":1");
    }
}

#[test]
fn noscript_is_repaired_once() {
    const SHA: &str = "11f6ad8ec52a2984abaafd7c3b516503785c2072";
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    let call = format!("EVALSHA {SHA} 1 a");
    rig.send(client, &["EVAL x 1 b", &call]);
    rig.serve(1, &["EVAL x 1 b"], ":1");
    rig.serve(3, &["SCRIPT LOAD x", &call], "-NOPERM no|-NOSCRIPT No matching script.");
    rig.serve(3, &["SCRIPT LOAD x", &call], "-NOPERM no|-NOSCRIPT No matching script.");
    assert_eq!(rig.replies(client), ":1|-NOSCRIPT No matching script.");
}

#[test]
fn a_blocked_client_moves_to_the_new_primary_with_its_remaining_timeout() {
    let mut rig = Rig::cluster(&[("upstream-timeout", "1")]);
    let client = rig.client();
    rig.send(client, &["BLPOP b 10"]);
    let link = rig.expect(1, &["BLPOP b 10"]);
    rig.pass(4000);
    rig.set_primaries([4, 2, 3]);
    rig.serve(1, &[&format!("CLIENT UNBLOCK {link}")], ":1");
    rig.answer(link, "*-1");
    let link = rig.expect(4, &["BLPOP b 6.000"]);
    rig.close(client);
    assert!(!rig.is_open(link));
}

#[test]
fn a_reply_for_a_client_that_has_left_reaches_nobody_else() {
    let mut rig = Rig::cluster(&[("client-query-buffer-limit", "1mb")]);
    let first = rig.client();
    rig.send(first, &["GET b"]);
    let link = rig.expect(1, &["GET b"]);
    rig.send(first, &[&format!("SET b {}", "x".repeat(2 << 20))]);
    assert!(!rig.is_open(first));
    let second = rig.client();
    rig.send(second, &["GET {b}2"]);
    rig.answer(link, "+first|+second");
    assert_eq!(rig.replies(second), "+second");
}

#[test]
fn a_blocked_client_follows_any_number_of_moves() {
    let mut rig = Rig::cluster(&[("failover-wait", "2")]);
    let client = rig.client();
    rig.send(client, &["BLPOP b 0"]);
    for (from, to) in [(1, 4), (4, 1)].into_iter().cycle().take(6) {
        rig.pass(3000);
        rig.serve(from, &["BLPOP b 0"], &format!("-MOVED 3300 host:{to}"));
    }
    rig.serve(1, &["BLPOP b 0"], ":1");
    assert_eq!(rig.replies(client), ":1");
}

#[test]
fn requests_behind_a_select_that_no_server_has_judged_do_not_run() {
    let mut rig = Rig::cluster(&[("failover-wait", "0")]);
    let client = rig.client();
    rig.send(client, &["GET b"]);
    rig.serve(1, &["GET b"], "$-1");
    rig.down = vec![1, 2, 3];
    rig.send(client, &["SELECT 5", "SET b 1"]);
    rig.pass(100);
    rig.expect(1, &[]);
    assert!(!rig.is_open(client));
}

#[test]
fn an_old_answer_about_the_password_admits_no_client() {
    let mut rig = Rig::cluster(&[]);
    let early = rig.client();
    rig.send(early, &["GET b"]);
    rig.serve(1, &["GET b"], "$-1");
    // The shared link stays, but the probe's link ends and no new connection succeeds.
    rig.down = vec![1, 2, 3];
    rig.close(early + 1);
    for key in ["a", "b", "c"] {
        let blocked = rig.client();
        rig.send(blocked, &[&format!("BLPOP {key} 0")]);
        rig.close(blocked);
    }
    rig.pass(2000);
    let late = rig.connect();
    rig.send(late, &["INFO proxy", "GET b"]);
    rig.pass(1000);
    assert!(rig.replies(late).contains("proxy_status"));
    rig.expect(1, &[]);
}

#[test]
fn a_blocked_client_is_read_however_much_it_has_sent() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["BLPOP b 0", &format!("SET b {}", "x".repeat(2 << 20))]);
    assert!(rig.worker.wants_input(client));
}

#[test]
fn a_held_write_is_dropped_when_its_client_leaves() {
    for is_reset in [false, true] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.down.push(3);
        rig.send(client, &["INCR a", "INCR b"]);
        if is_reset {
            rig.close(client)
        } else {
            rig.worker.input_ended(client)
        }
        rig.set_primaries([1, 2, 4]);
        rig.expect(4, &[]);
        assert!(!rig.is_open(client));
    }
}

#[test]
fn a_held_write_is_taken_off_a_link_that_is_still_connecting() {
    let mut rig = Rig::cluster(&[]);
    let clients = [(); 3].map(|()| rig.client());
    (rig.down, rig.slow) = (vec![3], vec![4]);
    for (n, client) in clients.into_iter().enumerate() {
        rig.send(client, &[&format!("SET a {n}")]);
    }
    rig.set_primaries([1, 2, 4]);
    rig.close(clients[1]);
    rig.serve(4, &["PING", "CLUSTER MYID"], "+PONG|$3|id4");
    rig.serve(4, &["SET a 0", "SET a 2"], "+first|+last");
    assert_eq!(rig.replies(clients[2]), "+last");
}

#[test]
fn a_write_that_waited_for_the_access_check_stays_held_until_it_is_answered() {
    for leaves in [true, false] {
        let mut rig = Rig::cluster(&[]);
        rig.change_topology(|topology| topology.is_held = true);
        let client = rig.connect();
        rig.send(client, &["INCR a", "INCR a"]);
        rig.pass(500);
        // Server 1 answers the access check, and the link to server 3 is still connecting.
        rig.slow = vec![3];
        rig.change_topology(|topology| topology.is_held = false);
        let link = rig.expect(3, &["PING", "CLUSTER MYID"]);
        if leaves {
            rig.close(client);
        }
        rig.answer(link, "+PONG|$3|id3");
        if leaves {
            rig.expect(3, &[]);
        } else {
            rig.serve(3, &["INCR a"], ":1");
            // The hold is over, so the next write survives its client.
            rig.close(client);
            rig.serve(3, &["INCR a"], "-MOVED 15495 host:2");
            rig.expect(2, &["INCR a"]);
        }
    }
}

#[test]
fn a_blank_line_during_a_failover_does_not_keep_its_client_held() {
    let mut rig = Rig::cluster(&[("protected-mode", "no")]);
    rig.change_topology(|topology| topology.is_held = true);
    // The first access check of a local client would not wait.
    let client = rig.accept(Default::default());
    rig.feed(client, b"\r\n");
    rig.pass(500);
    rig.change_topology(|topology| topology.is_held = false);
    rig.send(client, &["INCR a"]);
    rig.close(client);
    rig.serve(3, &["INCR a"], "-MOVED 15495 host:2");
    rig.expect(2, &["INCR a"]);
}

#[test]
fn writes_behind_a_hung_request_are_dropped_if_their_client_has_left() {
    for first in ["GET a", "INCR a"] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.send(client, &[first, "PUBLISH done 1"]);
        let link = rig.expect(3, &[first]);
        rig.close(client);
        rig.pass(1000);
        rig.set_primaries([1, 2, 4]);
        rig.close(link);
        assert_eq!((rig.requests(4), rig.requests(1)), (vec![], vec![]));
    }
}

#[test]
fn a_write_follows_a_migration_after_its_client_has_left() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["INCR b"]);
    rig.close(client);
    rig.serve(1, &["INCR b"], "-MOVED 3300 host:2");
    rig.expect(2, &["INCR b"]);
}

#[test]
fn unknown_outcome_close_disconnects_after_the_earlier_replies() {
    let mut rig = Rig::cluster(&[("unknown-outcome", "close")]);
    let (client, reader) = (rig.client(), rig.client());
    rig.send(client, &["INCR b", "INCR b", "GET b"]);
    rig.send(reader, &["GET {b}2"]);
    let link = rig.expect(1, &["INCR b", "INCR b", "GET b", "GET {b}2"]);
    rig.answer(link, ":1");
    rig.close(link);
    assert_eq!((rig.is_open(client), rig.replies(client)), (false, ":1".into()));
    rig.serve(1, &["GET {b}2"], "$-1");
    assert_eq!(rig.replies(reader), "$-1");
}

#[test]
fn unknown_outcome_close_disconnects_when_an_outage_outlasts_the_wait() {
    for request in ["GET a", "INCR a", "BLPOP a 0"] {
        let mut rig = Rig::cluster(&[("unknown-outcome", "close"), ("failover-wait", "2")]);
        let client = rig.client();
        rig.down.push(3);
        rig.send(client, &[request]);
        rig.pass(1000);
        assert!(rig.is_open(client));
        rig.pass(2000);
        assert_eq!((rig.is_open(client), rig.replies(client)), (false, String::new()));
    }
}

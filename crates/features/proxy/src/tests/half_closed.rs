//! A client that has closed its sending side is dropped only when a command really has to wait.

use super::rig::Rig;
use crate::Verdict;

#[test]
fn a_waiting_job_is_delivered_and_the_next_commands_run() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.pipe(client, &["BLPOP b 5", "BLPOP b 5", "INCR b"]);
    for _ in 0..2 {
        let link = rig.expect(1, &["BLPOP b 5"]);
        assert_eq!(rig.worker.verdict(link), Verdict::EndOutput);
        assert!(rig.worker.owes_replies(client));
        rig.answer(link, "*2|$1|b|$1|j");
        rig.close(link);
    }
    rig.serve(1, &["INCR b"], ":1");
    assert_eq!(rig.replies(client), "*2|$1|b|$1|j|*2|$1|b|$1|j|:1");
}

#[test]
fn a_job_that_crosses_the_end_of_the_input_is_delivered() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["BLPOP b 5"]);
    rig.worker.input_ended(client);
    rig.pass(1);
    rig.serve(1, &["BLPOP b 5"], "*2|$1|b|$1|j");
    assert_eq!(rig.replies(client), "*2|$1|b|$1|j");
}

#[test]
fn a_client_that_the_server_drops_gets_no_error_and_runs_nothing_more() {
    for command in ["BLPOP b 0", "XREAD BLOCK 0 STREAMS b 0"] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.pipe(client, &["ECHO x", command, "INCR b"]);
        let link = rig.expect(1, &[command]);
        rig.close(link);
        assert_eq!(rig.replies(client), "$1|x");
        assert!(!rig.is_open(client) && rig.requests(1).is_empty());
    }
}

#[test]
fn a_pop_across_slots_tries_each_key_once() {
    for (reply, delivered) in [("$1|j", "*2|$1|c|$1|j"), ("$-1", "")] {
        let mut rig = Rig::cluster(&[("cross-slot", "split")]);
        let client = rig.client();
        rig.pipe(client, &["BLPOP b c 0"]);
        rig.serve(1, &["LPOP b"], "$-1");
        rig.serve(2, &["LPOP c"], reply);
        assert_eq!(rig.replies(client), delivered);
        assert!(!rig.worker.owes_replies(client) && rig.requests(1).is_empty());
    }
}

#[test]
fn wait_is_answered_if_it_is_satisfied_at_once() {
    for (replicas, delivered) in [(":1", "+OK|:1|$1|x"), (":0", "+OK")] {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        rig.pipe(client, &["SET b 1", "WAIT 1 0", "ECHO x"]);
        rig.serve(1, &["SET b 1"], "+OK");
        rig.serve(1, &["WAIT 1 25"], replicas);
        assert_eq!(rig.replies(client), delivered);
        assert!(!rig.worker.owes_replies(client) && rig.requests(1).is_empty());
    }
}

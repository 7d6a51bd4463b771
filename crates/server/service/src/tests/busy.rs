//! Tests of `node::run::execution::busy`.

use std::assert_matches;

use node::busy::About;
use node::run::Executor;
use node::run::execution::busy::*;
use resp::error;

use crate::testing::Node;

const SLOW: &str = "enable-debug-command yes\nbusy-reply-threshold 100";

#[test]
fn others_of_the_same_thread_are_answered_while_an_operation_spins() {
    let mut node = Node::start(SLOW);
    let (a, b, c) = (node.connect(), node.connect(), node.connect());
    node.looks_take(10);
    node.say(c, "MULTI");
    // While the command of `a` spins, the loop hands in what the others have sent.
    node.arrives(b, b"GET k\r\nCLIENT ID\r\nSET k v\r\n");
    node.arrives(c, b"SET k v\r\n");
    assert_eq!(node.say(a, "DEBUG SPIN 1000"), "+OK\r\n");
    let busy = "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.\r\n";
    assert_eq!(node.heard(b), format!("{busy}:2\r\n{busy}"));
    assert_eq!(node.heard(c), busy);
    assert_eq!(node.say(c, "EXEC"), "-EXECABORT Transaction discarded because of previous errors.\r\n");
    assert_eq!(node.say(b, "GET k"), "$-1\r\n", "afterwards all is as before");
    assert!(!node.server.busy.is_busy());
}

#[test]
fn a_kill_behind_the_last_look_is_heeded_or_refused() {
    let mut node = Node::start(SLOW);
    let server = node.server;
    let mut executor = Executor::new(server, crate::commands::table(), 1);
    let mut long = || {
        let mut watch = Stopwatch::start(&mut executor);
        node.pass(200);
        assert!(watch.look(&mut executor, &mut NoOtherClients, &About::default));
        watch
    };
    let mut watch = long();
    assert!(server.busy.kill(false).is_ok());
    assert!(!watch.withdraw());
    let mut watch = long();
    assert!(watch.withdraw());
    assert!(server.busy.kill(false).is_err_and(|error| error.code() == error::script::NOTBUSY.code()));
    assert!(!server.busy.is_busy());
}

#[test]
fn a_short_operation_disturbs_nobody() {
    let mut node = Node::start("enable-debug-command yes\nbusy-reply-threshold 5000");
    let (a, b) = (node.connect(), node.connect());
    node.looks_take(10);
    node.arrives(b, b"PING\r\n");
    assert_eq!(node.say(a, "DEBUG SPIN 1000"), "+OK\r\n");
    assert_eq!(node.heard(b), "");
}

#[test]
fn commands_parked_on_other_threads_are_answered() {
    let mut node = Node::with_threads(SLOW, 2, 4);
    let a = node.connect();
    let b = node.connect_to(1, "127.0.0.1:7000");
    node.looks_take(10);
    node.arrives(b, b"GET k\r\nCLIENT GETNAME\r\nPING\r\n");
    assert_eq!(node.say(a, "DEBUG SPIN 1000"), "+OK\r\n");
    let heard = node.heard(b);
    assert_eq!(heard.matches("-BUSY").count(), 2, "{heard}");
    assert!(heard.contains("$-1\r\n"), "{heard}");
}

#[test]
fn script_kill_ends_it_and_nothing_else() {
    for (threads, shards) in [(1, 1), (2, 8)] {
        let mut node = Node::with_threads(SLOW, threads, shards);
        let (a, b) = (node.connect(), node.connect_to(threads - 1, "127.0.0.1:7000"));
        assert_eq!(node.say(b, "SCRIPT KILL"), "-NOTBUSY No scripts in execution right now.\r\n");
        node.looks_take(10);
        node.arrives(b, b"SHUTDOWN\r\nSHUTDOWN SAVE\r\nSCRIPT KILL\r\n");
        assert!(node.say(a, "DEBUG SPIN 100000").starts_with("-ERR Script killed by user with SCRIPT KILL"));
        let heard = node.heard(b);
        assert!(heard.matches("-BUSY").count() == 2 && heard.ends_with("+OK\r\n"), "{heard}");
        assert!(!node.server.is_over());
        assert_eq!(node.say(a, "DEBUG SPIN 50"), "+OK\r\n", "who comes later is not killed");
    }
}

#[test]
fn a_pipeline_that_has_used_up_its_turn_is_answered_and_can_kill() {
    let mut node = Node::start(SLOW);
    let (a, b) = (node.connect(), node.connect());
    node.looks_take(10);
    node.send(b, format!("{}GET k\r\nSCRIPT KILL\r\n", "PING\r\n".repeat(64)).as_bytes());
    assert_matches!(node.client(b).and_then(|client| client.wait()), Some(session::Wait::Turn));
    assert!(node.say(a, "DEBUG SPIN 100000").starts_with("-ERR Script killed by user with SCRIPT KILL"));
    let heard = node.heard(b).replace("+PONG\r\n", "");
    assert!(heard.starts_with("-BUSY") && heard.ends_with("\r\n+OK\r\n"), "{heard}");
}

#[test]
fn a_client_whose_connection_ends_while_its_command_runs_is_forgotten() {
    let mut node = Node::start(SLOW);
    let (a, b) = (node.connect(), node.connect());
    node.looks_take(10);
    node.say(b, "CLIENT PAUSE 1000 ALL");
    assert_eq!(node.say(a, "DEBUG SPIN 1000"), "");
    node.leaves(a);
    node.pass(1000);
    assert!(node.client(a).is_none());
    assert!(node.server.clients.connected.get(a.id).is_none());
    assert_eq!(node.say(b, "PING"), "+PONG\r\n");
}

//! Connections that end, and a server that is stopped, while a long script runs.

use e2e::{Program, Server, wait};

/// Holds its key until a client subscribes to `done`.
const HOLD: &str = "while redis.call('PUBSUB', 'NUMSUB', 'done')[2] == 0 do for i = 1, 100000 do end end";

#[test]
fn received_commands_run_although_their_client_has_closed() {
    if !Program::ours().is_rubellite() {
        return e2e::absent("other clients are not served during a script");
    }
    let server = Server::start(&["--threads", "1", "--busy-reply-threshold", "0"]);
    let mut script = server.connect();
    script.send(&["EVAL", HOLD, "1", "log"]).unwrap();
    wait::until("the script to run", || server.run("CLIENT LIST").text().contains("cmd=eval"));
    // An unread reply turns the close into a reset. KEYS waits for the global lock, and SAVE for another thread.
    let starts = ["", "PING\r\n", "PING\r\nKEYS *\r\n", "SAVE\r\n"];
    for start in starts {
        let mut client = server.connect();
        client.expect("PING", "PONG");
        for part in [format!("{start}RPUSH log a\r\n"), "RPUSH log b\r\n".repeat(2000) + "RPUSH log incomplete"] {
            client.send_bytes(part.as_bytes()).unwrap();
            server.run("PING");
        }
    }
    server.run("PING");
    let mut subscriber = server.connect();
    subscriber.run("SUBSCRIBE done");
    assert!(!script.receive().unwrap().is_error());
    drop((script, subscriber));
    server.wait_for_info("connected_clients", "1");
    assert_eq!(server.run("LLEN log").integer(), 2001 * starts.len() as i64);
}

#[test]
fn a_paused_write_is_dropped_with_its_connection() {
    let server = Server::start(&[]);
    server.run("CLIENT PAUSE 600000 WRITE");
    let mut client = server.connect();
    client.send(&["SET", "k", "v"]).unwrap();
    server.wait_for_info("blocked_clients", "1");
    drop(client);
    server.wait_for_info("blocked_clients", "0");
    server.run("CLIENT UNPAUSE");
    assert_eq!(server.run("EXISTS k").integer(), 0);
}

#[test]
fn sigterm_rolls_an_endless_script_back_and_saves() {
    if !Program::ours().is_rubellite() {
        return e2e::absent("a script cannot be rolled back");
    }
    // Without keys the script has the global lock.
    for keys in ["0", "1"] {
        let mut server = Server::start(&["--save", "3600 1", "--busy-reply-threshold", "50"]);
        let mut client = server.connect();
        client.expect("SET k old", "OK");
        client.send(&["EVAL", "redis.call('SET', 'k', 'new') while true do end", keys, "k"]).unwrap();
        server.wait_for_log("Slow script");
        server.signal("TERM");
        assert!(server.wait_for_end().success());
        server.boot();
        assert_eq!(server.run("GET k").text(), "old");
    }
}

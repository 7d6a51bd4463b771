//! Clients that wait: for a long script while their connection ends or the server is stopped, and for stream entries.

use std::io::Read;
use std::net::Shutdown;

use e2e::{Server, wait};

/// Holds its key until a client subscribes to `done`.
pub const HOLD: &str = "while redis.call('PUBSUB', 'NUMSUB', 'done')[2] == 0 do for i = 1, 100000 do end end";

#[test]
fn received_commands_run_although_their_client_has_closed() {
    e2e::rubellite_only!("other clients are not served during a script");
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
fn the_keys_of_a_script_count_at_its_end_and_those_of_other_clients_at_once() {
    e2e::rubellite_only!("other clients are not served during a script");
    let server = Server::start(&["--threads", "1", "--busy-reply-threshold", "0", "--maxmemory", "8mb"]);
    let (mut script, mut other) = (server.connect(), server.connect());
    script.send(&["EVAL", &format!("redis.call('SETRANGE', KEYS[1], 9000000, 'x') {HOLD}"), "1", "own"]).unwrap();
    wait::until("the script to run", || server.run("CLIENT LIST").text().contains("cmd=eval"));
    let value = "v".repeat(10_000);
    let refused = (0..1000).position(|n| other.call(&["SET", &n.to_string(), &value]).unwrap().is_error());
    assert!(refused.is_some_and(|n| n > 100), "{refused:?}");
    (0..1000).for_each(|n| drop(other.run(&format!("DEL {n}"))));
    other.run("SUBSCRIBE done");
    assert!(!script.receive().unwrap().is_error());
    assert!(script.run("SET k v").to_string().contains("OOM"));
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
    e2e::rubellite_only!("a script cannot be rolled back");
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

#[test]
fn a_new_entry_costs_the_same_lookups_with_few_claiming_consumers_and_with_many() {
    e2e::rubellite_only!("every blocked consumer is visited");
    let lookups = |consumers: usize| {
        let server = Server::start(&[]);
        server.run("XGROUP CREATE s g $ MKSTREAM");
        let block = |n: usize| {
            let mut client = server.connect();
            let request = format!("XREADGROUP GROUP g c{n} BLOCK 0 CLAIM 9000000 STREAMS s >\r\n");
            client.send_bytes(request.as_bytes()).unwrap();
            server.wait_for_info("blocked_clients", &(n + 1).to_string());
            client
        };
        let mut clients = Vec::from_fn(consumers, block);
        server.run("CONFIG RESETSTAT");
        for client in &mut clients[..2] {
            let id = server.run("XADD s * f v").text();
            assert!(client.receive().unwrap().to_string().contains(&id), "the consumers are served in order");
        }
        server.info("keyspace_hits")
    };
    assert_eq!(lookups(3), lookups(20));
}

#[test]
fn a_half_closed_client_gets_a_job_that_is_larger_than_its_socket() {
    e2e::rubellite_only!("replies after the end of input");
    let (server, job) = (Server::start(&[]), "j".repeat(20_000_000));
    let mut client = server.connect();
    client.send(&["RPUSH", "jobs", &job]).unwrap();
    client.receive().unwrap();
    client.send(&["LPOP", "jobs"]).unwrap();
    client.reader().get_ref().shutdown(Shutdown::Write).unwrap();
    wait::until("the pop", || server.run("LLEN jobs").to_string() == "(integer) 0");
    assert_eq!(client.receive().unwrap().text().len(), job.len());
}

#[test]
fn a_half_closed_client_gets_the_reply_to_a_slow_command() {
    let (mut server, target) =
        (Server::start(&["--save", "3600 1", "--rdb-key-save-delay", "1000"]), Server::start(&[]));
    let sets = Vec::from_fn(50, |n| format!("SET key:{n} {n}"));
    server.connect().run_all(&sets).unwrap();
    // What `echo SAVE | nc -N host port` prints.
    let piped = |line: &str| {
        let (mut client, mut printed) = (server.connect(), String::new());
        client.send_bytes(format!("{line}\r\n").as_bytes()).unwrap();
        client.reader().get_ref().shutdown(Shutdown::Write).unwrap();
        client.reader().read_to_string(&mut printed).unwrap();
        printed
    };
    assert_eq!(piped("SAVE"), "+OK\r\n");
    std::fs::remove_file(server.file("dump.rdb")).expect("the file is there");
    assert_eq!(piped(&format!("MIGRATE 127.0.0.1 {} key:0 0 60000", target.port())), "+OK\r\n");
    assert_eq!(piped("SHUTDOWN"), "");
    assert!(server.file("dump.rdb").exists(), "the connection has ended before the last save");
    assert!(server.wait_for_end().success());
}

#[test]
fn a_signal_lets_a_running_save_finish() {
    let mut server = Server::start(&["--save", "", "--rdb-key-save-delay", "5000"]);
    let sets = Vec::from_fn(200, |n| format!("SET key:{n} {n}"));
    let mut client = server.connect();
    client.run_all(&sets).unwrap();
    client.send(&["SAVE"]).unwrap();
    let is_snapshot = |file: std::fs::DirEntry| file.file_name().to_string_lossy().ends_with(".rdb");
    e2e::wait::until("a file", || std::fs::read_dir(server.file("")).unwrap().flatten().any(is_snapshot));
    server.signal("TERM");
    assert!(server.wait_for_end().success());
    server.boot();
    server.connect().expect("DBSIZE", "(integer) 200");
}

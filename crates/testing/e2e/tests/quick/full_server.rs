//! A server at `maxclients`: which connections still get in, and which no longer count.

use std::net::Shutdown;

use e2e::{Builder, Connection, Server, wait};

use crate::support::doctor::run;

const REFUSED: &str = "(error) ERR max number of clients reached";

/// Waits until a new connection has a regular place.
fn admitted(server: &Server) -> Connection {
    wait::until_some("a free place", || {
        let mut client = server.connect();
        client.call(&["PING"]).is_ok_and(|reply| !reply.is_error()).then_some(client)
    })
}

#[test]
fn replicas_sentinels_and_the_doctor_get_in() {
    e2e::rubellite_only!("a reserve beyond maxclients");
    let primary = Server::start(&["--maxclients", "1", "--repl-diskless-sync-delay", "0"]);
    let mut regular = admitted(&primary);
    regular.expect("SET key value", "OK");
    let _silent = [(); 100].map(|()| primary.connect());
    let arguments = ["--replicaof", "127.0.0.1", &primary.port().to_string(), "--dual-channel-replication-enabled"];
    let replicas = ["no", "yes"].map(|dual_channel| Server::start(&[&arguments[..], &[dual_channel]].concat()));
    for replica in &replicas {
        replica.wait_for_info("master_link_status", "up");
        assert_eq!(replica.run("GET key").text(), "value");
    }
    let sentinel = Builder::ours().sentinel_of(&primary, 1);
    wait::until("the Sentinel's two connections", || {
        let list = regular.run("CLIENT LIST").text();
        list.contains("-cmd ") && list.lines().any(|line| line.contains("-pubsub ") && line.contains("flags=P"))
    });
    let (_, text) = run(&["doctor", &primary.port().to_string()]).expect("our program");
    assert!(text.contains("[clients-refused]") && !text.contains("max number of clients"), "{text}");
    assert!(text.contains(&format!(":{}", sentinel.port())), "{text}");
    primary.connect().expect("PING", REFUSED);
}

#[test]
fn clients_that_have_closed_do_not_count_while_the_aof_hangs() {
    e2e::rubellite_only!("an AOF write that hangs without stopping the server");
    let mut server = Server::start(&["--maxclients", "2", "--appendonly", "yes", "--appendfsync", "no"]);
    let mut watcher = admitted(&server);
    watcher.expect("DEBUG AOF-FLUSH-SLEEP 600000000", "OK");
    for rest in ["", "QUIT\r\n", "BLPOP jobs 0\r\n", "WAIT 1 0\r\n", "WAITAOF 1 0 0\r\n"] {
        admitted(&server).send_bytes(format!("INCR n\r\n{rest}").as_bytes()).unwrap();
        wait::until(rest, || watcher.run("INFO clients").text().contains("connected_clients:1\r\n"));
    }
    let _last = admitted(&server);
    server.connect().expect("PING", REFUSED);
    server.kill();
}

#[test]
fn a_client_that_has_closed_its_sending_side_frees_its_place_and_gets_its_replies() {
    e2e::rubellite_only!("other clients are not served during a script");
    let server = Server::start(&["--maxclients", "3", "--threads", "1", "--busy-reply-threshold", "0"]);
    let [mut watcher, mut script, mut writer] = [(); 3].map(|()| admitted(&server));
    script.send(&["EVAL", crate::waiting::HOLD, "1", "log"]).unwrap();
    wait::until("the script to run", || watcher.run("CLIENT LIST").text().contains("cmd=eval"));
    writer.send(&["RPUSH", "log", "line"]).unwrap();
    writer.reader().get_ref().shutdown(Shutdown::Write).unwrap();
    let _next = admitted(&server);
    watcher.run("SUBSCRIBE done");
    assert_eq!(writer.receive().unwrap().integer(), 1);
}

//! Clients that are blocked, subscribed, tracking, in `MULTI`, on TLS, waiting for the AOF or being killed, while their event loops
//! change threads all the time. Each must get exactly its replies, in order.

use std::io::ErrorKind;

use client::{Address, Client, Value};
use e2e::{Connection, Server, wait};

use super::tls;

/// Runs `rounds` of each kind of client at once.
pub fn check(threads: &str, appendfsync: &str, rounds: usize) {
    e2e::rubellite_only!("event loops that change threads");
    let (server, tls_port) = tls::server(&["--threads", threads, "--appendonly", "yes", "--appendfsync", appendfsync]);
    server.connect().expect("DEBUG SHUFFLE-LOOPS 1", "OK");
    wait::until("the loops to move", || server.info("threads_in_use") != "1");
    let descriptors = || std::fs::read_dir(format!("/proc/{}/fd", server.process_id())).unwrap().count();
    let before = descriptors();
    std::thread::scope(|scope| {
        for kind in [blocked, subscribed, tracking, in_multi, killed] {
            let server = &server;
            scope.spawn(move || {
                let mut clients = [(); 2].map(|()| server.connect());
                (0..rounds).for_each(|round| kind(server, &mut clients, round));
            });
        }
        // The reply is larger than a socket's buffer, so it is also moved when half of it is sent.
        let mut secured = Client::connect(&Address::tcp("127.0.0.1", tls_port), &tls::options(Some("client"))).unwrap();
        for round in 0..rounds {
            let text = round.to_string().repeat(if round % 20 == 0 { 1 << 20 } else { 10 });
            assert_eq!(secured.call(&["ECHO", &text]).unwrap(), Value::Bulk(text.into_bytes()));
        }
    });
    // Only its own loop closes a client's descriptor.
    wait::until("the killed clients to be closed", || descriptors() < before + rounds / 2);
}

fn blocked(server: &Server, [worker, producer]: &mut [Connection; 2], round: usize) {
    worker.send(&["BLPOP", "queue", "0"]).unwrap();
    wait::until("the worker to block", || server.run("CLIENT LIST").text().lines().any(is_blocked_in_blpop));
    producer.expect(&format!("RPUSH queue {round}"), "(integer) 1");
    assert_eq!(worker.receive().unwrap().items()[1].text(), round.to_string());
}

fn is_blocked_in_blpop(client: &str) -> bool {
    client.contains("flags=b") && client.contains("cmd=blpop")
}

fn subscribed(_: &Server, [subscriber, publisher]: &mut [Connection; 2], round: usize) {
    if round == 0 {
        subscriber.run("SUBSCRIBE news");
    }
    publisher.expect(&format!("PUBLISH news {round}"), "(integer) 1");
    assert_eq!(subscriber.receive().unwrap().items()[2].text(), round.to_string());
}

fn tracking(_: &Server, [cache, writer]: &mut [Connection; 2], round: usize) {
    if round == 0 {
        cache.run("HELLO 3");
        cache.expect("CLIENT TRACKING ON", "OK");
    }
    cache.run("GET cached");
    writer.expect(&format!("SET cached {round}"), "OK");
    assert!(cache.receive().unwrap().to_string().contains("invalidate"));
}

fn in_multi(_: &Server, [client, other]: &mut [Connection; 2], round: usize) {
    client.expect("MULTI", "OK");
    client.expect("INCR counter", "QUEUED");
    assert_eq!(other.run("INCR counter").integer(), 2 * round as i64 + 1);
    assert_eq!(client.run("EXEC").items()[0].integer(), 2 * round as i64 + 2);
}

fn killed(server: &Server, [killer, _]: &mut [Connection; 2], _: usize) {
    let mut victim = server.connect();
    let id = victim.run("CLIENT ID").integer();
    victim.send(&["BRPOP", "nothing", "0"]).unwrap();
    wait::until("the victim to block", || killer.run(&format!("CLIENT LIST ID {id}")).text().contains("flags=b"));
    killer.expect(&format!("CLIENT KILL ID {id}"), "(integer) 1");
    let error = victim.receive().unwrap_err();
    assert!(!matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{error}");
}

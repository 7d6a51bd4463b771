//! A replica under `durability replicated` whose link receives nothing.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use e2e::{Builder, Server};

/// A primary that cannot commit without its replica, and that replica behind a firewall. Setting the flag makes the
/// firewall discard the bytes of all connections so far, without closing them.
fn pair() -> (Server, Server, Arc<AtomicBool>) {
    let builder = Builder::ours().config("durability replicated; durability-min-copies 2; repl-timeout 3600");
    let (primary, listener) = (builder.server(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (target, port) = (primary.address(), listener.local_addr().unwrap().port());
    let has_forgotten = Arc::new(AtomicBool::new(false));
    let flag = has_forgotten.clone();
    thread::spawn(move || {
        let mut kept = Vec::new();
        while let (Ok((near, _)), Ok(far)) = (listener.accept(), TcpStream::connect(target)) {
            let is_new = flag.load(Ordering::SeqCst);
            for (from, to) in [(&near, &far), (&far, &near)] {
                let (mut from, mut to, flag) = (from.try_clone().unwrap(), to.try_clone().unwrap(), flag.clone());
                thread::spawn(move || {
                    let mut buffer = [0; 4096];
                    while let Ok(length @ 1..) = from.read(&mut buffer) {
                        if is_new || !flag.load(Ordering::SeqCst) {
                            _ = to.write_all(&buffer[..length]);
                        }
                    }
                });
            }
            kept.push((near, far));
        }
    });
    primary.connect().expect("DURABILITY FORCE", "OK");
    let replica = builder.config(&format!("replicaof 127.0.0.1 {port}")).server();
    replica.wait_for_info("durability_member", "1");
    primary.wait_for_info("serving_state", "open");
    (primary, replica, has_forgotten)
}

#[test]
fn a_forgotten_connection_is_replaced_at_both_ends() {
    let (primary, _replica, has_forgotten) = pair();
    has_forgotten.store(true, Ordering::SeqCst);
    primary.wait_for_info("sync_partial_ok", "1");
    primary.wait_for_info("connected_slaves", "1");
    primary.wait_for_info("serving_state", "open");
    primary.connect().expect("SET key 1", "OK");
    assert_eq!(primary.info("sync_full"), "1");
}

#[test]
fn the_link_to_a_busy_primary_stays() {
    let (primary, replica, _) = pair();
    let script = "redis.call('SET', 'key', 1) local last = os.clock() + 7 while os.clock() < last do end";
    let mut client = primary.connect();
    client.expect("CLIENT DURABILITY ASYNC", "OK");
    for command in [&["DEBUG", "SLEEP", "4"][..], &["EVAL", script, "0"]] {
        assert!(!client.call(command).unwrap().is_error());
        assert_eq!(replica.info("master_link_status"), "up");
        primary.wait_for_info("serving_state", "open");
    }
    assert_eq!([primary.info("sync_full"), primary.info("sync_partial_ok")], ["1", "0"]);
}

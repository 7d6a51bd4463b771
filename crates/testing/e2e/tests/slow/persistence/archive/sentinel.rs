//! A Sentinel group under `durability replicated`, across a planned failover and a crash.

use e2e::{Connection, Program, Server, wait};

use super::load::under_load;
use super::s3;
use crate::support::archive::{Archive, flush};
use crate::support::sentinel::{NAME, QUICK, primary_of};

fn undo_a_flush_across_failovers(archive: &Archive) {
    let ours = Program::ours();
    let server = |follows: &str| {
        let text = "bind 127.0.0.1\nport PORT\nsave \"\"\nrepl-diskless-sync-delay 0\ndurability replicated\n\
                    durability-timeout 5000\n";
        archive.boot(Server::prepare_file(&ours, "server.conf", &format!("{text}{follows}")))
    };
    let mut servers = vec![server("")];
    let first = servers[0].port();
    servers.extend([1, 2].map(|_| server(&format!("replicaof 127.0.0.1 {first}\n"))));
    let text = format!("bind 127.0.0.1\nport PORT\nsentinel monitor {NAME} 127.0.0.1 {first} 2\n{QUICK}");
    let sentinels = [0, 1, 2].map(|_| Server::sentinel(&ours, &text));
    let ports: Vec<u16> = servers.iter().map(Server::port).collect();
    let primary = || {
        let named = primary_of(&sentinels[0]);
        ports.iter().position(|port| *port == named).unwrap()
    };
    servers[0].wait_for_info("durability_copies", "3");
    flush(&servers[0]);

    let mut connection: Option<Connection> = None;
    let write = |key: &str| {
        wait::until("a primary to take a write", || {
            let mut open = connection.take().or_else(|| Connection::open(primary_of(&sentinels[0])).ok());
            let reply = open.as_mut().and_then(|open| open.call(&["SET", key, "value"]).ok());
            connection = open.filter(|_| reply.is_some_and(|reply| !reply.is_error()));
            connection.is_some()
        });
    };
    let moments = under_load(write, |load| {
        let mut moments = vec![load.moment()];
        // A failover is given up if its candidate has just been dropped for being slow.
        wait::until("the planned failover", || {
            let is_over = primary() != 0;
            if !is_over && !sentinels[0].run(&format!("SENTINEL FAILOVER {NAME}")).is_error() {
                moments.push(load.moment());
            }
            is_over
        });
        moments.push(load.moment());
        let second = primary();
        servers[second].wait_for_info("durability_copies", "3");
        load.wait_for(100);
        moments.push(load.moment());
        servers[second].kill();
        moments.push(load.moment());
        wait::until("the automatic failover", || primary() != second);
        load.wait_for(100);
        moments.push(load.moment());
        servers[primary()].connect().expect("FLUSHALL", "OK");
        moments
    });
    flush(&servers[primary()]);
    moments.iter().for_each(|moment| moment.check(archive));
}

#[test]
fn a_flush_is_undone_from_a_directory() {
    undo_a_flush_across_failovers(&Archive::in_directory());
}

#[test]
fn a_flush_is_undone_from_s3() {
    let (archive, _s3) = s3::bucket();
    undo_a_flush_across_failovers(&archive);
}

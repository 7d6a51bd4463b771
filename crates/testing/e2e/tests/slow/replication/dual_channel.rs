//! Dual-channel full syncs between Rubellite and Valkey, in both directions.

use e2e::dataset::{self, wait_until_equal};
use e2e::{Program, Server, wait};

const DUAL: [&str; 4] = ["--dual-channel-replication-enabled", "yes", "--repl-diskless-sync-delay", "0"];

fn pairs() -> [(Program, Program); 3] {
    let (ours, valkey) = (Program::ours(), Program::valkey());
    [(ours.clone(), valkey.clone()), (valkey, ours.clone()), (ours.clone(), ours)]
}

fn number(server: &Server, field: &str) -> u64 {
    server.info(field).parse().expect(field)
}

/// Starts a full sync that takes two seconds or more, and returns when both connections are established.
fn start_sync(primary: &Server, replica: &Server) {
    let keys: String = (0..200).map(|n| format!(" slow:{n} {n}")).collect();
    primary.run(&format!("MSET{keys}"));
    primary.run("CONFIG SET rdb-key-save-delay 10000");
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port()));
    primary.wait_for_info("sync_partial_ok", "1");
}

fn wait_until_synced(primary: &Server, replica: &Server) {
    replica.wait_for_sync();
    wait_until_equal(primary, replica);
}

fn write(primary: &Server, commands: usize) {
    let append = |n: usize| vec!["APPEND".to_owned(), format!("log:{}", n % 7), format!("{n:1000}")];
    let mut client = primary.connect();
    client.expect("SELECT 3", "OK");
    client.pipeline(&Vec::from_fn(commands, append)).unwrap();
}

#[test]
fn writes_during_the_sync_arrive_once() {
    for (primary, replica) in pairs() {
        for settings in [["--repl-diskless-load", "disabled"], ["--repl-diskless-load", "swapdb"]] {
            println!("{} feeds {} with {settings:?}", primary.name, replica.name);
            let fills_for = replica.clone();
            let primary = Server::start_program(&primary, &DUAL);
            let replica = Server::start_program(&replica, &[&DUAL[..], &settings].concat());
            dataset::fill_for(&primary, &fills_for);
            replica.run("SET stale data");
            start_sync(&primary, &replica);
            write(&primary, 2000);
            wait_until_synced(&primary, &replica);
            let mut client = primary.connect();
            client.expect("SET last word", "OK");
            client.expect("WAIT 1 0", "(integer) 1");
            primary.wait_for_info("connected_slaves", "1");
            assert!(primary.info("slave0").contains("state=online"));
            assert_eq!((number(&primary, "sync_full"), number(&primary, "sync_partial_ok")), (1, 1));
            assert_eq!(number(&primary, "replicas_waiting_psync"), 0);
        }
    }
}

#[test]
fn the_primary_keeps_what_the_replica_cannot_buffer() {
    for program in [Program::ours(), Program::valkey()] {
        let primary = Server::start_program(&program, &DUAL);
        let replica = Server::start(&[&DUAL[..], &["--replica-full-sync-buffer-limit", "100000"]].concat());
        start_sync(&primary, &replica);
        write(&primary, 2000);
        wait_until_synced(&primary, &replica);
        assert!(number(&replica, "replicas_repl_buffer_peak") <= 100_000);
        assert_eq!((number(&primary, "sync_full"), number(&replica, "replicas_repl_buffer_size")), (1, 0));
    }
}

#[test]
fn the_sync_starts_over_when_either_connection_is_lost() {
    for (primary, replica) in pairs() {
        for command in ["cmd=sync", "cmd=psync"] {
            println!("{} feeds {}, without {command}", primary.name, replica.name);
            let (primary, replica) = (Server::start_program(&primary, &DUAL), Server::start_program(&replica, &DUAL));
            let keys: String = (0..3000).map(|n| format!(" many:{n} {n}")).collect();
            primary.run(&format!("MSET{keys}"));
            start_sync(&primary, &replica);
            let clients = primary.run("CLIENT LIST").to_string();
            let line = clients.split("id=").find(|line| line.contains(command)).expect(command);
            primary.run("CONFIG SET rdb-key-save-delay 0");
            primary.run(&format!("CLIENT KILL ID {}", line.split(' ').next().expect("an id")));
            write(&primary, 100);
            wait::until("the replica has started over", || number(&primary, "sync_full") >= 2);
            wait_until_synced(&primary, &replica);
        }
    }
}

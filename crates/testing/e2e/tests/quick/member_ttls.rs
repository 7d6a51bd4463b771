//! The TTLs of set members in files, replicas and slot migrations, and beside servers that lack them.

use std::io::Read;

use e2e::{Program, Reply, Server, dataset, wait};

use crate::support::redis_8_8::run_all;
use crate::support::sites::Sites;
use crate::support::slot_migration as migration;

const AT: i64 = 33_177_117_420_000;

/// A small set, and one that a snapshot writes in steps.
fn fill(server: &Server) {
    let members = String::from_iter((0..5000).map(|n| format!(" {n}")));
    let times = ["small", "large"].map(|key| format!("SPEXPIREAT {key} {AT} MEMBERS 1 1"));
    run_all(server, &["SADD small 1 2", &format!("SADD large{members}"), &times[0], &times[1]]);
}

#[track_caller]
fn check(server: &Server) {
    for key in ["small", "large"] {
        let times = server.run(&format!("SPEXPIRETIME {key} MEMBERS 2 1 2"));
        assert_eq!(Vec::from_iter(times.items().iter().map(Reply::integer)), [AT, -1], "{key}");
    }
}

#[test]
fn rewritten_logs_and_replicas_keep_them_and_members_expire() {
    e2e::rubellite_only!("member TTLs");
    for preamble in ["yes", "no"] {
        let mut primary = Server::start(&["--appendonly", "yes", "--aof-use-rdb-preamble", preamble]);
        fill(&primary);
        run_all(&primary, &["BGREWRITEAOF"]);
        primary.wait_for_log("Background AOF rewrite finished successfully");
        primary.kill_and_restart();
        let replica = Server::start(&[]);
        replica.follow(primary.port());
        replica.wait_for_sync();
        run_all(&primary, &["SADDEX brief PX 1 MEMBERS 1 a", "SPEXPIRE large 1 MEMBERS 1 3"]);
        primary.wait_for_info("expired_subkeys", "2");
        dataset::wait_until_equal(&primary, &replica);
        wait::until("the replica to remove the member", || replica.run("SCARD large").integer() == 4999);
        [&primary, &replica].into_iter().for_each(check);
    }
}

#[test]
fn a_file_has_their_version_only_while_there_are_any() {
    e2e::rubellite_only!("member TTLs");
    let mut server = Server::start(&[]);
    let saved_header = |server: &Server| {
        run_all(server, &["SAVE"]);
        String::from_utf8_lossy(&std::fs::read(server.file("dump.rdb")).unwrap()[..9]).into_owned()
    };
    fill(&server);
    assert_eq!(saved_header(&server), "REDIS0017");
    server.kill_and_restart();
    check(&server);
    run_all(&server, &["SPERSIST small MEMBERS 1 1", "SREM large 1"]);
    assert_eq!(saved_header(&server), "REDIS0010");
}

#[test]
fn field_ttls_beside_them_do_not_keep_their_version() {
    e2e::rubellite_only!("member TTLs");
    let server = Server::start(&[]);
    let in_each_shard = "for i = 1, 5000 do redis.call('HSETEX', i, 'EX', 1000, 'FIELDS', 1, 'f', 'v') end";
    assert!(!server.connect().call(&["EVAL", in_each_shard, "0"]).unwrap().is_error());
    run_all(&server, &["SADDEX k EX 1000 MEMBERS 1 a", "DEL k", "BGSAVE"]);
    server.wait_for_log("Background saving terminated with success");
    assert!(std::fs::read(server.file("dump.rdb")).unwrap().starts_with(b"VALKEY080"));
}

#[test]
fn a_replica_that_lacks_them_is_cut_off_and_gets_no_full_sync() {
    e2e::rubellite_only!("member TTLs");
    let (primary, donor) = (Server::start(&["--repl-diskless-sync-delay", "0"]), Server::start(&[]));
    fill(&donor);
    let payload = donor.run("DUMP small").bytes().unwrap().to_vec();
    let writes = [
        "SADDEX k EX 1000 MEMBERS 1 a".split(' ').map(Vec::from).collect(),
        "SEXPIRE k 1000 MEMBERS 1 a".split(' ').map(Vec::from).collect(),
        vec![b"RESTORE".to_vec(), b"other".to_vec(), b"0".to_vec(), payload],
    ];
    let programs = ["version 9.1.0", "capa rdb-channel-repl", "capa arrays"];
    for (round, (write, program)) in (1..).zip(writes.iter().zip(programs)) {
        let sync = || {
            let mut replica = primary.connect();
            replica.expect(&format!("REPLCONF listening-port 1 {program}"), "OK");
            replica.send(&["PSYNC", "?", "-1"]).unwrap();
            replica
        };
        run_all(&primary, &["FLUSHALL", "SADD k a"]);
        let (mut replica, mut bytes) = (sync(), Vec::new());
        primary.wait_for_log_count("Synchronization with replica 127.0.0.1:1 succeeded", round);
        run_all(&primary, &["SET before 1"]);
        assert!(!primary.connect().call(write).unwrap().is_error());
        run_all(&primary, &["SET after 1"]);
        replica.reader().read_to_end(&mut bytes).expect("the primary closes the connection");
        let text = String::from_utf8_lossy(&bytes);
        assert!(text.contains("before") && !text.contains("after") && !text.ends_with("\r\n"), "{text:?}");
        let _refused = sync();
        let line = "Refusing a full sync to replica 127.0.0.1:1: it does not announce support for set member TTLs";
        primary.wait_for_log_count(line, round);
    }
}

#[test]
fn a_slot_migration_keeps_them() {
    e2e::rubellite_only!("member TTLs");
    let [one, other] = [(); 2].map(|()| migration::node(&Program::ours(), &[]));
    migration::join(&one, &other);
    fill(&one);
    migration::begin(&one, &other);
    assert_eq!((migration::outcome(&one), migration::outcome(&other)), (Ok(()), Ok(())));
    check(&other);
}

#[test]
fn a_site_refuses_them() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let (mut client, plain) = (sites.servers[0].connect(), Server::start(&[]));
    fill(&plain);
    let restore = client.call(&[&b"RESTORE"[..], b"k", b"0", plain.run("DUMP small").bytes().unwrap()]).unwrap();
    for reply in [restore, client.run("SADDEX k EX 1 MEMBERS 1 a"), client.run("SEXPIRE k 1 MEMBERS 1 a")] {
        assert!(reply.to_string().contains("not supported on an active-active site"), "{reply}");
    }
}

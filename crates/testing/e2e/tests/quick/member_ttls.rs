//! The TTLs of set members in files, replicas and slot migrations, and beside servers that lack them.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};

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
        run_all(&primary, &["SAVE"]);
        assert_eq!(primary.info("refused_replica0"), "ip=127.0.0.1,port=1,lacks=set member TTLs");
        run_all(&primary, &["DEL k other", "SAVE"]);
        assert_eq!(primary.info("refused_replica0"), "");
    }
}

#[test]
fn only_the_directive_declares_that_redis_replicas_have_them() {
    e2e::rubellite_only!("member TTLs");
    let mut primary = Server::prepare(&Program::ours(), &["--repl-diskless-sync-delay", "0"]);
    // An empty snapshot of Redis 8.12, without a checksum.
    std::fs::write(primary.file("dump.rdb"), b"REDIS0017\xfa\x09redis-ver\x068.12.2\xff\0\0\0\0\0\0\0\0").unwrap();
    primary.boot();
    assert_eq!(primary.run("CONFIG GET rdb-compatible-with").items()[1].text(), "redis");
    fill(&primary);
    let sync = |announcement: &str| {
        let mut replica = primary.connect();
        replica.expect(&format!("REPLCONF {announcement}"), "OK");
        replica.send(&["PSYNC", "?", "-1"]).unwrap();
        replica
    };
    let _refused = sync("listening-port 1 capa rdb-channel-repl");
    primary.wait_for_log("Refusing a full sync to replica 127.0.0.1:1");
    run_all(&primary, &["CONFIG SET rdb-compatible-with redis-8.12", "VADD vectors VALUES 1 1 a"]);
    // With `repl-rdb-channel no`, Redis does not announce that capability.
    let _accepted = sync("listening-port 1");
    primary.wait_for_log("Synchronization with replica 127.0.0.1:1 succeeded");
    assert_eq!(primary.info("refused_replica0"), "");
}

/// A port that leads to the primary, and hides those capabilities of a replica that 0.9.0 lacks.
fn port_for_older_replica(primary: &Server) -> u16 {
    let (listener, address) = (TcpListener::bind("127.0.0.1:0").unwrap(), primary.address());
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut replica in listener.incoming().flatten() {
            let Ok(mut primary) = TcpStream::connect(address) else { return };
            let (mut from, mut to) = (primary.try_clone().unwrap(), replica.try_clone().unwrap());
            std::thread::spawn(move || (std::io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
            std::thread::spawn(move || {
                let mut buffer = [0; 1 << 16];
                while let Ok(length @ 1..) = replica.read(&mut buffer) {
                    let text = String::from_utf8_lossy(&buffer[..length]);
                    _ = primary.write_all(text.replace("release=", "unknown=").replace("-ttls", "-none").as_bytes());
                }
                primary.shutdown(Shutdown::Both)
            });
        }
    });
    port
}

#[test]
fn they_are_refused_while_an_in_sync_copy_lacks_them() {
    e2e::rubellite_only!("member TTLs");
    let arguments = ["--durability", "replicated", "--durability-timeout", "60000", "--repl-diskless-sync-delay", "0"];
    let (primary, replica, donor) = (Server::start(&arguments), Server::start(&arguments), Server::start(&[]));
    fill(&donor);
    run_all(&donor, &["SET plain 1"]);
    run_all(&primary, &["DURABILITY FORCE"]);
    primary.wait_for_info("durability_state", "leading");
    replica.follow(port_for_older_replica(&primary));
    primary.wait_for_info("durability_copies", "2");
    let is_refusal = |reply: Reply| reply.to_string().contains("runs a release without set member TTLs");
    wait::until("the primary to notice", || is_refusal(primary.run("SEXPIRE absent 1 MEMBERS 1 a")));

    let mut client = primary.connect();
    assert!(is_refusal(client.run("SADDEX k EX 1000 MEMBERS 1 a")));
    let script = "redis.call('SADD', 'k', 'a') return redis.call('SEXPIRE', 'k', 1000, 'MEMBERS', 1, 'a')";
    assert!(is_refusal(client.call(&["EVAL", script, "0"]).unwrap()));
    // The later commands of a pipeline are admitted like the first of their name, unless their arguments matter.
    let restores = ["plain", "small"].map(|key| {
        let payload = donor.run(&format!("DUMP {key}")).bytes().unwrap().to_vec();
        vec![b"RESTORE".to_vec(), key.into(), b"0".to_vec(), payload]
    });
    assert_eq!(Vec::from_iter(client.pipeline(&restores).unwrap().into_iter().map(is_refusal)), [false, true]);
    assert_eq!((primary.info("durability_copies"), primary.info("refused_replica0")), ("2".into(), String::new()));

    replica.follow(primary.port());
    wait::until("the upgraded replica", || !primary.run("SADDEX k EX 1000 MEMBERS 1 a").is_error());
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

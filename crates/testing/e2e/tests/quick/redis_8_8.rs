//! What Redis 8.8 has added to files and links: arrays, the producers of streams, and deliveries that were given back.

use e2e::{Program, Server, dataset};

use crate::support::redis_8_8::{check, copy_and_stream_arrive, run_all};

/// A file of Redis 8.8.0, behind a byte for the fuzzer; `data/rdb/tests/round_trip/redis_8.rs` tells what is in it.
const SEED: &[u8] = include_bytes!("../../../../../fuzz/seeds/rdb/redis_8_8");

fn saved_header(server: &Server) -> String {
    server.connect().expect("SAVE", "OK");
    String::from_utf8_lossy(&std::fs::read(server.file("dump.rdb")).unwrap()[..9]).into_owned()
}

#[test]
fn replicas_and_rewritten_logs_have_all() {
    for (preamble, with) in [("yes", "redis-8.8"), ("no", "valkey")] {
        let mut primary =
            Server::start(&["--appendonly", "yes", "--aof-use-rdb-preamble", preamble, "--rdb-compatible-with", with]);
        let replica = Server::start(&[]);
        copy_and_stream_arrive(&primary, &replica);
        run_all(&primary, &["BGREWRITEAOF"]);
        primary.wait_for_log("Background AOF rewrite finished successfully");
        primary.kill_and_restart();
        dataset::assert_equal(&primary, &replica);
        check(&primary, 2);
    }
}

#[test]
fn a_file_has_the_oldest_version_that_holds_its_data() {
    let server = Server::start(&["--rdb-compatible-with", "redis"]);
    for (line, header) in [
        ("XADD s 1-1 f v", "REDIS0011"),
        ("ARSET s 0 wrong-type", "REDIS0011"),
        ("HSETEX h EX 1000 FIELDS 1 f v", "REDIS0012"),
        ("XADD s IDMP p m * f v", "REDIS0013"),
        ("XGROUP CREATE s g 0", "REDIS0013"),
        ("XNACK s g FAIL IDS 1 1-1 FORCE", "REDIS0014"),
        ("CONFIG SET rdb-compatible-with valkey", "VALKEY080"),
        ("ARSET a 0 x", "REDIS0014"),
    ] {
        server.run(line);
        assert_eq!(saved_header(&server), header, "{line}");
    }
}

#[test]
fn its_file_opens_and_needs_its_version_only_for_what_is_new() {
    let mut server = Server::prepare(&Program::ours(), &["--rdb-compatible-with", "redis"]);
    std::fs::write(server.file("dump.rdb"), &SEED[1..]).unwrap();
    server.boot();
    server.connect().expect("XADD s IDMP p m * f v", "\"33177117420000-1\"");
    assert_eq!(saved_header(&server), "REDIS0014");
    run_all(&server, &["DEL a s", "SAVE"]);
    server.kill_and_restart();
    assert_eq!(saved_header(&server), "REDIS0011");
}

/// The commands are as Redis 8.8.0 journals them. The time of the first name is long over, that of the second is not.
#[test]
fn its_log_decides_what_was_a_duplicate() {
    let mut log = String::new();
    for line in [
        "XADD s IDMP p old 5-0 f v",
        "XADD s IDMP p old * f v",
        "XADD s IDMP p new 33177117420000-0 f v",
        "XADD s IDMP p new 33177117420000-1 f v",
    ] {
        log += &format!("*{}\r\n", line.split(' ').count());
        log.extend(line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
    }
    let mut server = Server::prepare(&Program::ours(), &["--appendonly", "yes"]);
    std::fs::write(server.file("appendonly.aof"), log).unwrap();
    server.boot();
    server.connect().expect("XLEN s", "(integer) 3");
    server.connect().expect("XADD s IDMP p new * f v", "\"33177117420000-1\"");
}

#[test]
fn who_does_not_know_arrays_gets_no_copy_of_them() {
    let primary = Server::start(&[]);
    primary.run("ARSET a 0 x");
    let mut replica = primary.connect();
    replica.expect(&format!("REPLCONF listening-port {} capa vector-sets", primary.port()), "OK");
    replica.send(&["PSYNC", "?", "-1"]).unwrap();
    primary.wait_for_log("does not announce support for arrays");
}

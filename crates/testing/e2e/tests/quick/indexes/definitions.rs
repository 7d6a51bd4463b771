//! Definitions survive restarts, failovers and restores.

use e2e::{Server, wait};

use super::{CREATE, OPTIONS, count, fails, fill, ok, start};
use crate::support::archive::{Archive, flush};
use crate::support::sites::Sites;

fn define(server: &Server) {
    ["FT.CREATE flushed SCHEMA n TAG", "FLUSHALL"].iter().for_each(|line| ok(server, line));
    fill(server, 300);
    let lines = [
        CREATE,
        "FT.ALIASADD a i",
        "FT.ALTER a SCHEMA ADD n AS digits TAG",
        "FT.CREATE x PREFIX 1 d:29 SCHEMA n TAG",
        "FT.DROPINDEX x DD",
    ];
    lines.iter().for_each(|line| ok(server, line));
}

#[track_caller]
fn assert_defined(server: &Server) {
    assert_eq!((count(server, "i", "*"), count(server, "a", "@digits:{7}")), (289, 1));
    assert_eq!(server.run("FT._LIST").items().len(), 1);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn in_each_kind_of_file() {
    let Some(mut server) = start(&[]) else { return };
    define(&server);
    ok(&server, "SAVE");
    server.kill_and_restart();
    assert_defined(&server);
    for preamble in ["yes", "no"] {
        let mut server = start(&["--appendonly", "yes", "--aof-use-rdb-preamble", preamble]).unwrap();
        define(&server);
        server.kill_and_restart();
        assert_defined(&server);
        assert!(!server.run("BGREWRITEAOF").is_error());
        server.wait_for_info("aof_rewrite_in_progress", "0");
        server.kill_and_restart();
        assert_defined(&server);
    }
}

#[test]
fn in_the_stream_and_after_a_failover() {
    let Some(primary) = start(&[]) else { return };
    let replica = start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]).unwrap();
    replica.wait_for_info("master_link_status", "up");
    define(&primary);
    fails(&mut replica.connect(), "FT.DROPINDEX i", "READONLY");
    wait::until("the failover begins", || !primary.run("FAILOVER").is_error());
    replica.wait_for_info("role", "master");
    assert_defined(&replica);
}

#[test]
fn a_replica_without_search_gets_no_snapshot_with_an_index() {
    let Some(primary) = start(&[]) else { return };
    ok(&primary, CREATE);
    let mut replica = primary.connect();
    replica.expect(&format!("REPLCONF listening-port {} capa eof", primary.port()), "OK");
    replica.send(&["PSYNC", "?", "-1"]).unwrap();
    primary.wait_for_log("search indexes");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn in_an_archive() {
    let Some(_) = start(&[]) else { return };
    let archive = Archive::in_directory();
    let server = archive.start(OPTIONS);
    flush(&server);
    define(&server);
    flush(&server);
    assert_defined(&archive.restore(&[])[0]);

    // The first base of this archive has them.
    let (archive, mut server) = (Archive::in_directory(), start(&[]).unwrap());
    define(&server);
    ok(&server, "SAVE");
    server.add_arguments(&["--archive-url", &archive.url]);
    server.kill_and_restart();
    flush(&server);
    assert_defined(&archive.restore(&[])[0]);
}

#[test]
fn a_site_has_its_own_and_indexes_the_writes_of_others() {
    let Some(sites) = Sites::start(2, OPTIONS) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    ok(eu, CREATE);
    fill(us, 10);
    sites.sync();
    us.run("DEL d:1");
    us.run("HINCRBY d:2 n 100");
    sites.sync();
    assert_eq!((count(eu, "i", "*"), count(eu, "i", "@n:[102 102]")), (9, 1));
    fails(&mut us.connect(), "FT.INFO i", "no such index");
    ok(us, CREATE);
    us.run("SET other v");
    ok(eu, "FT.DROPINDEX i DD");
    sites.sync();
    assert_eq!((us.run("DBSIZE").integer(), count(us, "i", "*")), (1, 0));
}

#[test]
fn dropping_a_missing_index_has_the_error_of_redis_stack() {
    let Some(server) = start(&[]) else { return };
    for line in ["FT.DROPINDEX i", "FT.DROPINDEX i DD"] {
        fails(&mut server.connect(), line, "Unknown Index name");
    }
}

//! Active-active replication between real servers.

use e2e::workload::{Workload, foundation};
use e2e::{Server, dataset, wait};

use crate::support::archive::{self, Archive};
use crate::support::sites::{Sites, words};

/// Commands before the cut, at the first site, and later at the second; then reads, each with its result. `k` and `j` are keys.
type Conflict = (&'static str, &'static str, &'static str, &'static str);

#[rustfmt::skip]
const CONFLICTS: &[Conflict] = &[
    ("SET k x", "APPEND k 1", "APPEND k 2", "GET k = x2"),
    ("SETBIT k 0 1", "SETBIT k 1 1", "SETBIT k 2 1", "BITCOUNT k = 2; GETBIT k 2 = 1"),
    ("SET k old", "SET k new", "DEL k", "GET k = new"),
    ("SET k same", "SET k same", "DEL k", "GET k = same"),
    ("SET k 100", "INCRBY k 7", "INCRBY k 3", "GET k = 110"),
    ("SET k 10", "INCRBY k 5", "DEL k", "GET k = 5"),
    ("SET k 10", "INCRBY k 5", "SET k 100", "GET k = 105"),
    ("INCRBY k 10", "INCRBY k 5", "SET k text", "GET k = text"),
    ("SET k 10.5", "INCRBYFLOAT k 0.25", "INCR j; INCRBYFLOAT k 1", "GET k = 11.75"),
    ("HSET k f 1 g 2", "HSET k h 3", "DEL k", "HGETALL k = h 3"),
    ("HSET k f 1", "HINCRBY k f 2", "HINCRBY k f 4", "HGET k f = 7"),
    ("SADD k x y", "SADD k x", "SREM k x y", "SMEMBERS k = x"),
    ("SADD k x y", "SREM k x", "SREM k y", "EXISTS k = 0"),
    ("ZADD k 4 x", "ZREM k x", "ZINCRBY k 2 x", "ZSCORE k x = 2"),
    ("ZADD k 4 x", "ZINCRBY k inf x", "ZINCRBY k -inf x", "ZSCORE k x = -inf"),
    ("GEOADD k 13 38 x", "GEOADD k 13 38 x", "ZREM k x", "ZCARD k = 1"),
    ("RPUSH k x", "RPUSH k 1", "RPUSH k 2", "LRANGE k 0 -1 = x 1 2"),
    ("RPUSH k x", "LPUSH k 1", "LPUSH k 2", "LRANGE k 0 -1 = 2 1 x"),
    ("RPUSH k x y", "LPOP k", "LPOP k", "LRANGE k 0 -1 = y"),
    ("RPUSH k x y", "LINSERT k AFTER x i", "LREM k 0 x", "LRANGE k 0 -1 = i y"),
    ("PFADD k x", "PFADD k y", "PFADD k z", "PFCOUNT k = 3"),
    ("SET k v", "EXPIREAT k 4000000050", "EXPIREAT k 4000000010", "EXPIRETIME k = 4000000050"),
    ("SET k v EX 900", "PERSIST k", "EXPIRE k 9000", "TTL k = -1"),
    ("SET k 1 EXAT 4000000000", "DEL k", "INCR k", "GET k = 1; EXPIRETIME k = 4000000000"),
    ("DEL k", "SADD k x", "HSET k f 1", "HGETALL k = f 1"),
    ("SADD k x", "RENAME k j", "SADD k y", "SMEMBERS j = x; SMEMBERS k = y"),
    ("SADD k x; SADD j old", "SUNIONSTORE j k", "SADD j y", "SORT j ALPHA = x y"),
    ("SET k 1", "MULTI; INCR k; INCR k; EXEC", "EVAL \"return redis.call('INCRBY',KEYS[1],4)\" 1 k", "GET k = 7"),
];

/// Gives the keys of a row names of their own.
fn in_row(row: usize, line: &str) -> String {
    let word = |word: &str| if matches!(word, "k" | "j") { format!("{word}{row}") } else { word.to_owned() };
    line.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_row_of_the_conflict_table_holds() {
    let Some(sites) = Sites::start(2, &["--site-settle-time", "0"]) else { return };
    let run = |site: usize, column: fn(&Conflict) -> &'static str| {
        let mut client = sites.servers[site].connect();
        for (row, conflict) in CONFLICTS.iter().enumerate() {
            column(conflict).split("; ").for_each(|line| assert!(!client.run(&in_row(row, line)).is_error(), "{line}"));
        }
    };
    run(0, |it| it.0);
    sites.sync();
    sites.cut();
    run(0, |it| it.1);
    run(1, |it| it.2);
    sites.heal();
    sites.settle();
    for server in &sites.servers {
        for (row, conflict) in CONFLICTS.iter().enumerate() {
            for (line, result) in conflict.3.split("; ").filter_map(|read| read.split_once(" = ")) {
                assert_eq!(words(server, &in_row(row, line)), result, "{conflict:?}");
            }
        }
        assert_eq!((server.info("site_tombstones"), server.info("site_full_exchanges")), ("0".into(), "0".into()));
    }
}

#[test]
fn every_command_reaches_the_peer_its_replica_and_its_aof() {
    let Some(sites) = Sites::start(2, &["--appendonly", "yes", "--repl-diskless-sync-delay", "0"]) else { return };
    let primary = sites.servers[1].port().to_string();
    let replica = Server::start(&["--site-name", "s1", "--replicaof", "127.0.0.1", &primary]);
    let mut clients: Vec<_> = sites.servers.iter().map(Server::connect).collect();
    let mut workload = Workload::strict(39, |_| true).only(|form| !form.blocks());
    for round in 0..12 {
        let writers = if round % 3 == 2 { 0..2 } else { 0..1 };
        if writers.len() > 1 {
            sites.cut();
        }
        for client in &mut clients[writers.clone()] {
            let mut commands = if round % 4 == 0 { foundation() } else { Vec::new() };
            commands.extend((0..400).map(|_| workload.any().words));
            client.pipeline(&commands).unwrap();
        }
        sites.heal();
    }
    dataset::wait_until_equal(&sites.servers[1], &replica);
    for reload in ["LOADAOF", "RELOAD"] {
        dataset::reload(&mut clients[1], reload);
        clients[1].expect("SITE RESYNC s0", "OK");
        sites.sync();
    }
}

#[test]
fn a_value_of_the_greatest_length_reaches_the_peer() {
    let Some(sites) = Sites::start(2, &["--proto-max-bulk-len", "1mb"]) else { return };
    sites.servers[0].connect().call(&["SET", "big", &"x".repeat(1 << 20)]).unwrap();
    sites.sync();
    assert_eq!(words(&sites.servers[1], "STRLEN big"), "1048576");
}

#[test]
fn merges_wake_blocked_clients_and_a_flush_reaches_all_sites() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let mut waiter = us.connect();
    waiter.send(&["BLPOP", "queue", "0"]).unwrap();
    us.wait_for_info("blocked_clients", "1");
    eu.run("RPUSH queue a b");
    assert_eq!(waiter.receive().unwrap().items()[1].text(), "a");
    sites.sync();
    assert_eq!(words(eu, "LRANGE queue 0 -1"), "b");
    eu.run("DEBUG POPULATE 600");
    sites.sync();
    assert_eq!(words(us, "DBSIZE"), "601");
    us.connect().expect("SITE FLUSH", "OK");
    sites.sync();
    assert_eq!(words(eu, "DBSIZE"), "0");
}

#[test]
fn a_key_expires_only_when_no_peer_can_have_extended_it() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    eu.run("MSET kept v gone v");
    sites.sync();
    sites.cut();
    ["kept", "gone"].iter().for_each(|key| drop(eu.run(&format!("PEXPIRE {key} 1"))));
    us.run("EXPIRE kept 900");
    wait::until("hidden keys", || words(eu, "EXISTS kept gone") == "0");
    (0..2).for_each(|from| sites.route(from, |_| false));
    wait::until("active expiry", || sites.servers.iter().all(|server| words(server, "DBSIZE") == "1"));
    assert_eq!(words(eu, "GET kept"), "v");
}

#[test]
fn a_restored_site_catches_up_and_brings_nothing_back() {
    let Some(mut sites) = Sites::start(2, &["--site-settle-time", "0", "--save", ""]) else { return };
    let members: Vec<String> = (0..3000).map(|n| n.to_string()).collect();
    for line in ["SET deleted v", "INCRBY counter 5", &format!("SADD set {}", members.join(" "))] {
        sites.servers[0].run(line);
    }
    sites.sync();
    sites.settle();
    sites.servers[1].connect().expect("SAVE", "OK");
    for line in ["DEL deleted counter", "INCR counter", "SREM set 7", "SET new v"] {
        sites.servers[0].run(line);
    }
    sites.sync();
    sites.settle();
    sites.servers[1].kill_and_restart();
    sites.sync();
    let results = ["EXISTS deleted", "GET counter", "SCARD set", "GET new"].map(|line| words(&sites.servers[1], line));
    assert_eq!(results, ["0", "1", "2999", "v"]);
    assert_ne!(sites.servers[0].info("site_full_exchanges"), "0");
}

#[test]
fn links_log_in_with_an_acl_user() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    sites.cut();
    sites.servers[1]
        .connect()
        .expect("ACL SETUSER sync on >secret ~* +site|hello +site|merge +site|beat +select", "OK");
    sites.servers[0].connect().expect("CONFIG SET site-user sync site-auth wrong", "OK");
    sites.route(0, |_| false);
    wait::until("a refused login", || sites.servers[0].info("site_peer_s1").contains("WRONGPASS"));
    sites.servers[0].connect().expect("CONFIG SET site-auth secret", "OK");
    sites.servers[0].run("SET k v");
    sites.heal();
    assert!(words(&sites.servers[1], "CLIENT LIST").contains("user=sync"));
}

#[test]
fn a_site_that_is_restored_from_its_archive_keeps_its_metadata() {
    let Some(mut sites) = Sites::start(2, &[]) else { return };
    let archive = Archive::in_directory();
    sites.servers[0].shut_down("NOSAVE");
    sites.servers[0].add_arguments(&["--archive-url", &archive.url]);
    sites.servers[0].boot();
    let eu = &sites.servers[0];
    for line in ["INCRBY n 5", "RPUSH l a", "SET gone v", "ARCHIVE BASE", "INCRBY n 2", "RPUSH l b"] {
        archive::flush(eu);
        assert!(!eu.run(line).is_error(), "{line}");
    }
    sites.sync();
    sites.servers[0].shut_down("NOSAVE");
    sites.servers[1].run("DEL gone");
    let restored = tempfile::tempdir().unwrap();
    assert!(archive.restore_into(restored.path(), &[]).status.success());
    std::fs::copy(restored.path().join("dump.rdb"), sites.servers[0].file("dump.rdb")).unwrap();
    sites.servers[0].boot();
    sites.sync();
    assert_eq!(["GET n", "LRANGE l 0 -1", "EXISTS gone"].map(|line| words(&sites.servers[0], line)), ["7", "a b", "0"]);
}

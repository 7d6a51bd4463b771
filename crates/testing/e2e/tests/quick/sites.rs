//! Active-active replication between real servers.

use e2e::workload::{Comparison, Workload, foundation};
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
    ("PFADD k x", "PFADD k x", "DEL k", "PFCOUNT k = 1"),
    ("DEL k", "PFMERGE k", "DEL j", "EXISTS k = 1"),
    ("SET k v", "EXPIREAT k 4000000050", "EXPIREAT k 4000000010", "EXPIRETIME k = 4000000050"),
    ("SET k v EX 900", "PERSIST k", "EXPIRE k 9000", "TTL k = -1"),
    ("DEL k", "SET k denied", "SET k granted EXAT 4000000000", "GET k = granted; EXPIRETIME k = 4000000000"),
    ("DEL k", "SET k a EXAT 4000000050", "SET k b EXAT 4000000010; APPEND k c", "EXPIRETIME k = 4000000010"),
    ("SET k old EX 900", "SET k new EXAT 4000000000", "PERSIST k", "GET k = new; EXPIRETIME k = 4000000000"),
    ("SET k old EX 900", "EXPIREAT k 4000000000", "SET k new KEEPTTL", "GET k = new; EXPIRETIME k = 4000000000"),
    ("DEL k", "PFADD k x; EXPIREAT k 4000000050", "PFADD k y; EXPIREAT k 4000000010", "EXPIRETIME k = 4000000050"),
    ("SET k 1 EXAT 4000000000", "DEL k", "INCR k", "GET k = 1; EXPIRETIME k = 4000000000"),
    ("DEL k", "HSET k f 1; EXPIREAT k 4000000000", "HINCRBY k g 1", "HLEN k = 2; EXPIRETIME k = 4000000000"),
    ("HSET k f 1", "DEL k; HSET k g 2", "EXPIRE k 900", "HGETALL k = g 2; TTL k = -1"),
    ("INCR k", "EXPIRE k 900", "DEL k; INCRBY k 5", "GET k = 5; TTL k = -1"),
    ("DEL k", "SADD k x", "HSET k f 1", "HGETALL k = f 1"),
    ("SADD k x", "RENAME k j", "SADD k y", "SMEMBERS j = x; SMEMBERS k = y"),
    ("SADD k x; SADD j old", "COPY k j REPLACE", "SADD j y", "SORT j ALPHA = x y"),
    ("SADD k x", "MOVE k 1", "SADD k y", "SMEMBERS k = y"),
    ("SADD k x; SADD j old", "SUNIONSTORE j k", "SADD j y", "SORT j ALPHA = x y"),
    ("JSON.SET k $ '{\"a\":1,\"b\":1}'", "JSON.SET k $.a 2", "JSON.SET k $.b 2",
        "JSON.GET k = {\"a\":2,\"b\":2}"),
    ("JSON.SET k $ [1]", "JSON.NUMINCRBY k $[0] 2", "RENAME k j", "EXISTS k = 0; JSON.GET j = [1]"),
    ("JSON.SET k $ [1]; JSON.ARRAPPEND k $ 2", "COPY k j; JSON.ARRPOP j", "JSON.ARRAPPEND k $ 3",
        "JSON.GET k = [1,2,3]; JSON.GET j = [1]"),
    ("JSON.SET k $ [1]", "EXPIREAT k 4000000000", "JSON.ARRAPPEND k $ 2",
        "JSON.GET k = [1,2]; EXPIRETIME k = 4000000000"),
    ("SET k 1", "MULTI; INCR k; INCR k; EXEC", "EVAL \"return redis.call('INCRBY',KEYS[1],4)\" 1 k", "GET k = 7"),
];

/// Gives the keys of a row names of their own.
fn in_row(row: usize, line: &str) -> String {
    let word = |word: &str| if matches!(word, "k" | "j") { format!("{word}{row}") } else { word.to_owned() };
    line.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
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
#[cfg_attr(not(long_tests), ignore = "long")]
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
#[cfg_attr(not(long_tests), ignore = "long")]
fn replies_are_those_of_a_plain_server() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let plain = Server::start(&[]);
    let (mut at_site, mut at_plain) = (sites.servers[0].connect(), plain.connect());
    // The last digit of a float counter may differ.
    let is_float = |text: &str| ["FLOAT", "ZINCRBY", "INCR]", "INCR "].iter().any(|word| text.contains(word));
    let mut workload = Workload::strict(40, |_| true)
        .only(|form| form.comparison == Comparison::Exact && !form.blocks() && !is_float(form.text))
        // A site generates other stream IDs.
        .only(|form| !form.text.contains("0-*"));
    let commands: Vec<_> = foundation().into_iter().chain((0..2000).map(|_| workload.any().words)).collect();
    let answered = commands.iter().zip(at_site.pipeline(&commands).unwrap());
    let (commands, replies): (Vec<_>, Vec<_>) = answered
        .filter(|(_, reply)| !reply.to_string().contains("active-active"))
        .map(|it| (it.0.clone(), it.1))
        .unzip();
    for ((command, reply), expected) in commands.iter().zip(replies).zip(at_plain.pipeline(&commands).unwrap()) {
        assert_eq!(reply, expected, "{}", command.join(&b' ').escape_ascii());
    }
    sites.sync();
}

#[test]
fn the_changes_of_one_command_share_the_name_of_its_key() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let used = || sites.servers[0].info("used_memory").parse::<i64>().unwrap();
    let command = ["SADD".to_owned(), "k".repeat(20_000)].into_iter().chain((0..1000).map(|n| n.to_string()));
    sites.cut();
    let before = used();
    sites.servers[0].connect().call(&command.collect::<Vec<_>>()).unwrap();
    assert!(used() - before < 5_000_000);
}

#[test]
fn a_value_of_the_greatest_length_reaches_the_peer() {
    let Some(sites) = Sites::start(2, &["--proto-max-bulk-len", "1mb"]) else { return };
    sites.servers[0].connect().call(&["SET", "big", &"x".repeat(1 << 20)]).unwrap();
    sites.sync();
    assert_eq!(words(&sites.servers[1], "STRLEN big"), "1048576");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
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
fn merges_raise_events_and_invalidate_caches_while_functions_stay_local() {
    let Some(sites) = Sites::start(2, &["--notify-keyspace-events", "KA"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let (mut subscriber, mut reader) = (us.connect(), us.connect());
    subscriber.run("PSUBSCRIBE *");
    ["HELLO 3", "CLIENT TRACKING ON", "HGET h f"].iter().for_each(|line| drop(reader.run(line)));
    eu.run("PUBLISH __keyspace@0__:k local");
    let library = "#!lua name=l\nredis.register_function('f', function() end)";
    assert_eq!(eu.connect().call(&["FUNCTION", "LOAD", library]).unwrap().text(), "l");
    for (line, event) in [("HSET h f v", "hset"), ("EXPIRE h 900", "expire"), ("SET s v", "set"), ("DEL s", "del")] {
        eu.run(line);
        assert_eq!(subscriber.receive().unwrap().items()[3].text(), event);
    }
    assert_eq!(reader.receive().unwrap().items()[0].text(), "invalidate");
    assert_eq!(words(us, "FUNCTION LIST"), "");
}

#[test]
fn reading_an_expired_key_in_a_write_does_not_delete_it() {
    let Some(sites) = Sites::start(2, &["--appendonly", "yes"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let replica = Server::start(&["--site-name", "s0", "--replicaof", "127.0.0.1", &eu.port().to_string()]);
    let mut client = eu.connect();
    let mut run = |lines: &str| lines.split("; ").for_each(|line| assert!(!client.run(line).is_error(), "{line}"));
    run("MSET old:1 a bits b emptied v; SADD old:set a; SADD set b; PFADD old:hll a; PFADD hll b; EXPIRE hll 900");
    run("RPUSH ids 1; PFADD other c");
    sites.sync();
    replica.wait_for_sync();
    sites.cut();
    for key in ["old:1", "old:set", "old:hll"] {
        run(&format!("PEXPIRE {key} 1"));
        us.run(&format!("EXPIRE {key} 900"));
    }
    wait::until("hidden keys", || words(eu, "EXISTS old:1 old:set old:hll") == "0");
    run(
        "GETEX old:1 EX 5; COPY old:1 copy; SUNIONSTORE union old:set set; ZUNIONSTORE scored 2 old:set set; BITOP OR or old:1 bits",
    );
    run(
        "SINTERSTORE emptied old:set; PFMERGE hll old:hll other; SORT ids GET old:*; SORT ids GET old:* GET # STORE sorted",
    );
    let reads =
        ["EXISTS copy emptied", "SMEMBERS union", "ZRANGE scored 0 -1", "GET or", "PFCOUNT hll", "LINDEX sorted 0"];
    let results = ["0", "b", "b", "b", "2", ""];
    assert_eq!(reads.map(|line| words(eu, line)), results);
    dataset::wait_until_equal(eu, &replica);
    dataset::reload(&mut eu.connect(), "LOADAOF");
    assert_eq!(reads.map(|line| words(eu, line)), results);
    sites.heal();
    assert_eq!(words(eu, "EXISTS old:1 old:set old:hll"), "3");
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
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_restored_site_catches_up_and_brings_nothing_back() {
    let Some(mut sites) = Sites::start(2, &["--site-settle-time", "0", "--save", ""]) else { return };
    let members = Vec::from_fn(3000, |n| n.to_string());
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
    // Neither a restart of the peer, nor a peer that is new since the snapshot, nor a resync changes that.
    sites.servers[1].kill();
    sites.servers[0].shut_down("SAVE");
    let peers = format!("s0=127.0.0.1:{} new=127.0.0.1:{}", sites.servers[0].port(), e2e::ports::claim());
    sites.servers[1].add_arguments(&["--site-peers", &peers]);
    sites.servers[1].boot();
    sites.servers[1].connect().expect("SITE RESYNC s0", "OK");
    sites.servers[0].boot();
    wait::until("the exchange", || sites.servers[1].info("site_peer_s0") == "link=up,lag_ms=0,pending=0");
    sites.heal();
    let results = ["EXISTS deleted", "GET counter", "SCARD set", "GET new"].map(|line| words(&sites.servers[1], line));
    assert_eq!(results, ["0", "1", "2999", "v"]);
    assert_ne!(sites.servers[0].info("site_full_exchanges"), "0");
}

/// Waits until a site's `settled` has passed the present.
fn let_it_settle(server: &Server) {
    ["SET marker v", "DEL marker"].iter().for_each(|line| drop(server.run(line)));
    server.wait_for_info("site_unsettled", "0");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replaced_site_that_has_run_without_peers_deletes_nothing() {
    let Some(mut sites) = Sites::start(2, &["--site-settle-time", "0"]) else { return };
    sites.servers[0].run("SET k v");
    sites.sync();
    sites.settle();
    sites.servers[1].add_arguments(&["--site-peers", ""]);
    sites.servers[1].kill_and_restart();
    let_it_settle(&sites.servers[1]);
    sites.heal();
    assert_eq!(words(&sites.servers[1], "GET k"), "v");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_backup_is_restored_after_all_sites_have_started_empty() {
    let Some(mut sites) = Sites::start(2, &["--site-settle-time", "0"]) else { return };
    sites.servers[0].run("SET k v");
    sites.sync();
    sites.settle();
    sites.servers[0].run("SAVE");
    let (dump, backup) = (sites.servers[0].file("dump.rdb"), sites.servers[0].file("backup"));
    sites.servers.iter_mut().for_each(Server::kill);
    std::fs::rename(&dump, &backup).unwrap();
    sites.servers.iter_mut().for_each(Server::boot);
    let_it_settle(&sites.servers[1]);
    std::fs::rename(&backup, &dump).unwrap();
    sites.servers[0].kill_and_restart();
    sites.sync();
    assert_eq!(words(&sites.servers[1], "GET k"), "v");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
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

//! A new TTL reaches an index, which does not read the document again.

use e2e::{Server, wait};

use super::{OPTIONS, count, field, ok, start};
use crate::support::sites::Sites;

/// The documents name an unsupported language, so each time that one is read counts as a failure.
const CREATE: [&str; 2] = [
    "FT.CREATE i PREFIX 1 d: LANGUAGE_FIELD language SCHEMA text TEXT tag TAG",
    "FT.CREATE j ON JSON PREFIX 1 d: LANGUAGE_FIELD $.language SCHEMA $.text AS text TEXT",
];
const FILL: &str = "HSET d:1 language x text fox tag a; HSET d:2 language x text fox tag a; \
    JSON.SET d:3 $ '{\"language\":\"x\",\"text\":\"fox\"}'";
const RENEW: &str = "EXPIRE d:1 1000; PEXPIRE d:3 1000000; PERSIST d:1; PERSIST d:3; EXPIREAT d:2 9999999999; \
    HEXPIRE d:1 1000 FIELDS 2 text tag; HPERSIST d:1 FIELDS 1 text; HGETEX d:2 EX 1000 FIELDS 1 text; \
    HGETEX d:2 PERSIST FIELDS 1 text; MULTI; EXPIRE d:1 2000; HEXPIRE d:1 2000 FIELDS 1 text; EXPIRE d:3 2000; EXEC; \
    EVAL \"redis.call('EXPIRE', KEYS[1], 3000) redis.call('HEXPIRE', KEYS[1], 3000, 'FIELDS', 1, 'tag')\" 1 d:2";
const NO_ACTIVE_EXPIRY: &str = "DEBUG SET-ACTIVE-EXPIRE 0";

#[track_caller]
fn run(server: &Server, lines: &str) {
    let mut client = server.connect();
    lines.split("; ").for_each(|line| assert!(!client.run(line).is_error(), "{line}"));
}

/// How many documents each index has read.
fn reads(server: &Server) -> [i64; 2] {
    let info = |index| server.run(&format!("FT.INFO {index}"));
    ["i", "j"].map(|index| field(&info(index), "hash_indexing_failures").unwrap().integer())
}

fn matches(server: &Server) -> [i64; 3] {
    [("i", "fox"), ("i", "@tag:{a}"), ("j", "fox")].map(|(index, query)| count(server, index, query))
}

#[test]
fn on_a_primary_and_its_replica() {
    let Some(primary) = start(&["--enable-debug-command", "yes"]) else { return };
    let replica = start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]).unwrap();
    replica.wait_for_info("master_link_status", "up");
    CREATE.iter().chain([&NO_ACTIVE_EXPIRY]).for_each(|line| ok(&primary, line));
    let sync = || run(&primary, "INCR round; WAIT 1 0");
    run(&primary, FILL);
    sync();
    run(&primary, RENEW);
    sync();
    for server in [&primary, &replica] {
        assert_eq!((reads(server), matches(server)), ([2, 1], [2, 2, 1]));
    }
    run(&primary, "HPEXPIRE d:1 50 FIELDS 1 text; PEXPIRE d:3 50");
    for server in [&primary, &replica] {
        wait::until("the field and the key have expired", || matches(server) == [1, 2, 0]);
    }
}

#[test]
fn at_both_sites() {
    let Some(sites) = Sites::start(2, OPTIONS) else { return };
    sites.servers.iter().for_each(|server| CREATE.iter().for_each(|line| ok(server, line)));
    run(&sites.servers[0], FILL);
    sites.sync();
    let before = Vec::from_iter(sites.servers.iter().map(reads));
    for line in RENEW.split("; ").filter(|line| !["MULTI", "EXEC"].contains(line)) {
        run(&sites.servers[1], line);
        sites.sync();
        assert_eq!(Vec::from_iter(sites.servers.iter().map(reads)), before, "{line}");
    }
    run(&sites.servers[0], "HPEXPIRE d:1 50 FIELDS 1 text; PEXPIRE d:3 50");
    sites.servers.iter().for_each(|server| wait::until("both have expired", || matches(server) == [1, 2, 0]));
}

#[test]
fn beside_a_write_of_the_same_key_and_from_the_aof() {
    let Some(mut server) = start(&["--appendonly", "yes", "--appendfsync", "always"]) else { return };
    CREATE.iter().for_each(|line| ok(&server, line));
    run(&server, FILL);
    // One of these keys is in the shard of the document, so the change feed gets it between the two changes.
    let others = String::from_iter((0..300).map(|n| format!(" other:{n} 1")));
    for (turn, steps) in [
        "EXPIRE d:1 1000; WRITE",
        "WRITE; EXPIRE d:1 1000",
        "WRITE; OTHERS; HEXPIRE d:1 1000 FIELDS 1 tag",
        "PERSIST d:1; OTHERS; WRITE; OTHERS; EXPIRE d:1 1000",
        "WRITE; FT.SEARCH i *; EXPIRE d:1 1000",
    ]
    .iter()
    .enumerate()
    {
        let steps = steps.replace("WRITE", &format!("HSET d:1 text word{turn}"));
        run(&server, &format!("MULTI; {}; EXEC", steps.replace("OTHERS", &format!("MSET{others}"))));
        assert_eq!(count(&server, "i", &format!("word{turn}")), 1, "{turn}");
    }
    // A time in the past deletes the field.
    run(&server, "HEXPIREAT d:2 1 FIELDS 1 text; HGETEX d:1 EXAT 1 FIELDS 1 tag; PEXPIRE d:3 50");
    assert_eq!(matches(&server)[..2], [0, 1]);
    server.kill_and_restart();
    wait::until("the key has expired", || matches(&server) == [0, 1, 0]);
    assert_eq!(count(&server, "i", "word4"), 1);
}

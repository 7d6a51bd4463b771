//! An active-active site that is a cluster of two nodes, beside a site that is one server.

use std::collections::BTreeSet;

use e2e::cluster::slot;
use e2e::{Program, Server, dataset, wait};

use crate::support::archive::{Archive, flush, start_restored};
use crate::support::sites::{splices, words};
use crate::support::slot_migration::{begin, id, join, migrate, node, outcome};

#[rustfmt::skip]
const SITE: &[&str] = &[
    "--site-settle-time", "0", "--site-user", "sync", "--site-auth", "x", "--user", "sync", "on", "nopass", "~*", "+@all",
];

const UNSUPPORTED: &str = "is not supported on an active-active site";

/// What [`Deployment::write_concurrently`] must lead to.
const RESULTS: [(&str, &str); 5] = [
    ("GET {k}n", "10"),
    ("LRANGE {k}list 0 -1", "b c"),
    ("SORT {k}set ALPHA", "y z"),
    ("EXPIRETIME {k}set", "4000000000"),
    ("EXISTS {k}gone", "0"),
];

struct Deployment {
    /// The first node has the slot of `{k}`.
    eu: [Server; 2],
    us: Server,
}

fn run(server: &Server, lines: &str) {
    lines.split("; ").for_each(|line| assert!(!server.run(line).is_error(), "{line}"));
}

impl Deployment {
    /// `names` are the `site-name`s of the cluster's nodes. They do not know each other yet.
    fn start(names: [&str; 2], arguments: &[&str]) -> Option<Deployment> {
        e2e::rubellite_only!("active-active replication");
        let us = Server::start(&[&["--site-name", "us", "--databases", "1"], SITE].concat());
        let peers = format!("us=127.0.0.1:{}", us.port());
        let eu = names.map(|name| {
            let site = ["--site-name", name, "--site-peers", &peers];
            node(&Program::ours(), &[if name.is_empty() { &[] } else { &site[..] }, SITE, arguments].concat())
        });
        run(&us, &format!("CONFIG SET site-peers eu=127.0.0.1:{}", eu[1].port()));
        Some(Deployment { eu, us })
    }

    /// Cuts the links by switching their user off, or heals them.
    fn set_cut(&self, is_cut: bool) {
        let lines = if is_cut { "ACL SETUSER sync off; CLIENT KILL USER sync" } else { "ACL SETUSER sync on" };
        self.eu.iter().chain([&self.us]).for_each(|server| run(server, lines));
    }

    fn sync(&self) {
        let servers = self.eu.iter().chain([&self.us]);
        servers.clone().chain(servers).for_each(|server| assert_eq!(words(server, "SITE WAIT 0"), "1"));
    }

    /// Leaves the links cut, with writes and tombstones that the other site lacks.
    fn write_concurrently(&self) {
        run(&self.eu[0], "INCRBY {k}n 5; RPUSH {k}list a b; SADD {k}set x y; SET {k}gone v");
        self.sync();
        self.set_cut(true);
        run(&self.eu[0], "INCRBY {k}n 2; LPOP {k}list; SREM {k}set x; EXPIREAT {k}set 4000000000; DEL {k}gone");
        run(&self.us, "INCRBY {k}n 3; RPUSH {k}list c; SADD {k}set z");
    }

    fn check(&self, owner: &Server) {
        self.sync();
        for server in self.eu.iter().chain([&self.us]) {
            server.wait_for_info("site_unsettled", "0");
        }
        for server in [owner, &self.us] {
            assert_eq!(RESULTS.map(|(line, _)| (line, words(server, line))), RESULTS.map(|it| (it.0, it.1.to_owned())));
        }
        let count = |node| words(node, &format!("CLUSTER COUNTKEYSINSLOT {}", slot(b"k"))).parse::<u32>().unwrap();
        assert_eq!(self.eu.iter().map(count).sum::<u32>(), 3, "no copies or tombstones are left");
    }
}

/// Moves the slot while the links are cut, and back and forth while the peer writes to it.
fn reshard(move_slot: fn(&Server, &Server)) {
    let Some(sites) = Deployment::start(["eu"; 2], &[]) else { return };
    let [a, b] = &sites.eu;
    join(a, b);
    sites.write_concurrently();
    move_slot(a, b);
    sites.set_cut(false);
    sites.check(b);
    let (mut client, mut total) = (sites.us.connect(), 0);
    std::thread::scope(|scope| {
        let mover = scope.spawn(|| [(b, a), (a, b), (b, a)].map(|(from, to)| move_slot(from, to)));
        while !mover.is_finished() {
            total = client.run("INCR {k}total").integer();
        }
    });
    run(a, "INCR {k}total");
    sites.sync();
    assert_eq!([a, &sites.us].map(|server| words(server, "GET {k}total")), [(); 2].map(|()| (total + 1).to_string()));
}

#[test]
fn migrate_moves_metadata_and_tombstones() {
    reshard(|source, target| migrate(source, target, slot(b"k"), || {}));
}

#[test]
fn migrateslots_moves_metadata_and_tombstones() {
    reshard(|source, target| {
        begin(source, target);
        assert_eq!([outcome(source), outcome(target)], [Ok(()), Ok(())]);
    });
}

/// The records of a snapshot that hold the metadata of keys.
fn metadata(server: &Server) -> BTreeSet<Vec<u8>> {
    const FIELD: &[u8] = b"\xfa\x04site";
    run(server, "CONFIG SET rdbcompression no; SAVE");
    let file = std::fs::read(server.file("dump.rdb")).unwrap();
    let values = memchr::memmem::find_iter(&file, FIELD).map(|at| match &file[at + FIELD.len()..] {
        [high @ 0x40..0x80, low, rest @ ..] => &rest[..usize::from(u16::from_be_bytes([high - 0x40, *low]))],
        [len @ ..0x40, rest @ ..] => &rest[..usize::from(*len)],
        _ => panic!("a long record"),
    });
    values.filter(|value| value.starts_with(b"site u")).map(<[u8]>::to_vec).collect()
}

#[test]
fn counters_of_many_writers_migrate_as_splices() {
    const INCREMENTS: &str = "INCR {k}n; HINCRBY {k}h f 1; ZINCRBY {k}z 1 m";
    let Some(sites) = Deployment::start(["eu"; 2], &["--appendonly", "yes"]) else { return };
    let ([source, target], us) = (&sites.eu, &sites.us);
    join(source, target);
    let peers = format!("us=127.0.0.1:{}", us.port());
    let replica = node(&Program::ours(), &[&["--site-name", "eu", "--site-peers", &peers], SITE].concat());
    run(&replica, &format!("CLUSTER MEET 127.0.0.1 {}", target.port()));
    wait::until("a known primary", || !replica.run(&format!("CLUSTER REPLICATE {}", id(target))).is_error());
    replica.wait_for_sync();
    // Each promotion is a new writer.
    let mut count = 6;
    for _ in 0..count {
        run(us, &format!("REPLICAOF 127.0.0.1 {}; REPLICAOF NO ONE", us.port()));
        us.wait_for_info("site_state", "serving");
        run(us, INCREMENTS);
    }
    sites.sync();

    run(source, "DEBUG SLOTMIGRATION PREVENT-PAUSE 1");
    begin(source, target);
    wait::until("splices at the target", || {
        [source, us].into_iter().for_each(|server| run(server, INCREMENTS));
        count += 2;
        splices(target) >= 30
    });
    run(source, "DEBUG SLOTMIGRATION PREVENT-PAUSE 0");
    wait::until("the handover", || {
        run(us, INCREMENTS);
        count += 1;
        !target.run("GET {k}n").is_error()
    });
    assert_eq!([outcome(source), outcome(target)], [Ok(()), Ok(())]);
    run(target, INCREMENTS);
    sites.sync();
    for line in ["GET {k}n", "HGET {k}h f", "ZSCORE {k}z m"] {
        assert_eq!([target, us].map(|server| words(server, line)), [(); 2].map(|()| (count + 1).to_string()));
    }
    [target, us].into_iter().for_each(|server| server.wait_for_info("site_unsettled", "0"));
    let expected = metadata(target);
    assert_eq!(expected.len(), 3);
    wait::until("equal metadata on the replica", || metadata(&replica) == expected);
    sites.set_cut(true);
    dataset::reload(&mut target.connect(), "LOADAOF");
    assert_eq!(metadata(target), expected);
}

#[test]
fn a_cluster_that_is_restored_in_the_middle_of_a_migration_keeps_its_metadata() {
    let archive = Archive::in_directory();
    let Some(mut sites) = Deployment::start(["eu"; 2], &["--archive-url", &archive.url]) else { return };
    let [a, b] = &sites.eu;
    join(a, b);
    sites.eu.iter().for_each(flush);
    sites.write_concurrently();
    run(a, "ARCHIVE BASE");
    run(b, &format!("CLUSTER SETSLOT {} IMPORTING {}", slot(b"k"), id(a)));
    run(a, &format!("CLUSTER SETSLOT {} MIGRATING {}", slot(b"k"), id(b)));
    run(a, &format!("MIGRATE 127.0.0.1 {} \"\" 0 60000 KEYS {{k}}n {{k}}list {{k}}gone", b.port()));
    sites.eu.iter().chain(&sites.eu).for_each(flush);
    sites.eu.iter_mut().for_each(Server::kill);
    start_restored(&archive, &[], &mut sites.eu);
    sites.set_cut(false);
    let is_up = |node: &Server| node.run("CLUSTER INFO").text().contains("cluster_state:ok");
    wait::until("the restored cluster", || sites.eu.iter().all(is_up));
    sites.check(sites.eu.iter().find(|node| !node.run("GET {k}n").is_error()).unwrap());
}

#[test]
fn an_open_slot_delays_only_its_own_expiry_and_new_addresses_replace_learned_ones() {
    let Some(sites) = Deployment::start(["eu"; 2], &[]) else { return };
    let ([a, b], us) = (&sites.eu, &sites.us);
    join(a, b);
    run(a, "SET {k}open v");
    run(b, &format!("CLUSTER SETSLOT {} IMPORTING {}", slot(b"k"), id(a)));
    run(a, &format!("CLUSTER SETSLOT {} MIGRATING {}", slot(b"k"), id(b)));
    run(a, "PEXPIRE {k}open 1; SET other v PX 2");
    sites.sync();
    for server in [a, us] {
        wait::until("active expiry", || words(server, "DBSIZE") == "1");
    }
    assert_eq!(words(a, &format!("CLUSTER GETKEYSINSLOT {} 9", slot(b"k"))), "{k}open");

    run(us, &format!("CONFIG SET site-peers eu=127.0.0.1:{}", e2e::ports::claim()));
    wait::until("a link that is down", || us.info("site_peer_eu").contains("Connection refused"));
}

#[test]
fn the_keys_of_a_slot_that_is_taken_away_come_from_the_peer() {
    let Some(sites) = Deployment::start(["eu"; 2], &[]) else { return };
    let [a, b] = &sites.eu;
    join(a, b);
    sites.write_concurrently();
    sites.set_cut(false);
    sites.sync();
    run(b, &format!("CLUSTER SETSLOT {} NODE {}", slot(b"k"), id(b)));
    a.wait_for_log(&format!("3 keys of slot {}, which another node claims, are deleted", slot(b"k")));
    wait::until("the keys", || words(b, "DBSIZE") == "3");
    sites.check(b);
}

#[test]
fn an_array_of_a_plain_node_is_not_imported_and_keeps_the_links_down_after_a_failover() {
    let Some(sites) = Deployment::start(["", "eu"], &[]) else { return };
    let ([plain, site], us) = (&sites.eu, &sites.us);
    join(plain, site);
    run(plain, "ARSET {k}one 0 v; ARSET {k}two 0 v; SET {k}mine v");
    begin(plain, site);
    assert!(outcome(plain).is_err());
    assert!(outcome(site).is_err_and(|message| message.contains(UNSUPPORTED)));

    run(plain, "CLUSTER DELSLOTS 16383; CLUSTER ADDSLOTS 16383");
    run(site, &format!("CLUSTER DELSLOTS 16383; CLUSTER REPLICATE {}", id(plain)));
    site.wait_for_sync();
    wait::until("the last slot", || site.run("CLUSTER INFO").text().contains("cluster_state:ok"));
    run(us, "SET {k}one theirs");
    run(site, "CLUSTER FAILOVER TAKEOVER");
    let reason = format!("{UNSUPPORTED}: it is an array");
    wait::until(|| site.info("site_peer_us"), || site.info("site_peer_us").contains(&reason));
    assert!(site.run("SITE HELLO us eu").to_string().contains(&reason));
    run(site, "DEL {k}two");
    assert_eq!([words(site, "SITE WAIT 1200"), words(site, "TYPE {k}one"), words(us, "DBSIZE")], ["0", "array", "1"]);
    run(site, "DEL {k}one");
    assert_eq!([site, us].map(|server| words(server, "SITE WAIT 0")), ["1", "1"]);
    assert_eq!([site, us].map(|server| words(server, "MGET {k}one {k}mine")), ["theirs v"; 2]);
}

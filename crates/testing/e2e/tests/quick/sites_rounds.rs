//! What the links between active-active sites carry: whole transactions, messages, patches, flushes, evictions and checks.

use e2e::{Server, dataset, wait};

use crate::support::sites::{Sites, words};

fn sent_bytes(server: &Server) -> usize {
    server.info("site_sent_bytes").parse().unwrap()
}

/// Bytes that do not compress.
fn noise(len: usize) -> Vec<u8> {
    let step = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(Some(len as u64), step).map(|state| (state >> 56) as u8).take(len).collect()
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn transactions_arrive_whole_and_before_the_messages_that_follow_them() {
    let Some(sites) = Sites::start(2, &["--io-threads", "2"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let (mut writer, mut reader, mut subscriber) = (eu.connect(), us.connect(), us.connect());
    let keys = Vec::from_fn(40, |n| format!("k{n}"));
    subscriber.run("SUBSCRIBE done");
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in (1..=200).map(|round: u32| round.to_string()) {
                let increments = keys.iter().map(|key| vec!["INCR", key]);
                let end = [vec!["EXEC"], vec!["PUBLISH", "done", &round]];
                writer.pipeline(&[vec!["MULTI"]].into_iter().chain(increments).chain(end).collect::<Vec<_>>()).unwrap();
            }
        });
        for round in 1..=200 {
            assert_eq!(subscriber.receive().unwrap().items()[2].text(), round.to_string());
            let values = reader.run(&format!("MGET {}", keys.join(" ")));
            let first = &values.items()[0];
            assert!(
                values.items().iter().all(|it| it == first) && first.text().parse::<u32>().unwrap() >= round,
                "{values}"
            );
        }
    });
    subscriber.run("SSUBSCRIBE shard");
    eu.run("EVAL \"redis.call('SPUBLISH', 'shard', 'scripted')\" 0");
    assert_eq!(subscriber.receive().unwrap().items()[2].text(), "scripted");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn small_changes_of_a_long_string_are_sent_as_patches_and_conflicts_as_values() {
    let Some(sites) = Sites::start(2, &["--appendonly", "yes"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    eu.connect().call(&[&b"SET"[..], b"big", &noise(200_000)]).unwrap();
    eu.run(&format!("PFADD hll {}", Vec::from_fn(5000, |n| n.to_string()).join(" ")));
    sites.sync();
    let before = sent_bytes(eu) + sent_bytes(us);
    let lines = [
        "EXPIRE big 900",
        "SETBIT big 1700000 1",
        "APPEND big x",
        "BITFIELD big INCRBY u9 #7 3",
        "SETRANGE big 9 abc",
        "PFADD hll a b c",
    ];
    for (line, server) in lines.iter().zip([eu, eu, us].iter().cycle()) {
        server.run(line);
        sites.sync();
    }
    assert!(sent_bytes(eu) + sent_bytes(us) - before < 100_000);
    dataset::reload(&mut us.connect(), "LOADAOF");
    sites.sync();
    sites.route(1, |_| true);
    us.run("SETRANGE big 0 us");
    let mut subscriber = us.connect();
    subscriber.run("SUBSCRIBE news");
    eu.connect().pipeline(&[vec!["SETRANGE", "big", "0", "eu"], vec!["PUBLISH", "news", "kept"]]).unwrap();
    assert_eq!(subscriber.receive().unwrap().items()[2].text(), "kept");
    assert_eq!(words(us, "GETRANGE big 0 1"), "eu");
    sites.heal();
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn concurrent_additions_to_a_hyperloglog_send_their_changes_and_a_missed_patch_spares_other_strings() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    for (key, len) in [("big", 500_000), ("small", 1000)] {
        eu.connect().call(&[&b"SET"[..], key.as_bytes(), &noise(len)]).unwrap();
    }
    let elements = Vec::from_fn(20_000, |n| n.to_string()).join(" ");
    ["hll", "expected"].iter().for_each(|key| drop(eu.run(&format!("PFADD {key} {elements}"))));
    sites.sync();
    // The writes of `us` stay there, so they are concurrent with those of `eu`.
    sites.route(1, |_| true);
    us.run("APPEND small us");
    let before = sent_bytes(eu);
    eu.connect()
        .pipeline(&["MULTI", "APPEND small eu", "APPEND big x", "EXEC"].map(|it| it.split(' ').collect()))
        .unwrap();
    eu.run("SITE WAIT 0");
    for n in 0..40 {
        us.run(&format!("PFADD hll us{n}"));
        eu.run(&format!("PFADD hll eu{n}"));
        eu.run("APPEND big x");
        eu.run("SITE WAIT 0");
    }
    let sent = sent_bytes(eu) - before;
    assert!(sent < 150_000, "{sent}");
    sites.heal();
    (0..40).for_each(|n| drop(eu.run(&format!("PFADD expected us{n} eu{n}"))));
    assert_eq!(words(us, "PFCOUNT hll"), words(eu, "PFCOUNT expected"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn reads_count_for_eviction_at_all_sites() {
    let Some(sites) = Sites::start(2, &["--maxmemory-policy", "allkeys-lru", "--lfu-decay-time", "0"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    eu.run("MSET hot v cold v");
    sites.sync();
    let idle = |key: &str| us.run(&format!("OBJECT IDLETIME {key}")).integer();
    wait::until("a key that is used", || {
        ["GET hot", "EXISTS cold"].iter().for_each(|line| drop(eu.run(line)));
        idle("cold") > idle("hot") + 2
    });
    for server in [eu, us] {
        server.connect().expect("CONFIG SET maxmemory-policy allkeys-lfu lfu-log-factor 0", "OK");
    }
    eu.run("MSET often v never v");
    sites.sync();
    let frequency = |key: &str| us.run(&format!("OBJECT FREQ {key}")).integer();
    eu.connect().run_all(&["GET often"; 100]).unwrap();
    wait::until("a raised counter", || !eu.run("GET often").is_error() && frequency("often") > 100);
    assert!(frequency("never") < 10);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_change_goes_around_a_broken_link() {
    let Some(sites) = Sites::start(3, &[]) else { return };
    sites.route(0, |to| to == 2);
    wait::until("a relayed counter", || {
        sites.servers[0].run("INCR hot").integer() > 0 && words(&sites.servers[2], "EXISTS hot") == "1"
    });
    sites.heal();
}

#[test]
fn a_link_is_compressed_and_exempt_from_client_limits() {
    let Some(sites) = Sites::start(2, &["--maxmemory-clients", "1mb", "--client-query-buffer-limit", "1mb"]) else {
        return;
    };
    sites.servers[0].run("SETBIT bitmap 20000000 1");
    sites.sync();
    assert!(sent_bytes(&sites.servers[0]) < 250_000);
}

#[test]
fn site_flush_is_closed_with_flushall() {
    e2e::rubellite_only!("sites");
    for name in ["", "secret"] {
        let site = e2e::Server::start(&["--site-name", "eu", "--rename-command", "FLUSHALL", name]);
        site.connect().expect("SET key value", "OK");
        assert!(site.run("SITE FLUSH").to_string().contains("unknown command 'FLUSHALL'"));
        site.connect().expect("DBSIZE", "(integer) 1");
    }
}

#[test]
fn flushes_reach_all_sites_and_obey_the_acl() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let mut client = eu.connect();
    let members = Vec::from_fn(100, |n| n.to_string()).join(" ");
    for (flush, left) in [
        ("FLUSHDB", 1),
        ("MULTI; FLUSHDB ASYNC; EXEC", 1),
        ("FLUSHALL SYNC", 0),
        ("EVAL \"redis.call('FLUSHALL')\" 0", 0),
    ] {
        let mut run = |lines: &str| lines.split("; ").for_each(|line| assert!(!client.run(line).is_error(), "{line}"));
        run(&format!("SELECT 1; SET k v; SELECT 0; SADD s {members}; DEL s; SADD s new; RPUSH l a"));
        sites.sync();
        run(flush);
        sites.sync();
        assert_eq!(words(us, "INFO keyspace").matches("keys=").count(), left, "{flush}");
    }
    ["ACL SETUSER app on nopass ~* +@all -flushall", "AUTH app any"].iter().for_each(|line| client.expect(line, "OK"));
    assert!(client.run("SITE FLUSH").to_string().contains("NOPERM"));
}

#[test]
fn an_eviction_is_a_delete_at_all_sites() {
    let Some(sites) = Sites::start(2, &["--maxmemory-policy", "allkeys-lru"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    eu.connect()
        .expect(&format!("CONFIG SET maxmemory {}", eu.info("used_memory").parse::<u64>().unwrap() + (3 << 20)), "OK");
    let mut client = eu.connect();
    (0..400).for_each(|n| assert_eq!(client.run(&format!("SETRANGE k{n} 20000 v")).integer(), 20_001));
    eu.run("CONFIG SET maxmemory 0");
    sites.sync();
    let (left, evicted) = (us.run("DBSIZE").integer(), eu.info("evicted_keys").parse::<i64>().unwrap());
    assert!(left > 20 && evicted > 20 && left + evicted == 400, "{left} {evicted}");
}

#[test]
fn a_script_cannot_keep_its_writes_from_the_aof() {
    let Some(sites) = Sites::start(2, &["--appendonly", "yes"]) else { return };
    sites.servers[0].run("EVAL \"redis.set_repl(redis.REPL_NONE) redis.call('SET', KEYS[1], 1)\" 1 k");
    dataset::reload(&mut sites.servers[0].connect(), "LOADAOF");
    assert_eq!(words(&sites.servers[0], "GET k"), "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_check_finds_a_value_that_was_altered_in_a_file() {
    let Some(mut sites) = Sites::start(2, &["--site-settle-time", "0", "--rdbchecksum", "no"]) else { return };
    let check = |sites: &Sites| sites.servers[0].run("SITE CHECK s1").items()[0].items().to_vec();
    sites.servers[0].run("MSET foo original bar other");
    sites.sync();
    sites.settle();
    assert_eq!(check(&sites)[3].text(), "equal");
    sites.servers[1].shut_down("SAVE");
    assert_eq!(check(&sites)[3].text(), "unavailable");
    let path = sites.servers[1].file("dump.rdb");
    let mut dump = std::fs::read(&path).unwrap();
    let at = dump.windows(8).position(|bytes| bytes == b"original").unwrap();
    dump[at] = b'O';
    std::fs::write(&path, dump).unwrap();
    sites.servers[1].boot();
    sites.servers.iter().for_each(|server| drop(server.run("SITE WAIT 0")));
    let result = check(&sites);
    assert_eq!((result[3].text(), result[13].items()[0].integer()), ("different".into(), 12182));
    assert!(sites.servers[0].run("SITE CHECK nobody").is_error());
}

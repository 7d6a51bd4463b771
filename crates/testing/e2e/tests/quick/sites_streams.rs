//! Streams, consumer groups and hash field expiry across active-active sites.

use e2e::{Reply, Server, dataset, wait};

use crate::support::sites::{Sites, pass_deadlines, words};

fn run(server: &Server, lines: &str) {
    let mut client = server.connect();
    for line in lines.split("; ") {
        let reply = client.run(line);
        assert!(!reply.is_error(), "{line}: {reply}");
    }
}

/// The first value of each entry.
fn values(entries: &Reply) -> String {
    entries.items().iter().map(|entry| entry.items()[1].items()[1].text()).collect::<Vec<_>>().join(" ")
}

fn range(server: &Server, key: &str) -> String {
    values(&server.run(&format!("XRANGE {key} - +")))
}

/// The same for a reply of `XREAD` or `XREADGROUP`.
fn delivered(reply: &Reply) -> String {
    assert!(!reply.is_error(), "{reply}");
    if let Reply::Array(streams) = reply { values(&streams[0].items()[1]) } else { String::new() }
}

fn read(server: &Server, options: &str) -> String {
    delivered(&server.run(&format!("XREADGROUP GROUP g worker {options} STREAMS s >")))
}

/// Runs commands at the first site and then at the second, while the link is cut.
fn concurrently(sites: &Sites, first: &str, second: &str) {
    sites.sync();
    sites.cut();
    run(&sites.servers[0], first);
    run(&sites.servers[1], second);
    sites.heal();
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn concurrent_entries_all_stay_and_deletes_cancel_what_they_have_seen() {
    let Some(sites) = Sites::start(2, &["--site-settle-time", "0"]) else { return };
    run(&sites.servers[0], "XADD trimmed 1-0 f a; XADD deleted 1-0 f a; XGROUP CREATE deleted g 0; XADD again 9-0 f a");
    concurrently(
        &sites,
        "XADD auto 5-* f a; XADD same 1-0 f a; XADD trimmed MAXLEN 1 3-0 f c; DEL deleted again; XADD again 1-0 f b",
        "XADD auto 5-* f a; XADD same 1-0 f b; XADD trimmed 2-0 f b; XADD deleted 2-0 f b; XADD empty MAXLEN 0 7-0 f a",
    );
    sites.settle();
    for server in &sites.servers {
        let found = ["auto", "same", "trimmed", "deleted", "again"].map(|key| range(server, key));
        assert_eq!(found, ["a a", "b", "b c", "b", "b"]);
        assert_eq!(["TYPE empty", "XINFO GROUPS deleted"].map(|line| words(server, line)), ["stream", ""]);
        assert!(server.run("XADD empty 7-0 f a").is_error());
        assert_eq!(server.info("site_tombstones"), "0");
    }
    run(&sites.servers[1], "XADD again 2-0 f c; DEL auto same trimmed deleted again empty");
    sites.sync();
    assert_eq!(words(&sites.servers[0], "DBSIZE"), "0");
}

#[test]
fn entries_that_name_only_their_time_all_stay() {
    let Some(sites) = Sites::start(2, &["--appendonly", "yes"]) else { return };
    concurrently(&sites, "XADD s 110 f a", "XADD s 110 f a");
    dataset::reload(&mut sites.servers[0].connect(), "LOADAOF");
    dataset::assert_equal(&sites.servers[0], &sites.servers[1]);
    assert_eq!(range(&sites.servers[0], "s"), "a a");
    assert!(sites.servers[0].run("XADD s 110 f b").to_string().contains("equal or smaller"));
}

/// With so many keys, some share a keyspace shard, and the changes of one key then arrive in several merges.
#[test]
fn streams_that_are_created_again_take_their_new_last_id() {
    let Some(sites) = Sites::start(2, &["--site-settle-time", "0", "--threads", "2"]) else { return };
    let for_all = |command: &str| Vec::from_fn(300, |n| command.replace('#', &n.to_string())).join("; ");
    run(&sites.servers[0], &for_all("XADD s# 9-0 f a"));
    concurrently(&sites, &format!("DEL {}; {}", for_all("s#").replace(';', ""), for_all("XADD s# 1-0 f b")), "PING");
    run(&sites.servers[1], &for_all("XADD s# 2-0 f c"));
}

#[test]
fn a_script_that_adds_and_trims_wakes_a_reader_at_the_other_site() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let mut reader = us.connect();
    reader.send(&["XREAD", "BLOCK", "0", "STREAMS", "s", "$"]).unwrap();
    us.wait_for_info("blocked_clients", "1");
    let script = "for n = 1, 500 do redis.call('XADD', KEYS[1], 'MAXLEN', '~', 10, '*', 'f', n) end \
                  return redis.call('XTRIM', KEYS[1], 'MAXLEN', 1)";
    assert!(eu.connect().call(&["EVAL", script, "1", "s"]).unwrap().integer() > 0);
    assert_eq!(delivered(&reader.receive().unwrap()), "500");
    sites.sync();
}

#[test]
fn workers_that_move_to_the_other_site_get_exactly_what_is_not_acknowledged() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    concurrently(&sites, "XGROUP CREATE s g $ MKSTREAM", "XGROUP CREATE s g $ MKSTREAM");
    run(eu, "XADD s 1-0 f a; XADD s 2-0 f b; XADD s 3-0 f c; XADD s 4-0 f d; XADD s 5-0 f e");
    assert_eq!([read(eu, "COUNT 3"), read(eu, "COUNT 1 NOACK")], ["a b c", "d"]);
    run(eu, "XACK s g 1 3");
    sites.sync();
    assert_eq!([read(us, "COUNT 1"), read(us, ""), read(us, "")], ["b", "e", ""]);
    assert_eq!(words(us, "XACK s g 2 5"), "2");
    sites.sync();
    assert_eq!((read(eu, ""), eu.run("XPENDING s g").items()[0].integer()), (String::new(), 0));
    assert_eq!(eu.run("XINFO GROUPS s"), us.run("XINFO GROUPS s"));

    run(eu, "XGROUP SETID s g 2");
    sites.sync();
    assert_eq!(read(us, ""), "c d e");
    run(us, "XACK s g 4; COPY s other; RENAME other s");
    sites.sync();
    assert_eq!(read(eu, ""), "c e");
    concurrently(&sites, "XGROUP DESTROY s g", "XACK s g 3");
    assert_eq!(words(us, "XINFO GROUPS s"), "");
}

#[test]
fn a_late_entry_reaches_its_group_the_replicas_and_the_files() {
    let Some(sites) = Sites::start(2, &["--appendonly", "yes", "--repl-diskless-sync-delay", "0"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let port = eu.port().to_string();
    let replicas = ["s0", ""].map(|name| Server::start(&["--site-name", name, "--replicaof", "127.0.0.1", &port]));
    replicas.iter().for_each(|replica| replica.wait_for_sync());
    sites.cut();
    run(eu, "XADD s 9-0 f z; XGROUP CREATE s g 0");
    assert_eq!(read(eu, "NOACK"), "z");
    let mut worker = eu.connect();
    worker.send(&["XREADGROUP", "GROUP", "g", "w", "COUNT", "1", "BLOCK", "0", "NOACK", "STREAMS", "s", ">"]).unwrap();
    eu.wait_for_info("blocked_clients", "1");
    run(us, "XADD s 1-0 f a; XADD s 2-0 f b; XADD s 3-0 f c; XADD s 4-0 f d");
    sites.heal();
    assert_eq!(delivered(&worker.receive().unwrap()), "a");
    run(us, "XDEL s 3");
    sites.sync();
    assert_eq!(eu.run("XPENDING s g").items()[0].integer(), 2);
    for replica in &replicas {
        dataset::wait_until_equal(eu, replica);
        assert_eq!(replica.run("XINFO GROUPS s"), eu.run("XINFO GROUPS s"));
    }
    ["LOADAOF", "RELOAD"].iter().for_each(|how| dataset::reload(&mut eu.connect(), how));
    run(&replicas[0], "REPLICAOF NO ONE");
    assert_eq!([eu, us, &replicas[0]].map(|server| read(server, "")), ["b d"; 3]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_streams_and_field_deadlines_of_a_plain_dump_reach_the_peer() {
    let Some(mut sites) = Sites::start(2, &[]) else { return };
    let plain = Server::start(&[]);
    run(&plain, "XADD s 1-0 f a; XADD s 2-0 f b; XADD s 3-0 f c; XGROUP CREATE s g 0; HSETEX h EX 900 FIELDS 1 f v");
    assert_eq!(read(&plain, "COUNT 2"), "a b");
    run(&plain, "XACK s g 2; SAVE");
    std::fs::copy(plain.file("dump.rdb"), sites.servers[0].file("dump.rdb")).unwrap();
    sites.servers[0].kill_and_restart();
    sites.sync();
    dataset::assert_equal(&plain, &sites.servers[1]);
    assert_eq!(read(&sites.servers[1], ""), "a c");
}

#[test]
fn the_longest_deadline_of_a_field_wins() {
    const SOON: i64 = 9_000_000_000;
    let Some(sites) = Sites::start(2, &[]) else { return };
    let (later, latest) = (SOON + 1, SOON + 2);
    run(&sites.servers[0], &format!("HSETEX h EXAT {later} FIELDS 6 a 1 b 1 c 1 d 1 e 1 f 1"));
    concurrently(
        &sites,
        &format!("HEXPIREAT h {latest} FIELDS 1 a; HPERSIST h FIELDS 1 b; HSET h c 2; HINCRBY h d 1; HDEL h e f"),
        &format!("HEXPIREAT h {SOON} FIELDS 5 a b c d e; HINCRBYFLOAT h f 0.5"),
    );
    for server in &sites.servers {
        let times: Vec<_> =
            server.run("HEXPIRETIME h FIELDS 6 a b c d e f").items().iter().map(Reply::integer).collect();
        assert_eq!(times, [latest, -1, -1, SOON, -2, later]);
        assert_eq!(words(server, "HMGET h c d f"), "2 2 0.5");
    }
}

#[test]
fn a_field_gets_no_deadline_of_a_value_that_has_lost() {
    const AT: i64 = 9_000_000_000;
    let Some(sites) = Sites::start(2, &[]) else { return };
    run(&sites.servers[0], "HSETEX h EX 900 FIELDS 2 persisted old kept old");
    concurrently(
        &sites,
        &format!("HSET h set denied; HPERSIST h FIELDS 1 persisted; HEXPIREAT h {AT} FIELDS 1 kept"),
        &format!("HSETEX h EXAT {AT} FIELDS 2 set new persisted new; HSETEX h KEEPTTL FIELDS 1 kept new"),
    );
    for server in &sites.servers {
        assert_eq!(words(server, "HVALS h"), "new new new");
        let times = server.run("HEXPIRETIME h FIELDS 3 set persisted kept");
        assert_eq!(times.items().iter().map(Reply::integer).collect::<Vec<_>>(), [AT; 3]);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_field_expires_everywhere_unless_a_peer_has_extended_it() {
    let Some(sites) = Sites::start(2, &["--site-settle-time", "0"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    run(eu, "HSET h kept v gone v counted 5; HSET emptied f v");
    sites.sync();
    sites.cut();
    run(eu, "HINCRBY h window 9; HPEXPIRE emptied 1 FIELDS 1 f");
    pass_deadlines(eu, || run(eu, "HPEXPIRE h 50 FIELDS 4 kept gone counted window"));
    assert_eq!(words(eu, "HKEYS h"), "");
    run(eu, "HINCRBY h counted 1");
    run(us, "HEXPIRE h 900 FIELDS 1 kept; HINCRBY h window 1");
    (0..2).for_each(|from| sites.route(from, |_| false));
    wait::until("active expiry", || [eu, us].iter().all(|it| words(it, "DBSIZE") == "1" && words(it, "HLEN h") == "3"));
    sites.sync();
    sites.settle();
    assert_eq!([words(eu, "HMGET h kept counted window"), eu.info("site_tombstones")], ["v 1 1", "0"]);
}

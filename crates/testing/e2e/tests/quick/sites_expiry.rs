//! Keys and fields that expire at one active-active site while another extends them.

use e2e::{Server, dataset, wait};

use crate::support::sites::{Sites, words};

/// Runs commands, and returns their replies.
fn run(server: &Server, lines: &str) -> String {
    let replies = lines.split("; ").map(|line| {
        let reply = server.run(line);
        assert!(!reply.is_error(), "{line}: {reply}");
        reply.to_string()
    });
    replies.collect::<Vec<_>>().join("\n")
}

/// During a cut, the first site lets keys expire that the second has extended.
fn expire_extended(sites: &Sites, keys: &[&str]) {
    sites.sync();
    sites.cut();
    for key in keys {
        run(&sites.servers[1], &format!("EXPIRE {key} 900"));
        run(&sites.servers[0], &format!("PEXPIRE {key} 1"));
    }
    wait::until("hidden keys", || words(&sites.servers[0], &format!("EXISTS {}", keys.join(" "))) == "0");
}

/// A correction can take a third round.
fn heal(sites: &Sites) {
    (0..sites.servers.len()).for_each(|from| sites.route(from, |_| false));
    sites.servers.iter().for_each(|server| drop(server.run("SITE WAIT 0")));
    sites.sync();
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn keys_that_were_dropped_for_memory_return_with_their_extension() {
    const READS: &str = "GET string; STRLEN long; GET counter; HMGET hash a b; HEXPIRETIME hash FIELDS 2 a b; \
        SORT set ALPHA; ZSCORE zset a; LRANGE list 0 -1; XRANGE stream - +; JSON.GET json; SCARD many";
    let arguments = ["--site-backlog-size", "1kb", "--site-settle-time", "0", "--appendonly", "yes"];
    let Some(sites) = Sites::start(3, &arguments) else { return };
    let [eu, us, _] = &sites.servers[..] else { unreachable!() };
    run(us, "SET string v; SETRANGE long 900 v; INCRBY counter 5; HSET hash a 1; HSETEX hash EX 900 FIELDS 1 b 2");
    run(us, "SADD set a b; ZADD zset 1 a; RPUSH list a b; XADD stream 1-0 f v; JSON.SET json $ 7; SET gone v");
    run(us, &format!("SADD many {}", Vec::from_fn(200, |n| n.to_string()).join(" ")));
    let expected = run(us, READS);
    expire_extended(&sites, &["string", "long", "counter", "hash", "set", "zset", "list", "stream", "json", "many"]);
    run(eu, "PEXPIRE gone 1; CONFIG SET maxmemory 1");
    wait::until("dropped keys", || words(eu, "DBSIZE") == "0");
    run(eu, "CONFIG SET maxmemory 0");
    wait::until("an overflowed backlog", || eu.info("site_unsettled").parse::<u32>().unwrap() < 50);
    dataset::reload(&mut eu.connect(), "LOADAOF");
    (0..3).for_each(|from| sites.route(from, |_| false));
    wait::until("the extended keys", || sites.servers.iter().all(|it| words(it, "DBSIZE") == "10"));
    heal(&sites);
    assert_eq!(run(eu, READS), expected);
}

#[test]
fn a_write_to_an_expired_key_deletes_only_what_it_names() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let eu = &sites.servers[0];
    run(eu, "MSET touched v deleted v; SETRANGE long 900 v; INCRBY counter 5; SADD added a; SADD removed a b");
    expire_extended(&sites, &["touched", "deleted", "long", "counter", "added", "removed"]);
    run(
        eu,
        "EXPIRE touched 9; SET deleted w XX; DEL deleted; SET long w XX; INCR counter; SADD added b; SREM removed a",
    );
    // The extension arrives before the peer learns of the expiry, and is replaced by another.
    sites.route(1, |_| false);
    run(&sites.servers[1], "SITE WAIT 0");
    run(eu, "EXPIRE added 800");
    heal(&sites);
    let reads = ["GET touched", "EXISTS deleted", "STRLEN long", "GET counter", "SORT added ALPHA", "SMEMBERS removed"];
    assert_eq!(reads.map(|line| words(eu, line)), ["v", "0", "901", "6", "a b", "b"]);
    assert!(eu.run("TTL counter").integer() > 0);
}

#[test]
fn a_field_that_was_dropped_returns_with_its_extension() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    run(eu, "HSET h kept v counted 5 gone v; HSET emptied f v");
    sites.sync();
    sites.cut();
    run(us, "HEXPIRE h 900 FIELDS 2 kept counted; HEXPIRE emptied 900 FIELDS 1 f");
    run(eu, "HPEXPIRE h 1 FIELDS 3 kept counted gone; HPEXPIRE emptied 1 FIELDS 1 f");
    wait::until("hidden fields", || words(eu, "HKEYS h").is_empty());
    run(eu, "HINCRBY h counted 1; CONFIG SET maxmemory 1");
    wait::until("dropped fields", || words(eu, "HLEN h") == "1" && words(eu, "DBSIZE") == "1");
    run(eu, "CONFIG SET maxmemory 0");
    heal(&sites);
    assert_eq!(["HLEN h", "HMGET h kept counted", "HGET emptied f"].map(|line| words(eu, line)), ["2", "v 6", "v"]);
}

//! What counts as memory: the data of everybody, not the haste or slowness of one client.

use e2e::{Connection, Server, wait};

/// Sets `count` keys of 1,000 bytes.
fn fill(client: &mut Connection, count: usize) {
    let value = "x".repeat(1000);
    let sets: Vec<Vec<String>> = Vec::from_fn(count, |i| vec!["SET".into(), format!("k{i}"), value.clone()]);
    client.pipeline(&sets).expect("replies");
}

fn number(server: &Server, field: &str) -> usize {
    server.info(field).parse().expect("a number")
}

#[test]
fn a_slow_reader_costs_nobody_a_key() {
    let server = Server::start(&["--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru"]);
    let (mut slow, mut other) = (server.connect(), server.connect());
    fill(&mut other, 3000);
    let words: Vec<String> =
        std::iter::once("MGET".into()).chain((0..18_000).map(|i| format!("k{}", i % 300))).collect();
    slow.send(&words).expect("it is sent");
    wait::until("the reply is made", || number(&server, "used_memory") > 14 << 20);
    for i in 0..20 {
        other.expect(&format!("SET n{i} 1"), "OK");
    }
    other.expect("DBSIZE", "(integer) 3020");
    let reply = slow.receive().expect("the reply");
    assert!(reply.items().len() == 18_000 && reply.items().iter().all(|item| item.text().len() >= 1000));
    wait::until("its memory is free", || number(&server, "used_memory") < 12 << 20);
}

#[test]
fn a_pipeline_of_large_replies_takes_the_memory_of_a_few() {
    let server = Server::start(&[]);
    let mut client = server.connect();
    client.call(&["SET", "big", &"x".repeat(1 << 20)]).expect("a reply");
    let replies = client.pipeline(&vec![vec!["GET", "big"]; 200]).expect("replies");
    assert!(replies.iter().all(|reply| reply.bytes().is_some_and(|bytes| bytes.len() == 1 << 20)));
    // A reader that gets no processor for a moment is not waited for, so it may be more than a few.
    assert!(number(&server, "used_memory_peak") < 160 << 20);
}

#[test]
fn what_is_flushed_makes_room_also_while_it_is_saved() {
    let server = Server::start(&["--maxmemory", "20mb", "--rdb-key-save-delay", "1000"]);
    let mut client = server.connect();
    fill(&mut client, 30_000);
    assert!(number(&server, "used_memory") > 18 << 20);
    client.run("BGSAVE");
    server.wait_for_info("rdb_bgsave_in_progress", "1");
    client.expect("FLUSHDB SYNC", "OK");
    client.call(&["SET", "large", &"x".repeat(4 << 20)]).expect("a reply");
    client.expect("SET k v", "OK");
    server.wait_for_info("rdb_bgsave_in_progress", "1");
}

/// A table that doubles would take some hundred kilobytes at once, and keys would have to go for it.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn tables_grow_by_steps_for_which_no_key_is_evicted() {
    let server = Server::start(&["--threads", "1", "--maxmemory-policy", "allkeys-random"]);
    let mut client = server.connect();
    for round in 0..400 {
        let limit = number(&server, "used_memory") + (48 << 10);
        let mut commands = vec![format!("CONFIG SET maxmemory {limit}")];
        commands.extend((0..100).map(|i| format!("SET k{round}:{i} v")));
        let commands: Vec<Vec<&str>> = commands.iter().map(|line| line.split(' ').collect()).collect();
        client.pipeline(&commands).expect("replies");
        client.expect("CONFIG SET maxmemory 0", "OK");
    }
    client.expect("DBSIZE", "(integer) 40000");
}

#[test]
fn a_database_costs_nothing_until_it_has_a_key() {
    let mut server = Server::start(&["--databases", "10000"]);
    assert!(number(&server, "used_memory") < 20 << 20);
    let mut client = server.connect();
    client.expect("SELECT 9999", "OK");
    client.expect("SET k v", "OK");
    client.expect("SWAPDB 9999 77", "OK");
    assert!(server.info("db77").starts_with("keys=1,"));
    client.expect("SAVE", "OK");
    server.kill_and_restart();
    assert!(server.info("db77").starts_with("keys=1,"));
    assert_eq!(server.info("db9999"), "");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn large_values_do_not_outrun_the_eviction_of_small_ones() {
    // The shortest time slices: a write needs many of them.
    let limits = ["--maxmemory", "10mb", "--maxmemory-policy", "allkeys-random", "--maxmemory-eviction-tenacity", "0"];
    for threads in ["1", "3"] {
        let server = Server::start(&[&limits[..], &["--threads", threads]].concat());
        let mut client = server.connect();
        client.expect("DEBUG POPULATE 30000 small 200", "OK");
        let value = "x".repeat(200_000);
        let sets: Vec<Vec<String>> = Vec::from_fn(100, |i| vec!["SET".into(), format!("large{i}"), value.clone()]);
        assert!(client.pipeline(&sets).expect("replies").iter().all(|reply| reply.to_string() == "OK"));
        let (used, peak) = (number(&server, "used_memory"), number(&server, "used_memory_peak"));
        assert!(used < 12 << 20 && peak < 15 << 20, "{threads} threads: {used} bytes in use, {peak} at the peak");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_memory_of_a_burst_is_released() {
    let server = Server::start(&["--threads", "1", "--notify-keyspace-events", "KEA", "--appendonly", "yes"]);
    server.run("CONFIG SET repl-backlog-size 16kb commandlog-request-larger-than -1 slowlog-log-slower-than -1");
    let mut client = server.connect();
    let names = |first: &str, last: &str| -> Vec<String> {
        let names = (0..20_000).map(|i| format!("n{i}"));
        first.split(' ').map(String::from).chain(names).chain(last.split_terminator(' ').map(String::from)).collect()
    };
    let line = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
    let bursts = [
        vec![names("WATCH", "")[..8000].to_vec(), line("UNWATCH")],
        vec![names("BLPOP", "0.001")],
        vec![names("MSET", ""), names("DEL", "")],
        vec![line("CLIENT TRACKING ON"), names("EXISTS", ""), line("CLIENT TRACKING OFF")],
        vec![line("SET taken 1"), vec!["SETNX".into(), "taken".into(), "x".repeat(4 << 20)]],
    ];
    client.run("MSET warm 1 up 2");
    let before = number(&server, "used_memory");
    let is_released = |what: &str| wait::until(what, || number(&server, "used_memory") < before + (400 << 10));
    for burst in bursts {
        client.pipeline(&burst).expect("replies");
        is_released(&burst[0][0]);
    }
    client.send(&names("SUBSCRIBE", "")).expect("it is sent");
    client.send(&["UNSUBSCRIBE"]).expect("it is sent");
    (0..40_000).for_each(|_| drop(client.receive().expect("a confirmation")));
    is_released("SUBSCRIBE");
}

#[test]
fn threads_that_evict_clients_at_once_close_no_more_than_needed() {
    const SENT: usize = 1 << 20;
    let server = Server::start(&["--threads", "4"]);
    let mut admin = server.connect();
    let sizes = |admin: &mut Connection, field: &str| -> Vec<usize> {
        let list = admin.run("CLIENT LIST");
        let list = list.text();
        let values = list.split(' ').filter_map(|it| it.strip_prefix(field)?.parse().ok());
        values.filter(|size| *size >= SENT).collect()
    };
    for _ in 0..10 {
        admin.expect("CONFIG SET maxmemory-clients 0", "OK");
        let mut clients = [(); 10].map(|()| server.connect());
        let request = format!("*2\r\n${SENT}\r\n{}", "v".repeat(SENT));
        clients.iter_mut().for_each(|client| client.send_bytes(request.as_bytes()).expect("it is sent"));
        wait::until("the requests have arrived", || sizes(&mut admin, "qbuf=").len() == 10);
        let largest = sizes(&mut admin, "tot-mem=").into_iter().max().expect("a client");
        admin.expect(&format!("CONFIG SET maxmemory-clients {}", 5 * largest + SENT / 2), "OK");
        wait::until("clients are evicted", || sizes(&mut admin, "qbuf=").len() < 10);
        assert!(sizes(&mut admin, "qbuf=").len() >= 5);
        drop(clients);
        wait::until("the clients are gone", || sizes(&mut admin, "qbuf=").is_empty());
    }
}

#[test]
fn an_overwritten_value_is_freed_as_lazyfree_lazy_server_del_says() {
    for (setting, freed) in [("no", "0"), ("yes", "4")] {
        let server = Server::start(&["--lazyfree-lazy-server-del", setting, "--lazyfree-lazy-user-del", "no"]);
        let mut client = server.connect();
        for line in ["SET t 1", "SUNIONSTORE t a", "COPY a t REPLACE", "RENAME a t"] {
            client.run("DEL a t");
            for key in ["a", "t"] {
                let members = (0..500).map(|n| format!("m{n}"));
                client.call(&["SADD".into(), key.to_owned()].into_iter().chain(members).collect::<Vec<_>>()).unwrap();
            }
            assert!(!client.run(line).is_error(), "{line}");
        }
        server.wait_for_info("lazyfree_pending_objects", "0");
        assert_eq!(server.info("lazyfreed_objects"), freed);
    }
}

#[test]
fn hashes_with_the_same_fields_take_less_memory_and_look_the_same() {
    let server = Server::start(&["--threads", "1"]);
    let mut client = server.connect();
    let mut add = |prefix: &str, name: &dyn Fn(usize) -> String| {
        let before = number(&server, "mem_keyspace");
        let line = |n| format!("HSET {prefix}{n} {} a last_seen_at 007 number_of_visits {n}", name(n));
        let commands: Vec<Vec<String>> = Vec::from_fn(5000, |n| line(n).split(' ').map(String::from).collect());
        client.pipeline(&commands).expect("replies");
        number(&server, "mem_keyspace") - before
    };
    let (own, shared) = (add("own", &|n| format!("user_{n:09}")), add("shared", &|_| "user_000004999".into()));
    assert!(shared < own * 3 / 4, "{shared} and {own} bytes");
    for line in [
        "HGETALL K",
        "DUMP K",
        "OBJECT ENCODING K",
        "HINCRBY K number_of_visits 1000000",
        "HSET K last_seen_at now new 1",
        "HDEL K last_seen_at",
        "HSCAN K 0",
        "DUMP K",
        "HPEXPIREAT K 4000000000000 FIELDS 1 new",
        "OBJECT ENCODING K",
    ] {
        let [own, shared] = [" own4999", " shared4999"].map(|key| client.run(&line.replace(" K", key)));
        assert_eq!(own, shared, "{line}");
    }
}

#[test]
fn a_small_cache_works_with_any_number_of_threads() {
    e2e::rubellite_only!("the directive `threads` is ours");
    for threads in ["1", "2", "8", "16"] {
        let server = Server::start(&["--threads", threads, "--maxmemory", "2mb", "--maxmemory-policy", "allkeys-lru"]);
        assert!(number(&server, "used_memory") < 2 << 20, "{threads} threads");
        let sets = Vec::from_fn(1000, |n| format!("SET page:{n} {}", "x".repeat(100)));
        let replies = server.connect().run_all(&sets).expect("replies");
        assert!(!replies.iter().any(|reply| reply.is_error()), "{threads} threads");
        assert_eq!(server.run("DBSIZE").integer(), 1000, "{threads} threads");
    }
}

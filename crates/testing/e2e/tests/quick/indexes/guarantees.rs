//! Isolation, memory, limits and permissions on one server.

use e2e::{Server, wait};

use super::{CREATE, count, during, fails, field, fill, ok, start};
use crate::support::http;

fn number(server: &Server, name: &str) -> u64 {
    server.info(name).parse().unwrap()
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_query_never_sees_half_a_transaction() {
    let Some(server) = start(&[]) else { return };
    ok(&server, CREATE);
    fill(&server, 8);
    let (mut reader, mut writer, mut turn) = (server.connect(), server.connect(), 0);
    let read = || {
        for _ in 0..500 {
            let reply = reader.run("FT.SEARCH i * SORTBY n");
            let values: Vec<i64> =
                reply.items()[1..].chunks(2).map(|row| field(&row[1], "n").unwrap().text().parse().unwrap()).collect();
            assert!(values.is_sorted() && values.iter().sum::<i64>() == 28, "{reply}");
            let reply = reader.run("FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @n AS sum");
            assert_eq!(field(&reply.items()[1], "sum").unwrap().text(), "28");
        }
    };
    during(read, || {
        let mut commands = Vec::new();
        for _ in 0..10 {
            turn += 1;
            let lines = format!("MULTI;HINCRBY d:{} n 5;HINCRBY d:{} n -5;EXEC", turn % 8, turn / 8 % 8);
            commands.extend(lines.split(';').map(|line| Vec::from_iter(line.split(' ').map(String::from))));
        }
        writer.pipeline(&commands).unwrap();
    });
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_large_result_is_that_of_one_instant() {
    const DOCUMENTS: usize = 11_000;
    let Some(server) = start(&[]) else { return };
    ok(&server, CREATE);
    fill(&server, DOCUMENTS);
    let (mut reader, mut writer, mut turn) = (server.connect(), server.connect(), 0);
    let read = || {
        for _ in 0..3 {
            let reply = reader.run("FT.AGGREGATE i * LOAD 1 @balance GROUPBY 0 REDUCE SUM 1 @balance AS sum");
            assert_eq!(field(&reply.items()[1], "sum").unwrap().text(), "0");
        }
    };
    during(read, || {
        turn += 7;
        let (from, to) = (turn % DOCUMENTS, DOCUMENTS - 1 - turn % DOCUMENTS);
        let lines = format!("MULTI;HINCRBY d:{from} balance -{turn};HINCRBY d:{to} balance {turn};EXEC");
        writer.pipeline(&Vec::from_iter(lines.split(';').map(|line| Vec::from_iter(line.split(' '))))).unwrap();
    });
}

#[test]
fn an_expired_document_is_not_found_before_it_is_deleted() {
    let Some(server) = start(&["--enable-debug-command", "yes"]) else { return };
    [CREATE, "DEBUG SET-ACTIVE-EXPIRE 0"].iter().for_each(|line| ok(&server, line));
    fill(&server, 2);
    server.run("PEXPIRE d:0 1");
    wait::until("it has expired", || count(&server, "i", "*") == 1);
    assert_eq!(number(&server, "expired_keys"), 0);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_long_query_lets_its_thread_serve_others_and_times_out() {
    let Some(server) = start(&["--threads", "1"]) else { return };
    fill(&server, 10_000);
    ok(&server, CREATE);
    assert_eq!(count(&server, "i", "*"), 10_000, "the query waits for the build");
    let slow = format!("FT.AGGREGATE i * {} GROUPBY 0 REDUCE SUM 1 @x", "APPLY sqrt(@n)+log(@n+1) AS x ".repeat(50));
    let (mut reader, mut other) = (server.connect(), server.connect());
    wait::until("another client runs in the middle of a pipeline", || {
        reader.send_bytes(format!("SET running 1\r\n{slow}\r\nDEL running\r\n").as_bytes()).unwrap();
        let mut seen = 0;
        during(
            || assert!((0..3).all(|_| !reader.receive().unwrap().is_error())),
            || seen += other.run("EXISTS running").integer(),
        );
        seen > 3
    });
    fails(&mut reader, &format!("{slow} TIMEOUT 1"), "imeout");
    ok(&server, "FT.CONFIG SET ON_TIMEOUT return");
    assert_eq!(reader.run(&format!("{slow} TIMEOUT 1")).items().len(), 1);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_server_is_not_ready_while_it_rebuilds_an_index() {
    let port = e2e::ports::claim();
    let Some(server) = start(&["--metrics-port", &port.to_string(), "--enable-debug-command", "yes"]) else { return };
    fill(&server, 10_000);
    [CREATE, "CONFIG SET search-build-wait 0"].iter().for_each(|line| ok(&server, line));
    wait::until("a probe and a query during the rebuild", || {
        ok(&server, "DEBUG RELOAD");
        let is_unready = http::get(port, "/readyz").contains("index");
        let reply = server.run("FT.SEARCH i * LIMIT 0 0");
        assert!(if reply.is_error() {
            is_unready && reply.to_string().contains("LOADING")
        } else {
            reply.items()[0].integer() == 10_000
        });
        reply.is_error()
    });
    wait::until("it is ready", || http::get(port, "/readyz").contains(" 200 "));
    assert_eq!(count(&server, "i", "*"), 10_000);
    assert!(http::get(port, "/metrics").contains("redis_search_index_num_docs{index_name=\"i\"} 10000\n"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_index_counts_as_data_and_follows_eviction() {
    let Some(server) = start(&["--maxmemory-policy", "allkeys-random"]) else { return };
    fill(&server, 3000);
    let plain = number(&server, "mem_keyspace");
    ok(&server, CREATE);
    assert_eq!(count(&server, "i", "*"), 3000);
    let index = number(&server, "search_used_memory_indexes");
    assert!(index > 100_000 && number(&server, "mem_keyspace") == plain + index);
    ok(&server, "FT.DROPINDEX i");
    wait::until("its memory is released", || number(&server, "mem_keyspace") == plain);

    ok(&server, CREATE);
    assert_eq!(count(&server, "i", "*"), 3000);
    let churn = "for n = 0, 2999 do redis.call('DEL', 'd:' .. n) redis.call('HSET', 'd:' .. n, 'text', ARGV[1] .. n, 'n', n) end";
    (0..6).for_each(|round| assert!(!server.run(&format!("EVAL \"{churn}\" 0 w{round}x")).is_error()));
    assert!(number(&server, "search_used_memory_indexes") < index * 3 / 2);

    ok(&server, &format!("CONFIG SET maxmemory {}", number(&server, "mem_counted_for_evict") - plain / 2));
    wait::until("keys are evicted", || number(&server, "evicted_keys") > 0);
    ok(&server, "CONFIG SET maxmemory 0");
    assert_eq!(count(&server, "i", "*"), server.run("DBSIZE").integer());
}

#[test]
fn key_patterns_must_cover_the_prefixes() {
    let Some(server) = start(&[]) else { return };
    [CREATE, "FT.ALIASADD a i"].iter().for_each(|line| ok(&server, line));
    fill(&server, 3);
    let cursor = server.run("FT.AGGREGATE i * LOAD 1 @n WITHCURSOR COUNT 1").items()[1].integer();
    let login = |patterns: &str| {
        ok(&server, &format!("ACL SETUSER u reset on nopass +@search {patterns}"));
        let mut client = server.connect();
        client.expect("AUTH u x", "OK");
        client
    };
    let reads =
        ["FT.SEARCH a *", "FT.AGGREGATE i *", "FT.INFO i", "FT.TAGVALS i tag", &format!("FT.CURSOR READ i {cursor}")];
    let changes = ["FT.DROPINDEX i", "FT.ALTER i SCHEMA ADD x TAG", "FT.ALIASDEL a", "FT.CREATE all SCHEMA x TAG"];
    for patterns in ["~d:", "~d:1*", "~d:?", "%W~d:*", "~x* (+get ~*)"] {
        let mut client = login(patterns);
        reads.iter().chain(&changes).for_each(|line| fails(&mut client, line, "NOPERM"));
    }
    let mut client = login("%R~d*");
    reads.iter().for_each(|line| assert!(!client.run(line).is_error(), "{line}"));
    fails(&mut client, "FT.DROPINDEX i DD", "NOPERM");
    login("~d:*").expect("FT.DROPINDEX i DD", "OK");
    assert_eq!(server.run("DBSIZE").integer(), 0);
}

#[test]
fn cursors_are_limited_and_expire() {
    let Some(server) = start(&["--search-index-cursor-limit", "1"]) else { return };
    ok(&server, CREATE);
    fill(&server, 3);
    let open = "FT.AGGREGATE i * LOAD 1 @n WITHCURSOR COUNT 1";
    assert_ne!(server.run(&format!("{open} MAXIDLE 1")).items()[1].integer(), 0);
    wait::until("the first has expired", || !server.run(open).is_error());
    fails(&mut server.connect(), open, "too many cursors");
    ok(&server, "FT.DROPINDEX i");
    assert_eq!(number(&server, "search_open_cursors"), 0);
}

#[test]
fn writers_do_not_outrun_the_graph() {
    let Some(server) = start(&[]) else { return };
    ok(&server, CREATE);
    let mut client = server.connect();
    let write = |n: u16| {
        vec![b"HSET".to_vec(), format!("d:{n}").into_bytes(), b"v".to_vec(), f32::from(n).to_le_bytes().to_vec()]
    };
    for batch in Vec::from_iter((0..1200).map(write)).chunks(100) {
        client.pipeline(batch).unwrap();
        let status = server.info("search_index_i");
        let pending = status.split(',').find_map(|part| part.strip_prefix("pending_vectors=")).unwrap();
        assert!(pending.parse::<usize>().unwrap() <= 256 + 100, "{status}");
    }
    assert_eq!(count(&server, "i", "*"), 1200);
}

#[test]
fn cursors_evict_nothing_and_their_memory_is_bounded() {
    let Some(server) = start(&["--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"]) else { return };
    ok(&server, CREATE);
    server.run("EVAL \"for n = 1, 500 do redis.call('HSET', 'd:' .. n, 'blob', string.rep('x', 10000)) end\" 0");
    (0..3).for_each(|_| assert_ne!(server.run("FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 1").items()[1].integer(), 0));
    // A sort by a loaded value needs all rows.
    let open = "FT.AGGREGATE i * LOAD 1 @blob SORTBY 1 @blob WITHCURSOR COUNT 1";
    assert_ne!(server.run(open).items()[1].integer(), 0);
    fails(&mut server.connect(), open, "open cursors would exceed");
    assert_eq!(count(&server, "i", "*"), 500);
}

#[test]
fn an_added_field_stops_only_the_queries_that_use_it() {
    let Some(server) = start(&[]) else { return };
    ok(&server, CREATE);
    fill(&server, 3000);
    // No build goes on during a transaction, so each query would fail if it had to wait.
    let mut client = server.connect();
    let lines = [
        "MULTI",
        "FT.ALTER i SCHEMA ADD n AS digits TAG",
        "FT.SEARCH i word7",
        "FT.TAGVALS i tag",
        "FT.SEARCH i @digits:{7}",
        "FT.SEARCH i * SORTBY digits",
    ];
    lines.iter().for_each(|line| assert!(!client.run(line).is_error()));
    let failed = Vec::from_iter(client.run("EXEC").items().iter().map(|reply| reply.is_error()));
    assert_eq!(failed, [false, false, false, true, true]);
    assert_eq!(count(&server, "i", "@digits:{7}"), 1);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_build_ends_when_its_vectors_are_in_the_graph() {
    let Some(server) = start(&[]) else { return };
    server.run("EVAL \"for n = 1, 2000 do redis.call('HSET', 'd:' .. n, 'v', struct.pack('<f', n)) end\" 0");
    ok(&server, CREATE);
    wait::until("the build has ended", || field(&server.run("FT.INFO i"), "indexing").unwrap().integer() == 0);
    assert_eq!(field(&server.run("FT.INFO i"), "vector_backlog").unwrap().integer(), 0);
}

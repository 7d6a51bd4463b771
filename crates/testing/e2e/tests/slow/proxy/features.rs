//! Each feature in front of three primaries, of Rubellite, Valkey and Redis. The keys `b`, `c` and `a` are on the first,
//! second and third primary.

use std::assert_matches;
use std::collections::BTreeSet;

use e2e::{Cluster, Connection, Program, Reply, Server, wait};

use super::deployment::{migrate, servers};

fn texts(reply: &Reply) -> Vec<String> {
    reply.items().iter().map(|item| if item.bytes().is_some() { item.text() } else { item.to_string() }).collect()
}

#[track_caller]
fn expect_error(client: &mut Connection, line: &str, text: &str) {
    let reply = client.run(line);
    assert!(reply.is_error() && reply.to_string().contains(text), "{line}: {reply}");
}

fn next_message(client: &mut Connection) -> String {
    texts(&client.receive().unwrap().in_resp2()).join(" ")
}

fn wait_for_blocked(cluster: &Cluster, count: u32) {
    wait::until("clients to block", || {
        cluster.nodes.iter().map(|node| node.info("blocked_clients").parse::<u32>().unwrap()).sum::<u32>() == count
    });
}

fn multi_key_commands(proxy: &Server) {
    let mut client = proxy.connect();
    client.expect("MSET a 1 b 2 c 3 a 4", "OK");
    assert_eq!(texts(&client.run("MGET c none a b a")), ["3", "(nil)", "4", "2", "4"]);
    client.expect("EXISTS a b none a", "(integer) 3");
    client.expect("DBSIZE", "(integer) 3");
    assert_eq!(BTreeSet::from_iter(texts(&client.run("KEYS *"))), BTreeSet::from(["a", "b", "c"].map(String::from)));
    assert!(proxy.info("db0").starts_with("keys=3,"));
    assert_eq!((proxy.info("cluster_enabled"), proxy.info("role")), ("0".into(), "master".into()));
    expect_error(&mut client, "MSET a 1 b", "wrong number of arguments");
    expect_error(&mut client, "RENAME a b", "CROSSSLOT Keys in request don't hash to the same slot: 'a' and 'b'");
    expect_error(&mut client, "MSETNX a 1 b 2", "CROSSSLOT");
    proxy.wait_for_log("Put a hash tag in the application's key prefix");
    client.expect("DEL a b none", "(integer) 2");
    client.expect("RANDOMKEY", "\"c\"");
    let hello = client.run("HELLO 3").to_string();
    assert!(hello.contains("standalone"), "{hello}");
    assert_matches!(client.run("HGETALL none"), Reply::Map(_));
}

fn transactions(proxy: &Server) {
    let (mut client, mut other) = (proxy.connect(), proxy.connect());
    let mut transaction = |lines: &[&str]| lines.iter().chain(&["EXEC"]).map(|line| client.run(line)).last().unwrap();
    assert_eq!(texts(&transaction(&["MULTI", "SET {a}1 x", "PING", "GET {a}1"])), ["OK", "PONG", "x"]);
    assert!(transaction(&["MULTI", "SET a 1", "SET b 1"]).to_string().contains("--cross-slot split"));
    assert!(transaction(&["MULTI", "SET a 1", "GET"]).to_string().contains("EXECABORT"));
    other.expect("EXISTS a b", "(integer) 0");
    assert_eq!(texts(&transaction(&["WATCH a", "GET a", "MULTI", "SET a mine"])), ["OK"]);
    transaction(&["WATCH a"]);
    other.run("SET a theirs");
    assert_eq!(transaction(&["MULTI", "SET a mine"]).to_string(), "(nil array)");
    transaction(&["WATCH a", "UNWATCH"]);
    other.run("SET a theirs");
    assert_eq!(texts(&transaction(&["WATCH {a}1", "MULTI", "GET a"])), ["theirs"]);
}

fn split_requests(cluster: &Cluster) {
    let proxy = cluster.proxy(&["--cross-slot", "split"]);
    let mut client = proxy.connect();
    for line in ["MULTI", "MSET a 1 b 2", "INCR c", "MGET b a"] {
        client.run(line);
    }
    let replies = client.run("EXEC");
    assert_eq!(texts(&replies)[..2], ["OK", "(integer) 1"]);
    assert_eq!(texts(&replies.items()[2]), ["2", "1"]);
    client.run("DEL a b c");
    client.expect("BRPOP a b 0.01", "(nil array)");
    client.run("RPUSH c 1 2");
    client.run("RPUSH b 3");
    assert_eq!(texts(&client.run("BRPOP a c b 0")), ["c", "2"]);
    client.run("DEL b c");
    wait_for_blocked(cluster, 0);
    client.send(&["BLPOP", "a", "b", "c", "0"]).unwrap();
    wait_for_blocked(cluster, 3);
    proxy.connect().pipeline(&[vec!["RPUSH", "b", "x"], vec!["RPUSH", "c", "x"]]).unwrap();
    assert_eq!(texts(&client.receive().unwrap())[1], "x");
    client.expect("EXISTS a b c", "(integer) 1");
}

fn scripts(cluster: &Cluster, proxy: &Server) {
    let mut client = proxy.connect();
    let sha = client.run("SCRIPT LOAD \"return redis.call('INCR', KEYS[1])\"").text();
    cluster.nodes.iter().for_each(|node| drop(node.run("SCRIPT FLUSH")));
    client.expect(&format!("EVALSHA {sha} 1 a"), "(integer) 1");
    assert_eq!(texts(&client.run(&format!("SCRIPT EXISTS {sha}"))), ["(integer) 0"]);
    client.expect("SCRIPT FLUSH", "OK");
    expect_error(&mut client, &format!("EVALSHA {sha} 1 a"), "NOSCRIPT");
    expect_error(
        &mut client,
        "EVAL \"redis.call('INCR', KEYS[1]) return redis.error_reply('TRYAGAIN later')\" 1 a",
        "TRYAGAIN later",
    );
    client.expect("GET a", "\"2\"");
    client.expect(
        "FUNCTION LOAD \"#!lua name=lib\\nredis.register_function('echo', function(keys) return keys[1] end)\"",
        "\"lib\"",
    );
    for key in ["a", "b", "c"] {
        client.expect(&format!("FCALL echo 1 {key}"), &format!("\"{key}\""));
    }
    let library = "#!lua name=keyless\nredis.register_function('one', function() return 1 end)\n\
                   redis.register_function('size', function() return redis.call('DBSIZE') end)";
    client.call(&["FUNCTION", "LOAD", library]).unwrap();
    client.expect("FCALL one 0", "(integer) 1");
    expect_error(&mut client, "FCALL size 0", "declares no keys");
    assert_eq!(proxy.info("proxy_not_compared"), "");
}

fn blocking(cluster: &Cluster, proxy: &Server) {
    let (mut client, mut leaver, mut other) = (proxy.connect(), proxy.connect(), proxy.connect());
    wait_for_blocked(cluster, 0);
    leaver.send(&["BLPOP", "a", "0"]).unwrap();
    wait_for_blocked(cluster, 1);
    leaver.close();
    wait_for_blocked(cluster, 0);
    client.send(&["BLPOP", "a", "0"]).unwrap();
    wait_for_blocked(cluster, 1);
    other.expect("RPUSH a x", "(integer) 1");
    assert_eq!(texts(&client.receive().unwrap()), ["a", "x"]);
    client.expect("XREAD BLOCK 10 STREAMS b $", "(nil array)");
}

fn subscriptions(cluster: &Cluster, proxy: &Server) {
    cluster.nodes.iter().for_each(|node| drop(node.run("CONFIG SET notify-keyspace-events E$")));
    let (mut client, mut other) = (proxy.connect(), proxy.connect());
    assert_eq!(texts(&client.run("PSUBSCRIBE *")), ["psubscribe", "*", "(integer) 1"]);
    assert_eq!(texts(&client.run("SSUBSCRIBE a")), ["ssubscribe", "a", "(integer) 1"]);
    other.expect("PUBLISH news once", "(integer) 1");
    assert_eq!(next_message(&mut client), "pmessage * news once");
    for key in ["a", "b", "c"] {
        other.run(&format!("SET {key} 1"));
        assert_eq!(next_message(&mut client), format!("pmessage * __keyevent@0__:set {key}"));
    }
    other.expect("SPUBLISH a hello", "(integer) 1");
    assert_eq!(next_message(&mut client), "smessage a hello");
    assert_eq!(texts(&other.run("PUBSUB SHARDNUMSUB a")), ["a", "(integer) 1"]);
    expect_error(&mut client, "GET a", "only (P|S)SUBSCRIBE");
    client.run("PUNSUBSCRIBE");
    client.run("SUNSUBSCRIBE");
    other.expect("PUBLISH news never", "(integer) 0");
    client.expect("GET a", "\"1\"");
}

/// Each call goes to another proxy, which has not seen the cursor.
fn scan(cluster: &Cluster, proxy: &Server) {
    let keys: BTreeSet<String> = (0..300).flat_map(|n| [format!("key{n}"), format!("{{tag}}{n}")]).collect();
    proxy.connect().pipeline(&keys.iter().map(|key| vec!["SET", key, "v"]).collect::<Vec<_>>()).unwrap();
    let second = cluster.proxy(&[]);
    let (mut cursor, mut found) = ("0".to_owned(), BTreeSet::new());
    for proxy in [proxy, &second].into_iter().cycle().take(1000) {
        let page = proxy.run(&format!("SCAN {cursor} COUNT 20"));
        found.extend(texts(&page.items()[1]));
        cursor = page.items()[0].text();
        assert!(cursor.len() <= 14, "Lua prints no more digits of {cursor}");
        if cursor.parse::<i64>().expect("a decimal cursor") == 0 {
            break;
        }
    }
    assert_eq!((cursor.as_str(), found), ("0", keys));
}

fn tracking(cluster: &Cluster, proxy: &Server) {
    let (mut client, mut other) = (proxy.connect(), proxy.connect());
    expect_error(&mut client, "CLIENT TRACKING ON", "RESP3");
    client.run("HELLO 3");
    client.expect("CLIENT TRACKING ON OPTIN", "OK");
    client.run("GET b");
    client.run("CLIENT CACHING YES");
    client.run("MGET a c");
    other.run("SET b uncached");
    for key in ["a", "c"] {
        other.run(&format!("SET {key} 1"));
        assert_eq!(texts(&client.receive().unwrap().in_resp2().items()[1]), [key]);
    }
    cluster.nodes[cluster.owner("a")].run("CLIENT KILL TYPE normal");
    assert_eq!(next_message(&mut client), "invalidate (nil)");
}

fn every_feature(program: &Program) {
    let cluster = servers(program).cluster(3, 0);
    let proxy = cluster.proxy(&[]);
    let flush = || proxy.connect().expect("FLUSHALL", "OK");
    for feature in [multi_key_commands, transactions] {
        feature(&proxy);
        flush();
    }
    for feature in [scripts, blocking, scan, subscriptions] {
        feature(&cluster, &proxy);
        flush();
    }
    split_requests(&cluster);
    flush();
    tracking(&cluster, &proxy);
}

#[test]
fn every_feature_works_in_front_of_rubellite() {
    every_feature(&Program::ours());
}

#[test]
fn every_feature_works_in_front_of_valkey() {
    every_feature(&Program::valkey());
}

#[test]
fn every_feature_works_in_front_of_redis() {
    every_feature(&Program::redis());
}

#[test]
fn databases_are_kept_apart() {
    let cluster = servers(&Program::ours()).config("cluster-databases 2").cluster(3, 0);
    let proxy = cluster.proxy(&["--threads", "1"]);
    let (mut one, mut zero) = (proxy.connect(), proxy.connect());
    let replies = one.pipeline(&[vec!["SELECT", "1"], vec!["SELECT", "2"], vec!["MSET", "a", "1", "b", "1"]]).unwrap();
    assert!(replies[1].to_string().contains("out of range"));
    zero.expect("DBSIZE", "(integer) 0");
    one.expect("DBSIZE", "(integer) 2");
}

#[test]
fn waiting_clients_follow_a_failover_and_a_migration() {
    let cluster = servers(&Program::ours()).cluster(3, 1);
    let proxy = cluster.proxy(&[]);
    let (mut subscriber, mut blocked, mut watcher, mut other) =
        (proxy.connect(), proxy.connect(), proxy.connect(), proxy.connect());
    subscriber.run("SUBSCRIBE news");
    subscriber.run("SSUBSCRIBE b");
    other.run("MSET {b}1 1 {b}2 2");
    let planned: [&dyn Fn(); 2] = [&|| cluster.fail_over("b"), &|| migrate(&cluster, "b")];
    for change in planned {
        watcher.expect("WATCH b", "OK");
        blocked.send(&["BLPOP", "b", "0"]).unwrap();
        wait_for_blocked(&cluster, 1);
        change();
        other.run("RPUSH b x");
        assert_eq!(texts(&blocked.receive().unwrap()), ["b", "x"]);
        assert_eq!(
            watcher.pipeline(&[vec!["MULTI"], vec!["GET", "b"], vec!["EXEC"]]).unwrap()[2].to_string(),
            "(nil array)"
        );
        other.run("PUBLISH news m");
        assert_eq!(next_message(&mut subscriber), "message news m");
        let primary = &cluster.nodes[cluster.owner("b")];
        wait::until("the subscription to be restored", || {
            primary.run("PUBSUB SHARDNUMSUB b").items()[1].integer() == 1
        });
        other.run("SPUBLISH b m");
        assert_eq!(next_message(&mut subscriber), "smessage b m");
    }
}

#[test]
fn reads_go_to_replicas_and_wait_covers_the_client_s_writes() {
    let group = servers(&Program::ours()).group(2, 3);
    let proxy = group.proxy(&["--read-from", "replica", "--threads", "1"]);
    let (mut client, mut other) = (proxy.connect(), proxy.connect());
    client.expect("SET k v", "OK");
    client.expect("WAIT 2 0", "(integer) 2");
    client.expect("GET k", "\"v\"");
    assert_eq!(group.servers[0].info("keyspace_hits"), "0");
    assert_eq!(other.pipeline(&[vec!["SET", "k", "w"], vec!["GET", "k"]]).unwrap()[1].text(), "w");
    group.servers[1..].iter().for_each(|replica| replica.signal("STOP"));
    other.expect("SET k x", "OK");
    other.expect("WAIT 1 50", "(integer) 0");
    other.send(&["WAIT", "1", "0"]).unwrap();
    proxy.connect().expect("SET unaffected 1", "OK");
    group.servers[1].signal("CONT");
    assert_eq!(other.receive().unwrap().integer(), 1);
    group.servers[2].signal("CONT");
}

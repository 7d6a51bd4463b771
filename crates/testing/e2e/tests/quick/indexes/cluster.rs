//! Any node of a cluster answers for all shards, or fails.

use std::thread;

use e2e::{Server, wait};

use super::{CREATE, count, during, fails, field, fill, ok, start};
use crate::support::slot_migration as migration;

fn node(arguments: &[&str]) -> Option<Server> {
    start(&[&["--cluster-enabled", "yes"], arguments].concat())
}

/// Two primaries, of which the first has nearly all slots, and a proxy.
pub fn pair(arguments: &[&str]) -> Option<[Server; 3]> {
    let (one, other) = (node(arguments)?, node(arguments)?);
    migration::join(&one, &other);
    let proxy = Server::proxy(&[one.address()], &[]);
    wait::until("the proxy has the topology", || !proxy.run("EXISTS k").is_error());
    Some([one, other, proxy])
}

pub fn move_slots(source: &Server, target: &Server, range: &str) {
    ok(source, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {range} NODE {}", migration::id(target)));
    assert_eq!((migration::outcome(source), migration::outcome(target)), (Ok(()), Ok(())));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn replies_equal_those_of_one_server() {
    let Some([mut one, other, proxy]) = pair(&[]) else { return };
    let single = start(&[]).unwrap();
    move_slots(&one, &other, "1 8000");
    for server in [&proxy, &single] {
        ok(server, CREATE);
        fill(server, 60);
        for n in 0..10 {
            server.run(&format!("HSET d:{n} v aa{n}A"));
            (1..4).for_each(|time| {
                drop(server.run(&format!("TS.ADD s{n} {time} {} LABELS all y odd {}", n * time, n % 2)))
            });
            server.run(&format!("TS.ADD s{n} {} NaN", 4 + n % 3));
        }
    }
    let queries = [
        "FT.SEARCH i @tag:{t1} SORTBY n DESC LIMIT 3 5",
        "FT.SEARCH i '*=>[KNN 3 @v $v AS d]' SORTBY d PARAMS 2 v aa0A DIALECT 2",
        "FT.AGGREGATE i * GROUPBY 1 @tag REDUCE AVG 1 @n REDUCE COUNT_DISTINCT 1 @n SORTBY 1 @tag",
        "FT.TAGVALS i tag",
        "FT._LIST",
        "TS.QUERYINDEX odd=1",
        "TS.MGET WITHLABELS FILTER all=y",
        "TS.MREVRANGE - + COUNT 2 SELECTED_LABELS odd FILTER all=y",
        "TS.MRANGE - + AGGREGATION sum 2 FILTER all=y GROUPBY odd REDUCE avg",
        "TS.MRANGE - + FILTER all=y GROUPBY odd REDUCE countNaN",
        "TS.MREVRANGE - + AGGREGATION min,twa,countAll 2 EMPTY FILTER all=y",
    ];
    for protocol in ["HELLO 2", "HELLO 3"] {
        let mut clients = [&single, &one, &other, &proxy].map(Server::connect);
        clients.iter_mut().for_each(|client| drop(client.run(protocol)));
        for query in queries {
            let replies = clients.each_mut().map(|client| client.run(query));
            assert!(
                replies.iter().all(|reply| !reply.is_error() && reply.to_string() == replies[0].to_string()),
                "{query}: {replies:?}"
            );
        }
    }
    assert_eq!(field(&other.run("FT.INFO i"), "num_docs"), field(&single.run("FT.INFO i"), "num_docs"));
    let cursor = one.run("FT.AGGREGATE i * SORTBY 1 @n MAX 60 WITHCURSOR COUNT 20").items()[1].integer();
    for (server, first) in [(&other, "20"), (&proxy, "40")] {
        assert_eq!(server.run(&format!("FT.CURSOR READ i {cursor}")).items()[0].items()[1].items()[1].text(), first);
    }
    ["FT.CREATE x PREFIX 1 d:1 SCHEMA n TAG", "FT.DROPINDEX x DD"].iter().for_each(|line| ok(&other, line));
    assert_eq!(count(&one, "i", "*"), 49);

    let mut client = other.connect();
    fails(&mut client, "EVAL \"return redis.call('FT.SEARCH', 'i', '*')\" 0", "transaction or script");
    ok(&other, "ACL SETUSER u on nopass +@all ~s1");
    client.expect("AUTH u x", "OK");
    assert!(client.run("TS.MGET FILTER all=y").is_error());
    one.kill();
    queries.iter().for_each(|query| fails(&mut other.connect(), query, "CLUSTERDOWN"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn results_are_whole_while_slots_move() {
    let Some([one, other, proxy]) = pair(&[]) else { return };
    ok(&proxy, CREATE);
    fill(&proxy, 100);
    for n in 0..20 {
        proxy.run(&format!("HSET d:{{t}}{n} n 1"));
        proxy.run(&format!("TS.ADD {{t}}{n} 1 1 LABELS a b"));
    }
    let mut clients = [&one, &other].map(Server::connect);
    let reshard = || {
        for (source, target) in [(&one, &other), (&other, &one)] {
            migration::migrate(source, target, e2e::cluster::slot(b"t"), || {});
            move_slots(source, target, "1 8000");
        }
    };
    during(reshard, || {
        for client in &mut clients {
            let reply = client.run("FT.SEARCH i * LIMIT 0 200");
            assert_eq!((reply.items()[0].integer(), reply.items().len()), (120, 241));
            assert_eq!(client.run("TS.MGET FILTER a=b").items().len(), 20);
        }
    });
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn concurrent_changes_are_ordered_and_a_flush_of_all_shards_is_final() {
    let Some([one, other, _]) = pair(&[]) else { return };
    for [first, second] in [[&one, &other], [&other, &one]] {
        let create = |node: &Server| {
            (0..10).filter(|n| !node.run(&format!("FT.CREATE i{n} SCHEMA f{} TAG", node.port())).is_error()).count()
        };
        let created = thread::scope(|scope| {
            [first, second].map(|node| scope.spawn(move || create(node))).map(|it| it.join().unwrap())
        });
        assert_eq!((created[0] + created[1], second.run("FT._LIST").items().len()), (10, 10));
        [first, second].iter().for_each(|node| ok(node, "FLUSHALL"));
        [second, first].iter().for_each(|node| fails(&mut node.connect(), "FT.SEARCH i0 *", "no such index"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_flush_of_one_shard_keeps_the_indexes() {
    let Some([one, other, proxy]) = pair(&[]) else { return };
    move_slots(&one, &other, "1 8000");
    ok(&proxy, CREATE);
    for [flushed, kept] in [[&one, &other], [&other, &one]] {
        fill(&proxy, 60);
        ok(flushed, "FLUSHALL");
        let left = kept.run("DBSIZE").integer();
        assert_eq!([count(flushed, "i", "*"), count(kept, "i", "*")], [left; 2]);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn new_and_restarted_nodes_get_the_definitions() {
    let Some([one, mut other, proxy]) = pair(&["--save", ""]) else { return };
    ok(&proxy, "FT.CREATE dropped SCHEMA n TAG");
    ok(&other, "SAVE");
    ["FT.DROPINDEX dropped", CREATE].iter().for_each(|line| ok(&proxy, line));
    fill(&proxy, 50);
    other.kill_and_restart();
    let new = node(&[]).unwrap();
    ok(&new, &format!("CLUSTER MEET 127.0.0.1 {}", one.port()));
    new.wait_for_info("search_number_of_indexes", "1");
    // A node without slots has no say.
    ok(&new, "FLUSHALL");
    wait::until("the cluster is up", || !new.run("FT.INFO i").is_error());
    fails(&mut other.connect(), "FT.SEARCH dropped *", "no such index");
    move_slots(&one, &new, "0 8000");
    [&one, &other, &new].iter().for_each(|node| assert_eq!(count(node, "i", "*"), 50));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn nodes_log_in_with_primaryauth() {
    let Some([one, other, _]) = pair(&[]) else { return };
    ok(&other, "ACL SETUSER peer on >secret ~* +@search");
    ok(&one, "CONFIG SET primaryuser peer primaryauth wrong");
    fails(&mut one.connect(), CREATE, "check primaryuser and primaryauth");
    ["CONFIG SET primaryauth secret", CREATE].iter().for_each(|line| ok(&one, line));
    assert_eq!(count(&one, "i", "*"), 0);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_shard_that_refuses_writes_stops_changes_but_not_queries() {
    let Some([one, other, proxy]) = pair(&[]) else { return };
    ok(&proxy, CREATE);
    fill(&proxy, 10);
    ok(&other, "CONFIG SET min-replicas-to-write 1");
    fails(&mut one.connect(), "FT.CREATE x SCHEMA n TAG", "NOREPLICAS");
    fails(&mut one.connect(), "FT.DROPINDEX i DD", "NOREPLICAS");
    assert_eq!((count(&one, "i", "*"), one.run("FT._LIST").items().len()), (10, 1));
}

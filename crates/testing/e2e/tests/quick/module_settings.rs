//! The settings of Redis' modules: as arguments of `loadmodule`, and as directives.

use e2e::{Builder, Program, Server};

const STACK: &str = "port PORT
enable-debug-command yes
repl-diskless-sync-delay 0
loadmodule /opt/redis-stack/lib/rediscompat.so
loadmodule /opt/redis-stack/lib/redisearch.so MAXSEARCHRESULTS 10000 MAXAGGREGATERESULTS 10 NOGC WORKERS 4
loadmodule /opt/redis-stack/lib/redistimeseries.so DUPLICATE_POLICY SUM RETENTION_POLICY 90000 COMPACTION_POLICY max:1s:1h;avg:1M:0d:5s
loadmodule /opt/redis-stack/lib/redisbloom.so INITIAL_SIZE 400 ERROR_RATE 0.001
cf-bucket-size 4
";

fn start() -> Option<Server> {
    e2e::rubellite_only!("built-in modules");
    Some(Server::configured(&Program::ours(), "redis.conf", STACK))
}

#[test]
fn defaults_take_effect_also_on_a_replica_without_them() {
    let Some(primary) = start() else { return };
    let replica = Builder::ours().arguments(&["--enable-debug-command", "yes"]).replica_of(&primary);
    let mut client = primary.connect();
    for line in [
        "TS.ADD s 100000 1 LABELS room hall",
        "TS.MADD s 100000 2 s 102000 7",
        "TS.CREATE plain",
        "TS.INCRBY counter 1",
        "BF.ADD b x",
        "BF.INSERT fixed NONSCALING ITEMS x y",
        "CF.ADD c x",
        "CF.RESERVE reserved 100",
        "FT.CREATE i SCHEMA n TAG",
    ] {
        assert!(!client.run(line).is_error(), "{line}");
    }
    assert!(client.run("TS.ADD s 1 1").to_string().contains("older than retention"));
    assert!(client.run("FT.AGGREGATE i * LIMIT 0 11").to_string().contains("LIMIT exceeds maximum of 10"));
    assert_eq!(client.run("WAIT 1 0").integer(), 1);
    for server in [&primary, &replica] {
        assert_eq!(server.run("TS.GET s_MAX_1000").items()[1].text(), "3");
        assert_eq!(server.run("EXISTS s_AVG_60000_5000 counter_MAX_1000 plain_MAX_1000").integer(), 2);
        assert_eq!(server.run("TS.QUERYINDEX room=hall aggregation=MAX time_bucket=1000").items().len(), 1);
        assert_eq!(server.run("BF.INFO b CAPACITY").items()[0].integer(), 400);
    }
    assert_eq!(primary.run("DEBUG DIGEST"), replica.run("DEBUG DIGEST"));
}

#[test]
fn the_defaults_of_a_replica_do_not_change_what_it_replicates() {
    let Some(replica) = start() else { return };
    let primary = Server::start(&[]);
    replica.follow(primary.port());
    let mut client = primary.connect();
    for line in [
        "TS.CREATE plain",
        "TS.ADD s 1 1",
        "TS.MADD s 1 2 s 900000 7",
        "TS.ADD s 900000 1 CHUNK_SIZE 100 LABELS a b ON_DUPLICATE SUM",
        "BF.ADD b x",
        "CF.ADD c x",
    ] {
        assert!(!client.run(line).is_error(), "{line}");
    }
    assert_eq!(client.run("WAIT 1 0").integer(), 1);
    assert_eq!(primary.run("DEBUG DIGEST"), replica.run("DEBUG DIGEST"));
}

#[test]
fn the_aof_of_release_0_4_keeps_its_meaning() {
    let mut server = Server::start(&["--appendonly", "yes"]);
    server.kill();
    let mut aof = String::new();
    for line in ["TS.CREATE a LABELS x y RETENTION 30", "TS.MADD a 1 1 a 1000 2", "TS.ADD b 1 1", "TS.ADD b 1000 2"] {
        aof += &format!("*{}\r\n", line.split(' ').count());
        aof.extend(line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
    }
    std::fs::write(server.file("appendonlydir/appendonly.aof.1.incr.aof"), aof).unwrap();
    server.add_arguments(&["--ts-retention-policy", "30"]);
    server.boot();
    assert_eq!(["a", "b"].map(|key| server.run(&format!("TS.RANGE {key} - +")).items().len()), [2, 2]);

    server.run("TS.CREATE c LABELS x y RETENTION 40");
    server.run("TS.ALTER b LABELS x y RETENTION 5000");
    let digest = server.run("DEBUG DIGEST");
    server.kill_and_restart();
    assert_eq!(server.run("DEBUG DIGEST"), digest);
}

#[test]
fn a_label_query_lists_only_series_that_the_user_may_read() {
    let Some(server) = start() else { return };
    let mut client = server.connect();
    for line in
        ["TS.CREATE own LABELS a b", "TS.CREATE other LABELS a b", "ACL SETUSER u on nopass ~own +@all", "AUTH u x"]
    {
        client.expect(line, "OK");
    }
    assert_eq!(Vec::from_iter(client.run("TS.QUERYINDEX a=b").items().iter().map(|it| it.text())), ["own"]);
}

#[test]
fn a_rewrite_overrides_a_module_argument() {
    let Some(mut server) = start() else { return };
    ["CONFIG SET ts-duplicate-policy block", "CONFIG REWRITE"]
        .iter()
        .for_each(|line| server.connect().expect(line, "OK"));
    server.kill_and_restart();
    assert_eq!(server.run("CONFIG GET ts-duplicate-policy").items()[1].text(), "block");
    assert_eq!(server.run("FT.CONFIG GET MAXSEARCHRESULTS").items()[0].items()[1].text(), "10000");
}

#[test]
fn stemming_and_ranking_follow_their_settings() {
    let Some(server) = start() else { return };
    ["FT.CREATE i SCORE 0.5 SCHEMA a TEXT", "HSET d a try"]
        .iter()
        .for_each(|line| assert!(!server.run(line).is_error()));
    assert_eq!(server.run("FT.SEARCH i tries").items()[0].integer(), 0);
    server.connect().expect("CONFIG SET search-min-stem-len 3 search-default-scorer DOCSCORE", "OK");
    assert_eq!(server.run("FT.SEARCH i tries WITHSCORES").items()[2].text(), "0.5");
}

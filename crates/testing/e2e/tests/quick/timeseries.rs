//! Compaction rules, whose writes reach keys that no command names, and the console's view of a series.

use e2e::{Connection, Program, Server, dataset, wait};

use crate::support::console::Console;
use crate::support::slot_migration as migration;

/// With so many, most destinations are in other shards than their source.
const AGGREGATORS: [&str; 15] = [
    "min", "max", "sum", "avg", "count", "first", "last", "range", "std.p", "std.s", "var.p", "var.s", "twa",
    "countNaN", "countAll",
];

fn start(arguments: &[&str]) -> Option<Server> {
    e2e::rubellite_only!("time series");
    Some(Server::start(&[&["--threads", "2", "--repl-diskless-sync-delay", "0"], arguments].concat()))
}

fn create(client: &mut Connection, reply: &str) {
    client.expect("TS.CREATE source", reply);
    for name in AGGREGATORS {
        client.expect(&format!("TS.CREATE {name} LABELS by {name}"), reply);
        client.expect(&format!("TS.CREATERULE source {name} AGGREGATION {name} 10"), reply);
    }
}

/// The samples of a series as `time:value`.
fn samples(server: &Server, query: &str) -> String {
    let reply = server.run(&format!("TS.RANGE {query}"));
    let pairs = reply.items().iter().map(|pair| format!("{}:{}", pair.items()[0].integer(), pair.items()[1].text()));
    Vec::from_iter(pairs).join(" ")
}

/// Every destination, with its open bucket, is the aggregation of the source.
#[track_caller]
fn assert_compacted(server: &Server, source: &str, prefix: &str) {
    for name in AGGREGATORS {
        let numbers = |query: String| {
            Vec::from_iter(samples(server, &query).split([' ', ':']).map(|n| n.parse::<f64>().unwrap()))
        };
        let (got, expected) =
            (numbers(format!("{prefix}{name} - + LATEST")), numbers(format!("{source} - + AGGREGATION {name} 10")));
        let is_close = got.len() == expected.len() && got.iter().zip(&expected).all(|(a, b)| (a - b).abs() < 1e-6);
        assert!(is_close, "{name}: {got:?} instead of {expected:?}");
    }
}

#[test]
fn rules_work_in_transactions_on_replicas_and_after_a_restart() {
    for preamble in ["yes", "no"] {
        let Some(mut primary) =
            start(&["--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", preamble])
        else {
            return;
        };
        let mut client = primary.connect();
        client.expect("MULTI", "OK");
        create(&mut client, "QUEUED");
        client.expect(
            "TS.MADD source 1 4 source 5 NaN source 7 1 source 12 9 source 24 NaN source 25 2 source 26 8",
            "QUEUED",
        );
        assert!(!client.run("EXEC").to_string().contains("error"));
        assert_eq!(samples(&primary, "sum - +"), "0:5 10:9");

        // The snapshot and the rewrite contain an open bucket, which later samples continue.
        let replica = start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]).unwrap();
        replica.wait_for_sync();
        assert!(!primary.run("BGREWRITEAOF").is_error());
        ["aof_rewrite_scheduled", "aof_rewrite_in_progress"].iter().for_each(|it| primary.wait_for_info(it, "0"));
        for line in
            ["TS.INCRBY source 3 TIMESTAMP 28", "TS.ADD source 33 5", "TS.ADD source 3 7", "TS.DEL source 12 12"]
        {
            assert!(!client.run(line).is_error(), "{line}");
        }
        client.expect("MULTI", "OK");
        client.expect("RENAME source renamed", "QUEUED");
        AGGREGATORS.iter().for_each(|name| client.expect(&format!("RENAME {name} new:{name}"), "QUEUED"));
        client.expect("TS.ADD renamed 47 6", "QUEUED");
        assert!(!client.run("EXEC").to_string().contains("error"));
        assert!(!client.run("TS.INCRBY renamed 1").is_error());
        assert!(!client.run("TS.MADD renamed 55 NaN renamed 9000000000000 NaN").is_error());
        assert_eq!(samples(&primary, "new:sum - 99"), "0:12 20:21 30:5 40:6");

        dataset::wait_until_equal(&primary, &replica);
        let digest = dataset::digest(&primary);
        assert_compacted(&replica, "renamed", "new:");
        assert_eq!(replica.run("TS.QUERYINDEX by=sum").items()[0].text(), "new:sum");
        primary.kill_and_restart();
        assert_eq!(dataset::digest(&primary), digest);
        assert_compacted(&primary, "renamed", "new:");

        // The snapshot has open buckets with one NaN, and none for the aggregators that skip it.
        primary.connect().expect("DEBUG RELOAD", "OK");
        assert_eq!(dataset::digest(&primary), digest);
        assert!(!primary.run("TS.ADD renamed 9000000000021 2").is_error());
        primary.connect().expect("DEBUG RELOAD", "OK");
        assert_compacted(&primary, "renamed", "new:");
    }
}

#[test]
fn a_script_that_is_rolled_back_leaves_no_compaction() {
    let Some(server) = start(&["--lua-kill-after", "100"]) else { return };
    let mut client = server.connect();
    create(&mut client, "OK");
    client.run("TS.MADD source 1 4 source 12 9");
    let digest = dataset::digest(&server);
    let writes =
        "redis.call('TS.MADD', 'source', 2, 1, 'source', 13, 1, 'source', 35, 1) redis.call('RENAME', 'sum', 'x')";
    let reply = client.call(&["EVAL", &format!("{writes} while true do end"), "1", "source"]).unwrap();
    assert!(reply.to_string().contains("lua-kill-after"), "{reply}");
    assert_eq!(dataset::digest(&server), digest);
    assert_eq!(client.run("TS.QUERYINDEX by=sum").items()[0].text(), "sum");

    let reply = client.call(&["EVAL", &format!("{writes} return redis.call('RENAME', 'x', 'sum')"), "0"]).unwrap();
    assert_eq!(reply.to_string(), "OK");
    assert_eq!(samples(&server, "sum - + LATEST"), "0:5 10:10 30:1");
    assert_compacted(&server, "source", "");
}

#[test]
fn concurrent_writers_and_renames_lose_no_bucket() {
    let Some(server) = start(&[]) else { return };
    create(&mut server.connect(), "OK");
    std::thread::scope(|scope| {
        for lane in 0..3 {
            let mut client = server.connect();
            scope.spawn(move || {
                for time in (lane..600).step_by(3) {
                    let add = format!("TS.ADD source {time} {}", time % 17);
                    let script = format!("EVAL \"return redis.call('TS.ADD', 'source', {time}, 3)\" 0");
                    client.expect(if lane == 0 { &script } else { &add }, &format!("(integer) {time}"));
                }
            });
        }
        let mut client = server.connect();
        for name in AGGREGATORS.iter().cycle().take(100) {
            client.expect(&format!("RENAME {name} away"), "OK");
            client.expect(&format!("RENAME away {name}"), "OK");
        }
    });
    assert_compacted(&server, "source", "");
}

#[test]
fn a_rule_ends_when_its_destination_expires() {
    let Some(primary) = start(&[]) else { return };
    let replica = start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]).unwrap();
    replica.wait_for_sync();
    let mut client = primary.connect();
    client.expect("DEBUG SET-ACTIVE-EXPIRE 0", "OK");
    create(&mut client, "OK");
    client.run("TS.ADD source 1 1");
    client.expect("PEXPIRE sum 1", "(integer) 1");
    wait::until("the key has expired", || {
        replica.run("DBSIZE").integer() == 16 && replica.run("TS.QUERYINDEX by=sum").items().is_empty()
    });
    client.expect("TS.ADD source 11 1", "(integer) 11");
    client.expect("DBSIZE", "(integer) 15");
    dataset::wait_until_equal(&primary, &replica);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_write_waits_while_the_keys_of_a_rule_are_on_two_nodes() {
    let Some(_) = start(&[]) else { return };
    let [one, other] = [(); 2].map(|()| migration::node(&Program::ours(), &[]));
    migration::join(&one, &other);
    let mut client = one.connect();
    for line in ["TS.CREATE {t}s LABELS a b", "TS.CREATE {t}d", "TS.CREATERULE {t}s {t}d AGGREGATION sum 10"] {
        client.expect(line, "OK");
    }
    client.run("TS.ADD {t}s 1 5");
    assert_eq!(other.run("TS.MGET FILTER a=b").items().len(), 1);

    let slot = client.run("CLUSTER KEYSLOT {t}").integer();
    let [from, to] = [&one, &other].map(|node| node.run("CLUSTER MYID").text());
    other.connect().expect(&format!("CLUSTER SETSLOT {slot} IMPORTING {from}"), "OK");
    client.expect(&format!("CLUSTER SETSLOT {slot} MIGRATING {to}"), "OK");
    client.expect(&format!("MIGRATE 127.0.0.1 {} {{t}}d 0 60000", other.port()), "OK");
    assert!(client.run("TS.ADD {t}s 11 1").to_string().contains("TRYAGAIN"));
    client.expect(&format!("MIGRATE 127.0.0.1 {} {{t}}s 0 60000", other.port()), "OK");
    other.connect().expect(&format!("CLUSTER SETSLOT {slot} NODE {to}"), "OK");
    other.connect().expect("TS.ADD {t}s 11 1", "(integer) 11");
    assert_eq!(samples(&other, "{t}d - +"), "0:5");
}

#[test]
fn the_console_gets_a_bounded_chart_and_names_as_text() {
    let Some(server) = start(&[]) else { return };
    let mut client = server.connect();
    client.expect("TS.CREATE a LABELS <b> <script>", "OK");
    client
        .pipeline(&Vec::from_fn(2000, |n| vec!["TS.ADD".into(), "a".into(), n.to_string(), (n % 4).to_string()]))
        .unwrap();
    let console = Console::start(&[&server.port().to_string()]);
    wait::until("the server on the page", || console.get("api/state").contains("\"state\":\"up\""));
    let answer = console.get("api/key?key=61");
    for part in [
        r#""count":2000"#,
        r#""rows":[["1999""#,
        r#""bucket":4"#,
        r#""times":[0,4,8,"#,
        r#""values":["1.5","1.5","#,
        r"\u003cscript>",
    ] {
        assert!(answer.contains(part), "{part}: {answer}");
    }
    assert!(console.get("api/key?key=61&after=7").contains(r#""rows":[["7""#));

    client.run("TS.ADD b 1 5");
    client.run("TS.ADD b 2 NaN");
    let answer = console.get("api/key?key=62");
    assert!(answer.contains(r#""values":["5","NaN"]"#), "{answer}");
}

//! JSON documents at active-active sites.

use e2e::{Server, dataset, wait};

use crate::support::sites::{Sites, words};

/// The document before the cut; commands at the first site, and later at the second; the result. Commands lack `JSON.`
/// and the key, and `'` stands for `"`.
type Conflict = (&'static str, &'static str, &'static str, &'static str);

#[rustfmt::skip]
const CONFLICTS: &[Conflict] = &[
    ("{'a':1,'b':1}", "SET $.a 2", "SET $.b 2", "{'a':2,'b':2}"),
    ("{'a':1}", "SET $.a 2", "SET $.a 3", "{'a':3}"),
    ("{'a':1}", "SET $.z 1; SET $.x 1", "SET $.y 1", "{'a':1,'z':1,'x':1,'y':1}"),
    ("{'a':1,'b':1}", "SET $.a 2", "DEL $.a", "{'a':2,'b':1}"),
    ("{'a':1,'b':1}", "DEL $.a; SET $.a 2", "SET $.c 1", "{'b':1,'a':2,'c':1}"),
    ("{}", "SET $.a {}; SET $.a.x 1", "SET $.a [1]", "{'a':[1]}"),
    ("{'a':1}", "SET $ {'b':1}", "SET $ {'c':1}", "{'c':1}"),
    ("{'a':1}", "SET $ {'b':1}", "SET $.a 2", "{'b':1}"),
    ("{'a':1}", "SET $ {'b':1}", "DEL $", "{'b':1}"),
    ("{'a':1}", "DEL $", "SET $.a 2", ""),
    ("{'o':{'a':1}}", "SET $.o {}; SET $.o.c 1", "SET $.o.b 1", "{'o':{'c':1}}"),
    ("{'o':{'a':1}}", "SET $.o.b 1", "CLEAR $.o; SET $.o.c 1", "{'o':{'b':1,'c':1}}"),
    ("{'a':1,'o':{'b':1}}", "MERGE $ {'a':null,'o':{'c':2}}", "MERGE $.o {'b':2}", "{'o':{'b':2,'c':2}}"),
    ("{'n':100}", "NUMINCRBY $.n 7", "NUMINCRBY $.n 3", "{'n':110}"),
    ("1", "NUMINCRBY $ 0.5", "NUMINCRBY $ 1.5", "3.0"),
    ("{'n':10}", "NUMINCRBY $.n 5", "SET $.n 100", "{'n':105}"),
    ("{'n':10}", "NUMINCRBY $.n 5", "NUMMULTBY $.n 2", "{'n':25}"),
    ("{'n':10}", "DEL $.n", "NUMINCRBY $.n 5", "{}"),
    ("[{'n':1},{'n':5}]", "NUMINCRBY $..n 1", "NUMINCRBY $[?(@.n>2)].n 1", "[{'n':2},{'n':7}]"),
    ("['x',true]", "STRAPPEND $[0] '1'; TOGGLE $[1]", "STRAPPEND $[0] '2'; TOGGLE $[1]", "['x12',false]"),
    ("[0]", "ARRAPPEND $ 1; ARRAPPEND $ 2", "ARRAPPEND $ 3 4", "[0,1,2,3,4]"),
    ("[1,2,3]", "ARRPOP $ 1; ARRINSERT $ 1 7", "ARRINSERT $ 0 8; ARRINSERT $ 2 9", "[8,1,7,9,3]"),
    ("[[1],[2]]", "ARRINSERT $ 0 []", "ARRAPPEND $[1] 3", "[[],[1],[2,3]]"),
    ("[1,2]", "ARRPOP $", "ARRPOP $", "[1]"),
    ("[1,2,3]", "ARRTRIM $ 1 1", "ARRAPPEND $ 4", "[2,4]"),
    ("[{'done':false}]", "ARRPOP $ 0", "SET $[0].done true", "[]"),
];

fn run(server: &Server, key: &str, lines: &str) {
    let mut client = server.connect();
    for line in lines.replace('\'', "\"").split("; ") {
        let (command, arguments) = line.split_once(' ').unwrap();
        let command = format!("JSON.{command}");
        let words: Vec<_> = [&command[..], key].into_iter().chain(arguments.split(' ')).collect();
        assert!(!client.call(&words).unwrap().is_error(), "{line}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn each_conflict_has_its_result_also_on_a_replica_and_in_files() {
    let arguments = ["--site-settle-time", "0", "--appendonly", "yes", "--repl-diskless-sync-delay", "0"];
    let Some(sites) = Sites::start(2, &[&arguments[..], &["--site-serve-stale-data", "yes"]].concat()) else { return };
    let replica = Server::start(&["--replicaof", "127.0.0.1", &sites.servers[1].port().to_string()]);
    let rows = || CONFLICTS.iter().enumerate().map(|(row, conflict)| (format!("k{row}"), conflict));
    rows().for_each(|(key, conflict)| run(&sites.servers[0], &key, &format!("SET $ {}", conflict.0)));
    sites.sync();
    dataset::wait_until_equal(&sites.servers[1], &replica);
    sites.cut();
    for (key, conflict) in rows() {
        run(&sites.servers[0], &key, conflict.1);
        run(&sites.servers[1], &key, conflict.2);
    }
    dataset::reload(&mut sites.servers[0].connect(), "RELOAD");
    sites.heal();
    sites.settle();
    dataset::wait_until_equal(&sites.servers[1], &replica);
    dataset::reload(&mut sites.servers[1].connect(), "LOADAOF");
    for server in sites.servers.iter().chain([&replica]) {
        for (key, conflict) in rows() {
            let found = server.run(&format!("JSON.GET {key}"));
            let found = String::from_utf8_lossy(found.bytes().unwrap_or_default()).replace('"', "'");
            assert_eq!(found, conflict.3, "{conflict:?}");
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_index_follows_merged_edits_which_cost_what_they_change() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let items: Vec<_> = (0..4000u64).map(|at| at.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_string()).collect();
    run(eu, "doc", &format!("SET $ {{'n':0,'tags':[],'items':[{}]}}", items.join(",")));
    us.connect().expect("FT.CREATE i ON JSON SCHEMA $.n AS n NUMERIC $.tags[*] AS tags TAG", "OK");
    sites.sync();
    let sent = || eu.info("site_sent_bytes").parse::<usize>().unwrap();
    let before = sent();
    run(eu, "doc", "NUMINCRBY $.n 2; ARRAPPEND $.tags 'tea'; ARRPOP $.items 7");
    run(us, "doc", "NUMINCRBY $.n 3");
    sites.sync();
    assert!(sent() - before < before / 2, "{before} bytes, and then {}", sent());
    wait::until("the index", || us.run("FT.SEARCH i \"@n:[5 5] @tags:{tea}\" NOCONTENT").items().len() == 2);
    assert_eq!(words(us, "JSON.ARRLEN doc .items"), "3999");
}

#[test]
fn an_edited_document_is_stored_once_and_its_usage_counts_the_metadata() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let (eu, long) = (&sites.servers[0], "x".repeat(5000));
    let usage = || {
        assert_eq!(words(eu, "SITE WAIT 0"), "1");
        [0, 1].map(|at| sites.servers[at].run("MEMORY USAGE d").integer())
    };
    run(eu, "d", &format!("SET $ {{'n':0,'a':'{long}','b':['{long}']}}"));
    let [unedited, _] = usage();
    run(eu, "d", &format!("NUMINCRBY $.n 1; SET $.b ['{long}']"));
    assert!(usage().iter().all(|bytes| (unedited + 1..unedited + 1000).contains(bytes)), "{unedited} {:?}", usage());
}

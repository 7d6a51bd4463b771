//! Spelling, dictionaries and synonyms. Suggestion keys pass the tests of all [types](crate::types).

use std::io::BufRead;

use e2e::{Reply, Server, wait};

use super::cluster::pair;
use super::{OPTIONS, count, during, fails, ok, start};
use crate::support::archive::{Archive, flush};
use crate::support::sites::Sites;
use crate::support::slot_migration as migration;

const CREATE: &str = "FT.CREATE i PREFIX 1 d: SCHEMA a TEXT b TEXT t TAG";
const READS: &[&str] = &[
    "FT.SYNDUMP i",
    "FT.DICTDUMP extra",
    "FT.SEARCH i herb LIMIT 0 0",
    "FT.SPELLCHECK i 'planx windo plant' TERMS INCLUDE extra",
    "FT.SPELLCHECK i '@b:planx' DISTANCE 4",
    "FT.SUGGET s t WITHPAYLOADS",
];

#[track_caller]
fn run(server: &Server, lines: &[&str]) -> Vec<Reply> {
    let replies = Vec::from_iter(lines.iter().map(|line| server.run(line)));
    assert!(!replies.iter().any(Reply::is_error), "{lines:?}: {replies:?}");
    replies
}

fn define(server: &Server) {
    let lines = [
        CREATE,
        "HSET d:1 a 'plant plant planet'",
        "HSET d:2 a plant b plank",
        "HSET d:3 a 'plank window' t plans",
        "HSET d:4 a Plant",
        "FT.SYNUPDATE i green herb",
        "FT.SYNUPDATE i green plant",
        "FT.DICTADD extra Plane winter deleted",
        "FT.DICTDEL extra deleted",
        "FT.SUGADD s tea 1 PAYLOAD drink",
    ];
    run(server, &lines);
}

/// The strings of a reply, at any depth.
fn flat(reply: &Reply) -> String {
    match reply.bytes() {
        Some(_) => reply.text(),
        None => Vec::from_iter(reply.items().iter().map(flat)).join(" ").trim_end().to_owned(),
    }
}

#[track_caller]
fn assert_defined(server: &Server) {
    let mut replies = run(server, READS);
    assert_eq!(replies.remove(2).items()[0].integer(), 3);
    let expected = [
        "herb green plant green",
        "Plane winter",
        "TERM planx 0.75 plant 0.5 plank 0 Plane TERM windo 0.25 window",
        "TERM planx 0.5 plank",
        "tea drink",
    ];
    assert_eq!(Vec::from_iter(replies.iter().map(flat)), expected);
}

#[test]
fn only_live_words_of_text_fields_are_checked_and_offered() {
    let Some(server) = start(&[]) else { return };
    define(&server);
    let check = |arguments: &str| flat(&run(&server, &[&format!("FT.SPELLCHECK i {arguments}")])[0]);
    assert_eq!(check("'the xy @t:{planz} pla* %planz% plant'"), "");
    assert_eq!(check("'plans -plans|qqqq' DIALECT 2"), "TERM plans 0.75 plant 0.5 plank TERM qqqq");
    assert_eq!(check("'plane planx' TERMS EXCLUDE extra plank"), "TERM planx 0.75 plant");
    assert_eq!(check("wi123 DISTANCE 3"), "TERM wi123");
    assert_eq!(check("wi123 DISTANCE 4"), "TERM wi123 0.25 window");
    ok(&server, "DEBUG SET-ACTIVE-EXPIRE 0");
    run(&server, &["DEL d:1", "PEXPIRE d:3 1"]);
    wait::until("the expired document is left out", || {
        check("'planx window'") == "TERM planx 1 plant 0.5 plank TERM window"
    });

    let mut client = server.connect();
    fails(&mut client, "FT.SPELLCHECK i planx SOON", "Unknown argument `SOON`");
    fails(&mut client, "FT.SPELLCHECK i planx DISTANCE 5", "bad distance");
    fails(&mut client, "FT.SPELLCHECK i plant TERMS EXCLUDE none", "Dict does not exist: none");
    ok(&server, "ACL SETUSER u on nopass +@search ~other:*");
    client.expect("AUTH u x", "OK");
    for line in ["FT.SPELLCHECK i planx", "FT.SYNDUMP i", "FT.SYNUPDATE i g a b", "FT.SUGGET s t"] {
        fails(&mut client, line, "NOPERM");
    }
}

#[test]
fn dictionaries_count_as_data_and_have_limits() {
    let Some(server) = start(&[]) else { return };
    let (memory, mut client) = (|| server.info("mem_keyspace").parse::<usize>().unwrap(), server.connect());
    let (empty, terms) = (memory(), Vec::from_fn(20_000, |n| format!("term{n}")).join(" "));
    client.expect("SELECT 1", "OK");
    client.expect(&format!("FT.DICTADD d {terms}"), "(integer) 20000");
    assert!(memory() > empty + 20_000 * 40);
    fails(&mut client, &format!("FT.DICTADD d new {}", "x".repeat(1025)), "exceeds maximum of 1024");
    fails(&mut client, &format!("FT.SUGADD s {} 1", "x".repeat(1025)), "exceeds maximum of 1024");
    ok(&server, "CONFIG SET maxmemory 1");
    fails(&mut client, "FT.DICTADD d new", "OOM");
    client.expect("FT.DICTDEL d new term7", "(integer) 1");
    ok(&server, "CONFIG SET maxmemory 0");

    [CREATE, "CONFIG SET search-timeout 1"].iter().for_each(|line| ok(&server, line));
    let words = Vec::from_fn(2000, |n| format!("term{n}x")).join(" ");
    fails(&mut server.connect(), &format!("FT.SPELLCHECK i '{words}' DISTANCE 4 TERMS INCLUDE d"), "Timeout");
    ok(&server, "FLUSHALL");
    assert_eq!((server.run("FT.DICTDUMP d").items().len(), memory()), (0, empty));
    let lines = Vec::from_fn(1000, |n| ["FT.DICTADD".to_owned(), n.to_string(), "a".into()].to_vec());
    assert!(!client.pipeline(&lines).unwrap().iter().any(Reply::is_error));
    fails(&mut client, "FT.DICTADD more a", "Number of dictionaries exceeds maximum of 1000");
}

#[test]
fn synonyms_apply_without_a_scan_while_queries_and_cursors_continue() {
    let Some(server) = start(&[]) else { return };
    super::fill(&server, 3000);
    ok(&server, super::CREATE);
    assert_eq!(count(&server, "i", "word0"), 1);
    // From here on, a query fails if the index is being built.
    ok(&server, "CONFIG SET search-build-wait 0");
    let cursor = server.run("FT.AGGREGATE i * LOAD 1 @text WITHCURSOR COUNT 1").items()[1].integer();
    let update = || (0..50).for_each(|n| ok(&server, &format!("FT.SYNUPDATE i g word{n}")));
    during(update, || assert!(count(&server, "i", "word0") >= 1));
    assert_eq!(count(&server, "i", "word0"), 50);
    run(&server, &[&format!("FT.CURSOR READ i {cursor}")]);
}

#[test]
fn in_each_kind_of_file() {
    for options in [
        &["--appendonly", "no"][..],
        &["--appendonly", "yes"],
        &["--appendonly", "yes", "--aof-use-rdb-preamble", "no"],
    ] {
        let Some(mut server) = start(options) else { return };
        define(&server);
        ok(&server, "SAVE");
        server.kill_and_restart();
        assert_defined(&server);
        run(&server, &["BGREWRITEAOF"]);
        server.wait_for_info("aof_rewrite_in_progress", "0");
        server.kill_and_restart();
        assert_defined(&server);
    }
}

#[test]
fn on_replicas_and_after_a_failover() {
    let Some(primary) = start(&[]) else { return };
    let follow = || {
        let replica = start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]).unwrap();
        replica.wait_for_info("master_link_status", "up");
        replica
    };
    let early = follow();
    define(&primary);
    assert_defined(&follow());
    fails(&mut early.connect(), "FT.DICTADD extra more", "READONLY");
    wait::until("the failover begins", || !primary.run(&format!("FAILOVER TO 127.0.0.1 {}", early.port())).is_error());
    early.wait_for_info("role", "master");
    assert_defined(&early);
}

#[test]
fn a_replica_of_release_0_4_gets_indexes_but_nothing_that_it_would_lose() {
    let Some(primary) = start(&[]) else { return };
    let sync = || {
        let mut replica = primary.connect();
        replica.expect("REPLCONF listening-port 1 capa indexes", "OK");
        replica.send(&["PSYNC", "?", "-1"]).unwrap();
        replica
    };
    let lines = [
        "FT.DICTADD d tea",
        "FT.SYNUPDATE i g tea chai",
        "FT.CREATE j LANGUAGE chinese SCHEMA a TEXT",
        "FT.ALTER i SCHEMA ADD p TEXT PHONETIC dm:en",
    ];
    for (number, line) in lines.into_iter().enumerate() {
        run(&primary, &["FLUSHALL", CREATE, line]);
        let _replica = sync();
        primary.wait_for_log_count("does not announce support for search dictionaries, synonyms", number + 1);
    }
    run(&primary, &["FLUSHALL", CREATE]);
    let mut replica = sync();
    let mut stream = replica.reader().split(b'\n').map_while(Result::ok);
    assert!(stream.any(|line| line.starts_with(b"+FULLRESYNC")));
    ok(&primary, "FT.ALIASADD a i");
    assert!(stream.any(|line| line == b"FT._ALIASADDIFNX\r"), "the stream has the changes of definitions");
}

#[test]
fn in_an_archive() {
    let Some(target) = start(&[]) else { return };
    let archive = Archive::in_directory();
    let server = archive.start(OPTIONS);
    flush(&server);
    define(&server);
    flush(&server);
    assert_defined(&archive.restore(&[])[0]);

    let restore = || {
        let output = archive.run(&["restore", &archive.url, "--into", &format!("127.0.0.1:{}", target.port())]);
        assert!(output.status.success(), "{output:?}");
    };
    restore();
    assert_defined(&target);
    // An index that exists gets the synonyms, and a dictionary stays as it is.
    run(&target, &["FT.DROPINDEX i", CREATE, "FT.DICTDEL extra winter"]);
    restore();
    assert_eq!(Vec::from_iter(run(&target, &READS[..2]).iter().map(flat)), ["herb green plant green", "Plane"]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn in_a_cluster_and_through_the_proxy() {
    let Some([one, mut other, proxy]) = pair(&["--appendonly", "yes"]) else { return };
    ok(&one, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 4000 12000 NODE {}", migration::id(&other)));
    assert_eq!((migration::outcome(&one), migration::outcome(&other)), (Ok(()), Ok(())));
    define(&proxy);
    assert!([&one, &other].iter().all(|node| node.run("KEYS d:*").items().len() == 2));
    assert_defined(&proxy);
    let expected = run(&proxy, &READS[..5]);
    other.kill_and_restart();
    wait::until("the cluster is up", || [&one, &other].iter().all(|node| !node.run(READS[2]).is_error()));
    assert_eq!([run(&one, &READS[..5]), run(&other, &READS[..5])], [expected.clone(), expected]);

    // A dictionary alone outranks the empty catalog of a flushed shard.
    run(&other, &["FT.DROPINDEX i", "FLUSHALL"]);
    assert_eq!(flat(&other.run("FT.DICTDUMP extra")), "Plane winter");
}

#[test]
fn a_site_has_its_own_dictionaries_and_synonyms_and_refuses_suggestions() {
    let Some(sites) = Sites::start(2, OPTIONS) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    run(eu, &[CREATE, "FT.SYNUPDATE i g herb plant", "FT.DICTADD d tea"]);
    run(us, &["HSET d:1 a plant"]);
    sites.sync();
    assert_eq!(
        (count(eu, "i", "herb"), [eu, us].map(|it| flat(&it.run("FT.DICTDUMP d")))),
        (1, ["tea".into(), String::new()])
    );
    fails(&mut eu.connect(), "FT.SUGADD s tea 1", "active-active");
}

#[test]
fn missing_commands_are_refused_with_an_alternative() {
    let Some(server) = start(&[]) else { return };
    let alternatives = [
        ("HYBRID", "KNN"),
        ("PROFILE", "FT.EXPLAIN"),
        ("ADD", "HSET"),
        ("DEL", "Use DEL"),
        ("GET", "HGETALL"),
        ("MGET", "HGETALL"),
        ("SYNADD", "FT.SYNUPDATE"),
    ];
    for (name, alternative) in alternatives {
        for text in [format!("Unsupported search feature: FT.{name}.").as_str(), alternative] {
            fails(&mut server.connect(), &format!("FT.{name} i x"), text);
        }
    }
}

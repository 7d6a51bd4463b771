//! Continuous backups to a directory. Failovers by Sentinel, clusters and S3 are in the slow tier.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use e2e::{Reply, wait};

use crate::support::archive::{Archive, flush, instant};

const HISTORY: &[&str] = &[
    "SET plain 1",
    "SELECT 3",
    "RPUSH list a b c",
    "ARCHIVE BASE",
    "SADD set a b c d",
    "SPOP set",
    "EVAL \"redis.call('incr','n');redis.call('hset','hash','f',1)\" 0",
    "HEXPIRE hash 1000 FIELDS 1 f",
    "XADD stream * f v",
    "SWAPDB 0 3",
    "FLUSHALL",
    "SET after 1 EX 1000",
];

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn each_moment_of_a_history_is_restored() {
    let archive = Archive::in_directory();
    let mut server = archive.start(&["--rename-command", "SADD", "SADD2"]);
    flush(&server);
    let (mut client, mut moments) = (server.connect(), Vec::new());
    for line in HISTORY {
        assert!(!client.run(&line.replace("SADD", "SADD2")).is_error(), "{line}");
        moments.push((instant(), server.info("master_repl_offset"), client.run("DEBUG DIGEST").text()));
    }
    server.shut_down("NOSAVE");
    let digest = |options: &[&str]| archive.restore(options)[0].run("DEBUG DIGEST").text();
    for (time, _, expected) in moments.iter().step_by(3) {
        assert_eq!(digest(&["--to-time", time]), *expected);
    }
    assert_eq!(digest(&["--to-offset", &moments[5].1]), moments[5].2);
    assert_eq!(digest(&[]), moments[11].2, "a shutdown uploads the last writes");
    let list = archive.run(&["archive", "list", &archive.url]).stdout;
    let flush = list.lines().find(|line| line.contains("FLUSHALL")).unwrap_or_else(|| panic!("{list}"));
    assert_eq!(digest(&["--to-time", flush.split_whitespace().nth(1).unwrap()]), moments[9].2);
    assert!(archive.run(&["archive", "verify", &archive.url]).status.success());
}

#[test]
fn a_successor_uploads_what_its_primary_did_not() {
    let archive = Archive::in_directory();
    let mut primary = archive.start(&["--archive-interval", "1000"]);
    let replica = archive.start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    replica.wait_for_sync();
    flush(&primary);
    primary.run("SET early 1");
    wait::until("the replica to have it", || replica.run("DBSIZE").integer() == 1);
    let before = instant();
    primary.kill();
    replica.run("REPLICAOF NO ONE");
    replica.run("SET late 1");
    flush(&replica);
    assert_eq!(archive.restore(&["--to-time", &before])[0].run("DBSIZE").integer(), 1);
    assert_eq!(archive.restore(&[])[0].run("DBSIZE").integer(), 2);
    assert!(!replica.log().contains("stored a base"), "the history continues without a new base");
}

#[test]
fn bad_input_gets_its_cause_and_leaves_no_files() {
    let (archive, target) = (Archive::in_directory(), tempfile::tempdir().unwrap());
    let refuses = |options: &[&str], cause: &str| {
        let before = fs::read_dir(target.path()).unwrap().count();
        let output = archive.restore_into(target.path(), options);
        assert!(!output.status.success() && output.stderr.contains(cause), "{cause}: {}", output.stderr);
        assert_eq!(fs::read_dir(target.path()).unwrap().count(), before);
    };
    refuses(&[], "there is no archive");
    let server = archive.start(&[]);
    flush(&server);
    refuses(&["--to-time", "2001-01-01T00:00:00Z"], "restorable  2");
    refuses(&["--to-time", "soon"], "invalid time");
    refuses(&["--to-offset", "999999"], "does not cover offset");
    assert!(server.run("CONFIG SET archive-url file:///elsewhere").to_string().contains("immutable"));
    assert!(archive.start(&[]).run("ARCHIVE FLUSH").to_string().contains("another deployment"));

    let history = fs::read_dir(archive.directory.path().join("main").join(server.info("master_replid"))).unwrap();
    let base = history.map(|entry| entry.unwrap().path()).find(|path| path.extension().is_some_and(|it| it == "rdb"));
    fs::write(base.unwrap(), "REDIS").unwrap();
    refuses(&[], "truncated");
    assert!(!archive.run(&["archive", "verify", &archive.url]).status.success());
    fs::write(archive.directory.path().join("format.json"), r#"{"version": 2}"#).unwrap();
    refuses(&[], "use a newer Rubellite");
    fs::write(target.path().join("dump.rdb"), "precious").unwrap();
    refuses(&[], "is not empty");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_store_that_takes_nothing_is_reported_and_caught_up() {
    let mut archive = Archive::in_directory();
    let [link, next, real] = ["link", "next", "real"].map(|name| archive.directory.path().join(name));
    let mount = |place: &Path| symlink(place, &next).and_then(|()| fs::rename(&next, &link)).unwrap();
    fs::create_dir(&real).unwrap();
    mount(&real);
    archive.url += "/link";
    let server = archive.start(&[]);
    flush(&server);
    mount(Path::new("/dev/null"));
    server.connect().expect("SET key value", "OK");
    let during = instant();
    assert!(server.run("ARCHIVE FLUSH").to_string().contains("Archiving failed: cannot"));
    assert_eq!(server.info("archive_state"), "failing");
    mount(&real);
    flush(&server);
    assert_eq!(archive.restore(&["--to-time", &during])[0].run("GET key").text(), "value");
}

#[test]
fn a_damaged_base_is_replaced_by_an_older_one() {
    let archive = Archive::in_directory();
    let server = archive.start(&[]);
    flush(&server);
    ["SET key value", "ARCHIVE BASE", "ARCHIVE FLUSH"].iter().for_each(|line| server.connect().expect(line, "OK"));
    let history = fs::read_dir(archive.directory.path().join("main").join(server.info("master_replid"))).unwrap();
    let bases =
        history.map(|entry| entry.unwrap().path()).filter(|path| path.extension().is_some_and(|it| it == "rdb"));
    fs::write(bases.max().unwrap(), "REDIS").unwrap();
    assert_eq!(archive.restore(&[])[0].run("GET key").text(), "value");
}

/// Never regenerate the fixtures: every later release must restore them.
#[test]
fn archives_of_format_1_are_restored() {
    let keys = |name: &str, options: &[&str]| {
        let url = format!("file://{}/../../features/archive/fixtures/format-1/{name}", env!("CARGO_MANIFEST_DIR"));
        let servers = Archive { url, ..Archive::in_directory() }.restore(options);
        let mut shards = Vec::from_iter(servers.iter().map(|server| {
            let mut keys = Vec::from_iter(server.run("KEYS *").items().iter().map(Reply::text));
            keys.sort();
            keys.join(" ")
        }));
        shards.sort();
        shards
    };
    assert_eq!(keys("failover", &["--to-time", "1798327523.328"]), ["in-base in-log promoted"]);
    assert_eq!(keys("failover", &[]), ["after-flush"]);
    assert_eq!(keys("resharding", &["--to-time", "1798327525.792"]), ["a", "b {b}2"]);
    assert_eq!(keys("resharding", &[]), ["", "a b {b}2"]);
}

#[test]
fn a_hash_whose_fields_have_expired_replaces_nothing() {
    let archive = Archive::in_directory();
    let server = archive.start(&[]);
    flush(&server);
    server.run("HSET hash old 1");
    server.run("HPEXPIRE hash 300 FIELDS 1 old");
    let (before, address) = (instant(), server.address().to_string());
    wait::until("the field to expire", || server.run("HEXISTS hash old").integer() == 0);
    server.run("HSET hash new 2");
    flush(&server);
    let output = archive.run(&["restore", &archive.url, "--to-time", &before, "--into", &address, "--replace"]);
    assert!(output.stdout.contains("Wrote 0 keys"), "{}{}", output.stdout, output.stderr);
    assert_eq!(server.run("HGET hash new").text(), "2");
}

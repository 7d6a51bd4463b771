//! One server: mistakes, random histories, and a store that fails.

use std::time::{Duration, Instant};

use e2e::load::Endpoint;
use e2e::workload::{Workload, foundation};
use e2e::{Program, Server, dataset, wait};

use super::load::{self, Moment};
use super::s3::{self, ACCESS_KEY, SECRET};
use crate::support::archive::{Archive, flush, instant};

fn undo_a_flush(archive: &Archive) {
    let nodes = [archive.start(&["--io-threads", "2"])];
    flush(&nodes[0]);
    let mut load = load::start(Endpoint::servers(&nodes));
    let before = Moment::of(&load);
    nodes[0].connect().expect("FLUSHALL", "OK");
    load.wait_for(100);
    load.stop();
    flush(&nodes[0]);
    before.check(&load, archive);
    before.check_on(&load, &archive.restore_for(&Program::valkey(), &["--to-time", &before.time]));
    assert!(archive.run(&["archive", "list", &archive.url]).stdout.contains("FLUSHALL"));
    assert!(archive.run(&["archive", "verify", &archive.url]).status.success());
}

#[test]
fn a_flush_is_undone_from_a_directory() {
    undo_a_flush(&Archive::in_directory());
}

#[test]
fn a_flush_is_undone_from_s3() {
    let (archive, _s3) = s3::bucket();
    undo_a_flush(&archive);
}

#[test]
fn histories_of_several_pages_in_s3_are_restored_and_expire() {
    let (archive, _s3) = s3::bucket();
    let (mut server, mut moments) = (archive.start(&["--appendonly", "yes"]), Vec::new());
    for _ in 0..2 {
        flush(&server);
        let mut connection = server.connect();
        for n in 0..1100 {
            ["INCR n", "ARCHIVE FLUSH"].iter().for_each(|line| assert!(!connection.run(line).is_error()));
            moments.extend((n % 1050 == 20).then(|| (instant(), server.run("GET n"))));
        }
        assert!(server.shut_down("").success());
        server.boot();
    }
    flush(&server);
    moments.iter().for_each(|(time, n)| assert_eq!(archive.restore(&["--to-time", time])[0].run("GET n"), *n));
    // A parent stays while the base is at its fork.
    server.run("INCR n");
    ["ARCHIVE BASE", "CONFIG SET archive-retention 1"].iter().for_each(|line| server.connect().expect(line, "OK"));
    let list = || archive.run(&["archive", "list", &archive.url]).stdout;
    wait::until(list, || list().matches("  history ").count() == 1);
    assert!(archive.run(&["archive", "verify", &archive.url]).status.success());
    assert_eq!(archive.restore(&[])[0].run("GET n").text(), "2201");
}

/// What a digest lacks.
fn state(server: &Server) -> [String; 3] {
    let expiry = server.run("PEXPIRETIME expiring").to_string();
    [dataset::digest(server), server.run("FUNCTION LIST WITHCODE").to_string(), expiry]
}

#[test]
fn random_histories_are_restored_across_bases_and_restarts() {
    let archive = Archive::in_directory();
    let mut server = archive.start(&["--io-threads", "4", "--appendonly", "yes", "--databases", "64"]);
    let mut moments = Vec::new();
    flush(&server);
    for round in 0..8 {
        let mut client = server.connect();
        let library = format!("#!lua name=lib\nredis.register_function('f', function() return {round} end)");
        assert!(!client.call(&["FUNCTION", "LOAD", "REPLACE", &library]).unwrap().is_error());
        std::thread::scope(|scope| {
            for (db, mut client) in [0, 0, 63, round].map(|db| (db, server.connect())) {
                scope.spawn(move || {
                    let mut workload = Workload::strict(round * 100 + db, |_| true).only(|form| !form.blocks());
                    client.expect(&format!("SELECT {db}"), "OK");
                    client.pipeline(&if round == 0 { foundation() } else { Vec::new() }).unwrap();
                    client.pipeline(&Vec::from_fn(300, |_| workload.any().words)).unwrap();
                });
            }
            match round {
                1 => client.expect("SETRANGE large 20000000 x", "(integer) 20000001"),
                2 | 6 => client.expect("ARCHIVE BASE", "OK"),
                3 => client.expect("COPY large large2 DB 40", "(integer) 1"),
                4 => assert!(!client.call(&["SET", "large", &"y".repeat(20_000_000)]).unwrap().is_error()),
                _ => client.expect("BGREWRITEAOF", "Background append only file rewriting started"),
            }
        });
        client.expect(&format!("SET expiring value EX {}", 100_000 + round), "OK");
        moments.push((instant(), state(&server)));
        server.wait_for_info("aof_rewrite_in_progress", "0");
        if round == 4 {
            flush(&server);
            server.kill_and_restart();
            flush(&server);
        }
    }
    flush(&server);
    for (round, (time, expected)) in moments.iter().enumerate() {
        assert_eq!(state(&archive.restore(&["--to-time", time])[0]), *expected, "round {round}");
    }
}

#[test]
fn clients_go_on_while_the_store_hangs_for_a_minute() {
    const VALUE: usize = 100_000;
    const WRITES: usize = 2000;
    let (archive, s3) = s3::bucket();
    let nodes = [archive.start(&[])];
    let number = |field: &str| nodes[0].info(field).parse::<usize>().unwrap();
    flush(&nodes[0]);
    s3.signal("STOP");
    let (began, mut client) = (Instant::now(), nodes[0].connect());
    let mut load = load::start(Endpoint::servers(&nodes));
    let during = Moment::of(&load);
    load.finish();
    let (mut writes, value) = (0, "v".repeat(VALUE));
    wait::until("a minute of writes", || {
        for _ in 0..2.min(WRITES - writes) {
            assert!(!client.call(&["SET", "large", &value]).unwrap().is_error());
            writes += 1;
        }
        writes == WRITES && began.elapsed() > Duration::from_secs(60)
    });
    wait::until("the lag to show", || {
        number("archive_lag_bytes") > VALUE * WRITES && number("archive_lag_seconds") >= 59
    });
    assert!(number("used_memory_peak") < VALUE * WRITES / 2, "the backlog is on disk");
    assert_eq!(number("repl_throttled_ms"), 0);
    s3.signal("CONT");
    flush(&nodes[0]);
    assert!(!archive.run(&["archive", "list", &archive.url]).stdout.contains("gap"));
    during.check(&load, &archive);
    assert_eq!(dataset::digest(&archive.restore(&[])[0]), dataset::digest(&nodes[0]));
}

#[test]
fn one_large_value_leaves_no_gap() {
    let archive = Archive::in_directory();
    let server = archive.start(&["--repl-backlog-disk-size", "0"]);
    flush(&server);
    assert!(!server.connect().call(&["SET", "large", &"v".repeat(400 << 20)]).unwrap().is_error());
    flush(&server);
    assert_eq!(server.info("archive_gaps"), "0");
}

#[test]
fn refused_credentials_are_reported_and_never_shown() {
    let (mut archive, _s3) = s3::bucket();
    archive.environment.push(("AWS_SECRET_ACCESS_KEY", format!("{SECRET}-either")));
    let server = archive.start(&[]);
    let (reply, listed) = (server.run("ARCHIVE FLUSH").to_string(), archive.run(&["archive", "list", &archive.url]));
    assert!([&reply, &listed.stderr].iter().all(|text| text.contains("refuses the credentials")), "{reply}");
    server.wait_for_log("refuses the credentials");
    let (info, config) = (server.run("INFO everything").text(), server.run("CONFIG GET *").to_string());
    for text in [reply, listed.stderr, server.log(), info, config] {
        assert!(!text.contains(SECRET) && !text.contains(ACCESS_KEY), "{text}");
    }
}

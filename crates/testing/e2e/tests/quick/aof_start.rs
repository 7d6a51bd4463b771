//! A start serves all the data that its snapshot and its AOF hold, or says why it cannot.

use std::fs;
use std::path::Path;

use e2e::{Output, Program, Server, encode};

const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";
const AOF: [&str; 4] = ["--appendonly", "yes", "--save", "3600 1"];

/// With this many keys an increment has only checkpoints, and with that many also frames.
const SIZES: [usize; 2] = [3, 300];

fn with_keys(count: usize) -> Server {
    let server = Server::start(&AOF);
    let mut client = server.connect();
    (0..count).for_each(|n| client.expect(&format!("SET key:{n} value-{n}."), "OK"));
    server
}

fn with_commands(lines: &[&[&str]]) -> Server {
    let server = Server::prepare(&Program::ours(), &AOF);
    fs::write(server.file("appendonly.aof"), Vec::from_iter(lines.iter().map(|line| encode(line))).concat()).unwrap();
    server
}

fn stop(server: &mut Server, is_clean: bool) {
    if is_clean { assert!(server.shut_down("").success()) } else { server.kill() }
}

/// Returns the new contents.
fn edit(path: &Path, change: impl FnOnce(&str) -> String) -> String {
    let before = fs::read_to_string(path).unwrap();
    let after = change(&before);
    assert_ne!(after, before);
    fs::write(path, &after).unwrap();
    after
}

fn assert_refuses(server: &mut Server, texts: &[&str]) {
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1));
    let log = server.log();
    assert!(texts.iter().all(|text| log.contains(text)), "{log}");
}

fn turn_aof_on(server: &Server) {
    server.connect().expect("CONFIG SET appendonly yes", "OK");
    server.wait_for_log("Background AOF rewrite finished successfully");
    server.wait_for_info("aof_rewrite_in_progress", "0");
}

#[test]
fn a_command_that_fails_stops_the_start_unless_it_is_to_be_ignored() {
    e2e::rubellite_only!("Valkey skips it");
    for failing in [&["SELECT", "99"][..], &["RESTORE", "b", "0", "unreadable"], &["EVAL", "redis.call('nope')", "0"]] {
        let mut server = with_commands(&[&["SET", "a", "1"], failing, &["SET", "c", "1"]]);
        assert_refuses(&mut server, &[&format!("'{} ", failing[0]), "propagation-error-behavior ignore"]);
        server.add_arguments(&["--propagation-error-behavior", "ignore"]);
        server.boot();
        assert_eq!(server.run("GET a").text(), "1");
    }
}

#[test]
fn a_script_of_redis_6_may_fail_after_its_write() {
    let mut server =
        with_commands(&[&["EVAL", "redis.call('INCR', KEYS[1]) return redis.error_reply('full')", "1", "a"]]);
    server.boot();
    assert_eq!(server.run("GET a").text(), "1");
}

#[test]
fn a_changed_value_stops_the_start_until_the_position_file_is_deleted() {
    e2e::rubellite_only!("checksums");
    for (count, is_clean) in SIZES.into_iter().flat_map(|count| [(count, true), (count, false)]) {
        for n in [0, count / 2, count - 1] {
            let mut server = with_keys(count);
            stop(&mut server, is_clean);
            let text = edit(&server.file(INCREMENT), |it| it.replace(&format!("value-{n}."), &format!("walue-{n}.")));
            assert_refuses(&mut server, &["wrong checksum", "appendonly.aof.position"]);
            assert_eq!(fs::read_to_string(server.file(INCREMENT)).unwrap(), text);
            fs::remove_file(server.file("appendonlydir/appendonly.aof.position")).unwrap();
            server.boot();
            server.connect().expect("SET more 1", "OK");
            server.kill_and_restart();
            assert_eq!(server.run("DBSIZE").integer(), count as i64 + 1);
        }
    }
}

#[test]
fn a_damaged_length_cuts_nothing_and_a_torn_tail_is_kept() {
    e2e::rubellite_only!("Valkey cuts the file");
    let mut server = with_commands(&[&["SET", "a", &"x".repeat(100)], &["SET", "b", "1"], &["SET", "c", "1"]]);
    let path = server.file("appendonly.aof");
    let text = edit(&path, |it| it.replace("$100", "$900"));
    assert_refuses(&mut server, &["covers all later commands", "--fix"]);
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
    edit(&path, |it| it.replace("$900", "$100") + "*3\r\n$3\r\nSE");
    server.boot();
    assert_eq!(server.run("DBSIZE").integer(), 3);
    assert_eq!(fs::read(server.file("aof-tail.damaged")).unwrap(), b"*3\r\n$3\r\nSE");
}

#[test]
fn a_last_flushall_can_be_removed_although_it_has_saved_an_empty_snapshot() {
    const FLUSHALL: &str = "*1\r\n$8\r\nFLUSHALL\r\n";
    let edits: [fn(&str) -> String; 2] = [|it| it.replace(FLUSHALL, ""), |it| it[..it.find(FLUSHALL).unwrap()].into()];
    for (count, is_clean) in SIZES.into_iter().flat_map(|count| [(count, true), (count, false)]) {
        for change in edits {
            let mut server = with_keys(count);
            server.connect().expect("FLUSHALL", "OK");
            stop(&mut server, is_clean);
            edit(&server.file(INCREMENT), change);
            let mut check = Program::ours().tool("check-aof");
            check.arg(server.file("appendonlydir/appendonly.aof.manifest"));
            Output::of(check).success();
            server.boot();
            server.connect().expect("SET more 1", "OK");
            server.kill_and_restart();
            assert_eq!(server.run("DBSIZE").integer(), count as i64 + 1);
        }
    }
}

#[test]
fn a_later_snapshot_replaces_the_aof_whose_files_stay() {
    e2e::rubellite_only!("Valkey loads the AOF");
    let mut server = with_keys(1);
    server.connect().expect("CONFIG SET appendonly no", "OK");
    server.connect().expect("SET later 1", "OK");
    stop(&mut server, true);
    server.boot();
    server.connect().expect("SET latest 1", "OK");
    server.kill_and_restart();
    assert_eq!(server.run("DBSIZE").integer(), 3);
    assert!(fs::read_to_string(server.file(INCREMENT)).unwrap().contains("value-0."));
}

#[test]
fn an_aof_that_a_command_has_turned_on_is_loaded_until_a_snapshot_is_later() {
    e2e::rubellite_only!("Valkey loads the snapshot");
    for first in ["SAVE", "SELECT 0"] {
        let mut server = Server::start(&["--save", "3600 1"]);
        server.connect().expect(first, "OK");
        turn_aof_on(&server);
        server.connect().expect("SET a 1", "OK");
        server.kill_and_restart();
        assert_eq!(server.info("aof_enabled"), "0");
        server.connect().expect("SET b 1", "OK");
        stop(&mut server, true);
        server.boot();
        assert_eq!(server.run("DBSIZE").integer(), 2);
    }
}

#[test]
fn a_snapshot_of_other_data_stops_a_start_with_the_aof_and_is_restored_without() {
    e2e::rubellite_only!("Valkey loads the AOF");
    let [mut server, mut other] = [1, 2].map(with_keys);
    stop(&mut server, true);
    stop(&mut other, true);
    fs::copy(other.file("dump.rdb"), server.file("dump.rdb")).unwrap();
    assert_refuses(&mut server, &["other data", "move appendonlydir away", "move dump.rdb away"]);
    server.add_arguments(&["--appendonly", "no"]);
    server.boot();
    turn_aof_on(&server);
    server.add_arguments(&AOF);
    server.kill_and_restart();
    assert_eq!(server.run("DBSIZE").integer(), 2);
}

#[test]
fn the_snapshot_of_a_full_sync_is_no_rival_of_a_replicas_aof() {
    let (primary, mut replica) = (with_keys(2), with_keys(1));
    primary.connect().expect("CONFIG SET repl-diskless-sync no", "OK");
    replica.follow(primary.port());
    replica.wait_for_sync();
    replica.wait_for_info("aof_rewrite_in_progress", "0");
    assert!(replica.file("dump.rdb").exists());
    replica.kill_and_restart();
    assert_eq!(replica.run("DBSIZE").integer(), 2);
}

const SAVES: [&str; 2] = ["--save", "3600 1"];

#[test]
fn a_run_without_the_aof_supersedes_it_only_if_it_had_all_its_writes() {
    e2e::rubellite_only!("Valkey loads the AOF");
    for (is_first_clean, is_second_clean) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut server = Server::start(&[&AOF[..], &SAVES].concat());
        server.connect().run_all(&["SAVE", "SET first 1"]).unwrap();
        stop(&mut server, is_first_clean);
        if !is_first_clean {
            // Two writes within one tick of the kernel's clock get the same time.
            let snapshot = fs::File::options().write(true).open(server.file("dump.rdb")).unwrap();
            snapshot.set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        server.add_arguments(&["--appendonly", "no"]);
        server.boot();
        server.connect().expect("SET second 1", "OK");
        stop(&mut server, is_second_clean);
        server.add_arguments(&AOF);
        if is_first_clean {
            server.boot();
            server.connect().expect("EXISTS first second", "(integer) 2");
        } else {
            assert_refuses(&mut server, &["Both are unchanged"]);
        }
    }
}

#[test]
fn a_kill_after_the_aof_was_turned_off_loses_nothing() {
    e2e::rubellite_only!("the recovery log");
    let mut server = Server::start(&[&AOF[..], &SAVES].concat());
    server.connect().run_all(&["SET first 1", "CONFIG SET appendonly no"]).unwrap();
    server.wait_for_info("recovery_log_state", "ok");
    server.connect().expect("SET second 1", "OK");
    server.kill_and_restart();
    server.connect().expect("EXISTS first second", "(integer) 2");
}

#[test]
fn an_aof_that_a_command_turned_on_is_not_that_of_another_server_in_the_directory() {
    e2e::rubellite_only!("Valkey ignores such an AOF");
    let mut first = Server::start(&[]);
    turn_aof_on(&first);
    first.connect().expect("SET key 1", "OK");
    let dir = first.folder().to_str().unwrap().to_owned();
    Server::start(&["--dir", &dir]).connect().expect("DBSIZE", "(integer) 0");
    first.kill();
    Server::start(&["--dir", &dir, "--dbfilename", "other.rdb"]).connect().expect("DBSIZE", "(integer) 0");
    first.boot();
    first.connect().expect("DBSIZE", "(integer) 1");
}

#[test]
fn a_backup_is_restored_although_a_command_has_once_turned_the_aof_on() {
    for turns_it_off in [false, true] {
        let mut server = Server::start(&SAVES);
        server.connect().expect("SET key good", "OK");
        turn_aof_on(&server);
        server.connect().expect("SAVE", "OK");
        let backup = fs::read(server.file("dump.rdb")).unwrap();
        server.connect().expect("SET key bad", "OK");
        if turns_it_off {
            server.connect().expect("CONFIG SET appendonly no", "OK");
        }
        stop(&mut server, true);
        fs::write(server.file("dump.rdb"), backup).unwrap();
        server.boot();
        assert_eq!(server.run("GET key").text(), "good");
    }
}

#[test]
fn a_start_without_the_aof_that_changes_nothing_leaves_it_in_force() {
    for commands in [["PING", "SET key 1"], ["SAVE", "SET key 1"], ["SET key 1", "CONFIG SET appendonly no"]] {
        let mut server = Server::start(&AOF);
        server.connect().run_all(&commands).unwrap();
        server.kill();
        server.add_arguments(&[&["--appendonly", "no"], &SAVES[..]].concat());
        server.boot();
        stop(&mut server, true);
        server.add_arguments(&AOF);
        server.boot();
        assert_eq!(server.run("GET key").text(), "1");
    }
}

#[test]
fn a_rewrite_while_the_aof_is_off_hides_no_later_write() {
    e2e::rubellite_only!("the recovery log");
    for appendonly in ["no", "yes"] {
        let mut server = Server::start(&SAVES);
        turn_aof_on(&server);
        server.connect().expect("CONFIG SET appendonly no", "OK");
        server.wait_for_info("recovery_log_state", "ok");
        server.wait_for_info("rdb_bgsave_in_progress", "0");
        server.run("BGREWRITEAOF");
        server.wait_for_log_count("Background AOF rewrite finished successfully", 2);
        // Two writes within one tick of the kernel's clock get the same time.
        for file in fs::read_dir(server.file("appendonlydir")).unwrap() {
            fs::File::open(file.unwrap().path()).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        server.connect().expect("SET key 1", "OK");
        server.add_arguments(&["--appendonly", appendonly]);
        server.kill_and_restart();
        assert_eq!(server.run("GET key").text(), "1");
    }
}

//! A server with save points and no AOF is killed, and returns with its writes unless the operator has discarded them.

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Builder, Program, Server, wait};

const SAVE: [&str; 2] = ["--save", "3600 1"];

fn files(server: &Server) -> Vec<String> {
    let names =
        std::fs::read_dir(server.folder()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names = Vec::from_iter(names.filter(|name| name.ends_with(".rdb") && !name.contains(".lock.")));
    names.sort();
    names
}

fn log_name(server: &Server) -> String {
    files(server).into_iter().find(|name| name.contains(".log-")).unwrap()
}

/// Its snapshot has `saved`, and only its log has `logged`.
fn server_with_log() -> Server {
    let server = Server::start(&[&SAVE[..], &["--enable-protected-configs", "yes"]].concat());
    for command in ["SET key saved", "SAVE", "SET key logged"] {
        server.connect().expect(command, "OK");
    }
    server
}

fn settle(primary: &Server, replica: &Server) {
    wait::until("the replica to catch up", || {
        let position = |server: &Server| (server.info("master_replid"), server.info("master_repl_offset"));
        replica.info("master_link_status") == "up" && position(replica) == position(primary)
    });
    assert_eq!(replica.run("DEBUG DIGEST").to_string(), primary.run("DEBUG DIGEST").to_string());
}

#[test]
fn kills_under_writes_and_saves_lose_nothing() {
    e2e::rubellite_only!("the recovery log");
    let mut server = Server::start(&SAVE);
    let jobs = [Job::append(keys("append", 10)), Job::transaction(keys("transaction", 10))];
    let mut load = Load::start(Endpoint::fixed(&server), jobs);
    for round in 0..4 {
        wait::until("writes", || server.info("rdb_changes_since_last_save").parse::<u64>().unwrap() > 0);
        if round % 2 == 1 {
            server.run("BGSAVE");
        }
        server.kill_and_restart();
    }
    load.finish();
}

#[test]
fn recovered_writes_count_as_unsaved_and_a_clean_stop_leaves_only_the_snapshot() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    server.kill_and_restart();
    server.wait_for_log("Recovered 1 commands from the recovery log");
    let fields = ["rdb_changes_since_last_save", "recovery_log_state", "aof_enabled", "repl_backlog_active"];
    assert_eq!(fields.map(|field| server.info(field)), ["1", "ok", "0", "0"]);
    assert!(server.shut_down("").success());
    assert_eq!(files(&server), ["dump.rdb"]);
    server.boot();
    assert_eq!(server.run("GET key").text(), "logged");
}

#[test]
fn a_key_that_had_expired_at_a_start_does_not_take_later_writes_with_it() {
    e2e::rubellite_only!("the recovery log");
    let mut server = Server::start(&SAVE);
    let commands = ["DEBUG SET-ACTIVE-EXPIRE 0", "RPUSH list old", "MULTI", "PEXPIRE list 1", "EXEC", "SAVE"];
    server.connect().run_all(&commands).unwrap();
    server.shut_down("NOSAVE");
    server.boot();
    server.connect().expect("RPUSH list new", "(integer) 1");
    server.kill_and_restart();
    assert_eq!(server.run("LPOP list").text(), "new");
}

#[test]
fn what_discards_writes_in_redis_discards_the_log() {
    type Way = (fn(&mut Server), &'static str);
    let ways: [Way; 6] = [
        (
            |server| {
                let commands = ["CONFIG SET dbfilename other.rdb", "SAVE", "CONFIG SET dbfilename dump.rdb"];
                commands.iter().for_each(|command| server.connect().expect(command, "OK"));
                server.shut_down("NOSAVE");
                server.boot();
            },
            "\"saved\"",
        ),
        (
            |server| {
                server.shut_down("NOSAVE");
                server.boot();
            },
            "\"saved\"",
        ),
        (|server| server.connect().expect("CONFIG SET save ''", "OK"), "\"saved\""),
        (|server| server.connect().expect("DEBUG RELOAD NOSAVE", "OK"), "\"saved\""),
        (|server| std::fs::remove_file(server.file("dump.rdb")).unwrap(), "(nil)"),
        (
            |server| {
                std::fs::copy(server.file("dump.rdb"), server.file("backup")).unwrap();
                std::fs::rename(server.file("backup"), server.file("dump.rdb")).unwrap();
            },
            "\"saved\"",
        ),
    ];
    for (discard, value) in ways {
        let mut server = server_with_log();
        discard(&mut server);
        server.kill_and_restart();
        server.connect().expect("GET key", value);
    }
}

#[test]
fn a_copy_of_the_directory_recovers_and_a_second_server_leaves_the_log_alone() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    let mut copy = Server::prepare(&Program::ours(), &SAVE);
    files(&server).iter().for_each(|name| _ = std::fs::copy(server.file(name), copy.file(name)).unwrap());
    copy.boot();
    assert_eq!(copy.run("GET key").text(), "logged");
    let second = Server::start(&["--dir", server.folder().to_str().unwrap()]);
    second.connect().expect("EXISTS key", "(integer) 0");
    second.connect().expect("FLUSHALL", "OK");
    server.kill_and_restart();
    assert_eq!(server.run("GET key").text(), "logged");
}

#[test]
fn a_damaged_or_foreign_log_is_kept_and_stops_no_start() {
    e2e::rubellite_only!("the recovery log");
    for (from_end, value) in [(3, "logged"), (usize::MAX, "saved")] {
        let mut server = server_with_log();
        server.connect().expect(&format!("SET key {}", "damaged".repeat(100)), "OK");
        server.kill();
        let name = log_name(&server);
        let mut bytes = std::fs::read(server.file(&name)).unwrap();
        let at = bytes.len().saturating_sub(from_end);
        bytes[at] ^= 1;
        std::fs::write(server.file(&name), &bytes).unwrap();
        server.boot();
        assert_eq!(server.run("GET key").text(), value);
        server.connect().expect("SET other 1", "OK");
        server.kill_and_restart();
        server.connect().expect("EXISTS key other", "(integer) 2");
        server.connect().expect("SAVE", "OK");
        assert_eq!(std::fs::read(server.file(&name.replace(".log-", ".aside-"))).unwrap(), bytes);
    }
}

#[test]
fn a_command_that_fails_ends_the_replay_before_it() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    let mut client = server.connect();
    ["SELECT 9", "SET key other", "SELECT 0", "SET later 1"].iter().for_each(|line| client.expect(line, "OK"));
    server.kill();
    server.add_arguments(&["--databases", "4"]);
    server.boot();
    server.wait_for_log("later writes are missing");
    assert_eq!((server.run("GET key").text(), server.run("DBSIZE").integer()), ("logged".into(), 1));
    assert_eq!(server.info("recovery_log_load_status"), "err");
    assert!(server.shut_down("").success());
    for name in files(&server).into_iter().filter(|name| name.contains(".aside-")) {
        let own = if name.contains(".aside-0.") { "dump.rdb".to_owned() } else { name.replace(".aside-", ".log-") };
        std::fs::rename(server.file(&name), server.file(&own)).unwrap();
    }
    server.add_arguments(&["--databases", "16"]);
    server.boot();
    assert_eq!((server.run("DBSIZE").integer(), server.info("recovery_log_load_status")), (2, "ok".to_owned()));
}

#[test]
fn the_first_base_of_an_aof_has_the_logged_writes() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    server.add_arguments(&["--appendonly", "yes"]);
    for _ in 0..2 {
        server.kill_and_restart();
        assert_eq!(server.run("GET key").text(), "logged");
    }
}

#[test]
fn a_write_outside_the_journal_ends_the_log_until_the_next_snapshot() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    server.run("EVAL \"redis.set_repl(redis.REPL_NONE) redis.call('SET', 'counter', 10)\" 0");
    assert_eq!(server.info("recovery_log_state"), "ended");
    server.connect().expect("SAVE", "OK");
    assert_eq!(server.info("recovery_log_state"), "ok");
    server.connect().expect("INCR counter", "(integer) 11");
    server.kill_and_restart();
    assert_eq!(server.run("GET counter").text(), "11");
}

#[test]
fn a_log_that_fails_refuses_no_write_and_asks_for_a_snapshot() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    files(&server).iter().filter(|name| name.contains(".log-")).for_each(|name| {
        std::fs::remove_file(server.file(name)).unwrap();
    });
    server.wait_for_log("The recovery log has ended, because one of its files has been removed");
    server.connect().expect("SET key later", "OK");
    server.wait_for_info("recovery_log_state", "ok");
    server.kill_and_restart();
    assert_eq!(server.run("GET key").text(), "later");
}

#[test]
fn a_killed_primary_or_replica_needs_no_full_sync() {
    e2e::rubellite_only!("the recovery log");
    let mut primary = Server::start(&[&SAVE[..], &["--repl-diskless-sync-delay", "0"]].concat());
    primary.run("SET before-sync 1");
    let mut replica = Builder::ours().arguments(&SAVE).online_replica_of(&primary);
    // The stream stays in database 3, which later writes do not select again.
    let write = |primary: &Server| primary.connect().run_all(&["SELECT 3", "RPUSH list x", "PUBLISH news x", "INCR n"]);
    write(&primary).unwrap();
    settle(&primary, &replica);
    replica.kill();
    write(&primary).unwrap();
    // The replica is behind, so it needs a backlog that only the log has.
    primary.kill_and_restart();
    write(&primary).unwrap();
    replica.boot();
    settle(&primary, &replica);
    assert_eq!([primary.info("sync_full"), primary.info("sync_partial_ok")], ["0", "1"]);
    let mut client = primary.connect();
    client.expect("SELECT 3", "OK");
    client.expect("LLEN list", "(integer) 3");
}

#[test]
fn a_start_waits_for_another_process_that_has_the_log() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    server.kill();
    let lock = std::fs::File::open(server.file(".dump.rdb.lock.rdb")).unwrap();
    lock.lock().unwrap();
    server.spawn();
    server.wait_for_log("Waiting for another process");
    drop(lock);
    server.wait_for_log("Recovered 1 commands");
}

#[test]
fn two_killed_replays_set_only_their_own_log_aside() {
    e2e::rubellite_only!("the recovery log");
    for is_deleted in [false, true] {
        let mut server = server_with_log();
        server.kill();
        std::fs::write(server.file(".dump.rdb.replays.rdb"), "..").unwrap();
        let name = log_name(&server);
        if is_deleted {
            std::fs::remove_file(server.file(&name)).unwrap();
        }
        server.boot();
        assert_eq!(server.run("GET key").text(), "saved");
        assert_eq!(server.file(&name.replace(".log-", ".aside-")).exists(), !is_deleted);
        server.connect().expect("SET key later", "OK");
        server.kill_and_restart();
        assert_eq!(server.run("GET key").text(), "later");
    }
}

#[test]
fn a_snapshot_within_a_transaction_doubles_none_of_its_writes() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    server.connect().run_all(&["MULTI", "INCR n", "DEBUG RELOAD", "EXEC"]).unwrap();
    server.kill_and_restart();
    assert_eq!(server.run("GET n").text(), "1");
}

#[test]
fn the_log_goes_on_until_a_new_aof_has_its_base() {
    e2e::rubellite_only!("the recovery log");
    let mut server = server_with_log();
    let commands = ["CONFIG SET rdb-key-save-delay 600000000", "CONFIG SET appendonly yes", "SET key later"];
    commands.iter().for_each(|command| server.connect().expect(command, "OK"));
    assert_eq!(server.info("recovery_log_state"), "behind");
    let log = || std::fs::read(server.file(&log_name(&server))).unwrap();
    wait::until("the write", || log().windows(5).any(|bytes| bytes == b"later"));
    server.kill_and_restart();
    assert_eq!(server.run("GET key").text(), "later");
    server.connect().expect("CONFIG SET appendonly yes", "OK");
    server.wait_for_info("recovery_log_state", "off");
}

#[test]
fn an_early_snapshot_gives_way_to_the_commands_that_save() {
    e2e::rubellite_only!("the recovery log");
    for (command, reply, flag) in [
        ("SAVE", "OK", "rdb_bgsave_in_progress"),
        ("BGSAVE", "Background saving started", "rdb_bgsave_in_progress"),
        ("BGREWRITEAOF", "Background append only file rewriting started", "aof_rewrite_in_progress"),
    ] {
        let mut server = Server::start(&[&SAVE[..], &["--appendonly", "yes"]].concat());
        let mut client = server.connect();
        for line in ["SET key old", "CONFIG SET rdb-key-save-delay 100000000", "CONFIG SET appendonly no"] {
            client.expect(line, "OK");
        }
        server.wait_for_info("rdb_bgsave_in_progress", "1");
        client.expect("SET key new", "OK");
        client.expect("CONFIG SET rdb-key-save-delay 0", "OK");
        client.expect(command, reply);
        server.wait_for_info(flag, "0");
        if command == "BGREWRITEAOF" {
            assert_eq!([server.info("aof_rewrite_scheduled"), server.info("aof_last_bgrewrite_status")], ["0", "ok"]);
        } else {
            server.kill();
            server.add_arguments(&["--appendonly", "no", "--recovery-log", "no"]);
            server.boot();
            server.connect().expect("GET key", "\"new\"");
        }
    }
}

//! Restarts with an AOF: a partial resync where the histories agree, and a full sync where they do not.

use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use e2e::dataset::wait_until_equal;
use e2e::{Builder, Program, Server, wait};

/// A primary and its replica, both with an AOF, that have replicated writes to two databases.
fn pair(primary: &[&str], replica: &[&str]) -> (Server, Server) {
    let primary = Server::start(&[&["--appendonly", "yes"], primary].concat());
    primary.run("SET before-sync 1");
    let replica = Builder::ours().config("appendonly yes").arguments(replica).replica_of(&primary);
    write(&primary, "first");
    settle(&primary, &replica);
    (primary, replica)
}

/// Leaves the stream in database 3, which the next write does not select again.
fn write(primary: &Server, key: &str) {
    let mut client = primary.connect();
    client.expect("SELECT 3", "OK");
    client.expect(&format!("RPUSH {key} x"), "(integer) 1");
}

fn settle(primary: &Server, replica: &Server) {
    wait::until("the replica to catch up", || {
        let position = |server: &Server| (server.info("master_replid"), server.info("master_repl_offset"));
        replica.info("master_link_status") == "up" && position(replica) == position(primary)
    });
    assert_eq!(replica.run("DEBUG DIGEST").to_string(), primary.run("DEBUG DIGEST").to_string());
}

fn stop(server: &mut Server, is_clean: bool) {
    match is_clean {
        true => assert!(server.shut_down("NOW").success()),
        false => server.kill(),
    }
}

fn rewrite(server: &Server) {
    let done = "Background AOF rewrite finished successfully";
    wait::until("no rewrite", || {
        server.info("aof_rewrite_in_progress") == "0" && server.info("aof_rewrite_scheduled") == "0"
    });
    let before = server.log().matches(done).count();
    server.run("BGREWRITEAOF");
    server.wait_for_log_count(done, before + 1);
    server.wait_for_info("aof_rewrite_in_progress", "0");
}

fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
}

/// The only incremental file.
fn increment(server: &Server) -> (PathBuf, String) {
    let mut paths = std::fs::read_dir(server.file("appendonlydir")).unwrap().map(|entry| entry.unwrap().path());
    let path = paths.find(|path| path.to_string_lossy().ends_with(".incr.aof")).unwrap();
    (path.clone(), std::fs::read_to_string(path).unwrap())
}

#[test]
fn check_aof_finds_a_changed_value_and_does_not_truncate_for_it() {
    let (mut primary, _replica) = pair(&[], &[]);
    primary.kill();
    let (path, text) = increment(&primary);
    for (text, is_valid) in [(text.clone(), true), (text.replace("first", "First"), false)] {
        std::fs::write(&path, &text).unwrap();
        let output = Program::ours().by_own_name().args(["check-aof", "--fix"]).arg(&path).output().unwrap();
        let has_reported = String::from_utf8_lossy(&output.stdout).contains("its checksum is wrong");
        assert_eq!((output.status.success(), has_reported, increment(&primary).1), (is_valid, !is_valid, text));
    }
}

#[test]
fn a_restarted_replica_resyncs_partially() {
    let (primary, mut replica) = pair(&[], &[]);
    for (round, (is_clean, rewrites)) in [(true, false), (false, false), (false, true)].into_iter().enumerate() {
        if rewrites {
            rewrite(&replica);
        }
        stop(&mut replica, is_clean);
        write(&primary, &format!("missed-{round}"));
        replica.boot();
        settle(&primary, &replica);
    }
    assert_eq!((primary.info("sync_full").as_str(), primary.info("sync_partial_ok").as_str()), ("1", "3"));
}

#[test]
fn a_restarted_primary_serves_a_partial_resync_from_its_files() {
    for (is_clean, preamble) in [(true, "yes"), (false, "yes"), (false, "no")] {
        let (mut primary, mut replica) = pair(&["--aof-use-rdb-preamble", preamble], &[]);
        rewrite(&primary);
        replica.kill();
        write(&primary, "missed");
        stop(&mut primary, is_clean);
        primary.boot();
        write(&primary, "after");
        replica.boot();
        settle(&primary, &replica);
        assert_eq!((primary.info("sync_full").as_str(), primary.info("sync_partial_ok").as_str()), ("0", "1"));
    }
}

/// Writes half as much again as a backlog of 1 MB holds.
fn exceed_backlog(primary: &Server) {
    let (mut client, value) = (primary.connect(), "v".repeat(64 << 10));
    (0..24).for_each(|_| assert!(!client.call(&["SET", "large", &value]).unwrap().is_error()));
}

#[test]
fn a_promoted_replica_serves_a_partial_resync_from_its_aof_unless_a_bit_has_flipped() {
    for has_flipped in [false, true] {
        let (primary, mut successor) = pair(&[], &["--repl-backlog-size", "1mb", "--repl-diskless-sync-delay", "0"]);
        let absent = Builder::ours().replica_of(&primary);
        write(&primary, "seen");
        settle(&primary, &absent);
        absent.run("REPLICAOF 127.0.0.1 0");
        write(&primary, "missed");
        settle(&primary, &successor);
        // The next flush begins with a SELECT that is not in the stream.
        successor.kill_and_restart();
        primary.run("PUBLISH chat hello");
        exceed_backlog(&primary);
        settle(&primary, &successor);
        successor.run("REPLICAOF NO ONE");
        write(&successor, "after");
        if has_flipped {
            let (path, text) = increment(&successor);
            let file = std::fs::File::options().write(true).open(path).unwrap();
            file.write_all_at(b"M", text.find("missed").unwrap() as u64).unwrap();
        }
        absent.run(&format!("REPLICAOF 127.0.0.1 {}", successor.port()));
        settle(&successor, &absent);
        assert_eq!(successor.info("sync_full"), if has_flipped { "1" } else { "0" });
        if has_flipped {
            successor.wait_for_log("Background AOF rewrite finished successfully");
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn members_keep_their_aof_for_an_absent_one_through_a_rewrite_and_a_restart() {
    e2e::rubellite_only!("groups");
    let keeps = |it: &Server| {
        std::fs::read_to_string(it.file("appendonlydir/appendonly.aof.manifest")).unwrap().contains("type h")
    };
    let mut group = Builder::ours().config("repl-backlog-size 1mb").members(3);
    for is_limited in [false, true] {
        let primary = group.settle();
        group.servers.swap(0, primary);
        group.servers[2].kill();
        for _ in 0..2 {
            exceed_backlog(&group.servers[0]);
            group.servers[..2].iter().for_each(rewrite);
        }
        assert!(group.servers[..2].iter().all(keeps));
        if is_limited {
            group.servers[0].connect().expect("CONFIG SET repl-backlog-disk-size 1mb", "OK");
        } else {
            group.servers[..2].iter_mut().for_each(Server::kill);
            group.servers.iter_mut().for_each(Server::boot);
            settle(&group.servers[group.settle()], &group.servers[2]);
            group.servers.iter().for_each(|member| assert_eq!(member.info("sync_full"), "0"));
        }
        wait::until("the files to be removed", || !group.servers[..2].iter().any(keeps));
    }
}

#[test]
fn keys_that_expire_while_the_primary_is_down_are_deleted_on_the_replica() {
    let (mut primary, replica) = pair(&[], &[]);
    primary.run("DEBUG SET-ACTIVE-EXPIRE 0");
    primary.run("SET in-base 1 PX 1");
    rewrite(&primary);
    primary.run("SET in-increment 1 PX 1");
    primary.run("HSETEX hash PX 1 FIELDS 1 field 1");
    wait::until("the writes", || replica.info("master_repl_offset") == primary.info("master_repl_offset"));
    primary.kill_and_restart();
    wait::until("the deletions", || replica.run("DBSIZE").to_string() == "(integer) 1");
    settle(&primary, &replica);
    assert_eq!(primary.info("sync_full"), "0");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_edited_or_restored_aof_causes_a_full_sync() {
    for restores in [false, true] {
        let (mut primary, replica) = pair(&[], &[]);
        let backup = files(&primary.file("appendonlydir"));
        write(&primary, "second");
        settle(&primary, &replica);
        primary.kill();
        let edit = |(path, bytes): (PathBuf, Vec<u8>)| match String::from_utf8(bytes) {
            Ok(text) => (path, text.replace("$6\r\nsecond", "$4\r\nedit").into_bytes()),
            Err(binary) => (path, binary.into_bytes()),
        };
        let edited = files(&primary.file("appendonlydir")).into_iter().map(edit).collect();
        for (path, bytes) in if restores { backup } else { edited } {
            std::fs::write(path, bytes).unwrap();
        }
        primary.boot();
        // Past the replica's offset, with other bytes.
        ["third", "fourth"].iter().for_each(|key| write(&primary, key));
        settle(&primary, &replica);
        assert_eq!(primary.info("sync_full"), "1");
    }
}

#[test]
fn a_monitored_replica_syncs_after_a_power_failure() {
    let (primary, mut replica) = pair(&[], &["--appendfsync", "always"]);
    replica.run(&format!("PUBLISH __sentinel__:hello 127.0.0.1,26379,{:040},0,m,127.0.0.1,{},0", 1, primary.port()));
    let watchers = replica.file(&format!("sentinels-{}.conf", replica.port()));
    wait::until("the replica to record its Sentinel", || watchers.exists());
    // Once it is complete, the AOF of the full sync has a position.
    rewrite(&replica);
    // The position file is not fsynced with each write, so a power failure leaves an older one. It also tears the last flush.
    let position = replica.file("appendonlydir/appendonly.aof.position");
    let older = std::fs::read(&position).unwrap();
    write(&primary, "second");
    settle(&primary, &replica);
    assert!(replica.shut_down("NOW").success());
    std::fs::write(&position, older).unwrap();
    let (path, text) = increment(&replica);
    std::fs::write(path, &text[..text.rfind("#SUM:").unwrap()]).unwrap();
    write(&primary, "missed");
    replica.boot();
    replica.wait_for_log("start a new replication history");
    settle(&primary, &replica);
}

#[test]
fn local_writes_of_a_writable_replica_do_not_survive_in_a_partial_resync() {
    for rewrites in [false, true] {
        let (primary, mut replica) = pair(&[], &["--replica-read-only", "no"]);
        replica.run("SET local 1");
        if rewrites {
            rewrite(&replica);
        }
        replica.kill_and_restart();
        settle(&primary, &replica);
        assert_eq!(primary.info("sync_full"), if rewrites { "2" } else { "1" });
    }
}

#[test]
fn a_full_sync_wakes_blocked_clients_and_is_summed_up_in_both_logs() {
    let (primary, replica) = (Server::start(&[]), Server::start(&[]));
    primary.run("XADD stream 1-1 field value");
    replica.connect().run_all(&["SET old 1", "REPLICAOF 127.0.0.1 0"]).unwrap();
    let mut reader = replica.connect();
    reader.send(&["XREAD", "BLOCK", "0", "STREAMS", "stream", "0"]).unwrap();
    replica.wait_for_info("blocked_clients", "1");
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port()));
    assert!(reader.receive().unwrap().to_string().contains("1-1"));
    primary.wait_for_log(&format!("Full sync sent to replica 127.0.0.1:{}: 1 keys, ", replica.port()));
    replica.wait_for_log("Full sync received from the primary: 1 keys, ");
}

#[test]
fn renamed_commands_need_no_rename_lines_on_a_replica_or_in_its_aof() {
    let (primary, mut replica) = pair(&["--rename-command", "DEL", "drop", "--rename-command", "FLUSHDB", "DEL"], &[]);
    for command in ["SET a 1", "DEL", "SET b 1", "SET c 1", "drop b"] {
        assert!(!primary.run(command).to_string().contains("error"), "{command}");
    }
    wait_until_equal(&primary, &replica);
    replica.kill_and_restart();
    settle(&primary, &replica);
    assert_eq!((replica.run("KEYS *").to_string().as_str(), primary.info("sync_full").as_str()), ("1) \"c\"", "1"));
}

#[test]
#[cfg(target_os = "linux")]
fn migrate_connects_from_the_source_address() {
    let (source, target) =
        (Server::start(&["--bind-source-addr", "127.0.0.9"]), Server::start(&["--protected-mode", "no"]));
    source.run("SET key 1");
    source.connect().expect(&format!("MIGRATE 127.0.0.1 {} key 0 60000", target.port()), "OK");
    assert!(target.run("CLIENT LIST").text().contains("addr=127.0.0.9:"));
}

#[test]
fn a_key_that_had_expired_in_a_dump_does_not_return_from_the_aof() {
    let mut server = Server::start(&[]);
    for command in ["DEBUG SET-ACTIVE-EXPIRE 0", "SET key string PX 1", "SAVE"] {
        server.run(command);
    }
    server.add_arguments(&["--appendonly", "yes"]);
    server.kill_and_restart();
    wait::until("the key to expire", || server.run("RPUSH key element").to_string() == "(integer) 1");
    server.kill_and_restart();
    server.connect().expect("LRANGE key 0 -1", "1) \"element\"");
}

#[test]
fn a_chained_replica_that_acknowledges_late_gets_the_stream_up_to_a_promotion() {
    let primary = Server::start(&["--repl-diskless-sync-delay", "0"]);
    let middle = Builder::ours().replica_of(&primary);
    let offset = |field| middle.info(field).parse::<usize>().unwrap();
    let (mut chained, first) = (middle.connect(), offset("master_repl_offset") + 1);
    let reply = chained.run(&format!("PSYNC {} {first}", middle.info("master_replid")));
    assert!(reply.text().starts_with("CONTINUE"), "{reply}");
    // More than a socket receives while nobody reads it.
    primary.connect().call(&["SET", "key", &"v".repeat(1 << 20)]).unwrap();
    settle(&primary, &middle);
    middle.connect().expect("REPLICAOF NO ONE", "OK");

    let mut received = 0;
    loop {
        chained.send(&["REPLCONF", "ACK", "0"]).unwrap();
        match chained.reader().read(&mut [0; 1024]).unwrap() {
            0 => break,
            bytes => received += bytes,
        }
    }
    assert_eq!(first + received, offset("second_repl_offset"));
}

/// Sentinels and replicas trust an `untracked` primary by its number of keys, and an `empty` one never.
#[test]
fn an_aof_that_began_empty_counts_as_empty_until_it_is_replicated() {
    let mut primary = Server::start(&["--appendonly", "yes"]);
    for rewrites in [false, true] {
        write(&primary, &format!("alone-{rewrites}"));
        if rewrites {
            rewrite(&primary);
        }
        primary.kill_and_restart();
        assert_eq!(primary.info("master_repl_origin"), "empty");
    }
    let replica = Server::start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    settle(&primary, &replica);
    primary.kill_and_restart();
    assert_eq!(primary.info("master_repl_origin"), "loaded");
    // As in a pod whose volume was copied from another deployment.
    drop(replica);
    primary.kill();
    std::fs::write(primary.file("appendonlydir/appendonly.aof.position"), "copied\n").unwrap();
    primary.boot();
    assert_eq!(primary.info("master_repl_origin"), "untracked");
}

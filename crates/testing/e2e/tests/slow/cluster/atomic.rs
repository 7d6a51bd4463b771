//! Atomic slot migration under load and with bad input, between our nodes and with Valkey.

use e2e::cluster::reshard;
use e2e::{Program, Reply, Server, wait};

use crate::support::slot_migration::{begin, id, job_field, join, move_under_load, node, outcome};

fn pair(source: &Program, target: &Program, arguments: &[&str]) -> [Server; 2] {
    let nodes = [source, target].map(|program| node(program, arguments));
    join(&nodes[0], &nodes[1]);
    nodes
}

fn replicate(replica: &Server, primary: &Server) {
    replica.run(&format!("CLUSTER MEET 127.0.0.1 {}", primary.port()));
    wait::until("it knows its primary", || !replica.run(&format!("CLUSTER REPLICATE {}", id(primary))).is_error());
    replica.wait_for_sync();
}

/// Stops a migration of the key `a` before the source pauses.
fn begin_and_hold(source: &Server, target: &Server) {
    source.connect().expect("SET a 1", "OK");
    source.connect().expect("DEBUG SLOTMIGRATION PREVENT-PAUSE 1", "OK");
    begin(source, target);
    wait::until("the snapshot is through", || job_field(source, "state") == "waiting-to-pause");
}

fn copies_of_a(server: &Server) -> i64 {
    server.run("CLUSTER COUNTKEYSINSLOT 15495").integer()
}

#[test]
fn no_write_is_lost_between_ours_and_with_valkey_as_the_other_end_or_a_replica() {
    let (ours, valkey) = (Program::ours(), Program::valkey());
    for (primaries, replicas) in [([&ours, &ours], [&ours, &valkey]), ([&ours, &valkey], [&valkey, &ours])] {
        let nodes = pair(primaries[0], primaries[1], &["--cluster-manual-failover-timeout", "600000"]);
        let replicas = replicas.map(|program| node(program, &[]));
        replicas.iter().zip(&nodes).for_each(|(replica, primary)| replicate(replica, primary));
        if std::ptr::eq(primaries[1], &valkey) {
            // Valkey does not slow its writers, so by default it never pauses for a target that is slower than they are.
            nodes[1].connect().expect("CONFIG SET slot-migration-max-failover-repl-bytes -1", "OK");
        }
        move_under_load(nodes.each_ref(), 30_000, 5);
        for (replica, primary) in replicas.iter().zip(&nodes) {
            wait::until("the replica has the same keys", || replica.run("DBSIZE") == primary.run("DBSIZE"));
            assert_eq!(primary.info("sync_full"), "1");
        }
    }
}

#[test]
fn a_replica_that_syncs_during_an_import_hides_its_keys() {
    let (ours, valkey) = (Program::ours(), Program::valkey());
    for (primary, replica) in [(&ours, &ours), (&ours, &valkey), (&valkey, &ours)] {
        let ([source, target], replica) = (pair(&ours, primary, &[]), node(replica, &[]));
        begin_and_hold(&source, &target);
        replicate(&replica, &target);
        assert_eq!((copies_of_a(&replica), replica.run("DBSIZE").integer()), (1, 0));
        source.run("DEBUG SLOTMIGRATION PREVENT-PAUSE 0");
        assert_eq!(outcome(&replica), Ok(()));
        wait::until("the key is visible", || replica.run("DBSIZE").integer() == 1);
    }
}

#[test]
fn a_target_that_dies_restarts_clean_from_any_kind_of_file() {
    for (appendonly, preamble, save) in
        [("yes", "yes", "PING"), ("yes", "yes", "BGREWRITEAOF"), ("yes", "no", "BGREWRITEAOF"), ("no", "yes", "SAVE")]
    {
        let arguments = ["--appendonly", appendonly, "--aof-use-rdb-preamble", preamble];
        let [source, mut target] = pair(&Program::ours(), &Program::ours(), &arguments);
        begin_and_hold(&source, &target);
        assert!(!target.run(save).is_error());
        target.wait_for_info("aof_rewrite_in_progress", "0");
        target.kill_and_restart();
        assert!(outcome(&source).unwrap_err().contains("Connection lost"));
        assert_eq!(outcome(&target), Err("Process restarted".to_owned()));
        wait::until("the target is clean", || copies_of_a(&target) == 0);
        assert_eq!(source.run("INCR a").integer(), 2);
    }
}

#[test]
fn a_job_that_the_target_cannot_take_fails_and_leaves_it_clean() {
    for (target, write, limit, reason) in [
        (Program::ours(), "SET v 1", "1", "Connection lost"),
        (Program::valkey(), "VADD v VALUES 2 1 2 e", "0", "Failed to export"),
        (Program::valkey(), "ARSET v 0 e", "0", "Failed to export"),
        (Program::valkey(), "SET v 1", "1", "Connection lost"),
        (Program::redis(), "SET v 1", "0", "target"),
    ] {
        let [source, target] = pair(&Program::ours(), &target, &[]);
        assert!(!source.run("SET a 1").is_error() && !source.run(write).is_error());
        target.run(&format!("CONFIG SET maxmemory {limit}"));
        begin(&source, &target);
        let message = outcome(&source).unwrap_err();
        assert!(message.contains(reason), "{message}");
        wait::until("the target is clean", || copies_of_a(&target) == 0);
        assert_eq!((source.run("INCR a").integer(), source.run("DBSIZE").integer()), (2, 2));
    }
}

#[test]
fn a_value_that_valkey_cannot_hold_fails_the_job_also_after_the_snapshot() {
    let [source, target] = pair(&Program::ours(), &Program::valkey(), &[]);
    begin_and_hold(&source, &target);
    assert_eq!(source.run("VADD v VALUES 2 1 2 e").integer(), 1);
    let message = outcome(&source).unwrap_err();
    assert!(message.contains("VADD"), "{message}");
    wait::until("the target is clean", || copies_of_a(&target) == 0);
    assert_eq!((source.run("INCR a").integer(), source.run("VCARD v").integer()), (2, 1));
}

#[test]
fn a_full_target_fails_the_job_and_evicts_none_of_its_keys_for_it() {
    let [source, target] = pair(&Program::ours(), &Program::ours(), &["--maxmemory-policy", "allkeys-lru"]);
    let fill = |node: &Server, tag: &str, keys: usize| {
        let set = |n| vec!["SET".to_owned(), format!("{{{tag}}}{n}"), "v".repeat(20_000)];
        assert!(!node.connect().pipeline(&Vec::from_fn(keys, set)).unwrap().iter().any(Reply::is_error));
    };
    fill(&source, "a", 500);
    fill(&target, "6ZJ", 1000);
    let limit = target.info("used_memory").parse::<u64>().unwrap() + 4_000_000;
    target.connect().expect(&format!("CONFIG SET maxmemory {limit}"), "OK");
    begin(&source, &target);
    assert!(outcome(&source).is_err());
    assert!(outcome(&target).unwrap_err().contains("OOM"));
    assert_eq!((copies_of_a(&source), copies_of_a(&target)), (500, 0));
    assert_eq!(target.run("DBSIZE").integer(), 1000);
}

#[test]
fn a_read_during_the_pause_deletes_no_expired_key() {
    let [source, target] = pair(&Program::ours(), &Program::ours(), &[]);
    source.connect().expect("DEBUG SET-ACTIVE-EXPIRE 0", "OK");
    target.connect().expect("DEBUG SLOTMIGRATION PREVENT-FAILOVER 1", "OK");
    source.connect().expect("CONFIG SET cluster-manual-failover-timeout 600000", "OK");
    source.connect().expect("SET a 1 PX 1", "OK");
    begin(&source, &target);
    wait::until("the source has paused", || job_field(&source, "state") == "failover-granted");
    wait::until("the key has expired", || source.run("EXISTS a").integer() == 0);
    for read in ["GET a", "TTL a", "SCAN 0", "RANDOMKEY", "EVAL_RO \"return redis.call('GET', 'a')\" 1 a"] {
        assert!(!source.run(read).is_error(), "{read}");
        assert_eq!(copies_of_a(&source), 1, "{read}");
    }
}

#[test]
fn a_replica_that_leaves_its_shard_restarts_without_its_keys_and_imports() {
    for leave in ["CLUSTER REPLICATE NO ONE", "CLUSTER RESET"] {
        let [source, target] = pair(&Program::ours(), &Program::ours(), &[]);
        let mut replica = node(&Program::ours(), &["--appendonly", "yes", "--appendfsync", "always"]);
        replicate(&replica, &target);
        replica.wait_for_info("aof_rewrite_scheduled", "0");
        replica.wait_for_info("aof_rewrite_in_progress", "0");
        target.connect().expect("SET {6ZJ} 1", "OK");
        begin_and_hold(&source, &target);
        wait::until("the replica has both keys", || copies_of_a(&replica) == 1);
        replica.connect().expect(leave, "OK");
        replica.kill_and_restart();
        assert_eq!((replica.run("DBSIZE").integer(), copies_of_a(&replica)), (0, 0), "{leave}");
        assert_eq!(replica.run("CLUSTER ASIDE").items(), [], "{leave}");
    }
}

#[test]
fn the_manager_migrates_atomically_where_it_can_and_key_by_key_otherwise() {
    for (target, jobs) in [(Program::ours(), 1), (Program::valkey(), 1), (Program::redis_8_8(), 0)] {
        let [source, target] = pair(&Program::ours(), &target, &[]);
        source.connect().expect("SET {06S} 1", "OK");
        reshard(&source, &target, "3");
        assert_eq!(target.run("GET {06S}").text(), "1");
        assert_eq!(source.run("CLUSTER GETSLOTMIGRATIONS").items().len(), jobs);
    }
}

#[test]
fn sort_with_patterns_in_a_moving_slot_reaches_the_target() {
    let [source, target] = pair(&Program::ours(), &Program::ours(), &[]);
    begin_and_hold(&source, &target);
    for line in ["RPUSH {a}l x y", "MSET {a}wx 2 {a}wy 1", "SORT {a}l BY {a}w* STORE {a}s"] {
        assert!(!source.run(line).is_error(), "{line}");
    }
    source.run("DEBUG SLOTMIGRATION PREVENT-PAUSE 0");
    assert_eq!(outcome(&source), Ok(()));
    assert_eq!(target.run("LINDEX {a}s 0").text(), "y");
}

#[test]
fn a_pending_entry_whose_message_was_deleted_arrives() {
    for target in [Program::ours(), Program::valkey()] {
        let [source, target] = pair(&Program::ours(), &target, &[]);
        for line in ["XADD a 1-1 f v", "XGROUP CREATE a g 0", "XREADGROUP GROUP g c STREAMS a >", "XDEL a 1-1"] {
            assert!(!source.run(line).is_error(), "{line}");
        }
        begin(&source, &target);
        assert_eq!(outcome(&source), Ok(()));
        assert_eq!(target.run("XPENDING a g").items()[0].integer(), 1);
    }
}

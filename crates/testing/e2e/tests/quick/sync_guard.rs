//! A primary that has lost its data erases no replica, and every other primary is followed.

use e2e::{Server, wait};

use crate::support::doctor::run;
use crate::support::emptied::{PERSISTS, assert_follows, assert_refuses, order, replica_of, wipe};

fn primary_with_a_key(arguments: &[&str]) -> Server {
    let primary = Server::start(arguments);
    primary.run("SET old 1");
    primary
}

#[test]
fn a_replica_refuses_a_primary_that_started_empty_until_it_gets_replicaof() {
    for persistence in [PERSISTS, &["--appendonly", "yes"]] {
        let mut primary = primary_with_a_key(&[]);
        let mut replica = replica_of(&primary, persistence);
        primary.run("SET old 1");
        wait::until("the stream", || replica.info("master_repl_offset") != "0");
        wipe(&mut primary);
        assert_refuses(&replica, &primary);

        replica.shut_down("");
        primary.run("MSET new 1 newer 1");
        replica.boot();
        assert_refuses(&replica, &primary);
        if let Some((_, text)) = run(&["doctor", &replica.address().to_string()]) {
            assert!(text.contains(&order(&primary)), "{text}");
        }

        replica.run(&order(&primary));
        assert_follows(&replica, "new");
        assert_eq!(replica.info("master_sync_refused"), "");
    }
}

#[test]
fn a_cache_follows_an_empty_primary_but_its_own_replica_does_not() {
    let mut primary = primary_with_a_key(&[]);
    let cache = replica_of(&primary, &[]);
    let last = replica_of(&cache, PERSISTS);
    wipe(&mut primary);
    primary.run("SET new 1");
    assert_follows(&cache, "new");
    assert_refuses(&last, &cache);
}

#[test]
fn a_chain_follows_when_its_head_is_sent_to_another_primary() {
    let (primary, other) = (primary_with_a_key(&[]), Server::start(&[]));
    let middle = replica_of(&primary, PERSISTS);
    let last = replica_of(&middle, PERSISTS);
    other.run("SET new 1");
    primary.follow(other.port());
    assert_follows(&last, "new");
}

#[test]
fn a_primary_that_was_restored_or_flushed_is_followed() {
    let mut primary = Server::start(&[]);
    primary.run("SET new 1");
    primary.run("SAVE");
    primary.run("RENAME new old");
    let mut replica = replica_of(&primary, PERSISTS);
    primary.kill_and_restart();
    assert_follows(&replica, "new");

    replica.shut_down("");
    primary.run("FLUSHALL");
    primary.shut_down("SAVE");
    primary.boot();
    replica.boot();
    wait::until("the flush", || replica.read("DBSIZE").to_string() == "(integer) 0");
}

#[test]
fn a_primary_that_forbids_info_is_judged_by_its_history() {
    let user = ["--user", "copier", "on", ">secret", "+psync", "+replconf", "+ping"];
    let mut primary = primary_with_a_key(&user);
    let replica = replica_of(&primary, &[PERSISTS, &["--primaryuser", "copier", "--primaryauth", "secret"]].concat());
    wipe(&mut primary);
    assert_refuses(&replica, &primary);
    primary.run("SET new 1");
    replica.run(&order(&primary));
    assert_follows(&replica, "new");
}

#[test]
fn turning_the_directive_off_discards_the_data_that_it_has_kept() {
    let mut primary = primary_with_a_key(&[]);
    let replica = replica_of(&primary, &[PERSISTS, &["--repl-sync-guard", "yes"]].concat());
    wipe(&mut primary);
    primary.run("SET new 1");
    replica.wait_for_log("set repl-sync-guard no");
    replica.run("CONFIG SET repl-sync-guard no");
    assert_follows(&replica, "new");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn replicas_return_after_the_backlog_has_expired() {
    let primary = primary_with_a_key(&["--repl-backlog-ttl", "1"]);
    let mut replicas = [(); 2].map(|()| replica_of(&primary, PERSISTS));
    replicas.iter_mut().for_each(|replica| _ = replica.shut_down(""));
    primary.wait_for_info("repl_backlog_active", "0");
    primary.run("RENAME old new");
    for replica in &mut replicas {
        replica.boot();
        assert_follows(replica, "new");
    }
}

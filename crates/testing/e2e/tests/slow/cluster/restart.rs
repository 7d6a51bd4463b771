//! Nodes that restart with less data than the rest of their shard, beside Redis and Valkey too.

use e2e::cluster::wait_until_up;
use e2e::{Builder, Program, Server, wait};

/// A cluster of one shard with one key.
fn shard(primary: &Program, replica: &Program) -> (Server, Server) {
    let [primary, replica] = [primary, replica].map(|program| Builder::of(program).failure_timeout_ms(3000).node());
    primary.run("CLUSTER ADDSLOTSRANGE 0 16383");
    replica.run(&format!("CLUSTER MEET 127.0.0.1 {}", primary.port()));
    let id = primary.cluster_id();
    wait::until("the replica to know its primary", || replica.run("CLUSTER NODES").text().contains(&id));
    assert_eq!(replica.run(&format!("CLUSTER REPLICATE {id}")).text(), "OK");
    replica.wait_for_sync();
    wait::until("the primary to know its replica", || primary.run("CLUSTER NODES").text().contains("slave"));
    wait_until_up(&primary);
    primary.run("CLUSTER SAVECONFIG");
    write(&primary, &replica, "first");
    (primary, replica)
}

fn write(primary: &Server, replica: &Server, key: &str) {
    let before = replica.run("DBSIZE").integer();
    assert_eq!(primary.run(&format!("SET {key} 1")).text(), "OK");
    wait::until("the replica to have the key", || replica.run("DBSIZE").integer() > before);
}

#[test]
fn a_primary_that_returns_empty_gets_its_data_from_its_replica() {
    for (primary, replica) in Program::pairs() {
        let (mut primary, replica) = shard(&primary, &replica);
        primary.kill();
        let _ = std::fs::remove_file(primary.file("dump.rdb"));
        primary.boot();
        replica.wait_for_info("role", "master");
        wait::until("the old primary to follow", || primary.info("role") == "slave");
        primary.wait_for_sync();
        assert_eq!((primary.run("DBSIZE").integer(), replica.run("DBSIZE").integer()), (1, 1));
    }
}

#[test]
fn a_late_replica_replaces_its_primary_only_before_the_first_write() {
    for (is_written, rights) in [(false, "+@all"), (true, "+@all"), (true, "+psync +replconf +ping")] {
        let (mut primary, mut replica) = shard(&Program::ours(), &Program::ours());
        replica.add_arguments(&["--primaryuser", "copier", "--primaryauth", "secret"]);
        primary.run("SAVE");
        write(&primary, &replica, &"long".repeat(1000));
        replica.shut_down("SAVE");
        primary.kill_and_restart();
        wait_until_up(&primary);
        primary.wait_for_info("serving_state", "open");
        primary.connect().expect(&format!("ACL SETUSER copier on >secret {rights}"), "OK");
        if is_written {
            primary.connect().expect("SET new 1", "OK");
        }
        replica.boot();
        let (winner, loser) = if is_written { (&primary, &replica) } else { (&replica, &primary) };
        loser.wait_for_info("role", "slave");
        loser.wait_for_sync();
        assert_eq!([winner, loser].map(|it| it.run("DBSIZE").integer()), [2, 2]);
        assert_eq!(winner.run("KEYS new").to_string().contains("new"), is_written);
    }
}

#[test]
fn a_backup_is_restored_with_bumpepoch() {
    let (mut primary, replica) = shard(&Program::ours(), &Program::ours());
    primary.run("SAVE");
    write(&primary, &replica, "unwanted");
    replica.run("CONFIG SET cluster-replica-no-failover yes");
    primary.kill_and_restart();
    primary.wait_for_log("restarted with less data");
    assert_eq!(replica.run("DBSIZE").integer(), 2);
    assert!(primary.run("CLUSTER BUMPEPOCH").text().starts_with("BUMPED"));
    replica.wait_for_sync();
    assert_eq!((replica.run("DBSIZE").integer(), replica.info("role").as_str()), (1, "slave"));
}

#[test]
fn expired_keys_do_not_make_an_old_snapshot_look_new() {
    let (mut primary, replica) = shard(&Program::ours(), &Program::ours());
    primary.run("DEBUG SET-ACTIVE-EXPIRE 0");
    // Its deletion is longer than the write that the snapshot lacks.
    primary.run(&format!("SET {} 1 PX 1", "k".repeat(1000)));
    primary.run("SAVE");
    primary.run("SET second 1");
    wait::until("the replica to have the key", || replica.run("KEYS second").to_string().contains("second"));
    primary.kill_and_restart();
    replica.wait_for_info("role", "master");
    wait_until_up(&replica);
    assert_eq!(replica.run("EXISTS second").integer(), 1);
}

#[test]
fn pings_after_the_last_snapshot_cause_no_failover() {
    let (mut primary, replica) = shard(&Program::ours(), &Program::ours());
    primary.run("SAVE");
    let saved = primary.info("master_repl_offset");
    primary.run("CONFIG SET repl-ping-replica-period 1");
    wait::until("a ping to arrive", || replica.info("master_repl_offset").parse::<u64>().ok() > saved.parse().ok());
    primary.kill_and_restart();
    wait_until_up(&primary);
    replica.wait_for_sync();
    assert_eq!(primary.info("role"), "master");
}

#[test]
fn a_replication_user_needs_no_further_permissions() {
    let (primary, replica) = shard(&Program::ours(), &Program::ours());
    primary.run("ACL SETUSER sync on >secret +psync +replconf +ping");
    replica.run("CONFIG SET masteruser sync masterauth secret");
    primary.run("CLIENT KILL TYPE replica");
    write(&primary, &replica, "second");
    assert!(primary.run("CLIENT LIST TYPE replica").text().contains("user=sync"));
}

#[test]
fn a_replica_of_another_cluster_is_sent_no_data() {
    let (primary, _replica) = shard(&Program::ours(), &Program::ours());
    let mut stranger = primary.connect();
    stranger.run(&format!("REPLCONF set-cluster-node-id {}", "a".repeat(40)));
    assert!(stranger.run("PSYNC ? -1").to_string().contains("NOMASTERLINK"));
}

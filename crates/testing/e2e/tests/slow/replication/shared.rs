//! `shared-config yes` beside servers that do not know it.

use e2e::{Builder, Program, wait};

use crate::support::admits;

/// They skip the record and keep their users, and a sharing replica can follow them.
fn replicates_in_both_directions_with(program: &Program) {
    let sharing = Builder::ours().password("secret").shared("member");
    let (primary, other) = (sharing.server(), Builder::of(program).password("secret").config("appendonly yes"));
    let mut replica = other.replica_of(&primary);
    for line in ["ACL SETUSER app on >app", "CONFIG SET maxmemory 1gb", "SET after 1"] {
        primary.connect().expect(line, "OK");
    }
    wait::until("the write after the records", || replica.run("EXISTS after").to_string() == "(integer) 1");
    assert_eq!([primary.info("sync_full"), primary.info("sync_partial_ok")], ["1", "0"]);
    assert!(!admits(&replica, "app", "app") && replica.info("maxmemory") == "0");

    // Its AOF may have the records.
    replica.wait_for_info("aof_rewrite_in_progress", "0");
    replica.kill_and_restart();
    replica.wait_for_sync();
    replica.connect().expect("REPLICAOF NO ONE", "OK");
    primary.follow(replica.port());
    assert!(admits(&primary, "app", "app"));
    assert_eq!(primary.info("shared_config_status"), "the primary does not have shared-config yes");
    assert!(primary.run("ACL DELUSER app").to_string().contains("does not have shared-config yes"));
}

#[test]
fn valkey_and_redis_follow_and_are_followed() {
    Program::peers().iter().for_each(replicates_in_both_directions_with);
}

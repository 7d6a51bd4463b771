//! The default sync guard with Redis or Valkey as the primary.

use e2e::{Program, Server};

use crate::support::emptied::{PERSISTS, assert_follows, assert_refuses, replica_of, wipe};

#[test]
fn a_peer_is_followed_after_a_restart_and_refused_after_the_loss_of_its_files() {
    for (program, aof) in Program::peers().iter().flat_map(|program| [(program, "no"), (program, "yes")]) {
        let mut primary = Server::start_program(program, &["--appendonly", aof, "--repl-backlog-ttl", "1"]);
        primary.run("SET old 1");
        let mut replica = replica_of(&primary, PERSISTS);
        primary.run("RENAME old kept");
        assert_follows(&replica, "kept");

        replica.shut_down("");
        if aof == "yes" {
            primary.shut_down("");
            primary.boot();
        }
        // Either way it has a new replication ID, and no previous one.
        primary.wait_for_info("repl_backlog_active", "0");
        primary.run("RENAME kept new");
        replica.boot();
        assert_follows(&replica, "new");

        primary.run("RENAME new old");
        e2e::wait::until("the key", || replica.read("GET old").to_string() == "\"1\"");
        replica.shut_down("");
        wipe(&mut primary);
        primary.run("MSET a 1 b 1 c 1");
        replica.boot();
        assert_refuses(&replica, &primary);
    }
}

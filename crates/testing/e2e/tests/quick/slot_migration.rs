//! Atomic slot migration between two nodes of ours.

use e2e::{Program, Server};

use crate::support::slot_migration::{join, move_under_load, node};

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn slots_move_under_pipelined_writes_with_moved_as_the_only_error() {
    let nodes = [(); 2].map(|()| node(&Program::ours(), &[]));
    join(&nodes[0], &nodes[1]);
    move_under_load(nodes.each_ref(), 2000, 2);
}

#[test]
fn an_aof_with_trimslots_loads() {
    let mut server = Server::prepare(&Program::ours(), &["--cluster-enabled", "yes", "--appendonly", "yes"]);
    // `a` is in slot 15495 and `b` in slot 3300.
    let log = ["SET a 1", "SET b 2", "TRIMSLOTS RANGES 2 0 10 15000 16000"];
    let encode = |line: &&str| e2e::encode(&line.split(' ').collect::<Vec<_>>());
    std::fs::write(server.file("appendonly.aof"), log.iter().flat_map(encode).collect::<Vec<u8>>()).unwrap();
    server.boot();
    assert_eq!(server.run("CLUSTER COUNTKEYSINSLOT 15495").integer(), 0);
    assert_eq!(server.run("CLUSTER COUNTKEYSINSLOT 3300").integer(), 1);
}

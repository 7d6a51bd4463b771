//! The memory limit of a server without `maxmemory` in a container.

use crate::testing::{Node, Peer};

const MB: u64 = 1_000_000;

/// A server with one key, in a container of 100 MB.
fn contained(config: &str) -> (Node<'static>, Peer) {
    let mut node = Node::start(config);
    let client = node.connect();
    node.say(client, "SET k v");
    resize(&mut node, Some((100 * MB, 0)));
    (node, client)
}

fn resize(node: &mut Node<'_>, memory_and_swap: Option<(u64, u64)>) {
    *node.notes.container.lock() = memory_and_swap;
    node.pass(100);
    node.pass(100);
}

fn has_logged(node: &Node<'_>, text: &str) -> bool {
    node.notes.log.lock().iter().any(|line| line.contains(text))
}

#[test]
fn writes_are_refused_near_the_limit_and_the_server_says_why() {
    let (mut node, client) = contained("");
    assert!(has_logged(&node, "applies at 60000000 bytes"));
    node.set_other_memory(59_000_000);
    assert_eq!(node.say(client, "SET a 1"), "+OK\r\n");
    node.set_other_memory(61_000_000);
    assert!(node.say(client, "SET b 1").starts_with("-OOM "));
    assert!(has_logged(&node, "container (cgroup) is 60000000"));
    assert_eq!(node.say(client, "DEL a"), ":1\r\n");
    assert!(node.say(client, "CONFIG GET maxmemory").ends_with("$1\r\n0\r\n"));
    let info = node.say(client, "INFO memory");
    assert!(info.contains("\nmaxmemory:60000000\r") && info.contains("\nmaxmemory_source:container\r"), "{info}");

    node.say(client, "CONFIG SET maxmemory 90000000");
    assert_eq!(node.say(client, "SET b 1"), "+OK\r\n");
    assert!(!node.say(client, "INFO memory").contains("maxmemory_source"));
    node.say(client, "CONFIG SET maxmemory 0");
    assert!(node.say(client, "SET c 1").starts_with("-OOM "));
}

#[test]
fn the_limit_follows_the_size_and_the_swap_of_the_container() {
    let (mut node, client) = contained("");
    for (container, limit) in
        [(Some((2000, 0)), 1280), (Some((10_000, 0)), 7500), (Some((100, 100)), 120), (Some((50, 0)), 30), (None, 0)]
    {
        resize(&mut node, container.map(|(memory, swap)| (memory * MB, swap * MB)));
        let info = node.say(client, "INFO memory");
        assert!(info.contains(&format!("\nmaxmemory:{}\r", limit * MB)), "{container:?}: {info}");
        node.set_other_memory(100_000_000);
        assert_eq!(node.say(client, "SET a 1").starts_with("-OOM "), limit == 30, "{container:?}");
    }
}

#[test]
fn a_primary_evicts_by_its_policy_and_a_replica_never_does() {
    for (role, keys) in [("NO ONE", ":0\r\n"), ("127.0.0.1 7000", ":1\r\n")] {
        let (mut node, client) = contained("maxmemory-policy allkeys-lru\nreplica-ignore-maxmemory no");
        node.say(client, &format!("REPLICAOF {role}"));
        node.set_other_memory(61_000_000);
        node.pass(100);
        assert_eq!(node.say(client, "DBSIZE"), keys, "{role}");
    }
}

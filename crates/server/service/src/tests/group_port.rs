//! The clients of the group port on the server that serves them.

use authority::Evidence;
use node::control::Change;
use roster::{Reason, Standing};
use session::Flag;

use crate::group_port::{self, Action};
use crate::testing::{Node, Peer};

const GROUP: &str = "group shop a:1 b:1 c:1";

fn leader(config: &str) -> Node<'static> {
    let node = Node::start(&format!("{GROUP}\n{config}"));
    assert_eq!(group_port::route(node.server).action, Action::Serve);
    node
}

fn connect(node: &mut Node<'_>) -> Peer {
    node.connect_with(0, "127.0.0.1:5000", &[Flag::GroupPort])
}

fn set_standing(node: &mut Node<'_>, standing: Standing) {
    let executor = &mut node.worker(0).executor;
    executor.later(Change::new(move |control| control.authority.observe(0, Evidence::Roster(standing))));
    executor.make_changes();
    node.settle();
}

#[test]
fn a_demotion_closes_every_client_of_the_group_port_without_a_reply() {
    let mut node = leader("");
    let admin = node.connect();
    let clients = ["PING", "BLPOP list 0", "SUBSCRIBE channel", "MULTI\r\nSET k 1", "WAIT 1 0"].map(|line| {
        let client = connect(&mut node);
        node.say(client, line);
        client
    });
    let paused = connect(&mut node);
    node.say(admin, "CLIENT PAUSE 100000 WRITE");
    assert_eq!(node.say(paused, "SET k 1"), "");
    assert_eq!(node.say(admin, "REPLICAOF 127.0.0.1 1\r\nCLIENT UNPAUSE"), "+OK\r\n+OK\r\n");
    let late = connect(&mut node);
    for client in clients.into_iter().chain([paused, late]) {
        assert!(node.is_closing(client));
        assert!(node.client(client).is_none_or(|client| client.out.is_empty()));
    }
    assert!(!node.is_closing(admin));
}

#[test]
fn commands_wait_while_a_group_is_founded_and_a_cut_off_leader_disconnects() {
    let mut node = leader("");
    let client = connect(&mut node);
    set_standing(&mut node, Standing::Stalled(Reason::TooFewWitnesses));
    assert_eq!(node.say(client, "GET k"), "");
    set_standing(&mut node, Standing::Off);
    assert_eq!(node.heard(client), "$-1\r\n");
    for reason in [Reason::NoMajority, Reason::TooFewCopies] {
        set_standing(&mut node, Standing::Off);
        let client = connect(&mut node);
        assert!(!node.is_closing(client));
        set_standing(&mut node, Standing::Stalled(reason));
        assert!(node.is_closing(client), "{reason:?}");
    }
}

#[test]
fn a_server_that_is_no_longer_listed_or_has_no_leader_closes_its_port() {
    let mut node = leader("");
    let client = connect(&mut node);
    group_port::set_listed(node.server, false);
    node.settle();
    assert!(node.is_closing(client) && !group_port::serves_here(node.server));
    group_port::set_listed(node.server, true);
    let client = connect(&mut node);
    set_standing(&mut node, Standing::TakingOver);
    assert_eq!(group_port::route(node.server).action, Action::Wait);
    assert!(!node.is_closing(client));
    node.pass_idle(10_000);
    assert_eq!(group_port::route(node.server).action, Action::Closed);
    node.settle();
    assert!(node.is_closing(client));
}

#[test]
fn a_client_of_the_group_port_has_no_local_privileges() {
    let mut node = leader("enable-debug-command local\nenable-protected-configs local\nmaxclients 2");
    let (local, client) = (node.connect(), connect(&mut node));
    for line in ["DEBUG SLEEP 0", "CONFIG SET dbfilename other.rdb"] {
        assert!(node.say(client, line).starts_with('-'), "{line}");
        assert_eq!(node.say(local, line), "+OK\r\n");
    }
    for line in ["SHUTDOWN", "REPLICAOF NO ONE", "SLAVEOF a 1", "SYNC", "PSYNC ? -1", "REPLCONF capa eof", "FAILOVER"] {
        assert!(node.say(client, line).contains("not allowed on the group port"), "{line}");
    }
    let (surplus, local) = (connect(&mut node), node.connect());
    assert!(node.is_closing(surplus) && !node.is_closing(local));
}

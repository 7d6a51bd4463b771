//! The clients of the group port on the server that serves them.

use authority::Evidence;
use node::control::Change;
use roster::{Reason, Standing};
use session::{Flag, Via};

use crate::group::port::header::Header;
use crate::group::port::primary::{self, Announced};
use crate::group::port::{self, Action};
use crate::testing::{Node, Peer};

const GROUP: &str = "group shop a:1 b:1 c:1";

fn leader(config: &str) -> Node<'static> {
    let node = Node::start(&format!("{GROUP}\n{config}"));
    assert_eq!(port::route(node.server).action, Action::Serve);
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
    port::set_listed(node.server, false);
    node.settle();
    assert!(node.is_closing(client) && !port::serves_here(node.server));
    port::set_listed(node.server, true);
    let client = connect(&mut node);
    set_standing(&mut node, Standing::TakingOver);
    assert_eq!(port::route(node.server).action, Action::Wait);
    assert!(!node.is_closing(client));
    node.pass_idle(10_000);
    assert_eq!(port::route(node.server).action, Action::Closed);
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

#[test]
fn relayed_clients_leave_room_for_the_links_of_their_member() {
    let mut node = leader("maxclients-per-address 1\nprotected-mode no");
    let mut is_admitted = |flags: &[Flag]| {
        let client = node.connect_with(0, "10.0.0.2:5000", flags);
        node.heard(client).is_empty()
    };
    assert!(is_admitted(&[Flag::GroupPort]));
    assert!(!is_admitted(&[Flag::GroupPort]));
    assert!(is_admitted(&[]));
    assert!(!is_admitted(&[]));
}

#[test]
fn protected_mode_admits_no_remote_client_of_the_group_port() {
    let mut node = leader("");
    let (remote, local) = (node.connect_with(0, "10.0.0.2:5000", &[Flag::GroupPort]), connect(&mut node));
    assert!(node.heard(remote).starts_with("-DENIED"));
    assert_eq!(node.say(local, "PING"), "+PONG\r\n");
}

const RUN_ID: &str = "0123456789012345678901234567890123456789";

/// Fetches a key as a member does, and signs a header with it.
fn header(node: &mut Node<'_>, sequence: u64, client: &str) -> Vec<u8> {
    let member = node.connect();
    let reply = node.say(member, &format!("REPLCONF RELAY {RUN_ID} MEMBER b:1"));
    let key = reply.lines().find_map(|line| line.strip_prefix("key:")).unwrap();
    Header { group: "shop", run_id: RUN_ID, sequence, client: client.parse().ok() }.sign(key)
}

fn announce(node: &mut Node<'_>, sequence: u64, client: &str) -> Announced {
    primary::accept(node.server, &header(node, sequence, client), "10.0.0.2:40000".parse().unwrap()).unwrap()
}

#[test]
fn a_relayed_client_has_its_own_address_unless_that_would_be_local() {
    let mut node = leader("");
    let client = |address: &str| Announced::Client { relay: 1, address: address.parse().unwrap() };
    assert_eq!(announce(&mut node, 1, "10.0.0.9:5000"), client("10.0.0.9:5000"));
    assert_eq!(announce(&mut node, 2, "[::1]:5000"), client("10.0.0.2:5000"));
}

#[test]
fn a_header_from_a_second_relay_ends_the_connection() {
    let mut node = leader("");
    let (line, client) = (String::from_utf8(header(&mut node, 1, "10.0.0.9:5000")).unwrap(), connect(&mut node));
    assert_eq!(node.say(client, &format!("{line}SET k 1")), "-ERR Protocol error: invalid multibulk length\r\n");
    assert!(node.is_closing(client));
}

#[test]
fn only_an_administrator_gets_a_key() {
    let mut node = Node::start("member-password secret");
    let (client, request) = (node.connect(), format!("REPLCONF RELAY {RUN_ID} MEMBER b:1"));
    assert_eq!(node.say(client, "ACL SETUSER default -acl"), "+OK\r\n");
    assert!(node.say(client, &request).starts_with("-NOPERM"));
    node.say(client, "AUTH _member secret");
    assert!(node.say(client, &request).contains("key:"));
}

#[test]
fn a_silent_member_loses_its_blocked_clients_and_then_the_others() {
    let mut node = leader("");
    let [blocked, idle] =
        [(); 2].map(|()| node.connect_as(0, "127.0.0.1:5000", |info| info.via = Some(Via::Relay(1).into())));
    let direct = connect(&mut node);
    assert_eq!([blocked, direct].map(|client| node.say(client, "BRPOP jobs 0")), ["", ""]);
    let closed_after = |node: &mut Node<'_>, ms: u64| {
        for _ in 0..ms / 100 {
            node.pass_idle(100);
            primary::close_silent(node.server);
        }
        node.settle();
        [blocked, idle, direct].map(|client| node.is_closing(client))
    };
    for sequence in 0..7 {
        assert_eq!(announce(&mut node, sequence, "-"), Announced::Heartbeat);
        assert_eq!(closed_after(&mut node, 1_000), [false; 3]);
    }
    assert_eq!(closed_after(&mut node, 300), [true, false, false]);
    assert_eq!(closed_after(&mut node, 4_000), [true, true, false]);
}

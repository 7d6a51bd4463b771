//! Tests of `node::run::admission::reserve`.

use crate::testing::{Node, Peer};

const REFUSED: &str = "-ERR max number of clients reached\r\n";
const OK: &str = "+OK\r\n";

/// A server whose only regular place is taken, and the client that has it.
fn full(config: &str) -> (Node<'static>, Peer) {
    let mut node = Node::with_threads(&format!("maxclients 1\nprotected-mode no\n{config}"), 2, 2);
    let regular = node.connect();
    (node, regular)
}

fn remote(node: &mut Node<'_>) -> Peer {
    node.connect_to(1, "10.0.0.1:5000")
}

#[track_caller]
fn assert_refused(node: &mut Node<'_>, client: Peer, command: &str) {
    assert_eq!(node.say(client, command), REFUSED, "{command}");
    assert!(node.is_closing(client), "{command}");
    node.close(client);
}

#[test]
fn a_local_client_may_only_administer_a_full_server() {
    let (mut node, regular) = full("");
    for command in ["PING", "GET k", "SELECT 1", "MULTI", "SUBSCRIBE __sentinel__:hello news"] {
        let client = node.connect();
        assert_refused(&mut node, client, command);
    }
    let admin = node.connect();
    node.pass(60_000);
    for command in ["CLIENT SETNAME me", "CLIENT LIST", "TIME", "ROLE", "CONFIG GET port"] {
        assert!(!node.say(admin, command).starts_with('-'), "{command}");
    }
    assert!(node.say(admin, "INFO stats").contains("rejected_connections:5\r\n"));
    node.close(regular);
    assert_eq!(node.say(admin, "GET k"), "$-1\r\n", "it has taken the free place");
    let next = node.connect();
    assert_refused(&mut node, next, "PING");
}

#[test]
fn a_remote_client_is_refused_at_its_first_command_or_after_a_second() {
    let (mut node, _) = full("");
    for command in ["PING", "HELLO 3", "INFO", "CLIENT SETINFO lib-name x", "CLIENT SETNAME sentinel-app", "GET"] {
        let client = remote(&mut node);
        assert_refused(&mut node, client, command);
    }
    let silent = remote(&mut node);
    node.pass(900);
    assert_eq!(node.heard(silent), "");
    node.pass(100);
    assert_eq!(node.heard(silent), REFUSED);
    assert!(node.is_closing(silent));
}

#[test]
fn replicas_and_sentinels_stay_but_get_no_data_commands() {
    let (mut node, regular) = full("requirepass secret");
    let peers = ["REPLCONF listening-port 1", "CLIENT SETNAME sentinel-0123abcd-cmd"].map(|introduction| {
        let peer = remote(&mut node);
        assert!(node.say(peer, "PING").starts_with("-NOAUTH"));
        assert_eq!([node.say(peer, "AUTH secret"), node.say(peer, introduction)], [OK, OK]);
        peer
    });
    node.pass(60_000);
    for command in ["PING", "INFO", "PUBLISH __sentinel__:hello x", "MULTI", "CLIENT UNPAUSE", "EXEC"] {
        assert!(!node.say(peers[1], command).starts_with('-'), "{command}");
    }
    assert_refused(&mut node, peers[1], "GET k");
    node.close(regular);
    let next = remote(&mut node);
    assert_eq!([node.say(next, "AUTH secret"), node.say(next, "SET k v")], [OK, OK], "a peer takes no regular place");
    assert_eq!(node.say(peers[0], "REPLCONF capa eof"), OK);
}

#[test]
fn an_introduction_without_permission_earns_no_place() {
    let (mut node, _) = full("requirepass secret");
    let admin = node.connect();
    node.say(admin, "AUTH secret");
    assert_eq!(node.say(admin, "ACL SETUSER app on nopass +@read"), OK);
    let (anonymous, app) = (remote(&mut node), remote(&mut node));
    node.say(app, "AUTH app x");
    assert!(node.say(anonymous, "REPLCONF capa eof").starts_with("-NOAUTH"));
    assert!(node.say(app, "REPLCONF capa eof").starts_with("-NOPERM"));
    node.pass(1000);
    assert_eq!([node.heard(anonymous), node.heard(app)], [REFUSED, REFUSED]);
}

#[test]
fn silent_clients_give_way_and_the_reserve_is_bounded() {
    let (mut node, _) = full("");
    let mut open = Vec::new();
    for _ in 0..200 {
        open.push(node.connect());
        for client in std::mem::take(&mut open) {
            if node.is_closing(client) {
                assert_eq!(node.heard(client), REFUSED);
                node.close(client);
            } else {
                open.push(client);
            }
        }
    }
    assert_eq!(open.len(), 4 + 64);
    let admin = node.connect();
    assert!(node.say(admin, "INFO").contains("maxclients:1\r\n"));
    let is_admitted = |_: &usize| {
        let peer = remote(&mut node);
        node.say(peer, "REPLCONF capa eof") == OK
    };
    assert_eq!((0..70).filter(is_admitted).count(), 64);
}

#[test]
fn an_administrator_takes_the_place_of_an_idle_one_only() {
    let (mut node, _) = full("");
    let admins = [(); 4].map(|()| node.connect());
    admins.iter().for_each(|admin| drop(node.say(*admin, "INFO")));
    let early = node.connect();
    assert_refused(&mut node, early, "INFO");
    node.pass(1000);
    admins[..3].iter().for_each(|admin| drop(node.say(*admin, "INFO")));
    let late = node.connect();
    assert!(node.say(late, "INFO").starts_with('$'));
    assert_eq!(admins.map(|admin| node.is_closing(admin)), [false, false, false, true]);
}

#[test]
fn regular_clients_leave_descriptors_for_the_reserve() {
    let mut node = Node::start("protected-mode no");
    node.server.clients.set_descriptors(16);
    let is_served = |_: &usize| {
        let client = node.connect_to(0, "10.0.0.1:5000");
        node.say(client, "PING") == "+PONG\r\n"
    };
    assert_eq!((0..16).filter(is_served).count(), 14);
}

#[test]
fn clients_that_have_closed_with_held_replies_do_not_count_and_are_bounded() {
    let mut node = Node::start("maxclients 1\nmaxclients-per-address 1\nprotected-mode no\nappendfsync always");
    node.server.clients.set_descriptors(24);
    node.open_aof(false);
    node.stall_flush(true);
    let writers = ["SET a 1", "SET b 1\r\nQUIT", "SET c 1\r\nBLPOP jobs 0", "SET d 1"].map(|commands| {
        let writer = node.connect_to(0, "10.0.0.1:5000");
        assert_eq!(node.say(writer, commands), "", "{commands}");
        node.hang_up(writer);
        writer
    });
    let is_dropped = |writer| node.client(writer).is_some_and(|client| client.close_asap);
    assert_eq!(writers.map(is_dropped), [false, false, false, true]);
    node.close(writers[3]);
    let last = node.connect();
    node.send(last, b"INFO clients\r\nCLIENT LIST\r\nRPUSH jobs job\r\nLLEN jobs\r\n");
    node.stall_flush(false);
    let replies = node.heard(last);
    assert!(replies.contains("connected_clients:1\r\n") && replies.ends_with(":1\r\n:1\r\n"), "{replies}");
    assert_eq!(replies.matches(" addr=").count(), 1, "{replies}");
    assert_eq!([0, 1, 2].map(|at| node.heard(writers[at])), [OK, "+OK\r\n+OK\r\n", OK]);
}

#[test]
fn a_half_closed_client_loses_its_held_replies_only_in_a_full_server() {
    let mut node = Node::start("maxclients 2\nappendfsync always");
    node.server.clients.set_descriptors(24);
    node.open_aof(false);
    node.stall_flush(true);
    // Three give up their places, the fourth keeps one, and the fifth has taken the last.
    let writers = [(); 5].map(|()| {
        let writer = node.connect();
        assert_eq!(node.say(writer, "SET k v"), "");
        node.hang_up(writer);
        writer
    });
    assert_eq!(writers.map(|writer| node.is_closing(writer)), [false, false, false, false, true]);
    node.close(writers[4]);
    node.stall_flush(false);
    assert_eq!(node.heard(writers[3]), OK);
}

#[test]
fn the_member_user_administers_a_full_server_from_any_host() {
    let (mut node, _) = full("member-password secret");
    let logins = ["AUTH _member secret", "HELLO 3 AUTH _member secret"].repeat(4);
    for (login, pause) in logins.into_iter().zip([0, 0, 2_000].into_iter().cycle()) {
        let member = remote(&mut node);
        assert!(!node.say(member, login).starts_with('-'));
        node.pass(pause);
        assert_eq!(node.say(member, "CLIENT KILL ID 999"), ":0\r\n");
    }
    for (password, command) in [("secret", "GET k"), ("wrong", "INFO")] {
        let client = remote(&mut node);
        node.say(client, &format!("AUTH _member {password}"));
        assert_refused(&mut node, client, command);
    }
}

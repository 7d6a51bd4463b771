//! The group port: every member answers there as the primary.

use std::io::{ErrorKind, Read};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use e2e::{Access, Builder, Connection, Group, Program, Server, ports, wait};

/// A list that nothing connects to.
const LIST: &str = "shop 127.0.0.1:1 127.0.0.1:2 127.0.0.1:3";

/// Three members. The first one leads.
fn deployment(builder: Builder) -> Group {
    builder.durable().config(&format!("group {LIST}")).group(2, 3)
}

fn group_port(member: &Server) -> SocketAddr {
    SocketAddr::new(member.address().ip(), member.port() + 10_000)
}

fn connect(member: &Server) -> Connection {
    connect_with(member, &Access::default())
}

fn connect_with(member: &Server, access: &Access) -> Connection {
    let open = || Connection::open_with(group_port(member), access, wait::PATIENCE).ok();
    wait::until_some("the group port to accept", open)
}

#[track_caller]
fn assert_closed(client: &mut Connection) {
    match client.receive() {
        Ok(reply) => panic!("a reply instead of the end of the connection: {reply}"),
        Err(error) => assert!(!matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{error}"),
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn every_member_answers_as_the_primary_until_the_leader_changes() {
    let group = deployment(Builder::ours());
    let (large, mut clients) = ("x".repeat(3_000_000), Vec::new());
    for member in &group.servers {
        let mut client = connect(member);
        assert_eq!(client.run("ROLE").items()[0].text(), "master");
        assert_eq!(client.call(&["SET", "large", &large]).unwrap().to_string(), "OK");
        assert!(client.run("GET large").text() == large);
        assert!(client.run("SHUTDOWN").to_string().contains("not allowed on the group port"));
        let own_address = format!(" addr={} ", client.reader().get_ref().local_addr().unwrap());
        assert_eq!(client.run("CLIENT INFO").text().contains(&own_address), member.info("role") == "master");

        let (mut blocked, mut subscribed, mut finished) = (connect(member), connect(member), connect(member));
        blocked.send(&["BLPOP", "jobs", "0"]).unwrap();
        subscribed.run("SUBSCRIBE news");
        clients.extend([client, blocked, subscribed]);
        finished.send(&["INCR", "count"]).unwrap();
        finished.reader().get_ref().shutdown(Shutdown::Write).unwrap();
        assert!(!finished.receive().unwrap().is_error());
    }
    group.servers[0].wait_for_info("blocked_clients", "3");
    group.sentinels[0].connect().expect("SENTINEL FAILOVER myprimary COORDINATED", "OK");
    clients.iter_mut().for_each(assert_closed);
    group.wait_for_successor(0);
    group.settle();
    for (member, count) in group.servers.iter().zip(4..) {
        connect(member).expect("INCR count", &format!("(integer) {count}"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn tls_passes_through_to_the_leader() {
    let group = deployment(Builder::ours().tls());
    for (member, count) in group.servers.iter().zip(1..) {
        connect_with(member, &Access { tls: true, login: None }).expect("INCR count", &format!("(integer) {count}"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_limits_its_relayed_clients_and_closes_them_when_it_leaves_a_hung_leader() {
    let group = deployment(Builder::ours());
    let (leader, member) = (&group.servers[0], &group.servers[1]);
    let mut admin = member.connect();
    admin.expect("CONFIG SET maxclients 20", "OK");
    let mut clients = Vec::new();
    let refusal = loop {
        let mut client = connect(member);
        match client.run("PING") {
            reply if reply.is_error() => break reply.to_string(),
            _ => clients.push(client),
        }
        assert!(clients.len() < 20);
    };
    assert!(refusal.contains("max number of clients") && !clients.is_empty(), "{refusal}");
    leader.signal("STOP");
    admin.expect(&format!("REPLICAOF 127.0.0.1 {}", group.servers[2].port()), "OK");
    clients.iter_mut().for_each(assert_closed);
    leader.signal("CONT");
}

#[test]
fn connections_wait_for_a_leader_and_the_port_follows_the_directive() {
    let server = Server::start(&["--replicaof", "127.0.0.1", &ports::claim().to_string()]);
    let mut admin = server.connect();
    assert!(TcpStream::connect(group_port(&server)).is_err());
    admin.expect(&format!("CONFIG SET group '{LIST}'"), "OK");
    let mut client = connect(&server);
    client.send(&["SET", "k", "1"]).unwrap();
    admin.expect("REPLICAOF NO ONE", "OK");
    assert_eq!(client.receive().unwrap().to_string(), "OK");
    admin.expect("CONFIG SET group ''", "OK");
    assert_eq!(client.reader().read(&mut [0]).unwrap(), 0);
    wait::until("the group port to close", || TcpStream::connect(group_port(&server)).is_err());
}

#[test]
fn a_group_port_that_is_taken_stops_the_start() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let mut server = Server::prepare(&Program::ours(), &["--group", LIST, "--group-port", &port]);
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1));
    assert!(server.log().contains(&format!("Cannot listen on group-port {port}")), "{}", server.log());
}

//! The group port: every member answers there as the primary.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, TcpListener, TcpStream};

use e2e::members::front;
use e2e::{Access, Builder, Connection, Server, wait};

fn connect(member: &Server) -> Connection {
    connect_with(member, &Access::default())
}

fn connect_with(member: &Server, access: &Access) -> Connection {
    let open = || Connection::open_with(front(member), access, wait::PATIENCE).ok();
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
    let group = Builder::ours().config("durability-timeout 5000").members(3);
    let (large, mut clients) = ("x".repeat(3_000_000), Vec::new());
    for member in &group.servers {
        let mut client = connect(member);
        assert_eq!(client.run("ROLE").items()[0].text(), "master");
        assert_eq!(client.call(&["SET", "large", &large]).unwrap().to_string(), "OK");
        assert!(client.run("GET large").text() == large);
        assert!(client.run("SHUTDOWN").to_string().contains("not allowed on the group port"));
        let own_address = format!(" addr={} ", client.reader().get_ref().local_addr().unwrap());
        let is_leader = member.info("role") == "master";
        assert!(client.run("CLIENT INFO").text().contains(&own_address));
        member.wait_for_info("group_relayed_clients", if is_leader { "0" } else { "1" });

        let (mut blocked, mut subscribed) = (connect(member), connect(member));
        blocked.send(&["BLPOP", "jobs", "0"]).unwrap();
        subscribed.run("SUBSCRIBE news");
        clients.extend([client, blocked, subscribed]);
        // A leader that has stalled pauses writes, and drops a half-closed client without running its command. The
        // final count shows that no command has run without its reply.
        let reply = wait::until_some("a reply to a half-closed client", || {
            let mut finished = connect(member);
            finished.send(&["INCR", "count"]).unwrap();
            finished.reader().get_ref().shutdown(Shutdown::Write).unwrap();
            finished.receive().ok()
        });
        assert!(!reply.is_error(), "{reply}");
    }
    group.servers[group.primary()].wait_for_info("blocked_clients", "3");
    group.fail_over(0);
    clients.iter_mut().for_each(assert_closed);
    for (member, count) in group.servers.iter().zip(4..) {
        connect(member).expect("INCR count", &format!("(integer) {count}"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_scan_that_continues_after_a_failover_omits_nothing() {
    let group = Builder::ours().members(3);
    let (member, names) = (&group.servers[group.settle()], BTreeSet::from_iter((0..2000).map(|n| format!("k{n}"))));
    let (pairs, members) = (names.iter().flat_map(|name| ["1", name]), names.iter().map(String::as_str));
    for command in [vec!["SADD", "k0"], vec!["ZADD", "k1"], vec!["HSET", "k2"], vec!["MSET"]] {
        let rest: Vec<&str> = match command[0] {
            "SADD" => members.clone().collect(),
            "ZADD" => pairs.clone().collect(),
            "HSET" => pairs.clone().rev().collect(),
            _ => members.clone().filter(|name| name.len() > 2 || *name > "k2").flat_map(|name| [name, "1"]).collect(),
        };
        assert!(!connect(member).call(&[command, rest].concat()).unwrap().is_error());
    }
    let page = |command: &str, (cursor, found): &mut (String, BTreeSet<String>)| {
        let reply = connect(member).run(&format!("{command} {cursor} COUNT 1000"));
        found.extend(reply.items()[1].items().iter().map(|it| it.text()).filter(|name| name != "1"));
        *cursor = reply.items()[0].text();
    };
    let mut scans = ["SCAN", "SSCAN k0", "ZSCAN k1", "HSCAN k2"].map(|it| (it, ("0".to_owned(), BTreeSet::new())));
    scans.iter_mut().for_each(|(command, scan)| page(command, scan));
    group.fail_over(0);
    group.settle();
    for (command, mut scan) in scans {
        assert_ne!(scan.0, "0");
        while scan.0 != "0" {
            page(command, &mut scan);
        }
        assert_eq!(names.difference(&scan.1).count(), 0, "{command} omits names");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_relays_during_its_full_sync() {
    let mut group = Builder::ours().members(3);
    let primary = group.settle();
    let mut client = group.servers[primary].connect();
    client.expect("MSET a 1 b 2", "OK");
    client.expect("CONFIG SET rdb-key-save-delay 600000000", "OK");
    let member = &mut group.servers[(primary + 1) % 3];
    member.kill();
    std::fs::remove_dir_all(member.file("appendonlydir")).unwrap();
    member.boot();
    member.wait_for_info("master_sync_in_progress", "1");
    connect(member).expect("INCR a", "(integer) 2");
    assert_eq!(member.info("master_sync_in_progress"), "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_client_that_reconnects_to_another_member_is_not_disconnected_again() {
    let group = Builder::ours().config("durability-timeout 5000").members(3);
    group.servers.iter().for_each(|member| connect(member).expect("PING", "PONG"));
    // The other members relay no client whose end would show them the failover.
    let reconnect_at = |member: &Server| {
        let (mut client, address) = (connect(&group.servers[group.primary()]), front(member));
        client.expect("PING", "PONG");
        std::thread::spawn(move || {
            assert_closed(&mut client);
            Connection::open_at(address).unwrap().expect("SET key value", "OK");
        })
    };
    let clients = Vec::from_iter(group.servers.iter().map(reconnect_at));
    group.fail_over(0);
    clients.into_iter().for_each(|client| client.join().unwrap());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn tls_passes_through_to_the_leader() {
    let group = Builder::ours().tls().members(3);
    for (member, count) in group.servers.iter().zip(1..) {
        connect_with(member, &Access { tls: true, login: None }).expect("INCR count", &format!("(integer) {count}"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_limits_its_relayed_clients_and_closes_them_when_it_leaves_a_hung_leader() {
    let group = Builder::ours().members(3);
    let (leader, member) = (&group.servers[group.primary()], &group.servers[(group.primary() + 1) % 3]);
    member.connect().expect("CONFIG SET maxclients 20", "OK");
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
    clients.iter_mut().for_each(assert_closed);
    leader.signal("CONT");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn connections_wait_for_a_leader_and_the_port_follows_the_directive() {
    let mut group = Builder::ours().plan_members(3);
    group.servers.iter_mut().for_each(Server::boot);
    // Founding may take longer than a connection waits.
    let mut client = wait::until_some("a reply", || {
        let mut client = connect(&group.servers[1]);
        assert_eq!(client.call(&["PING"]).ok()?.to_string(), "PONG");
        Some(client)
    });
    assert_eq!(client.run("ROLE").items()[0].text(), "master");
    group.servers[group.settle()].connect().expect("CONFIG SET group ''", "OK");
    assert_eq!(client.reader().read(&mut [0]).unwrap(), 0);
    wait::until("the group port to close", || TcpStream::connect(front(&group.servers[1])).is_err());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn relayed_clients_outlast_a_change_of_the_member_password() {
    let group = Builder::ours().shared("old").members(3);
    let mut admins = Vec::from_iter(group.servers.iter().map(Server::connect));
    let mut clients = Vec::from_iter(group.servers.iter().map(connect));
    for passwords in ["new old", "new"] {
        for admin in &mut admins {
            admin.expect(&format!("CONFIG SET member-password '{passwords}'"), "OK");
            clients.extend(group.servers.iter().map(connect));
            clients.iter_mut().for_each(|client| client.expect("PING", "PONG"));
        }
    }
}

/// Publishes a port under another number, as a container engine does.
fn publish(outer: u16, inner: u16) {
    let listener = TcpListener::bind(("127.0.0.1", outer)).unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(("127.0.0.1", inner)) else { continue };
            for (mut from, mut to) in [(client.try_clone().unwrap(), server.try_clone().unwrap()), (server, client)] {
                std::thread::spawn(move || drop((io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both))));
            }
        }
    });
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_relays_to_no_other_group_of_the_same_name() {
    let other = Builder::ours().members(3);
    let plan = || [0, 1, 2].map(|index| Builder::ours().plan_member(index));
    let (mut members, published) = (plan(), plan());
    for ((member, outer), stranger) in members.iter_mut().zip(&published).zip(&other.servers) {
        publish(outer.port(), member.port());
        publish(outer.port() + 10_000, front(stranger).port());
        publish(outer.port() + 20_000, member.port() + 20_000);
        member.add_arguments(&["--group", &e2e::members::list(&published.each_ref())]);
        member.boot();
    }
    members.iter().for_each(|member| member.wait_for_info("group_state", "member"));
    for (member, count) in members.iter().zip(1..) {
        connect(member).expect("INCR count", &format!("(integer) {count}"));
    }
    connect(&other.servers[0]).expect("EXISTS count", "(integer) 0");
}

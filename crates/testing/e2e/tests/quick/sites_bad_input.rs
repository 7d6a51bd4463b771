//! What an active-active site refuses.

use std::io::{Read, Write};
use std::net::TcpListener;

use e2e::{Program, Server, wait};

use crate::support::sites::{Sites, words};

const UNSUPPORTED: &str = "is not supported on an active-active site";

#[test]
fn what_cannot_be_merged_is_refused_by_name() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let (server, plain) = (&sites.servers[0], Server::start(&[]));
    server.run("HSET h f v");
    for line in ["ARSET a 0 v", "VADD v VALUES 1 1 e", "SWAPDB 0 1"] {
        let name = line.split(' ').next().unwrap().to_lowercase();
        server.connect().expect(line, &format!("(error) ERR '{name}' {UNSUPPORTED}"));
    }
    server.connect().expect("FLUSHALL NOW", "(error) ERR syntax error");
    plain.run("ARSET s 0 v");
    let payload = plain.run("DUMP s");
    let restored = server.connect().call(&[&b"RESTORE"[..], b"s", b"0", payload.bytes().unwrap()]).unwrap();
    for reply in [restored, server.run("EVAL \"redis.call('SWAPDB', 0, 1)\" 0")] {
        assert!(format!("{reply}").contains(UNSUPPORTED), "{reply}");
    }
    for line in ["SITE MERGE k 0 garbage", "SITE MERGE k 0 \"\"", "SITE BEAT s1 garbage"] {
        server.connect().expect(line, "(error) ERR Malformed site message");
    }
    assert_eq!(words(server, "KEYS *"), "h");
    for peers in ["s0=a:1", "s1=a:1 s1=b:1"] {
        let reply = server.run(&format!("CONFIG SET site-peers \"{peers}\""));
        assert!(reply.is_error() && reply.to_string().contains("duplicate site name"), "{reply}");
    }
    let dangerous = words(server, "ACL CAT dangerous");
    assert!(["site|hello", "site|merge", "site|beat"].iter().all(|name| dangerous.contains(name)), "{dangerous}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_link_to_the_wrong_server_stays_down_with_its_reason() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let eu = &sites.servers[0];
    let peers = format!("s0=127.0.0.1:{}", eu.port());
    let twins_peers = format!("s1=127.0.0.1:{}", eu.port());
    let nowhere = TcpListener::bind("127.0.0.1:0").unwrap();
    let unreachable = format!("s0={}", nowhere.local_addr().unwrap());
    let cases: [(&[&str], &str); 5] = [
        (&[], "not an active-active site"),
        (&["--site-name", "other", "--site-peers", &peers], "name of this site is 'other'"),
        (&["--site-name", "s0", "--site-peers", &twins_peers], "name of this site is 's0' and not 's1'"),
        (&["--site-name", "s1"], "does not have 's0' in its site-peers"),
        (&["--site-name", "s1", "--site-peers", &unreachable, "--databases", "4"], "4 databases"),
    ];
    sites.cut();
    eu.run("SET mine v");
    for (arguments, reason) in cases {
        let peer = Server::start(arguments);
        peer.run("SET theirs v");
        eu.connect().expect(&format!("CONFIG SET site-peers s1=127.0.0.1:{}", peer.port()), "OK");
        wait::until(reason, || eu.info("site_peer_s1").contains(reason));
        assert_eq!([words(eu, "SITE WAIT 1"), words(eu, "KEYS *"), words(&peer, "KEYS *")], ["0", "mine", "theirs"]);
    }
}

#[test]
fn a_link_to_a_site_with_a_wrong_clock_stays_down() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let mut status = sites.servers[1].run("SITE HELLO s0 s1 5").bytes().unwrap().to_vec();
    // The name takes three bytes, and the time follows with seven bits in each. This bit is worth two days.
    status[7] ^= 1;
    let reply = [format!("${}\r\n", status.len()).as_bytes(), &status, b"\r\n"].concat();
    let (eu, peer) = (&sites.servers[0], TcpListener::bind("127.0.0.1:0").unwrap());
    eu.connect().expect(&format!("CONFIG SET site-peers s1={}", peer.local_addr().unwrap()), "OK");
    let (mut link, _) = peer.accept().unwrap();
    // A reply that arrives before the request is a protocol error.
    link.read_exact(&mut [0]).unwrap();
    link.write_all(&reply).unwrap();
    wait::until("a refused clock", || eu.info("site_peer_s1").contains("more than a minute off"));
}

#[test]
fn a_replica_with_an_array_is_not_promoted_to_a_site() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let (site, plain) = (&sites.servers[0], Server::start(&["--repl-diskless-sync-delay", "0"]));
    plain.run("ARSET events 0 v");
    site.follow(plain.port());
    site.connect().expect("REPLICAOF NO ONE", &format!("(error) ERR Key 'events' {UNSUPPORTED}: it is an array"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_without_the_name_of_its_site_warns() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let primary = sites.servers[0].port().to_string();
    let replica = |name| Server::start(&["--replicaof", "127.0.0.1", &primary, "--site-name", name]);
    replica("typo").wait_for_log("site-name is 'typo', but the data come from site 's0'");
    replica("").wait_for_log("site-name is not set");
}

#[test]
fn a_start_without_the_site_name_warns() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let path = sites.servers[0].run("CONFIG GET dir").items()[1].text();
    sites.servers[0].run("SAVE");
    Server::start(&["--dir", &path, "--save", ""]).wait_for_log("site-name is not set");
}

#[test]
fn a_start_is_refused_with_its_reason() {
    e2e::rubellite_only!("active-active replication");
    let mut server = Server::start(&[]);
    server.run("ARSET events 0 v");
    server.shut_down("SAVE");
    server.add_arguments(&["--site-name", "eu"]);
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1));
    server.wait_for_log(&format!("'events' {UNSUPPORTED}"));
    for (directive, value, reason) in
        [("--site-peers", "eu=a:1", "duplicate site name"), ("--databases", "20000", UNSUPPORTED)]
    {
        let mut server = Server::prepare(&Program::ours(), &["--site-name", "eu", directive, value]);
        server.spawn();
        assert_eq!(server.wait_for_end().code(), Some(1));
        server.wait_for_log(reason);
    }
}

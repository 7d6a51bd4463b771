//! The links between active-active sites: logins, TLS, addresses, and what operators see of them.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use e2e::{Server, dataset, ports, wait};

use crate::support::sites::{Sites, words};
use crate::support::{doctor, http, tls};

const LINK_USER: &str = "ACL SETUSER sync on >secret ~* +site|hello +site|merge +site|beat +select";

fn set_peers(server: &Server, name: &str, ports: &[u16]) {
    let addresses: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    server.connect().expect(&format!("CONFIG SET site-peers {name}={}", addresses.join(",")), "OK");
}

fn wait_for_reason(server: &Server, peer: &str, reason: &str) {
    let link = || server.info(&format!("site_peer_{peer}"));
    wait::until(|| format!("{reason} in {}", link()), || link().starts_with("link=down") && link().contains(reason));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn links_use_tls_and_an_acl_user() {
    e2e::rubellite_only!("active-active replication");
    let start = |name| tls::server(&["--tls-replication", "yes", "--site-name", name, "--site-user", "sync"]);
    let [(mut eu, eu_port), (mut us, us_port)] = ["eu", "us"].map(start);
    for server in [&mut eu, &mut us] {
        server.run(LINK_USER);
        server.run("CONFIG SET requirepass other");
        server.set_password("other");
    }
    set_peers(&eu, "us", &[us_port]);
    set_peers(&us, "eu", &[eu_port]);
    // As with masteruser, there is no login without a password.
    wait_for_reason(&eu, "us", "NOAUTH");
    eu.run("CONFIG SET site-auth wrong");
    wait_for_reason(&eu, "us", "WRONGPASS");
    for server in [&eu, &us] {
        let mut client = server.connect();
        ["CONFIG SET site-auth secret", "SELECT 2", "INCR n"].iter().for_each(|line| drop(client.run(line)));
    }
    assert_eq!([&eu, &us].map(|server| words(server, "SITE WAIT 0")), ["1", "1"]);
    let mut client = us.connect();
    client.run("SELECT 2");
    assert_eq!(client.run("GET n").text(), "2");
    let links = words(&us, "CLIENT LIST USER sync");
    assert!(links.contains(&format!("laddr=127.0.0.1:{us_port}")), "{links}");
}

#[test]
fn a_server_with_data_becomes_a_site_and_its_link_follows_a_promotion() {
    e2e::rubellite_only!("active-active replication");
    let mut eu = Server::start(&["--databases", "4"]);
    ["INCRBY n 5", "RPUSH l a", "HSET h f v", "EXPIRE h 900"].iter().for_each(|line| drop(eu.run(line)));
    eu.shut_down("SAVE");
    eu.add_arguments(&["--site-name", "eu"]);
    eu.boot();
    let arguments = ["--site-name", "us", "--databases", "4"];
    let (mut primary, replica) = (Server::start(&arguments), Server::start(&arguments));
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port()));
    [&primary, &replica].iter().for_each(|server| set_peers(server, "eu", &[eu.port()]));
    set_peers(&eu, "us", &[ports::claim(), replica.port(), primary.port()]);
    assert_eq!(words(&eu, "SITE WAIT 0"), "1");
    dataset::assert_equal(&eu, &primary);
    assert_eq!(eu.info("site_full_exchanges"), "1");

    // The replica answers LOADING until the stream has brought it the end of the full exchange.
    let mut client = primary.connect();
    client.expect("INCRBY n 2", "(integer) 7");
    client.expect("WAIT 1 0", "(integer) 1");
    wait::until("the replica to serve", || !replica.run("GET n").is_error());
    dataset::wait_until_equal(&primary, &replica);
    primary.kill();
    eu.run("INCRBY n 1");
    ["REPLICAOF NO ONE", "RPUSH l b"].iter().for_each(|line| drop(replica.run(line)));
    assert_eq!([&eu, &replica].map(|server| words(server, "SITE WAIT 0")), ["1", "1"]);
    dataset::assert_equal(&eu, &replica);
    assert_eq!(["GET n", "LRANGE l 0 -1"].map(|line| words(&eu, line)), ["8", "a b"]);
}

/// Listens like a peer that answers each greeting with `reply`.
fn answering(reply: Vec<u8>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let answer = move |mut link: TcpStream| {
        link.read_exact(&mut [0])?;
        link.write_all(&reply)?;
        link.read_to_end(&mut Vec::new())
    };
    std::thread::spawn(move || listener.incoming().map_while(Result::ok).for_each(|link| drop(answer(link))));
    port
}

#[test]
fn a_peer_of_an_unsupported_release_is_refused_and_catches_up_after_its_upgrade() {
    const ADVICE: &str = "Upgrade to 0.9.0 first or stop all nodes and start them with the new release";
    // The replies of releases 0.3.0 and 0.8.0.
    let no_protocol = b"-ERR wrong number of arguments for 'site|hello' command\r\n".to_vec();
    let start = b"$83\r\n\x02s1\x06\xf0\xc0t\xf7E\x03\x10\x83\xa9{\x05\x00\x01\x80\x80\x01\x03";
    let status = [&start[..], &[0; 47], b"\x01", &[0; 7], b"\x83\xa9{\x05\x04\0\0\r\n"].concat();
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    for (protocol, reply) in [(1, no_protocol), (4, status)] {
        set_peers(eu, "s1", &[answering(reply)]);
        wait_for_reason(eu, "s1", &format!("protocol={protocol},reason=the release of the peer is too old. {ADVICE}"));
    }
    eu.wait_for_log(ADVICE);
    assert!(!eu.run("XADD s * f v").is_error());
    sites.heal();
    assert_eq!(words(us, "XLEN s"), "1");
    wait::until("a current peer", || !eu.info("site_peer_s1").contains("protocol"));

    // The greetings of 0.3.0, 0.5.0, 0.6.0 and 0.9.0.
    for (protocol, is_refused) in [("", true), (" 2", true), (" 3", true), (" 4", false)] {
        let reply = eu.run(&format!("SITE HELLO s1 s0{protocol}"));
        assert_eq!(reply.is_error(), is_refused, "{protocol}");
        assert_eq!(reply.to_string().replace(',', "").ends_with(ADVICE), is_refused, "{reply}");
    }
}

#[test]
fn a_peer_may_have_more_databases() {
    e2e::rubellite_only!("active-active replication");
    let (eu, us) = (Server::start(&["--site-name", "eu", "--databases", "1"]), Server::start(&["--site-name", "us"]));
    set_peers(&eu, "us", &[us.port()]);
    set_peers(&us, "eu", &[eu.port()]);
    assert_eq!(words(&eu, "SITE WAIT 0"), "1");
    wait_for_reason(&us, "eu", "the peer has 1 databases and this site has 16");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_link_stays_down_while_the_peer_refuses_merges() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    us.run("CONFIG SET min-replicas-to-write 1");
    eu.run("SET k v");
    let refusals = || us.info("total_error_replies").parse::<u32>().unwrap();
    let before = refusals();
    wait::until("three attempts", || refusals() >= before + 3);
    wait_for_reason(eu, "s1", "NOREPLICAS");
    assert_eq!(eu.log().matches("NOREPLICAS").count(), 1);
    us.run("CONFIG SET min-replicas-to-write 0");
    sites.sync();
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn idle_sites_write_nothing_and_restart_without_a_full_exchange() {
    let Some(mut sites) = Sites::start(2, &["--appendonly", "yes", "--site-settle-time", "1"]) else { return };
    sites.servers[0].run("SET k v");
    sites.sync();
    sites.settle();
    let exchanges = sites.servers[0].info("site_full_exchanges");
    let us = &sites.servers[1];
    let commands = || words(us, "INFO commandstats").lines().find(|line| line.contains("site|beat")).map(str::to_owned);
    wait::until("three heartbeats without a write", || {
        let size = us.info("aof_current_size");
        for _ in 0..3 {
            let before = commands();
            wait::until("a heartbeat", || commands() != before);
        }
        us.info("aof_current_size") == size
    });
    sites.servers[1].kill_and_restart();
    sites.sync();
    assert_eq!(sites.servers[0].info("site_full_exchanges"), exchanges);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn info_metrics_and_doctor_show_the_links() {
    let Some(mut sites) = Sites::start(2, &[]) else { return };
    let port = ports::claim();
    sites.servers[0].add_arguments(&["--metrics-port", &port.to_string()]);
    sites.servers[0].kill_and_restart();
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    sites.sync();
    assert_eq!([eu.info("site_name"), eu.info("site_peer_s1")], ["s0", "link=up,lag_ms=0,pending=0"]);
    us.connect().expect("CONFIG SET site-peers \"\"", "OK");
    wait_for_reason(eu, "s1", "site-peers");
    ["MSET a 1 b 2", "DEL b"].iter().for_each(|line| drop(eu.run(line)));
    assert_eq!([eu.info("site_unsettled"), eu.info("site_tombstones")], ["2", "1"]);
    assert_ne!(eu.info("site_memory"), "0");
    let page = http::get(port, "/metrics");
    for line in ["site_info{site_name=\"s0\"} 1", "site_tombstones 1", "site_peer_link_up{peer=\"s1\"} 0"] {
        assert!(page.contains(&format!("redis_{line}\n")), "{line} in {page}");
    }
    let report = || doctor::run(&["doctor", &eu.port().to_string()]).unwrap().1;
    assert!(report().contains("[site-peers-one-sided]"), "{}", report());
    sites.route(0, |_| true);
    wait::until(report, || report().contains("[site-peer-absent]"));

    // Removing the peer releases the tombstone.
    eu.connect().expect("CONFIG SET site-peers \"\" site-settle-time 0", "OK");
    eu.wait_for_info("site_tombstones", "0");
}

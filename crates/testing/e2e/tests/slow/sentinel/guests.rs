//! What a client on another host may do at a Sentinel without a password.

use std::net::SocketAddr;

use e2e::{Connection, Hosts, Program, Server};

#[test]
fn another_host_discovers_but_does_not_administer() {
    e2e::rubellite_only!("protected mode at a Sentinel");
    let hosts = Hosts::new(1);
    let file = "port PORT\nsentinel monitor m 127.0.0.1 PORT 2\nuser admin on >secret allchannels +@all\n";
    let mut sentinel = Server::prepare_sentinel(&Program::ours(), file);
    sentinel.move_to(hosts.host(0));
    sentinel.boot();
    let mut guest = Connection::open_at(SocketAddr::from((hosts.host(0).ip, sentinel.port()))).expect("an open port");
    for line in ["PING", "HELLO 2", "INFO", "ROLE", "CLIENT SETNAME app", "SENTINEL MASTERS", "AUTH default any"] {
        assert!(!guest.run(line).is_error(), "{line}");
    }
    for line in [
        "SENTINEL REMOVE m",
        "SENTINEL SET m quorum 1",
        "SENTINEL FAILOVER m",
        "SENTINEL RESET *",
        "SENTINEL CONFIG GET *",
        "ACL SETUSER default >mine",
        "CLIENT PAUSE 1",
        "SHUTDOWN",
    ] {
        assert!(guest.run(line).to_string().contains("DENIED This Sentinel"), "{line}");
    }
    let hello = format!("PUBLISH __sentinel__:hello 127.0.0.1,1,{:040},0,m,127.0.0.1,{},0", 1, sentinel.port());
    guest.expect(&hello, "(integer) 0");

    let mut admin = Connection::open_at(SocketAddr::from((hosts.host(0).ip, sentinel.port()))).expect("an open port");
    ["AUTH admin secret", "ACL SETUSER default >later"].iter().for_each(|line| admin.expect(line, "OK"));
    assert!(guest.run("SENTINEL CONFIG GET *").to_string().contains("DENIED This Sentinel"));
    ["AUTH later", "SENTINEL SET m quorum 1"].iter().for_each(|line| guest.expect(line, "OK"));

    guest.expect("AUTH admin secret", "OK");
    guest.expect(&hello, "(integer) 1");
    guest.expect("SENTINEL REMOVE m", "OK");
}

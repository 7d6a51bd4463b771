//! Relayed connections between hosts, and between releases.

use std::process::Command;

use e2e::members::front;
use e2e::{Access, Builder, Connection, Hosts, Output, Program, Server, wait};

fn connect(member: &Server) -> Connection {
    Connection::open_at(front(member)).unwrap()
}

#[test]
fn the_workers_of_a_lost_member_take_no_jobs() {
    let hosts = Hosts::new(3);
    let group = Builder::ours().on(&hosts).config("protected-mode no").members(3);
    let at = group.primary();
    let [primary, lost, other] = [0, 1, 2].map(|step| &group.servers[(at + step) % 3]);
    let (mut worker, mut subscriber, mut producer) = (connect(lost), connect(lost), connect(other));
    worker.send(&["BRPOP", "jobs", "0"]).unwrap();
    subscriber.run("SUBSCRIBE news");
    primary.wait_for_info("blocked_clients", "1");
    hosts.cut((at + 1) % 3);
    wait::until("the subscriber to be closed", || primary.read("PUBSUB CHANNELS news").items().is_empty());
    producer.expect("LPUSH jobs 1", "(integer) 1");
    producer.expect("LLEN jobs", "(integer) 1");
}

#[test]
fn short_connections_exhaust_no_ports() {
    let hosts = Hosts::new(3);
    let group = Builder::ours().on(&hosts).config("protected-mode no").members(3);
    let (at, mut narrow) = ((group.primary() + 1) % 3, Command::new("sh"));
    narrow.args(["-c", "echo 40000 40299 >/proc/sys/net/ipv4/ip_local_port_range"]);
    Output::of(hosts.host(at).command(&narrow)).success();
    let mut bystander = connect(&group.servers[at]);
    (0..1000).for_each(|_| connect(&group.servers[at]).expect("PING", "PONG"));
    bystander.expect("PING", "PONG");
}

#[test]
fn members_of_the_last_release_relay_in_both_directions() {
    let mut group = Builder::of(&Program::released()).tls().members(3);
    let (access, mut count) = (Access { tls: true, login: None }, 0);
    let mut write_through = |members: &[Server]| {
        for member in members {
            count += 1;
            let mut client = Connection::open_with(front(member), &access, wait::PATIENCE).unwrap();
            client.expect("INCR count", &format!("(integer) {count}"));
        }
    };
    let old = group.primary();
    for at in [(old + 1) % 3, (old + 2) % 3] {
        group.servers[at].set_program(&Program::ours());
        group.servers[at].kill_and_restart();
        assert_eq!(group.settle(), old);
    }
    write_through(&group.servers);
    group.fail_over((old + 1) % 3);
    write_through(&group.servers);
}

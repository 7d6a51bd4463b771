//! Hellos and vote requests from those who may not be Sentinels.

use std::net::IpAddr;

use sentinel::Sender;

use crate::universe::server::host;
use crate::universe::{Universe, get, sentinel_at};

const FILE: &str = "sentinel monitor m 10.0.0.1 6379 2\nsentinel down-after-milliseconds m 2000\n";
const LAST_EPOCH: u64 = (1 << 53) - 1;

fn own_ip(node: usize) -> IpAddr {
    sentinel_at(node).0
}

fn gateway(_: usize) -> IpAddr {
    IpAddr::from([10, 9, 9, 9])
}

fn settled(guest_ip: fn(usize) -> IpAddr, seed: u64) -> Universe {
    let mut it = Universe::new(3, FILE, seed).with_servers(2);
    it.guest_ip = Some(guest_ip);
    (1..=3).for_each(|number| it.server(number).knows_failover = true);
    it.start_all();
    it.settle("m");
    it
}

fn id(it: &Universe, node: usize) -> String {
    String::from_utf8(it.nodes[node].machine.as_ref().expect("it runs").myid().to_vec()).expect("text")
}

fn send(it: &mut Universe, node: usize, from: IpAddr, line: &str) {
    let args = Vec::from_iter(line.split(' ').map(|word| word.as_bytes().to_vec()));
    it.serve_by_sentinel(node, Sender::Guest(from), &args);
}

/// Fails unless the Sentinels still replace a primary that hangs, and all agree on its successor.
fn fails_over(it: &mut Universe) {
    it.server(1).hung = true;
    it.run_until(8_000, |it| {
        let named = Vec::from_fn(3, |node| it.primary_of(node, "m"));
        named.iter().all(|it| *it == named[0] && *it != Some(host(1)))
    });
}

#[test]
fn a_forged_hello_moves_neither_the_primary_nor_a_sentinel() {
    let mut it = settled(own_ip, 1);
    let (begin, known, new) = (it.now, id(&it, 2), "f".repeat(40));
    let to_elsewhere =
        ["10.0.0.66", "10.0.0.2", "127.0.0.1"].map(|to| format!("10.0.1.3,26379,{known},1,m,{to},6379,1"));
    let others = [
        format!("10.0.1.66,26379,{known},0,m,10.0.0.1,6379,0"),
        format!("10.0.1.3,26379,{new},0,m,10.0.0.1,6379,0"),
        format!("10.0.1.3,26379,{known},{LAST_EPOCH},m,10.0.0.1,6379,{LAST_EPOCH}"),
    ];
    for hello in to_elsewhere.iter().chain(&others) {
        (1..=3).for_each(|server| it.publish(server, hello.as_bytes()));
        send(&mut it, 0, gateway(0), &format!("PUBLISH __sentinel__:hello {hello}"));
        it.run(3_000);
    }
    for hello in to_elsewhere {
        send(&mut it, 0, own_ip(2), &format!("PUBLISH __sentinel__:hello {hello}"));
        it.run(3_000);
    }
    for event in ["+switch-master", "+sentinel", "+sentinel-address-switch", "+sentinel-invalid-addr"] {
        assert!(!it.any_heard(event, begin), "{}", it.story());
    }
    fails_over(&mut it);
}

#[test]
fn a_guest_cannot_block_failovers_by_asking_for_votes() {
    let mut it = settled(own_ip, 2);
    let candidate = "f".repeat(40);
    for (from, epoch) in [(gateway(0), 1), (gateway(0), LAST_EPOCH), (own_ip(0), LAST_EPOCH)] {
        let request = format!("SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 6379 {epoch} {candidate}");
        (0..3).for_each(|node| send(&mut it, node, from, &request));
    }
    assert!(!it.any_heard("+new-epoch", 0), "{}", it.story());
    fails_over(&mut it);
}

#[test]
fn sentinels_without_a_password_fail_over_also_behind_nat() {
    for (guest_ip, seed) in [own_ip, gateway].into_iter().flat_map(|ip| (0..4).map(move |seed| (ip, seed))) {
        fails_over(&mut settled(guest_ip, seed));

        let mut it = settled(guest_ip, seed);
        let begin = it.now;
        assert!(it.sentinel(0, "failover m coordinated to 10.0.0.2 6379").is_ok());
        it.await_switch("m", 2, 5_000);
        let switched = |node| it.heard(node, "+switch-master", begin).expect("a switch");
        let promoted = it.heard(0, "+promoted-slave", begin).expect("a promotion");
        assert!(switched(1).max(switched(2)) < promoted + 300, "{}", it.story());
    }
}

#[test]
fn a_sentinel_that_has_left_its_address_is_followed_through_the_servers() {
    let mut it = settled(gateway, 3);
    let known = id(&it, 2);
    it.isolate(sentinel_at(2));
    it.run(3_000);
    it.publish(1, format!("10.0.1.77,26379,{known},0,m,10.0.0.1,6379,0").as_bytes());
    it.run(10);
    let others = it.sentinel(0, "sentinels m");
    assert!(others.as_array().expect("a list").iter().any(|it| get(it, "ip").as_deref() == Some("10.0.1.77")));
}

#[test]
fn nat_does_not_delay_the_news_of_a_failover_to_the_only_replica() {
    for seed in 0..4 {
        let mut it = Universe::new(3, FILE, seed).with_servers(1);
        it.guest_ip = Some(gateway);
        it.start_all();
        it.settle("m");
        it.server(1).hung = true;
        it.run_until(8_000, |it| it.any_heard("+promoted-slave", 0));
        it.await_switch("m", 2, 300);
    }
}

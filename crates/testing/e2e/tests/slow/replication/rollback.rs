//! `durability replicated` under Sentinel, with directories that are rolled back or wiped.

use std::path::PathBuf;

use e2e::sentinels::NAME;
use e2e::{Group, Server, wait};

use super::replicated::{builder, group};

/// The AOF and the state file of a server.
struct Image(Vec<(PathBuf, Vec<u8>)>);

impl Image {
    fn of(server: &Server) -> Image {
        server.signal("STOP");
        let aof = std::fs::read_dir(server.file("appendonlydir")).unwrap().map(|file| file.unwrap().path());
        let files = aof.chain([state_file(server)]).map(|path| (path.clone(), std::fs::read(path).unwrap())).collect();
        server.signal("CONT");
        Image(files)
    }

    fn boot(&self, server: &mut Server) {
        self.0.iter().for_each(|(path, bytes)| std::fs::write(path, bytes).unwrap());
        server.boot();
    }
}

fn state_file(server: &Server) -> PathBuf {
    server.file(&format!("durability-{}.state", server.port()))
}

/// A primary and its replicas, which have committed `key` since the image of one of them was taken, and their Sentinels.
fn group_with_image<const N: usize>(of: usize) -> ([Server; N], Image, Vec<Server>) {
    let Group { servers, sentinels } = builder().group(N - 1, 3);
    for server in servers.iter().rev() {
        server.connect().expect("CONFIG SET appendonly yes durability replicated durability-timeout 3000", "OK");
        server.connect().expect("CONFIG REWRITE", "OK");
    }
    for server in &servers {
        server.wait_for_info("durability_copies", &N.to_string());
        wait::until("the proof", || std::fs::read_to_string(state_file(server)).is_ok_and(|it| it.contains("written")));
    }
    let image = Image::of(&servers[of]);
    servers[0].connect().expect("SET key value", "OK");
    (servers.try_into().ok().expect("N servers"), image, sentinels)
}

fn leads_with_key(server: &Server) {
    server.wait_for_info("durability_state", "leading");
    wait::until("the key", || server.read("GET key").to_string().contains("value"));
}

#[test]
fn a_primary_is_rolled_back_after_its_replica_has_shut_down() {
    let ([mut primary, mut replica], image, _sentinels) = group_with_image(0);
    assert!(replica.shut_down("NOSAVE").success());
    primary.wait_for_info("durability_copies", "1");
    primary.kill();
    image.boot(&mut primary);
    primary.wait_for_info("durability_reason", "not-a-member");
    replica.boot();
    replica.wait_for_log("does not lead");
    replica.connect().expect("DURABILITY FORCE", "OK");
    leads_with_key(&replica);
    primary.wait_for_info("durability_member", "1");
}

#[test]
fn the_sentinels_follow_a_forced_replica_without_waiting_for_the_failover_timeout() {
    let mut group =
        builder().sentinel_config(&format!("sentinel failover-timeout {NAME} 3600000")).durable().group(2, 3);
    group.servers[0].connect().expect("SET key value", "OK");
    group.servers[1].connect().expect("SAVE", "OK");
    group.servers.iter_mut().rev().for_each(Server::kill);
    group.servers.iter_mut().for_each(Server::boot);
    wait::until("a failover without a candidate", || {
        group.sentinels.iter().any(|sentinel| sentinel.log().contains("-failover-abort-no-good-slave"))
    });

    group.servers[1].connect().expect("DURABILITY FORCE", "OK");
    assert_eq!(group.wait_for_successor(0), 1);
    group.servers[1].wait_for_info("durability_copies", "3");
    leads_with_key(&group.servers[1]);
}

#[test]
fn a_rolled_back_primary_waits_for_a_replica_that_starts_late() {
    let ([mut primary, mut replica], image, _sentinels) = group_with_image(0);
    replica.kill();
    primary.kill();
    image.boot(&mut primary);
    primary.wait_for_info("durability_reason", "awaiting-members");
    assert!(primary.run("GET key").is_error());
    // The hellos have taken its offset past the replica's.
    primary.kill_and_restart();
    replica.boot();
    replica.wait_for_info("role", "master");
    leads_with_key(&replica);
}

#[test]
fn a_rolled_back_replica_defers_to_a_member_that_cannot_be_promoted() {
    let ([mut primary, mut replica, complete], image, _sentinels) = group_with_image(1);
    complete.connect().expect("CONFIG SET replica-priority 0", "OK");
    replica.kill();
    primary.kill();
    image.boot(&mut replica);
    replica.wait_for_info("durability_reason", "behind");
    complete.connect().expect("CONFIG SET replica-priority 1", "OK");
    leads_with_key(&complete);
}

#[test]
fn a_primary_that_is_wiped_with_its_sentinels_stops_for_its_replica() {
    let (mut primary, replica, sentinels) = group();
    primary.connect().expect("SET key value", "OK");
    drop(sentinels);
    replica.signal("STOP");
    primary.kill();
    std::fs::remove_file(state_file(&primary)).unwrap();
    for name in [format!("sentinels-{}.conf", primary.port()), "dump.rdb".to_owned()] {
        _ = std::fs::remove_file(primary.file(&name));
    }
    primary.boot();
    let sentinels = [(); 3].map(|()| builder().sentinel_of(&primary, 2));
    primary.wait_for_info("durability_state", "leading");
    replica.signal("CONT");
    primary.wait_for_info("serving_reason", "not-a-member");
    assert!(primary.run("GET key").is_error());

    drop(sentinels);
    replica.connect().expect("DURABILITY FORCE", "OK");
    primary.run(&format!("REPLICAOF 127.0.0.1 {}", replica.port()));
    primary.wait_for_info("durability_member", "1");
    assert_eq!(primary.run("GET key").text(), "value");
}

#[test]
fn a_replaced_primary_with_a_higher_offset_refuses_force() {
    let (mut old, mut new, _sentinels) = group();
    let mut client = old.connect();
    // The replica cannot return for the uncommitted write, and is not dropped for that.
    client.expect("CONFIG SET durability-min-copies 2", "OK");
    new.connect().expect("CONFIG SET masterauth wrong", "OK");
    client.expect("CLIENT DURABILITY ASYNC", "OK");
    client.run("CLIENT KILL TYPE replica");
    client.expect(&format!("SET uncommitted {}", "x".repeat(500_000)), "OK");
    client.expect("SAVE", "OK");
    old.kill();
    new.connect().expect("CONFIG SET masterauth secret", "OK");
    new.wait_for_info("durability_state", "leading");
    new.connect().expect("SET key value", "OK");
    new.connect().expect("SAVE", "OK");
    new.kill_and_restart();
    new.wait_for_info("durability_witnesses_up", "3");

    // The call of a Sentinel that brings the roster also brings the other server's report.
    old.boot();
    old.wait_for_info("durability_copies", "1");
    let refusal = old.run("DURABILITY FORCE").to_string();
    assert!(refusal.contains(&format!(":{} has a better copy", new.port())), "{refusal}");
    new.connect().expect("DURABILITY FORCE", "OK");
    old.wait_for_info("durability_member", "1");
    leads_with_key(&new);
}

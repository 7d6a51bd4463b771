//! A primary loses contact with its Sentinels and replicas.

use std::fs;

use e2e::{Builder, Server};

#[test]
fn a_primary_refuses_writes_while_its_peers_hang_and_goes_on_when_they_refuse_connections() {
    e2e::rubellite_only!("an isolated primary");
    let mut group = Builder::ours().failure_timeout_ms(3_000).group(1, 3);
    let [primary, replica] = &mut group.servers[..] else { panic!("two servers") };
    primary.wait_for_info("sentinel_guard", "ready");
    primary.connect().run_all(&["SET key 1", "WAIT 1 0"]).expect("the replica is online");
    group.sentinels.iter().chain([&*replica]).for_each(|it| it.signal("STOP"));
    primary.wait_for_info("serving_reason", "isolated");
    assert!(primary.run("SET key 2").to_string().contains("run REPLICAOF NO ONE"));
    primary.connect().expect("GET key", "\"1\"");
    group.sentinels.iter_mut().chain([replica]).for_each(Server::kill);
    primary.wait_for_info("serving_state", "open");
    primary.connect().expect("SET key 3", "OK");
}

#[test]
fn a_former_primary_keeps_the_writes_that_its_successor_lacks() {
    e2e::rubellite_only!("diverged-files");
    for config in ["save 3600 1", "appendonly yes"] {
        let mut group = Builder::ours().config(config).failure_timeout_ms(30_000).group(1, 3);
        group.servers[0].wait_for_info("sentinel_guard", "ready");
        group.sentinels.iter_mut().for_each(Server::kill);
        let [former, successor] = &group.servers[..] else { panic!("two servers") };
        successor.connect().expect("REPLICAOF NO ONE", "OK");
        former.connect().expect("SET order paid", "OK");
        former.follow(successor.port());
        former.wait_for_sync();
        former.connect().expect("EXISTS order", "(integer) 0");
        let files = fs::read_dir(former.file("diverged-files")).expect("it has kept its files");
        let mut texts = files.map(|file| fs::read(file.expect("an entry").path()).expect("a file"));
        assert!(texts.any(|text| String::from_utf8_lossy(&text).contains("paid")), "{config}");
    }
}

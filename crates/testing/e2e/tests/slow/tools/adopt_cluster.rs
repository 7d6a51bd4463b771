//! `rubellite adopt` of a running cluster of Valkey: there, back, there again and finished, while a client checks its writes.
//!
//! With `RUBELLITE_SCALE` above 1 each shard has a replica, which makes six old nodes and six of ours.

use std::path::Path;

use e2e::cluster::{manage, wait_for_agreement};
use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Builder, Program, Server, ports, wait};

use crate::support::adopt::{Folder, adopt, succeeds};

/// The port of one of our nodes: the last one that its configuration file names.
fn port_of_ours(directory: &Path) -> Option<u16> {
    let mut files = std::fs::read_dir(directory).ok()?.flatten().map(|node| node.path().join("redis.conf"));
    let text = files.find_map(|file| std::fs::read_to_string(file).ok())?;
    text.lines().filter_map(|line| line.strip_prefix("port ")?.parse().ok()).next_back()
}

#[test]
fn a_cluster_is_adopted_goes_back_and_is_adopted_for_good() {
    e2e::rubellite_only!("adopt");
    let is_large = std::env::var("RUBELLITE_SCALE").is_ok_and(|scale| scale != "1");
    let old = Builder::of(&Program::valkey()).failure_timeout_ms(2000).cluster(3, is_large.into()).nodes;
    let (folder, place, base_port) = (Folder::new(), old[0].address().to_string(), ports::claim_row(6).to_string());
    let (directory, apply) = (folder.path(), [&place, "--apply", "--base-port", &base_port]);
    let mut load = Load::start(Endpoint::servers(&old[..1]), [Job::append(keys("key", 500))]);

    // Nothing is begun while a slot is on its way, and looking changes nothing.
    let primaries: Vec<&Server> = old.iter().filter(|node| node.info("role") == "master").collect();
    let opens = |(giver, taker): (&&Server, &&Server)| {
        let opened = giver.run(&format!("CLUSTER SETSLOT 1 MIGRATING {}", taker.cluster_id()));
        opened.to_string() == "OK"
    };
    let giver = primaries.iter().zip(primaries.iter().cycle().skip(1)).position(opens).expect("the owner of slot 1");
    let refused = adopt(&directory, &[&place]).unwrap();
    assert!(refused.status.code() == Some(1) && refused.stdout.contains("a reshard is under way"), "{refused:?}");
    primaries[giver].connect().expect("CLUSTER SETSLOT 1 STABLE", "OK");
    let told = adopt(&directory, &[&place]).unwrap();
    assert!(told.status.success() && port_of_ours(&directory).is_none(), "{told:?}");

    let said = succeeds(&directory, &apply);
    eprintln!("{said}");
    let leads = |servers: &[Server]| servers.iter().filter(|node| node.info("role") == "master").count();
    assert_eq!(leads(&old), 0, "ours lead");
    succeeds(&directory, &["back"]);
    assert_eq!(leads(&old), 3);
    wait_for_agreement(&old);
    succeeds(&directory, &apply);
    succeeds(&directory, &["finish"]);
    for node in &old {
        let timeout: u64 = node.run("CONFIG GET cluster-node-timeout").items()[1].text().parse().expect("a number");
        assert!(timeout > 365 * 86_400_000, "after its node timeout Valkey sends MEET, and rejoins");
    }
    drop(old);

    let first = format!("127.0.0.1:{}", port_of_ours(&directory).expect("a node of ours"));
    wait::until("a cluster of ours alone", || {
        let nodes = manage(&format!("check {first}"));
        nodes.status.success() && nodes.stdout.contains("[OK] All 16384 slots covered")
    });
    load.finish();
}

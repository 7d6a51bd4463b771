//! Data that fit only with `value-compression` keep fitting.

use e2e::cluster::{self, manage};
use e2e::{Builder, Server, wait};

use crate::support::archive::{Archive, flush};
use crate::support::compression::{assert_whole, compressing, key, number, store};

/// 80 MB of values.
const COUNT: u64 = 40_000;
const LIMIT: &str = "maxmemory 45mb; maxmemory-policy allkeys-lru; repl-backlog-size 1mb";

#[track_caller]
fn assert_loaded_compressed(server: &Server) {
    let peak = number(server, "used_memory_peak");
    assert!(peak < 60_000_000, "the load took {peak} bytes");
    assert_whole(server, COUNT);
}

#[test]
fn idle_values_release_resident_memory() {
    let server = Builder::ours().server();
    store(&server, COUNT);
    let plain = server.resident_bytes();
    server.connect().expect("CONFIG SET value-compression yes", "OK");
    // In steps, because an unoptimised build needs longer than one wait allows.
    for megabytes in 1..=40 {
        wait::until("more is saved", || number(&server, "compression_saved_bytes") > megabytes * 1_250_000);
    }
    wait::until("resident memory has fallen", || server.resident_bytes() < plain - 40_000_000);
    assert_whole(&server, COUNT);
}

#[test]
fn through_restarts_a_full_sync_and_turning_it_off() {
    let builder = compressing().config(LIMIT);
    let mut server = compressing().config(LIMIT).config("appendonly yes; auto-aof-rewrite-percentage 0").server();
    let streaming = builder.online_replica_of(&server);
    store(&server, COUNT);
    assert_whole(&server, COUNT);
    wait::until("the last write arrives", || streaming.run("EXISTS {page}:probe").to_string() == "(integer) 1");
    streaming.run("REPLICAOF NO ONE");
    assert_whole(&streaming, COUNT);
    for aof in ["yes", "no"] {
        server.shut_down("SAVE");
        server.add_arguments(&["--appendonly", aof]);
        server.boot();
        assert_loaded_compressed(&server);
    }
    let synced = builder.online_replica_of(&server);
    synced.run("REPLICAOF NO ONE");
    assert_loaded_compressed(&synced);

    synced.connect().expect("CONFIG SET value-compression no", "OK");
    wait::until("values are expanded", || number(&synced, "compressed_values") < COUNT - 1000);
    assert_whole(&synced, COUNT);
}

#[test]
fn through_a_slot_move_unless_the_target_does_not_compress() {
    let nodes = compressing().config(LIMIT).cluster(3, 0);
    let owner = nodes.owner(&key(0));
    let (source, target) = (&nodes.nodes[owner], &nodes.nodes[(owner + 1) % 3]);
    store(source, COUNT);
    e2e::dataset::compress(&mut source.connect());

    target.connect().expect("CONFIG SET value-compression no", "OK");
    let ends = format!("--cluster-from {} --cluster-to {}", source.cluster_id(), target.cluster_id());
    let refused = manage(&format!("reshard {} {ends} --cluster-yes --cluster-slots 5461", source.address()));
    let text = refused.stdout + &refused.stderr;
    assert!(!refused.status.success() && text.contains("No slots were moved"), "{text}");

    target.connect().expect("CONFIG SET value-compression yes", "OK");
    cluster::reshard(source, target, "5461");
    assert_whole(target, COUNT);
}

#[test]
fn through_a_restore() {
    let archive = Archive::in_directory();
    let builder = archive.builder().config(LIMIT).config("value-compression yes; archive-restore-on-start yes");
    let mut server = builder.server();
    flush(&server);
    let empty = server.resident_bytes();
    store(&server, COUNT);
    flush(&server);
    server.kill_and_restart();
    let peak = server.peak_resident_bytes() - empty;
    assert!(peak < 80_000_000, "the restore took {peak} bytes");
    assert_whole(&server, COUNT);
}

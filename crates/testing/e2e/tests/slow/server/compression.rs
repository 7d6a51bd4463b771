//! Data that fit only with `value-compression` keep fitting, and turning it on makes no cache worse.

use e2e::cluster::{self, manage};
use e2e::{Builder, Server, wait};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::support::archive::{Archive, flush};
use crate::support::compression::{assert_whole, compressing, key, number, store, value};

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

#[test]
fn a_snapshot_that_is_far_smaller_than_its_data_loads_within_the_limit() {
    let mut server = compressing().config("maxmemory 32mb").server();
    let mut client = server.connect();
    for number in 0..3000 {
        client.expect(&format!("SET {number} {}", "repeat".repeat(9000)), "OK");
    }
    server.shut_down("SAVE");
    server.boot();
    assert_eq!(server.run("DBSIZE").integer(), 3000);
    assert!(server.peak_resident_bytes() < 60_000_000, "{}", server.peak_resident_bytes());
}

#[test]
fn values_that_do_not_shrink_are_refused_at_the_limit() {
    for policy in ["noeviction", "volatile-lru"] {
        let server = compressing().config(&format!("maxmemory 8mb; maxmemory-policy {policy}")).server();
        let (mut client, text) = (server.connect(), "x".repeat(100_000));
        let mut writes = (0..).map(|number| client.run(&format!("SET {number} {text}")).is_error());
        assert!(writes.any(|is_refused| is_refused));
        // Each tick starts another search for values to compress.
        let (keys, uptime) = (server.run("DBSIZE").integer(), number(&server, "uptime_in_seconds"));
        wait::until("many ticks have passed", || {
            writes.next().is_some() && number(&server, "uptime_in_seconds") > uptime + 3
        });
        assert!(server.run("DBSIZE").integer() <= keys + 2, "{policy}");
    }
}

#[test]
fn an_import_that_does_not_fit_fails() {
    let nodes = compressing().cluster(3, 0);
    let owner = nodes.owner(&key(0));
    let (source, target) = (&nodes.nodes[owner], &nodes.nodes[(owner + 1) % 3]);
    (0..12).for_each(|number| source.connect().expect(&format!("SET {} {}", key(number), "x".repeat(1 << 20)), "OK"));
    target.connect().expect("CONFIG SET maxmemory 8mb", "OK");
    let slot = source.run(&format!("CLUSTER KEYSLOT {}", key(0))).integer();
    source
        .connect()
        .expect(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}", target.cluster_id()), "OK");
    wait::until("it has failed", || target.run("CLUSTER GETSLOTMIGRATIONS").to_string().contains("OOM"));
}

/// One command of a cache's workload. Low key numbers are used most.
fn mixed_command(random: &mut SmallRng) -> Vec<Vec<u8>> {
    let name =
        |random: &mut SmallRng| format!("item:{}", (random.random::<f64>().powi(2) * 40_000.0) as u64).into_bytes();
    let word = |text: &str| text.as_bytes().to_vec();
    let (key, text) = (name(random), value(random.random()).into_bytes());
    match random.random_range(0..100) {
        0..25 => vec![word("SET"), key, text[..random.random_range(100..text.len())].to_vec()],
        25 => vec![word("SET"), key, (0..12).flat_map(|_| value(random.random()).into_bytes()).collect()],
        26..30 => vec![word("SET"), key, (0..1000).map(|_| random.random()).collect()],
        30..35 => vec![word("APPEND"), key, text[..200].to_vec()],
        35..40 => vec![word("SETRANGE"), key, word("10"), word("patch")],
        40..43 => vec![word("HSET"), [b"hash:", &key[..]].concat(), word("field"), text[..60].to_vec()],
        43..45 => vec![word("DEL"), key],
        45..50 => vec![word("GETRANGE"), key, word("20"), word("60")],
        50..52 => [word("MGET")].into_iter().chain((0..40).map(|_| name(random))).collect(),
        _ => vec![word("GET"), key],
    }
}

#[test]
fn a_mixed_workload_at_the_limit_is_no_worse_with_compression() {
    let seed = std::env::var("RUBELLITE_SEED").map_or(0, |text| text.parse().expect("a number"));
    let mut random = SmallRng::seed_from_u64(seed);
    for policy in ["allkeys-lru", "allkeys-lfu", "noeviction"] {
        let limit = format!("maxmemory 12mb; maxmemory-policy {policy}");
        let servers = [Builder::ours(), compressing()].map(|builder| builder.config(&limit).server());
        let (mut clients, mut refused) = (servers.each_ref().map(Server::connect), 0);
        for _ in 0..2000 {
            let batch = Vec::from_fn(50, |_| mixed_command(&mut random));
            let replies = clients[0].pipeline(&batch).unwrap();
            // Without the refused writes, both have the same data unless they evict.
            let (taken, plain): (Vec<_>, Vec<_>) = batch.into_iter().zip(replies).filter(|it| !it.1.is_error()).unzip();
            refused += 50 - taken.len() as u64;
            let compressed = clients[1].pipeline(&taken).unwrap();
            assert_eq!(compressed.iter().find(|reply| reply.is_error()), None, "{policy}");
            assert!(policy != "noeviction" || compressed == plain);
        }
        let [evicted, evicted_on] = servers.each_ref().map(|server| number(server, "evicted_keys"));
        let [peak, peak_on] = servers.each_ref().map(Server::peak_resident_bytes);
        println!("{policy}: {evicted} and {evicted_on} evictions, {refused} refused, {peak} and {peak_on} bytes");
        assert!(if policy == "noeviction" { refused } else { evicted_on } > 1000, "the limit was reached");
        assert!(evicted_on <= evicted && peak_on < peak / 5 * 6);
    }
}

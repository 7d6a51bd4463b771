//! `value-compression` shows only in memory figures, and data that fit with it keep fitting.

use e2e::{Builder, dataset, ports, wait};

use crate::support::compression::{assert_whole, compressing, key, number, store, value};
use crate::support::console::Console;
use crate::support::{doctor, http};

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn compressing_a_value_is_neither_a_write_nor_a_read() {
    e2e::rubellite_only!("value-compression");
    let server = Builder::ours().config("appendonly yes; notify-keyspace-events KEA").server();
    store(&server, 200);
    let (mut client, mut watcher, key) = (server.connect(), server.connect(), key(0));
    client.expect(&format!("EXPIRE {key} 100000"), "(integer) 1");
    let reads = ["GET", "STRLEN", "DUMP", "OBJECT ENCODING", "PEXPIRETIME", "DEBUG DIGEST-VALUE"];
    let reads = reads.map(|command| format!("{command} {key}"));
    let replies = client.run_all(&reads).unwrap();
    for line in ["HELLO 3", "CLIENT TRACKING ON", &reads[0], &format!("WATCH {key}"), "PSUBSCRIBE *"] {
        assert!(!watcher.run(line).is_error(), "{line}");
    }
    let idle = || server.run(&format!("OBJECT IDLETIME {key}")).integer();
    wait::until("the key is idle", || idle() >= 2);
    let counters = || ["master_repl_offset", "rdb_changes_since_last_save", "keyspace_hits"].map(|it| server.info(it));
    let before = counters();

    client.expect("CONFIG SET value-compression yes", "OK");
    dataset::compress(&mut client);
    // A value that the background compresses again counts twice for a moment.
    server.wait_for_info("compressed_values", "200");
    assert_eq!(counters(), before);
    assert!(idle() >= 2);
    assert_eq!(client.run_all(&reads).unwrap(), replies);
    // An event or an invalidation would arrive before this message.
    client.run("PUBLISH fence 1");
    assert!(watcher.receive().unwrap().to_string().contains("fence"));
    assert_eq!(watcher.run_all(&["MULTI", "PING", "EXEC"]).unwrap()[2].items().len(), 1);
}

#[test]
fn files_and_replicas_get_plain_values() {
    e2e::rubellite_only!("value-compression");
    let mut server = compressing().config("appendonly yes; aof-use-rdb-preamble no").server();
    store(&server, 200);
    let mut client = server.connect();
    dataset::compress(&mut client);
    let replica = Builder::ours().online_replica_of(&server);
    let edits = [format!("COPY {} copy", key(0)), format!("APPEND {} x", key(1)), format!("RENAME {} new", key(2))];
    client.run_all(&edits).unwrap();
    dataset::wait_until_equal(&server, &replica);
    let digest = dataset::digest(&replica);
    drop(replica);
    client.expect("SAVE", "OK");
    client.expect("BGREWRITEAOF", "Background append only file rewriting started");
    server.wait_for_info("aof_rewrite_in_progress", "0");
    assert!(number(&server, "compressed_values") >= 198);
    for aof in ["yes", "no"] {
        server.add_arguments(&["--value-compression", "no", "--appendonly", aof]);
        server.kill_and_restart();
        assert_eq!((dataset::digest(&server), number(&server, "compressed_values")), (digest.clone(), 0));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_tools_know_the_saving_of_data_that_exceed_maxmemory() {
    e2e::rubellite_only!("value-compression");
    let (port, limit) = (ports::claim(), "maxmemory 10mb; maxmemory-policy allkeys-lru; repl-backlog-size 64kb");
    let server = compressing().config(limit).config(&format!("metrics-port {port}")).server();
    store(&server, 6000);
    assert_whole(&server, 6000);
    dataset::compress(&mut server.connect());
    // It still rises while the first values are compressed again, with the dictionary.
    let (saved, address) = (|| number(&server, "compression_saved_bytes"), server.address().to_string());
    assert!(saved() > 6_000_000, "{}", saved());
    wait::until("the saving in the metrics", || {
        http::get(port, "/metrics").contains(&format!("redis_compression_saved_bytes {}\n", saved()))
    });
    let console = Console::start(&[&address]);
    wait::until("the saving on the page", || console.get("api/state").contains(&format!("\"saved\":{}", saved())));

    let replica = Builder::ours().config(limit).online_replica_of(&server);
    let mut plain = 0;
    wait::until("both figures of one moment", || {
        let before = saved();
        plain = number(&server, "mem_keyspace") + before;
        saved() == before
    });
    assert!(number(&replica, "mem_keyspace").abs_diff(plain) < plain / 50);
    let is_reported = || doctor::run(&["doctor", &address]).unwrap().1.contains("The data fit only compressed");
    assert!(is_reported());
    replica.connect().expect("CONFIG SET value-compression yes", "OK");
    assert!(!is_reported());
}

#[test]
fn replies_are_decompressed_when_they_are_sent_and_survive_their_keys() {
    e2e::rubellite_only!("value-compression");
    let server = compressing().server();
    store(&server, 20);
    dataset::compress(&mut server.connect());
    // 40 MB of replies, far more than the socket takes.
    let (mut reader, numbers) = (server.connect(), Vec::from_iter((0..20_000).map(|at| at % 20)));
    let before = number(&server, "used_memory");
    reader.send(&Vec::from_iter(["MGET".to_owned()].into_iter().chain(numbers.iter().copied().map(key)))).unwrap();
    server.wait_for_info("keyspace_hits", "20000");
    assert!(number(&server, "used_memory") < before + 20_000_000);
    server.connect().expect("FLUSHALL", "OK");
    let (reply, values) = (reader.receive().unwrap(), Vec::from_iter((0..20).map(value)));
    assert_eq!(reply.items().len(), numbers.len());
    assert!(reply.items().iter().zip(numbers).all(|(item, at)| item.bytes() == Some(values[at as usize].as_bytes())));
}

#[test]
fn scripts_and_transactions_read_compressed_values() {
    e2e::rubellite_only!("value-compression");
    let server = compressing().server();
    store(&server, 2);
    let mut client = server.connect();
    let script = |body| format!("EVAL \"return {body}\" 2 {} {}", key(0), key(1));
    let reads = [
        script("redis.call('GET', KEYS[1])"),
        script("redis.call('MGET', KEYS[1], 'missing', KEYS[2])"),
        "MULTI".to_owned(),
        format!("GET {}", key(0)),
        format!("SET {} x NX GET", key(1)),
        "EXEC".to_owned(),
    ];
    client.expect("CONFIG SET value-compression no", "OK");
    wait::until("the values are plain", || number(&server, "compressed_values") == 0);
    let plain = client.run_all(&reads).unwrap();
    client.expect("CONFIG SET value-compression yes", "OK");
    dataset::compress(&mut client);
    assert_eq!(client.run_all(&reads).unwrap(), plain);
    assert_eq!(plain[0].bytes(), Some(value(0).as_bytes()));
}

//! `value-compression` shows only in memory figures, and data that fit with it keep fitting.

use e2e::{Builder, dataset, ports, wait};

use crate::support::compression::{assert_whole, compressing, key, number, store};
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
    assert_eq!(number(&server, "compressed_values"), 200);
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

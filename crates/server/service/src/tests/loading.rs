//! Tests of `persistence::load`: a load that is divided between threads gives what one thread gives.

use std::assert_matches;

use archive::read::Target;
use persistence::load::LoadError;
use rdb::{Checksum, Form, Version};
use structures::random::Random;

use crate::drive::restore::Restore;
use crate::testing::{Node, Peer, START_MS};

fn start(config: &str, shards: usize) -> (Node<'static>, Peer) {
    let mut node = Node::with_threads(&format!("enable-debug-command yes\n{config}"), 1, shards);
    let client = node.connect();
    (node, client)
}

/// A file with random keys of all common types and encodings, and its digest.
fn saved(random: &mut Random) -> (Vec<u8>, String) {
    let (mut node, client) = start("hash-max-listpack-entries 2\nzset-max-listpack-entries 2", 8);
    for _ in 0..900 {
        let (key, n) = (random.below(40), random.below(1000));
        let line = match random.below(12) {
            0 => format!("SELECT {}", n % 3),
            1 => format!("SET s{n} {}", "ab".repeat(n / 3 + 1)),
            2 => format!("SET n{n} {} EX 100000", (n as i64 - 500).pow(1 + key as u32 % 5)),
            3 | 4 => format!("HSET h{key} f{n} {n}"),
            5 => format!("HSETEX timed{key} EX 100000 FIELDS 1 f{n} v"),
            6 | 7 => format!("ZADD z{key} {n} m{n}"),
            8 => format!("SADD t{key} {n}"),
            9 => format!("SADD u{key} m{n}"),
            10 => format!("RPUSH l{key} e{n}"),
            _ => format!("XADD x{} * f {n}", key % 2),
        };
        assert!(!node.say(client, &line).starts_with('-'), "{line}");
    }
    let digest = node.say(client, "DEBUG DIGEST");
    assert_eq!(node.say(client, "DEBUG RELOAD"), "+OK\r\n");
    (node.disk.get("dump.rdb").expect("it was saved"), digest)
}

/// The digest, the reply, the key counts and the log after loading a file. `NOFLUSH` refuses duplicates, for which one decoder reads
/// the whole file.
fn loaded((node, client): &mut (Node<'static>, Peer), file: &[u8], option: &str) -> [String; 4] {
    node.say(*client, "FLUSHALL");
    node.disk.put("dump.rdb", file);
    node.notes.log.lock().clear();
    let reply = node.say(*client, format!("DEBUG RELOAD NOSAVE {option}").trim_end());
    let log = node.notes.log.lock().join("\n");
    [node.say(*client, "DEBUG DIGEST"), reply, node.say(*client, "INFO keyspace"), log]
}

#[test]
fn random_data_load_alike_on_any_number_of_shards() {
    let mut random = Random::new(1);
    for (config, shards) in [("", 1), ("", 64), ("maxmemory-policy allkeys-lfu", 4)] {
        let ((file, digest), mut server) = (saved(&mut random), start(config, shards));
        let divided = loaded(&mut server, &file, "");
        assert_eq!(divided[..2], [digest, "+OK\r\n".to_owned()]);
        assert_eq!(divided, loaded(&mut server, &file, "NOFLUSH"));
        assert_eq!(divided[..3], loaded(&mut server, &file, "NOFLUSH MERGE")[..3]);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_damaged_file_gives_the_error_and_the_keys_of_one_decoder() {
    let mut random = Random::new(2);
    let ((file, _), mut server) = (saved(&mut random), start("", 8));
    let mut errors = std::collections::BTreeSet::new();
    for round in 0..250 {
        let mut damaged = file.clone();
        for _ in 0..=round % 4 {
            damaged[random.below(file.len())] = [0, 0x80, 0xc3, 0xfe, random.draw() as u8][random.below(5)];
        }
        if round % 10 == 0 {
            damaged.truncate(random.below(file.len()));
        }
        let serial = loaded(&mut server, &damaged, "NOFLUSH");
        if !serial[3].contains("Duplicated key") {
            assert_eq!(loaded(&mut server, &damaged, ""), serial, "round {round}");
            errors.insert(serial[3].clone());
        }
    }
    assert!(errors.len() > 150, "{}", errors.len());
}

/// A file that announces so many keys, and has these strings with their deadlines.
fn strings(announced: u64, records: impl Iterator<Item = (String, String, Option<i64>)>) -> Vec<u8> {
    let (form, mut file) = (Form { version: Version::COMMON, compress: false }, Vec::new());
    form.header(&mut file);
    form.aux(&mut file, b"repl-id", &[b'a'; 40]);
    form.aux_int(&mut file, b"repl-offset", 0);
    Form::select_db(&mut file, 0);
    Form::resize_db(&mut file, announced, 0);
    for (key, value, deadline) in records {
        if let Some(deadline) = deadline {
            file.push(0xfc);
            file.extend(deadline.to_le_bytes());
        }
        file.push(0);
        Form::plain(&mut file, key.as_bytes());
        Form::plain(&mut file, value.as_bytes());
    }
    Form::eof(&mut file);
    file.extend(Checksum::new(false).finish());
    file
}

#[test]
fn the_last_record_of_a_key_wins() {
    let mut server = start("", 8);
    let file =
        strings(0, (0..500).map(|n| (format!("k{}", n % 2), format!("v{n}"), (n < 499).then_some(i64::MAX / 2))));
    loaded(&mut server, &file, "");
    let (node, client) = &mut server;
    assert_eq!(node.say(*client, "MGET k0 k1"), "*2\r\n$4\r\nv498\r\n$4\r\nv499\r\n");
    assert_eq!(node.say(*client, "TTL k1"), ":-1\r\n");
}

#[test]
fn expired_keys_are_journaled_in_the_order_of_the_file() {
    let (mut node, client) = start("lazyfree-lazy-expire no", 8);
    let deadline = |n| Some(if n % 3 == 0 { START_MS - 1 } else { START_MS + 1000 });
    node.disk.put("dump.rdb", &strings(300, (0..300).map(|n| (format!("k{n}"), "v".to_owned(), deadline(n)))));
    crate::drive::assemble::recover(node.server, 1).expect("a good file");
    assert_eq!(node.say(client, "DBSIZE"), ":200\r\n");
    let mut expected = Vec::new();
    (0..300).step_by(3).for_each(|n| resp::encode::command(&mut expected, &["DEL", &format!("k{n}")]));
    let journal = node.server.journal.read(journal::ReplOffset(0), usize::MAX).expect("it is awake");
    assert!(journal.pieces.concat().ends_with(&expected));
}

/// A snapshot of Valkey 9.2 with a key in database 1 that has expired, and these inlined writes.
fn with_inlined(commands: &[&str]) -> Vec<u8> {
    let mut file = [&b"VALKEY081\xfe\x01\xfc"[..], &(START_MS - 1).to_le_bytes(), b"\x00\x01k\x01a"].concat();
    for command in commands {
        file.push(0xf2);
        resp::encode::command(&mut file, &Vec::from_iter(command.split(' ')));
    }
    [&file[..], b"\x00\x05after\x01b\xff", &[0; 8]].concat()
}

#[test]
fn inlined_writes_find_the_keys_that_have_expired_since() {
    let (mut node, client) = start("", 8);
    node.disk.put("dump.rdb", &with_inlined(&["MULTI", "APPEND k b", "PERSIST k", "EXEC", "DEL after"]));
    crate::drive::assemble::recover(node.server, 1).expect("a good file");
    node.say(client, "SELECT 1");
    assert_eq!(node.say(client, "MGET k after"), "*2\r\n$2\r\nab\r\n$1\r\nb\r\n");
}

#[test]
fn an_inlined_write_is_skipped_only_on_request() {
    for (config, loads) in [("", false), ("rdb-unsupported-data skip", true)] {
        for command in ["PHSET p /a FIELDS 1 f v", "LPUSH k x"] {
            let (node, _) = start(config, 8);
            node.disk.put("dump.rdb", &with_inlined(&[command]));
            let error = crate::drive::assemble::recover(node.server, 1).err().map(|error| error.to_string());
            assert_eq!(error.map(|text| text.contains("inline command")), (!loads).then_some(true), "{command}");
        }
    }
}

/// One of the two nodes of a shard, after loading an expired key. Journaling its expiry would raise the node's offset, so
/// that it could prevail over the other although that has more writes.
fn restarted_cluster_node(role: &str, primary_address_and_flags: &str) -> Node<'static> {
    let (replica, primary) = ("1".repeat(40), "2".repeat(40));
    let nodes = format!(
        "{replica} 127.0.0.1:6379@16379 slave {primary} 0 0 1 connected\n\
         {primary} {primary_address_and_flags} - 0 0 1 connected 0-16383\n\
         vars currentEpoch 1 lastVoteEpoch 0\n"
    );
    let nodes = nodes.replace(role, &format!("myself,{role}"));
    let dump = strings(1, [("k".to_owned(), "v".to_owned(), Some(START_MS - 1))].into_iter());
    let node = Node::with_files("cluster-enabled yes", &[("nodes.conf", nodes.as_bytes()), ("dump.rdb", &dump)]);
    crate::drive::assemble::recover(node.server, 1).expect("good files");
    node
}

#[test]
fn a_cluster_replica_loads_expired_keys_and_keeps_its_position() {
    for primary in ["127.0.0.2:6379@16379 master", ":0@0 master,noaddr"] {
        let server = restarted_cluster_node("slave", primary).server;
        node::expiry::Expirer::new(server, 1).cycle(1_000_000);
        let position = (server.journal.history().id.to_string(), server.journal.end().0);
        assert_eq!(position, ("a".repeat(40), 0), "{primary}");
    }
}

#[test]
fn a_cluster_primary_expires_nothing_before_it_has_compared_offsets() {
    let mut node = restarted_cluster_node("master", "127.0.0.2:6379@16379 master");
    let client = node.connect();
    node.say(client, "SCAN 0");
    node::expiry::Expirer::new(node.server, 1).cycle(1_000_000);
    assert_eq!(node.server.journal.end().0, 0);
}

#[test]
fn an_announced_number_of_keys_costs_no_memory() {
    let memory = |announced| {
        let server = start("loading-process-events-interval-bytes 1024", 2);
        server.0.disk.put("dump.rdb", &strings(announced, (0..3000).map(|n| (format!("k{n}"), "v".to_owned(), None))));
        crate::drive::assemble::recover(server.0.server, 1).expect("a good file");
        server.0.server.engine.ledger.bytes(keyspace::Account::Keyspace)
    };
    let grown = memory(0);
    for announced in [3000, 60_000, 1 << 40, u64::MAX] {
        assert!(memory(announced).abs_diff(grown) < grown / 10, "{announced}");
    }
}

/// A server that has started from this snapshot.
fn restarted(config: &str, dump: &[u8]) -> (Node<'static>, Peer) {
    let mut node = Node::with_files(config, &[("dump.rdb", dump)]);
    crate::drive::assemble::recover(node.server, 1).expect("a good file");
    let client = node.connect();
    (node, client)
}

fn save(node: &mut Node<'_>, client: Peer) -> Vec<u8> {
    node.say(client, "BGSAVE");
    crate::drive::snapshot::work(node.server, 1, node.server.persistence.jobs.take().expect("a save"));
    node.disk.get("dump.rdb").expect("it was saved")
}

#[test]
fn a_snapshot_keeps_the_replication_ids_under_which_something_was_written() {
    let (mut dump, mut expected) = (strings(0, std::iter::empty()), "a".repeat(40));
    for writes in [false, false, true, false, true, false] {
        let (mut node, client) = restarted("", &dump);
        let history = node.server.journal.history();
        assert_eq!(history.previous().expect("it has a new ID").to_string(), expected);
        if writes {
            node.say(client, "INCR counter");
            expected = history.to_string();
        }
        dump = save(&mut node, client);
    }
}

#[test]
fn a_replica_without_persistence_does_not_protect_a_snapshot_of_an_earlier_release() {
    let dump = strings(1, [("k".to_owned(), "v".to_owned(), None)].into_iter());
    for (config, protected) in [("save ''", 0), ("save 60 1", 1), ("save ''\nrepl-sync-guard yes", 1)] {
        let mut node = Node::with_files(config, &[("dump.rdb", &dump)]);
        let client = node.connect();
        assert_eq!(node.say(client, "REPLICAOF 127.0.0.1 1"), "+OK\r\n");
        crate::drive::assemble::recover(node.server, 1).expect("a good file");
        assert_eq!(crate::durability::sync_guard::own(node.server).keys, protected, "{config}");
    }
}

#[test]
fn expiries_and_messages_do_not_move_the_data_offset_of_a_restarted_primary() {
    let keys = [-1, 1000].map(|ttl| (format!("k{ttl}"), "v".to_owned(), Some(START_MS + ttl)));
    let offsets = |node: &mut Node<'_>, client| {
        let it = authority::dataset::Dataset::parse(node.say(client, "INFO replication").as_bytes());
        (it.data_end.expect("it is reported"), it.end)
    };
    let (mut node, client) = restarted("", &strings(2, keys.into_iter()));
    node.pass(2000);
    node::expiry::Expirer::new(node.server, 1).cycle(1_000_000);
    assert_eq!(node.say(client, "DBSIZE\r\nPUBLISH channel text"), ":0\r\n:0\r\n");
    let (mut node, client) = restarted("", &save(&mut node, client));
    assert_matches!(offsets(&mut node, client), (0, 1..));
    node.say(client, "SET k v");
    let (data_end, end) = offsets(&mut node, client);
    assert_eq!(data_end, end);
}

fn encoded(lines: impl IntoIterator<Item = String>) -> Vec<u8> {
    let mut bytes = Vec::new();
    lines.into_iter().for_each(|line| resp::encode::command(&mut bytes, &Vec::from_iter(line.split(' '))));
    bytes
}

fn appends(numbers: std::ops::Range<usize>) -> impl Iterator<Item = String> {
    numbers.map(|n| format!("APPEND k{} {n},", n % 20))
}

#[test]
fn a_restore_applies_whole_transactions_however_its_log_is_cut() {
    let transaction = |numbers| ["MULTI".to_owned()].into_iter().chain(appends(numbers)).chain(["EXEC".to_owned()]);
    let good = encoded(appends(0..50).chain(transaction(50..5000)).chain(appends(5000..5050)));
    let open = encoded(transaction(0..30).take(31));
    let failing = encoded(["INCR k1", "LPOP k2", "EXEC"].map(str::to_owned));
    let (mut node, client) = start("", 1);
    node.send(client, &encoded(appends(0..5050)));
    node.heard(client);
    let digest = node.say(client, "DEBUG DIGEST");
    for chunk in [1, 1000, usize::MAX] {
        let restored = |log: &[u8]| {
            let (mut node, client) = start("", 8);
            let mut restore = Restore::new(node.server);
            let result = log.chunks(chunk).try_for_each(|bytes| restore.stream(bytes)).map(|()| restore.offset());
            drop(restore);
            (result, node.say(client, "DEBUG DIGEST"))
        };
        let end = good.len();
        assert_eq!(restored(&[&good[..], &open].concat()), (Ok(end as u64), digest.clone()), "{chunk}");
        let damaged = format!("the stream has no valid command at offset {end}");
        assert_eq!(restored(&[&good[..], &open, b"!"].concat()), (Err(damaged), digest.clone()), "{chunk}");
        let failed = format!("at offset {end}: cannot replay INCR: ERR value is not an integer or out of range");
        assert_eq!(restored(&[&good[..], &open, &failing].concat()).0, Err(failed), "{chunk}");
    }
}

#[test]
fn an_aof_is_loaded_in_order_up_to_an_unknown_command() {
    let (mut node, client) = start("appendonly yes\nnotify-keyspace-events K$", 8);
    let listener = node.connect();
    node.say(listener, "PSUBSCRIBE *");
    node.send(client, &encoded(appends(0..100)));
    node.heard(client);
    let (events, digest) = (node.heard(listener), node.say(client, "DEBUG DIGEST"));
    node.say(client, "FLUSHALL");

    let known = encoded(appends(0..90).chain(["MULTI".to_owned()]));
    let rest = appends(90..100).chain(["NOSUCH", "EXEC"].map(str::to_owned)).chain(appends(100..200));
    node.disk.put("appendonly.aof", &[known.clone(), encoded(rest)].concat());
    let error = crate::drive::assemble::recover(node.server, 1).expect_err("an unknown command");
    assert_matches!(error, LoadError::UnknownCommand { offset, .. } if offset == known.len() as u64, "{error}");
    node.settle();
    assert_eq!((node.heard(listener), node.say(client, "DEBUG DIGEST")), (events, digest));
}

/// A real server has no more threads than cores.
#[test]
fn an_aof_gives_the_data_of_a_client_in_any_number_of_groups() {
    let mut random = Random::new(3);
    let log = encoded((0..10_000).map(|n| {
        let (a, b) = (random.below(2000), random.below(2000));
        match random.below(40) {
            0 => format!("SELECT {}", a % 3),
            1 => format!("LMOVE l{a} l{b} LEFT RIGHT"),
            2 => format!("COPY s{a} s{b} DB 3 REPLACE"),
            3 => format!("MOVE s{a} 3"),
            4 => format!("MSET s{a} {n} s{b} {n}"),
            5..20 => format!("RPUSH l{a} {n}"),
            _ => format!("APPEND s{a} {n}"),
        }
    }));
    let (mut writer, client) = start("", 1);
    writer.send(client, &log);
    writer.heard(client);
    let digest = writer.say(client, "DEBUG DIGEST");
    for (threads, groups) in [(1, 1), (2, 8), (16, 64)] {
        let (mut node, client) = start("appendonly yes", crate::drive::assemble::shards_for(threads));
        *node.notes.threads.lock() = Some(threads);
        node.disk.put("appendonly.aof", &log);
        crate::drive::assemble::recover(node.server, 1).expect("a good file");
        assert_eq!(node.notes.most_parts.load(std::sync::atomic::Ordering::Relaxed), groups);
        assert_eq!(node.say(client, "DEBUG DIGEST"), digest, "{threads} threads");
    }
}

#[test]
fn damage_that_looks_like_newer_data_is_called_corrupt() {
    let refusal = |file: &[u8]| {
        let node = Node::with_files("loading-process-events-interval-bytes 1024", &[("dump.rdb", file)]);
        crate::drive::assemble::recover(node.server, 1).expect_err("it is refused").to_string()
    };
    let (body, mut sum) = ([&b"VALKEY081\x63\x01k"[..], &[1; 3000], b"\xff"].concat(), Checksum::new(true));
    sum.update(&body);
    // The envelope, and a frame with one uncompressed block and its checksum. As in Valkey's files, the CRC is zero.
    let (head, block) = (b"VCS\x01\x02\x00\x01\x28\xb5\x2f\xfd\x04\x58", (body.len() as u32 + 8) << 3 | 1);
    let zstd = [&head[..], &block.to_le_bytes()[..3], &body, &[0; 8], b"\x70\xcd\x81\xd9"].concat();
    for intact in [zstd, [&body[..], &sum.finish()].concat()] {
        assert!(refusal(&intact).contains("A newer server wrote this file"), "{}", refusal(&intact));
        let at = intact.iter().position(|byte| *byte == b'k').expect("the key");
        // An unknown type, and a path hash.
        for kind in [98, 23] {
            let mut changed = intact.clone();
            changed[at - 2] = kind;
            assert!(refusal(&changed).contains("it is corrupt"), "{}", refusal(&changed));
        }
    }
}

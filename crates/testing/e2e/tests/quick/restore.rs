//! Restoring a part of an archive: chosen shards and keys, other addresses and TTLs, and into running servers.

use std::fs;
use std::path::PathBuf;

use e2e::cluster::slot;
use e2e::workload::{Workload, foundation};
use e2e::{Cluster, Output, Program, Reply, Server, dataset, wait};

use crate::support::archive::{Archive, flush, instant};
use crate::support::sites::Sites;
use crate::support::slot_migration::id;
use crate::support::tls;

const NODE: &[&str] = &["--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"];

fn run_all(server: &Server, lines: &[&str]) {
    let mut client = server.connect();
    lines.iter().for_each(|line| assert!(!client.run(line).is_error(), "{line}"));
}

fn archived(arguments: &[&str], lines: &[&str]) -> (Archive, Server) {
    let archive = Archive::in_directory();
    let server = archive.start(arguments);
    flush(&server);
    run_all(&server, lines);
    flush(&server);
    (archive, server)
}

/// Its shards have the keys `b`, `c` and `a`.
fn archived_cluster() -> (Archive, Cluster, String) {
    let archive = Archive::in_directory();
    let cluster = archive.builder().arguments(NODE).cluster(3, 0);
    cluster.nodes.iter().for_each(flush);
    cluster.nodes.iter().zip(["SET b 1", "SET c 1", "SET a 1"]).for_each(|(node, line)| run_all(node, &[line]));
    let time = instant();
    cluster.nodes.iter().for_each(flush);
    (archive, cluster, time)
}

fn keys(servers: &[Server]) -> String {
    let of = |server: &Server| Vec::from_iter(server.run("KEYS *").items().iter().map(Reply::text));
    let mut keys = Vec::from_iter(servers.iter().flat_map(of));
    keys.sort();
    keys.join(" ")
}

fn into(archive: &Archive, server: &Server, options: &[&str]) -> Output {
    archive.run(&[&["restore", &archive.url, "--into", &server.address().to_string()][..], options].concat())
}

#[track_caller]
fn says(output: Output, code: i32, text: &str) {
    let all = output.stdout + &output.stderr;
    assert!(output.status.code() == Some(code) && all.contains(text), "{}: {all}", output.status);
}

#[test]
fn every_command_may_be_renamed() {
    let mut workload = Workload::strict(1, |_| true).only(|form| !form.blocks());
    let mut commands = foundation();
    let payload = b"\x00\xc0\n\t\x00\xbem\x06\x89Z(\x00\n";
    commands.push([&b"RESTORE"[..], b"restored", b"900000", payload].map(Vec::from).into());
    let forms = workload.forms().len();
    commands.extend((0..forms * 8).map(|at| workload.of(at % forms).words));
    let (archive, mut server) = (Archive::in_directory(), Server::prepare(&Program::ours(), &[]));
    let (plain, mut renamed) = (Server::start(&[]), std::collections::BTreeMap::new());
    for command in &mut commands {
        let name = String::from_utf8_lossy(&command[0]).to_lowercase();
        let is_write = || plain.run(&format!("COMMAND INFO {name}")).to_string().contains("@write");
        if *renamed.entry(name.clone()).or_insert_with(is_write) {
            command[0].push(b'2');
        }
    }
    renamed.retain(|_, is_write| *is_write);
    assert!(renamed.len() > 100, "{renamed:?}");
    renamed.keys().for_each(|name| server.add_arguments(&["--rename-command", name, &format!("{name}2")]));
    let server = archive.boot(server);
    flush(&server);
    server.connect().pipeline(&commands).unwrap();
    flush(&server);
    dataset::assert_equal(&archive.restore(&[])[0], &server);
}

#[test]
fn chosen_keys_are_labelled_and_cannot_continue_the_archive() {
    let (archive, _server) = archived(&[], &["MSET a:1 1 b:1 1 c:1 1", "SELECT 2", "SET a:2 1"]);
    let options = ["--db=0", "--match", "a:*", "--match", "c:*"];
    let restored = archive.restore(&options);
    assert_eq!(keys(&restored), "a:1 c:1");
    assert!(!restored[0].run("INFO keyspace").text().contains("db2"));
    for options in [&options[..], &[]] {
        let directory = tempfile::tempdir().unwrap();
        let is_announced = archive.restore_into(directory.path(), options).stdout.contains("Partial restore: only");
        let has = |name| directory.path().join(name).exists();
        assert_eq!([is_announced, has("PARTIAL-RESTORE.txt"), !has("archive.id")], [!options.is_empty(); 3]);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn held_ttls_keep_what_was_alive_and_nothing_else() {
    let lines = ["DEBUG SET-ACTIVE-EXPIRE 0", "HSET hash dead 1 brief 1 lasting 1", "SET dead 1 PX 1"];
    let (archive, server) = archived(&[], &[&lines[..], &["HPEXPIRE hash 1 FIELDS 1 dead"]].concat());
    let pass_ms = |count| (0..count).for_each(|_| drop(instant()));
    pass_ms(3);
    run_all(&server, &["MULTI", "SET brief 1 PX 2000", "HPEXPIRE hash 2000 FIELDS 1 brief", "EXEC"]);
    let (offset, deadline) = (server.info("master_repl_offset"), server.run("PEXPIRETIME brief").integer());
    wait::until("the key to expire", || server.run("EXISTS brief").integer() == 0);
    flush(&server);
    says(
        archive.restore_into(tempfile::tempdir().unwrap().path(), &["--to-offset", &offset]),
        0,
        "2 of them have expired",
    );
    for options in [&["--hold-ttls", "--extend-ttls", "1000"][..], &["--drop-ttls"]] {
        let options = [options, &["--to-offset", &offset]].concat();
        let live = Server::start(&[]);
        says(into(&archive, &live, &options), 0, "Wrote 2 keys");
        for restored in [archive.restore(&options), vec![live]] {
            assert_eq!((&*keys(&restored), restored[0].run("HLEN hash").integer()), ("brief hash", 2));
            let field = restored[0].run("HPEXPIRETIME hash FIELDS 1 brief").items()[0].integer();
            for time in [restored[0].run("PEXPIRETIME brief").integer(), field] {
                assert!(if options[0] == "--drop-ttls" { time == -1 } else { time > deadline + 1_000_000 }, "{time}");
            }
        }
    }
    server.run("SET brief new");
    says(into(&archive, &server, &["--to-offset", &offset, "--replace"]), 0, "Skipped 2 keys that have expired");
    assert_eq!(server.run("GET brief").text(), "new");
}

#[test]
fn a_running_server_gets_keys_back_and_keeps_newer_ones() {
    let (archive, server) = archived(&[], &["MSET user:1 old user:2 old other old"]);
    dataset::fill(&server);
    let (time, digest) = (instant(), dataset::digest(&server));
    run_all(&server, &["FLUSHALL", "SET user:2 new"]);
    flush(&server);
    says(into(&archive, &server, &["--to-time", &time, "--match", "user:?", "--dry-run"]), 0, "Would write 1 key into");
    assert_eq!(server.run("DBSIZE").integer(), 1);
    says(into(&archive, &server, &["--to-time", &time, "--match", "user:?"]), 0, "Skipped 1 key that exists");
    assert_eq!(["GET user:1", "GET user:2"].map(|line| server.run(line).text()), ["old", "new"]);
    assert_eq!(server.run("DBSIZE").integer(), 2);
    says(into(&archive, &server, &["--to-time", &time, "--replace"]), 0, "Wrote");
    assert_eq!(dataset::digest(&server), digest);
}

#[test]
fn a_pattern_that_matches_nothing_fails_the_restore() {
    let (archive, server) = archived(&[], &["SET user:1 old"]);
    says(into(&archive, &server, &["--match", "usr:*"]), 1, "no key matches");
    let directory = tempfile::tempdir().unwrap();
    says(archive.restore_into(directory.path(), &["--match", "usr:*"]), 1, "no key matches");
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn an_archive_is_named_by_its_directory() {
    let (archive, _server) = archived(&[], &["SET k v"]);
    says(archive.run(&["archive", "list", archive.url.strip_prefix("file://").unwrap()]), 0, "restorable");
    says(archive.run(&["archive", "list", "absent"]), 1, "absent: No such file");
}

#[test]
fn rdb_files_are_written_into_a_running_server() {
    let (source, target) = (Server::start(&["--databases", "20"]), Server::start(&["--databases", "20"]));
    dataset::fill(&source);
    run_all(&source, &["SELECT 19", "SET far 1", "SAVE"]);
    let (directory, address) = (tempfile::tempdir().unwrap(), target.address().to_string());
    let restore = |path: &std::path::Path, options: &[&str]| {
        Archive::in_directory().run(&[&["restore", path.to_str().unwrap(), "--into", &address], options].concat())
    };
    let (file, bytes) =
        (directory.path().join("redis-node-h-1-a.rdb"), fs::read(source.folder().join("dump.rdb")).unwrap());
    fs::write(&file, &bytes[..bytes.len() - 20]).unwrap();
    says(restore(&file, &[]), 1, "a.rdb: ");
    assert_eq!(target.run("DBSIZE").integer(), 0);
    fs::write(&file, &bytes).unwrap();
    says(restore(&file, &["--to-offset", "1"]), 1, "need an archive");
    says(restore(&file, &["--db", "19"]), 0, "Wrote 1 key");
    // A cluster's backup, with the file of a former primary and without that of one shard.
    fs::write(directory.path().join("redis-node-h-3-c.rdb"), "stale").unwrap();
    let node = |name, port, primary, slots| {
        format!(r#"{{"name": "{name}", "host": "h", "port": {port}, "replicate": {primary}, "slots_count": {slots}}}"#)
    };
    let nodes = [node("a", 1, "null", 16_000), node("b", 2, "null", 384), node("c", 3, r#""a""#, 0)];
    fs::write(directory.path().join("nodes.json"), format!("[{}]", nodes.join(","))).unwrap();
    says(restore(directory.path(), &[]), 1, "no RDB file for 384 slots");
    says(restore(directory.path(), &["--partial"]), 0, "Skipped 1 key");
    assert_eq!(dataset::digest(&target), dataset::digest(&source));
}

#[test]
fn a_restore_stops_before_the_target_evicts_keys() {
    let (archive, _server) = archived(&[], &["EVAL \"for i = 1, 2000 do redis.call('SETRANGE', i, 4000, 'x') end\" 0"]);
    let target = Server::start(&["--maxmemory", "3mb", "--maxmemory-policy", "allkeys-lru"]);
    says(into(&archive, &target, &[]), 1, "would have to evict");
    assert_eq!(target.info("evicted_keys"), "0");
}

#[test]
fn refusals_of_the_target_and_bad_options_fail_the_restore() {
    let (archive, _server) = archived(&[], &["MSET a 1 b 1", "SELECT 2", "SET a2 1"]);
    let target = [Server::start(&["--databases", "1"])];
    run_all(&target[0], &["ACL SETUSER limited on >secret +restore +select ~a*"]);
    says(into(&archive, &target[0], &["--user", "limited", "-a", "wrong"]), 1, "WRONGPASS");
    says(into(&archive, &target[0], &["--user", "limited", "-a", "secret"]), 1, "refused 2 keys");
    assert_eq!(keys(&target), "a");
    for (options, cause) in [
        ("--replace", "need --into"),
        ("--db 16", "no database 16"),
        ("--db", "needs a value"),
        ("--shard 2", "no shard 2"),
        ("--address 1=127.0.0.1:1", "only for the archive of a cluster"),
        ("--drop-ttls --hold-ttls", "cannot be used with"),
        ("--to-time 9999999999 --partial", "does not cover"),
    ] {
        says(archive.restore_into(tempfile::tempdir().unwrap().path(), &Vec::from_iter(options.split(' '))), 1, cause);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_site_flush_is_undone_at_every_site() {
    let Some(mut sites) = Sites::start(2, &[]) else { return };
    let archive = Archive::in_directory();
    sites.servers[0].add_arguments(&["--archive-url", &archive.url]);
    sites.servers[0].kill_and_restart();
    flush(&sites.servers[0]);
    run_all(&sites.servers[1], &["RPUSH list a b", "INCRBY counter 5", "HSET hash f v", "SET timed 1 EX 1000"]);
    sites.sync();
    let (time, digest) = (instant(), dataset::digest(&sites.servers[0]));
    run_all(&sites.servers[1], &["SITE FLUSH"]);
    sites.sync();
    flush(&sites.servers[0]);
    says(into(&archive, &sites.servers[0], &["--to-time", &time, "--hold-ttls"]), 0, "Wrote 4 keys");
    sites.sync();
    assert_eq!(dataset::digest(&sites.servers[1]), digest);
    assert_eq!(keys(&archive.restore(&["--to-time", &time, "--match", "l*"])), "list");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_running_cluster_gets_keys_back_while_a_slot_moves() {
    let (archive, cluster, time) = archived_cluster();
    cluster.nodes.iter().for_each(|node| run_all(node, &["FLUSHALL"]));
    let [first, source, target] = &cluster.nodes[..] else { unreachable!() };
    run_all(target, &[&format!("CLUSTER SETSLOT {} IMPORTING {}", slot(b"c"), id(source))]);
    run_all(source, &[&format!("CLUSTER SETSLOT {} MIGRATING {}", slot(b"c"), id(target))]);
    says(into(&archive, first, &["--to-time", &time]), 0, "Wrote 3 keys");
    assert_eq!([first, source, target].map(|node| node.run("DBSIZE").integer()), [1, 0, 2]);
    let time = instant();
    cluster.nodes.iter().for_each(flush);
    let restored = archive.restore(&["--to-time", &time, "--shard", &source.run("CLUSTER MYSHARDID").text()]);
    assert_eq!(keys(&restored), "c", "one shard includes the keys that were on their way out");
    let options = ["--to-time", &time, "--shard", &target.run("CLUSTER MYSHARDID").text()];
    says(archive.restore_into(tempfile::tempdir().unwrap().path(), &options), 0, "leaves out 1 key of slot");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn shards_that_are_restored_separately_form_a_cluster_at_new_addresses() {
    let (archive, _old, time) = archived_cluster();
    let mut nodes = Vec::from_fn(3, |_| Server::prepare(&Program::ours(), NODE));
    let addresses =
        Vec::from_iter(nodes.iter().zip(1..).map(|(node, at)| format!("--address={at}={}", node.address())));
    for (node, number) in nodes.iter_mut().zip(["1", "2", "3"]) {
        let options = ["--to-time", &time, "--shard", number, &addresses[0], &addresses[1], &addresses[2]];
        says(archive.restore_into(node.folder(), &options), 0, "1 key,");
        node.boot();
    }
    let cluster = Cluster { nodes };
    cluster.settle();
    assert!(cluster.nodes.iter().all(|node| cluster.nodes[0].run("CLUSTER NODES").text().contains(&id(node))));
    assert_eq!(keys(&cluster.nodes), "a b c");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_lost_shard_does_not_block_the_others() {
    let (archive, mut cluster, _) = archived_cluster();
    let [first, lost] = [0, 2].map(|at| cluster.nodes[at].run("CLUSTER MYSHARDID").text());
    let history = archive.directory.path().join(&lost).join(cluster.nodes[2].info("master_replid"));
    cluster.nodes[2].kill();
    // Without its last, empty logs it does not count as idle.
    let is_empty = |log: &PathBuf| {
        let name = log.file_name().unwrap().to_str().unwrap();
        name.split('-').nth(1) == name.split('-').nth(2)
    };
    logs(history).into_iter().rev().take_while(is_empty).for_each(|log| fs::remove_file(log).unwrap());
    run_all(&cluster.nodes[0], &["SET {b}2 1"]);
    let time = instant();
    cluster.nodes[..2].iter().for_each(flush);
    let attempt = |options: &[&str]| archive.restore_into(tempfile::tempdir().unwrap().path(), options);
    says(attempt(&["--to-time", &time]), 1, "--partial");
    says(attempt(&["--to-time", &time, "--shard", &lost]), 1, "does not cover");
    says(attempt(&["--to-time", &time, "--partial"]), 0, "has only the writes before");
    assert_eq!(keys(&archive.restore(&["--partial"])), "a b c {b}2");
    assert_eq!(keys(&archive.restore(&["--shard", &lost[..12]])), "a");
    fs::remove_dir_all(archive.directory.path().join(&lost)).unwrap();
    says(attempt(&["--partial"]), 0, "Partial restore: 5461 slots");
    assert_eq!(keys(&archive.restore(&["--shard", &first])), "b {b}2");
}

fn logs(history: PathBuf) -> Vec<PathBuf> {
    let entries = fs::read_dir(history).unwrap().map(Result::unwrap);
    let mut logs =
        Vec::from_iter(entries.filter(|it| it.file_name().to_str().unwrap().starts_with("log-")).map(|it| it.path()));
    logs.sort();
    logs
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_idle_shard_does_not_pass_for_complete() {
    let (archive, mut cluster, _) = archived_cluster();
    instant();
    flush(&cluster.nodes[2]);
    cluster.nodes[2].kill();
    instant();
    let time = instant();
    cluster.nodes[..2].iter().for_each(flush);
    let directory = tempfile::tempdir().unwrap();
    says(archive.restore_into(directory.path(), &["--to-time", &time]), 1, "--partial");
    says(archive.restore_into(directory.path(), &[]), 0, "has only the writes before");
    assert!(directory.path().join("shard-1/PARTIAL-RESTORE.txt").exists());
}

#[test]
fn a_time_after_the_end_is_restored_only_after_a_shutdown() {
    let (archive, mut server) = archived(&[], &["SET key 1"]);
    let history = archive.directory.path().join("main").join(server.info("master_replid"));
    instant();
    flush(&server);
    server.shut_down("NOSAVE");
    instant();
    let time = instant();
    let attempt = || archive.restore_into(tempfile::tempdir().unwrap().path(), &["--to-time", &time]);
    says(attempt(), 0, "was shut down at");
    let last = logs(history.clone()).pop().unwrap();
    let offset: u64 = last.file_name().unwrap().to_str().unwrap().split('-').nth(2).unwrap().parse().unwrap();
    fs::write(history.join(format!("log-{offset:020}-{:020}-{}", offset + 9, time.replace('.', ""))), "damaged")
        .unwrap();
    says(attempt(), 1, "does not cover");
}

/// The endpoint speaks TLS but not HTTP, so only the handshake counts.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_private_authority_needs_no_system_certificates() {
    let ((_server, port), mut archive) = (tls::server(&[]), Archive::in_directory());
    archive.environment = vec![
        ("AWS_ACCESS_KEY_ID", "not-a-real-key".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", "not-a-real-secret".to_owned()),
        ("AWS_ENDPOINT_URL_S3", format!("https://127.0.0.1:{port}")),
        ("AWS_CA_BUNDLE", String::new()),
        ("NO_PROXY", "127.0.0.1".to_owned()),
        ("SSL_CERT_FILE", "/dev/null".to_owned()),
        ("SSL_CERT_DIR", archive.directory.path().display().to_string()),
    ];
    says(archive.run(&["archive", "list", "s3://bucket"]), 1, "UnknownIssuer; install the system's CA certificates");
    archive.environment.push(("AWS_CA_BUNDLE", tls::text("authority.crt")));
    let error = archive.run(&["archive", "list", "s3://bucket"]).stderr;
    assert!(error.contains("cannot read") && !error.contains("UnknownIssuer"), "{error}");
}

#[test]
fn indexes_and_functions_are_created_or_named() {
    let library = "FUNCTION LOAD \"#!lua name=shop\\nredis.register_function('one', function() return 1 end)\"";
    let (archive, _source) = archived(&[], &["FT.CREATE i SCHEMA n TAG", "FT.ALIASADD a i", "HSET d n 1", library]);
    let server = Server::start(&[]);
    says(into(&archive, &server, &["--match", "d"]), 0, "Left out the index 'i'");
    says(into(&archive, &server, &[]), 0, "Created the function library 'shop'");
    assert_eq!(server.run("FT.SEARCH a * LIMIT 0 0").items()[0].integer(), 1);
    assert_eq!(server.run("FCALL one 0").integer(), 1);
    assert_eq!(into(&archive, &server, &[]).stderr, "");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn every_primary_of_a_cluster_gets_the_function_libraries() {
    let library = |name, result| {
        format!("FUNCTION LOAD \"#!lua name={name}\\nredis.register_function('f', function() return {result} end)\"")
    };
    let (archive, _source) = archived(&[], &["SET a 1", &library("shop", 1)]);
    let cluster = e2e::Builder::ours().cluster(3, 0);
    let [first, second, third] = &cluster.nodes[..] else { unreachable!() };
    let results = || [first, second, third].map(|node| node.run("FCALL f 0").integer());

    says(into(&archive, first, &["--dry-run"]), 0, "Would create the function library 'shop'");
    for node in &cluster.nodes {
        run_all(node, &["ACL SETUSER limited on >secret ~* +@all -cluster"]);
    }
    says(into(&archive, first, &["--user", "limited", "-a", "secret"]), 1, "NOPERM");
    assert!(cluster.nodes.iter().all(|node| node.run("FUNCTION LIST").items().is_empty()));

    // One primary has its own version, and another refuses because a different library has the function.
    run_all(first, &[&library("shop", 2)]);
    run_all(second, &[&library("other", 3)]);
    says(into(&archive, first, &[]), 1, &format!("Cannot create the function library 'shop' on {}", second.address()));
    assert_eq!(results(), [2, 3, 1]);

    run_all(second, &["FUNCTION DELETE other"]);
    says(into(&archive, first, &[]), 0, &format!("Created the function library 'shop' on {}", second.address()));
    assert_eq!(results(), [2, 1, 1]);
}

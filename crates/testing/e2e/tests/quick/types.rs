//! What every data type with a descriptor must pass. The commands come from its `Sample`, so a new type needs no line here.

use std::io::{BufRead, Read};

use command::family;
use e2e::{Connection, Output, Program, Reply, Server, dataset, wait, words};
use value::ValueType;
use value::extension::SitePolicy;

use crate::support::archive::{Archive, flush};
use crate::support::sites::Sites;
use crate::support::slot_migration as migration;

const OPTIONS: &[&str] = &["--repl-diskless-sync-delay", "0", "--threads", "2"];

/// All types; none if the server under test is not Rubellite.
fn types() -> Option<&'static [&'static ValueType]> {
    e2e::rubellite_only!("type descriptors");
    families::install();
    Some(value::extension::types())
}

fn start(arguments: &[&str]) -> Server {
    Server::start(&[OPTIONS, arguments].concat())
}

/// All keys are in one hash slot.
fn key(of: &ValueType) -> String {
    format!("{{t}}{}", of.name)
}

fn commands(lines: &[&str], key: &str) -> Vec<Vec<Vec<u8>>> {
    lines.iter().map(|line| words::split(&line.replace("KEY", key)).expect("balanced quotes")).collect()
}

#[track_caller]
fn succeed(client: &mut Connection, commands: &[Vec<Vec<u8>>]) -> Vec<Reply> {
    let replies = client.pipeline(commands).expect("replies");
    for (words, reply) in commands.iter().zip(&replies) {
        assert!(!reply.is_error(), "{}: {reply}", words::join(words));
    }
    replies
}

/// Runs a part of every type's sample.
#[track_caller]
fn run(client: &mut Connection, part: fn(&ValueType) -> &'static [&'static str]) -> Vec<Reply> {
    succeed(client, &Vec::from_iter(types().unwrap().iter().flat_map(|of| commands(part(of), &key(of)))))
}

fn create(server: &Server) {
    run(&mut server.connect(), |of| of.sample.create);
}

fn change(server: &Server) {
    run(&mut server.connect(), |of| of.sample.change);
}

fn read(server: &Server) -> Vec<Reply> {
    run(&mut server.connect(), |of| of.sample.read)
}

/// The replies to all reads, and the digest, which covers what they do not show.
fn state(server: &Server) -> (Vec<Reply>, String) {
    (read(server), dataset::digest(server))
}

/// The state after the values were created and then changed so many times, on a server that does nothing else.
fn state_after(changes: usize) -> (Vec<Reply>, String) {
    let server = start(&[]);
    create(&server);
    (0..changes).for_each(|_| change(&server));
    state(&server)
}

fn keys(server: &Server) -> Vec<String> {
    server.run("KEYS *").items().iter().map(Reply::text).collect()
}

fn number(server: &Server, field: &str) -> u64 {
    server.info(field).parse().expect("a number")
}

fn assert_valid(server: &Server, tool: &str, file: &str) {
    let mut command = Program::ours().tool(tool);
    command.arg(server.file(file));
    let output = Output::of(command);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn samples_and_descriptors_agree() {
    let Some(types) = types() else { return };
    let server = start(&["--notify-keyspace-events", "KA"]);
    let mut client = server.connect();
    for of in types {
        let (key, mut listener) = (key(of), server.connect());
        succeed(&mut client, &commands(of.sample.create, &key));
        assert_eq!(client.run(&format!("TYPE {key}")).text(), of.name);
        assert_eq!(client.run(&format!("OBJECT ENCODING {key}")).text(), of.encoding);
        assert_eq!(client.run(&format!("SCAN 0 COUNT 9999 MATCH {key} TYPE {}", of.name)).items()[1].items().len(), 1);
        assert!(client.run(&format!("LLEN {key}")).to_string().contains("WRONGTYPE"), "{key}");

        let before = succeed(&mut client, &commands(of.sample.read, &key));
        client.expect(&format!("WATCH {key}"), "OK");
        listener.run(&format!("SUBSCRIBE __keyspace@0__:{key}"));
        succeed(&mut server.connect(), &commands(of.sample.change, &key));
        assert_ne!(succeed(&mut client, &commands(of.sample.read, &key)), before, "{key}");
        client.expect("MULTI", "OK");
        client.expect("EXEC", "(nil array)");
        if family::all().flat_map(|family| family.types).any(|other| other.name == of.name) {
            assert_eq!(listener.receive().unwrap().items()[0].text(), "message");
        }
    }
    let report = server.cli(&["--bigkeys"]).stdout;
    for (of, size) in types.iter().filter_map(|of| Some((of, of.size?))) {
        let is_its = |line: &&str| line.starts_with("Biggest") && line.contains(&format!(" {} found", of.name));
        assert!(report.lines().find(is_its).is_some_and(|line| line.ends_with(size.unit)), "{}: {report}", of.name);
    }
}

#[test]
fn save_and_load() {
    let Some(_) = types() else { return };
    let mut server = start(&[]);
    create(&server);
    server.connect().expect("CONFIG SET rdb-key-save-delay 5000", "OK");
    server.connect().expect("BGSAVE", "Background saving started");
    change(&server);
    server.wait_for_info("rdb_bgsave_in_progress", "0");
    assert_valid(&server, "check-rdb", "dump.rdb");
    server.kill_and_restart();
    assert_eq!(state(&server), state_after(0));
    change(&server);
    assert_eq!(state(&server), state_after(1));
}

#[test]
fn aof_replay_and_rewrite() {
    let Some(_) = types() else { return };
    let mut server = start(&["--appendonly", "yes", "--appendfsync", "always"]);
    create(&server);
    for (changes, preamble) in [(1, None), (2, Some("yes")), (3, Some("no"))] {
        if let Some(preamble) = preamble {
            server.connect().expect(&format!("CONFIG SET aof-use-rdb-preamble {preamble}"), "OK");
            assert!(!server.run("BGREWRITEAOF").is_error());
            ["aof_rewrite_scheduled", "aof_rewrite_in_progress"].iter().for_each(|it| server.wait_for_info(it, "0"));
        }
        change(&server);
        assert_valid(&server, "check-aof", "appendonlydir/appendonly.aof.manifest");
        server.kill_and_restart();
        assert_eq!(state(&server), state_after(changes), "{preamble:?}");
    }
}

#[test]
fn dump_and_copy() {
    let Some(types) = types() else { return };
    let (source, target) = (start(&[]), start(&[]));
    create(&source);
    let (original, mut restorer) = (read(&source), target.connect());
    for key in keys(&source) {
        source.connect().expect(&format!("COPY {key} {key} DB 1"), "(integer) 1");
        let dump = source.run(&format!("DUMP {key}"));
        let payload = dump.bytes().expect("a payload");
        assert_eq!(restorer.call(&[b"RESTORE", key.as_bytes(), b"0", payload]).unwrap().to_string(), "OK", "{key}");
    }
    assert_eq!(read(&target), original);
    change(&source);
    let mut copies = source.connect();
    copies.expect("SELECT 1", "OK");
    assert_eq!(run(&mut copies, |of| of.sample.read), original, "a copy shares no change");

    // A payload that is cut off anywhere is refused, also without a checksum to notice it.
    restorer.expect("DEBUG SET-SKIP-CHECKSUM-VALIDATION 1", "OK");
    for of in types {
        let dump = source.run(&format!("DUMP {}", key(of)));
        let (body, footer) = dump.bytes().unwrap().split_last_chunk::<10>().unwrap();
        for len in (1..body.len()).step_by(1 + body.len() / 100) {
            let reply = restorer.call(&[b"RESTORE", &b"cut"[..], b"0", &[&body[..len], footer].concat()]).unwrap();
            assert!(reply.is_error(), "{} bytes of {}", len, of.singular);
        }
    }
}

#[test]
fn replication() {
    let Some(_) = types() else { return };
    let primary = start(&[]);
    let follow = || {
        let replica = start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
        replica.wait_for_info("master_link_status", "up");
        replica
    };
    let early = follow();
    create(&primary);
    let late = follow();
    change(&primary);
    for replica in [early, late] {
        dataset::wait_until_equal(&primary, &replica);
        assert_eq!(state(&replica), state_after(1));
    }
}

#[test]
fn a_replica_without_the_type_gets_no_full_sync() {
    let Some(types) = types() else { return };
    let server = start(&[]);
    for of in types {
        server.run("FLUSHALL");
        succeed(&mut server.connect(), &commands(of.sample.create, &key(of)));
        let mut replica = server.connect();
        replica.expect("REPLCONF listening-port 1 capa eof capa psync2", "OK");
        for other in types.iter().filter(|other| other.capability != of.capability) {
            replica.expect(&format!("REPLCONF capa {}", other.capability), "OK");
        }
        assert_eq!(psync(&mut replica, "?", "-1"), None, "{}", of.name);
        server.wait_for_log(&format!("does not announce support for {}", of.plural));
    }
}

const VALKEY: &str = "version 9.1.0";
const REDIS_8: &str = "capa rdb-channel-repl";

fn module_types() -> impl Iterator<Item = &'static ValueType> {
    family::all().flat_map(|family| family.types).copied()
}

/// The end of the stream, as arguments of `PSYNC`.
fn position(server: &Server) -> [String; 2] {
    [server.info("master_replid"), (number(server, "master_repl_offset") + 1).to_string()]
}

/// Asks for the stream as another program would. `None` if it is refused a full sync.
fn resume(server: &Server, program: &str, [id, offset]: &[String; 2]) -> Option<(Connection, String)> {
    let mut replica = server.connect();
    replica.expect(&format!("REPLCONF listening-port 1 capa eof {program}"), "OK");
    psync(&mut replica, id, offset).map(|reply| (replica, reply))
}

/// The reply to `PSYNC`, or `None` if the primary closes the connection. Keepalive newlines can precede either.
fn psync(replica: &mut Connection, id: &str, offset: &str) -> Option<String> {
    replica.send(&["PSYNC", id, offset]).unwrap();
    while *replica.reader().fill_buf().unwrap().first()? == b'\n' {
        replica.reader().consume(1);
    }
    Some(replica.receive().unwrap().text())
}

/// A primary with a backlog, and its replica.
fn pair(arguments: &[&str]) -> [Server; 2] {
    let primary = start(arguments);
    let replica = start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    replica.wait_for_info("master_link_status", "up");
    [primary, replica]
}

/// Checks that the stream ends inside a command after `SET before`, and that it has nothing of `SET after`.
#[track_caller]
fn assert_cut_off(mut replica: Connection) {
    let mut bytes = Vec::new();
    replica.reader().read_to_end(&mut bytes).expect("the primary closes the connection");
    let text = String::from_utf8_lossy(&bytes);
    assert!(text.contains("before") && !text.contains("after") && !text.ends_with("\r\n"), "{text:?}");
}

#[test]
fn the_stream_of_a_replica_without_the_module_ends_before_the_write() {
    let Some(_) = types() else { return };
    let ([primary, relay], donor) = (pair(&[]), start(&[]));
    create(&donor);
    for (number, of) in module_types().enumerate() {
        let (key, program) = (key(of), [VALKEY, REDIS_8][number % 2]);
        let payload = donor.run(&format!("DUMP {key}")).bytes().unwrap().to_vec();
        let restore = vec![vec![b"RESTORE".to_vec(), key.clone().into_bytes(), b"0".to_vec(), payload]];
        for (round, writes) in [commands(of.sample.create, &key), restore].into_iter().enumerate() {
            let starts = [&primary, &relay].map(|server| (server, position(server)));
            let replicas = starts.each_ref().map(|(server, start)| resume(server, program, start).unwrap().0);
            let around = |line| commands(&[line], "");
            succeed(&mut primary.connect(), &[around("SET before 1"), writes, around("SET after 1")].concat());
            replicas.into_iter().for_each(assert_cut_off);
            dataset::wait_until_equal(&primary, &relay);
            for (server, start) in &starts {
                let line = format!("Disconnecting replica 127.0.0.1:1: it does not announce support for {}", of.plural);
                server.wait_for_log_count(&line, round + 1);
                assert!(resume(server, program, start).is_none(), "{}", of.name);
            }
            primary.run("FLUSHALL");
            dataset::wait_until_equal(&primary, &relay);
            assert!(resume(&primary, program, &starts[0].1).unwrap().1.starts_with("FULLRESYNC"), "{}", of.name);
        }
    }
}

#[test]
fn a_renamed_write_is_withheld_from_the_backlog() {
    let Some(_) = types() else { return };
    let of = module_types().next().unwrap();
    let mut write = commands(of.sample.create, "k").remove(0);
    let name = String::from_utf8(std::mem::replace(&mut write[0], b"put".to_vec())).unwrap();
    let [primary, _replica] = pair(&["--rename-command", &name, "put", "--rename-command", "restore", "revive"]);
    let mut client = primary.connect();
    for _ in 0..2 {
        let start = position(&primary);
        client.expect("SET before 1", "OK");
        succeed(&mut client, &[write]);
        client.expect("SET after 1", "OK");
        assert_cut_off(resume(&primary, VALKEY, &start).unwrap().0);
        let payload = client.run("DUMP k").bytes().unwrap().to_vec();
        write = vec![b"revive".to_vec(), b"copy".to_vec(), b"0".to_vec(), payload];
    }
}

#[test]
fn only_a_replica_with_the_modules_is_synced_or_promoted() {
    let Some(_) = types() else { return };
    let [primary, _replica] = pair(&[]);
    let (mut client, start) = (primary.connect(), position(&primary));
    create(&primary);
    let no_history = ["?", "-1"].map(str::to_owned);
    assert!(resume(&primary, REDIS_8, &no_history).is_none());
    primary.wait_for_info("connected_slaves", "1");
    let connected = resume(&primary, REDIS_8, &position(&primary));
    let refusal = client.run("FAILOVER TO 127.0.0.1 1 FORCE TIMEOUT 1").to_string();
    assert!(refusal.contains("target replica 127.0.0.1:1 does not announce support for"), "{refusal}");
    drop(connected);

    assert!(client.run("CONFIG SET redis-replica-modules other").is_error());
    let modules = Vec::from_iter(family::all().map(|family| family.module)).join(" ");
    client.expect(&format!("CONFIG SET redis-replica-modules '{modules}'"), "OK");
    assert!(resume(&primary, VALKEY, &no_history).is_none());
    assert!(resume(&primary, REDIS_8, &no_history).is_some());
    let (mut redis, _) = resume(&primary, REDIS_8, &start).unwrap();
    client.expect("SET after 1", "OK");
    while !redis.receive().expect("the stream continues").to_string().contains("after") {}
}

#[test]
fn script_rollback() {
    let Some(types) = types() else { return };
    let server = start(&["--lua-kill-after", "100"]);
    let roll_back = |part: fn(&ValueType) -> &'static [&'static str]| {
        let calls = types.iter().flat_map(|of| commands(part(of), &key(of)));
        let quote = |word: &Vec<u8>| format!("[=[{}]=]", String::from_utf8_lossy(word));
        let calls = calls.map(|words| format!("redis.call({}) ", Vec::from_iter(words.iter().map(quote)).join(", ")));
        let script = calls.collect::<String>() + "while true do end";
        let reply = server.connect().call(&["EVAL", &script, "1", "{t}"]).unwrap();
        assert!(reply.to_string().contains("lua-kill-after"), "{reply}");
    };
    roll_back(|of| of.sample.create);
    assert_eq!(keys(&server), [""; 0]);
    create(&server);
    roll_back(|of| of.sample.change);
    assert_eq!(state(&server), state_after(0));
    change(&server);
    assert_eq!(state(&server), state_after(1));
}

/// A long script has released its shards before it writes, and must find the keys that values link to all the same.
#[test]
fn long_scripts_and_transactions() {
    let Some(types) = types() else { return };
    let server = start(&[]);
    create(&server);
    let changes = Vec::from_iter(types.iter().flat_map(|of| commands(of.sample.change, &key(of))));
    let mut client = server.connect();
    for words in &changes {
        let script = "for i = 1, 1e6 do end local reply = redis.call(unpack(ARGV)) for i = 1, 1e6 do end return 1";
        let eval = ["EVAL", script, "1", "other"].map(|word| word.as_bytes().to_vec());
        succeed(&mut client, &[[&eval[..], words].concat()]);
    }
    assert_eq!(state(&server), state_after(1));
    succeed(&mut client, &[commands(&["MULTI"], ""), changes, commands(&["EXEC"], "")].concat());
    assert_eq!(state(&server), state_after(2));
}

/// Creates values with about so many bytes, and returns their number.
fn create_many(server: &Server, of: &ValueType, bytes: u64) -> usize {
    let (mut client, before, mut count) = (server.connect(), number(server, "mem_keyspace"), 0);
    while number(server, "mem_keyspace") < before + bytes {
        let batch = count..count + 1 + (count / 4).min(200);
        count = batch.end;
        succeed(
            &mut client,
            &Vec::from_iter(batch.flat_map(|n| commands(of.sample.create, &format!("{n}{}", of.name)))),
        );
    }
    count
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn memory_accounting() {
    let Some(types) = types() else { return };
    for of in types {
        let server = Server::start(&["--threads", "1"]);
        create_many(&server, of, 4 << 20);
        let data = number(&server, "mem_keyspace");
        wait::until(&format!("{data} bytes are about what {} have allocated", of.plural), || {
            number(&server, "allocator_allocated") > data * 9 / 10
                && number(&server, "mem_not_counted_for_evict") < data / 10 + number(&server, "used_memory_vm_eval")
        });
        let usage = server.run(&format!("MEMORY USAGE 0{}", of.name)).integer() as u64;
        assert!(usage * number_of_keys(&server) > data / 2, "{usage} bytes for {}", of.singular);
        server.run("FLUSHALL");
        assert_eq!(server.info("mem_keyspace"), "0", "{}", of.name);
    }
}

fn number_of_keys(server: &Server) -> u64 {
    server.run("DBSIZE").integer() as u64
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn defragmentation() {
    let Some(types) = types() else { return };
    let server =
        start(&["--activedefrag", "no", "--active-defrag-ignore-bytes", "1", "--active-defrag-threshold-lower", "0"]);
    let mut client = server.connect();
    client.expect("CONFIG SET active-defrag-cycle-min 75 active-defrag-cycle-max 75", "OK");
    let counts = Vec::from_iter(types.iter().map(|of| create_many(&server, of, 500_000)));
    for (of, count) in types.iter().zip(&counts) {
        let deletions =
            (0..*count).filter(|n| n % 5 != 0).flat_map(|n| commands(&["DEL KEY"], &format!("{n}{}", of.name)));
        succeed(&mut client, &Vec::from_iter(deletions));
    }
    let (digest, memory) = (dataset::digest(&server), server.info("mem_keyspace"));
    let visited = || number(&server, "active_defrag_key_hits") + number(&server, "active_defrag_key_misses");
    client.expect("CONFIG SET activedefrag yes", "OK");
    wait::until("a whole pass", || visited() >= number_of_keys(&server));
    assert!(number(&server, "active_defrag_key_hits") > 0);
    assert_eq!((dataset::digest(&server), server.info("mem_keyspace")), (digest, memory));
    for (of, count) in types.iter().zip(&counts) {
        let changes = (0..*count).step_by(5).flat_map(|n| commands(of.sample.change, &format!("{n}{}", of.name)));
        succeed(&mut client, &Vec::from_iter(changes));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn both_slot_migrations_and_the_proxy() {
    let Some(_) = types() else { return };
    let [one, other] = [(); 2].map(|()| migration::node(&Program::ours(), &[]));
    migration::join(&one, &other);
    let proxy = Server::proxy(&[one.address()], &[]);
    wait::until("the proxy has the topology", || !proxy.run("EXISTS {t}").is_error());
    create(&proxy);

    migration::begin(&one, &other);
    assert_eq!((migration::outcome(&one), migration::outcome(&other)), (Ok(()), Ok(())));
    change(&proxy);
    assert_eq!(state(&other), state_after(1));

    migration::migrate(&other, &one, one.run("CLUSTER KEYSLOT {t}").integer() as u16, || {});
    change(&proxy);
    assert_eq!((read(&proxy), dataset::digest(&one)), state_after(2));

    for line in ["JSON.SET a $ 1", "JSON.SET b $ 2", "TS.CREATE c", "TS.CREATE d"] {
        proxy.connect().expect(line, "OK");
    }
    let documents = Vec::from_iter(proxy.run("JSON.MGET a b a $").items().iter().map(|it| it.text()));
    assert_eq!(documents, ["[1]", "[2]", "[1]"]);
    let times = Vec::from_iter(proxy.run("TS.MADD d 5 1 c 6 1 d 7 1").items().iter().map(|it| it.integer()));
    assert_eq!(times, [5, 6, 7]);
}

#[test]
fn a_migration_target_declares_its_types_only_if_asked() {
    let Some(types) = types() else { return };
    let node = migration::node(&Program::ours(), &[]);
    assert_eq!(node.run("CLUSTER SYNCSLOTS CAPA rubellite").text(), "rubellite");
    let answer = node.run("CLUSTER SYNCSLOTS CAPA rubellite data-types").text();
    assert!(types.iter().all(|of| answer.split(' ').any(|word| word == of.capability)), "{answer}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_value_above_the_request_limits_migrates() {
    let Some(_) = types() else { return };
    let limits = ["--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "1mb", "--rdbcompression", "no"];
    let [one, other] = [(); 2].map(|()| migration::node(&Program::ours(), &limits));
    migration::join(&one, &other);
    let mut client = one.connect();
    client.expect("JSON.SET k $ []", "OK");
    for _ in 0..6 {
        assert!(!client.call(&["JSON.ARRAPPEND", "k", "$", &format!("{:?}", "x".repeat(600_000))]).unwrap().is_error());
    }
    let digest = dataset::digest(&one);
    migration::begin(&one, &other);
    assert_eq!((migration::outcome(&one), migration::outcome(&other)), (Ok(()), Ok(())));
    assert_eq!(dataset::digest(&other), digest);
}

#[test]
fn a_variance_rule_keeps_its_precision_across_a_load() {
    let Some(_) = types() else { return };
    let server = start(&[]);
    let mut client = server.connect();
    let lines = ["TS.CREATE s", "TS.CREATE d", "TS.ADD s 0 7", "TS.CREATERULE s d AGGREGATION var.s 10"];
    succeed(&mut client, &commands(&lines, ""));
    client.run("TS.MADD s 1 1000000001 s 2 1000000002");
    dataset::reload(&mut client, "RELOAD");
    client.run("TS.MADD s 3 1000000003 s 11 1");
    assert_eq!(client.run("TS.GET d").items()[1].text(), "1");
}

#[test]
fn restore_from_an_archive() {
    let Some(_) = types() else { return };
    let archive = Archive::in_directory();
    let server = archive.start(OPTIONS);
    flush(&server);
    create(&server);
    flush(&server);
    assert_eq!(state(&archive.restore(&[])[0]), state_after(0));

    let target = start(&[]);
    let output = archive.run(&["restore", &archive.url, "--into", &target.address().to_string()]);
    assert!(output.status.success(), "{output:?}");
    change(&target);
    assert_eq!(state(&target), state_after(1));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_site_merges_documents_and_refuses_the_others() {
    let Some(types) = types() else { return };
    // Without a settle time, a reloaded site counts as behind. The test reads what it has loaded before any refill.
    let arguments = ["--appendonly", "yes", "--site-settle-time", "0", "--site-serve-stale-data", "yes"];
    let Some(sites) = Sites::start(2, &arguments) else { return };
    let ([eu, us], plain) = (&sites.servers[..], start(&[])) else { unreachable!() };
    create(&plain);
    for of in types {
        let key = key(of);
        let at = |server: &Server, lines: &[&str]| succeed(&mut server.connect(), &commands(lines, &key));
        let dump = plain.run(&format!("DUMP {key}"));
        let restore =
            vec![b"RESTORE".to_vec(), key.clone().into_bytes(), b"0".to_vec(), dump.bytes().unwrap().to_vec()];
        if of.site == SitePolicy::Refuse {
            for words in commands(of.sample.create, &key).into_iter().chain([restore]) {
                let name = String::from_utf8_lossy(&words[0]).to_lowercase();
                let expected = format!("(error) ERR '{name}' is not supported on an active-active site");
                assert_eq!(eu.connect().call(&words).unwrap().to_string(), expected);
            }
            continue;
        }
        // Commands at the first site, and later at the second; what a single server needs for the same result.
        let (create, change) = (of.sample.create, of.sample.change);
        let expire = ["PEXPIREAT KEY 4000000000000"];
        let conflicts: [[&[&str]; 3]; 6] = [
            [&[change, create].concat(), &[change, create, change].concat(), change],
            [change, &["DEL KEY"], &["DEL KEY"]],
            [&["DEL KEY"], &[], &["DEL KEY"]],
            [change, &expire, &[change, &expire].concat()],
            [change, &["SET KEY text"], &["SET KEY text"]],
            [&["SET KEY text"], &[&["DEL KEY"], create].concat(), &[]],
        ];
        for (row, [first, second, result]) in conflicts.into_iter().enumerate() {
            at(eu, &["DEL KEY"]);
            if row % 2 == 0 {
                at(eu, create)
            } else {
                succeed(&mut eu.connect(), std::slice::from_ref(&restore))
            };
            sites.sync();
            sites.cut();
            at(eu, first);
            at(us, second);
            sites.heal();
            at(&plain, &[&["DEL KEY"], create, result].concat());
            let shown = ["DEBUG DIGEST-VALUE KEY", "PEXPIRETIME KEY"];
            assert_eq!(at(eu, &shown), at(&plain, &shown), "{first:?} and {second:?}");
            for server in [eu, us] {
                dataset::reload(&mut server.connect(), "LOADAOF");
                assert_eq!(at(server, &shown), at(&plain, &shown), "{first:?} and {second:?} in the AOF");
            }
        }
    }
    sites.sync();
    sites.settle();
}

#[test]
fn families_appear_as_modules() {
    let Some(_) = types() else { return };
    let lines = family::all().flat_map(|it| it.libraries).map(|file| format!("loadmodule /usr/lib/redis/{file}\n"));
    let server =
        Server::configured(&Program::ours(), "redis.conf", &format!("port PORT\n{}", lines.collect::<String>()));
    let texts = |line: &str| Vec::from_iter(server.run(line).items().iter().map(Reply::text));
    let listed = server.run("MODULE LIST");
    assert_eq!(server.run("HELLO 2").items().last(), Some(&listed));
    for (family, entry) in family::all().zip(listed.items()) {
        assert_eq!(entry.items()[1].text(), family.module);
        assert!(
            server
                .run("INFO modules")
                .text()
                .contains(&format!("module:name={},ver={}", family.module, family.version))
        );
        let names = texts(&format!("COMMAND LIST FILTERBY MODULE {}", family.module));
        assert_eq!(names.len(), family.rows().count());

        let categorized =
            Vec::from_iter(family.categories.iter().flat_map(|(_, name)| texts(&format!("ACL CAT {name}"))));
        for row in family.rows().filter(|row| row.has_keys()) {
            assert!(categorized.iter().any(|name| name == row.fullname), "{} has no category", row.fullname);
        }
        let rules = String::from_iter(family.categories.iter().map(|(_, name)| format!(" +@{name}")));
        let mut user = server.connect();
        user.expect(&format!("ACL SETUSER user reset on nopass ~*{rules}"), "OK");
        user.expect("AUTH user any", "OK");
        family.types.iter().for_each(|of| drop(succeed(&mut user, &commands(of.sample.create, &key(of)))));
        assert!(user.run("GET k").to_string().contains("NOPERM"));
    }
    assert_eq!(listed.items().len(), family::all().count());
}

#[test]
fn a_long_script_increments_a_series_beside_other_clients() {
    let Some(_) = types() else { return };
    let server = start(&[]);
    let (mut scripts, mut other) = (server.connect(), server.connect());
    std::thread::scope(|scope| {
        let worker = scope.spawn(move || {
            for keys in ["0", "1 hits"].repeat(3) {
                let reply = scripts
                    .run(&format!("EVAL \"for i = 1, 1e6 do end return redis.call('TS.INCRBY', 'hits', 1)\" {keys}"));
                assert!(!reply.is_error(), "{keys}: {reply}");
            }
        });
        while !worker.is_finished() {
            other.run("TS.INCRBY hits 1");
        }
    });
}

#[test]
fn a_label_query_adds_no_memory() {
    let Some(_) = types() else { return };
    let server = start(&["--enable-debug-command", "yes"]);
    let fill = "EVAL \"for n = 1, 500 do redis.call('TS.CREATE', 's' .. n, 'LABELS', 'kind', 'cpu', 'id', n) end\" 0";
    for line in [fill, "DEBUG RELOAD", "SWAPDB 0 1", "SWAPDB 0 1"] {
        assert!(!server.run(line).is_error());
        let before = number(&server, "mem_keyspace");
        assert_eq!(server.run("TS.QUERYINDEX kind=cpu id=5").items().len(), server.run("EXISTS s5").integer() as usize);
        assert_eq!(number(&server, "mem_keyspace"), before, "{line}");
    }
}

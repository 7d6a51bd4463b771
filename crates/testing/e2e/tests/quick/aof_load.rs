//! A generated AOF gives the same data and messages on any number of threads. `RUBELLITE_SEED` varies it.

use std::collections::BTreeSet;

use e2e::workload::{Comparison, Form, Workload, foundation};
use e2e::{Program, Reply, Server, dataset, encode};

type Words = Vec<Vec<u8>>;

const THREADS: [&str; 3] = ["1", "2", "16"];
const AOF: [&str; 4] = ["--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"];

/// The workload has few keys, which commands with several keys would all join. Each tenant gets its own copy of them.
const TENANTS: usize = 24;

/// These are never divided. They come only between phases, so that the batches are long enough to divide.
const ALONE: [&str; 3] = ["RENAME", "RENAMENX", "SORT"];

const SCRIPT: &str = "for db = 0, 2 do redis.call('SELECT', db) redis.call('APPEND', KEYS[1], ARGV[1]) end";

fn words(line: &str) -> Words {
    line.split(' ').map(Vec::from).collect()
}

fn for_tenant(mut command: Words, tenant: usize) -> Words {
    let keys = command.iter_mut().filter(|word| matches!(word[..], [b'a'..=b'z', b':', b'0'..=b'9']));
    keys.for_each(|key| key.extend(format!(":{tenant}").bytes()));
    command
}

/// Every form of every write command that `is_wanted`, in three databases, with transactions, scripts and other types.
fn generate(seed: u64, is_wanted: fn(&Form) -> bool) -> Vec<Words> {
    let reply = Server::start(&[]).run("COMMAND LIST FILTERBY ACLCAT write");
    let container = |name: &Reply| name.text().split('|').next().unwrap_or_default().to_uppercase();
    let writes: BTreeSet<String> = reply.items().iter().map(container).collect();
    let workload = |is_alone| {
        Workload::strict(seed, |name| writes.contains(name) && ALONE.contains(&name) == is_alone).only(is_wanted)
    };
    let (mut plain, mut alone) = (workload(false), workload(true));
    assert!(plain.forms().len() > 120 && alone.forms().len() >= ALONE.len());
    let mut log = Vec::new();
    for tenant in 0..6 {
        log.extend(foundation().into_iter().map(|command| for_tenant(command, tenant)));
    }
    for key in 0..3 {
        let rule = format!("TS.CREATERULE series:{key} sum:{key} AGGREGATION sum 10");
        log.extend([format!("TS.CREATE series:{key}"), format!("TS.CREATE sum:{key}"), rule].map(|it| words(&it)));
    }
    for n in 0..12_000 {
        let (tenant, key) = (n * 7 % TENANTS, n % 13);
        let mut next = || for_tenant(plain.any().words, tenant);
        match n % 50 {
            _ if n % 600 == 0 => log.extend([
                words("SELECT 0"),
                words(&format!("TS.ADD series:{} {} 1", n / 600 % 3, n + 1)),
                for_tenant(alone.any().words, n / 600 % 6),
                ["EVAL", SCRIPT, "1", &format!("order:{key}"), &n.to_string()].map(Vec::from).into(),
            ]),
            _ if n % 3000 == 1201 => log.extend(["SELECT 2", ["SWAPDB 1 2", "FLUSHDB"][n / 3000 % 2]].map(words)),
            1 | 20 => log.push(words(&format!("SELECT {}", [0, 0, 1, 2][n / 7 % 4]))),
            2 | 21 => log.extend([words("MULTI"), next(), next(), next(), words("EXEC")]),
            3 => log.extend([words("MULTI"), next(), words(&format!("SELECT {}", n % 3)), next(), words("EXEC")]),
            4 | 22 | 40 => log.push(words(&format!("APPEND order:{key} {n}"))),
            5 => log.extend(
                [format!("JSON.SET doc:{key} $ [] NX"), format!("JSON.ARRAPPEND doc:{key} $ {n}")].map(|it| words(&it)),
            ),
            6 => log.push(words(&format!("BF.ADD filter:{key} {n}"))),
            _ => log.push(next()),
        }
        // Each form comes at least once.
        log.extend((n < plain.forms().len()).then(|| for_tenant(plain.of(n).words, tenant)));
    }
    log
}

/// The digest, and each key with its expiry time, of which the digest has only the presence.
fn data(server: &Server) -> (String, BTreeSet<String>) {
    let (mut client, mut times) = (server.connect(), BTreeSet::new());
    for db in 0..3 {
        client.expect(&format!("SELECT {db}"), "OK");
        let asked =
            Vec::from_iter(client.run("KEYS *").items().iter().map(|key| format!("PEXPIRETIME {}", key.text())));
        let replies = client.run_all(&asked).expect("the server answers");
        times.extend(asked.iter().zip(replies).map(|(key, time)| format!("{db} {key} {time}")));
    }
    (dataset::digest(server), times)
}

/// Starts a server on this AOF, and checks that it has divided the load if it can.
fn load(aof: &[u8], threads: &str, may_divide: bool) -> Server {
    let mut server = Server::prepare(&Program::ours(), &[&AOF[..], &["--threads", threads]].concat());
    // A load keeps keys whose time has passed. This stops their deletion afterwards, which counts as a change.
    server.add_arguments(&["--import-mode", "yes", "--propagation-error-behavior", "ignore"]);
    std::fs::write(server.file("appendonly.aof"), aof).expect("the file is written");
    server.boot();
    let has_cores = std::thread::available_parallelism().is_ok_and(|cores| cores.get() > 1);
    if cfg!(target_os = "linux") && may_divide && has_cores && threads != "1" {
        e2e::wait::until("a thread has helped with the load", || {
            let tasks = std::fs::read_dir(format!("/proc/{}/task", server.process_id())).expect("it runs");
            tasks.flatten().any(|task| std::fs::read(task.path().join("comm")).is_ok_and(|name| name == b"parallel\n"))
        });
    }
    server
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_log_of_a_server_gives_its_data() {
    e2e::rubellite_only!("threads");
    let writer = Server::start(&[&AOF[..], &["--appendfsync", "always"]].concat());
    let mut client = writer.connect();
    generate(1, |_| true).chunks(500).for_each(|chunk| drop(client.pipeline(chunk).expect("the server answers")));
    let aof = std::fs::read(writer.file("appendonlydir/appendonly.aof.1.incr.aof")).expect("the increment");
    let expected = data(&writer);
    assert!(expected.1.len() > 1000, "{} keys", expected.1.len());
    for threads in THREADS {
        let server = load(&aof, threads, true);
        assert!(data(&server) == expected, "{threads} threads");
        assert_eq!(server.info("unexpected_error_replies"), "0");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn failing_commands_and_a_cut_transaction_have_the_effects_of_a_load_one_by_one() {
    e2e::rubellite_only!("threads");
    let mut commands = generate(2, |form| form.comparison != Comparison::Chance);
    commands.insert(commands.len() - 900, words("SELECT 99"));
    commands.push(words("MULTI"));
    commands.extend((0..300).map(|n| words(&format!("SET cut:{n} 1"))));
    let observed = |aof: &[u8], threads, may_divide| {
        let server = load(aof, threads, may_divide);
        let log = server.log();
        let failures = Vec::from_iter(log.lines().filter_map(|line| Some(line.split_once(" failed: ")?.1.to_owned())));
        let counts = ["rdb_changes_since_last_save", "unexpected_error_replies"].map(|field| server.info(field));
        assert_eq!(server.run("EXISTS cut:0").integer(), 0);
        (dataset::digest(&server), counts, server.run("INFO errorstats").text(), failures)
    };
    // A read is in no batch, so here no two writes share one.
    let separated = commands.iter().flat_map(|command| [encode(command), encode(&["DBSIZE"])]);
    let expected = observed(&Vec::from_iter(separated).concat(), "1", false);
    assert!(expected.3.len() > 200, "{} failures", expected.3.len());
    let aof = Vec::from_iter(commands.iter().map(|command| encode(command))).concat();
    for threads in THREADS {
        assert_eq!(observed(&aof, threads, true), expected, "{threads} threads");
    }
}

#[test]
fn a_flush_of_many_pieces_is_loaded_whole_or_not_at_all() {
    e2e::rubellite_only!("threads");
    let value = "v".repeat(500_000);
    let set = |name: &str, n| words(&format!("SET {name}:{n} {value}"));
    for threads in ["1", "2"] {
        let mut server = Server::start(&[&AOF[..], &["--appendfsync", "always", "--threads", threads]].concat());
        let mut commands = Vec::from_fn(5, |n| set("alone", n));
        commands.extend([words("MULTI")].into_iter().chain((0..16).map(|n| set("inside", n))).chain([words("EXEC")]));
        server.connect().pipeline(&commands).expect("the server answers");
        let digest = dataset::digest(&server);
        server.kill_and_restart();
        assert_eq!(dataset::digest(&server), digest, "{threads} threads");
        server.kill();
        let file = std::fs::File::options().write(true).open(server.file("appendonlydir/appendonly.aof.1.incr.aof"));
        file.and_then(|file| file.set_len(10_000_000)).expect("the increment is cut");
        server.boot();
        assert_eq!(server.run("DBSIZE").integer(), 5, "{threads} threads");
    }
}

#[test]
fn a_partial_json_mset_of_release_0_9_loads_after_data_of_a_later_redis() {
    e2e::rubellite_only!("an AOF of 0.9.0");
    for base in [&b"REDIS0011\xfa\x0credis-origin\x048.10"[..], b"REDIS0014\xfa\x09redis-ver\x068.10.0"] {
        let commands = ["JSON.SET k $ {}", "JSON.MSET k $.x 1 k $.a.b 1"].map(|line| encode(&words(line)));
        let mut server = Server::prepare(&Program::ours(), &AOF);
        std::fs::write(server.file("appendonly.aof"), [base, b"\xff", &[0; 8], &commands.concat()].concat()).unwrap();
        server.boot();
        assert_eq!(server.run("JSON.GET k").text(), r#"{"x":1}"#);
    }
}

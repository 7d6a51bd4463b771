//! Many clients send random mixes of scripts, functions, transactions, blocking commands, flushes, pauses and saves, and disconnect
//! at any moment, with the archive and active defragmentation on. Four things must hold:
//!
//! - Liveness: every request is answered within [`DEADLINE`].
//! - Atomicity: the accounts sum to zero, and the two queues hold as many items as were counted, in every read. Both hold for
//!   an empty database too, so flushes need no coordination.
//! - Fairness: waiting is bounded, and a write that was received runs although its client has closed (`waiting.rs`).
//! - Replication: at the end the replica, a restore of the archive and the reloaded AOF have the primary's digest.
//!
//! `STRESS_SECONDS` sets the duration of the mixed load, to which the fairness checks add half, `SEED` the clients' choices.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use e2e::dataset::{digest, wait_until_equal};
use e2e::{Builder, Connection, Reply, Server, encode, words};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::support::archive::{self, Archive};

const CLIENTS: u64 = 24;
const ACCOUNTS: u32 = 16;
const DEADLINE: Duration = Duration::from_secs(30);

const TRANSFER: &str = "redis.call('DECRBY', KEYS[1], ARGV[1]) redis.call('INCRBY', KEYS[2], ARGV[1]) return 0";
const UNDECLARED: &str = "redis.call('DECRBY', ARGV[2], ARGV[1]) redis.call('INCRBY', ARGV[3], ARGV[1]) return 0";
/// Computes for some milliseconds between the two halves of a transfer, so it releases its shards and keeps its keys.
const LONG: &str = "redis.call('DECRBY', ARGV[2], ARGV[1]) local n = 0 for i = 1, 1500000 do n = n + i end \
                    redis.call('INCRBY', ARGV[3], ARGV[1]) return 0";
const AUDIT: &str =
    "local sum = 0 for i = 0, 15 do sum = sum + (redis.call('GET', 'account:' .. i) or 0) end return sum";
/// Names one key, then needs the global lock.
const AUDIT_BY_PATTERN: &str =
    "local sum = 0 for _, k in ipairs(redis.call('KEYS', KEYS[1])) do sum = sum + redis.call('GET', k) end return sum";
const AUDIT_QUEUES: &str =
    "return redis.call('LLEN', 'queue:0') + redis.call('LLEN', 'queue:1') - (redis.call('GET', 'queued') or 0)";
const LIBRARY: &str = "#!lua name=bank\\nredis.register_function('transfer', function(keys, args) \
                       redis.call('DECRBY', keys[1], args[1]) redis.call('INCRBY', keys[2], args[1]) return 0 end)";

/// Requests that need the global lock or change what other clients may do.
const ADMINISTRATION: &[&str] = &[
    "FLUSHALL",
    "FLUSHDB ASYNC",
    "SCRIPT FLUSH",
    "CLIENT PAUSE 5 WRITE",
    "CLIENT PAUSE 5 ALL",
    "CLIENT UNPAUSE",
    "BGSAVE SCHEDULE",
    "BGREWRITEAOF",
    "SAVE",
    "CONFIG SET hz 10",
    "KEYS account:*",
    "SWAPDB 1 2",
    "INFO everything",
];

/// What the last reply of a step must be. All other replies must not be errors.
#[derive(Clone, Copy, Debug)]
enum Check {
    NoError,
    /// Its numbers sum to zero.
    Zero,
    /// A save may be in progress already.
    Anything,
}

/// Requests that are sent together.
struct Step {
    lines: Vec<String>,
    check: Check,
}

fn step(random: &mut SmallRng, release: u64) -> Step {
    let [from, to] = [(); 2].map(|()| format!("account:{}", random.random_range(0..ACCOUNTS)));
    let amount = random.random_range(1..100);
    let queue = random.random_range(0..2);
    // Clients change to a new version of a script at about the same time, as in a deployment.
    let version = if random.random_bool(0.5) { release } else { 0 };
    let eval = |source: &str, arguments: String| format!("EVAL \"-- {version}\\n{source}\" {arguments}");
    let declared = eval(TRANSFER, format!("2 {from} {to} {amount}"));
    let fcall = format!("FCALL transfer 2 {from} {to} {amount}");
    let halves = [format!("DECRBY {from} {amount}"), format!("INCRBY {to} {amount}")];
    let multi = |commands: &[String]| [&["MULTI".to_owned()], commands, &["EXEC".to_owned()]].concat();
    let (lines, check) = match random.random_range(0..1000) {
        0..150 => (vec![declared], Check::Zero),
        150..250 => (vec![eval(UNDECLARED, format!("0 {amount} {from} {to}"))], Check::Zero),
        250..300 => (vec![eval(UNDECLARED, format!("1 {from} {amount} {from} {to}"))], Check::Zero),
        300..305 => (vec![eval(LONG, format!("1 {from} {amount} {from} {to}"))], Check::Zero),
        305..360 => (vec![fcall], Check::Zero),
        360..440 => (multi(&halves), Check::NoError),
        440..470 => (multi(&[fcall, declared]), Check::Zero),
        470..510 => ([vec![format!("WATCH {from}")], multi(&halves)].concat(), Check::NoError),
        510..570 => (vec![(0..ACCOUNTS).fold("MGET".to_owned(), |line, n| format!("{line} account:{n}"))], Check::Zero),
        570..620 => (vec![eval(AUDIT, format!("1 {from}"))], Check::Zero),
        620..660 => (vec![eval(AUDIT_BY_PATTERN, "1 account:*".to_owned())], Check::Zero),
        660..700 => (multi(&[format!("RPUSH queue:{queue} item"), "INCR queued".to_owned()]), Check::NoError),
        700..750 => (vec![format!("BLMOVE queue:{queue} queue:{} LEFT RIGHT 0.01", 1 - queue)], Check::NoError),
        750..790 => (vec![eval(AUDIT_QUEUES, "0".to_owned())], Check::Zero),
        790..820 => (vec![format!("BLPOP jobs:0 jobs:1 jobs:{amount} 0.01")], Check::NoError),
        820..845 => {
            (vec![eval("return redis.call('RPUSH', ARGV[1], 'job')", format!("0 jobs:{queue}"))], Check::NoError)
        }
        845..900 => (vec![format!("SET cache:{amount} value PX {amount}"), format!("GET {from}")], Check::NoError),
        900..930 => (vec!["SCAN 0 COUNT 50".to_owned(), "RANDOMKEY".to_owned()], Check::NoError),
        930..970 => (vec![format!("INCRBY {from} 0"); 40], Check::NoError),
        970..975 => (vec![format!("FUNCTION LOAD REPLACE \"{LIBRARY}\"")], Check::NoError),
        975..980 => (vec!["WAIT 1 5".to_owned()], Check::NoError),
        _ => (vec![ADMINISTRATION[random.random_range(0..ADMINISTRATION.len())].to_owned()], Check::Anything),
    };
    Step { lines, check }
}

fn sum(reply: &Reply) -> i64 {
    match reply {
        Reply::Array(items) => items.iter().map(sum).sum(),
        Reply::Bulk(_) => reply.text().parse().expect("a balance"),
        Reply::Nil => 0,
        _ => reply.integer(),
    }
}

fn has_error(reply: &Reply) -> bool {
    reply.is_error() || matches!(reply, Reply::Array(items) if items.iter().any(has_error))
}

/// What the clients of one test share.
struct Run<'a> {
    server: &'a Server,
    end: Instant,
    failed: AtomicBool,
    steps: AtomicU64,
    slowest_ms: AtomicU64,
}

impl Run<'_> {
    fn connect(&self) -> Result<Connection, String> {
        let mut connection = Connection::open(self.server.port()).map_err(|why| format!("cannot connect: {why}"))?;
        connection.set_patience(DEADLINE).expect("a socket");
        Ok(connection)
    }

    fn client(&self, seed: u64) -> Result<(), String> {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut connection = self.connect()?;
        while Instant::now() < self.end && !self.failed.load(Ordering::Relaxed) {
            let release = self.steps.load(Ordering::Relaxed) / 100;
            let steps: Vec<Step> = (0..random.random_range(1..=3)).map(|_| step(&mut random, release)).collect();
            let lines = steps.iter().flat_map(|step| &step.lines);
            let bytes: Vec<u8> = lines.flat_map(|line| encode(&words::split(line).expect("matching quotes"))).collect();
            if random.random_ratio(1, 50) {
                // Disconnects in the middle of a request or transaction, or while one is parked or blocked.
                let sent = if random.random_bool(0.5) { bytes.len() } else { random.random_range(0..bytes.len()) };
                connection.send_bytes(&bytes[..sent]).map_err(|why| why.to_string())?;
                connection = self.connect()?;
                continue;
            }
            connection.send_bytes(&bytes).map_err(|why| why.to_string())?;
            steps.iter().try_for_each(|step| self.receive(&mut connection, step))?;
        }
        Ok(())
    }

    fn receive(&self, connection: &mut Connection, step: &Step) -> Result<(), String> {
        let began = Instant::now();
        for (index, line) in step.lines.iter().enumerate() {
            let reply = connection.receive().map_err(|why| format!("no reply to {line}: {why}"))?;
            let is_right = match step.check {
                Check::Anything => true,
                Check::Zero if index + 1 == step.lines.len() => !has_error(&reply) && sum(&reply) == 0,
                _ => !has_error(&reply),
            };
            if !is_right {
                return Err(format!("{:?} does not hold for {line}: {reply}", step.check));
            }
        }
        self.slowest_ms.fetch_max(began.elapsed().as_millis() as u64, Ordering::Relaxed);
        self.steps.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// With `shuffles`, the event loops change threads all the time.
fn stress(threads: &str, shuffles: bool) {
    let settings = [
        ["--threads", threads],
        ["--appendonly", "yes"],
        ["--busy-reply-threshold", "600000"],
        ["--watchdog-period", "10000"],
        ["--archive-base-interval", "5"],
        ["--activedefrag", "yes"],
        ["--active-defrag-ignore-bytes", "1"],
        ["--active-defrag-threshold-lower", "0"],
    ];
    let archive = Archive::in_directory();
    let server = archive.start(settings.as_flattened());
    let replica = Builder::ours().arguments(&["--threads", threads]).replica_of(&server);
    server.connect().expect(&format!("DEBUG SHUFFLE-LOOPS {}", u8::from(shuffles)), "OK");
    server.connect().expect(&format!("FUNCTION LOAD \"{LIBRARY}\""), "\"bank\"");

    let (seed, seconds) = (setting("SEED", 0), setting("STRESS_SECONDS", 20));
    let end = Instant::now() + Duration::from_secs(seconds);
    let run = &Run { server: &server, end, failed: false.into(), steps: 0.into(), slowest_ms: 0.into() };
    let failures: Vec<String> = std::thread::scope(|scope| {
        let client = |number: u64| {
            let seed = seed.wrapping_mul(CLIENTS).wrapping_add(number);
            scope.spawn(move || run.client(seed).inspect_err(|_| run.failed.store(true, Ordering::Relaxed)))
        };
        let clients: Vec<_> = (0..CLIENTS).map(client).collect();
        clients.into_iter().filter_map(|client| client.join().expect("a client does not panic").err()).collect()
    });
    let log = server.log();
    let watchdog = log.find("WATCHDOG").map_or("", |at| &log[at..]);
    assert!(failures.is_empty(), "SEED={seed}\n{}\n{watchdog}", failures.join("\n"));
    let (steps, slowest_ms) = (run.steps.load(Ordering::Relaxed), run.slowest_ms.load(Ordering::Relaxed));
    println!("{threads} threads, SEED={seed}: {steps} steps in {seconds} s, the slowest took {slowest_ms} ms");

    e2e::wait::until("all clients are gone", || server.info("connected_clients") == "1");
    super::waiting::check(&server, seed, Duration::from_secs(seconds) / 4);
    // Only this connection is left, so nothing changes any more once the cache keys have expired.
    e2e::wait::until("the cache keys have expired", || server.run("KEYS cache:*").items().is_empty());
    wait_until_equal(&server, &replica);
    let before = digest(&server);
    archive::flush(&server);
    assert_eq!(digest(&archive.restore(&[])[0]), before, "the archive holds the same data");
    let visited = ["active_defrag_key_hits", "active_defrag_key_misses"].map(|field| server.info(field));
    assert_ne!(visited, ["0", "0"], "defragmentation has run");
    server.connect().expect("DEBUG LOADAOF", "OK");
    assert_eq!(digest(&server), before, "the AOF holds the same data");
}

#[test]
fn one_thread() {
    stress("1", false);
}

#[test]
fn two_threads() {
    stress("2", false);
}

#[test]
fn eight_threads() {
    stress("8", false);
}

#[test]
fn four_threads_with_moving_loops() {
    stress("4", true);
}

#[test]
fn clients_in_every_state_with_moving_loops() {
    for (threads, appendfsync) in [("2", "everysec"), ("8", "always")] {
        crate::support::moving_loops::check(threads, appendfsync, 3000);
    }
}

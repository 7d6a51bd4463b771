//! The last phase of the mixed load: long scripts hold their keys all the time, and other clients need those keys.
//!
//! It has no flushes and pauses, which may remove or cancel a write. Waiting is measured in scripts, not in seconds.

use std::time::{Duration, Instant};

use e2e::{Server, wait};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

const SCRIPT_CLIENTS: usize = 3;
const SCRIPT: &str = "redis.call('INCR', KEYS[1]) for i = 1, 3000000 do end";

/// How many scripts of one client may end while a request waits. A fair order allows a few, one for each undeclared key of a waiting
/// script. The rest is for a thread that loses the CPU between two commands.
const MOST_SCRIPTS: i64 = 12;

/// Requests that need the keys of all scripts at once.
const WIDE: &[&str] = &[
    "MGET runs:0 runs:1 runs:2",
    "MULTI\r\nINCRBY runs:0 0\r\nINCRBY runs:1 0\r\nINCRBY runs:2 0\r\nEXEC",
    "EVAL \"for i = 0, 2 do redis.call('GET', 'runs:' .. i) end\" 1 other",
    "DBSIZE",
    "SCAN 0 COUNT 100000",
];

/// Checks that waiting is bounded and that no received write is dropped, each for `time`.
pub fn check(server: &Server, seed: u64, time: Duration) {
    server.connect().expect("MSET runs:0 0 runs:1 0 runs:2 0", "OK");
    let longest = beside_scripts(server, || longest_wait(server, Instant::now() + time));
    let sent = beside_scripts(server, || write_and_close(server, seed, Instant::now() + time));
    server.wait_for_info("connected_clients", "1");
    let applied: i64 = (0..SCRIPT_CLIENTS).map(|n| server.run(&format!("LLEN log:{n}")).integer()).sum();
    assert_eq!(applied, sent, "SEED={seed}: writes of clients that have closed");
    println!("a request waited for at most {longest} scripts of one client; all {sent} writes of closed clients ran");
}

fn beside_scripts<T: Send>(server: &Server, work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        std::thread::scope(|scope| {
            for n in 0..SCRIPT_CLIENTS {
                let work = &work;
                scope.spawn(move || {
                    let (mut client, runs, log) = (server.connect(), format!("runs:{n}"), format!("log:{n}"));
                    let eval = ["EVAL", SCRIPT, "2", &runs, &log];
                    // One is always queued behind the running one.
                    client.send(&eval).unwrap();
                    while !work.is_finished() {
                        assert!(!client.call(&eval).unwrap().is_error());
                    }
                });
            }
        });
        work.join().expect("the check holds")
    })
}

fn longest_wait(server: &Server, end: Instant) -> i64 {
    let (mut client, mut longest) = (server.connect(), 0);
    wait::until("the scripts to run", || server.run("GET runs:0").text() != "0");
    while Instant::now() < end {
        for request in WIDE {
            let lines = format!("INCRBY runs:0 0\r\n{request}\r\nINCRBY runs:0 0\r\n");
            client.send_bytes(lines.as_bytes()).unwrap();
            let replies: Vec<_> = lines.lines().map(|line| client.receive().expect(line)).collect();
            assert!(replies.iter().all(|reply| !reply.is_error()), "{replies:?}");
            let scripts = replies[replies.len() - 1].integer() - replies[0].integer();
            assert!(scripts <= MOST_SCRIPTS, "{scripts} scripts of one client ended while this waited: {request}");
            longest = longest.max(scripts);
        }
    }
    longest
}

/// Returns how many writes were sent whole.
fn write_and_close(server: &Server, seed: u64, end: Instant) -> i64 {
    let (mut random, mut sent) = (SmallRng::seed_from_u64(seed), 0);
    while Instant::now() < end {
        for _ in 0..20 {
            let mut client = server.connect();
            client.expect("PING", "PONG");
            let mut requests = String::new();
            for _ in 0..random.random_range(1..5) {
                let key = format!("log:{}", random.random_range(0..SCRIPT_CLIENTS));
                requests += &match random.random_range(0..20) {
                    0 => format!("KEYS log:*\r\nRPUSH {key} x\r\n"),
                    1..5 => format!("MULTI\r\nRPUSH {key} x\r\nEXEC\r\n"),
                    5..9 => format!("EVAL \"redis.call('RPUSH', ARGV[1], 'x')\" 1 other {key}\r\n"),
                    _ => format!("RPUSH {key} x\r\n"),
                };
                sent += 1;
            }
            client.send_bytes((requests + "RPUSH log:0 incomplete").as_bytes()).unwrap();
        }
        // Keeps the number of waiting connections small.
        server.run("DBSIZE");
    }
    sent
}

//! Habits: what Redis does without promising it, and programs rely on.
//!
//! The differential tests compare replies, and a habit lies between replies: the size of a number, a count of calls, an
//! order. Each row of [`HABITS`] measures one, and has the range that Valkey stays in. The slow tier checks that range on
//! Valkey, and then on our server, group port and proxy.

mod cursors;
mod order;
mod replies;

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use e2e::{Builder, Connection, Program, Server, members, wait};

struct Habit {
    /// What `measure` returns.
    what: &'static str,
    relied_on_by: &'static str,
    measure: fn(&Subject<'_>) -> u64,
    valkey: RangeInclusive<u64>,
}

/// What our cursors have beyond those of Valkey, to name their server.
const MARK_BITS: u64 = 12;

#[rustfmt::skip]
const HABITS: &[Habit] = &[
    Habit { what: "bits in a cursor of SCAN over 5,000 keys", relied_on_by: "node-redis 4, which keeps it in a double", measure: cursors::bits_of_scan, valkey: 1..=13 + MARK_BITS },
    Habit { what: "bits in a cursor of HSCAN, SSCAN or ZSCAN over 5,000 elements", relied_on_by: "programs that keep it in 32 bits", measure: cursors::bits_of_element_scans, valkey: 1..=13 + MARK_BITS },
    Habit { what: "keys of 1,000 that a script finds with a cursor from tonumber", relied_on_by: "scripts that delete keys by pattern", measure: cursors::found_by_script, valkey: 1000..=1000 },
    Habit { what: "keys that a scan of unchanged data repeats", relied_on_by: "scripts that count keys", measure: cursors::repeated, valkey: 0..=0 },
    Habit { what: "calls to scan five keys", relied_on_by: "tests that call SCAN once", measure: cursors::calls_for_few_keys, valkey: 1..=1 },
    Habit { what: "calls to scan 500 keys with COUNT 1000", relied_on_by: "scripts that use a large COUNT instead of a loop", measure: cursors::calls_with_large_count, valkey: 1..=1 },
    Habit { what: "jobs of 24 that go to a worker which has closed its connection", relied_on_by: "clients that cancel a blocking command by closing", measure: order::jobs_lost, valkey: 0..=0 },
    Habit { what: "messages of 24 that overtake an earlier subscription", relied_on_by: "redis-py, which does not await the confirmation", measure: order::messages_lost, valkey: 0..=0 },
    Habit { what: "workers of 8 that are served in the order in which they blocked", relied_on_by: "job queues, to share the load", measure: order::workers_in_turn, valkey: 8..=8 },
    Habit { what: "writes of 20 that run although their client has closed without reading", relied_on_by: "shell scripts that write to /dev/tcp", measure: order::writes_before_close, valkey: 20..=20 },
    Habit { what: "replies of 100 that a half-closed client receives", relied_on_by: "pipes into nc", measure: replies::after_half_close, valkey: 100..=100 },
    Habit { what: "replies that a half-closed client receives for three pops, if two jobs wait", relied_on_by: "shell workers that pipe BLPOP into nc", measure: replies::pops_after_half_close, valkey: 2..=2 },
    Habit { what: "reads for a reply of a kilobyte", relied_on_by: "health checks that call recv once", measure: replies::reads_for_one_reply, valkey: 1..=1 },
    Habit { what: "values of HVALS that are not at their field's place in HKEYS", relied_on_by: "programs that zip the two", measure: replies::unpaired_values, valkey: 0..=0 },
    Habit { what: "elements of a small hash or integer set that are out of order", relied_on_by: "tests that compare HGETALL or SMEMBERS with a list", measure: replies::out_of_order, valkey: 0..=0 },
    Habit { what: "bits in a new client's ID", relied_on_by: "clients that parse it as a 32-bit integer", measure: replies::bits_of_client_id, valkey: 1..=16 },
];

/// What a client connects to.
struct Subject<'a> {
    address: SocketAddr,
    /// The process that listens there.
    front: &'a Server,
    /// The server that runs the commands.
    server: &'a Server,
}

impl Subject<'_> {
    fn direct(server: &Server) -> Subject<'_> {
        Subject { address: server.address(), front: server, server }
    }

    fn is_our_server(&self) -> bool {
        self.address == self.server.address() && self.server.run("INFO server").text().contains("rubellite_version")
    }

    /// A connection that has been served once.
    fn connect(&self) -> Connection {
        let mut client = wait::until_some("a connection", || Connection::open_at(self.address).ok());
        client.expect("PING", "PONG");
        client
    }

    /// Runs `send` while the process is stopped, so that it finds all requests at once, and in a known order.
    fn while_stopped(&self, send: impl FnOnce()) {
        // A stop in the middle of a turn would count as work, and a busy process keeps no order.
        self.front.wait_until_idle();
        self.front.signal("STOP");
        send();
        self.front.signal("CONT");
    }

    fn check(&self, name: &str) {
        let mut failures = Vec::new();
        for Habit { what, relied_on_by, measure, valkey } in HABITS {
            self.connect().expect("FLUSHALL", "OK");
            let measured = measure(self);
            if !valkey.contains(&measured) {
                failures.push(format!("{what}: {measured}, not {valkey:?} (relied on by {relied_on_by})"));
            }
        }
        assert!(failures.is_empty(), "{name}:\n{}", failures.join("\n"));
    }
}

fn with_threads(threads: usize) -> Builder {
    Builder::ours().arguments(&["--threads", &threads.to_string()])
}

fn check_server(threads: usize) {
    Subject::direct(&with_threads(threads).server()).check(&format!("a server with {threads} threads"));
}

fn check_proxy(threads: usize) {
    let server = with_threads(threads).server();
    let proxy = Server::proxy(&[server.address()], &["--threads", &threads.to_string()]);
    Subject { address: proxy.address(), front: &proxy, server: &server }
        .check(&format!("a proxy with {threads} threads"));
}

fn check_group_port(threads: usize) {
    let group = with_threads(threads).members(3);
    let primary = group.settle();
    let (server, front) = (&group.servers[primary], &group.servers[(primary + 1) % 3]);
    Subject { address: members::front(front), front, server }.check(&format!("a group port with {threads} threads"));
}

/// With more threads the order of requests depends on the machine's load, so those runs are in the slow tier.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_server_with_one_thread_has_the_habits() {
    check_server(1);
}

#[test]
#[ignore = "slow tier: needs Valkey"]
fn a_server_a_group_port_and_a_proxy_have_the_habits_of_valkey() {
    Subject::direct(&Builder::of(&Program::valkey()).server()).check("Valkey");
    for threads in [1, 2, 16] {
        check_server(threads);
        check_group_port(threads);
        check_proxy(threads);
    }
}

/// A difference is harmless only until a program relies on the habit, so its entry has to say which programs might.
#[test]
fn the_documented_differences_name_who_notices_them() {
    for section in include_str!("../../../../../docs/reference/compatibility.md").split("\n##").skip(1) {
        let lines = Vec::from_iter(section.lines());
        let headers = Vec::from_iter(lines.windows(2).filter(|pair| pair[1].starts_with("|---")).map(|pair| pair[0]));
        let has_entries = !headers.is_empty() || section.contains("\n- ");
        let has_columns = !headers.is_empty() && headers.iter().all(|header| header.contains("| Who notices |"));
        assert!(!has_entries || has_columns || section.contains("Who notices:"), "{:?}", section.lines().next());
    }
}

//! The process stays near `maxmemory`, as the kernel measures it, also when all its threads share one busy CPU.

use std::io::Read;
use std::iter::repeat;

use e2e::{Connection, Program, Server};

use crate::memory_owners::{SHAPES, fill, number, succeeds};

const MAXMEMORY: usize = 24 << 20;
/// The empty process, the growth that lazy freeing allows, a value on its way, and fragmentation.
const ALLOWANCE: usize = 40 << 20;

const THREADS: [&str; 2] = ["1", "2"];
/// From a slab's block to pages of their own, with both sides of the 16 KB at which that changes.
const VALUE_SIZES: [usize; 6] = [1_000, 3_000, 10_000, 16_000, 30_000, 100_000];

fn cache(threads: &str, has_one_cpu: bool) -> Server {
    let limit = MAXMEMORY.to_string();
    let options = ["--threads", threads, "--maxmemory", &limit, "--maxmemory-policy", "volatile-lru"];
    let mut server = Server::prepare(&Program::ours(), &options);
    if has_one_cpu {
        server.pin_to_one_cpu();
    }
    server.boot();
    server
}

fn assert_near_maxmemory(server: &Server, what: &str) {
    let peak = server.peak_resident_bytes();
    assert!(peak < MAXMEMORY + ALLOWANCE, "{} MB were resident after {what}", peak >> 20);
}

fn run_all(client: &mut Connection, lines: impl Iterator<Item = String>) {
    let commands: Vec<Vec<String>> = lines.map(|line| line.split(' ').map(String::from).collect()).collect();
    client.pipeline(&commands).expect("replies").iter().for_each(|reply| succeeds(reply, &commands[0][0]));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn values_of_each_type_that_are_overwritten_or_evicted_do_not_pile_up() {
    // The shapes take turns on one CPU and on all.
    for (threads, (at, shape)) in THREADS.into_iter().flat_map(|threads| repeat(threads).zip(SHAPES.iter().enumerate()))
    {
        let server = cache(threads, at % 2 == 0);
        fill(&server, shape.add, shape.count / 4);
        let copies = (0..60).flat_map(|n| [format!("COPY {{a}} {} REPLACE", n / 2), format!("EXPIRE {} 900", n / 2)]);
        run_all(&mut server.connect(), copies);
        assert_near_maxmemory(&server, &format!("{} with {threads} threads", shape.add));
    }
}

#[test]
fn a_set_that_is_overwritten_again_and_again_does_not_pile_up() {
    for threads in THREADS {
        let server = cache(threads, true);
        fill(&server, "'SADD', k, text(400)", 5000);
        run_all(&mut server.connect(), (0..100).map(|_| "SUNIONSTORE t {a} none".into()));
        assert_near_maxmemory(&server, &format!("SUNIONSTORE with {threads} threads"));
    }
}

/// Writes new strings of one size, `bytes` in all.
fn write_strings(server: &Server, size: usize, bytes: usize) {
    let (mut client, value) = (server.connect(), "v".repeat(size));
    for first in (0..bytes / size).step_by(50) {
        run_all(&mut client, (first..first + 50).map(|n| format!("SET {size}:{n} {value} EX 900")));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn strings_of_each_size_that_are_evicted_do_not_pile_up() {
    for (threads, size) in THREADS.into_iter().flat_map(|threads| repeat(threads).zip(VALUE_SIZES)) {
        let server = cache(threads, false);
        write_strings(&server, size, MAXMEMORY + ALLOWANCE);
        assert_near_maxmemory(&server, &format!("values of {size} bytes with {threads} threads"));
    }
}

/// Larger values do not fit into the gaps that smaller ones leave. The allocator returns those pages within seconds.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_memory_of_evicted_strings_is_returned_when_larger_ones_replace_them() {
    for threads in THREADS {
        let server = cache(threads, false);
        VALUE_SIZES.into_iter().for_each(|size| write_strings(&server, size, MAXMEMORY));
        e2e::wait::until("the free pages to be returned", || server.resident_bytes() < 2 * MAXMEMORY);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_memory_of_replies_is_reused() {
    const CLIENTS: usize = 100;
    for (threads, size) in THREADS.into_iter().flat_map(|threads| repeat(threads).zip(VALUE_SIZES)) {
        let server = Server::start(&["--threads", threads]);
        server.run(&format!("SET key {}", "v".repeat(size)));
        let (mut clients, before) = ([(); CLIENTS].map(|()| server.connect()), server.peak_resident_bytes());
        let count = 50_000_usize.div_ceil(size);
        let (requests, mut replies) =
            ("GET key\r\n".repeat(count), vec![0; count * (format!("${size}").len() + size + 4)]);
        for _ in 0..30 {
            // The requests arrive together, so that all replies are allocated before the first is freed.
            server.signal("STOP");
            clients.iter_mut().for_each(|client| client.send_bytes(requests.as_bytes()).expect("it is sent"));
            server.signal("CONT");
            clients.iter_mut().for_each(|client| client.reader().read_exact(&mut replies).expect("the replies"));
        }
        let grown = server.peak_resident_bytes().saturating_sub(before);
        assert!(grown < 3 * CLIENTS * replies.len(), "{} MB for {size} bytes with {threads} threads", grown >> 20);
    }
}

#[test]
fn large_values_take_no_pages_beyond_their_size_class() {
    let server = Server::start(&["--threads", "1"]);
    let fill = "for i = 1, 2000 do redis.call('SET', i, ARGV[1]) end";
    assert!(!server.connect().call(&["EVAL", fill, "0", &"v".repeat(16_000)]).expect("a reply").is_error());
    let allocated = e2e::wait::until_some("a new sample", || {
        Some(number(&server, "allocator_allocated")).filter(|allocated| *allocated > 2000 * 16_000)
    });
    let active = number(&server, "allocator_active");
    assert!(active < allocated + allocated / 10, "{allocated} bytes take {active}");
}

#[test]
fn disable_thp_decides_whether_the_process_may_have_huge_pages() {
    let setting = |process: &str| {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).expect("the status");
        status.lines().find_map(|line| line.strip_prefix("THP_enabled:")).expect("Linux 5.0").trim().to_owned()
    };
    let with = |arguments: &[&str]| setting(&Server::start(arguments).process_id().to_string());
    assert_eq!(with(&[]), "0");
    assert_eq!(with(&["--disable-thp", "no"]), setting("self"));
}

#[test]
fn subscriptions_and_watched_keys_count_with_what_they_allocate() {
    for (command, replies) in [("SUBSCRIBE", 1000), ("PSUBSCRIBE", 1000), ("WATCH", 1)] {
        let server = Server::start(&["--threads", "1"]);
        let sizes = || ["used_memory", "mem_counted_for_evict"].map(|field| number(&server, field));
        let (mut clients, before) = ([(); 20].map(|()| server.connect()), sizes());
        for (at, client) in clients.iter_mut().enumerate() {
            let names = (0..1000).map(|n| format!("notifications:{at}:{n}"));
            client.send(&std::iter::once(command.to_owned()).chain(names).collect::<Vec<_>>()).expect("it is sent");
            (0..replies).for_each(|_| drop(client.receive().expect("a reply")));
        }
        let [used, counted] = [0, 1].map(|at| sizes()[at] - before[at]);
        assert!(counted > used / 2, "{command} takes {used} bytes, of which {counted} count");
    }
}

#[test]
fn awaited_keys_count_with_what_they_allocate_until_the_wait_ends() {
    let server = Server::start(&["--threads", "1"]);
    let sizes = || ["used_memory", "mem_counted_for_evict"].map(|field| number(&server, field));
    let (mut clients, before) = ([(); 20].map(|()| server.connect()), sizes());
    for (at, client) in clients.iter_mut().enumerate() {
        let keys = (0..500).map(|n| format!("queue:{at}:{n}"));
        client
            .send(&["BLPOP".into()].into_iter().chain(keys).chain(["0".into()]).collect::<Vec<_>>())
            .expect("it is sent");
    }
    server.wait_for_info("blocked_clients", "20");
    let [used, counted] = [0, 1].map(|at| sizes()[at] - before[at]);
    assert!(counted > used / 2, "the waits take {used} bytes, of which {counted} count");
    (0..20).for_each(|at| drop(server.run(&format!("RPUSH queue:{at}:0 job"))));
    e2e::wait::until("the waits count no more", || sizes()[1] < before[1] + counted / 4);
}

#[test]
fn idle_clients_keep_few_buffers() {
    let server = Server::start(&["--threads", "1"]);
    let (before, text) = (number(&server, "used_memory"), "x".repeat(15_000));
    let mut clients = [(); 400].map(|()| server.connect());
    clients.iter_mut().for_each(|client| drop(client.call(&["ECHO", &text]).expect("a reply")));
    let grown = number(&server, "used_memory") - before;
    assert!(grown < 4 << 20, "{grown} bytes");
}

#[test]
fn a_count_cannot_ask_for_a_reply_beyond_maxmemory() {
    THREADS.into_iter().for_each(ask_for_large_replies);
}

fn ask_for_large_replies(threads: &str) {
    let server = cache(threads, false);
    let (mut client, text) = (server.connect(), "x".repeat(1000));
    let fills = ["SADD s #", "HSET h # v", "ZADD z 1 #", "VADD v VALUES 2 1 1 #"];
    run_all(&mut client, fills.iter().map(|line| line.replace('#', &text)));
    for command in ["SRANDMEMBER s", "HRANDFIELD h", "ZRANDMEMBER z", "VRANDMEMBER v"] {
        assert!(client.run(&format!("{command} -200000")).to_string().contains("OOM"), "{command}");
        assert_eq!(client.run(&format!("{command} -3")).items().len(), 3, "{command}");
    }
    client.run("MULTI");
    (0..20).for_each(|_| drop(client.run("SRANDMEMBER s -20000")));
    assert_eq!(client.run("EXEC").items().iter().filter(|reply| !reply.is_error()).count(), 1);
    assert!(server.peak_resident_bytes() < 2 * MAXMEMORY + ALLOWANCE);
}

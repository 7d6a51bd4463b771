//! The process stays near `maxmemory`, as the kernel measures it, also when all its threads share one busy CPU.

use e2e::{Connection, Program, Server};

use crate::memory_owners::{SHAPES, fill, number, succeeds};

const MAXMEMORY: usize = 24 << 20;
/// The empty process, the growth that lazy freeing allows, a value on its way, and fragmentation.
const ALLOWANCE: usize = 40 << 20;

fn cache(has_one_cpu: bool) -> Server {
    let limit = MAXMEMORY.to_string();
    let options = ["--threads", "2", "--maxmemory", &limit, "--maxmemory-policy", "volatile-lru"];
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
    for (at, shape) in SHAPES.iter().enumerate() {
        let server = cache(at % 2 == 0);
        fill(&server, shape.add, shape.count / 4);
        let copies = (0..60).flat_map(|n| [format!("COPY {{a}} {} REPLACE", n / 2), format!("EXPIRE {} 900", n / 2)]);
        run_all(&mut server.connect(), copies);
        assert_near_maxmemory(&server, shape.add);
    }
}

#[test]
fn a_set_that_is_overwritten_again_and_again_does_not_pile_up() {
    let server = cache(true);
    fill(&server, "'SADD', k, text(400)", 5000);
    run_all(&mut server.connect(), (0..100).map(|_| "SUNIONSTORE t {a} none".into()));
    assert_near_maxmemory(&server, "SUNIONSTORE");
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
    let server = cache(false);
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

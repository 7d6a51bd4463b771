//! Requests that wait for a long script or for eviction, and blocked clients, in fixed schedules.

use engine::lease::Taken;
use keyspace::DbIndex;
use node::busy::About;
use node::run::{Executor, OwnTask};

use crate::testing::{Node, Peer};

const ENDLESS: &str = "for n = 1, 5000000 do end";

/// A script that runs `before`, computes for long, and runs `after`.
fn long(before: &str, after: &str, keys: &str) -> String {
    format!("EVAL \"{before} for n = 1, 50000 do end {after}\" {keys}\r\n")
}

/// A server with two threads, and clients on these threads.
fn start<const N: usize>(config: &str, threads: [usize; N]) -> (Node<'static>, [Peer; N]) {
    let mut node = Node::with_threads(config, 2, 64);
    let clients = threads.map(|thread| node.connect_to(thread, "127.0.0.1:7000"));
    node.looks_take(1);
    (node, clients)
}

/// A key in another shard than `key`.
fn key_apart_from(node: &Node<'_>, key: &str) -> String {
    let shard = |key: &str| node.server.engine.map.of_key(key.as_bytes());
    (0..100).map(|n| format!("key:{n}")).find(|other| shard(other) != shard(key)).expect("there are many shards")
}

/// Locks a shard until the result is dropped.
fn lock_shard_of<'s>(node: &Node<'s>, key: &str) -> Executor<'s> {
    let mut holder = Executor::new(node.server, crate::commands::table(), 2);
    let mut attempt = holder.new_attempt(OwnTask::Load);
    assert_eq!(holder.lease.enter(&mut attempt), Taken::Yes);
    assert_eq!(holder.lease.take(&[node.server.engine.map.of_key(key.as_bytes())], &mut attempt), Taken::Yes);
    holder
}

#[test]
fn a_long_script_yields_to_an_older_request_for_its_key_and_a_short_command_does_not() {
    for keys in ["1 b", "1 other"] {
        let (mut node, [first, reader, second, writer]) = start("", [0, 0, 1, 1]);
        node.arrives(reader, b"MGET a b\r\n");
        node.arrives(second, long("redis.call('APPEND', 'b', 'long')", "", keys).as_bytes());
        node.arrives(writer, b"APPEND b short\r\n");
        node.send(first, long("", "", "1 a").as_bytes());
        assert_eq!(node.heard(reader), "*2\r\n$-1\r\n$5\r\nshort\r\n", "{keys}");
        assert_eq!(node.say(reader, "GET b"), "$9\r\nshortlong\r\n");
        assert!(node.server.busy.queue.is_idle());
    }
}

#[test]
fn a_pipeline_of_long_scripts_lets_waiters_run_after_each() {
    let count = long("", "return redis.call('INCR', 'n')", "1 n");
    for (request, reply) in [
        ("GET n\r\n".to_owned(), "$1\r\n1\r\n"),
        // This one waits for the thread.
        (long("", "return redis.call('GET', 'n')", "1 other"), "$1\r\n1\r\n"),
    ] {
        let (mut node, [scripts, waiter]) = start("", [0, 0]);
        node.arrives(waiter, request.as_bytes());
        node.send(scripts, count.repeat(3).as_bytes());
        assert_eq!(node.heard(waiter), reply, "{request}");
        assert_eq!(node.heard(scripts), ":1\r\n:2\r\n:3\r\n");
    }
}

#[test]
fn waiters_run_in_the_order_of_arrival_on_any_thread() {
    let (mut node, [script, writers @ ..]) = start("", [0, 1, 0, 1, 0]);
    for (n, writer) in writers.into_iter().enumerate() {
        node.arrives(writer, format!("APPEND k {n}\r\n").as_bytes());
    }
    node.feed(script, long("", "", "1 k").as_bytes());
    node.feed(script, b"APPEND k 4\r\n");
    // The first waiter has been woken, and passes its turn on.
    node.close(writers[0]);
    node.heard(script);
    assert_eq!(node.say(script, "GET k"), "$4\r\n1234\r\n");
}

#[test]
fn a_blocked_client_keeps_its_place_while_a_script_holds_one_of_its_keys() {
    let push = "redis.call('RPUSH', 'jobs', 'job')";
    let pushes = [
        "RPUSH jobs job\r\n".to_owned(),
        "MULTI\r\nRPUSH jobs job\r\nEXEC\r\n".to_owned(),
        format!("EVAL \"{push}\" 1 other\r\n"),
        long("", push, "1 other"),
    ];
    for blocked in ["BLMOVE jobs held LEFT LEFT 0", "BLPOP held jobs 0"] {
        for push in &pushes {
            let (mut node, [script, first, second, pusher]) = start("", [0, 0, 1, 1]);
            node.say(first, blocked);
            node.say(second, "BLPOP jobs 0");
            node.arrives(pusher, format!("{push}LPOP jobs\r\n").as_bytes());
            node.send(script, long("", "", "1 held").as_bytes());
            assert!(node.heard(first).ends_with("$3\r\njob\r\n"), "{blocked}, {push}");
            assert!(node.heard(pusher).ends_with("$-1\r\n"));
            assert_eq!(node.heard(second), "");
        }
    }
}

#[test]
fn dbsize_counts_no_key_of_an_unfinished_script() {
    let (mut node, [script, same, other]) = start("", [0, 0, 1]);
    node.arrives(same, b"DBSIZE\r\n");
    node.arrives(other, b"DBSIZE\r\n");
    node.send(script, long("redis.call('SET', 'k', 1)", "redis.call('DEL', 'k')", "1 k").as_bytes());
    assert_eq!([node.heard(same), node.heard(other)], [":0\r\n"; 2]);
}

#[test]
fn a_write_that_waits_to_evict_the_key_of_a_slow_script_gets_busy() {
    let (mut node, [script, writer]) =
        start("busy-reply-threshold 30\nmaxmemory 1000\nmaxmemory-policy allkeys-lru", [0, 1]);
    let server = node.server;
    *node.notes.data_memory.lock() = Some(Box::new(move || 2000 * server.engine.keys(DbIndex(0))));
    node.arrives(writer, b"SET b 1\r\nSCRIPT KILL\r\n");
    assert!(node.say(script, &format!("EVAL \"redis.call('SET', 'a', 1) {ENDLESS}\" 1 a")).contains("killed"));
    assert!(node.heard(writer).starts_with("-BUSY"));
}

#[test]
fn the_oldest_write_that_waits_for_memory_runs_although_a_later_one_has_taken_the_room() {
    let (mut node, [oldest, next, later]) = start("maxmemory 1000\nmaxmemory-policy volatile-lru", [1, 1, 0]);
    let evictable = key_apart_from(&node, "k");
    node.say(later, &format!("SET {evictable} 1 EX 1000"));
    let _locked = lock_shard_of(&node, &evictable);
    node.set_other_memory(2000);
    assert_eq!(node.say(oldest, "SET k 1") + &node.say(next, "SET k 2"), "");
    node.set_other_memory(0);
    assert_eq!(node.say(later, "SET k 3"), "+OK\r\n");
    node.set_other_memory(2000);
    node.run_timers(1);
    assert_eq!([node.heard(oldest), node.heard(next)], ["+OK\r\n", ""]);
}

#[test]
fn a_read_behind_a_slow_script_on_a_replica_gets_busy() {
    let (mut node, [script, reader]) = start("busy-reply-threshold 30", [0, 1]);
    node.say(script, "SET other 1\r\nREPLICAOF h 7");
    node.arrives(reader, b"GET k\r\nSCRIPT KILL\r\n");
    assert!(node.say(script, &format!("EVAL \"{ENDLESS}\" 1 k")).contains("killed"));
    assert!(node.heard(reader).starts_with("-BUSY"));
}

#[test]
fn acl_load_reads_its_file_after_another_file_command_got_busy() {
    for command in ["ACL LOAD", "BGREWRITEAOF", "CONFIG SET appendonly yes"] {
        let (mut node, [script, admin]) = start("busy-reply-threshold 30\naclfile users.acl", [0, 1]);
        node.disk.put("users.acl", b"");
        node.stall_files(true);
        assert_eq!(node.say(admin, command), "");
        // The disk answers, but the script starts before the command is retried.
        node.server.write_files();
        node.arrives(admin, b"SCRIPT KILL\r\n");
        node.say(script, &format!("EVAL \"{ENDLESS}\" 1 k"));
        assert!(node.heard(admin).starts_with("-BUSY"), "{command}");
        node.stall_files(false);
        node.disk.put("users.acl", b"user app on nopass\n");
        assert_eq!(node.say(admin, "ACL LOAD"), "+OK\r\n");
        assert!(node.say(admin, "ACL USERS").contains("app"), "{command}");
    }
}

#[test]
fn script_kill_ends_only_the_oldest_script() {
    let busy = &Node::start("").server.busy;
    let operations = [(3, false), (2, false), (1, true)]
        .map(|(began, is_function)| busy.add(About { is_function, ..About::default() }, began, began, true));
    for killed in [[false, true, false], [true, true, false]] {
        assert!(busy.kill(false).is_ok());
        assert_eq!(operations.each_ref().map(|operation| operation.is_killed()), killed);
    }
}

#[test]
fn a_long_script_that_was_restarted_for_its_time_starts_under_the_global_lock_next_time() {
    let (mut node, [script, writer]) = start("", [0, 1]);
    let request = long("redis.call('TIME')", "return redis.call('GET', 'k')", "1 other");
    for _ in 0..2 {
        // Under the global lock the second INCR does not arrive.
        node.arrives(writer, b"INCR k\r\n");
        node.send(script, request.as_bytes());
        assert_eq!(node.heard(script), "$1\r\n1\r\n");
    }
}

#[test]
fn waiting_for_the_server_is_not_idle_time() {
    for (request, push) in [("BLPOP k 0", "RPUSH k v"), ("BLPOP k 5", "PING"), ("WAIT 1 5000", "PING")] {
        let mut node = Node::start("timeout 3");
        let client = node.connect();
        node.say(client, request);
        node.pass(5000);
        let other = node.connect();
        node.say(other, push);
        assert_ne!(node.heard(client), "");
        node.pass(2000);
        assert!(!node.is_closing(client), "{request}");
        node.pass(2000);
        assert!(node.is_closing(client), "{request}");
    }
}

#[test]
fn many_movers_are_served_in_order_and_along_their_chains() {
    let mut node = Node::with_threads("", 2, 64);
    let (pusher, last) = (node.connect(), node.connect());
    node.say(last, "BLPOP elsewhere own:150 0");
    let movers = Vec::from_fn(200, |n| node.connect_to(n % 2, "127.0.0.1:7000"));
    for (n, mover) in movers.iter().enumerate() {
        node.say(*mover, &format!("BLMOVE jobs own:{n} LEFT LEFT 0"));
    }
    for (n, mover) in movers.iter().enumerate() {
        assert_eq!(node.say(pusher, &format!("RPUSH jobs {n:03}\r\nEXISTS jobs own:150")), ":1\r\n:0\r\n");
        assert_eq!(node.heard(*mover), format!("$3\r\n{n:03}\r\n"));
    }
    assert_eq!(node.heard(last), "*2\r\n$7\r\nown:150\r\n$3\r\n150\r\n");
}

#[test]
fn a_push_waits_for_the_shard_of_a_key_that_it_reaches_only_through_a_destination() {
    let (mut node, [mover, popper, pusher]) = start("", [0, 0, 0]);
    let mut shards = std::collections::BTreeSet::new();
    let mut keys = (0..).map(|n| format!("key:{n}"));
    let [source, destination, other] = [(); 3].map(|()| {
        keys.find(|key| shards.insert(node.server.engine.map.of_key(key.as_bytes()))).expect("there are many shards")
    });
    assert_eq!(node.say(mover, &format!("BLMOVE {source} {destination} LEFT LEFT 0")), "");
    assert_eq!(node.say(popper, &format!("BLPOP {destination} {other} 0")), "");
    let holder = lock_shard_of(&node, &other);
    assert_eq!(node.say(pusher, &format!("RPUSH {source} job")), "");
    drop(holder);
    node.pass(1);
    assert_eq!([pusher, mover].map(|client| node.heard(client)), [":1\r\n", "$3\r\njob\r\n"]);
    assert!(node.heard(popper).ends_with("$3\r\njob\r\n"));
}

#[test]
fn a_pop_does_not_lock_the_keys_of_blocked_clients() {
    let (mut node, [mover, popper]) = start("", [0, 1]);
    let own = key_apart_from(&node, "jobs");
    node.say(mover, &format!("BLMOVE jobs {own} LEFT LEFT 0"));
    let _locked = lock_shard_of(&node, &own);
    assert_eq!(node.say(popper, "LPOP jobs"), "$-1\r\n");
}

#[test]
fn a_new_entry_costs_the_same_lookups_with_few_consumers_and_with_many() {
    let lookups = |consumers: usize| {
        let mut node = Node::with_threads("", 2, 8);
        let producer = node.connect();
        let mut readers = Vec::new();
        for group in ["a", "b"] {
            node.say(producer, &format!("XGROUP CREATE s {group} $ MKSTREAM"));
            for n in 0..consumers {
                let reader = node.connect();
                node.say(reader, &format!("XREADGROUP GROUP {group} c{n} BLOCK 0 STREAMS s >"));
                readers.push((reader, n == 0));
            }
        }
        node.say(producer, "CONFIG RESETSTAT\r\nXADD s * f v");
        assert!(readers.into_iter().all(|(reader, is_first)| node.heard(reader).is_empty() != is_first));
        node.say(producer, "INFO stats")
            .lines()
            .find(|line| line.starts_with("keyspace_hits"))
            .expect("a field")
            .to_owned()
    };
    assert_eq!(lookups(3), lookups(100));
}

#[test]
fn a_consumer_of_several_streams_learns_that_one_has_expired() {
    let mut node = Node::with_threads("", 2, 64);
    let (reader, other) = (node.connect(), node.connect());
    for key in ["a", "b", "c", "d"] {
        node.say(other, &format!("XGROUP CREATE {key} g $ MKSTREAM"));
    }
    node.say(other, "PEXPIRE d 10");
    node.say(reader, "XREADGROUP GROUP g c BLOCK 0 STREAMS a b c d > > > >");
    node.pass_idle(20);
    assert_eq!(node.say(other, "EXISTS d"), ":0\r\n");
    assert!(node.heard(reader).starts_with("-NOGROUP No such key 'd'"));
}

#[test]
fn a_blocked_client_that_has_closed_takes_nothing() {
    for paused in [false, true] {
        let (mut node, [worker, producer]) = start("", [0, 0]);
        if paused {
            node.say(producer, "CLIENT PAUSE 100000 WRITE");
        }
        node.say(worker, "BLPOP jobs 0");
        node.hang_up(worker);
        node.say(producer, "CLIENT UNPAUSE");
        node.say(producer, "RPUSH jobs job");
        assert_eq!(node.say(producer, "LLEN jobs"), ":1\r\n", "paused: {paused}");
        assert!(node.is_closing(worker));
    }
}

#[test]
fn a_job_passes_over_a_closed_client_whose_thread_has_not_noticed_yet() {
    let (mut node, [gone, next, producer]) = start("", [1, 1, 0]);
    node.say(gone, "BLPOP jobs 0");
    node.say(next, "BLPOP jobs 0");
    let socket = node.client(gone).unwrap().info.fd;
    node.notes.hung_up.lock().push(socket);
    node.say(producer, "RPUSH jobs job");
    assert_eq!(node.heard(next), "*2\r\n$4\r\njobs\r\n$3\r\njob\r\n");
    node.hang_up(gone);
    assert!(node.client(gone).unwrap().wait().is_none() && node.is_closing(gone));
}

//! Work that one server divides between its threads.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::workload::Workload;
use e2e::{Builder, Reply, Server, dataset, wait};

fn words(line: String) -> Vec<Vec<u8>> {
    line.split(' ').map(Vec::from).collect()
}

/// Runs commands on the primary while the replica applies none. It has received them all when this returns.
fn build_backlog(primary: &Server, replica: &Server, commands: &[Vec<Vec<u8>>]) {
    replica.connect().expect("CLIENT PAUSE 600000 WRITE", "OK");
    let mut client = primary.connect();
    commands.chunks(1000).for_each(|chunk| drop(client.pipeline(chunk).expect("the primary answers")));
    let number = |server: &Server, field| server.info(field).parse::<u64>().expect("a number");
    let end = number(primary, "master_repl_offset");
    wait::until("the replica has the stream", || number(replica, "slave_read_repl_offset") >= end);
}

/// Ends the pause, and checks that the replica catches up on several threads, if it may use several cores.
fn catch_up(primary: &Server, replica: &Server) {
    let end: u64 = primary.info("master_repl_offset").parse().expect("a number");
    replica.connect().expect("CLIENT UNPAUSE", "OK");
    wait::until("the replica catches up", || replica.info("slave_repl_offset").parse().is_ok_and(|at: u64| at >= end));
    let has_cores = std::thread::available_parallelism().is_ok_and(|cores| cores.get() > 1);
    assert_eq!(replica.info("repl_parallel_commands") != "0", has_cores);
    assert_eq!(primary.info("sync_full"), "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_restart_and_a_full_sync_on_several_threads_give_the_same_data() {
    let mut primary = Server::start(&["--threads", "4", "--repl-diskless-sync-delay", "0"]);
    dataset::fill(&primary);
    let mut client = primary.connect();
    client.expect("DEBUG POPULATE 60000", "OK");
    let digest = dataset::digest(&primary);
    client.expect("SAVE", "OK");
    primary.kill_and_restart();
    assert_eq!(dataset::digest(&primary), digest);
    for (threads, load) in [("1", "disabled"), ("4", "disabled"), ("4", "swapdb")] {
        let replica =
            Builder::ours().arguments(&["--threads", threads, "--repl-diskless-load", load]).replica_of(&primary);
        assert_eq!(dataset::digest(&replica), digest, "{threads} {load}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_backlog_of_random_commands_reaches_the_replica_its_aof_and_its_own_replica() {
    let primary = Server::start(&["--repl-diskless-sync-delay", "0"]);
    dataset::fill(&primary);
    let replica = Builder::ours()
        .arguments(&["--threads", "4", "--appendonly", "yes", "--repl-diskless-sync-delay", "0"])
        .replica_of(&primary);
    let second = Builder::ours().arguments(&["--threads", "1"]).replica_of(&replica);
    let mut workload = Workload::strict(7, |_| true).only(|form| {
        !form.blocks() && !form.text.contains("BLOCK") && !["FLUSHALL", "FLUSHDB", "SWAPDB"].contains(&form.name())
    });
    // The workload has few keys, which commands with several keys join. Other keys give the threads enough to share.
    let commands = (0..12_000).map(|n| match n % 3 {
        0 => workload.any().words,
        _ => words(format!("APPEND other:{} {n}", n % 500)),
    });
    build_backlog(&primary, &replica, &commands.collect::<Vec<_>>());
    catch_up(&primary, &replica);
    dataset::wait_until_equal(&primary, &replica);
    dataset::wait_until_equal(&primary, &second);
    replica.connect().expect("REPLICAOF NO ONE", "OK");
    replica.connect().expect("DEBUG LOADAOF", "OK");
    dataset::wait_until_equal(&primary, &replica);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn readers_of_a_replica_that_catches_up_see_only_whole_transactions_in_order() {
    const KEYS: i64 = 32;
    const TRANSACTIONS: i64 = 15_000;
    let primary = Server::start(&["--repl-diskless-sync-delay", "0"]);
    let replica = Builder::ours().arguments(&["--threads", "4"]).replica_of(&primary);
    let transaction = |n: i64| {
        ["MULTI".into(), format!("INCR k{}", n % KEYS), "INCR total".into(), format!("SET x{n} 1"), "EXEC".into()]
    };
    build_backlog(&primary, &replica, &(0..TRANSACTIONS).flat_map(transaction).map(words).collect::<Vec<_>>());
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            let (mut reader, is_done) = (replica.connect(), &is_done);
            scope.spawn(move || {
                let mget = (0..KEYS).fold("MGET total".to_owned(), |line, key| format!("{line} k{key}"));
                let number =
                    |reply: &Reply| reply.bytes().map_or(0, |_| reply.text().parse::<i64>().expect("a number"));
                let mut total = 0;
                while total < TRANSACTIONS && !is_done.load(Ordering::Relaxed) {
                    let values: Vec<_> = reader.run(&mget).items().iter().map(number).collect();
                    assert!(values[0] >= total);
                    total = values[0];
                    assert_eq!(values[1..], (0..KEYS).map(|key| (total + KEYS - 1 - key) / KEYS).collect::<Vec<_>>());
                }
            });
        }
        let caught_up = scope.spawn(|| catch_up(&primary, &replica)).join();
        is_done.store(true, Ordering::Relaxed);
        assert!(caught_up.is_ok());
    });
    dataset::assert_equal(&primary, &replica);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_that_catches_up_copies_no_filter() {
    let primary = Server::start(&[]);
    let replica = Builder::ours().arguments(&["--threads", "4"]).replica_of(&primary);
    (0..8).for_each(|n| drop(primary.run(&format!("BF.RESERVE f{n} 0.001 2000000"))));
    dataset::wait_until_equal(&primary, &replica);
    let peak = || replica.info("used_memory_peak").parse::<usize>().expect("a number");
    let before = peak();
    build_backlog(&primary, &replica, &Vec::from_fn(20_000, |n| words(format!("BF.ADD f{} {n}", n % 8))));
    replica.connect().expect("CLIENT UNPAUSE", "OK");
    dataset::wait_until_equal(&primary, &replica);
    assert_eq!(replica.info("repl_parallel_commands"), "0");
    assert!(peak() < before + (10 << 20));
}

#[test]
fn a_set_that_is_sorted_by_equal_weights_is_stored_in_one_order() {
    let primary = Server::start(&[]);
    let replica = Builder::ours().arguments(&[]).replica_of(&primary);
    let members = Vec::from_fn(300, |n| format!("m{n}"));
    primary.run(&format!("SADD s {}", members.join(" ")));
    primary.connect().expect("SORT s BY missing* ALPHA STORE list", "(integer) 300");
    wait::until("the list", || replica.run("LLEN list").to_string() == "(integer) 300");
    assert_eq!(replica.run("LRANGE list 0 -1"), primary.run("LRANGE list 0 -1"));
}

/// One round of a writer. `APPEND` to shared keys makes the data depend on the order and the database of every write.
fn mixed_writes(writer: usize, round: usize) -> Vec<Vec<Vec<u8>>> {
    const SCRIPT: &str = "for db = 9, 10 do redis.call('APPEND', KEYS[1], ARGV[1]) redis.call('SELECT', db) end";
    let (key, mark) = (|n: usize| format!("key:{}", (7 * writer + round + n) % 64), format!("{writer}:{round};"));
    let append = |n| words(format!("APPEND {} {mark}", key(n)));
    let select = |n: usize| words(format!("SELECT {}", [0, 1, 9, 10, 15][(writer + round + n) % 5]));
    let plain = |line: &str| words(line.into());
    match (writer + round) % 8 {
        0 => (0..100).map(append).collect(),
        1 => (0..6).flat_map(|n| [select(n), append(n), append(n + 1)]).collect(),
        2 => vec![append(0), plain("MULTI"), append(1), select(0), append(2), plain("EXEC"), append(3)],
        3 => vec![["EVAL", SCRIPT, "1", &key(0), &mark].map(Vec::from).into()],
        // Some values are copied across blocks of the journal, and the longer ones are linked.
        4 => vec![append(0), words(format!("SET {mark} {}", mark.repeat(500 << (round % 5)))), append(1)],
        5 => vec![plain("PUBLISH channel message"), append(0)],
        _ => vec![append(0)],
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn concurrent_writes_to_several_databases_reach_the_replica_and_the_aof() {
    let mut primary = Builder::ours()
        .arguments(&["--threads", "16", "--io-threads-always-active", "yes", "--repl-diskless-sync-delay", "0"])
        .arguments(&["--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--repl-backlog-size", "256kb"])
        .server();
    let replica = Builder::ours().online_replica_of(&primary);
    primary.wait_for_info("threads_in_use", "16");
    let clients = Vec::from_fn(32, |_| primary.connect());
    std::thread::scope(|scope| {
        for (writer, mut client) in clients.into_iter().enumerate() {
            scope.spawn(move || {
                for round in 0..80 {
                    let replies = client.pipeline(&mixed_writes(writer, round)).expect("the primary answers");
                    assert!(!replies.iter().any(Reply::is_error), "{replies:?}");
                    if (writer, round) == (0, 10) {
                        // The next incremental file begins at a boundary, in that boundary's database.
                        assert!(!client.run("BGREWRITEAOF").is_error());
                    }
                }
            });
        }
    });
    let (digest, end) = (dataset::digest(&primary), primary.info("master_repl_offset").parse().expect("a number"));
    wait::until("the replica catches up", || replica.info("slave_repl_offset").parse().is_ok_and(|at: u64| at >= end));
    assert_eq!(dataset::digest(&replica), digest, "the replica");
    assert_eq!(primary.info("sync_full"), "1");
    primary.kill_and_restart();
    assert_eq!(dataset::digest(&primary), digest, "the AOF");
}

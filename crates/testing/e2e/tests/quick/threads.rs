//! Event loops share threads under light load, and move when one of them or the disk stalls. Wide commands get their
//! turn among busy threads.

use e2e::{Program, Reply, Server, wait};

use crate::support::{http, moving_loops};

#[test]
fn a_long_command_gets_a_thread_of_its_own() {
    e2e::rubellite_only!("event loops that change threads");
    let metrics = e2e::ports::claim();
    // After a command of 10 ms the threads stay apart for a second, so they have to merge on an idle server.
    let server =
        Server::start(&["--threads", "2", "--busy-reply-threshold", "10", "--metrics-port", &metrics.to_string()]);
    // Not INFO: it is refused while a script runs, and it is load itself.
    let wait_for_threads = |count: u32| {
        let line = format!("threads_in_use {count}\n");
        wait::until(&line, || http::get(metrics, "/metrics").contains(&line));
    };
    // Each goes to the loop with the fewest connections, so both loops have some.
    let mut clients = Vec::from_fn(4, |_| server.connect());
    wait_for_threads(1);
    let mut spinner = server.connect();
    spinner.send(&["DEBUG", "SPIN", "600000"]).unwrap();
    for client in &mut clients {
        wait::until("BUSY", || client.run("GET key").is_error());
    }
    wait_for_threads(2);
    clients[0].expect("SCRIPT KILL", "OK");
    assert!(spinner.receive().unwrap().is_error());
    wait_for_threads(1);

    server.connect().expect("CONFIG SET io-threads-always-active yes", "OK");
    server.wait_for_info("threads_in_use", "2");
}

#[test]
fn a_stalled_write_of_the_aof_delays_only_the_replies_that_need_it() {
    e2e::rubellite_only!("event loops that change threads");
    for (threads, policy) in [("1", "no"), ("2", "no"), ("1", "always"), ("2", "always")] {
        let mut server = Server::start(&["--threads", threads, "--appendonly", "yes", "--appendfsync", policy]);
        let (mut writer, mut readers) = (server.connect(), [(); 3].map(|()| server.connect()));
        // After a fast fsync the I/O thread makes the next one itself.
        writer.expect("SET earlier value", "OK");
        writer.expect("DEBUG AOF-FLUSH-SLEEP 600000000", "OK");
        writer.send(&["SET", "key", "value"]).unwrap();
        wait::until("the SET to have run", || readers[0].run("INFO keyspace").text().contains("keys=2"));
        readers.iter_mut().for_each(|reader| reader.expect("PING", "PONG"));
        server.kill();
        assert!(writer.receive().is_err(), "a write that is not in the AOF has no reply");
    }
}

#[test]
fn a_worker_that_has_had_jobs_gets_none_after_it_has_closed() {
    e2e::rubellite_only!("the check of a blocked client's socket");
    let server = Server::start(&["--threads", "2"]);
    let (mut producer, mut workers) = (server.connect(), Vec::from_fn(4, |_| server.connect()));
    while !workers.is_empty() {
        for worker in &mut workers {
            worker.send(&["BLPOP", "jobs", "0"]).unwrap();
        }
        server.wait_for_info("blocked_clients", &workers.len().to_string());
        let (jobs, mut bystander) = (workers.len(), server.connect());
        server.signal("STOP");
        // The producer's socket is readable first, and its request does not arrive alone.
        producer.send(&["PING"]).unwrap();
        bystander.send(&["PING"]).unwrap();
        workers.pop();
        (0..jobs).for_each(|_| producer.send(&["RPUSH", "jobs", "job"]).unwrap());
        server.signal("CONT");
        (0..=jobs).for_each(|_| assert!(!producer.receive().unwrap().is_error()));
        workers.iter_mut().for_each(|worker| assert_eq!(worker.receive().unwrap().items()[1].text(), "job"));
        assert_eq!(producer.run("LPOP jobs").text(), "job");
        server.wait_for_info("blocked_clients", "0");
    }
}

/// Sends requests with short gaps between them, and returns the time that the server has polled so far.
fn polled_after_requests(server: &Server) -> f64 {
    let mut client = server.connect();
    (0..500).for_each(|_| client.expect("PING", "PONG"));
    server.info("used_cpu_busy_poll").parse().unwrap()
}

#[test]
fn a_thread_polls_only_with_a_limit_and_a_second_cpu() {
    e2e::rubellite_only!("busy polling");
    let mut server = Server::prepare(&Program::ours(), &["--threads", "2", "--busy-poll-us", "1000"]);
    server.pin_to_one_cpu();
    server.boot();
    assert_eq!([(); 3].map(|()| polled_after_requests(&server)), [0.0; 3]);

    for threads in ["1", "2"] {
        let metrics = e2e::ports::claim();
        let server =
            Server::start(&["--threads", threads, "--busy-poll-us", "0", "--metrics-port", &metrics.to_string()]);
        assert_eq!([(); 3].map(|()| polled_after_requests(&server)), [0.0; 3]);
        server.connect().expect("CONFIG SET busy-poll-us 1000", "OK");
        if cfg!(target_os = "linux") && std::thread::available_parallelism().unwrap().get() > 1 {
            wait::until("a thread to poll", || polled_after_requests(&server) > 0.0);
            let page = http::get(metrics, "/metrics");
            let seconds = page.lines().find_map(|line| line.strip_prefix("redis_cpu_busy_poll_seconds_total "));
            assert!(seconds.unwrap().parse::<f64>().unwrap() > 0.0);
        }
    }
}

#[test]
fn clients_in_every_state_survive_moves_of_their_loop() {
    moving_loops::check("3", "everysec", 40);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn wide_commands_finish_and_stay_atomic_under_a_load_that_does_not_end_before_them() {
    e2e::rubellite_only!("commands on several threads");
    let server = Server::start(&["--threads", "16", "--io-threads-always-active", "yes"]);
    let mset = |round: u32| format!("MSET{}", String::from_iter((0..1000).map(|n| format!(" key:{n} {round}"))));
    let mut writer = server.connect();
    writer.expect(&mset(0), "OK");
    let readers = [1, 1, 1, 1, 30, 30, 30, 30, 100, 100, 100, 100].map(|keys| (keys, server.connect()));
    let writer = std::thread::spawn(move || {
        for round in 1..=20 {
            writer.expect(&mset(round), "OK");
            assert_eq!(writer.run("DBSIZE"), Reply::Integer(1000));
        }
    });
    std::thread::scope(|scope| {
        for (keys, mut reader) in readers {
            let (mget, writer) =
                (format!("MGET{}", String::from_iter((0..keys).map(|n| format!(" key:{n}")))), &writer);
            scope.spawn(move || {
                while !writer.is_finished() {
                    let Reply::Array(values) = reader.run(&mget) else { panic!("MGET has failed") };
                    assert!(values.iter().all(|value| *value == values[0]), "a part of an MSET: {values:?}");
                }
            });
        }
    });
    writer.join().unwrap();
}

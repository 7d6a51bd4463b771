//! What was acknowledged is there after `kill -9`.

use std::time::Duration;

use e2e::Server;
use e2e::load::{Endpoint, Job, Load, keys};

/// Clients write, with single commands and with transactions, until the server is killed under them.
fn kill_under_load(settings: &[&str]) {
    let mut server = Server::start(settings);
    let jobs = ["a", "b"].map(|name| [Job::append(keys(name, 1)), Job::transaction(keys(&name.repeat(2), 1))]).concat();
    let mut load =
        Load::start(Endpoint::fixed(&server), jobs.into_iter().map(|job| Job { pause: Duration::ZERO, ..job }));
    for _ in 0..4 {
        load.wait_for(50);
        server.kill_and_restart();
    }
    load.finish();
}

#[test]
fn appendfsync_always_loses_nothing() {
    kill_under_load(&["--appendonly", "yes", "--appendfsync", "always"]);
}

/// The file was written before the reply left, so the end of the process, as against the machine's, loses nothing.
#[test]
fn appendfsync_everysec_loses_nothing_when_only_the_process_ends() {
    kill_under_load(&["--appendonly", "yes", "--appendfsync", "everysec"]);
}

fn increment(server: &Server) -> std::path::PathBuf {
    let mut files = std::fs::read_dir(server.file("appendonlydir")).unwrap().map(|entry| entry.unwrap().path());
    files.find(|path| path.to_string_lossy().ends_with(".incr.aof")).unwrap()
}

/// The tail that a crash cuts short is cut back to the last whole command, and the server says so.
#[test]
fn a_truncated_tail_is_cut_back() {
    let mut server = Server::start(&["--appendonly", "yes", "--appendfsync", "always"]);
    let mut client = server.connect();
    client.expect("SET kept 1", "OK");
    client.expect("SET lost 1", "OK");
    server.kill();
    let increment = increment(&server);
    let length = std::fs::metadata(&increment).unwrap().len();
    std::fs::OpenOptions::new().write(true).open(&increment).unwrap().set_len(length - 3).unwrap();
    server.boot();
    let mut client = server.connect();
    client.expect("GET kept", "\"1\"");
    client.expect("GET lost", "(nil)");
    client.expect("SET after cut", "OK");
    server.kill_and_restart();
    server.connect().expect("GET after", "\"cut\"");
}

/// What is lost is counted from the beginning of the transaction in which the damage is.
#[test]
fn a_damaged_tail_is_cut_off_as_far_as_that_is_allowed() {
    let mut server = Server::start(&["--appendonly", "yes", "--appendfsync", "always"]);
    server.connect().expect("SET kept 1", "OK");
    server.kill();
    let (file, tail) = (increment(&server), b"*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDEL\r\n$4\r\nkept\r\ndamage\r\n");
    std::fs::write(&file, [&std::fs::read(&file).unwrap()[..], tail].concat()).unwrap();
    server.add_arguments(&["--aof-load-corrupt-tail-max-size", &(tail.len() - 1).to_string()]);
    server.spawn();
    assert!(!server.wait_for_end().success());
    server.add_arguments(&["--aof-load-corrupt-tail-max-size", &tail.len().to_string()]);
    server.boot();
    server.connect().expect("INCR kept", "(integer) 2");
    server.kill_and_restart();
    server.connect().expect("GET kept", "\"2\"");
}

#[test]
fn beside_a_slow_script_of_a_file_that_is_loaded_again_others_are_told_so() {
    for threads in ["1", "2"] {
        let server = Server::start(&["--appendonly", "yes", "--busy-reply-threshold", "1", "--threads", threads]);
        std::fs::write(increment(&server), "*3\r\n$4\r\nEVAL\r\n$17\r\nwhile true do end\r\n$1\r\n0\r\n").unwrap();
        let (mut loader, mut other) = (server.connect(), server.connect());
        loader.send(&["DEBUG", "LOADAOF"]).unwrap();
        server.wait_for_log("Slow script detected");
        other.expect("GET k", "(error) LOADING Redis is loading the dataset in memory");
    }
}

/// A snapshot written on request is what a start finds.
#[test]
fn a_saved_dump_is_loaded() {
    let mut server = Server::start(&[]);
    e2e::dataset::fill(&server);
    let before = e2e::dataset::digest(&server);
    server.shut_down("SAVE");
    server.boot();
    assert_eq!(e2e::dataset::digest(&server), before);
}

/// CONFIG SET appendonly: what was there before goes into the first base, what follows behind it; and afterwards nothing.
#[test]
fn the_append_only_file_begins_and_ends_while_the_server_runs() {
    let mut server = Server::start(&["--save", "", "--appendfsync", "always"]);
    let mut client = server.connect();
    client.expect("SET before 1", "OK");
    client.expect("CONFIG SET appendonly yes", "OK");
    client.expect("SET behind 1", "OK");
    server.wait_for_log("Background AOF rewrite finished successfully");
    client.expect("CONFIG SET appendonly no", "OK");
    client.expect("SET after 1", "OK");
    server.kill();
    server.add_arguments(&["--appendonly", "yes"]);
    server.boot();
    server.connect().expect("MGET before behind after", "1) \"1\"\n2) \"1\"\n3) (nil)");
}

/// A rewrite that ends removes the files that it replaces, but not from under a load of them.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_append_only_file_is_loaded_whole_while_a_rewrite_ends() {
    let server = Server::start(&["--appendonly", "yes", "--key-load-delay", "200"]);
    let mut client = server.connect();
    (0..20).for_each(|key| client.expect(&format!("SET {key} value"), "OK"));
    for round in 1..=100 {
        server.wait_for_info("aof_rewrite_in_progress", "0");
        client.run("INCR round");
        client.run("BGREWRITEAOF");
        // Each round meets the rewrite at another point.
        (0..round % 25).for_each(|_| client.expect("PING", "PONG"));
        client.expect("DEBUG LOADAOF", "OK");
        assert_eq!((client.run("GET round").text(), client.run("DBSIZE").integer()), (round.to_string(), 21));
    }
    server.wait_for_log("Background AOF rewrite finished successfully");
}

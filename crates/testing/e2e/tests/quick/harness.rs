//! The harness itself: it must wait for the right thing and notice when a server dies.

use std::process::Command;

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Builder, Output, Program, Proxy, Server};

#[test]
#[should_panic(expected = "the process ended before")]
fn a_server_that_does_not_start_is_noticed() {
    Server::start(&["--port", "not-a-port"]);
}

#[test]
fn a_cut_link_is_cut_until_it_is_mended() {
    let server = Server::start_program(&Program::ours(), &[]);
    let mut proxy = Proxy::to(server.port());
    let mut client = e2e::Connection::open(proxy.port()).unwrap();
    client.expect("PING", "PONG");
    proxy.cut();
    assert!(client.call(&["PING"]).is_err());
    assert!(e2e::Connection::open(proxy.port()).is_err());
    proxy.mend();
    e2e::Connection::open(proxy.port()).unwrap().expect("PING", "PONG");
}

#[test]
#[should_panic(expected = "acknowledged writes are lost, from 0 of")]
fn the_load_notices_lost_writes() {
    let mut server = Server::start(&[]);
    let mut load = Load::start(Endpoint::fixed(&server), [Job::append(keys("key", 3))]);
    server.kill_and_restart();
    load.finish();
}

#[test]
fn the_load_notices_one_write_that_is_missing_doubled_or_torn() {
    for (damage, fault) in [
        ("LPOP {list:0}", "1 acknowledged writes are lost"),
        ("RPUSH {list:0} 0", "write 0 was applied twice"),
        ("LMOVE {list:0} {list:0} LEFT RIGHT", "out of order"),
        ("DECR {counted:0}:count", "a write is torn"),
    ] {
        let server = Server::start(&[]);
        let jobs = [Job::append(keys("list", 1)), Job::transaction(keys("counted", 1))];
        let mut load = Load::start(Endpoint::fixed(&server), jobs);
        assert_eq!(load.finish(), []);
        server.run(damage);
        let found = load.records().find_map(|record| record.verify(&record.endpoint, false).err());
        assert!(found.as_ref().is_some_and(|found| found.contains(fault)), "{damage}: {found:?}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_options_of_the_builder_combine() {
    let cluster = Builder::ours().tls().password("secret").config_file().cluster(3, 0);
    Load::start(Endpoint::servers(&cluster.nodes[..1]), [Job::transaction(keys("key", 20))]).finish();
    assert!(cluster.nodes.iter().all(|node| node.run("DBSIZE").integer() > 0));
    assert_eq!(cluster.nodes[0].cli(&["CONFIG", "REWRITE"]).stdout, "OK\n");
}

/// This test binary, told to run one test.
fn this_binary(test: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test, "--include-ignored"]);
    command
}

#[test]
#[ignore = "subprocess: started by a_test_that_hangs_ends_the_run"]
fn hanging_subprocess() {
    let _server = Server::start(&[]);
    loop {
        std::thread::park();
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_test_that_hangs_ends_the_run() {
    let mut command = this_binary("harness::hanging_subprocess");
    command.env("RUBELLITE_TEST_TIMEOUT", "1");
    let output = Output::of(command);
    assert_eq!(output.status.code(), Some(101));
    assert!(output.stderr.contains("test harness::hanging_subprocess did not finish within 1s"), "{output:?}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn ctrl_c_reaches_programs_when_the_tests_run_in_the_background() {
    let test = this_binary("cli_terminal::a_view_waits_for_its_server");
    let mut command = Command::new("sh");
    command.args(["-c", "trap '' INT; exec \"$0\" \"$@\""]).arg(test.get_program()).args(test.get_args());
    let output = Output::of(command);
    assert!(output.stdout.contains("ok. 1 passed"), "{output:?}");
}

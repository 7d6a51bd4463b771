//! Power failures on real file systems, which lose what was not synced.

use std::time::Duration;

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::power::{self, Machine};
use e2e::{Builder, Members, Program, Server};

fn server(arguments: &[&str]) -> (Server, Machine) {
    let mut server = Server::prepare(&Program::ours(), arguments);
    let machine = Machine::under(&mut server);
    server.boot();
    (server, machine)
}

fn group() -> (Members, Vec<Machine>) {
    let mut group = Builder::ours().plan_members(3);
    let machines = Vec::from_iter(group.servers.iter_mut().map(Machine::under));
    group.servers.iter_mut().for_each(Server::boot);
    group.settle();
    (group, machines)
}

fn power_cycle(server: &mut Server, machine: &mut Machine) {
    power::fail([(&mut *server, machine)]);
    server.boot();
}

fn start_load(endpoint: Endpoint) -> Load {
    let jobs = [Job::append(keys("append", 10)), Job::transaction(keys("transaction", 10))];
    Load::start(endpoint, jobs.map(|job| Job { pause: Duration::from_millis(2), ..job }))
}

/// Shows that the other tests can fail.
#[test]
fn a_power_failure_loses_an_unsynced_write_and_changes_the_boot_id() {
    let (mut server, mut machine) = server(&["--appendonly", "yes", "--appendfsync", "no"]);
    let boot_id = |server: &Server| {
        std::fs::read_to_string(format!("/proc/{}/root/proc/sys/kernel/random/boot_id", server.process_id())).unwrap()
    };
    let before = boot_id(&server);
    server.connect().expect("SET key value", "OK");
    power_cycle(&mut server, &mut machine);
    server.connect().expect("EXISTS key", "(integer) 0");
    assert_ne!(boot_id(&server), before);
}

#[test]
fn a_saved_snapshot_survives() {
    let (mut server, mut machine) = server(&[]);
    for value in ["first", "second"] {
        server.connect().expect(&format!("SET key {value}"), "OK");
        server.connect().expect("SAVE", "OK");
        power_cycle(&mut server, &mut machine);
        assert_eq!(server.run("GET key").text(), value);
    }
}

#[test]
fn a_write_that_waitaof_has_confirmed_survives() {
    let (mut server, mut machine) = server(&["--appendonly", "yes", "--appendfsync", "everysec"]);
    let mut client = server.connect();
    client.expect("SET key value", "OK");
    assert_eq!(client.run("WAITAOF 1 0 0").items()[0].integer(), 1);
    power_cycle(&mut server, &mut machine);
    assert_eq!(server.run("GET key").text(), "value");
}

#[test]
fn appendfsync_always_loses_nothing_before_during_and_after_a_rewrite() {
    let (mut server, mut machine) = server(&["--appendonly", "yes", "--appendfsync", "always"]);
    let mut load = start_load(Endpoint::fixed(&server));
    load.wait_for_every_key();
    power_cycle(&mut server, &mut machine);
    for (delay_us, in_progress) in [(100_000_000, "1"), (0, "0")] {
        server.connect().expect(&format!("CONFIG SET rdb-key-save-delay {delay_us}"), "OK");
        assert!(!server.run("BGREWRITEAOF").is_error());
        server.wait_for_info("aof_rewrite_in_progress", in_progress);
        load.wait_for_every_key();
        power_cycle(&mut server, &mut machine);
    }
    load.finish();
}

#[test]
fn a_group_loses_nothing_when_its_primary_loses_power() {
    let (mut group, mut machines) = group();
    let mut load = start_load(Endpoint::servers(&group.servers));
    for stays_down in [true, false] {
        load.wait_for_every_key();
        let primary = group.primary();
        power::fail([(&mut group.servers[primary], &mut machines[primary])]);
        if stays_down {
            load.wait_for_every_key();
        }
        group.servers[primary].boot();
        group.settle();
    }
    load.finish();
}

#[test]
fn a_group_loses_nothing_when_all_members_lose_power() {
    let (mut group, mut machines) = group();
    let mut load = start_load(Endpoint::servers(&group.servers));
    // The former primary starts first, and then last.
    for offsets in [[0, 1, 2], [2, 1, 0]] {
        load.wait_for_every_key();
        let primary = group.primary();
        power::fail(group.servers.iter_mut().zip(&mut machines));
        offsets.iter().for_each(|offset| group.servers[(primary + offset) % 3].boot());
        group.settle();
    }
    load.finish();
}

//! One impaired server stops no durable deployment. All timers have their defaults.

use e2e::load::{Discovery, Endpoint, Job, Load, keys};
use e2e::{Builder, Output, Server, require, wait};
use tempfile::TempDir;

/// The files `slow` and `failing` in a server's directory impair its fsyncs. `only-aof` fails those of all other files.
const SOURCE: &str = r#"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
static int flush(int call, int fd) {
    if (access("only-aof", F_OK) == 0) {
        char link[32], path[4096] = "";
        sprintf(link, "/proc/self/fd/%d", fd);
        if (readlink(link, path, sizeof path - 1) > 0 && !strstr(path, "appendonly")) return errno = EIO, -1;
    }
    if (access("slow", F_OK) == 0) usleep(300000);
    return access("failing", F_OK) == 0 ? (errno = EIO, -1) : syscall(call, fd);
}
int fsync(int fd) { return flush(SYS_fsync, fd); }
int fdatasync(int fd) { return flush(SYS_fdatasync, fd); }
"#;

fn compile() -> TempDir {
    let directory = TempDir::new().unwrap();
    std::fs::write(directory.path().join("disk.c"), SOURCE).unwrap();
    let mut compiler = require::tool("cc");
    compiler.args(["-shared", "-fPIC", "disk.c", "-o", "disk.so"]).current_dir(directory.path());
    Output::of(compiler).success();
    directory
}

fn with_library(directory: &TempDir) -> Builder {
    Builder::ours().variable("LD_PRELOAD", directory.path().join("disk.so").to_str().unwrap())
}

/// Runs `test` in each topology, with a primary and its two replicas, in that order, and a client that writes to them.
fn in_each_topology(test: impl Fn(&mut [Server], &Load)) {
    let library = compile();
    let builder = || with_library(&library);
    let durable = || builder().durable().config("appendonly yes\nappendfsync always");
    let run = |servers: &mut [Server], endpoint: Endpoint| {
        servers.sort_by_key(|it| it.info("role"));
        servers[0].wait_for_info("durability_copies", "3");
        let mut load = Load::start(endpoint, [Job::append(keys("{shard}", 5))]);
        load.wait_for(200);
        test(servers, &load);
        load.wait_for_every_key();
        load.finish();
    };

    let mut members = builder().members(3).servers;
    let endpoint = Endpoint::ports(Discovery::Sentinels, members.iter().map(|it| it.port() + 20_000));
    run(&mut members, endpoint);
    drop(members);

    let mut group = durable().failure_timeout_ms(30_000).group(2, 3);
    let endpoint = Endpoint::sentinels(&group);
    run(&mut group.servers, endpoint);
    drop(group);

    // By default, a node that cannot save its new role exits.
    let mut cluster =
        durable().config("cluster-config-save-behavior best-effort").failure_timeout_ms(15_000).cluster(3, 2);
    cluster.wait_until_replicated();
    let (endpoint, history) =
        (Endpoint::servers(&cluster.nodes), cluster.nodes[cluster.owner("shard")].info("master_replid"));
    cluster.nodes.sort_by_key(|it| it.info("master_replid") != history);
    run(&mut cluster.nodes[..3], endpoint);
}

fn successor(servers: &[Server]) -> Option<&Server> {
    servers[1..].iter().find(|it| it.info("durability_state") == "leading")
}

#[test]
fn a_primary_is_replaced_while_it_loads() {
    in_each_topology(|servers, load| {
        servers[0].add_arguments(&["--key-load-delay", "1000000"]);
        servers[0].kill();
        servers[0].spawn();
        wait::until_some("a failover", || successor(servers));
        load.wait_for_every_key();
        assert_eq!(servers[0].info("loading"), "1");
    });
}

#[test]
fn a_primary_that_restarts_in_a_loop_is_replaced() {
    in_each_topology(|servers, load| {
        let is_replaced = (0..10).any(|_| {
            servers[0].kill_and_restart();
            load.wait_for_every_key();
            successor(servers).is_some()
        });
        assert!(is_replaced);
    });
}

/// The primary hands over, is dropped and named, and rejoins without a full sync when its disk is repaired.
fn survives_disk(fault: &str) {
    in_each_topology(|servers, load| {
        std::fs::write(servers[0].file(fault), "").unwrap();
        let leader = wait::until_some("a failover", || successor(servers));
        let named = format!("port={},reason=disk-{fault}", servers[0].port());
        wait::until("INFO to name it", || leader.read("INFO durability").text().contains(&named));
        leader.wait_for_info("durability_copies", "2");
        load.wait_for_every_key();
        std::fs::remove_file(servers[0].file(fault)).unwrap();
        leader.wait_for_info("durability_copies", "3");
        assert_eq!(leader.info("sync_full"), "0");
    });
}

#[test]
fn a_primary_with_a_slow_disk_is_replaced() {
    survives_disk("slow");
}

#[test]
fn a_primary_with_a_failing_disk_is_replaced() {
    survives_disk("failing");
}

#[test]
fn a_failing_disk_does_not_block_the_connection_of_a_sentinel() {
    let library = compile();
    let members = with_library(&library).members(3);
    let primary = &members.servers[members.primary()];
    members.servers.iter().for_each(|it| std::fs::write(it.file("failing"), "").unwrap());
    primary.wait_for_info("durability_impairment", "disk-failing");
    let mut sentinel = primary.connect();
    sentinel.expect("CLIENT SETNAME sentinel-01234567-cmd", "OK");
    assert!(!sentinel.run("PUBLISH __sentinel__:hello durability").is_error());
}

#[test]
fn a_failed_last_fsync_gives_the_exit_code_1() {
    let library = compile();
    let mut server = with_library(&library).config("appendonly yes").server();
    std::fs::write(server.file("failing"), "").unwrap();
    server.run("SET key value");
    assert_eq!(server.shut_down("NOSAVE").code(), Some(1));
}

#[test]
fn a_member_keeps_its_copy_id_through_io_errors_and_a_restart() {
    let library = compile();
    let mut members = with_library(&library).members(3);
    let primary = members.settle();
    let (member, copy) = (&members.servers[primary], members.servers[primary].info("durability_copy"));
    member.connect().expect("SET key value", "OK");
    std::fs::write(member.file("failing"), "").unwrap();
    member.connect().send(&["SET", "key", "unacknowledged"]).unwrap();
    member.wait_for_log("Durability: cannot write");
    members.wait_for_successor(primary);
    let member = &mut members.servers[primary];
    member.kill();
    std::fs::remove_file(member.file("failing")).unwrap();
    member.boot();
    members.servers[members.settle()].wait_for_info("durability_copies", "3");
    assert_eq!(members.servers[primary].info("durability_copy"), copy);
}

#[test]
fn a_primary_that_cannot_write_its_state_file_is_replaced() {
    let library = compile();
    let members = with_library(&library).members(3);
    let primary = members.settle();
    let (member, replica) = (&members.servers[primary], &members.servers[(primary + 1) % 3]);
    member.wait_for_info("durability_copies", "3");
    std::fs::write(member.file("only-aof"), "").unwrap();
    // A late replica changes the roster.
    replica.signal("STOP");
    let mut client = member.connect();
    client.send(&["SET", "key", "value"]).unwrap();
    member.wait_for_log("This server acknowledges nothing until it can");
    replica.signal("CONT");
    member.wait_for_info("durability_impairment", "disk-failing");
    members.wait_for_successor(primary);
}

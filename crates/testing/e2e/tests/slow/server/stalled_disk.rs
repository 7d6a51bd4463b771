//! A disk on which every write and fsync hangs, including those of the log file.

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Builder, Connection, Output, Program, Server, require, wait};
use tempfile::TempDir;

/// While the file `stall` exists, a call on a regular file creates `stalled` and does not return.
const SOURCE: &str = r#"
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
static int stall(int fd) {
    struct stat file;
    if (fstat(fd, &file) == 0 && S_ISREG(file.st_mode))
        while (access("stall", F_OK) == 0) mkdir("stalled", 0700), usleep(5000);
    return fd;
}
ssize_t write(int fd, const void *bytes, size_t len) { return syscall(SYS_write, stall(fd), bytes, len); }
int fsync(int fd) { return syscall(SYS_fsync, stall(fd)); }
int fdatasync(int fd) { return syscall(SYS_fdatasync, stall(fd)); }
"#;

/// The directory that has the compiled `stall.so`.
fn compile() -> Option<TempDir> {
    if !Program::ours().is_rubellite() {
        println!("skipped: Redis and Valkey wait for the disk");
        return None;
    }
    let directory = TempDir::new().unwrap();
    std::fs::write(directory.path().join("stall.c"), SOURCE).unwrap();
    let mut compiler = require::tool("cc");
    compiler.args(["-shared", "-fPIC", "stall.c", "-o", "stall.so"]).current_dir(directory.path());
    assert!(Output::of(compiler).status.success());
    Some(directory)
}

fn preload(library: &TempDir) -> String {
    library.path().join("stall.so").to_str().unwrap().to_owned()
}

fn boot(mut server: Server) -> Option<Server> {
    let library = compile()?;
    server.set_variable("LD_PRELOAD", &preload(&library));
    server.spawn();
    let ping = || Connection::open(server.port())?.call(&["PING"]);
    wait::until("the server is ready", || ping().is_ok_and(|reply| reply.to_string() == "PONG"));
    Some(server)
}

fn send(server: &Server, command: &str) -> Connection {
    let mut client = server.connect();
    client.send(&command.split(' ').collect::<Vec<_>>()).unwrap();
    client
}

fn has_reply(client: &mut Connection) -> bool {
    let socket = client.reader().get_ref();
    socket.set_nonblocking(true).unwrap();
    let has_reply = socket.peek(&mut [0]).is_ok();
    socket.set_nonblocking(false).unwrap();
    has_reply
}

#[test]
fn timers_and_other_clients_go_on() {
    let config = "port PORT\nbind 127.0.0.1\nthreads 1\nappendonly yes\nlogfile server.log\nloglevel verbose\n";
    let Some(server) = boot(Server::prepare_file(&Program::ours(), "redis.conf", config)) else { return };
    std::fs::write(server.file("stall"), "").unwrap();
    let mut waiting = ["SET k v PX 50", "CONFIG REWRITE", "BGREWRITEAOF"].map(|command| send(&server, command));
    server.wait_for_info("expired_keys", "1");
    server.connect().expect("PUBLISH channel message", "(integer) 0");
    assert!(!waiting[..2].iter_mut().any(has_reply));
    std::fs::remove_file(server.file("stall")).unwrap();
    for (client, reply) in waiting.iter_mut().zip(["OK", "OK", "rewriting started"]) {
        assert!(client.receive().unwrap().to_string().contains(reply));
    }
    let log = || std::fs::read_to_string(server.file("server.log")).unwrap();
    wait::until("the log has caught up", || log().contains("CONFIG REWRITE executed"));
}

#[test]
fn a_sentinel_keeps_monitoring_and_holds_its_vote() {
    let primary = Server::start(&[]);
    let config = format!("port PORT\nbind 127.0.0.1\n{}", Builder::ours().monitor(primary.address(), 2));
    let Some(sentinel) = boot(Server::prepare_sentinel(&Program::ours(), &config)) else { return };
    sentinel.connect().expect("SENTINEL FLUSHCONFIG", "OK");
    std::fs::write(sentinel.file("stall"), "").unwrap();
    let candidate = "a".repeat(40);
    let mut voter =
        send(&sentinel, &format!("SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 {} 7 {candidate}", primary.port()));
    wait::until("the vote is being written", || sentinel.file("stalled").exists());
    primary.run("CONFIG RESETSTAT");
    wait::until("the next PING", || primary.run("INFO commandstats").to_string().contains("cmdstat_ping"));
    assert!(sentinel.run("SENTINEL GET-MASTER-ADDR-BY-NAME myprimary").to_string().contains("127.0.0.1"));
    assert!(!has_reply(&mut voter));
    std::fs::remove_file(sentinel.file("stall")).unwrap();
    assert!(voter.receive().unwrap().to_string().contains(&candidate));
    assert!(std::fs::read_to_string(sentinel.file("sentinel.conf")).unwrap().contains("leader-epoch myprimary 7"));
}

/// Hangs a primary's disk under load until its replica has taken over, and sees it rejoin with all acknowledged writes.
fn replace(primary: &Server, replica: &Server, endpoint: Endpoint, is_durable: bool) {
    let job = Job { needs_replica: !is_durable, checks_reads: is_durable, ..Job::append(keys("key", 20)) };
    let mut load = Load::start(endpoint, [job]);
    std::fs::write(primary.file("stall"), "").unwrap();
    primary.wait_for_info("ready", "no");
    replica.wait_for_info("role", "master");
    // An asynchronous write counts only once a replica has it, and the only one is the server that hangs.
    if is_durable {
        load.wait_for_every_key();
    }
    std::fs::remove_file(primary.file("stall")).unwrap();
    primary.wait_for_info("master_link_status", "up");
    primary.wait_for_info("ready", "yes");
    load.wait_for_every_key();
    load.finish();
}

fn builder(library: &TempDir, is_durable: bool) -> Builder {
    let builder = Builder::ours().variable("LD_PRELOAD", &preload(library)).config("appendonly yes");
    if is_durable { builder.durable() } else { builder }.failure_timeout_ms(3000)
}

#[test]
fn sentinels_replace_a_primary_whose_disk_hangs() {
    let Some(library) = compile() else { return };
    for (sentinel, is_durable) in [(Program::ours(), false), (Program::ours(), true), (Program::valkey(), false)] {
        let group = builder(&library, is_durable).sentinel_programs(&[sentinel]).group(1, 3);
        replace(&group.servers[0], &group.servers[1], Endpoint::sentinels(&group), is_durable);
    }
}

#[test]
fn a_cluster_replaces_a_primary_whose_disk_hangs() {
    let Some(library) = compile() else { return };
    for is_durable in [false, true] {
        let cluster = builder(&library, is_durable).cluster(3, 1);
        let primary = &cluster.nodes[0];
        replace(primary, &cluster.nodes[cluster.replica_of(primary)], Endpoint::servers(&cluster.nodes), is_durable);
    }
}

#[test]
fn a_primary_whose_only_replica_has_priority_0_stays_up_for_its_sentinels() {
    let Some(library) = compile() else { return };
    let group = builder(&library, false).config("replica-priority 0").group(1, 1);
    let primary = &group.servers[0];
    let mut sentinel = primary.connect();
    sentinel.expect("CLIENT SETNAME sentinel-01234567-cmd", "OK");
    std::fs::write(primary.file("stall"), "").unwrap();
    let mut writer = send(primary, "SET k v");
    primary.wait_for_info("serving_reason", "disk-stalled");
    sentinel.expect("PING", "PONG");
    std::fs::remove_file(primary.file("stall")).unwrap();
    assert_eq!(writer.receive().unwrap().to_string(), "OK");
}

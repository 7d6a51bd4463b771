//! A resolver whose every lookup takes longer than a connection attempt may, and one that stops knowing a name.

use e2e::{Builder, Output, Server, require, wait};
use tempfile::TempDir;

/// The name `slow.test` resolves to the loopback address after five seconds. `db.test` does at once, and is unknown while
/// the server's directory has the file `outage`. No name server is asked.
const SOURCE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    if (name && !strcmp(name, "slow.test")) sleep(5), name = "127.0.0.1";
    if (name && !strcmp(name, "db.test")) {
        if (!access("outage", F_OK)) return EAI_NONAME;
        name = "127.0.0.1";
    }
    return ((typeof(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo"))(name, service, hints, found);
}
"#;

/// The directory holds the library.
fn with_slow_resolver() -> (Builder, TempDir) {
    let directory = TempDir::new().unwrap();
    std::fs::write(directory.path().join("slow.c"), SOURCE).unwrap();
    let mut compiler = require::tool("cc");
    compiler.args(["-shared", "-fPIC", "slow.c", "-o", "slow.so"]).current_dir(directory.path());
    assert!(Output::of(compiler).status.success());
    (Builder::ours().variable("LD_PRELOAD", directory.path().join("slow.so").to_str().unwrap()), directory)
}

#[test]
fn sites_link_up() {
    let ((first, _library), (second, _other)) = (with_slow_resolver(), with_slow_resolver());
    let (a, b) = (first.config("site-name a").server(), second.config("site-name b").server());
    a.connect().expect(&format!("CONFIG SET site-peers b=slow.test:{}", b.port()), "OK");
    b.connect().expect(&format!("CONFIG SET site-peers a=slow.test:{}", a.port()), "OK");
    wait::until("a write arrives", || {
        a.run("SET key value");
        b.run("GET key").to_string().contains("value")
    });
}

#[test]
fn a_request_that_is_repeated_connects() {
    let (builder, _library) = with_slow_resolver();
    let (source, target) = (builder.server(), builder.server());
    source.connect().expect("SET key value", "OK");
    let migrate = format!("MIGRATE slow.test {} key 0 2000 COPY REPLACE", target.port());
    wait::until("MIGRATE succeeds", || source.run(&migrate).to_string() == "OK");
}

const FAILED: &str = "The DNS resolver has failed for 'db.test': Name or service not known. Using its last address";

fn begin_outage(server: &Server) {
    std::fs::write(server.file("outage"), "").unwrap();
}

#[test]
fn a_replica_returns_to_the_last_address_but_does_not_copy_a_stranger_there() {
    let (builder, _library) = with_slow_resolver();
    let (mut primary, replica) = (Server::start(&["--repl-diskless-sync-delay", "0", "--save", ""]), builder.server());
    replica.connect().expect(&format!("REPLICAOF db.test {}", primary.port()), "OK");
    replica.wait_for_sync();
    begin_outage(&replica);
    primary.connect().expect("CLIENT KILL TYPE replica", "(integer) 1");
    primary.connect().expect("SET key value", "OK");
    wait::until("the write arrives", || replica.run("EXISTS key").to_string() == "(integer) 1");

    primary.kill_and_restart();
    replica.wait_for_log("Refusing a full sync until the DNS resolver confirms the primary's address");
    assert_eq!((replica.run("DBSIZE").integer(), replica.log().matches(FAILED).count()), (1, 1));
    std::fs::remove_file(replica.file("outage")).unwrap();
    replica.wait_for_log("The DNS resolver answers for 'db.test' again");
    replica.wait_for_sync();
}

#[test]
fn a_replica_does_not_take_a_stranger_for_its_primary_by_the_number_of_keys() {
    for keys in [0, 1] {
        let (builder, _library) = with_slow_resolver();
        let (mut primary, replica) = (Server::start(&["--repl-diskless-sync-delay", "0"]), builder.server());
        (0..keys).for_each(|_| primary.connect().expect("SET key value", "OK"));
        replica.connect().expect(&format!("REPLICAOF db.test {}", primary.port()), "OK");
        replica.wait_for_sync();
        begin_outage(&replica);
        primary.kill();

        // It loads an AOF without a replication ID, as a restarted primary of Valkey does.
        std::fs::write(primary.file("appendonly.aof"), "*3\r\n$3\r\nSET\r\n$5\r\nother\r\n$1\r\nv\r\n").unwrap();
        primary.add_arguments(&["--appendonly", "yes"]);
        primary.boot();
        assert_eq!(primary.info("master_repl_origin"), "untracked");
        let is_refused = || replica.log().contains("Refusing a full sync until the DNS resolver");
        wait::until("the replica decides", || is_refused() || primary.info("sync_full") != "0");
        assert!(is_refused(), "with {keys} keys");
    }
}

#[test]
fn migrate_moves_no_key_to_the_last_address() {
    let (builder, _library) = with_slow_resolver();
    let (source, mut target) = (builder.server(), Server::start(&[]));
    source.connect().expect("MSET a 1 b 2", "OK");
    source.connect().expect(&format!("MIGRATE db.test {} a 0 60000", target.port()), "OK");
    begin_outage(&source);
    target.kill_and_restart();
    let migrate = format!("MIGRATE db.test {} b 0 60000", target.port());
    source.connect().expect(&migrate, "(error) IOERR error or timeout connecting to the client");
    assert_eq!([&source, &target].map(|server| server.run("EXISTS b").integer()), [1, 0]);
    std::fs::remove_file(source.file("outage")).unwrap();
    source.connect().expect(&migrate, "OK");
}

#[test]
fn a_site_returns_to_the_last_address() {
    let (builder, _library) = with_slow_resolver();
    let (a, b) = (builder.config("site-name a").server(), Server::start(&["--site-name", "b"]));
    a.connect().expect(&format!("CONFIG SET site-peers b=db.test:{}", b.port()), "OK");
    b.connect().expect(&format!("CONFIG SET site-peers a=127.0.0.1:{}", a.port()), "OK");
    a.connect().expect("SITE WAIT 0", "(integer) 1");
    begin_outage(&a);
    assert!(b.run("CLIENT KILL TYPE normal").integer() > 0);
    a.wait_for_log(FAILED);
    wait::until("a write arrives", || {
        a.run("SET key value");
        b.run("GET key").to_string().contains("value")
    });
}

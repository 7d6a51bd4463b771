//! The server under the system call filter of Debian's `redis-server.service`, which kills it at a forbidden call.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;

use e2e::{Program, Server, ports, require, wait};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::support::{http, tls};

/// Our server behind the filter, with further `changes` such as `+@chown`. The directory has the launcher.
fn filtered(changes: &str) -> (Program, TempDir) {
    require::tool("systemd-analyze");
    let directory = tempfile::tempdir().unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/slow/server/syscall_filter.py");
    let (launcher, server) = (directory.path().join("redis-server"), Program::ours().folder().join("redis-server"));
    let python = require::tool("python3").get_program().display().to_string();
    let line = format!("#!/bin/sh\nexec {python} '{}' '{changes}' '{}' \"$@\"\n", script.display(), server.display());
    // Written by another process: a descriptor of ours could reach a child of another test, and make `exec` fail.
    let mut install = require::tool("install");
    fs::write(directory.path().join("text"), line).unwrap();
    assert!(install.arg(directory.path().join("text")).arg(&launcher).status().unwrap().success());
    (Program::named_by(&launcher), directory)
}

fn read_a_large_value_often(server: &Server) -> std::io::Result<()> {
    let (mut client, value) = (server.connect(), vec![b'x'; 1_000_000]);
    client.call(&[b"SET".as_slice(), b"large", &value])?;
    (0..8).try_for_each(|_| client.call(&["GET", "large"]).map(|reply| assert!(reply.bytes() == Some(&value))))
}

#[test]
fn a_primary_and_its_replica_survive_their_features() {
    let (program, _launcher) = filtered("");
    let (metrics, secure) = (ports::claim(), ports::claim());
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(tls::text);
    let text = format!(
        "port PORT\nbind 127.0.0.1\nunixsocket socket\nthreads 2\nenable-debug-command yes\nrepl-diskless-sync-delay 0\n\
         metrics-port {metrics}\ntls-port {secure}\ntls-cert-file '{certificate}'\ntls-key-file '{key}'\n\
         tls-ca-cert-file '{authority}'\n"
    );
    let mut primary = Server::configured(&program, "server.conf", &text);
    let mut replica = Server::start_program(&program, &["--replicaof", "localhost", &primary.port().to_string()]);
    replica.wait_for_sync();
    read_a_large_value_often(&primary).unwrap();
    let mut client = primary.connect();
    for line in [
        "EVAL \"for i = 1, 5000 do redis.call('SADD', KEYS[1], 'm' .. i) end\" 1 set",
        "UNLINK set",
        "SAVE",
        "DEBUG RELOAD",
        "FLUSHALL ASYNC",
        "MEMORY PURGE",
        "CONFIG SET maxclients 12000 watchdog-period 10000 appendfsync always appendonly yes",
        "CONFIG REWRITE",
        "INFO everything",
    ] {
        assert!(!client.run(line).is_error(), "{line}");
    }
    for (line, field) in [("BGREWRITEAOF", "aof_rewrite_in_progress"), ("BGSAVE SCHEDULE", "rdb_bgsave_in_progress")] {
        wait::until(line, || !client.run(line).is_error());
        primary.wait_for_info(field, "0");
    }
    primary.wait_for_info("lazyfree_pending_objects", "0");
    assert!(http::get(metrics, "/metrics").contains("redis_up 1"));
    assert_eq!(tls::call(secure, Some("client"), &["SET", "last", "1"]), tls::simple("OK"));
    wait::until("the replica to have the last write", || replica.run("EXISTS last").to_string() == "(integer) 1");
    assert!(replica.shut_down("SAVE").success() && primary.shut_down("SAVE").success());
}

#[test]
fn a_file_of_another_owner_is_replaced_and_keeps_its_owner_where_the_filter_allows_it() {
    require::root();
    for (changes, expect) in [("", (0, 0o600)), ("+@chown", (1, 0o640))] {
        let (program, _launcher) = filtered(changes);
        let server = Server::start_program(&program, &[]);
        let (mut client, file) = (server.connect(), server.file("dump.rdb"));
        client.expect("SAVE", "OK");
        chown(&file, Some(1), Some(1)).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        client.expect("SAVE", "OK");
        let saved = fs::metadata(&file).unwrap();
        assert_eq!((saved.uid(), saved.mode() & 0o777), expect, "{changes}");
    }
}

#[test]
fn a_socket_group_that_the_filter_forbids_is_a_startup_error() {
    let (program, _launcher) = filtered("");
    let mut server = Server::prepare(&program, &["--unixsocket", "socket", "--unixsocketgroup", "daemon"]);
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1));
    assert!(server.log().contains("chown: Operation not permitted"), "{}", server.log());
}

#[test]
fn vmsplice_is_called_only_while_zero_copy_replies_is_on() {
    let (program, _launcher) = filtered("-vmsplice -splice");
    let mut server = Server::start_program(&program, &["--zero-copy-replies", "no"]);
    read_a_large_value_often(&server).unwrap();
    server.connect().expect("CONFIG SET zero-copy-replies yes", "OK");
    assert!(read_a_large_value_often(&server).is_err());
    assert_eq!(server.wait_for_end().signal(), Some(Signal::SYS.as_raw()));
}

//! `CONFIG CHECK` and `SHUTDOWN RESTART` refuse a start that would fail, or leave the server worse than it is.

use std::fs;
use std::net::TcpListener;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;

use e2e::{Builder, Program, Server, members, ports, wait};

use crate::support::tls::text;

const BASE: &str = "port PORT\nbind 127.0.0.1\nthreads 1\n";

fn start(lines: &str) -> Server {
    Server::configured(&Program::ours(), "main.conf", &format!("{BASE}{lines}\n"))
}

fn edit(server: &Server, lines: &str) {
    let text = format!("{BASE}{lines}\n").replace("PORT", &server.port().to_string());
    fs::write(server.file("main.conf"), text).unwrap();
}

/// Both commands fail with this text, and the server keeps running.
#[track_caller]
fn assert_refused(server: &Server, text: &str) {
    let mut client = server.connect();
    for line in ["CONFIG CHECK", "SHUTDOWN RESTART"] {
        let reply = client.run(line);
        assert!(reply.is_error() && reply.to_string().contains(text), "{line}: {reply}");
    }
    client.expect("PING", "PONG");
}

#[track_caller]
fn assert_passes(server: &Server) {
    server.connect().expect("CONFIG CHECK", "OK");
}

/// For an edit that would lock clients out. The server may not have noticed yet that earlier connections are closed.
#[track_caller]
fn assert_passes_without_clients(server: &Server) {
    let mut client = server.connect();
    client.run("CLIENT KILL TYPE normal");
    client.expect("CONFIG CHECK", "OK");
}

/// The directives of a test certificate and a CA.
fn credentials(name: &str, authority: &str) -> String {
    let [certificate, key, authority] = [format!("{name}.crt"), format!("{name}.key"), authority.to_owned()];
    let [certificate, key, authority] = [certificate, key, authority].map(|file| text(&file));
    format!("tls-cert-file '{certificate}'\ntls-key-file '{key}'\ntls-ca-cert-file '{authority}'")
}

#[test]
fn no_listener_may_be_occupied() {
    e2e::rubellite_only!("CONFIG CHECK");
    let boot = |lines: &str| {
        let mut server = Server::prepare_member_file("main.conf", &format!("{BASE}{lines}\n"));
        server.boot();
        server
    };
    let (cluster, aof) = ("cluster-enabled yes", "appendonly yes");
    let (node, server, port) = (boot(cluster), boot(aof), ports::claim());
    let group = format!("{aof}\ngroup shop 127.0.0.1:PORT 127.0.0.2:PORT 127.0.0.3:PORT");
    for (server, name, taken, lines) in [
        (&server, "port", port, format!("{aof}\nport {port}")),
        (&server, "tls-port", port, format!("{aof}\ntls-port {port}\n{}", credentials("server", "authority.crt"))),
        (&server, "metrics-port", port, format!("{aof}\nmetrics-bind 127.0.0.1\nmetrics-port {port}")),
        (&server, "console-port", port, format!("{aof}\nconsole-bind 127.0.0.1\nconsole-port {port}")),
        (&node, "cluster-port", port, format!("{cluster}\ncluster-port {port}")),
        (&server, "group-port", port, format!("{group}\ngroup-port {port}")),
        (&server, "Sentinel port", members::sentinel(&server).port(), group.clone()),
    ] {
        edit(server, &lines);
        let other = TcpListener::bind(("127.0.0.1", taken)).unwrap();
        assert_refused(server, &format!("its {name}: Address already in use"));
        ports::release(other);
        assert_passes_without_clients(server);
    }
    edit(&server, &format!("{aof}\nmetrics-bind 127.0.0.1\nmetrics-port PORT"));
    assert_refused(&server, "its metrics-port: its port is there too");
    edit(&server, &format!("{aof}\nunixsocket other.sock"));
    let _other = UnixListener::bind(server.file("other.sock")).unwrap();
    assert_refused(&server, "its unixsocket");
    assert_passes(&start("unixsocket own.sock"));
}

#[test]
fn an_input_that_is_a_pipe_cannot_be_read_again() {
    e2e::rubellite_only!("CONFIG CHECK");
    let server = start("");
    assert!(Command::new("mkfifo").arg(server.file("secret.pipe")).status().unwrap().success());
    for line in ["include secret.pipe", "include *.pipe", "aclfile secret.pipe"] {
        edit(&server, line);
        assert_refused(&server, "secret.pipe is not in a regular file");
    }
    edit(&server, "include /dev/null");
    assert_passes(&server);
}

#[test]
fn a_file_that_a_start_would_refuse_is_not_reported_as_rewritten() {
    e2e::rubellite_only!("the refusal of CR-only line endings");
    let server = start("");
    fs::write(server.file("main.conf"), BASE.replace('\n', "\r")).unwrap();
    assert!(server.run("CONFIG REWRITE").to_string().contains("carriage return"));
}

#[test]
fn a_login_stays_necessary() {
    e2e::rubellite_only!("CONFIG CHECK");
    // With `shared-config`, the edit would apply only after the start.
    for (lines, is_saved) in [("", false), ("", true), ("shared-config yes\nmember-password between", true)] {
        let mut server = start(lines);
        server.connect().expect("CONFIG SET requirepass secret", "OK");
        server.set_password("secret");
        if is_saved {
            server.connect().expect("CONFIG REWRITE", "OK");
            assert_passes(&server);
            edit(&server, lines);
        }
        assert_refused(&server, "without a password, because neither requirepass");
        edit(&server, &format!("{lines}\nuser default off"));
        assert_passes_without_clients(&server);
        edit(&server, lines);
        let mut client = server.connect();
        client.expect("CONFIG SET requirepass ''", "OK");
        client.expect("CONFIG CHECK", "OK");
    }
    let port = ports::claim();
    let lines = format!("tls-port {port}\n{}", credentials("server", "authority.crt"));
    let server = start(&lines);
    let mut client = server.connect();
    client.run("CLIENT KILL TYPE normal");
    client.expect("CONFIG SET port 0", "OK");
    assert!(client.run("CONFIG CHECK").to_string().contains("without a certificate or a password"));
    edit(&server, &format!("{lines}\nrequirepass secret"));
    client.expect("CONFIG CHECK", "OK");
}

#[test]
fn the_data_must_fit_unless_they_are_evicted_or_did_not_before() {
    e2e::rubellite_only!("CONFIG CHECK");
    let server = start("maxmemory 4gb");
    let mut client = server.connect();
    client.expect("SELECT 9", "OK");
    client.expect(&format!("SET key {}", "x".repeat(60_000)), "OK");
    (0..100).for_each(|n| client.expect(&format!("COPY key {n}"), "(integer) 1"));
    client.call(&["SET", "large", &"y".repeat(6 << 20)]).unwrap();
    let volatile = "maxmemory 4mb\nmaxmemory-policy volatile-lru";
    for (lines, text) in [("databases 9", "at least 10"), ("maxmemory 4mb", "fall to 4.00M"), (volatile, "maxmemory")] {
        edit(&server, lines);
        assert_refused(&server, text);
    }
    for lines in ["databases 10", "maxmemory 1gb", "maxmemory 4mb\nmaxmemory-policy allkeys-lru"] {
        edit(&server, lines);
        assert_passes(&server);
    }
    (0..100).for_each(|n| client.expect(&format!("EXPIRE {n} 9999"), "(integer) 1"));
    edit(&server, volatile);
    assert_passes(&server);
    client.expect("CONFIG SET maxmemory 4mb", "OK");
    for lines in ["maxmemory 4mb", "maxmemory 5mb"] {
        edit(&server, lines);
        assert_passes(&server);
    }

    let server = start("shared-config yes\nmaxmemory 4gb");
    server.connect().expect("CONFIG SET maxmemory 4gb", "OK");
    server.connect().call(&["SET", "large", &"y".repeat(6 << 20)]).unwrap();
    edit(&server, "shared-config yes\nmaxmemory 4mb");
    assert_refused(&server, "maxmemory would fall");
}

#[test]
fn an_edit_of_a_shared_min_replicas_to_write_must_not_stop_writes() {
    e2e::rubellite_only!("CONFIG CHECK");
    let (primary, replica) = (start("shared-config yes"), start(""));
    replica.follow(primary.port());
    primary.connect().expect("CONFIG SET min-replicas-to-write 0", "OK");
    edit(&primary, "shared-config yes\nmin-replicas-to-write 1");
    assert_passes(&primary);
    edit(&primary, "shared-config yes\nmin-replicas-to-write 2");
    assert_refused(&primary, "min-replicas-to-write would rise to 2");
    primary.connect().expect("CONFIG SET min-replicas-to-write 3", "OK");
    assert_passes(&primary);
}

#[test]
fn the_aof_must_not_name_a_database_that_is_left_out() {
    e2e::rubellite_only!("CONFIG CHECK");
    for preamble in ["yes", "no"] {
        let lines = format!("appendonly yes\naof-use-rdb-preamble {preamble}");
        let server = start(&lines);
        let rewrite = || {
            assert!(!server.run("BGREWRITEAOF").is_error());
            server.wait_for_info("aof_rewrite_in_progress", "0");
        };
        let mut client = server.connect();
        client.call(&["SET", "large", &String::from_iter((0..200_000).map(|n| n.to_string()))]).unwrap();
        edit(&server, &format!("{lines}\ndatabases 9"));
        assert_passes(&server);
        // The start would flush database 0.
        ["SELECT 9", "FLUSHDB"].into_iter().for_each(|line| client.expect(line, "OK"));
        assert_refused(&server, "the AOF still has writes to database 9");
        // The start would fail on a snapshot.
        client.expect("SET key value", "OK");
        rewrite();
        ["SELECT 0", "FLUSHALL"].into_iter().for_each(|line| client.expect(line, "OK"));
        assert_refused(&server, "the AOF still has writes to database 9");
        rewrite();
        assert_passes(&server);
    }
}

#[test]
fn the_connected_clients_must_be_able_to_return() {
    e2e::rubellite_only!("CONFIG CHECK");
    for sharing in ["", "shared-config yes\nmember-password between"] {
        let base = format!("{sharing}\nunixsocket own.sock\nuser idle on >word");
        let user = format!("{base}\nuser app on >old +@all");
        let server = start(&user);
        let mut clients = Vec::from_fn(5, |_| server.connect());
        clients.iter_mut().for_each(|client| client.expect("AUTH app old", "OK"));
        clients[0].expect("ACL SETUSER default", "OK");
        clients[0].expect("CONFIG SET maxclients-per-user 0", "OK");
        let _local = UnixStream::connect(server.file("own.sock")).unwrap();
        wait::until("the local client", || server.run("CLIENT LIST").text().contains("own.sock"));
        for (lines, text) in [
            (format!("{user}\nmaxclients 4"), "maxclients would fall to 4"),
            (format!("{user}\nmaxclients-per-user 4"), "maxclients-per-user would fall to 4"),
            (format!("{user}\nport {}", ports::claim()), "port or bind would change"),
            (format!("{user}\nbind 127.0.0.2"), "port or bind would change"),
            (format!("{user}\nunixsocket other.sock"), "unixsocket would change"),
            (user.replace(">old", ">new"), "the user app"),
            (user.replace("app on", "app off"), "the user app"),
            (base.clone(), "the user app"),
        ] {
            edit(&server, &lines);
            assert_refused(&server, text);
            assert_eq!(server.run("CONFIG CHECK DETAILS").field("code"), "clients");
        }
        for lines in [format!("{user} >new\nmaxclients 50\nmaxclients-per-user 5"), user.replace("idle on", "idle off")]
        {
            edit(&server, &lines);
            assert_passes(&server);
        }
    }
}

#[test]
fn a_member_keeps_the_port_of_its_listed_address() {
    e2e::rubellite_only!("CONFIG CHECK");
    let group = Builder::ours().config_file().members(3);
    let (member, other) = (&group.servers[1], ports::claim_member_row(1));
    let text = fs::read_to_string(member.file("server.conf")).unwrap();
    fs::write(member.file("server.conf"), format!("{text}port {other}\n")).unwrap();
    assert_refused(member, &format!("port would change, but the group lists this member as {}", member.address()));
    fs::write(member.file("server.conf"), text).unwrap();
    assert_passes(member);
}

#[test]
fn every_file_of_the_aof_must_be_there() {
    e2e::rubellite_only!("CONFIG CHECK");
    let server = start("appendonly yes\nsave ''");
    server.connect().expect("SET key value", "OK");
    for (rewrites, part) in [("1", ".base."), ("2", ".manifest")] {
        let files = fs::read_dir(server.file("appendonlydir")).unwrap().map(|entry| entry.unwrap().path());
        let files = files.filter(|path| path.file_name().unwrap().to_string_lossy().contains(part));
        files.for_each(|path| fs::remove_file(path).unwrap());
        // The server repairs that by itself after some seconds.
        let reply = server.run("CONFIG CHECK").to_string();
        let is_repaired = server.info("aof_rewrites") == rewrites;
        assert!(is_repaired || reply.contains("a file of the AOF has been deleted"), "{part}: {reply}");
        if !is_repaired {
            server.run("BGREWRITEAOF");
        }
        wait::until("a complete AOF", || !server.run("CONFIG CHECK").is_error());
        server.wait_for_info("aof_rewrite_in_progress", "0");
    }
}

#[test]
fn a_replica_stays_one_with_a_login_that_its_primary_accepts() {
    e2e::rubellite_only!("CONFIG CHECK");
    let (primary, replica) = (Builder::ours().password("right").server(), start("primaryauth right"));
    replica.follow(primary.port());
    assert_refused(&replica, "replicaof is missing");
    let follow = format!("replicaof 127.0.0.1 {}", primary.port());
    for (lines, text) in [
        (follow.clone(), "primaryauth"),
        (format!("{follow}\nprimaryauth wrong"), "would refuse the next login"),
        (format!("replicaof 127.0.0.1 {}\nprimaryauth right", ports::claim()), "replicaof would change"),
    ] {
        edit(&replica, &lines);
        assert_refused(&replica, text);
    }
    edit(&replica, &format!("{follow}\nprimaryauth right"));
    assert_passes(&replica);
    // Neither a login that fails already nor a primary that is down is a reason.
    edit(&replica, &format!("{follow}\nprimaryauth wrong"));
    replica.connect().expect("CONFIG SET primaryauth other", "OK");
    assert_passes(&replica);
    replica.connect().expect("CONFIG SET primaryauth right", "OK");
    drop(primary);
    assert_passes(&replica);
}

#[test]
fn a_restart_corrects_a_member_password_that_is_refused() {
    e2e::rubellite_only!("CONFIG CHECK");
    let primary = start("member-password right");
    let follow = format!("replicaof 127.0.0.1 {}", primary.port());
    let replica = start(&format!("{follow}\nmember-password wrong"));
    edit(&replica, &format!("{follow}\nmember-password other"));
    assert_refused(&replica, "member-password");
    edit(&replica, &format!("{follow}\nmember-password right"));
    assert_passes(&replica);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn peers_must_accept_the_next_certificates() {
    e2e::rubellite_only!("CONFIG CHECK");
    let (_primary, port) = crate::support::tls::server(&["--tls-auth-clients", "no"]);
    let follow = format!("replicaof 127.0.0.1 {port}\ntls-replication yes\ntls-auth-clients no");
    let replica = start(&format!("{follow}\n{}", credentials("server", "authority.crt")));
    let both = ["authority.crt", "stranger.crt"].map(|name| fs::read(text(name)).unwrap());
    fs::write(replica.file("both.crt"), both.concat()).unwrap();
    let with_both = |name| format!("{}\ntls-ca-cert-file both.crt", credentials(name, "authority.crt"));
    for (lines, text) in [
        (credentials("foreign", "authority.crt"), "same CA would reject the certificate"),
        (credentials("expired", "authority.crt"), "expired.crt"),
        (credentials("foreign", "stranger.crt"), "would not connect with the next certificates"),
        (with_both("foreign"), "present CA would reject the certificate"),
        ("tls-replication no".to_owned(), "tls-replication would be off"),
    ] {
        edit(&replica, &format!("{follow}\n{lines}"));
        assert_refused(&replica, text);
    }
    // The steps that replace a CA.
    for lines in [credentials("renewed", "authority.crt"), with_both("server")] {
        edit(&replica, &format!("{follow}\n{lines}"));
        assert_passes(&replica);
    }
    replica.connect().expect("CONFIG SET tls-ca-cert-file both.crt", "OK");
    edit(&replica, &format!("{follow}\n{}", with_both("foreign")));
    assert_passes(&replica);

    let stranded = start(&format!("{follow}\n{}", credentials("foreign", "stranger.crt")));
    edit(&stranded, &format!("{follow}\n{}", credentials("server", "authority.crt")));
    assert_passes(&stranded);
}

/// Only the bus of the other node asks for a certificate, and only that node lacks the second CA.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_cluster_bus_of_a_peer_must_accept_the_next_certificate() {
    e2e::rubellite_only!("CONFIG CHECK");
    let lines = |(tls, bus): (u16, u16)| {
        let ports = format!("cluster-enabled yes\ncluster-port {bus}\ntls-port {tls}");
        format!("{ports}\ntls-cluster yes\ntls-auth-clients no\n{}", credentials("server", "authority.crt"))
    };
    let [own, other] = [(); 2].map(|()| (ports::claim(), ports::claim()));
    let (node, _other) = (start(&lines(own)), start(&lines(other)));
    let both = ["authority.crt", "stranger.crt"].map(|name| fs::read(text(name)).unwrap());
    fs::write(node.file("both.crt"), both.concat()).unwrap();
    node.connect().expect("CONFIG SET tls-ca-cert-file both.crt", "OK");
    node.connect().expect(&format!("CLUSTER MEET 127.0.0.1 {} {}", other.0, other.1), "OK");
    wait::until("the other node", || node.run("CLUSTER NODES").text().matches("master").count() == 2);
    assert_passes(&node);
    edit(&node, &format!("{}\n{}\ntls-ca-cert-file both.crt", lines(own), credentials("foreign", "authority.crt")));
    assert_refused(&node, &format!("127.0.0.1:{} would not connect", other.1));
}

#[test]
#[cfg(target_os = "linux")]
fn a_restart_leaves_no_check_behind() {
    use std::os::unix::fs::{PermissionsExt, symlink};
    e2e::rubellite_only!("CONFIG CHECK");
    let server = Server::prepare_file(&Program::ours(), "main.conf", BASE);
    let (path, binary) = (server.file("redis-server"), Program::ours().folder().join("redis-server"));
    symlink(&binary, &path).unwrap();
    let mut command = Command::new(&path);
    command.arg("main.conf").current_dir(server.folder());
    let shell = e2e::Shell::open(command);
    shell.wait_for("Ready to accept connections");
    // The first check hangs.
    fs::remove_file(&path).unwrap();
    fs::write(&path, "#!/bin/sh\n: >begun\nexec sleep 600\n").unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    let mut client = server.connect();
    client.send(&["CONFIG", "CHECK"]).unwrap();
    wait::until("the check", || server.file("begun").exists());
    fs::remove_file(&path).unwrap();
    symlink(&binary, &path).unwrap();
    assert!(server.connect().call(&["SHUTDOWN", "RESTART"]).is_err(), "the connection ends");
    server.wait_for_info("loading", "0");
    assert_eq!(e2e::children(server.info("process_id").parse().unwrap()), [0; 0]);
}

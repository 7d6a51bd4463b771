//! TLS with real processes: who gets in, what each side hears when nobody does, certificates that are exchanged, and failovers
//! together with a peer.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};

use client::{Address, Caller, Client, Options, Value};
use e2e::{Output, Program, Server, absent, wait};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tls::Flags;

fn certificate(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tls/certificates").join(name)
}

fn text(name: &str) -> String {
    certificate(name).to_str().expect("our own paths are text").to_owned()
}

/// The authority, the certificate and the key of a client.
pub fn client_files() -> [String; 3] {
    ["authority.crt", "client.crt", "client.key"].map(text)
}

/// A server with a port for TLS beside the plain one, which it tells as the second value.
pub fn server(more: &[&str]) -> (Server, u16) {
    let port = e2e::ports::claim();
    let number = port.to_string();
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(text);
    let mut words = vec!["--tls-port", &number, "--tls-cert-file", &certificate, "--tls-key-file", &key];
    words.extend(["--tls-ca-cert-file", &authority]);
    words.extend(more);
    (Server::start(&words), port)
}

fn options(name: Option<&str>) -> Options {
    let flags = Flags {
        ca_file: Some(certificate("authority.crt")),
        cert_file: name.map(|name| certificate(&format!("{name}.crt"))),
        key_file: name.map(|name| certificate(&format!("{name}.key"))),
        ..Flags::default()
    };
    Options { secure: Some(Caller::new(&flags).unwrap()), ..Options::default() }
}

fn call(port: u16, name: Option<&str>, words: &[&str]) -> Result<Value, String> {
    let mut client = Client::connect(&Address::tcp("127.0.0.1", port), &options(name)).map_err(|e| e.to_string())?;
    client.call(words).map_err(|e| e.to_string())
}

fn simple(text: &str) -> Result<Value, String> {
    Ok(Value::Simple(text.as_bytes().to_vec()))
}

#[test]
fn both_sides_say_why_nobody_gets_in() {
    let (server, port) = server(&[]);
    assert_eq!(call(port, Some("client"), &["PING"]), simple("PONG"));
    assert_eq!(call(port, None, &["PING"]), Err("the other side requires a certificate".to_owned()));
    server.wait_for_log(
        "Error accepting a client connection: no certificate was shown, and one is required (addr=127.0.0.1:",
    );
    let refused = call(port, Some("foreign"), &["PING"]);
    assert_eq!(refused, Err("the other side does not trust the authority of our certificate".to_owned()));
    server.wait_for_log("was not signed by an authority that is trusted here");
    // Plain text on the port for TLS, and the reverse.
    let mut plain = TcpStream::connect(("127.0.0.1", port)).unwrap();
    plain.write_all(b"PING\r\n").unwrap();
    let mut answer = String::new();
    plain.read_to_string(&mut answer).unwrap();
    assert_eq!(answer, "-ERR I/O error: this port speaks TLS, and what has come is plain text\r\n");
    server.wait_for_log("it does not speak TLS, and this port does");
    let refused = call(server.port(), None, &["PING"]);
    assert_eq!(refused, Err("the other side does not speak TLS on this connection".to_owned()));
}

#[test]
fn certificates_are_exchanged_under_open_connections() {
    let (server, port) = server(&["--tls-auth-clients", "optional", "--tls-auth-clients-user", "CN"]);
    server.run("ACL SETUSER Client-only on allcommands allkeys");
    let mut before = Client::connect(&Address::tcp("127.0.0.1", port), &options(Some("client"))).unwrap();
    assert_eq!(before.call(&["ACL", "WHOAMI"]).unwrap(), Value::Bulk(b"Client-only".to_vec()));
    let folder = server.folder().to_owned();
    let put = |name: &str| {
        for kind in ["crt", "key"] {
            std::fs::copy(certificate(&format!("{name}.{kind}")), folder.join(format!("own.{kind}"))).unwrap();
        }
    };
    put("server");
    server.run("CONFIG SET tls-cert-file own.crt tls-key-file own.key tls-auto-reload-interval 1");
    put("expired");
    server.wait_for_log("TLS materials reloaded successfully");
    server.wait_for_log("A certificate has expired: own.crt");
    assert_eq!(call(port, None, &["PING"]), Err("the certificate of the other side has expired".to_owned()));
    // A large value, so that more is under way than a socket takes.
    let large = "x".repeat(5_000_000);
    assert!(before.call(&["SET", "k", &large]).unwrap().is_ok());
    assert_eq!(before.call(&["GET", "k"]).unwrap(), Value::Bulk(large.into_bytes()));
    // What cannot be read changes nothing.
    let refused = server.run("CONFIG SET tls-cert-file none.crt").to_string();
    assert!(refused.contains("Unable to update TLS configuration. Check server logs."), "{refused}");
    server.run("CONFIG SET tls-port 0");
    assert!(call(port, None, &["PING"]).unwrap_err().contains("refused"));
    assert_eq!(before.call(&["PING"]).unwrap(), Value::Simple(b"PONG".to_vec()));
}

#[test]
fn a_replica_follows_over_tls() {
    let (primary, port) = server(&["--tls-replication", "yes"]);
    let (replica, _) = server(&["--tls-replication", "yes"]);
    primary.run("SET k v");
    replica.run(&format!("REPLICAOF 127.0.0.1 {port}"));
    wait::until("the replica has the key", || replica.run("GET k").to_string().contains('v'));
    // Where TLS is not spoken, the log names the cause.
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port()));
    replica.wait_for_log("the other side does not speak TLS on this connection");
}

/// As in a failover: the primary stands still, and the system takes connections for it.
#[test]
fn a_replica_leaves_a_handshake_that_hangs_when_it_is_given_another_primary() {
    let (_primary, port) = server(&["--repl-diskless-sync-delay", "0"]);
    let (replica, _) = server(&["--tls-replication", "yes", "--repl-timeout", "3600"]);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", silent.local_addr().unwrap().port()));
    let _hangs = silent.accept().unwrap();
    replica.run(&format!("REPLICAOF 127.0.0.1 {port}"));
    replica.wait_for_info("master_link_status", "up");
}

fn connect(port: u16) -> Client {
    Client::connect(&Address::tcp("127.0.0.1", port), &options(Some("client"))).unwrap()
}

#[test]
fn no_command_fails_while_certificates_are_exchanged() {
    let (server, port) = server(&[]);
    let (mut lasting, mut sent, mut serials) = (connect(port), 0, BTreeSet::new());
    std::thread::scope(|scope| {
        let exchanges = scope.spawn(|| {
            let mut admin = server.connect();
            for name in ["client", "server"].repeat(3) {
                let [certificate, key] = ["crt", "key"].map(|kind| text(&format!("{name}.{kind}")));
                admin.expect(&format!("CONFIG SET tls-cert-file '{certificate}' tls-key-file '{key}'"), "OK");
                let before = admin.run("INCRBY n 0").integer();
                wait::until("new clients", || admin.run("INCRBY n 0").integer() >= before + 4);
            }
        });
        while !exchanges.is_finished() {
            let mut new = connect(port);
            for client in [&mut lasting, &mut new] {
                sent += 1;
                assert_eq!(client.call(&["INCR", "n"]).unwrap(), Value::Integer(sent));
            }
            serials.insert(new.stream().peer_validity().unwrap().serial);
        }
    });
    assert_eq!(serials.len(), 2);
}

/// CVE-2026-56684 of Valkey, CVE-2026-81934 of Redis.
#[test]
fn clients_with_unread_records_may_end_each_other() {
    let (server, port) = server(&[]);
    let filler = "x".repeat(20_000);
    let requests = [vec!["SET", "k", &filler], vec!["CLIENT", "KILL", "TYPE", "normal"], vec!["SET", "k", &filler]];
    let mut clients: Vec<Client> = (0..8).map(|_| connect(port)).collect();
    clients.iter_mut().for_each(|client| drop(client.call(&["PING"]).unwrap()));
    std::thread::scope(|scope| {
        for client in &mut clients {
            scope.spawn(|| client.pipeline(&requests));
        }
    });
    assert!(clients.iter_mut().filter_map(|client| client.call(&["PING"]).ok()).count() <= 1);
    assert_eq!(server.read("STRLEN k").integer(), 20_000);
}

/// The file of a server or Sentinel that speaks mutual TLS and nothing else.
fn only_tls(more: &str) -> String {
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(text);
    format!(
        "bind 127.0.0.1\nport 0\ntls-port PORT\ntls-replication yes\ntls-auth-clients yes\ntls-cert-file '{certificate}'\n\
         tls-key-file '{key}'\ntls-ca-cert-file '{authority}'\n{more}\n"
    )
}

/// Valkey, or else Redis, if it was built with TLS: then it gets as far as to miss a certificate.
fn peer_with_tls() -> Option<Program> {
    let found = Program::peers().into_iter().rev().find(|peer| {
        let mut server = Server::prepare(peer, &["--tls-port", &e2e::ports::claim().to_string()]);
        server.spawn();
        server.wait_for_end();
        server.log().contains("tls-cert-file")
    });
    if found.is_none() {
        absent("no peer speaks TLS");
    }
    found
}

fn wait_for_info(server: &Server, part: &str) {
    wait::until(part, || {
        call(server.port(), Some("client"), &["INFO"])
            .is_ok_and(|info| info.as_str().is_some_and(|info| info.contains(part)))
    });
}

/// A primary that has the key `k`, and a replica that has taken its copy.
fn pair(leads: &Program, follows: &Program) -> (Server, Server) {
    let primary = Server::configured(leads, "server.conf", &only_tls("repl-diskless-sync-delay 0"));
    let port = primary.port();
    assert_eq!(call(port, Some("client"), &["SET", "k", "v"]), simple("OK"));
    let replica = Server::configured(follows, "server.conf", &only_tls(&format!("replicaof 127.0.0.1 {port}")));
    wait_for_info(&replica, "master_link_status:up");
    (primary, replica)
}

#[test]
fn a_peer_follows_and_is_followed_and_each_is_asked_by_the_cli_of_the_other() {
    let Some(peer) = peer_with_tls() else { return };
    let [authority, certificate, key] = client_files();
    let ask = |program: &Program, server: &Server, words: &[&str]| {
        let mut cli = program.cli();
        cli.args(["--tls", "--cacert", &authority, "--cert", &certificate, "--key", &key]);
        cli.args(["-p", &server.port().to_string()]).args(words);
        Output::of(cli).stdout
    };
    for (leads, follows) in [(&peer, &Program::ours()), (&Program::ours(), &peer)] {
        let (primary, replica) = pair(leads, follows);
        assert_eq!(ask(follows, &primary, &["APPEND", "k", "w"]), "2\n");
        wait::until("copy and stream have arrived", || ask(leads, &replica, &["GET", "k"]) == "vw\n");
    }
}

/// Two Sentinels, which must agree, replace a primary that was killed.
fn fail_over(servers: &Program, sentinels: &Program) {
    let (mut primary, replica) = pair(servers, servers);
    let port = primary.port();
    let watches = only_tls(&format!(
        "sentinel monitor m 127.0.0.1 {port} 2\nsentinel down-after-milliseconds m 2000\nsentinel failover-timeout m 3000"
    ));
    let watchers = [(); 2].map(|()| Server::sentinel(sentinels, &watches));
    watchers.iter().for_each(|sentinel| wait_for_info(sentinel, "slaves=1,sentinels=2"));
    assert!(call(watchers[0].port(), None, &["PING"]).is_err() && call(port, None, &["PING"]).is_err());
    primary.kill();
    watchers.iter().for_each(|sentinel| wait_for_info(sentinel, &format!("address=127.0.0.1:{}", replica.port())));
    assert_eq!(call(replica.port(), Some("client"), &["APPEND", "k", "w"]), Ok(Value::Integer(2)));
}

#[test]
fn the_sentinels_of_a_peer_fail_over_our_servers() {
    let Some(peer) = peer_with_tls() else { return };
    fail_over(&Program::ours(), &peer);
}

#[test]
fn our_sentinels_fail_over_the_servers_of_a_peer() {
    let Some(peer) = peer_with_tls() else { return };
    fail_over(&peer, &Program::ours());
}

/// Some libraries connect, and shake hands with their first command.
#[test]
fn who_has_not_begun_his_handshake_is_not_pushed_out_by_a_crowd() {
    let (server, port) = server(&[]);
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    let mut silent: Vec<_> = (0..1200).map(|_| TcpStream::connect(("127.0.0.1", port)).unwrap()).collect();
    assert_eq!(call(port, Some("client"), &["PING"]), simple("PONG"));
    silent[0].write_all(b"PING\r\n").unwrap();
    server.wait_for_log("it does not speak TLS, and this port does");
}

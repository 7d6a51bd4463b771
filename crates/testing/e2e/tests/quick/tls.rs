//! TLS with real processes: who gets in, what each side hears when nobody does, certificates that are exchanged, and failovers
//! together with a peer.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use client::{Address, Client, Value};
use e2e::wait;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::support::tls::{call, certificate, options, server, simple, text};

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
    assert_eq!(answer, "-ERR I/O error: plaintext connection to a TLS port\r\n");
    server.wait_for_log("plaintext connection to a TLS port");
    let refused = call(server.port(), None, &["PING"]);
    assert_eq!(refused, Err("the other side does not speak TLS on this connection".to_owned()));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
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
#[cfg_attr(not(long_tests), ignore = "long")]
fn certificates_that_other_nodes_would_reject_do_not_replace_working_ones() {
    e2e::rubellite_only!("the check of new certificates");
    // Only the cluster bus asks for this certificate.
    let (server, _) = server(&["--tls-cluster", "yes", "--tls-auth-clients", "no"]);
    let put = |name: &str| {
        let parts = ["crt", "key"].map(|kind| std::fs::read(certificate(&format!("{name}.{kind}"))).unwrap());
        std::fs::write(server.file("next.pem"), parts.concat()).unwrap();
        std::fs::rename(server.file("next.pem"), server.file("own.pem")).unwrap();
    };
    let set = "CONFIG SET tls-client-cert-file own.pem tls-client-key-file own.pem";
    put("client");
    server.connect().expect(&format!("{set} tls-auto-reload-interval 1"), "OK");
    let serial = server.info("tls_client_cert_serial");
    put("foreign");
    server.wait_for_log("TLS materials changed");
    let reply = server.run("CONFIG SET tls-session-cache-size 7").to_string();
    assert!(reply.contains("would reject the certificate"), "{reply}");
    server.wait_for_log("Background TLS reload failed");
    assert_eq!([server.info("tls_last_reload_status"), server.info("tls_client_cert_serial")], ["err", &serial]);
    assert!(server.info("tls_last_reload_error").contains("own.pem"));
    put("renewed");
    server.wait_for_log("TLS materials reloaded successfully");
    assert_eq!(server.info("tls_last_reload_status"), "ok");
    assert_ne!(server.info("tls_client_cert_serial"), serial);
    // From 2020 to 2120.
    assert_eq!(server.info("tls_client_cert_lifetime_seconds"), (36_524 * 86_400_i64).to_string());
}

#[test]
fn a_start_with_a_rejected_certificate_warns_and_any_other_may_replace_it() {
    e2e::rubellite_only!("the check of new certificates");
    let [certificate, key] = ["expired.crt", "expired.key"].map(text);
    let (server, _) = server(&["--tls-replication", "yes", "--tls-cert-file", &certificate, "--tls-key-file", &key]);
    server.wait_for_log("would reject the certificate");
    let [certificate, key] = ["foreign.crt", "foreign.key"].map(text);
    server.connect().expect(&format!("CONFIG SET tls-cert-file '{certificate}' tls-key-file '{key}'"), "OK");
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
    replica.wait_for_sync();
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
    let mut clients = Vec::from_fn(8, |_| connect(port));
    clients.iter_mut().for_each(|client| drop(client.call(&["PING"]).unwrap()));
    std::thread::scope(|scope| {
        for client in &mut clients {
            scope.spawn(|| client.pipeline(&requests));
        }
    });
    assert!(clients.iter_mut().filter_map(|client| client.call(&["PING"]).ok()).count() <= 1);
    assert_eq!(server.read("STRLEN k").integer(), 20_000);
}

/// Some libraries connect, and shake hands with their first command.
#[test]
#[cfg_attr(not(long_tests), ignore = "needs a hard limit above 1,024 open files")]
fn who_has_not_begun_his_handshake_is_not_pushed_out_by_a_crowd() {
    let (server, port) = server(&[]);
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    let mut silent = Vec::from_fn(1200, |_| TcpStream::connect(("127.0.0.1", port)).unwrap());
    assert_eq!(call(port, Some("client"), &["PING"]), simple("PONG"));
    silent[0].write_all(b"PING\r\n").unwrap();
    server.wait_for_log("plaintext connection to a TLS port");
}

#[test]
fn with_the_systems_cas_the_tools_check_the_name() {
    e2e::rubellite_only!("the check of a server's name");
    let (_server, port) = server(&["--tls-auth-clients", "no", "--bind", "127.0.0.1", "127.0.0.2"]);
    let authority = text("authority.crt");
    for (flags, is_accepted) in [
        (&["-h", "localhost"][..], true),
        (&["-h", "127.0.0.1"], true),
        (&["-h", "127.0.0.2"], false),
        (&["-h", "127.0.0.1", "--sni", "other.example"], false),
        (&["-h", "127.0.0.2", "--sni", "localhost"], true),
        (&["-h", "127.0.0.2", "--insecure"], true),
        (&["-h", "127.0.0.2", "--cacert", &authority], true),
    ] {
        for (tool, words) in [("cli", &["PING"][..]), ("benchmark", &["-n", "1", "-c", "1", "PING"])] {
            let mut command = e2e::Program::ours().tool(tool);
            command.env("SSL_CERT_FILE", &authority).args(["--tls", "-p", &port.to_string()]).args(flags).args(words);
            let output = e2e::Output::of(command);
            assert_eq!(output.status.success(), is_accepted, "{tool} {flags:?}: {}", output.stderr);
            assert_eq!(output.stderr.contains("certificate is not for"), !is_accepted, "{}", output.stderr);
        }
    }
}

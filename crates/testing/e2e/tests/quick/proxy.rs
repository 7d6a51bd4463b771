//! `rubellite proxy` as a process: its start, bad input, authentication, TLS, endpoints and shutdown. The slow area
//! `proxy` has the tests with clusters and Sentinels.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use e2e::{Output, Program, Server, ports, wait};

use crate::support::tls;

fn pair(server: &[&str], proxy: &[&str]) -> (Server, Server) {
    let server = Server::start(server);
    let proxy = Server::proxy(&[server.address()], proxy);
    (server, proxy)
}

/// Sends the bytes, closes the sending side, and returns all that comes back.
fn exchange(address: SocketAddr, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(bytes).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

fn get(port: u16, path: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn a_wrong_configuration_is_explained() {
    for (words, message) in [
        ("proxy", "No upstream is configured"),
        ("proxy --upstream localhost", "'localhost' is not host:port"),
        ("proxy --upstream 127.0.0.1:1 --requirepass x", "no users of its own"),
        ("proxy --upstream 127.0.0.1:1 --rename-command MULTI begin", "MULTI cannot be renamed"),
        ("proxy --upstream 127.0.0.1:1 --upstream-user u", "needs upstream-password"),
        ("proxy --upstream 127.0.0.1:1 --upstream-tls yes", "needs tls-ca-cert-file"),
        ("proxy --upstream 127.0.0.1:1 --cross-slot yes", "refuse, split"),
        ("server --upstream 127.0.0.1:1", "for `rubellite proxy` only"),
    ] {
        let mut command = Program::ours().by_own_name();
        command.args(words.split(' ')).args(["--port", &ports::claim().to_string()]);
        let output = Output::of(command);
        assert!(
            !output.status.success() && (output.stdout.clone() + &output.stderr).contains(message),
            "{words}: {output:?}"
        );
    }
}

#[test]
fn an_unreachable_seed_is_reported_until_it_answers() {
    let mut server = Server::prepare(&Program::ours(), &[]);
    let metrics = ports::claim();
    let proxy = Server::proxy(&[server.address()], &["--metrics-port", &metrics.to_string()]);
    let mut client = proxy.connect();
    let error = client.run("GET k").to_string();
    assert!(
        error.contains(&format!("cannot read the topology from {}: Connection refused", server.address())),
        "{error}"
    );
    assert!(get(metrics, "/healthz").contains(" 200 "));
    assert!(get(metrics, "/readyz").contains(" 503 "));
    server.boot();
    wait::until("the proxy to be ready", || get(metrics, "/readyz").contains(" 200 "));
    wait::until("the same connection to be served", || client.run("SET k v").to_string() == "OK");
    assert!(get(metrics, "/metrics").contains("\nrubellite_proxy_connected_clients 1\n"));
}

#[test]
fn clients_use_their_own_credentials_and_never_the_proxy_s() {
    let (mut server, wrong) = pair(&["--requirepass", "secret"], &["--upstream-password", "wrong"]);
    server.set_password("secret");
    let error = wrong.run("PING").to_string();
    assert!(error.contains("WRONGPASS") && error.contains("upstream-password"), "{error}");
    server.run("ACL SETUSER reader on >r ~public:* +get +set");
    let proxy = Server::proxy(&[server.address()], &["--upstream-password", "secret"]);
    let (mut admin, mut reader) = (proxy.connect(), proxy.connect());
    admin.expect("AUTH secret", "OK");
    admin.expect("SET private 1", "OK");
    for line in ["GET private", "PING", "INFO", "CLIENT LIST"] {
        reader.expect(line, "(error) NOAUTH Authentication required.");
    }
    assert!(reader.run("AUTH reader wrong").to_string().contains("WRONGPASS"));
    reader.expect("AUTH reader r", "OK");
    reader.expect("GET public:a", "(nil)");
    for line in ["GET private", "INFO", "CLIENT LIST", "CLIENT KILL ID 1", "SUBSCRIBE news", "SELECT 1"] {
        assert!(reader.run(line).to_string().contains("NOPERM"), "{line}");
    }
    // A server that refuses MULTI would still run the commands after it.
    reader.run("MULTI");
    reader.run("SET public:a 1");
    assert!(reader.run("EXEC").to_string().contains("NOPERM"));
    admin.expect("EXISTS public:a", "(integer) 0");
    reader.expect("RESET", "RESET");
    reader.expect("GET public:a", "(error) NOAUTH Authentication required.");
}

#[test]
fn a_password_that_is_set_later_applies_to_new_clients() {
    let (server, proxy) = pair(&[], &[]);
    let mut early = proxy.connect();
    early.expect("SET k v", "OK");
    server.run("CONFIG SET requirepass secret");
    wait::until("new clients to be refused", || proxy.run("GET k").to_string().contains("NOAUTH"));
}

#[test]
fn bad_requests_affect_only_their_client() {
    let (server, proxy) = pair(&["--proto-max-bulk-len", "1mb"], &[]);
    let mut other = proxy.connect();
    other.expect("SET k v", "OK");
    assert_eq!(
        exchange(proxy.address(), b"GET k\r\n*1\r\n$x\r\nGET k\r\n"),
        "$1\r\nv\r\n-ERR Protocol error: invalid bulk length\r\n"
    );
    assert_eq!(exchange(proxy.address(), b"POST / HTTP/1.1\r\nHost: x\r\n\r\nDEL k\r\n"), "");
    let mut client = proxy.connect();
    for line in ["MONITOR", "SHUTDOWN", "CONFIG SET maxmemory 1", "DEBUG SLEEP 0", "PSYNC ? -1", "REPLICAOF no one"] {
        assert!(client.run(line).to_string().contains("does not support"), "{line}");
    }
    client.expect("READONLY", "(error) ERR This instance has cluster support disabled");
    assert!(client.run("NOSUCH a").to_string().contains("unknown command 'NOSUCH'"));
    assert!(client.call(&["SET", "k", &"x".repeat(2 << 20)]).unwrap().is_error());
    client.expect("GET k", "\"v\"");
    other.expect("GET k", "\"v\"");
    assert_eq!(server.run("GET k").text(), "v");
}

#[test]
fn a_seed_that_does_not_speak_resp_is_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Server::proxy(&[listener.local_addr().unwrap()], &[]);
    let (mut stream, _) = listener.accept().unwrap();
    stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap();
    assert!(proxy.run("GET k").to_string().contains("not valid RESP"));
}

#[test]
fn writes_sent_just_before_a_disconnection_still_run() {
    let (server, proxy) = pair(&[], &[]);
    proxy.connect().send_bytes("INCR n\r\n".repeat(1000).as_bytes()).unwrap();
    wait::until("all increments", || server.run("GET n").bytes() == Some(b"1000"));
}

#[test]
fn both_sides_speak_tls() {
    let (server, upstream) = tls::server(&[]);
    let port = ports::claim();
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(tls::text);
    let files = ["--tls-cert-file", &certificate, "--tls-key-file", &key, "--tls-ca-cert-file", &authority];
    let arguments = [&["--upstream-tls", "yes", "--tls-port", &port.to_string()][..], &files].concat().join(" ");
    let proxy = Server::proxy(&[([127, 0, 0, 1], upstream).into()], &arguments.split(' ').collect::<Vec<_>>());
    assert_eq!(tls::call(port, Some("client"), &["SET", "k", "v"]), tls::simple("OK"));
    assert_eq!(server.run("GET k").text(), "v");
    assert!(tls::call(port, None, &["GET", "k"]).is_err());
    assert_ne!(proxy.info("tls_server_cert_serial"), "none");
    let plain = Server::proxy(&[server.address()], &[]);
    assert!(plain.run("INFO tls").text().contains("tls_server_cert_serial:none"));
}

#[test]
fn a_shutdown_answers_what_was_received() {
    let (server, mut proxy) = pair(&[], &[]);
    let (mut blocked, mut writer, mut control) = (proxy.connect(), proxy.connect(), server.connect());
    blocked.send(&["BLPOP", "list", "0"]).unwrap();
    server.wait_for_info("blocked_clients", "1");
    writer.expect("SET k v", "OK");
    control.run("CLIENT PAUSE 600000 WRITE");
    writer.send(&["INCR", "n"]).unwrap();
    server.wait_for_info("blocked_clients", "2");
    proxy.signal("TERM");
    assert_eq!(blocked.receive().unwrap().to_string(), "(nil array)");
    control.run("CLIENT UNPAUSE");
    assert_eq!(writer.receive().unwrap().integer(), 1);
    assert!(proxy.wait_for_end().success());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_ca_file_is_reloaded_without_a_certificate_of_the_proxy_s_own() {
    let (server, upstream) = tls::server(&["--tls-auth-clients", "no"]);
    let trusted = server.file("trusted.crt");
    std::fs::copy(tls::certificate("client.crt"), &trusted).unwrap();
    let arguments =
        ["--upstream-tls", "yes", "--tls-auto-reload-interval", "1", "--tls-ca-cert-file", trusted.to_str().unwrap()];
    let proxy = Server::proxy(&[([127, 0, 0, 1], upstream).into()], &arguments);
    assert!(proxy.run("GET k").is_error());
    std::fs::copy(tls::certificate("authority.crt"), &trusted).unwrap();
    wait::until("the new CA to be trusted", || !proxy.run("GET k").is_error());
}

#[test]
fn a_further_upstream_option_adds_seeds() {
    let server = Server::start(&[]);
    let dead = format!("127.0.0.1:{},127.0.0.1:{}", ports::claim(), ports::claim());
    Server::proxy(&[server.address()], &["--upstream", &dead]).connect().expect("SET k v", "OK");
}

#[test]
fn a_client_that_closes_its_connection_during_an_outage_is_dropped() {
    let (mut server, proxy) = pair(&[], &["--failover-wait", "600"]);
    let (mut client, mut observer) = (proxy.connect(), proxy.connect());
    client.expect("PING", "PONG");
    observer.expect("PING", "PONG");
    server.kill();
    client.send(&["INCR", "n"]).unwrap();
    client.close();
    wait::until("the client to be dropped", || observer.run("INFO proxy").text().contains("proxy_clients_abandoned:1"));
    server.boot();
    observer.expect("GET n", "(nil)");
}

#[test]
fn client_list_shows_what_other_clients_are_doing() {
    let (_server, proxy) = pair(&[], &[]);
    let mut client = proxy.connect();
    client.run("MULTI");
    client.run("SET k v");
    wait::until("the transaction to be listed", || {
        let is_it =
            |line: &str| [" flags=x ", " multi=1 ", " cmd=set ", " tot-mem="].iter().all(|field| line.contains(field));
        proxy.run("CLIENT LIST").text().lines().any(is_it)
    });
}

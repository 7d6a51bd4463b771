//! The console and the metrics port judge a request by the address that it comes from.

use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpStream};

use e2e::{Hosts, Program, Server, ports};

fn request(ip: Ipv4Addr, port: u16, line: &str, headers: &str, body: &str) -> String {
    let mut stream = TcpStream::connect((ip, port)).expect("an open port");
    let head = format!("{line} HTTP/1.1\r\nHost: {ip}\r\nX-Forwarded-For: 127.0.0.1\r\n{headers}");
    stream.write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes()).expect("sent");
    io::read_to_string(stream).expect("a response")
}

#[test]
fn another_host_gets_no_more_through_http_than_at_the_port() {
    let hosts = Hosts::new(1);
    let (ip, console, metrics) = (hosts.host(0).ip, ports::claim(), ports::claim());
    let mut server = Server::prepare(&Program::ours(), &["--bind", "*", "--protected-mode", "no"]);
    server.add_arguments(&["--console-port", &console.to_string(), "--console-bind", &ip.to_string()]);
    server.add_arguments(&["--metrics-port", &metrics.to_string(), "--metrics-bind", &ip.to_string()]);
    server.add_arguments(&["--enable-debug-command", "local", "--enable-protected-configs", "local"]);
    server.add_arguments(&["--rename-command", "DEBUG", "INSPECT"]);
    server.move_to(hosts.host(0));
    server.boot();
    let mut admin = server.connect();
    let status = |path: &str| request(ip, metrics, &format!("GET {path}"), "", "")[9..12].to_owned();
    let log_in = |password: &str| request(ip, console, "POST /login", "", &format!("password={password}&write=on"));

    let session = log_in("");
    let field = |name: &str| session.split(name).nth(1).and_then(|rest| rest.split(';').next()).expect("a cookie");
    let line = format!("POST {}api/run?node=127.0.0.1:{}", field("Path="), server.port());
    let headers = format!("Cookie: {}\r\nX-Console: 1\r\n", field("Set-Cookie: "));
    let run = |command: &str| request(ip, console, &line, &headers, command);
    assert!(run("SET k 1").contains("\"text\":\"OK\"") && run("CONFIG SET hz 11").contains("\"text\":\"OK\""));
    for command in ["inspect sleep 0", "CONFIG SET hz 12 DBFILENAME other.rdb"] {
        assert!(run(command).contains("only from its own host"), "{command}");
    }
    assert_eq!(status("/metrics"), "200");

    admin.expect("CONFIG SET protected-mode yes", "OK");
    for response in [log_in(""), run("SET k 2")] {
        assert!(response.starts_with("HTTP/1.1 403 ") && response.contains("protected mode"), "{response}");
    }
    admin.expect("GET k", "\"1\"");
    assert_eq!(["/metrics", "/healthz", "/readyz"].map(status), ["403", "200", "200"]);

    admin.expect("CONFIG SET requirepass secret", "OK");
    assert!(!log_in("").contains("Set-Cookie") && log_in("secret").contains("Set-Cookie"));
    assert_eq!(status("/metrics"), "200");
}

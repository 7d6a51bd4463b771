//! What a server says of itself over HTTP.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use e2e::ports::claim;
use e2e::{Program, Server, wait};

use crate::support::http::{ask, get};

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn who_watches_reads_metrics_health_and_readiness() {
    e2e::rubellite_only!("the page is ours");
    let port = claim();
    let mut server = Server::start(&["--metrics-port", &port.to_string()]);
    server.connect().expect("SET a 1", "OK");
    let metrics = get(port, "/metrics");
    assert!(metrics.starts_with("HTTP/1.1 200 OK\r\n") && metrics.contains("text/plain; version=0.0.4"), "{metrics}");
    for line in ["redis_up 1", "redis_commands_total{cmd=\"set\"} 1", "redis_db_keys{db=\"db0\"} 1"] {
        assert!(metrics.lines().any(|found| found == line), "{line} is missing in\n{metrics}");
    }
    let open = ask(port, "GET /metrics HTTP/1.0\r\nAccept: application/openmetrics-text;q=0.8\r\n\r\n");
    assert!(open.contains("Content-Type: application/openmetrics-text") && open.ends_with("# EOF\n"), "{open}");
    assert!(get(port, "/healthz").starts_with("HTTP/1.1 200 ") && get(port, "/readyz").ends_with("\r\n\r\nok\n"));
    assert!(get(port, "/keys").starts_with("HTTP/1.1 404 "));
    assert!(ask(port, "POST /metrics HTTP/1.0\r\n\r\n").starts_with("HTTP/1.1 405 "));
    assert!(ask(port, "HEAD /healthz HTTP/1.0\n\n").ends_with("\r\n\r\n"));
    // Unfinished requests delay no other: the first of them has not timed out when the probe is answered.
    let slow = Vec::from_fn(32, |_| TcpStream::connect(("127.0.0.1", port)).expect("a line"));
    slow.iter().for_each(|mut line| line.write_all(b"GET /met").expect("sent"));
    assert!(get(port, "/healthz").contains("200 OK"));
    (&slow[0]).write_all(b"rics HTTP/1.0\n\n").expect("sent");
    assert!(std::io::read_to_string(&slow[0]).expect("a response").contains("redis_up 1"));
    // A replica without its copy is healthy and not ready.
    server.run(&format!("REPLICAOF 127.0.0.1 {}", claim()));
    wait::until("the page to say that there is no copy", || get(port, "/readyz").starts_with("HTTP/1.1 503 "));
    assert!(get(port, "/healthz").contains("200 OK"));
    server.run("REPLICAOF NO ONE");
    let mut second = Server::prepare(&Program::ours(), &["--metrics-port", &port.to_string()]);
    second.spawn();
    assert!(!second.wait_for_end().success());
    assert!(second.log().contains(&format!("metrics-port: cannot listen on 127.0.0.1:{port}")), "{}", second.log());
    server.shut_down("NOSAVE");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_collector_is_told_of_slow_commands_and_holds_up_nobody() {
    e2e::rubellite_only!("traces are ours");
    let collector = TcpListener::bind(("127.0.0.1", 0)).expect("a port");
    let address = format!("http://{}", collector.local_addr().expect("its address"));
    let server = Server::start(&["--otlp-endpoint", &address, "--slowlog-log-slower-than", "0"]);
    server.run("SET secret value");
    // The harness has sent commands, too.
    let request = |name: &str, answer: &str| loop {
        let (mut line, _) = collector.accept().expect("the server");
        let (mut text, mut chunk) = (String::new(), [0; 4096]);
        while !text.ends_with("]}]}]}") {
            let count = line.read(&mut chunk).expect("a request");
            assert!(count > 0, "{text}");
            text.push_str(&String::from_utf8_lossy(&chunk[..count]));
        }
        line.write_all(answer.as_bytes()).expect("answered");
        if text.contains(&format!("\"name\":\"{name}\"")) {
            break text;
        }
    };
    let told = request("SET", "HTTP/1.1 503 Busy\r\n\r\n");
    assert!(told.starts_with("POST /v1/traces HTTP/1.1\r\n") && !told.contains("secret"), "{told}");
    server.wait_for_log("cannot export traces: HTTP status 503");
    // The same span comes again.
    request("SET", "HTTP/1.1 200 OK\r\n\r\n");
    server.wait_for_log("trace export has recovered");
    let mut other = Server::prepare(&Program::ours(), &["--otlp-endpoint", "https://h"]);
    other.spawn();
    assert!(!other.wait_for_end().success());
    assert!(other.log().contains("is not a URL like http://127.0.0.1:4318"), "{}", other.log());
}

#[test]
fn http_ports_take_the_addresses_that_bind_takes() {
    let (metrics, console) = (claim(), claim());
    // 192.0.2.1 is reserved for documentation, so this host does not have it.
    let text = format!(
        "port PORT\nbind 127.0.0.1\nmetrics-port {metrics}\nmetrics-bind -192.0.2.1 127.0.0.1 -::1\n\
         console-port {console}\nconsole-bind * -::*\n"
    );
    let _server = Server::configured(&Program::ours(), "server.conf", &text);
    assert!(get(metrics, "/healthz").starts_with("HTTP/1.1 200 "));
    assert!(ask(console, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").contains("<form"));
}

//! What a server says of itself over HTTP, on a port of its own (`metrics-port`), to who watches it.
//!
//! | path | answer |
//! |---|---|
//! | `/metrics` | INFO as metrics ([`node::info::metrics`]) |
//! | `/healthz` | 200 as long as the process answers |
//! | `/readyz` | 200 if it serves data: nothing is being loaded, and a replica has its copy; else 503 with the reason |
//!
//! A few threads of its own answer, one request each at a time, so that who asks slowly or often holds up no client and no other
//! asker for long. A request is a line and headers that nobody reads; there are no bodies, and each connection has one request.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use config::Config;
use node::control::Role;
use node::info::metrics;
use node::server::Server;

/// Threads for each address. Whom they have no time for waits in the kernel's queue.
const THREADS: usize = 8;

/// The longest request with its headers.
const LONGEST: usize = 16 * 1024;

/// How long a request and its answer may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Listens, if there is a port for it, and answers as long as the process lives. The error names what could not be had.
pub fn begin(server: &'static Server, config: &Config) -> Result<(), String> {
    let network = &config.network;
    for listener in listeners("metrics-port", network.metrics_port, &network.metrics_bind)? {
        let listener = Arc::new(listener);
        for _ in 0..THREADS {
            let listener = listener.clone();
            let thread = thread::Builder::new().name("page".to_owned());
            thread.spawn(move || listen(server, &listener)).map_err(|why| format!("metrics-port: {why}"))?;
        }
    }
    Ok(())
}

/// Sockets for pages at a port, none where that is 0. The error names the directive.
pub fn listeners(directive: &str, port: u16, addresses: &[Vec<u8>]) -> Result<Vec<TcpListener>, String> {
    let listener = |address: &Vec<u8>| {
        let address = String::from_utf8_lossy(address).into_owned();
        let refused = |why: io::Error| format!("{directive}: cannot listen on {address}:{port}: {why}");
        TcpListener::bind((address.as_str(), port)).map_err(refused)
    };
    addresses.iter().filter(|_| port != 0).map(listener).collect()
}

fn listen(server: &'static Server, listener: &TcpListener) {
    loop {
        match listener.accept() {
            // Who has gone before the end of the answer does not want it.
            Ok((stream, _)) => drop(answer(server, stream)),
            // No descriptor is left, which nobody tells us when there is one again.
            Err(_) => thread::sleep(Duration::from_millis(10)),
        }
    }
}

/// One request.
fn answer(server: &Server, mut stream: TcpStream) -> io::Result<()> {
    let until = Instant::now() + PATIENCE;
    stream.set_write_timeout(Some(PATIENCE))?;
    let (mut request, mut chunk) = (Vec::new(), [0; 2048]);
    while !request.windows(4).any(|end| end == b"\r\n\r\n") && !request.windows(2).any(|end| end == b"\n\n") {
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() || request.len() > LONGEST {
            return Ok(());
        }
        stream.set_read_timeout(Some(left))?;
        match stream.read(&mut chunk)? {
            0 => return Ok(()),
            count => request.extend_from_slice(&chunk[..count]),
        }
    }
    let request = String::from_utf8_lossy(&request);
    let mut words = request.lines().next().unwrap_or_default().split(' ');
    let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let page =
        page(server, path.split('?').next().unwrap_or_default(), request.contains("application/openmetrics-text"));
    let (status, kind, body) = match method {
        "GET" | "HEAD" => page,
        _ => ("405 Method Not Allowed", TEXT, "only GET and HEAD\n".to_owned()),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes())?;
    if method != "HEAD" {
        stream.write_all(body.as_bytes())?;
    }
    Ok(())
}

const TEXT: &str = "text/plain; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Status, type and text for a path.
fn page(server: &Server, path: &str, open: bool) -> (&'static str, &'static str, String) {
    match path {
        "/metrics" => {
            let kind = if open { OPENMETRICS } else { PROMETHEUS };
            ("200 OK", kind, metrics::page(server, open))
        }
        "/healthz" => ("200 OK", TEXT, "ok\n".to_owned()),
        "/readyz" => match unready(server) {
            None => ("200 OK", TEXT, "ok\n".to_owned()),
            Some(why) => ("503 Service Unavailable", TEXT, format!("{why}\n")),
        },
        _ => ("404 Not Found", TEXT, "there are /metrics, /healthz and /readyz\n".to_owned()),
    }
}

/// Why data cannot be asked for.
fn unready(server: &Server) -> Option<&'static str> {
    let control = server.control.load();
    match &control.role {
        _ if control.loading => Some("data are being loaded"),
        _ if server.is_over() => Some("the server ends"),
        Role::Replica { online: false, .. } => Some("the link to the primary is down, or its copy is not complete"),
        _ => None,
    }
}

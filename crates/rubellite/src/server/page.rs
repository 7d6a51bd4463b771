//! What a server says of itself over HTTP, on a port of its own (`metrics-port`), to who watches it.
//!
//! | path | answer |
//! |---|---|
//! | `/metrics` | INFO as metrics ([`node::info::metrics`]) |
//! | `/healthz` | 200 as long as the process answers |
//! | `/readyz` | 200 if it serves data: nothing is being loaded, and a replica has its copy; else 503 with the reason |
//!
//! Threads of its own answer ([`console::http`]), so that who asks slowly or often holds up no client.

use std::io;
use std::net::TcpListener;

use config::Config;
use console::http::{self, Request, Response};
use node::control::Role;
use node::info::metrics;
use node::server::Server;

const TEXT: &str = "text/plain; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Listens, if there is a port for it, and answers as long as the process lives. The error names what could not be had.
pub fn begin(server: &'static Server, config: &Config) -> Result<(), String> {
    let network = &config.network;
    for listener in listeners("metrics-port", network.metrics_port, &network.metrics_bind)? {
        http::serve("page", listener, |request| page(server, request)).map_err(|why| format!("metrics-port: {why}"))?;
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

fn page(server: &Server, request: &Request) -> Response {
    if !matches!(request.method.as_str(), "GET" | "HEAD") {
        return Response::new(405, TEXT, "only GET and HEAD\n");
    }
    match request.path.as_str() {
        "/metrics" => {
            let open = request.accepts("application/openmetrics-text");
            Response::new(200, if open { OPENMETRICS } else { PROMETHEUS }, metrics::page(server, open))
        }
        "/healthz" => Response::new(200, TEXT, "ok\n"),
        "/readyz" => match unready(server) {
            None => Response::new(200, TEXT, "ok\n"),
            Some(why) => Response::new(503, TEXT, format!("{why}\n")),
        },
        _ => Response::new(404, TEXT, "there are /metrics, /healthz and /readyz\n"),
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

//! The HTTP endpoints for monitoring (`metrics-port`).
//!
//! | path | response |
//! |---|---|
//! | `/metrics` | INFO as metrics ([`service::info::metrics`]); 403 to other hosts while protected mode refuses them |
//! | `/healthz` | 200 as long as the process answers |
//! | `/readyz` | 200 if the server has joined its group and has its data ([`Server::readiness`]); otherwise 503 with the reason |
//!
//! The two probes reveal no data and come from other hosts under Kubernetes, so protected mode does not apply to them. They are
//! answered on the port's I/O thread ([`console::http`]), ahead of any queued request. Only in the first second of a primary
//! that has started empty does `/readyz` wait, until it is known whether the server has a group.

use std::net::TcpListener;
use std::time::Duration;

use config::Config;
use console::http::{self, Port, Request, Response, Service};
use node::server::{Readiness, Server};
use runtime::listen::Listener;
use service::info::metrics;

use super::listeners;

pub const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub const PROTECTED_MODE: &str = "DENIED The server is running in protected mode: the default user has no password, so only \
                              loopback clients are served. Set a password, or set 'protected-mode no'.\n";

/// Serves the port, if one is configured. The error is a line for the log.
pub fn begin(server: &'static Server, config: &Config) -> Result<Option<Port>, String> {
    let listeners = listeners(listeners::Port::Metrics, config)?;
    if listeners.is_empty() {
        return Ok(None);
    }
    http::serve("page", listeners, Monitoring(server)).map(Some).map_err(|why| format!("metrics-port: {why}"))
}

/// The sockets of an HTTP port, or none if it is not wanted. The error names the directive.
pub fn listeners(port: listeners::Port, config: &Config) -> Result<Vec<TcpListener>, String> {
    let Some(it) = port.wanted(config) else { return Ok(Vec::new()) };
    let failed = || format!("{}: cannot listen on {}:{}", port.name(), it.addresses.join(" "), it.number);
    let tcp = |socket| match socket {
        Listener::Tcp(socket) => Some(TcpListener::from(socket)),
        Listener::Unix(..) => None,
    };
    Ok(it.open().ok_or_else(failed)?.into_iter().filter_map(tcp).collect())
}

/// The response to requests from other hosts, while protected mode refuses them.
pub fn protected_mode_refusal(server: &Server) -> Option<Response> {
    let control = server.control.load();
    let is_protected = control.config.network.protected_mode && control.users.default_user().nopass;
    is_protected.then(|| Response::text(403, PROTECTED_MODE))
}

struct Monitoring(&'static Server);

impl Service for Monitoring {
    fn answer_now(&self, request: &Request) -> Option<Response> {
        if !matches!(request.method.as_str(), "GET" | "HEAD") {
            return Some(Response::method_not_allowed("GET, HEAD"));
        }
        match request.path.as_str() {
            // A Sentinel's guests may run INFO too.
            "/metrics" if request.is_local() || self.0.is_sentinel() => None,
            "/metrics" => protected_mode_refusal(self.0),
            "/healthz" => Some(Response::text(200, "ok\n")),
            "/readyz" => readyz(self.0),
            _ => Some(Response::text(404, "not found; use /metrics, /healthz or /readyz\n")),
        }
    }

    fn answer(&self, request: &Request) -> Response {
        if request.path == "/readyz" {
            return decided_readyz(self.0);
        }
        let open = request.accepts("application/openmetrics-text");
        Response::new(200, if open { OPENMETRICS } else { PROMETHEUS }, metrics::page(self.0, open))
    }
}

/// The response to `/readyz`; `None` while the server cannot tell.
fn readyz(server: &Server) -> Option<Response> {
    match server.readiness() {
        Readiness::Ready => Some(Response::text(200, "ok\n")),
        Readiness::Unready(why) => Some(Response::text(503, format!("{why}\n"))),
        Readiness::Undecided => None,
    }
}

/// Waits until the server can tell.
fn decided_readyz(server: &Server) -> Response {
    loop {
        match readyz(server) {
            Some(response) => return response,
            None => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}

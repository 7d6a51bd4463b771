//! The proxy's HTTP endpoints (`metrics-port`).
//!
//! | path | response |
//! |---|---|
//! | `/metrics` | the proxy's counters; 403 to other hosts while protected mode refuses them |
//! | `/healthz` | 200 as long as the process answers |
//! | `/readyz` | 200 if some primary serves requests; otherwise 503 |

use std::sync::Arc;

use config::Config;
use console::http::{self, Request, Response, Service};
use proxy::Shared;

use crate::server::listeners::Port;
use crate::server::page::{PROMETHEUS, PROTECTED_MODE, listeners};

/// Serves the port, if one is configured, as long as the process lives. The error is a line for the log.
pub fn begin(shared: Arc<Shared>, config: &Config) -> Result<(), String> {
    let listeners = listeners(Port::Metrics, config)?;
    if listeners.is_empty() {
        return Ok(());
    }
    http::serve("page", listeners, Monitoring(shared)).map(drop).map_err(|why| format!("metrics-port: {why}"))
}

struct Monitoring(Arc<Shared>);

impl Service for Monitoring {
    fn answer_now(&self, request: &Request) -> Option<Response> {
        Some(self.answer(request))
    }

    fn answer(&self, request: &Request) -> Response {
        if !matches!(request.method.as_str(), "GET" | "HEAD") {
            return Response::method_not_allowed("GET, HEAD");
        }
        let is_shut_out = !request.is_local() && self.0.is_protected();
        match request.path.as_str() {
            "/metrics" if is_shut_out => Response::text(403, PROTECTED_MODE),
            "/metrics" => Response::new(200, PROMETHEUS, self.0.metrics()),
            "/healthz" => Response::text(200, "ok\n"),
            "/readyz" if self.0.is_stopping() => Response::text(503, "shutting down\n"),
            "/readyz" => {
                let topology = self.0.topology();
                // The reasons name servers.
                match (topology.unready(), topology.fault()) {
                    (Some(_), _) if is_shut_out => Response::text(503, "not ready\n"),
                    (Some(why), _) => Response::text(503, format!("{why}\n")),
                    (None, Some(_)) => Response::text(200, "degraded\n"),
                    (None, None) => Response::text(200, "ok\n"),
                }
            }
            _ => Response::text(404, "not found; use /metrics, /healthz or /readyz\n"),
        }
    }
}

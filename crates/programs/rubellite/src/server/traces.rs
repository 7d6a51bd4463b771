//! Slow commands as traces for OpenTelemetry (`otlp-endpoint`): OTLP over HTTP, in its JSON form.
//!
//! ```text
//!   slow log ──once a second, what is new──► spans ──POST /v1/traces──► collector
//! ```
//!
//! Spans come from the slow log and are sent by a separate thread, so an unreachable or slow collector delays no command. After a
//! connection error or a retryable status (429, 502, 503, 504) the newest [`MOST`] spans are kept and sent again, with exponential
//! backoff. A span names the command and its client, never a key or a value.

use std::io::{self, Read, Write};
use std::thread;
use std::time::Duration;

use config::Config;
use newtypes::HostPort;
use node::server::Server;
use runtime::dial::Dial;
use runtime::{entropy, log};
use serde_json::{Value, json};
use stats::commandlog::Kind;

/// How often is looked for new ones.
const PAUSE: Duration = Duration::from_secs(1);

/// The longest pause between two attempts.
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// How long a collector may take to take them.
const PATIENCE: Duration = Duration::from_secs(5);

/// Spans of one request; the newest count.
const MOST: usize = 512;

/// Where the collector is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    /// With its port.
    host: String,
    path: String,
}

/// A slow command.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Span {
    /// Random hexadecimal digits for the trace and span ids. A retry repeats them, so that a collector can drop duplicates.
    id: [u8; 40],
    command: String,
    peer: String,
    client: String,
    /// When it ended, in milliseconds, and how many microseconds it took.
    at: i64,
    micros: u64,
}

/// The error names what is wrong with the directive.
pub fn collector(config: &Config) -> Result<Option<Collector>, String> {
    let text = config.network.otlp_endpoint.as_deref().filter(|text| !text.is_empty());
    text.map(|text| Collector::parse(&String::from_utf8_lossy(text))).transpose()
}

/// Starts sending to the collector, if there is one.
pub fn begin(server: &'static Server, config: &Config) -> Result<(), String> {
    let Some(collector) = collector(config)? else { return Ok(()) };
    let tell = move || {
        let (mut next, mut is_heard, mut pause, mut spans) = (0, true, PAUSE, Vec::new());
        loop {
            thread::sleep(pause);
            spans.extend(fresh(server, &mut next));
            spans.drain(..spans.len().saturating_sub(MOST));
            if spans.is_empty() {
                continue;
            }
            let source = server.control.load().config.network.bind_source_addr.clone();
            let response = collector.post(source.as_deref(), &document(&server.life.run_id, &spans));
            if let Ok(Status { code: 429 | 502..=504, .. }) | Err(_) = response {
                let retry_after = response.as_ref().map_or(Duration::ZERO, |status| status.retry_after);
                pause = (if is_heard { PAUSE } else { pause * 2 }).max(retry_after).min(MAX_BACKOFF);
            } else {
                pause = PAUSE;
                spans.clear();
            }
            let told = response.and_then(|status| match status.code {
                200..300 => Ok(()),
                code => Err(io::Error::other(format!("HTTP status {code}"))),
            });
            match (&told, is_heard) {
                (Err(why), true) => {
                    log::warning(format!("otlp-endpoint: {}: cannot export traces: {why}", collector.host))
                }
                (Ok(()), false) => {
                    log::notice(format!("otlp-endpoint: {}: trace export has recovered", collector.host))
                }
                _ => (),
            }
            is_heard = told.is_ok();
        }
    };
    thread::Builder::new().name("traces".to_owned()).spawn(tell).map_err(|why| format!("otlp-endpoint: {why}"))?;
    Ok(())
}

/// What the slow log has noted since the last look, the oldest first.
fn fresh(server: &Server, next: &mut u64) -> Vec<Span> {
    server.stats.command_logs.read(Kind::Slow, |entries| {
        let new = entries.iter().take_while(|entry| entry.id >= *next).take(MOST);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut spans: Vec<Span> = new
            .map(|entry| Span {
                id: entropy::hex_id(),
                command: text(entry.args.first().map_or(b"", Vec::as_slice)).to_uppercase(),
                peer: entry.peer.clone(),
                client: text(&entry.name),
                at: entry.at,
                micros: entry.value,
            })
            .collect();
        *next = entries.front().map_or(*next, |newest| newest.id + 1);
        spans.reverse();
        spans
    })
}

/// `ExportTraceServiceRequest`.
fn document(name: &str, spans: &[Span]) -> String {
    let text = |name: &str, value: &str| json!({ "key": name, "value": { "stringValue": value } });
    let span = |span: &Span| {
        let id = String::from_utf8_lossy(&span.id);
        let mut about = vec![text("db.system.name", "redis"), text("db.operation.name", &span.command)];
        // The slow log has `ip:port`, `[ip6]:port`, or `path:0` for a Unix socket.
        let HostPort { host, port } = HostPort::parse(&span.peer).unwrap_or(HostPort { host: &span.peer, port: 0 });
        about.push(text("network.peer.address", host));
        if port > 0 {
            about.push(json!({ "key": "network.peer.port", "value": { "intValue": port.to_string() } }));
        }
        if !span.client.is_empty() {
            about.push(text("client.name", &span.client));
        }
        let end = i128::from(span.at) * 1_000_000;
        json!({
            "traceId": id[..32],
            "spanId": id[24..],
            "name": span.command,
            "kind": 2,
            "startTimeUnixNano": (end - i128::from(span.micros) * 1000).max(0).to_string(),
            "endTimeUnixNano": end.to_string(),
            "attributes": about,
        })
    };
    let resource = json!({ "attributes": [text("service.name", "rubellite"), text("service.instance.id", name)] });
    let scope = json!({ "scope": { "name": "rubellite" }, "spans": Value::from_iter(spans.iter().map(span)) });
    json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [scope] }] }).to_string()
}

impl Collector {
    /// An address as `OTEL_EXPORTER_OTLP_ENDPOINT` has it; with a path it is that of traces alone.
    fn parse(text: &str) -> Result<Collector, String> {
        let wrong = || "otlp-endpoint is not a URL like http://127.0.0.1:4318".to_owned();
        let rest = text.strip_prefix("http://").ok_or_else(wrong)?;
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        if host.is_empty()
            || host.contains(|letter: char| letter.is_whitespace() || letter.is_control() || letter == '@')
        {
            return Err(wrong());
        }
        let path = if path.is_empty() { "v1/traces" } else { path };
        let host = if HostPort::parse(host).is_some() { host.to_owned() } else { format!("{host}:4318") };
        Ok(Collector { host, path: format!("/{path}") })
    }

    fn post(&self, source: Option<&[u8]>, body: &str) -> io::Result<Status> {
        let collector = HostPort::parse(&self.host).ok_or(io::ErrorKind::InvalidInput)?;
        let mut stream = Dial::new(source, PATIENCE).connect(collector.host, collector.port)?;
        let (path, host, length) = (&self.path, &self.host, body.len());
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\
             Connection: close\r\n\r\n"
        );
        stream.write_all(head.as_bytes())?;
        stream.write_all(body.as_bytes())?;
        Status::read(stream)
    }
}

/// What matters of a collector's response.
#[derive(Debug, PartialEq, Eq)]
struct Status {
    code: u16,
    retry_after: Duration,
}

impl Status {
    fn read(mut stream: impl Read) -> io::Result<Status> {
        let (mut bytes, mut len) = ([0; 16 * 1024], 0);
        loop {
            // A full buffer reads 0 bytes, too.
            match stream.read(&mut bytes[len..])? {
                0 => return Err(io::Error::other("its response is incomplete")),
                count => len += count,
            }
            let mut headers = [httparse::EMPTY_HEADER; 64];
            let mut head = httparse::Response::new(&mut headers);
            if head.parse(&bytes[..len]).map_err(io::Error::other)?.is_complete() {
                let header = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("retry-after"));
                let seconds = header.and_then(|header| str::from_utf8(header.value).ok()?.parse().ok());
                let retry_after = Duration::from_secs(seconds.unwrap_or(0));
                return Ok(Status { code: head.code.unwrap_or(0), retry_after });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_is_named_as_others_name_it() {
        for (text, host, path) in [
            ("http://127.0.0.1:4318", "127.0.0.1:4318", "/v1/traces"),
            ("http://otel/", "otel:4318", "/v1/traces"),
            ("http://h:80/my/traces", "h:80", "/my/traces"),
        ] {
            assert_eq!(Collector::parse(text), Ok(Collector { host: host.to_owned(), path: path.to_owned() }));
        }
        for text in ["127.0.0.1:4318", "https://h:4318", "http://", "http://a b"] {
            assert!(Collector::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_response_has_a_status_and_may_ask_for_a_pause() {
        let response = b"HTTP/1.1 503 Busy\r\nRetry-".chain(&b"After: 7\r\n\r\n"[..]);
        assert_eq!(Status::read(response).unwrap(), Status { code: 503, retry_after: Duration::from_secs(7) });
        assert!(Status::read(&b"-ERR unknown\r\n"[..]).is_err() && Status::read(&b"HTTP/1.1 2"[..]).is_err());
    }

    #[test]
    fn a_span_tells_who_and_how_long() {
        let span = Span {
            id: [b'0'; 40],
            command: "KEYS".to_owned(),
            peer: "[::1]:5".to_owned(),
            client: "a\"b".to_owned(),
            at: 2000,
            micros: 1500,
        };
        let text = document("me:1", &[span]);
        for part in [
            r#""name":"KEYS","kind":2,"startTimeUnixNano":"1998500000","endTimeUnixNano":"2000000000""#,
            r#"{"key":"network.peer.address","value":{"stringValue":"::1"}}"#,
            r#"{"key":"network.peer.port","value":{"intValue":"5"}}"#,
            r#"{"key":"client.name","value":{"stringValue":"a\"b"}}"#,
            r#"{"key":"service.instance.id","value":{"stringValue":"me:1"}}"#,
        ] {
            assert!(text.contains(part), "{part} is missing in {text}");
        }
    }
}

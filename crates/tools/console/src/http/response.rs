//! HTTP responses and their encoding.

use std::time::SystemTime;

/// A complete response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    /// `Content-Type`.
    pub kind: &'static str,
    /// `Set-Cookie`.
    pub cookie: Option<String>,
    /// `Allow`.
    pub allow: Option<&'static str>,
    pub body: Vec<u8>,
}

impl Response {
    pub fn new(status: u16, kind: &'static str, body: impl Into<Vec<u8>>) -> Response {
        Response { status, kind, cookie: None, allow: None, body: body.into() }
    }

    /// A response in plain text.
    pub fn text(status: u16, body: impl Into<Vec<u8>>) -> Response {
        Response::new(status, "text/plain; charset=utf-8", body)
    }

    /// 405, with the allowed methods separated by commas.
    pub fn method_not_allowed(allow: &'static str) -> Response {
        Response { allow: Some(allow), ..Response::text(405, format!("Allowed methods: {allow}\n")) }
    }

    pub(super) fn encode(&self, has_body: bool, now: SystemTime) -> Vec<u8> {
        let reason = match self.status {
            200 => "OK",
            400 => "Bad Request",
            403 => "Forbidden",
            404 => "Not Found",
            405 => "Method Not Allowed",
            411 => "Length Required",
            503 => "Service Unavailable",
            _ => "Error",
        };
        let cookie = self.cookie.iter().map(|cookie| format!("Set-Cookie: {cookie}\r\n"));
        let optional: String = cookie.chain(self.allow.map(|allow| format!("Allow: {allow}\r\n"))).collect();
        let head = format!(
            "HTTP/1.1 {} {reason}\r\nDate: {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nConnection: close\r\n\
             {SAFETY}{optional}\r\n",
            self.status,
            httpdate::fmt_http_date(now.max(SystemTime::UNIX_EPOCH)),
            self.kind,
            self.body.len()
        );
        [head.as_bytes(), if has_body { &self.body } else { &[] }].concat()
    }
}

/// Sent with every response: browsers run only our own files, never frame or cache the page, and send no referrer.
const SAFETY: &str = "\
Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
base-uri 'none'; form-action 'self'; frame-ancestors 'none'\r\n\
X-Content-Type-Options: nosniff\r\n\
X-Frame-Options: DENY\r\n\
Referrer-Policy: no-referrer\r\n\
Cross-Origin-Resource-Policy: same-origin\r\n\
Cross-Origin-Opener-Policy: same-origin\r\n\
Cache-Control: no-store\r\n";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_has_a_date_and_405_names_the_methods() {
        let bytes = Response::method_not_allowed("GET, HEAD").encode(false, SystemTime::UNIX_EPOCH);
        let text = String::from_utf8(bytes).unwrap();
        assert!(
            text.starts_with("HTTP/1.1 405 Method Not Allowed\r\nDate: Thu, 01 Jan 1970 00:00:00 GMT\r\n"),
            "{text}"
        );
        assert!(text.ends_with("\r\nAllow: GET, HEAD\r\n\r\n"), "{text}");
    }
}

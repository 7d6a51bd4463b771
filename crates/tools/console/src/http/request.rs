//! HTTP requests: `httparse` splits the head, and this file applies the rules of RFC 9112 that it leaves to the server.

use std::net::IpAddr;

use super::Response;

const MAX_HEAD: usize = 16 * 1024;
const MAX_HEADERS: usize = 128;
const MAX_BODY: usize = 256 * 1024;

/// A complete request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// The address of the socket's other end. Headers such as `X-Forwarded-For` do not change it.
    pub peer: Option<IpAddr>,
    pub method: String,
    /// Without the query.
    pub path: String,
    query: Vec<(String, String)>,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

/// What the bytes received so far amount to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Parsed {
    Incomplete,
    Complete(Request),
    Invalid(Response),
}

/// Parses the start of a connection's input. Bytes after the first request are ignored.
pub(crate) fn parse(bytes: &[u8]) -> Parsed {
    let invalid = |why: &str| Parsed::Invalid(Response::text(400, format!("Invalid HTTP request: {why}.\n")));
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Request::new(&mut headers);
    let head_len = match head.parse(&bytes[..bytes.len().min(MAX_HEAD)]) {
        Ok(httparse::Status::Complete(len)) => len,
        Ok(httparse::Status::Partial) if bytes.len() < MAX_HEAD => return Parsed::Incomplete,
        Ok(httparse::Status::Partial) => return invalid("the headers are too long"),
        Err(error) => return invalid(&error.to_string()),
    };
    let mut request = match Request::from_head(&head) {
        Ok(request) => request,
        Err(why) => return invalid(why),
    };
    let has_encoding = request.values("transfer-encoding").next().is_some();
    let length = match request.values("content-length").collect::<Vec<_>>()[..] {
        [] if has_encoding => return Parsed::Invalid(Response::text(411, "Send the body with a Content-Length.\n")),
        [] => Some(0),
        [digits] if !has_encoding && digits.bytes().all(|byte| byte.is_ascii_digit()) => digits.parse().ok(),
        _ => return invalid("the length of the body is ambiguous"),
    };
    let Some(length) = length.filter(|length| *length <= MAX_BODY) else { return invalid("the body is too long") };
    let Some(body) = bytes[head_len..].get(..length) else { return Parsed::Incomplete };
    request.body = body.to_vec();
    Parsed::Complete(request)
}

impl Request {
    fn from_head(head: &httparse::Request<'_, '_>) -> Result<Request, &'static str> {
        let header = |header: &httparse::Header<'_>| {
            (header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).trim().to_owned())
        };
        let mut request = Request {
            method: head.method.unwrap_or_default().to_owned(),
            headers: head.headers.iter().map(header).collect(),
            ..Request::default()
        };
        let hosts = request.values("host").count();
        if hosts > 1 || hosts == 0 && head.version == Some(1) {
            return Err("it needs exactly one Host header");
        }
        let target = head.path.unwrap_or_default();
        let (mut path, query) = target.split_once('?').unwrap_or((target, ""));
        // The authority of an absolute target replaces the Host header (RFC 9112, section 3.2.2).
        if let Some((_, rest)) = path.split_at_checked(7).filter(|(scheme, _)| scheme.eq_ignore_ascii_case("http://")) {
            let host;
            (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
            if host.is_empty() || host.contains('@') {
                return Err("the target has no valid host");
            }
            request.headers.retain(|(name, _)| name != "host");
            request.headers.push(("host".to_owned(), host.to_owned()));
        }
        (request.path, request.query) = (path.to_owned(), pairs(query.as_bytes()));
        Ok(request)
    }

    /// The request with this head, which lacks the empty line; `None` if it is invalid.
    #[cfg(test)]
    pub fn parse(head: &str) -> Option<Request> {
        match parse(format!("{head}\r\n\r\n").as_bytes()) {
            Parsed::Complete(request) => Some(request),
            _ => None,
        }
    }

    /// Whether the request comes from a loopback address.
    pub fn is_local(&self) -> bool {
        self.peer.is_some_and(|peer| peer.to_canonical().is_loopback())
    }

    fn values<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.headers.iter().filter(move |(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// A header by its lowercase name. A repeated header is ambiguous and counts as absent.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut values = self.values(name);
        values.next().filter(|_| values.next().is_none())
    }

    /// Whether an `Accept` header names this media type with a weight above zero.
    pub fn accepts(&self, kind: &str) -> bool {
        let is_zero = |parameter: &str| {
            parameter.split_once('=').is_some_and(|(name, q)| name.eq_ignore_ascii_case("q") && q.parse() == Ok(0.0))
        };
        self.values("accept").flat_map(|value| value.split(',')).any(|range| {
            let mut parts = range.split(';').map(str::trim);
            parts.next().is_some_and(|name| name.eq_ignore_ascii_case(kind)) && !parts.any(is_zero)
        })
    }

    /// A parameter of the query; empty when there is none.
    pub fn parameter(&self, name: &str) -> &str {
        self.query.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
    }

    /// The fields of a form that was sent.
    pub fn form(&self) -> Vec<(String, String)> {
        pairs(&self.body)
    }
}

/// `a=1&b=%41`.
fn pairs(text: &[u8]) -> Vec<(String, String)> {
    form_urlencoded::parse(text).into_owned().collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_head_is_parsed() {
        let head = "GET /a/keys?pattern=user%3A*&x=a+b%zz&flag HTTP/1.1\r\nHost: h:1\r\nCookie:a=b\r\nX: 1\r\nx: 2";
        let request = Request::parse(head).unwrap();
        assert_eq!((request.method.as_str(), request.path.as_str()), ("GET", "/a/keys"));
        assert_eq!((request.parameter("pattern"), request.parameter("x")), ("user:*", "a b%zz"));
        assert_eq!((request.parameter("flag"), request.parameter("none")), ("", ""));
        assert_eq!((request.header("host"), request.header("cookie")), (Some("h:1"), Some("a=b")));
        assert_eq!(request.header("x"), None);
        let form = Request { body: b"user=a%26b&password=c+d".to_vec(), ..Request::default() }.form();
        assert_eq!(
            form,
            [("user", "a&b"), ("password", "c d")].map(|(name, value)| (name.to_owned(), value.to_owned()))
        );
    }

    #[test]
    fn a_request_is_complete_with_the_last_byte_of_its_body() {
        for end in ["\r\n", "\n"] {
            let sent = format!("POST / HTTP/1.0{end}Content-Length: 4{end}{end}a\n\nb");
            (0..sent.len()).for_each(|len| assert_eq!(parse(&sent.as_bytes()[..len]), Parsed::Incomplete));
            let Parsed::Complete(request) = parse(format!("{sent} and more").as_bytes()) else { panic!("{sent}") };
            assert_eq!(request.body, b"a\n\nb");
        }
    }

    #[test]
    fn an_absolute_target_replaces_the_host() {
        for (target, path) in [("http://a:1/healthz?x=1", "/healthz"), ("HTTP://a:1?x=1", "/")] {
            let request = Request::parse(&format!("GET {target} HTTP/1.1\r\nHost: b")).unwrap();
            assert_eq!((&*request.path, request.header("host"), request.parameter("x")), (path, Some("a:1"), "1"));
        }
    }

    #[test]
    fn ambiguous_and_oversized_requests_are_rejected() {
        let post = "POST / HTTP/1.1\r\nHost: a\r\n";
        for (head, status) in [
            ("nonsense".to_owned(), 400),
            ("GET / HTTP/1.1".to_owned(), 400),
            ("GET http://localhost:1@a/ HTTP/1.1\r\nHost: a".to_owned(), 400),
            (format!("{post}Host: b"), 400),
            (format!("{post}Content-Length : 0"), 400),
            (format!("{post}Content-Length: +0"), 400),
            (format!("{post}Content-Length: 0\r\nContent-Length: 1"), 400),
            (format!("{post}Content-Length: 0\r\nTransfer-Encoding: chunked"), 400),
            (format!("{post}Content-Length: {}", MAX_BODY + 1), 400),
            (format!("{post}X: {}", "x".repeat(MAX_HEAD)), 400),
            (format!("{post}Transfer-Encoding: chunked"), 411),
        ] {
            let parsed = parse(format!("{head}\r\n\r\n").as_bytes());
            assert_matches!(&parsed, Parsed::Invalid(response) if response.status == status, "{head}: {parsed:?}");
        }
    }

    #[test]
    fn a_weight_of_zero_refuses_a_type() {
        for (accept, expect) in [
            ("a/b", true),
            ("c/d;q=0, A/B;v=1;q=0.5", true),
            ("a/b; q=0", false),
            ("a/b;q=0.000", false),
            ("a/bc", false),
        ] {
            let request = Request::parse(&format!("GET / HTTP/1.0\r\nAccept: {accept}")).unwrap();
            assert_eq!(request.accepts("a/b"), expect, "{accept}");
        }
    }
}

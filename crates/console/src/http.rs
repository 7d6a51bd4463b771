//! As much of HTTP as the console and a server's metrics need: a request, an answer, and the connection is over.
//!
//! A few threads answer, one request each at a time. A request has a head and at most a short body; whoever sends more, or takes too
//! long, is left without an answer.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// Whom they have no time for waits in the kernel's queue.
const THREADS: usize = 8;

const LONGEST_HEAD: usize = 16 * 1024;
const LONGEST_BODY: usize = 256 * 1024;

/// How long a request may take to come, and an answer to be taken.
const PATIENCE: Duration = Duration::from_secs(5);

/// What was asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    pub method: String,
    /// Without the query.
    pub path: String,
    query: Vec<(String, String)>,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Request {
    /// Understands the head; `None` when it is none.
    pub fn parse(head: &str) -> Option<Request> {
        let mut lines = head.lines();
        let mut words = lines.next()?.split(' ');
        let (method, target) = (words.next()?, words.next()?);
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let header = |line: &str| {
            let (name, value) = line.split_once(':')?;
            Some((name.trim().to_ascii_lowercase(), value.trim().to_owned()))
        };
        Some(Request {
            method: method.to_owned(),
            path: path.to_owned(),
            query: pairs(query),
            headers: lines.map_while(header).collect(),
            body: Vec::new(),
        })
    }

    /// A header by its name in small letters. One that stands twice is none: nobody could say which of them counts.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut all = self.headers.iter().filter(|(own, _)| own == name);
        let first = all.next();
        all.next().is_none().then_some(first)?.map(|(_, value)| value.as_str())
    }

    /// Whether a header `Accept` names this type.
    pub fn accepts(&self, kind: &str) -> bool {
        self.headers.iter().any(|(name, value)| name == "accept" && value.contains(kind))
    }

    /// A parameter of the query; empty when there is none.
    pub fn parameter(&self, name: &str) -> &str {
        self.query.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
    }

    /// The fields of a form that was sent.
    pub fn form(&self) -> Vec<(String, String)> {
        pairs(&String::from_utf8_lossy(&self.body))
    }
}

/// `a=1&b=%41`.
fn pairs(text: &str) -> Vec<(String, String)> {
    let pair = |part: &str| {
        let (name, value) = part.split_once('=').unwrap_or((part, ""));
        (decode(name), decode(value))
    };
    text.split('&').filter(|part| !part.is_empty()).map(pair).collect()
}

/// `%41` and `+` as the letters that they stand for.
fn decode(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        let hex = after.get(..2).and_then(|pair| std::str::from_utf8(pair).ok());
        match hex.filter(|_| byte == b'%').and_then(|hex| u8::from_str_radix(hex, 16).ok()) {
            Some(letter) => {
                bytes.push(letter);
                rest = &after[2..];
            }
            None => {
                bytes.push(if byte == b'+' { b' ' } else { byte });
                rest = after;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// What is answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub kind: &'static str,
    /// `Set-Cookie`.
    pub cookie: Option<String>,
    pub body: Vec<u8>,
}

impl Response {
    pub fn new(status: u16, kind: &'static str, body: impl Into<Vec<u8>>) -> Response {
        Response { status, kind, cookie: None, body: body.into() }
    }

    fn send(&self, stream: &mut TcpStream, has_body: bool) -> io::Result<()> {
        let reason = match self.status {
            200 => "OK",
            400 => "Bad Request",
            403 => "Forbidden",
            404 => "Not Found",
            405 => "Method Not Allowed",
            503 => "Service Unavailable",
            _ => "Error",
        };
        let cookie = self.cookie.iter().map(|cookie| format!("Set-Cookie: {cookie}\r\n")).collect::<String>();
        let head = format!(
            "HTTP/1.1 {} {reason}\r\nContent-Type: {}\r\nContent-Length: {}\r\nConnection: close\r\n{SAFETY}{cookie}\r\n",
            self.status,
            self.kind,
            self.body.len()
        );
        stream.write_all(head.as_bytes())?;
        if has_body { stream.write_all(&self.body) } else { Ok(()) }
    }
}

/// What a browser is told with every answer: run only our own files, show the page in no other, keep nothing, tell nobody.
const SAFETY: &str = "\
Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
base-uri 'none'; form-action 'self'; frame-ancestors 'none'\r\n\
X-Content-Type-Options: nosniff\r\n\
X-Frame-Options: DENY\r\n\
Referrer-Policy: no-referrer\r\n\
Cross-Origin-Resource-Policy: same-origin\r\n\
Cross-Origin-Opener-Policy: same-origin\r\n\
Cache-Control: no-store\r\n";

/// Answers requests as long as the process lives, on threads that are called `name`.
pub fn serve<F>(name: &str, listener: TcpListener, answer: F) -> io::Result<()>
where
    F: Fn(&Request) -> Response + Send + Sync + 'static,
{
    let shared = Arc::new((listener, answer));
    for _ in 0..THREADS {
        let shared = shared.clone();
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            let (listener, answer) = &*shared;
            loop {
                match listener.accept() {
                    // Who has gone before the end of the answer does not want it.
                    Ok((stream, _)) => drop(exchange(stream, answer)),
                    // No descriptor is left, which nobody tells us when there is one again.
                    Err(_) => thread::sleep(Duration::from_millis(10)),
                }
            }
        })?;
    }
    Ok(())
}

fn exchange(mut stream: TcpStream, answer: &impl Fn(&Request) -> Response) -> io::Result<()> {
    stream.set_write_timeout(Some(PATIENCE))?;
    let until = Instant::now() + PATIENCE;
    let read = |chunk: &mut [u8]| {
        let left = until.checked_duration_since(Instant::now()).ok_or(io::ErrorKind::TimedOut)?;
        stream.set_read_timeout(Some(left.max(Duration::from_millis(1))))?;
        stream.read(chunk)
    };
    let Some(request) = receive(read)? else {
        return Response::new(400, "text/plain; charset=utf-8", "This is no request for a page.\n")
            .send(&mut stream, true);
    };
    answer(&request).send(&mut stream, request.method != "HEAD")
}

/// A request with its body; `None` when what came is none, or too long.
pub(crate) fn receive(mut read: impl FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<Option<Request>> {
    let (mut bytes, mut chunk) = (Vec::new(), [0; 4096]);
    let mut more = |bytes: &mut Vec<u8>| match read(&mut chunk)? {
        0 => Err(io::Error::from(io::ErrorKind::UnexpectedEof)),
        count => {
            bytes.extend_from_slice(&chunk[..count]);
            Ok(())
        }
    };
    let end = loop {
        if let Some(end) = end_of_head(&bytes) {
            break end;
        }
        if bytes.len() > LONGEST_HEAD {
            return Ok(None);
        }
        more(&mut bytes)?;
    };
    let Some(mut request) = Request::parse(&String::from_utf8_lossy(&bytes[..end])) else { return Ok(None) };
    let length = request.header("content-length").map_or(Some(0), |text| text.parse().ok());
    let Some(length) = length.filter(|length| *length <= LONGEST_BODY) else { return Ok(None) };
    while bytes.len() < end + length {
        more(&mut bytes)?;
    }
    request.body = bytes[end..end + length].to_vec();
    Ok(Some(request))
}

/// Where the first empty line ends. Probes that are written by hand end their lines without a carriage return.
fn end_of_head(bytes: &[u8]) -> Option<usize> {
    (0..bytes.len()).find_map(|at| match bytes[at..] {
        [b'\n', b'\n', ..] => Some(at + 2),
        [b'\n', b'\r', b'\n', ..] => Some(at + 3),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_is_understood() {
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
        assert_eq!(Request::parse("nonsense"), None);
        assert_eq!(Request::parse(""), None);
    }

    #[test]
    fn a_body_begins_behind_the_empty_line_however_the_bytes_come() {
        for (end, step) in [("\r\n", 1), ("\r\n", 4096), ("\n", 1), ("\n", 4096)] {
            let sent = format!("POST / HTTP/1.1{end}Content-Length: 4{end}{end}a\n\nb and more");
            let mut rest = sent.as_bytes();
            let request = receive(|chunk| rest.read(&mut chunk[..step])).unwrap().unwrap();
            assert_eq!(request.body, b"a\n\nb");
        }
        assert_eq!(receive(|chunk| io::repeat(b'x').read(chunk)).unwrap(), None);
    }
}

//! Who may come in.
//!
//! Whoever reaches the port is not yet somebody whom the servers' user has sent: a page from elsewhere can make the browser on this
//! machine ask any address of it, and other users of the machine can, too.
//!
//! ```text
//!   terminal:  http://127.0.0.1:8100/open/<ticket>      good for one visit; the terminal shows the next
//!   answer:    Set-Cookie: console=<secret>; Path=/<room>/; HttpOnly; SameSite=Strict
//!   page:      http://127.0.0.1:8100/<room>/            with the cookie
//!   questions: /<room>/api/…                            with the cookie, and a header that only our own page can send
//! ```
//!
//! Invariants
//! 1. `Host` is a number or `localhost`. A name that leads here is somebody else's (DNS rebinding).
//! 2. Browsers send a cookie to every port of a host. The path is random, so that they do not send ours to other programs.
//! 3. A question without the header, or one of which the browser says that another page asks it, is refused. No answer allows
//!    others to read it (CORS), so a page from elsewhere cannot send the header.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use runtime::entropy;

use crate::http::{Request, Response};

/// The header of questions.
const ASKS: &str = "x-console";

pub const PAGE: &str = "text/html; charset=utf-8";

pub struct Auth {
    /// The secret prefix of all its paths.
    room: String,
    secret: String,
    ticket: Mutex<String>,
}

/// What becomes of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    /// The path inside.
    Inside(&'a str),
    Outside(Response),
    /// A ticket was used: there is a new one.
    Opened(Response),
}

impl Auth {
    pub fn new() -> Auth {
        Auth { room: secret(), secret: secret(), ticket: Mutex::new(secret()) }
    }

    /// The path that grants access once.
    pub fn ticket(&self) -> String {
        format!("/open/{}", self.ticket.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Whether a path is below its secret prefix.
    pub fn leads_to(&self, path: &str) -> bool {
        self.inside(path).is_some()
    }

    fn inside<'a>(&self, path: &'a str) -> Option<&'a str> {
        let path = path.strip_prefix('/')?.strip_prefix(self.room.as_str())?;
        path.starts_with('/').then_some(path)
    }

    pub fn enter<'a>(&self, request: &'a Request) -> Entry<'a> {
        if let Some(response) = turn_away(request) {
            return Entry::Outside(response);
        }
        if let Some(ticket) = request.path.strip_prefix("/open/") {
            return self.open(ticket, &request.method);
        }
        let Some(path) = self.inside(&request.path).filter(|_| self.has_cookie(request)) else {
            return refuse("Open the latest URL that the console printed in its terminal. Each URL works once.");
        };
        if path.starts_with("/api/") {
            let is_foreign = request.header("sec-fetch-site").is_some_and(|site| site != "same-origin");
            if is_foreign || request.header(ASKS).is_none() {
                return refuse("API requests are accepted only from the console's own page.");
            }
        } else if request.method == "POST" {
            return refuse("POST is allowed only for API requests.");
        }
        Entry::Inside(path)
    }

    fn open(&self, ticket: &str, method: &str) -> Entry<'static> {
        let mut own = self.ticket.lock().unwrap_or_else(PoisonError::into_inner);
        if method != "GET" || !is_same(ticket, &own) {
            return refuse("This URL is invalid or was already used. The console's terminal shows a new one.");
        }
        *own = secret();
        Entry::Opened(self.let_in())
    }

    /// What makes a browser one that is inside.
    pub fn let_in(&self) -> Response {
        // The page itself goes on to the next: a cookie that is strict does not follow somebody who came from another site.
        let page = format!(
            "<!doctype html><html lang=en><meta charset=utf-8><title>Rubellite console</title>\
             <link rel=icon href=\"/{0}/icon.svg\"><meta http-equiv=refresh content=\"0;url=/{0}/\"><p><a href=\"/{0}/\">Continue to the console</a>",
            self.room
        );
        let cookie = format!("console={}; Path=/{}/; HttpOnly; SameSite=Strict", self.secret, self.room);
        Response { cookie: Some(cookie), ..Response::new(200, PAGE, page) }
    }

    fn has_cookie(&self, request: &Request) -> bool {
        let cookies = request.header("cookie").unwrap_or_default().split(';');
        cookies.filter_map(|cookie| cookie.trim().strip_prefix("console=")).any(|value| is_same(value, &self.secret))
    }
}

/// The answer to a request that is none of ours, whoever sends it.
pub fn turn_away(request: &Request) -> Option<Response> {
    if !request.header("host").is_some_and(is_ours) {
        let why = "Host names are not accepted. Open the console by IP address or as localhost.";
        return Some(refusal(why));
    }
    let is_known = matches!(request.method.as_str(), "GET" | "HEAD" | "POST");
    (!is_known).then(|| Response::method_not_allowed("GET, HEAD, POST"))
}

fn refuse(why: &str) -> Entry<'static> {
    Entry::Outside(refusal(why))
}

fn refusal(why: &str) -> Response {
    let page = format!(
        "<!doctype html><html lang=en><meta charset=utf-8><title>Rubellite console</title><h1>Access denied</h1><p>{why}"
    );
    Response::new(403, PAGE, page)
}

/// Whether `Host` names this machine by number.
fn is_ours(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(inside) => inside.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

/// Takes as long whatever is different.
fn is_same(one: &str, other: &str) -> bool {
    one.len() == other.len() && one.bytes().zip(other.bytes()).fold(0, |sum, (a, b)| sum | (a ^ b)) == 0
}

fn secret() -> String {
    String::from_utf8_lossy(&entropy::hex_id()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(line: &str, headers: &str) -> Request {
        Request::parse(&format!("{line} HTTP/1.1\r\n{headers}")).unwrap()
    }

    fn is_refused(auth: &Auth, line: &str, headers: &str) -> bool {
        matches!(auth.enter(&request(line, headers)), Entry::Outside(Response { status: 403, .. }))
    }

    #[test]
    fn a_ticket_opens_once() {
        let auth = Auth::new();
        let line = format!("GET {}", auth.ticket());
        assert!(is_refused(&auth, &line, "Host: evil.example:1"));
        assert!(is_refused(&auth, "GET /open/", "Host: localhost:1"));
        assert!(is_refused(&auth, &line.replace("GET", "HEAD"), "Host: localhost:1"));
        let Entry::Opened(response) = auth.enter(&request(&line, "Host: 127.0.0.1:1")) else { panic!("not opened") };
        let cookie = response.cookie.unwrap();
        assert!(cookie.ends_with("; HttpOnly; SameSite=Strict") && cookie.contains(&format!("Path=/{}/", auth.room)));
        assert!(is_refused(&auth, &line, "Host: 127.0.0.1:1"));
    }

    #[test]
    fn inside_are_those_with_the_cookie_and_questions_of_our_own_page() {
        let auth = Auth::new();
        let (page, ask) = (format!("GET /{}/", auth.room), format!("GET /{}/api/state", auth.room));
        let cookie = format!("Host: [::1]:80\r\nCookie: a=b; console={}", auth.secret);
        assert_eq!(auth.enter(&request(&page, &cookie)), Entry::Inside("/"));
        assert!(is_refused(&auth, &page, "Host: localhost"));
        assert!(is_refused(&auth, &page, "Host: localhost\r\nCookie: console=0000"));
        assert!(is_refused(&auth, "GET /", &cookie));
        assert!(is_refused(&auth, &ask, &cookie));
        assert_eq!(auth.enter(&request(&ask, &format!("{cookie}\r\nX-Console: 1"))), Entry::Inside("/api/state"));
        assert!(is_refused(&auth, &ask, &format!("{cookie}\r\nX-Console: 1\r\nSec-Fetch-Site: same-site")));
        assert!(is_refused(&auth, &page.replace("GET", "POST"), &cookie));
    }
}

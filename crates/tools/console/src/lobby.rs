//! The entrance of a server's own console (`console-port`): whom the server knows may come in, as the user that he is.
//!
//! ```text
//!   GET /            a form: user, password, and whether to change things
//!   POST /login      the server is asked with them ─► a cookie and a session
//!   /<room>/…        that user's pages (`auth.rs`)
//! ```
//!
//! Who comes as the same user sees the same board, so ten readers cost the server what one does. A board at which nobody looks for a
//! while is given up, and its servers are left alone.
//!
//! The console connects from the server's own host, so the server takes it for a local client. What the server denies to other hosts
//! is therefore checked here, on every request, by the address of the browser ([`RemoteRules`]).

use std::sync::{Arc, Mutex, PoisonError};

use arguments::Server;
use resp::inline;
use serde_json::json;

use crate::auth::{Auth, Entry, PAGE, turn_away};
use crate::error::explain_failure;
use crate::http::{Request, Response};
use crate::link;
use crate::pages::{self, Room};
use crate::watch::Watch;

/// Milliseconds without a look after which somebody has left.
const PATIENCE: u64 = 15 * 60 * 1000;

/// Browsers that are inside at once.
const MOST: usize = 100;

/// What the server currently denies to browsers.
pub trait RemoteRules: Send + Sync + 'static {
    /// Whether a login is still valid. Without a name, it is that of the default user.
    fn admits(&self, user: Option<&[u8]>, password: Option<&[u8]>) -> bool;

    /// The response to every request from another host, while protected mode refuses them.
    fn refusal(&self) -> Option<Response>;

    /// Whether only a local client may run this command.
    fn is_local_only(&self, command: &[Vec<u8>]) -> bool;
}

pub struct Lobby {
    rules: Box<dyn RemoteRules>,
    /// How the server is reached, as nobody.
    server: Server,
    guests: Mutex<Vec<Guest>>,
}

#[derive(Clone)]
struct Guest {
    auth: Arc<Auth>,
    room: Arc<Room>,
}

impl Lobby {
    pub fn new(server: Server, rules: impl RemoteRules) -> Lobby {
        Lobby { rules: Box::new(rules), server, guests: Mutex::default() }
    }

    pub fn answer(&self, request: &Request) -> Response {
        let refusal = if request.is_local() { None } else { self.rules.refusal() };
        if let Some(response) = refusal.or_else(|| turn_away(request)) {
            return response;
        }
        let guest = {
            let mut guests = self.guests.lock().unwrap_or_else(PoisonError::into_inner);
            // A connection outlasts the revocation of its password, but a session must not.
            for watch in guests.iter().map(|guest| &guest.room.watch) {
                if !self.rules.admits(watch.access.server.user.as_deref(), watch.access.server.password.as_deref()) {
                    watch.end();
                }
            }
            guests.retain(|guest| !guest.room.watch.is_over());
            guests.iter().find(|guest| guest.auth.leads_to(&request.path)).cloned()
        };
        if let Some(Guest { auth, room }) = guest {
            return match auth.enter(request) {
                Entry::Inside("/api/leave") if request.method == "POST" => {
                    self.let_out(&auth);
                    Response::new(200, "application/json", "null")
                }
                Entry::Inside("/api/run") if !self.may_run(request) => {
                    let text = json!({ "error": "The server allows this command only from its own host." }).to_string();
                    Response::new(400, "application/json", text)
                }
                Entry::Inside(path) => pages::answer(&room, path, request),
                Entry::Outside(response) | Entry::Opened(response) => response,
            };
        }
        match (request.path.as_str(), request.method.as_str()) {
            ("/login", "POST") => self.log_in(request),
            ("/style.css" | "/icon.svg", "GET") => pages::file(&request.path).unwrap_or_else(|| self.form("", 404)),
            ("/", _) => self.form("", 200),
            _ => self.form("Log in to continue.", 403),
        }
    }

    fn may_run(&self, request: &Request) -> bool {
        request.is_local() || !inline::split_owned(&request.body).is_ok_and(|words| self.rules.is_local_only(&words))
    }

    fn log_in(&self, request: &Request) -> Response {
        if request.header("sec-fetch-site").is_some_and(|site| site != "same-origin") {
            return self.form("Cross-site login requests are not accepted. Log in here.", 403);
        }
        let form = request.form();
        let field = |name: &str| form.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value.as_str());
        let (user, password) = (field("user"), field("password"));
        let is_default = user.is_empty() || user == "default";
        let server = Server {
            user: (!is_default).then(|| user.as_bytes().to_vec()),
            // The default user may have no password, and is then nobody who could be asked for one.
            password: (!is_default || !password.is_empty()).then(|| password.as_bytes().to_vec()),
            ..self.server.clone()
        };
        let access = link::access(server);
        if let Err(why) = link::check_login(&access) {
            return self.form(&format!("Login failed: {}.", explain_failure(&why)), 403);
        }
        let may_write = !field("write").is_empty();
        let mut guests = self.guests.lock().unwrap_or_else(PoisonError::into_inner);
        let is_same =
            |guest: &&Guest| guest.room.watch.access.server == access.server && guest.room.may_write() == may_write;
        let room = guests.iter().find(is_same).map(|guest| guest.room.clone());
        let room = room.unwrap_or_else(|| Arc::new(Room::new(Watch::begin(access, PATIENCE), may_write, "/")));
        room.watch.look();
        if guests.len() >= MOST {
            guests.remove(0);
        }
        let auth = Arc::new(Auth::new());
        let response = auth.let_in();
        guests.push(Guest { auth, room });
        response
    }

    fn let_out(&self, auth: &Arc<Auth>) {
        let mut guests = self.guests.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(at) = guests.iter().position(|guest| Arc::ptr_eq(&guest.auth, auth)) else { return };
        let guest = guests.remove(at);
        if guests.iter().all(|other| !Arc::ptr_eq(&other.room, &guest.room)) {
            guest.room.watch.end();
        }
    }

    fn form(&self, why: &str, status: u16) -> Response {
        let place = escaped(&self.server.address().to_string());
        let alert = if why.is_empty() { String::new() } else { format!("<p role=alert>{}</p>", escaped(why)) };
        let page = format!(
            "<!doctype html><html lang=en><head><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\
             <title>Log in · Rubellite console</title><link rel=icon href=\"/icon.svg\"><link rel=stylesheet href=\"/style.css\"></head>\
             <body><main class=login><h1>Rubellite console: {place}</h1>{alert}<form method=post action=\"/login\">\
             <label>User <input name=user placeholder=default autocomplete=username spellcheck=false></label>\
             <label>Password <input name=password type=password autocomplete=current-password autofocus></label>\
             <label><input name=write type=checkbox> Allow changes</label><button>Log in</button></form>\
             <p class=faint>Log in as an ACL user of this server. Its permissions apply.</p></main></body></html>"
        );
        Response::new(status, PAGE, page)
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    struct Open;

    impl RemoteRules for Open {
        fn admits(&self, _: Option<&[u8]>, _: Option<&[u8]>) -> bool {
            true
        }

        fn refusal(&self) -> Option<Response> {
            None
        }

        fn is_local_only(&self, _: &[Vec<u8>]) -> bool {
            false
        }
    }

    #[test]
    fn outside_there_is_a_form_and_nothing_else() {
        // A server that sends everybody away.
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let lobby = Lobby::new(Server { port: listener.local_addr().unwrap().port(), ..Server::default() }, Open);
        std::thread::spawn(move || while listener.accept().is_ok() {});
        let ask = |line: &str, headers: &str, body: &str| {
            let mut request = Request::parse(&format!("{line} HTTP/1.1\r\nHost: localhost{headers}")).unwrap();
            request.body = body.as_bytes().to_vec();
            let response = lobby.answer(&request);
            (response.status, String::from_utf8(response.body).unwrap())
        };
        assert!(ask("GET /", "", "").1.contains("<form method=post"));
        assert_eq!(ask("GET /style.css", "", "").0, 200);
        assert_eq!((ask("GET /main.js", "", "").0, ask("GET /api/state", "\r\nX-Console: 1", "").0), (403, 403));
        assert_eq!(ask("POST /login", "\r\nSec-Fetch-Site: cross-site", "user=a").0, 403);
        let (status, page) = ask("POST /login", "", "user=a&password=b");
        assert!(status == 403 && page.contains("Login failed: the server has closed the connection"), "{page}");
        assert_eq!(escaped("<a href=\"&"), "&lt;a href=&quot;&amp;");
    }
}

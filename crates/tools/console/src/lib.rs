//! The web console: topology, load and keys of a deployment, in a browser.
//!
//! ```text
//!   server ◄─ probe ─┐                                  ┌─► state, last minutes ─┐
//!   server ◄─ probe ─┼─► board ─► timeline, sentences ──┤                        ├─ auth ─ http ─► browser
//!   server ◄─ probe ─┘   (state machine, no I/O)        └─► keys, prompt ────────┘
//! ```
//!
//! One thread polls each server once a second (`watch.rs`). The board derives events from changes between polls
//! (`board.rs`, `timeline.rs`), and rules turn rates into trends (`explain.rs`). Another thread runs the checks of
//! `rubellite doctor` (`health.rs`). Findings and other sites come from that survey and not from the polling, so the two tools
//! cannot disagree, and slots, keys and plans stay within one site. The cluster manager runs as a separate process, so a plan
//! completes even if the page closes (`plans.rs`).
//!
//! The page (`page/`) is plain HTML, CSS and JavaScript that fetches JSON. It is compiled into the binary, needs no build step and
//! loads nothing from other hosts. Charts are drawn by uPlot, which is committed (`vendor/uplot`) because no crate ships its files
//! and the build must need only Cargo.
//!
//! Invariants
//! 1. Access needs the token printed in the terminal (`auth.rs`), or an ACL login on a server's built-in console
//!    (`lobby.rs`).
//! 2. Without `--write` no command that changes data or settings is sent. The backend enforces this, not the page
//!    (`permit.rs`).
//! 3. User data is never interpreted: it travels as JSON strings and is rendered as text nodes. Decoding a value
//!    runs nothing (`decode.rs`).
//! 4. Only monitored servers can be queried, whatever address a request names. A request reaches one dataset among them
//!    (`dataset.rs`), and a change checks first that this is still what the user saw (`target.rs`).
//! 5. While nothing changes, polling uses at most 0.1% of one server thread (`watch.rs`).
//!
//! History is limited to minutes; use `/metrics` and Prometheus for more.

#![forbid(unsafe_code)]
// `json!` recurses once for each token of an object.
#![recursion_limit = "256"]

mod ask;
mod auth;
mod board;
mod colours;
mod consumers;
mod dataset;
mod decode;
mod destructive;
mod document;
mod edit;
mod error;
mod explain;
mod failover;
mod finding;
mod growth;
mod health;
mod heavy;
pub mod hostile;
pub mod http;
mod json;
mod keys;
mod link;
mod live;
mod lobby;
mod node;
mod options;
mod pages;
mod pattern;
mod permit;
mod plans;
mod prefixes;
mod purge;
mod reach;
mod series;
mod sketch;
mod slots;
mod syntax;
mod target;
mod timeline;
mod upkeep;
mod value;
mod view;
mod viewer;
mod watch;

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use arguments::{Arguments, Failure, Server};

use auth::{Auth, Entry};
use error::{StartError, explain_failure};
use lobby::Lobby;
pub use lobby::RemoteRules;
pub use options::GRAMMAR;
use options::Settings;
use pages::Room;
use watch::Watch;

/// Serves a console as long as the process lives. `invite` is told each address that lets one browser in: the first now, the next
/// when that was used.
fn start(settings: Settings, invite: impl Fn(&str) + Send + Sync + 'static) -> Result<SocketAddr, StartError> {
    let Settings { access, bind, port, may_write } = settings;
    let refused = |why: io::Error| match why.kind() {
        io::ErrorKind::AddrInUse => StartError::PortInUse(port),
        io::ErrorKind::PermissionDenied => StartError::PortPrivileged(port),
        _ => StartError::Listen(SocketAddr::new(bind, port), why),
    };
    let listener = TcpListener::bind((bind, port)).map_err(refused)?;
    let address = listener.local_addr().map_err(refused)?;
    let room = Room::new(Watch::begin(access, u64::MAX), may_write, "");
    let auth = Auth::new();
    // Who serves all addresses is reached here by this machine's own.
    let host = if bind.is_unspecified() { IpAddr::V4(Ipv4Addr::LOCALHOST) } else { bind };
    let tell = move |auth: &Auth| invite(&format!("http://{}{}", SocketAddr::new(host, address.port()), auth.ticket()));
    tell(&auth);
    let answer = move |request: &http::Request| match auth.enter(request) {
        Entry::Inside(path) => pages::answer(&room, path, request),
        Entry::Outside(response) => response,
        Entry::Opened(response) => {
            tell(&auth);
            response
        }
    };
    http::serve("console-page", vec![listener], answer).map_err(refused)?;
    Ok(address)
}

/// Serves a server's own console (`console-port`) until the port is closed. `server` says how the console connects to it,
/// without credentials.
pub fn attend(server: Server, rules: impl RemoteRules, listeners: Vec<TcpListener>) -> io::Result<http::Port> {
    let lobby = Lobby::new(server, rules);
    http::serve("console-page", listeners, move |request: &http::Request| lobby.answer(request))
}

/// Runs `rubellite console`, until the process is killed.
pub fn main(arguments: Arguments) -> Result<(), Failure> {
    run(options::read(arguments)?).map_err(Failure::of)
}

fn run(settings: Settings) -> Result<(), StartError> {
    let place = settings.access.server.address();
    match link::check_login(&settings.access) {
        Err(why) if !why.is_down() => return Err(StartError::Login(place, why)),
        Err(why) => {
            let may_need_tls =
                why == inspect::access::Failure::Closed && settings.access.server.security == client::Security::Plain;
            let mut why = explain_failure(&why);
            if may_need_tls {
                why.push_str("; if this is a TLS port, add --tls");
            }
            let line = format!("rubellite: {place} is unreachable ({why}); the console keeps retrying");
            let _ = writeln!(io::stderr(), "{line}");
        }
        Ok(()) => (),
    }
    if !settings.bind.is_loopback() {
        let line = "rubellite: warning: console traffic, including the session cookie, is not encrypted";
        let _ = writeln!(io::stderr(), "{line}");
    }
    let manner = if settings.may_write { "read-write" } else { "read-only; --write allows changes" };
    say(&format!("Console for {place} ({manner}). Press Ctrl-C to stop.\n"));
    let has_told = AtomicBool::new(false);
    start(settings, move |address| {
        let what = match has_told.swap(true, Ordering::Relaxed) {
            false => "Open this URL in a browser (it works once):",
            true => "A browser has connected. URL for another one:",
        };
        say(&format!("\n{what}\n  {address}\n"));
    })?;
    loop {
        thread::park();
    }
}

fn say(text: &str) {
    let mut out = io::stdout();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

//! Connections that the present thread does not have: to clients of other threads, and to other servers.

use std::io::IoSlice;
use std::ops::Range;
use std::time::Duration;

use resp::error::Error;

/// See the head of this file.
pub trait Sockets: Send + Sync {
    /// Writes at once to the socket of a client that another thread has, and answers how many bytes it has taken; `None` if
    /// that is for its thread to do.
    fn send_now(&self, _socket: i32, _pieces: &[IoSlice<'_>]) -> Option<usize> {
        None
    }
    /// Ends the connection of a client that another thread has: the peer sees it at once, the thread soon.
    fn hang_up(&self, _socket: i32) {}
    /// Whether the peer of any thread's socket has closed it before the running request arrived, and that is not reported yet.
    /// The caller keeps `is_watched` for the life of the socket, and starts it as false.
    fn has_hung_up(&self, _socket: i32, _is_watched: &mut bool) -> bool {
        false
    }
    /// How many bytes wait to be read from a socket of this thread.
    fn unread(&self, _socket: i32) -> usize {
        0
    }
    /// Whether the latest lookup of a host name has failed, so that connections go to its last known address.
    fn is_name_unconfirmed(&self, _host: &str) -> bool {
        false
    }
    /// Lets the system gather small packets of a TCP connection, which this thread has (`repl-disable-tcp-nodelay`).
    fn gather_packets(&self, _fd: i32) {}
    /// The certificates of TLS.
    fn certificates(&self) -> Certificates {
        Certificates::default()
    }
    /// Sends keys to another server and waits for its answers.
    fn migrate(&self, order: Order) -> Sent;
    /// The same on another thread, which calls `done` there.
    fn migrate_later(&self, order: Order, done: Box<dyn FnOnce(Sent) + Send>);
    /// How many connections to other servers are kept for migrations to come.
    fn migration_sockets(&self) -> usize;
    /// Sends a command to another node on another thread, which calls `done` there.
    fn ask(&self, _request: PeerRequest, done: Box<dyn FnOnce(PeerReply) + Send>) {
        done(Err(std::io::ErrorKind::Unsupported.into()));
    }
}

/// What `INFO tls` reports.
#[derive(Default)]
pub struct Certificates {
    /// The server's, the one for its outgoing links, and the CA's that expires first. Each has its serial number, and the
    /// time in which it is valid, in seconds since 1970.
    pub in_use: [Option<(String, Range<i64>)>; 3],
    /// Why changed files were not loaded, in one line.
    pub reload_error: Option<String>,
}

impl Certificates {
    /// The names and values of the fields at this time, in seconds since 1970.
    pub fn fields(self, now: i64) -> Vec<(String, String)> {
        let mut fields = Vec::new();
        for (which, certificate) in ["server", "client", "ca"].into_iter().zip(self.in_use) {
            let (serial, valid) = certificate.unwrap_or(("none".to_owned(), now..now));
            fields.push((format!("tls_{which}_cert_serial"), serial));
            fields.push((format!("tls_{which}_cert_expires_in_seconds"), (valid.end - now).max(0).to_string()));
            fields.push((format!("tls_{which}_cert_lifetime_seconds"), (valid.end - valid.start).to_string()));
        }
        let status = if self.reload_error.is_some() { "err" } else { "ok" };
        fields.push(("tls_last_reload_status".to_owned(), status.to_owned()));
        fields.push(("tls_last_reload_error".to_owned(), self.reload_error.unwrap_or_default()));
        fields
    }
}

/// The client port of another node, and how to connect to it.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Peer {
    /// Its address.
    pub host: String,
    /// Its TLS port if TLS applies, otherwise its plain port.
    pub port: u16,
    /// It is this replica's primary, so `tls-replication` applies instead of `tls-cluster`.
    pub is_upstream: bool,
    /// `bind-source-addr`.
    pub source: Option<Vec<u8>>,
    /// The arguments of each `AUTH` to try, until one succeeds. An empty one stands for no login.
    pub logins: Vec<Vec<Vec<u8>>>,
    /// For a login as `_member`.
    pub context: challenge::Context,
}

/// One command for another node. It may be sent twice.
pub struct PeerRequest {
    /// Where it goes.
    pub peer: Peer,
    /// The command, encoded.
    pub command: Vec<u8>,
    /// Idle connections to that node which were opened longer ago are closed instead of reused.
    pub max_age: Duration,
    /// How long each read and write may take.
    pub timeout: Duration,
}

/// The reply to a [`PeerRequest`].
pub type PeerReply = std::io::Result<resp::value::Value>;

/// What is to be said to another server about keys.
#[derive(Clone, Debug)]
pub struct Order {
    /// The target as it was named.
    pub host: Vec<u8>,
    /// Its port as it was named.
    pub port: Vec<u8>,
    /// `bind-source-addr`.
    pub source: Option<Vec<u8>>,
    /// How long connecting, and each read and write, may take.
    pub timeout: Duration,
    /// The arguments of `AUTH`; empty if the target asks for none.
    pub auth: Vec<Vec<u8>>,
    /// For a login as `_member`.
    pub context: challenge::Context,
    /// The database there.
    pub db: i64,
    /// One command for each key, encoded: RESTORE, or EXISTS.
    pub requests: Vec<u8>,
    /// How many.
    pub keys: usize,
    /// Whether to ask for [`Sent::position`].
    pub asks_position: bool,
}

/// How it went.
#[derive(Clone, Debug)]
pub struct Sent {
    /// For each key in order, as far as replies came: whether the target has it.
    pub acknowledged: Vec<bool>,
    /// What the client is told.
    pub result: Result<(), Error>,
    /// The target's replication ID and offset after the last key, if they were asked for and given.
    pub position: Option<(String, u64)>,
}

impl Sent {
    /// An outcome without a position.
    pub fn new(acknowledged: Vec<bool>, result: Result<(), Error>) -> Sent {
        Sent { acknowledged, result, position: None }
    }
}

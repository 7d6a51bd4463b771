//! Sends the requests of cluster-wide queries and of the shared configuration to other nodes. Each request in flight
//! has a thread and a connection, and both are reused.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use client::{Client, Limits};
use parking_lot::{Mutex, MutexGuard};
use platform::sockets::{Peer, PeerReply, PeerRequest};
use resp::value::Value;
use runtime::dial::Dial;
use runtime::pool::Pool;

use super::tls::keys;

/// The most requests in flight, and the most idle connections.
const MAX_CONNECTIONS: usize = 128;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A connection that has been idle for longer is closed, because a firewall may have dropped it.
const MAX_IDLE: Duration = Duration::from_secs(30);

struct Connection {
    client: Client,
    opened: Instant,
}

#[derive(Default)]
struct Idle {
    /// With the time at which each expires, the oldest first.
    connections: Vec<(Peer, Connection, Instant)>,
    /// A thread is running that closes them when they expire.
    has_reaper: bool,
}

impl Idle {
    fn close_expired(&mut self) {
        let now = Instant::now();
        self.connections.retain(|(.., expiry)| now < *expiry);
    }
}

pub struct Peers {
    threads: Pool,
    idle: Arc<Mutex<Idle>>,
}

impl Peers {
    pub fn new() -> Self {
        Peers { threads: Pool::new("fanout", MAX_CONNECTIONS), idle: Arc::default() }
    }

    pub fn submit(&self, request: PeerRequest, done: Box<dyn FnOnce(PeerReply) + Send>) {
        let (idle, queued) = (self.idle.clone(), Instant::now());
        self.threads.submit(move || match queued.elapsed() < request.timeout {
            true => done(send(&idle, request)),
            false => done(Err(io::ErrorKind::TimedOut.into())),
        });
    }
}

fn send(idle: &Arc<Mutex<Idle>>, request: PeerRequest) -> PeerReply {
    let mut reused = take(idle, &request.peer, request.max_age);
    loop {
        let is_reused = reused.is_some();
        let open = || connect(&request.peer).map(|client| Connection { client, opened: Instant::now() });
        let Connection { mut client, opened } = reused.take().map_or_else(open, Ok)?;
        client.stream().set_timeouts(Some(request.timeout), Some(request.timeout))?;
        match exchange(&mut client, &request.command) {
            // The peer has closed the idle connection.
            Err(error) if is_reused && error.kind() != io::ErrorKind::TimedOut => {}
            Err(error) => return Err(error),
            // The next request tries its logins again.
            Ok(Value::Error(text)) if text.starts_with(b"NOAUTH") => return Ok(Value::Error(text)),
            Ok(reply) => {
                keep(idle, request.peer, Connection { client, opened }, MAX_IDLE);
                return Ok(reply);
            }
        }
    }
}

fn take(idle: &Mutex<Idle>, peer: &Peer, max_age: Duration) -> Option<Connection> {
    let mut idle = idle.lock();
    idle.close_expired();
    idle.connections
        .retain(|(to, it, _)| to.host != peer.host || to.port != peer.port || it.opened.elapsed() < max_age);
    let at = idle.connections.iter().rposition(|(to, ..)| to == peer)?;
    Some(idle.connections.remove(at).1)
}

fn keep(shared: &Arc<Mutex<Idle>>, peer: Peer, connection: Connection, span: Duration) {
    let mut idle = shared.lock();
    if idle.connections.len() == MAX_CONNECTIONS {
        idle.connections.remove(0);
    }
    idle.connections.push((peer, connection, Instant::now() + span));
    if !idle.has_reaper {
        let shared = shared.clone();
        idle.has_reaper = thread::Builder::new().name("fanout-idle".to_owned()).spawn(move || reap(&shared)).is_ok();
    }
}

fn reap(idle: &Mutex<Idle>) {
    let mut idle = idle.lock();
    while let Some(&(.., expiry)) = idle.connections.first() {
        MutexGuard::unlocked(&mut idle, || thread::sleep(expiry.saturating_duration_since(Instant::now())));
        idle.close_expired();
    }
    idle.has_reaper = false;
}

fn connect(peer: &Peer) -> io::Result<Client> {
    let secure = if peer.is_upstream { keys().for_links() } else { keys().for_bus() };
    let dial = Dial { secure: secure.as_deref(), ..Dial::new(peer.source.as_deref(), CONNECT_TIMEOUT) };
    let stream = dial.connect(&peer.host, peer.port).map_err(|error| with_addresses(error, &peer.host))?;
    let (mut client, mut refusal) = (Client::over(stream, Limits::default()), None);
    for login in &peer.logins {
        if login.is_empty() {
            return Ok(client);
        }
        let Value::Error(text) = client.log_in(&peer.context, login).map_err(io_error)? else { return Ok(client) };
        refusal.get_or_insert(String::from_utf8_lossy_owned(text));
    }
    refusal.map_or(Ok(client), |why| Err(io::Error::new(io::ErrorKind::PermissionDenied, why)))
}

/// A host name may resolve to an address that `bind` omits, as a host's own name does to 127.0.1.1 on Debian.
fn with_addresses(error: io::Error, host: &str) -> io::Error {
    let addresses = Vec::from_iter(runtime::resolve::kept(host.as_bytes()).iter().map(|it| it.ip().to_string()));
    if error.kind() != io::ErrorKind::ConnectionRefused || addresses.iter().all(|address| address == host) {
        return error;
    }
    io::Error::new(error.kind(), format!("{error} at {}, which its bind must include", addresses.join(", ")))
}

fn exchange(client: &mut Client, command: &[u8]) -> PeerReply {
    client.queue_raw(command);
    client.flush().and_then(|()| client.reply()).map_err(io_error)
}

fn io_error(error: client::Error) -> io::Error {
    match error {
        client::Error::TimedOut => io::ErrorKind::TimedOut.into(),
        error => io::Error::other(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_connection_is_reused_only_up_to_the_age_that_a_request_allows() {
        let (listener, idle) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::default());
        let port = listener.local_addr().unwrap().port();
        let peer = || Peer { host: "127.0.0.1".to_owned(), port, ..Peer::default() };
        for (max_age, is_reused) in [(Duration::MAX, true), (Duration::ZERO, false)] {
            keep(&idle, peer(), Connection { client: connect(&peer()).unwrap(), opened: Instant::now() }, MAX_IDLE);
            assert_eq!(take(&idle, &peer(), max_age).is_some(), is_reused);
            assert!(idle.lock().connections.is_empty());
        }
    }

    #[test]
    fn an_idle_connection_is_closed_without_another_request() {
        let (listener, idle) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::default());
        let port = listener.local_addr().unwrap().port();
        for _ in 0..2 {
            let peer = Peer { host: "127.0.0.1".to_owned(), port, ..Peer::default() };
            let client = connect(&peer).unwrap();
            keep(&idle, peer, Connection { client, opened: Instant::now() }, Duration::from_millis(1));
            let (mut accepted, _) = listener.accept().unwrap();
            accepted.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
            assert_eq!(accepted.read(&mut [0]).unwrap(), 0);
        }
    }
}

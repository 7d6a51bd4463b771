//! Sends the requests of cluster-wide queries to other nodes. Each request in flight has a thread and a connection, and both are
//! reused.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Client, Options};
use parking_lot::Mutex;
use platform::sockets::{Peer, PeerReply, PeerRequest};
use resp::value::Value;
use runtime::dial::Dial;
use runtime::pool::Pool;

use super::tls::keys;

/// The most requests in flight, and the most idle connections.
const MAX_CONNECTIONS: usize = 128;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A connection that has been idle for longer is not used again, because a firewall may have dropped it.
const MAX_IDLE: Duration = Duration::from_secs(30);

/// Idle connections, the oldest first.
type Idle = Mutex<Vec<(Peer, Client, Instant)>>;

pub struct Peers {
    threads: Pool,
    idle: Arc<Idle>,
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

fn send(idle: &Idle, request: PeerRequest) -> PeerReply {
    let mut reused = take(idle, &request.peer);
    loop {
        let is_reused = reused.is_some();
        let mut client = reused.take().map_or_else(|| connect(&request.peer), Ok)?;
        client.stream().set_timeouts(Some(request.timeout), Some(request.timeout))?;
        match exchange(&mut client, &request.command) {
            // The peer has closed the idle connection.
            Err(error) if is_reused && error.kind() != io::ErrorKind::TimedOut => {}
            Err(error) => return Err(error),
            Ok(reply) => {
                let mut idle = idle.lock();
                if idle.len() == MAX_CONNECTIONS {
                    idle.remove(0);
                }
                idle.push((request.peer, client, Instant::now()));
                return Ok(reply);
            }
        }
    }
}

fn take(idle: &Idle, peer: &Peer) -> Option<Client> {
    let mut idle = idle.lock();
    idle.retain(|(.., since)| since.elapsed() < MAX_IDLE);
    let at = idle.iter().rposition(|(to, ..)| to == peer)?;
    Some(idle.remove(at).1)
}

fn connect(peer: &Peer) -> io::Result<Client> {
    let secure = keys().for_bus();
    let dial = Dial { secure: secure.as_deref(), ..Dial::new(peer.source.as_deref(), CONNECT_TIMEOUT) };
    let mut client = Client::over(dial.connect(&peer.host, peer.port)?, &Options::default());
    if !peer.auth.is_empty()
        && let Value::Error(text) = exchange(&mut client, &peer.auth)?
    {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, String::from_utf8_lossy(&text)));
    }
    Ok(client)
}

fn exchange(client: &mut Client, command: &[u8]) -> PeerReply {
    client.queue_raw(command);
    client.flush().and_then(|()| client.reply()).map_err(|error| match error {
        client::Error::TimedOut => io::ErrorKind::TimedOut.into(),
        error => io::Error::other(error.to_string()),
    })
}

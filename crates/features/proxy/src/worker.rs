//! One thread's clients and links, driven by an event loop.
//!
//! The loop names sockets by *tokens*, which are small numbers. In each turn it appends to [`Worker::input`] and calls
//! [`Worker::received`] for every readable socket, calls [`Worker::end_of_turn`], and then writes to the sockets that
//! [`Worker::take_touched`] names. Each socket is therefore written to once per turn.

mod advance;
mod connection;
mod input;
mod limits;
mod logins;
mod replies;
mod stalls;
mod upkeep;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use discovery::Address;
use resp::chain::Chain;
use resp::error::client::MAX_CLIENTS;

use self::connection::Connection;
use crate::client::Client;
use crate::link::{End, Link};
use crate::pool::Profile;
use crate::router::Router;
use crate::shared::{ClientInfo, Peer, Shared};
use crate::slab::{Key, Slab};
use crate::stats::Stat;

/// What the event loop is to do with a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Keep,
    CloseAfterOutput,
    /// Close its sending side, and go on reading.
    EndOutput,
    /// Close it now, and discard what the system has not sent yet.
    Abort,
    Close,
}

#[derive(Clone, Copy)]
enum Socket {
    Client(Key),
    Link(Key),
    /// The worker is done with it.
    Ended(Verdict),
}

/// The state of one I/O thread.
pub struct Worker {
    router: Router,
    connections: Slab<Connection>,
    sockets: Vec<Socket>,
    /// Connections that may be able to make progress.
    ready: Vec<Key>,
    /// Connections whose replies wait briefly for the rest of their batch, and until when.
    corked: Vec<Key>,
    uncork_at: u64,
    timers: BinaryHeap<Reverse<(u64, Key)>>,
    touched: Vec<usize>,
    /// The tokens of links that have been removed.
    ended: Vec<usize>,
    upkeep_at: u64,
    check_logins_at: u64,
    /// The memory of this worker's clients.
    memory: usize,
    is_stopping: bool,
    /// Receives the input of sockets that have ended.
    discarded: Vec<u8>,
}

impl Worker {
    pub fn new(shared: Arc<Shared>, now: u64) -> Worker {
        Worker {
            router: Router::new(shared, now),
            connections: Slab::default(),
            sockets: Vec::new(),
            ready: Vec::new(),
            corked: Vec::new(),
            uncork_at: 0,
            timers: BinaryHeap::new(),
            touched: Vec::new(),
            ended: Vec::new(),
            upkeep_at: now,
            check_logins_at: now,
            memory: 0,
            is_stopping: false,
            discarded: Vec::new(),
        }
    }

    /// Sets what to call before a write is forwarded. It should let the other threads serve what has arrived earlier.
    pub fn before_writes(&mut self, await_other_threads: impl Fn() + 'static) {
        self.router.await_other_threads = Some(Box::new(await_other_threads));
    }

    /// Sets the time for the calls that follow.
    #[inline]
    pub fn set_time(&mut self, now: u64) {
        self.router.now = now;
    }

    #[inline]
    fn socket(&self, token: usize) -> Socket {
        self.sockets.get(token).copied().unwrap_or(Socket::Ended(Verdict::Close))
    }

    fn set_socket(&mut self, token: usize, socket: Socket) {
        if self.sockets.len() <= token {
            self.sockets.resize(token + 1, Socket::Ended(Verdict::Close));
        }
        self.sockets[token] = socket;
    }

    /// A client has connected.
    pub fn accepted(&mut self, token: usize, peer: Peer) {
        let (shared, now) = (self.router.shared.clone(), self.router.now);
        let id = shared.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let pool = self.router.pools.get(Profile::default());
        let key = self
            .connections
            .insert_with_key(|key| Connection::new(Client::new(key, id, peer.is_local, pool), token, now));
        self.set_socket(token, Socket::Client(key));
        shared.infos.lock().insert(
            id,
            ClientInfo { peer, connected_at: now, user: b"default".to_vec(), resp: 2, ..ClientInfo::default() },
        );
        self.router.stats.add(Stat::Connections, 1);
        let is_too_many = shared.totals.add(Stat::Clients, 1) as u64 > shared.settings.max_clients;
        if is_too_many && let Some(connection) = self.connections.get_mut(key) {
            self.router.stats.add(Stat::Rejected, 1);
            connection.client.answer_error(&MAX_CLIENTS);
            connection.client.is_closing = true;
        }
        if is_too_many || self.is_stopping {
            self.schedule(key);
        }
    }

    /// The buffer to which the socket's bytes are appended.
    #[inline]
    pub fn input(&mut self, token: usize) -> &mut Vec<u8> {
        let buffer = match self.socket(token) {
            Socket::Client(key) => self.connections.get_mut(key).map(|connection| connection.input.buffer()),
            Socket::Link(key) => self.router.links.get_mut(key).map(|link| &mut link.input),
            Socket::Ended(_) => None,
        };
        buffer.unwrap_or(&mut self.discarded)
    }

    #[inline]
    pub fn wants_input(&self, token: usize) -> bool {
        match self.socket(token) {
            Socket::Client(key) => {
                !self.is_stopping
                    && self
                        .connections
                        .get(key)
                        .is_some_and(|connection| connection.wants_input(&self.router.shared.settings))
            }
            Socket::Link(_) => true,
            Socket::Ended(_) => false,
        }
    }

    /// Bytes were appended to the socket's input.
    pub fn received(&mut self, token: usize) {
        match self.socket(token) {
            Socket::Client(key) => {
                if let Some(connection) = self.connections.get_mut(key) {
                    connection.client.has_awaited_subscriptions = false;
                }
                self.advance(key);
            }
            Socket::Link(key) => self.read_replies(key),
            Socket::Ended(_) => self.discarded.clear(),
        }
    }

    /// Finishes the turn's work. `connect` begins a connection and returns its token, or the reason why it cannot. Its second
    /// argument says that the connection is for one client only.
    pub fn end_of_turn(&mut self, connect: &mut dyn FnMut(&Address, bool) -> Result<usize, String>) {
        self.run_timers();
        while self.has_work() {
            while let Some(key) = self.router.to_close.pop() {
                self.remove_link(key);
            }
            let mut ready = std::mem::take(&mut self.ready);
            ready.drain(..).for_each(|key| self.advance(key));
            if self.ready.is_empty() {
                self.ready = ready;
            }
            while let Some(key) = self.router.to_connect.pop() {
                self.connect(key, connect);
            }
        }
        self.router.stats.flush(&self.router.shared.totals);
        self.limit_total_memory();
    }

    fn has_work(&self) -> bool {
        !(self.ready.is_empty() && self.router.to_close.is_empty() && self.router.to_connect.is_empty())
    }

    fn connect(&mut self, key: Key, connect: &mut dyn FnMut(&Address, bool) -> Result<usize, String>) {
        let Some(link) = self.router.links.get_mut(key).filter(|link| link.end.is_none()) else { return };
        match connect(&link.address, link.owner.is_some()) {
            Ok(token) => {
                link.token = Some(token);
                self.set_socket(token, Socket::Link(key));
                self.touched.push(token);
            }
            Err(reason) => self.router.close(key, End::Failed(reason)),
        }
    }

    /// When [`Worker::end_of_turn`] must be called even if no socket is ready.
    pub fn deadline(&self) -> u64 {
        if self.has_work() {
            return 0;
        }
        let timer = self.timers.peek().map_or(u64::MAX, |Reverse((at, _))| *at);
        self.upkeep_at.min(timer).min(if self.corked.is_empty() { u64::MAX } else { self.uncork_at })
    }

    /// Adds the tokens that have output, another verdict, or want input again.
    pub fn take_touched(&mut self, into: &mut Vec<usize>) {
        // A server must see that a blocked client has left before it gets a job for that client. See also `Router::half_close`.
        into.append(&mut self.ended);
        // Servers come first, so that they work while the clients are written to.
        for key in self.router.to_write.drain(..) {
            if let Some(link) = self.router.links.get_mut(key) {
                link.is_touched = false;
                into.extend(link.token);
            }
        }
        into.append(&mut self.touched);
    }

    /// The bytes to write to the socket.
    #[inline]
    pub fn output(&self, token: usize) -> Option<&Chain> {
        match self.socket(token) {
            Socket::Client(key) => self.connections.get(key).map(|connection| &connection.client.out.bytes),
            Socket::Link(key) => self.router.links.get(key).filter(|link| link.end.is_none()).map(|link| link.output()),
            Socket::Ended(_) => None,
        }
    }

    /// The socket has taken the first `n` bytes of its output.
    pub fn sent(&mut self, token: usize, n: usize) {
        match self.socket(token) {
            Socket::Client(key) => self.sent_to_client(key, n),
            Socket::Link(key) => {
                if let Some(link) = self.router.links.get_mut(key) {
                    link.sent(n, self.router.now);
                }
            }
            Socket::Ended(_) => {}
        }
    }

    /// Whether more replies will follow soon, so that a client that has only closed its sending side is kept.
    #[inline]
    pub fn owes_replies(&self, token: usize) -> bool {
        matches!(self.socket(token), Socket::Client(key) if self.connections.get(key).is_some_and(Connection::owes_replies))
    }

    /// Whether the client's requests are waiting for their next attempt.
    pub fn is_waiting(&self, token: usize) -> bool {
        let Socket::Client(key) = self.socket(token) else { return false };
        self.connections
            .get(key)
            .is_some_and(|connection| connection.client.waiting > 0 && connection.client.in_flight == 0)
    }

    #[inline]
    pub fn verdict(&self, token: usize) -> Verdict {
        match self.socket(token) {
            Socket::Client(key) if self.connections.get(key).is_some_and(|connection| connection.is_finished) => {
                Verdict::CloseAfterOutput
            }
            Socket::Link(key) if self.router.links.get(key).is_some_and(Link::ends_output) => Verdict::EndOutput,
            Socket::Client(_) | Socket::Link(_) => Verdict::Keep,
            Socket::Ended(verdict) => verdict,
        }
    }

    /// The peer has closed its sending side. That looks the same whether it has left or still reads.
    pub fn input_ended(&mut self, token: usize) {
        if let Socket::Client(key) = self.socket(token)
            && let Some(connection) = self.connections.get_mut(key)
            && !std::mem::replace(&mut connection.client.has_left, true)
        {
            self.schedule(key);
        }
    }

    /// The socket has failed for this reason. [`Worker::closed`] follows.
    pub fn failed(&mut self, token: usize, reason: String) {
        if let Socket::Link(key) = self.socket(token) {
            self.router.close(key, End::Failed(reason));
        }
    }

    /// The socket is gone, and its token may be used again.
    pub fn closed(&mut self, token: usize) {
        let socket = self.socket(token);
        self.set_socket(token, Socket::Ended(Verdict::Close));
        match socket {
            Socket::Client(key) => self.disconnected(key),
            Socket::Link(key) => {
                if let Some(link) = self.router.links.get_mut(key) {
                    link.token = None;
                }
                self.router.close(key, End::Failed("the connection was closed".to_owned()));
                // Its parts are resolved before their clients send anything else.
                self.remove_link(key);
            }
            Socket::Ended(_) => {}
        }
    }

    /// Whether a graceful shutdown has finished.
    pub fn is_over(&self) -> bool {
        self.is_stopping && self.connections.is_empty()
    }

    /// Makes the connection advance at the end of the turn.
    #[inline]
    fn schedule(&mut self, key: Key) {
        if let Some(connection) = self.connections.get_mut(key)
            && !std::mem::replace(&mut connection.is_scheduled, true)
        {
            self.ready.push(key);
        }
    }
}

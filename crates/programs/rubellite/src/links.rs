//! The link layer of [`platform::links`], on a reactor. [`LinkLoop`] is the handler of each thread that keeps links.
//!
//! The link to a primary has a blocking socket, and shares only the [`Attempts`] with this.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use parking_lot::Mutex;
use platform::links::{LinkError, LinkEvent, Network};
use resp::chain::Chain;
use runtime::dial::{Attempts, Next, Source};
use runtime::{ConnInfo, Connections, Handler, Reenter, Verdict, clock, errno, resolve};
use tls::Caller;

/// A protocol, with the rest of its thread's work.
pub trait Driver {
    type Link: Copy + Ord + Send + Sync + 'static;

    /// How [`Network::close`] ends a connection.
    const CLOSE: Verdict = Verdict::CloseNow;

    /// How a link connects. The error is its reason for failing.
    fn route(&self, link: Self::Link, host: &str, port: u16) -> Result<Route, String>;

    /// Names a connection from a peer, or refuses it.
    fn accepted(&mut self, _info: &ConnInfo) -> Option<Self::Link> {
        None
    }

    /// A turn follows, except after [`LinkEvent::Sent`].
    fn handle(&mut self, link: Self::Link, event: LinkEvent<'_>);

    fn turn(&mut self, cause: Cause, network: &mut dyn Network<Self::Link>);

    /// When a turn is due, in Unix milliseconds.
    fn deadline(&self) -> i64;

    /// Whether the loop is to end. One more turn follows.
    fn is_over(&self) -> bool;
}

/// Why a driver has a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Link,
    Woken,
    Timeout,
}

#[derive(Default)]
pub struct Route {
    pub source: Source,
    pub tls: Option<Arc<Caller>>,
    /// The address to use, instead of resolving the name.
    pub address: Option<IpAddr>,
    /// Chooses which of a name's addresses is tried first.
    pub rotation: usize,
}

struct Link {
    state: State,
    output: Chain,
}

enum State {
    Requested { host: String, port: u16 },
    Connecting(Box<Connecting>),
    Established { token: usize },
}

struct Connecting {
    host: String,
    route: Route,
    attempts: Attempts,
    tokens: Vec<usize>,
}

/// A connection of the reactor. While its link is connecting, it may be one of several.
struct Socket<L> {
    /// `None` once it is to be closed.
    link: Option<L>,
    peer: Option<SocketAddr>,
    input: Vec<u8>,
    error: Option<io::Error>,
}

struct Links<L> {
    links: BTreeMap<L, Link>,
    /// Those that are not established yet.
    connecting: BTreeSet<L>,
    sockets: HashMap<usize, Socket<L>>,
    touched: Vec<usize>,
}

impl<L: Copy + Ord> Network<L> for Links<L> {
    fn connect(&mut self, link: L, host: &str, port: u16) {
        let state = State::Requested { host: host.to_owned(), port };
        self.links.insert(link, Link { state, output: Chain::default() });
        self.connecting.insert(link);
    }

    fn send(&mut self, link: L, bytes: Bytes) {
        let Some(Link { state, output }) = self.links.get_mut(&link) else { return };
        output.link(bytes);
        if let State::Established { token } = state {
            self.touched.push(*token);
        }
    }

    fn close(&mut self, link: L) {
        self.connecting.remove(&link);
        match self.links.remove(&link).map(|link| link.state) {
            Some(State::Established { token }) => self.abandon(token),
            Some(State::Connecting(it)) => it.tokens.into_iter().for_each(|token| self.abandon(token)),
            Some(State::Requested { .. }) | None => {}
        }
    }
}

impl<L: Copy + Ord> Links<L> {
    fn abandon(&mut self, token: usize) {
        self.sockets.entry(token).and_modify(|socket| socket.link = None);
        self.touched.push(token);
    }

    fn link_of(&self, token: usize) -> Option<L> {
        self.sockets.get(&token)?.link
    }
}

/// The lookups that have ended.
type Resolved<L> = Arc<Mutex<Vec<(L, Vec<SocketAddr>)>>>;

pub struct LinkLoop<D: Driver> {
    pub driver: D,
    links: Links<D::Link>,
    resolved: Resolved<D::Link>,
    /// When a link that is connecting has its next step.
    next_attempt: Option<Instant>,
    /// The driver has had an event since its last turn, or an attempt has failed.
    is_due: bool,
}

impl<D: Driver> LinkLoop<D> {
    pub fn new(driver: D) -> Self {
        let (links, connecting, sockets, touched) = Default::default();
        let links = Links { links, connecting, sockets, touched };
        LinkLoop { driver, links, resolved: Arc::default(), next_attempt: None, is_due: true }
    }

    fn turn(&mut self, cause: Cause) {
        self.is_due = false;
        self.driver.turn(cause, &mut self.links);
    }

    fn fail(&mut self, link: D::Link, error: Option<io::Error>) {
        self.links.connecting.remove(&link);
        self.links.links.remove(&link);
        let error = error.map(|error| LinkError { kind: error.kind(), text: errno::text(&error) });
        self.driver.handle(link, LinkEvent::Closed(error.as_ref()));
        self.is_due = true;
    }

    /// Does what is due for a link that is connecting. Returns when it has its next step.
    fn attempt(&mut self, link: D::Link, now: Instant, io: &mut dyn Reenter) -> io::Result<Option<Instant>> {
        let Some(Link { state, .. }) = self.links.links.get_mut(&link) else { return Ok(None) };
        if let State::Requested { host, port } = state {
            let route = self.driver.route(link, host, *port).map_err(io::Error::other)?;
            let host = route.address.map_or_else(|| std::mem::take(host), |ip| ip.to_string());
            let attempts = route.source.attempts(&host, *port, route.rotation, now);
            *state = State::Connecting(Box::new(Connecting { host, route, attempts, tokens: Vec::new() }));
        }
        let State::Connecting(it) = state else { return Ok(None) };
        loop {
            match it.attempts.step(now) {
                Next::Resolve => {
                    let (resolved, waker) = (self.resolved.clone(), io.inbox().waker().clone());
                    resolve::later(it.host.clone().into(), move |_, addresses| {
                        resolved.lock().push((link, addresses));
                        waker.notify();
                    });
                }
                Next::Connect(peer) => {
                    match io.connect(peer, it.route.source.for_target(peer.ip()), it.route.tls.as_deref()) {
                        Ok(token) => {
                            let socket = Socket { link: Some(link), peer: Some(peer), input: Vec::new(), error: None };
                            self.links.sockets.insert(token, socket);
                            it.tokens.push(token);
                        }
                        Err(error) => it.attempts.failed(peer, error, now),
                    }
                }
                Next::Wait(until) => return Ok(until),
                Next::Fail(error) => return Err(error),
            }
        }
    }
}

impl<D: Driver> Connections for LinkLoop<D> {
    fn accepted(&mut self, token: usize, info: ConnInfo) -> bool {
        let Some(link) = self.driver.accepted(&info) else { return false };
        self.links.links.insert(link, Link { state: State::Established { token }, output: Chain::default() });
        self.links.sockets.insert(token, Socket { link: Some(link), peer: None, input: Vec::new(), error: None });
        true
    }

    fn connected(&mut self, token: usize, result: io::Result<Option<SocketAddr>>) {
        let Some(socket) = self.links.sockets.get_mut(&token) else { return };
        let (Some(link), Some(peer)) = (socket.link, socket.peer) else { return };
        let local = match result {
            Ok(local) => local.map(|local| local.ip()),
            Err(error) => return socket.error = Some(error),
        };
        let state = self.links.links.get_mut(&link).map(|link| &mut link.state);
        if let Some(State::Connecting(it)) = state.map(|state| std::mem::replace(state, State::Established { token })) {
            it.tokens.into_iter().filter(|other| *other != token).for_each(|other| self.links.abandon(other));
        }
        self.links.connecting.remove(&link);
        self.driver.handle(link, LinkEvent::Connected { peer, local });
        self.is_due = true;
    }

    fn broken(&mut self, token: usize, why: io::ErrorKind) {
        self.links.sockets.entry(token).and_modify(|socket| socket.error = Some(why.into()));
    }

    fn input(&mut self, token: usize) -> &mut Vec<u8> {
        &mut self.links.sockets.get_mut(&token).expect("the reactor names open connections").input
    }

    fn wants_input(&self, token: usize) -> bool {
        self.links.link_of(token).is_some()
    }

    fn output(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool {
        let Some(link) = self.links.link_of(token) else { return true };
        let Some(Link { output, .. }) = self.links.links.get_mut(&link) else { return true };
        while !output.is_empty() {
            let (offered, sent) = output.offer(output.len(), send);
            output.sent(sent);
            self.driver.handle(link, LinkEvent::Sent(sent as u64));
            if sent < offered {
                break;
            }
        }
        output.is_empty()
    }

    fn verdict(&self, token: usize) -> Verdict {
        if self.wants_input(token) { Verdict::Keep } else { D::CLOSE }
    }

    fn closed(&mut self, token: usize) {
        let Some(Socket { link: Some(link), peer, error, .. }) = self.links.sockets.remove(&token) else { return };
        let (Some(Link { state: State::Connecting(it), .. }), Some(peer)) = (self.links.links.get_mut(&link), peer)
        else {
            return self.fail(link, error);
        };
        it.tokens.retain(|other| *other != token);
        let now = Instant::now();
        it.attempts.failed(peer, error.unwrap_or(io::ErrorKind::ConnectionAborted.into()), now);
        self.next_attempt = Some(now);
    }

    fn touched(&mut self, into: &mut Vec<usize>) {
        into.append(&mut self.links.touched);
    }
}

impl<D: Driver> Handler for LinkLoop<D> {
    fn received(&mut self, token: usize, _: &mut dyn Reenter) {
        if let Some(Socket { link: Some(link), input, .. }) = self.links.sockets.get_mut(&token) {
            self.driver.handle(*link, LinkEvent::Received(input));
            input.clear();
            self.turn(Cause::Link);
        }
    }

    fn woken(&mut self, _: &mut dyn Reenter) {
        self.turn(Cause::Woken);
    }

    fn end_of_turn(&mut self, io: &mut dyn Reenter) {
        if self.driver.is_over() {
            self.turn(Cause::Link);
        }
        self.next_attempt = None;
        let (now, resolved) = (Instant::now(), std::mem::take(&mut *self.resolved.lock()));
        for (link, addresses) in resolved {
            if let Some(Link { state: State::Connecting(it), .. }) = self.links.links.get_mut(&link) {
                it.attempts.resolved(it.route.source.reachable(addresses, it.route.rotation), now);
            }
        }
        for link in self.links.connecting.clone() {
            match self.attempt(link, now, io) {
                Ok(next) => self.next_attempt = self.next_attempt.into_iter().chain(next).min(),
                Err(error) => self.fail(link, Some(error)),
            }
        }
    }

    fn deadline(&self) -> Option<i64> {
        let unix_ms = |at: Instant| {
            clock::unix_ms() + at.saturating_duration_since(Instant::now()).as_micros().div_ceil(1000) as i64
        };
        Some(if self.is_due { 0 } else { self.next_attempt.map_or(i64::MAX, unix_ms).min(self.driver.deadline()) })
    }

    fn timeout(&mut self, _: i64, _: &mut dyn Reenter) {
        self.turn(Cause::Timeout);
    }

    fn is_over(&self) -> bool {
        self.driver.is_over()
    }
}

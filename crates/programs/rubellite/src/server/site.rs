//! The thread of an active-active site: the sockets and the clock for [`site::driver`].

use std::collections::HashMap;
use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ::site::{Address, LinkId};
use node::server::Server;
use parking_lot::Mutex;
use resp::chain::Chain;
use runtime::dial::{Names, Source};
use runtime::reactor::MAX_SLICES;
use runtime::{ConnInfo, Connections, Handler, Reactor, Reenter, Verdict, Waker, clock, errno, resolve};
use site::driver::{Network, SiteLinks};

use super::tls::keys;

/// The longest sleep, so that the thread notices a shutdown.
const MAX_SLEEP_MS: u64 = 100;

/// The result of a lookup, and the port to connect to.
type Resolved = (LinkId, Option<IpAddr>, u16);

struct Connection {
    link: LinkId,
    input: Vec<u8>,
    output: Chain,
    error: Option<String>,
}

struct Sockets {
    source: Source,
    names: Arc<Names>,
    waker: Arc<Waker>,
    resolved: Arc<Mutex<Vec<Resolved>>>,
    /// The token of each link that is wanted; `None` until its name is resolved.
    tokens: HashMap<LinkId, Option<usize>>,
    connections: HashMap<usize, Connection>,
    touched: Vec<usize>,
}

impl Network for Sockets {
    fn connect(&mut self, link: LinkId, Address { host, port }: Address) {
        self.tokens.insert(link, None);
        if let Ok(ip) = host.parse() {
            return self.resolved.lock().push((link, Some(ip), port));
        }
        let (names, resolved, waker) = (self.names.clone(), self.resolved.clone(), self.waker.clone());
        resolve::later(host.into(), move |name, found| {
            let ip = names.choose(&name, found, port);
            resolved.lock().push((link, ip, port));
            waker.notify();
        });
    }

    fn send(&mut self, link: LinkId, bytes: Vec<u8>) {
        let Some(token) = self.tokens.get(&link).copied().flatten() else { return };
        if let Some(connection) = self.connections.get_mut(&token) {
            connection.output.link(bytes.into());
            self.touched.push(token);
        }
    }

    fn close(&mut self, link: LinkId) {
        self.touched.extend(self.tokens.remove(&link).flatten());
    }
}

impl Sockets {
    fn open(&mut self, (link, ip, port): Resolved, io: &mut dyn Reenter) -> io::Result<()> {
        let Some(slot) = self.tokens.get_mut(&link) else { return Ok(()) };
        let ip = ip.ok_or_else(|| io::Error::other("no such host"))?;
        let token = io.connect(SocketAddr::new(ip, port), self.source.for_target(ip), keys().for_links().as_deref())?;
        *slot = Some(token);
        self.connections.insert(token, Connection { link, input: Vec::new(), output: Chain::default(), error: None });
        Ok(())
    }

    fn is_wanted(&self, token: usize) -> bool {
        self.connections.get(&token).is_some_and(|connection| self.tokens.contains_key(&connection.link))
    }
}

struct SiteThread<'s> {
    server: &'s Server,
    site: SiteLinks<'s>,
    sockets: Sockets,
}

/// Runs until the server is over, as executor `me`.
pub fn run(server: &Server, me: usize, reactor: &mut Reactor) -> io::Result<()> {
    let (waker, config) = (reactor.inbox().waker().clone(), &server.startup_config);
    let source = config.network.bind_source_addr.as_deref();
    let sockets = Sockets {
        source: Source::new(source),
        names: Arc::new(Names::new(source)),
        waker: waker.clone(),
        resolved: Arc::default(),
        tokens: HashMap::new(),
        connections: HashMap::new(),
        touched: Vec::new(),
    };
    let Some(site) = SiteLinks::new(server.handle(), &server.features, me, move || waker.notify()) else {
        return Ok(());
    };
    reactor.run(&mut SiteThread { server, site, sockets })
}

impl SiteThread<'_> {
    fn turn(&mut self, io: &mut dyn Reenter) {
        self.server.life.sleep.wait();
        self.site.turn(&mut self.sockets);
        let resolved = std::mem::take(&mut *self.sockets.resolved.lock());
        for resolved in resolved {
            if let Err(error) = self.sockets.open(resolved, io) {
                self.site.links.closed(resolved.0, &errno::text(&error));
                self.sockets.waker.notify();
            }
        }
    }
}

impl Connections for SiteThread<'_> {
    fn accepted(&mut self, _token: usize, _info: ConnInfo) -> bool {
        false
    }

    fn connected(&mut self, token: usize, result: io::Result<Option<SocketAddr>>) {
        let Some(connection) = self.sockets.connections.get_mut(&token) else { return };
        match result {
            Ok(_) => self.site.links.connected(connection.link),
            Err(error) => connection.error = Some(errno::text(&error)),
        }
        self.sockets.waker.notify();
    }

    fn input(&mut self, token: usize) -> &mut Vec<u8> {
        &mut self.sockets.connections.get_mut(&token).expect("the reactor names open connections").input
    }

    fn wants_input(&self, token: usize) -> bool {
        self.sockets.is_wanted(token)
    }

    fn output(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool {
        let Some(Connection { output, .. }) = self.sockets.connections.get_mut(&token) else { return true };
        while !output.is_empty() {
            let slices: Vec<IoSlice<'_>> = output.pieces().take(MAX_SLICES).map(IoSlice::new).collect();
            let (offered, sent) = (slices.iter().map(|slice| slice.len()).sum(), send(&slices));
            output.sent(sent);
            if sent < offered {
                break;
            }
        }
        output.is_empty()
    }

    fn verdict(&self, token: usize) -> Verdict {
        // A merge that was given up must not arrive after its tombstone has been collected.
        if self.sockets.is_wanted(token) { Verdict::Keep } else { Verdict::Abort }
    }

    fn closed(&mut self, token: usize) {
        if let Some(Connection { link, error, .. }) = self.sockets.connections.remove(&token) {
            self.sockets.tokens.remove(&link);
            self.site.links.closed(link, error.as_deref().unwrap_or("Connection closed"));
            self.sockets.waker.notify();
        }
    }

    fn touched(&mut self, into: &mut Vec<usize>) {
        into.append(&mut self.sockets.touched);
    }
}

impl Handler for SiteThread<'_> {
    fn received(&mut self, token: usize, io: &mut dyn Reenter) {
        if let Some(connection) = self.sockets.connections.get_mut(&token) {
            self.site.links.received(connection.link, &connection.input);
            connection.input.clear();
        }
        self.turn(io);
    }

    fn woken(&mut self, io: &mut dyn Reenter) {
        self.turn(io);
    }

    fn deadline(&self) -> Option<i64> {
        let wait_ms = self.site.links.due_ms().saturating_sub(clock::monotonic_us() / 1000);
        Some(clock::unix_ms() + wait_ms.min(MAX_SLEEP_MS) as i64)
    }

    fn timeout(&mut self, _now: i64, io: &mut dyn Reenter) {
        self.turn(io);
    }

    fn is_over(&self) -> bool {
        self.server.is_over()
    }
}

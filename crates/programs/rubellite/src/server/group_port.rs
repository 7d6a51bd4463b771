//! The thread of the group port. It keeps the listener, the waiting connections and the relay in line with the route.
//!
//! ```text
//!   acceptor ── this server leads, and a request has arrived ──────────────► I/O threads
//!       └────── otherwise ──► waiting ──┬── Action::Serve ──► headers ─────► I/O threads
//!                                       └── Action::Relay ──► relay ──► the leader's group port
//! ```
//!
//! The leader's name is resolved once, by a probe on a thread of its own, and again after a connection has failed.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use config::Config;
use log_text::Complaint;
use newtypes::HostPort;
use node::run::admission::group_port as admission;
use node::server::{Leadership, Server};
use parking_lot::Mutex;
use resp::error::client::{MAX_CLIENTS, PROTECTED_MODE};
use runtime::accept::{Acceptor, Detour, Transport};
use runtime::preamble::{self, Arrival, Preambles};
use runtime::reactor::Incoming;
use runtime::relay::{Failure, Greeting, Relay, RelayWaker, Target};
use runtime::{errno, log};
use service::group::port::header::{CONFIRMATION, HEARTBEAT_MS, PREFIX};
use service::group::port::primary::{self, Announced};
use service::group::port::{self, Action, Address, Leader, Route};

use super::group_probe;
use super::listeners::Port;
use super::tls::keys;

/// The acceptor's name for the listeners.
const NAME: &str = "group";
const LISTEN_RETRY: Duration = Duration::from_secs(1);
/// How many new connections a full leader holds, because one of them may bring a member's heartbeats.
const SURPLUS: usize = 16;
/// The pause before a probe that follows a failure.
const PROBE_RETRY: Duration = Duration::from_millis(50);

enum Event {
    Changed,
    Accepted(Incoming),
    /// With the sender that keeps the heartbeats going.
    Probed(Route, io::Result<(Target, Sender<()>)>),
    HeartbeatFailed(Route),
}

/// Wakes the thread, which waits on the channel until it has sockets.
struct Mailbox {
    events: Sender<Event>,
    wakers: Mutex<Vec<RelayWaker>>,
}

impl Mailbox {
    fn post(&self, event: Event) {
        // The thread ends with the server.
        let _ = self.events.send(event);
        self.wakers.lock().iter().for_each(RelayWaker::wake);
    }
}

/// See the head of this file.
pub struct GroupPortThread<'a> {
    server: &'static Server,
    acceptor: &'a Acceptor,
    mailbox: Arc<Mailbox>,
    events: Receiver<Event>,
    route: Route,
    is_listening: bool,
    transport: Transport,
    waiting: VecDeque<Incoming>,
    /// Empty unless this server is the leader, and the relay is empty if it is.
    headers: Option<Preambles>,
    relay: Option<Relay>,
    /// The heartbeats end when this is dropped.
    heartbeats: Option<Sender<()>>,
    /// The leader's resolved address, while it accepts connections.
    target: Option<Target>,
    is_probing: bool,
    failed_probes: u32,
    cannot_listen: Complaint,
    cannot_connect: Complaint,
    cannot_relay: Complaint,
}

/// The group port and the Sentinel port speak TLS if the links between the members do.
pub fn transport(config: &Config) -> Transport {
    let has_tls = config.tls.replication && config.tls.port != 0;
    if has_tls { Transport::Tls(keys().clients.clone()) } else { Transport::Plain }
}

/// Listens if the server has a group. `None`, with the reason in the log, if that fails.
pub fn open<'a>(server: &'static Server, acceptor: &'a Acceptor) -> Option<GroupPortThread<'a>> {
    let (sender, events) = mpsc::channel();
    let mailbox = Arc::new(Mailbox { events: sender, wakers: Mutex::default() });
    let mut thread = GroupPortThread {
        server,
        acceptor,
        mailbox: mailbox.clone(),
        events,
        route: Route::default(),
        is_listening: false,
        transport: Transport::Plain,
        waiting: VecDeque::new(),
        headers: None,
        relay: None,
        heartbeats: None,
        target: None,
        is_probing: false,
        failed_probes: 0,
        cannot_listen: Complaint::default(),
        cannot_connect: Complaint::default(),
        cannot_relay: Complaint::default(),
    };
    if !server.is_sentinel() {
        port::watch(server, move || mailbox.post(Event::Changed));
        thread.update_route();
        thread.listen().map_err(log::warning).ok()?;
    }
    Some(thread)
}

impl GroupPortThread<'_> {
    /// Runs until the server is over.
    pub fn run(mut self) {
        while !self.server.is_over() {
            if let Err(error) = self.turn() {
                log::warning(format!("The thread of the group port has failed: {}", errno::text(&error)));
                self.server.stop(1);
            }
        }
        self.acceptor.close(NAME);
    }

    fn turn(&mut self) -> io::Result<()> {
        let timeout = (self.route.action != Action::Closed && !self.is_listening).then_some(LISTEN_RETRY);
        let (mut has_news, mut first) = (timeout.is_some(), None);
        if let (Some(headers), Leader::Here) = (&mut self.headers, &self.route.leader) {
            let arrivals = headers.turn(Duration::from_millis(HEARTBEAT_MS / 2))?;
            // They must not count against `maxclients` twice.
            self.count();
            arrivals.into_iter().for_each(|arrival| self.admit(arrival));
            primary::close_silent(self.server);
        } else if let Some(relay) = &mut self.relay {
            let (before, report) = (relay.clients(), relay.turn(timeout)?);
            // Before new connections are taken: they may come from the clients that have just been disconnected.
            if report.server_has_closed && self.route.action == Action::Relay {
                port::doubt_leader(self.server);
            }
            has_news |= report.server_has_closed || relay.clients() != before;
            // A leader that still confirms heartbeats has refused them.
            if self.target.is_none() {
                self.waiting.extend(report.unconfirmed);
            }
            report.unconnected.into_iter().for_each(|client| self.connection_failed(client));
        } else {
            first = self.events.recv_timeout(timeout.unwrap_or(Duration::MAX)).ok();
        }
        while let Some(event) = first.take().or_else(|| self.events.try_recv().ok()) {
            self.handle(event);
            has_news = true;
        }
        if has_news {
            self.update_route();
            if let Err(why) = self.listen() {
                self.server.complain(&self.cannot_listen, &why);
            }
            self.dispatch();
            self.probe();
        }
        Ok(())
    }

    fn admit(&mut self, (mut client, header): Arrival) {
        if let Some(line) = header {
            match client.info.peer.and_then(|peer| primary::accept(self.server, &line, peer)) {
                Some(Announced::Client { relay, address }) => {
                    // Without a confirmation the member keeps its client for the next leader.
                    let is_demoted = self.server.leadership(&self.server.control.load()) == Leadership::Lost;
                    if is_demoted || client.stream.write_all(CONFIRMATION).is_err() {
                        return;
                    }
                    (client.info.relay, client.info.peer) = (Some(relay), Some(address))
                }
                Some(Announced::Heartbeat) => {
                    if let (Ok(()), Some(headers)) = (client.stream.write_all(CONFIRMATION), &mut self.headers) {
                        headers.expect_another(client);
                    }
                    return;
                }
                None => return,
            }
        }
        self.acceptor.admit(client, &self.transport);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Changed => {}
            Event::Accepted(client) => {
                self.count();
                let is_surplus_free = self.route.action == Action::Serve && self.undecided() < SURPLUS;
                match is_surplus_free || admission::has_room(self.server) {
                    true => self.waiting.push_back(client),
                    false => self.acceptor.refuse(client, &self.transport, &MAX_CLIENTS),
                }
            }
            Event::Probed(route, result) if self.route.leader == route.leader => {
                let Leader::At(leader, _) = route.leader else { return };
                self.is_probing = false;
                match result.and_then(|found| self.create_relay().map(|()| found)) {
                    Ok((target, heartbeats)) => {
                        self.server.relieve(&self.cannot_connect, "Group: the primary's group port is reachable again");
                        (self.target, self.heartbeats, self.failed_probes) = (Some(target), Some(heartbeats), 0);
                        port::set_reached(self.server, Some(leader));
                    }
                    Err(error) => self.probe_failed(&leader, &error),
                }
            }
            Event::HeartbeatFailed(route) if self.route.leader == route.leader => {
                port::doubt_leader(self.server);
                self.forget_target();
            }
            Event::Probed(..) | Event::HeartbeatFailed(_) => {}
        }
    }

    fn create_relay(&mut self) -> io::Result<()> {
        if self.relay.is_none() {
            let (relay, waker) = Relay::new()?;
            self.relay = Some(relay);
            self.add_waker(waker);
        }
        Ok(())
    }

    fn add_waker(&self, waker: RelayWaker) {
        // An event may have been posted since the channel was read.
        waker.wake();
        self.mailbox.wakers.lock().push(waker);
    }

    fn undecided(&self) -> usize {
        self.waiting.len() + self.headers.as_ref().map_or(0, Preambles::undecided)
    }

    fn count(&self) {
        port::set_counts(self.server, self.relay.as_ref().map_or(0, Relay::clients), self.undecided());
    }

    fn update_route(&mut self) {
        let route = port::route(self.server);
        if route.leader != self.route.leader || route.action == Action::Closed {
            self.waiting.extend(self.relay.iter_mut().flat_map(Relay::clear));
            self.waiting.extend(self.headers.iter_mut().flat_map(Preambles::clear));
        }
        if route.leader != self.route.leader {
            (self.is_probing, self.heartbeats, self.failed_probes) = (false, None, 0);
            self.forget_target();
        }
        self.route = route;
    }

    fn forget_target(&mut self) {
        self.target = None;
        port::set_reached(self.server, None);
    }

    fn connection_failed(&mut self, client: Incoming) {
        self.waiting.push_front(client);
        self.failed_probes = self.failed_probes.max(1);
        self.forget_target();
    }

    /// Opens or closes the listeners. A member cannot change the directives that they depend on.
    fn listen(&mut self) -> Result<(), String> {
        let is_wanted = self.route.action != Action::Closed;
        if is_wanted == self.is_listening {
            return Ok(());
        }
        self.acceptor.close(NAME);
        self.is_listening = false;
        if !is_wanted {
            return Ok(());
        }
        let (server, config) = (self.server, self.server.control.load().config.clone());
        let port = config.group_port().ok_or("group-port would be above 65535")?;
        let failed = |why: String| format!("Cannot listen on group-port {port}. {why}");
        let (listeners, _) = Port::Group.listener(&config).bind().map_err(|it| failed(it.warnings.join(". ")))?;
        self.transport = transport(&config);
        if self.headers.is_none() {
            let (headers, waker) = Preambles::new(PREFIX).map_err(|e| failed(errno::text(&e)))?;
            self.headers = Some(headers);
            self.add_waker(waker);
        }
        let mailbox = self.mailbox.clone();
        let detour: Detour = Arc::new(move |client| {
            if port::serves_here(server) && preamble::is_absent(&client.stream, PREFIX) {
                return Some(client);
            }
            mailbox.post(Event::Accepted(client));
            None
        });
        self.acceptor
            .open_with(NAME, listeners, &self.transport, Some(&detour))
            .map_err(|e| failed(errno::text(&e)))?;
        self.is_listening = true;
        server.relieve(&self.cannot_listen, &format!("Listening on group-port {port}"));
        Ok(())
    }

    /// Sends the waiting connections where the route says.
    fn dispatch(&mut self) {
        match self.route.action {
            Action::Closed => self.waiting.clear(),
            Action::Wait => {}
            Action::Serve => {
                if let Some(headers) = &mut self.headers {
                    self.waiting.drain(..).for_each(|client| headers.add(client));
                }
            }
            Action::Relay => {
                let keepalive = self.server.control.load().config.network.tcp_keepalive;
                while let (Some(relay), Some(target), Leader::At(_, ticket)) =
                    (&mut self.relay, self.target, &self.route.leader)
                    && let Some(client) = self.waiting.pop_front()
                {
                    // Another member has not yet noticed that this one no longer leads.
                    if preamble::is_present(&client.stream, PREFIX) {
                        continue;
                    }
                    if !client.info.has_local_address() && admission::is_protected(self.server) {
                        self.acceptor.refuse(client, &self.transport, &PROTECTED_MODE);
                        continue;
                    }
                    let preamble = port::sign(self.server, ticket, client.info.peer);
                    match relay.add(client, target, Greeting { preamble, confirmation: CONFIRMATION }, keepalive) {
                        None => {}
                        Some((client, Failure::Unreachable)) => self.connection_failed(client),
                        Some((client, Failure::Local(error))) => {
                            let text = format!("Group: this host cannot relay another client: {}", errno::text(&error));
                            self.server.complain(&self.cannot_relay, &text);
                            self.acceptor.refuse(client, &self.transport, &MAX_CLIENTS);
                        }
                    }
                }
            }
        }
        self.count();
    }

    /// Looks for the address at which the leader accepts connections, unless that is known.
    fn probe(&mut self) {
        let (Leader::At(leader, ticket), None, false) = (&self.route.leader, self.target, self.is_probing) else {
            return;
        };
        let (leader, ticket) = (leader.clone(), ticket.clone());
        let (server, route, mailbox) = (self.server, self.route.clone(), self.mailbox.clone());
        let pause = PROBE_RETRY * self.failed_probes.min(4);
        let probe = move || {
            std::thread::sleep(pause);
            let (stream, target) = match group_probe::connect(server, &leader, &ticket) {
                Ok(connected) => connected,
                Err(error) => return mailbox.post(Event::Probed(route, Err(error))),
            };
            let (heartbeats, stop) = mpsc::channel();
            mailbox.post(Event::Probed(route.clone(), Ok((target, heartbeats))));
            if group_probe::send_heartbeats(server, stream, &ticket, &stop).is_err() {
                mailbox.post(Event::HeartbeatFailed(route));
            }
        };
        // Without a thread it is tried again at the next event.
        self.is_probing = std::thread::Builder::new().name("group-probe".to_owned()).spawn(probe).is_ok();
    }

    fn probe_failed(&mut self, (host, port): &Address, error: &io::Error) {
        port::set_unreached(self.server, (host.clone(), *port));
        // It may have another group port by now.
        port::doubt_leader(self.server);
        self.failed_probes = self.failed_probes.saturating_add(1);
        // A new leader may open its port a moment after its replicas have synced.
        if self.failed_probes > 4 {
            let (leader, why) = (HostPort { host, port: *port }, errno::text(error));
            let text = format!("Group: cannot connect to the primary's group-port at {leader}: {why}");
            self.server.complain(&self.cannot_connect, &text);
        }
    }
}

//! A server in the simulation: everything that is a thread in the real one takes its turns on one.
//!
//! ```text
//!   packets ─► Threads, one to three workers, whose requests may park behind a slow command
//!   timer   ─► ServerCron, what is done by the clock
//!   timer   ─► Follower, the link to the primary
//!   timer   ─► snapshots, each at a moment of its own, after the cut
//!   packets ─► Watcher, if it is a Sentinel
//! ```
//!
//! Invariant: when an event has been handled, mailboxes are empty, everything that may leave has left, and only a slow
//! command (`threads.rs`) holds a lock. Without one no request is parked: that would be a deadlock.

mod compare;
mod observe;
mod slow_apply;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use config::directives::security::MEMBER_USER;
use config::{Endpoint, Mode};
use node::server::Server;
use node::users;
use node::worker::NoTurn;
use persistence::load::LoadError;
use persistence::save::Job;
use replication::Target;
use replication::follower::LinkError;
use service::drive::assemble::{self, Parts, assemble};
use service::drive::control::ServerCron;
use service::drive::flush;
use service::drive::snapshot;
use service::replica::{self, Follower};
use session::ClientInfo;

use super::NoFiles;
use super::bus::{BUS_PORT, BusSide};
use super::host::{self, Desk, Ended};
use super::links::Arrival;
use super::migrator::Migrator;
use super::peers::Peers;
use super::sentinel::Watcher;
use super::site_links::SiteSide;
use super::threads::{self, Threads};
use super::wire::{Traffic, Wire};
use crate::disk::SimDisk;
use crate::net::{CALLED, CALLER, ConnId};
use crate::world::{Clock, Micros, Pid, Universe};

/// How often the link looks at its clock.
const LOOK: Micros = 250_000;
/// How long a connection to a primary may take to stand.
const CONNECT: Micros = 2_000_000;
/// The port of every server.
pub const PORT: u16 = 6379;
/// The token of the connection by which the simulation itself asks.
const LOCAL: usize = 0;
/// How long a snapshot takes, at least and at most.
const SNAPSHOT: (Micros, Micros) = (1_000, 60_000);

/// How long a shutdown may take without its snapshot: `shutdown-timeout`, and a handover.
const SHUTDOWN: Micros = 15_000_000;
/// How long the flush thread takes, at least and at most.
const FLUSH: (Micros, Micros) = (50, 3_000);
/// Of a thousand deferred flushes, an I/O thread tries so many itself.
const INLINE_FLUSH_PER_MILLE: u64 = 500;

/// The address of a process.
pub fn address(pid: Pid) -> IpAddr {
    let n = pid.0 + 1;
    IpAddr::V4(Ipv4Addr::new(10, 0, (n >> 8) as u8, n as u8))
}

/// The process that has an address.
pub fn pid_of(ip: IpAddr) -> Option<Pid> {
    match ip {
        IpAddr::V4(ip) => match ip.octets() {
            [10, 0, high, low] => (u16::from(high) << 8 | u16::from(low)).checked_sub(1).map(Pid),
            _ => None,
        },
        IpAddr::V6(_) => None,
    }
}

/// How far the link to a primary is.
enum Link {
    Idle,
    Pause { until: Micros, target: Target },
    Connecting { conn: ConnId, target: Target, until: Micros },
    Stands { conn: ConnId, target: Target, look: Micros },
}

/// One life of a server.
pub struct ServerProgram<'s> {
    pid: Pid,
    /// The server.
    pub server: &'s Server,
    desk: Arc<Desk>,
    clock: Arc<Clock>,
    threads: Threads<'s>,
    cron: ServerCron<'s>,
    follower: Follower<'s>,
    link: Link,
    slow_apply: Option<slow_apply::SlowApply<'s>>,
    walker: compare::Walker,
    tokens: Vec<Option<ConnId>>,
    conns: BTreeMap<ConnId, usize>,
    job: Option<(Micros, Job)>,
    /// For how long it has waited for a commit.
    job_waited: Micros,
    /// When the requested AOF flush happens.
    flush_at: Option<Micros>,
    /// The same for the state files, and for the periodic fsync.
    files_at: Option<Micros>,
    sync_at: Option<Micros>,
    /// The disk call that hangs. No background work is done meanwhile.
    hung_call: Option<u64>,
    touched: Vec<usize>,
    traffic: Traffic,
    /// When it will have loaded its files. Until then it answers `LOADING`.
    loads_until: Option<Micros>,
    /// When it should have ended, after `SIGTERM`.
    stops_until: Micros,
    disk: SimDisk,
    has_crashed: bool,
    /// The links to other nodes, in a cluster.
    bus: Option<BusSide<'s>>,
    /// The links to those whom it watches, in a Sentinel.
    watcher: Option<Watcher<'s>>,
    /// The links to other sites, in an active-active site.
    site: Option<SiteSide<'s>>,
    migrator: Migrator,
    peers: Peers,
    /// When the primary was last heard.
    heard: Micros,
}

/// Puts a server together, of what its file says, or else of the scenario's lines.
pub fn build(
    template: &super::Template,
    clock: Arc<Clock>,
    desk: Arc<Desk>,
    disk: &SimDisk,
    primary: Option<Pid>,
    zone: Option<usize>,
) -> Result<Server, String> {
    let registry = template.registry.clone();
    let (mut config, mut declared) = (template.config.clone(), Vec::new());
    if let Some(text) = disk.look(host::CONFIG.as_ref()) {
        let loaded = config::load(&text, Mode::Server, &mut NoFiles).map_err(|e| format!("{e:?}"))?;
        declared = users::declared(&loaded.users, &loaded.config, &registry).map_err(|e| format!("{e:?}"))?;
        config = Arc::new(loaded.config);
    }
    if let Some(primary) = primary {
        let endpoint = Endpoint { host: address(primary).to_string().into_bytes(), port: PORT };
        Arc::make_mut(&mut config).replication.replicaof = Some(endpoint);
    }
    if let Some(zone) = zone {
        Arc::make_mut(&mut config).cluster.availability_zone = format!("zone-{zone}").into_bytes();
    }
    let world = host::platform(desk, disk, clock);
    let threads = config.threads.count((1 + world.host.entropy() % threads::MOST) as u32) as usize;
    let shards = if threads == 1 { 1 } else { threads::SHARDS };
    assemble(Parts { config, declared, registry, threads, shards }, world)
}

/// The number of a background executor: they come after the I/O threads.
fn background(server: &Server, which: usize) -> usize {
    server.clients.mailboxes.len() + which
}

impl<'s> ServerProgram<'s> {
    /// A server that has just started. The error says why it ends again.
    pub fn new(
        pid: Pid,
        server: &'s Server,
        desk: Arc<Desk>,
        clock: Arc<Clock>,
        disk: &SimDisk,
    ) -> Result<Self, String> {
        let load_time = if server.is_sentinel() { 0 } else { disk.load_time() };
        let loads_until = (load_time > 0).then(|| clock.micros() + load_time);
        if !server.is_sentinel() && loads_until.is_none() {
            assemble::recover(server, background(server, assemble::SNAPSHOTS)).map_err(|error| error.to_string())?;
        }
        let mut program = ServerProgram {
            bus: BusSide::of(pid, server, disk.clone()),
            watcher: Watcher::of(pid, server, clock.clone()),
            site: SiteSide::of(pid, server, background(server, assemble::SITE), disk.clone()),
            migrator: Migrator::default(),
            peers: Peers::default(),
            heard: 0,
            pid,
            server,
            clock,
            threads: Threads::new(server),
            cron: ServerCron::new(server, background(server, 0), desk.clone()),
            desk,
            follower: replica::follower(server, service::commands::table(), background(server, assemble::LINK)),
            link: Link::Idle,
            slow_apply: None,
            walker: compare::Walker::default(),
            tokens: Vec::new(),
            conns: BTreeMap::new(),
            job: None,
            job_waited: 0,
            flush_at: None,
            files_at: None,
            sync_at: None,
            hung_call: None,
            touched: Vec::new(),
            traffic: Traffic::default(),
            loads_until,
            stops_until: 0,
            disk: disk.clone(),
            has_crashed: false,
        };
        program.tokens.push(None);
        program.accept(LOCAL, pid);
        Ok(program)
    }

    fn accept(&mut self, token: usize, from: Pid) {
        let id = self.server.clients.next_id();
        let mut info = ClientInfo::new(id, self.threads.index(token), 8 + token as i32, self.server.engine.now().0);
        info.addr = Some(SocketAddr::new(address(from), 40_000));
        info.laddr = Some(SocketAddr::new(address(self.pid), PORT));
        self.threads.of(token).accepted(token, info);
        if token == LOCAL
            && self.server.control.load().users.member_named(MEMBER_USER).is_some()
            && let Some(client) = self.threads.of(token).client(token)
        {
            client.auth.set(true);
            self.server.clients.become_user(client, acl::UserId::MEMBER, MEMBER_USER);
        }
    }

    /// Somebody has connected.
    pub fn accepted(&mut self, conn: ConnId, from: Pid, u: &mut Universe) {
        if u.net.port(conn) == BUS_PORT {
            match &mut self.bus {
                Some(bus) => bus.accepted(conn, from, u),
                None => u.close(conn, CALLED),
            }
            return self.settle(u);
        }
        let token = match self.tokens.iter().skip(1).position(Option::is_none) {
            Some(free) => free + 1,
            None => {
                self.tokens.push(None);
                self.tokens.len() - 1
            }
        };
        self.tokens[token] = Some(conn);
        self.conns.insert(conn, token);
        self.accept(token, from);
        self.settle(u);
    }

    /// A connection that this process wanted stands.
    pub fn connected(&mut self, conn: ConnId, u: &mut Universe) {
        self.calm_down(u);
        if let Link::Connecting { conn: mine, target, .. } = &self.link
            && *mine == conn
        {
            let target = target.clone();
            let id = self.server.clients.next_id();
            let mut info = ClientInfo::new(id, 0, 7, self.server.engine.now().0);
            info.addr = Some(SocketAddr::new(address(u.net.peer(conn, CALLER)), PORT));
            let desk = self.desk.clone();
            self.desk.hung_up.store(false, Ordering::Relaxed);
            self.server
                .replication
                .set_link_closer(Some(Box::new(move || desk.hung_up.store(true, Ordering::Relaxed))));
            let began = self.follower.connected(&target, info, &mut Wire { u, conn, traffic: &mut self.traffic });
            self.link = Link::Stands { conn, target, look: u.now + LOOK };
            self.linked(began, u);
        }
        self.arrived(conn, Arrival::Connected, u);
        self.migrator.connected(conn, u);
        self.settle(u);
    }

    /// Bytes have come to this end. A server that connects to itself has both.
    pub fn received(&mut self, conn: ConnId, end: usize, bytes: &[u8], u: &mut Universe) {
        match self.conns.get(&conn).filter(|_| end == CALLED) {
            Some(&token) => {
                self.threads.contend(u.now, &mut u.random);
                self.feed(token, bytes);
            }
            None => {
                if self.is_link(conn) {
                    self.calm_down(u);
                }
                if matches!(&self.link, Link::Stands { conn: mine, .. } if *mine == conn) {
                    self.heard = u.now;
                    self.link_received(conn, bytes, u);
                } else if !self.arrived(conn, Arrival::Bytes(bytes), u) {
                    self.migrator.received(conn, bytes, u);
                }
            }
        }
        self.settle(u);
    }

    /// The link's thread flushes before it acknowledges, so a degraded disk delays the stream.
    fn link_received(&mut self, conn: ConnId, bytes: &[u8], u: &mut Universe) {
        self.traffic.received(bytes);
        let delay = if self.traffic.streams { self.disk.degradation() } else { 0 };
        if (delay == 0 || self.slow_apply.is_some()) && self.applies_late(bytes, u) {
            return;
        }
        if delay > 0 || self.traffic.delayed.is_some() {
            return self.traffic.delayed.get_or_insert((u.now + delay, Vec::new())).1.extend_from_slice(bytes);
        }
        let went = self.follower.received(bytes, &mut Wire { u, conn, traffic: &mut self.traffic });
        self.linked(went, u);
    }

    /// False if the connection is not a link of the bus, a Sentinel or a site, nor that of a request.
    fn arrived(&mut self, conn: ConnId, arrival: Arrival<'_>, u: &mut Universe) -> bool {
        if self.peers.arrived(conn, arrival, u) {
            // The link may be waiting for the reply.
            if let Link::Stands { look, .. } = &mut self.link {
                *look = u.now;
            }
            return true;
        }
        self.bus.as_mut().is_some_and(|bus| bus.arrived(conn, arrival, u))
            || self.watcher.as_mut().is_some_and(|watcher| watcher.arrived(conn, arrival, u))
            || self.site.as_mut().is_some_and(|site| site.arrived(conn, arrival, u))
    }

    fn is_link(&self, conn: ConnId) -> bool {
        matches!(&self.link, Link::Connecting { conn: mine, .. } | Link::Stands { conn: mine, .. } if *mine == conn)
    }

    /// Ends the slow command and runs all that was parked, before something that would sleep for a lock.
    fn calm_down(&mut self, u: &mut Universe) {
        if self.threads.end_slow() {
            self.settle(u);
        }
    }

    fn feed(&mut self, token: usize, bytes: &[u8]) {
        if let Some(client) = self.threads.of(token).client(token) {
            client.input.extend_from_slice(bytes);
            let _event_loop = platform::event_loop::enter();
            self.threads.of(token).received(token, &mut NoTurn);
        }
    }

    /// A connection is gone, or could not be made.
    pub fn closed(&mut self, conn: ConnId, end: usize, reset: bool, u: &mut Universe) {
        if end == CALLED
            && let Some(token) = self.conns.remove(&conn)
        {
            self.tokens[token] = None;
            self.threads.of(token).closed(token);
            return self.settle(u);
        }
        if self.is_link(conn) {
            self.calm_down(u);
        }
        match &self.link {
            Link::Connecting { conn: mine, .. } if *mine == conn => {
                self.linked(Err(LinkError::Io("Error condition on socket for SYNC: Connection refused".to_owned())), u);
            }
            Link::Stands { conn: mine, .. } if *mine == conn => match &mut self.slow_apply {
                Some(slow) => slow.is_closed = true,
                None => self.linked(Err(LinkError::Lost), u),
            },
            _ => {}
        }
        self.arrived(conn, Arrival::Closed(reset), u);
        self.migrator.closed(self.pid, conn, u);
        self.settle(u);
    }

    /// Whether this Sentinel has opened a connection.
    pub fn has_opened(&self, conn: ConnId) -> bool {
        self.watcher.as_ref().is_some_and(|watcher| watcher.links.has(conn))
    }

    /// This Sentinel has stopped, in a process that goes on.
    pub fn close_all(&mut self, u: &mut Universe) {
        self.conns.keys().for_each(|conn| u.close(*conn, CALLED));
        self.watcher.iter_mut().for_each(|watcher| watcher.links.close_all(u));
    }

    /// `SIGTERM`.
    pub fn terminate(&mut self, u: &mut Universe) {
        self.stops_until = u.now + SHUTDOWN + self.disk.load_time();
        self.cron.asked_to_end(&self.server.control.load().config.process.shutdown_on_sigterm);
        self.settle(u);
    }

    /// When this process has to look at its clock. The other server of a group's member may have woken this one.
    pub fn deadline(&self) -> Micros {
        if self.desk.woken.load(Ordering::Relaxed) {
            return 0;
        }
        let at_wall = |at| self.clock.at_wall(self.server.clock.to_system_ms(at));
        let worker = self.threads.deadline().map_or(Micros::MAX, at_wall);
        let worker = worker.min(self.threads.slow_until().unwrap_or(Micros::MAX));
        let link = match &self.link {
            Link::Idle => Micros::MAX,
            Link::Pause { until, .. } | Link::Connecting { until, .. } => *until,
            Link::Stands { look, .. } => self.traffic.delayed.as_ref().map_or(*look, |(until, _)| *until),
        };
        let link = self.slow_apply.as_ref().map_or(link, |slow| slow.due);
        let job = self.job.as_ref().map_or(Micros::MAX, |(at, _)| *at);
        let job =
            [self.flush_at, self.files_at, self.sync_at, self.loads_until].into_iter().flatten().fold(job, Micros::min);
        let job = if self.hung_call.is_some() { Micros::MAX } else { job };
        let bus = self.bus.as_ref().and_then(BusSide::deadline).map_or(Micros::MAX, at_wall);
        let node = self.server.cluster.as_ref().map_or(Micros::MAX, |node| node.deadline() * 1000).min(bus);
        let watcher = self.watcher.as_ref().map_or(Micros::MAX, Watcher::deadline);
        let tick = (self.cron.next_tick() * 1000).min(self.site.as_ref().map_or(Micros::MAX, SiteSide::deadline));
        tick.min(watcher)
            .min(worker)
            .min(link)
            .min(job)
            .min(self.walker.deadline())
            .min(node)
            .min(self.migrator.deadline())
            .min(self.peers.deadline())
    }

    /// It does.
    pub fn timeout(&mut self, u: &mut Universe) {
        self.calm_down(u);
        for worker in self.threads.all() {
            if worker.deadline().is_some_and(|at| at <= self.server.engine.now()) {
                worker.timeout(&mut NoTurn);
                worker.executor.lease.release();
            }
        }
        if self.hung_call.is_none() {
            self.work_on_disk(u);
        }
        self.step_comparison(u);
        if self.cron.is_due() {
            self.compare_at_random(u);
            self.cron.tick();
        }
        if let Some(watcher) = &mut self.watcher {
            watcher.look(u);
        }
        if let Some(bus) = &self.bus {
            bus.look();
        }
        self.migrator.look(u);
        self.peers.look(u);
        self.settle(u);
    }

    /// Does the work of the background threads that is due.
    fn work_on_disk(&mut self, u: &Universe) {
        if self.loads_until.take_if(|at| *at <= u.now).is_some() {
            self.load();
        }
        if let Some((at, job)) = self.job.as_mut().filter(|(at, _)| *at <= u.now)
            && snapshot::would_wait(self.server, job, std::time::Duration::from_micros(self.job_waited))
        {
            (*at, self.job_waited) = (u.now + SNAPSHOT.1, self.job_waited + SNAPSHOT.1);
        }
        let is_cancelled = || self.server.persistence.status().running.is_some_and(|it| it.is_cancelled);
        // A long snapshot notices that soon.
        let is_long = |at: Micros| at > u.now + self.disk.delay() + SNAPSHOT.1;
        if self.job.as_ref().is_some_and(|(at, _)| *at <= u.now || is_long(*at) && is_cancelled())
            && let Some((_, job)) = self.job.take()
        {
            self.job_waited = 0;
            snapshot::work(self.server, background(self.server, assemble::SNAPSHOTS), job);
        }
        if self.files_at.take_if(|at| *at <= u.now).is_some() {
            self.server.write_files();
        }
        if self.sync_at.take_if(|at| *at <= u.now).is_some() {
            self.server.sync_aof();
        }
        if self.flush_at.take_if(|at| *at <= u.now).is_some() {
            flush::step(self.server);
        }
    }

    /// The time of the load is over, so the files are read. Only a fault of the disk may make that fail.
    fn load(&self) {
        match assemble::recover(self.server, background(self.server, assemble::SNAPSHOTS)) {
            Ok(()) | Err(LoadError::Aborted) => {}
            Err(error) => {
                assert!(!self.disk.is_writable() || self.disk.is_dark(), "server {} cannot load: {error}", self.pid.0);
                self.desk.note(&error.to_string());
                self.server.persistence.set_unrecovered();
                self.server.stop(1);
            }
        }
    }

    /// A disk call begins to hang, or returns.
    pub fn hang_disk(&mut self, begins: bool) {
        let (monitor, now) = (&self.server.files.monitor, self.clock.micros() * 1000);
        if begins {
            self.hung_call.get_or_insert_with(|| monitor.begin("fsync", Path::new(".").into(), now));
        } else if let Some(call) = self.hung_call.take() {
            monitor.end(call, now);
        }
    }

    /// Lets something happen to it that it may not survive.
    pub fn live(&mut self, what: impl FnOnce(&mut Self)) {
        match catch_unwind(AssertUnwindSafe(|| what(self))) {
            Ok(()) => {}
            Err(reason) if reason.is::<Ended>() => self.has_crashed = true,
            Err(reason) => resume_unwind(reason),
        }
    }

    /// Does the disk work of an exit, if it has stopped in good order. The power can fail meanwhile.
    pub fn exit(&mut self) {
        let server = self.server;
        if server.is_over() && !(self.has_crashed || self.disk.is_dark() || server.persistence.is_unrecovered()) {
            self.live(|_| service::drive::exit::save(server));
        }
    }

    /// Whether it has ended the whole process.
    pub fn has_crashed(&self) -> bool {
        self.has_crashed
    }

    /// Whether its machine has lost its power in the middle of something, or it has ended itself.
    pub fn has_ended(&self) -> bool {
        self.has_crashed || self.disk.is_dark() || self.server.is_over()
    }

    /// Lets everything come to rest.
    fn settle(&mut self, u: &mut Universe) {
        self.server.persistence.aof.requests.set_hidden_fsync_time(self.disk.degradation() * 1000);
        for _ in 0..10_000 {
            self.threads.turn(&mut u.random);
            self.flush(u);
            if self.threads.all().iter().any(|worker| worker.awaits_flush()) {
                self.flush_aof(u);
            }
            if self.desk.woken.swap(false, Ordering::Relaxed) {
                self.cron.woken();
            }
            if let Some(bus) = &mut self.bus {
                bus.turn(&mut self.cron, u);
            }
            if let Some(watcher) = &mut self.watcher {
                watcher.turn(u);
            }
            for (order, done) in std::mem::take(&mut *self.desk.migrations.lock()) {
                self.migrator.submit(self.pid, order, done, u);
            }
            for (request, done) in std::mem::take(&mut *self.desk.requests.lock()) {
                self.peers.submit(self.pid, request, done, u);
            }
            if self.threads.is_calm() {
                if !self.step_slow_apply(u) && self.threads.is_calm() {
                    self.look_after_link(u);
                }
                if let Some(site) = self.site.as_mut().filter(|_| self.threads.is_calm()) {
                    site.turn(u);
                }
            }
            if self.job.is_none()
                && !self.is_loading()
                && let Some(job) = self.server.persistence.jobs.take()
            {
                let size = if matches!(job, Job::Save(_)) { self.disk.load_time() } else { 0 };
                self.job = Some((u.now + size + self.disk.delay() + u.random.between(SNAPSHOT.0, SNAPSHOT.1), job));
            }
            for (at, is_requested) in [
                (&mut self.flush_at, self.server.persistence.aof.requests.is_pending()),
                (&mut self.files_at, self.server.files.thread.is_requested()),
                (&mut self.sync_at, self.server.aof_sync.thread.is_requested()),
            ] {
                if at.is_none() && is_requested {
                    *at = Some(u.now + self.disk.delay() + u.random.between(FLUSH.0, FLUSH.1));
                }
            }
            if !self.threads.has_mail() && !self.desk.woken.load(Ordering::Relaxed) {
                let is_live = self.has_ended() || self.threads.slow_until().is_some() || self.threads.is_calm();
                assert!(is_live, "deadlock: requests are parked although no lock is held");
                let kind = if self.watcher.is_some() { "Sentinel" } else { "server" };
                for line in std::mem::take(&mut *self.desk.log.lock()) {
                    u.trace.say(u.now, || format!("{kind} {}: {line}", self.pid.0));
                }
                return self.watch_comparisons(u);
            }
        }
        panic!("the threads of a server wake each other without end");
    }

    /// What an I/O thread does after an iteration that has deferred a flush. That takes no time here, so a disk that is
    /// slow or hangs is left to the flush thread.
    fn flush_aof(&mut self, u: &mut Universe) {
        if self.hung_call.is_none() && self.disk.delay() == 0 && u.random.chance(INLINE_FLUSH_PER_MILLE) {
            if flush::write_for_replicas(self.server) {
                self.threads.all().iter_mut().for_each(|worker| worker.touch_replicas());
                self.flush(u);
            }
            flush::between_iterations(self.server);
        } else {
            self.server.persistence.aof.requests.hand_over();
        }
        self.threads.all().iter_mut().for_each(|worker| worker.after_flush());
        self.flush(u);
    }

    /// Sends what may leave, and closes whom the server wants closed.
    fn flush(&mut self, u: &mut Universe) {
        let mut touched = std::mem::take(&mut self.touched);
        self.threads.all().iter_mut().for_each(|worker| worker.take_touched(&mut touched));
        if self.disk.is_dark() {
            touched.clear();
        }
        for token in touched.drain(..) {
            if token == LOCAL {
                // CLIENT KILL has met it, too.
                if self.threads.of(LOCAL).peek(LOCAL).is_none_or(|client| client.close_asap) {
                    self.threads.of(LOCAL).closed(LOCAL);
                    self.accept(LOCAL, self.pid);
                }
                continue;
            }
            let Some(conn) = self.tokens[token] else { continue };
            let mut bytes = Vec::new();
            while let Some(client) = self.threads.of(token).client(token) {
                let (ready, is_held) = (client.sendable_len(), !client.replies.is_empty());
                bytes.append(&mut client.out.bytes.copy(0..ready));
                self.threads.of(token).sent(token, ready);
                if is_held || !self.threads.of(token).refill(token) {
                    break;
                }
            }
            u.send(conn, CALLED, bytes);
            let Some(client) = self.threads.of(token).peek(token) else { continue };
            if client.close_asap || client.close_after_reply && client.replies.is_empty() {
                self.tokens[token] = None;
                self.conns.remove(&conn);
                self.threads.of(token).closed(token);
                u.close(conn, CALLED);
            }
        }
        self.touched = touched;
    }

    /// What became of the link; on errors the connection is closed.
    fn linked(&mut self, went: Result<(), LinkError>, u: &mut Universe) {
        let Err(why) = went else { return };
        let (conn, target) = match std::mem::replace(&mut self.link, Link::Idle) {
            Link::Connecting { conn, target, .. } | Link::Stands { conn, target, .. } => (conn, target),
            other => {
                self.link = other;
                return;
            }
        };
        u.close(conn, CALLER);
        self.traffic = Traffic::default();
        self.follower.closed(Some(&why));
        self.link = Link::Pause { until: u.now + self.follower.delay_ms() * 1000, target };
    }

    fn look_after_link(&mut self, u: &mut Universe) {
        if self.desk.hung_up.swap(false, Ordering::Relaxed) && matches!(self.link, Link::Stands { .. }) {
            self.linked(Err(LinkError::Lost), u);
        }
        match &mut self.link {
            Link::Stands { conn, look, .. } => {
                let conn = *conn;
                if let Some((_, bytes)) = self.traffic.delayed.take_if(|(until, _)| *until <= u.now) {
                    let went = self.follower.received(&bytes, &mut Wire { u, conn, traffic: &mut self.traffic });
                    self.linked(went, u);
                } else if *look <= u.now && self.traffic.delayed.is_none() {
                    *look = u.now + LOOK;
                    let went = self.follower.poll(&mut Wire { u, conn, traffic: &mut self.traffic });
                    self.linked(went, u);
                }
            }
            Link::Connecting { until, target, .. } => {
                if *until <= u.now || !self.follower.wants(target) {
                    self.linked(
                        Err(LinkError::Io("Error condition on socket for SYNC: Connection timed out".to_owned())),
                        u,
                    );
                }
            }
            Link::Pause { until, target } => {
                if *until <= u.now || !self.follower.wants(target) {
                    self.link = Link::Idle;
                }
            }
            Link::Idle => {}
        }
        if matches!(self.link, Link::Idle)
            && let Some(target) = self.follower.target()
        {
            self.follower.connecting(&target);
            match target.host.parse().ok().and_then(pid_of) {
                Some(pid) => {
                    let conn = u.connect(self.pid, pid, PORT);
                    self.link = Link::Connecting { conn, target, until: u.now + CONNECT };
                }
                None => self.link = Link::Pause { until: u.now + self.follower.delay_ms() * 1000, target },
            }
        }
    }

    /// The process ends without being asked: what its threads hold goes with it.
    pub fn end(self) {
        if self.has_crashed {
            // It holds what it held, like a process that is gone.
            std::mem::forget(self);
        }
    }

    /// Runs a command as an administrator on the machine itself does, and answers what it says.
    pub fn ask(&mut self, line: &[&str], u: &mut Universe) -> String {
        let mut bytes = Vec::new();
        resp::encode::command(&mut bytes, line);
        self.calm_down(u);
        self.feed(LOCAL, &bytes);
        self.settle(u);
        // A command can wait for the disk before it runs, and its reply afterwards.
        for _ in 0..2 {
            if self.threads.of(LOCAL).peek(LOCAL).is_some_and(|it| it.request.attempt.is_queued()) {
                self.end_slow_apply(u);
            }
            if self.threads.of(LOCAL).peek(LOCAL).is_some_and(|it| {
                !it.replies.is_empty() || it.request.progress().is_some_and(|it| it.file_input.is_some())
            }) {
                self.server.write_files();
                flush::step(self.server);
                self.settle(u);
            }
        }
        let Some(client) = self.threads.of(LOCAL).client(LOCAL) else { return String::new() };
        let text = String::from_utf8_lossy_owned(client.out.bytes.copy_from(0));
        client.out.bytes.clear();
        text
    }

    /// The reply to `DEBUG DIGEST`, and the digest of a comparison. Asking ends a slow operation, behind which a Sentinel's `CLIENT KILL` may have been waiting.
    pub fn digest(&mut self, u: &mut Universe) -> String {
        let connection = |it: &mut Self| it.threads.of(LOCAL).peek(LOCAL).map(|client| client.id());
        let (before, digest) = (connection(self), self.ask(&["DEBUG", "DIGEST"], u));
        let digest = if connection(self) == before { digest } else { self.ask(&["DEBUG", "DIGEST"], u) };
        self.calm_down(u);
        self.comparison_digest().map_or("the server is locked".to_owned(), |own| format!("{digest}{own}"))
    }
}

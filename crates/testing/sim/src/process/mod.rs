//! Processes: what runs on a machine of the universe, and whether it does.
//!
//! ```text
//!   up ── crash ─► down ── start ─► up (another life)          its connections are closed by the kernel
//!   up ── power ─► dark ── start ─► up (another life)          nobody is told
//!   up ── pause ─► paused ── resume ─► up (the same life)      the kernel accepts and keeps what comes
//! ```

use std::sync::Arc;

use bytes::Bytes;
use command::registry::{Mode, Registry};
use config::Config;

pub mod administrator;
pub mod appender;
pub(crate) mod bus;
pub mod client;
pub mod group_clients;
pub mod host;
pub mod layout_tool;
mod links;
mod migrator;
pub mod operator;
mod peers;
pub mod probe;
pub mod proxy;
pub mod proxy_client;
pub mod roamer;
pub mod script;
pub mod sentinel;
pub mod server;
pub mod site_client;
mod site_links;
pub mod site_sessions;
pub mod site_tokens;
mod threads;
mod wire;

use crate::disk::SimDisk;
use crate::net::{CALLED, CALLER, ConnId};
use crate::random::Random;
use crate::world::{Clock, Event, Micros, Pid, Universe};
use client::ClientProgram;
use host::Desk;
use script::ScriptProgram;
use server::ServerProgram;

/// What lets other hosts connect to a server, and the checks read its digest.
pub const ACCESS: &str = "protected-mode no\nenable-debug-command yes\n";

/// What servers are made from: it costs more than a server.
pub struct Template {
    /// The simulation's configuration.
    pub config: Arc<Config>,
    /// The names of commands.
    pub registry: Registry,
    /// Those of a Sentinel's.
    pub sentinels: Registry,
}

impl Template {
    /// From further lines of a configuration file.
    pub fn new(config: &str) -> Self {
        static FAMILIES: &[&command::family::Family] = &[&json::FAMILY];
        command::family::install(FAMILIES);
        Template {
            config: load(config),
            registry: Registry::new(Mode::Server),
            sentinels: Registry::new(Mode::Sentinel),
        }
    }

    /// The same with these lines instead.
    pub fn with(&self, config: &str) -> Self {
        Template { config: load(config), registry: self.registry.clone(), sentinels: self.sentinels.clone() }
    }
}

fn load(lines: &str) -> Arc<Config> {
    let loaded = config::load(format!("{ACCESS}{lines}").as_bytes(), config::Mode::Server, &mut NoFiles);
    Arc::new(loaded.expect("a good configuration").config)
}

/// No file is to be read by a configuration.
pub struct NoFiles;

impl config::Surroundings for NoFiles {
    fn include(&mut self, _: &[u8]) -> Result<Vec<config::Included>, config::Reason> {
        Err(config::Reason::fixed("there are no files here"))
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, config::Reason> {
        Ok(path.to_vec())
    }
}

/// What a process executes.
pub enum Program<'s> {
    /// A server.
    Server(Box<ServerProgram<'s>>),
    /// A Sentinel.
    Sentinel(Box<ServerProgram<'s>>),
    /// Somebody who uses servers.
    Client(Box<ClientProgram>),
    /// Somebody who does one thing after the other.
    Script(Box<ScriptProgram>),
    /// The proxy with its clients.
    Proxy(Box<self::proxy::ProxyProgram>),
}

/// What has come for a process that is paused.
enum Held {
    Accepted(ConnId, Pid),
    Connected(ConnId),
    Received(ConnId, usize, Bytes),
    Closed(ConnId, usize, bool),
}

/// A place where a program runs, or does not.
pub struct Process<'s> {
    /// Its place.
    pub pid: Pid,
    /// Which life of it this is.
    pub life: u32,
    /// Its clock.
    pub clock: Arc<Clock>,
    /// What runs; nothing while it is down.
    pub program: Option<Program<'s>>,
    /// The Sentinel of a group's member, which is in the process of its server.
    pub sentinel: Option<Box<ServerProgram<'s>>>,
    /// How many faults have paused it.
    paused: u32,
    held: Vec<Held>,
    timer: Micros,
    random: Random,
    /// The disk of this machine, as far as servers use it.
    pub disk: SimDisk,
}

impl<'s> Process<'s> {
    /// A place where nothing runs yet.
    pub fn new(pid: Pid, u: &mut Universe) -> Self {
        u.net.add();
        Process {
            pid,
            life: 0,
            clock: u.new_clock(),
            program: None,
            sentinel: None,
            paused: 0,
            held: Vec::new(),
            timer: Micros::MAX,
            random: u.random.fork(),
            disk: SimDisk::default(),
        }
    }

    /// A desk for a server's next life.
    pub fn new_desk(&mut self, loud: bool) -> Arc<Desk> {
        Desk::new(self.random.fork(), loud)
    }

    /// A program begins to run here.
    pub fn start(&mut self, program: Program<'s>, u: &mut Universe) {
        self.life += 1;
        self.program = Some(program);
        self.timer = Micros::MAX;
        self.arm(u);
    }

    /// It ends, with (`kill`) or without a word to its peers.
    pub fn stop(&mut self, kill: bool, u: &mut Universe) {
        let Some(program) = self.program.take() else { return };
        if let Program::Server(server) | Program::Sentinel(server) = program {
            server.end();
        }
        self.sentinel.take().into_iter().for_each(|sentinel| sentinel.end());
        self.held.clear();
        if kill {
            u.net.ended(u.now, &mut u.agenda, self.pid);
        } else {
            u.net.power(self.pid, false);
            self.disk.lose(&mut self.random);
        }
    }

    /// Lets a server or Sentinel that has ended itself finish its exit.
    pub fn exit(&mut self) {
        if let Some(Program::Server(server) | Program::Sentinel(server)) = &mut self.program {
            server.exit();
        }
    }

    /// Closes the connections of a member's Sentinel that has stopped itself.
    pub fn end_stopped_sentinel(&mut self, u: &mut Universe) {
        if let Some(mut sentinel) = self.sentinel.take_if(|it| it.server.is_over()) {
            sentinel.close_all(u);
            sentinel.exit();
            sentinel.end();
        }
    }

    /// Whether it accepts connections at this port. The member of a group opens its Sentinel's only while that runs.
    pub fn listens(&self, port: u16, is_member: bool) -> bool {
        self.program.is_some() && !(is_member && port == sentinel::PORT && self.sentinel.is_none())
    }

    /// A member's Sentinel, if this end of a connection belongs to it.
    fn sentinel_at(&mut self, conn: ConnId, end: usize, u: &Universe) -> Option<&mut ServerProgram<'s>> {
        let owns =
            |it: &ServerProgram| if end == CALLED { u.net.port(conn) == sentinel::PORT } else { it.has_opened(conn) };
        self.sentinel.as_deref_mut().filter(|it| owns(it))
    }

    /// Whether it runs and is not paused.
    pub fn is_up(&self) -> bool {
        self.program.is_some() && self.paused == 0
    }

    /// It stands still.
    pub fn pause(&mut self) {
        self.paused += 1;
    }

    /// It goes on, if nothing else keeps it.
    pub fn resume(&mut self, u: &mut Universe) {
        self.paused = self.paused.saturating_sub(1);
        if self.paused > 0 {
            return;
        }
        for held in std::mem::take(&mut self.held) {
            match held {
                Held::Accepted(conn, from) => self.accepted(conn, from, u),
                Held::Connected(conn) => self.connected(conn, u),
                Held::Received(conn, end, bytes) => self.received(conn, end, bytes, u),
                Held::Closed(conn, end, reset) => self.closed(conn, end, reset, u),
            }
        }
        self.timer = Micros::MAX;
        self.arm(u);
    }

    /// Makes sure that the process looks at its clock in time.
    fn arm(&mut self, u: &mut Universe) {
        let due = match &self.program {
            None => return,
            Some(Program::Server(server) | Program::Sentinel(server)) => server.deadline(),
            Some(Program::Client(client)) => client.deadline(),
            Some(Program::Script(script)) => script.deadline(),
            Some(Program::Proxy(proxy)) => proxy.deadline(),
        };
        let due = self.sentinel.as_ref().map_or(due, |sentinel| sentinel.deadline().min(due)).max(u.now + 1);
        if due < self.timer {
            self.timer = due;
            u.agenda.enter(due, Event::Timer { pid: self.pid, life: self.life });
        }
    }

    /// A timer is due. Timers that were overtaken by earlier ones do no harm.
    pub fn timeout(&mut self, life: u32, u: &mut Universe) {
        if life != self.life || self.timer > u.now {
            return;
        }
        self.timer = Micros::MAX;
        if self.paused > 0 {
            return;
        }
        if let Some(sentinel) = self.sentinel.as_mut().filter(|sentinel| sentinel.deadline() <= u.now) {
            sentinel.live(|sentinel| sentinel.timeout(u));
            return self.arm(u);
        }
        match &mut self.program {
            Some(Program::Server(server) | Program::Sentinel(server)) => server.live(|server| server.timeout(u)),
            Some(Program::Client(client)) => client.timeout(u),
            Some(Program::Script(script)) => script.timeout(u),
            Some(Program::Proxy(proxy)) => proxy.turn(u),
            None => {}
        }
        self.arm(u);
    }

    /// Somebody has connected.
    pub fn accepted(&mut self, conn: ConnId, from: Pid, u: &mut Universe) {
        if self.paused > 0 {
            return self.held.push(Held::Accepted(conn, from));
        }
        if let Some(sentinel) = self.sentinel_at(conn, CALLED, u) {
            sentinel.live(|sentinel| sentinel.accepted(conn, from, u));
            return self.arm(u);
        }
        match &mut self.program {
            Some(Program::Server(server) | Program::Sentinel(server)) => {
                server.live(|server| server.accepted(conn, from, u))
            }
            Some(Program::Client(_) | Program::Script(_) | Program::Proxy(_)) | None => u.close(conn, CALLED),
        }
        self.arm(u);
    }

    /// A connection that it wanted stands.
    pub fn connected(&mut self, conn: ConnId, u: &mut Universe) {
        if self.paused > 0 {
            return self.held.push(Held::Connected(conn));
        }
        if let Some(sentinel) = self.sentinel_at(conn, CALLER, u) {
            sentinel.live(|sentinel| sentinel.connected(conn, u));
            return self.arm(u);
        }
        match &mut self.program {
            Some(Program::Server(server) | Program::Sentinel(server)) => {
                server.live(|server| server.connected(conn, u))
            }
            Some(Program::Client(client)) => client.connected(conn, u),
            Some(Program::Script(script)) => script.connected(conn, u),
            Some(Program::Proxy(proxy)) => proxy.connected(conn, u),
            None => {}
        }
        self.arm(u);
    }

    /// Bytes have come.
    pub fn received(&mut self, conn: ConnId, end: usize, bytes: Bytes, u: &mut Universe) {
        if self.paused > 0 {
            return self.held.push(Held::Received(conn, end, bytes));
        }
        if let Some(sentinel) = self.sentinel_at(conn, end, u) {
            sentinel.live(|sentinel| sentinel.received(conn, end, &bytes, u));
            return self.arm(u);
        }
        match &mut self.program {
            Some(Program::Server(server) | Program::Sentinel(server)) => {
                server.live(|server| server.received(conn, end, &bytes, u))
            }
            Some(Program::Client(client)) => client.received(conn, &bytes, u),
            Some(Program::Script(script)) => script.received(conn, &bytes, u),
            Some(Program::Proxy(proxy)) => proxy.received(conn, &bytes, u),
            None => {}
        }
        self.arm(u);
    }

    /// A connection is gone, or could not be made.
    pub fn closed(&mut self, conn: ConnId, end: usize, reset: bool, u: &mut Universe) {
        if self.paused > 0 {
            return self.held.push(Held::Closed(conn, end, reset));
        }
        if let Some(sentinel) = self.sentinel_at(conn, end, u) {
            sentinel.live(|sentinel| sentinel.closed(conn, end, reset, u));
            return self.arm(u);
        }
        match &mut self.program {
            Some(Program::Server(server) | Program::Sentinel(server)) => {
                server.live(|server| server.closed(conn, end, reset, u))
            }
            Some(Program::Client(client)) => client.closed(conn, u),
            Some(Program::Script(script)) => script.closed(conn, u),
            Some(Program::Proxy(proxy)) => proxy.closed(conn, reset, u),
            None => {}
        }
        self.arm(u);
    }

    /// Whether the server or Sentinel that runs here has ended itself, or its machine is without power.
    pub fn has_ended(&self) -> bool {
        match &self.program {
            _ if self.sentinel.as_ref().is_some_and(|sentinel| sentinel.has_crashed()) => true,
            Some(Program::Server(server) | Program::Sentinel(server)) => server.has_ended(),
            _ => false,
        }
    }

    /// The server that runs here.
    pub fn server(&self) -> Option<&ServerProgram<'s>> {
        match &self.program {
            Some(Program::Server(server)) => Some(server),
            _ => None,
        }
    }

    /// The server that runs here.
    pub fn server_mut(&mut self) -> Option<&mut ServerProgram<'s>> {
        match &mut self.program {
            Some(Program::Server(server)) => Some(server),
            _ => None,
        }
    }

    /// The Sentinel that runs here.
    pub fn sentinel_mut(&mut self) -> Option<&mut ServerProgram<'s>> {
        match &mut self.program {
            Some(Program::Sentinel(sentinel)) => Some(sentinel),
            _ => None,
        }
    }

    /// The client that runs here.
    pub fn client_mut(&mut self) -> Option<&mut ClientProgram> {
        match &mut self.program {
            Some(Program::Client(client)) => Some(client),
            _ => None,
        }
    }

    /// Sets its wall clock so far ahead of the true time.
    pub fn set_clock(&mut self, error_ms: i64, u: &mut Universe) {
        self.clock.jump(error_ms - self.clock.error_ms());
        self.rearm(u);
    }

    /// Its clock was set: what it waits for is due at another moment.
    pub fn rearm(&mut self, u: &mut Universe) {
        self.timer = Micros::MAX;
        self.arm(u);
    }

    /// Looks again at when it has to look at its clock, after something was done to it from outside.
    pub fn nudge(&mut self, u: &mut Universe) {
        self.arm(u);
    }
}

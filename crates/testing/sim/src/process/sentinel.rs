//! What a Sentinel has besides a server: its connections to those whom it watches.
//!
//! ```text
//!   packets ─► replies ─┐                                          ┌─► connect, send, close
//!                       ├─► sentinel::driver::SentinelHost ─► queue ─┤
//!   timer ──────────────┘        └─► the file, on this machine's   └─► names and scripts, of which there are none
//!                                    disk, which the next life reads
//! ```

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::panic::resume_unwind;
use std::sync::Arc;

use config::Mode;
use engine::Clock as _;
use node::server::Server;
use node::users;
use platform::disk::NOT_THERE;
use resp::value::Decoder;
use resp::{Value, encode};
use sentinel::driver::{Driver, SentinelHost, own, state_file};
use sentinel::{Action, Broken, Environment, Event, Now, REPLY_LIMITS, Sentinel};
use service::drive::assemble::{Parts, assemble};

use super::host::{self, CONFIG, Desk, Ended};
use super::server::{address, pid_of};
use super::{NoFiles, Template};
use crate::disk::SimDisk;
use crate::net::{CALLER, ConnId};
use crate::world::{Clock, Micros, Pid, Universe};

/// The port of every Sentinel.
pub const PORT: u16 = 26379;
/// The name of the group that all watch.
pub const GROUP: &str = "myprimary";

/// A connection that the machine wanted.
struct Outward {
    id: sentinel::ConnId,
    to: Pid,
    stands: bool,
    input: Vec<u8>,
    decoder: Decoder,
}

/// See the head of this file.
pub(super) struct Watcher<'s> {
    pid: Pid,
    server: &'s Server,
    host: &'s SentinelHost,
    clock: Arc<Clock>,
    outward: BTreeMap<ConnId, Outward>,
    names: BTreeMap<sentinel::ConnId, ConnId>,
    /// What the machine is still to be told.
    events: Vec<Event>,
    /// Votes that other Sentinels have sent: the voter, the candidate and the epoch.
    pub votes: Vec<(Pid, String, u64)>,
}

struct Surroundings;

impl Environment for Surroundings {
    fn resolve(&mut self, name: &[u8]) -> Option<IpAddr> {
        std::str::from_utf8(name).ok()?.parse().ok()
    }

    fn is_executable(&mut self, _: &[u8]) -> bool {
        false
    }
}

/// The queue is looked at behind every event, so nobody has to be woken.
struct Process;

impl Driver for Process {
    fn set_log_level(&self, _: newtypes::LogLevel) {}

    fn resolve(&self, name: &[u8]) -> Option<IpAddr> {
        Surroundings.resolve(name)
    }

    fn is_executable(&self, _: &[u8]) -> bool {
        false
    }

    fn exit(&self, _: i32) -> ! {
        resume_unwind(Box::new(Ended))
    }

    fn wake(&self) {}
}

/// Puts a Sentinel together, of what its file says.
pub fn build(template: &Template, clock: Arc<Clock>, desk: Arc<Desk>, disk: &SimDisk) -> Result<Server, String> {
    let now = Now { mono_ms: clock.micros() / 1000, unix_ms: clock.unix_millis() };
    let found = state_file::read(disk, CONFIG.as_ref())?.ok_or(NOT_THERE)?;
    let refused = |e: config::LineError| format!("{e:?}\n{}", String::from_utf8_lossy(&found.text));
    let loaded = config::load(&found.text, Mode::Sentinel, &mut NoFiles).map_err(refused)?;
    let machine = Sentinel::new(&loaded.sentinel, own(&loaded.config), desk.draw(), now, &mut Surroundings);
    let machine = machine.map_err(refused)?;
    let registry = template.sentinels.clone();
    let declared = users::declared(&loaded.users, &loaded.config, &registry).map_err(refused)?;
    let parts = Parts { config: Arc::new(loaded.config.clone()), declared, registry, threads: 1, shards: 1 };
    let mut server = assemble(parts, host::platform(desk, disk, clock))?;
    let host = SentinelHost::new(&*server.disk, &*server.host, machine, loaded.config, Box::new(Process));
    server.features.attach(Arc::new(host));
    Ok(server)
}

impl<'s> Watcher<'s> {
    /// The connections of a server, if it is a Sentinel that has just started.
    pub fn of(pid: Pid, server: &'s Server, clock: Arc<Clock>) -> Option<Self> {
        let host = server.features.get::<SentinelHost>()?;
        let events = vec![Event::Started];
        let (outward, names) = (BTreeMap::new(), BTreeMap::new());
        Some(Watcher { pid, server, host, clock, outward, names, events, votes: Vec::new() })
    }

    /// When it has to look at its clock.
    pub fn deadline(&self) -> Micros {
        if !self.events.is_empty() {
            return 0;
        }
        (self.clock.micros() / 1000).saturating_add(self.host.due_in_ms(&self.server.handle())).saturating_mul(1000)
    }

    /// It does.
    pub fn look(&mut self, u: &Universe) {
        if self.deadline() <= u.now {
            self.events.push(Event::Timer);
        }
    }

    /// A connection that the machine wanted stands.
    pub fn connected(&mut self, conn: ConnId) {
        if let Some(outward) = self.outward.get_mut(&conn) {
            outward.stands = true;
            self.events.push(Event::Connected { conn: outward.id, local: Some(address(self.pid)) });
        }
    }

    /// A connection is gone, or could not be made.
    pub fn closed(&mut self, conn: ConnId, reset: bool) {
        let Some(outward) = self.outward.remove(&conn) else { return };
        self.names.remove(&outward.id);
        let why = match (outward.stands, reset) {
            (false, _) => Broken::Refused,
            (true, true) => Broken::Reset,
            (true, false) => Broken::Closed,
        };
        self.events.push(Event::Broken { conn: outward.id, why });
    }

    /// Bytes have come.
    pub fn received(&mut self, conn: ConnId, bytes: &[u8], u: &mut Universe) {
        if let Some(outward) = self.outward.get_mut(&conn) {
            outward.input.extend_from_slice(bytes);
        }
        // The machine may close the connection in the middle.
        while let Some(outward) = self.outward.get_mut(&conn).filter(|outward| !outward.input.is_empty()) {
            let (used, value) =
                outward.decoder.decode(&outward.input).expect("a server answers a Sentinel with replies");
            outward.input.drain(..used);
            let Some(value) = value else { return };
            if let Some([Value::Integer(_), leader, Value::Integer(epoch)]) = value.as_array()
                && let Some(leader) = leader.as_str().filter(|leader| *leader != "*")
            {
                self.votes.push((outward.to, leader.to_owned(), *epoch as u64));
            }
            self.events.push(Event::Reply { conn: outward.id, value });
            self.turn(u);
        }
    }

    /// Tells the machine what has happened, and does what it wants.
    pub fn turn(&mut self, u: &mut Universe) {
        loop {
            for action in self.host.take_queue() {
                self.perform(action, u);
            }
            if self.events.is_empty() {
                return;
            }
            let event = self.events.remove(0);
            self.host.handle(&self.server.handle(), event);
        }
    }

    fn perform(&mut self, action: Action, u: &mut Universe) {
        match action {
            Action::Connect { conn: id, ip, port, .. } => {
                let pid = pid_of(ip).expect("a Sentinel connects to addresses that somebody has");
                let conn = u.connect(self.pid, pid, port);
                let decoder = Decoder::new(REPLY_LIMITS);
                self.outward.insert(conn, Outward { id, to: pid, stands: false, input: Vec::new(), decoder });
                self.names.insert(id, conn);
            }
            Action::Close { conn: id } => {
                if let Some(conn) = self.names.remove(&id) {
                    self.outward.remove(&conn);
                    u.close(conn, CALLER);
                }
            }
            Action::Send { conn: id, args } => {
                if let Some(conn) = self.names.get(&id) {
                    let mut bytes = Vec::new();
                    encode::command(&mut bytes, &args);
                    u.send(*conn, CALLER, bytes);
                }
            }
            Action::Resolve { name, .. } => {
                let ip = Surroundings.resolve(&name);
                self.events.push(Event::Resolved { name, ip });
            }
            Action::RunScript { id, .. } => self.events.push(Event::ScriptStarted { id, pid: None }),
            // The rest is done where the machine is.
            _ => {}
        }
    }
}

//! A simulated Sentinel: its links, and its file, which the next process reads. It has no host names and no scripts.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::panic::resume_unwind;
use std::sync::Arc;

use config::Mode;
use engine::Clock as _;
use node::server::Server;
use node::users;
use platform::disk::NOT_THERE;
use resp::Value;
use sentinel::driver::{Driver, SentinelHost, SentinelLinks, own, state_file};
use sentinel::{Action, Environment, Event, Now, Sentinel};
use service::drive::assemble::{Parts, assemble};
use service::drive::member_sentinel;

use super::host::{self, CONFIG, Desk, Ended};
use super::links::{Arrival, Links};
use super::server::ServerProgram;
use super::{NoFiles, Template};
use crate::disk::SimDisk;
use crate::net::{CALLER, ConnId};
use crate::world::{Clock, Micros, Pid, Universe};

/// The port of every Sentinel.
pub const PORT: u16 = 26379;
/// The name of the group that all watch.
pub const GROUP: &str = "myprimary";

pub(super) struct Watcher<'s> {
    clock: Arc<Clock>,
    sentinel: SentinelLinks<'s>,
    pub links: Links<sentinel::ConnId>,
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

/// Puts the Sentinel of a group's member together.
pub fn build_for_member(
    template: &Template,
    server: &Server,
    clock: Arc<Clock>,
    desk: Arc<Desk>,
    disk: &SimDisk,
) -> Result<Server, String> {
    member_sentinel::assemble(server, template.sentinels.clone(), host::platform(desk, disk, clock), Box::new(Process))
}

/// What a Sentinel reports about a group for which nothing is configured.
pub(crate) fn group_defaults() -> BTreeMap<String, String> {
    let mut u = Universe::new(0, false);
    let mut process = super::Process::new(Pid(0), &mut u);
    process.disk.place(CONFIG, format!("sentinel monitor {GROUP} 10.0.0.2 6379 1\n").into_bytes());
    let (desk, clock) = (process.new_desk(false), process.clock.clone());
    let server = build(&Template::new(""), clock.clone(), desk.clone(), &process.disk).expect("its file is valid");
    let mut sentinel = ServerProgram::new(process.pid, &server, desk, clock, &process.disk).expect("it starts");
    let reply = sentinel.ask(&["SENTINEL", "MASTER", GROUP], &mut u);
    // After the array's header, each string follows its length.
    let mut strings = reply.lines().skip(2).step_by(2).map(str::to_owned);
    std::iter::from_fn(|| strings.next().zip(strings.next())).collect()
}

impl<'s> Watcher<'s> {
    /// `None` unless the server is a Sentinel.
    pub fn of(pid: Pid, server: &'s Server, clock: Arc<Clock>) -> Option<Self> {
        let sentinel = SentinelLinks::new(server.handle(), server.features.get::<SentinelHost>()?);
        Some(Watcher { clock, sentinel, links: Links::new(pid), votes: Vec::new() })
    }

    /// When [`Watcher::look`] is due.
    pub fn deadline(&self) -> Micros {
        if !self.sentinel.events.is_empty() {
            return 0;
        }
        (self.clock.micros() / 1000).saturating_add(self.sentinel.due_in_ms()).saturating_mul(1000)
    }

    pub fn look(&mut self, u: &Universe) {
        if self.deadline() <= u.now {
            self.sentinel.events.push_back(Event::Timer);
        }
    }

    /// False if the connection is not one of the Sentinel's links.
    pub fn arrived(&mut self, conn: ConnId, arrival: Arrival<'_>, u: &Universe) -> bool {
        let earlier = self.sentinel.events.len();
        let is_link = self.links.arrived(conn, arrival, u, |link, event| self.sentinel.handle(link, event));
        for event in self.sentinel.events.iter().skip(earlier) {
            if let Event::Reply { value, .. } = event
                && let Some([Value::Integer(_), leader, Value::Integer(epoch)]) = value.as_array()
                && let Some(leader) = leader.as_str().filter(|leader| *leader != "*")
            {
                self.votes.push((u.net.peer(conn, CALLER), leader.to_owned(), *epoch as u64));
            }
        }
        is_link
    }

    pub fn turn(&mut self, u: &mut Universe) {
        self.sentinel.turn(&mut self.links, |action| match action {
            Action::Resolve { name, .. } => Some(Event::Resolved { ip: Surroundings.resolve(&name), name }),
            Action::RunScript { id, .. } => Some(Event::ScriptStarted { id, pid: None }),
            _ => None,
        });
        self.links.flush(u, false, |link, event| self.sentinel.handle(link, event));
    }
}

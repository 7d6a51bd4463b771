//! The thread of a Sentinel: its links, host names, scripts and clock.
//!
//! It has a loop of its own, so neither a client of this Sentinel nor a name server makes a running server look down.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::net::IpAddr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use config::Config;
use newtypes::LogLevel;
use node::server::Server;
use parking_lot::Mutex;
use platform::links::{LinkEvent, Network};
use runtime::dial::{Names, Source};
use runtime::script::{self, End, Running};
use runtime::{Reactor, Verdict, Waker, clock, files, log, resolve};
use sentinel::driver::{Driver, SentinelHost, SentinelLinks};
use sentinel::{Action, ConnId, Environment, Event, Now, ScriptEnd, ScriptId};

use super::settings;
use super::tls::keys;
use crate::links::{self, Cause, LinkLoop, Route};

/// The process, as the machine sees it.
pub struct Process {
    /// The log as it was configured.
    pub log: log::Settings,
    /// The Sentinel's own thread.
    pub waker: Arc<Waker>,
}

impl Driver for Process {
    fn set_log_level(&self, level: LogLevel) {
        log::set(log::Settings { level, ..self.log.clone() });
    }

    fn resolve(&self, name: &[u8]) -> Option<IpAddr> {
        resolve::now(name)
    }

    fn is_executable(&self, path: &[u8]) -> bool {
        files::is_executable(Path::new(OsStr::from_bytes(path)))
    }

    fn exit(&self, code: i32) -> ! {
        log::finish();
        std::process::exit(code)
    }

    fn wake(&self) {
        self.waker.notify();
    }
}

/// What the machine asks for while it is made.
pub struct AtStart;

impl Environment for AtStart {
    fn resolve(&mut self, name: &[u8]) -> Option<IpAddr> {
        resolve::now(name)
    }

    fn is_executable(&mut self, path: &[u8]) -> bool {
        files::is_executable(Path::new(OsStr::from_bytes(path)))
    }
}

/// The time, before there is a server.
pub fn now() -> Now {
    Now { mono_ms: clock::monotonic_us() / 1000, unix_ms: clock::unix_ms() }
}

/// A machine as the lines of its file say.
pub fn machine(loaded: &config::Loaded) -> Result<sentinel::Sentinel, config::LineError> {
    let challenges = challenge::Context::new(runtime::entropy::key());
    let own = sentinel::driver::own(&Config { challenges, ..loaded.config.clone() });
    sentinel::Sentinel::new(&loaded.sentinel, own, runtime::entropy::seed(), now(), &mut AtStart)
}

/// The process as the machine's driver.
pub fn process(config: &Config, reactor: &Reactor) -> Box<Process> {
    Box::new(Process { log: settings::log_settings(config), waker: reactor.inbox().waker().clone() })
}

/// Events from other threads.
#[derive(Clone)]
struct Mail {
    events: Arc<Mutex<Vec<Event>>>,
    waker: Arc<Waker>,
}

impl Mail {
    fn post(&self, event: Event) {
        self.events.lock().push(event);
        self.waker.notify();
    }
}

struct SentinelThread<'s> {
    server: &'s Server,
    links: SentinelLinks<'s>,
    source: Source,
    tasks: Tasks,
}

/// Lookups and scripts, which run on other threads.
struct Tasks {
    names: Arc<Names>,
    scripts: HashMap<ScriptId, Running>,
    mail: Mail,
}

/// Runs until the server is over.
pub fn run(server: &Server, host: &SentinelHost, reactor: &mut Reactor, config: &Config) -> io::Result<()> {
    let mail = Mail { events: Arc::default(), waker: reactor.inbox().waker().clone() };
    let source = config.network.bind_source_addr.as_deref();
    let tasks = Tasks { names: Arc::new(Names::new(source)), scripts: HashMap::new(), mail };
    let links = SentinelLinks::new(server.handle(), host);
    reactor.run(&mut LinkLoop::new(SentinelThread { server, links, source: Source::new(source), tasks }))
}

impl Tasks {
    fn perform(&mut self, action: Action) -> Option<Event> {
        let mail = self.mail.clone();
        match action {
            Action::Resolve { name, port } => {
                let names = self.names.clone();
                resolve::later(name, move |name, found| {
                    // The machine keeps the last address itself, and must know that it is in doubt.
                    let ip = names.choose(&name, found, port).filter(|_| !resolve::is_unconfirmed(&name));
                    mail.post(Event::Resolved { name, ip });
                });
            }
            Action::RunScript { id, argv } => {
                let ended = move |end| mail.post(Event::ScriptEnded { id, end: end_of(end) });
                let started = script::start(&argv, ended).ok();
                let pid = started.as_ref().map(Running::pid);
                self.scripts.extend(started.map(|running| (id, running)));
                return Some(Event::ScriptStarted { id, pid });
            }
            Action::KillScript { id } => self.scripts.get(&id).into_iter().for_each(Running::kill),
            _ => {}
        }
        None
    }

    fn take_events(&mut self) -> Vec<Event> {
        let events = std::mem::take(&mut *self.mail.events.lock());
        for event in &events {
            if let Event::ScriptEnded { id, .. } = event {
                self.scripts.remove(id);
            }
        }
        events
    }
}

fn end_of(end: End) -> ScriptEnd {
    match end {
        End::Exit(code) => ScriptEnd::Exit(code),
        End::Signal(signal) => ScriptEnd::Signal(signal),
    }
}

impl links::Driver for SentinelThread<'_> {
    type Link = ConnId;

    /// An order that was given up must not arrive later.
    const CLOSE: Verdict = Verdict::Abort;

    fn route(&self, _: ConnId, _: &str, _: u16) -> Result<Route, String> {
        Ok(Route { source: self.source.clone(), tls: keys().for_links(), ..Route::default() })
    }

    fn handle(&mut self, link: ConnId, event: LinkEvent<'_>) {
        self.links.handle(link, event);
    }

    fn turn(&mut self, cause: Cause, network: &mut dyn Network<ConnId>) {
        self.links.events.extend(self.tasks.take_events());
        self.links.events.extend((cause == Cause::Timeout).then_some(Event::Timer));
        self.links.turn(network, |action| self.tasks.perform(action));
    }

    fn deadline(&self) -> i64 {
        clock::unix_ms() + self.links.due_in_ms() as i64
    }

    fn is_over(&self) -> bool {
        self.server.is_over()
    }
}

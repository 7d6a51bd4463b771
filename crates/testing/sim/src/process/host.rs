//! What a simulated machine does for its server: `platform::Host`.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use config::{Config, Directive, Reason};
use engine::ticket::Wake;
use keyspace::Db;
use parking_lot::Mutex;
use platform::process::{CpuFacts, Crash, MemoryFacts, ProcessFacts};
use platform::sockets::{Order, PeerRequest, Sent};
use platform::{Background, LogLevel, Platform, Process, Sockets};
use value::Value;

use super::migrator::Done;
use super::peers;
use crate::disk::SimDisk;
use crate::random::Random;
use crate::world::{Clock, Micros};

/// The configuration file of every server and every Sentinel.
pub const CONFIG: &str = "redis.conf";

/// What a server has asked of its host and the host has not done yet.
pub struct Desk {
    /// The control thread is to look at what is due.
    pub woken: AtomicBool,
    /// The link to the primary is to be cut.
    pub hung_up: AtomicBool,
    /// Log lines since the last look, if they are wanted.
    pub log: Mutex<Vec<String>>,
    /// Whether they are.
    pub loud: bool,
    /// Votes that a node of a cluster has told of: for whom, and in which epoch.
    pub votes: Mutex<Vec<(String, u64)>>,
    /// Events that a Sentinel has told of: when, which, and about what.
    pub events: Mutex<Vec<(Micros, String, String)>>,
    /// Migrations to be made.
    pub migrations: Mutex<Vec<(Order, Done)>>,
    /// Requests to other nodes that are to be sent.
    pub requests: Mutex<Vec<(PeerRequest, peers::Done)>>,
    entropy: Mutex<Random>,
}

impl Desk {
    /// An empty desk.
    pub fn new(entropy: Random, loud: bool) -> Arc<Self> {
        Arc::new(Desk {
            woken: AtomicBool::new(false),
            hung_up: AtomicBool::new(false),
            log: Mutex::default(),
            loud,
            votes: Mutex::default(),
            events: Mutex::default(),
            migrations: Mutex::default(),
            requests: Mutex::default(),
            entropy: Mutex::new(entropy),
        })
    }
}

impl Desk {
    /// 64 random bits.
    pub fn draw(&self) -> u64 {
        self.entropy.lock().bits()
    }

    /// Keeps a log line, if lines are wanted.
    pub fn note(&self, text: &str) {
        if self.loud {
            self.log.lock().push(text.to_owned());
        }
    }
}

/// Brings parked units of the control thread back.
impl Wake for Desk {
    fn wake(&self, _: u64) {
        self.woken.store(true, Ordering::Relaxed);
    }
}

/// The candidate and the epoch in a line that tells of a vote.
fn vote(line: &str) -> Option<(String, u64)> {
    const NOBODY: &str = "?";
    let told = log_text::cluster::vote_granted(NOBODY, 0);
    let (before, _) = told.split_once(NOBODY)?;
    let rest = line.strip_prefix(before)?;
    let (candidate, _) = rest.split_once(' ')?;
    let (_, epoch) = rest.rsplit_once(' ')?;
    Some((candidate.to_owned(), epoch.parse().ok()?))
}

/// A server has ended itself, in the middle of whatever it was doing.
pub struct Ended;

/// The host of one life of a server.
pub struct SimHost {
    desk: Arc<Desk>,
    disk: SimDisk,
    clock: Arc<Clock>,
    facts: ProcessFacts,
}

impl SimHost {
    fn new(desk: Arc<Desk>, disk: SimDisk, clock: Arc<Clock>) -> Self {
        let config_file = Some(CONFIG.into());
        let facts = ProcessFacts {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            config_file,
            boot_id: disk.boot_id(),
            ..ProcessFacts::default()
        };
        SimHost { desk, disk, clock, facts }
    }
}

/// What a server has of its machine.
pub fn platform(desk: Arc<Desk>, disk: &SimDisk, clock: Arc<Clock>) -> Platform {
    Platform {
        disk: Arc::new(disk.clone()),
        clock: clock.clone(),
        host: Arc::new(SimHost::new(desk, disk.clone(), clock)),
    }
}

impl Process for SimHost {
    fn log(&self, _: LogLevel, text: &str) {
        // The power is gone, and with it whoever would have said that.
        if self.disk.is_dark() {
            return;
        }
        if let Some(vote) = vote(text) {
            self.desk.votes.lock().push(vote);
        }
        if let Some((event, about)) = text.split_once(' ').filter(|_| text.starts_with('+')) {
            self.desk.events.lock().push((self.clock.micros(), event.to_owned(), about.to_owned()));
        }
        // This promotion has a log line and no event.
        if text.ends_with("is promoted at the primary's address") {
            self.desk.events.lock().push((self.clock.micros(), "in-place".to_owned(), text.to_owned()));
        }
        self.desk.note(text);
    }

    fn config_changed(
        &self,
        _: &Config,
        _: &mut Config,
        _: &[&'static Directive],
    ) -> Result<(), (&'static Directive, Reason)> {
        Ok(())
    }

    fn process(&self) -> &ProcessFacts {
        &self.facts
    }

    fn entropy(&self) -> u64 {
        self.desk.draw()
    }

    /// No simulated host attacks a challenge, and a draw would change the recorded seeds.
    fn secret(&self) -> [u8; 32] {
        [1; 32]
    }

    fn used_memory(&self) -> usize {
        1 << 20
    }

    fn memory(&self) -> MemoryFacts {
        MemoryFacts::default()
    }

    fn note_memory(&self) {}

    fn cpu(&self) -> CpuFacts {
        CpuFacts::default()
    }

    fn sleep(&self, _: Duration) {}

    fn crash(&self, _: Crash) -> ! {
        resume_unwind(Box::new(Ended))
    }
}

impl Background for SimHost {
    fn free(&self, garbage: Vec<Value>) {
        drop(garbage);
    }

    fn free_dbs(&self, dbs: Vec<Db>) {
        drop(dbs);
    }

    fn wake_control(&self) {
        self.desk.woken.store(true, Ordering::Relaxed);
    }
}

impl Sockets for SimHost {
    fn migrate(&self, order: Order) -> Sent {
        Sent::new(vec![false; order.keys], Ok(()))
    }

    fn migrate_later(&self, order: Order, done: Box<dyn FnOnce(Sent) + Send>) {
        self.desk.migrations.lock().push((order, done));
        self.wake_control();
    }

    fn ask(&self, request: PeerRequest, done: peers::Done) {
        self.desk.requests.lock().push((request, done));
        self.wake_control();
    }

    fn migration_sockets(&self) -> usize {
        0
    }
}

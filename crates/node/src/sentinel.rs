//! A server that is a Sentinel: the machine of crate `sentinel`, between the clients who ask it and the thread that works
//! for it.
//!
//! ```text
//!   I/O thread: SENTINEL, PUBLISH, ROLE, INFO ──┐                      ┌── saves, publishes, logs: at once
//!                                               ├─► machine ─► outbox ─┤
//!   its own thread: replies, ends, the clock ───┘   (one lock)         └── connections, names, scripts: in a queue, for
//!                                                                          the thread that owns the sockets
//! ```
//!
//! Invariants
//! 1. What the machine wants is done in the order in which it wanted it, whoever gave it the event: an outbox is worked off
//!    before the lock is let go. Only what needs sockets waits in the queue, in that order too.
//! 2. A save is durable before anything behind it is begun and before the command that caused it is answered. So a vote
//!    is never heard of that a crash could make us forget.
//! 3. Nothing waits for a name server or a script with the lock held.

pub mod state_file;

use std::collections::VecDeque;
use std::net::IpAddr;

use command::registry::Registry;
use config::Config;
use config::{Generated, Mode};
use engine::Engine;
use engine::control::Published;
use parking_lot::Mutex;
use platform::{Disk, Host, LogLevel};
use pubsub::PubSub;
use replication::durability::WitnessFile;
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use sentinel::{Action, Event, Now, Outbox, Sentinel, World};

use crate::clients::owed::Owed;
use crate::control::Control;
use crate::users::config_lines;

/// What the runtime does for a Sentinel, besides what its thread takes out of the queue.
pub trait Driver: Send + Sync {
    /// Lines below this are not logged any more.
    fn set_log_level(&self, level: LogLevel);
    /// The address of a name, as long as that takes.
    fn resolve(&self, name: &[u8]) -> Option<IpAddr>;
    /// Whether a file can be executed.
    fn is_executable(&self, path: &[u8]) -> bool;
    /// Ends the process at once.
    fn exit(&self, code: i32) -> !;
    /// Makes the thread look into the queue and at the deadline.
    fn wake(&self);
}

/// The parts of the server that a Sentinel uses.
#[derive(Clone, Copy)]
pub struct Context<'s> {
    pub(crate) engine: &'s Engine,
    pub(crate) control: &'s Published<Control>,
    pub(crate) registry: &'s Registry,
    pub(crate) pubsub: &'s PubSub,
    pub(crate) owed: &'s Owed,
    pub(crate) host: &'s dyn Host,
    pub(crate) disk: &'s dyn Disk,
}

impl Context<'_> {
    /// The time as the state machine takes it.
    pub fn now(self) -> Now {
        let clock = self.engine.clock();
        Now { mono_ms: clock.nanos() / 1_000_000, unix_ms: clock.unix_millis() }
    }
}

/// The machine, and what belongs to it.
pub struct SentinelHost {
    seat: Mutex<Seat>,
    driver: Box<dyn Driver>,
}

struct Seat {
    machine: Sentinel,
    outbox: Outbox,
    /// What only the thread with the sockets can do.
    queue: VecDeque<Action>,
    config: Config,
    witness: Option<WitnessFile>,
    /// Of the save before the last look, if it failed.
    unsaved: bool,
}

/// The machine's questions to the world, with the answers that were looked up before the lock was taken.
struct Answers<'a> {
    driver: &'a dyn Driver,
    known: Option<(&'a [u8], Option<IpAddr>)>,
}

impl World for Answers<'_> {
    fn resolve(&mut self, name: &[u8]) -> Option<IpAddr> {
        match self.known {
            Some((known, ip)) if known == name => ip,
            _ => self.driver.resolve(name),
        }
    }

    fn is_executable(&mut self, path: &[u8]) -> bool {
        self.driver.is_executable(path)
    }
}

impl SentinelHost {
    /// A Sentinel with this configuration, which is written with the machine's own lines at every save.
    pub fn new(
        disk: &dyn Disk,
        host: &dyn Host,
        mut machine: Sentinel,
        config: Config,
        driver: Box<dyn Driver>,
    ) -> Self {
        let witness = host.process().config_file.as_deref().map(WitnessFile::beside);
        if let Some(file) = &witness {
            machine.restore_witness(file.load(disk, host));
        }
        let seat = Seat { machine, outbox: Outbox::new(), queue: VecDeque::new(), config, witness, unsaved: false };
        SentinelHost { seat: Mutex::new(seat), driver }
    }

    /// Gives the machine an event, and does what it wants.
    pub fn handle(&self, cx: Context<'_>, event: Event) {
        let mut seat = self.seat.lock();
        let seat = &mut *seat;
        seat.machine.handle(cx.now(), event, &mut seat.outbox);
        self.work_off(cx, seat);
    }

    /// What is to be done with sockets, names and scripts, in order.
    pub fn take_queue(&self) -> VecDeque<Action> {
        std::mem::take(&mut self.seat.lock().queue)
    }

    /// In how many milliseconds [`Event::Timer`] is due.
    pub fn due_in_ms(&self, cx: Context<'_>) -> u64 {
        self.seat.lock().machine.deadline().saturating_sub(cx.now().mono_ms)
    }

    /// SENTINEL.
    pub fn command(&self, cx: Context<'_>, args: Args<'_>, reply: &mut Reply) -> Result<(), Error> {
        // The only host of another that a command may name is looked up before the machine is locked.
        let named = args.get(1).filter(|verb| verb.eq_ignore_ascii_case(b"monitor")).and_then(|_| args.get(3));
        let known = named.map(|name| (name, self.driver.resolve(name)));
        let mut answers = Answers { driver: &*self.driver, known };
        self.answer(cx, reply, |seat, now, reply| {
            seat.machine.command(now, args, reply, &mut answers, &mut seat.outbox);
        })
    }

    /// PUBLISH, by which other Sentinels make themselves known.
    pub fn publish(&self, cx: Context<'_>, channel: &[u8], payload: &[u8], reply: &mut Reply) -> Result<(), Error> {
        self.answer(cx, reply, |seat, now, reply| {
            seat.machine.publish(now, channel, payload, reply, &mut seat.outbox);
        })
    }

    /// ROLE.
    pub fn role(&self, reply: &mut Reply) {
        self.seat.lock().machine.role(reply);
    }

    /// The section of INFO.
    pub fn info(&self, cx: Context<'_>) -> Vec<u8> {
        self.seat.lock().machine.info(cx.now())
    }

    /// The machine's answer to a command, or the error that it is.
    fn answer(
        &self,
        cx: Context<'_>,
        reply: &mut Reply,
        ask: impl FnOnce(&mut Seat, Now, &mut Reply),
    ) -> Result<(), Error> {
        let mark = reply.mark();
        let mut seat = self.seat.lock();
        seat.unsaved = false;
        ask(&mut seat, cx.now(), reply);
        self.work_off(cx, &mut seat);
        let unsaved = seat.unsaved;
        drop(seat);
        self.driver.wake();
        if unsaved {
            return Err(error::sentinel::SAVE_FAILED);
        }
        match reply.error_since(mark) {
            Some(text) => Err(Error::foreign(text)),
            None => Ok(()),
        }
    }

    /// Does what is in the outbox, and what that leads to.
    fn work_off(&self, cx: Context<'_>, seat: &mut Seat) {
        let mut actions: VecDeque<Action> = seat.outbox.drain().collect();
        while let Some(action) = actions.pop_front() {
            match action {
                Action::Save { generation, lines } => {
                    let result = self.save(cx, &seat.config, lines);
                    seat.unsaved |= result.is_err();
                    seat.machine.handle(cx.now(), Event::Saved { generation, result }, &mut seat.outbox);
                    actions.extend(seat.outbox.drain());
                }
                Action::SaveWitness { bytes } => {
                    let result = match &seat.witness {
                        Some(file) => file.save(cx.disk, &bytes).map_err(String::from),
                        None => Err(log_text::start::SENTINEL_WITHOUT_FILE.to_owned()),
                    };
                    seat.machine.handle(cx.now(), Event::WitnessSaved { result }, &mut seat.outbox);
                    actions.extend(seat.outbox.drain());
                }
                Action::Publish { channel, text } => {
                    cx.owed.publish(cx.pubsub, &channel, &text, 0);
                }
                Action::Log { level, text } => {
                    cx.host.log(level, &String::from_utf8_lossy(&text));
                }
                Action::SetLogLevel { level } => {
                    seat.config.general.loglevel = level;
                    self.driver.set_log_level(level);
                }
                Action::Exit { code } => self.driver.exit(code),
                action => seat.queue.push_back(action),
            }
        }
    }

    fn save(&self, cx: Context<'_>, config: &Config, lines: Vec<Generated>) -> Result<(), String> {
        let users = config_lines(&cx.control.load().users, config, cx.registry);
        let generated: Vec<Generated> = std::iter::once(users).chain(lines).collect();
        let file = cx.host.process().config_file.as_deref().ok_or(log_text::start::SENTINEL_WITHOUT_FILE)?;
        let new = |old: &[u8]| config::rewrite(old, config, &generated, Mode::Sentinel, false);
        Ok(state_file::save(cx.disk, file, &new)?)
    }
}

/// What the machine must know of the process.
pub fn own(config: &Config) -> sentinel::Own {
    sentinel::Own {
        port: config.link_port(),
        requirepass: config.security.requirepass.clone().unwrap_or_default(),
        log_level: Some(config.general.loglevel),
    }
}

//! A server that is a Sentinel: the machine of crate `sentinel`, between the clients who ask it and the thread that works
//! for it.
//!
//! ```text
//!   I/O thread: SENTINEL, PUBLISH, ROLE, INFO ──┐                      ┌── publishes, logs: at once; saves: on the disk thread
//!                                               ├─► machine ─► outbox ─┤
//!   its own thread: replies, ends, the clock ───┘   (one lock)         └── connections, names, scripts: in a queue, for
//!                                                                          the thread that owns the sockets
//! ```
//!
//! Invariants
//! 1. Actions are performed in the machine's order. Those after a save wait for it, but not long: a slow disk must not stop the
//!    monitoring.
//! 2. A save is durable before the `SENTINEL` command that caused it is answered. So no other Sentinel learns of a vote that a crash
//!    could make this one forget.
//! 3. Nothing waits for the disk, a name server or a script with the lock held.

pub mod state_file;

use std::collections::VecDeque;
use std::net::IpAddr;

use command::registry::Registry;
use config::Config;
use config::{Generated, Mode};
use engine::Engine;
use engine::control::Published;
use parking_lot::Mutex;
use platform::{Disk, DiskThread, Host, LogLevel};
use pubsub::PubSub;
use replication::durability::WitnessFile;
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use sentinel::{Action, Event, Now, Outbox, Sentinel, World};
use session::{Client, SaveFailure};

use crate::clients::owed::Owed;
use crate::control::Control;
use crate::users::config_lines;

/// How long actions wait for the save before them.
const SAVE_WAIT_MS: u64 = 100;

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
    pub(crate) disk_thread: &'s DiskThread,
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
    witness: Option<WitnessFile>,
}

struct Seat {
    machine: Sentinel,
    outbox: Outbox,
    /// What only the thread with the sockets can do.
    queue: VecDeque<Action>,
    config: Config,
    /// What the disk thread is to write next. A newer save replaces an older one.
    save: Option<Save>,
    witness_bytes: Option<Vec<u8>>,
    /// The generations of the last save that was requested, and of the last one that has ended.
    requested: u64,
    ended: u64,
    /// Since when a save has been outstanding, in monotonic ms.
    saving_since: u64,
    /// Actions, each with the generation of the save before it.
    held: VecDeque<(u64, Action)>,
}

struct Save {
    lines: Vec<Generated>,
    failure: SaveFailure,
    pass: u64,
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
        let seat = Seat {
            machine,
            outbox: Outbox::new(),
            queue: VecDeque::new(),
            config,
            save: None,
            witness_bytes: None,
            requested: 0,
            ended: 0,
            saving_since: 0,
            held: VecDeque::new(),
        };
        SentinelHost { seat: Mutex::new(seat), driver, witness }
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
    pub fn command(&self, cx: Context<'_>, args: Args<'_>, client: &mut Client) -> Result<(), Error> {
        // The only host of another that a command may name is looked up before the machine is locked.
        let named = args.get(1).filter(|verb| verb.eq_ignore_ascii_case(b"monitor")).and_then(|_| args.get(3));
        let known = named.map(|name| (name, self.driver.resolve(name)));
        let mut answers = Answers { driver: &*self.driver, known };
        let start = client.out.len();
        let save = self.answer(cx, &mut client.out, |seat, now, reply| {
            seat.machine.command(now, args, reply, &mut answers, &mut seat.outbox);
        })?;
        if let Some((pass, failure)) = save {
            client.replies.hold_for_file(start..client.out.len(), pass, Some(failure));
        }
        Ok(())
    }

    /// PUBLISH, by which other Sentinels make themselves known.
    pub fn publish(&self, cx: Context<'_>, channel: &[u8], payload: &[u8], reply: &mut Reply) -> Result<(), Error> {
        self.answer(cx, reply, |seat, now, reply| {
            seat.machine.publish(now, channel, payload, reply, &mut seat.outbox);
        })
        .map(drop)
    }

    /// ROLE.
    pub fn role(&self, reply: &mut Reply) {
        self.seat.lock().machine.role(reply);
    }

    /// The section of INFO.
    pub fn info(&self, cx: Context<'_>) -> Vec<u8> {
        self.seat.lock().machine.info(cx.now())
    }

    /// The machine's answer to a command, or the error that it is. Returns the pass and the result of the save that it has caused.
    fn answer(
        &self,
        cx: Context<'_>,
        reply: &mut Reply,
        ask: impl FnOnce(&mut Seat, Now, &mut Reply),
    ) -> Result<Option<(u64, SaveFailure)>, Error> {
        let mark = reply.mark();
        let mut seat = self.seat.lock();
        let before = seat.requested;
        ask(&mut seat, cx.now(), reply);
        self.work_off(cx, &mut seat);
        let save =
            seat.save.as_ref().filter(|_| seat.requested != before).map(|save| (save.pass, save.failure.clone()));
        drop(seat);
        self.driver.wake();
        match reply.error_since(mark) {
            Some(text) => Err(Error::foreign(text)),
            None => Ok(save),
        }
    }

    /// Writes the files that the machine has asked for. It waits for the disk.
    pub(crate) fn write_files(&self, cx: Context<'_>) {
        let mut seat = self.seat.lock();
        let (save, witness) =
            (seat.save.take().map(|save| (save, seat.requested, seat.config.clone())), seat.witness_bytes.take());
        drop(seat);
        if let Some((Save { lines, failure, .. }, generation, config)) = save {
            let result = self.save(cx, &config, lines).inspect_err(|_| _ = failure.set(error::sentinel::SAVE_FAILED));
            let seat = &mut *self.seat.lock();
            seat.ended = generation;
            seat.machine.handle(cx.now(), Event::Saved { generation, result }, &mut seat.outbox);
            self.work_off(cx, seat);
        }
        if let Some(bytes) = witness {
            let result = match &self.witness {
                Some(file) => file.save(cx.disk, &bytes).map_err(String::from),
                None => Err(log_text::start::SENTINEL_WITHOUT_FILE.to_owned()),
            };
            self.handle(cx, Event::WitnessSaved { result });
        }
        self.driver.wake();
    }

    /// Does what is in the outbox, as far as it need not wait for a save.
    fn work_off(&self, cx: Context<'_>, seat: &mut Seat) {
        let now = cx.now().mono_ms;
        for action in seat.outbox.drain() {
            match action {
                Action::Save { generation, lines } => {
                    if std::mem::replace(&mut seat.requested, generation) == seat.ended {
                        seat.saving_since = now;
                    }
                    let failure = seat.save.take().map(|older| older.failure).unwrap_or_default();
                    seat.save = Some(Save { lines, failure, pass: cx.disk_thread.request() });
                }
                Action::SaveWitness { bytes } => {
                    seat.witness_bytes = Some(bytes);
                    cx.disk_thread.request();
                }
                Action::SetLogLevel { level } => {
                    seat.config.general.loglevel = level;
                    self.driver.set_log_level(level);
                }
                action => seat.held.push_back((seat.requested, action)),
            }
        }
        let (ended, is_overdue) = (seat.ended, now >= seat.saving_since + SAVE_WAIT_MS);
        let is_due = |(after, action): &mut (u64, Action)| {
            *after <= ended || is_overdue && !matches!(action, Action::Exit { .. })
        };
        while let Some((_, action)) = seat.held.pop_front_if(is_due) {
            match action {
                Action::Publish { channel, text } => {
                    cx.owed.publish(cx.pubsub, &channel, &text, 0);
                }
                Action::Log { level, text } => {
                    cx.host.log(level, &String::from_utf8_lossy(&text));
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

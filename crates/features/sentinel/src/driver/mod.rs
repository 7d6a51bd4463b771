//! Sentinel mode: shares the state machine between the clients and the thread that runs its links.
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

mod links;
pub mod state_file;

use std::collections::VecDeque;
use std::net::IpAddr;

pub use self::links::SentinelLinks;
use crate::member::{Membership, Status};
use crate::{Action, Environment, Event, Now, Outbox, Sender, Sentinel};
use config::Config;
use config::{Generated, Mode};
use node::feature::{self, Feature};
use node::handle::Handle;
use parking_lot::Mutex;
use platform::{Disk, Host, LogLevel};
use replication::durability::WitnessFile;
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use session::{Client, SaveFailure};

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

/// Saves the `sentinel` lines of a member's Sentinel, which has no configuration file. Returns once they are durable.
pub type LineStore = Box<dyn Fn(&dyn Disk, Vec<Vec<u8>>) -> Result<(), String> + Send + Sync>;

/// The time as the state machine takes it.
fn now(server: &Handle<'_>) -> Now {
    Now { mono_ms: server.monotonic_ms(), unix_ms: server.engine.clock().unix_millis() }
}

/// The machine, and what belongs to it.
pub struct SentinelHost {
    state: Mutex<State>,
    driver: Box<dyn Driver>,
    witness: Option<WitnessFile>,
    store: Option<LineStore>,
}

struct State {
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

/// The machine's environment, with the answers that were looked up before the lock was taken.
struct Answers<'a> {
    driver: &'a dyn Driver,
    known: Option<(&'a [u8], Option<IpAddr>)>,
}

impl Environment for Answers<'_> {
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

impl Feature for SentinelHost {
    fn on_event(&self, server: &Handle<'_>, event: feature::Event<'_>) {
        match event {
            feature::Event::WriteFiles => self.write_files(server),
            feature::Event::Stopping => self.driver.wake(),
            _ => {}
        }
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
        if let Some(text) = host.process().config_file.as_deref().and_then(|path| disk.read(path).ok()?) {
            machine.restore_caches(&text);
        }
        SentinelHost::with_files(machine, config, driver, witness, None)
    }

    /// The Sentinel of a group's member. The machine has its witness records already.
    pub fn for_member(machine: Sentinel, driver: Box<dyn Driver>, witness: WitnessFile, store: LineStore) -> Self {
        SentinelHost::with_files(machine, Config::default(), driver, Some(witness), Some(store))
    }

    fn with_files(
        machine: Sentinel,
        config: Config,
        driver: Box<dyn Driver>,
        witness: Option<WitnessFile>,
        store: Option<LineStore>,
    ) -> Self {
        let state = State {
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
        SentinelHost { state: Mutex::new(state), driver, witness, store }
    }

    /// Gives a member's Sentinel its membership, and returns its status.
    pub fn set_membership(&self, server: &Handle<'_>, membership: &Membership) -> Option<Status> {
        let state = &mut *self.state.lock();
        let deadline = state.machine.deadline();
        state.machine.set_membership(now(server), membership, &mut state.outbox);
        if !state.outbox.is_empty() || state.machine.deadline() != deadline {
            self.perform_actions(server, state);
            self.driver.wake();
        }
        state.machine.member_status()
    }

    /// See [`Sentinel::take_rollback`].
    pub fn take_rollback(&self) -> bool {
        self.state.lock().machine.take_rollback()
    }

    /// Gives the machine an event, and does what it wants.
    fn handle(&self, server: &Handle<'_>, event: Event) {
        let mut state = self.state.lock();
        let state = &mut *state;
        state.machine.handle(now(server), event, &mut state.outbox);
        self.perform_actions(server, state);
    }

    /// What is to be done with sockets, names and scripts, in order.
    fn take_queue(&self) -> VecDeque<Action> {
        std::mem::take(&mut self.state.lock().queue)
    }

    /// In how many milliseconds [`Event::Timer`] is due.
    fn due_in_ms(&self, server: &Handle<'_>) -> u64 {
        self.state.lock().machine.deadline().saturating_sub(now(server).mono_ms)
    }

    /// How many servers and Sentinels it keeps links to.
    pub fn link_count(&self) -> usize {
        self.state.lock().machine.links.count()
    }

    /// SENTINEL.
    pub fn command(
        &self,
        server: &Handle<'_>,
        sender: Sender,
        args: Args<'_>,
        client: &mut Client,
    ) -> Result<(), Error> {
        // The only host of another that a command may name is looked up before the machine is locked.
        let named = args.get(1).filter(|verb| verb.eq_ignore_ascii_case(b"monitor")).and_then(|_| args.get(3));
        let known = named.map(|name| (name, self.driver.resolve(name)));
        let mut answers = Answers { driver: &*self.driver, known };
        let start = client.out.len();
        let save = self.answer(server, &mut client.out, |state, now, reply| {
            state.machine.command(now, sender, args, reply, &mut answers, &mut state.outbox);
        })?;
        if let Some((pass, failure)) = save {
            client.replies.hold_for_file(start..client.out.len(), pass, Some(failure));
        }
        Ok(())
    }

    /// PUBLISH, by which other Sentinels make themselves known.
    pub fn publish(
        &self,
        server: &Handle<'_>,
        sender: Sender,
        channel: &[u8],
        payload: &[u8],
        reply: &mut Reply,
    ) -> Result<(), Error> {
        self.answer(server, reply, |state, now, reply| {
            state.machine.publish(now, sender, channel, payload, reply, &mut state.outbox);
        })
        .map(drop)
    }

    /// ROLE.
    pub fn role(&self, reply: &mut Reply) {
        self.state.lock().machine.role(reply);
    }

    /// ACL LOGINS.
    pub fn logins(&self) -> Vec<crate::Login> {
        self.state.lock().machine.logins()
    }

    /// The section of INFO.
    pub fn info(&self, server: &Handle<'_>) -> Vec<u8> {
        self.state.lock().machine.info(now(server))
    }

    /// The machine's answer to a command, or the error that it is. Returns the pass and the result of the save that it has caused.
    fn answer(
        &self,
        server: &Handle<'_>,
        reply: &mut Reply,
        ask: impl FnOnce(&mut State, Now, &mut Reply),
    ) -> Result<Option<(u64, SaveFailure)>, Error> {
        let mark = reply.mark();
        let mut state = self.state.lock();
        let before = state.requested;
        ask(&mut state, now(server), reply);
        self.perform_actions(server, &mut state);
        let save =
            state.save.as_ref().filter(|_| state.requested != before).map(|save| (save.pass, save.failure.clone()));
        drop(state);
        self.driver.wake();
        match reply.error_since(mark) {
            Some(text) => Err(Error::foreign(text)),
            None => Ok(save),
        }
    }

    /// Writes the files that the machine has asked for. It waits for the disk.
    fn write_files(&self, server: &Handle<'_>) {
        let mut state = self.state.lock();
        let (save, witness) =
            (state.save.take().map(|save| (save, state.requested, state.config.clone())), state.witness_bytes.take());
        drop(state);
        if let Some((Save { lines, failure, .. }, generation, config)) = save {
            let result =
                self.save(server, &config, lines).inspect_err(|_| _ = failure.set(error::sentinel::SAVE_FAILED));
            let state = &mut *self.state.lock();
            state.ended = generation;
            state.machine.handle(now(server), Event::Saved { generation, result }, &mut state.outbox);
            self.perform_actions(server, state);
        }
        if let Some(bytes) = witness {
            let result = match &self.witness {
                Some(file) => file.save(server.disk, &bytes).map_err(String::from),
                None => Err(log_text::start::SENTINEL_WITHOUT_FILE.to_owned()),
            };
            self.handle(server, Event::WitnessSaved { result });
        }
        self.driver.wake();
    }

    /// Does what is in the outbox, as far as it need not wait for a save.
    fn perform_actions(&self, server: &Handle<'_>, state: &mut State) {
        let now = now(server).mono_ms;
        for action in state.outbox.drain() {
            match action {
                Action::Save { generation, lines } => {
                    if std::mem::replace(&mut state.requested, generation) == state.ended {
                        state.saving_since = now;
                    }
                    let failure = state.save.take().map_or_default(|older| older.failure);
                    state.save = Some(Save { lines, failure, pass: server.disk_thread.request() });
                }
                Action::SaveWitness { bytes } => {
                    state.witness_bytes = Some(bytes);
                    server.disk_thread.request();
                }
                Action::SetLogLevel { level } => {
                    state.config.general.loglevel = level;
                    self.driver.set_log_level(level);
                }
                action => state.held.push_back((state.requested, action)),
            }
        }
        let (ended, is_overdue) = (state.ended, now >= state.saving_since + SAVE_WAIT_MS);
        let is_due = |(after, action): &mut (u64, Action)| {
            *after <= ended || is_overdue && !matches!(action, Action::Exit { .. })
        };
        while let Some((_, action)) = state.held.pop_front_if(is_due) {
            match action {
                Action::Publish { channel, text } => {
                    server.publish(&channel, &text);
                }
                Action::Log { level, text } => {
                    server.host.log(level, &String::from_utf8_lossy(&text));
                }
                Action::Exit { code } => self.driver.exit(code),
                action => state.queue.push_back(action),
            }
        }
    }

    fn save(&self, server: &Handle<'_>, config: &Config, lines: Vec<Generated>) -> Result<(), String> {
        if let Some(store) = &self.store {
            return store(server.disk, lines.into_iter().flat_map(|option| option.lines).collect());
        }
        let users = server.user_lines(config);
        let generated: Vec<Generated> = users.into_iter().chain(lines).collect();
        let file = server.host.process().config_file.as_deref().ok_or(log_text::start::SENTINEL_WITHOUT_FILE)?;
        let new = |old: &[u8]| config::rewrite(&crate::without_caches(old), config, &generated, Mode::Sentinel, false);
        Ok(state_file::save(server.disk, file, &new)?)
    }
}

/// What the machine must know of the process.
pub fn own(config: &Config) -> crate::Own {
    crate::Own {
        port: config.link_port(),
        requirepass: config.security.requirepass.clone().unwrap_or_default(),
        member_password: config.security.member_password.clone(),
        context: config.login_context(),
        log_level: Some(config.general.loglevel),
    }
}

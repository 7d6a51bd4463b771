//! The server as a node of a gossip cluster: where the machine of crate `cluster` meets the rest of the server.
//!
//! ```text
//!   packets, timer (control thread) ─► Cluster::handle ─┐
//!   CLUSTER … (any thread, alone)  ─► Cluster::meet … ─┴─► pending actions, in order
//!                                                              │ carried out by whoever may
//!          nodes.conf, log, messages ◄──── by anybody ─────────┤
//!          role, view, keys of slots ◄──── who has the global lock ──┤
//!          links and packets ◄──────────── the bus ────────────┘
//! ```
//!
//! The machine asks for actions, and their order is part of the protocol: what was promised is on disk before the packet
//! that tells of it leaves, and the data plane decides by the new view before others hear of it. So there is one queue.
//! Commands hold the global lock and carry out all of it before they answer; the control thread carries out what it may, and
//! stops at the first action that needs the global lock until it has that.
//!
//! Invariants
//! 1. Actions are carried out one after the other, by one thread at a time, in the order in which the machine asked.
//! 2. The view that routing decides by is part of [`Control`](crate::control::Control): it is exchanged by who is alone, so
//!    when a CLUSTER command has answered, no operation that was admitted under the old view can still run.
//! 3. The machine is never called while its actions are carried out by the same call: what an action causes (a pause that
//!    holds, keys that were found) is told to it afterwards and appended.
//!
//! Outside of a cluster there is none of this; a command looks at one word.

pub mod aside;
mod imports;
mod nodes_file;
pub(crate) mod notes;
mod open;
pub mod route;
mod saving;
mod settings;
mod slots_replies;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ::cluster::{Action, Asker, Cluster, Event, Now, Outbox, Record, Saved, SavedSlots, Task, View};
use authority::Lease;
use config::Config;
use engine::Clock;
use keyspace::UnixMillis;
use parking_lot::Mutex;
use persistence::SlotImports;

pub use nodes_file::NodesFile;
pub use open::{open_slots_aux, parse_open_slots};
pub use settings::settings;

use platform::{LogLevel, Platform};
use stats::slots::SlotStats;

/// It is told no more often.
const COMPLAINT_MS: i64 = 30_000;

/// See the head of this file.
pub struct ClusterNode {
    state: Mutex<State>,
    /// Held by who carries actions out.
    hand: Mutex<()>,
    /// Links and packets on their way to the bus, each with the pass of the disk thread that it waits for.
    wire: Mutex<VecDeque<(u64, Action)>>,
    clock: Arc<dyn Clock>,
    /// Until when this primary may acknowledge writes.
    lease: Lease,
    /// The offset of loaded data that the state machine does not know of yet.
    arrival: Mutex<Option<u64>>,
    /// The open slot imports of the files that are being loaded.
    loaded_imports: Mutex<SavedSlots>,
    /// The encoded replies of `CLUSTER SLOTS`.
    pub slots_replies: slots_replies::SlotsReplies,
    /// What slots have cost.
    pub stats: SlotStats,
    /// Keys of slots that went to another node by gossip alone.
    pub aside: aside::Aside,
    pending_save: Mutex<saving::PendingSave>,
    /// Where it keeps what it knows.
    pub file: NodesFile,
    /// Whether the newest copy of the file is on the disk for good; `None` before this life has written one.
    newest_is_safe: Mutex<Option<bool>>,
    /// When the log was last told that the node goes on without its file, in ms.
    complained: AtomicI64,
}

struct State {
    machine: Cluster,
    outbox: Outbox,
    pending: VecDeque<Action>,
    /// When the machine last got an event. Its timer is one, ten times a second.
    last_event: i64,
}

impl State {
    fn gather(&mut self) {
        let State { outbox, pending, .. } = self;
        pending.extend(outbox.drain());
    }
}

impl ClusterNode {
    /// Locks the file in which this node keeps what it knows, and makes the machine of what is in it. The error is for the log.
    pub fn join(config: &Config, platform: &Platform) -> Result<Self, String> {
        let port = if config.tls.cluster { config.tls.port } else { config.network.port };
        if config.cluster.port == 0 && port > u16::MAX - newtypes::BUS_PORT_OFFSET {
            return Err(log_text::cluster_node::PORT_TOO_HIGH.to_owned());
        }
        if config.network.bind.is_empty() {
            return Err(log_text::cluster_node::NO_BIND.to_owned());
        }
        let file = NodesFile::open(platform.disk.clone(), config)?;
        let copies = file.read()?;
        let (now, seed) = (read_clocks(&*platform.clock), platform.host.entropy());
        let start = |newest: Option<&[u8]>| {
            let mut outbox = Outbox::new();
            let machine = Cluster::new(settings(config), Saved { newest, previous: None }, seed, now, &mut outbox)?;
            Ok::<_, String>((machine, outbox))
        };
        let name = String::from_utf8_lossy(&config.cluster.config_file);
        let refused = |why: &str| log_text::cluster_node::refused(&name, why);
        let started = match (&copies.newest, &copies.previous) {
            (None, Some(_)) => Err("the file is empty".to_owned()),
            (newest, _) => start(newest.as_deref()),
        };
        let (machine, outbox) = match (started, &copies.previous) {
            (Ok(started), _) => started,
            (Err(why), _) if copies.newest.as_deref().is_some_and(::cluster::is_unsupported) => {
                return Err(log_text::cluster_node::unsupported(&name, &why));
            }
            (Err(why), None) => return Err(refused(&why)),
            (Err(why), Some(previous)) => {
                let started = start(Some(previous)).map_err(|_| refused(&why))?;
                let damage = why.rsplit_once("config file: ").map_or(&*why, |(_, damage)| damage);
                let warning = file.restore(copies.newest.as_deref().unwrap_or_default(), previous, damage)?;
                platform.host.log(LogLevel::Warning, &warning);
                started
            }
        };
        Ok(Self::new(machine, outbox, file, platform.clock.clone()))
    }

    /// The node around a machine; `outbox` is what its birth has asked for.
    fn new(machine: Cluster, outbox: Outbox, file: NodesFile, clock: Arc<dyn Clock>) -> Self {
        let mut state = State { machine, outbox, pending: VecDeque::new(), last_event: i64::MAX };
        state.gather();
        ClusterNode {
            clock,
            lease: Lease::new(Lease::UNLIMITED),
            state: Mutex::new(state),
            hand: Mutex::default(),
            wire: Mutex::default(),
            arrival: Mutex::new(None),
            loaded_imports: Mutex::default(),
            slots_replies: Default::default(),
            stats: SlotStats::default(),
            aside: aside::Aside::default(),
            pending_save: Mutex::default(),
            file,
            newest_is_safe: Mutex::default(),
            complained: AtomicI64::new(0),
        }
    }

    /// Whether it is time to say again that the node goes on though its file cannot be written.
    fn may_complain(&self, now: UnixMillis) -> bool {
        let due = now.0 - self.complained.load(Ordering::Relaxed) > COMPLAINT_MS;
        if due {
            self.complained.store(now.0, Ordering::Relaxed);
        }
        due
    }

    /// Lets the machine do something; what it asks for is appended to the queue.
    pub fn with<R>(&self, f: impl FnOnce(&mut Cluster, &mut Outbox) -> R) -> R {
        let mut state = self.state.lock();
        let State { machine, outbox, .. } = &mut *state;
        let result = f(machine, outbox);
        state.gather();
        self.publish_lease(&state);
        result
    }

    /// Hands the lease to the data plane. It also ends if the machine gets no event for so long that the process may have been paused.
    /// It is not extended while commands are still routed by an older view.
    fn publish_lease(&self, state: &State) {
        let unpaused_until = state.last_event.saturating_add(state.machine.config().longest_pause_ms());
        let last = state.machine.lease_until().min(unpaused_until);
        let deadline = u64::try_from(last).map_or(0, |last| last + 1);
        let extends = deadline > self.lease.deadline();
        if !extends || !state.pending.iter().any(|action| matches!(action, Action::ViewChanged(_))) {
            self.lease.set(deadline);
        }
    }

    /// The time, as the machine wants it.
    pub fn now(&self) -> Now {
        read_clocks(&*self.clock)
    }

    /// Commands are routed by the newest view from now on, so the lease may be extended.
    pub(crate) fn view_installed(&self) {
        self.publish_lease(&self.state.lock());
    }

    /// Performs the queued actions in order, up to the first that needs a global lock which the caller lacks. Links and packets are
    /// queued for the bus, and `wake_bus` is called. Returns whether the queue is empty.
    pub fn drain(
        &self,
        has_lock_for: impl Fn(&Action) -> bool,
        mut perform: impl FnMut(Action),
        wake_bus: impl FnOnce(),
    ) -> bool {
        let hand = self.hand.lock();
        let mut for_bus = false;
        let done = loop {
            let next = {
                let mut state = self.state.lock();
                if state
                    .pending
                    .front()
                    .is_some_and(|action| needs(action) == Needs::GlobalLock && !has_lock_for(action))
                {
                    break false;
                }
                state.pending.pop_front()
            };
            let Some(action) = next else { break true };
            if needs(&action) == Needs::Wire {
                let pass = self.promise_pass();
                self.wire.lock().push_back((pass, action));
                for_bus = true;
            } else {
                perform(action);
            }
        };
        drop(hand);
        if for_bus {
            wake_bus();
        }
        done
    }

    /// Asks the machine.
    pub fn ask<R>(&self, f: impl FnOnce(&Cluster) -> R) -> R {
        f(&self.state.lock().machine)
    }

    /// Tells the machine what has happened.
    pub fn tell(&self, event: Event<'_>) {
        let mut state = self.state.lock();
        let now = self.now();
        let State { machine, outbox, last_event, .. } = &mut *state;
        machine.handle(now, event, outbox);
        *last_event = now.monotonic;
        state.gather();
        self.publish_lease(&state);
    }

    /// Until when no other node can have replaced this one.
    #[inline]
    pub fn lease(&self) -> &Lease {
        &self.lease
    }

    /// Whether the machine has claimed the slots of an import that is still running in `published`. `CLUSTER NODES` would then
    /// show them before this node serves them.
    pub fn is_saving_claim(&self, published: &View) -> bool {
        let newest = self.view();
        let mut ended = published.jobs().iter().filter(|job| job.import.is_some() && !newest.jobs().contains(job));
        ended.any(|job| job.slots.iter().next().is_some_and(|slot| newest.is_mine(slot)))
    }

    /// The machine's newest view.
    pub fn view(&self) -> Arc<View> {
        self.ask(|machine| machine.view().clone())
    }

    /// Has the file of the configuration written. Of its two copies one is whole whenever the power fails: what may be
    /// torn then never takes the place of the last copy that cannot be, and what a former life has left counts as torn.
    pub fn save(&self, bytes: &[u8], fsync: bool) -> Result<(), String> {
        let mut newest_is_safe = self.newest_is_safe.lock();
        let fsync = fsync || newest_is_safe.is_none();
        self.file.save(bytes, fsync, *newest_is_safe != Some(false))?;
        *newest_is_safe = Some(fsync);
        Ok(())
    }

    /// When the machine wants to be told the time, in monotonic milliseconds.
    pub fn deadline(&self) -> u64 {
        u64::try_from(self.ask(Cluster::deadline)).unwrap_or(0)
    }

    /// The data are loaded, and end at this replication offset. The state machine has yet to be informed.
    pub fn announce_data(&self, offset: u64) {
        *self.arrival.lock() = Some(offset);
    }

    /// What a snapshot records about slots, while commands are routed by `view`. The caller holds the global lock.
    pub fn save_imports(&self, view: &View) -> SlotImports {
        imports::encode(view, self.ask(|machine| machine.slot_log().cloned()))
    }

    /// A snapshot with these open slot imports has been read.
    pub fn load_imports(&self, saved: &SlotImports) {
        imports::decode(saved, &mut self.loaded_imports.lock());
    }

    /// A record of a migration has been read from the AOF.
    pub fn load_migration_record(&self, record: Record) {
        self.loaded_imports.lock().apply(record);
    }

    /// A load has replaced the data set, and with it the open slot imports.
    pub fn finish_loading_imports(&self) {
        let imports = std::mem::take(&mut *self.loaded_imports.lock());
        self.with(|machine, out| machine.data_replaced(self.now(), &imports, out));
    }

    /// Whether that is still to be done.
    pub fn data_arrived(&self) -> bool {
        self.arrival.lock().is_some()
    }

    /// Takes the announced offset.
    pub fn take_arrival(&self) -> Option<u64> {
        self.arrival.lock().take()
    }

    /// Takes what is for the bus.
    pub fn take_wire(&self, into: &mut VecDeque<(u64, Action)>) {
        into.append(&mut self.wire.lock());
    }
}

fn read_clocks(clock: &dyn Clock) -> Now {
    Now { monotonic: (clock.nanos() / 1_000_000) as i64, unix: UnixMillis(clock.unix_millis()) }
}

/// What stands between an action and its being carried out.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Needs {
    Nothing,
    GlobalLock,
    /// Whoever owns the sockets.
    Wire,
}

fn needs(action: &Action) -> Needs {
    match action {
        Action::SaveConfig { .. }
        | Action::ConfigChanged { .. }
        | Action::RefreshConfig
        | Action::Recheck
        | Action::DeliverPublish { .. }
        | Action::Log { .. } => Needs::Nothing,
        Action::Connect { .. } | Action::Close { .. } | Action::Send { .. } => Needs::Wire,
        Action::Migration(Task::Propagate(_)) => Needs::GlobalLock,
        Action::Migration(_) => Needs::Wire,
        Action::ViewChanged(_)
        | Action::Follow { .. }
        | Action::Lead
        | Action::PauseWrites { .. }
        | Action::Unpause
        | Action::DropSlotKeys { .. }
        | Action::SetAside { .. }
        | Action::JournalSetAside { .. }
        | Action::Settle
        | Action::FlushAll
        | Action::DropShardChannels { .. } => Needs::GlobalLock,
    }
}

/// How a client came, as the machine wants to know it.
pub fn asker(info: &session::ClientInfo) -> Asker {
    let ipv6 = info.addr.is_some_and(|addr| addr.ip().to_canonical().is_ipv6());
    Asker { tls: info.is(session::Flag::Tls), ipv6 }
}

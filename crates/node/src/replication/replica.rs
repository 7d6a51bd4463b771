//! How a primary's stream becomes data here.
//!
//! ```text
//!   link thread:  unit ─► shards of all its commands ─► commands, obeyed ─► the bytes into our journal ─► shards back
//! ```
//!
//! One unit after the other, in the stream's order, by one executor that sleeps when it has to wait. The offset of the
//! journal is the end of the last applied unit, because bytes and effects appear under the same locks.
//!
//! Invariants
//! 1. Nothing is applied or appended unless, behind the gate, the generation is still the link's own. So when the OK of
//!    REPLICAOF leaves, the former primary has no say any more.
//! 2. A snapshot is loaded apart, without a lock, and takes its place in one step. Until then client commands on data are
//!    refused (`Control::loading`), or served from the old data (`Control::async_loading`).

mod load;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ::cluster::Slot;
use command::binding::Class;
use command::registry::{Lookup, RowId};
use command::row::{Flags, Row};
use config::directives::replication::PropagationErrorBehavior;
use engine::background::Sleeper;
use engine::id::ShardId;
use engine::lease::{Attempt, Taken};
use journal::{History, ReplId, ReplOffset};
use resp::args::Args;
use session::{Client, ClientCard, Flag};
use structures::number;

use self::load::Load;
pub use self::load::Old;
use super::LinkStage;
use crate::cluster::notes::Note;
use crate::cluster::{ClusterNode, route};
use crate::control::{Control, Pause, PauseReason, Role};
use crate::run::busy::Nobody;
use crate::run::{Executor, OwnTask, Purpose, Shards};
use crate::server::{LogLevel, Server};
use platform::process::Crash;
use platform::replication_id;

/// The primary to follow, as of one moment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Target {
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// Of which REPLICAOF it is.
    pub generation: u64,
}

/// What became of a unit of the stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Applied {
    /// It is part of the data.
    Done {
        /// The primary asks how far we are.
        asks: bool,
    },
    /// Clients are paused, and find the data as they are until that is over. It is to come again.
    Paused,
}

/// This server does not follow that primary any more, or the link was killed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Gone;

/// The executor of the link thread.
pub struct Applier<'s> {
    /// What runs commands.
    pub executor: Executor<'s>,
    server: &'s Server,
    sleeper: Arc<Sleeper>,
    attempt: Attempt,
    client: Box<Client>,
    generation: u64,
    load: Option<Load>,
    /// When the primary announced the current full sync, in nanoseconds of the monotonic clock.
    sync_began: u64,
    /// When it was last told that nothing can be written, in ms.
    complained: i64,
}

/// Why the stream is not applied any further.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Halt {
    /// The link is not the one any more.
    Gone,
    /// A command of it cannot be applied. Only a whole copy leads on.
    Refused(String),
}

impl From<Gone> for Halt {
    fn from(_: Gone) -> Self {
        Halt::Gone
    }
}

/// What a command of the stream is here.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Meaning {
    Runs(RowId),
    /// It is for others, or changes nothing that we have.
    Nothing,
    /// What it changes would be missing.
    Unknown,
}

/// It is told no more often.
const COMPLAINT_MS: i64 = 10_000;

/// Whom this server follows, if anybody.
pub fn target(server: &Server) -> Option<Target> {
    let generation = server.replication.generation.load(Ordering::Acquire);
    match &server.control.load().role {
        Role::Primary => None,
        Role::Replica { host, port, .. } => Some(Target { host: host.clone(), port: *port, generation }),
    }
}

/// The history that is here and its end, if a primary may be asked to continue it.
pub fn resume_point(server: &Server) -> Option<(ReplId, ReplOffset)> {
    if !server.journal.is_awake() {
        return None;
    }
    let (history, end) = (server.journal.history(), server.journal.end());
    // After a restart, or a promotion without a write, this position is in the former history as well, and only that one
    // can be known to others. Whom we ask to take over has followed us under the present one.
    let own =
        !server.replication.id_is_given.load(Ordering::Relaxed) && !crate::life::failover::asks_to_take_over(server);
    match history.second {
        Some((id, limit)) if own && limit == end => Some((id, end)),
        _ => Some((history.id, end)),
    }
}

impl<'s> Applier<'s> {
    /// The executor `me`, which no other thread uses.
    pub fn new(server: &'s Server, me: usize) -> Self {
        let sleeper = Sleeper::new();
        let executor = Executor::with_wake(server, me, sleeper.clone());
        let attempt = executor.new_attempt(OwnTask::Apply);
        let card = Arc::new(ClientCard::new(0, 0, -1, 0));
        Applier {
            executor,
            server,
            sleeper,
            attempt,
            client: Box::new(Client::new(card, true)),
            generation: 0,
            load: None,
            sync_began: 0,
            complained: 0,
        }
    }

    /// The connection of a link stands; clients see it under this card.
    pub fn attach(&mut self, generation: u64, card: ClientCard) {
        let card = Arc::new(card);
        card.set(Flag::Primary, true);
        // It is nobody's session: no rule of ours is about it.
        card.texts.lock().user = b"(superuser)".to_vec();
        self.server.clients.cards.add(card.clone());
        *self.client = Client::new(card, true);
        self.client.db = self.server.journal.stream_db().unwrap_or_default();
        self.generation = generation;
        self.note_stage(LinkStage::Handshake);
    }

    /// The connection is gone. If a copy was `cut_off` by that, half of it has been loaded.
    pub fn detach(&mut self, cut_off: bool) {
        self.server.clients.cards.remove(self.client.id());
        self.give_up_load(cut_off);
        let was_online = self.server.replication.link.lock().stage == LinkStage::Connected;
        self.note_stage(LinkStage::Connect);
        if was_online {
            let mut link = self.server.replication.link.lock();
            link.down_since = self.server.engine.now().0;
            link.fresh_until = link.last_io;
            drop(link);
            self.wait_for_world();
            // A link that an administrator has killed is not current any more, and still the last one.
            if self.generation == self.server.replication.generation.load(Ordering::Acquire) {
                self.executor.publish_control(|control| set_online(control, false));
            }
            self.executor.lease.release();
        }
    }

    /// Whether the link may go on.
    pub fn is_current(&self) -> bool {
        self.follows() && !self.client.card.is(Flag::CloseAsap)
    }

    /// Whether this server follows the primary of this link, whatever has become of the link: a copy that is here is loaded
    /// to its end, because nothing else may be left of the data.
    fn follows(&self) -> bool {
        self.generation == self.server.replication.generation.load(Ordering::Acquire) && !self.server.is_over()
    }

    /// The primary has sent something.
    pub fn heard(&mut self, bytes: usize) {
        let now = self.server.engine.now().0;
        self.server.replication.link.lock().last_io = now;
        self.client.card.last_seen.store(now, Ordering::Relaxed);
        crate::stats::add(&self.client.card.bytes_in, bytes as u64);
        crate::stats::add(&self.executor.counters.repl_bytes_in, bytes as u64);
    }

    /// How far the link is.
    pub fn note_stage(&mut self, stage: LinkStage) {
        let mut link = self.server.replication.link.lock();
        link.stage = stage;
        if stage == LinkStage::Sync {
            self.sync_began = self.server.engine.clock().nanos();
        }
        link.has_stood |= stage == LinkStage::Connected;
        if stage == LinkStage::Connected {
            *self.server.replication.trouble.lock() = None;
            drop(link);
            *self.server.replication.trust.lock() = super::trust::Trust::default();
            self.server.life.watched.synced();
        }
    }

    /// Whether what is here may be kept until the new data are complete.
    pub fn is_empty(&self) -> bool {
        self.server.engine.counts().is_empty()
    }

    /// The primary goes on where the stream was cut.
    pub fn resume(&mut self, asked: ReplId, id: Option<ReplId>) -> Result<(), Gone> {
        self.world()?;
        let mut history = self.server.journal.history();
        let id = id.unwrap_or(asked);
        if id != history.id {
            let at = self.server.journal.end();
            if asked != history.id {
                history = History::new(asked);
            }
            let text = log_text::replica::second_id(&history.id.to_string(), at.next_byte(), &id.to_string());
            self.server.host.log(LogLevel::Warning, &text);
            if id != asked {
                history.shift(id, at);
            }
            self.server.journal.set_history(history);
            self.server.disconnect_replicas();
        }
        self.server.replication.id_is_given.store(true, Ordering::Relaxed);
        self.server.persistence.aof.record_position();
        self.client.db = self.server.journal.stream_db().unwrap_or_default();
        self.executor.publish_control(|control| set_online(control, true));
        self.note_stage(LinkStage::Connected);
        self.executor.lease.release();
        Ok(())
    }

    /// What the primary answered to PSYNC: while a failover is under way, whether it has taken over.
    pub fn end_failover(&mut self, taken_over: bool) {
        if !crate::life::failover::asks_to_take_over(self.server) {
            return;
        }
        if self.world().is_ok() {
            if taken_over {
                crate::life::failover::succeed(&mut self.executor);
            } else {
                crate::life::failover::abort(&mut self.executor, log_text::failover::REJECTED);
            }
        }
        self.executor.lease.release();
    }

    /// Applies one unit.
    pub fn apply(&mut self, unit: &::replication::stream::Unit) -> Result<Applied, Halt> {
        let mut original = None;
        let understand = |args| {
            let original = std::mem::replace(&mut original, journal::renames::original_name(&args));
            (self.meaning(&args, original), args)
        };
        let commands: Vec<(Meaning, Args<'_>)> = unit.commands().map(understand).collect();
        let is_unknown = |(meaning, _): &(Meaning, Args<'_>)| *meaning == Meaning::Unknown;
        // Whatever follows would be written to another database.
        if let Some(db) = commands.iter().find_map(|(_, args)| self.missing_database(args)) {
            self.count_failure();
            return Err(Halt::Refused(log_text::replica::no_database(&db)));
        }
        // What is here stays what the primary had before this unit: nothing of it has been applied.
        if let Some((_, args)) = commands.iter().find(|one| is_unknown(one))
            && self.behavior() == PropagationErrorBehavior::Stop
        {
            let name = args.at(0).escape_ascii().to_string();
            self.count_failure();
            return Err(Halt::Refused(log_text::replica::stops_before(&name)));
        }
        let (world, shards) = self.plan(&commands);
        self.hold(world, &shards)?;
        if self.executor.is_awaited(&shards) {
            self.hold_for_waiters(&commands, shards)?;
        }
        let control = self.executor.control();
        if control.pauses[PauseReason::Client as usize].what != Pause::None {
            self.executor.lease.release();
            return Ok(Applied::Paused);
        }
        self.executor.begin(Purpose::Stream);
        let mut asks = false;
        let charged = self.server.cluster.as_ref().filter(|_| control.config.cluster.slot_stats_enabled);
        let mut slot = None;
        let mut refused = None;
        for (meaning, args) in &commands {
            match meaning {
                Meaning::Runs(id) => {
                    match self.run(&control, *id, *args) {
                        Ok(asked) => asks |= asked,
                        Err(reply) => refused = refused.or(self.note_failure(args.at(0), &reply)),
                    }
                    if let Some(node) = charged {
                        self.charge(node, *id, args, &mut slot);
                    }
                }
                Meaning::Nothing => {}
                Meaning::Unknown => {
                    self.note_failure(args.at(0), "unknown command");
                }
            }
            self.client.out.bytes.clear();
        }
        let db = self.client.db;
        let (_, end) = self.server.journal.append_verbatim(&unit.bytes, &[(unit.bytes.len(), Some(db))]);
        self.executor.lease.all_shards().for_each(|shard| shard.last_offset = end.0);
        let is_keepalive =
            |args: &Args<'_>| [&b"ping"[..], b"replconf"].iter().any(|name| args.at(0).eq_ignore_ascii_case(name));
        let tail = &self.server.replication.keepalive_bytes;
        match commands.iter().all(|(_, args)| is_keepalive(args)) {
            true => tail.store(tail.load(Ordering::Relaxed) + unit.bytes.len() as u64, Ordering::Relaxed),
            false => tail.store(0, Ordering::Relaxed),
        }
        self.executor.commit(db);
        if world || refused.is_some() {
            self.executor.lease.release();
        }
        match refused {
            None => Ok(Applied::Done { asks }),
            Some(reason) => {
                self.disown()?;
                Err(Halt::Refused(reason))
            }
        }
    }

    /// The data are no version of the primary's any more: nobody may go on from here.
    fn disown(&mut self) -> Result<(), Gone> {
        self.world()?;
        self.server.journal.set_history(History::new(replication_id(&*self.server.host)));
        self.server.disconnect_replicas();
        self.executor.lease.release();
        Ok(())
    }

    fn meaning(&self, args: &Args<'_>, original: Option<&[u8]>) -> Meaning {
        let registry = &self.server.registry;
        match registry.lookup_logged(args, original) {
            Lookup::Found(id) if !registry.row(id).accepts(args.len()) => Meaning::Unknown,
            Lookup::Found(id) if self.server.handlers.has(id) => Meaning::Runs(id),
            Lookup::Found(id) if !registry.row(id).has(Flags::WRITE) && !registry.row(id).has(Flags::MAY_REPLICATE) => {
                Meaning::Nothing
            }
            _ => Meaning::Unknown,
        }
    }

    /// What SELECT names, if there is no such database here.
    fn missing_database(&self, args: &Args<'_>) -> Option<String> {
        let name = args.get(1).filter(|_| args.at(0).eq_ignore_ascii_case(b"select"))?;
        let databases = i64::from(self.server.control.load().env.databases);
        let is_here = number::parse_i64(name).is_some_and(|db| (0..databases).contains(&db));
        (!is_here).then(|| name.escape_ascii().to_string())
    }

    /// What is to be done about commands that fail.
    fn behavior(&self) -> PropagationErrorBehavior {
        self.server.control.load().config.replication.propagation_error_behavior
    }

    /// Nothing more is at hand: others may have what is held.
    pub fn rest(&mut self) {
        self.executor.lease.release();
        self.executor.pending.turn_hold = self.server.journal.end().0;
        self.executor.flush_turn();
        // The next command begins when it comes, however long the primary is silent.
        self.executor.begin_run();
        self.executor.make_changes();
        // This thread reads its socket next, and would not notice its turn at the global lock.
        while self.executor.waits_for_world() {
            self.sleep();
        }
        self.complain();
    }

    /// What was applied could not be written to our own disk: that is told, or ends the process.
    fn complain(&mut self) {
        let control = self.executor.control();
        let failed = control.aof_fault().is_some() || control.refuses_unsaved();
        let now = self.server.engine.now().0;
        if !failed || !self.is_current() {
            return;
        }
        if !control.config.replication.replica_ignore_disk_write_errors {
            self.server.host.log(LogLevel::Warning, log_text::replica::CANNOT_WRITE);
            self.server.host.crash(Crash::Assertion);
        }
        if now - self.complained >= COMPLAINT_MS {
            self.complained = now;
            self.server.host.log(LogLevel::Warning, log_text::replica::APPLIES_UNWRITTEN);
        }
    }

    fn plan(&self, commands: &[(Meaning, Args<'_>)]) -> (bool, Vec<ShardId>) {
        let map = self.server.engine.map;
        let (mut world, mut shards) = (false, Vec::new());
        for (meaning, args) in commands {
            let Meaning::Runs(id) = *meaning else { continue };
            world |= Note::of(args).is_some();
            match commands::class_of(self.server.handlers.bound[id.index()].class(), args) {
                Class::World | Class::Cursor | Class::Slot => world = true,
                Class::Keys | Class::Patterns => match self.server.registry.row(id).keys_of(args) {
                    Ok(keys) => shards.extend(keys.iter().map(|at| map.of_key(args.at(at.index as usize)))),
                    Err(_) => world = true,
                },
                Class::Free => {}
            }
        }
        shards.sort_unstable();
        shards.dedup();
        (world, shards)
    }

    /// Runs one command of the stream, its locks being held. True when it asks how far we are; the error is its reply.
    fn run(&mut self, control: &Control, id: RowId, args: Args<'_>) -> Result<bool, String> {
        let row: &'static Row = self.server.registry.row(id);
        if matches!(row.fullname, "ping" | "multi" | "exec" | "replconf") {
            if !control.monitors.is_empty() {
                self.executor.feed_monitors(control, &self.client, row, args);
            }
            if let Some(note) = Note::of(&args) {
                self.executor.obey_note(note);
            }
            let is_getack = |word: &[u8]| word.eq_ignore_ascii_case(b"getack");
            return Ok(row.fullname == "replconf" && args.get(1).is_some_and(is_getack));
        }
        let ready = self.executor.ready(id, args);
        self.executor.perform(&mut self.client, control, &ready, &mut Nobody);
        match self.client.out.error_at(0) {
            Some(text) => Err(format!("-{}", String::from_utf8_lossy(text))),
            None => Ok(false),
        }
    }

    /// Charges a command of the stream to its slot, and what frames a transaction to the slot of what it holds.
    fn charge(&mut self, node: &ClusterNode, id: RowId, args: &Args<'_>, slot: &mut Option<Slot>) {
        let row = self.server.registry.row(id);
        let is_exec = row.name() == "exec";
        if !is_exec {
            *slot = route::slot_of(row, args).ok().flatten().and_then(Slot::new).or(*slot);
            if !row.has_keys() {
                return;
            }
        }
        if let Some(slot) = *slot {
            node.stats.request(slot, args, is_exec);
            node.stats.of(slot).add_time(self.executor.take_ran().unwrap_or(0));
        }
    }

    fn count_failure(&self) {
        crate::stats::add(&self.executor.counters.unexpected_errors, 1);
    }

    /// A command of the stream has changed nothing here: the data differ from the primary's. Answers why that ends the link,
    /// if it does. Where clients write as well, differences are their own doing.
    fn note_failure(&self, name: &[u8], reply: &str) -> Option<String> {
        let name = name.escape_ascii().to_string().to_lowercase();
        self.count_failure();
        let host = &self.server.host;
        let read_only = self.server.control.load().config.replication.replica_read_only;
        match self.behavior() {
            PropagationErrorBehavior::Stop if read_only => {
                return Some(log_text::replica::stops_behind(&name, reply));
            }
            PropagationErrorBehavior::Panic | PropagationErrorBehavior::PanicOnReplicas if read_only => {
                host.log(LogLevel::Warning, &log_text::replica::command_failed(&name, reply));
                host.log(LogLevel::Warning, &log_text::replica::panicked(&name));
                host.crash(Crash::Assertion);
            }
            _ => {}
        }
        if self.server.replication.missed.lock().note(&name) {
            host.log(LogLevel::Warning, &log_text::replica::command_failed(&name, reply));
        }
        None
    }

    fn wait_for_world(&mut self) {
        let mut attempt = std::mem::take(&mut self.attempt);
        while self.executor.lease.take_world(&mut attempt) != Taken::Yes {
            self.sleep();
        }
        attempt.reset();
        self.attempt = attempt;
    }

    fn world(&mut self) -> Result<(), Gone> {
        self.wait_for_world();
        self.check()
    }

    /// Takes shards, or the world, whatever it takes.
    fn hold(&mut self, world: bool, shards: &[ShardId]) -> Result<(), Gone> {
        if world {
            return self.world();
        }
        let mut attempt = std::mem::take(&mut self.attempt);
        loop {
            let taken = match self.executor.lease.enter(&mut attempt) {
                Taken::Yes => self.executor.lease.take(shards, &mut attempt),
                other => other,
            };
            match taken {
                Taken::Yes => break,
                Taken::Parked => self.sleep(),
                Taken::Again => {}
            }
        }
        attempt.reset();
        self.attempt = attempt;
        self.check()
    }

    /// Takes the shards of clients, too, who wait for what these commands write: they are served in the same unit.
    fn hold_for_waiters(&mut self, commands: &[(Meaning, Args<'_>)], shards: Vec<ShardId>) -> Result<(), Gone> {
        let registry = &self.server.registry;
        let rows = commands.iter().filter_map(|(meaning, args)| match meaning {
            Meaning::Runs(id) => Some((registry.row(*id), *args)),
            _ => None,
        });
        let rows: Vec<(&Row, Args<'_>)> = rows.collect();
        let mut shards = Shards::from_vec(shards);
        while self.executor.widen(self.client.db, &mut shards, &rows) {
            self.executor.lease.drop_shards();
            self.hold(false, &shards)?;
        }
        Ok(())
    }

    /// Sleeps until a wake. It may be meant for a change that this executor has left for later, behind which everybody
    /// else stands in the queue for the world, this very unit too.
    fn sleep(&mut self) {
        self.sleeper.sleep();
        if self.executor.waits_for_world() {
            self.executor.make_changes();
        }
    }

    /// Behind the gate: whether this link is still the one.
    fn check(&mut self) -> Result<(), Gone> {
        if self.is_current() {
            return Ok(());
        }
        self.executor.lease.release();
        Err(Gone)
    }
}

fn set_online(control: &mut Control, now: bool) {
    if let Role::Replica { online, .. } = &mut control.role {
        *online = now;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use journal::{DbIndex, History, ReplId, ReplOffset};
    use session::ClientCard;

    use ::replication::stream::Cutter;

    use super::{Applied, Applier, Halt, Old, resume_point};
    use crate::testing::Node;

    #[test]
    fn older_data_of_the_same_history_are_served_while_the_new_are_loaded() {
        let id = |digit: &str| ReplId::parse(digit.repeat(40).as_bytes()).expect("an id");
        let (theirs, ours, other) = (id("a"), id("b"), id("c"));
        // What a start finds in a snapshot of theirs goes on under a name of its own.
        let mut restarted = History::new(theirs);
        restarted.shift(ours, ReplOffset(100));
        for (known, sent, served) in
            [(History::new(theirs), theirs, true), (restarted, theirs, true), (History::new(theirs), other, false)]
        {
            let node = Node::start("");
            node.server.journal.restart(known, ReplOffset(100), Some(DbIndex(0)));
            let mut applier = Applier::new(node.server, 1);
            let generation = node.server.replication.generation.load(Ordering::Relaxed);
            applier.attach(generation, ClientCard::new(9, 1, -1, 0));
            assert!(applier.begin_load(sent, ReplOffset(200), Old::Served, false).is_ok());
            let control = node.server.control.load();
            assert_eq!((control.async_loading, control.loading), (served, !served));
            drop(control);
            applier.detach(false);
        }
    }

    #[test]
    fn a_command_that_fails_shows_that_the_data_differ() {
        for (config, ends) in
            [("", true), ("propagation-error-behavior ignore", false), ("replica-read-only no", false)]
        {
            let mut node = Node::start(config);
            let client = node.connect();
            node.say(client, "REPLICAOF 127.0.0.1 7000");
            let id = ReplId::parse(&[b'a'; 40]).expect("an id");
            node.server.journal.restart(History::new(id), ReplOffset(0), Some(DbIndex(0)));
            let mut applier = Applier::new(node.server, 1);
            applier.attach(node.server.replication.generation.load(Ordering::Relaxed), ClientCard::new(9, 1, -1, 0));
            let mut cutter = Cutter::default();
            cutter.feed(b"*4\r\n$6\r\nCONFIG\r\n$3\r\nSET\r\n$4\r\nnone\r\n$1\r\n0\r\n");
            let unit = cutter.next_unit().ok().flatten().expect("a unit");
            let went = applier.apply(&unit);
            applier.rest();
            assert_eq!(matches!(went, Err(Halt::Refused(_))), ends, "{config}: {went:?}");
            // Nobody may go on from data that were never the primary's.
            assert_eq!(resume_point(node.server).is_some_and(|(known, _)| known == id), !ends, "{config}");
            assert!(node.say(client, "INFO stats").contains("unexpected_error_replies:1\r\n"));
            assert_eq!(node.say(client, "INFO replication").contains("master_commands_missed:config=1"), !ends);
            cutter.feed(b"SELECT 16\r\n");
            let unit = cutter.next_unit().ok().flatten().expect("a unit");
            let went = applier.apply(&unit);
            assert!(matches!(went, Err(Halt::Refused(_))), "what follows is not for the present database");
        }
    }

    /// They may wait for several keys, of which the stream names one.
    #[test]
    fn who_waits_at_a_replica_is_served() {
        let mut node = Node::with_threads("replica-read-only no", 1, 64);
        let [client, waiter] = [node.connect(), node.connect()];
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        node.server.journal.restart(History::new(ReplId::NONE), ReplOffset(0), Some(DbIndex(0)));
        let mut applier = Applier::new(node.server, 1);
        applier.attach(node.server.replication.generation.load(Ordering::Relaxed), ClientCard::new(9, 1, -1, 0));
        assert_eq!(node.say(waiter, "BLPOP a b c d q 0"), "");
        let mut cutter = Cutter::default();
        cutter.feed(b"LPUSH q v\r\n");
        let unit = cutter.next_unit().ok().flatten().expect("a unit");
        node.say(client, "CLIENT PAUSE 1000 WRITE");
        assert_eq!(applier.apply(&unit).ok(), Some(Applied::Paused));
        node.say(client, "CLIENT UNPAUSE");
        assert_eq!(applier.apply(&unit).ok(), Some(Applied::Done { asks: false }));
        applier.rest();
        node.settle();
        assert_eq!(node.heard(waiter), "*2\r\n$1\r\nq\r\n$1\r\nv\r\n");
    }

    #[test]
    fn silence_of_the_primary_is_no_time_of_a_command() {
        let mut node = Node::start("");
        let client = node.connect();
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let mut applier = Applier::new(node.server, 1);
        applier.attach(node.server.replication.generation.load(Ordering::Relaxed), ClientCard::new(9, 1, -1, 0));
        let mut cutter = Cutter::default();
        for _ in 0..2 {
            cutter.feed(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n");
            let unit = cutter.next_unit().ok().flatten().expect("a unit");
            assert!(applier.apply(&unit).is_ok());
            applier.rest();
            node.pass(5000);
        }
        let told = node.say(client, "INFO commandstats");
        assert!(told.contains("cmdstat_set:calls=2,usec=0,"), "{told}");
    }

    #[test]
    fn a_link_that_was_killed_is_not_up() {
        let mut node = Node::start("");
        let client = node.connect();
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let mut applier = Applier::new(node.server, 1);
        let generation = node.server.replication.generation.load(Ordering::Relaxed);
        applier.attach(generation, ClientCard::new(9, 1, -1, 0));
        let id = ReplId::parse(&[b'a'; 40]).expect("an id");
        assert!(applier.resume(id, None).is_ok());
        assert!(node.say(client, "INFO replication").contains("master_link_status:up"));
        node.say(client, "CLIENT KILL TYPE master");
        applier.detach(false);
        assert!(node.say(client, "INFO replication").contains("master_link_status:down"));
    }
}

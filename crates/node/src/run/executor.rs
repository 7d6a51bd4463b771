//! An executor: what a thread needs to run commands, and what it owes to others at the end of its turn.
//!
//! An I/O thread has one for its clients, the control thread, the link to a primary and a load at the start have one each. What
//! it wants the world for on its own account (a new control value, the cut of a snapshot) it asks for in passing, at the end of a
//! turn, and asks again when a wake comes.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use command::context::Random;
use config::directives::aof::AppendFsync;
use engine::control::Copied;
use engine::id::ExecutorId;
use engine::lease::{Attempt, Lease, Taken};
use engine::ticket::Wake;
use engine::unit::{Published, Scratch};
use keyspace::WaitEntry;
use script::Runner;
use session::{Letter, Mailbox};

use super::Purpose;
use super::accounts::TurnAccount;
use crate::cluster::Payer;
use crate::control::{Change, Control};
use crate::migrate::Migration;
use crate::replication::primary::Feeds;
use crate::run::eviction::Candidates;
use crate::run::script::debug::Debugging;
use crate::run::script::recent::Recent;
use crate::run::script::withheld::Withheld;
use crate::server::{LogLevel, Server};
use crate::stats::Counters;

/// What an executor needs to run commands; everything of a worker but its clients.
pub struct Executor<'s> {
    /// The server.
    pub server: &'s Server,
    /// Which executor this is; I/O threads come first, so it is also the thread's number.
    pub me: usize,
    /// Its hold on the engine.
    pub lease: Lease<'s>,
    /// Memory of its units.
    pub scratch: Scratch,
    /// Randomness of its commands.
    pub random: Random,
    /// The newest control value that it has seen.
    pub(crate) seen: Copied<Control>,
    /// Its counters.
    pub counters: &'s Counters,
    /// The client beside whose long script commands run; 0 if there is none.
    pub(crate) beside: u64,
    /// What the unit in progress runs for.
    pub(crate) purpose: Purpose,
    /// The client whose command is in progress; 0 if there is none.
    pub(crate) actor: u64,
    /// The time that TIME tells in the unit in progress, in us, once it was asked.
    pub(crate) told_time: Option<i64>,
    /// Whether memory was short when the command in progress was let in: a script may begin to write only if not.
    pub(crate) lacks_memory: bool,
    /// Ended waits whose entries still stand in shards.
    pub tombstones: Vec<Arc<WaitEntry>>,
    /// Ended watches whose flags still stand in shards.
    pub stale_watches: Vec<session::WatchSet>,
    /// What this turn's replies depend on: they leave when the journal is durable up to here.
    pub turn_hold: u64,
    /// What leaves with this turn rests on what the node's file says.
    pub rests_on_nodes: bool,
    changes: Vec<Change>,
    change_attempt: Attempt,
    pub(crate) save_attempt: Attempt,
    pub(crate) failover_attempt: Attempt,
    pub(crate) shutdown_attempt: Option<Attempt>,
    /// Migrations that clients of this executor have begun, and its attempts to end them.
    pub(crate) migrations: Vec<Arc<Migration>>,
    pub(crate) migrate_attempt: Attempt,
    /// What the replicas among its clients are sent.
    pub feeds: Feeds,
    /// Somebody has begun to wait for replicas in this turn.
    pub wants_acks: bool,
    /// The scripts that it has run last.
    pub(crate) recent_scripts: Recent,
    /// Runs scripts; out on loan while it does.
    pub(crate) runner: Option<Box<Runner>>,
    /// The script that has just ended was taken back, to begin again with what its client says.
    pub(crate) begins_again: bool,
    /// Clients that debug their scripts.
    pub(crate) debugging: BTreeMap<u64, Debugging>,
    /// Messages of the script in progress that go to other nodes once it can no longer be rolled back.
    pub(crate) unsent: Vec<Published>,
    /// What the script in progress reports once it can no longer run again.
    pub(crate) withheld: Withheld,
    /// What this turn comes to.
    pub(crate) turn: TurnAccount,
    /// Keys that may be evicted.
    pub(crate) candidates: Candidates,
    /// When the latest command of the run in progress ended.
    pub(crate) last_end: Option<u64>,
    /// Of the command in progress: how long it ran, once it has, in ns.
    pub(crate) ran: Option<u64>,
    /// The same: the one slot that its script has kept to.
    pub(crate) script_slot: Option<u16>,
    /// And how much it has logged, in bytes.
    pub(crate) logged: u64,
}

/// What an executor owes to others at the end of a turn, and what it knows of its clients: it passes to whoever ends turns in its
/// stead.
#[derive(Default)]
pub struct Duties {
    tombstones: Vec<Arc<WaitEntry>>,
    stale_watches: Vec<session::WatchSet>,
    turn_hold: u64,
    rests_on_nodes: bool,
    changes: Vec<Change>,
    change_attempt: Attempt,
    migrations: Vec<Arc<Migration>>,
    migrate_attempt: Attempt,
    feeds: Feeds,
    wants_acks: bool,
    debugging: BTreeMap<u64, Debugging>,
}

/// Tickets of executors that want to make changes lie above all client ids.
pub(crate) const EXECUTOR_TICKETS: u64 = 1 << 62;

/// What an executor wants shards or the world for on its own account: each has a ticket of its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OwnTask {
    /// A new control value.
    Change = 1,
    /// The cut of a snapshot.
    Save,
    /// The cut of a full sync, the end of the journal.
    Sync,
    /// What a primary sends.
    Apply,
    /// What is loaded at the start.
    Load,
    /// A new role, or another picture of the cluster.
    Cluster,
    /// The end of migrations.
    EndMigrations,
    /// A step of FAILOVER.
    Failover,
    /// The hand-over to a replica at shutdown.
    Shutdown,
    /// Active expiry while the barrier is closed.
    Expire,
    /// What is given up at once when it cannot be had.
    InPassing,
}

fn own_attempt(task: OwnTask, me: usize) -> Attempt {
    Attempt::new(EXECUTOR_TICKETS + ((task as u64) << 32) + me as u64)
}

/// Wakes a parked client by a letter to its thread.
struct WakeByLetter(Arc<Mailbox>);

impl Wake for WakeByLetter {
    fn wake(&self, ticket: u64) {
        self.0.post(Letter::Wake { client: ticket });
    }
}

impl<'s> Executor<'s> {
    /// The executor `me` of a server, woken by letters.
    pub fn new(server: &'s Server, me: usize) -> Self {
        let mailbox = server.clients.mailboxes[me.min(server.clients.mailboxes.len() - 1)].clone();
        Self::with_wake(server, me, Arc::new(WakeByLetter(mailbox)))
    }

    /// Stands in for the executor of an I/O thread while that is at work: the same, but another one for the gate.
    pub fn stand_in(server: &'s Server, me: usize) -> Self {
        let mut executor = Self::new(server, me);
        let wake = Arc::new(WakeByLetter(server.clients.mailboxes[me].clone()));
        executor.lease = Lease::new(&server.engine, ExecutorId((server.stats.counters.len() + me) as u16), wake);
        executor
    }

    /// An executor whose parked units are brought back by `wake`: one without clients.
    pub fn with_wake(server: &'s Server, me: usize, wake: Arc<dyn Wake>) -> Self {
        Executor {
            server,
            me,
            lease: Lease::new(&server.engine, ExecutorId(me as u16), wake),
            scratch: Scratch::default(),
            random: Random::new(server.host.entropy()),
            seen: Copied::new(&server.control),
            counters: &server.stats.counters[me],
            beside: 0,
            purpose: Purpose::Client,
            actor: 0,
            told_time: None,
            lacks_memory: false,
            tombstones: Vec::new(),
            stale_watches: Vec::new(),
            turn_hold: 0,
            rests_on_nodes: false,
            changes: Vec::new(),
            change_attempt: own_attempt(OwnTask::Change, me),
            save_attempt: own_attempt(OwnTask::Save, me),
            failover_attempt: own_attempt(OwnTask::Failover, me),
            shutdown_attempt: None,
            migrations: Vec::new(),
            migrate_attempt: own_attempt(OwnTask::EndMigrations, me),
            feeds: Feeds::default(),
            wants_acks: false,
            recent_scripts: Recent::default(),
            runner: None,
            begins_again: false,
            debugging: BTreeMap::new(),
            unsent: Vec::new(),
            withheld: Withheld::default(),
            turn: TurnAccount::default(),
            candidates: Candidates::default(),
            last_end: None,
            ran: None,
            script_slot: None,
            logged: 0,
        }
    }

    /// Gives its duties for others, or takes them back.
    pub(crate) fn exchange_duties(&mut self, duties: &mut Duties) {
        use std::mem::swap;
        swap(&mut self.tombstones, &mut duties.tombstones);
        swap(&mut self.stale_watches, &mut duties.stale_watches);
        swap(&mut self.turn_hold, &mut duties.turn_hold);
        swap(&mut self.rests_on_nodes, &mut duties.rests_on_nodes);
        swap(&mut self.changes, &mut duties.changes);
        swap(&mut self.change_attempt, &mut duties.change_attempt);
        swap(&mut self.migrations, &mut duties.migrations);
        swap(&mut self.migrate_attempt, &mut duties.migrate_attempt);
        swap(&mut self.feeds, &mut duties.feeds);
        swap(&mut self.wants_acks, &mut duties.wants_acks);
        swap(&mut self.debugging, &mut duties.debugging);
    }

    /// An attempt of this executor's own.
    pub fn new_attempt(&self, task: OwnTask) -> Attempt {
        own_attempt(task, self.me)
    }

    /// The control value in force.
    #[inline]
    pub fn control(&mut self) -> Rc<Control> {
        self.seen.get(&self.server.control).clone()
    }

    /// The same, for a look.
    #[inline]
    pub(crate) fn present(&mut self) -> &Control {
        self.seen.get(&self.server.control)
    }

    /// Publishes a changed control value. The command in progress is of class World, so no other unit runs; when its reply
    /// leaves, none that was decided under the old value can still run.
    pub fn publish_control(&mut self, change: impl FnOnce(&mut Control)) {
        let before = self.control();
        let mut control = Control::clone(&before);
        change(&mut control);
        let eased = control.pause < before.pause || control.guard.is_none() && before.guard.is_some();
        let world = self.lease.world().expect("a control value is published by a unit that is alone");
        control.count_accesses(&self.server.engine);
        self.server.control.publish(world, Arc::new(control));
        if eased {
            self.server.recheck();
        }
    }

    /// Takes over what a spare executor has left to be done.
    pub fn absorb(&mut self, spare: &mut Executor<'s>) {
        self.tombstones.append(&mut spare.tombstones);
        self.stale_watches.append(&mut spare.stale_watches);
        self.changes.append(&mut spare.changes);
        self.hold(std::mem::take(&mut spare.turn_hold));
        self.rests_on_nodes |= std::mem::take(&mut spare.rests_on_nodes);
    }

    /// Leaves a change of the control value to the next moment in which this executor can have the world.
    pub fn later(&mut self, change: Change) {
        self.changes.push(change);
    }

    /// Makes the changes that were left for later, if the world can be had; otherwise a wake will come.
    pub fn make_changes(&mut self) {
        if self.changes.is_empty() {
            return;
        }
        let mut attempt = std::mem::take(&mut self.change_attempt);
        if self.lease.take_world(&mut attempt) == Taken::Yes {
            let changes = std::mem::take(&mut self.changes);
            self.publish_control(|control| changes.into_iter().for_each(|change| change.apply(control)));
            self.lease.release();
            attempt.reset();
        }
        self.change_attempt = attempt;
    }

    /// Whether changes wait in the queue for the global lock. Its thread must not block on anything else then: all other requests
    /// for that lock are behind them.
    pub fn waits_for_world(&self) -> bool {
        self.change_attempt.is_queued()
    }

    /// What leaves with this turn tells of the journal up to `offset`.
    pub fn hold(&mut self, offset: u64) {
        self.turn_hold = self.turn_hold.max(offset);
    }

    /// Makes durable what the turn's replies depend on.
    pub fn flush_turn(&mut self) {
        if self.server.cluster.is_some() {
            let rests = std::mem::take(&mut self.rests_on_nodes);
            self.pay_nodes(Payer::Turn { rests });
        }
        let hold = std::mem::take(&mut self.turn_hold);
        if hold == 0 || !self.server.persistence.aof.is_on() {
            return;
        }
        let control = self.control();
        let latency = &self.server.stats.latency;
        let began = latency.is_on().then(|| self.server.engine.clock().nanos());
        #[cfg(test)]
        self.server.persistence.asked.lock().push(hold);
        let result = self.server.persistence.aof.flush(hold, &control.config).map_err(|e| e.to_string());
        if let Some(began) = began {
            let syncs = control.config.aof.appendfsync == AppendFsync::Always;
            let event = if syncs { "aof-fsync-always" } else { "aof-write" };
            latency.note(event, self.server.engine.clock().nanos() - began, self.server.engine.now());
        }
        match (result, &control.aof_failed) {
            (Ok(()), None) => {}
            (Ok(()), Some(_)) => {
                self.server.relieve(&self.server.complaints.aof_write, log_text::aof::WRITES_AGAIN);
                self.later(Change::new(|control| control.aof_failed = None));
            }
            (Err(reason), known) => {
                self.server.complain(&self.server.complaints.aof_write, &log_text::aof::write_failed(&reason));
                if control.config.aof.appendfsync == AppendFsync::Always {
                    // What was promised to be on the disk is not: ending is the only honest answer.
                    self.server.host.log(LogLevel::Warning, log_text::aof::CANNOT_RECOVER);
                    self.server.life.mute.store(true, Ordering::Release);
                    self.server.stop(1);
                }
                if known.as_deref() != Some(reason.as_str()) {
                    let reason: Arc<str> = reason.into();
                    self.later(Change::new(move |control| control.aof_failed = Some(reason)));
                }
            }
        }
    }

    /// Syncs the append-only file, once a second, if that is wanted. Who wants no syncs is not held up by one that has failed.
    pub fn sync_aof(&mut self) {
        let config = &self.control().config.aof;
        let makes_way = config.no_appendfsync_on_rewrite && self.server.persistence.saving.lock().current.is_some();
        let wanted = config.appendfsync != AppendFsync::No && !makes_way;
        self.note_sync(if wanted { self.server.persistence.aof.sync().map_err(|e| e.to_string()) } else { Ok(()) });
    }

    /// What has become of the sync once a second: after an error writes are refused until one succeeds.
    fn note_sync(&mut self, result: Result<(), String>) {
        let complaint = &self.server.complaints.aof_sync;
        match &result {
            Ok(()) => self.server.relieve(complaint, log_text::aof::SYNCS_AGAIN),
            Err(why) => self.server.complain(complaint, &log_text::aof::sync_failed(why)),
        }
        let reason: Option<Arc<str>> = result.err().map(Arc::from);
        if self.control().aof_unsynced != reason {
            self.later(Change::new(move |control| control.aof_unsynced = reason));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Node;

    #[test]
    fn writes_are_refused_from_a_failed_sync_to_a_good_one() {
        let mut node = Node::start("appendonly yes");
        node.open_aof(false);
        let mut control = Executor::new(node.server, 1);
        let a = node.connect();
        control.note_sync(Err("Input/output error".to_owned()));
        control.make_changes();
        let refused = "-MISCONF Errors writing to the AOF file: Input/output error\r\n";
        assert_eq!(node.say(a, "SET k 1"), refused);
        assert!(node.say(a, "INFO persistence").contains("aof_last_write_status:err"));
        control.hold(1);
        control.flush_turn();
        control.make_changes();
        assert_eq!(node.say(a, "SET k 1"), refused, "that it can be written says nothing");
        control.note_sync(Ok(()));
        control.make_changes();
        assert_eq!(node.say(a, "SET k 1"), "+OK\r\n");
        control.note_sync(Err("Input/output error".to_owned()));
        control.make_changes();
        assert_eq!(node.say(a, "CONFIG SET appendonly no"), "+OK\r\n");
        assert_eq!(node.say(a, "SET k 1"), "+OK\r\n", "there is no file any more");
    }
}

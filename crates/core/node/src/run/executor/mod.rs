//! An executor: what one thread needs to run commands.
//!
//! Each I/O thread has one for its clients. The control thread, the link to a primary and loading at startup have one each.
//!
//! | Part | Lives for |
//! |---|---|
//! | [`Operation`] | the atomic operation in progress |
//! | [`ScriptState`] | the thread's scripts: the interpreter, and what the running script has not published yet |
//! | [`Pending`] | one iteration of the event loop, at whose end the work in it is done |
//!
//! A background task that needs locks keeps its own [`Attempt`] ([`Executor::new_attempt`]), and tries again when it is woken.

pub(super) mod fieldsets;
mod lookup;
mod pending;

use std::sync::Arc;

use authority::{Evidence, Reason};
use command::context::Random;
use engine::background::Background;
use engine::control::Copied;
use engine::hot::HotPlace;
use engine::id::ExecutorId;
use engine::lease::{Attempt, Lease, Taken};
use engine::operation::Scratch;
use engine::ticket::{Ticket, Wake};
use keyspace::Shard;
use session::{Client, Mailbox, Message, Rerun};

pub use self::pending::Pending;
use crate::control::{Change, Control};
use crate::feature::Event;
use crate::handle::EXECUTOR_TICKETS;
use crate::run::effects::accounts::{Cost, TurnAccount};
use crate::run::eviction::Candidates;
use crate::run::eviction::allowance::Allowance;
use crate::run::execution::call::ControlTable;
use crate::run::script::ScriptState;
use crate::run::{Outcome, Purpose};
use crate::server::Server;
use stats::Counters;

/// Runs commands on one thread.
pub struct Executor<'s> {
    /// The server.
    pub server: &'s Server,
    /// The handlers of the control commands.
    pub(crate) controls: ControlTable,
    /// The executor's index. I/O threads come first, so it is also the thread's number.
    pub me: usize,
    /// The locks that it holds.
    pub lease: Lease<'s>,
    /// Buffers that its operations reuse.
    pub scratch: Scratch,
    /// The source of randomness for its commands.
    pub random: Random,
    /// Its statistics.
    pub counters: &'s Counters,
    /// The newest control value that it has read.
    pub seen: Copied<Control>,
    pub op: Operation,
    pub scripts: ScriptState,
    /// Work for the end of the event loop iteration.
    pub pending: Pending,
    pub(super) turn: TurnAccount,
    /// The eviction pool.
    pub(super) candidates: Candidates,
    pub(super) allowance: Allowance,
}

/// The atomic operation in progress.
#[derive(Default)]
pub struct Operation {
    pub(crate) purpose: Purpose,
    /// The client whose command runs; 0 if there is none.
    pub(crate) actor: u64,
    /// What `TIME` has returned in this operation, in microseconds.
    pub told_time: Option<i64>,
    /// Memory use was above `maxmemory` at admission, so a script may not start to write.
    pub(super) lacks_memory: bool,
    pub(super) cost: Cost,
    /// The journal offset that the reply to the request reveals.
    pub(super) reply_offset: u64,
    /// The request is not about data, so its reply does not wait for a commit. Sentinels depend on that.
    pub(super) skips_commit: bool,
    /// The request is a read on a primary that cannot commit, and its reply begins here or later.
    pub(super) needs_committed_data: Option<(usize, Reason)>,
    /// The handler of a control command has returned without a reply, and the request runs again.
    pub(super) interruption: Option<Outcome>,
    /// An import has met metadata of an active-active site, which this server is not.
    pub has_skipped_shadows: bool,
}

/// What an executor wants shards or the global lock for on its own account: each has a ticket of its own.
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
    /// A promotion or a new standing under `durability replicated`.
    Takeover,
    /// The hand-over to a replica at shutdown.
    Shutdown,
    /// Active expiry while the barrier is closed.
    Expire,
    /// What is given up at once when it cannot be had.
    InPassing,
    /// The pipelines of hot clients.
    Hot,
    /// The shared configuration after a start.
    SharedConfig,
    /// A step of a group's member.
    Group,
    /// The records of a comparison.
    Compare,
}

fn own_attempt(task: OwnTask, me: usize) -> Attempt {
    Attempt::new(own_ticket(task, me))
}

fn own_ticket(task: OwnTask, me: usize) -> u64 {
    EXECUTOR_TICKETS + ((task as u64) << 32) + me as u64
}

/// Wakes a parked client by a message to its thread.
struct WakeByMessage(Arc<Mailbox>);

impl Wake for WakeByMessage {
    fn wake(&self, ticket: u64) {
        self.0.post(Message::Wake { client: ticket });
    }
}

impl<'s> Executor<'s> {
    /// The executor `me` of a server, woken by messages.
    pub fn new(server: &'s Server, controls: ControlTable, me: usize) -> Self {
        let mailbox = server.clients.mailboxes[me.min(server.clients.mailboxes.len() - 1)].clone();
        Self::with_wake(server, controls, me, Arc::new(WakeByMessage(mailbox)))
    }

    /// Stands in for the executor of an I/O thread while that is at work: the same, but another one for the gate.
    pub fn stand_in(server: &'s Server, controls: ControlTable, me: usize) -> Self {
        let mut executor = Self::new(server, controls, me);
        let wake = Arc::new(WakeByMessage(server.clients.mailboxes[me].clone()));
        executor.lease = Lease::new(&server.engine, ExecutorId((server.stats.counters.len() + me) as u16), wake);
        executor
    }

    /// An executor whose parked operations are brought back by `wake`: one without clients.
    pub fn with_wake(server: &'s Server, controls: ControlTable, me: usize, wake: Arc<dyn Wake>) -> Self {
        Executor {
            server,
            controls,
            me,
            lease: Lease::new(&server.engine, ExecutorId(me as u16), wake),
            scratch: Scratch::default(),
            random: Random::new(server.host.entropy()),
            seen: Copied::new(&server.control),
            counters: &server.stats.counters[me],
            op: Operation::default(),
            scripts: ScriptState::default(),
            pending: Pending::new(own_attempt(OwnTask::Change, me), own_attempt(OwnTask::EndMigrations, me)),
            turn: TurnAccount::default(),
            candidates: Candidates::default(),
            allowance: Allowance::default(),
        }
    }

    /// Locks single shards under this executor's number, for as long as its lease holds nothing.
    pub fn background(&self) -> Background<'s, Shard> {
        self.server.handle().background(self.me)
    }

    /// An attempt of this executor's own.
    pub fn new_attempt(&self, task: OwnTask) -> Attempt {
        own_attempt(task, self.me)
    }

    /// The control command in progress was rolled back. Its handler returns without a reply, and the request starts
    /// again.
    pub fn request_restart(&mut self, client: &mut Client, rerun: Rerun) {
        client.request.progress_mut().rerun = Some(rerun);
        self.op.interruption = Some(Outcome::Restart);
    }

    /// The access of this I/O thread to the hot lock.
    pub(crate) fn hot_place(&self) -> HotPlace<'s> {
        let wake = Arc::new(WakeByMessage(self.server.clients.mailboxes[self.me].clone()));
        HotPlace::new(&self.server.engine.hot, Ticket { id: own_ticket(OwnTask::Hot, self.me), wake })
    }

    /// The control value in force.
    #[inline]
    pub fn control(&mut self) -> Arc<Control> {
        self.seen.get(&self.server.control).clone()
    }

    /// The same, for a look.
    #[inline]
    pub fn present(&mut self) -> &Control {
        self.seen.get(&self.server.control)
    }

    /// Publishes a changed control value. The command in progress holds the global lock, so no other operation runs; when its reply
    /// leaves, none that was decided under the old value can still run.
    pub fn publish_control(&mut self, change: impl FnOnce(&mut Control)) {
        let before = self.control();
        let mut control = Control::clone(&before);
        change(&mut control);
        let container_memory = crate::maxmemory::container_memory(&*self.server.host, &self.server.registry);
        if crate::maxmemory::follow_container(&mut control, container_memory) {
            self.server.clients.memory.configure(&control.config);
        }
        control.update_authority();
        let eased = control.pause < before.pause || control.authority != before.authority;
        let has_group = before.config.group.list.is_some() || control.config.group.list.is_some();
        let global = self.lease.global().expect("a control value is published by a unit that is alone");
        control.count_accesses(&self.server.engine);
        self.server.configure_compression(&control.config);
        self.server.engine.ledger.void_marks();
        self.server.notify(Event::ControlChanged { before: &before, after: &control });
        self.server.control.publish(global, Arc::new(control));
        if has_group {
            self.server.enforce_leadership();
        }
        if eased {
            self.server.recheck();
        }
    }

    /// Gives evidence to the authority. The executor holds the global lock.
    pub fn observe(&mut self, evidence: Evidence) {
        let now = self.server.monotonic_ms();
        self.publish_control(|control| control.authority.observe(now, evidence));
    }

    /// Whether this evidence would change the authority.
    pub fn is_news(&mut self, evidence: Evidence) -> bool {
        let (now, authority) = (self.server.monotonic_ms(), self.present().authority);
        authority.after(now, evidence) != authority
    }

    /// Gives evidence to the authority as soon as the global lock can be had. Commands that start from now on run after that.
    pub fn observe_soon(&mut self, evidence: Evidence) {
        if self.is_news(evidence) {
            let now = self.server.monotonic_ms();
            self.later(Change::new(move |control| control.authority.observe(now, evidence)));
            self.make_changes();
        }
    }

    /// Leaves a change of the control value to the next moment in which this executor can have the global lock.
    pub fn later(&mut self, change: Change) {
        self.pending.changes.push(change);
    }

    /// Makes the changes that were left for later, if the global lock can be had; otherwise a wake will come.
    #[inline]
    pub fn make_changes(&mut self) {
        if !self.pending.changes.is_empty() {
            self.publish_pending_changes();
        }
    }

    #[cold]
    fn publish_pending_changes(&mut self) {
        let mut attempt = std::mem::take(&mut self.pending.change_attempt);
        if self.lease.take_global_lock(&mut attempt) == Taken::Yes {
            let changes = std::mem::take(&mut self.pending.changes);
            self.publish_control(|control| changes.into_iter().for_each(|change| change.apply(control)));
            self.lease.release();
            attempt.reset();
        }
        self.pending.change_attempt = attempt;
    }

    /// Whether changes wait in the queue for the global lock. Its thread must not block on anything else then: all other requests
    /// for that lock are behind them.
    pub fn waits_for_global_lock(&self) -> bool {
        self.pending.change_attempt.is_queued()
    }
}

impl Executor<'_> {
    /// Begins an operation of several commands; [`Executor::commit`] ends it.
    pub fn begin(&mut self, purpose: Purpose) {
        self.op.purpose = purpose;
        self.op.told_time = None;
        self.scratch.begin();
    }

    /// Whether the command in progress is one of several that run as one: there is no later for it.
    pub fn in_exec(&self) -> bool {
        matches!(self.op.purpose, Purpose::Exec | Purpose::Script { .. })
    }

    /// Whether the command in progress is followed by a commit that is not its own.
    pub(crate) fn commits_later(&self) -> bool {
        !self.op.purpose.is_one_command()
    }

    /// Whether the command in progress is executed as it stands: our primary has sent it, or a file holds it.
    pub fn obeys(&self) -> bool {
        self.op.purpose.obeys()
    }
}

//! What a script asks of the server: each of its calls is judged and run, all of them as one operation.
//!
//! ```text
//!   EVAL ─► redis.call ─► its shards, judge ─► perform ─┐        shards.rs: what it needs, and what happens if that is taken
//!               ▲                                       │        judge.rs: whether the command may run; keeping.rs: a long one
//!               └──── reply, or an error to catch ◄─────┘
//!   its end ─► one append to the journal, in a MULTI if there are several commands: never the script
//!   killed, over a limit, or to run again ─► rolled back
//! ```
//!
//! What may fail for want of memory, of replicas or of a disk is asked before the first write only, as on the peers.
//!
//! Invariants
//! 1. Time stands still within a script, and does not go back from one script to the next (`clock.rs`).
//! 2. A run that is rolled back and repeated leaves no trace: no data, messages, statistics or log lines (`withheld.rs`).
//! 3. A script that can no longer be rolled back is final: it runs to its end.

mod client;
mod clock;
pub mod debug;
mod judge;
pub(crate) mod keeping;
pub(crate) mod provisional;
pub(crate) mod recent;
pub mod rules;
mod shards;

use command::binding::Class;
use command::registry::Lookup;
use command::row::Flags;
use engine::operation::Published;
use keyspace::{DbIndex, Key};
use resp::args::Args;
use resp::error::{Error, script as text};
use resp::reply::Reply;
use script::{Ended, Habits, Host, Runner};
use session::{Client, Rerun};
use smallvec::SmallVec;

use self::client::{Lent, Spare};
use self::keeping::Keeping;
use self::provisional::Provisional;
use self::recent::Recent;
use crate::busy::About;
use crate::handlers::Bound;
use crate::run::admission::asked;
use crate::run::effects::publication::forward_unsent;
use crate::run::effects::withheld::Withheld;
use crate::run::execution::busy::{OtherClients, Stopwatch};
use crate::run::executor::fieldsets;
use crate::run::locking::plan::add_keys;
use crate::run::{Executor, Purpose};
use crate::server::LogLevel;
use stats::add;

/// A script that has run for so many milliseconds writes its log lines at once, so that one which hangs can be diagnosed.
const LOG_DELAY_MS: u64 = 1000;

/// The scripting state of one executor.
#[derive(Default)]
pub struct ScriptState {
    /// The interpreter; the running script has taken it.
    pub runner: Option<Box<Runner>>,
    pub(crate) recent: Recent,
    client: Spare,
    /// The transaction in progress, while it can be rolled back as a whole.
    pub(super) provisional: Option<Provisional>,
    /// Messages of the running script that go to other nodes once it can no longer be rolled back.
    pub(super) unsent: Vec<Published>,
    /// What the running script reports once it can no longer run again.
    pub(super) withheld: Withheld,
    /// The client whose long script this executor serves other clients beside; 0 if there is none.
    pub(crate) beside: u64,
}

/// What a script may do, by its flags and by the command that has called it.
#[derive(Clone, Copy, Default, Debug)]
pub struct Rules {
    /// It may not write (`no-writes`, EVAL_RO).
    pub(crate) reads_only: bool,
    /// It may write although memory is short (`allow-oom`).
    pub(crate) ignores_memory: bool,
    /// Its keys may be of several slots (`allow-cross-slot-keys`, scripts without flags).
    pub(crate) crosses_slots: bool,
}

/// One run of a script.
pub struct Calls<'c, 's> {
    executor: &'c mut Executor<'s>,
    meanwhile: &'c mut dyn OtherClients,
    client: Lent,
    rules: Rules,
    habits: &'c Habits,
    watch: Stopwatch<'s>,
    about: &'c dyn Fn() -> About,
    /// The operation that has called the script.
    outer: Purpose,
    /// What it keeps if it runs for long.
    keeping: Option<Keeping>,
    /// The slot of all keys, if they have to be of one.
    slot: Option<u16>,
    has_written: bool,
    /// Nothing is kept to take it back.
    is_final: bool,
    /// It is run by a debugger, and can always be taken back.
    is_trial: bool,
    /// How many lines this run has logged, and how many lines of this run or an earlier one have been written.
    lines: (usize, usize),
    /// The latest time, in microseconds, of a client that has used one of its keys since its start.
    follows: i64,
    /// Whether effects are logged.
    is_logged: bool,
    /// Why it was ended.
    ended: Option<End>,
}

/// Why a script ends before its time; what it has done is taken back.
#[derive(Debug)]
pub enum End {
    /// It was killed, or the server ends.
    Killed(Error),
    /// It has exceeded a limit on memory or depth. Its reply says so already.
    Limit,
    /// It has touched what others have, and begins again.
    Again(Rerun),
}

impl Executor<'_> {
    /// Rolls back the data and messages since the undo log was opened.
    fn roll_back(&mut self, db: DbIndex) {
        self.scripts.unsent = Vec::new();
        let control = self.control();
        self.within(&control, db, |operation| operation.rollback());
        if self.lease.global().is_some() {
            // A query in the script may have published its changes.
            self.lease.space(db).publish_changes();
        }
    }
}

impl<'c, 's> Calls<'c, 's> {
    /// Begins a script, which `caller` has called. The lease has the shards of the keys that were declared.
    #[inline(always)]
    pub fn begin(
        executor: &'c mut Executor<'s>,
        caller: &Client,
        rules: Rules,
        habits: &'c Habits,
        meanwhile: &'c mut dyn OtherClients,
        about: &'c dyn Fn() -> About,
    ) -> Self {
        let client = executor.scripts.client.lend(caller);
        let outer = executor.op.purpose;
        executor.op.purpose = Purpose::Script { obeys: outer.obeys() };
        if outer != Purpose::Exec {
            executor.op.told_time = None;
        }
        // What our primary has sent is never taken back: it is for it to decide.
        let is_final = outer.obeys()
            || executor.present().config.scripting.lua_undo_limit == 0 && executor.lease.global().is_some();
        let provisional = executor.scripts.provisional;
        if !is_final && provisional.is_none() {
            executor.scratch.open();
        }
        if is_final || executor.lease.global().is_some() {
            executor.send_monitored();
        } else {
            executor.scripts.withheld.is_on = true;
        }
        let watch = match outer {
            Purpose::Client => Stopwatch::since(executor.turn.started, executor),
            _ => Stopwatch::start(executor),
        };
        Calls {
            executor,
            meanwhile,
            rules,
            habits,
            watch,
            about,
            outer,
            keeping: None,
            slot: None,
            has_written: false,
            is_final,
            is_trial: false,
            lines: (0, caller.request.rerun().map_or(0, |rerun| rerun.lines)),
            follows: provisional.map_or(i64::MIN, |transaction| transaction.follows),
            client,
            is_logged: true,
            ended: None,
        }
    }

    /// Names the slot of the keys that were declared: others may not be touched, unless the script crosses slots.
    pub fn stay_in(&mut self, slot: Option<u16>) {
        self.slot = slot;
    }

    /// A debugger runs it.
    pub(crate) fn try_out(&mut self) {
        if self.is_final {
            self.executor.scratch.open();
        }
        (self.is_final, self.is_trial) = (false, true);
        self.executor.scripts.withheld.is_on = true;
    }

    /// A debugger has run it, and what it has done stays or not.
    pub(crate) fn finish_trial(mut self, stays: bool) -> Result<(), End> {
        if !stays && self.ended.is_none() {
            self.executor.release_log();
            self.executor.scripts.withheld.discard();
            self.executor.roll_back(self.client.db);
            return Ok(());
        }
        self.finish()
    }

    /// A limit has ended the script, so [`Calls::finish`] rolls it back if it can.
    pub fn exceed_limit(&mut self) {
        if self.is_provisional() {
            // Only under the global lock can one script of a transaction be rolled back.
            self.rerun_with_global_lock();
        } else if !self.is_final {
            self.ended.get_or_insert(End::Limit);
        }
    }

    /// The script is over: what it has done stays, or is taken back if it was to end before its time.
    pub fn finish(&mut self) -> Result<(), End> {
        if self.executor.scripts.provisional.is_some() {
            return self.finish_provisional();
        }
        self.come_home();
        self.executor.op.cost.script_slot = self.slot.filter(|_| self.outer == Purpose::Client);
        // It may have been killed after its last look, and then does not begin again either.
        let is_spared = match self.ended {
            None => self.is_final || self.watch.settles(),
            Some(End::Again(_)) => self.watch.withdraw(),
            Some(End::Killed(_) | End::Limit) => true,
        };
        if !is_spared {
            self.note_kill();
        }
        // The commands of a killed script have run once, as in Redis.
        match self.ended {
            Some(End::Again(_)) => self.executor.scripts.withheld.discard(),
            _ => self.executor.release_withheld(&self.client.info),
        }
        let Some(end) = self.ended.take() else {
            if !self.is_final {
                if !self.outer.is_one_command() {
                    self.keep();
                }
                // Otherwise the commit that follows keeps it.
                forward_unsent(self.executor, &self.client);
            }
            return Ok(());
        };
        self.executor.roll_back(self.client.db);
        if self.executor.server.is_over() {
            // Nobody may find a half of the transaction that it was in.
            self.executor.scratch.begin();
        }
        Err(end)
    }

    /// From now on it cannot be taken back. An error: it was killed before.
    fn settle(&mut self) -> Result<(), Ended> {
        if self.ended.is_some() || !self.watch.settles() {
            return Err(Ended);
        }
        self.is_final = true;
        self.keep();
        forward_unsent(self.executor, &self.client);
        Ok(())
    }

    fn keep(&mut self) {
        let control = self.executor.control();
        self.executor.within(&control, self.client.db, |operation| operation.keep());
    }

    /// Called every so often while the script computes: others are served if it runs for long.
    pub fn look(&mut self) -> Result<(), Ended> {
        if self.executor.scripts.provisional.is_some() {
            return self.look_provisional();
        }
        self.make_way()?;
        let is_final = self.is_final && self.has_written;
        let is_loaded = self.outer == Purpose::Replay;
        let about = || About { is_final, is_loaded, is_obeyed: self.outer.obeys(), ..(self.about)() };
        if !self.watch.look(self.executor, self.meanwhile, &about) {
            self.note_kill();
            return Err(Ended);
        }
        if self.watch.millis() >= LOG_DELAY_MS {
            self.lines.1 += self.executor.release_log();
        }
        let limit = self.executor.present().config.scripting.lua_kill_after;
        if limit > 0 && self.watch.millis() >= limit && !is_final && !self.outer.obeys() && self.ended.is_none() {
            add(&self.executor.counters.scripts_out_of_time, 1);
            self.ended = Some(End::Killed(text::OUT_OF_TIME));
            return Err(Ended);
        }
        Ok(())
    }

    fn note_kill(&mut self) {
        let is_function = (self.about)().is_function;
        self.ended = Some(End::Killed(if is_function { text::FUNCTION_KILLED } else { text::KILLED }));
    }

    fn run(&mut self, args: Args<'_>) -> Result<(), Ended> {
        let (server, control) = (self.executor.server, self.executor.control());
        let id = match server.registry.lookup(&args) {
            Lookup::Found(id) if server.handlers.has(id) => id,
            _ => {
                self.refuse_unknown(&args);
                return Ok(());
            }
        };
        let ready = self.executor.ready(id, args);
        let (row, mut keys) = (ready.row, SmallVec::<Key<'_>, 4>::new());
        if row.accepts(args.len()) {
            match row.only_key(args) {
                Some(key) => keys.push(server.engine.map.key(key)),
                None => _ = add_keys(&mut keys, server.engine.map, row, &args),
            }
            self.take(&ready, &keys)?;
        }
        if self.is_trial
            && row.has(Flags::WRITE)
            && matches!(ready.bound, Bound::Data(_, Class::Global) | Bound::Control(_, Class::Cursor))
        {
            self.refuse(&text::NOT_DEBUGGED);
            return Ok(());
        }
        if let Some(e) = self.refusal(&control, id, row, args) {
            self.executor.report(0, move |executor| add(&executor.counters.commands[id.index()].rejected, 1));
            self.refuse(&e);
            return Ok(());
        }
        if row.has(Flags::WRITE) {
            if self.is_final && !self.has_written && !self.watch.settles() {
                return self.look();
            }
            self.has_written = true;
        }
        let records = self.executor.scratch.records();
        self.client.is_clean &= matches!(ready.bound, Bound::Data(..));
        self.executor.perform_call(&mut self.client, &control, &ready, &keys, self.meanwhile);
        // Nothing waits in a script: a command that would has answered as after its time.
        if self.client.wait().is_some() {
            self.client.resume();
        }
        if !self.is_logged {
            self.executor.scratch.withhold(records);
            if row.has(Flags::WRITE) {
                self.executor.server.persistence.recovery.end(persistence::recovery::Cause::Unjournaled);
            }
        }
        self.keep_within(control.config.scripting.lua_undo_limit)
    }

    #[cold]
    fn refuse_unknown(&mut self, args: &Args<'_>) {
        // The full lookup logs a warning about commands of well-known modules.
        _ = self.executor.find(args);
        self.refuse(&text::CALL_UNKNOWN);
    }

    #[cold]
    fn refuse(&mut self, e: &Error) {
        self.executor.report_error(e.code());
        self.client.out.error(e);
    }
}

impl Host for Calls<'_, '_> {
    fn call(&mut self, arguments: Args<'_>, reply: &mut Reply) -> Result<(), Ended> {
        // The call before has read the clock. Until the first, the interpreter looks by itself.
        if self.executor.turn.last_end.map_or(self.keeping.is_some(), |now| self.watch.is_due(now)) {
            self.look()?;
        }
        std::mem::swap(&mut self.client.out, reply);
        let rewritten = self.client.fieldsets.as_deref().and_then(|known| fieldsets::with_names(known, &arguments));
        let result = self.run(rewritten.as_ref().map_or(arguments, |it| it.as_args()));
        std::mem::swap(&mut self.client.out, reply);
        result
    }

    fn may_run(&mut self, arguments: Args<'_>) -> Option<bool> {
        let control = self.executor.control();
        let id = self.executor.find(&arguments).ok()?;
        let row = self.executor.server.registry.row(id);
        Some(control.users.check(self.client.user, &asked(&control, &self.client, id, row, arguments)).is_ok())
    }

    fn log(&mut self, level: LogLevel, text: &[u8]) {
        let (count, written) = &mut self.lines;
        *count += 1;
        if *count <= *written {
            return;
        }
        let line = String::from_utf8_lossy(text);
        if self.executor.scripts.withheld.is_on && self.executor.scripts.withheld.has_room_to_log() {
            return self.executor.scripts.withheld.log(level, line.into_owned());
        }
        if self.executor.scripts.provisional.is_some() {
            // The line would be written again after a restart. The script ends at its next look.
            return self.rerun_with_global_lock();
        }
        *written += self.executor.release_log() + 1;
        self.executor.server.host.log(level, &line);
    }

    fn has_global_lock(&self) -> bool {
        self.executor.lease.global().is_some()
    }

    fn rerun_with_global_lock(&mut self) {
        if self.ended.is_none() {
            let _ = self.begin_again_alone();
        }
    }

    fn is_provisional(&self) -> bool {
        self.executor.scripts.provisional.is_some()
    }

    fn shares_rollback(&self) -> bool {
        self.executor.scripts.provisional.is_some_and(|transaction| transaction.has_run_script)
    }

    fn thread(&self) -> usize {
        self.executor.me
    }

    fn log_effects(&mut self, wanted: bool) {
        // The other sites get every write, so the replicas and the AOF of this one must too.
        self.is_logged = wanted || self.executor.server.features.shadows.is_some();
    }

    fn clock(&mut self) -> f64 {
        self.executor.server.engine.clock().nanos() as f64 / 1e9
    }

    fn go_on(&mut self) -> Result<(), Ended> {
        self.look()
    }
}

impl Drop for Calls<'_, '_> {
    fn drop(&mut self) {
        self.executor.op.purpose = self.outer;
        self.executor.scripts.client.take_back(&mut self.client);
    }
}

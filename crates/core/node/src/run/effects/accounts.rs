//! What is told of a command besides its reply: counters, the time it took, its slot's statistics, the command logs, monitors.
//!
//! Commands of one pipeline follow each other without anything between, so the end of one is the beginning of the next, and
//! the clock is read once for each.

use std::sync::atomic::Ordering;

use ::cluster::Slot;
use command::registry::RowId;
use command::row::{Flags, Row};
use command::traits::Traits;
use keyspace::WaitEntry;
use resp::args::Args;
use resp::error::{self, Error};
use session::{Client, Label};

use super::withheld::SMALL_REPORT;
use crate::clients::redact;
use crate::cluster::route;
use crate::control::Control;
use crate::run::{Executor, Purpose, Ready};
use crate::server::LogLevel;
use crate::server::Server;
use stats::commandlog;
use stats::{Counters, add};
use structures::hint::{unlikely, unlikely_some};

/// After a command that ran for so long the next one reads the time.
pub(crate) const LONG_NANOS: u64 = 1_000_000;

/// What the commands of a turn come to. The turn's time is that from its first command to the end of the last, so that no
/// clock is read for it.
#[derive(Default)]
pub(crate) struct TurnAccount {
    /// When the latest command of the pipeline in progress ended.
    pub(crate) last_end: Option<u64>,
    begin: Option<u64>,
    /// The time of the turn's parts before `begin`.
    nanos: u64,
    /// When the latest command began.
    pub(crate) started: u64,
    pub(crate) end: u64,
    pub(crate) commands: u64,
    input: u64,
    output: u64,
}

/// What the request in progress has cost, for `CLUSTER SLOT-STATS`.
#[derive(Default)]
pub(crate) struct Cost {
    /// How long it ran, in nanoseconds.
    ran: Option<u64>,
    /// The bytes that it has added to the journal.
    pub(crate) logged: u64,
    /// The one slot that its script has used.
    pub(crate) script_slot: Option<u16>,
}

/// What some calls of one command add to `INFO commandstats` and the latency histogram.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tally {
    pub calls: u64,
    pub nanos: u64,
    failed: u64,
}

impl Tally {
    /// One call.
    pub fn one(nanos: u64, failed: bool) -> Self {
        Tally { calls: 1, nanos, failed: u64::from(failed) }
    }

    #[inline(always)]
    pub fn add_to(self, all: &Counters, id: RowId) {
        self.add_to_command(all, id);
        add(&all.command_nanos, self.nanos);
        add(&all.processed, self.calls);
    }

    /// The same without the totals over all commands.
    #[inline(always)]
    pub fn add_to_command(self, all: &Counters, id: RowId) {
        let Tally { calls, nanos, failed } = self;
        let counters = &all.commands[id.index()];
        add(&counters.calls, calls);
        add(&counters.nanos, nanos);
        all.times.note_many(id.index(), if calls > 1 { nanos / calls } else { nanos }, calls);
        if failed > 0 {
            add(&counters.failed, failed);
        }
    }
}

impl std::ops::AddAssign for Tally {
    fn add_assign(&mut self, other: Tally) {
        self.calls += other.calls;
        self.nanos += other.nanos;
        self.failed += other.failed;
    }
}

impl Executor<'_> {
    /// The slot to which a request's costs are charged, if they are counted, and whether it is an EXEC, which is charged to
    /// the slot of what was queued.
    pub(crate) fn slot_to_charge(&self, client: &Client, args: &Args<'_>) -> Option<(Slot, bool)> {
        unlikely_some(self.server.cluster.as_ref())?;
        if !self.seen.latest().config.cluster.slot_stats_enabled {
            return None;
        }
        let row = self.server.registry.row(self.find(args).ok()?);
        if !row.accepts(args.len()) {
            return None;
        }
        let is_exec = row.is(Traits::RUNS_QUEUE);
        let slot = match &client.multi {
            Some(multi) if is_exec => multi.slot(),
            _ => route::slot_of(row, args).ok()?,
        };
        Some((Slot::new(slot?)?, is_exec))
    }

    /// The same for a script that has declared no key, once it has run.
    pub(crate) fn slot_of_script(&self) -> Option<(Slot, bool)> {
        let slot =
            unlikely_some(self.op.cost.script_slot).filter(|_| self.seen.latest().config.cluster.slot_stats_enabled)?;
        Some((Slot::new(slot)?, false))
    }

    /// Charges a request that is over, or queued, to a slot. `reply` is how many bytes it has added to the output.
    pub(crate) fn charge(&self, client: &Client, slot: Slot, args: &Args<'_>, is_exec: bool, reply: usize) {
        let Some(node) = &self.server.cluster else { return };
        if client.waits_for_keys() {
            return;
        }
        node.stats.request(slot, args, is_exec);
        let Some(nanos) = self.op.cost.ran else { return };
        let cost = node.stats.of(slot);
        cost.add_time(nanos);
        // Whoever follows has the log sent, or will have.
        let replicas = self.server.replication.replica_count() as u64;
        cost.add_out(reply as u64 + self.op.cost.logged * replicas);
    }

    /// Charges a command that has waited for keys, and has now been answered, to their slot.
    pub(crate) fn charge_wait(&self, waited: &WaitEntry, reply: usize) {
        let Some(node) = self.server.cluster.as_ref().filter(|_| self.seen.latest().config.cluster.slot_stats_enabled)
        else {
            return;
        };
        if let Some(slot) = waited.awaited().next().map(|key| Slot::of(key.bytes)) {
            node.stats.request(slot, &waited.args.as_args(), false);
            node.stats.of(slot).add_out(reply as u64);
        }
    }

    /// What is done by the clock was done, in so many nanoseconds, of which so many were for keys that had expired.
    /// `cut_short`: more of them may have been due than there was time for.
    pub fn account_tick(&mut self, nanos: u64, expiry_nanos: u64, cut_short: bool) {
        add(&self.counters.turns, 1);
        add(&self.counters.loop_nanos, nanos);
        add(&self.counters.clock_nanos, nanos);
        add(&self.counters.expiry_nanos, expiry_nanos);
        add(&self.counters.expiry_cut_short, u64::from(cut_short));
        self.counters.peaks.turn_nanos.raise(nanos);
        self.server.stats.latency.note("expire-cycle", expiry_nanos, self.server.engine.now());
    }

    /// Counts an error reply under its code.
    pub fn note_error(&self, code: &[u8]) {
        debug_assert!(!self.scripts.withheld.is_on, "the errors of a script's calls go through `report_error`");
        self.counters.note_error(code);
    }

    /// Counts the error of a command that a script may have called.
    pub(crate) fn report_error(&mut self, code: &[u8]) {
        if !self.scripts.withheld.is_on {
            return self.note_error(code);
        }
        let code: Box<[u8]> = code.into();
        self.report(code.len(), move |executor| executor.counters.note_error(&code));
    }

    /// How long the latest command ran, in ns; `None` when that was asked before.
    pub fn take_ran(&mut self) -> Option<u64> {
        self.op.cost.ran.take()
    }

    /// The moment at which a command begins: the end of the one before it if both come from one pipeline.
    #[inline]
    pub(crate) fn start_clock(&mut self) -> u64 {
        let now = self.turn.last_end.take().unwrap_or_else(|| self.server.engine.clock().nanos());
        self.turn.begin.get_or_insert(now);
        self.turn.started = now;
        now
    }

    /// When the latest command of this event loop iteration ended, in nanoseconds.
    pub(crate) fn latest_end(&self) -> u64 {
        self.turn.end
    }

    /// Leaves the time until the next command out of the turn's.
    #[inline]
    pub(crate) fn pause_turn(&mut self) {
        self.turn.nanos += self.turn.begin.take().map_or(0, |begin| self.turn.end.saturating_sub(begin));
    }

    /// A turn of the loop is over.
    pub(crate) fn account_turn(&mut self) {
        self.pause_turn();
        let next = TurnAccount { last_end: self.turn.last_end, ..TurnAccount::default() };
        let turn = std::mem::replace(&mut self.turn, next);
        add(&self.counters.turns, 1);
        add(&self.counters.loop_nanos, turn.nanos);
        let peaks = &self.counters.peaks;
        peaks.turn_nanos.raise(turn.nanos);
        peaks.commands.raise(turn.commands);
        peaks.input.raise(turn.input);
        peaks.output.raise(turn.output);
    }

    /// Begins a run of commands that follow each other without anything between.
    pub fn begin_run(&mut self) {
        self.turn.last_end = None;
    }

    /// A command has run: counts it, and takes it into the command logs if it was slow or large.
    /// `start`: when it has begun; `from`: where its reply begins.
    #[inline(always)]
    pub(crate) fn account(&mut self, client: &Client, ready: &Ready<'_>, start: u64, from: usize, failed: bool) {
        let (id, args) = (ready.id, &ready.args);
        let end = self.server.engine.clock().nanos();
        self.turn.last_end = Some(end);
        self.turn.end = end;
        self.turn.commands += 1;
        self.turn.input = self.turn.input.max(client.input.peak() as u64);
        self.turn.output = self.turn.output.max(client.out.len() as u64);
        let nanos = end.saturating_sub(start);
        if unlikely(nanos >= LONG_NANOS) {
            self.lease.renew_now();
            self.server.life.activity[self.me].note_slow_command(nanos);
            let event = if ready.row.has(Flags::FAST) { "fast-command" } else { "command" };
            let now = self.server.engine.now();
            self.report(0, move |executor| executor.server.stats.latency.note(event, nanos, now));
        }
        let tally = Tally::one(nanos, failed);
        if unlikely(self.scripts.withheld.is_on) {
            self.scripts.withheld.count(id, tally);
        } else {
            tally.add_to(self.counters, id);
            crate::clients::count(&client.info.commands, 1);
        }
        let reply = client.out.len().saturating_sub(from);
        if !self.in_exec() {
            self.op.cost.ran = Some(nanos);
        }
        if unlikely(self.server.stats.hot_keys.runs()) {
            self.count_hot_keys(id, nanos, reply, args);
        }
        self.log_if_large(id, nanos, reply, client, args);
    }

    /// Adds a command to the command logs whose threshold it reaches.
    #[inline(always)]
    fn log_if_large(&mut self, id: RowId, nanos: u64, reply: usize, client: &Client, args: &Args<'_>) {
        if commandlog::reaches_any(&self.present().config, nanos, reply, args) {
            self.log_large(id, nanos, reply, client, *args);
        }
    }

    #[cold]
    fn log_large(&mut self, id: RowId, nanos: u64, reply: usize, client: &Client, args: Args<'_>) {
        let (control, row) = (self.control(), self.server.registry.row(id));
        if row.has(Flags::SKIP_COMMANDLOG) {
            return;
        }
        let config = &control.config;
        for (kind, value, max) in commandlog::reached(config, nanos, reply, &args) {
            let entry = commandlog::Entry {
                id: 0,
                at: self.server.engine.now().0,
                value,
                args: commandlog::trimmed(redact::shown(row, &args), args.len(), config),
                peer: client.info.address(),
                name: client.info.texts.lock().label(Label::Name).to_vec(),
            };
            let bytes = entry.args.iter().map(Vec::len).sum::<usize>() + SMALL_REPORT;
            self.report(bytes, move |executor| executor.server.stats.command_logs.add(kind, entry, max));
        }
    }

    #[cold]
    fn count_hot_keys(&mut self, id: RowId, nanos: u64, reply: usize, args: &Args<'_>) {
        let count = move |server: &Server, args: &Args<'_>| {
            let (row, now) = (server.registry.row(id), server.engine.now().0);
            server.stats.hot_keys.count(&*server.host, now, row, args, nanos, reply);
        };
        if !self.scripts.withheld.is_on {
            return count(self.server, args);
        }
        let args = args.to_owned_args();
        self.report(args.heap_bytes(), move |executor| count(executor.server, &args.as_args()));
    }

    /// Logs a slow or large command that could not be logged when it ended.
    pub(crate) fn log_notable(&mut self, client: &Client, id: RowId, args: &Args<'_>, nanos: u64, reply: usize) {
        if nanos >= LONG_NANOS {
            self.server.life.activity[self.me].note_slow_command(nanos);
            let event = if self.server.registry.row(id).has(Flags::FAST) { "fast-command" } else { "command" };
            self.server.stats.latency.note(event, nanos, self.server.engine.now());
        }
        self.log_if_large(id, nanos, reply, client, args);
    }

    /// A client that waited for a key has its reply. How long that took was part of the operation that served it.
    pub(crate) fn note_served(&mut self, client: &Client, args: Args<'_>, reply: usize) {
        let id = RowId(client.info.last_command.load(Ordering::Relaxed) as u16);
        self.log_if_large(id, 0, reply, client, &args);
    }

    /// What a client sent is no request: the log shows a piece of it, unless it is to show nothing of users.
    pub(crate) fn tell_protocol_error(&mut self, client: &Client, e: &Error, input: &[u8]) {
        let who = self.server.describe(&client.info);
        let shown = match self.control().config.general.hide_user_data_from_log {
            true => None,
            false => Some(input),
        };
        let complaint = String::from_utf8_lossy(error::common::protocol_complaint(e));
        let line = log_text::client::protocol_error(&complaint, &who, shown);
        self.server.host.log(LogLevel::Verbose, &line);
    }

    /// Queues the `MONITOR` line of a command that runs a script. It is sent together with the lines of the script's calls, or by
    /// [`Executor::send_monitored`] if the script never starts.
    #[inline]
    pub fn show_script(&mut self, client: &Client, row: &Row, args: Args<'_>) {
        if !self.present().monitors.is_empty() {
            self.scripts.withheld.monitored.push(client.db, &client.info.address(), row, args);
        }
    }

    /// Shows a command to the monitors.
    pub(crate) fn feed_monitors(&mut self, control: &Control, client: &Client, row: &Row, args: Args<'_>) {
        if !row.flags.contains(Flags::SKIP_MONITOR) && !row.flags.contains(Flags::ADMIN) {
            let from = match self.op.purpose {
                Purpose::Script { .. } => "lua".into(),
                _ => client.info.address(),
            };
            self.scripts.withheld.monitored.push(client.db, &from, row, args);
            if !self.scripts.withheld.is_on {
                self.send_lines(control);
            }
        }
    }

    /// Sends the queued `MONITOR` lines.
    #[inline]
    pub fn send_monitored(&mut self) {
        if self.scripts.withheld.monitored.bytes() > 0 && self.scripts.provisional.is_none() {
            let control = self.control();
            self.send_lines(&control);
        }
    }

    fn send_lines(&mut self, control: &Control) {
        let (now, owed) = (self.server.engine.now_micros(), self.server.clients.owed(self.counters));
        self.scripts.withheld.monitored.send(now, owed, &control.monitors);
    }
}

/// Lets CLIENT LIST see which command a client is at.
#[inline]
pub(crate) fn show_command(client: &Client, id: RowId, args: &Args<'_>) {
    client.info.args_bytes.store(args.payload_len() as u64, Ordering::Relaxed);
    client.info.last_command.store(id.index() as u32, Ordering::Relaxed);
}

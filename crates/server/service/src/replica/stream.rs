//! Applies the replication stream on a replica, and handles commands that fail (`propagation-error-behavior`).
//!
//! ```text
//!   SET a │ MULTI INCR b INCR c EXEC │ HSET d │ PUBLISH … │ SET e │ SET f
//!   └───────────────── one run ────────────┘   alone      └─ one run ─┘
//! ```
//!
//! An *operation* is one command or one transaction. The stream arrives in *batches* of parsed operations. The
//! operations at the start of a batch are applied in the first of these ways that is possible:
//!
//! 1. In parallel, on several threads, if the replica is far behind (`parallel.rs`).
//! 2. As a *run*: consecutive operations that have only commands on named keys, so no `PUBLISH` or `FLUSHALL`. A run
//!    locks its shards once, prefetches its keys, and has one journal append and one commit.
//! 3. One at a time. This is also used if a run's shards are contended, or have blocked clients, which must be served
//!    after each operation.
//!
//! # Journaling before applying
//!
//! Normally an operation is applied, and then appended to this replica's journal. But with synchronous replication
//! (`durability replicated`), the primary's clients wait for this replica's acknowledgement. So while applying is slow,
//! another thread journals and acknowledges operations ahead of it (`intake.rs`). The replica is then *lagging*
//! (`is_lagging`): its data are behind its own journal. The primary relies on those operations, so they are applied
//! even during `CLIENT PAUSE`, or after the link has failed.
//!
//! # Records
//!
//! The stream also has *records*: internal entries, such as the announcement of a new shared configuration. They are
//! sent as arguments of `PING`, which Redis replicas ignore.

use ::cluster::Slot;
use command::registry::RowId;
use config::directives::replication::PropagationErrorBehavior as Behavior;
use engine::lease::Taken;
use journal::{History, Journal};
use node::cluster::route;
use node::control::{Control, Pause, PauseReason};
use node::import::{self, Event, Refused, Renamed, Resolved, Source};
use node::run::Executor;
use node::run::execution::busy::NoOtherClients;
use node::server::LogLevel;
use platform::process::Crash;
use platform::replication_id;
use replication::follower::{LinkError, Local};
use replication::stream::Batch;
use resp::args::Args;
use smallvec::SmallVec;
use stats::add;

use super::Applier;
use super::intake::is;

/// The maximum number of operations in a run.
pub(super) const RUN: usize = 32;

/// After a run has found its shards contended or with blocked clients, this many operations are applied one at a time.
const UNITS_ALONE: usize = 256;

impl Applier<'_> {
    /// Applies operations from the start of `batch`, and removes them from it. Returns whether the primary has asked
    /// for an acknowledgement (`REPLCONF GETACK`).
    ///
    /// Leaves the rest in `batch` if it must wait: for `CLIENT PAUSE` to end, for the primary's shared configuration,
    /// or for a failing AOF to become writable. Operations that are journaled already never wait for these. A call that
    /// starts with such operations returns after the last of them, because the link may have failed meanwhile.
    pub(super) fn apply_batch(&mut self, batch: &mut Batch) -> Result<bool, LinkError> {
        let (mut asks, was_lagging, mut left) = (false, self.is_lagging(), batch.size());
        while batch.size() > 0
            && (self.is_lagging() || !was_lagging && !self.awaits_shared_config() && !self.awaits_disk())
        {
            // If value compression is on, compress in proportion to the bytes that the previous round has applied.
            self.executor.compress_applied(std::mem::replace(&mut left, batch.size()) - left);
            if let Some(operations) = self.apply_in_parallel(batch)? {
                batch.take(operations);
                continue;
            }
            let (resolved, operations) = match self.lock_run(batch) {
                Some(run) => run,
                None => (self.lock_first(batch)?, 1),
            };
            // A record that announces a new shared configuration waits until that is fetched (`shared.rs`).
            let may_stop = operations == 1 && !self.is_lagging();
            if self.fetch.as_mut().is_some_and(|fetch| may_stop && fetch.stops_at(self.server, &resolved)) {
                break;
            }
            let (operations, refusal) = self.apply_locked(batch, &resolved, operations)?;
            if operations == 0 {
                // `CLIENT PAUSE` is in effect.
                break;
            }
            asks |=
                operations == 1 && resolved.commands().any(|args| is(&args, 0, b"replconf") && is(&args, 1, b"getack"));
            drop(resolved);
            batch.take(operations);
            // Count down to the next attempt to apply in parallel.
            self.operations_serial = self.operations_serial.saturating_sub(operations);
            if let Some(why) = refusal {
                self.has_diverged = true;
                return Err(LinkError::Refused(why));
            }
        }
        self.executor.compress_applied(left - batch.size());
        Ok(asks)
    }

    /// Locks the run at the start of the batch, if there is one, and returns it with its number of operations.
    fn lock_run<'b>(&mut self, batch: &'b Batch) -> Option<(Resolved<'b>, usize)> {
        if self.operations_alone > 0 || batch.operations().len() < 2 {
            self.operations_alone = self.operations_alone.saturating_sub(1);
            return None;
        }
        let mut run = Resolved::with_capacity(Source::Primary, batch.operations().len().min(RUN));
        let operations =
            batch.operations().take(RUN).take_while(|operation| run.join(self.server, operation.commands())).count();
        if operations < 2 {
            return None;
        }
        match run.lock(&mut self.executor, &mut self.client) {
            Taken::Yes if self.executor.lease.all_shards().all(|shard| shard.waiting.is_empty()) => {
                self.client.request.attempt.reset();
                run.prefetch(&self.executor, &self.client);
                return Some((run, operations));
            }
            Taken::Parked => self.sleep(),
            Taken::Yes | Taken::Again => {}
        }
        self.operations_alone = UNITS_ALONE;
        None
    }

    /// Locks the first operation of the batch, and waits if necessary. Fails if it must not be applied (`obstacle`).
    fn lock_first<'b>(&mut self, batch: &'b Batch) -> Result<Resolved<'b>, LinkError> {
        let commands = batch.operations().take(1).flat_map(|operation| operation.commands());
        let resolved = Resolved::resolve(self.server, Source::Primary, &mut Renamed::default(), commands);
        if let Some(why) = obstacle(self.executor.present(), &resolved, &self.server.journal) {
            add(&self.executor.counters.unexpected_errors, 1);
            return Err(LinkError::Refused(why));
        }
        self.wait_for(|executor, client| resolved.lock(executor, client));
        Ok(resolved)
    }

    /// Applies the first `operations` of the batch, and then journals those that are not journaled yet. Returns how
    /// many have run, and the reason to drop the link if the last one failed.
    ///
    /// During `CLIENT PAUSE` none run, unless the replica is lagging.
    fn apply_locked(
        &mut self,
        batch: &Batch,
        resolved: &Resolved<'_>,
        operations: usize,
    ) -> Result<(usize, Option<String>), LinkError> {
        self.check_current()?;
        let control = self.executor.control();
        if control.pauses[PauseReason::Client as usize].what != Pause::None && !self.is_lagging() {
            self.executor.lease.release();
            return Ok((0, None));
        }
        let (mut refusal, mut size, mut next) = (None, 0, 0);
        // For each operation that has run: where it ends in the batch, in bytes, and the database selected there.
        let mut ends = SmallVec::<_, 32>::new();
        resolved.begin(&mut self.executor);
        for operation in batch.operations().take(operations) {
            let (commands, mut slot) = (next..next + operation.commands().len(), None);
            (next, size) = (commands.end, size + operation.size());
            resolved.run_part(
                commands,
                &mut self.executor,
                &mut self.client,
                &mut NoOtherClients,
                |executor, event| match event {
                    Event::Ran(id, args) if control.config.cluster.slot_stats_enabled => {
                        charge(executor, id, &args, &mut slot)
                    }
                    Event::Ran(..) => {}
                    Event::Refused(args, refused) => {
                        let why = note_failure(executor, &control, args.at(0), &refused);
                        refusal = refusal.take().or(why);
                    }
                },
            );
            ends.push((size, Some(self.client.db)));
            if refusal.is_some() {
                break;
            }
        }
        let end = self.intake.applied(batch, &ends);
        self.executor.lease.all_shards().for_each(|shard| shard.last_offset = end);
        resolved.commit(&mut self.executor, &mut self.client);
        // Keep shard locks for the next operations, unless the link is about to be dropped. Never keep the global lock.
        if self.executor.lease.global().is_some() || refusal.is_some() {
            self.executor.lease.release();
        }
        Ok((ends.len(), refusal))
    }

    /// Switches to a new replication ID and disconnects sub-replicas. The data have diverged from the primary's, so no
    /// partial resync may continue from them.
    pub(super) fn leave_history(&mut self) {
        if self.lock_globally().is_ok() {
            self.server.journal.set_history(History::new(replication_id(&*self.server.host)));
            self.server.disconnect_replicas();
            self.executor.lease.release();
        }
    }
}

/// The reason, if any, to drop the link instead of applying this operation. Stopping before it keeps the data
/// consistent with the primary's.
fn obstacle(control: &Control, resolved: &Resolved<'_>, journal: &Journal) -> Option<String> {
    // The commands after a failed SELECT would go to the wrong database.
    let mut selected = resolved.commands().filter(|args| is(args, 0, b"select")).filter_map(|args| args.get(1));
    if let Some(db) = selected.find(|db| import::database(control, db).is_none()) {
        return Some(log_text::replica::no_database(&db.escape_ascii().to_string()));
    }
    if control.config.replication.propagation_error_behavior != Behavior::Stop {
        return None;
    }
    let record =
        resolved.bad_record().map(|bad| log_text::replica::stops_before_record(&bad.to_string(), journal.end().0));
    record.or_else(|| Some(log_text::replica::stops_before(&resolved.unknown()?.at(0).escape_ascii().to_string())))
}

/// Adds a command to the statistics of its slot. `EXEC` counts for the slot of its transaction.
fn charge(executor: &mut Executor<'_>, id: RowId, args: &Args<'_>, slot: &mut Option<Slot>) {
    let Some(node) = &executor.server.cluster else { return };
    let row = executor.server.registry.row(id);
    let is_exec = row.name() == "exec";
    if !is_exec {
        *slot = route::slot_of(row, args).ok().flatten().and_then(Slot::new).or(*slot);
    }
    if let Some(slot) = slot.filter(|_| is_exec || row.has_keys()) {
        node.stats.request(slot, args, is_exec);
        node.stats.of(slot).add_time(executor.take_ran().unwrap_or(0));
    }
}

/// Records a replicated command that has failed. Returns the reason to drop the link, if any. A writable replica
/// continues, because its data may differ anyway.
fn note_failure(executor: &Executor<'_>, control: &Control, name: &[u8], refused: &Refused) -> Option<String> {
    let (server, config) = (executor.server, &control.config.replication);
    let name = name.escape_ascii().to_string().to_lowercase();
    let reply = match refused {
        // A record that could not be decoded, for example because a newer version wrote it.
        Refused::Unknown(error) if name == "ping" => {
            format!("-{} at offset {}", String::from_utf8_lossy(error), server.journal.end().0)
        }
        Refused::Unknown(_) => "unknown command".to_owned(),
        Refused::Failed(error) => format!("-{}", String::from_utf8_lossy(error)),
    };
    add(&executor.counters.unexpected_errors, 1);
    server.durability.with(|state, at| state.diverge(at));
    match config.propagation_error_behavior {
        Behavior::Stop if config.replica_read_only => return Some(log_text::replica::stops_behind(&name, &reply)),
        Behavior::Panic | Behavior::PanicOnReplicas if config.replica_read_only => {
            server.host.log(LogLevel::Warning, &log_text::replica::command_failed(&name, &reply));
            server.host.log(LogLevel::Warning, &log_text::replica::panicked(&name));
            server.host.crash(Crash::Assertion);
        }
        _ => {}
    }
    if server.replication.with(|state| state.command_missed(&name)) {
        server.host.log(LogLevel::Warning, &log_text::replica::command_failed(&name, &reply));
    }
    None
}

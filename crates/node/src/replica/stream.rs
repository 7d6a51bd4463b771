//! Applies the primary's command stream, and decides what a failed command means (`propagation-error-behavior`).

use ::cluster::Slot;
use command::registry::RowId;
use config::directives::replication::PropagationErrorBehavior as Behavior;
use journal::History;
use platform::process::Crash;
use platform::replication_id;
use replication::follower::{Applied, LinkError};
use replication::stream::Unit;
use resp::args::Args;

use super::Applier;
use crate::cluster::route;
use crate::control::{Control, Pause, PauseReason};
use crate::import::{self, Event, Operation, Refused, Renamed, Source};
use crate::replication::gate;
use crate::run::Executor;
use crate::run::busy::Nobody;
use crate::server::LogLevel;
use stats::add;

impl Applier<'_> {
    pub(super) fn apply_unit(&mut self, unit: &Unit) -> Result<Applied, LinkError> {
        let server = self.server;
        let operation = Operation::resolve(server, Source::Primary, &mut Renamed::default(), unit.commands());
        if let Some(why) = obstacle(self.executor.present(), &operation) {
            add(&self.executor.counters.unexpected_errors, 1);
            return Err(LinkError::Refused(why));
        }
        self.wait_for(|executor, client| operation.lock(executor, client));
        self.check_current()?;
        let control = self.executor.control();
        if control.pauses[PauseReason::Client as usize].what != Pause::None {
            self.executor.lease.release();
            return Ok(Applied::Paused);
        }
        let (mut slot, mut refusal) = (None, None);
        operation.run(&mut self.executor, &mut self.client, &mut Nobody, |executor, event| match event {
            Event::Ran(id, args) if control.config.cluster.slot_stats_enabled => charge(executor, id, &args, &mut slot),
            Event::Ran(..) => {}
            Event::Refused(args, refused) => {
                let why = note_failure(executor, &control, args.at(0), &refused);
                refusal = refusal.take().or(why);
            }
        });
        let (_, end) = server.journal.append_verbatim(&unit.bytes, &[(unit.bytes.len(), Some(self.client.db))]);
        self.executor.lease.all_shards().for_each(|shard| shard.last_offset = end.0);
        let is_keepalive = operation.commands().all(|args| is(&args, 0, b"ping") || is(&args, 0, b"replconf"));
        let keepalive = if is_keepalive { server.replication.keepalive_bytes() + unit.bytes.len() as u64 } else { 0 };
        server.replication.set_keepalive_bytes(keepalive);
        operation.commit(&mut self.executor, &mut self.client);
        if is_keepalive && let Some(roster) = operation.commands().find_map(|args| gate::announced(&args)) {
            server.durability.with(|state, at| state.member.announced(at, &roster));
        }
        if self.executor.lease.world().is_some() || refusal.is_some() {
            self.executor.lease.release();
        }
        if let Some(why) = refusal {
            // The data have diverged from the primary's history, so no server may continue from here.
            self.lock_globally()?;
            server.journal.set_history(History::new(replication_id(&*server.host)));
            server.disconnect_replicas();
            self.executor.lease.release();
            return Err(LinkError::Refused(why));
        }
        Ok(Applied::Done {
            asks: operation.commands().any(|args| is(&args, 0, b"replconf") && is(&args, 1, b"getack")),
        })
    }
}

fn is(args: &Args<'_>, at: usize, word: &[u8]) -> bool {
    args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word))
}

/// Why the link ends before this operation, while the data are still the primary's.
fn obstacle(control: &Control, operation: &Operation<'_>) -> Option<String> {
    // The commands after a failed SELECT would go to the wrong database.
    let mut selected = operation.commands().filter(|args| is(args, 0, b"select")).filter_map(|args| args.get(1));
    if let Some(db) = selected.find(|db| import::database(control, db).is_none()) {
        return Some(log_text::replica::no_database(&db.escape_ascii().to_string()));
    }
    let unknown =
        operation.unknown().filter(|_| control.config.replication.propagation_error_behavior == Behavior::Stop);
    unknown.map(|args| log_text::replica::stops_before(&args.at(0).escape_ascii().to_string()))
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

/// Records a command that has had no effect. Returns why that ends the link, if it does. A writable replica may differ anyway.
fn note_failure(executor: &Executor<'_>, control: &Control, name: &[u8], refused: &Refused) -> Option<String> {
    let (server, config) = (executor.server, &control.config.replication);
    let name = name.escape_ascii().to_string().to_lowercase();
    let reply = match refused {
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

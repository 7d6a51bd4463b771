//! Imports the snapshot file and the AOF into the live keyspace, for [`persistence::load::Reader`].
//!
//! `DEBUG RELOAD` and `DEBUG LOADAOF` hold the global lock from the first byte to the last. At startup it is released after each
//! piece, so that `INFO` and `PING` are answered; no client can write then, because `Control::loading` is set.

use std::sync::Arc;
use std::time::Duration;

use config::Config;
use config::directives::replication::Durability;
use engine::background::Sleeper;
use engine::lease::{Attempt, Taken};
use keyspace::{AccessClock, DbIndex, Space, UnixMillis};
use persistence::load::{Context, Importer, LoadError, Logged, OnRefusal, Refused, delay_micros};
use persistence::origin::Writer;
use persistence::save::SaveError;
use persistence::{Persistence, SlotImports, StoredCatalog};
use platform::disk;
use resp::args::Args;
use resp::error::Error;
use script::Library;
use value::Limits;

use super::Replay;
use super::snapshot::inherit_origin_of_file;
use crate::run::execution::busy::{NoOtherClients, OtherClients};
use crate::run::{Executor, OwnTask};
use crate::server::Server;
use crate::watched;

/// How often `key-load-delay` checks whether it is still set.
const POLL: Duration = Duration::from_millis(10);

/// A server as the loaders see it.
pub struct Loading<'s>(pub &'s Server);

impl Context for Loading<'_> {
    fn persistence(&self) -> &Persistence {
        &self.0.persistence
    }

    fn config(&self) -> Arc<Config> {
        self.0.control.load().config.clone()
    }

    fn limits(&self) -> Limits {
        self.0.control.load().env.limits
    }

    fn is_replica(&self) -> bool {
        self.0.control.load().is_replica()
    }

    fn starts_writable(&self) -> bool {
        let control = Arc::clone(&self.0.control.load());
        let is_unconfirmed = match &control.cluster {
            Some(view) => view.state().has_unverified_data,
            None => self.0.disk.len(disk::path(&watched::file_name(&control))).is_some_and(|len| len > 0),
        };
        let needs_roster = control.config.replication.durability == Durability::Replicated;
        !control.is_replica() && control.authority.allows_own_writes() && !is_unconfirmed && !needs_roster
    }

    fn access_clock(&self, now: UnixMillis) -> AccessClock {
        self.0.engine.access_clock(now)
    }

    fn flush_functions(&self) {
        self.0.functions.flush();
    }

    fn load_function(&self, code: &[u8], replace: bool) -> Result<(), Error> {
        self.0.functions.adopt(code, replace)
    }

    fn check_catalog(&self, record: &value::extension::AuxRecord) -> Result<(), Error> {
        self.0.features.catalog.as_ref().map_or(Ok(()), |owner| owner.check(record))
    }

    fn check_function(&self, code: &[u8]) -> Result<(), Error> {
        Library::name_in(code).map(drop)
    }
}

/// An executor that imports files.
pub struct Files<'c, 's> {
    executor: &'c mut Executor<'s>,
    replay: Replay,
    lock: Lock<'c>,
}

enum Lock<'c> {
    /// A command holds the global lock. The other clients of its thread are served while a long script is replayed.
    Held(&'c mut dyn OtherClients),
    /// It is taken for each piece.
    PerPiece(Arc<Sleeper>, Attempt),
}

impl<'c, 's> Files<'c, 's> {
    /// For a command that holds the global lock.
    pub fn in_command(executor: &'c mut Executor<'s>, meanwhile: &'c mut dyn OtherClients) -> Self {
        Files { executor, replay: Replay::default(), lock: Lock::Held(meanwhile) }
    }

    /// Takes the global lock. The executor's wakes go to `sleeper`.
    pub fn at_startup(executor: &'c mut Executor<'s>, sleeper: Arc<Sleeper>) -> Self {
        let lock = Lock::PerPiece(sleeper, executor.new_attempt(OwnTask::Load));
        let mut files = Files { executor, replay: Replay::default(), lock };
        files.take_lock();
        files
    }

    /// Its executor, which holds the global lock.
    pub fn executor(&mut self) -> &mut Executor<'s> {
        self.executor
    }

    fn take_lock(&mut self) {
        if let Lock::PerPiece(sleeper, attempt) = &mut self.lock {
            while self.executor.lease.take_global_lock(attempt) != Taken::Yes {
                sleeper.sleep();
            }
            attempt.reset();
        }
    }
}

impl Importer for Files<'_, '_> {
    fn space(&mut self) -> Space<'_> {
        self.executor.lease.space(DbIndex(0))
    }

    fn begin_file(&mut self) {
        self.replay = Replay::default();
    }

    fn apply(&mut self, commands: &[Logged<'_>], refused: OnRefusal<'_, LoadError>) -> Result<u64, LoadError> {
        let (before, counters) = (self.replay.commands, self.executor.counters);
        let meanwhile: &mut dyn OtherClients = match &mut self.lock {
            Lock::Held(meanwhile) => *meanwhile,
            Lock::PerPiece(..) => &mut NoOtherClients,
        };
        self.replay.apply(self.executor, commands, meanwhile, &mut |command, refusal| {
            stats::add(&counters.unexpected_errors, 1);
            refused(command, refusal)
        })?;
        Ok(self.replay.commands - before)
    }

    fn execute(&mut self, args: Args<'_>) -> Result<(), Refused> {
        self.replay.execute(self.executor, args)
    }

    fn flush(&mut self) {
        super::flush(self.executor);
        self.executor.server.functions.flush();
    }

    fn save(&mut self) -> Result<(), SaveError> {
        let server = self.executor.server;
        server.persistence.save_now(&mut self.executor.dataset())
    }

    fn inherit(&mut self, writer: Writer) {
        inherit_origin_of_file(self.executor, writer);
    }

    fn open_slot_imports(&mut self, imports: &SlotImports) {
        if let Some(node) = &self.executor.server.cluster {
            node.load_imports(imports);
        }
    }

    fn restore_site(&mut self, state: Option<&[u8]>) {
        super::restore_shadows(self.executor, state);
    }

    fn restore_catalog(&mut self, catalog: &StoredCatalog) {
        self.executor.restore_catalog(catalog);
    }

    fn pause(&mut self, keys: u64) -> Result<(), LoadError> {
        // The keys of a snapshot are in no operation that would commit them.
        self.space().publish_changes();
        if let Lock::Held(_) = self.lock {
            return Ok(());
        }
        let server = self.executor.server;
        self.executor.lease.release();
        let began = server.engine.clock().nanos();
        loop {
            if server.is_over() {
                return Err(LoadError::Aborted);
            }
            let delay = delay_micros(server.control.load().config.snapshot.key_load_delay, keys);
            match delay.saturating_sub(u128::from((server.engine.clock().nanos() - began) / 1000)) {
                0 => break,
                left => server.disk.pause(Duration::from_micros(left.min(POLL.as_micros()) as u64)),
            }
        }
        self.take_lock();
        Ok(())
    }

    fn was_flushed(&self) -> bool {
        self.executor.server.replication.with(|state| state.is_hollow())
    }
}

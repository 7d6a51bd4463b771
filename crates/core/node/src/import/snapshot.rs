//! Imports a primary's snapshot into a staging keyspace, which then replaces the data in one step.

use std::sync::Arc;

use keyspace::DbIndex;
use persistence::load::{Loader, Options, SnapshotError, Summary};
use persistence::origin::Writer;
use persistence::recovery::Cause;
use persistence::staging::Staging;
use rdb::{Acceptance, Header};

use super::Loading;
use crate::run::{Executor, Purpose};
use crate::server::{LogLevel, Server};

/// A snapshot that is being decoded. It takes no lock.
pub struct Snapshot {
    loader: Loader,
    staging: Staging,
}

/// A completely decoded snapshot.
pub struct Staged {
    staging: Staging,
    /// Its auxiliary fields, functions and counts.
    pub told: Summary,
    /// Its header, if a restart would load the same data from its bytes.
    pub reloadable: Option<Header>,
}

impl Snapshot {
    /// Starts a snapshot. A trial keeps no key: it costs the time of a load and the memory of one value.
    pub fn new(executor: &mut Executor<'_>, is_trial: bool) -> Self {
        if !is_trial {
            // The new data get a dictionary of their own.
            executor.server.engine.compression.compressor.reset();
        }
        let staging = Staging::new(executor.server.engine.map, usize::from(executor.control().env.databases))
            .with_compression(&executor.server.engine.compression)
            .with_templates(&executor.server.engine.templates);
        let options = Options { keep_expired: true, from_primary: true, is_trial, ..Options::default() };
        Snapshot { loader: Loader::new(&Loading(executor.server), options), staging }
    }

    /// Decodes the next bytes, and returns how many keys they completed.
    pub fn feed(&mut self, server: &Server, bytes: &[u8]) -> Result<u64, SnapshotError> {
        let before = self.loader.keys();
        self.loader.feed(&Loading(server), &mut self.staging.space(DbIndex(0), server.engine.now()), bytes)?;
        Ok(self.loader.keys() - before)
    }

    /// There are no more bytes.
    pub fn finish(self, server: &Server) -> Result<Staged, SnapshotError> {
        let Snapshot { loader, mut staging } = self;
        // A restart is stricter than a link, and reads commands from whatever follows the snapshot.
        let header = loader.header().filter(|header| header.is_accepted(Acceptance::Strict));
        let header = header.filter(|_| loader.is_done() && loader.rest().is_empty());
        let finished = loader.finish(&Loading(server), &mut staging.space(DbIndex(0), server.engine.now()));
        match finished {
            Ok(told) => Ok(Staged { staging, reloadable: header.filter(|_| told.left_out == 0), told }),
            Err(why) => {
                server.host.free_dbs(staging.give_up());
                Err(why)
            }
        }
    }

    /// Frees its keys in the background.
    pub fn discard(self, server: &Server) {
        server.host.free_dbs(self.staging.give_up());
    }
}

impl Staged {
    /// Replaces all keys and functions. The executor holds the global lock.
    pub fn install(self, executor: &mut Executor<'_>) -> Summary {
        let server = executor.server;
        flush(executor);
        self.staging.install(&mut executor.lease.space(DbIndex(0)));
        super::restore_shadows(executor, self.told.site_state.as_deref());
        executor.restore_catalog(&self.told.catalog);
        server.functions.flush();
        for code in &self.told.functions {
            if let Err(e) = server.functions.adopt(code, true) {
                server.host.log(LogLevel::Warning, &log_text::snapshot::function(&String::from_utf8_lossy(e.text())));
            }
        }
        self.told
    }

    /// Makes blocked clients look at their keys again after [`Staged::install`].
    pub fn wake_blocked_clients(executor: &mut Executor<'_>, db: DbIndex) {
        let is_writable = !executor.control().config.replication.replica_read_only;
        executor.begin(Purpose::Stream);
        for shard in executor.lease.all_shards() {
            if is_writable && !shard.waiting.is_empty() {
                // Such a client may pop what has arrived.
                executor.server.replication.note_local_write();
            }
            shard.waiting.keys().for_each(|(db, key)| executor.scratch.mark_ready(db, key));
        }
        executor.commit(db);
    }

    /// Frees its keys in the background.
    pub fn discard(self, server: &Server) {
        server.host.free_dbs(self.staging.give_up());
    }
}

/// Removes all keys without journaling that. The executor holds the global lock.
pub fn flush(executor: &mut Executor<'_>) {
    let (server, control) = (executor.server, executor.control());
    server.persistence.aof.diverge();
    server.persistence.recovery.end(Cause::Replaced);
    server.persistence.comparisons.data_replaced();
    executor.restore_catalog(&persistence::StoredCatalog::default());
    super::restore_shadows(executor, None);
    let mut space = executor.lease.space(DbIndex(0));
    for db in 0..control.env.databases {
        space.flush(DbIndex(db));
    }
    let gone = std::mem::take(&mut space.detached);
    drop(space);
    server.tracker(executor.counters).tell_all(0);
    match control.config.replication.replica_lazy_flush {
        true => server.host.free_dbs(gone),
        false => drop(gone),
    }
}

/// The data were replaced by those of a snapshot from this writer. The executor holds the global lock.
pub fn inherit_origin(executor: &mut Executor<'_>, writer: Writer) {
    inherit(executor, writer, writer.is_later_redis());
}

/// The same for a file. Any release may have appended to an AOF whose base Redis wrote.
pub(super) fn inherit_origin_of_file(executor: &mut Executor<'_>, writer: Writer) {
    inherit(executor, writer, false);
}

fn inherit(executor: &mut Executor<'_>, writer: Writer, is_later_redis: bool) {
    if let Some(config) = executor.server.persistence.inherit_origin(writer, &executor.control().config) {
        executor.publish_control(|control| *control = control.with_config(Arc::new(config)));
    }
    let env = &executor.control().env_obeying;
    if (env.is_canonical, env.is_from_later_redis) != (writer.is_native(), is_later_redis) {
        executor.publish_control(|control| control.expect_commands(writer.is_native(), is_later_redis));
    }
}

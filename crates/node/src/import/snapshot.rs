//! Imports a primary's snapshot into a staging keyspace, which then replaces the data in one step.

use keyspace::DbIndex;
use persistence::staging::Staging;
use rdb::{Acceptance, Header};

use crate::persistence::loading::{Loader, Told, flush};
use crate::run::{Executor, Purpose};
use crate::server::{LogLevel, Server};

/// A snapshot that is being decoded. It takes no lock.
pub(crate) struct Snapshot {
    loader: Loader,
    staging: Staging,
}

/// A completely decoded snapshot.
pub(crate) struct Staged {
    staging: Staging,
    /// Its auxiliary fields, functions and counts.
    pub told: Told,
    /// Its header, if a restart would load the same data from its bytes.
    pub reloadable: Option<Header>,
}

impl Snapshot {
    /// Starts a snapshot. A trial keeps no key: it costs the time of a load and the memory of one value.
    pub fn new(executor: &mut Executor<'_>, is_trial: bool) -> Self {
        let staging = Staging::new(executor.server.engine.map, usize::from(executor.control().env.databases));
        Snapshot { loader: if is_trial { Loader::that_tries(executor) } else { Loader::of_primary(executor) }, staging }
    }

    /// Decodes the next bytes, and returns how many keys they completed. The error says what cannot be read.
    pub fn feed(&mut self, server: &Server, bytes: &[u8]) -> Result<u64, String> {
        let before = self.loader.keys();
        self.loader.feed_staging(server, &mut self.staging, bytes)?;
        Ok(self.loader.keys() - before)
    }

    /// There are no more bytes.
    pub fn finish(self, server: &Server) -> Result<Staged, String> {
        let Snapshot { loader, mut staging } = self;
        // A restart is stricter than a link, and reads commands from whatever follows the snapshot.
        let header = loader.header().filter(|header| header.is_accepted(Acceptance::Strict));
        let header = header.filter(|_| loader.is_done() && loader.rest().is_empty());
        match loader.finish_staging(server, &mut staging) {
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
    pub fn install(self, executor: &mut Executor<'_>) -> Told {
        let server = executor.server;
        flush(executor);
        self.staging.install(&mut executor.lease.space(DbIndex(0)));
        server.functions.flush();
        for code in &self.told.functions {
            if let Err(e) = server.functions.adopt(server, code, true) {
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

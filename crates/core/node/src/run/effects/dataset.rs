//! The data as the `persistence` crate sees them, and what a flush means for its files.

use command::row::Row;
use keyspace::DbIndex;
use persistence::save::SaveError;
use persistence::{Dataset, StoredCatalog};

use crate::control::Control;
use crate::run::Executor;
use crate::server::Server;

impl Executor<'_> {
    /// What a snapshot or an export starts from. The executor holds the global lock.
    pub fn dataset(&mut self) -> Dataset<'_> {
        let (server, now) = (self.server, self.lease.now());
        assert!(
            self.lease.pin_journal() || Server::skips_pin("bgrewriteaof"),
            "a snapshot starts with all stored writes applied"
        );
        let control = self.control();
        let named_view = control.cluster.as_ref().filter(|_| control.config.cluster.name.is_some());
        Dataset {
            map: server.engine.map,
            config: self.control().config.clone(),
            now,
            access_clock: server.engine.access_clock(now),
            functions: server.functions.codes(),
            changes: server.stats.changes(),
            history: server.history_to_store(),
            data_offset: server.data_offset.get(server.journal.history().id),
            has_local_writes: server.replication.has_local_writes(),
            times_put_back: server.cluster.as_ref().map_or(0, |node| node.aside.times_put_back()),
            slot_imports: server
                .cluster
                .as_ref()
                .zip(control.cluster.as_deref())
                .map_or_default(|(node, view)| node.save_imports(view)),
            node_id: named_view.map(|view| view.me().id.to_string()),
            site_state: server.features.shadows.as_ref().map(|owner| owner.save()),
            catalog: server.features.catalog.as_ref().map_or_default(|owner| owner.save()),
            shards: self.lease.all_shards().collect(),
        }
    }

    /// Replaces the definitions of indexes. The executor holds the global lock.
    pub fn restore_catalog(&mut self, catalog: &StoredCatalog) {
        if let Some(owner) = &self.server.features.catalog {
            owner.restore(&mut self.lease.space(DbIndex(0)), catalog);
        }
    }

    /// A data command has run under the global lock in `db`. A flush of database 0 drops the indexes, unless an active-active
    /// site has turned it into deletions.
    pub(crate) fn flush_catalog(&mut self, control: &Control, row: &Row, db: DbIndex) {
        if self.server.features.shadows.is_some() && !self.obeys() {
            return;
        }
        if let (Some(owner), ("flushall", _) | ("flushdb", 0)) = (&self.server.features.catalog, (row.fullname, db.0)) {
            owner.flush(&mut self.lease.space(DbIndex(0)), control.cluster.as_deref());
        }
    }

    /// Writes the snapshot file without releasing the global lock.
    pub fn save_now(&mut self) -> Result<(), SaveError> {
        let server = self.server;
        if let Some(node) = &server.cluster {
            node.aside
                .write(&*server.disk, &self.control(), Some(node.aside.times_put_back()))
                .map_err(SaveError::SetAside)?;
        }
        let result = server.persistence.save_now(&mut self.dataset());
        if !self.scratch.is_empty() {
            // The snapshot has this transaction's writes, which the journal gets only after it.
            server.persistence.recovery.end(persistence::recovery::Cause::Unjournaled);
        }
        result
    }

    /// The same for a data set that has just been emptied. The disk thread writes the file, and the reply waits for it.
    fn save_emptied(&mut self) -> Result<(), SaveError> {
        let server = self.server;
        let write = server.persistence.save_later(&mut self.dataset())?;
        let times_put_back = server.cluster.as_ref().map(|node| node.aside.times_put_back());
        self.await_files(server.files.submit(move |server| {
            let aside = server.cluster.as_ref().map(|node| &node.aside);
            let kept = aside.map_or(Ok(()), |aside| aside.write(&*server.disk, &server.control.load(), times_put_back));
            if kept.is_err() || write(&server.persistence).is_err() {
                server.persistence.schedule_save();
            }
        }));
        Ok(())
    }

    /// A data command has run under the global lock in `db`. If it is `FLUSHALL` and there are save points, the snapshot file is
    /// emptied too: before the reply if the command ran `alone`, otherwise by the next save.
    pub(crate) fn follow_flush(&mut self, control: &Control, row: &Row, db: DbIndex, alone: bool) {
        let server = self.server;
        if let Some(node) = &server.cluster {
            node.aside.follow_flush(&*server.host, row, db);
            if matches!(row.fullname, "flushall" | "flushdb") {
                server.report_migration(::cluster::Report::Flushed { slots: None });
            }
        }
        if row.fullname != "flushall" {
            return;
        }
        server.persistence.cancel_flushed();
        server.persistence.recovery.flushed();
        if control.config.snapshot.save.is_empty() {
            return;
        }
        let can_save = alone && server.persistence.running().is_none() && self.lease.pin_journal();
        if !(can_save && self.save_emptied().is_ok()) {
            server.persistence.schedule_save();
            server.host.wake_control();
        }
    }
}

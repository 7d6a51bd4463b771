//! Starting a save: its export, its metadata and its job. All of it happens under the global lock.

use std::sync::Arc;

use platform::{disk, replication_id};
use rdb::Version;
use rdb::encode::{Checksum, Form};

use super::job::{Job, SaveJob};
use super::metadata::{Metadata, annotations};
use super::{BeginError, Cancelled, Current, Target};
use crate::export::{self, Export, ExportError, Request, Scope};
use crate::records::Records;
use crate::transfer::Transfer;
use crate::version::ReplicaFormat;
use crate::{Dataset, Persistence};

impl Persistence {
    /// Starts writing the snapshot file.
    pub fn begin_save(&self, data: &mut Dataset<'_>) -> Result<(), BeginError> {
        self.begin_dump(data, false)
    }

    /// `is_early`: only the recovery log has asked for it.
    pub(super) fn begin_dump(&self, data: &mut Dataset<'_>, is_early: bool) -> Result<(), BeginError> {
        let target = Target::Dump(disk::path(&data.config.snapshot.dbfilename).into());
        self.begin(data, target, Vec::new(), is_early)
    }

    /// Starts an AOF rewrite.
    pub fn begin_rewrite(&self, data: &mut Dataset<'_>) -> Result<(), BeginError> {
        if self.running().is_some() {
            return Err(BeginError::Busy);
        }
        let path = self.aof.begin_rewrite(&data.config);
        if data.has_local_writes {
            self.aof.base_diverges();
        }
        let is_rdb = data.config.aof.aof_use_rdb_preamble;
        self.begin(data, Target::AofBase { path, is_rdb }, Vec::new(), false)
    }

    /// Counts a rewrite that could not start.
    pub fn refuse_rewrite(&self) {
        self.saves.lock().rewrites.refused();
    }

    /// Starts the snapshot of a full sync, with `extra` auxiliary fields. Replicas join it before the global lock is released.
    pub fn begin_sync(
        &self,
        data: &mut Dataset<'_>,
        format: ReplicaFormat,
        streamed: bool,
        extra: Metadata,
    ) -> Result<Arc<Transfer>, BeginError> {
        let transfer = Transfer::new(&self.journal, replication_id(&*self.platform.host), format, streamed);
        self.platform.log_step(log_text::primary::snapshot_for(if streamed { "replicas sockets" } else { "disk" }));
        if streamed {
            self.begin(data, Target::SyncStream(transfer.clone()), extra, false)?;
            self.platform.log_step(log_text::primary::transfer_started(self.platform.host.process().pid));
            self.transfers.set_streaming(&transfer);
        } else {
            let config = &data.config;
            // Absolute, because `dir` may change before the file is complete.
            let name = format!("temp-sync-{}-{}.rdb", transfer.start().offset, data.now.0);
            let path = disk::path(&config.general.dir).join(name);
            let keep = format.is_that_of_files(config)
                && !config.snapshot.save.is_empty()
                && !config.snapshot.rdb_del_sync_files;
            self.begin(data, Target::SyncFile { path, keep, transfer: transfer.clone() }, extra, false)?;
        }
        Ok(transfer)
    }

    /// Starts an export with the content of a snapshot file, which the caller drives on its own thread.
    pub fn begin_backup(&self, data: &mut Dataset<'_>) -> Result<Export, ExportError> {
        if self.running().is_some() {
            return Err(ExportError::Busy);
        }
        let form = Records::Rdb(Form { version: self.file_version(data), compress: true });
        let metadata = self.aux_fields(data, false);
        self.exports.begin(data, Request { scope: Scope::Keyspace, form, metadata, tail: false, may_sleep: true })
    }

    /// A complete transfer without keys, for `REPLCONF rdb-filter-only`.
    pub fn sync_without_keys(&self, data: &Dataset<'_>, with_functions: bool) -> Arc<Transfer> {
        let transfer = Transfer::new(&self.journal, replication_id(&*self.platform.host), ReplicaFormat::FOR_ALL, true);
        let form =
            Records::Rdb(Form { version: Version::COMMON, compress: data.config.snapshot.rdbcompression.is_on() });
        let functions = if with_functions { &data.functions[..] } else { &[] };
        let mut bytes = export::head(form, &self.aux_fields(data, false), functions);
        Form::eof(&mut bytes);
        let mut checksum = Checksum::new(data.config.snapshot.rdbchecksum);
        checksum.update(&bytes);
        bytes.extend_from_slice(&checksum.finish());
        transfer.push(bytes.into());
        transfer.end(true);
        transfer
    }

    fn begin(&self, data: &mut Dataset<'_>, target: Target, extra: Metadata, is_early: bool) -> Result<(), BeginError> {
        let mut state = self.saves.lock();
        if self.running_in(&state).is_some() {
            return Err(BeginError::Busy);
        }
        let version = target.transfer().map_or_else(|| self.file_version(data), |transfer| transfer.format().version());
        let is_rewrite = matches!(target, Target::AofBase { .. });
        let (form, metadata) = match target {
            Target::AofBase { is_rdb: false, .. } => (Records::Commands, annotations(data)),
            _ => {
                let form = Form { version, compress: data.config.snapshot.rdbcompression.is_on() };
                (Records::Rdb(form), [self.aux_fields(data, is_rewrite), extra].concat())
            }
        };
        // The AOF writer and each replica read the journal's tail themselves.
        let request = Request { scope: Scope::Keyspace, form, metadata, tail: false, may_sleep: true };
        let began = self.platform.clock.nanos();
        let export = self.exports.begin(data, request).map_err(|_| BeginError::Busy)?;
        state.history.last_start_nanos = self.platform.clock.nanos() - began;
        state.history.started += 1;
        match &target {
            Target::Dump(_) => {
                (state.last_try, state.scheduled, state.is_save_promised) = (data.seconds(), false, false)
            }
            Target::AofBase { .. } => state.rewrites.begun += 1,
            Target::SyncFile { transfer, .. } | Target::SyncStream(transfer) => transfer.set_keys(export.keys()),
        }
        let may_lack_keys = target.may_lack_keys(state.then_exit, self.aof.is_incomplete());
        let cancelled = Cancelled::default();
        let is_dump = matches!(target, Target::Dump(_) | Target::SyncFile { keep: true, .. });
        let cut = is_dump.then(|| self.recovery.cut(&data.config, is_early));
        state.current = Some(Current {
            cut: cut.clone(),
            target: target.clone(),
            since: data.seconds(),
            changes: data.changes,
            end: self
                .journal
                .has_backlog()
                .then(|| (data.history.last_written(self.journal.end()), self.journal.end())),
            keys: export.keys(),
            spool: export.spool(),
            cancelled: cancelled.clone(),
        });
        let is_quiet = state.quiet;
        drop(state);
        if !is_quiet {
            let text = if is_rewrite { log_text::aof::REWRITE_STARTED } else { log_text::snapshot::BACKGROUND_STARTED };
            if target.transfer().is_some() { self.platform.log_step(text) } else { self.platform.notice(text) }
        }
        let job = SaveJob { export, target, cut, cancelled, times_put_back: data.times_put_back, may_lack_keys };
        self.jobs.submit(Job::Save(Box::new(job)));
        Ok(())
    }
}

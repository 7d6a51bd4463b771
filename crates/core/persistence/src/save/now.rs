//! Writing the snapshot file under the global lock, for `DEBUG RELOAD` and `FLUSHALL`. Running exports are not disturbed.

use config::Config;
use keyspace::shadow::Layer;
use platform::disk::{self, DiskError, Making};
use rdb::encode::{Checksum, Form};

use super::SaveError;
use crate::missing::Missing;
use crate::records::Records;
use crate::recovery::{Cut, Ends, Fingerprint};
use crate::{Dataset, Persistence, export};

/// Bytes that are gathered before a write.
const WRITE: usize = 256 * 1024;

impl Persistence {
    /// Writes the snapshot file and returns when it is on disk. It fails if the RDB version cannot store every key.
    pub fn save_now(&self, data: &mut Dataset<'_>) -> Result<(), SaveError> {
        let file = self.platform.disk.create(disk::path(&data.config.snapshot.dbfilename), Making::default());
        let mut file = file.map_err(SaveError::Write)?;
        let mut ends = Ends::default();
        self.encode_now(data, &mut |bytes| {
            ends.update(bytes);
            file.write(bytes)
        })?;
        let cut = self.recovery.cut(&data.config, false);
        self.place_now(&cut, &data.config, ends.fingerprint(), data.changes, || file.commit())
    }

    /// Encodes the snapshot file of a data set that has just been emptied. Returns the job that writes it.
    pub fn save_later(
        &self,
        data: &mut Dataset<'_>,
    ) -> Result<impl FnOnce(&Self) -> Result<(), SaveError> + use<>, SaveError> {
        let (mut file, changes) = (Vec::new(), data.changes);
        self.encode_now(data, &mut |bytes| {
            file.extend_from_slice(bytes);
            Ok(())
        })?;
        let path = disk::path(&data.config.snapshot.dbfilename).to_owned();
        let (cut, config) = (self.recovery.cut(&data.config, false), data.config.clone());
        Ok(move |this: &Self| {
            this.place_now(&cut, &config, Fingerprint::of_bytes(&file), changes, || {
                this.platform.disk.replace(&path, &file)
            })
        })
    }

    fn encode_now(
        &self,
        data: &mut Dataset<'_>,
        out: &mut dyn FnMut(&[u8]) -> disk::Result<()>,
    ) -> Result<(), SaveError> {
        let config = data.config.clone();
        let form =
            Records::Rdb(Form { version: self.file_version(data), compress: config.snapshot.rdbcompression.is_on() });
        let mut checksum = Checksum::new(config.snapshot.rdbchecksum);
        let mut write = |bytes: &mut Vec<u8>| -> Result<(), DiskError> {
            checksum.update(bytes);
            out(bytes).map(|()| bytes.clear())
        };
        let mut bytes = export::head(form, &self.aux_fields(data, false), &data.functions);
        data.write_state(form, &mut bytes);
        let (accesses, mut missing) = (data.accesses(), Missing::default());
        for (db, (keys, expires)) in data.sizes() {
            Form::select_db(&mut bytes, u64::from(db.0));
            Form::resize_db(&mut bytes, keys, expires);
            for view in data.shards.iter().flat_map(|shard| shard.db(db).views()) {
                let meta = accesses.meta(view.expire().map(|at| at.0), view.access());
                if form.record(&mut bytes, &view.key(), &meta, view.payload()).is_err() {
                    missing.note(db, &view.key());
                }
                if bytes.len() >= WRITE {
                    write(&mut bytes).map_err(SaveError::Write)?;
                }
            }
        }
        for (db, part) in data.parts() {
            let Layer::Shadows(db) = Layer::of(db, data.databases()) else { continue };
            Form::select_db(&mut bytes, u64::from(db.0));
            for view in part.views() {
                form.shadow(&mut bytes, &view.key(), view.payload());
                if bytes.len() >= WRITE {
                    write(&mut bytes).map_err(SaveError::Write)?;
                }
            }
        }
        if !missing.is_empty() {
            return Err(SaveError::Lacking(missing));
        }
        Form::eof(&mut bytes);
        write(&mut bytes).map_err(SaveError::Write)?;
        out(&checksum.finish()).map_err(SaveError::Write)
    }

    /// Puts a snapshot with the first `changes` in place by `commit`, unless a later one is there.
    fn place_now(
        &self,
        cut: &Cut,
        config: &Config,
        fingerprint: Fingerprint,
        changes: u64,
        commit: impl FnOnce() -> disk::Result<()>,
    ) -> Result<(), SaveError> {
        let Some(result) = self.recovery.place(cut, Some(fingerprint), commit) else { return Ok(()) };
        result.inspect_err(|_| self.recovery.snapshot_failed(cut)).map_err(SaveError::Write)?;
        if cut.supersedes_aof && !self.aof.is_on() {
            self.aof.retire_command(config);
        }
        self.count_saved(changes);
        let mut state = self.saves.lock();
        (state.history.last_save, state.history.last_ok, state.history.file_end) = (self.seconds(), true, None);
        drop(state);
        self.platform.notice(log_text::snapshot::SAVED);
        Ok(())
    }
}

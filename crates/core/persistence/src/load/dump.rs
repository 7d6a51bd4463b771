//! A start from the snapshot file.

use std::path::Path;

use config::Config;
use platform::disk;

use super::{LoadError, Options, Reader, Recovery, Summary};

/// Loads the snapshot file of a server without an AOF. `began` is the time of the start, in microseconds.
pub(super) fn recover_dump(reader: &mut Reader<'_>, config: &Config, began: u64) -> Result<Recovery, LoadError> {
    let Some(summary) = recover_snapshot(reader, disk::path(&config.snapshot.dbfilename), true)? else {
        return Ok(Recovery::Clean);
    };
    reader.platform.notice(log_text::snapshot::loaded_in((reader.platform.micros() - began) as f64 / 1e6));
    let is_cache = config.snapshot.save.is_empty() && !config.replication.repl_sync_guard;
    let is_leftover = is_cache && reader.server.is_replica() && summary.history.is_none();
    Ok(if is_leftover { Recovery::Leftover } else { Recovery::Clean })
}

/// `resume_journal`: replicas may continue from the position in the file.
pub(super) fn recover_snapshot(
    reader: &mut Reader<'_>,
    dump: &Path,
    resume_journal: bool,
) -> Result<Option<Summary>, LoadError> {
    let (server, platform) = (reader.server, reader.platform);
    reader.persistence.loading.begin(platform.clock.unix_millis() / 1000, platform.disk.len(dump).unwrap_or(0));
    // A replica is sent a DEL for what expires. The base of an AOF is loaded again later, and needs that DEL as well.
    // A DEL would raise an offset that is yet to be compared, and a snapshot would keep it across another restart.
    let keep_expired = !server.starts_writable() || !resume_journal;
    let options = Options { keep_expired, expire_fields: !keep_expired, resume_journal, ..Options::default() };
    reader.snapshot(dump, options).map_err(|error| {
        if let LoadError::Aborted = error {
            return error;
        }
        if error.to_string().starts_with(log_text::snapshot::DAMAGED) {
            platform.warning(log_text::snapshot::TERMINATING);
        }
        LoadError::Startup(disk::path(&server.config().general.dir).join(dump), Box::new(error))
    })
}

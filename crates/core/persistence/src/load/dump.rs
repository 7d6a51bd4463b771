//! A start from the snapshot file and its recovery log.

use std::path::Path;

use config::Config;
use keyspace::UnixMillis;
use platform::{disk, replication_id};
use roster::weaken::{Rule, is_weak};

use super::replay::{Failure, Replayed, replay};
use super::{LoadError, Options, Reader, Recovery, Summary};
use crate::recovery::Chain;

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

/// Loads the snapshot file and its log. With `resume_journal`, replicas may continue from their end. Without it, the snapshot file
/// has all the data afterwards, so that it can become the base of an AOF.
pub(super) fn recover_snapshot(
    reader: &mut Reader<'_>,
    dump: &Path,
    resume_journal: bool,
) -> Result<Option<Summary>, LoadError> {
    let (server, platform, recovery) = (reader.server, reader.platform, &reader.persistence.recovery);
    let (now, len) = (platform.clock.unix_millis(), platform.disk.len(dump).unwrap_or(0));
    reader.persistence.loading.begin(now / 1000, len);
    let (mut found, chain) = recovery.find(&server.config(), &mut || reader.importer.pause(0))?;
    let Some(chain) = chain else {
        // A replica is sent a DEL for what expires. The base of an AOF is loaded again later, and needs that DEL as well.
        // A DEL would raise an offset that is yet to be compared, and a snapshot would keep it across another restart.
        found.loaded_at = (server.starts_writable() && resume_journal).then_some(UnixMillis(now));
        let summary = load(reader, dump, found.loaded_at, resume_journal)?;
        recovery.loaded(found, None);
        return Ok(summary);
    };
    let (mut summary, replayed) = load_with_log(reader, dump, &chain)?;
    let history = replayed.identity.history.map(|history| history.up_to(replayed.end.offset));
    let is_as_logged = !reader.importer.was_flushed() && replayed.files > 0;
    found.loaded_at = chain.base.loaded_at;
    found.end = (replayed.files > 0).then_some(replayed.end);
    found.position = history.map(|history| (history.id, replayed.end.offset));
    recovery.loaded(found, Some((&chain, replayed.files.max(1), replayed.commands)));
    summary.history = history.map(Box::new);
    if !resume_journal {
        reader.importer.save().map_err(|error| LoadError::Save(error.to_string()))?;
    } else if let Some(mut history) = history.filter(|_| is_as_logged) {
        let end = replayed.end.offset;
        let data_offset = replayed.identity.data_offset.map_or(end, |offset| offset.min(end));
        reader.persistence.loading.update(|figures| figures.data_offset = Some(data_offset.0));
        if !server.is_replica() {
            // Its replicas may have received more than the log holds.
            history.shift(replication_id(&*platform.host), end);
        }
        replayed.install(&reader.persistence.journal, history);
    }
    Ok(Some(summary))
}

/// Loads the snapshot, and the log up to the first flush with a command that fails.
fn load_with_log(reader: &mut Reader<'_>, dump: &Path, chain: &Chain) -> Result<(Summary, Replayed), LoadError> {
    let (platform, recovery) = (reader.platform, &reader.persistence.recovery);
    let (now, mut flushes) = (platform.clock.unix_millis(), u64::MAX);
    let lens = chain.files.iter().filter_map(|(number, _)| platform.disk.len(&recovery.path_of(*number)));
    let len = lens.chain(platform.disk.len(dump)).sum();
    loop {
        reader.persistence.loading.begin(now / 1000, len);
        // The commands must find the keys that they found when they ran, even if those have expired since.
        let loaded_at = if is_weak(Rule::LogExpiry) { Some(UnixMillis(now)) } else { chain.base.loaded_at };
        let summary = load(reader, dump, loaded_at, false)?.unwrap_or_default();
        match recovery.count_replay(|| replay(reader, chain, flushes))? {
            Ok(replayed) => return Ok((summary, replayed)),
            Err(Failure { flushes: before, error }) => {
                platform.warning(format!(
                    "A command of the recovery log has failed, so the log is loaded up to it: {error}"
                ));
                reader.importer.flush();
                flushes = before;
            }
        }
    }
}

/// Loads the snapshot file, without the keys and fields that have expired by the time `expire_at`.
fn load(
    reader: &mut Reader<'_>,
    dump: &Path,
    expire_at: Option<UnixMillis>,
    resume_journal: bool,
) -> Result<Option<Summary>, LoadError> {
    let (server, platform, expires) = (reader.server, reader.platform, expire_at.is_some());
    let options =
        Options { keep_expired: !expires, expire_fields: expires, expire_at, resume_journal, ..Options::default() };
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

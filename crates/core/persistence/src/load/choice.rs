//! Whether a start loads the snapshot or the AOF, by their [`Lineage`].
//! | The snapshot is | `appendonly yes` | `appendonly no`, and a commanded AOF |
//! |---|---|---|
//! | missing, or not later | AOF | AOF; a refusal if it is of an earlier generation and its file is newer |
//! | later, also by its recovery log | snapshot | snapshot |
//! | level, with a recovery log, and the AOF's file is newer | refusal | refusal |
//! | of another lineage | refusal | the snapshot if its file is newer, and otherwise a refusal |
//! | without a lineage | AOF; the snapshot if the AOF was off and is the older file | the newer file |
//! | written without an AOF, and the AOF has no lineage | AOF; a refusal if it is the older file | snapshot |
//!
//! An AOF is *commanded* from `CONFIG SET appendonly yes` until a snapshot has all its writes, or `SHUTDOWN NOSAVE`. Any other
//! start with `appendonly no` loads the snapshot, because that is how users restore one.

use std::path::PathBuf;

use ::aof::lineage::{AofLineage, Lineage};
use ::aof::{Manifest, Names};
use config::Config;
use platform::disk::{self, Disk};
use rdb::{Decoder, Event};

use super::LoadError;
use crate::aof::FULL_SYNC;

/// The data files in the working directory.
pub(super) struct Candidates {
    pub(super) snapshot: Option<Lineage>,
    pub(super) aof: Option<AofLineage>,
    pub(super) has_aof: bool,
    /// Its directory, or the single file of Redis 6.
    aof_path: PathBuf,
    /// By the times of the files, which prove nothing.
    is_snapshot_newer: bool,
    is_aof_newer: bool,
    /// The AOF was off, and the snapshot's recovery log has been written since.
    is_log_newer: bool,
    /// The snapshot was written beside the AOF's last generation, and a run without the AOF has given it a recovery log.
    has_log: bool,
    /// Another server in the directory is writing the AOF. With `appendonly yes`, that has stopped the start.
    is_in_use: bool,
}

impl Candidates {
    /// Errors are left to the load.
    pub(super) fn find(disk: &dyn Disk, config: &Config) -> Self {
        let (dir, names) = (disk::path(&config.aof.appenddirname), Names::new(&config.aof.appendfilename));
        let in_dir = |name: &[u8]| dir.join(disk::path(name));
        let read = |name: &[u8]| disk.read(&in_dir(name)).ok().flatten();
        let manifest = read(&names.manifest()).and_then(|text| Manifest::parse(&text).ok());
        let last = manifest.as_ref().and_then(|it| it.increments().last().or(it.base()));
        let last = last.map_or_else(|| PathBuf::from(disk::path(names.stem())), |file| in_dir(&file.name));
        let base = manifest.as_ref().map(|it| it.base().map_or(0, |base| base.seq));
        let field = snapshot_fields(disk, config, [Lineage::FIELD])
            .filter(|_| snapshot_fields(disk, config, [FULL_SYNC]).is_none());
        let snapshot = field.and_then(|[text]| Lineage::parse(str::from_utf8(&text).ok()?));
        let aof = read(&names.lineage()).and_then(|file| AofLineage::parse(&file)).filter(|it| Some(it.base) == base);
        let is_level = snapshot.zip(aof).is_some_and(|(it, aof)| it.is_aof_on && it.is_level_with(aof.lineage));
        let was_off = aof.is_some_and(|it| !it.lineage.is_aof_on);
        let (home, dump) = (disk::path(&config.general.dir), disk::path(&config.snapshot.dbfilename));
        Candidates {
            is_aof_newer: !disk.written_after(&last, dump).is_zero(),
            is_log_newer: was_off && crate::recovery::is_written_after(disk, config, &last),
            has_log: is_level && crate::recovery::position(disk, config).is_some(),
            is_in_use: base.is_some() && !config.aof.appendonly && disk.check_aof(home, &in_dir(names.stem())).is_err(),
            snapshot,
            aof,
            aof_path: if manifest.is_some() { dir.into() } else { last.clone() },
            has_aof: disk.len(&in_dir(&names.manifest())).or_else(|| disk.len(&last)).is_some(),
            is_snapshot_newer: [Some(&last), base.and(Some(&in_dir(&names.manifest())))]
                .into_iter()
                .flatten()
                .all(|file| !disk.written_after(dump, file).is_zero()),
        }
    }

    /// Whether there is an AOF, and it is the one to load.
    pub(super) fn prefers_aof(&self, config: &Config) -> Result<bool, LoadError> {
        let is_on = config.aof.appendonly;
        // Without save points, turning the AOF off has asked for no persistence.
        let is_wanted = |aof: AofLineage| {
            let is_own = aof.commanded_by == Some(AofLineage::owner(&config.snapshot.dbfilename)) && !self.is_in_use;
            is_own && (aof.lineage.is_aof_on || !config.snapshot.save.is_empty())
        };
        let conflict = |is_unrelated| LoadError::Conflict {
            snapshot: disk::path(&config.snapshot.dbfilename).into(),
            aof: self.aof_path.clone(),
            is_unrelated,
        };
        match (self.snapshot, self.aof.map(|it| it.lineage)) {
            _ if !self.has_aof || !is_on && !self.aof.is_some_and(is_wanted) => Ok(false),
            // The server has not written such a file after the AOF. It has been restored, or the directory has been copied.
            (Some(snapshot), Some(aof)) if !is_on && self.is_snapshot_newer && snapshot.id != aof.id => Ok(false),
            (Some(snapshot), Some(aof)) if !is_on && self.is_snapshot_newer && snapshot.generation < aof.generation => {
                Err(conflict(false))
            }
            (Some(snapshot), Some(aof)) if snapshot.id != aof.id => Err(conflict(true)),
            (_, Some(aof)) if !aof.is_aof_on && self.is_log_newer => Ok(false),
            (None, Some(aof)) if !aof.is_aof_on && self.is_snapshot_newer => Ok(false),
            (Some(snapshot), Some(aof)) if snapshot.is_after(aof) => Ok(false),
            (Some(_), Some(_)) if self.has_log => {
                if self.is_aof_newer {
                    Err(conflict(false))
                } else {
                    Ok(false)
                }
            }
            (Some(_), Some(_)) => Ok(true),
            _ if !is_on => Ok(!self.is_snapshot_newer),
            (Some(snapshot), None) if !snapshot.is_aof_on && self.is_snapshot_newer => Err(conflict(false)),
            _ => Ok(true),
        }
    }

    /// Whether a start from the snapshot leaves out writes of the AOF. What it saves is then no later version of that AOF.
    pub(super) fn snapshot_forks(&self) -> bool {
        self.snapshot.zip(self.aof).is_some_and(|(snapshot, AofLineage { lineage, .. })| {
            !snapshot.is_after(lineage) && (snapshot.generation < lineage.generation || self.is_aof_newer)
        })
    }
}

/// The values of these auxiliary fields, if the snapshot file begins with them in this order.
pub(super) fn snapshot_fields<const N: usize>(
    disk: &dyn Disk,
    config: &Config,
    names: [&str; N],
) -> Option<[Vec<u8>; N]> {
    let mut head = vec![0; rdb::envelope::HEAD];
    let len = disk.open(disk::path(&config.snapshot.dbfilename)).ok()??.read_at(0, &mut head).ok()?;
    let (mut decoder, mut values) = (Decoder::new(rdb::decode::Options::default()), Vec::new());
    decoder.feed(&head[..len]);
    while let Some(wanted) = names.get(values.len()) {
        match decoder.next().ok()?? {
            Event::Aux { name, value } if name == wanted.as_bytes() => values.push(value.to_vec()),
            Event::Header(_) | Event::Aux { .. } => {}
            _ => return None,
        }
    }
    values.try_into().ok()
}

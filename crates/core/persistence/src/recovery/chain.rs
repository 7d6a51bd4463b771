//! Finds the files of the log that continue the snapshot file as it is now.
//!
//! ```text
//!   log-6 ──────► log-7 ──────► log-8          each links to a place in the one before
//!   names the     names the
//!   old snapshot  present one
//!   (stale)       └────── the chain ──────┘
//! ```

use std::path::Path;

use journal::{ReplId, ReplOffset};
use platform::disk::{Disk, Stamp};
use roster::weaken::{Rule, is_weak};

use super::directory::log_files;
use super::fingerprint::Fingerprint;
use super::format::{Base, Identity, Link, Record, Records};

/// The bytes that are checked between two pauses.
const PIECE: u64 = 4 << 20;

/// What the valid records of one file say.
struct Scanned {
    number: u64,
    /// Its ID and the end of its last flush.
    end: Link,
    previous: Option<Link>,
    /// It is the file that was created, not a copy of it.
    is_original: bool,
    bases: Vec<Base>,
    placed: Vec<(Fingerprint, Stamp)>,
    identity: Identity,
    has_damage: bool,
    has_failed_sync: bool,
}

/// The files to replay.
pub(crate) struct Chain {
    pub(crate) base: Base,
    /// The number of each, and how far it counts.
    pub(crate) files: Vec<(u64, Link)>,
    /// The log has more than these files' valid records.
    pub(super) has_rest: bool,
    /// It may not survive a power failure, so no new writes should depend on it.
    pub(super) has_failed_sync: bool,
    /// The replication ID and offset at its end.
    pub(super) position: Option<(ReplId, ReplOffset)>,
}

/// Why a log is of no use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mismatch {
    Empty,
    Unreadable,
    NoSnapshot,
    OtherSnapshot,
    Restored,
    KilledReplays,
}

impl Mismatch {
    pub(super) fn text(self) -> &'static str {
        match self {
            Mismatch::Empty => "it has no records",
            Mismatch::Unreadable => "it cannot be read",
            Mismatch::NoSnapshot => "its snapshot has been deleted",
            Mismatch::OtherSnapshot => "it continues another snapshot",
            Mismatch::Restored => "its snapshot has been written again, as in a restore",
            Mismatch::KilledReplays => "the server was killed twice while replaying it",
        }
    }

    /// Whether writes are missing that the operator has not discarded.
    pub(super) fn is_loss(self) -> bool {
        matches!(self, Mismatch::Unreadable | Mismatch::KilledReplays)
    }
}

/// Checks all files of the log of the snapshot file at `path`. `snapshot` is that file, if there is one.
pub(super) fn find<E>(
    disk: &dyn Disk,
    path: &Path,
    snapshot: Option<(Fingerprint, Stamp)>,
    pause: &mut dyn FnMut() -> Result<(), E>,
) -> Result<Result<Chain, Mismatch>, E> {
    let (mut files, mut last_foreign) = (Vec::new(), None);
    for (number, path) in log_files(disk, path) {
        match scan(disk, &path, number, pause)? {
            Some(file) => files.push(file),
            // A power failure can leave a new file without its first record.
            None if disk.len(&path) > Some(512) || disk.open(&path).is_err() => last_foreign = Some(number),
            None => {}
        }
    }
    if files.is_empty() {
        return Ok(Err(if last_foreign.is_some() { Mismatch::Unreadable } else { Mismatch::Empty }));
    }
    Ok(link(&files, snapshot).map(|chain| {
        let has_rest = chain.has_rest || last_foreign > chain.files.last().map(|(number, _)| *number);
        Chain { has_rest, ..chain }
    }))
}

fn link(files: &[Scanned], snapshot: Option<(Fingerprint, Stamp)>) -> Result<Chain, Mismatch> {
    let is_base = |base: &Base| match snapshot {
        Some((fingerprint, _)) => base.fingerprint == fingerprint || is_weak(Rule::LogFingerprint),
        None => base.is_pending && files.iter().all(|file| file.placed.is_empty()),
    };
    let roots = files.iter().filter_map(|file| Some((file, *file.bases.iter().rfind(|base| is_base(base))?)));
    // Two snapshots can have the same ends, if they have no checksum.
    let root = roots.max_by_key(|(file, _)| (snapshot.is_some_and(|it| file.placed.contains(&it)), file.number));
    let (mut last, base) = root.ok_or(match snapshot {
        Some(_) => Mismatch::OtherSnapshot,
        None => Mismatch::NoSnapshot,
    })?;
    let (mut chain, mut is_restored) = (Vec::new(), false);
    loop {
        if let Some(placed) = last.placed.iter().rfind(|(fingerprint, _)| *fingerprint == base.fingerprint) {
            // In a copy of the directory, all files are new.
            is_restored = last.is_original && Some(*placed) != snapshot;
        }
        let follows = |link: &Link| link.id == last.end.id && link.offset <= last.end.offset;
        let later = files.iter().filter(|file| file.number > last.number);
        let next = later.filter_map(|file| Some((file, file.previous.filter(follows)?))).next_back();
        chain.push((last.number, next.map_or(last.end, |(_, link)| link)));
        let Some((next, _)) = next else { break };
        last = next;
    }
    if is_restored && !is_weak(Rule::LogFingerprint) {
        return Err(Mismatch::Restored);
    }
    Ok(Chain {
        base,
        files: chain,
        has_rest: last.has_damage || files.iter().any(|file| file.number > last.number),
        has_failed_sync: files.iter().any(|file| file.has_failed_sync),
        position: last.identity.history.map(|history| (history.up_to(last.end.offset).id, last.end.offset)),
    })
}

/// `None` for a file without a first record.
fn scan<E>(
    disk: &dyn Disk,
    path: &Path,
    number: u64,
    pause: &mut dyn FnMut() -> Result<(), E>,
) -> Result<Option<Scanned>, E> {
    let Some(mut records) = disk.open(path).ok().flatten().and_then(|file| Records::new(file).ok()) else {
        return Ok(None);
    };
    let Ok(Some(Record::Start { id, at, previous, file })) = records.next() else { return Ok(None) };
    let mut scanned = Scanned {
        number,
        end: Link { id, offset: at.offset },
        previous,
        is_original: disk.stamp(path).is_some_and(|stamp| stamp.identity() == file),
        bases: Vec::new(),
        placed: Vec::new(),
        identity: Identity::NONE,
        has_damage: true,
        has_failed_sync: false,
    };
    let mut paused_at = 0;
    loop {
        match records.next() {
            Ok(Some(Record::Flush { end, .. })) if end.offset >= scanned.end.offset => scanned.end.offset = end.offset,
            Ok(Some(Record::Identity(identity))) => scanned.identity = *identity,
            Ok(Some(Record::Snapshot(base))) => {
                // The server itself was about to replace that file with an equal one.
                scanned.placed.retain(|(fingerprint, _)| *fingerprint != base.fingerprint);
                scanned.bases.push(base);
            }
            Ok(Some(Record::Placed(fingerprint, stamp))) => scanned.placed.push((fingerprint, stamp)),
            Ok(Some(Record::SyncFailed)) => scanned.has_failed_sync = true,
            Ok(None) => return Ok(Some(Scanned { has_damage: records.has_damage().unwrap_or(true), ..scanned })),
            Ok(Some(Record::Start { .. } | Record::Flush { .. })) | Err(_) => return Ok(Some(scanned)),
        }
        if records.position() - paused_at >= PIECE {
            paused_at = records.position();
            pause()?;
        }
    }
}

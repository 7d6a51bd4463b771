//! After the AOF is loaded: its replication id, offset and backlog, so that a restart needs no full sync.
//!
//! ```text
//!   increments   ───────┬────────────────────────┬─────────────┐
//!                       stream                   checkpoint    end
//!                       └─ backlog, recorded id ─┴─ surplus ───┘
//! ```
//!
//! Only bytes before a checkpoint whose digest matches belong to the recorded history. A *surplus* after it (left by a power failure,
//! appended by Redis, or edited by hand) was loaded as well, so it becomes the start of a new history: a replica that stands at or
//! before the checkpoint receives it, and any other needs a full sync.
//!
//! A primary always continues under a new id, because its replicas may have received more than its files hold.

use std::collections::VecDeque;
use std::path::Path;

use ::aof::position::{self, Checkpoint, Position};
use ::aof::{Item, Manifest, Names, Place, Scanner};
use bytes::Bytes;
use journal::{DbIndex, History, Journal, ReplId, ReplOffset};
use structures::number;

use super::digest::{self, Digest};
use super::messages;
use platform::disk::{self, Disk, DiskError};

const READ: usize = 1 << 20;
/// The backlog is collected in pieces of about this size.
const PIECE: usize = 64 * 1024;
/// No checkpoint bounds the length of a message in the surplus.
const LONGEST_GAP: u64 = 1 << 30;

/// Called between two reads, so that the server answers INFO and PING meanwhile.
pub type Pause<'p, E> = &'p mut dyn FnMut() -> Result<(), E>;

/// What the files say about replication.
pub struct Found {
    /// The digest of all files.
    pub digest: Digest,
    /// Whether there is a position file, other than that of an AOF that was never replicated.
    pub has_file: bool,
    /// That file is [`position::COPIED`], so a missing position is no sign of damage.
    pub is_copied: bool,
    /// That file has checkpoints, and the files match none. So bytes that were synced are missing or changed.
    pub is_altered: bool,
    /// The position, if a checkpoint matches.
    pub recovered: Option<Recovered>,
    /// The replication ID and offset at which the last increment ends, if it was cut before all checkpoints. No
    /// digest covers that increment, so this serves to rank the copy, and never to continue the stream.
    pub cut: Option<(ReplId, ReplOffset)>,
}

/// A position in the replication stream, and the bytes before it.
pub struct Recovered {
    history: History,
    /// The offset of the checkpoint, or of the end of an increment that is shorter.
    verified: ReplOffset,
    backlog: Backlog,
}

/// The newest bytes of the stream.
struct Backlog {
    /// Whole transactions, and the database that the stream is in after them.
    pieces: VecDeque<(Bytes, Option<DbIndex>)>,
    open: Vec<u8>,
    db: Option<DbIndex>,
    /// The offsets of the first byte in `pieces` and of the first in `open`.
    start: u64,
    sealed: u64,
    size: u64,
}

/// Reads the increments of a loaded AOF again. `backlog_size` bytes of the stream are kept.
pub fn find<E: From<DiskError>>(
    disk: &dyn Disk,
    (dir, names, manifest): (&Path, &Names, &Manifest),
    backlog_size: u64,
    pause: Pause<'_, E>,
) -> Result<Found, E> {
    let path = |name: &[u8]| dir.join(disk::path(name));
    let file = disk.open(&path(&names.position())).ok().flatten();
    let mut bytes = [0; position::LEN];
    let len = file.as_ref().and_then(|file| file.read_at(0, &mut bytes).ok()).unwrap_or(0);
    let (position, is_copied) = (Position::parse(&bytes[..len]), &bytes[..len] == position::COPIED);
    let mut checkpoints = position.as_ref().map(|position| position.checkpoints.clone()).unwrap_or_default();
    checkpoints.sort_by_key(|checkpoint| checkpoint.len);
    let base = manifest.base().map(|base| digest::of_base(disk, &path(&base.name), base.name.ends_with(b".rdb")));
    let mut digest = Digest::after(base.transpose()?.unwrap_or(0));
    let increments: Vec<_> = manifest.increments().iter().map(|file| path(&file.name)).collect();
    let mut newest = None;
    for (index, increment) in increments.iter().enumerate() {
        if index > 0 {
            digest.next_increment();
        }
        let matching = hash(disk, increment, &mut digest, &checkpoints, pause)?;
        newest = matching.map(|checkpoint| (index, checkpoint)).or(newest);
    }
    let has_file = file.is_some() && !position.as_ref().is_some_and(|position| position.is_local);
    let (mut recovered, mut cut) = (None, None);
    if let Some((position, (index, checkpoint))) = position.as_ref().zip(newest) {
        recovered = recover(disk, &increments[index..], position, checkpoint, backlog_size, pause)?;
        recovered.take_if(|it| it.verified.0 != checkpoint.offset);
    } else if let Some(position) = position.filter(|position| position.before == Some(digest.before))
        && let Some((last, first)) = increments.last().zip(checkpoints.first())
        && disk.len(last).is_some_and(|len| (position.stream.start..first.len).contains(&len))
    {
        cut = recover(disk, std::slice::from_ref(last), &position, *first, 0, pause)?.map(|it| it.position());
    }
    let is_altered = newest.is_none() && !checkpoints.is_empty();
    Ok(Found { digest, has_file, is_copied, is_altered, recovered, cut })
}

/// Gives `each` a file piece by piece.
fn read<E: From<DiskError>>(
    disk: &dyn Disk,
    path: &Path,
    pause: Pause<'_, E>,
    mut each: impl FnMut(&[u8]),
) -> Result<(), E> {
    let Some(mut file) = disk.open(path)? else { return Ok(()) };
    let mut buffer = vec![0; READ];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(()),
            n => each(&buffer[..n]),
        }
        pause()?;
    }
}

/// Adds an increment to the digest, and returns the last of the checkpoints (sorted by length) that matches it.
fn hash<E: From<DiskError>>(
    disk: &dyn Disk,
    path: &Path,
    digest: &mut Digest,
    checkpoints: &[Checkpoint],
    pause: Pause<'_, E>,
) -> Result<Option<Checkpoint>, E> {
    let (mut ahead, mut len, mut matching) = (checkpoints.iter().peekable(), 0, None);
    let mut take = |mut bytes: &[u8]| {
        while let Some(checkpoint) = ahead.next_if(|checkpoint| checkpoint.len <= len + bytes.len() as u64) {
            let (before, after) = bytes.split_at((checkpoint.len - len) as usize);
            digest.update(before);
            (bytes, len) = (after, checkpoint.len);
            if digest.value() == checkpoint.digest {
                matching = Some(*checkpoint);
            }
        }
        digest.update(bytes);
        len += bytes.len() as u64;
    };
    take(&[]);
    read(disk, path, pause, take)?;
    Ok(matching)
}

/// Collects the backlog from the increment that holds the checkpoint, and from those after it.
fn recover<E: From<DiskError>>(
    disk: &dyn Disk,
    increments: &[std::path::PathBuf],
    position: &Position,
    checkpoint: Checkpoint,
    size: u64,
    pause: Pause<'_, E>,
) -> Result<Option<Recovered>, E> {
    let stream = position.stream;
    let (start, db) = (stream.offset, stream.db.map(DbIndex));
    let mut backlog = Backlog { pieces: VecDeque::new(), open: Vec::new(), db, start, sealed: start, size };
    let (mut verified, mut is_sound) = (start, true);
    for (index, path) in increments.iter().enumerate() {
        let mut scanner = Scanner::new(0);
        // A file is loaded with database 0 selected, wherever the stream is.
        let (mut file_db, mut in_surplus, mut in_transaction) = (DbIndex(0), false, false);
        read(disk, path, pause, |bytes| {
            scanner.feed(bytes);
            while is_sound {
                let at = scanner.offset();
                let (args, place) = match scanner.next() {
                    Ok(Some(Item::Command(args, place))) => (args, place),
                    Ok(Some(Item::Annotation(annotation))) => {
                        let is_recorded = index == 0 && (stream.start..checkpoint.len).contains(&at);
                        if let Some(len) = messages::gap(annotation).filter(|_| is_recorded) {
                            is_sound = len <= checkpoint.offset.saturating_sub(backlog.end());
                            if is_sound {
                                backlog.fill(len, in_transaction);
                                verified = backlog.end();
                            }
                        } else if let Some(len) = messages::gap(annotation).filter(|len| *len <= LONGEST_GAP)
                            && (index > 0 || at >= checkpoint.len)
                        {
                            // Servers compare offsets to find the newest data, so the surplus keeps its length.
                            backlog.fill(len, in_transaction);
                        }
                        continue;
                    }
                    Ok(None) => break,
                    Err(_) => {
                        is_sound = false;
                        break;
                    }
                };
                in_transaction = matches!(place, Place::Opens | Place::Inside);
                let is_surplus = index > 0 || at >= checkpoint.len;
                let selected = args.get(1).filter(|_| args.at(0).eq_ignore_ascii_case(b"select"));
                let selected = selected.and_then(number::parse_i64).map(|db| DbIndex(db as u16));
                file_db = selected.unwrap_or(file_db);
                if is_surplus && !in_surplus {
                    // A SELECT alone changes nothing: the writer may have been killed right after its own.
                    if selected.is_some() {
                        continue;
                    }
                    in_surplus = true;
                    backlog.select(file_db);
                }
                if is_surplus || at >= stream.start {
                    args.encode_into(&mut backlog.open);
                    backlog.db = selected.or(backlog.db);
                    if !in_transaction && backlog.open.len() >= PIECE {
                        backlog.seal();
                    }
                }
                if !is_surplus {
                    verified = backlog.end();
                }
            }
        })?;
    }
    backlog.seal();
    let history = history_of(position, verified).filter(|_| is_sound);
    Ok(history.map(|history| Recovered { history, verified: ReplOffset(verified), backlog }))
}

/// The ids that were valid at an offset.
fn history_of(position: &Position, offset: u64) -> Option<History> {
    let id = ReplId::parse(&position.id)?;
    let Some((second, limit)) = position.second else { return Some(History::new(id)) };
    let mut history = History::new(ReplId::parse(&second)?);
    if limit <= offset {
        history.follow(id, ReplOffset(limit));
    }
    Some(history)
}

impl Backlog {
    fn end(&self) -> u64 {
        self.sealed + self.open.len() as u64
    }

    fn select(&mut self, db: DbIndex) {
        resp::encode::command(&mut self.open, &[&b"SELECT"[..], db.0.to_string().as_bytes()]);
        self.db = Some(db);
    }

    /// Stands in for a Pub/Sub message of `len` bytes. After one that exceeds the backlog, the backlog starts over.
    fn fill(&mut self, len: u64, in_transaction: bool) {
        if len > self.size {
            self.sealed = self.end() + len;
            self.start = self.sealed;
            self.pieces.clear();
            return self.open.clear();
        }
        messages::write_filler(&mut self.open, len as usize);
        if !in_transaction && self.open.len() >= PIECE {
            self.seal();
        }
    }

    /// Ends the open piece, and drops the pieces that the backlog has no room for.
    fn seal(&mut self) {
        self.sealed = self.end();
        self.pieces.push_back((Bytes::from(std::mem::take(&mut self.open).into_boxed_slice()), self.db));
        while let Some((first, _)) = self.pieces.front()
            && self.pieces.len() > 1
            && self.sealed - self.start - first.len() as u64 >= self.size
        {
            self.start += first.len() as u64;
            self.pieces.pop_front();
        }
    }
}

impl Recovered {
    /// The recorded id, and the offset up to which the files are known to hold its history.
    pub fn position(&self) -> (ReplId, ReplOffset) {
        (self.history.id, self.verified)
    }

    /// Bytes that were loaded after the checkpoint.
    pub fn surplus(&self) -> u64 {
        self.backlog.end() - self.verified.0
    }

    /// Starts the journal here. `new_id` is used unless this is a replica whose files hold only the recorded history.
    pub fn install(mut self, journal: &Journal, is_replica: bool, new_id: ReplId) {
        if !is_replica || self.surplus() > 0 {
            self.history.shift(new_id, self.verified);
        }
        let Backlog { pieces, db, start, sealed, .. } = self.backlog;
        journal.restart(self.history, ReplOffset(start), db);
        for (bytes, db) in pieces.iter().filter(|(bytes, _)| !bytes.is_empty()) {
            journal.append_verbatim(bytes, &[(bytes.len(), *db)]);
        }
        journal.written.advance(ReplOffset(sealed));
        journal.fsynced.advance(ReplOffset(sealed));
    }
}

//! After the AOF is loaded: its replication id, offset and backlog, so that a restart needs no full sync.
//!
//! ```text
//!   increments   ───────┬────────────────────────┬─────────────┐
//!                       stream                   verified      end
//!                       └─ backlog, recorded id ─┴─ surplus ───┘
//! ```
//!
//! Only the bytes that `verify.rs` accepts belong to the recorded history. A *surplus* after them (appended by Redis or an earlier
//! release, or a torn tail that the loader has kept) was loaded as well, so it becomes the start of a new history: a replica that
//! stands before it receives it, and any other needs a full sync.
//!
//! A primary always continues under a new id, because its replicas may have received more than its files hold.

use std::collections::VecDeque;
use std::path::Path;

use ::aof::frame::{Key, Line};
use ::aof::position::{self, Position, Stream};
use ::aof::{Item, Manifest, Names, Place, Scanner};
use bytes::Bytes;
use journal::{DbIndex, History, Journal, ReplId, ReplOffset};
use structures::number;

use super::digest::Digest;
use super::index::Index;
use super::messages;
use super::relocation::Prefix;
use super::verify::{Pause, Point, Verifier};
use platform::disk::{Disk, DiskError};

const READ: usize = 1 << 20;
/// The backlog is collected in pieces of about this size.
const PIECE: usize = 64 * 1024;
/// No checkpoint bounds the length of a message in the surplus.
const LONGEST_GAP: u64 = 1 << 30;

/// What a writer needs to continue the files.
pub struct Files {
    pub(super) digest: Digest,
    pub(super) key: Option<Key>,
    /// Their position file has replication IDs, and not only a checksum.
    pub(super) is_kept: bool,
    /// The IDs at their end, if the journal continues from there.
    pub(super) history: Option<History>,
    pub(super) index: Index,
    /// Only trailers state that end.
    pub(super) is_past_checkpoint: bool,
    /// The last increment up to a header that its trailers show to be synced.
    pub(super) synced: Prefix,
}

impl Files {
    /// The journal does not continue from their recorded end.
    pub(crate) fn forget_position(&mut self) {
        (self.history, self.index, self.is_past_checkpoint) = (None, Index::default(), false);
    }
}

/// What the files say about replication.
pub struct Found {
    /// For [`Aof::resume`](super::Aof::resume).
    pub files: Files,
    /// Whether there is a position file, other than that of an AOF that was never replicated.
    pub has_file: bool,
    /// That file is [`position::COPIED`], so a missing position is no sign of damage.
    pub is_copied: bool,
    /// Bytes that were synced are missing or changed.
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
    /// The offset of the last checkpoint or trailer, or of the end of an increment that is shorter.
    verified: ReplOffset,
    /// The files have only expiries and messages after it.
    pub(crate) data_offset: Option<u64>,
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

/// Verifies the increments. `backlog_size` bytes of the stream are kept.
pub fn find<E: From<DiskError>>(
    disk: &dyn Disk,
    files: (&Path, &Names, &Manifest),
    backlog_size: u64,
    pause: Pause<'_, E>,
) -> Result<Found, E> {
    let mut verifier = Verifier::new(disk, files)?;
    verifier.include_history(files.1, files.2);
    conclude(verifier, backlog_size, pause)
}

/// The same with the verifier that has run ahead of the loader.
pub(crate) fn conclude<E: From<DiskError>>(
    verifier: Verifier<'_>,
    backlog_size: u64,
    pause: Pause<'_, E>,
) -> Result<Found, E> {
    let verifier = verifier.finish(pause)?;
    let position = verifier.position.as_ref();
    let first = position.and_then(|position| position.checkpoints.iter().min_by_key(|checkpoint| checkpoint.len));
    let (mut recovered, mut cut) = (None, None);
    let position = position.filter(|position| position.id != ReplId::NONE.digits());
    if let (Some(position), Some((number, _)), Some(end)) = (position, verifier.checkpoint, verifier.end) {
        let header = verifier.index.since(end.offset.saturating_sub(backlog_size)).unwrap_or(&verifier.index.0).first();
        let header = header.and_then(|entry| Some((verifier.number_of(&entry.name)?, entry.stream)));
        recovered = recover(&verifier, header.unwrap_or((number, position.stream)), end, backlog_size, pause)?;
        recovered.take_if(|it| it.verified.0 != end.offset);
    } else if let (Some(position), Some(first), [earlier @ .., last]) = (position, first, &verifier.reached[..])
        && position.before == Some(last.before)
        && !verifier.increments.is_empty()
        && (position.stream.start..first.len).contains(&(verifier.bytes() - last.start))
    {
        let end = Point { byte: last.start + first.len, offset: first.offset };
        cut = recover(&verifier, (earlier.len(), position.stream), end, 0, pause)?.map(|it| it.position());
    }
    let has_file = verifier.position_file.is_some() && !verifier.position.as_ref().is_some_and(|it| it.is_local);
    let is_copied = verifier.position_file.as_deref() == Some(position::COPIED);
    let is_altered = verifier.end.is_none() && first.is_some();
    let has_tail = verifier.end.is_none_or(|end| end.byte < verifier.bytes());
    let kept = verifier.index_of_history(pause)?;
    let headers = verifier.index.0.iter().filter(|header| Some(&header.name) == verifier.increments.last());
    let synced = headers.take_while(|header| header.stream.start <= verifier.synced).last();
    let mut files = Files {
        key: verifier.key(),
        is_kept: position.is_some(),
        history: recovered.as_ref().map(|it| it.history),
        is_past_checkpoint: verifier.end != verifier.checkpoint.map(|(_, point)| point),
        synced: synced.map_or_default(|it| Prefix { len: it.stream.start, digest: it.digest.clone() }),
        digest: verifier.digest,
        index: Index(kept.0.into_iter().chain(verifier.index.0).collect()),
    };
    if has_tail || recovered.is_none() {
        files.forget_position();
    }
    Ok(Found { files, has_file, is_copied, is_altered, recovered, cut })
}

/// Gives `each` a file piece by piece, from byte `at` on.
fn read<E: From<DiskError>>(
    disk: &dyn Disk,
    path: &Path,
    mut at: u64,
    pause: Pause<'_, E>,
    mut each: impl FnMut(&[u8]),
) -> Result<(), E> {
    let Some(file) = disk.open(path)? else { return Ok(()) };
    let mut buffer = vec![0; READ];
    while let len @ 1.. = file.read_at(at, &mut buffer)? {
        each(&buffer[..len]);
        at += len as u64;
        pause()?;
    }
    Ok(())
}

/// Collects the backlog from `stream` on, which is in the increment with the number `first`.
fn recover<E: From<DiskError>>(
    verifier: &Verifier<'_>,
    (first, stream): (usize, Stream),
    end: Point,
    size: u64,
    pause: Pause<'_, E>,
) -> Result<Option<Recovered>, E> {
    let (start, db) = (stream.offset, stream.db.map(DbIndex));
    let mut backlog = Backlog { pieces: VecDeque::new(), open: Vec::new(), db, start, sealed: start, size };
    let (mut verified, mut is_sound) = (start, true);
    for (number, (name, reached)) in verifier.increments.iter().zip(&verifier.reached).enumerate().skip(first) {
        let mut stream_start = if number == first { stream.start } else { 0 };
        // Only the whole file shows in which database a surplus begins: it is loaded with database 0 selected.
        let from = if end.byte < verifier.bytes() { 0 } else { stream_start };
        let mut scanner = Scanner::new(from);
        let (mut file_db, mut in_surplus, mut in_transaction) = (DbIndex(0), false, false);
        read(verifier.disk, &verifier.dir.join(name), from, pause, |bytes| {
            scanner.feed(bytes);
            while is_sound {
                let at = scanner.offset();
                let is_surplus = reached.start + at >= end.byte;
                let (args, place) = match scanner.next() {
                    Ok(Some(Item::Command(args, place))) => (args, place),
                    Ok(Some(Item::Annotation(annotation))) => {
                        match (messages::gap(annotation), Line::parse(scanner.bytes_since(at))) {
                            // Servers compare offsets to find the newest data, so the surplus keeps its length.
                            (Some(len @ ..=LONGEST_GAP), _) if is_surplus => backlog.fill(len, in_transaction),
                            _ if is_surplus || at < stream_start => {}
                            (Some(len), _) if len > end.offset.saturating_sub(backlog.end()) => is_sound = false,
                            (Some(len), _) => {
                                backlog.fill(len, in_transaction);
                                verified = backlog.end();
                            }
                            (_, Some(Line::Header(header))) => stream_start = scanner.offset() + header.added,
                            _ => {}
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
                if is_surplus || at >= stream_start {
                    backlog.open.extend_from_slice(scanner.bytes_since(at));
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
    let data_offset = verifier.data_offset.filter(|_| backlog.end() == verified);
    let verified = ReplOffset(verified);
    let history = verifier.history().or_else(|| history_of(verifier.position.as_ref()?)).filter(|_| is_sound);
    Ok(history.map(|history| Recovered { history: history.up_to(verified), verified, data_offset, backlog }))
}

/// The two IDs in a position file.
fn history_of(position: &Position) -> Option<History> {
    let id = ReplId::parse(&position.id)?;
    let Some((second, limit)) = position.second else { return Some(History::new(id)) };
    let mut history = History::new(ReplId::parse(&second)?);
    history.follow(id, ReplOffset(limit));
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

    /// Bytes that were loaded after the verified part.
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

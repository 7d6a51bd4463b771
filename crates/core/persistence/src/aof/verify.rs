//! Checks the increments against the position file and their own trailers, without parsing commands.
//!
//! ```text
//!   increments   ──────┬───────┬───────┬─────────────┐
//!                  checkpoint  trailers that match   tail
//! ```
//!
//! A checkpoint vouches for the base and all bytes before it. Each trailer that matches extends that. What follows the last one is:
//!
//! | Tail | If |
//! |---|---|
//! | damaged | a later trailer says that some of it was synced |
//! | unframed | it has no trailers, and another program may have appended it (`aof::frame::is_unframed`) |
//! | torn | neither. Unless it has a shape of `tear.rs`, it may also be damage to the last flush |
//!
//! Bytes that differ although the later ones are still in their place have *changed*, as by a flipped bit. An edit that removes a
//! command moves them.
//!
//! The loader keeps the verifier just ahead of itself, so that the disk is read once and no torn command runs.

use std::path::{Path, PathBuf};

use ::aof::annotation::MAX_LINE;
use ::aof::frame::{self, Line, Trailer};
use ::aof::position::{self, Checkpoint, Position, Stream};
use ::aof::{Manifest, Names};
use journal::History;
use platform::disk::{self, Disk, DiskError};

use super::digest::{self, Digest};
use super::index::{Entry, Index};
use super::tear;

const READ: usize = 1 << 20;

/// Called between two reads, so that the server answers INFO and PING meanwhile.
pub type Pause<'p, E> = &'p mut dyn FnMut() -> Result<(), E>;

/// A place between two operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Point {
    /// The bytes of all increments before it.
    pub(super) byte: u64,
    pub(super) offset: u64,
}

/// An increment that the verifier has reached.
#[derive(Clone, Copy)]
pub(super) struct Reached {
    /// The bytes of the increments before it.
    pub(super) start: u64,
    /// The digest of the files before it.
    pub(super) before: u64,
}

/// See the head of this file.
pub struct Verifier<'d> {
    pub(super) disk: &'d dyn Disk,
    pub(super) dir: PathBuf,
    pub(super) increments: Vec<PathBuf>,
    kept: Vec<PathBuf>,
    /// The contents of the position file, if it exists.
    pub(super) position_file: Option<Vec<u8>>,
    pub(super) position: Option<Position>,
    /// The last one is being read.
    pub(super) reached: Vec<Reached>,
    /// How much of it is in `digest`.
    len: u64,
    pub(super) digest: Digest,
    /// The same two at its last match.
    matched: (u64, Digest),
    /// How much of it was synced, by the trailers that match.
    pub(super) synced: u64,
    /// The checkpoints that lie ahead in it, the nearest last.
    ahead: Vec<Checkpoint>,
    /// The last checkpoint that has matched, and the number of its increment.
    pub(super) checkpoint: Option<(usize, Point)>,
    /// Where the verified part ends.
    pub(super) end: Option<Point>,
    /// The last trailer that has matched, and the IDs there.
    framed: Option<Point>,
    history: Option<History>,
    /// That of the last header.
    pub(super) data_offset: Option<u64>,
    /// A header counts only when its trailer has matched.
    header: Option<(Entry, Option<History>, Option<u64>)>,
    pub(super) index: Index,
    has_wrong_trailer: bool,
    is_damaged: bool,
    /// The increment that has changed since its last match, and the length of that match.
    changed: Option<(usize, u64)>,
    /// The length of the last checkpoint that has not matched in this increment.
    missed: Option<u64>,
    buffer: Vec<u8>,
}

/// The contents of a position file, if it can be opened.
pub(super) fn read_position(disk: &dyn Disk, dir: &Path, names: &Names) -> Option<Vec<u8>> {
    let (file, mut bytes) = (disk.open(&dir.join(disk::path(&names.position()))).ok()??, vec![0; position::LEN]);
    let len = file.read_at(0, &mut bytes).unwrap_or(0);
    bytes.truncate(len);
    Some(bytes)
}

impl<'d> Verifier<'d> {
    /// Stands before the first increment.
    pub fn new(disk: &'d dyn Disk, (dir, names, manifest): (&Path, &Names, &Manifest)) -> Result<Self, DiskError> {
        let of_base = |name: &[u8]| digest::of_base(disk, &dir.join(disk::path(name)), name.ends_with(b".rdb"));
        let base = manifest.base().map_or(Ok(0), |base| of_base(&base.name))?;
        let increments = manifest.increments().iter().map(|file| disk::path(&file.name).into()).collect();
        Ok(Self::after_base(disk, dir.into(), increments, read_position(disk, dir, names), base))
    }

    fn after_base(
        disk: &'d dyn Disk,
        dir: PathBuf,
        increments: Vec<PathBuf>,
        position_file: Option<Vec<u8>>,
        base: u64,
    ) -> Self {
        let mut verifier = Verifier {
            disk,
            dir,
            increments,
            position: position_file.as_deref().and_then(Position::parse),
            position_file,
            kept: Vec::new(),
            reached: Vec::new(),
            len: 0,
            digest: Digest::after(base),
            matched: Default::default(),
            synced: 0,
            ahead: Vec::new(),
            checkpoint: None,
            end: None,
            framed: None,
            history: None,
            data_offset: None,
            header: None,
            index: Index::default(),
            has_wrong_trailer: false,
            is_damaged: false,
            changed: None,
            missed: None,
            buffer: Vec::new(),
        };
        verifier.begin_increment(0);
        verifier
    }

    /// Reads up to byte `len` of the increment with this number.
    pub(crate) fn advance<E: From<DiskError>>(
        &mut self,
        number: usize,
        len: u64,
        pause: Pause<'_, E>,
    ) -> Result<(), E> {
        self.read_while(|it| (it.number(), it.len) < (number, len), pause)
    }

    /// Where the last increment is torn, if that is before byte `len`. The verifier must have reached that file.
    pub(crate) fn torn_before<E: From<DiskError>>(&mut self, len: u64, pause: Pause<'_, E>) -> Result<Option<u64>, E> {
        if self.key().is_none() {
            return Ok(None);
        }
        self.read_while(|it| it.matched.0 < len, pause)?;
        let at = self.matched.0;
        if at >= len.min(self.len) || self.is_damaged || self.end.is_none_or(|end| end.byte != self.start() + at) {
            return Ok(None);
        }
        let mut start = [0; MAX_LINE];
        let read = self.read_at(at, &mut start)?;
        Ok((self.has_wrong_trailer || !frame::is_unframed(&start[..read], self.len - at)).then_some(at))
    }

    /// Whether an interrupted write explains what follows the last match. [`Verifier::torn_before`] has read all of that.
    pub(crate) fn is_torn(&self) -> Result<bool, DiskError> {
        let (read, tail) = (|at, into: &mut [u8]| self.read_at(at, into), self.matched.0..self.len);
        Ok(self.key().is_some() && !self.is_damaged && tear::is_torn(&read, tail, self.has_wrong_trailer)?)
    }

    /// Whether that write has left holes in a flush that has its trailer.
    pub(crate) fn has_holes(&self) -> Result<bool, DiskError> {
        Ok(self.changed.is_some() && self.is_torn()?)
    }

    /// The increment that has changed, and how much of it has not. The verifier must have read the last one, which `is_whole` if
    /// it ends after a command.
    pub(crate) fn changed(&self, is_whole: bool) -> Option<(&Path, u64)> {
        let is_same_file = self.position.as_ref()?.before == Some(self.digest.before);
        let at_end = is_whole && is_same_file && self.missed == Some(self.len) && self.matched.0 < self.len;
        let (number, unchanged) = self.changed.or(at_end.then_some((self.number(), self.matched.0)))?;
        Some((self.increments.get(number)?, unchanged))
    }

    /// Reads to the end. The loader may have truncated the last increment meanwhile.
    pub(super) fn finish<E: From<DiskError>>(mut self, pause: Pause<'_, E>) -> Result<Self, E> {
        let len = self.path().and_then(|path| self.disk.len(&path)).unwrap_or(0);
        if len < self.matched.0 {
            self = Self::after_base(self.disk, self.dir, self.increments, self.position_file, self.reached[0].before);
        } else if len < self.len {
            (self.len, self.digest) = self.matched.clone();
        }
        self.read_while(|_| true, pause)?;
        if self.is_damaged {
            self.end = None;
        }
        if self.framed != self.end {
            (self.index, self.history, self.data_offset) = (Index::default(), None, None);
        }
        Ok(self)
    }

    /// After [`Verifier::finish`]: the headers of the increments that are kept as history, as far as they lead to the first in force.
    pub(super) fn index_of_history<E: From<DiskError>>(&self, pause: Pause<'_, E>) -> Result<Index, E> {
        let first = self.index.0.first().filter(|it| it.stream.start == 0 && self.number_of(&it.name) == Some(0));
        let Some(first) = first.filter(|_| !self.kept.is_empty()) else { return Ok(Index::default()) };
        let mut kept = Self::after_base(self.disk, self.dir.clone(), self.kept.clone(), self.position_file.clone(), 0);
        // The data do not depend on these files, so a failed read ends no start.
        while kept.step() == Ok(true) {
            pause()?;
        }
        let leads_to_first = kept.framed == Some(Point { byte: kept.bytes(), offset: first.stream.offset });
        Ok(if leads_to_first { kept.index } else { Index::default() })
    }

    /// Also indexes the increments that are kept as history (`retention.rs`).
    pub(crate) fn include_history(&mut self, names: &Names, manifest: &Manifest) {
        let mut files = Vec::from_iter(manifest.history().iter().filter(|file| file.name == names.increment(file.seq)));
        files.sort_by_key(|file| file.seq);
        self.kept = files.iter().map(|file| disk::path(&file.name).into()).collect();
    }

    /// The key of the frames. An earlier release drops it from the position file, and so hides them.
    pub(super) fn key(&self) -> Option<frame::Key> {
        self.position.as_ref()?.key
    }

    /// The IDs in the last header.
    pub(super) fn history(&self) -> Option<History> {
        self.history
    }

    /// The bytes of all increments so far.
    pub(super) fn bytes(&self) -> u64 {
        self.start() + self.len
    }

    /// The number of the increment with this name.
    pub(super) fn number_of(&self, name: &Path) -> Option<usize> {
        self.increments.iter().position(|it| it == name)
    }

    fn number(&self) -> usize {
        self.reached.len() - 1
    }

    fn start(&self) -> u64 {
        self.reached[self.number()].start
    }

    fn is_in_last(&self) -> bool {
        self.reached.len() >= self.increments.len()
    }

    fn path(&self) -> Option<PathBuf> {
        self.increments.get(self.number()).map(|name| self.dir.join(name))
    }

    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, DiskError> {
        let file = self.path().map_or(Ok(None), |path| self.disk.open(&path))?;
        file.map_or(Ok(0), |file| file.read_at(at, into))
    }

    fn begin_increment(&mut self, start: u64) {
        self.reached.push(Reached { start, before: self.digest.before });
        (self.len, self.synced, self.matched, self.header) = (0, 0, (0, self.digest.clone()), None);
        self.missed = None;
        let position = self.position.as_ref().filter(|_| !self.increments.is_empty());
        self.ahead = position.map_or_default(|position| position.checkpoints.clone());
        self.ahead.sort_by_key(|checkpoint| std::cmp::Reverse((checkpoint.len, checkpoint.offset)));
    }

    fn read_while<E: From<DiskError>>(
        &mut self,
        is_needed: impl Fn(&Self) -> bool,
        pause: Pause<'_, E>,
    ) -> Result<(), E> {
        while is_needed(self) && self.step()? {
            pause()?;
        }
        Ok(())
    }

    /// Reads one piece. Returns whether the increments have more.
    fn step(&mut self) -> Result<bool, DiskError> {
        if !self.read_piece()? {
            if self.is_in_last() {
                return Ok(false);
            }
            self.digest.next_increment();
            self.begin_increment(self.bytes());
        }
        Ok(true)
    }

    /// Returns whether the increment has more.
    fn read_piece(&mut self) -> Result<bool, DiskError> {
        let mut buffer =
            if self.buffer.is_empty() { vec![0; READ + MAX_LINE] } else { std::mem::take(&mut self.buffer) };
        let (at, len, mut done) = (self.len, self.read_at(self.len, &mut buffer)?, 0);
        for (place, line) in self.key().into_iter().flat_map(|key| frame::find(&buffer[..len], at, key)) {
            let Some(before) = buffer.get(done..place.start) else { continue };
            self.hash(before);
            done = place.end;
            match line {
                Line::Header(header) => {
                    let stream = Stream { start: self.len, offset: header.offset, db: header.db };
                    let (name, digest) = (self.increments[self.number()].clone(), self.digest.increment.clone());
                    self.header =
                        Some((Entry { name, stream, digest }, History::parse(header.history), header.data_offset));
                    self.hash(&buffer[place]);
                }
                Line::Trailer(trailer) => self.trailer(trailer, &buffer[place]),
            }
        }
        // A line that begins after `READ` may be incomplete.
        self.hash(&buffer[done..len.min(READ).max(done)]);
        self.buffer = buffer;
        Ok(len > READ)
    }

    /// Adds bytes to the digest, and compares it at each checkpoint among them.
    fn hash(&mut self, mut bytes: &[u8]) {
        while let Some(checkpoint) = self.ahead.pop_if(|next| next.len <= self.len + bytes.len() as u64) {
            let (before, after) = bytes.split_at((checkpoint.len - self.len) as usize);
            self.digest.update(before);
            (bytes, self.len) = (after, checkpoint.len);
            if self.digest.value() == checkpoint.digest {
                let point = Point { byte: self.bytes(), offset: checkpoint.offset };
                (self.checkpoint, self.matched) = (Some((self.number(), point)), (self.len, self.digest.clone()));
                self.accept(point);
            } else {
                self.missed = Some(self.len);
            }
        }
        self.digest.update(bytes);
        self.len += bytes.len() as u64;
    }

    fn trailer(&mut self, trailer: Trailer, line: &[u8]) {
        if trailer.digest != self.digest.increment.short() {
            // An increment is synced before the next one begins.
            self.is_damaged |= trailer.synced > self.matched.0 || !self.is_in_last();
            if self.is_in_place(trailer, line) {
                self.changed.get_or_insert((self.number(), self.matched.0));
            }
            self.has_wrong_trailer = true;
            return self.hash(line);
        }
        self.synced = self.synced.max(trailer.synced.min(self.len));
        self.hash(line);
        // The digest covers one file. Its first header must continue the previous one, unless a checkpoint covers both.
        let mut is_linked = self.end.is_some_and(|end| end.byte > self.start())
            || self.checkpoint.is_some_and(|(number, _)| number == self.number());
        if let Some((entry, history, data_offset)) = self.header.take() {
            let start = Some(Point { byte: self.start() + entry.stream.start, offset: entry.stream.offset });
            if self.framed != start {
                self.index.0.clear();
            }
            is_linked |= self.end == start;
            self.index.0.push(entry);
            (self.history, self.data_offset) = (history, data_offset);
        }
        let point = Point { byte: self.bytes(), offset: trailer.offset };
        (self.framed, self.matched) = (Some(point), (self.len, self.digest.clone()));
        match is_linked {
            true => self.accept(point),
            false => self.is_damaged = true,
        }
    }

    /// Whether the next line, a wrong trailer, stands where it was written. After the checkpoints, only the frame shows that.
    fn is_in_place(&self, trailer: Trailer, line: &[u8]) -> bool {
        if self.is_in_last() && !self.ahead.is_empty() {
            return self.ahead.iter().any(|it| it.len == self.len + line.len() as u64 && it.offset >= trailer.offset);
        }
        let (at, mut start) = (self.matched.0, [0; MAX_LINE]);
        !self.has_wrong_trailer
            && self
                .read_at(at, &mut start)
                .is_ok_and(|len| frame::trailer_position(&start[..len]) == Some(self.len - at))
    }

    /// A server has had the files as they are up to here, so it had loaded any earlier change.
    fn accept(&mut self, end: Point) {
        (self.end, self.is_damaged, self.has_wrong_trailer, self.changed) = (Some(end), false, false, None);
    }
}

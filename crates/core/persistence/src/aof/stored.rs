//! An AOF that no writer has open: where it ends in the replication stream, and how to end it earlier. All of it waits for the disk.

use std::path::{Path, PathBuf};

use ::aof::annotation::MAX_LINE;
use ::aof::frame::{self, Line, Trailer};
use ::aof::position::{Checkpoint, Position, Stream};
use ::aof::{Manifest, Names};
use config::Config;
use journal::{History, ReplOffset};
use platform::disk::{self, Disk, DiskError};

use super::cursor::{Cursor, Step};
use super::digest::combine;
use super::verify::{Verifier, read_position};
use super::write_manifest;

const READ: u64 = 1 << 20;

/// A replication offset in the files.
pub struct Location {
    /// What follows it: each increment, with the byte from which it goes.
    pub removed: Vec<(PathBuf, u64)>,
    /// The database that the stream has selected there.
    pub(super) db: Option<u16>,
    dir: PathBuf,
    names: Names,
    /// The manifest, the position file and the last line of an AOF that ends there.
    manifest: Manifest,
    position: Position,
    trailer: Vec<u8>,
}

/// The IDs and the offset of the last flush. It reads back only to the last header and verifies no digest, so a load can end earlier.
pub fn end(disk: &dyn Disk, config: &Config) -> Option<(History, ReplOffset)> {
    let (dir, names, manifest) = files(disk, config)?;
    let key = Position::parse(&read_position(disk, dir, &names)?)?.key?;
    let (mut buffer, mut end) = (vec![0; READ as usize + MAX_LINE], None);
    for increment in manifest.increments().iter().rev() {
        let file = disk.open(&dir.join(disk::path(&increment.name))).ok()??;
        for at in (0..file.size().ok()?.div_ceil(READ)).rev().map(|piece| piece * READ) {
            let len = file.read_at(at, &mut buffer).ok()?;
            let lines = frame::find(&buffer[..len], at, key).filter(|(place, _)| place.start < READ as usize);
            for (_, line) in Vec::from_iter(lines).into_iter().rev() {
                match (line, end) {
                    (Line::Trailer(trailer), None) => end = Some(ReplOffset(trailer.offset)),
                    (Line::Header(header), Some(end)) => {
                        return Some((History::parse(header.history)?.up_to(end), end));
                    }
                    _ => {}
                }
            }
        }
    }
    None
}

/// Finds an offset. `None` unless it lies between two operations in the framed and verified part of the increments.
pub fn locate(disk: &dyn Disk, config: &Config, offset: ReplOffset) -> Result<Option<Location>, DiskError> {
    let Some((dir, names, mut manifest)) = files(disk, config) else { return Ok(None) };
    let verifier = Verifier::new(disk, (dir, &names, &manifest))?.finish(&mut || Ok::<(), DiskError>(()))?;
    // An earlier header is preferred, because one at the offset itself may bring the ID that is being removed.
    let entries = verifier.index.since(offset.0.saturating_sub(1)).or(verifier.index.since(offset.0));
    let Some([entry, ..]) = entries.filter(|_| verifier.end.is_some_and(|end| offset.0 <= end.offset)) else {
        return Ok(None);
    };
    let Some(mut cursor) = Cursor::open(disk, dir, entry)? else { return Ok(None) };
    let mut stream = entry.stream;
    while cursor.offset < offset.0 || cursor.history.is_none() || cursor.is_in_added() {
        if matches!(cursor.step()?, Step::End | Step::Damage) {
            return Ok(None);
        }
        if cursor.offset == stream.offset {
            stream = Stream { start: cursor.scanner.offset(), ..stream };
        }
    }
    let len = cursor.scanner.offset();
    let is_boundary = cursor.offset == offset.0 && cursor.scanner.good_up_to() == len;
    let (true, Some(history), Some(number), Some(key), Some(former)) =
        (is_boundary, cursor.history, verifier.number_of(&entry.name), verifier.key(), &verifier.position)
    else {
        return Ok(None);
    };
    let (history, before, mut trailer) = (history.up_to(offset), verifier.reached[number].before, Vec::new());
    Trailer { offset: offset.0, synced: 0, digest: cursor.digest.short() }.write(&mut trailer, key);
    let position = Position {
        id: history.id.digits(),
        second: history.second().map(|(id, limit)| (id.digits(), limit.0)),
        stream,
        before: Some(before),
        checkpoints: vec![Checkpoint { len, digest: combine(before, cursor.digest.value()), offset: offset.0 }],
        ..former.clone()
    };
    let mut removed = Vec::from_iter(verifier.increments[number..].iter().map(|name| (dir.join(name), 0)));
    removed[0].1 = len;
    manifest.truncate_increments(number + 1);
    Ok(Some(Location { removed, db: cursor.db, dir: dir.into(), names, manifest, position, trailer }))
}

impl Location {
    /// Ends the AOF here, durably. After a crash it ends here or at a later flush.
    pub fn truncate(self, disk: &dyn Disk) -> Result<(), DiskError> {
        let Some(((path, len), later)) = self.removed.split_first() else { return Ok(()) };
        let mut file = disk.append(path)?;
        // The new checkpoint must not name bytes that a power failure could take.
        file.sync()?;
        let mut position = disk.overwrite(&self.dir.join(disk::path(&self.names.position())))?;
        position.overwrite(&self.position.to_bytes())?;
        position.sync()?;
        if !later.is_empty() {
            write_manifest(disk, &self.dir, &self.names, &self.manifest)?;
            later.iter().for_each(|(path, _)| disk.remove(path));
        }
        file.truncate(*len)?;
        file.sync()?;
        file.append(&self.trailer)?;
        file.sync()
    }
}

fn files<'c>(disk: &dyn Disk, config: &'c Config) -> Option<(&'c Path, Names, Manifest)> {
    let (dir, names) = (disk::path(&config.aof.appenddirname), Names::new(&config.aof.appendfilename));
    let manifest = Manifest::parse(&disk.read(&dir.join(disk::path(&names.manifest()))).ok()??).ok()?;
    Some((dir, names, manifest))
}

//! The unreadable end of an AOF: whether it looks torn, and how it is cut off. With frames, `aof/verify.rs` knows more.
//!
//! ```text
//!   commands │ anything without a complete command               torn
//!   commands │ zeros up to the end of a sector │ anything        torn: only later sectors of the write were stored
//!   commands │ unreadable bytes │ commands                       damaged
//! ```
//!
//! Damage after the last synced checkpoint can look torn. So a member that cuts such a tail marks its copy as doubtful.

use std::path::Path;

use ::aof::{Item, Scanner};
use platform::Platform;
use platform::disk::{Disk, DiskError, Making};

/// A longer tail is not searched, and counts as damaged.
const MAX_TAIL: u64 = 64 << 20;
const SECTOR: u64 = 512;
/// How much of a command has to be well-formed.
const PROBE: usize = 1024;
/// Where the last tail that was cut off is kept.
const KEPT: &str = "aof-tail.damaged";

/// Whether the bytes at which the scanner has stopped look like an interrupted write.
pub(super) fn is_torn(disk: &dyn Disk, path: &Path, scanner: &Scanner) -> Result<bool, DiskError> {
    Ok(read(disk, path, scanner.offset())?.is_some_and(|tail| looks_torn(scanner.offset(), &tail)))
}

fn looks_torn(offset: u64, tail: &[u8]) -> bool {
    let zeros = tail.iter().take_while(|byte| **byte == 0).count() as u64;
    let begins_with_hole = zeros > 0 && (offset + zeros).is_multiple_of(SECTOR);
    begins_with_hole || !has_command(tail)
}

fn has_command(tail: &[u8]) -> bool {
    (0..tail.len()).any(|at| tail[at..].starts_with(b"\n*") && is_command(&tail[at + 1..]))
}

fn is_command(bytes: &[u8]) -> bool {
    let mut scanner = Scanner::new(0);
    scanner.feed(&bytes[..bytes.len().min(PROBE)]);
    scanner.next().is_ok_and(|item| matches!(item, Some(Item::Command(..))) || bytes.len() > PROBE)
}

/// Cuts the file at `offset`, and keeps the rest in place of an earlier tail. A full disk must not prevent the start, so that may fail.
pub(super) fn cut(platform: &Platform, path: &Path, name: &str, offset: u64) -> Result<(), DiskError> {
    platform.warning(match keep(&*platform.disk, path, offset) {
        Ok(len) => format!("The {len} bytes of the AOF's torn tail are kept in {KEPT}"),
        Err(error) => format!("Cannot keep the AOF's torn tail in {KEPT}: {error}"),
    });
    platform.warning(log_text::aof::truncating(name, offset));
    platform.disk.cut(path, offset)
}

fn keep(disk: &dyn Disk, path: &Path, offset: u64) -> Result<u64, DiskError> {
    let Some(file) = disk.open(path)? else { return Ok(0) };
    let mut kept = disk.create(Path::new(KEPT), Making::copy_of(Some(path)))?;
    let (mut buffer, mut total) = (vec![0; 1 << 20], 0);
    while let len @ 1.. = file.read_at(offset + total, &mut buffer)? {
        kept.write(&buffer[..len])?;
        total += len as u64;
    }
    kept.commit().map(|()| total)
}

fn read(disk: &dyn Disk, path: &Path, offset: u64) -> Result<Option<Vec<u8>>, DiskError> {
    let Some(file) = disk.open(path)? else { return Ok(None) };
    let Some(len) = file.size()?.checked_sub(offset).filter(|len| *len <= MAX_TAIL) else { return Ok(None) };
    let mut tail = vec![0; len as usize];
    Ok((file.read_at(offset, &mut tail)? == tail.len()).then_some(tail))
}

//! Disk space that is held in a file, and released piece by piece when the disk is full.
//!
//! A server under `durability replicated` must write even to answer reads: the writes in flight, the heartbeats that
//! renew its lease, and its votes. It refuses new writes while it uses the reserve, so that the reserve lasts.
//!
//! Each piece is released just before it is needed, because the program that has filled the disk may take the rest.
//! Released blocks may not be available to this user at all, so the AOF also allocates ahead in its own file (`append.rs`).
//! There is one reserve in a process, so that a group member shares it with its Sentinel.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

/// What is released beyond the bytes of a write, for the file system's own blocks.
const STEP: u64 = 32 * 1024;
const MIN_SIZE: u64 = 8 * STEP;
const MAX_SIZE: u64 = 16 << 20;

/// The reserve of this process.
pub static RESERVE: Reserve = Reserve::new();

/// See the head of this file.
pub struct Reserve {
    /// The file, and its size when it is complete.
    file: Mutex<Option<(PathBuf, u64)>>,
    /// Whether there is a `file`, for callers that must not wait for a refill.
    is_kept: AtomicBool,
    is_in_use: AtomicBool,
}

/// What space is needed for.
#[derive(Clone, Copy)]
pub(super) enum Need {
    /// So many bytes of the AOF. It leaves a quarter of the reserve, so that votes can still be saved.
    Append(usize),
    /// So many bytes of a small file, or its name.
    SmallFile(usize),
}

impl Reserve {
    const fn new() -> Self {
        Reserve { file: Mutex::new(None), is_kept: AtomicBool::new(false), is_in_use: AtomicBool::new(false) }
    }

    /// Its size on a file system of `total` bytes.
    pub fn size_for(total: u64) -> u64 {
        (total / 64).clamp(MIN_SIZE, MAX_SIZE)
    }

    /// Whether this process has a reserve.
    pub fn is_kept(&self) -> bool {
        self.is_kept.load(Ordering::Acquire)
    }

    /// Whether the disk has been full since the reserve was last complete.
    pub fn is_in_use(&self) -> bool {
        self.is_in_use.load(Ordering::Acquire)
    }

    /// Creates or refills it, on a file system with so many `free` and `total` bytes.
    pub fn keep(&self, path: &Path, free: u64, total: u64) {
        let Ok(path) = std::path::absolute(path) else { return };
        let (size, mut slot) = (Self::size_for(total), self.file.lock());
        self.is_kept.store(true, Ordering::Release);
        let len = std::fs::metadata(&path).map_or(0, |facts| facts.len());
        match slot.replace((path.clone(), size)) {
            Some((former, _)) if former != path => _ = std::fs::remove_file(former),
            Some(_) if len == size && free >= STEP && !self.is_in_use() => return,
            _ => {}
        }
        let filled = OpenOptions::new().write(true).create(true).truncate(false).open(path).and_then(|file| {
            // Without room beyond the reserve, the next write would fill the disk again.
            let result = allocate(&file, size + size / 4);
            result.and_then(|()| file.set_len(size)).inspect_err(|_| _ = file.set_len(len))
        });
        self.is_in_use.store(is_full(&filled), Ordering::Release);
    }

    /// Removes it, if this process has one.
    pub fn remove(&self) {
        if let Some((path, _)) = self.file.lock().take() {
            let _ = std::fs::remove_file(path);
            self.is_kept.store(false, Ordering::Release);
            self.is_in_use.store(false, Ordering::Release);
        }
    }

    /// Makes a call on the file `target`, and repeats it with space from the reserve while the disk is full.
    pub(super) fn cover<T>(&self, target: &Path, need: Need, mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut result = call();
        if is_full(&result)
            && let Some((path, size)) = &*self.file.lock()
            && device(path) == device(target)
        {
            // A refill may have had the space for a moment.
            result = call();
            while is_full(&result) && release(path, *size, need).is_some() {
                self.is_in_use.store(true, Ordering::Release);
                result = call();
            }
        }
        result
    }
}

fn release(path: &Path, size: u64, need: Need) -> Option<()> {
    let (bytes, floor) = match need {
        Need::Append(bytes) => (bytes, size / 4),
        Need::SmallFile(bytes) => (bytes, 0),
    };
    let file = OpenOptions::new().write(true).open(path).ok()?;
    let left = file.metadata().ok()?.len().checked_sub(bytes as u64 + STEP).filter(|left| *left >= floor)?;
    file.set_len(left).ok()?;
    // A journaling file system reuses blocks only after their release is committed.
    let _ = file.sync_all();
    Some(())
}

pub(super) fn is_full<T>(result: &io::Result<T>) -> bool {
    result.as_ref().is_err_and(|error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

fn device(path: &Path) -> Option<u64> {
    std::fs::metadata(super::directory(path)).ok().map(|facts| facts.dev())
}

#[cfg(target_os = "linux")]
fn allocate(file: &File, len: u64) -> io::Result<()> {
    // SAFETY: takes no pointers; the descriptor is open.
    match unsafe { libc::posix_fallocate(std::os::fd::AsRawFd::as_raw_fd(file), 0, len as libc::off_t) } {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(code)),
    }
}

#[cfg(not(target_os = "linux"))]
fn allocate(file: &File, len: u64) -> io::Result<()> {
    let start = file.metadata()?.len();
    std::os::unix::fs::FileExt::write_all_at(file, &vec![0; len.saturating_sub(start) as usize], start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_leave_a_part_for_state_files_and_a_refill_ends_the_shortage() {
        let (dir, reserve) = (tempfile::tempdir().unwrap(), Reserve::new());
        let (path, target) = (dir.path().join("reserve"), dir.path().join("file"));
        let len = || std::fs::metadata(&path).unwrap().len();
        let fits_at = |left: u64| move || (len() <= left).ok_or_else(|| ErrorKind::StorageFull.into());
        reserve.keep(&path, 1 << 20, 0);
        assert!(reserve.cover(Path::new("/proc/elsewhere"), Need::Append(1), fits_at(0)).is_err());
        assert_eq!((len(), reserve.is_in_use()), (MIN_SIZE, false));
        assert!(reserve.cover(&target, Need::Append(1), fits_at(MIN_SIZE - 1)).is_ok());
        assert_eq!((len(), reserve.is_in_use()), (MIN_SIZE - STEP - 1, true));
        assert!(reserve.cover(&target, Need::Append(1), fits_at(STEP)).is_err());
        assert!(reserve.cover(&target, Need::SmallFile(1), fits_at(STEP)).is_ok());
        reserve.keep(&path, 1 << 20, 0);
        assert_eq!((len(), reserve.is_in_use()), (MIN_SIZE, false));
        reserve.remove();
        assert!(!path.exists());
    }
}

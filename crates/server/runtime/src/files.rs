//! Files by their use: replaced whole, appended to, or without a name.
//!
//! ```text
//!   Replacement   temp-4711-1.rdb ──write──► fsync ──rename──► dump.rdb ──fsync of the directory──► done
//!   AppendFile    ──write──► ──fdatasync──►      at a crash: what was synced, and some prefix of the rest
//!   unnamed       spools: gone with the process, whatever ends it
//! ```
//!
//! | to see | look in |
//! |---|---|
//! | how a file is replaced, for whom it is then, and what happens where nothing can take its place | `files/replacement.rs` |
//! | who may read a new file | `files/access.rs` |
//! | appending, and space beyond the end | `files/append.rs` |
//! | what the disk has, whatever the page cache shows | `files/direct.rs` |
//! | deleting large files | `files/deletion.rs` |
//! | whether another process uses a file | `files/claim.rs`, `files/writers.rs` |
//! | space for a full disk | `files/reserve.rs` |
//!
//! Temporary files are removed when a replacement is dropped, and by [`remove_temporaries`] when a signal handler ends the
//! process.

use std::ffi::CString;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

mod access;
mod append;
mod claim;
mod deletion;
mod direct;
mod leftovers;
mod replacement;
mod reserve;
mod temporaries;
mod writers;

pub use access::{Access, copy};
pub use append::{AppendFile, ShortWrite, Syncer};
pub use claim::Claims;
pub use deletion::{LazyClose, remove, rename};
pub use direct::DirectFile;
pub use leftovers::remove_leftovers;
pub use replacement::{CommitError, Replacement, Step, keep, replace, replace_copy, take_place};
pub use reserve::{RESERVE, Reserve};
pub use temporaries::remove_temporaries;
pub use writers::{has_no_writer, has_other_writer};

/// How much later a file was written than another; zero where it was not, or nobody can say.
pub fn written_after(path: &Path, other: &Path) -> Duration {
    let time = |path: &Path| std::fs::metadata(path).and_then(|data| data.modified()).ok();
    let later = time(path).zip(time(other)).and_then(|(path, other)| path.duration_since(other).ok());
    later.unwrap_or_default()
}

/// Whether this process may execute a file.
pub fn is_executable(path: &Path) -> bool {
    allows(path, libc::X_OK).is_ok()
}

/// Whether this process may write a file that is there; if not, why.
pub fn check_writable(path: &Path) -> io::Result<()> {
    allows(path, libc::W_OK)
}

fn allows(path: &Path, mode: libc::c_int) -> io::Result<()> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    // SAFETY: the path is a C string.
    crate::errno::check(unsafe { libc::access(path.as_ptr(), mode) })?;
    Ok(())
}

/// Reads at an offset until the buffer is full or the file ends.
pub fn read_full_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut done = 0;
    while done < buf.len() {
        match file.read_at(&mut buf[done..], offset + done as u64) {
            Ok(0) => break,
            Ok(n) => done += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(done)
}

/// A file in `dir` that has no name: it is gone with its last descriptor. Read and written at offsets.
pub fn unnamed(dir: &Path) -> io::Result<File> {
    #[cfg(target_os = "linux")]
    {
        use std::os::unix::fs::OpenOptionsExt;
        let opened = OpenOptions::new().read(true).write(true).custom_flags(libc::O_TMPFILE).mode(0o600).open(dir);
        if let Ok(file) = opened {
            return Ok(file);
        }
    }
    // File systems without nameless files: a name that lives for a moment. The next start removes one that a crash leaves.
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let name = format!("temp-{}-{}.spool", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
    let path = dir.join(name);
    let file = Access::Private.creating().read(true).write(true).create_new(true).open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

/// Makes the names in a directory last.
pub fn sync_directory(dir: &Path) -> io::Result<()> {
    match File::open(dir)?.sync_all() {
        // Some file systems cannot sync a directory, and there is nothing to be done about it.
        Err(e) if matches!(e.raw_os_error(), Some(libc::EINVAL | libc::EBADF)) => Ok(()),
        other => other,
    }
}

/// Creates a directory and its missing parents, and syncs the parent of each new one, so that it survives a power failure.
pub fn create_directory(dir: &Path) -> io::Result<()> {
    let new: Vec<&Path> = dir.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists()).collect();
    std::fs::create_dir_all(dir)?;
    new.into_iter().rev().try_for_each(|dir| match sync_directory(directory(dir)) {
        // A directory that may be written but not read cannot be synced.
        Err(e) if e.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        result => result,
    })
}

/// Locks a file against other processes for as long as the result lives. `Ok(None)`: another process has it.
pub fn lock(path: &Path) -> io::Result<Option<File>> {
    let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(std::fs::TryLockError::WouldBlock) => Ok(None),
        Err(std::fs::TryLockError::Error(e)) => Err(e),
    }
}

/// A file is for those whom another is for. What the system refuses stays as it was.
pub fn share_like(path: &Path, model: &Path) {
    if let (Ok(file), Ok(model)) = (File::open(path), std::fs::metadata(model)) {
        access::share_like(&file, &model, Access::Data);
    }
}

fn directory(path: &Path) -> &Path {
    match path.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => dir,
        _ => Path::new("."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let mut names: Vec<_> =
            std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn a_spool_has_no_name() {
        let dir = tempfile::tempdir().unwrap();
        let file = unnamed(dir.path()).unwrap();
        assert!(names(dir.path()).is_empty());
        file.write_all_at(b"spooled", 5).unwrap();
        let mut buf = [0; 20];
        assert_eq!(read_full_at(&file, &mut buf, 5).unwrap(), 7);
        assert_eq!(&buf[..7], b"spooled");
    }

    #[test]
    fn a_lock_is_held_until_it_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let held = lock(&path).unwrap();
        assert!(held.is_some());
        assert!(lock(&path).unwrap().is_none());
        drop(held);
        // A process that another test is starting has a copy of the file until its `exec`.
        let began = std::time::Instant::now();
        while lock(&path).unwrap().is_none() {
            assert!(began.elapsed().as_secs() < 60, "it is held still");
            std::thread::yield_now();
        }
    }
}

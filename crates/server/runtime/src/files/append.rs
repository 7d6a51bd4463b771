//! A file that only grows, or is cut.
//!
//! It can hold *headroom*: blocks beyond its end, which no other program can take. Its length does not show them.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use super::reserve::{Need, RESERVE, is_full};
use super::{LazyClose, directory, read_full_at, unnamed};
use crate::log;

/// See the head of this file.
#[derive(Debug)]
pub struct AppendFile {
    file: Arc<LazyClose>,
    path: PathBuf,
    len: u64,
    /// Where the headroom is known to end.
    allocated: u64,
    /// Whether an allocation leaves the length alone on this file system. `None` until that has been seen.
    keeps_length: Option<bool>,
}

/// A write that the disk did not take whole.
#[derive(Debug)]
pub struct ShortWrite {
    /// How many bytes it took.
    pub written: u64,
    /// Why it took no more.
    pub error: io::Error,
}

impl AppendFile {
    /// Opens a file for appending, and makes it when it is not there. A new file's name is not on the disk before
    /// [`super::sync_directory`].
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = super::Access::Data.creating().append(true).read(true).open(path)?;
        let len = file.metadata()?.len();
        Ok(AppendFile { file: Arc::new(file.into()), path: path.to_owned(), len, allocated: 0, keeps_length: None })
    }

    /// Its length.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends. After a failure the file holds `written` bytes of it, which the caller may cut off again.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), ShortWrite> {
        let mut written = 0;
        let mut file: &File = &self.file;
        while written < bytes.len() {
            let rest = &bytes[written..];
            match RESERVE.cover(&self.path, Need::Append(rest.len()), || file.write(rest)) {
                Ok(0) => return Err(ShortWrite { written: written as u64, error: io::ErrorKind::WriteZero.into() }),
                Ok(n) => {
                    written += n;
                    self.len += n as u64;
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(ShortWrite { written: written as u64, error }),
            }
        }
        Ok(())
    }

    /// Cuts the file. That frees its headroom, even if the length stays the same.
    pub fn truncate(&mut self, len: u64) -> io::Result<()> {
        self.file.set_len(len)?;
        (self.len, self.allocated) = (len, 0);
        Ok(())
    }

    /// Whether it has `size` bytes of headroom, or is on a file system that cannot allocate any.
    pub fn has_headroom(&self, size: u64) -> bool {
        self.allocated >= self.len + size || self.keeps_length == Some(false)
    }

    /// Allocates that, and a quarter more so that this is rarely needed. It does nothing while the reserve is in use: a failed
    /// attempt keeps the blocks that it has got, and would take those that are released for state files.
    pub fn allocate_headroom(&mut self, size: u64) {
        if !RESERVE.is_in_use() {
            self.allocate_with(size + size / 4, allocate_beyond);
        }
    }

    fn allocate_with(&mut self, wanted: u64, allocate: impl Fn(&File, u64, u64) -> io::Result<()>) {
        // Some shared folders ignore `FALLOC_FL_KEEP_SIZE`. A scratch file shows that first, so that no crash can leave zeros in
        // this one. A full disk can prevent that trial, so the real call is checked too.
        let has_grown = |file: &File, len: u64| file.metadata().is_ok_and(|facts| facts.len() > len);
        if self.keeps_length.is_none() {
            let trial = unnamed(directory(&self.path)).and_then(|file| allocate(&file, 0, 1).map(|()| file));
            self.keeps_length = trial.ok().map(|file| !has_grown(&file, 0));
        }
        if self.keeps_length != Some(false) {
            if !is_full(&allocate(&self.file, self.len, wanted)) {
                self.allocated = self.len + wanted;
            }
            if !has_grown(&self.file, self.len) {
                return;
            }
            // If this fails, `len` shows the zeros, so that the caller cuts them off before it appends.
            if self.truncate(self.len).is_err() {
                self.len = self.file.metadata().map_or(self.len, |facts| facts.len());
            }
            self.keeps_length = Some(false);
        }
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            log::warning(format!(
                "The file system of {} ignores FALLOC_FL_KEEP_SIZE, so no space is allocated ahead of the AOF. \
                 Reads may stop sooner if that disk fills up",
                directory(&self.path).display()
            ));
        });
    }

    /// Shares the descriptor with a thread that syncs while this one goes on writing.
    pub fn syncer(&self) -> Syncer {
        Syncer(self.file.clone())
    }

    /// Returns when everything appended so far is on the disk.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Reads at an offset, as much as is there up to the buffer's length.
    pub fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        read_full_at(&self.file, buf, offset)
    }
}

#[cfg(target_os = "linux")]
fn allocate_beyond(file: &File, end: u64, len: u64) -> io::Result<()> {
    let fd = std::os::fd::AsRawFd::as_raw_fd(file);
    // SAFETY: takes no pointers; the descriptor is open.
    let code = unsafe { libc::fallocate(fd, libc::FALLOC_FL_KEEP_SIZE, end as _, len as _) };
    crate::errno::check(code).map(drop)
}

#[cfg(not(target_os = "linux"))]
fn allocate_beyond(_: &File, _: u64, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Syncs a file that another thread appends to.
#[derive(Debug)]
pub struct Syncer(Arc<LazyClose>);

impl Syncer {
    /// Returns when everything that was written before the call is on the disk.
    pub fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appending_goes_on_where_it_ended() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("incr");
        let mut file = AppendFile::open(&path).unwrap();
        file.append(b"one").unwrap();
        file.sync().unwrap();
        drop(file);
        let mut file = AppendFile::open(&path).unwrap();
        assert_eq!(file.len(), 3);
        file.append(b"two").unwrap();
        file.syncer().sync().unwrap();
        file.truncate(4).unwrap();
        file.append(b"x").unwrap();
        let mut buf = [0; 8];
        assert_eq!(file.read_at(&mut buf, 1).unwrap(), 4);
        assert_eq!(&buf[..4], b"netx");
        assert_eq!(std::fs::read(&path).unwrap(), b"onetx");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn headroom_follows_the_end_until_a_truncation_frees_it() {
        const SIZE: u64 = 1 << 20;
        let dir = tempfile::tempdir().unwrap();
        let mut file = AppendFile::open(&dir.path().join("incr")).unwrap();
        let headroom = |file: &AppendFile| {
            let facts = file.file.metadata().unwrap();
            assert_eq!(facts.len(), file.len());
            std::os::unix::fs::MetadataExt::blocks(&facts) * 512 - facts.len()
        };
        for _ in 0..3 {
            file.append(&vec![1; SIZE as usize / 2]).unwrap();
            assert!(!file.has_headroom(SIZE));
            file.allocate_headroom(SIZE);
            assert!(file.has_headroom(SIZE) && headroom(&file) >= SIZE);
        }
        file.truncate(file.len()).unwrap();
        assert!(!file.has_headroom(SIZE) && headroom(&file) < SIZE / 4);
    }

    #[test]
    fn an_allocation_that_extends_the_file_is_not_used() {
        for trial_fails in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let (path, extended) = (dir.path().join("incr"), std::cell::Cell::new(0));
            let mut file = AppendFile::open(&path).unwrap();
            for bytes in [b"one", b"two"] {
                file.append(bytes).unwrap();
                file.allocate_with(1000, |file, end, len| match end {
                    0 if trial_fails => Err(io::ErrorKind::StorageFull.into()),
                    _ => file.set_len(end + len).inspect(|()| extended.set(extended.get() + u32::from(end > 0))),
                });
                assert!(file.has_headroom(1 << 20), "the disk does not count as full");
            }
            assert_eq!(std::fs::read(&path).unwrap(), b"onetwo");
            assert_eq!(extended.get(), u32::from(trial_fails));
        }
    }

    #[test]
    fn a_full_disk_is_a_short_write() {
        let mut file = AppendFile::open(Path::new("/dev/full")).unwrap();
        let failed = file.append(b"bytes").unwrap_err();
        assert_eq!((failed.written, failed.error.raw_os_error()), (0, Some(libc::ENOSPC)));
    }
}

//! A file that only grows, or is cut.
//!
//! It can hold *headroom*: blocks beyond its end, which no other program can take. Its length does not show them.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::reserve::{Need, RESERVE, is_full};
use super::{LazyClose, read_full_at};
use crate::errno;

/// See the head of this file.
#[derive(Debug)]
pub struct AppendFile {
    file: Arc<LazyClose>,
    path: PathBuf,
    len: u64,
    /// Where the headroom is known to end.
    allocated: u64,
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
        let file = OpenOptions::new().append(true).read(true).create(true).open(path)?;
        let len = file.metadata()?.len();
        Ok(AppendFile { file: Arc::new(file.into()), path: path.to_owned(), len, allocated: 0 })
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

    /// Writes bytes that stand in the file already once more to the same place, so that the next sync has something to do
    /// there.
    pub fn write_again(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        // A file that is open for appending takes bytes at its end only, whatever offset is given.
        self.set_appending(false)?;
        let written = self.file.write_all_at(bytes, offset);
        self.set_appending(true)?;
        written
    }

    fn set_appending(&self, on: bool) -> io::Result<()> {
        let fd = self.file.as_raw_fd();
        // SAFETY: takes no pointers; the descriptor is open.
        let flags = errno::check(unsafe { libc::fcntl(fd, libc::F_GETFL) })?;
        let flags = if on { flags | libc::O_APPEND } else { flags & !libc::O_APPEND };
        // SAFETY: as above.
        errno::check(unsafe { libc::fcntl(fd, libc::F_SETFL, flags) })?;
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
        self.allocated >= self.len + size
    }

    /// Allocates that, and a quarter more so that this is rarely needed. It does nothing while the reserve is in use: a failed
    /// attempt keeps the blocks that it has got, and would take those that are released for state files.
    pub fn allocate_headroom(&mut self, size: u64) {
        let wanted = size + size / 4;
        if !RESERVE.is_in_use() && !is_full(&allocate_beyond(&self.file, self.len, wanted)) {
            self.allocated = self.len + wanted;
        }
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
    // SAFETY: takes no pointers; the descriptor is open.
    let code = unsafe { libc::fallocate(file.as_raw_fd(), libc::FALLOC_FL_KEEP_SIZE, end as _, len as _) };
    errno::check(code).map(drop)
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
    fn what_is_written_again_stands_where_it_stood() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("incr");
        let mut file = AppendFile::open(&path).unwrap();
        file.append(b"one two").unwrap();
        file.write_again(4, b"TWO").unwrap();
        file.append(b" three").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"one TWO three");
        assert_eq!(file.len(), 13);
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
    fn a_full_disk_is_a_short_write() {
        let mut file = AppendFile::open(Path::new("/dev/full")).unwrap();
        let failed = file.append(b"bytes").unwrap_err();
        assert_eq!((failed.written, failed.error.raw_os_error()), (0, Some(libc::ENOSPC)));
    }
}

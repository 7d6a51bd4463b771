//! Reads that bypass the page cache, and so show what the disk has.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Direct I/O needs buffers, offsets and lengths that are multiples of the device's block size. None is larger than this.
const ALIGN: usize = 64 * 1024;

/// A file that is open for direct reads.
#[derive(Debug)]
pub struct DirectFile(File);

impl DirectFile {
    /// Fails if the file system has no direct I/O.
    #[cfg(target_os = "linux")]
    pub fn open(path: &Path) -> io::Result<Self> {
        use std::os::unix::fs::OpenOptionsExt;
        File::options().read(true).custom_flags(libc::O_DIRECT).open(path).map(DirectFile)
    }

    /// Always fails: `F_NOCACHE` still reads the pages that are cached.
    #[cfg(not(target_os = "linux"))]
    pub fn open(_: &Path) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The file's length.
    pub fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    /// Reads at any offset, and returns the number of bytes. The kernel writes the dirty pages of that range first.
    pub fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        let skipped = (offset % ALIGN as u64) as usize;
        let len = (skipped + into.len()).next_multiple_of(ALIGN);
        let mut buffer = vec![0; len + ALIGN];
        let start = buffer.as_ptr().addr().wrapping_neg() % ALIGN;
        let (aligned, mut read) = (&mut buffer[start..start + len], 0);
        // The file can end inside a block, where no further read may begin.
        let expected = self.size()?.saturating_sub(offset - skipped as u64).min(len as u64) as usize;
        while read < expected {
            match self.0.read_at(&mut aligned[read..], offset - skipped as u64 + read as u64) {
                Ok(0) => break,
                Ok(more) => read += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        let count = read.saturating_sub(skipped).min(into.len());
        into[..count].copy_from_slice(&aligned[skipped..skipped + count]);
        Ok(count)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn reads_need_no_alignment_and_end_with_the_file() {
        // The temporary directory may be in memory, and older kernels have no direct I/O there.
        let dir = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        for len in [3 * ALIGN + 77, 3 * ALIGN + 512, 3 * ALIGN] {
            let (path, bytes) = (dir.path().join("file"), Vec::from_fn(len, |at| (at % 251) as u8));
            std::fs::write(&path, &bytes).unwrap();
            let file = DirectFile::open(&path).unwrap();
            for (offset, wanted) in [(0, 1), (1, ALIGN), (ALIGN - 1, 2), (5, 4 * ALIGN), (len, 9), (len + 3, 9)] {
                let mut into = vec![0; wanted];
                let count = file.read_at(&mut into, offset as u64).unwrap();
                assert_eq!(into[..count], bytes[offset.min(len)..len.min(offset + wanted)], "{wanted} at {offset}");
            }
        }
    }
}

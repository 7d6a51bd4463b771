//! A disk that keeps everything, in memory.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Barrier};
use std::time::Duration;

use parking_lot::Mutex;

use platform::disk::{
    AppendFile, Disk, DiskError, FixedFile, Lock, Making, NOT_THERE, NewFile, Operation, ReadFile, Result, ScratchFile,
    Space, Stamp, Syncer,
};

type Bytes = Arc<Mutex<Vec<u8>>>;

/// See the head of this file.
#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<BTreeMap<PathBuf, Bytes>>>, Arc<Mutex<ScratchFaults>>, Synced);

/// What is wrong with new files, most of all those without a name.
#[derive(Default)]
struct ScratchFaults {
    max_len: Option<usize>,
    free_space: Option<u64>,
    is_unreadable: bool,
    refuses_new_files: bool,
}

fn name(path: &Path) -> PathBuf {
    path.components().filter(|part| *part != Component::CurDir).collect()
}

impl MemoryDisk {
    /// Files without a name cannot grow beyond this size.
    pub fn limit_scratch_files(&self, bytes: usize) {
        self.1.lock().max_len = Some(bytes);
    }

    /// Files without a name can no longer be read.
    pub fn break_scratch_files(&self) {
        self.1.lock().is_unreadable = true;
    }

    /// Files can no longer be replaced.
    #[cfg(test)]
    pub fn refuse_new_files(&self) {
        self.1.lock().refuses_new_files = true;
    }

    /// The disk reports this much free space.
    pub fn set_free_space(&self, bytes: u64) {
        self.1.lock().free_space = Some(bytes);
    }

    /// Runs `sync` on another thread, and `meanwhile` while that is inside its first fsync of an appended or new file.
    #[cfg(test)]
    pub fn while_fsync_stalls<T>(&self, sync: impl FnOnce() + Send, meanwhile: impl FnOnce() -> T) -> T {
        use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

        let barrier = Arc::new(Barrier::new(2));
        *self.2.0.lock() = Some(barrier.clone());
        std::thread::scope(|scope| {
            scope.spawn(sync);
            barrier.wait();
            let result = catch_unwind(AssertUnwindSafe(meanwhile));
            barrier.wait();
            result.unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    /// The content of the appended file that had the last fsync.
    #[cfg(test)]
    pub fn last_synced(&self) -> Vec<u8> {
        self.2.1.lock().lock().clone()
    }

    /// A file that somebody has written.
    pub fn put(&self, path: &str, bytes: &[u8]) {
        self.0.lock().insert(PathBuf::from(path), Arc::new(Mutex::new(bytes.to_vec())));
    }

    /// What a file holds.
    pub fn get(&self, path: &str) -> Option<Vec<u8>> {
        self.find(Path::new(path)).map(|bytes| bytes.lock().clone())
    }

    /// Copies all files to another disk.
    pub fn copy_to(&self, other: &MemoryDisk) {
        self.0.lock().iter().for_each(|(path, bytes)| other.put(&path.to_string_lossy(), &bytes.lock()));
    }

    fn find(&self, path: &Path) -> Option<Bytes> {
        self.0.lock().get(&name(path)).cloned()
    }

    fn must_find(&self, path: &Path) -> Result<Bytes> {
        let missing = || DiskError {
            operation: Operation::Open,
            path: path.to_owned(),
            kind: ErrorKind::NotFound,
            text: NOT_THERE.to_owned(),
        };
        self.find(path).ok_or_else(missing)
    }
}

impl Disk for MemoryDisk {
    fn make_folder(&self, path: &Path) -> Result<PathBuf> {
        Ok(name(path))
    }

    fn append(&self, path: &Path) -> Result<Box<dyn AppendFile>> {
        Ok(Box::new(Open(self.0.lock().entry(name(path)).or_default().clone(), 0, self.2.clone())))
    }

    fn overwrite(&self, path: &Path) -> Result<Box<dyn FixedFile>> {
        Ok(Box::new(Open(self.0.lock().entry(name(path)).or_default().clone(), 0, self.2.clone())))
    }

    fn open(&self, path: &Path) -> Result<Option<Box<dyn ReadFile>>> {
        Ok(self.find(path).map(|bytes| Box::new(Open(bytes, 0, self.2.clone())) as Box<dyn ReadFile>))
    }

    fn create(&self, path: &Path, _: Making<'_>) -> Result<Box<dyn NewFile>> {
        if self.1.lock().refuses_new_files {
            let (kind, text) = (ErrorKind::PermissionDenied, "Permission denied".to_owned());
            return Err(DiskError { operation: Operation::Open, path: path.to_owned(), kind, text });
        }
        Ok(Box::new(Fresh { disk: self.clone(), path: name(path), bytes: Vec::new() }))
    }

    fn scratch(&self) -> Result<Box<dyn ScratchFile>> {
        Ok(Box::new(Scratch { bytes: Vec::new(), faults: self.1.clone() }))
    }

    fn space(&self, _: &Path) -> Option<Space> {
        self.1.lock().free_space.map(|free| Space { free, total: 1 << 40 })
    }

    fn list(&self, directory: &Path) -> Result<Vec<PathBuf>> {
        Ok(self.0.lock().keys().filter(|path| path.parent() == Some(&name(directory))).cloned().collect())
    }

    fn len(&self, path: &Path) -> Option<u64> {
        self.find(path).map(|bytes| bytes.lock().len() as u64)
    }

    fn stamp(&self, path: &Path) -> Option<Stamp> {
        self.find(path).map(|bytes| Stamp { inode: Arc::as_ptr(&bytes).addr() as u64, modified: 0, created: 0 })
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        let bytes = self.must_find(from)?;
        self.remove(from);
        self.0.lock().insert(name(to), bytes);
        Ok(())
    }

    fn take_place(&self, from: &Path, to: &Path) -> Result<()> {
        self.rename(from, to)
    }

    fn keep(&self, path: &Path, second: &Path) -> Result<()> {
        if let Some(bytes) = self.find(path) {
            self.0.lock().insert(name(second), bytes);
        }
        Ok(())
    }

    fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        let bytes = self.must_find(from)?.lock().clone();
        self.0.lock().insert(name(to), Arc::new(Mutex::new(bytes)));
        Ok(())
    }

    fn remove(&self, path: &Path) {
        self.0.lock().remove(&name(path));
    }

    fn cut(&self, path: &Path, len: u64) -> Result<()> {
        self.must_find(path)?.lock().truncate(len as usize);
        Ok(())
    }

    fn sync_folder(&self, _: &Path) -> Result<()> {
        Ok(())
    }

    fn lock(&self, _: &Path) -> Result<Option<Lock>> {
        Ok(Some(Box::new(())))
    }

    fn pause(&self, _: Duration) {}
}

/// A file, and how far it was read.
struct Open(Bytes, u64, Synced);

impl FixedFile for Open {
    fn overwrite(&mut self, bytes: &[u8]) -> Result<()> {
        *self.0.lock() = bytes.to_vec();
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        Ok(())
    }
}

impl AppendFile for Open {
    fn len(&self) -> u64 {
        self.0.lock().len() as u64
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.0.lock().extend_from_slice(bytes);
        Ok(())
    }

    fn truncate(&mut self, len: u64) -> Result<()> {
        self.0.lock().truncate(len as usize);
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        Ok(())
    }

    fn syncer(&self) -> Result<Box<dyn Syncer>> {
        Ok(Box::new(Open(self.0.clone(), 0, self.2.clone())))
    }
}

impl Syncer for Open {
    fn sync(&self) -> Result<()> {
        *self.2.1.lock() = self.0.clone();
        self.2.sync()
    }
}

struct Scratch {
    bytes: Vec<u8>,
    faults: Arc<Mutex<ScratchFaults>>,
}

impl ScratchFile for Scratch {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
        if self.faults.lock().max_len.is_some_and(|max| offset as usize + bytes.len() > max) {
            let (kind, text) = (ErrorKind::StorageFull, "No space left on device".to_owned());
            return Err(DiskError { operation: Operation::Write, path: PathBuf::from("."), kind, text });
        }
        self.bytes.truncate(offset as usize);
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn read_exact_at(&self, offset: u64, into: &mut [u8]) -> Result<()> {
        if self.faults.lock().is_unreadable {
            let (kind, text) = (ErrorKind::Other, "Input/output error".to_owned());
            return Err(DiskError { operation: Operation::Read, path: PathBuf::from("."), kind, text });
        }
        into.copy_from_slice(&self.bytes[offset as usize..][..into.len()]);
        Ok(())
    }
}

/// The fsync of a file that is appended to or new. It has the barrier at which the next one stalls, and the appended
/// file that was synced last.
#[derive(Clone, Default)]
struct Synced(Arc<Mutex<Option<Arc<Barrier>>>>, Arc<Mutex<Bytes>>);

impl Syncer for Synced {
    fn sync(&self) -> Result<()> {
        let stall = self.0.lock().take();
        if let Some(barrier) = stall {
            barrier.wait();
            barrier.wait();
        }
        Ok(())
    }
}

impl ReadFile for Open {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let n = self.read_at(self.1, into)?;
        self.1 += n as u64;
        Ok(n)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize> {
        let bytes = self.0.lock();
        let left = bytes.get(offset as usize..).unwrap_or_default();
        let n = left.len().min(into.len());
        into[..n].copy_from_slice(&left[..n]);
        Ok(n)
    }

    fn size(&self) -> Result<u64> {
        Ok(self.0.lock().len() as u64)
    }
}

struct Fresh {
    disk: MemoryDisk,
    path: PathBuf,
    bytes: Vec<u8>,
}

impl NewFile for Fresh {
    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn commit(self: Box<Self>) -> Result<()> {
        self.disk.2.sync()?;
        self.disk.0.lock().insert(self.path, Arc::new(Mutex::new(self.bytes)));
        Ok(())
    }

    fn commit_soon(self: Box<Self>) -> Result<()> {
        self.commit()
    }
}

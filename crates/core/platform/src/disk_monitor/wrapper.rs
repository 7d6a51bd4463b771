//! A [`Disk`] that passes each call, and each call on its files, through the monitor.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::Watch;
use crate::disk::{AppendFile, Disk, FixedFile, Lock, Making, NewFile, ReadFile, Result, ScratchFile, Space, Syncer};
use crate::event_loop;

const UNNAMED: &str = "a temporary file";
const OPEN: &str = "a file is open until it is committed or dropped";

pub(super) struct MonitoredDisk {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) watch: Arc<Watch>,
}

struct File<F: ?Sized + Send + 'static> {
    file: Option<Box<F>>,
    path: Arc<Path>,
    watch: Arc<Watch>,
}

impl Watch {
    fn file<F: ?Sized + Send>(self: &Arc<Self>, file: Box<F>, path: &Path) -> Box<File<F>> {
        Box::new(File { file: Some(file), path: path.into(), watch: self.clone() })
    }
}

impl<F: ?Sized + Send> File<F> {
    fn call<T>(&self, name: &'static str, call: impl FnOnce(&F) -> T) -> T {
        self.watch.call(name, &self.path, || call(self.file.as_deref().expect(OPEN)))
    }

    fn call_mut<T>(&mut self, name: &'static str, call: impl FnOnce(&mut F) -> T) -> T {
        self.watch.call(name, &self.path, || call(self.file.as_deref_mut().expect(OPEN)))
    }
}

/// Closing a file that has no name frees its blocks, which can take seconds.
impl<F: ?Sized + Send> Drop for File<F> {
    fn drop(&mut self) {
        if let Some(file) = self.file.take_if(|_| event_loop::is_current()) {
            self.watch.host.for_backlog(Box::new(move || drop(file)));
        }
    }
}

impl Disk for MonitoredDisk {
    fn make_folder(&self, path: &Path) -> Result<PathBuf> {
        self.watch.call("mkdir", &Arc::from(path), || self.disk.make_folder(path))
    }

    fn share_like(&self, path: &Path, model: &Path) {
        self.watch.call("chmod", &Arc::from(path), || self.disk.share_like(path, model))
    }

    fn append(&self, path: &Path) -> Result<Box<dyn AppendFile>> {
        let file = self.watch.call("open", &Arc::from(path), || self.disk.append(path))?;
        Ok(self.watch.file(file, path))
    }

    fn overwrite(&self, path: &Path) -> Result<Box<dyn FixedFile>> {
        let file = self.watch.call("open", &Arc::from(path), || self.disk.overwrite(path))?;
        Ok(self.watch.file(file, path))
    }

    fn open(&self, path: &Path) -> Result<Option<Box<dyn ReadFile>>> {
        let file = self.watch.call("open", &Arc::from(path), || self.disk.open(path))?;
        Ok(file.map(|file| self.watch.file(file, path) as _))
    }

    fn open_uncached(&self, path: &Path) -> Option<Box<dyn ReadFile>> {
        let file = self.watch.call("open", &Arc::from(path), || self.disk.open_uncached(path))?;
        Some(self.watch.file(file, path))
    }

    fn create(&self, path: &Path, how: Making<'_>) -> Result<Box<dyn NewFile>> {
        let file = self.watch.call("open", &Arc::from(path), || self.disk.create(path, how))?;
        Ok(self.watch.file(file, path))
    }

    fn scratch(&self) -> Result<Box<dyn ScratchFile>> {
        let file = self.watch.call("open", &Arc::from(Path::new(UNNAMED)), || self.disk.scratch())?;
        Ok(self.watch.file(file, Path::new(UNNAMED)))
    }

    // These three are not timed: they run every second, also on a server whose clients never wait for the disk.
    fn space(&self, directory: &Path) -> Option<Space> {
        event_loop::assert_may_block("statfs");
        self.disk.space(directory)
    }

    fn check_directory(&self, directory: &Path) -> Result<()> {
        event_loop::assert_may_block("access");
        self.disk.check_directory(directory)
    }

    fn keep_reserve(&self, is_wanted: bool) {
        event_loop::assert_may_block("fallocate");
        self.disk.keep_reserve(is_wanted);
    }

    fn is_on_reserve(&self) -> bool {
        self.disk.is_on_reserve()
    }

    fn list(&self, directory: &Path) -> Result<Vec<PathBuf>> {
        self.watch.call("readdir", &Arc::from(directory), || self.disk.list(directory))
    }

    fn len(&self, path: &Path) -> Option<u64> {
        self.watch.call("stat", &Arc::from(path), || self.disk.len(path))
    }

    fn is_in_memory(&self, directory: &Path) -> bool {
        self.watch.call("statfs", &Arc::from(directory), || self.disk.is_in_memory(directory))
    }

    fn stamp(&self, path: &Path) -> Option<crate::disk::Stamp> {
        self.watch.call("stat", &Arc::from(path), || self.disk.stamp(path))
    }

    fn written_after(&self, path: &Path, other: &Path) -> Duration {
        self.watch.call("stat", &Arc::from(path), || self.disk.written_after(path, other))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        self.watch.call("rename", &Arc::from(from), || self.disk.rename(from, to))
    }

    fn take_place(&self, from: &Path, to: &Path) -> Result<()> {
        self.watch.call("rename", &Arc::from(from), || self.disk.take_place(from, to))
    }

    fn keep(&self, path: &Path, second: &Path) -> Result<()> {
        self.watch.call("link", &Arc::from(path), || self.disk.keep(path, second))
    }

    fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        self.watch.call("copy", &Arc::from(from), || self.disk.copy(from, to))
    }

    fn remove(&self, path: &Path) {
        self.watch.call("unlink", &Arc::from(path), || self.disk.remove(path))
    }

    fn cut(&self, path: &Path, len: u64) -> Result<()> {
        self.watch.call("truncate", &Arc::from(path), || self.disk.cut(path, len))
    }

    fn sync_folder(&self, path: &Path) -> Result<()> {
        self.watch.call("fsync", &Arc::from(path), || self.disk.sync_folder(path))
    }

    fn lock(&self, path: &Path) -> Result<Option<Lock>> {
        self.watch.call("lock", &Arc::from(path), || self.disk.lock(path))
    }

    fn check_aof(&self, dir: &Path, name: &Path) -> Result<()> {
        self.watch.call("open", &Arc::from(name), || self.disk.check_aof(dir, name))
    }

    fn has_no_writer(&self, path: &Path) -> bool {
        self.watch.call("open", &Arc::from(path), || self.disk.has_no_writer(path))
    }

    fn read(&self, path: &Path) -> Result<Option<Vec<u8>>> {
        self.watch.call("read", &Arc::from(path), || self.disk.read(path))
    }

    fn replace(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.watch.call("write and fsync", &Arc::from(path), || self.disk.replace(path, bytes))
    }

    fn pause(&self, time: Duration) {
        self.disk.pause(time);
    }
}

impl AppendFile for File<dyn AppendFile> {
    fn len(&self) -> u64 {
        self.file.as_ref().expect(OPEN).len()
    }

    fn syncer(&self) -> Result<Box<dyn Syncer>> {
        Ok(self.watch.file(self.call("open", |file| file.syncer())?, &self.path))
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.call_mut("write", |file| file.append(bytes))
    }

    fn truncate(&mut self, len: u64) -> Result<()> {
        self.call_mut("truncate", |file| file.truncate(len))
    }

    fn lacks_headroom(&self) -> bool {
        self.file.as_ref().expect(OPEN).lacks_headroom()
    }

    fn allocate_headroom(&mut self) {
        self.call_mut("fallocate", |file| file.allocate_headroom());
    }

    fn free_headroom(&mut self) {
        self.call_mut("truncate", |file| file.free_headroom());
    }

    fn sync(&self) -> Result<()> {
        self.call("fsync", |file| file.sync())
    }
}

impl FixedFile for File<dyn FixedFile> {
    fn overwrite(&mut self, bytes: &[u8]) -> Result<()> {
        self.call_mut("write", |file| file.overwrite(bytes))
    }

    fn sync(&self) -> Result<()> {
        self.call("fsync", |file| file.sync())
    }
}

impl Syncer for File<dyn Syncer> {
    fn sync(&self) -> Result<()> {
        self.call("fsync", |file| file.sync())
    }
}

impl ReadFile for File<dyn ReadFile> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        self.call_mut("read", |file| file.read(into))
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize> {
        self.call("read", |file| file.read_at(offset, into))
    }

    fn size(&self) -> Result<u64> {
        self.call("stat", |file| file.size())
    }
}

impl ScratchFile for File<dyn ScratchFile> {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
        self.call_mut("write", |file| file.write_at(offset, bytes))
    }

    fn read_exact_at(&self, offset: u64, into: &mut [u8]) -> Result<()> {
        self.call("read", |file| file.read_exact_at(offset, into))
    }
}

impl NewFile for File<dyn NewFile> {
    fn sync(&mut self) -> Result<()> {
        self.call_mut("fsync", |file| file.sync())
    }

    fn commit(mut self: Box<Self>) -> Result<()> {
        let file = self.file.take().expect(OPEN);
        self.watch.call("fsync", &self.path, || file.commit())
    }

    fn commit_soon(mut self: Box<Self>) -> Result<()> {
        let file = self.file.take().expect(OPEN);
        self.watch.call("rename", &self.path, || file.commit_soon())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.call_mut("write", |file| file.write(bytes))
    }
}

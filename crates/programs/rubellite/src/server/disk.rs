//! The system's files, as a server needs them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use platform::disk::{
    AppendFile, Disk, DiskError, FixedFile, Lock, Making, NewFile, Operation, ReadFile, Result, ScratchFile, Space,
    Stamp, Syncer,
};
use runtime::files::{Access, CommitError, DirectFile, LazyClose, RESERVE, Replacement, Reserve, Step};
use runtime::{errno, files, source};

use super::ownership;

#[cfg(test)]
mod tests;

/// See the head of this file.
pub struct SystemDisk;

/// What has failed, and with which file.
fn failed(operation: Operation, path: &Path) -> impl Fn(io::Error) -> DiskError {
    move |e| DiskError { operation, path: path.to_owned(), kind: e.kind(), text: errno::text(&e) }
}

fn in_use(path: &Path, text: String) -> DiskError {
    DiskError { operation: Operation::Lock, path: path.to_owned(), kind: ErrorKind::ResourceBusy, text }
}

/// A server without save points has no claim on its snapshot, so a server that has started later may own it.
fn check_owner(path: &Path) -> Result<()> {
    let text = || format!("Another server uses {}. Give this server its own dir or dbfilename", path.display());
    if ownership::is_foreign(path) { Err(in_use(path, text())) } else { Ok(()) }
}

impl Disk for SystemDisk {
    fn make_folder(&self, path: &Path) -> Result<PathBuf> {
        files::create_directory(path).and_then(|()| fs::canonicalize(path)).map_err(failed(Operation::Open, path))
    }

    fn share_like(&self, path: &Path, model: &Path) {
        files::share_like(path, model);
    }

    fn append(&self, path: &Path) -> Result<Box<dyn AppendFile>> {
        let file = files::AppendFile::open(path).map_err(failed(Operation::Open, path))?;
        Ok(Box::new(Appended { file, headroom: self.space(path).map_or(0, |space| Reserve::size_for(space.total)) }))
    }

    fn overwrite(&self, path: &Path) -> Result<Box<dyn FixedFile>> {
        let file = Access::Data.creating().write(true).open(path);
        Ok(Box::new(Fixed(file.map_err(failed(Operation::Open, path))?, path.to_owned())))
    }

    fn open(&self, path: &Path) -> Result<Option<Box<dyn ReadFile>>> {
        match File::open(path) {
            Ok(file) => Ok(Some(Box::new(Opened { file: file.into(), path: path.to_owned() }))),
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            Err(e) => Err(failed(Operation::Open, path)(e)),
        }
    }

    fn open_uncached(&self, path: &Path) -> Option<Box<dyn ReadFile>> {
        Some(Box::new(Uncached { file: DirectFile::open(path).ok()?, path: path.to_owned(), at: 0 }))
    }

    fn create(&self, path: &Path, how: Making<'_>) -> Result<Box<dyn NewFile>> {
        let made = match how.temporary {
            Some(name) => Replacement::create_as(Path::new(name), path, how.in_steps),
            None if how.is_private => Replacement::create_for(path, Access::Private),
            None if how.is_closed => Replacement::create_for(path, Access::Closed),
            None => Replacement::create(path, how.in_steps),
        };
        let mut file = made.map_err(failed(Operation::Open, path))?;
        if let Some(model) = how.like {
            file = file.shared_like(model);
        }
        Ok(Box::new(Fresh { file: BufWriter::new(file), path: path.to_owned() }))
    }

    fn scratch(&self) -> Result<Box<dyn ScratchFile>> {
        let dir = Path::new(".");
        Ok(Box::new(Unnamed(files::unnamed(dir).map_err(failed(Operation::Open, dir))?.into())))
    }

    fn space(&self, directory: &Path) -> Option<Space> {
        let facts = rustix::fs::statvfs(directory)
            .or_else(|_| rustix::fs::statvfs("."))
            .ok()
            .filter(|facts| facts.f_blocks > 0)?;
        let [free, total] = [facts.f_bavail, facts.f_blocks].map(|blocks| blocks.saturating_mul(facts.f_frsize));
        Some(Space { free, total })
    }

    #[cfg(target_os = "linux")]
    fn is_in_memory(&self, directory: &Path) -> bool {
        const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
        rustix::fs::statfs(directory).is_ok_and(|facts| facts.f_type == TMPFS_MAGIC)
    }

    fn check_directory(&self, directory: &Path) -> Result<()> {
        // A deleted working directory passes `access`. And `access` ignores capabilities, so a refusal is put to the test.
        let check = || files::check_writable(directory).or_else(|_| files::unnamed(directory).map(drop));
        std::env::current_dir().and_then(|_| check()).map_err(failed(Operation::Open, directory))
    }

    fn keep_reserve(&self, is_wanted: bool) {
        if !is_wanted {
            RESERVE.remove();
        } else if let Some(Space { free, total }) = self.space(Path::new(".")) {
            RESERVE.keep(Path::new(platform::disk::RESERVE_FILE), free, total);
        }
    }

    fn is_on_reserve(&self) -> bool {
        RESERVE.is_in_use()
    }

    fn list(&self, directory: &Path) -> Result<Vec<PathBuf>> {
        let paths: io::Result<Vec<PathBuf>> = match fs::read_dir(directory) {
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            entries => entries.and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()),
        };
        Ok(paths.map_err(failed(Operation::Read, directory))?.into_iter().filter(|path| path.is_file()).collect())
    }

    fn len(&self, path: &Path) -> Option<u64> {
        fs::metadata(path).ok().filter(fs::Metadata::is_file).map(|meta| meta.len())
    }

    fn stamp(&self, path: &Path) -> Option<Stamp> {
        let meta = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        let since_epoch = |time: io::Result<SystemTime>| time.ok()?.duration_since(UNIX_EPOCH).ok();
        let nanos = |time| since_epoch(time).unwrap_or_default().as_nanos() as u64;
        Some(Stamp { inode: meta.ino(), modified: nanos(meta.modified()), created: nanos(meta.created()) })
    }

    fn written_after(&self, path: &Path, other: &Path) -> Duration {
        files::written_after(path, other)
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        files::rename(from, to).map_err(failed(Operation::Rename, to))
    }

    fn take_place(&self, from: &Path, to: &Path) -> Result<()> {
        check_owner(to)?;
        files::take_place(from, to).map_err(failed(Operation::Rename, to))
    }

    fn keep(&self, path: &Path, second: &Path) -> Result<()> {
        files::keep(path, second).map_err(failed(Operation::Rename, second))
    }

    fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        files::copy(from, to).map_err(failed(Operation::Write, to))
    }

    fn remove(&self, path: &Path) {
        let _ = check_owner(path).map(|()| files::remove(path));
    }

    fn cut(&self, path: &Path, len: u64) -> Result<()> {
        let cut = || OpenOptions::new().write(true).open(path)?.set_len(len);
        cut().map_err(failed(Operation::Write, path))
    }

    fn sync_folder(&self, path: &Path) -> Result<()> {
        files::sync_directory(path).map_err(failed(Operation::Sync, path))
    }

    fn lock(&self, path: &Path) -> Result<Option<Lock>> {
        let lock = files::lock(path).map_err(failed(Operation::Lock, path))?;
        Ok(lock.map(|lock| Box::new(lock) as Lock))
    }

    fn check_aof(&self, dir: &Path, name: &Path) -> Result<()> {
        ownership::check_aof(dir, name).map_err(|text| in_use(name, text))
    }

    fn has_no_writer(&self, path: &Path) -> bool {
        files::has_no_writer(path)
    }

    fn pause(&self, time: Duration) {
        std::thread::sleep(time);
    }

    /// What can be named is not always a file with an end.
    fn read(&self, path: &Path) -> Result<Option<Vec<u8>>> {
        match source::read(path) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            Err(e) => Err(failed(Operation::Read, path)(e)),
        }
    }
}

struct Fixed(std::fs::File, PathBuf);

impl FixedFile for Fixed {
    fn overwrite(&mut self, bytes: &[u8]) -> Result<()> {
        std::os::unix::fs::FileExt::write_all_at(&self.0, bytes, 0).map_err(failed(Operation::Write, &self.1))
    }

    fn sync(&self) -> Result<()> {
        self.0.sync_data().map_err(failed(Operation::Sync, &self.1))
    }
}

struct Appended {
    file: files::AppendFile,
    /// The size of a reserve on its file system.
    headroom: u64,
}

impl AppendFile for Appended {
    fn len(&self) -> u64 {
        self.file.len()
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.file.append(bytes).map_err(|short| failed(Operation::Write, self.file.path())(short.error))
    }

    fn truncate(&mut self, len: u64) -> Result<()> {
        self.file.truncate(len).map_err(|e| failed(Operation::Write, self.file.path())(e))
    }

    fn lacks_headroom(&self) -> bool {
        RESERVE.is_kept() && !self.file.has_headroom(self.headroom)
    }

    fn allocate_headroom(&mut self) {
        self.file.allocate_headroom(self.headroom);
    }

    fn free_headroom(&mut self) {
        if RESERVE.is_kept() {
            let _ = self.file.truncate(self.file.len());
        }
    }

    fn sync(&self) -> Result<()> {
        self.file.sync().map_err(failed(Operation::Sync, self.file.path()))
    }

    fn syncer(&self) -> Result<Box<dyn Syncer>> {
        Ok(Box::new(Synced { syncer: self.file.syncer(), path: self.file.path().to_owned() }))
    }
}

struct Synced {
    syncer: files::Syncer,
    path: PathBuf,
}

impl Syncer for Synced {
    fn sync(&self) -> Result<()> {
        self.syncer.sync().map_err(failed(Operation::Sync, &self.path))
    }
}

struct Opened {
    file: LazyClose,
    path: PathBuf,
}

impl ReadFile for Opened {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        loop {
            match (&*self.file).read(into) {
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                other => return other.map_err(failed(Operation::Read, &self.path)),
            }
        }
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize> {
        files::read_full_at(&self.file, into, offset).map_err(failed(Operation::Read, &self.path))
    }

    fn size(&self) -> Result<u64> {
        self.file.metadata().map(|meta| meta.len()).map_err(failed(Operation::Read, &self.path))
    }
}

struct Uncached {
    file: DirectFile,
    path: PathBuf,
    at: u64,
}

impl ReadFile for Uncached {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        self.read_at(self.at, into).inspect(|len| self.at += *len as u64)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize> {
        self.file.read_at(into, offset).map_err(failed(Operation::Read, &self.path))
    }

    fn size(&self) -> Result<u64> {
        self.file.size().map_err(failed(Operation::Read, &self.path))
    }
}

struct Unnamed(LazyClose);

impl ScratchFile for Unnamed {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
        if SystemDisk.space(Path::new(".")).is_some_and(|space| space.is_exhausted_by(offset, bytes.len())) {
            return Err(DiskError::no_space());
        }
        self.0.write_all_at(bytes, offset).map_err(failed(Operation::Write, Path::new(".")))
    }

    fn read_exact_at(&self, offset: u64, into: &mut [u8]) -> Result<()> {
        self.0.read_exact_at(into, offset).map_err(failed(Operation::Read, Path::new(".")))
    }
}

struct Fresh {
    file: BufWriter<Replacement>,
    path: PathBuf,
}

impl Fresh {
    fn put(self, commit: impl FnOnce(Replacement) -> std::result::Result<(), CommitError>) -> Result<()> {
        let path = &self.path;
        check_owner(path)?;
        let file = self.file.into_inner().map_err(|e| failed(Operation::Write, path)(e.into_error()))?;
        commit(file).map_err(|e| {
            let operation = if e.step == Step::Rename { Operation::Rename } else { Operation::Sync };
            failed(operation, path)(e.error)
        })
    }
}

impl NewFile for Fresh {
    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.file.write_all(bytes).map_err(failed(Operation::Write, &self.path))
    }

    fn sync(&mut self) -> Result<()> {
        self.file.flush().map_err(failed(Operation::Write, &self.path))?;
        self.file.get_ref().sync().map_err(failed(Operation::Sync, &self.path))
    }

    fn commit(self: Box<Self>) -> Result<()> {
        self.put(Replacement::commit)
    }

    fn commit_soon(self: Box<Self>) -> Result<()> {
        self.put(Replacement::commit_soon)
    }
}

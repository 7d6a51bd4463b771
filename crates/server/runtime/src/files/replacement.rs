//! A file that takes another's place when it is complete.
//!
//! ```text
//!   temporary, beside the target ──write──► fsync ──rename──► target ──fsync of the folder──► done
//!   the target is a mount of its own:       fsync ──written over──► target                    in place
//!   nothing can be made beside it:          a nameless file elsewhere ──written over──► target
//! ```
//!
//! Invariants
//! 1. Whoever reads the target finds the old file or the new one, whatever happens meanwhile. Where nothing can take its
//!    place a crash in the middle of the writing leaves a mixture, and the log says so, once for each file.
//! 2. A full disk damages neither: what needs more room is written before what needs none.
//! 3. The new file is for those whom the old one was for, from its first byte on. [`Access`] has the exceptions.
//! 4. A link stays a link: the file behind it is replaced. A change of the working directory meanwhile changes nothing.

use std::collections::BTreeSet;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use log_text::process;
use parking_lot::Mutex;

use super::access::{self, Access, share_like};
use super::leftovers;
use super::reserve::{Need, RESERVE};
use super::{LazyClose, check_writable, deletion, directory, read_full_at, sync_directory, temporaries, unnamed};
use crate::{errno, log};

/// With incremental syncing, the disk is given what was written after so many bytes, so that it is not given everything
/// at the end.
const SYNC_STEP: u64 = 4 * 1024 * 1024;

/// Bytes that are written over another file at a time.
const PIECE: usize = 256 * 1024;

/// A shorter file may use the reserve of a full disk.
const SMALL: u64 = 256 * 1024;

/// Links that are followed, before they are taken for a circle.
const LINKS: usize = 40;

/// See the head of this file.
#[derive(Debug)]
pub struct Replacement {
    file: Option<LazyClose>,
    /// `None` where nothing could be made beside the target.
    temporary: Option<PathBuf>,
    target: PathBuf,
    registered: Option<usize>,
    written: u64,
    synced: u64,
    incremental: bool,
    access: Access,
}

impl Replacement {
    /// Begins a file that will become `target`, beside it. With `incremental`, what is written goes to the disk in steps
    /// (`rdb-save-incremental-fsync`).
    pub fn create(target: &Path, incremental: bool) -> io::Result<Self> {
        Self::create_as(&deletion::temporary_name(target), target, incremental)
    }

    /// The same with other rights than those of data.
    pub fn create_for(target: &Path, access: Access) -> io::Result<Self> {
        Self::begin(&deletion::temporary_name(target), target, false, access)
    }

    /// The same under a temporary name of the caller's choice. It stands beside the target, whatever folder it names.
    pub fn create_as(temporary: &Path, target: &Path, incremental: bool) -> io::Result<Self> {
        Self::begin(temporary, target, incremental, Access::Data)
    }

    fn begin(temporary: &Path, target: &Path, incremental: bool, access: Access) -> io::Result<Self> {
        let target = behind(target)?;
        let temporary = directory(&target).join(temporary.file_name().unwrap_or_default());
        let old = metadata(&target);
        let (file, temporary) = match make(&temporary, if old.is_some() { Access::Private } else { access }) {
            Ok(file) => (file, Some(temporary)),
            // A snapshot is too large to go by way of another file system.
            Err(why) if old.is_some() && !incremental && is_forbidden(&why) && check_writable(&target).is_ok() => {
                (unnamed(&std::env::temp_dir()).map_err(|_| why)?, None)
            }
            Err(why) => return Err(why),
        };
        if let Some(old) = old.as_ref().filter(|_| access != Access::Private) {
            share_like(&file, old, access);
        }
        Ok(Replacement {
            file: Some(file.into()),
            registered: temporary.as_deref().and_then(temporaries::register),
            temporary,
            target,
            written: 0,
            synced: 0,
            incremental,
            access,
        })
    }

    /// The new file is for those whom that file is for, if it is there.
    pub fn shared_like(self, model: &Path) -> Self {
        if let (Some(file), Some(model)) = (&self.file, metadata(model)) {
            share_like(file, &model, self.access);
        }
        self
    }

    /// How many bytes were written.
    pub fn len(&self) -> u64 {
        self.written
    }

    /// Whether nothing was written.
    pub fn is_empty(&self) -> bool {
        self.written == 0
    }

    /// The bytes that were written so far, to be read before the file is in its place.
    pub fn reader(&self) -> io::Result<LazyClose> {
        self.file.as_ref().expect("a replacement holds its file until it ends").try_clone().map(LazyClose::from)
    }

    /// Returns when the bytes so far are on the disk.
    pub fn sync(&self) -> io::Result<()> {
        self.file.as_ref().expect("a replacement holds its file until it ends").sync_data()
    }

    /// Puts the file in its place: when this returns, it is there for good. Takes as long as the disk takes.
    pub fn commit(self) -> Result<(), CommitError> {
        self.put(true)
    }

    /// The same, but the system may take its time to make it last. Whoever reads finds one of the versions whole.
    pub fn commit_soon(self) -> Result<(), CommitError> {
        self.put(false)
    }

    fn put(mut self, sync: bool) -> Result<(), CommitError> {
        let file = self.file.take().expect("a replacement holds its file until it ends");
        let Some(temporary) = &self.temporary else {
            let why = io::Error::from_raw_os_error(libc::EACCES);
            return write_over(&self.target, &file, self.access, &why)
                .map_err(|error| CommitError { step: Step::Rename, error });
        };
        if sync {
            file.sync_all().map_err(|error| CommitError { step: Step::Sync, error })?;
        }
        let renamed = rename(temporary, &file, &self.target, self.access);
        if !renamed.map_err(|error| CommitError { step: Step::Rename, error })? {
            return Ok(());
        }
        self.temporary = None;
        if sync {
            sync_directory(directory(&self.target))
                .map_err(|error| CommitError { step: Step::SyncDirectory, error })?;
        }
        Ok(())
    }
}

impl Write for Replacement {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        let mut file = self.file.as_deref().expect("a replacement holds its file until it ends");
        let n = match self.written + buf.len() as u64 {
            ..SMALL => RESERVE.cover(&self.target, Need::SmallFile(buf.len()), || file.write(buf))?,
            _ => file.write(buf)?,
        };
        self.written += n as u64;
        if self.incremental && self.written - self.synced >= SYNC_STEP {
            start_writing_back(file, self.synced, self.written - self.synced)?;
            self.synced = self.written;
        }
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        if let Some(slot) = self.registered.take() {
            temporaries::unregister(slot);
        }
        if let Some(temporary) = &self.temporary {
            let _ = deletion::remove(temporary);
        }
    }
}

/// What a commit was doing when it failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Writing the file to the disk. The old file stands.
    Sync,
    /// Giving it its name. The old file stands.
    Rename,
    /// Making the name last. The new file stands, but after a power cut it may be the old one.
    SyncDirectory,
}

/// Why a file was not put in its place.
#[derive(Debug)]
pub struct CommitError {
    /// What failed.
    pub step: Step,
    /// Why.
    pub error: io::Error,
}

impl From<CommitError> for io::Error {
    fn from(e: CommitError) -> io::Error {
        e.error
    }
}

/// Replaces a file by these bytes.
pub fn replace(target: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = Replacement::create(target, false)?;
    file.write_all(bytes)?;
    Ok(file.commit()?)
}

/// The same for a copy that stands beside the original: it is for the original's owner and group.
pub fn replace_copy(target: &Path, original: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = Replacement::create_for(target, Access::Closed)?.shared_like(original);
    file.write_all(bytes)?;
    Ok(file.commit()?)
}

/// Gives a file a second name, or makes a copy where it can have none: on some file systems, and where it is a mount.
pub fn keep(file: &Path, copy: &Path) -> io::Result<()> {
    match deletion::remove(copy) {
        Err(e) if e.kind() != ErrorKind::NotFound && !is_forbidden(&e) => return Err(e),
        _ => {}
    }
    match std::fs::hard_link(file, copy) {
        Ok(()) => Ok(()),
        // The first time there is nothing to keep.
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        Err(_) => match std::fs::read(file).and_then(|bytes| replace_copy(copy, file, &bytes)) {
            // Where nothing new can be made there is no second copy.
            Err(e) if !is_forbidden(&e) => Err(e),
            _ => Ok(()),
        },
    }
}

/// Puts a complete file in the place of another, and makes it last.
pub fn take_place(from: &Path, target: &Path) -> io::Result<()> {
    let target = behind(target)?;
    let file = LazyClose::from(File::open(from)?);
    if let Some(old) = metadata(&target) {
        share_like(&file, &old, Access::Data);
    }
    if rename(from, &file, &target, Access::Data)? {
        return sync_directory(directory(&target));
    }
    deletion::remove(from)
}

/// The file behind a path, which may be a link, wherever the working directory will be.
fn behind(path: &Path) -> io::Result<PathBuf> {
    let mut path = std::path::absolute(path)?;
    for _ in 0..LINKS {
        let Ok(to) = std::fs::read_link(&path) else { return Ok(path) };
        path = directory(&path).join(to);
    }
    Err(io::Error::from_raw_os_error(libc::ELOOP))
}

fn metadata(path: &Path) -> Option<Metadata> {
    std::fs::metadata(path).ok().filter(Metadata::is_file)
}

/// Makes a temporary file. One that will be for the people of another is for nobody else until then.
fn make(path: &Path, access: Access) -> io::Result<File> {
    // What a former life has left may be for everybody.
    let _ = deletion::remove(path);
    let create = || access.creating().write(true).read(true).create_new(true).open(path);
    let file = RESERVE.cover(path, Need::SmallFile(0), create)?;
    leftovers::claim(&file);
    Ok(file)
}

/// Whether the system does not let us make or rename a file here, however much room there is.
fn is_forbidden(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EACCES | libc::EPERM | libc::EROFS | libc::EBUSY | libc::EXDEV))
}

/// Gives the file a new name, in place of whatever has it. False: nothing can take that place, so it was written over, and the
/// old name is still there.
fn rename(from: &Path, file: &File, target: &Path, access: Access) -> io::Result<bool> {
    match RESERVE.cover(target, Need::SmallFile(0), || deletion::rename(from, target)) {
        Ok(()) => Ok(true),
        Err(why) if is_forbidden(&why) && metadata(target).is_some() => {
            write_over(target, file, access, &why).map(|()| false)
        }
        Err(why) => Err(why),
    }
}

/// Writes one file's bytes over another's, for good. `why` nothing could take its place, the log is told; and that is the
/// error where it cannot be written, either.
fn write_over(target: &Path, file: &File, access: Access, why: &io::Error) -> io::Result<()> {
    let Ok(over) = OpenOptions::new().write(true).open(target) else {
        return Err(io::Error::from_raw_os_error(why.raw_os_error().unwrap_or(libc::EACCES)));
    };
    if matches!(access, Access::Closed | Access::Private) {
        access::close(&over);
    }
    static TOLD: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    if TOLD.lock().insert(target.to_owned()) {
        log::warning(process::written_in_place(&target.display().to_string(), &errno::text(why)));
    }
    let (old, new) = (over.metadata()?.len(), file.metadata()?.len());
    if let Err(e) = copy(file, &over, old, new) {
        over.set_len(old)?;
        return Err(e);
    }
    copy(file, &over, 0, old.min(new))?;
    over.set_len(new)?;
    over.sync_all()
}

/// Copies the bytes from one offset to another.
fn copy(from: &File, to: &File, mut at: u64, end: u64) -> io::Result<()> {
    let mut buffer = vec![0; PIECE];
    while at < end {
        let wanted = usize::try_from(end - at).unwrap_or(PIECE).min(PIECE);
        let n = read_full_at(from, &mut buffer[..wanted], at)?;
        if n == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        to.write_all_at(&buffer[..n], at)?;
        at += n as u64;
    }
    Ok(())
}

#[cfg(target_os = "linux")]
fn start_writing_back(file: &File, offset: u64, len: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE;
    // SAFETY: takes no pointers; the descriptor is open.
    let done = unsafe { libc::sync_file_range(file.as_raw_fd(), offset as i64, len as i64, flags) };
    match errno::check(done) {
        Ok(_) => Ok(()),
        // Not every file system can; the sync at the end does it all then.
        Err(e) if matches!(e.raw_os_error(), Some(libc::ESPIPE | libc::EINVAL | libc::ENOSYS)) => Ok(()),
        Err(e) => Err(e),
    }
}

#[cfg(not(target_os = "linux"))]
fn start_writing_back(file: &File, _offset: u64, _len: u64) -> io::Result<()> {
    let _ = file.as_raw_fd();
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let mut names: Vec<_> =
            std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn a_replacement_is_all_or_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("dump.rdb");
        replace(&target, b"old").unwrap();
        let mut file = Replacement::create(&target, true).unwrap();
        // More than one step of incremental syncing.
        let block = vec![7u8; 1 << 20];
        (0..9).for_each(|_| file.write_all(&block).unwrap());
        assert_eq!(file.len(), 9 << 20);
        assert_eq!(std::fs::read(&target).unwrap(), b"old");
        assert!(names(dir.path()).iter().all(|name| name.ends_with(".rdb")));
        file.commit().unwrap();
        assert_eq!(std::fs::metadata(&target).unwrap().len(), 9 << 20);
        assert_eq!(names(dir.path()), ["dump.rdb"]);
    }

    #[test]
    fn an_abandoned_replacement_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("x");
        let mut file = Replacement::create(&target, false).unwrap();
        file.write_all(b"half").unwrap();
        assert_eq!(names(dir.path()).len(), 1);
        drop(file);
        assert!(names(dir.path()).is_empty());
    }

    #[test]
    fn a_failed_rename_says_so_and_cleans_up() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("taken");
        std::fs::create_dir(&target).unwrap();
        std::fs::write(target.join("inside"), b"").unwrap();
        let file = Replacement::create(&target, false).unwrap();
        assert_eq!(file.commit().unwrap_err().step, Step::Rename);
        assert_eq!(names(dir.path()), ["taken"]);
    }

    #[test]
    fn who_could_not_read_the_old_file_reads_neither_the_new_one_nor_the_temporary_one() {
        let dir = tempfile::tempdir().unwrap();
        let (target, copy) = (dir.path().join("users.acl"), dir.path().join("users.acl.saved"));
        for wanted in [0o600, 0o640, 0o664] {
            std::fs::write(&target, b"old").unwrap();
            std::fs::set_permissions(&target, Permissions::from_mode(wanted)).unwrap();
            let file = Replacement::create(&target, false).unwrap();
            assert_eq!(mode(file.temporary.as_deref().unwrap()), wanted);
            file.commit().unwrap();
            replace_copy(&copy, &target, b"copy").unwrap();
            keep(&target, &dir.path().join("previous")).unwrap();
            replace(&target, b"new").unwrap();
            for (name, wanted) in [("users.acl", wanted), ("users.acl.saved", wanted & 0o770), ("previous", wanted)] {
                assert_eq!(mode(&dir.path().join(name)), wanted, "{name}");
            }
        }
    }

    #[test]
    fn a_link_stays_and_what_is_behind_it_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("elsewhere")).unwrap();
        let (link, file) = (dir.path().join("redis.conf"), dir.path().join("elsewhere/real.conf"));
        symlink("elsewhere/real.conf", &link).unwrap();
        for text in ["first", "second"] {
            replace(&link, text.as_bytes()).unwrap();
            assert_eq!(std::fs::read_to_string(&file).unwrap(), text);
            assert!(link.is_symlink());
        }
        assert_eq!(names(dir.path()), ["elsewhere", "redis.conf"]);
    }

    #[test]
    fn what_is_written_over_is_whole_whichever_is_longer() {
        let dir = tempfile::tempdir().unwrap();
        let (target, other) = (dir.path().join("target"), dir.path().join("other"));
        let why = io::Error::from_raw_os_error(libc::EBUSY);
        for (old, new) in [("long and longer", "short"), ("short", "long and longer"), ("", "some"), ("some", "")] {
            std::fs::write(&target, old).unwrap();
            std::fs::write(&other, new).unwrap();
            write_over(&target, &File::open(&other).unwrap(), Access::Data, &why).unwrap();
            assert_eq!(std::fs::read_to_string(&target).unwrap(), new);
        }
        let missing =
            write_over(&dir.path().join("none"), &File::open(&other).unwrap(), Access::Data, &why).unwrap_err();
        assert_eq!(missing.raw_os_error(), Some(libc::EBUSY), "the reason is why it was to be written over");
    }
}

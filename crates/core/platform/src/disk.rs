//! The one interface to all files of a server.
//!
//! ```text
//!   append-only file, snapshots, nodes.conf, users, configuration ─► Disk ─┬─ the system's files (the program)
//!                                                                          └─ files that forget what was not synced
//!                                                                             (the simulation)
//! ```
//!
//! The contract is that of POSIX: appended bytes may be lost until [`AppendFile::sync`] returns, in part or whole; a new or
//! changed name may be lost until [`Disk::sync_folder`] returns; [`NewFile::commit`] does all of that. After a failed sync, the
//! blocks that it covered may never reach the disk, even if they are written again and the next sync succeeds.

use std::any::Any;
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What the system says of a file that is not there.
pub const NOT_THERE: &str = "No such file or directory";

/// The file of [`Disk::keep_reserve`].
pub const RESERVE_FILE: &str = statefile::RESERVE.name;

/// What a disk answers.
pub type Result<T> = std::result::Result<T, DiskError>;

/// What was done with a file when the system refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    /// Making it, or finding it.
    Open,
    /// Reading it.
    Read,
    /// Writing to it, or cutting it.
    Write,
    /// Making it last.
    Sync,
    /// Giving it its name.
    Rename,
    /// Keeping others from it.
    Lock,
}

/// Why the disk did not do something. Its text is the system's alone: log lines say themselves what they were about.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskError {
    /// What was being done.
    pub operation: Operation,
    /// With which file.
    pub path: PathBuf,
    /// What kind of error the system has met.
    pub kind: ErrorKind,
    /// Its words: `No space left on device`.
    pub text: String,
}

impl DiskError {
    /// Whether the device has failed to read a file, as it does at a bad sector.
    pub fn is_media_error(&self) -> bool {
        self.operation == Operation::Read && self.is_device_error()
    }

    /// Whether the device has failed, in contrast to a lack of space, descriptors or rights. A full thin pool fails an fsync.
    pub fn is_device_error(&self) -> bool {
        const EIO: i32 = 5;
        self.operation == Operation::Sync || std::io::Error::from_raw_os_error(EIO).to_string().starts_with(&self.text)
    }
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl DiskError {
    /// A write is refused, because the remaining space is needed for something else.
    pub fn no_space() -> Self {
        let (kind, text) = (ErrorKind::StorageFull, "No space left on device".to_owned());
        DiskError { operation: Operation::Write, path: PathBuf::from("."), kind, text }
    }
}

/// For the log.
impl From<DiskError> for String {
    fn from(e: DiskError) -> String {
        e.text
    }
}

/// How a new file is made.
#[derive(Clone, Copy, Default, Debug)]
pub struct Making<'m> {
    /// The name that it has until it is complete, in the folder of the one that it gets; without it, any.
    pub temporary: Option<&'m str>,
    /// What is written goes to the disk in steps, so that it is not given everything at the end.
    pub in_steps: bool,
    /// It is for those whom this file is for, if that is there.
    pub like: Option<&'m Path>,
    /// Only its owner may read it.
    pub is_private: bool,
    /// Other users get no rights, even if `like` or the replaced file gives them some. A new file gives them none anyway.
    pub is_closed: bool,
}

impl<'m> Making<'m> {
    /// For a file with contents of `original`, which it does not replace.
    pub fn copy_of(original: Option<&'m Path>) -> Self {
        Making { like: original, is_closed: true, ..Making::default() }
    }
}

/// The bytes of a file system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Space {
    /// Available to an unprivileged process.
    pub free: u64,
    /// Its size.
    pub total: u64,
}

impl Space {
    /// The most that is kept free for the AOF.
    const HEADROOM: u64 = 64 << 20;

    /// Whether `len` more bytes leave all of the AOF's space.
    pub fn has_room_for(self, len: u64) -> bool {
        self.free >= len + Self::HEADROOM
    }

    /// Whether a temporary file of `len` bytes would take the AOF's last space by growing by `more`. A small file may
    /// leave as little as its own size, because abandoning it would gain no more.
    pub fn is_exhausted_by(self, len: u64, more: usize) -> bool {
        // A privileged process can write on after none is reported. For any other, the write itself fails.
        self.free > 0 && self.free < more as u64 + Self::HEADROOM.min(self.total / 32).min(len)
    }
}

/// Distinguishes a file from another that has replaced it, and from itself after a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stamp {
    /// Its inode number.
    pub inode: u64,
    /// Its modification time, in Unix nanoseconds.
    pub modified: u64,
    /// Its creation time likewise; 0 if the file system does not keep one.
    pub created: u64,
}

impl Stamp {
    /// What stays the same while a file is written or renamed, and differs in a copy of it.
    pub fn identity(self) -> (u64, u64) {
        (self.inode, self.created)
    }
}

/// Nobody else uses a file while this is there.
pub type Lock = Box<dyn Any + Send>;

/// See the head of this file. Paths are relative to the working directory.
pub trait Disk: Send + Sync {
    /// Makes a folder, if it is not there. Answers where it is, whatever the working directory is later.
    fn make_folder(&self, path: &Path) -> Result<PathBuf>;
    /// Lets a new file be read and written by those who may do that with another.
    fn share_like(&self, _path: &Path, _model: &Path) {}
    /// Opens a file for appending, and makes it when it is not there.
    fn append(&self, path: &Path) -> Result<Box<dyn AppendFile>>;
    /// Opens a file for overwriting in place, and creates it if it does not exist.
    fn overwrite(&self, path: &Path) -> Result<Box<dyn FixedFile>>;
    /// Opens a file for reading; `None` when it is not there.
    fn open(&self, path: &Path) -> Result<Option<Box<dyn ReadFile>>>;
    /// Opens a file for reads that bypass the page cache; `None` if that is not possible.
    fn open_uncached(&self, _path: &Path) -> Option<Box<dyn ReadFile>> {
        None
    }
    /// Begins a file that will take the place of another, or of none, when it is complete.
    fn create(&self, path: &Path, how: Making<'_>) -> Result<Box<dyn NewFile>>;
    /// Creates a file without a name, which disappears when it is dropped. Its users manage without if that fails.
    fn scratch(&self) -> Result<Box<dyn ScratchFile>> {
        let (kind, text) = (ErrorKind::Unsupported, "Operation not supported".to_owned());
        Err(DiskError { operation: Operation::Open, path: PathBuf::from("."), kind, text })
    }
    /// The size and free space of a directory's file system, if they are known. For one that does not exist, those of the
    /// working directory.
    fn space(&self, _directory: &Path) -> Option<Space> {
        None
    }
    /// Whether the files of a directory take memory, as on tmpfs.
    fn is_in_memory(&self, _directory: &Path) -> bool {
        false
    }
    /// Fails if no file could be created in a directory, with `NotFound` if it has been deleted. It writes nothing otherwise.
    fn check_directory(&self, _directory: &Path) -> Result<()> {
        Ok(())
    }
    /// Creates or refills the reserve: space that appends and small files use when the disk is full. `false` removes it.
    fn keep_reserve(&self, _is_wanted: bool) {}
    /// Whether the disk is full, so that the reserve is in use. It does not wait for the disk.
    fn is_on_reserve(&self) -> bool {
        false
    }
    /// The paths of the files in a directory; none if it does not exist.
    fn list(&self, directory: &Path) -> Result<Vec<PathBuf>>;
    /// The length of a file; `None` when there is no such file.
    fn len(&self, path: &Path) -> Option<u64>;
    /// The stamp of a file; `None` when there is no such file.
    fn stamp(&self, path: &Path) -> Option<Stamp>;
    /// How much later a file was written than another; zero where it was not, or nobody can say.
    fn written_after(&self, _path: &Path, _other: &Path) -> Duration {
        Duration::ZERO
    }
    /// Gives a file another name, in place of whatever had it.
    fn rename(&self, from: &Path, to: &Path) -> Result<()>;
    /// The same for a complete file that takes the place of another: it is for the same people, and there for good.
    fn take_place(&self, from: &Path, to: &Path) -> Result<()>;
    /// Gives a file a second name, under which it stays when another takes its place. Without the file nothing happens.
    fn keep(&self, path: &Path, second: &Path) -> Result<()>;
    /// Copies a file, and syncs the copy.
    fn copy(&self, from: &Path, to: &Path) -> Result<()>;
    /// Removes a file. Whether it was there nobody asks.
    fn remove(&self, path: &Path);
    /// Cuts a file.
    fn cut(&self, path: &Path, len: u64) -> Result<()>;
    /// Makes the names in a folder last.
    fn sync_folder(&self, path: &Path) -> Result<()>;
    /// Keeps other processes from a file; `None` when one of them has it.
    fn lock(&self, path: &Path) -> Result<Option<Lock>>;
    /// Fails, with the cause and the remedy, if another process uses the AOF `appenddirname/appendfilename` in `dir`.
    fn check_aof(&self, _dir: &Path, _name: &Path) -> Result<()> {
        Ok(())
    }
    /// Whether it is certain that no process has a file open for writing.
    fn has_no_writer(&self, _path: &Path) -> bool {
        true
    }
    /// Stands still, for tests that slow the disk down.
    fn pause(&self, time: Duration);

    /// All of a text that somebody may have written by hand; `None` when it is not there.
    fn read(&self, path: &Path) -> Result<Option<Vec<u8>>> {
        let Some(mut file) = self.open(path)? else { return Ok(None) };
        read_whole(&mut *file).map(Some)
    }

    /// Puts a file with these bytes in place of another, for good.
    fn replace(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.replace_as(path, Making::default(), bytes)
    }

    /// The same for a copy that stands beside its original: it is for the original's owner and group.
    fn replace_copy(&self, path: &Path, original: &Path, bytes: &[u8]) -> Result<()> {
        self.replace_as(path, Making::copy_of(Some(original)), bytes)
    }

    /// The same for a file of settings, which loses the rights of other users if it gains a secret.
    fn replace_settings(&self, path: &Path, gains_secret: bool, bytes: &[u8]) -> Result<()> {
        self.replace_as(path, Making { is_closed: gains_secret, ..Making::default() }, bytes)
    }

    /// The same for any file.
    fn replace_as(&self, path: &Path, how: Making<'_>, bytes: &[u8]) -> Result<()> {
        let mut file = self.create(path, how)?;
        file.write(bytes)?;
        file.commit()
    }
}

/// A file that only grows, or is cut.
pub trait AppendFile: Send {
    /// Its length.
    fn len(&self) -> u64;
    /// Whether it is empty.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Appends. After a failure some of it may stand there, which the caller cuts off again.
    fn append(&mut self, bytes: &[u8]) -> Result<()>;
    /// Cuts it.
    fn truncate(&mut self, len: u64) -> Result<()>;
    /// Whether the disk keeps a reserve, and less than that is allocated beyond the file's end. It does not wait for the disk.
    fn lacks_headroom(&self) -> bool {
        false
    }
    /// Allocates that space, unless the disk is too full.
    fn allocate_headroom(&mut self) {}
    /// Frees that space, because nothing more will be appended.
    fn free_headroom(&mut self) {}
    /// Returns when everything appended so far is on the disk.
    fn sync(&self) -> Result<()>;
    /// Syncs what was appended so far, while others append more.
    fn syncer(&self) -> Result<Box<dyn Syncer>>;
}

/// A short file of a fixed length that is overwritten in place. After a power failure it may hold any earlier content.
pub trait FixedFile: Send {
    /// Replaces its content.
    fn overwrite(&mut self, bytes: &[u8]) -> Result<()>;
    /// Returns when the content is on the disk.
    fn sync(&self) -> Result<()>;
}

/// Syncs a file that another thread appends to.
pub trait Syncer: Send {
    /// Returns when everything that was written before the call is on the disk.
    fn sync(&self) -> Result<()>;
}

/// A file that is read. It can be as long as this is there, whatever becomes of its name.
pub trait ReadFile: Send + Sync {
    /// The next bytes; 0 at the end.
    fn read(&mut self, into: &mut [u8]) -> Result<usize>;
    /// Bytes from an offset on, as many as there are and have room.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize>;
    /// How long it is.
    fn size(&self) -> Result<u64>;
}

/// A temporary file without a name.
pub trait ScratchFile: Send {
    /// Writes all of `bytes` at an offset.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<()>;
    /// Fills `into` from an offset.
    fn read_exact_at(&self, offset: u64, into: &mut [u8]) -> Result<()>;
}

/// A file on its way to its place. One that is dropped leaves nothing.
pub trait NewFile: Send {
    /// Appends.
    fn write(&mut self, bytes: &[u8]) -> Result<()>;
    /// Does the work of [`NewFile::commit`] for the bytes so far. After an error the file must be dropped.
    fn sync(&mut self) -> Result<()> {
        Ok(())
    }
    /// Puts it in its place: when this returns, it is there for good. Takes as long as the disk takes.
    fn commit(self: Box<Self>) -> Result<()>;
    /// The same, but the system may take its time to make it last. Whoever reads finds the old file or the new one.
    fn commit_soon(self: Box<Self>) -> Result<()>;
}

/// Everything that a file has from here on.
pub fn read_whole(file: &mut dyn ReadFile) -> Result<Vec<u8>> {
    let (mut bytes, mut piece) = (Vec::new(), vec![0; 64 * 1024]);
    loop {
        match file.read(&mut piece)? {
            0 => return Ok(bytes),
            n => bytes.extend_from_slice(&piece[..n]),
        }
    }
}

/// Whoever writes a file, piece by piece.
pub type Writing<'w> = &'w mut dyn FnMut(&mut dyn FnMut(&[u8]) -> bool) -> bool;

/// Replaces a file by what `write` gives to the function that it gets, which answers false when there is no use in going on.
/// When `write` answers false, the file stays as it was. The error is for the log.
pub fn write_file(disk: &dyn Disk, path: &Path, write: Writing<'_>) -> std::result::Result<(), String> {
    let failed = |e: DiskError| log_text::snapshot::write_failed(&e.text);
    let mut file = disk.create(path, Making::default()).map_err(failed)?;
    let mut fault = None;
    let whole = write(&mut |bytes| {
        fault = fault.take().or_else(|| file.write(bytes).err());
        fault.is_none()
    });
    if let Some(e) = fault {
        return Err(failed(e));
    }
    if !whole {
        return Err(log_text::snapshot::CANCELLED_NOW.to_owned());
    }
    file.commit().map_err(failed)
}

/// A name of the configuration as a path.
pub fn path(name: &[u8]) -> &Path {
    use std::os::unix::ffi::OsStrExt;
    Path::new(std::ffi::OsStr::from_bytes(name))
}

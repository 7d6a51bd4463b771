//! Whether a server runs in a directory.
//!
//! A server holds a shared `flock` on its `dir`, which also shows in another container. Several servers may share a directory, so
//! they do not exclude each other. Redis, Valkey and earlier releases take no such lock, and are found by their working directory.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use statefile::{NODES_LOCK, StateFile};

use super::Error;

/// A server's clients see its shutdown just before the process ends, so a busy directory is checked this many more times.
const RETRIES: usize = 10;
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A directory that this process uses.
pub struct DirectoryLock(Mutex<Option<File>>);

/// The server's `dir`.
pub static WORKING: DirectoryLock = DirectoryLock(Mutex::new(None));
/// The directory of a Sentinel's configuration file, where its state is.
pub static SENTINEL: DirectoryLock = DirectoryLock(Mutex::new(None));

impl DirectoryLock {
    /// Moves the lock to this directory. A failure must not stop a server: the file system may have no locks, or a wrapper such as
    /// `flock(1)` may hold this one.
    pub fn take(&self, directory: &Path) {
        *self.0.lock() = File::open(directory).ok().filter(|directory| directory.try_lock_shared().is_ok());
    }

    /// Gives it up.
    pub fn release(&self) {
        *self.0.lock() = None;
    }
}

/// Fails if a server runs there. The result excludes a second reset.
pub(super) fn exclude_servers(directory: &Path) -> Result<File, Error> {
    let real = directory.canonicalize().and_then(|path| fs::read_dir(&path).map(|_| path));
    let real = real.map_err(Error::of(directory))?;
    let lock = File::open(&real).map_err(Error::of(directory))?;
    for _ in 0..=RETRIES {
        if !matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) && !has_server_process(&real) {
            return Ok(lock);
        }
        std::thread::sleep(RETRY_PAUSE);
    }
    Err(Error::InUse(directory.to_owned()))
}

/// A cluster node's `dir` may be elsewhere.
pub(super) fn check_cluster_locks(files: &[(PathBuf, &StateFile)]) -> Result<(), Error> {
    for (path, _) in files.iter().filter(|(_, file)| **file == NODES_LOCK) {
        if let Err(TryLockError::WouldBlock) = File::open(path).map_err(Error::of(path))?.try_lock_shared() {
            return Err(Error::InUse(path.clone()));
        }
    }
    Ok(())
}

fn has_server_process(directory: &Path) -> bool {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    let mut there = processes.filter(|process| fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd == directory));
    there.any(|process| fs::read(process.join("cmdline")).is_ok_and(|line| is_server(&String::from_utf8_lossy(&line))))
}

/// By its arguments, or by the title that has replaced them.
fn is_server(command_line: &str) -> bool {
    let mut words = command_line.split(['\0', ' ']);
    match words.next().and_then(|path| path.rsplit('/').next()).unwrap_or_default() {
        "redis-server" | "valkey-server" | "redis-sentinel" | "valkey-sentinel" => true,
        "rubellite" => words.next().is_some_and(|word| matches!(word, "server" | "sentinel") || word.contains(':')),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_told_from_other_programs() {
        for line in ["/usr/bin/redis-server 127.0.0.1:6379", "rubellite *:26379 [sentinel]", "./rubellite\0server\0"] {
            assert!(is_server(line), "{line}");
        }
        for line in ["bash", "", "redis-cli\0-c", "rubellite\0reset-identity\0.", "rubellite\0doctor\0db:6379"] {
            assert!(!is_server(line), "{line}");
        }
    }
}

//! Claims on names in a directory, even of a file that does not exist yet or is replaced by each save.
//!
//! A claim is a read lock on one byte of the directory, at an offset derived from the name. That creates no file, blocks no other
//! process, ends with its process, and works across containers. Without such locks, every name is free.

use std::fs::File;
use std::io;
use std::path::Path;

/// The names that this process holds in one directory.
pub struct Claims {
    directory: File,
    names: Vec<Vec<u8>>,
}

impl Claims {
    /// None yet.
    pub fn open(directory: &Path) -> io::Result<Claims> {
        Ok(Claims { directory: File::open(directory)?, names: Vec::new() })
    }

    /// Whether this process holds the name.
    pub fn holds(&self, name: &[u8]) -> bool {
        self.names.iter().any(|own| own == name)
    }

    /// Whether only another process holds it.
    pub fn is_taken(&self, name: &[u8]) -> bool {
        !self.holds(name) && self.request(name, libc::F_WRLCK as _)
    }

    /// Holds exactly these names from now on. If one is taken, it changes nothing and returns false. Of two processes that ask at
    /// the same moment, both may fail.
    pub fn hold(&mut self, names: Vec<Vec<u8>>) -> bool {
        let new = || names.iter().filter(|name| !self.holds(name));
        if new().any(|name| self.is_taken(name)) {
            return false;
        }
        new().for_each(|name| _ = self.request(name, libc::F_RDLCK as _));
        if new().any(|name| self.is_taken(name)) {
            new().for_each(|name| _ = self.request(name, libc::F_UNLCK as _));
            return false;
        }
        let former = self.names.iter().filter(|name| !names.contains(name));
        former.for_each(|name| _ = self.request(name, libc::F_UNLCK as _));
        self.names = names;
        true
    }

    /// Sets or removes a read lock. A write lock is only tested, and the result is whether another lock conflicts with it.
    #[cfg(target_os = "linux")]
    fn request(&self, name: &[u8], kind: libc::c_short) -> bool {
        use std::os::fd::AsRawFd;

        let command = if libc::c_int::from(kind) == libc::F_WRLCK { libc::F_OFD_GETLK } else { libc::F_OFD_SETLK };
        // SAFETY: the structure consists of integers, for which zero is valid.
        let mut lock: libc::flock = unsafe { std::mem::zeroed() };
        (lock.l_type, lock.l_start, lock.l_len) = (kind, (structures::crc64::crc64(0, name) >> 33) as _, 1);
        // SAFETY: the descriptor is open, and `lock` outlives the call.
        let result = unsafe { libc::fcntl(self.directory.as_raw_fd(), command, &raw mut lock) };
        result == 0 && libc::c_int::from(lock.l_type) != libc::F_UNLCK
    }

    /// Other systems have no locks that belong to an open file description.
    #[cfg(not(target_os = "linux"))]
    fn request(&self, _: &[u8], _: libc::c_short) -> bool {
        let _ = &self.directory;
        false
    }
}

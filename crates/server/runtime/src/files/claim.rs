//! Detects that two processes use the same file, even one that does not exist yet or is replaced by each save.
//!
//! Each process holds a read lock on one byte of the directory, at an offset derived from the name. That creates no file, blocks
//! no other process, and works across containers.

use std::fs::File;
use std::io;

/// Claims `name` for as long as `directory` is open. The result is whether it has another claim.
#[cfg(target_os = "linux")]
pub fn claim_name(directory: &File, name: &[u8]) -> io::Result<bool> {
    use std::os::fd::AsRawFd;

    let request = |command, kind: libc::c_int| {
        // SAFETY: the structure consists of integers, for which zero is valid.
        let mut lock: libc::flock = unsafe { std::mem::zeroed() };
        (lock.l_type, lock.l_start, lock.l_len) = (kind as _, (structures::crc64::crc64(0, name) >> 33) as _, 1);
        // SAFETY: the descriptor is open, and `lock` outlives the call.
        let result = unsafe { libc::fcntl(directory.as_raw_fd(), command, &raw mut lock) };
        crate::errno::check(result).map(|_| libc::c_int::from(lock.l_type))
    };
    request(libc::F_OFD_SETLK, libc::F_RDLCK)?;
    Ok(request(libc::F_OFD_GETLK, libc::F_WRLCK)? != libc::F_UNLCK)
}

/// Other systems have no locks that belong to an open file description.
#[cfg(not(target_os = "linux"))]
pub fn claim_name(_: &File, _: &[u8]) -> io::Result<bool> {
    Err(io::ErrorKind::Unsupported.into())
}

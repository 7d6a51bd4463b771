//! Which optional system calls are safe to make?
//!
//! Debian's `redis-server.service` allows `@system-service` without `@privileged` and `@resources`, and kills the process at any
//! other call instead of returning an error. A process cannot read its filter. So a call outside that set is made only where there
//! is no filter, or after a child process has survived it.

use std::io;
use std::sync::{LazyLock, OnceLock};

use crate::errno;

/// Whether a system call filter may be installed.
pub(crate) fn is_filtered() -> bool {
    static IS_FILTERED: LazyLock<bool> = LazyLock::new(|| {
        // Bytes, because the name of the process need not be UTF-8.
        let status = std::fs::read("/proc/self/status").map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        cfg!(target_os = "linux") && status.map_or(true, |status| shows_filter(&status))
    });
    *IS_FILTERED
}

fn shows_filter(status: &str) -> bool {
    status.lines().filter_map(|line| line.strip_prefix("Seccomp:")).any(|mode| mode.trim() != "0")
}

/// Fails if `chown` or `fchown` could kill the process. Containers always have a filter, and theirs allow both.
pub(crate) fn check_chown() -> io::Result<()> {
    static SURVIVES: OnceLock<bool> = OnceLock::new();
    let survives = match SURVIVES.get() {
        _ if !is_filtered() => true,
        Some(known) => *known,
        None => probe_chown().map(|found| *SURVIVES.get_or_init(|| found))?,
    };
    survives.ok_or_else(|| io::Error::from_raw_os_error(libc::EPERM))
}

/// Makes both calls in a child process, with arguments that change nothing, and returns whether it survived.
fn probe_chown() -> io::Result<bool> {
    // SAFETY: the child makes only async-signal-safe calls and never returns.
    let child = errno::check(unsafe { libc::fork() })?;
    if child == 0 {
        #[cfg(target_os = "linux")]
        // SAFETY: takes no pointers. It prevents a core dump, which would contain the whole data set.
        unsafe {
            libc::prctl(libc::PR_SET_DUMPABLE, 0 as libc::c_ulong)
        };
        // SAFETY: takes no pointers, and the descriptor is invalid.
        unsafe { libc::fchown(-1, 0, 0) };
        // SAFETY: the path is a C string, and no file has it.
        unsafe { libc::chown(c"".as_ptr(), 0, 0) };
        // SAFETY: ends the process without running anything else.
        unsafe { libc::_exit(0) };
    }
    let mut status = 0;
    // SAFETY: the status is writable for the call.
    while let Err(error) = errno::check(unsafe { libc::waitpid(child, &raw mut status, 0) }) {
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    Ok(libc::WIFEXITED(status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_shows_a_filter() {
        assert!(shows_filter("NoNewPrivs:\t1\nSeccomp:\t2\nSeccomp_filters:\t1\n"));
        assert!(!shows_filter("Seccomp:\t0\nSeccomp_filters:\t0\n") && !shows_filter("Name:\tx\n"));
    }
}

//! A process that stands for the work of a thread: what can an administrator see in `ps`, and end by `kill`?
//!
//! ```text
//!   server ──starts──► redis-rdb-bgsave *:6379      sleeps until the pipe between them ends
//!      ▲                        │
//!      └──asks now and then─────┘ whether a signal has ended it
//! ```
//!
//! Elsewhere a save is a forked child. Here a thread makes it, and nothing of the server is copied; but runbooks look for
//! the child, and end one that takes too long. Ending its stand-in ends the work.
//!
//! Invariants
//! 1. It outlives neither the work nor the server, however that ends: nobody else holds the other end of its pipe.
//! 2. What is meant for the server (Ctrl-C, SIGTERM to a whole group) does not end it.
//! 3. The work does not need it: where no process can be started, there is none.

use std::io::{self, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::{signals, title};

/// The program, as the first argument, by which the binary becomes a stand-in. The second one is the title.
pub const PROGRAM: &str = "stand-in";

/// A stand-in, for as long as this value lives.
pub struct StandIn(Child);

impl StandIn {
    /// Starts one that `ps` shows under this title. The running binary must call [`main`] when its first argument is
    /// [`PROGRAM`].
    pub fn start(title: &str) -> io::Result<StandIn> {
        let mut command = Command::new(binary());
        command.arg0("rubellite").args([PROGRAM, title]).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().map(StandIn)
    }

    /// Its process.
    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    /// The signal that has ended it, if one has.
    pub fn ended_by(&mut self) -> Option<i32> {
        self.0.try_wait().ok().flatten().and_then(|status| status.signal())
    }
}

/// The program that runs, also when its file has been replaced by a newer one.
pub(crate) fn binary() -> PathBuf {
    match std::env::current_exe() {
        Ok(path) if !cfg!(target_os = "linux") => path,
        _ => PathBuf::from("/proc/self/exe"),
    }
}

impl Drop for StandIn {
    fn drop(&mut self) {
        // Both fail only if it is gone.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The stand-in itself.
pub fn main(shown: &str) {
    for signal in [libc::SIGTERM, libc::SIGINT, libc::SIGHUP] {
        // One that is not ignored ends us, as it ends others.
        let _ = signals::handle(signal, libc::SIG_IGN, 0);
    }
    title::set(shown);
    name(shown);
    let _ = io::stdin().read(&mut [0]);
}

/// Gives the process the name by which `pgrep` and `top` know it: as much of the title as the system keeps.
#[cfg(target_os = "linux")]
fn name(shown: &str) {
    if let Ok(name) = std::ffi::CString::new(shown) {
        // SAFETY: a C string, which is copied.
        unsafe { libc::prctl(libc::PR_SET_NAME, name.as_ptr()) };
    }
}

#[cfg(not(target_os = "linux"))]
fn name(_: &str) {}

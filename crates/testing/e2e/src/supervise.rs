//! Makes a test independent of how the test runner was started, and bounds how long it can hang.

use std::io::Write;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Once};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// How long a test may run unless `RUBELLITE_TEST_TIMEOUT` gives another number of seconds.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Supervises the calling test. Every test that looks up a [`Program`](crate::Program) passes through here.
pub fn current_test() {
    static SIGINT: Once = Once::new();
    SIGINT.call_once(restore_sigint);
    thread_local!(static WATCHDOG: Option<Sender<()>> = start_watchdog());
    WATCHDOG.with(|_| ());
}

/// A shell starts background jobs with SIGINT ignored, and child processes inherit that, so Ctrl-C would not reach a program under
/// test. A handler is not inherited: `exec` resets it to the default action. This handler performs the default action too.
fn restore_sigint() {
    signal_hook::flag::register_conditional_default(signal_hook::consts::SIGINT, Arc::new(AtomicBool::new(true)))
        .expect("SIGINT can be handled");
}

/// Ends the test process unless the returned sender is dropped in time. The harness bounds its own waits; this covers a test's
/// direct reads from pipes and sockets, and its waits for child processes.
fn start_watchdog() -> Option<Sender<()>> {
    // The test runner names each test's thread. Tools that use the harness run on `main` and may take as long as they need.
    let test = std::thread::current().name().filter(|name| *name != "main")?.to_owned();
    let timeout = std::env::var("RUBELLITE_TEST_TIMEOUT").map_or(TIMEOUT, |text| {
        Duration::from_secs(text.parse().expect("RUBELLITE_TEST_TIMEOUT is a number of seconds"))
    });
    let (running, finished) = channel();
    std::thread::spawn(move || {
        if finished.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout) {
            // Written past the test runner's capture, which is lost on exit.
            let _ = writeln!(std::io::stderr(), "\ntest {test} did not finish within {timeout:?}");
            for child in children(std::process::id()).into_iter().filter_map(|child| Pid::from_raw(child.cast_signed()))
            {
                let _ = kill_process(child, Signal::KILL);
            }
            std::process::exit(101);
        }
    });
    Some(running)
}

/// The child processes of a process, from `/proc`.
pub fn children(parent: u32) -> Vec<u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let line = format!("\nPPid:\t{parent}\n");
    processes
        .filter(|id| std::fs::read_to_string(format!("/proc/{id}/status")).is_ok_and(|status| status.contains(&line)))
        .collect()
}

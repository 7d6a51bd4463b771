//! What the process has used, and what it runs on.

use std::ffi::CStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use libc::c_char;

/// Processor time, in microseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CpuTime {
    /// In the kernel.
    pub system: u64,
    /// In the program.
    pub user: u64,
}

/// Whose time is asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Whose {
    /// All threads of this process.
    Process,
    /// Children that have ended.
    Children,
}

/// The processor time used so far.
pub fn cpu_time(whose: Whose) -> CpuTime {
    let who = match whose {
        Whose::Process => libc::RUSAGE_SELF,
        Whose::Children => libc::RUSAGE_CHILDREN,
    };
    // SAFETY: all bytes zero is a valid value of this plain structure.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is to a structure that may be written.
    if unsafe { libc::getrusage(who, &raw mut usage) } != 0 {
        return CpuTime::default();
    }
    let micros = |t: libc::timeval| t.tv_sec as u64 * 1_000_000 + t.tv_usec as u64;
    CpuTime { system: micros(usage.ru_stime), user: micros(usage.ru_utime) }
}

/// How long a thread has run on a CPU, and how long it has waited for one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Scheduled {
    pub(crate) running: Duration,
    pub(crate) waiting: Duration,
    /// How often it has got one.
    pub(crate) runs: u64,
}

impl Scheduled {
    /// The wait since `earlier`, without what its wakeups would also have taken on an idle CPU.
    pub(crate) fn wait_for_others(&self, earlier: &Scheduled) -> Duration {
        const WAKEUP_MICROS: u64 = 10;
        let wakeups = Duration::from_micros(self.runs.saturating_sub(earlier.runs) * WAKEUP_MICROS);
        self.waiting.saturating_sub(earlier.waiting + wakeups)
    }
}

/// The scheduler's statistics of one thread, which any thread can read. Only Linux has them.
#[derive(Debug)]
pub(crate) struct Scheduler(Option<PathBuf>);

impl Scheduler {
    pub(crate) fn of_this_thread() -> Self {
        let thread = std::fs::read_link("/proc/thread-self").ok();
        Scheduler(thread.map(|thread| Path::new("/proc").join(thread).join("schedstat")))
    }

    pub(crate) fn read(&self) -> Option<Scheduled> {
        let text = std::fs::read_to_string(self.0.as_ref()?).ok()?;
        let mut numbers = text.split_ascii_whitespace().map_while(|number| number.parse().ok());
        let mut time = || numbers.next().map(Duration::from_nanos);
        Some(Scheduled { running: time()?, waiting: time()?, runs: numbers.next()? })
    }
}

/// Whether the host has more threads that are ready to run than CPUs at this moment, without the calling thread.
pub(crate) fn is_host_overloaded() -> bool {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let runnable = text.split([' ', '/']).nth(3).and_then(|count| count.parse::<libc::c_long>().ok());
    // SAFETY: takes a number, touches no memory of ours.
    runnable.is_some_and(|count| count - 1 > unsafe { libc::sysconf(libc::_SC_NPROCESSORS_ONLN) })
}

/// The operating system as `INFO` names it: name, release, machine.
pub fn system_name() -> String {
    // SAFETY: all bytes zero is a valid value of this plain structure.
    let mut name: libc::utsname = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is to a structure that may be written.
    if unsafe { libc::uname(&raw mut name) } != 0 {
        return String::new();
    }
    let text = |field: &[c_char]| {
        // SAFETY: the system ends each field with a zero byte, and the structure was zero before.
        unsafe { CStr::from_ptr(field.as_ptr()) }.to_string_lossy().into_owned()
    };
    format!("{} {} {}", text(&name.sysname), text(&name.release), text(&name.machine))
}

/// The ID that Linux draws at each boot; empty on other systems.
pub fn boot_id() -> String {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    text.chars().filter(char::is_ascii_hexdigit).collect()
}

/// The memory of this machine, in bytes; 0 when it cannot be told.
pub fn system_memory() -> u64 {
    // SAFETY: takes a number, touches no memory of ours.
    let (pages, size) = unsafe { (libc::sysconf(libc::_SC_PHYS_PAGES), libc::sysconf(libc::_SC_PAGESIZE)) };
    pages.max(0) as u64 * size.max(0) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_short_waits_are_wakeups() {
        let after = |runs| Scheduled { waiting: Duration::from_millis(5), runs, ..Scheduled::default() };
        let waits = [2, 600].map(|runs| after(runs).wait_for_others(&Scheduled::default()).as_micros());
        assert_eq!(waits, [4980, 0]);
    }

    #[test]
    fn time_is_used_and_names_are_known() {
        let mut sum = 0u64;
        while cpu_time(Whose::Process) == CpuTime::default() {
            sum = (0..100_000u64).fold(sum, |sum, n| std::hint::black_box(sum ^ n));
        }
        assert_eq!(system_name().split(' ').count(), 3);
        assert!(system_memory() > 1 << 20);
    }
}

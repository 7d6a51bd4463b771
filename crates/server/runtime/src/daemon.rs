//! Leaving the terminal, the file that says who we are, and whoever supervises us.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{alloc, errno};

/// After this time, the foreground process says that the start is still in progress.
const LONG_START: Duration = Duration::from_secs(10);

/// Ends the report of a successful start. It cannot occur in the UTF-8 text before it.
const STARTED: u8 = 0xff;

/// The connection to the foreground process, while that waits for the start.
static FOREGROUND: Mutex<Option<UnixStream>> = Mutex::new(None);

/// The threads before `main`: the first, the allocator's, and those of an emulator.
static THREADS_AT_START: OnceLock<usize> = OnceLock::new();

#[cfg(target_os = "linux")]
#[used]
// SAFETY: the C library calls the functions in this section before `main`, and this one ignores their arguments.
#[unsafe(link_section = ".init_array")]
static COUNT_THREADS: extern "C" fn() = {
    extern "C" fn count() {
        // The order of linking decides whether jemalloc's own constructor has run yet.
        alloc::begin();
        thread_count().map(|count| THREADS_AT_START.set(count));
    }
    count
};

/// `None` without `/proc`.
fn thread_count() -> Option<usize> {
    fs::read_dir("/proc/self/task").ok().map(Iterator::count)
}

/// Continues in a child process that leads its own session, with `/dev/null` as standard input, output and error. Fails if
/// the program has started a thread, whose locks would stay held in the child.
///
/// The calling process exits with status 0 when the child calls [`report_started`]. If the child exits first, the calling
/// process prints the child's warnings to standard error and exits with status 1. In a systemd unit it does not wait for
/// a long load, because systemd would kill the server at the unit's start timeout.
pub fn daemonize() -> io::Result<()> {
    if THREADS_AT_START.get().zip(thread_count()).is_some_and(|(at_start, now)| now > *at_start) {
        return Err(io::Error::other("a thread is already running"));
    }
    let (from_child, to_parent) = UnixStream::pair()?;
    // SAFETY: the only other thread is the allocator's, which has fork handlers, so the child's memory is consistent.
    let pid = errno::check(unsafe { libc::fork() })?;
    if pid != 0 {
        drop(to_parent);
        let is_in_unit = std::env::var_os("INVOCATION_ID").is_some() && !io::stderr().is_terminal();
        let status = await_start(from_child, LONG_START, is_in_unit, &mut io::stderr());
        // SAFETY: ends the process without running what belongs to the child now.
        unsafe { libc::_exit(status) };
    }
    drop(from_child);
    *FOREGROUND.lock() = Some(to_parent);
    // SAFETY: takes no pointers. A child is no process group's leader, so it does not fail.
    unsafe { libc::setsid() };
    // SAFETY: the path is a C string.
    let null = errno::check(unsafe { libc::open(c"/dev/null".as_ptr(), libc::O_RDWR) })?;
    for standard in 0..=2 {
        // SAFETY: both are descriptors; the target is closed by the call.
        errno::check(unsafe { libc::dup2(null, standard) })?;
    }
    if null > 2 {
        // SAFETY: opened above, and its copies stay.
        unsafe { libc::close(null) };
    }
    // Threads are not inherited, the allocator's neither.
    alloc::set_background_thread(true);
    Ok(())
}

/// Waits for the child's report, and returns the exit status. After `timeout` it says that the start is still in progress,
/// and returns 0 if it `must_return`.
fn await_start(mut child: UnixStream, timeout: Duration, must_return: bool, stderr: &mut impl Write) -> i32 {
    let mut deadline = Some(Instant::now() + timeout);
    let (mut warnings, mut buffer) = (Vec::new(), [0; 4096]);
    loop {
        let left = deadline.map(|at| at.saturating_duration_since(Instant::now()).max(Duration::from_millis(1)));
        // Some systems refuse this once the child is gone; the read does not block then.
        let _ = child.set_read_timeout(left);
        match child.read(&mut buffer) {
            Ok(0) => break,
            Ok(n) if buffer[n - 1] == STARTED => return 0,
            Ok(n) => warnings.extend_from_slice(&buffer[..n]),
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                let _ = writeln!(stderr, "The server is still starting in the background. Its log has the progress.");
                if must_return {
                    return 0;
                }
                deadline = None;
            }
            Err(_) => break,
        }
    }
    let _ = writeln!(stderr, "{}{}", String::from_utf8_lossy(&warnings), log_text::start::DAEMON_FAILED);
    1
}

/// Passes a warning to the foreground process, if one waits for the start.
pub(crate) fn report_warning(text: &str) {
    if let Some(parent) = &mut *FOREGROUND.lock() {
        let _ = parent.write_all(format!("{text}\n").as_bytes());
    }
}

/// Lets the foreground process exit with status 0, if one waits for the start.
pub fn report_started() {
    if let Some(mut parent) = FOREGROUND.lock().take() {
        let _ = parent.write_all(&[STARTED]);
    }
}

/// The file with our process id. It is locked for as long as we live, so that another server leaves it alone.
#[derive(Debug)]
pub struct PidFile {
    path: PathBuf,
    _file: File,
}

impl PidFile {
    /// Writes our process id, and a line end. `Ok(None)`: another server runs that has its own there.
    pub fn write(path: &Path) -> io::Result<Option<Self>> {
        let mut file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
        // Some file systems know no locks; there whoever comes last has the file.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Ok(None);
        }
        file.set_len(0)?;
        writeln!(file, "{}", std::process::id())?;
        Ok(Some(PidFile { path: std::path::absolute(path)?, _file: file }))
    }
}

impl Drop for PidFile {
    /// Removes the file, if it is still ours.
    fn drop(&mut self) {
        if fs::read_to_string(&self.path).is_ok_and(|text| text.trim() == std::process::id().to_string()) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Who started us and wants to be told how we are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Supervisor {
    /// systemd, which listens on the socket named by `NOTIFY_SOCKET`.
    Systemd,
    /// upstart, which waits until we stop ourselves.
    Upstart,
}

/// Who supervises us, by the environment (`supervised auto`).
pub fn detect_supervisor() -> Option<Supervisor> {
    [Supervisor::Upstart, Supervisor::Systemd].into_iter().find(|supervisor| is_there(*supervisor))
}

/// Whether the environment tells of this supervisor.
pub fn is_there(supervisor: Supervisor) -> bool {
    let name = match supervisor {
        Supervisor::Systemd => "NOTIFY_SOCKET",
        Supervisor::Upstart => "UPSTART_JOB",
    };
    std::env::var_os(name).is_some()
}

/// Tells systemd something: `READY=1`, `STATUS=…`, `STOPPING=1`. False: nobody listens.
pub fn notify_systemd(state: &str) -> bool {
    std::env::var_os("NOTIFY_SOCKET").is_some_and(|socket| send_state(socket.as_bytes(), state).is_ok())
}

/// Stops this process until upstart lets it go on.
pub fn stop_for_upstart() {
    // SAFETY: takes no pointers.
    unsafe { libc::raise(libc::SIGSTOP) };
}

fn send_state(socket: &[u8], state: &str) -> io::Result<()> {
    let sender = UnixDatagram::unbound()?;
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        let address = std::os::unix::net::SocketAddr::from_abstract_name(name)?;
        sender.send_to_addr(state.as_bytes(), &address)?;
        return Ok(());
    }
    sender.send_to(state.as_bytes(), Path::new(std::ffi::OsStr::from_bytes(socket)))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_supervisor_hears_of_us() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let supervisor = UnixDatagram::bind(&path).unwrap();
        send_state(path.as_os_str().as_bytes(), "READY=1\n").unwrap();
        let mut heard = [0; 32];
        let n = supervisor.recv(&mut heard).unwrap();
        assert_eq!(&heard[..n], b"READY=1\n");
        assert!(send_state(b"/nonexistent/socket", "READY=1\n").is_err());
    }

    #[test]
    fn a_pid_file_is_removed_by_its_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pid");
        fs::write(&path, "123456789 of a former life\n").unwrap();
        let file = PidFile::write(&path).unwrap().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), format!("{}\n", std::process::id()));
        assert!(PidFile::write(&path).unwrap().is_none(), "its server runs");
        drop(file);
        assert!(!path.exists());
        let file = PidFile::write(&path).unwrap().unwrap();
        fs::write(&path, "1\n").unwrap();
        drop(file);
        assert!(path.exists());
    }

    #[test]
    fn the_foreground_process_reports_how_the_start_went() {
        let outcome = |sent: &[u8], exits: bool| {
            let ((parent, mut child), mut stderr) = (UnixStream::pair().unwrap(), Vec::new());
            child.write_all(sent).unwrap();
            if exits {
                child.shutdown(std::net::Shutdown::Both).unwrap();
            }
            (await_start(parent, Duration::ZERO, true, &mut stderr), String::from_utf8(stderr).unwrap())
        };
        assert_eq!(outcome(b"harmless\n\xff", false), (0, String::new()));
        assert_eq!(outcome(b"port in use\n", true), (1, "port in use\nThe server failed to start.\n".to_owned()));
        let (status, message) = outcome(b"harmless\n", false);
        assert!(status == 0 && message.contains("still starting"), "{message}");
    }

    #[test]
    fn the_foreground_process_waits_for_the_end_of_a_long_load() {
        for (last, expected) in [(&b"damaged file\n"[..], 1), (&[STARTED], 0)] {
            let ((parent, mut child), (mut terminal, mut stderr)) =
                (UnixStream::pair().unwrap(), UnixStream::pair().unwrap());
            let foreground = std::thread::spawn(move || await_start(parent, Duration::ZERO, false, &mut stderr));
            terminal.read_exact(&mut [0]).expect("it says that the server is still starting");
            child.write_all(last).unwrap();
            drop(child);
            assert_eq!(foreground.join().unwrap(), expected);
        }
    }
}

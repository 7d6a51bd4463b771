//! Executes the server again, with the same arguments and in the directory in which it was started.
//!
//! The process keeps its ID, and nothing else: files and sockets are closed, and threads are gone. `DEBUG RESTART` executes
//! the binary that is running. `SHUTDOWN RESTART` executes the path by which it was started, wherever that leads now.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use crate::log;

/// Has the ID of a process that has executed itself. Its children inherit the variable, but not the ID.
const RESTARTED: &str = "RUBELLITE_RESTARTED_PID";

struct Start {
    directory: Option<PathBuf>,
    /// Absolute, with its links unresolved.
    path: PathBuf,
}

static START: OnceLock<Start> = OnceLock::new();

/// Notes how the process was started. To be called before it enters another directory.
pub fn remember() {
    start();
}

fn start() -> &'static Start {
    START.get_or_init(|| {
        // A path through `/proc/self/exe` or a descriptor would lead to the old binary.
        let is_lasting = |path: &PathBuf| !path.starts_with("/proc") && !path.starts_with("/dev/fd");
        let path = executed_path().filter(is_lasting).or_else(path_of_name).or_else(|| std::env::current_exe().ok());
        // The kernel has resolved the links in the working directory. The shell's `PWD` still has them.
        let directory = std::env::current_dir().ok();
        let is_current = |named: &PathBuf| named.is_absolute() && named.canonicalize().ok() == directory;
        let named = std::env::var_os("PWD").map(PathBuf::from).filter(is_current).unwrap_or_default();
        Start { directory, path: path.and_then(|path| std::path::absolute(named.join(path)).ok()).unwrap_or_default() }
    })
}

/// The path that `execve` was given.
#[cfg(target_os = "linux")]
fn executed_path() -> Option<PathBuf> {
    use std::os::unix::ffi::OsStrExt;
    // SAFETY: takes no pointers.
    let text = unsafe { libc::getauxval(libc::AT_EXECFN) } as *const libc::c_char;
    // SAFETY: unless it is null, it is a C string on the initial stack, which lasts as long as the process.
    let text = (!text.is_null()).then(|| unsafe { std::ffi::CStr::from_ptr(text) })?;
    Some(std::ffi::OsStr::from_bytes(text.to_bytes()).into())
}

#[cfg(not(target_os = "linux"))]
fn executed_path() -> Option<PathBuf> {
    None
}

/// Where a shell would find the first argument.
fn path_of_name() -> Option<PathBuf> {
    let name = PathBuf::from(std::env::args_os().next()?);
    if name.components().count() > 1 {
        return Some(name);
    }
    std::env::split_paths(&std::env::var_os("PATH")?).map(|directory| directory.join(&name)).find(|it| it.is_file())
}

/// The path by which the process was started.
pub fn path() -> &'static Path {
    &start().path
}

/// Runs the binary at [`path`] with these arguments, its name first.
pub fn installed(words: impl IntoIterator<Item = OsString>) -> Command {
    let mut command = command(path(), words);
    // The directory may be gone, or closed to this user after `sudo -u`. The check shows whether anything depends on it.
    let directory = start().directory.as_deref().filter(|directory| directory.join(".").is_dir());
    command.current_dir(directory.unwrap_or(Path::new("/")));
    command
}

/// The standard library forks to run a command in another directory, unless the binary has this function of glibc 2.29.
/// A static binary has it only if it refers to it.
#[inline]
pub fn link_spawn_in_directory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    std::hint::black_box(libc::posix_spawn_file_actions_addchdir_np as *const ());
}

fn command(program: &Path, words: impl IntoIterator<Item = OsString>) -> Command {
    let (mut command, mut words) = (Command::new(program), words.into_iter());
    command.arg0(words.next().unwrap_or_default()).args(words);
    command
}

/// Whether this process comes from [`restart`], so that it is already where its supervisor expects it.
pub fn is_restarted() -> bool {
    std::env::var(RESTARTED).is_ok_and(|id| id == std::process::id().to_string())
}

/// Executes the binary at [`path`].
pub fn restart() -> ! {
    execute(installed(std::env::args_os()).env(RESTARTED, std::process::id().to_string()))
}

/// Executes the running binary after this time.
pub fn begin(delay: Duration) -> ! {
    log::finish();
    std::thread::sleep(delay);
    let mut command = command(&crate::stand_in::binary(), std::env::args_os());
    if let Some(directory) = &start().directory {
        command.current_dir(directory);
    }
    execute(&mut command)
}

fn execute(command: &mut Command) -> ! {
    let here = std::env::current_dir();
    crate::alloc::restore_huge_pages();
    let error = command.exec();
    // The path of the log may be relative.
    let _ = here.and_then(std::env::set_current_dir);
    log::warning(format!("The server cannot restart: {error}"));
    std::process::exit(1)
}

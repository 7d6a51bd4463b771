//! Starting, recognising and stopping the process of a node.

use std::fmt;
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use crate::node::{Files, Node, Program};
use crate::{Error, INTERVAL, PATIENCE, probe};

/// How long a process may keep silent before it is asked to stop once more.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// Lines of a log that are shown when a node fails.
const LAST_WORDS: usize = 5;

/// Whether a node's ports are free.
pub fn check_port(node: &Node) -> Result<(), Error> {
    let check = |port: u16, flag| {
        let bound = TcpListener::bind(("127.0.0.1", port));
        bound.map(drop).map_err(|source| Error::PortInUse { node: node.name.clone(), port, flag, source })
    };
    node.ports().try_for_each(|port| check(port, "--base-port"))?;
    node.metrics_port.map_or(Ok(()), |port| check(port, "--metrics-port"))
}

/// Starts a node in the background, in a session of its own.
pub fn start(node: &Node, files: &Files) -> Result<(), Error> {
    check_port(node)?;
    // What a former life has left names nobody, and the new one writes its own when it listens.
    let _ = std::fs::remove_file(&files.pid);
    let action = format!("cannot start {}", node.name);
    let failed = Error::system(&action);
    let program = std::env::current_exe().map_err(failed)?;
    // `daemonize yes` makes the process that we start exit when the server has started, or has failed to.
    let output = Command::new(program)
        .arg0("rubellite")
        .args([program_of(node).as_ref(), files.config.as_os_str()])
        .current_dir(&files.folder)
        .stdin(Stdio::null())
        .output()
        .map_err(failed)?;
    if output.status.success() {
        return Ok(());
    }
    if output.stderr.trim_ascii_end().ends_with(log_text::start::DAEMON_FAILED.as_bytes()) {
        return Err(exited(node, files));
    }
    let said = [output.stderr, output.stdout].concat();
    Err(Error::NotStarted { node: node.name.clone(), output: String::from_utf8_lossy(&said).trim_end().to_owned() })
}

pub(crate) fn exited(node: &Node, files: &Files) -> Error {
    Error::Exited { node: node.name.clone(), log: files.log.clone(), lines: files.last_words(LAST_WORDS) }
}

fn program_of(node: &Node) -> &'static str {
    match node.program {
        Program::Server => "server",
        Program::Sentinel => "sentinel",
        Program::Proxy => "proxy",
    }
}

/// The process of a node that runs; `None` if none does. The error says that one runs that cannot be recognised.
pub fn running(node: &Node, files: &Files) -> Result<Option<i32>, Error> {
    let Some(process_id) = files.process_id() else { return Ok(None) };
    if !is_alive(process_id) || has_moved_away(process_id, files) {
        return Ok(None);
    }
    if let Some(info) = probe::info(node, files)
        && probe::process_id(&info) == Some(process_id)
        && info.is("config_file", &files.config.to_string_lossy())
    {
        return Ok(Some(process_id));
    }
    match works_in(process_id, &files.folder) {
        // It is ours and does not answer: it starts, or it hangs.
        Some(true) => Ok(Some(process_id)),
        // Its file was left behind, and its number belongs to someone else now.
        Some(false) => Ok(None),
        None if !is_alive(process_id) => Ok(None),
        None => Err(Error::Unrecognized {
            node: node.name.clone(),
            port: node.port,
            process_id,
            pid_file: files.pid.clone(),
        }),
    }
}

/// Like [`running`], but also finds a node whose pid file is missing or wrong.
pub(crate) fn find(node: &Node, files: &Files) -> Result<Option<i32>, Error> {
    let by_port = || {
        let Stranger { process_id, config, .. } = stranger(node, files)?;
        let process_id = process_id.filter(|id| !has_moved_away(*id, files));
        process_id.filter(|id| config.as_ref() == Some(&files.config) || works_in(*id, &files.folder) == Some(true))
    };
    Ok(running(node, files)?.or_else(by_port))
}

/// Whether a process works in another topology, to which this node's `dir` does not lead. After a move, it still reports
/// the former path of its configuration file, where a copy may be now.
fn has_moved_away(process_id: i32, files: &Files) -> bool {
    let Ok(there) = std::fs::read_link(format!("/proc/{process_id}/cwd")) else { return false };
    let is_ours = |dir: &PathBuf| dir.canonicalize().is_ok_and(|dir| dir == there);
    there.with_file_name(crate::folder::FILE).exists() && !files.path("dir").iter().chain([&files.folder]).any(is_ours)
}

/// A process that listens on a node's port, and that the node's pid file does not name.
pub(crate) struct Stranger {
    port: u16,
    process_id: Option<i32>,
    pub config: Option<PathBuf>,
}

pub(crate) fn stranger(node: &Node, files: &Files) -> Option<Stranger> {
    TcpStream::connect(("127.0.0.1", node.port)).ok()?;
    let info = probe::info(node, files).unwrap_or_default();
    let config = info.get("config_file").filter(|path| !path.is_empty()).map(PathBuf::from);
    Some(Stranger { port: node.port, process_id: probe::process_id(&info), config })
}

impl fmt::Display for Stranger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let process = self.process_id.map_or("another process".to_owned(), |id| format!("process {id}"));
        write!(f, "{process} listens on port {}", self.port)?;
        self.config.iter().try_for_each(|config| write!(f, ", and was started with {}", config.display()))
    }
}

/// Asks a process to stop and waits for its end.
///
/// It is asked again and again: a server that writes its first append-only file refuses to end until it has it.
pub fn stop(node: &Node, process_id: i32) -> Result<(), Error> {
    let Some(pid) = Pid::from_raw(process_id) else { return Ok(()) };
    let begun = Instant::now();
    let mut asked = None;
    while is_alive(process_id) {
        if begun.elapsed() > PATIENCE {
            return Err(Error::StillRunning { node: node.name.clone(), process_id });
        }
        if asked.is_none_or(|at: Instant| at.elapsed() > ASK_AGAIN) {
            asked = Some(Instant::now());
            match kill_process(pid, Signal::TERM) {
                Err(error) if is_alive(process_id) => {
                    return Err(Error::System { action: format!("cannot stop {}", node.name), source: error.into() });
                }
                _ => {}
            }
        }
        std::thread::sleep(INTERVAL);
    }
    Ok(())
}

/// Whether a process runs. One that has ended and that nobody has buried yet does not.
pub fn is_alive(process_id: i32) -> bool {
    let Some(pid) = Pid::from_raw(process_id) else { return false };
    // A process that may not be signalled exists as well.
    let exists = !matches!(test_kill_process(pid), Err(rustix::io::Errno::SRCH));
    if exists && is_zombie(process_id) {
        wait_for_threads(process_id);
        return false;
    }
    exists
}

/// A process is a zombie once its main thread has ended, but holds its ports until the last thread has.
fn wait_for_threads(process_id: i32) {
    let (begun, threads) = (Instant::now(), format!("/proc/{process_id}/task"));
    while std::fs::read_dir(&threads).is_ok_and(|threads| threads.count() > 1) && begun.elapsed() < PATIENCE {
        std::thread::sleep(INTERVAL);
    }
}

#[cfg(target_os = "linux")]
fn is_zombie(process_id: i32) -> bool {
    let stat = std::fs::read(format!("/proc/{process_id}/stat")).unwrap_or_default();
    // The state follows the name, which stands in parentheses and may contain anything.
    let state = stat.iter().rposition(|byte| *byte == b')').and_then(|at| stat.get(at + 2));
    state == Some(&b'Z')
}

#[cfg(not(target_os = "linux"))]
fn is_zombie(_: i32) -> bool {
    false
}

/// Whether a process works in a folder; `None` where that cannot be seen.
fn works_in(process_id: i32, folder: &Path) -> Option<bool> {
    let there = std::fs::read_link(format!("/proc/{process_id}/cwd")).ok()?;
    Some(there == folder)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_process_that_has_ended_is_not_alive() {
        let mut child = Command::new("true").spawn().unwrap();
        let process_id = child.id() as i32;
        let start = Instant::now();
        // Nobody has waited for it, so at first it is only dead, not gone.
        while is_alive(process_id) {
            assert!(start.elapsed() < PATIENCE);
            std::thread::sleep(INTERVAL);
        }
        child.wait().unwrap();
        assert!(!is_alive(process_id));
        assert!(is_alive(std::process::id() as i32));
    }

    #[test]
    fn a_pid_file_that_was_left_behind_names_nobody() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::new("n", 1);
        let files = node.files(dir.path());
        node.configure(&files).unwrap();
        assert_matches!(running(&node, &files), Ok(None));
        // A process that runs and is not this node.
        std::fs::write(&files.pid, std::process::id().to_string()).unwrap();
        if cfg!(target_os = "linux") {
            assert_matches!(running(&node, &files), Ok(None));
        } else {
            assert!(running(&node, &files).is_err());
        }
    }
}

//! Daemonizing, seen from outside: this program starts itself with `PID_FILE` set.

use std::process::Command;

use runtime::daemon::{PidFile, daemonize, report_started};

fn main() {
    if let Some(path) = std::env::var_os("PID_FILE") {
        daemonize().unwrap();
        println!("from the daemon");
        // SAFETY: takes no pointers.
        let session = unsafe { libc::getsid(0) };
        assert_eq!(session as u32, std::process::id(), "a session of its own");
        let _file = PidFile::write(path.as_ref()).unwrap();
        report_started();
        std::process::exit(3);
    }
    let dir = tempfile::tempdir().unwrap();
    let pid_file = dir.path().join("pid");
    let output = Command::new(std::env::current_exe().unwrap()).env("PID_FILE", &pid_file).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "the foreground process reports the start");
    assert!(output.stdout.is_empty());
    assert!(std::fs::read_to_string(&pid_file).unwrap().ends_with('\n'));

    if cfg!(target_os = "linux") {
        let result = std::thread::spawn(daemonize).join().unwrap();
        assert_eq!(result.unwrap_err().to_string(), "a thread is already running");
    }
}

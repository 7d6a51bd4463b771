//! The process begins anew: the same program, with the same words, in the folder in which it was started.
//!
//! It keeps its number, and nothing else: files and sockets are closed, threads are gone.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use crate::log;

static FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// Notes where the process was started. To be called before it goes elsewhere.
pub fn remember() {
    if let Ok(folder) = std::env::current_dir() {
        let _ = FOLDER.set(folder);
    }
}

/// Begins anew after this time.
pub fn begin(delay: Duration) -> ! {
    log::finish();
    std::thread::sleep(delay);
    let mut words = std::env::args_os();
    let mut command = Command::new(crate::stand_in::binary());
    command.arg0(words.next().unwrap_or_default()).args(words);
    if let Some(folder) = FOLDER.get() {
        command.current_dir(folder);
    }
    let error = command.exec();
    log::warning(format!("The server cannot restart: {error}"));
    std::process::exit(1)
}

//! Starts the archive's threads, and gives them time for a last upload.

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use archive::Store;
use archive::driver::{self as threads, Archive};
use archive_store::Retries;
use config::Config;
use node::persistence::backups::BackupHandle;
use node::server::Server;
use runtime::{crash, log};
use service::drive::assemble;

/// The longest that a shutdown waits for the store.
const LAST_UPLOAD: Duration = Duration::from_secs(10);

pub struct Running(Option<Threads>);

struct Threads {
    server: BackupHandle<'static>,
    archive: &'static Archive,
    is_complete: Receiver<bool>,
}

/// The threads are not joined, because one may be stuck in a request.
pub fn begin(server: &'static Server, config: &Config, io_threads: usize) -> Result<Running, String> {
    let (Some(url), Some(archive)) = (&config.archive.url, server.features.get()) else { return Ok(Running(None)) };
    let store = open(url)?;
    if config.archive.restore_on_start {
        let retries = Retries::Patient(|error| log::warning(format!("Archive: {error}; retrying")));
        let patient =
            archive_store::open_with(&String::from_utf8_lossy(url), retries).map_err(|error| error.to_string())?;
        super::archive_restore::restore_if_behind(server, config, &*patient)
            .map_err(|error| format!("Fatal: archive-restore-on-start has failed: {error}"))?;
    }
    let (sender, receiver) = mpsc::channel();
    let (bases, server) = (store.clone(), BackupHandle::new(server, io_threads + assemble::ARCHIVE));
    spawn("archive-bases", move || threads::run_bases(&server, archive, &*bases))?;
    spawn("archive-logs", move || {
        let _ = sender.send(threads::run_logs(&server, archive, &*store));
    })?;
    Ok(Running(Some(Threads { server, archive, is_complete: receiver })))
}

/// It sends no request.
pub fn open(url: &[u8]) -> Result<Arc<dyn Store>, String> {
    let store = archive_store::open(&String::from_utf8_lossy(url));
    store.map(Arc::from).map_err(|error| format!("Invalid archive-url: {error}"))
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), String> {
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        let _ = crash::arm_thread();
        work();
    });
    thread.map(drop).map_err(|error| format!("Fatal: cannot start the archive's threads: {error}"))
}

impl Running {
    /// Call it after the server has stopped.
    pub fn finish(self) {
        let Some(Threads { server, archive, is_complete }) = self.0 else { return };
        if is_complete.recv_timeout(LAST_UPLOAD) == Ok(true) {
            return;
        }
        log::warning("Archive: exiting although the latest writes are not archived");
        if threads::needs_snapshot(&server, archive) {
            match threads::save_snapshot(&server) {
                Ok(()) => log::notice("Archive: saved them in the snapshot file, for the next start"),
                Err(cause) => log::warning(format!("Archive: cannot save them in the snapshot file: {cause}")),
            }
        }
    }
}

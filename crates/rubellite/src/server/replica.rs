//! The link to our primary: a thread with a blocking socket around [`replication::follower`].
//!
//! It sleeps while there is nobody to follow. A short time limit on reads lets it look at the clock (acknowledgements,
//! time-outs) and at whether it is still wanted; what must not happen after a change of role is prevented behind the gate,
//! not here.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

use node::replica::{self, Follower};
use node::server::Server;
use replication::Target;
use replication::follower::{Line, LinkError, PATIENCE_MS};
use runtime::dial::Dial;
use runtime::files::Replacement;
use runtime::{Stream, clock, errno, files, stream};
use session::ClientCard;

use super::tls::keys;

/// How long a read, or an attempt to connect, waits before the clock is looked at.
const PATIENCE: Duration = Duration::from_millis(PATIENCE_MS);
const READ: usize = 256 * 1024;

/// A connection to a primary, and the file of the snapshot that it sends.
struct Wire {
    stream: Stream,
    /// The name that the file gets.
    name: PathBuf,
    /// On its way to the disk.
    file: Option<Replacement>,
    /// The same, to be read.
    opened: Option<File>,
}

/// Runs until the server is over, as executor `me`.
pub fn run(server: &Server, me: usize) {
    let mut follower = replica::follower(server, node::commands::table(), me);
    while !server.is_over() {
        server.life.sleep.wait();
        let Some(target) = follower.target() else {
            server.replication.wait_for_primary();
            continue;
        };
        let ended = follow(server, &mut follower, &target);
        follower.closed(ended.err().as_ref());
        while follower.wants(&target) && follower.delay_ms() > 0 {
            std::thread::sleep(PATIENCE);
            server.life.sleep.wait();
        }
    }
}

fn follow<'s>(server: &'s Server, follower: &mut Follower<'s>, target: &Target) -> Result<(), LinkError> {
    let config = server.control.load().config.clone();
    follower.connecting(target);
    let limit = Duration::from_secs(u64::from(config.replication.repl_timeout));
    follower.note(log_text::replica::STARTED);
    let source = config.network.bind_source_addr.as_deref();
    let caller = keys().for_links();
    let dial =
        Dial { source, secure: caller.as_deref(), limit, every: PATIENCE, is_wanted: &|| follower.wants(target) };
    let Some(stream) = dial.call(&target.host, target.port).map_err(socket_error)? else { return Ok(()) };
    stream.set_timeouts(Some(PATIENCE), Some(limit)).map_err(socket_error)?;
    follower.note(log_text::replica::CONNECTED);
    let second = stream.as_fd().try_clone_to_owned().map_err(socket_error)?;
    server.replication.set_link_closer(Some(Box::new(move || {
        stream::hang_up(second.as_raw_fd());
    })));
    let id = server.clients.next_id();
    let mut card = ClientCard::new(id, 0, stream.as_raw_fd(), server.engine.now().0);
    card.addr = stream.peer_addr().ok().flatten();
    card.laddr = stream.local_addr().ok().flatten();
    let mut wire = Wire { stream, name: PathBuf::new(), file: None, opened: None };
    follower.connected(target, card, &mut wire)?;
    let mut buffer = Vec::with_capacity(READ);
    loop {
        server.life.sleep.wait();
        buffer.clear();
        match wire.stream.receive(&mut buffer, READ) {
            Ok(0) => return Err(LinkError::Lost),
            Ok(_) => follower.received(&buffer, &mut wire)?,
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => {
                follower.poll(&mut wire)?;
            }
            Err(e) => return Err(socket_error(e)),
        }
    }
}

fn socket_error(error: io::Error) -> LinkError {
    LinkError::Io(log_text::replica::socket_error(&errno::text(&error)))
}

fn file_error(error: io::Error) -> LinkError {
    LinkError::Io(errno::text(&error))
}

impl Line for Wire {
    fn send(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.stream.write_all(bytes).map_err(socket_error)
    }

    fn create_file(&mut self, name: &[u8]) -> Result<(), LinkError> {
        self.name = PathBuf::from(OsStr::from_bytes(name));
        let temporary = PathBuf::from(format!("temp-{}.{}.rdb", clock::unix_ms() / 1000, std::process::id()));
        self.file = Some(Replacement::create_as(&temporary, &self.name, true).map_err(file_error)?);
        Ok(())
    }

    fn write_file(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        match &mut self.file {
            Some(file) => file.write_all(bytes).map_err(file_error),
            None => Ok(()),
        }
    }

    fn finish_file(&mut self) -> Result<(), LinkError> {
        let path = &self.name;
        self.opened = None;
        if let Some(file) = self.file.take() {
            let dir = std::env::current_dir().unwrap_or_default();
            file.commit().map_err(|e| {
                let why = errno::text(&io::Error::from(e));
                LinkError::Io(log_text::replica::cannot_rename(
                    &path.display().to_string(),
                    &dir.display().to_string(),
                    &why,
                ))
            })?;
        }
        Ok(())
    }

    fn read_file(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, LinkError> {
        let file = match (self.opened.take(), &self.file) {
            (Some(file), _) => Ok(file),
            (None, Some(coming)) => coming.reader(),
            (None, None) => File::open(&self.name),
        };
        let file = file.map_err(file_error)?;
        let n = files::read_full_at(&file, into, offset).map_err(file_error);
        self.opened = Some(file);
        n
    }

    fn remove_file(&mut self) {
        let _ = std::fs::remove_file(&self.name);
    }

    fn pause(&mut self, ms: u64) {
        std::thread::sleep(Duration::from_millis(ms));
    }
}

//! The link to our primary: a thread with a blocking socket around [`replication::follower`].
//!
//! It sleeps while there is nobody to follow. A short time limit on reads lets it look at the clock (acknowledgements,
//! time-outs) and at whether it is still wanted; what must not happen after a change of role is prevented behind the gate,
//! not here. Under `durability replicated` each connection has a second thread, for the receiver.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node::server::Server;
use parking_lot::Mutex;
use replication::Target;
use replication::follower::{DRAIN_BYTES, HANDOVER_MS, Line, LinkError, Next, PATIENCE_MS};
use runtime::dial::Dial;
use runtime::files::Replacement;
use runtime::{Stream, clock, errno, files, stream};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use service::replica::{self, Follower, Receiver};
use session::ClientInfo;

use super::tls::keys;

/// How long a read, or an attempt to connect, waits before the clock is looked at.
const PATIENCE: Duration = Duration::from_millis(PATIENCE_MS);
const READ: usize = 256 * 1024;

/// A connection to a primary, and the file of the snapshot that it sends.
struct Wire<'s> {
    server: &'s Server,
    target: &'s Target,
    stream: &'s Mutex<Stream>,
    /// The second connection, during a dual-channel sync.
    channel: Option<Stream>,
    /// The name that the file gets.
    name: PathBuf,
    /// On its way to the disk.
    file: Option<Replacement>,
    /// The same, to be read.
    opened: Option<files::LazyClose>,
}

/// Runs until the server is over, as executor `me`.
pub fn run(server: &Server, me: usize) {
    let mut follower = replica::follower(server, service::commands::table(), me);
    while !server.is_over() {
        server.life.sleep.wait();
        let Some(target) = follower.target() else {
            server.replication.wait_for_primary(Duration::MAX);
            continue;
        };
        let ended = follow(server, &mut follower, &target);
        follower.closed(ended.err().as_ref());
        while follower.wants(&target) && follower.delay_ms() > 0 {
            server.replication.wait_for_primary(PATIENCE);
            server.life.sleep.wait();
        }
    }
}

/// Connects to the primary; `None` if it is no longer the primary.
fn connect(server: &Server, target: &Target) -> Result<Option<Stream>, LinkError> {
    let config = server.control.load().config.clone();
    let limit = Duration::from_secs(u64::from(config.replication.repl_timeout));
    let (source, caller) = (config.network.bind_source_addr.as_deref(), keys().for_links());
    let is_wanted = &|| !server.is_over() && server.replication.generation() == target.generation;
    let dial = Dial { source, secure: caller.as_deref(), limit, every: PATIENCE, is_wanted };
    let Some(stream) = dial.call(&target.host, target.port).map_err(socket_error)? else { return Ok(None) };
    stream.set_timeouts(Some(PATIENCE), Some(limit)).map_err(socket_error)?;
    Ok(Some(stream))
}

/// Reads once, and returns false if nothing came in time.
fn receive(stream: &mut Stream, buffer: &mut Vec<u8>, max: usize) -> Result<bool, LinkError> {
    buffer.reserve(max);
    match stream.receive(buffer, max) {
        Ok(0) => Err(LinkError::Lost),
        Ok(_) => Ok(true),
        Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => Ok(false),
        Err(e) => Err(socket_error(e)),
    }
}

fn follow(server: &Server, follower: &mut Follower<'_>, target: &Target) -> Result<(), LinkError> {
    follower.connecting(target);
    follower.note(log_text::replica::STARTED);
    let Some(stream) = connect(server, target)? else { return Ok(()) };
    follower.note(log_text::replica::CONNECTED);
    let second = stream.as_fd().try_clone_to_owned().map_err(socket_error)?;
    server.replication.set_link_closer(Some(Box::new(move || {
        stream::hang_up(second.as_raw_fd());
    })));
    let id = server.clients.next_id();
    let mut info = ClientInfo::new(id, 0, stream.as_raw_fd(), server.engine.now().0);
    info.addr = stream.peer_addr().ok().flatten();
    info.laddr = stream.local_addr().ok().flatten();
    let stream = &Mutex::new(stream);
    let new_wire = || Wire { server, target, stream, channel: None, name: PathBuf::new(), file: None, opened: None };
    let mut wire = new_wire();
    follower.connected(target, info, &mut wire)?;
    let Some(receiver) = follower.receiver() else { return read_and_apply(follower, &mut wire, false) };
    let socket = stream.lock().as_fd().try_clone_to_owned().map_err(socket_error)?;
    let has_ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("receiver".to_owned());
        let work = || store_ahead(receiver, &mut new_wire(), &socket, &has_ended);
        thread.spawn_scoped(scope, work).map_err(socket_error)?;
        let result = read_and_apply(follower, &mut wire, true);
        has_ended.store(true, Ordering::SeqCst);
        server.replication.wake_receiver();
        result
    })
}

fn read_and_apply(follower: &mut Follower<'_>, wire: &mut Wire<'_>, has_receiver: bool) -> Result<(), LinkError> {
    let mut buffer = Vec::with_capacity(READ);
    loop {
        wire.server.life.sleep.wait();
        buffer.clear();
        buffer.shrink_to(2 * READ);
        let channel = wire.channel.as_mut().filter(|_| follower.reads_channel());
        let is_channel = channel.is_some();
        let has_read = receive(channel.unwrap_or(&mut wire.stream.lock()), &mut buffer, READ)?;
        match has_read {
            true if is_channel => follower.received_on_channel(&buffer, wire)?,
            true => {
                wire.extend_batch(&mut buffer, has_receiver);
                follower.received(&buffer, wire)?;
            }
            false => follower.poll(wire)?,
        }
    }
}

/// The receiver's thread.
fn store_ahead(mut receiver: Receiver<'_>, wire: &mut Wire<'_>, socket: &OwnedFd, has_ended: &AtomicBool) {
    let pause = Duration::from_millis(HANDOVER_MS);
    while !has_ended.load(Ordering::SeqCst) {
        wire.server.life.sleep.wait();
        match receiver.step(wire) {
            Next::Now => {}
            Next::Input => _ = poll(&mut [PollFd::new(socket, PollFlags::IN)], pause.try_into().ok().as_ref()),
            Next::Soon => std::thread::sleep(pause),
            Next::Idle => wire.server.replication.wait_as_receiver(PATIENCE),
        }
    }
}

fn socket_error(error: io::Error) -> LinkError {
    LinkError::Io(log_text::replica::socket_error(&errno::text(&error)))
}

fn file_error(error: io::Error) -> LinkError {
    LinkError::Io(errno::text(&error))
}

impl Wire<'_> {
    fn is_readable(&self) -> bool {
        let stream = self.stream.lock();
        stream.holds_input() || poll(&mut [PollFd::new(&*stream, PollFlags::IN)], Some(&Timespec::default())) == Ok(1)
    }

    /// Each batch costs an fsync, so a replica with a slow disk keeps up only with larger ones. It adds what has already
    /// arrived, up to one read for each 4 ms of an fsync, which is about the time to apply it. With a receiver, that time
    /// delays no acknowledgement.
    fn extend_batch(&mut self, buffer: &mut Vec<u8>, has_receiver: bool) {
        if buffer.len() < READ / 32 {
            return;
        }
        let fsync_ms = service::durability::health::sample(self.server, &self.server.control.load())
            .fsync_ms
            .unwrap_or(0) as usize;
        let limit = if has_receiver { DRAIN_BYTES } else { (fsync_ms / 4).saturating_mul(READ).min(DRAIN_BYTES) };
        // The next read reports an error again.
        while buffer.len() < limit
            && self.is_readable()
            && matches!(receive(&mut self.stream.lock(), buffer, READ), Ok(true))
        {}
    }
}

impl Line for Wire<'_> {
    fn has_channel(&self) -> bool {
        true
    }

    fn open_channel(&mut self) -> Result<(), LinkError> {
        self.channel = Some(connect(self.server, self.target)?.ok_or(LinkError::Lost)?);
        Ok(())
    }

    fn send_on_channel(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.channel.as_mut().ok_or(LinkError::Lost)?.write_all(bytes).map_err(socket_error)
    }

    fn close_channel(&mut self) {
        self.channel = None;
    }

    fn receive_ready(&mut self, max: usize) -> Result<Option<Vec<u8>>, LinkError> {
        if !self.is_readable() {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        let has_read = receive(&mut self.stream.lock(), &mut bytes, max.min(READ))?;
        bytes.shrink_to_fit();
        Ok(has_read.then_some(bytes))
    }

    fn send(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.stream.lock().write_all(bytes).map_err(socket_error)
    }

    fn create_file(&mut self, name: &[u8]) -> Result<(), LinkError> {
        self.name = PathBuf::from(OsStr::from_bytes(name));
        // Only a replica without save points has no claim on its snapshot, and it does not need the file after the sync.
        if super::ownership::is_foreign(&self.name) {
            self.name = PathBuf::from(format!("temp-{}-0.sync", std::process::id()));
        }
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
            (None, None) => File::open(&self.name).map(Into::into),
        };
        let file = file.map_err(file_error)?;
        let n = files::read_full_at(&file, into, offset).map_err(file_error);
        self.opened = Some(file);
        n
    }

    fn remove_file(&mut self) {
        let _ = files::remove(&self.name);
    }

    fn pause(&mut self, ms: u64) {
        std::thread::sleep(Duration::from_millis(ms));
    }
}

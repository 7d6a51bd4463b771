//! The acceptor: one thread that takes connections in and deals each to the I/O thread with the fewest.
//!
//! ```text
//!   listeners ──► acceptor ──fewest connections──► inbox of thread 0
//!                                              └─► inbox of thread 1 …
//!               └── where TLS is spoken ──► handshakes ──► the same inboxes
//! ```
//!
//! The kernel's own balancing (`SO_REUSEPORT`) would leave 50 connections lying unevenly on two threads, and a thread that
//! is busy with a long command would hold up connections that another could serve.
//!
//! Listeners are shared with whoever changes the configuration: [`Acceptor::close`] has closed the sockets when it
//! returns, so that the same port can be bound anew at once.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use log_text::{Complaint, process};
use mio::event::Source;
use mio::{Events, Interest, Poll, Registry, Token};
use parking_lot::Mutex;
use resp::error::Error;
use resp::error::client::MAX_CLIENTS;
use socket2::{SockRef, TcpKeepalive};
use tls::{Current, ServerConfig};

use crate::handshake::{Handshakes, Newcomer};
use crate::listen::Listener;
use crate::reactor::{ConnInfo, Inbox, Incoming, Stream};
use crate::{clock, crash, errno, log, rlimit};

const WAKER: Token = Token(usize::MAX);
/// After accepting has failed, mostly for want of descriptors, it is tried again when so much time has passed.
const PAUSE: Duration = Duration::from_millis(100);
/// How many connections are dealt before the reactors are called.
const BATCH: usize = 64;
/// The descriptors of listeners, data files and the link to a primary.
const OPENED_LATER: usize = 16;
const FOR_STATE_FILES: u64 = 4;
/// So many clients are admitted however many links there are, so that the server can be administered.
const LEAST_CAPACITY: usize = 16;
/// So many clients of this machine are admitted beyond the capacity.
const LOCAL_SURPLUS: usize = 4;

struct Entry {
    group: &'static str,
    listener: Listener,
    transport: Transport,
    options: Options,
    detour: Option<Detour>,
}

/// Takes a new connection of a listener that relays, or returns it to be served here. Runs on the acceptor's thread.
pub type Detour = Arc<dyn Fn(Incoming) -> Option<Incoming> + Send + Sync>;

/// Whether new connections inherit their TCP options from the listener, which saves five system calls for each.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Options {
    /// The listener has them, but its queue may hold connections from before.
    Changed,
    /// The next connection shows whether the system passes them on.
    Untested,
    Inherited,
    /// They are set on each connection.
    NotInherited,
}

impl Entry {
    /// Gives the listener the options of its connections.
    fn set_options(&mut self, keepalive: u32) {
        let is_set = match &self.listener {
            Listener::Tcp(listener) => cfg!(target_os = "linux") && set_options(&SockRef::from(listener), keepalive),
            Listener::Unix(..) => false,
        };
        self.options = if is_set { Options::Changed } else { Options::NotInherited };
    }

    /// Accepts a connection. Returns it with whether it has its options.
    fn accept(&mut self, keepalive: u32) -> io::Result<(Incoming, bool)> {
        let accepted = accept(&self.listener);
        self.options = match (self.options, &accepted) {
            (Options::Changed, Err(e)) if e.kind() == io::ErrorKind::WouldBlock => Options::Untested,
            (Options::Untested, Ok(incoming)) if has_options(&incoming.stream, keepalive) => Options::Inherited,
            (Options::Untested, Ok(_)) => Options::NotInherited,
            (options, _) => options,
        };
        let mut incoming = accepted?;
        incoming.info.may_be_relayed = self.detour.is_some();
        Ok((incoming, self.options == Options::Inherited))
    }
}

/// What the connections of a listener use.
#[derive(Clone)]
pub enum Transport {
    /// Plain text.
    Plain,
    /// TLS, as the configuration says that is current when somebody comes; while there is none, nobody gets in.
    Tls(Arc<Current<ServerConfig>>),
    /// The same; while there is no configuration, plain text.
    Either(Arc<Current<ServerConfig>>),
}

struct Shared {
    registry: Registry,
    waker: mio::Waker,
    listeners: Mutex<BTreeMap<usize, Entry>>,
    next_token: AtomicU64,
    /// `tcp-keepalive`, in seconds; 0: off. It changes under the lock of `listeners`.
    keepalive: AtomicU32,
    over: AtomicBool,
    failures: AtomicU64,
    /// How many descriptors the process had open at the start.
    own_descriptors: usize,
    /// How many clients fit beside the server's own descriptors.
    capacity: AtomicUsize,
    /// Descriptors from this number on are not for clients.
    ceiling: AtomicUsize,
    refused: AtomicU64,
    complaint: Complaint,
    inboxes: Vec<Arc<Inbox>>,
    /// Started for the first that speaks TLS.
    handshakes: Mutex<Option<Handshakes>>,
}

/// A running acceptor. Dropping it closes all listeners and ends its thread.
pub struct Acceptor {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Acceptor {
    /// Starts the thread, without listeners. `keepalive` is `tcp-keepalive` in seconds.
    pub fn start(inboxes: Vec<Arc<Inbox>>, keepalive: u32) -> io::Result<Self> {
        assert!(!inboxes.is_empty(), "somebody must take the connections");
        let poll = Poll::new()?;
        let shared = Arc::new(Shared {
            registry: poll.registry().try_clone()?,
            waker: mio::Waker::new(poll.registry(), WAKER)?,
            listeners: Mutex::new(BTreeMap::new()),
            next_token: AtomicU64::new(0),
            keepalive: AtomicU32::new(keepalive),
            over: AtomicBool::new(false),
            failures: AtomicU64::new(0),
            own_descriptors: poll.as_raw_fd() as usize,
            capacity: AtomicUsize::new(usize::MAX),
            ceiling: AtomicUsize::new(usize::MAX),
            refused: AtomicU64::new(0),
            complaint: Complaint::default(),
            inboxes,
            handshakes: Mutex::default(),
        });
        let own = shared.clone();
        let thread =
            std::thread::Builder::new().name("acceptor".to_owned()).stack_size(256 * 1024).spawn(move || {
                // Without a second stack a crash here is told in fewer words.
                let _ = crash::arm_thread();
                own.run(poll);
            })?;
        Ok(Acceptor { shared, thread: Some(thread) })
    }

    /// Accepts from these as well. The group names them for [`Acceptor::close`] (`"tcp"`, `"unix"`).
    pub fn open(&self, group: &'static str, listeners: Vec<Listener>) -> io::Result<()> {
        self.open_as(group, listeners, &Transport::Plain)
    }

    /// The same where TLS may be spoken.
    pub fn open_as(&self, group: &'static str, listeners: Vec<Listener>, transport: &Transport) -> io::Result<()> {
        self.open_with(group, listeners, transport, None)
    }

    /// The same with a detour, which sees each connection before its TLS handshake.
    pub fn open_with(
        &self,
        group: &'static str,
        listeners: Vec<Listener>,
        transport: &Transport,
        detour: Option<&Detour>,
    ) -> io::Result<()> {
        let mut table = self.shared.listeners.lock();
        for mut listener in listeners {
            let token = self.shared.next_token.fetch_add(1, Ordering::Relaxed) as usize;
            source(&mut listener).register(&self.shared.registry, Token(token), Interest::READABLE)?;
            let (transport, detour) = (transport.clone(), detour.cloned());
            let mut entry = Entry { group, listener, transport, options: Options::NotInherited, detour };
            entry.set_options(self.shared.keepalive.load(Ordering::Relaxed));
            table.insert(token, entry);
        }
        Ok(())
    }

    /// Hands a connection that a detour has taken to the I/O threads.
    pub fn admit(&self, incoming: Incoming, transport: &Transport) {
        self.shared.let_in(incoming, transport);
        self.shared.inboxes.iter().for_each(|inbox| inbox.call_if_any());
    }

    /// Closes such a connection, and counts it as refused. Without TLS it gets the error first.
    pub fn refuse(&self, incoming: Incoming, transport: &Transport, error: &Error) {
        self.shared.refuse(incoming.stream, transport, error);
    }

    /// Closes the listeners of a group. Connections that were accepted already are dealt.
    pub fn close(&self, group: &str) {
        self.shared.listeners.lock().retain(|_, entry| entry.group != group);
    }

    /// Closes all listeners.
    pub fn close_all(&self) {
        self.shared.listeners.lock().clear();
    }

    /// `tcp-keepalive` of connections from now on.
    pub fn set_keepalive(&self, seconds: u32) {
        let mut listeners = self.shared.listeners.lock();
        self.shared.keepalive.store(seconds, Ordering::Relaxed);
        listeners.values_mut().for_each(|entry| entry.set_options(seconds));
    }

    /// From now on, refuses connections that would leave too few descriptors for the files and for so many links.
    /// Returns how many connections fit.
    pub fn reserve_descriptors(&self, links: usize) -> usize {
        let limit = usize::try_from(rlimit::open_files()).unwrap_or(usize::MAX);
        let own = (self.shared.own_descriptors + OPENED_LATER).max(rlimit::RESERVED as usize);
        let capacity = limit.saturating_sub(own + links).max(LEAST_CAPACITY);
        self.shared.capacity.store(capacity, Ordering::Relaxed);
        self.keep_free(FOR_STATE_FILES);
        capacity
    }

    /// From now on, refuses a connection that has got one of the highest `count` descriptors.
    pub fn keep_free(&self, count: u64) {
        let ceiling = rlimit::open_files().saturating_sub(count);
        self.shared.ceiling.store(usize::try_from(ceiling).unwrap_or(usize::MAX), Ordering::Relaxed);
    }

    /// How many connections that has refused since the last call.
    pub fn take_refused(&self) -> u64 {
        self.shared.refused.swap(0, Ordering::Relaxed)
    }

    /// How often accepting has failed for want of descriptors or memory.
    pub fn failures(&self) -> u64 {
        self.shared.failures.load(Ordering::Relaxed)
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        self.close_all();
        self.shared.over.store(true, Ordering::Release);
        let _ = self.shared.waker.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn run(&self, mut poll: Poll) {
        let mut events = Events::with_capacity(16);
        let mut again = Vec::new();
        while !self.over.load(Ordering::Acquire) {
            let timeout = if again.is_empty() { None } else { Some(PAUSE) };
            match poll.poll(&mut events, timeout) {
                Ok(()) => {}
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                Err(_) => return,
            }
            let mut ready = std::mem::take(&mut again);
            ready.extend(events.iter().map(|e| e.token().0).filter(|t| *t != WAKER.0));
            ready.sort_unstable();
            ready.dedup();
            for token in ready {
                if !self.drain(token) {
                    again.push(token);
                }
            }
        }
    }

    /// Accepts until nothing waits. False: it has to be tried again later.
    ///
    /// The reactors are called once for a whole batch: were they called for each connection, they would run in this thread's
    /// stead, and in a flood the kernel's queue would overflow, which costs whoever knocks a second.
    fn drain(&self, token: usize) -> bool {
        let mut dealt = 0;
        let done = loop {
            if dealt == BATCH {
                self.inboxes.iter().for_each(|inbox| inbox.call_if_any());
                dealt = 0;
            }
            // The lock is held for one connection at a time, so that a reconfiguration does not wait for a flood.
            let mut listeners = self.listeners.lock();
            let Some(entry) = listeners.get_mut(&token) else { break true };
            let keepalive = self.keepalive.load(Ordering::Relaxed);
            let accepted = entry.accept(keepalive);
            let (transport, detour) = (entry.transport.clone(), entry.detour.clone());
            drop(listeners);
            match accepted {
                Ok((incoming, _)) if !self.has_room(&incoming.info) => {
                    self.refuse(incoming.stream, &transport, &MAX_CLIENTS)
                }
                Ok((incoming, has_options)) => {
                    if self.complaint.ends() {
                        log::notice(process::ACCEPTS_AGAIN);
                    }
                    if let (Stream::Tcp(stream), false) = (&incoming.stream, has_options) {
                        // A connection that ends here and now is found out about by the first read.
                        set_options(&SockRef::from(stream), keepalive);
                    }
                    let stays = match &detour {
                        Some(detour) => detour(incoming),
                        None => Some(incoming),
                    };
                    if let Some(incoming) = stays {
                        self.let_in(incoming, &transport);
                    }
                    dealt += 1;
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => break true,
                Err(e) if concerns_one_connection(&e) => {}
                Err(e) => {
                    self.failures.fetch_add(1, Ordering::Relaxed);
                    if self.complaint.is_due((clock::monotonic_us() / 1000) as i64) {
                        log::warning(process::cannot_accept(&errno::text(&e)));
                    }
                    break false;
                }
            }
        };
        self.inboxes.iter().for_each(|inbox| inbox.call_if_any());
        done
    }

    fn has_room(&self, info: &ConnInfo) -> bool {
        let is_local = info.has_local_address() && !info.may_be_relayed;
        let capacity = self.capacity.load(Ordering::Relaxed).saturating_add(if is_local { LOCAL_SURPLUS } else { 0 });
        // A new descriptor has the lowest free number, so the ceiling also covers connections that wait for a TLS handshake.
        (info.fd as usize) < self.ceiling.load(Ordering::Relaxed)
            && self.inboxes.iter().map(|inbox| inbox.connections()).sum::<usize>() < capacity
    }

    fn refuse(&self, mut stream: Stream, transport: &Transport, error: &Error) {
        self.refused.fetch_add(1, Ordering::Relaxed);
        if matches!(transport, Transport::Plain) {
            // The client may be gone.
            let _ = stream.write(&[b"-", error.text(), b"\r\n"].concat());
        }
    }

    fn let_in(&self, incoming: Incoming, transport: &Transport) {
        let (config, or_plain) = match transport {
            Transport::Plain => (None, true),
            Transport::Tls(config) => (config.get(), false),
            Transport::Either(config) => (config.get(), true),
        };
        match (config, incoming) {
            (Some(config), Incoming { stream: Stream::Tcp(socket), info }) => {
                self.shake_hands(Newcomer { socket, info: ConnInfo { is_secure: true, ..info }, config });
            }
            (None, incoming) if or_plain => Inbox::put_to_fewest(&self.inboxes, incoming),
            _ => {}
        }
    }

    fn shake_hands(&self, newcomer: Newcomer) {
        let mut handshakes = self.handshakes.lock();
        if handshakes.is_none() {
            match Handshakes::start(&self.inboxes) {
                Ok(started) => *handshakes = Some(started),
                Err(e) => return log::warning(process::cannot_accept(&errno::text(&e))),
            }
        }
        if let Some(handshakes) = &*handshakes {
            handshakes.begin(newcomer);
        }
    }
}

/// Sets the options of a client's connection. Returns whether all were accepted.
fn set_options(socket: &SockRef<'_>, keepalive: u32) -> bool {
    socket.set_tcp_nodelay(true).and(set_keepalive(socket, keepalive)).is_ok()
}

fn has_options(stream: &Stream, keepalive: u32) -> bool {
    let socket = SockRef::from(stream);
    socket.tcp_nodelay().is_ok_and(|is_on| is_on)
        && socket.keepalive().is_ok_and(|is_on| is_on == (keepalive > 0))
        && (keepalive == 0 || socket.tcp_keepalive_time().is_ok_and(|time| time.as_secs() == u64::from(keepalive)))
}

/// Asks the system to probe a silent peer after `seconds`, then three times at a third of that. 0: never.
pub fn set_keepalive(socket: &SockRef<'_>, seconds: u32) -> io::Result<()> {
    if seconds == 0 {
        return socket.set_keepalive(false);
    }
    let idle = Duration::from_secs(u64::from(seconds));
    let interval = Duration::from_secs(u64::from(seconds / 3).max(1));
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(idle).with_interval(interval).with_retries(3))
}

/// Lets the system gather small packets of an open connection instead of sending each at once.
pub fn gather_packets(fd: RawFd) {
    let off: libc::c_int = 0;
    // SAFETY: the option's value is a C int, and that is what the pointer and the length describe; a descriptor that is no
    // TCP socket is refused.
    let _ = unsafe {
        libc::setsockopt(
            fd,
            libc::IPPROTO_TCP,
            libc::TCP_NODELAY,
            (&raw const off).cast(),
            size_of::<libc::c_int>() as libc::socklen_t,
        )
    };
}

fn accept(listener: &Listener) -> io::Result<Incoming> {
    match listener {
        Listener::Tcp(l) => {
            let (stream, peer) = l.accept()?;
            let info = ConnInfo::tcp(&stream, peer);
            Ok(Incoming { stream: Stream::Tcp(stream), info })
        }
        Listener::Unix(l, file) => {
            let (stream, _) = l.accept()?;
            let info = ConnInfo::unix(&stream, &file.path);
            Ok(Incoming { stream: Stream::Unix(stream), info })
        }
    }
}

/// Whether the error is that of the connection that was about to be accepted, and the next may go well. The others are
/// want of descriptors or memory.
fn concerns_one_connection(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(
            libc::EINTR
                | libc::ECONNABORTED
                | libc::EPERM
                | libc::EPROTO
                | libc::ENOPROTOOPT
                | libc::ENETDOWN
                | libc::ENETUNREACH
                | libc::EHOSTDOWN
                | libc::EHOSTUNREACH
                | libc::EOPNOTSUPP
        )
    )
}

fn source(listener: &mut Listener) -> &mut dyn Source {
    match listener {
        Listener::Tcp(l) => l,
        Listener::Unix(l, _) => l,
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::TcpStream;

    use super::*;
    use crate::listen::{self, TcpOptions};

    /// The next connection, and whether the acceptor takes it to have its options.
    fn next(entry: &mut Entry, keepalive: u32) -> (Stream, bool) {
        loop {
            match entry.accept(keepalive) {
                Ok((incoming, has_options)) => return (incoming.stream, has_options),
                Err(e) => assert_eq!(e.kind(), io::ErrorKind::WouldBlock),
            }
        }
    }

    #[test]
    fn options_are_inherited_only_by_connections_that_came_after_the_listener_got_them() {
        let options = TcpOptions { backlog: 16, mark: 0 };
        let listener = listen::tcp(&["127.0.0.1".to_owned()], 0, &options).unwrap().0.remove(0);
        let Listener::Tcp(tcp) = &listener else { unreachable!("a TCP listener was asked for") };
        let address = tcp.local_addr().unwrap();
        let mut entry =
            Entry { group: "tcp", listener, transport: Transport::Plain, options: Options::NotInherited, detour: None };
        for keepalive in [300, 60, 0] {
            let _early = TcpStream::connect(address).unwrap();
            entry.set_options(keepalive);
            let (stream, is_trusted) = next(&mut entry, keepalive);
            assert!(!is_trusted || has_options(&stream, keepalive));
            assert!(entry.accept(keepalive).is_err(), "the queue is empty");

            let _late = [(); 2].map(|()| TcpStream::connect(address).unwrap());
            for _ in 0..2 {
                let (stream, is_trusted) = next(&mut entry, keepalive);
                assert!(is_trusted && has_options(&stream, keepalive), "{keepalive}");
                let interval = SockRef::from(&stream).tcp_keepalive_interval().unwrap();
                assert!(keepalive == 0 || interval.as_secs() == u64::from(keepalive / 3));
            }
        }
    }
}

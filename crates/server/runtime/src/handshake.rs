//! Threads on which clients shake hands for TLS.
//!
//! ```text
//!   acceptor ──► fewest waiting ──► handshake ──► inbox of the I/O thread with the fewest connections
//!                                      └─► refused, too slow: closed, with a line in the log
//! ```
//!
//! The arithmetic of a handshake takes as long as a thousand commands. On an I/O thread it would hold up everybody there; here
//! it holds up newcomers only.
//!
//! Invariants
//! 1. An I/O thread sees a connection only when its handshake is done.
//! 2. What newcomers can occupy is bounded: they are at most `MOST`, and half of what the process may open.

mod lobby;

use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use log_text::process;
use mio::event::Source;
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use parking_lot::Mutex;
use tls::{ServerConfig, Session};

use self::lobby::Lobby;
use crate::reactor::{ConnInfo, Inbox, Incoming, Stream};
use crate::{cores, crash, errno, log, rlimit};

/// How many handshakes are begun before those under way are looked at again.
const AT_ONCE: usize = 16;
/// How many newcomers there may be, however many files can be opened.
const MOST: u64 = 10_000;
/// How many failures are told in a second.
const MOST_LINES: u32 = 10;
const WAKER: Token = Token(usize::MAX);
/// The first byte of everything that begins with a handshake.
const HANDSHAKE: u8 = 22;

/// A connection that was accepted and has not said anything.
pub struct Newcomer {
    /// Its socket.
    pub socket: TcpStream,
    /// What is known of it.
    pub info: ConnInfo,
    /// How we shake hands.
    pub config: Arc<ServerConfig>,
}

struct Shared {
    queue: Mutex<Vec<Newcomer>>,
    /// Those in the queue and those under way.
    waiting: AtomicUsize,
    waker: mio::Waker,
    over: AtomicBool,
    inboxes: Vec<Arc<Inbox>>,
}

/// The threads. Dropping them ends them, with all handshakes that are under way.
pub struct Handshakes(Vec<(Arc<Shared>, Option<JoinHandle<()>>)>);

impl Handshakes {
    /// Starts one thread for every four processors, at most four; finished connections go to these inboxes.
    pub fn start(inboxes: &[Arc<Inbox>]) -> io::Result<Self> {
        let mut threads = Vec::new();
        let count = cores::available().div_ceil(4).clamp(1, 4);
        for _ in 0..count {
            let poll = Poll::new()?;
            let shared = Arc::new(Shared {
                queue: Mutex::default(),
                waiting: AtomicUsize::new(0),
                waker: mio::Waker::new(poll.registry(), WAKER)?,
                over: AtomicBool::new(false),
                inboxes: inboxes.to_vec(),
            });
            let own = shared.clone();
            let thread =
                std::thread::Builder::new().name("handshake".to_owned()).stack_size(1024 * 1024).spawn(move || {
                    // Without a second stack a crash here is told in fewer words.
                    let _ = crash::arm_thread();
                    Thread {
                        shared: own,
                        poll,
                        places: Vec::new(),
                        free: Vec::new(),
                        lobby: Lobby::default(),
                        lines: None,
                    }
                    .run(count);
                })?;
            threads.push((shared, Some(thread)));
        }
        Ok(Handshakes(threads))
    }

    /// Begins a handshake.
    pub fn begin(&self, newcomer: Newcomer) {
        if let Some((shared, _)) = self.0.iter().min_by_key(|(shared, _)| shared.waiting.load(Ordering::Relaxed)) {
            shared.waiting.fetch_add(1, Ordering::Relaxed);
            shared.queue.lock().push(newcomer);
            // It fails only where the thread is gone.
            let _ = shared.waker.wake();
        }
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        for (shared, thread) in &mut self.0 {
            shared.over.store(true, Ordering::Release);
            let _ = shared.waker.wake();
            if let Some(thread) = thread.take() {
                let _ = thread.join();
            }
        }
    }
}

/// A handshake that is under way.
struct Place {
    stage: Stage,
    info: ConnInfo,
    since: Instant,
}

enum Stage {
    /// Nothing was read yet.
    Silent(TcpStream, Arc<ServerConfig>),
    Talks(Stream),
}

impl Stage {
    fn source(&mut self) -> &mut dyn Source {
        match self {
            Stage::Silent(socket, _) => socket,
            Stage::Talks(stream) => stream,
        }
    }
}

struct Thread {
    shared: Arc<Shared>,
    poll: Poll,
    places: Vec<Option<Place>>,
    free: Vec<usize>,
    lobby: Lobby,
    /// The latest second in which a failure was told, and how many were.
    lines: Option<(Instant, u32)>,
}

impl Thread {
    /// It is one of so many `threads`.
    fn run(mut self, threads: usize) {
        let mut events = Events::with_capacity(256);
        while !self.shared.over.load(Ordering::Acquire) {
            let timeout = match self.lobby.has_next() {
                true => Some(Duration::ZERO),
                false => self.lobby.deadline().map(|(due, _)| due.saturating_duration_since(Instant::now())),
            };
            match self.poll.poll(&mut events, timeout) {
                Ok(()) => {}
                Err(e) if e.kind() == ErrorKind::Interrupted => continue,
                Err(_) => return,
            }
            let newcomers = std::mem::take(&mut *self.shared.queue.lock());
            for newcomer in newcomers {
                self.welcome(newcomer);
            }
            for event in &events {
                if event.token() != WAKER {
                    self.go_on(event.token().0);
                }
            }
            for _ in 0..AT_ONCE {
                let Some((since, at)) = self.lobby.next(Instant::now()) else { break };
                self.begin(at, since);
            }
            let room = (rlimit::open_files() / 2).min(MOST) as usize / threads;
            while let Some(at) = self.lobby.surplus(room) {
                self.refuse(at, "too many TLS handshakes in progress; dropped the oldest");
            }
            while let Some((due, at)) = self.lobby.deadline()
                && due <= Instant::now()
            {
                self.refuse(at, "TLS handshake timed out");
            }
            self.shared.inboxes.iter().for_each(|inbox| inbox.call_if_any());
        }
    }

    fn welcome(&mut self, Newcomer { socket, info, config }: Newcomer) {
        let at = self.free.pop().unwrap_or_else(|| {
            self.places.push(None);
            self.places.len() - 1
        });
        let since = Instant::now();
        let mut place = Place { stage: Stage::Silent(socket, config), info, since };
        let registered =
            place.stage.source().register(self.poll.registry(), Token(at), Interest::READABLE | Interest::WRITABLE);
        self.places[at] = Some(place);
        self.lobby.enter((since, at));
        if let Err(e) = registered {
            self.refuse(at, &errno::text(&e));
        }
    }

    fn leave(&mut self, at: usize) -> Option<Place> {
        let mut place = self.places[at].take()?;
        self.vacate(at, place.since);
        // A socket that cannot be taken out is broken, which its next reader finds out.
        let _ = place.stage.source().deregister(self.poll.registry());
        Some(place)
    }

    fn vacate(&mut self, at: usize, since: Instant) {
        self.lobby.leave((since, at));
        self.free.push(at);
        self.shared.waiting.fetch_sub(1, Ordering::Relaxed);
    }

    /// Somebody who has called has his turn.
    fn begin(&mut self, at: usize, since: Instant) {
        let Some(Place { stage: Stage::Silent(socket, config), info, .. }) = self.places[at].take() else {
            unreachable!("who has called is in his place")
        };
        match Stream::Tcp(socket).secure(Session::server(config)) {
            Ok(stream) => self.places[at] = Some(Place { stage: Stage::Talks(stream), info, since }),
            Err(_) => self.vacate(at, since),
        }
        self.go_on(at);
    }

    fn go_on(&mut self, at: usize) {
        let Some(place) = &mut self.places[at] else { return };
        let stream = match &mut place.stage {
            Stage::Talks(stream) => stream,
            Stage::Silent(socket, _) => {
                let mut first = [0];
                return match socket.peek(&mut first) {
                    Err(e) if e.kind() == ErrorKind::WouldBlock => {}
                    Ok(1) if first[0] != HANDSHAKE => self.explain(at),
                    // Whoever only looks whether the port is open is no failure.
                    Ok(0) => drop(self.leave(at)),
                    _ => self.lobby.call((place.since, at)),
                };
            }
        };
        match stream.shake_hands() {
            Ok(false) => {}
            Ok(true) => {
                let Some(Place { stage: Stage::Talks(stream), mut info, .. }) = self.leave(at) else { return };
                info.names = stream.peer().map(Box::new);
                Inbox::put_to_fewest(&self.shared.inboxes, Incoming { stream, info });
            }
            // Whoever has changed his mind is no failure.
            Err(e) if matches!(e.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => drop(self.leave(at)),
            Err(e) => self.refuse(at, &errno::text(&e)),
        }
    }

    /// Somebody speaks plainly. The answer is such that he can read it.
    fn explain(&mut self, at: usize) {
        if let Some(Place { stage: Stage::Silent(socket, _), .. }) = &mut self.places[at] {
            // What was not read when the socket is closed would take the answer with it.
            let _ = socket.read(&mut [0; 4096]);
            let mut reply = resp::Reply::new(resp::reply::Proto::Resp2);
            reply.error(&resp::error::server::PLAIN_ON_TLS_PORT);
            let _ = socket.write(reply.bytes.piece(0));
            let _ = socket.shutdown(Shutdown::Write);
        }
        self.refuse(at, "plaintext connection to a TLS port");
    }

    fn refuse(&mut self, at: usize, why: &str) {
        let Some(place) = self.leave(at) else { return };
        let now = Instant::now();
        let lines = match &mut self.lines {
            Some((since, lines)) if now.duration_since(*since) < Duration::from_secs(1) => lines,
            lines => &mut lines.insert((now, 0)).1,
        };
        *lines += 1;
        if *lines <= MOST_LINES {
            let shown = |address: Option<std::net::SocketAddr>| address.map_or_default(|a| a.to_string());
            log::warning(process::not_accepted(why, &shown(place.info.peer), &shown(place.info.local)));
        }
    }
}

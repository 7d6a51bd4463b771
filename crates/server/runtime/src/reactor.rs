//! An event loop: readiness in, turns of a handler out. A [`Reactor`] runs one on its own thread; a [`Pool`] shares threads among several.
//!
//! ```text
//!   poll ─► mark what is ready ─► read and `received`, connection by connection ─► `woken` ─► `timeout`
//!     ▲                                                                                         │
//!     └──── close what is done ◄─ one write per touched connection ◄─ `end_of_turn` ◄───────────┘
//! ```
//!
//! The [`Handler`] owns what a connection means (its buffers, its parser, its replies); the reactor owns its socket. They
//! name connections by *tokens*, small numbers that are used again after `closed`.
//!
//! Readiness is edge-triggered: the kernel says once that a socket has become readable, and each connection remembers it
//! until a read has found it empty. So a connection whose reading pauses costs nothing, and none of the calls that a busy
//! turn makes is about registration: it is one `epoll_wait`, and per connection one `recv` and one `send`.
//!
//! Input buffers. A connection with no bytes left over owns no buffer: while it is served it is lent one of the
//! reactor's, which is warm in the cache, and which is taken back when everything in it was consumed. A connection that
//! leaves bytes behind keeps the buffer.
//!
//! Re-entry. `received`, `woken` and `timeout` are given the loop itself as [`Reenter`]. A handler that will not come back
//! for a while calls [`Reenter::serve_limited`] now and then, and the loop makes a turn for all *other* connections with
//! another handler, one that answers what may be answered meanwhile. Connections that were ready but had not had their
//! turn are served too. This needs no second thread, so it works when there is only one.
//!
//! Invariants
//! 1. `received` is called for a token only while `wants_input` is true for it, and never within itself for the same token.
//! 2. What the peer sent before it closed its side is given to the handler, and what that answers is written in full
//!    before the connection is closed. With `drains_input`, the input is delivered after a reset too.
//! 3. After `closed` the token is not named to the handler again until `accepted` or [`Reenter::connect`] gives it out anew.
//! 4. A turn reads a bounded amount from each connection; who has more waits for the others.

mod balance;
mod bell;
mod busy_poll;
mod crowd;
mod handler;
mod hang_ups;
mod inbox;
mod linger;
mod low_water;
mod poller;
mod pool;
mod siblings;
mod transfer;
mod waker;
mod zero_copy;

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use structures::hint::{unlikely, unlikely_some};
use tls::Caller;

pub use balance::Placement;
pub use handler::{Connections, Handler, LimitedHandler, Reenter, Verdict};
pub use hang_ups::has_hung_up;
pub use inbox::{ConnInfo, Inbox, Incoming};
pub use pool::{DiskWork, Pool, Workload};
pub use siblings::Sibling;
pub use waker::Waker;
pub use zero_copy::set_zero_copy;

use self::bell::{Bell, Sleep};
use self::crowd::Crowd;
use self::linger::Lingering;
use self::low_water::Mark;
use self::poller::{Poller, Readiness, SocketId};
use self::transfer::{fill, send};
use self::zero_copy::ZeroCopySender;
pub use crate::stream::{MAX_SLICES, Stream, hang_up, send_to};
use crate::{clock, dial};

/// The size of a lent buffer, and of the room that a connection's own buffer grows by.
pub const READ_SIZE: usize = 16 * 1024;
/// How much a turn reads from one connection.
const TURN_LIMIT: usize = 256 * 1024;
/// The same while it sends a big argument, which costs nothing but copying.
const BIG_TURN_LIMIT: usize = 4 * 1024 * 1024;

#[derive(Debug)]
struct Conn {
    stream: Stream,
    /// It stands in `Core::ready`.
    queued: bool,
    /// The socket may hold bytes.
    readable: bool,
    /// The peer has closed its side or reset the connection: reads go on until they say so.
    hung_up: bool,
    /// A read has said so.
    eof: bool,
    /// An error has ended it.
    broken: Option<io::ErrorKind>,
    /// The last write was short, and no news of room has come since.
    full: bool,
    /// Registered for writability.
    watches_room: bool,
    /// Its input waits in the socket or in its buffer because the handler did not want it.
    paused: bool,
    /// The connection attempt goes on.
    connecting: bool,
    /// It came through the inbox and counts there.
    dealt: bool,
    /// When it had its latest turn.
    served: Option<Instant>,
}

impl Conn {
    fn new(stream: Stream, dealt: bool) -> Self {
        Conn {
            stream,
            queued: false,
            readable: false,
            hung_up: false,
            eof: false,
            broken: None,
            full: false,
            watches_room: false,
            paused: false,
            connecting: false,
            dealt,
            served: None,
        }
    }
}

/// An event loop with a thread of its own.
#[derive(Debug)]
pub struct Reactor {
    core: Core,
    sibling: Option<Sibling>,
}

#[derive(Debug)]
struct Core {
    /// The loop's number in its pool.
    index: usize,
    /// The poll of the thread that runs the loop. In a pool it is lent for each turn.
    poller: Option<Box<Poller>>,
    inbox: Arc<Inbox>,
    conns: Vec<Option<Conn>>,
    free: Vec<usize>,
    /// Tokens with something to read or to go on with.
    ready: VecDeque<usize>,
    /// Tokens whose output or end is to be looked at.
    flush: Vec<usize>,
    /// The token whose `received` is running, or `usize::MAX`.
    running: usize,
    /// Buffers to lend. More than one only after re-entry.
    buffers: Vec<Vec<u8>>,
    /// A long argument or reply is under way, which a pause for a batch would only delay.
    streams: bool,
    /// Only a [`Reactor`] has it.
    crowd: Option<Crowd>,
    /// Only a loop of a [`Pool`] has it.
    monitor: Option<Arc<Bell>>,
    sender: ZeroCopySender,
    lingering: Lingering,
    low_water: Option<Mark>,
}

const NOBODY: usize = usize::MAX;

impl Reactor {
    /// A loop without connections.
    pub fn new() -> io::Result<Self> {
        let poller = Poller::new()?;
        let core = Core::new(0, Waker::new(Arc::new([poller.alarm.clone()])));
        Ok(Reactor {
            core: Core { poller: Some(poller), crowd: Some(Crowd::new(Instant::now())), ..core },
            sibling: None,
        })
    }

    /// Loops for several threads, whose handlers can keep the order of arrival with [`Reactor::sibling`].
    pub fn siblings(count: usize) -> io::Result<Vec<Self>> {
        let mut all = (0..count).map(|_| Reactor::new()).collect::<io::Result<Vec<_>>>()?;
        if count > 1 {
            let selectors = Vec::from_iter(all.iter_mut().map(|it| lent(&mut it.core.poller).alarm.selector));
            all.iter_mut().zip(Sibling::of(selectors.into_iter())).for_each(|(it, sibling)| it.sibling = Some(sibling));
        }
        Ok(all)
    }

    /// `None` for a loop without siblings.
    pub fn sibling(&self) -> Option<&Sibling> {
        self.sibling.as_ref()
    }

    /// Where connections for this loop go, and its waker.
    pub fn inbox(&self) -> &Arc<Inbox> {
        &self.core.inbox
    }

    /// Turns until the handler is over.
    pub fn run<H: Handler + ?Sized>(&mut self, handler: &mut H) -> io::Result<()> {
        crowd::be_punctual();
        while !handler.is_over() {
            self.turn(handler)?;
        }
        self.core.finish(handler);
        self.sibling.iter().for_each(Sibling::leave);
        Ok(())
    }

    /// One turn: waits until something is ready or due, and serves it.
    pub fn turn<H: Handler + ?Sized>(&mut self, handler: &mut H) -> io::Result<()> {
        let (core, gathering) = (&mut self.core, handler.gathering());
        let timeout = core.timeout(handler);
        let is_urgent = std::mem::take(&mut core.streams) || timeout == Some(Duration::ZERO);
        let is_measured = !gathering.is_zero() || self.sibling.is_some();
        if is_measured && core.crowd.as_mut().is_some_and(|it| it.end_turn(Instant::now())) && !is_urgent {
            std::thread::sleep(gathering);
        }
        let poller = lent(&mut core.poller);
        match &self.sibling {
            Some(sibling) => sibling.begin_turn(poller, timeout, core.crowd.as_ref().is_some_and(Crowd::is_loaded))?,
            None => poller.wait(timeout)?,
        }
        core.crowd.iter_mut().for_each(|crowd| crowd.begin_turn(Instant::now()));
        core.turn(handler);
        Ok(())
    }
}

fn lent(poller: &mut Option<Box<Poller>>) -> &mut Poller {
    poller.as_mut().expect("a loop has a poll during its turn")
}

/// Notes an event in its connection, and queues that for reading or writing.
#[inline]
fn mark(
    conns: &mut [Option<Conn>],
    ready: &mut VecDeque<usize>,
    flush: &mut Vec<usize>,
    running: usize,
    event: Readiness,
) {
    let token = event.socket.token;
    let Some(Some(conn)) = conns.get_mut(token) else { return };
    // A TLS handshake also continues on input.
    if unlikely(conn.connecting || (event.may_write && conn.full)) {
        conn.full = false;
        flush.push(token);
    }
    if event.may_read {
        conn.readable = true;
        conn.hung_up |= event.hung_up;
        if !conn.queued && !conn.connecting && token != running {
            conn.queued = true;
            ready.push_back(token);
        }
    }
}

impl Core {
    fn new(index: usize, waker: Waker) -> Self {
        Core {
            index,
            poller: None,
            inbox: Arc::new(Inbox::new(Arc::new(waker))),
            conns: Vec::new(),
            free: Vec::new(),
            ready: VecDeque::new(),
            flush: Vec::new(),
            running: NOBODY,
            buffers: Vec::new(),
            streams: false,
            crowd: None,
            monitor: None,
            sender: ZeroCopySender::default(),
            lingering: Lingering::default(),
            low_water: None,
        }
    }

    /// Serves what the last poll has found, and what is due.
    fn turn<H: Handler + ?Sized>(&mut self, handler: &mut H) {
        self.take_events();
        let woken = unlikely(self.inbox.waker().take());
        if woken {
            self.crowd.iter_mut().for_each(Crowd::hurry);
            self.welcome(handler);
        }
        for _ in 0..self.ready.len() {
            let Some(token) = self.ready.pop_front() else { break };
            self.serve(handler, token, |handler, token, core| handler.received(token, core));
        }
        if woken {
            handler.woken(self);
        }
        if let Some(deadline) = handler.deadline() {
            let now = clock::unix_ms();
            if unlikely(deadline <= now) {
                handler.timeout(now, self);
            }
        }
        self.finish(handler);
        self.inbox.turned();
    }

    /// Ends a turn, and sends its output.
    fn finish<H: Handler + ?Sized>(&mut self, handler: &mut H) {
        handler.end_of_turn(self);
        self.write(handler);
    }

    /// How long the loop may wait for an event before its next turn.
    fn timeout<H: Handler + ?Sized>(&mut self, handler: &H) -> Option<Duration> {
        let until = |at: i64| Duration::from_millis(at.saturating_sub(clock::unix_ms()).max(0) as u64);
        let mut timeout = handler.deadline().map(until);
        if unlikely(self.low_water.is_some()) {
            self.mind_mark();
            timeout = Some(timeout.map_or(low_water::LONGEST, |timeout| timeout.min(low_water::LONGEST)));
        }
        if unlikely(!self.lingering.is_empty()) {
            self.lingering.sweep(Instant::now());
            timeout = Some(timeout.map_or(linger::PERIOD, |timeout| timeout.min(linger::PERIOD)));
        }
        let has_work = !self.ready.is_empty() || !self.flush.is_empty() || self.inbox.waker().is_pending();
        if has_work { Some(Duration::ZERO) } else { timeout }
    }

    /// Serves the poll's events up to the first of another loop. The turn that follows does the rest.
    fn serve_first<H: Handler + ?Sized>(&mut self, handler: &mut H) {
        let (unfinished, events) = (self.ready.len(), &mut lent(&mut self.poller).ready);
        while events.first().is_some_and(|event| event.socket.event_loop == self.index) {
            mark(&mut self.conns, &mut self.ready, &mut self.flush, self.running, events.remove(0));
        }
        if unfinished > 0 {
            // Connections that have had their share wait for that turn.
            self.ready.rotate_left(unfinished);
        }
        for _ in unfinished..self.ready.len() {
            let Some(token) = self.ready.pop_front() else { break };
            self.serve(handler, token, |handler, token, core| handler.received(token, core));
        }
        handler.pause();
    }

    /// Marks the connections for which the poll has events.
    #[inline]
    fn take_events(&mut self) {
        lent(&mut self.poller).ready.retain(|event| {
            let is_ours = event.socket.event_loop == self.index;
            if is_ours {
                mark(&mut self.conns, &mut self.ready, &mut self.flush, self.running, *event);
            }
            !is_ours
        });
    }

    /// Moves all sockets into the poll of `thread`, which is the caller's.
    #[cold]
    fn move_sockets(&mut self, thread: usize) {
        let former = self.inbox.waker().move_to(thread).selector;
        hang_ups::note_move();
        let poller = lent(&mut self.poller);
        // Events from an earlier stay on this thread may be for connections that are gone.
        poller.ready.retain(|event| event.socket.event_loop != self.index);
        for (token, conn) in self.conns.iter_mut().enumerate() {
            let Some(conn) = conn else { continue };
            let socket = conn.stream.as_raw_fd();
            poller::remove_from(former, socket);
            if let Err(e) = poller.add(socket, SocketId { event_loop: self.index, token }, conn.watches_room) {
                conn.broken = Some(e.kind());
                self.flush.push(token);
            }
        }
    }

    /// Takes in the connections that were dealt to this loop.
    #[inline(never)]
    fn welcome<C: Connections + ?Sized>(&mut self, handler: &mut C) {
        for Incoming { stream, info } in self.inbox.take() {
            let token = self.place(Conn::new(stream, true));
            let conn = self.conns[token].as_mut().expect("just placed");
            let id = SocketId { event_loop: self.index, token };
            let registered = lent(&mut self.poller).add(conn.stream.as_raw_fd(), id, false);
            // Behind a handshake there may be more than the handshake, and the socket will not tell.
            let holds_input = conn.stream.holds_input();
            (conn.readable, conn.queued) = (holds_input, holds_input);
            if registered.is_err() || !handler.accepted(token, info) {
                self.remove(token);
            } else if holds_input {
                self.ready.push_back(token);
            }
        }
    }

    fn place(&mut self, conn: Conn) -> usize {
        match self.free.pop() {
            Some(token) => {
                self.conns[token] = Some(conn);
                token
            }
            None => {
                self.conns.push(Some(conn));
                self.conns.len() - 1
            }
        }
    }

    fn remove(&mut self, token: usize) {
        self.lower_mark(token);
        // Closing the descriptor takes it out of the poll as well.
        if let Some(conn) = self.conns[token].take() {
            if conn.dealt {
                self.inbox.left();
            }
            self.free.push(token);
        }
    }

    /// Reads from one connection and lets the handler look, again and again until the socket is empty, the handler has
    /// enough, or the connection has had its share.
    fn serve<C, F>(&mut self, handler: &mut C, token: usize, received: F)
    where
        C: Connections + ?Sized,
        F: Fn(&mut C, usize, &mut Core),
    {
        self.lower_mark(token);
        let Some(Some(conn)) = self.conns.get_mut(token) else { return };
        conn.queued = false;
        if let Some(crowd) = unlikely_some(self.crowd.as_mut()) {
            crowd.serve(&mut conn.served);
        }
        let mut is_lent = false;
        let mut read = 0;
        loop {
            let Some(Some(conn)) = self.conns.get_mut(token) else { return };
            if unlikely(conn.broken.is_some()) && !handler.drains_input(token) {
                break;
            }
            if unlikely(!handler.wants_input(token)) {
                conn.paused = true;
                break;
            }
            let resumes = std::mem::take(&mut conn.paused);
            let want = handler.want(token);
            let limit = if want > 0 { BIG_TURN_LIMIT } else { TURN_LIMIT };
            if unlikely(conn.readable && !conn.eof && read >= limit) {
                conn.queued = true;
                self.ready.push_back(token);
                break;
            }
            // Who was paused may have sent more than was looked at: that comes first, so that its buffer does not grow.
            let n = if conn.readable && !conn.eof && (!resumes || handler.input(token).is_empty()) {
                let input = handler.input(token);
                if input.capacity() == 0 && want == 0 {
                    *input = self.buffers.pop().unwrap_or_else(|| Vec::with_capacity(READ_SIZE));
                    is_lent = true;
                }
                hang_ups::note_read();
                fill(conn, input, want)
            } else {
                0
            };
            if n == 0 && !resumes {
                break;
            }
            read += n;
            let outer = std::mem::replace(&mut self.running, token);
            received(handler, token, self);
            self.running = outer;
        }
        if let Some(Some(conn)) = self.conns.get_mut(token) {
            let want = handler.want(token);
            self.streams |= want > 0;
            if unlikely(conn.eof) {
                handler.input_ended(token);
            }
            let has_ended = unlikely(conn.eof || conn.broken.is_some());
            if has_ended || conn.hung_up && conn.paused {
                handler.peer_closed(token);
            }
            if has_ended {
                self.flush.push(token);
            }
            if is_lent {
                let input = handler.input(token);
                if input.is_empty() && input.capacity() == READ_SIZE {
                    self.buffers.push(std::mem::take(input));
                }
            }
            self.raise_mark(token, read, want);
        }
    }

    /// Writes and, where due, closes every connection that was touched.
    fn write<C: Connections + ?Sized>(&mut self, handler: &mut C) {
        let mut tokens = std::mem::take(&mut self.flush);
        handler.touched(&mut tokens);
        for token in tokens.drain(..) {
            self.settle(handler, token);
        }
        // The memory goes back. What was put off (the running connection), and whom the end of one connection has given
        // something to say to another, has its turn next, without a wait.
        tokens.append(&mut self.flush);
        handler.touched(&mut tokens);
        self.flush = tokens;
    }

    fn settle<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) {
        let Some(Some(conn)) = self.conns.get_mut(token) else { return };
        if unlikely(token == self.running) {
            self.flush.push(token);
            return;
        }
        // An attempt that hangs can be given up.
        let is_wanted = |handler: &C| !matches!(handler.verdict(token), Verdict::CloseNow | Verdict::Abort);
        if unlikely(conn.connecting) && is_wanted(handler) && !self.finish_connecting(handler, token) {
            return;
        }
        let Some(Some(conn)) = self.conns.get_mut(token) else { return };
        match handler.verdict(token) {
            Verdict::CloseNow => return self.close(handler, token),
            Verdict::Abort => return self.abort(handler, token),
            Verdict::Keep | Verdict::EndOutput | Verdict::CloseAfterOutput | Verdict::LingerAfterOutput => {}
        }
        let mut all_out = false;
        if !conn.full && conn.stream.has_unsent() {
            match conn.stream.send_rest() {
                Ok(()) => {}
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => conn.full = true,
                Err(e) => conn.broken = Some(e.kind()),
            }
        }
        if !conn.full && conn.broken.is_none() {
            all_out = handler.output(token, &mut |slices| send(conn, &mut self.sender, slices));
            all_out &= !conn.full && conn.broken.is_none();
        }
        self.streams |= conn.full;
        if let Some(why) = unlikely_some(conn.broken) {
            if self.drain(handler, token) {
                return;
            }
            handler.broken(token, why);
            return self.close(handler, token);
        }
        if unlikely(conn.full != conn.watches_room) && (conn.full || !conn.stream.is_quiet_when_writable()) {
            conn.watches_room = conn.full;
            let id = SocketId { event_loop: self.index, token };
            if lent(&mut self.poller).change(conn.stream.as_raw_fd(), id, conn.full).is_err() {
                return self.close(handler, token);
            }
        }
        let wants_input = handler.wants_input(token);
        match handler.verdict(token) {
            Verdict::CloseNow => return self.close(handler, token),
            Verdict::Abort => return self.abort(handler, token),
            Verdict::CloseAfterOutput if all_out => return self.close(handler, token),
            Verdict::LingerAfterOutput if all_out => return self.linger(handler, token),
            Verdict::EndOutput if conn.eof => return self.close(handler, token),
            Verdict::EndOutput if all_out && !conn.stream.end_output() => self.flush.push(token),
            Verdict::EndOutput | Verdict::CloseAfterOutput | Verdict::LingerAfterOutput => {}
            Verdict::Keep => {
                if unlikely(conn.eof) && wants_input && !conn.paused && all_out {
                    return self.close(handler, token);
                }
            }
        }
        if unlikely(conn.paused) && wants_input && !conn.queued {
            conn.queued = true;
            self.ready.push_back(token);
        }
    }

    /// Keeps a broken connection while its input is being executed. Returns false when it can be closed.
    #[cold]
    fn drain<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) -> bool {
        let Some(Some(conn)) = self.conns.get_mut(token) else { return false };
        let has_input = conn.paused || conn.readable && !conn.eof || !handler.wants_input(token);
        if !has_input || !handler.drains_input(token) || handler.verdict(token) != Verdict::Keep {
            return false;
        }
        handler.output(token, &mut |slices| slices.iter().map(|slice| slice.len()).sum());
        conn.paused = true;
        if handler.wants_input(token) && !std::mem::replace(&mut conn.queued, true) {
            self.ready.push_back(token);
        }
        true
    }

    #[cold]
    fn abort<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) {
        if let Some(Some(conn)) = self.conns.get_mut(token) {
            conn.stream.forget_unsent();
        }
        self.close(handler, token);
    }

    #[cold]
    fn linger<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) {
        let Some(Some(conn)) = self.conns.get_mut(token) else { return };
        // The duplicate would keep the socket in the poll.
        lent(&mut self.poller).remove(conn.stream.as_raw_fd());
        let socket = conn.stream.as_fd().try_clone_to_owned();
        self.close(handler, token);
        if let Ok(socket) = socket {
            self.lingering.add(socket, Instant::now());
        }
    }

    #[inline(never)]
    fn close<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) {
        // The handler hears of it while the socket is still open: until then others may know its number.
        handler.closed(token);
        self.remove(token);
    }

    /// Looks whether a connection attempt has ended; true when the connection stands.
    #[cold]
    fn finish_connecting<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) -> bool {
        let Some(Some(conn)) = self.conns.get_mut(token) else { return false };
        let result = match conn.stream.is_connected() {
            Ok(false) => return false,
            Ok(true) => Ok(conn.stream.local_addr().ok().flatten()),
            Err(e) => Err(e),
        };
        conn.connecting = false;
        let failed = result.is_err();
        if conn.readable && !conn.queued {
            conn.queued = true;
            self.ready.push_back(token);
        }
        handler.connected(token, result);
        if failed {
            self.close(handler, token);
        }
        !failed
    }
}

impl Reenter for Core {
    fn serve_limited(&mut self, handler: &mut dyn LimitedHandler) -> io::Result<()> {
        // The thread's other loops wait for the long command too.
        self.monitor.iter().for_each(|monitor| monitor.ring(Sleep::Doze));
        lent(&mut self.poller).poll(Some(Duration::ZERO))?;
        self.take_events();
        self.welcome(handler);
        for _ in 0..self.ready.len() {
            let Some(token) = self.ready.pop_front() else { break };
            self.serve(handler, token, |handler, token, _| handler.received_limited(token));
        }
        handler.end_of_limited_turn();
        self.write(handler);
        Ok(())
    }

    fn connect(&mut self, target: SocketAddr, source: Option<IpAddr>, secure: Option<&Caller>) -> io::Result<usize> {
        let mut conn = Conn::new(dial::begin(target, source, secure)?, false);
        conn.connecting = true;
        conn.watches_room = true;
        let token = self.place(conn);
        let conn = self.conns[token].as_mut().expect("just placed");
        let id = SocketId { event_loop: self.index, token };
        if let Err(e) = lent(&mut self.poller).add(conn.stream.as_raw_fd(), id, true) {
            self.remove(token);
            return Err(e);
        }
        Ok(token)
    }

    fn inbox(&self) -> &Arc<Inbox> {
        &self.inbox
    }
}

impl ConnInfo {
    /// Whether the other end of the socket is on this host.
    pub fn has_local_address(&self) -> bool {
        self.peer.is_none_or(|peer| peer.ip().to_canonical().is_loopback())
    }

    /// What is known of an accepted TCP connection.
    pub fn tcp(stream: &mio::net::TcpStream, peer: SocketAddr) -> Self {
        ConnInfo {
            peer: Some(peer),
            local: stream.local_addr().ok(),
            path: None,
            fd: stream.as_raw_fd(),
            is_secure: false,
            may_be_relayed: false,
            relay: None,
            names: None,
        }
    }

    /// What is known of a connection that came through the Unix socket at `path`.
    pub fn unix(stream: &mio::net::UnixStream, path: &std::path::Path) -> Self {
        ConnInfo {
            peer: None,
            local: None,
            path: Some(path.to_owned()),
            fd: stream.as_raw_fd(),
            is_secure: false,
            may_be_relayed: false,
            relay: None,
            names: None,
        }
    }
}

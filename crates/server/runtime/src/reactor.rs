//! The event loop: polls sockets, reads and writes them, and calls a [`Handler`]. A [`Reactor`] runs one loop on its
//! own thread. A [`Pool`] shares threads among several loops. One iteration of a loop is called a *turn*:
//!
//! ```text
//!   poll ─► mark ready sockets ─► read each and call `received` ─► `woken` ─► `timeout`
//!     ▲                                                                           │
//!     └── close finished connections ◄─ write pending output ◄─ `end_of_turn` ◄───┘
//! ```
//!
//! The [`Handler`] owns a connection's protocol state: its buffers, parser and replies. The reactor owns its socket.
//! Both identify a connection by its *token*, a small integer that is reused after `closed`.
//!
//! Polling is edge-triggered: the kernel reports once that a socket is readable, and the connection keeps that flag
//! until a read drains the socket. So pausing reads costs nothing, and registrations change only when a send buffer
//! fills or drains. A busy iteration makes one `epoll_wait`, plus one `recv` and one `send` per connection.
//!
//! # Query buffers
//!
//! A connection without pending input has no query buffer. It borrows a shared one, which is warm in the CPU cache, and
//! returns it if all input was consumed. A connection with unconsumed input keeps the buffer.
//!
//! # Re-entry
//!
//! `received`, `woken` and `timeout` get the loop itself as a [`Reenter`]. During a long command, such as a script, the
//! handler calls [`Reenter::serve_limited`] periodically. The loop then runs a nested iteration for all *other*
//! connections, including those still queued in the outer iteration. It uses a second handler, which decides what may
//! run meanwhile. This needs no second thread, so it also works on a single-threaded server.
//!
//! # Invariants
//!
//! 1. `received` is called for a token only while `wants_input` is true for it, and never recursively for that token.
//! 2. Input that the peer sent before a half-close is delivered to the handler, and the replies are written in full
//!    before the connection is closed. With `drains_input`, the input is also delivered after a connection reset.
//! 3. After `closed`, the handler does not see the token again until `accepted` or [`Reenter::connect`] reuses it.
//! 4. An iteration reads a bounded amount from each connection. A connection with more input is queued again, after the
//!    others.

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

/// The size of a shared query buffer, and the step by which a connection's own buffer grows.
pub const READ_SIZE: usize = 16 * 1024;
/// An iteration stops reading from a connection once it has read so many bytes.
const TURN_LIMIT: usize = 256 * 1024;
/// The read limit while a connection sends a large bulk argument, which only has to be copied.
const BIG_TURN_LIMIT: usize = 4 * 1024 * 1024;

#[derive(Debug)]
struct Conn {
    stream: Stream,
    /// The connection is in `Core::ready`.
    queued: bool,
    /// The socket may have unread bytes.
    readable: bool,
    /// The poller has reported a half-close or a reset. Reading continues until EOF or an error.
    hung_up: bool,
    /// A read has returned EOF.
    eof: bool,
    /// The I/O error that ended the connection.
    broken: Option<io::ErrorKind>,
    /// The send buffer is full: the last write was short, and no writable event has arrived since.
    full: bool,
    /// The socket is registered for writable events.
    watches_room: bool,
    /// Reading is paused because `wants_input` was false. Input stays in the socket or the query buffer.
    paused: bool,
    /// An outgoing connection attempt is in progress.
    connecting: bool,
    /// The connection was assigned through the inbox, and counts towards this loop's connection total.
    dealt: bool,
    /// When the connection was last served, for the load statistics in `Core::crowd`. Not updated in a [`Pool`].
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

/// An event loop that runs on its own thread.
#[derive(Debug)]
pub struct Reactor {
    core: Core,
    sibling: Option<Sibling>,
}

/// The state of one event loop, whether a [`Reactor`] or a [`Pool`] runs it.
#[derive(Debug)]
struct Core {
    /// The loop's index in its pool.
    index: usize,
    /// The poller of the thread that runs the loop. In a pool, the loop borrows it for each iteration.
    poller: Option<Box<Poller>>,
    inbox: Arc<Inbox>,
    conns: Vec<Option<Conn>>,
    free: Vec<usize>,
    /// Connections that are readable, or whose buffered input can be processed again.
    ready: VecDeque<usize>,
    /// Connections that may have to be written to or closed.
    flush: Vec<usize>,
    /// The connection whose `received` call is running, or `usize::MAX`.
    running: usize,
    /// Free shared query buffers. There is more than one only after a nested iteration.
    buffers: Vec<Vec<u8>>,
    /// A large argument or reply is being transferred, so the loop skips the brief sleep that `crowd` may ask for.
    streams: bool,
    /// Load statistics. Under load the loop may sleep briefly, so that the next iteration handles more requests at
    /// once. Only set for a [`Reactor`].
    crowd: Option<Crowd>,
    /// Wakes the pool's monitor thread, which moves loops away from busy threads. Only set for a loop in a [`Pool`].
    monitor: Option<Arc<Bell>>,
    sender: ZeroCopySender,
    lingering: Lingering,
    /// The socket whose `SO_RCVLOWAT` is raised while it receives a large argument.
    low_water: Option<Mark>,
}

const NOBODY: usize = usize::MAX;

impl Reactor {
    /// Creates an event loop without connections.
    pub fn new() -> io::Result<Self> {
        let poller = Poller::new()?;
        let core = Core::new(0, Waker::new(Arc::new([poller.alarm.clone()])));
        Ok(Reactor {
            core: Core { poller: Some(poller), crowd: Some(Crowd::new(Instant::now())), ..core },
            sibling: None,
        })
    }

    /// Creates loops for `count` threads. With [`Reactor::sibling`], a handler can keep a request from overtaking one
    /// that arrived earlier on another thread, which never happens in Redis.
    pub fn siblings(count: usize) -> io::Result<Vec<Self>> {
        let mut all = (0..count).map(|_| Reactor::new()).collect::<io::Result<Vec<_>>>()?;
        if count > 1 {
            let selectors = Vec::from_iter(all.iter_mut().map(|it| lent(&mut it.core.poller).alarm.selector));
            all.iter_mut().zip(Sibling::of(selectors.into_iter())).for_each(|(it, sibling)| it.sibling = Some(sibling));
        }
        Ok(all)
    }

    /// The handle for ordering requests across loops. `None` if this is the only loop.
    pub fn sibling(&self) -> Option<&Sibling> {
        self.sibling.as_ref()
    }

    /// The queue of new connections for this loop, with the loop's waker.
    pub fn inbox(&self) -> &Arc<Inbox> {
        &self.core.inbox
    }

    /// Runs the loop until the handler's `is_over` returns true.
    pub fn run<H: Handler + ?Sized>(&mut self, handler: &mut H) -> io::Result<()> {
        crowd::be_punctual();
        while !handler.is_over() {
            self.turn(handler)?;
        }
        self.core.finish(handler);
        self.sibling.iter().for_each(Sibling::leave);
        Ok(())
    }

    /// Runs one iteration: waits for an event or a deadline, and handles it.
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

/// Unwraps the poller, which a loop always has during an iteration.
fn lent(poller: &mut Option<Box<Poller>>) -> &mut Poller {
    poller.as_mut().expect("a loop has a poll during its turn")
}

/// Records a poll event in its connection, and queues the connection for reading or writing.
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
    // `flush` also advances connection attempts. Any event counts for those, because a TLS handshake needs input too.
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

    /// Runs one iteration: handles the events of the last poll, wakeups and the handler's deadline.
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

    /// Ends an iteration and writes its output.
    fn finish<H: Handler + ?Sized>(&mut self, handler: &mut H) {
        handler.end_of_turn(self);
        self.write(handler);
    }

    /// The timeout for the next poll. `None` means no timeout.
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

    /// Handles polled events up to the first that belongs to another loop, so that a thread with several loops serves
    /// requests in arrival order. The next iteration handles the rest.
    fn serve_first<H: Handler + ?Sized>(&mut self, handler: &mut H) {
        let (unfinished, events) = (self.ready.len(), &mut lent(&mut self.poller).ready);
        while events.first().is_some_and(|event| event.socket.event_loop == self.index) {
            mark(&mut self.conns, &mut self.ready, &mut self.flush, self.running, events.remove(0));
        }
        if unfinished > 0 {
            // Connections that have reached their read limit wait for the next iteration.
            self.ready.rotate_left(unfinished);
        }
        for _ in unfinished..self.ready.len() {
            let Some(token) = self.ready.pop_front() else { break };
            self.serve(handler, token, |handler, token, core| handler.received(token, core));
        }
        handler.pause();
    }

    /// Takes this loop's events from the poller, and queues their connections.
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

    /// Moves all sockets to the poller of `thread`, which must be the calling thread.
    #[cold]
    fn move_sockets(&mut self, thread: usize) {
        let former = self.inbox.waker().move_to(thread).selector;
        hang_ups::note_move();
        let poller = lent(&mut self.poller);
        // Events left from when this loop last ran on this thread may refer to closed connections.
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

    /// Registers the new connections in this loop's inbox.
    #[inline(never)]
    fn welcome<C: Connections + ?Sized>(&mut self, handler: &mut C) {
        for Incoming { stream, info } in self.inbox.take() {
            let token = self.place(Conn::new(stream, true));
            let conn = self.conns[token].as_mut().expect("just placed");
            let id = SocketId { event_loop: self.index, token };
            let registered = lent(&mut self.poller).add(conn.stream.as_raw_fd(), id, false);
            // The TLS handshake may have buffered request bytes, for which the socket reports no event.
            let holds_input = conn.stream.holds_input();
            (conn.readable, conn.queued) = (holds_input, holds_input);
            if registered.is_err() || !handler.accepted(token, info) {
                self.remove(token);
            } else if holds_input {
                self.ready.push_back(token);
            }
        }
    }

    /// Stores a connection and returns its token.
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
        // Closing the file descriptor also removes it from the poller.
        if let Some(conn) = self.conns[token].take() {
            if conn.dealt {
                self.inbox.left();
            }
            self.free.push(token);
        }
    }

    /// Reads from one connection and calls the handler, until the socket is drained, the handler wants no more input,
    /// or the read limit is reached.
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
            // After a pause, process buffered input before reading more, so that the query buffer does not grow.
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

    /// Writes the output of every connection that the handler has reported, and closes those that are finished.
    fn write<C: Connections + ?Sized>(&mut self, handler: &mut C) {
        let mut tokens = std::mem::take(&mut self.flush);
        handler.touched(&mut tokens);
        for token in tokens.drain(..) {
            self.settle(handler, token);
        }
        // Keep for the next iteration, which then does not wait: the connection whose command is running this nested
        // iteration, if any, and those that got output because another was closed. `tokens` is reused for its capacity.
        tokens.append(&mut self.flush);
        handler.touched(&mut tokens);
        self.flush = tokens;
    }

    /// Writes one connection's output, then closes it or resumes reading as the handler requests.
    fn settle<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) {
        let Some(Some(conn)) = self.conns.get_mut(token) else { return };
        if unlikely(token == self.running) {
            self.flush.push(token);
            return;
        }
        // The handler can cancel a connection attempt that hangs.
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

    /// Keeps a broken connection while its input runs, and discards its output. Returns false when it can be closed.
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
        // A duplicate of the descriptor keeps the socket open until the peer has read the output. Deregister the socket
        // first: with the duplicate open, closing the original would not do so.
        lent(&mut self.poller).remove(conn.stream.as_raw_fd());
        let socket = conn.stream.as_fd().try_clone_to_owned();
        self.close(handler, token);
        if let Ok(socket) = socket {
            self.lingering.add(socket, Instant::now());
        }
    }

    #[inline(never)]
    fn close<C: Connections + ?Sized>(&mut self, handler: &mut C, token: usize) {
        // Notify the handler before closing the socket: until then, other threads may use its file descriptor.
        handler.closed(token);
        self.remove(token);
    }

    /// Checks whether a connection attempt has finished. Returns true if the connection is established.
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
        // The long command also stalls the other loops of this thread. Wake the pool's monitor, which can move them.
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
    /// Whether the peer is connected through loopback or a Unix socket.
    pub fn has_local_address(&self) -> bool {
        self.peer.is_none_or(|peer| peer.ip().to_canonical().is_loopback())
    }

    /// Describes an accepted TCP connection.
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

    /// Describes a connection accepted on the Unix socket at `path`.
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

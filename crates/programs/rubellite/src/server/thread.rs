//! The I/O threads: each event loop's handler over the node's worker, and the pool that runs them.

use std::borrow::BorrowMut;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::control::Reader;
use node::control::Control;
use node::server::Server;
use node::worker::Turn;
use node::worker::Worker;
use runtime::reactor::{DiskWork, Placement, Pool, Workload};
use runtime::{ConnInfo, Connections, Handler, LimitedHandler, Reenter, Verdict, Waker, errno, log};
use service::drive::flush;
use session::{ClientInfo, Flag, Notify, Via};
use structures::hint::unlikely;

/// How often a replica is given its next piece in one turn.
const REFILLS: usize = 8;

/// How much is sent to one client in one turn: a fast reader of a long reply is not to keep others waiting.
const SHARE: usize = 2 * 1024 * 1024;

/// For a write of so much another thread may wait.
const SHORT: usize = 16 * 1024;

/// Wakes an I/O thread when its mailbox has something.
struct WakeReactor(Arc<Waker>);

impl Notify for WakeReactor {
    fn notify(&self) {
        self.0.notify();
    }
}

/// The handler of one event loop. In a nested turn its worker is lent.
pub struct EventLoop<'s, W> {
    worker: W,
    server: &'s Server,
    index: usize,
}

impl<'s> EventLoop<'s, Worker<'s>> {
    fn new(server: &'s Server, index: usize) -> Self {
        EventLoop { worker: Worker::new(server, service::commands::table(), index), server, index }
    }

    /// Reads the mailbox in this iteration instead of the next. Returns whether it had anything.
    #[inline]
    fn read_mail(&mut self, io: &mut dyn Reenter) -> bool {
        let has_mail = !self.server.clients.mailboxes[self.index].is_empty();
        if unlikely(has_mail) {
            io.inbox().take_wakeup();
            self.worker.read_mailbox(&mut InTurn { io, server: self.server, index: self.index });
        }
        has_mail
    }
}

/// The loop while a unit runs: it makes a turn for the other connections.
struct InTurn<'t, 's> {
    io: &'t mut dyn Reenter,
    server: &'s Server,
    index: usize,
}

impl<'s> Turn<'s> for InTurn<'_, 's> {
    fn serve(&mut self, worker: &mut Worker<'s>) {
        let mut thread = EventLoop { worker, server: self.server, index: self.index };
        if let Err(e) = self.io.serve_limited(&mut thread) {
            log::warning(format!("Event loop {} cannot serve its other clients: {}", self.index, errno::text(&e)));
        }
    }
}

impl<'s> LimitedHandler for EventLoop<'s, &mut Worker<'s>> {
    fn received_limited(&mut self, token: usize) {
        self.worker.received_meanwhile(token);
    }

    fn end_of_limited_turn(&mut self) {
        self.worker.end_of_turn_meanwhile();
        // This thread will not be between two iterations for some time.
        self.server.persistence.aof.requests.hand_over();
    }
}

impl<'s, W: BorrowMut<Worker<'s>>> EventLoop<'s, W> {
    fn worker(&mut self) -> &mut Worker<'s> {
        self.worker.borrow_mut()
    }

    fn speaks_tls(&self, token: usize) -> bool {
        self.worker.borrow().peek(token).is_some_and(|client| client.info.is(Flag::Tls))
    }

    /// A client that will rest behind one short write.
    fn about_to_rest(&self, token: usize) -> Option<Arc<ClientInfo>> {
        let client = self.worker.borrow().peek(token)?;
        let is_near = client.will_rest() && (1..=SHORT).contains(&client.out.len()) && !client.info.is(Flag::Tls);
        is_near.then(|| client.info.clone())
    }

    /// Sends what is in a client's output, if it is not too much for one turn. False when something is left or held.
    fn send_all(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool {
        let mut share = SHARE;
        loop {
            let Some(client) = self.worker().client(token) else { return true };
            let (left, is_held) = (client.sendable_len(), !client.replies.is_empty());
            if left == 0 {
                return !is_held;
            }
            let (offered, n) = match client.out.bytes.piece(0).get(..left) {
                Some(all) => (left, send(&[IoSlice::new(all)])),
                None => client.out.bytes.offer(left, send),
            };
            self.worker().sent(token, n);
            if n < offered || n == left {
                return n == left && !is_held;
            }
            share = share.saturating_sub(n);
            if share == 0 {
                self.worker().touch(token);
                return false;
            }
        }
    }
}

impl<'s, W: BorrowMut<Worker<'s>>> Connections for EventLoop<'s, W> {
    fn accepted(&mut self, token: usize, connection: ConnInfo) -> bool {
        let id = self.server.clients.next_id();
        let mut info = ClientInfo::new(id, self.index, connection.fd, self.server.engine.now().0);
        info.addr = connection.peer;
        info.laddr = connection.local;
        info.set(Flag::Unix, connection.path.is_some());
        let unix = connection.path.map(|path| Via::Unix(path.display().to_string()));
        info.via = connection.relay.map(Via::Relay).or(unix).map(Box::new);
        info.set(Flag::Tls, connection.is_secure);
        info.set(Flag::GroupPort, connection.may_be_relayed);
        info.line.open(connection.fd);
        self.worker().accepted(token, info);
        if let Some(names) = connection.names {
            self.worker().recognize(token, names.common.as_deref(), &names.uris);
        }
        true
    }

    fn peer_closed(&mut self, token: usize) {
        self.worker().peer_closed(token);
    }

    fn input(&mut self, token: usize) -> &mut Vec<u8> {
        &mut self.worker().client(token).expect("the reactor names living connections").input
    }

    fn want(&self, token: usize) -> usize {
        self.worker.borrow().peek(token).map_or(0, |client| client.input.want)
    }

    fn wants_input(&self, token: usize) -> bool {
        self.worker.borrow().peek(token).is_some_and(|client| client.is_ready() || client.waits_long())
    }

    fn drains_input(&self, token: usize) -> bool {
        self.worker.borrow().peek(token).is_none_or(|client| !client.info.is(Flag::Replica))
    }

    fn output(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool {
        if self.server.is_mute() {
            return true;
        }
        if self.server.life.switches.tls_is_full.is_on() && self.speaks_tls(token) {
            self.worker().touch(token);
            return false;
        }
        let info = self.about_to_rest(token);
        let _settling = info.as_ref().map(|info| info.line.settle());
        for _ in 0..REFILLS {
            if !self.send_all(token, send) {
                return false;
            }
            if !self.worker().refill(token) {
                // Others write to the socket of who rests, and know no session of TLS.
                if !self.speaks_tls(token) {
                    self.worker().rest(token);
                }
                return true;
            }
        }
        self.worker().touch(token);
        false
    }

    fn verdict(&self, token: usize) -> Verdict {
        match self.worker.borrow().peek(token) {
            Some(client) if client.close_asap => Verdict::CloseNow,
            // A replica sends acknowledgements until it has read everything.
            Some(client) if client.close_after_reply && client.info.is(Flag::Replica) => Verdict::LingerAfterOutput,
            Some(client) if client.close_after_reply => Verdict::CloseAfterOutput,
            _ => Verdict::Keep,
        }
    }

    fn closed(&mut self, token: usize) {
        self.worker().closed(token);
    }

    fn touched(&mut self, into: &mut Vec<usize>) {
        self.worker().take_touched(into);
    }
}

impl<'s> Handler for EventLoop<'s, Worker<'s>> {
    fn received(&mut self, token: usize, io: &mut dyn Reenter) {
        self.server.life.sleep.wait();
        self.worker.received(token, &mut InTurn { io, server: self.server, index: self.index });
    }

    fn woken(&mut self, io: &mut dyn Reenter) {
        self.server.life.sleep.wait();
        self.worker.read_mailbox(&mut InTurn { io, server: self.server, index: self.index });
    }

    fn pause(&mut self) {
        self.worker.pause();
    }

    #[inline]
    fn end_of_turn(&mut self, io: &mut dyn Reenter) {
        // What this iteration causes for clients of the same loop leaves with it: by its commands, and by its pushes.
        self.read_mail(io);
        self.worker.end_of_turn_before_flush();
        if self.read_mail(io) {
            self.worker.end_of_turn_before_flush();
        }
    }

    fn awaits_disk_work(&self) -> bool {
        self.worker.awaits_flush()
    }

    fn after_disk_work(&mut self, is_done: bool) {
        if is_done { self.worker.after_flush() } else { self.worker.touch_replicas() }
    }

    #[inline]
    fn deadline(&self) -> Option<i64> {
        self.worker.deadline().map(|at| self.server.clock.to_system_ms(at.0))
    }

    fn timeout(&mut self, _now: i64, io: &mut dyn Reenter) {
        self.server.life.sleep.wait();
        self.worker.timeout(&mut InTurn { io, server: self.server, index: self.index });
    }

    fn is_over(&self) -> bool {
        self.server.is_over()
    }
}

/// The event loops that serve clients.
pub type IoPool<'s> = Pool<EventLoop<'s, Worker<'s>>>;

/// Creates a loop for each of the server's mailboxes.
pub fn pool(server: &Server) -> io::Result<IoPool<'_>> {
    let mailboxes = &server.clients.mailboxes;
    let pool = Pool::new((0..mailboxes.len()).map(|index| EventLoop::new(server, index)).collect())?;
    for (mailbox, inbox) in mailboxes.iter().zip(pool.inboxes()) {
        mailbox.attach(Arc::new(WakeReactor(inbox.waker().clone())));
    }
    Ok(pool)
}

/// Flushes the AOF between two iterations.
struct WriteAof<'s>(&'s Server);

impl DiskWork for WriteAof<'_> {
    fn is_due(&self) -> bool {
        self.0.persistence.aof.requests.is_deferred()
    }

    fn postpone(&self) -> bool {
        flush::postpone(self.0)
    }

    fn prepare(&self) -> bool {
        flush::write_for_replicas(self.0)
    }

    fn run(&self) -> Duration {
        flush::between_iterations(self.0);
        self.0.persistence.aof.requests.awaited_fsync()
    }

    fn hand_over(&self) {
        self.0.persistence.aof.requests.hand_over();
    }
}

/// Runs thread `index` of the pool until the server is over.
pub fn run(server: &Server, pool: &IoPool<'_>, index: usize) -> io::Result<()> {
    let _event_loop = platform::event_loop::enter();
    let mut control = server.control.reader();
    pool.run(index, &WriteAof(server), || control.get(&server.control).config.threads.busy_poll_us)
}

/// The server, as the pool's monitor sees it.
struct Monitored<'s> {
    server: &'s Server,
    control: Reader<Control>,
}

impl Monitored<'_> {
    fn loops(&self) -> std::ops::Range<usize> {
        0..self.server.clients.mailboxes.len()
    }
}

impl Workload for Monitored<'_> {
    fn commands(&self) -> u64 {
        self.loops().map(|index| self.server.stats.counters[index].processed.get()).sum()
    }

    fn current_client(&self, event_loop: usize) -> u32 {
        self.server.life.activity[event_loop].current_client()
    }

    fn take_slowest(&self) -> Duration {
        let nanos = self.loops().map(|index| self.server.life.activity[index].take_slowest_nanos()).max();
        Duration::from_nanos(nanos.unwrap_or(0))
    }

    fn report(&mut self, threads: usize, polled: Duration) -> Placement {
        let server = self.server;
        server.life.threads_in_use.store(threads, Ordering::Relaxed);
        server.life.busy_poll_micros.store(polled.as_micros() as u64, Ordering::Relaxed);
        if server.life.switches.shuffles_loops.is_on() {
            Placement::Shuffle
        } else if self.control.get(&server.control).config.threads.io_threads_always_active {
            Placement::Spread
        } else {
            Placement::Adaptive
        }
    }
}

/// Assigns the loops to threads until the server is over.
pub fn balance(server: &Server, pool: &IoPool<'_>) {
    pool.monitor(&mut Monitored { server, control: server.control.reader() });
}

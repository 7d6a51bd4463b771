//! One I/O thread's part of the server: its clients, and what comes for them.
//!
//! The reactor (crate `runtime`) owns the sockets; it appends what it has read to a client's input and calls
//! [`Worker::received`], and after the turn it sends the clients' output.

mod ahead;
mod certificate;
mod hot;
mod pipeline;
mod release;
mod spare;
pub mod waiting;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::{Arc, atomic::Ordering};

use keyspace::UnixMillis;
use session::{Client, ClientInfo, Flag, Message, Wait};
use structures::hash::{Map, Set};
use structures::trim::Trim;

use self::ahead::Ahead;
use self::hot::Hot;
use self::release::Held;
use crate::clients::memory::STATIC_OUTPUT;
use crate::expiry::Sweep;
use crate::run::admission::{limits, reserve};
use crate::run::effects::subscriptions;
use crate::run::execution::call::ControlTable;
use crate::run::{Executor, OwnTask};
use crate::server::Server;
use stats::add;
use structures::hint::unlikely;

/// How often clients are looked after, while there are some that need it: idle ones, large buffers, soft limits.
const CARE_MS: i64 = 100;

/// So many timers of waits that have ended are let be, besides a few for each client.
const STALE_TIMERS: usize = 1024;

/// The loop of an I/O thread, as its worker sees it while an operation runs.
pub trait Turn<'s> {
    /// Makes a turn for all connections but the running one; what they send goes to [`Worker::received_meanwhile`].
    fn serve(&mut self, worker: &mut Worker<'s>);
}

/// A loop without connections, for tests and for what needs none.
pub struct NoTurn;

impl<'s> Turn<'s> for NoTurn {
    fn serve(&mut self, _: &mut Worker<'s>) {}
}

/// The clients of one I/O thread.
pub struct Worker<'s> {
    /// What runs commands.
    pub executor: Box<Executor<'s>>,
    /// What serves others while an operation runs with the executor, and what is there while one of theirs does.
    spares: [Option<Box<Executor<'s>>>; 2],
    /// How many executors are at work, one within the other.
    lent: usize,
    /// Clients whose commands run, outermost first: they are not among `clients` meanwhile.
    at_work: Vec<usize>,
    /// Those of them whose connections were closed while they were at work.
    gone: Vec<usize>,
    clients: Vec<Option<Box<Client>>>,
    tokens: Map<u64, usize>,
    timers: BinaryHeap<Reverse<(UnixMillis, u64)>>,
    touched: Vec<usize>,
    messages: VecDeque<Message>,
    paused: VecDeque<u64>,
    /// Clients that wait for the global lock, in order.
    wants_global_lock: VecDeque<u64>,
    hot: Hot<'s>,
    held: Held,
    spare_buffers: spare::SpareBuffers,
    care_due: Option<UnixMillis>,
    /// Clients whose input is executed at the next [`Worker::timeout`], or answered during a busy script.
    resumed: VecDeque<usize>,
    turn_usage: pipeline::TurnUsage,
    /// The time that was read when input arrived, until that input runs.
    arrival: Option<UnixMillis>,
    /// Input has arrived in this iteration, so the clock has been read.
    has_received: bool,
    /// The same for the iteration whose output is being sent.
    is_time_recent: bool,
    /// Memory of looks ahead.
    ahead: Ahead,
    /// Active expiry in the shards that the control thread has missed.
    expiry: Sweep,
}

impl<'s> Worker<'s> {
    /// The worker of I/O thread `index`.
    pub fn new(server: &'s Server, controls: ControlTable, index: usize) -> Self {
        let executor = Box::new(Executor::new(server, controls, index));
        Worker {
            hot: Hot::new(executor.hot_place()),
            executor,
            spares: [None, None],
            lent: 0,
            at_work: Vec::new(),
            gone: Vec::new(),
            clients: Vec::new(),
            tokens: Map::default(),
            timers: BinaryHeap::new(),
            touched: Vec::new(),
            messages: VecDeque::new(),
            paused: VecDeque::new(),
            wants_global_lock: VecDeque::new(),
            held: Held::default(),
            spare_buffers: spare::SpareBuffers::default(),
            care_due: None,
            resumed: VecDeque::new(),
            turn_usage: pipeline::TurnUsage::default(),
            arrival: None,
            has_received: false,
            is_time_recent: false,
            ahead: Ahead::default(),
            expiry: Sweep::default(),
        }
    }

    /// A new connection, known to the reactor by `token`.
    pub fn accepted(&mut self, token: usize, info: ClientInfo) {
        let control = self.executor.control();
        let info = Arc::new(info);
        let admission = limits::admit(self.executor.server, &control, &info);
        let mut client = Box::new(Client::new(info.clone(), control.users.open() && !info.is(Flag::MemberOnly)));
        match admission {
            Ok(()) => {
                add(&self.executor.counters.connections, 1);
                self.tokens.insert(client.id(), token);
            }
            Err(error) => {
                add(&self.executor.counters.rejected_connections, 1);
                client.out.error(&error);
                client.close_after_reply = true;
                self.touched.push(token);
            }
        }
        if self.clients.len() <= token {
            self.clients.resize_with(token + 1, || None);
        }
        self.clients[token] = Some(client);
        if control.config.network.timeout > 0 || info.is(Flag::Surplus) {
            self.care_soon();
        }
    }

    /// A new client has shown a certificate that names these.
    pub fn recognize(&mut self, token: usize, common: Option<&[u8]>, uris: &[Vec<u8>]) {
        if let Some(Some(client)) = self.clients.get_mut(token) {
            certificate::recognize(&mut self.executor, client, common, uris);
        }
    }

    /// A client.
    pub fn client(&mut self, token: usize) -> Option<&mut Client> {
        self.clients.get_mut(token)?.as_deref_mut()
    }

    /// A client, only to be looked at.
    pub fn peek(&self, token: usize) -> Option<&Client> {
        self.clients.get(token)?.as_deref()
    }

    /// The client's input was extended, or may be looked at again.
    #[inline]
    pub fn received(&mut self, token: usize, turn: &mut dyn Turn<'s>) {
        self.with(token, |worker, client| {
            let now = worker.executor.server.engine.now();
            client.info.last_seen.store(now.0, Ordering::Relaxed);
            if worker.executor.scripts.beside == 0 {
                crate::replication::watched::check_stall(&mut worker.executor, now);
            }
            (worker.arrival, worker.has_received) = (Some(now), true);
            if unlikely(client.pending_names.is_some()) {
                certificate::log_in(&mut worker.executor, client);
            }
            let has_new_input = worker.count_input(client) > 0;
            if unlikely(client.input.is_owned()) && worker.executor.server.clients.memory.is_limited() {
                client.note_input(client.input.len(), client.input.capacity());
                worker.executor.server.weigh(worker.executor.counters, client);
            }
            if client.waits_long() {
                let control = worker.executor.control();
                limits::check_input(&mut worker.executor, &control, client);
            } else if has_new_input {
                worker.process_in_turn(client, turn);
            } else {
                // A partial request has had its turn. Waiting for another would keep the rest of it from being read.
                worker.process(client, Some(turn));
            }
            worker.arrival = None;
        });
    }

    /// The same in a turn within the turn, while an operation runs for long: one that has everything, or one that lets others run.
    pub fn received_meanwhile(&mut self, token: usize) {
        if self.executor.scripts.beside != 0 {
            return self.received(token, &mut NoTurn);
        }
        self.with(token, |worker, client| {
            worker.count_input(client);
            if client.waits_long() {
                let control = worker.executor.control();
                limits::check_input(&mut worker.executor, &control, client);
            } else {
                worker.process(client, None);
            }
        });
    }

    /// Counts what was appended to the input, and returns how many bytes that is.
    fn count_input(&self, client: &mut Client) -> u64 {
        let fresh = client.input.count_new() as u64;
        if fresh > 0 {
            client.input.unapplied_offset = self.executor.server.engine.lag.stored();
        }
        crate::clients::count(&client.info.bytes_in, fresh);
        add(&self.executor.counters.bytes_in, fresh);
        add(&self.executor.counters.reads, 1);
        fresh
    }

    /// `n` bytes at the start of a client's output have left.
    #[inline(always)]
    pub fn sent(&mut self, token: usize, n: usize) {
        add(&self.executor.counters.bytes_out, n as u64);
        add(&self.executor.counters.writes, 1);
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_deref_mut) else { return };
        let was_counted = client.out.len() > STATIC_OUTPUT;
        client.out.bytes.sent(n);
        client.replies.advance(n);
        crate::clients::count(&client.info.bytes_out, n as u64);
        client.info.output.store(client.out.len() as u64, Ordering::Relaxed);
        if client.info.is(Flag::Replica) {
            add(&self.executor.counters.repl_bytes_out, n as u64);
        } else if n > 0 && !client.info.is(Flag::SlotImport) {
            // On a link between servers only input shows that the other side is alive.
            let engine = &self.executor.server.engine;
            let now = if self.is_time_recent { engine.latest() } else { engine.now() };
            client.info.last_seen.store(now.0, Ordering::Relaxed);
        }
        self.spare_buffers.limit(client);
        if unlikely(self.spare_buffers.is_full) {
            self.care_due.get_or_insert_with(|| UnixMillis(self.executor.server.engine.now().0 + CARE_MS));
        }
        client.backlog.sent(n);
        if client.memory.total > 0 && unlikely(was_counted || self.executor.server.clients.memory.is_limited()) {
            self.executor.server.weigh(self.executor.counters, client);
        }
        if n > 0 && matches!(client.wait(), Some(Wait::Output(_))) {
            if client.out.len() > limits::ENOUGH_OUTPUT {
                let until = UnixMillis(self.executor.server.engine.now().0 + limits::PATIENCE_MS);
                client.suspend(Wait::Output(until));
                self.timers.push(Reverse((until, client.id())));
            } else {
                client.resume();
                self.resumed.push_back(token);
            }
        }
    }

    /// The peer has closed at least its sending side. Input that the client is ready for has been delivered.
    pub fn peer_closed(&mut self, token: usize) {
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_deref_mut) else { return };
        let is_finished = client.is_ready() || client.waits_long() || client.close_after_reply;
        // Other clients' commands run before this one is closed.
        waiting::cancel(&mut self.executor, client);
        // Without held replies a finished client is closed in this iteration.
        if !is_finished || !client.replies.is_empty() {
            let control = self.executor.control();
            reserve::vacate(self.executor.server, &control, client, is_finished);
            self.touched.push(token);
        }
    }

    /// The connection is gone.
    pub fn closed(&mut self, token: usize) {
        if let Some(mut client) = self.clients.get_mut(token).and_then(Option::take) {
            client.info.line.close();
            self.hot.forget(client.id());
            self.forget(token, &mut client);
        } else if self.at_work.contains(&token) {
            self.gone.push(token);
        }
    }

    #[inline(never)]
    fn forget(&mut self, token: usize, client: &mut Client) {
        self.spare_buffers.forget(client);
        self.held.forget(token, client);
        self.tokens.remove(&client.id());
        client.note_input(0, 0);
        waiting::forget(&mut self.executor, client);
    }

    /// Takes the tokens whose output or fate may have changed.
    pub fn take_touched(&mut self, into: &mut Vec<usize>) {
        if self.executor.server.is_mute() {
            self.touched.clear();
        }
        self.touched.trim();
        into.append(&mut self.touched);
    }

    /// The next moment at which [`Worker::timeout`] has something to do.
    #[inline]
    pub fn deadline(&self) -> Option<UnixMillis> {
        if !self.resumed.is_empty() {
            return Some(UnixMillis(0));
        }
        let timer = self.timers.peek().map(|Reverse((at, _))| *at);
        // Each iteration asks twice, and chained iterators take several times as many instructions.
        let earlier = |a: Option<UnixMillis>, b| match (a, b) {
            (Some(a), Some(b)) => Some(a.min(b)),
            _ => a.or(b),
        };
        earlier(earlier(timer, self.care_due), self.hot.deadline())
    }

    /// Ends the waits whose time has come, and lets those go on who have read enough.
    pub fn timeout(&mut self, turn: &mut dyn Turn<'s>) {
        // What is left of this and of other lists is seen to in a turn within the turn, if one of them runs for long.
        self.run_resumed(Some(&mut *turn));
        let now = self.executor.server.engine.now();
        if self.care_due.is_some_and(|due| due <= now) {
            self.care(now);
        }
        self.hot_timeout(now, turn);
        while let Some(Reverse((at, id))) = self.timers.peek().copied() {
            if at > now {
                break;
            }
            self.timers.pop();
            let Some(&token) = self.tokens.get(&id) else { continue };
            self.with(token, |worker, client| {
                // The timer may be that of an earlier wait.
                if client.wait().and_then(Wait::deadline).is_some_and(|due| due <= now) {
                    worker.time_out(client, now, turn);
                }
            });
        }
    }

    /// Gives each client in `resumed` one turn. Without a `turn` its requests are answered as during a busy script.
    fn run_resumed(&mut self, mut turn: Option<&mut dyn Turn<'s>>) {
        let is_due = |client: &Client| {
            matches!(client.wait(), Some(Wait::Turn)) || client.is_ready() && !client.input.is_empty()
        };
        for _ in 0..self.resumed.len() {
            let Some(token) = self.resumed.pop_front() else { break };
            if self.peek(token).is_some_and(is_due) {
                self.with(token, |worker, client| {
                    client.resume();
                    match &mut turn {
                        Some(turn) => worker.process(client, Some(&mut **turn)),
                        None => worker.process(client, None),
                    }
                });
            }
        }
    }

    /// Reads the mailbox.
    pub fn read_mailbox(&mut self, turn: &mut dyn Turn<'s>) {
        let server = self.executor.server;
        let mailbox = &server.clients.mailboxes[self.executor.me];
        mailbox.take(&mut self.messages);
        let mut later = Vec::new();
        while let Some(message) = self.messages.pop_front() {
            if message.client().is_some_and(|id| self.is_at_work(id)) {
                later.push(message);
            } else {
                self.read(message, turn);
            }
        }
        later.into_iter().for_each(|message| mailbox.post(message));
    }

    /// Whether a client's command runs, while others are served.
    fn is_at_work(&self, id: u64) -> bool {
        !self.at_work.is_empty() && self.tokens.get(&id).is_some_and(|token| self.at_work.contains(token))
    }

    /// Ends a turn within the turn. If commands have run in it, it ends like any other.
    pub fn end_of_turn_meanwhile(&mut self) {
        if self.executor.scripts.beside == 0 {
            return self.release(Vec::new(), false);
        }
        self.read_mailbox(&mut NoTurn);
        if self.deadline().is_some_and(|at| at <= self.executor.server.engine.now()) {
            self.timeout(&mut NoTurn);
        }
        self.end_of_turn();
    }

    /// The thread serves other workers' clients before this turn continues.
    pub fn pause(&mut self) {
        self.executor.pause_turn();
        self.executor.lease.release();
    }

    /// The turn is over: nothing is held until the next.
    pub fn end_of_turn(&mut self) {
        self.end_turn(false);
    }

    /// The same on a thread that serves deferred flush requests next. If it then [`Worker::awaits_flush`], it needs a
    /// call of [`Worker::after_flush`] or another turn before its thread sleeps.
    pub fn end_of_turn_before_flush(&mut self) {
        self.end_turn(true);
    }

    fn end_turn(&mut self, flushes_next: bool) {
        let server = self.executor.server;
        let activity = &server.life.activity[self.executor.me];
        let _working = activity.begin(0);
        if self.at_work.is_empty() {
            activity.end_clients();
        }
        self.is_time_recent = std::mem::take(&mut self.has_received);
        crate::replication::primary::ask_for_acks(&mut self.executor);
        self.executor.account_turn();
        self.turn_usage = pipeline::TurnUsage::default();
        self.executor.lease.release();
        crate::migrate::end_migrations(&mut self.executor);
        if unlikely(self.expiry.is_behind(server)) {
            let mut attempt = self.executor.new_attempt(OwnTask::InPassing);
            self.expiry.catch_up(&mut self.executor, &mut attempt);
        }
        self.flush_and_release(flushes_next);
        if !self.awaits_flush() {
            self.touch_replicas();
        }
        self.executor.make_changes();
        waiting::sweep(&mut self.executor);
        self.trim();
    }

    /// Releases the memory that a burst has left in this thread's queues.
    fn trim(&mut self) {
        self.executor.scratch.trim();
        self.executor.scripts.recent.forget_functions();
        self.executor.pending.tombstones.trim();
        self.executor.pending.stale_watches.trim();
        self.drop_stale_timers();
        self.timers.trim();
        self.tokens.trim();
        self.messages.trim();
        self.paused.trim();
        if unlikely(!self.wants_global_lock.is_empty()) {
            self.wants_global_lock.retain(|id| self.tokens.contains_key(id));
        }
        self.wants_global_lock.trim();
        self.resumed.trim();
    }

    /// Forgets the timers of waits that have ended, if they are many. Clients that are served at once, again and again, would
    /// otherwise fill the memory with them.
    #[inline]
    fn drop_stale_timers(&mut self) {
        if unlikely(self.timers.len() > STALE_TIMERS + 4 * self.tokens.len()) {
            let (clients, tokens) = (&self.clients, &self.tokens);
            let known = |id: &u64| clients.get(*tokens.get(id)?)?.as_deref()?.wait()?.deadline();
            self.timers.retain(|Reverse((at, id))| known(id).is_some_and(|due| due <= *at));
        }
    }

    fn read(&mut self, message: Message, turn: &mut dyn Turn<'s>) {
        match message {
            Message::Post { client } => self.with_id(client, |worker, c| {
                waiting::take_posts(&mut worker.executor, c);
                if c.is_ready() && !c.input.is_empty() {
                    worker.process(c, Some(turn));
                }
            }),
            Message::Answered { client, error, offset } => {
                self.with_id(client, |worker, c| worker.end_action(c, error, offset, turn))
            }
            Message::Wake { client } if client == self.hot.ticket() => self.run_hot(turn),
            Message::Wake { client } => self.wake(client, turn),
            Message::Unblock { client, error } => self.with_id(client, |worker, c| worker.unblock(c, error, turn)),
            Message::Postponed { client } => self.with_id(client, |worker, c| {
                if c.waits_for_keys() {
                    worker.run_again(c, turn);
                }
            }),
            Message::Kill { client } => self.with_id(client, |_, c| c.close_asap = true),
            Message::Displaced { client } => self.with_id(client, |worker, c| {
                reserve::refuse(&worker.executor, c);
                worker.care_soon();
            }),
            Message::ShardLost { client, channel } => {
                self.with_id(client, |_, c| subscriptions::shard_lost(c, &channel));
            }
            Message::Output { client, bytes } => self.with_id(client, |_, c| c.out.raw(&bytes)),
            Message::Stream => self.executor.pending.feeds.woken(),
            Message::SignOfLife => {
                for id in self.executor.pending.feeds.waiting().collect::<Vec<_>>() {
                    self.with_id(id, |_, c| c.out.raw(b"\n"));
                }
            }
            Message::Progress => {}
            Message::Acknowledged => self.check_acks(turn),
            Message::Recheck => {
                for _ in 0..self.paused.len() {
                    let Some(id) = self.paused.pop_front() else { break };
                    self.with_id(id, |worker, c| worker.retry(c, turn));
                }
                self.check_acks(turn);
                self.answer_parked(Some(turn));
                self.care_soon();
            }
        }
    }

    /// All that there was for a client has left: others may send it what they have.
    #[inline]
    pub fn rest(&mut self, token: usize) {
        if let Some(client) = self.client(token)
            && !client.rests
            && client.may_rest()
        {
            client.rests = true;
            client.info.line.rest(client.out.proto);
        }
    }

    /// Names the replicas for which there is something to send; [`Worker::refill`] fetches it when the socket has room.
    #[inline]
    pub fn touch_replicas(&mut self) {
        if !self.executor.pending.feeds.is_empty() {
            self.touch_due_replicas();
        }
    }

    #[inline(never)]
    fn touch_due_replicas(&mut self) {
        let client = |id: u64| self.peek(*self.tokens.get(&id)?);
        let is_parked = |id| client(id).is_some_and(|client| client.is_parked());
        self.executor.pending.feeds.note_served(is_parked);
        let Executor { server, seen, pending, .. } = &mut *self.executor;
        pending.feeds.due(&server.feed_source(&seen.latest().config), |id| {
            if let Some(token) = self.tokens.get(&id) {
                self.touched.push(*token);
            }
        });
    }

    /// Gives a replica its next piece. False when there is none for now; then nothing is lost: it will be named as touched.
    #[inline]
    pub fn refill(&mut self, token: usize) -> bool {
        !self.executor.pending.feeds.is_empty() && self.pump(token)
    }

    #[inline(never)]
    fn pump(&mut self, token: usize) -> bool {
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_mut) else { return false };
        let Executor { server, seen, pending, .. } = &mut *self.executor;
        pending.feeds.pump(&server.feed_source(&seen.get(&server.control).config), client)
    }

    /// A replica has had its share of this turn.
    pub fn touch(&mut self, token: usize) {
        self.touched.push(token);
    }

    /// Retries a parked client. If it gets the global lock, the other clients that wait for that run in the same batch.
    fn wake(&mut self, id: u64, turn: &mut dyn Turn<'s>) {
        self.wants_global_lock.retain(|other| *other != id);
        self.executor.lease.begin_batch();
        self.with_id(id, |worker, client| worker.retry(client, turn));
        while self.executor.lease.has_open_batch()
            && let Some(id) = self.wants_global_lock.pop_front()
        {
            self.with_id(id, |worker, client| {
                if client.request.attempt.waits_for_global_lock() {
                    worker.retry(client, turn);
                }
            });
        }
        self.executor.lease.end_batch();
    }

    /// Takes the executor out, so that nothing that runs borrows the worker; a spare one takes its place.
    fn lend_core(&mut self) -> Box<Executor<'s>> {
        let spare = self.take_spare();
        self.lent += 1;
        std::mem::replace(&mut self.executor, spare)
    }

    fn return_core(&mut self, executor: Box<Executor<'s>>) {
        let mut spare = std::mem::replace(&mut self.executor, executor);
        self.executor.pending.absorb(&mut spare.pending);
        self.lent -= 1;
        self.spares[self.lent] = Some(spare);
    }

    fn take_spare(&mut self) -> Box<Executor<'s>> {
        self.spares.get_mut(self.lent).and_then(Option::take).unwrap_or_else(|| self.new_spare())
    }

    #[cold]
    fn new_spare(&self) -> Box<Executor<'s>> {
        Box::new(Executor::stand_in(self.executor.server, self.executor.controls, self.executor.me))
    }

    /// Answers commands that wait for what an operation has that runs for long. What has come behind them runs, if there is a `turn`.
    fn answer_parked(&mut self, mut turn: Option<&mut dyn Turn<'s>>) {
        let server = self.executor.server;
        let busy = &server.busy;
        if !busy.is_busy() {
            return;
        }
        let is_parked = |c: &Client| c.is_parked() && busy.holds_up(&c.request.attempt);
        let parked: Vec<usize> =
            (0..self.clients.len()).filter(|token| self.clients[*token].as_deref().is_some_and(is_parked)).collect();
        for token in parked {
            self.with(token, |worker, client| {
                worker.answer_parked_command(client);
                match &mut turn {
                    Some(turn) => worker.process(client, Some(&mut **turn)),
                    None => worker.process(client, None),
                }
            });
        }
    }

    fn care_soon(&mut self) {
        self.care_due.get_or_insert_with(|| UnixMillis(self.executor.server.engine.now().0 + CARE_MS));
    }

    /// Looks after all clients: what only the clock tells.
    fn care(&mut self, now: UnixMillis) {
        let control = self.executor.control();
        let mut again = control.config.network.timeout > 0;
        let touched: Set<usize> = self.touched.iter().copied().collect();
        let mut clients = std::mem::take(&mut self.clients);
        if std::mem::take(&mut self.spare_buffers.is_full) {
            clients.iter_mut().flatten().for_each(|client| self.spare_buffers.free(client));
        }
        for (token, client) in clients.iter_mut().enumerate() {
            let Some(client) = client else { continue };
            // A reply of this iteration has not been offered to the socket yet.
            if client.out.is_empty() || !touched.contains(&token) {
                limits::check_idle(&self.executor, &control, client, now);
            }
            limits::check_output(&mut self.executor, client);
            if client.input.is_owned() && !self.executor.server.life.switches.cron_paused.is_on() {
                limits::shrink_input(client, now);
                self.spare_buffers.limit(client);
                client.note_input(client.input.len(), client.input.capacity());
            }
            self.executor.server.weigh(self.executor.counters, client);
            again |= client.input.is_owned() || client.backlog.soft_limit_since.is_some();
            again |= reserve::check_pending(&self.executor, &control, client, now);
            if client.close_asap || client.close_after_reply {
                self.touched.push(token);
            }
        }
        self.clients = clients;
        self.care_due = again.then(|| UnixMillis(now.0 + CARE_MS));
    }

    #[inline]
    fn with(&mut self, token: usize, f: impl FnOnce(&mut Self, &mut Client)) {
        if let Some(mut client) = self.clients.get_mut(token).and_then(Option::take) {
            let server = self.executor.server;
            let activity = &server.life.activity[self.executor.me];
            let _working = activity.begin(client.id());
            if self.at_work.is_empty() {
                activity.next_client();
            }
            self.at_work.push(token);
            if !client.replies.awaits_journal() {
                client.replies.epoch = self.executor.server.journal.epoch();
            }
            let waited = client.waits_for_keys();
            if unlikely(client.rests) {
                waiting::take_posts(&mut self.executor, &mut client);
            }
            let served = waited && client.is_ready();
            f(self, &mut client);
            if served && client.is_ready() && !client.input.is_empty() {
                // Who came for something else has not looked at what stands behind the command that others have served.
                self.resumed.push_back(token);
            }
            self.at_work.pop();

            if unlikely(!self.gone.is_empty()) && self.gone.contains(&token) {
                self.gone.retain(|gone| *gone != token);
                return self.forget(token, &mut client);
            }
            limits::check_output(&mut self.executor, &mut client);
            client.input.end_turn();
            self.spare_buffers.limit(&mut client);
            client.info.output.store(client.out.len() as u64, Ordering::Relaxed);
            if unlikely(client.input.is_owned() || client.backlog.soft_limit_since.is_some()) {
                client.note_input(client.input.len(), client.input.capacity());
                self.care_soon();
            } else {
                client.note_input(0, 0);
            }
            if client.is_ready() {
                client.info.args_bytes.store(0, Ordering::Relaxed);
            }
            self.executor.server.weigh(self.executor.counters, &mut client);
            // A client with only held output is touched when its holds are checked.
            if !self.held.note(token, &client, &server.persistence.aof.requests.bystanders) || client.sendable_len() > 0
            {
                self.touched.push(token);
            }
            self.clients[token] = Some(client);
        }
    }

    fn with_id(&mut self, id: u64, f: impl FnOnce(&mut Self, &mut Client)) {
        if let Some(&token) = self.tokens.get(&id) {
            self.with(token, f);
        }
    }
}

/// Other threads must not write to the sockets of a thread that has ended.
impl Drop for Worker<'_> {
    fn drop(&mut self) {
        self.clients.iter().flatten().for_each(|client| client.info.line.close());
    }
}

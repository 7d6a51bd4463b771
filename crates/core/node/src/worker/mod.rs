//! The worker: owns the clients of one event loop, and runs their requests.
//!
//! The reactor (crate `runtime`) owns the sockets. A *turn* is one iteration of its event loop. The reactor appends
//! what it has read to each client's query buffer and calls [`Worker::received`]. It then calls
//! [`Worker::end_of_turn`], and sends the output of the *touched* clients: those that may have new output or must be
//! closed.
//!
//! An *executor* runs the commands. The keyspace is split into *shards*, each with its own lock. Most commands lock
//! only the shards of their keys. The *global lock* covers all shards, so no other command runs while it is held.
//!
//! # Nested turns
//!
//! A long command, such as a script, must not stall the other clients of its thread. So it periodically calls
//! [`Turn::serve`], which runs a turn for all other connections, on the same stack:
//!
//! ```text
//!   turn ─► client A: EVAL ─► serve ─► nested turn ─► client B: PING
//! ```
//!
//! If the long command holds the global lock, the nested turn runs only what Redis allows during a busy script, and
//! replies `-BUSY` to the rest. Without the global lock, it runs commands normally. Either way the long command is
//! still using its executor and its client. So the worker uses a spare executor meanwhile, and lists the client in
//! `at_work` instead of `clients`. Messages for that client, and closing it, are deferred until the command returns.

mod ahead;
mod certificate;
mod connections;
mod hot;
mod mailbox;
mod nested;
mod pipeline;
mod release;
mod replicas;
mod reply_waits;
mod spare;
mod timers;
pub mod waiting;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::atomic::Ordering;

use keyspace::UnixMillis;
use session::{Client, Message};
use stats::add;
use structures::hash::Map;
use structures::hint::unlikely;
use structures::trim::Trim;

use self::ahead::Ahead;
use self::hot::Hot;
use self::release::Held;
use crate::expiry::Sweep;
use crate::run::admission::limits;
use crate::run::execution::call::ControlTable;
use crate::run::{Executor, OwnTask};
use crate::server::Server;

/// The event loop's interface for running a nested turn during a long command.
pub trait Turn<'s> {
    /// Runs a turn for all connections except the running one. Their input goes to [`Worker::received_meanwhile`].
    fn serve(&mut self, worker: &mut Worker<'s>);
}

/// A [`Turn`] that does nothing, for tests and for callers that need no nested turns.
pub struct NoTurn;

impl<'s> Turn<'s> for NoTurn {
    fn serve(&mut self, _: &mut Worker<'s>) {}
}

/// The clients of one event loop, and the executor that runs their commands.
pub struct Worker<'s> {
    /// Runs commands. While one is running, this is a spare executor.
    pub executor: Box<Executor<'s>>,
    /// Spare executors. The first replaces `executor` while a command runs, and the second does so in a nested turn.
    spares: [Option<Box<Executor<'s>>>; 2],
    /// The nesting depth: how many executors are running a command.
    lent: usize,
    /// Tokens of the clients whose commands are running, outermost first. They are not in `clients` meanwhile.
    at_work: Vec<usize>,
    /// Tokens in `at_work` whose connection was closed while their command ran.
    gone: Vec<usize>,
    clients: Vec<Option<Box<Client>>>,
    tokens: Map<u64, usize>,
    timers: BinaryHeap<Reverse<(UnixMillis, u64)>>,
    touched: Vec<usize>,
    messages: VecDeque<Message>,
    paused: VecDeque<u64>,
    /// IDs of the clients that wait for the global lock, in arrival order.
    wants_global_lock: VecDeque<u64>,
    hot: Hot<'s>,
    held: Held,
    spare_buffers: spare::SpareBuffers,
    check_due: Option<UnixMillis>,
    /// Whether `check_due` is at most the short interval away.
    checks_soon: bool,
    /// Tokens of the clients that can continue with input that is already buffered, as after a `BLPOP` was served. No
    /// socket event will announce that input, so [`Worker::timeout`] or a nested turn processes it.
    resumed: VecDeque<usize>,
    turn_usage: pipeline::TurnUsage,
    /// The time that [`Worker::received`] has just read. The commands that it runs reuse it, which saves a clock read.
    arrival: Option<UnixMillis>,
    /// [`Worker::received`] has run in this turn, and so has read the clock.
    has_received: bool,
    /// The clock was read in the turn that has just ended, so sending its output can use the cached time.
    is_time_recent: bool,
    /// Reused storage for the requests that are parsed ahead.
    ahead: Ahead,
    /// Helps with active expiration. The *control thread*, which does the work of Redis's `serverCron`, skips shards
    /// that are locked. Workers expire the keys in those at the end of a turn.
    expiry: Sweep,
}

impl<'s> Worker<'s> {
    /// Creates the worker of event loop `index`.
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
            spare_buffers: spare::SpareBuffers::new(),
            check_due: None,
            checks_soon: false,
            resumed: VecDeque::new(),
            turn_usage: pipeline::TurnUsage::default(),
            arrival: None,
            has_received: false,
            is_time_recent: false,
            ahead: Ahead::default(),
            expiry: Sweep::default(),
        }
    }

    /// The client with this token. `None` if there is none, or if its command is running.
    pub fn client(&mut self, token: usize) -> Option<&mut Client> {
        self.clients.get_mut(token)?.as_deref_mut()
    }

    /// Like [`Worker::client`], but returns a shared reference.
    pub fn peek(&self, token: usize) -> Option<&Client> {
        self.clients.get(token)?.as_deref()
    }

    /// Processes a client's query buffer, after new input has arrived or paused input can continue.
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
                // The client was resumed without new input. Bypass `process_in_turn`, which may suspend it if its keys
                // are contended (`hot.rs`): with only part of a request buffered, that would keep the rest from being
                // read.
                worker.process(client, Some(turn));
            }
            worker.arrival = None;
        });
    }

    /// Adds newly read input to the statistics, and returns its length in bytes.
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

    /// Moves the tokens of the clients that may have new output, or must be closed, to `into`.
    pub fn take_touched(&mut self, into: &mut Vec<usize>) {
        if self.executor.server.is_mute() {
            self.touched.clear();
        }
        self.touched.trim();
        into.append(&mut self.touched);
    }

    /// Releases all locks in the middle of a turn. In a thread pool, one thread can run several event loops, and it is
    /// about to switch to another.
    pub fn pause(&mut self) {
        self.executor.pause_turn();
        self.executor.lease.release();
    }

    /// Ends the turn: releases all locks, starts the AOF flush, and releases the replies that are durable.
    pub fn end_of_turn(&mut self) {
        self.end_turn(false);
    }

    /// Like [`Worker::end_of_turn`], for a thread that flushes the AOF itself after the turn. If
    /// [`Worker::awaits_flush`] is then true, the thread must call [`Worker::after_flush`] or run another turn before
    /// it sleeps.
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
        self.held.begin_waits(&self.executor);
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

    /// Runs `f` on a client, then checks the client's buffer limits and queues its output for sending.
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
                // Another client's write has served the blocked command, and `f` has not run the input that follows it.
                // Schedule that input.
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
                self.check_clients_soon();
            } else {
                client.note_input(0, 0);
            }
            if client.is_ready() {
                client.info.args_bytes.store(0, Ordering::Relaxed);
            }
            self.executor.server.weigh(self.executor.counters, &mut client);
            // Output is *held* while it waits for a write to become durable (`release.rs`). If all of this client's
            // output is held, there is nothing to send yet, and `release.rs` adds it to `touched` later.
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

/// Stops other threads from writing push messages directly to the sockets of this worker's clients (`release.rs`).
impl Drop for Worker<'_> {
    fn drop(&mut self) {
        self.clients.iter().flatten().for_each(|client| client.info.line.close());
    }
}

//! Releases held replies and pushes when the watermarks reach them, and ends `WAIT` and `WAITAOF`.
//!
//! The work is proportional to the clients that wait. A thread registers once per level, for the lowest offset that it needs.
//!
//! A thread that flushes the AOF right after its iteration postpones that, and the check of the new holds, until
//! [`Worker::after_flush`]. Mostly they are satisfied by then, so that a write needs no waiter, message or second
//! iteration.

use std::collections::{BTreeMap, BTreeSet};

use journal::{Level, Progress, ReplOffset};
use persistence::aof::Bystanders;
use session::pubsub::Subscriber;
use session::{Client, Flag, Message, Wait};
use structures::trim::Trim;

use super::reply_waits::ReplyWaits;
use super::{Turn, Worker};

use crate::run::Executor;
use crate::run::admission::limits;
use stats::add;
use structures::hint::unlikely;

/// What waits for the journal on one thread.
#[derive(Default)]
pub(super) struct Held {
    /// Tokens of clients that have had held output after running in this event loop iteration.
    fresh: Vec<usize>,
    /// How many of them a flush request has counted. A postponed flush spans several iterations.
    requested: usize,
    /// Tokens of clients whose output is held from earlier iterations.
    clients: BTreeSet<usize>,
    /// How many of them the server's total includes.
    counted: usize,
    /// Clients of any thread, by id, for which this thread has pushes that are not durable yet.
    deferred: BTreeMap<u64, Subscriber>,
    /// The levels and the journal epoch at the last check.
    progress: Progress,
    epoch: u64,
    /// The last finished pass of the disk thread then.
    file_pass: u64,
    /// How often the committed watermark had been lowered then.
    resets: u64,
    /// For each level, the lowest offset at which the thread will be woken.
    armed: [Option<u64>; Level::ALL.len()],
    /// The last check was before a flush by this thread.
    awaits_flush: bool,
    /// It has left out a registration.
    is_unarmed: bool,
    /// Ids of clients that wait for acknowledgements.
    ack_waiters: BTreeSet<u64>,
    waits: ReplyWaits,
}

impl Held {
    /// The client has run, and may have new holds. Returns whether it has any.
    #[inline]
    pub(super) fn note(&mut self, token: usize, client: &Client, bystanders: &Bystanders) -> bool {
        let is_held = !client.replies.is_empty();
        if !is_held {
            bystanders.add(client.id(), || is_bystander(client));
        } else if self.fresh.last() != Some(&token) {
            bystanders.remove(client.id());
            self.fresh.push(token);
        }
        is_held
    }

    /// The commands of this iteration have run, and their held replies begin to wait.
    #[inline]
    pub(super) fn begin_waits(&mut self, executor: &Executor<'_>) {
        if !self.fresh.is_empty() {
            self.waits.begin(executor);
        }
    }

    /// The connection is closed.
    pub(super) fn forget(&mut self, token: usize, client: &Client) {
        self.clients.remove(&token);
        self.ack_waiters.remove(&client.id());
    }

    fn is_idle(&self) -> bool {
        self.fresh.is_empty() && !self.has_older()
    }

    /// Whether anything is held from before the last check.
    fn has_older(&self) -> bool {
        self.counted > 0 || !self.deferred.is_empty()
    }
}

/// Whether a client without held output has got a reply whose latency matters to an application.
#[cold]
fn is_bystander(client: &Client) -> bool {
    !client.out.is_empty() && !client.info.is(Flag::Replica) && !crate::watched::is_sentinel(&client.info)
}

impl<'s> Worker<'s> {
    /// Starts the flush that this iteration needs, and releases what is durable. `flushes_next`: this thread serves
    /// deferred requests after the iteration.
    pub(super) fn flush_and_release(&mut self, flushes_next: bool) {
        let (server, counters) = (self.executor.server, self.executor.counters);
        if unlikely(server.clients.owed(counters).has_any()) && server.engine.tells_all() {
            server.tracker(counters).broadcast();
        }
        let owed = server.clients.owed(counters).take();
        owed.iter().for_each(|who| self.executor.flush_up_to(who.line.newest()));
        if !self.held.is_idle() && server.is_over() {
            // This thread flushes by itself then, for the last replies.
            self.executor.flush_up_to(server.journal.end().0);
        }
        let requested = std::mem::replace(&mut self.held.requested, self.held.fresh.len());
        self.executor.start_flush(self.held.requested - requested);
        self.release(owed, flushes_next && server.persistence.aof.requests.is_deferred() && !server.is_over());
        self.executor.follow_aof_fault();
    }

    /// Whether replies and replicas wait for [`Worker::after_flush`].
    pub fn awaits_flush(&self) -> bool {
        self.held.awaits_flush
    }

    /// The deferred flush is done, or left to another thread: releases what is durable, and waits for the rest.
    pub fn after_flush(&mut self) {
        self.held.waits.flushed(self.executor.server.persistence.aof.requests.claim_ended_nanos());
        self.release(Vec::new(), false);
        self.touch_replicas();
        if self.executor.server.persistence.aof.is_failing() {
            // A client that gets its reply now must find writes refused.
            self.executor.follow_aof_fault();
            self.executor.make_changes();
        }
    }

    /// Delivers pushes and releases replies as far as they are durable. Pushes go first, so that a subscriber has a message before
    /// its publisher has the reply. `owed` are the clients that have new pushes.
    #[inline]
    pub(super) fn release(&mut self, owed: Vec<Subscriber>, awaits_flush: bool) {
        self.held.awaits_flush = awaits_flush;
        let has_holds = self.held.has_older() || !awaits_flush && !self.held.fresh.is_empty();
        if (has_holds || !owed.is_empty()) && !self.executor.server.is_mute() {
            self.check_holds(owed);
        }
    }

    #[inline(never)]
    fn check_holds(&mut self, owed: Vec<Subscriber>) {
        let server = self.executor.server;
        // In this order, so that the levels of a new epoch are never applied to an old one.
        let (progress, epoch) = (self.executor.progress(), server.journal.epoch());
        let resets = server.journal.committed.resets();
        let is_abandoned = std::mem::replace(&mut self.held.epoch, epoch) != epoch;
        if is_abandoned {
            self.held.armed = Default::default();
            for who in std::mem::take(&mut self.held.deferred).into_values() {
                server.clients.mailboxes[who.thread].post(Message::Kill { client: who.client });
            }
        }
        let was_lowered = std::mem::replace(&mut self.held.resets, resets) != resets;
        if was_lowered {
            self.held.armed[Level::Committed as usize] = None;
        }
        let has_moved = std::mem::replace(&mut self.held.progress, progress) != progress || is_abandoned || was_lowered;
        let pass = server.files.thread.done();
        let has_moved = std::mem::replace(&mut self.held.file_pass, pass) != pass || has_moved;
        let checks_older = !self.held.awaits_flush && std::mem::take(&mut self.held.is_unarmed) || has_moved;
        if checks_older && !self.held.deferred.is_empty() {
            std::mem::take(&mut self.held.deferred).into_values().for_each(|who| self.deliver(who));
        }
        owed.into_iter().for_each(|who| self.deliver(who));
        let began = if self.held.fresh.is_empty() { u64::MAX } else { self.held.waits.began(&self.executor) };
        if checks_older && !self.held.clients.is_empty() {
            for token in std::mem::take(&mut self.held.clients) {
                self.release_client(token, began);
                self.touched.push(token);
            }
        }
        if !self.held.awaits_flush {
            // The oldest has the lowest offset, so its registration covers the others.
            for index in 0..self.held.fresh.len() {
                let token = self.held.fresh[index];
                self.release_client(token, began);
                self.touched.push(token);
            }
            self.held.requested = 0;
            self.held.fresh.clear();
            self.held.fresh.trim();
        }
        self.held.waits.end_check(&self.executor, !self.held.fresh.is_empty());
        let count = self.held.clients.len();
        let before = std::mem::replace(&mut self.held.counted, count);
        if count != before {
            server.clients.count_held(before, count);
        }
    }

    /// Sends a client the pushes that are durable, or leaves them to its own thread.
    fn deliver(&mut self, who: Subscriber) {
        let (server, counters) = (self.executor.server, self.executor.counters);
        let progress = self.held.progress;
        let is_ours = who.line.deliver(progress.of_all(), |socket, pieces| {
            let sent = server.host.send_now(socket, pieces);
            add(&counters.writes, 1);
            add(&counters.bytes_out, sent.unwrap_or(0) as u64);
            sent
        });
        if !is_ours {
            return server.clients.mailboxes[who.thread].post(Message::Post { client: who.client });
        }
        // A durable push that has arrived since is delivered by the thread that put it there.
        if let Some(offset) = who.line.first_after(progress.of_all()) {
            Level::ALL
                .into_iter()
                .filter(|level| progress.of(*level) < offset)
                .for_each(|level| self.arm(level, offset));
            self.held.deferred.insert(who.client, who);
        }
    }

    /// `began_nanos` is when a new hold of the client began.
    fn release_client(&mut self, token: usize, began_nanos: u64) {
        // A client that is running now is noted again afterwards.
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_deref_mut) else { return };
        if client.replies.epoch != self.held.epoch && client.replies.awaits_journal() {
            // Its commands have run, so an error would be wrong too.
            client.close_asap = true;
            return;
        }
        let executor = &self.executor;
        client.replies.release_files(self.held.file_pass, &mut client.out, |error| executor.note_error(error.code()));
        let Held { progress, waits, .. } = &mut self.held;
        let next = client.replies.release(progress, began_nanos, |since| waits.released(executor, since));
        let has_room = || client.backlog.is_stalled || !limits::has_enough(client);
        if matches!(client.wait(), Some(Wait::Output(_))) && !limits::holds_too_much(client) && has_room() {
            client.resume();
            self.resumed.push_back(token);
        }
        match next {
            Some((level, offset)) => {
                self.held.clients.insert(token);
                self.arm(level, offset);
            }
            None if client.replies.is_empty() => _ = self.held.clients.remove(&token),
            // Every pass of the disk thread ends with a wakeup.
            None => _ = self.held.clients.insert(token),
        }
    }

    /// Makes sure that the thread is woken no later than when `level` reaches `offset`.
    fn arm(&mut self, level: Level, offset: u64) {
        let armed = &mut self.held.armed[level as usize];
        if armed.is_some_and(|at| at > self.held.progress.of(level) && at <= offset) {
            return;
        }
        if self.held.awaits_flush {
            self.held.is_unarmed = true;
            return;
        }
        *armed = Some(offset);
        let server = self.executor.server;
        let mailbox = &server.clients.mailboxes[self.executor.me];
        let wait = server.journal.watermark(level).wait(ReplOffset(offset), mailbox.clone(), 0);
        let is_outdated =
            (server.journal.epoch(), server.journal.committed.resets()) != (self.held.epoch, self.held.resets);
        // The control thread wakes every thread when it has sent an offset report. One may have been sent since the last check.
        let awaits_report = level == Level::Written && server.watched.reported() < offset && !server.is_over();
        if wait.is_none() && !awaits_report || is_outdated {
            mailbox.post(Message::Progress);
        }
    }

    /// Registers a client that waits for acknowledgements.
    pub(super) fn await_acks(&mut self, client: &Client) {
        self.held.ack_waiters.insert(client.id());
        let mailbox = &self.executor.server.clients.mailboxes[self.executor.me];
        if !mailbox.expect_ack() {
            // One may have arrived since the command looked.
            mailbox.post(Message::Acknowledged);
        }
    }

    /// Answers the clients that have the acknowledgements they wait for.
    pub(super) fn check_acks(&mut self, turn: &mut dyn Turn<'s>) {
        if self.held.ack_waiters.is_empty() {
            return;
        }
        self.executor.server.clients.mailboxes[self.executor.me].expect_ack();
        for id in self.held.ack_waiters.clone() {
            self.held.ack_waiters.remove(&id);
            self.with_id(id, |worker, client| {
                if client.wait().is_some_and(Wait::needs_acks) && !worker.end_wait_for_acks(client, false, turn) {
                    worker.held.ack_waiters.insert(id);
                }
            });
        }
    }
}

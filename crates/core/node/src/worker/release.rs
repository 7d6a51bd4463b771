//! Releases held replies and push messages once their writes are durable, and completes `WAIT` and `WAITAOF`.
//!
//! A reply is *held* until the journal is durable up to the offset that it depends on. Each durability *level*
//! (written, fsynced, committed by the replicas) has a *watermark*: the offset that it has reached. A reply can also be
//! held until the disk thread has saved a state file, such as `nodes.conf`.
//!
//! A *check* (`check_holds`) compares the holds with the watermarks, and releases those that are satisfied. For the
//! rest, the thread *arms* a wakeup: it asks each level's watermark to wake it at the lowest offset that it needs. Once
//! woken, it checks again. The work is proportional to the number of waiting clients.
//!
//! A thread that flushes the AOF itself, right after its event loop iteration, postpones the check of new holds until
//! [`Worker::after_flush`]. They are usually satisfied by then, so a write needs no wakeup or second iteration.
//!
//! # Push messages
//!
//! A *push* is output that one client's command produces for another: a Pub/Sub message, a tracking invalidation, a
//! `MONITOR` line, or the reply to a blocked command. It can reveal a write too, so it also waits for an offset.
//!
//! The two clients may be on different threads. The thread that ran the command queues the push on the recipient's
//! `line` (`session::pubsub::Line`), and is responsible for it until the write is durable. If the recipient is idle,
//! that thread then writes directly to its socket. Otherwise it passes the push to the recipient's own thread.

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

/// The replies and push messages of one thread that wait for the journal.
#[derive(Default)]
pub(super) struct Held {
    /// Tokens of the clients with new holds that have not been checked yet, in the order in which they ran.
    fresh: Vec<usize>,
    /// How many of `fresh` were already counted in a flush request. Group commit uses that count to decide how many
    /// writers to wait for, so a postponed flush must not count a client twice.
    requested: usize,
    /// Tokens of the clients whose output was still held after a check.
    clients: BTreeSet<usize>,
    /// How many of `clients` are included in the server-wide count of held clients.
    counted: usize,
    /// The recipients, by client ID, of pushes that this thread has queued and whose writes are not durable yet.
    deferred: BTreeMap<u64, Subscriber>,
    /// The watermarks at the last check.
    progress: Progress,
    /// The journal epoch at the last check. It changes when held writes may have been discarded, as by a full sync.
    epoch: u64,
    /// How many *passes* the disk thread had completed at the last check. Each pass saves all pending state files.
    file_pass: u64,
    /// The number of times that the committed watermark was lowered, as of the last check. That cancels its wakeups.
    /// For example, it is unlimited while a primary has no replica to wait for, and drops when it gets one.
    resets: u64,
    /// For each level, the lowest offset for which a wakeup is armed.
    armed: [Option<u64>; Level::ALL.len()],
    /// This thread is about to flush, so checking `fresh` and arming wakeups is left to [`Worker::after_flush`].
    awaits_flush: bool,
    /// A wakeup was not armed because of `awaits_flush`. The check after the flush must arm it.
    is_unarmed: bool,
    /// IDs of the clients that wait for acknowledgements, as in `WAIT` and `WAITAOF`.
    ack_waiters: BTreeSet<u64>,
    /// Measures how long replies are held, for the statistics.
    waits: ReplyWaits,
}

impl Held {
    /// Records a client that has just run, and may have new holds. Returns whether it has held output.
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

    /// Starts timing the held replies, after this iteration's commands have run.
    #[inline]
    pub(super) fn begin_waits(&mut self, executor: &Executor<'_>) {
        if !self.fresh.is_empty() {
            self.waits.begin(executor);
        }
    }

    /// Removes a client whose connection is closed.
    pub(super) fn forget(&mut self, token: usize, client: &Client) {
        self.clients.remove(&token);
        self.ack_waiters.remove(&client.id());
    }

    fn is_idle(&self) -> bool {
        self.fresh.is_empty() && !self.has_older()
    }

    /// Whether an earlier check has left any replies or push messages held.
    fn has_older(&self) -> bool {
        self.counted > 0 || !self.deferred.is_empty()
    }
}

/// Whether a client without held output is a *bystander*: it has a reply to send, which an fsync on this thread would
/// delay. While there are bystanders, slow fsyncs are left to the flush thread. Replicas and Sentinels do not count.
#[cold]
fn is_bystander(client: &Client) -> bool {
    !client.out.is_empty() && !client.info.is(Flag::Replica) && !crate::watched::is_sentinel(&client.info)
}

impl<'s> Worker<'s> {
    /// Starts the flush that this iteration needs, and releases the output that is durable. `flushes_next` means that
    /// this thread performs requested flushes after the iteration.
    pub(super) fn flush_and_release(&mut self, flushes_next: bool) {
        let (server, counters) = (self.executor.server, self.executor.counters);
        // Queue the invalidations of `CLIENT TRACKING ... BCAST` for the keys that this iteration has changed.
        if unlikely(server.clients.owed(counters).has_any()) && server.engine.tells_all() {
            server.tracker(counters).broadcast();
        }
        // `owed` lists the recipients of this iteration's pushes. The flush must cover the writes that those reveal.
        let owed = server.clients.owed(counters).take();
        owed.iter().for_each(|who| self.executor.flush_up_to(who.line.newest()));
        if !self.held.is_idle() && server.is_over() {
            // During shutdown this thread performs the flush, so that the last replies can be sent.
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

    /// Called when the flush is done, or was passed to another thread. Releases the output that is durable, and arms
    /// wakeups for the rest.
    pub fn after_flush(&mut self) {
        self.held.waits.flushed(self.executor.server.persistence.aof.requests.claim_ended_nanos());
        self.release(Vec::new(), false);
        self.touch_replicas();
        if self.executor.server.persistence.aof.is_failing() {
            // After an AOF error, writes must already be rejected when a client gets its reply.
            self.executor.follow_aof_fault();
            self.executor.make_changes();
        }
    }

    /// Delivers the push messages and releases the replies that are durable. Pushes go first, so that a subscriber gets
    /// a message before its publisher gets the reply. `owed` lists the clients that have new pushes.
    #[inline]
    pub(super) fn release(&mut self, owed: Vec<Subscriber>, awaits_flush: bool) {
        self.held.awaits_flush = awaits_flush;
        let has_holds = self.held.has_older() || !awaits_flush && !self.held.fresh.is_empty();
        if (has_holds || !owed.is_empty()) && !self.executor.server.is_mute() {
            self.check_holds(owed);
        }
    }

    /// Checks the pushes, then the replies that earlier checks have left held, then the new replies.
    #[inline(never)]
    fn check_holds(&mut self, owed: Vec<Subscriber>) {
        let server = self.executor.server;
        // Read the watermarks first, so that those of a new epoch are never applied to holds of an old one.
        let (progress, epoch) = (self.executor.progress(), server.journal.epoch());
        let resets = server.journal.committed.resets();
        // A new epoch invalidates all awaited offsets. Waiting pushes may reveal writes that were discarded, so their
        // recipients are disconnected. `release_client` does the same for held replies.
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
        // Recheck older holds only if a watermark, the epoch or the disk thread's pass has changed, or if their wakeups
        // were not armed before the flush.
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
            // The client that ran first usually waits for the lowest offset. In this order, the wakeup that is armed
            // for that client also covers the others.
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

    /// Sends the pushes for `who` whose writes are durable, and arms a wakeup for the rest.
    fn deliver(&mut self, who: Subscriber) {
        let (server, counters) = (self.executor.server, self.executor.counters);
        let progress = self.held.progress;
        let is_ours = who.line.deliver(progress.of_all(), |socket, pieces| {
            let sent = server.host.send_now(socket, pieces);
            add(&counters.writes, 1);
            add(&counters.bytes_out, sent.unwrap_or(0) as u64);
            sent
        });
        // `is_ours`: this thread is still responsible for any remaining pushes. If not, as when the recipient is busy
        // or its socket is full, the recipient's own thread takes them over.
        if !is_ours {
            return server.clients.mailboxes[who.thread].post(Message::Post { client: who.client });
        }
        // Come back for the first push that still waits for the journal. Other pushes may have been queued since the
        // send above, but the threads that queued them deliver those.
        if let Some(offset) = who.line.first_after(progress.of_all()) {
            Level::ALL
                .into_iter()
                .filter(|level| progress.of(*level) < offset)
                .for_each(|level| self.arm(level, offset));
            self.held.deferred.insert(who.client, who);
        }
    }

    /// Releases one client's durable replies. `began_nanos` is the start time of a hold that is new.
    fn release_client(&mut self, token: usize, began_nanos: u64) {
        // A client whose command is running is not in `self.clients`. `Held::note` adds it again when that returns.
        let Some(client) = self.clients.get_mut(token).and_then(Option::as_deref_mut) else { return };
        if client.replies.epoch != self.held.epoch && client.replies.awaits_journal() {
            // Its writes did run, but the new epoch may have discarded them. Neither success nor an error would be a
            // correct reply, so close the connection.
            client.close_asap = true;
            return;
        }
        let executor = &self.executor;
        client.replies.release_files(self.held.file_pass, &mut client.out, |error| executor.note_error(error.code()));
        let Held { progress, waits, .. } = &mut self.held;
        let next = client.replies.release(progress, began_nanos, |since| waits.released(executor, since));
        // Resume a pipeline that was suspended because it had too much output, if that is no longer so.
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
            // The reply waits only for a state file. The disk thread wakes this thread after every pass anyway.
            None => _ = self.held.clients.insert(token),
        }
    }

    /// Arms a wakeup of this thread for no later than when `level` reaches `offset`.
    fn arm(&mut self, level: Level, offset: u64) {
        let armed = &mut self.held.armed[level as usize];
        // A wakeup that is still pending, at this offset or a lower one, is enough.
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
        // If the epoch has changed or the committed watermark was lowered during this check, the wakeup may never come.
        let is_outdated =
            (server.journal.epoch(), server.journal.committed.resets()) != (self.held.epoch, self.held.resets);
        // A primary may have to report an offset to its Sentinels before it replies, so that after a crash they know
        // which replica has every write. Until then `Executor::progress` does not count the offset as written, so
        // checking again would be a busy loop. The control thread wakes this thread after the report.
        let awaits_report = level == Level::Written && server.watched.reported() < offset && !server.is_over();
        // `wait` is `None` if the watermark has reached `offset` already, and so will send no wakeup. In that case, or
        // if this check is outdated, the thread wakes itself to check again.
        if wait.is_none() && !awaits_report || is_outdated {
            mailbox.post(Message::Progress);
        }
    }

    /// Registers a client that waits for acknowledgements.
    pub(super) fn await_acks(&mut self, client: &Client) {
        self.held.ack_waiters.insert(client.id());
        let mailbox = &self.executor.server.clients.mailboxes[self.executor.me];
        if !mailbox.expect_ack() {
            // An acknowledgement may have arrived since the command checked.
            mailbox.post(Message::Acknowledged);
        }
    }

    /// Replies to the clients whose awaited acknowledgements have arrived.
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

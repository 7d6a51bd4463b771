//! Schedules and resumes suspended requests: timeouts, retries, `CLIENT UNBLOCK` and disconnects. `session::Wait` lists
//! the reasons for a suspension.
//!
//! When its wait ends, a request either runs again from the start (`Worker::run_again`), as a parked one does, or only
//! gets its reply, as a `BLPOP` that has timed out does. The rest of the client's query buffer then runs.

use std::cmp::Reverse;
use std::sync::atomic::Ordering;

use engine::lease::Taken;
use keyspace::{UnixMillis, WaitState};
use resp::error::{self, Error};
use session::{Client, Flag, Wait};
use stats::add;

use super::{Turn, Worker};
use crate::replication::wait;
use crate::run::admission::limits;
use crate::run::effects::subscriptions::{self, Served};
use crate::run::{Executor, OwnTask};

impl<'s> Worker<'s> {
    /// If the client is suspended, registers it with the timer or queue that will resume it.
    #[inline]
    pub(super) fn note_wait(&mut self, client: &Client) {
        if let Some(wait) = client.wait() {
            self.schedule(client, wait);
        }
    }

    #[inline(never)]
    fn schedule(&mut self, client: &Client, wait: &Wait) {
        if let Some(at) = wait.deadline() {
            self.drop_stale_timers();
            self.timers.push(Reverse((at, client.id())));
        }
        if wait.needs_acks() {
            self.await_acks(client);
        }
        if client.request.attempt.waits_for_global_lock() && !self.wants_global_lock.contains(&client.id()) {
            self.wants_global_lock.push_back(client.id());
        }
        if wait.is_pause() {
            self.paused.push_back(client.id());
        }
    }

    /// Retries a parked request. Does nothing for other kinds of wait, because the wakeup may be stale.
    pub(super) fn retry(&mut self, client: &mut Client, turn: &mut dyn Turn<'s>) {
        if client.is_parked() {
            self.run_again(client, turn);
        }
    }

    /// Runs a suspended request again from the start, and then the rest of the query buffer.
    pub(super) fn run_again(&mut self, client: &mut Client, turn: &mut dyn Turn<'s>) {
        if client.close_after_reply || client.info.is(Flag::CloseAsap) {
            return;
        }
        let args = match resume(&mut self.executor, client) {
            Some(Wait::Parked(_, args)) => Some(args),
            Some(Wait::Keys(entry)) => Some(entry.args.clone()),
            Some(Wait::Replicated { args, .. }) => {
                client.request.progress_mut().is_replicated = true;
                Some(*args)
            }
            _ => None,
        };
        self.run(client, args, Some(turn));
        self.note_retry(client);
    }

    /// Handles a wait whose deadline has passed.
    pub(super) fn time_out(&mut self, client: &mut Client, now: UnixMillis, turn: &mut dyn Turn<'s>) {
        match client.wait() {
            // Another operation is trying to serve this client, but may find nothing for it. Check again in 1 ms.
            Some(Wait::Keys(entry)) if !entry.end(WaitState::TimedOut) => {
                return self.timers.push(Reverse((UnixMillis(now.0 + 1), client.id())));
            }
            // `begins_again`: `XREADGROUP ... CLAIM` runs again at its deadline, instead of timing out.
            Some(Wait::Keys(entry)) if !entry.begins_again => answer_unserved(&mut self.executor, client, None),
            Some(Wait::Keys(_) | Wait::Parked(..)) => return self.run_again(client, turn),
            // A client that has read nothing in time is *stalled*: its pipeline continues despite the unsent output.
            // But it cannot read replies that are held, so in that case it keeps waiting.
            Some(Wait::Output(_)) if limits::holds_too_much(client) => {
                client.suspend(Wait::Output(UnixMillis(now.0 + limits::PATIENCE_MS)));
            }
            Some(Wait::Output(_)) => {
                client.resume();
                client.backlog.is_stalled = true;
            }
            _ => {
                self.end_wait_for_acks(client, true, turn);
                return;
            }
        }
        self.process(client, Some(turn));
    }

    /// Ends a wait for acknowledgements if they have arrived, or if it has `timed_out`. Returns whether it ended.
    pub(super) fn end_wait_for_acks(&mut self, client: &mut Client, timed_out: bool, turn: &mut dyn Turn<'s>) -> bool {
        let start = client.out.len();
        let Some((wait, out)) = client.wait_and_output() else { return false };
        if wait::is_replicated(&self.executor, wait, timed_out) {
            self.run_again(client, turn);
        } else if wait::answer(&self.executor, wait, out, timed_out) {
            client.resume();
            client.end_request(start);
            self.process(client, Some(turn));
        } else {
            return false;
        }
        true
    }

    /// Ends a wait because of `CLIENT UNBLOCK`, or a change of role or slots.
    pub(super) fn unblock(&mut self, client: &mut Client, error: Option<Error>, turn: &mut dyn Turn<'s>) {
        let is_replica_now = error == Some(error::client::UNBLOCKED_ROLE_CHANGE);
        match (client.wait(), error) {
            // Becoming a replica normally sends UNBLOCKED to waiting clients and closes them. But CLUSTER SETSLOT
            // causes that change itself when it gives away this node's last slot, and resharding tools must stay
            // connected. Run it again, so that it gets the error that they expect: SETSLOT is only for primaries.
            (Some(Wait::Replicated { .. }), _) if is_replica_now => return self.run_again(client, turn),
            (Some(Wait::Keys(entry)), error) if entry.ended_by(WaitState::Unblocked) => {
                answer_unserved(&mut self.executor, client, error);
            }
            (Some(wait), None) if wait.needs_acks() => {
                self.end_wait_for_acks(client, true, turn);
                return;
            }
            (Some(wait), Some(error)) if wait.needs_acks() => {
                let start = client.out.len();
                client.resume();
                reject(&self.executor, client, &error);
                client.end_request(start);
            }
            _ => return,
        }
        client.close_after_reply |= is_replica_now;
        self.process(client, Some(turn));
    }

    /// Replies to a command that another thread has completed, such as `SAVE`. The reply is held until the journal is
    /// durable up to `offset`.
    pub(super) fn end_action(
        &mut self,
        client: &mut Client,
        error: Option<Error>,
        offset: u64,
        turn: &mut dyn Turn<'s>,
    ) {
        let (Some(Wait::Action), start) = (client.wait(), client.out.len()) else { return };
        client.resume();
        match error {
            None => client.out.ok(),
            Some(error) => {
                self.executor.note_error(error.code());
                client.out.error(&error);
            }
        }
        client.end_request(start);
        client.write_offset = client.write_offset.max(offset);
        self.executor.hold_output(client, start, offset);
        self.process(client, Some(turn));
    }
}

/// Ends a client's wait, and returns it. If the client was blocked on keys and has not been served, [`sweep`] removes
/// it from their shards.
fn resume(executor: &mut Executor<'_>, client: &mut Client) -> Option<Wait> {
    let wait = client.resume()?;
    if let Wait::Keys(entry) = &wait {
        executor.pending.tombstones.push(entry.clone());
    }
    Some(wait)
}

/// Cancels the blocked or paused command of a client that has disconnected, so that no element is popped for it.
/// Earlier replies are still sent.
pub(super) fn cancel(executor: &mut Executor<'_>, client: &mut Client) {
    client.close_after_reply |= client.waits_long();
    if let Some(Wait::Keys(entry)) = client.wait()
        && (entry.end(WaitState::Killed) || entry.ended_by(WaitState::Killed))
    {
        resume(executor, client);
    }
}

/// Replies to a command that was blocked on keys: with `error`, or with the null reply of a timeout.
fn answer_unserved(executor: &mut Executor<'_>, client: &mut Client, error: Option<Error>) {
    let (Some(Wait::Keys(entry)), start) = (resume(executor, client), client.out.len()) else { return };
    count_call(executor, client, false);
    match error {
        Some(error) => reject(executor, client, &error),
        None => client.out.null_array(),
    }
    client.end_request(start);
    executor.charge_wait(&entry, client.out.len().saturating_sub(start));
}

/// Replies to a blocked command with an error, and counts it in `rejected_calls`.
fn reject(executor: &Executor<'_>, client: &mut Client, error: &Error) {
    let last = client.info.last_command.load(Ordering::Relaxed) as usize;
    if let Some(counters) = executor.counters.commands.get(last) {
        add(&counters.rejected, 1);
    }
    executor.note_error(error.code());
    client.out.error(error);
}

/// Updates the command statistics for a command that was blocked on keys.
fn count_call(executor: &Executor<'_>, client: &Client, failed: bool) {
    let last = client.info.last_command.load(Ordering::Relaxed) as usize;
    if let Some(counters) = executor.counters.commands.get(last) {
        add(&counters.calls, 1);
        add(&counters.failed, u64::from(failed));
        executor.counters.times.note(last, 0);
    }
    add(&executor.counters.processed, 1);
    crate::clients::count(&client.info.commands, 1);
}

/// Moves what other threads have queued for a client into its output buffer: push messages, and the reply to a blocked
/// command.
pub(crate) fn take_posts(executor: &mut Executor<'_>, client: &mut Client) {
    let mut served = subscriptions::hear_all(executor, client);
    while let Some(Served { reply, len, failed, offset, behind }) = served {
        if client.waits_for_keys()
            && let Some(Wait::Keys(entry)) = client.resume()
        {
            executor.charge_wait(&entry, len);
            count_call(executor, client, failed);
            executor.note_served(client, entry.args.as_args(), len);
            let start = client.out.len();
            client.out.bytes.link(reply);
            client.end_request(start);
            client.write_offset = offset;
            executor.hold_output(client, start, offset);
        }
        served = subscriptions::hear_posts(executor, client, behind);
    }
}

/// Removes stale entries of blocked clients and of `WATCH` from their shards. Never waits for a lock: a locked shard is
/// left for the next call.
#[inline]
pub fn sweep(executor: &mut Executor<'_>) {
    if !executor.pending.tombstones.is_empty() || !executor.pending.stale_watches.is_empty() {
        sweep_shards(executor);
    }
}

#[inline(never)]
fn sweep_shards(executor: &mut Executor<'_>) {
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    if executor.server.engine.gate.global_lock_wanted() {
        return;
    }
    if executor.lease.enter(&mut attempt) != Taken::Yes {
        return;
    }
    let map = executor.server.engine.map;
    let engine = executor.lease.engine();
    let with = |hash: u64, f: &mut dyn FnMut(&mut keyspace::Shard)| {
        let id = map.of(hash);
        match engine.shards.try_acquire(&[id], None) {
            Ok(mut held) => held.get_mut(id).map(f).is_some(),
            Err(_) => false,
        }
    };
    executor.lease.drop_shards();
    executor.pending.tombstones.retain(|entry| {
        let mut all = true;
        for key in entry.awaited() {
            all &= with(key.hash, &mut |shard| shard.waiting.leave(&key, entry));
        }
        !all
    });
    executor.pending.stale_watches.retain_mut(|set| {
        let flag = &set.flag;
        set.keys.retain(|key| !with(key.hash, &mut |shard| shard.watched.unwatch(key.db, &key.key(), flag)));
        !set.keys.is_empty()
    });
    executor.lease.release();
}

/// Removes all references to a client that is being closed.
pub fn forget(executor: &mut Executor<'_>, client: &mut Client) {
    if client.info.is(Flag::SlotImport) {
        executor.server.report_migration(::cluster::Report::Disconnected { client: client.id() });
    }
    if let Some(Wait::Keys(entry)) = resume(executor, client) {
        entry.end(WaitState::Killed);
    }
    client.request.finish();
    crate::run::transaction::discard(executor, client);
    subscriptions::unsubscribe_all(executor, client);
    subscriptions::leave_monitor(executor, client);
    executor.end_debugging(client);
    executor.server.tracker(executor.counters).end(client);
    executor.server.clients.memory.forget(&executor.server.engine.ledger, client);
    if executor.server.durability.is_on() {
        executor.server.durability.with(|state, _| state.detach(client.id()));
    }
    executor.pending.feeds.remove(&executor.server.feed_source(&executor.seen.latest().config), client.id());
    executor.server.clients.connected.remove(client.id());
}

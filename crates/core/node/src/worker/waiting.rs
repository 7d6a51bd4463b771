//! Clients that wait: for keys, for locks, for the end of a pause, for replicas; and how each wait ends.

use std::sync::atomic::Ordering;

use engine::lease::Taken;
use keyspace::{UnixMillis, WaitEntry, WaitState};
use resp::error::Error;
use session::{Client, Flag, Waiting};

use crate::run::subscriptions;
use crate::run::subscriptions::Served;
use crate::run::{Executor, OwnTask};
use stats::add;

/// When a client's wait is over by itself.
pub fn deadline(client: &Client) -> Option<UnixMillis> {
    match &client.waiting {
        Waiting::Keys(entry) => entry.deadline,
        Waiting::Replicas { deadline, .. }
        | Waiting::Durable { deadline, .. }
        | Waiting::Condition { deadline, .. }
        | Waiting::Replicated { deadline, .. } => *deadline,
        Waiting::Reader(until) => Some(*until),
        Waiting::Parked(_) => client.retry_at,
        _ => None,
    }
}

/// Takes a client out of its wait for keys, which has been ended.
pub fn leave(client: &mut Client) {
    client.waiting = Waiting::No;
    client.info.set(Flag::Blocked, false);
    if let Some(entry) = client.info.wait.lock().take() {
        client.info.deregister(entry.bytes());
    }
}

/// Ends the wait for keys of a client whose peer has closed, so that no element is popped for it. Earlier replies are
/// still sent.
pub(super) fn cancel(executor: &mut Executor<'_>, client: &mut Client) {
    if let Waiting::Keys(entry) = &client.waiting
        && entry.end(WaitState::Killed)
    {
        executor.pending.tombstones.push(entry.clone());
        leave(client);
        client.close_after_reply = true;
    }
}

/// A command that waits to be carried out runs now, if there is one, and finds for itself what a change of role means for it: a
/// manager that has taken the last slot from this node hears that it is a replica, and not that its connection has ended.
pub fn begin_again(client: &mut Client) -> bool {
    let Waiting::Replicated { args, .. } = &mut client.waiting else { return false };
    client.waiting = Waiting::Parked(std::mem::take(args));
    client.replicated = true;
    true
}

/// CLIENT UNBLOCK or a change of role has ended the wait: answers it. False when it was not so.
pub fn unblocked(executor: &mut Executor<'_>, client: &mut Client, error: Option<Error>) -> bool {
    match &client.waiting {
        Waiting::Keys(entry) if entry.ended_by(WaitState::Unblocked) => {
            let entry = entry.clone();
            in_vain(executor, client, &entry, error);
            executor.pending.tombstones.push(entry);
            true
        }
        Waiting::Replicas { .. } | Waiting::Durable { .. } | Waiting::Condition { .. } | Waiting::Replicated { .. } => {
            match error {
                None => crate::replication::wait::is_over(executor, client, true),
                Some(error) => {
                    client.waiting = Waiting::No;
                    client.info.set(Flag::Blocked, false);
                    note_rejected(executor, client);
                    executor.note_error(error.code());
                    let start = client.out.len();
                    client.out.error(&error);
                    client.finish_reply(start);
                    true
                }
            }
        }
        _ => false,
    }
}

/// The time has come at which a command that waits for keys is to be run again: true if it is parked for that now.
pub fn run_again(executor: &mut Executor<'_>, client: &mut Client) -> bool {
    let entry = match &client.waiting {
        Waiting::Parked(_) => return true,
        Waiting::Keys(entry) if entry.begins_again && entry.end(WaitState::TimedOut) => entry.clone(),
        _ => return false,
    };
    leave(client);
    client.waiting = Waiting::Parked(entry.args.clone());
    executor.pending.tombstones.push(entry);
    true
}

/// A command that had begun to wait was not let end.
fn note_rejected(executor: &Executor<'_>, client: &Client) {
    let last = client.info.last_command.load(Ordering::Relaxed) as usize;
    if let Some(counters) = executor.counters.commands.get(last) {
        add(&counters.rejected, 1);
    }
}

/// A command that had begun to wait was served with an error: its group of readers is gone.
fn count_failure(executor: &Executor<'_>, client: &Client) {
    let last = client.info.last_command.load(Ordering::Relaxed) as usize;
    if let Some(counters) = executor.counters.commands.get(last) {
        add(&counters.failed, 1);
    }
}

/// Counts the command of a client whose wait for keys has ended.
pub fn count(executor: &Executor<'_>, client: &Client) {
    let last = client.info.last_command.load(Ordering::Relaxed) as usize;
    if let Some(counters) = executor.counters.commands.get(last) {
        add(&counters.calls, 1);
        executor.counters.times.note(last, 0);
    }
    add(&executor.counters.processed, 1);
    crate::clients::count(&client.info.commands, 1);
}

/// Takes over what others have for a client, and the sending of it.
pub(crate) fn take_posts(executor: &mut Executor<'_>, client: &mut Client) {
    let mut served = subscriptions::hear_all(executor, client);
    while let Some(mut reply) = served {
        let behind = std::mem::take(&mut reply.behind);
        take_reply(executor, client, reply);
        served = subscriptions::hear_posts(executor, client, behind);
    }
}

/// Takes over the reply to a command that was blocked.
fn take_reply(executor: &mut Executor<'_>, client: &mut Client, served: Served) {
    let Served { reply, len, failed, offset, .. } = served;
    let Waiting::Keys(entry) = &client.waiting else { return };
    let entry = entry.clone();
    executor.charge_wait(&entry, len);
    count(executor, client);
    leave(client);
    executor.note_served(client, entry.args.as_args(), len);
    if failed {
        count_failure(executor, client);
    }
    let start = client.out.len();
    client.out.bytes.link(reply);
    client.finish_reply(start);
    client.write_offset = offset;
    executor.hold_output(client, start, offset);
}

fn in_vain(executor: &Executor<'_>, client: &mut Client, entry: &WaitEntry, error: Option<Error>) {
    let start = client.out.len();
    count(executor, client);
    match error {
        Some(e) => {
            note_rejected(executor, client);
            executor.note_error(e.code());
            client.out.error(&e);
        }
        None => client.out.null_array(),
    }
    leave(client);
    client.finish_reply(start);
    executor.charge_wait(entry, client.out.len().saturating_sub(start));
}

/// Ends a wait for keys as `who`, with an error or with what a wait in vain answers. False when another party has it.
pub fn end_wait(executor: &mut Executor<'_>, client: &mut Client, who: WaitState, error: Option<Error>) -> bool {
    let Waiting::Keys(entry) = &client.waiting else { return false };
    if !entry.end(who) {
        return false;
    }
    let entry = entry.clone();
    in_vain(executor, client, &entry, error);
    executor.pending.tombstones.push(entry);
    true
}

/// Removes what ended waits and ended watches have left in shards. Tries only: what is taken now is swept next time.
pub fn sweep(executor: &mut Executor<'_>) {
    if executor.pending.tombstones.is_empty() && executor.pending.stale_watches.is_empty() {
        return;
    }
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    if executor.server.engine.gate.global_lock_wanted() {
        return;
    }
    if executor.lease.enter(&mut attempt) != Taken::Yes {
        return;
    }
    let map = executor.server.engine.map;
    let engine = executor.lease.engine();
    let with = |name: &[u8], f: &mut dyn FnMut(&mut keyspace::Shard)| {
        let id = map.of_key(name);
        match engine.shards.try_acquire(&[id], None) {
            Ok(mut held) => held.get_mut(id).map(f).is_some(),
            Err(_) => false,
        }
    };
    executor.lease.drop_shards();
    executor.pending.tombstones.retain(|entry| {
        let mut all = true;
        for name in entry.keys.awaited() {
            all &= with(name, &mut |shard| shard.waiting.leave(entry.db, name, entry));
        }
        !all
    });
    executor.pending.stale_watches.retain_mut(|set| {
        let flag = &set.flag;
        set.keys.retain(|(db, name)| !with(name, &mut |shard| shard.watched.unwatch(*db, name, flag)));
        !set.keys.is_empty()
    });
    executor.lease.release();
}

/// Takes a client out of everything that may still know it; it is about to be closed.
pub fn forget(executor: &mut Executor<'_>, client: &mut Client) {
    if client.info.is(Flag::SlotImport) {
        executor.server.report_migration(::cluster::Report::Disconnected { client: client.id() });
    }
    if let Waiting::Keys(entry) = &client.waiting {
        entry.end(WaitState::Killed);
        executor.pending.tombstones.push(entry.clone());
    }
    leave(client);
    client.attempt.reset();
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

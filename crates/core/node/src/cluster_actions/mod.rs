//! Applies the decisions of the cluster's state machine to the role, the keys and the clients. Crate `cluster-driver` runs its links.

mod barrier;
mod handle;

use std::sync::Arc;

use ::cluster::{Action, Due, Event, Fitness, Hold, Loaded, Report, SlotSet, Task, View};
use command::registry::Lookup;
use command::row::Flags;
use journal::History;
use keyspace::UnixMillis;
use session::{Flag, Message};

pub use self::barrier::{Safety, Wait};
pub use self::handle::{BusHandle, BusLocks};
use crate::cluster::notes::Note;
use crate::cluster::{ClusterNode, route};
use crate::control::{Control, Pause, PauseReason, Role, UnsavedSlots};
use crate::replication::role::change_role;
use crate::run::Executor;
use crate::run::effects::subscriptions::deliver_shard;
use crate::server::Server;
use crate::server::counted_memory::counted;
use crate::slot_keys;
use platform::replication_id;

/// Carries out what the cluster's machine has asked for, up to the first action for which the lease would need the
/// global lock and has not got it. True when nothing is left; else the control thread is to be woken, which gets it.
pub fn carry_out(executor: &mut Executor<'_>) -> bool {
    let server = executor.server;
    let Some(node) = &server.cluster else { return true };
    let (is_global, is_pinned) = (executor.lease.global().is_some(), executor.lease.pin_journal());
    // Pongs and votes are queued behind a new view, and must not wait until a replica has applied its lag.
    let has_lock_for = |action: &Action| is_pinned || is_global && matches!(action, Action::ViewChanged(_));
    node.drain(has_lock_for, |action| carry(executor, node, action), || server.host.wake_control())
}

fn carry(executor: &mut Executor<'_>, node: &ClusterNode, action: Action) {
    let server = executor.server;
    let now = server.engine.now();
    let disk = &*server.files.thread;
    if changes_data(&action) {
        disk.add_fence(node.promise_pass(), server.journal.end().0);
    }
    match action {
        Action::SaveConfig { .. } => executor.await_files(node.config_changed(disk, now, Due::Promise)),
        Action::ConfigChanged { by } => executor.await_files(node.config_changed(disk, now, by)),
        Action::RefreshConfig => node.refresh_config(disk),
        Action::Log { level, text } => {
            server.host.log(level, &text);
        }
        Action::DeliverPublish { channel, message, sharded } => {
            match sharded {
                true => deliver_shard(server, executor.counters, &channel, &message, 0),
                false => crate::run::effects::hooks::publish(server, executor.counters, &channel, &message, 0),
            };
        }
        Action::ViewChanged(view) => take_view(executor, node, view),
        Action::Follow { ip, port, resync } => {
            if resync {
                slot_keys::leave_shard(executor);
                server.durability.with(|state, at| state.member.discard_copy(at.now));
                // Nobody knows this name: the primary cannot but send everything.
                server.journal.set_history(History::new(replication_id(&*server.host)));
                server.replication.with(|state| state.set_hollow(true));
            }
            let host = String::from_utf8_lossy(&ip).into_owned();
            change_role(executor, Role::Replica { host, port, online: false });
        }
        Action::Lead => {
            if executor.control().is_replica() {
                change_role(executor, Role::Primary);
            }
            server.replication.with(|state| state.set_hollow(false));
            let view = node.view();
            slot_keys::bring_back(executor, |slot| view.is_mine(slot));
            let held = slot_keys::held_slots(executor);
            node.with(|machine, out| machine.adopt(node.now(), &held, out));
        }
        Action::PauseWrites { until } => {
            executor.publish_control(|control| control.begin_pause(PauseReason::Failover, Pause::Writes, until));
            let offset = server.journal.end().0;
            node.tell(Event::WritesPaused { offset });
        }
        Action::Unpause => executor.publish_control(|control| control.end_pause(PauseReason::Failover)),
        Action::DropSlotKeys { slots } => slot_keys::discard_slots(executor, &slots, true),
        Action::Migration(Task::Propagate(record)) => {
            slot_keys::propagate_note(executor, &Note::Migration(Box::new(record)))
        }
        Action::SetAside { slots, owner } => slot_keys::lose_slots(executor, &slots, owner),
        Action::JournalSetAside { slots, owner } => {
            slots.iter().for_each(|slot| slot_keys::set_aside_and_warn(executor, slot, owner));
        }
        Action::Settle if may_append(&executor.control()) => {
            let keys = slot_keys::HeldKeys::of(executor);
            node.with(|machine, out| machine.settle(node.now(), &keys, out));
        }
        Action::Settle => {}
        Action::Recheck => server.recheck(),
        Action::FlushAll => flush_all(executor),
        Action::DropShardChannels { slots } => {
            let lost = server.pubsub.take_shard_channels(|name| slots.contains(::cluster::Slot::of(name)));
            for (channel, who) in lost {
                let channel = channel.clone();
                server.clients.mailboxes[who.thread].post(Message::ShardLost { client: who.client, channel });
            }
        }
        Action::Connect { .. } | Action::Close { .. } | Action::Send { .. } | Action::Migration(_) => {}
    }
}

/// The state machine's copy of the read lease may be a turn old.
fn may_append(control: &Control) -> bool {
    !control.is_replica() && (!control.authority.awaits_commits() || control.authority.leads())
}

/// Whether the AOF and replicas must not see the action's effects before `nodes.conf` has its cause.
fn changes_data(action: &Action) -> bool {
    use Action::{DropSlotKeys, FlushAll, Follow, JournalSetAside, Lead, Migration, SetAside};
    matches!(
        action,
        Follow { .. } | Lead | DropSlotKeys { .. } | SetAside { .. } | JournalSetAside { .. } | FlushAll | Migration(_)
    )
}

/// The slots of `view` that `nodes.conf` may not show as this node's yet.
fn unsaved_slots(server: &Server, node: &ClusterNode, control: &Control, view: &View) -> Option<Arc<UnsavedSlots>> {
    let (disk, pass) = (&server.files.thread, node.promise_pass());
    let before = control.cluster.as_ref().filter(|_| pass > disk.done())?;
    let mut slots = view.slots_of(view.my_index()).difference(&before.slots_of(before.my_index()));
    if slots.is_empty() {
        return control.unsaved_slots.clone();
    }
    if let Some(earlier) = control.unsaved_slots.as_deref().and_then(UnsavedSlots::get) {
        slots.unite(earlier);
    }
    Some(Arc::new(UnsavedSlots { slots, pass, disk: disk.clone() }))
}

/// A replica leaves its shard, by `CLUSTER RESET` or `CLUSTER REPLICATE NO ONE`, and becomes an empty primary.
fn flush_all(executor: &mut Executor<'_>) {
    let server = executor.server;
    let keys = server.engine.counts().values().map(|tally| tally.keys as u64).sum();
    server.durability.with(|state, at| state.member.discard_copy(at.now));
    server.persistence.cancel_flushed();
    crate::import::flush(executor);
    server.report_migration(Report::Flushed { slots: None });
    server.journal.set_history(History::new(replication_id(&*server.host)));
    server.disconnect_replicas();
    // Only a primary may append to the journal, and the AOF must not bring the keys back.
    if executor.control().is_replica() {
        change_role(executor, Role::Primary);
    }
    slot_keys::drop_aside(executor);
    slot_keys::propagate_flush(executor, keys);
}

fn take_view(executor: &mut Executor<'_>, node: &ClusterNode, view: Arc<View>) {
    let server = executor.server;
    let before = executor.control().cluster.clone();
    let unsaved = unsaved_slots(server, node, &executor.control(), &view);
    executor.publish_control(|control| (control.cluster, control.unsaved_slots) = (Some(view.clone()), unsaved));
    if before.is_none_or(|before| !before.has_same_handovers(&view)) {
        follow_migrations(executor, &view);
    }
    node.view_installed();
    // What a replica writes into its journal, its primary has not written: keys come back when it leads.
    if node.aside.slots() > 0 && !executor.control().is_replica() {
        slot_keys::bring_back(executor, |slot| view.is_mine(slot));
    }
    node.stats.keep(|slot| view.is_my_shards(slot));
    for info in server.clients.connected.all() {
        if !info.is(Flag::Blocked) {
            continue;
        }
        let Some(entry) = info.wait.lock().clone() else { continue };
        let Some(key) = entry.awaited().next().map(|key| key.bytes) else { continue };
        let writes = match server.registry.lookup(&entry.args.as_args()) {
            Lookup::Found(id) => server.registry.row(id).has(Flags::WRITE),
            _ => true,
        };
        let waits =
            route::Blocked { key, read_only: info.is(Flag::ReadOnly), writes, asker: crate::cluster::asker(&info) };
        if let Some(error) = route::blocked(&view, &waits) {
            server.unblock(&info, Some(error));
        }
    }
}

/// Hides the slots that are being imported, protects paused ones, and lets the clients that wait for them try again.
fn follow_migrations(executor: &mut Executor<'_>, view: &View) {
    let (mut importing, mut paused) = (SlotSet::new(), SlotSet::new());
    for job in view.jobs() {
        if job.import.is_some() {
            importing.unite(&job.slots);
        } else if job.hold > Some(Hold::Throttled) {
            paused.unite(&job.slots);
        }
    }
    for (id, shard) in (0..).map(keyspace::ShardId).zip(executor.lease.all_shards()) {
        shard.set_migrating(id, &importing, &paused);
    }
    executor.server.recheck();
}

/// The data are loaded: tells the machine in which slots there are keys. The lease has the global lock.
fn data_loaded(executor: &mut Executor<'_>, loaded_offset: u64) {
    let server = executor.server;
    let Some(node) = &server.cluster else { return };
    let is_primary = !executor.control().is_replica();
    // After the offset of its snapshot, a primary has only the deletions of keys that expired meanwhile.
    let offset = match server.journal.history().second() {
        Some((_, saved)) if is_primary && !executor.control().config.aof.appendonly => saved.0,
        _ => loaded_offset,
    };
    if is_primary && node.aside.slots() > 0 {
        let view = node.view();
        slot_keys::bring_back(executor, |slot| view.is_mine(slot));
    }
    let held = slot_keys::held_slots(executor);
    let saved_at = UnixMillis(server.persistence.loading.figures().saved_at.saturating_mul(1000));
    let saved_at = (!executor.control().config.aof.appendonly).then_some(saved_at);
    let now = node.now();
    node.with(|machine, out| {
        machine.handle(now, Event::Replication(standing(server)), out);
        machine.loaded(now, Loaded { offset, slots: &held, saved_at }, out);
        if is_primary {
            machine.adopt(now, &held, out);
        }
    });
    carry_out(executor);
}

/// How replication stands, as the machine wants to know it.
pub fn standing(server: &Server) -> ::cluster::Replication {
    use ::cluster::{PrimaryLink, Replication};
    let (link, hollow) = server.replication.with(|state| (state.link(), state.is_hollow()));
    let control = server.control.load();
    let loads = link.stage == replication::LinkStage::Sync && (control.loading || control.async_loading);
    let link = match link.stage {
        replication::LinkStage::Connected => PrimaryLink::Up { heard: UnixMillis(link.last_io) },
        _ => PrimaryLink::Down,
    };
    // Whoever has no version of the data has no offset, whatever the journal was at.
    let end = if hollow { 0 } else { server.journal.end().0 };
    let data_offset = match end.saturating_sub(server.replication.keepalive_bytes()) {
        _ if server.watched.with(|monitored| monitored.has_only_leftover()) => 0,
        // A primary's offset stays 0 until it has a replica, so a first full sync can bring keys at offset 0.
        0 if !hollow => u64::from(server.engine.counts().values().any(|tally| tally.keys > 0)),
        offset => offset,
    };
    let is_shutting_down = server.life.shutdown.is_under_way();
    let users = control.users.digest();
    let fitness = fitness(server, &control);
    Replication { offset: if loads { 0 } else { end }, data_offset, link, hollow, is_shutting_down, users, fitness }
}

fn fitness(server: &Server, control: &Control) -> Fitness {
    let (memory, replication) = (&control.config.memory, &control.config.replication);
    let memory_limit = control.config.memory_limit();
    // This runs for every packet, and only a replica that spreads primaries reads the figure.
    let is_measured = control.config.cluster.spread_primaries && control.is_replica() && memory_limit != 0;
    Fitness {
        memory_limit,
        memory_policy: memory.maxmemory_policy as u8,
        memory_used: if is_measured { counted(server) } else { 0 },
        min_replicas: if replication.min_replicas_max_lag > 0 { replication.min_replicas_to_write as usize } else { 0 },
        has_disk_error: control.refuses_unsaved() || control.aof_fault().is_some(),
    }
}

/// Reports that to the state machine. It must precede the machine's other events.
pub fn note_standing(server: &Server) {
    if let Some(node) = &server.cluster {
        node.tell(Event::Replication(standing(server)));
    }
}

/// The periodic work for keys that were set aside.
pub fn tick_aside(executor: &mut Executor<'_>) {
    let server = executor.server;
    let Some(node) = &server.cluster else { return };
    let durable = || server.persistence.aof.durable_offset();
    if node.aside.tick(&executor.control(), server.engine.now(), &*server.host, durable) {
        server.persistence.jobs.submit(persistence::save::Job::SetAside);
    }
}

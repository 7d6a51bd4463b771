//! The keys of slots: how many there are, what becomes of them when their slot goes.
//!
//! A slot that a command gives away takes its keys along (they were migrated, or the command says that they go). A slot
//! that gossip alone gives to another node may be ours again a moment later, when the node that claims it turns out to
//! have come back from the dead; Redis deletes the keys at once. Here they are set *aside*: no longer served, not in DBSIZE,
//! counted in memory, and put back when the slot becomes this node's own again (`aside.rs`).
//!
//! Under `durability replicated` only the log changes the data, because the node that receives a claim may have been replaced.
//! Gossip moves no key (`lose_slots`) and nothing is put back. The shard's slot entries decide instead. The keys of a slot that
//! was lost before it had an entry stay in the keyspace until the slot returns or is imported.

use std::cell::RefCell;

use ::cluster::{NodeId, Slot, SlotSet};
use engine::operation::{Operation, Scratch};
use keyspace::shadow::{self, Layer};
use keyspace::{Changed, Changes, DbIndex, Shard, View};
use rdb::Version;
use rdb::encode::Form;
use structures::number;
use value::ItemText;

use crate::cluster::notes::Note;
use crate::feature::Event;
use crate::run::effects::hooks::NodeHooks;
use crate::run::{Executor, Purpose};
use crate::server::LogLevel;

/// What the machine may ask of the data, by an operation that is alone.
pub struct HeldKeys<'a>(RefCell<Vec<&'a mut Shard>>);

impl<'a> HeldKeys<'a> {
    /// The keys of the shards that a lease holds.
    pub fn of<'s>(executor: &'a mut Executor<'s>) -> Self {
        HeldKeys(RefCell::new(executor.lease.all_shards().collect()))
    }
}

impl ::cluster::Keys for HeldKeys<'_> {
    fn count(&self, slot: Slot) -> u64 {
        // A shard that does not have the slot knows no key of it.
        let shards = self.0.borrow();
        let at = slot.index() % shards.len().max(1);
        shards.get(at).map_or(0, |shard| shard.present().map(|(_, db)| db.slot_len(slot.number()) as u64).sum())
    }

    fn is_empty(&self) -> bool {
        self.0.borrow().iter().all(|shard| (0..shard.databases() as u16).all(|db| shard.db(DbIndex(db)).is_empty()))
    }
}

/// The slots in which there are keys. The lease has the global lock.
pub fn held_slots(executor: &mut Executor<'_>) -> SlotSet {
    let mut held = SlotSet::new();
    for (at, shard) in executor.lease.all_shards().enumerate() {
        let id = keyspace::ShardId(at as u16);
        for db in (0..shard.databases() as u16).map(DbIndex) {
            shard.db(db).slots(id).filter_map(Slot::new).for_each(|slot| {
                held.insert(slot);
            });
        }
    }
    held
}

/// Deletes the keys of a slot one by one, with a keyspace notification for each, and journals nothing. The lease has the
/// global lock.
pub fn drop_slot(executor: &mut Executor<'_>, slot: Slot) {
    let control = executor.control();
    let map = executor.server.engine.map;
    for db in (0..control.env.databases).map(DbIndex) {
        let Some(shard) = executor.lease.shard_mut(map.of_slot(slot.number())) else { continue };
        let names: Vec<Box<[u8]>> = shard.db(db).slot_views(slot.number()).map(|view| view.key().into()).collect();
        if names.is_empty() {
            continue;
        }
        delete_keys(executor, &control, db, &names);
    }
    if executor.server.features.shadows.is_some() {
        // Their shadows.
        discard_slots(executor, &[slot].into_iter().collect(), false);
    }
}

/// Deletes the keys of whole slots, those set aside too, and frees them in the background. The keys are visited only if
/// clients track some or a replica is too old for `CLUSTER FLUSHSLOT`. The lease has the global lock.
pub fn discard_slots(executor: &mut Executor<'_>, slots: &SlotSet, propagates: bool) {
    let server = executor.server;
    let Some(node) = &server.cluster else { return };
    let logs = propagates && server.journal.is_awake() && !executor.control().is_replica();
    let is_old = |replica: &replication::Replica| replica.announced().port != 0 && !replica.announced().takes_over();
    let logs_keys = logs && server.replication.with(|state| state.replicas().iter().any(is_old));
    let (mut scratch, mut changes, mut garbage) = (Scratch::default(), Changes::default(), Vec::new());
    scratch.begin();

    server.notify(Event::SlotsDropped(slots));
    let databases = usize::from(executor.control().env.databases);
    let mut by_shard = vec![Vec::new(); server.engine.map.shards()];
    slots.iter().for_each(|slot| by_shard[server.engine.map.of_slot(slot.number()).index()].push(slot.number()));
    for (shard, mut slots) in executor.lease.all_shards().zip(by_shard) {
        let dbs: Vec<DbIndex> = shard.present().filter(|(_, keys)| !keys.is_empty()).map(|(db, _)| db).collect();
        slots.retain(|slot| dbs.iter().any(|db| shard.db(*db).slot_len(*slot) > 0));
        for slot in slots.iter().filter(|_| logs && !logs_keys) {
            scratch.log(DbIndex(0), &[b"CLUSTER", b"FLUSHSLOT", &number::int((*slot).into()), b"ASYNC"], false);
        }
        for db in dbs {
            garbage.extend(shard.discard_slots(db, &slots, |watched, keys| {
                match Layer::of(db, databases) {
                    Layer::Keys => {}
                    Layer::Shadows(db) if logs_keys => {
                        let log = |view: View<'_>| {
                            scratch.log(db, &journal::Record::command(&shadow::Note::removal(&view.key())), false)
                        };
                        return keys.views().for_each(log);
                    }
                    Layer::Shadows(_) | Layer::Indexes => return,
                }
                scratch.count_dirty(keys.len() as u64);
                if logs_keys {
                    keys.views().for_each(|view| scratch.log(db, &[b"UNLINK", &view.key()], false));
                }
                if server.engine.tells_all() || !watched.tracked.is_empty() {
                    let changed = keys.views().map(|view| (watched.tracked.take(&view.key()), view));
                    let changed = changed.filter(|(readers, _)| server.engine.tells_all() || !readers.is_empty());
                    changes.keys.extend(changed.map(|(readers, view)| Changed {
                        name: (*view.key()).into(),
                        readers,
                        by_itself: true,
                    }));
                }
            }));
        }
    }
    for aside in node.aside.told().iter().filter(|aside| logs && slots.contains(aside.slot)) {
        log_note(&mut scratch, DbIndex(0), &Note::PutBack(aside.slot));
    }
    node.aside.drop_slots(&*server.host, |slot| slots.contains(slot));
    server.host.free_dbs(garbage);
    server.tracker(executor.counters).tell(changes, 0, 0);
    commit_moves(executor, scratch);
}

/// Journals that a primary has deleted all of its `keys` without a command. The lease has the global lock.
pub(crate) fn propagate_flush(executor: &mut Executor<'_>, keys: u64) {
    let mut scratch = Scratch::default();
    scratch.begin();
    scratch.count_dirty(keys);
    if executor.server.journal.is_awake() {
        scratch.log(DbIndex(0), &[b"FLUSHALL"], false);
    }
    commit_moves(executor, scratch);
}

/// Appends a note to the journal of a primary. The lease has the global lock.
pub(crate) fn propagate_note(executor: &mut Executor<'_>, note: &Note) {
    if executor.server.journal.is_awake() && !executor.control().is_replica() {
        let mut scratch = Scratch::default();
        scratch.begin();
        log_note(&mut scratch, DbIndex(0), note);
        commit_moves(executor, scratch);
    }
}

/// Whether only the log may change the keys. That holds in every mode while the files are loaded: the keys are incomplete, and
/// it is not yet known whether a roster binds this node. The slots are compared with the keys after the load.
fn follows_log(executor: &mut Executor<'_>) -> bool {
    executor.server.durability.is_on() || executor.control().recovering
}

/// Gossip has given these slots of a primary to `owner`. The lease has the global lock.
pub(crate) fn lose_slots(executor: &mut Executor<'_>, slots: &SlotSet, owner: Option<NodeId>) {
    let server = executor.server;
    // A site deletes the keys, since the other sites have them.
    if !follows_log(executor) || server.features.shadows.is_some() {
        return slots.iter().for_each(|slot| set_aside_and_warn(executor, slot, owner));
    }
    let held: SlotSet = held_slots(executor).iter().filter(|slot| slots.contains(*slot)).collect();
    let foreign = server.cluster.as_ref().map(|node| node.ask(|machine| machine.foreign_slots(&held)));
    if let Some([(slot, owner), more @ ..]) = foreign.as_deref() {
        let text = format!(
            "Node {owner} claims slot {slot} and {} more in which this node has keys. They are not served, and stay in \
             the dataset until the slot returns or is imported",
            more.len()
        );
        server.host.log(LogLevel::Warning, &text);
    }
}

/// A primary begins to import a slot key by key. The keys that it has kept since it lost the slot would mix with the newer
/// ones of the source, so they are set aside. The lease has the global lock.
pub fn clear_for_import(executor: &mut Executor<'_>, slot: Slot, source: NodeId) {
    let Some(node) = &executor.server.cluster else { return };
    if node.ask(|machine| machine.has_lost(slot)) {
        set_aside_and_warn(executor, slot, Some(source));
    }
}

/// The node is about to replicate another shard. A durable primary that has lost its last slot keeps a copy of its keys,
/// which the full sync would delete. The lease has the global lock.
pub(crate) fn leave_shard(executor: &mut Executor<'_>) {
    if follows_log(executor) && !executor.control().is_replica() {
        held_slots(executor).iter().for_each(|slot| set_aside_and_warn(executor, slot, None));
    }
}

pub(crate) fn set_aside_and_warn(executor: &mut Executor<'_>, slot: Slot, owner: Option<NodeId>) {
    let server = executor.server;
    let (host, keys) = (&server.host, set_aside(executor, slot, owner, true));
    if keys > 0 {
        host.log(LogLevel::Notice, &log_text::cluster_node::dirty_slot(slot.number()));
        host.log(LogLevel::Warning, &log_text::cluster_node::set_aside(slot.number(), keys));
    }
}

/// Takes the keys of a slot that this node has claimed out of the keyspace. They are not deleted, only not served.
/// With `logs`, this is journaled for replicas and the AOF (`notes.rs`). The lease has the global lock.
pub fn set_aside(executor: &mut Executor<'_>, slot: Slot, owner: Option<NodeId>, logs: bool) -> usize {
    let Some(node) = &executor.server.cluster else { return 0 };
    if executor.server.features.shadows.is_some() {
        // Keys that were put back later would undo the deletes of the meantime. They come from the other sites instead.
        let shard = executor.lease.shard(executor.server.engine.map.of_slot(slot.number()));
        let dbs = shard.into_iter().flat_map(|shard| (0..shard.databases() as u16).map(|db| shard.db(DbIndex(db))));
        let keys: usize = dbs.map(|db| db.slot_len(slot.number())).sum();
        if keys > 0 {
            let text = format!(
                "{keys} keys of slot {}, which another node claims, are deleted. That node gets them from the other \
                 sites, except for writes that no other site has received",
                slot.number()
            );
            executor.server.host.log(LogLevel::Warning, &text);
        }
        discard_slots(executor, &[slot].into_iter().collect(), logs);
        return 0;
    }
    let (map, now) = (executor.server.engine.map, executor.server.engine.now());
    let (mut count, mut garbage) = (0, Vec::new());
    let mut changes = Changes::default();
    let mut scratch = Scratch::default();
    scratch.begin();
    let logs = logs && executor.server.journal.is_awake();
    let Some(shard) = executor.lease.shard_mut(map.of_slot(slot.number())) else { return 0 };
    for db in (0..shard.databases() as u16).map(DbIndex) {
        if let Some(keys) = shard.take_slot(db, slot.number()) {
            if !shard.watched.tracked.is_empty() {
                for view in keys.views() {
                    let readers = shard.watched.tracked.take(&view.key());
                    changes.keys.push(Changed { name: (*view.key()).into(), readers, by_itself: true });
                }
            }
            if logs && count == 0 {
                log_note(&mut scratch, db, &Note::SetAside(slot, owner));
            }
            if logs {
                keys.views().for_each(|view| scratch.log(db, &[b"DEL", &view.key()], false));
            }
            count += keys.len();
            garbage.extend(node.aside.put(slot, db, keys, now, owner));
        }
    }
    executor.server.host.free_dbs(garbage);
    executor.server.tracker(executor.counters).tell(changes, 0, 0);
    if logs && count > 0 {
        commit_moves(executor, scratch);
    }
    count
}

/// Does to the keys that are set aside what the primary, or an earlier life, has done to its own.
pub(crate) fn obey_note(executor: &mut Executor<'_>, note: Note) {
    match note {
        Note::SetAside(slot, owner) => {
            set_aside(executor, slot, owner, false);
        }
        Note::PutBack(slot) => {
            if let Some(node) = &executor.server.cluster {
                node.aside.drop_slots(&*executor.server.host, |other| other == slot);
            }
        }
        Note::Migration(record) => match &executor.server.cluster {
            Some(node) if executor.op.purpose == Purpose::Replay => node.load_migration_record(*record),
            Some(node) => node.with(|machine, out| machine.follow_migration(node.now(), *record, out)),
            None => {}
        },
    }
}

/// Logs what was done to whole slots, each record an operation of its own.
fn commit_moves(executor: &mut Executor<'_>, mut scratch: Scratch) {
    let control = executor.control();
    let mut operation = Operation::resume(
        executor.lease.space(DbIndex(0)),
        &*executor.server.journal,
        &mut scratch,
        &mut executor.random,
    );
    operation.unframed();
    let mut hooks =
        NodeHooks { server: executor.server, control: &control, counters: executor.counters, actor: executor.op.actor };
    let committed = operation.commit(&mut hooks);
    executor.hold(committed.hold);
}

/// Puts keys that were set aside back, for the slots that are this node's own again, and forgets those of slots that
/// have keys already. Replicas and the append-only file are told, and a snapshot under way, which would be complete
/// without them, is given up. The lease has the global lock.
pub fn bring_back(executor: &mut Executor<'_>, is_mine: impl Fn(Slot) -> bool) {
    let Some(node) = &executor.server.cluster else { return };
    let map = executor.server.engine.map;
    let (mut garbage, mut count) = (Vec::new(), 0);
    let mut scratch = Scratch::default();
    scratch.begin();
    let logs = executor.server.journal.is_awake();
    // The log may have deleted these keys since, and a full sync or a cut would hide that from this copy.
    if follows_log(executor) || !node.aside.has_any(&is_mine) {
        return;
    }
    // First, so that a snapshot which fails for want of these keys is known to be given up, and is begun anew.
    executor.server.persistence.restart_save();
    let taken = node.aside.take_slots(is_mine);
    let mut noted = None;
    for (slot, db, keys) in taken {
        if logs && noted.replace(slot) != Some(slot) {
            log_note(&mut scratch, db, &Note::PutBack(slot));
        }
        match executor.lease.shard_mut(map.of_slot(slot.number())) {
            Some(shard) if shard.db(db).slot_len(slot.number()) == 0 => {
                if logs {
                    keys.views().for_each(|view| log_restore(&mut scratch, db, &view));
                }
                count += keys.len();
                shard.put_slot(db, slot.number(), keys);
            }
            _ => garbage.push(keys),
        }
    }
    executor.server.host.free_dbs(garbage);
    scratch.count_dirty(count as u64);
    commit_moves(executor, scratch);
    node.aside.note_put_back(executor.server.journal.end().0);
    if count > 0 {
        executor.server.host.log(LogLevel::Notice, &log_text::cluster_node::put_back(count));
    }
}

/// Drops everything that is aside, and tells replicas and the append-only file. The lease has the global lock.
pub fn drop_aside(executor: &mut Executor<'_>) {
    let Some(node) = &executor.server.cluster else { return };
    let told = node.aside.told();
    node.aside.drop_slots(&*executor.server.host, |_| true);
    if told.is_empty() || !executor.server.journal.is_awake() {
        return;
    }
    let mut scratch = Scratch::default();
    scratch.begin();
    for one in told {
        log_note(&mut scratch, DbIndex(0), &Note::PutBack(one.slot));
    }
    commit_moves(executor, scratch);
}

/// The names of the keys that a slot has in one database. On an active-active site deleted keys are among them until their
/// tombstones are collected, so that a resharding moves those too. The lease holds the slot's shard.
pub fn slot_names<'e>(executor: &'e Executor<'_>, db: DbIndex, slot: Slot) -> impl Iterator<Item = ItemText<'e>> {
    let shard = executor.lease.shard(executor.server.engine.map.of_slot(slot.number()));
    let keys = shard.into_iter().flat_map(move |shard| shard.db(db).slot_views(slot.number()));
    let deleted = shard
        .filter(|_| executor.server.features.shadows.is_some())
        .into_iter()
        .flat_map(move |it| it.deleted_keys(db, slot));
    keys.map(|view| view.key()).chain(deleted)
}

/// How many those are.
pub fn slot_len(executor: &Executor<'_>, db: DbIndex, slot: Slot) -> usize {
    if executor.server.features.shadows.is_some() {
        return slot_names(executor, db, slot).count();
    }
    let shard = executor.lease.shard(executor.server.engine.map.of_slot(slot.number()));
    shard.map_or(0, |shard| shard.db(db).slot_len(slot.number()))
}

fn delete_keys(executor: &mut Executor<'_>, control: &crate::control::Control, db: DbIndex, names: &[Box<[u8]>]) {
    // The operation in progress keeps what it has logged so far.
    let mut scratch = Scratch::default();
    let space = executor.lease.space(db);
    let mut operation = Operation::begin(space, &executor.server.quiet, &mut scratch, &mut executor.random);
    operation.unframed();
    for name in names {
        operation.delete(&operation.space.key(name), &control.env);
    }
    let mut hooks =
        NodeHooks { server: executor.server, control, counters: executor.counters, actor: executor.op.actor };
    let committed = operation.commit(&mut hooks);
    executor.hold(committed.hold);
}

fn log_note(scratch: &mut Scratch, db: DbIndex, note: &Note) {
    scratch.log(db, &note.command().iter().map(String::as_bytes).collect::<Vec<_>>(), false);
}

/// Logs a key with its value and its expiry, in place of whatever a replica has under its name.
fn log_restore(scratch: &mut Scratch, db: DbIndex, view: &View<'_>) {
    let (name, mut payload) = (&*view.key(), Vec::new());
    // Every value that can be held has a payload in the newest version.
    let subject = value::extension::Subject::stored(name);
    if rdb::dump::write_for(Form { version: Version::NEWEST, compress: true }, &mut payload, subject, view.payload())
        .is_ok()
    {
        let at = number::int(view.expire().map_or(0, |at| at.0));
        scratch.log(db, &[b"RESTORE", name, at.as_bytes(), &payload, b"ABSTTL", b"REPLACE"], false);
    }
}

//! Keys that were set aside: their slots went to another node by gossip alone.
//!
//! ```text
//!   slot lost by hearsay ─► Aside ─┬─ the slot is ours again ─► back into the keyspace, as RESTORE in the journal
//!                                  ├─ its owner has all of them ─► dropped
//!                                  ├─ cluster-set-aside-ttl is over, CLUSTER ASIDE DROP ─► dropped
//!                                  └─ a snapshot is saved ─► <cluster-config-file>.aside, first
//! ```
//!
//! They are in no snapshot of the data, because they are not served. So that a crash does not lose them there is a file of
//! their own: an ordinary snapshot file, whose auxiliary field `cluster-set-aside` says whose slots they are and since when.
//! A peer can load it as its `dump.rdb`; it skips the field.
//!
//! Invariants
//! 1. Before a snapshot or a base of the append-only file takes its place, the file holds what was set aside before it was
//!    begun. Until then the older snapshot has those keys, or the append-only file does.
//! 2. Keys that have been put back stay in the file until they are on the disk elsewhere: in the append-only file, or in a
//!    snapshot. At a start keys of the data come first: what the file holds of a slot that has keys is dropped.
//! 3. Nobody's word deletes: the owner is asked key by key (EXISTS), and only when it has all of a slot the slot is dropped.
//!
//! Costs: nothing while there is nothing aside. Redis deletes such keys at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ::cluster::{NodeId, Slot, View};
use command::row::Row;
use keyspace::{Db, DbIndex, Expiry, NewEntry, NewValue, Packer, UnixMillis};
use parking_lot::{Mutex, MutexGuard};
use persistence::records::{Accesses, Records};
use rdb::Version;
use rdb::decode::{Decoder, Options};
use rdb::encode::{Checksum, Form};
use rdb::{Acceptance, Content, Event};
use resp::encode;
use structures::number;

use crate::control::Control;
use engine::Engine;
use persistence::staging::Staging;
use platform::disk;
use platform::product::COMPATIBLE_VERSION;
use platform::sockets::{Order, Sent};
use platform::{Disk, Host, LogLevel};

/// The field of the file that says whose the slots are.
const FIELD: &[u8] = b"cluster-set-aside";
/// How often the owner of a slot is asked, in ms.
const ASK_EVERY_MS: i64 = 10_000;
/// How long the owner may take.
const PATIENCE: Duration = Duration::from_secs(1);
/// About how many keys are asked for at once.
const ASKED_KEYS: usize = 1000;
/// A slot with more keys than this is kept until its time is over: asking would cost more than keeping.
const MOST_ASKED: usize = 100_000;

/// What is aside of one slot.
struct Held {
    dbs: BTreeMap<u16, Db>,
    since: UnixMillis,
    /// Who has claimed the slot.
    owner: Option<NodeId>,
    asked: i64,
}

/// What is told of one slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Told {
    pub slot: Slot,
    pub keys: usize,
    pub since: UnixMillis,
    pub owner: Option<NodeId>,
}

#[derive(Default)]
struct Table {
    slots: BTreeMap<u16, Held>,
    /// The file does not say what is here.
    is_stale: bool,
    /// Keys were put back that are only in the file yet: it may be written when the journal is durable up to here, or with a
    /// snapshot.
    put_back: Option<u64>,
    /// How often that has happened.
    times_put_back: u64,
    /// The owner of some slots is being asked.
    asking: bool,
}

/// See the head of this file.
#[derive(Default)]
pub struct Aside {
    table: Mutex<Table>,
    /// Which slots their owner has, and that somebody has answered.
    answers: Arc<Mutex<Option<BTreeSet<u16>>>>,
    /// How many questions have failed. After each, the next login is used.
    failures: Arc<AtomicUsize>,
}

impl Aside {
    /// How many keys there are.
    pub fn keys(&self) -> usize {
        self.table.lock().slots.values().map(Held::keys).sum()
    }

    /// How many slots have some.
    pub fn slots(&self) -> usize {
        self.table.lock().slots.len()
    }

    /// Whether a slot has some.
    pub fn has(&self, slot: Slot) -> bool {
        self.table.lock().slots.contains_key(&slot.number())
    }

    /// Whether one of these slots has some.
    pub(crate) fn has_any(&self, wanted: impl Fn(Slot) -> bool) -> bool {
        self.table.lock().slots.keys().copied().filter_map(Slot::new).any(wanted)
    }

    /// All slots, in order.
    pub fn told(&self) -> Vec<Told> {
        let table = self.table.lock();
        let told = |(slot, held): (&u16, &Held)| {
            Some(Told { slot: Slot::new(*slot)?, keys: held.keys(), since: held.since, owner: held.owner })
        };
        table.slots.iter().filter_map(told).collect()
    }

    /// Sets keys aside; answers what was there before of the same slot and database.
    pub fn put(&self, slot: Slot, db: DbIndex, keys: Db, now: UnixMillis, owner: Option<NodeId>) -> Option<Db> {
        let mut table = self.table.lock();
        table.is_stale = true;
        let held = table.slots.entry(slot.number()).or_insert_with(|| Held::new(now));
        held.owner = owner.or(held.owner);
        held.dbs.insert(db.0, keys)
    }

    /// Takes out the slots that are wanted.
    pub fn take(&self, wanted: impl Fn(Slot) -> bool) -> Vec<(Slot, DbIndex, Db)> {
        let mut table = self.table.lock();
        let slots: Vec<Slot> = table.slots.keys().copied().filter_map(Slot::new).filter(|slot| wanted(*slot)).collect();
        let mut taken = Vec::new();
        for slot in slots {
            table.is_stale = true;
            let held = table.slots.remove(&slot.number());
            taken.extend(held.into_iter().flat_map(|held| held.dbs).map(|(db, keys)| (slot, DbIndex(db), keys)));
        }
        taken
    }

    /// The same for slots that are put back: from now on the file is not to be written without them, one that is being
    /// written included, until it is known how far they are in the journal.
    pub(crate) fn take_slots(&self, wanted: impl Fn(Slot) -> bool) -> Vec<(Slot, DbIndex, Db)> {
        let mut table = self.table.lock();
        table.put_back = Some(u64::MAX);
        table.times_put_back += 1;
        drop(table);
        self.take(wanted)
    }

    /// Keys that were aside are in the journal up to here.
    pub(crate) fn note_put_back(&self, offset: u64) {
        self.table.lock().put_back = Some(offset);
    }

    /// How often keys have been put back. A snapshot that was cut before the last time does not have them.
    pub fn times_put_back(&self) -> u64 {
        self.table.lock().times_put_back
    }

    /// Drops slots for good; answers how many keys that were.
    pub fn drop_slots(&self, host: &dyn Host, wanted: impl Fn(Slot) -> bool) -> usize {
        let gone: Vec<Db> = self.take(wanted).into_iter().map(|(_, _, keys)| keys).collect();
        let keys = gone.iter().map(Db::len).sum();
        host.free_dbs(gone);
        keys
    }

    /// Drops what FLUSHALL or FLUSHDB, which has run in `db`, deletes: it would otherwise come back some day.
    pub(crate) fn follow_flush(&self, host: &dyn Host, row: &Row, db: DbIndex) {
        match row.fullname {
            "flushall" => {
                self.drop_slots(host, |_| true);
            }
            "flushdb" => {
                let mut table = self.table.lock();
                let gone: Vec<Db> = table.slots.values_mut().filter_map(|held| held.dbs.remove(&db.0)).collect();
                table.slots.retain(|_, held| !held.dbs.is_empty());
                table.is_stale |= !gone.is_empty();
                drop(table);
                host.free_dbs(gone);
            }
            _ => {}
        }
    }

    /// Writes the file if it does not say what is here. To be called before a snapshot takes its place, with how often keys had
    /// been put back when it was cut, and at other times only to forget what is no longer here. A snapshot that lacks what is
    /// back must not take its place.
    pub fn write(&self, disk: &dyn Disk, control: &Control, with_snapshot: Option<u64>) -> Result<(), String> {
        let slots: Vec<u16> = {
            let mut table = self.table.lock();
            match with_snapshot {
                Some(times) if times != table.times_put_back => {
                    return Err(log_text::snapshot::CANCELLED_NOW.to_owned());
                }
                Some(_) => table.put_back = None,
                None => {}
            }
            if !table.is_stale || table.put_back.is_some() {
                return Ok(());
            }
            table.is_stale = false;
            table.slots.keys().copied().collect()
        };
        let form = Form { version: Version::MEMBER_EXPIRY, compress: control.config.snapshot.rdbcompression.is_on() };
        let mut written = Ok(());
        let result = disk::write_file(disk, disk::path(&file_name(control)), &mut |out| {
            let mut sum = Checksum::new(control.config.snapshot.rdbchecksum);
            let mut put = |bytes: &[u8]| {
                sum.update(bytes);
                out(bytes)
            };
            let mut bytes = Vec::new();
            form.header(&mut bytes);
            form.aux(&mut bytes, b"redis-ver", COMPATIBLE_VERSION.as_bytes());
            form.aux(&mut bytes, FIELD, &self.field());
            for db in 0..control.env.databases {
                let mut selected = false;
                for slot in &slots {
                    // Nobody waits for longer than one slot takes.
                    let table = self.table.lock();
                    let Some(keys) = table.slots.get(slot).and_then(|held| held.dbs.get(&db)) else { continue };
                    if !std::mem::replace(&mut selected, true) {
                        Form::select_db(&mut bytes, u64::from(db));
                    }
                    for view in keys.views() {
                        let meta = Accesses::default().meta(view.expire().map(|at| at.0), view.access());
                        let record = Records::Rdb(form).record(&mut bytes, &view.key(), &meta, view.payload());
                        written = written.and(record);
                    }
                    MutexGuard::unlock_fair(table);
                    if !put(&bytes) {
                        return false;
                    }
                    bytes.clear();
                }
            }
            Form::eof(&mut bytes);
            // Were some put back meanwhile, they may be missing: the file that has them stays.
            put(&bytes) && out(&sum.finish()) && written.is_ok() && self.table.lock().put_back.is_none()
        });
        if result.is_err() {
            self.table.lock().is_stale = true;
        }
        result
    }

    /// `slot:since:owner` of every slot.
    fn field(&self) -> Vec<u8> {
        let told = self.told().into_iter().map(|told| {
            let owner = told.owner.map_or_else(|| "-".to_owned(), |owner| owner.to_string());
            format!("{}:{}:{owner}", told.slot, told.since.0)
        });
        told.collect::<Vec<_>>().join(",").into_bytes()
    }

    /// Takes in what a file holds. What is here already is newer.
    fn read(&self, control: &Control, engine: &Engine, file: &[u8]) -> Result<(), String> {
        let (databases, now) = (control.env.databases, engine.now());
        let mut decoder = Decoder::new(Options {
            limits: control.env.limits,
            acceptance: Acceptance::Relaxed,
            checksum: control.config.snapshot.rdbchecksum,
            ..Options::default()
        });
        decoder.feed(file);
        decoder.finish();
        let mut staging = Staging::new(engine.map, usize::from(databases)).with_templates(&engine.templates);
        let mut packer = Packer::new(&engine.templates);
        // The keys may be put back, and their hashes keep this table.
        engine.ledger.count_names(&staging.names);
        let (mut db, mut told) = (DbIndex(0), BTreeMap::new());
        loop {
            match decoder.next().map_err(|e| log_text::snapshot::damaged(e.offset, &e.damage.to_string()))? {
                None => break,
                Some(Event::SelectDb(n)) => {
                    db = DbIndex(u16::try_from(n).ok().filter(|n| *n < databases).ok_or_else(|| {
                        log_text::snapshot::damaged(0, &log_text::snapshot::databases(usize::from(databases)))
                    })?);
                }
                Some(Event::Aux { name, value }) if name == FIELD => told = parse_field(value),
                Some(Event::Key(record)) => {
                    let mut space = staging.space(db, now);
                    let key = space.key(record.key);
                    let expiry = record.expire.map_or(Expiry::None, |at| Expiry::At(UnixMillis(at)));
                    space.restoring(|space| match record.content {
                        Content::Int(n) => space.set_int(&key, n, expiry),
                        // These keys are not served, so none needs to be plain.
                        Content::Bytes(bytes) if engine.compression.is_on() => {
                            let mut entry = NewEntry::new(
                                db,
                                &key,
                                NewValue::Bytes(bytes),
                                record.expire,
                                space.clock.fresh(),
                                &mut packer,
                            );
                            engine.compression.compress_loaded(&mut entry, &0.into());
                            space.insert_new(entry);
                        }
                        Content::Bytes(bytes) => space.load_string(&key, bytes, expiry),
                        Content::Value(value) => space.insert_value(&key, value, expiry),
                        Content::Empty | Content::Skipped(_) => {}
                    });
                }
                Some(_) => {}
            }
        }
        let mut table = self.table.lock();
        for (slot, db, keys) in staging.take_slots() {
            let (since, owner) = told.get(&slot).copied().unwrap_or((now, None));
            let held = table.slots.entry(slot).or_insert_with(|| Held { owner, ..Held::new(since) });
            held.dbs.entry(db.0).or_insert(keys);
        }
        Ok(())
    }

    /// Which slots their owner is to be asked for now, all of one owner, and their keys in one database.
    fn question(&self, now: UnixMillis, view: &View, tls: bool) -> Option<Question> {
        let mut table = self.table.lock();
        if table.asking {
            return None;
        }
        let mut question: Option<Question> = None;
        for (slot, held) in &mut table.slots {
            let Some(slot) = Slot::new(*slot) else { continue };
            let owner = view.owner(slot).filter(|owner| *owner != view.my_index());
            let (Some(owner), [(db, keys)]) = (owner, &held.dbs.iter().collect::<Vec<_>>()[..]) else { continue };
            if now.0 - held.asked < ASK_EVERY_MS || keys.len() > MOST_ASKED {
                continue;
            }
            let node = view.node(owner);
            if node.failed || !node.has_address() {
                continue;
            }
            let asked = question.get_or_insert_with(|| Question {
                owner: node.id,
                host: node.ip.clone(),
                port: if tls { node.tls_port } else { node.port },
                db: **db,
                slots: Vec::new(),
                names: Vec::new(),
            });
            if asked.owner != node.id || asked.db != **db {
                continue;
            }
            held.asked = now.0;
            asked.slots.push((slot.number(), keys.len()));
            asked.names.extend(keys.views().map(|view| view.key().into()));
            if asked.names.len() >= ASKED_KEYS {
                break;
            }
        }
        let question = question.filter(|question| !question.slots.is_empty());
        table.asking = question.is_some();
        question
    }
}

/// What an owner is asked.
struct Question {
    owner: NodeId,
    host: Vec<u8>,
    port: u16,
    db: u16,
    /// Slots, and how many of the keys are of each.
    slots: Vec<(u16, usize)>,
    names: Vec<Box<[u8]>>,
}

impl Held {
    fn new(since: UnixMillis) -> Self {
        Held { dbs: BTreeMap::new(), since, owner: None, asked: 0 }
    }

    fn keys(&self) -> usize {
        self.dbs.values().map(Db::len).sum()
    }
}

/// The file beside the node's own.
fn file_name(control: &Control) -> Vec<u8> {
    statefile::SET_ASIDE.name_for(&control.config.cluster.config_file)
}

/// What [`Aside::field`] has written; what makes no sense is left out.
fn parse_field(text: &[u8]) -> BTreeMap<u16, (UnixMillis, Option<NodeId>)> {
    let one = |part: &[u8]| {
        let mut parts = part.split(|byte| *byte == b':');
        let slot = u16::try_from(number::parse_u64(parts.next()?)?).ok()?;
        let since = number::parse_i64(parts.next()?)?;
        let owner = NodeId::parse(parts.next()?);
        (usize::from(slot) < Slot::COUNT).then_some((slot, (UnixMillis(since), owner)))
    };
    text.split(|byte| *byte == b',').filter_map(one).collect()
}

impl Aside {
    /// Reads what was set aside in an earlier life. The data are loaded, and the lease has the global lock.
    pub fn load(&self, control: &Control, engine: &Engine, disk: &dyn Disk, host: &dyn Host) {
        let file = disk.open(disk::path(&file_name(control)));
        let file = file.and_then(|file| file.map(|mut file| disk::read_whole(&mut *file)).transpose());
        let read = file.map_err(String::from).and_then(|file| match file {
            Some(file) => self.read(control, engine, &file),
            None => Ok(()),
        });
        if let Err(why) = read {
            let why = format!("{}: {why}", file_name(control).escape_ascii());
            host.log(LogLevel::Warning, &log_text::cluster_node::aside_unreadable(&why));
        }
        let (slots, keys) = (self.slots(), self.keys());
        if keys > 0 {
            host.log(LogLevel::Notice, &log_text::cluster_node::still_aside(slots, keys));
        }
    }

    /// What is due by the clock: the end of those whose time is over, what owners have answered, the file. On the control thread.
    /// `durable` is the offset up to which the AOF is on disk. Returns whether the file is to be written.
    pub fn tick(
        &self,
        control: &Control,
        now: UnixMillis,
        host: &dyn Host,
        durable: impl FnOnce() -> Option<u64>,
    ) -> bool {
        let (slots, is_stale, put_back) = {
            let table = self.table.lock();
            (table.slots.len(), table.is_stale, table.put_back)
        };
        if slots == 0 && !is_stale {
            return false;
        }
        let ttl = i64::try_from(control.config.cluster.set_aside_ttl).unwrap_or(i64::MAX).saturating_mul(1000);
        if ttl > 0 {
            let old: BTreeSet<u16> = {
                let table = self.table.lock();
                table.slots.iter().filter(|(_, held)| now.0 - held.since.0 >= ttl).map(|(slot, _)| *slot).collect()
            };
            note_dropped(host, self.drop_slots(host, |slot| old.contains(&slot.number())), old.len(), "time");
        }
        let answer = self.answers.lock().take();
        if let Some(known) = answer {
            self.table.lock().asking = false;
            let keys = self.drop_slots(host, |slot| known.contains(&slot.number()));
            note_dropped(host, keys, known.len(), "owner");
        }
        if let Some(view) = control.cluster.as_ref().filter(|view| view.is_ok())
            && let Some(question) = self.question(now, view, control.config.tls.cluster)
        {
            ask(host, control, self, question);
        }
        if put_back.is_some_and(|offset| durable().is_some_and(|end| end >= offset)) {
            let mut table = self.table.lock();
            // Others may have been put back since.
            table.put_back = table.put_back.filter(|offset| Some(*offset) != put_back);
        }
        is_stale && self.table.lock().put_back.is_none()
    }
}

fn note_dropped(host: &dyn Host, keys: usize, slots: usize, why: &str) {
    if keys > 0 {
        host.log(LogLevel::Notice, &log_text::cluster_node::aside_dropped(slots, keys, why == "owner"));
    }
}

/// Asks an owner whether it has the keys of some slots.
fn ask(host: &dyn Host, control: &Control, aside: &Aside, question: Question) {
    let Question { host: owner, port, db, slots, names, .. } = question;
    let mut requests = Vec::new();
    names.iter().for_each(|name| encode::command(&mut requests, &[b"EXISTS", &name[..]]));
    let (logins, failures) = (control.config.peer_logins_or_none(), aside.failures.clone());
    let turn = failures.load(Ordering::Relaxed) % logins.len().max(1);
    let order = Order {
        host: owner,
        port: port.to_string().into_bytes(),
        source: control.config.network.bind_source_addr.clone(),
        timeout: PATIENCE,
        auth: logins.into_iter().nth(turn).unwrap_or_default(),
        context: control.config.login_context(),
        db: i64::from(db),
        requests,
        keys: names.len(),
        asks_position: false,
    };
    let answers = aside.answers.clone();
    let done = move |sent: Sent| {
        failures.fetch_add(usize::from(sent.result.is_err()), Ordering::Relaxed);
        let mut at = 0;
        let known = slots.iter().filter(|(_, keys)| {
            let all = sent.acknowledged.get(at..at + keys);
            at += keys;
            all.is_some_and(|all| all.iter().all(|has| *has))
        });
        *answers.lock() = Some(known.map(|(slot, _)| *slot).collect());
    };
    host.migrate_later(order, Box::new(done));
}

#[cfg(test)]
mod tests {
    use keyspace::ShardMap;

    use super::*;

    #[test]
    fn what_is_said_of_slots_is_understood_and_nonsense_is_left_out() {
        let owner = NodeId::parse(b"07c37dfeb235213a872192d90877d0cd55635b91").expect("a name");
        let aside = Aside::default();
        let db = || Db::new(ShardMap::by_slot(1));
        for (slot, since, owner) in [(7, 1000, Some(owner)), (9, 2000, None)] {
            aside.put(Slot::new(slot).expect("a slot"), DbIndex(0), db(), UnixMillis(since), owner);
        }
        let field = [aside.field(), b",x:1:-,99999:1:-,5:y:-,6:1".to_vec()].concat();
        let told = parse_field(&field);
        assert_eq!(told.len(), 2);
        assert_eq!((told[&7], told[&9]), ((UnixMillis(1000), Some(owner)), (UnixMillis(2000), None)));
        assert_eq!(aside.take(|slot| slot.number() == 7).len(), 1);
        assert_eq!(aside.told().iter().map(|told| told.slot.number()).collect::<Vec<_>>(), [9]);
    }
}

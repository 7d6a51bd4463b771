//! A primary's background work on its own shadows.
//!
//! | Task | When |
//! |---|---|
//! | Gives keys without a shadow one, converts JSON documents, and rebuilds the change lists | after a start or a promotion, and for slots that arrive |
//! | Journals the ledger unless the site is idle, and looks whether the keys that cannot be merged are gone | twice a second |
//! | Removes settled changes from the lists, and collects their garbage | after that |
//! | Computes digests | for `SITE CHECK`, here or at a peer |

use std::borrow::Cow;
use std::sync::atomic::Ordering;

use crate::crdt::json::BASE;
use crate::crdt::{Cell, Kind, Root, Stamp, Writer};
use keyspace::shadow::{Note, ROOT, shadows_of};
use keyspace::{DbIndex, Key, ShardId, Space};
use value::Limits;

use crate::backlog::{Backlog, Spared};
use crate::changes::{Change, Garbage, Name};
use crate::editor::{Editor, Notes, garbage_of_cell, garbage_of_root};
use crate::walk::{Among, Walk};
use crate::{BySlot, Settings, Site, Unmergeable, check, document, inherit, plain, shadow, visible};

/// Changes that settle in one hold of a shard.
const PER_HOLD: usize = 256;

/// Holds of a shard for each task, before the links get their turn.
const HOLDS: usize = 32;

/// For how long the changed ranges of a string are remembered at least, if there is room.
const EDITS_KEPT_MS: i64 = 1_000;

/// How the background work of a site reaches the data.
pub trait Keyspace {
    /// Runs `work`, which changes nothing that would have to be journaled.
    fn read(&mut self, shard: ShardId, work: &mut dyn FnMut(&mut Space<'_>));

    /// The same with all shards locked, so that no operation is in progress but long scripts.
    fn read_all(&mut self, work: &mut dyn FnMut(&mut Space<'_>));

    /// The number of keys.
    fn keys(&self) -> u64;

    /// Runs `work` and journals its notes. Does nothing and returns false if the server may not write now.
    fn write(&mut self, shard: ShardId, work: &mut dyn FnMut(&mut Space<'_>, &mut Notes)) -> bool;

    /// The journal offset that must be durable before anything that was read or written so far may leave the node.
    fn revealed(&self) -> u64;

    /// The limits between encodings.
    fn limits(&self) -> Limits;
}

/// How far a task has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Progress {
    Done,
    /// It waits for a pause or a long script to end.
    Blocked,
    /// It can go on at once.
    More,
}

struct Scan {
    /// Cells that were listed from this stamp on belong in the change list.
    from: BySlot<Option<Stamp>>,
    among: Among,
    walk: Walk,
    /// Keys of the walk's shard that are still to be looked at.
    keys: Vec<(DbIndex, Box<[u8]>)>,
}

impl Scan {
    fn new(site: &Site, from: BySlot<Option<Stamp>>, among: Among) -> Self {
        Scan { walk: Walk::new(site.map, from.map(|from| from.is_some()), among), from, among, keys: Vec::new() }
    }
}

/// The work of one term as a primary.
pub(crate) struct Upkeep {
    writer: Writer,
    scan: Option<Scan>,
    /// `settled` as it was journaled, and the next shard to collect.
    collection: Option<(BySlot<Option<Stamp>>, u16)>,
    backlog: Backlog,
    spared: Spared,
    check: Option<check::Scan>,
}

impl Upkeep {
    pub fn new(writer: Writer) -> Self {
        Upkeep {
            writer,
            scan: None,
            collection: None,
            backlog: Backlog::default(),
            spared: Spared::default(),
            check: None,
        }
    }

    /// Advances `settled` and journals the ledger. Nothing is collected before the journal says that it has settled.
    pub fn settle(&mut self, site: &Site, keyspace: &mut dyn Keyspace, settings: &Settings) {
        let (now_ms, now) = (site.clock.monotonic_ms(), site.clock.tick());
        let overflow = self.backlog.overflow(site, settings.backlog_bytes, (now_ms, now));
        // Once each shard has been free, the operations with earlier stamps are journaled.
        let (is_quiescent, has_keys) = (measure(site, keyspace), keyspace.keys() > 0);
        keyspace.write(ShardId(0), &mut |_, notes| {
            let is_settling = site.lists.iter().any(|list| list.lock().len() > 0);
            let mut ledger = site.ledger.lock();
            ledger.site.clone_from(&site.name);
            ledger.is_settling = is_settling;
            ledger.note_keys(has_keys, now);
            if is_quiescent {
                ledger.note_quiescence(now);
            }
            ledger.settle(now, now_ms, settings.settle_ms, overflow);
            (self.spared.behind, self.spared.limit) = (ledger.left_behind(), settings.backlog_bytes);
            self.spared.may_evict = settings.may_evict;
            let next_shard = self.collection.take().map_or(0, |(_, shard)| shard);
            self.collection = Some((ledger.settled(), next_shard));
            let must_journal = std::mem::take(&mut ledger.must_journal);
            notes.extend(must_journal.then(|| (DbIndex(0), Note::state(&ledger.save(site.clock.latest())))));
            drop(ledger);
            self.spared.release(site);
        });
        for (list, log) in site.lists.iter().zip(&site.edits) {
            let oldest = list.lock().oldest().map_or(now, |change| change.stamp);
            log.lock().trim(oldest.min(Stamp::from_micros((now.millis() - EDITS_KEPT_MS) * 1000)));
        }
    }

    /// Does a bounded amount of work.
    pub fn work(&mut self, site: &Site, keyspace: &mut dyn Keyspace) -> Progress {
        let mut repeat = |step: fn(&mut Self, &Site, &mut dyn Keyspace) -> Progress| {
            (0..HOLDS).map(|_| step(self, site, keyspace)).find(|it| *it != Progress::More).unwrap_or(Progress::More)
        };
        repeat(Self::scan).max(repeat(Self::collect)).max(repeat(Self::check))
    }

    fn check(&mut self, site: &Site, keyspace: &mut dyn Keyspace) -> Progress {
        if self.check.is_none() {
            let request = site.checks.lock().next_scan();
            self.check = request.map(|request| check::Scan::new(site, request));
        }
        let Some(scan) = &mut self.check else { return Progress::Done };
        if let Some(digests) = scan.step(site, keyspace) {
            site.checks.lock().end_scan(scan.request, digests);
            self.check = None;
        }
        Progress::More
    }

    fn scan(&mut self, site: &Site, keyspace: &mut dyn Keyspace) -> Progress {
        if self.scan.is_none() && site.unmergeable.lock().is_none() {
            self.scan = site.ledger.lock().begin_scan(self.writer).map(|from| Scan::new(site, from, Among::Shadows));
        }
        let Some(scan) = &mut self.scan else { return Progress::Done };
        let Some(id) = scan.walk.shard() else {
            self.scan = (scan.among == Among::Shadows).then(|| Scan::new(site, scan.from.clone(), Among::Keys));
            return Progress::More;
        };
        let limits = keyspace.limits();
        let may_write = keyspace.write(id, &mut |space, notes| {
            if let Some(shard) = space.shard_ref(id).filter(|_| scan.keys.is_empty()) {
                scan.keys = scan.walk.step(shard);
            }
            while let Some((db, name)) = scan.keys.pop_if(|(_, name)| !is_kept(space, name)) {
                space.select(db);
                let key = space.key(&name);
                match scan.among {
                    Among::Shadows => relist(site, space, &key, scan.from.of_key(&name).unwrap_or(Stamp::END)),
                    Among::Keys => adopt(site, space, key, &limits, notes),
                }
            }
        });
        if may_write && scan.keys.is_empty() { Progress::More } else { Progress::Blocked }
    }

    fn collect(&mut self, site: &Site, keyspace: &mut dyn Keyspace) -> Progress {
        let Some((settled, shard)) = &mut self.collection else { return Progress::Done };
        // A change of a slot that has left is dropped. If the slot returns, it is scanned.
        let is_due = |change: &Change| settled.get_with(|| change.slot()).is_none_or(|settled| change.stamp < settled);
        let mut due = (*shard..site.lists.len() as u16).map(ShardId);
        let Some(id) = due.find(|id| site.lists[id.index()].lock().oldest().is_some_and(is_due)) else {
            self.collection = None;
            return Progress::Done;
        };
        let (limits, mut popped) = (keyspace.limits(), 0);
        keyspace.write(id, &mut |space, notes| {
            // Slots may have been reset since.
            let current = site.ledger.lock().settled();
            *settled = settled.zip(&current, |then, now| now.map(|now| now.min(then.unwrap_or(Stamp::NEVER))));
            while popped < PER_HOLD {
                let Some(kept) = space.shard_ref(id).map(|shard| &shard.kept) else { break };
                let mut is_due = |it: &Change| {
                    let is_due =
                        settled.get_with(|| it.slot()).is_none_or(|at| it.stamp < at) && !kept.has(site.map, it.key());
                    self.check.iter_mut().filter(|_| is_due).for_each(|scan| scan.note(it));
                    is_due
                };
                let change = site.edit_list(id, |list| {
                    popped += list.drop_while(PER_HOLD - popped, &mut is_due);
                    list.pop_if(is_due)
                });
                let Some(change) = change else { break };
                popped += 1;
                if let Some(settled) = settled.get_with(|| change.slot()).filter(|_| change.garbage != Garbage::None) {
                    space.select(change.db);
                    let Some(change) = self.spared.offer(site, space, change) else { continue };
                    let (key, is_root) = (space.key(change.key()), change.name() == ROOT);
                    let is_deleted = is_root && change.garbage == Garbage::Tombstone && site.has_short_path();
                    if is_deleted && plain::collect(space, &key, settled, notes) {
                        continue;
                    }
                    let mut editor = Editor::open(site, space, key, &limits);
                    collect(&mut editor, space, change.name(), settled);
                    editor.finish(space, notes);
                }
            }
        });
        *shard = id.0 + u16::from(popped < PER_HOLD);
        Progress::More
    }
}

/// Whether a long script or an atomic slot migration keeps background work from a key.
fn is_kept(space: &Space<'_>, key: &[u8]) -> bool {
    space.shard_ref(space.map().of_key(key)).is_some_and(|shard| shard.kept.has(space.map(), key))
}

/// Records an adoption if the term of `writer` has begun with data that are new to this site, and keys lack their shadows.
pub(crate) fn note_adoption(site: &Site, keyspace: &mut dyn Keyspace, writer: Writer) {
    if !site.ledger.lock().may_adopt {
        return;
    }
    let mut has_plain_keys = false;
    for id in (0..site.map.shards() as u16).map(ShardId) {
        keyspace.read(id, &mut |space| {
            let Some(shard) = space.shard_ref(id) else { return };
            let mut dbs = shard.present().filter(|(db, _)| db.0 < site.databases);
            has_plain_keys |= dbs.any(|(db, part)| part.len() > shard.db(shadows_of(db)).len());
        });
    }
    let mut ledger = site.ledger.lock();
    if ledger.writer == writer && std::mem::take(&mut ledger.may_adopt) && has_plain_keys {
        ledger.note_adoption(site.started);
    }
}

fn adopt(site: &Site, space: &mut Space<'_>, key: Key<'_>, limits: &Limits, notes: &mut Notes) {
    let Some(kind) = space.stored(&key).and_then(|view| visible::kind(&view)) else { return };
    if kind == Kind::Whole || !shadow::describes(&shadow::read::<Root>(space, &key, ROOT).state, kind) {
        let mut editor = Editor::open(site, space, key, limits);
        editor.adopt(space);
        if kind == Kind::Whole {
            document::convert(&mut editor, space);
        }
        editor.finish(space, notes);
    }
}

/// Lists the cells of a key that have garbage, or were listed from `from` on.
fn relist(site: &Site, space: &Space<'_>, key: &Key<'_>, from: Stamp) {
    let (root, base) = shadow::root_and_base(space, key);
    let base = base.dot.map(|_| (Cow::Borrowed(inherit::ALL), base.listed, Garbage::None));
    let root = (Cow::Borrowed(ROOT), root.listed, garbage_of_root(&root.state, space.stored(key).is_some()));
    let cells = shadow::cells(space, key).map(|(name, cell)| {
        let garbage = garbage_of_cell(&name, &cell.state);
        (name, cell.listed, garbage)
    });
    let mut cells: Vec<_> = cells
        .chain(base)
        .chain([root])
        .filter(|(_, listed, garbage)| *listed >= from || *garbage != Garbage::None)
        .collect();
    cells.sort_unstable_by_key(|(_, listed, _)| *listed);
    let shared = Name::new(key.bytes);
    for (at, (name, listed, garbage)) in cells.into_iter().enumerate() {
        let stamp = listed.max(site.clock.tick());
        let mut change = Change::new(stamp, space.db, shared.clone(), &name, Writer::NONE, garbage);
        change.is_continuation = at > 0;
        site.list(space.map().of(key.hash), change, Stamp::NEVER);
    }
}

/// Drops the cancelled entries of a cell and of its root, unless they have changed since `settled`.
pub(crate) fn collect(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], settled: Stamp) {
    if name != ROOT {
        let mut cell = shadow::read::<Cell>(space, &editor.key, name);
        if cell.listed < settled && cell.state.has_cancelled() {
            document::drop_below_expired(editor, space, name, &cell.state);
            cell.state.collect();
            editor.store_cell(space, name, &cell);
        }
        if name.starts_with(BASE) {
            document::settle(editor, space, name, settled);
        }
    }
    let root = editor.root();
    // A key tombstone goes only with the change of the root, which may have been spared.
    let may_be_spared = name != ROOT && !root.state.cleared.is_empty();
    if root.listed >= settled || root.state.head.kind().is_none() || may_be_spared {
        return;
    }
    let has_elements = space.shadow(&editor.key).is_some_and(|shadow| shadow.element_count() > 0);
    if has_elements || space.stored(&editor.key).is_some() {
        let mut collected = root.state.clone();
        collected.collect();
        if collected != root.state {
            *editor.collect_root() = collected;
        }
    } else if root.state.head.is_live() {
        // Concurrent removals have emptied the key.
        editor.cancel_root();
    } else {
        *editor.collect_root() = Root::default();
    }
}

/// If the key that keeps the links down is gone, looks for another.
pub(crate) fn recheck_unmergeable(site: &Site, keyspace: &mut dyn Keyspace) {
    let Some(known) = site.unmergeable.lock().clone() else { return };
    let mut found = None;
    keyspace.read(site.map.of_key(&known.key), &mut |space| {
        space.select(known.db);
        found = space.stored(&space.key(&known.key)).and_then(|view| Unmergeable::of(known.db, &view));
    });
    for id in (0..site.map.shards() as u16).map(ShardId) {
        if found.is_none() {
            keyspace.read(id, &mut |space| found = space.shard_mut(id).and_then(Unmergeable::find));
        }
    }
    let mut current = site.unmergeable.lock();
    // The role may have changed meanwhile.
    if current.as_ref() == Some(&known) {
        *current = found;
    }
}

/// Estimates the memory of all shadows and indexes. It locks each shard, and returns whether no long script kept a key.
pub(crate) fn measure(site: &Site, keyspace: &mut dyn Keyspace) -> bool {
    let (mut bytes, mut is_quiescent) = (0, true);
    for id in (0..site.map.shards() as u16).map(ShardId) {
        keyspace.read(id, &mut |space| {
            is_quiescent &= space.shard_ref(id).is_some_and(|it| it.kept.is_empty());
            let dbs = space.shard_ref(id).into_iter().flat_map(|shard| shard.present());
            let hidden = dbs.filter(|(db, part)| db.0 >= site.databases && !part.is_empty());
            bytes += hidden.map(|(_, part)| part.memory()).sum::<usize>();
        });
    }
    site.shadow_bytes.store(bytes, Ordering::Relaxed);
    is_quiescent
}

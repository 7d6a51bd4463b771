//! The contents of one index, and the keys that it has yet to read.
//!
//! Invariants
//! 1. A key is applied while its shard is locked, so the index gets its states in order.
//! 2. All keys of an atomic operation are applied under one hold of the mutex, so no version has a part of them.
//! 3. Nothing slow happens under the mutex: extraction comes before it, and queries and graph searches use a version.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};

use keyspace::feed::{ChangeKind, KeyChange};
use keyspace::{Account, Db, Ledger, ShardId, ShardMap, View};
use parking_lot::{Mutex, MutexGuard};
use platform::Platform;
use platform::background::map_in_parallel;
use search::engine::{Deadlines, Definition, Document, Index, Source};
use structures::entry::Payload;

use crate::scan::{STEP_DOCUMENTS, Scan};

/// Writers wait while they are further ahead of the linker than so many vectors.
const MAX_LEAD: usize = 256;
/// A larger lead is not counted, so that no writer waits for long after a bulk change.
const COUNTED_LEAD: usize = 4 * MAX_LEAD;

/// The threads wait for each other after so many vectors each. The links of all are stored under one hold of the mutex.
const LINKS_PER_THREAD: usize = 4;
const MAX_PARALLEL_LINKS: usize = 64;

/// What an index gets of a changed key.
enum Update {
    Document(Option<Document>),
    Deadlines(Deadlines),
}

/// What an index needs of its server.
#[derive(Clone)]
pub struct Resources {
    pub platform: Platform,
    pub ledger: Arc<Ledger>,
    pub map: ShardMap,
    /// The number of indexes whose writers wait.
    pub lagging: Arc<AtomicUsize>,
}

pub struct Live {
    pub resources: Resources,
    state: Mutex<State>,
    /// The queries that it has served.
    pub uses: AtomicU64,
    /// The last query that moved to another thread was too long for an I/O thread.
    pub has_long_queries: AtomicBool,
}

struct State {
    index: Index,
    /// Counts the updates. Each document has the number of its last one.
    stamp: u64,
    /// Its bytes in the ledger.
    declared: usize,
    /// The work for the linker that writes have added, less what it has done since. A build adds none.
    lead: usize,
    /// The work for the linker that builds have added, and how much of it is left.
    built: usize,
    unlinked: usize,
    scan: Option<Arc<Scan>>,
    /// During the scan that follows `FT.ALTER`: how many fields are complete.
    old_fields: Option<usize>,
    /// The keys of slots that were added or removed as a whole.
    moved: VecDeque<(u16, Vec<Box<[u8]>>)>,
    build_nanos: u64,
}

impl State {
    /// The scan that has yet to end.
    fn scan(&mut self) -> Option<&Arc<Scan>> {
        if let Some(ended) = self.scan.take_if(|scan| scan.next_shard().is_none()) {
            self.build_nanos += ended.nanos();
        }
        self.scan.as_ref()
    }
}

/// The figures of one index on this server.
pub struct Status {
    /// Indexed keys.
    pub documents: usize,
    /// Bytes.
    pub memory: usize,
    /// Writes that could not be indexed.
    pub failures: u64,
    /// Vectors that wait to be linked into a graph, or unlinked.
    pub pending_vectors: usize,
    /// From 0 to 1 while the keys are scanned and their vectors are linked.
    pub progress: Option<f64>,
    pub(crate) build_nanos: u64,
}

/// The hash or JSON document in an entry.
pub fn source<'v>(view: &View<'v>) -> Option<Source<'v>> {
    if let Payload::Value(value) = view.payload() { Source::of(value) } else { None }
}

impl Update {
    fn of(change: &KeyChange<'_>, definition: &Definition) -> Update {
        let Some((view, source)) = change.view.as_ref().and_then(|view| Some((view, source(view)?))) else {
            return Update::Document(None);
        };
        let expires_at_ms = view.expire().map(|at| at.0);
        match change.kind {
            ChangeKind::Value => Update::Document(definition.extract(change.key, source, expires_at_ms)),
            ChangeKind::KeyTtl | ChangeKind::FieldTtls => {
                Update::Deadlines(definition.deadlines(source, expires_at_ms))
            }
        }
    }
}

impl Live {
    pub fn new(resources: Resources, definition: Arc<Definition>, scan: Option<Arc<Scan>>) -> Live {
        let index = Index::new(definition);
        let state = State {
            index,
            stamp: 0,
            declared: 0,
            lead: 0,
            built: 0,
            unlinked: 0,
            scan,
            old_fields: None,
            moved: VecDeque::new(),
            build_nanos: 0,
        };
        Live { resources, state: Mutex::new(state), uses: AtomicU64::new(0), has_long_queries: AtomicBool::new(false) }
    }

    fn update<R>(&self, change: impl FnOnce(&mut State) -> R) -> R {
        self.update_and_unlock(|state| drop(state), change)
    }

    fn update_and_unlock<R>(
        &self,
        unlock: impl FnOnce(MutexGuard<'_, State>),
        change: impl FnOnce(&mut State) -> R,
    ) -> R {
        let mut state = self.state.lock();
        let was_lagging = state.lead > MAX_LEAD;
        let result = change(&mut state);
        let backlog = state.index.backlog();
        state.lead = state.lead.min(backlog).min(COUNTED_LEAD);
        state.unlinked = state.unlinked.min(backlog);
        if state.unlinked == 0 && state.scan().is_none() {
            state.built = 0;
        }
        match (was_lagging, state.lead > MAX_LEAD) {
            (false, true) => _ = self.resources.lagging.fetch_add(1, Relaxed),
            (true, false) => _ = self.resources.lagging.fetch_sub(1, Relaxed),
            _ => {}
        }
        let memory = state.index.memory();
        self.resources.ledger.resize(Account::Keyspace, std::mem::replace(&mut state.declared, memory), memory);
        unlock(state);
        result
    }

    /// Takes a definition with more fields.
    pub fn alter(&self, definition: Arc<Definition>, scan: Option<Arc<Scan>>) {
        self.update(|state| {
            if state.scan().is_none() {
                state.old_fields = Some(state.index.definition().field_names().len());
            }
            state.index.alter(definition);
            state.scan = scan.or(state.scan.take());
        });
    }

    /// Takes a definition with other synonyms, which need no scan.
    pub fn set_synonyms(&self, definition: Arc<Definition>, skips_existing: bool) {
        self.update(|state| state.index.set_synonyms(definition, skips_existing));
    }

    /// Forgets all documents.
    pub fn clear(&self, scan: Option<Arc<Scan>>) {
        let old = self.update(|state| {
            (state.scan, state.old_fields, state.moved) = (scan, None, VecDeque::new());
            let empty = state.index.emptied();
            std::mem::replace(&mut state.index, empty)
        });
        if !old.is_empty() {
            self.resources.platform.host.elsewhere(Box::new(move || drop(old)));
        }
    }

    /// Whether its writers wait for the linker.
    pub fn is_lagging(&self) -> bool {
        self.state.lock().lead > MAX_LEAD
    }

    /// Indexes the present state of covered keys that were written, or that a build has found.
    pub fn apply<'c, 'v: 'c>(
        &self,
        definition: &Definition,
        changes: impl Iterator<Item = &'c KeyChange<'v>>,
        is_write: bool,
    ) {
        let updates = Vec::from_iter(changes.map(|change| (change, Update::of(change, definition))));
        // A build locks again at once, and would starve the clients.
        let unlock = |state: MutexGuard<'_, State>| if is_write { drop(state) } else { MutexGuard::unlock_fair(state) };
        self.update_and_unlock(unlock, |state| {
            state.stamp += 1;
            let backlog = state.index.backlog();
            for (&KeyChange { key, kind, .. }, update) in updates {
                match update {
                    Update::Document(document) => state.index.apply(key, document, state.stamp),
                    Update::Deadlines(deadlines) => {
                        // The TTLs of fields decide what a query loads from the document. That of the key does not.
                        let stamp = (kind == ChangeKind::FieldTtls).then_some(state.stamp);
                        state.index.apply_deadlines(key, &deadlines, stamp);
                    }
                }
            }
            let added = state.index.backlog().saturating_sub(backlog);
            if is_write {
                state.lead += added;
            } else {
                (state.built, state.unlinked) = (state.built + added, state.unlinked + added);
            }
        });
    }

    /// Has the builder read the keys of a slot again.
    pub fn note_slot(&self, definition: &Definition, slot: u16, content: &Db) {
        let keys: Vec<_> = content
            .slot_views(slot)
            .map(|view| view.key())
            .filter(|key| definition.covers(key))
            .map(Box::from)
            .collect();
        if !keys.is_empty() {
            self.state.lock().moved.push_back((slot, keys));
        }
    }

    /// The scan that it waits for.
    pub fn scan(&self) -> Option<Arc<Scan>> {
        self.state.lock().scan().cloned()
    }

    /// The shard that the next step of its scan or of [`Live::reread`] needs, if there is anything to do.
    pub fn next_shard(&self) -> Option<ShardId> {
        let mut state = self.state.lock();
        let moved = state.moved.front().map(|(slot, _)| self.resources.map.of_slot(*slot));
        state.scan().and_then(|scan| scan.next_shard()).or(moved)
    }

    /// Reads a few keys of the first moved slot, whose shard is locked. Returns their number.
    pub fn reread(&self, db: &Db) -> usize {
        let state = self.state.lock();
        let definition = state.index.definition().clone();
        let keys: Vec<_> = state.moved[0].1.iter().rev().take(STEP_DOCUMENTS).cloned().collect();
        drop(state);
        let view = |key: &[u8]| db.get(&self.resources.map.key(key));
        let changes =
            Vec::from_iter(keys.iter().map(|key| KeyChange { key, view: view(key), kind: ChangeKind::Value }));
        self.apply(&definition, changes.iter(), false);
        let moved = &mut self.state.lock().moved;
        match moved[0].1.len() - keys.len() {
            0 => drop(moved.pop_front()),
            left => moved[0].1.truncate(left),
        }
        keys.len()
    }

    /// The contents as they are now, complete or not.
    pub fn version(&self) -> Index {
        self.state.lock().index.clone()
    }

    /// The same if the index has read all keys of the wanted slots, for the fields that are used.
    pub fn complete_version(
        &self,
        is_wanted: impl Fn(u16) -> bool,
        uses_fields_from: impl Fn(usize) -> bool,
    ) -> Option<Index> {
        let mut state = self.state.lock();
        let has_fields = state.scan().is_none() || state.old_fields.is_some_and(|count| !uses_fields_from(count));
        (has_fields && !state.moved.iter().any(|(slot, _)| is_wanted(*slot))).then(|| state.index.clone())
    }

    /// The number of a document's last update.
    pub fn stamp(&self, key: &[u8]) -> Option<u64> {
        self.state.lock().index.stamp(key)
    }

    /// Links a few vectors, on as many threads as are free, or unlinks one. False if there was none.
    pub fn link(&self) -> bool {
        let (host, version) = (&*self.resources.platform.host, self.version());
        let steps = version.parallel_links().min(MAX_PARALLEL_LINKS).min(LINKS_PER_THREAD * host.parallelism().threads);
        let plans = Vec::from_iter(map_in_parallel(host, 0..steps, |nth| version.plan_link(nth)).into_iter().flatten());
        drop(version);
        self.update(|state| {
            (state.lead, state.unlinked) = (state.lead.saturating_sub(steps), state.unlinked.saturating_sub(steps));
            state.index.apply_links(plans);
        });
        steps > 0
    }

    pub fn status(&self) -> Status {
        let mut state = self.state.lock();
        let scan = state.scan().cloned();
        let scanned = scan.as_ref().map_or(1.0, |scan| scan.progress());
        // Queries compare a few vectors exactly as fast as through a graph.
        let unlinked = if state.built > MAX_LEAD { state.unlinked as f64 / state.built as f64 } else { 0.0 };
        Status {
            documents: state.index.len(),
            memory: state.declared,
            failures: state.index.failures(),
            pending_vectors: state.index.backlog(),
            progress: Some(scanned * (1.0 - unlinked / 2.0)).filter(|progress| *progress < 1.0),
            build_nanos: state.build_nanos + scan.map_or(0, |scan| scan.nanos()),
        }
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        self.resources.ledger.resize(Account::Keyspace, self.state.get_mut().declared, 0);
    }
}

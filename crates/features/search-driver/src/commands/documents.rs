//! Loads the documents of a query, and keeps them in case it has to run again.
//!
//! A key and a stamp identify one state of a document. So what an earlier run has loaded is valid in every version with that stamp.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use keyspace::{DbIndex, ShardId};
use node::run::feature_call::FeatureCall;
use node::run::task::{Lock, Task};
use parking_lot::Mutex;
use resp::args::OwnedArgs;
use search::engine::{Index, Loaded, Matches, Request};
use structures::hash::Map;

use crate::live::{Live, source};

/// Documents per lock acquisition.
pub const BATCH: usize = 128;
/// The first run keeps only so many documents, because most queries need no second.
const KEPT_AT_FIRST: usize = 1000;
/// How often changed documents are loaded in batches, before the rest is loaded under all their locks at once.
const CATCH_UP_ROUNDS: usize = 4;
/// Of an entry in the map.
const OVERHEAD_BYTES: usize = 96;

type Key = Arc<[u8]>;

#[derive(Clone)]
pub struct Documents(Arc<Mutex<State>>);

struct State {
    request: Request,
    /// Of the latest run.
    version: Option<Version>,
    is_first_run: bool,
    has_changed: bool,
    kept: Map<Key, (u64, Loaded)>,
    /// Whether this run has kept all that it loaded.
    are_all_kept: bool,
    bytes_left: usize,
    /// Those of the loaded keys, with repetitions.
    shards: Vec<ShardId>,
}

struct Version {
    live: Arc<Live>,
    index: Index,
    now_ms: i64,
}

fn lock_of<'k>(keys: impl Iterator<Item = &'k Key>) -> Lock {
    Lock::Like(OwnedArgs::from_slices(&Vec::from_iter(std::iter::once(&b"exists"[..]).chain(keys.map(|key| &**key)))))
}

impl Documents {
    pub fn new(request: &Request, max_bytes: usize) -> Documents {
        Documents(Arc::new(Mutex::new(State {
            request: request.clone(),
            version: None,
            is_first_run: true,
            has_changed: false,
            kept: Map::default(),
            are_all_kept: true,
            bytes_left: max_bytes,
            shards: Vec::new(),
        })))
    }

    /// Whether this run has met a document that differs from its version.
    pub fn have_changed(&self) -> bool {
        self.0.lock().has_changed
    }

    pub fn are_all_kept(&self) -> bool {
        self.0.lock().are_all_kept
    }

    /// What [`Documents::begin_run`] needs.
    pub fn shards(&self) -> Vec<ShardId> {
        BTreeSet::from_iter(self.0.lock().shards.iter().copied()).into_iter().collect()
    }

    /// Loads what has changed during a long run, so that little is left for [`Documents::begin_run`].
    pub async fn catch_up(&self, task: &Task) {
        for _ in 0..CATCH_UP_ROUNDS {
            let Some(index) = self.0.lock().version.as_ref().map(|it| it.live.version()) else { return };
            let changed = self.0.lock().changed_in(&index);
            if changed.len() <= BATCH {
                return;
            }
            for keys in changed.chunks(BATCH) {
                let (state, lock, keys) = (self.0.clone(), lock_of(keys.iter()), keys.to_vec());
                task.locked(lock, move |call| keys.iter().for_each(|key| drop(state.lock().read(call, key)))).await;
            }
            self.0.lock().version.iter_mut().for_each(|it| it.index = index.clone());
        }
    }

    /// Goes on to a version that was taken in this atomic operation, and loads the changed documents whose shards are locked.
    pub fn begin_run(&self, call: &mut FeatureCall<'_, '_>, live: &Arc<Live>, index: &Index, now_ms: i64) {
        let (mut state, map) = (self.0.lock(), call.server.engine.map);
        (state.is_first_run, state.has_changed, state.are_all_kept) = (state.version.is_none(), false, true);
        if state.version.take_if(|old| !Arc::ptr_eq(&old.live, live)).is_some() {
            state.kept.clear();
        }
        for key in state.changed_in(index) {
            if call.lease().shard(map.of_key(&key)).is_some() {
                state.read(call, &key);
            }
        }
        state.version = Some(Version { live: live.clone(), index: index.clone(), now_ms });
    }

    /// Fills the rows of the current batch.
    pub async fn load_batch(&self, task: &Task, mut matches: Matches) -> Matches {
        for start in (0..matches.wanted()).step_by(BATCH) {
            let (documents, rows) = (self.clone(), start..matches.wanted().min(start + BATCH));
            let lock = lock_of(rows.clone().map(|at| matches.key(at)));
            let step = task.locked(lock, move |call| {
                documents.fill(call, &mut matches, rows);
                matches
            });
            matches = step.await;
        }
        matches
    }

    /// Fills some of them, whose shards are locked.
    pub fn fill(&self, call: &mut FeatureCall<'_, '_>, matches: &mut Matches, rows: Range<usize>) {
        let mut state = self.0.lock();
        for at in rows {
            let (key, stamp) = (matches.key(at), matches.stamp(at));
            let kept = state.kept.get(key).filter(|kept| kept.0 == stamp).cloned();
            let document = kept.or_else(|| state.read(call, key));
            state.has_changed |= document.as_ref().is_none_or(|it| it.0 != stamp);
            matches.fill(at, document.map(|it| it.1));
        }
    }
}

impl State {
    /// The keys that a newer version has in another state than the latest run's, and than the kept one.
    fn changed_in(&self, index: &Index) -> Vec<Key> {
        let changed = self.version.iter().flat_map(|old| index.changed_since(&old.index));
        changed
            .filter(|(key, stamp)| self.kept.get(*key).is_none_or(|kept| kept.0 != *stamp))
            .map(|it| it.0.clone())
            .collect()
    }

    /// The present state of an indexed key whose shard is locked, with its stamp.
    fn read(&mut self, call: &mut FeatureCall<'_, '_>, name: &Key) -> Option<(u64, Loaded)> {
        let (Version { live, now_ms, .. }, map) = (self.version.as_ref()?, call.server.engine.map);
        let (key, stamp) = (map.key(name), live.stamp(name)?);
        let view = call.lease().shard(map.of(key.hash)).expect("the step has locked it").db(DbIndex(0)).get(&key)?;
        let loaded = self.request.load(source(&view)?, *now_ms);
        let has_room = !self.is_first_run || self.has_changed || self.kept.len() < KEPT_AT_FIRST;
        match self.bytes_left.checked_sub(OVERHEAD_BYTES + loaded.memory()).filter(|_| has_room) {
            Some(left) => {
                let old = self.kept.insert(name.clone(), (stamp, loaded.clone()));
                self.bytes_left = left + old.map_or(0, |old| OVERHEAD_BYTES + old.1.memory());
                self.shards.push(map.of(key.hash));
            }
            None => self.are_all_kept = false,
        }
        Some((stamp, loaded))
    }
}

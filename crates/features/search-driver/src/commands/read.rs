//! Runs a query on this server, as if at one instant, without holding a lock meanwhile.
//!
//! ```text
//!   take a version ─► match (here for 1 ms, then on another thread) ─► lock and load the documents of the result
//!         ▲                                                                   │ one has changed since the version
//!         └── with those documents, loaded under the same locks ◄─────────────┘
//! ```
//!
//! So documents that change all the time cost one more run. If the result keeps having other documents that change, the last run
//! holds the global lock.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use cluster::Slot;
use cluster_driver::fanout::{Coverage, Scope};
use keyspace::{DbIndex, ShardId};
use node::run::feature_call::FeatureCall;
use node::run::task::{Lock, Task};
use resp::Error;
use resp::args::OwnedArgs;
use search::engine::{Context, Definition, Failure, Index, Loaded, Matches, Part, Request};

use super::caller::{Caller, search};
use super::sync::Target;
use crate::error;
use crate::live::{Live, source};

/// How long a query may run on its I/O thread.
const INLINE_NANOS: u64 = 1_000_000;
/// More rows than this are processed on another thread.
pub const INLINE_ROWS: usize = 1000;
/// Documents per lock acquisition.
pub const BATCH: usize = 128;
/// A result that loads more documents takes their current values, because loading them at one instant would stall other clients.
const MAX_ISOLATED: usize = 10_000;
const UNLOCKED_RUNS: usize = 4;
const BUILD_POLL_MS: u64 = 5;

/// The documents of an index on this server, or those in some slots.
pub struct Reader {
    pub caller: Arc<Caller>,
    pub target: Target,
    pub scope: Option<Scope>,
}

/// When a version was taken, and which of its documents count.
pub struct Moment {
    pub live: Arc<Live>,
    pub now_ms: i64,
    pub coverage: Option<Coverage>,
}

enum Taken<R> {
    Yes(R),
    NeedsShards(Vec<ShardId>),
    Building,
}

/// Documents as they were when a version was taken.
type Pinned = BTreeMap<Vec<u8>, Option<Loaded>>;

/// The time that a query has left.
#[derive(Clone)]
pub struct Budget {
    task: Task,
    end_nanos: u64,
}

impl Budget {
    /// `millis` from now; 0 is no limit.
    pub fn new(task: &Task, millis: u64) -> Budget {
        let nanos = if millis == 0 { u64::MAX } else { millis.saturating_mul(1_000_000) };
        Budget { task: task.clone(), end_nanos: task.nanos().saturating_add(nanos) }
    }

    fn is_spent(&self) -> bool {
        self.task.nanos() > self.end_nanos || self.task.is_abandoned()
    }

    pub fn run<R>(
        &self,
        moment: Option<&Moment>,
        work: impl FnOnce(&Context<'_>) -> Result<R, Failure>,
    ) -> Result<R, Error> {
        let includes =
            moment.and_then(|it| it.coverage.as_ref()).map(|it| move |slot, key: &[u8]| it.includes(slot, key));
        let visible = includes.as_ref().map(|it| it as &dyn Fn(u16, &[u8]) -> bool);
        let context = Context { now_ms: moment.map_or(0, |it| it.now_ms), visible, should_stop: &|| self.is_spent() };
        work(&context).map_err(|failure| match failure {
            Failure::Stopped => search::engine::error::TIMEOUT,
            Failure::Error(error) => error,
        })
    }

    /// Tries `work` briefly here, and then from its start on another thread.
    pub async fn run_anywhere<R: Send + 'static>(
        self,
        moment: Arc<Moment>,
        work: impl Fn(&Context<'_>) -> Result<R, Failure> + Send + 'static,
    ) -> Result<R, Error> {
        let task = self.task.clone();
        if !task.is_atomic() {
            // An attempt that does not finish is wasted.
            let nanos = if moment.live.has_long_queries.load(Relaxed) { INLINE_NANOS / 5 } else { INLINE_NANOS };
            let brief = Budget { task: task.clone(), end_nanos: task.nanos() + nanos };
            match brief.run(Some(&moment), &work) {
                Err(error) if is_timeout(&error) => {}
                result => return result,
            }
        }
        let whole = move || {
            let began = self.task.nanos();
            let result = self.run(Some(&moment), work);
            moment.live.has_long_queries.store(self.task.nanos() - began > INLINE_NANOS, Relaxed);
            result
        };
        task.compute(true, whole).await
    }
}

pub fn is_timeout(error: &Error) -> bool {
    error.text() == search::engine::error::TIMEOUT.text()
}

pub fn timeout_ms(caller: &Caller, request: &Request) -> u64 {
    request.timeout_ms().unwrap_or(caller.control.config.search.timeout.into())
}

impl Reader {
    /// Takes a version, and calls `then` in the same atomic operation, which also has the shards of `keys`.
    async fn version_with<R: Send + 'static>(
        self: &Arc<Self>,
        needs: Needs,
        then: impl FnOnce(&mut FeatureCall<'_, '_>, Index, Arc<Moment>) -> R + Clone + Send + 'static,
    ) -> Result<R, Error> {
        let (task, mut shards, needs) = (&self.caller.task, Vec::new(), Arc::new(needs));
        let deadline = task.millis() + u64::from(self.caller.control.config.search.build_wait);
        loop {
            let lock = match shards.is_empty() {
                _ if needs.global_lock => Lock::Global,
                true => Lock::Nothing,
                false => Lock::Shards(std::mem::take(&mut shards)),
            };
            let (reader, needs, then) = (self.clone(), needs.clone(), then.clone());
            match task.locked(lock, move |call| reader.take(call, &needs, then)).await? {
                Taken::Yes(result) => return Ok(result),
                Taken::NeedsShards(needed) => shards = needed,
                // What the primary has run must not fail.
                Taken::Building if self.caller.obeys => {}
                Taken::Building if task.is_atomic() || task.millis() >= deadline => return Err(error::BUILDING),
                Taken::Building => task.sleep(BUILD_POLL_MS).await,
            }
        }
    }

    fn take<R>(
        &self,
        call: &mut FeatureCall<'_, '_>,
        needs: &Needs,
        then: impl FnOnce(&mut FeatureCall<'_, '_>, Index, Arc<Moment>) -> R,
    ) -> Result<Taken<R>, Error> {
        let (installed, control, server) = (search(call).installed(), call.control(), call.server);
        let (definition, lease, map) = (&self.target.definition, call.lease(), server.engine.map);
        // A newer catalog may give the name to another index. An older one will do if it has the same definition.
        let is_newer = self.scope.is_some() && installed.stamp > self.target.stamp;
        let is_same = |own: &Arc<Definition>| Arc::ptr_eq(own, definition) || own == definition;
        let found = installed.indexes.get(definition.name()).filter(|(own, _)| !is_newer && is_same(own));
        let live = found.ok_or(error::STALE)?.1.clone();
        let mut shards: Vec<_> = self.scope.iter().flat_map(|scope| scope.shards(&control, map)).collect();
        shards.extend(needs.keys.iter().map(|key| map.of_key(key)));
        if shards.iter().any(|id| lease.shard(*id).is_none()) {
            return Ok(Taken::NeedsShards(shards));
        }
        let mut space = lease.space(DbIndex(0));
        let now_ms = if self.caller.task.is_atomic() {
            // The query sees the earlier writes of its transaction. No other can take a version before that ends.
            space.publish_changes();
            installed.build_briefly(&space);
            space.now.0
        } else {
            server.engine.now().0
        };
        let coverage =
            self.scope.as_ref().map(|scope| scope.cover(&control, &space, |key| definition.covers(key))).transpose()?;
        drop(space);
        let index = match live.complete_version(|slot| coverage.as_ref().is_none_or(|it| it.has_slot(slot))) {
            Some(index) => index,
            None if needs.accepts_incomplete => live.version(),
            None => return Ok(Taken::Building),
        };
        call.hold_reply();
        Ok(Taken::Yes(then(call, index, Arc::new(Moment { live, now_ms, coverage }))))
    }

    /// A version with every acknowledged write. It waits for a build, unless it `accepts_incomplete` contents.
    pub async fn version(self: &Arc<Self>, accepts_incomplete: bool) -> Result<(Index, Arc<Moment>), Error> {
        self.version_with(Needs { accepts_incomplete, ..Needs::default() }, |_, index, moment| (index, moment)).await
    }

    /// This server's part of the result, and its number of rows.
    pub async fn query(self: &Arc<Self>, request: &Request) -> Result<(Part, usize, Arc<Moment>), Error> {
        let (matches, moment, budget) = self.matches(request).await?;
        moment.live.uses.fetch_add(1, Relaxed);
        let rows = matches.len();
        let finish = move || Ok((budget.run(Some(&moment), |context| matches.finish(context))?, rows, moment));
        self.caller.task.compute(rows > INLINE_ROWS, finish).await
    }

    async fn matches(self: &Arc<Self>, request: &Request) -> Result<(Matches, Arc<Moment>, Budget), Error> {
        let (task, is_whole, millis) = (&self.caller.task, self.scope.is_none(), timeout_ms(&self.caller, request));
        let mut keys = Arc::<Vec<Vec<u8>>>::default();
        for _ in 0..UNLOCKED_RUNS {
            let (loader, runner, names) = (request.clone(), request.clone(), keys.clone());
            let version =
                self.version_with(Needs { keys: keys.clone(), ..Needs::default() }, move |call, index, moment| {
                    let pinned: Pinned =
                        names.iter().map(|key| (key.clone(), load(call, &loader, key, &moment))).collect();
                    (index, moment, pinned)
                });
            let (index, moment, pinned) = version.await?;
            let budget = Budget::new(task, millis);
            let matches = budget
                .clone()
                .run_anywhere(moment.clone(), move |context| runner.run(&index, context, is_whole))
                .await?;
            let fetch =
                Fetch { request: request.clone(), moment, pinned, matches, has_changed: false }.run(&budget).await?;
            if !fetch.has_changed {
                return Ok((fetch.matches, fetch.moment, budget));
            }
            Arc::make_mut(&mut keys)
                .extend((0..fetch.matches.wanted().min(MAX_ISOLATED)).map(|at| fetch.matches.key(at).to_vec()));
        }
        let (request, task) = (request.clone(), task.clone());
        let locked = self.version_with(Needs { global_lock: true, ..Needs::default() }, move |call, index, moment| {
            let budget = Budget::new(&task, millis);
            let mut matches = budget.run(Some(&moment), |context| request.run(&index, context, is_whole))?;
            for at in 0..matches.wanted() {
                matches.fill(at, load(call, &request, matches.key(at), &moment));
            }
            Ok((matches, moment, budget))
        });
        locked.await?
    }
}

/// How a version is taken.
#[derive(Default)]
struct Needs {
    /// Their shards are locked.
    keys: Arc<Vec<Vec<u8>>>,
    global_lock: bool,
    accepts_incomplete: bool,
}

fn load(call: &mut FeatureCall<'_, '_>, request: &Request, name: &[u8], moment: &Moment) -> Option<Loaded> {
    let map = call.server.engine.map;
    let key = map.key(name);
    let view = call.lease().shard(map.of(key.hash)).expect("the step has locked it").db(DbIndex(0)).get(&key)?;
    Some(request.load(source(&view)?, moment.now_ms))
}

/// Loads the documents of a result.
struct Fetch {
    request: Request,
    moment: Arc<Moment>,
    pinned: Pinned,
    matches: Matches,
    has_changed: bool,
}

impl Fetch {
    async fn run(mut self, budget: &Budget) -> Result<Fetch, Error> {
        let wanted = self.matches.wanted();
        for start in (0..wanted).step_by(BATCH) {
            if start > 0 && budget.is_spent() {
                return Err(search::engine::error::TIMEOUT);
            }
            let batch = start..wanted.min(start + BATCH);
            let words: Vec<&[u8]> =
                std::iter::once(&b"exists"[..]).chain(batch.clone().map(|at| self.matches.key(at))).collect();
            self = budget
                .task
                .locked(Lock::Like(OwnedArgs::from_slices(&words)), move |call| self.load_batch(call, batch))
                .await;
            if self.has_changed {
                break;
            }
        }
        Ok(self)
    }

    fn load_batch(mut self, call: &mut FeatureCall<'_, '_>, batch: Range<usize>) -> Fetch {
        let (control, is_isolated) = (call.control(), self.matches.wanted() <= MAX_ISOLATED);
        for at in batch {
            let key = self.matches.key(at);
            let loaded = self.pinned.remove(key).unwrap_or_else(|| {
                let loaded = load(call, &self.request, key, &self.moment);
                let may_have_moved =
                    |view: &cluster::View| !view.is_mine(Slot::of(key)) || view.migrating_to(Slot::of(key)).is_some();
                self.has_changed |= match loaded {
                    None => is_isolated || control.cluster.as_deref().is_some_and(may_have_moved),
                    Some(_) => is_isolated && !self.moment.live.is_unchanged(key, self.matches.stamp(at)),
                };
                loaded
            });
            self.matches.fill(at, loaded);
        }
        if !is_isolated {
            call.hold_reply();
        }
        self
    }
}

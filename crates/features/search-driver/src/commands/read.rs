//! Runs a query on this server, as if at one instant, without holding a lock meanwhile.
//!
//! ```text
//!   take a version ─► match (here for 1 ms, then on another thread) ─► lock and load the documents, batch by batch
//!         ▲                                                                   │ one has changed since the version
//!         └── with the documents that have changed, under the same locks ◄────┘
//! ```
//!
//! A later run keeps the documents that were loaded, so it needs no others unless the result has gained some. If those keep changing
//! too, the last run holds the global lock.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use cluster_driver::fanout::{Coverage, Scope};
use keyspace::{DbIndex, ShardId};
use node::run::feature_call::FeatureCall;
use node::run::task::{Lock, Task};
use resp::Error;
use search::engine::{Context, Definition, Failure, Index, Matches, Part, Remaining, Request};

use super::caller::{Caller, search};
use super::documents::Documents;
use super::sync::Target;
use crate::error;
use crate::live::Live;

/// How long a query may run on its I/O thread.
const INLINE_NANOS: u64 = 1_000_000;
/// More rows than this are processed on another thread.
pub const INLINE_ROWS: usize = 1000;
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
    /// Takes a version, and calls `then` in the same atomic operation, which also has the shards that are needed.
    async fn version_with<R: Send + 'static>(
        self: &Arc<Self>,
        needs: Needs,
        then: impl FnOnce(&mut FeatureCall<'_, '_>, Index, Arc<Moment>) -> R + Clone + Send + 'static,
    ) -> Result<R, Error> {
        let (task, mut shards, needs) = (&self.caller.task, needs.shards.clone(), Arc::new(needs));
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
        shards.extend(&needs.shards);
        if shards.iter().any(|id| lease.shard(*id).is_none()) {
            return Ok(Taken::NeedsShards(shards));
        }
        let mut space = lease.space(DbIndex(0));
        let now_ms = if self.caller.task.is_atomic() {
            // The query sees the earlier writes of its transaction. No other can take a version before that ends.
            space.publish_changes();
            installed.build_briefly(&space, installed.contents());
            space.now.0
        } else {
            server.engine.now().0
        };
        let now_ms = needs.now_ms.unwrap_or(now_ms);
        let coverage =
            self.scope.as_ref().map(|scope| scope.cover(&control, &space, |key| definition.covers(key))).transpose()?;
        drop(space);
        let uses_fields_from = |first| match &needs.uses {
            Uses::Nothing | Uses::Everything => true,
            Uses::Field(name) => definition.field_names().skip(first).any(|new| new == name),
            Uses::Query(request) => request.uses_fields_from(first),
        };
        let index = match live
            .complete_version(|slot| coverage.as_ref().is_none_or(|it| it.has_slot(slot)), uses_fields_from)
        {
            Some(index) => index,
            None if matches!(needs.uses, Uses::Nothing) => live.version(),
            None => return Ok(Taken::Building),
        };
        call.hold_reply();
        Ok(Taken::Yes(then(call, index, Arc::new(Moment { live, now_ms, coverage }))))
    }

    /// A version with every acknowledged write. It waits until what the command `uses` is built.
    pub async fn version(self: &Arc<Self>, uses: Uses) -> Result<(Index, Arc<Moment>), Error> {
        self.version_with(Needs { uses, ..Needs::default() }, |_, index, moment| (index, moment)).await
    }

    /// This server's part of the result, and a measure of its size.
    pub async fn query(self: &Arc<Self>, request: &Request) -> Result<(Part, usize, Arc<Moment>), Error> {
        let (runner, is_whole) = (request.clone(), self.scope.is_none());
        let (matches, moment, budget) =
            self.matches(request, move |index, context| runner.run(index, context, is_whole)).await?;
        moment.live.uses.fetch_add(1, Relaxed);
        let rows = matches.work();
        let finish = move || Ok((budget.run(Some(&moment), |context| matches.finish(context))?, rows, moment));
        self.caller.task.compute(rows > INLINE_ROWS, finish).await
    }

    /// The matches of a pageable request.
    pub async fn open(self: &Arc<Self>, request: &Request) -> Result<Remaining, Error> {
        let (index, moment) = self.version(Uses::Query(request.clone())).await?;
        moment.live.uses.fetch_add(1, Relaxed);
        let (budget, request) = (Budget::new(&self.caller.task, timeout_ms(&self.caller, request)), request.clone());
        budget.run_anywhere(moment, move |context| request.open(&index, context)).await
    }

    /// The next rows of a cursor, and what remains after them.
    pub async fn page(
        self: &Arc<Self>,
        (request, remaining, count): (Request, Remaining, usize),
    ) -> Result<(Part, Remaining), Error> {
        let runner = request.clone();
        let (matches, _, budget) =
            self.matches(&request, move |index, context| runner.resume(index, context, &remaining, count)).await?;
        let remaining = matches.remaining();
        Ok((budget.run(None, |context| matches.finish(context))?, remaining))
    }

    /// What `start` finds on one version, with the documents as they were in that version.
    async fn matches(
        self: &Arc<Self>,
        request: &Request,
        start: impl Fn(&Index, &Context<'_>) -> Result<Matches, Failure> + Clone + Send + 'static,
    ) -> Result<(Matches, Arc<Moment>, Budget), Error> {
        let (task, millis) = (&self.caller.task, timeout_ms(&self.caller, request));
        let documents = Documents::new(request, self.caller.settings().max_bytes);
        let mut needs = Needs { uses: Uses::Query(request.clone()), ..Needs::default() };
        for _ in 0..UNLOCKED_RUNS {
            documents.catch_up(task).await;
            let (kept, start) = (documents.clone(), start.clone());
            let version =
                self.version_with(Needs { shards: documents.shards(), ..needs.clone() }, move |call, index, moment| {
                    kept.begin_run(call, &moment.live, &index, moment.now_ms);
                    (index, moment)
                });
            let (index, moment) = version.await?;
            // What was loaded has the fields that were alive at that time.
            needs.now_ms = Some(moment.now_ms);
            let budget = Budget::new(task, millis);
            let matches = budget.clone().run_anywhere(moment.clone(), move |context| start(&index, context)).await?;
            if let Some(matches) = complete(matches, &documents, &moment, &budget).await? {
                return Ok((matches, moment, budget));
            }
        }
        let task = task.clone();
        let locked = self.version_with(Needs { global_lock: true, ..needs }, move |call, index, moment| {
            documents.begin_run(call, &moment.live, &index, moment.now_ms);
            let budget = Budget::new(&task, millis);
            let matches = budget.run(Some(&moment), |context| {
                let mut matches = start(&index, context)?;
                while let wanted @ 1.. = matches.wanted() {
                    documents.fill(call, &mut matches, 0..wanted);
                    matches.advance(context)?;
                }
                Ok(matches)
            })?;
            Ok((matches, moment, budget))
        });
        locked.await?
    }
}

/// What must be complete in a version.
#[derive(Clone, Default)]
pub enum Uses {
    Nothing,
    #[default]
    Everything,
    Field(Vec<u8>),
    Query(Request),
}

/// How a version is taken.
#[derive(Clone, Default)]
struct Needs {
    shards: Vec<ShardId>,
    global_lock: bool,
    uses: Uses,
    /// In place of the present time.
    now_ms: Option<i64>,
}

/// Loads and advances the batches to the end. `None` if a document has changed. The others are then still loaded, for the next run.
async fn complete(
    mut matches: Matches,
    documents: &Documents,
    moment: &Arc<Moment>,
    budget: &Budget,
) -> Result<Option<Matches>, Error> {
    let mut is_first = true;
    while matches.wanted() > 0 {
        if !std::mem::take(&mut is_first) && budget.is_spent() {
            return Err(search::engine::error::TIMEOUT);
        }
        matches = documents.load_batch(&budget.task, matches).await;
        if documents.have_changed() && !documents.are_all_kept() {
            return Ok(None);
        }
        let (runner, moment, is_long) = (budget.clone(), moment.clone(), matches.work() > INLINE_ROWS);
        let advance = move || runner.run(Some(&moment), |context| matches.advance(context)).map(|()| matches);
        matches = match budget.task.compute(is_long, advance).await {
            // The error may come from a document that no longer matches.
            Err(error) if documents.have_changed() && !is_timeout(&error) => return Ok(None),
            result => result?,
        };
    }
    Ok((!documents.have_changed()).then_some(matches))
}

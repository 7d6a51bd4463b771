//! Runs many data commands of a log as one atomic operation, on several threads.
//!
//! ```text
//!   SET a │ INCR b │ LMOVE c d │ SET e │ LPOP d │ SET a       each key belongs to one list
//!
//!   rest      LMOVE c d, LPOP d      first, on the calling thread, with all shards
//!   group 0   SET a, SET a        ─┐
//!   group 1   INCR b, SET e       ─┴─ in parallel, each with its own shards
//! ```
//!
//! A data command depends only on its keys, and each list keeps the order of its commands. So the result is that of running all
//! in order. The log is a primary's stream or a file:
//!
//! | | Stream | File |
//! |---|---|---|
//! | A command fails | All lists are rolled back, because the link may have to end there | It is reported, and the others stay |
//! | A list is slow | All lists are rolled back, because readers wait | Nothing happens |
//! | The commands cannot be divided | The caller runs them | They run as one list |

use std::sync::atomic::Ordering;

use command::binding::Class;
use command::context::Handler;
use command::registry::{Lookup, RowId};
use command::row::{Flags, Group};
use command::traits::Traits;
use engine::lease::Taken;
use engine::operation::{Call, Failure, Operation, Part};
use keyspace::{DbIndex, Groups, Space};
use platform::background::{Parallelism, map_in_parallel};
use resp::args::Args;
use session::Client;
use stats::commandlog;
use structures::hash::Set;

use super::{Source, database};
use crate::control::Control;
use crate::handlers::Bound;
use crate::run::effects::accounts::{LONG_NANOS, Tally};
use crate::run::execution::prepare;
use crate::run::{Executor, Purpose};
use crate::server::Server;

/// The keys of this many commands are prefetched together.
const PREFETCHED: usize = 16;

/// The time that one list may take. A command counts with at most the second figure, so a thread that loses its CPU once goes on.
const LIST_NANOS: u64 = 50_000_000;
const COMMAND_NANOS: u64 = 2_000_000;

/// A plan that follows links cannot be divided. It ends after this many commands, so that the next one can.
const MOST_WITH_LINKS: usize = 128;

struct Command<'a> {
    id: RowId,
    handler: Handler,
    args: Args<'a>,
    db: DbIndex,
    /// The hash of its first key. It is the same in every database, so `MOVE` and `COPY` keep their order too.
    hash: u64,
}

/// Consecutive operations that can be divided.
pub struct Plan<'a> {
    server: &'a Server,
    source: Source,
    /// The database of the next command.
    pub db: DbIndex,
    commands: Vec<Command<'a>>,
    /// The hashes of all keys of commands that have several, each with its command's position.
    joined: Vec<(usize, u64)>,
    /// A command may touch keys that it does not name.
    has_links: bool,
}

/// The commands of a [`Plan`], as lists of positions that share no key.
pub struct Division<'a> {
    plan: &'a Plan<'a>,
    groups: Groups,
    by_group: Vec<Vec<usize>>,
    /// Commands that need shards of several groups, and those that share keys with them.
    rest: Vec<usize>,
}

/// What running one list has left.
#[derive(Default)]
struct Outcome {
    part: Part,
    /// Each with its command's position.
    failures: Vec<(usize, Failure)>,
    is_slow: bool,
    lazy_freed: u64,
    tallies: Vec<(RowId, Tally)>,
    /// The position, nanoseconds and reply length of commands that are slow or large.
    notable: Vec<(usize, u64, usize)>,
}

impl<'a> Plan<'a> {
    /// Whether a replica has threads to divide between, and nothing that must see each command as it runs.
    pub fn is_possible(server: &Server, control: &Control) -> bool {
        has_threads(server)
            && server.features.shadows.is_none()
            && control.monitors.is_empty()
            && !control.config.cluster.slot_stats_enabled
            && !server.stats.hot_keys.runs()
    }

    /// Whether the locked shards have no blocked client, no key that a long script holds, and no metadata of a site.
    pub(super) fn fits_shards(executor: &mut Executor<'_>) -> bool {
        executor.server.features.shadows.is_none()
            && executor.lease.all_shards().all(|shard| shard.waiting.is_empty() && shard.kept.is_empty())
    }

    /// An empty plan for commands that begin in this database.
    pub fn new(server: &'a Server, source: Source, db: DbIndex) -> Self {
        Plan { server, source, db, commands: Vec::new(), joined: Vec::new(), has_links: false }
    }

    /// Makes room for this many more commands.
    pub fn reserve(&mut self, commands: usize) {
        self.commands.reserve(commands);
    }

    /// Adds an operation of a stream and returns true, if it has only `SELECT` and data commands that touch nothing but the keys they name.
    #[inline]
    pub fn add(&mut self, mut operation: impl Iterator<Item = Args<'a>>) -> bool {
        let (commands, joined, db) = (self.commands.len(), self.joined.len(), self.db);
        if !operation.all(|args| self.add_command(args).is_some()) {
            self.commands.truncate(commands);
            self.joined.truncate(joined);
            self.db = db;
        }
        self.commands.len() > commands
    }

    #[inline]
    fn add_command(&mut self, args: Args<'a>) -> Option<()> {
        let Lookup::Found(id) = self.server.registry.lookup_logged(&args, None) else { return None };
        let row = Some(self.server.registry.row(id)).filter(|row| row.accepts(args.len()))?;
        match row.fullname {
            "multi" | "exec" => Some(()),
            "select" => {
                self.db = database(&self.server.control.load(), args.at(1))?;
                // It runs in some list only to be counted.
                let handler: Handler = |ctx| {
                    ctx.reply.ok();
                    Ok(())
                };
                let hash = self.commands.last().map_or(0, |last| last.hash);
                self.commands.push(Command { id, handler, args, db: self.db, hash });
                Some(())
            }
            // A value of a family has no undo log. A rollback keeps a clone instead, so each batch would copy every page that it changes.
            _ if matches!(row.group, Group::Family(_)) => None,
            _ => self.push(id, args),
        }
    }

    /// Removes the last command, which is a `SELECT`.
    pub fn pop_select(&mut self) {
        let name = self.commands.pop().map(|last| self.server.registry.row(last.id).fullname);
        assert_eq!(name, Some("select"), "a write must not be left out");
    }

    /// Adds a command if it is a data command that touches nothing but the keys it names, or in a file those that they link to.
    #[inline]
    pub(super) fn push(&mut self, id: RowId, args: Args<'a>) -> Option<()> {
        let Server { registry, handlers, engine, .. } = self.server;
        let (row, Bound::Data(handler, Class::Keys)) = (registry.row(id), handlers.bound[id.index()]) else {
            return None;
        };
        let has_links = self.has_links || row.is(Traits::FOLLOWS_LINKS);
        if has_links && (self.source != Source::File || self.commands.len() >= MOST_WITH_LINKS)
            || row.has(Flags::TOUCHES_ARBITRARY_KEYS)
        {
            return None;
        }
        self.has_links = has_links;
        let hash = match row.only_key(args) {
            Some(key) => engine.map.key(key).hash,
            None => {
                let keys = row.keys_of(&args).ok()?;
                let mut hashes = keys.iter().map(|at| engine.map.key(args.at(at.index as usize)).hash);
                if keys.len() > 1 {
                    self.joined.extend(hashes.clone().map(|hash| (self.commands.len(), hash)));
                }
                hashes.next()?
            }
        };
        self.commands.push(Command { id, handler, args, db: self.db, hash });
        Some(())
    }

    /// Divides the commands, unless they are too few, follow links, or one thread would run most of them.
    pub fn divide(&self) -> Option<Division<'_>> {
        let (Parallelism { threads, grain }, count) = (self.server.host.parallelism(), self.commands.len());
        if count < grain || self.has_links || !has_threads(self.server) {
            return None;
        }
        // More groups than threads even out the threads' speeds.
        let groups = Groups::new(self.server.engine.map, (count / grain).clamp(2, 4 * threads));
        let crosses = |&(position, hash): &(usize, u64)| groups.of(hash) != groups.of(self.commands[position].hash);
        let mut shared = Set::default();
        if self.joined.iter().any(crosses) {
            shared.extend(self.joined.iter().map(|(_, hash)| *hash));
        }
        let mut by_group = Vec::from_fn(groups.count(), |_| Vec::with_capacity(2 * count / groups.count()));
        let mut rest = Vec::new();
        for (position, Command { hash, .. }) in self.commands.iter().enumerate() {
            let list = if shared.contains(hash) { &mut rest } else { &mut by_group[groups.of(*hash)] };
            list.push(position);
        }
        let longest = rest.len() + by_group.iter().map(Vec::len).max().unwrap_or(0);
        (longest * 3 <= count * 2).then_some(Division { plan: self, groups, by_group, rest })
    }

    /// Runs and commits the commands of a file, under the global lock. Returns those that have failed, in order.
    pub(super) fn replay(&self, executor: &mut Executor<'_>, client: &mut Client) -> Vec<(usize, Failure)> {
        let division = self.divide().unwrap_or_else(|| {
            let (groups, rest) = (Groups::new(self.server.engine.map, 1), (0..self.commands.len()).collect());
            Division { plan: self, groups, by_group: Vec::new(), rest }
        });
        executor.begin(Purpose::Replay);
        let outcomes = division.run_lists(executor, client, |_, _| {});
        client.db = self.db;
        let committed = executor.commit(client.db);
        executor.settle(client, committed);
        let mut failures = Vec::from_iter(outcomes.into_iter().flat_map(|outcome| outcome.failures));
        failures.sort_unstable_by_key(|(position, _)| *position);
        failures
    }

    fn run_list(&self, control: &Control, list: &[usize], space: &mut Space<'_>, seed: u64) -> Outcome {
        let (server, env, is_stream) = (self.server, &*control.env_obeying, self.source == Source::Primary);
        let mut outcome = Outcome::default();
        outcome.part = Part::run(space, &server.quiet, seed, is_stream.then_some(list.len()), |part| {
            let (mut start, mut spent) = (if is_stream { server.engine.clock().nanos() } else { 0 }, 0);
            for chunk in list.chunks(PREFETCHED) {
                self.prefetch(chunk, part.space());
                for &position in chunk {
                    let Command { id, handler, args, db, .. } = self.commands[position];
                    part.space().select(db);
                    let reply = part.call(position, &Call { row: server.registry.row(id), handler, args, env });
                    let reply = reply.map_err(|failure| outcome.failures.push((position, failure)));
                    // A batch can replace a large value thousands of times.
                    if !part.space().garbage.is_empty() {
                        outcome.lazy_freed += part.space().garbage.len() as u64;
                        server.host.free(std::mem::take(&mut part.space().garbage));
                    }
                    if !is_stream {
                        continue;
                    }
                    let end = server.engine.clock().nanos();
                    let nanos = end.saturating_sub(std::mem::replace(&mut start, end));
                    spent += nanos.min(COMMAND_NANOS);
                    outcome.is_slow = spent > LIST_NANOS;
                    let (Ok(reply), false) = (reply, outcome.is_slow) else { return };
                    if nanos >= LONG_NANOS || commandlog::reaches_any(&control.config, nanos, reply, &args) {
                        outcome.notable.push((position, nanos, reply));
                        continue;
                    }
                    match outcome.tallies.iter_mut().find(|(of, _)| *of == id) {
                        Some((_, tally)) => *tally += Tally::one(nanos, false),
                        None => outcome.tallies.push((id, Tally::one(nanos, false))),
                    }
                }
            }
        });
        outcome
    }

    fn prefetch(&self, positions: &[usize], space: &Space<'_>) {
        let commands = positions.iter().map(|position| &self.commands[*position]);
        keyspace::prefetch(
            commands.filter_map(|it| Some((space.shard_ref(space.map().of(it.hash))?.db(it.db), it.hash))),
        );
    }
}

fn has_threads(server: &Server) -> bool {
    server.engine.map.shards() > 1 && server.host.parallelism().threads > 1
}

impl Division<'_> {
    /// Takes all shards, with the client's attempt. Unless that returns `Yes` it is called again, as after [`Lease::take`].
    ///
    /// [`Lease::take`]: engine::lease::Lease::take
    pub fn lock(&self, executor: &mut Executor<'_>, client: &mut Client) -> Taken {
        executor.lease.renew_now();
        match executor.lease.enter(&mut client.request.attempt) {
            Taken::Yes => executor.lease.take(&executor.every_shard(), &mut client.request.attempt),
            other => other,
        }
    }

    /// Starts an operation under those locks and runs the commands; [`Executor::commit`] ends it. Returns false, with no data
    /// changed, if they must run one by one: one of them fails, they are slow, a client is blocked, or a long script holds keys.
    pub fn run(&self, executor: &mut Executor<'_>, client: &mut Client) -> bool {
        let server = self.plan.server;
        executor.begin(Purpose::Stream);
        if !Plan::is_possible(server, executor.present()) || !Plan::fits_shards(executor) {
            return false;
        }
        let mut has_failed = false;
        let outcomes = self.run_lists(executor, client, |operation, outcomes| {
            has_failed = outcomes.iter().any(|outcome| outcome.is_slow || !outcome.failures.is_empty());
            let (of_rest, of_groups) = outcomes.split_at_mut(1);
            for (groups, outcomes) in [(Groups::new(server.engine.map, 1), of_rest), (self.groups, of_groups)] {
                let parts = operation.space.divide(groups).into_iter().zip(outcomes);
                map_in_parallel(&*server.host, parts, |(mut space, it)| {
                    if has_failed { it.part.roll_back(&mut space) } else { it.part.keep(&mut space) }
                });
            }
        });
        if !has_failed {
            self.account(executor, client, outcomes);
            client.db = self.plan.commands.last().map_or(client.db, |last| last.db);
            client.info.db.store(client.db.0.into(), Ordering::Relaxed);
        }
        !has_failed
    }

    /// Runs the rest and then the groups. `conclude` gets their outcomes before the operation takes over their effects.
    fn run_lists(
        &self,
        executor: &mut Executor<'_>,
        client: &Client,
        conclude: impl FnOnce(&mut Operation<'_>, &mut [Outcome]),
    ) -> Vec<Outcome> {
        let (Division { plan, groups, by_group, rest }, control) = (self, executor.control());
        let (control, host) = (&*control, &*plan.server.host);
        let (seed, whole) = (executor.random.draw(), Groups::new(plan.server.engine.map, 1));
        let outcomes = executor.within(control, client.db, |operation| {
            prepare(&mut operation.space, control, &control.env_obeying, client, true);
            let mut outcomes = Vec::new();
            for (groups, lists) in [(whole, std::slice::from_ref(rest)), (*groups, &by_group[..])] {
                let work = operation.space.divide(groups).into_iter().zip(lists).zip(outcomes.len() as u64..);
                outcomes.extend(map_in_parallel(host, work, |((mut space, list), number)| {
                    plan.run_list(control, list, &mut space, seed.wrapping_add(number))
                }));
            }
            conclude(operation, &mut outcomes);
            operation.absorb(outcomes.iter_mut().map(|outcome| std::mem::take(&mut outcome.part)));
            outcomes
        });
        stats::add(&executor.counters.lazy_freed, outcomes.iter().map(|outcome| outcome.lazy_freed).sum());
        outcomes
    }

    fn account(&self, executor: &mut Executor<'_>, client: &Client, outcomes: Vec<Outcome>) {
        let (commands, mut notable) = (&self.plan.commands, Vec::new());
        for mut outcome in outcomes {
            outcome.tallies.iter().for_each(|(id, tally)| tally.add_to(executor.counters, *id));
            notable.append(&mut outcome.notable);
        }
        notable.sort_unstable();
        for (position, nanos, reply) in notable {
            let Command { id, args, .. } = &commands[position];
            Tally::one(nanos, false).add_to(executor.counters, *id);
            executor.log_notable(client, *id, args, nanos, reply);
        }
        crate::clients::count(&client.info.commands, commands.len() as u64);
        stats::add(&executor.counters.applied_in_parallel, commands.len() as u64);
        executor.begin_run();
    }
}

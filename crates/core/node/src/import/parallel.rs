//! Runs many data commands of a primary as one atomic operation, on several threads.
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
//! in order. If any command fails, all lists are rolled back, because the others may have run commands that come after it. So they
//! are if one list is slow, because all shards are locked meanwhile.

use command::binding::Class;
use command::context::Handler;
use command::registry::{Lookup, RowId};
use command::row::{Flags, Group};
use command::traits::Traits;
use engine::lease::Taken;
use engine::operation::{Call, Part};
use keyspace::{Groups, Space};
use platform::background::{Parallelism, map_in_parallel};
use resp::args::Args;
use session::Client;
use stats::commandlog;
use structures::hash::Set;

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

struct Command<'a> {
    id: RowId,
    handler: Handler,
    args: Args<'a>,
    /// The hash of its first key.
    hash: u64,
}

/// Consecutive operations that can be divided.
pub struct Plan<'a> {
    server: &'a Server,
    groups: Groups,
    commands: Vec<Command<'a>>,
    /// The hashes of all keys of commands that have several, each with its command's position.
    joined: Vec<(usize, u64)>,
}

/// The commands of a [`Plan`], as lists of positions that share no key.
pub struct Division<'a> {
    plan: Plan<'a>,
    by_group: Vec<Vec<usize>>,
    /// Commands that need shards of several groups, and those that share keys with them.
    rest: Vec<usize>,
}

/// What running one list has left.
struct Outcome {
    part: Part,
    has_failed: bool,
    tallies: Vec<(RowId, Tally)>,
    /// The position, nanoseconds and reply length of commands that are slow or large.
    notable: Vec<(usize, u64, usize)>,
}

impl<'a> Plan<'a> {
    /// Whether the server has threads to divide between, and nothing that must see each command as it runs.
    pub fn is_possible(server: &Server, control: &Control) -> bool {
        server.engine.map.shards() > 1
            && server.host.parallelism().threads > 1
            && server.features.shadows.is_none()
            && control.monitors.is_empty()
            && !control.config.cluster.slot_stats_enabled
            && !server.stats.hot_keys.runs()
    }

    /// An empty plan for about this many commands.
    pub fn new(server: &'a Server, commands: usize) -> Self {
        let Parallelism { threads, grain } = server.host.parallelism();
        // More groups than threads even out the threads' speeds.
        let groups = Groups::new(server.engine.map, (commands / grain).clamp(2, 4 * threads));
        Plan { server, groups, commands: Vec::with_capacity(commands), joined: Vec::new() }
    }

    /// Adds an operation and returns true, if it has only data commands that touch nothing but the keys they name.
    #[inline]
    pub fn add(&mut self, mut operation: impl Iterator<Item = Args<'a>>) -> bool {
        let before = (self.commands.len(), self.joined.len());
        let is_plain = operation.all(|args| self.add_command(args).is_some());
        if !is_plain {
            self.commands.truncate(before.0);
            self.joined.truncate(before.1);
        }
        self.commands.len() > before.0
    }

    #[inline]
    fn add_command(&mut self, args: Args<'a>) -> Option<()> {
        let Server { registry, handlers, engine, .. } = self.server;
        let Lookup::Found(id) = registry.lookup_logged(&args, None) else { return None };
        let row = Some(registry.row(id)).filter(|row| row.accepts(args.len()))?;
        let Bound::Data(handler, Class::Keys) = handlers.bound[id.index()] else {
            return matches!(row.fullname, "multi" | "exec").then_some(());
        };
        // A value of a family has no undo log. A rollback keeps a clone instead, so each batch would copy every page that it changes.
        let is_cloned = matches!(row.group, Group::Family(_));
        if is_cloned || row.is(Traits::FOLLOWS_LINKS) || row.has(Flags::TOUCHES_ARBITRARY_KEYS) {
            return None;
        }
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
        self.commands.push(Command { id, handler, args, hash });
        Some(())
    }

    /// Divides the commands, unless they are too few, or one thread would run most of them.
    pub fn divide(self) -> Option<Division<'a>> {
        let (groups, count) = (self.groups, self.commands.len());
        if count < self.server.host.parallelism().grain {
            return None;
        }
        let crosses = |&(position, hash): &(usize, u64)| groups.of(hash) != groups.of(self.commands[position].hash);
        let mut shared = Set::default();
        if self.joined.iter().any(crosses) {
            shared.extend(self.joined.iter().map(|(_, hash)| *hash));
        }
        let mut by_group: Vec<_> =
            (0..groups.count()).map(|_| Vec::with_capacity(2 * count / groups.count())).collect();
        let mut rest = Vec::new();
        for (position, Command { hash, .. }) in self.commands.iter().enumerate() {
            let list = if shared.contains(hash) { &mut rest } else { &mut by_group[groups.of(*hash)] };
            list.push(position);
        }
        let longest = rest.len() + by_group.iter().map(Vec::len).max().unwrap_or(0);
        (longest * 3 <= count * 2).then_some(Division { plan: self, by_group, rest })
    }

    fn run_list(&self, control: &Control, list: &[usize], space: &mut Space<'_>, seed: u64) -> Outcome {
        let (server, env) = (self.server, &*control.env_obeying);
        let (mut tallies, mut notable, mut has_failed) = (Vec::<(RowId, Tally)>::new(), Vec::new(), false);
        let part = Part::run(space, &server.quiet, seed, list.len(), |part| {
            let (mut start, mut spent) = (server.engine.clock().nanos(), 0);
            for chunk in list.chunks(PREFETCHED) {
                self.prefetch(chunk, part.space());
                for &position in chunk {
                    let Command { id, handler, args, .. } = self.commands[position];
                    let Some(reply) = part.call(position, &Call { row: server.registry.row(id), handler, args, env })
                    else {
                        has_failed = true;
                        return;
                    };
                    let end = server.engine.clock().nanos();
                    let nanos = end.saturating_sub(std::mem::replace(&mut start, end));
                    spent += nanos.min(COMMAND_NANOS);
                    if spent > LIST_NANOS {
                        has_failed = true;
                        return;
                    }
                    if nanos >= LONG_NANOS || commandlog::reaches_any(&control.config, nanos, reply, &args) {
                        notable.push((position, nanos, reply));
                        continue;
                    }
                    match tallies.iter_mut().find(|(of, _)| *of == id) {
                        Some((_, tally)) => *tally += Tally::one(nanos, false),
                        None => tallies.push((id, Tally::one(nanos, false))),
                    }
                }
            }
        });
        Outcome { part, has_failed, tallies, notable }
    }

    fn prefetch(&self, positions: &[usize], space: &Space<'_>) {
        let hashes = positions.iter().map(|position| self.commands[*position].hash);
        keyspace::prefetch(hashes.filter_map(|hash| Some((space.shard_ref(space.map().of(hash))?.db(space.db), hash))));
    }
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
    pub fn run(&self, executor: &mut Executor<'_>, client: &Client) -> bool {
        let (Division { plan, by_group, rest }, control) = (self, executor.control());
        let (control, host) = (&*control, &*plan.server.host);
        executor.begin(Purpose::Stream);
        if !Plan::is_possible(plan.server, control)
            || !executor.lease.all_shards().all(|shard| shard.waiting.is_empty() && shard.kept.is_empty())
        {
            return false;
        }
        let (seed, whole) = (executor.random.draw(), Groups::new(plan.server.engine.map, 1));
        let accounts = executor.within(control, client.db, |operation| {
            prepare(&mut operation.space, control, &control.env_obeying, client, true);
            let mut outcomes = Vec::new();
            for (groups, lists) in [(whole, std::slice::from_ref(rest)), (plan.groups, &by_group[..])] {
                let work = operation.space.divide(groups).into_iter().zip(lists).zip(outcomes.len() as u64..);
                outcomes.extend(map_in_parallel(host, work, |((mut space, list), number)| {
                    plan.run_list(control, list, &mut space, seed.wrapping_add(number))
                }));
            }
            let has_failed = outcomes.iter().any(|outcome| outcome.has_failed);
            let (of_rest, of_groups) = outcomes.split_at_mut(1);
            for (groups, outcomes) in [(whole, of_rest), (plan.groups, of_groups)] {
                map_in_parallel(host, operation.space.divide(groups).into_iter().zip(outcomes), |(mut space, it)| {
                    if has_failed { it.part.roll_back(&mut space) } else { it.part.keep(&mut space) }
                });
            }
            operation.absorb(outcomes.iter_mut().map(|outcome| std::mem::take(&mut outcome.part)));
            (!has_failed).then_some(outcomes)
        });
        accounts.map(|outcomes| self.account(executor, client, outcomes)).is_some()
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

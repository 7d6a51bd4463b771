//! Importing: applies commands and snapshots that another server, or an earlier run of this one, has produced.
//!
//! ```text
//!   commands ─► Resolved::resolve ─► lock (the clients' lock planner; may park) ─► run ─► one commit
//!   RDB bytes ─► Snapshot::feed (a staging keyspace, no lock) ─► finish ─► Staged::install (global lock)
//! ```
//!
//! Imported commands are not admitted: there are no ACL, memory or role checks, nothing blocks, and a key expires only when its `DEL`
//! arrives. No step sleeps, so an I/O thread can import as well as a background thread. [`Source`] names all differences between the
//! users. [`Replay`] is the importer of AOF files and archives. It shares [`parallel`] with a replica that catches up.

mod files;
pub(crate) mod migration;
pub mod parallel;
mod replay;
mod resolve;
mod snapshot;

use std::ops::Range;

use command::binding::Class;
use command::registry::{Lookup, RowId};
use command::row::{Flags, Row};
use engine::lease::{Scope, Taken};
use journal::{BadRecord, DbIndex, Record, RecordKind};
use keyspace::shadow;
pub use persistence::load::Refused;
use resp::args::Args;
use resp::error::{self, Error};
use session::Client;
use smallvec::SmallVec;

pub use self::files::{Files, Loading};
pub use self::replay::{Replay, knows};
pub use self::resolve::Renamed;
use self::resolve::Step;
pub use self::snapshot::{Snapshot, Staged, flush, inherit_origin};
use crate::control::Control;
use crate::handlers::Bound;
use crate::run::execution::busy::OtherClients;
use crate::run::locking::conflicts::hashes_of;
use crate::run::{Executor, Purpose, Shards};
use crate::server::{LogLevel, Server};
use crate::slot_keys;

/// Where imported commands come from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Source {
    /// The primary of this replica. Every command runs, `PUBLISH` too, and the caller journals the bytes as they came.
    Primary,
    /// An AOF. Only commands that change data run, and none is counted or journaled.
    File,
    /// The owner of slots that move to this server. Only commands that change data run, and they are journaled.
    Migration,
}

/// What happened to one command of an operation.
pub enum Event<'a> {
    /// It has run, or frames the others.
    Ran(RowId, Args<'a>),
    /// It has had no effect.
    Refused(Args<'a>, Refused),
}

/// Commands that are applied atomically: one command, or a transaction.
pub struct Resolved<'a> {
    source: Source,
    steps: SmallVec<(Step, Args<'a>), 1>,
}

impl<'a> Resolved<'a> {
    /// Looks the commands up. `renamed` carries a record about a renamed command from one call to the next.
    pub fn resolve(
        server: &Server,
        source: Source,
        renamed: &mut Renamed,
        commands: impl IntoIterator<Item = Args<'a>>,
    ) -> Self {
        let bound = |id: RowId| server.handlers.bound[id.index()];
        let resolve = |args| {
            (resolve::resolve(&server.registry, bound, server.handlers.is_valid_record, source, renamed, &args), args)
        };
        Resolved { source, steps: commands.into_iter().map(resolve).collect() }
    }

    /// Starts an operation that consists of several operations, for [`Resolved::join`].
    pub fn with_capacity(source: Source, commands: usize) -> Self {
        Resolved { source, steps: SmallVec::with_capacity(commands) }
    }

    /// Adds an operation and returns true, if it has only data commands that touch nothing but the keys they name. Such operations can share their
    /// locks and their commit.
    #[inline]
    pub fn join(&mut self, server: &Server, operation: impl Iterator<Item = Args<'a>>) -> bool {
        let before = self.steps.len();
        for args in operation {
            let step = match server.registry.lookup_logged(&args, None) {
                Lookup::Found(id) if server.registry.row(id).accepts(args.len()) => {
                    match server.handlers.bound[id.index()] {
                        Bound::Data(_, Class::Keys) => Some(Step::Run(id)),
                        _ if matches!(server.registry.row(id).fullname, "multi" | "exec") => Some(Step::Frame(id)),
                        _ => {
                            let step = record_of(&args).and_then(|record| {
                                resolve::decode(id, &record, server.handlers.is_valid_record).ok()?
                            });
                            step.filter(|step| matches!(step, Step::Shadow(_)))
                        }
                    }
                }
                _ => None,
            };
            let Some(step) = step else {
                self.steps.truncate(before);
                return false;
            };
            self.steps.push((step, args));
        }
        self.steps.len() > before
    }

    /// Fetches the keys into the CPU cache, under the locks.
    pub fn prefetch(&self, executor: &Executor<'_>, client: &Client) {
        let (server, mut hashes) = (executor.server, SmallVec::<u64, 64>::new());
        let map = server.engine.map;
        for (step, args) in &self.steps {
            let Step::Run(id) = step else { continue };
            let row = server.registry.row(*id);
            match row.only_key(*args) {
                Some(key) => hashes.push(map.key(key).hash),
                None => hashes.extend(hashes_of(map, row, *args)),
            }
        }
        let place = |hash: &u64| Some((executor.lease.shard(map.of(*hash))?.db(client.db), *hash));
        keyspace::prefetch(hashes.iter().filter_map(place));
    }

    /// Its commands, in order.
    pub fn commands(&self) -> impl Iterator<Item = Args<'a>> {
        self.steps.iter().map(|(_, args)| *args)
    }

    /// The first command that this server does not have.
    pub fn unknown(&self) -> Option<Args<'a>> {
        self.steps.iter().find(|(step, _)| matches!(step, Step::Unknown(_))).map(|(_, args)| *args)
    }

    /// The first record that this server can neither apply nor skip.
    pub fn bad_record(&self) -> Option<&BadRecord> {
        self.steps.iter().find_map(|(step, _)| if let Step::BadRecord(bad) = step { Some(bad) } else { None })
    }

    /// The stream's database after these commands, which begin in `db`. `None` if only the applier of a replication link may
    /// journal them. `has_config`: whether this server has the shared configuration with that stamp.
    pub fn database_after(
        &self,
        server: &Server,
        control: &Control,
        mut db: DbIndex,
        has_config: impl Fn(&[u8]) -> bool,
    ) -> Option<DbIndex> {
        for args in self.commands() {
            if args.at(0).eq_ignore_ascii_case(b"select") {
                db = database(control, args.get(1)?)?;
            } else if Record::payload_of(RecordKind::SharedConfig, &args).is_some_and(|stamp| !has_config(stamp)) {
                return None;
            }
        }
        self.can_be_applied_later(server).then_some(db)
    }

    /// Whether this server can run all of it, and loading it from the AOF would restore all its lasting effects.
    fn can_be_applied_later(&self, server: &Server) -> bool {
        self.steps.iter().all(|(step, args)| match step {
            Step::Run(id) => match server.registry.row(*id) {
                // The caller follows the database by this name.
                row if row.fullname == "select" => args.at(0).eq_ignore_ascii_case(b"select"),
                row if row.fullname == "trimslots" || row.fullname.starts_with("cluster|") => false,
                row => row.flags.intersects(Flags::WRITE.union(Flags::MAY_REPLICATE)),
            },
            Step::Frame(_) | Step::Shadow(_) | Step::Comparison(..) | Step::Skip => true,
            Step::Note(..) | Step::Select | Step::Unknown(_) | Step::BadRecord(_) => false,
        })
    }

    /// Takes the locks, with the client's attempt. Unless that returns `Yes` it is called again: at once, or after a wake if `Parked`.
    pub fn lock(&self, executor: &mut Executor<'_>, client: &mut Client) -> Taken {
        let server = executor.server;
        let mut commands = SmallVec::<(&Row, Args<'_>), 1>::with_capacity(self.steps.len());
        let mut shards = Shards::new();
        for &(ref step, args) in &self.steps {
            let planned = match *step {
                Step::Note(..) | Step::Comparison(_, RecordKind::Compare) => None,
                Step::Shadow(_) => {
                    Some(noted_key(&args).map(|key| server.engine.map.of_key(key)).into_iter().collect())
                }
                Step::Run(id) => {
                    commands.push((server.registry.row(id), args));
                    executor.plan_part(id, args)
                }
                // The planner looks for links only in the databases that it is shown.
                Step::Select if self.follows_links(server) => None,
                _ => continue,
            };
            let Some(planned) = planned else {
                return executor.lease.take_global_lock_for_data(&mut client.request.attempt);
            };
            shards.extend(planned);
        }
        shards.sort_unstable();
        shards.dedup();
        match executor.lease.enter(&mut client.request.attempt) {
            // The primary has already ordered its stream against `MIGRATE` and scripts.
            Taken::Yes if self.source == Source::Primary => executor.take_regardless(client, &mut shards, &commands),
            Taken::Yes => executor.take(client, &mut shards, &commands),
            other => other,
        }
    }

    /// Whether a primary changes keys without their shadows, in a way that a node of a site would not.
    fn is_plain_write(&self, server: &Server) -> bool {
        use command::row::Group;
        let is_shared = |id: &RowId| match server.registry.row(*id) {
            row if row.group == Group::Stream => matches!(row.fullname, "xadd" | "xdel"),
            row => {
                row.has(Flags::WRITE) && (row.has_keys() || matches!(row.fullname, "flushall" | "flushdb" | "swapdb"))
            }
        };
        self.source == Source::Primary
            && !self.steps.iter().any(|(step, _)| matches!(step, Step::Shadow(_)))
            && self.steps.iter().any(|(step, _)| matches!(step, Step::Run(id) if is_shared(id)))
    }

    fn follows_links(&self, server: &Server) -> bool {
        let follows = |id: &RowId| server.registry.row(*id).is(command::traits::Traits::FOLLOWS_LINKS);
        self.steps.iter().any(|(step, _)| matches!(step, Step::Run(id) if follows(id)))
    }

    /// Runs the commands under the locks, discarding their replies. Except for a file, [`Resolved::commit`] follows.
    pub fn run(
        &self,
        executor: &mut Executor<'_>,
        client: &mut Client,
        meanwhile: &mut dyn OtherClients,
        report: impl FnMut(&mut Executor<'_>, Event<'a>),
    ) {
        self.begin(executor);
        self.run_part(0..self.steps.len(), executor, client, meanwhile, report);
        if self.source == Source::File {
            executor.op.purpose = Purpose::Client;
        }
    }

    /// Starts the operation under its locks, for [`Resolved::run_part`].
    pub fn begin(&self, executor: &mut Executor<'_>) {
        if executor.server.features.shadows.is_some() && self.is_plain_write(executor.server) {
            executor.server.notify(crate::feature::Event::WriteWithoutShadows);
        }
        executor.begin(match self.source {
            Source::Primary => Purpose::Stream,
            Source::File => Purpose::Replay,
            Source::Migration => Purpose::Migration,
        });
    }

    /// Runs these of its commands.
    #[inline]
    pub fn run_part(
        &self,
        commands: Range<usize>,
        executor: &mut Executor<'_>,
        client: &mut Client,
        meanwhile: &mut dyn OtherClients,
        mut report: impl FnMut(&mut Executor<'_>, Event<'a>),
    ) {
        let control = executor.control();
        let mut steps = &self.steps[commands];
        while let [(step, args), rest @ ..] = steps {
            let (args, consecutive) = (*args, steps.iter().map_while(command_of).count());
            if consecutive > 0 {
                let (commands, rest) = steps.split_at(consecutive);
                perform(executor, client, &control, commands, meanwhile, &mut report);
                steps = rest;
                continue;
            }
            steps = rest;
            let refusal = match step {
                Step::Frame(id) | Step::Note(id, _) | Step::Comparison(id, _) => {
                    if self.source == Source::Primary && !control.monitors.is_empty() {
                        executor.feed_monitors(&control, client, executor.server.registry.row(*id), args);
                    }
                    if let Step::Note(_, note) = step {
                        slot_keys::obey_note(executor, note.clone());
                    } else if let (Step::Comparison(..), Some(record)) = (step, record_of(&args)) {
                        executor.follow_comparison(&record);
                    }
                    report(executor, Event::Ran(*id, args));
                    None
                }
                Step::Shadow(id) => {
                    apply_shadow(executor, &control, client.db, args);
                    report(executor, Event::Ran(*id, args));
                    None
                }
                Step::Select => select(client, &control, args).err().map(|e| Refused::Failed(e.text().to_vec())),
                Step::Run(_) | Step::Skip => None,
                Step::Unknown(_) | Step::BadRecord(_) => step.error().map(Refused::Unknown),
            };
            if let Some(refusal) = refusal {
                report(executor, Event::Refused(args, refusal));
            }
        }
    }

    /// Journals a migration's commands, publishes notifications, and serves blocked clients.
    pub fn commit(&self, executor: &mut Executor<'_>, client: &mut Client) {
        let committed = executor.commit(client.db);
        executor.settle(client, committed);
    }
}

fn command_of<'a>(step: &(Step, Args<'a>)) -> Option<(RowId, Args<'a>)> {
    if let (Step::Run(id), args) = step { Some((*id, *args)) } else { None }
}

/// Runs consecutive commands, and reports each.
fn perform<'a>(
    executor: &mut Executor<'_>,
    client: &mut Client,
    control: &Control,
    steps: &[(Step, Args<'a>)],
    meanwhile: &mut dyn OtherClients,
    report: &mut impl FnMut(&mut Executor<'_>, Event<'a>),
) {
    let (mark, start, mut unreported) = (client.out.mark(), client.out.len(), steps.iter().filter_map(command_of));
    let mut after = |executor: &mut Executor<'_>, client: &mut Client, count: usize, from: usize| {
        let refusal = client.out.error_at(from).map(|error| Refused::Failed(error.to_vec()));
        client.out.truncate(mark);
        let mut last = None;
        for (id, args) in unreported.by_ref().take(count) {
            report(executor, Event::Ran(id, args));
            last = Some(args);
        }
        if let Some((args, refusal)) = last.zip(refusal) {
            report(executor, Event::Refused(args, refusal));
        }
    };
    if let [(Step::Run(id), args)] = steps {
        // A plan saves nothing for one command.
        executor.perform(client, control, &executor.ready(*id, *args), meanwhile);
        after(executor, client, 1, start);
    } else {
        executor.perform_all(client, &mut steps.iter().filter_map(command_of), meanwhile, &mut after);
    }
}

fn record_of<'a>(args: &Args<'a>) -> Option<Record<'a>> {
    Record::of_command(args).ok()?
}

/// The key that a note of an active-active site is about.
fn noted_key<'a>(args: &Args<'a>) -> Option<&'a [u8]> {
    record_of(args)?.key()
}

/// A server that is no site has met a site's metadata. It warns the first time.
fn skip_shadows(executor: &mut Executor<'_>) {
    if !std::mem::replace(&mut executor.op.has_skipped_shadows, true) {
        let text = "These data are from an active-active site, but site-name is not set. Their metadata are dropped. Empty \
                    this server before it becomes a site again, or counters and lists will be doubled at all sites";
        executor.server.host.log(LogLevel::Warning, text);
    }
}

/// The data were replaced, by a snapshot with this state of its shadows.
fn restore_shadows(executor: &mut Executor<'_>, state: Option<&[u8]>) {
    match &executor.server.features.shadows {
        Some(owner) => owner.restore(state),
        None if state.is_some() => skip_shadows(executor),
        None => {}
    }
}

fn apply_shadow(executor: &mut Executor<'_>, control: &Control, db: DbIndex, args: Args<'_>) {
    let (Some(owner), Some(note)) = (&executor.server.features.shadows, shadow::Note::parse(args.at(1))) else {
        return skip_shadows(executor);
    };
    owner.apply(
        &mut executor.lease.space_for(db, note.key().map_or(Scope::Operation, Scope::Key)),
        &note,
        &control.env.limits,
    );
    executor.scratch.count_dirty(u64::from(note.key().is_some() && executor.op.purpose != Purpose::Replay));
    executor.log(db, &Record::command(args.at(1)), false);
}

fn select(client: &mut Client, control: &Control, args: Args<'_>) -> Result<(), Error> {
    let db = args.get(1).and_then(|name| database(control, name));
    client.db = db.ok_or(error::common::DB_OUT_OF_RANGE)?;
    Ok(())
}

/// The database that `SELECT` names, if this server has it.
pub fn database(control: &Control, name: &[u8]) -> Option<DbIndex> {
    let db = u16::try_from(structures::number::parse_i64(name)?).ok()?;
    (db < control.env.databases).then_some(DbIndex(db))
}

//! Runs the commands that a control command carries as one atomic operation. Unlike in a transaction, their keys may be in any
//! slots: a command that belongs to another node is left out, with its redirection.

use command::registry::Lookup;
use command::row::{Flags, Row};
use engine::operation::Call as OperationCall;
use keyspace::shadow::shadows_of;
use keyspace::{Db, DbIndex, Space};
use resp::args::{Args, OwnedArgs};
use resp::error::Error;
use session::Obstacle;
use smallvec::SmallVec;
use structures::number;

use super::call::Call;
use crate::cluster::route;
use crate::control::Control;
use crate::handlers::Bound;
use crate::run::admission::{Admission, Circumstances, judge};
use crate::run::effects::denials;
use crate::run::locking::ascending;
use crate::run::{Outcome, Purpose, Ready};

/// The keys of so many commands are fetched from memory together.
const FETCHED: usize = 16;

/// An admitted command.
struct Part<'c> {
    /// Its index in the batch.
    at: usize,
    db: DbIndex,
    ready: Ready<'c>,
    /// The hashes of its keys.
    hashes: SmallVec<u64, 2>,
}

/// The commands that have not run or have failed, by their indexes.
type Failures = Vec<(usize, Error)>;

impl Call<'_, '_> {
    /// Runs data commands and then Pub/Sub messages, unless `check` fails for one of them. With `None` nothing has run:
    /// the handler returns without a reply, and is called again.
    pub fn run_batch<'c>(
        &mut self,
        commands: impl ExactSizeIterator<Item = (DbIndex, Args<'c>)>,
        check: impl Fn(&Space<'_>, &Args<'_>) -> Result<(), Error>,
    ) -> Result<Option<Failures>, Error> {
        let (selected, control, mut failures) = (self.client.db, self.executor.control(), Failures::new());
        let run = || {
            let Some(mut parts) = self.admit_parts(&control, commands, &mut failures)? else { return Ok(None) };
            if !self.lock_parts(&parts) {
                return Ok(None);
            }
            if route::has_open_slots(&control) {
                parts.retain(|part| {
                    self.route_open_slot(&control, part).map_err(|error| failures.push((part.at, error))).is_ok()
                });
            }
            let mut space = self.executor.lease.space(selected);
            for part in &parts {
                space.select(part.db);
                check(&space, &part.ready.args)?;
            }
            drop(space);
            self.perform_parts(&control, &parts, &mut failures);
            Ok(Some(failures))
        };
        let result = run();
        self.client.db = selected;
        result
    }

    fn admit_parts<'c>(
        &mut self,
        control: &Control,
        commands: impl ExactSizeIterator<Item = (DbIndex, Args<'c>)>,
        failures: &mut Failures,
    ) -> Result<Option<Vec<Part<'c>>>, Error> {
        let (server, mut parts) = (self.executor.server, Vec::<Part<'c>>::with_capacity(commands.len()));
        let how = Circumstances { lease_has_expired: server.lease_has_expired(control), ..Circumstances::default() };
        // Otherwise they would be judged like the write that carries them.
        let must_judge = control.cluster.is_some() || !control.users.is_free(self.client.user);
        for (at, (db, args)) in commands.enumerate() {
            let is_same = |last: &&Ready<'_>| (0..2).all(|nth| last.args.get(nth) == args.get(nth));
            let ready = match parts.last().map(|part| &part.ready).filter(is_same) {
                Some(last) => Ready { args, ..*last },
                None => match server.registry.lookup(&args) {
                    Lookup::Found(id) => self.executor.ready(id, args),
                    _ => continue,
                },
            };
            self.client.db = db;
            let is_judged = must_judge && ready.row.has(Flags::WRITE);
            match if is_judged {
                judge(server, control, self.client, ready.id, ready.row, args, &how)
            } else {
                Admission::Run
            } {
                Admission::Run | Admission::ReadCommitted(_) => {
                    let mut hashes = SmallVec::new();
                    for key in ready.row.keys_of(&args).as_deref().unwrap_or_default() {
                        hashes.push(server.engine.map.key(args.at(key.index as usize)).hash);
                    }
                    parts.push(Part { at, db, ready, hashes });
                }
                Admission::Redirect(error) => failures.push((at, error)),
                Admission::Refuse(error) => return Err(error),
                Admission::Deny(denied) => {
                    return Err(denials::note(self.executor, self.client, ready.row, &args, denied));
                }
                Admission::Pause => {
                    self.client.request.attempt.reset();
                    self.executor.op.interruption = Some(Outcome::Park(Obstacle::Pause));
                    return Ok(None);
                }
            }
        }
        Ok(Some(parts))
    }

    fn lock_parts(&mut self, parts: &[Part<'_>]) -> bool {
        let (server, runs) = (self.executor.server, parts.chunk_by(|one, next| one.db == next.db));
        let mut databases = Vec::from_iter(runs.map(|run| run[0].db.0));
        databases.sort_unstable();
        databases.dedup();
        // The planner learns the databases from these.
        let select = server.registry.by_fullname(b"select").map(|id| server.registry.row(id));
        let selects = Vec::from_iter(
            databases.iter().map(|db| OwnedArgs::from_slices(&[&b"SELECT"[..], &number::int((*db).into())])),
        );
        let selects = selects.iter().filter_map(|args| Some((select?, args.as_args())));
        let mut commands = Vec::<(&Row, Args<'_>)>::with_capacity(parts.len() + databases.len());
        commands.extend(parts.iter().map(|part| (part.ready.row, part.ready.args)));
        commands.extend(selects);
        let hashes = parts.iter().flat_map(|part| &part.hashes);
        let mut shards = ascending(hashes.map(|hash| server.engine.map.of(*hash)));
        let taken = self.executor.take(self.client, &mut shards, &commands);
        self.executor.op.interruption = Outcome::unless_taken(taken, self.client).err();
        self.executor.op.interruption.is_none()
    }

    fn route_open_slot(&mut self, control: &Control, Part { db, ready, .. }: &Part<'_>) -> Result<(), Error> {
        let (executor, command) = (&mut *self.executor, [(ready.row, ready.args)]);
        self.client.db = *db;
        route::open_slot(&mut executor.lease, control, self.client, &command, &mut executor.pending.rests_on_nodes)
            // ASK reveals that a key is gone.
            .inspect_err(|_| executor.hold(executor.server.journal.end().0))
    }

    fn perform_parts(&mut self, control: &Control, parts: &[Part<'_>], failures: &mut Failures) {
        self.executor.begin(Purpose::Exec);
        let (mark, start) = (self.client.out.mark(), self.client.out.len());
        self.executor.within(control, self.client.db, |operation| {
            for (nth, &Part { at, db, ready: Ready { row, args, bound, .. }, .. }) in parts.iter().enumerate() {
                if nth.is_multiple_of(FETCHED) {
                    fetch(&operation.space, &parts[nth..parts.len().min(nth + FETCHED)]);
                }
                let Bound::Data(handler, _) = bound else { continue };
                operation.space.select(db);
                _ = operation
                    .call(&OperationCall { row, handler, args, env: &control.env_no_block }, &mut self.client.out);
                failures.extend(self.client.out.error_at(start).map(|text| (at, Error::foreign(text))));
                self.client.out.truncate(mark);
            }
        });
        for Part { ready, .. } in parts.iter().filter(|part| matches!(part.ready.bound, Bound::Control(..))) {
            self.executor.perform(self.client, control, ready, self.meanwhile);
            self.client.out.truncate(mark);
        }
        let committed = self.executor.commit(self.client.db);
        self.executor.settle(self.client, committed);
    }
}

/// Fetches the keys of commands and their shadows into the cache.
fn fetch(space: &Space<'_>, parts: &[Part<'_>]) {
    let mut places = SmallVec::<(&Db, u64), { 2 * FETCHED }>::new();
    for Part { db, hashes, .. } in parts {
        for &hash in hashes {
            let Some(shard) = space.shard_ref(space.map().of(hash)) else { continue };
            places.push((shard.db(*db), hash));
            places.push((shard.db(shadows_of(*db)), hash));
        }
    }
    keyspace::prefetch(places.iter().copied());
}

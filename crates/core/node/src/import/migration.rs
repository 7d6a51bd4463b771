//! The target's end of an atomic slot migration: a client whose commands are imported instead of executed.
//!
//! The connection gets no replies. Any command that cannot be applied fails the import, and so does one outside its slots.

use ::cluster::{Report, Slot};
use command::binding::Class;
use command::row::Flags;
use engine::lease::Taken;
use keyspace::UnixMillis;
use resp::args::Args;
use resp::error::Error;
use session::{Client, Flag, Obstacle, Wait};

use super::resolve::Step;
use super::{Event, Refused, Renamed, Resolved, Source};
use crate::cluster::route;
use crate::control::{Control, Pause};
use crate::run::admission::asked;
use crate::run::admission::write_check::check_disk;
use crate::run::effects::accounts::show_command;
use crate::run::effects::denials;
use crate::run::execution::busy::OtherClients;
use crate::run::{Executor, Outcome};
use crate::server::Server;

/// How often an import that is ahead of the replicas looks for their commit.
const RETRY_MS: i64 = 2;

/// Why a command is not applied now.
enum Stop {
    /// It is tried again later.
    Parked(Obstacle),
    /// The import fails for this reason.
    Failed(String),
}

/// Handles a request on the connection of an import, and those of the `following` that can share its lock and its commit.
/// Returns how many requests that were.
pub(crate) fn execute<'a>(
    executor: &mut Executor<'_>,
    client: &mut Client,
    args: Args<'a>,
    following: impl Iterator<Item = Args<'a>>,
    meanwhile: &mut dyn OtherClients,
) -> usize {
    let server = executor.server;
    if args.len() > 2 && args.at(0).eq_ignore_ascii_case(b"cluster") && args.at(1).eq_ignore_ascii_case(b"syncslots") {
        server.report_migration(Report::Message { client: client.id(), word: args.at(2) });
        return 1;
    }
    let batch = Batch::new(server, args, following);
    let result = lock(executor, client, &batch).and_then(|()| apply(executor, client, &batch.resolved, meanwhile));
    executor.lease.end_operation();
    match result {
        Ok(()) => {
            client.request.attempt.reset();
            client.input.import_window.get_or_insert_default().record(batch.bytes(), server.journal.end().0);
        }
        Err(Stop::Parked(obstacle)) => {
            client.suspend(Wait::Parked(obstacle, args.to_owned_args()));
            return 1;
        }
        Err(Stop::Failed(reason)) => {
            client.request.attempt.reset();
            client.close_asap = true;
            server.report_migration(Report::ImportFailed { client: client.id(), reason: &reason });
        }
    }
    batch.resolved.steps.len()
}

/// A client is closed for a malformed request. If it is an import, that is the reason of its failure.
pub(crate) fn protocol_error(server: &Server, client: &Client, error: &Error) {
    if client.info.is(Flag::SlotImport) {
        let reason = format!("Failed to read a command during slot migration: {}", error.text().escape_ascii());
        server.report_migration(Report::ImportFailed { client: client.id(), reason: &reason });
    }
}

/// Consecutive commands of one slot, or any single request.
struct Batch<'a> {
    resolved: Resolved<'a>,
    /// `None` unless the commands are limited to one slot.
    slot: Option<Slot>,
}

impl<'a> Batch<'a> {
    fn new(server: &Server, first: Args<'a>, following: impl Iterator<Item = Args<'a>>) -> Self {
        let slot_of_last = |resolved: &Resolved<'_>| {
            let (id, args) = match resolved.steps.last()? {
                (Step::Run(id), args) => (id, args),
                (Step::Shadow(_), args) => return super::noted_key(args).map(Slot::of),
                _ => return None,
            };
            let is_keyed = matches!(server.handlers.bound[id.index()].class(), Class::Keys | Class::Patterns);
            route::slot_of(server.registry.row(*id), args).ok()?.and_then(Slot::new).filter(|_| is_keyed)
        };
        let mut resolved = Resolved::resolve(server, Source::Migration, &mut Renamed::default(), [first]);
        let slot = slot_of_last(&resolved);
        if slot.is_some() {
            resolved.steps.reserve(following.size_hint().1.unwrap_or(0));
            for args in following {
                let before = resolved.steps.len();
                if !resolved.join(server, std::iter::once(args)) || slot_of_last(&resolved) != slot {
                    resolved.steps.truncate(before);
                    break;
                }
            }
        }
        Batch { resolved, slot }
    }

    fn bytes(&self) -> usize {
        self.resolved.steps.iter().flat_map(|(_, args)| args.iter()).map(<[u8]>::len).sum()
    }
}

fn lock(executor: &mut Executor<'_>, client: &mut Client, batch: &Batch<'_>) -> Result<(), Stop> {
    loop {
        let taken = match executor.lease.enter(&mut client.request.attempt) {
            Taken::Yes => {
                let control = executor.control();
                admit(executor, client, &control, batch).inspect_err(|_| client.request.attempt.reset())?;
                batch.resolved.lock(executor, client)
            }
            other => other,
        };
        match Outcome::unless_taken(taken, client) {
            Ok(()) => return Ok(()),
            Err(Outcome::Park(obstacle)) => return Err(Stop::Parked(obstacle)),
            Err(_) => {}
        }
    }
}

/// Runs behind the gate, so nothing is applied after the keys of a failed import have been deleted.
fn admit(executor: &mut Executor<'_>, client: &mut Client, control: &Control, batch: &Batch<'_>) -> Result<(), Stop> {
    let server = executor.server;
    let mut jobs = control.cluster.iter().flat_map(|view| view.jobs());
    let Some(job) = jobs.find(|job| job.client == Some(client.id())) else {
        return Err(Stop::Failed("The import has ended".to_owned()));
    };
    if server.durability.is_on()
        && client.input.import_window.as_ref().is_some_and(|it| it.is_full(server.journal.committed.get().0))
    {
        return Err(Stop::Parked(Obstacle::Throttle(UnixMillis(server.engine.now().0 + RETRY_MS))));
    }
    let is_inside = batch.slot.is_some_and(|slot| job.slots.contains(slot));
    // An import can still fail, so it must not cost the target a key of its own.
    let Some(has_room) = executor.has_spare_room(control, batch.bytes() as u64) else {
        return Err(Stop::Parked(Obstacle::Throttle(UnixMillis(server.engine.now().0 + RETRY_MS))));
    };
    for &(ref step, args) in &batch.resolved.steps {
        let (Step::Run(id) | Step::Shadow(id)) = *step else { continue };
        let row = server.registry.row(id);
        show_command(client, id, &args);
        if !is_inside {
            return Err(failed(args, b"it is not limited to the imported slots"));
        }
        if let Some(error) = server.features.shadows.as_ref().and_then(|owner| owner.refusal(row, &args)) {
            return Err(failed(args, error.text()));
        }
        if matches!(step, Step::Run(_))
            && !control.users.is_free(client.user)
            && let Err(denied) = control.users.check(client.user, &asked(control, client, id, row, args))
        {
            return Err(failed(args, denials::note(executor, client, row, &args, denied).text()));
        }
        check_disk(control).map_err(|refusal| failed(args, refusal.for_command().text()))?;
        if !has_room && row.has(Flags::DENYOOM) {
            return Err(Stop::Failed("Ran out of memory (OOM) during slot import".to_owned()));
        }
        if control.pause != Pause::None {
            return Err(Stop::Parked(Obstacle::Pause));
        }
    }
    Ok(())
}

fn apply(
    executor: &mut Executor<'_>,
    client: &mut Client,
    resolved: &Resolved<'_>,
    meanwhile: &mut dyn OtherClients,
) -> Result<(), Stop> {
    let mut result = Ok(());
    resolved.run(executor, client, meanwhile, |_, event| {
        if let (Ok(()), Event::Refused(args, Refused::Unknown(error) | Refused::Failed(error))) = (&result, event) {
            result = Err(failed(args, &error));
        }
    });
    resolved.commit(executor, client);
    result
}

#[cold]
fn failed(args: Args<'_>, why: &[u8]) -> Stop {
    let name = &args.at(0)[..args.at(0).len().min(64)];
    // The error for an unknown command goes on to quote its arguments, which are user data.
    let why = String::from_utf8_lossy(why);
    let why = why.split(", with args").next().unwrap_or_default();
    Stop::Failed(format!("Failed to process command '{}' during slot migration: {why}", name.escape_ascii()))
}

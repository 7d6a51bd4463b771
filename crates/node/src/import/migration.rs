//! The target's end of an atomic slot migration: a client whose commands are imported instead of executed.
//!
//! The connection gets no replies. Any command that cannot be applied fails the import, and so does one outside its slots.

use ::cluster::{Report, Slot};
use command::binding::Class;
use command::row::Flags;
use engine::lease::Taken;
use resp::args::Args;
use session::{Client, Waiting};

use super::resolve::Step;
use super::{Event, Operation, Refused, Renamed, Source};
use crate::cluster::route;
use crate::control::{Control, Pause};
use crate::run::admission::asked;
use crate::run::busy::Meanwhile;
use crate::run::eviction::Room;
use crate::run::write_check::check_disk;
use crate::run::{Executor, denials, show_command};

/// Why a command is not applied now.
enum Stop {
    /// It is tried again after a wake.
    Parked,
    /// The import fails for this reason.
    Failed(String),
}

/// Handles one request on the connection of an import.
pub(crate) fn execute(executor: &mut Executor<'_>, client: &mut Client, args: Args<'_>, meanwhile: &mut dyn Meanwhile) {
    let server = executor.server;
    if args.len() > 2 && args.at(0).eq_ignore_ascii_case(b"cluster") && args.at(1).eq_ignore_ascii_case(b"syncslots") {
        return server.report_migration(Report::Message { client: client.id(), word: args.at(2) });
    }
    let operation = Operation::resolve(server, Source::Migration, &mut Renamed::default(), [args]);
    let result = lock(executor, client, &operation).and_then(|()| apply(executor, client, &operation, meanwhile));
    executor.lease.end_unit();
    match result {
        Ok(()) => client.attempt.reset(),
        Err(Stop::Parked) => client.waiting = Waiting::Parked(args.to_owned_args()),
        Err(Stop::Failed(reason)) => {
            client.attempt.reset();
            client.close_asap = true;
            server.report_migration(Report::ImportFailed { client: client.id(), reason: &reason });
        }
    }
}

fn lock(executor: &mut Executor<'_>, client: &mut Client, operation: &Operation<'_>) -> Result<(), Stop> {
    loop {
        let taken = match executor.lease.enter(&mut client.attempt) {
            Taken::Yes => {
                let control = executor.control();
                admit(executor, client, &control, operation).inspect_err(|_| client.attempt.reset())?;
                operation.lock(executor, client)
            }
            other => other,
        };
        match taken {
            Taken::Yes => return Ok(()),
            Taken::Parked => return Err(Stop::Parked),
            Taken::Again => {}
        }
    }
}

/// Runs behind the gate, so nothing is applied after the keys of a failed import have been deleted.
fn admit(
    executor: &mut Executor<'_>,
    client: &mut Client,
    control: &Control,
    operation: &Operation<'_>,
) -> Result<(), Stop> {
    let server = executor.server;
    let mut jobs = control.cluster.iter().flat_map(|view| view.jobs());
    let Some(job) = jobs.find(|job| job.client == Some(client.id())) else {
        return Err(Stop::Failed("The import has ended".to_owned()));
    };
    let [(Step::Run(id), args)] = operation.steps[..] else { return Ok(()) };
    let row = server.registry.row(id);
    show_command(client, id, &args);
    let slot = route::slot_of(row, &args).ok().flatten().and_then(Slot::new);
    let is_inside = slot.is_some_and(|slot| job.slots.contains(slot));
    if !is_inside || !matches!(server.handlers.bound[id.index()].class(), Class::Keys | Class::Patterns) {
        return Err(failed(args, b"it is not limited to the imported slots"));
    }
    if !control.users.is_free(client.user)
        && let Err(denied) = control.users.check(client.user, &asked(control, client, id, row, args))
    {
        return Err(failed(args, denials::note(executor, client, row, &args, denied).text()));
    }
    check_disk(control).map_err(|refusal| failed(args, refusal.for_command().text()))?;
    let room = executor.make_room(control);
    if room == Room::None && row.has(Flags::DENYOOM) {
        return Err(Stop::Failed("Ran out of memory (OOM) during slot import".to_owned()));
    }
    if control.pause != Pause::None || room.delays(server, client, row, None) { Err(Stop::Parked) } else { Ok(()) }
}

fn apply(
    executor: &mut Executor<'_>,
    client: &mut Client,
    operation: &Operation<'_>,
    meanwhile: &mut dyn Meanwhile,
) -> Result<(), Stop> {
    let mut result = Ok(());
    operation.run(executor, client, meanwhile, |_, event| {
        if let Event::Refused(args, Refused::Unknown(error) | Refused::Failed(error)) = event {
            result = Err(failed(args, &error));
        }
    });
    operation.commit(executor, client);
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

//! Replaying: commands of an AOF, or of a primary's stream, are executed as they are.
//!
//! They are obeyed, not judged: no admission, no memory limit, no blocking, and a key's expiry counts only when its DEL comes.

use std::sync::Arc;

use command::registry::{Lookup, Registry, RowId};
use command::row::Flags;
use command::traits::Traits;
use keyspace::DbIndex;
use resp::args::Args;
use resp::error;
use session::{Client, ClientCard};
use structures::number;

use super::busy::{Meanwhile, Nobody};
use super::{Executor, Purpose};
use crate::cluster::notes::Note;
use crate::run::handlers::Bound;

/// Why a command was not executed, or to no avail.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refused {
    /// This server has no such command: what it would have changed is missing.
    Unknown(Vec<u8>),
    /// The command answered this error.
    Failed(Vec<u8>),
}

/// Where a replay is in its stream.
pub struct Replay {
    /// Whose commands they are; its database is the stream's.
    client: Box<Client>,
    renamed: Renamed,
    /// Commands executed.
    pub commands: u64,
}

/// The original name of the next command, if that was renamed (`journal::renames`).
#[derive(Default)]
pub struct Renamed(Option<Vec<u8>>);

impl Renamed {
    /// Takes the next command, and returns the original name that the command before gave for it.
    fn next(&mut self, args: &Args<'_>) -> Option<Vec<u8>> {
        std::mem::replace(&mut self.0, journal::renames::original_name(args).map(<[u8]>::to_vec))
    }
}

/// A replay at the beginning of a stream.
impl Default for Replay {
    fn default() -> Self {
        Replay {
            client: Box::new(Client::new(Arc::new(ClientCard::new(0, 0, -1, 0)), true)),
            renamed: Renamed::default(),
            commands: 0,
        }
    }
}

impl Replay {
    /// Executes one command. The lease holds what the command needs.
    pub fn execute(&mut self, executor: &mut Executor<'_>, args: Args<'_>) -> Result<(), Refused> {
        self.execute_beside(executor, args, &mut Nobody)
    }

    /// The same on a thread that has clients, who are answered if it is a script that runs for long.
    pub fn execute_beside(
        &mut self,
        executor: &mut Executor<'_>,
        args: Args<'_>,
        meanwhile: &mut dyn Meanwhile,
    ) -> Result<(), Refused> {
        let original = self.renamed.next(&args);
        let name = original.as_deref().unwrap_or(args.at(0));
        if name.eq_ignore_ascii_case(b"select") {
            let databases = i64::from(executor.control().env.databases);
            let db = args.get(1).and_then(number::parse_i64).filter(|db| (0..databases).contains(db));
            let Some(db) = db else { return Err(Refused::Failed(error::common::DB_OUT_OF_RANGE.text().to_vec())) };
            self.client.db = DbIndex(db as u16);
            return Ok(());
        }
        if is_for_the_moment(name) {
            if let Some(note) = Note::of(&args) {
                executor.obey_note(note);
            }
            return Ok(());
        }
        let bound = |id: RowId| executor.server.handlers.bound[id.index()];
        let (id, runs) = understand(&executor.server.registry, bound, &args, original.as_deref())?;
        if !runs {
            return Ok(());
        }
        let control = executor.control();
        self.client.out.bytes.clear();
        executor.op.purpose = Purpose::Replay;
        let ready = executor.ready(id, args);
        executor.perform(&mut self.client, &control, &ready, meanwhile);
        executor.op.purpose = Purpose::Client;
        self.commands += 1;
        match self.client.out.error_at(0) {
            Some(error) => Err(Refused::Failed(error.to_vec())),
            None => {
                if let Some(node) = &executor.server.cluster {
                    node.aside.follow_flush(executor.server, ready.row, self.client.db);
                }
                Ok(())
            }
        }
    }
}

/// Finds a command, and whether it runs: others can have changed nothing that is loaded. The error is one that ends the start.
fn understand(
    registry: &Registry,
    bound: impl Fn(RowId) -> Bound,
    args: &Args<'_>,
    original: Option<&[u8]>,
) -> Result<(RowId, bool), Refused> {
    let unknown = |e: error::Error| Err(Refused::Unknown(e.text().to_vec()));
    let id = match registry.lookup_logged(args, original) {
        Lookup::Found(id) => id,
        Lookup::UnknownSubcommand(container) => {
            let name = registry.row(container).fullname;
            return unknown(error::common::unknown_subcommand(name.as_bytes(), args.at(1)));
        }
        Lookup::UnknownCommand => {
            return unknown(error::common::unknown_command(args.at(0), (1..args.len()).map(|at| args.at(at))));
        }
    };
    let row = registry.row(id);
    if !row.accepts(args.len()) {
        return unknown(error::common::wrong_arity(row.fullname));
    }
    let writes = row.has(Flags::WRITE);
    match bound(id) {
        Bound::Data(..) => Ok((id, true)),
        // Older servers logged scripts themselves.
        Bound::Control(..) if row.is(Traits::RUNS_SCRIPT) => Ok((id, true)),
        Bound::Control(..) => {
            Ok((id, row.fullname.starts_with("function|") && writes || row.fullname == "cluster|flushslot"))
        }
        Bound::Absent if !writes && !row.has(Flags::MAY_REPLICATE) => Ok((id, false)),
        Bound::Absent => unknown(error::persistence::cannot_replay(row.fullname)),
    }
}

/// Whether a start would know this command of an append-only file; the error is what it would say. For the program that checks
/// such files.
pub fn knows(
    registry: &Registry,
    commands: &super::call::Commands,
    renamed: &mut Renamed,
    args: &Args<'_>,
) -> Result<(), Vec<u8>> {
    let original = renamed.next(args);
    let name = original.as_deref().unwrap_or(args.at(0));
    if name.eq_ignore_ascii_case(b"select") || is_for_the_moment(name) {
        return Ok(());
    }
    match understand(registry, |id| super::handlers::bind(registry.row(id), commands), args, original.as_deref()) {
        Ok(_) => Ok(()),
        Err(Refused::Unknown(error) | Refused::Failed(error)) => Err(error),
    }
}

/// Commands of the stream that change nothing here: frames, and what was for the replicas of that moment.
fn is_for_the_moment(name: &[u8]) -> bool {
    const NAMES: [&[u8]; 6] = [b"multi", b"exec", b"ping", b"replconf", b"publish", b"spublish"];
    NAMES.iter().any(|n| name.eq_ignore_ascii_case(n))
}

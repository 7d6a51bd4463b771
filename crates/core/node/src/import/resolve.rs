//! Decides what an imported command means on this server.

use command::registry::{Lookup, Registry, RowId};
use command::row::Flags;
use command::traits::Traits;
use journal::{BadRecord, Record, RecordKind, Scope};
use keyspace::shadow;
use resp::args::Args;
use resp::error::{self, Error};

use super::Source;
use crate::cluster::notes::Note;
use crate::handlers::{Bound, RecordCheck};

/// The original name of the next command, if that was renamed (`journal::renames`).
#[derive(Default)]
pub struct Renamed(Option<Vec<u8>>);

impl Renamed {
    pub(super) fn is_pending(&self) -> bool {
        self.0.is_some()
    }
}

pub(super) enum Step {
    Run(RowId),
    /// `MULTI`, `EXEC`, `PING` or `REPLCONF`.
    Frame(RowId),
    /// A `PING` or `CLUSTER SYNCSLOTS` that carries a note about slots. It needs the global lock.
    Note(RowId, Note),
    /// A `PING` that carries a note of an active-active site. It needs the shard of the note's key.
    Shadow(RowId),
    /// A `PING` that starts or ends a comparison. The start needs the global lock.
    Comparison(RowId, RecordKind),
    /// A `SELECT` that is not run as a command.
    Select,
    /// It cannot change the data.
    Skip,
    /// Its changes would be missing.
    Unknown(Error),
    /// A record that is damaged, or mandatory and unknown.
    BadRecord(BadRecord),
}

impl Step {
    /// Why it cannot be applied.
    pub(super) fn error(&self) -> Option<Vec<u8>> {
        match self {
            Step::Unknown(error) => Some(error.text().to_vec()),
            Step::BadRecord(bad) => Some(error::persistence::bad_record(&bad.to_string()).text().to_vec()),
            _ => None,
        }
    }
}

/// Passes a record to its owner's decoder. `id` is the row of `PING`. `None` if the importer has nothing to apply.
pub(super) fn decode(id: RowId, record: &Record<'_>, is_valid: RecordCheck) -> Result<Option<Step>, BadRecord> {
    use RecordKind as Kind;
    let step = match record.kind {
        Kind::RenamedCommand | Kind::SiteFlush => Some(None),
        Kind::Roster | Kind::SharedConfig | Kind::Committed => is_valid(record).then_some(None),
        // No payload is an error: a comparison must not stop a replica.
        Kind::Compare | Kind::Compared => Some(Some(Step::Comparison(id, record.kind))),
        Kind::SiteState => is_valid(record).then_some(Some(Step::Shadow(id))),
        Kind::SiteUpdate | Kind::SiteFolded | Kind::SiteSplice | Kind::SiteRemove => {
            shadow::Note::of_record(record).map(|_| Some(Step::Shadow(id)))
        }
        Kind::SetAside
        | Kind::PutBack
        | Kind::SlotEntries
        | Kind::ImportComplete
        | Kind::ImportAborted
        | Kind::ExportGranted
        | Kind::ExportRevoked => Note::of_record(record).map(|note| Some(Step::Note(id, note))),
    };
    step.ok_or_else(|| record.damaged())
}

/// The step for a command that carries a record which must be applied or refused.
fn record_step(
    id: RowId,
    is_valid: RecordCheck,
    source: Source,
    renamed: &mut Renamed,
    args: &Args<'_>,
) -> Result<Option<Step>, BadRecord> {
    let Some(record) = Record::of_command(args)? else { return Ok(None) };
    if record.kind == RecordKind::RenamedCommand {
        renamed.0 = Some(record.payload.to_vec());
    }
    let applies = |step: &Step| match source {
        Source::Primary => true,
        Source::File => !matches!(step, Step::Comparison(..)),
        // The source's slots and state are not the target's.
        Source::Migration => matches!(record.scope, Scope::Key(_)),
    };
    Ok(decode(id, &record, is_valid)?.filter(applies))
}

pub(super) fn resolve(
    registry: &Registry,
    bound: impl Fn(RowId) -> Bound,
    is_valid: RecordCheck,
    source: Source,
    renamed: &mut Renamed,
    args: &Args<'_>,
) -> Step {
    let original = renamed.0.take();
    let lookup = registry.lookup_logged(args, original.as_deref());
    if let Lookup::Found(id) = &lookup
        && let Some(step) =
            record_step(*id, is_valid, source, renamed, args).unwrap_or_else(|bad| Some(Step::BadRecord(bad)))
    {
        return step;
    }
    if source != Source::Primary {
        let is = |name: &[u8]| original.as_deref().unwrap_or(args.at(0)).eq_ignore_ascii_case(name);
        if is(b"select") {
            return Step::Select;
        }
        if [&b"multi"[..], b"exec", b"ping", b"replconf", b"publish", b"spublish"].into_iter().any(is) {
            return Step::Skip;
        }
    }
    let id = match lookup {
        Lookup::Found(id) => id,
        Lookup::UnknownSubcommand(container) => {
            let name = registry.row(container).fullname;
            return Step::Unknown(error::common::unknown_subcommand(name.as_bytes(), args.at(1)));
        }
        Lookup::UnknownCommand => {
            return Step::Unknown(error::common::unknown_command(args.at(0), (1..args.len()).map(|at| args.at(at))));
        }
    };
    let row = registry.row(id);
    if !row.accepts(args.len()) {
        return Step::Unknown(error::common::wrong_arity(row.fullname));
    }
    if row.fullname == "cluster|syncslots" {
        // Valkey passes the source's other messages on to its replicas, where they mean nothing.
        return Note::of_syncslots(args).map_or(Step::Skip, |note| Step::Note(id, note));
    }
    let writes = row.has(Flags::WRITE);
    match (bound(id), source) {
        (Bound::Absent, _) if !writes && !row.has(Flags::MAY_REPLICATE) => Step::Skip,
        (Bound::Absent, _) => Step::Unknown(error::persistence::cannot_replay(row.fullname)),
        (_, Source::Primary) if !writes && matches!(row.fullname, "ping" | "multi" | "exec" | "replconf") => {
            Step::Frame(id)
        }
        (Bound::Data(..), _) | (_, Source::Primary) => Step::Run(id),
        // The definitions of indexes.
        (_, Source::File) if writes && matches!(row.group, command::Group::Family(_)) => Step::Run(id),
        // Older servers logged scripts themselves.
        (_, Source::File) if row.is(Traits::RUNS_SCRIPT) => Step::Run(id),
        _ if row.is(Traits::RUNS_SCRIPT) => Step::Unknown(error::persistence::cannot_replay(row.fullname)),
        _ if row.fullname.starts_with("function|") && writes
            || matches!(row.fullname, "cluster|flushslot" | "trimslots") =>
        {
            Step::Run(id)
        }
        _ => Step::Skip,
    }
}

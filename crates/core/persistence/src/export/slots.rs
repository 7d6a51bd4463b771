//! The journal's tail, filtered to the slots of an export.
//!
//! | The command's slot | The command is |
//! |---|---|
//! | is not exported, or its snapshot started after the command | dropped |
//! | is being scanned | held until the scan ends |
//! | is complete | queued for the sink |
//!
//! Commands are filtered one by one, because a script may write to several slots. `MULTI`, `EXEC` and commands without keys are
//! dropped, except the notes of an active-active site about a key, and a renamed command gets its original name back. Each queued chunk starts with its own `SELECT`, so it can follow any
//! chunk of the snapshot.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ::aof::{Item, Scanner};
use command::registry::{Lookup, Mode, Registry};
use command::row::Row;
use journal::renames::original_name;
use journal::{DbIndex, Journal, Record, ReplOffset};
use keyspace::RdbFeatures;
use newtypes::{Slot, SlotSet};
use resp::args::Args;
use resp::encode;
use structures::number;

use super::{Closed, ExportError, Position, Room, Sink, Tail};
use crate::records::Records;
use crate::spool::Spool;

/// A chunk of commands is closed when it has grown to this.
const CHUNK: usize = 64 * 1024;

/// Whether the receiver supports a command.
pub type Accepts = Arc<dyn Fn(&Row, &Args<'_>) -> bool + Send + Sync>;

/// The slots of an export, and what its receiver cannot take. The export fails when it meets that in one of the slots.
#[derive(Clone)]
pub struct SlotFilter {
    /// The slots.
    pub slots: SlotSet,
    /// Data types that the receiver does not know.
    pub refused_types: RdbFeatures,
    /// Asked about each command of the tail.
    pub accepts: Accepts,
}

impl SlotFilter {
    /// For a receiver that supports everything.
    pub fn new(slots: SlotSet) -> Self {
        SlotFilter { slots, refused_types: RdbFeatures::NONE, accepts: Arc::new(|_, _| true) }
    }
}

/// The changes to the exported slots that the sink has not received.
pub(super) struct SlotChanges {
    tail: Tail,
    scanner: Scanner,
    filter: Box<Filter>,
    /// Accounts for the memory of the queues.
    spool: Arc<Spool>,
}

struct Filter {
    /// Without renames: the journal gives the original name of each command.
    registry: Registry,
    slots: SlotSet,
    accepts: Accepts,
    /// The offset of each slot's snapshot, once it has started.
    starts: BTreeMap<Slot, ReplOffset>,
    scanning: Option<Slot>,
    /// The database that the journal has selected.
    db: DbIndex,
    /// The original name of the next command, if that was renamed.
    original: Option<Vec<u8>>,
    held: Queue,
    ready: Queue,
}

/// Chunks of whole commands.
#[derive(Default)]
struct Queue {
    chunks: VecDeque<Vec<u8>>,
    /// The database that the last chunk has selected.
    db: Option<DbIndex>,
    len: usize,
}

impl SlotChanges {
    /// No slot has started yet.
    pub(super) fn new(
        journal: &Arc<Journal>,
        from: Position,
        filter: SlotFilter,
        spool: &Arc<Spool>,
    ) -> Result<Self, ExportError> {
        let filter = Box::new(Filter {
            registry: Registry::new(Mode::Server),
            slots: filter.slots,
            accepts: filter.accepts,
            starts: BTreeMap::new(),
            scanning: None,
            db: from.db.unwrap_or(DbIndex(0)),
            original: None,
            held: Queue::default(),
            ready: Queue::default(),
        });
        let (tail, scanner) = (Tail::resume(journal, from)?, Scanner::new(from.offset.0));
        Ok(SlotChanges { tail, scanner, filter, spool: spool.clone() })
    }

    /// All slots are complete.
    pub(super) fn resume(
        journal: &Arc<Journal>,
        from: Position,
        filter: SlotFilter,
        spool: &Arc<Spool>,
    ) -> Result<Self, ExportError> {
        let mut changes = SlotChanges::new(journal, from, filter, spool)?;
        changes.filter.starts = changes.filter.slots.iter().map(|slot| (slot, from.offset)).collect();
        Ok(changes)
    }

    /// The snapshot of this slot has the changes before `offset`. One without keys is complete at once.
    pub(super) fn begin_slot(&mut self, slot: Slot, offset: ReplOffset, has_keys: bool) {
        self.filter.starts.insert(slot, offset);
        self.filter.scanning = has_keys.then_some(slot);
    }

    /// The sink has the whole snapshot of that slot.
    pub(super) fn finish_slot(&mut self) {
        self.filter.scanning = None;
        let (held, ready) = (std::mem::take(&mut self.filter.held), &mut self.filter.ready);
        ready.db = held.db.or(ready.db);
        ready.len += held.len;
        ready.chunks.extend(held.chunks);
    }

    /// Reads the journal to its current end.
    pub(super) fn collect(&mut self) -> Result<(), ExportError> {
        let end = self.tail.end();
        while let Some(chunk) = self.tail.read(end)? {
            chunk.pieces.iter().for_each(|piece| self.scanner.feed(piece));
            loop {
                let at = ReplOffset(self.scanner.offset());
                match self.scanner.next().map_err(|_| ExportError::PositionLost)? {
                    Some(Item::Command(args, _)) => self.filter.command(at, &args)?,
                    Some(Item::Annotation(_)) => {}
                    None => break,
                }
            }
        }
        self.spool.set_changes(self.filter.queued());
        Ok(())
    }

    /// Gives the sink the changes of complete slots while it has room. True if it has them all.
    pub(super) fn send(&mut self, sink: &mut dyn Sink) -> Result<bool, Closed> {
        let ready = &mut self.filter.ready;
        while !ready.chunks.is_empty() && sink.room()? == Room::Free {
            let chunk = ready.chunks.pop_front().unwrap_or_default();
            ready.len -= chunk.len();
            sink.write(&chunk)?;
        }
        self.spool.set_changes(self.filter.queued());
        Ok(self.filter.ready.chunks.is_empty())
    }

    /// How far the journal has been read.
    pub(super) fn position(&self) -> Position {
        self.tail.position(Some(self.filter.db))
    }

    /// Bytes that are queued, and bytes of the journal that are not filtered yet.
    pub(super) fn backlog(&self) -> u64 {
        self.filter.queued() as u64 + self.tail.unread()
    }
}

impl Drop for SlotChanges {
    fn drop(&mut self) {
        self.spool.set_changes(0);
    }
}

impl Filter {
    fn queued(&self) -> usize {
        self.held.len + self.ready.len
    }

    /// Drops or queues the command that starts at this offset.
    fn command(&mut self, at: ReplOffset, args: &Args<'_>) -> Result<(), ExportError> {
        let original = std::mem::replace(&mut self.original, original_name(args).map(<[u8]>::to_vec));
        let name = original.as_deref().unwrap_or(args.at(0));
        let unroutable = || ExportError::Unroutable(name.to_vec());
        let Lookup::Found(id) = self.registry.lookup_logged(args, original.as_deref()) else {
            return Err(unroutable());
        };
        let row = self.registry.row(id);
        let number = |index| args.get(index).and_then(number::parse_i64).and_then(|n| u16::try_from(n).ok());
        match row.fullname {
            "select" => self.db = number(1).map(DbIndex).ok_or_else(unroutable)?,
            "flushall" | "flushdb" | "swapdb" => return Err(ExportError::Flushed),
            "cluster|flushslot" if number(2).and_then(Slot::new).is_some_and(|slot| self.slots.contains(slot)) => {
                return Err(ExportError::Flushed);
            }
            _ => {}
        }
        let keys = row.keys_of(args).map_err(|_| unroutable())?;
        let noted = Record::of_command(args).map_err(|_| unroutable())?.and_then(|record| record.key());
        let slots = keys.iter().map(|key| args.at(key.index as usize)).chain(noted).map(Slot::of);
        let Some(slot) = slots.clone().find(|slot| self.slots.contains(*slot)) else { return Ok(()) };
        if keys.len() > 1 && slots.clone().any(|other| other != slot) {
            return Err(unroutable());
        }
        if self.starts.get(&slot).is_some_and(|start| at >= *start) {
            if !(self.accepts)(row, args) {
                return Err(ExportError::RefusedCommand(name.to_vec()));
            }
            let queue = if self.scanning == Some(slot) { &mut self.held } else { &mut self.ready };
            queue.push(self.db, name, args);
        }
        Ok(())
    }
}

impl Queue {
    fn push(&mut self, db: DbIndex, name: &[u8], args: &Args<'_>) {
        let open = self.chunks.pop_back_if(|chunk| chunk.len() < CHUNK);
        let mut chunk = open.unwrap_or_default();
        let before = chunk.len();
        if self.db.replace(db) != Some(db) || before == 0 {
            Records::Commands.select_db(&mut chunk, u64::from(db.0));
        }
        encode::begin(&mut chunk, args.len());
        encode::arg(&mut chunk, name);
        args.iter().skip(1).for_each(|word| encode::arg(&mut chunk, word));
        self.len += chunk.len() - before;
        self.chunks.push_back(chunk);
    }
}

//! Finds out whether the unarchived journal holds a write. Replicas and Sentinels keep the stream of an idle server moving.

use aof::{Item, Scanner};
use journal::{Journal, Record, RecordKind, ReplOffset};

use crate::feed::Run;

/// More unarchived bytes than this are uploaded whatever they are. A replica allows twice as many before it expects that.
const MOST: u64 = 1 << 20;

/// Scans each byte once, and stops at the first write.
#[derive(Default)]
pub(crate) struct IdleScan {
    /// The serial and the start of the run.
    origin: (u64, u64),
    /// There is no write from the start to this offset.
    pub idle_to: u64,
    has_write: bool,
}

impl IdleScan {
    /// Whether there may be a write between the start of the run and `end`.
    pub fn has_write(&mut self, journal: &Journal, run: &Run, end: u64, is_primary: bool) -> bool {
        let most = if is_primary { MOST } else { 2 * MOST };
        if self.origin != (run.serial, run.start) {
            *self = IdleScan { origin: (run.serial, run.start), idle_to: run.start, has_write: false };
        }
        if !self.has_write && self.idle_to < end {
            self.has_write = end - run.start > most || !is_idle(journal, self.idle_to, end);
            if !self.has_write {
                self.idle_to = end;
            }
        }
        self.has_write
    }
}

fn is_idle(journal: &Journal, from: u64, to: u64) -> bool {
    let Ok(chunk) = journal.read(ReplOffset(from), (to - from) as usize) else { return false };
    let mut scanner = Scanner::new(from);
    scanner.feed(&chunk.pieces.concat());
    while let Ok(Some(Item::Command(args, _))) = scanner.next() {
        let is = |name: &str| args.get(0).is_some_and(|first| first.eq_ignore_ascii_case(name.as_bytes()));
        // Other arguments of PING are records that a restore applies.
        let has = |kind| Record::payload_of(kind, &args).is_some();
        let is_heartbeat = is("ping") && (args.len() == 1 || has(RecordKind::Roster) || has(RecordKind::Committed));
        if !is_heartbeat && !["select", "publish", "spublish", "replconf"].into_iter().any(is) {
            return false;
        }
    }
    scanner.good_up_to() == to
}

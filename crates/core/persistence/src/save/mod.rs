//! Saves: the exports that the snapshot thread runs, one at a time, for a snapshot file, an AOF base or a full sync.
//!
//! ```text
//!   BGSAVE, PSYNC, save points, SHUTDOWN ─► begin.rs (global lock) ─► Jobs ─► job.rs: Export ─► sink.rs ─► file or replicas
//!          ▲                                                                     │
//!          └── reply to SAVE, MISCONF, unsaved changes, the next save ◄── finish.rs
//! ```
//!
//! This file has the state and the requests that change it; `schedule.rs` decides when a save is due.
//!
//! A key that the RDB version cannot store does not prevent the others from being saved. The save fails for it only if the file
//! that it would replace has the key, or if a client is there to decide (`Target::may_lack_keys`).

mod begin;
mod error;
mod finish;
mod job;
mod metadata;
mod now;
mod rewrites;
mod schedule;
mod sink;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use config::Config;
use journal::{ReplId, ReplOffset};
use log_text::Complaint;

pub use self::error::{BeginError, SaveError};
pub use self::finish::Saved;
pub use self::job::{Job, Jobs, Owner};
pub use self::rewrites::Rewrites;
pub use self::schedule::{Due, SyncNeed, Turn};
use crate::Persistence;
use crate::missing::Missing;
use crate::recovery::Cut;
use crate::spool::Spool;
use crate::transfer::{Deserted, Transfer};

/// What a snapshot of the keyspace is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// The file `dbfilename`.
    Dump,
    /// A full sync.
    Sync,
    /// The base of the AOF.
    Rewrite,
    /// An export that is not a save. Saves wait for it, and cannot cancel it.
    Other,
}

/// A client that waits for the reply to `SAVE`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Waiter {
    /// Its id.
    pub client: u64,
    /// Its I/O thread.
    pub thread: usize,
}

/// The terms of the save before a shutdown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Exit {
    /// The server exits even if the save fails.
    pub force: bool,
    /// A client waits, and can decide whether to exit without keys that cannot be saved.
    pub asks: bool,
}

/// Counters and results of past saves.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Snapshots that were started, of any kind.
    pub started: u64,
    /// How long the last start held the global lock.
    pub last_start_nanos: u64,
    /// Snapshot files that were written or have failed.
    pub saves: u64,
    /// When the last successful one ended, in Unix seconds.
    pub last_save: i64,
    /// Whether the last one succeeded.
    pub last_ok: bool,
    /// How long the last one took; -1 before the first.
    pub last_seconds: i64,
    /// Bytes that writers encoded for the last one.
    pub last_copied: u64,
    /// The keys that the last snapshot file or AOF base lacked.
    pub missing: Missing,
    /// Where the snapshot file ends, if that is known: the offset, and the replication ID under which its last byte was written.
    pub file_end: Option<(ReplId, ReplOffset)>,
}

/// The progress of the running save.
#[derive(Clone, Copy, Debug)]
pub struct Running {
    /// What it is for.
    pub kind: Kind,
    /// When it started, in Unix seconds.
    pub since: i64,
    /// The keys in it.
    pub keys: u64,
    /// The keys that are encoded.
    pub keys_done: u64,
    /// Bytes that writers have encoded.
    pub copied: u64,
    /// It will end soon, without a result.
    pub is_cancelled: bool,
}

/// A consistent copy of the state, for `INFO`.
#[derive(Clone, Debug)]
pub struct Status {
    /// The running save.
    pub running: Option<Running>,
    /// A client's save replaces an early snapshot that has not ended yet. Clients see it as running.
    pub is_save_promised: bool,
    /// Past saves.
    pub history: History,
    /// AOF rewrites.
    pub rewrites: Rewrites,
}

#[derive(Default)]
pub(crate) struct State {
    current: Option<Current>,
    /// A snapshot file is written as soon as nothing else runs.
    scheduled: bool,
    /// See [`Status::is_save_promised`].
    is_save_promised: bool,
    /// When the last snapshot file was started, in Unix seconds.
    last_try: i64,
    /// Limits the log lines of save points that keep failing.
    complaint: Complaint,
    /// The running save logs nothing unless it succeeds.
    quiet: bool,
    waiters: Vec<Waiter>,
    /// The server exits after the next save.
    then_exit: Option<Exit>,
    /// No automatic save starts, because a full sync comes first.
    yields_to_sync: bool,
    /// A save was cancelled for a full sync, and none has run to its end since.
    was_interrupted: bool,
    turn: Turn,
    history: History,
    rewrites: Rewrites,
}

struct Current {
    target: Target,
    /// In Unix seconds.
    since: i64,
    /// The server's number of changes at the start.
    changes: u64,
    /// See [`History::file_end`].
    end: Option<(ReplId, ReplOffset)>,
    /// Set if the result becomes the snapshot file.
    cut: Option<Cut>,
    keys: u64,
    spool: Arc<Spool>,
    cancelled: Cancelled,
}

/// Each save has its own flag, so a late cancellation never hits the next one.
#[derive(Clone, Default)]
struct Cancelled(Arc<AtomicBool>);

impl Cancelled {
    fn set(&self) {
        self.0.store(true, Ordering::Release);
    }

    fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// What becomes of a save's bytes.
#[derive(Clone)]
enum Target {
    /// The snapshot file.
    Dump(PathBuf),
    /// A temporary file that becomes the AOF's base.
    AofBase { path: PathBuf, is_rdb: bool },
    /// A temporary file that replicas read when it is complete. `keep`: it also becomes the snapshot file.
    SyncFile { path: PathBuf, keep: bool, transfer: Arc<Transfer> },
    /// The window of a streamed transfer.
    SyncStream(Arc<Transfer>),
}

impl Target {
    fn kind(&self) -> Kind {
        match self {
            Target::Dump(_) => Kind::Dump,
            Target::AofBase { .. } => Kind::Rewrite,
            Target::SyncFile { .. } | Target::SyncStream(_) => Kind::Sync,
        }
    }

    fn transfer(&self) -> Option<&Arc<Transfer>> {
        match self {
            Target::SyncFile { transfer, .. } | Target::SyncStream(transfer) => Some(transfer),
            Target::Dump(_) | Target::AofBase { .. } => None,
        }
    }

    /// Whether the result replaces data on disk.
    fn replaces_data(&self) -> bool {
        matches!(self, Target::Dump(_) | Target::AofBase { .. } | Target::SyncFile { keep: true, .. })
    }

    /// Whether the result is used although it lacks keys. `is_first_base`: there is no other AOF that a start could load.
    fn may_lack_keys(&self, exit: Option<Exit>, is_first_base: bool) -> bool {
        match self {
            Target::Dump(_) => exit.is_none_or(|exit| exit.force || !exit.asks),
            Target::AofBase { .. } => is_first_base,
            Target::SyncFile { .. } | Target::SyncStream(_) => false,
        }
    }
}

impl State {
    pub(crate) fn new(now: i64) -> Self {
        State {
            history: History { last_ok: true, last_seconds: -1, last_save: now, ..History::default() },
            ..State::default()
        }
    }

    fn cancel(&self, kinds: &[Kind]) -> Option<Kind> {
        let current = self.current.as_ref().filter(|current| kinds.contains(&current.target.kind()))?;
        current.cancelled.set();
        Some(current.target.kind())
    }

    /// Whether a rewrite is running that was cancelled, or one that was not.
    fn has_rewrite(&self, cancelled: bool) -> bool {
        let current = self.current.as_ref();
        current.is_some_and(|current| current.target.kind() == Kind::Rewrite && current.cancelled.get() == cancelled)
    }

    fn schedule_rewrite(&mut self) -> bool {
        self.rewrites.ask();
        self.rewrites.promised = self.has_rewrite(true) || self.cancel_early();
        self.rewrites.promised
    }

    /// A snapshot that only the recovery log wants gives way to any that was asked for. Returns whether one is running.
    fn cancel_early(&self) -> bool {
        let early = self.current.as_ref().filter(|current| current.cut.as_ref().is_some_and(|cut| cut.is_early));
        early.inspect(|current| current.cancelled.set()).is_some()
    }

    fn replace_early(&mut self) -> bool {
        let replaces = self.cancel_early();
        self.scheduled |= replaces;
        self.is_save_promised |= replaces;
        replaces
    }
}

impl Persistence {
    /// What the running snapshot of the keyspace is for. No other can start until it ends.
    pub fn running(&self) -> Option<Kind> {
        self.running_in(&self.saves.lock())
    }

    fn running_in(&self, state: &State) -> Option<Kind> {
        let save = state.current.as_ref().map(|current| current.target.kind());
        save.or_else(|| self.exports.is_busy().then_some(Kind::Other))
    }

    /// The state of saves.
    pub fn status(&self) -> Status {
        let state = self.saves.lock();
        let running = state.current.as_ref().map(|current| Running {
            kind: current.target.kind(),
            since: current.since,
            keys: current.keys,
            keys_done: current.spool.records(),
            copied: current.spool.copied(),
            is_cancelled: current.cancelled.get(),
        });
        let (history, rewrites) = (state.history.clone(), state.rewrites.clone());
        Status { running, is_save_promised: state.is_save_promised, history, rewrites }
    }

    /// Whether the last snapshot file has failed, which may refuse writes with `MISCONF`.
    pub fn has_save_failed(&self) -> bool {
        let history = &self.saves.lock().history;
        !history.last_ok && history.saves > 0
    }

    /// Whether clients see an AOF rewrite in progress.
    pub fn is_rewriting(&self) -> bool {
        let state = self.saves.lock();
        state.has_rewrite(false) || state.rewrites.promised
    }

    /// The server has started from a snapshot file that ends here.
    pub fn note_loaded_file(&self, end: Option<(ReplId, ReplOffset)>) {
        self.saves.lock().history.file_end = end;
    }

    /// Writes the snapshot file as soon as nothing else runs.
    pub fn schedule_save(&self) {
        self.saves.lock().scheduled = true;
    }

    /// Replaces a running early snapshot by a new one, which has the latest writes. Returns whether one was running.
    pub fn replace_early_save(&self) -> bool {
        self.saves.lock().replace_early()
    }

    /// Withdraws a scheduled save. Returns whether a save was scheduled, and the clients that must get an error.
    pub fn unschedule_save(&self) -> (bool, Vec<Waiter>) {
        let mut state = self.saves.lock();
        state.is_save_promised = false;
        (std::mem::take(&mut state.scheduled), std::mem::take(&mut state.waiters))
    }

    /// Schedules a snapshot file, at whose end the client gets its reply. Fails while one is being written, because that
    /// lacks the latest writes.
    pub fn wait_for_save(&self, waiter: Waiter) -> Result<(), BeginError> {
        let mut state = self.saves.lock();
        state.replace_early();
        if state.current.as_ref().is_some_and(|it| it.target.kind() == Kind::Dump && !it.cancelled.get()) {
            return Err(BeginError::Busy);
        }
        state.scheduled = true;
        state.waiters.push(waiter);
        Ok(())
    }

    /// Whether the snapshot file is being written, and a client of `SAVE` waits.
    pub fn is_saving_for_client(&self) -> bool {
        let state = self.saves.lock();
        !state.waiters.is_empty() && self.running_in(&state) == Some(Kind::Dump)
    }

    /// Rewrites the AOF as soon as nothing else runs. True if only a cancelled rewrite is in the way, so that clients may be told
    /// that it has started.
    pub fn schedule_rewrite(&self) -> bool {
        self.saves.lock().schedule_rewrite()
    }

    /// Requests the save before a shutdown, or withdraws the request.
    pub fn save_before_exit(&self, exit: Option<Exit>) {
        self.saves.lock().then_exit = exit;
    }

    /// Cancels the running save if it is of one of these kinds. Returns whether it was.
    pub fn cancel(&self, kinds: &[Kind]) -> bool {
        self.saves.lock().cancel(kinds).is_some()
    }

    /// Cancels the running save, because it lacks data that are not in the journal, and schedules it again.
    pub fn restart_save(&self) {
        let mut state = self.saves.lock();
        match state.cancel(&[Kind::Dump, Kind::Sync, Kind::Rewrite]) {
            Some(Kind::Dump) => state.scheduled = true,
            Some(Kind::Rewrite) => state.rewrites.scheduled = true,
            _ => {}
        }
    }

    /// `appendonly` was turned off: cancels running and scheduled rewrites.
    pub fn stop_rewrites(&self) {
        let mut state = self.saves.lock();
        state.rewrites.forget_failures();
        state.rewrites.promised = false;
        if std::mem::take(&mut state.rewrites.scheduled) {
            self.platform.notice(log_text::aof::UNSCHEDULED);
        }
        if state.cancel(&[Kind::Rewrite]).is_some() {
            self.platform.notice(log_text::aof::KILLING);
        }
    }

    /// `FLUSHALL` has run: cancels a snapshot file or a streamed full sync of the former data. A `SAVE` starts
    /// again.
    pub fn cancel_flushed(&self) {
        let mut state = self.saves.lock();
        if let Some(Current { target: Target::Dump(_) | Target::SyncStream(_), cancelled, .. }) = &state.current {
            cancelled.set();
            state.scheduled |= !state.waiters.is_empty();
        }
    }

    /// The transfer of the running full sync, and whether further replicas can join it.
    pub fn running_transfer(&self) -> Option<(Arc<Transfer>, bool)> {
        let state = self.saves.lock();
        let current = state.current.as_ref()?;
        let transfer = current.target.transfer()?;
        let is_open =
            !current.cancelled.get() && transfer.is_open() && transfer.start().id == self.journal.history().id;
        Some((transfer.clone(), is_open))
    }

    /// A replica has received its whole snapshot, or has disconnected. A snapshot that no replica needs any more is cancelled.
    pub fn leave_transfer(&self, client: u64, was_served: bool, config: &Config, is_connected: impl Fn(u64) -> bool) {
        let Some(Deserted { transfer, has_ended, served }) = self.transfers.leave(client, was_served) else { return };
        match (transfer.is_streamed(), has_ended) {
            (true, true) => {
                let connected = served.into_iter().filter(|client| is_connected(*client)).count();
                self.platform.log_step(log_text::primary::streamed(connected));
            }
            (true, false) => {
                self.platform.notice(log_text::primary::LAST_LEFT);
                self.platform.warning(log_text::primary::TRANSFER_ERROR);
            }
            (false, _) => {}
        }
        // With save points, the file is useful without replicas.
        let is_useful = !transfer.is_streamed() && !config.snapshot.save.is_empty();
        if let Some(current) = self.saves.lock().current.as_ref().filter(|_| !has_ended && !is_useful)
            && current.target.transfer().is_some_and(|running| Arc::ptr_eq(running, &transfer))
        {
            current.cancelled.set();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{Accesses, Records};

    fn rewrite() -> Target {
        Target::AofBase { path: "temp".into(), is_rdb: true }
    }

    fn running(target: Target, is_cancelled: bool) -> State {
        let (spool, cancelled) =
            (Spool::new(Records::Commands, Accesses::default(), Default::default(), 1), Cancelled::default());
        if is_cancelled {
            cancelled.set();
        }
        State {
            current: Some(Current { target, since: 0, changes: 0, end: None, cut: None, keys: 0, spool, cancelled }),
            ..State::default()
        }
    }

    #[test]
    fn a_key_that_cannot_be_written_fails_only_saves_that_would_lose_it() {
        let dump = Target::Dump("dump.rdb".into());
        let exit = |force, asks| Some(Exit { force, asks });
        assert!(dump.may_lack_keys(None, false));
        assert!(dump.may_lack_keys(exit(false, false), false), "SIGTERM: no client can decide, and SIGKILL follows");
        assert!(!dump.may_lack_keys(exit(false, true), false), "the client can send SHUTDOWN FORCE");
        assert!(dump.may_lack_keys(exit(true, true), false));
        assert!(!rewrite().may_lack_keys(None, false), "the AOF that it would replace has the key");
        assert!(rewrite().may_lack_keys(None, true));
    }

    #[test]
    fn a_rewrite_that_waits_only_for_a_cancelled_one_counts_as_started() {
        for (mut state, started) in [
            (running(rewrite(), true), true),
            (running(rewrite(), false), false),
            (running(Target::Dump("dump.rdb".into()), true), false),
            (State::default(), false),
        ] {
            assert_eq!(state.schedule_rewrite(), started);
            assert!(state.rewrites.scheduled);
            assert_eq!(state.rewrites.promised, started);
        }
    }
}

//! The end of a save: its result goes to the state, the log and the clients that wait.

use std::path::Path;

use platform::disk;

use super::{Current, Exit, Kind, Owner, SaveError, State, Target, Waiter};
use crate::Persistence;
use crate::recovery::{Cut, Fingerprint};
use crate::transfer::Transfer;

/// The result of writing the snapshot file.
pub struct Saved {
    /// Whether the file is on disk.
    pub succeeded: bool,
    /// The clients that wait for a reply.
    pub waiters: Vec<Waiter>,
    /// Set if a shutdown waits for it.
    pub exit: Option<Exit>,
}

impl Persistence {
    pub(super) fn finish(&self, owner: &dyn Owner, mut result: Result<(), SaveError>) {
        let (now, config) = (self.seconds(), owner.config());
        // Not under the lock, which event loops take.
        let Some((target, cut)) = self.saves.lock().current.as_ref().map(|it| (it.target.clone(), it.cut.clone()))
        else {
            return;
        };
        if let Target::SyncFile { path, transfer, .. } = &target {
            let keep_as = cut.as_ref().map(|cut| (cut, disk::path(&config.snapshot.dbfilename)));
            result = result.and_then(|()| self.offer_file(path, keep_as, transfer));
        }
        let is_early = cut.as_ref().is_some_and(|cut| cut.is_early);
        match cut {
            Some(cut) if result.is_err() => self.recovery.snapshot_failed(&cut),
            Some(cut) if cut.supersedes_aof && !self.aof.is_on() => self.aof.retire_command(&config),
            _ => {}
        }
        // Without a recovery log, the file might have had room.
        let has_more_room =
            !is_early && result.as_ref().is_err_and(SaveError::is_lack_of_space) && self.recovery.make_room();
        let mut state = self.saves.lock();
        let Some(current) = state.current.take() else { return };
        let is_quiet = std::mem::take(&mut state.quiet);
        if !current.cancelled.get() && current.target.kind() != Kind::Sync {
            state.history.missing = current.spool.missing();
            state.was_interrupted = false;
        }
        let mut saved = None;
        match &current.target {
            Target::Dump(_) if has_more_room => state.scheduled = true,
            // Even if it has succeeded, a client that polls `LASTSAVE` must not take it for its own.
            Target::Dump(_) if state.is_save_promised => {}
            // It is no failure of a save that the configuration or a client has asked for, so it refuses no writes.
            Target::Dump(_)
                if is_early
                    && !current.cancelled.get()
                    && let Err(error) = &result =>
            {
                self.platform.warning(format!("The snapshot for the recovery log has failed: {error}"));
            }
            Target::Dump(_) => saved = Some(self.finish_dump(&mut state, &current, &result, is_quiet)),
            Target::AofBase { .. } => state.rewrites.ended(&current, now, result.is_err()),
            Target::SyncFile { keep, .. } => {
                if *keep && result.is_ok() {
                    (state.history.last_save, state.history.last_ok) = (now, true);
                    state.history.file_end = current.end;
                    self.count_saved(current.changes);
                }
            }
            Target::SyncStream(_) => {}
        }
        drop(state);
        if let Some(transfer) = current.target.transfer() {
            transfer.end(result.inspect_err(|error| self.platform.warning(error.to_string())).is_ok());
            owner.wake_replicas();
        }
        saved.into_iter().for_each(|saved| owner.saved(saved));
        self.platform.host.wake_control();
    }

    fn finish_dump(
        &self,
        state: &mut State,
        current: &Current,
        result: &Result<(), SaveError>,
        is_quiet: bool,
    ) -> Saved {
        let (now, is_cancelled) = (self.seconds(), current.cancelled.get());
        // MISCONF is for failures that are not reported otherwise.
        let is_reported = is_cancelled || state.then_exit.is_some() || !state.waiters.is_empty();
        let history = &mut state.history;
        history.last_seconds = now - current.since;
        history.last_copied = current.spool.copied();
        history.saves += 1;
        history.last_ok = result.is_ok() || is_reported && history.last_ok;
        match result {
            Ok(()) => {
                (history.last_save, history.file_end) = (now, current.end);
                self.count_saved(current.changes);
                state.complaint.ends();
                self.platform.notice(log_text::snapshot::BACKGROUND_DONE);
            }
            Err(_) if is_quiet => {}
            Err(error) => {
                self.platform.warning(error.to_string());
                self.platform.warning(log_text::snapshot::BACKGROUND_FAILED);
            }
        }
        // A shutdown waits for its own save, not for the one that it has cancelled.
        let exit = if is_cancelled { None } else { state.then_exit.take() };
        // `SAVE` waits on for the save that replaces a cancelled one.
        let is_postponed = is_cancelled && state.scheduled;
        let waiters = if is_postponed { Vec::new() } else { std::mem::take(&mut state.waiters) };
        Saved { succeeded: result.is_ok(), waiters, exit }
    }

    /// Gives replicas a complete file. Unless it is kept under another name, it is unlinked and disappears with its last reader.
    fn offer_file(&self, path: &Path, keep_as: Option<(&Cut, &Path)>, transfer: &Transfer) -> Result<(), SaveError> {
        let (disk, failed) = (&*self.platform.disk, |error| SaveError::Reopen(Some(error)));
        let file = disk.open(path).map_err(failed)?.ok_or(SaveError::Reopen(None))?;
        let keep = |(cut, name)| {
            let fingerprint = Fingerprint::of_file(disk, path).map(|(fingerprint, _)| fingerprint);
            self.recovery.place(cut, fingerprint, || disk.take_place(path, name))
        };
        match keep_as.and_then(keep) {
            Some(kept) => kept.map_err(failed)?,
            None => disk.remove(path),
        }
        let len = file.size().map_err(failed)?;
        transfer.set_file(file.into(), len);
        Ok(())
    }
}

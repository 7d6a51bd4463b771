//! Carries out the orders, writes the journal, and syncs it. All of this waits for the disk.

use std::sync::atomic::Ordering;
use std::time::Duration;

use journal::ReplOffset;
use platform::disk::Making;

use super::directory::Directory;
use super::fingerprint::{Fingerprint, empty_snapshot};
use super::format::{Point, Record};
use super::plan::Order;
use super::writer::{Unsynced, Writer};
use super::{Cause, RecoveryLog};
use crate::aof::{QUICK_BYTES, messages, unfenced};

/// How long a command waits for a running write before it goes on.
const STALL_WAIT: Duration = Duration::from_secs(1);

impl RecoveryLog {
    /// Whether a flush now would only append a little.
    pub fn is_quick_to_flush(&self) -> bool {
        self.is_awaited()
            && self.journal.end().0.saturating_sub(self.journal.written.get().0) <= QUICK_BYTES
            && self.writer.try_lock().is_some_and(|writer| writer.only_appends())
            && self.plan.lock().orders.is_empty()
    }

    /// Writes the journal so far. Returns whether [`RecoveryLog::sync`] has a snapshot file to create.
    pub fn flush(&self) -> bool {
        let mut writer = self.writer.lock();
        self.catch_up(&mut writer, ReplOffset(0));
        self.lacks_snapshot.load(Ordering::Relaxed) && writer.only_appends()
    }

    /// Writes the journal as far as no state file holds it back, and at least up to `least`.
    pub(super) fn catch_up(&self, writer: &mut Writer, least: ReplOffset) {
        // Read before the orders: each one that takes effect earlier has been posted by then.
        let end = unfenced(&self.journal, &self.state_files, self.journal.end()).max(least);
        loop {
            let next = {
                let plan = self.plan.lock();
                if std::mem::replace(&mut writer.aborts, plan.aborts) != plan.aborts {
                    writer.close();
                }
                plan.orders.front().map(|order| order.offset())
            };
            let to = next.map_or(Some(end), |at| at.map(|at| at.min(end)));
            if let Some(Err(cause)) = to.map(|to| self.write(writer, to)) {
                self.give_up(writer, cause);
            }
            let mut plan = self.plan.lock();
            plan.size = writer.size();
            if plan.aborts != writer.aborts {
                continue;
            }
            if let Some(part) = writer.open() {
                (plan.written, plan.history, plan.limit) = (part.at, part.identity.history, writer.limits.0);
                if plan.hold.as_ref().is_some_and(|hold| hold.advance(part.at))
                    && plan.open.is_some()
                    && !plan.is_bridging
                {
                    self.journal.written.advance(part.at);
                }
            } else if plan.orders.is_empty() {
                plan.hold = None;
            }
            let is_due = |order: &mut Order| next.is_some() && order.offset().is_none_or(|at| at <= end);
            let Some(order) = plan.orders.pop_front_if(is_due) else { return };
            drop(plan);
            match order {
                Order::Begin(segment) => writer.begin(segment, None),
                Order::Stop(_) => writer.is_open = false,
                Order::Discard => writer.discard(),
                Order::Abandon(chain) => writer.abandon(chain),
                Order::RemoveAside => _ = writer.present_directory().map(Directory::remove_aside),
            }
        }
    }

    fn write(&self, writer: &mut Writer, to: ReplOffset) -> Result<(), Cause> {
        let Some(part) = writer.open().filter(|part| part.at <= to) else { return Ok(()) };
        let chunk = self.journal.read(part.at, (to.0 - part.at.0) as usize);
        // Read after the chunk: a newer ID also names everything before it.
        let (identity, boundary) = (self.identity(to), self.journal.boundary_at_or_before(to));
        let mut plan = self.plan.lock();
        let is_held = plan.aborts == writer.aborts && plan.hold.as_ref().is_some_and(|hold| hold.advance(part.at));
        let chunk = chunk.ok().filter(|_| is_held).ok_or(Cause::Replaced)?;
        plan.taken = to;
        drop(plan);
        if to == part.at && identity == part.identity {
            return Ok(());
        }
        let stored = messages::omit(&chunk, self.journal.may_have_messages(chunk.start), 0);
        writer.write(identity, Point { offset: to, db: boundary.and_then(|it| it.db) }, &stored.pieces)
    }

    /// Ends the log, unless it has been given up since the writer last looked.
    pub(super) fn give_up(&self, writer: &mut Writer, cause: Cause) {
        writer.close();
        let plan = &mut *self.plan.lock();
        if plan.aborts == writer.aborts {
            self.fail(plan, cause);
        }
    }

    /// Syncs the log, and checks that a start would still find it and its snapshot. It is called once a second.
    pub fn sync(&self) {
        if self.is_written() {
            self.check_files();
        } else {
            // Beside an AOF, the flush thread does not come here.
            self.flush();
        }
        self.fsync();
    }

    /// Returns when everything that was written before the call is on the disk, or the log has ended.
    pub(super) fn fsync(&self) {
        let _syncing = self.syncing.lock();
        let (work, aborts) = {
            let mut writer = self.writer.lock();
            (writer.begin_sync(), writer.aborts)
        };
        self.plan.lock().sync_began = Some(self.platform.clock.nanos());
        let result = work.and_then(|Unsynced { files, directory }| {
            files.iter().try_for_each(|file| file.sync())?;
            directory.map_or(Ok(()), |directory| self.platform.disk.sync_folder(&directory))
        });
        // The kernel may have dropped the pages, and a later fsync would not say so.
        if result.is_err() {
            self.writer.lock().note_failed_sync();
        }
        let plan = &mut *self.plan.lock();
        plan.sync_began = None;
        if let Some(error) = result.err().filter(|_| plan.aborts == aborts) {
            self.fail(plan, error.into());
        }
    }

    fn check_files(&self) {
        // A snapshot that is being put in place changes the same files.
        let Some(_placing) = self.placing.try_lock() else { return };
        let created = self.create_empty_snapshot();
        let mut writer = self.writer.lock();
        self.catch_up(&mut writer, ReplOffset(0));
        let Some(segment) = writer.open().map(|part| part.segment.clone()) else { return };
        writer.measure();
        let is_in_force = self.plan.lock().ended.is_none();
        let stamp = writer.snapshot.map(|(stamp, _)| stamp);
        if let Err(cause) = created {
            self.give_up(&mut writer, cause);
        } else if is_in_force && self.platform.disk.stamp(&segment.snapshot) != stamp {
            self.give_up(&mut writer, Cause::SnapshotChanged);
        } else if is_in_force && writer.has_lost_file() {
            self.give_up(&mut writer, Cause::Failed("one of its files has been removed".to_owned()));
        }
    }

    /// Gives the first writes of a server their snapshot file, so that deleting that file resets the server as it does Redis.
    fn create_empty_snapshot(&self) -> Result<(), Cause> {
        let segment = match self.writer.lock().open() {
            Some(part) if part.has_file() && self.lacks_snapshot.load(Ordering::Relaxed) => part.segment.clone(),
            _ => return Ok(()),
        };
        self.lacks_snapshot.store(false, Ordering::Relaxed);
        let (disk, path) = (&*self.platform.disk, &segment.snapshot);
        let mut file = disk.create(path, Making::default())?;
        file.write(&empty_snapshot())?;
        file.sync()?;
        if disk.len(path).is_some() {
            return Err(Cause::SnapshotChanged);
        }
        let (result, placed) = (file.commit(), Fingerprint::of_file(disk, path));
        let mut writer = self.writer.lock();
        writer.snapshot = placed.map(|(fingerprint, stamp)| (stamp, fingerprint.len));
        result?;
        match placed.zip(writer.parts.len().checked_sub(1)) {
            Some(((fingerprint, stamp), last)) => writer.note(last, Record::Placed(fingerprint, stamp)),
            None => Ok(()),
        }
    }

    /// The server exits, and has saved or was told not to. Removes what it has logged, unless the disk has stopped responding.
    pub fn discard(&self) {
        {
            let plan = &mut *self.plan.lock();
            self.abort(plan);
            plan.orders.push_back(Order::Discard);
            plan.is_wanted = false;
        }
        self.flush_unless_stalled();
    }

    /// A flush for a client that waits. It is left to the flush thread if a running write does not end.
    pub fn flush_unless_stalled(&self) {
        if let Some(mut writer) = self.writer.try_lock_for(STALL_WAIT) {
            self.catch_up(&mut writer, ReplOffset(0));
        }
    }

    /// The server's threads have ended. Writes the rest, and leaves the log to the next server.
    pub fn close(&self) {
        self.flush();
        if self.is_written() {
            self.fsync();
        }
        self.writer.lock().release();
    }
}

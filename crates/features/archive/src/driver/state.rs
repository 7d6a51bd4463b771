//! The archive state of a server with `archive-url`: progress, errors, and the clients that wait for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::format::{Layout, Move, ONLY_SHARD};
use crate::{Archiver, Error, Loaded, Refusal};
use cluster::{Slot, SlotSet, View};
use journal::{Journal, Kind, Operation};
use node::control::Control;
use parking_lot::Mutex;
use persistence::backlog::SpillStatus;
use platform::{LogLevel, Platform};

/// How far the unarchived journal may exceed `repl-backlog-size` in memory, when the disk takes no more of it.
const MEMORY: u64 = 256 << 20;

/// What can fail on its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Work {
    /// Logs.
    Logs,
    /// Bases, and the audit of the logs since the last one.
    Bases,
    /// Deleting expired objects. Its failure leaves everything restorable.
    Retention,
}

/// The `ARCHIVE` subcommands that wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goal {
    Flush,
    Base,
    Takeover,
}

/// A client that waits for the archive.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    pub goal: Goal,
    pub time: i64,
    pub client: u64,
    pub thread: usize,
}

#[derive(Default)]
struct State {
    requests: Vec<Request>,
    /// By [`Work`], the failure of its last attempt.
    errors: [Option<Error>; 3],
    failures: u64,
    /// From the end of loading until the uploader takes it.
    loaded: Option<Loaded>,
    /// Since when this primary has had no base.
    unprotected_since: Option<i64>,
}

/// The archive of one server.
pub struct Archive {
    /// The progress of uploads.
    pub archiver: Archiver,
    platform: Platform,
    journal: Arc<Journal>,
    state: Mutex<State>,
}

impl Archive {
    /// Makes the journal keep time marks.
    pub fn new(journal: Arc<Journal>, platform: Platform) -> Self {
        let clock = platform.clock.clone();
        journal.keep_marks(Box::new(move || clock.unix_millis()));
        Archive { archiver: Archiver::new(journal.clone()), platform, journal, state: Mutex::default() }
    }

    /// The server has loaded these data.
    pub(crate) fn loaded(&self, loaded: Loaded) {
        self.archiver.loaded(self.journal.seal_time(self.platform.clock.unix_millis()).1);
        self.state.lock().loaded = Some(loaded);
    }

    pub(crate) fn take_loaded(&self) -> Option<Loaded> {
        self.state.lock().loaded.take()
    }

    /// Marks the deletions that follow, so that `archive list` can show them. The caller holds the global lock.
    pub fn note_site_flush(&self) {
        let mut operation = Operation::new();
        operation.raw(None, Kind::StreamOnly, &journal::RecordKind::SiteFlush.encode(b""));
        self.journal.append(&operation);
    }

    /// Notes a change of role or slots. The caller holds the global lock, so the time is ordered against all writes.
    pub(crate) fn observe(&self, before: &Control, control: &Control) {
        if !control.recovering {
            let (_, now) = self.journal.seal_time(self.platform.clock.unix_millis());
            self.archiver.track(now);
            if let Some(view) = &control.cluster {
                // Before the layout, so that no restore has the loss of a slot without its destination.
                for old in before.cluster.iter().filter(|old| !Arc::ptr_eq(old, view)) {
                    given_slots(old, view).for_each(|moved| self.archiver.note_move(now, moved));
                }
                self.archiver.note_layout(self.journal.seal_time(now).1, layout(view));
            }
        }
    }

    /// The target of a `MIGRATE` has its keys before this offset of its history. They are deleted next.
    pub(crate) fn note_migrated(&self, history: &str, offset: u64) {
        self.archiver.note_move(self.platform.clock.unix_millis(), Move::Keys { history: history.to_owned(), offset });
    }

    /// Bounds the memory of the unarchived journal. It runs on the control thread, because the uploader may be stuck in a request.
    pub(crate) fn tick(&self, control: &Control, spill: SpillStatus) {
        // Bytes that the disk has room for are on their way there. A working store is also given time for one large value.
        let is_working = self.state.lock().errors[Work::Logs as usize].is_none();
        let value = if is_working { control.config.clients.proto_max_bulk_len } else { 0 };
        let in_transit = spill.capacity.saturating_sub(spill.bytes).max(value);
        let limit = control.config.replication.repl_backlog_size.saturating_add(MEMORY).saturating_add(in_transit);
        if let Some(bytes) = self.archiver.limit_memory(self.platform.clock.unix_millis(), limit) {
            let text =
                format!("Archive: giving up {bytes} unarchived bytes, which exceed repl-backlog-disk-size or the disk");
            self.platform.host.log(LogLevel::Warning, &text);
        }
        let is_unprotected = !control.is_replica() && !is_spare(control) && !self.archiver.status().covers(0);
        let since = &mut self.state.lock().unprotected_since;
        *since = is_unprotected.then(|| since.unwrap_or(self.platform.clock.unix_millis()));
    }

    /// Records the outcome of an attempt, and logs when failures start and end.
    pub(crate) fn report(&self, work: Work, error: Option<&Error>) {
        let mut state = self.state.lock();
        state.failures += u64::from(error.is_some());
        let before = std::mem::replace(&mut state.errors[work as usize], error.cloned());
        drop(state);
        match (before, error) {
            (before, Some(error)) if before.as_ref().is_none_or(|before| state_name(before) != state_name(error)) => {
                let suffix = if error.is_refusal() || matches!(error, Error::Clock(_)) { "" } else { "; retrying" };
                self.platform.host.log(LogLevel::Warning, &format!("Archive: {error}{suffix}"));
            }
            (Some(_), None) => self.platform.host.log(LogLevel::Notice, "Archive: working again"),
            _ => {}
        }
    }

    /// Whether it waits to see that the previous writer has stopped.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.state.lock().errors[Work::Logs as usize], Some(Error::Refused(Refusal::Waiting { .. })))
    }

    /// Drops the failure of work that this server no longer does.
    pub(crate) fn forget(&self, work: Work) {
        self.state.lock().errors[work as usize] = None;
    }

    pub fn request(&self, request: Request) {
        self.state.lock().requests.push(request);
    }

    /// The time of the last request of this kind that is still open.
    pub(crate) fn requested(&self, goal: Goal) -> Option<i64> {
        self.state.lock().requests.iter().filter(|request| request.goal == goal).map(|request| request.time).max()
    }

    pub(crate) fn take_requests(&self, is_over: impl Fn(&Request) -> bool) -> Vec<Request> {
        self.state.lock().requests.extract_if(.., |request| is_over(request)).collect()
    }

    /// The fields of `INFO archive`. `ARCHIVE STATUS` shows them without their prefix.
    pub fn fields(&self, control: &Control) -> Vec<(&'static str, String)> {
        let (status, now) = (self.archiver.status(), self.platform.clock.unix_millis());
        let (pending, oldest) = if control.recovering { (0, None) } else { self.archiver.pending(now) };
        let state = self.state.lock();
        let [logs, bases, retention] = state.errors.each_ref().map(Option::as_ref);
        let error = logs.or(bases);
        let is_standby = control.is_replica() || is_spare(control) && status.timeline.is_none();
        let is_unarchived = !is_standby || logs == Some(&Error::NoWriter);
        let since = oldest.into_iter().chain(state.unprotected_since).min().filter(|_| is_unarchived);
        let restorable = status.restorable.or(state.unprotected_since);
        let name = match error {
            Some(error) => state_name(error),
            None if is_standby => "standby",
            None if status.covers(0) => "archiving",
            None => "starting",
        };
        let age = |time: Option<i64>| (now - time.unwrap_or(now)).max(0) / 1000;
        let outcome = |error: Option<&Error>| if error.is_some() { "err" } else { "ok" }.to_owned();
        let text = |error: Option<&Error>| error.map_or_default(Error::to_string).replace(char::is_control, " ");
        let url = control.config.archive.url.as_deref().unwrap_or_default();
        vec![
            ("archive_state", name.to_owned()),
            ("archive_url", url.escape_ascii().to_string()),
            ("archive_last_status", outcome(error)),
            ("archive_last_error", text(error)),
            ("archive_restorable_time", (status.restorable.unwrap_or(0) / 1000).to_string()),
            ("archive_restorable_age_seconds", if control.is_replica() { -1 } else { age(restorable) }.to_string()),
            ("archive_lag_seconds", age(since).to_string()),
            ("archive_lag_bytes", pending.to_string()),
            ("archive_offset", status.offset.to_string()),
            ("archive_last_time", (status.until / 1000).to_string()),
            ("archive_last_base_time", status.base.map_or(0, |base| base.time / 1000).to_string()),
            ("archive_last_base_status", outcome(bases)),
            ("archive_retention_status", outcome(retention)),
            ("archive_retention_error", text(retention)),
            ("archive_writer_epoch", status.epoch.to_string()),
            ("archive_uploaded_bytes", status.uploaded.to_string()),
            ("archive_errors", state.failures.to_string()),
            ("archive_gaps", status.gaps.to_string()),
        ]
    }
}

fn state_name(error: &Error) -> &'static str {
    match error {
        Error::Refused(Refusal::Waiting { .. }) => "starting",
        Error::Refused(_) => "fenced",
        _ => "failing",
    }
}

/// See [`crate::Situation::is_spare`].
pub(crate) fn is_spare(control: &Control) -> bool {
    control.cluster.as_ref().is_some_and(|view| {
        let is_importing = view.has_open_slots() || !view.jobs().is_empty();
        view.my_shard().count() == 1 && !is_importing && !Slot::all().any(|slot| view.is_mine(slot))
    })
}

/// The directory of this server's shard in the archive.
pub fn shard_name(control: &Control) -> String {
    control.cluster.as_ref().map_or_else(|| ONLY_SHARD.to_owned(), |view| view.me().shard.to_string())
}

fn ranges(slots: &SlotSet) -> Vec<(u16, u16)> {
    slots.ranges().into_iter().map(|(first, last)| (first.number(), last.number())).collect()
}

/// The slots that have gone from this shard to others.
fn given_slots(old: &View, new: &View) -> impl Iterator<Item = Move> {
    let mut given = BTreeMap::<_, SlotSet>::new();
    for slot in Slot::all().filter(|slot| old.is_my_shards(*slot) && !new.is_my_shards(*slot)) {
        if let Some(owner) = new.owner(slot) {
            given.entry((new.node(owner).shard, new.node(owner).config_epoch.0)).or_default().insert(slot);
        }
    }
    given.into_iter().map(|((shard, epoch), slots)| Move::Slots {
        shard: shard.to_string(),
        epoch,
        slots: ranges(&slots),
    })
}

fn layout(view: &View) -> Layout {
    let primary = view.my_primary().unwrap_or(view.my_index());
    let node = view.node(primary);
    let port = if node.port == 0 { node.tls_port } else { node.port };
    let mut layout = Layout {
        address: format!("{}:{port}@{}", String::from_utf8_lossy(&node.ip), node.bus_port),
        epoch: node.config_epoch.0,
        exporting: view.jobs().iter().filter(|job| job.import.is_none()).flat_map(|job| ranges(&job.slots)).collect(),
        ..Layout::default()
    };
    for (first, last, owner) in view.ranges() {
        layout.assigned += last.index() - first.index() + 1;
        if owner == primary {
            layout.slots.push((first.number(), last.number()));
        }
    }
    for (slot, is_leaving, other) in view.open_slots() {
        match view.find(other).filter(|_| is_leaving) {
            Some(target) => layout.migrating.push((slot.number(), view.node(target).shard.to_string())),
            None if is_leaving => {}
            None => layout.importing.push(slot.number()),
        }
    }
    layout
}

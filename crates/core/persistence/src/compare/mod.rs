//! Comparisons: all copies of a shard hash their data at one offset of the journal, while clients write.
//!
//! ```text
//!   primary   begin ─► walk ─────────► conclude
//!   journal     └─ compare <id> ─ writes ─ └─ compared <id> <digest> ─►
//!   replica          └─ begin ─► walk ──────────┴─► equal │ different
//! ```
//!
//! Invariants
//! 1. A comparison only reports. It changes no data, role or link.
//! 2. A verdict needs both digests, and ends with the data that it is about. A comparison that is abandoned leaves the last one.
//! 3. The walk uses the second snapshot bit, so saves and full syncs run beside it. It gives way to a slot export and to a flush.
//! 4. A replica judges itself, and reports nothing to its primary.

mod record;
mod sums;
mod walk;

use std::sync::Arc;
use std::time::Duration;

use config::Config;
use engine::background::{Background, Sleeper};
use engine::ticket::Wake;
use journal::{Journal, ReplId};
use keyspace::Shard;
use parking_lot::Mutex;
use platform::Platform;

pub use self::record::{End, Hex, Start};
pub use self::sums::{BUCKETS, KeyDigest, Library, Listing, Sums};
pub use self::walk::Walk;

/// The longest wait for the first comparison of a primary, and for the next after one that was abandoned.
const FIRST_MS: u64 = 3_600_000;
/// After working this long, the thread rests twice as long. That is gentler than a snapshot, because all copies walk at once, and a
/// commit waits for the slowest.
const WORK: Duration = Duration::from_micros(500);
const LONGEST_REST: Duration = Duration::from_millis(10);

/// How a replica's data compared with its primary's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The digests were the same.
    Equal,
    /// They were not.
    Different,
}

/// Why a comparison has no result on this server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// Here or on the primary, or this replica has missed its start.
    Abandoned,
    /// Clients have written to this replica, or it has evicted keys.
    LocalWrites,
}

/// A comparison with a result.
#[derive(Clone)]
pub struct Finished {
    /// Its ID.
    pub id: Hex,
    /// Of this server's data.
    pub digest: Hex,
    /// When it finished, in Unix seconds.
    pub time: i64,
    /// What the digest is made of.
    pub sums: Arc<Sums>,
}

/// What `INFO` shows.
#[derive(Clone, Default)]
pub struct Status {
    /// While one runs: the keys and elements that it has hashed.
    pub processed: Option<u64>,
    /// The last one with a result.
    pub last: Option<Finished>,
    /// `None` for a result that this server had as the primary.
    pub verdict: Option<Verdict>,
    /// The last one without a result.
    pub failed: Option<(Hex, Failure)>,
}

struct Running {
    id: Hex,
    sums: Arc<Sums>,
    /// On a replica, the history that will bring the primary's digest.
    history: Option<ReplId>,
    is_walked: bool,
    expected: Option<Hex>,
}

#[derive(Default)]
struct State {
    status: Status,
    running: Option<Running>,
    /// Until the thread takes it.
    walk: Option<Walk>,
    /// When this server last started, changed its role or began a comparison, in monotonic ms.
    since_ms: u64,
    /// It has concluded a comparison since then.
    has_concluded: bool,
    is_requested: bool,
}

/// The comparisons of one server.
pub struct Comparisons {
    platform: Platform,
    journal: Arc<Journal>,
    state: Mutex<State>,
    sleeper: Sleeper,
}

impl Comparisons {
    pub(crate) fn new(platform: Platform, journal: Arc<Journal>) -> Self {
        let state = Mutex::new(State { since_ms: platform.micros() / 1000, ..State::default() });
        Comparisons { platform, journal, state, sleeper: Sleeper::default() }
    }

    /// What has happened so far.
    pub fn status(&self) -> Status {
        let state = self.state.lock();
        Status { processed: state.running.as_ref().map(|running| running.sums.processed()), ..state.status.clone() }
    }

    /// Bytes of memory that only the running one needs. They do not count against `maxmemory`.
    pub fn memory(&self) -> u64 {
        self.state.lock().running.as_ref().map_or(0, |running| running.sums.kept() as u64)
    }

    /// Starts one in place of any other. False while a slot export is scanning. The caller holds the global lock.
    pub fn begin(
        &self,
        start: &Start,
        is_primary: bool,
        shards: &mut [&mut Shard],
        libraries: &[Library],
        config: &Config,
    ) -> bool {
        let databases = shards.first().map_or(0, |shard| shard.databases());
        let sums = Arc::new(Sums::new(databases, libraries, start.buckets.clone()));
        let history = (!is_primary).then(|| self.journal.history().id);
        let mut state = self.state.lock();
        self.restart(&mut state);
        let memory_limit = usize::try_from(config.snapshot.snapshot_memory_limit).unwrap_or(usize::MAX);
        let Some(walk) = Walk::begin(sums.clone(), shards, memory_limit) else {
            state.status.failed = Some((start.id, Failure::Abandoned));
            return false;
        };
        state.running = Some(Running { id: start.id, sums, history, is_walked: false, expected: None });
        state.walk = Some(walk);
        self.wake();
        true
    }

    /// This replica takes no part in a comparison, because its data are not meant to be the primary's.
    pub fn decline(&self, id: Hex) {
        let mut state = self.state.lock();
        self.fail(&mut state);
        state.status.failed = Some((id, Failure::LocalWrites));
        state.status.verdict.take_if(|verdict| *verdict == Verdict::Equal);
    }

    /// The primary's result has reached this replica.
    pub fn receive(&self, end: End) {
        let mut state = self.state.lock();
        let is_known = state.status.failed.map(|it| it.0) == Some(end.id)
            || state.status.last.as_ref().map(|it| it.id) == Some(end.id);
        match state.running.as_mut().filter(|running| running.id == end.id) {
            Some(running) if end.digest.is_some() => running.expected = end.digest,
            Some(_) => self.fail(&mut state),
            None if is_known => {}
            None => state.status.failed = Some((end.id, Failure::Abandoned)),
        }
        self.judge(&mut state);
    }

    /// Whether a primary has a result for [`Comparisons::conclude`].
    pub fn has_result(&self) -> bool {
        self.state.lock().running.as_ref().is_some_and(|running| running.is_walked && running.history.is_none())
    }

    /// Ends a primary's comparison. The caller appends the result to the journal.
    pub fn conclude(&self) -> Option<End> {
        let mut state = self.state.lock();
        let running = state.running.as_ref().filter(|running| running.is_walked && running.history.is_none())?;
        let id = running.id;
        if running.sums.is_abandoned() {
            self.fail(&mut state);
            return Some(End { id, digest: None });
        }
        let digest = self.finish(&mut state)?;
        (state.status.verdict, state.has_concluded) = (None, true);
        self.platform.notice(format!("Comparison {id}: the digest of the data is {digest}"));
        Some(End { id, digest: Some(digest) })
    }

    /// The data are about to be replaced, so the verdict on them ends. A primary still concludes the comparison.
    pub fn data_replaced(&self) {
        let mut state = self.state.lock();
        state.status.verdict = None;
        state.running.iter().for_each(|running| running.sums.abandon());
        self.judge(&mut state);
    }

    /// The server is promoted, or follows another primary. A difference stays visible until the next result.
    pub fn role_changed(&self, is_primary: bool) {
        let mut state = self.state.lock();
        self.restart(&mut state);
        state.status.verdict.take_if(|verdict| is_primary && *verdict == Verdict::Equal);
    }

    /// Abandons a replica's comparison if the process that began it is no longer the primary.
    pub fn check_history(&self) {
        let (id, mut state) = (self.journal.history().id, self.state.lock());
        if state.running.as_ref().is_some_and(|it| it.expected.is_none() && it.history.is_some_and(|old| old != id)) {
            self.fail(&mut state);
        }
    }

    /// Makes the next periodic comparison due now.
    pub fn request(&self) {
        self.state.lock().is_requested = true;
    }

    /// Whether a primary with this `compare-interval` is to begin one.
    pub fn is_due(&self, interval_ms: u64) -> bool {
        let state = self.state.lock();
        let wait_ms = if state.has_concluded { interval_ms } else { interval_ms.min(FIRST_MS) };
        let has_waited = (self.platform.micros() / 1000).saturating_sub(state.since_ms) >= wait_ms;
        interval_ms != 0 && state.running.is_none() && (has_waited || state.is_requested)
    }

    /// The loop of the comparison thread. It returns when the server exits.
    pub fn run(&self, is_over: &dyn Fn() -> bool, shards: &mut Background<'_, Shard>) {
        while !is_over() {
            let Some(mut walk) = self.take_walk() else {
                self.sleeper.sleep();
                continue;
            };
            let mut began = self.platform.micros();
            while walk.step(shards) {
                let worked = Duration::from_micros(self.platform.micros().saturating_sub(began));
                if worked < WORK {
                    continue;
                }
                if is_over() {
                    return;
                }
                self.platform.host.sleep((worked * 2).min(LONGEST_REST));
                began = self.platform.micros();
            }
            self.walked(&walk);
        }
    }

    /// Wakes that thread, for a walk or because the server is exiting.
    pub fn wake(&self) {
        self.sleeper.wake(0);
    }

    /// The walk that waits for a thread.
    pub fn take_walk(&self) -> Option<Walk> {
        self.state.lock().walk.take()
    }

    /// A walk has taken its last step.
    pub fn walked(&self, walk: &Walk) {
        let mut state = self.state.lock();
        if let Some(running) = state.running.as_mut().filter(|running| Arc::ptr_eq(&running.sums, &walk.sums)) {
            running.is_walked = true;
        }
        self.judge(&mut state);
        drop(state);
        self.platform.host.wake_control();
    }

    /// Ends a replica's comparison, if it has both digests or will never have them.
    fn judge(&self, state: &mut State) {
        let Some(running) = state.running.as_ref().filter(|running| running.history.is_some()) else { return };
        if running.sums.is_abandoned() {
            return self.fail(state);
        }
        let (id, Some(expected), true) = (running.id, running.expected, running.is_walked) else { return };
        let Some(digest) = self.finish(state) else { return };
        if digest == expected {
            state.status.verdict = Some(Verdict::Equal);
            self.platform.notice(format!("Comparison {id}: the data equal the primary's"));
        } else {
            state.status.verdict = Some(Verdict::Different);
            self.platform.warning(format!(
                "Comparison {id}: the data differ from the primary's (digest {digest} instead of {expected}). \
                 Run 'rubellite compare' to find the keys"
            ));
        }
    }

    fn finish(&self, state: &mut State) -> Option<Hex> {
        let Running { id, sums, .. } = state.running.take()?;
        let (digest, time) = (sums.digest(), self.platform.clock.unix_millis() / 1000);
        state.status.last = Some(Finished { id, digest, time, sums });
        Some(digest)
    }

    fn fail(&self, state: &mut State) {
        let Some(running) = state.running.take() else { return };
        running.sums.abandon();
        state.status.failed = Some((running.id, Failure::Abandoned));
        self.platform.notice(format!("Comparison {}: abandoned", running.id));
    }

    fn restart(&self, state: &mut State) {
        self.fail(state);
        (state.since_ms, state.has_concluded, state.is_requested) = (self.platform.micros() / 1000, false, false);
    }
}

//! Which copies cannot do their part (rule 27).
//!
//! Each server measures its own [`Health`], and replicas send it with their acknowledgements. Only the leader sees all of
//! them, so it decides whose disk is slow:
//!
//! ```text
//!   healthy ── fsyncs far slower than the median for five seconds ──► quarantined ── no symptom for a while ──► healthy
//!           └─ dropped as late, and its disk turns out to be the cause ─┘
//! ```
//!
//! The measure is the duration of an fsync and not the delay of an acknowledgement, so a distant replica is healthy. It is
//! relative, so equally slow disks are healthy too. Each relapse triples the quarantine, so the roster does not flap.
//!
//! Nothing here affects safety. It only chooses which drops, additions and failovers are proposed.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::id::CopyId;
use crate::roster::MOST_MEMBERS;
use crate::text::{Fields, Malformed};

/// A slow fsync takes this many times the median, and at least this much longer.
const SLOW_FACTOR: u64 = 4;
const SLOW_MARGIN_MS: u64 = 50;
/// The same margin while a snapshot or AOF rewrite competes for the disk.
const SAVING_MARGIN_MS: u64 = 250;
/// How long fsyncs must be slow. Time with fast ones is subtracted twice.
const PERSISTENT_MS: u64 = 5_000;
/// A quarantine starts again after this much slowness.
const RELAPSE_MS: u64 = 500;
/// The shortest and the longest quarantine.
const QUARANTINE_MS: (u64, u64) = (10_000, 270_000);
/// After this long, a past quarantine or a copy that sends no reports is forgotten.
const FORGET_MS: u64 = 600_000;
/// A replica reports at least once a second. After this long it is silent.
const SILENT_MS: u64 = 5_000;

/// Why a server cannot do its part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Impairment {
    /// Writes or fsyncs of the AOF fail, as on a full disk.
    DiskFailing,
    /// A disk call that writes wait for does not return.
    DiskStalled,
    DiskSlow,
    WrongClock,
    /// A connected replica sends nothing.
    Silent,
}

impl Impairment {
    const ALL: [Impairment; 5] = [Self::DiskFailing, Self::DiskStalled, Self::DiskSlow, Self::WrongClock, Self::Silent];

    /// The name in `INFO`, in the log and on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Impairment::DiskFailing => "disk-failing",
            Impairment::DiskStalled => "disk-stalled",
            Impairment::DiskSlow => "disk-slow",
            Impairment::WrongClock => "wrong-clock",
            Impairment::Silent => "silent",
        }
    }

    /// Whether such a server delays commits even as a replica.
    pub(crate) fn delays_commits(self) -> bool {
        self != Impairment::WrongClock
    }
}

/// What a server has measured about itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Health {
    /// What it can detect without comparing its disk with the others.
    pub fault: Option<Impairment>,
    /// The duration of its last fsync, if acknowledgements wait for fsyncs.
    pub fsync_ms: u32,
    /// It is writing a snapshot or rewriting its AOF.
    pub is_saving: bool,
}

#[derive(Default, Debug)]
struct Entry {
    health: Health,
    reported_at: u64,
    /// The slowest fsync that was reported since the last tick, or else the last one.
    peak_ms: u32,
    /// For how long its fsyncs have been slow, up to [`PERSISTENT_MS`].
    slow_ms: u64,
    /// It has been dropped, and not added again.
    is_dropped: bool,
    /// The current or the last one.
    quarantine: Option<Quarantine>,
}

#[derive(Clone, Copy, Debug)]
struct Quarantine {
    cause: Impairment,
    length_ms: u64,
    until: u64,
}

impl Entry {
    fn is_silent(&self, now: u64) -> bool {
        now.saturating_sub(self.reported_at) > SILENT_MS + 2 * u64::from(self.health.fsync_ms)
    }

    fn quarantine_cause(&self, now: u64) -> Option<Impairment> {
        self.quarantine.filter(|it| now < it.until).map(|it| it.cause)
    }

    fn start_quarantine(&mut self, now: u64, cause: Impairment) {
        let length_ms = match self.quarantine {
            Some(it) if now < it.until => it.length_ms,
            Some(it) if now < it.until + FORGET_MS => (3 * it.length_ms).min(QUARANTINE_MS.1),
            _ => QUARANTINE_MS.0,
        };
        self.quarantine = Some(Quarantine { cause, length_ms, until: now + length_ms });
    }
}

/// The health of a leader's own copy and of its replicas. A replica of 0.6.0 reports none, and counts as healthy.
#[derive(Default, Debug)]
pub(crate) struct HealthTable(BTreeMap<CopyId, Entry>);

impl HealthTable {
    pub fn report(&mut self, now: u64, copy: CopyId, health: Health) {
        if self.0.len() < 4 * MOST_MEMBERS || self.0.contains_key(&copy) {
            let it = self.0.entry(copy).or_default();
            (it.health, it.reported_at, it.peak_ms) = (health, now, it.peak_ms.max(health.fsync_ms));
        }
    }

    pub fn set_dropped(&mut self, copy: CopyId, is_dropped: bool) {
        self.0.entry(copy).and_modify(|it| it.is_dropped = is_dropped);
    }

    /// Compares the disks, `step_ms` after the last time.
    pub fn tick(&mut self, now: u64, step_ms: u64, timeout_ms: u64) {
        self.0.retain(|_, it| now.saturating_sub(it.reported_at) < FORGET_MS);
        let mut entries = Vec::from_iter(self.0.values_mut().filter(|it| !it.is_silent(now)));
        entries.sort_unstable_by_key(|it| it.peak_ms);
        let Some(median) = entries.get(entries.len().saturating_sub(1) / 2).map(|it| u64::from(it.peak_ms)) else {
            return;
        };
        for it in entries {
            let fsync_ms = u64::from(std::mem::replace(&mut it.peak_ms, it.health.fsync_ms));
            let margin = if it.health.is_saving { SAVING_MARGIN_MS } else { SLOW_MARGIN_MS };
            let is_slow = fsync_ms >= (SLOW_FACTOR * median).max(median + margin);
            it.slow_ms = match is_slow {
                true => (it.slow_ms + step_ms).min(PERSISTENT_MS),
                false => it.slow_ms.saturating_sub(2 * step_ms),
            };
            // An acknowledgement can wait for two fsyncs: the running one, and its own.
            let would_be_late = 2 * fsync_ms >= timeout_ms;
            if it.is_dropped && it.health.fault == Some(Impairment::DiskFailing) {
                it.start_quarantine(now, Impairment::DiskFailing);
            } else if is_slow
                && (it.slow_ms == PERSISTENT_MS || it.is_dropped && (would_be_late || it.slow_ms >= RELAPSE_MS))
            {
                it.start_quarantine(now, Impairment::DiskSlow);
            }
        }
    }

    pub fn fsync_ms(&self, copy: CopyId) -> Option<u32> {
        self.0.get(&copy).map(|it| it.health.fsync_ms)
    }

    /// Whether a copy's disk is persistently slow at this moment.
    pub fn is_slow(&self, copy: CopyId) -> bool {
        self.0.get(&copy).is_some_and(|it| it.slow_ms == PERSISTENT_MS)
    }

    pub fn impairment(&self, now: u64, copy: CopyId) -> Option<Impairment> {
        let it = self.0.get(&copy)?;
        it.health.fault.or(it.is_silent(now).then_some(Impairment::Silent)).or(it.quarantine_cause(now))
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.fault.map_or("-", Impairment::name), self.fsync_ms, u8::from(self.is_saving))
    }
}

/// Unknown faults and further fields are ignored, so that a later release can add some.
impl FromStr for Health {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Health, Malformed> {
        let mut fields = Fields::of(text, '/');
        let name = fields.word()?;
        let fault = Impairment::ALL.into_iter().find(|it| it.name() == name);
        Ok(Health { fault, fsync_ms: fields.value()?, is_saving: fields.word()? == "1" })
    }
}

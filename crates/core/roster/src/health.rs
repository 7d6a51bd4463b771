//! Which copies cannot do their part (rule 27).
//!
//! Each server measures its own [`Health`], and replicas send it with their acknowledgements. Only the leader sees all of
//! them, so it decides whose disk is slow:
//!
//! ```text
//!   healthy ── fsyncs far slower than the median for five seconds ──► quarantined ── no symptom for a while ──► healthy
//! ```
//!
//! The measure is the duration of an fsync and not the delay of an acknowledgement, so a distant replica is healthy. It is
//! relative, so equally slow disks are healthy too. Each relapse triples the quarantine, so the roster does not flap.
//! `lateness.rs` covers the faults that make a copy miss the timeout.
//!
//! Nothing here affects safety. It only chooses which drops, additions and failovers are proposed.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::id::CopyId;
use crate::roster::MOST_MEMBERS;
use crate::text::{Fields, Malformed, Optional};

/// A slow fsync takes this many times the median, and at least this much longer.
const SLOW_FACTOR: u64 = 4;
const SLOW_MARGIN_MS: u64 = 50;
/// The same margin while a snapshot or AOF rewrite competes for the disk.
const SAVING_MARGIN_MS: u64 = 250;
/// How long fsyncs must be slow. Time with fast ones is subtracted twice.
const PERSISTENT_MS: u64 = 5_000;
/// The shortest and the longest quarantine.
const QUARANTINE_MS: (u64, u64) = (10_000, 270_000);
/// After this long, a past quarantine or a copy that sends no reports is forgotten.
const FORGET_MS: u64 = 600_000;
/// A replica reports at least once a second. After this long it is silent.
const SILENT_MS: u64 = 5_000;

/// Why a server cannot do its part, from the mildest reason to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Impairment {
    WrongClock,
    /// A replica has been dropped as late again, or has just handed over because of late replicas. It stays out.
    Late,
    /// So many of a leader's replicas are often late that the rest cannot commit.
    ReplicasLate,
    /// Its process or its disk keeps stopping for seconds.
    Stalling,
    DiskSlow,
    /// Writes or fsyncs of the AOF fail, as on a full disk.
    DiskFailing,
    /// A disk call that writes wait for does not return.
    DiskStalled,
    /// A connected replica sends nothing.
    Silent,
}

impl Impairment {
    /// Those that a replica may report.
    const ALL: [Impairment; 7] = [
        Self::DiskFailing,
        Self::DiskStalled,
        Self::DiskSlow,
        Self::Stalling,
        Self::WrongClock,
        Self::Late,
        Self::Silent,
    ];

    /// The name in `INFO`, in the log and on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Impairment::DiskFailing => "disk-failing",
            Impairment::DiskStalled => "disk-stalled",
            Impairment::DiskSlow => "disk-slow",
            Impairment::WrongClock => "wrong-clock",
            Impairment::Silent => "silent",
            Impairment::Late => "late",
            Impairment::Stalling => "stalling",
            Impairment::ReplicasLate => "replicas-late",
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
    pub fsync_ms: Option<u32>,
    /// It is writing a snapshot or rewriting its AOF.
    pub is_saving: bool,
    /// A majority of the witnesses answers it, so it could take over.
    pub has_witnesses: bool,
}

#[derive(Default, Debug)]
struct Entry {
    health: Health,
    reported_at: u64,
    /// The slowest fsync that was reported since the last tick, or else the last one.
    peak_ms: Option<u32>,
    /// For how long its fsyncs have been slow, up to [`PERSISTENT_MS`].
    slow_ms: u64,
    /// The current or the last one.
    quarantine: Option<Quarantine>,
}

#[derive(Clone, Copy, Debug)]
struct Quarantine {
    length_ms: u64,
    until: u64,
}

impl Entry {
    fn is_silent(&self, now: u64) -> bool {
        now.saturating_sub(self.reported_at) > SILENT_MS + 2 * u64::from(self.health.fsync_ms.unwrap_or(0))
    }

    fn start_quarantine(&mut self, now: u64) {
        let length_ms = match self.quarantine {
            Some(it) if now < it.until => it.length_ms,
            Some(it) if now < it.until + FORGET_MS => (3 * it.length_ms).min(QUARANTINE_MS.1),
            _ => QUARANTINE_MS.0,
        };
        self.quarantine = Some(Quarantine { length_ms, until: now + length_ms });
    }
}

/// The health of a leader's own copy and of its replicas.
#[derive(Default, Debug)]
pub(crate) struct HealthTable(BTreeMap<CopyId, Entry>);

impl HealthTable {
    pub fn report(&mut self, now: u64, copy: CopyId, health: Health) {
        if self.0.len() < 4 * MOST_MEMBERS || self.0.contains_key(&copy) {
            let it = self.0.entry(copy).or_default();
            (it.health, it.reported_at, it.peak_ms) = (health, now, it.peak_ms.max(health.fsync_ms));
        }
    }

    /// Compares the disks, `step_ms` after the last time.
    pub fn tick(&mut self, now: u64, step_ms: u64) {
        self.0.retain(|_, it| now.saturating_sub(it.reported_at) < FORGET_MS);
        let mut times = Vec::from_iter(self.0.values().filter(|it| !it.is_silent(now)).filter_map(|it| it.peak_ms));
        times.sort_unstable();
        let median = times.get(times.len().saturating_sub(1) / 2).copied().map_or(0, u64::from);
        for it in self.0.values_mut().filter(|it| !it.is_silent(now)) {
            let fsync_ms = std::mem::replace(&mut it.peak_ms, it.health.fsync_ms).map_or(0, u64::from);
            let margin = if it.health.is_saving { SAVING_MARGIN_MS } else { SLOW_MARGIN_MS };
            let is_slow = fsync_ms >= (SLOW_FACTOR * median).max(median + margin);
            it.slow_ms = match is_slow {
                true => (it.slow_ms + step_ms).min(PERSISTENT_MS),
                false => it.slow_ms.saturating_sub(2 * step_ms),
            };
            if is_slow && it.slow_ms == PERSISTENT_MS {
                it.start_quarantine(now);
            }
        }
    }

    pub fn fsync_ms(&self, copy: CopyId) -> Option<u32> {
        self.0.get(&copy)?.health.fsync_ms
    }

    /// The longest flush of the leader that the other copies' disks make seem normal.
    pub fn usual_flush_ms(&self, leader: CopyId) -> u64 {
        let others = self.0.iter().filter(|(copy, _)| **copy != leader).filter_map(|(_, it)| it.health.fsync_ms);
        SLOW_FACTOR * u64::from(others.max().unwrap_or(0))
    }

    /// Whether a copy's disk is persistently slow at this moment, or it suspects its own link.
    pub fn is_slow(&self, copy: CopyId) -> bool {
        self.0.get(&copy).is_some_and(|it| it.slow_ms == PERSISTENT_MS || it.health.fault == Some(Impairment::Late))
    }

    pub fn impairment(&self, now: u64, copy: CopyId) -> Option<Impairment> {
        let it = self.0.get(&copy)?;
        let slow = it.quarantine.filter(|it| now < it.until).map(|_| Impairment::DiskSlow);
        let all = [it.health.fault, it.is_silent(now).then_some(Impairment::Silent), slow];
        all.into_iter().flatten().max()
    }

    pub fn has_witnesses(&self, copy: CopyId) -> bool {
        self.0.get(&copy).is_some_and(|it| it.health.has_witnesses)
    }

    pub fn has(&self, copy: CopyId) -> bool {
        self.0.contains_key(&copy)
    }

    /// The copies that have reported.
    pub fn copies(&self) -> impl Iterator<Item = &CopyId> {
        self.0.keys()
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{}/{}/{}",
            self.fault.map_or("-", Impairment::name),
            Optional(self.fsync_ms.as_ref()),
            u8::from(self.is_saving),
            u8::from(self.has_witnesses)
        )
    }
}

/// Unknown faults and further fields are ignored, so that a later release can add some.
impl FromStr for Health {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Health, Malformed> {
        let mut fields = Fields::of(text, '/');
        let name = fields.word()?;
        let fault = Impairment::ALL.into_iter().find(|it| it.name() == name);
        let (fsync_ms, is_saving) = (fields.optional()?, fields.word()? == "1");
        Ok(Health { fault, fsync_ms, is_saving, has_witnesses: fields.word().is_ok_and(|word| word == "1") })
    }
}

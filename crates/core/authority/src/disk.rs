//! Whether a primary's writes wait for a disk that has stopped, and whether it asks to be replaced for that.
//!
//! ```text
//!   Works ── writes wait for one disk call of two seconds ──► Stalled ◄── a replica could take over ──► Yielding
//!     ▲                                                          │                                          │
//!     └──────────────────────────────────── the call returns ────┴──────────────────────────────────────────┘
//! ```
//!
//! A yielding primary holds new writes. It fails the `PING` of its Sentinels, which replace it after `down-after-milliseconds`. In a
//! cluster it announces its own failure once the stall has lasted for `cluster-node-timeout`. Redis needs none of this, because a
//! disk that hangs stops its only thread.
//!
//! Invariants
//! 1. Only a call that writes wait for counts, and only for as long as it runs. A slow disk restarts the count with each call.
//! 2. Time in which the process did not run does not count.
//! 3. A primary that may have caused a failover accepts no write until that is ruled out, even if its disk has returned.

/// Writes that have waited for this long are stalled. The disk monitor reports a call after the same time.
const STALL_MS: u64 = 2_000;
/// The most that one sample adds to a wait.
const LONGEST_STEP_MS: u64 = 500;
/// How long a replica counts after its link is lost. It gets no pings during a stall, so it reconnects at each `repl-timeout`.
const RECONNECT_MS: u64 = 3_000;
/// Sentinels that had errors for less than this have not begun a failover.
const UNNOTICED_MS: u64 = 1_000;

/// The state of a primary's disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Disk {
    #[default]
    Works,
    /// Writes wait for it, and no replica could take over.
    Stalled,
    /// Writes wait for it, and the primary asks to be replaced.
    Yielding,
}

/// What writes wait for at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSample {
    /// The offset that the AOF has reached, if writes wait for more.
    pub aof: Option<u64>,
    /// The last finished pass over the state files, if writes wait for a later one.
    pub state_files: Option<u64>,
    /// The age of the oldest disk call that is running.
    pub call_ms: u64,
    /// The connected replicas.
    pub replicas: usize,
    /// Those of them that Sentinels or the cluster could promote.
    pub successors: usize,
}

/// What follows from a sample.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DiskFinding {
    pub disk: Disk,
    /// For how long writes have been stalled; 0 if they are not.
    pub stall_ms: u64,
    /// A replica has disconnected during a stall that had a successor. It may be the new primary, which lacks the writes that wait.
    pub has_lost_successor: bool,
    /// The primary has stopped yielding, and its Sentinels may have replaced it.
    pub needs_confirmation: bool,
}

/// For how long a position has stood still while writes waited for it.
#[derive(Default, Debug)]
struct Wait {
    position: Option<u64>,
    ms: u64,
}

impl Wait {
    fn follow(&mut self, position: Option<u64>, step_ms: u64) -> u64 {
        let has_stood_still = position.is_some() && position == self.position;
        *self = Wait { position, ms: if has_stood_still { self.ms + step_ms } else { 0 } };
        self.ms
    }
}

/// Turns a primary's samples into findings.
#[derive(Default, Debug)]
pub struct DiskWatch {
    sampled_at: u64,
    aof: Wait,
    state_files: Wait,
    /// The replicas in the previous sample, from the first one in which this stall had a successor.
    replicas: Option<usize>,
    /// Until when the last successor counts.
    replaceable_until: u64,
    yielding_since: Option<u64>,
    /// Until when an election may follow from this primary's announcement.
    election_until: u64,
}

impl DiskWatch {
    pub fn sample(&mut self, now: u64, sample: DiskSample) -> DiskFinding {
        let step_ms = now.saturating_sub(std::mem::replace(&mut self.sampled_at, now)).min(LONGEST_STEP_MS);
        let waited_ms = self.aof.follow(sample.aof, step_ms).max(self.state_files.follow(sample.state_files, step_ms));
        let stall_ms = Some(waited_ms.min(sample.call_ms)).filter(|ms| *ms >= STALL_MS);
        let successors = stall_ms.map_or(0, |_| sample.successors);
        // A promotion closes the replica's link. One that only declines is no reason to disconnect the waiting clients.
        let before = self.replicas.filter(|_| stall_ms.is_some());
        self.replicas = (successors > 0 || before.is_some()).then_some(sample.replicas);
        if successors > 0 {
            self.replaceable_until = now + RECONNECT_MS;
        }
        let disk = match stall_ms {
            _ if now < self.election_until => Disk::Yielding,
            Some(_) if now < self.replaceable_until => Disk::Yielding,
            Some(_) => Disk::Stalled,
            None => Disk::Works,
        };
        let since = self.yielding_since.take();
        self.yielding_since = (disk == Disk::Yielding).then_some(since.unwrap_or(now));
        DiskFinding {
            disk,
            stall_ms: stall_ms.unwrap_or(0),
            has_lost_successor: before.is_some_and(|before| sample.replicas < before),
            needs_confirmation: disk != Disk::Yielding && since.is_some_and(|since| now - since >= UNNOTICED_MS),
        }
    }

    /// This cluster primary has announced its failure, on which a replica may act until `election_until`.
    pub fn announced(&mut self, election_until: u64) {
        self.election_until = election_until;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Rig {
        watch: DiskWatch,
        now: u64,
    }

    impl Rig {
        /// Takes a sample every 100 ms. `sample` gets the time since the first.
        fn run(&mut self, ms: u64, sample: impl Fn(u64) -> DiskSample) -> Vec<DiskFinding> {
            let step = |elapsed| {
                self.now += 100;
                self.watch.sample(self.now, sample(elapsed))
            };
            (0..=ms).step_by(100).map(step).collect()
        }

        fn last(&mut self, ms: u64, sample: impl Fn(u64) -> DiskSample) -> DiskFinding {
            self.run(ms, sample).pop().unwrap()
        }
    }

    fn hung(successors: usize) -> impl Fn(u64) -> DiskSample {
        move |_| DiskSample { aof: Some(7), state_files: None, call_ms: u64::MAX, replicas: successors, successors }
    }

    #[test]
    fn a_successor_that_declines_is_lost_only_when_it_disconnects() {
        let mut rig = Rig::default();
        rig.run(3_000, hung(1));
        let declined = rig.run(5_000, |ms| DiskSample { replicas: 1, ..hung(0)(ms) });
        assert!(!declined.iter().any(|it| it.has_lost_successor));
        assert!(rig.run(100, hung(0))[0].has_lost_successor);
    }

    fn idle(_: u64) -> DiskSample {
        DiskSample::default()
    }

    #[test]
    fn a_primary_yields_only_if_it_has_a_successor() {
        for (successors, disk) in [(0, Disk::Stalled), (1, Disk::Yielding)] {
            let state_file = |ms| DiskSample { aof: None, state_files: Some(3), ..hung(successors)(ms) };
            for findings in [Rig::default().run(2_000, hung(successors)), Rig::default().run(2_000, state_file)] {
                assert_eq!((findings[19].disk, findings[20].disk), (Disk::Works, disk));
            }
        }
    }

    #[test]
    fn a_call_that_no_write_waits_for_is_no_stall() {
        let keeps_writing = |ms| DiskSample { aof: Some(ms / 300), ..hung(1)(ms) };
        let has_no_writes = |ms| DiskSample { aof: None, ..hung(1)(ms) };
        let findings = [Rig::default().run(60_000, keeps_writing), Rig::default().run(60_000, has_no_writes)];
        assert!(findings.concat().iter().all(|it| *it == DiskFinding::default()));
    }

    #[test]
    fn each_call_that_returns_restarts_the_count() {
        let findings = Rig::default().run(60_000, |ms| DiskSample { call_ms: ms % 2_500, ..hung(1)(ms) });
        assert_eq!(findings.iter().map(|it| it.stall_ms).max(), Some(2_400));
        assert!(!findings.iter().any(|it| it.needs_confirmation || it.has_lost_successor));
    }

    #[test]
    fn a_pause_of_the_process_is_no_stall() {
        let mut rig = Rig::default();
        rig.run(100, hung(1));
        rig.now += 60_000;
        assert_eq!(rig.last(100, hung(1)).disk, Disk::Works);
    }

    #[test]
    fn a_replica_that_reconnects_does_not_interrupt_the_failover() {
        let mut rig = Rig::default();
        rig.run(5_000, hung(1));
        let without = rig.run(1_000, hung(0));
        assert!(without[0].has_lost_successor && without.iter().all(|it| it.disk == Disk::Yielding));
        rig.run(0, hung(1));
        let promoted = rig.last(RECONNECT_MS - 100, hung(0));
        assert_eq!((promoted.disk, promoted.needs_confirmation), (Disk::Stalled, true));
    }

    #[test]
    fn a_disk_that_returns_does_not_end_the_doubt_about_the_role() {
        let mut rig = Rig::default();
        rig.run(5_000, hung(1));
        assert_eq!(rig.last(0, idle), DiskFinding { needs_confirmation: true, ..DiskFinding::default() });

        rig.run(5_000, hung(1));
        rig.watch.announced(rig.now + 9_000);
        assert_eq!(rig.last(8_800, idle).disk, Disk::Yielding);
        assert_eq!(rig.last(0, idle).disk, Disk::Works);
    }
}

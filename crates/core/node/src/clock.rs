//! The server's clock: the system's, without the steps that its witnesses have not confirmed.
//!
//! [`authority::clocks`] decides which time is trusted. Every reading is checked against that, so no command sees a
//! step before the next comparison does. Without `durability replicated` this is the system's clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use authority::clocks::{Clocks, Finding, TOLERANCE_MS};
use engine::Clock;
use parking_lot::Mutex;
use platform::{Host, LogLevel, Platform};

const UNCHECKED: i64 = i64::MIN;

/// See the head of this file.
pub struct CheckedClock {
    system: Arc<dyn Clock>,
    clocks: Mutex<Clocks>,
    /// [`Clocks::trusted_offset`] in microseconds.
    trusted: AtomicI64,
}

impl CheckedClock {
    pub(crate) fn new(system: Arc<dyn Clock>) -> Arc<CheckedClock> {
        let clocks = Mutex::new(Clocks::new(system.nanos() / 1_000_000));
        Arc::new(CheckedClock { system, clocks, trusted: AtomicI64::new(UNCHECKED) })
    }

    /// Replaces the clock of a platform.
    pub fn install(platform: &mut Platform) -> Arc<CheckedClock> {
        let clock = CheckedClock::new(platform.clock.clone());
        platform.clock = clock.clone();
        clock
    }

    /// The host's own clock, which is what other servers compare theirs with.
    pub fn system(&self) -> &dyn Clock {
        &*self.system
    }

    /// What the system's clock shows at this time of the server. Event loops sleep by that clock.
    #[inline]
    pub fn to_system_ms(&self, unix_ms: i64) -> i64 {
        match self.trusted.load(Ordering::Relaxed) {
            UNCHECKED => unix_ms,
            trusted => unix_ms.saturating_add(self.error_micros(self.system.unix_micros(), trusted) / 1000),
        }
    }

    /// By how much a reading of the system's clock is to be corrected.
    fn error_micros(&self, system: i64, trusted: i64) -> i64 {
        let error = system - (self.nanos() / 1000) as i64 - trusted;
        if error.abs() > TOLERANCE_MS * 1000 { error } else { 0 }
    }

    pub(crate) fn finding(&self) -> Finding {
        self.clocks.lock().finding()
    }

    /// See [`Clocks::reported`].
    pub fn reported(&self, witness: &str, asked_at: Option<u64>, unix_ms: i64) {
        self.clocks.lock().reported(self.nanos() / 1_000_000, witness, asked_at, unix_ms);
    }

    /// Compares the system's clock with those of these witnesses, and logs a change.
    pub(crate) fn compare(&self, seats: &[String], host: &dyn Host) -> Finding {
        let mut clocks = self.clocks.lock();
        let before = clocks.finding();
        clocks.compare(self.nanos() / 1_000_000, self.system.unix_millis(), seats);
        self.trusted.store(clocks.trusted_offset().map_or(UNCHECKED, |ms| ms * 1000), Ordering::Relaxed);
        let finding = clocks.finding();
        if finding != before && finding.holds_expiry() {
            let others = if finding == Finding::Wrong { "most witnesses" } else { "a witness" };
            let text = format!(
                "Durability: the clock of this host differs by more than {} seconds from that of {others}. This \
                 server expires no keys until a majority agrees with it. Check NTP on all hosts",
                TOLERANCE_MS / 1000
            );
            host.log(LogLevel::Warning, &text);
        } else if finding == Finding::Right && before.holds_expiry() {
            host.log(LogLevel::Notice, "Durability: the clock of this host agrees with most witnesses");
        }
        finding
    }
}

impl Clock for CheckedClock {
    fn unix_micros(&self) -> i64 {
        let system = self.system.unix_micros();
        match self.trusted.load(Ordering::Relaxed) {
            UNCHECKED => system,
            trusted => system - self.error_micros(system, trusted),
        }
    }

    fn nanos(&self) -> u64 {
        self.system.nanos()
    }
}

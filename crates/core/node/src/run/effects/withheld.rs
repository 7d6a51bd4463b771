//! What a script reports besides its data, withheld while the script may still run again.
//!
//! ```text
//!   redis.call ─► statistics, MONITOR, slow log, ACL log ─► withheld ─┬─ the script ends or is killed:  released
//!   redis.log ──────────────────────────────────────────────────────► └─ it runs again:                 dropped
//! ```
//!
//! So every command of a script is reported once. The reports are released while the script still holds its keys, and its
//! `MONITOR` lines leave as one block: monitors see scripts whole, in an order in which they could have run serially.
//! A script under the global lock never runs again, and withholds nothing.
//!
//! Costs: statistics and log lines take bounded memory. Everything else counts towards `lua-undo-limit`.

use command::registry::RowId;
use keyspace::SpaceStats;
use session::ClientInfo;

use super::accounts::Tally;
use crate::clients::monitor::Lines;
use crate::run::Executor;
use crate::server::LogLevel;
use stats::times;

/// Tallies are merged when there are so many, or twice as many as after the last merge.
const FIRST_MERGE: usize = 512;

/// A script that logs more bytes than this writes them at once.
const MOST_LOGGED: usize = 1 << 20;

/// What is assumed of a report whose size is not worth working out.
pub(crate) const SMALL_REPORT: usize = 256;

type Report = Box<dyn FnOnce(&mut Executor<'_>) + Send>;

/// See the module's page.
#[derive(Default)]
pub(crate) struct Withheld {
    pub(crate) is_on: bool,
    pub(crate) lookups: SpaceStats,
    pub(crate) monitored: Lines,
    calls: Vec<(RowId, Tally)>,
    merged: usize,
    reports: Vec<Report>,
    log: Vec<(LogLevel, String)>,
    /// The bytes of `reports`, and of all lines that have been in `log`.
    bytes: usize,
    logged: usize,
}

impl Withheld {
    /// The memory that it takes, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.monitored.bytes()
    }

    /// Counts a command.
    #[inline]
    pub fn count(&mut self, id: RowId, tally: Tally) {
        self.calls.push((id, tally));
        if self.calls.len() >= FIRST_MERGE.max(2 * self.merged) {
            self.merge();
        }
    }

    /// Calls whose durations share a bucket of the latency histogram need not be told apart.
    #[cold]
    fn merge(&mut self) {
        let bucket = |(id, tally): &(RowId, Tally)| (id.index(), times::place(tally.nanos / tally.calls));
        self.calls.sort_by_cached_key(bucket);
        self.calls.dedup_by(|next, first| {
            let is_same = bucket(next) == bucket(first);
            if is_same {
                first.1 += next.1;
            }
            is_same
        });
        self.merged = self.calls.len();
    }

    /// Whether another line of `redis.log` may be withheld.
    pub(crate) fn has_room_to_log(&self) -> bool {
        self.logged < MOST_LOGGED
    }

    pub(crate) fn log(&mut self, level: LogLevel, line: String) {
        self.logged += size_of::<(LogLevel, String)>() + line.len();
        self.log.push((level, line));
    }

    /// Drops everything, and withholds no longer.
    pub(crate) fn discard(&mut self) {
        self.calls.clear();
        (self.is_on, self.lookups) = (false, SpaceStats::default());
        // Most scripts withhold nothing but a few statistics.
        if self.merged + self.bytes() + self.logged > 0 {
            *self = Withheld::default();
        }
    }
}

impl Executor<'_> {
    /// Runs `report` now, or when the script in progress is known to count. `bytes`: the memory that it holds until then.
    pub fn report(&mut self, bytes: usize, report: impl FnOnce(&mut Executor<'_>) + Send + 'static) {
        if !self.scripts.withheld.is_on {
            return report(self);
        }
        self.scripts.withheld.bytes += size_of::<Report>() + size_of_val(&report) + bytes;
        self.scripts.withheld.reports.push(Box::new(report));
    }

    /// Writes the withheld lines of `redis.log`, and returns how many they were.
    pub(crate) fn release_log(&mut self) -> usize {
        let lines = std::mem::take(&mut self.scripts.withheld.log);
        lines.iter().for_each(|(level, line)| self.server.host.log(*level, line));
        lines.len()
    }

    /// Reports everything that a client's script has withheld, and withholds no longer.
    pub(crate) fn release_withheld(&mut self, info: &ClientInfo) {
        self.send_monitored();
        if !std::mem::take(&mut self.scripts.withheld.is_on) {
            return;
        }
        for (id, tally) in &self.scripts.withheld.calls {
            tally.add_to(self.counters, *id);
            crate::clients::count(&info.commands, tally.calls);
        }
        self.counters.count_lookups(self.scripts.withheld.lookups);
        if self.scripts.withheld.bytes + self.scripts.withheld.logged > 0 {
            for report in std::mem::take(&mut self.scripts.withheld.reports) {
                report(self);
            }
            self.release_log();
        }
        self.scripts.withheld.discard();
    }
}

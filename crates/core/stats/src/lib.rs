//! Server statistics: what `INFO`, `LATENCY`, `COMMANDLOG`, `HOTKEYS` and `CLUSTER SLOT-STATS` report.
//!
//! Each executor writes its own [`Counters`], and readers sum them. `CONFIG RESETSTAT` does not write the counters of other
//! threads: it records their sum, which is subtracted from then on.
#![forbid(unsafe_code)]

pub mod commandlog;
mod counters;
pub mod hotkeys;
pub mod lifetimes;
pub mod rates;
pub mod slots;
pub mod spikes;
pub mod times;

use std::collections::BTreeMap;
use std::sync::Arc;

use command::registry::RowId;
use config::Config;
use parking_lot::Mutex;

use self::commandlog::CommandLogs;
pub use self::counters::{
    CommandCounters, CommandTotals, Counter, Counters, MAX_ERROR_CODES, Peaks, Totals, add, code_of,
};
use self::hotkeys::HotKeys;
use self::lifetimes::Lifetimes;
use self::rates::{Buffers, Meter, Rates};
use self::spikes::Monitor;
use self::times::Distribution;

/// The statistics of one server.
pub struct Stats {
    /// The counters of each executor, I/O threads first.
    pub counters: Arc<[Counters]>,
    /// The latency monitor.
    pub latency: Monitor,
    /// Slow commands, large requests and large replies.
    pub command_logs: CommandLogs,
    /// The most expensive keys.
    pub hot_keys: HotKeys,
    /// Estimated TTLs.
    pub lifetimes: Lifetimes,
    /// The CPU percentage that active defragmentation aims at; 0 while it is idle.
    pub defrag_effort: Counter,
    /// For how long its current pass has run.
    pub defrag_pass_nanos: Counter,
    /// Bytes in use at startup, before any data.
    pub startup_memory: usize,
    baseline: Mutex<Baseline>,
    rates: Mutex<Meter>,
}

/// The sums at the last reset.
#[derive(Default)]
struct Baseline {
    totals: Totals,
    /// By row.
    commands: Box<[CommandTotals]>,
    /// By row, for the commands that had run.
    times: BTreeMap<usize, Distribution>,
    reply_waits: Distribution,
    evicted_scripts: u64,
}

impl Stats {
    /// Statistics for a registry of `rows` commands.
    pub fn new(rows: usize, executors: usize, startup_memory: usize) -> Self {
        let commands = vec![CommandTotals::default(); rows].into();
        let baseline = Baseline { commands, ..Baseline::default() };
        Stats {
            counters: (0..executors).map(|executor| Counters::new(executor, rows)).collect(),
            latency: Monitor::default(),
            command_logs: CommandLogs::default(),
            hot_keys: HotKeys::default(),
            lifetimes: Lifetimes::default(),
            defrag_effort: Counter::default(),
            defrag_pass_nanos: Counter::default(),
            startup_memory,
            baseline: Mutex::new(baseline),
            rates: Mutex::default(),
        }
    }

    /// Turns the latency monitor and the histograms on or off.
    pub fn configure(&self, config: &Config) {
        self.latency.watch_from(config.latency.monitor_threshold);
        self.counters.iter().for_each(|one| one.times.turn(config.latency.tracking));
    }

    /// One counter, summed over all executors. A reset does not affect it.
    pub fn sum(&self, counter: impl Fn(&Counters) -> &Counter) -> u64 {
        self.counters.iter().fold(0, |sum, one| sum.wrapping_add(counter(one).get()))
    }

    /// The number of changes since startup. Each thread counts its own: a shared counter would move between CPUs with every write.
    pub fn changes(&self) -> u64 {
        self.sum(|counters| &counters.changes)
    }

    /// All plain counters since the last reset.
    pub fn totals(&self) -> Totals {
        Totals::sum(&self.counters, &self.baseline.lock().totals)
    }

    /// The counters of one command since the last reset.
    pub fn command_totals(&self, id: RowId) -> CommandTotals {
        let baseline = self.baseline.lock();
        CommandTotals::sum(&self.counters, id.index()).since(&baseline.commands[id.index()])
    }

    /// The latency histogram of one command since the last reset.
    pub fn command_times(&self, id: RowId) -> Distribution {
        let baseline = self.baseline.lock();
        let sum = self.all_times(id.index());
        match baseline.times.get(&id.index()) {
            Some(former) => sum.since(former),
            None => sum,
        }
    }

    fn all_times(&self, row: usize) -> Distribution {
        Distribution::sum(self.counters.iter().map(|one| &one.times), row)
    }

    /// How long held replies have waited since the last reset, in microseconds.
    pub fn reply_waits(&self) -> Distribution {
        self.all_reply_waits().since(&self.baseline.lock().reply_waits)
    }

    fn all_reply_waits(&self) -> Distribution {
        Distribution::of(self.counters.iter().map(|one| &one.reply_waits))
    }

    /// Error replies by code since the last reset.
    pub fn error_codes(&self) -> BTreeMap<Box<[u8]>, u64> {
        let mut sums = BTreeMap::new();
        for counters in self.counters.iter() {
            for (code, count) in &*counters.error_codes.lock() {
                *sums.entry(code.clone()).or_insert(0) += count;
            }
        }
        sums
    }

    /// How many of all the scripts that were ever evicted were evicted since the last reset.
    pub fn evicted_scripts(&self, ever: u64) -> u64 {
        ever.saturating_sub(self.baseline.lock().evicted_scripts)
    }

    /// Takes a sample for the rates and the recent buffer peaks. `nanos` is the monotonic time.
    pub fn sample(&self, nanos: u64) {
        let totals = self.totals();
        let largest = self.counters.iter().fold(Buffers::default(), |largest, Counters { peaks, .. }| {
            largest.or_larger(Buffers { input: peaks.input.take(), output: peaks.output.take() })
        });
        let mut rates = self.rates.lock();
        rates.measure(nanos, &totals);
        rates.note_buffers(largest);
    }

    /// The rates per second.
    pub fn rates(&self) -> Rates {
        self.rates.lock().rates()
    }

    /// The largest client buffers of the last seconds.
    pub fn recent_buffers(&self) -> Buffers {
        self.rates.lock().buffers()
    }

    /// `CONFIG RESETSTAT`. `evicted_scripts` is the script cache's count.
    pub fn reset(&self, evicted_scripts: u64) {
        let mut baseline = self.baseline.lock();
        let rows = 0..baseline.commands.len();
        *baseline = Baseline {
            totals: Totals::sum(&self.counters, &Totals::default()),
            commands: rows.clone().map(|row| CommandTotals::sum(&self.counters, row)).collect(),
            times: rows.map(|row| (row, self.all_times(row))).filter(|(_, times)| times.calls() > 0).collect(),
            reply_waits: self.all_reply_waits(),
            evicted_scripts,
        };
        for counters in self.counters.iter() {
            counters.error_codes.lock().clear();
            counters.peaks.commands.set(0);
            counters.peaks.turn_nanos.set(0);
        }
    }
}

//! `# Debug`: shown by name only.

use stats::{Counter, Peaks};

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let most = |peak: fn(&Peaks) -> &Counter| {
        server.stats.counters.iter().map(|counters| peak(&counters.peaks).get()).max().unwrap_or(0)
    };
    page.absent(&["eventloop_duration_aof_sum"]);
    page.field("eventloop_duration_cron_sum", server.stats.totals().clock_nanos / 1000);
    page.field("eventloop_duration_max", most(|peaks| &peaks.turn_nanos) / 1000);
    page.field("eventloop_cmd_per_cycle_max", most(|peaks| &peaks.commands));
    page.absent(&["io_threaded_reads_pending", "io_threaded_writes_pending"]);
}

//! `# Latencystats`: percentiles of each command's execution time, and the waits of held replies, in microseconds.

use super::Page;

/// The upper limits of the buckets of `reply_waits_up_to`.
const LIMITS_MICROS: [u64; 14] =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000];

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let percentiles = page.control.config.latency.tracking_info_percentiles.clone();
    for (id, row) in server.registry.iter().filter(|(id, _)| server.handlers.has(*id)) {
        let times = server.stats.command_times(id);
        if times.calls() == 0 {
            continue;
        }
        let of = |percent: &f64| format!("p{percent}={:.3}", times.percentile(*percent) as f64 / 1000.0);
        let told: Vec<String> = percentiles.iter().map(of).collect();
        page.field(&format!("latency_percentiles_usec_{}", row.fullname), told.join(","));
    }
    let (waits, total) = (server.stats.reply_waits(), server.stats.totals().reply_wait_micros);
    let (count, mean) = (waits.calls(), total / waits.calls().max(1));
    let parts: String = percentiles.iter().map(|it| format!(",p{it}={}", waits.percentile(*it))).collect();
    page.field("reply_waits", format!("count={count},usec={total},mean_usec={mean}{parts}"));
    let buckets = LIMITS_MICROS.map(|limit| format!("{limit}={}", waits.count_up_to(limit)));
    page.field("reply_waits_up_to", buckets.join(","));
}

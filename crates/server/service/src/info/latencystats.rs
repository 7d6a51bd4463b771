//! `# Latencystats`: percentiles of each command's time, in microseconds, where latency is tracked.

use super::Page;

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
}

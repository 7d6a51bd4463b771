//! The reference of Prometheus metrics.

use service::info::metrics::Kind;

use super::{header, row, sections};

const INTRODUCTION: &str = "\
# Prometheus metrics

With `metrics-port` set, the server exports these at `/metrics`. The names are those of redis_exporter, so Redis dashboards
work. A metric is omitted when it does not apply, such as `redis_master_link_up` on a primary. Gauges described with
\"whether\" are 1 or 0. Labels are in braces.
See the [monitoring guide](../guide/monitoring.md#prometheus) for setup.

";

pub fn page() -> String {
    let parts = [("Gauges", Kind::Gauge), ("Counters", Kind::Counter), ("Histograms", Kind::Histogram)]
        .map(|(title, kind)| (title.to_owned(), table(kind)));
    INTRODUCTION.to_owned() + &sections(&parts)
}

/// The table of the metrics of one kind.
fn table(kind: Kind) -> String {
    let mut text = header(&["Metric", "Description"]);
    for metric in service::info::metrics::all() {
        if metric.kind == kind {
            let labels =
                if metric.labels.is_empty() { String::new() } else { format!("{{{}}}", metric.labels.join(", ")) };
            text += &row(&[&format!("`redis_{}{labels}`", metric.name), metric.help]);
        }
    }
    text
}

//! The reference of Prometheus metrics.

use super::{code_list, header, row};

const INTRODUCTION: &str = "\
# Prometheus metrics

With `metrics-port` set, the server exports these at `/metrics`. The names are those of redis_exporter, so Redis dashboards
work. A metric is omitted when it does not apply, such as `redis_master_link_up` on a primary. Gauges described with
\"whether\" are 1 or 0. See the [monitoring guide](../guide/monitoring.md#prometheus) for setup.

";

pub fn page() -> String {
    let mut text = INTRODUCTION.to_owned() + &header(&["Metric", "Type", "Labels", "Description"]);
    for metric in service::info::metrics::all() {
        let kind = if metric.is_counter { "counter" } else { "gauge" };
        let labels = code_list(metric.labels.iter().copied());
        text += &row(&[&format!("`redis_{}`", metric.name), kind, &labels, metric.help]);
    }
    text
}

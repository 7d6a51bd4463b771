//! The report as JSON: one object and line for each test.
//!
//! ```text
//!   {"test":"SET","requests":100000,"seconds":1.01,"rps":99009.9,"clients":50,"threads":0,"pipeline":1,
//!    "payload_bytes":3,"keep_alive":true,"latency_ms":{"avg":…,"min":…,"p50":…,"p95":…,"p99":…,"max":…},
//!    "distribution":[{"percent":0,"ms":0.039,"count":12},…]}
//! ```

use plaintext::json::printable;
use serde_json::{Value, json};

use crate::plan::Plan;
use crate::run::Outcome;

pub fn object(plan: &Plan<'_>, outcome: &Outcome) -> String {
    let options = plan.options;
    let latencies = outcome.latencies.summary().columns().map(|(name, ms)| (name, fixed(ms, 3)));
    let steps = outcome.latencies.by_percentile();
    let steps = steps
        .iter()
        .map(|step| json!({ "percent": fixed(step.percent, 3), "ms": fixed(step.ms, 3), "count": step.count }));
    let report = json!({
        "test": plan.title,
        "requests": outcome.requests,
        "seconds": fixed(outcome.elapsed.as_secs_f64(), 6),
        "rps": fixed(outcome.requests_per_second(), 2),
        "clients": options.clients,
        "threads": options.threads,
        "pipeline": options.pipeline,
        "payload_bytes": plan.payload,
        "keep_alive": options.keep_alive,
        "latency_ms": Value::from_iter(latencies),
        "distribution": Value::from_iter(steps),
    });
    printable(&report.to_string()) + "\n"
}

/// A number with exactly this many decimals.
fn fixed(number: f64, decimals: usize) -> Value {
    format!("{number:.decimals$}").parse().map_or(Value::Null, Value::Number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Options;
    use crate::report::testing;

    #[test]
    fn one_line_tells_all() {
        let options = Options::default();
        let text = object(&testing::plan(&options), &testing::outcome());
        assert!(
            text.starts_with("{\"test\":\"SET\",\"requests\":2000,\"seconds\":0.040000,\"rps\":50000.00,"),
            "{text}"
        );
        assert!(text.contains("\"latency_ms\":{\"avg\":3.094,\"min\":0.328,\"p50\":1.199,"), "{text}");
        assert!(text.ends_with("{\"percent\":100.000,\"ms\":12.807,\"count\":2000}]}\n"), "{text}");
        assert_eq!(text.matches('\n').count(), 1);
    }
}

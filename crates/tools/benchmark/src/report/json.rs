//! The report as JSON: one object and line for each test.
//!
//! ```text
//!   {"test":"SET","requests":100000,"seconds":1.01,"rps":99009.9,"clients":50,"threads":0,"pipeline":1,
//!    "payload_bytes":3,"keep_alive":true,"latency_ms":{"avg":…,"min":…,"p50":…,"p95":…,"p99":…,"max":…},
//!    "distribution":[{"percent":0,"ms":0.039,"count":12},…]}
//! ```

use plaintext::json::printable;
use serde_json::json;

use crate::plan::Plan;
use crate::run::Outcome;

pub fn object(plan: &Plan<'_>, outcome: &Outcome) -> String {
    let options = plan.options;
    let latencies = outcome.latencies.summary().columns().map(|(name, ms)| (name, fixed(ms, 3)));
    let steps = outcome.latencies.by_percentile();
    let steps = steps.iter().map(|step| {
        members([("percent", fixed(step.percent, 3)), ("ms", fixed(step.ms, 3)), ("count", step.count.to_string())])
    });
    let report = members([
        ("test", json!(plan.title).to_string()),
        ("requests", json!(outcome.requests).to_string()),
        ("seconds", fixed(outcome.elapsed.as_secs_f64(), 6)),
        ("rps", fixed(outcome.requests_per_second(), 2)),
        ("clients", json!(options.clients).to_string()),
        ("threads", json!(options.threads).to_string()),
        ("pipeline", json!(options.pipeline).to_string()),
        ("payload_bytes", json!(plan.payload).to_string()),
        ("keep_alive", json!(options.keep_alive).to_string()),
        ("latency_ms", members(latencies)),
        ("distribution", format!("[{}]", steps.collect::<Vec<_>>().join(","))),
    ]);
    printable(&report) + "\n"
}

/// An object whose values are JSON text already. A `serde_json::Value` would drop the trailing zeros of decimals.
fn members<'a>(members: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let members: Vec<_> = members.into_iter().map(|(name, value)| format!("{}:{value}", json!(name))).collect();
    format!("{{{}}}", members.join(","))
}

/// A number with exactly this many decimals.
fn fixed(number: f64, decimals: usize) -> String {
    if number.is_finite() { format!("{number:.decimals$}") } else { "null".to_owned() }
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

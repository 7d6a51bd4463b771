//! The alerting rules, evaluated by Prometheus.

use e2e::{Output, require};

#[test]
fn the_alerts_of_a_group_fire_for_its_faults_alone() {
    let mut promtool = require::tool("promtool");
    promtool.args(["test", "rules", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/tools/alerts.yml")]);
    Output::of(promtool).success();
}

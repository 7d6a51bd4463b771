//! The image, the chart and the operator on four real kubelets. The scenarios share one cluster, so they are one test.

use std::path::Path;
use std::process::Command;

use e2e::{Program, require};

#[test]
fn the_guide_and_the_scenarios_hold() {
    require::root();
    require::tool("weed");
    require::tool("skopeo");
    let operator = e2e::profile().join("rubellite-operator");
    if !operator.exists() {
        require::missing("rubellite-operator, from `cargo build -p operator -F operator`");
    }
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let scenarios = std::env::var("RUBELLITE_SCENARIOS").unwrap_or_default();
    let has_upgrade = scenarios.trim().is_empty() || scenarios.contains("upgrade");
    let released = has_upgrade.then(e2e::released);
    let status = Command::new(here.join("../../../utils/kubernetes/kube-up"))
        .args(["run", "--nodes", "4", "python3", "-B"])
        .arg(here.join("tests/slow/kubernetes/main.py"))
        .args(released.iter().flat_map(|directory| [Path::new("--released"), directory]))
        .arg("--binaries")
        .args([Program::ours().folder().join("redis-server"), operator])
        .args(scenarios.split_whitespace())
        // The cluster's root is an unprivileged user, which cannot enter the tests' private directory.
        .env("TMPDIR", "/var/tmp")
        .status();
    assert!(status.unwrap().success());
}

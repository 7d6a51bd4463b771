//! The image, the chart and the operator on three real kubelets. The scenarios share one cluster, so they are one test.

use std::path::Path;
use std::process::Command;

use e2e::{Program, require};

#[test]
fn the_guide_and_the_scenarios_hold() {
    require::root();
    require::tool("weed");
    let test = std::env::current_exe().unwrap();
    let operator = test.ancestors().nth(2).unwrap().join("rubellite-operator");
    if !operator.exists() {
        require::missing("rubellite-operator, from `cargo build -p operator`");
    }
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let status = Command::new(here.join("../../../utils/kubernetes/kube-up"))
        .args(["run", "python3", "-B"])
        .arg(here.join("tests/slow/kubernetes/main.py"))
        .arg("--binaries")
        .args([Program::ours().folder().join("redis-server"), operator])
        .args(std::env::var("RUBELLITE_SCENARIOS").unwrap_or_default().split_whitespace())
        // The cluster's root is an unprivileged user, which cannot enter the tests' private directory.
        .env("TMPDIR", "/var/tmp")
        .status();
    assert!(status.unwrap().success());
}

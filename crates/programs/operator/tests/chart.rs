//! The chart installs the schema that the operator reads.

use std::process::Command;

#[test]
fn the_chart_has_the_current_schema() {
    // Cargo's variable for this path has a hyphen in its name, so a shell script that wraps the compiler drops it.
    let operator = std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("rubellite-operator");
    let printed = Command::new(operator).arg("crd").output().unwrap().stdout;
    let path = "utils/kubernetes/chart/crd.json";
    assert!(
        std::fs::read(format!("../../../{path}")).unwrap() == printed,
        "run: cargo run -p operator -- crd > {path}"
    );
}

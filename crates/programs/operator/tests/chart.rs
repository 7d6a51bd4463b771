//! The chart installs the schema that the operator reads, and the project's alert rules.

use std::process::Command;

#[test]
fn the_chart_has_the_current_schema() {
    // Cargo's variable for this path has a hyphen in its name, so a shell script that wraps the compiler drops it.
    let test = std::env::current_exe().unwrap();
    let operator =
        test.ancestors().map(|folder| folder.join("rubellite-operator")).find(|path| path.is_file()).unwrap();
    let printed = Command::new(operator).arg("crd").output().unwrap().stdout;
    let path = "utils/kubernetes/chart/crd.json";
    assert!(
        std::fs::read(format!("../../../{path}")).unwrap() == printed,
        "run: cargo run -p operator -F operator -- crd > {path}"
    );
}

/// A symbolic link would not do, because Flux leaves links out of a chart.
#[test]
fn the_chart_has_a_copy_of_the_alert_rules() {
    let paths = ["utils/monitoring/alerts.yml", "utils/kubernetes/chart/alerts.yml"];
    let [original, copy] = paths.map(|path| std::path::Path::new("../../..").join(path));
    assert!(!copy.is_symlink());
    assert!(std::fs::read(original).unwrap() == std::fs::read(copy).unwrap(), "run: cp {}", paths.join(" "));
}

//! Compares `/readyz`, `doctor` and `--cluster check` with what the test knows.

use e2e::{Program, Reply};
use serde_json::Value;

use crate::operations::deployment::{Deployment, Domain, Kind, Node};
use crate::operations::finding::{Check, Checked, ensure};
use crate::operations::workload::jobs::{TAGS, marker};

/// A server that is ready before and after a read must have the data, or know which node has them.
pub fn readiness_is_true(node: &Node) -> Checked {
    if !node.has_data() || node.readyz().is_err() {
        return Ok(());
    }
    let mut lines = vec!["READONLY".to_owned()];
    lines.extend(TAGS.iter().map(|tag| format!("GET {}", marker(tag))));
    let lacks_data = |reply: &&Reply| **reply == Reply::Nil || reply.to_string().contains("Hash slot not served");
    if let Some(reply) = node.pipeline(&lines)?[1..].iter().find(lacks_data) {
        ensure!(Status, node.readyz().is_err(), "{node} is ready, but answers {reply} for an existing key");
    }
    Ok(())
}

/// The tools find nothing critical in a healthy deployment, and reach all its servers.
pub fn tools_report_health(deployment: &Deployment) -> Checked {
    let report = doctor(deployment)?;
    let is_about_group = |finding: &Value| finding["check"].as_str().is_some_and(|name| name.starts_with("group-"));
    if let Some(finding) = items(&report["findings"]).find(|it| it["gravity"] == "danger" || is_about_group(it)) {
        return Err(Check::Status
            .failed(format!("doctor reports {} in a healthy deployment: {}", finding["check"], finding["cases"])));
    }
    for node in deployment.all(Kind::Server) {
        let is_listed =
            items(&report["servers"]).any(|server| server["address"] == node.address() && server["away"].is_null());
        ensure!(Status, is_listed, "doctor does not reach {node}: {}", report["servers"]);
    }
    if deployment.is_cluster() {
        deployment.cli(&format!("--cluster check {}", seed(deployment).address()))?;
    }
    Ok(())
}

/// `doctor` reports each server that is down. Only members, Sentinels and cluster nodes remember such a server.
pub fn tools_report_outage(deployment: &Deployment) -> Checked {
    if !deployment.setup.has_failover() {
        return Ok(());
    }
    let report = doctor(deployment)?;
    let outages = ["out-of-reach", "nodes-failed", "watched-down", "group-member-down"];
    let findings = || items(&report["findings"]).filter(|finding| outages.iter().any(|name| finding["check"] == *name));
    for node in deployment.all(Kind::Server).filter(|node| !node.is_running()) {
        let is_named = findings().any(|finding| finding["cases"].to_string().contains(&node.address()));
        ensure!(Status, is_named, "doctor does not report that {node} is down: {}", report["findings"]);
    }
    Ok(())
}

/// What `doctor` says about the loss of each host and zone.
pub struct Prediction(Value);

impl Prediction {
    /// Fails if `doctor` could not check everything.
    pub fn of(deployment: &Deployment) -> Checked<Prediction> {
        let report = doctor(deployment)?;
        let unchecked = &report["unchecked"];
        ensure!(Status, items(unchecked).next().is_none(), "doctor could not check {unchecked}");
        Ok(Prediction(report))
    }

    pub fn is_fatal(&self, domain: Domain) -> bool {
        let name = |point: &Value| ["kind", "name"].map(|field| point[field].as_str().unwrap_or_default()).join(" ");
        items(&self.0["single_points_of_failure"]).any(|point| name(point) == domain.to_string())
    }

    /// The commands of a check that go to one server; `None` if the check has found nothing.
    pub fn commands(&self, check: &str) -> Option<Vec<&str>> {
        let finding = items(&self.0["findings"]).find(|finding| finding["check"] == check)?;
        let commands = items(&finding["cases"][0]["do"]).filter_map(|remedy| remedy["run"].as_str());
        Some(commands.filter(|command| !command.contains(" --cluster ")).collect())
    }
}

fn seed(deployment: &Deployment) -> &Node {
    deployment.all(deployment.seed_kind()).find(|node| node.is_running()).expect("no failure stops every seed")
}

fn doctor(deployment: &Deployment) -> Checked<Value> {
    let mut command = Program::ours().by_own_name();
    command.arg("doctor");
    let output = deployment.tool(command, &format!("{} --json", seed(deployment).address()));
    serde_json::from_str(&output.stdout).map_err(|_| Check::Status.failed(format!("doctor fails: {}", output.stderr)))
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().expect("an array in the report of doctor").iter()
}

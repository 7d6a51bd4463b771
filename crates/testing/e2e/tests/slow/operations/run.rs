//! One run: set up, perform each step and check the result, stop the workload, check again, and report.

use std::io::Write;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use e2e::load::Outcome;
use rand::RngExt;

use super::checks::data::{self, Snapshot};
use super::checks::resources::{self, Usage};
use super::checks::{archive, health, index, status};
use super::deployment::Deployment;
use super::features::Feature;
use super::finding::{Check, Checked, DEADLINE, eventually};
use super::plan::{self, Plan};
use super::scene::Scene;
use super::steps::Step;
use super::workload::Workload;
use super::workload::jobs::{self, TAGS};

struct Run {
    scene: Scene,
    failures: Vec<String>,
}

pub fn run(index: usize) {
    e2e::rubellite_only!("the operations test combines features that only Rubellite has");
    let seed = std::env::var("RUBELLITE_SEED").map_or(0, |text| text.parse().expect("RUBELLITE_SEED is a number"));
    let Plan { setup, mut steps, random } = plan::campaign(seed).swap_remove(index);
    if let Ok(names) = std::env::var("RUBELLITE_STEPS") {
        steps = names.split(',').map(Step::named).collect();
        steps.iter().for_each(|step| assert!(step.applies_to(&setup), "{} does not apply to {setup:?}", step.name));
    }
    DEADLINE.set(DEADLINE.get().max(4 * setup.failure_timeout()));
    let settings = if setup.has_defaults { " and the default settings" } else { "" };
    let title = format!("seed {seed}, run {index:02}: {:?} with {:?}{settings}", setup.topology, setup.features);
    let names = steps.iter().map(|step| step.name).collect::<Vec<_>>().join(",");
    let repeat = format!(
        "RUBELLITE_SEED={seed} RUBELLITE_STEPS={names} cargo test -p e2e --test slow operations::run_{index:02}"
    );
    println!("{title}\n{repeat}");

    let start = Instant::now();
    let scene = Scene {
        workload: Workload::default(),
        nodes: Deployment::new(setup),
        random,
        findings: Vec::new(),
        restore_points: Vec::new(),
    };
    let mut run = Run { scene, failures: Vec::new() };
    let end = if run.perform(&steps).is_some() { "completed" } else { "ended early" };
    run.scene.workload.0.stop();

    // Written past the test runner's capture, so that a run that passes shows its request counts too.
    let summary = format!("{title}: {end} in {:.0?}; {}\n", start.elapsed(), run.requests());
    let _ = std::io::stderr().write_all(summary.as_bytes());
    assert!(run.failures.is_empty(), "{title}\n{}repeat with: {repeat}", run.failures.concat());
}

impl Run {
    /// `None` if a finding has ended the run.
    fn perform(&mut self, steps: &[&Step]) -> Option<()> {
        let (fixed, usage) = self.phase("set-up", |run| set_up(&mut run.scene))?;
        for step in steps {
            self.phase(step.name, |run| (step.perform)(&mut run.scene).and_then(|()| run.check_under_load(&fixed)))?;
        }
        self.phase("final-checks", |run| run.check_at_rest(&usage))
    }

    /// Runs one phase, and records its findings.
    fn phase<T>(&mut self, name: &'static str, action: impl FnOnce(&mut Run) -> Checked<T>) -> Option<T> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        println!("  {:02}:{:02}:{:02} UTC {name}", now / 3600 % 24, now / 60 % 60, now % 60);
        let result = action(self).map_err(|finding| {
            let detail = format!("{}{}", finding.detail, health::summary(&self.scene.nodes));
            self.scene.findings.push(finding.check.failed(detail));
        });
        for finding in self.scene.workload.take_findings().into_iter().chain(self.scene.findings.drain(..)) {
            println!("      {finding:?}");
            let line = format!("  {:?} failed in {name}: {}\n", finding.check, finding.detail);
            if !self.failures.contains(&line) {
                self.failures.push(line);
            }
        }
        result.ok()
    }

    fn check_under_load(&mut self, fixed: &Snapshot) -> Checked {
        self.scene.settle()?;
        let (nodes, records) = (&self.scene.nodes, self.scene.workload.records());
        data::nothing_is_evicted(nodes)?;
        resources::stay_near_maxmemory(nodes)?;
        data::writes_are_kept(nodes, &records)?;
        index::equals_a_scan(nodes)?;
        fixed.compare(&Snapshot::of_fixed_data(nodes)?, Check::Writes, "the data that no client changes")?;
        eventually(|| data::comparisons_agree(nodes))?;
        eventually(|| status::tools_report_health(nodes))
    }

    fn check_at_rest(&mut self, usage: &Usage) -> Checked {
        let scene = &mut self.scene;
        scene.workload.0.stop();
        data::writes_are_kept(&scene.nodes, &scene.workload.records())?;
        eventually(|| data::sessions_have_expired(&scene.nodes))?;
        eventually(|| data::copies_are_equal(&scene.nodes))?;
        eventually(|| data::comparisons_agree(&scene.nodes))?;
        if scene.nodes.setup.has(Feature::Archive) {
            scene.observe(scene.restore_points.iter().try_for_each(|point| point.is_restorable(&scene.nodes)));
            scene.observe(archive::has_latest_data(&scene.nodes));
        }
        scene.observe(eventually(|| usage.is_restored(&scene.nodes)));
        Ok(())
    }

    fn requests(&self) -> String {
        let [acknowledged, at_risk, unknown, refused] =
            [Outcome::Acknowledged, Outcome::AtRisk, Outcome::Unknown, Outcome::Refused]
                .map(|outcome| self.scene.workload.0.count(outcome));
        format!("requests: {acknowledged} acknowledged, {at_risk} at risk, {unknown} unknown, {refused} refused")
    }
}

/// Starts the deployment and the workload. Returns the fixed data, and the use of resources without the workload.
fn set_up(scene: &mut Scene) -> Checked<(Snapshot, Usage)> {
    scene.nodes.create(scene.random.random_range(1..=2))?;
    scene.wait_for_health()?;
    let nodes = &scene.nodes;
    index::create(nodes)?;
    for tag in TAGS.iter() {
        jobs::fixed_data(tag).iter().try_for_each(|line| nodes.send(tag, line))?;
    }
    scene.wait_for_health()?;
    eventually(|| data::copies_are_equal(nodes))?;
    let baseline = (Snapshot::of_fixed_data(nodes)?, Usage::of(nodes)?);
    scene.workload.start(nodes);
    scene.settle().map(|()| baseline)
}

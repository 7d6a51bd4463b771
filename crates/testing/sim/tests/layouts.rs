//! The scenario of `rubellite cluster` reaches every kind of change and step.

use sim::process::Template;
use sim::run::{Orders, run};
use sim::scenario::Scenario;

const CHANGES: &str = "Grow Shrink Replace ReplaceLost Refill RefillPrimaries";
const STEPS: &str =
    "Joining Replicating CopyingFunctions AssigningSlots Promoting HandingOver MovingSlots Forgetting Resetting";
const FAULTS: &str = "ToolCrash Crash Power";

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn every_kind_of_change_and_step_happens() {
    let scenario = Scenario::parse("layouts", include_str!("../scenarios/cluster-layouts.txt")).expect("it is valid");
    let scenario = Scenario { layouts: CHANGES.split(' ').count(), ..scenario };
    let template = Template::new(&scenario.server);
    let mut missing = Vec::from_iter([CHANGES, STEPS, FAULTS].iter().flat_map(|list| list.split(' ')));
    for seed in 2..10 {
        let outcome = run(&scenario, &template, &Orders { seed, ..Orders::default() });
        assert_eq!(outcome.violation.map(|it| it.what), None, "seed {seed}");
        missing.retain(|kind| !outcome.covered.contains(*kind));
        if missing.is_empty() {
            return;
        }
    }
    panic!("no run had {missing:?}");
}

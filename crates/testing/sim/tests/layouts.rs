//! The scenario of `rubellite cluster` reaches every kind of change and step.

use roster::weaken::Rule;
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
    // Where all nodes vote, they elect every successor themselves. The tool promotes one where only the primaries vote, as in 0.8.0.
    for (seed, weakened) in (2..10).flat_map(|seed| [(seed, None), (seed, Some(Rule::AllVote))]) {
        let scenario = Scenario { weakened, ..scenario.clone() };
        let outcome = run(&scenario, &template, &Orders { seed, ..Orders::default() });
        assert_eq!(outcome.violation.map(|it| it.what), None, "seed {seed}, {weakened:?}");
        missing.retain(|kind| !outcome.covered.contains(*kind));
        if missing.is_empty() {
            return;
        }
    }
    panic!("no run had {missing:?}");
}

//! The availability check notices a deployment that waits for its primary to load.

use roster::weaken::Rule;
use sim::process::Template;
use sim::run::{Orders, run};
use sim::scenario::Scenario;

const SCENARIOS: [&str; 3] = [
    include_str!("../scenarios/group-sick.txt"),
    include_str!("../scenarios/replicated-sentinel-sick.txt"),
    include_str!("../scenarios/replicated-cluster-sick.txt"),
];

/// The primary crashes at 4 s. It restarts when the faults end, at most 100 ms later, and loads for 6 s.
const SCHEDULE: &str = "calm-ms 4000\nrun-ms 4100\nload-ms 6000\nfault crash-primary 1";

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_loading_primary_that_counts_as_serving_is_caught() {
    for text in SCENARIOS {
        let lines = Vec::from_iter(text.lines().filter(|line| !line.starts_with("fault ")).chain([SCHEDULE]));
        let violation = |weakened| {
            let scenario = Scenario { weakened, ..Scenario::parse("loading", &lines.join("\n")).expect("it is valid") };
            run(&scenario, &Template::new(&scenario.server), &Orders::default()).violation
        };
        assert_eq!(violation(None), None, "{}", lines[0]);
        let caught = violation(Some(Rule::Replace));
        assert!(
            caught.as_ref().is_some_and(|it| it.what.contains("one crash stops writes")),
            "{}: {caught:?}",
            lines[0]
        );
    }
}

/// In this run the primary restarts several times a second, and its Sentinels confirm its role each time.
#[test]
fn sentinels_elect_a_successor_during_a_fast_crash_loop() {
    let scenario = Scenario::parse("loop", SCENARIOS[1]).expect("it is valid");
    let outcome = run(&scenario, &Template::new(&scenario.server), &Orders { seed: 14, ..Orders::default() });
    assert_eq!(outcome.violation, None);
    assert!(outcome.choices > 0);
}

fn passes_group_log(seed: u64) {
    let scenario = Scenario::parse("log", include_str!("../scenarios/group-log.txt")).expect("it is valid");
    let outcome = run(&scenario, &Template::new(&scenario.server), &Orders { seed, ..Orders::default() });
    assert_eq!(outcome.violation, None);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_manual_failover_does_not_prolong_the_wait_for_an_absent_member() {
    passes_group_log(986_577_683);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_rewrite_on_an_isolated_primary_costs_no_full_sync() {
    passes_group_log(986_577_970);
}

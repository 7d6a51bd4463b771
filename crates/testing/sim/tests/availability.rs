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

/// Runs a scenario with only these faults, and with some of its lines replaced.
fn passes_with(text: &str, schedule: &str, seeds: u64) {
    let is_kept = |line: &&str| !line.starts_with("fault");
    let lines = Vec::from_iter(text.lines().filter(is_kept).chain([schedule]));
    let scenario = Scenario::parse("unfit", &lines.join("\n")).expect("it is valid");
    let template = Template::new(&scenario.server);
    for seed in 1..=seeds {
        let outcome = run(&scenario, &template, &Orders { seed, ..Orders::default() });
        assert_eq!(outcome.violation, None, "seed {seed} of {}\n{schedule}", lines[0]);
    }
}

const NAMED_CLUSTER: &str = include_str!("../scenarios/cluster-named.txt");

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_primary_that_cannot_commit_is_replaced() {
    let schedule = "calm-ms 12000\nrun-ms 45000\nload-ms 1\noutage-ms 10000\nfault strand-primary 1";
    for members in 4..=7 {
        passes_with(SCENARIOS[0], &format!("members {members}\n{schedule}"), 2);
    }
    passes_with(NAMED_CLUSTER, schedule, 2);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_primary_that_keeps_stalling_is_replaced() {
    let schedule = "calm-ms 12000\nrun-ms 70000\nload-ms 1\nheal-ms 120000\nfault stall-primary 1";
    passes_with(SCENARIOS[0], schedule, 4);
    passes_with(NAMED_CLUSTER, schedule, 2);
}

//! The premises of the scenarios of early failover: without the shortcut they have no failover, and with it they have some.

use sim::process::Template;
use sim::run::{Orders, Outcome, run};
use sim::scenario::Scenario;

const SCENARIOS: [(&str, &str); 2] = [
    (include_str!("../scenarios/sentinel-early.txt"), "subject sentinel dead-grace-ms 0"),
    (include_str!("../scenarios/cluster-early.txt"), "subject server cluster-dead-grace-ms 0"),
];

fn outcome(text: &str, seed: u64) -> Outcome {
    let scenario = Scenario::parse("early", text).expect("it is valid");
    run(&scenario, &Template::new(&scenario.server), &Orders { seed, ..Orders::default() })
}

/// The number of failovers in a run that must pass.
fn failovers(text: &str, seed: u64) -> usize {
    let outcome = outcome(text, seed);
    assert_eq!(outcome.violation, None, "seed {seed}");
    outcome.choices
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn only_the_shortcut_replaces_a_primary_in_a_short_outage() {
    for (text, switch_off) in SCENARIOS {
        let seed = (0..50).find(|seed| failovers(text, *seed) > 0).expect("some crashed primary is replaced early");
        assert_eq!(failovers(&format!("{text}{switch_off}\n"), seed), 0, "seed {seed}");
    }
}

/// A timeout of one second replaces a primary without any safeguard. The outages keep their length, because the simulator reads only
/// the directive in lower case, whereas the Sentinels take the last one in either case.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_shortcut_without_safeguards_is_caught() {
    let text = format!("{}subject sentinel DOWN-AFTER-MILLISECONDS myprimary 1000\n", SCENARIOS[0].0);
    assert!((0..50).filter_map(|seed| outcome(&text, seed).violation).any(|it| it.what.contains("waiting would")));
}

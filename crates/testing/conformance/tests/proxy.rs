//! The command specs through `rubellite proxy`.
//!
//! A block ends at its first different reply. That reply must be one of the proxy's documented refusals, or its command
//! must be in the table of differences in `docs/reference/proxy.md`.

use std::collections::BTreeSet;

use conformance::{Action, Runner, all_pages};
use e2e::Program;

const REFERENCE: &str = include_str!("../../../../docs/reference/proxy.md");

/// The commands in the first column of the table under this heading.
fn listed(heading: &str) -> BTreeSet<&'static str> {
    let section =
        REFERENCE.split("\n#").find(|section| section.lines().next().is_some_and(|line| line.ends_with(heading)));
    let cells = section
        .expect("a section of the reference")
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

fn run(mut runner: Runner, refusals: &[&str], differences: &BTreeSet<&str>) {
    let (mut whole, mut refused, mut differing, mut unexplained) = (0, 0, 0, String::new());
    for spec in all_pages() {
        for chain in spec.chains.iter().filter(|chain| !chain.options.of_a_sentinel) {
            let failures = runner.check_chain(&spec, chain);
            let Some(failure) = failures.first() else {
                whole += 1;
                continue;
            };
            // A message is attributed to the last command before it.
            let command =
                chain.steps.iter().rev().filter(|step| step.line <= failure.line).find_map(|step| match &step.action {
                    Action::Run(line) | Action::Until(line) => Some(line.to_uppercase() + " "),
                    Action::Read => None,
                });
            let command = command.unwrap_or_default();
            if refusals.iter().any(|refusal| failure.got.contains(refusal)) {
                refused += 1;
            } else if differences.iter().any(|name| command.starts_with(&format!("{name} "))) {
                differing += 1;
            } else {
                unexplained += &format!("> {command}\n{failure}\n");
            }
        }
    }
    println!("{whole} blocks hold, {refused} end at a refusal, {differing} at a listed difference");
    assert!(unexplained.is_empty(), "{unexplained}");
    assert!(whole > refused + differing, "most blocks must hold");
}

/// `QUEUED` stands where a server would have rejected the command at once.
const REFUSALS: [&str; 4] =
    ["QUEUED", "cluster support disabled", "The proxy does not support", "through the proxy needs RESP3"];

#[test]
#[ignore = "slow tier: runs every spec again"]
fn the_specs_hold_through_the_proxy_with_a_sentinel() {
    run(Runner::start_proxied_group(&Program::ours()), &REFUSALS, &listed("Differences from a server"));
}

#[test]
#[ignore = "slow tier: runs every spec again"]
fn the_specs_hold_through_the_proxy_with_three_primaries() {
    let differences = &listed("Differences from a server") | &listed("Further differences in front of a cluster");
    let refusals = [&REFUSALS[..], &["CROSSSLOT", "in cluster mode", "in Cluster mode", "non local key"]].concat();
    run(Runner::start_proxied_cluster(&Program::ours()), &refusals, &differences);
}

//! Known faults of the product. A finding that matches one is printed, but does not fail the run. Delete an entry with its fault.

use super::features::{Feature, Setup, Topology};
use super::finding::{Check, Finding};
use super::steps::Step;

/// A finding matches only if every field does.
struct Expected {
    fault: &'static str,
    topologies: &'static [Topology],
    features: &'static [Feature],
    /// The steps in which it shows.
    steps: &'static [&'static str],
    checks: &'static [Check],
    /// Texts that the finding contains, all of them.
    texts: &'static [&'static str],
}

const EXPECTED: &[Expected] = &[];

/// The known fault that explains a finding in the last of `steps`.
pub fn fault(setup: &Setup, steps: &[&str], finding: &Finding) -> Option<&'static str> {
    let matches = |expected: &&Expected| {
        steps.last().is_some_and(|step| expected.steps.contains(step))
            && setup.matches(expected.topologies, expected.features)
            && expected.checks.contains(&finding.check)
            && expected.texts.iter().all(|text| finding.detail.contains(text))
    };
    EXPECTED.iter().find(matches).map(|expected| expected.fault)
}

#[test]
fn an_entry_matches_only_its_own_steps_and_texts() {
    for expected in EXPECTED {
        let setup = Setup::full(expected.topologies[0]);
        let finding = expected.checks[0].failed(expected.texts.join(" "));
        for name in expected.steps {
            assert_eq!(fault(&setup, &[Step::named(name).name], &finding), Some(expected.fault));
            assert_eq!(fault(&setup, &[name], &finding.check.failed("another symptom")), None);
        }
        assert_eq!(fault(&setup, &["another-step"], &finding), None);
    }
}

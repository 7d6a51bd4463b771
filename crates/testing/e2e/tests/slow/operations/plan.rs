//! Turns a seed into a campaign: runs that together cover every pair of features and every step.

use std::collections::BTreeSet;

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::features::{ANY, FEATURES, Feature, Setup, Topology};
use super::steps::{FAILURES, GROUP, OPERATIONS, Step};

/// The runs that combine the features, with short timeouts.
const TUNED_RUNS: usize = 16;
/// The runs after them have the settings that a user starts with.
const DEFAULT_RUNS: [(Topology, &[Feature]); 8] = [
    (Topology::Standalone, &[]),
    (Topology::Replication, &[]),
    (Topology::Sentinel, &[]),
    (Topology::Cluster, &[]),
    (Topology::Sentinel, &[Feature::Durability, Feature::Aof]),
    (Topology::Cluster, &[Feature::Durability, Feature::Aof]),
    (Topology::Group, &[Feature::Acl]),
    (Topology::Group, &[Feature::Acl, Feature::Tls, Feature::Archive, Feature::Proxy]),
];
pub const RUNS: usize = TUNED_RUNS + DEFAULT_RUNS.len();
const OPERATIONS_PER_RUN: usize = 5;

pub struct Plan {
    pub setup: Setup,
    pub steps: Vec<&'static Step>,
    /// For the choices during the run, such as which node fails.
    pub random: SmallRng,
}

pub fn campaign(seed: u64) -> Vec<Plan> {
    let random = &mut SmallRng::seed_from_u64(seed);
    let mut all = plans(setups(random), random);
    let defaults = DEFAULT_RUNS.map(|(topology, features)| Setup::with_defaults(topology, features));
    all.extend(plans(defaults.into(), random));
    all
}

fn plans(setups: Vec<Setup>, random: &mut SmallRng) -> Vec<Plan> {
    let operations = deal(OPERATIONS, OPERATIONS_PER_RUN, &setups, random);
    let failures = deal(FAILURES, 1, &setups, random);
    let runs = setups.into_iter().zip(operations).zip(failures);
    runs.map(|((setup, operations), failure)| {
        let own = GROUP.iter().filter(|step| step.applies_to(&setup)).collect();
        let steps = [operations, own, failure, vec![Step::last(&setup)]].concat();
        Plan { setup, steps, random: SmallRng::from_rng(random) }
    })
    .collect()
}

/// Features that some run of one of these topologies must have on or off.
struct Requirement {
    topologies: Vec<Topology>,
    states: Vec<(Feature, bool)>,
}

impl Requirement {
    fn is_met_by(&self, setup: &Setup) -> bool {
        self.topologies.contains(&setup.topology) && self.states.iter().all(|(feature, on)| setup.has(*feature) == *on)
    }
}

fn requirements() -> Vec<Requirement> {
    let mut all = Vec::new();
    for (index, one) in FEATURES.iter().enumerate() {
        for on in [false, true] {
            let state = (one.feature, on);
            all.extend(
                one.topologies.iter().map(|topology| Requirement { topologies: vec![*topology], states: vec![state] }),
            );
            for (other, other_on) in FEATURES[..index].iter().flat_map(|other| [(other, false), (other, true)]) {
                let supports = |topology: &Topology| {
                    (!on || one.topologies.contains(topology)) && (!other_on || other.topologies.contains(topology))
                };
                let topologies = ANY.iter().copied().filter(supports).collect();
                all.push(Requirement { topologies, states: vec![state, (other.feature, other_on)] });
            }
        }
    }
    all
}

/// The first run of each topology has all features. The others start with random ones, and are changed until no pair is missing.
fn setups(random: &mut SmallRng) -> Vec<Setup> {
    let mut setups: Vec<Setup> = ANY.iter().copied().cycle().take(TUNED_RUNS).map(Setup::full).collect();
    setups[ANY.len()..].iter_mut().for_each(|setup| setup.features.retain(|_| random.random()));
    let requirements = requirements();
    for _ in 0..10_000 {
        let Some(missing) = requirements.iter().find(|required| !setups.iter().any(|setup| required.is_met_by(setup)))
        else {
            return setups;
        };
        let candidates: Vec<_> =
            (ANY.len()..TUNED_RUNS).filter(|run| missing.topologies.contains(&setups[*run].topology)).collect();
        let features = &mut setups[*candidates.choose(random).expect("any two features share a topology")].features;
        features.retain(|feature| !missing.states.contains(&(*feature, false)));
        features.extend(missing.states.iter().filter(|(_, on)| *on).map(|(feature, _)| *feature));
    }
    panic!("{TUNED_RUNS} runs are too few to cover every pair of features");
}

/// Gives each run `count` different steps in random order. The steps are dealt in rounds, those that fit the fewest runs first.
fn deal(table: &'static [Step], count: usize, setups: &[Setup], random: &mut SmallRng) -> Vec<Vec<&'static Step>> {
    let mut deck: Vec<&Step> = table.iter().collect();
    deck.shuffle(random);
    deck.sort_by_key(|step| setups.iter().filter(|setup| step.applies_to(setup)).count());
    let mut hands: Vec<Vec<&Step>> = vec![Vec::new(); setups.len()];
    for step in deck.repeat(setups.len()) {
        let has_room = |hand: &[&Step]| hand.len() < count && hand.iter().all(|held| held.name != step.name);
        let candidates: Vec<_> =
            (0..setups.len()).filter(|run| step.applies_to(&setups[*run]) && has_room(&hands[*run])).collect();
        if let Some(run) = candidates.choose(random) {
            hands[*run].push(step);
        }
    }
    hands.iter_mut().for_each(|hand| hand.shuffle(random));
    hands
}

#[test]
fn every_campaign_covers_every_pair() {
    for seed in 0..100 {
        let setups: Vec<Setup> = campaign(seed).into_iter().take(TUNED_RUNS).map(|plan| plan.setup).collect();
        assert!(ANY.iter().all(|topology| setups.contains(&Setup::full(*topology))));
        for one in FEATURES {
            let seen: BTreeSet<_> = setups.iter().map(|setup| (setup.topology, setup.has(one.feature))).collect();
            let possible = ANY
                .iter()
                .map(|topology| (*topology, false))
                .chain(one.topologies.iter().map(|topology| (*topology, true)));
            assert_eq!(seen, possible.collect(), "seed {seed}: {:?}", one.feature);
            for other in FEATURES.iter().filter(|other| other.feature != one.feature) {
                let seen: BTreeSet<_> =
                    setups.iter().map(|setup| (setup.has(one.feature), setup.has(other.feature))).collect();
                assert_eq!(seen.len(), 4, "seed {seed}: {:?} and {:?}", one.feature, other.feature);
            }
        }
    }
}

#[test]
fn every_campaign_has_every_step() {
    for seed in 0..100 {
        let plans = campaign(seed);
        for plan in &plans {
            let own = GROUP.iter().filter(|step| step.applies_to(&plan.setup)).count();
            assert_eq!(plan.steps.len(), OPERATIONS_PER_RUN + own + 2, "seed {seed}");
            assert!(plan.steps.iter().all(|step| step.applies_to(&plan.setup)), "seed {seed}");
        }
        let names: BTreeSet<_> =
            plans[..TUNED_RUNS].iter().flat_map(|plan| &plan.steps).map(|step| step.name).collect();
        assert_eq!(names.len(), OPERATIONS.len() + FAILURES.len(), "seed {seed}");
    }
}

//! The configuration of one run, drawn from its seed, and the time limits that follow from it.
//!
//! Scenarios shorten timers and shrink buffers, so that much happens in a short run. Users have the defaults. So each directive
//! that a scenario sets is an [`Override`], which some runs drop or move towards the default. Only a scenario's *subject* is fixed.
//!
//! Invariants
//! 1. Of any `ALL_DEFAULTS` consecutive seeds, one drops every override.
//! 2. A scenario's times suit the values that it states. A run with longer timers gets that [`Extra`] time, and no more.

use crate::directive::{Override, Owner};
use crate::random::Random;
use crate::scenario::Scenario;

/// It has no common factor with the period of the seeds that may exceed the durability guarantee.
const ALL_DEFAULTS: u64 = 19;

/// The overrides of every scenario that does not set these directives.
const COMMON: [&str; 3] = ["databases 2", "save \"\"", "repl-diskless-sync-delay 0"];

/// How much longer than the scenario states a run's timers are, in ms.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Extra {
    /// Until a silent primary counts as failed.
    pub failure_ms: u64,
    /// Until a full sync begins.
    pub sync_ms: u64,
    /// Until a change is settled at an active-active site.
    pub settle_ms: u64,
    /// Until all timers that can delay a recovery have expired.
    pub heal_ms: u64,
}

impl Extra {
    fn between(stated: &Scenario, drawn: &Scenario) -> Extra {
        let more = |owner, name| drawn.number(owner, name).saturating_sub(stated.number(owner, name));
        let failure_ms = drawn.failure_timeout_ms().saturating_sub(stated.failure_timeout_ms());
        let [sync_ms, settle_ms, link_ms] =
            ["repl-diskless-sync-delay", "site-settle-time", "repl-timeout"].map(|it| 1000 * more(Owner::Server, it));
        // A failover that fails is repeated after twice `failover-timeout`, or after four node timeouts.
        let failover_ms = 3 * more(Owner::Sentinel, "failover-timeout") + 5 * failure_ms;
        Extra { failure_ms, sync_ms, settle_ms, heal_ms: failover_ms + link_ms + 2 * (sync_ms + settle_ms) }
    }

    /// What it adds to an average run. Few runs need their whole time to heal.
    fn cost_ms(self) -> u64 {
        self.failure_ms + self.sync_ms + self.settle_ms + self.heal_ms / 20
    }
}

/// What one run makes of a scenario.
pub struct Settings {
    /// The scenario with the drawn values as its fixed ones, and with the time to heal that they need.
    pub scenario: Scenario,
    /// The failure timeout that the scenario states.
    pub stated_failure_ms: u64,
    /// What the drawn values add to the stated ones.
    pub extra: Extra,
    /// The value of `repl-compression`, unless that is `no`.
    pub codec: Option<&'static str>,
}

impl Settings {
    /// Values that make a run longer are drawn less often.
    pub fn draw(scenario: &Scenario, seed: u64) -> Settings {
        let mut random = Random::new(seed.rotate_left(16) ^ 0x5e77);
        let stated = fix(scenario, |it| Some(it.value.clone()));
        let has_defaults = seed % ALL_DEFAULTS == 1;
        // Compression changes the packets of a run, so the recorded seeds of weakened rules have none.
        let is_compressed = scenario.has_compressed_runs && !has_defaults && scenario.weakened.is_none();
        let codec = [Some("lz4"), None, Some("zstd")][(seed % 3) as usize].filter(|_| is_compressed);
        loop {
            let mut drawn = fix(scenario, |it| it.draw(&mut random).filter(|_| !has_defaults));
            let extra = Extra::between(&stated, &drawn);
            let (usual, longer) = (scenario.run_ms, scenario.run_ms + extra.cost_ms());
            if has_defaults || random.below(longer * longer) <= usual * usual {
                drawn.heal_ms += extra.heal_ms;
                drawn.server.extend(codec.map(|codec| format!("repl-compression {codec}\n")));
                return Settings { scenario: drawn, stated_failure_ms: stated.failure_timeout_ms(), extra, codec };
            }
        }
    }
}

/// Replaces each override with a fixed value, or with nothing. The subject's lines come last, so that they win.
fn fix(scenario: &Scenario, mut value_of: impl FnMut(&Override) -> Option<String>) -> Scenario {
    let common = COMMON.map(|line| Override::parse(Owner::Server, line).expect("it is a directive"));
    let common = common.iter().filter(|common| scenario.overrides.iter().all(|own| own.name != common.name));
    let (mut server, mut sentinel) = (String::new(), Vec::new());
    for it in common.chain(&scenario.overrides) {
        match (it.owner, value_of(it)) {
            (Owner::Server, Some(value)) => server.push_str(&format!("{} {value}\n", it.name)),
            (Owner::Sentinel, Some(value)) => sentinel.push(format!("{} {value}", it.name)),
            (_, None) => {}
        }
    }
    server.push_str(&scenario.server);
    sentinel.extend_from_slice(&scenario.sentinel);
    Scenario { server, sentinel, overrides: Vec::new(), ..scenario.clone() }
}

impl Scenario {
    /// The fixed value of a numeric directive, or else its default.
    fn number(&self, owner: Owner, name: &str) -> u64 {
        let lines: Vec<&str> = match owner {
            Owner::Server => self.server.lines().collect(),
            Owner::Sentinel => self.sentinel.iter().map(String::as_str).collect(),
        };
        let fixed = lines.iter().rev().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let value = fixed.map(str::to_owned).or_else(|| owner.default_of(name));
        value.and_then(|it| it.trim().parse().ok()).unwrap_or_else(|| panic!("{name} is not a number"))
    }

    fn failure_timeout_ms(&self) -> u64 {
        match self.has_sentinels() {
            true => self.number(Owner::Sentinel, "down-after-milliseconds"),
            false => self.number(Owner::Server, "cluster-node-timeout"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn scenario() -> Scenario {
        let text = "sentinels 3\nrun-ms 15000\nsubject server durability replicated\nserver repl-timeout 5\n\
                    sentinel down-after-milliseconds 1000\n";
        Scenario::parse("x", text).expect("it is valid")
    }

    #[test]
    fn an_override_ranges_from_its_value_to_the_default() {
        let draws: Vec<Scenario> = (0..200).map(|seed| Settings::draw(&scenario(), seed).scenario).collect();
        for (owner, name, stated) in [
            (Owner::Server, "repl-timeout", 5),
            (Owner::Server, "repl-diskless-sync-delay", 0),
            (Owner::Sentinel, "down-after-milliseconds", 1000),
        ] {
            let values: BTreeSet<u64> = draws.iter().map(|drawn| drawn.number(owner, name)).collect();
            assert_eq!(values.first(), Some(&stated), "{name}");
            assert_eq!(values.last().map(u64::to_string), owner.default_of(name), "{name}");
            assert!(values.len() > 2, "{name}");
        }
        assert!(draws.iter().all(|drawn| drawn.server.ends_with("durability replicated\n")));
    }

    #[test]
    fn each_series_of_seeds_has_a_run_with_only_the_subject() {
        let scenario = scenario();
        let mut series = (1000..1000 + ALL_DEFAULTS).map(|seed| Settings::draw(&scenario, seed));
        let run = series.find(|it| it.scenario.server == scenario.server && it.scenario.sentinel.is_empty());
        let run = run.expect("one run has all defaults");
        assert_eq!(run.stated_failure_ms + run.extra.failure_ms, run.scenario.failure_timeout_ms());
        assert!(run.scenario.heal_ms > scenario.heal_ms + run.extra.failure_ms);
    }
}

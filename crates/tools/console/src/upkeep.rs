//! The commands that servers send to each other, which are subtracted from the load that the console shows.
//!
//! `REPLCONF` and `DURABILITY WITNESS` are never an application's. The members of a group also send `PING`, `INFO` and `PUBLISH`.
//! Hiding those by name would hide an application's too, so they are subtracted only up to the rates at which members send them.

use std::collections::BTreeMap;

use discovery::Fields;
use inspect::traffic::Counts;
use inspect::{facts, group};

/// Calls per second and member. A replica gets each hello message twice: directly, and from its primary.
fn rates(is_replica: bool) -> [(&'static str, f64); 5] {
    let publish = if is_replica { 1.0 } else { 0.5 };
    [("replconf", f64::MAX), ("durability|witness", f64::MAX), ("ping", 1.0), ("info", 1.2), ("publish", publish)]
}

#[derive(Debug, Default)]
pub struct Upkeep {
    /// Calls that were due but have not been seen, since timers are not aligned with the polling.
    credit: BTreeMap<&'static str, f64>,
    /// What was subtracted since the heat map last took it.
    pub subtracted: Counts,
}

impl Upkeep {
    /// The servers' calls between two readings; `None` unless both have command statistics. `own` are the console's calls.
    pub fn between(&mut self, old: &Fields, new: &Fields, own: &Counts, seconds: f64) -> Option<u64> {
        let [before, after] = [old, new].map(facts::commands);
        if before.is_empty() || after.is_empty() {
            return None;
        }
        let members = group::list(new).count() as f64;
        let mut sum = 0_u64;
        for (name, rate) in rates(new.primary().is_some()) {
            let [before, after] = [&before, &after].map(|stats| stats.get(name).map_or(0, |it| it.calls));
            let mut calls = after.saturating_sub(before).saturating_sub(own.get(name).copied().unwrap_or(0));
            if rate < f64::MAX {
                let credit = self.credit.entry(name).or_insert(f64::MAX);
                *credit = credit.min(2.0 * members) + members * rate * seconds;
                calls = calls.min(*credit as u64);
                *credit -= calls as f64;
            }
            let subtracted = self.subtracted.entry(name.to_owned()).or_default();
            (*subtracted, sum) = (subtracted.saturating_add(calls), sum.saturating_add(calls));
        }
        Some(sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::reading;

    #[test]
    fn an_application_keeps_the_calls_beyond_those_of_the_members() {
        let info = |second: u64| {
            let stats = [("replconf", 11), ("ping", 3), ("publish", 100), ("get", 7)];
            let stats = stats.map(|(name, rate)| format!("cmdstat_{name}:usec=1,calls={}", rate * second)).join(" ");
            reading(1, &format!("role:master group_state:member group_members:h:1,h:2,h:3 {stats}")).info
        };
        let mut upkeep = Upkeep::default();
        (0..100).for_each(|at| _ = upkeep.between(&info(at), &info(at + 1), &Counts::new(), 1.0));
        assert_eq!(["replconf", "ping", "publish"].map(|name| upkeep.subtracted[name]), [1100, 300, 156]);
    }
}

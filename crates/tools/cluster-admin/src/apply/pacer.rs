//! Gives commands time to take effect. The planner repeats a step until it has, and a repeated failover would start over.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::failover::CLUSTER_RETRY;
use crate::planner::{Command, Kind, Step};

const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub struct Pacer {
    /// From when each recent command may be repeated.
    due: BTreeMap<(String, Command), Duration>,
}

impl Pacer {
    /// Whether to send a step now. Times count from any fixed moment.
    pub fn admits(&mut self, step: &Step, now: Duration) -> bool {
        self.due.retain(|_, due| *due > now);
        let is_due = step.commands.iter().any(|command| !self.due.contains_key(command));
        if is_due {
            let pause = if matches!(step.kind, Kind::Promoting | Kind::HandingOver) { CLUSTER_RETRY } else { RETRY };
            self.due.extend(step.commands.iter().map(|command| (command.clone(), now + pause)));
        }
        is_due
    }
}

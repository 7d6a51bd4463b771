//! The steps of a [trial](crate::desired::trial).

use super::step::{Action, Next, step};
use crate::desired::Desired;
use crate::observed::Observed;
use crate::problem::Cause;

/// The trial pod has the room that the server needs.
pub fn end(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let is_over = observed.trial.is_some() && desired.trials.current.is_none();
    step("Removing", "removing the trial pod", is_over.then_some(Action::DeleteTrial))
}

pub fn wait(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let group = *desired.trials.held.first()?;
    let (name, revision) = (observed.names.pod(group, 0), desired.revisions.trial(&observed.names, group));
    let failure = observed.trial.as_ref().and_then(|trial| {
        let mut pods = trial.pods.iter().filter(|pod| pod.revision == revision);
        pods.find_map(|pod| pod.failure.as_ref()).or(trial.failure.as_ref())
    });
    Some(match failure {
        Some(cause) => Next::Blocked(Cause::TrialFailed.with(format!(
            "{name} is not restarted, because a trial pod with the new settings does not start (skipTrial overrides this): {cause}"
        ))),
        None => Next::Wait(format!("no trial pod has started with the new settings of {name}")),
    })
}

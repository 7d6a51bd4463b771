//! Prints the plan, and repeats passes until the cluster matches the layout.

use cluster_admin::apply::{self, Survey};
use cluster_admin::execute::block_on;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{Cause, Next};
use inspect::text::shown;

use super::network::Connections;
use super::options::Request;
use super::plan;
use crate::error::{Error, Result};
use crate::screen::{Screen, say};
use crate::upgrade::release::check_supported;

pub fn run(request: &Request, layout: &Layout) -> Result<()> {
    let mut connections = Connections::new(&request.access, Some(Screen::default()));
    let check = |survey: &Survey| match survey.next(request.may_remove) {
        Next::Blocked(cause, message) if cause != Cause::StepFailed => Next::Blocked(cause, message),
        _ => Next::Done,
    };
    let unchanged = |reason: String| Error::Check(format!("{reason}\nNothing was changed."));
    let mut survey = converge(request, layout, &mut connections, check).map_err(|it| unchanged(it.to_string()))?;
    check_supported(survey.listed().map(|it| (&it.name, &it.report.info)))?;
    let (mut changes, warnings) = (plan::changes(&survey), plan::warnings(&survey));
    match survey.next(request.may_remove) {
        Next::Wait(state) | Next::Blocked(_, state) => changes.insert(0, format!("wait while {state}")),
        Next::Step(step) if changes.is_empty() => changes.push(step.message),
        _ => (),
    }
    if !changes.is_empty() {
        say("Plan:")?;
    }
    (1..).zip(&changes).try_for_each(|(number, change)| say(&format!("  {number}. {change}")))?;
    warnings.iter().try_for_each(|warning| say(warning))?;
    if !changes.is_empty() {
        say("")?;
        if !request.apply {
            return match survey.listed().find(|member| !member.answers()) {
                Some(down) => Err(unchanged(shown(&format!("{} does not answer: {}", down.name, down.report.error)))),
                None => say("Nothing was changed. Rerun with --apply to carry out the plan."),
            };
        }
        let result = converge(request, layout, &mut connections, |survey| survey.next(request.may_remove));
        survey = result.map_err(|cause| Error::Unfinished(Box::new(cause)))?;
        plan::warnings(&survey).iter().filter(|it| !warnings.contains(it)).try_for_each(|warning| say(warning))?;
    }
    let (shards, nodes) = (layout.lines.len(), survey.listed().count());
    say(&format!("The cluster matches the layout: {shards} shards on {nodes} nodes, all in sync."))
}

/// Takes the steps of `decide` until it is done, and returns the last survey.
pub fn converge(
    request: &Request,
    layout: &Layout,
    connections: &mut Connections,
    decide: impl FnMut(&Survey) -> Next,
) -> Result<Survey> {
    let result = block_on(apply::converge(connections, layout, request.within, decide));
    connections.end(result.is_ok());
    Ok(result?)
}

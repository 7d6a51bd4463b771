//! The resource's status, from what was observed and decided.

use crate::names::Group;
use crate::observed::Observed;
use crate::plan::{Next, health};
use crate::resource::{Condition, Rubellite, Status};

/// The limit of an Event's text, in bytes.
const LONGEST: usize = 1000;

/// One line of limited length.
pub fn sentence(text: &str) -> String {
    let mut line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.truncate(line.floor_char_boundary(LONGEST));
    line
}

pub fn of(resource: &Rubellite, observed: &Observed, next: &Next, now: &str) -> Status {
    let observed_generation = resource.metadata.generation.unwrap_or(0);
    let previous =
        |kind: &str| resource.status.iter().flat_map(|status| &status.conditions).find(|it| it.r#type == kind);
    let condition = |kind: &str, holds: bool, reason: &str, message: &str| {
        let status = if holds { "True" } else { "False" }.to_owned();
        let since = previous(kind).filter(|it| it.status == status).map_or(now, |it| &it.last_transition_time);
        Condition {
            r#type: kind.to_owned(),
            status,
            reason: reason.to_owned(),
            message: sentence(message),
            observed_generation,
            last_transition_time: since.to_owned(),
        }
    };

    // A new resource is ready only when it is complete.
    let unsettled = health::unsettled(observed);
    let is_new = previous("Ready").is_none_or(|it| it.reason == "Creating");
    let no_proxy = || (!observed.proxies.iter().any(|pod| pod.is_ready)).then(|| "no proxy is ready".to_owned());
    let ready = match health::outage(observed).or_else(no_proxy).or(unsettled.clone().filter(|_| is_new)) {
        Some(cause) => condition("Ready", false, if is_new { "Creating" } else { "Unavailable" }, &cause),
        None => condition("Ready", true, "Serving", "all keys are served"),
    };
    let (is_progressing, reason, activity) = match next {
        _ if resource.spec.paused => (false, "Paused", "paused".to_owned()),
        Next::Done => (
            false,
            "UpToDate",
            health::critical_node(observed).map_or("up to date".to_owned(), |risk| format!("up to date, but {risk}")),
        ),
        Next::Step(step) => (true, step.reason, step.message.clone()),
        Next::Wait(cause) => (true, "Waiting", format!("waiting: {cause}")),
        Next::Blocked(problem) => (true, "Blocked", problem.message.clone()),
    };
    let problem = if let Next::Blocked(problem) = next { Some(problem.clone()) } else { health::failure(observed) };
    let degraded = match (&problem, unsettled.filter(|_| !is_new)) {
        (Some(problem), _) => condition("Degraded", true, &format!("{:?}", problem.cause), &problem.message),
        (None, Some(cause)) => condition("Degraded", true, UNSETTLED, &cause),
        (None, None) => condition("Degraded", false, "NoProblem", ""),
    };
    let working = observed.servers().filter(|member| health::trouble(member).is_none()).count();
    Status {
        observed_generation,
        message: sentence(problem.as_ref().map_or(&activity, |problem| &problem.message)),
        servers: format!("{working}/{}", observed.expected().filter(|(group, _)| *group != Group::Sentinels).count()),
        primaries: observed
            .shards()
            .map(|group| observed.primary(group).map(|it| it.pod.name.clone()).unwrap_or_default())
            .collect(),
        conditions: vec![ready, condition("Progressing", is_progressing, reason, &activity), degraded],
    }
}

/// The reason of `Degraded` that every restart causes, and that is therefore no warning.
const UNSETTLED: &str = "ReducedRedundancy";

/// The reason and the message of what deserves a warning Event.
pub fn warning(status: &Status) -> Option<(&str, &str)> {
    let is_problem = |it: &&Condition| it.r#type == "Degraded" && it.status == "True" && it.reason != UNSETTLED;
    let found =
        status.conditions.iter().find(is_problem).or(status.conditions.iter().find(|it| it.reason == "Unavailable"))?;
    Some((&found.reason, &found.message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Model;

    #[test]
    fn the_conditions_change_only_with_the_servers() {
        let mut model = Model::settled(serde_json::json!({"topology": "sentinel"}));
        let mut resource = Rubellite::new("db", serde_json::from_value(model.spec.clone()).unwrap());
        resource.status = Some(of(&resource, &model.observed, &Next::Done, "earlier"));
        assert_eq!(Some(of(&resource, &model.observed, &Next::Done, "later")), resource.status);
        for (pod, ready, servers) in [("db-shard-0-1", "True", "1/2"), ("db-shard-0-0", "False", "0/2")] {
            model.member(pod).pod.is_running = false;
            let (_, next) = model.run();
            let status = of(&resource, &model.observed, &next, "later");
            assert_eq!(
                [&*status.conditions[0].status, &status.conditions[2].status, &status.servers],
                [ready, "True", servers]
            );
            assert!(status.message.contains(pod));
        }
    }
}

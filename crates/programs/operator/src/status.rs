//! The resource's status, from what was observed and decided.

use cluster_admin::defect::can_evict;

use crate::desired::memory;
use crate::domain;
use crate::names::Group;
use crate::observed::{Member, Observed};
use crate::plan::{Next, health, migration, zones};
use crate::problem::{Cause, Problem};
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
    let ready = match expired(observed)
        .or_else(|| health::outage(observed))
        .or_else(no_proxy)
        .or_else(|| Some(format!("the Service {} does not exist", observed.missing_service.as_ref()?)))
        .or(unsettled.clone().filter(|_| is_new))
    {
        Some(cause) => condition("Ready", false, if is_new { "Creating" } else { "Unavailable" }, &cause),
        None => condition("Ready", true, "Serving", "all keys are served"),
    };
    let (is_progressing, reason, activity) = match next {
        _ if resource.spec.paused => (false, "Paused", "paused".to_owned()),
        Next::Done => (
            false,
            "UpToDate",
            zones::critical_domain(observed)
                .or_else(|| no_spare(observed))
                .map_or("up to date".to_owned(), |risk| format!("up to date, but {risk}")),
        ),
        Next::Step(step) => (true, step.reason, step.message.clone()),
        Next::Wait(cause) | Next::Standby(cause) => (true, "Waiting", format!("waiting: {cause}")),
        Next::Blocked(problem) => (true, "Blocked", problem.message.clone()),
    };
    let (blocked, failure) = (if let Next::Blocked(it) = next { Some(it) } else { None }, health::failure(observed));
    let mut problem = blocked.or(failure.as_ref()).cloned();
    if is_new && migration::is_left_fenced(observed) {
        let other = problem.unwrap_or_else(|| Cause::MigrationFailing.with(&activity));
        problem =
            Some(other.cause.with(format!("the source refuses writes (min-replicas-to-write); {}", other.message)));
    }
    // The pods' own errors name only the symptoms.
    if let Some(cause) = domain::failure(&observed.names.domain, &observed.domains).filter(|_| ready.status == "False")
    {
        problem = Some(match problem {
            Some(other) if blocked.is_some() => other.cause.with(format!("{}; {cause}", other.message)),
            Some(other) => Cause::DnsFailing.with(format!("{cause}; {}", other.message)),
            None => Cause::DnsFailing.with(cause),
        });
    }
    let expiring = || Some(Cause::CertificateExpiring.with(&observed.expiry.as_ref()?.message));
    let problem = problem.or_else(expiring).or_else(|| observed.primaries().find_map(full));
    let problem = problem.or_else(|| observed.servers().find_map(memory::outgrown));
    // Helm and Flux wait while Reconciling is true, and fail if Stalled is.
    let needs_recovery = failure.as_ref().filter(|it| it.cause == Cause::RecoveryNeeded);
    let stalled = match blocked.filter(|it| !may_pass(it.cause)).or(needs_recovery) {
        Some(problem) => condition("Stalled", true, &format!("{:?}", problem.cause), &problem.message),
        None => condition("Stalled", false, "NotStalled", ""),
    };
    // They also wait while Ready is false, so a standby, which is not meant to serve, has no such condition.
    let is_standby = matches!(next, Next::Standby(_)) && problem.is_none();
    let is_reconciling = is_progressing && stalled.status == "False" && !is_standby;
    let reconciling = condition("Reconciling", is_reconciling, reason, &activity);
    let progressing = condition("Progressing", is_progressing, reason, &activity);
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
        conditions: (!is_standby)
            .then_some(ready)
            .into_iter()
            .chain([progressing, degraded, reconciling, stalled])
            .collect(),
    }
}

/// Whether a problem often ends without a change of the resource, as when an issuer creates a Secret or an autoscaler adds a node.
fn may_pass(cause: Cause) -> bool {
    use Cause::{ApiError, InvalidSecret, MigrationFailing, PodFailing, StepFailed, TrialFailed};
    matches!(cause, InvalidSecret | ApiError | PodFailing | TrialFailed | StepFailed | MigrationFailing)
}

/// The operator's own connections outlive the certificate, so the servers still answer it.
fn expired(observed: &Observed) -> Option<String> {
    let has_expired = |it: &&Member| {
        it.report.info.is("tls_server_cert_expires_in_seconds", "0")
            && !it.report.info.is("tls_server_cert_serial", "none")
    };
    let mounted = observed.expiry.as_ref().filter(|it| it.has_passed).map(|it| it.message.clone());
    mounted.or_else(|| {
        Some(format!("the certificate of {} has expired", observed.primaries().find(has_expired)?.pod.name))
    })
}

/// A server that refuses writes is often just below its limit, after the buffers of the last request were freed.
fn full(primary: &Member) -> Option<Problem> {
    let info = &primary.report.info;
    let limit = info.number("maxmemory");
    let message = format!(
        "{} uses over 95% of maxmemory and can evict nothing, so writes get OOM at the limit",
        primary.pod.name
    );
    (limit > 0 && !can_evict(info) && info.number("mem_counted_for_evict") > limit / 100 * 95)
        .then(|| Cause::MemoryFull.with(message))
}

/// A directive that needs every server of a shard.
fn no_spare(observed: &Observed) -> Option<String> {
    observed.primaries().find_map(|primary| {
        let (config, size) = (&primary.report.config, observed.of(primary.group).count() as u64);
        let copies = primary.report.info.number("durability_min_copies").max(config.number("durability-min-copies"));
        let copies = if config.is("durability", "replicated") { copies } else { 0 };
        let needs = [
            ("min-replicas-to-write", config.number("min-replicas-to-write").saturating_add(1)),
            ("durability-min-copies", copies),
        ];
        let (name, _) = needs.into_iter().find(|(_, servers)| size > 1 && *servers >= size)?;
        Some(format!("{name} stops writes whenever a server restarts. Add a replica"))
    })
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
    use serde_json::json;

    use super::*;
    use crate::testing::Model;

    #[test]
    fn the_conditions_change_only_with_the_servers() {
        let mut model = Model::settled(json!({"topology": "sentinel"}));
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

    fn current(model: &mut Model) -> Status {
        let (_, next) = model.run();
        of(&Rubellite::new("db", serde_json::from_value(model.spec.clone()).unwrap()), &model.observed, &next, "")
    }

    #[test]
    fn a_deployment_without_its_service_is_not_ready() {
        let mut model = Model::settled(json!({"topology": "sentinel"}));
        let objects = [json!({"kind": "Service", "metadata": {"name": "db-pods"}})];
        let Observed { names, uid, topology, .. } = model.observed.clone();
        model.observed.missing_service = Observed::new(names, uid, topology, &objects).missing_service;
        model.spec["passwordSecret"] = json!("absent");
        assert_eq!(current(&mut model).conditions[0].message, "the Service db does not exist");
    }

    #[test]
    fn tools_wait_for_a_change_and_fail_if_it_cannot_complete() {
        for (field, value, expected) in [
            ("image", json!("second"), ["Ready"].as_slice()),
            ("image", json!("broken-server"), &["Progressing", "Degraded", "Reconciling"]),
            ("passwordSecret", json!("absent"), &["Ready", "Progressing", "Degraded", "Reconciling"]),
            ("config", json!({"typo": 1}), &["Ready", "Progressing", "Degraded", "Stalled"]),
        ] {
            let mut model = Model::settled(json!({"topology": "sentinel"}));
            model.spec[field] = value;
            let holding = current(&mut model).conditions.into_iter().filter(|it| it.status == "True");
            assert_eq!(holding.map(|it| it.r#type).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn tools_do_not_wait_for_a_cutover_that_was_not_requested() {
        let mut model = Model::new(json!({"topology": "standalone", "migrateFrom": {"host": "old"}}));
        let source = discovery::Fields::of_lines("role:master\nredis_version:7.0.0\nmaster_replid:old");
        model.observed.source = Some(Ok(source));
        let conditions = current(&mut model).conditions.into_iter().map(|it| format!("{}={}", it.r#type, it.status));
        assert_eq!(
            conditions.collect::<Vec<_>>(),
            ["Progressing=True", "Degraded=False", "Reconciling=False", "Stalled=False"]
        );
    }

    #[test]
    fn a_domain_that_does_not_resolve_is_named_while_nothing_serves() {
        let mut model = Model::settled(json!({"topology": "standalone"}));
        model.observed.domains.insert("local".into(), domain::Lookup::Absent);
        assert_eq!(current(&mut model).message, "up to date");
        model.member("db-shard-0-0").pod.is_running = false;
        let status = current(&mut model);
        assert!(status.conditions[2].reason == "DnsFailing" && status.message.contains("clusterDomain"));
    }

    #[test]
    fn only_what_needs_a_person_is_stalled() {
        let mut model = Model::new(json!({"topology": "standalone", "migrateFrom": {"host": "old"}}));
        let cluster = discovery::Fields::of_lines("cluster_enabled:1");
        for (source, reason) in [(Err("timed out".into()), "NotStalled"), (Ok(cluster), "MigrationRefused")] {
            model.observed.source = Some(source);
            assert_eq!(current(&mut model).conditions[4].reason, reason);
        }
        let mut model = Model::settled(json!({"topology": "cluster"}));
        let nodes = &mut model.member("db-shard-2-0").report.nodes;
        nodes.retain(|node| node.has_flag("myself"));
        nodes[0].id = cluster_admin::NodeId::new("of another cluster");
        let resource = Rubellite::new("db", serde_json::from_value(model.spec.clone()).unwrap());
        assert_eq!(
            of(&resource, &model.observed, &Next::Wait(String::new()), "").conditions[4].reason,
            "RecoveryNeeded"
        );
    }

    #[test]
    fn a_fence_is_named_while_no_server_has_taken_over() {
        let mut model = Model::new(json!({"topology": "standalone", "migrateFrom": {"host": "old"}}));
        model.waiting = vec!["db-shard-0-0"];
        model.observed.source = Some(Ok(discovery::Fields::default()));
        model.run();
        model.set_source_limits(crate::desired::migration::fence(&model.observed.uid));
        assert!(current(&mut model).message.starts_with("the source refuses writes"));
    }

    #[test]
    fn a_volume_counts_with_its_capacity() {
        let mut model = Model::settled(json!({"topology": "standalone", "storage": {"size": "1Gi"}}));
        model.observed.claims[0].capacity = Some("1Gi".into());
        for size in ["2000Gi", "20Gi"] {
            model.spec["storage"]["size"] = json!(size);
            assert!(current(&mut model).message.ends_with(&format!("has 1Gi and has not grown to {size}")));
            assert_eq!(model.observed.claims[0].size, size);
        }
        model.spec["storage"]["size"] = json!("1Gi");
        assert_eq!(current(&mut model).message, "up to date");
    }

    #[test]
    fn a_full_server_is_degraded_unless_it_evicts() {
        let mut model = Model::settled(json!({"topology": "standalone"}));
        let resource = Rubellite::new("db", serde_json::from_value(model.spec.clone()).unwrap());
        for (policy, expires, reason) in [
            ("noeviction", 1, "MemoryFull"),
            ("volatile-lru", 0, "MemoryFull"),
            ("volatile-lru", 1, "NoProblem"),
            ("allkeys-lru", 0, "NoProblem"),
        ] {
            let info = &mut model.member("db-shard-0-0").report.info;
            info.set("maxmemory", info.number("mem_counted_for_evict") + 1000);
            info.set("maxmemory_policy", policy);
            info.set("db0", format!("keys=1,expires={expires}"));
            assert_eq!(of(&resource, &model.observed, &Next::Done, "").conditions[2].reason, reason);
        }
    }

    #[test]
    fn a_defect_degrades_a_deployment_that_stays_ready() {
        for (field, value, reason) in [
            ("archive_state", "failing", "PersistenceFailing"),
            ("serving_write_error", "NOREPLICAS", "WritesRefused"),
            ("archive_state", "starting", "NoProblem"),
        ] {
            let mut model = Model::settled(json!({"topology": "sentinel"}));
            let resource = Rubellite::new("db", serde_json::from_value(model.spec.clone()).unwrap());
            model.member("db-shard-0-0").report.info.set(field, value);
            let conditions = of(&resource, &model.observed, &Next::Done, "").conditions;
            assert_eq!([&*conditions[0].status, &conditions[2].reason], ["True", reason]);
        }
    }

    #[test]
    fn a_rollout_stops_at_a_replica_that_is_worse_than_its_primary() {
        let mut model = Model::settled(json!({"topology": "sentinel"}));
        model.member("db-shard-0-0").pod.is_restart_due = true;
        let mut next = |failing: &[&str]| {
            for member in &mut model.observed.members {
                let state = if failing.contains(&&*member.pod.name) { "failing" } else { "standby" };
                member.report.info.set("archive_state", state);
            }
            model.with_desired("first", |model, desired, _| crate::plan::next(desired, &model.observed)).unwrap()
        };
        let is_named = |text: &str| text.contains("db-shard-0-1 cannot back up to archive-url");
        let stop = next(&["db-shard-0-1"]);
        assert!(matches!(&stop, Next::Blocked(it) if is_named(&it.message)), "{stop:?}");
        assert!(matches!(next(&["db-shard-0-1", "db-shard-0-0"]), Next::Step(_)));
        assert!(matches!(next(&[]), Next::Step(_)));
    }

    #[test]
    fn a_directive_that_needs_every_server_is_named() {
        for config in
            [json!({"min-replicas-to-write": 1}), json!({"durability": "replicated", "durability-min-copies": 2})]
        {
            let mut model = Model::settled(json!({"topology": "sentinel", "config": config}));
            assert!(current(&mut model).message.contains("stops writes"));
            model.spec["replicas"] = json!(2);
            assert_eq!(current(&mut model).message, "up to date");
        }
    }

    #[test]
    fn the_number_of_copies_in_effect_counts() {
        let mut model = Model::settled(json!({"topology": "sentinel", "config": {"durability": "replicated"}}));
        assert_eq!(no_spare(&model.observed), None);
        model.member("db-shard-0-0").report.info.set("durability_min_copies", 2);
        assert!(no_spare(&model.observed).is_some());
    }
}

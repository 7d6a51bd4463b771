//! The planner against the model.

mod migration;

use serde_json::json;

use super::{Next, health, zones};
use crate::domain::Lookup;
use crate::observed::Observed;
use crate::problem::Cause;
use crate::testing::Model;

fn stored(topology: &str) -> Model {
    Model::settled(json!({"topology": topology, "storage": {"size": "1Gi"}}))
}

#[track_caller]
fn completes(model: &mut Model) -> Vec<String> {
    let (steps, end) = model.run();
    assert_eq!(end, Next::Done, "after {steps:#?}");
    steps
}

#[track_caller]
fn blocked(model: &mut Model) -> Cause {
    match model.run() {
        (_, Next::Blocked(problem)) => problem.cause,
        other => panic!("{other:#?}"),
    }
}

#[test]
fn a_rollout_restarts_the_actual_primary_last() {
    let mut model = stored("sentinel");
    model.promote("db-shard-0-1");
    model.spec["image"] = json!("second");
    let sentinels = "restarting db-sentinel-0, restarting db-sentinel-1, restarting db-sentinel-2";
    let servers = "restarting db-shard-0-0, moving the primary role away from db-shard-0-1, restarting db-shard-0-1";
    assert_eq!(completes(&mut model).join(", "), format!("{sentinels}, {servers}"));
}

#[test]
fn nothing_is_restarted_removed_or_promoted_while_a_primary_is_down() {
    for (field, value) in [("image", json!("second")), ("replicas", json!(0))] {
        let mut model = stored("cluster");
        model.promote("db-shard-1-1");
        let pod = &mut model.member("db-shard-1-1").pod;
        (pod.is_running, pod.is_terminating) = (false, field == "image");
        model.spec[field] = value;
        assert!(
            matches!(model.run(), (steps, Next::Wait(cause)) if steps.is_empty() && cause.contains("db-shard-1-1"))
        );
    }
}

#[test]
fn a_broken_image_stops_at_one_pod_and_a_revert_recovers() {
    for (image, restarts) in [("broken", 0), ("broken-server", 1)] {
        let mut model = stored("cluster");
        model.spec["image"] = json!(image);
        assert!(matches!(model.run(), (steps, Next::Wait(_)) if steps.len() == restarts));
        model.spec["image"] = json!(null);
        assert_eq!(completes(&mut model).len(), restarts);
    }
}

#[test]
fn a_stopped_rollout_does_not_spread_to_a_restarting_container() {
    let mut model = stored("sentinel");
    model.spec["image"] = json!("broken-server");
    assert_eq!(model.run().0.last().unwrap(), "restarting db-shard-0-1");
    model.member("db-shard-0-0").pod.is_running = false;
    assert_eq!(model.run().0, [""; 0]);
}

#[test]
fn a_single_server_is_restarted_only_after_a_trial() {
    let (mut model, large) = (stored("standalone"), json!({"requests": {"cpu": 1}}));
    model.spec["resources"] = large.clone();
    assert_eq!(blocked(&mut model), Cause::TrialFailed);
    model.spec["resources"] = json!(null);
    assert_eq!(completes(&mut model), ["removing the trial pod"]);
    model.spec["image"] = json!("second");
    assert_eq!(completes(&mut model), ["restarting db-shard-0-0"]);
    (model.spec["resources"], model.room) = (large, 1);
    assert_eq!(completes(&mut model), ["removing the trial pod", "restarting db-shard-0-0"]);
    // There is no room for both pods.
    model.spec["resources"]["requests"]["cpu"] = json!(2);
    assert_eq!(blocked(&mut model), Cause::TrialFailed);
    model.spec["skipTrial"] = json!(true);
    assert_eq!(completes(&mut model), ["removing the trial pod", "restarting db-shard-0-0"]);
}

#[test]
fn a_single_server_that_is_down_has_no_trial() {
    let mut model = stored("standalone");
    model.spec["resources"] = json!({"requests": {"cpu": 1}});
    assert_eq!(blocked(&mut model), Cause::TrialFailed);
    model.member("db-shard-0-0").pod.is_running = false;
    assert_eq!(model.run().0, ["removing the trial pod"]);
    (model.member("db-shard-0-0").pod.failure, model.room) = (Some("OOMKilled".into()), 1);
    assert_eq!(completes(&mut model), ["restarting db-shard-0-0"]);
}

#[test]
fn no_shard_is_added_during_a_trial() {
    let mut model = Model::settled(json!({"topology": "cluster", "replicas": 0, "storage": {"size": "1Gi"}}));
    (model.spec["resources"], model.spec["shards"]) = (json!({"requests": {"cpu": 1}}), json!(4));
    assert_eq!(blocked(&mut model), Cause::TrialFailed);
    assert_eq!(model.observed.sets.len(), 3);
}

#[test]
fn each_shard_without_replicas_has_its_own_trial() {
    for room in [0, 2] {
        let mut model = stored("cluster");
        model.spec["resources"] = json!({"requests": {"cpu": 1}});
        // This stops at a replica, and leaves the StatefulSets with a template that has had no trial.
        assert!(matches!(model.run().1, Next::Wait(_)));
        (model.spec["replicas"], model.room) = (json!(0), room);
        assert_eq!(blocked(&mut model), Cause::TrialFailed);
        assert_eq!(health::unsettled(&model.observed), None);
        assert_eq!(model.observed.servers().filter(|it| it.pod.node.starts_with("large-")).count(), room);
    }
}

#[test]
fn a_cache_is_rolled_out_only_with_replicas() {
    let [mut cluster, mut single] = ["cluster", "standalone"].map(|it| Model::settled(json!({"topology": it})));
    (cluster.spec["image"], single.spec["image"]) = (json!("second"), json!("second"));
    assert_eq!(completes(&mut cluster).iter().filter(|step| step.contains("former node")).count(), 6);
    assert_eq!(blocked(&mut single), Cause::DataWouldBeLost);
}

#[test]
fn shards_and_replicas_scale_in_both_directions() {
    let mut model = stored("cluster");
    for (shards, replicas) in [(4, 2), (3, 1), (7, 0), (3, 1)] {
        (model.spec["shards"], model.spec["replicas"]) = (json!(shards), json!(replicas));
        completes(&mut model);
        let (observed, pods) = (&model.observed, shards * (replicas + 1));
        assert_eq!([observed.members.len(), observed.claims.len(), observed.members[0].report.nodes.len()], [pods; 3]);
        assert!(observed.primaries().all(|primary| (primary.slots() * shards).abs_diff(16384) < 400));
        if replicas > 0 {
            model.promote(&format!("db-shard-0-{replicas}"));
        }
    }
}

#[test]
fn a_shard_gets_the_functions_before_its_slots() {
    let mut model = Model::settled(json!({"topology": "cluster"}));
    let functions = Some([("library".into(), "code".into())].into());
    model.member("db-shard-0-0").report.functions = functions.clone();
    ["db-shard-2-0", "db-shard-2-1"].into_iter().for_each(|pod| model.lose_volume(pod));
    completes(&mut model);
    assert_eq!(model.member("db-shard-2-0").report.functions, functions);

    (model.spec["shards"], model.member("db-shard-1-0").report.functions) = (json!(4), None);
    assert_eq!(model.run().1, Next::Wait("db-shard-1-0 has not listed its functions".into()));
    model.member("db-shard-1-0").report.functions = functions.clone();
    completes(&mut model);
    assert_eq!(model.member("db-shard-3-0").report.functions, functions);
}

#[test]
fn data_must_fit_into_fewer_shards_or_less_memory() {
    let mut model = Model::settled(json!({"topology": "cluster", "shards": 4, "config": {"maxmemory": "5m"}}));
    model.spec["shards"] = json!(3);
    assert_eq!(blocked(&mut model), Cause::DataWouldNotFit);
    assert!(model.observed.primaries().all(|primary| primary.slots() == 4096));
    (model.spec["shards"], model.spec["config"]["maxmemory"]) = (json!(4), json!("4m"));
    assert_eq!(blocked(&mut model), Cause::DataWouldNotFit);
}

#[test]
fn compression_stays_on_unless_the_plain_data_fit() {
    let config = json!({"maxmemory": "7m", "value-compression": "yes"});
    let mut model = Model::settled(json!({"topology": "cluster", "config": config}));
    model.spec["config"] = json!({"maxmemory": "7m"});
    assert_eq!(blocked(&mut model), Cause::DataWouldNotFit);
    model.spec["config"] = json!({"maxmemory": "20m"});
    completes(&mut model);
    assert!(model.member("db-shard-0-0").report.config.is("value-compression", "no"));
}

#[test]
fn a_primary_that_lost_its_volume_waits_for_the_failover() {
    let mut model = stored("cluster");
    model.lose_volume("db-shard-0-0");
    assert!(matches!(model.run().1, Next::Wait(_)));
    assert_eq!(model.member("db-shard-0-0").slots(), 0);
    model.promote("db-shard-0-1");
    completes(&mut model);
    assert_eq!(model.member("db-shard-0-0").report.nodes.len(), 6);
}

#[test]
fn only_a_cache_continues_without_a_lost_shard() {
    let (mut cache, mut store) = (Model::settled(json!({"topology": "cluster"})), stored("cluster"));
    for pod in ["db-shard-2-0", "db-shard-2-1"] {
        cache.lose_volume(pod);
        store.lose_volume(pod);
    }
    completes(&mut cache);
    assert_eq!(blocked(&mut store), Cause::ShardLost);
}

#[test]
fn a_cache_keeps_the_slots_of_a_shard_that_is_lost_while_it_leaves() {
    let mut model = Model::settled(json!({"topology": "cluster", "shards": 4}));
    model.spec["shards"] = json!(3);
    ["db-shard-3-0", "db-shard-3-1"].into_iter().for_each(|pod| model.lose_volume(pod));
    completes(&mut model);
    assert_eq!((model.observed.sets.len(), health::outage(&model.observed)), (3, None));
}

#[test]
fn a_resource_recreated_with_fewer_shards_drains_the_other_volumes() {
    let mut model = Model::settled(json!({"topology": "cluster", "shards": 4, "storage": {"size": "1Gi"}}));
    (model.observed.sets, model.observed.members, model.secrets) = Default::default();
    model.spec["shards"] = json!(3);
    assert!(completes(&mut model).iter().any(|step| step.contains("slots from db-shard-3-0")));
}

#[test]
fn directives_are_set_in_a_safe_order_and_reset_when_removed() {
    let mut model = stored("sentinel");
    let [primary, replica] = [0, 1].map(|at| format!("setting durability, hz on db-shard-0-{at}"));
    model.spec["config"] = json!({"durability": "replicated", "hz": 20});
    assert_eq!(completes(&mut model), [&*replica, &*primary]);
    model.spec["config"] = json!({});
    assert_eq!(completes(&mut model), [primary, replica]);
}

#[test]
fn a_removed_directive_returns_to_the_default_of_the_servers_release() {
    let config = json!({"search-max-prefix-expansions": 300, "search-min-prefix": 1});
    let mut model = Model::settled(json!({"topology": "sentinel", "config": config}));
    model.spec["config"] = json!({"search-min-prefix": 1});
    let mut is_due = |info: &[&str], expansions: u32| {
        for member in &mut model.observed.members {
            info.iter().for_each(|name| member.report.info.set(name, 1));
            member.report.config.set("search-max-prefix-expansions", expansions);
        }
        let next =
            model.with_desired("first", |model, desired, _| super::settings::directives(desired, &model.observed));
        next.unwrap().is_some()
    };
    assert!(is_due(&["rubellite_version"], 300) && !is_due(&[], 200));
    assert!(is_due(&["recovery_log_state"], 200) && !is_due(&[], 0));
}

#[test]
fn maxmemory_does_not_grow_before_the_memory_limit() {
    let mut model = Model::settled(json!({"topology": "sentinel", "resources": {"limits": {"memory": "1Gi"}}}));
    model.spec["resources"]["limits"]["memory"] = json!("4Gi");
    assert!(
        completes(&mut model)
            .iter()
            .skip_while(|step| !step.contains("maxmemory"))
            .all(|step| !step.contains("restarting"))
    );
    completes(&mut model);
    assert_eq!(model.member("db-shard-0-0").report.config.number("maxmemory"), 3 << 30);
}

#[test]
fn primaries_are_spread_by_a_chain_of_failovers() {
    let mut model = stored("cluster");
    model.observed.members.iter_mut().zip("ababbc".chars()).for_each(|(member, node)| member.pod.node = node.into());
    assert!(zones::critical_domain(&model.observed).is_some());
    assert_eq!(completes(&mut model).len(), 2);
    assert_eq!(zones::critical_domain(&model.observed), None);
}

#[test]
fn a_ready_pod_is_not_proof_of_a_second_copy() {
    for (pod, fields, cause) in [
        ("db-shard-0-1", "master_link_status:down", "is not connected to its primary"),
        ("db-shard-0-1", "master_replid:other", "does not replicate"),
        ("db-shard-0-1", "run_id:new", "has not seen"),
        ("db-shard-0-1", "role:master", "exactly one primary"),
        ("db-shard-0-0", "durability_state:leading durability_copies:1", "in-sync set"),
        ("db-shard-0-0", "durability_state:leading durability_copies:2 durability_witnesses:3", "witnesses"),
    ] {
        let mut model = stored("sentinel");
        for (name, value) in fields.split(' ').filter_map(|field| field.split_once(':')) {
            model.member(pod).report.info.set(name, value);
        }
        model.spec["config"] = json!({"databases": 32});
        let next = model.with_desired("first", |model, desired, _| super::next(desired, &model.observed)).unwrap();
        assert!(matches!(&next, Next::Wait(text) if text.contains(cause)), "{fields}: {next:?}");
    }
}

/// The next step, without taking it or asking the servers again.
fn planned(model: &mut Model) -> Next {
    model.with_desired("first", |model, desired, _| super::next(desired, &model.observed)).unwrap()
}

#[track_caller]
fn reported(model: &Model, cause: Cause, text: &str) {
    let problem = health::failure(&model.observed).unwrap();
    assert!(problem.cause == cause && problem.message.contains(text), "{problem:?}");
}

#[test]
fn a_replica_with_the_last_copy_is_not_restarted() {
    for (primary_keys, refuses) in [(0, "0"), (1, "1")] {
        let mut model = Model::settled(json!({"topology": "sentinel"}));
        model.age = 100;
        completes(&mut model);
        model.member("db-shard-0-0").report.info.set("db0", format!("keys={primary_keys}"));
        let replica = model.member("db-shard-0-1");
        replica.pod.is_ready = false;
        let fields = [("db0", "keys=300"), ("master_link_status", "down"), ("master_sync_refused", refuses)];
        for (name, value) in fields.into_iter().chain([("master_link_down_since_seconds", "100")]) {
            replica.report.info.set(name, value);
        }
        model.spec["resources"] = json!({"requests": {"memory": "1Gi"}});
        assert!(matches!(planned(&mut model), Next::Wait(_)));
        if refuses == "1" {
            assert!(health::outage(&model.observed).is_some());
            reported(&model, Cause::RecoveryNeeded, "db-shard-0-1 has data");
        }
    }
}

#[test]
fn a_replica_that_new_sentinels_do_not_elect_is_promoted() {
    let mut model = stored("sentinel");
    model.lose_volume("db-shard-0-0");
    model.waiting = vec!["db-shard-0-0"];
    assert_eq!(model.run().0, [""; 0]);
    model.age = 100;
    model.member("db-sentinel-0").pod.is_running = false;
    assert_eq!(model.run().0, [""; 0]);
    model.member("db-sentinel-0").pod.is_running = true;
    assert!(model.run().0[0].starts_with("promoting db-shard-0-1"));
}

#[test]
fn an_empty_replica_waits_while_its_primary_restores_the_archive() {
    for storage in [json!(null), json!({"size": "1Gi"})] {
        let mut model =
            Model::settled(json!({"topology": "sentinel", "storage": storage, "archive": {"url": "s3://backups"}}));
        model.lose_volume("db-shard-0-0");
        model.waiting = vec!["db-shard-0-0"];
        model.run();
        model.observed.claims.iter_mut().for_each(|claim| claim.origin = None);
        for member in model.observed.members.iter_mut().filter(|member| member.answers()) {
            member.report.info.set("uptime_in_seconds", 100);
            member.report.info.set("master_link_down_since_seconds", -1);
            member.report.info.set("db0", "keys=0");
        }
        assert!(matches!(planned(&mut model), Next::Wait(_)), "{storage}");
        assert_eq!(health::failure(&model.observed), None, "{storage}");
    }
}

#[test]
fn a_durable_group_without_its_witnesses_asks_a_person() {
    let mut model = stored("sentinel");
    model.lose_volume("db-shard-0-0");
    model.waiting = vec!["db-shard-0-0"];
    model.run();
    for member in model.observed.members.iter_mut().filter(|member| member.answers()) {
        member.report.info.set("uptime_in_seconds", 100);
        member.report.info.set("master_link_down_since_seconds", 100);
        member.report.info.set("durability_state", "following");
    }
    assert!(matches!(planned(&mut model), Next::Wait(_)));
    reported(&model, Cause::RecoveryNeeded, "DURABILITY FORCE to db-shard-0-1");
}

#[test]
fn the_advice_ignores_what_a_primary_appends_while_it_cannot_lead() {
    let mut model = stored("sentinel");
    for member in model.observed.members.iter_mut().filter(|member| member.answers()) {
        member.report.info.set("uptime_in_seconds", 100);
    }
    for (pod, stream, data) in [("db-shard-0-0", 9000, 100), ("db-shard-0-1", 500, 500)] {
        let info = &mut model.member(pod).report.info;
        let fields = [("db0", "keys=1"), ("durability_state", "outside"), ("durability_reason", "not-a-member")];
        fields.into_iter().for_each(|(name, value)| info.set(name, value));
        info.set("serving_state", "refused");
        info.set("master_repl_offset", stream);
        info.set("durability_data_offset", data);
    }
    reported(&model, Cause::RecoveryNeeded, "DURABILITY FORCE to db-shard-0-1");
}

#[test]
fn the_advice_ranks_by_history_before_offset() {
    let mut model = stored("sentinel");
    for member in model.observed.members.iter_mut().filter(|member| member.answers()) {
        member.report.info.set("uptime_in_seconds", 100);
    }
    for (successor, advice) in [("a/1/5/2", "DURABILITY FORCE to db-shard-0-1"), ("none", "unrelated data")] {
        for (pod, history, offset) in [("db-shard-0-0", "a/1/2/1", 9000), ("db-shard-0-1", successor, 500)] {
            let info = &mut model.member(pod).report.info;
            let fields = [("db0", "keys=1"), ("durability_state", "outside"), ("durability_reason", "not-a-member")];
            fields.into_iter().for_each(|(name, value)| info.set(name, value));
            info.set("serving_state", "refused");
            info.set("master_replid", pod);
            info.set("durability_history", history);
            info.set("durability_data_offset", offset);
        }
        reported(&model, Cause::RecoveryNeeded, advice);
    }
}

#[test]
fn a_cluster_that_has_lost_most_primaries_recovers() {
    for mut model in [Model::settled(json!({"topology": "cluster"})), stored("cluster")] {
        ["db-shard-0-0", "db-shard-1-0"].into_iter().for_each(|pod| model.lose_volume(pod));
        assert!(completes(&mut model).iter().any(|step| step.starts_with("promoting db-shard-0-1, db-shard-1-1")));
    }
}

#[test]
fn a_primary_that_may_return_is_not_replaced() {
    let mut model = Model::settled(json!({"topology": "cluster"}));
    model.age = 100;
    completes(&mut model);
    for shard in 0..2 {
        let primary = model.member(&format!("db-shard-{shard}-0"));
        (primary.report, primary.pod.is_node_lost) = (Default::default(), true);
        model.member(&format!("db-shard-{shard}-1")).report.info.set("master_link_down_since_seconds", 100);
    }
    assert!(matches!(planned(&mut model), Next::Wait(_)));
    reported(&model, Cause::NodeLost, "out-of-service");
}

#[test]
fn the_volume_of_another_cluster_is_not_joined() {
    let mut model = stored("cluster");
    let nodes = &mut model.member("db-shard-2-0").report.nodes;
    nodes.retain(|node| node.has_flag("myself"));
    nodes[0].id = cluster_admin::NodeId::new("other");
    assert!(matches!(planned(&mut model), Next::Wait(_)));
    reported(&model, Cause::RecoveryNeeded, "different clusters");
}

#[test]
fn the_loss_of_all_volumes_needs_a_persons_consent() {
    for topology in ["standalone", "sentinel", "cluster"] {
        let mut model = stored(topology);
        model.lose_all();
        model.waiting = if topology == "cluster" { vec![] } else { vec!["db-shard-0-0", "db-shard-0-1"] };
        let had_data = |model: &Model| {
            serde_json::from_slice::<serde_json::Value>(&model.secrets["db-config"]["pod.json"]).unwrap()["had_data"]
                == true
        };
        assert_eq!(blocked(&mut model), Cause::ShardLost);
        assert!(had_data(&model) && health::outage(&model.observed).is_some());
        model.observed.claims.iter_mut().for_each(|claim| claim.may_start_empty = true);
        model.run();
        assert_eq!(had_data(&model), topology == "cluster");
        (model.waiting, model.observed.members) = Default::default();
        completes(&mut model);
        completes(&mut model);
        assert!(had_data(&model));
    }
}

#[test]
fn where_all_nodes_vote_a_zone_with_most_primaries_is_no_risk() {
    let mut observed = stored("cluster").observed;
    observed.members.iter_mut().for_each(|it| it.report.info.set("cluster_voting", "nodes"));
    for (zones, risk) in [("abacbc", None), ("abacab", Some("the zone a runs at least half of the nodes"))] {
        observed.members.iter_mut().zip(zones.chars()).for_each(|(member, zone)| member.pod.zone = zone.into());
        assert_eq!(zones::critical_domain(&observed).as_deref(), risk);
    }
}

#[test]
fn primaries_are_spread_over_zones() {
    let mut model = stored("cluster");
    model.observed.members.iter_mut().zip("abacbc".chars()).for_each(|(member, zone)| member.pod.zone = zone.into());
    assert_eq!(zones::critical_domain(&model.observed).unwrap(), "the zone a runs at least half of the primaries");
    assert_eq!(completes(&mut model)[1..], ["moving the primary role away from db-shard-1-0"]);
    assert_eq!(zones::critical_domain(&model.observed), None);
    assert!(model.observed.members.iter().all(|it| it.report.config.is("availability-zone", &it.pod.zone)));
    for zone in ["own", ""] {
        model.spec["config"] = if zone.is_empty() { json!({}) } else { json!({"availability-zone": zone}) };
        completes(&mut model);
        assert_eq!(
            model.member("db-shard-0-0").report.config.text("availability-zone"),
            if zone.is_empty() { "a" } else { zone }
        );
    }
}

#[test]
fn spreading_promotes_no_replica_that_would_evict_keys() {
    // The primaries have a limit of 1000 bytes.
    for (limit, used, spreads) in
        [(0, 999, true), (1100, 900, true), (900, 850, false), (1000, 1010, true), (1000, 1030, false)]
    {
        let mut model = stored("cluster");
        for (member, zone) in model.observed.members.iter_mut().zip("abacbc".chars()) {
            member.pod.zone = zone.into();
            let limit = if member.is_primary() { 1000 } else { limit };
            member.report.info.set("maxmemory", limit);
            member.report.info.set("mem_counted_for_evict", used);
        }
        assert_eq!(zones::spread_primaries(&model.observed).is_some(), spreads, "{used} of {limit}");
    }
}

#[test]
fn manual_balance_moves_no_slots() {
    let mut model =
        Model::settled(json!({"topology": "cluster", "shards": 4, "balance": "manual", "storage": {"size": "1Gi"}}));
    for shards in [5, 4] {
        model.spec["shards"] = json!(shards);
        assert!(completes(&mut model).iter().all(|step| !step.contains("slots")));
        assert_eq!(model.observed.sets.len(), shards);
    }
    model.spec["shards"] = json!(3);
    assert_eq!(blocked(&mut model), Cause::DataWouldBeLost);
    assert!(model.observed.primaries().all(|primary| primary.slots() == 4096));
}

#[test]
fn a_proxy_that_does_not_find_new_servers_is_replaced_once() {
    for (age, created, is_replaced) in [(10, 0, false), (100, 0, true), (100, 950, false)] {
        let mut model = stored("cluster");
        model.age = age;
        completes(&mut model);
        (model.observed.proxies[0].is_ready, model.observed.proxies[0].created) = (false, created);
        assert_eq!(matches!(planned(&mut model), Next::Step(step) if step.reason == "Restarting"), is_replaced);
    }
}

#[test]
fn pods_leave_a_domain_that_does_not_exist_together_and_with_their_keys() {
    for (mut model, has_volumes) in [(stored("cluster"), true), (Model::settled(json!({"topology": "cluster"})), false)]
    {
        for member in &mut model.observed.members {
            (member.pod.domain, member.pod.has_old_template) = ("typo".into(), true);
        }
        model.observed.domains = [("typo".into(), Lookup::Absent), ("local".into(), Lookup::Absent)].into();
        assert_eq!(planned(&mut model), Next::Done, "the new domain is no better");
        model.observed.domains.insert("local".into(), Lookup::Found);
        match planned(&mut model) {
            Next::Step(step) => assert!(has_volumes && step.actions.len() == 6),
            Next::Blocked(problem) => assert!(!has_volumes && problem.cause == Cause::DataWouldBeLost),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn the_operator_s_own_template_reaches_only_servers_that_fail() {
    let mut model = stored("sentinel");
    model.observed.members.iter_mut().for_each(|member| member.pod.has_old_template = true);
    assert_eq!(completes(&mut model), [""; 0]);
    let pod = &mut model.member("db-shard-0-1").pod;
    (pod.is_running, pod.failure) = (false, Some("ErrImagePull".into()));
    assert_eq!(completes(&mut model), ["restarting db-shard-0-1"]);
}

#[test]
fn running_pods_get_no_new_system_password() {
    let mut model = stored("sentinel");
    model.secrets.clear();
    assert_eq!(blocked(&mut model), Cause::RecoveryNeeded);
    model.observed.members.clear();
    completes(&mut model);
}

#[test]
fn neither_new_keys_nor_an_archive_prove_a_restore() {
    for archive in [json!(null), json!({"url": "s3://backups"})] {
        let mut model =
            Model::settled(json!({"topology": "standalone", "storage": {"size": "1Gi"}, "archive": archive}));
        model.lose_all();
        model.waiting = vec!["db-shard-0-0"];
        assert_eq!(matches!(model.run().1, Next::Wait(_)), !archive.is_null());
        (model.waiting, model.observed.members) = Default::default();
        assert_eq!(blocked(&mut model), Cause::ShardLost);
        model.member("db-shard-0-0").report.info.set("rdb_last_load_keys_loaded", 1);
        assert!(matches!(planned(&mut model), Next::Step(step) if step.reason == "Restored"));
    }
}

#[test]
fn a_promotion_does_not_wait_for_a_step_that_keeps_failing() {
    let mut model = stored("cluster");
    for shard in 0..2 {
        model.lose_volume(&format!("db-shard-{shard}-0"));
        model.member(&format!("db-shard-{shard}-1")).report.info.set("master_link_down_since_seconds", 1);
    }
    model.spec["storage"]["size"] = json!("2Gi");
    let steps = model.with_desired("first", |Model { observed, .. }, desired, _| {
        super::steps(Some(super::next(desired, observed)), desired.spec, &desired.access.acl_marker, observed)
    });
    assert_eq!(steps.unwrap().map(|step| Some(step?.reason)), [Some("Promoting"), Some("GrowingVolumes"), None]);
}

#[test]
fn a_claim_without_labels_is_grown_and_marked() {
    let mut model = stored("standalone");
    let claim = |name: &str, labels| {
        let spec = json!({"resources": {"requests": {"storage": "1Gi"}}});
        json!({"kind": "PersistentVolumeClaim", "metadata": {"name": name, "labels": labels}, "spec": spec})
    };
    // The second is a clone with the labels of its original.
    let objects = [claim("data-db-shard-0-0", json!({})), claim("clone-1", json!({"rubellite.io/shard": "0"}))];
    let Observed { names, uid, topology, .. } = model.observed.clone();
    model.secrets.get_mut("db-config").unwrap().remove("state.json");
    model.observed.claims = Observed::new(names, uid, topology, &objects).claims;
    model.spec["storage"]["size"] = json!("2Gi");
    completes(&mut model);
    let claims: Vec<_> = model.observed.claims.iter().map(|it| (&*it.name, &*it.size, it.origin.is_some())).collect();
    assert_eq!(claims, [("data-db-shard-0-0", "2Gi", true)]);
}

#[test]
fn volumes_are_marked_without_a_valid_spec() {
    let mut model = stored("cluster");
    model.observed.claims[1].origin = None;
    let state = model.with_desired("first", |_, _, secrets| secrets.state.clone()).unwrap();
    model.spec["config"] = json!({"typo": 1});
    let next = super::repair(&serde_json::from_value(model.spec).unwrap(), &state, &model.observed);
    assert!(matches!(next, Some(Next::Step(step)) if step.reason == "MarkingVolumes"));
}

#[test]
fn a_pods_own_memory_limit_counts_once_the_data_fit() {
    for policy in ["noeviction", "allkeys-lru"] {
        let mut model = Model::settled(json!({"topology": "standalone", "config": {"maxmemory-policy": policy}}));
        for (limit, maxmemory) in [("20M", 0), ("40M", 30_000_000), ("20M", 30_000_000)] {
            model.member("db-shard-0-0").pod.memory_limit = limit.into();
            completes(&mut model);
            assert_eq!(model.member("db-shard-0-0").report.config.number("maxmemory"), maxmemory);
        }
    }
}

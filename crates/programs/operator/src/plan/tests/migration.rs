//! The plans for a resource with `migrateFrom`.

use super::*;
use crate::desired::migration::{SAME_GROUP, fence, limits};

#[test]
fn a_migration_is_cut_over_only_on_request_and_then_ends() {
    let mut model = Model::new(
        json!({"topology": "sentinel", "config": {"durability": "replicated"}, "migrateFrom": {"host": "old"}}),
    );
    let source =
        |more: &str| Some(Ok(discovery::Fields::of_lines(&format!("{more}\nredis_version:7.0.0\nmaster_replid:old"))));
    let config = |model: &mut Model| {
        ["durability", "replica-priority"].map(|name| model.member("db-shard-0-0").report.config.text(name).to_owned())
    };
    model.observed.source = source("role:master");
    assert!(matches!(model.run().1, Next::Standby(text) if text.contains("cutOver")));
    assert_eq!(config(&mut model), ["async", "0"]);
    let migration = model.spec["migrateFrom"].take();
    assert_eq!(blocked(&mut model), Cause::InvalidSpec);
    model.spec["migrateFrom"] = migration;
    model.spec["migrateFrom"]["cutOver"] = json!(true);
    for unfit in [source("role:slave"), Some(Err("refused".into()))] {
        model.observed.source = unfit;
        assert_eq!(blocked(&mut model), Cause::MigrationFailing);
    }
    model.observed.source = source("role:master\nmaster_repl_offset:9000000");
    assert!(matches!(model.run().1, Next::Wait(text) if text.contains("catching up")));
    model.observed.source = source("role:master");
    assert_eq!(completes(&mut model).iter().filter(|step| step.contains("taking over")).count(), 1);
    assert_eq!(config(&mut model), ["replicated", "100"]);
    model.spec["migrateFrom"]["cutOver"] = json!(false);
    assert_eq!(blocked(&mut model), Cause::MigrationRefused);
    model.spec["migrateFrom"]["cutOver"] = json!(true);
    model.observed.source.iter_mut().flatten().for_each(|fenced| fenced.set("role", "slave"));
    assert_eq!(blocked(&mut model), Cause::MigrationFailing);
    model.observed.source = source("role:master");
    assert_eq!(blocked(&mut model), Cause::MigrationFailing);
    model.spec["migrateFrom"] = json!(null);
    assert_eq!(completes(&mut model), [""; 0]);
}

fn primary_source(more: &str) -> Option<Result<discovery::Fields, String>> {
    Some(Ok(discovery::Fields::of_lines(&format!("role:master\nredis_version:7.0.0\n{more}"))))
}

/// A single server without a volume that is in sync with a source that has keys.
fn in_sync() -> Model {
    let mut model = Model::new(json!({"topology": "standalone", "migrateFrom": {"host": "old"}}));
    model.observed.source = primary_source("master_replid:old\nrun_id:first\ndb0:keys=16384");
    model.run();
    assert!(matches!(model.run().1, Next::Standby(text) if text.contains("cutOver")));
    model
}

#[test]
fn a_follower_takes_over_from_a_lost_source_only_when_forced() {
    let (down, refuses) = (("master_link_status", "down"), ("master_sync_refused", "1"));
    for (report, fields) in [
        (Some(Err("refused".into())), vec![down]),
        (primary_source("master_replid:new\ndb0:keys=1"), vec![down, refuses]),
    ] {
        let mut model = in_sync();
        assert_eq!(model.member("db-shard-0-0").report.config.text("repl-sync-guard"), "yes");
        model.observed.source = report;
        model.spec["migrateFrom"]["cutOver"] = json!(true);
        model.spec["migrateFrom"]["force"] = json!(true);
        assert!(!matches!(planned(&mut model), Next::Step(_)), "the follower still reaches the source");

        fields.iter().for_each(|(name, value)| model.member("db-shard-0-0").report.info.set(name, value));
        assert!(matches!(planned(&mut model), Next::Step(step) if step.reason == "TakingOver"));

        model.spec["migrateFrom"]["force"] = json!(false);
        assert!(matches!(planned(&mut model), Next::Blocked(it) if it.message.contains("migrateFrom.force")));

        model.spec["resources"] = json!({"limits": {"memory": "1Gi"}});
        assert!(!model.run().0.iter().any(|step| step.starts_with("restarting")), "it has the last copy");
        fields.iter().for_each(|(name, value)| model.member("db-shard-0-0").report.info.set(name, value));
        model.member("db-shard-0-0").report.info.set("db0", "keys=0");
        model.spec["migrateFrom"]["force"] = json!(true);
        let takes_over = matches!(planned(&mut model), Next::Step(step) if step.reason != "Restarting");
        assert!(!takes_over, "the follower has nothing to take over with");
    }
}

#[test]
fn a_cutover_does_not_complete_after_the_source_and_the_follower_have_lost_the_data() {
    let mut model = in_sync();
    model.observed.source = primary_source("master_replid:new");
    model.spec["migrateFrom"]["cutOver"] = json!(true);
    for (name, value) in [("master_replid", "new"), ("db0", "keys=0")] {
        model.member("db-shard-0-0").report.info.set(name, value);
    }
    assert!(matches!(planned(&mut model), Next::Blocked(it) if it.cause == Cause::DataWouldBeLost));
    // A failover, restarts from a snapshot and from an AOF, and a backlog that was freed.
    for intact in
        ["master_replid2:old", "rdb_last_load_keys_loaded:5", "aof_enabled:1\ndb0:keys=5", "run_id:first\ndb0:keys=5"]
    {
        model.observed.source = primary_source(&format!("master_replid:new\n{intact}"));
        assert!(matches!(planned(&mut model), Next::Step(step) if step.reason == "CuttingOver"), "{intact}");
    }
}

#[test]
fn no_loss_is_reported_while_a_server_may_still_have_the_data() {
    // The source is loading; the follower has not noticed the restart; the follower is loading.
    for (source, keys, loading) in [("loading:1", 0, 0), ("", 5, 0), ("", 0, 1)] {
        let mut model = in_sync();
        model.observed.source = primary_source(&format!("master_replid:new\n{source}"));
        model.member("db-shard-0-0").report.info.set("db0", format!("keys={keys}"));
        model.member("db-shard-0-0").report.info.set("loading", loading);
        assert!(matches!(planned(&mut model), Next::Wait(_)), "{source} {keys} {loading}");
    }
}

#[test]
fn a_resource_with_data_does_not_become_a_replica() {
    let mut model = stored("standalone");
    model.spec["migrateFrom"] = json!({"host": "old"});
    assert_eq!(blocked(&mut model), Cause::InvalidSpec);
}

#[test]
fn the_fence_of_an_incomplete_cutover_is_lifted() {
    let mut model = Model::new(json!({"topology": "standalone", "migrateFrom": {"host": "old"}}));
    model.observed.source =
        Some(Ok(discovery::Fields::of_lines("role:master\nredis_version:7.0.0\nmaster_replid:old")));
    model.set_source_limits([2, 7]);
    model.run();
    // The fence of another resource is neither lifted nor used.
    model.set_source_limits(fence("other"));
    model.spec["migrateFrom"]["cutOver"] = json!(true);
    assert_eq!(blocked(&mut model), Cause::MigrationRefused);
    model.set_source_limits(fence("uid"));
    model.observed.source.iter_mut().flatten().for_each(|it| it.set("master_repl_offset", 9_000_000));
    model.run();
    assert_eq!(model.observed.source.iter().flatten().map(limits).next(), Some([2, 7]));
}

#[test]
fn sentinels_do_not_join_those_of_the_source() {
    let mut model = Model::new(json!({"topology": "sentinel", "migrateFrom": {"host": "old", "cutOver": true}}));
    let mut source = discovery::Fields::of_lines("role:master\nredis_version:7.0.0\nmaster_replid:old");
    source.set(SAME_GROUP, 1);
    for (report, cause) in
        [(Err("refused".into()), Cause::MigrationFailing), (Ok(source.clone()), Cause::MigrationRefused)]
    {
        model.observed.source = Some(report);
        assert_eq!(blocked(&mut model), cause);
        assert!(model.observed.members.is_empty());
    }
    source.set(SAME_GROUP, 0);
    model.observed.source = Some(Ok(source));
    model.spec["migrateFrom"]["cutOver"] = json!(false);
    model.run();
    model.spec["migrateFrom"]["cutOver"] = json!(true);
    assert!(matches!(planned(&mut model), Next::Step(step) if step.reason == "CuttingOver"));
    model.member("db-sentinel-1").report.instances[0].fields.set("ip", "10.0.0.1");
    assert!(matches!(planned(&mut model), Next::Blocked(problem) if problem.message.contains("10.0.0.1")));
}

#[test]
fn a_manifest_that_is_applied_again_does_not_serve_the_stale_source() {
    let mut model = Model::new(json!({"topology": "standalone", "migrateFrom": {"host": "old", "cutOver": true}}));
    model.observed.source = Some(Ok(discovery::Fields::default()));
    model.set_source_limits(fence("former"));
    assert_eq!(blocked(&mut model), Cause::MigrationRefused);
    (model.spec["migrateFrom"], model.observed.source) = (json!(null), None);
    completes(&mut model);
}

#[test]
fn new_settings_reach_the_pods_before_the_cutover() {
    let mut model =
        Model::new(json!({"topology": "standalone", "storage": {"size": "1Gi"}, "migrateFrom": {"host": "old"}}));
    let source = discovery::Fields::of_lines("role:master\nredis_version:7.0.0\nmaster_replid:old\ndb0:keys=1");
    model.observed.source = Some(Ok(source.clone()));
    model.run();
    model.spec["resources"] = json!({"limits": {"memory": "1Gi"}});
    // Without the source, the server may have the last copy.
    model.observed.source = Some(Err("refused".into()));
    assert!(!model.run().0.iter().any(|step| step.starts_with("restarting")));
    model.observed.source = Some(Ok(source));
    let (steps, end) = model.run();
    assert!(steps.contains(&"restarting db-shard-0-0".to_owned()), "{steps:?}");
    assert!(matches!(end, Next::Standby(text) if text.contains("cutOver")));
}

//! In the model, the keys need 16 MB.

use serde_json::{Value, json};

use crate::plan::Next;
use crate::problem::Cause;
use crate::resource::Rubellite;
use crate::status;
use crate::testing::Model;

fn template(limit: &str) -> Value {
    json!({"spec": {"containers": [{"name": "server", "resources": {"limits": {"memory": limit}}}]}})
}

fn spec() -> Value {
    json!({"topology": "sentinel", "storage": {"size": "1Gi"}, "resources": {"limits": {"memory": "1Gi"}}})
}

#[track_caller]
fn settles_at(model: &mut Model, maxmemory: u64) -> Vec<String> {
    let [(first, _), (second, end)] = [model.run(), model.run()];
    assert_eq!(end, Next::Done);
    model.observed.servers().for_each(|it| assert_eq!(it.report.config.number("maxmemory"), maxmemory));
    [first, second].concat()
}

#[test]
fn the_lowest_limit_counts_from_the_first_start() {
    for (common, own, mebibytes) in [("256Mi", None, 192), ("2Gi", None, 768), ("256Mi", Some("512Mi"), 384)] {
        let mut model = Model::new(spec());
        model.spec["podTemplate"] = template(common);
        model.spec["server"] = json!(own.map(|limit| json!({"podTemplate": template(limit)})));
        assert!(settles_at(&mut model, mebibytes << 20).iter().all(|step| !step.contains("maxmemory")));
    }
}

#[test]
fn maxmemory_shrinks_before_a_rollout_and_grows_after_it() {
    let mut model = Model::settled(spec());
    for (limit, mebibytes, is_first) in [("256Mi", 192, true), ("512Mi", 384, false)] {
        model.spec["podTemplate"] = template(limit);
        let steps = settles_at(&mut model, mebibytes << 20);
        let at = Vec::from_iter((0..steps.len()).filter(|at| steps[*at].contains("maxmemory")));
        assert_eq!(at, if is_first { [0, 1] } else { [steps.len() - 2, steps.len() - 1] }, "{steps:#?}");
    }
}

#[test]
fn a_template_s_limit_must_hold_the_data_and_maxmemory() {
    for (limit, config, cause) in
        [("20M", json!({}), Cause::DataWouldNotFit), ("256Mi", json!({"maxmemory": "300mb"}), Cause::InvalidSpec)]
    {
        let mut model = Model::settled(spec());
        (model.spec["podTemplate"], model.spec["config"]) = (template(limit), config);
        assert!(matches!(model.run(), (steps, Next::Blocked(it)) if steps.is_empty() && it.cause == cause));
    }
}

#[test]
fn a_limit_from_outside_the_spec_counts_too() {
    let mut model = Model::settled(spec());
    model.member("db-shard-0-1").pod.memory_limit = "256Mi".into();
    settles_at(&mut model, 192 << 20);
}

#[test]
fn a_deployment_that_has_outgrown_its_pods_is_warned_and_can_get_larger_ones() {
    for policy in ["noeviction", "allkeys-lru"] {
        let mut model = Model::settled(spec());
        (model.spec["podTemplate"], model.spec["config"]) = (template("20M"), json!({"maxmemory-policy": policy}));
        // The operator of 0.6.0 recorded this limit while the data were small, and did not apply it.
        model.observed.members.iter_mut().for_each(|it| it.pod.memory_limit = "20M".into());
        let file = model.secrets.get_mut("db-config").unwrap().get_mut("state.json").unwrap();
        let mut state: Value = serde_json::from_slice(file).unwrap();
        state["pod_limit"] = json!(20_000_000);
        *file = state.to_string().into_bytes();
        settles_at(&mut model, 768 << 20);

        let resource = Rubellite::new("db", serde_json::from_value(model.spec.clone()).unwrap());
        let warning = |model: &Model| {
            status::warning(&status::of(&resource, &model.observed, &Next::Done, "")).map(|it| it.1.to_owned())
        };
        assert!(warning(&model).unwrap().contains("memory limit of 20M"));
        model.spec["podTemplate"] = template("40M");
        settles_at(&mut model, 30_000_000);
        assert_eq!(warning(&model), None);
    }
}

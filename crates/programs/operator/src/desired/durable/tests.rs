//! Durable clusters against the model.

use serde_json::{Value, json};

use crate::plan::Next;
use crate::testing::Model;

fn spec(durable: bool) -> Value {
    json!({"topology": "cluster", "durable": durable, "replicas": 2, "storage": {"size": "1Gi"}})
}

fn named(model: &Model) -> usize {
    model.observed.servers().filter(|it| it.report.info.is("cluster_name", "db")).count()
}

#[track_caller]
fn is_refused(model: &mut Model, cause: &str) {
    let end = model.run();
    assert!(matches!(&end, (steps, Next::Blocked(it)) if steps.is_empty() && it.message.contains(cause)), "{end:?}");
}

#[test]
fn the_file_has_the_directive_and_states_all_its_defaults() {
    let model = Model::settled(spec(true));
    let text = String::from_utf8_lossy(&model.secrets["db-config"]["server.conf"]);
    let names = &model.observed.names;
    let spec = serde_json::from_value(model.spec.clone()).unwrap();
    let config = crate::desired::programs::server(&spec, names, "password", Default::default()).unwrap().config;
    assert_eq!(config.cluster.name.as_deref(), Some(&b"db"[..]));
    assert!(!config.security.shared_config && !config.cluster.spread_primaries);
    assert!(config.weaker_than_group_defaults().is_empty());
    // A directive that is removed from `config` would otherwise return to the default of a server without `cluster`.
    for (name, _) in config.implied_defaults() {
        let is_stated = text.lines().any(|line| line.split(' ').next() == Some(name));
        assert!(is_stated, "{name}");
    }
}

#[test]
fn a_spec_that_cannot_be_durable_is_refused() {
    for (field, value, cause) in [
        ("topology", json!("sentinel"), "durable needs"),
        ("storage", json!(null), "durable needs"),
        ("replicas", json!(1), "durable needs"),
        ("config", json!({"durability": "async"}), "durability async"),
        ("config", json!({"shared-config": true}), "shared-config"),
        ("config", json!({"Cluster": "other"}), "set durable"),
    ] {
        let mut model = Model::new(spec(true));
        model.spec[field] = value;
        is_refused(&mut model, cause);
    }
}

#[test]
fn a_running_cluster_needs_replicated_durability_and_its_replicas_first() {
    for (replicas, durability) in [(2, "async"), (1, "replicated")] {
        let mut before = spec(false);
        (before["replicas"], before["config"]) = (json!(replicas), json!({"durability": durability}));
        let mut model = Model::settled(before);
        model.spec = spec(true);
        is_refused(&mut model, "with durable: false");
        (model.spec["durable"], model.spec["config"]) = (json!(false), json!({"durability": "replicated"}));
        assert_eq!(model.run().1, Next::Done);

        model.spec = spec(true);
        for (field, bad, good) in [("durability_copies", "1", "3"), ("durability_state", "off", "leading")] {
            model.member("db-shard-1-0").report.info.set(field, bad);
            is_refused(&mut model, "db-shard-1-0");
            model.member("db-shard-1-0").report.info.set(field, good);
        }
        let (steps, end) = model.run();
        assert_eq!((end, named(&model)), (Next::Done, 9));
        assert!(steps.iter().any(|step| step.contains("trial")));
    }
}

#[test]
fn durability_stays_until_no_server_has_the_directive() {
    let mut model = Model::settled(spec(true));
    model.spec = spec(false);
    is_refused(&mut model, "config.durability");
    model.spec["config"] = json!({"durability": "replicated"});
    assert_eq!((model.run().1, named(&model)), (Next::Done, 0));
    model.spec = spec(false);
    assert!(model.with_desired("first", |_, _, _| ()).is_ok());
    model.member("db-shard-2-1").report.info.set("cluster_name", "db");
    is_refused(&mut model, "config.durability");
}

#[test]
fn it_scales_rolls_out_and_refills() {
    let mut model = Model::settled(spec(true));
    for (field, value, servers) in [
        ("shards", json!(4), 12),
        ("replicas", json!(3), 16),
        ("image", json!("second"), 16),
        ("shards", json!(3), 12),
        ("replicas", json!(2), 9),
    ] {
        model.spec[field] = value;
        assert_eq!((model.run().1, named(&model)), (Next::Done, servers));
    }
    let primary = model.observed.primaries().next().unwrap().pod.name.clone();
    model.lose_volume(&primary);
    model.age = 30;
    assert_eq!((model.run().1, named(&model)), (Next::Done, 9));
}

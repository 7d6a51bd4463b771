//! What a spec becomes, and which specs are refused.

use serde_json::{Value, json};

use crate::objects;
use crate::testing::Model;

fn file(model: &mut Model, name: &str) -> String {
    model.with_desired("first", |_, desired, _| String::from_utf8(desired.files[name].clone()).unwrap()).unwrap()
}

fn built(model: &mut Model, image: &str) -> Vec<Value> {
    let owner = json!({"uid": "1"});
    model
        .with_desired(image, |model, desired, secrets| {
            objects::build(desired, secrets, &model.observed, &[], &owner).unwrap()
        })
        .unwrap()
}

#[test]
fn bad_input_is_refused_without_quoting_a_password() {
    let user = |name: &str, rules: &str| json!([{"name": name, "passwordSecret": "absent", "rules": rules}]);
    for (field, value, cause) in [
        ("config", json!({"include": "/etc/passwd"}), "unknown directive"),
        ("config", json!({"hz\nrequirepass hunter2": 1}), "unknown directive"),
        ("config", json!({"save": "1 1\nrequirepass hunter2"}), "control character"),
        ("config", json!({"MasterAuth": "hunter2"}), "managed by the operator"),
        ("config", json!({"slaveof": "a 1"}), "managed by the operator"),
        ("config", json!({"hz": [1]}), "a string or a number"),
        ("config", json!({"appendfsync": "often"}), "invalid directive appendfsync"),
        ("config", json!({"appendonly": false, "save": "60 1"}), "storage needs"),
        ("config", json!({"databases": 2}), "below 16"),
        ("config", json!({"cross-slot": "split"}), "proxy.config"),
        ("config", json!({"durability-min-copies": 3}), "more replicas"),
        ("config", json!({"maxclients": 4}), "at least 100"),
        ("config", json!({"maxmemory": "4mb", "maxmemory-policy": "volatile-lru"}), "uses more"),
        ("users", user("app", "+get"), "does not exist"),
        ("users", user("app", "+get\nuser other hunter2"), "invalid rules"),
        ("users", user("app", ">hunter2"), "passwordSecret"),
        ("users", user("app", "+nonsense"), "+nonsense"),
        ("users", user("app >hunter2", "+get"), "name"),
        ("users", user("system", "+get"), "reserved"),
        ("archive", json!({"url": "s3://key:hunter2@bucket"}), "without credentials"),
        ("restoreFrom", json!({"url": "s3://bucket", "time": "1"}), "new volumes"),
        ("resources", json!({"limits": {"memory": "512m"}}), "at least 32Mi"),
        ("storage", json!({"size": "1Mi"}), "at least 1Gi"),
        ("topology", json!("cluster"), "another topology"),
    ] {
        let mut model = Model::settled(json!({"topology": "sentinel", "storage": {"size": "1Gi"}}));
        model.spec[field] = value;
        let message = model.with_desired("first", |_, _, _| ()).expect_err(cause).message;
        assert!(message.contains(cause) && !message.contains("hunter2"), "{cause}: {message}");
    }
}

#[test]
fn a_value_stays_one_value() {
    let mut model = Model::new(json!({"topology": "standalone", "config": {"proc-title-template": "a\" port 1"}}));
    assert!(file(&mut model, "server.conf").contains("\nproc-title-template \"a\\\" port 1\"\n"));
}

#[test]
fn a_backup_is_restored_once_even_if_the_resource_is_recreated() {
    let mut model = Model::new(
        json!({"topology": "standalone", "storage": {"size": "1Gi"}, "restoreFrom": {"url": "s3://old", "time": "1"}}),
    );
    assert!(file(&mut model, "pod.json").contains("s3://old"));
    model.run();
    model.run();
    (model.observed.sets, model.observed.members, model.secrets) = Default::default();
    assert!(!file(&mut model, "pod.json").contains("s3://old"));
}

#[test]
fn a_new_default_image_changes_no_object() {
    let mut model = Model::settled(json!({"topology": "cluster"}));
    assert_eq!(built(&mut model, "first"), built(&mut model, "second"));
}

#[test]
fn the_pod_template_is_merged_by_name_and_cannot_change_the_selector() {
    let containers = json!([{"name": "server", "tty": true}, {"name": "sidecar"}]);
    let template =
        json!({"metadata": {"labels": {"rubellite.io/instance": "other"}}, "spec": {"containers": containers}});
    let all = built(&mut Model::new(json!({"topology": "standalone", "podTemplate": template})), "first");
    for (kind, name, tty) in [("StatefulSet", "db-shard-0", json!(true)), ("Deployment", "db-proxy", json!(null))] {
        let pod = &objects::find(&all, kind, name).unwrap()["spec"]["template"];
        let containers = &pod["spec"]["containers"];
        assert_eq!(
            json!([containers[0]["image"], containers[0]["tty"], containers[1]["name"]]),
            json!(["first", tty, "sidecar"])
        );
        assert_eq!(pod["metadata"]["labels"]["rubellite.io/instance"], "db");
    }
}

#[test]
fn a_trial_pod_has_the_new_settings_and_nothing_of_the_server() {
    let mut model = Model::settled(
        json!({"topology": "standalone", "storage": {"size": "1Gi"}, "archive": {"url": "s3://backups"}}),
    );
    let before = file(&mut model, "server.conf");
    (model.spec["resources"], model.spec["config"]) = (json!({"requests": {"cpu": 1}}), json!({"databases": 32}));
    model.run();
    assert_eq!(file(&mut model, "server.conf"), before);
    let trial = file(&mut model, "trial.conf");
    assert!(trial.contains("databases 32") && !trial.contains("archive"), "{trial}");
    let all = built(&mut model, "first");
    let pod = &objects::find(&all, "Deployment", "db-trial").unwrap()["spec"]["template"];
    assert_eq!(pod["spec"]["containers"][0]["resources"], model.spec["resources"]);
    assert!(pod["metadata"]["labels"]["rubellite.io/shard"].is_null());
    let volumes = pod["spec"]["volumes"].as_array().unwrap();
    let claimed = volumes.iter().find(|it| it["persistentVolumeClaim"]["claimName"] == "db-shard-0-0").unwrap();
    assert!(!pod["spec"]["containers"].to_string().contains(&claimed["name"].to_string()));
}

#[test]
fn only_the_resource_s_own_objects_are_adopted() {
    let wanted = built(&mut Model::new(json!({"topology": "standalone"})), "first").remove(0);
    for (field, value, is_adopted) in [
        ("ownerReferences", json!([]), true),
        ("ownerReferences", json!([{"uid": "2"}]), false),
        ("labels", json!({}), false),
    ] {
        let mut current = wanted.clone();
        current["metadata"][field] = value;
        assert_eq!(objects::check_owner(&current, &wanted).is_ok(), is_adopted);
    }
}

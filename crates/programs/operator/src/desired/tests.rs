//! What a spec becomes, and which specs are refused.

use serde_json::{Value, json};

use super::access::Access;
use super::secrets::{Secrets, hash};
use crate::objects;
use crate::testing::Model;

fn file(model: &mut Model, name: &str) -> String {
    model.with_desired("first", |_, desired, _| String::from_utf8(desired.files[name].clone()).unwrap()).unwrap()
}

fn built(model: &mut Model, image: &str) -> Vec<Value> {
    let owner = json!({"uid": "1"});
    model
        .with_desired(image, |model, desired, secrets| {
            objects::build(desired, secrets, &model.observed, &[], &owner, &Default::default())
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
        ("commonMetadata", json!({"labels": {"rubellite.io/shard": "1"}}), "set by the operator"),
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

fn pod(model: &mut Model, kind: &str, name: &str) -> Value {
    objects::find(&built(model, "first"), kind, name).unwrap()["spec"]["template"]["spec"].clone()
}

fn access(model: &Model) -> Access {
    let secrets = Secrets::new(&model.observed.names, model.secrets.clone(), [0; 32]);
    Access::new(&serde_json::from_value(model.spec.clone()).unwrap(), &secrets, &model.observed)
}

fn set_secret(model: &mut Model, name: &str, key: &str, value: &str) {
    model.secrets.entry(name.into()).or_default().insert(key.into(), value.into());
}

#[test]
fn a_password_is_delivered_beside_a_faulty_user_and_published_last() {
    let user = json!({"name": "app", "passwordSecret": "app", "rules": "+get"});
    let mut model =
        Model::new(json!({"topology": "sentinel", "users": [user], "passwordSecret": "own", "passwordKey": "key"}));
    set_secret(&mut model, "app", "password", "kept");
    set_secret(&mut model, "own", "key", "first");
    model.run();
    model.secrets.insert("db-connection".into(), access(&model).connection);
    model.secrets.remove("app");
    set_secret(&mut model, "own", "key", "second");
    for (pod, published) in [("db-shard-0-0", "first"), ("db-shard-0-1", "second")] {
        model.member(pod).report.users = vec![access(&model).acl_marker];
        let Access { mounted, connection, problem, .. } = access(&model);
        let users = String::from_utf8_lossy(&mounted["users.acl"]);
        assert_eq!(["kept", "first", "second"].map(|it| users.contains(&hash(it))), [true, false, true]);
        assert!(problem.is_some() && String::from_utf8_lossy(&connection["url"]).contains(published));
    }
}

#[test]
fn directives_about_clients_reach_the_proxies() {
    let config = json!({"TLS-Auth-Clients": true, "timeout": 5, "maxclients": 200, "hz": 20});
    let mut model =
        Model::settled(json!({"topology": "sentinel", "config": config, "proxy": {"config": {"maxclients": 300}}}));
    let name = model.with_desired("first", |_, desired, _| desired.revisions.proxy_file()).unwrap();
    let text = file(&mut model, &name);
    let lines = ["tls-auth-clients yes\n", "timeout 5\n", "maxclients 300\n", "hz"];
    assert_eq!(lines.map(|line| text.contains(line)), [true, true, true, false]);
}

#[test]
fn a_proxy_keeps_its_file_until_the_rollout_has_ended() {
    let mut model = Model::settled(json!({"topology": "standalone"}));
    let name = |model: &mut Model| model.with_desired("first", |_, desired, _| desired.revisions.proxy_file()).unwrap();
    let old = name(&mut model);
    model.spec["proxy"] = json!({"config": {"unixsocket": "/absent/socket"}});
    let new = name(&mut model);
    assert_eq!([&old, &new].map(|it| file(&mut model, it).contains("absent")), [false, true]);
    assert!(pod(&mut model, "Deployment", "db-proxy").to_string().contains(&new));
    model.run();
    assert!(!model.with_desired("first", |_, desired, _| desired.files.contains_key(&old)).unwrap());
}

#[test]
fn servers_with_replicas_get_a_startup_directive_only_after_a_trial() {
    for topology in ["sentinel", "cluster"] {
        let mut model = Model::settled(
            json!({"topology": topology, "config": {"threads": 2}, "resources": {"limits": {"cpu": 8}}}),
        );
        model.spec["config"]["unixsocket"] = json!("/absent/socket");
        assert!(
            !file(&mut model, "server.conf").contains("absent") && file(&mut model, "trial.conf").contains("absent")
        );
        assert_eq!(pod(&mut model, "Deployment", "db-trial")["containers"][0]["resources"], json!({}));
        let (steps, end) = model.run();
        assert_eq!((steps.iter().filter(|step| step.contains("trial")).count(), end), (1, crate::plan::Next::Done));
        assert!(file(&mut model, "server.conf").contains("absent"));
    }
}

#[test]
fn a_role_s_template_reaches_that_role_alone() {
    let archive = json!({"url": "s3://backups", "credentialsSecret": "s3"});
    let mut model = Model::new(json!({"topology": "sentinel", "storage": {"size": "1Gi"}, "archive": archive}));
    set_secret(&mut model, "s3", "key", "value");
    model.run();
    let containers = json!([{"name": "server", "envFrom": [{"configMapRef": {"name": "more"}}]}]);
    model.spec["server"] =
        json!({"podTemplate": {"spec": {"initContainers": [{"name": "chown"}], "containers": containers}}});
    assert!(model.run().0.iter().all(|step| !step.contains("sentinel")));
    let server = pod(&mut model, "StatefulSet", "db-shard-0");
    assert_eq!([&server["initContainers"][0]["name"], &server["initContainers"][1]["name"]], ["chown", "init"]);
    assert_eq!(server["containers"][0]["envFrom"].as_array().unwrap().len(), 2);
    for (kind, name) in [("StatefulSet", "db-sentinel"), ("Deployment", "db-proxy")] {
        assert!(!pod(&mut model, kind, name).to_string().contains("chown"));
    }
}

#[test]
fn a_pod_has_an_empty_dir_only_if_it_needs_one() {
    let mut model = Model::new(json!({"topology": "sentinel", "storage": {"size": "1Gi"}}));
    assert!(!json!(built(&mut model, "first")).to_string().contains("emptyDir"));
    let sidecar = json!({"name": "sidecar", "volumeMounts": [{"name": "tmp", "mountPath": "/shared"}]});
    model.spec["podTemplate"] = json!({"spec": {"containers": [sidecar]}});
    assert_eq!(pod(&mut model, "Deployment", "db-proxy")["volumes"][1], json!({"name": "tmp", "emptyDir": {}}));
}

#[test]
fn the_operator_s_own_template_restarts_no_working_proxy() {
    let mut model = Model::settled(json!({"topology": "standalone"}));
    let existing = built(&mut model, "first");
    let defaults = json!({"spec": {"imagePullSecrets": [{"name": "registry"}], "securityContext": {"fsGroup": null}}});
    for (failure, is_ready) in [(None, true), (Some("ErrImagePull".to_owned()), true), (None, false)] {
        let is_broken = failure.is_some() || !is_ready;
        (model.observed.proxies[0].failure, model.observed.proxies[0].is_ready) = (failure, is_ready);
        let all = model.with_desired("first", |model, desired, secrets| {
            objects::build(desired, secrets, &model.observed, &existing, &json!({}), defaults.as_object().unwrap())
        });
        for (kind, name, is_new) in [("StatefulSet", "db-shard-0", true), ("Deployment", "db-proxy", is_broken)] {
            let text = objects::find(all.as_ref().unwrap(), kind, name).unwrap().to_string();
            assert_eq!([text.contains("registry"), !text.contains("fsGroup")], [is_new; 2]);
        }
    }
}

#[test]
fn only_a_service_that_a_deployment_has_lost_is_created_without_a_valid_spec() {
    let mut model = Model::settled(json!({"topology": "standalone"}));
    let mut existing = built(&mut model, "first");
    let at = existing.iter().position(|it| it["kind"] == "Service" && it["metadata"]["name"] == "db").unwrap();
    let (lost, spec) = (existing.remove(at), serde_json::from_value(model.spec.clone()).unwrap());
    let secrets = Secrets::new(&model.observed.names, model.secrets.clone(), [0; 32]);
    let missing =
        |model: &Model| objects::lost_services(&spec, &secrets, &model.observed, &existing, &json!({"uid": "1"}));
    assert_eq!(missing(&model), [lost]);
    model.observed.sets.clear();
    assert!(missing(&model).is_empty());
}

//! The Kubernetes objects of a resource, and which of them must be applied.

mod pod;

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use self::pod::selector;
use crate::desired::Desired;
use crate::desired::secrets::{Secrets, hash};
use crate::names::{self, Group, METRICS_PORT, Names, PORT, SYSTEM_USER};
use crate::observed::{Observed, items, label, name, text};
use crate::problem::{Cause::Conflict, Problem};
use crate::resource::Files;

/// All objects, the Secrets first. `existing` are those that the resource has now, and `owner` is a reference to it.
pub fn build(
    desired: &Desired<'_>,
    secrets: &Secrets,
    observed: &Observed,
    existing: &[Value],
    owner: &Value,
) -> Result<Vec<Value>, Problem> {
    let names = &observed.names;
    let all = json!({names::INSTANCE: names.resource});
    let object = |kind: &str, name: &str, labels: &Value, (key, body): (&str, Value)| {
        let annotations = json!({names::APPLIED: hash(format!("{}{body}", secrets.system_password))[..16]});
        json!({"kind": kind, "metadata": {"name": name, "labels": labels, "annotations": annotations, "ownerReferences": [owner]}, key: body})
    };
    let secret = |suffix, files: Files| {
        let data = files.into_iter().map(|(key, bytes)| (key, json!(ByteString(bytes))));
        object("Secret", &names.with(suffix), &all, ("data", data.collect()))
    };
    let budget = |name: &str, labels: &Value| {
        object(
            "PodDisruptionBudget",
            name,
            labels,
            ("spec", json!({"maxUnavailable": 1, "selector": {"matchLabels": labels}})),
        )
    };
    let (proxies, ports) = (selector(names, None), json!([{"name": "redis", "port": PORT}]));
    let mut members = all.clone();
    members[names::TOPOLOGY] = json!(observed.topology);
    let headless = json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": members, "ports": ports});
    let mut objects = vec![
        secret("config", desired.files.clone()),
        secret("system", connection(desired, names, SYSTEM_USER, secrets.system_password.as_bytes())),
        secret("connection", connection(desired, names, "default", secrets.key(&secrets.connection, "password")?)),
        object("NetworkPolicy", &names.resource, &all, ("spec", policy(&members, &all))),
        object("Service", &names.with("pods"), &all, ("spec", headless)),
        object("Service", &names.resource, &all, ("spec", json!({"selector": proxies, "ports": ports}))),
        object("Deployment", &names.with("proxy"), &proxies, ("spec", deployment(desired, names))),
        budget(&names.with("proxy"), &proxies),
    ];
    for (&group, &size) in &desired.sets {
        let (name, labels) = (names.set(group), selector(names, Some(group)));
        let current = find(existing, "StatefulSet", &name);
        if current.is_none() || desired.is_proven(observed) && !desired.trials.held.contains(&group) {
            objects.push(object(
                "StatefulSet",
                &name,
                &labels,
                ("spec", stateful_set(desired, names, group, size, current)),
            ));
        }
        objects.push(budget(&name, &labels));
    }
    if let Some(group) = desired.trials.current.filter(|_| desired.is_proven(observed)) {
        let labels = json!({names::INSTANCE: names.resource, names::COMPONENT: "trial"});
        let claim = observed.live_claims().find(|claim| (claim.group, claim.ordinal) == (group, 0));
        let template = pod::trial(desired, names, group, claim.map(|claim| claim.name.as_str()));
        let spec = json!({"replicas": 1, "selector": {"matchLabels": labels}, "strategy": {"type": "Recreate"}, "template": template});
        objects.push(object("Deployment", &names.with("trial"), &labels, ("spec", spec)));
    }
    Ok(objects)
}

fn connection(desired: &Desired<'_>, names: &Names, user: &str, password: &[u8]) -> Files {
    let (scheme, host) =
        (if desired.spec.tls.is_some() { "rediss" } else { "redis" }, names.service_host(&names.resource));
    let escape =
        |byte: &u8| if byte.is_ascii_alphanumeric() { char::from(*byte).to_string() } else { format!("%{byte:02X}") };
    let url = format!("{scheme}://{user}:{}@{host}:{PORT}", password.iter().map(escape).collect::<String>());
    let texts = [("url", url), ("host", host), ("port", PORT.to_string()), ("username", user.to_owned())];
    let mut files = Files::from(texts.map(|(key, text)| (key.to_owned(), text.into_bytes())));
    files.insert("password".to_owned(), password.to_vec());
    files
}

/// The cluster bus has no password, so only the resource's own pods reach it. Policies add up, so this one leaves the proxies, and
/// with them all access by clients, to the namespace's own policies.
fn policy(members: &Value, all: &Value) -> Value {
    let operator = json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/name": "rubellite-operator"}}});
    json!({
        "podSelector": {"matchLabels": members},
        "ingress": [
            {"from": [{"podSelector": {"matchLabels": all}}]},
            {"from": [operator], "ports": [{"port": PORT, "protocol": "TCP"}]},
            {"ports": [{"port": METRICS_PORT, "protocol": "TCP"}]},
        ],
    })
}

fn deployment(desired: &Desired<'_>, names: &Names) -> Value {
    json!({
        "replicas": desired.proxies(),
        "selector": {"matchLabels": selector(names, None)},
        "strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
        "template": pod::template(desired, names, None),
    })
}

fn stateful_set(desired: &Desired<'_>, names: &Names, group: Group, size: usize, current: Option<&Value>) -> Value {
    let mut set = json!({
        "replicas": size,
        "serviceName": names.with("pods"),
        "podManagementPolicy": "Parallel",
        "updateStrategy": {"type": "OnDelete"},
        "selector": {"matchLabels": selector(names, Some(group))},
        "template": pod::template(desired, names, Some(group)),
    });
    set["template"]["metadata"]["labels"][names::TOPOLOGY] = json!(desired.spec.topology);
    if group != Group::Sentinels {
        set["template"]["metadata"]["annotations"][names::TRIED] = json!(desired.revisions.tried);
    }
    if let Some(storage) = &desired.spec.storage {
        // The template is immutable, so the planner grows the claims themselves.
        let fixed = current
            .and_then(|set| set.pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage")?.as_str());
        let size = fixed.unwrap_or(if group == Group::Sentinels { "1Gi" } else { &storage.size });
        set["volumeClaimTemplates"] = json!([{
            "metadata": {"name": "data", "labels": {names::TOPOLOGY: desired.spec.topology}},
            "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": storage.storage_class_name, "resources": {"requests": {"storage": size}}},
        }]);
    }
    set
}

pub fn find<'a>(objects: &'a [Value], kind: &str, wanted: &str) -> Option<&'a Value> {
    objects.iter().find(|object| object["kind"] == kind && name(object) == wanted)
}

/// An object with the resource's label and no other owner is adopted. Any other is never overwritten.
pub fn check_owner(current: &Value, wanted: &Value) -> Result<(), Problem> {
    let owner = &wanted["metadata"]["ownerReferences"][0]["uid"];
    let has_no_other = items(&current["metadata"]["ownerReferences"]).all(|it| it["uid"] == *owner);
    let is_ours = has_no_other && label(current, names::INSTANCE) == label(wanted, names::INSTANCE);
    Conflict
        .unless(is_ours, format!("the {} {} exists and belongs to something else", text(&wanted["kind"]), name(wanted)))
}

/// Whether an object has every wanted field. The API server adds defaults, and omits empty values.
pub fn contains(current: &Value, wanted: &Value) -> bool {
    match wanted {
        Value::Object(fields) => fields.iter().all(|(key, value)| contains(&current[key], value)),
        Value::Array(items) => items.iter().enumerate().all(|(at, item)| contains(&current[at], item)),
        _ => current == wanted,
    }
}

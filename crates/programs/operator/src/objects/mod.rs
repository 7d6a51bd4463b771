//! The Kubernetes objects of a resource, and which of them must be applied.

mod overlay;
pub mod pod;

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use self::overlay::merge;
use self::pod::selector;
use crate::desired::Desired;
use crate::desired::secrets::{Secrets, hash};
use crate::names::{self, Group, METRICS_PORT, Names, PORT};
use crate::observed::{Observed, items, label, name, text};
use crate::problem::{Cause::Conflict, Problem};
use crate::resource::{Files, Object, Spec};

/// What the metadata of all of a resource's objects derive from.
struct Common<'a> {
    spec: &'a Spec,
    secrets: &'a Secrets,
    owner: &'a Value,
}

impl Common<'_> {
    /// `own` is further metadata of this object.
    fn object(&self, kind: &str, name: &str, labels: &Value, own: &Value, (key, body): (&str, Value)) -> Value {
        let common = json!(self.spec.common_metadata.clone().unwrap_or_default());
        let mut metadata =
            json!({"name": name, "labels": {names::APPLICATION: "rubellite"}, "ownerReferences": [self.owner]});
        let applied = hash(format!("{}{common}{own}{body}", self.secrets.system_password));
        for overlay in [&common, own, &json!({"labels": labels, "annotations": {names::APPLIED: applied[..16]}})] {
            merge(&mut metadata, overlay);
        }
        json!({"kind": kind, "metadata": metadata, key: body})
    }
}

/// All objects, the Secrets first. `existing` are those that the resource has now, and `owner` is a reference to it.
/// `defaults` is the operator's pod template for all resources.
pub fn build(
    desired: &Desired<'_>,
    secrets: &Secrets,
    observed: &Observed,
    existing: &[Value],
    owner: &Value,
    defaults: &Object,
) -> Vec<Value> {
    let names = &observed.names;
    let all = json!({names::INSTANCE: names.resource});
    let common = Common { spec: desired.spec, secrets, owner };
    let object = |kind: &str, name: &str, labels: &Value, body| common.object(kind, name, labels, &json!({}), body);
    let secret = |suffix, files| object("Secret", &names.with(suffix), &all, ("data", secret_data(files)));
    let budget = |name: &str, labels: &Value| {
        object(
            "PodDisruptionBudget",
            name,
            labels,
            ("spec", json!({"maxUnavailable": 1, "selector": {"matchLabels": labels}})),
        )
    };
    let (proxies, [headless, service]) = (selector(names, None), services(&common, observed));
    let (recorded, deployment) =
        deployment(desired, observed, defaults, find(existing, "Deployment", &names.with("proxy")));
    let mut objects = vec![
        secret("config", &desired.files),
        secret("system", &desired.access.system),
        secret("connection", &desired.access.connection),
        object("NetworkPolicy", &names.resource, &all, ("spec", policy(&members(observed), &all))),
        headless,
        service,
        common.object(
            "Deployment",
            &names.with("proxy"),
            &proxies,
            &json!({"annotations": {names::TEMPLATE: recorded}}),
            ("spec", deployment),
        ),
        budget(&names.with("proxy"), &proxies),
    ];
    objects.retain(|object| object["kind"] != "NetworkPolicy" || desired.spec.network_policy != Some(false));
    for (&group, &size) in &desired.sets {
        let (name, labels) = (names.set(group), selector(names, Some(group)));
        let current = find(existing, "StatefulSet", &name);
        if current.is_none() || desired.is_proven(observed) && !desired.trials.held.contains(&group) {
            objects.push(object(
                "StatefulSet",
                &name,
                &labels,
                ("spec", stateful_set(desired, names, defaults, group, size, current)),
            ));
        }
        objects.push(budget(&name, &labels));
    }
    if let Some(group) = desired.trials.current.filter(|_| desired.is_proven(observed)) {
        let labels = json!({names::INSTANCE: names.resource, names::COMPONENT: "trial"});
        let claim = observed.live_claims().find(|claim| (claim.group, claim.ordinal) == (group, 0));
        let template = pod::trial(desired, names, defaults, group, claim.map(|claim| claim.name.as_str()));
        let spec = json!({"replicas": 1, "selector": {"matchLabels": labels}, "strategy": {"type": "Recreate"}, "template": template});
        objects.push(object("Deployment", &names.with("trial"), &labels, ("spec", spec)));
    }
    objects
}

/// The labels that select the servers and the Sentinels.
fn members(observed: &Observed) -> Value {
    json!({names::INSTANCE: observed.names.resource, names::TOPOLOGY: observed.topology})
}

/// The headless Service, and that of the clients.
fn services(common: &Common<'_>, observed: &Observed) -> [Value; 2] {
    let names = &observed.names;
    let (all, ports) = (json!({names::INSTANCE: names.resource}), json!([{"name": "redis", "port": PORT}]));
    let headless =
        json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": members(observed), "ports": ports});
    let overlay = common.spec.service_template.clone().unwrap_or_default();
    let mut service = json!({"ports": ports});
    merge(&mut service, &Value::Object(overlay.spec));
    service["selector"] = selector(names, None);
    let own = json!(overlay.metadata.unwrap_or_default());
    [
        common.object("Service", &names.with("pods"), &all, &json!({}), ("spec", headless)),
        common.object("Service", &names.resource, &all, &own, ("spec", service)),
    ]
}

/// The Services that a running deployment lacks. It needs them even while the rest of the spec cannot be applied.
pub fn lost_services(
    spec: &Spec,
    secrets: &Secrets,
    observed: &Observed,
    existing: &[Value],
    owner: &Value,
) -> Vec<Value> {
    let is_lost = |service: &Value| !observed.sets.is_empty() && find(existing, "Service", name(service)).is_none();
    services(&Common { spec, secrets, owner }, observed).into_iter().filter(is_lost).collect()
}

/// The merge patches that give pods and claims the common labels and annotations without a restart, each with its
/// object. A claim that a person has created also gets the labels of the StatefulSet's own, by which it is found when
/// that is gone.
pub fn relabel<'a>(spec: &Spec, names: &Names, existing: &'a [Value]) -> Vec<(&'a Value, Value)> {
    let patch = |object: &'a Value| {
        let mut metadata = json!(spec.common_metadata.clone().unwrap_or_default());
        if let Some((group, _)) = names.owner_of_claim(name(object)) {
            let mut labels = selector(names, Some(group));
            labels[names::TOPOLOGY] = json!(spec.topology);
            merge(&mut metadata, &json!({"labels": labels}));
        }
        (object, json!({"metadata": metadata}))
    };
    let indirect = existing.iter().filter(|it| it["kind"] == "Pod" || it["kind"] == "PersistentVolumeClaim");
    indirect.map(patch).filter(|(object, patch)| !contains(object, patch)).collect()
}

pub fn secret_data(files: &Files) -> Value {
    files.iter().map(|(key, bytes)| (key, json!(ByteString(bytes.clone())))).collect()
}

/// The cluster bus has no password, so only the resource's own pods reach it. Policies add up, so this one leaves the proxies, and
/// with them all access by clients, to the namespace's own policies.
fn policy(members: &Value, all: &Value) -> Value {
    let operator =
        json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {names::APPLICATION: "rubellite-operator"}}});
    json!({
        "podSelector": {"matchLabels": members},
        "ingress": [
            {"from": [{"podSelector": {"matchLabels": all}}]},
            {"from": [operator], "ports": [{"port": PORT, "protocol": "TCP"}]},
            {"ports": [{"port": METRICS_PORT, "protocol": "TCP"}]},
        ],
    })
}

/// The proxies' Deployment, with its annotation [`names::TEMPLATE`].
///
/// Any change of the template replaces the proxies and disconnects their clients. So while they work and their revision stays, they keep
/// a template that this operator would write differently.
fn deployment(
    desired: &Desired<'_>,
    observed: &Observed,
    defaults: &Object,
    current: Option<&Value>,
) -> (String, Value) {
    let mut template = pod::template(desired, &observed.names, defaults, None);
    let mut digest = hash(template.to_string())[..16].to_owned();
    let is_failing = observed.proxy_failure.is_some() || observed.proxies.iter().any(|pod| pod.failure.is_some());
    let is_serving = observed.proxies.iter().any(|pod| pod.is_ready);
    if let Some(current) = current.filter(|_| is_serving && !is_failing) {
        let (recorded, old) =
            (text(&current["metadata"]["annotations"][names::TEMPLATE]), &current["spec"]["template"]);
        if recorded != digest && old["metadata"]["annotations"][names::REVISION] == desired.revisions.proxy {
            (digest, template) = (recorded.to_owned(), old.clone());
        }
    }
    let spec = json!({
        "replicas": desired.proxies(),
        "selector": {"matchLabels": selector(&observed.names, None)},
        "strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
        "template": template,
    });
    (digest, spec)
}

fn stateful_set(
    desired: &Desired<'_>,
    names: &Names,
    defaults: &Object,
    group: Group,
    size: usize,
    current: Option<&Value>,
) -> Value {
    let mut set = json!({
        "replicas": size,
        "serviceName": names.with("pods"),
        "podManagementPolicy": "Parallel",
        "updateStrategy": {"type": "OnDelete"},
        "selector": {"matchLabels": selector(names, Some(group))},
        "template": pod::template(desired, names, defaults, Some(group)),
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
            "metadata": {"name": names::CLAIM, "labels": {names::TOPOLOGY: desired.spec.topology}},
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

//! Pod templates. They satisfy the `restricted` Pod Security Standard.

use serde_json::{Value, json};

use crate::desired::Desired;
use crate::names::{self, Group, METRICS_PORT, MOUNT, Names, PORT};
use crate::resource::{Resources, Topology};

const CONTAINERS: [&str; 4] = ["init", "server", "sentinel", "proxy"];
const HOSTNAME: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

/// The labels that select a group's pods, or the proxies.
pub fn selector(names: &Names, group: Option<Group>) -> Value {
    let mut labels = json!({names::INSTANCE: names.resource, names::COMPONENT: component(group)});
    if let Some(Group::Shard(index)) = group {
        labels[names::SHARD] = index.to_string().into();
    }
    labels
}

fn component(group: Option<Group>) -> &'static str {
    match group {
        Some(Group::Shard(_)) => "server",
        Some(Group::Sentinels) => "sentinel",
        None => "proxy",
    }
}

pub fn template(desired: &Desired<'_>, names: &Names, group: Option<Group>) -> Value {
    let labels = selector(names, group);
    let apart = |weight: u8, key| json!({"weight": weight, "podAffinityTerm": {"topologyKey": key, "labelSelector": {"matchLabels": labels}}});
    let peers = json!({"matchLabels": {names::INSTANCE: names.resource, names::COMPONENT: component(group)}});
    let mut volumes = vec![
        json!({"name": "config", "secret": {"secretName": names.with("config")}}),
        json!({"name": "tmp", "emptyDir": {}}),
    ];
    if group.is_none() || desired.spec.storage.is_none() {
        volumes.push(json!({"name": "data", "emptyDir": {}}));
    }
    let mut pod = json!({
        "metadata": {
            "labels": {"app.kubernetes.io/name": "rubellite"},
            "annotations": {
                "prometheus.io/scrape": "true", "prometheus.io/port": METRICS_PORT.to_string(),
                "kubectl.kubernetes.io/default-container": component(group),
            },
        },
        "spec": {
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 120,
            "securityContext": {"runAsNonRoot": true, "fsGroup": 999, "seccompProfile": {"type": "RuntimeDefault"}},
            "affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [apart(100, HOSTNAME), apart(50, ZONE)]}},
            "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": HOSTNAME, "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": peers}],
            "volumes": volumes,
            "initContainers": Vec::from_iter(group.map(|group| init(desired, names, group))),
            "containers": [main(desired, group)],
        },
    });
    let mut overlay = Value::Object(desired.spec.pod_template.clone());
    for list in ["/spec/containers", "/spec/initContainers"] {
        let is_here = |name: &str| name == component(group) || name == "init" && group.is_some();
        if let Some(Value::Array(containers)) = overlay.pointer_mut(list) {
            containers.retain(|container| CONTAINERS.iter().all(|name| container["name"] != *name || is_here(name)));
        }
    }
    merge(&mut pod, &overlay);
    let revision = group.map_or(desired.revisions.proxy.as_str(), |group| desired.revision(group));
    merge(&mut pod, &json!({"metadata": {"labels": labels, "annotations": {names::REVISION: revision}}}));
    pod
}

/// A shard's template, changed to run an empty server that no Service or disruption budget selects.
pub fn trial(desired: &Desired<'_>, names: &Names, group: Group, claim: Option<&str>) -> Value {
    let mut volumes = vec![json!({"name": "data", "emptyDir": {}})];
    // No container mounts the claim. It confines the pod to the nodes that can reach the server's volume.
    volumes.extend(claim.map(|name| json!({"name": "placement", "persistentVolumeClaim": {"claimName": name}})));
    let changes = json!({
        "metadata": {
            "labels": {names::COMPONENT: "trial", names::SHARD: null},
            "annotations": {names::REVISION: desired.revisions.trial(names, group), "prometheus.io/scrape": null},
        },
        "spec": {
            "terminationGracePeriodSeconds": 1,
            // It must not preempt the server.
            "priorityClassName": null,
            "volumes": volumes,
            "initContainers": [{"name": "init", "command": ["rubellite", "--version"]}],
            "containers": [{"name": "server", "command": ["rubellite", "server", format!("{MOUNT}/trial.conf")]}],
        },
    });
    let mut pod = template(desired, names, Some(group));
    merge(&mut pod, &changes);
    pod
}

fn container(
    desired: &Desired<'_>,
    group: Option<Group>,
    name: &str,
    command: &[&str],
    credentials: Option<&String>,
) -> Value {
    let spec = desired.spec;
    let resources = match group {
        Some(Group::Shard(_)) => spec.resources.as_ref(),
        Some(Group::Sentinels) => spec.sentinel.as_ref().and_then(|it| it.resources.as_ref()),
        None => spec.proxy.as_ref().and_then(|it| it.resources.as_ref()),
    };
    let field = |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    // A Secret that was deleted must not keep a server from restarting.
    let credentials = credentials.filter(|_| matches!(group, Some(Group::Shard(_))));
    json!({
        "name": name,
        "image": desired.image,
        "command": command,
        "workingDir": "/data",
        "env": [field("POD_NAME", "metadata.name"), field("POD_IP", "status.podIP")],
        "envFrom": Vec::from_iter(credentials.map(|name| json!({"secretRef": {"name": name, "optional": true}}))),
        "resources": resources.unwrap_or(&Resources::default()),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [{"name": "data", "mountPath": "/data"}, {"name": "tmp", "mountPath": "/tmp"}, {"name": "config", "mountPath": MOUNT}],
    })
}

fn init(desired: &Desired<'_>, names: &Names, group: Group) -> Value {
    let command = ["rubellite", "pod-init", &names.host("$(POD_NAME)"), MOUNT, "/data"];
    container(desired, Some(group), "init", &command, desired.spec.restore_secret())
}

fn main(desired: &Desired<'_>, group: Option<Group>) -> Value {
    let file = if group.is_some() { "/data/rubellite.conf".to_owned() } else { format!("{MOUNT}/proxy.conf") };
    let mut command = vec!["rubellite", component(group), &file];
    if group.is_some() && desired.spec.topology == Topology::Cluster {
        command.extend(["--cluster-announce-ip", "$(POD_IP)"]);
    }
    let probe = |path, period: u32, failures: u32| json!({"httpGet": {"path": path, "port": METRICS_PORT}, "periodSeconds": period, "timeoutSeconds": 5, "failureThreshold": failures});
    let mut main = container(desired, group, component(group), &command, desired.spec.archive_secret());
    main["ports"] =
        json!([{"name": "redis", "containerPort": PORT}, {"name": "metrics", "containerPort": METRICS_PORT}]);
    // With `archive-restore-on-start`, a server listens only after its restore.
    main["startupProbe"] = probe("/healthz", 1, 3600);
    main["livenessProbe"] = probe("/healthz", 10, 6);
    // A proxy holds requests during a failover, so it stays in the Service that long.
    main["readinessProbe"] = probe("/readyz", 2, if group.is_some() { 2 } else { 15 });
    let delay = match group {
        // New connections arrive until every node has removed the endpoint.
        None => 5,
        // A drain stops a primary and a Sentinel together, and that Sentinel may be elected to lead the handover.
        Some(Group::Sentinels) => 10,
        Some(Group::Shard(_)) => return main,
    };
    main["lifecycle"] = json!({"preStop": {"sleep": {"seconds": delay}}});
    main
}

/// Merges objects by key, and lists of named objects by name. Any other value is replaced, and `null` removes one.
fn merge(base: &mut Value, overlay: &Value) {
    match (base, overlay) {
        (Value::Object(base), Value::Object(overlay)) => {
            overlay.iter().for_each(|(key, value)| merge(base.entry(key).or_insert(Value::Null), value));
            base.retain(|_, value| !value.is_null());
        }
        (Value::Array(base), Value::Array(overlay))
            if base.iter().chain(overlay).all(|item| item["name"].is_string()) =>
        {
            for item in overlay {
                match base.iter_mut().find(|known| known["name"] == item["name"]) {
                    Some(known) => merge(known, item),
                    None => base.push(item.clone()),
                }
            }
        }
        (base, overlay) => *base = overlay.clone(),
    }
}

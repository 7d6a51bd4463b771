//! Pod templates. They satisfy the `restricted` Pod Security Standard.

use serde_json::{Value, json};

use super::overlay::merge;
use crate::desired::{Desired, upstream};
use crate::names::{self, Group, METRICS_PORT, MOUNT, Names, PORT, ZONE};
use crate::observed::items;
use crate::resource::{Object, Resources, Topology};

const CONTAINERS: [&str; 4] = ["init", "server", "sentinel", "proxy"];
const HOSTNAME: &str = "kubernetes.io/hostname";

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

/// `defaults` is the operator's template for all resources.
pub fn template(desired: &Desired<'_>, names: &Names, defaults: &Object, group: Option<Group>) -> Value {
    let labels = selector(names, group);
    let apart = |weight: u8, key| json!({"weight": weight, "podAffinityTerm": {"topologyKey": key, "labelSelector": {"matchLabels": labels}}});
    let peers = json!({"matchLabels": {names::INSTANCE: names.resource, names::COMPONENT: component(group)}});
    let spec = desired.spec;
    let overlays: Vec<&Object> = [defaults, &spec.pod_template].into_iter().chain(spec.role_template(group)).collect();
    let mut volumes = vec![json!({"name": "config", "secret": {"secretName": names.with("config")}})];
    // `kubectl drain` refuses a pod with an emptyDir, so a pod has one only for a cache's files, or if the user's settings refer to it.
    let settings = json!([overlays, spec.config, spec.proxy, spec.archive]).to_string();
    let is_cache = group.is_some() && spec.storage.is_none();
    let needs = [
        ("tmp", is_cache || settings.contains("tmp")),
        ("data", is_cache || group.is_none() && settings.contains(r#""data""#)),
    ];
    let scratch: Vec<&str> = needs.into_iter().filter(|(_, is_needed)| *is_needed).map(|(name, _)| name).collect();
    volumes.extend(scratch.iter().map(|name| json!({"name": name, "emptyDir": {}})));
    let mut pod = json!({
        "metadata": {
            "labels": {names::APPLICATION: "rubellite"},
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
            "affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [apart(20, HOSTNAME), apart(100, ZONE)]}},
            // With a lower skew, an even spread would outweigh another zone.
            "topologySpreadConstraints": [{"maxSkew": 3, "topologyKey": HOSTNAME, "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": peers}],
            "volumes": volumes,
            "initContainers": Vec::from_iter(group.map(|group| init(desired, names, group))),
            "containers": [main(desired, names, group)],
        },
    });
    let is_evictable = !is_cache || spec.shard_size() > 1;
    if is_evictable && !scratch.is_empty() {
        pod["metadata"]["annotations"]["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"] =
            scratch.join(",").into();
    }
    for list in ["containers", "initContainers"] {
        for container in pod["spec"][list].as_array_mut().into_iter().flatten() {
            let has_data = group.is_some() || scratch.contains(&"data");
            let mounts =
                [("data", "/data", has_data), ("tmp", "/tmp", scratch.contains(&"tmp")), ("config", MOUNT, true)];
            let mounts = mounts.into_iter().filter(|(.., exists)| *exists);
            container["volumeMounts"] =
                mounts.map(|(name, path, _)| json!({"name": name, "mountPath": path})).collect();
            if !scratch.contains(&"tmp") {
                merge(
                    container,
                    &json!({"env": [{"name": "TMPDIR", "value": if has_data { "/data" } else { "/dev/shm" }}]}),
                );
            }
        }
    }
    let mut init_order = Vec::new();
    for overlay in overlays {
        let mut overlay = Value::Object(overlay.clone());
        for list in ["/spec/containers", "/spec/initContainers"] {
            let is_here = |name: &str| name == component(group) || name == "init" && group.is_some();
            if let Some(Value::Array(containers)) = overlay.pointer_mut(list) {
                containers
                    .retain(|container| CONTAINERS.iter().all(|name| container["name"] != *name || is_here(name)));
            }
        }
        init_order.extend(items(&overlay["spec"]["initContainers"]).map(|it| it["name"].clone()));
        merge(&mut pod, &overlay);
    }
    // `init` needs the volume and the network, which the user's init containers may prepare. It is last unless a template places it.
    if let Some(Value::Array(containers)) = pod.pointer_mut("/spec/initContainers") {
        containers.sort_by_key(|it| init_order.iter().position(|name| *name == it["name"]).unwrap_or(usize::MAX));
    }
    merge(&mut pod, &json!({"metadata": spec.common_metadata.clone().unwrap_or_default()}));
    let revision = group.map_or(desired.revisions.proxy.as_str(), |group| desired.revision(group));
    merge(&mut pod, &json!({"metadata": {"labels": labels, "annotations": {names::REVISION: revision}}}));
    pod
}

/// A shard's template, changed to run an empty server that no Service or disruption budget selects.
pub fn trial(desired: &Desired<'_>, names: &Names, defaults: &Object, group: Group, claim: Option<&str>) -> Value {
    let needs_room = desired.spec.shard_size() == 1;
    let mut volumes = vec![json!({"name": "data", "emptyDir": {}})];
    // No container mounts the claim. It confines the pod to the nodes that can reach the server's volume.
    volumes.extend(
        claim
            .filter(|_| needs_room)
            .map(|name| json!({"name": "placement", "persistentVolumeClaim": {"claimName": name}})),
    );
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
    let mut pod = template(desired, names, defaults, Some(group));
    merge(&mut pod, &changes);
    if !needs_room {
        // A proxy's resources are small, and the namespace's quota and limits admit them.
        let small = template(desired, names, defaults, None)["spec"]["containers"][0]["resources"].take();
        for resources in [Value::Null, small] {
            let one = |name| json!([{"name": name, "resources": resources}]);
            merge(&mut pod, &json!({"spec": {"initContainers": one("init"), "containers": one("server")}}));
        }
        merge(&mut pod, &json!({"spec": {"affinity": {"podAntiAffinity": null}, "topologySpreadConstraints": null}}));
    }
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
        "env": [field("POD_NAME", "metadata.name"), field("POD_NAMESPACE", "metadata.namespace"), field("POD_IP", "status.podIP")],
        "envFrom": Vec::from_iter(credentials.map(|name| json!({"secretRef": {"name": name, "optional": true}}))),
        "resources": resources.unwrap_or(&Resources::default()),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
    })
}

fn init(desired: &Desired<'_>, names: &Names, group: Group) -> Value {
    let command = ["rubellite", "pod-init", &names.in_own_namespace().host("$(POD_NAME)"), MOUNT, "/data"];
    container(desired, Some(group), "init", &command, desired.state.init_secret(desired.spec))
}

fn main(desired: &Desired<'_>, names: &Names, group: Option<Group>) -> Value {
    let file = if group.is_some() {
        "/data/rubellite.conf".to_owned()
    } else {
        format!("{MOUNT}/{}", desired.revisions.proxy_file())
    };
    let seeds = upstream(desired.spec, &names.in_own_namespace());
    let mut command = vec!["rubellite", component(group), &file];
    command.extend(["--upstream", &seeds].into_iter().filter(|_| group.is_none()));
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

//! What Kubernetes and the servers report about one resource. Roles come only from the servers.

use std::collections::BTreeMap;

use cluster_admin::planner::Report;
use discovery::{Fields, Node, ServingState};
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::domain::{self, Lookup};
use crate::names::{self, Group, Names};
use crate::resource::Topology;

#[derive(Clone, Debug)]
pub struct Observed {
    pub names: Names,
    /// The resource's. A copy or a recreated one has another.
    pub uid: String,
    pub topology: Topology,
    /// A Service that does not exist.
    pub missing_service: Option<String>,
    /// The size of each StatefulSet.
    pub sets: BTreeMap<Group, usize>,
    /// Whether the StatefulSet controller has seen the newest templates.
    pub are_sets_current: bool,
    /// The annotation [`names::TRIED`] of each StatefulSet.
    pub tried: BTreeMap<Group, String>,
    /// Servers and Sentinels.
    pub members: Vec<Member>,
    pub proxies: Vec<Pod>,
    /// Why the Deployment cannot create a proxy.
    pub proxy_failure: Option<String>,
    pub trial: Option<Trial>,
    pub claims: Vec<Claim>,
    /// From the operator's state: some volume has had data.
    pub had_volumes: bool,
    /// The `INFO` of the source of a migration, or why it cannot be had.
    pub source: Option<Result<Fields, String>>,
    /// Why Kubernetes does not create a missing pod, or does not bind a claim.
    pub refusal: Option<String>,
    /// Why the last pass has refused the image of this spec.
    pub refused_image: Option<String>,
    pub expiry: Option<Expiry>,
    /// The configured domain, and those of the pods.
    pub domains: BTreeMap<String, Lookup>,
}

/// The end of the pods' certificate, if it is near.
#[derive(Clone, Debug)]
pub struct Expiry {
    pub message: String,
    pub has_passed: bool,
}

/// The Deployment of a trial pod.
#[derive(Clone, Debug)]
pub struct Trial {
    pub pods: Vec<Pod>,
    /// Why it cannot create a pod.
    pub failure: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Pod {
    pub name: String,
    pub uid: String,
    pub ip: String,
    pub node: String,
    /// Empty if unknown.
    pub zone: String,
    pub revision: String,
    /// That of the server or Sentinel.
    pub image: String,
    /// Whether `kubectl rollout restart` was run on its StatefulSet after the pod was created.
    pub is_restart_due: bool,
    /// Whether its StatefulSet would now create it differently. No revision covers the operator's options.
    pub has_old_template: bool,
    /// That of its host name; empty for a proxy.
    pub domain: String,
    /// That of the server's container; empty if it has none.
    pub memory_limit: String,
    /// In Unix seconds.
    pub created: u64,
    pub is_terminating: bool,
    /// Kubernetes has lost contact with its node.
    pub is_node_lost: bool,
    /// `pod-init` is waiting or failing.
    pub is_initializing: bool,
    pub is_running: bool,
    /// Its startup probe has succeeded.
    pub has_started: bool,
    pub is_ready: bool,
    /// Why it cannot start.
    pub failure: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Member {
    pub pod: Pod,
    pub group: Group,
    pub ordinal: usize,
    /// Empty if it has not answered. It has the functions of a primary while a shard [may lack them](Observed::may_lack_functions),
    /// and the keys by slot in a shard that is to be removed.
    pub report: Report,
}

#[derive(Clone, Debug)]
pub struct Claim {
    pub name: String,
    pub group: Group,
    pub ordinal: usize,
    /// Unknown for a claim that a person has created.
    pub topology: Option<Topology>,
    /// What it requests.
    pub size: String,
    /// What its volume has, once it is bound.
    pub capacity: Option<String>,
    pub origin: Option<String>,
    /// It has the annotation [`names::START_EMPTY`].
    pub may_start_empty: bool,
    /// It has the annotation [`names::SAFE_DEFAULTS`].
    pub has_safe_defaults: bool,
    pub is_terminating: bool,
}

impl Member {
    pub fn answers(&self) -> bool {
        !self.report.info.is_empty()
    }

    pub fn is_primary(&self) -> bool {
        self.report.info.is("role", "master")
    }

    pub fn is_serving(&self) -> bool {
        self.report.info.serving_state() == Some(ServingState::Open)
    }

    /// Its own line of `CLUSTER NODES`.
    pub fn node(&self) -> Option<&Node> {
        self.report.node()
    }

    pub fn slots(&self) -> usize {
        self.node().map_or(0, |node| node.slots.len())
    }
}

impl Observed {
    /// From the resource's objects, before any server has been asked.
    pub fn new(names: Names, uid: String, topology: Topology, objects: &[Value]) -> Observed {
        let of = |kind| objects.iter().filter(move |object| object["kind"] == kind);
        let size = |set: &Value| Some((group(set)?, set["spec"]["replicas"].as_u64()? as usize));
        let member = |object| {
            let restarted = |pod: &Value| pod["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"].clone();
            let set = of("StatefulSet").find(|set| group(set) == group(object));
            let requested = set.map(|set| restarted(&set["spec"]["template"]));
            let is_restart_due = requested.is_some_and(|time| !time.is_null() && time != restarted(object));
            let newest = set.and_then(|set| set["status"]["updateRevision"].as_str());
            let has_old_template = newest.is_some_and(|hash| hash != label(object, "controller-revision-hash"));
            Some(Member {
                pod: Pod { is_restart_due, has_old_template, ..pod(object) },
                group: group(object)?,
                ordinal: ordinal(object)?,
                report: Report::default(),
            })
        };
        let tried = |set: &Value| {
            Some((group(set)?, set["spec"]["template"]["metadata"]["annotations"][names::TRIED].as_str()?.to_owned()))
        };
        // An evicted pod of a Deployment stays in the list.
        let is_live =
            |pod: &&Value| !is_terminating(pod) && !matches!(text(&pod["status"]["phase"]), "Failed" | "Succeeded");
        let pods = |component: &str| -> Vec<Pod> {
            of("Pod").filter(|it| label(it, names::COMPONENT) == component).filter(is_live).map(pod).collect()
        };
        let deployment = |component: &str| of("Deployment").find(|it| label(it, names::COMPONENT) == component);
        let refusal = |it: &Value| condition(it, "ReplicaFailure")["message"].as_str().map(str::to_owned);
        let services = [names.resource.clone(), names.with("pods")];
        let claims = of("PersistentVolumeClaim").filter_map(|object| claim(&names, object)).collect();
        Observed {
            missing_service: services.into_iter().find(|wanted| of("Service").all(|it| name(it) != wanted)),
            names,
            uid,
            topology,
            sets: of("StatefulSet").filter(|set| !is_terminating(set)).filter_map(size).collect(),
            are_sets_current: of("StatefulSet")
                .all(|set| set["status"]["observedGeneration"] == set["metadata"]["generation"]),
            tried: of("StatefulSet").filter_map(tried).collect(),
            members: of("Pod").filter_map(member).collect(),
            proxies: pods("proxy"),
            proxy_failure: deployment("proxy").and_then(refusal),
            trial: deployment("trial").map(|it| Trial { pods: pods("trial"), failure: refusal(it) }),
            claims,
            refusal: None,
            refused_image: None,
            expiry: None,
            domains: BTreeMap::new(),
            had_volumes: false,
            source: None,
        }
    }

    pub fn shards(&self) -> impl Iterator<Item = Group> {
        self.sets.keys().copied().filter(|group| *group != Group::Sentinels)
    }

    pub fn of(&self, group: Group) -> impl Iterator<Item = &Member> + Clone {
        self.members.iter().filter(move |member| member.group == group)
    }

    pub fn servers(&self) -> impl Iterator<Item = &Member> + Clone {
        self.members.iter().filter(|member| member.group != Group::Sentinels)
    }

    pub fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.pod.name == name)
    }

    /// The names of the pods that the StatefulSets should have.
    pub fn expected(&self) -> impl Iterator<Item = (Group, String)> {
        self.sets.iter().flat_map(move |(&group, &size)| (0..size).map(move |at| (group, self.names.pod(group, at))))
    }

    /// A shard's only primary. An empty cluster node that has yet to join does not count beside one with slots.
    pub fn primary(&self, group: Group) -> Option<&Member> {
        let has_slots = self.of(group).any(|member| member.slots() > 0);
        let mut primaries = self.of(group).filter(|member| member.is_primary() && (member.slots() > 0) == has_slots);
        primaries.next().filter(|_| primaries.next().is_none())
    }

    pub fn primaries(&self) -> impl Iterator<Item = &Member> {
        self.shards().filter_map(|group| self.primary(group))
    }

    /// Whether a cluster has functions, and a shard without slots.
    pub fn may_lack_functions(&self) -> bool {
        self.servers().any(|it| it.slots() > 0 && it.report.info.number("number_of_libraries") > 0)
            && self.shards().any(|group| self.of(group).all(|member| member.slots() == 0))
    }

    pub fn live_claims(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(|claim| !claim.is_terminating)
    }

    /// Whether a person has accepted the loss of the data. That counts until the new volume is in use.
    pub fn may_start_empty(&self) -> bool {
        self.claims.iter().any(|it| it.may_start_empty && it.origin.is_none() && it.group != Group::Sentinels)
    }

    /// Whether none of the volumes that have had data is left, and no person has accepted that.
    pub fn awaits_volumes(&self) -> bool {
        let are_new = !self.claims.is_empty() && self.claims.iter().all(|claim| claim.origin.is_none());
        self.had_volumes && are_new && !self.may_start_empty()
    }

    pub fn claim(&self, member: &Member) -> Option<&Claim> {
        self.claims.iter().find(|claim| (claim.group, claim.ordinal) == (member.group, member.ordinal))
    }
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub fn label<'a>(object: &'a Value, key: &str) -> &'a str {
    text(&object["metadata"]["labels"][key])
}

fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

fn group(object: &Value) -> Option<Group> {
    match label(object, names::COMPONENT) {
        "sentinel" => Some(Group::Sentinels),
        _ => label(object, names::SHARD).parse::<u8>().ok().map(|index| Group::Shard(index.into())),
    }
}

fn ordinal(object: &Value) -> Option<usize> {
    name(object).rsplit('-').next()?.parse::<u8>().ok().map(usize::from)
}

fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    items(&object["status"]["conditions"]).find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

fn pod(object: &Value) -> Pod {
    let status = &object["status"];
    let main =
        items(&status["containerStatuses"]).find(|it| matches!(text(&it["name"]), "server" | "sentinel" | "proxy"));
    let scheduled = condition(object, "PodScheduled");
    // Each new pod is unschedulable until its volume has been provisioned.
    let unschedulable =
        scheduled["message"].as_str().filter(|message| !message.to_lowercase().contains("persistentvolumeclaim"));
    let mut containers = items(&status["initContainerStatuses"]).chain(items(&status["containerStatuses"]));
    Pod {
        name: name(object).to_owned(),
        uid: text(&object["metadata"]["uid"]).to_owned(),
        ip: text(&status["podIP"]).to_owned(),
        node: text(&object["spec"]["nodeName"]).to_owned(),
        revision: text(&object["metadata"]["annotations"][names::REVISION]).to_owned(),
        image: items(&object["spec"]["containers"])
            .filter(|it| matches!(text(&it["name"]), "server" | "sentinel"))
            .map(|it| text(&it["image"]))
            .collect(),
        is_restart_due: false,
        has_old_template: false,
        domain: domain::of_pod(object).unwrap_or_default().to_owned(),
        memory_limit: items(&object["spec"]["containers"])
            .filter(|it| it["name"] == "server")
            .map(|it| text(&it["resources"]["limits"]["memory"]))
            .collect(),
        is_terminating: is_terminating(object),
        zone: label(object, names::ZONE).to_owned(),
        created: text(&object["metadata"]["creationTimestamp"])
            .parse()
            .map_or(0, |it: Timestamp| it.as_second().unsigned_abs()),
        // The node controller changes only the second condition.
        is_node_lost: condition(object, "ContainersReady")["status"] == "True"
            && condition(object, "Ready")["status"] == "False",
        is_initializing: condition(object, "Initialized")["status"] == "False" && status["podIP"].is_string(),
        is_running: main.is_some_and(|main| main["state"]["running"].is_object()),
        has_started: main.is_some_and(|main| main["started"] == true),
        is_ready: condition(object, "Ready")["status"] == "True",
        failure: containers.find_map(failure).or(unschedulable.map(str::to_owned)).filter(|_| !is_terminating(object)),
    }
}

fn failure(container: &Value) -> Option<String> {
    let (state, last) = (&container["state"], &container["lastState"]["terminated"]);
    let cause = match state["waiting"]["reason"].as_str() {
        Some("PodInitializing" | "ContainerCreating") => return None,
        Some("CrashLoopBackOff") if last.is_object() => last,
        Some(_) => &state["waiting"],
        None if state["terminated"]["exitCode"].as_i64()? != 0 => &state["terminated"],
        None => return None,
    };
    // The message of a terminated container is the end of its log.
    let message = text(&cause["message"]).trim();
    let start = message.rfind("rubellite pod-init:").or_else(|| message.rfind('\n')).unwrap_or(0);
    Some(format!("{}: {}", text(&cause["reason"]), message[start..].trim()))
}

/// The claims that the StatefulSets use and that are not among `objects`, which were found by their label. A person may
/// have created them, as to restore a VolumeSnapshot.
pub fn unlisted_claims(names: &Names, objects: &[Value]) -> Vec<String> {
    let sets =
        objects.iter().filter(|it| it["kind"] == "StatefulSet" && it["spec"]["volumeClaimTemplates"][0].is_object());
    let sizes = sets.filter_map(|set| Some((group(set)?, set["spec"]["replicas"].as_u64()? as usize)));
    let used = sizes.flat_map(|(group, size)| (0..size).map(move |ordinal| names.claim(group, ordinal)));
    used.filter(|wanted| !objects.iter().any(|it| it["kind"] == "PersistentVolumeClaim" && name(it) == wanted))
        .collect()
}

fn claim(names: &Names, object: &Value) -> Option<Claim> {
    let (group, ordinal) = names.owner_of_claim(name(object))?;
    Some(Claim {
        name: name(object).to_owned(),
        group,
        ordinal,
        topology: serde_json::from_value(label(object, names::TOPOLOGY).into()).ok(),
        size: text(&object["spec"]["resources"]["requests"]["storage"]).to_owned(),
        capacity: object["status"]["capacity"]["storage"].as_str().map(str::to_owned),
        may_start_empty: object["metadata"]["annotations"][names::START_EMPTY] == "true",
        has_safe_defaults: object["metadata"]["annotations"][names::SAFE_DEFAULTS] == "true",
        origin: object["metadata"]["annotations"][names::ORIGIN].as_str().map(str::to_owned),
        is_terminating: is_terminating(object),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_claims_that_pods_use_are_looked_up_by_name() {
        let names = Names { resource: "db-1".into(), namespace: "test".into(), domain: "local".into() };
        let set = |labels: Value, templates: Value| {
            let spec = json!({"replicas": 2, "volumeClaimTemplates": templates});
            json!({"kind": "StatefulSet", "metadata": {"labels": labels}, "spec": spec})
        };
        let objects = [
            set(json!({names::SHARD: "3"}), json!([{}])),
            set(json!({names::COMPONENT: "sentinel"}), json!(null)),
            json!({"kind": "PersistentVolumeClaim", "metadata": {"name": "data-db-1-shard-3-0"}}),
        ];
        assert_eq!(unlisted_claims(&names, &objects), ["data-db-1-shard-3-1"]);
        let owners = ["data-db-1-shard-3-1", "data-db-1-sentinel-2", "data-db-2-shard-3-1", "data-db-1-0"];
        assert_eq!(
            owners.map(|name| names.owner_of_claim(name)),
            [Some((Group::Shard(3), 1)), Some((Group::Sentinels, 2)), None, None]
        );
    }
}

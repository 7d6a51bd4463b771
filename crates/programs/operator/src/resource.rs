//! The `Rubellite` resource. Its doc comments are what `kubectl explain` prints.

use std::collections::BTreeMap;

use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::names::Group;

pub type Object = Map<String, Value>;

/// The desired deployment.
#[derive(Clone, Debug, CustomResource, Deserialize, Serialize, JsonSchema)]
#[kube(group = "rubellite.io", version = "v1alpha1", kind = "Rubellite", namespaced, status = "Status")]
#[kube(doc = "A Redis-compatible server, Sentinel group or cluster behind one Service.")]
#[kube(
    printcolumn = r#"{"name": "Topology", "type": "string", "jsonPath": ".spec.topology"}"#,
    printcolumn = r#"{"name": "Ready", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name": "Servers", "type": "string", "jsonPath": ".status.servers"}"#,
    printcolumn = r#"{"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name": "Status", "type": "string", "jsonPath": ".status.message"}"#,
    printcolumn = r#"{"name": "Primaries", "type": "string", "jsonPath": ".status.primaries", "priority": 1}"#
)]
#[schemars(extend("x-kubernetes-validations" = rules()))]
#[serde(rename_all = "camelCase")]
pub struct Spec {
    /// One server, a primary with replicas and three Sentinels, or a cluster. Immutable.
    pub topology: Topology,
    /// The number of a cluster's shards; 3 by default.
    #[schemars(range(min = 3, max = 100))]
    pub shards: Option<i32>,
    /// Replicas of each primary; by default 2 with storage, and 1 in a cache.
    #[schemars(range(min = 0, max = 8))]
    pub replicas: Option<i32>,
    /// A resource with storage keeps each acknowledged write unless this is false. True needs a cluster with two or more replicas.
    pub durable: Option<bool>,
    /// Accept that the data are lost when the pods end. Required without storage.
    #[serde(default)]
    pub cache: bool,
    /// Whether the operator keeps a cluster's slots even (auto, the default), or moves none (manual).
    pub balance: Option<Balance>,
    /// The image of all pods. The default is the operator's image when the resource was created.
    #[schemars(length(min = 1))]
    pub image: Option<String>,
    /// Each server's requests and limits. maxmemory defaults to 75% of the memory limit.
    pub resources: Option<Resources>,
    /// A volume for each server. Only a cache has none.
    pub storage: Option<Storage>,
    /// The servers' directives, with values as for CONFIG SET.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub config: Object,
    /// A Secret with the default user's password, and during a rotation previousPassword. Without it the password is generated.
    pub password_secret: Option<String>,
    /// The key of that password; password by default.
    pub password_key: Option<String>,
    /// ACL users besides the default user.
    #[serde(default)]
    pub users: Vec<User>,
    /// Use TLS for all connections.
    pub tls: Option<Tls>,
    /// Settings of the servers alone.
    pub server: Option<Server>,
    /// The proxies behind the Service.
    pub proxy: Option<Proxy>,
    /// Settings of the sentinel topology.
    pub sentinel: Option<Sentinel>,
    /// Where backups are stored continuously.
    pub archive: Option<Archive>,
    /// The backup from which a new resource starts.
    pub restore_from: Option<Restore>,
    /// A running Redis or Valkey that a new resource replicates until the cutover.
    pub migrate_from: Option<Migration>,
    /// Merged into every pod. The containers are named init, server, sentinel and proxy.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub pod_template: Object,
    /// Merged into the Service of the clients.
    pub service_template: Option<ServiceTemplate>,
    /// Labels and annotations of all objects.
    pub common_metadata: Option<Metadata>,
    /// Whether a NetworkPolicy protects the servers and Sentinels; true by default.
    pub network_policy: Option<bool>,
    /// Restart servers without first starting a trial pod with their new settings.
    #[serde(default)]
    pub skip_trial: bool,
    /// The operator only updates the status.
    #[serde(default)]
    pub paused: bool,
}

pub const DURABLE_NEEDS: &str =
    "durable needs the cluster topology, storage and at least two replicas. For fewer replicas, set durable: false";

fn rules() -> Value {
    let rules = [
        ("self.topology == oldSelf.topology", "topology is immutable"),
        ("has(self.tls) == has(oldSelf.tls)", "tls cannot be added or removed"),
        ("has(self.storage) == has(oldSelf.storage)", "storage cannot be added or removed"),
        (
            "!has(self.storage) || !has(oldSelf.storage) || \
             (has(self.storage.storageClassName) ? self.storage.storageClassName : '') == \
             (has(oldSelf.storage.storageClassName) ? oldSelf.storage.storageClassName : '')",
            "storage.storageClassName is immutable",
        ),
        ("!has(self.storage) || !self.?cache.orValue(false)", "a cache has no storage"),
        ("has(self.passwordSecret) || !has(self.passwordKey)", "passwordKey needs passwordSecret"),
        ("self.topology == 'cluster' || !has(self.shards)", "shards needs the cluster topology"),
        ("self.topology == 'cluster' || !has(self.balance)", "balance needs the cluster topology"),
        (
            "!self.?durable.orValue(false) || self.topology == 'cluster' && has(self.storage) && self.?replicas.orValue(2) >= 2",
            DURABLE_NEEDS,
        ),
        (
            "self.topology != 'cluster' || !has(self.restoreFrom) || has(self.restoreFrom.time)",
            "a cluster needs restoreFrom.time, so that all shards restore the same moment",
        ),
        (
            "!has(self.migrateFrom) || self.topology != 'cluster' && !has(self.restoreFrom)",
            "migrateFrom needs the standalone or sentinel topology, and no restoreFrom",
        ),
        ("has(self.tls) || !self.?migrateFrom.?tls.orValue(false)", "migrateFrom.tls needs tls"),
        ("self.topology == 'sentinel' || !has(self.sentinel)", "sentinel needs the sentinel topology"),
        (
            "self.topology != 'standalone' || self.?replicas.orValue(0) == 0",
            "replicas need the sentinel or cluster topology",
        ),
        ("self.topology != 'sentinel' || self.?replicas.orValue(1) > 0", "the sentinel topology needs a replica"),
    ];
    rules.iter().map(|(rule, message)| json!({"rule": rule, "message": message})).collect()
}

fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Topology {
    Standalone,
    Sentinel,
    Cluster,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Balance {
    Auto,
    Manual,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Resources {
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "any_object")]
    pub requests: Object,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "any_object")]
    pub limits: Object,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Such as 20Gi. It can grow if the storage class allows that.
    pub size: String,
    pub storage_class_name: Option<String>,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct User {
    pub name: String,
    /// A Secret with the key password, and during a rotation previousPassword.
    pub password_secret: String,
    /// ACL rules without passwords, such as "~app:* +@all -@admin".
    pub rules: String,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// A Secret with tls.crt, tls.key and optionally ca.crt.
    pub secret_name: String,
    /// A Secret with a ca.crt that is trusted too.
    pub ca_secret_name: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Metadata {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct ServiceTemplate {
    pub metadata: Option<Metadata>,
    /// Such as the type. The port is named redis.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub spec: Object,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Server {
    /// Merged into the servers' pods, after the common podTemplate.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub pod_template: Object,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Proxy {
    /// 2 by default; 1 for a standalone server.
    #[schemars(range(min = 1, max = 100))]
    pub replicas: Option<i32>,
    pub resources: Option<Resources>,
    /// The proxies' directives, such as cross-slot.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub config: Object,
    /// Merged into the proxies' pods, after the common podTemplate.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub pod_template: Object,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Sentinel {
    /// 5000 by default.
    #[schemars(range(min = 1000, max = 600_000))]
    pub down_after_milliseconds: Option<i32>,
    pub resources: Option<Resources>,
    /// Merged into the Sentinels' pods, after the common podTemplate.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub pod_template: Object,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Archive {
    /// An s3://, gs://, az:// or file:// URL that no other deployment uses.
    pub url: String,
    /// A Secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID.
    pub credentials_secret: Option<String>,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// The primary's host name or IP address.
    pub host: String,
    /// 6379 by default.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
    /// A Secret with the key password, and optionally username.
    pub credentials_secret: Option<String>,
    /// Connect with TLS. The resource's CA file must include the source's CA.
    #[serde(default)]
    pub tls: bool,
    /// Compare the data, make the source refuse writes, and take over.
    #[serde(default)]
    pub cut_over: bool,
    /// With cutOver: take over even if the source is down or has lost its data. Writes that have not arrived are lost.
    #[serde(default)]
    pub force: bool,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    pub url: String,
    /// The writes before this time are restored. The default is the latest time; a cluster needs one.
    #[schemars(extend("format" = "date-time"))]
    pub time: Option<String>,
    /// The default is that of archive.
    pub credentials_secret: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
// Helm and Flux take a resource without a status for ready.
#[schemars(extend("default" = Status { observed_generation: -1, message: "waiting for the operator".into(), ..Status::default() }))]
pub struct Status {
    pub observed_generation: i64,
    /// What is wrong, or what the operator is doing or waiting for.
    pub message: String,
    /// Ready servers, out of all.
    pub servers: String,
    /// The pod of each shard's primary; empty while it has none.
    pub primaries: Vec<String>,
    /// Ready, Progressing, Degraded, Reconciling and Stalled.
    pub conditions: Vec<Condition>,
}

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    pub r#type: String,
    pub status: String,
    pub reason: String,
    pub message: String,
    pub observed_generation: i64,
    pub last_transition_time: String,
}

/// The contents of a Secret.
pub type Files = BTreeMap<String, Vec<u8>>;

impl Spec {
    pub fn shard_count(&self) -> usize {
        if self.topology == Topology::Cluster { self.shards.unwrap_or(3) as usize } else { 1 }
    }

    /// A primary and its replicas.
    pub fn shard_size(&self) -> usize {
        if self.topology == Topology::Standalone { 1 } else { self.replicas.unwrap_or(1) as usize + 1 }
    }

    pub fn archive_secret(&self) -> Option<&String> {
        self.archive.as_ref()?.credentials_secret.as_ref()
    }

    pub fn restore_secret(&self) -> Option<&String> {
        self.restore_from.as_ref()?.credentials_secret.as_ref().or(self.archive_secret())
    }

    /// The template of a group's role, or of the proxies, unless it is empty.
    pub fn role_template(&self, group: Option<Group>) -> Option<&Object> {
        let template = match group {
            Some(Group::Shard(_)) => &self.server.as_ref()?.pod_template,
            Some(Group::Sentinels) => &self.sentinel.as_ref()?.pod_template,
            None => &self.proxy.as_ref()?.pod_template,
        };
        (!template.is_empty()).then_some(template)
    }

    /// Every Secret that the spec refers to.
    pub fn secrets(&self) -> impl Iterator<Item = &String> {
        let others = [
            self.tls.as_ref().map(|tls| &tls.secret_name),
            self.archive_secret(),
            self.restore_secret(),
            self.migrate_from.as_ref().and_then(|it| it.credentials_secret.as_ref()),
        ];
        let passwords = self.users.iter().map(|user| &user.password_secret).chain(&self.password_secret);
        passwords.chain(self.tls.iter().flat_map(|tls| &tls.ca_secret_name)).chain(others.into_iter().flatten())
    }
}

//! The `Rubellite` resource. Its doc comments are what `kubectl explain` prints.

use std::collections::BTreeMap;

use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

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
    /// Replicas of each primary; 1 by default.
    #[schemars(range(min = 0, max = 8))]
    pub replicas: Option<i32>,
    /// The image of all pods. The default is the operator's image when the resource was created.
    #[schemars(length(min = 1))]
    pub image: Option<String>,
    /// Each server's requests and limits. maxmemory defaults to 75% of the memory limit.
    pub resources: Option<Resources>,
    /// A volume for each server. Omit it for a cache.
    pub storage: Option<Storage>,
    /// The servers' directives, with values as for CONFIG SET.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub config: Object,
    /// ACL users besides the default user.
    #[serde(default)]
    pub users: Vec<User>,
    /// Use TLS for all connections.
    pub tls: Option<Tls>,
    /// The proxies behind the Service.
    pub proxy: Option<Proxy>,
    /// Settings of the sentinel topology.
    pub sentinel: Option<Sentinel>,
    /// Where backups are stored continuously.
    pub archive: Option<Archive>,
    /// The backup from which a new resource starts.
    pub restore_from: Option<Restore>,
    /// Merged into every pod. The containers are named init, server, sentinel and proxy.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub pod_template: Object,
    /// Restart a server that has no replica without first starting a trial pod with its new settings.
    #[serde(default)]
    pub skip_trial: bool,
    /// The operator only updates the status.
    #[serde(default)]
    pub paused: bool,
}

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
        ("self.topology == 'cluster' || !has(self.shards)", "shards needs the cluster topology"),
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
    /// A Secret with tls.crt, tls.key and ca.crt.
    pub secret_name: String,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Proxy {
    /// 2 by default; 1 for a standalone server.
    #[schemars(range(min = 1, max = 100))]
    pub replicas: Option<i32>,
    pub resources: Option<Resources>,
    /// The proxies' directives, such as cross-slot.
    #[serde(default)]
    #[schemars(schema_with = "any_object")]
    pub config: Object,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Sentinel {
    /// 5000 by default.
    #[schemars(range(min = 1000, max = 600_000))]
    pub down_after_milliseconds: Option<i32>,
    pub resources: Option<Resources>,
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
pub struct Restore {
    pub url: String,
    /// The writes before this time are restored.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The default is that of archive.
    pub credentials_secret: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    pub observed_generation: i64,
    /// What is wrong, or what the operator is doing or waiting for.
    pub message: String,
    /// Ready servers, out of all.
    pub servers: String,
    /// The pod of each shard's primary; empty while it has none.
    pub primaries: Vec<String>,
    /// Ready, Progressing and Degraded.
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

    /// Every Secret that the spec refers to.
    pub fn secrets(&self) -> impl Iterator<Item = &String> {
        let others = [self.tls.as_ref().map(|tls| &tls.secret_name), self.archive_secret(), self.restore_secret()];
        self.users.iter().map(|user| &user.password_secret).chain(others.into_iter().flatten())
    }
}

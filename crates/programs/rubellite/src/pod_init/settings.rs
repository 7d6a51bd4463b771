//! `pod.json`, which the operator writes. Unknown fields are ignored, because the operator may be newer than the server.

use serde::Deserialize;

#[derive(Debug, Default, Deserialize)]
pub struct Settings {
    /// The name under which the Sentinels monitor the primary.
    pub group: String,
    pub port: u16,
    pub user: String,
    pub tls: bool,
    pub cluster: bool,
    /// The host names of the Sentinels, if there are any.
    pub sentinels: Vec<String>,
    /// The host names of each shard's servers.
    pub shards: Vec<Vec<String>>,
    /// Whether a pod that is down may still have data on its volume.
    pub has_volumes_in_use: bool,
    pub restore: Option<Restore>,
}

#[derive(Debug, Deserialize)]
pub struct Restore {
    pub url: String,
    pub time: String,
    pub shards: usize,
}

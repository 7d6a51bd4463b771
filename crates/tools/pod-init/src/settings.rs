//! `pod.json`, which the operator writes. Unknown fields are ignored, because the operator may be newer than the server.

use serde::Deserialize;

#[derive(Clone, Default, Deserialize)]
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
    /// The host names of the servers whose volumes have data.
    #[serde(default)]
    pub volumes_in_use: Vec<String>,
    /// The deployment has had data on volumes, and no person has accepted their loss.
    pub had_data: bool,
    /// A person has accepted a start without the data.
    #[serde(default)]
    pub may_start_empty: bool,
    pub restore: Option<Restore>,
    /// The URL of the deployment's own archive.
    pub archive: Option<String>,
    /// The directives with which the first server replicates the source of a migration.
    pub follow: Option<String>,
}

impl Settings {
    pub fn servers(&self) -> impl Iterator<Item = &String> + Clone {
        self.shards.iter().flatten()
    }

    pub fn follows(&self, host: &str) -> Option<&str> {
        self.follow.as_deref().filter(|_| self.servers().next().is_some_and(|first| first == host))
    }
}

#[derive(Clone, Deserialize)]
pub struct Restore {
    pub url: String,
    /// The default is the latest.
    pub time: Option<String>,
    pub shards: usize,
}

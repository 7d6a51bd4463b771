//! The Secrets that a resource reads, with the passwords that the operator generates.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::names::Names;
use crate::problem::{Cause::InvalidSecret, Problem};
use crate::resource::{Files, Spec};

pub const TLS_FILES: [&str; 3] = ["ca.crt", "tls.crt", "tls.key"];

pub struct Secrets {
    found: BTreeMap<String, Files>,
    /// The configuration that the pods have now.
    pub mounted: Files,
    pub state: State,
    pub system_password: String,
    /// No Secret has the system password, so it has just been generated.
    pub is_system_password_new: bool,
    /// The name of the default user's Secret.
    pub connection: String,
    /// What that Secret has now.
    pub published: Files,
    pub certificates: Certificates,
}

/// The certificate files that the pods should have now.
#[derive(Default)]
pub struct Certificates {
    pub files: Files,
    /// Whether a new certificate waits until its CA has spread.
    pub is_pending: bool,
    /// Why these are still the previous files.
    pub problem: Option<Problem>,
}

/// All that the operator remembers, as `state.json` beside the configuration.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct State {
    /// Fixed at creation, so that a new operator restarts no pod.
    pub default_image: Option<String>,
    /// Each run-time directive that was ever set, so that a removed one returns to its default.
    pub directives: BTreeSet<String>,
    /// Set when the deployment first works: the backup from which it started, or nothing.
    pub origin: Option<String>,
    /// Some volume has had data, so an empty one means a loss.
    pub had_volumes: bool,
    /// A migration has begun, and has not been cut over.
    pub is_following: bool,
    /// The [limits](super::migration::LIMITS) that the source of the migration had before any fence.
    pub source_limits: Option<[u64; 2]>,
    /// The replication ID under which the source of the migration last had keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_history: Option<String>,
    /// The `run_id` of the source at that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_process: Option<String>,
    /// The pods' memory limit from which the default `maxmemory` follows.
    pub pod_limit: Option<u64>,
    /// The deployment began with the [safe defaults](super::defaults).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_safe_defaults: bool,
}

impl State {
    /// The credentials of `pod-init`: those of a pending restore, and then those of the resource's own archive.
    pub fn init_secret<'a>(&self, spec: &'a Spec) -> Option<&'a String> {
        spec.restore_secret().filter(|_| self.origin.is_none()).or(spec.archive_secret())
    }
}

impl Secrets {
    /// `entropy` is for the passwords that do not exist yet.
    pub fn new(names: &Names, mut found: BTreeMap<String, Files>, entropy: [u8; 32]) -> Secrets {
        let (connection, mounted) = (names.with("connection"), found.remove(&names.with("config")).unwrap_or_default());
        let published = found.get(&connection).cloned().unwrap_or_default();
        let generated = |bytes: &[u8]| Vec::from(&hash(bytes)[..32]);
        found
            .entry(connection.clone())
            .or_default()
            .entry("password".to_owned())
            .or_insert_with(|| generated(&entropy[..16]));
        // Two Secrets have the system password, so that deleting one does not lock the operator out.
        let system = mounted.get("password").or_else(|| found.get(&names.with("system"))?.get("password"));
        let is_system_password_new = system.is_none();
        let system_password = String::from_utf8_lossy(system.unwrap_or(&generated(&entropy[16..]))).into_owned();
        let state = mounted.get("state.json").and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
        let certificates = Certificates::default();
        Secrets { found, mounted, state, system_password, is_system_password_new, connection, published, certificates }
    }

    /// The Secret and the key of the default user's password.
    pub fn default_password<'a>(&'a self, spec: &'a Spec) -> (&'a str, &'a str) {
        (spec.password_secret.as_ref().unwrap_or(&self.connection), spec.password_key.as_deref().unwrap_or("password"))
    }

    pub fn get(&self, name: &str) -> Result<&Files, Problem> {
        self.found.get(name).ok_or_else(|| InvalidSecret.with(format!("the Secret {name:?} does not exist")))
    }

    pub fn key(&self, name: &str, key: &str) -> Result<&[u8], Problem> {
        let value = self.get(name)?.get(key).map(Vec::as_slice).filter(|value| !value.is_empty());
        value.ok_or_else(|| InvalidSecret.with(format!("the Secret {name:?} has no {key}")))
    }
}

/// SHA-256 in hexadecimal.
pub fn hash(bytes: impl AsRef<[u8]>) -> String {
    base16ct::lower::encode_string(&Sha256::digest(bytes))
}

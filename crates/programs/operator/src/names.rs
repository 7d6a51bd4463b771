//! The names, labels and ports of a resource's objects.

pub const PORT: u16 = 6379;
pub const METRICS_PORT: u16 = 9121;
pub const SENTINELS: usize = 3;
/// The ACL user of the operator, the replicas, the Sentinels and the proxies.
pub const SYSTEM_USER: &str = "system";
/// Where each pod has the Secret with its configuration.
pub const MOUNT: &str = "/etc/rubellite";
/// The name of a StatefulSet's claim template.
pub const CLAIM: &str = "data";

pub const INSTANCE: &str = "rubellite.io/instance";
pub const COMPONENT: &str = "app.kubernetes.io/component";
pub const APPLICATION: &str = "app.kubernetes.io/name";
pub const SHARD: &str = "rubellite.io/shard";
pub const TOPOLOGY: &str = "rubellite.io/topology";
/// On a pod: a hash of the settings that need a restart.
pub const REVISION: &str = "rubellite.io/revision";
/// On a StatefulSet's template: a hash of the settings that need a trial.
pub const TRIED: &str = "rubellite.io/tried";
/// On the proxies' Deployment: a hash of the pod template as the operator wrote it.
pub const TEMPLATE: &str = "rubellite.io/template";
/// On a claim that has been part of a working deployment: the backup from which that started, or nothing.
pub const ORIGIN: &str = "rubellite.io/origin";
/// On a claim: its deployment began with the safe defaults.
pub const SAFE_DEFAULTS: &str = "rubellite.io/safe-defaults";
/// On a new claim: a person accepts that the data of the former volumes are lost.
pub const START_EMPTY: &str = "rubellite.io/start-empty";
pub const ZONE: &str = "topology.kubernetes.io/zone";
/// On an object: a hash of what was last applied.
pub const APPLIED: &str = "rubellite.io/applied";

/// The pods of one StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    Sentinels,
    Shard(usize),
}

#[derive(Clone, Debug)]
pub struct Names {
    pub resource: String,
    pub namespace: String,
    pub domain: String,
}

impl Names {
    pub fn with(&self, suffix: &str) -> String {
        format!("{}-{suffix}", self.resource)
    }

    pub fn set(&self, group: Group) -> String {
        match group {
            Group::Sentinels => self.with("sentinel"),
            Group::Shard(index) => self.with(&format!("shard-{index}")),
        }
    }

    pub fn pod(&self, group: Group, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.set(group))
    }

    /// A StatefulSet finds the claim of a pod by this name alone, whoever has created it.
    pub fn claim(&self, group: Group, ordinal: usize) -> String {
        format!("{CLAIM}-{}", self.pod(group, ordinal))
    }

    /// The inverse of [`Names::claim`].
    pub fn owner_of_claim(&self, name: &str) -> Option<(Group, usize)> {
        let mut numbers = name.rsplit('-').map(|word| word.parse::<u8>().ok().map(usize::from));
        let ordinal = numbers.next()??;
        let group = numbers.next()?.map_or(Group::Sentinels, Group::Shard);
        (self.claim(group, ordinal) == name).then_some((group, ordinal))
    }

    pub fn service_host(&self, service: &str) -> String {
        format!("{service}.{}.svc.{}", self.namespace, self.domain)
    }

    /// For a pod's command line, so that a copy of the pod in another namespace does not name the original's pods.
    pub fn in_own_namespace(&self) -> Names {
        Names { namespace: "$(POD_NAMESPACE)".to_owned(), ..self.clone() }
    }

    pub fn host(&self, pod: &str) -> String {
        format!("{pod}.{}", self.service_host(&self.with("pods")))
    }

    pub fn hosts(&self, group: Group, count: usize) -> Vec<String> {
        (0..count).map(|ordinal| self.host(&self.pod(group, ordinal))).collect()
    }
}

/// The inverse of [`Names::host`].
pub fn pod_of(host: &str) -> &str {
    host.split('.').next().unwrap_or(host)
}

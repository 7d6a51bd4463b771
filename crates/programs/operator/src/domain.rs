//! The DNS domain of a resource's host names.
//!
//! A pod's identity includes its host name, so pods of different domains do not form one deployment. A resource
//! therefore keeps the domain of its pods, whatever `--cluster-domain` says, unless DNS denies that it exists.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// What DNS says about the [`probe`] of a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The first lookup has not ended.
    Pending,
    Found,
    Absent,
    /// With the resolver's error, which proves nothing about the domain.
    Failed(String),
}

/// A name that every cluster has. Asking for a pod's name too early would leave a denial in the caches of DNS.
pub fn probe(domain: &str) -> String {
    format!("kubernetes.default.svc.{domain}")
}

/// The domain of the host name that a pod, or a pod template, passes to `pod-init`.
pub fn of_pod(pod: &Value) -> Option<&str> {
    let init = pod["spec"]["initContainers"].as_array()?.iter().find(|it| it["name"] == "init")?;
    init["command"][2].as_str()?.splitn(4, '.').nth(3)?.strip_prefix("svc.")
}

/// The domains of the pods and the StatefulSets among a resource's objects.
pub fn in_use(objects: &[Value]) -> BTreeSet<String> {
    objects.iter().filter_map(|it| of_pod(it).or_else(|| of_pod(&it["spec"]["template"]))).map(str::to_owned).collect()
}

/// `lookups` has the configured domain, and those that are [`in_use`].
pub fn choose(configured: &str, lookups: &BTreeMap<String, Lookup>) -> String {
    // A resolver that denies the configured domain too may deny every name.
    let is_gone = |lookup: &Lookup| *lookup == Lookup::Absent && lookups.get(configured) == Some(&Lookup::Found);
    let kept = lookups.iter().find(|(domain, lookup)| *domain != configured && !is_gone(lookup));
    kept.map_or(configured, |(domain, _)| domain).to_owned()
}

/// Why the names of a domain do not resolve.
pub fn failure(domain: &str, lookups: &BTreeMap<String, Lookup>) -> Option<String> {
    let name = probe(domain);
    match lookups.get(domain)? {
        Lookup::Pending | Lookup::Found => None,
        Lookup::Absent => Some(format!(
            "DNS does not know {name}. Set the operator's clusterDomain (--cluster-domain) to the cluster's DNS domain"
        )),
        Lookup::Failed(cause) => Some(format!("DNS does not answer the operator's query for {name}: {cause}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pods_keep_their_domain_unless_it_does_not_exist() {
        let init = |host: &str| json!({"name": "init", "command": ["rubellite", "pod-init", host]});
        let pod = |host| json!({"spec": {"initContainers": [init(host)]}});
        let set = json!({"spec": {"template": pod("$(POD_NAME).db-pods.$(POD_NAMESPACE).svc.old.example")}});
        let found = in_use(&[set, pod("a.db-pods.svc.svc.other"), pod("a"), json!({})]);
        assert_eq!(Vec::from_iter(found), ["old.example", "other"]);
        for (old, new, chosen) in [
            (Lookup::Absent, Lookup::Found, "new"),
            (Lookup::Absent, Lookup::Absent, "old"),
            (Lookup::Found, Lookup::Absent, "old"),
            (Lookup::Found, Lookup::Found, "old"),
            (Lookup::Pending, Lookup::Found, "old"),
            (Lookup::Failed("timed out".into()), Lookup::Found, "old"),
        ] {
            assert_eq!(choose("new", &[("old".into(), old), ("new".into(), new)].into()), chosen);
        }
    }
}

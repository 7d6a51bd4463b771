//! The defaults that 0.9.0 did not have: a resource with storage is durable, and one without says `cache: true`.
//!
//! They apply only to a deployment that began with them, so that a new operator changes no other. The state records that, and
//! so do the volumes, which outlive the resource and its Secrets.

use super::durable::{SHARD_SIZE, has_line};
use super::secrets::Secrets;
use crate::observed::Observed;
use crate::problem::{Cause::InvalidSpec, Problem};
use crate::resource::{Spec, Topology};

/// The spec with the defaults of its deployment. Records in the state which those are.
pub fn apply(spec: &Spec, secrets: &mut Secrets, observed: &Observed) -> Spec {
    let is_new = secrets.mounted.is_empty() && observed.sets.is_empty() && observed.live_claims().next().is_none();
    secrets.state.has_safe_defaults |= is_new || observed.live_claims().any(|claim| claim.has_safe_defaults);
    let mut spec = spec.clone();
    if !secrets.state.has_safe_defaults || spec.storage.is_none() {
        return spec;
    }
    // Whatever `durable` says, so that turning it off deletes no volume.
    spec.replicas = spec.replicas.or((spec.topology != Topology::Standalone).then_some(2));
    // Only `durable` names a running cluster or takes its name away. A change of `replicas` must do neither.
    let file = secrets.mounted.get("server.conf");
    let is_named = file.map_or(spec.shard_size() >= SHARD_SIZE, |it| has_line(it, "cluster "));
    let directives: &[_] = match spec.topology {
        _ if spec.durable.is_some() => &[],
        Topology::Standalone => &[("appendfsync", "always")],
        Topology::Cluster if is_named => {
            spec.durable = Some(true);
            &[]
        }
        Topology::Sentinel | Topology::Cluster => &[("appendfsync", "always"), ("durability", "replicated")],
    };
    for (name, value) in directives {
        if !spec.config.keys().any(|it| it.eq_ignore_ascii_case(name)) {
            spec.config.insert((*name).to_owned(), (*value).into());
        }
    }
    spec
}

pub fn check(spec: &Spec, secrets: &Secrets) -> Result<(), Problem> {
    InvalidSpec.unless(
        spec.storage.is_some() || spec.cache || !secrets.state.has_safe_defaults,
        "without storage, the data are lost when the pods end. Set cache: true to accept that, or delete the resource and \
         create it with storage",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::plan::Next;
    use crate::testing::Model;

    fn stored(topology: &str) -> Value {
        json!({"topology": topology, "storage": {"size": "1Gi"}})
    }

    /// Runs this release's operator. Returns the number of servers, and their `durability` and `appendfsync` if set.
    fn outcome(model: &mut Model) -> String {
        model.applies_defaults = true;
        model.run();
        if let Next::Blocked(problem) = model.run().1 {
            return problem.message;
        }
        let file = String::from_utf8_lossy(&model.secrets["db-config"]["server.conf"]);
        let value = |name| file.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("-");
        format!("{} {} {}", model.observed.servers().count(), value("durability "), value("appendfsync "))
    }

    #[test]
    fn a_new_resource_with_storage_is_durable_unless_it_says_otherwise() {
        for (topology, field, value, expected) in [
            ("standalone", "paused", json!(false), "1 - always"),
            ("sentinel", "paused", json!(false), "3 replicated always"),
            ("cluster", "paused", json!(false), "9 replicated always"),
            ("sentinel", "replicas", json!(1), "2 replicated always"),
            ("sentinel", "config", json!({"AppendFsync": "no"}), "3 replicated no"),
            ("sentinel", "durable", json!(false), "3 - -"),
            ("cluster", "durable", json!(false), "9 - -"),
            ("cluster", "replicas", json!(1), "6 replicated always"),
        ] {
            let mut model = Model::new(stored(topology));
            model.spec[field] = value;
            let outcome = outcome(&mut model);
            assert!(outcome.ends_with(expected), "{topology} with {field}: {outcome}");
        }
    }

    #[test]
    fn scaling_neither_names_a_cluster_nor_takes_its_name_away() {
        for (before, after, expected) in [(1, 2, "9 replicated always"), (2, 1, "set durable: false")] {
            let mut model = Model::new(stored("cluster"));
            model.spec["replicas"] = json!(before);
            outcome(&mut model);
            model.spec["replicas"] = json!(after);
            let outcome = outcome(&mut model);
            assert!(outcome.ends_with(expected), "{before} to {after}: {outcome}");
        }
    }

    #[test]
    fn a_new_cache_says_so() {
        let mut model = Model::new(json!({"topology": "sentinel"}));
        assert!(outcome(&mut model).contains("cache: true") && model.observed.members.is_empty());
        model.spec["cache"] = json!(true);
        assert_eq!(outcome(&mut model), "2 - -");
    }

    #[test]
    fn an_existing_deployment_does_not_change() {
        for spec in [stored("standalone"), stored("sentinel"), stored("cluster"), json!({"topology": "sentinel"})] {
            let mut model = Model::settled(spec);
            let before = model.secrets.clone();
            model.applies_defaults = true;
            assert_eq!(model.run(), (vec![], Next::Done));
            assert!(model.secrets == before);
        }
    }

    #[test]
    fn a_resource_that_is_created_again_on_its_volumes_keeps_its_defaults() {
        for mut model in [Model::new(stored("sentinel")), Model::settled(stored("sentinel"))] {
            let before = outcome(&mut model);
            (model.secrets, model.observed.sets) = Default::default();
            model.observed.members.clear();
            assert_eq!(outcome(&mut model), before);
        }
    }
}

//! What the line `cluster NAME` requires, and the defaults that it changes.

use crate::directives::group::GROUP_DEFAULTS;
use crate::directives::replication::Durability;
use crate::directives::{self, Config};
use crate::reason::Reason;

/// In addition to [`GROUP_DEFAULTS`].
const CLUSTER_DEFAULTS: [(&str, &str); 8] = [
    ("cluster-enabled", "yes"),
    ("durability", "replicated"),
    ("shared-config", "yes"),
    ("cluster-spread-primaries", "yes"),
    ("cluster-node-timeout", "5000"),
    ("cluster-require-full-coverage", "no"),
    ("cluster-allow-replica-migration", "no"),
    ("cluster-preferred-endpoint-type", "hostname"),
];

impl Config {
    /// Whether this is a member of a group or a node of a named cluster. Both rely on other copies after a fault.
    pub fn has_group_guarantees(&self) -> bool {
        self.membership.is_some() || self.cluster.name.is_some()
    }

    /// The directives to which `group` or `cluster` gives another default, with that default.
    pub fn implied_defaults(&self) -> Vec<(&'static str, &'static str)> {
        let tls = ("tls-cluster", if self.tls.replication { "yes" } else { "no" });
        match (&self.cluster.name, &self.group.list) {
            (Some(_), _) => GROUP_DEFAULTS.into_iter().chain(CLUSTER_DEFAULTS).chain([tls]).collect(),
            (None, Some(_)) => GROUP_DEFAULTS.to_vec(),
            (None, None) => Vec::new(),
        }
    }

    /// Gives these values to the directives that no file or flag has set.
    pub fn apply_defaults(&mut self, defaults: &[(&str, &str)]) {
        for (name, value) in defaults {
            if !self.sources.names(name) {
                let directive = directives::find(name.as_bytes()).expect("a directive of the table");
                directive.set_shown(self, value.as_bytes()).expect("a valid default");
            }
        }
    }

    /// Completes a configuration that has just been read, and has the line `cluster`.
    pub(crate) fn complete_named_cluster(&mut self) -> Result<(), Reason> {
        self.apply_defaults(&self.implied_defaults());
        let faults = [
            (self.cluster.name.is_none(), "cluster needs a name"),
            (self.group.list.is_some(), "cluster cannot be combined with group"),
            (self.site.name.is_some(), "cluster cannot be combined with site-name"),
            (!self.cluster.enabled, "cluster cannot be combined with cluster-enabled no"),
            (self.replication.durability == Durability::Async, "cluster cannot be combined with durability async"),
        ];
        faults.into_iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, why)| Err(Reason::fixed(why)))
    }

    /// Checks the result of a `CONFIG SET`. The error names the directive at fault.
    pub(crate) fn check_named_cluster(&self) -> Result<(), (&'static str, Reason)> {
        match self.cluster.name.is_some() && self.replication.durability == Durability::Async {
            true => Err(("durability", Reason::fixed("the directive cluster needs durability replicated"))),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::sources::{Remembered, Sources};
    use crate::{Config, Mode, Origin, load, rewrite, set};

    fn read(text: &[u8]) -> Result<Config, String> {
        let loaded = load(text, Mode::Server, &mut Remembered(&Sources::default()));
        loaded.map(|it| it.config).map_err(|why| why.reason.to_string())
    }

    #[test]
    fn stated_values_outrank_the_defaults_and_survive_a_rewrite() {
        let text = b"appendfsync everysec\ncluster shop\ntls-replication yes\n";
        let config = read(text).unwrap();
        assert!(config.cluster.enabled && config.tls.cluster && config.security.shared_config);
        assert_eq!((config.cluster.node_timeout, config.weaker_than_group_defaults()), (5000, vec!["appendfsync"]));
        let pairs: [(&[u8], &[u8]); 2] = [(b"cluster-node-timeout", b"15000"), (b"tls-cluster", b"no")];
        let changed = set(&config, &pairs, Origin::default()).unwrap().config;
        assert_eq!(read(&rewrite(text, &changed, &[], Mode::Server, false)), Ok(changed));
        assert!(set(&config, &[(b"durability", b"async")], Origin::default()).is_err());
    }

    #[test]
    fn a_conflicting_line_is_named() {
        for (line, named) in [
            ("cluster \"\"", "needs a name"),
            ("cluster a:1", "takes a name"),
            ("cluster no", "cluster-enabled"),
            ("group shop a:1 b:1 c:1", "with group"),
            ("site-name eu", "with site-name"),
            ("cluster-enabled no", "with cluster-enabled no"),
            ("durability async", "with durability async"),
            ("replicaof a 1", "replicaof"),
        ] {
            let why = read(format!("cluster shop\n{line}").as_bytes()).unwrap_err();
            assert!(why.contains(named), "{line}: {why}");
        }
    }
}

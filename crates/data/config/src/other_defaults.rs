//! Defaults of Redis and Valkey releases that differ from Rubellite's. Such a value shows no choice of the user.

use crate::directive::Directive;

const OTHER_DEFAULTS: &[(&str, &str)] = &[
    ("cluster-bus-port-protected-mode", "yes"),
    ("enable-debug-command", "no"),
    // Rubellite's own, when it is started as `redis-server`.
    ("extended-redis-compatibility", "yes"),
    ("hide-user-data-from-log", "no"),
    ("io-threads", "1"),
    ("lazyfree-lazy-eviction", "no"),
    ("lazyfree-lazy-expire", "no"),
    ("lazyfree-lazy-server-del", "no"),
    ("lazyfree-lazy-user-del", "no"),
    ("lazyfree-lazy-user-flush", "no"),
    ("propagation-error-behavior", "ignore"),
    ("repl-backlog-size", "1048576"),
    ("replica-lazy-flush", "no"),
    ("search-max-prefix-expansions", "200"),
    ("search-min-prefix", "2"),
    ("syslog-ident", "redis"),
    ("syslog-ident", "valkey"),
];

impl Directive {
    /// Whether some release of Redis or Valkey shows this value by default, where Rubellite behaves otherwise.
    pub fn is_default_elsewhere(&self, value: &[u8]) -> bool {
        OTHER_DEFAULTS.iter().any(|(name, default)| *name == self.name && default.as_bytes() == value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, directives};

    #[test]
    fn each_is_a_value_of_a_directive_under_its_main_name() {
        for (name, value) in OTHER_DEFAULTS {
            let directive = directives::find(name.as_bytes()).unwrap();
            assert!(directive.is_default_elsewhere(value.as_bytes()), "{name}");
            assert!(directive.set_shown(&mut Config::default(), value.as_bytes()).is_ok(), "{name}");
        }
    }
}

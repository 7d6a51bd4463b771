//! The directives whose default has changed, for tools that work with servers of an earlier release.

use crate::Fields;

/// Those of Rubellite up to 0.9.0. It refuses the 0 that is now the default of the first two.
const FORMER: [(&str, &str); 3] =
    [("durability-min-copies", "1"), ("search-max-prefix-expansions", "200"), ("search-min-prefix", "2")];

impl Fields {
    /// The default of a directive on the server with this `INFO`, if this release has another.
    pub fn former_default(&self, directive: &str) -> Option<&'static str> {
        // A build between two releases has the version of the first, so a field of the second decides.
        let is_former = self.get("rubellite_version").is_some() && self.get("recovery_log_state").is_none();
        FORMER.into_iter().find(|(name, _)| is_former && *name == directive).map(|(_, value)| value)
    }
}

//! Where a configuration was read from: what CONFIG REWRITE must know beside the text of the file that it writes.
//!
//! Only the main file is ever written. What an `include` line brings belongs to others, perhaps to several servers, so it is
//! remembered here as it was at the start: a line that stands there and still holds is not copied into the main file.

use crate::line::{Line, Place};
use crate::load::{Included, Surroundings};
use crate::reason::Reason;
use crate::secrets::Secrets;
use crate::stock::Stock;
use std::path::Path;
use std::sync::Arc;

/// Where a configuration was read from.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sources {
    /// Whose names are written where the peers' differ.
    pub dialect: Dialect,
    /// The file is a `sentinel.conf`.
    pub is_of_sentinel: bool,
    /// What each `include` line has brought, by its path as written.
    included: Arc<Vec<(Vec<u8>, Vec<Included>)>>,
    /// The `user` and `sentinel` lines in it.
    declared: Arc<Vec<Line>>,
    pub(crate) secrets: Arc<Secrets>,
    pub(crate) named: Named,
    /// The configured `dbfilename`, and the name that replaces it because another server has that file.
    pub own_snapshot: Option<(Vec<u8>, Vec<u8>)>,
}

/// The directives that a file or flag has set. A line that states a default makes no other configuration.
#[derive(Clone, Debug, Default)]
pub(crate) struct Named {
    pub directives: Arc<Vec<&'static str>>,
    pub stock: Arc<Stock>,
    /// The last `member-password` line has the form in which a rotation is saved.
    pub has_saved_rotation: bool,
    /// The users that flags or standard input declare.
    pub user_arguments: Arc<Vec<Vec<u8>>>,
}

impl PartialEq for Named {
    fn eq(&self, _: &Named) -> bool {
        true
    }
}

impl Sources {
    pub(crate) fn new(included: Vec<(Vec<u8>, Vec<Included>)>, declared: &[&[Line]], secrets: Secrets) -> Sources {
        let declared = declared.iter().copied().flatten();
        let declared = declared.filter(|line| matches!(line.place, Place::Included { .. })).cloned().collect();
        Sources {
            dialect: Dialect::default(),
            is_of_sentinel: false,
            included: Arc::new(included),
            declared: Arc::new(declared),
            secrets: Arc::new(secrets),
            named: Named::default(),
            own_snapshot: None,
        }
    }

    /// Whether a file or flag has set this directive.
    pub fn names(&self, directive: &str) -> bool {
        self.named.directives.contains(&directive)
    }

    /// Whether a flag or standard input declares this user.
    pub fn has_user_argument(&self, name: &[u8]) -> bool {
        self.named.user_arguments.iter().any(|it| it == name)
    }

    /// Whether there is no included file.
    pub(crate) fn are_one_file(&self) -> bool {
        self.included.is_empty()
    }

    /// The texts of all included files.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &[u8]> {
        self.included.iter().flat_map(|(_, files)| files).map(|file| &file.text[..])
    }

    /// The lines of included files whose first word is this: `user`, `sentinel`.
    pub fn included(&self, option: &str) -> impl Iterator<Item = &Line> {
        self.declared.iter().filter(move |line| line.is_named(option))
    }
}

/// The included files as they were at the start.
pub(crate) struct Remembered<'a>(pub &'a Sources);

impl Surroundings for Remembered<'_> {
    fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason> {
        Ok(self.0.included.iter().find(|(known, _)| known == path).map_or_default(|(_, files)| files.clone()))
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        Ok(path.to_vec())
    }
}

/// Whose names of directives are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    #[default]
    Valkey,
    /// Redis does not know some newer names for what it has under older ones.
    Redis,
}

/// Main names that Redis 7.0 or 8.0 does not know, and those that both know.
const OF_REDIS: &[(&str, &str)] = &[
    ("aof-rewrite-cpulist", "aof_rewrite_cpulist"),
    ("bgsave-cpulist", "bgsave_cpulist"),
    ("bio-cpulist", "bio_cpulist"),
    ("commandlog-execution-slower-than", "slowlog-log-slower-than"),
    ("commandlog-slow-execution-max-len", "slowlog-max-len"),
    ("lua-enable-insecure-api", "lua-enable-deprecated-api"),
    ("primaryauth", "masterauth"),
    ("primaryuser", "masteruser"),
    ("server-cpulist", "server_cpulist"),
];

impl Dialect {
    /// The directive whose default is `yes` in [`Dialect::Redis`] and `no` otherwise.
    pub(crate) const REPORTS_REDIS: &str = "extended-redis-compatibility";

    /// The dialect of a program that was started under this name.
    pub fn of_program(name: &str) -> Dialect {
        let name = Path::new(name).file_name().and_then(|name| name.to_str()).unwrap_or(name);
        if name.starts_with("redis-") { Dialect::Redis } else { Dialect::Valkey }
    }

    /// How the directive with this main name is written.
    pub(crate) fn name(self, main: &'static str) -> &'static str {
        let known = match self {
            Dialect::Valkey => None,
            Dialect::Redis => OF_REDIS.iter().find(|(name, _)| *name == main),
        };
        known.map_or(main, |(_, name)| name)
    }

    /// A line of a Sentinel's in words that the family knows.
    pub(crate) fn sentinel_line(self, line: &[u8]) -> Vec<u8> {
        match line.strip_prefix(b"sentinel primary-reboot-down-after-period ") {
            Some(rest) if self == Dialect::Redis => [b"sentinel master-reboot-down-after-period ", rest].concat(),
            _ => line.to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directives;

    #[test]
    fn the_name_of_the_program_chooses() {
        assert_eq!(Dialect::of_program("/usr/bin/redis-server"), Dialect::Redis);
        for name in ["rubellite", "valkey-server", "/opt/redis-7/bin/valkey-sentinel"] {
            assert_eq!(Dialect::of_program(name), Dialect::Valkey, "{name}");
        }
    }

    #[test]
    fn names_of_a_dialect_are_read_by_all() {
        for (main, other) in OF_REDIS {
            let directive = directives::find(main.as_bytes()).expect("a row of the table");
            assert!(directive.name == *main && directive.aliases.contains(other), "{main}");
            assert_eq!(Dialect::Redis.name(directive.name), *other);
        }
    }
}

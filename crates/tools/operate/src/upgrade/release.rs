//! The identity of a program, which decides whether a server needs the upgrade.

use std::fmt;

use discovery::Fields;
use discovery::release::is_too_old;
use inspect::picture::Server;
use inspect::text::shown;

use crate::error::{Error, Result};

/// A program, as servers name theirs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    pub program: String,
    pub version: String,
    /// The fingerprint of the source code; empty for Redis and Valkey.
    pub source: String,
    /// The first digits of the linker's number, as INFO has them.
    pub build: String,
}

/// Digits of a build that people are shown.
const SHOWN: usize = 8;

impl Release {
    /// This program.
    pub fn ours(source: &str) -> Release {
        let build = runtime::build_id::of_this_program().unwrap_or_default();
        Release {
            program: "Rubellite".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            source: source.to_owned(),
            build,
        }
    }

    pub fn of(server: &Server) -> Release {
        let (program, version) = server.program();
        let build = server.info.text("redis_build_id").to_owned();
        let source = server.info.text("rubellite_source_id").to_owned();
        Release { program: program.to_owned(), version: version.to_owned(), source, build }
    }

    /// The binary that has answered `CONFIG CHECK DETAILS`.
    pub fn of_check(report: &Fields) -> Release {
        let [version, source, build] =
            ["rubellite_version", "rubellite_source_id", "redis_build_id"].map(|name| report.text(name).to_owned());
        Release { program: "Rubellite".to_owned(), version, source, build }
    }

    /// Whether a server runs another program than this one.
    pub fn replaces(&self, server: &Server) -> bool {
        Release::of(server).is_replaced_by(self, server.is_here())
    }

    /// Two builds of the same source differ only on this host: elsewhere they may
    /// be for another CPU.
    pub fn is_replaced_by(&self, ours: &Release, is_here: bool) -> bool {
        self.version != ours.version
            || self.source != ours.source
            || is_here && !ours.build.is_empty() && !ours.build.starts_with(&self.build)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.program, self.version)?;
        match (self.source.get(..SHOWN), self.build.get(..SHOWN)) {
            (Some(source), Some(build)) => write!(f, " (source {source}, build {build})"),
            (Some(source), None) => write!(f, " (source {source})"),
            (None, Some(build)) => write!(f, " (build {build})"),
            (None, None) => Ok(()),
        }
    }
}

/// Fails if any of these servers, each given by its name and its `INFO`, is too old to run beside this release.
pub fn check_supported<'a>(servers: impl IntoIterator<Item = (impl fmt::Display, &'a Fields)>) -> Result<()> {
    let versions = servers.into_iter().map(|(name, info)| (name, info.text("rubellite_version")));
    let old = versions.filter(|(_, version)| is_too_old(version));
    let old = Vec::from_iter(old.map(|(name, version)| shown(&format!("{name} runs {version}"))));
    old.is_empty().ok_or(Error::TooOld(old))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ours() -> Release {
        Release {
            program: "Rubellite".to_owned(),
            version: "2.0.0".to_owned(),
            source: String::new(),
            build: "abcdef0123456789abcd".to_owned(),
        }
    }

    #[test]
    fn only_a_rubellite_before_the_oldest_release_blocks_a_task() {
        let [old, oldest, redis] =
            ["rubellite_version:0.8.0", "rubellite_version:0.9.0", "redis_version:0.1.0"].map(Fields::of_lines);
        assert!(check_supported([("a", &oldest), ("b", &redis), ("c", &Fields::default())]).is_ok());
        let text = check_supported([("a", &oldest), ("b", &old)]).unwrap_err().to_string();
        assert!(text.ends_with(&format!(":\n  b runs 0.8.0\n{}", discovery::release::advice())), "{text}");
    }

    #[test]
    fn other_source_code_counts_on_every_host() {
        let release = |source: &str| Release { source: source.to_owned(), ..ours() };
        for (source, is_old) in [("", true), ("1111", true), ("2222", false)] {
            assert_eq!(release(source).is_replaced_by(&release("2222"), false), is_old, "{source}");
        }
    }

    #[test]
    fn builds_count_on_this_machine_alone() {
        let release =
            |version: &str, build: &str| Release { version: version.to_owned(), build: build.to_owned(), ..ours() };
        let old = |version, build, is_here| release(version, build).is_replaced_by(&ours(), is_here);
        assert!(old("1.0.0", "abcdef0123456789", true) && old("1.0.0", "0", false));
        assert!(!old("2.0.0", "abcdef0123456789", true) && old("2.0.0", "99", true) && !old("2.0.0", "99", false));
        assert_eq!(release("1.0.0", "0123456789abcdef").to_string(), "Rubellite 1.0.0 (build 01234567)");
    }
}

//! Every test runs in one of the two tiers.
//!
//! A test file that no `mod` line names would never run. An ignored test is run by the slow tier, so it must say what it needs. A
//! quick test must not use a prerequisite that only the slow tier installs.

use super::{Finding, Member};
use crate::source::Source;
use std::path::{Path, PathBuf};

/// How the reason of an `#[ignore]` may begin. `.ci/verify comparisons` runs the first kind; other tests start the second,
/// whose name ends in `_subprocess`.
const IGNORED: [&str; 2] = ["#[ignore = \"slow tier: ", "#[ignore = \"subprocess: "];

const SLOW_ONLY: [&str; 5] = ["Program::valkey", "Program::redis", "Program::peers", "Hosts::new", "require::"];

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    for member in members {
        for source in member.tests.iter().filter(|source| source.path.starts_with(member.folder.join("tests"))) {
            let Some((parents, name)) = declared_in(&source.path) else { continue };
            let mut parents = member.tests.iter().filter(|other| parents.contains(&other.path)).peekable();
            // Without a parent module the file is a test target of its own.
            if parents.peek().is_some() && !parents.any(|parent| parent.raw.contains(&format!("mod {name};"))) {
                findings.push(Finding::new(
                    &source.path,
                    0,
                    format!("never runs: `mod {name};` is missing in its parent"),
                ));
            }
        }
        for source in member.sources.iter().chain(&member.tests) {
            check_lines(source, findings);
        }
    }
}

fn check_lines(source: &Source, findings: &mut Vec<Finding>) {
    let is_quick = source.path.starts_with("crates/testing/e2e/tests/quick");
    for (number, line) in (1..).zip(source.raw.lines().map(str::trim_start)) {
        if line.starts_with("#[ignore") && !IGNORED.iter().any(|start| line.starts_with(start)) {
            findings.push(Finding::new(
                &source.path,
                number,
                "the reason must begin with `slow tier: ` or `subprocess: `",
            ));
        }
        if let Some(call) = SLOW_ONLY.iter().find(|call| is_quick && line.contains(**call)) {
            findings.push(Finding::new(
                &source.path,
                number,
                format!("`{call}` is for tests in crates/testing/e2e/tests/slow"),
            ));
        }
    }
}

/// The files that may declare `file` as a module, and the module's name.
fn declared_in(file: &Path) -> Option<([PathBuf; 3], String)> {
    let module = match file.file_name()?.to_str()? {
        "main.rs" => return None,
        "mod.rs" => file.parent()?.to_owned(),
        _ => file.with_extension(""),
    };
    let directory = module.parent()?;
    let parents = [directory.join("main.rs"), directory.join("mod.rs"), directory.with_extension("rs")];
    Some((parents, module.file_name()?.to_str()?.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_is_declared_in_its_parent() {
        let is_declared = |file: &str, parent: &str, name: &str| {
            declared_in(Path::new(file))
                .is_some_and(|(parents, found)| parents.contains(&parent.into()) && found == name)
        };
        assert!(is_declared("a/tests/files.rs", "a/tests/main.rs", "files"));
        assert!(is_declared("a/tests/slow/cluster/mod.rs", "a/tests/slow/main.rs", "cluster"));
        assert!(is_declared("a/tests/slow/cluster/load.rs", "a/tests/slow/cluster/mod.rs", "load"));
        assert!(is_declared("a/tests/manager/scene.rs", "a/tests/manager.rs", "scene"));
        assert_eq!(declared_in(Path::new("a/tests/main.rs")), None);
    }
}

//! A library's unit tests and documentation tests are switched off exactly when it has none.
//!
//! An empty test target still costs a compilation and a link. A target that is switched off would hide a new test.

use super::{Finding, Member};
use crate::manifest;
use crate::source::Source;
use std::path::Path;

pub fn check(root: &Path, members: &[Member], findings: &mut Vec<Finding>) {
    for member in members.iter().filter(|member| root.join(&member.folder).join("src/lib.rs").is_file()) {
        let (path, directory) = (member.folder.join("Cargo.toml"), member.folder.join("src"));
        let files = || member.sources.iter().chain(&member.tests).filter(|file| file.path.starts_with(&directory));
        let has_tests = files().any(|file| file.raw.contains("#[test]"));
        for (key, is_needed) in [("test", has_tests), ("doctest", files().any(has_documentation_test))] {
            let text = match manifest::library_option(&root.join(&path), key).unwrap_or(true) {
                true if !is_needed => format!("there is no such test: set `{key} = false` under [lib]"),
                false if is_needed => format!("`{key} = false` under [lib] hides a test"),
                _ => continue,
            };
            findings.push(Finding::new(&path, 0, text));
        }
    }
}

/// Whether a doc comment has a code block that rustdoc takes for Rust.
fn has_documentation_test(file: &Source) -> bool {
    let comments =
        file.raw.lines().map(str::trim).filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    let mut open: Option<usize> = None;
    for line in comments.map(str::trim).filter(|line| line.starts_with("```")) {
        let language = line.trim_start_matches('`');
        let fence = line.len() - language.len();
        match open {
            Some(opening) if fence >= opening && language.is_empty() => open = None,
            Some(_) => {}
            None if ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&language) => return true,
            None => open = Some(fence),
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_block_of_rust_is_a_documentation_test() {
        let has_test = |text: &str| has_documentation_test(&Source::new("lib.rs".into(), text.to_owned()));
        assert!(has_test("//! ```text\n//! a\n//! ```\n/// ```\n/// f();\n/// ```\n"));
        assert!(!has_test("//! ```text\n//! a\n//! ```\n"));
        assert!(!has_test("//! ````text\n//! ```\n//! a\n//! ```\n//! ````\n"));
    }
}

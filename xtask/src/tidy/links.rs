//! Links: every relative link and anchor in a Markdown file resolves, and so does every path to a page of the manual in
//! any text file (sources, messages, packaging scripts). External URLs are not fetched.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::{Finding, entries};

/// Directories of the workspace that are searched, besides its top-level files.
const DIRECTORIES: &[&str] = &[".ci", ".github", "benches", "crates", "docs", "fuzz/src", "utils", "xtask"];

/// Directories whose Markdown files other files mention by their path from the workspace root.
const MANUAL: &[&str] = &["docs/"];

pub fn check(root: &Path, findings: &mut Vec<Finding>) {
    let mut files: Vec<PathBuf> = entries(root).into_iter().filter(|path| path.is_file()).collect();
    for directory in DIRECTORIES {
        collect(&root.join(directory), &mut files);
    }
    for path in files {
        let Ok(text) = std::fs::read_to_string(&path) else { continue };
        let mut targets: Vec<_> = mentions(&text).map(|(offset, target)| (offset, target.to_owned(), root)).collect();
        if path.extension().is_some_and(|extension| extension == "md") {
            let directory = path.parent().expect("a file is in a directory");
            targets.extend(links(&text).map(|(offset, target)| (offset, target, directory)));
        }
        for (offset, target, base) in targets {
            if let Err(problem) = resolve(&path, base, &target) {
                let line = line_at(&text, offset);
                let relative = path.strip_prefix(root).expect("found under the root");
                findings.push(Finding::new(relative, line, format!("broken link `{target}`: {problem}")));
            }
        }
    }
}

/// The number of the line with this byte offset, counted from 1.
pub fn line_at(text: &str, offset: usize) -> usize {
    text[..offset].matches('\n').count() + 1
}

fn collect(directory: &Path, files: &mut Vec<PathBuf>) {
    for path in entries(directory) {
        if !path.is_dir() {
            files.push(path);
        } else if !path.ends_with("target") && !path.ends_with("node_modules") {
            collect(&path, files);
        }
    }
}

/// Resolves `target`, which is written in the file `from` and is relative to `base`.
fn resolve(from: &Path, base: &Path, target: &str) -> Result<(), &'static str> {
    let (file, fragment) = target.split_once('#').unwrap_or((target, ""));
    let path = if file.is_empty() { from.to_path_buf() } else { base.join(file) };
    if !path.exists() {
        return Err("no such file");
    }
    let has_anchor = |page: String| anchors(&page).iter().any(|anchor| anchor == fragment);
    if fragment.is_empty() || std::fs::read_to_string(path).is_ok_and(has_anchor) {
        Ok(())
    } else {
        Err("no such heading")
    }
}

/// The relative links and images of a page, with their byte offsets.
pub fn links(page: &str) -> impl Iterator<Item = (usize, String)> {
    Parser::new_ext(page, Options::ENABLE_TABLES).into_offset_iter().filter_map(|(event, range)| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) if !dest_url.contains(':') => {
            Some((range.start, dest_url.into_string()))
        }
        _ => None,
    })
}

/// The paths to pages of the manual in any text, with their byte offsets.
fn mentions(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let in_path = |c: char| c.is_ascii_alphanumeric() || "/._-#".contains(c);
    MANUAL.iter().flat_map(|directory| text.match_indices(directory)).filter_map(move |(offset, _)| {
        let before = &text[..offset];
        let is_whole = !before.ends_with(in_path) || before.ends_with("../");
        let path = text[offset..].split(|c| !in_path(c)).next()?.trim_end_matches('.');
        (is_whole && path.contains(".md")).then_some((offset, path))
    })
}

/// The anchors of a page's headings. A repeated heading gets a number, as on GitHub.
fn anchors(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let mut heading = String::new();
    for event in Parser::new_ext(page, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading += &text,
            Event::End(TagEnd::Heading(_)) => {
                let anchor = anchor(&heading);
                let count = seen.entry(anchor.clone()).or_default();
                found.push(if *count == 0 { anchor } else { format!("{anchor}-{count}") });
                *count += 1;
            }
            _ => {}
        }
    }
    found
}

/// The anchor that GitHub gives a heading.
pub fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "").replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_files_and_headings_are_reported() {
        let root = crate::root();
        let readme = root.join("README.md");
        assert_eq!(resolve(&readme, &root, "#rubellite"), Ok(()));
        assert_eq!(resolve(&readme, &root, "ARCHITECTURE.md#invariants"), Ok(()));
        assert_eq!(resolve(&readme, &root, "ARCHITECTURE.md#rubellite"), Err("no such heading"));
        assert_eq!(resolve(&readme, &root, "MISSING.md"), Err("no such file"));
    }

    #[test]
    fn code_blocks_hold_no_links_or_headings() {
        let page = "# The `INFO` fields, 1\n[a](a.md#x) <https://example.com>\n```\n# no\n[b](b.md)\n```\n## A\n## A\n";
        assert_eq!(links(page).map(|(_, target)| target).collect::<Vec<_>>(), ["a.md#x"]);
        assert_eq!(anchors(page), ["the-info-fields-1", "a", "a-1"]);
    }

    #[test]
    fn paths_are_found_in_prose_and_in_code() {
        let text = "See docs/guide/backup.md. include_str!(\"../docs/guide/memory.md\") https://example.com/docs/x.md";
        let found: Vec<_> = mentions(text).map(|(_, path)| path).collect();
        assert_eq!(found, ["docs/guide/backup.md", "docs/guide/memory.md"]);
    }
}

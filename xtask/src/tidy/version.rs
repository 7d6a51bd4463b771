//! The version in the root `Cargo.toml` is the only source. Programs, the Debian package and the image derive theirs from it; the files
//! that cannot must repeat it.

use std::path::Path;

use super::Finding;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Files, and the prefixes of their lines that continue with the version.
const COPIES: &[(&str, &str)] = &[
    // The name alone would also match a dependency, and cargo only warns about a profile that matches no package.
    ("Cargo.toml", "\"console@"),
    ("utils/kubernetes/chart/Chart.yaml", "version: "),
    ("utils/kubernetes/chart/Chart.yaml", "appVersion: "),
    ("utils/kubernetes/group-chart/Chart.yaml", "version: "),
    ("utils/kubernetes/group-chart/Chart.yaml", "appVersion: "),
];

pub fn check(root: &Path, findings: &mut Vec<Finding>) {
    let read = |file: &str| std::fs::read_to_string(root.join(file)).unwrap_or_default();
    for &(file, prefix) in COPIES {
        let text = read(file);
        let copies: Vec<_> = versions(&text, prefix).collect();
        if copies.is_empty() {
            findings.push(Finding::new(file, 0, format!("no line begins with `{prefix}`")));
        }
        for (line, version) in copies.into_iter().filter(|(_, version)| *version != VERSION) {
            findings.push(Finding::new(file, line, format!("the version is {VERSION}, not {version}")));
        }
    }
    if !versions(&read("CHANGELOG.md"), "## ").any(|(_, version)| version == VERSION) {
        findings.push(Finding::new("CHANGELOG.md", 0, format!("no section for {VERSION}")));
    }
}

/// The word after `prefix` in each line that begins with it, and the number of that line.
fn versions<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = (usize, &'a str)> {
    (1..).zip(text.lines()).filter_map(move |(number, line)| {
        let version = line.strip_prefix(prefix)?.split(['"', ' ']).next()?;
        Some((number, version))
    })
}

#[cfg(test)]
mod tests {
    use super::versions;

    #[test]
    fn a_version_ends_at_a_quote_or_a_space() {
        let text = "apiVersion: v2\nversion: 1.2.3\n## 1.2.0 (format 4)\n\"console@1.0.0\".opt-level = 0\n";
        for (prefix, expect) in [("version: ", (2, "1.2.3")), ("## ", (3, "1.2.0")), ("\"console@", (4, "1.0.0"))] {
            assert_eq!(versions(text, prefix).collect::<Vec<_>>(), [expect]);
        }
    }
}

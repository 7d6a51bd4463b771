//! What `tidy` reads from a `Cargo.toml`: the dependencies, each with its line and comment, and the options of the library.

use std::io;
use std::path::Path;

use toml_edit::{Document, Item, TableLike, TomlError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dependency {
    pub name: String,
    /// Counted from 1.
    pub line: usize,
    /// Whether its version and source come from the root's table.
    pub inherits: bool,
    /// Whether it is a directory of this workspace.
    pub is_ours: bool,
    /// The text after `#` on the same line.
    pub comment: String,
    pub kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Normal,
    Build,
    /// Of tests, examples and benchmarks only.
    Dev,
    /// A row of the table in the root manifest.
    Workspace,
}

const SECTIONS: [(&str, Kind); 3] =
    [("dependencies", Kind::Normal), ("build-dependencies", Kind::Build), ("dev-dependencies", Kind::Dev)];

/// Reads the dependencies of a manifest, for all platforms, in the order of their lines.
pub fn dependencies(path: &Path) -> io::Result<Vec<Dependency>> {
    parse(&std::fs::read_to_string(path)?).map_err(io::Error::other)
}

/// An option under `[lib]`, if the manifest sets it.
pub fn library_option(path: &Path, key: &str) -> Option<bool> {
    let document = Document::parse(std::fs::read_to_string(path).ok()?).ok()?;
    document.get("lib")?.get(key)?.as_bool()
}

fn parse(text: &str) -> Result<Vec<Dependency>, TomlError> {
    let document = Document::parse(text)?;
    let root = document.as_item();
    let platforms = root.get("target").and_then(Item::as_table_like).into_iter().flat_map(TableLike::iter);
    let owners = platforms.map(|(_, platform)| platform).chain([root]);
    let mut sections: Vec<_> = owners.flat_map(|owner| SECTIONS.map(|(name, kind)| (owner.get(name), kind))).collect();
    sections.push((root.get("workspace").and_then(|workspace| workspace.get("dependencies")), Kind::Workspace));

    let mut found = Vec::new();
    for (section, kind) in sections {
        let Some(section) = section.and_then(Item::as_table_like) else { continue };
        for (name, item) in section.iter() {
            let start = section.key(name).and_then(|key| key.span()).map_or(0, |span| span.start);
            let suffix = item.as_value().and_then(|value| value.decor().suffix()?.span()).map_or("", |at| &text[at]);
            found.push(Dependency {
                name: name.to_owned(),
                line: text[..start].matches('\n').count() + 1,
                inherits: item.get("workspace").and_then(Item::as_bool) == Some(true),
                is_ours: item.get("path").is_some(),
                comment: suffix.trim().trim_start_matches('#').trim().to_owned(),
                kind,
            });
        }
    }
    found.sort_by_key(|dependency| dependency.line);
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_forms_that_our_manifests_use() {
        let text = r##"[dependencies]
resp.workspace = true
mio = { workspace = true, features = [
    "a",
] } # readiness
[dev-dependencies]
proptest = "1" # "#"
[target.'cfg(unix)'.build-dependencies.libc]
workspace = true
[workspace.dependencies]
node = { path = "node" }
[lints]
workspace = true
"##;
        let found = parse(text).unwrap();
        let rows: Vec<_> =
            found.iter().map(|d| (&*d.name, d.line, d.kind, d.inherits, d.is_ours, &*d.comment)).collect();
        assert_eq!(
            rows,
            [
                ("resp", 2, Kind::Normal, true, false, ""),
                ("mio", 3, Kind::Normal, true, false, "readiness"),
                ("proptest", 7, Kind::Dev, false, false, "\"#\""),
                ("libc", 8, Kind::Build, true, false, ""),
                ("node", 11, Kind::Workspace, false, true, ""),
            ]
        );
        assert!(parse("[dependencies").is_err());
    }
}

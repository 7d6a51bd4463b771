//! The modules of a crate under `crates/tools` form no cycle.
//!
//! The rule compares siblings: a directory counts as one module with everything in it. A module may use the items of its parents,
//! and a name that a parent imports counts for the module that it comes from. Tests may use any module.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::module_order::module_path;
use super::{Finding, Member};
use crate::source::Source;

type Module = Vec<String>;

/// The lines and paths that each module names. The crate root is the empty module.
type Uses = BTreeMap<Module, Vec<(usize, String)>>;

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    for member in members.iter().filter(|member| member.is_in("tools")) {
        check_crate(&member.folder.join("src"), &member.sources, findings);
    }
}

fn check_crate(src: &Path, sources: &[Source], findings: &mut Vec<Finding>) {
    let module = |source: &Source| match module_path(source.path.trim_prefix(src)) {
        root if root == ["lib"] => Module::new(),
        module => module,
    };
    let uses = Uses::from_iter(sources.iter().map(|source| (module(source), source.paths())));
    // For each pair of siblings, the first place where one uses the other.
    let mut edges = BTreeMap::new();
    for source in sources {
        let from = module(source);
        for (line, path) in &uses[&from] {
            let Some(to) = resolve(&uses, &from, path) else { continue };
            let Some(depth) = from.iter().zip(&to).position(|(own, other)| own != other) else { continue };
            edges.entry((from[..=depth].join("::"), to[..=depth].join("::"))).or_insert((&source.path, *line));
        }
    }
    for ((from, to), (path, line)) in &edges {
        let (mut reached, mut pending) = (BTreeSet::new(), vec![to]);
        while let Some(next) = pending.pop() {
            pending
                .extend(edges.keys().filter(|(user, _)| user == next).map(|it| &it.1).filter(|it| reached.insert(*it)));
        }
        if reached.contains(from) {
            findings.push(Finding::new(*path, *line, format!("module `{from}` uses `{to}`, which depends on it")));
        }
    }
}

/// The module that defines what a path names. `None` if it is in another crate.
fn resolve(uses: &Uses, from: &Module, path: &str) -> Option<Module> {
    let mut module = from.clone();
    for (at, segment) in path.split("::").enumerate() {
        let child = [&module[..], &[segment.to_owned()]].concat();
        match segment {
            "crate" => module.clear(),
            "super" => _ = module.pop(),
            "self" => {}
            _ if uses.contains_key(&child) => module = child,
            _ if at == 0 => return None,
            // Each step leads further up the tree, so the recursion ends.
            _ if module.len() < from.len() && from.starts_with(&module) => {
                let mut imports = uses.get(&module)?.iter().filter(|(_, it)| it.ends_with(&format!("::{segment}")));
                return imports.find_map(|(_, import)| resolve(uses, &module, import));
            }
            _ => break,
        }
    }
    Some(module)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cycle_is_found_between_siblings_at_any_depth() {
        for (files, count) in [
            (&[("a.rs", "use crate::b::B;"), ("b.rs", "use crate::c;"), ("c.rs", "")][..], 0),
            (&[("a.rs", "use crate::b::B;"), ("b.rs", "use crate::c;"), ("c.rs", "fn f() { crate::a::f() }")], 3),
            (&[("a/mod.rs", ""), ("a/x.rs", "use crate::b;"), ("b.rs", "use crate::a::A;")], 2),
            (&[("a.rs", ""), ("a/x.rs", "use super::y::Y;"), ("a/y.rs", "use crate::a::{A, x};")], 2),
            (&[("lib.rs", "pub use a::A;"), ("a.rs", "use crate::b;"), ("b.rs", "use crate::A;")], 2),
            (&[("a.rs", "use self::x::X;"), ("a/x.rs", "use super::A;")], 0),
            (&[("a.rs", "use crate::b;"), ("b.rs", "use a::A;\n#[cfg(test)]\nmod tests { use crate::a; }")], 0),
        ] {
            let source = |(file, text): &(&str, &str)| Source::new(Path::new("src").join(file), (*text).to_owned());
            let mut findings = Vec::new();
            check_crate(Path::new("src"), &Vec::from_iter(files.iter().map(source)), &mut findings);
            assert_eq!(findings.len(), count, "{files:?}: {findings:?}");
        }
    }
}

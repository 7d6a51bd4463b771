//! The stages of a request, which are the modules of `node::run`, form a strict order, and so no cycle.
//!
//! The order is the table in `run/mod.rs`. Every stage adds methods to `Executor`, and those need no import, so their
//! calls are checked too. `executor` stores the state of all stages: it may import from later ones, but not call them.

use std::collections::BTreeMap;
use std::path::Path;

use super::module_order::{module_path, order};
use super::{Finding, Member};
use crate::source::Source;

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    for member in members.iter().filter(|member| member.name == "node") {
        check_run(&member.folder.join("src/run"), &member.sources, findings);
    }
}

fn check_run(run: &Path, sources: &[Source], findings: &mut Vec<Finding>) {
    let root = run.join("mod.rs");
    let order = sources.iter().find(|source| source.path == root).map_or(Vec::new(), |root| order(&root.raw));
    let rank = |stage: &str| order.iter().position(|listed| *listed == stage);
    let files = sources.iter().filter(|source| source.path != root);
    let files: Vec<_> = files.filter_map(|it| Some((it, module_path(it.path.strip_prefix(run).ok()?)))).collect();
    let mut methods = BTreeMap::new();
    for (source, path) in &files {
        for (_, text, _) in lines(source).filter(|(.., is_method)| *is_method) {
            methods.extend(names_after(text, "fn ").map(|name| (name, &*path[0])));
        }
    }
    for (source, path) in &files {
        let (own, mut report) = (&*path[0], |line, text| findings.push(Finding::new(&source.path, line, text)));
        if rank(own).is_none() {
            report(0, format!("`{own}` is missing from the table of stages in run/mod.rs"));
            continue;
        }
        for (line, used) in source.paths() {
            match module_of_run(path, &used) {
                Some(other) if rank(other).is_none() => report(line, format!("`{used}` hides its stage")),
                Some(other) if rank(other) > rank(own) && own != "executor" => {
                    report(line, format!("stage `{own}` must not use `{other}`, which comes after it"));
                }
                _ => {}
            }
        }
        for (line, text, is_method) in lines(source) {
            for name in names_after(text, "executor.").chain(names_after(text, "self.").filter(|_| is_method)) {
                if let Some(other) = methods.get(name).filter(|other| rank(other) > rank(own)) {
                    report(line, format!("stage `{own}` must not call `{name}` of `{other}`, which comes after it"));
                }
            }
        }
    }
}

/// The numbered lines of a file, each with whether it is inside `impl Executor`.
fn lines(source: &Source) -> impl Iterator<Item = (usize, &str, bool)> {
    (1..).zip(source.code.lines()).scan(false, |is_inside, (line, text)| {
        if text.starts_with(['i', '}']) {
            *is_inside = text.starts_with("impl") && text.contains(" Executor<");
        }
        Some((line, text, *is_inside))
    })
}

/// The functions that are named right after `prefix`.
fn names_after<'t>(text: &'t str, prefix: &'t str) -> impl Iterator<Item = &'t str> {
    text.split(prefix).skip(1).filter_map(|rest| {
        let (name, rest) = rest.split_at(rest.find(|c: char| !c.is_alphanumeric() && c != '_')?);
        rest.starts_with(['(', '<']).then_some(name)
    })
}

/// The module directly under `run` that a path in module `from` goes through.
fn module_of_run<'p>(from: &[String], path: &'p str) -> Option<&'p str> {
    let rest = path.strip_prefix("crate::run::").or_else(|| path.strip_prefix(&"super::".repeat(from.len())))?;
    rest.split("::").next().filter(|name| name.starts_with(char::is_lowercase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_stage_is_found_in_imports_and_in_calls() {
        let table = "//! | [`executor`] | |\n//! | [`locking`] | |\n//! | [`dispatch`] | |\n";
        let dispatch = "impl Executor<'_> {\n    fn refuse(&self) {}\n}\n";
        for (file, text, expected) in [
            ("locking/a.rs", "use crate::run::{Executor, dispatch};", 1),
            ("locking/mod.rs", "use super::dispatch::f;", 1),
            ("locking/a.rs", "use crate::run::call::Call;", 1),
            ("locking/a.rs", "fn f() { call.executor.refuse() }", 1),
            ("executor.rs", "impl Executor<'_> {\n    fn f(&self) { self.refuse() }\n}", 1),
            ("new.rs", "", 1),
            ("executor.rs", "use super::dispatch::State;", 0),
            ("locking/a.rs", "use super::dispatch;\nimpl Other {\n    fn f(&self) { self.refuse() }\n}", 0),
        ] {
            let files = [("mod.rs", table), ("dispatch.rs", dispatch), (file, text)];
            let sources = files.map(|(file, text)| Source::new(Path::new("run").join(file), text.to_owned()));
            let mut findings = Vec::new();
            check_run(Path::new("run"), &sources, &mut findings);
            assert_eq!(findings.len(), expected, "{file}: {text}");
        }
    }
}

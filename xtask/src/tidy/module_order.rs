//! The top-level modules of `node` and of `service` form a strict order, and so no cycle.
//!
//! Cargo forbids cycles between crates, but not between the modules of one. The order is the table in the crate's
//! `lib.rs`: a module may use only those before it. Tests may use any.
//!
//! A method needs no import, so an `impl` block in a later module would hide a cycle. The two types that most modules
//! use are therefore implemented only in their own.

use std::path::Path;

use super::{Finding, Member};
use crate::source::Source;

/// Types, and the only module that may have `impl` blocks for each.
const HOMES: [(&str, &str); 2] = [("Server", "server"), ("Executor", "run")];

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    for member in members.iter().filter(|member| matches!(&*member.name, "node" | "service")) {
        check_crate(&member.folder.join("src"), &member.sources, findings);
    }
}

fn check_crate(src: &Path, sources: &[Source], findings: &mut Vec<Finding>) {
    let root = src.join("lib.rs");
    let order = sources.iter().find(|source| source.path == root).map_or(Vec::new(), |root| order(&root.raw));
    let rank = |module: &str| order.iter().position(|listed| *listed == module);
    let mut unused = order.clone();
    for source in sources.iter().filter(|source| source.path != root) {
        let mut report = |line, text| findings.push(Finding::new(&source.path, line, text));
        let path = module_path(source.path.trim_prefix(src));
        let own = &*path[0];
        unused.retain(|listed| *listed != own);
        if rank(own).is_none() {
            report(0, format!("module `{own}` is missing from the table in lib.rs"));
            continue;
        }
        for (line, used) in source.paths() {
            let Some(other) = top_level_module(&path, &used) else { continue };
            if rank(other).is_none() {
                report(line, format!("`{used}` does not start with a module of the table in lib.rs"));
            } else if rank(other) > rank(own) {
                report(line, format!("module `{own}` must not use `{other}`, which comes after it in lib.rs"));
            }
        }
        let parent_of_top = format!("use {}*", "super::".repeat(path.len()));
        for (line, text) in (1..).zip(source.code.lines()) {
            if ["use crate::*", "use crate as ", &parent_of_top].iter().any(|form| text.contains(form)) {
                report(line, "an import of the crate root hides which modules are used".to_owned());
            }
        }
        for (line, name) in implemented_types(&source.code) {
            if let Some((_, home)) = HOMES.iter().find(|(type_name, home)| *type_name == name && *home != own) {
                report(line, format!("`impl {name}` belongs in module `{home}`; write a function here"));
            }
        }
    }
    findings.extend(unused.iter().map(|module| Finding::new(&root, 0, format!("there is no module `{module}`"))));
}

/// The modules that start the rows of the table in the crate's documentation.
pub(super) fn order(lib: &str) -> Vec<&str> {
    lib.lines().filter_map(|line| line.strip_prefix("//! | [`")?.split('`').next()).collect()
}

/// `["run", "script"]` for `run/script/mod.rs` and `run/script.rs`.
pub(super) fn module_path(file: &Path) -> Vec<String> {
    let file = file.with_extension("");
    file.iter().map(|part| part.to_string_lossy().into_owned()).filter(|part| part != "mod").collect()
}

/// The top-level module that a path in module `from` names, if it goes through the crate root.
fn top_level_module<'p>(from: &[String], path: &'p str) -> Option<&'p str> {
    let mut segments = path.split("::").skip_while(|segment| *segment == "self").peekable();
    if segments.next_if_eq(&"crate").is_some() {
        return segments.next();
    }
    let ups = std::iter::from_fn(|| segments.next_if_eq(&"super")).count();
    segments.next().filter(|_| ups >= from.len())
}

/// The line and the type's name of each `impl` block, with or without a trait.
fn implemented_types(code: &str) -> Vec<(usize, String)> {
    let starts = code.match_indices("impl").map(|(at, _)| at).filter(|&at| {
        let is_first_word = code[..at].rsplit('\n').next().is_some_and(|before| before.trim().is_empty());
        is_first_word && code[at + 4..].starts_with([' ', '<'])
    });
    let types = starts.filter_map(|at| {
        let mut depth = 0;
        let header = code[at + 4..].split('{').next()?.replace("->", "");
        let outside_generics = header.chars().filter(|c| {
            depth += i32::from(*c == '<') - i32::from(*c == '>');
            depth == 0 && *c != '>'
        });
        let header: String = outside_generics.collect();
        let name = header.split_whitespace().take_while(|word| *word != "where").last()?.rsplit([':', '&']).next()?;
        Some((code[..at].matches('\n').count() + 1, name.to_owned()))
    });
    types.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings for one file of a crate whose modules are `server`, `run` and `worker`.
    fn findings(file: &str, text: &str) -> Vec<String> {
        let lib = "//! | **Core** | |\n//! | [`server`] | |\n//! | [`run`](crate::run) | |\n//! | [`worker`] | |\n";
        let files = [("lib.rs", lib), ("server.rs", ""), ("run.rs", ""), ("worker.rs", ""), (file, text)];
        let sources = files.map(|(file, text)| Source::new(Path::new("src").join(file), text.to_owned()));
        let mut findings = Vec::new();
        check_crate(Path::new("src"), &sources, &mut findings);
        findings.into_iter().map(|finding| finding.text).collect()
    }

    #[test]
    fn a_later_module_is_found_in_every_form_of_path() {
        for (file, text) in [
            ("run/a.rs", "use crate::worker::Worker;"),
            ("run/a.rs", "use crate::{server::Server, worker};"),
            ("run/a.rs", "fn f() { crate::worker::f() }"),
            ("run/a.rs", "use super::super::worker;"),
            ("run/mod.rs", "use super::{server, worker::{A}};"),
            ("run.rs", "use self::super::worker::Worker;"),
        ] {
            assert_eq!(
                findings(file, text),
                ["module `run` must not use `worker`, which comes after it in lib.rs"],
                "{text}"
            );
        }
    }

    #[test]
    fn earlier_modules_siblings_comments_and_tests_are_allowed() {
        let text = "use crate::server::Server;\nuse super::worker;\npub(crate) fn f() {}\n// crate::worker\n\
                    #[cfg(test)]\nmod tests { use crate::worker; }";
        assert_eq!(findings("run/a.rs", text), [""; 0]);
    }

    #[test]
    fn nothing_escapes_the_table() {
        assert_eq!(findings("new.rs", ""), ["module `new` is missing from the table in lib.rs"]);
        for text in ["use crate::Reexported;", "use crate::*;", "use super::*;", "use crate as root;"] {
            assert_eq!(findings("run.rs", text).len(), 1, "{text}");
        }
    }

    #[test]
    fn the_server_and_the_executor_are_implemented_only_at_home() {
        for text in [
            "impl Server {}",
            "impl<'s> crate::run::Executor<'s> {}",
            "impl<F: Fn() -> u8> Trait<F>\n    for Server where F: Send {}",
        ] {
            assert_eq!(findings("worker/a.rs", text).len(), 1, "{text}");
        }
        assert_eq!(
            findings("run/a.rs", "impl Executor<'_> {}\nimpl From<&Server> for Other {}\nimpl ServerCron {}"),
            [""; 0]
        );
    }
}

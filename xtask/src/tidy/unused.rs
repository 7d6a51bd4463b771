//! Reports public items that nothing uses. The compiler cannot, since another crate might.
//!
//! The check compares names and resolves no paths. An item counts as used if its name occurs in another file, or in its own file
//! outside the tests. Comment lines, re-exports and definitions do not count. So a dead item with a common name can go
//! unreported, but a used item is never reported.

use std::collections::HashMap;
use std::ptr;

use super::{Finding, Member};
use crate::source::Source;

const KINDS: [&str; 7] = ["fn", "const", "static", "struct", "enum", "trait", "type"];

/// Exceptions: (file, reason).
const ALLOWED: &[(&str, &str)] = &[];

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    // For each name, the first file that uses it, and whether another one does too.
    let mut users: HashMap<&str, (&Source, bool)> = HashMap::new();
    for source in members.iter().flat_map(|member| member.sources.iter().chain(&member.tests)) {
        for name in used_names(&source.raw) {
            let (first, has_others) = users.entry(name).or_insert((source, false));
            *has_others |= !ptr::eq(*first, source);
        }
    }
    for source in members.iter().flat_map(|member| &member.sources) {
        if ALLOWED.iter().any(|(file, _)| source.path.ends_with(file)) {
            continue;
        }
        for (name, line) in source.code.lines().zip(1..).filter_map(|(text, line)| Some((public_item(text)?, line))) {
            let is_used_elsewhere = users.get(name).is_some_and(|(first, others)| *others || !ptr::eq(*first, source));
            if !is_used_elsewhere && !is_used_outside_tests(source, name) {
                findings.push(Finding::new(&source.path, line, format!("`{name}` is public and not used")));
            }
        }
    }
}

fn is_used_outside_tests(source: &Source, name: &str) -> bool {
    let mut lines = source.code.lines().filter(|line| line.contains(name));
    // A format string can capture a constant.
    let capture = format!("{{{name}");
    lines.any(|line| used_names(line).any(|own| own == name))
        || source.literals.iter().any(|literal| literal.text.contains(&capture))
}

/// The name of the public item that a line defines. Names that a macro supplies are skipped.
fn public_item(line: &str) -> Option<&str> {
    let rest = line.trim_start().strip_prefix("pub ").filter(|rest| !rest.contains('$'))?;
    let is_keyword = |word: &&str| KINDS.contains(word) || ["unsafe", "mut"].contains(word);
    let is_item = words(rest).take_while(is_keyword).any(|word| KINDS.contains(&word));
    words(rest).find(|word| !is_keyword(word)).filter(|_| is_item)
}

/// The words of a file, without comment lines, re-exports and the names in definitions of public items.
fn used_names(text: &str) -> impl Iterator<Item = &str> {
    let mut in_reexport = false;
    let lines = text.lines().map(str::trim).filter(move |line| {
        let is_reexport = in_reexport || line.starts_with("pub use ");
        in_reexport = is_reexport && !line.contains(';');
        !line.starts_with("//") && (!is_reexport || line.contains(" as "))
    });
    lines.flat_map(|line| {
        let mut defined = public_item(line);
        words(line).filter(move |word| defined.take_if(|name| name == word).is_none())
    })
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_reexports_and_own_tests_are_not_uses() {
        let library = r#"
            pub const fn dead() {}
            pub fn called() { local(); format!("{CAPTURED}") }
            pub unsafe fn local() {}
            pub const CAPTURED: u8 = 0;
            pub struct Renamed { pub field: u8 }
            pub static ONLY_TESTED: u8 = 0;
            #[cfg(test)]
            mod tests { fn test() { ONLY_TESTED } }"#;
        let user = "// dead\npub use a::{\n dead,\n};\npub use a::Renamed as Other;\npub const A: u8 = called(A);";
        let sources = [library, user].map(|text| Source::new("x.rs".into(), text.to_owned())).into();
        let mut findings = Vec::new();
        check(&[Member { name: "x".into(), folder: "x".into(), sources, tests: Vec::new() }], &mut findings);
        let found: Vec<String> = findings.iter().map(Finding::to_string).collect();
        assert_eq!(found, ["x.rs:2: `dead` is public and not used", "x.rs:7: `ONLY_TESTED` is public and not used"]);
    }
}

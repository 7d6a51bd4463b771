//! No core crate names a data type or a command of a family.
//!
//! The layers keep the core from using a family's code. This rule keeps it from recognizing one by name instead: what the core must
//! know of a type is in its descriptor, and of a command in its row.

use super::{Finding, Member, layers};
use command::family;

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    let types = family::all().flat_map(|family| family.types).map(|of| of.name);
    let names: Vec<&str> =
        types.chain(family::all().flat_map(|family| family.rows()).map(|row| row.fullname)).collect();
    for source in members.iter().filter(|member| layers::is_core(member)).flat_map(|member| &member.sources) {
        for literal in &source.literals {
            if let Some(name) = named(&literal.text, &names) {
                let text = format!("the core must not name `{name}`: use its descriptor or its row");
                findings.push(Finding::new(&source.path, literal.line, text));
            }
        }
    }
}

/// One of the names that is a word of the text, in any case.
fn named<'n>(text: &str, names: &[&'n str]) -> Option<&'n str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    let mut words = words.map(|word| word.trim_end_matches('.'));
    words.find_map(|word| names.iter().copied().find(|name| name.eq_ignore_ascii_case(word)))
}

#[cfg(test)]
mod tests {
    use super::named;

    #[test]
    fn finds_whole_words() {
        let names = ["ts.add", "MBbloom--"];
        assert_eq!(named("Use TS.ADD.", &names), Some("ts.add"));
        assert_eq!(named("MBbloom--", &names), Some("MBbloom--"));
        assert_eq!(named("clients.add ts.address", &names), None);
    }
}

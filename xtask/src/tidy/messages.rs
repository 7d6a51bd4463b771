//! Users search the troubleshooting page for the text of an error, so each message that it quotes must be in the source.
//!
//! A message is a code span in the first column of a table. `...` stands for what varies or is left out, and each part
//! between those must occur in one string literal of the programs.

use std::path::Path;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::links::line_at;
use super::{Finding, Member};

const PAGE: &str = "docs/guide/troubleshooting.md";

pub fn check(root: &Path, members: &[Member], findings: &mut Vec<Finding>) {
    let sources = members.iter().filter(|member| !member.is_in("testing")).flat_map(|member| &member.sources);
    let literals = sources.flat_map(|source| &source.literals).map(|literal| literal.text.as_str());
    match std::fs::read_to_string(root.join(PAGE)) {
        Ok(page) => findings.extend(check_page(&page, literals)),
        Err(error) => findings.push(Finding::new(PAGE, 0, error.to_string())),
    }
}

fn check_page<'a>(page: &str, literals: impl Iterator<Item = &'a str>) -> Vec<Finding> {
    // A backslash at the end of a line continues a literal after the next line's indentation.
    let texts: String = literals.flat_map(|text| text.split("\\\n").map(str::trim_start).chain(["\n"])).collect();
    let mut findings = Vec::new();
    let mut in_first_column = false;
    for (event, range) in Parser::new_ext(page, Options::ENABLE_TABLES).into_offset_iter() {
        match event {
            Event::Start(Tag::TableRow) => in_first_column = true,
            Event::End(TagEnd::TableCell) => in_first_column = false,
            Event::Code(message) if in_first_column => {
                for part in message.split("...").map(str::trim).filter(|part| !texts.contains(*part)) {
                    let problem = format!("no message in the source contains \"{part}\"");
                    findings.push(Finding::new(PAGE, line_at(page, range.start), problem));
                }
            }
            _ => {}
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_the_source_lacks_is_reported() {
        let page = "`prose`\n\n| Message | Remedy |\n|---|---|\n\
                    | `ERR Node ... is down` | Run `doctor` |\n\
                    | `ERR Node ... is gone` | Wait |\n";
        let literals = ["ERR Node {node} is \\\n     down", "it is ", "gone"];
        let expected = Finding::new(PAGE, 6, "no message in the source contains \"is gone\"");
        assert_eq!(check_page(page, literals.into_iter()), [expected]);
    }
}

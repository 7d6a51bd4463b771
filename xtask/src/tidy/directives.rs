//! Every directive does something, or says that it does nothing.
//!
//! A row of `config`'s table names the field that holds its value (`network.port`). The field is read somewhere, or the row is marked `accepted` with a reason, which the documentation repeats and the log tells whoever sets it. A
//! row that is marked and read all the same lies, too.
//!
//! Reading is recognised by the text: a file that names the section and, behind a dot, the field. Names like `port` are in many
//! sections, so a field can pass that is not read; none is blamed that is.

use super::{Finding, Member};
use crate::manifest;
use crate::source::Source;
use config::Effect;
use std::path::Path;

const TABLE: &str = "crates/data/config/src/directives";

pub fn check(root: &Path, members: &[Member], findings: &mut Vec<Finding>) {
    if !members.iter().any(|member| member.name == "config") {
        return;
    }
    // The simulator and the tests are no reason for a directive to be there.
    let serves = |member: &&Member| !member.is_in("testing") && member.name != "xtask";
    let readers = members.iter().filter(serves).filter(|member| knows_config(root, member));
    let sources: Vec<&Source> = readers.flat_map(|member| &member.sources).collect();
    for directive in config::directives::all() {
        let (section, field) = directive.field.split_once('.').expect("section and field");
        // A section's own methods stand beside its rows.
        let own = |source: &Source| source.path.starts_with(TABLE) && source.code.contains(&format!("self.{field}"));
        let reader = sources.iter().find(|source| reads(&source.code, section, field) || own(source));
        let mut complain = |path: &Path, text: &str| {
            findings.push(Finding::new(path, 0, format!("`{}` {text}", directive.name)));
        };
        match (reader, directive.effect) {
            (None, Effect::None(_)) => {}
            (None, _) => complain(TABLE.as_ref(), "is read nowhere: give it its effect, or the reason why it has none"),
            (Some(source), Effect::None(_)) => {
                complain(&source.path, "is said to have no effect, and is read here");
            }
            _ => {}
        }
    }
}

/// Others have configurations of their own, with fields of the same names.
fn knows_config(root: &Path, member: &Member) -> bool {
    let dependencies = manifest::dependencies(&root.join(&member.folder).join("Cargo.toml")).unwrap_or_default();
    member.name == "config" || dependencies.iter().any(|dependency| matches!(&*dependency.name, "config" | "node"))
}

/// Whether `code` takes `field` out of a configuration's `section`, in one step or in two.
fn reads(code: &str, section: &str, field: &str) -> bool {
    let takes = |name: &str| {
        code.match_indices(name).any(|(at, _)| {
            let before = code[..at].trim_end();
            let behind = code[at + name.len()..].chars().next();
            before.ends_with('.') && behind.is_none_or(|next| !next.is_alphanumeric() && next != '_' && next != '(')
        })
    };
    let of_config = |from: &str| code.contains(&format!("{from}.{section}"));
    takes(field) && takes(section) && ["config", "new", "old", "start", "self"].into_iter().any(of_config)
}

#[cfg(test)]
mod tests {
    use super::reads;

    #[test]
    fn a_field_is_read_in_one_step_or_in_two() {
        for (code, expect) in [
            ("let port = config.network.port;", true),
            ("let network = &control.config.network; listen(network.port)", true),
            ("config.network.port()", false),
            ("config.network.ports", false),
            ("other.port; self.replicas", false),
        ] {
            assert_eq!(reads(code, "network", "port"), expect, "{code}");
        }
    }
}

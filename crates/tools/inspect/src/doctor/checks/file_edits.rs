//! Edits of a node's files that the shared configuration has refused.

use super::Gravity::Warning;
use super::{Case, Check, Look};
use crate::text::shown;

pub const CHECKS: &[Check] = &[Check {
    name: "shared-config-conflict",
    gravity: Warning,
    title: "An edit of a node's files is not in effect",
    why: "The shared users and settings still apply, so a password that the edit removed may still work.",
    look: Look::Data(|server| {
        let conflicts = server.info.get("shared_config_conflicts").filter(|conflicts| !conflicts.is_empty())?;
        let conflicts = conflicts.split(',').filter_map(|conflict| conflict.rsplit_once('='));
        let facts = Vec::from_iter(conflicts.map(|(item, reason)| format!("{} {}", shown(item), explain(reason))));
        let mut case = Case::new(facts.join("; "));
        if server.info.text("shared_config_conflicts").split(',').any(|it| it.ends_with("=no-majority")) {
            case = case.say("An edit applies when it is in the files of most nodes, and one of those restarts.");
        }
        let case =
            case.say("If the files are right, make the same change with ACL SETUSER, ACL DELUSER or CONFIG SET.");
        Some(case.say("Otherwise correct the files, and restart the node."))
    }),
}];

fn explain(reason: &str) -> &'static str {
    match reason {
        "changed-elsewhere" => "was also changed by a command or by another node's files",
        "retired-password" => "would get back a password that was or may have been removed",
        "deleted-user" => "was or may have been deleted",
        "no-password" => "would no longer need a password",
        "old-file" => "comes from an outdated or incomplete file",
        "needs-member-password" => "cannot be restricted until every node has member-password",
        "no-majority" => "is not the same in the files of a majority of the nodes, or too few of them have answered",
        _ => "cannot be shared as the files have it",
    }
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] =
    &[("shared-config-conflict", "shared_config_conflicts:hz=changed-elsewhere,timeout=no-majority")];

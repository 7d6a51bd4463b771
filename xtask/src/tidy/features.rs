//! The boundary between the core and its features, where the layers of crates cannot express it.

use super::{Finding, Member};
use crate::source::Source;

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    members.iter().flat_map(|member| &member.sources).for_each(|source| check_file(source, findings));
}

fn check_file(source: &Source, findings: &mut Vec<Finding>) {
    let path = source.path.with_extension("");
    let parts: Vec<&str> = path.iter().filter_map(|part| part.to_str()).collect();
    let (words, advice): (&[&str], _) = match parts[..] {
        [_, _, "node", _, "run" | "import" | "worker", ..] => (&["roster"], "ask the authority or the server"),
        // `node` hands these out only to code that names one of them.
        [_, "features", name, _, module, ..] if name.ends_with("-driver") || module == "driver" => {
            (&["Server", "Executor", "Call", "executor"], "use a `Handle` or a `FeatureCall`")
        }
        [_, "features", ..] => return check_state_machine(source, findings),
        _ => return,
    };
    for (line, text) in (1..).zip(source.code.lines()) {
        if let Some(word) = text.split(|c: char| !c.is_alphanumeric() && c != '_').find(|word| words.contains(word)) {
            findings.push(Finding::new(&source.path, line, format!("`{word}` must not be named here: {advice}")));
        }
    }
}

/// The rest of a feature runs without a server.
fn check_state_machine(source: &Source, findings: &mut Vec<Finding>) {
    for (line, path) in source.paths() {
        if ["node::", "platform::", "crate::driver"].iter().any(|start| path.starts_with(start)) {
            findings.push(Finding::new(&source.path, line, format!("only a driver may use `{path}`")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_side_has_its_forbidden_names() {
        let text = "use roster::Ack;\nuse node::server::Server;\nfn f() { call.executor.server }\n";
        for (path, lines) in [
            ("core/node/src/run/mod.rs", &[1][..]),
            ("features/site/src/driver/mod.rs", &[2, 3]),
            ("features/search-driver/src/commands/read.rs", &[2, 3]),
            ("features/site/src/merge.rs", &[2]),
            ("server/service/src/durability/takeover.rs", &[]),
        ] {
            let mut findings = Vec::new();
            check_file(&Source::new(format!("crates/{path}").into(), text.to_owned()), &mut findings);
            assert_eq!(findings.iter().map(|it| it.line).collect::<Vec<_>>(), lines, "{path}");
        }
    }
}

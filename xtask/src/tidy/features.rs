//! The boundary between the core and its features, where the layers of crates cannot express it.

use super::{Finding, Member};
use crate::source::Source;

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    members.iter().flat_map(|member| &member.sources).for_each(|source| check_file(source, findings));
}

fn check_file(source: &Source, findings: &mut Vec<Finding>) {
    let path = source.path.with_extension("");
    let (words, advice): (&[&str], _) = match path.iter().filter_map(|part| part.to_str()).collect::<Vec<_>>()[..] {
        [_, "node", _, "run" | "import" | "worker", ..] => (&["roster"], "ask the authority or the server"),
        [_, name, _, module, ..] if name.ends_with("-driver") && module != "commands" => {
            (&["Server", "Executor"], "use a handle")
        }
        _ => return,
    };
    for (line, text) in (1..).zip(source.code.lines()) {
        if let Some(word) = text.split(|c: char| !c.is_alphanumeric() && c != '_').find(|word| words.contains(word)) {
            findings.push(Finding::new(&source.path, line, format!("`{word}` must not be named here: {advice}")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_side_has_its_forbidden_names() {
        for (path, lines) in
            [("node/src/run/mod.rs", &[1][..]), ("site-driver/src/lib.rs", &[2]), ("service/src/takeover.rs", &[])]
        {
            let (text, mut findings) = ("use roster::Ack;\nfn f(_: &Server) {}\n", Vec::new());
            check_file(&Source::new(format!("crates/{path}").into(), text.to_owned()), &mut findings);
            assert_eq!(findings.iter().map(|it| it.line).collect::<Vec<_>>(), lines, "{path}");
        }
    }
}

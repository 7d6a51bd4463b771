//! Texts of errors that go to clients stand in `resp::error`, or in the `error` module of a feature, and nowhere else.
//!
//! Users match on these texts, and so does the peer's suite; in one file they can be read, compared and kept.
//! Programs and tests are free to name them: they are readers of errors, not writers.

use super::{Finding, Member};
use std::path::Path;

/// The words with which an error of the protocol begins.
const CODES: &[&str] = &[
    "ASK",
    "BUSY",
    "BUSYGROUP",
    "BUSYKEY",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "ERR",
    "EXECABORT",
    "INPROG",
    "IOERR",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOGOODSLAVE",
    "NOGROUP",
    "NOMASTERLINK",
    "NOPERM",
    "NOPROTO",
    "NOQUORUM",
    "NOREPLICAS",
    "NOSCRIPT",
    "NOTBUSY",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "UNBLOCKED",
    "UNKILLABLE",
    "WRONGPASS",
    "WRONGTYPE",
];

const READERS: &[&str] = &["cli", "benchmark", "check", "xtask"];

/// Exceptions: (file, reason).
const ALLOWED: &[(&str, &str)] =
    &[("crates/core/replication/src/link.rs", "a replica tells apart what primaries of any version answer")];

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    for member in members.iter().filter(|m| !m.is_in("testing") && !READERS.contains(&m.name.as_str())) {
        for source in &member.sources {
            let is_error_module = source.path.with_extension("").iter().any(|part| part == "error");
            if is_error_module && (member.name == "resp" || member.is_in("features"))
                || ALLOWED.iter().any(|(file, _)| source.path == Path::new(file))
            {
                continue;
            }
            for literal in source.literals.iter().filter(|l| is_error(&l.text)) {
                let text = format!("\"{}\" is a client's error: its home is resp::error", literal.text);
                findings.push(Finding::new(&source.path, literal.line, text));
            }
        }
    }
}

fn is_error(text: &str) -> bool {
    let (code, rest) = match text.trim_prefix('-').split_once(' ') {
        Some(split) => split,
        None => return false,
    };
    !rest.is_empty() && CODES.contains(&code)
}

#[cfg(test)]
mod tests {
    use super::is_error;

    #[test]
    fn tells_errors_from_names() {
        assert!(is_error("ERR syntax error") && is_error("-WRONGTYPE Operation against a key"));
        assert!(!is_error("ERR") && !is_error("BUSY") && !is_error("ASKING x") && !is_error("err x"));
    }
}

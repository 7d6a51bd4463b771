//! The results of the checks (OK, warning, blocker), each with its reason and its remedy.

use inspect::text::shown;

/// How much a finding weighs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// It was looked at, and is well.
    Ok,
    /// It works, and somebody should know about it.
    Warning,
    /// Nothing is begun while it is so.
    Blocker,
}

/// Something that was looked at before anything is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub weight: Weight,
    /// What was found, in a few words; may name the server.
    pub what: String,
    /// Why it matters. Empty for an OK.
    pub why: String,
    /// What to do, best as a command.
    pub remedy: String,
}

impl Finding {
    pub fn ok(what: impl Into<String>) -> Finding {
        Finding { weight: Weight::Ok, what: what.into(), why: String::new(), remedy: String::new() }
    }

    pub fn warning(what: impl Into<String>, why: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { weight: Weight::Warning, what: what.into(), why: why.into(), remedy: remedy.into() }
    }

    pub fn blocker(what: impl Into<String>, why: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { weight: Weight::Blocker, what: what.into(), why: why.into(), remedy: remedy.into() }
    }

    /// Its lines on the screen. What servers have said in it is text.
    pub fn lines(&self) -> String {
        let mark = match self.weight {
            Weight::Ok => "OK     ",
            Weight::Warning => "warning",
            Weight::Blocker => "BLOCKER",
        };
        let mut text = format!("  {mark}  {}\n", shown(&self.what));
        for line in [&self.why, &self.remedy].into_iter().filter(|line| !line.is_empty()) {
            text.push_str(&format!("           {}\n", shown(line)));
        }
        text
    }
}

/// How many are blockers.
pub fn blocking(findings: &[Finding]) -> usize {
    findings.iter().filter(|finding| finding.weight == Weight::Blocker).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_has_reason_and_remedy_below_it() {
        let finding = Finding::blocker("the module \x1b[1mbf", "its data cannot be read", "delete them");
        assert_eq!(
            finding.lines(),
            "  BLOCKER  the module \\x1b[1mbf\n           its data cannot be read\n           delete them\n"
        );
        assert_eq!(Finding::ok("memory").lines(), "  OK       memory\n");
        assert_eq!(blocking(&[finding, Finding::ok("x")]), 1);
    }
}

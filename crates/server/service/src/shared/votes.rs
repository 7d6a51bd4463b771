//! What the other voters have answered about their files. A state machine without I/O; `survey.rs` drives it.
//!
//! ```text
//!   Due ─► asked ─► Answered
//!            └────► Silent ─► asked again after a pause ─► …
//! ```
//!
//! Invariants
//! 1. The voters are those of the first question. Otherwise a failover or a removal could make a minority the majority.
//! 2. Each voter answers once.

use std::collections::BTreeMap;

use config::Config;

use super::baseline::{Baseline, Item, Items, Words};

/// The pause before a voter that has not answered is asked again.
const RETRY_MS: u64 = 1000;

/// One node's files and its baseline.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Report {
    pub baseline: Baseline,
    /// As they are now. `None` if they cannot be read.
    pub files: Option<Items>,
}

impl Report {
    /// The baseline's text. Then an empty line, and the files as the `read` lines of a second baseline.
    pub fn encode(&self) -> String {
        let files = self.files.clone().map(|read| format!("\n{}", Baseline { read, ..Baseline::default() }.encode()));
        self.baseline.encode() + &files.unwrap_or_default()
    }

    pub fn decode(text: &str) -> Option<Report> {
        Some(match text.split_once("\n\n") {
            Some((own, files)) => {
                Report { baseline: Baseline::decode(own)?, files: Some(Baseline::decode(files)?.read) }
            }
            None => Report { baseline: Baseline::decode(text)?, files: None },
        })
    }
}

pub(super) enum Vote {
    Report(Box<Report>),
    /// It does not share the configuration, so it is no voter.
    NotSharing,
    /// It has stopped being a voter, and agrees with nothing.
    Gone,
}

enum Voter {
    Due,
    Asked,
    /// When it is asked again; `None` while it is being asked.
    Silent(Option<u64>),
    Answered(Vote),
}

/// The voters other than this node, by name.
pub(super) struct Votes(BTreeMap<String, Voter>);

impl Votes {
    pub fn new(names: impl IntoIterator<Item = String>) -> Votes {
        Votes(names.into_iter().map(|name| (name, Voter::Due)).collect())
    }

    /// The voters to ask now. Each question must end in a call of [`Votes::answered`].
    pub fn due(&mut self, now_ms: u64) -> Vec<String> {
        let mut names = Vec::new();
        for (name, voter) in &mut self.0 {
            *voter = match voter {
                Voter::Due => Voter::Asked,
                Voter::Silent(Some(due_ms)) if *due_ms <= now_ms => Voter::Silent(None),
                _ => continue,
            };
            names.push(name.clone());
        }
        names
    }

    /// `None` if the question has failed. Returns false if that has happened before, so that nothing is new.
    pub fn answered(&mut self, name: &str, vote: Option<Vote>, now_ms: u64) -> bool {
        let is_news = vote.is_some() || matches!(self.0.get(name), Some(Voter::Asked));
        match (self.0.get_mut(name), vote) {
            (None, _) => {}
            (Some(_), Some(Vote::NotSharing)) => _ = self.0.remove(name),
            (Some(voter), vote) => *voter = vote.map_or(Voter::Silent(Some(now_ms + RETRY_MS)), Voter::Answered),
        }
        is_news
    }

    /// Whether every voter has answered, or has failed to at least once.
    pub fn has_asked_all(&self) -> bool {
        !self.0.values().any(|voter| matches!(voter, Voter::Due | Voter::Asked))
    }

    /// Whether every voter has answered.
    pub fn is_complete(&self) -> bool {
        self.0.values().all(|voter| matches!(voter, Voter::Answered(_)))
    }

    pub fn baselines(&self) -> impl Iterator<Item = &Baseline> {
        self.0.values().filter_map(|voter| match voter {
            Voter::Answered(Vote::Report(report)) => Some(&report.baseline),
            _ => None,
        })
    }

    /// Whether the files of a majority, which includes this node, have these `words` for the item.
    pub fn has_majority(&self, item: &Item, words: &Words, defaults: &Config) -> bool {
        let agrees = |voter: &&Voter| match voter {
            Voter::Answered(Vote::Report(report)) => {
                report.files.as_ref().is_some_and(|files| files.get_or_default(item, defaults) == *words)
            }
            _ => false,
        };
        2 * (1 + self.0.values().filter(agrees).count()) > 1 + self.0.len()
    }

    /// The baselines that have the `shared` words for the item, if those are a majority of the other voters. Else none.
    pub fn matching_baselines(&self, item: &Item, shared: &Words, defaults: &Config) -> Vec<&Baseline> {
        let has_them = |items: &Items| items.get_or_default(item, defaults) == *shared;
        let matching = Vec::from_iter(self.baselines().filter(|it| has_them(&it.read) || has_them(&it.written)));
        if 2 * matching.len() > self.0.len() { matching } else { Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_voter_that_has_not_answered_is_asked_again() {
        let mut votes = Votes::new(["a", "b"].map(str::to_owned));
        assert_eq!(votes.due(0), ["a", "b"]);
        votes.answered("a", Some(Vote::Gone), 10);
        assert!(votes.due(5000).is_empty() && !votes.has_asked_all());
        assert!(votes.answered("b", None, 5000));
        assert!(votes.due(5000 + RETRY_MS - 1).is_empty());
        assert_eq!(votes.due(5000 + RETRY_MS), ["b"]);
        assert!(votes.due(9000).is_empty() && votes.has_asked_all() && !votes.is_complete());
        assert!(!votes.answered("b", None, 9000));
        assert_eq!(votes.due(9000 + RETRY_MS), ["b"]);
        assert!(votes.answered("b", Some(Vote::Gone), 11_000));
        assert!(votes.due(20_000).is_empty() && votes.is_complete());
    }

    #[test]
    fn a_report_survives_its_text() {
        let items = Items([(Item::User(b"a\n\nb".to_vec()), vec![b"on".to_vec()])].into());
        let baseline = Baseline { read: items.clone(), seen: 3, is_provisional: true, ..Baseline::default() };
        for files in [None, Some(items)] {
            let report = Report { baseline: baseline.clone(), files };
            assert_eq!(Report::decode(&report.encode()), Some(report));
        }
        assert_eq!(Report::decode("seen 0 0\n\n"), None);
    }
}

//! The table of checks, by subject, and how they are run over a picture.

mod access;
mod balance;
mod causes;
mod clients;
mod cluster;
mod copies;
mod drift;
mod durability;
mod failover;
mod fence;
mod file_edits;
mod group;
mod logins;
mod machine;
mod memory;
mod notices;
mod persistence;
mod proxy;
mod recovery;
mod replication;
mod sentinel;
mod serving;
mod sites;
mod speed;
mod standbys;
mod survival;

use client::Address;
use discovery::Fields;

pub use self::copies::REFILL;
use super::survival::group::Group;
use super::survival::{Risk, risks};
use crate::picture::{Picture, Server};
use crate::text::shown;

/// One thing that can be wrong.
pub struct Check {
    /// Stays as it is for ever: scripts know it.
    pub name: &'static str,
    pub gravity: Gravity,
    /// What is wrong, without figures.
    pub title: &'static str,
    /// Why it matters, in one or two sentences.
    pub why: &'static str,
    pub look: Look,
}

/// The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gravity {
    /// Data are being lost or not served, or will be with the next small accident.
    Danger,
    /// It costs something now, or becomes dangerous when it grows.
    Warning,
    /// It would be better otherwise.
    Advice,
}

impl Gravity {
    pub fn label(self) -> &'static str {
        match self {
            Gravity::Danger => "CRITICAL",
            Gravity::Warning => "WARNING",
            Gravity::Advice => "NOTICE",
        }
    }
}

/// What a check looks at. A fact that is missing ends the look without a case.
pub enum Look {
    /// Each server that holds data and answers.
    Data(fn(&Server) -> Option<Case>),
    /// Like `Data`, for a check that also needs the other servers.
    Member(fn(&Picture, &Server) -> Option<Case>),
    /// Each primary that a Sentinel watches, by that Sentinel.
    Watched(fn(&Picture, &Server, &Fields) -> Option<Case>),
    /// Each server that runs on this machine, with the machine.
    Machine(fn(&Server, &Fields) -> Option<Case>),
    /// Each proxy.
    Proxy(fn(&Server) -> Option<Case>),
    /// All servers together.
    All(fn(&Picture) -> Option<Case>),
    /// Like `All`, for a check that can find several things.
    Cases(fn(&Picture) -> Vec<Case>),
    /// Each way in which one failure would end the service of a group.
    Risk(for<'g> fn(&'g Group<'g>, Risk<'g>) -> Option<Case>),
}

/// What was seen at one place, and what to do there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Case {
    /// The server; empty for what no single one is to blame for.
    pub place: String,
    /// One sentence with the figures.
    pub fact: String,
    pub remedies: Vec<Remedy>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// A command for a shell.
    Run(String),
    Say(String),
}

/// A check that found something.
pub struct Finding {
    pub check: &'static Check,
    /// That of its check, or of a worse finding that it explains and replaces.
    pub gravity: Gravity,
    pub cases: Vec<Case>,
}

impl Case {
    pub fn new(fact: impl Into<String>) -> Case {
        Case { place: String::new(), fact: fact.into(), remedies: Vec::new() }
    }

    /// A command for the server itself.
    pub fn tell(self, server: &Server, words: &str) -> Case {
        self.run(format!("{} {words}", server.command_line()))
    }

    pub fn run(mut self, command: impl Into<String>) -> Case {
        self.remedies.push(Remedy::Run(command.into()));
        self
    }

    pub fn say(mut self, text: impl Into<String>) -> Case {
        self.remedies.push(Remedy::Say(text.into()));
        self
    }
}

const CHECKS: &[&[Check]] = &[
    logins::CHECKS,
    group::CHECKS,
    standbys::CHECKS,
    fence::CHECKS,
    persistence::CHECKS,
    memory::CHECKS,
    durability::CHECKS,
    recovery::CHECKS,
    serving::CHECKS,
    replication::CHECKS,
    copies::CHECKS,
    cluster::CHECKS,
    balance::CHECKS,
    sentinel::CHECKS,
    survival::CHECKS,
    drift::CHECKS,
    file_edits::CHECKS,
    sites::CHECKS,
    proxy::CHECKS,
    access::CHECKS,
    clients::CHECKS,
    speed::CHECKS,
    machine::CHECKS,
];

/// Every finding, the worst first.
pub fn examine(picture: &Picture) -> Vec<Finding> {
    let groups = Group::all(picture);
    let risks = risks(&groups);
    let all = CHECKS.iter().flat_map(|subject| subject.iter());
    let mut findings: Vec<Finding> = all
        .map(|check| Finding { check, gravity: check.gravity, cases: cases(check, picture, &risks) })
        .filter(|f| !f.cases.is_empty())
        .collect();
    logins::fold_symptoms(picture, &mut findings);
    group::fold_symptoms(picture, &mut findings);
    fence::fold_symptoms(picture, &mut findings);
    causes::fold_symptoms(picture, &groups, &mut findings);
    findings.sort_by_key(|finding| finding.gravity);
    findings
}

/// What may be intended, and so is no finding.
pub fn notices<'p>(pictures: impl Iterator<Item = &'p Picture> + Clone) -> Vec<Finding> {
    let all = notices::CHECKS.iter().map(|check| {
        let cases = pictures.clone().flat_map(|picture| cases(check, picture, &[])).collect();
        Finding { check, gravity: check.gravity, cases }
    });
    all.filter(|notice| !notice.cases.is_empty()).collect()
}

fn cases<'g>(check: &Check, picture: &Picture, risks: &[(&'g Group<'g>, Risk<'g>)]) -> Vec<Case> {
    let at = |server: &Server, case: Option<Case>| case.map(|case| Case { place: server.address.to_string(), ..case });
    match &check.look {
        Look::Data(look) => picture.data().filter_map(|server| at(server, look(server))).collect(),
        Look::Member(look) => picture.data().filter_map(|server| at(server, look(picture, server))).collect(),
        Look::Watched(look) => {
            let watched =
                picture.sentinels().flat_map(|sentinel| sentinel.watched.iter().map(move |one| (sentinel, one)));
            watched.filter_map(|(sentinel, primary)| at(sentinel, look(picture, sentinel, primary))).collect()
        }
        Look::Machine(look) => {
            let machine = picture.machine.clone().unwrap_or_default();
            let here = picture.data().filter(|server| !server.process.is_empty());
            here.filter_map(|server| at(server, look(server, &machine))).collect()
        }
        Look::Proxy(look) => {
            let proxies = picture.servers.iter().filter(|server| server.info.is_proxy());
            proxies.filter_map(|proxy| at(proxy, look(proxy))).collect()
        }
        Look::All(look) => look(picture).into_iter().collect(),
        Look::Cases(look) => look(picture),
        Look::Risk(look) => risks.iter().filter_map(|(group, risk)| look(group, *risk)).collect(),
    }
}

/// An address, and why the server there could not be read, if so.
fn with_failure(picture: &Picture, address: &Address) -> String {
    let server = picture.find(address);
    let place = shown(&server.map_or(address, |it| &it.address).to_string());
    match server.filter(|server| server.info.is_empty()) {
        Some(server) => format!("{place} ({})", server.silence()),
        None => place,
    }
}

/// `part` of `whole` as a percentage.
fn percent(part: i64, whole: i64) -> i64 {
    if whole <= 0 { 0 } else { (part as f64 / whole as f64 * 100.0).round() as i64 }
}

#[cfg(test)]
mod tests;

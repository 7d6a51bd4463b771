//! The result of all checks on all sites. `doctor`, `top` and the console show this one value.

use placement::Domain;

use super::checks::{self, Finding, Gravity};
use super::survival::{self, group::Group};
use crate::picture::Server;
use crate::sites::Site;
use crate::text::{several, shown};

/// A deployment and its problems.
pub struct Verdict {
    sites: Vec<Site>,
    /// The most severe first.
    pub findings: Vec<Finding>,
    /// The zones and hosts that the deployment would not survive, each as `zone` or `host` and its name.
    pub single_points_of_failure: Vec<(&'static str, String)>,
    /// What those do not cover.
    unknowns: Vec<String>,
}

impl Verdict {
    pub fn of(sites: Vec<Site>) -> Verdict {
        let mut findings: Vec<Finding> = Vec::new();
        let (mut single_points_of_failure, mut unknowns) = (Vec::new(), Vec::new());
        for site in &sites {
            let groups = Group::all(&site.picture);
            unknowns.extend(survival::unchecked(&site.picture, &groups));
            single_points_of_failure.extend(survival::single_points_of_failure(&groups).iter().map(|it| match *it {
                Domain::Zone(name) => ("zone", name.to_owned()),
                Domain::Host(name) => ("host", name.to_owned()),
            }));
            for mut finding in checks::examine(&site.picture) {
                for case in finding.cases.iter_mut().filter(|case| case.place.is_empty() && sites.len() > 1) {
                    case.fact = format!("site {}: {}", shown(&site.name), case.fact);
                }
                match findings.iter_mut().find(|known| known.check.name == finding.check.name) {
                    Some(known) => {
                        known.gravity = known.gravity.min(finding.gravity);
                        known.cases.extend(finding.cases);
                    }
                    None => findings.push(finding),
                }
            }
        }
        findings.sort_by_key(|finding| finding.gravity);
        single_points_of_failure.sort();
        single_points_of_failure.dedup();
        Verdict { sites, findings, single_points_of_failure, unknowns }
    }

    /// The active-active sites, starting with that of the given address. Empty for other deployments.
    pub fn sites(&self) -> impl Iterator<Item = &Site> {
        self.sites.iter().filter(|site| !site.name.is_empty())
    }

    pub fn servers(&self) -> impl Iterator<Item = &Server> {
        self.sites.iter().flat_map(|site| &site.picture.servers)
    }

    /// Settings and habits that are often mistakes, but do not count as problems.
    pub(super) fn notices(&self) -> Vec<Finding> {
        checks::notices(self.sites.iter().map(|site| &site.picture))
    }

    /// The number of servers beyond the limit of a survey.
    pub fn left_out(&self) -> usize {
        self.sites.iter().map(|site| site.picture.left_out).sum()
    }

    /// Whether the deployment would survive the loss of a zone or host. The findings say so for each of several sites.
    pub fn outlook(&self) -> Option<String> {
        let [site] = &self.sites[..] else { return None };
        super::outlook(&site.picture)
    }

    /// The verdict as one sentence.
    pub fn summary(&self) -> String {
        let kinds = [(Gravity::Danger, "critical problem"), (Gravity::Warning, "warning"), (Gravity::Advice, "notice")];
        let counts = kinds.into_iter().filter_map(|(gravity, name)| {
            let count = self.findings.iter().filter(|finding| finding.gravity == gravity).count();
            (count > 0).then(|| several(count as i64, name))
        });
        let counts: Vec<String> = counts.collect();
        let found =
            if counts.is_empty() { "No problems found".to_owned() } else { format!("Found: {}", counts.join(", ")) };
        if self.unchecked().is_empty() {
            format!("{found}.")
        } else {
            format!("{found}, but some checks could not run.")
        }
    }

    /// What the verdict does not cover, each reason once.
    pub fn unchecked(&self) -> Vec<String> {
        let mut reasons: Vec<(String, Vec<String>)> = Vec::new();
        let mut lines = Vec::new();
        for server in self.servers() {
            let place = shown(&server.address.to_string());
            if server.lacks_login() {
                lines.push(format!("{place}: {}", server.silence()));
                continue;
            }
            let refused = server.unseen.iter().map(|(command, why)| format!("{}: {}", shown(command), shown(why)));
            let broken = server.away.as_ref().filter(|_| !server.info.is_empty());
            for reason in refused.chain(broken.map(|why| format!("remaining checks: {}", shown(&why.to_string())))) {
                match reasons.iter_mut().find(|(known, _)| *known == reason) {
                    Some((_, places)) => places.push(place.clone()),
                    None => reasons.push((reason, vec![place.clone()])),
                }
            }
        }
        let site = |site: &Site| Some(format!("site {}: {}", shown(&site.name), site.unchecked.as_ref()?));
        lines.extend(self.sites.iter().filter_map(site));
        lines.extend(reasons.into_iter().map(|(reason, places)| format!("{reason} at {}", places.join(", "))));
        if self.left_out() > 0 {
            lines.push(format!("{} beyond the limit of a survey", several(self.left_out() as i64, "server")));
        }
        lines.extend(self.unknowns.iter().cloned());
        lines
    }
}

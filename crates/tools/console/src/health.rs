//! The verdict of `rubellite doctor` on the page: findings, what was not checked, and the active-active sites.

use inspect::doctor::{Gravity, Remedy, Verdict};
use inspect::sites::Site;
use serde_json::{Value as Json, json};

use crate::timeline::Weight;

/// One entry for each check that has found something.
pub fn findings(verdict: &Verdict) -> impl Iterator<Item = Json> {
    verdict.findings.iter().map(|finding| {
        let weight = match finding.gravity {
            Gravity::Danger => Weight::Bad,
            Gravity::Warning => Weight::Warning,
            Gravity::Advice => Weight::Note,
        };
        let places = finding.cases.iter().map(|case| case.place.as_str()).filter(|place| !place.is_empty());
        let cases = finding.cases.iter().map(|case| {
            let remedies = case.remedies.iter().map(|remedy| match remedy {
                Remedy::Run(command) => json!({ "run": command }),
                Remedy::Say(text) => json!({ "say": text }),
            });
            json!({ "node": case.place, "fact": case.fact, "remedies": Json::from_iter(remedies) })
        });
        json!({
            "weight": weight.name(),
            "nodes": Json::from_iter(places),
            "text": format!("{}.", finding.check.title),
            "help": finding.check.why,
            "check": finding.check.name,
            "cases": Json::from_iter(cases),
        })
    })
}

pub fn summary(verdict: &Verdict) -> Json {
    json!({ "text": verdict.summary(), "unchecked": verdict.unchecked() })
}

pub fn site(site: &Site) -> Json {
    let servers = site.picture.servers.iter().filter(|server| !server.lacks_login());
    let servers = servers.map(|server| json!({ "place": server.address.to_string(), "role": server.role() }));
    let links = site.links().into_iter();
    let links = links.map(|link| json!({ "peer": link.peer, "healthy": link.is_healthy(), "text": link.describe() }));
    json!({
        "name": site.name,
        "unchecked": site.unchecked,
        "keys": site.keys(),
        "servers": Json::from_iter(servers),
        "links": Json::from_iter(links),
    })
}

//! Findings as text for people, and as JSON for programs.
//!
//! ```text
//!   CRITICAL What is wrong                                      name-of-the-check
//!            a:7000, b:7000: the figures
//!            Why it matters.
//!            > rubellite cli -h a -p 7000 CONFIG SET …
//! ```

use std::io::IsTerminal;

use plaintext::json::printable;
use serde_json::{Value, json};

use super::checks::{Case, Finding, Gravity, Remedy};
use super::verdict::Verdict;
use crate::picture::Server;
use crate::sites::Site;
use crate::text::{bytes, listed, several, shown, span};

/// The column in which sentences begin.
const MARGIN: usize = 9;

/// The remedies that are printed for a finding. JSON has them all.
const REMEDIES: usize = 6;

pub fn text(verdict: &Verdict) -> String {
    let is_bold = std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let mut out = String::new();
    if verdict.sites().next().is_none() {
        out.extend(verdict.servers().map(|server| format!("{}\n", line(server))));
    }
    for site in verdict.sites() {
        let note = if site.unchecked.is_some() { ", not checked" } else { "" };
        out.push_str(&format!("Site {}{note}\n", shown(&site.name)));
        out.extend(site.picture.servers.iter().map(|server| format!("{}\n", line(server))));
        out.extend(site.links().iter().map(|link| format!("  link to {}: {}\n", shown(&link.peer), link.describe())));
    }
    for finding in &verdict.findings {
        out.push('\n');
        write(&mut out, finding, is_bold);
    }
    let notices = verdict.notices();
    if !notices.is_empty() {
        out.push_str("\nThe following may be intended, and does not change the exit code.\n");
    }
    for notice in &notices {
        out.push('\n');
        write(&mut out, notice, is_bold);
    }
    let unseen = verdict.unchecked();
    if !unseen.is_empty() {
        out.push_str("\nNot checked:\n");
        unseen.iter().for_each(|line| wrap(&mut out, line));
    }
    out.push_str(&end(verdict));
    out
}

fn line(server: &Server) -> String {
    let address = shown(&server.address.to_string());
    if server.info.is_empty() {
        return format!("{address}  {}", server.silence());
    }
    let (program, version) = server.program();
    let mut line = format!("{address}  {program} {}, {}", shown(version), server.role());
    if !server.holds_data() {
        return line;
    }
    let used = bytes(server.info.int("used_memory").unwrap_or(0));
    line.push_str(&format!(", {}, {used}", several(server.keys(), "key")));
    if let Some(up) = server.info.int("uptime_in_seconds") {
        line.push_str(&format!(", up {}", span(up)));
    }
    line
}

fn write(out: &mut String, finding: &Finding, is_bold: bool) {
    let label = finding.gravity.label();
    let (on, off) = match finding.gravity {
        _ if !is_bold => ("", ""),
        Gravity::Danger => ("\x1b[1;31m", "\x1b[0m"),
        _ => ("\x1b[1m", "\x1b[0m"),
    };
    let (title, name) = (finding.check.title, finding.check.name);
    out.push_str(&format!("{on}{label:MARGIN$}{title}{off}  [{name}]\n"));
    for (places, fact) in by_fact(&finding.cases) {
        wrap(out, &if places.is_empty() { fact.to_owned() } else { format!("{places}: {fact}") });
    }
    wrap(out, finding.check.why);
    let mut remedies: Vec<&Remedy> = Vec::new();
    let mut shown = 0;
    for case in &finding.cases {
        // Half of a case's steps could leave things worse than before.
        let has_room = remedies.len() < REMEDIES;
        for remedy in &case.remedies {
            if !remedies.contains(&remedy) {
                remedies.push(remedy);
            }
        }
        shown = if has_room { remedies.len() } else { shown };
    }
    for remedy in &remedies[..shown] {
        match remedy {
            // A command stays on its line, so that it can be copied.
            Remedy::Run(command) => out.push_str(&format!("{:MARGIN$}> {command}\n", "")),
            Remedy::Say(text) => wrap(out, text),
        }
    }
    if remedies.len() > shown {
        wrap(out, "There are more steps; --json lists them all.");
    }
}

/// Each fact once, with the places where it was seen.
fn by_fact(cases: &[Case]) -> Vec<(String, &str)> {
    let mut facts: Vec<(Vec<&str>, &str)> = Vec::new();
    for case in cases {
        match facts.iter_mut().find(|(_, fact)| *fact == case.fact) {
            Some((places, _)) => places.push(&case.place),
            None => facts.push((vec![&case.place], &case.fact)),
        }
    }
    let named =
        |places: Vec<&str>| listed(&places.into_iter().filter(|it| !it.is_empty()).map(shown).collect::<Vec<_>>());
    facts.into_iter().map(|(places, fact)| (named(places), fact)).collect()
}

fn end(verdict: &Verdict) -> String {
    let outlook = verdict.outlook().map_or_default(|it| it + "\n");
    let mut text = format!("\n{outlook}{}\n", verdict.summary());
    let sets = |remedy: &Remedy| matches!(remedy, Remedy::Run(command) if command.contains(" CONFIG SET "));
    let notices = verdict.notices();
    if verdict
        .findings
        .iter()
        .chain(&notices)
        .flat_map(|finding| &finding.cases)
        .flat_map(|case| &case.remedies)
        .any(sets)
    {
        text.push_str(match verdict.servers().any(|server| server.shares_config()) {
            true => "Shared directives are saved at once. Run CONFIG REWRITE to keep a change to any other.\n",
            false => "CONFIG SET changes are lost on restart. Run CONFIG REWRITE to keep them.\n",
        });
    }
    text
}

/// A paragraph behind the margin.
fn wrap(out: &mut String, text: &str) {
    arguments::paragraph(out, String::new(), MARGIN, text);
}

pub fn json(verdict: &Verdict) -> String {
    let servers = verdict.servers().map(|server| {
        let (program, version) = server.program();
        let unseen = server.unseen.iter().map(|(question, why)| json!({ "question": question, "why": why }));
        json!({
            "address": server.address.to_string(),
            "role": server.role(),
            "program": program,
            "version": version,
            "away": server.away.as_ref().map(ToString::to_string),
            "unseen": Value::from_iter(unseen),
        })
    });
    let (servers, findings) = (Value::from_iter(servers), Value::from_iter(verdict.findings.iter().map(finding)));
    let sites = Value::from_iter(verdict.sites().map(site));
    let points = verdict.single_points_of_failure.iter().map(|(kind, name)| json!({ "kind": kind, "name": name }));
    let report = json!({
        "servers": servers,
        "left_out": verdict.left_out(),
        "findings": findings,
        "notices": Value::from_iter(verdict.notices().iter().map(finding)),
        "sites": sites,
        "single_points_of_failure": Value::from_iter(points),
        "unchecked": verdict.unchecked(),
    });
    printable(&report.to_string()) + "\n"
}

fn finding(Finding { check, gravity, cases }: &Finding) -> Value {
    let gravity = match gravity {
        Gravity::Danger => "danger",
        Gravity::Warning => "warning",
        Gravity::Advice => "advice",
    };
    let cases = Value::from_iter(cases.iter().map(case));
    json!({ "check": check.name, "gravity": gravity, "title": check.title, "why": check.why, "cases": cases })
}

fn site(site: &Site) -> Value {
    let links = site.links().into_iter().map(|link| {
        json!({ "peer": link.peer, "state": link.state(), "reason": link.down, "lag_ms": link.lag_ms, "pending": link.pending })
    });
    let servers = Value::from_iter(site.picture.servers.iter().map(|server| server.address.to_string()));
    json!({ "name": site.name, "unchecked": site.unchecked, "servers": servers, "links": Value::from_iter(links) })
}

fn case(case: &Case) -> Value {
    let remedies = case.remedies.iter().map(|remedy| match remedy {
        Remedy::Run(command) => json!({ "run": command }),
        Remedy::Say(text) => json!({ "say": text }),
    });
    let server = Some(&case.place).filter(|place| !place.is_empty());
    json!({ "server": server, "fact": case.fact, "do": Value::from_iter(remedies) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::checks::{Check, Look};
    use crate::picture::Picture;
    use client::Address;

    const CHECK: Check = Check {
        name: "too-blue",
        gravity: Gravity::Warning,
        title: "It is blue",
        why: "Nobody likes that.",
        look: Look::All(|_| None),
    };

    fn verdict(servers: Vec<Server>) -> Verdict {
        let server = Server::new(Address::tcp("h", 1), "cli".to_owned());
        let case =
            |place: &str| Case { place: place.to_owned(), ..Case::new("as \"sky\"").tell(&server, "CONFIG SET a b") };
        let mut verdict =
            Verdict::of(vec![Site { picture: Picture { servers, ..Picture::default() }, ..Site::default() }]);
        verdict.findings =
            vec![Finding { check: &CHECK, gravity: CHECK.gravity, cases: vec![case("a:1"), case("b:2")] }];
        verdict
    }

    #[test]
    fn alike_cases_are_told_once() {
        let text = text(&verdict(Vec::new()));
        let expect = "\nWARNING  It is blue  [too-blue]\n         a:1, b:2: as \"sky\"\n         Nobody likes that.\n\
                      \x20        > cli -h h -p 1 CONFIG SET a b\n\nFound: 1 warning.\nCONFIG SET changes";
        assert!(text.starts_with(expect), "{text}");
    }

    #[test]
    fn shared_changes_are_not_said_to_be_lost() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        server.info.set("shared_config_version", 1);
        let text = end(&verdict(vec![server]));
        assert!(text.contains("Shared directives are saved") && !text.contains("are lost"), "{text}");
    }

    #[test]
    fn programs_get_every_case() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        server.unseen.push(("ACL LIST".to_owned(), "NOPERM".to_owned()));
        let text = json(&verdict(vec![server]));
        assert!(text.contains("\"unseen\":[{\"question\":\"ACL LIST\",\"why\":\"NOPERM\"}]"), "{text}");
        assert!(text.contains("{\"server\":\"b:2\",\"fact\":\"as \\\"sky\\\"\",\"do\":[{\"run\":\"cli "), "{text}");
    }
}

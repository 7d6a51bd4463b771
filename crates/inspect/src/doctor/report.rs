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
use crate::picture::{Picture, Server};
use crate::text::{bytes, several, shown, span};

/// Where sentences begin, and where they are wrapped.
const MARGIN: usize = 9;
const WIDTH: usize = 100;

/// Places and commands that are listed before the rest is only counted. JSON has them all.
const PLACES: usize = 4;
const REMEDIES: usize = 6;

pub fn text(picture: &Picture, findings: &[Finding]) -> String {
    let is_bold = std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let mut out = String::new();
    for server in &picture.servers {
        out.push_str(&format!("{}\n", line(server)));
    }
    if picture.left_out > 0 {
        out.push_str(&format!("and {} more servers, not checked\n", picture.left_out));
    }
    for finding in findings {
        out.push('\n');
        write(&mut out, finding, is_bold);
    }
    let unseen = unseen(picture);
    if !unseen.is_empty() {
        out.push_str("\nNot checked:\n");
        unseen.iter().for_each(|line| wrap(&mut out, line));
    }
    out.push_str(&end(findings));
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
    let label = match finding.check.gravity {
        Gravity::Danger => "CRITICAL",
        Gravity::Warning => "WARNING",
        Gravity::Advice => "NOTICE",
    };
    let (on, off) = match finding.check.gravity {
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
    for remedy in finding.cases.iter().flat_map(|case| &case.remedies) {
        if !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    for remedy in remedies.iter().take(REMEDIES) {
        match remedy {
            // A command stays on its line, so that it can be copied.
            Remedy::Run(command) => out.push_str(&format!("{:MARGIN$}> {command}\n", "")),
            Remedy::Say(text) => wrap(out, text),
        }
    }
    if remedies.len() > REMEDIES {
        wrap(out, "Repeat for the other servers.");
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
    let named = |places: Vec<&str>| {
        let mut text = places.iter().take(PLACES).map(|place| shown(place)).collect::<Vec<_>>().join(", ");
        if places.len() > PLACES {
            text.push_str(&format!(" and {} others", places.len() - PLACES));
        }
        text
    };
    facts.into_iter().map(|(places, fact)| (named(places), fact)).collect()
}

/// What servers did not answer, each refusal once.
fn unseen(picture: &Picture) -> Vec<String> {
    let mut all: Vec<(String, Vec<String>)> = Vec::new();
    for server in &picture.servers {
        for (question, why) in &server.unseen {
            let what = format!("{}: {}", shown(question), shown(why));
            let place = shown(&server.address.to_string());
            match all.iter_mut().find(|(known, _)| *known == what) {
                Some((_, places)) => places.push(place),
                None => all.push((what, vec![place])),
            }
        }
        if let Some(why) = server.away.as_ref().filter(|_| !server.info.is_empty()) {
            all.push((format!("remaining checks: {}", shown(why)), vec![shown(&server.address.to_string())]));
        }
    }
    all.into_iter().map(|(what, places)| format!("{} at {}", what, places.join(", "))).collect()
}

fn end(findings: &[Finding]) -> String {
    if findings.is_empty() {
        return "\nNo problems found.\n".to_owned();
    }
    let of = |gravity: Gravity| findings.iter().filter(|finding| finding.check.gravity == gravity).count();
    let numbers = [(Gravity::Danger, "critical problem"), (Gravity::Warning, "warning"), (Gravity::Advice, "notice")];
    let numbers = numbers.map(|(gravity, name)| (of(gravity), name));
    let told: Vec<String> = numbers.iter().filter(|(n, _)| *n > 0).map(|(n, name)| several(*n as i64, name)).collect();
    let mut text = format!("\nFound: {}.\n", told.join(", "));
    let sets = |remedy: &Remedy| matches!(remedy, Remedy::Run(command) if command.contains(" CONFIG SET "));
    if findings.iter().flat_map(|finding| &finding.cases).flat_map(|case| &case.remedies).any(sets) {
        text.push_str("CONFIG SET changes are lost on restart. Run CONFIG REWRITE to keep them.\n");
    }
    text
}

/// A paragraph behind the margin.
fn wrap(out: &mut String, text: &str) {
    let mut column = 0;
    for word in text.split(' ') {
        let length = word.chars().count();
        if column == 0 || column + 1 + length > WIDTH {
            if column > 0 {
                out.push('\n');
            }
            out.push_str(&" ".repeat(MARGIN));
            column = MARGIN;
        } else {
            out.push(' ');
            column += 1;
        }
        out.push_str(word);
        column += length;
    }
    out.push('\n');
}

pub fn json(picture: &Picture, findings: &[Finding]) -> String {
    let servers = picture.servers.iter().map(|server| {
        let (program, version) = server.program();
        let unseen = server.unseen.iter().map(|(question, why)| json!({ "question": question, "why": why }));
        json!({
            "address": server.address.to_string(),
            "role": server.role(),
            "program": program,
            "version": version,
            "away": server.away,
            "unseen": Value::from_iter(unseen),
        })
    });
    let findings = findings.iter().map(|Finding { check, cases }| {
        let gravity = match check.gravity {
            Gravity::Danger => "danger",
            Gravity::Warning => "warning",
            Gravity::Advice => "advice",
        };
        let cases = Value::from_iter(cases.iter().map(case));
        json!({ "check": check.name, "gravity": gravity, "title": check.title, "why": check.why, "cases": cases })
    });
    let (servers, findings) = (Value::from_iter(servers), Value::from_iter(findings));
    printable(&json!({ "servers": servers, "left_out": picture.left_out, "findings": findings }).to_string()) + "\n"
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
    use client::Address;

    const CHECK: Check = Check {
        name: "too-blue",
        gravity: Gravity::Warning,
        title: "It is blue",
        why: "Nobody likes that.",
        look: Look::All(|_| None),
    };

    fn finding() -> Finding {
        let server = Server::new(Address::tcp("h", 1), "cli".to_owned());
        let case =
            |place: &str| Case { place: place.to_owned(), ..Case::new("as \"sky\"").tell(&server, "CONFIG SET a b") };
        Finding { check: &CHECK, cases: vec![case("a:1"), case("b:2")] }
    }

    #[test]
    fn alike_cases_are_told_once() {
        let text = text(&Picture::default(), &[finding()]);
        let expect = "\nWARNING  It is blue  [too-blue]\n         a:1, b:2: as \"sky\"\n         Nobody likes that.\n\
                      \x20        > cli -h h -p 1 CONFIG SET a b\n\nFound: 1 warning.\nCONFIG SET changes";
        assert!(text.starts_with(expect), "{text}");
    }

    #[test]
    fn programs_get_every_case() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        server.unseen.push(("ACL LIST".to_owned(), "NOPERM".to_owned()));
        let text = json(&Picture { servers: vec![server], ..Picture::default() }, &[finding()]);
        assert!(text.contains("\"unseen\":[{\"question\":\"ACL LIST\",\"why\":\"NOPERM\"}]"), "{text}");
        assert!(text.contains("{\"server\":\"b:2\",\"fact\":\"as \\\"sky\\\"\",\"do\":[{\"run\":\"cli "), "{text}");
    }
}

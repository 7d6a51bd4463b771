//! The lines above the tables that show `doctor`'s verdict, and the active-active sites.

use super::table::{Line, Style};
use crate::doctor::{Finding, Gravity, Verdict};
use crate::sites::Site;
use crate::text::{several, shown};

/// The summary and the findings, in at most `most` lines.
pub fn findings(verdict: Option<&Verdict>, most: usize) -> Vec<Line> {
    let Some(verdict) = verdict else { return Line::block(vec![Line::new(Style::Plain, " Checking…")], most) };
    let hint =
        if verdict.unchecked().is_empty() && verdict.findings.is_empty() { "" } else { " See rubellite doctor." };
    let mut lines = vec![Line::new(Style::Plain, format!(" {}{hint}", verdict.summary()))];
    for Finding { check, gravity, .. } in &verdict.findings {
        let style = if *gravity == Gravity::Advice { Style::Plain } else { Style::Alarm };
        lines.push(Line::new(style, format!(" {:9}{}", gravity.label(), check.title)));
    }
    Line::block(lines, most)
}

/// Each site with its links. If that takes more than `most` lines, healthy links are only counted.
pub fn sites(verdict: Option<&Verdict>, most: usize) -> Vec<Line> {
    let lines = |is_brief| verdict.into_iter().flat_map(Verdict::sites).flat_map(move |one| site(one, is_brief));
    Line::block(lines(lines(false).count() > most).collect(), most)
}

fn site(site: &Site, is_brief: bool) -> Vec<Line> {
    let (name, links, servers) = (shown(&site.name), site.links(), &site.picture.servers);
    if let Some(why) = &site.unchecked {
        return vec![Line::new(Style::Alarm, format!(" site {name}  not checked: {why}"))];
    }
    let head = format!(
        " site {name}  {}  {}  {}  links {}/{}  lag {} ms",
        servers.first().map_or_default(|server| shown(&server.address.to_string())),
        several(servers.len() as i64, "server"),
        several(site.keys(), "key"),
        links.iter().filter(|link| link.down.is_none()).count(),
        links.len(),
        links.iter().map(|link| link.lag_ms).max().unwrap_or(0),
    );
    let links = links.iter().filter(|link| !(is_brief && link.is_healthy())).map(|link| {
        let style = if link.is_healthy() { Style::Plain } else { Style::Alarm };
        Line::new(style, format!("   link to {}: {}", shown(&link.peer), link.describe()))
    });
    [Line::new(Style::Bold, head)].into_iter().chain(links).collect()
}

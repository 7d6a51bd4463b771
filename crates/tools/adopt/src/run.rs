//! From the words to the work: look and tell, do, go back, finish.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;

use client::Address;
use inspect::access::Access;
use inspect::text::{shell_word, shown};
use topology::interrupt::Interrupt;

use crate::checks;
use crate::deployment::Deployment;
use crate::error::{Error, Result};
use crate::finding::{self, Finding};
use crate::ours;
use crate::recipe::Pair;
use crate::record::{FINISHED, Record, State};
use crate::screen::{self, Screen};
use crate::step::{self, Step};
use crate::words::{Request, Verb};
use crate::work::Work;

pub fn run(request: &Request) -> Result<()> {
    let record = match (Record::open(&request.folder)?, request.verb) {
        (None, Verb::Adopt) => return begin(request),
        (None, _) => return Err(Error::NoAdoption(request.folder.clone())),
        (Some(record), _) => record,
    };
    let is_finished = record.state(FINISHED) == Some(State::Done);
    match request.verb {
        Verb::Status => status(&record),
        Verb::Finish if is_finished && request.stops_old => {
            work(&request.access, record).and_then(|mut work| (work.record.kind.recipe().stop_old)(&mut work))
        }
        _ if is_finished => Err(Error::Finished(record.folder.clone())),
        Verb::Adopt if !request.apply => Err(Error::Unfinished(record.folder.clone())),
        Verb::Adopt => go_on(request, record),
        Verb::Back => go_back(request, record),
        Verb::Finish => finish(request, record),
    }
}

fn place(record: &Record) -> String {
    record.folder.display().to_string()
}

/// Looks, tells, and goes on if it is told to.
fn begin(request: &Request) -> Result<()> {
    let deployment = Deployment::look(&request.access)?;
    let recipe = deployment.kind.recipe();
    let mut findings = checks::findings(&deployment, request);
    findings.extend((recipe.findings)(&deployment));
    let pairs = (recipe.members)(&deployment).and_then(|members| pair(members, request.base_port));
    let pairs = pairs.unwrap_or_else(|error| {
        findings.push(Finding::blocker(error.to_string(), "", ""));
        Vec::new()
    });
    findings.sort_by_key(|finding| finding.weight);
    let plan = Record::plan(deployment.kind, &pairs);
    let steps = (recipe.steps)(&plan);
    let address = &request.access.server.address();
    let mut text = format!("{} is {}.\n\n", shown(&address.to_string()), deployment.kind.title());
    text.extend(findings.iter().map(Finding::lines));
    let blocking = finding::blocking(&findings);
    if blocking == 0 {
        text.push_str("\nPlan:\n");
        text.extend(steps.iter().zip(1..).map(|(step, number)| format!("  {number:>2}. {}\n", shown(&step.plan()))));
        text.push_str(&effects(&deployment, &pairs, &request.folder));
        text.push_str("Clients notice nothing before the switchover. You can roll back until you run `rubellite adopt finish`.\n\n");
    }
    screen::print(&text)?;
    if blocking > 0 {
        return Err(Error::Blocked(blocking));
    }
    if !request.apply && !screen::agrees("Apply this plan? (type 'yes' to accept): ") {
        return screen::print("Nothing was changed. Rerun with --apply to carry out the plan.\n");
    }
    let mut record = Record::create(&request.folder, deployment.kind, &pairs)?;
    note_sentinels(&mut record, &deployment)?;
    go_on(request, record)
}

/// The files that the plan creates and rewrites, and what a reboot does.
fn effects(deployment: &Deployment, pairs: &[Pair], folder: &Path) -> String {
    let (recipe, folder) = (deployment.kind.recipe(), std::path::absolute(folder).unwrap_or_default());
    let created = pairs.iter().map(|pair| {
        format!("creates {}: Rubellite's configuration, data, log and PID file", folder.join(pair.name()).display())
    });
    let rewritten = (recipe.rewrites)(deployment).into_iter().map(|line| format!("rewrites {line}"));
    let files: String = created.chain(rewritten).map(|line| format!("  {}\n", shown(&line))).collect();
    format!("\nFiles:\n{files}\nAfter a reboot:\n  {}\n\n", (recipe.reboot)(deployment))
}

/// How to have the Rubellite servers started at boot.
fn boot_advice(record: &Record) -> String {
    let mut text = "To survive a reboot, disable the old service and have your service manager run:\n".to_owned();
    for pair in &record.pairs {
        let (_, files) = ours::node(record, pair);
        text.push_str(&format!("  rubellite server {} --daemonize no\n", shell_word(&files.config.to_string_lossy())));
    }
    text
}

/// A free port for each.
fn pair(members: Vec<Address>, base_port: u16) -> Result<Vec<Pair>> {
    let mut ports = (base_port..=u16::MAX).filter(|port| TcpListener::bind(("0.0.0.0", *port)).is_ok());
    let mut pair = |(number, old)| {
        let port = ports.next().ok_or(Error::NoFreePort(base_port))?;
        Ok(Pair { number, old, port })
    };
    (1..).zip(members).map(&mut pair).collect()
}

/// Who watches, and the names of what they watch.
fn note_sentinels(record: &mut Record, deployment: &Deployment) -> Result<()> {
    let sentinels: Vec<_> = deployment.picture.sentinels().collect();
    let addresses: Vec<String> = sentinels.iter().map(|sentinel| sentinel.address.to_string()).collect();
    let ports: Vec<i64> = record.pairs.iter().map(|pair| i64::from(pair.old_port())).collect();
    let watched = sentinels.iter().flat_map(|sentinel| &sentinel.watched);
    let watched = watched.filter(|primary| primary.int("port").is_some_and(|port| ports.contains(&port)));
    let mut names: Vec<&str> = watched.map(|primary| primary.text("name")).collect();
    names.sort_unstable();
    names.dedup();
    if sentinels.iter().any(|sentinel| sentinel.is_unverified) {
        record.set_note("sentinels-login", "no")?;
    }
    if !addresses.is_empty() {
        record.set_note("sentinels", &addresses.join(" "))?;
        record.set_note("watched", &names.join(" "))?;
    }
    Ok(())
}

fn work(access: &Access, record: Record) -> Result<Work> {
    let (screen, interrupt) = (Screen::default(), Interrupt::listen().map_err(Error::process)?);
    Ok(Work { access: access.clone(), record, screen, interrupt, busy: BTreeMap::new() })
}

/// The end of a line that was given, for the next one.
fn same_folder(record: &Record) -> String {
    format!("--dir {}", shell_word(&place(record)))
}

fn go_on(request: &Request, record: Record) -> Result<()> {
    let steps = (record.kind.recipe().steps)(&record);
    let mut work = work(&request.access, record)?;
    let words = format!("{}{}", same_folder(&work.record), request.access.flags);
    let result = ours::revive(&mut work).and_then(|()| step::forward(&mut work, &steps));
    result.map_err(|cause| Error::Stopped { cause: cause.into(), flags: words.clone() })?;
    let is_primary = work.record.pairs.iter().any(|pair| {
        let port = ours::node(&work.record, pair).1.port().unwrap_or(pair.port);
        work.info(&Address::tcp(pair.host(), port)).is_ok_and(|info| info.is("role", "master"))
    });
    let state = match is_primary {
        true => "Rubellite is now the primary, and the old servers are its replicas.",
        false => "Rubellite has replaced the old servers on this host, which go on running as replicas.",
    };
    screen::print(&format!(
        "\n{state}\n  rubellite adopt status {words}\n  rubellite adopt back {words}    \
         roll back to the old servers, keeping all writes\n  rubellite adopt finish {words}  detach the old servers \
         (--stop-old also stops them)\n{}",
        boot_advice(&work.record)
    ))
}

fn go_back(request: &Request, record: Record) -> Result<()> {
    if record.state(FINISHED).is_some() {
        return Err(Error::FinishBegun);
    }
    let steps = (record.kind.recipe().steps)(&record);
    let mut work = work(&request.access, record)?;
    if let Err(error) = ours::revive(&mut work) {
        work.screen.tell(&error.to_string());
    }
    step::back(&mut work, &steps)?;
    let text = format!(
        "\nRolled back: the old servers have their roles and addresses again. Rubellite's files are still in {}.\n",
        place(&work.record)
    );
    work.record.remove()?;
    screen::print(&text)
}

fn finish(request: &Request, record: Record) -> Result<()> {
    let recipe = record.kind.recipe();
    if let Some(step) = (recipe.steps)(&record).iter().find(|step| record.state(&step.name()) != Some(State::Done)) {
        return Err(Error::StepIncomplete(step.plan()));
    }
    let steps = (recipe.farewell)(&record);
    let mut work = work(&request.access, record)?;
    work.record.set_state(FINISHED, State::Begun)?;
    step::forward(&mut work, &steps)?;
    work.record.set_state(FINISHED, State::Done)?;
    let mut text = format!("\nFinished. The live data are in {}.\n", place(&work.record));
    if request.stops_old {
        (recipe.stop_old)(&mut work)?;
    } else {
        let words = format!("{}{}", same_folder(&work.record), request.access.flags);
        text.push_str(&format!(
            "The old servers still run, and refuse writes. Stop them with your service manager, or with:\n  \
             rubellite adopt finish --stop-old {words}\n"
        ));
    }
    screen::print(&(text + &boot_advice(&work.record)))
}

fn status(record: &Record) -> Result<()> {
    let line = |step: &dyn Step| {
        let state = match record.state(&step.name()) {
            Some(State::Done) => "done   ",
            Some(State::Begun) => "started",
            Some(State::Undone) | None => "pending",
        };
        format!("  {state}  {}\n", shown(&step.plan()))
    };
    let recipe = record.kind.recipe();
    let mut steps = (recipe.steps)(record);
    if record.state(FINISHED).is_some() {
        steps.extend((recipe.farewell)(record));
    }
    let mut text: String = steps.iter().map(|step| line(step.as_ref())).collect();
    for pair in &record.pairs {
        let (node, files) = ours::node(record, pair);
        let process = topology::process::running(&node, &files).ok().flatten();
        let process = process.map_or("is not running".to_owned(), |process| format!("is running as process {process}"));
        text.push_str(&format!("{} {process}, with {}\n", pair.name(), files.config.display()));
    }
    text.extend(record.note("pause").map(|pause| format!("writes were paused for {pause} during the switchover\n")));
    screen::print(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gets_a_free_port_of_its_own() {
        let taken = TcpListener::bind(("0.0.0.0", 0)).unwrap();
        let first = taken.local_addr().unwrap().port();
        let pairs = pair(vec![Address::tcp("a", 1), Address::tcp("b", 1)], first).unwrap();
        assert!(pairs[0].port > first && pairs[1].port > pairs[0].port);
        assert_eq!((pairs[1].number, pairs[1].name().as_str()), (2, "server-2"));
    }
}

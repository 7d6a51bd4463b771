//! From the words to the work: look and tell, do, go back, finish.

use std::collections::BTreeMap;
use std::net::TcpListener;

use client::Address;
use inspect::access::Access;
use inspect::text::{shell_word, shown};
use topology::interrupt::Interrupt;

use crate::checks;
use crate::deployment::Deployment;
use crate::finding::{self, Finding};
use crate::ours;
use crate::recipe::Pair;
use crate::record::{FINISHED, Record, State};
use crate::screen::{self, Screen};
use crate::step::{self, Step};
use crate::words::{Request, Verb};
use crate::work::Work;

/// The error is a line for people and the exit code.
pub fn run(request: &Request) -> Result<(), (String, i32)> {
    let in_the_way = |line| (line, 1);
    let record = match (Record::open(&request.folder).map_err(in_the_way)?, request.verb) {
        (None, Verb::Adopt) => return begin(request),
        (None, _) => {
            let folder = request.folder.display();
            return Err((format!("nothing was adopted in {folder}; name its folder with --dir"), 1));
        }
        (Some(record), _) => record,
    };
    let is_finished = record.state(FINISHED) == Some(State::Done);
    let result = match request.verb {
        Verb::Status => status(&record),
        _ if is_finished => {
            Err(format!("the adoption in {} is finished; name another folder with --dir", place(&record)))
        }
        Verb::Adopt if !request.apply => Err(format!(
            "{} holds an adoption: --apply goes on with it, `rubellite adopt back` takes it back",
            place(&record)
        )),
        Verb::Adopt => go_on(request, record),
        Verb::Back => go_back(request, record),
        Verb::Finish => finish(request, record),
    };
    result.map_err(in_the_way)
}

fn place(record: &Record) -> String {
    record.folder.display().to_string()
}

/// Looks, tells, and goes on if it is told to.
fn begin(request: &Request) -> Result<(), (String, i32)> {
    let in_the_way = |line| (line, 1);
    let deployment = Deployment::look(&request.access).map_err(|line| (line, 2))?;
    let recipe = deployment.kind.recipe();
    let mut findings = checks::findings(&deployment, &request.folder);
    findings.extend((recipe.findings)(&deployment));
    let pairs = (recipe.members)(&deployment).and_then(|members| pair(members, request.base_port));
    let pairs = pairs.unwrap_or_else(|line| {
        findings.push(Finding::blocks(line, "", ""));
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
        text.push_str("\nWhat would be done:\n");
        text.extend(steps.iter().zip(1..).map(|(step, number)| format!("  {number:>2}. {}\n", shown(&step.plan()))));
        text.push_str("Until the hand-over nothing changes for clients, and everything can be taken back until you finish it.\n\n");
    }
    screen::print(&text).map_err(in_the_way)?;
    if blocking > 0 {
        return Err((format!("{blocking} in the way, marked BLOCKS; nothing was changed"), 1));
    }
    if !request.apply && !screen::agrees("Do it now? (type 'yes' to accept): ") {
        return screen::print("Nothing was changed. --apply does it.\n").map_err(in_the_way);
    }
    let mut record = Record::create(&request.folder, deployment.kind, &pairs).map_err(in_the_way)?;
    note_sentinels(&mut record, &deployment).map_err(in_the_way)?;
    go_on(request, record).map_err(in_the_way)
}

/// A free port for each.
fn pair(members: Vec<Address>, base_port: u16) -> Result<Vec<Pair>, String> {
    let mut ports = (base_port..=u16::MAX).filter(|port| TcpListener::bind(("0.0.0.0", *port)).is_ok());
    let mut pair = |(number, old)| {
        let port = ports.next().ok_or(format!("there are no free ports from {base_port} on"))?;
        Ok(Pair { number, old, port })
    };
    (1..).zip(members).map(&mut pair).collect()
}

/// Who watches, and the names of what they watch.
fn note_sentinels(record: &mut Record, deployment: &Deployment) -> Result<(), String> {
    let sentinels: Vec<_> = deployment.picture.sentinels().collect();
    let addresses: Vec<String> = sentinels.iter().map(|sentinel| sentinel.address.to_string()).collect();
    let ports: Vec<i64> = record.pairs.iter().map(|pair| i64::from(pair.old_port())).collect();
    let watched = sentinels.iter().flat_map(|sentinel| &sentinel.watched);
    let watched = watched.filter(|primary| primary.int("port").is_some_and(|port| ports.contains(&port)));
    let mut names: Vec<&str> = watched.map(|primary| primary.text("name")).collect();
    names.sort_unstable();
    names.dedup();
    if !addresses.is_empty() {
        record.set_note("sentinels", &addresses.join(" "))?;
        record.set_note("watched", &names.join(" "))?;
    }
    Ok(())
}

fn work(access: &Access, record: Record) -> Result<Work, String> {
    let (screen, interrupt) = (Screen::default(), Interrupt::listen()?);
    Ok(Work { access: access.clone(), record, screen, interrupt, busy: BTreeMap::new() })
}

/// The end of a line that was given, for the next one.
fn same_folder(record: &Record) -> String {
    format!("--dir {}", shell_word(&place(record)))
}

fn go_on(request: &Request, record: Record) -> Result<(), String> {
    let steps = (record.kind.recipe().steps)(&record);
    let mut work = work(&request.access, record)?;
    let words = format!("{}{}", same_folder(&work.record), request.access.flags);
    let result = ours::revive(&mut work).and_then(|()| step::forward(&mut work, &steps));
    result.map_err(|line| {
        format!("{line}\nWhat was done so far stays: --apply goes on, `rubellite adopt back {words}` takes it back")
    })?;
    screen::print(&format!(
        "\nOurs has taken over, and the old servers follow it.\n  rubellite adopt status {words}\n  rubellite adopt back {words}    \
         the old ones take over again, with all that was written\n  rubellite adopt finish {words}  the old ones are let go\n"
    ))
}

fn go_back(request: &Request, record: Record) -> Result<(), String> {
    if record.state(FINISHED).is_some() {
        return Err("finishing has begun: some of the old servers do not follow ours any more".to_owned());
    }
    let steps = (record.kind.recipe().steps)(&record);
    let mut work = work(&request.access, record)?;
    if let Err(line) = ours::revive(&mut work) {
        work.screen.tell(&line);
    }
    step::back(&mut work, &steps)?;
    let text =
        format!("\nThe old servers are what they were. What ours had copied is left in {}.\n", place(&work.record));
    work.record.remove()?;
    screen::print(&text)
}

fn finish(request: &Request, record: Record) -> Result<(), String> {
    let recipe = record.kind.recipe();
    if let Some(step) = (recipe.steps)(&record).iter().find(|step| record.state(&step.name()) != Some(State::Done)) {
        return Err(format!("this is not done yet: {}. `rubellite adopt … --apply` goes on", step.plan()));
    }
    let steps = (recipe.farewell)(&record);
    let mut work = work(&request.access, record)?;
    work.record.set_state(FINISHED, State::Begun)?;
    if request.stops_old {
        work.record.set_note("stop-old", "yes")?;
    }
    step::forward(&mut work, &steps)?;
    work.record.set_state(FINISHED, State::Done)?;
    let mut text =
        "\nFinished. So that ours starts with the machine, give its files to your service manager:\n".to_owned();
    for pair in &work.record.pairs {
        let (_, files) = ours::node(&work.record, pair);
        text.push_str(&format!("  rubellite server {}\n", shell_word(&files.config.to_string_lossy())));
    }
    screen::print(&text)
}

fn status(record: &Record) -> Result<(), String> {
    let line = |step: &dyn Step| {
        let state = match record.state(&step.name()) {
            Some(State::Done) => "done ",
            Some(State::Begun) => "begun",
            Some(State::Undone) | None => "to do",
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
        let process = process.map_or("does not run".to_owned(), |process| format!("runs as process {process}"));
        text.push_str(&format!("{} {process}, with {}\n", pair.name(), files.config.display()));
    }
    text.extend(record.note("pause").map(|pause| format!("writes have waited for {pause} at the hand-over\n")));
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

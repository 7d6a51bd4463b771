//! From the words to the work: look and tell, do, go back, finish.

use std::collections::BTreeMap;

use client::Address;
use inspect::access::Access;
use inspect::text::{shell_word, shown};
use operate::Error as Common;
use operate::finding::{self, Finding, Weight};
use operate::interrupt::Interrupt;
use operate::screen::{self, Screen};

use crate::checks;
use crate::deployment::{Deployment, Kind};
use crate::error::{Error, Result};
use crate::options::{Request, Verb};
use crate::pair::Pair;
use crate::recipe::Recipe;
use crate::record::{FINISHED, Record, State};
use crate::step::{self, Step};
use crate::work::Work;
use crate::{cluster, inherit, last_copy, ours, place, serving, way_back};

/// In the record: clients could read and write after the switchover. A later fault does not cause a rollback.
const SERVED: &str = "served";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rollback {
    /// Rubellite did not serve after the switchover.
    Automatic,
    Requested,
    /// `--force`.
    Forced,
}

pub fn run(request: &Request) -> Result<()> {
    let record = match (Record::open(&request.folder)?, request.verb) {
        (None, Verb::Adopt) => return begin(request),
        (None, _) => return Err(Error::NoAdoption(request.folder.clone())),
        (Some(record), _) => record,
    };
    let is_finished = record.state(FINISHED) == Some(State::Done);
    match request.verb {
        Verb::Status => status(&mut work(&request.access, record)?),
        Verb::Finish if is_finished && request.stops_old => {
            work(&request.access, record).and_then(|mut work| (recipe(work.record.kind).stop_old)(&mut work))
        }
        _ if is_finished => Err(Error::Finished(record.folder.clone())),
        Verb::Adopt if !request.apply => Err(Error::Unfinished(record.folder.clone())),
        Verb::Adopt => go_on(request, record),
        Verb::Back => go_back(request, record),
        Verb::Finish => finish(request, record),
    }
}

fn print(text: &str) -> Result<()> {
    Ok(screen::print(text)?)
}

fn recipe(kind: Kind) -> &'static Recipe {
    match kind {
        Kind::One | Kind::Replicas | Kind::Sentinels => &place::RECIPE,
        Kind::Cluster => &cluster::RECIPE,
    }
}

fn place(record: &Record) -> String {
    record.folder.display().to_string()
}

/// Looks, tells, and goes on if it is told to.
fn begin(request: &Request) -> Result<()> {
    let deployment = Deployment::look(&request.access)?;
    let recipe = recipe(deployment.kind);
    let mut findings = checks::findings(&deployment, request);
    let plan = (recipe.plan)(&deployment, request, &mut findings);
    findings.extend(plan.as_ref().err().map(|error| Finding::blocker(error.to_string(), "", "")));
    findings.sort_by_key(|finding| finding.weight);
    let address = &request.access.server.address();
    let mut text = format!("{} is {}.\n\n", shown(&address.to_string()), deployment.kind.title());
    text.extend(findings.iter().map(Finding::lines));
    let blocking = finding::blocking(&findings);
    print(&text)?;
    let Some(plan) = plan.ok().filter(|_| blocking == 0) else {
        let first = findings.into_iter().find(|finding| finding.weight == Weight::Blocker);
        let first =
            first.map(|finding| shown(format!("{}: {}", finding.what, finding.why).trim_end_matches([':', ' '])));
        return Err(Error::Blocked { count: blocking, first: first.unwrap_or_default() });
    };
    let mut text = "\nPlan:\n".to_owned();
    let steps = (recipe.steps)(&plan);
    text.extend(steps.iter().zip(1..).map(|(step, number)| format!("  {number:>2}. {}\n", shown(&step.plan()))));
    text.push_str(&effects(&deployment, &plan, request));
    text.push_str(
        "Clients notice nothing before the switchover. You can roll back until you run `rubellite adopt finish`.\n\n",
    );
    print(&text)?;
    if !request.apply && !screen::agrees("Apply this plan? (type 'yes' to accept): ") {
        return print("Nothing was changed. Rerun with --apply to carry out the plan.\n");
    }
    go_on(request, plan.create(&request.folder)?)
}

/// The files that the plan creates and rewrites, and what a reboot does.
fn effects(deployment: &Deployment, plan: &Record, request: &Request) -> String {
    let (recipe, folder) = (recipe(plan.kind), std::path::absolute(&request.folder).unwrap_or_default());
    let created = ours::all(plan).map(|it| {
        format!("creates {}: Rubellite's configuration, data, log and PID file", folder.join(it.node.name).display())
    });
    let rewritten = (recipe.rewrites)(deployment).into_iter().map(|line| format!("rewrites {line}"));
    let files: String = created.chain(rewritten).map(|line| format!("  {}\n", shown(&line))).collect();
    format!("\nFiles:\n{files}\nAfter a reboot:\n  {}\n\n", (recipe.reboot)(deployment))
}

/// How to have the Rubellite servers started at boot.
fn boot_advice(record: &Record) -> String {
    let mut text = "To survive a reboot, disable the old service and have your service manager run:\n".to_owned();
    for it in ours::all(record).filter(|it| it.files.config.exists()) {
        text.push_str(&format!(
            "  rubellite server {} --daemonize no\n",
            shell_word(&it.files.config.to_string_lossy())
        ));
    }
    text
}

fn work(access: &Access, record: Record) -> Result<Work> {
    let (screen, interrupt) = (Screen::default(), Interrupt::listen()?);
    Ok(Work { access: access.clone(), record, screen, interrupt, busy: BTreeMap::new(), keeps_old_settings: false })
}

/// The end of a line that was given, for the next one.
fn same_folder(record: &Record) -> String {
    format!("--dir {}", shell_word(&place(record)))
}

fn go_on(request: &Request, record: Record) -> Result<()> {
    let steps = (recipe(record.kind).steps)(&record);
    let mut work = work(&request.access, record)?;
    let words = format!("{}{}", same_folder(&work.record), request.access.flags);
    if !has_switched(&work.record, &steps) {
        serving::note_before(&mut work)?;
    }
    let result = ours::revive(&mut work)
        .and_then(|()| last_copy::before_apply(&mut work, request.force))
        .and_then(|()| last_copy::check_ours(&mut work))
        .and_then(|()| step::forward(&mut work, &steps))
        .and_then(|()| last_copy::check_ours(&mut work))
        .and_then(|()| serving::confirm(&mut work, None));
    let may_roll_back = work.record.note(SERVED).or(work.record.note(last_copy::SOURCE_DEAD)).is_none();
    // A switchover can also fail after the address has changed hands.
    let result = result.map_err(|cause| match cause {
        Error::Common(Common::TimedOut { .. }) | Error::CannotFollow(_) if has_switched(&work.record, &steps) => {
            serving::refusal(&work).unwrap_or(cause)
        }
        cause => cause,
    });
    match result {
        Ok(()) => work.record.set_note(SERVED, "yes")?,
        Err(cause @ Error::NotServing(_)) if may_roll_back => {
            return Err(match roll_back(work, Rollback::Automatic) {
                Ok(()) => Error::RolledBack(cause.into()),
                Err(rollback) => Error::RollbackFailed { cause: cause.into(), rollback: rollback.into() },
            });
        }
        Err(cause @ (Error::SourceLost(_) | Error::DataLost(_))) => return Err(cause),
        Err(cause) => return Err(Error::Stopped { cause: cause.into(), flags: words }),
    }
    let is_primary = |pair: &Pair| {
        let port = ours::server(&work.record, pair).files.port().unwrap_or(pair.port);
        work.info(&Address::tcp(pair.host(), port)).is_ok_and(|info| info.is("role", "master"))
    };
    let state = if work.record.note(last_copy::SOURCE_DEAD).is_some() {
        "Rubellite is now the primary. The old server is down: disable its service, and run `finish`."
    } else if work.record.pairs.iter().any(is_primary) {
        "Rubellite is now the primary, and the old servers are its replicas."
    } else {
        "Rubellite has replaced the old servers on this host, which go on running as replicas."
    };
    print(&format!(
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
    let text = format!(
        "\nRolled back: the old servers have their roles and addresses again. Rubellite's files are still in {}.\n",
        place(&record)
    );
    roll_back(work(&request.access, record)?, if request.force { Rollback::Forced } else { Rollback::Requested })?;
    print(&text)
}

/// Whether a switchover was ever begun.
fn has_switched(record: &Record, steps: &[Box<dyn Step>]) -> bool {
    steps.iter().any(|step| step.is_switchover() && record.state(&step.name()).is_some())
}

/// Rubellite is stopped only when the old servers serve. Until then it is their replica, and can take over again.
fn roll_back(mut work: Work, kind: Rollback) -> Result<()> {
    let (steps, force) = ((recipe(work.record.kind).steps)(&work.record), kind == Rollback::Forced);
    work.keeps_old_settings = kind == Rollback::Automatic;
    if let Err(error) = ours::revive(&mut work) {
        work.screen.tell(&error.to_string());
    }
    // A member cannot give up its port, and the other members may have newer data.
    let mut addresses = work.record.pairs.iter().flat_map(|pair| [pair.old.clone(), pair.ours()]);
    if let Some(member) = addresses.find(|it| work.info(it).is_ok_and(|info| info.group_state().is_some())) {
        return Err(Error::InGroup(member));
    }
    last_copy::before_back(&mut work, force)?;
    way_back::check(&work)?;
    let is_complete = steps.iter().all(|step| work.record.state(&step.name()) == Some(State::Done));
    let before = (is_complete && kind == Rollback::Requested).then(|| serving::probe(&work));
    let was_full = matches!(&before, Some(Err(fault)) if serving::code(fault) == Some(serving::FULL));

    let (setup, switchover) = steps.split_at(steps.iter().position(|step| step.is_switchover()).unwrap_or(0));
    step::back(&mut work, switchover)?;
    let serves = match has_switched(&work.record, switchover) {
        true => serving::confirm(&mut work, was_full.then_some(serving::FULL)),
        false => Ok(()),
    };
    match serves {
        Err(cause @ Error::NotServing(_)) if matches!(before, Some(Ok(()) | Err(Error::Syncing(_)))) => {
            // What keeps the old server from serving may also keep it from replicating.
            step::forward(&mut work, switchover).unwrap_or_else(|error| work.screen.tell(&error.to_string()));
            Err(match serving::confirm(&mut work, None) {
                Ok(()) => Error::RollbackUndone(cause.into()),
                Err(rollback) => Error::RollbackFailed { cause: cause.into(), rollback: rollback.into() },
            })
        }
        Err(cause) if !force => Err(cause),
        serves => step::back(&mut work, setup).and_then(|()| work.record.remove()).and(serves),
    }
}

fn finish(request: &Request, record: Record) -> Result<()> {
    let recipe = recipe(record.kind);
    if let Some(step) = (recipe.steps)(&record).iter().find(|step| record.state(&step.name()) != Some(State::Done)) {
        return Err(Error::StepIncomplete(step.plan()));
    }
    let steps = (recipe.farewell)(&record);
    let mut work = work(&request.access, record)?;
    let has_begun = work.record.state(FINISHED).is_some();
    last_copy::check_ours(&mut work).map_err(|cause| match cause {
        Error::DataLost(name) if has_begun => Error::DataLostInFinish(name),
        cause => cause,
    })?;
    // A full server is no reason to keep the old ones.
    let confirm = |work: &mut Work| serving::confirm(work, Some(serving::FULL));
    last_copy::old_servers(&work).and_then(|_| confirm(&mut work)).map_err(|cause| match has_begun {
        true => Error::FinishStopped(cause.into()),
        false => Error::FinishNotBegun(cause.into()),
    })?;
    print("From here on there is no way back to the old servers.\n")?;
    work.record.set_state(FINISHED, State::Begun)?;
    let finished = step::forward(&mut work, &steps).and_then(|()| confirm(&mut work));
    finished.map_err(|cause| Error::FinishStopped(cause.into()))?;
    inherit::withdraw_version(&mut work);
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
    print(&(text + &boot_advice(&work.record)))
}

fn status(work: &mut Work) -> Result<()> {
    let record = &work.record;
    let line = |step: &dyn Step| {
        let state = match record.state(&step.name()) {
            Some(State::Done) => "done   ",
            Some(State::Begun) => "started",
            Some(State::Undone) | None => "pending",
        };
        format!("  {state}  {}\n", shown(&step.plan()))
    };
    let recipe = recipe(record.kind);
    let mut steps = (recipe.steps)(record);
    if record.state(FINISHED).is_some() {
        steps.extend((recipe.farewell)(record));
    }
    let mut text: String = steps.iter().map(|step| line(step.as_ref())).collect();
    for it in ours::all(record).filter(|it| it.files.config.exists()) {
        let process = it
            .running()
            .ok()
            .flatten()
            .map_or("is not running".to_owned(), |process| format!("is running as process {process}"));
        text.push_str(&format!("{} {process}, with {}\n", it.node.name, it.files.config.display()));
    }
    text.extend(record.note("pause").map(|pause| format!("writes were paused for {pause} during the switchover\n")));
    let is_open = record.state(FINISHED).is_none();
    let way_back = if is_open { way_back::check(work) } else { Ok(()) };
    if is_open && way_back.is_ok() {
        let old = last_copy::old_servers(work).unwrap_or_default();
        for old in old.iter().filter(|old| !old.leads() && !old.info.is_linked()) {
            let address = &old.link.address;
            text += &format!("the old server at {address} is not in sync, so `back` has to wait; the logs say why\n");
        }
    }
    print(&text)?;
    let serves = serving::status(work)?;
    // A server that has restarted empty also serves. Other errors, such as a missing password, prove no loss.
    if is_open && let Err(lost @ Error::DataLost(_)) = last_copy::check_ours(work) {
        return Err(lost);
    }
    print(&serves).and(way_back)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each file is the record of an adoption that 0.7.0 has switched over. Any number of its lines is that of an interrupted one.
    #[test]
    fn an_adoption_that_0_7_0_has_begun_resumes_after_its_last_completed_step() {
        for kind in [Kind::One, Kind::Replicas, Kind::Sentinels, Kind::Cluster] {
            let text = std::fs::read_to_string(format!("fixtures/0.7.0/{}", kind.name())).unwrap();
            let (directory, begun) = (tempfile::tempdir().unwrap(), text.match_indices("\nbegun "));
            let open = |text: &str| {
                std::fs::write(directory.path().join("adoption"), text).unwrap();
                let record = Record::open(directory.path()).unwrap().unwrap();
                let mut steps = (recipe(record.kind).steps)(&record).into_iter().map(|step| step.name());
                (steps.find(|name| record.state(name) != Some(State::Done)), record)
            };
            for (at, _) in begun {
                assert_eq!(
                    open(&text[..=at]).0.map(|name| format!("begun {name}")).as_deref(),
                    text[at + 1..].lines().next()
                );
            }
            let (next, record) = open(&text);
            assert_eq!((next, record.kind, record.note(SERVED)), (None, kind, Some("yes")));
            assert_eq!(place::doors::noted(&record, &record.pairs[0]).is_some(), kind != Kind::Cluster);
        }
    }
}

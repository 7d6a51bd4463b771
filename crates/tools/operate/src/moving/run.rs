//! Makes attempts until one gets through: the checks, closing the target, the copy, and then the cut-over or its estimate.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use inspect::group;
use inspect::text::{listed, several};

use super::attempt::{Console, Move, seconds, timed};
use super::copy::Copier;
use super::definitions::{self, Changes};
use super::gate::{Gate, Phase};
use super::hold::Nodes;
use super::options::Options;
use super::reader::Reader;
use super::side::{CLIENT_NAME, Side};
use super::topology::{Locator, Topology};
use super::tracker::Tracker;
use super::writer::Writer;
use super::{checks, cut_over};
use crate::error::{Error, Result};
use crate::finding::{Finding, Weight, blocking};
use crate::interrupt::Interrupt;
use crate::screen::{self, say};

/// Each reads all keys, so a persistent fault must not be retried indefinitely.
const MAX_ATTEMPTS: u32 = 10;
/// After a change, the topologies must stay the same for this long. Resharding changes them all the time.
const SETTLE: Duration = Duration::from_secs(1);

pub fn run(mut source: Locator, mut target: Locator, options: &Options) -> Result<()> {
    let name: &str = format!("{CLIENT_NAME}{:x}", RandomState::new().hash_one(0)).leak();
    (source.access.client_name, target.access.client_name) = (Some(name), Some(name));
    let console = Console { interrupt: Interrupt::listen()?, ..Console::default() };
    let functions = Default::default();
    let mut it = Move {
        options,
        source,
        target,
        console,
        functions,
        is_checked: false,
        has_stopped_writers: false,
        is_stuck: false,
    };
    let mut result = attempt(&mut it, true);
    for _ in 1..MAX_ATTEMPTS {
        let Some(error) = result.as_ref().err().filter(|error| error.may_pass()) else { break };
        it.console.screen.end(false);
        it.console.screen.begin(&format!("starting again: {error}"));
        result = attempt(&mut it, false);
    }
    it.console.screen.end(result.is_ok());
    it.console.interrupt.release();
    result.map_err(|error| match error {
        Error::Retired(_) => error,
        _ if it.is_stuck => Error::Check(format!("{error}\nThe source may refuse writes until you rerun the command.")),
        _ if it.has_stopped_writers => Error::Check(format!(
            "{error}\nThe target has not opened. Rerun the command, or start the writers again on the source."
        )),
        _ => error,
    })
}

fn attempt(it: &mut Move<'_>, is_first: bool) -> Result<()> {
    let (source, target) = (&mut it.source, &mut it.target);
    let (mut from, mut to, mut gate) = it.console.until_stable(|| connect(source, target, is_first))?;
    let (options, name) = (it.options, to.topology.name());
    if gate.phase == Phase::Done {
        if options.apply && to.topology.info().get("moving_from").is_some() {
            gate.open()?;
        }
        return cut_over::resume(it, from, &name);
    }
    if gate.was_fencing && options.apply {
        it.is_stuck = true;
        it.console.screen.switch("letting the source take writes again, after an interrupted cut-over");
        gate.mark_fencing()?;
        it.release_source()?;
        gate.clear_record()?;
        gate.was_fencing = false;
        from.topology.check_settled()?;
    }
    report(&checks::guards(&it.source.access, &mut from, &to.topology, &gate, options)?, !it.is_checked)?;
    let changes = Changes::plan((&it.source, &from.topology), (&it.target, &to.topology), options)?;
    if !it.is_checked {
        let is_tracked = Tracker::start(&it.source.access, &from)?.is_some();
        let mut findings = checks::run((&it.source, &mut from), (&it.target, &mut to), &gate, options, is_tracked)?;
        findings.extend(changes.findings.iter().cloned());
        report(&findings, true)?;
        it.is_checked = true;
    }
    if !options.apply {
        return say("Nothing was changed. Add --apply to rehearse the move, and --apply --cut-over to complete it.");
    }

    it.console.screen.switch("copying the keys");
    drop(from);
    let (mut from, mut to, mut gate) = close(it, gate, &to.topology)?;
    let result = (|| {
        changes.apply(&mut to, false)?;
        definitions::copy_indexes(&mut from, &mut to)?;
        let tracker = Tracker::start(&it.source.access, &from)?;
        if let Some(tracker) = tracker.as_ref().filter(|_| !gate.is_closable) {
            tracker.add_target(&it.target.access, &mut to)?;
        }
        let mut copier = Copier::new(Reader::new(from, &options.skip)?, Writer::new(to)?, tracker, !gate.is_closable)?;
        let pass = timed(|| copier.pass(&mut |state| it.console.progress(state)))?;
        let pause = it.catch_up(&mut copier, pass)?;
        let left_out =
            if copier.source.has_left_out && !options.skip.is_empty() { ", without those of --skip" } else { "" };
        let copied = format!("Copied {} in {}{left_out}.", several(copier.keys() as i64, "key"), seconds(pass));
        it.console.screen.end(true);
        if options.cuts_over {
            say(&copied)?;
            return cut_over::run(it, copier, &mut gate, pass);
        }
        it.functions.remove(copier.target.side()?)?;
        let state = if gate.is_closable { "stays closed" } else { "is left fenced" };
        say(&format!("{copied} {name} {state}, and does not follow the source."))?;
        say(&format!("A cut-over would hold writes for about {}. To make it, add --cut-over.", seconds(pause)))
    })();
    if !gate.is_closable && gate.phase != Phase::Done && !it.is_stuck {
        // A fence is the nearest that such a target has to being closed. The next run lifts it.
        let fenced = it.target.find().and_then(|topology| Nodes::open(&it.target.access, &topology)?.fence(true));
        if !matches!(fenced, Ok(Some(_))) {
            it.console.screen.tell(&format!("{name} could not be fenced: keep clients away from it"));
        }
    }
    result
}

fn connect(source: &mut Locator, target: &mut Locator, is_settled: bool) -> Result<(Side, Side, Gate)> {
    let open = |locator: &mut Locator| {
        let topology = locator.find()?;
        if !is_settled {
            std::thread::sleep(SETTLE);
            let is_same = topology.check_settled().is_err() || locator.find()?.is_same(&topology);
            is_same.ok_or_else(|| Error::Changing(format!("{} keeps changing", topology.name())))?;
        }
        check_serving(&topology)?;
        Ok::<_, Error>(topology)
    };
    let (from, to) = (open(source)?, open(target)?);
    let (mut from, mut to) = (Side::open(&source.access, from)?, Side::open(&target.access, to)?);
    if from.topology.info().text("run_id") != to.topology.info().text("run_id") {
        // Before the gate is read, which another run could otherwise change.
        to.check_alone(target.access.client_name.unwrap_or_default())?;
        from.check_alone(source.access.client_name.unwrap_or_default())?;
    }
    let gate = Gate::read((source, &from.topology), (target, &to.topology))?;
    // A fence would keep a migration from ending.
    if !gate.was_fencing && gate.phase != Phase::Done {
        from.topology.check_settled().and(to.topology.check_settled())?;
    }
    if gate.phase == Phase::Closed {
        to.links().try_for_each(|link| link.ask(&["CLIENT", "IMPORT-SOURCE", "ON"]).map(drop))?;
    }
    Ok((from, to, gate))
}

fn check_serving(topology: &Topology) -> Result<()> {
    for primary in &topology.primaries {
        let is_leaderless = group::is_member(&primary.info) && !primary.info.is_leading();
        let reason = primary.info.get("serving_reason").filter(|it| *it != "none");
        let reason =
            reason.or(primary.info.is("loading", "1").then_some("loading")).or(is_leaderless.then_some("not leading"));
        reason
            .map_or(Ok(()), |reason| Err(Error::Changing(format!("{} does not serve: {reason}", primary.address))))?;
    }
    Ok(())
}

/// Prepares the target for the copy, and connects again: the checks may have taken longer than a server's `timeout`.
fn close(it: &mut Move<'_>, mut gate: Gate, target: &Topology) -> Result<(Side, Side, Gate)> {
    if gate.is_closable && gate.phase == Phase::Open && !gate.close()? {
        it.console
            .screen
            .tell(&format!("{} has no writable configuration file, so a restart would open it", target.name()));
    }
    if it.options.replaces {
        // The target may be the source of an earlier move. The writes that its pause holds must never succeed.
        let mut nodes = Nodes::open(&it.target.access, target)?;
        nodes.disconnect_clients();
        if nodes.release()? {
            nodes.save();
        }
    }
    let (from, to, mut now) = connect(&mut it.source, &mut it.target, true)?;
    if now.phase != gate.phase {
        return Err(Error::Changing(format!("{} has opened", target.name())));
    } else if now.is_unchecked && !it.options.replaces && to.topology.keys() > 0 {
        now.reopen()?;
        return Err(Error::Check(format!("a client has just written to {}. Nothing was changed.", target.name())));
    } else if now.is_unchecked {
        now.clear_record()?;
    }
    Ok((from, to, now))
}

/// Prints the findings, and fails if one is a blocker.
fn report(findings: &[Finding], is_first: bool) -> Result<()> {
    let shown = findings.iter().filter(|it| is_first || it.weight == Weight::Blocker);
    screen::print(&String::from_iter(shown.map(Finding::lines)))?;
    let blockers = Vec::from_iter(
        findings.iter().filter(|it| it.weight == Weight::Blocker).map(|it| inspect::text::shown(&it.what)),
    );
    (blocking(findings) == 0).ok_or_else(|| Error::Check(format!("the move is blocked: {}", listed(&blockers))))
}

//! The cut-over: from stopping the writes of the source to the audit.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use inspect::group;
use inspect::text::listed;

use super::attempt::{Console, Move, seconds};
use super::copy::Copier;
use super::definitions::{self, Changes};
use super::gate::{self, Gate, Phase};
use super::hold::{self, Kind, Nodes};
use super::reader::Reader;
use super::side::Side;
use super::topology::{Topology, shares};
use crate::error::{Error, Result};
use crate::fence::Fence;
use crate::interrupt::Interrupt;
use crate::link::Link;
use crate::screen::say;

/// How long a source that cannot be fenced must take no write.
const QUIET: Duration = Duration::from_secs(2);

/// `pass` is how long reading all keys has taken.
pub fn run(it: &mut Move<'_>, mut copier: Copier, gate: &mut Gate, pass: Duration) -> Result<()> {
    prepare(it, &mut copier, pass)?;
    let mut nodes = Nodes::open(&it.source.access, &copier.source.side.topology)?;
    let mut spare = Nodes::open(&it.source.access, &copier.source.side.topology)?;
    let changes = Changes::plan(
        (&it.source, &copier.source.side.topology),
        (&it.target, &copier.target.side()?.topology),
        it.options,
    )?;
    it.catch_up(&mut copier, pass)?;
    it.console.screen.switch("cutting over");
    Interrupt::ignore_hangups();
    gate.mark_fencing()?;
    let start = Instant::now();
    let held = hold_and_drain(it, &mut copier, (&mut nodes, &mut spare), start);
    let ((fence, unseen), is_saved) =
        match held.and_then(|held| Ok((held, changes.apply(copier.target.side()?, true)?))) {
            Ok(held) => held,
            Err(error) => {
                // At once where the connections still work, and then wherever the primaries are now.
                if nodes.release().is_err() || it.is_stuck {
                    it.release_source().map_err(|cause| Error::Check(format!("{error}\n{cause}")))?;
                }
                // The next run would only release the source again.
                let _ = gate.clear_record();
                return Err(error);
            }
        };
    it.is_stuck = true;
    gate.open()?;
    (gate.phase, it.is_stuck) = (Phase::Done, false);
    let pause = start.elapsed();
    copier.stop_tracking();
    let retired = retire(it, nodes, &copier.source.side.topology, fence);
    it.console.screen.end(true);
    if !is_saved {
        it.console
            .screen
            .tell("the target has no writable configuration file, so a restart loses the copied users and settings");
    }
    let held = if fence.is_some() { format!("Held writes for {}. ", seconds(pause)) } else { String::new() };
    let name = copier.target.side().map_or_default(|side| side.topology.name());
    let finished = say(&format!("{held}{name} is open: point your clients at it.")).and(retired).and_then(|state| {
        let audited = audit(it, &mut copier, gate, unseen.filter(|_| fence.is_none()))?;
        it.console.screen.end(true);
        say(&format!("{audited} {state}"))
    });
    finished.map_err(|error| Error::Retired(Box::new(error)))
}

/// All that may take long, or fail, before writes stop.
fn prepare(it: &mut Move<'_>, copier: &mut Copier, pass: Duration) -> Result<()> {
    let info = &copier.source.side.info("all")?[0];
    if group::is_member(info) && info.number("durability_copies") < group::list(info).count() as u64 {
        return Err(Error::Check(
            "the cut-over needs every member of the source group in sync, to dissolve it".to_owned(),
        ));
    }
    if let Some(hook) = it.options.stop_writers.as_ref().filter(|_| !it.has_stopped_writers) {
        it.catch_up(copier, pass)?;
        it.console.screen.switch("stopping the writers");
        let (address, interrupt) = (copier.source.side.topology.address().clone(), &it.console.interrupt);
        let goes_on = || {
            // A lost connection shows in the next round.
            let _ = copier.keep_alive();
            !interrupt.came()
        };
        let ended = hook.wait(hook.spawn(&address, |command| command)?, &address, Duration::from_secs(2), goes_on);
        it.has_stopped_writers = true;
        interrupt.check().and(ended)?;
    }
    let missing = definitions::missing_indexes(&mut copier.source.side, copier.target.side()?)?;
    missing.map_or(Ok(()), |it| Err(Error::Check(format!("{}: {}", it.what, it.remedy))))
}

/// Afterwards the target has every write. Returns the fence, if the source allows one, and [`Copier::unseen_writes`].
fn hold_and_drain(
    it: &mut Move<'_>,
    copier: &mut Copier,
    (nodes, spare): (&mut Nodes, &mut Nodes),
    start: Instant,
) -> Result<(Option<Kind>, Option<u64>)> {
    let limit = it.options.max_pause;
    // Twice the limit, so that the fence comes before the writes that the pause holds can run.
    let is_paused = nodes.pause(2 * limit)?;
    let mut fence = None;
    if !is_paused {
        it.is_stuck = true;
        fence = nodes.fence(false)?;
        if fence.is_none() {
            it.is_stuck = nodes.release().is_err();
            return await_quiet(it, copier).map(|unseen| (None, unseen));
        }
    }
    let (mut last_state, interrupt) = ("asking for the changed keys".to_owned(), it.console.interrupt.clone());
    let mut drain = || {
        [&mut copier.source.side, copier.target.side()?]
            .into_iter()
            .for_each(|side| side.set_timeout(limit.max(QUIET)));
        let mut progress = |console: &mut Console, state: &str| {
            (start.elapsed() <= limit).ok_or(Error::Interrupted)?;
            state.clone_into(&mut last_state);
            console.progress(state)
        };
        is_readable(&mut copier.source.side)?.ok_or_else(|| Error::Check("upgrade the source first".to_owned()))?;
        let unseen = copier.unseen_writes()?;
        copier.round(true, &mut |state| progress(&mut it.console, state))?;
        if is_paused {
            it.is_stuck = true;
            fence = nodes.fence(true)?;
            fence.ok_or_else(|| Error::Check("the source has refused the fence".to_owned()))?;
            // The pause may have been ended by another client. Without tracking, a round takes too long to repeat it for nothing.
            if copier.is_tracking() || copier.unseen_writes()? != unseen {
                copier.round(true, &mut |state| progress(&mut it.console, state))?;
            }
        }
        copier.complete()?;
        it.confirm(copier)?;
        progress(&mut it.console, "opening the target")
    };
    match guarded(spare, || start.elapsed() > limit || interrupt.came(), &mut drain) {
        Err(error) if start.elapsed() > limit && !it.console.interrupt.came() => {
            let cause = if let Error::Interrupted = error {
                format!("The last step was: {last_state}")
            } else {
                error.to_string()
            };
            Err(it.too_long(&format!("the cut-over was given up after {}", seconds(start.elapsed())), &cause))
        }
        // Not the error of a server that hangs, after which another attempt would follow.
        Err(_) if interrupt.came() => Err(Error::Interrupted),
        result => result.map(|()| (fence, None)),
    }
}

/// Runs `drain`. If it `is_overdue`, another thread releases the source at once, because `drain` may be waiting for a server
/// that hangs. The result is then an error.
fn guarded(source: &mut Nodes, is_overdue: impl Fn() -> bool + Send, drain: impl FnOnce() -> Result<()>) -> Result<()> {
    let (done, ended) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        let guard = scope.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(10)) == Err(RecvTimeoutError::Timeout) {
                if is_overdue() {
                    // The caller releases it again, and reports the errors.
                    let _ = source.release();
                    return Err(Error::Interrupted);
                }
            }
            Ok(())
        });
        let result = drain();
        drop(done);
        result.and(guard.join().expect("the guard does not panic"))
    })
}

/// For a source that allows no fence. Returns [`Copier::unseen_writes`].
fn await_quiet(it: &mut Move<'_>, copier: &mut Copier) -> Result<Option<u64>> {
    let needs = "the source allows neither CLIENT PAUSE nor CONFIG SET, so the cut-over needs --stop-writers";
    it.has_stopped_writers.ok_or_else(|| Error::Check(needs.to_owned()))?;
    let unseen = copier.unseen_writes()?;
    copier.round(true, &mut |state| it.console.progress(state))?;
    let start = Instant::now();
    while start.elapsed() < QUIET {
        it.console.progress("checking that no client writes")?;
        copier.keep_alive()?;
        std::thread::sleep(QUIET / 20);
    }
    let written = copier.writes_since_round(&mut |state| it.console.progress(state))?;
    let is_busy = copier.unseen_writes()? != unseen;
    if let Some(what) = written.or(is_busy.then(|| "see INFO commandstats, also for stream consumers".to_owned())) {
        return Err(Error::Check(format!("a client still writes to the source: {what}")));
    }
    copier.complete()?;
    it.confirm(copier).map(|()| unseen)
}

/// Sends the clients of the source away, and makes its fence last. Returns a description of its state.
fn retire(it: &mut Move<'_>, mut nodes: Nodes, topology: &Topology, fence: Option<Kind>) -> Result<String> {
    // The record only serves `doctor`.
    let _ = gate::note_successor(nodes.first(), &it.target);
    nodes.disconnect_clients();
    let state = match fence {
        Some(Kind::Setting) if topology.is_group() => {
            // Its group ports close, so a load balancer turns to its backup servers.
            let source = &mut it.source;
            Console::default().until_stable(|| {
                let topology = source.find()?;
                let mut link = Link::open(&source.access, topology.address())?;
                let Some(limit) = hold::limit(&mut link)? else { return Err(link.bad_reply("CONFIG GET")) };
                let fence = limit.with(Fence::CutOver).command();
                link.ask(&[&fence[..], &["group", ""].map(str::to_owned)].concat())
            })?;
            "The source group is dissolved: stop its former members."
        }
        Some(Kind::Setting) if nodes.save() => "The source refuses writes, also after a restart.",
        Some(Kind::Setting) => "The source refuses writes until it restarts.",
        Some(Kind::LongPause) => "The source stays paused until it restarts or fails over.",
        None => "The source still accepts writes, so keep its clients stopped.",
    };
    let unfenced = Vec::from_iter(nodes.unfenced.iter().filter(|_| fence.is_some()).map(ToString::to_string));
    Ok(match unfenced.is_empty() {
        true => state.to_owned(),
        false => format!(
            "{state} These replicas could not be fenced, and would take writes after a failover: {}.",
            listed(&unfenced)
        ),
    })
}

/// Behind its fence, a Rubellite with shared settings and no group or cluster answers only an import source.
fn is_readable(source: &mut Side) -> Result<bool> {
    let topology = &source.topology;
    let is_superseded = shares(topology.info()) && !topology.is_group() && !topology.is_cluster();
    Ok(!is_superseded || source.link(0).is_allowed(&["CLIENT", "IMPORT-SOURCE", "ON"])?)
}

/// Reads the source again. `unseen` is given if it is not fenced.
fn audit(it: &mut Move<'_>, copier: &mut Copier, gate: &mut Gate, unseen: Option<u64>) -> Result<&'static str> {
    it.console.screen.switch("reading the source again");
    let (source, skip) = (&mut it.source, &it.options.skip);
    loop {
        let reader = it.console.until_stable(|| {
            let topology = source.find()?;
            topology.check_settled()?;
            (!topology.is_group()).ok_or_else(|| Error::Changing("the group is being dissolved".to_owned()))?;
            let mut side = Side::open(&source.access, topology)?;
            is_readable(&mut side)?.then(|| Reader::new(side, skip)).transpose()
        })?;
        let Some(reader) = reader else { return Ok("A dissolved group of 0.9.0 cannot be read again.") };
        copier.source = reader;
        let written = copier.audit(&mut |state| it.console.progress(state))?;
        let is_busy = unseen.is_some() && copier.unseen_writes()? != unseen;
        if let Some(what) = written.or(is_busy.then(|| "see its INFO commandstats".to_owned())) {
            // The error matters more than its record.
            let _ = gate.mark_incomplete();
            return Err(Error::Check(format!("the source has writes that the target lacks: {what}")));
        } else if it.console.until_stable(|| source.find())?.is_same(&copier.source.side.topology) {
            return Ok("Read the source again: nothing was missed.");
        }
    }
}

/// A run that finds the target open. An earlier one has copied everything, but may have ended before [`retire`].
pub fn resume(it: &mut Move<'_>, source: Side, name: &str) -> Result<()> {
    it.is_stuck = false;
    let finish = |it: &mut Move<'_>| {
        let mut nodes = Nodes::open(&it.source.access, &source.topology)?;
        if !nodes.is_fenced(&it.source.access)? {
            return Err(Error::Check(
                "the source accepts writes, and any since the cut-over were not copied".to_owned(),
            ));
        }
        let mut state = String::new();
        if it.options.apply && it.options.cuts_over {
            let fence = nodes.fence(true)?;
            state = retire(it, nodes, &source.topology, fence)?;
        }
        it.console.screen.end(true);
        say(format!("{name} has already taken over from the source, so nothing was copied. {state}").trim_end())
    };
    finish(it).map_err(|error| Error::Retired(Box::new(error)))
}

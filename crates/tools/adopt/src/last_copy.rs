//! What the commands do when one server of a pair is dead or has lost the data, so that the other has the last copy.
//!
//! | | The last copy is on | `--apply`, `finish` | `back` | It takes over with |
//! |---|---|---|---|---|
//! | Before the switchover | the new server | fail | fails | `--apply --force` |
//! | After it | the old server | fail | fails | `back --force` |
//!
//! The servers keep that copy by themselves: see [`crate::guard`]. Cluster nodes have their own failover, and are not
//! checked here.

use discovery::Fields;
use inspect::text::several;
use operate::Error as Common;
use operate::wait::Seen;

use crate::deployment::Kind;
use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::place::copy::{Compare, Start};
use crate::place::doors::{self, Door, Who};
use crate::place::seat::{self, Exchange};
use crate::place::seated::Seated;
use crate::record::{Record, State};
use crate::step::Step;
use crate::work::Work;
use crate::{guard, ours};

/// In the record: the new server has taken over from an old one that was not running.
pub const SOURCE_DEAD: &str = "source-dead";

/// The pairs whose servers change places, with their ports.
fn pairs(record: &Record) -> Vec<(Pair, Vec<Door>)> {
    record.pairs.iter().filter_map(|pair| Some((pair.clone(), doors::noted(record, pair)?))).collect()
}

/// The name of the step in which they do.
fn switch(pair: &Pair) -> String {
    Exchange(pair.clone()).name()
}

fn find_ours(work: &Work, pair: &Pair, doors: &[Door]) -> Result<Seated> {
    seat::find(work, pair, doors, Who::Ours)?.ok_or_else(|| Error::Unreachable(pair.ours()))
}

/// The old servers that run. Fails if one refuses the login.
pub fn old_servers(work: &Work) -> Result<Vec<Seated>> {
    let found = pairs(&work.record).into_iter().map(|(pair, doors)| seat::find(work, &pair, &doors, Who::Old));
    found.filter_map(Result::transpose).collect()
}

/// Fails unless each new server that has taken over is running, with the data.
pub fn check_ours(work: &mut Work) -> Result<()> {
    for (pair, doors) in pairs(&work.record) {
        if has_lost_data(work, &pair, &doors)? {
            return Err(Error::DataLost(pair.name()));
        }
    }
    Ok(())
}

fn has_lost_data(work: &mut Work, pair: &Pair, doors: &[Door]) -> Result<bool> {
    let mut follower = seat::find(work, pair, doors, Who::Old).ok().flatten().filter(|old| !old.leads());
    let mut link = match work.record.state(&switch(pair)) {
        // The user may run Rubellite from other files by now.
        Some(State::Done) => work.connect(&pair.old)?,
        Some(State::Begun) if follower.is_some() => find_ours(work, pair, doors)?.link,
        _ => return Ok(false),
    };
    // A restarted server knows whether it has the old server's data only when that has asked for a sync.
    let info = work.wait("waiting for the old server to reconnect to Rubellite", |_| {
        let info = link.info()?;
        let will_ask = follower.as_mut().is_some_and(|old| old.link.info().is_ok());
        let is_open = info.is("loading", "1") || will_ask && info.is("repl_sync_guard", "unverified");
        let progress = format!("{} has restarted {}", pair.name(), info.text("loading_loaded_perc"));
        Ok(if is_open { Seen::NotYet(progress) } else { Seen::Is(info) })
    })?;
    Ok(info.is("role", "master") && guard::is_refusing(&info))
}

/// Fails if `back` would discard the last copy, or needs a new server that has lost the data. With `force` it goes on.
pub fn before_back(work: &mut Work, force: bool) -> Result<()> {
    if !force && let Ok(Some(Orphan { pair, .. })) = orphan(work) {
        return Err(Error::SourceLost(pair.old));
    }
    for (pair, doors) in pairs(&work.record) {
        // The rollback itself deals with a server that does not answer.
        if !has_lost_data(work, &pair, &doors).unwrap_or(false) {
            continue;
        } else if !force {
            return Err(Error::DataLost(pair.name()));
        }
        // Before the replicas go back, which need a primary.
        ours::server(&work.record, &pair).stop()?;
        Exchange(pair).undo(work)?;
    }
    Ok(())
}

/// A new server that has not taken over, and holds keys of a primary that is dead or has lost them.
struct Orphan {
    pair: Pair,
    ours: Seated,
    old: Option<Seated>,
}

fn orphan(work: &mut Work) -> Result<Option<Orphan>> {
    // Sentinels replace a dead primary themselves.
    let first = pairs(&work.record).into_iter().next().filter(|_| work.record.kind != Kind::Sentinels);
    let Some((pair, doors)) = first else { return Ok(None) };
    if work.record.state(&switch(&pair)) == Some(State::Done) {
        return Ok(None);
    }
    let mut ours = find_ours(work, &pair, &doors)?;
    let is_own = |info: &Fields| {
        let mut ports = doors.iter().map(|door| door.public).chain([pair.old_port()]);
        info.is("master_host", pair.host()) && ports.any(|port| info.number("master_port") == u64::from(port))
    };
    if ours.info.keys() == 0 || ours.info.is_linked() || !ours.leads() && !is_own(&ours.info) {
        return Ok(None);
    }
    let old = seat::find(work, &pair, &doors, Who::Old)?;
    let is_lost = match &old {
        None if ours.is_public => true,
        None => matches!(work.connect(&pair.old), Err(Common::Connect { reason, .. }) if reason.is_down()),
        // The switchover or the rollback is under way.
        Some(old) if ours.is_public || !old.is_public || !old.leads() => false,
        Some(_) if work.record.note(SOURCE_DEAD).is_some() => false,
        Some(old) if guard::is_source(&work.record, &pair, &old.info) => false,
        Some(old) => refuses(work, &mut ours, old)?,
    };
    Ok(is_lost.then_some(Orphan { pair, ours, old }))
}

/// Lets the guard judge an old server that has restarted.
fn refuses(work: &mut Work, ours: &mut Seated, old: &Seated) -> Result<bool> {
    if ours.leads() {
        ours.follow(&old.upstream)?;
    }
    work.wait("waiting for Rubellite to reconnect to the old server", |_| {
        let info = ours.link.info()?;
        Ok(match guard::is_refusing(&info) {
            false if !info.is_linked() && !info.is("master_sync_in_progress", "1") => {
                Seen::NotYet(info.text("master_link_down_reason").to_owned())
            }
            refuses => Seen::Is(refuses),
        })
    })
}

/// Before the steps of `--apply`: fails if the new server has the last copy, or with `force` makes it the primary.
pub fn before_apply(work: &mut Work, force: bool) -> Result<()> {
    // The steps start a server that is not running yet, and report any other fault.
    let Ok(Some(Orphan { pair, ours, old })) = orphan(work) else { return Ok(()) };
    if !force {
        return Err(Error::SourceLost(pair.old));
    }
    let keys = several(ours.info.keys() as i64, "key");
    work.screen.tell(&format!("{} takes over with its {keys}; any later writes to {} are lost", pair.name(), pair.old));
    // An interrupted start must not resume: it would wait at the port that the server is about to leave.
    work.record.set_state(&Start(pair.clone()).name(), State::Done)?;
    work.record.set_state(&Compare(pair.clone()).name(), State::Done)?;
    let (step, is_dead) = (switch(&pair), old.is_none());
    work.record.set_state(&step, State::Begun)?;
    seat::take_over(work, &pair, ours, old)?;
    // With an old server, the step has the rest to do.
    if is_dead {
        work.record.set_note(SOURCE_DEAD, "yes")?;
        work.record.set_state(&step, State::Done)?;
    }
    Ok(())
}

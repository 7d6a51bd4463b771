//! The state of a move, which is two directives: `moving-from` closes the target, and `move-record` says how far the cut-over is.
//!
//! | `move-record` | Meaning | A rerun |
//! |---|---|---|
//! | `closing` | The target is closed, but a client may have written to it just before | Checks that it is empty |
//! | empty | The source was not touched | Copies again |
//! | `fencing NUMBER` | The source may be paused or fenced, and the target is closed | Releases the source first |
//! | `from SOURCE` | The target has opened | Copies nothing |
//! | `incomplete from SOURCE` | The audit has found writes that the target lacks | Copies nothing, and fails |
//!
//! A server without shared settings keeps both in its configuration file, if it can write that.
//! Redis and Valkey have neither directive. When one of them is the target, the source keeps the record, which ends as `to TARGET`.

use std::hash::{BuildHasher, RandomState};

use discovery::Fields;
use inspect::text::{shell_word, shown};

use super::topology::{Locator, Topology, shares};
use crate::error::{Error, Result};
use crate::link::Link;

const MOVING_FROM: &str = "moving-from";
const RECORD: &str = "move-record";
const CLOSING: &str = "closing";
const INCOMPLETE: &str = "incomplete ";
pub const DIRECTIVES: [&str; 2] = [MOVING_FROM, RECORD];

#[derive(Clone, Copy, PartialEq)]
pub enum Phase {
    /// The target serves clients.
    Open,
    Closed,
    /// The target has taken over from this source.
    Done,
}

pub struct Gate {
    /// The primary that has the record.
    keeper: Link,
    /// The keeper has no shared settings, so only its configuration file outlasts a restart.
    needs_rewrite: bool,
    /// The record `fencing` would outlast a restart.
    is_saved: bool,
    source_label: String,
    /// The record of a finished move.
    done: String,
    /// Whether the target has `moving-from`.
    pub is_closable: bool,
    pub phase: Phase,
    /// An earlier cut-over has not released the source.
    pub was_fencing: bool,
    /// See the record `closing`.
    pub is_unchecked: bool,
}

impl Gate {
    pub fn read((source, from): (&Locator, &Topology), (target, to): (&Locator, &Topology)) -> Result<Gate> {
        let mut keeper = Link::open(&target.access, to.address())?;
        let closed_for = setting(&mut keeper, to, MOVING_FROM)?;
        if closed_for.is_none() {
            keeper = Link::open(&source.access, from.address())?;
        }
        let kept_at = if closed_for.is_some() { to } else { from };
        let Some(record) = setting(&mut keeper, kept_at, RECORD)? else {
            let need = "one side must be Rubellite 0.10 or later";
            return Err(Error::Check(format!("{} cannot be closed for the move: {need}", to.name())));
        };
        let (way, other) = if closed_for.is_some() { ("from ", source) } else { ("to ", target) };
        let is_done = record.trim_prefix(INCOMPLETE).strip_prefix(way).is_some_and(|it| other.has_label(it));
        let phase = match closed_for.as_deref() {
            None | Some("") if is_done && record.starts_with(INCOMPLETE) => {
                let why = "the source has writes that the target lacks, as an earlier run has reported";
                return Err(Error::Retired(Box::new(Error::Check(why.to_owned()))));
            }
            _ if is_done => Phase::Done,
            None | Some("") => Phase::Open,
            Some(label) if source.has_label(label) => Phase::Closed,
            Some(label) => {
                return Err(Error::Check(format!(
                    "{} is closed for a move from {}. To replace that copy, run CONFIG SET {MOVING_FROM} {} there",
                    to.name(),
                    shown(label),
                    shell_word(&source.label())
                )));
            }
        };
        // If the target was opened by hand, the source must stay fenced.
        let was_fencing = record.starts_with("fencing ") && (phase == Phase::Closed || closed_for.is_none());
        let (source_label, done) = (source.label(), format!("{way}{}", other.label()));
        Ok(Gate {
            keeper,
            needs_rewrite: !shares(kept_at.info()),
            is_saved: false,
            source_label,
            done,
            is_closable: closed_for.is_some(),
            phase,
            was_fencing,
            is_unchecked: record == CLOSING,
        })
    }

    /// Returns whether the change will outlast a restart.
    fn store(&mut self, pairs: &[&str]) -> Result<bool> {
        self.keeper.ask(&[&["CONFIG", "SET"], pairs].concat())?;
        Ok(!self.needs_rewrite || self.keeper.is_allowed(&["CONFIG", "REWRITE"])?)
    }

    fn set(&mut self, pairs: &[&str]) -> Result<()> {
        self.store(pairs).map(drop)
    }

    /// Returns whether the target will stay closed if it restarts.
    pub fn close(&mut self) -> Result<bool> {
        self.phase = Phase::Closed;
        self.store(&[MOVING_FROM, &self.source_label.clone(), RECORD, CLOSING])
    }

    /// Undoes [`Gate::close`], before anything was copied.
    pub fn reopen(&mut self) -> Result<()> {
        self.set(&[MOVING_FROM, "", RECORD, ""])
    }

    /// Call it before the source is held, and before it is released after an earlier run. The new value supersedes an opening
    /// that a failover has left unconfirmed.
    pub fn mark_fencing(&mut self) -> Result<()> {
        self.is_saved = self.store(&[RECORD, &format!("fencing {}", RandomState::new().hash_one(0))])?;
        if self.is_closable && self.keeper.setting(MOVING_FROM)?.is_none_or(|it| it.is_empty()) {
            return Err(Error::Check(format!("{} has opened during the move", self.keeper.address)));
        }
        Ok(())
    }

    /// The target was empty when it closed, or the source has been released.
    pub fn clear_record(&mut self) -> Result<()> {
        self.set(&[RECORD, ""])
    }

    /// The point of no return. After an error it is unknown whether it has happened.
    pub fn open(&mut self) -> Result<()> {
        let done = self.done.clone();
        // The file gets the record before any client writes. A rerun would otherwise overwrite those writes after a restart.
        if (self.needs_rewrite || !self.is_closable) && !self.store(&[RECORD, &done])? && self.is_saved {
            return Err(Error::Check(format!("{} can no longer write its configuration file", self.keeper.address)));
        }
        if self.is_closable { self.set(&[MOVING_FROM, "", RECORD, &done]) } else { Ok(()) }
    }

    pub fn mark_incomplete(&mut self) -> Result<()> {
        self.set(&[RECORD, &format!("{INCOMPLETE}{}", self.done)])
    }
}

/// `None` if the server lacks the directive. Only Redis and Valkey may refuse the question.
fn setting(link: &mut Link, topology: &Topology, name: &str) -> Result<Option<String>> {
    let words = ["CONFIG", "GET", name];
    let reply = if topology.is_rubellite() { Some(link.ask(&words)?) } else { link.ask_if_allowed(&words)? };
    Ok(reply.and_then(|reply| Fields::of_reply(&reply).get(name).map(str::to_owned)))
}

/// Notes on a source where its data have gone, for `doctor` and later moves. Only Rubellite accepts that.
pub fn note_successor(source: &mut Link, target: &Locator) -> Result<()> {
    source.try_ask(&["CONFIG", "SET", RECORD, &format!("to {}", target.label())]).map(drop)
}

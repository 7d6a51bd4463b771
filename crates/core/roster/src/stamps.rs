//! Stamps show that the directory of a group's member was rolled back (rule 23).
//!
//! ```text
//!   leader ── once a second: the stamps that the witnesses have shown ──► witness: raises its own, and saves all
//!   any server ◄── every record, and so every vote, carries them ─────────┘
//! ```
//!
//! Each round costs every member a file, so an idle leader asks only every four seconds.
//!
//! A witness shows only what it has saved, and its stamp only grows. So a stamp that any record attributes to a witness
//! ID is a lower bound for that witness's file. A server counts no record below the bound. Such a record may merely
//! have been delayed, so the server sends the bound, and the witness compares it with its current stamp.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::id::WitnessId;
use crate::roster::{LARGEST, MOST_WITNESSES, Roster};
use crate::text::Malformed;

/// What a request for a new stamp adds. Any other change of a record adds 1, so the votes that a restored witness casts
/// for its own server do not make up for the time that it has lost.
pub(crate) const STEP: u64 = 1_000;

/// The highest known stamp of each witness: `id=stamp,id=stamp`. Outside groups there are none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Stamps(BTreeMap<WitnessId, u64>);

impl Stamps {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn of(&self, id: WitnessId) -> u64 {
        self.0.get(&id).copied().unwrap_or(0)
    }

    pub fn raise(&mut self, id: WitnessId, by: u64) {
        self.0.insert(id, (self.of(id) + by).min(LARGEST));
    }

    pub fn merge(&mut self, other: &Stamps) {
        for (id, stamp) in &other.0 {
            self.0.insert(*id, self.of(*id).max(*stamp));
        }
    }

    /// Keeps those of a roster's witnesses, and that of `also`.
    pub fn keep_seated(&mut self, roster: Option<&Roster>, also: Option<WitnessId>) {
        let is_seated = |id: WitnessId| roster.is_some_and(|it| it.witnesses.iter().any(|seat| seat.id == id));
        self.0.retain(|id, _| Some(*id) == also || is_seated(*id));
    }
}

impl fmt::Display for Stamps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<String> = self.0.iter().map(|(id, stamp)| format!("{id}={stamp}")).collect();
        f.write_str(&pairs.join(","))
    }
}

impl FromStr for Stamps {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Stamps, Malformed> {
        let pair = |text: &str| {
            let (id, stamp) = text.split_once('=').ok_or(Malformed)?;
            Ok((id.parse()?, stamp.parse().ok().filter(|stamp| *stamp <= LARGEST).ok_or(Malformed)?))
        };
        let pairs = text.split_terminator(',');
        if pairs.clone().count() > MOST_WITNESSES + 1 {
            return Err(Malformed);
        }
        pairs.map(pair).collect::<Result<_, _>>().map(Stamps)
    }
}

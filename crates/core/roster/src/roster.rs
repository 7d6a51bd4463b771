//! The roster: who leads a group, which copies hold every committed write, and who decides the next version.
//!
//! ```text
//!   group/generation/version/reign/primary/timeout/member,member/name=witness,name=witness/on
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::id::{CopyId, GroupId, Reign, WitnessId};
use crate::text::{Fields, Malformed, is_name};

/// The most members of a roster. Further replicas follow asynchronously.
pub(crate) const MOST_MEMBERS: usize = 32;
/// The most witnesses of a roster.
pub(crate) const MOST_WITNESSES: usize = 15;
/// Larger numbers are refused, so that counting on from one never overflows.
pub(crate) const LARGEST: u64 = 1 << 62;
/// See [`Roster::dated`].
pub(crate) const VERSION_STEP: u64 = 1000;

/// A witness of a roster. Both parts must match for its vote to count: a name can outlive a disk, and a file can be copied.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Seat {
    /// The ID of the Sentinel or cluster node.
    pub name: String,
    pub id: WitnessId,
}

/// One decided or proposed version.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Roster {
    pub group: GroupId,
    /// Raised by `DURABILITY FORCE`, and when the members replace lost witnesses. It outranks the version.
    /// A group begins with 0 (rule 24).
    pub generation: u64,
    pub version: u64,
    pub reign: Reign,
    pub primary: CopyId,
    /// The length of the primary's read lease.
    pub timeout_ms: u32,
    /// Includes the primary.
    pub members: BTreeSet<CopyId>,
    /// Without any, the primary alone decides the next version.
    pub witnesses: BTreeSet<Seat>,
    /// False in the last version, which switches the mode off.
    pub is_active: bool,
}

impl Roster {
    /// Orders the rosters of one group.
    pub fn rank(&self) -> (u64, u64) {
        (self.generation, self.version)
    }

    /// Whether no version up to this one had enough copies to commit anything (rule 24).
    pub(crate) fn is_founding(&self) -> bool {
        self.generation == 0
    }

    /// The rank among the versions that are decided by the witnesses, one after the other. The founding ends in such a
    /// version.
    pub(crate) fn position(&self) -> (u64, u64) {
        (self.generation.max(1), self.version)
    }

    /// Whether it is a later roster of the same group, or `known` is none.
    pub(crate) fn supersedes(&self, known: Option<&Roster>) -> bool {
        known.is_none_or(|known| known.group == self.group && known.rank() < self.rank())
    }

    /// The next version, without changes.
    pub(crate) fn next(&self) -> Roster {
        Roster { version: self.version + 1, ..self.clone() }
    }

    /// This proposal with its version raised to about the wall clock, so that it outranks earlier decisions that a
    /// rolled-back witness has forgotten (rule 22). It rises by whole steps, so its last digits still count decisions.
    pub(crate) fn dated(self, unix_ms: u64) -> Roster {
        let steps = unix_ms.min(LARGEST / 2).saturating_sub(self.version) / VERSION_STEP;
        Roster { version: self.version + steps.max(1) * VERSION_STEP, ..self }
    }

    /// Whether this is the version after `before`, dated or not.
    pub(crate) fn follows(&self, before: &Roster) -> bool {
        let distance = self.version.saturating_sub(before.version);
        self.position().0 == before.position().0 && distance % VERSION_STEP == 1
    }
}

impl fmt::Display for Roster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Roster { group, generation, version, reign, primary, timeout_ms, .. } = self;
        let members: Vec<String> = self.members.iter().map(CopyId::to_string).collect();
        let witnesses: Vec<String> = self.witnesses.iter().map(|seat| format!("{}={}", seat.name, seat.id)).collect();
        let (members, witnesses) = (members.join(","), witnesses.join(","));
        let mode = if self.is_active { "on" } else { "off" };
        write!(f, "{group}/{generation}/{version}/{reign}/{primary}/{timeout_ms}/{members}/{witnesses}/{mode}")
    }
}

impl FromStr for Roster {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Roster, Malformed> {
        let mut fields = Fields::of(text, '/');
        let roster = Roster {
            group: fields.value()?,
            generation: fields.value()?,
            version: fields.value()?,
            reign: fields.value()?,
            primary: fields.value()?,
            timeout_ms: fields.value()?,
            members: list(fields.word()?, MOST_MEMBERS, str::parse)?,
            witnesses: list(fields.word()?, MOST_WITNESSES, seat)?,
            is_active: match fields.word()? {
                "on" => true,
                "off" => false,
                _ => return Err(Malformed),
            },
        };
        let is_sound = roster.members.contains(&roster.primary) && roster.generation.max(roster.version) < LARGEST;
        if is_sound { fields.end(roster) } else { Err(Malformed) }
    }
}

/// What a leader tells its replicas in the stream.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Announcement {
    pub(crate) roster: Roster,
    /// The copies that are to resign (rule 11).
    pub(crate) resign: BTreeSet<CopyId>,
}

impl fmt::Display for Announcement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let copies: Vec<String> = self.resign.iter().map(CopyId::to_string).collect();
        if copies.is_empty() { self.roster.fmt(f) } else { write!(f, "{} resign {}", self.roster, copies.join(",")) }
    }
}

impl FromStr for Announcement {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Announcement, Malformed> {
        let (roster, copies) = text.split_once(" resign ").unwrap_or((text, ""));
        Ok(Announcement { roster: roster.parse()?, resign: list(copies, MOST_MEMBERS, str::parse)? })
    }
}

fn seat(text: &str) -> Result<Seat, Malformed> {
    let (name, id) = text.split_once('=').filter(|(name, _)| is_name(name)).ok_or(Malformed)?;
    Ok(Seat { name: name.to_owned(), id: id.parse()? })
}

fn list<T: Ord>(text: &str, most: usize, item: fn(&str) -> Result<T, Malformed>) -> Result<BTreeSet<T>, Malformed> {
    let items = text.split_terminator(',');
    if items.clone().count() > most { Err(Malformed) } else { items.map(item).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dated_version_is_recognized_as_the_next_one() {
        let id = "0123456789abcdef";
        let roster: Roster = format!("{id}/1/7/{id}/{id}/1000/{id}//on").parse().unwrap();
        for unix_ms in [0, 1_800_000_000_123, u64::MAX] {
            let dated = roster.next().dated(unix_ms);
            assert!(dated.follows(&roster) && !dated.next().follows(&roster) && !roster.follows(&dated));
            assert_eq!(dated.to_string().parse().ok(), Some(dated));
        }
    }
}

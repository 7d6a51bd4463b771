//! Which copy of the data is the best one to recover from (rule 19)? The server, `doctor`, the operator and `pod-init` all ask here.
//!
//! ```text
//!   reign 1   ────────────────┬──────────────────────► A, at 500,000: its primary was replaced, and the tail was never committed
//!   reign 2                   └─────► B, at 37,000      B is better
//! ```
//!
//! An offset counts the bytes of one history, so the history comes first. A leader begins with every committed write. Data that reach
//! into its reign therefore hold all that earlier reigns have committed. Raft compares logs in the same way.
//!
//! | The first that applies | The better copy |
//! |---|---|
//! | Both have a [`LeaderEpoch`] of one group | That of the later reign, then that with the higher offset |
//! | One has no keys | The other |
//! | Their replication IDs show that one is a prefix of the other | The longer one |
//! | One is a member of the newest roster that either knows | That one |
//! | Otherwise | Unknown |
//!
//! The later rows serve asynchronous groups, and directories that were wiped or restored from a backup.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use journal::{History, Relation, ReplOffset};

use crate::guesses;
use crate::id::{CopyId, GroupId, Reign};
use crate::roster::Roster;
use crate::text::{Fields, Malformed, Optional};
use crate::weaken::{Rule, is_weak};

/// A reign, and its place among the others: `group/generation/version/reign`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderEpoch {
    pub(crate) group: GroupId,
    /// Of any one roster of the reign.
    pub(crate) rank: (u64, u64),
    pub(crate) reign: Reign,
}

impl LeaderEpoch {
    pub(crate) fn of(roster: &Roster) -> LeaderEpoch {
        LeaderEpoch { group: roster.group, rank: roster.rank(), reign: roster.reign }
    }
}

/// What a server knows about its data apart from the roster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Contents {
    pub has_keys: bool,
    /// Its replication IDs, if they are known.
    pub history: Option<Box<History>>,
}

/// What a copy is ranked by. The default is a server without data.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CopyInfo {
    /// The reign in which its data end, if that is known.
    pub epoch: Option<LeaderEpoch>,
    pub offset: u64,
    pub(crate) contents: Contents,
    /// The rank of the newest roster that it knows.
    pub(crate) roster: (u64, u64),
    pub(crate) is_member: bool,
}

impl CopyInfo {
    /// From the `INFO` of Rubellite, Redis or Valkey: its fields by name, and its number of keys.
    pub fn from_info<'a>(field: impl Fn(&str) -> Option<&'a str>, keys: u64) -> CopyInfo {
        let number = |name: &str| field(name)?.parse::<u64>().ok();
        let offset = number("durability_data_offset").or(number("master_repl_offset")).unwrap_or(0);
        let text = |name: &str| field(name).map(str::as_bytes);
        let former = text("master_replid2").zip(number("second_repl_offset").map(|next| next.saturating_sub(1)));
        let guess = || guesses::history(text("master_replid")?, former);
        let history = text("master_repl_history").and_then(History::parse).or_else(guess);
        // After a power failure, the AOF continues the former history beyond its last checkpoint.
        let is_unverified = field("master_repl_origin") == Some("unverified");
        let history = history.and_then(History::previous).filter(|_| is_unverified).or(history).map(Box::new);
        CopyInfo {
            epoch: field("durability_history").and_then(|text| text.parse().ok()),
            offset,
            contents: Contents { has_keys: keys > 0, history },
            roster: number("durability_generation").zip(number("durability_version")).unwrap_or_default(),
            is_member: field("durability_member") == Some("1"),
        }
    }

    /// Whether this copy is known to be better.
    pub fn outranks(&self, other: &CopyInfo) -> bool {
        compare(self, other) == Some(Ordering::Greater)
    }

    /// Whether its data are known to end in a later reign. It then has every committed write of `other`, whatever their offsets.
    pub(crate) fn is_of_later_reign(&self, other: &CopyInfo) -> bool {
        self.epoch.zip(other.epoch).is_some_and(|(a, b)| a.group == b.group && a.reign != b.reign && a.rank > b.rank)
    }

    /// How its log relates to that of `other`.
    fn relation(&self, other: &CopyInfo) -> Relation {
        let (Some(own), Some(theirs)) = (&self.contents.history, &other.contents.history) else {
            return Relation::Unknown;
        };
        own.compare(ReplOffset(self.offset), theirs, ReplOffset(other.offset))
    }
}

/// `None` if neither is known to be as good as the other.
fn compare(a: &CopyInfo, b: &CopyInfo) -> Option<Ordering> {
    let by_offset = Some(a.offset.cmp(&b.offset));
    let epochs = a.epoch.zip(b.epoch);
    match epochs.filter(|(a, b)| a.group == b.group) {
        _ if is_weak(Rule::Rank) => by_offset,
        Some((a, b)) if a.reign == b.reign => by_offset,
        Some((a, b)) => Some(a.rank.cmp(&b.rank)).filter(|order| order.is_ne()),
        None if !a.contents.has_keys || !b.contents.has_keys => Some(a.contents.has_keys.cmp(&b.contents.has_keys)),
        None if matches!(a.relation(b), Relation::Same | Relation::Behind | Relation::Ahead) => by_offset,
        None if epochs.is_some() => None,
        None => match (a.is_member && a.roster >= b.roster, b.is_member && b.roster >= a.roster) {
            (true, true) => by_offset,
            (false, false) => None,
            (a, b) => Some(a.cmp(&b)),
        },
    }
}

/// The copy that is at least as good as every other, or `None` if no copy is known to be. Of equal ones it is a member, and then the last.
pub fn best_copy<T>(copies: impl IntoIterator<Item = (T, CopyInfo)>) -> Option<T> {
    let (names, infos): (Vec<T>, Vec<CopyInfo>) = copies.into_iter().unzip();
    let is_best = |at: usize| {
        let mut others = infos.iter().enumerate().filter(|(other, _)| *other != at);
        others.all(|(_, other)| compare(&infos[at], other).is_some_and(Ordering::is_ge))
    };
    let best = (0..infos.len()).filter(|at| is_best(*at)).max_by_key(|at| (infos[*at].is_member, infos[*at].offset))?;
    names.into_iter().nth(best)
}

/// What a server reports to the others of its group. Only 0.9.0 needs the three fields before the chain, and later
/// releases may append fields.
///
/// ```text
///   <copy> <former copy> <may resume> <epoch> <offset> <generation> <version> <is member> <has keys> <replid> <replid2> <its last offset> <chain>
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    pub(crate) copy: CopyId,
    pub(crate) former: Option<CopyId>,
    /// Its settings let it become the primary in an automatic recovery.
    pub(crate) may_resume: bool,
    pub(crate) info: CopyInfo,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CopyInfo { epoch, offset, contents, roster: (generation, version), is_member } = &self.info;
        let (former, epoch) = (Optional(self.former.as_ref()), Optional(epoch.as_ref()));
        let history = contents.history.as_deref();
        let (id, (former_id, fork)) = (history.map(|it| it.id.to_string()), history.and_then(History::second).unzip());
        let (former_id, fork) = (Optional(former_id.as_ref()), Optional(fork.as_ref()));
        write!(f, "{} {former} {} {epoch} {offset} {generation} {version} {is_member} ", self.copy, self.may_resume)?;
        write!(f, "{} {} {former_id} {fork} {}", contents.has_keys, id.unwrap_or_default(), Optional(history))
    }
}

impl FromStr for Report {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Report, Malformed> {
        let mut fields = Fields::of(text, ' ');
        let (copy, former, may_resume) = (fields.value()?, fields.optional()?, fields.value()?);
        let (epoch, offset) = (fields.optional()?, fields.value()?);
        let (roster, is_member) = ((fields.value()?, fields.value()?), fields.value()?);
        let (has_keys, _id, _former_id, _fork) = (fields.value()?, fields.word()?, fields.word()?, fields.word()?);
        let history = fields.word().ok().and_then(|chain| History::parse(chain.as_bytes()));
        let contents = Contents { has_keys, history: history.map(Box::new) };
        Ok(Report { copy, former, may_resume, info: CopyInfo { epoch, offset, contents, roster, is_member } })
    }
}

impl fmt::Display for LeaderEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}/{}", self.group, self.rank.0, self.rank.1, self.reign)
    }
}

impl FromStr for LeaderEpoch {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<LeaderEpoch, Malformed> {
        let mut fields = Fields::of(text, '/');
        let (group, rank, reign) = (fields.value()?, (fields.value()?, fields.value()?), fields.value()?);
        fields.end(LeaderEpoch { group, rank, reign })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A copy with keys, unless it says `empty`.
    fn copy(offset: u64, fields: &str) -> CopyInfo {
        let mut text = format!("{fields} master_repl_offset:{offset}");
        for (name, digit) in [(":x", "a"), (":y", "b"), (":z", "c"), (",x", "a"), (",y", "b")] {
            text = text.replace(name, &format!("{}{}", &name[..1], digit.repeat(40)));
        }
        let field = |name: &str| text.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix(':'));
        CopyInfo::from_info(field, u64::from(!fields.contains("empty")))
    }

    #[test]
    fn the_history_comes_before_the_offset() {
        let member = |version: u8| format!("durability_member:1 durability_generation:1 durability_version:{version}");
        let (first, second) = ("durability_history:a/1/2/1", "durability_history:a/1/5/2");
        let restarted = "master_replid:z master_replid2:x second_repl_offset:401";
        for (better, worse) in [
            (copy(37, second), copy(500, &format!("{first} {}", member(4)))),
            (copy(37, &format!("{second} empty")), copy(500, first)),
            (copy(37, "durability_history:a/9/1/3"), copy(500, second)),
            // A dropped replica, and a member whose directory was restored.
            (copy(500, first), copy(37, &format!("durability_history:a/1/3/1 {}", member(9)))),
            (copy(37, first), copy(500, "empty")),
            (copy(37, first), copy(500, "durability_history:b/1/9/3 empty")),
            (
                copy(500, "master_repl_history:z,y:450,x:400"),
                copy(400, &format!("master_repl_history:x {}", member(9))),
            ),
            // Servers that report no history.
            (copy(500, "master_replid:x"), copy(400, &format!("{restarted} {}", member(9)))),
            (copy(500, "master_replid:x"), copy(450, &format!("{restarted} master_repl_origin:unverified"))),
            (copy(500, "master_replid:x"), copy(9000, &format!("{restarted} durability_data_offset:400"))),
            (copy(500, restarted), copy(400, "master_replid:x")),
            (copy(500, "master_replid:z"), copy(400, restarted)),
            (copy(37, &member(5)), copy(500, &member(4))),
            (copy(500, &member(5)), copy(37, &member(5))),
        ] {
            assert!(better.outranks(&worse) && !worse.outranks(&better), "{better:?} {worse:?}");
            assert_eq!(best_copy([(true, better.clone()), (false, worse.clone())]), Some(true));
            assert_eq!(best_copy([(false, worse), (true, better)]), Some(true));
        }
    }

    #[test]
    fn a_report_survives_its_text() {
        let info = copy(500, "master_repl_history:z,y:450,x:400");
        let report = Report { copy: "1".parse().unwrap(), former: None, may_resume: true, info };
        assert_eq!(report.to_string().parse(), Ok(report));
    }

    #[test]
    fn histories_that_cannot_be_ordered_are_not_ranked() {
        let unaware = "durability_member:1 durability_generation:1 durability_version:3";
        for (one, other) in [
            ("master_replid:x", "master_replid:y"),
            ("master_replid:z master_replid2:x second_repl_offset:11", "master_replid:x"),
            ("durability_history:a/1/2/1", "durability_history:b/1/5/2"),
            ("durability_history:a/1/2/1", "master_replid:y"),
            (unaware, "durability_generation:1 durability_version:5"),
        ] {
            assert_eq!(best_copy([((), copy(500, one)), ((), copy(37, other))]), None, "{one}, {other}");
            assert_eq!(best_copy([((), copy(500, one))]), Some(()));
        }
    }
}

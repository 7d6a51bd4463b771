//! The replication history of a log: the chain of its replication IDs, and the comparison of two logs.
//!
//! Two servers may both be at offset 1,000 with different bytes before it. A replication ID and an offset together are unique,
//! because only one process ever writes under an ID. So a server takes a new ID when it is promoted, or restarts as a primary.
//!
//! ```text
//!   A ──────────► 5,000 ─ ─ ─►            a former primary may have more of A
//!                   └─ B ──► 7,000
//!                              └─ C ──►   as text: C,B:7000,A:5000
//! ```
//!
//! Only the creator of an ID knows where it forks. A replica that is not sent its primary's chain knows only where it resumed,
//! which is at or before the fork (`A~4000`). That is enough to continue a stream, but never to cut a log.

use newtypes::ReplOffset;
use std::fmt;

/// The name of a history: forty hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ReplId([u8; 40]);

impl ReplId {
    /// What INFO shows for a second id that is not there.
    pub const NONE: ReplId = ReplId([b'0'; 40]);

    /// An id from twenty random bytes.
    pub fn from_entropy(entropy: [u8; 20]) -> Self {
        ReplId(structures::number::hex(&entropy))
    }

    /// An id as a peer writes it: forty hexadecimal digits of either case.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let hex: [u8; 40] = text.try_into().ok()?;
        hex.iter().all(u8::is_ascii_hexdigit).then(|| ReplId(hex.map(|digit| digit.to_ascii_lowercase())))
    }

    /// A copy of the digits.
    pub fn digits(&self) -> [u8; 40] {
        self.0
    }

    /// The digits.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for ReplId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|&digit| write!(f, "{}", char::from(digit)))
    }
}

impl fmt::Debug for ReplId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReplId({self})")
    }
}

/// How many former IDs a history keeps. A server that has missed more failovers needs a full sync.
const MAX_FORKS: usize = 15;

/// Where a log leaves a former replication ID.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Fork {
    id: ReplId,
    at: ReplOffset,
    /// Otherwise the fork may be later.
    is_exact: bool,
}

/// The chain of a log's replication IDs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct History {
    /// The current ID.
    pub id: ReplId,
    /// Newest first. On a replica that is catching up, they may lie beyond the end of the log.
    forks: [Option<Fork>; MAX_FORKS],
}

/// How one log relates to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Relation {
    /// They have the same bytes.
    Same,
    /// It is a prefix of the other.
    Behind,
    /// The other is a prefix of it.
    Ahead,
    /// They are the same up to this offset, and each has bytes of its own after it.
    Diverged(ReplOffset),
    /// They have no ID in common, or the fork is not known exactly.
    Unknown,
}

impl History {
    /// A history without former IDs.
    pub fn new(id: ReplId) -> Self {
        History { id, forks: [None; MAX_FORKS] }
    }

    /// The previous ID, and the last offset that it shares with the current one: `master_replid2` in `INFO`.
    pub fn second(&self) -> Option<(ReplId, ReplOffset)> {
        self.forks[0].map(|fork| (fork.id, fork.at))
    }

    /// The history before the current ID.
    pub fn previous(mut self) -> Option<History> {
        self.id = self.forks[0].take()?.id;
        self.forks.rotate_left(1);
        Some(self)
    }

    /// The ID under which the last byte of a log that ends at `end` was written.
    pub fn last_written(&self, end: ReplOffset) -> ReplId {
        self.forks.iter().flatten().rfind(|fork| fork.at >= end).map_or(self.id, |fork| fork.id)
    }

    /// Whether this is the current ID or a former one.
    pub fn includes(&self, id: &ReplId) -> bool {
        self.covers(id, ReplOffset(0))
    }

    /// Continues under an ID that this server has created at `at`, the end of its log.
    pub fn shift(&mut self, id: ReplId, at: ReplOffset) {
        self.push(id, at, true);
    }

    /// Continues under an ID that another server has created, at `at` or later.
    pub fn follow(&mut self, id: ReplId, at: ReplOffset) {
        self.push(id, at, false);
    }

    fn push(&mut self, id: ReplId, at: ReplOffset, is_exact: bool) {
        self.forks.rotate_right(1);
        self.forks[0] = Some(Fork { id: std::mem::replace(&mut self.id, id), at, is_exact });
        // The log will not reach the later forks of a chain that it had copied.
        for fork in self.forks.iter_mut().flatten().filter(|fork| fork.at >= at) {
            fork.is_exact = is_exact;
            fork.at = at;
        }
    }

    /// The history of the log's first `end` bytes: without the IDs that begin later.
    pub fn up_to(mut self, end: ReplOffset) -> Self {
        while let Some(fork) = self.forks[0].take_if(|fork| fork.at > end) {
            self.id = fork.id;
            self.forks.rotate_left(1);
        }
        self
    }

    /// Whether a log that has `id` up to `from` has the same bytes as this one.
    pub fn covers(&self, id: &ReplId, from: ReplOffset) -> bool {
        *id == self.id || self.forks.iter().flatten().any(|fork| fork.id == *id && from <= fork.at)
    }

    /// How a log with this history that ends at `end` relates to another.
    pub fn compare(&self, end: ReplOffset, other: &History, other_end: ReplOffset) -> Relation {
        let shared = self.ends(end).filter_map(|own| {
            let theirs = other.ends(other_end).find(|theirs| theirs.id == own.id)?;
            let at = own.at.min(theirs.at);
            Some((at, [own, theirs].iter().all(|fork| fork.is_exact || fork.at > at)))
        });
        // The newest common ID decides between equal offsets.
        match shared.reduce(|best, next| if next.0 > best.0 { next } else { best }) {
            Some((at, _)) if at == end && at == other_end => Relation::Same,
            Some((at, _)) if at == end => Relation::Behind,
            Some((at, _)) if at == other_end => Relation::Ahead,
            Some((at, true)) => Relation::Diverged(at),
            _ => Relation::Unknown,
        }
    }

    /// How far a log that ends at `end` has each of its IDs, newest first.
    fn ends(&self, end: ReplOffset) -> impl Iterator<Item = Fork> {
        let former = self.forks.iter().flatten().map(move |fork| Fork { at: fork.at.min(end), ..*fork });
        [Fork { id: self.id, at: end, is_exact: true }].into_iter().chain(former)
    }

    /// Reads what `Display` writes. Forks beyond the limit are ignored.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let mut words = text.split(|byte| *byte == b',');
        let mut history = History::new(ReplId::parse(words.next()?)?);
        // An offset must leave room for what is appended later.
        let mut limit = 1 << 62;
        for (slot, word) in history.forks.iter_mut().zip(words) {
            let (id, [mark @ (b':' | b'~'), digits @ ..]) = word.split_at_checked(40)? else { return None };
            limit = std::str::from_utf8(digits).ok()?.parse().ok().filter(|at| *at <= limit)?;
            *slot = Some(Fork { id: ReplId::parse(id)?, at: ReplOffset(limit), is_exact: *mark == b':' });
        }
        Some(history)
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        let mut forks = self.forks.iter().flatten();
        forks.try_for_each(|fork| write!(f, ",{}{}{}", fork.id, if fork.is_exact { ':' } else { '~' }, fork.at.0))
    }
}

impl fmt::Debug for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "History({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::Relation::*;
    use super::*;

    /// A history in which each letter stands for an ID.
    fn history(text: &str) -> History {
        let long: String =
            text.chars().map(|it| it.to_string().repeat(if it.is_alphabetic() { 40 } else { 1 })).collect();
        let history = History::parse(long.as_bytes()).expect("a history");
        assert_eq!(history.to_string(), long);
        history
    }

    #[test]
    fn ids_are_forty_hex_digits() {
        let id = ReplId::from_entropy([0xab; 20]);
        assert_eq!(id.as_bytes(), b"ab".repeat(20));
        assert_eq!(ReplId::parse(&b"AB".repeat(20)), Some(id));
        assert_eq!(ReplId::parse(b"?"), None);
        assert_eq!(ReplId::parse(&[b'g'; 40]), None);
        assert_eq!(id.to_string(), "ab".repeat(20));
    }

    #[test]
    fn a_former_id_is_valid_up_to_its_fork_until_the_chain_is_full() {
        let (mut chain, a) = (history("a"), history("a").id);
        for number in 0..MAX_FORKS as u8 {
            chain.shift(ReplId::from_entropy([number; 20]), ReplOffset(50 + u64::from(number)));
            assert!(chain.covers(&a, ReplOffset(50)) && !chain.covers(&a, ReplOffset(51)));
        }
        chain.shift(history("b").id, ReplOffset(99));
        assert!(!chain.covers(&a, ReplOffset(1)));
    }

    #[test]
    fn a_replica_that_is_promoted_before_a_copied_fork_never_reaches_it() {
        let mut chain = history("b,a:100");
        chain.shift(history("c").id, ReplOffset(50));
        assert_eq!(chain, history("c,b:50,a:50"));
    }

    #[test]
    fn logs_are_compared_by_their_last_common_byte() {
        for (one, end, other, other_end, relation) in [
            ("a", 70, "a", 70, Same),
            ("b,a:70", 70, "c,a:70", 70, Same),
            ("a", 100, "c,b:120,a:100", 130, Behind),
            ("b,a:100", 50, "a", 120, Behind),
            ("a", 40, "b,a~50", 150, Behind),
            ("a", 120, "b,a:100", 150, Diverged(ReplOffset(100))),
            ("c,b:120,a~10", 125, "d,b:130", 140, Diverged(ReplOffset(120))),
            ("b,a:50", 90, "c,a~70", 90, Diverged(ReplOffset(50))),
            ("a", 120, "b,a~50", 150, Unknown),
            ("a", 0, "b", 0, Unknown),
        ] {
            let (one, end, other, other_end) = (history(one), ReplOffset(end), history(other), ReplOffset(other_end));
            assert_eq!(one.compare(end, &other, other_end), relation, "{one} and {other}");
            assert_eq!(other.compare(other_end, &one, end), if relation == Behind { Ahead } else { relation });
        }
    }

    #[test]
    fn a_malformed_chain_is_no_history() {
        let id = "a".repeat(40);
        for rest in [",", ",ID", ",ID:", ",ID=5", ",ID:5,ID:6", ",ID:18446744073709551615"] {
            assert_eq!(History::parse(format!("{id}{}", rest.replace("ID", &id)).as_bytes()), None, "{rest}");
        }
    }
}

//! Tags of removed passwords and deleted users, which an edited file must not restore.
//!
//! The value carries the latest [`REMEMBERED`] tags, for nodes that were down. Each node collects more in its baseline.

use std::collections::BTreeSet;

use acl::{Declared, Kind};
use structures::crc64::crc64;

use super::value::{REMEMBERED, Value};

/// How many tags a node keeps.
const KEPT: usize = 4096;

/// Added to the tag of a `member-password` in a baseline. The tags of users do not displace such a one.
pub(super) const LASTING: u64 = 1 << 40;

/// 32 bits, which are too few to confirm a guess among many. `hash` is hexadecimal.
pub(super) fn password_tag(user: &[u8], hash: &[u8]) -> u64 {
    crc64(crc64(0, user), hash) >> 32
}

pub(super) fn user_tag(user: &[u8]) -> u64 {
    password_tag(user, b" deleted")
}

/// The tags of the passwords that a user has with these `rules`, and lacks with the `other` ones.
pub(super) fn extra_passwords(name: &[u8], rules: &[Vec<u8>], other: &[Vec<u8>]) -> Vec<u64> {
    let hashes = rules.iter().filter_map(|rule| rule.strip_prefix(b"#").filter(|_| !other.contains(rule)));
    hashes.map(|hash| password_tag(name, hash)).collect()
}

/// What a change of one user's rules retires. A user without rules does not exist. A deleted role may return, because it
/// admits no client.
pub(super) fn by_change(name: &[u8], old: &[Vec<u8>], new: &[Vec<u8>]) -> Vec<u64> {
    let deleted = (new.is_empty() && !old.is_empty() && Kind::split(name).0 == Kind::User).then(|| user_tag(name));
    deleted.into_iter().chain(extra_passwords(name, old, new)).collect()
}

/// What the step from the `old` users to those of a value retires.
pub(super) fn between(old: &[Declared], new: &Value) -> Vec<u64> {
    let old = old.iter().filter(|_| !new.users.is_empty());
    old.flat_map(|user| by_change(&user.name, &user.rules, new.rules_of(&user.name))).collect()
}

/// Adds those tags to the value.
pub(super) fn record(old: &[Declared], new: &mut Value) {
    let tags = between(old, new);
    new.retired.splice(..0, tags);
    new.retired.truncate(REMEMBERED);
}

/// The tags that one node knows, oldest first.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Retired(pub Vec<u64>);

impl Retired {
    pub fn has(&self, tag: u64) -> bool {
        self.0.iter().any(|known| known & !LASTING == tag)
    }

    pub fn add(&mut self, tags: impl IntoIterator<Item = u64>) {
        let mut known = BTreeSet::from_iter(self.0.iter().copied());
        self.0.extend(tags.into_iter().filter(|tag| known.insert(*tag)));
        let excess = self.0.len().saturating_sub(KEPT);
        self.0.extract_if(.., |tag| *tag & LASTING == 0).take(excess).for_each(drop);
        self.0.drain(..self.0.len().saturating_sub(KEPT));
    }

    pub fn remove(&mut self, tag: u64) {
        self.0.retain(|known| known & !LASTING != tag);
    }

    /// Whether a value still lists all that its last `changes` have retired.
    pub fn can_catch_up(&self, value: &Value, changes: u64) -> bool {
        value.tags_deletions(changes) && value.retired.get(REMEMBERED - 1).is_none_or(|oldest| self.has(*oldest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tags_of_users_do_not_displace_a_lasting_one() {
        let mut retired = Retired::default();
        retired.add([1, 2 | LASTING]);
        retired.add(10..10 + 2 * KEPT as u64);
        assert_eq!((retired.has(1), retired.has(2), retired.0.len()), (false, true, KEPT));
        retired.remove(2);
        assert!(!retired.has(2));
    }
}

//! The lines of `ACL LIST`, kept in a form that can be compared but does not help to guess a password.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

/// Replaces each password hash by a digest under a key that only this process has.
pub(crate) fn mask(line: &[u8]) -> String {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    let line = String::from_utf8_lossy(line);
    let mask = |(at, word): (usize, &str)| match at > 1 && word.starts_with('#') {
        true => format!("#{:016x}", KEY.hash_one(word)),
        false => word.to_owned(),
    };
    line.split(' ').enumerate().map(mask).collect::<Vec<_>>().join(" ")
}

/// Rules that only some versions list, or that do not limit what a client may do.
const IMPLIED: [&str; 5] = ["sanitize-payload", "skip-sanitize-payload", "alldbs", "resetchannels", "off"];

pub(crate) struct User<'a> {
    pub name: &'a str,
    pub is_on: bool,
    pub is_nopass: bool,
    pub passwords: BTreeSet<&'a str>,
    /// The rules for keys, channels and commands, in their order.
    pub permissions: Vec<&'a str>,
}

impl<'a> User<'a> {
    pub fn parse(line: &'a str) -> Option<User<'a>> {
        let mut words = line.strip_prefix("user ")?.split(' ');
        let name = words.next()?;
        let mut user =
            User { name, is_on: false, is_nopass: false, passwords: BTreeSet::new(), permissions: Vec::new() };
        for word in words.filter(|word| !IMPLIED.contains(word)) {
            match word {
                "on" => user.is_on = true,
                "nopass" => user.is_nopass = true,
                _ if word.starts_with('#') => drop(user.passwords.insert(word)),
                _ => user.permissions.push(word),
            }
        }
        Some(user)
    }

    /// Whether both have the same rules, apart from an order that does not matter.
    pub fn has_permissions_of(&self, other: &User<'_>) -> bool {
        self.runs().eq(other.runs())
    }

    /// Neighbouring rules that all grant commands, all revoke them, or all name keys or channels can be in any order.
    fn runs(&self) -> impl Iterator<Item = BTreeSet<&str>> {
        let kind = |rule: &str| rule.chars().next().filter(|first| "+-(".contains(*first));
        self.permissions.chunk_by(move |a, b| kind(a) == kind(b)).map(|run| run.iter().copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_hidden_but_stay_comparable() {
        let line = mask(b"user #a on #8bc8-hash ~* +@all");
        assert!(line.starts_with("user #a on #") && !line.contains("8bc8-hash"), "{line}");
        assert_eq!(line, mask(b"user #a on #8bc8-hash ~* +@all"));
        assert_ne!(line, mask(b"user #a on #other ~* +@all"));
    }

    #[test]
    fn the_order_of_rules_matters_only_between_grants_and_revocations() {
        let same = |a, b| User::parse(a).unwrap().has_permissions_of(&User::parse(b).unwrap());
        assert!(same("user a on ~a ~b -@all +get +set", "user a off ~b ~a resetchannels -@all +set +get"));
        assert!(!same("user a +@all -@read +get", "user a +@all +get -@read"));
    }
}

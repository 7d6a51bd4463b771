//! The lines of `ACL LIST`, kept in a form that can be compared but does not help to guess a password.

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
}

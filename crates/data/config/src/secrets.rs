//! Keeps a rewrite from pinning a password that an included file, such as a mounted secret, is meant to control.
//!
//! A password that was set at run time must survive a restart, so a rewrite puts it behind the last `include`. There it would
//! also hide every later version of the included file. The rewrite therefore makes the line *provisional*:
//!
//! ```text
//!   include secret.conf
//!   # The next line applies until an included file changes it: 5f1c09aa3e07d2b4
//!   requirepass "set at run time"
//! ```
//!
//! The digits are a fingerprint of the included value at the server's start. The loader skips the line if an included file now has
//! another value, unless that is empty: a lost secret must not open the server. Lines that the user wrote are never provisional.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};

use crate::line::{self, Line, Place};
use crate::{directives, words};

const MARKER: &[u8] = b"# The next line applies until an included file changes it: ";

/// What a line sets: a directive's main name, or a Sentinel's option with the name of its primary.
type Key = Vec<u8>;

/// The fingerprints of the credentials in included files.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Secrets(BTreeMap<Key, String>);

impl Secrets {
    /// Records a line that has been applied.
    pub fn note(&mut self, line: &Line) {
        let Some((key, value)) = credential(&line.words).filter(|_| line.place.depth() > 0) else { return };
        if value.is_empty() {
            self.0.remove(&key);
        } else {
            self.0.insert(key, base16ct::lower::encode_string(&Sha256::digest(value)[..8]));
        }
    }

    /// Whether a line with this fingerprint in its marker has been superseded.
    pub fn supersede(&self, line: &Line, fingerprint: &[u8]) -> bool {
        credential(&line.words).and_then(|(key, _)| self.0.get(&key)).is_some_and(|now| now.as_bytes() != fingerprint)
    }

    /// Marks the credentials behind the last `include` of `new`, except those that `old` has there.
    pub fn mark(&self, old: &[u8], new: &[u8]) -> Vec<u8> {
        let own: BTreeSet<Key> = behind_includes(old).into_values().collect();
        let overriding = behind_includes(new);
        let mut text = Vec::new();
        for (number, line) in numbered(new) {
            if let Some(key) = overriding.get(&number).filter(|key| !own.contains(*key)) {
                text.extend([MARKER, self.0.get(key).map_or("none", String::as_str).as_bytes(), b"\n"].concat());
            }
            text.extend_from_slice(line);
        }
        text
    }
}

/// The fingerprint of each marker, by the number of the line that follows it.
pub(crate) fn markers(text: &[u8]) -> BTreeMap<usize, &[u8]> {
    numbered(text).filter_map(|(number, line)| Some((number + 1, words::trim(line).strip_prefix(MARKER)?))).collect()
}

/// The text without its provisional lines and their markers.
pub(crate) fn without_provisional(text: &[u8]) -> Vec<u8> {
    let markers = markers(text);
    let is_credential = |line| words::split(words::trim(line)).is_ok_and(|words| credential(&words).is_some());
    let kept = numbered(text).filter(|&(number, line)| {
        !(markers.contains_key(&(number + 1)) || markers.contains_key(&number) && is_credential(line))
    });
    kept.flat_map(|(_, line)| line).copied().collect()
}

/// The main file without the lines that its load has skipped, and without their markers. Storing this keeps a retired password
/// from returning when the included one is changed back.
pub fn without_superseded(text: &[u8], superseded: &[usize]) -> Vec<u8> {
    let kept = numbered(text).filter(|(number, _)| !superseded.contains(number) && !superseded.contains(&(number + 1)));
    kept.flat_map(|(_, line)| line).copied().collect()
}

/// Whether the `new` text of a configuration or ACL file has a credential, or a password's hash, that the `old` one lacks.
pub fn gains_secret(old: &[u8], new: &[u8]) -> bool {
    let secrets = |text: &[u8]| -> BTreeSet<Vec<u8>> {
        let lines = numbered(text).filter_map(|(_, line)| words::split(words::trim(line)).ok());
        let of_line = |words: Vec<Vec<u8>>| match words.first().is_some_and(|it| it.eq_ignore_ascii_case(b"user")) {
            true => words.into_iter().filter(|rule| matches!(rule.first(), Some(b'#' | b'>'))).collect(),
            false => Vec::from_iter(credential(&words).map(|(_, value)| value)),
        };
        lines.flat_map(of_line).filter(|secret| !secret.is_empty()).collect()
    };
    !secrets(new).is_subset(&secrets(old))
}

fn numbered(text: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    (1..).zip(text.split_inclusive(|byte| *byte == b'\n'))
}

/// The credentials behind the last `include`, by line number. Empty without an `include`.
fn behind_includes(text: &[u8]) -> BTreeMap<usize, Key> {
    let lines: Vec<Line> = line::lines(text, &Place::File).flatten().collect();
    let last = lines.iter().rposition(|line| line.is_named("include")).unwrap_or(lines.len());
    lines[last..].iter().filter_map(|line| Some((line.number, credential(&line.words)?.0))).collect()
}

fn credential(words: &[Vec<u8>]) -> Option<(Key, Vec<u8>)> {
    match words {
        [name, option, primary @ .., value] if name.eq_ignore_ascii_case(b"sentinel") => {
            let option = option.to_ascii_lowercase();
            matches!(&option[..], b"auth-pass" | b"auth-user" | b"sentinel-pass" | b"sentinel-user")
                .then(|| ([option, primary.concat()].join(&b' '), value.clone()))
        }
        [name, values @ ..] if !values.is_empty() => {
            directives::find(name).filter(|it| it.flags.sensitive).map(|it| (it.name.into(), values.join(&b' ')))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::load::{Included, Loaded, Mode, Surroundings, load};
    use crate::{Generated, Origin, Reason, rewrite, set};

    const MAIN: &[u8] = b"include secret.conf\n";

    struct Secret(&'static str);

    impl Surroundings for Secret {
        fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason> {
            Ok(vec![Included { path: path.to_vec(), text: self.0.into() }])
        }

        fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
            Ok(path.to_vec())
        }
    }

    fn start(main: &[u8], secret: &'static str) -> Loaded {
        load(main, Mode::Sentinel, &mut Secret(secret)).unwrap()
    }

    fn password(main: &[u8], secret: &'static str) -> String {
        String::from_utf8(start(main, secret).config.security.requirepass.unwrap_or_default()).unwrap()
    }

    fn rewritten(main: &[u8], secret: &'static str, password: &str) -> Vec<u8> {
        let pairs = [(&b"requirepass"[..], password.as_bytes())];
        let config = set(&start(main, secret).config, &pairs, Origin::default()).unwrap().config;
        rewrite(main, &config, &[], Mode::Sentinel, false)
    }

    #[test]
    fn a_password_set_at_run_time_lasts_until_the_included_one_changes() {
        for secret in ["requirepass first", ""] {
            let main = rewritten(&rewritten(MAIN, secret, "second"), secret, "second");
            for unchanged in [secret, "maxclients 7", "requirepass \"\""] {
                assert_eq!(password(&main, unchanged), "second");
            }
            assert_eq!(password(&main, "requirepass third"), "third");
            let pruned = super::without_superseded(&main, &start(&main, "requirepass third").superseded);
            assert_eq!(password(&pruned, secret), password(MAIN, secret));
            let cleaned = String::from_utf8(rewritten(&main, "requirepass third", "third")).unwrap();
            assert!(!cleaned.contains("requirepass") && !cleaned.contains("next line"), "{cleaned}");
        }
    }

    #[test]
    fn a_bad_member_password_is_not_shown() {
        for line in ["member-password hidden b c", "MEMBER-PASSWORD \"hidden"] {
            let message = load(line.as_bytes(), Mode::Server, &mut Secret("")).unwrap_err().message("0");
            assert!(message.to_lowercase().contains("member-password") && !message.contains("hidden"), "{message}");
        }
    }

    #[test]
    fn a_line_of_the_user_keeps_overriding() {
        let main = rewritten(b"include secret.conf\nrequirepass mine\n", "requirepass first", "second");
        assert_eq!(password(&main, "requirepass third"), "second");
    }

    #[test]
    fn the_passwords_of_a_sentinel_follow_the_same_rule() {
        const FIRST: &str = "sentinel auth-pass m first";
        let lines = vec![b"sentinel auth-pass m second".to_vec()];
        let generated = [Generated { option: b"sentinel auth-pass".to_vec(), lines }];
        let main = rewrite(MAIN, &start(MAIN, FIRST).config, &generated, Mode::Sentinel, false);
        let last = |secret| start(&main, secret).sentinel.pop().unwrap().words.pop().unwrap();
        assert_eq!(last(FIRST), b"second");
        assert_eq!(last("sentinel auth-pass other third"), b"second");
        assert_eq!(last("sentinel auth-pass m third"), b"third");
    }
}

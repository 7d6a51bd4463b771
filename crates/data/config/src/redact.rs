//! What may be shown of a refused line. Such a line is malformed, so its secret need not be where the grammar has it.

use crate::change::is_sensitive;
use crate::{directives, suggest};

/// What stands in the place of a secret.
pub const REDACTED: &[u8] = b"(redacted)";

/// Whether a value is a URL that may have a password.
pub fn has_userinfo(value: &[u8]) -> bool {
    value.windows(3).position(|part| part == b"://").is_some_and(|at| value[at..].contains(&b'@'))
}

/// The line up to where a secret may begin.
pub(crate) fn line(text: &[u8]) -> Vec<u8> {
    match secret_start(text).filter(|at| *at < text.len()) {
        Some(0) => REDACTED.to_vec(),
        Some(at) => [&text[..at], b" ", REDACTED].concat(),
        None => text.to_vec(),
    }
}

fn secret_start(text: &[u8]) -> Option<usize> {
    // Each word with its end. Any punctuation separates, as in `masterauth=...`.
    let parts = text.split(|byte| !byte.is_ascii_alphanumeric() && !b"-_.".contains(byte));
    let parts = parts.scan(0, |next, part| {
        *next += part.len() + 1;
        Some((*next - 1, part[part.iter().take_while(|byte| **byte == b'-').count()..].to_ascii_lowercase()))
    });
    let mut words = parts.filter(|(_, word)| !word.is_empty());
    let (end, name) = words.next()?;
    let is_known = suggest::nearest(&name).is_some() || matches!(&name[..], b"sentinel" | b"loadmodule");
    if is_sensitive(&name) || matches!(suggest::nearest(&name), Some("user" | "role")) {
        return Some(end);
    }
    if !is_known && !text.get(end).map_or(name.iter().all(u8::is_ascii_alphabetic), |next| b" \t=:".contains(next)) {
        // It may be a password on a line of its own.
        return Some(0);
    }
    let is_plain = |word: &[u8]| matches!(word, b"yes" | b"no" | [b'0'..=b'9']);
    if !is_known && !words.clone().all(|(_, word)| is_plain(&word)) {
        return Some(end);
    }
    // A flag without a value takes the next flag for it, and the line goes on with that one's value.
    let precedes_secret = |word: &[u8]| {
        directives::find(word).is_some_and(|it| it.flags.sensitive)
            || name == b"sentinel" && word.windows(4).any(|part| matches!(part, b"auth" | b"pass"))
    };
    has_userinfo(text).then_some(end).or_else(|| Some(words.find(|(_, word)| precedes_secret(word))?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_ends_where_a_secret_may_begin() {
        for (text, shown) in [
            ("requirepass hunter2 # since March", "requirepass"),
            ("MASTERAUTH=hunter2", "MASTERAUTH"),
            ("\"requirepass\" \"hunter2", "\"requirepass"),
            ("requirepas hunter2", "requirepas"),
            ("password: hunter2", "password"),
            ("user app on >hunter2 +@al", "user"),
            ("uesr app on >hunter2", "uesr"),
            ("sentinel auth-pass hunter2", "sentinel auth-pass"),
            ("maxmemory \"--requirepass\" \"hunter2\"", "maxmemory \"--requirepass"),
            ("replicaof redis://:hunter2@db", "replicaof"),
        ] {
            assert_eq!(String::from_utf8(line(text.as_bytes())).unwrap(), format!("{shown} (redacted)"));
        }
        for text in ["hunter2", "requirepasshunter2", "hunter!two"] {
            assert_eq!(line(text.as_bytes()), b"(redacted)");
        }
        for text in ["requirepass", "maxmemry 1gb", "dir /home/user/x y", "bogus yes", "sentinel monitor m", "\""] {
            assert_eq!(line(text.as_bytes()), text.as_bytes());
        }
    }

    #[test]
    fn the_flag_hides_every_sensitive_directive() {
        for name in directives::all().filter(|it| it.flags.sensitive).flat_map(|it| it.names()) {
            assert_eq!(line(format!("{name} a b c").as_bytes()), format!("{name} (redacted)").as_bytes());
        }
    }
}

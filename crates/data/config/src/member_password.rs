//! The two words of a `member-password` line.
//!
//! The directive takes the new and the previous password, so the `=` of an INI file, a remark, or half of a passphrase
//! would be a password with all rights. The first two are ignored unless they are in quotes, and two short words are
//! refused outside a rotation. No message shows a word, since it may be a password.

use crate::line::{self, Line, Place};
use crate::words;

pub(crate) const NAME: &str = "member-password";
/// Why [a passphrase](may_be_passphrase) is refused.
pub const PASSPHRASE: &str = "each of its two words would log in alone. Use one password without spaces. Two need 16 \
                              characters each, unless CONFIG SET adds a new password to the present one";
/// A word of this many characters is taken for a password, even if it begins with `#`.
const LONG: usize = 16;

/// Whether a value has two words, of which one is short.
pub fn may_be_passphrase(value: &[u8]) -> bool {
    value.contains(&b' ') && split(value).any(is_short)
}

/// Whether `CONFIG SET` may go from the `present` value to the `next`: two short words must include a present password.
pub fn may_follow(present: &[u8], next: &[u8]) -> bool {
    !may_be_passphrase(next) || split(next).any(|word| split(present).any(|known| known == word))
}

/// A value as it is saved in a file. Quotes around each word show the next start that the two are a rotation.
pub fn written(value: &[u8]) -> Vec<u8> {
    let quoted = |word| {
        let mut text = Vec::new();
        words::quote(&mut text, word);
        text
    };
    Vec::from_iter(split(value).map(quoted)).join(&b' ')
}

/// Whether a line has quotes around each word, as [`written`] puts them.
pub(crate) fn is_saved_rotation(line: &Line) -> bool {
    let is_quoted = |word: &[u8]| matches!(word, [b'"', .., b'"'] | [b'\'', .., b'\'']);
    match &line.words[..] {
        [_, both] => split(both).all(is_quoted),
        // The quotes of the arguments are not the user's.
        _ => line.place != Place::Arguments && split(&line.text).skip(1).all(is_quoted),
    }
}

fn split(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| matches!(byte, b' ' | b'\t')).filter(|word| !word.is_empty())
}

fn is_short(word: &[u8]) -> bool {
    String::from_utf8_lossy(word).chars().count() < LONG
}

/// The value that the last `member-password` line of a file gives.
pub fn in_file(text: &[u8]) -> Option<Vec<u8>> {
    let mut line = line::lines(text, &Place::File).flatten().filter(|line| line.is_named(NAME)).last()?;
    drop_stray_word(&mut line);
    line.words.retain(|word| !word.is_empty());
    Some(line.words[1..].join(&b' ')).filter(|value| !value.is_empty())
}

/// Removes the stray word of a `member-password` line, and returns a warning if there was one.
pub(crate) fn drop_stray_word(line: &mut Line) -> Option<String> {
    let [_, first, second] = &line.words[..] else { return None };
    if !line.is_named(NAME) {
        return None;
    }
    let written = Vec::from_iter(line.text.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()));
    // The quotes of the arguments are not the user's.
    let is_bare = |word: &[u8], written: Option<&&[u8]>| {
        !word.is_empty() && (line.place == Place::Arguments || written == Some(&word))
    };
    let at = match (
        is_bare(first, written.get(1)) && is_punctuation(first),
        is_bare(second, written.last()) && (is_punctuation(second) || second.starts_with(b"#") && is_short(second)),
    ) {
        (false, false) => return None,
        (true, true) if first.len() > second.len() => 2,
        (true, _) => 1,
        (false, true) => 2,
    };
    let why = if is_punctuation(&line.words.remove(at)) { "has no letter or digit" } else { "looks like a comment" };
    let which = if at == 1 { "first" } else { "second" };
    Some(format!(
        "The {which} word of {NAME} is ignored, because it {why}. Remove it, or put each word in quotes if it is a \
         password"
    ))
}

fn is_punctuation(word: &[u8]) -> bool {
    str::from_utf8(word).is_ok_and(|word| !word.chars().any(char::is_alphanumeric))
}

#[cfg(test)]
mod tests {
    use crate::sources::{Remembered, Sources};
    use crate::{CommandLine, Loaded, Mode, load_all, rewrite};

    fn read(file: &[u8], arguments: &[&str]) -> Loaded {
        let line = CommandLine::parse(arguments);
        load_all(&line.texts(file, b""), Mode::Server, &mut Remembered(&Sources::default())).unwrap()
    }

    #[track_caller]
    fn check(loaded: &Loaded, expected: &str) {
        assert_eq!(loaded.config.security.member_password.as_deref(), Some(expected.as_bytes()));
        assert_eq!(loaded.warnings.len(), usize::from(!expected.contains(' ')), "{expected}");
        assert!(loaded.warnings.iter().all(|it| !it.contains("s3cret") && !it.contains("prod")));
    }

    #[test]
    fn a_stray_word_in_a_file_is_no_password() {
        for (words, expected) in [
            ("= s3cret", "s3cret"),
            ("\t:=\t\"s3cret\"", "s3cret"),
            ("\u{2192} s3cret", "s3cret"),
            ("s3cret ;", "s3cret"),
            ("s3cret #", "s3cret"),
            ("'s3cret' #prod", "s3cret"),
            ("s3cret #23456789abcdef", "s3cret"),
            ("= #s3cret", "#s3cret"),
            ("= !$%&*+-/", "!$%&*+-/"),
            ("!$%&*+-/ #prod", "!$%&*+-/"),
            ("a b", "a b"),
            ("#new old", "#new old"),
            ("new #23456789abcdef0", "new #23456789abcdef0"),
            ("new \u{43a}\u{43e}\u{434}", "new \u{43a}\u{43e}\u{434}"),
            ("new \"#old\"", "new #old"),
            ("'+++' old", "+++ old"),
            ("\"+++ old\"", "+++ old"),
        ] {
            let text = format!("member-password {words}\n").into_bytes();
            let loaded = read(&text, &[]);
            check(&loaded, expected);
            assert_eq!(super::in_file(&text), loaded.config.security.member_password);
            let again = read(&rewrite(&text, &loaded.config, &[], Mode::Server, false), &[]);
            assert!(again.config == loaded.config && again.warnings.is_empty(), "{words}");
        }
    }

    #[test]
    fn two_short_words_need_the_form_of_a_saved_rotation() {
        let is_refused = |loaded: &Loaded| loaded.config.has_member_passphrase();
        for (words, expected) in [
            ("purple horse", true),
            ("\"purple horse\"", true),
            ("'purple horse'", true),
            ("'purple' horse", true),
            ("0123456789abcdef 0123456789abcde", true),
            ("0123456789abcdef fedcba9876543210", false),
            ("purple", false),
            ("'new' ''", false),
            ("'new' 'old'", false),
            ("'new' 'old'\nmember-password purple horse", true),
        ] {
            let text = format!("member-password {words}\n").into_bytes();
            let loaded = read(&text, &[]);
            assert_eq!(is_refused(&loaded), expected, "{words}");
            assert!(!is_refused(&read(&rewrite(&text, &loaded.config, &[], Mode::Server, false), &[])), "{words}");
        }
        for (words, expected) in [(&["purple", "horse"][..], true), (&["purple horse"], true), (&["'a' 'b'"], false)] {
            assert_eq!(is_refused(&read(b"", &[&["--member-password"], words].concat())), expected, "{words:?}");
        }
    }

    #[test]
    fn a_stray_argument_is_no_password() {
        check(&read(b"", &["--member-password", "=", "s3cret"]), "s3cret");
        check(&read(b"", &["--member-password = s3cret"]), "s3cret");
        check(&read(b"", &["--member-password", "s3cret", "#prod"]), "s3cret");
        check(&read(b"", &["--member-password", "new", "old"]), "new old");
        check(&read(b"", &["--member-password", "new #old"]), "new #old");
    }
}

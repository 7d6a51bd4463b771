//! Stray words on a `member-password` line.
//!
//! The directive takes the new and the previous password, so the `=` of an INI file, or a remark, would be a password
//! with all rights. Such a word is ignored unless it is in quotes. No message shows it, since it may be a password.

use crate::line::{self, Line, Place};

pub(crate) const NAME: &str = "member-password";
/// A word of this many characters may be a generated password that begins with `#`.
const LONG: usize = 16;

/// Whether a second word needs quotes to count as a password.
pub fn needs_quotes(word: &[u8]) -> bool {
    is_punctuation(word) || word.starts_with(b"#") && String::from_utf8_lossy(word).chars().count() < LONG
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
        is_bare(second, written.last()) && needs_quotes(second),
    ) {
        (false, false) => return None,
        (true, true) if first.len() > second.len() => 2,
        (true, _) => 1,
        (false, true) => 2,
    };
    let why = if is_punctuation(&line.words.remove(at)) { "has no letter or digit" } else { "looks like a comment" };
    let which = if at == 1 { "first" } else { "second" };
    Some(format!(
        "The {which} word of {NAME} is ignored, because it {why}. Remove it, or put both words in one pair of quotes if \
         it is a password"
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
    fn a_stray_argument_is_no_password() {
        check(&read(b"", &["--member-password", "=", "s3cret"]), "s3cret");
        check(&read(b"", &["--member-password = s3cret"]), "s3cret");
        check(&read(b"", &["--member-password", "s3cret", "#prod"]), "s3cret");
        check(&read(b"", &["--member-password", "new", "old"]), "new old");
        check(&read(b"", &["--member-password", "new #old"]), "new #old");
    }
}

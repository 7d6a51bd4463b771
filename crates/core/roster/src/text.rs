//! The text that messages and files are made of: words separated by spaces, with `-` for an absent value.

use std::fmt;
use std::str::FromStr;

/// A message or file that cannot be parsed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Malformed;

/// Whether this can be the name of a witness.
pub fn is_name(text: &str) -> bool {
    (1..=64).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// The fields of a text.
pub(crate) struct Fields<'a>(std::str::Split<'a, char>);

impl<'a> Fields<'a> {
    pub fn of(text: &'a str, separator: char) -> Self {
        Fields(text.split(separator))
    }

    pub fn word(&mut self) -> Result<&'a str, Malformed> {
        self.0.next().ok_or(Malformed)
    }

    pub fn value<T: FromStr>(&mut self) -> Result<T, Malformed> {
        self.word()?.parse().map_err(|_| Malformed)
    }

    pub fn optional<T: FromStr>(&mut self) -> Result<Option<T>, Malformed> {
        match self.word()? {
            "-" => Ok(None),
            word => word.parse().map(Some).map_err(|_| Malformed),
        }
    }

    /// Returns `value` if no field is left.
    pub fn end<T>(mut self, value: T) -> Result<T, Malformed> {
        self.0.next().map_or(Ok(value), |_| Err(Malformed))
    }
}

/// Displays a value, or `-`.
pub(crate) struct Optional<'a, T>(pub Option<&'a T>);

impl<T: fmt::Display> fmt::Display for Optional<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => value.fmt(f),
            None => f.write_str("-"),
        }
    }
}

//! Reads the arguments of a command from left to right.

use std::str::FromStr;

use resp::Error;

use crate::engine::error;

pub struct Arguments<'a>(pub &'a [&'a [u8]]);

impl<'a> Arguments<'a> {
    pub fn next(&mut self) -> Option<&'a [u8]> {
        self.0.split_off_first().copied()
    }

    /// Consumes the next argument if it is this keyword.
    pub fn accept(&mut self, keyword: &str) -> bool {
        self.0.first().is_some_and(|word| word.eq_ignore_ascii_case(keyword.as_bytes())) && self.next().is_some()
    }

    pub fn value(&mut self, option: &str) -> Result<&'a [u8], Error> {
        self.next().ok_or_else(|| error::missing_value(option))
    }

    pub fn number<T: FromStr>(&mut self, option: &str) -> Result<T, Error> {
        parse(self.value(option)?).ok_or_else(|| error::bad_value(option))
    }

    pub fn choice<T: Copy>(&mut self, option: &str, choices: &[(&str, T)]) -> Result<T, Error> {
        lookup(choices, self.value(option)?).ok_or_else(|| error::unknown_choice(option))
    }

    /// A count and that many arguments.
    pub fn list(&mut self, option: &str) -> Result<&'a [&'a [u8]], Error> {
        let count = self.number(option)?;
        self.0.split_off(..count).ok_or_else(|| error::missing_value(option))
    }

    /// `AS name`, if it follows.
    pub fn alias(&mut self) -> Result<Option<&'a [u8]>, Error> {
        self.accept("AS").then(|| self.value("AS")).transpose()
    }
}

/// An argument in upper case, to match against keywords.
pub fn keyword(word: &[u8]) -> String {
    word.iter().take(32).map(|byte| char::from(byte.to_ascii_uppercase())).collect()
}

pub fn lookup<T: Copy>(table: &[(&str, T)], word: &[u8]) -> Option<T> {
    table.iter().find(|(name, _)| word.eq_ignore_ascii_case(name.as_bytes())).map(|entry| entry.1)
}

pub fn parse<T: FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// Accepts infinities, but not NaN.
pub fn float(text: &[u8]) -> Option<f64> {
    parse(text).filter(|number: &f64| !number.is_nan())
}

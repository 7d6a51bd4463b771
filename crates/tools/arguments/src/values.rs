//! What a command line has given to one of Rubellite's own tools.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;

use crate::{Flag, Server};

/// A part of a tool's flags.
pub type Flags = &'static [Flag<Arguments>];

/// Flags by name, and operands. Reading a flag removes it, so those that remain do not belong to the requested task.
pub struct Arguments {
    /// The words that are not flags.
    pub operands: VecDeque<OsString>,
    /// What the flags of [`crate::login`] say.
    pub server: Server,
    /// A tool whose server is not one of ours clears this.
    pub reads_profile: bool,
    values: BTreeMap<&'static str, Vec<OsString>>,
    declared: &'static [Flags],
    /// The error for a missing operand.
    expected: String,
}

impl AsMut<Server> for Arguments {
    fn as_mut(&mut self) -> &mut Server {
        &mut self.server
    }
}

impl Arguments {
    pub(crate) fn new(declared: &'static [Flags], expected: String) -> Arguments {
        let (operands, server, values) = Default::default();
        Arguments { operands, server, reads_profile: true, values, declared, expected }
    }

    pub(crate) fn find(&self, name: &str) -> Option<&'static Flag<Arguments>> {
        self.declared.iter().copied().flatten().find(|flag| flag.names.contains(&name))
    }

    /// The next operand, which is required.
    pub fn operand(&mut self) -> Result<OsString, String> {
        self.operands.pop_front().ok_or_else(|| self.expected.clone())
    }

    /// All values of a flag that can be repeated.
    pub fn values(&mut self, name: &str) -> Vec<OsString> {
        debug_assert!(self.find(name).is_some(), "{name} is not declared");
        self.values.remove(name).unwrap_or_default()
    }

    /// The last value of a flag.
    pub fn value(&mut self, name: &str) -> Option<OsString> {
        self.values(name).pop()
    }

    pub fn is_set(&mut self, name: &str) -> bool {
        self.value(name).is_some()
    }

    /// An empty path is an error, because it is usually an unset shell variable.
    pub fn path(&mut self, name: &str) -> Result<Option<PathBuf>, String> {
        match self.value(name) {
            Some(value) if value.is_empty() => Err(format!("{name} needs a value")),
            value => Ok(value.map(PathBuf::from)),
        }
    }

    /// The value as `parse` reads it. `what` describes a valid one.
    pub fn parsed<T>(
        &mut self,
        name: &str,
        what: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let Some(value) = self.value(name) else { return Ok(None) };
        value.to_str().and_then(parse).map(Some).ok_or_else(|| format!("{name} needs {what}, not {value:?}"))
    }

    pub fn number<T>(&mut self, name: &str, range: RangeInclusive<T>) -> Result<Option<T>, String>
    where
        T: FromStr + PartialOrd + Display,
    {
        let what = format!("a number from {} to {}", range.start(), range.end());
        self.parsed(name, &what, |text| text.parse().ok().filter(|number| range.contains(number)))
    }

    /// One of these flags that was given and has not been read.
    pub fn unread(&self, flags: Flags) -> Option<&'static str> {
        flags.iter().map(|flag| flag.names[0]).find(|name| self.values.contains_key(name))
    }

    #[doc(hidden)]
    pub fn switch_on(&mut self, name: &'static str) {
        self.values.insert(name, vec![OsString::new()]);
    }

    /// Stores the words that `placeholders` stand for, and returns their number.
    #[doc(hidden)]
    pub fn store(&mut self, name: &'static str, placeholders: &str, words: &[OsString]) -> Result<usize, String> {
        let count = if placeholders.ends_with(">...") { words.len() } else { placeholders.split(' ').count() };
        let values = words.get(..count).ok_or_else(|| format!("{name} needs {placeholders}"))?;
        self.values.entry(name).or_default().extend_from_slice(values);
        Ok(count)
    }
}

//! Lines of a configuration, where they stand, and why one is refused.

use crate::reason::{self, Reason};
use crate::{redact, words};
use std::fmt;
use std::sync::Arc;

const NO_REMARKS: &str = "a comment needs a line of its own";

/// What a line is a part of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Place {
    /// The configuration file.
    #[default]
    File,
    /// A file that an `include` line names.
    Included {
        path: Arc<[u8]>,
        /// How many `include` lines lead to it.
        depth: usize,
    },
    Stdin,
    /// The program's arguments.
    Arguments,
}

impl Place {
    /// How many `include` lines lead there.
    pub fn depth(&self) -> usize {
        match self {
            Place::Included { depth, .. } => *depth,
            _ => 0,
        }
    }

    /// The sentence that says where an error is, as the peers have it for lines of the file.
    fn sentence(&self, number: Option<usize>) -> Option<String> {
        let at = number.map_or_else(String::new, |number| format!(", at line {number}"));
        match self {
            Place::File => number.map(|_| format!("Reading the configuration file{at}")),
            Place::Included { path, .. } => {
                Some(format!("Reading the configuration file '{}'{at}", String::from_utf8_lossy(path)))
            }
            Place::Stdin => Some(format!("Reading standard input{at}")),
            Place::Arguments => Some("Reading the arguments".to_owned()),
        }
    }
}

/// A line with something on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub place: Place,
    /// From 1.
    pub number: usize,
    /// Without white space around it.
    pub text: Vec<u8>,
    /// At least one; the first is the directive's name as written.
    pub words: Vec<Vec<u8>>,
}

impl Line {
    /// The error that this line is refused for `reason`.
    pub fn refuse(&self, reason: Reason) -> LineError {
        LineError::of(&self.place, self.number, &self.text, reason)
    }

    /// A warning if this line was accepted with a remark among its values.
    pub(crate) fn remark_warning(&self, name: &str) -> Option<String> {
        has_remark(&self.text).then(|| format!("The words from '#' on are read as values of {name}: {NO_REMARKS}"))
    }

    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.words.first().is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()))
    }
}

/// Why a text was refused, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LineError {
    pub place: Place,
    /// Number and text of the line without its secrets, `None` when the whole is at fault.
    pub line: Option<(usize, Vec<u8>)>,
    pub reason: Reason,
}

impl LineError {
    /// An error of the configuration as a whole.
    pub fn whole(reason: Reason) -> LineError {
        LineError { place: Place::File, line: None, reason }
    }

    fn of(place: &Place, number: usize, text: &[u8], reason: Reason) -> LineError {
        let reason = if has_remark(text) { Reason::new(format!("{reason} ({NO_REMARKS})")) } else { reason };
        LineError { place: place.clone(), line: Some((number, redact::line(text))), reason }
    }

    /// The message for standard error, in the peers' words, with `version` as our own.
    pub fn message(&self, version: &str) -> String {
        let mut message = format!("\n*** FATAL CONFIG FILE ERROR (Version {version}) ***\n");
        let number = self.line.as_ref().map(|(number, _)| *number);
        if let Some(sentence) = self.place.sentence(number) {
            message.push_str(&sentence);
            message.push('\n');
        }
        if let Some((_, text)) = &self.line {
            message.push_str(&format!(">>> '{}'\n", String::from_utf8_lossy(text)));
        }
        message.push_str(self.reason.as_str());
        message.push('\n');
        message
    }
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.line {
            Some((number, _)) => write!(f, "line {number}: {}", self.reason),
            None => self.reason.fmt(f),
        }
    }
}

/// Whether the first word that begins with `#`, and is no password hash of a user, is outside quotes.
fn has_remark(text: &[u8]) -> bool {
    let is_hash = |at: usize| text[at + 1..].iter().take_while(|byte| byte.is_ascii_hexdigit()).nth(63).is_some();
    let start = (1..text.len()).find(|at| text[*at] == b'#' && text[at - 1].is_ascii_whitespace() && !is_hash(*at));
    start.is_some_and(|at| words::split(&text[..at]).is_ok())
}

/// The lines of a decoded text that say something, in order. O(length).
pub(crate) fn lines<'a>(text: &'a [u8], place: &'a Place) -> impl Iterator<Item = Result<Line, LineError>> + 'a {
    text.split(|byte| *byte == b'\n').enumerate().filter_map(move |(index, line)| {
        let text = words::trim(line);
        if text.is_empty() || text[0] == b'#' {
            return None;
        }
        let number = index + 1;
        match words::split(text) {
            Ok(words) if words.is_empty() => None,
            Ok(words) => Some(Ok(Line { place: place.clone(), number, text: text.to_vec(), words })),
            Err(_) => Some(Err(LineError::of(place, number, text, reason::UNBALANCED))),
        }
    })
}

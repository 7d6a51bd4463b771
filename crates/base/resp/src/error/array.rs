//! Errors of arrays.

use super::{Error, formatted};

pub const INDEX: Error = Error::fixed("ERR invalid array index");
pub const OVERFLOW: Error = Error::fixed("ERR array index overflow");
pub const INSERT_OVERFLOW: Error = Error::fixed("ERR insert index overflow");
pub const WIDE_RANGE: Error = Error::fixed("ERR range exceeds maximum of 1000000 items");
pub const LIMIT: Error = Error::fixed("ERR LIMIT must be positive");
pub const COUNT: Error = Error::fixed("ERR invalid COUNT");
pub const SIZE: Error = Error::fixed("ERR invalid size");
pub const SIZE_NOT_POSITIVE: Error = Error::fixed("ERR size must be positive");
pub const OPERATION: Error = Error::fixed("ERR unknown operation");
pub const MATCH_VALUE: Error = Error::fixed("ERR MATCH requires a value argument");
pub const MANY_PREDICATES: Error = Error::fixed("ERR too many predicates, maximum is 250");
pub const REGEX_EMPTY: Error = Error::fixed("ERR regular expression is empty");
pub const REGEX_LONG: Error = Error::fixed("ERR regular expression is too long, maximum is 2048 bytes");
pub const REGEX_BACKREFERENCE: Error = Error::fixed("ERR regular expression backreferences are not supported");

/// What is wrong with a regular expression.
#[derive(Clone, Copy, Debug)]
pub enum Flaw {
    Flags,
    Parenthesis,
    Bracket,
    Brace,
    Range,
    Class,
    Collation,
    Backslash,
    Reference,
    Repetition,
    Bounds,
    LargeBound,
    Size,
}

impl From<Flaw> for Error {
    fn from(flaw: Flaw) -> Self {
        let text = match flaw {
            Flaw::Flags => "Invalid regexp",
            Flaw::Parenthesis => "Missing ')'",
            Flaw::Bracket => "Missing ']'",
            Flaw::Brace => "Missing '}'",
            Flaw::Range => "Invalid character range",
            Flaw::Class => "Unknown character class name",
            Flaw::Collation => "Unknown collating element",
            Flaw::Backslash => "Trailing backslash",
            Flaw::Reference => "Invalid back reference",
            Flaw::Repetition => "Invalid use of repetition operators",
            Flaw::Bounds => "Invalid contents of {}",
            Flaw::LargeBound => "Maximum repetition in {} larger than 255",
            Flaw::Size => "Out of memory",
        };
        formatted(format_args!("ERR invalid regular expression: {text}"))
    }
}

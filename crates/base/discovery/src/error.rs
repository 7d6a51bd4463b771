//! Why a reply could not be parsed.

use std::fmt;

use resp::Value;

/// A reply that does not describe what was requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The server replied with this error.
    Server(String),
    /// The reply to this command has an unexpected format.
    Malformed(&'static str),
}

impl Error {
    /// The error for a reply to `command` that a parser rejected.
    pub(crate) fn of(command: &'static str, reply: &Value) -> Error {
        reply.as_error().map_or(Error::Malformed(command), |text| Error::Server(String::from_utf8_lossy(text).into()))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Server(text) => f.write_str(text),
            Error::Malformed(command) => write!(f, "cannot parse the reply to {command}"),
        }
    }
}

impl std::error::Error for Error {}

//! Whether a connection uses TLS.

use std::fmt::Display;
use std::io;

use tls::Caller;

/// How to connect. It has no default, and a missing certificate is a state of its own, so TLS never falls back to plain
/// text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Security {
    Plain,
    Tls(Caller),
    /// TLS was asked for and cannot be set up, for this reason. Connecting fails before a socket is opened.
    Unavailable(String),
}

impl Security {
    /// TLS, with the result of setting it up.
    pub fn tls(caller: Result<Caller, impl Display>) -> Security {
        caller.map_or_else(|reason| Security::Unavailable(reason.to_string()), Security::Tls)
    }

    /// `None` only if TLS was not asked for.
    pub fn caller(&self) -> io::Result<Option<&Caller>> {
        match self {
            Security::Plain => Ok(None),
            Security::Tls(caller) => Ok(Some(caller)),
            Security::Unavailable(reason) => Err(io::Error::other(format!("cannot use TLS: {reason}"))),
        }
    }
}

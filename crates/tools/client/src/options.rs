//! How a connection is made.

use std::time::Duration;

use resp::value::Limits;

use crate::Security;

/// The preferred address family when a host name is resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    V4,
    V6,
}

/// How to connect, and the timeouts.
#[derive(Clone, Debug)]
pub struct Options {
    pub connect_timeout: Option<Duration>,
    pub read_timeout: Option<Duration>,
    pub write_timeout: Option<Duration>,
    /// After how long a silence TCP probes whether the other side is still there.
    pub keepalive: Option<Duration>,
    /// Which addresses of a host name to try first.
    pub family: Option<Family>,
    /// Connect with Multipath TCP, where the system has it.
    pub multipath: bool,
    pub security: Security,
    /// What a reply may cost.
    pub limits: Limits,
}

impl Options {
    /// Without timeouts.
    pub fn new(security: Security) -> Options {
        Options {
            connect_timeout: None,
            read_timeout: None,
            write_timeout: None,
            keepalive: None,
            family: None,
            multipath: false,
            security,
            limits: Limits::default(),
        }
    }
}

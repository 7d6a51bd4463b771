//! Where a server listens.

use std::fmt;
use std::path::PathBuf;

use newtypes::HostPort;
use resp::Value;

/// A TCP host and port, or the path of a Unix socket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Address {
    Tcp { host: String, port: u16 },
    Unix(PathBuf),
}

impl Address {
    pub fn tcp(host: impl Into<String>, port: u16) -> Self {
        Address::Tcp { host: host.into(), port }
    }

    pub fn unix(path: impl Into<PathBuf>) -> Self {
        Address::Unix(path.into())
    }

    /// `None` for a Unix socket.
    pub fn host(&self) -> Option<&str> {
        if let Address::Tcp { host, .. } = self { Some(host) } else { None }
    }

    /// `host:port`, as [`HostPort::parse`] reads it.
    pub fn parse(text: &str) -> Option<Self> {
        HostPort::parse(text).map(|HostPort { host, port }| Address::tcp(host, port))
    }

    /// A host and a port from two elements of a reply.
    pub(crate) fn of_values(host: &Value, port: &Value) -> Option<Self> {
        Some(Address::tcp(host.as_str()?, port.as_int()?.try_into().ok()?))
    }
}

/// `host:port`, with an IPv6 host in brackets, or the path.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp { host, port } => HostPort { host, port: *port }.fmt(f),
            Address::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_print_as_people_type_them() {
        assert_eq!(Address::tcp("localhost", 6379).to_string(), "localhost:6379");
        assert_eq!(Address::tcp("::1", 7000).to_string(), "[::1]:7000");
        assert_eq!(Address::unix("/run/x.sock").to_string(), "/run/x.sock");
    }
}

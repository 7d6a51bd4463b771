//! An old server, and the Rubellite server that replaces it.

use std::net::TcpListener;

use client::Address;

use crate::error::{Error, Result};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// From 1 on. Ours is called `server-<number>`, and has a folder of that name.
    pub number: usize,
    /// Where the old server was found.
    pub old: Address,
    /// Where ours listens while it copies.
    pub port: u16,
}

/// Gives each old server a new one, at a free port.
pub fn assign(members: Vec<Address>, base_port: u16) -> Result<Vec<Pair>> {
    let mut ports = (base_port..=u16::MAX).filter(|port| TcpListener::bind(("0.0.0.0", *port)).is_ok());
    let pair = |(number, old)| Ok(Pair { number, old, port: ports.next().ok_or(Error::NoFreePort(base_port))? });
    (1..).zip(members).map(pair).collect()
}

impl Pair {
    pub fn name(&self) -> String {
        format!("server-{}", self.number)
    }

    /// The host of both servers.
    pub fn host(&self) -> &str {
        match &self.old {
            Address::Tcp { host, .. } => host,
            Address::Unix(_) => "127.0.0.1",
        }
    }

    /// The port of the old server when it was found.
    pub fn old_port(&self) -> u16 {
        match &self.old {
            Address::Tcp { port, .. } => *port,
            Address::Unix(_) => 0,
        }
    }

    /// Ours, while it copies.
    pub fn ours(&self) -> Address {
        Address::tcp(self.host(), self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gets_a_free_port_of_its_own() {
        let taken = TcpListener::bind(("0.0.0.0", 0)).unwrap();
        let first = taken.local_addr().unwrap().port();
        let pairs = assign(vec![Address::tcp("a", 1), Address::tcp("b", 1)], first).unwrap();
        assert!(pairs[0].port > first && pairs[1].port > pairs[0].port);
        assert_eq!((pairs[1].number, pairs[1].name().as_str()), (2, "server-2"));
    }
}

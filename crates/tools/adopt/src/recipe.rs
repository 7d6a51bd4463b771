//! What a kind of deployment has to bring.

use std::net::TcpListener;

use client::Address;
use operate::finding::Finding;

use crate::deployment::Deployment;
use crate::error::{Error, Result};
use crate::options::Request;
use crate::record::Record;
use crate::step::Step;
use crate::work::Work;

/// How a kind of deployment is taken over.
pub struct Recipe {
    /// The record of an adoption that has not begun. It adds the findings of this kind; `checks` has those of all kinds. An error is a
    /// blocker.
    pub plan: fn(&Deployment, &Request, &mut Vec<Finding>) -> Result<Record>,
    /// For the plan: the files of the old deployment that are rewritten, a line for each.
    pub rewrites: fn(&Deployment) -> Vec<String>,
    /// For the plan: what a reboot does before the service manager knows Rubellite.
    pub reboot: fn(&Deployment) -> &'static str,
    /// Restarts the processes of the adoption that have exited.
    pub revive: fn(&mut Work) -> Result<()>,
    /// What is done up to the hand-over and with it, and undone by `back`, last first.
    pub steps: fn(&Record) -> Vec<Box<dyn Step>>,
    /// What `finish` does first, and `back` can still undo.
    pub prepare: fn(&Record) -> Vec<Box<dyn Step>>,
    /// What `finish` does then. It is never undone.
    pub farewell: fn(&Record) -> Vec<Box<dyn Step>>,
    /// Stops the old servers that still run after `finish`.
    pub stop_old: fn(&mut Work) -> Result<()>,
}

/// An old server, and the one of ours that is to take its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// From 1 on. Ours is called `server-<number>`, and has a folder of that name.
    pub number: usize,
    /// Where the old server was found.
    pub old: Address,
    /// Where ours listens while it copies.
    pub port: u16,
    /// Its host, if that is not the old server's.
    pub host: Option<String>,
}

/// Gives each old server a new one, at a free port.
pub fn pair(members: Vec<Address>, base_port: u16) -> Result<Vec<Pair>> {
    let mut ports = (base_port..=u16::MAX).filter(|port| TcpListener::bind(("0.0.0.0", *port)).is_ok());
    let pair =
        |(number, old)| Ok(Pair { number, old, port: ports.next().ok_or(Error::NoFreePort(base_port))?, host: None });
    (1..).zip(members).map(pair).collect()
}

impl Pair {
    pub fn name(&self) -> String {
        format!("server-{}", self.number)
    }

    /// The old server's host.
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
        Address::tcp(self.host.as_deref().unwrap_or(self.host()), self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gets_a_free_port_of_its_own() {
        let taken = TcpListener::bind(("0.0.0.0", 0)).unwrap();
        let first = taken.local_addr().unwrap().port();
        let pairs = pair(vec![Address::tcp("a", 1), Address::tcp("b", 1)], first).unwrap();
        assert!(pairs[0].port > first && pairs[1].port > pairs[0].port);
        assert_eq!((pairs[1].number, pairs[1].name().as_str()), (2, "server-2"));
    }
}

//! What a kind of deployment has to bring.

use client::Address;

use crate::deployment::Deployment;
use crate::error::Result;
use crate::finding::Finding;
use crate::record::Record;
use crate::step::Step;
use crate::work::Work;

/// How a kind of deployment is taken over.
pub struct Recipe {
    /// What may not fit in this kind alone; `checks` has what may not fit in any.
    pub findings: fn(&Deployment) -> Vec<Finding>,
    /// The old servers that get one of ours, in the order in which they are handed over. The address alone counts; ports of ours are
    /// given out later.
    pub members: fn(&Deployment) -> Result<Vec<Address>>,
    /// For the plan: the files of the old deployment that are rewritten, a line for each.
    pub rewrites: fn(&Deployment) -> Vec<String>,
    /// For the plan: what a reboot does before the service manager knows Rubellite.
    pub reboot: fn(&Deployment) -> &'static str,
    /// What is done up to the hand-over and with it, and undone by `back`, last first.
    pub steps: fn(&Record) -> Vec<Box<dyn Step>>,
    /// What `finish` does. It is never undone.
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
}

impl Pair {
    pub fn name(&self) -> String {
        format!("server-{}", self.number)
    }

    /// The host at which both are.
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

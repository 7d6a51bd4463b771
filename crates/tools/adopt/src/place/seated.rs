//! One server of a pair during a switchover: its ports, its role and its connection.

use client::Address;
use discovery::Fields;
use inspect::picture::order;
use operate::link::Link;

use super::doors::{Door, Who};
use crate::error::Result;
use crate::ours::Process;
use crate::pair::Pair;

/// The clients that are disconnected at a switchover. Replicas come last.
pub const SEND_AWAY: [&str; 3] = ["normal", "pubsub", "replica"];

/// One of the two, where it is now.
pub struct Seated {
    pub who: Who,
    pub link: Link,
    /// As it was when the server was found, or last got a primary.
    pub info: Fields,
    pub is_public: bool,
    /// The ports that it changes itself.
    pub doors: Vec<Door>,
    /// The proxy that takes the public ports for it, if it is a cluster node.
    pub proxy: Option<Process>,
    /// Where its replicas find it when it leads.
    pub upstream: (String, u16),
}

impl Seated {
    /// A cluster node, which is public while its proxy runs.
    pub fn behind(proxy: Process, mut link: Link) -> Result<Seated> {
        let (info, is_public, upstream) = (link.info()?, proxy.running()?.is_some(), order(&link.address));
        Ok(Seated { who: Who::Ours, link, info, is_public, doors: Vec::new(), proxy: Some(proxy), upstream })
    }

    pub fn leads(&self) -> bool {
        self.info.is("role", "master")
    }

    /// Where it listens now, which may not be where it was found.
    pub fn address(&self, pair: &Pair) -> Address {
        let door = self.doors.iter().find(|door| door.public == pair.old_port());
        let port = door.map(|door| if self.is_public { door.public } else { door.private(self.who) });
        port.map_or_else(|| self.link.address.clone(), |port| Address::tcp(pair.host(), port))
    }

    /// Takes the public ports.
    pub fn open(&mut self) -> Result<()> {
        self.doors.iter().try_for_each(|door| self.link.ask(&door.command(door.public)).map(drop))?;
        self.proxy.iter().try_for_each(Process::start)?;
        self.is_public = true;
        Ok(())
    }

    /// Leaves them.
    pub fn close(&mut self) -> Result<()> {
        self.doors.iter().try_for_each(|door| self.link.ask(&door.command(door.private(self.who))).map(drop))?;
        self.proxy.iter().try_for_each(Process::stop)?;
        self.is_public = false;
        Ok(())
    }

    /// The command that makes it a replica of this address, or else a primary.
    pub fn replicaof(&self, primary: Option<&(String, u16)>) -> Vec<String> {
        let name: &[&str] = if self.proxy.is_some() { &["CLUSTER", "REPLICATE", "STANDALONE"] } else { &["REPLICAOF"] };
        let primary = primary.map_or(["NO", "ONE"].map(str::to_owned), |(host, port)| [host.clone(), port.to_string()]);
        name.iter().map(|word| (*word).to_owned()).chain(primary).collect()
    }

    pub fn follow(&mut self, primary: &(String, u16)) -> Result<()> {
        self.link.ask(&self.replicaof(Some(primary)))?;
        self.info = self.link.info()?;
        Ok(())
    }
}

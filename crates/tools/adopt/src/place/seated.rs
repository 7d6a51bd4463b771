//! One server of a pair during a switchover: its ports, its role and its connection.

use client::Address;
use discovery::Fields;
use operate::link::Link;

use super::doors::{Door, Who};
use crate::error::Result;
use crate::pair::Pair;

/// The clients that are disconnected at a switchover. Replicas come last.
pub const SEND_AWAY: [&str; 3] = ["normal", "pubsub", "replica"];

/// The command that makes a server a primary.
pub const PROMOTE: [&str; 3] = ["REPLICAOF", "NO", "ONE"];

/// The command that makes a server a replica of this address.
pub fn replicaof((host, port): &(String, u16)) -> Vec<String> {
    vec!["REPLICAOF".to_owned(), host.clone(), port.to_string()]
}

/// One of the two, where it is now.
pub struct Seated {
    pub who: Who,
    pub link: Link,
    /// As it was when the server was found, or last got a primary.
    pub info: Fields,
    pub is_public: bool,
    pub doors: Vec<Door>,
    /// Where its replicas find it when it leads.
    pub upstream: (String, u16),
}

impl Seated {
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
        self.is_public = true;
        Ok(())
    }

    /// Leaves them.
    pub fn close(&mut self) -> Result<()> {
        self.doors.iter().try_for_each(|door| self.link.ask(&door.command(door.private(self.who))).map(drop))?;
        self.is_public = false;
        Ok(())
    }

    pub fn follow(&mut self, primary: &(String, u16)) -> Result<()> {
        self.link.ask(&replicaof(primary))?;
        self.info = self.link.info()?;
        Ok(())
    }
}

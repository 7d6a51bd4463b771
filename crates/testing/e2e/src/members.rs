//! The members of a group: servers with the same `group` line.

use std::net::SocketAddr;

use crate::sentinels::NAME;
use crate::{Connection, Server, wait};

/// Started by [`Builder::members`](crate::Builder::members).
pub struct Members {
    pub servers: Vec<Server>,
}

/// The value of `group` for these servers.
pub fn list(servers: &[&Server]) -> String {
    servers.iter().fold(NAME.to_owned(), |list, server| format!("{list} {}", server.address()))
}

/// A member's group port.
pub fn front(member: &Server) -> SocketAddr {
    SocketAddr::new(member.address().ip(), member.port() + 10_000)
}

/// A member's Sentinel port.
pub fn sentinel(member: &Server) -> SocketAddr {
    SocketAddr::new(member.address().ip(), member.port() + 20_000)
}

impl Members {
    /// The value of `group`.
    pub fn list(&self) -> String {
        list(&Vec::from_iter(&self.servers))
    }

    /// The index of the leader. All members must be running.
    pub fn primary(&self) -> usize {
        self.wait_for_successor(usize::MAX)
    }

    /// Waits until another member than `former` leads, and returns its index. `former` need not be running.
    pub fn wait_for_successor(&self, former: usize) -> usize {
        let leads = |index: &usize| *index != former && self.servers[*index].info("durability_state") == "leading";
        wait::until_some("a member to lead", || (0..self.servers.len()).find(leads))
    }

    /// Waits until all report `group_state:member`, and returns the primary's index.
    pub fn settle(&self) -> usize {
        let has_settled = |primary: &usize| {
            let port = format!(":{}", self.servers[*primary].port());
            self.servers
                .iter()
                .all(|it| it.info("group_primary").ends_with(&port) && it.info("group_state") == "member")
        };
        let describe = || {
            let states = self.servers.iter().map(|it| it.read("INFO group durability").text());
            format!("the group to settle: {:#?}", Vec::from_iter(states))
        };
        wait::until_some(describe, || Some(self.primary()).filter(has_settled))
    }

    /// Sends one `SENTINEL FAILOVER COORDINATED` to the member with this index, and returns the new primary's.
    pub fn fail_over(&self, through: usize) -> usize {
        let (former, member) = (self.settle(), &self.servers[through]);
        let mut sentinel = Connection::open_with(sentinel(member), &member.access, wait::PATIENCE).unwrap();
        sentinel.expect(&format!("SENTINEL FAILOVER {NAME} COORDINATED"), "OK");
        self.wait_for_successor(former);
        self.settle()
    }
}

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

    /// Waits until exactly these members hold a copy and vote, and their Sentinels agree. Returns the primary's index.
    pub fn settle(&self) -> usize {
        let count = self.servers.len();
        let has_settled = |primary: &usize| {
            let primary = &self.servers[*primary];
            let is_whole = |name| primary.info(&format!("durability_{name}")) == count.to_string();
            let others = (count - 1).to_string();
            let view = Some([primary.port().to_string(), "master".to_owned(), others.clone(), others]);
            ["copies", "witnesses", "witnesses_up"].into_iter().all(is_whole)
                && self.servers.iter().all(|it| it.info("group_state") == "member" && view_of(it) == view)
        };
        let describe = || {
            let state = |it: &Server| (it.read("INFO group durability").text(), view_of(it));
            format!("the group to settle: {:#?}", Vec::from_iter(self.servers.iter().map(state)))
        };
        wait::until_some(describe, || Some(self.primary()).filter(has_settled))
    }
}

/// What a member's Sentinel reports about the primary.
fn view_of(member: &Server) -> Option<[String; 4]> {
    let mut connection = Connection::open_with(sentinel(member), &member.access, wait::PATIENCE).ok()?;
    let reply = connection.call(&["SENTINEL", "MASTER", NAME]).ok().filter(|reply| !reply.is_error())?;
    Some(["port", "flags", "num-slaves", "num-other-sentinels"].map(|name| reply.field(name)))
}

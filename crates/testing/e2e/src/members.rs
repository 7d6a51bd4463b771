//! The members of a group: servers with the same `group` line.

use std::net::SocketAddr;

use crate::sentinels::NAME;
use crate::{Connection, Reply, Server, wait};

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

    /// Waits until exactly these members hold a copy and vote, and every Sentinel could promote each replica. Returns
    /// the primary's index.
    pub fn settle(&self) -> usize {
        let count = self.servers.len();
        let has_settled = |primary: &usize| {
            let primary = &self.servers[*primary];
            let is_whole = |name| primary.info(&format!("durability_{name}")) == count.to_string();
            let others = (count - 1).to_string();
            let view = Some([primary.port().to_string(), "master".to_owned(), others.clone(), others]);
            let is_ready = |it: &Server| view_of(it) == view && candidates_of(it) == Some(count - 1);
            ["copies", "witnesses", "witnesses_up"].into_iter().all(is_whole)
                && self.servers.iter().all(|it| it.info("group_state") == "member" && is_ready(it))
        };
        let describe = || {
            let state = |it: &Server| (it.read("INFO group durability").text(), view_of(it), candidates_of(it));
            format!("the group to settle: {:#?}", Vec::from_iter(self.servers.iter().map(state)))
        };
        wait::until_some(describe, || Some(self.primary()).filter(has_settled))
    }

    /// Runs `SENTINEL FAILOVER COORDINATED` until one has succeeded: an attempt is given up if a Sentinel or the
    /// candidate is slow. Returns the new primary's index.
    pub fn fail_over(&self) -> usize {
        let former = &self.servers[self.primary()];
        wait::until("a failover to succeed", || {
            let mut sentinel = Connection::open_with(sentinel(former), &former.access, wait::PATIENCE).unwrap();
            let command = format!("SENTINEL FAILOVER {NAME} COORDINATED");
            wait::until("a failover to begin", || !sentinel.run(&command).is_error());
            let at_rest = || view_of(former).filter(|[_, flags, ..]| !flags.contains("failover_in_progress"));
            wait::until_some("the attempt to end", at_rest)[0] != former.port().to_string()
        });
        self.settle()
    }
}

fn ask_sentinel(member: &Server, subcommand: &str) -> Option<Reply> {
    let mut connection = Connection::open_with(sentinel(member), &member.access, wait::PATIENCE).ok()?;
    connection.call(&["SENTINEL", subcommand, NAME]).ok().filter(|reply| !reply.is_error())
}

/// How many replicas a member's Sentinel could promote. One outside the in-sync set reports priority 0.
fn candidates_of(member: &Server) -> Option<usize> {
    let is_candidate = |it: &&Reply| it.field("flags") == "slave" && it.field("slave-priority") != "0";
    Some(ask_sentinel(member, "REPLICAS")?.items().iter().filter(is_candidate).count())
}

/// What a member's Sentinel reports about the primary.
fn view_of(member: &Server) -> Option<[String; 4]> {
    let reply = ask_sentinel(member, "MASTER")?;
    Some(["port", "flags", "num-slaves", "num-other-sentinels"].map(|name| reply.field(name)))
}

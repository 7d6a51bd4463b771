//! One connection to one node, which checks what the source reports about it.
//!
//! | Question | When | Says |
//! |---|---|---|
//! | `CLUSTER NODES` | once per connection | whether the address still leads to this node |
//! | `ROLE` | every second | whether it answers, and whether a replica has synced |
//! | `INFO replication` | every second, of a cluster's primary | whether it serves |
//! | those of [`Subject`] | every five seconds | whether it differs from the other nodes |
//!
//! While the connection lasts, the server has not restarted.

use std::collections::VecDeque;

use discovery::{Address, Fields, Refusal, Role};
use resp::Value;
use resp::error::{cluster, proxy as errors};

use super::compare::{Digests, Subject};
use super::connections::{ConnId, Connections};
use crate::topology::{Health, Node, Stall};

const HEARTBEAT_MS: u64 = 1000;
const COMPARE_MS: u64 = 5000;
const RECONNECT_MS: u64 = 100;
/// A node that owes a reply for this long is silent.
const SILENT_MS: u64 = 2000;
/// An established connection gets this much longer, so that a slow command does not count as a restart.
const GIVE_UP_MS: u64 = 10_000;

#[derive(Clone, Copy)]
enum Query {
    Id,
    Role,
    Serving,
    Compare(Subject),
}

/// What is known of one subject.
#[derive(Default, PartialEq, Eq)]
pub enum Reading {
    #[default]
    Unknown,
    /// It is not asked again on this connection, which would fill the `ACL LOG`.
    Forbidden,
    Known(Digests),
}

/// The state of one connection.
#[derive(Default)]
struct Session {
    id: ConnId,
    queries: VecDeque<Query>,
    is_established: bool,
    compare_at: u64,
    /// The primary with which the node has completed a sync.
    synced_with: Option<Address>,
    readings: [Reading; 3],
    stall: Option<Stall>,
    is_info_forbidden: bool,
}

pub struct Probe {
    /// The node as the source reports it.
    pub node: Node,
    /// What it is asked about.
    pub subjects: Vec<Subject>,
    pub due_at: u64,
    session: Option<Session>,
    health: Health,
    /// A cluster's IP addresses may be internal. The two addresses are tried in turn, and the last that worked is used.
    tries_alias: bool,
    uses_alias: bool,
    moves: u64,
    lost_sessions: u64,
}

impl Probe {
    pub fn new(node: Node) -> Probe {
        Probe {
            node,
            subjects: Vec::new(),
            due_at: 0,
            session: None,
            health: Health::Answering,
            tries_alias: false,
            uses_alias: false,
            moves: 0,
            lost_sessions: 0,
        }
    }

    pub fn connection(&self) -> Option<ConnId> {
        self.session.as_ref().map(|session| session.id)
    }

    pub fn has_synced(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.synced_with.is_some())
    }

    pub fn is_info_forbidden(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.is_info_forbidden)
    }

    pub fn reading(&self, subject: Subject) -> Option<&Reading> {
        let is_current = self.health == Health::Answering && self.subjects.contains(&subject);
        self.session.as_ref().filter(|_| is_current).map(|session| &session.readings[subject as usize])
    }

    /// Makes the next heartbeat read the subjects again.
    pub fn compare_soon(&mut self) {
        if let Some(session) = &mut self.session {
            session.compare_at = 0;
        }
    }

    /// The node, with what the probe has found.
    pub fn observed(&self) -> Node {
        let stall = self.session.as_ref().and_then(|session| session.stall.clone()).filter(|_| !self.node.is_replica);
        let mut node = Node { health: self.health, stall, ..self.node.clone() };
        if let Some(alias) = node.alias.as_mut().filter(|_| self.uses_alias) {
            std::mem::swap(alias, &mut node.address);
        }
        node.endpoint.0 ^= self.moves;
        node.instance.0 ^= self.lost_sessions;
        node
    }

    /// The host name in `address` now leads to another IP address.
    pub fn name_moved(&mut self, address: &Address) {
        self.moves += u64::from(self.observed().address == *address);
    }

    /// Runs at `due_at`. Returns whether a finding may have changed.
    pub fn tick(&mut self, connections: &mut Connections, now: u64) -> bool {
        let session = self.session.get_or_insert_with(|| {
            let address = self.node.alias.as_ref().filter(|_| self.tries_alias).unwrap_or(&self.node.address);
            Session { id: connections.open(address.clone()), ..Session::default() }
        });
        if !session.queries.is_empty() {
            if session.is_established && self.health == Health::Answering {
                (self.health, self.due_at) = (Health::Silent, now + GIVE_UP_MS);
            } else {
                self.disconnect(connections, now);
            }
            return true;
        }
        connections.renew_login(session.id, now);
        if !session.is_established && self.node.id.is_some() {
            session.queries.push_back(Query::Id);
        }
        session.queries.push_back(Query::Role);
        if self.node.id.is_some() && !self.node.is_replica && !session.is_info_forbidden {
            session.queries.push_back(Query::Serving);
        } else {
            session.stall = None;
        }
        if now >= session.compare_at {
            session.compare_at = now + COMPARE_MS;
            let allowed =
                self.subjects.iter().filter(|&&subject| session.readings[subject as usize] != Reading::Forbidden);
            session.queries.extend(allowed.copied().map(Query::Compare));
        }
        for query in &session.queries {
            let words = match query {
                Query::Id => &["CLUSTER", "NODES"][..],
                Query::Role => &["ROLE"],
                Query::Serving => &["INFO", "replication"],
                Query::Compare(subject) => subject.command(),
            };
            connections.send(session.id, words);
        }
        self.due_at = now + SILENT_MS;
        false
    }

    pub fn disconnect(&mut self, connections: &mut Connections, now: u64) {
        let Some(session) = self.session.take() else { return };
        connections.close(session.id);
        self.due_at = now + RECONNECT_MS;
        if session.is_established {
            self.lost_sessions += 1;
        } else {
            self.tries_alias = !self.tries_alias && self.node.alias.is_some();
            if self.health == Health::Answering {
                self.health = Health::Silent;
            }
        }
    }

    /// Returns whether a finding may have changed.
    pub fn read(&mut self, reply: &Value, connections: &mut Connections, now: u64) -> bool {
        let Some(session) = &mut self.session else { return false };
        let error = reply.as_error().unwrap_or_default();
        let mut has_changed = self.health != Health::Answering || !session.is_established;
        match session.queries.pop_front().filter(|_| !errors::is_connection_limit(error)) {
            None => {
                self.disconnect(connections, now + HEARTBEAT_MS);
                return true;
            }
            Some(Query::Id) => {
                let own = discovery::Node::parse_valid(reply).into_iter().find(|node| node.has_flag("myself"));
                if own.is_some_and(|own| Some(own.id) != self.node.id) || error == cluster::DISABLED.text() {
                    self.health = Health::Replaced;
                    self.disconnect(connections, now + HEARTBEAT_MS);
                    return true;
                }
            }
            Some(Query::Role) => {
                let before = session.synced_with.take();
                session.synced_with = match Role::parse(reply) {
                    // A replica that has lost its primary still has its data.
                    Ok(Role::Replica { primary, is_connected }) => {
                        Some(primary).filter(|primary| is_connected || before.as_ref() == Some(primary))
                    }
                    _ => None,
                };
                has_changed |= session.synced_with != before;
            }
            Some(Query::Serving) => {
                let stall = stall(&Fields::of_info(reply));
                session.is_info_forbidden = error.starts_with(b"NOPERM");
                has_changed |= session.stall != stall || session.is_info_forbidden;
                session.stall = stall;
            }
            Some(Query::Compare(subject)) => {
                let is_temporary = Refusal::parse(error).is_some() || error.starts_with(b"BUSY");
                let unread = if is_temporary { Reading::Unknown } else { Reading::Forbidden };
                let reading = subject.read(reply).map_or(unread, Reading::Known);
                has_changed |= session.readings[subject as usize] != reading;
                session.readings[subject as usize] = reading;
            }
        }
        (session.is_established, self.health) = (true, Health::Answering);
        self.moves += u64::from(std::mem::replace(&mut self.uses_alias, self.tries_alias) != self.tries_alias);
        self.due_at = now + if session.queries.is_empty() { HEARTBEAT_MS } else { SILENT_MS };
        has_changed
    }
}

fn stall(info: &Fields) -> Option<Stall> {
    let reason = info.write_obstacle()?;
    let is_total = info.is("serving_state", "refuse") && info.is("ready", "no") && reason != "cluster-down";
    Some(Stall { reason: reason.to_owned(), is_total })
}

//! What the group and the nodes report. The move keeps no other record.

use discovery::Fields;

use crate::fence::{MAX_LAG, MIN_REPLICAS};

/// The fence adds this to `min-replicas-to-write`, so that any run can recognise it and restore the former value.
pub const FENCE: u64 = 9_000_000;

#[derive(Clone, Debug, PartialEq)]
pub struct Server {
    pub name: String,
    /// `INFO`, `CLUSTER INFO`, and the directives `group` and `min-replicas-*`. Empty without an answer.
    pub info: Fields,
}

pub struct State {
    /// The members, or the former members that are still known.
    pub group: Vec<Server>,
    /// The nodes of the layout.
    pub lines: Vec<Vec<Server>>,
}

impl Server {
    pub fn answers(&self) -> bool {
        !self.info.is_empty()
    }

    pub fn leads(&self) -> bool {
        self.info.is("durability_state", "leading")
    }

    pub fn has_list(&self) -> bool {
        !self.info.text("group").is_empty()
    }

    /// The `min-replicas-to-write` that is in effect.
    pub fn min_replicas(&self) -> u64 {
        if self.info.number(MAX_LAG) == 0 { 0 } else { self.info.number(MIN_REPLICAS) }
    }

    pub fn is_fenced(&self) -> bool {
        self.min_replicas() >= FENCE
    }

    /// The server outside the cluster that this node replicates.
    pub fn source(&self) -> Option<&str> {
        self.info.get("cluster_source")
    }

    /// Whether the two have a replication ID in common.
    pub fn is_related(&self, other: &Server) -> bool {
        let [own, theirs] = [self, other].map(|it| it.info.text("master_repl_history"));
        own.split(',').filter_map(|it| it.get(..40)).any(|id| theirs.contains(id))
    }

    pub fn knows_slots(&self) -> bool {
        self.info.number("cluster_slots_assigned") > 0
    }
}

impl State {
    pub fn nodes(&self) -> impl Iterator<Item = &Server> {
        self.lines.iter().flatten()
    }

    /// The members that answer.
    pub fn members(&self) -> impl Iterator<Item = &Server> {
        self.group.iter().filter(|it| it.answers())
    }

    /// The group's leader, or its primary after the dissolution.
    pub fn primary(&self) -> Option<&Server> {
        let is_plain = |it: &Server| {
            let fields = [("role", "master"), ("durability_state", "off"), ("loading", "0")];
            !it.has_list() && fields.iter().all(|(name, value)| it.info.is(name, value))
        };
        self.members().filter(|it| it.leads() || is_plain(it)).max_by_key(|it| it.info.number("durability_version"))
    }

    /// The leader of a group that is fenced, and that no member has begun to dissolve.
    pub fn fenced_leader(&self) -> Option<&Server> {
        self.primary().filter(|it| it.is_fenced() && self.members().all(Server::has_list))
    }

    /// Whether a cut-over has begun.
    pub fn is_paused(&self) -> bool {
        self.members().chain(self.nodes()).any(Server::is_fenced)
    }

    /// The node that follows the group, and its line.
    pub fn follower(&self) -> Option<(&Server, &[Server])> {
        self.lines.iter().find_map(|line| Some((line.iter().find(|it| it.source().is_some())?, &line[..])))
    }
}

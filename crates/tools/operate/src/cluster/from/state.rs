//! What the group and the nodes report. The move keeps no other record.

use cluster_admin::planner::{Member, Report};
use discovery::{DurabilityState, Fields};

use crate::fence::{Fence, WriteLimit};

pub struct State {
    /// The members, or the former members that are still known.
    pub group: Vec<Member>,
    /// The nodes of the layout.
    pub lines: Vec<Vec<Member>>,
}

/// What the move asks of a server. Its `info` has `INFO`, `CLUSTER INFO`, and the directives `group` and `min-replicas-*`.
pub trait Reading {
    fn info(&self) -> &Fields;

    fn is_up(&self) -> bool {
        !self.info().is_empty()
    }

    fn leads(&self) -> bool {
        self.info().is_leading()
    }

    fn has_list(&self) -> bool {
        !self.info().text("group").is_empty()
    }

    fn is_fenced(&self) -> bool {
        WriteLimit::of(self.info()).fence() == Some(Fence::CutOver)
    }

    /// The server outside the cluster that this node replicates.
    fn source(&self) -> Option<&str> {
        self.info().get("cluster_source")
    }

    /// Whether the two have a replication ID in common.
    fn is_related(&self, other: &Member) -> bool {
        let [own, theirs] = [self.info(), other.info()].map(|it| it.text("master_repl_history"));
        own.split(',').filter_map(|it| it.get(..40)).any(|id| theirs.contains(id))
    }

    fn has_slot_map(&self) -> bool {
        self.info().number("cluster_slots_assigned") > 0
    }
}

impl Reading for Member {
    fn info(&self) -> &Fields {
        &self.report.info
    }
}

/// A server with these fields, which are empty if it has not answered.
pub fn server(name: &str, info: Fields) -> Member {
    Member { name: name.to_owned(), report: Report { info, ..Report::default() }, ..Member::default() }
}

impl State {
    pub fn nodes(&self) -> impl Iterator<Item = &Member> {
        self.lines.iter().flatten()
    }

    /// The members that answer.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.group.iter().filter(|it| it.is_up())
    }

    /// The group's leader, or its primary after the dissolution.
    pub fn primary(&self) -> Option<&Member> {
        let is_plain = |it: &Member| {
            let is_off = it.info().durability_state() == Some(DurabilityState::Off);
            !it.has_list() && is_off && it.info().is("role", "master") && it.info().is("loading", "0")
        };
        self.members().filter(|it| it.leads() || is_plain(it)).max_by_key(|it| it.info().number("durability_version"))
    }

    /// The leader of a group that is fenced, and that no member has begun to dissolve.
    pub fn fenced_leader(&self) -> Option<&Member> {
        self.primary().filter(|it| it.is_fenced() && self.members().all(Member::has_list))
    }

    /// Whether a cut-over has begun.
    pub fn is_paused(&self) -> bool {
        self.members().chain(self.nodes()).any(Member::is_fenced)
    }

    /// The node that follows the group, and its line.
    pub fn follower(&self) -> Option<(&Member, &[Member])> {
        self.lines.iter().find_map(|line| Some((line.iter().find(|it| it.source().is_some())?, &line[..])))
    }
}

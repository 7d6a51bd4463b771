//! Without this host or zone, is there a majority, and a replica that can take over and serve the same clients?
//!
//! ```text
//!   Picture ─► Group: shards, voters, witnesses ─► without each zone and host ─► Risk ─► checks/survival.rs
//!                └─ each replica: an obstacle to its promotion? differences that clients would notice?
//! ```
//!
//! `placement` does the arithmetic of shards and voters. A risk that needs no more than the loss of one process is reported
//! once, and not again for each host and zone.

pub mod cluster;
pub mod group;
pub mod logins;
pub mod takeover;

use std::collections::BTreeSet;

use placement::{Domain, Layout, Voters};

use group::{Failover, Group, Member, Replica, Shard};

use crate::compare::Difference;
use crate::picture::Picture;
use crate::text::{listed, shown};

/// The votes or copies that would remain, and the number that is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    pub left: usize,
    pub needed: usize,
}

/// A way in which one failure ends the service of a group.
#[derive(Clone, Copy)]
pub enum Risk<'g> {
    /// The whole deployment runs on this host.
    OneMachine(&'g str),
    /// There are this many primaries or Sentinels, which is too few to lose one.
    FewVoters(usize),
    NoReplica(&'g Shard<'g>),
    /// The primary and all of its replicas are in the domain.
    Colocated(Domain<'g>, &'g Shard<'g>),
    /// No replica outside the domain, or none at all, would be promoted.
    NoSuccessor(Option<Domain<'g>>, &'g Shard<'g>),
    /// A replica that may be promoted differs from its primary.
    Differs(&'g Shard<'g>, &'g Replica<'g>, &'g Difference),
    NoMajority(Domain<'g>, Shortage),
    NoWitnessMajority(Domain<'g>, &'g Shard<'g>, Shortage),
    /// The primary, old or new, would refuse writes with the settings of this member.
    FewCopies(Domain<'g>, &'g Shard<'g>, &'g Member<'g>, Shortage),
}

/// The risks of a deployment, each with its group.
pub fn risks<'g>(groups: &'g [Group<'g>]) -> Vec<(&'g Group<'g>, Risk<'g>)> {
    let hosts: BTreeSet<&str> = groups.iter().flat_map(Group::members).map(|member| member.host.as_str()).collect();
    let machine = hosts.first().filter(|_| hosts.len() == 1);
    let replicated = groups.iter().find(|group| group.shards.iter().any(|shard| !shard.replicas.is_empty()));
    let mut risks = Vec::from_iter(machine.zip(replicated).map(|(host, group)| (group, Risk::OneMachine(host))));
    for group in groups {
        let general = group.general_risks();
        let is_listed = |domain: &Domain<'_>| match domain {
            Domain::Host(_) => machine.is_none(),
            Domain::Zone(_) => group.twin(*domain).is_none(),
        };
        let domains = group.layout().domains().into_iter().filter(is_listed);
        let specific =
            domains.flat_map(|domain| group.without(domain)).filter(|risk| !group.is_implied(risk, &general));
        risks.extend(general.iter().copied().chain(specific).map(|risk| (group, risk)));
    }
    risks
}

/// The zones and hosts after whose loss some clients would not be served until an operator acts.
pub fn single_points_of_failure<'g>(groups: &'g [Group<'g>]) -> BTreeSet<Domain<'g>> {
    let of_group = |group: &'g Group<'g>| {
        let stays_down = |domain| matches!(group.failover, Failover::Manual) && group.shards[0].primary.is_in(domain);
        let domains = group.layout().domains().into_iter();
        domains.filter(move |domain| stays_down(*domain) || !group.without(*domain).is_empty())
    };
    groups.iter().flat_map(of_group).collect()
}

/// What the answers do not cover.
pub fn unchecked(picture: &Picture, groups: &[Group<'_>]) -> Vec<String> {
    let mut lines: Vec<String> = groups.iter().flat_map(|group| group.unknowns.iter().cloned()).collect();
    if picture.data().any(|server| server.is_in_cluster()) && picture.cluster().is_none() {
        lines.push("the loss of a host or zone: the cluster's layout is unknown without CLUSTER NODES".to_owned());
    }
    let sentinels: Vec<String> = logins::unknown_passwords(picture).iter().map(|address| shown(address)).collect();
    if !sentinels.is_empty() {
        lines.push(format!("the passwords of these Sentinels, which do not answer ACL LOGINS: {}", listed(&sentinels)));
    }
    if picture.servers.iter().any(logins::hides_member_password) {
        lines.push(
            "whether all nodes have the same member-password: that needs the right to run ACL SETUSER".to_owned(),
        );
    }
    lines
}

impl<'g> Group<'g> {
    pub fn layout(&'g self) -> Layout<'g> {
        let shard = |shard: &'g Shard<'g>| placement::Shard {
            primary: shard.primary.place(),
            replicas: Vec::from_iter(shard.replicas.iter().map(|replica| placement::Replica {
                place: replica.member.place(),
                can_take_over: replica.obstacle.is_none() && !replica.differences.iter().any(Difference::fails_clients),
            })),
        };
        let voters = match &self.failover {
            Failover::Cluster => self.voting_nodes().map_or(Voters::Primaries, |voters| Voters::Nodes {
                places: self.members().filter(|it| !it.is_down).map(Member::place).collect(),
                all: voters.all,
            }),
            Failover::Unknown | Failover::Manual => Voters::None,
            Failover::Sentinels { sentinels, .. } => {
                let voters = sentinels.iter().filter(|it| !it.member.is_down && !it.is_locked_out);
                let places = voters.map(|it| it.member.place()).collect();
                Voters::Sentinels { places, quorum: sentinels.len() / 2 + 1 }
            }
        };
        Layout { shards: self.shards.iter().map(shard).collect(), voters }
    }

    /// The host that has the same members as a zone, or the zone that has the same members as a host.
    pub fn twin(&'g self, domain: Domain<'_>) -> Option<Domain<'g>> {
        let member = self.members().find(|member| member.is_in(domain) && !member.zone.is_empty())?;
        let twin = if let Domain::Zone(_) = domain { Domain::Host(&member.host) } else { Domain::Zone(&member.zone) };
        self.members().all(|member| member.is_in(domain) == member.is_in(twin)).then_some(twin)
    }

    /// The risks that do not depend on where the members run.
    fn general_risks(&'g self) -> Vec<Risk<'g>> {
        let voters = match &self.failover {
            Failover::Cluster => Some(self.shards.len()),
            Failover::Sentinels { fewest_known, .. } => Some(*fewest_known),
            Failover::Unknown | Failover::Manual => None,
        };
        let mut risks = Vec::from_iter(
            voters.filter(|it| (1..3).contains(it) && self.voting_nodes().is_none()).map(Risk::FewVoters),
        );
        for shard in &self.shards {
            let is_gone = |it: &Replica<'_>| it.member.is_down && matches!(self.failover, Failover::Cluster);
            if shard.replicas.iter().all(is_gone) {
                risks.extend(voters.map(|_| Risk::NoReplica(shard)));
            } else if !shard.primary.is_down && shard.replicas.iter().all(|replica| replica.obstacle.is_some()) {
                risks.push(Risk::NoSuccessor(None, shard));
            }
            for replica in &shard.replicas {
                risks.extend(replica.differences.iter().map(|difference| Risk::Differs(shard, replica, difference)));
            }
        }
        risks
    }

    /// Why the group would not serve all of its clients without `domain`.
    fn without(&'g self, domain: Domain<'g>) -> Vec<Risk<'g>> {
        let mut layout = self.layout();
        if let (Voters::Sentinels { quorum, .. }, Failover::Sentinels { sentinels, .. }) =
            (&mut layout.voters, &self.failover)
        {
            // One Sentinel whose own quorum is met can start the failover.
            let lowest = sentinels.iter().filter(|it| it.member.survives(domain)).map(|it| it.quorum).min();
            *quorum = lowest.unwrap_or(0).max(*quorum);
        }
        let mut risks = Vec::new();
        if let Some(loss) = layout.without(domain) {
            risks.extend(
                loss.missing_majority.map(|(left, needed)| Risk::NoMajority(domain, Shortage { left, needed })),
            );
            risks.extend(loss.shards.iter().map(|at| self.shards[*at].why_lost(domain)));
        }
        for shard in self.shards.iter().filter(|shard| shard.copies().any(|copy| copy.is_in(domain))) {
            let shortage = |members: &mut dyn Iterator<Item = &Member<'_>>, needed: usize| {
                let left = members.filter(|member| member.survives(domain)).count();
                (left < needed).then_some(Shortage { left, needed })
            };
            // Both dropping a member and promoting one need the witnesses.
            let majority = if shard.witnesses.is_empty() { 0 } else { shard.witnesses.len() / 2 + 1 };
            let witnesses = shortage(&mut shard.witnesses.iter(), majority);
            risks.extend(witnesses.map(|shortage| Risk::NoWitnessMajority(domain, shard, shortage)));
            let strictest = shard.successors(domain).fold(&shard.primary, |strictest, it| {
                if it.min_copies() > strictest.min_copies() { it } else { strictest }
            });
            let copies = shortage(&mut shard.copies(), strictest.min_copies()).filter(|shortage| shortage.left > 0);
            risks.extend(copies.map(|shortage| Risk::FewCopies(domain, shard, strictest, shortage)));
        }
        risks
    }

    /// Whether another finding has the same cause and the same remedy.
    fn is_implied(&'g self, risk: &Risk<'g>, general: &[Risk<'g>]) -> bool {
        let has_few_voters = || general.iter().any(|risk| matches!(risk, Risk::FewVoters(_)));
        let holds_all = |domain| self.members().all(|member| member.is_in(domain));
        match *risk {
            Risk::NoReplica(_) | Risk::Differs(..) => true,
            Risk::NoSuccessor(_, shard) => {
                shard.primary.is_down || shard.replicas.iter().all(|replica| replica.obstacle.is_some())
            }
            Risk::NoMajority(domain, _) => has_few_voters() || holds_all(domain),
            Risk::NoWitnessMajority(domain, ..) => {
                has_few_voters() || self.without(domain).iter().any(|risk| matches!(risk, Risk::NoMajority(..)))
            }
            Risk::FewCopies(domain, ..) => {
                self.has_members() && self.without(domain).iter().any(|it| matches!(it, Risk::NoWitnessMajority(..)))
            }
            Risk::OneMachine(_) | Risk::FewVoters(_) | Risk::Colocated(..) => false,
        }
    }
}

impl<'g> Shard<'g> {
    /// The replicas that may be promoted because `domain` is lost.
    fn successors(&'g self, domain: Domain<'g>) -> impl Iterator<Item = &'g Member<'g>> {
        let eligible = self.replicas.iter().filter(|it| it.obstacle.is_none()).map(|it| &it.member);
        eligible.filter(move |it| self.primary.is_in(domain) && it.survives(domain))
    }

    /// For a shard that has no replica outside `domain` that can take over.
    fn why_lost(&'g self, domain: Domain<'g>) -> Risk<'g> {
        let outside = || self.replicas.iter().filter(|replica| !replica.member.is_in(domain));
        let promoted = outside().find(|replica| replica.obstacle.is_none());
        match promoted.and_then(|replica| Some((replica, replica.differences.iter().find(|it| it.fails_clients())?))) {
            Some((replica, difference)) => Risk::Differs(self, replica, difference),
            None if self.replicas.is_empty() => Risk::NoReplica(self),
            None if outside().next().is_none() => Risk::Colocated(domain, self),
            None => Risk::NoSuccessor(Some(domain), self),
        }
    }
}

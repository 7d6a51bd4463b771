//! Nodes and zones as failure domains. `placement` does the arithmetic. Without the nodes' labels, only nodes count.

use placement::{Domain, Layout, Place, Replica, Shard, Voters};

use super::pods::hand_over;
use super::step::{Next, send, step};
use crate::desired::Desired;
use crate::names::{Group, SENTINELS};
use crate::observed::{Member, Observed};
use crate::resource::Topology;

const DIRECTIVE: &str = "availability-zone";

/// Servers use their zone to spread the witnesses of durable shards, and show it to clients.
pub fn announce(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let is_set_by_user = desired.directives.get(DIRECTIVE).is_some_and(|zone| !zone.is_empty());
    let is_due = |Member { pod, report, .. }: &&Member| {
        let differs = report.info.get("availability_zone").is_some_and(|zone| zone != pod.zone);
        differs && !pod.zone.is_empty() && report.info.is("loading", "0") && !is_set_by_user
    };
    let set = |it| [send(it, &["CONFIG", "SET", DIRECTIVE, &it.pod.zone]), send(it, &["CONFIG", "REWRITE"])];
    step("Configuring", "setting each server's availability-zone", observed.servers().filter(is_due).flat_map(set))
}

fn place(member: &Member) -> Place<'_> {
    Place { host: &member.pod.node, zone: &member.pod.zone }
}

/// The layout of a settled deployment, and the members of each of its shards, the primary first.
fn layout(observed: &Observed, can_take_over: impl Fn(&[&Member], &Member) -> bool) -> (Layout<'_>, Vec<Vec<&Member>>) {
    let primaries = observed.primaries().filter(|primary| primary.node().is_none() || primary.slots() > 0);
    let members: Vec<Vec<&Member>> = primaries
        .map(|primary| [primary].into_iter().chain(observed.of(primary.group).filter(|it| !it.is_primary())).collect())
        .collect();
    let shards = members.iter().map(|members| Shard {
        primary: place(members[0]),
        replicas: members[1..]
            .iter()
            .map(|it| Replica { place: place(it), can_take_over: can_take_over(members, it) })
            .collect(),
    });
    let voters = match observed.topology {
        Topology::Standalone => Voters::None,
        Topology::Sentinel => {
            Voters::Sentinels { places: observed.of(Group::Sentinels).map(place).collect(), quorum: SENTINELS / 2 + 1 }
        }
        Topology::Cluster => Voters::Primaries,
    };
    (Layout { shards: shards.collect(), voters }, members)
}

/// Whether a replica could replace its primary without evicting keys, by the rule of `cluster-spread-primaries`.
fn has_room(primary: &Member, replica: &Member) -> bool {
    let (theirs, own) = (&primary.report.info, &replica.report.info);
    let is_alike = ["maxmemory", "maxmemory_policy"].iter().all(|name| own.get(name) == theirs.get(name));
    !placement::is_too_full(own.number("mem_counted_for_evict"), own.number("maxmemory"), is_alike)
}

pub fn spread_primaries(observed: &Observed) -> Option<Next> {
    let (layout, members) = layout(observed, |shard, replica| match observed.topology {
        Topology::Cluster => has_room(shard[0], replica),
        // Sentinels choose the replica themselves.
        _ => shard[1..].iter().all(|it| has_room(shard[0], it)),
    });
    let failover = *layout.spread_primaries().first()?;
    let shard = &members[failover.shard];
    hand_over(observed, shard[0], shard[1 + failover.replica])
}

/// A zone or node whose failure would stop a replicated deployment.
pub fn critical_domain(observed: &Observed) -> Option<String> {
    let (mut layout, members) = layout(observed, |_, _| true);
    let nodes = members.concat();
    let all_vote = nodes.iter().all(|it| it.report.info.is("cluster_voting", "nodes"));
    if all_vote {
        layout.voters = Voters::Nodes { all: nodes.len(), places: nodes.into_iter().map(place).collect() };
    }
    let voters = if all_vote { "nodes" } else { "primaries" };
    layout.losses().into_iter().find_map(|loss| {
        let whole = loss.shards.iter().map(|at| &members[*at]).find(|members| members.len() > 1);
        let what = match (whole, observed.topology) {
            (Some(members), _) => format!("all of {}", observed.names.set(members[0].group)),
            (None, Topology::Sentinel) => loss.missing_majority.map(|_| "most Sentinels".to_owned())?,
            (None, _) => loss.missing_majority.map(|_| format!("at least half of the {voters}"))?,
        };
        Some(match loss.domain {
            Domain::Zone(zone) => format!("the zone {zone} runs {what}"),
            Domain::Host(node) => format!("{node} runs {what}"),
        })
    })
}

//! Describes how a cluster differs from its layout, and what to be aware of.

use cluster_admin::SlotSet;
use cluster_admin::apply::{Survey, endpoint};
use cluster_admin::planner::{self, Cluster, Member};
use inspect::text::{listed, several};
use placement::{Domain, Place, Replica, Shard, Voters};

fn names<'a>(members: impl Iterator<Item = &'a Member>) -> Option<String> {
    Some(Vec::from_iter(members.map(|it| it.name.as_str())).join(", ")).filter(|names| !names.is_empty())
}

/// The changes, in the order in which they are made.
pub fn changes(survey: &Survey) -> Vec<String> {
    let cluster = survey.cluster();
    let leaders = cluster.leaders();
    let mut changes = Vec::from_iter(survey.set_host_names().map(|_| "announce the listed host names".to_owned()));
    changes.extend(survey.absent.iter().map(|node| match survey.overwritten.contains(&node.id) {
        true => format!("forget node {}, which was wiped or reset", node.id),
        false => format!("forget {}, which does not answer", endpoint(node)),
    }));
    for (line, leader) in &leaders {
        let is_new = |it: &&Member| !it.is_leaving && it.is_primary() && it.slots() == 0;
        let new = names(line.iter().filter(is_new).filter(|it| leader.is_none_or(|leader| leader.name != it.name)));
        let replica = line.iter().find(|it| it.primary().is_some());
        if let (None, Some(replica)) = (leader, replica) {
            changes.push(format!("complete the failover in the shard of {}", replica.name));
        }
        changes.extend(new.map(|new| match leader.or(replica) {
            Some(it) if it.slots() > 0 || replica.is_some() => format!("add {new} to the shard of {}", it.name),
            Some(it) => format!("create a shard of {} with the replicas {new}", it.name),
            None => format!("create a shard with {new}"),
        }));
    }
    let mut free = SlotSet::full();
    cluster.members().flat_map(|it| &it.report.nodes).for_each(|node| free.subtract(&node.slots));
    changes.extend((!free.is_empty()).then(|| format!("assign {}", several(free.len() as i64, "slot"))));
    let staying = leaders.iter().filter(|(line, _)| line.iter().any(|it| !it.is_leaving));
    let retiring = staying.filter_map(|(_, leader)| *leader).filter(|it| it.is_leaving);
    changes.extend(names(retiring).map(|names| format!("hand over from {names}")));
    changes.extend(planner::transfers(&cluster).iter().filter_map(|it| {
        let (from, to) = (cluster.holder(&it.from)?, cluster.holder(&it.to)?);
        Some(format!("move {} from {} to {}", several(it.slots.len() as i64, "slot"), from.name, to.name))
    }));
    changes
        .extend(names(cluster.members().filter(|it| it.is_leaving)).map(|names| format!("reset and forget {names}")));
    changes
}

pub fn warnings(survey: &Survey) -> Vec<String> {
    // Only a person knows whether these data replace the archive's, or are a rehearsal beside the running cluster.
    let fenced = survey.listed().filter(|it| it.slots() > 0 && it.report.info.is("archive_state", "fenced"));
    let fenced = names(fenced).map(|names| {
        format!("the writes of {names} are not backed up. To make these data the newest backup, send ARCHIVE TAKEOVER to each")
    });
    let renamed = names(survey.named_otherwise())
        .map(|names| format!("clients get other names for {names}. To change those, set cluster-announce-hostname"));
    critical_domains(&survey.cluster())
        .into_iter()
        .chain(fenced)
        .chain(renamed)
        .map(|text| format!("Warning: {text}."))
        .collect()
}

/// The hosts and zones that the layout depends on, even with the best choice of primaries.
fn critical_domains(cluster: &Cluster) -> Option<String> {
    let shards = cluster.leaders().into_iter().filter_map(|(line, leader)| {
        let mut members = Vec::from_iter(line.iter().filter(|it| !it.is_leaving));
        members.sort_by_key(|it| leader.is_none_or(|leader| leader.name != it.name));
        let mut replicas = members.into_iter().map(|it| Replica {
            place: place(it),
            can_take_over: !it.node().is_some_and(|own| own.has_flag("nofailover")),
        });
        Some(Shard { primary: replicas.next()?.place, replicas: replicas.collect() })
    });
    let staying = || cluster.members().filter(|it| !it.is_leaving);
    let all_vote = staying().filter(|it| it.answers()).all(|it| it.report.info.is("cluster_voting_wanted", "nodes"));
    let voters = match all_vote {
        true => Voters::Nodes { places: staying().map(place).collect(), all: staying().count() },
        false => Voters::Primaries,
    };
    let mut layout = placement::Layout { shards: shards.collect(), voters };
    layout.spread_primaries().into_iter().for_each(|failover| layout.apply(failover));
    let stops_shard = |domain: Domain| {
        let mut lines = cluster.lines.iter().filter(|line| line.iter().any(|it| !it.is_leaving));
        lines.any(|line| {
            let needed = line.iter().map(|it| it.report.info.number("durability_min_copies")).max().unwrap_or(0);
            (line.iter().filter(|it| !it.is_leaving && !domain.contains(place(it))).count() as u64) < needed.max(1)
        })
    };
    let critical =
        Vec::from_iter(layout.domains().into_iter().filter(|it| stops_shard(*it) || layout.without(*it).is_some()));
    let remedy = match () {
        () if critical.iter().any(|it| stops_shard(*it)) => "Spread each line over at least three hosts and zones",
        () if all_vote => "Each host and zone must have fewer than half of the nodes",
        () => {
            "Each host and zone must have fewer than half of the primaries, unless all nodes vote, as in a named cluster of this release with durability-min-copies 2"
        }
    };
    let domains = Vec::from_iter(critical.iter().map(Domain::to_string));
    (!domains.is_empty()).then(|| format!("the cluster would not survive the loss of {}. {remedy}", listed(&domains)))
}

fn place(member: &Member) -> Place<'_> {
    Place { host: &member.ip, zone: member.report.info.zone() }
}

//! One sentence for `doctor` and `status`: would the loss of one zone or host stop a group or a cluster?

use std::collections::BTreeSet;

use placement::Domain;

use super::survival::cluster::why_primaries_vote;
use super::survival::group::{Failover, Group};
use super::survival::single_points_of_failure;
use crate::picture::Picture;
use crate::text::shown;

/// `None` for other deployments, for a cluster with a primary that is down, and for a group without one that commits.
pub fn outlook(picture: &Picture) -> Option<String> {
    let mut groups = Group::all(picture);
    groups.retain(|group| !group.shards.is_empty());
    let [group] = &groups[..] else { return None };
    let is_cluster = matches!(group.failover, Failover::Cluster);
    let (whole, part, is_checked) = if is_cluster {
        group.shards.iter().all(|shard| !shard.primary.is_down).then_some((
            "cluster",
            "node",
            group.unknowns.is_empty(),
        ))?
    } else {
        group.shards[0].primary.server.filter(|it| it.is_member() && it.info.is("durability_state", "leading"))?;
        ("group", "member", group.are_hosts_checked)
    };
    let running = group.members().filter(|member| !member.is_down);
    let zones = BTreeSet::from_iter(running.map(|member| member.server.map_or("", |it| it.info.zone())));
    // A host that is a whole zone is named once.
    let is_listed = |domain: &Domain<'_>| matches!(domain, Domain::Zone(_)) || group.twin(*domain).is_none();
    let points = single_points_of_failure(&groups).into_iter().filter(is_listed);
    let mut points = Vec::from_iter(points.map(|domain| shown(&domain.to_string())));
    // The findings leave out a zone that has all servers.
    let only_zone = zones.first().filter(|zone| zones.len() == 1 && !zone.is_empty());
    if let Some(zone) = only_zone.map(|zone| format!("zone {}", shown(zone))).filter(|it| !points.contains(it)) {
        points.insert(0, zone);
    }
    let sentence = match points.split_last() {
        None if !is_checked => format!("Whether the {whole} survives the loss of a zone or host is unknown."),
        None if zones.contains("") => format!(
            "The {whole} survives the loss of any one host. To check zones, set availability-zone on each {part}."
        ),
        None => format!("The {whole} survives the loss of any one zone or host."),
        Some((only, [])) => format!("The loss of {only} would stop the {whole}."),
        Some((last, others)) => format!("The loss of {} or {last} would stop the {whole}.", others.join(", ")),
    };
    Some(why_primaries_vote(picture.data()).into_iter().fold(sentence, |sentence, why| format!("{sentence} {why}")))
}

#[cfg(test)]
mod tests {
    use client::Address;
    use discovery::Fields;

    use super::*;
    use crate::access::Failure;
    use crate::group::recorded::member;
    use crate::picture::Server;

    fn in_zones(zones: [&str; 3]) -> Picture {
        let server = |(host, zone)| Server {
            users: vec!["user default on nopass ~* &* +@all".to_owned()],
            config: Fields::of_lines("maxmemory:0"),
            ..member(host, &format!("availability_zone:{zone}"))
        };
        Picture { servers: ["a", "b", "c"].into_iter().zip(zones).map(server).collect(), ..Picture::default() }
    }

    #[test]
    fn zones_count_only_if_all_members_have_one() {
        for (zones, expected) in [
            (["x", "y", "z"], "survives the loss of any one zone or host."),
            (["x", "y", "y"], "The loss of zone y would stop"),
            (["x", "x", "x"], "The loss of zone x would stop"),
            (["x", "y", ""], "any one host. To check zones"),
            (["", "", ""], "any one host. To check zones"),
        ] {
            let text = outlook(&in_zones(zones)).unwrap();
            assert!(text.contains(expected), "{zones:?}: {text}");
        }
    }

    #[test]
    fn survival_is_unknown_if_a_replica_could_not_be_compared() {
        for zones in [["x", "y", "z"], ["x", "y", ""]] {
            let mut picture = in_zones(zones);
            picture.servers[1].users.clear();
            let text = outlook(&picture).unwrap();
            assert!(text.contains("is unknown"), "{zones:?}: {text}");
        }
    }

    #[test]
    fn a_group_without_one_member_needs_both_others() {
        let mut picture = in_zones([""; 3]);
        picture.servers[0].info.set("slave1", "");
        picture.servers[2] =
            Server { away: Some(Failure::NotListening), ..Server::new(Address::tcp("c", 1), String::new()) };
        assert_eq!(outlook(&picture).unwrap(), "The loss of host a or host b would stop the group.");
        picture.servers[0].info.set("durability_state", "stalled");
        assert_eq!(outlook(&picture), None);
    }
}

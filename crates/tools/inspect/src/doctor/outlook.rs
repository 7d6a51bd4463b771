//! One sentence for `doctor` and `status`: would the loss of one zone or host stop a group?

use std::collections::BTreeSet;

use super::survival::group::Group;
use super::survival::single_points_of_failure;
use crate::picture::Picture;
use crate::text::shown;

/// `None` for other deployments, and for a group without a primary that commits.
pub fn outlook(picture: &Picture) -> Option<String> {
    let groups = Group::all(picture);
    let [group] = &groups[..] else { return None };
    group.shards[0].primary.server.filter(|it| it.is_member() && it.info.is("durability_state", "leading"))?;
    let running = || group.members().filter(|member| !member.is_down);
    let zones = BTreeSet::from_iter(running().map(|member| member.server.map_or("", |it| it.info.zone())));
    let mut points = Vec::from_iter(single_points_of_failure(&groups).iter().map(|it| shown(&it.to_string())));
    // The findings leave out a zone that has all members.
    if let (Some(zone), 1) = (zones.first().filter(|zone| !zone.is_empty()), zones.len()) {
        points.insert(0, format!("zone {}", shown(zone)));
    }
    Some(match points.split_last() {
        None if !group.are_hosts_checked => {
            "Whether the group survives the loss of a zone or host is unknown.".to_owned()
        }
        None if zones.contains("") => {
            "The group survives the loss of any one host. To check zones, set availability-zone on each member."
                .to_owned()
        }
        None => "The group survives the loss of any one zone or host.".to_owned(),
        Some((only, [])) => format!("The loss of {only} would stop the group."),
        Some((last, others)) => format!("The loss of {} or {last} would stop the group.", others.join(", ")),
    })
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

//! Places nodes by `availability-zone`, so that a cluster survives the loss of any zone, or else of any host, where that is possible.
//!
//! A new cluster takes its primaries from the zones in turn, which leaves no zone with half of them if any choice does. Then
//! replicas are exchanged in pairs while that lowers the [`Exposure`] of their shards. This ends with a replica outside the
//! primary's zone in every shard, unless one zone has so many nodes that fewer than one per shard remain outside it: as long as
//! one shard has no such replica, another has two nodes outside that zone and can give one.
//!
//! The result depends only on the nodes and their order, so an interrupted `create` computes it again.

use std::cmp::Reverse;

use placement::{Domain, Layout, Place, Replica, Shard, Voters};

use crate::{Node, NodeId, Picture};

/// What shards risk, worst first: those within one zone, those on one host, and the pairs of nodes of a shard that share a host,
/// and a zone.
type Exposure = [usize; 4];

fn can_take_over(replica: &Node) -> bool {
    replica.reachable && !replica.has_flag("nofailover")
}

impl Picture {
    pub fn place<'a>(&'a self, node: &'a Node) -> Place<'a> {
        Place { host: &node.host, zone: self.zone(&node.id) }
    }

    /// Whether the nodes differ in their zones.
    pub fn spans_zones(&self) -> bool {
        self.nodes.windows(2).any(|pair| self.zone(&pair[0].id) != self.zone(&pair[1].id))
    }

    /// The primaries with slots, in the order of the shards of [`Picture::layout`].
    pub fn owners(&self) -> impl Iterator<Item = &Node> {
        self.primaries().filter(|node| !node.slots.is_empty())
    }

    pub fn layout(&self) -> Layout<'_> {
        let shard = |primary| {
            let replica = |node| Replica { place: self.place(node), can_take_over: can_take_over(node) };
            Shard { primary: self.place(primary), replicas: self.replicas(primary).map(replica).collect() }
        };
        Layout { shards: self.owners().map(shard).collect(), voters: Voters::Primaries }
    }

    /// The primary that gains most from this node as its replica. On one host, the one with the fewest replicas.
    pub fn primary_for(&self, new: &NodeId) -> Option<&Node> {
        let Some(place) = self.node(new).map(|node| self.place(node)) else {
            return self.least_replicated(Some(new));
        };
        self.reachable_primaries().filter(|primary| primary.id != *new).min_by_key(|primary| {
            let own = self.place(primary);
            let members: Vec<_> = self
                .replicas(primary)
                .filter(|node| !node.has_flag("nofailover"))
                .map(|node| self.place(node))
                .chain([own])
                .collect();
            let before = exposure(&members);
            let after = exposure(&[&members[..], &[place]].concat());
            // Of equal shards, the one in the smallest zone: that zone is likely to get the next nodes, which cannot protect it.
            let neighbours = self.nodes.iter().filter(|node| zone(self.place(node)) == zone(own)).count();
            let (gains_zone, gains_host) = (before[0] - after[0], before[1] - after[1]);
            (
                Reverse(gains_zone),
                Reverse(gains_host),
                members.len(),
                after[2] - before[2],
                after[3] - before[3],
                neighbours,
            )
        })
    }

    fn replicas<'a>(&'a self, primary: &'a Node) -> impl Iterator<Item = &'a Node> {
        self.nodes.iter().filter(|node| node.primary.as_ref() == Some(&primary.id))
    }
}

/// Divides nodes into `count` shards, each with its primary first. O(nodes²) per round of exchanges.
pub(crate) fn shards(places: &[Place], count: usize) -> Vec<Vec<usize>> {
    let limit = count.saturating_sub(1) / 2;
    let mut free: Vec<usize> = (0..places.len()).collect();
    let mut shards: Vec<Vec<usize>> = Vec::new();
    for _ in 0..count {
        let crowding = |at: &usize| {
            let place = places[free[*at]];
            let primaries = || shards.iter().map(|shard| places[shard[0]]);
            let in_zone = primaries().filter(|other| zone(*other) == zone(place)).count();
            let on_host = primaries().filter(|other| other.host == place.host).count();
            (in_zone >= limit, on_host >= limit, in_zone, on_host)
        };
        let Some(best) = (0..free.len()).min_by_key(crowding) else { break };
        shards.push(vec![free.remove(best)]);
    }
    (0..count).cycle().zip(free).for_each(|(shard, node)| shards[shard].push(node));
    while exchange(&mut shards, places) {}
    shards
}

/// Tries each pair of replicas once. Returns whether an exchange helped.
fn exchange(shards: &mut [Vec<usize>], places: &[Place]) -> bool {
    let seats: Vec<(usize, usize)> =
        shards.iter().enumerate().flat_map(|(shard, nodes)| (1..nodes.len()).map(move |at| (shard, at))).collect();
    let mut has_helped = false;
    for &(a, i) in &seats {
        for &(b, j) in seats.iter().filter(|(b, _)| *b > a) {
            let both = |shards: &[Vec<usize>]| -> Exposure {
                let of = |shard: usize| exposure(&shards[shard].iter().map(|node| places[*node]).collect::<Vec<_>>());
                let (a, b) = (of(a), of(b));
                std::array::from_fn(|at| a[at] + b[at])
            };
            let before = both(shards);
            (shards[a][i], shards[b][j]) = (shards[b][j], shards[a][i]);
            if both(shards) < before {
                has_helped = true;
            } else {
                (shards[a][i], shards[b][j]) = (shards[b][j], shards[a][i]);
            }
        }
    }
    has_helped
}

fn exposure(shard: &[Place]) -> Exposure {
    let pairs = || shard.iter().enumerate().flat_map(|(at, a)| shard[..at].iter().map(move |b| (*a, *b)));
    let in_zone = pairs().filter(|(a, b)| zone(*a) == zone(*b)).count();
    let on_host = pairs().filter(|(a, b)| a.host == b.host).count();
    let all = pairs().count();
    [usize::from(in_zone == all), usize::from(on_host == all), on_host, in_zone]
}

/// A node without a zone counts as being alone with its host.
fn zone(place: Place<'_>) -> Domain<'_> {
    if place.zone.is_empty() { Domain::Host(place.host) } else { Domain::Zone(place.zone) }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;
    use crate::testing::{id, nodes};
    use crate::{Step, create};

    /// An empty node for each pair of a zone and a host of that zone.
    fn empty(places: &[(u8, u8)]) -> Picture {
        let mut picture = Picture::new(nodes(places.len()));
        for (n, (zone, host)) in places.iter().enumerate() {
            picture.nodes[n].host = format!("host-{zone}-{host}");
            picture.set_zone(&id(n), &format!("zone-{zone}"));
        }
        picture
    }

    fn created(places: &[(u8, u8)], replicas: usize) -> Picture {
        let empty = empty(places);
        empty.after(&create::Layout::of(&empty, replicas).plan(&empty).steps)
    }

    /// Whether the primaries can be chosen, and whether the replicas can, to survive each of these groups of nodes.
    fn possible<K: Ord>(groups: impl Iterator<Item = K>, primaries: usize) -> (bool, bool) {
        let mut sizes = BTreeMap::new();
        groups.for_each(|group| *sizes.entry(group).or_insert(0_usize) += 1);
        let total: usize = sizes.values().sum();
        let seats: usize = sizes.values().map(|size| (*size).min((primaries - 1) / 2)).sum();
        (seats >= primaries, sizes.values().all(|size| total - size >= primaries))
    }

    fn places() -> impl Strategy<Value = Vec<(u8, u8)>> {
        (2u8..6, 1u8..5).prop_flat_map(|(zones, hosts)| prop::collection::vec((0..zones, 0..hosts), 9..26))
    }

    proptest! {
        #[test]
        fn a_new_cluster_survives_what_any_layout_would(places in places(), replicas in 0usize..3) {
            let picture = created(&places, replicas);
            prop_assume!(picture.spans_zones());
            let layout = picture.layout();
            let primaries = places.len() / (replicas + 1);
            prop_assert_eq!((layout.shards.len(), picture.primaries().count()), (primaries, primaries));
            prop_assert!(layout.shards.iter().all(|shard| shard.replicas.len() >= replicas));
            let by_zone = possible(places.iter().map(|(zone, _)| zone), primaries);
            for (is_zone, (majority, takeover)) in [(true, by_zone), (false, possible(places.iter(), primaries))] {
                let losses = layout.losses();
                let losses = || losses.iter().filter(|loss| matches!(loss.domain, Domain::Zone(_)) == is_zone);
                prop_assert_eq!(losses().all(|loss| loss.missing_majority.is_none()), majority, "{:?}", layout);
                prop_assert_eq!(losses().all(|loss| loss.shards.is_empty()), takeover && replicas > 0, "{:?}", layout);
            }
        }

        #[test]
        fn three_equal_zones_each_get_a_node_of_every_shard(
            zones in (3u8..9).prop_flat_map(|shards| Just((0..3 * shards).collect::<Vec<_>>()).prop_shuffle()),
        ) {
            let picture = created(&zones.iter().map(|n| (n % 3, *n)).collect::<Vec<_>>(), 2);
            for shard in picture.layout().shards {
                let zones: BTreeSet<_> = shard.replicas.iter().map(|it| it.place.zone).chain([shard.primary.zone]).collect();
                prop_assert_eq!(zones.len(), 3);
            }
        }

        #[test]
        fn replicas_added_in_any_order_protect_every_shard(
            order in (3u8..6).prop_flat_map(|zones| Just((0..zones).collect::<Vec<_>>()).prop_shuffle()),
        ) {
            let mut picture = created(&(0..order.len() as u8).map(|zone| (zone, 0)).collect::<Vec<_>>(), 0);
            for zone in order {
                let new = id(picture.nodes.len());
                picture.nodes.push(Node::new(new.clone(), &format!("host-{zone}-1"), 7000));
                picture.set_zone(&new, &format!("zone-{zone}"));
                let primary = picture.primary_for(&new).unwrap().id.clone();
                picture.apply(&Step::Replicate { at: new, primary });
            }
            prop_assert_eq!(picture.layout().losses(), []);
        }
    }

    #[test]
    fn one_zone_is_the_same_as_none() {
        let zoned = empty(&[(0, 0), (0, 0), (0, 1), (0, 1), (0, 2), (0, 2)]);
        assert_eq!(create::Layout::of(&zoned, 1), create::Layout::of(&Picture::new(zoned.nodes.clone()), 1));
    }

    #[test]
    fn without_zones_a_new_replica_follows_a_primary_on_another_host() {
        for host in ["host-0-0", "host-0-1", "host-0-2"] {
            let mut picture = Picture::new(created(&[(0, 0), (0, 1), (0, 2)], 0).nodes);
            picture.nodes.push(Node::new(id(3), host, 7000));
            assert_ne!(picture.primary_for(&id(3)).unwrap().host, host);
        }
    }
}

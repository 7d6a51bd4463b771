//! Spreads the seats of witnesses over availability zones and hosts, and gives most or all of them to primaries where only those vote.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use structures::crc64::crc64;

/// Where a possible witness runs.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Place {
    pub host: String,
    /// Empty if it is not configured.
    pub zone: String,
    /// How many primaries of the cluster run in that zone. The side of a partition with most of them continues, so it needs the seats.
    pub zone_primaries: usize,
    /// It serves slots. A cluster works without its replicas, so the witnesses must too.
    pub is_primary: bool,
}

/// The primaries in the order in which they get seats. It is the same for every shard, so a cluster's risk of losing the witnesses of
/// some shard does not grow with the number of shards. It takes one of each zone in turn, the larger zones first, and within a zone one
/// of each host.
pub(crate) fn seating_order(nodes: &[(String, Place)]) -> Vec<String> {
    let mut primaries: Vec<_> = nodes.iter().filter(|(_, place)| place.is_primary).collect();
    primaries.sort_by_cached_key(|(name, _)| crc64(0, name.as_bytes()));
    interleave(&mut primaries, |place| &place.host);
    interleave(&mut primaries, |place| &place.zone);
    primaries.into_iter().map(|(name, _)| name.clone()).collect()
}

fn interleave(nodes: &mut Vec<&(String, Place)>, domain: fn(&Place) -> &str) {
    let mut counts = BTreeMap::<&str, usize>::new();
    let mut turns = Vec::new();
    for node in nodes.drain(..) {
        turns.push((*counts.entry(domain(&node.1)).and_modify(|count| *count += 1).or_insert(0), node));
    }
    turns.sort_by_key(|(turn, (_, place))| (*turn, Reverse(counts[domain(place)])));
    nodes.extend(turns.into_iter().map(|(_, node)| node));
}

/// Chooses up to `count` of the places, and returns their indexes. An earlier place gives way only to one that spreads the seats
/// better, so a choice that is listed first is made again. A `silent` one gives way to any other that spreads them as well.
pub(crate) fn spread(places: &[&Place], silent: &[usize], count: usize) -> Vec<usize> {
    let mut chosen: Vec<usize> = (0..count.min(places.len())).collect();
    // Each swap lowers the pairs that share a zone, else the seats that the primaries lack for a majority, else the pairs that
    // share a host, else the silent seats, else it raises the zones' primaries. So this ends.
    while let Some((seat, spare)) = improvement(places, silent, &chosen) {
        chosen[seat] = spare;
    }
    chosen
}

fn improvement(places: &[&Place], silent: &[usize], chosen: &[usize]) -> Option<(usize, usize)> {
    (0..chosen.len()).rev().find_map(|seat| {
        let cost = |candidate: usize| {
            let place = places[candidate];
            let others = || chosen.iter().filter(|other| **other != chosen[seat]).map(|other| places[*other]);
            let zones = others().filter(|other| other.zone == place.zone).count();
            let hosts = others().filter(|other| other.host == place.host).count();
            let needs_primary = 2 * others().filter(|other| other.is_primary).count() <= chosen.len();
            (
                zones,
                needs_primary && !place.is_primary,
                hosts,
                silent.contains(&candidate),
                Reverse(place.zone_primaries),
            )
        };
        let best = (0..places.len()).filter(|spare| !chosen.contains(spare)).min_by_key(|spare| cost(*spare))?;
        (cost(best) < cost(chosen[seat])).then_some((seat, best))
    })
}

/// Whether a majority of the chosen places survives the loss of any one zone, that of all replicas, and that of any one host.
pub(crate) fn resilience(places: &[&Place], chosen: &[usize]) -> (bool, bool, bool) {
    let survives = |domain: fn(&Place) -> &str| {
        let seats_with =
            |one: usize| chosen.iter().filter(|other| domain(places[**other]) == domain(places[one])).count();
        chosen.iter().all(|one| 2 * seats_with(*one) < chosen.len())
    };
    let primaries = chosen.iter().filter(|one| places[**one].is_primary).count();
    (survives(|place| &place.zone), 2 * primaries > chosen.len(), survives(|place| &place.host))
}

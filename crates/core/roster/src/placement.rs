//! Spreads the seats of witnesses over availability zones and hosts, and gives most of them to primaries.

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

/// Chooses up to `count` of the places, and returns their indexes. An earlier place gives way only to one that spreads the seats
/// better, so a choice that is listed first is made again.
pub(crate) fn spread(places: &[&Place], count: usize) -> Vec<usize> {
    let mut chosen: Vec<usize> = (0..count.min(places.len())).collect();
    // Each swap lowers the pairs that share a zone, else the seats that the primaries lack for a majority, else the pairs that
    // share a host, else it raises the zones' primaries. So this ends.
    while let Some((seat, spare)) = improvement(places, &chosen) {
        chosen[seat] = spare;
    }
    chosen
}

fn improvement(places: &[&Place], chosen: &[usize]) -> Option<(usize, usize)> {
    (0..chosen.len()).rev().find_map(|seat| {
        let cost = |candidate: usize| {
            let place = places[candidate];
            let others = || chosen.iter().filter(|other| **other != chosen[seat]).map(|other| places[*other]);
            let zones = others().filter(|other| other.zone == place.zone).count();
            let hosts = others().filter(|other| other.host == place.host).count();
            let needs_primary = 2 * others().filter(|other| other.is_primary).count() <= chosen.len();
            (zones, needs_primary && !place.is_primary, hosts, std::cmp::Reverse(place.zone_primaries))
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

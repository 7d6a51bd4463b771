//! The planner and the losses, on examples and against a brute-force search.

use std::collections::BTreeSet;

use placement::{Domain, Failover, Layout, Place, Replica, Shard, Voters};

/// `HOST` or `HOST@ZONE`.
fn place(text: &str) -> Place<'_> {
    let (host, zone) = text.split_once('@').unwrap_or((text, ""));
    Place { host, zone }
}

/// Shards are separated by commas, and start with their primary. A replica marked `!` cannot take over.
fn cluster(text: &str) -> Layout<'_> {
    let shards = text.split(',').map(|shard| {
        let mut nodes = shard.split_whitespace();
        let primary = place(nodes.next().unwrap());
        let replicas = nodes.map(|it| Replica { place: place(it.trim_matches('!')), can_take_over: !it.contains('!') });
        Shard { primary, replicas: replicas.collect() }
    });
    Layout { shards: shards.collect(), voters: Voters::Primaries }
}

#[track_caller]
fn check_plan(text: &str, expected: &[(usize, usize)]) {
    let plan = cluster(text).spread_primaries();
    assert_eq!(Vec::from_iter(plan.iter().map(|it| (it.shard, it.replica))), expected);
}

fn losses(layout: &Layout) -> Vec<String> {
    layout.losses().iter().map(|it| format!("{} {:?} {:?}", it.domain, it.missing_majority, it.shards)).collect()
}

#[test]
fn a_loss_names_the_missing_majority_and_the_shards_without_a_successor() {
    assert!(losses(&cluster("1@a 2@b, 2@b 3@c, 3@c 1@a")).is_empty());
    assert_eq!(losses(&cluster("1@a 2@b, 4@a 3@c, 3@c 1@a")), ["zone a Some((1, 2)) []"]);
    assert_eq!(losses(&cluster("1 1, 2 !3, 3 1")), ["host 1 None [0]", "host 2 None [1]"]);
    assert!(losses(&cluster("1@a 2@a, 2@a 3@a, 3@a 1@a")).is_empty(), "the only zone");
}

#[test]
fn sentinels_need_their_majority_and_their_quorum() {
    let group = |hosts: [&'static str; 3], quorum| Layout {
        voters: Voters::Sentinels { places: hosts.map(place).into(), quorum },
        ..cluster("1 2")
    };
    assert!(losses(&group(["1", "2", "3"], 2)).is_empty());
    assert_eq!(losses(&group(["1", "1", "3"], 1)), ["host 1 Some((1, 2)) []"]);
    assert_eq!(losses(&group(["1", "2", "3"], 3)), ["host 1 Some((2, 3)) []"]);
}

#[test]
fn room_is_made_before_it_is_taken() {
    check_plan("1 2, 1 2, 2 3", &[(2, 0), (0, 0)]);
}

#[test]
fn two_zones_fall_back_to_hosts_and_keep_the_zone_that_is_survived() {
    check_plan("1@a 4@b, 1@a 2@a, 3@b 2@a", &[(1, 0)]);
    check_plan("1@a 4@b, 1@a 4@b, 3@b 2@a", &[(2, 0), (0, 0)]);
    check_plan("1@a 4@b, 1@a 4@b, 3@b", &[(0, 0)]);
}

#[test]
fn a_node_without_a_zone_is_lost_with_its_host() {
    check_plan("1@a 2, 1 3, 4@b 1", &[(0, 0)]);
}

#[test]
fn zones_count_on_a_single_host() {
    check_plan("1@a 1@b, 1@a 1@c, 1@b 1@a", &[(1, 0)]);
}

#[test]
fn a_layout_that_cannot_be_repaired_is_left_alone() {
    for text in ["1 2", "1 2, 1 3", "1 2, 1 2, 1 2", "1 !2, 1 !3, 4 2", "1 2, 1, 1, 1, 3"] {
        check_plan(text, &[]);
    }
}

#[test]
fn five_hundred_shards_move_no_more_primaries_than_needed() {
    let shards = |zones: [&str; 2]| Vec::from_fn(500, |n| format!("p{n}@a r{n}@{}", zones[n % 2])).join(",");
    assert_eq!(cluster(&shards(["b", "c"])).spread_primaries().len(), 251);
    check_plan(&shards(["b", "b"]), &[]);
}

/// The domains with half of the primaries or more.
fn crowded<'a>(layout: &Layout<'a>) -> BTreeSet<Domain<'a>> {
    let count = |domain: &Domain| layout.shards.iter().filter(|it| domain.contains(it.primary)).count();
    let domains = layout.shards.iter().flat_map(|it| it.primary.domains());
    domains.filter(|domain| 2 * count(domain) >= layout.shards.len()).collect()
}

fn is_host(domain: &Domain) -> bool {
    matches!(domain, Domain::Host(_))
}

/// 2 if a majority survives any zone and host, 1 if it survives any host, or else 0.
fn grade(layout: &Layout) -> u8 {
    let crowded = crowded(layout);
    u8::from(crowded.is_empty()) + u8::from(!crowded.iter().any(is_host))
}

/// Every layout that failovers can reach.
fn reachable<'a>(layout: &Layout<'a>) -> Vec<Layout<'a>> {
    let mut all = vec![layout.clone()];
    for (shard, members) in layout.shards.iter().enumerate() {
        let before = all.len();
        for replica in (0..members.replicas.len()).filter(|it| members.replicas[*it].can_take_over) {
            all.extend_from_within(..before);
            all.iter_mut().rev().take(before).for_each(|it| it.apply(Failover { shard, replica }));
        }
    }
    all
}

fn compare_with_brute_force(places: &[&str]) {
    let is_nested = BTreeSet::from_iter(places.iter().map(|it| place(it).host)).len() == places.len();
    let mut state = 1u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % bound
    };
    let mut repaired = 0;
    for _ in 0..1000 {
        let shards = (0..1 + below(6)).map(|_| {
            let nodes = (0..[1, 2, 2, 2, 3][below(5)]).map(|index| {
                format!("{}{}", if index > 0 && below(8) == 0 { "!" } else { "" }, places[below(places.len())])
            });
            Vec::from_iter(nodes).join(" ")
        });
        let text = Vec::from_iter(shards).join(", ");
        let mut layout = cluster(&text);
        let all = reachable(&layout);
        let best = all.iter().map(grade).max().unwrap();
        let mut planned = layout.clone();
        layout.spread_primaries().into_iter().for_each(|step| planned.apply(step));
        let mut steps = 0;
        while let Some(&step) = layout.spread_primaries().first() {
            steps += 1;
            assert!(steps <= layout.shards.len(), "{text}");
            let (lost, before) = (Vec::from_iter(layout.losses().iter().map(|it| it.domain)), crowded(&layout));
            layout.apply(step);
            for loss in layout.losses().iter().filter(|it| !lost.contains(&it.domain)) {
                let is_needed = all.iter().all(|it| grade(it) == 0 || !crowded(it).is_subset(&before));
                assert!(!is_host(&loss.domain) && (!is_nested || best == 1 && is_needed), "{text}: {loss:?}");
            }
        }
        assert!(!is_nested || layout == planned && grade(&layout) == best, "{text}");
        assert_eq!(grade(&layout).min(1), best.min(1), "{text}");
        repaired += usize::from(steps > 0);
    }
    assert!(repaired > 50, "{repaired}");
}

#[test]
fn hosts_without_zones_agree_with_brute_force() {
    compare_with_brute_force(&["1", "2", "3", "4"]);
}

#[test]
fn two_zones_agree_with_brute_force() {
    compare_with_brute_force(&["1@a", "2@a", "3@b", "4@b"]);
}

#[test]
fn three_zones_agree_with_brute_force() {
    compare_with_brute_force(&["1@a", "2@a", "3@b", "4@b", "5@c"]);
}

#[test]
fn zones_on_some_hosts_agree_with_brute_force() {
    compare_with_brute_force(&["1@a", "2@a", "3@b", "4", "5"]);
}

#[test]
fn hosts_whose_nodes_differ_in_their_zone_are_survived() {
    compare_with_brute_force(&["1@a", "1", "2@a", "3@b", "3", "4"]);
}

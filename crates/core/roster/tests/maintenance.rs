//! Disks that are rolled back or cloned, and witnesses that are replaced.

use std::collections::BTreeSet;

use roster::weaken::{self, Rule};
use roster::{Found, Health, Member, Moment, Place, Reason, Settings, Standing, Witnesses};

use crate::model::{Model, TIMEOUT, Verdict};
use crate::scenes::{commits, copies, settled};

/// The scene must pass, and must lose a write without the rule.
pub fn depends_on(rule: Rule, scene: impl Fn() -> Verdict) {
    assert_eq!(scene(), Ok(()));
    weaken::set(Some(rule));
    let why = scene().expect_err("the rule is weakened");
    weaken::set(None);
    assert!(why.contains("lacks write") || why.contains("without write"), "{why}");
}

/// The numbers of the witnesses that have a seat.
fn seats(model: &Model) -> Vec<usize> {
    let witnesses = model.servers[0].member.status(model.now).witnesses;
    witnesses.iter().map(|(seat, _)| seat.name[1..].parse().unwrap()).collect()
}

fn fails_over(model: &mut Model) -> Result<bool, String> {
    model.crash(0);
    model.promote(1, false)?;
    model.run(200)?;
    commits(model, 1, 2 * TIMEOUT)
}

fn wipe_witnesses(model: &mut Model) {
    model.witnesses = (0..model.witnesses.len()).map(|_| Witnesses::new(model.draw())).collect();
}

#[test]
fn a_rolled_back_primary_leaves_the_lead_to_its_replica() {
    depends_on(Rule::Compare, || {
        let mut model = settled(2, 3, 1)?;
        let image = model.image(0);
        assert!(commits(&mut model, 0, 200)?);
        model.start_from(0, image)?;
        // The replica needs more than a timeout to reconnect.
        model.sides[1] = 1;
        model.pass(2 * TIMEOUT)?;
        model.sides[1] = 0;
        model.run(TIMEOUT)?;
        assert_eq!(model.standing(0), Standing::Outside(Reason::Behind));
        model.promote(1, false)?;
        model.follow(0, 1)?;
        model.run(4 * TIMEOUT)?;
        assert!(commits(&mut model, 1, 200)? && model.servers[0].member.is_member());
        Ok(())
    });
}

#[test]
fn a_rolled_back_replica_that_is_promoted_leaves_the_lead_to_another() {
    depends_on(Rule::Compare, || {
        let mut model = settled(3, 3, 1)?;
        let image = model.image(1);
        assert!(commits(&mut model, 0, 200)?);
        model.crash(0);
        model.start_from(1, image)?;
        model.promote(1, false)?;
        model.follow(2, 1)?;
        model.run(5 * TIMEOUT)
    });
}

#[test]
fn the_witnesses_expose_a_disk_from_two_versions_ago() {
    depends_on(Rule::Compare, || {
        let mut model = settled(3, 3, 1)?;
        let image = model.image(0);
        for replica in [1, 2] {
            model.crash(replica);
            assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
        }
        model.start_from(0, image)?;
        model.run(TIMEOUT)
    });
}

#[test]
fn a_clone_does_not_acknowledge_for_its_original() {
    for is_level in [false, true] {
        depends_on(Rule::Unique, || {
            let mut model = settled(3, 3, 1)?;
            let image = model.image(1);
            if !is_level {
                assert!(commits(&mut model, 0, 200)?);
                model.crash(1);
            }
            model.start_from(2, image)?;
            model.replicate(2, 0)?;
            model.sides[1] = 1;
            model.restart(1)?;
            assert!(commits(&mut model, 0, 3 * TIMEOUT)?);
            Ok(())
        });
    }
}

#[test]
fn the_members_replace_witnesses_that_are_all_lost() -> Verdict {
    for min_copies in [1, 2] {
        let mut model = settled(3, 3, min_copies)?;
        assert!(commits(&mut model, 0, 200)?);
        wipe_witnesses(&mut model);
        model.run(2 * TIMEOUT)?;
        assert!(!model.servers[0].member.has_witness_majority(model.now));
        model.run(6 * TIMEOUT)?;
        assert_eq!(copies(&model, 0), 3);
        model.follow(2, 1)?;
        assert!(fails_over(&mut model)?);
    }
    Ok(())
}

/// Lets time pass while server 1 reports its health to the leader. Returns whether it has kept its copy ID.
fn keeps_its_id(model: &mut Model, ms: u64) -> Result<bool, String> {
    let before = model.servers[1].member.stored().copy;
    for _ in 0..ms / 100 {
        let member = &model.servers[1].member;
        let (copy, health) = (member.stored().copy, member.health(model.now, Health::default()).to_string());
        model.call(0, |member, at| member.health_reported(at.now, copy, health.parse().unwrap()))?;
        model.run(100)?;
    }
    Ok(model.servers[1].member.stored().copy == before)
}

#[test]
fn a_replica_resigns_only_if_it_has_lost_the_witnesses_too() -> Verdict {
    for cut_off in [&[0][..], &[0, 1]] {
        let mut model = settled(2, 11, 1)?;
        model.cut_links = seats(&model).iter().flat_map(|seat| cut_off.iter().map(move |n| [*n, 2 + seat])).collect();
        assert_eq!(keeps_its_id(&mut model, 10 * TIMEOUT)?, cut_off == [0]);
        assert!(commits(&mut model, 0, 200)?);
        assert!(fails_over(&mut model)?);
    }
    Ok(())
}

#[test]
fn witnesses_are_not_replaced_without_a_member_that_may_be_with_them() {
    depends_on(Rule::Reseat, || {
        let mut model = settled(2, 11, 1)?;
        seats(&model).into_iter().for_each(|seat| model.sides[2 + seat] = 1);
        model.sides[1] = 1;
        model.promote(1, false)?;
        model.run(200)?;
        assert!(commits(&mut model, 1, 10 * TIMEOUT)?);
        Ok(())
    });
}

#[test]
fn witnesses_that_fail_one_after_the_other_lose_their_seats() -> Verdict {
    let mut model = settled(2, 6, 1)?;
    for _ in 0..4 {
        let seat = seats(&model)[0];
        model.sides[2 + seat] = 1;
        model.run(4 * TIMEOUT)?;
    }
    assert!(fails_over(&mut model)?);
    Ok(())
}

#[test]
fn a_witness_that_returns_learns_at_once_that_it_has_lost_its_seat() -> Verdict {
    let mut model = settled(2, 6, 1)?;
    let seat = seats(&model)[0];
    model.sides[2 + seat] = 1;
    model.run(4 * TIMEOUT)?;
    model.sides[2 + seat] = 0;
    model.run(TIMEOUT)?;
    assert!(!seats(&model).contains(&seat));
    assert_eq!(model.witnesses[seat].answer("group", None).roster(), model.servers[0].member.roster());
    Ok(())
}

fn primary() -> Member {
    let settings = Settings::default();
    Member::new(None, &Found::default(), settings, true, 1, 0)
}

/// The names of the seated Sentinels after these have called. `records` has one record for each Sentinel. The one named
/// "r" is retiring.
fn seats_after_calls(member: &mut Member, records: &mut Witnesses, now: u64, names: [&str; 3]) -> String {
    for name in names.repeat(10) {
        member.add_sentinel(now, name, if name == "r" { 0 } else { 3 });
        let request = member.take_request(name);
        member.hear(Moment { now, end: 0 }, name, records.answer(name, request.as_ref()));
    }
    member.status(now).witnesses.into_iter().map(|(seat, _)| seat.name).collect()
}

#[test]
fn a_new_sentinel_takes_the_seat_of_one_that_has_disconnected() {
    let (mut member, mut records) = (primary(), Witnesses::new(1));
    assert_eq!(seats_after_calls(&mut member, &mut records, 0, ["a", "b", "c"]), "abc");
    // "b" is only reset, and a short-lived "x" must not take its seat.
    ["b", "c"].into_iter().for_each(|name| member.sentinel_disconnected(name));
    seats_after_calls(&mut member, &mut records, 0, ["a", "x", "x"]);
    member.sentinel_disconnected("x");
    assert_eq!(seats_after_calls(&mut member, &mut records, 0, ["a", "b", "b"]), "abc");
    assert_eq!(seats_after_calls(&mut member, &mut records, 0, ["a", "b", "c"]), "abc");
    member.sentinel_disconnected("a");
    assert_eq!(seats_after_calls(&mut member, &mut records, 0, ["b", "c", "d"]), "bcd");
    assert_eq!(seats_after_calls(&mut member, &mut records, 0, ["c", "d", "e"]), "bcde");
}

#[test]
fn sentinels_are_summoned_once_when_a_request_waits_for_them() {
    let (mut member, mut records) = (primary(), Witnesses::new(1));
    seats_after_calls(&mut member, &mut records, 0, ["a", "b", "c"]);
    assert!(!member.take_summons(0));
    member.configure(Moment { now: 0, end: 0 }, Settings { timeout_ms: 2000, ..Settings::default() });
    assert_eq!([member.take_summons(0), member.take_summons(0)], [true, false]);
}

#[test]
fn a_retiring_sentinel_gives_up_its_seat_once_three_others_answer() {
    let (mut member, mut records) = (primary(), Witnesses::new(1));
    for (names, seats) in [(["a", "b", "r"], "abr"), (["a", "b", "c"], "abc"), (["a", "b", "r"], "abc")] {
        assert_eq!(seats_after_calls(&mut member, &mut records, 0, names), seats);
    }
}

#[test]
fn a_sentinel_that_is_reset_while_another_times_out_keeps_its_seat() {
    let (mut member, mut records) = (primary(), Witnesses::new(1));
    for (now, names) in [(0, ["a", "b", "c"]), (2000, ["a", "b", "b"])] {
        assert_eq!(seats_after_calls(&mut member, &mut records, now, names), "abc");
    }
    member.sentinel_disconnected("b");
    seats_after_calls(&mut member, &mut records, 4000, ["a", "x", "x"]);
    member.sentinel_disconnected("x");
    assert_eq!(seats_after_calls(&mut member, &mut records, 4000, ["a", "b", "b"]), "abc");
    assert_eq!(seats_after_calls(&mut member, &mut records, 4000, ["a", "b", "x"]), "abx");
}

#[test]
fn a_failover_survives_the_loss_of_any_zone() -> Verdict {
    for (zones, lost) in
        ["aaaaabbbbbccccc", "aaaaaaabc", "aabc"].into_iter().flat_map(|it| ['a', 'b', 'c'].map(|lost| (it, lost)))
    {
        let mut model = Model::new(1, 2, zones.len(), 1);
        model.set_places(zones.chars().map(|zone| Place { zone: zone.into(), ..Place::default() }).collect());
        model.run(2 * TIMEOUT)?;
        let settled = model.servers[0].member.roster().cloned();
        model.run(40 * TIMEOUT)?;
        assert_eq!(model.servers[0].member.roster(), settled.as_ref(), "the seats stay where they are");
        zones.match_indices(lost).for_each(|(node, _)| model.sides[2 + node] = 1);
        assert!(fails_over(&mut model)?, "{zones} without {lost}");
    }
    Ok(())
}

#[test]
fn the_primary_of_a_cluster_that_shrinks_to_one_node_continues() -> Verdict {
    let mut model = settled(3, 3, 1)?;
    for removed in [2, 1] {
        model.crash(removed);
        model.set_places(vec![Place::default(); removed]);
        assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    }
    Ok(())
}

#[test]
fn a_replica_that_shuts_down_is_dropped_at_once_unless_it_is_needed() -> Verdict {
    for min_copies in [1, 2] {
        let mut model = settled(2, 3, min_copies)?;
        model.shut_down(1)?;
        assert_eq!((commits(&mut model, 0, 100)?, copies(&model, 0)), (min_copies == 1, min_copies));
    }
    Ok(())
}

#[test]
fn a_replica_is_not_late_while_its_primary_does_not_serve_it() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    let copy = model.servers[1].member.stored().copy;
    model.sides[1] = 1;
    for _ in 0..30 {
        model.call(0, |member, _| member.excuse(copy))?;
        assert!(!commits(&mut model, 0, 100)?);
    }
    assert!(commits(&mut model, 0, TIMEOUT + 200)?);
    Ok(())
}

#[test]
fn a_distant_replica_joins_under_writes_if_it_keeps_the_timeout() -> Verdict {
    for (ticks, expected) in [(4, 2), (12, 1)] {
        let mut model = Model::new(1, 2, 3, 1);
        model.acks_in_flight = ticks;
        for _ in 0..50 {
            commits(&mut model, 0, 100)?;
        }
        assert_eq!(copies(&model, 0), expected);
    }
    Ok(())
}

#[test]
fn a_shard_continues_when_all_replicas_of_the_cluster_stop() -> Verdict {
    for (nodes, per_shard, hosts) in [(6, 2, 1), (6, 2, 6), (9, 3, 3), (12, 4, 12), (4, 2, 1), (20, 2, 4)] {
        let mut model = Model::new(1, 2, nodes, 1);
        // The other shards fail over after the seats were first given out.
        for position in [1, 0] {
            let is_primary = |n: usize| n % per_shard == if n < per_shard { 0 } else { position };
            let place =
                |n: usize| Place { host: (n % hosts).to_string(), is_primary: is_primary(n), ..Place::default() };
            model.set_places((0..nodes).map(place).collect());
            model.run(5 * TIMEOUT)?;
        }
        (0..nodes).filter(|n| n % per_shard > 0).for_each(|n| model.sides[2 + n] = 1);
        model.shut_down(1)?;
        assert!(commits(&mut model, 0, 300)?, "{nodes} nodes on {hosts} hosts");
    }
    Ok(())
}

#[test]
fn a_failover_survives_the_loss_of_any_minority_of_the_primaries() -> Verdict {
    for primaries in [5, 9, 15] {
        let mut model = Model::new(1, 2, 2 * primaries, 1);
        // The first seats were given out in a smaller cluster.
        for count in [3, primaries] {
            model.set_places((0..2 * primaries).map(|n| Place { is_primary: n < count, ..Place::default() }).collect());
            model.run(5 * TIMEOUT)?;
        }
        assert_eq!(BTreeSet::from_iter(seats(&model)), (0..primaries).collect());
        (0..primaries / 2).for_each(|n| model.sides[2 + n] = 1);
        assert!(fails_over(&mut model)?);
    }
    Ok(())
}

#[test]
fn all_shards_of_a_large_cluster_seat_the_same_primaries_of_every_zone() -> Verdict {
    let zone = |n: usize| [0, 0, 0, 1, 2][n % 5];
    let mut choices = BTreeSet::new();
    for seed in 1..4 {
        let mut model = Model::new(seed, 2, 30, 1);
        model.set_places(
            (0..30).map(|n| Place { zone: zone(n).to_string(), is_primary: true, ..Place::default() }).collect(),
        );
        model.run(5 * TIMEOUT)?;
        assert_eq!([0, 1, 2].map(|of| seats(&model).into_iter().filter(|n| zone(*n) == of).count()), [5; 3]);
        choices.insert(seats(&model));
    }
    assert_eq!(choices.len(), 1);
    Ok(())
}

#[test]
fn reseating_keeps_the_minimum_of_copies() -> Verdict {
    let mut model = settled(2, 3, 2)?;
    wipe_witnesses(&mut model);
    let generation = |model: &Model| model.servers[0].member.roster().map(|roster| roster.generation);
    for _ in 0..100 {
        model.run(100)?;
        if generation(&model) == Some(2) {
            break;
        }
    }
    assert_eq!((generation(&model), model.servers[0].member.roster().map(|it| it.members.len())), (Some(2), Some(2)));
    Ok(())
}

/// Six shards, whose first `failed` primaries have crashed and been replaced.
fn fail_primaries(model: &mut Model, failed: usize) {
    let is_primary = |n: usize| (failed..failed + 6).contains(&n);
    model.set_places((0..12).map(|n| Place { is_primary: is_primary(n), ..Place::default() }).collect());
    (0..failed).for_each(|n| model.sides[2 + n] = 1);
}

#[test]
fn a_leader_reseats_when_only_the_new_primaries_are_up() -> Verdict {
    let mut model = Model::new(1, 2, 12, 1);
    for failed in [0, 6] {
        fail_primaries(&mut model, failed);
        model.run(10 * TIMEOUT)?;
    }
    assert!(fails_over(&mut model)?);
    Ok(())
}

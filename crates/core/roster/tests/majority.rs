//! Any majority of a group serves, and what still protects it from a restored or damaged copy meanwhile.

use roster::weaken::{self, Rule};
use roster::{Listed, Reason, Standing, Witnesses};

use crate::groups::{AWAITING, drop_third, fail_over, leader, power_failure};
use crate::maintenance::depends_on;
use crate::model::{Model, TIMEOUT, Verdict};
use crate::safety::number;
use crate::scenes::{commits, copies};

const BEHIND: Standing = Standing::Outside(Reason::Behind);

#[test]
fn a_restarted_copy_leads_beside_an_outdated_one() -> Verdict {
    for (candidate, is_other_wiped) in [(0, false), (1, false), (1, true)] {
        let mut model = Model::group(1, 3)?;
        drop_third(&mut model)?;
        assert!(commits(&mut model, 0, 200)?);
        power_failure(&mut model, &[candidate, 2])?;
        if is_other_wiped {
            model.wipe(1 - candidate);
            model.restart(1 - candidate)?;
        }
        fail_over(&mut model, candidate)?;
        model.run(9 * TIMEOUT)?;
        assert_eq!(model.standing(candidate), AWAITING);
        assert!(commits(&mut model, candidate, 5 * TIMEOUT)?, "server {candidate}");
        assert!(model.servers[2].member.roster().is_some_and(|it| it.version > 1000), "the drop is dated");
    }
    Ok(())
}

/// Only servers 0 and 1 are in the roster. All stop, and server 0 starts without a committed write.
fn restored_primary() -> Result<Model, String> {
    let mut model = Model::group(1, 3)?;
    drop_third(&mut model)?;
    let image = model.image(0);
    assert!(commits(&mut model, 0, 200)?);
    power_failure(&mut model, &[])?;
    model.start_from(0, image)?;
    Ok(model)
}

#[test]
fn a_restored_copy_does_not_lead_alone_or_beside_an_empty_server() {
    for (rule, is_wiped) in [(Rule::Majority, false), (Rule::CountEmpty, true)] {
        depends_on(rule, || {
            let mut model = restored_primary()?;
            // The witness of server 2 votes in both cases.
            if is_wiped {
                model.wipe(2);
            } else {
                model.servers[2].follows = Some(1);
            }
            model.restart(2)?;
            model.run(60 * TIMEOUT)?;
            assert_eq!(model.standing(0), AWAITING);
            Ok(())
        });
    }
}

#[test]
fn a_restored_copy_leaves_the_lead_to_a_complete_one_that_is_slower() {
    for rule in [Rule::Patience, Rule::Yield] {
        depends_on(rule, || {
            let mut model = restored_primary()?;
            model.restart(2)?;
            model.run(8 * TIMEOUT)?;
            model.restart(1)?;
            model.run(25 * TIMEOUT)?;
            assert_eq!(model.standing(0), BEHIND);
            fail_over(&mut model, 1)?;
            model.run(TIMEOUT)?;
            assert!(commits(&mut model, 1, 5 * TIMEOUT)?);
            Ok(())
        });
    }
}

#[test]
fn a_restored_copy_does_not_lead_past_a_complete_one_that_has_lost_its_id() {
    depends_on(Rule::CountSurplus, || {
        let mut model = Model::group(1, 3)?;
        let image = model.image(0);
        assert!(commits(&mut model, 0, 200)?);
        model.call(1, |member, at| member.discard_copy(at.now))?;
        power_failure(&mut model, &[1])?;
        model.start_from(0, image)?;
        model.run(60 * TIMEOUT)?;
        assert_eq!(model.standing(0), AWAITING);
        Ok(())
    });
}

#[test]
fn a_copy_with_an_uncommitted_write_that_does_not_take_over_only_delays_the_others() -> Verdict {
    for (is_silent, seconds) in [(true, 25), (false, 42)] {
        let mut model = Model::group(1, 3)?;
        drop_third(&mut model)?;
        let image = model.image(0);
        model.write(0)?;
        model.replicate(1, usize::MAX)?;
        power_failure(&mut model, &[1, 2])?;
        model.start_from(0, image)?;
        model.run(TIMEOUT)?;
        assert_eq!(model.standing(0), BEHIND);
        if is_silent {
            model.crash(1);
        }
        model.run(seconds * TIMEOUT)?;
        assert!(commits(&mut model, 0, 2 * TIMEOUT)?, "{:?}", model.standing(0));
    }
    Ok(())
}

#[test]
fn a_restored_copy_does_not_lead_past_one_that_has_more_data_but_no_id() -> Verdict {
    let mut model = Model::group(1, 3)?;
    drop_third(&mut model)?;
    let image = model.image(0);
    assert!(commits(&mut model, 0, 200)?);
    model.call(1, |member, at| member.discard_copy(at.now))?;
    model.servers[1].settings.is_electable = false;
    power_failure(&mut model, &[1, 2])?;
    model.start_from(0, image)?;
    model.run(100 * TIMEOUT)?;
    assert_eq!(leader(&model), None);
    Ok(())
}

#[test]
fn a_recovery_without_loss_keeps_the_intact_member_in_the_roster() -> Verdict {
    let mut model = Model::group(1, 3)?;
    drop_third(&mut model)?;
    let image = model.image(0);
    model.write(0)?;
    model.replicate(1, usize::MAX)?;
    model.call(1, |member, at| member.discard_copy(at.now))?;
    power_failure(&mut model, &[1, 2])?;
    model.start_from(0, image)?;
    model.run(6 * TIMEOUT)?;
    assert_eq!((leader(&model), copies(&model, 1)), (Some(1), 2));
    model.crash(1);
    fail_over(&mut model, 0)?;
    assert!(commits(&mut model, 0, 15 * TIMEOUT)?);
    Ok(())
}

#[test]
fn a_doubtful_copy_waits_for_an_intact_one_also_after_another_restart() {
    depends_on(Rule::Doubt, || {
        let mut model = Model::group(1, 3)?;
        drop_third(&mut model)?;
        assert!(commits(&mut model, 0, 200)?);
        model.damage_tail(0);
        for _ in 0..2 {
            power_failure(&mut model, &[0, 2])?;
            model.run(60 * TIMEOUT)?;
            assert_eq!(model.standing(0), AWAITING);
        }
        model.restart(1)?;
        model.run(TIMEOUT)?;
        fail_over(&mut model, 1)?;
        model.run(TIMEOUT)?;
        assert!(commits(&mut model, 1, 5 * TIMEOUT)?);
        assert!(!model.servers[0].member.stored().marks.is_doubtful);
        Ok(())
    });
}

#[test]
fn two_doubtful_members_resume_together() -> Verdict {
    let mut model = Model::group(1, 3)?;
    model.write(0)?;
    model.replicate(1, usize::MAX)?;
    (0..2).for_each(|n| model.damage_tail(n));
    power_failure(&mut model, &[0, 1])?;
    assert!(commits(&mut model, 0, 14 * TIMEOUT)?);
    Ok(())
}

#[test]
fn a_rebooted_member_keeps_its_copy_id_if_the_roster_needs_it() -> Verdict {
    for is_needed in [true, false] {
        let mut model = Model::group(1, 3)?;
        if is_needed {
            drop_third(&mut model)?;
        }
        let copy = model.servers[1].member.stored().copy;
        model.crash(1);
        model.servers[1].stale_link = Some(copy);
        model.restart(1)?;
        model.run(500)?;
        assert_eq!(model.servers[1].member.stored().copy, copy);
        assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
        assert_eq!(model.servers[1].member.stored().copy == copy, is_needed);
    }
    Ok(())
}

#[test]
fn a_clone_of_a_running_member_does_not_acknowledge_under_its_id() {
    depends_on(Rule::Defer, || {
        let mut model = Model::group(1, 3)?;
        drop_third(&mut model)?;
        model.start_from(2, model.image(1))?;
        for _ in 0..30 {
            model.replicate(2, usize::MAX)?;
            model.write(0)?;
            model.replicate(2, usize::MAX)?;
            model.acknowledge(2)?;
            model.check()?;
            model.run(100)?;
        }
        assert_eq!(model.acknowledged.len(), 30);
        Ok(())
    });
}

/// The members of five, after the replicas have stopped acknowledging and one was wiped.
fn members_after_silence() -> Result<Vec<usize>, String> {
    let mut model = Model::group(1, 5)?;
    // Their witnesses still vote.
    (2..5).try_for_each(|n| model.follow(n, 1))?;
    model.run(200)?;
    model.wipe(1);
    model.run(2 * TIMEOUT)?;
    let roster = model.servers[0].member.roster().expect("it leads");
    Ok([0, 2, 3, 4].into_iter().filter(|n| roster.members.contains(&model.servers[*n].member.stored().copy)).collect())
}

#[test]
fn the_former_id_of_a_wiped_server_does_not_keep_the_place_of_a_real_copy() {
    assert_eq!(members_after_silence(), Ok(vec![0, 2, 3, 4]));
    weaken::set(Some(Rule::Keep));
    assert_eq!(members_after_silence().map(|members| members.len()), Ok(2));
}

fn seats(model: &Model, n: usize) -> Vec<usize> {
    let roster = model.servers[n].member.roster().expect("it has one");
    roster.witnesses.iter().map(|seat| seat.name[1..].parse().unwrap()).collect()
}

/// Does what the Sentinels do, for a minute at most. Returns whether a write is acknowledged.
fn serves(model: &mut Model) -> Result<bool, String> {
    for _ in 0..30 {
        let running = Vec::from_iter((0..model.servers.len()).filter(|n| model.servers[*n].is_up));
        let members = || running.iter().copied().filter(|n| model.servers[*n].member.is_member());
        let tries = |n: &usize| !matches!(model.standing(*n), Standing::Following | Standing::Outside(_));
        let rank = |n: &usize| model.servers[*n].member.roster().map(|it| it.rank());
        let chosen = members().filter(tries).max_by_key(rank).or(members().max_by_key(rank));
        let Some(chosen) = chosen else { return Ok(false) };
        fail_over(model, chosen)?;
        if commits(model, chosen, 2 * TIMEOUT)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Hosts fail, are cut off and return. Then a majority is left, which must serve.
fn any_majority(seed: u64) -> Verdict {
    let members = [3, 5, 4, 7, 5, 6][seed as usize % 6];
    let mut model = Model::group(seed, members)?;
    for _ in 0..2 * members {
        let n = model.below(members);
        match model.below(10) {
            0..4 => model.crash(n),
            4 if model.servers[n].is_up => model.shut_down(n)?,
            5 => model.sides[n] ^= 1,
            6 if model.servers[n].is_up => fail_over(&mut model, n)?,
            _ => model.restart(n)?,
        }
        leader(&model).map_or(Ok(()), |n| model.write(n))?;
        let pause = [100, 400, 1_500, 4_000][model.below(4)];
        model.run(pause)?;
    }
    model.sides.fill(0);
    // Those that have the fewest writes are the hardest majority.
    let mut order = Vec::from_iter(0..members);
    order.sort_by_cached_key(|n| (model.servers[*n].stream.len(), model.draw()));
    order[members / 2 + 1..].iter().for_each(|n| model.crash(*n));
    order[..=members / 2].iter().try_for_each(|n| model.restart(*n))?;
    model.run(TIMEOUT)?;
    if serves(&mut model)? { Ok(()) } else { Err(format!("{:?} of {members} do not serve", &order[..=members / 2])) }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn any_majority_of_three_to_seven_serves() {
    let (first, count) = (number("RUBELLITE_SEED", 0) % (1 << 48), 24 * number("RUBELLITE_SCALE", 1));
    (first..first + count).for_each(|seed| assert_eq!(any_majority(seed), Ok(()), "seed {seed}"));
    for rule in [Rule::Half, Rule::Seats] {
        weaken::set(Some(rule));
        assert!((0..200).any(|seed| any_majority(seed).is_err()), "{rule:?} can be weakened unnoticed");
    }
}

#[test]
fn five_members_keep_their_seats_and_need_three_copies() -> Verdict {
    for scales_copies in [true, false] {
        let mut model = Model::group(1, 5)?;
        model.set_list(5, scales_copies);
        (3..5).for_each(|n| model.crash(n));
        model.run(6 * TIMEOUT)?;
        assert_eq!((seats(&model, 0).len(), copies(&model, 0)), (5, 3));
        // Its witness still votes.
        model.follow(2, 1)?;
        assert_eq!(commits(&mut model, 0, 3 * TIMEOUT)?, !scales_copies);
        assert_eq!(model.servers[0].member.minimal_reign().is_some(), !scales_copies);
    }
    Ok(())
}

/// Whether writes go on when three members grow to five, while only two of them have the data.
fn grows_without_a_pause() -> Result<bool, String> {
    let mut model = Model::group(1, 5)?;
    model.set_list(3, true);
    (3..5).for_each(|n| model.crash(n));
    (2..5).try_for_each(|n| model.follow(n, 1))?;
    model.run(6 * TIMEOUT)?;
    assert_eq!((seats(&model, 0), copies(&model, 0)), (vec![0, 1, 2], 2));
    for n in 3..5 {
        model.wipe(n);
        model.witnesses[n] = Witnesses::new(model.draw()).with_stamps();
        model.restart(n)?;
        model.follow(n, 7 - n)?;
    }
    model.set_list(5, true);
    model.run(6 * TIMEOUT)?;
    let goes_on = commits(&mut model, 0, 200)?;
    (2..5).try_for_each(|n| model.follow(n, 0))?;
    model.run(6 * TIMEOUT)?;
    assert_eq!((seats(&model, 0).len(), copies(&model, 0)), (5, 5));
    Ok(goes_on)
}

#[test]
fn a_seat_is_added_only_if_the_members_suffice() {
    assert_eq!(grows_without_a_pause(), Ok(true));
    weaken::set(Some(Rule::AddSeat));
    assert_eq!(grows_without_a_pause(), Ok(false));
}

#[test]
fn a_seat_follows_its_address() -> Verdict {
    let list = |model: &mut Model, sentinels: &[Option<usize>]| {
        let describe = |(n, id): (usize, &Option<usize>)| Listed {
            address: n.to_string(),
            sentinel: id.map(|id| format!("w{id}")),
        };
        model.servers[0].member.set_list(sentinels.iter().enumerate().map(describe).collect(), true);
    };
    let mut model = Model::group(1, 6)?;
    list(&mut model, &[0, 1, 2, 3, 4].map(Some));
    (4..6).for_each(|n| model.crash(n));
    model.run(6 * TIMEOUT)?;
    assert_eq!(seats(&model, 0), [0, 1, 2, 3, 4], "only the unlisted witness loses its seat by silence");
    for sentinel in [None, Some(5)] {
        power_failure(&mut model, &[0, 1, 2, 3])?;
        list(&mut model, &[Some(0), Some(1), Some(2), Some(3), sentinel]);
        model.run(6 * TIMEOUT)?;
        assert_eq!(seats(&model, 0), [0, 1, 2, 3, 4], "the leader does not know whose seat that is");
    }
    model.restart(5)?;
    model.run(35 * TIMEOUT)?;
    assert_eq!(seats(&model, 0), [0, 1, 2, 3, 5]);
    Ok(())
}

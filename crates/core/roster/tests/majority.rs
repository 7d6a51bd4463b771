//! Any majority of a group serves, and what still protects it from a restored or damaged copy meanwhile.

use roster::weaken::{self, Rule};
use roster::{Reason, Standing};

use crate::groups::{AWAITING, drop_third, fail_over, leader, power_failure};
use crate::maintenance::depends_on;
use crate::model::{Model, TIMEOUT, Verdict};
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

/// The members of five that need three copies, after the replicas have stopped acknowledging and one was wiped.
fn members_after_silence() -> Result<Vec<usize>, String> {
    let mut model = Model::group(1, 5)?;
    model.servers.iter_mut().for_each(|it| it.settings.min_copies = 3);
    power_failure(&mut model, &[0, 1, 2, 3, 4])?;
    model.run(3 * TIMEOUT)?;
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

//! The rules that apply only in a group, where each member's directory holds a copy and a witness (rules 22 to 25).

use roster::weaken::{self, Rule};
use roster::{Found, Member, Moment, Reason, Refusal, Request, Settings, Standing, Upstream, Witnesses};

use crate::model::{Image, Model, TIMEOUT, Verdict};
use crate::safety::number;
use crate::scenes::{commits, copies, settled};

pub const AWAITING: Standing = Standing::Stalled(Reason::AwaitingMembers);

/// All members stop, and these return.
pub fn power_failure(model: &mut Model, back: &[usize]) -> Verdict {
    (0..model.servers.len()).for_each(|n| model.crash(n));
    back.iter().try_for_each(|n| model.restart(*n))
}

/// This member is promoted, and the others follow it.
pub fn fail_over(model: &mut Model, to: usize) -> Verdict {
    model.promote(to, false)?;
    (0..model.servers.len()).try_for_each(|n| model.follow(n, to))
}

fn seats_up(model: &Model, n: usize) -> usize {
    model.servers[n].member.status(model.now).witnesses_up
}

#[test]
fn a_majority_resumes_ten_seconds_after_a_power_failure() -> Verdict {
    for (members, back) in [(3, &[0, 1][..]), (3, &[1, 2]), (5, &[0, 3, 4]), (5, &[2, 3, 4])] {
        let mut model = Model::group(1, members)?;
        assert!(commits(&mut model, 0, 200)?);
        power_failure(&mut model, back)?;
        fail_over(&mut model, back[0])?;
        model.run(9 * TIMEOUT)?;
        assert_eq!(model.standing(back[0]), AWAITING);
        assert!(commits(&mut model, back[0], 4 * TIMEOUT)?, "{back:?} of {members}");
    }
    Ok(())
}

#[test]
fn outside_a_group_a_majority_goes_on_waiting() -> Verdict {
    let mut model = settled(3, 3, 2)?;
    power_failure(&mut model, &[0, 1])?;
    model.run(30 * TIMEOUT)?;
    assert_eq!(model.standing(0), AWAITING);
    Ok(())
}

#[test]
fn a_late_replica_stays_if_the_only_spare_copy_is_leaving() -> Verdict {
    for (late, leaving) in [(1, 2), (2, 1)] {
        let mut model = Model::group(1, 3)?;
        model.sides[late] = 1;
        model.write(0)?;
        model.run(TIMEOUT)?;
        model.shut_down(leaving)?;
        model.run(500)?;
        model.sides[late] = 0;
        assert!(commits(&mut model, 0, 3 * TIMEOUT)?);
        assert_eq!(model.servers[0].member.status(model.now).drops, 1);
    }
    Ok(())
}

#[test]
fn of_two_late_replicas_the_one_that_has_answered_last_stays() -> Verdict {
    for (late, dead) in [(1, 2), (2, 1)] {
        let mut model = Model::group(1, 3)?;
        model.crash(dead);
        model.run(500)?;
        model.sides[late] = 1;
        // A pause of the primary restarts both timeouts.
        model.write(0)?;
        model.now += TIMEOUT;
        model.run(2 * TIMEOUT)?;
        model.sides[late] = 0;
        assert!(commits(&mut model, 0, 3 * TIMEOUT)?);
        assert_eq!(model.servers[0].member.status(model.now).drops, 1);
    }
    Ok(())
}

#[test]
fn a_successor_that_has_heard_from_no_copy_drops_the_former_primary() -> Verdict {
    for seed in 1..=8 {
        let mut model = Model::group(seed, 3)?;
        model.crash(0);
        model.promote(1, true)?;
        model.run(3 * TIMEOUT)?;
        fail_over(&mut model, 1)?;
        assert!(commits(&mut model, 1, 3 * TIMEOUT)?);
        assert_eq!(model.servers[1].member.status(model.now).drops, 1, "seed {seed}");
    }
    Ok(())
}

/// A replica shuts down, and its grace has just ended.
fn propose_drop(model: &mut Model, n: usize) -> Verdict {
    model.shut_down(n)?;
    model.now += 300;
    model.tick(0)
}

#[test]
fn a_primary_that_fails_during_a_drop_does_not_need_that_replica() -> Verdict {
    for is_wiped in [false, true] {
        let mut model = Model::group(1, 3)?;
        propose_drop(&mut model, 2)?;
        let Image(_, file) = model.image(0);
        model.run(100)?;
        assert_eq!(copies(&model, 0), 2);
        power_failure(&mut model, &[1])?;
        if is_wiped {
            model.wipe(2);
            model.restart(2)?;
        }
        // The drop is decided, and the primary's file only says that it was proposed.
        model.start_from(0, Image(model.image(0).0, file))?;
        model.run(9 * TIMEOUT)?;
        assert_eq!(model.standing(0), AWAITING);
        assert!(commits(&mut model, 0, 4 * TIMEOUT)?);
    }
    Ok(())
}

#[test]
fn a_primary_that_fails_during_a_drop_waits_if_only_that_replica_has_a_write() -> Verdict {
    // With fewer than three members left, the primary would step down at once.
    let mut model = Model::group(1, 4)?;
    model.servers[1..3].iter_mut().for_each(|server| server.has_aof = false);
    model.run(100)?;
    let [Image(stream, _), first, second] = [0, 1, 2].map(|n| model.image(n));
    assert!(commits(&mut model, 0, 200)?);
    propose_drop(&mut model, 3)?;
    let Image(_, file) = model.image(0);
    model.run(100)?;
    assert_eq!(copies(&model, 0), 3);
    // All three members answer without the write. Two have lost their copy IDs, so no majority is intact.
    power_failure(&mut model, &[3])?;
    model.start_from(0, Image(stream, file))?;
    model.start_from(1, first)?;
    model.start_from(2, second)?;
    model.run(30 * TIMEOUT)?;
    assert_eq!((model.standing(0), model.has_all(3)), (AWAITING, true));
    Ok(())
}

#[test]
fn an_uncommitted_surplus_that_cannot_take_over_does_not_stop_a_majority() -> Verdict {
    for is_lost_later in [false, true] {
        let mut model = Model::group(1, 3)?;
        model.write(0)?;
        model.replicate(1, usize::MAX)?;
        model.write(0)?;
        if !is_lost_later {
            model.call(0, |member, at| member.discard_copy(at.now))?;
        }
        power_failure(&mut model, &[0, 1, 2])?;
        model.follow(0, 1)?;
        fail_over(&mut model, 1)?;
        model.run(TIMEOUT)?;
        if is_lost_later {
            model.run(20 * TIMEOUT)?;
            assert_eq!(model.standing(1), Standing::Outside(Reason::Behind));
            model.crash(0);
        }
        assert!(commits(&mut model, 1, 30 * TIMEOUT)?, "{:?}", model.standing(1));
    }
    Ok(())
}

/// These replicas give up their copy IDs. The first of them gets a write that the primary then loses with its power.
fn surplus_without_a_copy_id(model: &mut Model, replicas: &[usize], is_committed: bool) -> Verdict {
    let image = model.image(0);
    model.write(0)?;
    if is_committed {
        model.run(100)?;
    }
    model.replicate(replicas[0], usize::MAX)?;
    replicas.iter().try_for_each(|n| model.call(*n, |member, at| member.discard_copy(at.now)))?;
    power_failure(model, &[1, 2])?;
    model.start_from(0, image)
}

/// The roster lists only servers 0 and 1.
pub fn drop_third(model: &mut Model) -> Verdict {
    model.crash(2);
    model.run(3 * TIMEOUT)?;
    assert_eq!(copies(model, 0), 2);
    Ok(())
}

pub fn leader(model: &Model) -> Option<usize> {
    model.servers.iter().position(|it| it.is_up && it.member.leads())
}

#[test]
fn a_former_member_with_more_data_than_an_intact_one_resumes() -> Verdict {
    for (replicas, is_committed) in [(&[1][..], false), (&[1], true), (&[1, 2], false), (&[1, 2], true)] {
        let mut model = Model::group(1, 3)?;
        if replicas.len() == 1 {
            drop_third(&mut model)?;
        }
        surplus_without_a_copy_id(&mut model, replicas, is_committed)?;
        model.run(TIMEOUT)?;
        assert_eq!(model.standing(0), Standing::Outside(Reason::Behind));
        power_failure(&mut model, &[0, 1, 2])?;
        model.run(6 * TIMEOUT)?;
        let leader = leader(&model).expect("a copy has resumed");
        fail_over(&mut model, leader)?;
        assert!(commits(&mut model, leader, 3 * TIMEOUT)?, "{replicas:?}");
        assert_eq!(model.acknowledged.len(), 1 + usize::from(is_committed));
    }
    Ok(())
}

#[test]
fn a_replica_that_was_taken_for_a_clone_of_itself_resumes_too() -> Verdict {
    let mut model = Model::group(1, 3)?;
    drop_third(&mut model)?;
    // The connection of its previous process is still open.
    let greeting = model.call(1, |member, at| member.introduction(at, 0))?;
    let answer = model.call(0, |member, at| member.greeted(at, &greeting, true))?;
    assert!(answer.rejects_claim() && model.call(1, |member, at| member.judge(at, Some(&answer), false))?.is_ok());
    surplus_without_a_copy_id(&mut model, &[1], false)?;
    model.run(6 * TIMEOUT)?;
    assert_eq!(leader(&model), Some(1));
    Ok(())
}

#[test]
fn no_copy_resumes_unless_it_is_known_to_have_the_data_of_an_intact_member() -> Verdict {
    for case in ["no intact member", "diverged", "rolled back", "unranked", "member down"] {
        let mut model = Model::group(1, 3)?;
        surplus_without_a_copy_id(&mut model, &[1, 2], false)?;
        match case {
            "no intact member" => model.call(0, |member, at| member.discard_copy(at.now))?,
            "diverged" => model.call(1, |member, _| member.note_divergence())?,
            "rolled back" => model.call(1, |member, at| member.rolled_back(at.now))?,
            "unranked" => model.call(1, |member, at| assert!(member.replace_data(at.now)))?,
            _ => model.crash(2),
        }
        model.run(30 * TIMEOUT)?;
        assert_eq!(leader(&model), None, "{case}");
    }
    Ok(())
}

#[test]
fn a_new_copy_id_replaces_the_former_one_as_soon_as_that_can_be_dropped() -> Verdict {
    for (members, steps) in (0..15).flat_map(|steps| [(4, steps), (5, steps)]) {
        let mut model = Model::group(1, members)?;
        (1..members).try_for_each(|n| model.call(n, |member, at| member.discard_copy(at.now)))?;
        model.run(100 * steps)?;
        // Of five, the first new ID is too few for a drop (rule 3).
        assert!(copies(&model, 0) <= members + usize::from(members == 5), "after {steps} steps");
        power_failure(&mut model, &Vec::from_iter(0..members))?;
        model.run(12 * TIMEOUT)?;
        let leader = leader(&model).expect("a copy leads");
        assert!(commits(&mut model, leader, 3 * TIMEOUT)?, "after {steps} steps");
    }
    Ok(())
}

#[test]
fn a_member_answers_for_its_former_copy_id_while_the_roster_lists_both() -> Verdict {
    for leader in [0, 1] {
        // The minimum keeps the former ID in the roster.
        let mut model = settled(2, 3, 3)?;
        model.call(1, |member, at| member.discard_copy(at.now))?;
        model.run(2 * TIMEOUT)?;
        assert_eq!(copies(&model, 1), 3);
        model.servers.iter_mut().for_each(|it| it.settings.min_copies = 1);
        power_failure(&mut model, &[leader])?;
        model.promote(leader, false)?;
        model.run(TIMEOUT)?;
        model.restart(1 - leader)?;
        model.follow(1 - leader, leader)?;
        assert!(commits(&mut model, leader, 4 * TIMEOUT)?, "server {leader}");
    }
    Ok(())
}

#[test]
fn a_restored_member_rejoins_under_new_ids() -> Verdict {
    for restored in [0, 1] {
        let mut model = Model::group(1, 3)?;
        let (directory, before) = (model.directory(restored), model.servers[2].member.roster().cloned().unwrap());
        let copy = model.servers[restored].member.stored().copy;
        assert!(commits(&mut model, 0, 3 * TIMEOUT)?);
        model.restore(restored, directory)?;
        model.run(2 * TIMEOUT)?;
        fail_over(&mut model, 2)?;
        model.run(6 * TIMEOUT)?;
        let after = model.servers[2].member.roster().unwrap();
        assert_eq!((after.members.len(), after.members.contains(&copy)), (3, false));
        assert_eq!((after.witnesses.difference(&before.witnesses).count(), seats_up(&model, 2)), (1, 3));
    }
    Ok(())
}

/// Members 0 and 1 commit a write without member 2. Then one is restored, the other stops, and member 2 returns.
fn restore_beside_an_outdated_member(restored: usize, candidate: usize, restarts: bool) -> Verdict {
    let mut model = Model::group(1, 3)?;
    let directory = model.directory(restored);
    model.run(6 * TIMEOUT)?;
    model.sides[2] = 1;
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    model.crash(1 - restored);
    model.restore(restored, directory)?;
    if restarts {
        model.crash(2);
        model.restart(2)?;
    }
    model.sides[2] = 0;
    fail_over(&mut model, candidate)?;
    model.run(30 * TIMEOUT)?;
    assert!(!commits(&mut model, candidate, TIMEOUT)?);
    model.restart(1 - restored)?;
    fail_over(&mut model, 1 - restored)?;
    model.run(15 * TIMEOUT)?;
    assert!(model.has_all(1 - restored));
    Ok(())
}

#[test]
fn a_restored_member_and_an_outdated_one_do_not_resume_without_a_write() {
    for (restored, candidate) in [(0, 0), (0, 2), (1, 2)] {
        for restarts in [false, true] {
            assert_eq!(restore_beside_an_outdated_member(restored, candidate, restarts), Ok(()));
        }
    }
    // Otherwise they decide the version of the drop a second time.
    weaken::set(Some(Rule::Stamps));
    assert!(restore_beside_an_outdated_member(1, 2, true).is_err_and(|why| why.starts_with("two rosters")));
}

#[test]
fn a_member_that_returns_after_an_undetected_rollback_follows_the_majority_and_cuts_nothing() -> Verdict {
    let resume = |model: &mut Model, back: [usize; 2], times: usize| {
        (0..times).try_for_each(|_| -> Verdict {
            power_failure(model, &back)?;
            fail_over(model, back[0])?;
            model.run(14 * TIMEOUT)?;
            assert!(commits(model, back[0], TIMEOUT)?);
            Ok(())
        })
    };
    for (first, second) in [(2, 1), (1, 1), (1, 2)] {
        let mut model = Model::group(1, 3)?;
        let (directory, decided) = (model.directory(1), model.decided.clone());
        resume(&mut model, [0, 1], first)?;
        model.crash(0);
        (model.decided, model.acknowledged) = (decided, Vec::new());
        model.restore(1, directory)?;
        resume(&mut model, [2, 1], second)?;
        let cuts = model.cuts;
        // Its file has a version that was decided twice.
        model.decided = model.decided.pop_last().into_iter().collect();
        model.restart(0)?;
        model.follow(0, 2)?;
        model.run(10 * TIMEOUT)?;
        assert!(commits(&mut model, 2, TIMEOUT)? && model.has_all(0), "{first} and {second} restarts");
        assert_eq!(model.cuts, cuts);
    }
    Ok(())
}

#[test]
fn a_copy_with_a_rival_roster_follows_the_leader_and_cuts_nothing() -> Verdict {
    let mut model = Model::group(1, 3)?;
    let mut stored = model.servers[2].member.stored().clone();
    stored.roster.as_mut().unwrap().reign = "0123456789abcdef".parse().unwrap();
    let found = Found { aof: true, end: 50, ..Found::default() };
    let mut rival = Member::new(Some(stored), &found, model.servers[2].settings, false, 1, model.now);
    for verdict in [Err(Refusal::NotLeader), Ok(Upstream::Leader)] {
        let answer = model.call(0, |leader, at| leader.greeted(at, &rival.greeting(), false))?;
        assert_eq!(rival.judge(Moment { now: model.now, end: 50 }, Some(&answer), false), verdict);
        assert!(commits(&mut model, 0, TIMEOUT)?);
    }
    assert!(rival.may_be_committed(49));
    Ok(())
}

#[test]
fn a_witness_that_has_forgotten_one_promise_takes_a_new_id() {
    let answer = |witness: &mut Witnesses, request: &str| {
        witness.answer("group", Some(&request.parse::<Request>().unwrap())).to_string()
    };
    let mut witness = Witnesses::new(1).with_stamps();
    answer(&mut witness, "- stamp ");
    let file = witness.unsaved().unwrap();
    let shown = answer(&mut witness, "- prepare 1.1");
    let (id, stamps) = (&shown[..16], shown.rsplit_once(' ').unwrap().1);
    let mut restored = Witnesses::load(&file, 2).unwrap().with_stamps();
    for (witness, is_restored) in [(&mut witness, false), (&mut restored, true)] {
        let record = answer(witness, &format!("- stamp {stamps}"));
        assert_eq!((witness.take_rollback(), !record.starts_with(id)), (is_restored, is_restored));
    }
    // Other Sentinels keep no stamps.
    assert_eq!(answer(&mut Witnesses::new(1), "- stamp ").split(' ').count(), 5);
}

#[test]
fn a_founder_that_loses_its_copy_is_replaced_only_before_the_first_commit() -> Verdict {
    for has_committed in [false, true] {
        let mut model = Model::new_group(1, 3)?;
        model.tick(0)?;
        while model.deliver()? {}
        assert_eq!((model.standing(0), copies(&model, 0)), (Standing::Leading, 1));
        if has_committed {
            let alone = Settings { min_copies: 1, ..model.servers[0].settings };
            model.set_list(3, false);
            model.call(0, |member, at| member.configure(at, alone))?;
        }
        model.write(0)?;
        while model.deliver()? {}
        assert_eq!(model.acknowledged.len(), usize::from(has_committed));
        model.wipe(0);
        let leaders = |model: &Model| model.servers.iter().filter(|it| it.is_up && it.member.leads()).count();
        model.run(10 * TIMEOUT)?;
        assert_eq!(leaders(&model), 0);
        model.restart(0)?;
        model.run(10 * TIMEOUT)?;
        assert_eq!(leaders(&model), usize::from(!has_committed));
    }
    Ok(())
}

#[test]
fn a_founder_that_loses_its_file_and_keeps_its_data_goes_on() -> Verdict {
    for packets in 0..30 {
        let mut model = Model::new_group(1, 3)?;
        model.write(0)?;
        model.tick(0)?;
        (0..packets).try_for_each(|_| model.deliver().map(drop))?;
        model.start_from(0, Image(model.image(0).0, None))?;
        assert!(commits(&mut model, 0, 6 * TIMEOUT)? || commits(&mut model, 0, TIMEOUT)?, "after {packets} packets");
    }
    Ok(())
}

#[test]
fn a_founder_with_data_goes_on_although_the_copies_cannot_be_ranked() -> Verdict {
    let mut model = Model::new_group(1, 3)?;
    model.write(0)?;
    (0..2).try_for_each(|_| (1..3).try_for_each(|n| model.replicate(n, usize::MAX)))?;
    model.tick(0)?;
    while model.deliver()? {}
    model.servers[0].replication_id = "b";
    model.start_from(0, Image(model.image(0).0, None))?;
    model.run(3 * TIMEOUT)?;
    assert!(commits(&mut model, 0, 3 * TIMEOUT)?);
    Ok(())
}

#[test]
fn a_founder_that_has_withdrawn_founds_the_group_later_with_the_same_copy() -> Verdict {
    let mut withdrawals = 0;
    for packets in 0..20 {
        let mut model = Model::new_group(1, 3)?;
        let (settings, copy) = (model.servers[0].settings, model.servers[0].member.stored().copy);
        model.tick(0)?;
        (0..packets).try_for_each(|_| model.deliver().map(drop))?;
        if model.call(0, |member, at| member.withdraw(at.now))? {
            withdrawals += 1;
            while model.deliver()? {}
            assert_eq!((model.standing(0), model.servers[0].member.committed()), (Standing::Off, u64::MAX));
            model.call(0, |member, at| member.configure(at, settings))?;
        }
        assert!(commits(&mut model, 0, 6 * TIMEOUT)? || commits(&mut model, 0, TIMEOUT)?, "after {packets} packets");
        assert_eq!(model.servers[0].member.stored().copy, copy);
    }
    assert!(withdrawals > 6, "{withdrawals}");
    Ok(())
}

/// What happens to the disk of one member.
#[derive(Clone, Copy, PartialEq)]
enum Damage {
    /// Its copy returns to any earlier state.
    Copy,
    /// Its directory returns to a state whose successors all members have seen.
    Directory,
}

/// Power failures, partitions and promotions. Returns the number of acknowledged writes.
fn history(seed: u64, damage: Damage) -> Result<usize, String> {
    let members = if seed % 4 == 3 { 5 } else { 3 };
    let mut model = Model::group(seed, members)?;
    let damaged = model.below(members);
    let (directory, mut image) = (model.directory(damaged), model.image(damaged));
    model.run(6 * TIMEOUT)?;
    for _ in 0..70 {
        let (n, other) = (model.below(members), model.below(members));
        match model.below(100) {
            0..3 => power_failure(&mut model, &[n, other])?,
            3..7 => model.crash(n),
            7..11 => image = model.image(damaged),
            11..15 if damage == Damage::Copy => model.start_from(damaged, image.clone())?,
            11..13 => model.restore(damaged, directory.clone())?,
            15..19 => model.sides[n] = 1,
            19..27 => model.sides.fill(0),
            27..34 if model.servers[n].is_up => fail_over(&mut model, n)?,
            34..37 => {
                // A write without one member, the damage, a lost host and a takeover that outlasts the wait for it.
                let leader = (0..members).find(|n| model.servers[*n].member.leads()).unwrap_or(n);
                model.sides[other] = 1;
                model.write(leader)?;
                model.run(2 * TIMEOUT)?;
                model.crash(leader);
                match damage {
                    Damage::Copy => model.start_from(damaged, image.clone())?,
                    Damage::Directory => model.restore(damaged, directory.clone())?,
                }
                model.sides.fill(0);
                model.restart(other)?;
                fail_over(&mut model, if n == 0 { other } else { damaged })?;
                model.run(11 * TIMEOUT)?;
            }
            37..40 if model.standing(other) == Standing::Leading && n != other && model.servers[n].is_up => {
                // A replica takes a new copy ID just before a power failure, and has the last write.
                model.write(other)?;
                model.replicate(n, usize::MAX)?;
                model.call(n, |member, at| member.discard_copy(at.now))?;
                power_failure(&mut model, &Vec::from_iter(0..members))?;
                fail_over(&mut model, damaged)?;
                model.run(6 * TIMEOUT)?;
            }
            37..55 => model.restart(n)?,
            55..70 if model.standing(other) == Standing::Leading => model.follow(n, other)?,
            _ => model.write(n)?,
        }
        model.run(200)?;
        model.read(other)?;
    }
    if damage == Damage::Copy && model.rollbacks_found > 0 {
        return Err("an intact witness has given up its ID".to_owned());
    }
    Ok(model.acknowledged.len())
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_group_loses_nothing_when_one_member_is_rolled_back() {
    let (first, count) = (number("RUBELLITE_SEED", 0) % (1 << 48), 12 * number("RUBELLITE_SCALE", 1));
    for (damage, rule) in [(Damage::Copy, Rule::Majority), (Damage::Directory, Rule::Stamps)] {
        let run = |seed| history(seed, damage).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        let acknowledged: usize = (first..first + count).map(run).sum();
        assert!(acknowledged as u64 > count, "only {acknowledged} writes were acknowledged");
        weaken::set(Some(rule));
        assert!((0..60).any(|seed| history(seed, damage).is_err()), "{rule:?} can be weakened unnoticed");
        weaken::set(None);
    }
}

#[test]
fn a_member_that_is_out_of_sync_follows_no_replica() -> Verdict {
    let mut model = Model::group(1, 3)?;
    model.crash(2);
    model.run(3 * TIMEOUT)?;
    model.restart(2)?;
    let replica = model.servers[1].member.greeting();
    assert_eq!(model.call(2, |member, at| member.judge(at, Some(&replica), false))?, Err(Refusal::NotLeader));
    Ok(())
}

//! What the guide promises for particular failures.

use roster::{Found, GroupId, Member, Moment, Promotion, Reason, Refusal, Settings, Standing, Upstream, Witnesses};

use crate::model::{Model, TIMEOUT, Verdict};

pub fn settled(servers: usize, witnesses: usize, min_copies: usize) -> Result<Model, String> {
    let mut model = Model::new(1, servers, witnesses, min_copies);
    model.run(2 * TIMEOUT)?;
    Ok(model)
}

pub fn copies(model: &Model, n: usize) -> usize {
    model.servers[n].member.status(model.now).members.len()
}

/// Whether a write to this server is acknowledged within `ms`.
pub fn commits(model: &mut Model, n: usize, ms: u64) -> Result<bool, String> {
    let before = model.acknowledged.len();
    model.write(n)?;
    model.run(ms)?;
    Ok(model.acknowledged.len() > before)
}

#[test]
fn a_dead_replica_is_dropped_after_the_timeout_and_cannot_take_over() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.crash(1);
    assert!(!commits(&mut model, 0, TIMEOUT - 200)?);
    model.run(500)?;
    assert_eq!((model.acknowledged.len(), copies(&model, 0)), (1, 1));
    model.crash(0);
    model.restart(1)?;
    assert_eq!(model.promote(1, false)?, Promotion::Pending);
    model.run(TIMEOUT)?;
    assert_eq!(model.standing(1), Standing::Outside(Reason::NotMember));
    model.restart(0)?;
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    Ok(())
}

#[test]
fn the_minimum_of_copies_stops_writes_until_a_newcomer_replaces_the_dead_member() -> Verdict {
    let mut model = settled(2, 3, 2)?;
    model.wipe(1);
    assert!(!commits(&mut model, 0, 4 * TIMEOUT)?);
    assert_eq!((model.standing(0), copies(&model, 0)), (Standing::Stalled(Reason::TooFewCopies), 2));
    model.restart(1)?;
    model.run(TIMEOUT)?;
    assert_eq!((model.standing(0), model.acknowledged.len()), (Standing::Leading, 1));
    Ok(())
}

#[test]
fn a_wiped_primary_cannot_found_the_group_again() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    assert!(commits(&mut model, 0, 200)?);
    model.wipe(0);
    model.restart(0)?;
    assert!(!commits(&mut model, 0, 2 * TIMEOUT)?);
    assert_eq!(model.standing(0), Standing::Outside(Reason::NotMember));
    assert!(model.servers[1].member.is_member());
    Ok(())
}

#[test]
fn a_planned_failover_does_not_wait_for_the_lease() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.promote(1, true)?;
    model.follow(0, 1)?;
    model.run(100)?;
    assert!(commits(&mut model, 1, 300)?);
    assert_eq!(copies(&model, 1), 2);
    Ok(())
}

#[test]
fn witnesses_that_are_wiped_one_after_the_other_are_replaced() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    for n in 0..3 {
        model.witnesses[n] = Witnesses::new(model.draw());
        model.run(3 * TIMEOUT)?;
    }
    model.crash(0);
    model.promote(1, false)?;
    model.run(200)?;
    assert!(commits(&mut model, 1, 2 * TIMEOUT)?);
    Ok(())
}

#[test]
fn without_three_witnesses_only_force_founds_a_roster() -> Verdict {
    let mut model = settled(2, 2, 1)?;
    assert!(!commits(&mut model, 0, 2 * TIMEOUT)?);
    assert_eq!(model.standing(0), Standing::Stalled(Reason::TooFewWitnesses));
    model.call(0, |member, at| member.force(at, 5))?;
    model.run(TIMEOUT)?;
    assert_eq!(copies(&model, 0), 2);
    assert_eq!(model.promote(1, false)?, Promotion::Refused(Reason::NoWitnesses));

    let successor = model.servers[1].member.status(model.now).copy;
    model.call(0, |member, at| member.hand_over(at, successor))?;
    model.follow(0, 1)?;
    model.run(100)?;
    model.promote(1, true)?;
    assert!(commits(&mut model, 1, 500)?);
    Ok(())
}

#[test]
fn the_mode_is_switched_off_and_on_by_the_leader() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    let on = model.servers[0].settings;
    model.call(0, |member, at| member.configure(at, Settings { is_replicated: false, ..on }))?;
    model.run(300)?;
    assert_eq!((model.standing(0), model.servers[1].member.is_member()), (Standing::Off, false));
    model.call(0, |member, at| member.configure(at, on))?;
    model.run(3 * TIMEOUT)?;
    assert_eq!((model.standing(0), copies(&model, 0)), (Standing::Leading, 2));
    Ok(())
}

#[test]
fn a_replaced_primary_stays_out_when_its_successor_switches_the_mode_off() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.sides[0] = 1;
    model.promote(1, false)?;
    model.run(3 * TIMEOUT)?;
    let off = Settings { is_replicated: false, ..model.servers[1].settings };
    model.call(1, |member, at| member.configure(at, off))?;
    model.run(TIMEOUT)?;
    model.sides[0] = 0;
    assert!(!commits(&mut model, 0, 5 * TIMEOUT)?);
    assert_eq!([0, 1].map(|n| model.standing(n)), [Standing::Outside(Reason::Replaced), Standing::Off]);
    Ok(())
}

#[test]
fn a_replica_takes_over_if_its_leader_has_died_after_the_votes_for_its_addition() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.sides[1] = 1;
    model.run(2 * TIMEOUT)?;
    model.crash(0);
    let without = model.servers[0].member.roster().cloned().expect("it led");
    let mut with = roster::Roster { version: without.version + 1, ..without.clone() };
    assert!(with.members.insert(model.servers[1].member.stored().copy));
    let vote = format!("{without} accept 2.5 {with}").parse().unwrap();
    model.witnesses.iter_mut().for_each(|witness| _ = witness.answer("group", Some(&vote)));
    model.sides[1] = 0;
    model.run(3 * TIMEOUT)?;
    assert_eq!(model.promote(1, false)?, Promotion::Pending);
    model.run(TIMEOUT)?;
    assert!(commits(&mut model, 1, 2 * TIMEOUT)?);
    Ok(())
}

#[test]
fn a_replica_that_does_not_know_its_shard_yet_waits_instead_of_following_unverified() -> Verdict {
    let model = settled(1, 3, 1)?;
    let greeting = model.servers[0].member.greeting();
    let group = model.servers[0].member.shard().expect("the model is a cluster");
    let settings = Settings::default();
    let mut replica = Member::new(None, &Found::default(), settings, false, 7, 0);
    let at = Moment { now: 0, end: 0 };
    replica.set_cluster(0, GroupId::named(b"its own"), String::new(), Vec::new());
    assert!(matches!(replica.judge(at, Some(&greeting), false), Err(Refusal::OtherGroup)));
    replica.set_cluster(0, group, String::new(), Vec::new());
    assert!(matches!(replica.judge(at, Some(&greeting), false), Ok(Upstream::Leader)));
    Ok(())
}

#[test]
fn a_replica_that_learns_during_its_takeover_that_the_mode_is_off_is_promoted() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    let off = Settings { is_replicated: false, ..model.servers[0].settings };
    model.call(0, |member, at| member.configure(at, off))?;
    assert!(!model.servers[0].member.is_switched_off(model.now));
    while model.deliver()? {}
    assert!(model.servers[0].member.is_switched_off(model.now));
    model.crash(0);
    assert_eq!(model.promote(1, false)?, Promotion::Pending);
    model.run(TIMEOUT)?;
    assert!(commits(&mut model, 1, 2 * TIMEOUT)?);
    Ok(())
}

#[test]
fn a_primary_that_enters_the_mode_is_ranked_with_its_writes_since_the_last_tick() {
    let (off, at) = (Settings { is_replicated: false, ..Settings::default() }, Moment { now: 50, end: 30 });
    let mut primary = Member::new(None, &Found::default(), off, true, 7, 0);
    primary.configure(at, Settings::default());
    assert_eq!(primary.copy_info(at).offset, 30);
}

#[test]
fn without_the_directive_two_copies_are_needed_once_there_have_been_three() -> Verdict {
    for (servers, directive, goes_on) in [(3, 0, false), (3, 1, true), (2, 0, true)] {
        let mut model = settled(servers, 3, directive)?;
        for replica in 1..servers {
            assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
            model.crash(replica);
        }
        assert_eq!(commits(&mut model, 0, 4 * TIMEOUT)?, goes_on);
        assert_eq!(model.servers[0].member.minimal_reign().is_some(), !goes_on, "the witnesses renew the read lease");
        model.crash(0);
        model.restart(0)?;
        assert_eq!(model.servers[0].member.min_copies(), if goes_on { 1 } else { 2 });
    }
    Ok(())
}

#[test]
fn a_new_replica_learns_that_there_have_been_three_copies() -> Verdict {
    let mut model = settled(3, 3, 0)?;
    model.crash(1);
    model.run(2 * TIMEOUT)?;
    model.wipe(2);
    model.run(2 * TIMEOUT)?;
    model.restart(2)?;
    assert!(commits(&mut model, 0, 4 * TIMEOUT)?);
    assert_eq!((copies(&model, 2), model.servers[2].member.min_copies()), (2, 2));
    Ok(())
}

#[test]
fn a_shard_that_has_given_up_its_third_node_needs_one_copy() -> Verdict {
    let mut model = settled(3, 3, 0)?;
    model.crash(1);
    model.crash(2);
    assert!(!commits(&mut model, 0, 2 * TIMEOUT)?);
    model.call(0, |member, _| member.set_shard_size(2))?;
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    model.call(0, |member, _| member.set_shard_size(3))?;
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?, "a new node has yet to sync");
    Ok(())
}

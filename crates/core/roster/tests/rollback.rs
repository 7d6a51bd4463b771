//! Rollbacks while the complete copies are stopped, dropped or not promoted, and restarts that must not be mistaken for them.

use roster::weaken::{self, Rule};
use roster::{Found, Member, Moment, Reason, Settings, Standing, Witnesses};

use crate::maintenance::depends_on;
use crate::model::{Image, Model, TIMEOUT, Verdict};
use crate::scenes::{commits, copies, settled};

/// A group that has committed a write since the image of server `n` was taken.
fn with_image(servers: usize, n: usize) -> Result<(Model, Image), String> {
    let mut model = settled(servers, 3, 1)?;
    let image = model.image(n);
    assert!(commits(&mut model, 0, 200)?);
    Ok((model, image))
}

/// Replica 1 returns, and keeps its data while the primary gives this reason.
fn replica_returns(model: &mut Model, reason: Reason) -> Verdict {
    model.restart(1)?;
    model.run(3 * TIMEOUT)?;
    assert_eq!((model.standing(0), model.has_all(1)), (Standing::Outside(reason), true));
    Ok(())
}

#[test]
fn a_primary_is_rolled_back_after_its_replica_has_shut_down() {
    depends_on(Rule::Intent, || {
        let (mut model, image) = with_image(2, 0)?;
        model.shut_down(1)?;
        model.run(TIMEOUT)?;
        model.start_from(0, image)?;
        model.run(10 * TIMEOUT)?;
        replica_returns(&mut model, Reason::NotMember)
    });
}

#[test]
fn a_primary_that_fails_during_a_drop_continues_when_it_has_seen_that_replica() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    // The replica will lose its copy ID, and learn of its drop before it is compared.
    model.servers[1].has_aof = false;
    model.run(100)?;
    model.shut_down(1)?;
    let image = model.image(0);
    model.run(TIMEOUT)?;
    model.start_from(0, image)?;
    model.run(10 * TIMEOUT)?;
    assert_eq!(model.standing(0), Standing::Stalled(Reason::AwaitingMembers));
    model.restart(1)?;
    assert!(commits(&mut model, 0, TIMEOUT)?);
    Ok(())
}

#[test]
fn a_restarted_successor_does_not_give_way_to_the_uncommitted_tail_of_its_predecessor() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.exchanges_reports = true;
    assert!(commits(&mut model, 0, 200)?);
    (0..500).try_for_each(|_| model.write(0))?;
    model.crash(0);
    model.promote(1, false)?;
    // It stops before it has dropped its predecessor.
    while model.standing(1) != Standing::Leading && model.deliver()? {}
    assert_eq!((model.standing(1), copies(&model, 1)), (Standing::Leading, 2));
    model.write(1)?;
    model.crash(1);
    [1, 0].into_iter().try_for_each(|n| model.restart(n))?;
    model.run(200)?;
    model.follow(0, 1)?;
    assert!(commits(&mut model, 1, 4 * TIMEOUT)?, "{:?}", model.standing(1));
    Ok(())
}

#[test]
fn only_the_aof_is_rolled_back_after_the_replica_has_shut_down() {
    for restarts in [false, true] {
        depends_on(Rule::Floor, || {
            let (mut model, Image(stream, _)) = with_image(2, 0)?;
            model.shut_down(1)?;
            model.run(TIMEOUT)?;
            if restarts {
                model.crash(0);
                model.restart(0)?;
                model.run(2 * TIMEOUT)?;
                assert_eq!(model.standing(0), Standing::Leading);
            }
            model.start_from(0, Image(stream, model.image(0).1))?;
            replica_returns(&mut model, Reason::NotMember)
        });
    }
}

#[test]
fn a_rolled_back_primary_waits_for_its_replica_however_long_and_through_restarts() {
    for rule in [Rule::Await, Rule::Inherited] {
        depends_on(rule, || {
            let (mut model, image) = with_image(2, 0)?;
            model.crash(1);
            model.start_from(0, image)?;
            // As the hellos of Sentinels do, these take its offset past the replica's.
            (0..50).try_for_each(|_| model.write(0))?;
            model.run(100 * TIMEOUT)?;
            assert_eq!(model.standing(0), Standing::Stalled(Reason::AwaitingMembers));
            model.crash(0);
            model.restart(0)?;
            replica_returns(&mut model, Reason::Behind)?;
            model.promote(1, false)?;
            model.follow(0, 1)?;
            model.run(TIMEOUT)?;
            assert!(commits(&mut model, 1, 2 * TIMEOUT)?);
            Ok(())
        });
    }
}

#[test]
fn a_write_survives_a_rollback_in_the_instant_of_its_commit() {
    depends_on(Rule::Compare, || {
        let mut model = settled(2, 3, 1)?;
        let image = model.image(0);
        model.write(0)?;
        model.replicate(1, usize::MAX)?;
        model.acknowledge(1)?;
        assert_eq!(model.acknowledged.len(), 1);
        model.start_from(0, image)?;
        replica_returns(&mut model, Reason::Behind)
    });
}

#[test]
fn two_rolled_back_copies_do_not_verify_each_other() {
    depends_on(Rule::Await, || {
        let mut model = settled(3, 3, 1)?;
        let images = [0, 2].map(|n| (n, model.image(n)));
        assert!(commits(&mut model, 0, 200)?);
        model.crash(1);
        images.into_iter().try_for_each(|(n, image)| model.start_from(n, image))?;
        model.run(10 * TIMEOUT)?;
        replica_returns(&mut model, Reason::Behind)
    });
}

/// Server 2 has started from a copy of the directory of replica 1, and has joined under a new copy ID.
fn with_clone(has_proof: bool) -> Result<Model, String> {
    let mut model = settled(3, 3, 1)?;
    model.servers[1].has_aof = has_proof;
    model.run(100)?;
    model.start_from(2, model.image(1))?;
    model.run(3 * TIMEOUT)?;
    assert!(model.servers.iter().all(|server| server.member.is_member()));
    assert_eq!(copies(&model, 0), 3);
    Ok(model)
}

#[test]
fn a_clone_that_has_joined_does_not_answer_for_its_original() -> Verdict {
    let mut model = with_clone(true)?;
    let images = [0, 2].map(|n| (n, model.image(n)));
    assert!(commits(&mut model, 0, 200)?);
    model.crash(1);
    images.into_iter().try_for_each(|(n, image)| model.start_from(n, image))?;
    model.run(10 * TIMEOUT)?;
    assert_eq!(model.standing(0), Standing::Stalled(Reason::AwaitingMembers));
    replica_returns(&mut model, Reason::Behind)
}

#[test]
fn a_clone_keeps_its_new_copy_id_when_its_original_is_promoted() -> Verdict {
    // Without a proof it takes that ID at its start, so no leader rejects it.
    let mut model = with_clone(false)?;
    let copy = model.servers[2].member.stored().copy;
    model.promote(1, true)?;
    [0, 2].into_iter().try_for_each(|n| model.follow(n, 1))?;
    model.run(TIMEOUT)?;
    assert_eq!(model.servers[2].member.stored().copy, copy);
    assert!(commits(&mut model, 1, 200)?);
    Ok(())
}

#[test]
fn a_replica_whose_former_id_is_a_member_does_not_sync_from_a_rolled_back_replica() -> Verdict {
    let mut model = settled(3, 3, 1)?;
    let images = [0, 2].map(|n| (n, model.image(n)));
    assert!(commits(&mut model, 0, 200)?);
    // As after a full sync, it is complete under a new copy ID.
    model.call(1, |member, at| member.discard_copy(at.now))?;
    model.follow(1, 2)?;
    images.into_iter().try_for_each(|(n, image)| model.start_from(n, image))?;
    model.run(TIMEOUT)?;
    model.follow(1, 0)?;
    replica_returns(&mut model, Reason::Behind)
}

#[test]
fn a_replaced_primary_does_not_verify_a_rolled_back_replica() {
    depends_on(Rule::Confirm, || {
        let (mut model, image) = with_image(3, 2)?;
        model.sides[0] = 1;
        model.promote(1, false)?;
        model.follow(2, 1)?;
        model.run(2 * TIMEOUT)?;
        let image = Image(model.image(0).0, image.1);
        assert!(commits(&mut model, 1, 200)?);
        model.crash(1);
        model.sides[2] = 1;
        model.start_from(2, image)?;
        model.follow(2, 0)?;
        model.pass(TIMEOUT)?;
        model.crash(0);
        model.sides[2] = 0;
        model.pass(TIMEOUT)?;
        model.promote(2, false)?;
        model.run(5 * TIMEOUT)?;
        assert_eq!(model.standing(2), Standing::Stalled(Reason::AwaitingMembers));
        Ok(())
    });
}

#[test]
fn a_primary_that_hands_over_verifies_its_successor() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.crash(1);
    model.restart(1)?;
    let claim = model.call(0, |member, at| member.introduction(at, u64::MAX))?.claim().unwrap();
    model.promote(1, true)?;
    while model.deliver()? {}
    assert_eq!(model.standing(1), Standing::TakingOver);
    model.call(1, |member, at| member.still_connected(at, claim))?;
    assert_eq!(model.standing(1), Standing::Leading);
    Ok(())
}

#[test]
fn one_member_that_has_not_restarted_ends_the_wait() -> Verdict {
    let mut model = settled(3, 3, 1)?;
    model.crash(0);
    model.crash(2);
    model.restart(0)?;
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    Ok(())
}

#[test]
fn a_member_without_its_proof_ends_the_wait() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.servers[1].has_aof = false;
    assert!(commits(&mut model, 0, 200)?);
    for n in [0, 1, 1] {
        model.crash(n);
        model.restart(n)?;
    }
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    Ok(())
}

#[test]
fn the_repeated_greetings_of_0_9_0_are_accepted() -> Verdict {
    let claim = settled(2, 3, 1)?.call(1, |member, at| member.introduction(at, 0))?.claim().expect("a claim");
    let copy_in = |text: &str| text.parse::<roster::Greeting>().unwrap().claim().map(|it| it.copy);
    assert_eq!(copy_in("replica -"), None);
    assert_eq!(copy_in(&format!("replica - copy {} {} 7 7 true", claim.copy, claim.process)), Some(claim.copy));
    Ok(())
}

#[test]
fn without_witnesses_a_replica_exposes_a_disk_from_before_it_joined() {
    depends_on(Rule::Premise, || {
        let mut model = Model::new(1, 2, 0, 1);
        model.call(0, |member, at| member.force(at, 5))?;
        let image = model.image(0);
        model.run(TIMEOUT)?;
        assert!(commits(&mut model, 0, 200)?);
        model.forget_decisions();
        model.start_from(0, image)?;
        model.pass(3 * TIMEOUT)?;
        model.read(0)
    });
}

#[test]
fn a_primary_that_was_wiped_with_its_sentinels_stops_when_a_replica_shows_the_earlier_group() -> Verdict {
    for (is_redirected, weakened) in [(false, None), (true, None), (false, Some(Rule::Premise))] {
        weaken::set(weakened);
        let settings = Settings::default();
        let mut primary = Member::new(None, &Found::default(), settings, true, 1, 0);
        let (mut records, at) = (Witnesses::new(1), Moment { now: 0, end: 0 });
        for name in ["a", "b", "c"].repeat(10) {
            primary.add_sentinel(0, name, 3);
            let request = primary.take_request(name);
            primary.hear(at, name, records.answer(name, request.as_ref()));
        }
        assert!(primary.leads());

        let (mut earlier, _) = with_image(3, 0)?;
        if is_redirected {
            earlier.follow(1, 2)?;
        }
        primary.greeted(at, &earlier.call(1, |member, at| member.introduction(at, 0))?, false);
        assert_eq!(primary.leads(), is_redirected || weakened.is_some());
    }
    Ok(())
}

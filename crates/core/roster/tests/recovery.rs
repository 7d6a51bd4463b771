//! Groups whose members have all lost their copy IDs. In the model, a server without an AOF loses any part of its stream in a crash.

use roster::weaken::{self, Rule};
use roster::{Reason, Standing};

use crate::maintenance::depends_on;
use crate::model::{Image, Model, TIMEOUT, Verdict};
use crate::safety::number;
use crate::scenes::{commits, copies};

fn volatile(seed: u64, servers: usize, witnesses: usize, recovers: bool) -> Result<Model, String> {
    let mut model = Model::new(seed, servers, witnesses, 1);
    model.exchanges_reports = true;
    for n in 0..servers {
        (model.servers[n].has_aof, model.servers[n].settings.recovers) = (false, recovers);
        let settings = model.servers[n].settings;
        model.call(n, |member, at| member.configure(at, settings))?;
    }
    if witnesses == 0 {
        model.call(0, |member, at| member.force(at, 5))?;
    }
    model.run(2 * TIMEOUT)?;
    Ok(model)
}

/// The server stops, and keeps this many entries of its stream.
fn lose_power(model: &mut Model, n: usize, kept: usize) {
    let Image(stream, _) = model.image(n);
    model.crash(n);
    model.servers[n].stream = stream.into_iter().take(kept).collect();
}

/// Server 0 has been replaced with a long uncommitted tail, and server 1 has committed a write since. Then both have restarted.
fn after_a_failover(recovers: bool, kept_by_successor: usize) -> Result<Model, String> {
    let mut model = volatile(1, 2, 3, recovers)?;
    assert!(commits(&mut model, 0, 200)?);
    (0..500).try_for_each(|_| model.write(0))?;
    lose_power(&mut model, 0, usize::MAX);
    model.promote(1, false)?;
    model.run(200)?;
    assert!(commits(&mut model, 1, 2 * TIMEOUT)?);
    lose_power(&mut model, 1, kept_by_successor);
    (0..2).try_for_each(|n| model.restart(n))?;
    model.run(TIMEOUT)?;
    Ok(model)
}

fn better_copies(model: &mut Model) -> Result<[Option<String>; 2], String> {
    let mut better = |n| model.call(n, |member, at| member.better_copy(at).map(str::to_owned));
    Ok([better(0)?, better(1)?])
}

#[test]
fn a_replaced_primary_knows_that_its_successor_is_better_while_that_is_running() -> Verdict {
    let mut model = after_a_failover(false, usize::MAX)?;
    model.run(10 * TIMEOUT)?;
    assert_eq!([0, 1].map(|n| model.standing(n)), [Standing::Outside(Reason::NotMember); 2]);
    assert_eq!(better_copies(&mut model)?, [Some("1".to_owned()), None]);
    model.crash(1);
    model.run(4 * TIMEOUT)?;
    assert_eq!(better_copies(&mut model)?[0], None);
    Ok(())
}

#[test]
fn a_successor_whose_data_end_before_its_reign_is_the_worse_copy() -> Verdict {
    let mut model = after_a_failover(false, 2)?;
    assert_eq!(better_copies(&mut model)?, [None, Some("0".to_owned())]);
    Ok(())
}

#[test]
fn an_uncommitted_write_does_not_make_a_copy_better_than_a_member() -> Verdict {
    let mut model = volatile(1, 2, 3, false)?;
    model.servers[1].is_stalled = true;
    assert!(!commits(&mut model, 0, 200)?);
    assert_eq!(better_copies(&mut model)?, [None, None]);
    Ok(())
}

#[test]
fn the_copy_with_the_later_history_resumes() {
    depends_on(Rule::Rank, || {
        let mut model = after_a_failover(true, usize::MAX)?;
        model.run(5 * TIMEOUT)?;
        assert!(commits(&mut model, 1, TIMEOUT)? && model.acknowledged.len() == 3);
        Ok(())
    });
}

#[test]
fn the_group_waits_for_its_last_member() {
    depends_on(Rule::Recover, || {
        let mut model = volatile(1, 3, 3, true)?;
        let before = model.servers[1].stream.len();
        assert!(commits(&mut model, 0, 200)?);
        [before, before, usize::MAX].into_iter().enumerate().for_each(|(n, kept)| lose_power(&mut model, n, kept));
        (0..2).try_for_each(|n| model.restart(n))?;
        model.run(20 * TIMEOUT)?;
        assert_eq!(model.standing(0), Standing::Outside(Reason::NotMember));
        model.restart(2)?;
        model.run(6 * TIMEOUT)?;
        (0..2).try_for_each(|n| model.follow(n, 2))?;
        assert!(commits(&mut model, 2, TIMEOUT)?);
        assert_eq!((model.acknowledged.len(), copies(&model, 2)), (2, 3));
        Ok(())
    });
}

#[test]
fn a_rejected_clone_does_not_answer_for_its_original() -> Verdict {
    for (original, has_proof) in [(1, true), (0, true), (0, false)] {
        let mut model = volatile(1, 3, 3, true)?;
        model.crash(2);
        model.servers[original].has_aof = has_proof;
        model.run(2 * TIMEOUT)?;
        model.start_from(2, model.image(original))?;
        model.replicate(2, 0)?;
        (model.servers[original].has_aof, model.sides[2]) = (false, 1);
        let before = model.servers[1].stream.len();
        assert!(commits(&mut model, 0, 200)?);
        (0..3).for_each(|n| lose_power(&mut model, n, if n == original { usize::MAX } else { before }));
        model.sides.fill(0);
        [1 - original, 2].into_iter().try_for_each(|n| model.restart(n))?;
        model.run(20 * TIMEOUT)?;
        assert_eq!(model.recoveries, 0);
        model.restart(original)?;
        model.run(6 * TIMEOUT)?;
        assert_eq!((model.standing(original), model.acknowledged.len()), (Standing::Leading, 1));
    }
    Ok(())
}

#[test]
fn of_equal_copies_the_primary_resumes() -> Verdict {
    for witnesses in [3, 0] {
        let mut model = volatile(1, 2, witnesses, true)?;
        let kept = model.servers[1].stream.len();
        (0..2).for_each(|n| lose_power(&mut model, n, kept));
        (0..2).try_for_each(|n| model.restart(n))?;
        model.run(6 * TIMEOUT)?;
        assert_eq!((model.standing(0), copies(&model, 0)), (Standing::Leading, 2));
    }
    Ok(())
}

#[test]
fn a_recovery_that_a_power_failure_interrupts_at_any_step_is_repeated() -> Verdict {
    for packets in 0..20 {
        let mut model = volatile(1, 2, 3, true)?;
        let kept = model.servers[1].stream.len();
        (0..2).for_each(|n| lose_power(&mut model, n, kept));
        (0..2).try_for_each(|n| model.restart(n))?;
        model.run(TIMEOUT)?;
        model.now += 1500;
        model.tick(0)?;
        assert_eq!(model.standing(0), Standing::TakingOver);
        (0..packets).try_for_each(|_| model.deliver().map(drop))?;
        lose_power(&mut model, 0, usize::MAX);
        model.restart(0)?;
        model.run(10 * TIMEOUT)?;
        assert_eq!((0..2).filter(|n| model.standing(*n) == Standing::Leading).count(), 1, "after {packets} packets");
    }
    Ok(())
}

#[test]
fn a_wiped_member_is_not_back() -> Verdict {
    let mut model = volatile(1, 2, 3, true)?;
    model.crash(0);
    model.wipe(1);
    (0..2).try_for_each(|n| model.restart(n))?;
    model.run(20 * TIMEOUT)?;
    assert_eq!(model.standing(0), Standing::Outside(Reason::NotMember));
    Ok(())
}

#[test]
fn without_witnesses_the_primary_syncs_from_a_better_replica_and_is_to_get_its_role_back() -> Verdict {
    let mut model = volatile(1, 2, 0, true)?;
    let before = model.servers[0].stream.len();
    assert!(commits(&mut model, 0, 200)?);
    [before, usize::MAX].into_iter().enumerate().for_each(|(n, kept)| lose_power(&mut model, n, kept));
    (0..2).try_for_each(|n| model.restart(n))?;
    model.run(3 * TIMEOUT)?;
    assert_eq!(model.servers[0].member.successor(), Some("1"));
    model.follow(0, 1)?;
    model.run(2 * TIMEOUT)?;
    let process = model.call(0, |member, at| member.introduction(at, 0))?.claim().map(|claim| claim.process);
    assert_eq!((model.servers[1].member.predecessor(), copies(&model, 1)), (process, 2));
    assert!(model.has_all(0) && model.acknowledged.len() == 1);
    Ok(())
}

/// Power failures of one or all servers, with partitions, promotions and rerouted replicas. Returns the number of recoveries.
fn history(seed: u64) -> Result<usize, String> {
    let servers = 2 + seed as usize % 2;
    let mut model = volatile(seed, servers, 3, true)?;
    model.servers[0].has_aof = seed % 5 == 4;
    for _ in 0..500 {
        let (n, other) = (model.below(servers), model.below(servers));
        match model.below(400) {
            0..3 => (0..servers).for_each(|n| model.crash(n)),
            3..6 => model.crash(n),
            6..12 => model.sides = (0..servers + 3).map(|_| u64::from(model.below(3) == 0)).collect(),
            12..32 => model.sides.fill(0),
            32..40 if model.servers[n].is_up => drop(model.promote(n, false)?),
            40..42 => model.follow(n, other)?,
            42..100 => model.restart(n)?,
            100..200 if model.standing(other) == Standing::Leading => model.follow(n, other)?,
            _ => model.write(n)?,
        }
        model.run(100)?;
        let serves = |n: &usize| model.servers[*n].is_up && model.now < model.servers[*n].member.lease_until();
        if (0..servers).filter(serves).count() > 1 {
            return Err("two servers hold a lease".to_owned());
        }
        model.read(other)?;
    }
    Ok(model.recoveries)
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_recovery_makes_one_leader_and_keeps_what_any_member_has() {
    let (first, count) = (number("RUBELLITE_SEED", 0) % (1 << 48), 40 * number("RUBELLITE_SCALE", 1));
    let run = |seed| history(seed).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    let recoveries: usize = (first..first + count).map(run).sum();
    assert!(recoveries as u64 > count / 4, "only {recoveries} recoveries");
    weaken::set(Some(Rule::Recover));
    assert!((0..500).any(|seed| history(seed).is_err()));
}

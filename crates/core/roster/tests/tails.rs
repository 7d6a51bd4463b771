//! Copies that are ahead of a new leader (rules 28 and 29). Server 0 starts as the primary.

use roster::weaken::{self, Rule};
use roster::{Promotion, Reason};

use crate::model::{Model, TIMEOUT, Verdict};
use crate::scenes::{commits, copies, settled};

/// The scene passes, and fails with this message once the rule is weakened.
fn needs(rule: Rule, message: &str, scene: impl Fn() -> Verdict) {
    assert_eq!(scene(), Ok(()));
    weaken::set(Some(rule));
    let why = scene().expect_err("the rule is needed");
    weaken::set(None);
    assert!(why.contains(message), "{why}");
}

/// Time passes for one server and the witnesses, and nothing is replicated.
fn wait(model: &mut Model, n: usize, ms: u64) -> Verdict {
    for _ in 0..ms / 100 {
        model.now += 100;
        model.tick(n)?;
        while model.deliver()? {}
    }
    Ok(())
}

fn win(model: &mut Model, n: usize) -> Verdict {
    model.promote(n, false)?;
    wait(model, n, 200)?;
    assert!(model.servers[n].member.leads());
    Ok(())
}

/// Server 1 takes over while both others have a write that it lacks. Returns how many logs were cut.
fn takeover(levels: bool) -> Result<usize, String> {
    let mut model = settled(3, 3, 2)?;
    let ids = |model: &Model| Vec::from_iter(model.servers.iter().map(|it| it.member.stored().copy));
    let before = ids(&model);
    assert!(commits(&mut model, 0, 100)?);
    model.levels = levels;
    model.write(0)?;
    model.replicate(2, usize::MAX)?;
    win(&mut model, 1)?;
    model.write(0)?;
    model.replicate(2, usize::MAX)?;
    [0, 2].into_iter().try_for_each(|n| model.follow(n, 1))?;
    assert!(commits(&mut model, 1, 4 * TIMEOUT)?);
    assert_eq!((ids(&model), copies(&model, 1), model.full_syncs), (before, 3, 0));
    Ok(model.cuts)
}

#[test]
fn copies_that_are_ahead_cut_at_the_fork_and_keep_their_ids() {
    needs(Rule::Cut, "would cut at", || takeover(false).map(|cuts| assert_eq!(cuts, 2)));
}

#[test]
fn a_donor_takes_no_more_from_the_replaced_primary_and_needs_no_cut() {
    assert_eq!(takeover(true), Ok(1));
}

#[test]
fn a_winner_does_not_fetch_the_tail_of_an_earlier_reign() {
    needs(Rule::Level, "the tail of another log", || {
        let mut model = settled(3, 3, 3)?;
        (0..20).try_for_each(|_| model.write(0))?;
        win(&mut model, 1)?;
        model.follow(2, 1)?;
        (0..2).try_for_each(|_| model.replicate(2, usize::MAX))?;
        model.levels = true;
        win(&mut model, 2)
    });
}

#[test]
fn a_replaced_leader_has_no_log_cut() {
    needs(Rule::CutForNewest, "lacks write", || {
        let mut model = settled(3, 3, 2)?;
        model.write(0)?;
        model.promote(1, true)?;
        wait(&mut model, 1, 200)?;
        wait(&mut model, 0, 2 * TIMEOUT)?;
        win(&mut model, 0)?;
        // Server 2 acknowledges the write in the third reign, while its log still ends in the first.
        [1, 0].into_iter().try_for_each(|primary| model.follow(2, primary))?;
        (0..2).try_for_each(|_| model.replicate(2, 1))?;
        model.acknowledge(2)?;
        assert_eq!(model.acknowledged.len(), 1);
        // An answer from before server 1 learns of the third reign.
        let answer = model.servers[1].member.greeting();
        model.cut(2, 1, &answer)
    });
}

#[test]
fn a_replica_that_resumes_before_a_fork_passes_on_where_that_is() {
    needs(Rule::CopyForks, "would cut at", || {
        let mut model = settled(3, 3, 2)?;
        model.crash(2);
        assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
        model.write(0)?;
        model.crash(0);
        win(&mut model, 1)?;
        model.restart(2)?;
        model.follow(2, 1)?;
        model.run(4 * TIMEOUT)?;
        win(&mut model, 2)?;
        model.restart(0)?;
        model.follow(0, 2)?;
        model.run(TIMEOUT)?;
        assert_eq!((model.cuts, model.full_syncs), (1, 0));
        Ok(())
    });
}

#[test]
fn a_disk_from_before_a_cut_does_not_lead_by_its_longer_log() {
    needs(Rule::Rank, " write ", || {
        let mut model = settled(2, 3, 2)?;
        model.exchanges_reports = true;
        model.run(100)?;
        (0..100).try_for_each(|_| model.write(0))?;
        let image = model.image(0);
        win(&mut model, 1)?;
        model.follow(0, 1)?;
        assert!(commits(&mut model, 1, 2 * TIMEOUT)?);
        model.servers[0].follows = None;
        model.start_from(0, image)?;
        model.run(TIMEOUT)?;
        model.promote(0, false)?;
        model.follow(1, 0)?;
        model.run(2 * TIMEOUT)
    });
}

#[test]
fn writes_that_force_has_given_up_are_not_cut() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.exchanges_reports = true;
    model.crash(1);
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    model.crash(0);
    model.restart(1)?;
    model.acknowledged.clear();
    model.call(1, |member, at| member.force(at, 1_700_000_000_000))?;
    model.restart(0)?;
    model.follow(0, 1)?;
    model.run(TIMEOUT)?;
    assert_eq!((model.cuts, model.full_syncs), (0, 1));
    Ok(())
}

#[test]
fn a_copy_is_no_candidate_until_it_has_reloaded() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    for (is_cutting, promotion) in [(true, Promotion::Refused(Reason::NotMember)), (false, Promotion::Pending)] {
        model.servers[1].member.set_cutting(is_cutting);
        assert_eq!(model.promote(1, false)?, promotion);
    }
    Ok(())
}

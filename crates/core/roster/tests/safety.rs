//! Random histories in which an operator promotes and repoints servers at will, while everything else fails too.

use roster::weaken::{self, Rule};
use roster::{Reason, Standing};

use crate::model::{Model, TIMEOUT, Verdict};

const STEPS: usize = 1500;

/// Returns the number of acknowledged writes.
fn history(seed: u64) -> Result<usize, String> {
    let (servers, witnesses) = (2 + seed as usize % 3, 3 + seed as usize / 3 % 3);
    let mut model = Model::new(seed, servers, witnesses, if seed % 7 == 6 { 2 } else { 1 });
    for n in 0..servers {
        model.servers[n].has_aof = model.below(3) > 0;
    }
    model.levels = seed % 4 < 2;
    model.run(TIMEOUT)?;
    let mut may_wipe_witness = true;
    for _ in 0..STEPS {
        let (n, other) = (model.below(servers), model.below(servers));
        let before = model.acknowledged.len();
        match model.below(1000) {
            0..300 => drop(model.deliver()?),
            300..480 => model.replicate(n, 1 + other * other * other)?,
            480..660 => model.acknowledge(n)?,
            660..720 => model.write(n)?,
            720..770 => model.read(n)?,
            770..930 => {
                model.now += model.below(60) as u64;
                model.tick(n)?;
            }
            930..934 => model.run(TIMEOUT / 2)?,
            934..940 if model.servers[n].is_up => drop(model.promote(n, other == 0)?),
            940..943 => model.follow(n, other)?,
            943..960 if model.standing(other) == Standing::Leading => model.follow(n, other)?,
            960..962 => model.crash(n),
            962 if other == 0 => model.wipe(n),
            963 if std::mem::take(&mut may_wipe_witness) => model.witnesses[0] = roster::Witnesses::new(model.draw()),
            964..985 => model.restart(n)?,
            985..990 => model.sides = (0..servers + witnesses).map(|_| u64::from(model.below(3) == 0)).collect(),
            990..997 => model.sides.fill(0),
            _ => {}
        }
        if model.acknowledged.len() > before || other == 0 && n == 0 {
            model.check()?;
        }
    }
    recovers(&mut model)?;
    Ok(model.acknowledged.len())
}

/// With all faults over, a complete copy can lead and gather the others. Without one, nobody leads.
fn recovers(model: &mut Model) -> Verdict {
    model.sides.fill(0);
    let all = 0..model.servers.len();
    all.clone().try_for_each(|n| model.restart(n))?;
    model.run(4 * TIMEOUT)?;
    let Some(primary) = model.complete_copy() else {
        all.clone().try_for_each(|n| model.promote(n, false).map(drop))?;
        model.run(TIMEOUT)?;
        return all.clone().try_for_each(|n| model.read(n));
    };
    all.clone().try_for_each(|n| model.follow(n, primary))?;
    let rank = |model: &Model| model.servers[primary].member.roster().map(|it| (it.generation, it.version));
    let before = rank(model);
    model.promote(primary, false)?;
    model.run(6 * TIMEOUT)?;
    let member = &model.servers[primary].member;
    let names_another = rank(model) > before && member.roster().is_some_and(|it| it.primary != member.stored().copy);
    if !member.is_member() || names_another {
        // Its attempt has completed a version that an earlier proposer had left unfinished.
        return recovers(model);
    }
    if model.standing(primary) == Standing::Stalled(Reason::AwaitingMembers) && model.lists_lost_copy(primary) {
        // A wiped member cannot be told from one that is down.
        model.call(primary, |member, at| member.force(at, 0))?;
        model.run(6 * TIMEOUT)?;
    }
    let status = model.servers[primary].member.status(model.now);
    if status.standing != Standing::Leading || status.members.len() != all.len() {
        return Err(format!("no recovery: {status:?}"));
    }
    model.read(primary)
}

/// Witnesses are cut off or wiped in majorities, for long enough to be replaced. Returns whether that has happened.
fn history_with_lost_witnesses(seed: u64) -> Result<bool, String> {
    let (servers, witnesses) = (2 + seed as usize % 2, 9);
    let mut model = Model::new(seed, servers, witnesses, 1);
    model.run(TIMEOUT)?;
    for step in 0..300 {
        let (n, other) = (model.below(servers), model.below(servers));
        if step % 100 == 0 {
            model.sides.fill(0);
            for (seat, _) in model.servers[n].member.status(model.now).witnesses.iter().take(4) {
                let witness: usize = seat.name[1..].parse().expect("a witness has a number");
                match model.below(5) {
                    0 => model.witnesses[witness] = roster::Witnesses::new(model.draw()),
                    _ => model.sides[servers + witness] = 1,
                }
            }
        }
        // Most faults come at about the time of the resignations.
        match model.below(if (45..70).contains(&(step % 100)) { 30 } else { 300 }) {
            0..3 => model.sides[n] ^= 1,
            3..6 if model.servers[n].is_up => drop(model.promote(n, false)?),
            6 => model.crash(n),
            7..40 if model.standing(other) == Standing::Leading => model.follow(n, other)?,
            _ => model.restart(n)?,
        }
        model.acks_in_flight = model.below(3);
        model.write(n)?;
        model.run(100)?;
        model.read(other)?;
    }
    Ok(model.servers.iter().any(|server| server.member.roster().is_some_and(|roster| roster.generation > 1)))
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn replacing_lost_witnesses_loses_nothing() {
    let (first, count) = (number("RUBELLITE_SEED", 0) % (1 << 48), 50 * number("RUBELLITE_SCALE", 1));
    let run = |seed: &u64| history_with_lost_witnesses(*seed).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    let replaced = (first..first + count).filter(run).count();
    assert!(replaced as u64 > count / 10, "witnesses were replaced in only {replaced} histories");
    weaken::set(Some(Rule::Reseat));
    assert!((0..500).any(|seed| history_with_lost_witnesses(seed).is_err()));
}

/// All servers but one are rolled back at any time, to any earlier state. Returns the number of acknowledged writes.
fn history_with_rollbacks(seed: u64) -> Result<usize, String> {
    let servers = 2 + seed as usize % 2;
    let mut model = Model::new(seed, servers, 3, servers);
    model.exchanges_reports = true;
    model.run(2 * TIMEOUT)?;
    model.levels = seed % 4 < 2;
    let intact = model.below(servers);
    let mut images: Vec<_> = (0..servers).map(|n| model.image(n)).collect();
    for _ in 0..400 {
        let (n, other) = (model.below(servers), model.below(servers));
        match model.below(100) {
            0..5 => images[n] = model.image(n),
            5..8 if n != intact => model.start_from(n, images[n].clone())?,
            8..10 => model.crash(n),
            10..13 if model.servers[n].is_up => drop(model.promote(n, false)?),
            13..25 => model.restart(n)?,
            25..60 if matches!(model.standing(other), Standing::Leading | Standing::Stalled(_)) => {
                model.follow(n, other)?
            }
            _ => model.write(n)?,
        }
        model.run(100)?;
        model.read(other)?;
    }
    Ok(model.acknowledged.len())
}

#[test]
fn rollbacks_lose_nothing_while_one_member_keeps_its_disk() {
    let (first, count) = (number("RUBELLITE_SEED", 0) % (1 << 48), 25 * number("RUBELLITE_SCALE", 1));
    let run = |seed| history_with_rollbacks(seed).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    let acknowledged: usize = (first..first + count).map(run).sum();
    assert!(acknowledged as u64 > 5 * count, "only {acknowledged} writes were acknowledged");
}

pub fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn members_hold_every_acknowledged_write_and_reads_are_never_stale() {
    let (first, count) = (number("RUBELLITE_SEED", 0) % (1 << 48), 100 * number("RUBELLITE_SCALE", 1));
    let run = |seed| history(seed).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    let acknowledged: usize = (first..first + count).map(run).sum();
    assert!(acknowledged as u64 > 5 * count, "only {acknowledged} writes were acknowledged");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn each_weakened_rule_is_caught() {
    // The scenes of `maintenance.rs` and `rollback.rs` weaken the later rules.
    for (number, rule) in Rule::NUMBERED.into_iter().filter(|(number, _)| *number <= 8) {
        weaken::set(Some(rule));
        let is_unsafe = |why: &String| !why.starts_with("no recovery");
        let caught = (0..2000).find_map(|seed| Some((seed, history(seed).err().filter(is_unsafe)?)));
        let (seed, why) = caught.unwrap_or_else(|| panic!("rule {number} can be weakened unnoticed"));
        println!("rule {number}, seed {seed}: {why}");
    }
}

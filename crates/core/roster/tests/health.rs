//! Members that cannot do their part, and members that stop.

use roster::weaken::{self, Rule};
use roster::{Health, Impairment, Moment, PROGRESS_BYTES};

use crate::model::{Model, TIMEOUT, Verdict};
use crate::scenes::{commits, copies, settled};

fn disks(fsync_ms: [u32; 3]) -> [Health; 3] {
    fsync_ms.map(|ms| Health { fsync_ms: Some(ms), ..Health::default() })
}

/// Lets time pass while server 0 leads, and the running servers have this health.
fn run(model: &mut Model, ms: u64, healths: [Health; 3]) -> Verdict {
    for _ in 0..ms / 100 {
        model.call(0, |member, at| member.set_health(at.now, healths[0], false))?;
        for n in [1, 2] {
            let (copy, health) = (model.servers[n].member.stored().copy, healths[n].to_string().parse().unwrap());
            if model.servers[n].is_up {
                model.call(0, |member, at| member.health_reported(at.now, copy, health))?;
            }
        }
        model.run(100)?;
    }
    Ok(())
}

fn drops(model: &Model) -> u64 {
    model.servers[0].member.status(model.now).drops
}

#[test]
fn a_persistently_slow_replica_is_dropped_until_it_has_recovered() -> Verdict {
    let mut model = Model::group(1, 3)?;
    run(&mut model, 60_000, disks([2, 2, 300]))?;
    let named = model.servers[0].member.impairment_of(model.now, model.servers[2].member.stored().copy);
    assert_eq!((copies(&model, 0), drops(&model), named), (2, 1, Some(Impairment::DiskSlow)));
    let [good, _, slow] = disks([2, 2, 300]);
    run(&mut model, 20_000, [good, good, Health { fault: Some(Impairment::WrongClock), ..slow }])?;
    assert_eq!(drops(&model), 1, "a second fault does not end the quarantine");
    run(&mut model, 11_000, disks([2, 2, 2]))?;
    assert_eq!(copies(&model, 0), 3);
    Ok(())
}

#[test]
fn a_slow_replica_returns_when_the_healthy_one_fails() -> Verdict {
    let mut model = Model::group(1, 3)?;
    run(&mut model, 6_000, disks([2, 2, 300]))?;
    assert!(!model.servers[2].member.is_member());
    model.crash(1);
    run(&mut model, 2 * TIMEOUT, disks([2, 2, 300]))?;
    assert!(commits(&mut model, 0, 200)?);
    Ok(())
}

#[test]
fn a_replica_whose_witness_saves_slowly_returns_when_commits_need_it() -> Verdict {
    for save_ms in [1_200, 2_400, 6_000] {
        let mut model = Model::group(1, 3)?;
        run(&mut model, 6_000, disks([2, 2, 300]))?;
        model.save_ms.insert(2, save_ms);
        model.crash(1);
        model.write(0)?;
        // A stamp may be on its way to the disk. Then come the promise and the vote.
        run(&mut model, 2 * TIMEOUT + 3 * (save_ms + 200), disks([2, 2, 300]))?;
        assert_eq!(model.acknowledged.len(), 1, "with saves of {save_ms} ms");
    }
    Ok(())
}

#[test]
fn two_candidates_do_not_outbid_each_other_for_long() -> Verdict {
    for seed in 0..10 {
        let mut model = Model::new(seed, 3, 3, 1);
        model.run(3 * TIMEOUT)?;
        model.crash(0);
        // Each needs the slow witness, and sees the other's ballots at the fast one.
        model.sides[3] = 1;
        model.save_ms.insert(2, 1_200);
        [1, 2].into_iter().try_for_each(|n| model.promote(n, false).map(drop))?;
        model.run(9_500)?;
        assert!([1, 2].iter().any(|n| model.servers[*n].member.leads()), "seed {seed}");
    }
    Ok(())
}

/// A server runs for two seconds after each of so many stalls of three.
fn stutter(model: &mut Model, servers: &[usize], stalls: usize) -> Verdict {
    for _ in 0..stalls {
        servers.iter().for_each(|n| model.servers[*n].is_up = false);
        model.pass(3_000)?;
        servers.iter().for_each(|n| model.servers[*n].is_up = true);
        for _ in 0..20 {
            for n in 0..3 {
                model.call(n, |member, at| member.set_health(at.now, Health::default(), false))?;
                let member = &model.servers[n].member;
                let (copy, health) = (member.stored().copy, member.health(model.now, Health::default()).to_string());
                model.call(0, |member, at| member.health_reported(at.now, copy, health.parse().unwrap()))?;
            }
            model.run(100)?;
        }
    }
    Ok(())
}

#[test]
fn a_leader_that_keeps_stalling_hands_over_unless_the_others_stall_too() -> Verdict {
    for (servers, stalls, expected) in [(&[0][..], 2, false), (&[0], 4, true), (&[0, 1, 2], 8, false)] {
        let mut model = Model::group(1, 3)?;
        stutter(&mut model, servers, stalls)?;
        assert_eq!(model.servers[0].member.should_hand_over(model.now), expected, "{servers:?} {stalls}");
    }
    Ok(())
}

#[test]
fn equally_slow_disks_change_nothing_even_beyond_the_timeout() -> Verdict {
    let mut model = Model::group(1, 3)?;
    model.acks_in_flight = 20;
    run(&mut model, 60_000, disks([1_000, 1_100, 1_200]))?;
    assert_eq!((drops(&model), model.servers[0].member.should_hand_over(model.now)), (0, false));
    Ok(())
}

#[test]
fn a_disk_that_is_slow_now_and_then_does_not_flap() -> Verdict {
    for (slow_ms, fast_ms, expected) in [(3_000, 3_000, 0), (6_000, 6_000, 2), (6_000, 20_000, 2)] {
        let mut model = Model::group(1, 3)?;
        for _ in 0..5 {
            run(&mut model, slow_ms, disks([2, 2, 300]))?;
            run(&mut model, fast_ms, disks([2, 2, 2]))?;
        }
        assert_eq!(drops(&model), expected, "slow for {slow_ms} ms, fast for {fast_ms} ms");
    }
    Ok(())
}

/// A replica stalls for this long, and then acknowledges again.
fn stall(model: &mut Model, n: usize, ms: u64) -> Verdict {
    model.servers[n].is_stalled = true;
    run(model, ms, disks([2; 3]))?;
    model.servers[n].is_stalled = false;
    Ok(())
}

/// For how many seconds a replica stays out after each of five stalls.
fn bars(restarts: bool) -> Result<Vec<u64>, String> {
    let (mut model, mut bars) = (Model::group(1, 3)?, Vec::new());
    for _ in 0..5 {
        stall(&mut model, 2, 1_300)?;
        if restarts {
            model.crash(2);
            model.restart(2)?;
        }
        let began = model.now;
        while copies(&model, 0) == 2 {
            run(&mut model, 100, disks([2; 3]))?;
        }
        bars.push((model.now - began + 500) / 1000);
    }
    Ok(bars)
}

#[test]
fn a_replica_that_is_late_again_stays_out_for_longer() {
    assert_eq!(bars(false), Ok(vec![2, 10, 50, 250, 270]));
    assert_eq!(bars(true), Ok(vec![2; 5]));
    weaken::set(Some(Rule::Relapse));
    assert_eq!(bars(false), Ok(vec![2; 5]));
}

#[test]
fn a_late_replica_is_named_and_returns_when_commits_need_it() -> Verdict {
    let mut model = Model::group(1, 3)?;
    for expected in [None, Some(Impairment::Late)] {
        run(&mut model, 3_000, disks([2; 3]))?;
        stall(&mut model, 2, 1_500)?;
        assert_eq!(model.servers[0].member.impairment_of(model.now, model.servers[2].member.stored().copy), expected);
    }
    model.crash(1);
    assert!(commits(&mut model, 0, 2 * TIMEOUT)?);
    Ok(())
}

/// Whether the leader wants to hand over after these replicas have been late, one after the other.
fn hands_over(late: &[usize], was_handed_over: bool) -> Result<bool, String> {
    let mut model = Model::group(1, 3)?;
    for to in [1, 0].into_iter().filter(|_| was_handed_over) {
        model.promote(to, true)?;
        (0..3).try_for_each(|n| model.follow(n, to))?;
        model.run(4_000)?;
    }
    for n in late {
        stall(&mut model, *n, 1_500)?;
        run(&mut model, 3_000, disks([2; 3]))?;
    }
    Ok(model.servers[0].member.should_hand_over(model.now))
}

#[test]
fn a_leader_hands_over_if_all_its_replicas_are_often_late() {
    assert_eq!(hands_over(&[1, 2, 1, 2], false), Ok(true));
    assert_eq!(hands_over(&[1, 2, 1, 1], false), Ok(false));
    assert_eq!(hands_over(&[1, 2, 1, 2], true), Ok(false));
    weaken::set(Some(Rule::Rotate));
    assert_eq!(hands_over(&[1, 2, 1, 2], true), Ok(true));
}

#[test]
fn a_drop_between_two_ticks_counts_as_a_missed_timeout() -> Verdict {
    let mut model = Model::group(1, 3)?;
    for (round, (late, other)) in [(1, 2), (2, 1), (1, 2), (2, 1)].into_iter().enumerate() {
        model.write(0)?;
        stall(&mut model, late, TIMEOUT + 100)?;
        // The other replica's acknowledgement makes the leader notice the timeout before its next tick.
        model.now += 50;
        model.write(0)?;
        model.replicate(other, usize::MAX)?;
        model.acknowledge(other)?;
        while model.deliver()? {}
        assert!(!model.servers[0].member.roster().unwrap().members.contains(&model.servers[late].member.stored().copy));
        run(&mut model, 11_000, disks([2; 3]))?;
        assert_eq!(model.servers[0].member.should_hand_over(model.now), round == 3);
    }
    Ok(())
}

#[test]
fn a_leader_with_a_lossy_link_hands_over_before_a_drop_and_stays_out() -> Verdict {
    let (mut model, good) = (Model::group(1, 3)?, disks([2; 3]));
    for round in 1..=12 {
        model.write(0)?;
        stall(&mut model, 1 + round % 2, 800)?;
        run(&mut model, 500, good)?;
        assert_eq!((model.servers[0].member.should_hand_over(model.now), drops(&model)), (round == 12, 0));
    }
    model.promote(1, true)?;
    (0..3).try_for_each(|n| model.follow(n, 1))?;
    for (seconds, expected) in [(55, 2), (10, 3)] {
        for _ in 0..seconds {
            let former = &model.servers[0].member;
            let (copy, health) = (former.stored().copy, former.health(model.now, good[0]).to_string().parse().unwrap());
            model.call(1, |member, at| member.health_reported(at.now, copy, health))?;
            model.run(1_000)?;
        }
        assert_eq!(copies(&model, 1), expected);
    }
    Ok(())
}

#[test]
fn a_leader_hands_over_while_its_lossy_link_keeps_the_replicas_silent() -> Verdict {
    for (earlier_delays, expected) in [(&[1, 2][..], false), (&[1, 1, 1], false), (&[1, 2, 1, 2, 1, 2], true)] {
        let mut model = Model::group(1, 3)?;
        for n in earlier_delays {
            model.write(0)?;
            stall(&mut model, *n, 800)?;
            run(&mut model, 500, disks([2; 3]))?;
        }
        run(&mut model, 500, disks([2; 3]))?;
        // TCP backs off, so that neither acknowledgements nor reports arrive.
        (1..3).for_each(|n| model.servers[n].is_stalled = true);
        model.write(0)?;
        model.run(8_000)?;
        model.call(0, |member, at| member.set_health(at.now, Health::default(), false))?;
        assert_eq!(model.servers[0].member.should_hand_over(model.now), expected, "{earlier_delays:?}");
    }
    Ok(())
}

#[test]
fn the_elected_successor_of_a_leader_with_late_replicas_does_not_blame_itself() -> Verdict {
    let mut model = Model::group(1, 3)?;
    let suspect = [Health::default(), Health { fault: Some(Impairment::Late), ..Health::default() }, Health::default()];
    run(&mut model, 100, suspect)?;
    for n in [1, 2, 1, 2] {
        run(&mut model, 11_000, disks([2; 3]))?;
        stall(&mut model, n, 1_500)?;
    }
    assert!(!model.servers[0].member.should_hand_over(model.now));
    Ok(())
}

#[test]
fn distant_replicas_are_not_late() -> Verdict {
    let mut model = Model::group(1, 3)?;
    model.acks_in_flight = 6;
    // The next reign has not seen them nearby.
    model.crash(0);
    model.restart(0)?;
    run(&mut model, 30_000, disks([2; 3]))?;
    assert_eq!((model.servers[0].member.impairment(model.now), copies(&model, 0)), (None, 3));
    Ok(())
}

/// The members after a large operation has taken each replica so many seconds to arrive, or four at most.
fn members_after_large_write(seconds: [u64; 2]) -> Result<usize, String> {
    let mut model = Model::group(1, 3)?;
    let end = 100 * PROGRESS_BYTES;
    let (now, roster) = (model.now, model.servers[0].member.roster().cloned().expect("it leads"));
    let replicas = [1, 2].map(|n| model.servers[n].member.stored().copy);
    let leader = &mut model.servers[0].member;
    for step in 1..=40 {
        let at = Moment { now: now + 100 * step, end };
        leader.tick(at);
        for (copy, seconds) in replicas.into_iter().zip(seconds) {
            match end * step / (10 * seconds) {
                offset if offset < end => leader.arrived(at, copy, offset),
                _ => leader.acknowledged(at, format!("{copy}/{}/{end}", roster.reign).parse().unwrap()),
            }
        }
    }
    Ok(3 - leader.stored().marks.dropping.len())
}

#[test]
fn a_large_operation_drops_only_a_replica_behind_a_slow_link() {
    assert_eq!(members_after_large_write([3, 3]), Ok(3));
    assert_eq!(members_after_large_write([2, 10]), Ok(2));
    weaken::set(Some(Rule::SlowLink));
    assert_eq!(members_after_large_write([2, 10]), Ok(3));
}

#[test]
fn pauses_within_one_large_operation_are_no_reason_to_hand_over() -> Verdict {
    let mut model = Model::group(1, 3)?;
    run(&mut model, 3_000, disks([2; 3]))?;
    let (now, end) = (model.now, 100 * PROGRESS_BYTES);
    let replicas = [1, 2].map(|n| model.servers[n].member.stored().copy);
    let leader = &mut model.servers[0].member;
    for step in 1..=80 {
        let at = Moment { now: now + 100 * step, end };
        leader.set_health(at.now, disks([2; 3])[0], false);
        leader.tick(at);
        for copy in replicas {
            leader.health_reported(at.now, copy, disks([2; 3])[0].to_string().parse().unwrap());
            leader.arrived(at, copy, step / 8 * 2 * PROGRESS_BYTES);
        }
        assert_eq!(leader.impairment(at.now), None, "after {step} ticks");
    }
    Ok(())
}

#[test]
fn replicas_that_take_long_to_store_large_operations_are_no_reason_to_hand_over() -> Verdict {
    let mut model = Model::group(1, 3)?;
    run(&mut model, 3_000, disks([2; 3]))?;
    let (now, reign) = (model.now, model.servers[0].member.roster().expect("it leads").reign);
    let replicas = [1, 2].map(|n| model.servers[n].member.stored().copy);
    let leader = &mut model.servers[0].member;
    for step in 0..200 {
        // Each of them is acknowledged after two seconds.
        let at = Moment { now: now + 100 * (step + 1), end: (step / 40 + 1) * 200 * PROGRESS_BYTES };
        leader.set_health(at.now, disks([2; 3])[0], false);
        leader.tick(at);
        for copy in replicas {
            leader.health_reported(at.now, copy, disks([2; 3])[0]);
            if step % 40 >= 20 {
                leader.acknowledged(at, format!("{copy}/{reign}/{}", at.end).parse().unwrap());
            }
        }
        assert_eq!(leader.impairment(at.now), None, "after {step} ticks");
    }
    Ok(())
}

#[test]
fn late_replicas_are_noticed_under_a_steady_load_of_any_size() -> Verdict {
    // In the last load, the ticks alternate between half the average and one and a half times as much.
    for (bytes_per_tick, swing) in [(1_000, 0), (10 * PROGRESS_BYTES, 0), (20 * PROGRESS_BYTES, 10 * PROGRESS_BYTES)] {
        let mut model = Model::group(1, 3)?;
        run(&mut model, 3_000, disks([2; 3]))?;
        let (now, reign) = (model.now, model.servers[0].member.roster().expect("it leads").reign);
        let replicas = [1, 2].map(|n| model.servers[n].member.stored().copy);
        let leader = &mut model.servers[0].member;
        let is_noticed = (1..400).any(|step| {
            let at = Moment { now: now + 100 * step, end: PROGRESS_BYTES + step * bytes_per_tick + step % 2 * swing };
            leader.set_health(at.now, disks([2; 3])[0], false);
            leader.tick(at);
            for copy in replicas {
                leader.health_reported(at.now, copy, disks([2; 3])[0]);
                // Every three seconds, the acknowledgements pause for 0.8 s.
                if step % 30 < 22 {
                    leader.acknowledged(at, format!("{copy}/{reign}/{}", at.end).parse().unwrap());
                }
            }
            leader.impairment(at.now) == Some(Impairment::ReplicasLate)
        });
        assert!(is_noticed, "{bytes_per_tick} bytes per tick");
    }
    Ok(())
}

#[test]
fn only_long_flushes_of_few_bytes_are_stalls() -> Verdict {
    for (bytes, expected) in [(1_000, Some(Impairment::Stalling)), (200 * PROGRESS_BYTES, None)] {
        let mut model = Model::group(1, 3)?;
        for step in 0..150 {
            let (flushed, leader) = (step / 40 * bytes, &mut model.servers[0].member);
            leader.set_backlog(Moment { now: model.now, end: flushed + bytes }, Some(flushed));
            run(&mut model, 100, disks([2; 3]))?;
        }
        assert_eq!(model.servers[0].member.impairment(model.now), expected);
    }
    Ok(())
}

#[test]
fn an_impaired_leader_hands_over_only_if_the_others_can_go_on() -> Verdict {
    let [good, slow, _] = disks([2, 200, 0]);
    let [full, clock] = [Impairment::DiskFailing, Impairment::WrongClock].map(|it| Health { fault: Some(it), ..good });
    for (healths, expected) in [
        ([good, good, good], false),
        ([slow, good, good], true),
        ([Health { is_saving: true, ..slow }, good, good], false),
        ([slow, Health::default(), Health::default()], false),
        ([full, good, good], true),
        ([full, full, good], false),
        ([full, clock, good], true),
        ([full, slow, good], true),
        ([clock, clock, full], false),
        ([clock, full, good], true),
    ] {
        let mut model = Model::group(1, 3)?;
        run(&mut model, 6_000, healths)?;
        assert_eq!(model.servers[0].member.should_hand_over(model.now), expected, "{healths:?}");
    }
    Ok(())
}

#[test]
fn a_leader_with_a_failing_disk_keeps_its_late_successors() -> Verdict {
    let (mut model, good) = (settled(3, 3, 1)?, Health::default());
    model.acks_in_flight = 30;
    run(&mut model, 3_000, [Health { fault: Some(Impairment::DiskFailing), ..good }, good, good])?;
    assert_eq!(copies(&model, 0), 3);
    Ok(())
}

#[test]
fn a_leader_is_stuck_only_while_it_cannot_commit() -> Verdict {
    let mut model = Model::group(1, 3)?;
    for is_cut_off in [true, false] {
        model.sides[0] = u64::from(is_cut_off);
        assert_eq!(commits(&mut model, 0, 10 * TIMEOUT)?, !is_cut_off);
        let is_stuck = [5, 20].map(|timeouts| model.servers[0].member.is_stuck(model.now, timeouts * TIMEOUT));
        assert_eq!(is_stuck, [is_cut_off, false]);
    }
    Ok(())
}

#[test]
fn a_group_that_stops_keeps_all_its_members() -> Verdict {
    for is_leader_stopping in [true, false] {
        let mut model = Model::group(1, 3)?;
        model.shut_down(2)?;
        model.run(200)?;
        model.call(0, |member, at| member.set_health(at.now, Health::default(), is_leader_stopping))?;
        model.run(if is_leader_stopping { 3 * TIMEOUT } else { 200 })?;
        assert_eq!(copies(&model, 0), if is_leader_stopping { 3 } else { 2 });
    }
    Ok(())
}

#[test]
fn a_loading_primary_is_replaced_only_by_enough_loaded_copies() -> Verdict {
    let mut model = Model::group(1, 3)?;
    let can_replace = |model: &Model| [1, 2].map(|n| model.servers[n].member.can_replace_primary(model.now));
    model.crash(0);
    assert_eq!(can_replace(&model), [true, true]);
    model.crash(2);
    model.run(4_000)?;
    assert!(!can_replace(&model)[0]);
    model.restart(2)?;
    model.run(1_000)?;
    assert_eq!(can_replace(&model), [true, false]);
    model.run(5_000)?;
    assert_eq!(can_replace(&model), [true, true]);
    Ok(())
}

#[test]
fn a_new_copy_id_replaces_the_former_one_outside_groups_too() -> Verdict {
    let mut model = settled(2, 3, 1)?;
    model.wipe(1);
    model.restart(1)?;
    for _ in 0..20 {
        model.run(100)?;
        assert_eq!(copies(&model, 0), 2);
    }
    assert!(model.servers[1].member.is_member());
    Ok(())
}

#[test]
fn an_idle_leader_keeps_its_read_lease_with_fewer_heartbeats() -> Verdict {
    let mut model = Model::group(1, 3)?;
    model.run(5_000)?;
    model.servers[0].member.set_idle(true);
    let before = model.servers[0].stream.len();
    for _ in 0..700 {
        model.run(100)?;
        assert!(model.servers[0].member.lease_until() > model.now + 200);
    }
    assert_eq!(model.servers[0].stream.len() - before, 100);
    model.crash(2);
    model.run(2 * TIMEOUT)?;
    assert_eq!(copies(&model, 0), 2, "it still notices a failure");
    Ok(())
}

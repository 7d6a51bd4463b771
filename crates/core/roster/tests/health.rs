//! Members that cannot do their part, and members that stop.

use roster::{Health, Impairment};

use crate::model::{Model, TIMEOUT, Verdict};
use crate::scenes::{commits, copies, settled};

fn disks(fsync_ms: [u32; 3]) -> [Health; 3] {
    fsync_ms.map(|fsync_ms| Health { fsync_ms, ..Health::default() })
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
fn equally_slow_disks_change_nothing_even_beyond_the_timeout() -> Verdict {
    let mut model = Model::group(1, 3)?;
    model.acks_in_flight = 20;
    run(&mut model, 60_000, disks([1_000, 1_100, 1_200]))?;
    assert_eq!((drops(&model), model.servers[0].member.should_hand_over(model.now)), (0, false));
    Ok(())
}

#[test]
fn a_disk_that_is_slow_now_and_then_does_not_flap() -> Verdict {
    for (slow_ms, fast_ms, expected) in [(3_000, 3_000, 0), (6_000, 6_000, 1), (6_000, 20_000, 2)] {
        let mut model = Model::group(1, 3)?;
        for _ in 0..5 {
            run(&mut model, slow_ms, disks([2, 2, 300]))?;
            run(&mut model, fast_ms, disks([2, 2, 2]))?;
        }
        assert_eq!(drops(&model), expected, "slow for {slow_ms} ms, fast for {fast_ms} ms");
    }
    Ok(())
}

#[test]
fn a_replica_whose_fsyncs_hang_now_and_then_stays_out() -> Verdict {
    let mut model = Model::group(1, 3)?;
    for _ in 0..5 {
        model.sides[2] = 1;
        run(&mut model, 1_500, disks([2, 2, 2]))?;
        model.sides[2] = 0;
        run(&mut model, 100, disks([2, 2, 1_500]))?;
        run(&mut model, 5_000, disks([2, 2, 2]))?;
    }
    assert_eq!(drops(&model), 1);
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
        ([full, good, good], true),
        ([full, full, good], false),
        ([clock, full, good], true),
    ] {
        let mut model = Model::group(1, 3)?;
        run(&mut model, 6_000, healths)?;
        assert_eq!(model.servers[0].member.should_hand_over(model.now), expected, "{healths:?}");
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

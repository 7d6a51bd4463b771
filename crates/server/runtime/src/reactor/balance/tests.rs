use std::ops::Range;

use super::*;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Runs windows of 20 ms in which each loop wants `demand` of a CPU, with `cpus` free. `throughput` gets the number of
/// threads and their CPU time. Returns the threads in use after each window.
fn run_with(
    balance: &mut Balance,
    millis: Range<u64>,
    demand: &[f32],
    cpus: f32,
    mut throughput: impl FnMut(usize, f32) -> f32,
) -> Vec<usize> {
    let window = |now| {
        let wanted = |thread| balance.loops_of(thread).map(|it| demand[it]).sum::<f32>();
        let busy: f32 = balance.in_use().into_iter().map(|thread| wanted(thread).min(1.0)).sum();
        let loops = demand.iter().zip(balance.threads()).map(|(own, thread)| own / wanted(*thread).max(1.0));
        let load = Load {
            loops: loops.collect(),
            fsyncs: vec![0.0; demand.len()],
            connections: vec![10; demand.len()],
            throughput: throughput(balance.in_use().len(), busy.min(cpus)),
            cpu: busy.min(cpus),
            cpu_wait: (busy - cpus).max(0.0),
        };
        balance.adapt(ms(now), &load);
        balance.in_use().len()
    };
    millis.step_by(20).map(window).collect()
}

/// The same with a throughput that follows the CPU time.
fn run(balance: &mut Balance, millis: Range<u64>, demand: &[f32], cpus: f32) -> Vec<usize> {
    run_with(balance, millis, demand, cpus, |_, cpu| cpu * 1000.0)
}

/// Two loops that keep their threads busy, and have these throughputs on one thread and on two.
fn run_busy(balance: &mut Balance, millis: Range<u64>, throughputs: [f32; 2]) -> Vec<usize> {
    run_with(balance, millis, &[1.0; 2], 2.0, |threads, _| throughputs[threads - 1])
}

/// A check that finds thread 0 at `work`.
fn check(balance: &mut Balance, now: u64, work: Option<Work>, connections: usize) {
    let threads = balance.seen.len();
    balance.check(ms(now), (0..threads).map(|thread| work.filter(|_| thread == 0)), |_| connections);
}

/// An iteration of loop 0 that began at time 0.
fn serving(client: u32) -> Option<Work> {
    Some(Work { event_loop: Some(0), began: ms(0), client })
}

#[test]
fn threads_follow_the_load_in_both_directions() {
    let mut balance = Balance::new(8, 9);
    assert_eq!(run(&mut balance, 0..100, &[0.1; 8], 8.0), [1; 5]);
    assert_eq!(run(&mut balance, 100..200, &[0.3; 8], 8.0), [2, 4, 4, 4, 4]);
    assert_eq!(run(&mut balance, 200..240, &[1.0; 8], 8.0), [8, 8]);
    assert_eq!(run(&mut balance, 240..400, &[0.01; 8], 8.0), [7, 6, 5, 4, 3, 2, 1, 1]);
    assert_eq!(balance.in_use(), [0]);
}

#[test]
fn a_load_that_scales_doubles_its_threads_in_each_window() {
    let threads = run(&mut Balance::new(16, 17), 0..10_000, &[1.0; 16], 16.0);
    assert_eq!(threads[..3], [2, 4, 8]);
    assert!(threads[3..].iter().all(|count| *count == 16), "{threads:?}");
}

#[test]
fn a_split_without_more_throughput_is_undone_and_rarely_repeated() {
    for on_two in [700.0, 1000.0, 1200.0] {
        let threads = run_busy(&mut Balance::new(2, 3), 0..20_000, [1000.0, on_two]);
        assert_eq!(threads[..6], [2, 2, 2, 2, 1, 1], "{on_two}");
        assert!(threads.iter().filter(|count| **count > 1).count() * 12 < threads.len(), "{threads:?}");
    }
}

#[test]
fn a_split_with_more_throughput_is_kept_despite_noise() {
    let mut noise = [1.0, 0.75, 1.25, 1.1, 0.8, 1.1].into_iter().cycle();
    let throughput = |threads: usize, _| [1000.0, 1300.0][threads - 1] * noise.next().unwrap();
    assert_eq!(run_with(&mut Balance::new(2, 3), 0..10_000, &[1.0; 2], 2.0, throughput), [2; 500]);
}

#[test]
fn only_the_split_that_adds_nothing_is_undone() {
    let threads = run_with(&mut Balance::new(8, 9), 0..180, &[1.0; 8], 8.0, |threads, _| threads.min(2) as f32);
    assert_eq!(threads, [2, 4, 4, 4, 4, 2, 2, 2, 2]);
}

#[test]
fn a_slow_first_window_does_not_justify_threads_that_are_half_idle() {
    let mut throughputs = [300.0].into_iter().chain(std::iter::repeat(1000.0));
    let threads = run_with(&mut Balance::new(2, 3), 0..100, &[0.55; 2], 2.0, |_, _| throughputs.next().unwrap());
    assert_eq!(threads, [2, 2, 2, 2, 1]);
}

#[test]
fn a_split_is_undone_when_its_gain_ends() {
    let mut balance = Balance::new(2, 3);
    assert_eq!(run_busy(&mut balance, 0..1000, [1000.0, 2000.0]), [2; 50]);
    let threads = run_busy(&mut balance, 1000..11_000, [400.0, 400.0]);
    assert!(threads.iter().filter(|count| **count > 1).count() * 8 < threads.len(), "{threads:?}");
}

#[test]
fn another_workload_does_not_wait_for_the_backoff() {
    let refused = || {
        let mut balance = Balance::new(2, 3);
        assert_eq!(run_busy(&mut balance, 0..1000, [1000.0; 2]).pop(), Some(1));
        assert!(!balance.backoff.allows_split(ms(1500)));
        balance
    };
    assert_eq!(run_busy(&mut refused(), 1000..1200, [10_000.0, 20_000.0]), [2; 10], "with another throughput");

    let mut balance = refused();
    run(&mut balance, 1000..1020, &[0.0; 2], 2.0);
    assert_eq!(run_busy(&mut balance, 1020..1220, [1000.0, 2000.0]), [2; 10], "after a pause");
}

/// How often the number of threads has risen.
fn splits(threads: &[usize]) -> usize {
    [1].iter().chain(threads).zip(threads).filter(|(before, after)| after > before).count()
}

#[test]
fn a_split_that_keeps_failing_is_tried_every_ten_seconds() {
    let futile = run_busy(&mut Balance::new(2, 3), 0..60_000, [1000.0; 2]);
    let harmful = run_busy(&mut Balance::new(2, 3), 0..60_000, [1000.0, 400.0]);
    let starved = run(&mut Balance::new(2, 3), 0..60_000, &[0.7; 2], 1.0);

    let mut balance = Balance::new(2, 3);
    let mut round = |start| {
        run(&mut balance, start..start + 20, &[0.0; 2], 2.0);
        run_busy(&mut balance, start + 20..start + 500, [1000.0; 2])
    };
    let with_pauses = Vec::from_iter((0..60_000).step_by(500).flat_map(&mut round));

    let mut since_split = 0;
    let lucky_at_first = run_with(&mut Balance::new(2, 3), 0..60_000, &[1.0; 2], 2.0, |threads, _| {
        since_split = if threads == 1 { 0 } else { since_split + 1 };
        if (1..=4).contains(&since_split) { 1300.0 } else { 1000.0 }
    });

    let counts = [futile, harmful, starved, with_pauses, lucky_at_first].map(|threads| splits(&threads));
    assert!(counts.iter().all(|count| (6..=10).contains(count)), "{counts:?}");
}

#[test]
fn a_split_that_has_lasted_clears_the_earlier_failures() {
    let mut balance = Balance::new(2, 3);
    run_busy(&mut balance, 0..10_000, [1000.0; 2]);
    assert_eq!(run_busy(&mut balance, 10_000..20_000, [1000.0, 1500.0]).pop(), Some(2));
    assert!(run(&mut balance, 20_000..20_200, &[0.7; 2], 1.0).contains(&1));
    assert_eq!(run_busy(&mut balance, 20_200..20_700, [1000.0, 1500.0]).pop(), Some(2));
}

#[test]
fn time_in_fsyncs_is_no_saturation() {
    for (work, fsync, threads) in [(0.1, 0.9, 1), (0.6, 0.4, 1), (0.8, 0.0, 1), (0.8, 0.2, 2)] {
        let mut balance = Balance::new(2, 3);
        let (loops, fsyncs) = (vec![work / 2.0; 2], vec![fsync, 0.0]);
        balance.adapt(ms(0), &Load { loops, fsyncs, connections: vec![10; 2], throughput: 1000.0, ..Load::default() });
        assert_eq!(balance.in_use().len(), threads, "{work} {fsync}");
        assert!(!balance.is_calm(ms(0)), "a stalled fsync must be noticed soon");
    }
}

#[test]
fn one_busy_loop_is_not_split() {
    assert_eq!(run(&mut Balance::new(2, 3), 0..100, &[1.0, 0.05], 2.0), [1; 5]);
}

#[test]
fn without_a_free_cpu_a_split_is_rare_and_brief() {
    let mut balance = Balance::new(2, 3);
    let threads = run(&mut balance, 0..10_000, &[0.7; 2], 1.0);
    assert!(threads.iter().filter(|count| **count > 1).count() * 20 < threads.len(), "{threads:?}");
    let threads = run(&mut balance, 10_000..21_000, &[0.7; 2], 2.0);
    assert_eq!(threads[515..], [2; 35], "a CPU has become free");
}

#[test]
fn a_brief_lack_of_cpus_delays_the_next_split_only_briefly() {
    // The milliseconds until all threads are in use again.
    let recovery = |(loops, has_stalls): (usize, bool)| {
        let (mut balance, demand, cpus) = (Balance::new(loops, loops + 1), vec![1.0; loops], loops as f32);
        assert_eq!(run(&mut balance, 0..2000, &demand, cpus).pop(), Some(loops));
        for now in (2000..2200).step_by(20) {
            // A preempted thread looks stalled.
            check(&mut balance, now, serving(1).filter(|_| has_stalls), 10);
            check(&mut balance, now, None, 10);
            run(&mut balance, now..now + 1, &demand, cpus * 0.3);
        }
        assert!(balance.in_use().len() < loops);
        run(&mut balance, 2200..20_000, &demand, cpus).iter().position(|count| *count == loops).unwrap() * 20
    };
    let millis = [(2, false), (2, true), (8, false), (16, false), (16, true)].map(recovery);
    assert!(millis.iter().all(|millis| *millis < 500), "{millis:?}");
}

#[test]
fn a_thread_that_mostly_takes_cpu_from_the_clients_is_given_up() {
    // The first window has the start of the load, so the second thread seems to add much.
    let mut first = Some(500.0);
    let throughput = |threads: usize, _| first.take().unwrap_or([1000.0, 850.0][threads - 1]);
    let threads = run_with(&mut Balance::new(2, 3), 0..20_000, &[1.0; 2], 1.2, throughput);
    assert!(threads.iter().filter(|count| **count > 1).count() * 12 < threads.len(), "{threads:?}");
}

#[test]
fn only_long_commands_keep_a_useless_thread_while_the_threads_wait_for_cpus() {
    for (cpus, took, is_kept) in [(1.5, 3, false), (1.5, 200, true), (2.0, 3, true)] {
        let (mut balance, mut split_windows) = (Balance::new(2, 3), 0);
        for now in (0..20_000).step_by(20) {
            balance.note_command(ms(now), ms(took));
            split_windows += run_with(&mut balance, now..now + 1, &[1.0; 2], cpus, |_, _| 1000.0)[0] - 1;
        }
        assert!(if is_kept { split_windows == 1000 } else { split_windows < 90 }, "{cpus} {took}: {split_windows}");
    }
}

#[test]
fn a_thread_that_adds_throughput_is_kept_on_shared_cpus() {
    assert_eq!(run(&mut Balance::new(2, 3), 0..10_000, &[1.0; 2], 1.5), [2; 500]);
}

#[test]
fn a_split_survives_a_brief_lack_of_cpu() {
    let mut balance = Balance::new(2, 3);
    assert_eq!(run(&mut balance, 0..100, &[0.7; 2], 2.0), [2; 5]);
    assert_eq!(run(&mut balance, 100..220, &[0.7; 2], 1.0), [2, 2, 2, 2, 1, 1]);
}

#[test]
fn a_stalled_thread_loses_its_other_loops() {
    let mut balance = Balance::new(3, 4);
    check(&mut balance, 0, serving(1), 10);
    assert_eq!(balance.threads(), [0, 0, 0]);
    check(&mut balance, 2, serving(1), 10);
    assert_eq!(balance.threads(), [0, 1, 1]);

    let mut balance = Balance::new(1, 2);
    check(&mut balance, 2, Some(Work { event_loop: None, began: ms(0), client: 0 }), 10);
    assert_eq!(balance.threads(), [1], "disk work");
}

#[test]
fn a_preempted_thread_keeps_its_loops() {
    // The threads in use after one of two busy threads has made no progress for so long.
    let after_stall = |cpus: f32, millis: u64| {
        let mut balance = Balance::new(8, 9);
        run_with(&mut balance, 0..60, &[1.0; 8], cpus, |_, _| 1000.0);
        assert_eq!(balance.in_use().len(), 2);
        check(&mut balance, 60 + millis, Some(Work { event_loop: Some(0), began: ms(60), client: 1 }), 10);
        balance.in_use().len()
    };
    assert_eq!([after_stall(1.2, 4), after_stall(1.2, 50), after_stall(8.0, 4)], [2, 3, 3]);
}

#[test]
fn a_long_iteration_is_a_stall_only_without_progress() {
    for (last, millis) in [(99, 2), (0, 8)] {
        let mut balance = Balance::new(2, 3);
        (1..10).for_each(|n| check(&mut balance, 2 * n, serving(5 * n as u32), 10));
        check(&mut balance, 20, serving(last), 10);
        check(&mut balance, 18 + millis, serving(last), 10);
        assert_eq!(balance.threads(), [0, 0]);
        check(&mut balance, 20 + millis, serving(last), 10);
        assert_eq!(balance.threads(), [0, 1]);
    }
}

#[test]
fn many_connections_move_only_for_a_longer_stall_and_then_stay() {
    let mut balance = Balance::new(2, 3);
    check(&mut balance, 4, serving(1), 1200);
    assert_eq!(balance.threads(), [0, 0]);
    check(&mut balance, 6, serving(1), 1200);
    check(&mut balance, 8, None, 1200);
    assert_eq!(run(&mut balance, 20..600, &[0.01; 2], 2.0).pop(), Some(2));
    assert_eq!(run(&mut balance, 600..640, &[0.01; 2], 2.0).pop(), Some(1));
}

#[test]
fn a_stall_does_not_keep_a_thread_that_has_passed_no_trial() {
    let mut balance = Balance::new(2, 3);
    check(&mut balance, 2, serving(1), 10);
    check(&mut balance, 4, None, 10);
    assert_eq!(balance.threads(), [0, 1]);
    assert_eq!(run(&mut balance, 20..100, &[0.4; 2], 2.0), [1; 4]);
}

#[test]
fn threads_stay_apart_after_long_or_frequent_slow_commands_only() {
    for (commands, threads) in [(&[(100, 3)][..], 1), (&[(100, 50)], 2), (&[(50, 3), (100, 3)], 2)] {
        let mut balance = Balance::new(2, 3);
        check(&mut balance, 2, serving(1), 10);
        check(&mut balance, 4, None, 10);
        commands.iter().for_each(|(now, took)| balance.note_command(ms(*now), ms(*took)));
        assert_eq!(run(&mut balance, 100..380, &[0.01; 2], 2.0).pop(), Some(threads), "{commands:?}");
        assert_eq!(run(&mut balance, 380..6000, &[0.01; 2], 2.0).pop(), Some(1));
    }
}

#[test]
fn separated_threads_merge_when_the_reported_delay_ends() {
    let mut balance = Balance::new(2, 3);
    balance.note_command(ms(0), ms(10));
    assert_eq!(balance.merge_delay(ms(0)), None, "one thread");
    check(&mut balance, 2, serving(1), 10);
    check(&mut balance, 4, None, 10);
    assert_eq!([400, 1000].map(|now| balance.merge_delay(ms(now))), [Some(ms(600)), None]);
    assert_eq!(run(&mut balance, 980..1020, &[0.0; 2], 2.0), [2, 1]);
}

#[test]
fn checks_are_rare_only_under_light_load_without_slow_commands() {
    let mut balance = Balance::new(2, 3);
    check(&mut balance, 2, serving(7), 10);
    assert!(!balance.is_calm(ms(2)), "a long iteration");
    check(&mut balance, 4, None, 10);
    assert!(balance.is_calm(ms(4)));
    run(&mut balance, 20..40, &[0.3; 2], 2.0);
    assert!(!balance.is_calm(ms(20)), "load");
    run(&mut balance, 40..60, &[0.1; 2], 2.0);
    assert!(balance.is_calm(ms(40)));
    balance.note_command(ms(60), ms(4));
    assert_eq!([440, 460].map(|now| balance.is_calm(ms(now))), [false, true]);
}

#[test]
fn loops_with_many_connections_do_not_share_a_thread() {
    let mut balance = Balance::new(4, 5);
    let threads = [500, 501, 400, 1500, 700, 375].map(|each| {
        let load = Load { loops: vec![0.0; 4], fsyncs: vec![0.0; 4], connections: vec![each; 4], ..Load::default() };
        (0..10).for_each(|_| balance.adapt(ms(0), &load));
        balance.in_use().len()
    });
    assert_eq!(threads, [1, 2, 2, 4, 2, 1]);
}

#[test]
fn spreading_gives_each_loop_a_thread() {
    let mut balance = Balance::new(4, 5);
    balance.spread();
    assert_eq!(balance.threads(), [0, 1, 2, 3]);
}

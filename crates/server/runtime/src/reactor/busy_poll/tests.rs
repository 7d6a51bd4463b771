use std::time::Duration;

use super::*;

const MICRO: u64 = 1000;
const REQUESTS: u64 = 50_000;

/// A thread on a machine where a request and a sleep cost so much CPU time, and a wakeup takes as long as a sleep costs.
#[derive(Clone, Copy, Debug)]
struct Model {
    work: u64,
    sleep: u64,
    limit: u64,
}

const USUAL: Model = Model { work: 6 * MICRO, sleep: 4 * MICRO, limit: 40 * MICRO };

#[derive(Default, Debug)]
struct Run {
    now: u64,
    cpu: u64,
    polled: u64,
    sleeps: u64,
    budget: Budget,
}

impl Run {
    /// Serves requests. `next` gets the time of a request's arrival and of its reply, and returns that of the next arrival.
    fn serve(mut self, model: Model, requests: u64, mut next: impl FnMut(u64, u64) -> u64) -> Run {
        let (mut arrival, Model { work, sleep, limit }) = (self.now, model);
        for _ in 0..requests {
            let gap = arrival.saturating_sub(self.now);
            let polled = if self.budget.allows_poll() { gap.min(limit) } else { 0 };
            let has_slept = gap > polled;
            let wakeup = if has_slept { sleep } else { 0 };
            self.budget.note_wait(Wait { limit, polled, has_slept, took: gap + wakeup });
            self.budget.note_requests(1);
            self.budget.note_work(work);
            self.now += gap + wakeup + work;
            self.cpu += polled + wakeup + work;
            self.polled += polled;
            self.sleeps += u64::from(has_slept);
            arrival = next(arrival, self.now);
        }
        self
    }
}

/// The gaps of a Poisson process, always the same.
fn random_arrivals(per_second: u64) -> impl FnMut(u64, u64) -> u64 {
    let mut state = 1u64;
    move |arrival, _| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let uniform = ((state >> 11) + 1) as f64 / (1u64 << 53) as f64;
        arrival + (-uniform.ln() * 1e9 / per_second as f64) as u64
    }
}

/// The CPU time with polling, as a multiple of that without.
fn price(model: Model, per_second: u64) -> f64 {
    let cpu = |limit| Run::default().serve(Model { limit, ..model }, REQUESTS, random_arrivals(per_second)).cpu;
    cpu(model.limit) as f64 / cpu(0) as f64
}

#[test]
fn random_arrivals_of_any_rate_cost_at_most_a_quarter_more() {
    for (work, sleep) in [(3, 2), (6, 4), (6, 10), (15, 4), (40, 4)] {
        for limit in [10, 40, 1000] {
            let model = Model { work: work * MICRO, sleep: sleep * MICRO, limit: limit * MICRO };
            for load_percent in [1, 5, 15, 30, 50, 60, 65, 70, 73, 75, 77, 80, 90] {
                let price = price(model, load_percent * 10_000 / work);
                assert!(price <= 1.25, "{model:?} at {load_percent}%: {price}");
            }
        }
    }
}

#[test]
fn a_light_load_pays_almost_nothing() {
    for (per_second, most) in [(1000, 1.003), (10_000, 1.01), (25_000, 1.02), (50_000, 1.02)] {
        assert!(price(USUAL, per_second) <= most, "{per_second}: {}", price(USUAL, per_second));
    }
}

#[test]
fn a_client_that_answers_at_once_rarely_has_to_wake_the_thread() {
    let mut replies = 0;
    let run = Run::default().serve(USUAL, REQUESTS, |_, reply| {
        replies += 1;
        reply + if replies % 100 == 0 { 500 * MICRO } else { 7 * MICRO }
    });
    assert!(run.sleeps < REQUESTS / 20, "{run:?}");
}

#[test]
fn regular_gaps_that_are_longer_than_the_work_are_slept_through() {
    let run = Run::default().serve(USUAL, REQUESTS, |_, reply| reply + 20 * MICRO);
    assert!(run.polled < run.cpu / 20, "{run:?}");
}

#[test]
fn savings_do_not_outlast_the_load() {
    let busy = || Run::default().serve(USUAL, REQUESTS, |_, reply| reply + MICRO);
    let polled_with = |gap: u64| busy().serve(USUAL, 100, |_, reply| reply + gap).polled - busy().polled;
    assert_eq!(polled_with(1000 * MICRO), USUAL.limit);
    assert!(polled_with(50 * MICRO) <= (MOST_SAVED_LIMITS + 1) * USUAL.limit);
}

#[test]
fn a_limit_of_zero_never_allows_a_poll() {
    let run = Run::default().serve(Model { limit: 0, ..USUAL }, 100, |_, reply| reply);
    assert!(!run.budget.allows_poll());
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[test]
fn polling_needs_a_second_cpu() {
    let mut veto = Veto::default();
    assert_eq!(veto.until(), Duration::MAX);
    for (cpus, until) in [(1, Duration::MAX), (2, Duration::ZERO), (1, Duration::MAX)] {
        veto.note_limits(ms(0), cpus, 0);
        assert_eq!(veto.until(), until);
    }
}

#[test]
fn a_quota_stops_polling_only_while_it_is_reached() {
    let mut veto = Veto::default();
    let ends = [(0, 7), (1000, 7), (2000, 8), (3000, 8)].map(|(now, throttled_periods)| {
        veto.note_limits(ms(now), 2, throttled_periods);
        veto.note_window(ms(now), if now < 2000 { 0.0 } else { 1.0 }, false);
        veto.until()
    });
    assert_eq!(ends, [0, 0, 32_000, 32_000].map(ms));
}

#[test]
fn two_crowded_windows_in_a_row_stop_polling() {
    for (cpu_wait, is_host_overloaded) in [(0.2, false), (0.0, true)] {
        let mut veto = Veto::default();
        veto.note_limits(ms(0), 2, 0);
        let ends =
            [(0, true), (20, false), (40, true), (60, true), (80, true), (100, false)].map(|(now, is_crowded)| {
                veto.note_window(ms(now), if is_crowded { cpu_wait } else { 0.05 }, is_crowded && is_host_overloaded);
                veto.until()
            });
        assert_eq!(ends, [0, 0, 0, 260, 280, 280].map(ms));
    }
}

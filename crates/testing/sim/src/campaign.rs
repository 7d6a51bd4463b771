//! Many universes, on several threads: how far it is, and what has broken where.
//!
//! A failure does not end anything. It is printed when it is seen, and at the end all of them stand together by what has broken,
//! since one fault breaks many universes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::availability::excuse::Excuse;
use crate::check::Violation;
use crate::process::Template;
use crate::progress::Progress;
use crate::run::{Orders, Outcome, run};
use crate::scenario::Scenario;

/// How often it is told how far it is.
const REPORT: Duration = Duration::from_secs(15);

/// What is run, and how.
pub struct Campaign<'s> {
    /// What happens in each universe.
    pub scenario: &'s Scenario,
    /// What its servers are made from.
    pub template: &'s Template,
    /// The universes.
    pub seeds: Range<u64>,
    /// Of the faults that each seed draws, only these.
    pub keep: Option<Vec<usize>>,
    /// Threads.
    pub jobs: usize,
    /// Whether hash and number of events of each universe are printed.
    pub hashes: bool,
}

/// What has come out.
#[derive(Default)]
pub struct Balance {
    universes: u64,
    sums: Sums,
    /// The universes in which something has broken, by seed.
    pub failures: BTreeMap<u64, Outcome>,
    /// The seeds that needed each excuse for an outage.
    pub excused: BTreeMap<&'static str, Vec<u64>>,
}

impl Campaign<'_> {
    /// Runs all universes, and prints what is worth it meanwhile.
    pub fn run(&self) -> Balance {
        let began = Instant::now();
        let next = AtomicU64::new(self.seeds.start);
        let shared = Mutex::new((Balance::default(), began));
        self.on_threads(|| {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= self.seeds.end {
                    return;
                }
                let outcome = run(self.scenario, self.template, &self.orders(seed));
                if self.hashes {
                    println!("{seed} {:016x} {}", outcome.hash, outcome.events);
                }
                if let Some(violation) = &outcome.violation {
                    println!("seed {seed}: {violation}");
                }
                let (balance, told) = &mut *shared.lock().expect("nobody panics with it");
                balance.add(seed, outcome);
                if told.elapsed() >= REPORT {
                    *told = Instant::now();
                    println!("{}", balance.progress(&self.seeds, began.elapsed()));
                }
            }
        });
        let (balance, _) = shared.into_inner().expect("nobody panics with it");
        println!("{}; {}", balance.progress(&self.seeds, began.elapsed()), balance.sums);
        balance
    }

    /// Has every thread do this.
    pub fn on_threads(&self, work: impl Fn() + Sync) {
        std::thread::scope(|scope| (0..self.jobs.max(1)).for_each(|_| drop(scope.spawn(&work))));
    }

    /// What is ordered for a universe.
    pub fn orders(&self, seed: u64) -> Orders {
        Orders { seed, keep: self.keep.clone(), loud: false }
    }
}

impl Balance {
    fn add(&mut self, seed: u64, outcome: Outcome) {
        self.universes += 1;
        self.sums.add(&outcome);
        for excuse in Excuse::ALL.into_iter().filter(|it| outcome.progress.outages[*it as usize] > 0) {
            self.excused.entry(excuse.name()).or_default().push(seed);
        }
        if outcome.violation.is_some() {
            self.failures.insert(seed, outcome);
        }
    }

    fn progress(&self, seeds: &Range<u64>, passed: Duration) -> String {
        let (all, seconds) = (seeds.end - seeds.start, passed.as_secs_f64());
        let speed = self.universes as f64 / seconds;
        format!(
            "{} of {all} universes in {seconds:.0} s, {speed:.1} per second, {} failed",
            self.universes,
            self.failures.len()
        )
    }

    /// The progress of all runs together.
    pub fn total(&self) -> Progress {
        self.sums.progress
    }

    /// What has broken, and in which universes; the most frequent first.
    pub fn kinds(&self) -> Vec<(&Violation, Vec<u64>)> {
        let mut kinds: BTreeMap<String, (&Violation, Vec<u64>)> = BTreeMap::new();
        for (seed, outcome) in &self.failures {
            let Some(violation) = &outcome.violation else { continue };
            kinds.entry(violation.kind()).or_insert((violation, Vec::new())).1.push(*seed);
        }
        let mut kinds: Vec<_> = kinds.into_values().collect();
        kinds.sort_by_key(|(_, seeds)| std::cmp::Reverse(seeds.len()));
        kinds
    }
}

/// What all universes together have seen.
#[derive(Default)]
struct Sums {
    events: u64,
    micros: u64,
    progress: Progress,
    replicated: usize,
    choices: usize,
    healed_most: u64,
    longest_outage: u64,
    moves: usize,
    both_most: u64,
}

impl Sums {
    fn add(&mut self, outcome: &Outcome) {
        self.events += outcome.events;
        self.micros += outcome.micros;
        self.progress += outcome.progress;
        self.replicated += outcome.replicated;
        self.choices += outcome.choices;
        self.healed_most = self.healed_most.max(outcome.healed_in);
        self.longest_outage = self.longest_outage.max(outcome.longest_outage);
        self.moves += outcome.moves;
        self.both_most = self.both_most.max(outcome.both);
    }
}

impl fmt::Display for Sums {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Sums { progress, replicated, .. } = self;
        write!(
            f,
            "{} events, {:.0} s of virtual time, {progress}, {replicated} writes confirmed by WAIT, {} choices, \
             healed within {:.1} s",
            self.events,
            self.micros as f64 / 1e6,
            self.choices,
            self.healed_most as f64 / 1e6
        )?;
        if self.longest_outage > 0 {
            write!(f, ", unexcused outages of at most {:.1} s", self.longest_outage as f64 / 1e6)?;
        }
        if self.moves > 0 {
            let both = self.both_most as f64 / 1e6;
            write!(f, ", {} slots moved, two writers for at most {both:.1} s", self.moves)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn universes_are_told_apart_by_what_has_broken() {
        let mut balance = Balance::default();
        for (seed, what) in
            [(9, Some("node 3 is lost")), (1, None), (4, Some("no slot 7")), (2, Some("node 5 is lost"))]
        {
            let violation = what.map(|what| Violation { at: 0, what: what.to_owned() });
            balance.add(seed, Outcome { violation, ..Outcome::default() });
        }
        let kinds: Vec<_> = balance.kinds().into_iter().map(|(first, seeds)| (first.what.as_str(), seeds)).collect();
        assert_eq!(kinds, [("node 5 is lost", vec![2, 9]), ("no slot 7", vec![4])]);
        assert_eq!((balance.universes, balance.failures.len()), (4, 3));
    }
}

//! `sim`: runs universes, and makes failures small.
//!
//! ```text
//!   sim [--scenario F] [--seed N]          one universe, twice: equal seeds must have equal traces
//!   sim [--scenario F] --seeds N [--from N] [--jobs N]      many, on so many threads; a failure does not end it
//!   sim … --seeds N --shrink N             makes so many failures small (3 without it)
//!   sim … --seeds N --hashes               a line for each universe: what two builds do can be compared
//!   sim … --keep 0,3,7                     of the faults that the seed draws, only these
//!   sim … --weaken N                       without rule N (see `roster::weaken`) of the durability protocol: universes must fail
//!   sim … --loud                           tells everything
//!   sim --scale 100,300 [--seed N]         bus traffic and recovery times of clusters with so many nodes
//! ```

#![forbid(unsafe_code)]

use std::process::ExitCode;
use std::sync::Mutex;

use roster::weaken::Rule;
use sim::campaign::Campaign;
use sim::process::Template;
use sim::run::{Orders, Outcome, run};
use sim::scenario::Scenario;
use sim::shrink::shrink;

struct Arguments {
    scenario: String,
    seed: Option<u64>,
    seeds: u64,
    from: u64,
    jobs: usize,
    keep: Option<Vec<usize>>,
    shrink: usize,
    hashes: bool,
    loud: bool,
    weakened: Option<Rule>,
    scale: Vec<usize>,
}

fn arguments() -> Option<Arguments> {
    let mut all = Arguments {
        scenario: concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/replication.txt").to_owned(),
        seed: None,
        seeds: 1,
        from: 0,
        jobs: 1,
        keep: None,
        shrink: 3,
        hashes: false,
        loud: false,
        weakened: None,
        scale: Vec::new(),
    };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        match word.as_str() {
            "--loud" => all.loud = true,
            "--hashes" => all.hashes = true,
            "--shrink" => all.shrink = words.next()?.parse().ok()?,
            "--scenario" => all.scenario = words.next()?,
            "--seed" => all.seed = Some(words.next()?.parse().ok()?),
            "--seeds" => all.seeds = words.next()?.parse().ok()?,
            "--from" => all.from = words.next()?.parse().ok()?,
            "--jobs" => all.jobs = words.next()?.parse().ok()?,
            "--weaken" => {
                let number: u8 = words.next()?.parse().ok()?;
                all.weakened = Some(Rule::NUMBERED.into_iter().find(|(known, _)| *known == number)?.1);
            }
            "--scale" => {
                let size = |text: &str| text.parse().ok().filter(|nodes| (6..=2000).contains(nodes) && nodes % 2 == 0);
                all.scale = words.next()?.split(',').map(size).collect::<Option<_>>()?;
            }
            "--keep" => {
                let list = words.next()?;
                let numbers: Result<_, _> = list.split(',').filter(|n| !n.is_empty()).map(str::parse).collect();
                all.keep = Some(numbers.ok()?);
            }
            _ => return None,
        }
    }
    Some(all)
}

fn main() -> ExitCode {
    let Some(arguments) = arguments() else {
        eprintln!(
            "sim [--scenario FILE] [--seed N | --seeds N] [--from N] [--jobs N] [--shrink N] [--hashes] [--keep 0,1,2] [--weaken N] [--loud]\n\
             sim --scale NODES,... [--seed N]    (even numbers from 6 to 2000)"
        );
        return ExitCode::FAILURE;
    };
    if !arguments.scale.is_empty() {
        return scale(&arguments);
    }
    let text = match std::fs::read_to_string(&arguments.scenario) {
        Ok(text) => text,
        Err(e) => {
            eprintln!("{}: {e}", arguments.scenario);
            return ExitCode::FAILURE;
        }
    };
    let scenario = match Scenario::parse(&arguments.scenario, &text) {
        Ok(scenario) => Scenario { weakened: arguments.weakened, ..scenario },
        Err(e) => {
            eprintln!("{}: {e}", arguments.scenario);
            return ExitCode::FAILURE;
        }
    };
    let template = Template::new(&scenario.server);
    match arguments.seed {
        Some(seed) => one(&arguments, &scenario, &template, seed),
        None => many(&arguments, &scenario, &template),
    }
}

fn scale(arguments: &Arguments) -> ExitCode {
    let node_timeout_ms = cluster::Config::default().node_timeout_ms;
    let mut has_recovered = true;
    for &nodes in &arguments.scale {
        let measurement = sim::scale::measure(nodes, node_timeout_ms, &[1, 10, 33], arguments.seed.unwrap_or(0));
        println!("{measurement}");
        has_recovered &= measurement.recoveries.iter().all(|recovery| recovery.time.is_some());
    }
    if has_recovered { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn one(arguments: &Arguments, scenario: &Scenario, template: &Template, seed: u64) -> ExitCode {
    let orders = Orders { seed, keep: arguments.keep.clone(), loud: arguments.loud };
    let outcome = run(scenario, template, &orders);
    let again = run(scenario, template, &Orders { loud: false, ..orders.clone() });
    println!("{outcome:?}");
    if outcome.hash != again.hash {
        println!("seed {seed} is not the same run twice: {:x} and {:x}", outcome.hash, again.hash);
        return ExitCode::FAILURE;
    }
    match outcome.violation {
        Some(_) => {
            report(arguments, scenario, template, seed, outcome);
            ExitCode::FAILURE
        }
        None => ExitCode::SUCCESS,
    }
}

fn many(arguments: &Arguments, scenario: &Scenario, template: &Template) -> ExitCode {
    let campaign = Campaign {
        scenario,
        template,
        seeds: arguments.from..arguments.from + arguments.seeds,
        keep: arguments.keep.clone(),
        jobs: arguments.jobs,
        hashes: arguments.hashes,
    };
    let balance = campaign.run();
    for (excuse, seeds) in &balance.excused {
        println!("{} × excused for {excuse}, as in seeds {:?}", seeds.len(), &seeds[..seeds.len().min(10)]);
    }
    let kinds = balance.kinds();
    for (first, seeds) in &kinds {
        let list: Vec<String> = seeds.iter().map(u64::to_string).collect();
        println!("{} × {}\n    seeds {}", seeds.len(), first.what, list.join(" "));
    }
    // One of each kind first, then the others.
    let firsts = kinds.iter().map(|(_, seeds)| seeds[0]);
    let others = kinds.iter().flat_map(|(_, seeds)| &seeds[1..]).copied();
    let chosen = Mutex::new(firsts.chain(others).take(arguments.shrink));
    campaign.on_threads(|| {
        loop {
            let Some(seed) = chosen.lock().expect("nobody panics with it").next() else { return };
            report(arguments, scenario, template, seed, balance.failures[&seed].clone());
        }
    });
    let progress = scenario.limits.check(balance.total()).inspect_err(|shortfall| println!("{shortfall}"));
    if kinds.is_empty() && progress.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Makes a failure small, and prints the line that repeats it.
fn report(arguments: &Arguments, scenario: &Scenario, template: &Template, seed: u64, outcome: Outcome) {
    let orders = Orders { seed, keep: arguments.keep.clone(), loud: false };
    let (keep, small) = shrink(scenario, template, &orders, outcome);
    let numbers: Vec<String> = keep.iter().map(usize::to_string).collect();
    let what = small.violation.map_or_default(|violation| violation.to_string());
    println!(
        "seed {seed} with {} faults: {what}\n  cargo run -p sim -- --scenario {} --seed {seed} --keep {} --loud",
        keep.len(),
        arguments.scenario,
        numbers.join(",")
    );
}

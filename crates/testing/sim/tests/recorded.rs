//! For each weakened rule, a seed with which the checks catch it. A change of a protocol changes what a seed does, so a test falls
//! back to searching. `RUBELLITE_RECORD=1` saves what it finds.

use std::io::Write;
use std::sync::Mutex;

use sim::process::Template;
use sim::run::{Orders, run};
use sim::scenario::Scenario;

/// Lines of `RULE in SCENARIO: SEED`.
static FILE: Mutex<&str> = Mutex::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recorded.txt"));

/// Asserts that the recorded seed, or one below `limit`, causes a violation that contains `text`. Returns that seed.
pub fn assert_caught(scenario: &Scenario, limit: u64, text: &str) -> u64 {
    let label = format!("{:?} in {}: ", scenario.weakened.expect("a weakened rule"), scenario.name);
    let lines = std::fs::read_to_string(*FILE.lock().unwrap()).unwrap();
    let recorded: Option<u64> = lines.lines().find_map(|line| line.strip_prefix(&label)?.parse().ok());
    let template = Template::new(&scenario.server);
    let is_caught = |&seed: &u64| {
        run(scenario, &template, &Orders { seed, ..Orders::default() })
            .violation
            .is_some_and(|it| it.what.contains(text))
    };
    let found = recorded.into_iter().chain(0..limit).find(is_caught);
    let seed = found.unwrap_or_else(|| panic!("{label}none of {limit} seeds catches it"));
    if found == recorded {
        return seed;
    }
    if std::env::var_os("RUBELLITE_RECORD").is_some() {
        record(&label, seed);
    } else {
        // Written past the test runner's capture.
        let _ = writeln!(std::io::stderr(), "{label}{seed} was found by a search; save it with `.ci/run record-seeds`");
    }
    seed
}

fn record(label: &str, seed: u64) {
    let file = FILE.lock().unwrap();
    let (old, new) = (std::fs::read_to_string(*file).unwrap(), format!("{label}{seed}"));
    let mut lines = Vec::from_iter(old.lines().filter(|line| !line.starts_with(label)).chain([new.as_str()]));
    lines.sort_unstable();
    std::fs::write(*file, lines.join("\n") + "\n").unwrap();
}

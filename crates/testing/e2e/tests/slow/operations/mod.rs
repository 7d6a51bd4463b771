//! Routine operations and failures on real deployments with several features on; see `docs/internals/operations-test.md`.
//!
//! Each module uses only those before it: `finding`, `features`, `deployment`, `workload`, `checks`, `scene`, `steps`,
//! `plan`, `run`.

mod checks;
mod deployment;
mod features;
mod finding;
mod plan;
mod run;
mod scene;
mod steps;
mod workload;

/// Makes each run of the campaign a test, so that the test runner selects, parallelizes and times them.
macro_rules! runs {
    ($($name:ident)*) => {
        const NAMES: [&str; plan::RUNS] = [$(stringify!($name)),*];
        $(#[test]
        fn $name() {
            run::run(NAMES.iter().position(|name| *name == stringify!($name)).unwrap());
        })*
    };
}

runs!(run_00 run_01 run_02 run_03 run_04 run_05 run_06 run_07 run_08 run_09 run_10 run_11 run_12 run_13 run_14 run_15 run_16 run_17 run_18 run_19 run_20 run_21 run_22 run_23);

//! The fuzzer of all targets of `hostile`. The environment variable `FUZZ_TARGET` names the one to run.
#![no_main]

use std::sync::LazyLock;

static TARGET: LazyLock<String> =
    LazyLock::new(|| std::env::var("FUZZ_TARGET").expect("FUZZ_TARGET names a directory of fuzz/seeds"));

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| hostile::run(&TARGET, bytes));

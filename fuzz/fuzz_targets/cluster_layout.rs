#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| hostile::run("cluster_layout", bytes));

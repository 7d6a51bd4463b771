//! The quick tier's tests of the real binary, run by `cargo test --workspace`.
//!
//! A test belongs here if it takes a few seconds at most, waits for no failure timeout and needs nothing but the binary. Any other
//! test belongs in `../slow/`.

#[path = "../support/mod.rs"]
mod support;

mod advisories;
mod aof_load;
mod archive;
mod archive_lineage;
mod backup;
mod bad_input;
mod benchmark;
mod busy;
mod cli_bad_input;
mod cli_formats;
mod cli_modes;
mod cli_terminal;
mod compare;
mod compression;
mod console;
mod dashboard;
mod defrag;
mod disks;
mod doctor;
mod durability;
mod files;
mod full_server;
mod group;
mod group_damage;
mod group_port;
mod group_tails;
mod harness;
mod help;
mod housekeeping;
mod indexes;
mod info_format;
mod long_values;
mod memory;
mod memory_owners;
mod migrate;
mod module_settings;
mod page;
mod parallel;
mod partial_resync;
mod proxy;
mod records;
mod redis_8_8;
mod replicas;
mod replicated;
#[cfg(target_os = "linux")]
mod resident;
mod restart;
mod restore;
mod saved_files;
mod sentinel_process;
mod shared;
mod shared_edits;
mod sites;
mod sites_bad_input;
mod sites_counters;
mod sites_expiry;
mod sites_json;
mod sites_keys;
mod sites_links;
mod sites_outages;
mod sites_rounds;
mod sites_streams;
mod sketches;
mod slot_migration;
mod smoke;
mod start;
mod state_files;
mod stock_file;
mod sync_guard;
mod threads;
mod timeseries;
mod tls;
mod told;
mod topology;
mod tutorial;
mod types;
mod unconfirmed;
mod vectors;
mod verdict;
mod waiting;

//! Runs every scenario with a range of seeds, and checks its invariants, its progress and that a seed determines the trace.
//!
//! `SIM_SEEDS` is the number of seeds (one by default, and 20 in `.ci/run`), and `SIM_SEED` the first (fixed in the cargo configuration). A failure is printed
//! with the command that reproduces it.

use std::collections::HashSet;
use std::path::Path;

use roster::weaken::Rule;
use sim::process::Template;
use sim::progress::{MIN_RUNS, Progress, Shortfall};
use sim::run::{Orders, run};
use sim::scenario::Scenario;
use sim::shrink::shrink;

use crate::recorded::assert_caught;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
/// How many seeds of each scenario run twice, to compare their traces.
const REPEATED_SEEDS: u64 = if cfg!(long_tests) { 1 } else { 0 };
const SEEDS: u64 = if cfg!(long_tests) { MIN_RUNS as u64 } else { 1 };

/// A test for each scenario, so that they run in parallel. The short form ignores those marked as long.
macro_rules! scenarios {
    ($($test:ident: $file:literal $(=> $reason:literal)?,)*) => {
        const SCENARIOS: &[&str] = &[$($file),*];
        $(
            #[test]
            $(#[cfg_attr(not(long_tests), ignore = $reason)])?
            fn $test() {
                nothing_is_lost_and_all_agree_in_the_end($file);
            }
        )*
    };
}

scenarios! {
    archive: "archive.txt",
    cluster: "cluster.txt",
    cluster_early: "cluster-early.txt",
    cluster_hung_disk: "cluster-hung-disk.txt",
    cluster_layouts: "cluster-layouts.txt" => "long",
    cluster_migration: "cluster-migration.txt" => "long",
    cluster_named: "cluster-named.txt" => "long",
    cluster_named_moves: "cluster-named-moves.txt" => "long",
    cluster_named_owners: "cluster-named-owners.txt" => "long",
    cluster_named_zones: "cluster-named-zones.txt" => "long",
    cluster_planned: "cluster-planned.txt",
    cluster_reshard: "cluster-reshard.txt",
    cluster_restart: "cluster-restart.txt" => "long",
    cluster_spread: "cluster-spread.txt" => "long",
    cluster_zones: "cluster-zones.txt" => "long",
    durable: "durable.txt",
    files: "files.txt",
    group_bit_rot: "group-bit-rot.txt",
    group_five: "group-five.txt" => "long",
    group_founding: "group-founding.txt" => "long",
    group_log: "group-log.txt",
    group_majority: "group-majority.txt" => "long",
    group_sick: "group-sick.txt" => "long",
    group_three: "group-three.txt",
    planned: "planned.txt",
    replicated_cluster: "replicated-cluster.txt",
    replicated_cluster_disks: "replicated-cluster-disks.txt",
    replicated_cluster_members: "replicated-cluster-members.txt",
    replicated_cluster_min_copies: "replicated-cluster-min-copies.txt",
    replicated_cluster_owners: "replicated-cluster-owners.txt" => "long",
    replicated_cluster_recovery: "replicated-cluster-recovery.txt",
    replicated_cluster_sick: "replicated-cluster-sick.txt" => "long",
    replicated_cluster_zones: "replicated-cluster-zones.txt" => "long",
    replicated_disks: "replicated-disks.txt",
    replicated_members: "replicated-members.txt",
    replicated_memory: "replicated-memory.txt",
    replicated_migration: "replicated-migration.txt",
    replicated_min_copies: "replicated-min-copies.txt",
    replicated_power: "replicated-power.txt",
    replicated_slow_apply: "replicated-slow-apply.txt",
    replicated_recovery: "replicated-recovery.txt",
    replicated_reshard: "replicated-reshard.txt",
    replicated_sentinel: "replicated-sentinel.txt",
    replicated_sentinel_sick: "replicated-sentinel-sick.txt",
    proxy_cluster: "proxy-cluster.txt",
    proxy_sentinel: "proxy-sentinel.txt",
    replication: "replication.txt",
    replication_aof: "replication-aof.txt",
    sentinel: "sentinel.txt",
    sentinel_addresses: "sentinel-addresses.txt" => "long",
    sentinel_classic: "sentinel-classic.txt" => "long",
    sentinel_classic_aof: "sentinel-classic-aof.txt" => "long",
    sentinel_durable: "sentinel-durable.txt",
    sentinel_early: "sentinel-early.txt",
    sentinel_groups: "sentinel-groups.txt" => "long",
    sentinel_hung_disk: "sentinel-hung-disk.txt",
    sentinel_restart: "sentinel-restart.txt",
    sentinel_zones: "sentinel-zones.txt",
    shared_cluster: "shared-cluster.txt" => "long",
    shared_sentinel: "shared-sentinel.txt",
    sites: "sites.txt",
    sites_cluster: "sites-cluster.txt",
    sites_cluster_failover: "sites-cluster-failover.txt",
    sites_durable: "sites-durable.txt" => "long",
    sites_durable_split: "sites-durable-split.txt" => "long",
    sites_outage: "sites-outage.txt",
    sites_outage_restore: "sites-outage-restore.txt",
    sites_restore: "sites-restore.txt",
    sites_sentinel: "sites-sentinel.txt",
    sites_json: "sites-json.txt",
    sites_sessions: "sites-sessions.txt",
    threads: "threads.txt",
}

fn scenario(file: &str) -> Scenario {
    let text = std::fs::read_to_string(Path::new(FOLDER).join(file)).expect("it can be read");
    Scenario::parse(file, &text).unwrap_or_else(|e| panic!("{file}: {e}"))
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn nothing_is_lost_and_all_agree_in_the_end(file: &str) {
    let count = number("SIM_SEEDS").unwrap_or(SEEDS);
    let fresh = number("SIM_SEED").unwrap_or_else(|| runtime::entropy::seed() >> 16);
    println!("SIM_SEED={fresh} SIM_SEEDS={count}");
    let scenario = scenario(file);
    let template = Template::new(&scenario.server);
    let (mut failures, mut progress) = (Vec::new(), Progress::default());
    let mut traces = HashSet::new();
    for seed in fresh..fresh + count {
        let orders = Orders { seed, ..Orders::default() };
        let outcome = run(&scenario, &template, &orders);
        assert!(traces.insert(outcome.hash), "{file}: seed {seed} has the trace of an earlier seed");
        if seed < fresh + REPEATED_SEEDS {
            let again = run(&scenario, &template, &orders);
            assert_eq!(
                (outcome.hash, outcome.events),
                (again.hash, again.events),
                "{file}: seed {seed} is not deterministic"
            );
        }
        progress += outcome.progress;
        if outcome.violation.is_none() {
            continue;
        }
        let (keep, small) = shrink(&scenario, &template, &orders, outcome);
        let keep: Vec<String> = keep.iter().map(usize::to_string).collect();
        let what = small.violation.map_or_default(|violation| violation.what);
        failures.push(format!(
            "{what}\n  cargo run -p sim -- --scenario crates/testing/sim/scenarios/{file} --seed {seed} --keep {} --loud",
            keep.join(",")
        ));
    }
    println!("{file}: {progress}");
    failures.extend(scenario.limits.check(progress).err().map(|shortfall| shortfall.to_string()));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_server_that_refuses_all_writes_fails_every_scenario() {
    for file in SCENARIOS {
        let mut scenario = scenario(file);
        scenario.server.push_str("min-replicas-to-write 99\n");
        let progress = run(&scenario, &Template::new(&scenario.server), &Orders::default()).progress;
        assert_eq!(scenario.limits.check(progress), Err(Shortfall::Writes), "{file}: {progress}");
    }
}

/// Too few runs depend on the read lease or on consent to reseating; the model in `roster` covers those rules.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_weakened_durability_rule_is_caught() {
    let failures = [Rule::Commit, Rule::Drop, Rule::Add, Rule::TakeOver, Rule::Follow, Rule::Restart]
        .map(|rule| (rule, "replicated-sentinel.txt"));
    let disks = [Rule::Compare, Rule::Unique, Rule::Await, Rule::Intent].map(|rule| (rule, "replicated-disks.txt"));
    let lags = [Rule::Apply, Rule::Base].map(|rule| (rule, "replicated-slow-apply.txt"));
    for (rule, file) in failures.into_iter().chain(disks).chain(lags).chain([(Rule::Digest, "group-bit-rot.txt")]) {
        let scenario = Scenario { weakened: Some(rule), ..scenario(file) };
        assert_caught(&scenario, 500, "");
    }
}

#[test]
fn a_comparison_that_begins_one_operation_late_is_caught() {
    let scenario = Scenario { weakened: Some(Rule::CompareLate), ..scenario("replication.txt") };
    assert_caught(&scenario, 20, "a comparison finds other data");
}

/// A scenario with these lines instead of its faults.
fn with_faults(file: &str, name: &str, faults: &str) -> Scenario {
    let text = std::fs::read_to_string(Path::new(FOLDER).join(file)).expect("it can be read");
    let lines = text.lines().filter(|line| !line.starts_with("fault")).chain([faults]);
    Scenario::parse(name, &Vec::from_iter(lines).join("\n")).expect("it is valid")
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_claim_that_wins_a_recorded_slot_is_caught() {
    let scenario = with_faults("replicated-cluster-owners.txt", "lost-epoch", "shards 3\nfault lost-epoch 1");
    let seed = assert_caught(&Scenario { weakened: Some(Rule::Claims), ..scenario.clone() }, 100, "does not heal");
    let outcome = run(&scenario, &Template::new(&scenario.server), &Orders { seed, ..Orders::default() });
    assert_eq!(outcome.violation, None, "seed {seed} also fails with the rule");
}

/// The guards against replaced primaries need several failovers in a fixed order, so the tests of `cluster` script them.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn votes_of_primaries_only_and_seats_that_leave_a_zone_are_caught() {
    for rule in [Rule::AllVote, Rule::ZoneSeats] {
        assert_caught(
            &Scenario { weakened: Some(rule), ..scenario("cluster-named-zones.txt") },
            100,
            "takes no writes",
        );
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_weakened_rule_of_a_classic_deployment_is_caught() {
    for (rule, episode, text) in [
        (Rule::Hold, "stall", "a write is lost that a primary had acknowledged"),
        (Rule::Settle, "fresh-start", "a write is lost that the new primary had acknowledged"),
        (Rule::AwaitReplica, "lose-data", "a write is lost that the replicas had"),
        (Rule::EndRefusal, "lose-data", "not healed"),
        (Rule::Restore, "restore", "the restore is undone"),
        (Rule::Discover, "lose-data", "lose-data"),
        (Rule::Rebuilt, "rebuild-host", "not healed"),
        (Rule::PromoteEmpty, "empty-replicas", "a write is lost that the primary had saved"),
    ] {
        let lines = include_str!("../scenarios/sentinel-classic.txt").lines().filter(|line| !line.starts_with("fault"));
        let lines = format!("{}\nfault {episode} 1", Vec::from_iter(lines).join("\n"));
        let scenario = Scenario::parse(episode, &lines).expect("it is valid");
        assert_caught(&Scenario { weakened: Some(rule), ..scenario }, 60, text);
    }
}

#[test]
fn ranking_copies_by_their_offsets_alone_is_caught() {
    let scenario = Scenario { weakened: Some(Rule::Rank), ..scenario("replicated-power.txt") };
    assert_caught(&scenario, 100, "ranks first");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_that_acknowledges_shared_users_without_fetching_them_is_caught() {
    for file in ["shared-sentinel.txt", "shared-cluster.txt"] {
        let scenario = Scenario { weakened: Some(Rule::SharedConfig), ..scenario(file) };
        assert_caught(&scenario, 60, "admits a removed user");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn founding_by_a_majority_and_the_vote_of_a_restored_member_are_caught() {
    for (rule, text, fault) in [
        (Rule::Found, include_str!("../scenarios/group-five.txt"), "fault wipe-majority 2"),
        (Rule::Stamps, include_str!("../scenarios/group-three.txt"), "fault roll-back-unseen 1"),
    ] {
        // These faults are skipped unless the group is whole, which is rare among the others.
        let lines = text.lines().filter(|line| !line.starts_with("fault")).chain(["calm-ms 10000", "load-ms 1", fault]);
        let scenario = Scenario::parse(fault, &Vec::from_iter(lines).join("\n")).expect("it is valid");
        let scenario = Scenario { weakened: Some(rule), ..scenario };
        assert_caught(&scenario, 20, "lacks acknowledged");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_that_loses_its_seat_by_silence_is_caught() {
    let lines = include_str!("../scenarios/group-majority.txt").lines().filter(|line| !line.starts_with("fault"));
    let text = Vec::from_iter(lines.chain(["members 5", "load-ms 1", "fault rolling-blackout 1"])).join("\n");
    let scenario = Scenario::parse("rolling-blackout", &text).expect("it is valid");
    assert_caught(&Scenario { weakened: Some(Rule::Seats), ..scenario }, 100, "writes stop");
}

#[test]
fn every_scenario_has_its_test() {
    let files = std::fs::read_dir(FOLDER).expect("the folder is there");
    let mut there: Vec<_> = files.map(|file| file.expect("an entry").file_name()).collect();
    there.sort();
    let mut tested = SCENARIOS.to_vec();
    tested.sort_unstable();
    assert_eq!(there, tested);
}

//! Atomic slot migration: the protocol, each way in which it can fail, and a fault at every step.

use cluster::{FailoverMode, Hold, JobState, Report, SetSlot, Slot};

use crate::net::{Data, Net, TIMEOUT};

const SOURCE: usize = 0;
const TARGET: usize = 1;
const THIRD: usize = 2;
const SOURCE_REPLICA: usize = 3;
const TARGET_REPLICA: usize = 4;
const SLOT: u16 = 7;

/// Three primaries; the source and the target have a replica each. The slot has been written once, and replicated.
fn cluster() -> Net {
    let mut net = Net::form(5, 3, 1);
    net.run(TIMEOUT);
    assert_eq!(net.write(SOURCE, SLOT), Some(1));
    net.run(20);
    net
}

fn migrate(net: &mut Net, from: usize, to: usize, ranges: &str) -> Result<(), String> {
    let line = format!("SLOTSRANGE {ranges} NODE {}", net.id(to));
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let result = net.ask(from, |cluster, now, out| cluster.migrate_slots(now, &words, out));
    result.map_err(|error| String::from_utf8_lossy(error.text()).into_owned())
}

fn start(net: &mut Net) {
    migrate(net, SOURCE, TARGET, "5 9").unwrap();
}

/// The state and message of a node's newest job.
fn job(net: &Net, at: usize) -> Option<(JobState, String)> {
    let cluster = &net.nodes[at].cluster;
    cluster.slot_migrations(cluster.view()).into_iter().next().map(|job| (job.state, job.message))
}

fn reach(net: &mut Net, at: usize, state: JobState) -> String {
    net.until(30_000, state.name(), |net| job(net, at).is_some_and(|job| job.0 == state));
    job(net, at).unwrap().1
}

fn hold(net: &Net, at: usize) -> Option<Hold> {
    net.nodes[at].cluster.view().hold(Slot::new(SLOT).unwrap())
}

/// Waits until no job runs and the nodes agree. Returns the slot's owner and its value, which only that shard has.
fn settle(net: &mut Net) -> (usize, u64) {
    for _ in 0..200 {
        net.run(200);
        if net.living().all(|node| node.cluster.view().jobs().is_empty()) && net.is_settled() {
            break;
        }
    }
    net.run(100);
    assert!(net.is_settled() && net.living().all(|node| node.cluster.view().jobs().is_empty()), "{}", net.picture());
    let owner = net.owner(THIRD, SLOT).unwrap();
    let value = net.nodes[owner].server.keys.get(&SLOT).copied();
    for node in net.living() {
        let slot = Slot::new(SLOT).unwrap();
        let expected = value.filter(|_| node.cluster.view().is_my_shards(slot));
        assert!(node.server.keys.get(&SLOT).copied() == expected, "{}\n{}", node.ip, net.picture());
    }
    (owner, value.unwrap_or_else(|| panic!("the slot is empty\n{}", net.picture())))
}

/// A job that waits to pause.
fn stalled() -> Net {
    let mut net = cluster();
    net.nodes[SOURCE].cluster.debug_mut().prevent_slot_pause = true;
    start(&mut net);
    reach(&mut net, SOURCE, JobState::WaitingToPause);
    assert_eq!(net.nodes[TARGET_REPLICA].server.keys[&SLOT], 1);
    net
}

/// A job whose grant is on its way.
fn granted() -> Net {
    let mut net = cluster();
    start(&mut net);
    reach(&mut net, SOURCE, JobState::FailoverGranted);
    net
}

fn assert_failed(net: &mut Net, on_source: &str, on_target: &str) {
    assert!(reach(net, SOURCE, JobState::Failed).contains(on_source), "{:?}", job(net, SOURCE));
    for at in [TARGET, TARGET_REPLICA] {
        assert!(reach(net, at, JobState::Failed).contains(on_target), "{:?}", job(net, at));
    }
    assert_eq!(settle(net), (SOURCE, 1));
    assert_eq!(net.write(SOURCE, SLOT), Some(2));
}

#[test]
fn a_refused_login_is_followed_by_the_next() {
    let with = |logins: &[&str]| {
        let mut net = cluster();
        let mut config = net.nodes[SOURCE].cluster.config().clone();
        config.migration.credentials = logins.iter().map(|it| it.split_whitespace().map(Vec::from).collect()).collect();
        net.ask(SOURCE, |cluster, now, out| cluster.configure(now, config, out));
        start(&mut net);
        net
    };
    assert_eq!(settle(&mut with(&["unknown a", "second"])), (TARGET, 1));
    assert_eq!(settle(&mut with(&["unknown a", ""])), (TARGET, 1));
    assert!(reach(&mut with(&["unknown a", "unknown b"]), SOURCE, JobState::Failed).contains("Failed to AUTH"));
}

#[test]
fn slots_move_with_every_write_and_only_they_pause() {
    let mut net = cluster();
    start(&mut net);
    let (mut last, mut refused) = (1, 0);
    for _ in 0..40 {
        net.run(10);
        assert!(net.write(SOURCE, 100).is_some());
        match net.write(SOURCE, SLOT).or_else(|| net.write(TARGET, SLOT)) {
            Some(value) => assert_eq!(value, std::mem::replace(&mut last, value) + 1),
            None => refused += 1,
        }
    }
    assert!((1..15).contains(&refused), "{refused}");
    assert_eq!(settle(&mut net), (TARGET, last));
    for at in [SOURCE, TARGET, TARGET_REPLICA] {
        assert_eq!(job(&net, at), Some((JobState::Success, String::new())));
    }
    assert!(net.nodes[SOURCE].set_aside.is_empty());
    net.run(4 * TIMEOUT);
    assert!(net.nodes.iter().all(|node| !String::from_utf8_lossy(&node.file).contains(" slots")), "handovers end");
}

#[test]
fn slots_move_back_at_once_and_a_node_can_give_away_all_of_its_slots() {
    let mut net = cluster();
    start(&mut net);
    reach(&mut net, SOURCE, JobState::Success);
    migrate(&mut net, TARGET, SOURCE, "5 9").unwrap();
    assert_eq!(settle(&mut net), (SOURCE, 1));
    migrate(&mut net, SOURCE, TARGET, "0 5460").unwrap();
    assert_eq!(settle(&mut net), (TARGET, 1));
    assert_eq!(job(&net, SOURCE).unwrap().0, JobState::Success);
    assert!(!net.is_primary(SOURCE) && net.nodes[SOURCE].set_aside.is_empty());
}

#[test]
fn bad_ranges_are_refused_and_start_nothing() {
    let mut net = cluster();
    for (ranges, error) in [
        ("0 5 3 6", "Slot range 3-6 overlaps with previous range 0-5"),
        ("6 5", "Start slot number 6 is greater than end slot number 5"),
        ("0 16384", "Invalid or out of range slot"),
        ("0 16383", "span multiple shards"),
        ("16383 16383", "not served by this node"),
        ("x", "No slot ranges specified"),
    ] {
        assert!(migrate(&mut net, SOURCE, TARGET, ranges).unwrap_err().contains(error), "{ranges}");
    }
    assert!(migrate(&mut net, SOURCE, SOURCE, "0 0").unwrap_err().contains("can not be this node"));
    assert!(migrate(&mut net, SOURCE_REPLICA, TARGET, "0 0").unwrap_err().contains("only be used on primary nodes"));
    assert_eq!(job(&net, SOURCE), None);
    start(&mut net);
    assert!(migrate(&mut net, SOURCE, THIRD, "9 12").unwrap_err().contains("already migrating slot 9"));
}

#[test]
fn a_target_that_is_down_too_old_or_a_replica_fails_the_job_with_the_reason() {
    let mut net = cluster();
    net.nodes[TARGET].server.refuses = Some("ERR unknown subcommand 'SYNCSLOTS'");
    start(&mut net);
    assert!(
        reach(&mut net, SOURCE, JobState::Failed).ends_with("handshake to target: -ERR unknown subcommand 'SYNCSLOTS'")
    );
    migrate(&mut net, SOURCE, TARGET_REPLICA, "5 9").unwrap();
    assert!(reach(&mut net, SOURCE, JobState::Failed).contains("only be used on primary nodes"));
    net.kill(TARGET);
    start(&mut net);
    assert!(reach(&mut net, SOURCE, JobState::Failed).starts_with("Unable to connect to target node"));
}

#[test]
fn a_lost_connection_a_flush_or_a_full_target_leaves_the_slots_with_the_source() {
    let mut net = stalled();
    net.break_connections();
    assert_failed(&mut net, "Connection lost to target", "Connection lost to source");

    let mut net = stalled();
    net.report(SOURCE, Report::Flushed { slots: None });
    assert_failed(&mut net, "Data was flushed", "Connection lost to source");

    let mut net = stalled();
    net.report(TARGET, Report::Flushed { slots: None });
    assert_failed(&mut net, "Connection lost to target", "Data was flushed");

    let mut net = stalled();
    net.report(TARGET, Report::ImportFailed { client: 0, reason: "OOM" });
    assert_failed(&mut net, "Connection lost to target", "OOM");

    let mut net = stalled();
    net.report(TARGET, Report::Message { client: 0, word: b"FAILOVER-GRANTED" });
    assert_failed(&mut net, "Connection lost to target", "Unexpected state machine transition");
}

#[test]
fn silence_times_out_on_both_sides() {
    let mut net = stalled();
    for at in [SOURCE, TARGET] {
        let mut config = net.nodes[at].cluster.config().clone();
        config.migration.timeout_ms = 2000;
        net.ask(at, |cluster, now, out| cluster.configure(now, config, out));
    }
    net.run(5000);
    assert_eq!(job(&net, SOURCE).unwrap().0, JobState::WaitingToPause, "ACKs keep it alive");
    net.cut.insert((SOURCE, TARGET));
    net.run(3000);
    net.heal();
    assert_failed(&mut net, "no interaction", "no interaction");
}

#[test]
fn a_manual_failover_of_the_target_deletes_the_import_on_the_new_primary() {
    let mut net = stalled();
    net.ask(TARGET_REPLICA, |cluster, now, out| cluster.failover(now, FailoverMode::Plain, None, false, out)).unwrap();
    assert_failed(&mut net, "Connection lost to target", "A failover occurred during slot import");
}

#[test]
fn a_lagging_replica_on_either_side_delays_the_pause() {
    for replica in [SOURCE_REPLICA, TARGET_REPLICA] {
        let mut net = cluster();
        net.nodes[replica].server.lags = true;
        net.write(SOURCE, SLOT);
        start(&mut net);
        net.run(1000);
        assert_eq!((hold(&net, SOURCE), net.owner(SOURCE, SLOT)), (None, Some(SOURCE)));
        net.nodes[replica].server.lags = false;
        assert_eq!(settle(&mut net), (TARGET, 2));
    }
}

#[test]
fn a_backlog_that_does_not_shrink_slows_the_writers() {
    let mut net = cluster();
    net.nodes[SOURCE].server.backlog = 1 << 20;
    start(&mut net);
    reach(&mut net, SOURCE, JobState::WaitingToPause);
    assert_eq!(hold(&net, SOURCE), None);
    net.run(1000);
    assert_eq!((job(&net, SOURCE).unwrap().0, hold(&net, SOURCE)), (JobState::WaitingToPause, Some(Hold::Throttled)));
    net.nodes[SOURCE].server.backlog = 0;
    assert_eq!(settle(&mut net), (TARGET, 1));
}

#[test]
fn a_lost_grant_is_revoked_under_a_new_epoch_once_the_target_has_answered() {
    let mut net = granted();
    let epoch = net.nodes[SOURCE].cluster.view().me().config_epoch;
    net.break_connections();
    assert_failed(&mut net, "Connection lost to target", "Connection lost to source");
    assert!(net.nodes[SOURCE].cluster.view().me().config_epoch > epoch);
}

#[test]
fn cancelling_after_the_grant_does_not_take_back_what_the_target_has() {
    let mut net = granted();
    net.ask(SOURCE, |cluster, now, out| cluster.cancel_slot_migrations(now, out)).unwrap();
    assert_eq!(hold(&net, SOURCE), Some(Hold::All));
    assert_eq!(settle(&mut net), (TARGET, 1));
    assert_eq!(job(&net, SOURCE).unwrap().0, JobState::Success);
}

#[test]
fn without_an_answer_the_slots_stay_unavailable_across_a_restart_until_an_operator_decides() {
    for owner in [SOURCE, TARGET] {
        let mut net = granted();
        net.nodes[TARGET].server.refuses = Some("NOPERM");
        net.break_connections();
        net.kill(SOURCE);
        net.restart(SOURCE, None);
        net.run(15_000);
        assert_eq!((hold(&net, SOURCE), net.write(SOURCE, SLOT)), (Some(Hold::Refused), None));
        assert!(net.nodes[SOURCE].has_logged("ended: NOPERM"));
        let (what, keys) = (SetSlot::Node(net.id(owner)), Data([(SLOT, 1)].into()));
        net.ask(SOURCE, |cluster, now, out| cluster.set_slot(now, Slot::new(SLOT).unwrap(), what, &keys, false, out))
            .unwrap();
        assert_eq!((net.owner(SOURCE, 5), hold(&net, SOURCE)), (Some(owner), None));
        assert_eq!(net.write(SOURCE, SLOT), (owner == SOURCE).then_some(2));
    }
}

#[test]
fn a_promoted_replica_that_missed_the_claim_keeps_what_the_source_has_deleted() {
    let mut net = granted();
    net.cut.insert((TARGET, TARGET_REPLICA));
    reach(&mut net, SOURCE, JobState::Success);
    net.kill(TARGET);
    assert_eq!(net.owner(TARGET_REPLICA, SLOT), Some(SOURCE));
    assert_eq!(settle(&mut net), (TARGET_REPLICA, 1));
}

#[test]
fn a_promoted_replica_sets_aside_the_keys_of_a_received_slot_that_a_third_shard_has_taken() {
    let mut net = granted();
    reach(&mut net, TARGET_REPLICA, JobState::Success);
    net.until(1000, "the claim", |net| (0..5).all(|at| net.owner(at, SLOT) == Some(TARGET)));
    let (slot, third) = (Slot::new(SLOT).unwrap(), net.id(THIRD));
    net.ask(THIRD, |cluster, now, out| {
        cluster.bump_epoch(now, out);
        cluster.set_slot(now, slot, SetSlot::Node(third), &Data::default(), false, out).unwrap();
    });
    net.until(1000, "the forced claim", |net| net.owner(TARGET_REPLICA, SLOT) == Some(THIRD));
    // A durable primary keeps the keys of a lost slot, and so does its replica.
    net.nodes[TARGET_REPLICA].server.keys.insert(SLOT, 1);
    net.ask(TARGET_REPLICA, |cluster, now, out| cluster.failover(now, FailoverMode::Takeover, None, false, out))
        .unwrap();
    net.run(200);
    assert_eq!(net.nodes[TARGET_REPLICA].set_aside, [slot].into_iter().collect());
    assert_eq!([5, 9].map(|slot| net.owner(THIRD, slot)), [Some(TARGET_REPLICA); 2]);
}

#[test]
fn a_restarted_target_keeps_its_slots_against_a_source_with_a_greater_epoch() {
    let mut net = granted();
    net.nodes[SOURCE].frozen = true;
    reach(&mut net, TARGET, JobState::Success);
    assert_eq!(net.write(TARGET, SLOT), Some(2));
    net.run(20);
    net.kill(TARGET);
    net.kill(SOURCE);
    // The source has not heard the claim, and comes back with a greater epoch.
    net.run(20);
    net.nodes[SOURCE].frozen = false;
    let file = String::from_utf8(net.nodes[SOURCE].file.clone()).unwrap();
    assert!(file.contains("slotsGranted"));
    let (line, vars) = file.lines().find(|line| line.contains("myself")).zip(file.lines().last()).unwrap();
    let mut words: Vec<&str> = line.split(' ').collect();
    words[6] = "50";
    let unchecked = format!("vars {}", vars.splitn(4, ' ').last().unwrap());
    net.nodes[SOURCE].file = file.replace(line, &words.join(" ")).replace(vars, &unchecked).into_bytes();
    net.restart(SOURCE, None);
    net.restart(TARGET, None);
    let (owner, value) = settle(&mut net);
    assert!([TARGET, TARGET_REPLICA].contains(&owner) && value == 2, "{}", net.picture());
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill(usize),
    Restart(usize),
    Isolate(usize),
    BreakConnections,
}

/// Writes to the slot at each step of the protocol, with the fault at one of them. A write that a replica has is never lost.
fn survives_at_every_step(fault: Fault) {
    for step in 4..20 {
        let mut net = cluster();
        start(&mut net);
        let mut replicated = 1;
        for now in 0..step + 60 {
            match fault {
                _ if now != step => {}
                Fault::Kill(at) => net.kill(at),
                Fault::Restart(at) => {
                    net.kill(at);
                    net.restart(at, None);
                }
                Fault::Isolate(at) => net.partition(&[at]),
                Fault::BreakConnections => net.break_connections(),
            }
            let written: Vec<(usize, u64)> = (0..5).filter_map(|at| Some((at, net.write(at, SLOT)?))).collect();
            assert!(written.len() < 2, "{fault:?} at step {step}: two nodes accept writes\n{}", net.picture());
            net.run(if now < 25 { 10 } else { 100 });
            for (at, value) in written {
                // A promoted replica has no replica of its own, and does not fail.
                if at > THIRD || net.nodes[at + 3].server.keys.get(&SLOT) == Some(&value) {
                    assert!(value > replicated, "{fault:?} at step {step}: {value} again\n{}", net.picture());
                    replicated = value;
                }
            }
        }
        net.heal();
        let (_, value) = settle(&mut net);
        assert!(value >= replicated, "{fault:?} at step {step}: {value} < {replicated}\n{}", net.picture());
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_write_is_lost_when_the_source_fails_at_any_step() {
    [Fault::Kill, Fault::Restart, Fault::Isolate].into_iter().for_each(|fault| survives_at_every_step(fault(SOURCE)));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_write_is_lost_when_the_target_fails_at_any_step() {
    [Fault::Kill, Fault::Restart, Fault::Isolate].into_iter().for_each(|fault| survives_at_every_step(fault(TARGET)));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_write_is_lost_when_the_connection_breaks_at_any_step() {
    survives_at_every_step(Fault::BreakConnections);
}

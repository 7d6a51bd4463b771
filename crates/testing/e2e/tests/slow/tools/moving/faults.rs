//! The tool is killed or interrupted, or a side fails over, at each step.

use e2e::load::Endpoint;
use e2e::{Members, Server};

use super::relay::{Relay, wait_until_disconnected};
use super::{group, primary, start_load, valkey, verify};
use crate::support::moving::{MEMBER, Move, Run, assert_closed, assert_fenced};

/// Twice the limit of [`Move::cut_over`].
const PAUSE: &str = "CLIENT PAUSE 1200000";
const FENCE: &str = "CONFIG SET min-replicas-to-write 9";

/// The first command of each step, as the source and the target see them. The plan's probes have other arguments.
const AT_SOURCE: [&str; 4] = ["SCAN 0 COUNT 1000", PAUSE, FENCE, "CLIENT KILL TYPE"];
const AT_TARGET: [&str; 4] = [
    "CONFIG SET moving-from 127",
    "RESTORE {key",
    "CONFIG SET move-record fencing",
    "CONFIG SET moving-from  move-record",
];

fn stop_at(tool: &Move, relay: &Relay, step: &str) -> Run {
    println!("stopping at {step}");
    let mut run = tool.spawn();
    run.wait_for(step, || relay.is_holding());
    run
}

/// Kills the primary, and starts it again when it has been replaced.
fn fail_over(group: &mut Members) {
    let former = group.settle();
    group.servers[former].kill();
    group.wait_for_successor(former);
    group.servers[former].boot();
    group.settle();
}

/// The run that has met the failover may give up, but the next one must finish.
fn finish(run: Run, tool: &Move) {
    let (code, output) = run.finish();
    assert!(matches!(code, Some(0 | 1)), "{code:?}: {output}");
    if code != Some(0) {
        println!("{output}");
        tool.expect(0, "");
    }
}

#[test]
fn a_rerun_finishes_after_the_tool_was_killed_at_any_step() {
    e2e::rubellite_only!("rubellite move");
    for step in AT_SOURCE.into_iter().chain(AT_TARGET) {
        let (source, target) = (valkey().server(), Server::start(&[]));
        let mut load = start_load(Endpoint::fixed(&source), "key");
        let is_at_source = AT_SOURCE.contains(&step);
        let relay = Relay::new(if is_at_source { &source } else { &target }, step);
        let [from, to] =
            if is_at_source { [relay.address, target.address()] } else { [source.address(), relay.address] };
        let tool = Move::new(to, "--from", &format!("redis://{from}")).cut_over();
        drop(stop_at(&tool, &relay, step));
        relay.release();
        wait_until_disconnected(&source);
        wait_until_disconnected(&target);

        let has_opened = step == AT_SOURCE[3] || step == AT_TARGET[3];
        if has_opened {
            target.connect().expect("SET newer 1", "OK");
        } else {
            assert_closed(&target);
        }
        tool.expect(0, if has_opened { "nothing was copied" } else { "nothing was missed" });
        target.connect().expect("EXISTS newer", &format!("(integer) {}", u8::from(has_opened)));
        assert_fenced(&source);
        verify(&mut load, &target);
    }
}

#[test]
fn the_target_fails_over_at_any_step() {
    e2e::rubellite_only!("rubellite move");
    for step in AT_SOURCE {
        let (source, mut target) = (valkey().server(), group());
        let (mut load, relay) = (start_load(Endpoint::fixed(&source), "key"), Relay::new(&source, step));
        let uri = format!("redis://{}", relay.address);
        let tool = Move::new(primary(&target).address(), "--from", &uri).with(&MEMBER).cut_over();
        let run = stop_at(&tool, &relay, step);
        fail_over(&mut target);
        relay.release();
        finish(run, &tool);
        assert_fenced(&source);
        verify(&mut load, primary(&target));
    }
}

#[test]
fn the_source_fails_over_at_any_step() {
    e2e::rubellite_only!("rubellite move");
    for step in AT_TARGET {
        let (mut source, target) = (group(), Server::start(&[]));
        let (mut load, relay) = (start_load(Endpoint::servers(&source.servers), "key"), Relay::new(&target, step));
        let uri = format!("redis://_member:between@{}", primary(&source).address());
        let tool = Move::new(relay.address, "--from", &uri).cut_over();
        let run = stop_at(&tool, &relay, step);
        fail_over(&mut source);
        relay.release();
        finish(run, &tool);
        assert!(source.servers.iter().all(|member| member.read("SET late 1").is_error()), "{step}");
        verify(&mut load, &target);
    }
}

#[test]
fn ctrl_c_in_the_pause_leaves_the_source_serving() {
    e2e::rubellite_only!("rubellite move");
    for step in [PAUSE, FENCE] {
        let (source, target) = (valkey().server(), Server::start(&[]));
        let (mut load, relay) = (start_load(Endpoint::fixed(&source), "key"), Relay::new(&source, step));
        let tool = Move::new(target.address(), "--from", &format!("redis://{}", relay.address)).cut_over();
        let run = stop_at(&tool, &relay, step);
        run.interrupt();
        relay.release();
        run.expect(1, "interrupted");
        load.finish();
        assert_closed(&target);
    }
}

#[test]
fn ctrl_c_releases_the_source_while_the_target_hangs() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (valkey().server(), Server::start(&[]));
    let (mut load, relay) = (start_load(Endpoint::fixed(&source), "key"), Relay::new(&source, FENCE));
    let tool = Move::new(target.address(), "--from", &format!("redis://{}", relay.address)).cut_over();
    let mut run = stop_at(&tool, &relay, FENCE);
    target.signal("STOP");
    relay.release();
    let fence = || source.run("CONFIG GET min-replicas-to-write").items()[1].text();
    run.wait_for("the fence", || fence() != "0");
    run.interrupt();
    run.wait_for("the release", || fence() == "0");
    load.wait_for_every_key();
    target.signal("CONT");
    run.expect(1, "interrupted");
    load.finish();
}

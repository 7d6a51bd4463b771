//! Each test is the exact exchange with the nodes: `node: command -> reply`. Nodes are written as `#0`, `#1`.

use std::assert_matches;
use std::collections::VecDeque;

use super::*;
use crate::testing::{cluster, id, slot};

struct Script {
    lines: VecDeque<String>,
    now: Duration,
}

impl Transport for Script {
    async fn send<S: AsRef<[u8]>>(&mut self, to: &NodeId, commands: &[Vec<S>]) -> Result<Vec<Value>, Refusal> {
        let mut answer = |command: &Vec<S>| {
            let words: Vec<_> = command.iter().map(|word| String::from_utf8_lossy(word.as_ref())).collect();
            let sent = format!("{to}: {}", words.join(" "));
            let line = self.lines.pop_front().unwrap_or_else(|| panic!("unexpected {sent}"));
            let (expected, reply) = line.split_once(" -> ").unwrap_or((&line, "OK"));
            assert_eq!(sent, expected);
            Ok(match reply.split_at(1) {
                ("!", _) => return Err(Refusal::Lost("closed".to_owned())),
                ("-", text) => Value::Error(text.into()),
                (":", number) => Value::Integer(number.parse().unwrap()),
                ("*", items) => Value::Array(items.split_whitespace().map(|item| Value::Bulk(item.into())).collect()),
                _ => Value::Bulk(reply.into()),
            })
        };
        commands.iter().map(&mut answer).collect()
    }

    async fn sleep(&mut self, duration: Duration) {
        self.now += duration;
    }

    fn now(&self) -> Duration {
        self.now
    }
}

fn run(script: &str, work: impl AsyncFnOnce(&mut Executor<Script>) -> Result<(), Error>) -> Result<(), Error> {
    let script = (0..3).fold(script.to_owned(), |text, n| text.replace(&format!("#{n}"), id(n).as_str()));
    let picture = cluster(if script.contains(id(2).as_str()) { 3 } else { 2 });
    let lines = script.lines().map(|line| line.trim().to_owned()).collect();
    let mut executor = Executor::new(Script { lines, now: Duration::ZERO }, &picture);
    let result = block_on(work(&mut executor));
    assert_eq!(executor.transport.lines, [""; 0]);
    result
}

fn step(step: Step, script: &str) -> Result<(), Error> {
    run(script, async |executor| executor.step(&step).await)
}

#[test]
fn a_move_empties_every_database_and_informs_the_new_owner_first() {
    let script = "#0: CONFIG GET cluster-databases -> *cluster-databases 2
        #1: CLUSTER SETSLOT 7 IMPORTING #0 -> -NOREPLICAS late
        #1: CLUSTER SETSLOT 7 IMPORTING #0
        #0: CLUSTER SETSLOT 7 MIGRATING #1
        #1: INFO memory
        #0: CLUSTER COUNTKEYSINSLOT 7 -> :0
        #0: SELECT 1
        #0: CLUSTER COUNTKEYSINSLOT 7 -> :1
        #0: SELECT 0
        #0: CLUSTER GETKEYSINSLOT 7 10 -> *
        #0: SELECT 1
        #0: CLUSTER GETKEYSINSLOT 7 10 -> *k
        #0: SELECT 0
        #0: SELECT 1
        #0: MIGRATE 10.0.0.0 7001  1 60000 KEYS k
        #0: SELECT 0
        #0: SELECT 1
        #0: CLUSTER GETKEYSINSLOT 7 10 -> *
        #0: SELECT 0
        #1: CLUSTER SETSLOT 7 NODE #1 -> PENDING The source has not answered
        #1: CLUSTER SETSLOT 7 NODE #1
        #0: CLUSTER SETSLOT 7 NODE #1 -> -ERR Please use SETSLOT only with masters.";
    assert_eq!(step(Step::Move { slot: slot(7), from: id(0), to: id(1) }, script), Ok(()));
}

#[test]
fn a_slot_that_clients_were_redirected_for_is_moved_instead_of_closed() {
    let opening = "#0: CONFIG GET cluster-databases -> *
        #1: CLUSTER SETSLOT 7 IMPORTING #0
        #1: CLUSTER SETSLOT 8 IMPORTING #0
        #0: CLUSTER SETSLOT 7 MIGRATING #1
        #0: CLUSTER SETSLOT 8 MIGRATING #1 -> -ERR I'm not the owner of hash slot 8
        #0: CLUSTER NODES -> ";
    let answers = "#0 :7000 myself,master - 0 0 1 connected 7 [7->-#1]
        #0: CLUSTER SETSLOT 8 STABLE
        #1: CLUSTER SETSLOT 8 STABLE
        #1: INFO memory
        #0: CLUSTER COUNTKEYSINSLOT 7 -> :0
        #1: CLUSTER SETSLOT 7 NODE #1
        #0: CLUSTER SETSLOT 7 NODE #1";
    for rest in [answers, "!"] {
        let result =
            run(&[opening, rest].concat(), async |it| it.move_slots(&[slot(7), slot(8)], &id(0), &id(1)).await);
        assert_eq!(result.unwrap_err().to_string(), "10.0.0.0:7000: ERR I'm not the owner of hash slot 8");
    }
}

#[test]
fn a_different_value_on_the_target_is_not_overwritten() {
    let script = "#0: CONFIG GET cluster-databases -> *
        #1: INFO memory
        #0: CLUSTER GETKEYSINSLOT 7 10 -> *a b
        #0: MIGRATE 10.0.0.0 7001  0 60000 KEYS a b -> -ERR Target instance replied with error: BUSYKEY
        #0: DEBUG DIGEST-VALUE a b -> *1 2
        #1: DEBUG DIGEST-VALUE a b -> *1 3";
    let result = step(Step::MoveKeys { slot: slot(7), from: id(0), to: id(1) }, script);
    assert_matches!(result, Err(Error::KeysDiffer { keys, .. }) if keys == [b"b"]);
}

#[test]
fn keys_for_which_the_target_would_evict_stay_on_the_source() {
    for (size, saved) in [(500, 0), (100, 800)] {
        let script = format!(
            "#0: CONFIG GET cluster-databases -> *
            #1: INFO memory -> maxmemory:1000
            #0: CLUSTER GETKEYSINSLOT 7 10 -> *a b
            #0: MEMORY USAGE a -> :{size}
            #0: MEMORY USAGE b -> :{size}
            #0: INFO memory -> compression_saved_bytes:{saved}"
        );
        let result = step(Step::MoveKeys { slot: slot(7), from: id(0), to: id(1) }, &script);
        assert_matches!(result, Err(Error::Full { .. }));
    }
}

#[test]
fn a_user_without_config_still_empties_every_database() {
    let script = "#0: CONFIG GET cluster-databases -> -NOPERM
        #0: INFO keyspace -> db1:keys=1
        #1: INFO memory
        #0: CLUSTER GETKEYSINSLOT 7 10 -> *
        #0: SELECT 1
        #0: CLUSTER GETKEYSINSLOT 7 10 -> *
        #0: SELECT 0";
    assert_eq!(step(Step::MoveKeys { slot: slot(7), from: id(0), to: id(1) }, script), Ok(()));
}

#[test]
fn a_bystander_that_migrates_other_slots_does_not_fail_a_move() {
    let script = "#0: CONFIG GET cluster-databases -> *
        #1: CLUSTER SETSLOT 7 IMPORTING #0
        #0: CLUSTER SETSLOT 7 MIGRATING #1
        #1: INFO memory
        #0: CLUSTER COUNTKEYSINSLOT 7 -> :0
        #1: CLUSTER SETSLOT 7 NODE #1
        #0: CLUSTER SETSLOT 7 NODE #1
        #2: CLUSTER SETSLOT 7 NODE #1 -> -ERR Slot import in progress.";
    assert_eq!(step(Step::Move { slot: slot(7), from: id(0), to: id(1) }, script), Ok(()));
}

#[test]
fn a_step_that_has_taken_effect_succeeds() {
    let take = Step::Take { first: slot(1), last: slot(2), at: id(0) };
    let busy = "#0: CLUSTER ADDSLOTSRANGE 1 2 -> -ERR Slot 1 is already busy
        #0: CLUSTER NODES -> #0 :7000 myself,master - 0 0 1 connected";
    assert_eq!(step(take.clone(), &format!("{busy} 1-2")), Ok(()));
    assert!(step(take, &format!("{busy} 1\n#0: CLUSTER ADDSLOTS 1 2 -> -ERR Slot 1 is already busy")).is_err());
    let forget = Step::Forget { at: id(0), node: id(1) };
    assert_eq!(step(forget, "#0: CLUSTER FORGET #1 -> -ERR Unknown node"), Ok(()));
    let epoch = Step::Epoch { at: id(0), epoch: 1 };
    assert_eq!(
        step(epoch.clone(), "#0: CLUSTER SET-CONFIG-EPOCH 1 -> -ERR Node config epoch is already non-zero"),
        Ok(())
    );
    assert!(step(epoch, "#0: CLUSTER SET-CONFIG-EPOCH 1 -> !").is_err());
}

#[test]
fn a_new_replica_waits_for_gossip_but_not_forever() {
    let replicate = Step::Replicate { at: id(1), primary: id(0) };
    let unknown = "#1: CLUSTER REPLICATE #0 -> -ERR Unknown node\n";
    assert_eq!(step(replicate.clone(), &format!("{unknown}#1: CLUSTER REPLICATE #0")), Ok(()));
    let attempts = GOSSIP_TIMEOUT.as_millis() / POLL.as_millis() + 1;
    assert!(step(replicate, &unknown.repeat(attempts as usize)).is_err());
}

//! Pipelined counters and ordered appends through kills, failovers and migrations.
//!
//! Each client appends consecutive numbers to its own lists and increments its own counters. A write that is applied twice
//! or out of order shows in the final lists, and in the replies on the way.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use e2e::{Cluster, Program, Reply, Server, wait};

use super::deployment::{self, Group, fail_over, migrate, migrate_atomically, owner, proxy_of};

const CLIENTS: usize = 4;
/// One slot on each of three primaries.
const TAGS: [&str; 3] = ["a", "b", "c"];
const ROUNDS_PER_PIPELINE: usize = 3;

/// What one client saw of one list and its counter.
#[derive(Default)]
struct History {
    sent: i64,
    acknowledged: BTreeSet<i64>,
    /// The proxy said that these were not executed.
    refused: BTreeSet<i64>,
    /// The number of increments that were not refused.
    increments: i64,
    counter: i64,
}

#[derive(Default)]
struct Load {
    stop: AtomicBool,
    /// Pipelines without an error, by client.
    clean: [AtomicU64; CLIENTS],
    errors: std::sync::Mutex<Vec<String>>,
}

impl Load {
    fn run(&self, proxy: &Server, client: usize, loses_writes: bool) -> Vec<History> {
        let mut connection = proxy.connect();
        let mut histories: Vec<History> = TAGS.iter().map(|_| History::default()).collect();
        while !self.stop.load(Ordering::Relaxed) {
            let (mut commands, mut sent) = (Vec::new(), Vec::new());
            for (index, tag) in TAGS.iter().enumerate().cycle().take(ROUNDS_PER_PIPELINE * TAGS.len()) {
                histories[index].sent += 1;
                sent.push((index, histories[index].sent));
                commands.push(vec![
                    "RPUSH".to_owned(),
                    format!("{{{tag}}}list{client}"),
                    histories[index].sent.to_string(),
                ]);
                commands.push(vec!["INCR".to_owned(), format!("{{{tag}}}count{client}")]);
            }
            let replies = connection.pipeline(&commands).expect("the proxy keeps the connection");
            let is_refused = |reply: &Reply| reply.is_error() && !reply.to_string().contains("outcome is unknown");
            for ((index, number), pair) in sent.into_iter().zip(replies.chunks(2)) {
                let history = &mut histories[index];
                match &pair[0] {
                    Reply::Integer(_) => drop(history.acknowledged.insert(number)),
                    reply if is_refused(reply) => drop(history.refused.insert(number)),
                    _ => {}
                }
                history.increments += i64::from(!is_refused(&pair[1]));
                if let Reply::Integer(counter) = pair[1] {
                    assert!(counter <= history.increments, "an increment was applied twice");
                    assert!(
                        loses_writes || counter > history.counter,
                        "the counter went from {} to {counter}",
                        history.counter
                    );
                    history.counter = counter;
                }
            }
            let errors: Vec<String> = replies.iter().filter(|reply| reply.is_error()).map(Reply::to_string).collect();
            self.clean[client].fetch_add(errors.is_empty().into(), Ordering::Relaxed);
            self.errors.lock().unwrap().extend(errors);
            // Paces the load, so that the lists stay short enough to migrate quickly.
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        histories
    }

    /// Waits until every client has had a whole new pipeline served, and returns the errors since the last call.
    fn recover(&self) -> Vec<String> {
        for clean in &self.clean {
            let before = clean.load(Ordering::Relaxed);
            wait::until("a client to be served", || clean.load(Ordering::Relaxed) > before + 1);
        }
        std::mem::take(&mut self.errors.lock().unwrap())
    }
}

/// Stops the load when the faults end, also by a panic.
struct Stop<'l>(&'l Load);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.stop.store(true, Ordering::Relaxed);
    }
}

/// Runs `fault(0)`, `fault(1)` and so on under load. It returns whether it was planned.
fn survive(proxy: &Server, faults: usize, loses_writes: bool, mut fault: impl FnMut(usize) -> bool) {
    let load = &Load::default();
    let histories: Vec<Vec<History>> = std::thread::scope(|scope| {
        let clients: Vec<_> =
            (0..CLIENTS).map(|client| scope.spawn(move || load.run(proxy, client, loses_writes))).collect();
        let stop = Stop(load);
        assert_eq!(load.recover(), [""; 0]);
        for number in 0..faults {
            let is_planned = fault(number);
            let errors = load.recover();
            assert!(!is_planned || errors.is_empty(), "planned fault {number}: {errors:?}");
        }
        drop(stop);
        clients.into_iter().map(|client| client.join().unwrap()).collect()
    });
    for (client, histories) in histories.iter().enumerate() {
        for (tag, history) in TAGS.iter().zip(histories) {
            let list = proxy.run(&format!("LRANGE {{{tag}}}list{client} 0 -1"));
            let list: Vec<i64> = list.items().iter().map(|item| item.text().parse().unwrap()).collect();
            assert_eq!(list.windows(2).find(|pair| pair[0] >= pair[1]), None, "repeated or out of order");
            let list = BTreeSet::from_iter(list);
            assert_eq!(list.intersection(&history.refused).next(), None, "applied although it was refused");
            assert!(loses_writes || history.acknowledged.is_subset(&list), "an acknowledged write was lost");
            assert_eq!(list.last(), Some(&history.sent));
        }
    }
}

fn kill_primary(cluster: &mut Cluster, key: &str) {
    let primary = owner(cluster, key);
    let replica = cluster.replica_of(&cluster.nodes[primary]);
    // A replica that has just migrated to this primary cannot be elected before its first sync.
    cluster.nodes[replica].wait_for_info("master_link_status", "up");
    cluster.nodes[primary].kill();
    cluster.nodes[replica].wait_for_info("role", "master");
    cluster.nodes[primary].boot();
    cluster.nodes[primary].wait_for_info("role", "slave");
    cluster.wait_until_whole();
    cluster.wait_until_agreed();
}

/// Returns whether the fault was planned.
fn disturb_cluster(cluster: &mut Cluster, number: usize, kills: bool) -> bool {
    let key = TAGS[number % TAGS.len()];
    match number % 4 {
        0 if kills => kill_primary(cluster, key),
        0 | 2 => fail_over(cluster, key),
        _ => migrate(cluster, key),
    }
    !kills || !number.is_multiple_of(4)
}

#[test]
fn a_cluster_survives_100_kills_failovers_and_migrations() {
    let mut cluster = deployment::cluster(&Program::ours(), 1, &[]);
    survive(&proxy_of(&cluster, &[]), 100, true, |number| disturb_cluster(&mut cluster, number, true));
}

#[test]
fn planned_changes_of_a_cluster_lose_nothing() {
    for program in [Program::ours(), Program::valkey()] {
        let mut cluster = deployment::cluster(&program, 1, &[]);
        survive(&proxy_of(&cluster, &[]), 8, false, |number| disturb_cluster(&mut cluster, number, false));
    }
}

#[test]
fn atomic_slot_migrations_cause_no_error_and_lose_nothing() {
    for program in [Program::ours(), Program::valkey()] {
        let cluster = deployment::cluster(&program, 0, &[]);
        survive(&proxy_of(&cluster, &[]), 6, false, |number| {
            migrate_atomically(&cluster, TAGS[number % TAGS.len()]);
            true
        });
    }
}

#[test]
fn planned_sentinel_failovers_cause_no_error_and_lose_nothing() {
    let group = Group::start(&Program::ours(), "");
    survive(&group.proxy(&[]), 8, false, |_| {
        group.fail_over();
        true
    });
}

#[test]
fn sentinel_groups_survive_kills() {
    for program in [Program::ours(), Program::valkey()] {
        let mut group = Group::start(&program, "");
        survive(&group.proxy(&[]), 3, true, |number| {
            if number == 1 {
                group.fail_over()
            } else {
                group.kill_primary()
            }
            false
        });
    }
}

#[test]
fn a_cluster_with_replicated_durability_loses_no_acknowledged_write() {
    let mut cluster = deployment::cluster(&Program::ours(), 1, &["--durability", "replicated"]);
    survive(&proxy_of(&cluster, &[]), 12, false, |number| disturb_cluster(&mut cluster, number, true));
}

#[test]
fn a_sentinel_group_with_replicated_durability_loses_no_acknowledged_write() {
    let mut group = Group::start(&Program::ours(), "durability replicated");
    survive(&group.proxy(&[]), 6, false, |number| {
        let is_planned = number % 3 == 1;
        if is_planned {
            group.fail_over()
        } else {
            group.kill_primary()
        }
        is_planned
    });
}

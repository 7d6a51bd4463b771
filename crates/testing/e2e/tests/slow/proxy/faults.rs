//! Pipelined, ordered appends through kills, failovers and migrations.

use std::net::Shutdown;
use std::time::Duration;

use e2e::load::{Endpoint, Failure, Job, Load};
use e2e::{Cluster, Program, Server};

use super::deployment::{migrate, migrate_atomically, servers};
use crate::support::tls;

/// One slot on each of three primaries.
const TAGS: [&str; 3] = ["a", "b", "c"];

/// Runs `fault(0)`, `fault(1)` and so on under load. It returns whether it was planned.
fn survive(proxy: &Server, faults: usize, loses_writes: bool, mut fault: impl FnMut(usize) -> bool) {
    let keys = |client| Vec::from(TAGS.map(|tag| format!("{{{tag}}}list{client}")));
    // The pause keeps the lists short enough to migrate quickly.
    let job = |client| Job { pipeline: 3 * TAGS.len(), pause: Duration::from_millis(5), ..Job::append(keys(client)) };
    let mut load = Load::start(Endpoint::fixed(proxy), (0..4).map(job));
    assert_eq!(load.take_failures(), []);
    for number in 0..faults {
        let (is_planned, failures) = (fault(number), load.take_failures());
        let is_reply = |failure: &Failure| matches!(failure, Failure::Refused(_) | Failure::Unknown(_));
        assert!(failures.iter().all(is_reply), "the proxy must keep the connection: {failures:?}");
        assert!(!is_planned || failures.is_empty(), "planned fault {number}: {failures:?}");
    }
    load.records().filter(|_| loses_writes).for_each(|mut record| record.ledger.excuse_from(0));
    assert_eq!(load.finish(), []);
    // The proxy also keeps the order of the writes that were at risk or had an unknown outcome.
    for key in (0..4).flat_map(keys) {
        let list = proxy.run(&format!("LRANGE {key} 0 -1"));
        assert!(list.items().iter().map(|id| id.text().parse::<usize>().unwrap()).is_sorted(), "{key} is out of order");
    }
}

/// Returns whether the fault was planned.
fn disturb_cluster(cluster: &mut Cluster, number: usize, kills: bool) -> bool {
    let key = TAGS[number % TAGS.len()];
    match number % 4 {
        0 if kills => cluster.kill_primary(key),
        0 | 2 => cluster.fail_over(key),
        _ => migrate(cluster, key),
    }
    !kills || !number.is_multiple_of(4)
}

#[test]
fn a_cluster_survives_100_kills_failovers_and_migrations() {
    let mut cluster = servers(&Program::ours()).cluster(3, 1);
    survive(&cluster.proxy(&[]), 100, true, |number| disturb_cluster(&mut cluster, number, true));
}

#[test]
fn planned_changes_of_a_cluster_lose_nothing() {
    for program in [Program::ours(), Program::valkey()] {
        let mut cluster = servers(&program).cluster(3, 1);
        survive(&cluster.proxy(&[]), 8, false, |number| disturb_cluster(&mut cluster, number, false));
    }
}

#[test]
fn atomic_slot_migrations_cause_no_error_and_lose_nothing() {
    for program in [Program::ours(), Program::valkey()] {
        let cluster = servers(&program).cluster(3, 0);
        survive(&cluster.proxy(&[]), 6, false, |number| {
            migrate_atomically(&cluster, TAGS[number % TAGS.len()]);
            true
        });
    }
}

#[test]
fn planned_sentinel_failovers_cause_no_error_and_lose_nothing() {
    let group = servers(&Program::ours()).group(2, 3);
    survive(&group.proxy(&[]), 8, false, |_| {
        group.fail_over();
        true
    });
}

#[test]
fn sentinel_groups_survive_kills() {
    for program in [Program::ours(), Program::valkey()] {
        let mut group = servers(&program).group(2, 3);
        survive(&group.proxy(&[]), 3, true, |number| {
            if number == 1 {
                group.fail_over();
            } else {
                group.kill_primary();
            }
            false
        });
    }
}

#[test]
fn a_cluster_with_replicated_durability_loses_no_acknowledged_write() {
    let mut cluster = servers(&Program::ours()).durable().cluster(3, 1);
    survive(&cluster.proxy(&[]), 12, false, |number| disturb_cluster(&mut cluster, number, true));
}

#[test]
fn a_sentinel_group_with_replicated_durability_loses_no_acknowledged_write() {
    let mut group = servers(&Program::ours()).durable().group(2, 3);
    survive(&group.proxy(&[]), 6, false, |number| {
        let is_planned = number % 3 == 1;
        if is_planned {
            group.fail_over();
        } else {
            group.kill_primary();
        }
        is_planned
    });
}

#[test]
fn a_half_closed_client_gets_its_job_from_a_tls_server() {
    for program in [Program::ours(), Program::valkey(), Program::redis()] {
        let (server, port) = tls::server_of(&program, &["--tls-auth-clients", "no"]);
        let arguments = ["--upstream-tls", "yes", "--tls-ca-cert-file", &tls::text("authority.crt")];
        let proxy = Server::proxy(&[([127, 0, 0, 1], port).into()], &arguments);
        // The job is at risk when the proxy reads it together with the server's last record.
        for job in 0..100 {
            server.run(&format!("RPUSH jobs {job}"));
            let mut client = proxy.connect();
            client.send(&["BLPOP", "jobs", "0"]).unwrap();
            client.reader().get_ref().shutdown(Shutdown::Write).unwrap();
            assert_eq!(client.receive().expect("the job").items()[1].text(), job.to_string());
        }
    }
}

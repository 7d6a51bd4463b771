//! Crosses every reason not to write with every way to write.

use std::sync::Arc;

use authority::disk::Disk;
use authority::{Evidence, Reason, Sentinels};
use keyspace::{DbIndex, UnixMillis};
use node::control::{Change, Control, Pause, PauseReason, Role};
use node::run::Executor;
use node::server::{Readiness, Server};
use roster::Standing;

use self::Expected::{Held, Refused, Written};
use crate::testing::Node;

const LIBRARY: &str =
    r##""#!lua name=l\nredis.register_function('put', function(k) return redis.call('SET', k[1], 1) end)""##;
const EVAL: &str = r#"EVAL "return redis.call('SET', KEYS[1], 1)" 1 k"#;
const UNDECLARED: &str = r#"EVAL "return redis.call('SET', 'k', 1)" 0"#;
const SHEBANG: &str = r##"EVAL "#!lua\nreturn redis.call('SET', KEYS[1], 1)" 1 k"##;

/// Each way to write `k`: what is sent while writes are still accepted, and what is sent afterwards.
fn paths() -> Vec<(String, String)> {
    // Unlike inline requests, these form a group.
    let group = String::from_utf8(super::group::encode(["GET k", "GET k", "SET k 1", "SET k 1"])).expect("text");
    let mut paths = vec![(String::new(), "GET k\r\nSET k 1\r\nSET k 1".to_owned()), (String::new(), group)];
    for write in ["SET k 1", EVAL, UNDECLARED, SHEBANG, "FCALL put 1 k"] {
        paths.push((String::new(), write.to_owned()));
        paths.push((String::new(), format!("MULTI\r\n{write}\r\nEXEC")));
        paths.push((format!("MULTI\r\n{write}"), "EXEC".to_owned()));
    }
    paths
}

#[derive(Clone, Copy)]
enum Expected {
    Written,
    /// With one of these texts in the reply.
    Refused(&'static [&'static str]),
    Held,
}

/// Tries every way to write on a server with this configuration, after `enter` has changed its state.
fn check(name: &str, config: &str, expected: Expected, enter: impl Fn(&mut Node<'_>)) {
    for (before, after) in paths() {
        Node::lend(config, 2, 4, |mut node| {
            if node.server.cluster.is_some() {
                node.restart_in_cluster("");
            }
            let writer = node.connect();
            assert_eq!(node.say(writer, &format!("FUNCTION LOAD {LIBRARY}")), "$1\r\nl\r\n");
            node.say(writer, &before);
            node.set_other_memory(2_000_000);
            enter(&mut node);
            let reply = node.say(writer, &after);
            let context = format!("{name}, {before:?} then {after:?}: {reply:?}");
            assert_eq!(node.server.engine.keys(DbIndex(0)), usize::from(matches!(expected, Written)), "{context}");
            match expected {
                Written => {}
                Refused(texts) => assert!(texts.iter().any(|text| reply.contains(text)), "{context}"),
                Held => {
                    assert!(!reply.contains("\n-") && !reply.starts_with('-'), "{context}");
                    observe(&node, Evidence::RoleConfirmed);
                    observe(&node, Evidence::Disk(Disk::Works));
                    observe(&node, Evidence::Roster(Standing::Off));
                    enter_state(node.server, "", |control| control.end_pause(PauseReason::Client));
                    if node.server.features.shadows.is_some() {
                        // The site has no peers any more. The thread of its links would report that.
                        node.server.handle().recheck();
                    }
                    node.settle();
                    assert_eq!(node.server.engine.keys(DbIndex(0)), 1, "{context}");
                }
            }
        });
    }
}

fn observe(node: &Node<'_>, evidence: Evidence) {
    Executor::new(node.server, crate::commands::table(), 2).observe_soon(evidence);
}

/// Publishes directives, given as pairs of words, and a further change, without the side effects of commands.
fn enter_state(server: &Server, settings: &str, change: impl FnOnce(&mut Control) + Send + 'static) {
    let words: Vec<&str> = settings.split_whitespace().collect();
    let lines = words.chunks(2).map(|pair| match pair[0] {
        "save" => "save 3600 1\n".to_owned(),
        name => format!("{name} {}\n", pair[1]),
    });
    let config = Arc::new(crate::testing::config(&lines.collect::<String>()));
    let mut executor = Executor::new(server, crate::commands::table(), 2);
    executor.later(Change::new(move |control| {
        *control = control.with_config(config);
        change(control);
    }));
    executor.make_changes();
}

#[test]
fn the_role_the_disk_pauses_and_memory_stop_every_way_to_write() {
    fn replica(control: &mut Control) {
        control.role = Role::Replica { host: "primary".to_owned(), port: 6379, online: true };
    }
    type State = (&'static str, fn(&mut Control), Expected);
    let states: [State; 11] = [
        ("", |_| (), Written),
        ("", replica, Refused(&["READONLY"])),
        ("replica-read-only no", replica, Written),
        ("replica-read-only no min-replicas-to-write 1", replica, Written),
        ("replica-read-only no save 1", |c| (replica(c), c.snapshot_failed = true).0, Refused(&["MISCONF"])),
        ("save 1", |control| control.snapshot_failed = true, Refused(&["MISCONF"])),
        ("save 1 stop-writes-on-bgsave-error no", |control| control.snapshot_failed = true, Written),
        ("appendonly yes", |control| control.aof_unsynced = Some("No space".into()), Refused(&["MISCONF"])),
        ("min-replicas-to-write 1", |_| (), Refused(&["NOREPLICAS"])),
        ("", |control| control.begin_pause(PauseReason::Client, Pause::Writes, UnixMillis(i64::MAX)), Held),
        ("maxmemory 1000000", |_| (), Refused(&["OOM"])),
    ];
    for (number, (settings, change, expected)) in states.into_iter().enumerate() {
        check(&format!("state {number} ({settings})"), "", expected, |node| enter_state(node.server, settings, change));
    }
}

/// Makes a reason apply. The match has no wildcard, so a new reason needs a row here.
fn bring_about(node: &mut Node<'_>, reason: Reason) {
    match reason {
        Reason::Loading => enter_state(node.server, "", |control| control.loading = true),
        Reason::RestartGuard => {
            enter_state(node.server, "", |control| control.authority = authority::Authority::new(true))
        }
        Reason::AwaitingSentinels => observe(node, Evidence::Sentinels(Sentinels::Unconfirmed)),
        Reason::StaleData => observe(node, Evidence::Sentinels(Sentinels::Stale)),
        Reason::Isolated => observe(node, Evidence::Sentinels(Sentinels::Isolated)),
        Reason::DiskStalled => observe(node, Evidence::Disk(Disk::Yielding)),
        Reason::ClusterRecovering => {
            let (replica, me) = ("c".repeat(40), "a".repeat(40));
            node.restart_in_cluster(&format!("{replica} 10.0.0.3:7000@17000 slave {me} 0 0 1 connected\n"));
        }
        Reason::ClusterDown => {
            let admin = node.connect();
            assert_eq!(node.say(admin, "CLUSTER DELSLOTS 1"), "+OK\r\n");
        }
        Reason::SiteRefilling => {
            let admin = node.connect();
            assert_eq!(node.say(admin, "CONFIG SET site-peers us=127.0.0.1:1"), "+OK\r\n");
        }
        Reason::GroupWaiting => observe(node, Evidence::GroupWaiting(true)),
        Reason::LeaseExpired => node.pass_idle(501),
        Reason::AwaitingWitnesses => observe(node, Evidence::Roster(Standing::TakingOver)),
        Reason::CannotCommit(why) => observe(node, Evidence::Roster(Standing::Stalled(why))),
        Reason::CannotLead(why) => {
            observe(node, Evidence::Roster(Standing::Outside(why)));
            node.pass_idle(500);
            observe(node, Evidence::Roster(Standing::Outside(why)));
        }
    }
}

#[test]
fn every_reason_of_the_authority_stops_every_way_to_write_and_is_reported() {
    const CLUSTER: &str = "cluster-enabled yes\ncluster-node-timeout 500";
    const DOWN: Expected = Refused(&["CLUSTERDOWN", "cluster is down"]);
    check("a working cluster", CLUSTER, Written, |node| assert_eq!(node.server.readiness(), Readiness::Ready));
    for (reason, config, expected) in [
        (Reason::Loading, "", Refused(&["LOADING"])),
        (Reason::RestartGuard, "", Refused(&["sentinel-guard-ms"])),
        (Reason::AwaitingSentinels, "", Held),
        (Reason::StaleData, "", Held),
        (Reason::Isolated, "", Refused(&["REPLICAOF NO ONE"])),
        (Reason::DiskStalled, "", Held),
        (Reason::SiteRefilling, "site-name eu", Held),
        (Reason::GroupWaiting, "", Refused(&["LOADING"])),
        (Reason::ClusterRecovering, CLUSTER, DOWN),
        (Reason::ClusterDown, CLUSTER, DOWN),
        (Reason::LeaseExpired, CLUSTER, DOWN),
        (Reason::AwaitingWitnesses, "", Held),
        (Reason::CannotCommit(roster::Reason::NoMajority), "", Refused(&["NOREPLICAS"])),
        (Reason::CannotCommit(roster::Reason::TooFewCopies), "", Refused(&["NOREPLICAS"])),
        (Reason::CannotLead(roster::Reason::Replaced), "", Refused(&["MASTERDOWN"])),
    ] {
        check(reason.name(), config, expected, |node| {
            bring_about(node, reason);
            let monitor = node.connect();
            let state = if matches!(expected, Held) { "hold" } else { "refuse" };
            let info = node.say(monitor, "INFO replication");
            assert!(info.contains(&format!("serving_state:{state}\r\nserving_reason:{}\r\n", reason.name())), "{info}");
            assert_eq!(node.server.readiness(), Readiness::Unready(reason.text()));
            let reply = if matches!(expected, Held) { "-none".to_owned() } else { node.say(monitor, "SET k 1") };
            let code = reply[1..].split(' ').next().unwrap();
            assert!(info.contains(&format!("serving_write_error:{code}\r\n")), "{reply}: {info}");
        });
    }
}

//! Whether the server accepts a write from a client now.
//!
//! [`check_write`] is the only place that decides this. Plain and pipelined commands and `EXEC` ask it at admission, a script with
//! a shebang before it starts, and any script before its first write. The callers differ only in how they report a [`Refusal`].
//! Writes from the primary's stream and from the AOF are never refused.
//!
//! Two other reasons are not about writes as such and stay in `admission.rs`: `maxmemory` refuses only commands that may grow the
//! data set, and `CLIENT PAUSE` also holds commands that merely propagate.

use std::sync::Arc;

use resp::error::{self, Error};

use crate::control::PRODUCT;
use crate::control::{Control, Guard};
use crate::server::Server;

/// Why a write is not accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// `replica-read-only`.
    ReadOnlyReplica,
    /// The last snapshot failed, under `stop-writes-on-bgsave-error`.
    SnapshotFailed,
    /// The AOF cannot be written or synced, with the system's reason.
    AofFailed(Arc<str>),
    /// `min-replicas-to-write`.
    TooFewReplicas,
    /// `sentinel-guard-ms` after a restart.
    RestartGuard,
    /// A restarted primary waits for its Sentinels to confirm its role. A command that has not started waits too.
    RoleUnconfirmed,
    /// A restarted cluster primary may be replaced by a replica with newer data. Routing refuses the commands that have keys.
    ClusterRecovering,
}

/// Decides whether a client may write. The answer holds until the executor leaves the gate, except for the lag of replicas.
#[inline]
pub(crate) fn check_write(server: &Server, control: &Control) -> Result<(), Refusal> {
    if control.is_replica() {
        let read_only = control.config.replication.replica_read_only;
        return if read_only { Err(Refusal::ReadOnlyReplica) } else { check_disk(control) };
    }
    check_disk(control)?;
    if server.too_few_replicas(control) {
        return Err(Refusal::TooFewReplicas);
    }
    if control.cluster.as_ref().is_some_and(|view| view.is_recovering()) && !control.loading {
        return Err(Refusal::ClusterRecovering);
    }
    match control.guard {
        None => Ok(()),
        Some(Guard::Refuses(_)) => Err(Refusal::RestartGuard),
        Some(Guard::Waits | Guard::Stale) => Err(Refusal::RoleUnconfirmed),
    }
}

/// The part of the decision that `PING` reports too, so that health checks see a failing disk.
#[inline]
pub(crate) fn check_disk(control: &Control) -> Result<(), Refusal> {
    if control.refuses_unsaved() {
        return Err(Refusal::SnapshotFailed);
    }
    control.aof_fault().map_or(Ok(()), |reason| Err(Refusal::AofFailed(reason.clone())))
}

impl Refusal {
    /// The error for a command, sent by a client or called by a script.
    #[cold]
    pub(crate) fn for_command(&self) -> Error {
        match self {
            Refusal::ReadOnlyReplica => error::common::READONLY,
            Refusal::SnapshotFailed => error::common::misconf_rdb(PRODUCT),
            Refusal::AofFailed(reason) => error::common::misconf_aof(reason),
            Refusal::TooFewReplicas => error::common::NOREPLICAS,
            Refusal::RestartGuard | Refusal::RoleUnconfirmed => error::replication::GUARDED,
            Refusal::ClusterRecovering => error::cluster::DOWN,
        }
    }

    /// The error for a script or function that declares that it may write.
    #[cold]
    pub(crate) fn for_script(&self) -> Error {
        match self {
            Refusal::ReadOnlyReplica => error::script::READONLY,
            Refusal::SnapshotFailed => error::script::misconf_rdb(PRODUCT),
            Refusal::AofFailed(reason) => error::script::misconf_aof(PRODUCT, reason),
            _ => self.for_command(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use keyspace::UnixMillis;

    use super::*;
    use crate::control::{Change, Pause, PauseReason, Role};
    use crate::run::Executor;
    use crate::testing::Node;

    const LIBRARY: &str =
        r##""#!lua name=l\nredis.register_function('put', function(k) return redis.call('SET', k[1], 1) end)""##;
    const EVAL: &str = r#"EVAL "return redis.call('SET', KEYS[1], 1)" 1 k"#;
    const UNDECLARED: &str = r#"EVAL "return redis.call('SET', 'k', 1)" 0"#;
    const SHEBANG: &str = r##"EVAL "#!lua\nreturn redis.call('SET', KEYS[1], 1)" 1 k"##;

    /// Each way to write `k`: what is sent while writes are still accepted, and what is sent afterwards.
    fn paths() -> Vec<(String, String)> {
        let mut paths = vec![(String::new(), "GET k\r\nSET k 1\r\nSET k 1".to_owned())];
        for write in ["SET k 1", EVAL, UNDECLARED, SHEBANG, "FCALL put 1 k"] {
            paths.push((String::new(), write.to_owned()));
            paths.push((String::new(), format!("MULTI\r\n{write}\r\nEXEC")));
            paths.push((format!("MULTI\r\n{write}"), "EXEC".to_owned()));
        }
        paths
    }

    fn replica(control: &mut Control) {
        control.role = Role::Replica { host: "primary".to_owned(), port: 6379, online: true };
    }

    enum Expected {
        Written,
        Refused(&'static str),
        Held,
    }

    #[test]
    fn every_refusal_stops_every_way_to_write() {
        use Expected::{Held, Refused, Written};
        const FOREVER: UnixMillis = UnixMillis(i64::MAX);
        type State = (&'static str, fn(&mut Control), Expected);
        let states: [State; 14] = [
            ("", |_| (), Written),
            ("", replica, Refused("READONLY")),
            ("replica-read-only no", replica, Written),
            ("replica-read-only no min-replicas-to-write 1", replica, Written),
            ("replica-read-only no save 1", |c| (replica(c), c.snapshot_failed = true).0, Refused("MISCONF")),
            ("save 1", |control| control.snapshot_failed = true, Refused("MISCONF")),
            ("save 1 stop-writes-on-bgsave-error no", |control| control.snapshot_failed = true, Written),
            ("appendonly yes", |control| control.aof_unsynced = Some("No space".into()), Refused("MISCONF")),
            ("min-replicas-to-write 1", |_| (), Refused("NOREPLICAS")),
            ("", |control| control.guard = Some(Guard::Refuses(FOREVER)), Refused("sentinel-guard-ms")),
            ("", |control| control.guard = Some(Guard::Waits), Held),
            ("", |control| control.guard = Some(Guard::Stale), Held),
            ("", |control| control.begin_pause(PauseReason::Client, Pause::Writes, FOREVER), Held),
            ("maxmemory 1000000", |_| (), Refused("OOM")),
        ];
        for (number, (settings, change, expected)) in states.iter().enumerate() {
            for (before, after) in paths() {
                Node::lend("", 2, 4, |mut node| {
                    let writer = node.connect();
                    assert_eq!(node.say(writer, &format!("FUNCTION LOAD {LIBRARY}")), "$1\r\nl\r\n");
                    node.say(writer, &before);
                    node.notes.memory.store(2_000_000, Ordering::Relaxed);
                    enter_state(node.server, settings, *change);
                    let reply = node.say(writer, &after);
                    let context = format!("state {number} ({settings}), {before:?} then {after:?}: {reply:?}");
                    let keys = node.server.engine.keys(keyspace::DbIndex(0));
                    assert_eq!(keys, usize::from(matches!(expected, Written)), "{context}");
                    match expected {
                        Written => {}
                        Refused(text) => assert!(reply.contains(text), "{context}"),
                        Held => {
                            assert!(!reply.contains("\n-") && !reply.starts_with('-'), "{context}");
                            enter_state(node.server, "", |control| {
                                control.guard = None;
                                control.end_pause(PauseReason::Client);
                            });
                            node.settle();
                            assert_eq!(node.server.engine.keys(keyspace::DbIndex(0)), 1, "{context}");
                        }
                    }
                });
            }
        }
    }

    /// Publishes directives, given as pairs of words, and a further change, without the side effects of commands.
    fn enter_state(server: &Server, settings: &str, change: fn(&mut Control)) {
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
}
